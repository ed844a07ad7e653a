"""The same puts, made on a gateway and through it: every command says the same about the gateway.

GATE sends an invoice to BIG, by rank, before each job. So SMALL always has the turn for the job.
"""

import shutil
from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest
from deltalake import DeltaTable

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


def member(name, cluster, repository):
    return [
        f"DEFINE CHANNEL({cluster}.{x}) CHLTYPE({kind}) CLUSTER({cluster}) CONNAME('{x}(1414)')"
        for x, kind in ((name, "CLUSRCVR"), (repository, "CLUSSDR"))
    ]


def gateway(name):
    aliases = [
        f"DEFINE QALIAS(TO.{x}) TARGET({x}) CLUSTER(OUTER) DEFBIND(NOTFIXED)"
        for x in ("INVOICES", "JOBS")
    ]
    return [*member(name, "OUTER", "SHOP"), *member(name, "INNER", "BIG"), *aliases]


def host(name, other, rank):
    return [
        "ALTER QMGR REPOS(INNER)",
        *member(name, "INNER", other),
        "DEFINE QLOCAL(JOBS) CLUSTER(INNER) DEFBIND(NOTFIXED)",
        f"DEFINE QLOCAL(INVOICES) CLUSTER(INNER) DEFBIND(NOTFIXED) CLWLRANK({rank})",
    ]


def loaded_lake(spark, folder, sender, gateways=("GATE",)):
    estate = {
        "SHOP": ["ALTER QMGR REPOS(OUTER)", member("SHOP", "OUTER", "")[0]],
        "BIG": host("BIG", "SMALL", 3),
        "SMALL": host("SMALL", "BIG", 0),
        **{x: gateway(x) for x in gateways},
    }
    lines = (y for x, own in estate.items() for y in (f"* Queue manager name: {x}", *own))
    (folder / "estate.mqsc").write_text("\n".join(lines) + "\n")
    start, lake = (
        datetime(2026, 3, 2, tzinfo=UTC),
        cw.lake(folder / "lake", spark=spark, create=True),
    )
    lake.ingest(folder / "estate.mqsc", "s", valid_from=start)
    puts = [
        (sender, x + 1, start + timedelta(seconds=x), ("TO.INVOICES", "TO.JOBS")[x % 2])
        for x in range(400)
    ]
    lake.load_frame(pd.DataFrame(puts, columns=["qmgr", "put_seq", "put_time", "object_name"]))
    return lake


@pytest.fixture(scope="module")
def lakes(spark, tmp_path_factory):
    both = [loaded_lake(spark, tmp_path_factory.mktemp(x), x) for x in ("GATE", "SHOP")]
    for lake in both:
        lake.route(hops=8)
    return both


def on_gateway(rows, *names):
    return sorted(tuple(x[y] for y in names) for x in rows if x["qmgr"] == "GATE")


def shares(lake):
    rows = lake.traffic_shares(snapshot="s").by_request.to_dict("records")
    return on_gateway(rows, "object_name", "dest_qmgr", "expected")


def test_the_routed_shares_of_the_gateways_hosts_equal_the_simulated_ones(lakes):
    for lake in lakes:
        past, simulated = (lake.traffic_shares(snapshot=name).to_json() for name in (None, "s"))
        assert (past["is_simulated"], simulated["is_simulated"]) == (False, True)
        for key in ("verdict", "messages", "queue_managers", "channels", "requests"):
            assert past[key] == simulated[key]


def what_if(lake):
    changes = ["STOP CHANNEL(INNER.BIG) ON GATE", "STOP CONSUMERS(JOBS) ON SMALL"]
    found = lake.what_if(*changes, method="replay").to_json()
    after = (found[x]["after"] for x in ("waiting", "without_reader"))
    return found["moved"], *after, on_gateway(found["stranded"], "object_name")


def gates(lake):
    """Validate a copy, before and after another writer sends the invoices to an eliminated host."""
    root = shutil.copytree(lake.tables.root, f"{lake.tables.root}-altered")
    was_failed = cw.lake(root).validate(outcomes=True).failed
    for table, qmgr in (("outcomes", "qmgr"), ("paths", "at_qmgr")):
        DeltaTable(f"{root}/{table}").update(
            new_values={"dest_qmgr": "SMALL", "channel": "INNER.SMALL"},
            predicate=f"{qmgr} = 'GATE' AND object_name = 'TO.INVOICES'",
        )
    return was_failed, "outcomes.eliminated" in {
        *cw.lake(root).validate(outcomes=True).findings["gate"]
    }


ANSWERS = {
    gates: (False, True),
    shares: [("TO.INVOICES", "BIG", 200), ("TO.JOBS", "SMALL", 200)],
    what_if: (0, 200, 200, [("TO.INVOICES",)]),
}


@pytest.mark.parametrize("question", ANSWERS)
def test_a_forwarded_put_is_a_put(lakes, question, monkeypatch):
    if question is shares:  # A replay in several tasks must count the same.
        monkeypatch.setattr("clwl_spark.spark.parallel._MESSAGES_PER_TASK", 100)
    assert [*map(question, lakes)] == [ANSWERS[question]] * 2
