"""Find what keeps the package from working on a machine or platform, and say how to fix it."""

import json
import os
import re
import shutil
import sys
import tempfile
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from importlib import metadata
from pathlib import Path
from typing import Final

import pyspark
from packaging.requirements import InvalidRequirement, Requirement
from packaging.version import Version
from pyspark.errors import PySparkException
from pyspark.sql import SparkSession

from clwl_spark.errors import CONFIGURE_DELTA, SetupError
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.embedded import embedded_session, server_port, why_no_embedded_engine
from clwl_spark.spark.executors import Place, trial_folder, try_executors
from clwl_spark.spark.java_errors import Py4JError
from clwl_spark.spark.libraries import REQUIREMENTS, SAIL, install_command
from clwl_spark.spark.local import spark_session
from clwl_spark.spark.machine import machine_memory_mib
from clwl_spark.spark.private_port import can_close_ports, is_private
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.jars import jar_faults, jars_folder, pyspark_fault
from clwl_spark.spark.runtime.java import REMEDY, JavaMissing, java_home
from clwl_spark.spark.supported import require_delta
from clwl_spark.tables.portable import IS_SPARK_3
from clwl_spark.version import __version__

OLDEST_PYTHON: Final = (3, 11)
LIBRARIES: Final[Mapping[str, str]] = {
    "pyspark": ">=3.5",
    "pysail": f"=={SAIL}",
    "pandas": ">=1.5,<3" if IS_SPARK_3 else ">=2.2,<3",
    "pyarrow": ">=18",
}
ENGINE_CHECKS: Final[Mapping[str, tuple[str, ...]]] = {
    "embedded": ("engine embedded", "pysail"),
    "spark": ("engine spark", "java", "delta jars"),
}
"""The checks that matter to only one engine; the first one runs the engine."""
FREE_GIGABYTES: Final = 2
TRIAL_ROWS: Final = 3
SPARK_ERRORS: Final = (SetupError, PySparkException, Py4JError, OSError)

_LACKS_DELTA: Final = re.compile("DATA_SOURCE_NOT_FOUND|DELTA_CONFIGURE_SPARK|ClassNotFound")
_LOCK: Final = Path(__file__).parents[2] / "requirements/runtime.txt"


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check of the machine.

    Attributes:
        remedy: what to do if it failed; otherwise ''.
        required: False if it only concerns an engine that the user can do without.
    """

    name: str
    ok: bool
    found: str
    remedy: str = ""
    required: bool = True


def run_static_checks(env: Mapping[str, str] = os.environ, lock: Path = _LOCK) -> list[Check]:
    """Check Python, Java, libraries, JARs and disk space for `clwl doctor`; start no engine."""
    libraries = [check_library(name, specifier) for name, specifier in LIBRARIES.items()]
    # clwl does not start Spark 3.5 itself, so Java and the JARs are the platform's.
    software = libraries if IS_SPARK_3 else [check_java(env), *libraries, check_jars(env)]
    return [
        check_python(sys.version_info[:3]),
        *software,
        check_space(),
        check_lock(lock),
    ]


def run_platform_checks() -> list[Check]:
    """Check the driver of a platform, which has its own Java and JARs, and no embedded engine."""
    libraries = [check_library(name, LIBRARIES[name]) for name in ("pyspark", "pandas", "pyarrow")]
    return [check_python(sys.version_info[:3]), *libraries, check_space()]


def doctor_report(findings: Sequence[Check], *, as_json: bool = False) -> str:
    if as_json:
        document = {"ok": healthy(findings), "checks": [asdict(check) for check in findings]}
        return json.dumps(document, indent=2)
    width = max((len(check.name) for check in findings), default=0)
    lines = [_format_check(check, width) for check in findings]
    if healthy(findings) and not all(x.ok for x in findings):
        lines.append("clwl is ready. The notes are about an optional engine.")
    return "\n".join(lines)


def healthy(findings: Sequence[Check]) -> bool:
    return all(check.ok for check in findings if check.required)


def for_engine(findings: Sequence[Check], engine: str) -> list[Check]:
    """Return the `clwl doctor` checks, with those of engines that are not needed made optional.

    With `auto`, one working engine is enough, except where it cannot choose the embedded one.
    """
    passed = {x.name for x in findings if x.ok}
    if engine == "auto" and can_close_ports():
        needed = [x for x, names in ENGINE_CHECKS.items() if names[0] in passed][:1]
    else:
        needed = ["embedded" if engine == "embedded" else "spark"]
    spare = ENGINE_CHECKS.keys() - needed if needed else set()
    optional = {name for x in spare for name in ENGINE_CHECKS[x]}
    return [replace(x, required=x.name not in optional) for x in findings]


def check_python(version: tuple[int, ...]) -> Check:
    text = ".".join(map(str, version))
    return _check_result("python", text, version >= OLDEST_PYTHON, "install Python 3.11 or newer")


def check_java(env: Mapping[str, str]) -> Check:
    try:
        java = java_home(cache_folder(env), env)
    except JavaMissing as error:
        return Check("java", ok=False, found="; ".join(error.tried), remedy=REMEDY)
    except SetupError as error:
        remedy = "set CLWL_CACHE to a folder you can write"
        return Check("java", ok=False, found=str(error), remedy=remedy)
    return Check("java", ok=True, found=f"{java.version} from {java.origin}: {java.executable}")


def check_library(name: str, specifier: str) -> Check:
    remedy = install_command(name) if name in REQUIREMENTS else f"pip install '{name}{specifier}'"
    try:
        # Platforms put their pyspark on the path without a distribution's metadata.
        version = pyspark.__version__ if name == "pyspark" else metadata.version(name)
    except metadata.PackageNotFoundError:
        return Check(name, ok=False, found="missing", remedy=remedy)
    fits = Requirement(name + specifier).specifier.contains(Version(version), prereleases=True)
    return _check_result(name, version, fits, remedy)


def check_jars(env: Mapping[str, str]) -> Check:
    """Check that the Delta JARs are in the cache, complete and unchanged."""
    cache = cache_folder(env)
    faults = jar_faults(cache)
    finding = "; ".join(faults) or f"both are intact, in {jars_folder(cache)}"
    remedy = "run `python -m clwl_spark.spark.runtime` with access to Maven Central"
    remedy = install_command("pyspark") if pyspark_fault() else remedy
    return _check_result("delta jars", finding, not faults, remedy)


def check_space() -> Check:
    folder = tempfile.gettempdir()
    free = shutil.disk_usage(folder).free / 2**30
    remedy = f"free {FREE_GIGABYTES} GB in {folder}, or set TMPDIR to another disk"
    return _check_result("disk space", f"{free:.1f} GB in {folder}", free >= FREE_GIGABYTES, remedy)


def check_lock(lock: Path) -> Check:
    if not lock.is_file():
        return Check("lock", ok=True, found="none (installed as a package)")
    drift = [fault for line in lock.read_text().splitlines() if (fault := _lock_mismatch(line))]
    finding = "; ".join(drift) or "all libraries match the lock file"
    return _check_result("lock", finding, not drift, "run `make setup`")


def check_embedded() -> Check:
    if lacking := why_no_embedded_engine():
        problem, _, remedy = lacking.partition(": ")
        return Check("engine embedded", ok=False, found=problem, remedy=remedy)
    try:
        with embedded_session() as session:
            rows = session.range(TRIAL_ROWS).count()
            is_closed = is_private(server_port(session))
    except (PySparkException, OSError, RuntimeError) as error:
        remedy = f"pip install --force-reinstall {REQUIREMENTS['pysail']}"
        return Check("engine embedded", ok=False, found=_first_line(error), remedy=remedy)
    finding = f"Sail {SAIL}, without Java; up to {machine_memory_mib() // 2:,} MiB"
    if is_closed:
        finding, remedy = f"{finding}; its port is closed to other processes", ""
    else:
        finding += "; WARNING: other users of this machine can run code as you through its port"
        remedy = "use --engine spark, unless the machine has no other users"
    return Check("engine embedded", ok=rows == TRIAL_ROWS, found=finding, remedy=remedy)


def check_spark() -> Check:
    """Check that clwl can start a local Spark with Delta Lake."""
    try:
        with tempfile.TemporaryDirectory() as folder, spark_session(SMALL_WORK, "doctor") as spark:
            require_delta(spark)
            return _check_delta_table(spark, f"{folder}/table")
    except SPARK_ERRORS as error:
        is_explained = IS_SPARK_3 and isinstance(error, SetupError)
        remedy = "" if is_explained else "fix the other failed checks first"
        return Check("engine spark", ok=False, found=_first_line(error), remedy=remedy)


def check_session(spark: SparkSession, places: Sequence[Place]) -> list[Check]:
    """Check a platform's session: the trial that precedes a command's writes, and Delta Lake."""
    checks = []
    shared_folder = ""
    tried: Sequence[Place | None] = places
    for place in tried or [None]:
        try:
            is_shared = try_executors(spark, place)
        except SetupError as error:
            checks.append(failed_check("executors", error))
            continue
        finding = f"have clwl {__version__}"
        if place and is_shared:
            shared_folder = place.folder
            finding += f", and share {place.name}, {place.folder}"
        else:
            finding += "; no folder was tried"
        checks.append(Check("executors", ok=True, found=finding))
    return [_check_platform_delta(spark, shared_folder), *checks]


def _check_platform_delta(spark: SparkSession, shared_folder: str) -> Check:
    """Write a Delta table in a folder that the executors share. Without one, only open a table."""
    try:
        if shared_folder:
            with trial_folder(spark, shared_folder) as folder:
                return _check_delta_table(spark, f"{folder}/table")
        spark.read.format("delta").load(f"/{uuid.uuid4().hex}").schema  # noqa: B018
    except SPARK_ERRORS as error:
        if _LACKS_DELTA.search(str(error)):
            return Check("engine spark", ok=False, found=_first_line(error), remedy=CONFIGURE_DELTA)
        # The table that is only opened does not exist, and each platform words that differently.
        if shared_folder:
            return failed_check("engine spark", error)
    return Check("engine spark", ok=True, found=f"{spark.version}: the driver has Delta Lake")


def _check_delta_table(spark: SparkSession, folder: str) -> Check:
    spark.range(TRIAL_ROWS).write.format("delta").save(folder)
    rows = spark.read.format("delta").load(folder).count()
    finding = f"{spark.version}: wrote a Delta table of {TRIAL_ROWS} rows and read {rows}"
    return Check("engine spark", ok=rows == TRIAL_ROWS, found=finding)


def failed_check(name: str, error: Exception) -> Check:
    """Return the check for an error. One of this package has its remedy in its text."""
    return Check(name, ok=False, found=_first_line(error))


def _first_line(error: Exception) -> str:
    return next(iter(str(error).splitlines()), type(error).__name__)


def _check_result(name: str, finding: str, ok: bool, remedy: str) -> Check:  # noqa: FBT001
    return Check(name, ok=ok, found=finding, remedy="" if ok else remedy)


def _format_check(check: Check, width: int) -> str:
    advice = f" -> {check.remedy}" if check.remedy else ""
    verdict = "ok  " if check.ok else "FAIL" if check.required else "note"
    return f"{verdict} {check.name:<{width}} {check.found}{advice}"


def _lock_mismatch(line: str) -> str:
    """Describe how an installed library differs from its line in the lock; '' if it does not."""
    try:
        locked = Requirement(line.removesuffix("\\").strip())
    except InvalidRequirement:
        return ""
    if locked.marker and not locked.marker.evaluate():
        return ""
    try:
        version = metadata.version(locked.name)
    except metadata.PackageNotFoundError:
        return f"{locked.name} missing"
    fits = locked.specifier.contains(version, prereleases=True)
    return "" if fits else f"{locked.name} {version}, locked {locked.specifier}"
