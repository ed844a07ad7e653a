"""Tests that need servers, or libraries of platforms, and longer than `make test` may take."""

import os

import pytest

FIRST_COMPILER = "-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m -XX:MetaspaceSize=256m"


@pytest.fixture(autouse=True)
def _compiled_once(monkeypatch):
    """Platforms are installed without byte code, as little is needed: Python keeps that."""
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)


@pytest.fixture(autouse=True)
def _short_lived_javas(monkeypatch):
    """No Java that a test starts lives until its second compiler pays (docs/performance.md)."""
    given = os.environ.get("JAVA_TOOL_OPTIONS", "")
    monkeypatch.setenv("JAVA_TOOL_OPTIONS", f"{FIRST_COMPILER} {given}".strip())


def pytest_collection_modifyitems(items):
    """Whatever is in this folder is for `make platforms` alone."""
    for item in items:
        if "tests/platforms/" in item.path.as_posix():
            item.add_marker("platforms")
