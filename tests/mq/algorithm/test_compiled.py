"""numba is there when a loop is called, and not before."""

import os
import pickle
import subprocess
import sys

import numpy as np
import pytest
from support.random_cases.seed import SEED

from clwl_spark.mq.algorithm import choose
from clwl_spark.mq.algorithm.compiled import compile_now, run_interpreted

IMPORTING = """
import sys
from clwl_spark.tools.insights import insights
from clwl_spark.tools.shares import lake_shares
from clwl_spark.tools.xmitq import switch
from clwl_spark.lakehouse.validate import validate
from clwl_spark.cli.base import session
from clwl_spark.lakehouse.job import route
from clwl_spark.tools.report import write
assert "numba" not in sys.modules
from clwl_spark.mq.algorithm import choose
choose.load()
assert len(choose.choose_with_overrides.nopython_signatures) == 1
"""


@pytest.mark.full
def test_no_command_waits_for_numba_before_it_calls_a_loop():
    subprocess.run([sys.executable, "-c", IMPORTING], check=True)


def test_a_loop_goes_to_another_process_by_its_name():
    assert pickle.loads(pickle.dumps(choose.apply_resets)) is choose.apply_resets  # noqa: S301


def random_work(seed, messages):
    """Arguments of `choose_in_order`, with weights, CLWLMRUC, bindings, copies and resets."""
    draw = np.random.default_rng(seed)
    plans, channels, keys, snapshots = 6, 9, 5, 3
    copies = draw.choice([1, 1, 1, 3], plans)
    routes = draw.integers(0, 6, copies.sum())
    choices = choose.Choices(
        np.cumsum([0, *copies]).astype(np.int32),
        np.cumsum([0, *routes]).astype(np.int32),
        draw.integers(0, channels, routes.sum(), dtype=np.int32),
        draw.choice([50, 50, 50, 1, 99], routes.sum()),
        draw.random(routes.sum()) < 0.2,
        draw.choice([1, 2, 999_999_999], plans),
        bool(draw.integers(2)),
    )
    plan = draw.integers(0, plans, messages, dtype=np.int32)
    puts = choose.Puts(
        plan,
        np.sort(draw.integers(0, snapshots, messages, dtype=np.int32)),
        draw.integers(choose.NO_KEY, keys, messages, dtype=np.int32),
        1_790_000_000_000_000 + np.cumsum(draw.integers(0, 9, messages)),
        np.cumsum(copies[plan]) - copies[plan],
    )
    history = choose.History(
        np.array([2**40]),
        draw.integers(0, 2**40, (channels, 2)),
        np.array([-1]),
        draw.random(snapshots) < 0.5,
        np.full(keys, choose.NOT_CHOSEN),
        np.zeros(keys, np.int64),
    )
    outcomes = copies[plan].sum()
    return puts, choices, history, 20, np.full(outcomes, -1), np.zeros(outcomes, np.bool_)


def test_plain_python_and_compiled_code_give_the_same_choices_and_history():
    for seed in range(SEED, SEED + 100):
        plain, fast = random_work(seed, 200), random_work(seed, 200)
        run_interpreted(choose.choose_in_order, *plain)
        compile_now(choose.choose_with_overrides)
        choose.choose_in_order(*fast)
        np.testing.assert_equal(plain, fast, f"seed {seed}")


SIZES = """
import sys
from mq.algorithm.test_compiled import choose, random_work
choose.choose_in_order(*random_work(1, 5_000))
assert "numba" not in sys.modules
choose.choose_in_order(*random_work(1, 200_000))
assert len(choose.choose_with_overrides.nopython_signatures) == 1
"""


@pytest.mark.core
def test_only_a_large_batch_needs_the_compiler(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join(sys.path))
    subprocess.run([sys.executable, "-c", SIZES], check=True)
