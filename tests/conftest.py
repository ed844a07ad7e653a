"""What every test may ask for."""

import gc
import os
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import hypothesis
import pytest
import structlog
from pyspark.sql import SparkSession
from support.kills.killed_lakes import Killed
from support.lakes.week_lakes import copy_week_lake
from support.random_cases.seed import CASES, DEFAULT_SEED, SEED
from support.suite.tiers import TIERS, runs_in
from xdist.remote import Producer
from xdist.scheduler import LoadScopeScheduling

from clwl_spark.spark.conf import SMALL_WORK, with_settings
from clwl_spark.spark.embedded import embedded_session, queries_released
from clwl_spark.spark.local import spark_session

# What commands show is as wide as a pipe's reader gets it, whatever the terminal.
os.environ.pop("COLUMNS", None)

# The programs that tests start, and Spark's workers, import `support` too.
os.environ["PYTHONPATH"] = os.pathsep.join(
    filter(None, [os.environ.get("PYTHONPATH"), str(Path(__file__).parent)])
)

# Property tests draw the same few examples each time. `make soak` draws more, with a fresh seed.
hypothesis.settings.register_profile(
    "clwl",
    derandomize=SEED == DEFAULT_SEED,
    max_examples=CASES,
    database=None,
    deadline=None,
    print_blob=True,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
hypothesis.settings.load_profile("clwl")

JAVA_OPTIONS = (
    "-XX:ReservedCodeCacheSize=400m",
    "-XX:+UseSerialGC",
    "-XX:MetaspaceSize=256m",
    "-Xms2g",
    "-Xmn1g",
    *(["-XX:+UseTransparentHugePages"] if sys.platform == "linux" else []),
)


@pytest.fixture(scope="session")
def spark(request: pytest.FixtureRequest) -> Iterator[SparkSession]:
    """A session of the engine that the test's file is for (`pytest_generate_tests`)."""
    if request.param == "spark":
        engine = _apache_spark(is_short=request.config.getoption("tier") != "full")
    else:
        engine = embedded_session()
    with engine as session:
        yield session


@contextmanager
def _apache_spark(*, is_short: bool) -> Iterator[SparkSession]:
    """One session for all tests that Spark has to run: two cores, one shuffle partition.

    Only in the full tier does this JVM live long enough for the C2 compiler to pay off.
    It can serve Spark Connect as well (tests/e2e/connect/conftest.py).
    """
    options = (*JAVA_OPTIONS, "-XX:TieredStopAtLevel=1") if is_short else JAVA_OPTIONS
    session = spark_session(
        {
            **SMALL_WORK,
            "spark.connect.grpc.binding.address": "127.0.0.1",
            "spark.connect.grpc.binding.port": "0",
            "spark.databricks.delta.snapshotPartitions": "1",
            "spark.driver.memory": "5g",
            "spark.driver.extraJavaOptions": " ".join(options),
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


@pytest.fixture(scope="session")
def week_lake(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The realistic week, routed with hops, for reading only. It needs no session."""
    return copy_week_lake(tmp_path_factory.mktemp("week") / "lake")


@pytest.fixture(autouse=True)
def _default_logging() -> None:
    """Keep the log level of an earlier test's command from hiding this test's log lines."""
    structlog.reset_defaults()
    structlog.contextvars.clear_contextvars()


@pytest.fixture(autouse=True)
def _queries_released(request: pytest.FixtureRequest) -> Iterator[None]:
    """Free a test's own queries, which the embedded engine would keep until its session ends."""
    if "spark" not in request.fixturenames:
        yield
        return
    with queries_released(request.getfixturevalue("spark")):
        yield


@pytest.fixture
def two_partitions(spark: SparkSession) -> Iterator[None]:
    """Spark spreads rows as it does many; the embedded engine, and routing's batches, always do."""
    with with_settings(spark, {"spark.sql.shuffle.partitions": "2"}):
        yield


ON_SPARK = re.compile(r"[\[-]spark[\]-]")
"""In the name of a test that has a session of Spark."""


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A test that asks for a session gets the embedded one, unless it is marked `spark`.

    One process holds one session at a time: pytest ends the one before it starts the other.
    """
    if "spark" in metafunc.fixturenames:
        marked = metafunc.definition.get_closest_marker("spark") is not None
        engine = os.environ.get("CLWL_TEST_ENGINE", "spark" if marked else "embedded")
        if metafunc.definition.path.parent.name == "stores":
            engine = "stores"  # An embedded session reads the store's address when it starts.
        metafunc.parametrize("spark", [engine], indirect=True, scope="session")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=TIERS, default="full", help="run only this tier's tests")
    parser.addoption("--skip-tier", choices=TIERS, help="leave out the tests of this smaller tier")


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark the random tests, which `make soak` runs with a fresh seed."""
    is_property_test = hypothesis.is_hypothesis_test(getattr(item, "function", None))
    if is_property_test or hasattr(getattr(item, "module", None), "SEED"):
        item.add_marker("seeded")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Select the tier. Tests on Spark run first, and those that start their own JVM run last."""
    selected = []
    deselected = []
    for item in items:
        is_selected = runs_in(item, config.getoption("tier"), config.getoption("skip_tier"))
        (selected if is_selected else deselected).append(item)
    config.hook.pytest_deselected(items=deselected)
    items[:] = sorted(selected, key=_order)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Show the seed with every failure, so that a random test can be repeated."""
    item.add_report_section("setup", "seed", f"CLWL_SEED={SEED}")


def pytest_configure() -> None:
    """Collect garbage as rarely as a command does (`clwl_spark.cli.entry`)."""
    gc.set_threshold(50_000)


def pytest_collection_finish() -> None:
    """Keep the modules and the tests out of later garbage collections."""
    gc.collect()
    gc.freeze()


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
