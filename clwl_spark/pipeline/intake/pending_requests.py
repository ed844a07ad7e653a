"""What new messages ask for, read within this process: no stream has to start for it.

Most batches are read so before a stream would have seen their first message.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from clwl_spark.delta.commits import unreadable
from clwl_spark.delta.lake import Lake
from clwl_spark.delta.local_tables import new_files
from clwl_spark.errors import SplitError
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.pipeline.intake.by_arrow import requests_of
from clwl_spark.pipeline.intake.requests import Requests
from clwl_spark.pipeline.intake.splits import Split
from clwl_spark.pipeline.ledger.run_record import Run
from clwl_spark.pipeline.ledger.source_offsets import newest, taken_before
from clwl_spark.snapshots.catalog import Pin
from clwl_spark.spark.parallel import cores, has_all_cores
from clwl_spark.tables import MESSAGES

FEW_MESSAGES: Final = 200_000
"""So many are read here even if other machines could do it."""
FEW_REQUESTS: Final = 100_000
"""More distinct ones are left to Spark, whoever has found them."""


def few_requests(lake: Lake, run: Run) -> list[Request] | None:
    """The distinct requests of the messages that no batch before the run's has taken.

    Args:
        lake: the lake.
        run: a run that has begun.

    Returns:
        The requests in order; None where there are many, or messages for more cores than this
        process has, or only a stream can tell.
    """
    is_plain = lake.backend.shows_files and not (run.resumed or run.is_by_key or lake.left_out)
    if not is_plain or unreadable(lake.path(MESSAGES.name), MESSAGES):
        return None
    before, upto = taken_before(lake, run), newest(lake)
    if before is None or upto is None or before.table_id not in ("", upto.table_id):
        return None
    files = new_files(lake.path(MESSAGES.name), before.version, upto.version)
    if files is None:
        return None
    if sum(rows for _, rows in files.appended) > FEW_MESSAGES and not has_all_cores(lake.spark):
        return None
    splits = [Split(path, 0, rows) for path, rows in files.appended]
    try:
        return _distinct(splits, run.pins, cores(lake.spark))
    except (SplitError, OSError):
        return None


def _distinct(splits: Sequence[Split], pins: Sequence[Pin], threads: int) -> list[Request] | None:
    """The distinct requests of splits in order; None where they are many."""
    requests = Requests.under(pins)
    numbers: set[int] = set()
    with ThreadPoolExecutor(threads) as pool:
        for of_split in pool.map(partial(_requests, requests), splits):
            numbers |= of_split
            if len(numbers) > FEW_REQUESTS:
                pool.shutdown(cancel_futures=True)
                return None
    return sorted(requests.of(numbers), key=lambda x: x.in_order)


def _requests(requests: Requests, split: Split) -> set[int]:
    return requests_of([split], requests)
