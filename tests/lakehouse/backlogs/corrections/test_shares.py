"""Tracing some queue managers changes no total of unbound puts."""

from collections import Counter
from itertools import product

import pytest
from support.estates.outage_estate import SCTQ, Capture, load, put
from support.reference.records import message_id, number_of, traced_put, write_trace

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs.corrections.decisions import decide
from clwl_spark.lakehouse.backlogs.corrections.model import Group, Path, RecordedPut, Records
from clwl_spark.lakehouse.backlogs.rows import ENDINGS, ending_row
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.tables.backlogs import HELD_PATHS

HOSTS = {"APP", "G1", "G2", "A", "B"}
LATE = 3_600_000_000


def path(route, full_at=None, *, is_late=False):
    """Return the path along some queue managers, which a full transmission queue can end."""
    places = route.split()
    as_put = [
        dict.fromkeys(HELD_PATHS.names)
        | {"part": "HOP", "hop": hop, "at_qmgr": qmgr, "dest_qmgr": dest, ENDINGS: []}
        | {"delayed_until": LATE if is_late else None}
        for hop, (qmgr, dest) in enumerate(zip(places, [*places[1:], places[-1]], strict=True), 1)
    ]
    *passed, last = as_put[: places.index(full_at or places[-1]) + 1]
    ending = Ending(Disposition.DELIVERED, places[-1], "Q")
    if full_at:
        ending = Ending(Disposition.REFUSED, full_at, reason=2053, object=SCTQ)
    return Path([*passed, last | {ENDINGS: [ending_row(ending)]}], as_put, HOSTS)


PATHS = {
    "A": path("APP G1 A"),
    "B": path("APP G1 B"),
    "late A": path("APP G1 A", is_late=True),
    "late B": path("APP G1 B", is_late=True),
    "refused A": path("APP G1 A", "APP"),
    "refused B": path("APP G1 B", "APP"),
    "G2": path("APP G2 B"),
    "G2 overflow": path("APP G2 B", "G2"),
}
RECORDS = {
    None: Records(),
    "on A": Records([RecordedPut("A", "A", previous="G1")]),
    "to G1": Records([RecordedPut("APP", "G1")]),
    "to G2": Records([RecordedPut("APP", "G2")]),
}
# Each case has the messages by (predicted path, records), and how its totals change.
FAMILIES = {
    "refused messages take no vacated place": (
        {("refused A", None): 5, ("refused B", None): 5, ("A", None): 5, ("B", "on A"): 5},
        {},
    ),
    "late messages stay late": (
        {("late A", None): 5, ("late B", None): 5, ("A", None): 5, ("B", "on A"): 5},
        {},
    ),
    "an overflow beyond a traced choice remains": (
        {("A", "to G2"): 9, ("G2", "to G1"): 3, ("G2 overflow", "to G1"): 6},
        {},
    ),
    "an overflow beyond an untraced gateway remains": (
        {("A", None): 9, ("G2", "on A"): 3, ("G2 overflow", "on A"): 6},
        {},
    ),
    "a disproved overflow is not passed on": (
        {("refused A", None): 5, ("refused B", "on A"): 5, ("A", None): 5},
        {"refused B": -5, "A": 5},
    ),
    "records outweigh the shares": (
        {("A", None): 2, ("A", "on A"): 3, ("B", "on A"): 5},
        {"A": 3, "B": -3},
    ),
}


@pytest.mark.parametrize("case", FAMILIES)
def test_records_change_only_the_totals_that_they_contradict(case):
    messages, expected = FAMILIES[case]
    groups = [
        Group(number, (), PATHS[name], RECORDS[records], None, count, (), 0)
        for number, ((name, records), count) in enumerate(messages.items())
    ]
    decisions, exchanges = decide(groups, RuleSet(), None)

    paths = [[group.path] * group.messages for group in groups]
    for decision in decisions:
        if decision.path:
            paths[decision.group_id] = [decision.path] * groups[decision.group_id].messages
    for group_id, target, start, stop in exchanges:
        paths[group_id][start:stop] = [target] * (stop - start)
    names = {path: name for name, path in PATHS.items()}
    changes = Counter(names[path] for own in paths for path in own)
    for (name, _), count in messages.items():
        changes[name] -= count
    assert {name: change for name, change in changes.items() if change} == expected


UNBOUND = "CLUSTER(BANK) DEFBIND(NOTFIXED)"
QUEUES = ("BROKEN", "SMALL", "FULL")
MORE = {
    "DESK": f"DEFINE QLOCAL({SCTQ}) USAGE(XMITQ) MAXDEPTH(4)",
    "GATE": "\n".join(
        f"DEFINE QALIAS(VIA.{name}) TARGET({name}) CLUSTER(FRONT) DEFBIND(NOTFIXED)"
        for name in QUEUES
    ),
    "EAST": "\n".join(f"DEFINE QLOCAL({name}) {UNBOUND}" for name in QUEUES),
    "WEST": f"DEFINE QALIAS(BROKEN) TARGET(GONE) {UNBOUND}\n"
    f"DEFINE QLOCAL(SMALL) MAXMSGL(1000) {UNBOUND}\nDEFINE QLOCAL(FULL) {UNBOUND}",
}
TRACED = ("EAST", "WEST", "EAST WEST", "GATE")
TURNS = ("WEST", "EAST", "WEST", "EAST", "EAST", "WEST", "WEST", "EAST")
"""MQ's choices. Whichever host the simulation begins with, some of its turns are wrong."""
OUTAGE = 20


def play(start, sender, queue):
    """Return the puts, the calls and the channel events of one case. Half of its messages fail."""
    name = queue if sender == "GATE" else f"VIA.{queue}"
    channels = ("BANK.EAST", "BANK.WEST") if sender == "GATE" else ("FRONT.GATE",)
    statuses = ((start, "RETRYING"), (start + OUTAGE, "RUNNING")) if queue == "FULL" else ()
    events = [(minute, channel, status) for minute, status in statuses for channel in channels]
    puts = []
    calls = []
    for turn, host in enumerate(TURNS):
        number = start + 1 + turn
        # Lengths that make no difference must not keep messages from changing places.
        length = 10 if queue == "BROKEN" and turn % 2 else 5000
        puts.append(put(number, sender, name, message_id=message_id(number).hex()))
        puts[-1]["msg_length"] = length
        if queue == "FULL" and turn >= len(TURNS) / 2:
            continue
        sent = start + OUTAGE if queue == "FULL" else number
        if sender == "DESK":
            calls.append(traced_put(number, sent, "GATE", host, name, "DESK", dest_object=queue))
        target = "DLQ" if host == "WEST" and queue != "FULL" else queue
        calls.append(traced_put(number, sent, host, host, target, "GATE"))
    return puts, calls, events


@pytest.mark.core
def test_tracing_only_some_queue_managers_does_not_reduce_the_failures(spark, tmp_path):
    """The outages of FULL begin new snapshots, so each case is a family of its own."""
    starts = {}
    puts, calls, events = [], [], []
    for sender, traced in product(("GATE", "DESK"), TRACED):
        if traced == sender:
            continue
        for queue in QUEUES:
            start = starts[sender, queue, traced] = 10 + 30 * len(starts)
            own_puts, own_calls, own_events = play(start, sender, queue)
            puts += own_puts
            calls += [call for call in own_calls if call["qmgr"] in traced]
            events += own_events

    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        Capture(0, more=MORE, max_depth=4).ingest(lake, tmp_path)
        load(lake, tmp_path, puts, events)
        lake.load(write_trace(tmp_path / "trace.json", calls))
        lake.route(hops=8)
        results = {number_of(row): row for row in lake.view("puts").collect()}

    for (sender, queue, traced), start in starts.items():
        rows = [results[start + 1 + turn] for turn in range(len(TURNS))]
        failed = [row.progress == "failed" for row in rows]
        assert sum(failed) == 4, (sender, queue, traced)
        if queue != "FULL":
            assert tuple(row.final_qmgr for row in rows) == TURNS, (sender, queue, traced)
        else:
            assert failed == [False] * 4 + [True] * 4, (sender, traced)
