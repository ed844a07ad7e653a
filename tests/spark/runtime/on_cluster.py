"""A program: routes lakes on a cluster, one after the other in one session.

`on_cluster.py MASTER ENGINE=LAKE ...` prints a JSON list of what each run came to.
"""

import json
import sys

from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.local import spark_session

if __name__ == "__main__":
    master, *asked = sys.argv[1:]
    workers = {"spark.executor.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"}
    with spark_session({**SMALL_WORK, **workers, "spark.master": master}) as spark:
        runs = []
        for engine, lake in (x.split("=", 1) for x in asked):
            run = route(Lake(spark, lake), RouteOptions(engine=engine, state_partitions=2))
            runs.append({"engine": run.engine, "rejected": run.rejected})
    json.dump(runs, sys.stdout)
