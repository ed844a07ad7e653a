"""A Delta table that loses or rewrites rows gives each put once, and the lake keeps its history.

Each scenario has its own table and queue manager, and all share one lake. It changes its table
between the loads, at each `yield`. The first load finds the puts of days 1 and 2.
"""

import json
import re
import shutil
from collections import Counter
from datetime import UTC, datetime, timedelta

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.platforms.spark_jobs import temporary_schema

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.load.source_tables import catalog_tables
from clwl_spark.lakehouse.load.write import writing
from clwl_spark.lakehouse.runs.staleness import record_change
from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import find_doubts
from clwl_spark.settings import read_settings
from clwl_spark.tables.runs import ChangeKind

pytestmark = pytest.mark.full

LOADS = 3
SCENARIOS = {}


def time_of(day, second=0):
    return datetime(2026, 9, day, 9, tzinfo=UTC) + timedelta(seconds=second)


def puts_of(*days):
    """Three puts a day, without IDs or numbers. Two of them are identical."""
    return [(day, second, "SALES") for day in days for second in (0, 0, 60)]


class Landing:
    """A table of puts, given as (day, second, queue)."""

    def __init__(self, folder, qmgr):
        self.folder = folder
        self.qmgr = qmgr

    def rows(self, puts):
        return pa.table(
            {
                "qmgr": [self.qmgr] * len(puts),
                "put_time": [time_of(day, second) for day, second, _ in puts],
                "object_name": [queue for _, _, queue in puts],
                "batch": [day for day, _, _ in puts],
            }
        )

    @property
    def delta(self):
        return DeltaTable(self.folder)

    def append(self, puts):
        write_deltalake(self.folder, self.rows(puts), mode="append")

    def overwrite(self, puts, where=None):
        write_deltalake(self.folder, self.rows(puts), mode="overwrite", predicate=where)

    def delete(self, where):
        self.delta.delete(where)

    def update(self, column, value, where):
        self.delta.update({column: value}, predicate=where)

    def merge(self, puts):
        same = "old.put_time = new.put_time"
        merge = self.delta.merge(self.rows(puts), same, source_alias="new", target_alias="old")
        merge.when_matched_update_all().when_not_matched_insert_all().execute()

    def restore(self, version):
        self.delta.restore(version)

    def vacuum(self):
        self.delta.vacuum(0, enforce_retention_duration=False, dry_run=False, full=True)

    def expire_log(self):
        newest = self.delta.version()
        self.delta.create_checkpoint()
        for version in range(newest):
            (self.folder / "_delta_log" / f"{version:020}.json").unlink(missing_ok=True)


def scenario(puts, problems=()):
    def register(steps):
        SCENARIOS[steps.__name__] = (steps, puts, list(problems))

    return register


@scenario(puts_of(1, 2, 3, 4))
def retention(table):
    table.append(puts_of(3))
    table.delete("batch = 1")
    yield
    table.delete("batch = 2")
    table.append(puts_of(4))


@scenario(puts_of(1, 2, 3, 4, 5))
def pause_longer_than_retention(table):
    for day in (3, 4, 5):
        table.append(puts_of(day))
        table.delete(f"batch < {day}")
    yield


@scenario(puts_of(1, 2, 3, 4))
def overwritten_each_night(table):
    table.overwrite(puts_of(3))
    table.overwrite(puts_of(4))
    yield


@scenario([*puts_of(1, 2), (2, 0, "SALES"), (2, 30, "LATE")])
def partition_with_late_rows(table):
    table.overwrite([*puts_of(2), (2, 0, "SALES"), (2, 30, "LATE")], "batch = 2")
    yield


@scenario([*puts_of(1, 2), (2, 0, "SALES")])
def identical_row_in_another_file(table):
    table.delete("batch = 1")
    yield
    table.append([(2, 0, "SALES")])


@scenario(puts_of(1, 2))
def deleted_and_appended_after_a_load(table):
    table.delete("batch = 2")
    yield
    table.append(puts_of(2))


@scenario(puts_of(1, 2, 3))
def batch_written_again(table):
    table.append(puts_of(3))
    table.delete("batch = 3")
    table.append(puts_of(3))
    yield


@scenario([*puts_of(1, 2), (3, 0, "SALES")])
def merged(table):
    table.merge([(2, 60, "SALES"), (3, 0, "SALES")])
    yield
    table.update("batch", "0", "batch = 1")


@scenario([*puts_of(1, 2), (3, 0, "RIGHT")])
def corrected_before_its_load(table):
    table.append([(3, 0, "WRONG")])
    table.overwrite([(3, 0, "RIGHT")], "batch = 3")
    yield


@scenario(
    puts_of(1, 2),
)
def overwritten_with_some_of_its_rows(table):
    table.overwrite([(1, 0, "SALES"), (2, 0, "SALES"), (2, 60, "SALES")])
    yield


@scenario(puts_of(1, 2, 3))
def restored(table):
    table.delete("batch = 1")
    yield
    table.restore(0)
    table.append(puts_of(3))


@scenario(puts_of(1, 2, 3, 4))
def replaced(table):
    shutil.rmtree(table.folder)
    table.append(puts_of(2, 3))
    yield
    table.overwrite(puts_of(2, 3, 4))


@scenario(puts_of(1, 2, 3))
def compacted_and_vacuumed(table):
    table.append(puts_of(3))
    table.delta.optimize.compact()
    table.vacuum()
    yield


@scenario(puts_of(1, 2, 3))
def only_the_loaded_rows_vacuumed(table):
    table.append(puts_of(3))
    table.delete("batch < 3")
    table.vacuum()
    yield


@scenario(puts_of(1, 2, 3))
def log_expired(table):
    table.append(puts_of(3))
    table.delete("batch = 1")
    table.expire_log()
    yield


@scenario(puts_of(1, 2, 4), ["GAP"])
def vacuumed_before_its_load(table):
    table.append(puts_of(3))
    table.overwrite(puts_of(4))
    table.vacuum()
    yield


@scenario([*puts_of(1, 2), (3, 0, "SALES")], ["INVALID"])
def invalid_row_rewritten(table):
    table.append([(3, 0, "SALES"), (3, 1, "no name")])
    yield
    table.update("qmgr", "qmgr", "batch = 3")


def stored_puts(lake, qmgr):
    messages = (row for row in lake.tables.rows("messages") if row["qmgr"] == qmgr)
    return Counter((row["put_time"].astimezone(UTC), row["object_name"]) for row in messages)


def check_scenarios(lake, tables, load):
    running = [SCENARIOS[name][0](table) for name, table in tables.items()]
    for table in tables.values():
        table.append(puts_of(1, 2))
    for _ in range(LOADS):
        load()
        for steps in running:
            next(steps, None)

    problems = lake.tables.in_memory("load_problems").to_pylist()
    found = {}
    expected = {}
    for name, table in tables.items():
        _, puts, kinds = SCENARIOS[name]
        expected[name] = (Counter((time_of(*put[:2]), put[2]) for put in puts), kinds)
        own = [row["kind"] for row in problems if row["file"].endswith(f"_{name}")]
        found[name] = (stored_puts(lake, table.qmgr), own)
    assert found == expected


@pytest.mark.parametrize(
    "names",
    [
        pytest.param(["retention", "partition_with_late_rows"], marks=pytest.mark.core, id="main"),
        pytest.param(list(SCENARIOS), marks=pytest.mark.slow, id="all"),
    ],
)
def test_each_put_of_a_folder_is_loaded_once(spark, tmp_path, names):
    tables = {name: Landing(tmp_path / "in" / f"puts_{name}", name.upper()) for name in names}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        check_scenarios(lake, tables, lambda: lake.load(tmp_path / "in"))


def test_puts_with_equal_times_are_told_apart_by_their_put_seq(spark, tmp_path):
    table = Landing(tmp_path / "puts", "TILL")

    def overwrite(*numbers):
        rows = table.rows([(1, 0, "SALES")] * len(numbers)).append_column("put_seq", [numbers])
        write_deltalake(table.folder, rows, mode="overwrite")

    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        for numbers in ((1, 2), (3, 2)):
            overwrite(*numbers)
            lake.load(table.folder, keep_repeated=True)
        assert sorted(row["put_seq"] for row in lake.tables.rows("messages")) == [1, 2, 3]


def test_kept_columns_show_which_of_two_equal_puts_is_new(spark, tmp_path):
    table = Landing(tmp_path / "puts", "TILL")
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        for orders in (["old"], ["new", "old"]):
            rows = table.rows([(1, 0, "SALES")] * len(orders)).append_column("order_id", [orders])
            write_deltalake(table.folder, rows, mode="overwrite")
            lake.load(table.folder, keep_columns="order_id")
        kept = [json.loads(row["kept_values"]) for row in lake.tables.rows("messages")]
        assert sorted(values["order_id"] for values in kept) == ["new", "old"]


@pytest.mark.parametrize(
    "correct",
    [
        lambda table: table.update("object_name", "'OTHER'", "batch = 2"),
        lambda table: table.update("put_time", "put_time + interval '1 hour'", "batch = 2"),
        lambda table: table.overwrite([*puts_of(2)[:2], (2, 61, "SALES")], "batch = 2"),
    ],
)
def test_corrected_rows_without_ids_are_refused(spark, tmp_path, correct):
    table = Landing(tmp_path / "puts", "TILL")
    table.append(puts_of(1, 2))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(table.folder)
        correct(table)
        with pytest.raises(cw.InputError, match="in place of loaded ones"):
            lake.load(table.folder)
        assert stored_puts(lake, "TILL").total() == 6


def test_a_correction_is_a_doubt_that_can_be_dismissed_without_loss(spark, tmp_path):
    table = Landing(tmp_path / "puts", "TILL")
    write_deltalake(
        table.folder, table.rows(puts_of(1, 2)).append_column("message_id", [[*"uvwxyz"]])
    )
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(table.folder)
        table.update("object_name", "'OTHER'", "batch = 2")
        assert len(lake.load(table.folder).warnings) == 1
        inquiry = Inquiry(Context(lake.tables, read_settings()))
        (doubt,) = find_doubts(inquiry, [DoubtKind.REWRITTEN_TABLE, DoubtKind.REJECTED_RECORDS])
        assert (doubt.kind, doubt.size, doubt.since) == (DoubtKind.REWRITTEN_TABLE, 3, time_of(2))

        lake.unload(re.findall(r"clwl unload (\w+)", doubt.remedy)[0])
        assert not find_doubts(inquiry, [DoubtKind.REWRITTEN_TABLE])
        assert stored_puts(lake, "TILL").total() == 6


@pytest.mark.slow
def test_expired_puts_do_not_return_and_a_killed_load_is_completed(spark, tmp_path, monkeypatch):
    table = Landing(tmp_path / "puts", "TILL")
    table.append(puts_of(1, 2))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        lake.load(table.folder)
        record_change(lake.tables, ChangeKind.EXPIRED, time_of(2), "retention")
        DeltaTable(lake.tables.path("messages")).delete("put_time < '2026-09-02T00:00:00Z'")
        for day, step in ((3, "write_rows"), (4, "_link_written")):
            table.overwrite(puts_of(*range(1, day + 1)))
            with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):  # noqa: PT012
                patch.setattr(writing, step, lambda *_: 1 / 0)
                lake.load(table.folder)
        table.overwrite(puts_of(1, 2, 3, 4, 5))
        lake.load(table.folder)
        days = Counter(time.day for time, _ in stored_puts(lake, "TILL").elements())
        assert days == {2: 3, 3: 3, 4: 3, 5: 3}


class CatalogLanding(Landing):
    """The same in a catalog, written by Spark."""

    def __init__(self, spark, name, qmgr, properties):
        self.spark = spark
        self.name = name
        self.qmgr = qmgr
        self.properties = properties

    def _writer(self, puts):
        rows = self.spark.createDataFrame(self.rows(puts)).coalesce(1)
        return rows.write.format("delta").options(**self.properties)

    def append(self, puts):
        self._writer(puts).mode("append").saveAsTable(self.name)

    def overwrite(self, puts, where="true"):
        self._writer(puts).mode("overwrite").option("replaceWhere", where).saveAsTable(self.name)

    def delete(self, where):
        self.spark.sql(f"DELETE FROM {self.name} WHERE {where}")  # noqa: S608

    def update(self, column, value, where):
        self.spark.sql(f"UPDATE {self.name} SET {column} = {value} WHERE {where}")  # noqa: S608

    def merge(self, puts):
        self.spark.createDataFrame(self.rows(puts)).createOrReplaceTempView("new")
        self.spark.sql(
            f"MERGE INTO {self.name} old USING new ON old.put_time = new.put_time "
            "WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
        )

    def restore(self, version):
        self.spark.sql(f"RESTORE {self.name} VERSION AS OF {version}")

    def vacuum(self):
        (detail,) = self.spark.sql(f"DESCRIBE DETAIL {self.name}").collect()
        Landing(detail.location, self.qmgr).vacuum()


@pytest.mark.spark
def test_each_put_of_a_catalog_table_is_loaded_once(spark, tmp_path, monkeypatch):
    monkeypatch.setattr(catalog_tables, "SAMPLE_ROWS", 3)  # More rows stay on the executors.
    vectors = {"delta.enableDeletionVectors": "true"}
    names = {
        "partition_with_late_rows": {},
        "merged": vectors,
        "restored": vectors,
        "vacuumed_before_its_load": {},
    }
    with (
        temporary_schema(spark, "landing", tmp_path / "in") as schema,
        cw.lake(tmp_path / "lake", spark=spark, create=True) as lake,
    ):
        tables = {
            name: CatalogLanding(spark, f"{schema}.puts_{name}", name.upper(), properties)
            for name, properties in names.items()
        }
        sources = [table.name for table in tables.values()]
        check_scenarios(lake, tables, lambda: lake.load(table=sources))


@pytest.mark.spark
def test_a_catalog_that_lists_no_files_loses_no_put(spark, tmp_path, monkeypatch):
    monkeypatch.setattr(type(spark.range(1)), "inputFiles", lambda _: [])
    with (
        temporary_schema(spark, "unlisted", tmp_path / "in") as schema,
        cw.lake(tmp_path / "lake", spark=spark, create=True) as lake,
    ):
        table = CatalogLanding(spark, f"{schema}.puts", "TILL", {})
        for day in (1, 2):
            table.append(puts_of(day))
            assert lake.load(table=table.name).rows == {"messages": 3}
