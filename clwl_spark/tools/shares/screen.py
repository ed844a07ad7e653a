"""The result of `shares` for a terminal.

A route's SHARE is its share when all the objects are used together, and its EXPECTED_SHARE that
when its object is used alone. Its `step` is the whole part of 1000 / CLWLWGHT.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from rich.console import RenderableType

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import REASON_TEXTS
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.expected_shares import SHARE
from clwl_spark.tools.shares.balance import Balance, equivalent_weights
from clwl_spark.tools.shares.lake_shares import TrafficSharesResult

_MAX_ROWS: Final = 40


def render_shares(shares: Balance, qmgr: str, snapshot_id: str) -> list[RenderableType]:
    several = len(shares.requests) > 1
    title = f"{qmgr}, snapshot {snapshot_id}: long-run shares, starting with no previous puts"
    lines: list[RenderableType] = [title]
    headings = ["object", "route", "channel", "weight", "step", "share"]
    if several:
        headings.append("if alone")
    rows = []
    for request in shares.requests:
        name = str(request[c.OBJECT_NAME])
        reason = request[c.REASON]
        if reason != 0:
            lines.append(f"{name} fails with {reason} {REASON_TEXTS.get(reason, '')}".rstrip())
        elif not request["routes"]:
            lines.append(f"{name} is not workload balanced: it resolves to kind {request[c.KIND]}")
        for route in request["routes"]:
            cells = (
                name,
                route[c.DEST_QMGR],
                "(local)" if route[c.IS_LOCAL] else route[c.CHANNEL],
                str(route[c.CLWLWGHT]),
                str(route["step"]),
                f"{route[SHARE]:.2%}",
                f"{route[EXPECTED_SHARE]:.2%}",
            )
            rows.append(cells[: len(headings)])
    if rows:
        lines += ["", Listing(headings, rows, {"weight", "step", "share", "if alone"})]
    if several:
        lines += ["", _totals_table(shares.queue_managers, "queue manager")]
        lines += ["", _totals_table(shares.channels, "channel")]
    return [*lines, *_share_notes(shares)]


def render_traffic(load: TrafficSharesResult) -> Iterator[RenderableType]:
    if load.is_simulated:
        basis = f"on snapshot {load.snapshot_id}"
        counts = "expected messages"
        note = "This is a simulation on one snapshot, from an empty balancing history."
    else:
        basis = "as they were routed"
        counts = "messages"
        note = "To see why a host got its share, use clwl ask host-shares."
    title = f"{counted(load.messages, 'message')} {basis}, counted on each hop that routes them"
    for loads, heading in ((load.queue_managers, "queue manager"), (load.channels, "channel")):
        rows = [
            (row.get(c.CHANNEL) or row[c.DEST_QMGR], f"{row['expected']:,.0f}", f"{row[SHARE]:.2%}")
            for row in loads[:_MAX_ROWS]
        ]
        headings = (heading, counts, "share")
        yield from (title, Listing(headings, rows, headings[1:]))
        # The second table gets a blank line instead of the title.
        title = ""
    yield note


def _totals_table(rows: Sequence[Row], grouping: str) -> RenderableType:
    cells = [
        (row.get(c.CHANNEL) or row[c.DEST_QMGR], f"{row[SHARE]:.2%}")
        for row in sorted(rows, key=lambda row: -row[SHARE])
    ]
    return Listing((f"all, by {grouping}", "share"), cells, {"share"})


def _share_notes(shares: Balance) -> list[RenderableType]:
    weights = {
        f"{route[c.CHANNEL]} ({route[c.CLWLWGHT]})": route[c.CLWLWGHT]
        for request in shares.requests
        for route in request["routes"]
    }
    notes: list[RenderableType] = [
        f"{', '.join(names)} have the same effective weight: MQ uses only the whole part of "
        "1000 / CLWLWGHT"
        for names in equivalent_weights(weights)
    ]
    if not shares.is_exact:
        notes.append(
            "These shares are estimates: the round-robin cycle is too long to calculate exactly"
        )
    return notes
