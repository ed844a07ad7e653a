"""Read the view `host_shares` for some queues and a period: each host's share, and why.

A chooser is an application's put, together with the put that it leads to on the queue manager that
chooses among the hosts. A stretch is a span of time in which one chooser's choice stays the same.
The view has rows for each of its days.
"""

from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass, fields, replace
from datetime import date, datetime, tzinfo
from enum import StrEnum
from itertools import groupby
from operator import attrgetter
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.views.choices import snapshots_before, stored_paths
from clwl_spark.lakehouse.views.frames import open_views_over
from clwl_spark.rows import Row
from clwl_spark.spark.frames import NamedFrames, distinct_rows, to_arrow
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, PATH_ID
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.time_options import TimeSpan


class ShareReason(StrEnum):
    """The values of `host_shares.reason_kind`."""

    ELIMINATED = "eliminated"
    REFUSED = "refused"
    ONLY_ROUTE = "only_route"
    WEIGHTS = "weights"
    BOUND = "bound"
    CATCHING_UP = "catching_up"
    MOVED = "moved"
    SHARED_CHANNELS = "shared_channels"
    RECENTLY_USED = "recently_used"
    UNKNOWN = "unknown"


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
    all_shares: DataFrame | None = None,
) -> HostShares:
    """Return the shares in a lake's period, from the stored counts.

    Args:
        names: match what the application put to, or the queue on the queue manager that chose.
        width: the length of the intervals in microseconds, which is rounded up to a multiple of
            ten minutes; None = no intervals are needed.
        sender: counts only the messages that were first put on this queue manager.
        with_approach: adds the other hops of their messages, and the messages that were put to
            the same name but stopped before they reached a gateway.
        all_shares: the lake's `period_shares`, if the caller has computed them already.
    """
    if not names:
        return HostShares()
    # Build the views in two steps. The first gives the current paths of all queues. Those are
    # narrowed to `names`, so that the second computes shares only for them.
    current = ("current_paths", "current_counts", "channel_turns")
    with open_views_over(lake, current, stored_paths(lake, snapshots_before(lake))) as whole:
        frames = {name: _view(whole, name) for name in current}
        all_paths = frames["current_paths"]
        paths = all_paths.where(F.col(c.QMGR) == sender) if sender else all_paths
        frames |= _narrowed(lake, paths, names, with_approach=with_approach)
        with open_views_over(lake, ["host_shares"], frames) as views:
            shares = _computed_rows(all_shares, all_paths, frames["current_paths"])
            if shares is None:
                shares = _view(views, "host_shares")
            rows = [_share_in(lake.span, row) for row in to_arrow(shares).to_pylist()]
            intervals = (
                _intervals(_view(views, "choice_intervals"), width, lake_zone(lake))
                if width
                else []
            )
    # The paths were selected for these names, so the other choosers are those of their other hops.
    choosers = {row.chooser for row in rows if with_approach or row.uses(names)}
    return HostShares(
        sorted((row for row in rows if row.chooser in choosers), key=_order),
        sorted((row for row in intervals if row.chooser in choosers), key=_order),
    )


def _computed_rows(
    all_shares: DataFrame | None, all_paths: DataFrame, selected: DataFrame
) -> DataFrame | None:
    """Return the rows of `all_shares` for some paths; None if they also count other paths.

    Planning the view takes a second, however few the paths are. Its rows never mix the names that
    applications put to, so they can be reused if each name has all of its paths selected, or none.
    """
    if all_shares is None:
        return None
    marked = selected.select(PATH_ID).distinct().withColumn("is_selected", F.lit(True))
    targets = all_paths.groupBy(PATH_ID).agg(F.min_by(c.OBJECT_NAME, "step").alias(c.OBJECT_NAME))
    by_name = targets.join(marked, PATH_ID, "left").groupBy(c.OBJECT_NAME)
    counts = by_name.agg(F.count("is_selected").alias("selected"), F.count("*").alias("paths"))
    found = counts.where(F.col("selected") > 0).collect()
    if not found or any(row.selected < row.paths or row.object_name is None for row in found):
        return None
    return all_shares.where(F.col(c.OBJECT_NAME).isin([row.object_name for row in found]))


def _view(views: NamedFrames, name: str) -> DataFrame:
    return views.query(f"SELECT * FROM {name}")  # noqa: S608  (one of our views)


def _narrowed(
    lake: Lake, paths: DataFrame, names: Collection[str], *, with_approach: bool
) -> dict[str, DataFrame]:
    """Return the input frames of the view, limited to the paths that use some queue names.

    A path uses a name if one of its hops puts to it or resolves to it. The plans and candidates are
    limited to those of these paths. `with_approach` adds the paths of `_stopped_before`.
    """
    plans = lake.read_or_empty(ROUTE_PLANS.name)
    resolving = plans.where(F.col(c.RESOLVED_OBJECT).isin(*names)).select(c.PLAN_ID)
    by_plan = paths.join(resolving, c.PLAN_ID, "left_semi").select(PATH_ID, "hop")
    by_name = paths.where(F.col(c.OBJECT_NAME).isin(*names)).select(PATH_ID, "hop")
    meetings = by_name.union(by_plan)
    selected = meetings.select(PATH_ID)
    if with_approach:
        selected = selected.union(_stopped_before(paths, meetings))
    selected_paths = checkpoint(paths.join(selected, PATH_ID, "left_semi"))

    plan_ids = [
        plan_id for (plan_id,) in distinct_rows(selected_paths.dropna(subset=c.PLAN_ID), c.PLAN_ID)
    ]
    frames = {"current_paths": selected_paths}
    for table in (ROUTE_PLANS, ROUTE_CANDIDATES):
        frames[table.name] = lake.read_or_empty(table.name, c.PLAN_ID, plan_ids)
    return frames


def _stopped_before(paths: DataFrame, meetings: DataFrame) -> DataFrame:
    """Return the IDs of the paths whose messages stop before they get to one of the queues.

    For example, they wait for the channel to the gateway that would choose the queue's host.
    `meetings` has the path ID and hop number of each hop that uses one of the queues. A path is
    selected if its application put to the same name as one of those paths, but it has too few hops
    to get that far.
    """
    # `happens` is false for the hops that only show where a stopped message's route leads.
    path_ends = paths.groupBy(PATH_ID).agg(
        F.min_by(c.OBJECT_NAME, "step").alias(c.OBJECT_NAME),
        F.max(F.when(F.col("happens"), F.col("hop"))).alias("last_hop"),
    )
    path_ends = checkpoint(path_ends)
    first_meetings = (
        meetings.join(path_ends, PATH_ID).groupBy(c.OBJECT_NAME).agg(F.min("hop").alias("met_at"))
    )
    stopped = path_ends.join(checkpoint(first_meetings), c.OBJECT_NAME).where(
        F.col("last_hop") < F.col("met_at")
    )
    return stopped.select(PATH_ID)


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


def _intervals(counts: DataFrame, width: int, zone: tzinfo) -> list[HostInterval]:
    """Sum each chooser's messages by host, in intervals of about `width` microseconds.

    `counts` is the view `choice_intervals`.
    """
    # The counts are stored in buckets of time, so round the width up to whole buckets.
    whole_buckets = -(-width // BUCKET) * BUCKET
    start = F.timestamp_micros(F.expr(round_down_sql(c.PUT_TIME, whole_buckets, zone)))
    host = F.when(F.col("host") != "", F.col("host"))
    groups = counts.dropna(subset=c.PUT_TIME).groupBy(
        *_CHOOSER_COLUMNS, start.alias("starts_at"), host.alias("host")
    )
    sums = groups.agg(*(F.sum(name).alias(name) for name in _SUMS))
    return [HostInterval(**row) for row in to_arrow(sums).to_pylist()]


def _order(row: Chosen) -> tuple[object, ...]:
    """Return a sort key: by chooser, time and host, with the rows without a host last."""
    return row.chooser, row.starts_at, row.host is None, row.host
