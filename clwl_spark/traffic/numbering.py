"""Assign put_seq, and keep it increasing after restarts and late files.

Messages without a put_seq are numbered in put order, after the lake's last one.

If a queue manager's own numbers restart, such as each day, they are prefixed with the put's
minute. That needs no state, so a put gets the same put_seq in whichever file and order it arrives,
and it works for a restart at midnight in any time zone. The first day keeps its plain numbers. If
an earlier day is loaded afterwards, `restate` prefixes those too.

A late file is numbered after the lake's last put, so that no routed message changes its key.
`restate` then exchanges the numbers, and the result is that of loading the files in time order.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.pipeline.horizon import horizon
from clwl_spark.pipeline.ledger.staleness import (
    changing_messages,
    credible_until,
    record_stale,
    recorded_changes,
)
from clwl_spark.pipeline.maintenance.restate import check_restatement, preview
from clwl_spark.pipeline.maintenance.state_export import list_states
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, where_in
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.store.lake import Lake
from clwl_spark.store.periods import Period
from clwl_spark.store.time_ranges import END, TimeRanges
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, ROUTER_MEMORY
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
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
from clwl_spark.traffic.ledger import current_loads
from clwl_spark.traffic.spool import (
    Gatherer,
    Longs,
    TableSpool,
    index_slices,
    repeated_keys,
    scratch_array,
    spool_tables,
    table_slices,
)

LastPuts = Mapping[str, tuple[int, int]]
"""By queue manager, the lake's highest put_seq and latest time."""
_NONE: Final = np.iinfo(np.int64).min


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


def read_last_puts(
    lake: Lake, qmgrs: list[str], lowest: int | None = None
) -> dict[str, tuple[int, int]]:
    """Return the lake's greatest put_seq and put_time (microseconds) by queue manager.

    With `lowest`, the files that have only lower numbers may be left out.
    """
    if not lake.exists(MESSAGES.name):
        return {}
    rows = lake.read_from(MESSAGES.name, {} if lowest is None else {c.PUT_SEQ: lowest})
    senders = rows.where(F.col(c.QMGR).isin(qmgrs)).groupBy(c.QMGR)
    time = F.unix_micros(c.PUT_TIME)
    credible = F.max(F.when(time <= credible_until(lake), time))
    maxima = senders.agg(F.max(c.PUT_SEQ), F.coalesce(credible, F.max(time)))
    last = {row[0]: (row[1] or 0, row[2] or 0) for row in maxima.collect()}
    if lowest is not None or len(last) == len(qmgrs) or not lake.exists(ROUTER_MEMORY.name):
        return last
    # Retention may have removed all of a sender's messages, but routing still has its number.
    missing = {*qmgrs} - last.keys()
    routed = {x.qmgr: (x.highest_put_seq or 0, 0) for x in list_states(lake) if x.qmgr in missing}
    return last | routed if routed and horizon(lake) else last


def assign_put_seq(rows: pa.Table, last: LastPuts) -> NumberedPuts:
    """Number the messages that have no put_seq in time order, continuing from `last`.

    `rows` has the columns of `messages`, in the order of the files.

    Grain: one row per input row.
    """
    numberer = _Numberer(rows, last)
    order = numberer.order()
    source = Gatherer(rows)
    put_seq = scratch_array(len(order))
    done = TableSpool(rows.schema)
    at = rows.schema.get_field_index(c.PUT_SEQ)
    for part in index_slices(len(order)):
        messages = source.take(order[part])
        numbers = numberer.number(messages, order[part])
        put_seq[order[part]] = numbers
        done.write(messages.set_column(at, rows.schema.field(at), pa.array(numbers)))
    return NumberedPuts(
        done.table(),
        numberer.guessed,
        numberer.late,
        numberer.reused,
        put_seq,
        late_times=sorted(numberer.late_times.values()),
    )


class _Numberer:
    """Numbers messages a slice at a time, and keeps the counts that `NumberedPuts` reports."""

    def __init__(self, rows: pa.Table, last: LastPuts) -> None:
        """Scan all messages for their queue managers, times and highest given put_seq."""
        self.guessed = self.late = self.reused = 0
        self.late_times: dict[int, int] = {}
        self._code: NDArray[np.int32] = scratch_array(rows.num_rows, np.int32)
        self._time = scratch_array(rows.num_rows)
        names: dict[str, int] = {}
        given: dict[int, int] = {}
        for start, part in table_slices(rows.select((c.QMGR, c.PUT_TIME, c.PUT_SEQ))):
            qmgrs = part[c.QMGR].combine_chunks().dictionary_encode()
            numbers = [names.setdefault(x, len(names)) for x in qmgrs.dictionary.to_pylist()]
            codes = np.array(numbers, dtype=np.int32)[qmgrs.indices.to_numpy()]
            self._code[start : start + len(codes)] = codes
            self._time[start : start + len(codes)] = _put_time_micros(part)
            _update_highest_put_seq(given, codes, part[c.PUT_SEQ].combine_chunks())
        before = [last.get(x, (0, 0)) for x in names]
        self._counts = np.bincount(self._code, minlength=len(names))
        self._stored = np.array([last.get(x, (_NONE,))[0] for x in names], dtype=np.int64)
        self._newest = np.array([x[1] for x in before], dtype=np.int64)
        self._number = np.array(
            [max(x[0], given.get(at, 0)) for at, x in enumerate(before)], dtype=np.int64
        )
        self._last = (-1, -1)

    def order(self) -> Longs:
        """Return the messages' indices sorted by queue manager and put time; ties keep order."""
        order: Longs = scratch_array(len(self._code))
        starts = np.cumsum(self._counts) - self._counts
        free = starts.copy()
        for at in index_slices(len(order)):
            codes = self._code[at]
            rows = np.argsort(codes, kind="stable")
            sizes = np.bincount(codes, minlength=len(free))
            shift = free - np.cumsum(sizes) + sizes
            order[np.arange(len(rows)) + shift[codes[rows]]] = at.start + rows
            free += sizes
        for start, stop in zip(starts.tolist(), free.tolist(), strict=True):
            self._sort_by_time(order[start:stop])
        return order

    def _sort_by_time(self, rows: Longs) -> None:
        """Sort one queue manager's row indices by put time in place, unless they are in order."""
        if all(
            np.all(np.diff(self._time[rows[at.start : at.stop + 1]]) >= 0)
            for at in index_slices(len(rows))
        ):
            return
        rows[:] = rows[np.argsort(self._time[rows], kind="stable")]

    def number(self, part: pa.Table, rows: Longs) -> Longs:
        """Return put_seq for the next slice of sorted messages, generating the missing ones."""
        given = part[c.PUT_SEQ].combine_chunks()
        is_given = given.is_valid().to_numpy(zero_copy_only=False)
        code, time, needs_number = self._code[rows], self._time[rows], ~is_given
        count = np.cumsum(needs_number)
        starts = np.flatnonzero(np.diff(code, prepend=-1))
        sizes = np.diff([*starts, len(code)])
        before = np.repeat(count[starts] - needs_number[starts], sizes)
        numbers = self._number[code] + count - before
        self._number[code[needs_number]] = numbers[needs_number]
        is_tie = (code == _shift_right(self._last[0], code)) & (
            time == _shift_right(self._last[1], time)
        )
        self._last = (int(code[-1]), int(time[-1]))
        self.guessed += int(np.count_nonzero(needs_number & is_tie))
        late = time[needs_number & (time < self._newest[code])]
        self.late += len(late)
        late.sort()
        for first in late[np.unique(late // DAY, return_index=True)[1]].tolist():
            self.late_times[first // DAY] = min(first, self.late_times.get(first // DAY, LAST))
        put_seq: Longs = np.where(is_given, given.fill_null(0).to_numpy(), numbers)
        self.reused += int(np.count_nonzero(is_given & (put_seq <= self._stored[code])))
        return put_seq


def _shift_right(last: int, numbers: NDArray[Any]) -> NDArray[Any]:
    """Shift an array right by one position, with `last` as its new first element."""
    return np.concatenate([np.array([last], dtype=numbers.dtype), numbers[:-1]])


def _put_time_micros(rows: pa.Table) -> Longs:
    """Return an Arrow table's put_time column as a NumPy array of epoch microseconds."""
    micros: Longs = rows[c.PUT_TIME].combine_chunks().view(pa.int64()).to_numpy()
    return micros


def _update_highest_put_seq(
    greatest: dict[int, int], codes: NDArray[np.int32], given: pa.Array
) -> None:
    """Update `greatest` in place with the highest put_seq in `given` for each queue manager."""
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
_NEVER: Final = (0, -1)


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

    plain: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    late_times: Sequence[int] = ()


def prefix_restarted_rows(lake: Lake, rows: pa.Table, last: LastPuts) -> tuple[pa.Table, Restarts]:
    """Keep put_seq increasing in Arrow messages whose queue manager restarts its numbering.

    Their numbers get the put's minute as leading digits. Return the messages, and the queue
    managers that this affects.
    """
    keys = rows.select(_KEYS)
    if keys[c.PUT_SEQ].null_count == keys.num_rows:
        return rows, Restarts()
    lowest = keys.group_by(c.QMGR).aggregate([(c.PUT_SEQ, "min")]).drop_null().to_pylist()
    is_reused = any(x[c.QMGR] in last and x["put_seq_min"] <= last[x[c.QMGR]][0] for x in lowest)
    if not is_reused and not len(repeated_keys(keys)):
        return rows, Restarts()
    restarts = _find_restarting_senders(lake, frame_from_arrow(lake.spark, keys), last)
    periods = restarts.plain
    if not periods:
        return rows, Restarts()
    names, bounds = pa.array([*periods]), np.array([*periods.values()])

    def prefixed(part: pa.Table) -> pa.Table:
        """Add the minute to the put_seq of a slice's puts, except those that stay plain."""
        at = pc.index_in(part[c.QMGR], names).fill_null(-1).to_numpy()
        micros = part[c.PUT_TIME].cast(pa.int64()).to_numpy()
        is_plain = (at < 0) | ((bounds[at, 0] <= micros) & (micros <= bounds[at, 1]))
        is_plain |= part[c.PUT_SEQ].fill_null(0).to_numpy() >= PREFIXED
        numbers = pc.add(part[c.PUT_SEQ], np.where(is_plain, 0, micros // MINUTE * _PER_MINUTE))
        return part.set_column(part.column_names.index(c.PUT_SEQ), c.PUT_SEQ, numbers)

    return spool_tables(rows.schema, (prefixed(x) for _, x in table_slices(rows))), restarts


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
    micros, number = F.unix_micros(c.PUT_TIME), F.col(c.PUT_SEQ)
    is_prefixed = ~micros.between(F.col("plain_from"), F.col("plain_to")) & (number < PREFIXED)
    prefix = F.when(is_prefixed, F.floor(micros / MINUTE) * _PER_MINUTE).otherwise(0)
    joined = messages.join(F.broadcast(plain), c.QMGR, "left")
    return joined.withColumn(c.PUT_SEQ, number + prefix).select(*messages.columns), restarts


def _find_restarting_senders(lake: Lake, keys: DataFrame, last: LastPuts) -> Restarts:
    """Find the queue managers that reuse put_seq numbers, such as by starting again each day.

    Numbers restart if two puts at least an hour apart share one.
    """
    micros, is_plain = F.unix_micros(c.PUT_TIME), F.col(c.PUT_SEQ) < _PER_MINUTE
    new = keys.where(is_plain).dropna()
    starts = new.groupBy(c.QMGR).agg(F.min(c.PUT_SEQ), F.min(micros)).collect()
    lowest = {qmgr: number for qmgr, number, _ in starts}
    reusing = [x for x in lowest if x in last and lowest[x] <= last[x][0]]
    found = {x for x in reusing if last[x][0] >= PREFIXED}
    stored = new.limit(0)
    if reusing:
        stored = lake.read(MESSAGES.name, c.QMGR, reusing).select(*_KEYS).where(is_plain).dropna()
    if found != lowest.keys():
        both = new.unionByName(stored.join(new, [c.QMGR, c.PUT_SEQ], "left_semi"))
        gaps = both.groupBy(c.QMGR, c.PUT_SEQ).agg((F.max(micros) - F.min(micros)).alias("gap"))
        shared = gaps.where(F.col("gap") >= HOUR).select(c.QMGR).distinct()
        found |= {x[0] for x in shared.collect()}
    spans = stored.groupBy(c.QMGR).agg(F.min(micros), F.max(micros)).collect() if found else []
    periods = {x[0]: (x[1], x[2]) for x in spans}
    plain = {qmgr: periods.get(qmgr, _NEVER) for qmgr in found}
    late_times = [first for qmgr, _, first in starts if qmgr in plain and first < plain[qmgr][0]]
    return Restarts(plain, late_times)


_REASON: Final = "puts were loaded after later ones"
"""It identifies the rows of `data_changes`, so keep it."""
_OLD: Final = "old_put_seq"
_SAME: Final = (c.QMGR, c.PUT_TIME, c.MESSAGE_ID, t.LOAD_ID)


def mark_late(lake: Lake, times: Collection[int]) -> None:
    """Mark stored route predictions as stale from these times, as older puts arrived late."""
    record_stale(lake, times, _REASON)


@releasing()
def renumber_late(lake: Lake, restated_from: datetime | None) -> None:
    """Update stored messages that were loaded late, so that their put_seq follows put time.

    Numbers that the user gave keep their order within a day, and their last eight digits.

    Raises:
        LakeStateError: the restatement is not possible; nothing is changed.
    """
    marks = [
        to_epoch_micros(x.put_time)
        for x in recorded_changes(lake, ChangeKind.STALE)
        if x.reason == _REASON
    ]
    loads = current_loads(lake) if marks else []
    if not loads:
        return
    period = preview(lake, restated_from).period
    since = max(min(marks), (period.since if period else None) or FIRST)
    tables = [x for x in (OBSERVED_ROUTES, MESSAGES) if lake.exists(x.name)]
    lake.check_writable([x.name for x in tables], deletes=True)
    check_restatement(lake)
    with changing_messages(lake, from_epoch_micros(since), _REASON):
        is_credible = F.unix_micros(c.PUT_TIME) <= max(credible_until(lake), *marks)
        for is_generated, find_moves in ((True, _exchanged_numbers), (False, _prefixed_numbers)):
            ids = {load[t.LOAD_ID] for load in loads if bool(load[t.NUMBERED]) == is_generated}
            if not ids:
                continue
            rows = where_in(lake.read_period(MESSAGES.name, Period(since)), t.LOAD_ID, sorted(ids))
            moved = checkpoint(find_moves(rows.where(is_credible)))
            if moved.isEmpty():
                continue
            # `messages` goes last, so that a retry after a kill finds the same moves.
            for table in tables:
                lake.create([table])
                same = {name: name for name in _SAME} | {c.PUT_SEQ: _OLD}
                lake.update(table.name, moved, same, TimeRanges.of([(since, END)]))


def _exchanged_numbers(puts: DataFrame) -> DataFrame:
    """Return the puts that get another number if each sender's are handed out in time order."""
    by_time, by_number = (
        F.row_number().over(Window.partitionBy(c.QMGR).orderBy(*order)).alias("place")
        for order in ([c.PUT_TIME, c.PUT_SEQ], [c.PUT_SEQ])
    )
    return (
        puts.select(*_SAME, F.col(c.PUT_SEQ).alias(_OLD), by_time)
        .join(puts.select(c.QMGR, c.PUT_SEQ, by_number), [c.QMGR, "place"])
        .where(F.col(c.PUT_SEQ) != F.col(_OLD))
    )


def _prefixed_numbers(puts: DataFrame) -> DataFrame:
    """Return the puts whose plain number needs a prefix, because an earlier put has one."""
    time = F.unix_micros(c.PUT_TIME)
    number = F.col(c.PUT_SEQ)
    starts = puts.where(number >= PREFIXED).groupBy(c.QMGR).agg(F.min(time).alias("start"))
    plain = puts.where(number < _PER_MINUTE).join(starts, c.QMGR).where(time > F.col("start"))
    prefixed = number + F.floor(time / MINUTE) * _PER_MINUTE
    return plain.select(*_SAME, number.alias(_OLD), prefixed.alias(c.PUT_SEQ))
