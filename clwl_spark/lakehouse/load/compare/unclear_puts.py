"""Find the puts that may repeat or correct those of another load, although no message ID shows it.

Whether such puts replace the others or add to them is never inferred. The user states it, with a
feed or with --keep-repeated. This applies to files, tables and DataFrames alike. Only totals are
collected, and nothing is read unless the periods of two loads overlap.

A load *covers* a sender from its first put to its last, except for pauses of more than a day. So a
file of Monday and Wednesday does not cover Tuesday, and one wrong clock does not cover years.

"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import reduce
from itertools import product
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.load.compare.distinctions import DETAILS
from clwl_spark.lakehouse.load.compare.overlap import (
    IDENTITY,
    MESSAGE,
    has_message_id,
    lacks_message_id,
    same_message,
)
from clwl_spark.lakehouse.load.loaded.contents import RecordTimes, current_loads
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import LoadFile, share_a_period
from clwl_spark.lakehouse.load.remote_puts import puts_of
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_arrow, where_in
from clwl_spark.tables import MESSAGES, REPEATED_PUTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import FILE, LOAD_ID, ROWS, WHOLE
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import (
    DAY,
    FIRST,
    LAST,
    SECOND,
    format_timestamp,
    from_epoch_micros,
    to_epoch_micros,
)

_VALUES: Final = (*IDENTITY, *DETAILS, KEPT_VALUES)
_COLUMNS: Final = (*_VALUES, c.INBOUND_CHANNEL, LOAD_ID)
_ADD: Final = "If they are other puts, specify --keep-repeated"
_USE_FEED: Final = "To let a rerun replace its period, always load with --feed and --period"


class SharedPuts(NamedTuple):
    """Puts of a new load that may be those of another one. Times are in microseconds."""

    load_id: str
    other_id: str
    qmgr: str
    puts: int
    first: int
    last: int


def describe_unclear_puts(lake: Lake, inputs: Sequence[LoadFile]) -> str:
    """Return why some inputs cannot be appended until the user states what they are; else ''."""
    for table in inputs:
        if rows := table.changed_rows:
            return (
                f"{rows.file} has {rows.puts:,} new row(s) in place of loaded ones, "
                f"{_period_text(rows.first, rows.last)}, so nothing was loaded. If they are "
                "corrections, load that period with --feed and --period, and then unload the "
                f"table's earlier load of it. {_ADD}"
            )
    files = [file for file in inputs if file.times and file.counts.get(MESSAGES.name)]
    if not files:
        return ""
    without_ids = [file for file in files if _is_table(file) and _may_lack_ids(file)]
    return (
        _describe_earlier_loads(lake, files)
        or _describe_equal_rows(lake, without_ids)
        or _describe_second_export(lake, files)
        or _describe_traced_rows(lake, files, without_ids)
    )


def _describe_earlier_loads(lake: Lake, files: Sequence[LoadFile]) -> str:
    """Describe the first input that has unclear puts for a time that a stored load covers."""
    # A killed attempt may have listed these same inputs. A load without a file has generated puts.
    own = _names_by_load(files)
    loads = [load for load in current_loads(lake) if load[FILE] and load[LOAD_ID] not in own]
    others = {
        file.load_id: {
            load[LOAD_ID]
            for load in loads_during(loads, file.times)
            # A file that has grown continues its start, and one with other --since its other part.
            if load[LOAD_ID] not in file.part.earlier_loads and load[WHOLE] != file.part.whole
        }
        for file in files
    }
    suspects = [file for file in files if others[file.load_id]]
    times = RecordTimes.spanning(file.times for file in suspects)
    if times is None:
        return ""
    stored = read_puts(lake, set().union(*others.values()), times)
    puts = _new_puts(lake, suspects)
    names = {load[LOAD_ID]: load[FILE] for load in loads} | own

    for shared in puts_in_covered_time(puts, stored):
        if shared.other_id in others[shared.load_id]:
            return _describe_shared(shared, names, "no message ID shows whether they are the same")
    # MQ's records are never corrected.
    tables = [file for file in suspects if _is_table(file)]
    changed = _with_changed_ids(_new_puts(lake, tables), stored) if tables else []
    for shared in changed:
        if shared.other_id in others[shared.load_id]:
            return _describe_shared(shared, names, "the same IDs have other times or objects")
    return ""


def _describe_shared(shared: SharedPuts, names: dict[str, str], why: str) -> str:
    replace = f"run `clwl unload {shared.other_id}` first. {_USE_FEED}"
    feed = FeedPeriod.of_load(shared.other_id)
    if feed:
        replace = f"load them with --feed {feed.feed!r} and --period"
    return (
        f"{names[shared.load_id]} has puts of {shared.qmgr} "
        f"{_period_text(shared.first, shared.last)}, which an earlier load of "
        f"{names[shared.other_id]} covers, and {why}, so nothing was loaded. If they replace the "
        f"earlier puts, {replace}. {_ADD}"
    )


def _describe_equal_rows(lake: Lake, tables: Sequence[LoadFile]) -> str:
    """Describe two tables of one command that have the same row without an ID.

    The parts of an export can be divided in any way, so a shared period means nothing here.
    """
    if not share_a_period(tables):
        return ""
    rows = _new_puts(lake, tables).where(~_has_id()).groupBy(*_VALUES)
    loads = rows.agg(F.min(LOAD_ID).alias("one"), F.max(LOAD_ID).alias("other"))
    equal = loads.where(F.col("one") != F.col("other"))
    row = equal.select("one", "other", c.QMGR, F.unix_micros(c.PUT_TIME).alias("time")).first()
    if row is None:
        return ""
    names = _names_by_load(tables)
    return (
        f"{names[row['one']]} and {names[row['other']]} have equal puts without a message ID, such "
        f"as one of {row[c.QMGR]} at {format_timestamp(from_epoch_micros(row['time']))}, so "
        f"nothing was loaded. If one file replaces the other, load only that one. {_ADD}"
    )


def _describe_second_export(lake: Lake, files: Sequence[LoadFile]) -> str:
    tables = list(filter(_is_table, files))
    if not share_a_period(tables):
        return ""
    # A skipped repeat has the time of its first copy.
    puts = _new_puts(lake, tables).dropDuplicates([*IDENTITY, c.OBJECT_QMGR])
    return describe_doubled_ids(puts, first_names([file.name for file in tables]))


def describe_doubled_ids(puts: DataFrame, source: str) -> str:
    """Describe an input in which most message IDs have two different rows; else return ''.

    An application can reuse an ID, but this is what an export and its correction look like.
    """
    copies = puts.where(has_message_id()).groupBy(*same_message()).count()
    ((doubled, total),) = copies.agg(F.count_if(F.col("count") == 2), F.count("*")).collect()  # noqa: PLR2004
    if doubled <= max(total / 2, 1):
        return ""
    return (
        f"{doubled:,} of the {total:,} message IDs of {source} occur with two different times or "
        f"values, so nothing was loaded. If one export corrects another, load only that one. "
        f"{_ADD}"
    )


def _describe_traced_rows(lake: Lake, files: Sequence[LoadFile], tables: Sequence[LoadFile]) -> str:
    """Describe one of the `tables` without IDs whose puts MQ's records among `files` may have."""
    records = [file for file in files if not _is_table(file)]
    if not (records and tables):
        return ""
    names = _names_by_load(files)
    for shared in puts_in_covered_time(_new_puts(lake, tables), _new_puts(lake, records)):
        return (
            f"{names[shared.load_id]} and {names[shared.other_id]} both have puts of {shared.qmgr} "
            f"{_period_text(shared.first, shared.last)}, and no message ID shows whether they are "
            f"the same, so nothing was loaded. If they are, load only one of the files. {_ADD}"
        )
    return ""


def loads_during(loads: Iterable[Row], times: RecordTimes | None) -> Iterator[Row]:
    """Yield the rows of `loads` that may have supplied messages within some times."""
    for load in loads:
        covered = RecordTimes.of(load)
        is_apart = covered and times and not _share_a_second(covered, times)
        if load[c.TABLE] == MESSAGES.name and load[ROWS] and not is_apart:
            yield load


def _share_a_second(times: RecordTimes, other: RecordTimes) -> bool:
    return max(times.first, other.first).replace(microsecond=0) <= min(times.last, other.last)


def read_puts(lake: Lake, load_ids: Iterable[str], times: RecordTimes) -> DataFrame:
    """Return the messages of some loads within a day of `times`, which shows what they cover."""
    first, last = map(to_epoch_micros, times)
    around = TimeRanges.of([(max(first - DAY, FIRST), min(last + DAY, LAST) + 1)])
    return where_in(lake.read_times(MESSAGES.name, around), LOAD_ID, sorted(load_ids))


class _Stretch(NamedTuple):
    """A time in which one load has puts of one sender, without a pause of more than a day."""

    load_id: str
    first: int
    last: int
    puts: int
    has_ids: bool

    @property
    def latest(self) -> int:
        """The latest time that its last put can have had. Many logs have only whole seconds."""
        has_fractions = self.first % SECOND or self.last % SECOND
        return self.last if has_fractions else self.last + SECOND - 1


def puts_in_covered_time(puts: DataFrame, stored: DataFrame) -> Iterator[SharedPuts]:
    """Yield the new puts in a time that a stored load covers, unless both sides have IDs."""
    covered = _stretches(stored)
    for qmgr, stretches in sorted(_stretches(puts).items()):
        earlier = covered.get(qmgr, [])
        for new, old in product(stretches, earlier):
            # A load with IDs can lack them for some puts, such as those that failed.
            are_ids_enough = new.has_ids and any(
                other.has_ids for other in earlier if other.load_id == old.load_id
            )
            first = max(new.first, old.first)
            if first <= min(new.latest, old.latest) and not are_ids_enough:
                last = max(first, min(new.last, old.last))
                count = min(new.puts, old.puts)
                yield SharedPuts(new.load_id, old.load_id, qmgr, count, first, last)


def _stretches(puts: DataFrame) -> dict[str, list[_Stretch]]:
    """Return what each load covers, by sender, and separately for puts with and without an ID."""
    time = F.unix_micros(c.PUT_TIME)
    # A receiving channel's put is a later hop, which is linked and not compared.
    own = puts.where(F.isnull(c.INBOUND_CHANNEL) & F.isnotnull(c.QMGR) & time.isNotNull())
    days = own.groupBy(c.QMGR, LOAD_ID, _has_id().alias("has_id"), F.floor(time / DAY).alias("day"))
    totals = days.agg(F.min(time), F.max(time), F.count(F.lit(1))).collect()
    by_sender: dict[str, list[_Stretch]] = defaultdict(list)
    for qmgr, load_id, has_ids, _, first, last, count in sorted(totals):
        stretches = by_sender[qmgr]
        stretch = _Stretch(load_id, first, last, count, has_ids)
        before = stretches[-1] if stretches else None
        is_same_load = before and (before.load_id, before.has_ids) == (load_id, has_ids)
        if before and is_same_load and first - before.last <= DAY:
            stretches[-1] = before._replace(last=last, puts=before.puts + count)
        else:
            stretches.append(stretch)
    return by_sender


def puts_with_same_id(puts: DataFrame, stored: DataFrame) -> list[SharedPuts]:
    """Count the new puts whose sender, object and message ID a stored load has too."""
    others = stored.select(*MESSAGE, F.col(LOAD_ID).alias("other_id")).distinct()
    return _count_pairs(puts.where(has_message_id()).join(others, [*MESSAGE]))


def _with_changed_ids(puts: DataFrame, stored: DataFrame) -> list[SharedPuts]:
    """Count the new puts that have a stored put's ID, but either another time or another object.

    If both differ, an application has passed the ID on to another message. Outside the time that
    the stored load covers, the IDs may have started again, as order numbers do each day.
    """
    others = _with_single_ids(stored).toDF(
        c.QMGR, c.MESSAGE_ID, "other_id", "other_time", "other_object"
    )
    pairs = _with_single_ids(puts).join(others, [c.QMGR, c.MESSAGE_ID])
    shift = F.abs(F.unix_micros(c.PUT_TIME) - F.unix_micros("other_time"))
    is_same_object = F.col(c.OBJECT_NAME) == F.col("other_object")
    is_changed = F.when(is_same_object, shift >= SECOND).otherwise(shift == 0)
    covered = stored.groupBy(c.QMGR, F.col(LOAD_ID).alias("other_id")).agg(
        F.min(c.PUT_TIME).alias("first_put"), F.max(c.PUT_TIME).alias("last_put")
    )
    changed = pairs.where(is_changed).join(covered, [c.QMGR, "other_id"])
    is_covered = F.col(c.PUT_TIME).between(F.col("first_put"), F.col("last_put"))
    return _count_pairs(changed.where(is_covered))


def _with_single_ids(puts: DataFrame) -> DataFrame:
    """Return the puts whose ID occurs once in their load. A reused ID identifies no put."""
    own = puts.where(has_message_id() & F.isnull(c.INBOUND_CHANNEL))
    by_id = own.groupBy(c.QMGR, c.MESSAGE_ID, LOAD_ID).agg(
        F.min(c.PUT_TIME).alias(c.PUT_TIME),
        F.min(c.OBJECT_NAME).alias(c.OBJECT_NAME),
        F.count(F.lit(1)).alias("copies"),
    )
    return by_id.where(F.col("copies") == 1).drop("copies")


def _count_pairs(pairs: DataFrame) -> list[SharedPuts]:
    time = F.unix_micros(c.PUT_TIME)
    totals = pairs.groupBy(LOAD_ID, "other_id").agg(
        F.min(c.QMGR), F.count(F.lit(1)), F.min(time), F.max(time)
    )
    return sorted(map(SharedPuts._make, totals.collect()))


def _new_puts(lake: Lake, files: Sequence[LoadFile]) -> DataFrame:
    """Return the inputs' puts as one DataFrame, whether the driver or the executors hold them."""
    in_memory = []
    remote = []
    frames = []
    for file in files:
        if file.remote:
            remote.append(file)
        elif file.frames:
            frames.append(file.frames[MESSAGES.name].frame.withColumn(LOAD_ID, F.lit(file.load_id)))
        else:
            in_memory.append(_rows_of(file))
    if in_memory:
        frames.append(frame_from_arrow(lake.spark, pa.concat_tables(in_memory)))
    if remote:
        frames.append(puts_of(remote))
    return reduce(DataFrame.union, (frame.select(*_COLUMNS) for frame in frames))


def _rows_of(file: LoadFile) -> pa.Table:
    """Return the puts of an input that the driver holds, including the skipped repeats."""
    schema = MESSAGES.arrow(_COLUMNS)
    rows = pa.concat_tables(
        file.rows[name].select(_COLUMNS).cast(schema)
        for name in (MESSAGES.name, REPEATED_PUTS.name)
        if name in file.rows
    )
    # The calls in MQ's records have been compared with the lake by their own identity.
    return rows if file.fields else rows.filter(~lacks_message_id(rows))


def _names_by_load(files: Iterable[LoadFile]) -> dict[str, str]:
    return {file.load_id: file.name for file in files}


def _is_table(file: LoadFile) -> bool:
    return bool(file.fields or file.frames)


def _has_id() -> Column:
    """Return the condition that a put has a message ID. It is never null, so it can be negated."""
    return F.coalesce(has_message_id(), F.lit(False))


def _may_lack_ids(file: LoadFile) -> bool:
    if file.remote:
        return file.remote.puts_with_id < file.remote.puts
    return bool(file.frames or lacks_message_id(file.rows[MESSAGES.name]).any())


def _period_text(first: int, last: int) -> str:
    since = format_timestamp(from_epoch_micros(first))
    until = format_timestamp(from_epoch_micros(last))
    return f"from {since} to {until}"
