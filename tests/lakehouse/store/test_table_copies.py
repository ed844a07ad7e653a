"""A table that only Spark reads is read once, and its copy never hides a commit."""

import shutil
from dataclasses import replace

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from pyspark.errors import PySparkException
from support.platforms.spark_jobs import audited, counting_jobs, temporary_schema

from clwl_spark.lakehouse.store import delta_tables, table_copies
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import Transaction
from clwl_spark.lakehouse.store.table_copies import after_append, writing_through
from clwl_spark.spark.conf import in_one_task
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import MESSAGES, QUEUES, SNAPSHOTS
from clwl_spark.tables.counts import MARK, MARK_ID

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture
def rival(spark, tmp_path):
    """A second writer, whose commits Spark is not told of."""
    lake = Lake(spark, str(tmp_path / "a lake"))
    lake.create([SNAPSHOTS])
    lake.append("snapshots", rows("A"))
    return lake


@pytest.fixture
def governed(spark, rival, tmp_path):
    """The same tables in a catalog that guards its files."""
    with (
        temporary_schema(spark, "governed", tmp_path / "schema") as schema,
        audited(spark),
        in_one_task(spark),
    ):
        register(rival, "snapshots")
        yield Lake(spark, schema, in_catalog=True)


@pytest.fixture(params=["jvm", "sql"])
def lake(request, governed, monkeypatch):
    """Versions come from the JVM, or from SQL as through Spark Connect."""
    if request.param == "sql":
        monkeypatch.setattr(table_copies, "newest_delta_version", lambda *_: None)
    return governed


@pytest.fixture
def readings(monkeypatch):
    """Gets an entry whenever Spark reads a table's rows."""
    frames = []
    collect = table_copies.collect_if_few

    def note(frame, most):
        frames.append(frame)
        return collect(frame, most)

    monkeypatch.setattr(table_copies, "collect_if_few", note)
    return frames


def register(lake, table):
    lake.spark.sql(f"CREATE TABLE governed.{table} USING delta LOCATION '{lake.path(table)}'")


def rows(*names, status="VALID"):
    given = [{"snapshot_id": name, "status": status} for name in names]
    return pa.Table.from_pylist(given, SNAPSHOTS.arrow(SNAPSHOTS.names))


def names(lake, table="snapshots"):
    return sorted(lake.in_memory(table)["snapshot_id"].to_pylist())


@pytest.mark.core
def test_own_writes_are_applied_and_not_read_back(lake, rival, readings):
    assert names(lake) == ["A"]
    once = Transaction("test", 1)
    lake.append("snapshots", rows("B"), once)
    lake.append("snapshots", rows("skipped"), once)
    lake.merge("snapshots", rows("A", "C", status="QUARANTINED"))
    lake.replace("snapshots", rows("B", status="QUARANTINED"), "snapshot_id", ["B", "C"])

    copied = lake.in_memory("snapshots").sort_by("snapshot_id").to_pylist()
    assert copied == rival.in_memory("snapshots").sort_by("snapshot_id").to_pylist()
    assert [row["status"] for row in copied] == ["QUARANTINED", "QUARANTINED"]
    assert (lake.version("snapshots"), lake.count("snapshots")) == (4, 2)
    assert len(readings) == 1


@pytest.mark.core
def test_a_rivals_commits_and_own_deletions_are_seen_at_once(lake, rival):
    assert (names(lake), lake.count("snapshots")) == (["A"], 1)
    rival.append("snapshots", rows("B"))
    assert (names(lake), lake.count("snapshots")) == (["A", "B"], 2)
    lake.delete("snapshots", "snapshot_id", "A")
    assert names(lake) == ["B"]


@pytest.mark.core
def test_a_table_that_the_user_has_cached_does_not_hide_a_rivals_commit(governed, rival):
    governed.spark.sql("CACHE TABLE governed.snapshots")
    rival.append("snapshots", rows("B"))
    assert names(governed) == ["A", "B"]
    governed.append("snapshots", rows("C"))
    assert names(governed) == ["A", "B", "C"]


@pytest.mark.core
def test_a_write_is_not_applied_if_a_rival_commits_meanwhile(lake, rival):
    table = lake.sql_name("snapshots")
    frame = frame_from_arrow(lake.spark, rows("ours"))
    assert names(lake) == ["A"]
    # The rival has our transaction, so its commit takes the place of ours.
    with writing_through(lake.spark, table, frame, after_append, may_be_skipped=True):
        rival.append("snapshots", rows("instead"))
    assert names(lake) == ["A", "instead"]
    with writing_through(lake.spark, table, frame, after_append):
        rival.append("snapshots", rows("ours"))
        rival.append("snapshots", rows("too"))
    assert names(lake) == ["A", "instead", "ours", "too"]


@pytest.mark.core
def test_a_failed_write_is_not_applied_when_a_rival_takes_its_version(governed, rival):
    assert names(governed) == ["A"]
    with pytest.raises((PySparkException, Py4JJavaError)):
        governed.append("snapshots", rows("failed", status="no such status"))
    rival.append("snapshots", rows("B"))
    assert names(governed) == ["A", "B"]


@pytest.mark.core
def test_a_table_that_was_missing_is_seen_once_a_rival_has_created_it(governed, rival):
    assert [governed.exists("queues"), governed.exists("queues")] == [False, False]
    assert governed.backend.is_known_absent("queues")

    rival.create([QUEUES])
    register(rival, "queues")
    assert governed.exists("queues")
    assert governed.version("queues") == 0


def test_the_key_of_a_cache_changes_with_each_commit_and_each_new_table(lake, rival):
    tables = ["snapshots", "queues"]
    states = [table_states(lake, tables)]
    assert table_states(lake, tables) == states[0]
    rival.append("snapshots", rows("B"))
    states.append(table_states(lake, tables))
    rival.create([QUEUES])
    register(rival, "queues")
    states.append(table_states(lake, tables))
    assert len(set(states) - {None}) == 3

    lake.spark.sql("CREATE VIEW governed.topics AS SELECT * FROM governed.queues")
    assert table_states(lake, ["topics"]) is None


def test_a_job_sees_its_own_commits_at_once_and_a_rivals_when_it_looks_again(governed, rival):
    with governed.remembering_looks():
        assert names(governed) == names(governed) == ["A"]
        # A write through any `Lake` of this process would make the job look again.
        write_deltalake(rival.path("snapshots"), rows("B"), mode="append")
        assert names(governed) == ["A"]
        governed.look_again()
        assert names(governed) == ["A", "B"]
        governed.delete("snapshots", "snapshot_id", "A")
        assert names(governed) == ["B"]


def test_tables_that_are_read_together_keep_their_own_rows(governed, rival, readings):
    queue = {"snapshot_id": "A", "observer": "*", "qmgr": "QM", "queue": "Q", "cluster": ""}
    queue_rows = pa.Table.from_pylist([queue | {"qtype": "QLOCAL"}], rival.arrow_schema("queues"))
    rival.append("queues", queue_rows)
    register(rival, "queues")
    tables = ["snapshots", "queues", "topics"]
    for table, own_rows in governed.tables_of("A", tables).items():
        assert own_rows.to_pylist() == rival.in_memory(table).to_pylist()
    assert len(readings) == 1


def test_the_ledger_in_a_catalog_follows_a_rival(governed, rival):
    register(rival, "_clwl_ledger")
    assert governed.greatest("gate_marks", MARK_ID) == []
    for number in (2, 1):
        rival.append("gate_marks", rival.arrow_rows("gate_marks", [(number, "[]")]))
        assert governed.greatest("gate_marks", MARK_ID) == [{MARK_ID: 2, MARK: "[]"}]


def test_the_first_read_of_a_version_takes_two_jobs(governed):
    # Only Spark's commits come with a checksum, which shows the table's size without a job.
    governed.append("snapshots", rows("B"))
    governed.append("snapshots", rows("C"))
    with counting_jobs(governed.spark) as jobs:
        assert names(governed) == ["A", "B", "C"]
    assert jobs.total() == 2


def test_a_merge_updates_every_row_with_a_repeated_key(governed, rival):
    rival.append("snapshots", rows("A"))
    assert names(governed) == ["A", "A"]
    governed.merge("snapshots", rows("A", status="QUARANTINED"))
    assert governed.in_memory("snapshots")["status"].to_pylist() == ["QUARANTINED"] * 2


def test_a_table_that_is_recreated_with_the_same_version_is_read_again(lake, rival):
    assert names(lake) == ["A"]
    shutil.rmtree(rival.path("snapshots"))
    rival.create([SNAPSHOTS])
    rival.append("snapshots", rows("B"))
    assert names(lake) == ["B"]


def test_a_table_that_outgrows_its_copy_is_left_to_spark(governed, monkeypatch):
    monkeypatch.setattr(table_copies, "MAX_ROWS", 2)
    monkeypatch.setattr(delta_tables, "MAX_ROWS", 2)
    assert governed.few_in_memory("snapshots").num_rows == 1
    governed.append("snapshots", rows("B", "C"))
    assert governed.few_in_memory("snapshots") is None
    assert names(governed) == ["A", "B", "C"]


def test_reading_after_an_own_write_takes_no_job(governed, rival):
    in_folder = replace(rival, root=f"file:{rival.root}")
    for lake, name in ((governed, "B"), (in_folder, "C")):
        before = names(lake)
        lake.append("snapshots", rows(name))
        with counting_jobs(lake.spark) as jobs:
            assert names(lake) == [*before, name]
            assert lake.backend.identity("snapshots") == rival.backend.identity("snapshots")
        assert not jobs


def test_only_a_users_frame_of_an_empty_table_is_live(governed):
    governed.create([MESSAGES])
    kept = governed.read("messages")
    with counting_jobs(governed.spark) as jobs, releasing():
        assert governed.read("messages").isEmpty()
    assert not jobs
    governed.spark.sql("INSERT INTO governed.messages (qmgr, put_seq) VALUES ('QM1', 1)")
    with releasing():
        assert (kept.count(), governed.read("messages").count()) == (1, 1)


@pytest.fixture
def queues(governed, rival):
    """One row for the table `queues`, which is empty."""
    rival.create([QUEUES])
    register(rival, "queues")
    queue = {"snapshot_id": "A", "observer": "*", "qmgr": "QM1", "queue": "Q", "cluster": ""}
    return pa.Table.from_pylist([queue], governed.arrow_schema("queues"))


@pytest.mark.core
def test_a_snapshot_that_a_rival_stores_at_the_same_time_is_not_doubled(
    governed, rival, queues, monkeypatch
):
    append = delta_tables.append_frame

    def append_second(*arguments):
        rival.append("queues", queues)
        append(*arguments)

    monkeypatch.setattr(delta_tables, "append_frame", append_second)
    governed.replace("queues", queues, "snapshot_id", ["A"])
    assert rival.version("queues") == 3
    assert names(rival, "queues") == names(governed, "queues") == ["A"]


def test_rows_that_a_killed_ingest_left_doubled_are_replaced_by_the_next(governed, rival, queues):
    rival.append("queues", queues)
    rival.append("queues", queues)
    governed.replace("queues", queues, "snapshot_id", ["A"])
    assert names(rival, "queues") == names(governed, "queues") == ["A"]
