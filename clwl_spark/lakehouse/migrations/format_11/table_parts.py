"""Divide format 10's captures of tables by queue manager."""

from typing import Final

import pyarrow as pa

from clwl_spark.lakehouse.ingest.table_captures import parts_text
from clwl_spark.lakehouse.ingest.table_states import Absence, split_parts
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.tables import TABLE_CAPTURES
from clwl_spark.tables import columns as c

_EMPTY: Final = content_digest(pa.table({}))


def add_parts(upgrade: Upgrade) -> None:
    """Hash each queue manager's rows. A capture was the whole table, so it states deletions."""
    lake = upgrade.lake
    rows = lake.in_memory(TABLE_CAPTURES.name).to_pylist()
    outdated = [row for row in rows if row["parts"] is None]
    texts: dict[tuple[str, str], str] = {}
    for row in outdated:
        content = (row[c.TABLE], row["digest"])
        # An unfinished snapshot has no rows, and must not stand for the others of this content.
        if content not in texts or (texts[content] == "{}" and row["digest"] != _EMPTY):
            stored = lake.in_memory(row[c.TABLE], c.SNAPSHOT_ID, [row[c.SNAPSHOT_ID]])
            texts[content] = parts_text(split_parts(stored.drop_columns(c.SNAPSHOT_ID)))
        row |= {"parts": texts[content], "absence": Absence.DELETED.value}
    table = pa.Table.from_pylist(rows, lake.arrow_schema(TABLE_CAPTURES.name))
    lake.overwrite(TABLE_CAPTURES.name, table)
