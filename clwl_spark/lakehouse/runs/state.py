"""The stored routing state: the tables `router_memory` and `saved_states`.

`router_memory` has each queue manager's state after the last batch. Every engine starts a batch
from it and writes it last, so a lake can change its engine between batches, and can lose Spark's
checkpoint. A batch that is routed again starts from the same version of the table as before.

`saved_states` has each sender's state at the end of each day of its puts. A restatement starts from
there, so its cost does not depend on the lake's age. Each state records the `Span` of puts since
the previous one. Together with `router_memory` they form a chain per sender, which shows the put
times that follow any state without reading a message.

In a span, `after` is the previous state's highest put_seq, `oldest` the earliest put time since
then, and `newest` the latest ever. Times are in microseconds, and FIRST stands for an unknown one.
A chain starts with ORIGIN, the position before any put. A run's `memory_version` is the version of
`router_memory` that its batch starts from.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.runs.run_record import Run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.periods import Period
from clwl_spark.routing.arrow_rows import as_tuples, table_from_tuples
from clwl_spark.routing.options import NO_OPERATOR
from clwl_spark.routing.state import (
    NO_PUT_SEQ,
    SENDER_STATE_VERSION,
    RoutingState,
    Span,
    chosen_channels,
    history_table,
    is_damaged,
    parse_state,
    read_state_position,
    serialize_state,
    unpack_bucket_state,
    without_bindings,
)
from clwl_spark.routing.state import VERSION as STATE_VERSION
from clwl_spark.spark.conf import capabilities
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import BALANCE_HISTORY, ROUTER_MEMORY, RUNS, SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import AFTER_SEQ, FIRST_PUT_TIME
from clwl_spark.tables.timestamps import DAY, FIRST, LAST

VERSION: Final = "version"
PAYLOAD: Final = "payload"
_BATCH: Final = "batch_id"
_DRIVER_BYTES: Final = 2**27


def fits_on_driver(size: int) -> bool:
    """Return whether Spark's driver may hold this many bytes of routing state."""
    return size <= _DRIVER_BYTES


def has_large_state(lake: Lake) -> bool:
    """Return whether the current routing state must stay in Spark's tasks."""
    # The embedded engine runs no Spark jobs, and has no driver to protect.
    return capabilities(lake.spark).runs_jobs and not fits_on_driver(_state_bytes(lake))


def _state_bytes(lake: Lake) -> int:
    """Return the routing state's size from the cheapest source: footers, memory, or a Spark job."""
    files = lake.dataset(ROUTER_MEMORY.name)
    if files is not None:
        fragments = files.get_fragments()
        groups = (group for file in fragments for group in getattr(file, "row_groups", ()))
        return sum(group.total_byte_size for group in groups)
    rows = lake.few_in_memory(ROUTER_MEMORY.name)
    if rows is not None:
        return int(rows[PAYLOAD].nbytes)
    ((size,),) = lake.read(ROUTER_MEMORY.name).agg(F.sum(F.length(PAYLOAD))).collect()
    return size or 0


def state_frame_before(lake: Lake, run: Run) -> DataFrame:
    """Return the senders' routing states from before a run's batch, as a DataFrame."""
    # A run without a stateful operator may have a state that is too large for the driver, so its
    # rows stay in Spark. Any other run's state can be read directly.
    if run.operator == NO_OPERATOR:
        frame = lake.frame_as_of(ROUTER_MEMORY.name, run.memory_version)
        _require_current_format(to_arrow(frame.select(VERSION)))
        return frame
    rows = lake.rows_as_of(ROUTER_MEMORY.name, run.memory_version)
    return rows if isinstance(rows, DataFrame) else frame_from_arrow(lake.spark, rows)


def has_state_before(lake: Lake, run: Run) -> bool:
    """Return whether any queue manager has routing state before the run's batch."""
    rows = lake.rows_as_of(ROUTER_MEMORY.name, run.memory_version)
    return not rows.isEmpty() if isinstance(rows, DataFrame) else rows.num_rows > 0


def states_before(lake: Lake, run: Run) -> dict[str, bytes]:
    """Return each queue manager's serialized routing state from before a run's batch."""
    return states_in(state_rows_before(lake, run))


def state_rows_before(lake: Lake, run: Run) -> pa.Table:
    """Return the senders' routing states from before a run's batch, as an Arrow table."""
    return _state_rows_as_of(lake, run.memory_version)


def _state_rows_as_of(lake: Lake, version: int) -> pa.Table:
    """Read a version of `router_memory` into Arrow, through Spark if delta-rs cannot read it."""
    rows = lake.rows_as_of(ROUTER_MEMORY.name, version)
    return to_arrow(rows) if isinstance(rows, DataFrame) else rows


def current_state_rows(lake: Lake) -> pa.Table:
    """Read the senders' current routing states as an Arrow table; raise for an unknown format."""
    table = lake.in_memory(ROUTER_MEMORY.name)
    _require_current_format(table)
    return table


def damaged_states(lake: Lake) -> dict[int, set[str]]:
    """Return the queue managers whose routing state is damaged, by the batch that wrote it."""
    damaged: dict[int, set[str]] = defaultdict(set)
    for row in current_state_rows(lake).to_pylist():
        if is_damaged(row[PAYLOAD]):
            damaged[row[_BATCH]].add(row[c.QMGR])
    return dict(sorted(damaged.items()))


def states_in(table: pa.Table) -> dict[str, bytes]:
    """Map queue managers to the serialized routing states in rows; raise for an unknown format."""
    _require_current_format(table)
    return dict(zip(table[c.QMGR].to_pylist(), table[PAYLOAD].to_pylist(), strict=True))


def _require_current_format(table: pa.Table) -> None:
    """Raise if any of these rows of `router_memory` has a state that this release cannot parse."""
    other_versions = set(table[VERSION].to_pylist()) - {SENDER_STATE_VERSION}
    if other_versions:
        raise LakeStateError(
            f"the saved routing state (table {ROUTER_MEMORY.name}) is in format version "
            f"{min(other_versions)}, but this release of clwl uses version "
            f"{SENDER_STATE_VERSION}. Use the clwl release that routed the lake"
        )


def state_rows(lake: Lake, batch_id: int, states: Mapping[str, bytes]) -> pa.Table:
    """Build rows for table `router_memory` from serialized routing states, sorted by sender."""
    return _build_state_rows(batch_id, states).cast(lake.arrow_schema(ROUTER_MEMORY.name))


def _build_state_rows(batch_id: int, states: Mapping[str, bytes]) -> pa.Table:
    rows = [(qmgr, batch_id, SENDER_STATE_VERSION, states[qmgr]) for qmgr in sorted(states)]
    return table_from_tuples(rows, ROUTER_MEMORY.arrow(ROUTER_MEMORY.names))


def history_rows(lake: Lake, states: Mapping[str, bytes]) -> pa.Table:
    """Extract each channel's round-robin counters from routing states, for `balance_history`."""
    schema = lake.arrow_schema(BALANCE_HISTORY.name)
    tables = [schema.empty_table()]
    for qmgr, payload in states.items():
        channels = chosen_channels(parse_state(payload, qmgr))
        tables.append(history_table(qmgr, channels).cast(schema))
    return pa.concat_tables(tables)


def unpack_state_batches(
    batch_id: int, batches: Iterator[pa.RecordBatch]
) -> Iterator[pa.RecordBatch]:
    """Turn Arrow batches of packed routing states into a `router_memory` row per sender."""
    for batch in batches:
        for data in batch.column(0):
            # This version of the state does not need the group's name, so it is left blank.
            states = unpack_bucket_state("", STATE_VERSION, data.as_py())
            yield from _build_state_rows(batch_id, states).to_batches()


POSITION_COLUMNS: Final = (c.PUT_SEQ, AFTER_SEQ, FIRST_PUT_TIME, c.PUT_TIME)


class Position(NamedTuple):
    """A sender's state: its highest put_seq, and the puts since the previous state."""

    put_seq: int
    span: Span


ORIGIN: Final = Position(NO_PUT_SEQ, Span())
"""Before a sender's first put."""
Chain = Sequence[Position]
"""A sender's states in order, from ORIGIN to the current one."""


def state_chains(lake: Lake, current: Mapping[str, bytes] | None = None) -> dict[str, Chain]:
    """Return each sender's chain: the positions of its saved states and its current one, in order.

    `current` has the serialized current states, if the caller has read them.
    """
    rows = lake.in_memory(SAVED_STATES.name, names=(c.QMGR, *POSITION_COLUMNS))
    columns = [_as_numbers(rows[name]) for name in POSITION_COLUMNS]
    saved: dict[str, set[Position]] = defaultdict(set)
    for qmgr, put_seq, *span in zip(rows[c.QMGR].to_pylist(), *columns, strict=True):
        saved[qmgr].add(Position(put_seq, Span(*span)))
    chains: dict[str, Chain] = {}
    for qmgr, payload in (_brief_states(lake) if current is None else current).items():
        now = Position(*read_state_position(payload, qmgr))
        # A sender that is at ORIGIN has routed nothing, so none of its saved states applies.
        chains[qmgr] = [ORIGIN] if now == ORIGIN else _link_states(saved[qmgr], now)
    return chains


def _brief_states(lake: Lake) -> dict[str, bytes]:
    """Return the current serialized states, for a caller that does not need their bindings.

    If the states are too large for the driver, Spark's tasks remove the bindings first.
    """
    if not has_large_state(lake):
        return states_in(current_state_rows(lake))

    def shorten(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            payloads = [without_bindings(payload, qmgr) for payload, qmgr, _ in as_tuples(batch)]
            payload_field = batch.field(0)
            yield batch.set_column(0, payload_field, pa.array(payloads, payload_field.type))

    rows = lake.read(ROUTER_MEMORY.name).select(PAYLOAD, c.QMGR, VERSION)
    return states_in(to_arrow(rows.mapInArrow(shorten, rows.schema)))


def _as_numbers(column: pa.ChunkedArray) -> list[int]:
    """Return a column of put_seq or times as integers, with FIRST for null."""
    numbers: list[int] = column.cast(pa.int64()).fill_null(FIRST).to_pylist()
    return numbers


def _link_states(saved: Iterable[Position], now: Position) -> Chain:
    """Return a sender's chain: ORIGIN, its `saved` states in order, and the current one, `now`.

    Each state's `span.after` is the put_seq of its predecessor, so the chain is built backwards. A
    saved state is left out if a later one covers the same puts.
    """
    chain = [now]
    newest_first = sorted(
        saved, key=lambda state: (state.put_seq, state.span.newest, state.span), reverse=True
    )
    for state in newest_first:
        later = chain[-1]
        # A state is also earlier if it has the same put_seq on an earlier day. That happens when a
        # queue manager only forwards messages.
        is_earlier = (
            state.put_seq < later.put_seq or state.span.newest // DAY < later.span.newest // DAY
        )
        # A put_seq above `after` lies within the later state's span, which has superseded it.
        if is_earlier and state.put_seq <= later.span.after:
            chain.append(state)
    return [ORIGIN, *reversed(chain)]


def last_before(chain: Chain, time: int, put_seq: int | None = None) -> int:
    """Return the index of a sender's last state before `time`, and before `put_seq` if given.

    It is 0, the index of ORIGIN, if there is none.
    """
    earlier = (
        index
        for index, state in enumerate(chain)
        if state.span.newest < time and (put_seq is None or state.put_seq < put_seq)
    )
    return max(earlier, default=0)


def earliest_after(chain: Chain, at: int) -> int:
    """Return the earliest put time that a sender routed after its state `chain[at]`.

    The result is LAST if it routed nothing since, and FIRST if that time is unknown.
    """
    earliest = LAST
    for state, following in pairwise(chain[at:]):
        # If a state between the two is missing, nothing is known about the puts that it covered.
        is_linked = following.span.after == state.put_seq
        earliest = min(earliest, following.span.oldest if is_linked else FIRST)
    return earliest


def states_at(lake: Lake, positions: Mapping[str, Position]) -> dict[str, bytes]:
    """Read the routing state that each queue manager saved at a position of its chain."""
    # ORIGIN is an empty state. Any other position is identified by its put_seq and newest time.
    states = {}
    wanted = set()
    for qmgr, position in positions.items():
        if position == ORIGIN:
            states[qmgr] = serialize_state(RoutingState())
        else:
            wanted.add((qmgr, position.put_seq, position.span.newest))
    if not wanted:
        return states

    put_seqs = sorted({put_seq for _, put_seq, _ in wanted})
    names = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, PAYLOAD)
    rows = lake.in_memory(SAVED_STATES.name, c.PUT_SEQ, put_seqs, names=names)
    put_times = _as_numbers(rows[c.PUT_TIME])
    keys = zip(rows[c.QMGR].to_pylist(), rows[c.PUT_SEQ].to_pylist(), put_times, strict=True)
    for (qmgr, put_seq, put_time), cell in zip(keys, rows[PAYLOAD], strict=True):
        if (qmgr, put_seq, put_time) not in wanted:
            continue
        payload = cell.as_py()
        other_payload = states.setdefault(qmgr, payload)
        # Two states can have the same position, because late forwarded puts change neither its
        # put_seq nor its time. The later one has counted more forwarded puts.
        if other_payload != payload:
            states[qmgr] = max(payload, other_payload, key=_forwarded_arrivals)
    return states


def _forwarded_arrivals(payload: bytes) -> int:
    """Return how many forwarded puts a state includes. The later of two states has more."""
    return parse_state(payload).forwarded.arrivals


def initial_states(lake: Lake) -> dict[str, bytes]:
    """Return the routing states that were imported before the lake's first batch, if any."""
    versions = lake.in_memory(RUNS.name, _BATCH, [0])["memory_version"].to_pylist()
    if not any(versions):  # At version 0 the table is still empty.
        return {}
    return states_in(_state_rows_as_of(lake, versions[0]))


def starting_states(lake: Lake, run: Run) -> dict[str, bytes]:
    """Return each queue manager's serialized round-robin state at the start of a routing run.

    If the run routes past messages again, that is the state from before them.
    """
    current = states_before(lake, run)
    if run.restates is None:
        return current
    return current | _states_before_period(lake, run.restates, current)


def _states_before_period(
    lake: Lake, period: Period, current: Mapping[str, bytes]
) -> dict[str, bytes]:
    """Return the routing state saved before a put-time range, for each sender with puts in it."""
    # The period is all time, so each sender starts empty, or from its imported state.
    if period.since is None:
        return states_at(lake, dict.fromkeys(current, ORIGIN)) | initial_states(lake)

    # `stragglers` lists the senders that routed a put dated before the period among later ones.
    # All of such a sender's puts after the listed put_seq are routed again, so its state must be
    # from before those too.
    first_put_seqs = {qmgr: put_seq + 1 for qmgr, put_seq in period.stragglers}
    positions = {}
    for qmgr, chain in state_chains(lake, current).items():
        index = last_before(chain, period.since, first_put_seqs.get(qmgr))
        has_puts_in_period = index < len(chain) - 1
        if has_puts_in_period:
            positions[qmgr] = chain[index]
    return states_at(lake, positions)
