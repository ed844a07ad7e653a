"""A table whose CHECK knows fewer words than this version writes gets the contract's."""

from dataclasses import replace
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from pyspark.sql import SparkSession

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.store.creation import (
    create_in_folder,
    declared_properties,
    renewal_statements,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_writes import renew_checks
from clwl_spark.tables import REJECTED_MESSAGES, SNAPSHOTS, Table

NAME = REJECTED_MESSAGES.name
CHECK = "delta.constraints.error_in_range"
NEW = declared_properties(REJECTED_MESSAGES)[CHECK]
OLD = "error IS NULL OR error IN ('NO_QMGR', 'NO_SNAPSHOT')"


def set_aside(lake: Lake, error: str) -> None:
    row = [error if x == "error" else None for x in REJECTED_MESSAGES.names]
    lake.append(NAME, lake.arrow_rows(NAME, [row]))


def checked_by(lake: Lake) -> str:
    return DeltaTable(lake.path(NAME)).metadata().configuration[CHECK]


def with_check(folder: Path, table: Table, check: str) -> str:
    """A table of an earlier version, which has that CHECK in place of its only one."""
    older = [replace(x, check=check) if x.check else x for x in table.columns]
    create_in_folder(str(folder), replace(table, columns=tuple(older)))
    return str(folder)


def test_a_check_is_renewed_by_one_commit_and_in_the_contracts_very_words(tmp_path: Path) -> None:
    folder = with_check(tmp_path, SNAPSHOTS, "status IS NULL OR status = 'VALID'")
    assert renew_checks(folder, SNAPSHOTS)
    found = DeltaTable(folder)
    assert (found.version(), found.metadata().configuration) == (1, declared_properties(SNAPSHOTS))


def test_a_table_keeps_its_check_where_a_row_does_not_fit_the_contracts(tmp_path: Path) -> None:
    folder = with_check(tmp_path, REJECTED_MESSAGES, "error <> ''")
    write_deltalake(folder, pa.table({"error": ["OURS"]}), mode="append", schema_mode="merge")
    with pytest.raises(
        InputError, match=f"table '{NAME}': one of its rows breaks .* Correct or delete"
    ):
        renew_checks(folder, REJECTED_MESSAGES)
    assert DeltaTable(folder).metadata().configuration == {CHECK: "error <> ''"}


@pytest.mark.parametrize("done", [1, 2, 3])
def test_a_renewal_by_spark_that_is_killed_leaves_a_check_and_is_finished_by_either_engine(
    tmp_path: Path, done: int
) -> None:
    def altered(found: dict[str, str], most: int | None = None) -> dict[str, str]:
        found = dict(found)
        for statement in renewal_statements("t", found, REJECTED_MESSAGES)[:most]:
            _, _, _, verb, _, name, *check = statement.split(" ", 7)
            key = f"delta.constraints.{name}"
            assert (key in found) == (verb == "DROP")
            if found.pop(key, None) is None:
                found[key] = check[1][1:-1]
        return found

    left = altered({CHECK: OLD}, done)
    assert NEW in left.values()
    assert altered(left) == {CHECK: NEW}
    folder = with_check(tmp_path, REJECTED_MESSAGES, OLD)
    DeltaTable(folder).alter.drop_constraint("error_in_range")
    DeltaTable(folder).alter.set_table_properties(left, raise_if_not_exists=False)
    assert renew_checks(folder, REJECTED_MESSAGES)
    assert DeltaTable(folder).metadata().configuration == {CHECK: NEW}


@pytest.mark.full
def test_new_words_are_known_after_a_table_was_asked_for(
    spark: SparkSession, tmp_path: Path
) -> None:
    lake = Lake(spark, str(tmp_path))
    create_in_folder(lake.path(NAME), REJECTED_MESSAGES)
    first = Path(lake.path(NAME), "_delta_log", f"{0:020}.json")
    first.write_text(first.read_text().replace(NEW, OLD))
    assert checked_by(lake) == OLD
    lake.create([REJECTED_MESSAGES])
    assert checked_by(lake) == NEW
    version = lake.version(NAME)
    lake.create([REJECTED_MESSAGES])
    assert lake.version(NAME) == version
    set_aside(lake, "BAD_PUT_TIME")
    assert lake.read(NAME).count() == 1
