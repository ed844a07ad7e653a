"""Count how many small random faults in the daily job's code the tiers `core` and `cheap` detect.

`record` copies the checkout and finds the lines that each test reaches. `plant` then changes one
expression of that copy at a time, and runs only the tests that reach it.
"""

import argparse
import ast
import json
import multiprocessing
import os
import re
import shutil
import sys
from itertools import cycle, islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest

from support.suite.tiers import DAILY_JOB_TESTS

ROOT = Path(__file__).parents[3]
COPY = ROOT / "build/faults"
RECORD = COPY / "reached.json"
LOG = COPY / "pytest.log"

# The code of each area, and a pattern for the tests that are likeliest to detect its faults.
AREAS = {
    "lakehouse/counts/*.py": "final_counts|held_counts|restated_period",
    "lakehouse/backlogs/*.py": "backlogs/",
    "lakehouse/load/linking/*.py": "linking",
    "lakehouse/events/*.py": "timeline|event",
    "lakehouse/restate/restate.py": "restate",
    "lakehouse/validate/*.py": "validate/",
}
WRONG_OPERATORS = {
    ast.Eq: ast.NotEq, ast.NotEq: ast.Eq, ast.Is: ast.IsNot, ast.IsNot: ast.Is,
    ast.In: ast.NotIn, ast.NotIn: ast.In, ast.Lt: ast.LtE, ast.LtE: ast.Lt,
    ast.Gt: ast.GtE, ast.GtE: ast.Gt, ast.And: ast.Or, ast.Or: ast.And,
    ast.Add: ast.Sub, ast.Sub: ast.Add, ast.BitAnd: ast.BitOr,
}  # fmt: skip
WRONG_NAMES = {"min": "max", "max": "min", "any": "all", "all": "any"}


def spoil(node):
    """Put a fault into a node. Return False if there is none for its kind."""
    match node:
        case ast.Compare():
            node.ops[0] = WRONG_OPERATORS[type(node.ops[0])]()
        case ast.BoolOp() | ast.BinOp() | ast.AugAssign() if type(node.op) in WRONG_OPERATORS:
            node.op = WRONG_OPERATORS[type(node.op)]()
        case ast.If() | ast.IfExp() if not isinstance(node.test, ast.Compare):
            node.test = ast.UnaryOp(ast.Not(), node.test)
        case ast.Call(func=ast.Name(id=name)) if name in WRONG_NAMES:
            node.func.id = WRONG_NAMES[name]
        case ast.Constant(value=bool()):
            node.value = not node.value
        case ast.Constant(value=0 | 1):
            node.value += 1
        case ast.Expr(value=ast.Call()):
            node.value = ast.Constant(None)
        case _:
            return False
    return True


def nodes_in_functions(module):
    functions = [node for node in ast.walk(module) if isinstance(node, ast.FunctionDef)]
    statements = [statement for function in functions for statement in function.body]
    return list(dict.fromkeys(node for statement in statements for node in ast.walk(statement)))


def draw(count, seed):
    """Yield each fault's area, file and node number. Lines that no test reaches are drawn too."""
    chance = Random(seed)
    sites = {area: [] for area in AREAS}
    for area, found in sites.items():
        for file in sorted((COPY / "clwl_spark").glob(area)):
            nodes = nodes_in_functions(ast.parse(file.read_text()))
            found.extend((file, number) for number, node in enumerate(nodes) if spoil(node))
        chance.shuffle(found)
    for area in islice(cycle(AREAS), count):
        yield area, *sites[area].pop()


def likeliest_tests(tests, area, file, lines, seconds):
    """Return tests that reach the lines, as many as take that many seconds."""

    def promise(name):
        lines_per_second = len(tests[name]["lines"].get(file, ())) / (tests[name]["seconds"] + 3)
        return bool(re.search(AREAS[area], name)), lines_per_second

    reaching = [name for name in tests if lines.intersection(tests[name]["lines"].get(file, ()))]
    if not reaching:
        # Coverage does not see the code that the engine calls on its own threads.
        reaching = [name for name in tests if re.search(AREAS[area], name)]
    chosen = []
    for name in sorted(reaching, key=promise, reverse=True):
        if seconds > 0:
            chosen.append(name)
            seconds -= tests[name]["seconds"]
    return chosen


def run_pytest(*arguments):
    """Return pytest's exit code. Its output is in LOG."""
    # Importing these libraries takes longer than detecting most faults, so it is done once.
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["great_expectations", "numba", "pyspark.sql.connect.session"])
    process = context.Process(target=_pytest_in_copy, args=arguments)
    process.start()
    process.join()
    return process.exitcode


def _pytest_in_copy(*arguments):
    os.chdir(COPY)
    sys.path[:0] = [str(COPY), str(COPY / "tests")]
    for name in [name for name in sys.modules if name.partition(".")[0] == "support"]:
        del sys.modules[name]  # The tests need the copy's helpers.
    # Template lakes must be built again, with the fault.
    with TemporaryDirectory() as lakes, LOG.open("w") as log:
        os.environ.update(PYTHONPATH=str(COPY), CLWL_TEST_LAKES=lakes, REACHED_LINES=str(RECORD))
        os.dup2(log.fileno(), sys.stdout.fileno())
        sys.exit(int(pytest.main(["-q", *arguments])))


def first_failure(file, faulty_source, tests):
    """Return the first test that fails with the file's faulty source, or None."""
    source = file.read_text()
    try:
        file.write_text(faulty_source)
        exit_code = run_pytest("-x", "--tb=no", "--timeout=180", *tests)
    finally:
        file.write_text(source)
    if exit_code == 0:
        return None
    failure = re.search(r"^(?:FAILED|ERROR) (.+?)(?: - |$)", LOG.read_text(), re.MULTILINE)
    if not failure:
        sys.exit(f"pytest could not run the tests. See {LOG}.")
    return failure[1]


def plant(options):
    tests = json.loads(RECORD.read_text())
    detected = []
    for number, (area, file, site) in enumerate(draw(options.count, options.seed), start=1):
        if options.only and number not in options.only:
            continue
        module = ast.parse(file.read_text())
        node = nodes_in_functions(module)[site]
        before = ast.unparse(node).splitlines()[0]
        spoil(node)
        after = ast.unparse(node).splitlines()[0]
        name = str(file.relative_to(COPY))
        print(f"{number}. {name}:{node.lineno}: {before} -> {after}", flush=True)

        lines = set(range(node.lineno, node.end_lineno + 1))
        chosen = likeliest_tests(tests, area, name, lines, options.seconds)
        failure = first_failure(file, ast.unparse(module), chosen) if chosen else None
        print(f"   detected by {failure}" if failure else f"   MISSED by {len(chosen)} tests")
        detected.append(failure is not None)
    print(f"{sum(detected)} of {len(detected)} faults detected")


def record(tests):
    shutil.rmtree(COPY, ignore_errors=True)
    shutil.copytree(ROOT, COPY, ignore=shutil.ignore_patterns(".*", "build", "dist"))
    selection = ["--tier=cheap", "-m", "not (spark or java or platforms)", *tests]
    if run_pytest("-p", "support.suite.reached_lines", *selection):
        sys.exit(f"The tests must pass before faults are planted. See {LOG}.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=("record", "plant"))
    parser.add_argument("--count", type=int, default=20, help="number of faults")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=int, default=60, help="test time for each fault")
    parser.add_argument("--only", type=int, nargs="+", help="plant only these faults of the draw")
    parser.add_argument("--tests", nargs="+", default=DAILY_JOB_TESTS, help="tests to record")
    options = parser.parse_args()
    if options.step == "record":
        record(options.tests)
    else:
        plant(options)
