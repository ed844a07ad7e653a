"""An analyst's calls on the samples, in a catalog as on a managed platform (Linux).

The embedded engine is hidden, and only Spark may read the tables. Each call has a new session
without Delta's cached logs, except for the second `explain`. The JVM stays warm.
"""

import argparse
import json
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from day_on_spark import Meter, hide_table_files, uninstall_embedded_engine
from pyspark.sql import SparkSession
from transformation import plain_session

import clwl_spark as cw
from clwl_spark.api.open_lake import OpenLake

SAMPLES: Final = Path(__file__).resolve().parents[1] / "data/samples"
SCHEMA: Final = "spark_catalog.mq"
CALLS: Final[dict[str, Callable[[OpenLake, Path], object]]] = {
    "explain": lambda lake, _: lake.explain("SHOP1", "PARCEL.IN"),
    "what_if": lambda lake, _: lake.what_if("STOP CHANNEL(FREIGHT.DEPOT1) ON SHOP1"),
    "incident": lambda lake, _: lake.incident("PARCEL.IN", "2026-09-14T08:04Z"),
    "report": lambda lake, folder: lake.report(folder / "report"),
    "maintain": lambda lake, _: lake.maintain(),
}


def open_cold(spark: SparkSession, folder: Path) -> OpenLake:
    """Open the lake in a session that has read none of its tables."""
    spark._jvm.org.apache.spark.sql.delta.DeltaLog.clearCache()  # type: ignore[union-attr]  # noqa: SLF001
    settings = {"checkpoints": str(folder / "checkpoints")}
    return cw.lake(catalog=SCHEMA, spark=spark.newSession(), settings=settings)


def main() -> None:
    """Run a night on the samples, and print the cost of each call after it."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--calls", nargs="+", choices=list(CALLS), default=list(CALLS))
    options = parser.parse_args()
    uninstall_embedded_engine()
    hide_table_files()
    with TemporaryDirectory() as name, plain_session(name) as spark:
        folder = Path(name)
        meter = Meter(spark)
        spark.sql(f"CREATE SCHEMA {SCHEMA}")
        with open_cold(spark, folder) as lake:
            lake.daily(SAMPLES / "topology", SAMPLES / "records").raise_if_failed()
        for call in options.calls:
            with open_cold(spark, folder) as lake:
                with meter.step(call):
                    CALLS[call](lake, folder)
                if call == "explain":
                    with meter.step("explain again"):
                        CALLS[call](lake, folder)
    rows = [{"program": call, **cost} for call, cost in meter.costs.items()]
    print(json.dumps({"calls_on_spark": rows}, indent=1))


if __name__ == "__main__":
    main()
