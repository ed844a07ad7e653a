"""Cluster topics for a terminal: their cost with each CLROUTE, and conflicting definitions."""

from collections.abc import Sequence
from typing import Any, Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing, row_of
from clwl_spark.cli.screen.wording import counted_or_no
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import ClusterRoute
from clwl_spark.rows import pick
from clwl_spark.tables import columns as c
from clwl_spark.tables.topics import (
    ATTRIBUTE,
    CODE,
    DIRECT_CHANNELS,
    DIRECT_PROXIES,
    HOST_CHANNELS,
    HOST_PROXIES,
    IS_HOST,
    SUBSCRIBED,
    VALUE,
)
from clwl_spark.tools.topics.topics import TopicCost, TopicDesign

MAX_COST_ROWS: Final = 20
_ROUTES: Final = (ClusterRoute.DIRECT.value, ClusterRoute.TOPICHOST.value)
_COSTS: Final = tuple(f"{route} {what}" for route in _ROUTES for what in ("proxies", "channels"))


def topics_headline(design: TopicDesign) -> str:
    conflicting = {(row[c.CLUSTER], row[c.TOPIC]) for row in design.conflicts}
    text = f"snapshot {design.snapshot_id}: {counted_or_no(len(design.topics), 'cluster topic')}"
    if conflicting:
        text += f", {len(conflicting)} with conflicting definitions"
    return text


def render_topics(design: TopicDesign) -> RenderableType:
    parts: list[RenderableType] = [Text(topics_headline(design), style="bold")]
    if design.conflicts:
        parts.append(Padding(_conflicts_table(design.conflicts), (1, 0, 0, 0)))
    if design.topics:
        parts.append(Padding(_topics_table(design.topics), (1, 0, 0, 0)))
        parts.append(Padding(_costs_table(design.costs), (1, 0, 0, 0)))
    if design.scopes:
        parts.append(Padding(_scopes_table(design.scopes), (1, 0, 0, 0)))
    if more := design.costs[MAX_COST_ROWS:]:
        parts.append(Text(f"and {counted(len(more), 'more row')}: see --json"))
    if design.sizes:
        parts.append(Text("\nthe same topics in clusters of other sizes", style="dim"))
        parts.append(_topics_table(design.sizes))
    return Group(*parts)


def _conflicts_table(rows: Sequence[dict[str, Any]]) -> Listing:
    cells = [
        (
            f"{row[CODE]} (CSQX{row[CODE].removeprefix('AMQ9')}I)",
            row[c.CLUSTER],
            row[c.TOPIC],
            row[c.QMGR],
            f"{row[ATTRIBUTE]}({row[VALUE]})",
        )
        for row in rows
    ]
    return Listing(("message", "cluster", "topic", "queue manager", "attribute"), cells)


def _topics_table(topics: Sequence[TopicCost]) -> Listing:
    numbers = ("members", "hosts", "strings", *_COSTS)
    cells = []
    for topic in topics:
        counts = [topic.members, topic.hosts, topic.strings]
        for route in _ROUTES:
            counts += [topic.proxies[route].total, topic.channels[route].total]
        names = (topic.cluster, topic.topic, topic.clroute)
        cells.append(row_of(*names, *counts, topic.topicstr))
    return Listing(("cluster", "topic", "CLROUTE", *numbers, "TOPICSTR"), cells, numbers)


def _scopes_table(rows: Sequence[dict[str, Any]]) -> Listing:
    numbers = (
        "subscribed",
        "kept local",
        *(f"saved {route}" for route in _ROUTES),
        "current proxies",
    )
    names = (c.CLUSTER, c.TOPIC, c.PUB_SCOPE, c.SUB_SCOPE)
    # These are the columns for the headings in `numbers`, in the same order.
    counts = ("asked", "stays", "saved_direct", "saved_topichost", "held")
    cells = [row_of(*pick(row, (*names, *counts)).values()) for row in rows[:MAX_COST_ROWS]]
    return Listing(("cluster", "topic", "PUBSCOPE", "SUBSCOPE", *numbers), cells, numbers)


def _costs_table(rows: Sequence[dict[str, Any]]) -> Listing:
    counts = (SUBSCRIBED, DIRECT_PROXIES, DIRECT_CHANNELS, HOST_PROXIES, HOST_CHANNELS)
    numbers = ("subscribed", *_COSTS)
    cells = []
    for row in rows[:MAX_COST_ROWS]:
        qmgr = f"{row[c.QMGR]} (host)" if row[IS_HOST] else row[c.QMGR]
        cells.append(row_of(row[c.CLUSTER], row[c.TOPIC], qmgr, *pick(row, counts).values()))
    return Listing(("cluster", "topic", "queue manager", *numbers), cells, numbers)
