"""numba is there when a loop is called, and not before."""

import pickle
import subprocess
import sys

from clwl_spark.mq.algorithm import choose

IMPORTING = """
import sys
from clwl_spark.cli import insights, report, route, shares, validate, xmitq
assert "numba" not in sys.modules
from clwl_spark.mq.algorithm import choose
choose.load()
assert len(choose.route_in_turn.nopython_signatures) == 1
"""


def test_no_command_waits_for_numba_before_it_calls_a_loop():
    subprocess.run([sys.executable, "-c", IMPORTING], check=True)


def test_a_loop_goes_to_another_process_by_its_name():
    assert pickle.loads(pickle.dumps(choose.route_in_turn)) is choose.route_in_turn  # noqa: S301
