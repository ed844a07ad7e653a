"""The Python API: where a lake is, whose session is used, and what importing starts."""

import gc
import subprocess
import sys
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from pyspark.sql import SparkSession

import clwl_spark as cw
from clwl_spark.cli.base import session
from clwl_spark.errors import MissingLakeError, UsageError

pytestmark = pytest.mark.full


def test_settings_are_those_of_the_commands(sessions, tmp_path):
    file = tmp_path / "own.toml"
    file.write_text("state_partitions = 3\nbinding_ttl = '7d'\n")
    found = cw.lake(tmp_path, config=file, settings={"state_partitions": 4}).settings
    assert (found.state_partitions, found.binding_ttl.days) == (4, 7)
    with pytest.raises(UsageError, match="unknown setting 'state_partition'"):
        cw.lake(tmp_path, settings={"state_partition": 4})
    assert sessions == ["started"]


@pytest.mark.slow
@pytest.mark.usefixtures("sessions")
def test_the_engine_argument_overrides_the_setting(tmp_path):
    lake = cw.lake(tmp_path, engine="spark", settings={"engine": "embedded"})
    assert lake.settings.engine == "spark"


def test_a_setting_of_none_is_not_given_and_a_tuple_is_a_list(sessions, tmp_path):
    given = {"checkpoints": None, "allowed_modules": ("ours",)}
    found = cw.lake(tmp_path, settings=given).settings
    assert (found.checkpoints, found.allowed_modules) == ("", ("ours",))
    assert sessions == ["started"]


@pytest.mark.usefixtures("sessions")
def test_the_exit_of_a_question_has_to_be_in_an_allowed_module(tmp_path):
    lake = cw.lake(tmp_path, settings={"allowed_modules": ["ours"]})
    other = "clwl_spark.rules.exit_examples:prefer_qmgr:QM2"
    for ask in (lake.route, lake.sweep):
        with pytest.raises(UsageError, match=r"not allowed. Add the module to the allowed_modules"):
            ask(exit_function=other)


def test_a_lake_has_one_place():
    with pytest.raises(UsageError, match="no lake specified"):
        cw.lake()
    with pytest.raises(UsageError, match="no lake specified"):
        cw.lake(None)
    with pytest.raises(UsageError, match="both a path"):
        cw.lake("here", catalog="a.b")


@pytest.fixture
def sessions(monkeypatch):
    """No session runs; what is started and ended is told."""
    told = []

    @contextmanager
    def started(*_):
        told.append("started")
        yield SimpleNamespace(number=len(told))
        told.append("ended")

    monkeypatch.setattr(SparkSession, "getActiveSession", lambda: None)
    monkeypatch.setattr(session, "session_for", started)
    return told


def test_a_folder_that_is_not_there_starts_no_session(sessions, tmp_path):
    with pytest.raises(MissingLakeError):
        cw.lake(tmp_path / "none")
    assert sessions == []


@pytest.mark.slow
def test_a_session_that_was_started_ends_with_the_block_and_not_before(sessions, tmp_path):
    with cw.lake(tmp_path) as lake:
        assert lake.tables.spark.number == 1
        other = cw.lake(tmp_path)
        del other
        gc.collect()
        assert sessions == ["started", "started"]
    assert sessions == ["started", "started", "ended"]
    lake.close()
    assert sessions == ["started", "started", "ended"]


def test_a_session_that_is_given_goes_on(sessions, tmp_path):
    mine = SimpleNamespace()
    with cw.lake(tmp_path, spark=mine) as lake:
        assert lake.tables.spark is mine
    assert sessions == []


def test_importing_the_package_imports_nothing_heavy():
    script = (
        "import sys, clwl_spark as cw; "
        "print([x for x in ('pyspark', 'pandas', 'pyarrow', 'clwl_spark.api') if x in sys.modules])"
        "; print('lake' in dir(cw), hasattr(cw, 'pond'), cw.UsageError.__name__)"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )
    assert done.stdout.splitlines() == ["[]", "True False UsageError"]
