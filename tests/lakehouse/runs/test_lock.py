"""Only one writer has a lake's turn, wherever it is recorded, and also after a kill or a pause."""

import errno
from contextvars import Context

import pytest
from support.lakes.turns import another_writer, assert_one_at_a_time, turn_of

from clwl_spark.errors import LakeBusyError
from clwl_spark.lakehouse.runs import lock
from clwl_spark.lakehouse.runs.turn_records import (
    TURN_FILE,
    TURN_PROPERTY,
    DirectPath,
    TurnInFiles,
    TurnInLedger,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.files import hadoop_path
from clwl_spark.tables import PATHS

pytestmark = pytest.mark.full


@pytest.fixture(autouse=True)
def _quick_beats(monkeypatch):
    monkeypatch.setattr(TurnInFiles, "beat_seconds", 0.02)
    monkeypatch.setattr(TurnInLedger, "beat_seconds", 0.2)


@pytest.fixture
def _separate_machines(monkeypatch):
    def without_locks(*_):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr("fcntl.flock", without_locks)


def without_files(monkeypatch):
    """From now on, writers are like those of Spark Connect."""
    monkeypatch.setattr(lock, "turn_folder", lambda *_, **__: None)


def add_path(lake):
    row = [1 if name == "path_id" else None for name in PATHS.names]
    lake.append(PATHS.name, lake.arrow_rows(PATHS.name, [row]))


def assert_busy(lake):
    with pytest.raises(LakeBusyError), turn_of(lake):
        pass


@pytest.mark.quick
def test_a_folder_has_one_turn_under_any_name_and_a_failed_command_leaves_nothing(spark, tmp_path):
    (tmp_path / "link").symlink_to(tmp_path / "lake")
    lake = Lake(spark, str(tmp_path / "lake"))
    with another_writer(lake):
        assert_busy(Lake(spark, str(tmp_path / "link")))
    with pytest.raises(ZeroDivisionError), turn_of(lake), turn_of(lake):
        raise ZeroDivisionError
    assert not (tmp_path / "lake").exists()


@pytest.mark.quick
def test_writers_that_start_together_on_a_new_folder_take_turns(spark, tmp_path):
    assert_one_at_a_time(lambda: Lake(spark, str(tmp_path / "lake")))


def test_a_writer_that_was_killed_on_this_machine_is_replaced_at_once(spark, tmp_path, monkeypatch):
    monkeypatch.setattr("time.sleep", lambda _: pytest.fail("it waited"))
    lake = Lake(spark, str(tmp_path))
    with turn_of(lake):
        left_behind = (tmp_path / TURN_FILE).read_text()
    (tmp_path / TURN_FILE).write_text(left_behind)
    with turn_of(lake):
        pass
    assert not [*tmp_path.iterdir()]


@pytest.mark.usefixtures("_separate_machines")
def test_of_several_machines_only_one_takes_over_from_a_killed_one(spark, tmp_path, monkeypatch):
    lake = Lake(spark, str(tmp_path))
    with another_writer(lake):
        assert_busy(lake)
    (tmp_path / TURN_FILE).touch()  # It was killed before it could write its name.
    monkeypatch.setattr(TurnInFiles, "silent_seconds", 1)
    assert_one_at_a_time(lambda: Lake(spark, str(tmp_path)))
    assert not [*tmp_path.iterdir()]


@pytest.mark.parametrize("kind", ["files", "ledger"])
def test_a_late_rival_cannot_take_a_turn_that_was_taken_over_or_released(spark, tmp_path, kind):
    def record(holder):
        lake = Lake(spark, str(tmp_path))
        if kind == "ledger":
            return TurnInLedger(lake, holder)
        return TurnInFiles(lake, DirectPath(lake.root), holder, is_single_writer=False)

    dead, quick, late, following = map(record, ("dead", "quick", "late", "following"))
    free = dead.read()
    assert dead.take(free)
    assert not late.take(free)
    silent = late.read()
    assert quick.take(silent)
    assert not late.take(silent)
    dead.beat()
    dead.release()
    assert late.read().holder == "quick"
    quick.release()
    assert following.take(following.read())
    assert not late.take(silent)
    assert late.read().holder == "following"


@pytest.mark.usefixtures("_separate_machines")
@pytest.mark.parametrize("kind", [TurnInFiles, TurnInLedger])
def test_a_paused_writer_stores_nothing_after_a_takeover(spark, tmp_path, monkeypatch, kind):
    if kind is TurnInLedger:
        without_files(monkeypatch)
    monkeypatch.setattr(kind, "beat", lambda _: None)
    monkeypatch.setattr(kind, "silent_seconds", 0.05)
    lake = Lake(spark, str(tmp_path))

    def take_over():
        # Another process has its own checks, as a second name of the folder has here.
        with turn_of(Lake(spark, f"{tmp_path}/")):
            pass

    with turn_of(lake):
        add_path(lake)
        Context().run(take_over)
        with pytest.raises(LakeBusyError):
            add_path(lake)
        with pytest.raises(LakeBusyError):
            lake.write_property("late", "true")
    assert (lake.count(PATHS.name), lake.read_property("late")) == (1, None)


def test_writers_with_and_without_access_to_the_files_exclude_each_other(
    spark, tmp_path, monkeypatch
):
    lake = Lake(spark, str(tmp_path))
    remote = Lake(spark, f"{tmp_path}/")
    with turn_of(lake), monkeypatch.context() as patched:
        without_files(patched)
        with another_writer(remote), pytest.raises(LakeBusyError):
            lake.write_property("late", "true")
    assert lake.read_property(TURN_PROPERTY, is_fresh=True)

    with another_writer(lake), monkeypatch.context() as patched:
        without_files(patched)
        assert_busy(remote)


@pytest.mark.spark
def test_sparks_file_systems_record_the_turn(spark, tmp_path, monkeypatch):
    folder = hadoop_path(spark, f"file:{tmp_path}/new")
    monkeypatch.setattr(lock, "turn_folder", lambda *_, **__: folder)
    lake = Lake(spark, str(tmp_path))
    with another_writer(lake):
        assert (tmp_path / "new" / TURN_FILE).exists()
        monkeypatch.setattr(TurnInFiles, "silent_seconds", 600)
        assert_busy(lake)
    assert not [*(tmp_path / "new").iterdir()]


@pytest.mark.spark
def test_a_catalog_lake_has_one_turn_whatever_its_checkpoints(spark, tmp_path):
    one, other = (f"spark_catalog.turn_{name}" for name in ("one", "other"))
    for schema in (one, other):
        spark.sql(f"CREATE SCHEMA {schema} LOCATION 'file:{tmp_path / schema}'")
    try:
        with another_writer(Lake(spark, one, in_catalog=True, checkpoints=str(tmp_path))):
            assert_busy(Lake(spark, one, in_catalog=True))
            with turn_of(Lake(spark, other, in_catalog=True, checkpoints=str(tmp_path))):
                assert (tmp_path / other / TURN_FILE).exists()
    finally:
        for schema in (one, other):
            spark.sql(f"DROP SCHEMA {schema} CASCADE")
