"""What every test may ask for."""

import gc
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import hypothesis
import pytest
import structlog
from killed_lakes import Killed
from pyspark.sql import SparkSession
from tiers import TIERS, runs_in
from week import DAYS, Week
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from clwl_spark.spark.conf import SMALL_WORK, with_settings
from clwl_spark.spark.embedded import embedded_session
from clwl_spark.spark.local import spark_session

# What commands show is as wide as a pipe's reader gets it, whatever the terminal.
os.environ.pop("COLUMNS", None)

# Property tests follow the random clusters: repeatable with CLWL_SEED, fresh without it.
hypothesis.settings.register_profile(
    "clwl",
    derandomize="CLWL_SEED" in os.environ,
    database=None,
    deadline=None,
    print_blob=True,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
hypothesis.settings.load_profile("clwl")

JAVA_OPTIONS = (
    "-XX:ReservedCodeCacheSize=400m",
    "-XX:+UseSerialGC",
    "-Xms2g",
    "-Xmn1g",
    *(["-XX:+UseTransparentHugePages"] if sys.platform == "linux" else []),
)


@pytest.fixture(scope="session")
def spark(request: pytest.FixtureRequest) -> Iterator[SparkSession]:
    """A session of the engine that the test's file is for (`pytest_generate_tests`)."""
    with ENGINES[request.param]() as session:
        yield session


@contextmanager
def _apache_spark() -> Iterator[SparkSession]:
    """One session for all tests that Spark has to run: two cores, one shuffle partition.

    Unlike a command's, this JVM lives long enough for the C2 compiler to pay off.
    It can serve Spark Connect as well (tests/e2e/connect/conftest.py).
    """
    session = spark_session(
        {
            **SMALL_WORK,
            "spark.connect.grpc.binding.address": "127.0.0.1",
            "spark.connect.grpc.binding.port": "0",
            "spark.databricks.delta.snapshotPartitions": "1",
            "spark.driver.memory": "5g",
            "spark.driver.extraJavaOptions": " ".join(JAVA_OPTIONS),
            "spark.master": "local[2]",
            "spark.sql.shuffle.partitions": "1",
        }
    )
    with session as spark:
        yield spark


@pytest.fixture(scope="session")
def killed(spark: SparkSession, tmp_path_factory: pytest.TempPathFactory) -> Killed:
    """A lake with a batch routed and another waiting, to be copied: the copies are disturbed."""
    return Killed(spark, tmp_path_factory.mktemp("killed"))


_ROUTE_WEEK = f"""
from glob import glob
import clwl_spark as cw
with cw.lake("lake", create=True, settings={{"engine": "embedded"}}) as lake:
    for day in {DAYS}:
        lake.ingest(f"{{day}}/dumps", day, valid_from="captured")
    lake.load(sorted(glob("*/exports/*")))
    lake.route(hops=8)
"""


@pytest.fixture(scope="session")
def week_lake(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The realistic week, routed with hops, for reading only. It needs no session."""
    folder = Week().write(tmp_path_factory.mktemp("week"))
    subprocess.run([sys.executable, "-c", _ROUTE_WEEK], cwd=folder, check=True)
    return folder / "lake"


@pytest.fixture(autouse=True)
def _default_logging() -> None:
    """Keep the log level of an earlier test's command from hiding this test's log lines."""
    structlog.reset_defaults()
    structlog.contextvars.clear_contextvars()


@pytest.fixture
def two_partitions(spark: SparkSession) -> Iterator[None]:
    """Spark spreads rows as it does many; the embedded engine, and routing's batches, always do."""
    with with_settings(spark, {"spark.sql.shuffle.partitions": "2"}):
        yield


ON_SPARK = re.compile(r"[\[-]spark[\]-]")
"""In the name of a test that has a session of Spark."""
ENGINES = {"embedded": embedded_session, "spark": _apache_spark, "stores": embedded_session}
"""The embedded session learns when it starts which object store there is (tests/e2e/stores)."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A test that asks for a session gets the embedded one, unless it is marked `spark`.

    One process holds one session at a time: pytest ends the one before it starts the other.
    """
    if "spark" in metafunc.fixturenames:
        marked = metafunc.definition.get_closest_marker("spark") is not None
        engine = os.environ.get("CLWL_TEST_ENGINE", "spark" if marked else "embedded")
        if metafunc.definition.path.parent.name == "stores":
            engine = "stores"
        metafunc.parametrize("spark", [engine], indirect=True, scope="session")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=TIERS, default="full", help="run only this tier's tests")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the tier. Tests on Spark run first, and those that start their own JVM run last."""
    tier = config.getoption("tier")
    config.hook.pytest_deselected(items=[x for x in items if not runs_in(x, tier)])
    items[:] = sorted((x for x in items if runs_in(x, tier)), key=_order)


def pytest_collection_finish() -> None:
    """What is there once all tests are known stays: Python looks through it for garbage no more.

    Through what comes later it looks as rarely as in a command (`clwl_spark.cli.entry`).
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(50_000)


def pytest_unconfigure() -> None:
    """What was kept may go: DuckDB would tell of it as leaks, in sixty lines after the result."""
    gc.unfreeze()


def _order(item: pytest.Item) -> tuple[bool, ...]:
    return (
        not ON_SPARK.search(item.nodeid),
        item.path.parent.name == "connect",
        item.get_closest_marker("java") is not None,
    )


class ByFile(LoadScopeScheduling):
    """Gives a process a file's tests at a time, so that what they share is made once.

    What has a session of Spark goes to one process: there is one Java that everything warms.
    """

    def _split_scope(self, nodeid: str) -> str:
        if nodeid.startswith("tests/platforms/test_versions.py"):  # long, and they share nothing
            return nodeid
        return "on Spark" if ON_SPARK.search(nodeid) else nodeid.partition("::")[0]


def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> ByFile:
    """Tests go to processes by file."""
    return ByFile(config, log)
