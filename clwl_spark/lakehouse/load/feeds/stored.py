"""Find a feed's stored puts, and compare them with a delivery.

A put keeps the load ID of the delivery that added it. So a period's puts can belong to any of the
feed's loads that overlap it.
"""

from dataclasses import dataclass
from functools import reduce
from typing import Final, NamedTuple, Self

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id, with_aligned_times
from clwl_spark.lakehouse.load.inputs.record_sources import NothingLoadedError
from clwl_spark.lakehouse.load.loaded.contents import current_loads
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.loaded.numbering import given_put_seq
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import NEVER, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import Row
from clwl_spark.spark.frames import count_rows, where_in
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import MESSAGES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID

PUT_TABLES: Final = (REPEATED_PUTS.name, MESSAGES.name)
"""A put is in `repeated_puts` if another source has supplied it too."""
_INSTANT: Final = (c.QMGR, c.PUT_TIME)
_DELIVERED: Final = "delivered"
VALUES: Final = "values"
SURPLUS: Final = "surplus"


@dataclass(frozen=True, slots=True)
class StoredPeriod:
    """What the lake has of a feed for a period.

    Attributes:
        loads: all current rows of the table `loads`.
        load_ids: the feed's loads that can have puts in the period.
    """

    lake: Lake
    period: FeedPeriod
    loads: list[Row]
    load_ids: list[str]

    @classmethod
    def read(cls, lake: Lake, period: FeedPeriod) -> Self:
        """Find the feed's loads that overlap a period. Their puts are not read yet."""
        loads = current_loads(lake)
        load_ids = []
        for load in loads:
            other = FeedPeriod.of_load(load[LOAD_ID])
            if other and other.feed == period.feed and other.span.overlaps(period.span):
                load_ids.append(load[LOAD_ID])
        return cls(lake, period, loads, sorted(load_ids))

    @classmethod
    def named(cls, lake: Lake, load_id: str) -> Self | None:
        """Find a stored load by its ID, or else FEED@PERIOD; None if it is not a feed's."""
        zone = lake_zone(lake)
        period = FeedPeriod.of_load(load_id, zone)
        if period is None:
            return None
        stored = cls.read(lake, period)
        if load_id in stored.load_ids:
            return stored
        return cls.read(lake, FeedPeriod.of_target(load_id, zone) or period)

    @property
    def deliveries(self) -> list[FeedPeriod]:
        """The periods of `load_ids`."""
        periods = (FeedPeriod.of_load(load_id, self.period.zone) for load_id in self.load_ids)
        return list(filter(None, periods))

    def require_same_days(self, difference: "Difference | None" = None) -> None:
        """Raise if a date would take puts from a delivery whose days begin at another time.

        Such a delivery was made in another zone, so the user may well mean its day.

        Args:
            difference: only the puts at its instants would be removed; None = all of the period.
        """
        period = self.period
        cut = {
            delivery.load_id: delivery
            for delivery in self.deliveries
            if not delivery.has_whole_days and not period.includes(delivery)
        }
        if not (cut and period.depends_on_zone):
            return
        rows = reduce(
            DataFrame.union, (self.rows(x).select(*_INSTANT, LOAD_ID) for x in PUT_TABLES)
        )
        leaving = where_in(difference.select(rows) if difference else rows, LOAD_ID, list(cut))
        first = leaving.select(LOAD_ID).orderBy(LOAD_ID).first()
        if first is not None:
            raise NothingLoadedError(
                f"{period.target} is {period.timestamps} in the lake's time zone, {period.zone}. "
                f"That would remove puts which were delivered for {cut[first[LOAD_ID]].timestamps}"
                ", so nothing was changed. Specify the period as two timestamps, or set the lake's "
                "zone with `clwl init --time-zone ZONE`"
            )

    def rows(self, table: str, times: TimeRanges | None = None) -> DataFrame:
        """Return the feed's rows in one of PUT_TABLES, for the period or a part of it."""
        times = self.period.times if times is None else times
        # Without a load there can be no rows, so nothing is read.
        rows = self.lake.read_times(table, times if self.load_ids else NEVER)
        return where_in(rows, LOAD_ID, self.load_ids)

    def with_times_of_repeats(self, puts: DataFrame) -> DataFrame:
        """Give each delivered put the time with which it is stored in `repeated_puts`.

        A repeat is stored with the other source's time, which can have another precision. With its
        own time, the put would seem to have changed.
        """
        repeats = self.rows(REPEATED_PUTS.name)
        if not count_rows(repeats, 1):  # Counting stops at the first row.
            return puts
        aligned = with_aligned_times(puts, repeats.where(has_message_id()))
        return checkpoint(aligned, on_disk=True)

    def select_results(self, routed: DataFrame) -> DataFrame:
        """Filter outcomes to the feed's puts, including those that another source has too."""
        if not self.load_ids:
            raise UsageError(
                f"'{self.period.target}' matches no load of that feed. The table loads lists them"
            )
        key = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]
        of_period = routed.where(self.period.times.condition)
        # A repeated put was routed with the other source's put_seq, so it is found by its identity.
        shared = of_period.join(self.rows(REPEATED_PUTS.name), list(IDENTITY), "left_semi")
        keys = self.rows(MESSAGES.name).select(*key).union(shared.select(*key))
        return of_period.join(keys, key, "left_semi").select(*routed.columns)


class Difference(NamedTuple):
    """Where a delivery differs from the stored puts.

    Attributes:
        puts: each distinct put that differs, as its `qmgr`, `put_time`, `object_name` and a hash of
            its VALUES. SURPLUS is the number of its copies that are added, or negative if removed.
        times: from the first of those to the last.
    """

    added: int
    removed: int
    puts: DataFrame
    times: TimeRanges

    @property
    def instants(self) -> DataFrame:
        """Each `qmgr` and `put_time` with a difference."""
        return self.puts.select(*_INSTANT).distinct()

    def select(self, puts: DataFrame) -> DataFrame:
        """Return the puts at the `instants`."""
        instants = self.instants.toDF("changed_qmgr", "changed_time")
        is_same = F.col(c.PUT_TIME) == F.col("changed_time")
        is_same &= F.col(c.QMGR).eqNullSafe(F.col("changed_qmgr"))
        return puts.where(self.times.condition).join(instants, is_same, "left_semi")


def compare(stored: StoredPeriod, puts: DataFrame, ignored: set[str]) -> Difference:
    """Count the puts that a delivery adds and removes, and find the instants that differ.

    Puts are compared in all columns except the `ignored` ones.
    """
    sources = {_DELIVERED: puts, **{table: stored.rows(table) for table in PUT_TABLES}}
    values = _hash_of_values(ignored).alias(VALUES)
    key = (*_INSTANT, c.OBJECT_NAME)
    labelled = []
    counts = []
    for number, (name, rows) in enumerate(sources.items()):
        labelled.append(rows.select(*key, values, F.lit(number).alias("side")))
        counts.append(F.count_if(F.col("side") == number).alias(name))
    equal_puts = reduce(DataFrame.union, labelled).groupBy(*key, VALUES).agg(*counts)
    # A put is normally stored in one of the two tables. A repeat that became a message, when the
    # other source was unloaded, is in both. So take the greater count, and not the sum.
    surplus = F.col(_DELIVERED) - F.greatest(*PUT_TABLES)
    differing = equal_puts.select(*_INSTANT, c.OBJECT_NAME, VALUES, surplus.alias(SURPLUS))
    differing = checkpoint(differing.where(F.col(SURPLUS) != 0), on_disk=True)

    time = F.unix_micros(c.PUT_TIME)
    ((added, removed, first, last),) = differing.agg(
        F.sum(F.greatest(F.col(SURPLUS), F.lit(0))),
        F.sum(F.greatest(-F.col(SURPLUS), F.lit(0))),
        F.min(time),
        F.max(time),
    ).collect()
    times = NEVER if first is None else TimeRanges.of([(first, last + 1)])
    return Difference(added or 0, removed or 0, differing, times)


def _hash_of_values(ignored: set[str]) -> Column:
    """Return a hash of a put's values, except its sender, time, load ID and the `ignored`.

    Only puts with the same sender and time are compared, so 64 bits are enough.
    """
    cells = []
    for name in other_than(MESSAGES.names, c.QMGR, c.PUT_TIME, LOAD_ID, *ignored):
        # A stored put_seq can have the prefix that clwl adds to numbers that restart.
        value = given_put_seq() if name == c.PUT_SEQ else F.col(name)
        # xxhash64 skips a null, and would not notice a value moving to the next column.
        cells += [value.isNull(), value]
    return F.xxhash64(*cells)
