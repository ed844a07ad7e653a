"""Merge the routing states that formats up to 5 kept for each hop, into one per queue manager.

This writes `saved_states`, `balance_history` and `router_memory`, in that order. It skips a queue
manager whose state is already merged, so it can be repeated after a kill.

A variable `log` has format 5's rows of `hop_batches`, and is empty for earlier formats. A state's
*span* describes the puts since the previous state: `after` is that state's highest put_seq,
`oldest` the earliest put time since then, and `newest` the latest ever. Times are in microseconds.
FIRST is before all times and also stands for an unknown one, and LAST is after all.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import pairwise
from typing import Final

import pyarrow as pa
from pyspark.sql import functions as F

from clwl_spark.lakehouse.migrations.format_11.old_tables import (
    BATCH_ID,
    HOP_SAVED_STATES,
    HOP_STATES,
    QUERY_ID,
    REPLACES,
    hop_batches,
    hop_lake_at,
    later_hop_lakes,
    log_of_format_5,
    merged_rows,
    old_rows,
)
from clwl_spark.lakehouse.migrations.upgrade import Upgrade, read_undeclared
from clwl_spark.lakehouse.runs.progress import require_no_losses, state_batch_id
from clwl_spark.lakehouse.runs.runs import detach_checkpoint, newest_run
from clwl_spark.lakehouse.runs.state import (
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
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import NO_TRANSACTION
from clwl_spark.lakehouse.store.time_ranges import micros_or
from clwl_spark.routing.arrow_rows import table_from_tuples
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
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import BALANCE_HISTORY, HOPS, ROUTER_MEMORY, SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR, HOP
from clwl_spark.tables.runs import OLDEST_PUT_TIME
from clwl_spark.tables.timestamps import DAY, FIRST, LAST

_QMGRS_AT_ONCE: Final = 32
"""The saved states of this many queue managers are in memory together."""
_Key = tuple[int, str]
"""A hop and a queue manager."""


def merge_states(upgrade: Upgrade) -> None:
    """Write the merged states of the queue managers that messages were forwarded to.

    Raises:
        LakeStateError: a table has lost a batch, or a state in `router_memory` is damaged.
    """
    lake = upgrade.lake
    batches = hop_batches(lake)
    last_run = newest_run(lake)
    if not batches or last_run is None or merged_rows(batches):
        return
    require_no_losses(lake, may_write=True)
    log = log_of_format_5(batches)
    later = later_states(lake, log)
    first_hop = states_in(current_state_rows(lake))
    qmgrs = _unmerged_receivers(first_hop, later)
    if not qmgrs:
        return
    lake.check_deletable([SAVED_STATES.name, BALANCE_HISTORY.name])
    # Spark's checkpoint has the unmerged states, so the next run must not use it.
    detach_checkpoint(lake, last_run)

    at_hop_1 = {(1, qmgr): state for qmgr, state in first_hop.items()}
    merged = _merge_saved_states(lake, log, qmgrs, {**later, **at_hop_1})
    if merged:
        lake.replace(BALANCE_HISTORY.name, history_rows(lake, merged), c.QMGR, merged)
        lake.merge(ROUTER_MEMORY.name, state_rows(lake, state_batch_id(lake), merged))
        upgrade.note(f"Merged the routing states of all hops for {len(merged):,} queue manager(s).")


def later_states(lake: Lake, log: Sequence[Row]) -> dict[_Key, bytes]:
    """Read the last state of each queue manager at each later hop."""
    if log:  # Only format 5 has one.
        rows = old_rows(lake, HOP_STATES)
        # The row of hop 1 has no state, and hop 0 has copies of merged ones.
        return {(row[HOP], row[c.QMGR]): row[PAYLOAD] for row in rows if row[HOP] > 1}
    states = {}
    for hop_lake in later_hop_lakes(lake):
        for qmgr, state in states_in(current_state_rows(hop_lake)).items():
            states[hop_lake.hop, qmgr] = state
    return states


def _is_merged(state: bytes, qmgr: str) -> bool:
    """Return whether a state already includes the messages forwarded to its queue manager."""
    return parse_state(state, qmgr).forwarded != Forwarded()


def _unmerged_receivers(first_hop: Mapping[str, bytes], later: Mapping[_Key, bytes]) -> list[str]:
    """Return the queue managers whose states at the later hops still have to be merged.

    `first_hop` has the current states. A killed migration may have merged some of those already.
    """
    receivers = sorted({qmgr for _, qmgr in later})
    return [
        qmgr for qmgr in receivers if qmgr not in first_hop or not _is_merged(first_hop[qmgr], qmgr)
    ]


def _merge_saved_states(
    lake: Lake, log: Sequence[Row], qmgrs: Sequence[str], current: Mapping[_Key, bytes]
) -> dict[str, bytes]:
    """Replace some queue managers' `saved_states` with merged ones.

    `current` has the last state of each (hop, queue manager), including hop 1.

    Returns:
        The newest merged state of each. It is not saved here, because it becomes the current one.
    """
    # A killed restatement may have replaced only some of the states from its start on.
    killed = [oldest_put(batch) for batch in lacking_batches(lake, log) if batch[REPLACES]]
    valid_until = min(killed, default=LAST)
    last_arrivals = cache(partial(_last_arrivals, lake))  # A query that is rarely needed.

    newest = {}
    for start in range(0, len(qmgrs), _QMGRS_AT_ONCE):
        group = qmgrs[start : start + _QMGRS_AT_ONCE]
        saved = _saved_states(lake, log, group)
        rows = []
        for qmgr in group:
            by_hop = _states_by_hop(qmgr, saved, current, valid_until, last_arrivals)
            states = list(_merge_days(qmgr, by_hop))
            rows += [_saved_row(qmgr, state, following) for state, following in pairwise(states)]
            if states:
                newest[qmgr] = states[-1]
        table = table_from_tuples(rows, lake.arrow_schema(SAVED_STATES.name))
        lake.replace(SAVED_STATES.name, table, c.QMGR, group)
    return newest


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
    for (hop, owner), state in current.items():
        if owner == qmgr and hop == 1:
            by_hop[hop] = _chain_of_states(saved[hop, qmgr], state, LAST)
        elif owner == qmgr:
            states = _chain_of_states(saved[hop, qmgr], state, valid_until)
            by_hop[hop] = _with_first_state_dated(states, qmgr, last_arrivals)
    return by_hop


def _saved_states(lake: Lake, log: Sequence[Row], qmgrs: Sequence[str]) -> dict[_Key, list[bytes]]:
    """Read the unmerged end-of-day states of some queue managers, at all hops.

    Those of hop 1 are about to be replaced, so they are first copied to `saved_states_hop1`.
    """
    first_hop = hop_lake_at(lake, 1)
    unmerged = [
        row
        for row in lake.in_memory(SAVED_STATES.name, c.QMGR, qmgrs).to_pylist()
        if not is_damaged(row[PAYLOAD]) and not _is_merged(row[PAYLOAD], row[c.QMGR])
    ]
    if unmerged:
        first_hop.create([SAVED_STATES])
        copies = pa.Table.from_pylist(unmerged, lake.arrow_schema(SAVED_STATES.name))
        first_hop.append(SAVED_STATES.name, copies)

    in_one_table = read_undeclared(lake, HOP_SAVED_STATES).where(F.col(c.QMGR).isin(qmgrs))
    rows = to_arrow(in_one_table).to_pylist()
    # Before format 5, each hop had its own table.
    for hop_lake in (first_hop, *(() if log else later_hop_lakes(lake))):
        of_hop = hop_lake.in_memory(SAVED_STATES.name, c.QMGR, qmgrs).to_pylist()
        rows += [{HOP: hop_lake.hop, **row} for row in of_hop]
    saved = defaultdict(list)
    for row in rows:
        if not is_damaged(row[PAYLOAD]):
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
    later_hops = lake.delta_tables.read_or_empty(HOPS.name).where(F.col(HOP) > 1)
    return dict(later_hops.groupBy(AT_QMGR).agg(F.unix_micros(F.max(c.PUT_TIME))).collect())


def _with_span(payload: bytes, span: Span) -> bytes:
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
    # A state belongs to the day of its newest put.
    days = {position.span.newest // DAY for chain in positions.values() for position in chain[1:]}
    for day in sorted(days):
        end_of_day = (day + 1) * DAY
        # Merge each hop's last state up to the end of this day.
        indexes = {hop: last_before(chain, end_of_day) for hop, chain in positions.items()}
        states = {hop: by_hop[hop][index - 1] for hop, index in indexes.items() if index}
        merged = merge_hop_states(qmgr, states)

        put_seq, span = _position(merged)
        oldest = min(
            earliest_after(chain[: indexes[hop] + 1], previous_indexes[hop])
            for hop, chain in positions.items()
        )
        yield _with_span(merged, Span(previous_put_seq, oldest, span.newest))
        previous_indexes = indexes
        previous_put_seq = put_seq


def _saved_row(qmgr: str, state: bytes, following: bytes) -> tuple[object, ...]:
    """Return the row of `saved_states` for a state. `following` is the next state."""
    put_seq, span = _position(state)
    # An unknown time is stored as null.
    oldest, newest = (None if time == FIRST else time for time in (span.oldest, span.newest))
    next_span = _position(following).span
    # The next put is no earlier than the next state's oldest put, or the start of its day.
    next_put = max(next_span.oldest, next_span.newest // DAY * DAY)
    return qmgr, put_seq, newest, span.after, oldest, next_put, state


def oldest_put(batch: Row) -> int:
    """Return the earliest put time in a row of `hop_batches`; FIRST if it has none."""
    return micros_or(batch[OLDEST_PUT_TIME], FIRST)


def lacking_batches(lake: Lake, log: Sequence[Row]) -> list[Row]:
    """Return the batches in format 5's `log` whose states or hops are not stored.

    Such a batch was killed, or a table has lost its commit.
    """
    if not log:
        return []
    # The only row of hop 1 in `hop_states` names the last finished batch.
    progress = [row[BATCH_ID] for row in old_rows(lake, HOP_STATES) if row[HOP] == 1]
    last_in_states = max(progress, default=-1)
    # Format 5 committed to `hops` under this application ID, with its batch ID as the version.
    writer = f"clwl-{log[-1][QUERY_ID]}-{HOPS.name}"
    last_in_hops = lake.newest_transaction(HOPS.name, writer)
    if last_in_hops == NO_TRANSACTION:  # Spark does not show transactions, and they can expire.
        last_in_hops = last_in_states if lake.delta_tables.count(HOPS.name) else -1
    return [batch for batch in log if batch[BATCH_ID] > min(last_in_states, last_in_hops)]
