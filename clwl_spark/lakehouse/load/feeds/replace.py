"""Replace a feed's puts of a period with a delivery.

Only the instants that differ are written: a sender's puts with one time leave and return together,
so that they are in the order that a first load would give them. Nothing is derived from earlier
deliveries except by comparing with the stored rows, so a killed delivery is simply run again.

Puts are deleted in one commit and appended in another. After a commit that did both, routing on
Spark would have to search the whole lake for the new ones.

Source: CONTRACT, "Feeds".
"""

import uuid
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.feed_senders import Sender, expected_columns, senders_to_text
from clwl_spark.lakehouse.load.compare.lost_columns import ColumnHistory
from clwl_spark.lakehouse.load.compare.overlap import IDENTITY, has_message_id, without_repeated_ids
from clwl_spark.lakehouse.load.compare.unclear_puts import describe_doubled_ids
from clwl_spark.lakehouse.load.feeds.losses import describe_loss
from clwl_spark.lakehouse.load.feeds.model import Delivery
from clwl_spark.lakehouse.load.feeds.problems import (
    ambiguous_times,
    empty_times,
    interruption,
    lost_columns,
    multiplied_rows,
    overlap_problems,
    store_problems,
    store_rejects,
)
from clwl_spark.lakehouse.load.feeds.second_exports import describe_second_export
from clwl_spark.lakehouse.load.feeds.stored import PUT_TABLES, Difference, StoredPeriod, compare
from clwl_spark.lakehouse.load.inputs.record_sources import NothingLoadedError
from clwl_spark.lakehouse.load.kept.columns import store_types
from clwl_spark.lakehouse.load.linking.link import link_period
from clwl_spark.lakehouse.load.loaded.feed_period import FeedChange
from clwl_spark.lakehouse.load.model import LoadWarning
from clwl_spark.lakehouse.load.read.record_files import TraceNotes
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.load.unload import hand_over
from clwl_spark.lakehouse.load.write.earlier_closes import store_closes
from clwl_spark.lakehouse.load.write.frames import (
    NewPuts,
    PutSurvey,
    prepare_new_puts,
    survey_senders,
)
from clwl_spark.lakehouse.load.write.writing import hide_new_loads, write_loads, write_new_puts
from clwl_spark.lakehouse.runs.staleness import changing_messages, expired_before
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.store.unpublished import keep_previous_rows
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.lakehouse.summary.loads import input_doubt, repeat_doubt
from clwl_spark.rows import Row
from clwl_spark.spark.conf import ONE_TASK_ROWS, interpreting
from clwl_spark.spark.frames import count_rows
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import CLOSED_HANDLES, LOADS, MESSAGES, REPEATED_PUTS, TABLES, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LoadProblem
from clwl_spark.tables.timestamps import format_micros, format_timestamp, from_epoch_micros


@dataclass(frozen=True, slots=True)
class _Survey(PutSurvey):
    """Totals of a delivery.

    Attributes:
        outside: puts that are not in the period.
        of_channels: puts that a receiving channel made.
        with_route: puts that have a recorded route.
        without_id: puts that have no message ID.
    """

    outside: int = 0
    of_channels: int = 0
    with_route: int = 0
    without_id: int = 0

    @property
    def has_ids(self) -> bool:
        return self.period_with_ids is not None

    @property
    def ignored_columns(self) -> set[str]:
        """The columns not to compare, because the lake fills them in if a delivery does not."""
        columns = set()
        if self.needs_numbers:
            columns.add(c.PUT_SEQ)
        if not self.with_route:
            columns.add(c.RECORDED_ROUTE)
        return columns


def replace_period(
    lake: Lake, delivery: Delivery, *, keep_repeated: bool = False, dry_run: bool = False
) -> LoadSummary:
    """Make a delivery's puts the only ones that the lake has for its feed and period.

    Args:
        keep_repeated: every row is a put of its own, whatever its ID and other sources.

    Raises:
        NothingLoadedError: the delivery cannot be all puts of the period; the lake is unchanged.
    """
    period = delivery.period
    survey = _survey(delivery)
    _check_rows(delivery, survey)
    rows = survey.rows
    distinct = without_repeated_ids(delivery.puts) if survey.has_ids and not keep_repeated else None
    if not keep_repeated and (distinct is not None or survey.without_id):
        problem = describe_second_export(delivery)
        if problem:
            raise NothingLoadedError(problem)
    if distinct is not None:
        if problem := describe_doubled_ids(distinct, period.label):
            raise NothingLoadedError(problem)
        delivery = replace(delivery, puts=distinct)
        survey = _survey(delivery)
    copies = rows - survey.rows
    # For few rows, Spark is faster with few tasks and without code generation.
    with interpreting(lake.spark) if survey.rows <= ONE_TASK_ROWS else nullcontext():
        stored = StoredPeriod.read(lake, period)
        # A put that another source has supplied too is stored with that source's time. It takes
        # that time here, or it would seem to have changed.
        delivery = replace(delivery, puts=stored.with_times_of_repeats(delivery.puts))
        change, difference = _find_change(stored, delivery, survey)
        loads = [load for load in stored.loads if load[loading.FILE] == period.label]
        counts = survey.half_hours
        expected = expected_columns(loads, period.start, counts)
        history = ColumnHistory(loads, period.start, period.zone)
        senders, lost = history.compare(counts, delivery.unmapped, expected)
        drift = [*lost_columns(period, lost)]
        if not keep_repeated:
            has_distinct_ids = distinct is None and not survey.without_id
            drift += multiplied_rows(delivery, survey.rows, has_distinct_ids=has_distinct_ids)
        warnings = [_as_warning(input_doubt(problem)) for problem in drift]
        if dry_run:
            summary = _summary(change, survey, NewPuts(), copies, is_written=False)
            return replace(summary, warnings=tuple(warnings))

        # Record the load, its problems and its MQCLOSEs first, and then exchange the puts that
        # differ.
        lake.create([MESSAGES, LOADS])
        store_types(lake, delivery.kept, delivery.kept_types)
        hide_new_loads(lake, {period.load_id})
        if difference:
            keep_previous_rows(lake, [MESSAGES], difference.times)
        unfinished = _store_load(stored, survey, senders, change)
        warnings += _store_problems(
            stored, delivery, change, survey, drift, keep_repeated=keep_repeated
        )
        _store_closes(stored, delivery)
        if difference and difference.times:
            remove_puts(stored, difference, delivery.puts)
        new = _add_puts(stored, delivery, survey, difference, keep_repeated=keep_repeated)
        # Stored puts of receiving channels may have gained or lost their message.
        link_period(lake, period.times)
        # The puts are back, so the problem that `remove_puts` stored is over.
        store_problems(lake, period, [], [LoadProblem.REPLACING])
        if unfinished:
            write_loads(lake, [unfinished | {c.LOADED_AT: datetime.now(UTC)}])
    summary = _summary(change, survey, new, copies, is_written=bool(change.added or change.removed))
    return replace(summary, warnings=tuple(warnings))


def _find_change(
    stored: StoredPeriod, delivery: Delivery, survey: _Survey
) -> tuple[FeedChange, Difference | None]:
    """Compare a delivery with the lake, and raise unless the change is safe.

    The difference is None if the feed has no load in the period yet.
    """
    period = delivery.period
    change = FeedChange(period, survey.rows, added=survey.rows, removed=0)
    difference = None
    # These are the feed's earlier loads that overlap the period. Without any, every put is new.
    if stored.load_ids:
        difference = compare(stored, delivery.puts, survey.ignored_columns)
        change = FeedChange(period, survey.rows, difference.added, difference.removed)
    _check_removals(delivery, change)
    if survey.times:
        horizon = expired_before(stored.lake)
        if horizon and survey.times.first < horizon:
            raise NothingLoadedError(
                f"{period.label} has puts from before {format_timestamp(horizon)}, where the "
                "lake's puts have expired, so nothing was loaded. Start the period at that time "
                "or later"
            )
    if difference and difference.removed:
        stored.require_same_days(difference)
    if difference and not delivery.may_have_fewer:
        loss = describe_loss(stored, delivery.puts, difference)
        if loss:
            raise NothingLoadedError(
                f"{period.label} has {loss}, so nothing was changed. Check the export. If it is "
                "complete, specify --replace"
            )
    return change, difference


def _summary(
    change: FeedChange, survey: _Survey, new: NewPuts, copies: int, *, is_written: bool
) -> LoadSummary:
    """Build the load summary of a delivery.

    `new` has all puts of the instants that changed, including the unchanged ones that were deleted
    and written again. `copies` is the number of rows that repeat another of the delivery.
    """
    first, last = survey.times or (None, None)
    # The counts of `new` are capped at the number of puts that are really new.
    repeated = min(new.count(REPEATED_PUTS.name), change.added)
    return LoadSummary(
        files=1,
        rows={MESSAGES.name: change.added - repeated},
        first=first,
        last=last,
        guessed=min(new.guessed, change.added),
        late=min(new.late, change.added),
        trace=TraceNotes(repeated=repeated + copies),
        written=is_written,
        renumbered=new.renumbered,
        feed=change,
    )


def _survey(delivery: Delivery) -> _Survey:
    is_inside = F.coalesce(delivery.period.times.condition, F.lit(False))
    has_id = F.coalesce(has_message_id(), F.lit(False))
    flags = (~is_inside, F.isnotnull(c.INBOUND_CHANNEL), F.isnotnull(c.RECORDED_ROUTE), ~has_id)
    survey = survey_senders(delivery.puts, [flag.cast("int") for flag in flags])
    # `sums` has the total of each flag, in the same order.
    return _Survey(survey.senders, survey.sums, *survey.sums)


def _check_rows(delivery: Delivery, survey: _Survey) -> None:
    """Raise if a delivery has puts outside its period, or puts of a receiving channel."""
    period = delivery.period
    if survey.outside:
        raise NothingLoadedError(
            f"{period.label} has {survey.outside:,} of {survey.rows:,} puts outside its period, "
            f"from {format_timestamp(period.start)} until {format_timestamp(period.end)} "
            f"({_describe_times(delivery, survey)}), so nothing was loaded. Select only the "
            f"period's rows, or correct --period. Its dates are in the lake's time zone, "
            f"{period.zone}"
        )
    if survey.of_channels:
        raise NothingLoadedError(
            f"{period.label} has puts with an {c.INBOUND_CHANNEL}, which are later hops of other "
            "puts, so nothing was loaded. Load them without --feed"
        )


def _describe_times(delivery: Delivery, survey: _Survey) -> str:
    """Name the user's column of times, and the first row in which that is outside the period."""
    fields = {file.fields[c.PUT_TIME] for file in delivery.inputs if c.PUT_TIME in file.fields}
    column = "column " + " or ".join(map(repr, sorted(fields) or [c.PUT_TIME]))
    if not survey.times:
        return f"no put has a time in {column}"
    first, last = map(format_timestamp, survey.times)
    text = f"the times in {column} run from {first} to {last}"
    outside = delivery.puts.where(~delivery.period.times.condition)
    examples = outside.select(F.unix_micros(c.PUT_TIME).alias("time"), c.QMGR, c.OBJECT_NAME)
    for time, qmgr, name in examples.orderBy("time", c.QMGR, c.OBJECT_NAME).take(1):
        text += f", and the first such row is the put of {qmgr} to {name} at {format_micros(time)}"
    return text


def _check_removals(delivery: Delivery, change: FeedChange) -> None:
    """Raise if stored puts may be missing only because the input is damaged."""
    period = delivery.period
    lacks = f"{period.label} lacks {change.removed:,} of the lake's puts for {period.in_words}"
    if change.removed and delivery.rejects:
        first = delivery.rejects[0]
        raise NothingLoadedError(
            f"{lacks}, and has {len(delivery.rejects):,} invalid row(s) that may be those puts "
            f"({first.file}:{first.line}: {first.reason}), so nothing was changed. Correct or "
            "remove the invalid rows"
        )
    if change.removed and delivery.empty_folders:
        raise NothingLoadedError(
            f"{lacks}, and {delivery.empty_folders[0]} has no files, so nothing was changed. "
            "Correct that path, or leave it out"
        )
    if change.removed and not (change.puts or delivery.may_have_fewer):
        raise NothingLoadedError(
            f"{period.label} is empty, but the lake has {change.removed:,} put(s) of it for "
            f"{period.in_words}, so nothing was changed. Check the export, or remove those puts "
            f"with `clwl unload {period.target}`"
        )


def _store_load(
    stored: StoredPeriod, survey: _Survey, senders: Mapping[str, Sender], change: FeedChange
) -> Row | None:
    """Record the delivery in the table `loads`, unless an equal row is there already.

    This is done before the puts are written, because a feed's puts are found through that row.
    A period's first row has no `loaded_at` yet, so that a kill leaves a hole in the feed. It is
    returned for the caller to complete.
    """
    period = stored.period
    first, last = survey.times or (None, None)
    load = {
        loading.CONTENT: period.load_id,
        c.TABLE: MESSAGES.name,
        loading.BYTES: 0,
        loading.FILE: period.label,
        loading.ROWS: survey.rows,
        loading.LOAD_ID: period.load_id,
        loading.TRANSACTION_ID: period.load_id,
        loading.SINCE: period.start,
        loading.UNTIL: period.end,
        # This column means that clwl generates put_seq, which it does if no put has its own.
        loading.NUMBERED: not survey.numbered,
        loading.FIRST_RECORD: first,
        loading.LAST_RECORD: last,
        loading.SENDERS: senders_to_text(senders),
    }
    lake = stored.lake
    earlier_rows = lake.in_memory(LOADS.name, loading.CONTENT, [period.load_id]).to_pylist()
    earlier: Row = next(iter(earlier_rows), {})
    is_finished = earlier.get(c.LOADED_AT) and not earlier[loading.UNLOADED_AT]
    if not is_finished:
        write_loads(lake, [load])
        return load
    # A stored row is equal if it has all these values. Its other columns do not matter. After a
    # change, the row must also be newer than those of the deliveries that overlap it.
    if change.added or change.removed or not load.items() <= earlier.items():
        write_loads(lake, [load | {c.LOADED_AT: datetime.now(UTC)}])
    return None


def _store_problems(
    stored: StoredPeriod,
    delivery: Delivery,
    change: FeedChange,
    survey: _Survey,
    drift: Sequence[Row],
    *,
    keep_repeated: bool,
) -> list[LoadWarning]:
    """Replace the period's problems of invalid, missing and repeated rows; return the warnings.

    With `keep_repeated`, the user confirms that all puts are real, so the doubts about repeats are
    only removed. `drift` has the problems of multiplied rows and lost columns.
    """
    problems = [
        *store_rejects(stored.lake, delivery),
        *empty_times(delivery, survey.times),
        *ambiguous_times(delivery),
        *drift,
    ]
    # The period's stored problems of these kinds are replaced by `problems`.
    kinds = [LoadProblem.INVALID, LoadProblem.EMPTY, LoadProblem.AMBIGUOUS]
    kinds += [LoadProblem.MULTIPLIED, LoadProblem.LOST_COLUMN]
    overlaps: list[Row] = []
    has_changed = change.added or change.removed
    # Doubts about repeats are renewed only if the puts have changed. Delivering the same rows again
    # must not bring back a doubt that the user has dismissed.
    if has_changed or keep_repeated:
        kinds.append(LoadProblem.REPEATED)
    if has_changed and survey.times and not keep_repeated:
        overlaps += overlap_problems(stored, delivery.puts, survey.times, has_ids=survey.has_ids)
    store_problems(stored.lake, delivery.period, [*problems, *overlaps], kinds)
    return [_as_warning(repeat_doubt([overlap])) for overlap in overlaps]


def _as_warning(doubt: Doubt) -> LoadWarning:
    return LoadWarning(doubt.subject, 0, f"{doubt.detail}. {doubt.remedy}")


def _store_closes(stored: StoredPeriod, delivery: Delivery) -> None:
    """Replace the closes that an earlier delivery of the same period has stored.

    These are the MQCLOSEs in a table of MQI calls, which tell the opens of a handle apart.
    """
    lake = stored.lake
    load_id = delivery.period.load_id
    is_rerun = load_id in stored.load_ids
    # Counting stops at the first row.
    has_earlier_closes = is_rerun and count_rows(
        lake.read_or_empty(CLOSED_HANDLES.name, loading.LOAD_ID, [load_id]), 1
    )
    if has_earlier_closes:
        lake.delete(CLOSED_HANDLES.name, loading.LOAD_ID, load_id)
    store_closes(lake, [(load_id, closes) for closes in delivery.closes])


def remove_puts(stored: StoredPeriod, difference: Difference, delivered: DataFrame) -> None:
    """Delete a feed's stored puts at the instants where a delivery differs.

    A REPLACING problem is stored first, and the caller removes it when the new puts are written. So
    a kill in between does not go unnoticed.
    """
    lake = stored.lake
    leaving = {
        table: difference.select(stored.rows(table, difference.times)) for table in PUT_TABLES
    }
    tables = [table for table, rows in leaving.items() if lake.exists(table) and not rows.isEmpty()]
    if not tables:
        return
    lake.create([TABLES[table] for table in tables])
    lake.check_writable(tables, deletes=True)
    store_problems(lake, stored.period, [interruption(stored.period)], [LoadProblem.REPLACING])
    since = from_epoch_micros(difference.times.start)
    with changing_messages(
        lake, since, f"{stored.period.label} changed for {stored.period.in_words}"
    ):
        # A put that the delivery lacks stays if another source has supplied it too.
        if _has_repeats_of_others(stored, difference.times):
            gone = leaving[MESSAGES.name].join(delivered, list(IDENTITY), "left_anti")
            hand_over(lake, checkpoint(gone, on_disk=True), stored.load_ids, stored.period.times)
        for table in tables:
            lake.delete_instants(table, difference.instants, difference.times, stored.load_ids)


def _has_repeats_of_others(stored: StoredPeriod, times: TimeRanges) -> bool:
    """Return whether another source may have supplied some of the feed's puts too."""
    if not stored.lake.exists(REPEATED_PUTS.name):
        return False
    repeats = stored.lake.read_times(REPEATED_PUTS.name, times)
    return not repeats.where(~F.col(loading.LOAD_ID).isin(stored.load_ids)).isEmpty()


def _add_puts(
    stored: StoredPeriod,
    delivery: Delivery,
    survey: PutSurvey,
    difference: Difference | None,
    *,
    keep_repeated: bool,
) -> NewPuts:
    """Append the delivered puts of the instants that differ, or all if nothing was stored."""
    lake = stored.lake
    puts = delivery.puts
    # The lake already has exactly these puts.
    if difference and not difference.times:
        return NewPuts()
    if difference:
        puts = checkpoint(difference.select(puts), on_disk=True)
        survey = survey_senders(puts)
    # There is nothing to append: the delivery is empty, or only removes puts.
    if not survey.rows:
        return NewPuts()
    new = prepare_new_puts(
        lake,
        puts,
        survey,
        delivery.period.load_id,
        keep_repeated=keep_repeated,
        earlier_loads=stored.load_ids,
    )
    # The ID is random, because the same period is written again whenever it changes.
    write_new_puts(lake, new, uuid.uuid4().hex)
    return new
