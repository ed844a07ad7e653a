"""Warn when a put is loaded again with other values in its kept columns.

Kept columns are the user's own columns that are stored with each put (--keep-columns). The lake
keeps the values of the first load.
"""

import operator
from collections.abc import Iterator, Mapping
from functools import reduce

from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.distinctions import kept_cells
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id
from clwl_spark.lakehouse.load.model import LoadFile, LoadWarning
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.mq.text.plurals import counted
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES, REPEATED_PUTS
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import SECOND, to_epoch_micros


def changed_values_warning(name: str, count: int) -> LoadWarning:
    puts = counted(count, "loaded put has", "loaded puts have")
    message = f"{puts} other values in the kept columns now. The lake keeps the first values"
    return LoadWarning(name, 0, message)


def note_changed_values(
    lake: Lake, file: LoadFile, kept_types: Mapping[str, str]
) -> Iterator[LoadWarning]:
    """Yield a warning if an input repeats stored puts, but with other kept values.

    Only puts with a message ID are compared.

    `kept_types` has the lake's type of each kept column, by name. The input's repeats must already
    have been moved to its rows for `repeated_puts`.
    """
    if not (kept_types and file.times and file.counts.get(REPEATED_PUTS.name)):
        return
    # An input has `frames` if its rows stay on Spark's executors.
    if file.frames:
        repeats = file.frames[REPEATED_PUTS.name].frame
    else:
        rows = file.rows[REPEATED_PUTS.name].select([*IDENTITY, KEPT_VALUES])
        repeats = frame_from_arrow(lake.spark, rows)
    first, last = map(to_epoch_micros, file.times)
    # Another source can have the same put with a time up to a second away.
    period = TimeRanges.of([(first - SECOND, last + SECOND)])
    stored = lake.read_times(MESSAGES.name, period).where(has_message_id())
    # Count the repeated puts with a kept value that none of their stored copies has.
    new_values = []
    old_values = []
    changes = []
    for index, cell in enumerate(kept_cells(kept_types)):
        new_name = f"new_{index}"
        old_name = f"old_{index}"
        new_values.append(cell.alias(new_name))
        # An application can reuse an ID, so a value is new only if no stored copy has it.
        old_values.append(F.collect_set(cell).alias(old_name))
        # A column for which the stored copies have no value at all has not changed.
        changes.append((F.size(old_name) > 0) & ~F.array_contains(old_name, F.col(new_name)))

    stored = stored.groupBy(*IDENTITY).agg(*old_values)
    pairs = repeats.select(*IDENTITY, *new_values).join(stored, [*IDENTITY])
    count = pairs.where(reduce(operator.or_, changes)).count()
    if count:
        yield changed_values_warning(file.name, count)
