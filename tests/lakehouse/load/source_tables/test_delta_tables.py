"""A Delta table of puts is loaded as it is, and later what was appended to it."""

import json
import time
from datetime import UTC, date, datetime, timedelta

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake
from deltalake.transaction import AddAction
from support.lakes.deletion_vectors import delete_by_vector

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.source_tables import delta_tables
from clwl_spark.lakehouse.store.protocol import arrow_dataset
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.tables.timestamps import to_epoch_micros

pytestmark = pytest.mark.full

BEGIN = datetime(2026, 9, 14, 8, tzinfo=UTC)


@pytest.fixture
def puts(tmp_path):
    return tmp_path / "exports" / "puts"


def append(puts, first, *names, mode="append", **options):
    """Puts to queues, a second apart; each queue manager's are a partition."""
    table = pa.table(
        {
            "Queue Name": list(names),
            "put_time": [BEGIN + timedelta(seconds=first + at) for at in range(len(names))],
            "qmgr": [f"QM%{first % 2}"] * len(names),
        }
    )
    write_deltalake(str(puts), table, mode=mode, partition_by=["qmgr"], **options)


def queues(lake):
    rows = lake.read("messages").orderBy("put_time").collect()
    return [(x.qmgr, x.object_name, x.put_seq) for x in rows]


def test_appended_rows_are_loaded_once_with_their_partition_values(lake, puts, load):
    append(puts, 0, "A", "B")
    assert load(puts.parent)["rows"]["messages"] == 2
    assert load(puts.parent)["rows"]["messages"] == 0
    append(puts, 3, "C")
    append(puts, 4, "D")
    said = load(puts.parent)
    assert (said["files"], said["rows"]["messages"]) == (1, 2)
    assert queues(lake) == [("QM%0", "A", 1), ("QM%0", "B", 2), ("QM%1", "C", 1), ("QM%0", "D", 3)]


def test_a_path_into_a_partition_reads_only_that_partition(lake, puts, load):
    append(puts, 0, "A", "B")
    append(puts, 3, "C")
    even, odd = sorted(puts.glob("qmgr=*"))
    assert load(odd)["rows"]["messages"] == 1
    append(puts, 10, "D")
    append(puts, 11, "E")
    assert load(odd)["rows"]["messages"] == 1
    assert load(even)["rows"]["messages"] == 3
    assert [name for _, name, _ in queues(lake)] == list("ABCDE")


@pytest.mark.parametrize("days", [[date(2026, 9, 14), date(2026, 9, 15)], [7, 10], ["a'b", None]])
def test_a_partition_can_have_any_type(puts, days):
    write_deltalake(puts, pa.table({"day": days, "number": [0, 1]}), partition_by=["day"])
    partitions = [delta_tables.FolderTable(folder) for folder in puts.glob("day=*")]
    found = [table.rows_at(0)["number"].to_pylist() for table in partitions]
    assert sorted(found) == [[0], [1]]


def test_a_table_with_type_widening_is_refused_with_a_way_out(lake, puts):
    append(puts, 0, "A")
    features = {"readerFeatures": ["typeWidening"], "writerFeatures": ["typeWidening"]}
    protocol = {"protocol": {"minReaderVersion": 3, "minWriterVersion": 7, **features}}
    (puts / "_delta_log" / f"{1:020}.json").write_text(json.dumps(protocol))
    file = delta_tables.read_delta_folder(lake, puts, LoadedContents(), FileOptions())
    (reject,) = file.rejects
    assert "--table" in reject.reason


def test_a_relative_folder_with_a_colon_is_loaded(tmp_path, load, monkeypatch):
    monkeypatch.chdir(tmp_path)
    append(tmp_path / "puts-08:00", 0, "A", "B")
    assert load("puts-08:00")["rows"]["messages"] == 2


def test_loading_a_fully_loaded_table_with_bounds_adds_no_rows(puts, load):
    append(puts, 0, "A", "B")
    assert load(puts.parent)["rows"]["messages"] == 2
    assert load(puts.parent, "--since", "2026-09-14T00:00:00Z")["rows"]["messages"] == 0


def test_compacted_rows_are_not_loaded_again(lake, puts, load):
    append(puts, 0, "A")
    append(puts, 2, "B")
    load(puts.parent)
    append(puts, 4, "C")
    assert DeltaTable(str(puts)).optimize.compact()["numFilesAdded"] == 1
    assert load(puts.parent)["rows"]["messages"] == 1
    assert [x for _, x, _ in queues(lake)] == ["A", "B", "C"]


@pytest.mark.slow
def test_an_int96_timestamp_in_the_far_future_keeps_its_value(lake, puts, load):
    far = datetime(2500, 1, 1, tzinfo=UTC)
    rows = pa.table({"qmgr": ["QM"], "object_name": ["A"], "put_time": [far]})
    puts.mkdir(parents=True)
    file = puts / "part.parquet"
    pq.write_table(rows, file, use_deprecated_int96_timestamps=True, store_schema=False)
    added = AddAction(file.name, file.stat().st_size, {}, 0, data_change=True, stats="{}")
    DeltaTable.create(puts, rows.schema).create_write_transaction([added], "append", rows.schema)
    assert arrow_dataset(DeltaTable(puts)).to_table()["put_time"].to_pylist() == [far]
    load(puts, "--time-zone", "UTC")
    assert lake.read("messages").toArrow()["put_time"].to_pylist() == [far]


@pytest.mark.quick
def test_the_rows_of_a_table_are_not_held_in_memory(puts):
    write_deltalake(puts, pa.table({"put_seq": range(1_000_000)}))
    before = pa.total_allocated_bytes()
    rows = delta_tables.FolderTable(puts).rows_at(0)
    assert rows.num_rows == 1_000_000
    # Arrow's reader threads free their buffers shortly after the last batch.
    deadline = time.monotonic() + 30
    while pa.total_allocated_bytes() - before >= rows.nbytes and time.monotonic() < deadline:
        time.sleep(0.01)
    assert pa.total_allocated_bytes() - before < rows.nbytes


VECTORS = {"delta.enableDeletionVectors": "true"}


def names(rows):
    return rows["Queue Name"].to_pylist()


@pytest.mark.quick
def test_a_version_and_its_written_files_are_read_without_the_deleted_rows(tmp_path):
    puts = tmp_path / "my puts"
    append(puts, 0, "A", "B", configuration=VECTORS)
    append(puts, 3, "C", "D", "E")
    delete_by_vector(puts, written_at=1, row=1)

    table = delta_tables.FolderTable(puts)
    assert sorted(names(table.rows_at(2))) == ["A", "B", "C", "E"]
    assert names(table.written_rows(table.history(0))) == ["C", "D", "E"]
    delete_by_vector(puts, written_at=0, row=0, operation="RESTORE")
    table = delta_tables.FolderTable(puts)
    written = table.written_rows(table.history(2))
    assert (names(written), written["qmgr"].to_pylist()) == (["B"], ["QM%0"])


@pytest.mark.quick
def test_deletion_vectors_apply_without_json_statistics(puts):
    append(puts, 0, "A", "B", configuration=VECTORS)
    delete_by_vector(puts, written_at=0, row=0)
    as_struct = {
        "delta.checkpoint.writeStatsAsJson": "false",
        "delta.checkpoint.writeStatsAsStruct": "true",
    }
    DeltaTable(puts).alter.set_table_properties(as_struct)
    DeltaTable(puts).create_checkpoint()
    (checkpoint,) = (puts / "_delta_log").glob("*.checkpoint.parquet")
    files = pq.read_table(checkpoint)["add"].drop_null().to_pylist()
    assert [file.get("stats") for file in files] == [None]
    assert names(delta_tables.FolderTable(puts).rows_at(2)) == ["B"]


@pytest.mark.quick
def test_written_rows_keep_the_order_of_their_commits_and_files(puts):
    for start in range(0, 90_000, 30_000):
        write_deltalake(puts, pa.table({"number": range(start, start + 30_000)}), mode="append")
    table = delta_tables.FolderTable(puts)
    assert table.written_rows(table.history(-1))["number"].to_pylist() == list(range(90_000))


@pytest.mark.quick
@pytest.mark.parametrize(("zone", "hours"), [("UTC", [1]), (None, [0, 1, 2])])
def test_reading_some_put_times_skips_the_rows_that_cannot_have_them(puts, zone, hours):
    field = 'Put "Time"'
    times = [BEGIN + timedelta(hours=hour, microseconds=999) for hour in (0, 1, 2, 99)]
    for hour, put_time in enumerate(times):
        rows = pa.table({field: pa.array([put_time], pa.timestamp("us", zone)), "hour": [hour]})
        write_deltalake(puts, rows, mode="append")
    start = to_epoch_micros(times[1])
    rows = delta_tables.FolderTable(puts).rows_at(3, field, TimeRanges.of([(start, start + 1)]))
    assert sorted(rows["hour"].to_pylist()) == hours


@pytest.mark.quick
def test_written_rows_are_unknown_after_the_partitioning_changes(puts):
    append(puts, 0, "A")
    append(puts, 2, "B")
    rows = delta_tables.FolderTable(puts).rows_at(1)
    write_deltalake(
        puts, rows, mode="overwrite", schema_mode="overwrite", partition_by=["put_time"]
    )
    table = delta_tables.FolderTable(puts)
    assert table.written_rows(table.history(0)) is None


@pytest.mark.quick
@pytest.mark.parametrize("pattern", ["*/*.parquet", "*/*.bin"])
def test_a_vacuumed_file_or_deletion_vector_raises_file_not_found(puts, pattern):
    append(puts, 0, "A", "B", configuration=VECTORS)
    delete_by_vector(puts, written_at=0, row=0)
    next(puts.glob(pattern)).unlink()
    with pytest.raises(FileNotFoundError):
        delta_tables.FolderTable(puts).rows_at(1)


@pytest.mark.slow
def test_rows_that_a_deletion_vector_removes_are_not_loaded(lake, tmp_path, load):
    puts = tmp_path / "my puts"
    append(puts, 0, "A", "B", "C", configuration=VECTORS)
    delete_by_vector(puts, written_at=0, row=1)
    load(puts)
    append(puts, 4, "D")
    load(puts)
    assert [name for _, name, _ in queues(lake)] == ["A", "C", "D"]
