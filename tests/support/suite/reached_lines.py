"""A pytest plugin to record each test's CPU time, and the lines of the daily job that it reaches.

A test also reaches the lines that built its shared fixtures, even if an earlier test paid for them.
Lines that run only in a subprocess or on the engine's own threads are not recorded.
"""

import json
import os
import time
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path

import coverage
import pytest

from support.lakes import templates as lakes
from support.suite.planted_faults import AREAS

_coverage = coverage.Coverage(data_file=None, include=[f"clwl_spark/{area}" for area in AREAS])
_open_contexts = [""]
_contexts_used = defaultdict(set)
_seconds = {}
_template = lakes.template


@contextmanager
def _context(name):
    for outer in _open_contexts:
        _contexts_used[outer].add(name)
    _open_contexts.append(name)
    _coverage.switch_context(name)
    try:
        yield
    finally:
        _open_contexts.pop()
        _coverage.switch_context(_open_contexts[-1])


def _recorded_template(key, build):
    with _context(f"template {key!r}"):
        return _template(key, build)


# Other modules import this function by name, so it is replaced before pytest loads them.
lakes.template = _recorded_template


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef):
    if fixturedef.scope == "function":
        return (yield)
    with _context(repr(fixturedef)):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    for definitions in item._fixtureinfo.name2fixturedefs.values():
        _contexts_used[item.nodeid].update(map(repr, definitions))
    started = time.process_time()
    with _context(item.nodeid):
        result = yield
    _seconds[item.nodeid] = time.process_time() - started
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtestloop():
    try:
        with _coverage.collect():
            return (yield)
    finally:
        _write_record(Path(os.environ["REACHED_LINES"]))


def _with_used_contexts(context):
    return {context}.union(*map(_with_used_contexts, _contexts_used[context]))


def _write_record(file):
    tests = {}
    lines = defaultdict(set)
    measured = _coverage.get_data()
    for path in measured.measured_files():
        name = os.path.relpath(path)
        for line, contexts in measured.contexts_by_lineno(path).items():
            for context in contexts:
                lines[context].add((name, line))
    for test, seconds in _seconds.items():
        reached = set().union(*(lines[context] for context in _with_used_contexts(test)))
        by_file = defaultdict(list)
        for name, line in sorted(reached):
            by_file[name].append(line)
        tests[test] = {"seconds": seconds, "lines": by_file}
    file.write_text(json.dumps(tests))
