"""Route a lake as a job on a data platform does: register its tables in a catalog, and use that."""

import json
import sys
from pathlib import Path

import clwl_spark as cw
from clwl_spark.spark.local import spark_session

SCHEMA = "spark_catalog.mq"


def main(folder: Path) -> None:
    """Route the lake in a folder, and print the number of outcomes."""
    with spark_session() as spark:
        spark.sql(f"CREATE SCHEMA {SCHEMA}")
        for table in (x.parent for x in folder.glob("*/_delta_log")):
            spark.sql(f"CREATE TABLE {SCHEMA}.{table.name} USING delta LOCATION '{table}'")
        settings = {"checkpoints": str(folder / "_checkpoints")}
        with cw.lake(catalog=SCHEMA, spark=spark, settings=settings) as lake:
            print(json.dumps({"outcomes": lake.route(hops=0).outcomes}))


if __name__ == "__main__":
    main(Path(sys.argv[1]).absolute())
