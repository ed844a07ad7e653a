"""An archive of loaded Java classes (class-data sharing), which makes Spark start sooner.

The JVM reads, checks and links about 20,000 classes before Spark's first answer. The archive takes
190 MB of disk and saves much of a short session's processor time. A JVM ignores one that does not
fit it.
"""

import hashlib
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

import pyspark

from clwl_spark.spark.runtime.jars import DELTA_JARS, jars_folder
from clwl_spark.spark.runtime.java import JavaHome

ARCHIVE_VARIABLE: Final = "CLWL_CLASS_ARCHIVE"
"""Names the file to create, in the environment of the session that is archived."""
_QUIET: Final = "-Xlog:cds*=off -Xlog:class+path=off"
"""The JVM's messages about an archive would otherwise appear in a command's output."""
_SESSION: Final = """
import sys
from clwl_spark.spark.local import spark_session
from clwl_spark.spark.conf import SMALL_WORK

with spark_session({**SMALL_WORK, "spark.master": "local[2]"}) as spark:
    rows = spark.range(1000).selectExpr("id", "cast(id % 7 AS string) AS name")
    rows.write.format("delta").save(sys.argv[1])
    read = spark.read.format("delta").load(sys.argv[1])
    read.join(rows, "name").groupBy("name").count().toArrow()
"""
_SECONDS: Final = 600


def archive(cache: Path, java: JavaHome) -> Path | None:
    """Return the cached JVM class-data-sharing archive for this Java and Spark, or None.

    The size is part of its name, because the JVM crashes on a truncated archive.
    """
    stem = _archive_stem(cache, java)
    candidates = stem.parent.glob(f"{stem.name}.*.jsa")
    return next(
        (x for x in candidates if x.name == _archive_path(stem, x.stat().st_size).name), None
    )


def _archive_stem(cache: Path, java: JavaHome) -> Path:
    """Return the class-data-sharing archive's base path, from a hash of the Java and JARs."""
    home = Path(pyspark.__file__).parent
    files = sorted((home / "jars").glob("*.jar"))
    jars = [(file.name, file.stat().st_size, file.stat().st_mtime_ns) for file in files]
    identity = (jars, java.version, str(java.executable), str(jars_folder(cache)), DELTA_JARS)
    folder = hashlib.sha256(str(home).encode()).hexdigest()[:16]
    return cache / "classes" / folder / hashlib.sha256(repr(identity).encode()).hexdigest()[:16]


def _archive_path(stem: Path, size: int) -> Path:
    return stem.with_name(f"{stem.name}.{size}.jsa")


def archive_options(cache: Path, java: JavaHome) -> str:
    """Return the JVM options that use or create Spark's class-data-sharing archive, or ''."""
    if target := os.environ.get(ARCHIVE_VARIABLE):
        return f'-XX:ArchiveClassesAtExit="{target}" {_QUIET}'
    existing = archive(cache, java)
    return f'-XX:SharedArchiveFile="{existing}" -Xshare:auto {_QUIET}' if existing else ""


def make_archive(cache: Path, java: JavaHome) -> bool:
    """Build the JVM class-data-sharing archive that speeds up Spark's start, if it is missing.

    Older archives are deleted. Return whether there is one.
    """
    if archive(cache, java):
        return True
    stem = _archive_stem(cache, java)
    try:
        stem.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="making-", dir=stem.parent) as work:
            target = Path(work) / "classes.jsa"
            subprocess.run(  # noqa: S603
                [sys.executable, "-c", _SESSION, str(Path(work) / "table")],
                env={**os.environ, ARCHIVE_VARIABLE: str(target)},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=_SECONDS,
                check=True,
            )
            for older in stem.parent.glob("*.jsa"):
                older.unlink()
            target.replace(_archive_path(stem, target.stat().st_size))
    except (OSError, subprocess.SubprocessError):
        return False
    return True
