"""Find what on this machine would keep the package from working, and say how to fix it."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from importlib import metadata
from pathlib import Path
from typing import Final

import pyspark
from packaging.requirements import InvalidRequirement, Requirement
from packaging.version import Version
from pyspark.errors import PySparkException

from clwl_spark.errors import SetupError
from clwl_spark.spark.conf import SMALL_WORK
from clwl_spark.spark.embedded import embedded_session, server_port, why_no_embedded_engine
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

OLDEST_PYTHON: Final = (3, 11)
LIBRARIES: Final[Mapping[str, str]] = {
    "pyspark": ">=3.5",
    "pysail": f"=={SAIL}",
    "pandas": ">=1.5,<3" if IS_SPARK_3 else ">=2.2,<3",
    "pyarrow": ">=18",
}
ENGINE_CHECKS: Final[Mapping[str, tuple[str, ...]]] = {
    "embedded": ("engine embedded", "pysail"),
    "spark": ("engine spark", "java", "delta jars", "worker python"),
}
"""The checks that matter to only one engine; the first one runs the engine."""
FREE_GIGABYTES: Final = 2
PYTHON_SECONDS: Final = 30
TRIAL_ROWS: Final = 3

_LOCK: Final = Path(__file__).parents[2] / "requirements.txt"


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
        check_workers(env),
        check_space(),
        check_lock(lock),
    ]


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


def check_workers(env: Mapping[str, str]) -> Check:
    """Check that `PYSPARK_PYTHON`, if it is set, starts this Python environment."""
    chosen = env.get("PYSPARK_PYTHON")
    if not chosen:
        return Check("worker python", ok=True, found=f"{sys.executable} (as the driver's)")
    prefix = _python_prefix(chosen, env)
    same = prefix == sys.prefix
    where = prefix or "which does not start"
    remedy = f"unset PYSPARK_PYTHON, or set it to {sys.executable}"
    return _check_result("worker python", f"PYSPARK_PYTHON={chosen}: {where}", same, remedy)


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
    try:
        with tempfile.TemporaryDirectory() as folder, spark_session(SMALL_WORK, "doctor") as spark:
            require_delta(spark)
            spark.range(TRIAL_ROWS).write.format("delta").save(f"{folder}/table")
            rows = spark.read.format("delta").load(f"{folder}/table").count()
            version = spark.version
    except (SetupError, PySparkException, Py4JError, OSError) as error:
        is_explained = IS_SPARK_3 and isinstance(error, SetupError)
        remedy = "" if is_explained else "fix the other failed checks first"
        return Check("engine spark", ok=False, found=_first_line(error), remedy=remedy)
    finding = f"{version}: wrote a Delta table of {TRIAL_ROWS} rows and read {rows}"
    return Check("engine spark", ok=rows == TRIAL_ROWS, found=finding)


def _first_line(error: Exception) -> str:
    return next(iter(str(error).splitlines()), type(error).__name__)


def _check_result(name: str, finding: str, ok: bool, remedy: str) -> Check:  # noqa: FBT001
    return Check(name, ok=ok, found=finding, remedy="" if ok else remedy)


def _format_check(check: Check, width: int) -> str:
    advice = f" -> {check.remedy}" if check.remedy else ""
    verdict = "ok  " if check.ok else "FAIL" if check.required else "note"
    return f"{verdict} {check.name:<{width}} {check.found}{advice}"


def _python_prefix(python: str, env: Mapping[str, str]) -> str:
    """Return the `sys.prefix` of a Python program; '' if it does not start."""
    program = shutil.which(python, path=env.get("PATH"))
    if program is None:
        return ""
    command = [program, "-c", "import sys; print(sys.prefix)"]
    try:
        done = subprocess.run(  # noqa: S603
            command, capture_output=True, text=True, timeout=PYTHON_SECONDS, check=False
        )
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return done.stdout.strip()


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
