"""The result of `incident` as text.

An incident's `shares` are each host's share of the routed messages over time, with the reason. Its
`puts` compare each put's routes (`ways`) before and after the period. A route's *verdict* says why
it is not used, and is blank if it is. `between` has the snapshots that took effect in the period.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import groupby

from rich.console import RenderableType
from rich.text import Text

from clwl_spark.cli.screen.dispositions import disposition_lines
from clwl_spark.cli.screen.snapshots import change_location, group_changes_by_object, object_line
from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.verdicts import verdict_lines, warning_lines
from clwl_spark.mq.commands import with_warning
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import Via, reason_text
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by, without_empty
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.tools.diagnose.screen import cause_lines
from clwl_spark.tools.incident.history import CHANGED_AT
from clwl_spark.tools.incident.model import (
    Incident,
    IncidentChange,
    IncidentPut,
    IncidentWay,
    lost_ways,
)
from clwl_spark.tools.shared.host_shares_screen import share_parts


def render_incident(study: Incident, limit: int, diff_command: str) -> list[RenderableType]:
    """Render a routing incident: verdict, causes, changed routes, stuck messages and advice.

    `diff_command` is suggested for the configuration changes that are not listed.
    """
    return [
        *verdict_lines(study.assessment),
        Text(_headline(study)),
        Text(_snapshots_note(study), style="dim"),
        *warning_lines(study.warnings[:limit]),
        *_choice_changes(study.choice_changes, limit),
        *cause_lines(_causes_without_projections(study), limit, has_evidence=False),
        # The causes are listed above, so the limit of 0 leaves out the table of problems.
        *disposition_lines(study.dispositions, 0),
        *share_parts(study.shares, limit),
        *_changed_routes(
            _puts_without_final_shares(study), limit, with_counts=not study.shares.rows
        ),
        *_topology_changes(study, limit, diff_command),
        *_stuck_messages(study, limit),
        *_advice_lines(study, limit),
    ]


def _causes_without_projections(study: Incident) -> Sequence[Finding]:
    """Return an incident's causes, without their estimated message counts if real ones exist.

    A cause's count assumes that all the period's puts were made under its last snapshot. That could
    contradict `study.shares`, which counts the messages as they were really routed.
    """
    if not study.shares.rows:
        return study.causes
    causes = []
    for cause in study.causes:
        flows = tuple(flow._replace(messages=0) for flow in cause.flows)
        causes.append(replace(cause, flows=flows, counted=()))
    return causes


def _stuck_messages(study: Incident, limit: int) -> list[RenderableType]:
    parts: list[RenderableType] = []
    if study.waiting:
        rows = [
            (
                queue.qmgr,
                queue.channel,
                queue.status,
                queue.xmitq,
                f"{queue.messages:,}",
                f"{queue.of_object:,}",
            )
            for queue in study.waiting[:limit]
        ]
        names = ("on", "channel", "status", "transmission queue", "messages", "for this object")
        parts += [Text(), Listing(names, rows, names[-2:], "Waiting messages")]
    if study.bound:
        lines = [
            (bound.qmgr, bound.object_name, bound.dest_qmgr, bound.channel, f"{bound.messages:,}")
            for bound in study.bound[:limit]
        ]
        heads = ("put on", "to", "bound to", "channel", "messages")
        parts += [Text(), Listing(heads, lines, ("messages",), "Messages bound to a lost route")]
    return parts


def _advice_lines(study: Incident, limit: int) -> list[RenderableType]:
    """Render an incident's numbered "What to do" list, without the fixes already shown."""
    fixes = {cause.fix.rstrip(".").lower() for cause in study.causes[:limit]}
    advice = [sentence for sentence in study.advice if sentence.rstrip(".").lower() not in fixes]
    lines = [Text("What to do", "bold")] if advice else []
    lines += [Text(f"  {at}. {sentence}") for at, sentence in enumerate(advice, 1)]
    if study.fix_check:
        lines.append(Text(study.fix_check.text))
    return ["", *lines] if lines else []


def _headline(study: Incident) -> str:
    failures = ""
    reasons = {put.reason_after for put in study.puts} - {0}
    if reasons:
        subject = "puts" if all(put.reason_after for put in study.puts) else "some puts"
        failures = f"{subject} fail with {' or '.join(map(reason_text, sorted(reasons)))}; "

    lost = len(lost_ways(study.puts))
    facts = []
    if study.choice_changes:
        facts.append(f"{counted(len(study.choice_changes), 'change')} in the choice of hosts")
    elif lost:
        facts.append(f"{counted(lost, 'route')} lost on the first hop")
    waits = sum(queue.of_object for queue in study.waiting if queue.is_down)
    if waits:
        facts.append(f"{counted(waits, 'message')} waiting for a channel that is down")
    conclusion = ", and ".join(facts) or _conclusion_without_losses(study)
    return f"{study.object_name} since {study.since}: {failures}{conclusion}"


def _conclusion_without_losses(study: Incident) -> str:
    """Say what can be concluded if no route was lost and no message waits."""
    if study.changes:
        return "the configuration changed, but no message shows another choice of hosts"
    idle = {row.host for row in study.shares.rows if row.host and row.rule is not None}
    if idle:
        return f"the choice of hosts was steady, and the rules left out {join_names(idle)}"
    if study.assessment.verdict != Verdict.OK:
        return "no message shows a change in the choice of hosts"
    return "no routes were lost, and no messages are waiting for a channel that is down"


def _choice_changes(changes: Sequence[IncidentChange], limit: int) -> Iterator[Text]:
    if changes:
        yield Text("\nWhat moved the messages", "bold")
    for number, each in enumerate(changes[:limit], 1):
        yield Text(f"  {number}. {each.change.sentence}")
        yield from (Text(f"     {line}") for line in _undo_lines(each))
    if changes[limit:]:
        yield Text(f"Use --json to see {counted(len(changes) - limit, 'more change')}", "dim")


def _undo_lines(found: IncidentChange) -> Iterator[str]:
    if found.reverts:
        earlier = format_timestamp(found.reverts, "seconds")
        yield f"This undoes an earlier change. To see it, use --since {earlier}."
    for command in found.undo:
        yield f"To undo it: {with_warning(command)} on {found.change.qmgr}"
    if found.undone_at and (found.undo or not found.change.until):
        yield f"It was already undone at {format_timestamp(found.undone_at, 'seconds')}."


def _puts_without_final_shares(study: Incident) -> list[IncidentPut]:
    """Return the puts whose routes at the end of the period are missing from the tables of shares.

    Those tables come from routed messages. If no message was put after the last change of routes,
    they cannot show that change, so the put needs a table of its own.
    """
    until = datetime.fromisoformat(study.until)
    shown = {
        (row.qmgr, row.object_name, row.object_qmgr)
        for row in study.shares.rows
        if row.hop == 1 and row.ends_at == until
    }
    return [put for put in study.puts if (put.qmgr, put.object_name, put.object_qmgr) not in shown]


def _snapshots_note(study: Incident) -> str:
    if not study.between:
        return f"snapshot {study.before} is in force throughout, up to {study.until}"
    more = f", {len(study.between):,} snapshots later" if len(study.between) > 1 else ""
    return f"snapshot {study.before}, then {study.after}{more}, up to {study.until}"


def _changed_routes(
    puts: Sequence[IncidentPut], limit: int, *, with_counts: bool
) -> Iterator[RenderableType]:
    """Render the routes before and after an incident, in one table for puts that changed alike.

    `with_counts` adds each route's messages. These counts ignore reallocation, so the caller turns
    them off if it also prints the hosts' shares, which could disagree with them.
    """
    changed = list(filter(_has_changed, puts))
    groups = list(group_by(changed, _without_sender).values())[:limit]
    for group in groups:
        yield from ("", _routes_table(group, with_counts=with_counts))
    if groups and with_counts:
        yield Text("'messages before' covers an equally long period", "dim")
    not_shown = {
        "with other changes": len(changed) - sum(map(len, groups)),
        "with unchanged routes": len(puts) - len(changed),
    }
    counts = [f"{counted(count, 'put')} {why}" for why, count in without_empty(not_shown).items()]
    if counts:
        yield Text(f"\nUse --json to see {' and '.join(counts)}", "dim")


def _without_sender(put: IncidentPut) -> tuple[object, ...]:
    """Return a key that is equal for puts that differ only in senders, counts and remedies."""
    routes = (replace(way, messages_before=0, messages_after=0, remedy="") for way in put.ways)
    return _describe_target(put), *routes


def _has_changed(put: IncidentPut) -> bool:
    return put.reason_before != put.reason_after or any(
        way.expected_before != way.expected_after
        or bool(way.verdict_before) != bool(way.verdict_after)
        for way in put.ways
    )


def _describe_target(put: IncidentPut) -> str:
    """Return the name of a put's target, and how an incident changed its reason code if it did."""
    text = f"{put.object_name} on {put.object_qmgr}" if put.object_qmgr else put.object_name
    if put.via == Via.CLUSTER:
        text += " (messages received over a cluster channel)"
    if put.reason_before != put.reason_after:
        ends = (
            reason_text(reason) if reason else "success"
            for reason in (put.reason_before, put.reason_after)
        )
        text += f": result changed from {' to '.join(ends)}"
    return text


def _routes_table(puts: Sequence[IncidentPut], *, with_counts: bool) -> Listing:
    """Return a table of each route's share and messages before and during an incident.

    The puts have the same routes in the same order. `with_counts` adds their summed messages.
    """
    numbers = ["share before", "after"]
    if with_counts:
        numbers += ["messages before", "since"]

    rows = []
    for ways in zip(*(put.ways for put in puts), strict=True):
        route = ways[0]
        before = sum(way.messages_before for way in ways)
        after = sum(way.messages_after for way in ways)
        shares = (f"{route.expected_before:.1%}", f"{route.expected_after:.1%}")
        figures = (*shares, f"{before:,}", f"{after:,}")[: len(numbers)]
        why = _route_change_text(route)
        rows.append((route.dest_qmgr or "(failed)", route.channel or "-", *figures, why))
    verb = plural(len(puts), "puts", "put")
    title = f"{join_names(put.qmgr for put in puts)} {verb} to {_describe_target(puts[0])}"
    return Listing(("to", "channel", *numbers, "why"), rows, numbers, title)


def _route_change_text(route: IncidentWay) -> str:
    """Say why a route is unused after an incident, or that it is new; "" if always in use."""
    if route.verdict_after:
        return f"as before: {route.verdict_after}" if route.verdict_before else route.verdict_after
    return f"new route; previously {route.verdict_before}" if route.verdict_before else ""


def _topology_changes(study: Incident, limit: int, diff_command: str) -> list[RenderableType]:
    if not study.between:
        return []
    objects = [
        (time, changes)
        for time, rows in groupby(study.changes, key=lambda change: change[CHANGED_AT])
        for changes in group_changes_by_object(rows)
    ]
    title = "What changed on these routes" if objects else "Nothing changed on these routes"
    parts: list[RenderableType] = [Text(f"\n{title}", "bold")]
    for time, changes in objects[:limit]:
        parts.append(
            Text(f"  {time}  ") + object_line(changes, f" on {change_location(changes[0])}")
        )
    more = sum(len(changes) for _, changes in objects[limit:]) + study.other_changes
    if more:
        parts.append(Text(f"To see {counted(more, 'more change')}: {diff_command}", "dim"))
    return parts
