"""Count the messages of each put in each hour."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Final, NamedTuple

import numpy as np
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.sums import length_class
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import Bind, Persistence
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.queues import maxmsgl_limits
from clwl_spark.routing.plans.class_counts import by_class
from clwl_spark.routing.plans.classes import COUNT, GREATEST
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import MESSAGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LENGTH_BOUNDS, WEIGHT
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.timestamps import HOUR, format_timestamp, from_epoch_micros
from clwl_spark.time_options import ALL_TIME
from clwl_spark.tools.shared.loads.handles import ByHour, Handles
from clwl_spark.tools.shared.weighted_puts import weighted_from_counts, weighted_from_messages

_RANGE: Final = "length_range"
_HOUR: Final = "hour"


class Expired(NamedTuple):
    """Hours without their messages, one of which may have been the busiest.

    Attributes:
        is_asked_for: the user's period starts or ends in them. Otherwise it is what the lake has.
    """

    before: datetime
    is_asked_for: bool

    def __str__(self) -> str:
        return f"the messages before {format_timestamp(self.before, 'seconds')} have expired"


@dataclass(frozen=True, slots=True)
class HourlyPuts:
    """The messages of each put in each hour.

    Attributes:
        hours: the start of each hour that has puts. Puts that the user states make one hour, None.
        handles: how the messages are bound. It is needed only to check a limit or a share.
        expired: the part of the period whose messages the lake no longer has; None = it has all.
        orders: what `read_orders` has returned, so that all assertions share one query.
    """

    hours: Sequence[datetime | None]
    messages: Mapping[Put, ByHour]
    handles: Handles | None = None
    expired: Expired | None = None
    orders: Memo = field(default_factory=Memo, compare=False, repr=False)

    def times(self, factor: float) -> "HourlyPuts":
        """Return the traffic with every count multiplied."""
        return replace(self, messages={put: count * factor for put, count in self.messages.items()})


def hourly_puts(
    lake: Lake, paths: Paths, puts: Sequence[PutVolume] = (), null_open_id: str = ""
) -> HourlyPuts | None:
    """Return `puts` as one hour, or else the messages of a lake's period; None if it has none.

    The messages come from the stored counts, if those have all of them. `null_open_id` is the
    setting of that name.

    Raises:
        UnknownQueueManagerError: one of `puts` is on a queue manager that `paths` do not have.
    """
    if puts:
        stated = _stated_puts(paths, puts)
        handles = Handles(lake, paths, stated, [None], are_stored=False, setting=null_open_id)
        return HourlyPuts([None], stated, handles)
    if not lake.exists(MESSAGES.name):
        return None

    limits = maxmsgl_limits(paths.network.snapshot)
    length = F.greatest(F.coalesce(c.MSG_LENGTH, F.lit(0)), F.lit(0))
    rows = weighted_from_counts(lake, paths, by_hour=True)
    if rows is None or _may_hide_a_limit(rows, length, limits):
        rows = weighted_from_messages(lake)

    # A range is numbered by how many of the limits a message's length exceeds.
    bounds = F.array(*map(F.lit, (0, *limits)))
    length_range = F.size(F.filter(bounds, lambda limit: length > limit))
    hour = F.expr(round_down_sql(c.PUT_TIME, HOUR, lake_zone(lake)))
    keys = (*REQUEST, c.BIND, c.PERSISTENT, length_range.alias(_RANGE), hour.alias(_HOUR))
    groups = rows.groupBy(*keys).agg(F.max(length).alias(GREATEST), F.sum(WEIGHT).alias(COUNT))
    counts = by_class(paths.network.snapshot, paths.rule_set)(groups)
    if not counts.num_rows:
        return None

    starts = sorted(counts[_HOUR].unique().to_pylist())
    position = {start: index for index, start in enumerate(starts)}
    by_key: dict[tuple[Any, ...], ByHour] = defaultdict(lambda: np.zeros(len(starts)))
    longest: dict[int, int] = defaultdict(int)
    for *key, start, greatest, count in as_tuples(counts):
        by_key[tuple(key)][position[start]] += count
        longest[key[-1]] = max(longest[key[-1]], greatest)

    messages: dict[Put, ByHour] = defaultdict(lambda: np.zeros(len(starts)))
    for (*request, bind, persistent, size), by_hour in by_key.items():
        # The longest message of a range stands for all of them.
        put = Put.of(Request(*request), bind or Bind.AS_Q_DEF.value, longest[size])
        messages[replace(put, persistence=Persistence.of(persistent))] += by_hour
    # Rejected duplicates have a negative weight, and can cancel all messages of a put.
    made = {put: messages[put] for put in sorted(messages) if messages[put].any()}
    hours = [from_epoch_micros(start) for start in starts]
    handles = Handles(lake, paths, made, hours, are_stored=True, setting=null_open_id)
    return HourlyPuts(hours, made, handles, expired_part(lake)) if made else None


def expired_part(lake: Lake) -> Expired | None:
    """Return the part of a lake's period whose messages are gone; None if it has them all."""
    oldest_kept = horizon(replace(lake, span=ALL_TIME)) if lake.exists(RUNS.name) else None
    since = lake.span.since
    if oldest_kept is None or (since and since >= oldest_kept):
        return None
    ends_in_them = lake.span.until is not None and lake.span.until <= oldest_kept
    return Expired(oldest_kept, is_asked_for=since is not None or ends_in_them)


def _stated_puts(paths: Paths, puts: Sequence[PutVolume]) -> dict[Put, ByHour]:
    network = paths.network
    messages: dict[Put, ByHour] = defaultdict(lambda: np.zeros(1))
    for put in puts:
        check_qmgr(put.qmgr, network.snapshot.qmgrs(), network.snapshot_id)
        messages[Put.of(put.request(network.snapshot_id))] += put.messages
    return dict(messages)


def _may_hide_a_limit(counts: DataFrame, longest: Column, limits: Sequence[int]) -> bool:
    """Return whether a row of counts may have messages on both sides of a MAXMSGL.

    A row has only the longest length, of a class that spans a factor of 16.
    """
    is_divided = F.lit(False)
    for limit in limits:
        class_of_limit = sum(limit >= bound for bound in LENGTH_BOUNDS)
        is_divided |= (longest > limit) & (length_class(longest) == class_of_limit)
    return bool(counts.where(is_divided).take(1))
