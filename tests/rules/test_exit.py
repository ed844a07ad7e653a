"""The cluster workload exit: what it sees, what it may do, and the examples."""

import json
import sys
from types import ModuleType

import pytest
from pyspark.sql import functions as F
from support.estates.builders import candidates, dest
from support.estates.scenario_files import START
from support.estates.small_worlds import qmgr, queue, rcvr, remote, sender, tables
from support.lakes.checked import mark_checked
from support.random_cases.worlds import put_rows
from tools.trace.way_files import lake_of

from clwl_spark.cli import main
from clwl_spark.errors import ExitFunctionError
from clwl_spark.mq.vocabulary import STATUS_TIERS, Algorithm
from clwl_spark.rules import apply_rules
from clwl_spark.rules.exit import load_exit
from clwl_spark.rules.exit_examples import GOOD, prefer_channel, prefer_qmgr
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

EXAMPLES = "clwl_spark.rules.exit_examples"
SEEN = {
    "snapshot_id": "S1", "qmgr": "QM1", "object_type": "QUEUE", "object_name": "Q",
    "object_qmgr": "", "via": "LOCAL", "resolved_object": "Q", "resolved_qmgr": "",
    "clwlmruc": 7, "qmid": "QM2_ID", "qmtype": "REPOS", "conname": "qm2(1414)", "qtype": "QLOCAL",
    "defbind": "NOTFIXED", "clwluseq": "ANY", "queue_rank": 3, "channel_rank": 0, "netprty": 0,
    "dest_seq_number": None, "dest_seq_factor": None, "put_enabled": True, "status": "RUNNING",
}  # fmt: skip


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    world = tables(
        qmgr("QM1", clwlmruc=7),
        qmgr("QM2", qmid="QM2_ID"),
        *(qmgr(name) for name in ("QM3", "QM4")),
        *(rcvr(name) for name in ("QM1", "QM3", "QM4")),
        rcvr("QM2", conname="qm2(1414)", qmtype="REPOS"),
        *(queue(name, "Q", "K", defbind="NOTFIXED", clwluseq="ANY", clwlrank=3)
          for name in ("QM2", "QM3", "QM4")),
        remote("QM2", "ALIAS", "", "QM3", cluster="K"),
        sender("QM1", "QM2", "RUNNING"),
        sender("QM1", "QM3", "RETRYING"),
    )  # fmt: skip
    del world["snapshots"]
    for row in world["channel_status"]:
        del row["observer"]
    lake = lake_of(spark, tmp_path_factory.mktemp("exit") / "lake", {"S1": world})
    rows = [
        {"qmgr": "QM1", "put_seq": at, "object_name": "Q", "put_time": START} for at in range(1, 31)
    ]
    lake.create([MESSAGES])
    put_rows(lake, "messages", rows)
    return lake


def explained(capsys, lake, exit_words, *words):
    capsys.readouterr()
    asked = ["explain", "--lake", lake.root, "--from", "QM1", "--exit", exit_words, *words]
    assert main([*asked, "--json"]) == 0
    return json.loads(capsys.readouterr().out)


@pytest.fixture
def own_exit(monkeypatch):
    """A module of the user's on the Python path."""
    module = ModuleType("my_exit")
    monkeypatch.setitem(sys.modules, "my_exit", module)
    return module


def test_the_exit_sees_what_mq_hands_to_one(capsys, lake, own_exit):
    seen = []

    def look(destinations):
        # Each destination resolves the name again, and calls the exit too.
        seen.extend(row.asDict() for row in destinations.where("qmgr = 'QM1'").collect())
        return destinations

    own_exit.look = look
    explained(capsys, lake, "my_exit:look", "--object", "Q")
    (row,) = [row for row in seen if row["dest_qmgr"] == "QM2"]
    assert {name: row[name] for name in SEEN} == SEEN
    assert {row["dest_qmgr"] for row in seen} == {"QM2", "QM3", "QM4"}

    seen.clear()
    explained(capsys, lake, "my_exit:look", "--object", "Q", "--object-qmgr", "QM2")
    assert [row["kind"] for row in seen] == ["QMGR"]
    assert (seen[0]["qmid"], seen[0]["qtype"], seen[0]["resolved_qmgr"]) == ("QM2_ID", None, "QM2")


@pytest.mark.slow
def test_routing_and_reallocation_ask_the_exit(capsys, lake, own_exit):
    own_exit.by_name = lambda rows: rows.where("object_name = 'Q' AND qmid = 'QM2_ID'")
    route = ["route", "--hops=0", "--lake", mark_checked(lake).root]
    assert main([*route, "--exit", f"{EXAMPLES}:prefer_qmgr:QM2"]) == 0
    assert [x["dest_qmgr"] for x in lake.rows("outcomes")] == ["QM2"] * 30
    capsys.readouterr()
    event = ["--qmgr", "QM1", "--channel", "TO.QM2", "--status", "STOPPED", "--backlog", "5"]
    words = ["reallocate", "--lake", lake.root, "--at", "2030-01-01T00:00:00Z", *event]
    assert main([*words, "--exit", "my_exit:by_name"]) == 0
    assert [x["outcome"] for x in lake.rows("reallocations")] == ["STILL_FAVOURED"] * 5
    assert "other exit" in capsys.readouterr().err


@pytest.mark.parametrize("status", sorted(STATUS_TIERS))
def test_which_channel_states_are_good(spark, status):
    rows = candidates(
        spark, dest("QM1"), dest("QM2", status=status, status_tier=STATUS_TIERS[status])
    )
    kept = {row.dest_qmgr for row in prefer_channel(rows, "TO.QM2").collect()}
    assert kept == ({"QM2"} if status in GOOD else {"QM1", "QM2"})


def test_a_put_disabled_or_absent_destination_is_not_preferred_and_one_row_wins(spark):
    rows = candidates(
        spark, dest("QM1"), dest("QM2", put_enabled=False), dest("QM3"),
        dest("QM3", channel="SECOND"), dest("QM3", plan_id=2), dest("QM4", plan_id=2),
    )  # fmt: skip
    assert prefer_qmgr(rows, "QM2").count() == 6
    assert prefer_qmgr(rows, "QM9").count() == 6
    first = prefer_qmgr(rows, "QM3")
    assert {(row.plan_id, row.channel) for row in first.collect()} == {(1, "SECOND"), (2, "TO.QM3")}
    judged = apply_rules(rows, Algorithm.V9, lambda frame: prefer_qmgr(frame, "QM3"))
    assert {row.channel for row in judged.where("eliminated_by IS NULL").collect()} == {
        "SECOND", "TO.QM3",
    }  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(
    ("exit_", "said"),
    [
        (lambda _: sys.exit(0), "SystemExit"),
        (lambda destinations: destinations.rdd, 'engine="spark"'),
    ],
)
def test_an_error_of_the_exit_is_told_as_its_own(capsys, lake, own_exit, exit_, said):
    own_exit.fails = exit_
    words = ["explain", "--lake", lake.root, "--from", "QM1", "--object", "Q", "--exit"]
    assert main([*words, "my_exit:fails"]) == 2
    told = capsys.readouterr().err
    assert "exit 'my_exit:fails' raised" in told
    assert said in told


@pytest.mark.quick
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("def f(x) return x", "SyntaxError"),
        ("{}['HOST']", "KeyError: 'HOST'"),
        ("import sys; sys.exit()", "SystemExit"),
    ],
)
def test_a_module_that_fails_is_told_as_the_exit(tmp_path, monkeypatch, text, said):
    (tmp_path / "failing_exit.py").write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(ExitFunctionError, match=f"'failing_exit:f' cannot be imported .{said}"):
        load_exit("failing_exit:f")


@pytest.mark.slow
def test_a_destination_that_the_exit_did_not_get_is_refused(capsys, lake, own_exit):
    def one_more(destinations):
        other = destinations.where("dest_qmgr = 'QM2'").withColumn("dest_qmgr", F.lit("QM4"))
        return destinations.unionByName(other)

    own_exit.one_more = one_more
    words = ["explain", "--lake", lake.root, "--from", "QM1", "--object", "Q", "--exit"]
    assert main([*words, "my_exit:one_more"]) == 2
    assert "not in its input: Q on QM4, over channel TO.QM2" in capsys.readouterr().err
