"""A run that lives is told from one that was killed, with locks and without."""

import errno
import threading
from pathlib import Path

import pytest

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.runs import lock
from clwl_spark.lakehouse.runs.lock import (
    HEARTBEAT,
    DirectPath,
    beating,
    is_another_alive,
    one_runner,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.files import hadoop_path

pytestmark = pytest.mark.full


@pytest.fixture(autouse=True)
def _quick_beats(monkeypatch):
    """Where a run is alive nobody waits for a silence, however long: a busy machine fails none."""
    monkeypatch.setattr(lock, "BEAT_SECONDS", 0.02)
    monkeypatch.setattr(lock, "SILENT_BEATS", 1000)


def assert_one_at_a_time(first: Lake, second: Lake) -> None:
    with (
        one_runner(first),
        pytest.raises(LakeStateError, match="is being routed by another run"),
        one_runner(second),
    ):
        pass
    with one_runner(second):
        pass


def assert_told_apart(file, monkeypatch) -> None:
    """A run that beats is alive; one that left its file, or took it away, is not."""
    assert not is_another_alive(file)
    with beating(file):
        assert is_another_alive(file)
    assert file.fingerprint() is None
    assert file.write_new("of a run that was killed")
    monkeypatch.setattr(lock, "SILENT_BEATS", 3)
    assert not is_another_alive(file)
    assert not file.write_new("it is the new run's")


@pytest.mark.quick
def test_a_heartbeat_distinguishes_a_live_run_from_a_killed_one(tmp_path, monkeypatch):
    assert_told_apart(DirectPath(str(tmp_path / HEARTBEAT)), monkeypatch)


@pytest.mark.spark
def test_a_heartbeat_works_through_sparks_file_systems(spark, tmp_path, monkeypatch):
    assert_told_apart(hadoop_path(spark, f"file:{tmp_path}/new/{HEARTBEAT}"), monkeypatch)


@pytest.mark.quick
def test_a_run_takes_over_if_the_one_that_it_watches_ends(tmp_path):
    file = DirectPath(str(tmp_path / HEARTBEAT))
    file.write_new("the last beat")
    ending = threading.Timer(0.1, file.delete)
    ending.start()
    assert not is_another_alive(file)
    ending.join()
    assert "clwl routes on" in Path(file.file).read_text()


@pytest.mark.quick
def test_a_heartbeat_that_cannot_be_written_stops_no_run(tmp_path):
    file = DirectPath(str(tmp_path / "no folder" / HEARTBEAT))
    assert not is_another_alive(file)
    with beating(file):
        threading.Event().wait(0.1)


def test_a_failed_run_deletes_its_heartbeat(spark, tmp_path):
    lake = Lake(spark, "main.mq", in_catalog=True, checkpoints=str(tmp_path))
    with pytest.raises(ZeroDivisionError), one_runner(lake):
        raise ZeroDivisionError
    assert not [*tmp_path.iterdir()]


def test_a_local_folder_is_locked_under_any_name_without_a_file(spark, tmp_path):
    (tmp_path / "runs").mkdir()
    lake = Lake(spark, str(tmp_path))
    assert_one_at_a_time(lake, Lake(spark, tmp_path.as_uri()))
    with one_runner(lake):
        assert not [*(tmp_path / "runs").iterdir()]


def test_a_file_system_without_locks_gets_a_heartbeat(spark, tmp_path, monkeypatch):
    def without_locks(*_):
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr("fcntl.flock", without_locks)
    (tmp_path / "runs").mkdir()
    lake = Lake(spark, str(tmp_path))
    assert_one_at_a_time(lake, lake)


def test_catalog_lakes_that_share_checkpoints_do_not_block_each_other(spark, tmp_path):
    one, other = (Lake(spark, f"main.{x}", True, str(tmp_path)) for x in ("one", "other"))
    assert_one_at_a_time(one, one)
    with one_runner(one), one_runner(other):
        assert len([*tmp_path.iterdir()]) == 2
