"""Read `host_shares` for some queues and a period: each host's share, and why.

A chooser is an application's put, together with the put that it leads to on the queue manager that
chooses among the hosts. A stretch is a span of time in which one chooser's choice stays the same.
The table has rows for each of its days. It does not say which sender's messages they are, or when
in a stretch they were put. So the rows are derived from the published counts, as the table's were.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, fields, replace
from datetime import date, datetime, tzinfo
from functools import cache
from itertools import groupby
from operator import attrgetter
from typing import Any, Final

from clwl_spark.lakehouse.answers.choices import Chooser, Plans
from clwl_spark.lakehouse.answers.final_counts import Path
from clwl_spark.lakehouse.answers.host_shares import DayShares
from clwl_spark.lakehouse.answers.reading import final_days, read_stretches, with_earlier_paths
from clwl_spark.lakehouse.answers.share_reasons import ShareReason as ShareReason  # noqa: PLC0414
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.days import round_down
from clwl_spark.tables.hops import HAPPENS, HOP
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.time_options import TimeSpan


@dataclass(frozen=True, slots=True)
class Chosen:
    """Messages for which one put on `qmgr` chose a host. The fields are those of `host_shares`."""

    object_type: str
    object_name: str
    object_qmgr: str
    qmgr: str
    hop: int
    via: str
    at_object_name: str
    at_object_qmgr: str
    starts_at: datetime
    host: str | None
    messages: int
    arrived: float
    waiting: float
    failed: float
    unknown: float
    forwarded: int
    delayed: int

    @property
    def chooser(self) -> tuple[str | int, ...]:
        """The application's put, and the put that it leads to on `qmgr`."""
        return tuple(attrgetter(*_CHOOSER_COLUMNS)(self))

    def to_json(self) -> Row:
        """Return the fields, with times in ISO 8601."""
        return {name: _json_value(value) for name, value in asdict(self).items()}


def _json_value(value: object) -> object:
    if isinstance(value, datetime):
        return format_timestamp(value)
    return value.isoformat() if isinstance(value, date) else value


_CHOOSER_COLUMNS: Final = (
    c.OBJECT_TYPE,
    c.OBJECT_NAME,
    c.OBJECT_QMGR,
    "hop",
    c.QMGR,
    c.VIA,
    "at_object_name",
    "at_object_qmgr",
)
_SUMS: Final = ("messages", "arrived", "waiting", "failed", "unknown", "forwarded", "delayed")
_ROW_SUMS: Final = (*_SUMS, "bound", "rerouted")
_IntervalSums = dict[tuple[Chooser, int, str], dict[str, Any]]
"""The counts of `host_shares`, by chooser, start of an interval and host."""


@dataclass(frozen=True, slots=True)
class HostInterval(Chosen):
    """A host's messages in one interval of a chart."""


@dataclass(frozen=True, slots=True)
class HostShare(Chosen):
    """A row of `host_shares`, cut to a period. A change before the period is left out."""

    queue: str | None
    put_date: date
    ends_at: datetime
    snapshot_id: str
    plan_id: int | None
    bound: int
    rerouted: int
    share: float
    expected_share: float
    rule: int | None
    reason_kind: ShareReason
    reason: str
    changed_at: datetime
    change: str | None
    has_changed: bool
    cause: str | None
    detail: str | None
    first_put: datetime | None
    last_put: datetime | None

    def uses(self, names: Collection[str]) -> bool:
        """Return whether the application's target, this hop's or its queue is one of the names."""
        return not {self.object_name, self.at_object_name, self.queue}.isdisjoint(names)


@dataclass(frozen=True, slots=True)
class HostShares:
    """The shares of some queues, ordered by chooser, time and host."""

    rows: Sequence[HostShare] = ()
    intervals: Sequence[HostInterval] = ()

    @property
    def plan_ids(self) -> list[int]:
        return sorted({row.plan_id for row in self.rows if row.plan_id is not None})

    def stretches(self) -> list[list[HostShare]]:
        """Group the rows by stretch, and sum those days of one that have the same reasons."""
        stretches: list[list[HostShare]] = []
        days = groupby(self.rows, key=lambda row: (row.chooser, row.starts_at, row.snapshot_id))
        for _, of_day in days:
            # The first messages after a change can be put days later.
            rows = [replace(row, starts_at=row.changed_at) if row.change else row for row in of_day]
            if stretches and _reasons(stretches[-1]) == _reasons(rows):
                rows = _sum_days(stretches.pop(), rows)
            stretches.append(rows)
        return stretches


def _reasons(rows: Sequence[HostShare]) -> list[tuple[object, ...]]:
    return [(row.chooser, row.changed_at, row.host, row.reason, row.cause) for row in rows]


def _sum_days(earlier: Sequence[HostShare], later: Sequence[HostShare]) -> list[HostShare]:
    """Add the rows of a later day to those of the same hosts."""
    total = sum(row.messages for row in (*earlier, *later))
    return [
        replace(
            row,
            **{name: getattr(row, name) + getattr(more, name) for name in _ROW_SUMS},
            share=(row.messages + more.messages) / total,
            ends_at=more.ends_at,
            first_put=row.first_put or more.first_put,
            last_put=more.last_put or row.last_put,
        )
        for row, more in zip(earlier, later, strict=True)
    ]


def read_host_shares(
    lake: Lake,
    names: Collection[str],
    *,
    width: int | None = None,
    sender: str | None = None,
    with_approach: bool = False,
) -> HostShares:
    """Return the shares in a lake's period, from the published counts.

    Args:
        names: match what the application put to, or the queue on the queue manager that chose.
        width: the length of the intervals in microseconds, which is rounded up to a multiple of
            ten minutes; None = no intervals are needed.
        sender: counts only the messages that were first put on this queue manager.
        with_approach: adds the other hops of their messages, and the messages that were put to
            the same name but stopped before they reached a gateway.
    """
    if not names:
        return HostShares()
    rows: list[HostShare] = []
    sums: _IntervalSums = defaultdict(lambda: defaultdict(int))
    stretches = None
    meetings: dict[str, int] = {}
    for day, final in final_days(lake):
        stretches = read_stretches(lake, day) if stretches is None else stretches
        shares = DayShares(day, with_earlier_paths(final), stretches)
        paths = shares.final.paths.items()
        own = {path_id: path for path_id, path in paths if sender in (None, path[0][c.QMGR])}
        shares.select(_paths_using(own, shares.plans, names, meetings if with_approach else None))
        rows += [_share_in(lake.span, row) for row in shares.rows().to_pylist()]
        if width:
            _add_intervals(sums, shares, width, lake_zone(lake))

    # The paths were selected for these names, so the other choosers are those of their other hops.
    choosers = {row.chooser for row in rows if with_approach or row.uses(names)}
    intervals = [
        HostInterval(*chooser, from_epoch_micros(start), host or None, **pick(of_host, _SUMS))
        for (chooser, start, host), of_host in sums.items()
    ]
    return HostShares(
        sorted((row for row in rows if row.chooser in choosers), key=_order),
        sorted((row for row in intervals if row.chooser in choosers), key=_order),
    )


def _paths_using(
    paths: Mapping[int, Path], plans: Plans, names: Collection[str], meetings: dict[str, int] | None
) -> set[int]:
    """Return the IDs of the paths of which a hop puts to one of some names, or resolves to it.

    With `meetings`, the result also has the paths whose messages stop before they get that far. For
    example, they wait for the channel to the gateway that would choose the queue's host. `meetings`
    collects the first hop that uses one of the names, by the name that the application put to.
    """
    resolving = {key for key, plan in plans.items() if plan.row[c.RESOLVED_OBJECT] in names}
    selected = set()
    for path_id, path in paths.items():
        for step in path:
            if step[c.OBJECT_NAME] in names or step[c.PLAN_ID] in resolving:
                selected.add(path_id)
                if meetings is not None:
                    target = path[0][c.OBJECT_NAME]
                    hop: int = step[HOP]
                    meetings[target] = min(hop, meetings.get(target, hop))
    for path_id, path in paths.items() if meetings else ():
        # `happens` is false for the hops that only show where a stopped message's route leads.
        hops = [step[HOP] for step in path if step[HAPPENS]]
        if meetings and hops and max(hops) < meetings.get(path[0][c.OBJECT_NAME], 0):
            selected.add(path_id)
    return selected


def _share_in(period: TimeSpan, row: Row) -> HostShare:
    """Cut a row to a period, without the change that began its stretch before the period."""
    values = {field.name: row[field.name] for field in fields(HostShare)}
    values["reason_kind"] = ShareReason(row["reason_kind"])
    share = HostShare(**values)
    if period.until and share.ends_at > period.until:
        share = replace(share, ends_at=period.until)
    if period.since and share.changed_at < period.since:
        starts_at = max(share.starts_at, period.since)
        share = replace(share, starts_at=starts_at, change=None, has_changed=False)
    return share


def _add_intervals(sums: _IntervalSums, shares: DayShares, width: int, zone: tzinfo) -> None:
    """Add a day's messages to those of each chooser and host in intervals of about `width`."""
    # The counts are stored in buckets of time, so round the width up to whole buckets.
    whole_buckets = -(-width // BUCKET) * BUCKET
    start_of = cache(lambda bucket_start: round_down(bucket_start, whole_buckets, zone))
    for choice in shares.choices:
        by_start = group_by(shares.buckets_of(choice), lambda bucket: start_of(bucket.start))
        for start, buckets in by_start.items():
            for name, amount in choice.sums(buckets).items():
                sums[choice.chooser, start, choice.host][name] += amount


def _order(row: Chosen) -> tuple[object, ...]:
    """Return a sort key: by chooser, time and host, with the rows without a host last."""
    return row.chooser, row.starts_at, row.host is None, row.host
