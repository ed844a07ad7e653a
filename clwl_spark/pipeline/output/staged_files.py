"""Append many rows of the embedded engine by committing the Parquet files that it writes.

`Lake.append` reads such files back so that delta-rs can check and write them again, which takes
three times as long.
"""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.local_writes import takes_spark
from clwl_spark.delta.protocol import Transaction
from clwl_spark.pipeline.output.outcome_files import described
from clwl_spark.spark.embedded import new_scratch_folder, scratch_released
from clwl_spark.storage.files import copy_into
from clwl_spark.tables import Table


def append_staged(lake: Lake, table: Table, rows: DataFrame, once: Transaction) -> None:
    """Append rows exactly once. The caller guarantees the CHECKs that the contract declares.

    On Spark, and for a table that a user has altered, this is `Lake.append`.
    """
    if not lake.is_embedded or takes_spark(lake.path(table.name), table):
        lake.append(table.name, rows, once)
        return
    if lake.has_transaction(table.name, once):
        return
    with scratch_released():
        folder = new_scratch_folder(lake.spark)
        typed = rows.select(*(F.col(x.name).cast(x.dataType).alias(x.name) for x in table.schema))
        # Sail's Arrow schema declares string views, which pyarrow cannot filter.
        writer = typed.write.option("skip_arrow_metadata", "true")
        writer.option("allow_single_file_parallelism", "false").parquet(str(folder))
        files = [described(x) for x in sorted(folder.glob("*.parquet"))]
        for file in files:
            copy_into(lake.path(table.name), folder / file.name)
        lake.add_files(table.name, files, once)
