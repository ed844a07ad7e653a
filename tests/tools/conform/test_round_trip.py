"""Outcomes of a synthetic cluster, written as records, load back and conform to the last message.

A lake is generated and routed; what happened in it is written as queue managers
would; another lake has the same topology, loads the records, and routes them.
"""

from collections import Counter

import pytest
from support.mq_output import activity_traces

from clwl_spark.cli import main
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import SNAPSHOT_CONTENT, SNAPSHOTS
from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS

pytestmark = [pytest.mark.full, pytest.mark.slow]

CLUSTER = (
    "--qmgrs", "10", "--queues", "6", "--instances", "4", "--snapshots", "2", "--changed", "0.3",
    "--non-default", "0.4", "--bad-status", "0.1", "--put-disabled", "0.05", "--suspended", "0.1",
    "--aliases", "0.3", "--messages", "3000", "--messages-per-open", "7", "--unknown", "0.05",
    "--seed", "28",
)  # fmt: skip
BOUND = ("--on-open", "0.4", "--on-group", "0.1", "--named-qmgr", "0.1")
WENT = ("reason", "dest_qmgr", "dest_object", "channel", "xmitq", "is_local")


def run(*words, code=0):
    assert main([*map(str, words)]) == code


def truth_of(spark, folder, *more):
    """A lake that was generated and routed, and its puts with where they went."""
    lake = Lake(spark, str(folder / "truth"))
    run("generate", "--lake", lake.root, *CLUSTER, *more, "--quiet")
    run("route", "--lake", lake.root, "--quiet")
    keys = ("qmgr", "put_seq")
    went = {tuple(x[y] for y in keys): x.asDict() for x in lake.read("outcomes").collect()}
    puts = []
    for number, row in enumerate(lake.read("messages").orderBy("put_time", "qmgr").collect()):
        message = row.asDict()
        outcome = went[tuple(message[y] for y in keys)]
        message |= {x: outcome[x] for x in WENT}
        message["message_id"] = b"AMQ " + number.to_bytes(20)
        message["group_id"] = message["group_id"] and bytes(message["group_id"])
        puts.append(message)
    return lake, puts


@pytest.fixture(scope="module")
def truth(spark, tmp_path_factory):
    return truth_of(spark, tmp_path_factory.mktemp("bound"), *BOUND)


def loaded(truth, folder, *texts, more=()):
    """A lake with the same topology that has loaded texts and routed what they put."""
    lake = Lake(truth.spark, str(folder / "loaded"))
    for table in (SNAPSHOTS, *SNAPSHOT_CONTENT):
        if truth.exists(table.name):
            lake.create([table])
            lake.append(table.name, truth.read(table.name))
    for number, text in enumerate(texts):
        (folder / f"records{number}").write_text(text)
        run("load", folder / f"records{number}", "--lake", lake.root, *more, "--quiet")
    run("route", "--lake", lake.root, "--quiet")
    return lake


def told(puts):
    """Those of which a record says where they went, or why they did not."""
    return [x for x in puts if x["reason"] or x["object_type"] != "TOPIC"]


def check(lake, puts, *, routes_failed=False):
    """All that succeeded was compared, and agrees; those that failed are told with their reason."""
    found = conform(lake, ALL_RECORDS)
    good = [x for x in puts if routes_failed or not x["reason"]]
    assert (found.compared, found.agree, found.first_disagreements) == (len(good), len(good), [])
    assert found.differences == []
    assert found.seen == len(told(puts))
    failed = Counter(x.reason for x in lake.read("observed_routes").where("reason > 0").collect())
    assert failed == Counter(x["reason"] for x in puts if x["reason"])
    assert {x["reason"] for x in puts} > {0}
    return found


def test_an_activity_trace_conforms_to_the_last_message(truth, tmp_path):
    lake, puts = truth
    assert {x["bind"] for x in puts} > {"ON_OPEN", "ON_GROUP"}
    text = activity_traces.as_json(activity_traces.events_of(puts))
    check(loaded(lake, tmp_path, text), puts, routes_failed=True)
