"""Take a lake's turn as a command does, in this process or as if in another."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from contextvars import Context
from threading import Barrier

from clwl_spark.lakehouse.runs.lock import lake_turn
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.settings import read_settings


def turn_of(lake: Lake, *, waits: bool = False) -> AbstractContextManager[None]:
    return lake_turn(lake, read_settings(), waits=waits)


@contextmanager
def another_writer(lake: Lake) -> Iterator[None]:
    """Hold the turn without letting the block's own commands share it."""
    variables = Context()
    turn = turn_of(lake)
    variables.run(turn.__enter__)
    try:
        yield
    finally:
        variables.run(turn.__exit__, None, None, None)


def assert_one_at_a_time(open_lake: Callable[[], Lake], writers: int = 4) -> None:
    """Let writers start together. Each adds 1 to a number, and a shared turn would lose one."""
    start = Barrier(writers)
    total = 0

    def add_one(_: int) -> None:
        nonlocal total
        lake = open_lake()
        start.wait()
        with turn_of(lake, waits=True):
            before = total
            time.sleep(0.05)
            total = before + 1

    with ThreadPoolExecutor(writers) as pool:
        list(pool.map(add_one, range(writers)))
    assert total == writers
