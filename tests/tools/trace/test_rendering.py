"""A trace as a reader gets it: each share beside its way, each end in words, names as they are."""

import io

import pytest
from rich.console import Console

from clwl_spark.cli.screen.route import hops_table
from clwl_spark.mq.vocabulary import Disposition, End
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Branch, Ending, Hop, Put, RouteEnd
from clwl_spark.routing.paths.subscriptions import Subscription
from clwl_spark.routing.paths.visits import expected_visits
from clwl_spark.tools.trace.screen import render_trace, trace_headline
from clwl_spark.tools.trace.trace import Trace, TraceRequest

START, AT_B, AT_C = Put("A", "Q"), Put("B", "Q", via="CLUSTER"), Put("C", "Q", "FAR")
PUBLISHED = Put("A", "/news", object_type="TOPIC")
CHOSEN = {"kind": "QUEUE", "xmitq": None}


def route(to, channel, *, is_local=False, share=0.5):
    return {"dest_qmgr": to, "channel": channel, "is_local": is_local, "expected_share": share}


def queue(qmgr, name="Q"):
    return RouteEnd(End.QUEUE, qmgr, name)


def hop_at(place, plan, routes=(), onward=(), endings=()):
    branches = [*(Branch(y, to=x) for x, y in onward), *(Branch(y, end=x) for x, y in endings)]
    return Hop(place, plan, routes, branches)


def traced(*hops, subscriptions=()):
    """Each hop is one further than the one before."""
    places = [x.place for x in hops]
    found = expected_visits([{places.index(to): share for to, share in x.onward} for x in hops])
    ends = {
        ending: share * visits
        for hop, visits in zip(hops, found.visits, strict=True)
        for ending, share in hop.endings
    }
    delivered = {
        Ending(Disposition.DELIVERED, x.qmgr, x.object_name): share
        for x, share in ends.items()
        if x.end == End.QUEUE
    }
    flow = Flow(places[0], [], [], delivered, delivered)
    levels = range(1, len(hops) + 1)
    return Trace(TraceRequest(places[0]), "S1", hops, levels, found, ends, flow, subscriptions)


def ending_in(*endings, place=START, routes=(), **more):
    """One hop, whose messages end in equal shares."""
    shares = [(x, 1 / len(endings)) for x in endings]
    return traced(hop_at(place, CHOSEN, routes, endings=shares), **more)


def lines(shown):
    console = Console(file=io.StringIO(), width=200, color_system=None, markup=False)
    console.print(shown)
    return [" ".join(x.split()) for x in console.file.getvalue().splitlines() if x.strip()]


def test_a_queue_counts_once_for_each_queue_manager_however_it_was_asked_for():
    ends = [queue("B"), RouteEnd(End.QUEUE, "B", "Q", "ALIAS"), queue("B", "R"), queue("C")]
    assert trace_headline(ending_in(*ends)) == "A puts to Q: 3 final queues in snapshot S1"


def test_the_headline_adds_up_the_puts_that_fail():
    failed = [RouteEnd(End.DEAD_END, x, "Q", reason=2085) for x in "BCD"]
    assert trace_headline(ending_in(queue("E"), *failed, place=AT_C)) == (
        "C puts to Q on FAR: 1 final queue in snapshot S1; 75.0% never reach a queue"
    )
    assert "no final queues in snapshot S1; 100.0% never" in trace_headline(ending_in(failed[0]))


def test_the_headline_counts_what_goes_round_for_ever_as_coming_to_no_queue():
    failed = RouteEnd(End.DEAD_END, "A", "Q", reason=2085)
    found = traced(
        hop_at(START, CHOSEN, onward=[(AT_B, 0.25)], endings=[(queue("A"), 0.5), (failed, 0.25)]),
        hop_at(AT_B, CHOSEN, onward=[(AT_B, 1.0)]),
    )
    assert trace_headline(found).endswith("S1; 50.0% never reach a queue; 1 loop found")


@pytest.mark.parametrize("end", [End.MORE_HOPS, End.LEAVES])
def test_the_headline_does_not_say_how_ways_end_that_were_not_followed(end):
    found = ending_in(queue("A"), RouteEnd(end, "B", "Q"))
    assert trace_headline(found).endswith("S1; 50.0% could not be traced to the end")


def test_a_put_to_a_queue_that_is_published_has_both_kinds_of_ends():
    found = trace_headline(ending_in(queue("B"), *(RouteEnd(End.TOPIC, x, "/news") for x in "CD")))
    assert "1 final queue and subscriptions on 2 queue managers in" in found


def test_each_way_on_has_its_share_of_the_hop_and_each_end_its_share_of_all():
    routes = [route("A", "TO.A", is_local=True), route("B", "TO.B")]
    by_definition = {"kind": "XMITQ", "xmitq": "XQ"}
    found = traced(
        hop_at(START, CHOSEN, routes, [(AT_B, 0.75)], [(queue("A"), 0.25)]),
        hop_at(AT_B, by_definition, onward=[(AT_C, 1.0)]),
        hop_at(AT_C, CHOSEN, endings=[(queue("C"), 0.8), (queue("C", "R"), 0.2)]),
    )
    assert lines(render_trace(found))[3:] == [
        "1 A Q 100.0% 75.0% B TO.B",
        "25.0% queue Q on A",
        "2 B Q (via cluster) 75.0% 100.0% C transmission queue XQ",
        "3 C Q on FAR 75.0% 80.0% queue Q on C",
        "20.0% queue R on C",
        "share disposition",
        "60.0% delivered to Q on C",
        "25.0% delivered to Q on A",
        "15.0% delivered to R on C",
    ]


def test_a_way_on_names_all_channels_that_carry_its_share():
    routes = [route("B", "IDLE", share=0.0), route("B", "ONE"), route("B", "TWO")]
    found = traced(hop_at(START, CHOSEN, routes, [(AT_B, 1.0)]), hop_at(AT_B, CHOSEN))
    assert lines(render_trace(found))[3] == "1 A Q 100.0% 100.0% B ONE, TWO"


@pytest.mark.parametrize(
    ("ending", "said"),
    [
        (
            RouteEnd(End.DEAD_END, "B", "Q", reason=2085),
            "fails with 2085 MQRC_UNKNOWN_OBJECT_NAME",
        ),
        (RouteEnd(End.LEAVES, "B", "Q", "FAR", xmitq="XQ"), "Q on FAR via XQ, whose destination"),
        (RouteEnd(End.MORE_HOPS, "B", "Q"), "B, where the hop limit is reached"),
    ],
)
def test_an_end_that_is_no_queue_says_where_and_why(ending, said):
    assert f"100.0% {said}" in lines(render_trace(ending_in(ending)))[3]


def test_messages_that_go_round_for_ever_are_shown_with_their_share():
    found = traced(
        hop_at(START, CHOSEN, onward=[(AT_B, 0.25)], endings=[(queue("A"), 0.75)]),
        hop_at(AT_B, CHOSEN, onward=[(AT_C, 1.0)]),
        hop_at(AT_C, CHOSEN, onward=[(AT_B, 1.0)]),
    )
    assert lines(render_trace(found))[-5:] == [
        "2 B Q (via cluster) endless 100.0% C",
        "3 C Q on FAR endless 100.0% B",
        "loop: B > C > B, never ends (25.0% enter it)",
        "share disposition",
        "75.0% delivered to Q on A",
    ]


def test_a_loop_that_can_be_left_is_come_to_more_than_once_and_is_no_end():
    found = traced(
        hop_at(START, CHOSEN, onward=[(AT_B, 0.5)], endings=[(queue("A"), 0.5)]),
        hop_at(AT_B, CHOSEN, onward=[(START, 1.0)]),
    )
    shown = lines(render_trace(found))
    assert shown[3] == "1 A Q 200.0% 50.0% B"
    assert shown[-2:] == ["share disposition", "100.0% delivered to Q on A"]


def test_a_copy_of_a_publication_has_its_channel_and_what_stays_has_none():
    ends = [RouteEnd(End.TOPIC, x, "/news") for x in "AB"]
    shown = lines(render_trace(ending_in(*ends, place=PUBLISHED, routes=[route("B", "TO.B")])))
    assert shown[3].endswith("subscriptions on A")
    assert shown[4].endswith("subscriptions on B TO.B")
    assert shown[-1].startswith("No subscription in the snapshot receives")


def test_a_subscriptions_destination_names_a_queue_manager_only_where_it_is_another():
    told = [("Q", "B"), ("Q", ""), ("Q", "FAR"), (None, None)]
    each = [Subscription("B", "SUB", "/#", *x) for x in told]
    found = ending_in(RouteEnd(End.TOPIC, "B", "/news"), place=PUBLISHED, subscriptions=each)
    destinations = [x.removeprefix("SUB B /# ") for x in lines(render_trace(found))[-4:]]
    assert destinations == ["Q", "Q", "Q on FAR", "unknown"]


def test_a_topic_string_that_looks_like_markup_is_shown_as_it_is():
    string = "[/bold]/[red]ü"
    one = Subscription("B", "SUB", string, None, None)
    place = Put("A", string, object_type="TOPIC")
    found = ending_in(queue("B", string), place=place, subscriptions=[one])
    assert [x.count(string) for x in lines(render_trace(found))] == [1, 1, 0, 2, 0, 1, 0, 1]


def test_the_hops_of_a_lake_are_a_row_each_with_how_ways_end_there():
    figures = [{"hop": 2, "messages": 12_000, "ends": {"QUEUE": 11_000, "LOOP": 1}}]
    assert "2 12,000 QUEUE 11,000, LOOP 1" in lines(hops_table(figures))
