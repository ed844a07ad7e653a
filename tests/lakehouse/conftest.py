"""What tests of routed lakes ask for."""

from pathlib import Path

import pytest
from pyspark.sql import SparkSession
from support.lakes.damaged_lakes import copied
from support.lakes.routed import Routed

from clwl_spark.lakehouse.store.lake import Lake


@pytest.fixture(scope="module")
def routed(
    request: pytest.FixtureRequest, spark: SparkSession, tmp_path_factory: pytest.TempPathFactory
) -> Routed:
    """A `routed_world` with the module's BATCHES and, if it sets that, FIRST_HOPS."""
    folder, module = tmp_path_factory.mktemp("routed"), request.module
    return Routed(spark, folder, module.BATCHES, first_hops=getattr(module, "FIRST_HOPS", False))


@pytest.fixture
def lake(routed: Routed, tmp_path: Path) -> Lake:
    """A copy of its lake, to be damaged."""
    return copied(routed.lake, tmp_path / "lake")
