"""The errors that clwl raises. Each message states the problem and how to fix it.

ClwlError                    base class; the command line prints it as one line
├── UsageError               invalid argument, setting or parameter             (exit 2)
│   ├── SettingsError        unknown or invalid setting
│   ├── ExitFunctionError    the cluster workload exit cannot be used
│   └── EngineError          the requested engine cannot run this
├── InputError               missing or invalid table or file                   (exit 2)
│   ├── MissingLakeError     the lake or table does not exist
│   ├── MissingSchemaError   the catalog schema does not exist
│   ├── MissingColumnsError  a table lacks required columns
│   ├── TopologyError        invalid value or duplicate key in the topology
│   ├── IngestError          a file or folder has nothing to ingest
│   └── LakeStateError       the lake does not match its routing state
│       ├── DamagedMemoryError   the stored routing state is corrupt
│       └── LostMessagesError    a file of messages is missing or damaged
├── GateError                a quality gate failed                              (exit 1)
├── SplitError               only Spark can read a file of messages             (exit 3)
├── WorkerLostError          a worker process was killed                        (exit 3)
├── OutOfMemoryError         not enough memory                                  (exit 3)
├── CannotWriteError         a disk is full or a folder is not writable         (exit 3)
├── StorageError             an object store request failed                     (exit 3)
├── OtherWriterError         repeated conflicts with another writer             (exit 3)
├── PlanRefusedError         the embedded engine cannot run a query             (exit 3)
├── TaskError                the command of a platform task failed
└── SetupError               missing or incompatible Java, JARs or Python       (exit 3)
"""

import difflib
import re
from collections.abc import Iterable, Mapping, Sequence
from importlib import import_module
from typing import Any, Final

_MOST_NAMES: Final = 8
"""Names that a message lists."""
_WRAPPED: Final = re.compile(r"clwl_spark\.([\w.]+)\.(\w+): (.+)")
_JAVAS: Final = "\nJVM stacktrace:"
_FULL_DISK: Final = re.compile(
    r"No space left on device|Disk quota exceeded|File too large|os error (28|122)\b"
)
_CANNOT_WRITE: Final = re.compile(r"Read-only file system|Permission denied|os error (30|13)\b")
CONFIGURE_DELTA: Final = (
    "a lake needs a session with spark.sql.extensions=io.delta.sql.DeltaSparkSessionExtension and "
    "spark.sql.catalog.spark_catalog=org.apache.spark.sql.delta.catalog.DeltaCatalog; set both "
    "when you create it"
)


class ClwlError(Exception):
    """Base class of all clwl errors. `exit_code` is the command line's exit code."""

    exit_code = 3


class UsageError(ClwlError):
    """An argument, option or parameter is invalid."""

    exit_code = 2


class SettingsError(UsageError):
    """A setting is unknown or has an invalid value."""


class ExitFunctionError(UsageError):
    """The cluster workload exit cannot be imported or returned an invalid result."""


class EngineError(UsageError):
    """The requested engine cannot run this operation on this machine or lake."""


class InputError(ClwlError):
    """An input table or file is missing or invalid."""

    exit_code = 2


MAKERS: Final[Mapping[str, Sequence[str]]] = {
    "messages": ("generate", "load"),
    **dict.fromkeys(
        (
            "snapshots",
            "queue_managers",
            "cluster_channels",
            "channel_status",
            "queues",
            "topics",
            "subscriptions",
            "views",
        ),
        ("generate", "ingest"),
    ),
    **dict.fromkeys(
        ("observed_counts", "observed_routes", "status_events", "config_events"), ("load",)
    ),
    **dict.fromkeys(
        ("outcomes", "rejected_messages", "route_plans", "route_candidates", "runs"), ("route",)
    ),
    **dict.fromkeys(("gate_results", "gate_failures"), ("validate",)),
    "hops": ("route --hops N",),
    "reallocations": ("reallocate",),
}
"""The commands that make a table, for those that other commands need."""


class MissingLakeError(InputError):
    """The lake or one of its tables does not exist."""

    def __init__(self, table: str, where: str) -> None:
        self.table = table
        self.where = where
        makers = " or ".join(f"`clwl {x}`" for x in MAKERS.get(table, ()))
        remedy = f", or create the table with {makers}" if makers else " and the table's name"
        super().__init__(f"no table '{table}' in {where}: check --lake{remedy}")


class MissingSchemaError(InputError):
    """The catalog schema for the lake does not exist."""

    def __init__(self, schema: str, why: str = "") -> None:
        """Build a message with the SQL to run. `why` is the error from trying to create it."""
        self.schema = schema
        named = ".".join(f"`{x}`" for x in schema.split("."))
        reason = f" and could not be created ({why})" if why else ""
        super().__init__(
            f"schema {schema} does not exist{reason}: check --catalog, or ask an "
            f"administrator to run CREATE SCHEMA {named}"
        )


class MissingColumnsError(InputError):
    """A table has missing columns or columns of the wrong type."""

    def __init__(
        self, table: str, missing: Mapping[str, str], actual: Mapping[str, str], remedy: str = ""
    ) -> None:
        """Record the table and its missing or mistyped columns.

        Args:
            table: the table name.
            missing: the required type of each missing or mistyped column.
            actual: the current type of each column in the table.
            remedy: what to do instead of rewriting the table.
        """
        self.table = table
        self.missing = tuple(missing)
        spelled = {x.lower(): f"spelled '{x}'" for x in actual}
        offences = (
            f"column '{x}' is {actual[x]} and must be {y}"
            if x in actual
            else f"column '{x}' ({y}) is {spelled.get(x, 'missing')}"
            for x, y in missing.items()
        )
        cast = next(
            (f", for example with CAST({x} AS {y})" for x, y in missing.items() if x in actual), ""
        )
        remedy = remedy or f"rewrite the table with the required columns and types{cast}"
        super().__init__(f"table '{table}': {', '.join(offences)}; {remedy}")


class TopologyError(InputError):
    """A topology row has an out-of-range value, an unknown keyword or a duplicate key."""

    def __init__(self, table: str, column: str, value: object, row: str, reason: str) -> None:
        self.table = table
        self.column = column
        self.value = value
        self.row = row
        super().__init__(
            f"table '{table}', column '{column}': {value!r} {reason} (in the row {row}). Nothing "
            "was written: correct the row and write again"
        )


class IngestError(InputError):
    """A file or folder contains nothing that can be ingested."""


class LakeStateError(InputError):
    """The lake does not match its routing state (checkpoint, algorithm or history)."""


class LakeFormatError(LakeStateError):
    """The lake has an older format and needs `clwl upgrade`, or has a newer one."""


class LakeBusyError(LakeStateError):
    """Another process is writing to the lake, or has taken it over from this one."""

    exit_code = 3


class DamagedMemoryError(LakeStateError):
    """A queue manager's stored routing state was modified or is corrupt."""


class LostMessagesError(LakeStateError):
    """A data file or log entry of the messages table is missing or damaged."""


class GateError(ClwlError):
    """A quality gate failed."""

    exit_code = 1


class SplitError(ClwlError):
    """Arrow cannot read a file of messages, so Spark must read it."""


class WorkerLostError(ClwlError):
    """A worker process was killed. The next run repeats its work."""


class OutOfMemoryError(ClwlError):
    """There is not enough memory."""


class CannotWriteError(ClwlError):
    """A disk is full, or a folder is not writable."""


class StorageError(ClwlError):
    """An object store is unreachable or rejected a request."""


class OtherWriterError(ClwlError):
    """A write conflicted with another writer on every attempt."""


class PlanRefusedError(ClwlError):
    """The embedded engine cannot run a query. Use Spark instead."""


class TaskError(ClwlError):
    """A command that ran as a platform task exited with a nonzero code."""


class SetupError(ClwlError):
    """Java, the Delta JARs or Python is missing or incompatible. Run `clwl doctor`."""


def raised_within(text: str) -> ClwlError | None:
    """Return the clwl error quoted in a worker's or the JVM's error text, if there is one."""
    matches = _WRAPPED.findall(text.partition(_JAVAS)[0])
    if not matches:
        return None
    module, name, sentence = matches[-1]
    kind: type[ClwlError] = getattr(import_module(f"clwl_spark.{module}"), name)
    return kind.__new__(kind, sentence.strip())


def is_full_disk(error: BaseException) -> bool:
    """Return whether the error, from any library, reports a full disk or quota."""
    return _FULL_DISK.search(str(error)) is not None


def is_cannot_write(error: BaseException) -> bool:
    """Return whether the error reports a read-only file system or denied permission."""
    return _CANNOT_WRITE.search(str(error)) is not None


def did_you_mean(name: str, names: Iterable[str]) -> str:
    """Return an error hint that suggests the closest valid name, or lists the first few."""
    known = sorted(names)
    matches = difflib.get_close_matches(name, known, n=1, cutoff=0.6)
    if matches:
        return f"did you mean {matches[0]!r}?"
    if not known:
        return "none are available"
    return f"available: {first_names(known)}"


def first_names(names: Sequence[str]) -> str:
    """Join the first few names for an error message, followed by `and N more`."""
    more = len(names) - _MOST_NAMES
    return ", ".join(names[:_MOST_NAMES]) + (f" and {more:,} more" if more > 0 else "")


def near_names(wanted: str, names: Sequence[str]) -> str:
    """Join the names that equal `wanted` ignoring case, or else the first few, for an error."""
    near = [x for x in names if x.upper() == wanted.upper()] or names[:_MOST_NAMES]
    return ", ".join(near) + (", ..." if len(names) > len(near) else "")


def describe_invalid(error: Mapping[str, Any]) -> str:
    """Return where one of pydantic's errors is, if that is known, and its message."""
    location = ".".join(map(str, error["loc"]))
    message = str(error["msg"]).removeprefix("Value error, ")
    return f"{location}: {message}" if location else message
