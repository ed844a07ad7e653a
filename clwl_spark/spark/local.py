"""Find the active Spark session, or start a local one that needs no set-up.

A session that somebody else created, such as a notebook's, is used as it is and left running.
"""

import atexit
import os
import signal
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import pyspark
from pyspark.errors import PySparkException
from pyspark.sql import SparkSession

from clwl_spark.errors import SetupError, WorkerLostError
from clwl_spark.rows import without_keys
from clwl_spark.spark.conf import LAPTOP_SETTINGS, QUIET_LOG, SHARED_SETTINGS
from clwl_spark.spark.embedded import CONNECT_MODE
from clwl_spark.spark.internals import java_package, start_gateway
from clwl_spark.spark.java_errors import Py4JJavaError, Py4JNetworkError
from clwl_spark.spark.machine import (
    TemporaryFolder,
    machine_cores,
    machine_memory_mib,
    with_environment,
)
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.classes import archive_options
from clwl_spark.spark.runtime.jars import delta_jars
from clwl_spark.spark.runtime.java import java_home
from clwl_spark.spark.signals import uninterrupted
from clwl_spark.spark.supported import (
    ADD_DELTA,
    require_local_start,
    require_session,
    require_spark,
)
from clwl_spark.tables.portable import IS_SPARK_3

MAX_MEMORY_GIGABYTES: Final = 6

_JAVA_OPTIONS: Final = "spark.driver.extraJavaOptions"
_WORKERS_OF: Final = "spark.python.daemon.module"
_WORKERS: Final = "clwl_spark.spark.python_workers"
_CLASS_PATH: Final = "spark.driver.extraClassPath"
# Routing needs throughput, not short pauses; this collector saves about an eighth of a large run.
# With the default thresholds, the C2 compiler takes a third of the CPU time of a run.
# These are 10 to 80 times as high, so it compiles little except the code that runs for each row.
_THROUGHPUT: Final = (
    "-XX:+UseParallelGC -XX:Tier4InvocationThreshold=300000 -XX:Tier4MinInvocationThreshold=50000 "
    "-XX:Tier4CompileThreshold=600000 -XX:Tier4BackEdgeThreshold=400000"
)


@contextmanager
def spark_session(
    settings: Mapping[str, str] | None = None, app_name: str = "clwl"
) -> Iterator[SparkSession]:
    """Yield the running session, or start one with these settings for the block.

    Under `spark-submit` and with Spark Connect, the given master, JARs and memory stay. Delta and
    UTC are added if they are absent.
    """
    running = SparkSession.getActiveSession()
    if running is not None:
        require_session(running)
        yield running
        return
    launched = {"PYSPARK_GATEWAY_PORT", "SPARK_REMOTE"} & os.environ.keys()
    start = _start_launched if launched else _start_local
    session = start(settings or {}, app_name)
    try:
        yield session
    finally:
        _stop(session)


def _stop(session: SparkSession) -> None:
    try:
        session.stop()
    except (ConnectionError, Py4JNetworkError) as error:
        raise WorkerLostError(
            "Spark's JVM was killed, probably because the system ran out of memory. "
            "Lower spark.driver.memory, then run the command again"
        ) from error


def _start_launched(settings: Mapping[str, str], app_name: str) -> SparkSession:
    require_spark(is_connect="SPARK_REMOTE" in os.environ)
    if "SPARK_REMOTE" in os.environ:
        # The Connect client is slow to import.
        from clwl_spark.spark.remote import remote_session  # noqa: PLC0415

        return remote_session(os.environ["SPARK_REMOTE"])
    start_gateway()
    conf = pyspark.SparkConf()
    if conf.get("spark.master", "").startswith("local"):
        os.environ.setdefault("PYSPARK_PYTHON", sys.executable)
    added = {"spark.app.name": app_name, **SHARED_SETTINGS, **settings}
    added = without_keys(added, dict(conf.getAll()))
    if lacking := _add_delta_jars():
        jars = filter(None, [conf.get("spark.jars", ""), *map(str, lacking)])
        added["spark.jars"] = ",".join(jars)
    return _create_session(added)


def _create_session(settings: Mapping[str, str]) -> SparkSession:
    """Create the session, and keep the program's own Ctrl-C handler, which PySpark would replace.

    Signals wait until the JVM has answered, because it never ends if Python leaves before that.
    """
    mode = settings.get("spark.api.mode", os.environ.get("SPARK_API_MODE", "")).lower()
    connects = mode == "connect" or "spark.remote" in settings or CONNECT_MODE in os.environ
    if not connects and signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        with uninterrupted():
            pyspark.SparkContext.getOrCreate(pyspark.SparkConf().setAll([*settings.items()]))
    return SparkSession.builder.config(map={**settings}).getOrCreate()


def _add_delta_jars() -> tuple[Path, ...]:
    """Add the cached Delta JARs to a driver that lacks them, and return those added."""
    java = java_package()
    loader = java.lang.Thread.currentThread().getContextClassLoader()
    try:
        loader.loadClass(SHARED_SETTINGS["spark.sql.extensions"])
    except Py4JJavaError:
        if IS_SPARK_3:
            raise SetupError(f"this Spark has no Delta Lake. {ADD_DELTA}") from None
        cache = cache_folder(os.environ)
        jars = delta_jars(cache, java_home(cache, os.environ), os.environ)
        for jar in jars:
            loader.addURL(java.io.File(str(jar)).toURI().toURL())
        return jars
    return ()


def _start_local(settings: Mapping[str, str], app_name: str) -> SparkSession:
    require_local_start()
    # If this is inherited from a process with an embedded session, PySpark would use Connect.
    os.environ.pop(CONNECT_MODE, None)
    cache = cache_folder(os.environ)
    java = java_home(cache, os.environ)
    jars = delta_jars(cache, java, os.environ)
    folder = TemporaryFolder("clwl-spark-")
    scratch = folder.path
    atexit.register(folder.close)
    archive_flags = archive_options(cache, java)
    merged = {"spark.app.name": app_name, **_local_settings(settings, jars, scratch, archive_flags)}
    variables = {
        "JAVA_HOME": str(java.path),
        "SPARK_HOME": str(Path(pyspark.__file__).parent),
        "SPARK_LOCAL_IP": "127.0.0.1",
        "PYSPARK_PYTHON": sys.executable,
        "PYSPARK_DRIVER_PYTHON": sys.executable,
        **_utf8_locale(os.environ),
    }
    with with_environment(variables):
        try:
            session = _create_session(merged)
        except PySparkException as error:
            message = f"Spark did not start with {java.executable}: {error}; see `clwl doctor`"
            raise SetupError(message) from error
    return session


def _utf8_locale(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that make Java name files in UTF-8, as Python does in any locale."""
    given = (environment.get(x) for x in ("LC_ALL", "LC_CTYPE", "LANG"))
    first = next(filter(None, given), "")
    return {} if first.lower().endswith(("utf-8", "utf8")) else {"LC_ALL": "C.UTF-8"}


def _local_settings(
    settings: Mapping[str, str], jars: tuple[Path, ...], scratch: Path, archive_flags: str = ""
) -> dict[str, str]:
    """Merge a new Spark session's settings: defaults, machine resources, then the caller's.

    With a local master, Delta's JARs go before Spark's own on the class path, and the class archive
    is used. Otherwise Spark sends the JARs to the workers.
    """
    master = settings.get("spark.master", LAPTOP_SETTINGS["spark.master"])
    log = scratch / "log4j2.properties"
    log.write_text(QUIET_LOG)
    options = f'-Dlog4j2.configurationFile="{log}" -Dderby.system.home="{scratch / "derby"}"'
    merged = {
        **LAPTOP_SETTINGS,
        **SHARED_SETTINGS,
        "spark.driver.memory": f"{_memory_gigabytes()}g",
        "spark.local.dir": str(scratch / "local"),
        "spark.sql.warehouse.dir": str(scratch / "warehouse"),
        "spark.sql.shuffle.partitions": str(_master_threads(master)),
        **settings,
    }
    name, separator = "spark.jars", ","
    if master.partition("[")[0] == "local":
        name, separator = _CLASS_PATH, os.pathsep
        merged.setdefault(_WORKERS_OF, _WORKERS)
        options = f"{options} {archive_flags}".strip()
    merged[name] = separator.join((*map(str, jars), *filter(None, [settings.get(name)])))
    java_options = settings.get(_JAVA_OPTIONS, _THROUGHPUT)
    merged[_JAVA_OPTIONS] = f"{options} {java_options}".strip()
    return merged


def _master_threads(master: str) -> int:
    """Return the threads of a master such as `local[2]`; this process's cores for `local[*]`."""
    if master == "local":
        return 1
    threads = master.removeprefix("local[").rstrip("]").split(",")[0]
    return int(threads) if threads.isdecimal() else machine_cores()


def _memory_gigabytes() -> int:
    """Return the Spark driver's memory in GB: half of this machine's, from one to six."""
    return max(1, min(MAX_MEMORY_GIGABYTES, machine_memory_mib() // 2048))
