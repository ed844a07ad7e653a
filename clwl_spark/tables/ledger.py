"""The ledger: one Delta table that holds the rows of the small bookkeeping tables."""

from typing import Final

from clwl_spark.tables.declare import Column, Table, text

KIND: Final = "kind"
ENTRY: Final = "entry"
CELLS: Final = "cells"
COMMIT: Final = "commit_number"

LEDGER: Final = Table(
    "_clwl_ledger",
    "One row per row that was added to a bookkeeping table, such as runs, or deleted from it",
    (
        text(KIND, "Name of the bookkeeping table"),
        Column(ENTRY, "bigint", "ID of that table's row"),
        text(CELLS, "The row as JSON; null = the row with this ID is deleted"),
        Column(COMMIT, "bigint", "Number of the ledger's commit that wrote this"),
    ),
    # Statistics would quote a row in the Delta log, where it outlives its deletion.
    skipped_by=(KIND,),
)
OWN_PREFIX: Final = "_clwl_"
PLAIN_NAMES: Final = "plain_table_names"
"""The property of a lake whose internal tables have no OWN_PREFIX. Not every store can rename."""

NEEDS_LEDGER: Final = {"clwl.ledger": LEDGER.name}
"""A Delta property of `snapshots`. It shows that a missing ledger was lost."""
