"""The table `saved_states`: each sender's routing state at the end of each day of its puts.

A restatement starts from these states, so its cost does not depend on the lake's age. Each state
records the `Span` of puts since the previous one. Together with `router_memory` they form a chain
per sender, which shows the put times that follow any state without reading a message.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.periods import Period
from clwl_spark.pipeline.ledger.run_record import Run
from clwl_spark.pipeline.state.memory_table import (
    PAYLOAD,
    current_rows,
    memories_as_of,
    memories_before,
    memories_in,
)
from clwl_spark.routing.state.history import NO_PUT_SEQ, Memory, Span, position_of, to_bytes
from clwl_spark.tables import RUNS, SAVED_STATES
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import FIRST, LAST
from clwl_spark.tables.runs import AFTER_SEQ, FIRST_PUT_TIME

POSITION_COLUMNS: Final = (c.PUT_SEQ, AFTER_SEQ, FIRST_PUT_TIME, c.PUT_TIME)


class Position(NamedTuple):
    """A sender's state: its highest put_seq, and the puts since the previous state."""

    put_seq: int
    span: Span


ORIGIN: Final = Position(NO_PUT_SEQ, Span())
"""Before a sender's first put."""
Chain = Sequence[Position]
"""A sender's states in order, from ORIGIN to the current one."""


def chains(lake: Lake, current: Mapping[str, bytes] | None = None) -> dict[str, Chain]:
    """Return the chain of each sender. `current` defaults to the table `router_memory`."""
    rows = lake.in_memory(SAVED_STATES.name, names=(c.QMGR, *POSITION_COLUMNS))
    return chains_of(rows, memories_in(current_rows(lake)) if current is None else current)


def chains_of(rows: pa.Table, current: Mapping[str, bytes]) -> dict[str, Chain]:
    """Return the chain of each sender, given its saved rows and its current state."""
    numbers = (rows[x].cast(pa.int64()).fill_null(FIRST).to_pylist() for x in POSITION_COLUMNS)
    saved: dict[str, set[Position]] = defaultdict(set)
    for qmgr, put_seq, *span in zip(rows[c.QMGR].to_pylist(), *numbers, strict=True):
        saved[qmgr].add(Position(put_seq, Span(*span)))
    found: dict[str, Chain] = {}
    for qmgr, payload in current.items():
        now = Position(*position_of(payload, qmgr))
        found[qmgr] = [ORIGIN] if now.put_seq == NO_PUT_SEQ else _chain(saved[qmgr], now)
    return found


def _chain(saved: Iterable[Position], now: Position) -> Chain:
    """Follow the links back. A restatement can reopen a day, which supersedes its saved state."""
    chain = [now]
    for state in sorted(saved, reverse=True):
        if state.put_seq <= chain[-1].span.after:
            chain.append(state)
    return [ORIGIN, *reversed(chain)]


def last_before(chain: Chain, time: int, put_seq: int | None = None) -> int:
    """Return the index of the last state with only puts before a time, and below a put_seq."""
    fitting = (
        at
        for at, x in enumerate(chain)
        if x.span.newest < time and (put_seq is None or x.put_seq < put_seq)
    )
    return max(fitting, default=0)


def earliest_after(chain: Chain, at: int) -> int:
    """Return the earliest put_time routed after a state: LAST if none was, FIRST if unknown."""
    times = (y.span.oldest if y.span.after == x.put_seq else FIRST for x, y in pairwise(chain[at:]))
    return min(times, default=LAST)


def states_at(lake: Lake, positions: Iterable[tuple[str, int]]) -> dict[str, bytes]:
    """Read the saved states with these (qmgr, put_seq)."""
    wanted = set(positions)
    states = dict.fromkeys((x for x, y in wanted if y == NO_PUT_SEQ), to_bytes(Memory()))
    if put_seqs := sorted({x for _, x in wanted} - {NO_PUT_SEQ}):
        names = (c.QMGR, c.PUT_SEQ, PAYLOAD)
        rows = lake.in_memory(SAVED_STATES.name, c.PUT_SEQ, put_seqs, names=names).to_pylist()
        states |= {x[c.QMGR]: x[PAYLOAD] for x in rows if (x[c.QMGR], x[c.PUT_SEQ]) in wanted}
    return states


def initial_states(lake: Lake) -> dict[str, bytes]:
    """Return the states that were imported before the lake's first batch."""
    first = lake.in_memory(RUNS.name, "batch_id", [0], names=["memory_version"])[0].to_pylist()
    return memories_as_of(lake, first[0]) if any(first) else {}


def starting_states(lake: Lake, run: Run) -> dict[str, bytes]:
    """Return each sender's state before a batch: the current one, unless the batch restates."""
    current = memories_before(lake, run)
    return current if run.restates is None else current | _rewound(lake, run.restates, current)


def _rewound(lake: Lake, period: Period, current: Mapping[str, bytes]) -> dict[str, bytes]:
    if period.since is None:
        return states_at(lake, ((x, NO_PUT_SEQ) for x in current)) | initial_states(lake)
    stragglers, positions = dict(period.stragglers), []
    for qmgr, chain in chains(lake, current).items():
        put_seq = stragglers.get(qmgr, chain[last_before(chain, period.since)].put_seq)
        if put_seq != chain[-1].put_seq:
            positions.append((qmgr, put_seq))
    return states_at(lake, positions)
