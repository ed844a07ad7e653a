"""Find two exports of the same puts among the files of one delivery.

The parts of one export can have some equal rows, if their times are whole seconds. Two exports have
mostly equal rows, each as often as the other. Their puts would count twice, unless they have
message IDs and agree about them.

Source: CONTRACT, "Feeds".
"""

import re
from collections import Counter
from collections.abc import Mapping
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.distinctions import DETAILS
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id
from clwl_spark.lakehouse.load.feeds.model import Delivery
from clwl_spark.lakehouse.load.model import LoadFile, share_a_period
from clwl_spark.lakehouse.load.remote_puts import FILE_SHIFT
from clwl_spark.routing.intake.numbering import PROPERTIES
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LINE
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import SECOND

_VALUES: Final = (*IDENTITY, *DETAILS, KEPT_VALUES)
_FILE: Final = "file_number"
_EXPORT: Final = "export"
_PART_NUMBER: Final = re.compile(r"(?<=/part-)(?:[mr]-)?\d+(?=[^/]*$)|c\d{3}(?=\.[^/]*$)")
"""Spark and Hadoop number the parts of one export, and may deal its rows out among them."""
_ENOUGH_ROWS: Final = 10
"""Fewer equal rows can be chance, unless they are also most rows of the larger file."""


def describe_second_export(delivery: Delivery) -> str:
    """Describe two files whose common puts would count twice; return '' if there are none."""
    files = {number: file for number, file in delivery.files.items() if file.times}
    export_of = _number_exports(files)
    if not (share_a_period(files.values()) and len(set(export_of.values())) > 1):
        return ""
    sizes: Counter[int] = Counter()
    for number, file in files.items():
        sizes[export_of[number]] += file.counts.get(MESSAGES.name, 0)

    schema = f"{_FILE} bigint, {_EXPORT} bigint"
    exports = frame_from_rows(delivery.puts.sparkSession, list(export_of.items()), schema)
    numbered = delivery.puts.withColumn(_FILE, F.shiftright(LINE, FILE_SHIFT))
    puts = numbered.join(broadcast(exports), _FILE)
    # Count the rows that two exports have equally often, and those of them that have an ID.
    copies = puts.groupBy(*_VALUES, _EXPORT).agg(F.count(F.lit(1)).alias("copies"))
    rows = copies.groupBy(*_VALUES, "copies").agg(
        F.min(_EXPORT).alias("one"), F.max(_EXPORT).alias("other")
    )
    pairs = rows.where(F.col("one") != F.col("other")).groupBy("one", "other")
    identified = F.when(has_message_id(), F.col("copies")).otherwise(0)
    totals = pairs.agg(F.sum("copies"), F.sum(identified)).collect()

    for one, other, equal, with_id in sorted(totals):
        smaller, larger = sorted((sizes[one], sizes[other]))
        if equal <= max(smaller / 2, 1) or equal < min(_ENOUGH_ROWS, larger / 2):
            continue
        if with_id < equal or _has_corrections(puts.where(F.col(_EXPORT).isin(one, other))):
            return (
                f"{files[one].name} and {files[other].name} have {equal:,} equal rows, like two "
                "exports of the same puts, so nothing was loaded. Remove the older export. If they "
                "are other puts, specify --keep-repeated"
            )
    return ""


def _number_exports(files: Mapping[int, LoadFile]) -> dict[int, int]:
    """Return, by file number, the number of the first file of the same export."""
    first_files: dict[str, int] = {}
    return {
        number: first_files.setdefault(_PART_NUMBER.sub("", f"/{file.name}"), number)
        for number, file in files.items()
    }


def _has_corrections(puts: DataFrame) -> bool:
    """Return whether two exports each have an ID once, but with another object, time or value."""
    time = F.unix_micros(c.PUT_TIME)
    is_in_both = (F.count(F.lit(1)) == 2) & (F.min(_EXPORT) != F.max(_EXPORT))  # noqa: PLR2004
    values = F.xxhash64(c.OBJECT_NAME, *PROPERTIES)
    differs = (F.min(values) != F.max(values)) | (F.max(time) - F.min(time) >= SECOND)
    by_id = puts.where(has_message_id()).groupBy(c.QMGR, c.MESSAGE_ID)
    return not by_id.agg((is_in_both & differs).alias("changed")).where("changed").isEmpty()
