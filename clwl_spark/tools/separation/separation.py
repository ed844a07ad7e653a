"""Which queues share a channel or a transmission queue, and can delay each other."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from heapq import nsmallest
from typing import Final

from clwl_spark.errors import InputError, UsageError, near_names
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import select_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import columns as c
from clwl_spark.tools.separation.lines import Line, queues_by_line

_MAX_NAMES: Final = 5
"""The number of queue names to list; all queues are counted."""


class UnknownQueueError(InputError):
    """The queue manager sends no messages for this queue to another queue manager."""


@dataclass(frozen=True, slots=True)
class SeparationQuestion:
    """The options of `clwl separation`.

    Attributes:
        snapshot_id: None = the last valid one.
        qmgr: only this queue manager, with a list of its queues; blank = all, without that list.
        objects: only these queues; empty = those with the most neighbours.
        limit: the maximum number of rows in each list.
    """

    snapshot_id: str | None = None
    qmgr: str = ""
    objects: Sequence[str] = ()
    limit: int = 15


@dataclass(frozen=True, slots=True)
class Separation:
    """The queues that share channels and transmission queues.

    Attributes:
        qmgr: blank = all queue managers.
        lines_total: the number of lines before the limit was applied.
        lines: (qmgr, xmitq, next_xmitq, channel, dest_qmgr, queues, beside, names), busiest first.
            `queues` can use the channel; `beside` counts the others on its transmission queue.
        queues: (queue, channels, xmitqs, on_channel, on_channel_names, on_xmitq, on_xmitq_names)
            for one queue manager: the other queues that share a channel with each queue, and those
            that share only a transmission queue.
    """

    snapshot_id: str
    qmgr: str
    lines_total: int
    lines: Sequence[Row]
    queues: Sequence[Row]

    def to_json(self) -> Row:
        return asdict(self)


def read_separation(
    lake: TableSource, question: SeparationQuestion, rule_set: RuleSet
) -> Separation:
    """Find the queues that share channels and transmission queues in one of a lake's snapshots.

    Raises UnknownQueueError if no messages for a requested queue leave the queue manager.
    """
    if question.objects and not question.qmgr:
        raise UsageError("--object requires a queue manager: specify one with --qmgr")
    snapshot = Snapshot.of(lake, select_snapshot(lake, question.snapshot_id))
    snapshot.check()
    qmgrs = Network(snapshot).defined
    if question.qmgr:
        check_qmgr(question.qmgr, qmgrs, snapshot.snapshot_id)
        qmgrs = frozenset([question.qmgr])

    total = 0
    busiest: list[Row] = []
    neighbours = []
    for qmgr, lines in queues_by_line(snapshot, qmgrs, rule_set):
        total += len(lines)
        busiest += _busiest_lines(qmgr, lines, question.limit)
        if question.qmgr:
            neighbours = _neighbours(lines, question)
    # The sort is stable, so each queue manager's lines keep their order.
    busiest.sort(key=lambda line: (-line["queues"], -line["beside"], line[c.QMGR]))
    return Separation(
        snapshot.snapshot_id, question.qmgr, total, busiest[: question.limit], neighbours
    )


def _busiest_lines(qmgr: str, lines: Mapping[Line, set[str]], limit: int) -> Iterator[Row]:
    on_xmitq: dict[str, set[str]] = defaultdict(set)
    for line, queues in lines.items():
        on_xmitq[line.xmitq] |= queues

    def busiest_first(line: Line) -> tuple[int, int, Line]:
        return -len(lines[line]), -len(on_xmitq[line.xmitq]), line

    for line in nsmallest(limit, lines, key=busiest_first):
        yield {
            c.QMGR: qmgr,
            **line._asdict(),
            "queues": len(lines[line]),
            "beside": len(on_xmitq[line.xmitq]) - len(lines[line]),
            "names": nsmallest(_MAX_NAMES, lines[line]),
        }


def _neighbours(lines: Mapping[Line, set[str]], question: SeparationQuestion) -> list[Row]:
    """List who shares a channel or transmission queue with each queue, busiest lines first."""
    lines_of = defaultdict(list)
    on_xmitq: dict[str, set[str]] = defaultdict(set)
    on_channel: dict[Line | str, set[str]] = defaultdict(set)
    for line, queues in lines.items():
        on_xmitq[line.xmitq] |= queues
        on_channel[_channel_of(line)] |= queues
        for queue in queues:
            lines_of[queue].append(line)

    def busiest_first(queue: str) -> tuple[int, str]:
        return -max(len(lines[line]) for line in lines_of[queue]), queue

    asked = set(question.objects or lines_of) & lines_of.keys()
    missing = other_than(question.objects, *asked)
    # A missing queue is an error only if the limit leaves room to list it.
    if missing and len(asked) < question.limit:
        raise UnknownQueueError(
            f"no messages for queue '{missing[0]}' are sent from {question.qmgr} to another queue "
            "manager: specify a queue in one of its clusters "
            f"({near_names(missing[0], sorted(lines_of)) or 'there are none'})"
        )

    rows = []
    for queue in nsmallest(question.limit, asked, key=busiest_first):
        own = lines_of[queue]
        same_channel = set().union(*(on_channel[_channel_of(line)] for line in own))
        xmitqs = sorted({line.xmitq for line in own})
        same_xmitq = set().union(*(on_xmitq[xmitq] for xmitq in xmitqs)) - same_channel
        same_channel.remove(queue)
        channels = {f"{line.channel} to {line.dest_qmgr}" for line in own if line.channel}
        row = {
            c.QUEUE: queue,
            "channels": sorted(channels),
            "xmitqs": xmitqs,
            "on_channel": len(same_channel),
            "on_channel_names": nsmallest(_MAX_NAMES, same_channel),
            "on_xmitq": len(same_xmitq),
            "on_xmitq_names": nsmallest(_MAX_NAMES, same_xmitq),
        }
        rows.append(row)
    return rows


def _channel_of(line: Line) -> Line | str:
    # A transmission queue that definitions name has one channel, whatever the destination.
    return line if line.channel else line.xmitq
