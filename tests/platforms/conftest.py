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
