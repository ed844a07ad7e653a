"""The trial of the executors. Hosts that really differ are in tests/platforms."""

import pytest
from e2e.connect.conftest import server  # noqa: F401
from pyspark.sql.connect.session import SparkSession as ConnectSession

from clwl_spark.errors import SetupError
from clwl_spark.spark import executors
from clwl_spark.spark.executors import Place, is_own_executor, try_executors

pytestmark = [pytest.mark.full, pytest.mark.spark]


@pytest.fixture(params=["classic", "connect"])
def session(request, spark):
    if request.param == "classic":
        yield spark
        return
    remote = ConnectSession(request.getfixturevalue("server"))
    yield remote
    remote.stop()


def place(folder, **options):
    return Place("the lake", str(folder), "move it", **options)


def test_a_local_spark_with_this_python_needs_no_trial(spark):
    assert is_own_executor(spark)


@pytest.mark.parametrize("is_visible", [True, False], ids=["listed here", "listed by Spark"])
def test_a_shared_folder_passes_in_one_job(spark, session, tmp_path, monkeypatch, is_visible):
    if not is_visible:
        monkeypatch.setattr(executors, "_as_local", lambda _: None)
    count_jobs = spark.sparkContext._jsc.sc().dagScheduler().numTotalJobs
    before = count_jobs()
    assert try_executors(session, place(tmp_path / "a [new] lake"))
    assert count_jobs() - before == 1
    is_deletable = is_visible or session is spark
    assert any(path.is_file() for path in tmp_path.rglob("*")) is not is_deletable


def test_a_folder_that_cannot_be_written_is_named(session, tmp_path):
    (tmp_path / "file").touch()
    folder = tmp_path / "file" / "lake"
    with pytest.raises(SetupError, match=f"{folder}.*move it"):
        try_executors(session, place(folder))
    assert not try_executors(session, place(folder, is_optional=True))


def test_another_version_is_rejected(session, tmp_path, monkeypatch):
    monkeypatch.setattr(executors, "__version__", "0.1")
    for tried in (place(tmp_path), None):
        with pytest.raises(SetupError, match=r"driver has 0\.1"):
            try_executors(session, tried)
