"""Track which changed results the daily job has not reported yet.

Runs record their put times in `runs`. Any other change is written to `job_journal` before it is
made, and a job adds a row only after it has given its verdict. So a retry still knows what a killed
job changed.

The journal has two kinds of *entry*. CHANGED says from which put time on results were changed.
REPORTED, a *report*, says which batches and which delivery a job's verdict covered, and how many
messages had each problem then.

A restatement's row of `runs` has RESTATES set.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.runs.progress import BATCH
from clwl_spark.lakehouse.runs.runs import finished_runs
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, NEVER, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.rows import Row
from clwl_spark.tables import JOB_JOURNAL
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.runs import (
    FIRST_NEW_PUT,
    LAST_NEW_PUT,
    NEW_MESSAGES,
    NEWEST_PUT_TIME,
    OLDEST_PUT_TIME,
    RESTATES,
)
from clwl_spark.tables.timestamps import FIRST, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan

_CHANGED: Final = "CHANGED"
_REPORTED: Final = "REPORTED"
_BEGINNING: Final = from_epoch_micros(FIRST)
_RUN_COLUMNS: Final = (
    c.STATUS,
    RESTATES,
    OLDEST_PUT_TIME,
    NEWEST_PUT_TIME,
    "started_at",
    "messages",
    "outcomes",
    "rejected",
    NEW_MESSAGES,
    FIRST_NEW_PUT,
    LAST_NEW_PUT,
)


class Problem(NamedTuple):
    """The messages of one day and delivery that fail, wait or are late in the same way.

    Attributes:
        day: the date of the puts in the lake's zone, in ISO 8601.
        delivery: the load ID of a feed's period; blank for all other puts.
        result: the disposition, the reason code, the queue manager and a hash of the object.
    """

    day: str
    delivery: str
    result: str


@dataclass(frozen=True, slots=True)
class Changes:
    """What a job's verdict has to consider.

    Attributes:
        since: the earliest put that is new or may have another result; None = there is none.
        runs: the rows of `runs` that are part of the change.
        found_after: a doubt that was found later is new; None in a lake's first job.
        is_repeated: nothing has changed, so these are the changes of the last job.
        known_causes: the keys of the causes in the verdict before these changes; None = unknown.
        delivery: the load ID of the job's feed and period; None = it has none.
        changed_since: the earliest put whose stored result may have been replaced.
        newest_put: that of the whole lake.
        feed_found_after: as `found_after`, for a doubt about the job's feed.
        known_deliveries: the deliveries that have had a verdict.
        known_problems: the number of messages with each problem at the time of the last verdict.
        problems: their number now, from the day of `since` on; None = they were not counted.
    """

    since: datetime | None
    runs: Sequence[Row]
    found_after: datetime | None = None
    is_repeated: bool = False
    known_causes: Collection[str] | None = None
    delivery: str | None = None
    changed_since: datetime | None = None
    newest_put: datetime | None = None
    feed_found_after: datetime | None = None
    known_deliveries: Collection[str] = ()
    known_problems: Mapping[Problem, int] = field(default_factory=dict)
    problems: Mapping[Problem, int] | None = None

    @property
    def routed_times(self) -> TimeRanges:
        """The period from the first new put to the last."""
        runs = [run for run in self.runs if run["outcomes"] and not run[RESTATES]]
        if not runs:
            return NEVER
        start = to_epoch_micros(min(_first_puts(runs)))
        last_puts = [run[NEWEST_PUT_TIME] for run in runs]
        # Without a feed, nothing states where the newest puts end. More of them may be missing.
        is_open = None in last_puts or (not self.delivery and max(last_puts) == self.newest_put)
        return TimeRanges.of([(start, END if is_open else to_epoch_micros(max(last_puts)) + 1)])

    @property
    def span(self) -> TimeSpan:
        """The put times that are new, or may have other results."""
        return ALL_TIME if self.since == _BEGINNING else TimeSpan(self.since)


def open_journal(lake: Lake) -> None:
    """Start the journal of a lake that has none, with a report that covers its earlier runs.

    The first job then reports only what changes from now on, and not the lake's whole history.
    """
    if lake.count(JOB_JOURNAL.name):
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
    if times and lake.count(JOB_JOURNAL.name):
        # The job compares everything from the first changed time on.
        _append(lake, {c.KIND: _CHANGED, "since": from_epoch_micros(times.start)})


def unreported_changes(
    lake: Lake, delivery: str | None = None, *, may_repeat: bool = True
) -> Changes:
    """Return what has changed since the last verdict, or else what that verdict covered.

    The journal must have been opened, so that it has a report.

    Args:
        delivery: the load ID of the job's feed and period. Another one's verdict is not repeated.
        may_repeat: False if the job's input shows that it is not a rerun of the last job.
    """
    entries = lake.in_memory(JOB_JOURNAL.name).sort_by("entry_id").to_pylist()
    runs = _finished_runs(lake)
    changes = _changes_after(lake, entries, runs, delivery)
    last_report = entries[-1]
    is_other_delivery = delivery and delivery != last_report[LOAD_ID]
    if changes.runs or changes.changed_since or is_other_delivery or not may_repeat:
        return changes

    if len(entries) == 1:  # This report is written by `open_journal`, and not by a job.
        batches = range(last_report["first_batch"], last_report["last_batch"] + 1)
        last_runs = [run for run in runs if run[BATCH] in batches]
        since = last_report["since"]
        changed_since = since if any(run[RESTATES] for run in last_runs) else None
        return replace(
            changes, since=since, runs=last_runs, changed_since=changed_since, is_repeated=True
        )
    # A rerun sees the journal as the last job did, and so gives the same verdict.
    repeated = _changes_after(lake, entries[:-1], runs, last_report[LOAD_ID])
    if last_report["since"] and not (repeated.runs or repeated.changed_since or repeated.delivery):
        # The lake's first job has covered the runs from before the journal.
        repeated = replace(repeated, since=last_report["since"], changed_since=last_report["since"])
    # A lake's first job counts no doubt as new, but its rerun counts those that were found since.
    found_after = repeated.found_after or last_report["recorded_at"]
    return replace(repeated, found_after=found_after, is_repeated=True)


def _changes_after(
    lake: Lake, entries: Sequence[Row], runs: Sequence[Row], delivery: str | None
) -> Changes:
    """Return the changes after the last report among some `entries`. `runs` are all of them."""
    reports = [entry for entry in entries if entry[c.KIND] == _REPORTED]
    reported_batch = max(report["last_batch"] for report in reports)
    new_runs = [run for run in runs if run[BATCH] > reported_batch]
    new_entries = entries[entries.index(reports[-1]) + 1 :]
    changed_times = [entry["since"] for entry in new_entries]
    # A restatement has written an entry, because it routes more puts than it changes.
    first_routed = _first_puts([run for run in new_runs if not run[RESTATES]])

    # The first report is not from a job but from `open_journal`.
    jobs = reports[1:]
    feed = _feed_of(delivery)
    jobs_of_feed = [job for job in jobs if _feed_of(job[LOAD_ID]) == feed] or jobs
    changes = Changes(
        since=min([*changed_times, *first_routed], default=None),
        runs=new_runs,
        delivery=delivery,
        changed_since=min(changed_times, default=None),
        newest_put=max(filter(None, (run[NEWEST_PUT_TIME] for run in runs)), default=None),
    )
    if not jobs:
        return changes
    return replace(
        changes,
        found_after=jobs[-1]["recorded_at"],
        feed_found_after=jobs_of_feed[-1]["recorded_at"],
        known_causes=jobs_of_feed[-1]["causes"],
        known_deliveries={job[LOAD_ID] for job in jobs if job[LOAD_ID]},
        known_problems=_reported_problems(lake, jobs),
    )


def _feed_of(delivery: str | None) -> str:
    return (delivery or "").partition("@")[0]


def _reported_problems(lake: Lake, reports: Sequence[Row]) -> dict[Problem, int]:
    """Return the number of messages with each problem, as the latest report on its day has it."""
    zone = lake_zone(lake)
    problems = {}
    replaced_from = "9999-99-99"
    for report in reversed(reports):
        if report["problems"] is None:
            continue
        for *key, messages in json.loads(report["problems"]):
            problem = Problem(*key)
            if problem.day < replaced_from:
                problems[problem] = messages
        if report["since"] == _BEGINNING:
            break
        replaced_from = min(replaced_from, report["since"].astimezone(zone).date().isoformat())
    return problems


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
        LOAD_ID: changes.delivery,
    }
    if changes.problems is not None and changes.since:
        rows = [[*problem, messages] for problem, messages in sorted(changes.problems.items())]
        entry["problems"] = json.dumps(rows)
    _append(lake, entry)


def _first_puts(runs: Sequence[Row]) -> list[datetime]:
    # A run without put times can have routed any put.
    return [run[OLDEST_PUT_TIME] or _BEGINNING for run in runs if run["outcomes"]]


def _finished_runs(lake: Lake) -> list[Row]:
    """Return the rows of the finished runs that had any messages, oldest first.

    The new messages of a restatement get a row of their own, because all of them need a verdict.
    """
    runs = finished_runs(lake, *_RUN_COLUMNS)
    return [part for run in runs for part in (_new_part(run), run) if part["messages"]]


def _new_part(run: Row) -> Row:
    """Return a row like that of an ordinary run, for the new messages of a restatement."""
    return {
        **run,
        RESTATES: None,
        OLDEST_PUT_TIME: run[FIRST_NEW_PUT],
        # The run's own time leaves out the puts that were rejected, or are dated far ahead.
        NEWEST_PUT_TIME: min(filter(None, (run[LAST_NEW_PUT], run[NEWEST_PUT_TIME])), default=None),
        "messages": run[NEW_MESSAGES],
        "outcomes": min(run[NEW_MESSAGES] or 0, run["outcomes"] or 0),
        "rejected": 0,
    }


def _append(lake: Lake, entry: Row) -> None:
    entry_id = 1 + max(lake.in_memory(JOB_JOURNAL.name)["entry_id"].to_pylist(), default=0)
    row = {**entry, "entry_id": entry_id, "recorded_at": datetime.now(UTC)}
    lake.append(JOB_JOURNAL.name, pa.Table.from_pylist([row], lake.arrow_schema(JOB_JOURNAL.name)))
