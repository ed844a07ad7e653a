"""Recognise an ingest that only repeats one made by an earlier release.

Each release stores more of the same files. A snapshot that routing has used cannot take the
additions, but repeating its ingest must still succeed.
"""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.mq.attributes import Role, columns_of, default_of
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.pipeline.snapshots.write import first_used
from clwl_spark.snapshots.inspection import Inspection, inspect
from clwl_spark.tables import (
    APPLICATION_STATUS,
    CAPTURES,
    DEFINITIONS,
    LISTENERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_MANAGERS,
)
from clwl_spark.tables import columns as c

_INFORMATIVE: Final[tuple[str, ...]] = (
    c.QUEUES_COMPLETE, c.DEADQ, c.TRIGGERED, c.UNIFORM_CLUSTER, c.CLWLEXIT, c.CHADEXIT, c.PSMODE,
    c.PSCLUS, c.PARENT, c.MSGEXIT, c.USEDLQ, c.QGET, c.QSCOPE, c.MCAST,
)  # fmt: skip
"""Columns of release 1.1 that may have any value."""
_REDIRECTING: Final = (c.SQQMNAME, c.IGQ, c.TARGTYPE, c.STREAMQ, c.STRMQOS, c.WILDCARD)
"""Columns of release 1.1 in which any value but the default is a change."""
_AFTER_1_1: Final = tuple(
    x.name for x in (MESSAGE_CHANNEL_STATUS, LISTENERS, CAPTURES, DEFINITIONS)
)


def as_repeat(lake: Lake, snapshot_id: str, inspection: Inspection) -> Inspection | None:
    """Return an inspection without changes, if the ingest only adds what is newly stored.

    The result is None unless the snapshot is from an earlier release and routing has used it.
    """
    if not inspection.changed_content or not first_used(lake, frozenset([snapshot_id])):
        return None
    frames = {**inspection.frames}
    later = {x: lake.in_memory(x, c.SNAPSHOT_ID, [snapshot_id]) for x in _AFTER_1_1}
    if not any(x.num_rows for x in later.values()):
        frames = {x: _as_in_1_1(x, rows) for x, rows in frames.items() if x not in _AFTER_1_1}
    elif CHLAUTH in later[DEFINITIONS.name][c.KIND].to_pylist():
        return None
    else:
        for table, column in ((DEFINITIONS.name, c.KIND), (CAPTURES.name, c.SUBJECT)):
            if table in frames:
                frames[table] = frames[table].where(F.lower(column) != CHLAUTH)
    stored = lake.in_memory(QUEUE_MANAGERS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    if all(x.get(c.QUEUES_COMPLETE) is None for x in stored):
        frames = {name: _as_in_1_0(name, x) for name, x in frames.items()}
    repeat = inspect(lake, [snapshot_id], frames)
    return None if repeat.changed_content else repeat


def _as_in_1_1(table: str, frame: DataFrame) -> DataFrame:
    return frame.drop(*added) if (added := columns_of(table, Role.DELIVERY)) else frame


def _as_in_1_0(table: str, frame: DataFrame) -> DataFrame:
    if table == APPLICATION_STATUS.name:
        return frame.limit(0)
    if table == MESSAGE_CHANNELS.name:
        frame = frame.where(F.col(c.CHLTYPE).isin("SDR", "SVR"))
    present: list[str] = [x for x in _REDIRECTING if x in frame.columns]
    columns = {x: F.when(F.col(x) != default_of(table, x), F.col(x)) for x in present}
    return (frame.withColumns(columns) if columns else frame).drop(*_INFORMATIVE)
