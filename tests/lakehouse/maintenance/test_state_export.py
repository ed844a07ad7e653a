"""`clwl state export` and `import`: a memory goes to another lake."""

import json
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from pyspark.sql import SparkSession
from support.lakes.damaged_lakes import copied, routed_world, rows
from support.random_cases.worlds import World

from clwl_spark.errors import InputError, LakeStateError
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.route.state_export import (
    export_routing_state,
    import_routing_state,
    list_states,
)
from clwl_spark.lakehouse.runs.progress import find_losses
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.slow]


class Moving:
    """A world after one batch, after both, and its memory between them."""

    def __init__(self, spark: SparkSession, folder: Path) -> None:
        self.world = routed_world(spark, folder / "lake", 1, first_hops=True)
        self.lake = self.world.lake
        self.file = folder / "memory.parquet"
        self.between = copied(self.lake, folder / "between")
        self.moved = export_routing_state(self.lake, self.file)
        self.world.append("messages", self.world.batch(1))
        self.world.route()


@pytest.fixture(scope="module")
def moving(spark: SparkSession, tmp_path_factory: pytest.TempPathFactory) -> Moving:
    return Moving(spark, tmp_path_factory.mktemp("moving"))


@pytest.fixture
def fresh(spark: SparkSession, moving: Moving, tmp_path: Path) -> World:
    """The same clusters in a lake that was never routed."""
    return World.made(spark, tmp_path / "fresh", moving.world.cases, "v9")


def later(lake: Lake, batch: list[dict[str, Any]]) -> set[str]:
    """The outcomes of a batch's messages."""
    put = {(x["qmgr"], x["put_seq"], x["message_id"]) for x in batch}
    found = lake.read("outcomes").drop("run_id").toArrow().to_pylist()
    return {str(x) for x in found if (x["qmgr"], x["put_seq"], x["message_id"]) in put}


def test_after_an_import_the_next_batch_is_routed_as_in_the_exporting_lake(
    moving: Moving, fresh: World
) -> None:
    assert import_routing_state(fresh.lake, moving.file, replace=False).replaced == 0
    imported = list_states(fresh.lake)
    assert len(imported) == moving.moved.queue_managers
    assert {x.batch_id for x in imported} == {-1}
    assert rows(fresh.lake, "balance_history") == rows(moving.between, "balance_history")
    batch = moving.world.batch(1)
    fresh.append("messages", batch)
    assert fresh.route().batch_id == 0
    assert later(fresh.lake, batch) == later(moving.lake, batch)
    assert rows(fresh.lake, "balance_history") == rows(moving.lake, "balance_history")
    assert find_losses(fresh.lake).batches == []


def test_an_import_overwrites_existing_state_only_with_replace(
    moving: Moving, tmp_path: Path
) -> None:
    lake = copied(moving.lake, tmp_path / "lake")
    with pytest.raises(LakeStateError, match=r"state for \d+ queue managers already: .*--replace"):
        import_routing_state(lake, moving.file, replace=False)
    there = len(list_states(lake))
    assert import_routing_state(lake, moving.file, replace=True).replaced == there
    assert rows(lake, "balance_history") == rows(moving.between, "balance_history")
    assert {x.batch_id for x in list_states(lake)} == {1}
    assert find_losses(lake).batches == []
    assert route(lake, RouteOptions()).messages == 0


def with_words(file: Path, folder: Path, **words: Any) -> Path:
    """The file with other words about it."""
    table = pq.read_table(file)
    said = json.loads(table.schema.metadata[b"clwl_state"]) | words
    pq.write_table(
        table.replace_schema_metadata({"clwl_state": json.dumps(said)}), folder / "other.parquet"
    )
    return folder / "other.parquet"


def test_a_file_that_is_not_an_export_of_this_format_is_rejected(
    moving: Moving, fresh: World, tmp_path: Path
) -> None:
    with pytest.raises(InputError, match="has format 2, but this release of clwl reads format 1"):
        import_routing_state(fresh.lake, with_words(moving.file, tmp_path, format=2), replace=False)
    (tmp_path / "text").write_text("text")
    pq.write_table(pa.table({"x": [1]}), tmp_path / "table")
    pq.write_table(pq.read_table(moving.file).slice(0, 0), tmp_path / "empty")
    for name in ("text", "table", "none", "empty"):
        with pytest.raises(InputError, match="is not a routing state file: create one with"):
            import_routing_state(fresh.lake, tmp_path / name, replace=False)
    assert list_states(fresh.lake) == []
