"""Let Spark convert the commonest text, which saves a pass through Python.

Each function takes only spellings that `cells` reads in the same way, and gives null for others.
"""

from typing import Final
from zoneinfo import ZoneInfo

import pyarrow as pa
from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.tables.normalize.spellings import NAME, PADDING
from clwl_spark.tables.portable import try_cast
from clwl_spark.tables.puts.values import QUOTES, cells_as_text, cells_matching

_LOCAL_TIME: Final = (
    "^[12][0-9]{3}-[0-9]{2}-[0-9]{2}[T ](?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]"
    "(?:[.][0-9]{1,9})?"
)
_INSTANT: Final = _LOCAL_TIME + r"(?:Z|[+-](?:0[0-9]|1[0-4])(?::?[0-5][0-9])?)\z"
_QUOTED_NAME: Final = (
    f"^=?[{QUOTES}][{PADDING}]*({NAME[1:-1]})?[{PADDING}]*[{QUOTES}]?[{PADDING}]*$"
)


def are_instants(sample: pa.ChunkedArray) -> bool:
    """Return whether a sample has values, and all are ISO 8601 text with an offset."""
    if not (pa.types.is_string(sample.type) or pa.types.is_large_string(sample.type)):
        return False
    texts = cells_as_text(sample.combine_chunks()).drop_null()
    return bool(0 < len(texts) == cells_matching(texts, _INSTANT).true_count)


def parse_iso_times(texts: Column, zone: ZoneInfo | None = None) -> Column:
    """Parse ISO 8601 text with an offset and, if there is a `zone`, without one."""
    complete = F.when(texts.rlike(_INSTANT), texts)
    if zone:
        complete = complete.when(
            texts.rlike(_LOCAL_TIME + r"\z"), F.concat(texts, F.lit(f" {zone.key}"))
        )
    return try_cast(complete, "timestamp")


def parse_hex(texts: Column) -> Column:
    """Parse IDs that have only pairs of hexadecimal digits."""
    return F.when(texts.rlike(r"^[0-9A-Fa-f]+\z") & (F.length(texts) % 2 == 0), F.unhex(texts))


def unquoted(texts: Column) -> Column:
    """Remove the quotes around a name or an option. Other text stays as it is."""
    inner = F.regexp_replace(texts, _QUOTED_NAME, "$1")
    return F.when(may_be_quoted(texts), inner).otherwise(texts)


def may_be_quoted(texts: Column) -> Column:
    """True where a text starts as a quoted one does. This is much cheaper than a pattern."""
    return F.substring(texts, 1, 1).isin(*QUOTES, "=")
