"""Neither routing a DataFrame nor a lake's commands change a setting of a classic session."""

import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from api.test_transformation import destinations, puts, write_scripts
from pyspark.sql import SparkSession
from pyspark.sql.conf import RuntimeConfig
from pyspark.sql.streaming import StreamingQueryListener
from structlog.testing import capture_logs
from support.kills.writes import watching_writes
from support.platforms.spark_jobs import counting_jobs

import clwl_spark as cw
from clwl_spark.snapshots import private_source
from clwl_spark.spark import helper_process
from clwl_spark.spark.session_copies import session_copy

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture(scope="module")
def lake_root(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("user_session")
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    lake.ingest(write_scripts(folder / "in"), "s", valid_from="2026-01-01T00:00:00Z")
    return folder / "lake"


@pytest.mark.parametrize("helper", ["works", "fails", "cannot hold the tables"])
def test_no_setting_changes(spark, lake_root, monkeypatch, helper):
    changed, original = [], RuntimeConfig.set

    def record(conf, name, value):
        changed.extend([name] * (conf is spark.conf))
        original(conf, name, value)

    lake = cw.lake(lake_root, spark=spark)
    monkeypatch.setattr(RuntimeConfig, "set", record)
    if helper == "fails":
        monkeypatch.setattr(sys, "executable", "false")
        monkeypatch.setattr(helper_process, "_helper_of", lambda _: helper_process._Helper())
    elif helper != "works":
        monkeypatch.setattr(private_source, "MAX_ROWS_IN_MEMORY", 1)
    with capture_logs() as logs:
        outcomes = cw.route(puts(spark, 3), lake.topology(), hops=0)
    assert len([x for x in logs if x["log_level"] == "warning"]) == (helper == "fails")
    assert destinations(outcomes) == ["ONE", "TWO", "ONE"]
    assert not changed
    assert SparkSession.getActiveSession() is spark


def without_banned_hosts(destinations):
    banned = destinations.sparkSession.table("clwl_banned")
    return destinations.join(banned, "dest_qmgr", "left_anti")


@pytest.mark.slow
def test_an_exit_sees_the_sessions_views_and_planning_stays_cheap(spark, lake_root):
    user = spark.newSession()
    user.conf.set("spark.sql.adaptive.enabled", "true")
    user.sql("CREATE TEMPORARY VIEW clwl_banned AS SELECT 'ONE' AS dest_qmgr")
    topology = cw.lake(lake_root, spark=user).topology()
    exit_function = f"{__name__}:without_banned_hosts"
    with counting_jobs(user) as jobs:
        outcomes = cw.route(puts(user, 3), topology, hops=0, exit_function=exit_function)
    assert destinations(outcomes) == ["TWO"] * 3
    assert jobs.total() <= 30


class Started(StreamingQueryListener):
    def __init__(self):
        self.queries = []

    def onQueryStarted(self, event):  # noqa: N802
        self.queries.append(event.id)

    def onQueryProgress(self, event):  # noqa: N802
        pass

    def onQueryTerminated(self, event):  # noqa: N802
        pass


@pytest.fixture
def catalog_lake(spark, tmp_path):
    settings = {"checkpoints": str(tmp_path / "checkpoints"), "state_partitions": 1}
    spark.sql("CREATE SCHEMA clwl_shared")
    yield cw.lake(catalog="spark_catalog.clwl_shared", spark=spark, settings=settings)
    spark.sql("DROP SCHEMA clwl_shared CASCADE")


def test_another_thread_sees_no_change_while_a_lake_works(
    spark, catalog_lake, tmp_path, monkeypatch
):
    def view_of_other_thread():
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(lambda: (spark.conf.getAll, SparkSession.active())).result()

    def look(*_):
        seen.append(view_of_other_thread())

    def set_then_look(conf, name, value):
        set_setting(conf, name, value)
        look()

    seen, set_setting, listener = [], RuntimeConfig.set, Started()
    before = view_of_other_thread()
    monkeypatch.setattr(RuntimeConfig, "set", set_then_look)
    lake = catalog_lake
    spark.streams.addListener(listener)
    with watching_writes(before=look):
        lake.ingest(write_scripts(tmp_path / "in"), "s", valid_from="2026-01-01T00:00:00Z")
        lake.load_frame(puts(spark, 3))
        assert lake.route(hops=2).engine == "spark"
        arrivals = lake.view("puts")
    spark.streams.removeListener(listener)

    assert seen
    assert all(view == before for view in seen)
    assert listener.queries
    arrivals.createOrReplaceTempView("clwl_arrivals")
    assert spark.table("clwl_arrivals").count() == 3
    spark.catalog.dropTempView("clwl_arrivals")


def test_a_copy_keeps_generated_methods_compilable_unless_the_user_has_set_a_limit(spark):
    name = "spark.sql.codegen.hugeMethodLimit"
    own = spark.newSession()
    with session_copy(own) as copy:
        assert (copy.conf.get(name), own.conf.get(name)) == ("8000", "65535")
    own.conf.set(name, "20000")
    with session_copy(own) as copy:
        assert copy.conf.get(name) == "20000"


def test_a_copy_has_the_sessions_views_functions_settings_and_current_catalog(spark):
    own = spark.newSession()
    own.range(2).createTempView("numbers")
    own.sql("CREATE TEMPORARY FUNCTION twice(n BIGINT) RETURNS BIGINT RETURN 2 * n")
    own.conf.set("spark.sql.session.timeZone", "Asia/Tokyo")
    query = "SELECT twice(max(id)), current_timezone() FROM numbers"
    with session_copy(own) as copy:
        assert copy is not own
        assert tuple(copy.sql(query).first()) == (2, "Asia/Tokyo")

    jdbc = "org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog"
    own.conf.set("spark.sql.catalog.other", jdbc)
    own.conf.set("spark.sql.catalog.other.url", "jdbc:derby:memory:other")
    own.sql("SET CATALOG other")
    with session_copy(own) as copy:
        assert copy.catalog.currentCatalog() == "other"
