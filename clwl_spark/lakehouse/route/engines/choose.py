"""Choose the engine that routes a lake's messages.

Both engines use the same plans, routing state and choice, so a lake can switch between runs. Every
command asks and most route nothing, so this module loads no engine.
"""

from dataclasses import dataclass
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from deltalake import DeltaTable

from clwl_spark.errors import EngineError
from clwl_spark.lakehouse.runs.intake.stream import has_lost_its_end, needs_keys
from clwl_spark.lakehouse.runs.run_record import Run
from clwl_spark.lakehouse.runs.runs import DONE, RUNNING
from clwl_spark.lakehouse.store.commits import why_unreadable, why_unwritable
from clwl_spark.lakehouse.store.format import FORMAT_PROPERTY
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.ledger import Ledger
from clwl_spark.lakehouse.store.local_reads import count_rows, is_absent, new_files
from clwl_spark.lakehouse.store.protocol import (
    describe_unsafe_name,
    has_unsafe_name,
    open_table,
    why_files_elsewhere,
)
from clwl_spark.lakehouse.store.sessions import is_left_to_spark
from clwl_spark.settings import Settings
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.spark.frames import where_greatest
from clwl_spark.tables import MESSAGES, OUTCOMES, RUNS

IN_CHECKPOINT: Final = (
    "the lake records its progress and routing state only in the Spark checkpoint"
)
_PROGRESS_COLUMN: Final = {DONE: "messages_version", RUNNING: "messages_from"}
"""The column of `runs` that says how far `messages` was read, by the last run's status."""


HERE_ROWS: Final = 2_000_000
"""Up to this many messages are routed in this process, because workers take longer to start."""


@dataclass(frozen=True, slots=True)
class RoutingWork:
    """The messages that wait in a lake, as known before any engine is loaded.

    Attributes:
        only_spark: why Spark has to route them; '' = either engine can.
        messages: roughly how many are not routed yet; 0 if that is unknown.
    """

    only_spark: str = ""
    messages: int = 0

    @property
    def is_for_workers(self) -> bool:
        """Whether there are so many messages that worker processes route them."""
        return self.messages > HERE_ROWS


def estimate_workload(settings: Settings) -> RoutingWork:
    """Estimate a lake's unrouted messages and whether they need Spark, without an engine."""
    # This process may not read such a lake's files, so nothing is known about its messages.
    if is_left_to_spark(settings):
        return RoutingWork()
    messages = join_path(settings.lake, MESSAGES.name)
    outcomes = join_path(settings.lake, OUTCOMES.name)
    if is_absent(messages):
        return RoutingWork()
    ledger = Ledger.in_folder(settings.lake)
    if ledger.property(FORMAT_PROPERTY) is None:  # Only its upgrade will show what is routed.
        return RoutingWork(why_tables_need_spark(messages, outcomes))

    runs = ledger.rows(RUNS.name)
    last_run = _last_run(runs)
    # If the run recorded no version, only Spark's checkpoint knows which messages are routed.
    if last_run and _version_read(last_run) is None:
        return RoutingWork(only_spark=IN_CHECKPOINT)

    count = count_waiting(messages, runs)
    if count > settings.embedded_messages:
        limit = f"embedded_messages = {settings.embedded_messages:,}"
        return RoutingWork(f"{count:,} messages are waiting to be routed, more than {limit}", count)
    return RoutingWork(why_tables_need_spark(messages, outcomes), count)


def count_waiting(messages: str, runs: pa.Table) -> int:
    """Estimate how many messages are not routed yet, from the folder of `messages`.

    It counts the rows that were appended since the last run. If the Delta log cannot show those, it
    subtracts the messages of all runs from the size of the table.
    """
    messages_table = open_table(messages)
    if messages_table is None:
        return 0

    # Retention and restatements make the runs' counts useless, so the log is asked first.
    appended = _rows_appended_since(_last_run(runs), messages, messages_table)
    if appended is not None:
        return appended

    routed = pc.sum(runs["messages"]).as_py() or 0
    return max(count_rows(messages, messages_table) - routed, 0)


def _rows_appended_since(run: dict[str, Any], folder: str, messages: DeltaTable) -> int | None:
    """Count the rows that `messages` has gained since a run; None if its log cannot show that."""
    version_read = _version_read(run) if run else None
    # The log helps only if the run has read this very table. A negative version means that it has
    # read nothing, or an unknown part.
    if version_read is None or version_read < 0 or run["messages_id"] != messages.metadata().id:
        return None
    added = new_files(folder, version_read, messages.version())
    # `changed` has the files of commits such as a MERGE, which may mix old and new rows.
    if added is None or added.changed:
        return None
    return sum(rows for _, rows in added.appended)


def _last_run(runs: pa.Table) -> dict[str, Any]:
    """Return the row of the newest batch; empty if there is none."""
    return next(iter(where_greatest(runs, "batch_id").to_pylist()), {})


def _version_read(run: dict[str, Any]) -> int | None:
    """Return up to which version `messages` is routed; None if the run's row does not say.

    For a run that has not finished, that is the version at which its batch starts.
    """
    return run.get(_PROGRESS_COLUMN[run["status"]])


def why_tables_need_spark(messages: str, outcomes: str) -> str:
    """Return why this process cannot read `messages` or write `outcomes` directly; '' if it can."""
    if has_unsafe_name(messages):
        return describe_unsafe_name(messages)
    why = why_unreadable(messages, MESSAGES) or why_files_elsewhere(messages)
    return why or ("" if is_absent(outcomes) else why_unwritable(outcomes, OUTCOMES))


EMBEDDED: Final = "embedded"
_NOT_LOCAL: Final = "its tables are not in a local folder"


def requires_embedded(lake: Lake, engine: str) -> bool:
    """Return whether routing must run without Spark: by the `engine` setting, or for lack of it."""
    return lake.is_embedded or engine == EMBEDDED


def routes_embedded(lake: Lake, run: Run, engine: str) -> bool:
    """Return whether the embedded engine routes a run's batch, and not Spark.

    A killed batch is resumed by the engine that began it, unless there is no Spark.

    `engine` is the value of that setting.

    Raises:
        EngineError: the embedded engine is required, and a table does not allow it.
    """
    is_required = requires_embedded(lake, engine)
    # Only Spark's streams have limits that call for the embedded engine, and a restatement uses no
    # stream.
    if run.restates is not None and not is_required:
        return False
    was_begun_embedded = run.resumed and not run.checkpoint  # A stream would have one.
    if not (is_required or was_begun_embedded):
        return _is_beyond_streams(lake, run)

    why = why_not_embedded(lake)
    if why:
        raise EngineError(f"the embedded engine cannot route this lake: {why}; use --engine spark")
    return True


def why_not_embedded(lake: Lake) -> str:
    """Return why the embedded engine cannot route a lake; '' if it can."""
    if not lake.backend.shows_files:
        return _NOT_LOCAL
    return why_tables_need_spark(lake.path(MESSAGES.name), lake.path(OUTCOMES.name))


def _is_beyond_streams(lake: Lake, run: Run) -> bool:
    """Return whether the embedded engine should take over a batch from Spark.

    It does if it can read the lake, and a Spark stream would read the wrong messages. A stream
    misses the rows that a MERGE adds, and cannot repeat a killed batch once its checkpoint has lost
    where that batch ended.
    """
    if not lake.backend.shows_files:
        return False
    stream_would_misread = has_lost_its_end(lake, run) or needs_keys(lake, run)
    return stream_would_misread and not why_not_embedded(lake)
