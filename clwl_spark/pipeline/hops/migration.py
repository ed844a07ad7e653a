"""Continue lakes up to format 5, in which each later hop had its own routing state.

Format 5 kept those states in `hop_states` and `hop_saved_states`, and its progress in
`hop_batches`. Earlier formats had a copy of the routing tables for each hop: `router_memory_hop2`
and so on. The migration deletes none of them, and maintenance keeps expiring their rows.

The migration writes `saved_states`, `balance_history` and `router_memory`, in that order. It skips
a queue manager whose state is already merged, so a killed migration simply starts again. Its last
commit adds rows of hop 0 to `hop_batches`, after which nothing is merged again. No batch can
recreate the merged states, so `hop_states` keeps a copy of them as hop 0, for `clwl state repair`.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, partial
from itertools import pairwise
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.pipeline.horizon import first_put_time
from clwl_spark.pipeline.ledger.lock import exclusively
from clwl_spark.pipeline.ledger.progress import require_no_losses, state_batch_id
from clwl_spark.pipeline.ledger.runs import detach_checkpoint, newest_run
from clwl_spark.pipeline.ledger.staleness import late_arrivals, recorded_changes
from clwl_spark.pipeline.run import WRITTEN, explaining_failures, resume_killed_run
from clwl_spark.pipeline.state import (
    ORIGIN,
    PAYLOAD,
    Position,
    current_state_rows,
    earliest_after,
    history_rows,
    last_before,
    state_rows,
    states_in,
)
from clwl_spark.routing.arrow_rows import table_from_tuples
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.state import (
    NO_PUT_SEQ,
    Forwarded,
    Span,
    is_damaged,
    merge_hop_states,
    parse_state,
    read_state_position,
    serialize_state,
)
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.store.protocol import NO_TRANSACTION
from clwl_spark.tables import (
    BALANCE_HISTORY,
    HOP_BATCHES,
    HOP_SAVED_STATES,
    HOP_STATES,
    HOPS,
    MESSAGES,
    OUTCOMES,
    REJECTED_MESSAGES,
    ROUTER_MEMORY,
    RUNS,
    SAVED_STATES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.runs import (
    NEWEST_PUT_TIME,
    OLDEST_PUT_TIME,
    RESTATES,
    STALE_FROM,
    ChangeKind,
)
from clwl_spark.tables.timestamps import DAY, FIRST, LAST, from_epoch_micros, to_epoch_micros

_PER_HOP: Final = frozenset({MESSAGES.name, *(table.name for table in WRITTEN)})
_MESSAGE: Final = [c.QMGR, c.PUT_SEQ, c.PUT_TIME]
_MIGRATED: Final = 0
"""The hop of the rows that the migration adds to `hop_batches` and `hop_states`."""
_QMGRS_AT_ONCE: Final = 32
"""The saved states of this many queue managers are in memory together."""
_Key = tuple[int, str]
"""A hop and a queue manager."""


@dataclass(frozen=True)
class HopLake(Lake):
    """A lake in which the tables of routing have a hop's suffix."""

    hop: int = 2

    def name_of(self, table: str) -> str:
        """Return a table's stored name: `outcomes_hop2` if each hop has its own copy of it."""
        return f"{table}_hop{self.hop}" if table in _PER_HOP else table


def hop_lake_at(lake: Lake, hop: int) -> HopLake:
    """Return a `Lake` that accesses one hop's own tables, such as `rejected_messages_hop2`."""
    return HopLake(lake.spark, lake.root, lake.in_catalog, lake.checkpoints, hop)


def later_hop_lakes(lake: Lake) -> Iterator[HopLake]:
    """Yield a `Lake` for each hop from 2 on, to access its tables with the suffix `_hopN`."""
    hop, depth = 2, pc.max(lake.in_memory(HOP_BATCHES.name, names=[j.HOP])[j.HOP]).as_py() or 0
    while hop <= depth or hop_lake_at(lake, hop).backend.has_table(MESSAGES.name):
        yield hop_lake_at(lake, hop)
        hop += 1


def unpack_ticket(packed: Column, hop: int) -> dict[str, Column]:
    """Return the key of a message's first put, from its `message_id` in `rejected_messages_hopN`.

    The bytes are: put_seq (8), two lengths (2 each), whether it has an ID (1), a hash for each
    earlier hop (8 each), a text that starts with the sender, and the ID.
    """

    def digits(start: Column | int, count: Column | int) -> Column:
        return F.substring(F.hex(packed), start * 2 + 1, count * 2)  # Sail cuts only text

    def number(start: int, count: int) -> Column:
        return F.conv(digits(start, count), 16, 10).cast("bigint")

    text_at, text_bytes = 13 + 8 * (hop - 1), number(10, 2).cast("int")
    text = F.unhex(digits(text_at, text_bytes)).cast("string")
    message_id = F.unhex(digits(text_bytes + text_at, F.octet_length(packed)))
    return {
        c.QMGR: F.split_part(text, F.lit("\x1f"), F.lit(1)),
        c.PUT_SEQ: F.shiftleft(number(0, 4), 32).bitwiseOR(number(4, 4)),
        c.MESSAGE_ID: F.when(digits(12, 1) == "01", message_id),
    }


class EarlierHops(NamedTuple):
    """How far an earlier release had routed the later hops.

    Attributes:
        limit: its highest `--hops`; 0 = it followed none.
        runs_upto: the last batch of `runs` whose outcomes it followed; -1 = none.
        unfinished: (put time, hops done) from which paths are cut off; 0 hops = missing or stale.
    """

    limit: int = 0
    runs_upto: int = -1
    unfinished: Sequence[tuple[int, int]] = ()


def earlier_limit(lake: Lake) -> int:
    """Return the highest `--hops` limit that an earlier release used; 0 if it followed no hops."""
    log = lake.in_memory(HOP_BATCHES.name, names=[j.HOP, j.HOP_LIMIT])
    return max(int(pc.max(x).as_py() or 0) for x in log.columns)


def followed_earlier(lake: Lake) -> EarlierHops:
    """Return how far an earlier release had come. Only an unmigrated format 1 to 4 needs a scan."""
    if not (limit := earlier_limit(lake)):
        return EarlierHops()
    if rows := _migration_rows(lake):
        unfinished = [(_oldest(x), x[j.HOP_LIMIT]) for x in rows if x[j.IS_CUT_OFF]]
        return EarlierHops(limit, rows[0][j.RUNS_UPTO], sorted(unfinished))
    log = _batch_log(lake)
    runs_upto, unfinished = _logged_progress(lake, log) if log else _scanned_progress(lake)
    killed = recorded_changes(lake, ChangeKind.RESTATING)
    unfinished += [(to_epoch_micros(x.put_time), 0) for x in killed]
    # One for each day, because a time before the horizon must not hide later ones.
    by_day = {(x // DAY, y): (x, y) for x, y in sorted(unfinished, reverse=True) if x < LAST}
    return EarlierHops(limit, runs_upto, sorted(by_day.values()))


def migrate_hops(lake: Lake, options: RouteOptions) -> None:
    """Merge an earlier release's states of all hops into one for each queue manager, once.

    Raises:
        LakeBusyError: another run is routing the lake.
        LakeStateError: a table has lost a batch, or a state in `router_memory` is damaged.
    """
    if not earlier_limit(lake) or _migration_rows(lake):
        return
    with explaining_failures(lake), exclusively(lake):
        if _migration_rows(lake):
            return
        lake.create([*WRITTEN, HOP_BATCHES, HOP_STATES, HOP_SAVED_STATES])
        resume_killed_run(lake, options)
        require_no_losses(lake, may_write=True)
        earlier, log = followed_earlier(lake), _batch_log(lake)
        current = _current_states(lake, log)
        if any(map(is_damaged, current.values())):
            earlier = earlier._replace(unfinished=[(FIRST, 0), *earlier.unfinished])
        _merge_states(lake, log, current)
        _record_migration(lake, earlier)


def _migration_rows(lake: Lake) -> list[Row]:
    return [*lake.in_memory(HOP_BATCHES.name, j.HOP, [_MIGRATED]).to_pylist()]


def _record_migration(lake: Lake, earlier: EarlierHops) -> None:
    """Store the earlier release's progress, which cannot be derived once `hops` has new rows."""
    rows = [
        {
            j.HOP: _MIGRATED,
            j.BATCH_ID: at,
            j.QUERY_ID: "migration",
            j.HOP_LIMIT: done,
            j.RUNS_UPTO: earlier.runs_upto,
            OLDEST_PUT_TIME: None if time == FIRST else from_epoch_micros(time),
            j.IS_CUT_OFF: at > 0,
        }
        for at, (time, done) in enumerate([(FIRST, earlier.limit), *earlier.unfinished])
    ]
    lake.append(HOP_BATCHES.name, pa.Table.from_pylist(rows, lake.arrow_schema(HOP_BATCHES.name)))


def _current_states(lake: Lake, log: Sequence[Row]) -> dict[_Key, bytes]:
    """Read the last state of each queue manager at each later hop."""
    if log:
        rows = lake.in_memory(HOP_STATES.name).to_pylist()
        return {(x[j.HOP], x[c.QMGR]): x[PAYLOAD] for x in rows if x[j.HOP] > 1}
    by_hop = ((x.hop, states_in(current_state_rows(x))) for x in later_hop_lakes(lake))
    return {(hop, x): y for hop, states in by_hop for x, y in states.items()}


def _is_merged(state: bytes, qmgr: str) -> bool:
    return parse_state(state, qmgr).forwarded != Forwarded()


def _merge_states(lake: Lake, log: Sequence[Row], later: Mapping[_Key, bytes]) -> None:
    """Write the merged states of the queue managers that messages were forwarded to."""
    own = states_in(current_state_rows(lake))
    qmgrs = sorted(x for x in {x for _, x in later} if x not in own or not _is_merged(own[x], x))
    if not qmgrs or (last := newest_run(lake)) is None:
        return
    lake.check_deletable([SAVED_STATES.name, BALANCE_HISTORY.name])
    detach_checkpoint(lake, last)
    current = {**later, **{(1, x): y for x, y in own.items()}}
    # A restatement that was killed may have replaced only some of the states from its start on.
    end = min((_oldest(x) for x in _lacking_batches(lake, log) if x[j.REPLACES]), default=LAST)
    last_arrivals, merged = cache(partial(_last_arrivals, lake)), {}
    for start in range(0, len(qmgrs), _QMGRS_AT_ONCE):
        some, rows = qmgrs[start : start + _QMGRS_AT_ONCE], []
        saved = _saved_states(lake, log, some)
        for qmgr in some:
            by_hop = {}
            for hop in (x for x, y in current if y == qmgr):
                days = _linked(saved[hop, qmgr], current[hop, qmgr], LAST if hop == 1 else end)
                by_hop[hop] = days if hop == 1 else _dated(days, qmgr, last_arrivals)
            if states := [*_merge_days(qmgr, by_hop)]:
                rows += [_saved_row(qmgr, *x) for x in pairwise(states)]
                merged[qmgr] = states[-1]
        table = table_from_tuples(rows, lake.arrow_schema(SAVED_STATES.name))
        lake.replace(SAVED_STATES.name, table, c.QMGR, some)
    if merged:
        lake.replace(BALANCE_HISTORY.name, history_rows(lake, merged), c.QMGR, merged)
        batch_id = state_batch_id(lake)
        copies = [(_MIGRATED, x, batch_id, y) for x, y in merged.items()]
        lake.merge(HOP_STATES.name, lake.arrow_rows(HOP_STATES.name, copies))
        lake.merge(ROUTER_MEMORY.name, state_rows(lake, batch_id, merged))


def migrated_states(lake: Lake) -> tuple[int, dict[str, bytes]]:
    """Return the batch that the migration followed, and the states that it merged, if any."""
    rows = lake.in_memory(HOP_STATES.name, j.HOP, [_MIGRATED]).to_pylist()
    return max((x[j.BATCH_ID] for x in rows), default=-1), {x[c.QMGR]: x[PAYLOAD] for x in rows}


def _saved_states(lake: Lake, log: Sequence[Row], qmgrs: Sequence[str]) -> dict[_Key, list[bytes]]:
    """Read the unmerged end-of-day states of some queue managers, at all hops.

    Those of hop 1 are about to be replaced, so they are first copied to `hop_saved_states`.
    """

    def read(owner: Lake, table: str, hop: int = 1) -> list[Row]:
        found = owner.in_memory(table, c.QMGR, qmgrs).to_pylist()
        return [{j.HOP: hop, **x} for x in found if not is_damaged(x[PAYLOAD])]

    table = HOP_SAVED_STATES.name
    if own := [x for x in read(lake, SAVED_STATES.name) if not _is_merged(x[PAYLOAD], x[c.QMGR])]:
        lake.append(table, pa.Table.from_pylist(own, lake.arrow_schema(table)))
    rows, saved = read(lake, table), defaultdict(list)
    if not log:
        rows += [y for x in later_hop_lakes(lake) for y in read(x, SAVED_STATES.name, x.hop)]
    for row in rows:
        saved[row[j.HOP], row[c.QMGR]].append(row[PAYLOAD])
    return saved


def _position(state: bytes) -> Position:
    return Position(*read_state_position(state))


def _linked(saved: Sequence[bytes], current: bytes, end: int) -> list[bytes]:
    """Return one hop's states before the put time `end` in order, without superseded ones."""
    states = sorted(saved, key=_position) + ([] if is_damaged(current) else [current])
    chain: list[bytes] = []
    for state in reversed(states):
        put_seq, span = _position(state)
        if span.newest < end and (not chain or put_seq <= _position(chain[-1]).span.after):
            chain.append(state)
    return [x for x in reversed(chain) if _position(x).put_seq != NO_PUT_SEQ]


def _dated(
    days: list[bytes], qmgr: str, last_arrivals: Callable[[], Mapping[str, int]]
) -> list[bytes]:
    """Give a time to a later hop's first state, if its release recorded none.

    Only its time distinguishes the merged state of a pure gateway from an unused one.
    """
    if not days or _position(days[0]).span.newest != FIRST:
        return days
    if days[1:]:
        newest = _position(days[1]).span.newest // DAY * DAY - 1
    else:
        newest = last_arrivals().get(qmgr, 0)
    return [_with_span(days[0], Span(newest=newest)), *days[1:]]


def _last_arrivals(lake: Lake) -> dict[str, int]:
    """Return the latest put time of the messages that were forwarded to each queue manager."""
    later = lake.read_or_empty(HOPS.name).where(F.col(j.HOP) > 1).groupBy(j.AT_QMGR)
    return {x[0]: x[1] for x in later.agg(F.unix_micros(F.max(c.PUT_TIME))).collect()}


def _with_span(payload: bytes, span: Span) -> bytes:
    state = parse_state(payload)
    state.span = span
    return serialize_state(state)


def _merge_days(qmgr: str, by_hop: Mapping[int, Sequence[bytes]]) -> Iterator[bytes]:
    """Yield a queue manager's merged state after each day on which any of its hops had puts."""
    chains = {hop: [ORIGIN, *map(_position, x)] for hop, x in by_hop.items()}
    before, after = dict.fromkeys(chains, 0), NO_PUT_SEQ
    for day in sorted({y.span.newest // DAY for x in chains.values() for y in x[1:]}):
        now = {hop: last_before(x, (day + 1) * DAY) for hop, x in chains.items()}
        state = merge_hop_states(qmgr, {hop: by_hop[hop][at - 1] for hop, at in now.items() if at})
        oldest = min(earliest_after(x[: now[hop] + 1], before[hop]) for hop, x in chains.items())
        put_seq, span = _position(state)
        yield _with_span(state, Span(after, oldest, span.newest))
        before, after = now, put_seq


def _saved_row(qmgr: str, state: bytes, following: bytes) -> tuple[object, ...]:
    """Return the row of `saved_states` for a state, given the next one."""
    (put_seq, span), later = _position(state), _position(following).span
    oldest, newest = (None if x == FIRST else x for x in (span.oldest, span.newest))
    next_put = max(later.oldest, later.newest // DAY * DAY)
    return qmgr, put_seq, newest, span.after, oldest, next_put, state


def _batch_log(lake: Lake) -> list[Row]:
    """Return the rows that format 5 wrote to `hop_batches`, in order."""
    rows = lake.in_memory(HOP_BATCHES.name).filter(pc.field(j.RUNS_UPTO).is_valid())
    return [*rows.sort_by(j.BATCH_ID).to_pylist()]


def _oldest(batch: Row) -> int:
    return FIRST if batch[OLDEST_PUT_TIME] is None else to_epoch_micros(batch[OLDEST_PUT_TIME])


def _lacking_batches(lake: Lake, log: Sequence[Row]) -> list[Row]:
    """Return the batches of format 5 that were killed, or that a table has lost."""
    if not log:
        return []
    progress = lake.in_memory(HOP_STATES.name, j.HOP, [1], names=[j.HOP, j.BATCH_ID])
    finished = max(progress[j.BATCH_ID].to_pylist(), default=-1)
    written = lake.newest_transaction(HOPS.name, f"clwl-{log[-1][j.QUERY_ID]}-{HOPS.name}")
    if written == NO_TRANSACTION:  # Spark does not show transactions, and they can expire.
        written = finished if lake.count(HOPS.name) else -1
    return [x for x in log if x[j.BATCH_ID] > min(finished, written)]


def _logged_progress(lake: Lake, log: Sequence[Row]) -> tuple[int, list[tuple[int, int]]]:
    """Return `runs_upto` and `unfinished` for format 5."""
    unfinished = [(_oldest(x), 0) for x in _lacking_batches(lake, log)]
    replacing = [x for x in log if x[j.REPLACES]]
    for row in (x for x in log if x[j.IS_CUT_OFF] or x[STALE_FROM]):
        limits = [x[j.HOP_LIMIT] for x in replacing if x[j.BATCH_ID] >= row[j.BATCH_ID]]
        if row[j.IS_CUT_OFF] and max(limits, default=0) <= row[j.HOP]:
            unfinished.append((_oldest(row), row[j.HOP]))
        if row[STALE_FROM] and not limits:
            unfinished.append((to_epoch_micros(row[STALE_FROM]), 0))
    return log[-1][j.RUNS_UPTO], unfinished


def _scanned_progress(lake: Lake) -> tuple[int, list[tuple[int, int]]]:
    """Return `runs_upto` and `unfinished` for formats 1 to 4, from `hops` itself."""
    hops, lakes = lake.read_or_empty(HOPS.name), [*later_hop_lakes(lake)]
    unfinished = [(to_epoch_micros(y.since), 0) for x in lakes for y in late_arrivals(x)]
    states = _current_states(lake, ())
    cut = F.when(F.col(j.ENDS).isin([x.value for x in j.CUT_OFF]), F.unix_micros(c.PUT_TIME))
    for hop, qmgr, time in hops.groupBy(j.HOP, j.AT_QMGR).agg(F.min(cut)).collect():
        if time is not None:
            unfinished.append((time, hop))
        if hop > 1 and (hop, qmgr) not in states:  # format 1 kept it only in Spark's checkpoint
            unfinished.append((FIRST, 0))
    open_paths = _open_paths(hops)
    if open_paths.count() > sum(x.count(REJECTED_MESSAGES.name) for x in lakes):
        unfinished.append((first_put_time(open_paths), 0))
    runs_upto, unfollowed_from = _progress(lake, hops)
    return runs_upto, [*unfinished, (unfollowed_from, 0)]


def _open_paths(hops: DataFrame) -> DataFrame:
    """Return the rows of `hops` whose message travels on, but has no row at the next hop."""
    following = hops.select(*_MESSAGE, (F.col(j.HOP) - 1).alias(j.HOP))
    return hops.where(F.col(j.ENDS).isNull()).join(following, [*_MESSAGE, j.HOP], "left_anti")


def _progress(lake: Lake, hops: DataFrame) -> tuple[int, int]:
    """Work out from table `hops` how far an old release's `clwl route --hops` had come.

    Return the last routing batch whose hops are stored, and the earliest put time of older messages
    that have none.
    """
    names = [c.RUN_ID, j.BATCH_ID, RESTATES, NEWEST_PUT_TIME, OUTCOMES.name]
    runs = lake.in_memory(RUNS.name, names=names).filter(pc.field(OUTCOMES.name) > 0)
    # Restated outcomes, and those that do not name their run, are checked by put time instead.
    by_time = pc.field(RESTATES).is_valid() | pc.field(NEWEST_PUT_TIME).is_null()
    checked = runs.filter(by_time)[j.BATCH_ID].to_pylist()
    runs = runs.filter(~by_time).select([c.RUN_ID, j.BATCH_ID])
    outcomes = lake.read_or_empty(OUTCOMES.name).join(
        F.broadcast(frame_from_arrow(lake.spark, runs)), c.RUN_ID, "left"
    )
    count, batch = F.count(F.lit(1)), F.col(j.BATCH_ID)
    routed = outcomes.groupBy(*_MESSAGE).agg(count.alias("routed"), F.max(batch).alias(j.BATCH_ID))
    followed = hops.where(F.col(j.HOP) == 1).groupBy(*_MESSAGE).agg(count.alias("followed"))
    is_followed = F.coalesce("followed", F.lit(0)) >= F.col("routed")
    # Users may have deleted the oldest hops, which must not look like hops that are missing.
    start, time = first_put_time(hops), F.unix_micros(c.PUT_TIME)
    is_missing = ~is_followed & batch.isNull() & (time >= (FIRST if start == LAST else start))
    ((runs_upto, missing_from),) = (
        routed.join(followed, _MESSAGE, "left")
        .agg(F.max(F.when(is_followed, batch)), F.min(F.when(is_missing, time)))
        .collect()
    )
    last = max([-1 if runs_upto is None else runs_upto, *checked])
    return last, LAST if missing_from is None else missing_from
