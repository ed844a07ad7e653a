"""Try in one task whether Spark's executors have this version of clwl, and share a folder.

No setting shows either. A path is local to each host unless something mounts it there, and an
executor may have another Python, user or credentials than the driver.
"""

import re
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import pyarrow as pa
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession

from clwl_spark.errors import SetupError
from clwl_spark.spark.conf import serverless_folder
from clwl_spark.spark.files import delete_or_warn, escape_glob
from clwl_spark.spark.filesystem.files import delete_folder
from clwl_spark.spark.internals import has_jvm
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.version import __version__

_TRIALS: Final = "_clwl_trials"
_NO_VERSION: Final = "none"
_VERSION_IN_PATH: Final = re.compile(r"/version=([^/]+)/part-[^/]+$")
_EXCEPTION: Final = re.compile(r"\w(?:Error|Exception): (.+)")
_FAILED_TASK: Final = re.compile("due to stage failure|TASK_WRITE_FAILED")
_INSTALL: Final = (
    f"Install clwl {__version__} on every executor, for Python "
    f"{sys.version_info.major}.{sys.version_info.minor}, and set PYSPARK_PYTHON to that Python"
)


@dataclass(frozen=True, slots=True)
class Place:
    """A folder that the driver and the executors must share.

    Attributes:
        name: what it is to the user, such as "the lake".
        remedy: how to choose another one.
        is_optional: a catalog may keep even the driver from writing there by path.
    """

    name: str
    folder: str
    remedy: str
    is_optional: bool = False


def is_own_executor(spark: SparkSession) -> bool:
    """Return whether tasks run in the driver's own JVM, and with this very Python."""
    if not has_jvm(spark) or serverless_folder(spark):
        return False
    context = spark.sparkContext
    is_local = (context.master or "").partition("[")[0] == "local"
    return is_local and context.pythonExec == sys.executable


def try_executors(spark: SparkSession, place: Place | None) -> bool:
    """Have an executor write its version of clwl to a place, in one job if all is well.

    Returns:
        Whether a place was tried. Otherwise only the version was.

    Raises:
        SetupError: the executor lacks this version, or does not share the place.
    """
    if place is None:
        _require_version(_collect_version(spark))
        return False
    try:
        version = _write_version(spark, place.folder)
    except (PySparkException, Py4JJavaError) as error:
        # The task also fails if the executor's Python does, and that has another remedy.
        _require_version(_collect_version(spark))
        if place.is_optional and not _FAILED_TASK.search(str(error)):
            return False
        raise SetupError(
            f"Spark cannot write to {place.name}, {place.folder} ({_cause(error)}). The driver and "
            f"all executors need write access to it. Grant that, or {place.remedy}"
        ) from error
    if version is None:
        raise SetupError(
            f"Spark's executors do not share {place.name}, {place.folder}: the driver cannot see a "
            f"file that one of them wrote there. Mount it on every host, or {place.remedy}"
        )
    _require_version(version)
    return True


@contextmanager
def trial_folder(spark: SparkSession, parent: str) -> Iterator[str]:
    """Yield the name of a new folder, and delete it afterwards if that needs no Spark job."""
    # Spark Connect cannot delete files, so its trials are kept together in one folder.
    separator = "-" if has_jvm(spark) else "/"
    folder = f"{parent.rstrip('/')}/{_TRIALS}{separator}{uuid.uuid4().hex}"
    try:
        yield folder
    finally:
        if local := _as_local(folder):
            delete_folder(str(local))
        elif has_jvm(spark):
            delete_or_warn(spark, folder)


def _as_local(folder: str) -> Path | None:
    """Return a trial's folder if this process sees it. Its name is random, so it is the same."""
    path = Path(folder.removeprefix("file:"))
    return path if path.is_dir() else None


def _version_frame(spark: SparkSession) -> DataFrame:
    # A nested function is sent whole, so it also runs on an executor that lacks the package.
    def read_version(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        try:
            version = import_module("clwl_spark.version").__version__
        except ImportError:
            version = _NO_VERSION
        for _ in batches:
            yield pa.record_batch([pa.array([version]), pa.array([""])], ["version", "text"])

    return spark.range(0, 1, 1, 1).mapInArrow(read_version, "version string, text string")


def _collect_version(spark: SparkSession) -> str:
    try:
        (row,) = _version_frame(spark).collect()
    except (PySparkException, Py4JJavaError) as error:
        message = f"Spark's executors cannot run Python code ({_cause(error)}). {_INSTALL}"
        raise SetupError(message) from error
    return str(row["version"])


def _write_version(spark: SparkSession, parent: str) -> str | None:
    """Return the version that an executor wrote below a folder; None if the driver misses it."""
    with trial_folder(spark, parent) as folder:
        # The version becomes part of the file's path, because reading a file takes a second job.
        _version_frame(spark).write.partitionBy("version").text(f"{folder}/rows")
        if local := _as_local(folder):
            files = [str(file) for file in local.rglob("part-*")]
        else:
            files = spark.read.text(escape_glob(f"{folder}/rows")).inputFiles()
    matches = filter(None, map(_VERSION_IN_PATH.search, files))
    return next((unquote(match[1]) for match in matches), None)


def _require_version(version: str) -> None:
    if version == _NO_VERSION:
        raise SetupError(f"the Python of Spark's executors cannot import clwl_spark. {_INSTALL}")
    if version != __version__:
        raise SetupError(
            f"Spark's executors have clwl {version}, but the driver has {__version__}. {_INSTALL}"
        )


def _cause(error: Exception) -> str:
    """Return the innermost message of an error that wraps Java's and Python's stack traces."""
    text = str(error).strip()
    messages: list[str] = _EXCEPTION.findall(text) or [text.partition("\n")[0]]
    return messages[-1].rstrip(". ")
