"""The results of `shares` as text."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

from rich.console import RenderableType

from clwl_spark.mq.vocabulary import REASON_TEXTS
from clwl_spark.paths.put_plans import EXPECTED_SHARE
from clwl_spark.present.listing import Listing
from clwl_spark.studies.shares.balance import Balance, alike
from clwl_spark.studies.shares.expected import SHARE
from clwl_spark.tables import columns as c

_SHOWN: Final = 40
Row = dict[str, Any]


def render(shares: Balance, qmgr: str, snapshot_id: str) -> list[RenderableType]:
    """Render each object's routes, then the totals."""
    several = len(shares.requests) > 1
    rows, parts = [], []
    for request in shares.requests:
        name = str(request[c.OBJECT_NAME])
        if request[c.REASON] != 0:
            text = REASON_TEXTS.get(request[c.REASON], "")
            parts.append(f"{name} fails with {request[c.REASON]} {text}".rstrip())
        elif not request["routes"]:
            parts.append(f"{name} is not workload balanced: it resolves to kind {request[c.KIND]}")
        rows += [_route(name, route, several=several) for route in request["routes"]]
    headings = ["object", "route", "channel", "weight", "step", "share"]
    headings += ["if alone"] if several else []
    numbers = {"weight", "step", "share", "if alone"}
    title = f"{qmgr}, snapshot {snapshot_id}: long-run shares, starting with no previous puts"
    shown: list[RenderableType] = [title, *parts]
    if rows:
        shown += ["", Listing(headings, rows, numbers)]
    if several:
        shown += ["", _sums(shares.queue_managers, "queue manager")]
        shown += ["", _sums(shares.channels, "channel")]
    return [*shown, *_notes(shares)]


def render_traffic(
    snapshot_id: str, messages: float, queue_managers: Sequence[Row], channels: Sequence[Row]
) -> Iterator[RenderableType]:
    """Render the expected load of the busiest queue managers and channels."""
    title = f"{messages:,.0f} messages on snapshot {snapshot_id}, by first hop"
    for loads, heading in ((queue_managers, "queue manager"), (channels, "channel")):
        rows = [
            (row.get(c.CHANNEL) or row[c.DEST_QMGR], f"{row['expected']:,.0f}", f"{row[SHARE]:.2%}")
            for row in loads[:_SHOWN]
        ]
        headings = (heading, "expected messages", "share")
        yield from (title, Listing(headings, rows, headings[1:]))
        title = ""


def _route(name: str, route: Row, *, several: bool) -> tuple[str, ...]:
    cells = (
        name,
        route[c.DEST_QMGR],
        "(local)" if route[c.IS_LOCAL] else route[c.CHANNEL],
        str(route[c.CLWLWGHT]),
        str(route["step"]),
        f"{route[SHARE]:.2%}",
    )
    return (*cells, f"{route[EXPECTED_SHARE]:.2%}") if several else cells


def _sums(rows: Sequence[Row], grouping: str) -> RenderableType:
    cells = [
        (row.get(c.CHANNEL) or row[c.DEST_QMGR], f"{row[SHARE]:.2%}")
        for row in sorted(rows, key=lambda row: -row[SHARE])
    ]
    return Listing((f"all, by {grouping}", "share"), cells, {"share"})


def _notes(shares: Balance) -> list[RenderableType]:
    """Point out equal effective weights, and shares that are estimates."""
    notes: list[RenderableType] = []
    weights = {
        f"{x[c.CHANNEL]} ({x[c.CLWLWGHT]})": x[c.CLWLWGHT]
        for request in shares.requests
        for x in request["routes"]
    }
    notes += [
        f"{', '.join(names)} have the same effective weight: MQ uses only the whole part of "
        "1000 / CLWLWGHT"
        for names in alike(weights)
    ]
    if not shares.is_exact:
        notes.append(
            "These shares are estimates: the round-robin cycle is too long to calculate exactly"
        )
    return notes
