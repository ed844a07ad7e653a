"""A gateway whose own and forwarded puts take turns in one weighted rotation."""

from datetime import timedelta

import pytest
from support.estates.small_worlds import NOON, alias, message, qmgr, queue, rcvr, tables
from support.lakes.checked import mark_checked
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows
from tools.trace.reference_journeys import ReferenceJourneys

import clwl_spark as cw
from clwl_spark.checks.splits import with_recorded_end

pytestmark = [pytest.mark.full, pytest.mark.slow]


def estate(defbind, **change):
    hosted = (("M1", "FLOUR"), ("M2", "FLOUR"), ("M1", "BRAN"), ("M3", "BRAN"))
    return tables(
        *map(qmgr, ("TILL", "GATE", "M1", "M2", "M3")),
        *map(rcvr, ("TILL", "GATE")),
        *(rcvr(x, clwlwght=60, **(change if x == "M2" else {})) for x in ("M1", "M2", "M3")),
        *(queue(*x, "K", defbind="NOTFIXED") for x in hosted),
        alias("GATE", "ORDER", "FLOUR", cluster="K", defbind=defbind),
    )


def traced_lake(spark, tmp_path, known, actual):
    names = [("GATE", "BRAN")] * 7 + [("TILL", "ORDER"), ("GATE", "BRAN")] * 600
    puts = [
        message(*x, at, put_time=NOON + timedelta(seconds=at), bind="NOT_FIXED")
        for at, x in enumerate(names, 1)
    ]
    real = ReferenceJourneys(actual, 4)
    real.route(puts)
    traced = [x for x in real.rows if x["put_seq"] > 7 and not x["is_local"]]
    stored = routed_lake(spark, tmp_path, known, [])
    put_rows(stored, "messages", puts[7:])
    put_rows(
        stored, "observed_routes", [x | {"qmgr": x["at_qmgr"], "put_seq": None} for x in traced]
    )
    return cw.lake(mark_checked(stored).root, spark=spark)


def test_a_gateway_that_binds_on_open_gives_no_false_all_clear(spark, tmp_path):
    """One choice of M1 cannot show whether M2 was available."""
    with traced_lake(spark, tmp_path, estate("OPEN"), estate("OPEN", suspended=True)) as lake:
        lake.route(hops=4)
        found = lake.conform().to_json()
    assert found["verdict"] == "cannot tell"


@pytest.mark.parametrize(("fault", "verdict"), [({}, "agrees"), ({"suspended": True}, "differs")])
def test_the_skew_is_explained_and_does_not_hide_a_fault(spark, tmp_path, fault, verdict):
    with traced_lake(spark, tmp_path, estate("NOTFIXED"), estate("NOTFIXED", **fault)) as lake:
        lake.route(hops=4)
        found = lake.conform()
        result = lake.diagnose(qmgr="TILL", object_name="ORDER")
    verdicts = {(x["object_name"], x["at"]): x["verdict"] for x in found.shares}
    assert verdicts == {("BRAN", "first hop"): verdict, ("ORDER", "end"): verdict}
    assert result.split["verdict"] == verdict
    causes = {x["kind"]: x for x in result.causes}
    assert "BRAN" in causes["shared-channels"]["summary"]
    assert "bind-on-open" not in causes
    routed = {x["qmgr"]: x["routed"] for x in result.split["destinations"]}
    assert routed == pytest.approx({"M1": 1 / 3, "M2": 2 / 3}, abs=0.01)
    assert [x["after_fix"] for x in result.split["destinations"]] == [0.5, 0.5]


def test_a_trace_is_followed_through_a_queue_manager_alias(spark):
    rows = [("BRANCH", "", "ANY", 0, b"1"), ("GATE", "ANY", "M1", 0, b"1")]
    schema = "qmgr string, object_qmgr string, dest_qmgr string, reason int, message_id binary"
    ends = with_recorded_end(spark.createDataFrame(rows, schema)).collect()
    assert [x.recorded_end for x in ends] == ["M1", "M1"]
