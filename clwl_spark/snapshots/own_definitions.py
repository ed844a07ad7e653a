"""Give a queue's owner its own definition, where the default view has a repository's value.

A DEFINE that omits an attribute has MQ's default. If a full repository has cached another value,
the other queue managers route by that, but the owner does not. Source: SEMANTICS S2.
"""

from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.snapshots.default_view import CACHED_MARK, cached_columns
from clwl_spark.snapshots.qmgr_rows import as_displayed, is_self_display
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c

_INSTANCE: Final = (c.SNAPSHOT_ID, c.QMGR, c.QUEUE, c.CLUSTER)


def with_own_definitions(queues: pa.Table) -> pa.Table:
    """Add or correct the owner's view of each queue whose definition has cached values."""
    marked = queues.filter(pc.match_substring(queues[c.SOURCE], CACHED_MARK))
    if not marked.num_rows:
        return queues
    is_own = pc.field(c.OBSERVER) == pc.field(c.QMGR)
    is_affected = is_own & pc.field(c.QUEUE).isin(marked[c.QUEUE].unique())
    own = {_instance(row): row for row in queues.filter(is_affected).to_pylist()}
    for definition in marked.filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER).to_pylist():
        row = own.get(_instance(definition), definition)
        shown = as_displayed(QUEUES.name, row) if is_self_display(row) else {}
        stated = {column: shown.get(column) for column in cached_columns(definition)}
        own[_instance(row)] = row | stated | {c.OBSERVER: row[c.QMGR]}
    corrected = pa.Table.from_pylist(list(own.values()), queues.schema)
    return pa.concat_tables([queues.filter(~is_affected), corrected])


def frame_with_own_definitions(queues: DataFrame) -> DataFrame:
    """Do the same for a table that is too large for the driver. Such queues are few."""
    marked = queues.where(F.col(c.SOURCE).contains(CACHED_MARK)).select(c.QUEUE).collect()
    if not marked:
        return queues
    is_affected = F.col(c.QUEUE).isin(sorted({name for (name,) in marked}))
    affected = to_arrow(queues.where(is_affected)).cast(QUEUES.arrow(queues.columns))
    corrected = frame_from_arrow(queues.sparkSession, with_own_definitions(affected))
    return queues.where(~is_affected).unionByName(corrected)


def _instance(row: dict[str, object]) -> tuple[object, ...]:
    return tuple(row[column] for column in _INSTANCE)
