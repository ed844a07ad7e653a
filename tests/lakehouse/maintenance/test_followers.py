"""How far streams have followed a table, read from checkpoints as Spark writes them."""

import json
from pathlib import Path

import pytest

from clwl_spark.lakehouse.maintenance.compaction import BEFORE_ALL, Follower, followers
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = pytest.mark.full


def before(version: int, **other) -> dict:
    """Delta's offset of a batch that has taken all before a version."""
    start = {"reservoirVersion": version, "index": -1, "isStartingVersion": False}
    return {"sourceVersion": 1, "reservoirId": "T", **start, **other}


def checkpoint(folder: Path, ends: dict[int, object], done: list[int]) -> None:
    for part in ("offsets", "commits"):
        (folder / part).mkdir(parents=True)
        (folder / part / ".99.crc").write_text("")
    for batch, end in ends.items():
        (folder / "offsets" / str(batch)).write_text(f"v1\n{{}}\n{json.dumps(end)}")
    for batch in done:
        (folder / "commits" / str(batch)).write_text("v1\n{}")


@pytest.fixture
def lake(spark, tmp_path) -> Lake:
    return Lake(spark, str(tmp_path / "lake"), checkpoints=str(tmp_path))


def test_a_streams_position_is_that_of_its_last_committed_batch(lake, tmp_path):
    checkpoint(tmp_path / "ours", {9: before(20), 10: before(23), 11: before(30)}, [9, 10])
    assert followers(lake) == [Follower("ours", "T", version=22, reads_from=20)]


def test_a_stream_without_a_committed_batch_needs_every_commit(lake, tmp_path):
    checkpoint(tmp_path / "ours", {0: before(5)}, [])
    assert followers(lake) == [Follower("ours", "T", BEFORE_ALL, reads_from=0)]


@pytest.mark.parametrize("end", [before(8, index=0), before(8, isStartingVersion=True)])
def test_a_stream_that_ended_within_a_version_has_an_unknown_position(lake, tmp_path, end):
    checkpoint(tmp_path / "ours", {0: before(5), 1: end}, [0, 1])
    assert followers(lake) == [Follower("ours", "T", None, reads_from=5)]


def test_a_stream_without_its_previous_offset_may_read_from_the_start(lake, tmp_path):
    checkpoint(tmp_path / "ours", {4: before(9)}, [4])
    assert followers(lake) == [Follower("ours", "T", 8, reads_from=0)]


def test_checkpoints_that_follow_no_delta_table_are_skipped(lake, tmp_path):
    checkpoint(tmp_path / "kafka", {0: {"puts": {"0": 17}}}, [0])
    checkpoint(tmp_path / "rate", {0: 17}, [0])
    checkpoint(tmp_path / "not begun", {}, [])
    checkpoint(tmp_path / "other table", {0: before(1, reservoirId="U")}, [0])
    (tmp_path / "empty").mkdir()
    (tmp_path / "file").write_text("")
    assert [(x.name, x.table_id) for x in followers(lake)] == [("other table", "U")]


def test_a_lake_without_readable_checkpoints_has_no_followers(spark, tmp_path):
    checkpoint(tmp_path / "ours", {0: before(5)}, [0])
    assert followers(Lake(spark, str(tmp_path))) == []
    assert followers(Lake(spark, "main.mq", in_catalog=True, checkpoints=str(tmp_path))) == []
    assert followers(Lake(spark, str(tmp_path), checkpoints="hdfs://node/points")) == []
