"""Assign put_seq, and keep it increasing after restarts and late files.

Messages without a put_seq are numbered in put order, after the lake's last one.

If a queue manager's own numbers restart, such as each day, they are prefixed with the put's
minute. That needs no state, so a put gets the same put_seq in whichever file and order it arrives,
and it works for a restart at midnight in any time zone. The first day keeps its plain numbers. If
an earlier day is loaded afterwards, `restate` prefixes those too.

A late file is numbered after the lake's last put, so that no routed message changes its key.
`restate` then exchanges the numbers, and the result is that of loading the files in time order.

A "given" put_seq is one that the user supplied, and a "plain" one has no prefix. A prefixed put_seq
is the put's minute since 1970, times 10**8, plus the given number.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.loaded.contents import current_loads
from clwl_spark.lakehouse.load.spool import (
    Gatherer,
    Longs,
    Mask,
    TableSpool,
    change_in_slices,
    index_slices,
    repeated_keys,
    scratch_array,
    table_slices,
)
from clwl_spark.lakehouse.load.stored_rows import check_deletable, existing_tables, same_names
from clwl_spark.lakehouse.restate.restate import check_restatement, preview
from clwl_spark.lakehouse.route.state_export import list_states
from clwl_spark.lakehouse.runs.horizon import horizon
from clwl_spark.lakehouse.runs.staleness import (
    changing_messages,
    credible_until,
    record_stale,
    recorded_changes,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.spark.conf import ONE_JOB_ROWS, broadcast, tuned_for
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, where_in
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, Table, loading
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import ChangeKind
from clwl_spark.tables.timestamps import (
    DAY,
    FIRST,
    HOUR,
    LAST,
    MINUTE,
    from_epoch_micros,
    to_epoch_micros,
)


class LastPut(NamedTuple):
    """A queue manager's highest put_seq in the lake, and its latest put time in microseconds."""

    put_seq: int
    put_time: int


LastPuts = Mapping[str, LastPut]
"""By queue manager."""
_BELOW_ALL_NUMBERS: Final = np.iinfo(np.int64).min


@dataclass(frozen=True, slots=True)
class NumberedPuts:
    """Messages with their put_seq.

    Attributes:
        rows: sorted by queue manager and put time.
        guessed: messages with the same time as the one before, which keep their files' order.
        late: messages that are earlier than one in the lake, but numbered after it.
        reused: messages with a given put_seq that is not above the lake's last one.
        put_seq: for each row, in the order of the input.
        restarted: queue managers whose given numbers restart, and were prefixed.
        late_times: the time of each day's first late message, in microseconds.
    """

    rows: pa.Table
    guessed: int
    late: int
    reused: int
    put_seq: NDArray[np.int64]
    restarted: Sequence[str] = ()
    late_times: Sequence[int] = ()


def read_last_puts(lake: Lake, qmgrs: list[str], lowest: int | None = None) -> dict[str, LastPut]:
    """Return the lake's greatest put_seq and put_time (microseconds) by queue manager.

    New puts are numbered after these. If they all have a put_seq already, pass the least as
    `lowest`. The puts with lower numbers are then left out.
    """
    if not (qmgrs and lake.exists(MESSAGES.name)):
        return {}
    rows = lake.read_from(MESSAGES.name, {} if lowest is None else {c.PUT_SEQ: lowest})
    if lowest is not None:  # This lets Delta skip the files too.
        rows = rows.where(F.col(c.PUT_SEQ) >= lowest)
    senders = rows.where(F.col(c.QMGR).isin(qmgrs)).groupBy(c.QMGR)
    time = F.unix_micros(c.PUT_TIME)
    # A put from a clock that is far ahead would make all later ones seem late.
    credible = F.max(F.when(time <= credible_until(lake), time))
    with tuned_for(lake.spark, ONE_JOB_ROWS):  # Only a few rows for each sender are shuffled.
        maxima = senders.agg(F.max(c.PUT_SEQ), F.coalesce(credible, F.max(time))).collect()
    last = {qmgr: LastPut(put_seq or 0, put_time or 0) for qmgr, put_seq, put_time in maxima}
    # With `lowest`, no number has to be generated, so a missing queue manager does no harm.
    # Otherwise look for the missing ones among those whose messages have expired.
    if lowest is not None or len(last) == len(qmgrs):
        return last
    return last | _last_expired_puts(lake, set(qmgrs) - last.keys())


def _last_expired_puts(lake: Lake, qmgrs: Collection[str]) -> dict[str, LastPut]:
    """Return the last put_seq of the senders whose messages retention has all removed.

    The routing state still has that number, and new puts must be numbered after it. `qmgrs` are the
    senders that have no stored message.
    """
    routed = {
        state.qmgr: LastPut(state.highest_put_seq or 0, put_time=0)
        for state in list_states(lake)
        if state.qmgr in qmgrs
    }
    # `horizon` is None unless old messages have been deleted from the lake.
    return routed if routed and horizon(lake) else {}


def assign_put_seq(rows: pa.Table, last: LastPuts) -> NumberedPuts:
    """Number the messages that have no put_seq in time order, continuing from `last`.

    `rows` has the columns of `messages`, in the order of the files.

    Grain: one row per input row.
    """
    numberer = _Numberer(rows, last)
    order = numberer.order()
    source = Gatherer(rows)
    put_seq = scratch_array(len(order))
    numbered = TableSpool(rows.schema)
    column_index = rows.schema.get_field_index(c.PUT_SEQ)
    for part in index_slices(len(order)):
        indices = order[part]
        messages = source.take(indices)
        numbers = numberer.number(messages, indices)
        put_seq[indices] = numbers
        put_seq_field = rows.schema.field(column_index)
        numbered.write(messages.set_column(column_index, put_seq_field, pa.array(numbers)))
    return NumberedPuts(
        numbered.table(),
        numberer.guessed,
        numberer.late,
        numberer.reused,
        put_seq,
        late_times=sorted(numberer.late_times.values()),
    )


class _Numberer:
    """Numbers messages a slice at a time, and keeps the counts that `NumberedPuts` reports.

    Each queue manager has a code, which is its index in the arrays that are by sender.

    `_highest_stored` and `_newest_stored` have the lake's highest put_seq and latest put time for
    each sender, and `_last_number` the number that the next generated one follows.
    """

    def __init__(self, rows: pa.Table, last: LastPuts) -> None:
        """Scan all messages for their queue managers, times and highest given put_seq."""
        self.guessed = 0
        self.late = 0
        self.reused = 0
        self.late_times: dict[int, int] = {}

        # By message.
        self._codes: NDArray[np.int32] = scratch_array(rows.num_rows, np.int32)
        self._times = scratch_array(rows.num_rows)
        code_of: dict[str, int] = {}
        highest_given: dict[int, int] = {}
        for start, part in table_slices(rows.select((c.QMGR, c.PUT_TIME, c.PUT_SEQ))):
            qmgrs = part[c.QMGR].combine_chunks().dictionary_encode()
            names = qmgrs.dictionary.to_pylist()
            distinct = [code_of.setdefault(qmgr, len(code_of)) for qmgr in names]
            codes: NDArray[np.int32] = np.array(distinct, dtype=np.int32)[qmgrs.indices.to_numpy()]
            self._codes[start : start + len(codes)] = codes
            micros: Longs = part[c.PUT_TIME].combine_chunks().view(pa.int64()).to_numpy()
            self._times[start : start + len(codes)] = micros
            _update_highest_put_seq(highest_given, codes, part[c.PUT_SEQ].combine_chunks())

        # By sender.
        self._counts = np.bincount(self._codes, minlength=len(code_of))
        self._highest_stored = np.full(len(code_of), _BELOW_ALL_NUMBERS, dtype=np.int64)
        self._newest_stored = np.zeros(len(code_of), dtype=np.int64)
        self._last_number = np.zeros(len(code_of), dtype=np.int64)
        for qmgr, code in code_of.items():
            put_seq, put_time = last.get(qmgr, (0, 0))
            if qmgr in last:
                self._highest_stored[code] = put_seq
            self._newest_stored[code] = put_time
            self._last_number[code] = max(put_seq, highest_given.get(code, 0))

        # The last message of the previous slice.
        self._previous_code = -1
        self._previous_time = -1

    def order(self) -> Longs:
        """Return the messages' indices sorted by queue manager and put time; ties keep order."""
        order: Longs = scratch_array(len(self._codes))
        # This is a counting sort by sender, so that only one slice is in memory at a time.
        starts = np.cumsum(self._counts) - self._counts
        next_free = starts.copy()
        for part in index_slices(len(order)):
            codes = self._codes[part]
            by_sender = np.argsort(codes, kind="stable")
            sizes = np.bincount(codes, minlength=len(next_free))
            starts_in_part = np.cumsum(sizes) - sizes
            shifts = next_free - starts_in_part
            # `shifts` moves each sender's rows from their place in the sorted slice to the sender's
            # next free place in `order`.
            places = np.arange(len(by_sender)) + shifts[codes[by_sender]]
            order[places] = part.start + by_sender
            next_free += sizes
        for start, stop in zip(starts.tolist(), next_free.tolist(), strict=True):
            self._sort_by_time(order[start:stop])
        return order

    def _sort_by_time(self, rows: Longs) -> None:
        """Sort one queue manager's row indices by put time in place, unless they are in order."""
        for part in index_slices(len(rows)):
            # One more row compares this slice with the next.
            times = self._times[rows[part.start : part.stop + 1]]
            if np.any(np.diff(times) < 0):
                rows[:] = rows[np.argsort(self._times[rows], kind="stable")]
                return

    def number(self, part: pa.Table, rows: Longs) -> Longs:
        """Return put_seq for the next slice of sorted messages, generating the missing ones.

        This also adds the slice's messages to the counts `guessed`, `late` and `reused`. `rows` has
        the index that each message of `part` has among all messages.
        """
        given = part[c.PUT_SEQ].combine_chunks()
        is_given = given.is_valid().to_numpy(zero_copy_only=False)
        needs_number = ~is_given
        codes = self._codes[rows]
        times = self._times[rows]
        generated = self._generate(codes, needs_number)
        put_seq: Longs = np.where(is_given, given.fill_null(0).to_numpy(), generated)

        # The order of a message with the same sender and time as the one before, which can be in
        # the previous slice, is only that of its file.
        has_same_sender = codes == _shift_right(self._previous_code, codes)
        has_same_time = times == _shift_right(self._previous_time, times)
        self.guessed += int(np.count_nonzero(needs_number & has_same_sender & has_same_time))
        self._previous_code = int(codes[-1])
        self._previous_time = int(times[-1])

        late = np.sort(times[needs_number & (times < self._newest_stored[codes])])
        self.late += len(late)
        _, day_starts = np.unique(late // DAY, return_index=True)
        for first in late[day_starts].tolist():
            day = first // DAY
            self.late_times[day] = min(first, self.late_times.get(day, LAST))
        self.reused += int(np.count_nonzero(is_given & (put_seq <= self._highest_stored[codes])))
        return put_seq

    def _generate(self, codes: NDArray[np.int32], needs_number: Mask) -> Longs:
        """Generate the next numbers of each sender for one slice of sorted messages.

        The result has an element for every message, but only those where `needs_number` are valid.
        """
        # Count the messages that need a number, starting again at each sender's first message.
        needed_so_far = np.cumsum(needs_number)
        sender_starts = np.flatnonzero(np.diff(codes, prepend=-1))
        sender_sizes = np.diff([*sender_starts, len(codes)])
        needed_before_sender: Longs = needed_so_far[sender_starts] - needs_number[sender_starts]
        needed_by_sender: Longs = needed_so_far - np.repeat(needed_before_sender, sender_sizes)
        numbers: Longs = self._last_number[codes] + needed_by_sender
        # If an index is repeated, NumPy assigns its last value.
        self._last_number[codes[needs_number]] = numbers[needs_number]
        return numbers


def _shift_right(last: int, numbers: NDArray[Any]) -> NDArray[Any]:
    return np.concatenate([np.array([last], dtype=numbers.dtype), numbers[:-1]])


def _update_highest_put_seq(
    greatest: dict[int, int], codes: NDArray[np.int32], given: pa.Array
) -> None:
    if given.null_count == len(given):
        return
    is_given = given.is_valid().to_numpy(zero_copy_only=False)
    table = pa.table({"code": codes[is_given], "seq": given.drop_null()})
    for row in table.group_by("code").aggregate([("seq", "max")]).to_pylist():
        greatest[row["code"]] = max(greatest.get(row["code"], 0), row["seq_max"])


PREFIXED: Final = 10**15
"""Prefixed numbers are above this. They stay below 2**53, so JSON readers keep them exact."""
_PER_MINUTE: Final = 10**8
_KEYS: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME)


class PlainPeriod(NamedTuple):
    """The first and last time, in microseconds, of a sender's stored puts without a prefix."""

    first: int
    last: int


_NO_PERIOD: Final = PlainPeriod(0, -1)


def given_put_seq() -> Column:
    """Return a put's put_seq without the prefix that a restart gave it."""
    number = F.col(c.PUT_SEQ)
    prefix = F.floor(F.unix_micros(c.PUT_TIME) / MINUTE) * _PER_MINUTE
    return F.when(number >= PREFIXED, number - prefix).otherwise(number)


@dataclass(frozen=True, slots=True)
class Restarts:
    """The queue managers of a load whose numbers restart.

    Attributes:
        plain: for each, the period that is already stored with its original numbers. Puts in that
            period must keep theirs, so that they still match their copies.
        late_times: the first puts that precede such a period, but get higher numbers.
    """

    plain: Mapping[str, PlainPeriod] = field(default_factory=dict)
    late_times: Sequence[int] = ()


def prefix_restarted_rows(lake: Lake, rows: pa.Table, last: LastPuts) -> tuple[pa.Table, Restarts]:
    """Keep put_seq increasing in Arrow messages whose queue manager restarts its numbering.

    Their numbers get the put's minute as leading digits. Return the messages, and the queue
    managers that this affects.
    """
    keys = rows.select(_KEYS)
    # Only numbers that the user gave can restart.
    if keys[c.PUT_SEQ].null_count == keys.num_rows:
        return rows, Restarts()
    # Numbers cannot restart if all are new and distinct, which saves the queries below.
    if not _reuses_stored_numbers(keys, last) and not len(repeated_keys(keys)):
        return rows, Restarts()

    restarts = _find_restarting_senders(lake, frame_from_arrow(lake.spark, keys), last)
    if not restarts.plain:
        return rows, Restarts()
    return change_in_slices(rows, lambda part: _with_prefixes(part, restarts.plain)), restarts


def _reuses_stored_numbers(keys: pa.Table, last: LastPuts) -> bool:
    lowest = keys.group_by(c.QMGR).aggregate([(c.PUT_SEQ, "min")]).drop_null().to_pylist()
    return any(
        sender[c.QMGR] in last and sender["put_seq_min"] <= last[sender[c.QMGR]].put_seq
        for sender in lowest
    )


def _with_prefixes(puts: pa.Table, plain: Mapping[str, PlainPeriod]) -> pa.Table:
    """Prefix the put_seq of the senders in `plain` with the put's minute.

    A put keeps its number if it lies in its sender's plain period, which is already stored without
    prefixes.
    """
    period_starts, period_ends = np.array(list(plain.values())).T
    sender_index = pc.index_in(puts[c.QMGR], pa.array(list(plain))).fill_null(-1).to_numpy()
    micros = puts[c.PUT_TIME].cast(pa.int64()).to_numpy()
    is_other_sender = sender_index < 0
    is_in_plain_period = (period_starts[sender_index] <= micros) & (
        micros <= period_ends[sender_index]
    )
    has_prefix = puts[c.PUT_SEQ].fill_null(0).to_numpy() >= PREFIXED
    keeps_number = is_other_sender | is_in_plain_period | has_prefix
    prefixes = np.where(keeps_number, 0, micros // MINUTE * _PER_MINUTE)
    numbers = pc.add(puts[c.PUT_SEQ], prefixes)
    return puts.set_column(puts.column_names.index(c.PUT_SEQ), c.PUT_SEQ, numbers)


def prefix_restarted_frame(
    lake: Lake, messages: DataFrame, last: LastPuts
) -> tuple[DataFrame, Restarts]:
    """Keep put_seq increasing in a DataFrame of messages whose sender restarts its numbering.

    Their numbers get the put's minute as leading digits. Return the messages, and the queue
    managers that this affects.
    """
    restarts = _find_restarting_senders(lake, messages.select(*_KEYS), last)
    periods = restarts.plain
    if not periods:
        return messages, restarts
    rows = [(qmgr, *period) for qmgr, period in periods.items()]
    plain = frame_from_rows(lake.spark, rows, "qmgr string, plain_from bigint, plain_to bigint")
    micros = F.unix_micros(c.PUT_TIME)
    number = F.col(c.PUT_SEQ)
    # A put within its sender's plain period keeps its number. For a sender that does not restart,
    # the period is null, and so is this condition.
    is_prefixed = ~micros.between(F.col("plain_from"), F.col("plain_to")) & (number < PREFIXED)
    prefix = F.when(is_prefixed, F.floor(micros / MINUTE) * _PER_MINUTE).otherwise(0)
    joined = messages.join(broadcast(plain), c.QMGR, "left")
    return joined.withColumn(c.PUT_SEQ, number + prefix).select(*messages.columns), restarts


def _find_restarting_senders(lake: Lake, keys: DataFrame, last: LastPuts) -> Restarts:
    """Find the queue managers that reuse put_seq numbers, such as by starting again each day.

    Numbers restart if two puts at least an hour apart share one.
    """
    new = _plain_keys(keys)
    minima = new.groupBy(c.QMGR).agg(F.min(c.PUT_SEQ), F.min(F.unix_micros(c.PUT_TIME))).collect()
    # Stored numbers matter only for the senders whose new numbers are not all above them.
    reusing = [qmgr for qmgr, lowest, _ in minima if qmgr in last and lowest <= last[qmgr].put_seq]
    stored = new.limit(0)
    if reusing:
        stored = _plain_keys(lake.read(MESSAGES.name, c.QMGR, reusing).select(*_KEYS))

    # A sender that has prefixed numbers in the lake is known to restart.
    restarting = {qmgr for qmgr in reusing if last[qmgr].put_seq >= PREFIXED}
    if len(restarting) < len(minima):  # The other senders' numbers have to be compared.
        # Equal numbers within an hour are duplicates, not a restart.
        micros = F.unix_micros(c.PUT_TIME)
        both = new.unionByName(stored.join(new, [c.QMGR, c.PUT_SEQ], "left_semi"))
        spread = (F.max(micros) - F.min(micros)).alias("spread")
        numbers = both.groupBy(c.QMGR, c.PUT_SEQ).agg(spread)
        senders = numbers.where(F.col("spread") >= HOUR).select(c.QMGR).distinct()
        restarting |= {row[c.QMGR] for row in senders.collect()}

    plain = _plain_periods(stored, restarting)
    # A new put before the plain period gets a prefix, and so a higher number than later puts.
    late_times = [time for qmgr, _, time in minima if qmgr in plain and time < plain[qmgr].first]
    return Restarts(plain, late_times)


def _plain_keys(keys: DataFrame) -> DataFrame:
    return keys.where(F.col(c.PUT_SEQ) < _PER_MINUTE).dropna()


def _plain_periods(stored: DataFrame, qmgrs: Collection[str]) -> dict[str, PlainPeriod]:
    """Return the period of each sender's `stored` plain puts; an empty one if it has none."""
    if not qmgrs:
        return {}
    micros = F.unix_micros(c.PUT_TIME)
    rows = stored.groupBy(c.QMGR).agg(F.min(micros), F.max(micros)).collect()
    periods = {qmgr: PlainPeriod(first, last) for qmgr, first, last in rows}
    return {qmgr: periods.get(qmgr, _NO_PERIOD) for qmgr in qmgrs}


_LATE_REASON: Final = "puts were loaded after later ones"
"""It identifies the rows of `data_changes`, so keep it."""
_OLD_PUT_SEQ: Final = "old_put_seq"
_PUT_KEY: Final = (c.QMGR, c.PUT_TIME, c.MESSAGE_ID, loading.LOAD_ID)


def mark_late(lake: Lake, times: Collection[int]) -> None:
    """Mark stored route predictions as stale from these times, as older puts arrived late."""
    if times:
        record_stale(lake, times, _LATE_REASON)


@releasing()
def renumber_late(lake: Lake, restated_from: datetime | None) -> None:
    """Update stored messages that were loaded late, so that their put_seq follows put time.

    Numbers that the user gave keep their order within a day, and their last eight digits.

    This is a step of `clwl restate`, and `restated_from` is its --from; None means wherever the
    results are stale.

    Raises:
        LakeStateError: the restatement is not possible; nothing is changed.
    """
    late_times = [
        to_epoch_micros(change.put_time)
        for change in recorded_changes(lake, ChangeKind.STALE)
        if change.reason == _LATE_REASON
    ]
    loads = current_loads(lake)
    # Either no put was loaded late, or everything has been unloaded since.
    if not (late_times and loads):
        return
    # Only puts that will be routed again may change their numbers.
    period = preview(lake, restated_from).period
    since = max(min(late_times), (period and period.since) or FIRST)
    # `messages` goes last, so that a retry after a kill finds the same moves.
    tables = existing_tables(lake, (OBSERVED_ROUTES, MESSAGES))
    check_deletable(lake, tables)
    check_restatement(lake)
    with changing_messages(lake, from_epoch_micros(since), _LATE_REASON):
        # Puts from a clock that is far ahead keep their numbers.
        until = max(credible_until(lake), *late_times)
        for moved in _find_moves(lake, loads, since, until):
            _store_new_numbers(lake, tables, moved, since)


def _find_moves(
    lake: Lake, loads: Sequence[Mapping[str, Any]], since: int, until: int
) -> Iterator[DataFrame]:
    """Yield DataFrames of the puts whose put_seq must change to follow put time.

    Each has the new put_seq, and the former one as _OLD_PUT_SEQ. The first covers the loads that
    clwl numbered, whose puts exchange their numbers. The second covers the loads with the user's
    own numbers, which get a prefix. `since` and `until` limit the put times, in microseconds.
    """
    numbered_by_clwl = {load[loading.LOAD_ID] for load in loads if load[loading.NUMBERED]}
    numbered_by_user = {load[loading.LOAD_ID] for load in loads if not load[loading.NUMBERED]}

    def puts_of(load_ids: Collection[str]) -> DataFrame:
        messages = lake.read_period(MESSAGES.name, Period(since))
        messages = where_in(messages, loading.LOAD_ID, sorted(load_ids))
        return messages.where(F.unix_micros(c.PUT_TIME) <= until)

    if numbered_by_clwl:
        yield checkpoint(_exchanged_numbers(puts_of(numbered_by_clwl)))
    if numbered_by_user:
        yield checkpoint(_prefixed_numbers(puts_of(numbered_by_user)))


def _store_new_numbers(lake: Lake, tables: Sequence[Table], moved: DataFrame, since: int) -> None:
    """Replace the old put_seq of the `moved` puts in each table.

    `moved` has the former number in _OLD_PUT_SEQ, and no put before `since`, in microseconds.
    """
    if moved.isEmpty():
        return
    for table in tables:
        # Another program may have created `messages` without its optional columns.
        lake.create([table])
        matching = same_names(_PUT_KEY) | {c.PUT_SEQ: _OLD_PUT_SEQ}
        lake.update(table.name, moved, matching, TimeRanges.of([(since, END)]))


def _exchanged_numbers(puts: DataFrame) -> DataFrame:
    """Redistribute each sender's numbers in time order, and return the puts that change.

    The nth put by time gets the nth lowest number. For example, puts that are numbered 2, 3, 1 in
    time order become 1, 2, 3. The former number is in _OLD_PUT_SEQ.
    """
    sender = Window.partitionBy(c.QMGR)
    by_time = F.row_number().over(sender.orderBy(c.PUT_TIME, c.PUT_SEQ)).alias("place")
    by_number = F.row_number().over(sender.orderBy(c.PUT_SEQ)).alias("place")
    return (
        puts.select(*_PUT_KEY, F.col(c.PUT_SEQ).alias(_OLD_PUT_SEQ), by_time)
        .join(puts.select(c.QMGR, c.PUT_SEQ, by_number), [c.QMGR, "place"])
        .where(F.col(c.PUT_SEQ) != F.col(_OLD_PUT_SEQ))
    )


def _prefixed_numbers(puts: DataFrame) -> DataFrame:
    """Return the plain puts that must get a prefix too, with their new put_seq.

    If an earlier day is loaded late, it gets prefixed numbers, which are above the plain ones of
    later days. So each plain put after its sender's first prefixed put is prefixed as well. Its
    former number is in _OLD_PUT_SEQ.
    """
    time = F.unix_micros(c.PUT_TIME)
    number = F.col(c.PUT_SEQ)
    starts = puts.where(number >= PREFIXED).groupBy(c.QMGR).agg(F.min(time).alias("start"))
    plain = puts.where(number < _PER_MINUTE).join(starts, c.QMGR).where(time > F.col("start"))
    prefixed = number + F.floor(time / MINUTE) * _PER_MINUTE
    return plain.select(*_PUT_KEY, number.alias(_OLD_PUT_SEQ), prefixed.alias(c.PUT_SEQ))
