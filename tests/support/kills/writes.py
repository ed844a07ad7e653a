"""Watch the writes to a lake's tables in this process, and kill the work at one of them.

A kill is an exception here. `killed_lakes` uses the same hooks to kill a real process.
"""

import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any
from unittest import mock

from pyspark.sql import SparkSession

import clwl_spark as cw
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.tables import LEDGER

Hook = Callable[[Lake, str], object]
"""Is called with the lake and the name of the table."""
Point = str | int | Callable[[str], bool]
"""The first write to a table, the nth write of all, or the first whose table meets a condition."""

_WRITERS = (
    "add_files",
    "append",
    "append_if_new",
    "change",
    "delete",
    "delete_instants",
    "delete_before",
    "delete_period",
    "merge",
    "overwrite",
    "replace",
    "replace_period",
    "replace_times",
    "update",
)


class KilledError(Exception):
    """A kill on Spark, whose streams pass on only ordinary exceptions."""


class _Killed(BaseException):
    """Stands for SIGKILL, so no handler may catch it."""


@contextmanager
def watching_writes(before: Hook | None = None, after: Hook | None = None) -> Iterator[None]:
    """Call a function before or after each write to a table."""
    within = threading.local()

    def watched(write: Callable[..., None]) -> Callable[..., None]:
        def method(lake: Lake, table: str, *arguments: Any, **options: Any) -> None:
            # One write can lead to others, as to the ledger. Only the outermost counts.
            if getattr(within, "write", False):
                write(lake, table, *arguments, **options)
                return
            if before:
                before(lake, table)
            within.write = True
            try:
                write(lake, table, *arguments, **options)
            finally:
                within.write = False
            if after:
                after(lake, table)

        return method

    with mock.patch.multiple(Lake, **{name: watched(getattr(Lake, name)) for name in _WRITERS}):
        yield


class Kill:
    """A kill at one write. `happened` is false if the work ended before it."""

    def __init__(self, point: Point) -> None:
        self.happened = False
        self._point = point
        self._writes = count(1)

    def strike_if_due(self, lake: Lake, table: str) -> None:
        number = next(self._writes)
        is_due = self._point(table) if callable(self._point) else self._point in (table, number)
        if is_due:
            self.happened = True
        self.stop_if_dead(lake, table)

    def stop_if_dead(self, lake: Lake, _table: str) -> None:
        """Keep other threads and clean-up code from writing, as a real kill does."""
        if self.happened:
            raise _Killed if lake.is_embedded else KilledError


@contextmanager
def killed_after(point: Point) -> Iterator[Kill]:
    """End the block right after a write."""
    kill = Kill(point)
    with _surviving(kill), watching_writes(before=kill.stop_if_dead, after=kill.strike_if_due):
        yield kill


@contextmanager
def killed_before(point: Point) -> Iterator[Kill]:
    """End the block right before a write."""
    kill = Kill(point)
    with _surviving(kill), watching_writes(before=kill.strike_if_due):
        yield kill


@contextmanager
def _surviving(kill: Kill) -> Iterator[None]:
    """Catch the kill, which also loses the ledger's deferred changes."""
    commit = Ledger._commit

    def commit_if_alive(ledger: Ledger, lake: Lake, **options: Any) -> None:
        kill.stop_if_dead(lake, LEDGER.name)
        commit(ledger, lake, **options)

    try:
        with mock.patch.object(Ledger, "_commit", commit_if_alive):
            yield
    except _Killed:
        pass
    except Exception as error:
        if KilledError.__name__ not in repr(error) + str(error):  # Spark wraps it
            raise


def killed_copies(
    spark: SparkSession, folder: Path, command: str, file: Path | str
) -> Iterator[Any]:
    """Yield open copies of a lake, in each of which a command was killed before another write."""
    for write in count(1):
        copy = shutil.copytree(folder, folder.with_name(f"{command}-{write}"))
        with cw.lake(copy, spark=spark) as lake:
            with killed_before(write) as kill:
                getattr(lake, command)(file)
            if not kill.happened:
                assert write > 1, "the command wrote nothing"
                return
            yield lake
