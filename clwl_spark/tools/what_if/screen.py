"""The results of `what-if` and of a sweep for a terminal.

A what-if's `flows` compare the whole paths of the puts, and show how their messages end. Its
`moves` compare the routes that are chosen. Its `plans` are None if the lake's messages were
replayed, and are set if the counts are expected values.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import floor, isclose
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing, row_of
from clwl_spark.cli.screen.verdicts import verdict_lines
from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.mq.commands import script
from clwl_spark.mq.text.lists import and_more, join_names, other_than
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import Via
from clwl_spark.routing.paths.compare import EndingImpact, FlowComparison
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by
from clwl_spark.tables import columns as c
from clwl_spark.tools.advise.screen import new_host_lines
from clwl_spark.tools.assertions.screen import assertions_table
from clwl_spark.tools.what_if.comparison import AFTER, BEFORE, Moves
from clwl_spark.tools.what_if.on_plans import Basis
from clwl_spark.tools.what_if.result import MAX_NEW_HOSTS, OUTAGE_HINT, WhatIf

if TYPE_CHECKING:  # A single change needs no sweep.
    from clwl_spark.tools.what_if.load_grid import Cell, LoadGrid
    from clwl_spark.tools.what_if.sweep import SweepCase, SweepResult

_WHOLE_FROM: Final = 10
"""Counts from this size on are printed without decimals."""
_TOLERANCE: Final = 0.001
_NONE: Final = "-"
_PUTS: Final = {
    Basis.MESSAGES: "the lake's messages",
    Basis.PUTS: "the given puts",
    Basis.POSSIBLE: "one of each possible put",
    Basis.AFFECTED: "one of each possible put that the change touches",
}


class _TableLine(NamedTuple):
    """A row of a comparison: its labels, and its messages before and after the change."""

    names: tuple[str, ...]
    before: float
    after: float


def what_if_parts(answer: WhatIf, limit: int) -> list[RenderableType]:
    """Render a simulated change's verdict, problems and before-and-after message counts."""
    parts = [*_flow_parts(answer, limit), *_route_parts(answer, limit)]
    if answer.assertions:
        parts.append(assertions_table(answer.assertions))
    parts += _earlier_problems_note(
        [(problem.ending, problem.messages) for problem in answer.flows.old_problems]
    )
    # A what-if on plans also lists the MQSC that makes the change.
    if answer.plans is not None:
        parts += _mqsc_lines(answer, limit)
    for host in answer.new_hosts:
        parts += ["", f"{host.new} as another host of {host.place.object_name}:"]
        parts += new_host_lines(host)
    if len(answer.new_hosts) == MAX_NEW_HOSTS:
        parts.append(
            f"At most {MAX_NEW_HOSTS} new hosts are shown; for others, use clwl advise --add-host"
        )
    return parts


def _flow_parts(answer: WhatIf, limit: int) -> Iterator[RenderableType]:
    flows = answer.flows
    verdict = answer.assessment.summary
    # "New harm" and "Unknown" are printed separately, so drop the findings about puts that have the
    # same faulty object as one of those.
    harmed = {
        (harm.ending.owner, harm.ending.object) for harm in (*flows.new_harm, *flows.unknowns)
    }
    findings = [
        finding
        for finding in answer.findings
        if not (finding.flows and (finding.qmgr, finding.object) in harmed)
    ]
    yield from verdict_lines(answer.assessment)
    # If the verdict already states a finding, only its details follow.
    stated = next((finding for finding in findings if finding.summary.rstrip(".") in verdict), None)
    if stated:
        yield from _finding_details(answer, stated)
    yield from _scope_lines(answer)
    yield from _disposition_changes(flows)
    yield from _impact_lines("New harm", flows.new_harm, limit, verdict)
    yield from _impact_lines("Unknown", flows.unknowns, limit, verdict)
    others = [finding for finding in findings if finding is not stated]
    yield from _list_heading("Other findings", others, limit)
    for finding in others[:limit]:
        yield f"  {finding.summary}"
        yield from (f"  {line}" for line in _finding_details(answer, finding))
    yield from _impact_lines("Repaired", flows.repaired, limit, verdict)


def _scope_lines(answer: WhatIf) -> Iterator[RenderableType]:
    summaries = {finding.summary for finding in answer.findings}
    # An item that is also a finding is printed with the findings.
    not_simulated = other_than(answer.not_simulated, *summaries)
    if not_simulated:
        yield f"Not simulated: {'; '.join(not_simulated)}."
    yield f"What if: {'; '.join(answer.said)}"
    puts = _PUTS[answer.plans.basis if answer.plans else Basis.MESSAGES]
    yield Text(f"Compared on snapshot {answer.snapshot_id}, with {puts}", "dim")
    # The messages' period had an outage, which a comparison on one snapshot cannot show.
    if answer.had_outage:
        yield OUTAGE_HINT
    yield from answer.notes


def _finding_details(answer: WhatIf, finding: Finding) -> Iterator[str]:
    """Yield text lines on how to confirm or fix a problem that a simulated change causes."""
    if finding.flows and not finding.messages and answer.has_traffic:
        yield "  (no such messages are recorded)"
    if finding.confirm or finding.fix:
        yield f"  to find out: {finding.confirm}" if finding.confirm else f"  fix: {finding.fix}"


def _disposition_changes(flows: FlowComparison) -> Iterator[RenderableType]:
    rows = [
        _TableLine((disposition.replace("_", " ").lower(),), *counts)
        for disposition, counts in flows.totals().items()
    ]
    if any(row.before != row.after for row in rows):
        yield _heading("Expected messages at the end of their paths")
        yield _comparison_table(("disposition",), rows, has_total=True)
        puts = sum(change.messages for change in flows.changes)
        if not all(isclose(total, puts, abs_tol=_TOLERANCE) for total in _column_totals(rows)):
            yield Text(
                f"These come from {_count_text(puts)} puts: each copy of a message counts.", "dim"
            )


def _impact_lines(
    title: str, groups: Sequence[EndingImpact], limit: int, verdict: str
) -> Iterator[RenderableType]:
    """Yield a titled list of delivery problems, each with its message count and an example put.

    `verdict` is the sentence that was printed above. A single problem's detail is not repeated if
    that sentence has it.
    """
    yield from _list_heading(title, groups, limit)
    for impact in groups[:limit]:
        first, *others = dict.fromkeys(
            f"{change.put.qmgr} to {change.put.target}" for change in impact.changes
        )
        more = " and other puts" if others else ""
        yield f"  - {_messages_text(impact.messages)} from {first}{more}: {impact.ending.phrase}"
        if impact.ending.detail not in verdict or len(groups) > 1:
            yield f"    {impact.ending.detail}"
        if impact.ending.is_unknown:
            yield f"    to find out: {impact.ending.fix}"


def _earlier_problems_note(problems: Sequence[tuple[Ending, float]]) -> Iterator[str]:
    if not problems:
        return

    largest, messages = max(problems, key=lambda problem: (problem[0].is_harm, problem[1]))
    harms = sum(ending.is_harm for ending, _ in problems)
    unconfirmed = len(problems) - harms
    doubts = f", and {unconfirmed:,} unconfirmed" if unconfirmed else ""
    yield (
        f"\nProblems that existed before: {harms:,}{doubts} (--json lists them). The largest "
        f"is {_messages_text(messages)} {largest.phrase}: {largest.detail}."
    )


def _route_parts(answer: WhatIf, limit: int) -> Iterator[RenderableType]:
    moves = answer.moves
    moved = f"{_count_text(moves.moved)} of {_count_text(moves.before)} puts"
    share = moves.moved / (moves.before or 1)
    yield _heading(f"{moved} ({share:.1%}) go elsewhere")
    if answer.plans is not None:
        yield Text("Counts are expected values from long-run shares.", "dim")
    else:
        yield Text("Both sides are simulated from an empty balancing history.", "dim")
    destinations = _destination_rows(answer, limit)
    if destinations:
        yield _comparison_table(("to", "cluster channel"), destinations, has_total=True)
    waiting_before, waiting_after = moves.waiting
    if waiting_before != waiting_after:
        yield f"Messages that wait for a channel that is down: {_change_text(moves.waiting)}"
    if any(moves.without_reader):
        yield f"Messages to an instance without a reader: {_change_text(moves.without_reader)}"
    yield from _busiest_channel_note(moves.busiest)
    yield from _changed_count_tables(moves, limit)
    yield from _list_heading("Puts that lose their last route", moves.stranded, limit)
    for put in moves.stranded[:limit]:
        via = " (received over a cluster channel)" if put[c.VIA] == Via.CLUSTER else ""
        yield f"  - {put[c.QMGR]} to {put[c.OBJECT_NAME]}{via}: {_messages_text(put[AFTER])}"


def _changed_count_tables(moves: Moves, limit: int) -> Iterator[RenderableType]:
    """Yield tables of the counts that change: by put, by failure, and by queue without a reader."""
    put = (c.QMGR, c.OBJECT_NAME)
    tables = {
        "Messages by put": (moves.by_object, (*put, c.DEST_QMGR, c.CHANNEL)),
        "Messages whose put fails": (moves.by_reason, (*put, c.REASON)),
        "Messages to queues without a reader": (moves.unread, (c.DEST_QMGR, c.DEST_OBJECT)),
    }
    for title, (counts, keys) in tables.items():
        rows = [row for row in _comparison_rows(counts, keys) if row.before != row.after]
        if rows:
            yield _heading(title, len(rows), limit)
            yield _comparison_table([_HEADINGS[key] for key in keys], rows[:limit])


def _destination_rows(answer: WhatIf, limit: int) -> list[_TableLine]:
    """Return table rows of the messages by destination, before and after a change.

    The list is empty if nothing changes. Every put is in exactly one row, so that the rows add up
    to the totals.
    """
    moves = answer.moves
    channels = _comparison_rows(moves.by_channel, (c.DEST_QMGR, c.CHANNEL))
    rows = [*channels]
    # Each destination also gets a row for its messages that use no cluster channel, such as local
    # puts.
    for (qmgr,), before, after in _comparison_rows(moves.by_qmgr, (c.DEST_QMGR,)):
        over_channels = (row for row in channels if row.names[0] == qmgr)
        rows.append(_remainder_row((qmgr, _NONE), before, after, over_channels))

    changed = [row for row in rows if not isclose(row.before, row.after, abs_tol=_TOLERANCE)]
    largest = sorted(changed, key=lambda row: -abs(row.after - row.before))[:limit]
    failed = _TableLine(("(the put fails)", ""), *moves.failed)
    if not largest and failed.before == failed.after:
        return []
    others = _remainder_row(("(all others)", ""), moves.before, moves.after, [*largest, failed])
    # The puts of a queue manager that is down count on the "after" side, so that both columns add
    # up to the same total.
    lost = max(moves.before - moves.after, 0) if answer.down else 0
    not_put = _TableLine((f"(not put: {join_names(answer.down)} down)", ""), 0, lost)
    rest = (others, failed, not_put)
    return largest + [row for row in rest if max(row.before, row.after) > _TOLERANCE]


def _mqsc_lines(answer: WhatIf, limit: int) -> list[str]:
    """List a change's MQSC, once for all queue managers that run the same commands."""
    groups = group_by(sorted(answer.commands), lambda qmgr: tuple(answer.commands[qmgr]))
    lines = ["", "MQSC for this change"] if groups else []
    for mqsc, qmgrs in groups.items():
        more = and_more(len(qmgrs) - limit)
        lines += script([f"* on {', '.join(qmgrs[:limit])}{more}", *mqsc]).splitlines()
    return lines


def _busiest_channel_note(
    sides: tuple[dict[str, Any] | None, dict[str, Any] | None],
) -> Iterator[str]:
    """Yield a line on how a change affects the busiest channel; nothing if it has no effect.

    `sides` has the row of the busiest channel before the change, and that of the busiest after it.
    A row has its channel's messages both before and after, and is None if no channel is used.
    """
    text_before, text_after = [
        f"{busiest[c.CHANNEL]} with {_messages_text(busiest[side])}" if busiest else "none"
        for busiest, side in zip(sides, (BEFORE, AFTER), strict=True)
    ]
    busiest_before, busiest_after = sides
    if (
        busiest_before
        and busiest_before == busiest_after
        and busiest_after[BEFORE] != busiest_after[AFTER]
    ):
        change = _change_text((busiest_after[BEFORE], busiest_after[AFTER]))
        yield f"Busiest channel: {busiest_after[c.CHANNEL]}, {change} messages"
    elif text_before != text_after:
        yield f"Busiest channel: {text_before} -> {text_after}"


def _heading(text: str, count: int = 0, limit: int = 0) -> Text:
    """Return a bold heading, which says so if only `limit` of `count` rows follow."""
    more = f" (the first {limit:,} of {count:,})" if count > limit else ""
    return Text(f"\n{text}{more}", "bold")


def _list_heading(text: str, items: Sequence[object], limit: int) -> list[Text]:
    return [_heading(text, len(items), limit)] if items else []


def _messages_text(count: float) -> str:
    """Format a count, which may be fractional, as "1 message" or "2.5 messages"."""
    return f"{_count_text(count)} {plural(count, 'message')}"


def _change_text(counts: tuple[float, float]) -> str:
    before, after = counts
    return f"{_count_text(before)} -> {_count_text(after)}"


def _count_text(count: float) -> str:
    """Format a message count: whole from 10 up, and with up to two decimals below that."""
    if count >= _WHOLE_FROM:
        return f"{count:,.0f}"
    return f"{round(count, 2) + 0:g}"  # Adding 0 turns -0.0 into 0.0.


_HEADINGS: Final = {
    c.QMGR: "from",
    c.OBJECT_NAME: "object",
    c.DEST_QMGR: "to",
    c.DEST_OBJECT: "queue",
    c.CHANNEL: "channel",
    c.REASON: "reason",
}


def _comparison_rows(found: Iterable[Mapping[str, Any]], keys: Sequence[str]) -> list[_TableLine]:
    return [
        _TableLine(tuple(str(row[key] or _NONE) for key in keys), row[BEFORE], row[AFTER])
        for row in found
    ]


def _column_totals(rows: Iterable[_TableLine]) -> tuple[float, float]:
    before = 0.0
    after = 0.0
    for row in rows:
        before += row.before
        after += row.after
    return before, after


def _remainder_row(
    names: tuple[str, ...], before: float, after: float, rows: Iterable[_TableLine]
) -> _TableLine:
    """Return the "others" row of a before-and-after table: message totals minus listed `rows`."""
    taken_before, taken_after = _column_totals(rows)
    return _TableLine(
        names, max(round(before - taken_before, 4), 0), max(round(after - taken_after, 4), 0)
    )


def _comparison_table(
    headings: Sequence[str], rows: Sequence[_TableLine], *, has_total: bool = False
) -> Listing:
    """Return a table of messages before and after a change, rounded so that it adds up.

    `headings` are those of the label columns. With `has_total`, a last row has the sums.
    """
    precision = _Precision.needed_for(rows)
    if has_total:
        rounded = _rounded_with_total(rows, precision, len(headings))
    else:
        rounded = [
            _TableLine(row.names, precision.units(row.before), precision.units(row.after))
            for row in rows
        ]
    cells = []
    for names, before, after in rounded:
        change = precision.text(after - before, sign="+" if after > before else "")
        cells.append((*names, precision.text(before), precision.text(after), change))
    return Listing((*headings, BEFORE, AFTER, "change"), cells, (BEFORE, AFTER, "change"))


class _Precision(NamedTuple):
    """The number of decimals of a table. A *unit* is one of its last printed digit."""

    digits: int

    @classmethod
    def needed_for(cls, rows: Sequence[_TableLine]) -> _Precision:
        """Choose two decimals if any count is small and fractional, and otherwise none."""
        counts = [count for row in rows for count in (row.before, row.after)]
        has_small_fraction = any(count < _WHOLE_FROM and round(count, 2) % 1 for count in counts)
        return cls(2 if has_small_fraction else 0)

    def units(self, count: float) -> int:
        """Round a count to units of the last printed digit: with two decimals, 1.234 gives 123."""
        return floor(count * 10.0**self.digits + 0.5)

    def text(self, units: float, sign: str = "") -> str:
        """Format a result of `units` as a count: with two decimals, 123 gives "1.23"."""
        return f"{units / 10**self.digits:{sign},.{self.digits}f}"


def _rounded_with_total(
    rows: Sequence[_TableLine], precision: _Precision, label_count: int
) -> list[_TableLine]:
    """Round a table's rows so that they add up exactly to its total, and append that total.

    Rounding each row by itself could give 33 + 33 + 33 = 100. So the running sum is rounded
    instead, and each row gets the amount by which it grows: 33 + 34 + 33.

    The results are in units of the last printed digit. `label_count` is the number of label
    columns.
    """
    units = precision.units
    rounded = list(rows)
    total = _TableLine((), 0.0, 0.0)
    # Take the unchanged rows first. Both running sums are still equal then, so rounding cannot make
    # such a row look changed.
    for index in sorted(range(len(rows)), key=lambda at: rows[at].before != rows[at].after):
        row = rows[index]
        previous = total
        total = _TableLine((), previous.before + row.before, previous.after + row.after)
        before = units(total.before) - units(previous.before)
        after = units(total.after) - units(previous.after)
        rounded[index] = _TableLine(row.names, before, after)
    blanks = [""] * (label_count - 1)
    return [*rounded, _TableLine(("total", *blanks), units(total.before), units(total.after))]


def sweep_parts(result: SweepResult, limit: int) -> list[RenderableType]:
    """Render the verdict on simulated outages, the `limit` worst ones, and existing problems."""
    return [
        *verdict_lines(result.assessment),
        *([assertions_table(result.assertions)] if result.assertions else []),
        Text(
            f"Tried {counted(len(result.cases), 'failure')} on snapshot {result.snapshot_id}, with "
            f"{_messages_text(result.messages)} ({_PUTS[result.basis]})",
            "dim",
        ),
        *_failure_cases(result, limit),
        *(_host_peaks(result.grid, limit) if result.grid else ()),
        *_earlier_problems_note([*result.old_problems.messages.items()]),
    ]


def _failure_cases(result: SweepResult, limit: int) -> Iterator[RenderableType]:
    """Render a table of the simulated outages that stop or reroute messages.

    A case has two sets of counts: `all_hops` includes forwarded messages, and `survival` only the
    applications' own puts.
    """
    cases = [
        case for case in result.cases if case.verdict != Verdict.OK or case.all_hops.messages_moved
    ]
    numbers = ("do not arrive", "not put", "rerouted")
    rows = [
        (
            case.name,
            case.verdict.value,
            _count_text(case.messages_harmed),
            _count_text(case.survival.messages_not_put),
            _count_text(case.all_hops.messages_moved),
            _peak_load_text(case),
        )
        for case in cases[:limit]
    ]
    if rows:
        yield _heading("Messages in each failure", len(cases), limit)
        yield Listing(("failure", "verdict", *numbers, "new peak hour"), rows, numbers)
        yield Text("Rerouting and load count every hop.", "dim")
    if any(case.survival.messages_not_put for case in cases[:limit]):
        text = (
            "A queue manager's own messages ('not put') do not make it a single point of failure."
        )
        yield Text(text, "dim")
    others = len(result.cases) - len(cases)
    if others:
        yield f"Failures that affect no messages: {others:,} (--json lists them)"


def _peak_load_text(case: SweepCase) -> str:
    """Return the peak that an outage raises most, or takes closest to its limit."""
    risen = [cell for cell in case.loads if cell.rise > _TOLERANCE]
    for cell in case.overloads or risen:
        peaks = " -> ".join(map(format_amount, (cell.usual, cell.peak.messages)))
        limit = "" if cell.limit is None else f" of {cell.limit:,}"
        return f"{cell.gauge} {peaks}{limit}"
    return ""


def _host_peaks(grid: LoadGrid, limit: int) -> Iterator[RenderableType]:
    """Render each host's highest peak, with the failure that causes it; the fullest first.

    If a lower peak is closer to its own limit, that gets a row too.
    """
    cells = [
        (cell, str(failure or ""))
        for failure in (None, *grid.peaks)
        for cell in grid.cells(failure)
    ]
    worst = []
    for of_gauge in group_by(cells, lambda found: found[0].gauge).values():
        fullest = max(of_gauge, key=lambda found: _strain(found[0]))
        highest = max([fullest, *of_gauge], key=lambda found: round(found[0].peak.messages))
        worst += [fullest] if highest is fullest else [fullest, highest]
    ranked = sorted(worst, key=lambda found: _strain(found[0]), reverse=True)
    numbers = ("no failure", "worst", *(("limit", "headroom") if grid.limits else ()))
    rows = []
    for cell, cause in ranked[:limit]:
        limits = row_of(cell.limit, cell.headroom)
        figures = [format_amount(cell.usual), format_amount(cell.peak.messages), *limits]
        rows.append((str(cell.gauge), *figures[: len(numbers)], cause))
    if rows:
        yield _heading(
            f"Messages in each host's peak hour{grid.traffic_text()}", len(ranked), limit
        )
        yield Listing(("host", *numbers, "when"), rows, numbers)
    yield from grid.notes


def _strain(cell: Cell) -> tuple[float, float]:
    return cell.utilization, cell.peak.messages
