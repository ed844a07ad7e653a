"""Find the puts without a message ID that two loads have in common, and raise a doubt about them.

Equal rows may be one put that was exported twice, or two puts of one second. Only the user knows,
so both are kept. This applies to files, tables and DataFrames alike, unless an input is known to
continue the other load. Only totals are collected, and nothing is read unless periods overlap.

A "doubt", or `Overlap`, is a warning that some puts may count twice; it is stored in
`load_problems`. Two puts are equal if they have the same queue manager, object, tick and
distinction. The "tick" is the put time, rounded down to a precision that both loads have. The
"distinction" is a text that joins the other values that both loads supply.

An input is a `LoadFile`. It has `fields` if it is a user's table of puts, and `frames` if its rows
stay on Spark's executors; it then also has `remote` if it is a file that they have read. Its
`related_loads` are those that it continues, is a version of, or already has a doubt about. "Kept"
values are those of the user's own columns, and `kept_types` has their types by name.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import reduce
from operator import itemgetter
from typing import Final

import pyarrow as pa
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import FILE, LOAD_ID, NUMBERED, LoadProblem
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import SECOND, to_epoch_micros
from clwl_spark.traffic.compare.distinctions import DETAILS, kept_cells, with_shared_values
from clwl_spark.traffic.compare.overlap import IDENTITY, has_message_id, lacks_message_id
from clwl_spark.traffic.loaded.ledger import RecordTimes, current_loads
from clwl_spark.traffic.loaded.numbering import given_put_seq
from clwl_spark.traffic.model import LoadFile, Overlap
from clwl_spark.traffic.remote_puts import puts_of

_TICK: Final = "tick"
_PLACE: Final = (c.QMGR, _TICK, c.OBJECT_NAME)
_PRECISIONS: Final = (SECOND, SECOND // 100, SECOND // 1000)
"""In microseconds: those of most logs, of MQMD's PutTime, and of JMS."""
_COLUMNS: Final = (*IDENTITY, c.PUT_SEQ, *DETAILS, KEPT_VALUES, LOAD_ID)
_IS_NEW: Final = "is_new"
_DISTINCTION: Final = "distinction"


def note_equal_puts(
    lake: Lake,
    inputs: Sequence[LoadFile],
    kept_types: Mapping[str, str],
    loads: Sequence[Row] | None = None,
) -> None:
    """Record a doubt on each input that has puts equal to those of another load.

    The inputs must have their `times` and `load_id` already. They are compared with each other and
    with `loads`, which are rows of the table `loads`; None means all current loads.
    """
    files = list(filter(_is_compared, inputs))
    new_files = {file.load_id: file for file in files}
    if loads is None:
        loads = current_loads(lake) if files else []
    other_loads = [
        load for load in loads if load[c.TABLE] == MESSAGES.name and load[LOAD_ID] not in new_files
    ]
    suspects, earlier_loads = _find_suspects(files, other_loads)
    if not suspects:
        return
    puts = _puts_to_compare(lake, suspects, earlier_loads)
    if puts is not None:
        _add_overlaps(new_files, earlier_loads, count_equal_puts(puts, kept_types))


def _is_compared(file: LoadFile) -> bool:
    """Return whether an input takes part in the search for equal puts.

    It must have new puts. A file of MQ's records is left out if any of its puts lacks a message ID,
    because such calls were already checked for duplicates when they were read. If all have an ID,
    it takes part, because a user's table may list the same puts without their IDs.
    """
    if not (file.times and file.counts.get(MESSAGES.name)):
        return False
    has_mq_records = not (file.fields or file.frames)
    return not (has_mq_records and _may_lack_ids(file))


def _puts_to_compare(
    lake: Lake, suspects: Sequence[LoadFile], earlier_loads: Sequence[Row]
) -> DataFrame | None:
    """Return the puts of the new and the earlier loads together, with the column _IS_NEW.

    The result is None if they all have a message ID, because `skip_repeats` has then found the
    repeats.
    """
    stored = _read_stored(lake, suspects, earlier_loads)
    all_new_have_ids = not any(map(_may_lack_ids, suspects))
    if all_new_have_ids and (not earlier_loads or stored.where(~_has_id()).isEmpty()):
        return None
    puts = _new_puts(lake, suspects).withColumn(_IS_NEW, F.lit(True))
    if earlier_loads:
        puts = puts.unionByName(stored.withColumn(_IS_NEW, F.lit(False)))
    return puts


def _find_suspects(
    files: Sequence[LoadFile], loads: Sequence[Row]
) -> tuple[list[LoadFile], list[Row]]:
    """Return the files that share a period with another file or a load, and those loads."""
    suspects = {file.load_id: file for file in _overlapping_each_other(files)}
    earlier_loads: dict[str, Row] = {}
    for file in files:
        for load in _loads_of_period(file, loads):
            earlier_loads[load[LOAD_ID]] = load
            suspects[file.load_id] = file
    return list(suspects.values()), list(earlier_loads.values())


def _add_overlaps(
    new_files: Mapping[str, LoadFile], earlier_loads: Sequence[Row], equal_puts: DataFrame
) -> None:
    """Add a doubt to each new file, for each earlier input that has some of its puts.

    `new_files` is by load ID, and `equal_puts` is the result of `count_equal_puts`.
    """
    # A file that grew has several loads, whose doubts are merged into one.
    by_file_and_source: dict[tuple[str, str], list[Overlap]] = {}
    for file, overlap in _overlaps_by_load(new_files, earlier_loads, equal_puts):
        (other_id,) = overlap.load_ids
        # An earlier input is identified by its file name. All DataFrames have the same name, so for
        # a new DataFrame, which has no `fields`, the other load's ID is used.
        source = overlap.file if file.fields else other_id
        by_file_and_source.setdefault((file.load_id, source), []).append(overlap)
    for (load_id, _), overlaps in by_file_and_source.items():
        new_files[load_id].add_overlap(reduce(_combined, overlaps))


def _overlaps_by_load(
    new_files: Mapping[str, LoadFile], earlier_loads: Sequence[Row], equal_puts: DataFrame
) -> Iterator[tuple[LoadFile, Overlap]]:
    """Yield a new file and its doubt, for each earlier, unrelated load that has equal puts."""
    names = {load[LOAD_ID]: load[FILE] for load in earlier_loads}
    positions = {}
    for position, (load_id, file) in enumerate(new_files.items()):
        names[load_id] = file.name
        positions[load_id] = position

    for load_id, other_id, count, first, last in sorted(equal_puts.collect()):
        file = new_files[load_id]
        # Of two new files, only the later one gets the doubt.
        other_is_earlier = positions.get(other_id, -1) < positions[load_id]
        if other_is_earlier and other_id not in file.related_loads:
            overlap = Overlap(LoadProblem.REPEATED, [other_id], names[other_id], count, first, last)
            yield file, overlap


def count_equal_puts(rows: DataFrame, kept_types: Mapping[str, str]) -> DataFrame:
    """Count the equal puts in each pair of a new load and another load.

    `rows` has the puts of all these loads, with the _COLUMNS and _IS_NEW. A result row has the new
    load's ID, the other load's ID, the number of equal puts, and their first and last time in
    microseconds.
    """
    rows = _with_distinctions(_with_ticks(rows), kept_types)
    equal_key = [*_PLACE, _DISTINCTION]
    time = F.unix_micros(c.PUT_TIME)
    # Count each load's copies of each distinct put, and then join the loads with each other.
    copies_by_load = rows.groupBy(*equal_key, LOAD_ID, _IS_NEW).agg(
        F.count(F.lit(1)).alias("puts"),
        F.count_if(~_has_id()).alias("without_id"),
        F.min(time).alias("first"),
        F.max(time).alias("last"),
    )
    other_copies = copies_by_load.select(
        *equal_key,
        *(F.col(name).alias(f"other_{name}") for name in (LOAD_ID, "puts", "without_id")),
    )
    # Count only the pairs in which at least one put lacks a message ID. `skip_repeats` has dealt
    # with those that have an ID on both sides.
    without_id = F.col("without_id") + F.col("other_without_id")
    shared_puts = F.least("puts", "other_puts", without_id)
    return (
        copies_by_load.where(_IS_NEW)
        .join(other_copies, equal_key)
        .where((F.col(LOAD_ID) != F.col(f"other_{LOAD_ID}")) & (shared_puts > 0))
        .groupBy(LOAD_ID, f"other_{LOAD_ID}")
        .agg(F.sum(shared_puts), F.min("first"), F.max("last"))
    )


def _with_distinctions(rows: DataFrame, kept_types: Mapping[str, str]) -> DataFrame:
    """Add the column _DISTINCTION, which tells apart the puts of one object and tick.

    It has the put's details, such as its application, and then the put_seq that the user supplied.
    Without a usable put_seq, it has the kept values instead.
    """
    details = [
        F.hex(name) if name == c.GROUP_ID else F.col(name).cast("string") for name in DETAILS
    ]
    rows = _with_lasting_numbers(rows)
    # Add three text columns. Each leaves out a value unless all loads with a put of that object and
    # tick have it. So `number` is '' unless they all have a usable put_seq.
    for name, cells in (
        ("details", details),
        ("kept", kept_cells(kept_types)),
        ("number", [F.col("lasting_number").cast("string")]),
    ):
        rows = with_shared_values(rows, name, cells, place=_PLACE, source=LOAD_ID)
    # The number takes precedence: two rows with the same number and time may be one put, even if a
    # kept value has changed.
    user_key = F.when(F.col("number") == "", F.col("kept")).otherwise(F.col("number"))
    return rows.withColumn(_DISTINCTION, F.concat("details", F.lit("/"), user_key))


def _with_ticks(rows: DataFrame) -> DataFrame:
    """Add the column _TICK: the put time, rounded down so that loads can be compared.

    The unit is that of the least precise load with a put to the same object in the same second. For
    example, 10:00:01.250 becomes 10:00:01 next to a load that has only whole seconds.
    """
    time = F.unix_micros(c.PUT_TIME)
    # A put's unit is the coarsest one that its time is a multiple of, or else one microsecond.
    dividing_units = [F.when(time % unit == 0, unit) for unit in _PRECISIONS]
    unit_of_put = F.coalesce(*dividing_units, F.lit(1))
    # One put can fall on a whole second by chance, so the precision is that of its whole load.
    precisions = rows.groupBy(LOAD_ID).agg(F.min(unit_of_put).alias("precision"))

    second = time - F.pmod(time, F.lit(SECOND))
    same_second = Window.partitionBy(c.QMGR, c.OBJECT_NAME, second)
    rows = rows.join(precisions, LOAD_ID).withColumn("unit", F.max("precision").over(same_second))
    return rows.withColumn(_TICK, time - F.pmod(time, F.col("unit")))


def _with_lasting_numbers(rows: DataFrame) -> DataFrame:
    """Add the column `lasting_number`: the user's put_seq, if it is the same in every export.

    Some exports number their lines instead, which says nothing about a put. That shows when a queue
    manager has one number at two times, and the column is then null for all its puts.
    """
    # This is the put_seq without the prefix that clwl adds to numbers that restart.
    rows = rows.withColumn("given", given_put_seq())
    same_number = Window.partitionBy(c.QMGR, "given")
    has_two_times = F.min(_TICK).over(same_number) != F.max(_TICK).over(same_number)
    rows = rows.withColumn("is_reused", F.isnotnull("given") & has_two_times)
    reuses_numbers = F.max("is_reused").over(Window.partitionBy(c.QMGR))
    return rows.withColumn("lasting_number", F.when(~reuses_numbers, F.col("given")))


def _has_id() -> Column:
    """Return the condition that a put has a message ID. It is never null, so it can be negated."""
    return F.coalesce(has_message_id(), F.lit(False))


def _may_lack_ids(file: LoadFile) -> bool:
    """Return whether any of a file's puts has no message ID, wherever its rows are held."""
    if file.remote:
        return file.remote.puts_with_id < file.remote.puts
    if file.frames:
        return not file.frames[MESSAGES.name].frame.where(~_has_id()).isEmpty()
    return bool(lacks_message_id(file.rows[MESSAGES.name]).any())


def _share_a_second(times: RecordTimes, other: RecordTimes) -> bool:
    """Return whether two periods overlap, or one ends in the second when the other starts."""
    return max(times.first, other.first).replace(microsecond=0) <= min(times.last, other.last)


def _loads_of_period(file: LoadFile, loads: Sequence[Row]) -> Iterator[Row]:
    """Yield the loads that may have puts in a file's period, and are not related to it."""
    related = file.related_loads
    for load in loads:
        times = RecordTimes.of(load)  # They can be unknown.
        may_overlap = not (times and file.times) or _share_a_second(times, file.times)
        # A load without a file has puts that were generated from counts.
        if may_overlap and load[FILE] and load[LOAD_ID] not in related:
            yield load


def _overlapping_each_other(files: Sequence[LoadFile]) -> Iterator[LoadFile]:
    """Yield the files whose period overlaps that of another file with the same queue manager.

    Only those can have equal puts. A file may be yielded several times.
    """
    if len(files) <= 1:
        return
    # A large table's senders are unknown. All files are then compared as if they had the same one.
    has_all_senders = all(file.remote or not file.frames for file in files)
    # By sender, the file that ends last among those that have started so far.
    last_ending: dict[str, tuple[RecordTimes, LoadFile]] = {}
    for times, file in _in_time_order(files):
        senders = file.senders if has_all_senders else [""]
        for sender in senders:
            other_times, other = last_ending.setdefault(sender, (times, file))
            if other is not file and _share_a_second(other_times, times):
                yield other
                yield file
            if times.last > other_times.last:
                last_ending[sender] = (times, file)


def _in_time_order(files: Sequence[LoadFile]) -> list[tuple[RecordTimes, LoadFile]]:
    """Pair the files that have a period with that period, and sort them by it."""
    dated = [(file.times, file) for file in files if file.times]
    return sorted(dated, key=itemgetter(0))


def _read_stored(lake: Lake, files: Sequence[LoadFile], loads: Sequence[Row]) -> DataFrame:
    """Return the stored puts of `loads` that lie in the periods of the `files`.

    A put_seq that clwl generated is replaced by null, because it does not identify the put.
    """
    # Without `loads` there are no periods, so nothing is read.
    periods = (map(to_epoch_micros, file.times) for file in files if file.times and loads)
    times = TimeRanges.of((first, last + 1) for first, last in periods).rounded(SECOND)
    rows = lake.read_times(MESSAGES.name, times)
    # The empty ID matches no row, and keeps each list from being empty.
    load_ids = ["", *(load[LOAD_ID] for load in loads)]
    # NUMBERED is true if clwl generated the load's numbers, and null if that is unknown.
    ids_with_given_put_seq = ["", *(load[LOAD_ID] for load in loads if load[NUMBERED] is False)]
    rows = rows.where(F.col(LOAD_ID).isin(load_ids))
    number = F.when(F.col(LOAD_ID).isin(ids_with_given_put_seq), F.col(c.PUT_SEQ))
    return rows.withColumn(c.PUT_SEQ, number).select(*_COLUMNS)


def _new_puts(lake: Lake, files: Sequence[LoadFile]) -> DataFrame:
    """Return the files' puts as one DataFrame, whether the driver or the executors hold them."""
    in_memory = [file.rows[MESSAGES.name].select(_COLUMNS) for file in files if not file.frames]
    remote = [file for file in files if file.remote]
    frames = [
        file.frames[MESSAGES.name].frame.withColumn(LOAD_ID, F.lit(file.load_id))
        for file in files
        if file.frames and not file.remote
    ]
    if in_memory:
        frames.append(frame_from_arrow(lake.spark, pa.concat_tables(in_memory)))
    if remote:
        frames.append(puts_of(remote))
    return reduce(DataFrame.union, (frame.select(*_COLUMNS) for frame in frames))


def _combined(overlap: Overlap, other: Overlap) -> Overlap:
    """Merge a file's doubts about two loads of the same earlier file into one doubt."""
    return overlap._replace(
        load_ids=[*overlap.load_ids, *other.load_ids],
        puts=overlap.puts + other.puts,
        first=min(overlap.first, other.first),
        last=max(overlap.last, other.last),
    )
