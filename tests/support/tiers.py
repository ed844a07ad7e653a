"""Which tests `make test` leaves to `make test-full`.

A test that needs a session or a subprocess is in the full tier unless it is marked `core`. That is
detected from what the test, its fixtures and their helpers refer to, so a new expensive test cannot
slow down the default run by accident.
"""

import inspect
import multiprocessing
import subprocess
from functools import cache
from pathlib import Path
from types import CodeType

import pytest

import clwl_spark
from clwl_spark import cli
from clwl_spark.pipeline.engines.workers import Workers, workers
from clwl_spark.spark.embedded import embedded_session
from clwl_spark.spark.local import spark_session
from clwl_spark.store.sessions import session_for

TESTS = str(Path(__file__).parents[1])
EXPENSIVE = (
    subprocess, multiprocessing, Workers, workers,
    clwl_spark, clwl_spark.lake, cli, cli.main,
    embedded_session, spark_session, session_for,
)  # fmt: skip
EXPENSIVE_MARKERS = frozenset({"spark", "java", "network", "platforms"})


def is_full_only(item: pytest.Item) -> bool:
    markers = {x.name for x in item.iter_markers()}
    if "core" in markers:
        return False
    # pytest has no public way to list the functions behind a test's fixtures.
    fixtures = [x[-1].func for x in item._fixtureinfo.name2fixturedefs.values()]
    return (
        bool(markers & EXPENSIVE_MARKERS)
        or "spark" in item.fixturenames
        or any(map(_is_expensive, [item.function, *fixtures]))
    )


@cache
def _is_expensive(function):
    seen, todo = set(), [function]
    while todo:
        value = todo.pop()
        if any(value is x for x in EXPENSIVE):
            return True
        if id(value) not in seen:
            seen.add(id(value))
            todo += _referenced(value)
    return False


def _referenced(value):
    """The globals that a function of the test suite uses, or the members of one of its classes."""
    if inspect.isclass(value):
        return [x for x in vars(value).values() if _is_ours(x)]
    if not _is_ours(value):
        return []
    function = _unwrapped(value)
    return [function.__globals__[x] for x in _names(function.__code__) if x in function.__globals__]


def _is_ours(value):
    function = _unwrapped(value)
    return inspect.isfunction(function) and function.__code__.co_filename.startswith(TESTS)


def _unwrapped(value):
    if not inspect.isroutine(value):
        return value
    inner = getattr(getattr(value, "hypothesis", None), "inner_test", value)
    return inspect.unwrap(inner)


def _names(code):
    nested = (x for x in code.co_consts if isinstance(x, CodeType))
    return {*code.co_names}.union(*map(_names, nested))
