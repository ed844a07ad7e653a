"""Find an input in which nearly every row occurs several times, as after a faulty join.

Equal rows without a message ID are separate puts, and a busy sender with coarse times has many. But
their numbers vary by chance, or the sender is *steady*: the next tick of its clock has the same
rows again. A join multiplies all rows by one factor instead.

Only a sample of whole seconds is read, so nothing is shuffled, and equal rows stay together.

Source: CONTRACT, "Multiplied rows".
"""

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.overlap import MESSAGE, lacks_message_id
from clwl_spark.lakehouse.load.model import FileOptions, LoadFile, LoadWarning, Overlap
from clwl_spark.lakehouse.load.remote_puts import puts_of
from clwl_spark.lakehouse.load.spool import as_codes, table_slices
from clwl_spark.lakehouse.load.tabular.series import Series
from clwl_spark.routing.intake.numbering import MOST_TIMES, PROPERTIES
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import HOUR, MINUTE, SECOND, to_epoch_micros

_VALUES: Final = (*MESSAGE, c.OBJECT_QMGR, c.PUT_SEQ, *PROPERTIES)
_COLUMNS: Final = (c.PUT_TIME, *_VALUES)
_NEARLY_ALL: Final = 0.9
_FEWEST_ALIKE: Final = 5
"""Fewer distinct rows can occur equally often by chance."""
_FEWEST_DIVISIBLE: Final = 20
"""The same for rows whose numbers only have a common factor."""
_BUSY_FROM: Final = {
    **dict.fromkeys((SECOND // 1000, SECOND // 100, SECOND // 10, SECOND), 2),
    MINUTE: 5,
    **dict.fromkeys((5 * MINUTE, 10 * MINUTE, 15 * MINUTE, 30 * MINUTE, HOUR), 10),
}
"""The ticks of coarse clocks, each with the fewest puts in a tick that make a sender busy."""
_STRIDES: Final = (1, 7, 53, 211, 1_009, 10_007)
"""One second in so many is judged. They are primes, so that no schedule keeps missing them."""
_JUDGED_ROWS: Final = 5_000
_MOST_ROWS: Final = 200_000


def factor_of_frame(puts: DataFrame, rows: int) -> int:
    """Return how many times nearly all of a DataFrame's `rows` occur; 1 if they do not repeat."""
    if rows < 2 * _FEWEST_ALIKE:
        return 1
    stride = _stride(rows)
    second = F.floor(F.unix_micros(c.PUT_TIME) / SECOND)
    sample = puts.where(F.pmod(second, F.lit(stride)).isin(_sampled_seconds(stride)))
    return _factor(to_arrow(sample.select(*_COLUMNS).limit(_MOST_ROWS)), stride)


def factor_of_tables(tables: Sequence[pa.Table]) -> int:
    """Do the same for the rows of `messages` that this process holds."""
    stride = _stride(sum(table.num_rows for table in tables))
    parts = [MESSAGES.arrow(_COLUMNS).empty_table()]
    for table in tables:
        for _, part in table_slices(table.select(_COLUMNS)):
            seconds = part[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy() // SECOND
            parts.append(part.filter(np.isin(seconds % stride, _sampled_seconds(stride))))
    return _factor(pa.concat_tables(parts), stride)


def factor_of_series(parts: Iterable[tuple[pa.Table, Sequence[Series]]]) -> int:
    """Do the same for rows that are series, given their first puts.

    The puts that they expand to cannot show it, because each gets a message ID of its own.
    """
    tables = []
    for first_puts, series in parts:
        shapes = pa.array((str(each._replace(number=0)) for each in series), pa.string())
        values = pc.binary_join_element_wise(first_puts[KEPT_VALUES].fill_null(""), shapes, " ")
        position = first_puts.schema.get_field_index(KEPT_VALUES)
        tables.append(first_puts.set_column(position, KEPT_VALUES, values))
    return factor_of_tables(tables)


def is_unstated(factor: int, equal_puts: int) -> bool:
    """Return whether the setting `equal_puts` does not explain a factor."""
    return equal_puts % factor != 0


def note_multiplied(files: Sequence[LoadFile], options: FileOptions) -> None:
    """Add a doubt to each table of puts whose rows are multiplied, unless the user has stated it.

    The files that the executors have read share a DataFrame, so they are judged together.
    """
    if options.keep_repeated:
        return
    tables = [file for file in files if file.fields and file.counts.get(MESSAGES.name)]
    remote = [file for file in tables if file.remote]
    remote_rows = sum(file.counts[MESSAGES.name] for file in remote)
    remote_factor = factor_of_frame(puts_of(remote), remote_rows) if remote else 1
    for file in tables:
        if file.remote:
            factor = remote_factor
        elif file.has_distinct_put_seq:
            factor = 1
        elif file.frames:
            factor = factor_of_frame(*file.frames[MESSAGES.name])
        else:
            factor = factor_of_tables([file.rows[MESSAGES.name]])
        factor = max(factor, file.series_factor)
        if file.times and is_unstated(factor, options.equal_puts):
            first, last = map(to_epoch_micros, file.times)
            rows = file.counts[MESSAGES.name]
            file.doubts.append(Overlap(LoadProblem.MULTIPLIED, (), str(factor), rows, first, last))
            why = f"nearly every row occurs {factor} times, which gives the doubt REPEATED_PUTS"
            file.warnings.append(LoadWarning(file.name, 0, why))


def _stride(rows: int) -> int:
    return next((stride for stride in _STRIDES if rows <= stride * _JUDGED_ROWS), _STRIDES[-1])


def _sampled_seconds(stride: int) -> list[int]:
    """Return the remainders of the judged seconds, and of those that are one tick later."""
    return sorted({tick // SECOND % stride for tick in _BUSY_FROM})


def _factor(sample: pa.Table, stride: int) -> int:
    """Return the greatest number that divides the copies of nearly all distinct rows."""
    if sample.num_rows < 2 * _FEWEST_ALIKE:
        return 1
    rows = _distinct_rows(sample)
    judged = rows[rows["time"] // SECOND % stride == 0]
    copies = judged["copies"]
    if len(copies) < _FEWEST_ALIKE:
        return 1

    commonest = int(copies.mode().min())
    is_alike = (copies == commonest).mean() >= _NEARLY_ALL
    if commonest == 1 or not (is_alike or len(copies) >= _FEWEST_DIVISIBLE):
        return 1
    if 2 * _count_steady(judged, rows) >= len(judged):
        return 1
    divisors = (number for number in range(commonest, 0, -1) if commonest % number == 0)
    return next(number for number in divisors if (copies % number == 0).mean() >= _NEARLY_ALL)


def _distinct_rows(sample: pa.Table) -> pd.DataFrame:
    """Return the `time`, a number for the other `values`, and the `copies` of each distinct row."""
    cells = pd.DataFrame(as_codes(sample, _VALUES))
    cells["values"] = cells.groupby([*_VALUES]).ngroup()
    cells["time"] = sample[c.PUT_TIME].cast(pa.int64()).fill_null(0).to_numpy()
    # The copies of a put that its message ID identifies count once anyway.
    times_of_id = cells.groupby([*MESSAGE])["time"].transform("nunique")
    is_merged = (times_of_id <= MOST_TIMES) & ~lacks_message_id(sample) & cells.duplicated()
    return cells[~is_merged].groupby(["values", "time"]).size().reset_index(name="copies")


def _count_steady(judged: pd.DataFrame, rows: pd.DataFrame) -> int:
    """Count the `judged` rows that occur equally often one tick later, for the likeliest tick."""
    counts = []
    for tick, fewest in _BUSY_FROM.items():
        busy = judged[(judged["time"] % tick == 0) & (judged["copies"] >= fewest)]
        counts.append(len(busy.assign(time=busy["time"] + tick).merge(rows)))
    return max(counts)
