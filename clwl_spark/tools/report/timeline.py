"""Arrivals and failures over time, by cause, with the snapshots that took effect."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from itertools import groupby

from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables.days import round_down
from clwl_spark.tables.timestamps import SECOND, format_micros
from clwl_spark.tools.report.causes import ListedCause, cause_ids
from clwl_spark.tools.report.endings import Bar, RoutedEndings


def timeline_json(
    routed: RoutedEndings, causes: Sequence[ListedCause], snapshots: Sequence[SnapshotRef]
) -> Row:
    """Return the time buckets that have messages, and the marks of the snapshots.

    Each bar has the messages of one bucket with the same result, cause and progress. `causes`
    supply the IDs by which the page links a bar to its cause.
    """
    ids = cause_ids(causes)
    sums: dict[tuple[int, str, str, str], float] = defaultdict(float)
    for bar in routed.bars:
        cause_id = ids.get(bar.cause, "")
        sums[bar.start, _result_of(bar), cause_id, bar.progress] += bar.messages
    return {
        "bucket_seconds": routed.width / SECOND,
        "time_zone": str(routed.zone),
        "bars": [
            {
                "from": format_micros(start, "seconds"),
                "result": result,
                "cause": cause,
                "progress": progress,
                "messages": round(count, 6),
            }
            for (start, result, cause, progress), count in sorted(sums.items())
        ],
        "marks": _marks(routed, snapshots) if sums else [],
    }


def _result_of(bar: Bar) -> str:
    # The state `warn` covers both messages that arrive but are not read, and publications without a
    # subscriber.
    warning_result = "unread" if bar.progress.startswith("arrived") else "no_subscriber"
    results = {"ok": "arrived", "harm": "not_arrived", "unknown": "unknown", "warn": warning_result}
    return results[bar.cause.state]


def _marks(routed: RoutedEndings, snapshots: Sequence[SnapshotRef]) -> list[Row]:
    """Return the timeline's marks for the times at which snapshots took effect.

    They run from the snapshot in force at the first put to the first one after the last put.
    Snapshots in the same time bucket share one mark, which names the last of them. A mark's `base`
    is the snapshot that was in force before it, or None.
    """
    bar_starts = [bar.start for bar in routed.bars]
    snapshot_starts = [snapshot.valid_from for snapshot in snapshots]
    first = max(0, bisect_right(snapshot_starts, min(bar_starts)) - 1)
    first_after_puts = bisect_left(snapshot_starts, max(bar_starts) + routed.width)
    marked = snapshots[first : first_after_puts + 1]

    base = snapshots[first - 1].snapshot_id if first else None
    marks = []
    for _, group in groupby(
        marked, lambda snapshot: round_down(snapshot.valid_from, routed.width, routed.zone)
    ):
        *others, last = group
        mark = {
            "snapshot_id": last.snapshot_id,
            "valid_from": format_micros(last.valid_from, "seconds"),
        }
        marks.append({**mark, "base": base, "count": len(others) + 1})
        base = last.snapshot_id
    return marks
