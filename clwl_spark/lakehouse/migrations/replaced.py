"""The tables and checkpoints that a migration has replaced. They stay until `clwl maintain`."""

import json
from collections.abc import Iterable
from typing import Final

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import HOPS, LAKE_PROPERTIES, TABLES

_TABLES: Final = "replaced_tables"
_CHECKPOINTS: Final = "replaced_checkpoints"


def record_replaced(lake: Lake, tables: Iterable[str], checkpoints: Iterable[str]) -> None:
    """Record the names of tables, and of folders of Spark's checkpoints, that nothing reads."""
    for name, replaced in ((_TABLES, tables), (_CHECKPOINTS, checkpoints)):
        known = _read_names(lake, name)
        names = sorted({*known, *replaced})
        if names != known:
            lake.write_property(name, json.dumps(names))


def remove_replaced(lake: Lake, *, dry_run: bool) -> list[str]:
    """Delete the replaced tables and checkpoints, and return the names of the tables."""
    in_use = TABLES.keys() - {HOPS.name}  # That view has no files of its own.
    tables = [name for name in _read_names(lake, _TABLES) if name not in in_use]
    checkpoints = _read_names(lake, _CHECKPOINTS)
    if dry_run:
        return tables
    for table in tables:
        lake.drop(table)
    for checkpoint in checkpoints:
        lake.remove_folder(f"{lake.checkpoint_root}/{checkpoint}")
    # The names are forgotten, because a user's own table may take one of them later.
    lake.delete(LAKE_PROPERTIES.name, "name", _TABLES, _CHECKPOINTS)
    return tables


def _read_names(lake: Lake, name: str) -> list[str]:
    """Return the names in a property, except any that could lead out of the lake's folder."""
    names: list[str] = json.loads(lake.read_property(name) or "[]")
    return [name for name in names if name.replace("-", "_").isidentifier()]
