"""Each host's past share, and its reason, for a terminal.

A *group* has the stretches of each of several choosers whose histories are alike. `host_shares`
defines choosers and stretches.

A row's `change` says what changed at the start of its stretch, for any host, and `has_changed`
whether that concerns the row's own host.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING

from rich.text import Text

from clwl_spark.cli.screen.terminal import Listing
from clwl_spark.cli.screen.wording import format_count, format_share, object_at_qmgr
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import group_by

if TYPE_CHECKING:  # `diagnose` runs without an engine, too.
    from clwl_spark.tools.shared.host_shares import HostShare, HostShares

    Stretches = Sequence[Sequence[HostShare]]


def share_parts(shares: HostShares, limit: int) -> Iterator[Text | Listing]:
    """Yield a table for each group of queue managers that chose alike; a `limit` of 0 shows all."""
    by_chooser = group_by(shares.stretches(), lambda stretch: stretch[0].chooser)
    choosing = (stretches for stretches in by_chooser.values() if not _only_forwards(stretches))
    alike = group_by(choosing, _history_key)

    groups = sorted(alike.values(), key=_most_eventful_first)
    for group in groups[: limit or None]:
        yield Text()
        yield from _group_parts(group, limit)
    if limit and groups[limit:]:
        yield Text(f"Use --json to see {counted(len(groups) - limit, 'more table')}", "dim")


def _only_forwards(stretches: Stretches) -> bool:
    """Return whether a chooser always had one host, which forwarded all messages without delay.

    That host is a gateway, and makes the real choice. It gets a table, so this chooser needs none.
    """
    first, *others = chain.from_iterable(stretches)
    return not others and first.forwarded == first.messages and not first.delayed


def _history_key(stretches: Stretches) -> tuple[object, ...]:
    """Return a key that is equal for choosers with the same hosts, times and reasons."""
    return tuple(
        (row.object_name, row.object_qmgr, row.starts_at, row.host, row.reason, row.change)
        for stretch in stretches
        for row in stretch
    )


def _most_eventful_first(group: Sequence[Stretches]) -> tuple[int, int]:
    """Return a sort key that puts first the groups with most changes, then most messages."""
    changes = sum(bool(stretch[0].change) for stretch in group[0])
    messages = sum(row.messages for stretches in group for stretch in stretches for row in stretch)
    return -changes, -messages


def _group_parts(group: Sequence[Stretches], limit: int) -> Iterator[Text | Listing]:
    """Yield a table of how some queue managers divided their messages among the hosts over time.

    `group` has the history of each queue manager. These have the same periods and hosts, so their
    counts are summed. Only the last `limit` periods are shown.
    """
    first_stretch = group[0][0]
    first = first_stretch[0]
    choosers = join_names(stretches[0][0].qmgr for stretches in group)
    target = object_at_qmgr(first.object_name, first.object_qmgr)
    if first.queue and first.queue != first.object_name:
        target += f" ({first.queue})"

    rows: list[tuple[str, ...]] = []
    # Each item is one period, with every chooser's stretch for it.
    stretches = list(zip(*group, strict=True))
    # A limit of 0 slices from the start, and so shows all.
    shown = stretches[-limit:]
    for of_each_chooser in shown:
        rows += _stretch_rows(of_each_chooser, limit)
    numbers = ("messages", "failed", "waiting", "share", "expected")
    yield Listing(
        ("from", "host", *numbers, "why"), rows, numbers, f"{choosers} chose for {target}"
    )
    earlier = len(stretches) - len(shown)
    if earlier:
        yield Text(f"Use --json to see {counted(earlier, 'earlier change')}", "dim")


def _stretch_rows(of_each_chooser: Stretches, limit: int) -> Iterator[tuple[str, ...]]:
    """Yield a row for each host, with the sums of the queue managers that chose alike.

    `of_each_chooser` has every chooser's stretch for one period. The hosts that changed come first,
    and at most `limit` are shown; 0 shows all.
    """
    total = sum(row.messages for stretch in of_each_chooser for row in stretch)
    # Each item is one host, with every chooser's row for it.
    hosts = sorted(
        zip(*of_each_chooser, strict=True),
        key=lambda rows: (not rows[0].has_changed, -rows[0].expected_share),
    )
    shown = hosts[: limit or None]
    for position, rows in enumerate(shown):
        start = f"{rows[0].starts_at:%Y-%m-%dT%H:%M:%SZ}" if position == 0 else ""
        yield start, *_host_cells(rows, total)
    more = len(hosts) - len(shown)
    if more:
        yield "", f"{more:,} more", "", "", "", "", "", ""


def _host_cells(rows: Sequence[HostShare], total: int) -> tuple[str, ...]:
    """Return the cells for one host, with the sums of its rows and its share of `total`."""
    messages = sum(row.messages for row in rows)
    failed = sum(row.failed for row in rows)
    waiting = sum(row.waiting for row in rows)
    return (
        rows[0].host or "(none)",
        format_count(messages),
        format_count(failed) if failed else "",
        format_count(waiting) if waiting else "",
        format_share(messages / total),
        format_share(rows[0].expected_share),
        rows[0].reason,
    )
