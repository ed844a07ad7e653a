"""Turn any exception into one sentence and an exit code, including those of Spark and Sail."""

import errno
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from pyarrow import ArrowException
from pyspark.errors import PySparkException

from clwl_spark import errors
from clwl_spark.cli.base.exit_codes import ANYTHING_ELSE, BAD_INPUT
from clwl_spark.spark.java_errors import Py4JJavaError, Py4JNetworkError
from clwl_spark.spark.libraries import describe_import_error
from clwl_spark.tables.portable import error_condition

_VERBOSE_HINT: Final = "run with --verbose for more"

_PYTHON_EXCEPTION: Final = re.compile(r"^\w[\w.]*(?:Error|Exception): .*", re.MULTILINE)
_JAVA_CAUSE: Final = re.compile(
    r"^(?:: |Caused by: )(\w[\w.$]+(?:Error|Exception): .*)", re.MULTILINE
)
"""Java's exception, for a Python traceback whose last line only says that Java failed."""
_PY4J_LEAD_IN: Final = "An error occurred while calling"
_ENGINE_ERRORS: Final = (PySparkException, ArrowException)
_GRPC_ERROR: Final = re.compile(
    r"RPC that terminated.*?StatusCode\.(\w+)(?:.*?details = \"(.*?)\")?", re.DOTALL
)
"""gRPC's status and details, for a call that ended without an error from the engine itself."""
_CLWL_ERROR: Final = re.compile(r"clwl_spark\.errors\.(\w+): (.+)")
_ADVICE: Final[tuple[tuple[str, str, int], ...]] = (
    (
        r"No module named '",
        (
            "the module is missing on the executors; install clwl-spark there and set "
            "PYSPARK_PYTHON to that Python"
        ),
        ANYTHING_ELSE,
    ),
    (
        r"Class [\w.]+FileSystem not found|No FileSystem for scheme",
        (
            "Spark has no connector for this object store; add its JARs to spark.jars "
            "(hadoop-aws, hadoop-azure or gcs-connector), or use --engine embedded"
        ),
        BAD_INPUT,
    ),
    (r"DELTA_CONFIGURE_SPARK_SESSION", errors.CONFIGURE_DELTA, BAD_INPUT),
    (r"DELTA_VIOLATE_CONSTRAINT", "a row violates a table constraint; correct it", BAD_INPUT),
    (
        r"DELTA_NOT_NULL_CONSTRAINT|NOT_NULL_ASSERT_VIOLATION",
        "a required column is null; supply a value",
        BAD_INPUT,
    ),
    (
        r"DELTA_FAILED_TO_MERGE_FIELDS|DELTA_METADATA_MISMATCH|DELTA_SCHEMA_CHANGED",
        (
            "one of the lake's tables has the wrong columns or types. Compare them with the "
            "output of `clwl ddl`, then copy the rows of the table that differs into a new table "
            "with that schema"
        ),
        BAD_INPUT,
    ),
    (
        r"DELTA_MULTIPLE_SOURCE_ROW_MATCHING",
        "several rows have the same key; remove the duplicates",
        BAD_INPUT,
    ),
    (
        (
            r"PATH_NOT_FOUND|TABLE_OR_VIEW_NOT_FOUND|DELTA_TABLE_NOT_FOUND|SCHEMA_NOT_FOUND"
            r"|DELTA_PATH_DOES_NOT_EXIST|CATALOG_NOT_FOUND"
        ),
        "check --lake or --catalog",
        BAD_INPUT,
    ),
    (
        r"FAILED_READ_FILE|DELTA_.*LOG_FILE_NOT_FOUND|DELTA_TRUNCATED_TRANSACTION_LOG",
        "a file in the lake is missing or damaged; restore it from a backup",
        BAD_INPUT,
    ),
    (
        r"DELTA_UNSUPPORTED_FEATURES_FOR_(?:READ|WRITE)|DELTA_INVALID_PROTOCOL_VERSION",
        (
            "the table uses Delta features that this version does not support; upgrade clwl or "
            "Delta Lake"
        ),
        BAD_INPUT,
    ),
    (
        r"Object [Ss]tore error|AWS Error|Generic S3 error|Error performing (GET|PUT|HEAD|POST)",
        (
            "a request to the object store failed; check the [storage] settings and the "
            "credentials in the environment"
        ),
        ANYTHING_ELSE,
    ),
    (
        r"DELTA_CONCURRENT|DELTA_PROTOCOL_CHANGED|DELTA_METADATA_CHANGED",
        "another writer changed the table at the same time; run the command again",
        ANYTHING_ELSE,
    ),
)


@contextmanager
def explaining_engine_errors(command: str) -> Iterator[None]:
    """Turn a failure of the embedded engine into a `PlanRefusedError` that suggests Spark.

    Errors of this package, and those with a known fix in `_ADVICE`, pass through.
    """
    try:
        yield
    except _ENGINE_ERRORS as error:
        text = str(error)
        if _CLWL_ERROR.search(text) or _find_advice(text):
            raise
        cause = _without_java_noise(_first_line(text))
        raise errors.PlanRefusedError(
            f"the embedded engine could not run clwl {command} ({cause}); run it again with "
            "--engine spark"
        ) from error


def describe_failure(error: Exception) -> tuple[str, int]:
    """Return one sentence that describes an error, and the exit code for it."""
    if isinstance(error, errors.ClwlError):
        return str(error), error.exit_code
    if isinstance(error, (PySparkException, Py4JJavaError)):
        return _describe_spark_error(error)
    if isinstance(error, Py4JNetworkError):
        return (
            f"Spark's JVM exited unexpectedly; check that it has enough memory, or {_VERBOSE_HINT}",
            ANYTHING_ELSE,
        )
    if isinstance(error, ImportError):
        return describe_import_error(error), ANYTHING_ELSE
    return _describe_name_error(error) or _find_advice(str(error)) or _describe_other_error(error)


def _describe_other_error(error: Exception) -> tuple[str, int]:
    cause = _first_line(str(error))
    if errors.is_full_disk(error):
        return f"a disk is full ({cause}); free some space and run the command again", ANYTHING_ELSE
    if errors.is_cannot_write(error):
        return (
            f"access denied ({cause}); give this user read and write permission on that location"
        ), ANYTHING_ELSE
    return f"{type(error).__name__}: {cause}; {_VERBOSE_HINT}", ANYTHING_ELSE


def _describe_name_error(error: Exception) -> tuple[str, int] | None:
    if isinstance(error, OSError) and error.errno == errno.ENAMETOOLONG:
        return f"{error.filename} is too long for its file system; use a shorter name", BAD_INPUT
    if not isinstance(error, UnicodeEncodeError) or error.encoding != "utf-8":
        return None
    near = error.object[max(error.start - 24, 0) : error.end + 24]
    return f"'{near}' is not valid UTF-8; convert it to UTF-8", BAD_INPUT


def _describe_spark_error(error: PySparkException | Py4JJavaError) -> tuple[str, int]:
    text = str(error)
    if wrapped := _CLWL_ERROR.findall(text):
        name, sentence = wrapped[-1]
        kind = getattr(errors, name, errors.ClwlError)
        return sentence.strip(), int(kind.exit_code)
    if advised := _find_advice(text):
        return advised
    if errors.is_full_disk(error):
        return (
            f"a disk that Spark writes to is full; free some space and retry, or {_VERBOSE_HINT}",
            ANYTHING_ELSE,
        )
    if "Traceback (most recent call last)" in text:
        last = _JAVA_CAUSE.findall(text) or _PYTHON_EXCEPTION.findall(text) or [_first_line(text)]
        return f"a Python worker failed: {last[-1]}; {_VERBOSE_HINT}", ANYTHING_ELSE
    return _quote_spark_error(error), ANYTHING_ELSE


def _quote_spark_error(error: PySparkException | Py4JJavaError) -> str:
    """Return the first line of a Spark error with a hint, without Java class names."""
    message = _without_java_noise(_first_line(str(error)))
    if message.startswith("UNAVAILABLE: failed to connect"):
        return (
            f"cannot reach the Spark Connect server ({message}); run the command again when it "
            "is available"
        )
    condition = error_condition(error) if isinstance(error, PySparkException) else None
    lead = f"Spark error {condition}: " if condition and condition not in message else ""
    return f"{lead}{message}; {_VERBOSE_HINT}"


def _find_advice(text: str) -> tuple[str, int] | None:
    """Return a known Spark or Delta error's line with its fix, and the exit code; else None."""
    for pattern, advice, exit_code in _ADVICE:
        if match := re.search(rf"\b\w*({pattern})\w*", text):
            line = next(x for x in text.splitlines() if match.group() in x)
            return f"{_without_java_noise(line)}: {advice}", exit_code
    return None


def _first_line(text: str) -> str:
    if grpc := _GRPC_ERROR.search(text):
        return ": ".join(x.strip() for x in grpc.groups() if x).partition("\n")[0]
    lines = (line.strip() for line in text.splitlines())
    return next((x for x in lines if x and not x.startswith(_PY4J_LEAD_IN)), "no message")


def _without_java_noise(line: str) -> str:
    line = re.sub(r"^(: )?([\w$]+\.)+[\w$]+(Exception|Error): ", "", line.strip())
    return re.sub(r"\s*SQLSTATE: \w+.*$", "", line).rstrip(".: ")
