"""Rows of two lakes, compared whatever they lie in: a folder, or an object store."""

from collections import Counter

import pyarrow as pa
import pyarrow.compute as pc
from deltalake import DeltaTable

from clwl_spark.lakehouse.store.creation import has_log
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.spark.filesystem import access
from clwl_spark.tables import HOPS, IN_LEDGER, LEDGER, TABLES
from clwl_spark.tables.hop_view import hops_sql

OF_A_RUN = {
    "run_id",
    "router_id",
    "checkpoint",
    "started_at",
    "finished_at",
    "seconds",
    "stream",
    "worker_peak_mib",
    "messages_id",
}
"""Columns that are other ones in each run, or lake."""
OF_A_LAKE = {*OF_A_RUN, "mark", "validation_id", "judged_at", "report"}
"""Also the columns with the IDs of Delta tables, and with the ID and time of a validation."""


def table_folder(lake, table):
    """Return the folder of the Delta table that has a table's rows, in a lake of any format."""
    if has_log(f"{lake}/{table}"):
        return f"{lake}/{table}"
    return f"{lake}/{LEDGER.name if table in IN_LEDGER else Ledger().stored_name(table)}"


def stored_rows(lake, table):
    """Read a table of a lake in any format without a session. A missing table has no rows."""
    place = table_folder(lake, table)
    if table == HOPS.name and not has_log(place):
        return _joined_hops(lake)
    if not has_log(place):
        return TABLES[table].arrow(TABLES[table].names).empty_table()
    if table in IN_LEDGER and place.endswith(LEDGER.name):
        return Ledger.in_folder(str(lake)).rows(table)
    delta = DeltaTable(place, storage_options=access.delta_options(place))
    return delta.to_pyarrow_dataset().to_table()


def _joined_hops(lake):
    import duckdb  # noqa: PLC0415  (the test on Spark 3.5 imports this module, and has no DuckDB)

    database = duckdb.connect(config={"threads": 1})
    for table in ("outcomes", "paths"):
        database.register(table, stored_rows(lake, table))
    return pa.table(database.sql(hops_sql())).cast(HOPS.arrow(HOPS.names))


def rows_of(lake, table, ignored=OF_A_RUN):
    """The rows of a lake's table as text, how often each is there."""
    found = stored_rows(lake, table)
    kept = found.select([x for x in found.column_names if x not in ignored])
    return Counter(map(repr, kept.to_pylist())) if kept.num_rows < 5_000 else kept


COUNTED = (
    "status",
    "batch_id",
    "snapshots",
    "messages",
    "outcomes",
    "rejected",
    "out_of_order",
    "by_reason",
)
"""Columns of `runs` that are the same whatever routed the lake, and wherever it is."""


def unmatched_tables(left, right):
    """Return the names of the tables that only one of two lakes has."""
    return tables_of(left) ^ tables_of(right)


def differing(left, right):
    """The tables of two lakes, of other engines or places, that do not have the same rows."""
    found = unmatched_tables(left, right)
    for table in tables_of(left) & tables_of(right):
        one, other = (_comparable(str(x), table) for x in (left, right))
        if not same(one, other):
            found.add(table)
    return found


def _comparable(lake, table):
    if table != "runs":
        return rows_of(lake, table, OF_A_LAKE)
    return Counter(map(repr, stored_rows(lake, table).select(COUNTED).to_pylist()))


def same(left, right):
    """Whether two tables have the same rows; of many, sorted by their plain columns."""
    if isinstance(left, Counter):
        return left == right
    order = [(field.name, "ascending") for field in left.schema if not field.type.num_fields]
    tables = (x.take(pc.sort_indices(x, order)).combine_chunks() for x in (left, right))
    return next(tables).equals(next(tables))


def tables_of(lake):
    """Return the names of a lake's tables. In place of the ledger come its tables with rows."""
    ledger = Ledger.in_folder(str(lake))
    stored = {name for name in TABLES if has_log(f"{lake}/{name}")}
    stored |= {name for name in TABLES if has_log(f"{lake}/{ledger.stored_name(name)}")}
    if "paths" in stored:
        stored.add(HOPS.name)
    return (stored - {LEDGER.name}) | {name for name in IN_LEDGER if len(ledger.rows(name))}
