"""Routes a lake in a process of its own, and kills it, its group or one of its workers at a point.

Usage: killed_run.py LAKE POINT ENGINE [VICTIM [WORKERS [HOPS]]], where POINT is `after:TABLE`
(that table's commit), seconds from the start of routing, or `never`; VICTIM is `group` (JVM and
workers too), `parent` (this process alone) or `worker` (another process of the group); and WORKERS
is `workers` where worker processes route however few messages there are.
"""

import os
import random
import signal
import sys
import threading
from functools import partial
from pathlib import Path

from clwl_spark.errors import WorkerLostError
from clwl_spark.lakehouse.backlogs.release import release_backlogs
from clwl_spark.lakehouse.route.engines import embedded
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.embedded import embedded_session
from clwl_spark.spark.local import spark_session
from support.kills.writes import watching_writes

SPARK = {**SMALL_WORK, "spark.master": "local[2]", "spark.sql.shuffle.partitions": "2"}
NEVER = "never"


def kill(victim: str) -> None:
    """Leave processes no time for anything."""
    if victim == "group":
        os.killpg(os.getpgrp(), signal.SIGKILL)
    elif victim == "parent":
        os.kill(os.getpid(), signal.SIGKILL)
    elif others := _others_of_group():
        os.kill(random.choice(others), signal.SIGKILL)


def _others_of_group() -> list[int]:
    """Processes of this one's group, but for itself."""
    numbers = [int(x.name) for x in Path("/proc").iterdir() if x.name.isdecimal()]
    return [x for x in numbers if x != os.getpid() and _group_of(x) == os.getpgrp()]


def _group_of(process: int) -> int:
    try:
        return os.getpgid(process)
    except ProcessLookupError:
        return 0


def main(
    root: str, point: str, engine: str, victim: str = "group", workers: str = "", hops: str = "0"
) -> None:
    """Route, and be killed; at the end, if not before."""
    if workers:
        embedded.HERE_ROWS = 0
    happens = partial(kill, victim)

    def after_write(_lake: Lake, table: str) -> None:
        if point == f"after:{table}":
            happens()

    session = embedded_session() if engine == "embedded" else spark_session(SPARK)
    with session as spark, watching_writes(after=after_write):
        if point != NEVER and not point.startswith("after:"):
            timer = threading.Timer(float(point), happens)
            timer.daemon = True
            timer.start()
        try:
            route(
                Lake(spark, root), RouteOptions(state_partitions=3, engine=engine, hops=int(hops))
            )
            release_backlogs(Lake(spark, root))
        except WorkerLostError as error:
            sys.exit(str(error))
        if point != NEVER and victim != "worker":
            happens()


if __name__ == "__main__":
    main(*sys.argv[1:])
