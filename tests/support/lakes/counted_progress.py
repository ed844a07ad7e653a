"""The progress of a lake's messages, from its counts and from its detail."""

from collections import Counter

import duckdb

from clwl_spark.lakehouse.views.definitions import required_tables, required_views
from support.lakes.lake_rows import stored_rows


def progress_of(lake):
    """Count a lake's messages by progress, and check that the counts agree with the detail."""
    detail = Counter()
    for row in lake.view("final_dispositions").collect():
        detail[row.progress, row.final_qmgr] += row.copies
    counted = Counter()
    totals = Counter()
    for row in lake.view("traffic").collect():
        counted[row.progress, row.final_qmgr] += row.messages
        totals[row.progress] += row.messages
    assert counted == detail
    return totals


def stored_progress(folder):
    """Do the same count in DuckDB, which reads the stored counts as they are."""
    query = "SELECT progress, sum(messages) FROM traffic GROUP BY progress"
    with duckdb.connect() as database:
        for table in required_tables(query):
            database.register(table, stored_rows(folder, table))
        for view in required_views(query):
            database.execute(f"CREATE TEMP VIEW {view.name} AS {view.sql}")
        return dict(database.execute(query).fetchall())
