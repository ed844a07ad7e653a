"""Track which changed results the daily job has not reported yet.

Runs record their put times in `runs`. Any other change is written to `job_journal` before it is
made, and a job adds a row only after it has given its verdict. So a retry still knows what a killed
job changed.

The journal has two kinds of *entry*. CHANGED says from which put time on results were changed.
REPORTED, a *report*, says which batches and put times a job's verdict covered.

A *restatement* is a run that routes a past period again. Its row of `runs` has RESTATES set.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

import pyarrow as pa

from clwl_spark.pipeline.ledger.progress import BATCH
from clwl_spark.pipeline.ledger.runs import DONE
from clwl_spark.rows import Row
from clwl_spark.store.lake import Lake
from clwl_spark.store.time_ranges import TimeRanges
from clwl_spark.tables import JOB_JOURNAL, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME, OLDEST_PUT_TIME, RESTATES
from clwl_spark.tables.timestamps import FIRST, from_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan

_CHANGED: Final = "CHANGED"
_REPORTED: Final = "REPORTED"
_BEGINNING: Final = from_epoch_micros(FIRST)
_RUN_COLUMNS: Final = (
    BATCH,
    c.STATUS,
    RESTATES,
    OLDEST_PUT_TIME,
    NEWEST_PUT_TIME,
    "started_at",
    "messages",
    "outcomes",
    "rejected",
)


@dataclass(frozen=True, slots=True)
class Changes:
    """What a job's verdict has to cover.

    Attributes:
        since: the earliest put whose result has changed; None if no put has a result.
        runs: the rows of `runs` that are part of the change.
        found_after: a doubt that was found later is new; None in a lake's first job.
        is_repeated: nothing has changed, so these are the changes of the last job.
        known_causes: the keys of the causes in the verdict before these changes; None = unknown.
    """

    since: datetime | None
    runs: Sequence[Row]
    found_after: datetime | None = None
    is_repeated: bool = False
    known_causes: Collection[str] | None = None

    @property
    def span(self) -> TimeSpan:
        """The put times that the verdict has to cover."""
        return ALL_TIME if self.since == _BEGINNING else TimeSpan(self.since)


def open_journal(lake: Lake) -> None:
    """Start the journal of a lake that has none, with a report that covers its earlier runs.

    The first job then reports only what changes from now on, and not the lake's whole history.
    """
    if _entries(lake):
        return

    # A job that finds nothing new repeats the last report. So this one names the last ordinary run,
    # and the restatements after it.
    latest_runs: list[Row] = []
    for run in reversed(_finished_runs(lake)):
        latest_runs.insert(0, run)
        if not run[RESTATES]:
            break
    since = min(_first_puts(latest_runs), default=None)
    record_reported(lake, Changes(since, latest_runs))


def record_changed(lake: Lake, times: TimeRanges) -> None:
    """Note that the results of some put times are about to change, for the next job's verdict.

    Nothing is written if the lake has no journal, because then no daily job has run on it.
    """
    if times and _entries(lake):
        # The ranges are sorted, and the verdict covers everything from the first one on.
        start, _ = times.ranges[0]
        _append(lake, {c.KIND: _CHANGED, "since": from_epoch_micros(start)})


def unreported_changes(lake: Lake) -> Changes:
    """Return what has changed since the last verdict, or else what that verdict covered.

    The journal must have been opened, so that it has a report.
    """
    entries = _entries(lake)
    reports = [entry for entry in entries if entry[c.KIND] == _REPORTED]
    last_report = reports[-1]
    reported_batch = max(report["last_batch"] for report in reports)
    runs = _finished_runs(lake)

    new_runs = [run for run in runs if run[BATCH] > reported_batch]
    new_entries = entries[entries.index(last_report) + 1 :]
    if not new_runs and not new_entries:
        return _last_reported(reports, runs)

    changed_times = [entry["since"] for entry in new_entries]
    # A restatement has written an entry, because it routes more puts than it changes.
    first_routed = _first_puts([run for run in new_runs if not run[RESTATES]])
    since = min([*changed_times, *first_routed], default=None)
    # Doubts that were found after the last job are new. The first report is not from a job but from
    # `open_journal`, and a lake's first job treats no doubt as new.
    last_job = last_report["recorded_at"] if len(reports) > 1 else None
    return Changes(since, new_runs, found_after=last_job, known_causes=last_report["causes"])


def _last_reported(reports: Sequence[Row], runs: Sequence[Row]) -> Changes:
    """Return the changes that the last verdict covered, so that a rerun gives the same verdict.

    `reports` are the journal's reports, and `runs` the finished runs, both oldest first.
    """
    last_report = reports[-1]
    # The first report is written by `open_journal`, and not by a job.
    is_from_a_job = len(reports) > 1
    batches = range(last_report["first_batch"], last_report["last_batch"] + 1)
    found_after = last_report["found_after"]
    # A doubt counts as new if it was found after `found_after`. A lake's first job has no such
    # time, so its rerun uses the time of that job's report.
    if is_from_a_job and not found_after:
        found_after = last_report["recorded_at"]
    return Changes(
        since=last_report["since"],
        runs=[run for run in runs if run[BATCH] in batches],
        found_after=found_after,
        is_repeated=True,
        # The repeated verdict is compared with the one before it, as it was the first time.
        known_causes=reports[-2]["causes"] if is_from_a_job else None,
    )


def record_reported(lake: Lake, changes: Changes, causes: Collection[str] | None = None) -> None:
    """Note that a job has given its verdict on some changes, and the keys of its `causes`."""
    # These changes are those of the last report, so the journal has them already.
    if changes.is_repeated:
        return
    # Changes without any run get the batch -1, which does not exist.
    batches = [run[BATCH] for run in changes.runs]
    entry = {
        c.KIND: _REPORTED,
        "since": changes.since,
        "first_batch": min(batches, default=-1),
        "last_batch": max(batches, default=-1),
        "found_after": changes.found_after,
        "causes": None if causes is None else sorted(causes),
    }
    _append(lake, entry)


def _first_puts(runs: Sequence[Row]) -> list[datetime]:
    """Return the oldest put time of each run that has outcomes."""
    # A run without put times can have routed any put.
    return [run[OLDEST_PUT_TIME] or _BEGINNING for run in runs if run["outcomes"]]


def _finished_runs(lake: Lake) -> list[Row]:
    """Return the rows of the finished runs that had any messages, oldest first."""
    runs = lake.in_memory(RUNS.name, names=_RUN_COLUMNS).sort_by(BATCH).to_pylist()
    return [run for run in runs if run[c.STATUS] == DONE and run["messages"]]


def _entries(lake: Lake) -> list[Row]:
    return list(lake.in_memory(JOB_JOURNAL.name).sort_by("entry_id").to_pylist())


def _append(lake: Lake, entry: Row) -> None:
    """Add an entry to the journal, with the next ID and the current time."""
    entry_id = 1 + max((earlier["entry_id"] for earlier in _entries(lake)), default=0)
    row = {**entry, "entry_id": entry_id, "recorded_at": datetime.now(UTC)}
    lake.create([JOB_JOURNAL])
    lake.append(JOB_JOURNAL.name, pa.Table.from_pylist([row], lake.arrow_schema(JOB_JOURNAL.name)))
    lake.backend.compact_small_files(JOB_JOURNAL.name)
