"""Continue lakes up to format 5, in which each later hop had its own routing state.

Format 5 kept those states in `hop_states` and `hop_saved_states`, and its progress in
`hop_batches`. Earlier formats had a copy of the routing tables for each hop: `router_memory_hop2`
and so on. The migration deletes none of them, and maintenance keeps expiring their rows.

The migration writes `saved_states`, `balance_history` and `router_memory`, in that order. It skips
a queue manager whose state is already merged, so a killed migration simply starts again. Its last
commit adds rows of hop 0 to `hop_batches`, after which nothing is merged again. No batch can
recreate the merged states, so `hop_states` keeps a copy of them as hop 0, for `clwl state repair`.

A variable `log` has format 5's rows of `hop_batches`, and is empty for earlier formats. To *follow*
a message is to route its later hops. A state's *span* describes the puts since the previous state:
`after` is that state's highest put_seq, `oldest` the earliest put time since then, and `newest` the
latest ever. Times are in microseconds. FIRST is before all times and also stands for an unknown
one, and LAST is after all.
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

from clwl_spark.pipeline.ledger.horizon import first_put_time
from clwl_spark.pipeline.ledger.lock import exclusively
from clwl_spark.pipeline.ledger.progress import require_no_losses, state_batch_id
from clwl_spark.pipeline.ledger.runs import detach_checkpoint, newest_run
from clwl_spark.pipeline.ledger.staleness import late_arrivals, recorded_changes
from clwl_spark.pipeline.ledger.state import (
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
from clwl_spark.pipeline.route.run import WRITTEN, explaining_failures, resume_killed_run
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
from clwl_spark.tables.hops import (
    AT_QMGR,
    BATCH_ID,
    CUT_OFF,
    ENDS,
    HOP,
    HOP_LIMIT,
    IS_CUT_OFF,
    QUERY_ID,
    REPLACES,
    RUNS_UPTO,
)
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
    log = lake.in_memory(HOP_BATCHES.name, names=[HOP])
    last_logged_hop = pc.max(log[HOP]).as_py() or 0
    hop = 2
    # Format 5 logged its hops. In earlier formats, only a hop's own tables show that it exists.
    while hop <= last_logged_hop or hop_lake_at(lake, hop).backend.has_table(MESSAGES.name):
        yield hop_lake_at(lake, hop)
        hop += 1


def unpack_ticket(packed: Column, hop: int) -> dict[str, Column]:
    """Return the key of a message's first put, from its `message_id` in `rejected_messages_hopN`.

    The bytes are: put_seq (8), two lengths (2 each), whether it has an ID (1), a hash for each
    earlier hop (8 each), a text that starts with the sender, and the ID.
    """

    def hex_at(start: Column | int, size: Column | int) -> Column:
        return F.substring(F.hex(packed), start * 2 + 1, size * 2)  # Sail cuts only text.

    def number_at(start: int, size: int) -> Column:
        return F.conv(hex_at(start, size), 16, 10).cast("bigint")

    # In two halves, because `conv` reads a number as unsigned.
    put_seq = F.shiftleft(number_at(0, 4), 32).bitwiseOR(number_at(4, 4))
    text_size = number_at(10, 2).cast("int")
    has_id = hex_at(12, 1) == "01"
    text_start = 13 + 8 * (hop - 1)
    # The text's fields are separated by the character 0x1F.
    text = F.unhex(hex_at(text_start, text_size)).cast("string")
    message_id = F.unhex(hex_at(text_size + text_start, F.octet_length(packed)))
    return {
        c.QMGR: F.split_part(text, F.lit("\x1f"), F.lit(1)),
        c.PUT_SEQ: put_seq,
        c.MESSAGE_ID: F.when(has_id, message_id),
    }


class HopGap(NamedTuple):
    """From a put time on, paths are cut off after some hops; 0 = hops are missing or stale."""

    since: int
    stored_hops: int


_ALL_MISSING: Final = HopGap(FIRST, stored_hops=0)


class EarlierHops(NamedTuple):
    """How far an earlier release had routed the later hops.

    Attributes:
        limit: its highest `--hops`; 0 = it followed none.
        runs_upto: the last batch of `runs` whose outcomes it followed; -1 = none.
        unfinished: the paths that it did not follow to their end.
    """

    limit: int = 0
    runs_upto: int = -1
    unfinished: Sequence[HopGap] = ()


def earlier_limit(lake: Lake) -> int:
    """Return the highest `--hops` limit that an earlier release used; 0 if it followed no hops."""
    log = lake.in_memory(HOP_BATCHES.name, names=[HOP, HOP_LIMIT])
    # Rows without a hop limit still show how far they went by their hop number.
    return max(int(pc.max(column).as_py() or 0) for column in log.columns)


def followed_earlier(lake: Lake) -> EarlierHops:
    """Return how far an earlier release had routed the later hops.

    Table `hops` is scanned only for a lake of formats 1 to 4 that is not migrated yet.
    """
    limit = earlier_limit(lake)
    if not limit:
        return EarlierHops()
    migrated = _migration_rows(lake)
    if migrated:
        # The migration has stored each gap as a cut-off row, with its hops in HOP_LIMIT.
        gaps = [HopGap(oldest_put(row), row[HOP_LIMIT]) for row in migrated if row[IS_CUT_OFF]]
        return EarlierHops(limit, migrated[0][RUNS_UPTO], sorted(gaps))

    log = _batch_log(lake)
    runs_upto, gaps = _logged_progress(lake, log) if log else _scanned_progress(lake)
    # A RESTATING change in `data_changes` says that the hops from its time on are incomplete.
    for restatement in recorded_changes(lake, ChangeKind.RESTATING):
        gaps.append(HopGap(to_epoch_micros(restatement.put_time), stored_hops=0))
    return EarlierHops(limit, runs_upto, _earliest_of_each_day(gaps))


def _earliest_of_each_day(gaps: Sequence[HopGap]) -> list[HopGap]:
    """Shorten a list of gaps to the earliest of each day, for each number of stored hops.

    The earliest of all days would not do. Its messages may be deleted by now, and the later gaps
    must still be known then.
    """
    earliest_by_day = {
        (gap.since // DAY, gap.stored_hops): gap
        for gap in sorted(gaps, reverse=True)
        if gap.since < LAST
    }
    return sorted(earliest_by_day.values())


def migrate_hops(lake: Lake, options: RouteOptions) -> None:
    """Merge an earlier release's states of all hops into one for each queue manager, once.

    Raises:
        LakeBusyError: another run is routing the lake.
        LakeStateError: a table has lost a batch, or a state in `router_memory` is damaged.
    """
    if not earlier_limit(lake) or _migration_rows(lake):
        return
    with explaining_failures(lake), exclusively(lake):
        if _migration_rows(lake):  # Another process has migrated it in the meantime.
            return
        lake.create([*WRITTEN, HOP_BATCHES, HOP_STATES, HOP_SAVED_STATES])
        resume_killed_run(lake, options)
        require_no_losses(lake, may_write=True)
        earlier = followed_earlier(lake)
        log = _batch_log(lake)
        current = _current_states(lake, log)
        # If any later hop's state is damaged, no later hop can be trusted, so all count as missing.
        if any(map(is_damaged, current.values())):
            earlier = earlier._replace(unfinished=[_ALL_MISSING, *earlier.unfinished])
        _merge_states(lake, log, current)
        _record_migration(lake, earlier)


def _migration_rows(lake: Lake) -> list[Row]:
    """Return the rows that `_record_migration` wrote; none if the lake is not migrated."""
    return list(lake.in_memory(HOP_BATCHES.name, HOP, [_MIGRATED]).to_pylist())


def _record_migration(lake: Lake, earlier: EarlierHops) -> None:
    """Store the earlier release's progress, which cannot be derived once `hops` has new rows."""
    # The first row has the hop limit, and each further one has a gap.
    limit_and_gaps = [HopGap(FIRST, earlier.limit), *earlier.unfinished]
    rows = [
        {
            HOP: _MIGRATED,
            BATCH_ID: number,
            QUERY_ID: "migration",
            HOP_LIMIT: gap.stored_hops,
            RUNS_UPTO: earlier.runs_upto,
            OLDEST_PUT_TIME: None if gap.since == FIRST else from_epoch_micros(gap.since),
            IS_CUT_OFF: number > 0,
        }
        for number, gap in enumerate(limit_and_gaps)
    ]
    lake.append(HOP_BATCHES.name, pa.Table.from_pylist(rows, lake.arrow_schema(HOP_BATCHES.name)))


def _current_states(lake: Lake, log: Sequence[Row]) -> dict[_Key, bytes]:
    """Read the last state of each queue manager at each later hop."""
    if log:  # Only format 5 has one.
        rows = lake.in_memory(HOP_STATES.name).to_pylist()
        # The row of hop 1 has no state, and hop 0 has the migration's copies.
        return {(row[HOP], row[c.QMGR]): row[PAYLOAD] for row in rows if row[HOP] > 1}
    states = {}
    for hop_lake in later_hop_lakes(lake):
        for qmgr, state in states_in(current_state_rows(hop_lake)).items():
            states[hop_lake.hop, qmgr] = state
    return states


def _is_merged(state: bytes, qmgr: str) -> bool:
    """Return whether a state already includes the messages forwarded to its queue manager."""
    nothing_forwarded = Forwarded()
    return parse_state(state, qmgr).forwarded != nothing_forwarded


def _merge_states(lake: Lake, log: Sequence[Row], later: Mapping[_Key, bytes]) -> None:
    """Write the merged states of the queue managers that messages were forwarded to.

    `log` is the result of `_batch_log`, and `later` has the last states at the later hops.
    """
    first_hop = states_in(current_state_rows(lake))
    qmgrs = _unmerged_receivers(first_hop, later)
    last_run = newest_run(lake) if qmgrs else None
    if last_run is None:
        return
    lake.check_deletable([SAVED_STATES.name, BALANCE_HISTORY.name])
    # Spark's checkpoint has the unmerged states, so the next run must not use it.
    detach_checkpoint(lake, last_run)

    at_hop_1 = {(1, qmgr): state for qmgr, state in first_hop.items()}
    merged = _merge_saved_states(lake, log, qmgrs, {**later, **at_hop_1})
    if merged:
        _store_as_current(lake, merged)


def _unmerged_receivers(first_hop: Mapping[str, bytes], later: Mapping[_Key, bytes]) -> list[str]:
    """Return the queue managers whose states at the later hops still have to be merged.

    `first_hop` has the current states. A killed migration may have merged some of those already.
    """
    receivers = sorted({qmgr for _, qmgr in later})
    return [
        qmgr for qmgr in receivers if qmgr not in first_hop or not _is_merged(first_hop[qmgr], qmgr)
    ]


def _store_as_current(lake: Lake, merged: Mapping[str, bytes]) -> None:
    """Make the merged states the current routing states of their queue managers."""
    lake.replace(BALANCE_HISTORY.name, history_rows(lake, merged), c.QMGR, merged)
    batch_id = state_batch_id(lake)
    # No batch can recreate the merged states, so a copy is kept for repairs.
    copies = [(_MIGRATED, qmgr, batch_id, state) for qmgr, state in merged.items()]
    lake.merge(HOP_STATES.name, lake.arrow_rows(HOP_STATES.name, copies))
    lake.merge(ROUTER_MEMORY.name, state_rows(lake, batch_id, merged))


def _merge_saved_states(
    lake: Lake, log: Sequence[Row], qmgrs: Sequence[str], current: Mapping[_Key, bytes]
) -> dict[str, bytes]:
    """Replace some queue managers' `saved_states` with merged ones.

    `current` has the last state of each (hop, queue manager), including hop 1.

    Returns:
        The newest merged state of each. It is not saved here, because it becomes the current one.
    """
    valid_until = _start_of_killed_restatement(lake, log)
    last_arrivals = cache(partial(_last_arrivals, lake))  # A query that is rarely needed.

    newest = {}
    for start in range(0, len(qmgrs), _QMGRS_AT_ONCE):
        group = qmgrs[start : start + _QMGRS_AT_ONCE]
        saved = _saved_states(lake, log, group)
        rows = []
        for qmgr in group:
            by_hop = _states_by_hop(qmgr, saved, current, valid_until, last_arrivals)
            states = list(_merge_days(qmgr, by_hop))
            if states:
                rows += _saved_rows(qmgr, states)
                newest[qmgr] = states[-1]
        table = table_from_tuples(rows, lake.arrow_schema(SAVED_STATES.name))
        lake.replace(SAVED_STATES.name, table, c.QMGR, group)
    return newest


def _start_of_killed_restatement(lake: Lake, log: Sequence[Row]) -> int:
    """Return the put time from which a killed restatement may have replaced only some states.

    It is LAST if none was killed. A batch with REPLACES is a restatement.
    """
    starts = [oldest_put(batch) for batch in _lacking_batches(lake, log) if batch[REPLACES]]
    return min(starts, default=LAST)


def _saved_rows(qmgr: str, states: Sequence[bytes]) -> list[tuple[object, ...]]:
    """Return the rows of `saved_states` for all of a queue manager's states but the newest."""
    return [_saved_row(qmgr, state, following) for state, following in pairwise(states)]


def _states_by_hop(
    qmgr: str,
    saved: Mapping[_Key, Sequence[bytes]],
    current: Mapping[_Key, bytes],
    valid_until: int,
    last_arrivals: Callable[[], Mapping[str, int]],
) -> dict[int, list[bytes]]:
    """Return a queue manager's states at each hop, the oldest first.

    At the later hops, only the states from before the put time `valid_until` are used.

    `saved` has the end-of-day states and `current` the last ones, both by (hop, queue manager).
    `last_arrivals` is called only to date a state that has no time.
    """
    by_hop = {}
    hops = [hop for hop, owner in current if owner == qmgr]
    for hop in hops:
        if hop == 1:
            by_hop[hop] = _chain_of_states(saved[hop, qmgr], current[hop, qmgr], LAST)
        else:
            states = _chain_of_states(saved[hop, qmgr], current[hop, qmgr], valid_until)
            by_hop[hop] = _with_first_state_dated(states, qmgr, last_arrivals)
    return by_hop


def migrated_states(lake: Lake) -> tuple[int, dict[str, bytes]]:
    """Return the last batch before the migration, and the merged states as of that batch.

    A repair starts from these states, which are by queue manager. Without any, the batch is -1.
    """
    rows = lake.in_memory(HOP_STATES.name, HOP, [_MIGRATED]).to_pylist()
    batch_id = max((row[BATCH_ID] for row in rows), default=-1)
    return batch_id, {row[c.QMGR]: row[PAYLOAD] for row in rows}


def _saved_states(lake: Lake, log: Sequence[Row], qmgrs: Sequence[str]) -> dict[_Key, list[bytes]]:
    """Read the unmerged end-of-day states of some queue managers, at all hops.

    Those of hop 1 are about to be replaced, so they are first copied to `hop_saved_states`.
    """

    def read_undamaged(source: Lake, table: str, default_hop: int = 1) -> list[Row]:
        rows = source.in_memory(table, c.QMGR, qmgrs).to_pylist()
        # Only `hop_saved_states` has a column for the hop, which then overrides the default.
        return [{HOP: default_hop, **row} for row in rows if not is_damaged(row[PAYLOAD])]

    first_hop = read_undamaged(lake, SAVED_STATES.name)
    unmerged = [row for row in first_hop if not _is_merged(row[PAYLOAD], row[c.QMGR])]
    if unmerged:
        schema = lake.arrow_schema(HOP_SAVED_STATES.name)
        lake.append(HOP_SAVED_STATES.name, pa.Table.from_pylist(unmerged, schema))

    rows = read_undamaged(lake, HOP_SAVED_STATES.name)
    if not log:  # Before format 5, each hop had its own table.
        for hop_lake in later_hop_lakes(lake):
            rows += read_undamaged(hop_lake, SAVED_STATES.name, hop_lake.hop)
    saved = defaultdict(list)
    for row in rows:
        saved[row[HOP], row[c.QMGR]].append(row[PAYLOAD])
    return saved


def _position(state: bytes) -> Position:
    """Read which puts a serialized state covers: its last put_seq, and its span of time."""
    return Position(*read_state_position(state))


def _chain_of_states(saved: Sequence[bytes], current: bytes, end: int) -> list[bytes]:
    """Return the history of a queue manager's state at one hop, the oldest state first.

    It is built from the end-of-day states in `saved` and the last state, `current`. A state is left
    out if it has no put, has a put from the time `end` on, or was superseded because its puts were
    routed again.
    """
    states = sorted(saved, key=_position)
    if not is_damaged(current):
        states.append(current)
    newest_first: list[bytes] = []
    for state in reversed(states):
        put_seq, span = _position(state)
        # A state is superseded if the next one continues from an earlier put.
        precedes_next = not newest_first or put_seq <= _position(newest_first[-1]).span.after
        if span.newest < end and precedes_next:
            newest_first.append(state)
    return [state for state in reversed(newest_first) if _position(state).put_seq != NO_PUT_SEQ]


def _with_first_state_dated(
    days: list[bytes], qmgr: str, last_arrivals: Callable[[], Mapping[str, int]]
) -> list[bytes]:
    """Return a later hop's states, with an estimated time for the first if it has none.

    Some releases recorded no put time. If the queue manager has no puts of its own, its merged
    state would then look unused. `days` has the hop's states, the oldest first. `last_arrivals`
    returns the latest put time of the messages that were forwarded to each queue manager.
    """
    if not days or _position(days[0]).span.newest != FIRST:
        return days
    first, *later = days
    if later:
        # The first state ends just before the day of the second.
        next_midnight = _position(later[0]).span.newest // DAY * DAY
        newest = next_midnight - 1
    else:
        newest = last_arrivals().get(qmgr, 0)
    return [_with_span(first, Span(newest=newest)), *later]


def _last_arrivals(lake: Lake) -> dict[str, int]:
    """Return the latest put time of the messages that were forwarded to each queue manager."""
    later_hops = lake.read_or_empty(HOPS.name).where(F.col(HOP) > 1)
    latest = later_hops.groupBy(AT_QMGR).agg(F.unix_micros(F.max(c.PUT_TIME)).alias("latest"))
    return {row[AT_QMGR]: row["latest"] for row in latest.collect()}


def _with_span(payload: bytes, span: Span) -> bytes:
    """Return a serialized state with another span."""
    state = parse_state(payload)
    state.span = span
    return serialize_state(state)


def _merge_days(qmgr: str, by_hop: Mapping[int, Sequence[bytes]]) -> Iterator[bytes]:
    """Yield a queue manager's merged state after each day on which any of its hops had puts.

    `by_hop` has its states at each hop, the oldest first.
    """
    # A hop's positions start with ORIGIN, so index n is that of its n-th state, and 0 means none.
    positions = {hop: [ORIGIN, *map(_position, states)] for hop, states in by_hop.items()}
    previous_indexes = dict.fromkeys(positions, 0)
    previous_put_seq = NO_PUT_SEQ
    for end_of_day in _ends_of_days(positions):
        # Merge each hop's last state up to the end of this day.
        indexes = {hop: last_before(chain, end_of_day) for hop, chain in positions.items()}
        states = {hop: by_hop[hop][index - 1] for hop, index in indexes.items() if index}
        merged = merge_hop_states(qmgr, states)

        put_seq, span = _position(merged)
        oldest = _oldest_put_between(positions, previous_indexes, indexes)
        yield _with_span(merged, Span(previous_put_seq, oldest, span.newest))
        previous_indexes = indexes
        previous_put_seq = put_seq


def _ends_of_days(positions: Mapping[int, Sequence[Position]]) -> Iterator[int]:
    """Yield the midnight after each day for which some hop has a state, in order.

    A state belongs to the day of its newest put. `positions` has each hop's states, after a first
    entry that stands for no state.
    """
    days = {position.span.newest // DAY for chain in positions.values() for position in chain[1:]}
    for day in sorted(days):
        yield (day + 1) * DAY


def _oldest_put_between(
    positions: Mapping[int, Sequence[Position]], after: Mapping[int, int], upto: Mapping[int, int]
) -> int:
    """Return the earliest put that any hop has routed between two of its states.

    `after` and `upto` have the indexes of those states in each hop's `positions`.
    """
    return min(
        earliest_after(chain[: upto[hop] + 1], after[hop]) for hop, chain in positions.items()
    )


def _saved_row(qmgr: str, state: bytes, following: bytes) -> tuple[object, ...]:
    """Return the row of `saved_states` for a state. `following` is the next state."""
    put_seq, span = _position(state)
    # An unknown time is stored as null.
    oldest, newest = (None if time == FIRST else time for time in (span.oldest, span.newest))
    next_span = _position(following).span
    # The next put is no earlier than the next state's oldest put, or the start of its day.
    next_put = max(next_span.oldest, next_span.newest // DAY * DAY)
    return qmgr, put_seq, newest, span.after, oldest, next_put, state


def _batch_log(lake: Lake) -> list[Row]:
    """Return the rows that format 5 wrote to `hop_batches`, in order."""
    # Earlier releases left RUNS_UPTO null.
    rows = lake.in_memory(HOP_BATCHES.name).filter(pc.field(RUNS_UPTO).is_valid())
    return list(rows.sort_by(BATCH_ID).to_pylist())


def oldest_put(batch: Row) -> int:
    """Return the earliest put time in a row of `runs` or `hop_batches`; FIRST if it has none."""
    oldest = batch[OLDEST_PUT_TIME]
    return FIRST if oldest is None else to_epoch_micros(oldest)


def _lacking_batches(lake: Lake, log: Sequence[Row]) -> list[Row]:
    """Return the batches in format 5's `log` whose states or hops are not stored.

    Such a batch was killed, or a table has lost its commit.
    """
    if not log:
        return []
    # The only row of hop 1 in `hop_states` names the last finished batch.
    progress = lake.in_memory(HOP_STATES.name, HOP, [1], names=[HOP, BATCH_ID])
    last_in_states = max(progress[BATCH_ID].to_pylist(), default=-1)
    # Format 5 committed to `hops` under this application ID, with its batch ID as the version.
    writer = f"clwl-{log[-1][QUERY_ID]}-{HOPS.name}"
    last_in_hops = lake.newest_transaction(HOPS.name, writer)
    if last_in_hops == NO_TRANSACTION:  # Spark does not show transactions, and they can expire.
        last_in_hops = last_in_states if lake.count(HOPS.name) else -1
    return [batch for batch in log if batch[BATCH_ID] > min(last_in_states, last_in_hops)]


def _logged_progress(lake: Lake, log: Sequence[Row]) -> tuple[int, list[HopGap]]:
    """Read from format 5's log the last batch that was followed, and the gaps in its hops."""
    gaps = [HopGap(oldest_put(batch), stored_hops=0) for batch in _lacking_batches(lake, log)]
    restatements = [batch for batch in log if batch[REPLACES]]
    for batch in log:
        gaps.extend(_unrepaired_gaps(batch, restatements))
    return log[-1][RUNS_UPTO], gaps


def _unrepaired_gaps(batch: Row, restatements: Sequence[Row]) -> Iterator[HopGap]:
    """Yield the gaps that a batch of format 5 left, unless a later restatement has closed them."""
    later_limits = [
        restatement[HOP_LIMIT]
        for restatement in restatements
        if restatement[BATCH_ID] >= batch[BATCH_ID]
    ]
    # The limit ended some paths after the batch's HOP. Only a higher limit repairs those.
    if batch[IS_CUT_OFF] and max(later_limits, default=0) <= batch[HOP]:
        yield HopGap(oldest_put(batch), batch[HOP])
    # Some of its messages came late, which any restatement repairs.
    if batch[STALE_FROM] and not later_limits:
        yield HopGap(to_epoch_micros(batch[STALE_FROM]), stored_hops=0)


def _scanned_progress(lake: Lake) -> tuple[int, list[HopGap]]:
    """Work out the last batch that was followed, and the gaps, from table `hops` itself.

    This is for formats 1 to 4, which have no log.
    """
    hops = lake.read_or_empty(HOPS.name)
    hop_lakes = list(later_hop_lakes(lake))
    gaps = [
        *_stale_gaps(hop_lakes),
        *_cut_off_or_stateless_gaps(lake, hops),
        *_open_path_gaps(hops, hop_lakes),
    ]
    runs_upto, unfollowed_from = _progress(lake, hops)
    return runs_upto, [*gaps, HopGap(unfollowed_from, stored_hops=0)]


def _stale_gaps(hop_lakes: Sequence[HopLake]) -> Iterator[HopGap]:
    """Yield a gap from each time at which a message reached a later hop after newer ones.

    The round robin then took the messages in the wrong order, so the hops from then on are stale.
    """
    for hop_lake in hop_lakes:
        for late in late_arrivals(hop_lake):
            yield HopGap(to_epoch_micros(late.since), stored_hops=0)


def _cut_off_or_stateless_gaps(lake: Lake, hops: DataFrame) -> Iterator[HopGap]:
    """Yield the gaps of paths that the hop limit cut off, and of routing states that are missing.

    If a queue manager has made a later hop but has no state for it, all hops count as missing.
    """
    states = _current_states(lake, ())  # These formats have no log.
    # CUT_OFF has the ends that a higher hop limit may change.
    is_cut_off = F.col(ENDS).isin([end.value for end in CUT_OFF])
    first_cut_off = F.min(F.when(is_cut_off, F.unix_micros(c.PUT_TIME)))
    for hop, qmgr, time in hops.groupBy(HOP, AT_QMGR).agg(first_cut_off).collect():
        if time is not None:
            yield HopGap(time, hop)
        if hop > 1 and (hop, qmgr) not in states:  # Format 1 kept it only in Spark's checkpoint.
            yield _ALL_MISSING


def _open_path_gaps(hops: DataFrame, hop_lakes: Sequence[HopLake]) -> Iterator[HopGap]:
    """Yield a gap if paths lack their next hop, and the rejected messages do not explain that."""
    open_paths = _open_paths(hops)
    open_count = open_paths.count()
    # A message that was rejected at a later hop leaves its path open, but nothing is missing.
    rejected_count = sum(hop_lake.count(REJECTED_MESSAGES.name) for hop_lake in hop_lakes)
    if open_count > rejected_count:
        yield HopGap(first_put_time(open_paths), stored_hops=0)


def _open_paths(hops: DataFrame) -> DataFrame:
    """Return the rows of `hops` whose message travels on, but has no row at the next hop."""
    following = hops.select(*_MESSAGE, (F.col(HOP) - 1).alias(HOP))
    # A null ENDS means that the path continues.
    return hops.where(F.col(ENDS).isNull()).join(following, [*_MESSAGE, HOP], "left_anti")


def _progress(lake: Lake, hops: DataFrame) -> tuple[int, int]:
    """Work out from table `hops` how far an old release's `clwl route --hops` had come.

    Return the last routing batch whose hops are stored, and the earliest put time of older messages
    that have none.
    """
    # The runs that had outcomes are checked by batch where possible.
    names = [c.RUN_ID, BATCH_ID, RESTATES, NEWEST_PUT_TIME, OUTCOMES.name]
    runs = lake.in_memory(RUNS.name, names=names).filter(pc.field(OUTCOMES.name) > 0)
    # Restated outcomes, and those that do not name their run, are checked by put time instead.
    is_checked_by_time = pc.field(RESTATES).is_valid() | pc.field(NEWEST_PUT_TIME).is_null()
    batches_checked_by_time = runs.filter(is_checked_by_time)[BATCH_ID].to_pylist()
    messages = _count_followed(lake, hops, runs.filter(~is_checked_by_time))
    last_followed, missing_from = _last_batch_and_first_missing(messages, hops)
    # A batch that was checked by time counts as followed, as `missing_from` covers what it lacks.
    return max([last_followed, *batches_checked_by_time]), missing_from


def _last_batch_and_first_missing(messages: DataFrame, hops: DataFrame) -> tuple[int, int]:
    """Return the last batch that has hops, and the first put time from which hops are missing.

    They are -1 and LAST if there is none. `messages` has a row for each message, with its batch and
    its numbers of outcomes (`routed`) and of first hops (`followed`).
    """
    # Users may have deleted the oldest hops, which must not look like hops that are missing.
    first_hop_time = first_put_time(hops)
    kept_from = FIRST if first_hop_time == LAST else first_hop_time
    time = F.unix_micros(c.PUT_TIME)
    batch = F.col(BATCH_ID)
    # A message was followed if each of its outcomes has a first hop. Only a message without a known
    # batch counts as missing here, because the last batch accounts for the others.
    is_followed = F.coalesce("followed", F.lit(0)) >= F.col("routed")
    is_missing = ~is_followed & batch.isNull() & (time >= kept_from)
    summary = messages.agg(F.max(F.when(is_followed, batch)), F.min(F.when(is_missing, time)))
    ((last_followed, missing_from),) = summary.collect()
    return (
        -1 if last_followed is None else last_followed,
        LAST if missing_from is None else missing_from,
    )


def _count_followed(lake: Lake, hops: DataFrame, runs: pa.Table) -> DataFrame:
    """Return a row per message, with its numbers of outcomes and of first rows in `hops`.

    These are the columns `routed` and `followed`. A message whose hops were never stored has fewer
    of the second. Its batch ID is null unless one of `runs` has routed it.
    """
    batches = frame_from_arrow(lake.spark, runs.select([c.RUN_ID, BATCH_ID]))
    outcomes = lake.read_or_empty(OUTCOMES.name).join(F.broadcast(batches), c.RUN_ID, "left")
    count = F.count(F.lit(1))
    batch = F.max(F.col(BATCH_ID)).alias(BATCH_ID)
    routed = outcomes.groupBy(*_MESSAGE).agg(count.alias("routed"), batch)
    followed = hops.where(F.col(HOP) == 1).groupBy(*_MESSAGE).agg(count.alias("followed"))
    return routed.join(followed, _MESSAGE, "left")
