"""Notice a job without a feed whose input has moved on to a later time, but has no puts for it.

Nothing states such a job's period. If it repeated the last verdict, as a retry does, a day whose
export of puts has failed would get the previous day's OK.
"""

from collections.abc import Iterator, Sequence
from datetime import date, datetime, timedelta
from typing import NamedTuple

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.ingest.revisions import start_of
from clwl_spark.lakehouse.job.result import DailyResult
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.fact_times import FactTimes
from clwl_spark.lakehouse.stored_snapshots.repeats import read_repeats, with_repeats
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.missing_puts import may_all_be_empty
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import JOB_JOURNAL, LOADS, RUNS, SNAPSHOTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import FILE, FIRST_RECORD, LOAD_ID, UNLOADED_AT
from clwl_spark.tables.runs import NEW_MESSAGES, NEWEST_PUT_TIME, RESTATES
from clwl_spark.tables.timestamps import format_timestamp


class NewerInput(NamedTuple):
    """Input that is about a time after the lake's newest put, and came after that put's verdict.

    Attributes:
        since: the time from which the lake has no puts.
        is_unreported: it also came after the last verdict of any kind, so the job is not a retry.
        is_quiet: the days that it adds need not have puts.
        doubts: about the puts of those days, if a new capture shows that they have passed.
    """

    since: datetime
    is_unreported: bool
    is_quiet: bool
    doubts: Sequence[Doubt]


class _Advance(NamedTuple):
    """A capture or a load that reaches some `days` further than the input of the last puts."""

    loaded_at: datetime
    days: int


def find_newer_input(context: Context, result: DailyResult) -> NewerInput | None:
    """Return what a job's input shows of the time after the newest put; None if it has new puts."""
    lake = context.lake
    if result.route and result.route.messages:
        return None
    names = ["batch_id", RESTATES, NEW_MESSAGES, NEWEST_PUT_TIME]
    rows = lake.in_memory(RUNS.name, names=names)
    runs = rows.filter(rows[NEWEST_PUT_TIME].is_valid()).to_pylist()
    with_new_puts = (run for run in runs if run[NEW_MESSAGES] or not run[RESTATES])
    last_batch = max((run["batch_id"] for run in with_new_puts), default=None)
    names = ["last_batch", "recorded_at"]
    reports = lake.in_memory(JOB_JOURNAL.name, names=names).drop_null().to_pylist()
    verdicts_on_puts = [
        report["recorded_at"]
        for report in reports
        if last_batch is not None and report["last_batch"] >= last_batch
    ]
    if not verdicts_on_puts:  # They are this job's own, although another command has routed them.
        return None

    newest_put = max(run[NEWEST_PUT_TIME] for run in runs)
    judged_at = min(verdicts_on_puts)
    snapshot_id = result.ingest.capture if result.ingest else None
    capture = _newer_capture(context, snapshot_id, newest_put, judged_at)
    advances = [capture] if capture else []
    if result.load:
        advances += _newer_loads(context, result.load.summary, newest_put, judged_at)
    if not advances:
        return None

    last_day = _day(context, newest_put)
    days = [last_day + timedelta(days=1 + n) for n in range(max(each.days for each in advances))]
    is_quiet = bool(days) and may_all_be_empty(context, days)
    since = newest_put + timedelta.resolution
    doubts = []
    if capture and capture.days and not is_quiet:
        detail = (
            f"no puts have come since {format_timestamp(newest_put, 'seconds')}, although the "
            "topology is of a later day"
        )
        remedy = (
            "Check the export of the records, and load the missing days. If there are no puts on "
            "such days, list their dates or weekdays in the setting volume_quiet_days. If any day "
            "can be empty, set max_empty_days to the most in a row"
        )
        doubts.append(Doubt(DoubtKind.FEED_STOPPED, detail, remedy, since))
    last_verdict = max(report["recorded_at"] for report in reports)
    is_unreported = any(advance.loaded_at > last_verdict for advance in advances)
    return NewerInput(since, is_unreported, is_quiet, doubts)


def _day(context: Context, time: datetime) -> date:
    return time.astimezone(context.zone).date()


def _newer_capture(
    context: Context, snapshot_id: str | None, newest_put: datetime, judged_at: datetime
) -> _Advance | None:
    """Return the job's capture, or else the lake's last, if it follows the puts and their own."""
    lake = context.lake
    rows = lake.in_memory(SNAPSHOTS.name, names=[c.SNAPSHOT_ID, c.LOADED_AT]).drop_null()
    loaded_at = dict(column_tuples(rows, c.SNAPSHOT_ID, c.LOADED_AT))
    loaded_at |= {repeat.name: repeat.loaded_at for repeat in read_repeats(lake)}
    # A snapshot with a base is a change that an event or the user has dated, and not a capture.
    heads = [head for head in with_repeats(lake) if not head.base and head.snapshot_id in loaded_at]
    own = [head for head in heads if snapshot_id in (None, head.snapshot_id)]
    earlier = [head for head in heads if loaded_at[head.snapshot_id] < judged_at]
    if not (own and earlier):
        return None
    start = start_of(own[-1])
    previous_start = start_of(earlier[-1])
    if start <= max(previous_start, newest_put):
        return None
    if _is_in_other_zone(lake, own[-1].snapshot_id, earlier[-1].snapshot_id):
        return None
    # A site captures either before a day's puts or in the night after them. In both cases, the puts
    # should have advanced by as many days as the captures.
    last_seen = max(previous_start, newest_put)
    days = (_day(context, start) - _day(context, last_seen)).days
    return _Advance(loaded_at[own[-1].snapshot_id], days)


def _is_in_other_zone(lake: Lake, snapshot_id: str, previous_id: str) -> bool:
    """Return whether a capture may only look new, as it was stored again with a corrected zone."""
    own, previous = (FactTimes.read(lake, name) for name in (snapshot_id, previous_id))
    return bool(own.zones and previous.zones) and own.time_zone != previous.time_zone


def _newer_loads(
    context: Context, loaded: LoadSummary, newest_put: datetime, judged_at: datetime
) -> Iterator[_Advance]:
    """Yield the job's files that have only MQ's records of a later day."""
    load_ids = set(loaded.loads.values())
    names = set(loaded.known_files)
    for load in context.lake.in_memory(LOADS.name).to_pylist():
        is_own = load[LOAD_ID] in load_ids or load[FILE] in names
        is_stored = load[FIRST_RECORD] and load[c.LOADED_AT] and not load[UNLOADED_AT]
        if is_own and is_stored and load[c.LOADED_AT] > judged_at:
            days = (_day(context, load[FIRST_RECORD]) - _day(context, newest_put)).days
            if days > 0:
                yield _Advance(load[c.LOADED_AT], days)
