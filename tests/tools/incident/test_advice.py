"""What to do about an incident: the command for each rule, on the right queue manager, once."""

import shlex

import pytest

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tools.incident.incident import (
    advice_to_restore_route,
    missing_candidate_reason,
    recovery_steps,
)
from clwl_spark.tools.incident.model import BoundMessages, IncidentPut, IncidentWay, WaitingMessages
from clwl_spark.tools.report.write import NothingRoutedError

WAY = ("QM2", "TO.QM2")
UNTIL = 86_400_000_000 + 500_000


def lost_by(rule, **more):
    usual = {"kind": "QUEUE", "status": "RUNNING", "instance_cluster": "L", "channel_cluster": "K"}
    return {"eliminated_by": rule, **usual, **more}


def plan(kind="QUEUE", **more):
    return {"kind": kind, "reason": 0, "resolved_object": "ORDERS", "resolved_qmgr": "", **more}


def put(*ways):
    """Each way is (verdict before, verdict after, remedy)."""
    return IncidentPut(
        "QM1", "QUEUE", "ORDERS", "", 0, 0, [IncidentWay(*WAY, 0.5, 0, 9, 0, *x) for x in ways]
    )


def waiting(channel="TO.QM2", status="RETRYING"):
    return WaitingMessages("QM1", channel, "XQ", status, messages=1_200, of_object=7)


def test_a_queue_manager_is_resumed_on_itself_in_the_cluster_of_the_channel():
    assert (
        advice_to_restore_route(lost_by(7), WAY, "QM1", "QLOCAL(ORDERS)")
        == "on QM2: RESUME QMGR CLUSTER(K)"
    )


@pytest.mark.parametrize("rule", [8, 9, 10, 11])
def test_a_stopped_channel_is_started_where_is_put_and_any_other_is_looked_at(rule):
    stopped, retrying = (lost_by(rule, status=x) for x in ("STOPPED", "RETRYING"))
    assert advice_to_restore_route(stopped, WAY, "QM1", "") == "on QM1: START CHANNEL(TO.QM2)"
    assert advice_to_restore_route(retrying, WAY, "QM1", "").startswith(
        "on QM1: DISPLAY CHSTATUS(TO.QM2), and"
    )


@pytest.mark.parametrize("rule", [0, 1, 2, 3, 4, 6, 12, 13, 14, 15, 100])
def test_no_command_is_given_for_what_was_designed_so_though_the_channel_is_stopped(rule):
    assert (
        advice_to_restore_route(lost_by(rule, status="STOPPED"), WAY, "QM1", "QLOCAL(ORDERS)") == ""
    )


def test_no_command_is_given_without_a_candidate_an_object_or_a_channel_to_name():
    assert advice_to_restore_route(None, WAY, "QM1", "QLOCAL(ORDERS)") == ""
    assert advice_to_restore_route(lost_by(5), WAY, "QM1", "") == ""
    assert (
        advice_to_restore_route(lost_by(8, status="STOPPED"), ("QM1", ""), "QM1", "QLOCAL(ORDERS)")
        == ""
    )


@pytest.mark.parametrize(
    ("own", "now", "then"),
    [
        (plan("LOCAL"), "now stay on QM1", "used to stay on QM1"),
        (
            plan("XMITQ", xmitq="XQ"),
            "now go directly to transmission queue XQ",
            "used to go directly to transmission queue XQ",
        ),
        (plan(resolved_object="NEW"), "now resolves to NEW", "used to resolve to NEW"),
        (
            plan("QMGR", resolved_qmgr="QM9"),
            "resolves to ORDERS at QM9",
            "resolve to ORDERS at QM9",
        ),
        (plan(), "is no longer visible in the cluster", "was not visible in the cluster before"),
        (
            plan("LOCAL", reason=2085),
            "is no longer visible in the cluster",
            "was not visible in the cluster before",
        ),
    ],
)
def test_a_way_is_no_candidate_because_of_where_the_name_leads_or_else_is_not_seen(own, now, then):
    assert missing_candidate_reason(own, plan(), "QM1", is_now=True).endswith(now)
    assert missing_candidate_reason(own, plan(), "QM1", is_now=False).endswith(then)


def test_a_way_that_is_still_a_route_is_one_again_or_never_was_needs_nothing_done():
    ways = [("", "", "a"), ("down", "", "b"), ("down", "down", "c"), ("down", "down", "")]
    assert recovery_steps("lake", [put(*ways)], [], [], UNTIL) == []


@pytest.mark.parametrize(
    ("status", "is_told"),
    [("RUNNING", False), ("INACTIVE", False), ("BINDING", True), ("STOPPED", True)],
)
def test_only_what_waits_for_a_channel_that_is_not_up_is_to_be_reallocated(status, is_told):
    assert len(recovery_steps("lake", [], [], [waiting(status=status)], UNTIL)) == is_told


def test_the_command_for_what_waits_can_be_typed_whatever_the_lake_is_called():
    (told,) = recovery_steps("Ann's lake; rm", [], [], [waiting()], UNTIL)
    words, _, command = told.partition(": ")
    assert "1,200 messages for TO.QM2" in words
    assert shlex.split(command) == [
        "clwl", "reallocate", "--lake", "Ann's lake; rm", "--qmgr", "QM1", "--channel", "TO.QM2",
        "--status", "RETRYING", "--at", "1970-01-02T00:00:00.500000Z",
    ]  # fmt: skip


def test_commands_name_a_lake_in_a_catalog_by_that_option():
    lake = Lake(None, "main.mq", in_catalog=True)
    (told,) = recovery_steps(lake.root, [], [], [waiting()], UNTIL, lake.option)
    assert "clwl reallocate --catalog main.mq --qmgr QM1" in told
    assert "`clwl route --catalog main.mq --hops 8`" in str(NothingRoutedError(lake))


def test_routes_come_first_each_once_then_what_waits_then_what_is_bound():
    puts = [put(("", "gone", ""), ("", "down", "start")), put(("", "down", "start"))] * 2
    told = recovery_steps(
        "lake", puts, [BoundMessages("QM1", "ORDERS", *WAY, 3)], [waiting()], UNTIL
    )
    assert [" ".join(x.split()[:2]) for x in told] == [
        "start",
        "review the",
        "see where",
        "close and",
    ]


def test_five_channels_that_are_down_and_five_bindings_are_told_at_the_most():
    channels = [waiting("UP", "RUNNING"), *(waiting(f"DOWN{x}") for x in range(7))]
    bound = [BoundMessages("QM1", "ORDERS", "QM2", f"BOUND{x}", 3) for x in range(7)]
    told = " ".join(recovery_steps("lake", [], bound, channels, UNTIL))
    for name in ("DOWN", "BOUND"):
        assert [x for x in range(7) if f"{name}{x}" in told] == [0, 1, 2, 3, 4]
