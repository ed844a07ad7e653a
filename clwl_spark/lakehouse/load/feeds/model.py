"""What a feed delivers for a period."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import pyarrow as pa
from pyspark.sql import DataFrame

from clwl_spark.lakehouse.load.kept.columns import KeptColumn
from clwl_spark.lakehouse.load.loaded.feed_period import FeedPeriod
from clwl_spark.lakehouse.load.model import LoadFile, Overlap
from clwl_spark.lakehouse.load.tabular.file_table import LoadReject


@dataclass(frozen=True, slots=True)
class Delivery:
    """All puts of a feed for a period, from any kind of input.

    Attributes:
        puts: with the columns of `messages`, and `line` if they have an order. They must be the
            same each time that they are read.
        closes: its rows for `closed_handles`, without load_id.
        kept_types: the kept columns that it adds to the lake, or widens.
        rejects: its invalid rows.
        doubts: its puts whose local time occurs twice.
        empty_folders: folders without files, which may be misspelled.
        files: the files that it was read from, by the bits of `line` above FILE_SHIFT.
        inputs: all of its files, tables or DataFrames.
        may_have_fewer: the user states that it is right even if it lacks puts that the lake has.
        unmapped: the columns that the user states to be empty.
        equal_puts: the setting of that name.
    """

    period: FeedPeriod
    puts: DataFrame
    closes: Sequence[pa.Table | DataFrame] = ()
    kept: Sequence[KeptColumn] = ()
    kept_types: Mapping[str, str] = field(default_factory=dict)
    rejects: Sequence[LoadReject] = ()
    doubts: Sequence[Overlap] = ()
    empty_folders: Sequence[str] = ()
    files: Mapping[int, LoadFile] = field(default_factory=dict)
    inputs: Sequence[LoadFile] = ()
    may_have_fewer: bool = False
    unmapped: Sequence[str] = ()
    equal_puts: int = 1
