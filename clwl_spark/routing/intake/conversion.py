"""Convert the fields that Spark cannot read for routing, with the parsers that read files.

Routing returns an invalid row with an `error`, instead of leaving it out. So an unreadable cell
does not become null here, but a value that routing rejects.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import pick
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import DESTINATION, OPERATION, UNKNOWN_CALL
from clwl_spark.tables.puts.cells import ReadOptions, convert_fields, timestamp_reader
from clwl_spark.tables.puts.mapping import PUT_DATE, TOPIC_STRING
from clwl_spark.tables.puts.values import cells_as_text
from clwl_spark.tables.timestamps import LAST

CONVERTED: Final = "clwl_converted_"
"""The prefix of the columns that a `Conversion` adds."""
LATER_TIME: Final = "clwl_later_time"
"""The second occurrence of a local time in the hour that repeats; otherwise null."""
_TOO_LARGE: Final = pa.scalar(Decimal(2**64), pa.decimal128(20, 0))
_UNREADABLE: Final = {
    c.PUT_SEQ: _TOO_LARGE,
    c.OPEN_ID: _TOO_LARGE,
    c.MSG_LENGTH: _TOO_LARGE,
    c.PUT_TIME: pa.scalar(LAST + 1, pa.timestamp("us", "UTC")),
    c.OBJECT_TYPE: pa.scalar("UNKNOWN"),
    OPERATION: pa.scalar(UNKNOWN_CALL),
}
PARSED: Final = (c.PUT_SEQ, c.OPEN_ID, c.MSG_LENGTH, c.PUT_TIME, PUT_DATE, OPERATION)
"""The columns that only the files' parsers read in any form. Spark reads the others from text."""


@dataclass(frozen=True)
class Conversion:
    """Adds converted columns to a user's rows.

    Attributes:
        parsed: column -> field, for those that are converted as in a file.
        as_text: the same for those that Spark can read once they are text.
        sample: rows that show how the whole input writes its times.
        has_later_times: also add LATER_TIME.
    """

    parsed: Mapping[str, str]
    as_text: Mapping[str, str]
    options: ReadOptions
    sample: pa.Table
    has_later_times: bool = False

    def __call__(self, batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Add the converted columns to a partition, in `mapInArrow`."""
        for batch in batches:
            rows = pa.table(batch)
            for name, cells in self.columns(rows).items():
                rows = rows.append_column(CONVERTED + name, cells)
            yield from rows.to_batches()

    def columns(self, rows: pa.Table) -> dict[str, pa.Array]:
        """Return the converted columns of some rows. Their types do not depend on the values."""

        def all_cells(field: str) -> list[pa.Array]:
            return [*self.sample[field].chunks, *rows[field].chunks]

        clock = timestamp_reader(self.parsed, self.options, all_cells)
        values, result = convert_fields(rows, self.parsed, self.options, clock)
        columns = {
            name: cells_as_text(rows[field].combine_chunks())
            for name, field in self.as_text.items()
        }
        # A topic string supplies the object's type, too.
        names = [*self.parsed, *(DESTINATION[:2] if c.OBJECT_NAME in self.parsed else ())]
        columns |= pick(values, other_than(names, PUT_DATE, TOPIC_STRING))
        for name in columns.keys() & _UNREADABLE.keys() - self.as_text.keys():
            marker = _UNREADABLE[name]
            is_unreadable = result.unreadable.get(name, False)
            columns[name] = pc.if_else(is_unreadable, marker, columns[name].cast(marker.type))
        if self.has_later_times and result.later_times is not None:
            columns[LATER_TIME] = result.later_times
        return columns
