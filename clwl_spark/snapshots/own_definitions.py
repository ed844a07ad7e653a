"""Give an object's owner its own definition, where the default view has a repository's value.

A DEFINE that omits an attribute has MQ's default. If a full repository has cached another value,
the other queue managers route by that, but the owner does not. Source: SEMANTICS S2.
"""

from operator import itemgetter

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import OBJECT_TABLES
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER
from clwl_spark.snapshots.default_view import CACHED_MARK, COMPARED, cached_columns
from clwl_spark.snapshots.qmgr_rows import as_displayed, is_self_display
from clwl_spark.snapshots.table_source import collect_column
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import TABLES
from clwl_spark.tables import columns as c


def with_own_definitions(table: str, rows: pa.Table) -> pa.Table:
    """Add or correct the owner's view of each object whose definition has cached values."""
    if table not in COMPARED:
        return rows
    marked = rows.filter(pc.match_substring(rows[c.SOURCE], CACHED_MARK))
    if not marked.num_rows:
        return rows

    name_column = OBJECT_TABLES[table].name
    instance_key = itemgetter(c.SNAPSHOT_ID, c.QMGR, name_column, c.CLUSTER)
    is_owners_view = pc.field(c.OBSERVER) == pc.field(c.QMGR)
    is_affected = is_owners_view & pc.field(name_column).isin(marked[name_column].unique())
    owner_rows = {instance_key(row): row for row in rows.filter(is_affected).to_pylist()}
    for definition in marked.filter(pc.field(c.OBSERVER) == DEFAULT_OBSERVER).to_pylist():
        row = owner_rows.get(instance_key(definition), definition)
        # A cached value gives way to what the owner displayed, or else to null: MQ's default.
        displayed = as_displayed(table, row) if is_self_display(row) else {}
        own_values = {column: displayed.get(column) for column in cached_columns(definition)}
        owner_rows[instance_key(row)] = row | own_values | {c.OBSERVER: row[c.QMGR]}
    corrected = pa.Table.from_pylist(list(owner_rows.values()), rows.schema)
    return pa.concat_tables([rows.filter(~is_affected), corrected])


def frame_with_own_definitions(table: str, rows: DataFrame) -> DataFrame:
    """Apply `with_own_definitions` to a large table, collecting only the few affected rows."""
    if table not in COMPARED:
        return rows
    name = OBJECT_TABLES[table].name
    marked = collect_column(rows.where(F.col(c.SOURCE).contains(CACHED_MARK)), name)
    if not marked:
        return rows
    is_affected = F.col(name).isin(sorted(set(marked)))
    affected = to_arrow(rows.where(is_affected)).cast(TABLES[table].arrow(rows.columns))
    corrected = frame_from_arrow(rows.sparkSession, with_own_definitions(table, affected))
    return rows.where(~is_affected).unionByName(corrected)
