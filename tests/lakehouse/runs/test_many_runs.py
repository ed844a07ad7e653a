"""A long history of runs. Rows from earlier releases list all snapshots, and new rows do not."""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from deltalake import DeltaTable
from pyspark.sql import SparkSession

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.ingest.drop import drop_snapshot
from clwl_spark.lakehouse.maintenance import verify
from clwl_spark.lakehouse.runs import runs
from clwl_spark.lakehouse.runs.run_record import RunSummary
from clwl_spark.lakehouse.store import local_reads as reads
from clwl_spark.lakehouse.store import maintenance
from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.listing import KnownSnapshots, known_snapshots
from clwl_spark.tables import ROUTER_MEMORY, RUNS, SNAPSHOTS

pytestmark = pytest.mark.full

START = datetime(2026, 1, 1, tzinfo=UTC)
HOURS = [f"h{x}" for x in range(20)]


def _append(lake: DeltaTables, lists: dict[int, list[str]]) -> None:
    """A file with a run for each batch; their ids are as far apart as random ones."""
    same = {"status": "DONE", "algorithm": "v9", "router_id": "R", "by_reason": [("0", 1)]}
    rows = [
        same | {"run_id": f"{'0z'[x % 2]}{x}", "batch_id": x, "snapshots": names}
        for x, names in lists.items()
    ]
    lake.append(RUNS.name, pa.Table.from_pylist(rows, lake.arrow_schema(RUNS.name)))


def _compact(lake: DeltaTables) -> Path:
    folder = lake.path(RUNS.name)
    table = DeltaTable(folder)
    maintenance.compact(folder, table, maintenance.group_small_files(table))
    return Path(*DeltaTable(folder).file_uris())


@pytest.fixture
def lake(spark: SparkSession, tmp_path: Path) -> Lake:
    made = Lake(spark, str(tmp_path))
    made.create([RUNS])
    for first in (0, 10):
        _append(made, {x: HOURS[: x + 1] for x in range(first, first + 10)})
    return made


@pytest.fixture
def table_with_lists(lake: Lake) -> DeltaTables:
    """The same rows as a Delta table of their own, which is how a migration finds them."""
    for first in (0, 10):
        _append(lake.delta_tables, {x: HOURS[: x + 1] for x in range(first, first + 10)})
    return lake.delta_tables


def test_files_of_compaction_and_of_an_append_are_read_together(
    table_with_lists: DeltaTables, monkeypatch: pytest.MonkeyPatch
) -> None:
    lake = table_with_lists
    monkeypatch.setattr(reads, "INLINE_ROWS", 0)
    _compact(lake)
    _append(lake, {20: HOURS})
    assert lake.read(RUNS.name).select("by_reason").toArrow()[0].to_pylist() == [[("0", 1)]] * 21


def test_snapshot_lists_that_extend_one_another_are_read_as_one_group(
    lake: Lake, monkeypatch: pytest.MonkeyPatch
) -> None:
    others = ["h0", "between", "h1"]
    _append(lake, {20: others})
    assert known_snapshots(lake) == [
        KnownSnapshots(tuple(others), {20: 3}),
        KnownSnapshots(tuple(HOURS), {x: x + 1 for x in range(20)}),
    ]
    asked: list[Any] = []
    monkeypatch.setattr(verify, "read_resets", lambda _, pairs: asked.append(pairs))
    batches, used = verify._resets_by_batch(lake, [{"batch_id": x} for x in (1, 2, 20)])
    assert [x.snapshots for x in batches.values()] == [("h0", "h1"), ("h0", "h1", "h2"), (*others,)]
    assert (used, len(asked)) == ({*others, "h2"}, 2)


def _add_snapshots(lake: Lake, hours: Iterable[float]) -> None:
    rows = [
        {"snapshot_id": f"h{x}", "valid_from": START + timedelta(hours=x), "status": "VALID"}
        for x in hours
    ]
    lake.append(SNAPSHOTS.name, pa.Table.from_pylist(rows, lake.arrow_schema(SNAPSHOTS.name)))


def _run(lake: Lake, *, is_killed: bool = False) -> list[str]:
    """Record a run without messages, and return its snapshots."""
    run = runs.begin_run(lake)
    runs.claim(lake, run)
    if not is_killed:
        runs.finish(lake, run, RunSummary(run.run_id))
    return [x.snapshot_id for x in run.refs]


def _listed(lake: Lake) -> list[list[str]]:
    return lake.in_memory(RUNS.name).sort_by("batch_id")["snapshots"].to_pylist()


def _known(lake: Lake) -> dict[int, list[str]]:
    return {x: [*one.names[:y]] for one in known_snapshots(lake) for x, y in one.counts.items()}


@pytest.fixture
def hourly(spark: SparkSession, tmp_path: Path) -> Lake:
    """A lake with 30 snapshots and one run."""
    made = Lake(spark, str(tmp_path))
    made.create([RUNS, SNAPSHOTS, ROUTER_MEMORY])
    _add_snapshots(made, range(30))
    _run(made)
    return made


@pytest.mark.core
def test_a_run_lists_only_new_and_recent_snapshots_and_all_can_be_recovered(hourly: Lake) -> None:
    used = [[f"h{x}" for x in range(30)], _run(hourly)]
    for added in ([30], range(31, 45), [40.5], [0.5], [45]):
        _add_snapshots(hourly, added)
        used.append(_run(hourly))
    hourly.delete(SNAPSHOTS.name, "snapshot_id", "h45")
    used.append(_run(hourly))
    listed = _listed(hourly)
    assert [*map(len, listed)] == [30, 10, 10, 14, 10, 47, 10, 10]
    assert all(x == y[-len(x) :] for x, y in zip(listed, used, strict=True))
    assert _known(hourly) == dict(enumerate(used))
    summary = runs.stored_summary(hourly, runs.run_of_batch(hourly, 7))
    assert summary.snapshots == used[7]


@pytest.mark.parametrize("meanwhile", [0.5, 25.5, 99])
def test_a_killed_run_resumes_with_its_own_snapshots(hourly: Lake, meanwhile: float) -> None:
    used = _run(hourly, is_killed=True)
    _add_snapshots(hourly, [meanwhile])
    assert _run(hourly) == used
    later = _run(hourly)
    assert len(later) == 31
    assert _known(hourly) == {0: used, 1: used, 2: later}


def test_a_run_continues_after_rows_that_list_all_snapshots(lake: Lake) -> None:
    lake.create([SNAPSHOTS, ROUTER_MEMORY])
    _add_snapshots(lake, range(21))
    assert _run(lake) == _known(lake)[20] == [*HOURS, "h20"]
    assert len(_listed(lake)[20]) == 10


def test_deleted_runs_matter_only_if_older_snapshots_changed_too(hourly: Lake) -> None:
    used = _run(hourly, is_killed=True)
    hourly.delete(RUNS.name, "batch_id", 0)
    assert _known(hourly) == {1: used}
    _add_snapshots(hourly, [0.5])
    with pytest.raises(LakeStateError, match="no batch 0"):
        runs.begin_run(hourly)


def test_a_snapshot_that_a_killed_run_does_not_list_cannot_be_dropped(hourly: Lake) -> None:
    _run(hourly, is_killed=True)
    with pytest.raises(LakeStateError, match="unfinished"):
        drop_snapshot(hourly, "h3")


def test_deleted_runs_do_not_matter_after_a_run_that_lists_all_snapshots(hourly: Lake) -> None:
    _run(hourly)
    hourly.delete(RUNS.name, "batch_id", 0)
    _add_snapshots(hourly, [0.5])
    _run(hourly)
    used = _run(hourly, is_killed=True)
    _add_snapshots(hourly, [1.5])
    assert _run(hourly) == used
    batches, _ = verify._resets_by_batch(hourly, [{"batch_id": 3}])
    assert [*batches[3].snapshots] == used
