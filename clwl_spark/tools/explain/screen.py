"""The result of `explain` for a terminal: name resolution, candidates and routes."""

from collections.abc import Iterable, Iterator
from typing import Final

from rich.console import Group, RenderableType
from rich.text import Text

from clwl_spark.checks.binding_notes import LONG_RUN, binding_sentence
from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.verdicts import (
    dispositions_table,
    problem_lines,
    verdict_lines,
    warning_lines,
)
from clwl_spark.cli.screen.wording import on_qmgr
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, Via, reason_text
from clwl_spark.routing.paths.put_plans import topic_string
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.explain import Explanation
from clwl_spark.tools.explain.wording import verdict_text

_LEGEND: Final = (
    "rank: CLWLRANK, prty: CLWLPRTY, net: NETPRTY\n"
    "rank and prty show the channel's (or queue manager alias's) value / the queue's value"
)


def explanation_headline(explanation: Explanation) -> str:
    plan = explanation.plan
    target = on_qmgr(plan[c.OBJECT_NAME], plan[c.OBJECT_QMGR])
    verb = "publishes to" if plan[c.OBJECT_TYPE] == ObjectType.TOPIC else "puts to"
    via = " (over a cluster channel)" if plan[c.VIA] == Via.CLUSTER else ""
    prefix = f"{plan[c.QMGR]} {verb} {target}{via}: "
    if plan[c.REASON] != 0:
        verdict = explanation.assessment.summary
        # A cause is not repeated if the verdict already states it.
        cause = "".join(
            f" - {fault.summary}" for fault in explanation.causes if fault.summary not in verdict
        )
        return f"{prefix}fails with {reason_text(plan[c.REASON])}{cause}"
    if plan.get(c.TOPICSTR) is not None:
        prefix += f"publishes to {plan[c.TOPICSTR]}: "
    return prefix + _describe_destination(explanation)


def render_explanation(explanation: Explanation) -> RenderableType:
    plan = explanation.plan
    parts: list[RenderableType] = [*verdict_lines(explanation.assessment), Text()]
    parts.append(Text(explanation_headline(explanation), style="bold"))
    parts += [Text(line) for line in explanation_cause_lines(explanation)]
    parts.append(Text(resolution_note(plan), style="dim"))
    parts += [Text(text, style="dim") for text in explanation.notes]
    # The faults that stop messages are printed separately.
    parts += warning_lines(other_than(explanation.warnings, *explanation.later_failures))
    if explanation.candidates:
        parts += [Text(), _candidates_table(explanation), Text(_LEGEND, "dim")]
    if explanation.routes:
        parts += [Text(), routes_table(explanation), Text(_binding_note(explanation), style="dim")]
        parts += [Text(line, style="dim") for line in _rounding_note(explanation.routes)]
    if _ends_elsewhere(explanation):
        parts += [Text(), dispositions_table(explanation.flow)]
        parts += map(Text, problem_lines(explanation.flow))
    if explanation.fix_check:
        parts += [Text(), Text(explanation.fix_check.text)]
    return Group(*parts)


def _ends_elsewhere(explanation: Explanation) -> bool:
    """Return whether the final results of a put's messages add anything to its table of routes.

    They do if the messages meet a problem, or end beyond their first destination.
    """
    flow = explanation.flow
    # The headline already says that the put fails. Only an unknown ending adds to that.
    if explanation.plan[c.REASON]:
        return any(ending.is_unknown for ending in flow.endings)
    # These are the (queue manager, queue) pairs that the put reaches without being forwarded.
    first_hop = {(route[c.DEST_QMGR], route[c.DEST_OBJECT]) for route in explanation.routes}
    first_hop.add((flow.put.qmgr, explanation.plan[c.RESOLVED_OBJECT]))
    return bool(flow.problems) or any(
        (ending.qmgr, ending.queue) not in first_hop for ending in flow.endings
    )


def explanation_cause_lines(explanation: Explanation) -> Iterator[str]:
    for cause in explanation.causes:
        if explanation.plan[c.REASON] == 0:
            yield f"some routes fail with {reason_text(cause.reason)}: {cause.summary}"
        yield from cause.advice


def share_text(route: Row) -> str:
    """Format a route's share, with the reason code if puts that take the route fail."""
    fails = f" (fails: {route[c.PUT_REASON]})" if route.get(c.PUT_REASON) else ""
    return f"{route['expected_share']:.1%}{fails}"


def _describe_destination(explanation: Explanation) -> str:
    plan = explanation.plan
    name = plan[c.RESOLVED_OBJECT]
    qmgr = plan[c.RESOLVED_QMGR]
    is_topic = topic_string(plan) is not None
    if plan[c.KIND] == PlanKind.LOCAL:
        return "stays on this queue manager" if is_topic else f"the local queue {name}"
    if plan[c.KIND] == PlanKind.XMITQ:
        return (
            f"transmission queue {plan[c.XMITQ]} for {on_qmgr(name, qmgr)}; no workload balancing"
        )
    # A publication has one choice for each copy.
    if plan[c.KIND] == PlanKind.TOPIC and plan["choices"] > 1:
        return f"topic {name}, a copy to each of {plan['choices']} queue managers"
    routes = counted(len(explanation.routes), "route")
    kind = {PlanKind.QUEUE: "cluster queue", PlanKind.TOPIC: "topic"}.get(plan[c.KIND])
    what = f"{kind} {name}" if kind else f"{name} on queue manager {qmgr}"
    return f"{what}, {routes} from {counted(len(explanation.candidates), 'candidate')}"


def resolution_note(plan: Row) -> str:
    path = plan[c.RESOLUTION_PATH] or []
    chain = f", name resolution: {' > '.join(path)}" if len(path) > 1 else ""
    return f"snapshot {plan[c.SNAPSHOT_ID]}{chain}"


def _candidates_table(explanation: Explanation) -> Listing:
    numbers = ("rank", "prty", "net")
    rows = []
    for row in explanation.candidates:
        survives = row[c.ELIMINATED_BY] is None
        cells = candidate_cells(row, "/")
        rows.append([Text(cell or "", "green" if survives else "") for cell in cells])
    headings = ("destination", "channel", "cluster", *numbers, "status", "verdict")
    return Listing(headings, rows, numbers)


def candidate_cells(row: Row, between_clusters: str) -> tuple[str, ...]:
    """Return a candidate's cells. It has two clusters if the queue's is not the channel's."""
    return (
        _destination_label(row),
        row[c.CHANNEL],
        between_clusters.join(dict.fromkeys((row[c.INSTANCE_CLUSTER], row[c.CHANNEL_CLUSTER]))),
        f"{row[c.CHANNEL_RANK]}/{row[c.QUEUE_RANK]}",
        f"{row[c.CHANNEL_PRTY]}/{row[c.QUEUE_PRTY]}",
        str(row[c.NETPRTY]),
        row[c.STATUS],
        verdict_text(row, row["why"]),
    )


def _destination_label(row: Row) -> str:
    if row[c.IS_LOCAL]:
        return f"{row[c.DEST_QMGR]} (local)"
    return f"{row[c.DEST_QMGR]} (alias)" if row.get(c.IS_ALIAS) else str(row[c.DEST_QMGR])


def routes_table(explanation: Explanation) -> Listing:
    headings = ("share", "route", "channel", "cluster", "transmission queue", "weight")
    # This table marks no aliases.
    rows = [route_cells({**route, c.IS_ALIAS: False}) for route in explanation.routes]
    return Listing(headings, rows, ("share", "weight"))


def route_cells(route: Row) -> tuple[str, ...]:
    return (
        share_text(route),
        _destination_label(route),
        route[c.CHANNEL],
        route[c.CLUSTER],
        route[c.XMITQ] or "-",
        str(route[c.CLWLWGHT]),
    )


def _rounding_note(routes: Iterable[Row]) -> Iterator[str]:
    """Yield a note to print if MQ's rounding of 1000 / CLWLWGHT skews the routes' shares."""
    weights = {route[c.CLWLWGHT] for route in routes if 0 < route["expected_share"] < 1}
    # The shares are in the exact ratio of the weights only if all these products are equal.
    rounded_totals = {weight * (1000 // weight) for weight in weights if weight}
    if len(rounded_totals) > 1:
        yield (
            "Shares only approximate the weights, because MQ rounds 1000 / CLWLWGHT down.\n"
            "(Each message adds that amount to its channel's counter; the lowest counter is next.)"
        )


def _binding_note(explanation: Explanation) -> str:
    if all(route[c.IS_LOCAL] for route in explanation.routes):
        return "Only the local queue remains, so there is no workload balancing or binding."
    if topic_string(explanation.plan) is not None:
        return f"MQ chooses routes for each publication. {LONG_RUN}"
    return binding_sentence(explanation.request.bind, explanation.plan[c.BIND_DEFAULT])
