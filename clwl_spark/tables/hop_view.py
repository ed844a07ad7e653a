"""Define `hops` as the join of `outcomes` and `paths`, once for DataFrames, catalogs and DuckDB.

In the SQL, `o` is a put's outcome, and `p` a row of its path.
"""

from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import ARRIVAL, FIRST_NAMES
from clwl_spark.tables.hops import AT_SEQ, CLASS_ID, FIRST_PLAN_ID, HOP, HOPS, RENAMED

SPARK_ELEMENT: Final = "try_element_at"
DUCKDB_ELEMENT: Final = "list_extract"
"""Each engine's function for an array's element, counted from 1."""
IS_HOP_OF_PUT: Final = f"p.{c.PATH_ID} = o.{c.PATH_ID} AND o.{c.COPY_NUMBER} = 0 AND p.{HOP} > 0"
# Filters on these columns let a reader skip files of `outcomes`.
_OF_OUTCOME: Final = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, c.SNAPSHOT_ID, c.RUN_ID)


def hop_cells(element: str) -> list[str]:
    """Return the SQL for each column of `hops`, with an engine's `element` function."""
    is_first = f"p.{HOP} = 1"
    later_plan = f"coalesce({element}(o.{c.PLAN_IDS}, p.{ARRIVAL}), p.{c.PLAN_ID})"
    plan = f"CASE WHEN {is_first} THEN o.{c.PLAN_ID} ELSE {later_plan} END"
    later_seq = f"{element}(o.{c.AT_SEQS}, p.{ARRIVAL})"
    cells = {name: f"o.{name}" for name in _OF_OUTCOME}
    cells[AT_SEQ] = f"CASE WHEN {is_first} THEN o.{c.PUT_SEQ} ELSE {later_seq} END"
    cells[FIRST_PLAN_ID] = f"o.{c.PLAN_ID}"
    cells[c.PLAN_ID] = plan
    cells[CLASS_ID] = f"CASE WHEN {plan} <> p.{c.PLAN_ID} THEN p.{c.PLAN_ID} END"

    # A path that was routed by class has a placeholder, such as AMQ.*, for the put's own name.
    for column in HOPS.names:
        cases = [
            f"WHEN p.{FIRST_NAMES[name]} THEN o.{name}"
            for name, targets in RENAMED.items()
            if column in targets
        ]
        if cases:
            cells[column] = f"CASE p.{column} {' '.join(cases)} ELSE p.{column} END"
    return [f"{cells.get(name, f'p.{name}')} AS {name}" for name in HOPS.names]


def hops_sql() -> str:
    """Return the query of the view `hops`. Like the other views, it uses DuckDB's functions."""
    cells = ",\n  ".join(hop_cells(DUCKDB_ELEMENT))
    return f"SELECT\n  {cells}\nFROM outcomes AS o\nJOIN paths AS p ON {IS_HOP_OF_PUT}"
