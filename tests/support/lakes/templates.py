"""Template lakes: each is built once per test run, by whichever process first needs it."""

import atexit
import fcntl
import hashlib
import os
import pickle
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path

from pyspark.sql import SparkSession

from clwl_spark.lakehouse.store.format import HISTORY
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.spark.embedded import embedded_session, is_embedded
from clwl_spark.tables import (
    LEDGER,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_RESETS,
    TABLES,
)
from support.lakes.lake_rows import table_folder

DAILY_HOPS = 8

# The workers of a run inherit the variable, and so share the templates.
if "CLWL_TEST_LAKES" not in os.environ:
    os.environ["CLWL_TEST_LAKES"] = tempfile.mkdtemp(prefix="clwl-templates-")
    atexit.register(shutil.rmtree, os.environ["CLWL_TEST_LAKES"], ignore_errors=True)
_TEMPLATES = Path(os.environ["CLWL_TEST_LAKES"])


def lake_with(spark: SparkSession, folder: Path | str, tables: Iterable[str] = TABLES) -> Lake:
    """A lake in a folder with these tables, empty, and with its format if it needs one."""
    tables = set(tables)
    if tables & {table.name for table in HISTORY}:
        tables.add(LEDGER.name)
    empty = template("empty tables", lambda x: Lake(spark, str(x)).create([*TABLES.values()]))
    for source in {Path(table_folder(empty, name)) for name in tables}:
        shutil.copytree(source, Path(folder) / source.name)
    return Lake(spark, str(folder))


def copy_of(lake: Lake, folder: Path) -> Lake:
    """Copy a shared lake, so that what a test writes cannot affect the later tests."""
    return Lake(lake.spark, str(shutil.copytree(lake.root, folder / "lake")))


def made_once(
    spark: SparkSession, folder: Path | str, key: object, build: Callable[[Path], object]
) -> Lake:
    """Copy a `template` lake to a folder."""
    shutil.copytree(template(key, build), folder, dirs_exist_ok=True)
    return Lake(spark, str(folder))


def template(key: object, build: Callable[[Path], object]) -> Path:
    """Return the folder that `build` has filled. Tests must copy it before they change anything.

    The `repr` of `key` must include everything that the contents depend on.
    """
    folder = _TEMPLATES / hashlib.sha256(repr(key).encode()).hexdigest()
    _TEMPLATES.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            unfinished = folder.with_suffix(".unfinished")
            shutil.rmtree(unfinished, ignore_errors=True)
            unfinished.mkdir()
            build(unfinished)
            unfinished.rename(folder)
    return folder


def run_embedded(spark: SparkSession | None, function: Callable, *arguments: object) -> None:
    """Call `function(session, *arguments)` on the embedded engine, which builds small lakes faster.

    That takes another process unless `spark` is an embedded session.
    """
    if spark is not None and is_embedded(spark):
        function(spark, *arguments)
        return
    call = pickle.dumps((function, arguments))
    subprocess.run([sys.executable, __file__], input=call, check=True)


def share_plans(planned: Lake, lake: Lake) -> None:
    """Give a lake the plans of another one of the same topology, as if a run had made them.

    Planning is what takes Spark longest where messages are few; how they are routed with the plans
    is another question.
    """
    for table in (SNAPSHOT_RESETS, ROUTE_CANDIDATES, ROUTE_PLANS):
        shutil.rmtree(lake.path(table.name), ignore_errors=True)
        shutil.copytree(planned.path(table.name), lake.path(table.name))


if __name__ == "__main__":
    function, arguments = pickle.load(sys.stdin.buffer)  # noqa: S301  (from `run_embedded`)
    with embedded_session() as session:
        function(session, *arguments)
