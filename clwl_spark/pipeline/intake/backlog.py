"""The number of messages that are waiting to be routed."""

import tempfile
from pathlib import Path

from pyspark.sql import functions as F

from clwl_spark.delta.history import commits_after
from clwl_spark.delta.lake import Lake
from clwl_spark.errors import InputError
from clwl_spark.pipeline.intake.pending_messages import pending_messages
from clwl_spark.pipeline.ledger.run_record import NOTHING
from clwl_spark.pipeline.ledger.runs import DONE, begin
from clwl_spark.pipeline.ledger.source_offsets import taken_before
from clwl_spark.tables import MESSAGES, ROUTER_MEMORY, RUNS
from clwl_spark.tables import columns as c


def count_backlog(lake: Lake) -> int | None:
    """Count the messages that the next run would take; None if that is unknown."""
    if not lake.exists(MESSAGES.name):
        return None
    try:
        if not lake.exists(RUNS.name):
            count: int | None = lake.read(MESSAGES.name).count()
        elif not lake.exists(ROUTER_MEMORY.name):
            count = _pending_in_format_1(lake)
        else:
            count = _pending_here(lake) if lake.is_here else None
            if count is None:  # with deletion vectors, for example, the files do not tell
                count = _pending_by_history(lake)
    except InputError:
        return None  # the next run says why
    return count


def _pending_in_format_1(lake: Lake) -> int:
    """Only Spark's checkpoint has the position in such a lake; subtract the runs' messages."""
    done = lake.read(RUNS.name).where(F.col(c.STATUS) == DONE)
    ((taken,),) = done.agg(F.sum("messages")).collect()
    return max(0, lake.read(MESSAGES.name).count() - int(taken or 0))


def _pending_here(lake: Lake) -> int | None:
    with tempfile.TemporaryDirectory(prefix="clwl-backlog-") as scratch:
        pending = pending_messages(lake, begin(lake), Path(scratch))
    return None if pending is None else pending.rows


def _pending_by_history(lake: Lake) -> int | None:
    """The rows that writers say they have added since the last run."""
    taken = taken_before(lake, begin(lake))
    if taken is None:
        return None
    if taken.version == NOTHING:
        return lake.read(MESSAGES.name).count()
    since = commits_after(lake, MESSAGES.name, taken.version)
    counts = [None] if since is None else [x.new_rows for x in since]
    return None if None in counts else sum(filter(None, counts))
