"""A what-if counts the messages that wait behind one that blocks its channel."""

import pytest
from support.estates.outage_estate import Capture, put
from support.lakes.replayed_days import fill

import clwl_spark as cw
from clwl_spark.cli.base.session import open_context
from clwl_spark.settings import read_settings
from clwl_spark.tools.explorer.flows import draw_flows, put_path
from clwl_spark.tools.trace.command import TraceOptions
from clwl_spark.tools.what_if import command as what_if

pytestmark = pytest.mark.core
ON_EAST = "DEFINE QLOCAL(GOOD) CLUSTER(BANK)\nDEFINE QALIAS(BAD) TARGET(GOOD) CLUSTER(BANK)"
BREAK = "ALTER QALIAS(BAD) TARGET(GONE) ON EAST"


def test_puts_on_and_through_a_gateway_wait_behind_a_blocking_one(spark, tmp_path):
    more = {
        "EAST": f"{ON_EAST}\nDEFINE QLOCAL(UNUSED) CLUSTER(BANK)",
        "GATE": "DEFINE QALIAS(TO.GOOD) TARGET(GOOD) CLUSTER(FRONT) DEFBIND(NOTFIXED)\n"
        "DEFINE QLOCAL(OWN)",
        "WEST": "DEFINE QLOCAL(ELSEWHERE) CLUSTER(BANK)",
    }
    names = [("GATE", "BAD"), ("GATE", "GOOD"), ("DESK", "TO.GOOD"), ("GATE", "ELSEWHERE")]
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        puts = [put(minute, *name) for minute, name in enumerate(names, 1)]
        fill(lake, tmp_path, [Capture(0, more=more)], puts, hops=None)

    settings = read_settings(None, [], {"lake": str(tmp_path / "lake")})
    with open_context(settings, spark=spark) as context:
        result = what_if.run(context, what_if.WhatIfOptions(change=[BREAK], method="plans"))
        after = {row["disposition"]: row["after"] for row in result.to_json()["dispositions"]}
        assert after == {"blocking": 1, "waiting": 2, "delivered": 1}
        assert draw_flows(context, change=[BREAK]).to_json()["effect"]["stopped"] == 3
        totals = draw_flows(context, "queue", "TO.GOOD", change=[BREAK]).to_json()["totals"]
        assert [row["disposition"] for row in totals] == ["waiting"]

        # One put's page agrees, also if the put was never recorded, or only its reply is held.
        for options, verdict, ending in (
            (TraceOptions("GATE", "BAD"), "harm", "blocking"),
            (TraceOptions("GATE", "GOOD"), "harm", "waiting"),
            (TraceOptions("DESK", "TO.GOOD"), "harm", "waiting"),
            (TraceOptions("GATE", "UNUSED"), "harm", "waiting"),
            (TraceOptions("GATE", "ELSEWHERE"), "ok", "delivered"),
            (
                TraceOptions("GATE", "OWN", reply_to="GOOD", reply_to_qmgr="EAST"),
                "harm",
                "delivered",
            ),
        ):
            path = put_path(context, options, [BREAK]).to_json()
            assert path["verdict"] == verdict
            assert [row["disposition"] for row in path["dispositions"]] == [ending]
            assert [row["disposition"] for row in path["before"]] == ["delivered"]
        totals = draw_flows(context, "queue", "UNUSED", change=[BREAK]).to_json()["totals"]
        assert "waiting" in [row["disposition"] for row in totals]
