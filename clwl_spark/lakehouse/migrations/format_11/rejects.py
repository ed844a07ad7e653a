"""Replace the text of rejected records, which can hold a user's payload, by its hash.

The earlier version of each table has the text until `clwl maintain` deletes its files and commits.
"""

from datetime import UTC, datetime
from typing import Final

from pyspark.sql import Column
from pyspark.sql import functions as F

from clwl_spark.lakehouse.migrations.upgrade import Upgrade, rewrite
from clwl_spark.lakehouse.store.creation import delta_table
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import LOAD_PROBLEMS, LOAD_REJECTS, LOADS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import FILE, FILE_TIME, HASH, LAST_RECORD, TEXT, LoadProblem

_WITH_VALUES: Final = (LoadProblem.INVALID, LoadProblem.UNUSABLE, LoadProblem.FAILED)
"""The problems whose reason is that of a rejected record."""


def remove_texts(upgrade: Upgrade) -> None:
    """Give each rejected record a hash and a time by which it expires, and no text."""
    lake = upgrade.lake
    problems = lake.read(LOAD_PROBLEMS.name)
    has_values = F.col(c.KIND).isin([kind.value for kind in _WITH_VALUES])
    reason = F.when(has_values, _without_values()).otherwise(F.col(c.REASON))
    lake.overwrite(LOAD_PROBLEMS.name, to_arrow(problems.withColumn(c.REASON, reason)))

    if not lake.owns(LOAD_REJECTS):
        return
    rejects = lake.read(LOAD_REJECTS.name)
    if rejects.where(F.isnull(HASH)).isEmpty():
        return
    loads = lake.read_or_empty(LOADS.name)
    last_records = loads.groupBy(FILE).agg(F.max(LAST_RECORD).alias(LAST_RECORD))
    text_hash = F.when(F.col(TEXT) != "", F.sha2(TEXT, 256)).otherwise("")
    rows = rejects.join(last_records, FILE, "left").withColumns(
        {
            HASH: F.coalesce(HASH, text_hash),
            FILE_TIME: F.coalesce(FILE_TIME, LAST_RECORD, F.lit(datetime.now(UTC))),
            c.REASON: _without_values(),
        }
    )
    rows = rows.withColumn(TEXT, F.lit(None).cast("string"))
    rewrite(lake, LOAD_REJECTS, rows.select(*rejects.columns))
    upgrade.note("Replaced the text of the records in load_rejects by its hash.")


def let_logs_expire(upgrade: Upgrade) -> None:
    """Checkpoint the Delta log, whose statistics quote the least and greatest text of each file.

    Only the commits before a checkpoint are ever deleted, and this table may have too few to get
    one. A log that only Spark can reach is left to Spark, which checkpoints every tenth commit.
    """
    lake = upgrade.lake
    is_reachable = lake.owns(LOAD_REJECTS) and lake.backend.shows_files
    if is_reachable and not lake.backend.unknown_features(LOAD_REJECTS.name):
        delta_table(lake.path(LOAD_REJECTS.name)).create_checkpoint()


def _without_values() -> Column:
    """Return `reason` without what it quotes from a record. A shifted field can be a payload."""
    reason = F.regexp_replace(c.REASON, r" ?\(the file's fields are .*\)", "")
    # A quote that follows a letter is an apostrophe.
    return F.regexp_replace(reason, r"""(^|[^A-Za-z])('[^']*'|"[^"]*")""", "$1'...'")
