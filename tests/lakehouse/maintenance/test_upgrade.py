"""`clwl upgrade`: lakes that earlier versions wrote get what tables of this one have."""

import json
import tarfile
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.store.creation import outdated_checks
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_writes import append_rows, merge_rows, needs_spark_writer
from clwl_spark.tables import DELTA_TABLES, INTERNAL, TABLES

pytestmark = pytest.mark.full

GOLDEN = Path(__file__).parents[1] / "golden"


@pytest.fixture(params=["state-1", "state-2"])
def lake(request, tmp_path):
    """A lake as a release wrote it."""
    with tarfile.open(GOLDEN / f"{request.param}.tar.xz") as archive:
        archive.extractall(tmp_path, filter="data")
    return tmp_path / "lake"


def document(capsys, words):
    assert main([*words, "--json"]) == 0
    return json.loads(capsys.readouterr().out)


def tables_of(lake):
    names = {table.name for table in DELTA_TABLES}
    return {x.name: DeltaTable(x) for x in lake.iterdir() if x.name in names}


def test_an_upgrade_first_adds_the_missing_columns_and_changes_no_row(spark, lake, capsys):
    before = tables_of(lake)
    rows = {name: table.to_pyarrow_dataset().to_table() for name, table in before.items()}
    words = ["upgrade", "--lake", str(lake)]
    told = document(capsys, [*words, "--dry-run"])
    # Only the migration records that the internal tables have no prefix.
    assert told["there"] == len(before.keys() - INTERNAL)
    assert {name: x.version() for name, x in tables_of(lake).items()} == {
        name: x.version() for name, x in before.items()
    }
    lacked = {x["table"]: x for x in told["tables"]}
    assert lacked["snapshots"]["columns"]
    # The embedded engine cannot go further, because the routing state is in Spark's checkpoint.
    with cw.lake(lake, spark=spark) as opened, pytest.raises(EngineError, match="--engine spark"):
        opened.upgrade()
    capsys.readouterr()
    after = tables_of(lake)
    for name in before:
        table = after[name]
        contract = TABLES[name]
        there = [x.name for x in table.schema().fields]
        assert {x.name for x in contract.as_stored().columns if x.optional} <= set(there), name
        assert not outdated_checks(table.metadata().configuration, contract), name
        found = table.to_pyarrow_dataset().to_table()
        assert found.select(rows[name].column_names).equals(rows[name]), name
        for column in lacked.get(name, {"columns": []})["columns"]:
            assert found[column].null_count == found.num_rows
    assert document(capsys, [*words, "--dry-run"])["tables"] == []


@pytest.mark.slow
@pytest.mark.parametrize("lake", ["state-2"], indirect=True)
def test_rows_are_written_by_column_name_if_columns_were_added_later(spark, lake):
    Lake(spark, str(lake)).delta_tables.create([TABLES["runs"]])
    table, folder = TABLES["runs"], str(lake / "runs")
    assert [x.name for x in DeltaTable(folder).schema().fields] != [*table.names]
    schema = table.arrow(table.names)
    numbers = {x.name: at for at, x in enumerate(schema) if x.type == pa.int64()}
    rows = pa.Table.from_pylist([numbers | {"run_id": x} for x in ("one", "two", "three")], schema)
    assert append_rows(folder, table, rows[:2])
    assert merge_rows(folder, table, rows[1:])
    found = DeltaTable(folder).to_pyarrow_dataset().to_table([*table.names]).to_pylist()
    assert [found.count(x) for x in rows.to_pylist()] == [1, 1, 1]


@pytest.mark.quick
def test_a_table_that_only_needs_an_upgrade_is_writable_without_spark(lake):
    assert not [x for x, y in TABLES.items() if needs_spark_writer(str(lake / x), y)]
