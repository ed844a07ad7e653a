"""What the parts of a batch come to together, wherever they were packed and routed."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime
from itertools import chain

import pyarrow as pa
from pyarrow.dataset import Dataset, dataset

from clwl_spark.mq.algorithm.request import Request
from clwl_spark.pipeline.engines.tasks import (
    PackResult,
    RouteResult,
)
from clwl_spark.pipeline.intake.by_arrow import SPLIT_ROW, duplicate_rows
from clwl_spark.pipeline.intake.splits import Split
from clwl_spark.routing.intake.blocks import BLOCK_ROWS, PAYLOAD, from_ipc
from clwl_spark.routing.plans.plan_maker import by_plan_id
from clwl_spark.tables import REJECTED_MESSAGES
from clwl_spark.tables import columns as c


def memories_of(routed: Iterable[RouteResult]) -> dict[str, bytes]:
    """What the queue managers that routed remember after it, by their names."""
    return {qmgr: memory for one in routed for qmgr, memory in one.memories.items()}


def rejected_of(
    packed: Iterable[PackResult], routed: Iterable[RouteResult], at: datetime, file: str
) -> Dataset:
    """Rows of `rejected_messages`, in a temporary file: they may be all of a batch."""
    wanted = REJECTED_MESSAGES.arrow(REJECTED_MESSAGES.names)
    moment = pa.scalar(at, pa.timestamp("us", "UTC"))
    unfit = (from_ipc(x.stored.read()[PAYLOAD]) for one in packed for x in one.rejected)
    with pa.ipc.new_file(file, wanted, options=pa.ipc.IpcWriteOptions(compression="lz4")) as writer:
        for rows in chain(unfit, _duplicates_of(routed)):
            dated = rows.append_column(c.REJECTED_AT, pa.repeat(moment, rows.num_rows))
            writer.write_table(dated.select(wanted.names).cast(wanted), BLOCK_ROWS)
    return dataset(file, format="ipc")


def _duplicates_of(routed: Iterable[RouteResult]) -> Iterator[pa.Table]:
    """(duplicates,) The messages that are set aside because they were routed before, by split."""
    rows: dict[str, list[pa.Table]] = defaultdict(list)
    for one in routed:
        for split, tables in one.duplicates.items():
            rows[split] += tables
    for split, tables in sorted(rows.items()):
        yield from duplicate_rows(Split.named(split), pa.concat_tables(tables)[SPLIT_ROW])


def distinct_requests(packed: Iterable[PackResult]) -> dict[int, Request]:
    """The distinct requests by plan_id.

    Raises:
        LakeStateError: two of them have one id.
    """
    requests = by_plan_id(x for one in packed for x in one.requests)
    return dict(sorted(requests.items()))
