"""The embedded engine: Sail, which answers PySpark's Connect client within this process.

Sail runs DataFrame code on DataFusion: there is no Java to wait for. The server listens on
loopback, at a port that the system gives it, and is a thread of this process: however the process
ends, it ends as well. `private_port` keeps other processes from connecting to it.
"""

import atexit
import hashlib
import importlib
import logging
import os
import re
import shutil
import sys
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from importlib import metadata
from pathlib import Path
from typing import Any, Final

from pyspark.errors import PySparkException
from pyspark.sql import SparkSession

from clwl_spark.filesystem.access import sail_variables
from clwl_spark.spark.libraries import SAIL, install_command
from clwl_spark.spark.machine import TemporaryFolder, machine_cores, machine_memory_mib
from clwl_spark.spark.private_port import LOOPBACK, private_port
from clwl_spark.spark.signals import repeating, uninterrupted

_CLIENT: Final = ("grpc", "grpc_status", "google.rpc", "google.protobuf", "zstandard")
"""What PySpark's Connect client imports, beside pandas and pyarrow."""
CONNECT_MODE: Final = "SPARK_CONNECT_MODE_ENABLED"
"""PySpark's functions make columns for Connect where this variable is set."""
_MEBIBYTE: Final = 2**20
_PARTITIONS: Final = 4
"""The least of a frame: with fewer, DataFusion sends rows that are together by some columns out
anew, and sorts them, for each window that takes these and others."""
_STDERR: Final = 2
_ALIVE_SECONDS: Final = 300.0
"""Sail forgets a session from which nothing came for 900 seconds: a notebook's over lunch."""
_AGAIN: Final = 4
"""So often a call is made again, after 50, 200, 800 and 3,200 milliseconds."""
_SCRATCH: Final = "clwl_scratch"
"""Attribute of an embedded session: its folder of temporary files."""
_PORT: Final = "clwl_port"
_OF_BLOCK: Final[ContextVar[list[Path] | None]] = ContextVar("folders of a block", default=None)
_PLAIN: Final = re.compile(r"[\w./+=-]*", re.ASCII)


def why_not_here() -> str:
    """Why this Python has no embedded engine; '' = it has one."""
    try:
        installed = metadata.version("pysail")
    except metadata.PackageNotFoundError:
        return f"pysail is not installed: {install_command('pysail')}"
    if installed != SAIL:
        return f"pysail is {installed}, this version needs {SAIL}: {install_command('pysail')}"
    absent = [x for x in _CLIENT if not _is_there(x)]
    if absent:
        return f"PySpark's Connect client lacks {', '.join(absent)}: {install_command('pyspark')}"
    return ""


@contextmanager
def embedded_session(memory_mib: int = 0) -> Iterator[SparkSession]:
    """Start Sail and give a session of it; both end with the block.

    Args:
        memory_mib: most memory that queries may use together; above it they spill to files where
            Sail can, or fail. 0 = half of the machine's.
    """
    # The port is open to all until the client has connected, so the slow import comes first.
    importlib.import_module("pyspark.sql.connect.session")
    folder = TemporaryFolder("clwl-sail-")
    scratch = folder.path
    atexit.register(folder.close)
    most = (memory_mib or machine_memory_mib() // 2) * _MEBIBYTE
    with _variables(_server_settings(scratch, most)):
        server = importlib.import_module("pysail.spark").SparkConnectServer(LOOPBACK, 0)
        server.start(background=True)
    logging.getLogger("pyspark.sql.connect.client").setLevel(logging.CRITICAL)
    try:
        with _variables({CONNECT_MODE: "1", **sail_variables()}):
            yield from _session(server.listening_address[1], scratch)
    finally:
        with uninterrupted():
            server.stop()
            folder.close()


def _session(port: int, scratch: Path) -> Iterator[SparkSession]:
    client = importlib.import_module("pyspark.sql.connect.session")
    retries = importlib.import_module("pyspark.sql.connect.client.retries")
    session: Any = None
    try:
        # Interrupted half-made, a client would look for its server for minutes when Python ends.
        with uninterrupted():
            session = client.SparkSession.builder.remote(f"sc://{LOOPBACK}:{port}").create()
            # What a lost connection would need takes longer than most queries of this process.
            session.client.disable_reattachable_execute()
            # PySpark waits ten minutes for a server that is gone; this one is of this process.
            again: Any = retries.RetryPolicy(_AGAIN, initial_backoff=50, backoff_multiplier=4.0)
            again.can_retry = _broke_off
            session.client.set_retry_policies([again])
        # Sail's thread installs a Ctrl-C handler that stops the server. It has done so by the time
        # it answers, and the end of this block replaces that handler with Python's.
        with uninterrupted():
            session.conf.set("spark.sql.session.timeZone", "UTC")
            # Where a column was made is looked up in Python's stack, 3 % of an answer's time.
            session.conf.set("spark.python.sql.dataFrameDebugging.enabled", "false")
        setattr(session, _SCRATCH, scratch)
        setattr(session, _PORT, port)
        ask = partial(session.conf.get, "spark.sql.session.timeZone")
        with private_port(port), repeating(ask, _ALIVE_SECONDS, (PySparkException,)):
            yield session
    finally:
        if session is not None:
            with uninterrupted():  # a client that is left open calls its server when Python ends
                session.stop()


def _broke_off(error: BaseException) -> bool:
    """Whether a call ended with no word of Sail on it; False for a query, which gave rows maybe."""
    grpc = importlib.import_module("grpc")
    rpc_status = importlib.import_module("grpc_status.rpc_status")
    is_query = isinstance(error, Iterator)
    return isinstance(error, grpc.RpcError) and not is_query and not rpc_status.from_call(error)


def is_embedded(spark: SparkSession) -> bool:
    """Whether the session is one of `embedded_session`."""
    return hasattr(spark, _SCRATCH)


def missing_jvm_hint(spark: SparkSession) -> str:
    """Return sentences to append to an error of a user's code, which may have needed a JVM."""
    if not is_embedded(spark):
        return ""
    return (
        ". It ran on the embedded engine, which has no JVM, RDDs or sparkContext. If it needs "
        'them, use --engine spark, or in Python cw.lake(..., engine="spark")'
    )


def port_of(spark: SparkSession) -> int:
    """Return the loopback port of an embedded session's server."""
    return int(getattr(spark, _PORT))


def scratch_folder(spark: SparkSession) -> Path:
    """The folder of temporary files of an embedded session; it goes with the session."""
    folder: Path = getattr(spark, _SCRATCH)
    return folder


def new_scratch_folder(spark: SparkSession) -> Path:
    """The path of a folder that is not there yet, for rows that an embedded session keeps."""
    folder = scratch_folder(spark) / "checkpoints" / uuid.uuid4().hex
    if (block := _OF_BLOCK.get()) is not None:
        block.append(folder)
    return folder


@contextmanager
def scratch_released() -> Iterator[None]:
    """Delete what `new_scratch_folder` named within the block when it ends."""
    folders: list[Path] = []
    outer = _OF_BLOCK.set(folders)
    try:
        yield
    finally:
        _OF_BLOCK.reset(outer)
        for folder in folders:
            shutil.rmtree(folder, ignore_errors=True)


@contextmanager
def queries_released(spark: SparkSession) -> Iterator[None]:
    """Make the embedded engine drop this thread's queries when the block ends.

    Sail keeps each finished query, with its plan and rows, until the client releases it. Our
    client never does, because it has reattachable execution turned off.
    """
    if not is_embedded(spark):
        yield
        return
    tag = uuid.uuid4().hex
    spark.addTag(tag)
    try:
        yield
    finally:
        spark.removeTag(tag)
    spark.interruptTag(tag)


def plain_path(spark: SparkSession, folder: str) -> str:
    """A path of a folder in which no character has a meaning; Sail takes some for patterns."""
    if _PLAIN.fullmatch(folder):
        return folder
    link = Path(scratch_folder(spark), "links", hashlib.sha256(folder.encode()).hexdigest())
    if not link.is_symlink():
        link.symlink_to(Path(folder).absolute(), target_is_directory=True)
    return str(link)


@contextmanager
def without_panic_texts() -> Iterator[None]:
    """For the block, only Python writes to standard error.

    A panic in Rust prints its own text there before it becomes an error that says the same.
    """
    if sys.stderr is not sys.__stderr__ or sys.stderr is None or sys.stderr.fileno() != _STDERR:
        yield
        return
    before, saved_fd = sys.stderr, os.dup(_STDERR)
    before.flush()
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, _STDERR)
    os.close(nowhere)
    sys.stderr = os.fdopen(saved_fd, "w", buffering=1, encoding="utf-8", errors="backslashreplace")
    try:
        yield
    finally:
        sys.stderr.flush()
        os.dup2(saved_fd, _STDERR)
        sys.stderr.close()
        sys.stderr = before


def _server_settings(scratch: Path, most_bytes: int) -> dict[str, str]:
    """Sail's settings, which it takes from the environment when a server is made."""
    checkpoints, spilled = scratch / "checkpoints", scratch / "spilled"
    for folder in (checkpoints, spilled, scratch / "links"):
        folder.mkdir()
    return {
        "RUST_LOG": os.environ.get("RUST_LOG", "off"),
        "SAIL_EXECUTION__CHECKPOINT__PATH": str(checkpoints),
        "SAIL_EXECUTION__DEFAULT_PARALLELISM": str(max(_PARTITIONS, machine_cores())),
        # The only files that Sail writes are the session's own, read at once and whole.
        "SAIL_PARQUET__COMPRESSION": "snappy",
        "SAIL_PARQUET__STATISTICS_ENABLED": "chunk",
        # By default these caches keep every temporary file's footer for half an hour.
        "SAIL_PARQUET__FILE_METADATA_CACHE__SIZE_LIMIT": str(16 * _MEBIBYTE),
        "SAIL_PARQUET__FILE_STATISTICS_CACHE__MAX_ENTRIES": "1000",
        # Who can spill has a share of its own: where the first took all, a later sort failed.
        "SAIL_RUNTIME__MEMORY_POOL__TYPE": "fair",
        "SAIL_RUNTIME__MEMORY_POOL__FAIR__MAX_SIZE": str(most_bytes),
        "SAIL_RUNTIME__TEMPORARY_FILES__PATHS": f'["{spilled}"]',
    }


def _is_there(module: str) -> bool:
    try:
        importlib.import_module(module)
    except ImportError:
        return False
    return True


@contextmanager
def _variables(variables: Mapping[str, str]) -> Iterator[None]:
    """Set environment variables for the block, and put back what was there."""
    before = {name: os.environ.get(name) for name in variables}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value
