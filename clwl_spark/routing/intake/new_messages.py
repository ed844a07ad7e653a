"""The stream of the messages that a run of Spark's takes, whatever commit brought them."""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.history import commits_after
from clwl_spark.delta.lake import Lake
from clwl_spark.routing.ledger.run_record import Run
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import require

_KEY: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID)


def needs_keys(lake: Lake, run: Run) -> bool:
    """Whether the run's stream would pass over new rows, of a MERGE or an overwrite.

    Args:
        lake: the lake.
        run: commits up to its `upto` are looked at; all new ones where that is not known.
    """
    if run.is_by_key or run.taken is None or run.taken.version < 0:
        return False
    upto = None if run.upto is None else run.upto.version
    return any(
        x.hides_rows for x in commits_after(lake, MESSAGES.name, run.taken.version, upto) or ()
    )


def new_messages(lake: Lake, run: Run) -> DataFrame:
    """A stream for the run's checkpoint. Grain: one row a message.

    By key, its first batch is the whole table without the keys of the version that was routed
    last: the same rows whenever it is tried, whatever a killed run has written since.
    """
    if run.taken is None or not run.begins_checkpoint:
        return lake.stream(MESSAGES.name)
    if not run.is_by_key:
        return lake.stream(MESSAGES.name, run.taken.version)
    before = require(lake.frame_as_of(MESSAGES.name, run.taken.version), MESSAGES)
    routed = before.select(*(F.col(x).alias(f"routed_{x}") for x in _KEY))
    is_same = [F.col(x).eqNullSafe(F.col(f"routed_{x}")) for x in _KEY]
    return lake.stream(MESSAGES.name).join(routed, is_same, "left_anti")
