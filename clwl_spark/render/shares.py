"""The results of `shares` and `insights` for a terminal.

A *request* is the puts to one object. A route's SHARE is its share when all the objects are used
together, and its EXPECTED_SHARE that when its object is used alone. Its `step` is the whole part of
1000 / CLWLWGHT.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final

from rich.console import RenderableType

from clwl_spark.analyses.insights.balancing import BALANCING_SENDERS
from clwl_spark.analyses.insights.insights import Insights
from clwl_spark.analyses.lake_shares import TrafficSharesResult
from clwl_spark.analyses.shares.balance import Balance, equivalent_weights
from clwl_spark.analyses.shares.expected import MESSAGE_COUNT, SHARE
from clwl_spark.mq.algorithm.rules import BY_NUMBER
from clwl_spark.mq.vocabulary import REASON_TEXTS, Algorithm, reason_text
from clwl_spark.paths.put_plans import EXPECTED_SHARE
from clwl_spark.render.terminal import Listing
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c

_MAX_ROWS: Final = 40


def render_shares(shares: Balance, qmgr: str, snapshot_id: str) -> list[RenderableType]:
    """Render the long-run share of each object's routes, and the totals if there are several."""
    several = len(shares.requests) > 1
    title = f"{qmgr}, snapshot {snapshot_id}: long-run shares, starting with no previous puts"
    lines: list[RenderableType] = [title, *_unbalanced_objects(shares)]
    lines += _routes_table(shares, several=several)
    if several:
        lines += ["", _totals_table(shares.queue_managers, "queue manager")]
        lines += ["", _totals_table(shares.channels, "channel")]
    return [*lines, *_share_notes(shares)]


def _unbalanced_objects(shares: Balance) -> Iterator[str]:
    """Yield a line for each object whose puts fail, or are not workload balanced."""
    for request in shares.requests:
        name = request[c.OBJECT_NAME]
        reason = request[c.REASON]
        if reason != 0:
            yield f"{name} fails with {reason} {REASON_TEXTS.get(reason, '')}".rstrip()
        elif not request["routes"]:
            yield f"{name} is not workload balanced: it resolves to kind {request[c.KIND]}"


def _routes_table(shares: Balance, *, several: bool) -> list[RenderableType]:
    """Render the routes' shares. With `several` objects, each also has its share if used alone."""
    rows = [
        _route_row(str(request[c.OBJECT_NAME]), route, several=several)
        for request in shares.requests
        for route in request["routes"]
    ]
    if not rows:
        return []
    headings = ["object", "route", "channel", "weight", "step", "share"]
    if several:
        headings.append("if alone")
    return ["", Listing(headings, rows, {"weight", "step", "share", "if alone"})]


def render_traffic(load: TrafficSharesResult) -> Iterator[RenderableType]:
    """Render the message counts of the busiest destinations and channels."""
    basis = f"on snapshot {load.snapshot_id}" if load.is_simulated else "as they were routed"
    title = f"{load.messages:,.0f} messages {basis}, counted on each hop that routes them"
    for loads, heading in ((load.queue_managers, "queue manager"), (load.channels, "channel")):
        rows = [
            (row.get(c.CHANNEL) or row[c.DEST_QMGR], f"{row['expected']:,.0f}", f"{row[SHARE]:.2%}")
            for row in loads[:_MAX_ROWS]
        ]
        headings = (heading, "expected messages" if load.is_simulated else "messages", "share")
        yield from (title, Listing(headings, rows, headings[1:]))
        # The second table gets a blank line instead of the title.
        title = ""
    if load.is_simulated:
        yield "This is a simulation on one snapshot, from an empty balancing history."
    else:
        yield "To see why a host got its share, use clwl ask host-shares."


def _route_row(name: str, route: Row, *, several: bool) -> tuple[str, ...]:
    """Return table cells for a route's channel, weight and share of an object's messages.

    With `several` objects, a last cell has the share if only this object were used.
    """
    cells = (
        name,
        route[c.DEST_QMGR],
        "(local)" if route[c.IS_LOCAL] else route[c.CHANNEL],
        str(route[c.CLWLWGHT]),
        str(route["step"]),
        f"{route[SHARE]:.2%}",
    )
    return (*cells, f"{route[EXPECTED_SHARE]:.2%}") if several else cells


def _totals_table(rows: Sequence[Row], grouping: str) -> RenderableType:
    """Return a table of each queue manager's or channel's share of all messages, largest first."""
    cells = [
        (row.get(c.CHANNEL) or row[c.DEST_QMGR], f"{row[SHARE]:.2%}")
        for row in sorted(rows, key=lambda row: -row[SHARE])
    ]
    return Listing((f"all, by {grouping}", "share"), cells, {"share"})


def _share_notes(shares: Balance) -> list[RenderableType]:
    """Return notes on weights that MQ treats as equal, and on shares that are estimates."""
    notes: list[RenderableType] = []
    weights = {
        f"{route[c.CHANNEL]} ({route[c.CLWLWGHT]})": route[c.CLWLWGHT]
        for request in shares.requests
        for route in request["routes"]
    }
    notes += [
        f"{', '.join(names)} have the same effective weight: MQ uses only the whole part of "
        "1000 / CLWLWGHT"
        for names in equivalent_weights(weights)
    ]
    if not shares.is_exact:
        notes.append(
            "These shares are estimates: the round-robin cycle is too long to calculate exactly"
        )
    return notes


def render_insights(
    findings: Insights, snapshot_id: str, algorithm: Algorithm, limit: int
) -> list[RenderableType]:
    """Return terminal tables of the workload rules that decide routing, and odd settings.

    They include attributes with no effect, and where MQ 7 and MQ 9 would route differently.
    """
    put_columns = (c.QMGR, c.OBJECT_NAME)
    rules = [{**row, "rule": _rule_label(row["rule"])} for row in findings.deciding]
    # `findings.idle` has every attribute that is set. Those that decide no message have no effect.
    idle = [row for row in findings.idle if not row["messages_decided"]]
    other = "MQ 9" if algorithm is Algorithm.V7 else "MQ 7"
    sections = (
        ("Traffic decided by each rule", rules, ("rule", MESSAGE_COUNT, "requests"), ""),
        (
            "Attributes that are set but have no effect",
            idle,
            ("attribute", "set_on"),
            _no_idle_attributes_text(findings.idle),
        ),
        (
            "Queues that have several hosts but depend on one",
            findings.illusions,
            (*put_columns, "hosts", "why", MESSAGE_COUNT),
            "none",
        ),
        (
            "Queue managers whose view differs from the owners' definitions",
            findings.views,
            (c.OBSERVER, "table", "differs", "unknown", "absent"),
            "none",
        ),
        (
            f"Messages that the rules of {other} would route differently",
            findings.releases,
            (*put_columns, MESSAGE_COUNT, "moved"),
            "none",
        ),
        (
            f"Messages that {other} would balance differently over the same routes",
            findings.balancing,
            (*put_columns, MESSAGE_COUNT, "moved"),
            f"none (checked the {BALANCING_SENDERS} queue managers with the most puts)",
        ),
    )
    lines: list[RenderableType] = [f"Snapshot {snapshot_id}, with the lake's messages"]
    for title, rows, names, nothing in sections:
        lines += _section(title, rows, names, nothing, limit)
    if not all(row["is_exact"] for row in findings.balancing[:limit]):
        lines.append("These are estimates: the round-robin cycle is too long to calculate exactly")
    return lines


def render_failing_puts(findings: Insights, limit: int) -> list[RenderableType]:
    """Render a table of the puts that fail, with reason codes and counts; nothing if none do."""
    rows = [{**row, c.REASON: reason_text(row[c.REASON])} for row in findings.failing]
    names = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.REASON, MESSAGE_COUNT)
    return _section("Messages that fail", rows, names, "", limit) if rows else []


def _no_idle_attributes_text(attributes: Sequence[dict[str, Any]]) -> str:
    """Return the placeholder text for an empty list of workload attributes that have no effect.

    `attributes` are all those that are set.
    """
    if not attributes:
        return "none; all attributes have MQ's defaults"
    return "none; every attribute that is set affects routing"


def _rule_label(number: int) -> str:
    """Return a cluster workload rule's number and title. Number 0 means that no rule decided."""
    if not number:
        return "none: balancing, or one destination"
    return f"{number}: {BY_NUMBER[number].title}"


def _section(
    title: str, rows: Sequence[dict[str, Any]], names: Sequence[str], nothing: str, limit: int
) -> list[RenderableType]:
    """Render a titled table of up to `limit` rows, or the text `nothing` if there are none.

    `names` are the keys of the rows to show as columns.
    """
    if not rows:
        return [f"\n{title}: {nothing}"]
    more = f" (the first {limit} of {len(rows)})" if len(rows) > limit else ""
    cells = []
    for row in rows[:limit]:
        texts = tuple(_cell(row[name]) for name in names)
        cells.append(texts)
    numbers = {name.replace("_", " ") for name in names if isinstance(rows[0][name], int | float)}
    headings = [name.replace("_", " ") for name in names]
    return [f"\n{title}{more}", Listing(headings, cells, numbers)]


def _cell(value: object) -> str:
    """Format a number as a whole one with thousands separators, and anything else as text."""
    return f"{value:,.0f}" if isinstance(value, int | float) else str(value)
