"""Tests that need servers, or libraries of platforms, and longer than `make test` may take."""

import pytest


@pytest.fixture(autouse=True)
def _compiled_once(monkeypatch):
    """Platforms are installed without byte code, as little is needed: Python keeps that."""
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)


@pytest.fixture
def _without_java(spark):
    """Commands in this process would take the session of Spark that an earlier test has left."""


def pytest_collection_modifyitems(items):
    """Whatever is in this folder is for `make platforms` alone."""
    for item in items:
        if "tests/platforms/" in item.path.as_posix():
            item.add_marker("platforms")


@pytest.fixture
def scheduled_days(tmp_path):
    """Return each run's variables and exit code: invalid input, a bad day and a healthy one."""
    landing = tmp_path / "A.mqsc"
    landing.write_text(
        "* 2026-09-14T06:00:00Z\n* Queue manager name: A\n"
        "ALTER QMGR DEADQ(DLQ)\nDEFINE QLOCAL(DLQ)\nDEFINE QLOCAL(Q)\n"
    )
    runs = [({"CLWL_LANDING": str(tmp_path / "absent")}, 2)]
    for day, queue, code in ((14, "MISSING", 1), (15, "Q", 0)):
        records = tmp_path / f"{day}.csv"
        records.write_text(
            f"qmgr,put_seq,put_time,object_name\nA,{day},2026-09-{day}T09:00Z,{queue}\n"
        )
        runs.append(({"CLWL_LANDING": str(landing), "CLWL_RECORDS": str(records)}, code))
    return runs
