"""Where a message is: it waits exactly where a re-allocation would find it waiting."""

import pytest
from support.estates.small_worlds import (
    alias,
    at,
    message,
    qmgr,
    queue,
    rcvr,
    sender,
    snapshot,
    tables,
)
from support.lakes.waiting_worlds import routed_lake
from tools.reallocate.test_who_waits import event, half, run, waited, world

from clwl_spark.errors import UsageError
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.tools.where.screen import render_message_hops
from clwl_spark.tools.where.where import (
    MessageHop,
    MessageQuery,
    MessageState,
    locate_messages,
    parse_message_identifier,
    summarize_hops,
)

pytestmark = [pytest.mark.full, pytest.mark.slow]

PUTS = {1: 1, 2: 2, 3: 3, 4: 5, 5: 7, 6: 9, 7: 9.5}


@pytest.fixture
def lake(spark, tmp_path):
    puts = [message("GATE", "SOLE", x, put_time=half(y)) for x, y in PUTS.items()]
    return routed_lake(spark, tmp_path, world(), puts, hops=0)


def states(lake, when, numbers=PUTS, **told):
    wanted = {
        x: MessageQuery(to_epoch_micros(half(when)), None, "GATE", x, **told) for x in numbers
    }
    return {x: locate_messages(lake, y)[0]["state"] for x, y in wanted.items()}


@pytest.mark.parametrize("when", [2.5, 9.2])
def test_it_waits_where_a_reallocation_finds_it(lake, when):
    found = states(lake, when)
    (summary,) = run(lake, event(when))
    assert [x for x, state in found.items() if state == "WAITS"] == waited(lake, summary)
    assert {x for x, state in found.items() if state == "NOT_PUT_YET"} == {
        x for x, put in PUTS.items() if put > when
    }


def two_ways(spark, tmp_path):
    """What ANY names is ONE on QM1 in K, from 13:00 to 14:00 TWO on QM2 in L; SOLE is on QM1."""
    there = (qmgr("GATE"), rcvr("GATE"), rcvr("QM1"), rcvr("QM2", "L"))
    there += (rcvr("GATE", "L", "L.GATE"), queue("QM2", "TWO", "L"))
    there += tuple(queue("QM1", x, "K") for x in ("ONE", "SOLE"))
    links = [sender("GATE", x, "RETRYING") for x in ("QM1", "QM2")]
    rows = [snapshot(f"S{x}", x) for x in range(3)]
    for number, target in enumerate(("ONE", "TWO", "ONE")):
        rows += at(f"S{number}", *there, *links, alias("GATE", "ANY", target))
    puts = [message("GATE", name, x, put_time=half(1)) for x, name in ((1, "ANY"), (2, "SOLE"))]
    return routed_lake(spark, tmp_path, tables(*rows), puts, hops=0)


def hop_of(lake, when, number=1):
    (found,) = locate_messages(
        lake, MessageQuery(to_epoch_micros(half(when)), None, "GATE", number)
    )
    return found["hops"][0]


@pytest.mark.core
def test_a_rehearsal_changes_no_other_answer_and_can_be_repeated_for_any_time(spark, tmp_path):
    lake = two_ways(spark, tmp_path)
    before = hop_of(lake, 3)
    (first,) = run(lake, event(2.5))
    assert first.counts["moved"] == 1
    assert hop_of(lake, 3) == before

    run(lake, event(4.5))
    (again,) = run(lake, event(2.5))
    assert again.counts == first.counts
    assert lake.in_memory("reallocations")["event_id"].to_pylist() == [again.event.event_id] * 2


@pytest.mark.quick
def test_a_publication_at_its_topic_host_is_from_a_queue_manager_and_not_on_it():
    put = {"qmgr": "PUB", "put_seq": 1, "put_time": "", "object_name": "news", "summary": ""}
    hop = {**put, "hop": 2, "qmgr": "HOST", "object_qmgr": "PUB", "way": "", "state": "", "why": ""}
    hop |= {"causes": [], "notes": [], "warnings": []}
    for kind, word in (("TOPIC", "from"), ("QUEUE", "on")):
        shown = render_message_hops({**put, "object_type": kind, "hops": [hop]})
        assert f"HOST  news {word} PUB" in shown.renderables[1].plain


@pytest.mark.quick
def test_every_copy_that_was_sent_is_told():
    row = {"object_type": "TOPIC", "object_name": "news", "qmgr": "PUB"}
    copies = [
        MessageHop(1, {**row, "dest_qmgr": x, "channel": f"TO.{x}"}, MessageState.SENT)
        for x in ("QM1", "QM2")
    ]
    home = MessageHop(1, {**row, "dest_qmgr": "PUB"}, MessageState.ARRIVED)
    sent = "it was sent to QM1, for its subscribers to news; it was sent to QM2, for its"
    assert summarize_hops(copies) == f"Its 2 copies: {sent} subscribers to news."
    assert summarize_hops([*copies, home]).startswith(f"Its 3 copies: {sent}")
    on = MessageHop(2, {**row, "qmgr": "QM1"}, MessageState.ARRIVED)
    assert summarize_hops([copies[0], on]).startswith("It is with the subscribers to news at QM1")


@pytest.mark.quick
def test_what_goes_on_from_a_transmission_queue_of_no_cluster_is_one_message():
    row = {"object_type": "QUEUE", "dest_object": "Q", "dest_qmgr": "GATE"}
    outside = MessageHop(1, {**row, "qmgr": "OUT", "xmitq": "TO.GATE"}, MessageState.ON_XMITQ)
    inside = MessageHop(2, {**row, "qmgr": "GATE"}, MessageState.ARRIVED)
    assert summarize_hops([outside, inside]) == (
        "It is on TO.GATE at OUT, or was sent by that queue's channel; if so, it is on the queue Q "
        "at GATE, unless it has been consumed."
    )


@pytest.mark.quick
def test_a_number_too_long_for_python_to_read_names_no_message_and_zeros_before_one_do_no_harm():
    assert parse_message_identifier("GATE:" + "9" * 5000, 0).put_seq is None
    with pytest.raises(UsageError, match="not a valid message identifier"):
        parse_message_identifier(" ", 0)
    assert parse_message_identifier("GATE:" + "0" * 5000 + "7", 0).put_seq == 7
