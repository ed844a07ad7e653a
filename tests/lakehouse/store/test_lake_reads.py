"""A lake as it is read: some rows, some columns, an earlier version, tables that others made."""

from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa
import pyarrow.compute as pc
import pytest
from deltalake import ColumnProperties, DeltaTable, WriterProperties, write_deltalake

from clwl_spark.errors import EngineError, MissingColumnsError, MissingLakeError
from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.protocol import NO_TRANSACTION, Transaction
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import BALANCE_HISTORY, MESSAGES
from clwl_spark.time_options import TimeSpan

pytestmark = pytest.mark.full

HISTORY = "balance_history"
COLUMNS = ["qmgr", "dest_qmgr", "channel", "dest_seq_number", "dest_seq_factor"]
FIRST = [("QM1", "A", "TO.A", 1, 20), ("qm1", "A", "TO.A", 7, None)]
SECOND = [("Q'Ü", "B", "TO.B", 7, 40), ("", "B", "TO.B", None, 0)]
PUT_KEY = "qmgr string, put_seq bigint, put_time timestamp"
MANY = 30_000
"""More rows than a frame's plan holds."""


def tuples(rows: pa.Table) -> list[tuple]:
    return sorted(tuple(x.values()) for x in rows.to_pylist())


def history(rows: list[tuple]) -> pa.Table:
    return pa.Table.from_pylist([dict(zip(COLUMNS, x, strict=True)) for x in rows])


def of_others(spark, folder: Path, rows: pa.Table) -> DeltaTables:
    """A lake whose history is a table that another program has made."""
    write_deltalake(folder / HISTORY, rows)
    return DeltaTables(spark, str(folder))


@pytest.fixture(scope="module")
def reader(spark, tmp_path_factory) -> DeltaTables:
    """Version 1 of its history brings FIRST, 2 brings SECOND, and 3 deletes QM1."""
    lake = DeltaTables(spark, str(tmp_path_factory.mktemp("lake")))
    lake.append(HISTORY, lake.arrow_rows(HISTORY, FIRST), Transaction("ours", 4))
    lake.append(HISTORY, lake.arrow_rows(HISTORY, SECOND), Transaction("ours", 5))
    lake.delete(HISTORY, "qmgr", "QM1")
    return DeltaTables(spark, lake.root)


@pytest.fixture(scope="module")
def large(spark, tmp_path_factory) -> DeltaTables:
    rows = history([("QM", "A", f"C{x}", x, x % 3) for x in range(MANY)])
    return of_others(spark, tmp_path_factory.mktemp("large"), rows)


@pytest.mark.parametrize(
    ("column", "values", "wanted"),
    [
        ("", [], [FIRST[1], *SECOND]),
        ("qmgr", [], []),
        ("qmgr", ["QM1"], []),
        ("qmgr", ["qm1", "qm1", "nobody"], [FIRST[1]]),
        ("qmgr", ["", "Q'Ü"], SECOND),
        ("dest_seq_factor", [0], [SECOND[1]]),
    ],
)
def test_a_row_is_read_once_where_it_has_one_of_the_values(reader, column, values, wanted):
    assert tuples(reader.read(HISTORY, column, values).toArrow()) == sorted(wanted)
    assert tuples(reader.in_memory(HISTORY, column, values)) == sorted(wanted)


@pytest.mark.parametrize("count", [0, 1_000, 1_001])
def test_so_it_is_of_a_large_table_however_many_values_there_are(large, count):
    values = [x // 2 for x in range(count)]
    found = large.read(HISTORY, "dest_seq_number", values).select(*COLUMNS).toArrow()
    assert tuples(found) == sorted(("QM", "A", f"C{x}", x, x % 3) for x in set(values))


def test_rows_may_be_told_by_a_column_that_is_not_wanted(reader):
    found = reader.in_memory(HISTORY, "dest_qmgr", ["A"], names=["dest_seq_number", "qmgr"])
    assert found.to_pylist() == [{"qmgr": "qm1", "dest_seq_number": 7}]


def test_as_many_rows_as_are_allowed_are_few_and_one_more_is_not(large):
    third = (HISTORY, "dest_seq_factor", [1])
    assert large.few_in_memory(*third, most=MANY // 3).num_rows == MANY // 3
    assert large.few_in_memory(*third, most=MANY // 3 - 1) is None


def test_each_version_has_the_rows_that_it_had(reader):
    assert reader.version(HISTORY) == 3
    found = [tuples(reader.rows_as_of(HISTORY, x)) for x in range(4)]
    assert found == [[], FIRST, sorted(FIRST + SECOND), sorted([FIRST[1], *SECOND])]
    assert tuples(reader.dataset(HISTORY, version=1).to_table()) == FIRST


def test_a_version_is_read_without_the_columns_that_others_have_added(spark, tmp_path):
    rows = history(FIRST).select(COLUMNS[::-1]).append_column("note", pa.array(["a", "b"]))
    assert tuples(of_others(spark, tmp_path, rows).rows_as_of(HISTORY, 0)) == FIRST


def test_a_version_that_never_was_is_not_taken_for_the_newest(reader):
    assert reader.dataset(HISTORY, version=4) is None
    with pytest.raises(EngineError):
        reader.rows_as_of(HISTORY, 4)


@pytest.mark.parametrize(
    ("without", "wanted"),
    [
        (Transaction("ours", 5), FIRST),
        (Transaction("ours", 4), SECOND),
        (Transaction("ours", 6), FIRST + SECOND),
        (Transaction("theirs", 5), FIRST + SECOND),
    ],
)
def test_the_rows_of_one_transaction_can_be_left_out(reader, without, wanted):
    assert tuples(reader.dataset(HISTORY, version=2, without=without).to_table()) == sorted(wanted)


@pytest.mark.parametrize("leaves_out", [False, True])
def test_a_period_of_another_programs_messages_is_normalized(spark, tmp_path, leaves_out):
    noon = datetime(2026, 9, 14, 12, tzinfo=UTC)
    names = ["queue:///ORDERS?priority=4", " ORDERS ", "ORDERS"]
    puts = [
        {"qmgr": "QM1  ", "put_seq": seq, "object_name": name, "put_time": noon.replace(hour=hour)}
        for seq, (name, hour) in enumerate(zip(names, (12, 13, 11), strict=True))
    ]
    write_deltalake(
        tmp_path / "messages", pa.Table.from_pylist(puts, MESSAGES.arrow(MESSAGES.names))
    )
    keys = frame_from_rows(spark, [("QM1", 1, noon.replace(hour=13))], PUT_KEY)
    lake = DeltaTables(
        spark, str(tmp_path), span=TimeSpan(noon), left_out=keys if leaves_out else None
    )
    rows = lake.read("messages").select("qmgr", "put_seq", "object_name").collect()
    assert sorted(rows) == [("QM1", seq, "ORDERS") for seq in ([0] if leaves_out else [0, 1])]


def test_a_table_has_every_transaction_up_to_the_newest_of_its_application(reader):
    has = [reader.has_transaction(HISTORY, Transaction("ours", x)) for x in (0, 5, 6)]
    assert has == [True, True, False]
    assert reader.newest_transaction(HISTORY, "ours") == 5
    assert reader.newest_transaction(HISTORY, "theirs") == NO_TRANSACTION
    assert reader.newest_transaction("outcomes", "ours") == NO_TRANSACTION


def test_all_rows_with_the_greatest_number_are_found_in_the_contracts_columns(spark, tmp_path):
    rows = history(FIRST + SECOND).append_column("note", pa.array(list("abcd")))
    found = of_others(spark, tmp_path, rows).greatest(HISTORY, "dest_seq_number")
    assert sorted(tuple(x.values()) for x in found) == [SECOND[0], FIRST[1]]


@pytest.mark.parametrize("count", [3, MANY])
def test_rows_from_a_number_on_are_read_without_the_files_of_smaller_ones(spark, tmp_path, count):
    reader = of_others(spark, tmp_path, history(FIRST))
    for file in (tmp_path / HISTORY).glob("*.parquet"):
        file.write_bytes(b"no Parquet")
    later = history([("QM", "A", "TO.A", 7 + x, 0) for x in range(count)])
    write_deltalake(tmp_path / HISTORY, later, mode="append")
    counts = [
        reader.read_from(HISTORY, {"dest_seq_number": x}).count() for x in (8, count + 6, 2**40)
    ]
    assert counts == [count, count, 0]


def test_a_file_is_read_for_a_moment_that_its_bounds_may_have_lost_the_end_of(spark, tmp_path):
    moments = [1_700_000_000_000_999 + x * 60_000_000 for x in range(3)]
    for moment in moments:
        put_time = pa.array([moment], pa.timestamp("us", "UTC"))
        rows = pa.table({"qmgr": ["A"], "put_seq": [1], "put_time": put_time, "object_name": ["Q"]})
        write_deltalake(tmp_path / "messages", rows, mode="append")
    reader = DeltaTables(spark, str(tmp_path))
    counts = [reader.read_from("messages", {"put_seq": 1, "put_time": x}).count() for x in moments]
    assert counts == [3, 2, 1]


@pytest.mark.parametrize("partitions", [None, ["qmgr"]])
def test_a_file_without_bounds_may_have_rows_from_a_number_on(spark, tmp_path, partitions):
    without = WriterProperties(
        default_column_properties=ColumnProperties(statistics_enabled="NONE")
    )
    folder = tmp_path / HISTORY
    write_deltalake(folder, history(FIRST), partition_by=partitions, writer_properties=without)
    write_deltalake(folder, history(SECOND[:1]), mode="append")
    found = DeltaTables(spark, str(tmp_path)).read_from(HISTORY, {"dest_seq_number": 2}).collect()
    assert set(map(tuple, found)) == {SECOND[0], *FIRST}


def test_a_table_is_expected_without_opening_its_files(spark, tmp_path):
    reader = of_others(spark, tmp_path, history(FIRST))
    for file in (tmp_path / HISTORY).glob("*.parquet"):
        file.write_bytes(b"no Parquet")
    reader.expect(HISTORY)
    assert reader.exists(HISTORY)


def test_one_that_is_not_there_or_lacks_a_column_is_named(spark, tmp_path):
    reader = of_others(spark, tmp_path, history(FIRST).drop_columns("channel"))
    with pytest.raises(MissingColumnsError, match="channel"):
        reader.expect(HISTORY)
    (tmp_path / "runs").mkdir()
    for name in ("runs", "outcomes"):
        assert not reader.exists(name)
        with pytest.raises(MissingLakeError, match=name):
            reader.expect(name)


def test_a_table_of_another_name_is_read_like_one_of_the_contract(spark, tmp_path):
    rows = history(FIRST).select(COLUMNS[::-1])
    write_deltalake(tmp_path / "copy", rows)
    found = DeltaTables(spark, str(tmp_path)).read("copy", "qmgr", ["QM1"], like=BALANCE_HISTORY)
    assert [tuple(x) for x in found.collect()] == [FIRST[0]]


@pytest.mark.parametrize(("column", "value"), [("channel", "C7"), ("dest_seq_number", 7)])
def test_rows_are_found_in_a_file_whose_statistics_lack_their_column(
    spark, tmp_path, column, value
):
    rows = history([("QM", "A", f"C{x}", x, x % 3) for x in range(MANY)])
    without = WriterProperties(
        column_properties={column: ColumnProperties(statistics_enabled="NONE")}
    )
    write_deltalake(tmp_path / HISTORY, rows, writer_properties=without)
    found = DeltaTables(spark, str(tmp_path)).in_memory(HISTORY, column, [value])
    assert tuples(found) == [("QM", "A", "C7", 7, 1)]


def test_so_they_are_in_partitions_and_have_the_values_of_theirs(spark, tmp_path):
    places = [("A", 1), ("B", 1), ("A", None)]
    rows = history([("QM", y, f"C{x}", x, z) for y, z in places for x in range(MANY // 3)])
    without = WriterProperties(
        column_properties={"channel": ColumnProperties(statistics_enabled="NONE")}
    )
    by = ["dest_qmgr", "dest_seq_factor"]
    write_deltalake(tmp_path / HISTORY, rows, writer_properties=without, partition_by=by)
    found = DeltaTables(spark, str(tmp_path)).in_memory(HISTORY, "channel", ["C7"])
    assert {tuple(x.values()) for x in found.to_pylist()} == {
        ("QM", y, "C7", 7, z) for y, z in places
    }


def test_rows_are_found_in_a_file_that_says_that_its_texts_are_views(spark, tmp_path):
    reader = of_others(spark, tmp_path, history([("QM", "A", f"C{x}", x, 1) for x in range(MANY)]))
    DeltaTable(tmp_path / HISTORY).delete("channel = 'C8'")
    found = reader.few_in_memory(HISTORY, "channel", ["C7", "C8"])
    assert tuples(found) == [("QM", "A", "C7", 7, 1)]


def test_files_are_still_passed_over_where_a_column_has_nothing_but_nulls(spark, tmp_path):
    lake = DeltaTables(spark, str(tmp_path))
    for qmgr in ("QM1", "QM2"):
        lake.append(HISTORY, lake.arrow_rows(HISTORY, [(qmgr, "A", "TO.A", None, None)]))
    assert len([*lake.dataset(HISTORY).get_fragments(pc.field("qmgr") == "QM2")]) == 1
