"""Retire the counts that earlier formats stored next to the results."""

from dataclasses import replace
from typing import Final

from clwl_spark.lakehouse.migrations.replaced import record_replaced
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.store.marks import read_mark, write_mark
from clwl_spark.rows import without_keys
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_MARKS
from clwl_spark.tables.counts import COUNTS, FIRST_PUT, GATE_MARKS, PATH_ID
from clwl_spark.tables.ledger import OWN_PREFIX, PLAIN_NAMES

_COUNT_TABLES: Final = ("path_counts", "held_counts", "recorded_counts")


def retire_tables(upgrade: Upgrade) -> None:
    """Leave those tables to `clwl maintain`, and let the mark of the waits forget them."""
    lake = upgrade.lake
    prefix = "" if lake.read_property(PLAIN_NAMES) else OWN_PREFIX
    columns = tuple(COUNTS.only_columns(PATH_ID, c.PUT_TIME, FIRST_PUT))
    tables = [replace(COUNTS, name=prefix + name, columns=columns) for name in _COUNT_TABLES]
    # From format 11 on, these marks were in the ledger.
    tables.append(replace(GATE_MARKS, name="count_marks"))
    record_replaced(lake, [table.name for table in tables if lake.owns(table)], [])

    mark = read_mark(lake, HELD_MARKS)
    versions = without_keys(mark.versions, _COUNT_TABLES)
    if versions != mark.versions:
        write_mark(lake, HELD_MARKS, replace(mark, versions=versions, number=mark.number + 1))
