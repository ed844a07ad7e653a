"""The batches and the routing state of later hops.

A batch of `route --hops` takes the outcomes of a range of runs. It writes `hop_batches` first, then
`hops` with its number as the transaction, and `hop_states` last. A batch that was killed is
therefore routed again from the same state, and nothing is written twice.

Each hop has its own history on a queue manager. Messages that pass through therefore never change
the choices for messages that applications put there, whenever either is routed.
"""

import uuid
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Final, Self

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import DamagedMemoryError
from clwl_spark.pipeline.ledger.runs import lake_busy_error
from clwl_spark.pipeline.ledger.staleness import StaleCause
from clwl_spark.pipeline.state import (
    PAYLOAD,
    POSITION_COLUMNS,
    Chain,
    build_chains,
    last_before,
    unpack_states,
)
from clwl_spark.routing.blocks import KIND, KIND_REJECTS, from_ipc
from clwl_spark.routing.output import (
    DATA,
    KIND_HISTORY,
    KIND_SAVED,
    KIND_STATE,
    TIMES,
    parse_figures,
)
from clwl_spark.routing.state import (
    NO_PUT_SEQ,
    SENDER_STATE,
    RoutingState,
    is_damaged,
    read_state_position,
    serialize_state,
)
from clwl_spark.routing.state_frames import PER_BATCH
from clwl_spark.routing.transform import FIGURES
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.store.periods import Period
from clwl_spark.store.protocol import Transaction
from clwl_spark.tables import HOP_BATCHES, HOP_SAVED_STATES, HOP_STATES, HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.hops import AT_QMGR, AT_SEQ, BATCH_ID, HOP
from clwl_spark.tables.runs import OLDEST_PUT_TIME, STALE_FROM
from clwl_spark.tables.timestamps import FIRST, LAST, from_epoch_micros, to_epoch_micros

_CLAIMS: Final = "clwl-hop-claims"


@dataclass(frozen=True, slots=True)
class HopBatch:
    """A batch of first-hop outcomes that are followed together.

    Attributes:
        query_id: names the sequence of batches in Delta transactions.
        runs_after: the last batch of `runs` that was followed before; None = none.
        runs_upto: the last one that this batch includes.
        oldest: none of its puts is earlier, in microseconds.
        replaces: it follows all puts from `oldest` on again, and replaces their hops.
    """

    batch_id: int
    query_id: str
    hop_limit: int
    runs_after: int | None
    runs_upto: int
    oldest: int = FIRST
    replaces: bool = False

    @property
    def period(self) -> Period:
        """The open-ended put-time range that starts at the oldest message of this batch."""
        return Period(None if self.oldest == FIRST else self.oldest)

    def once(self, table: str) -> Transaction:
        """Return the Delta transaction ID that makes the batch's write to a table idempotent."""
        return Transaction(f"clwl-{self.query_id}-{table}", self.batch_id)


@dataclass(slots=True)
class HopNote:
    """What later batches need to know about one hop of a batch.

    Attributes:
        is_cut_off: some paths continue beyond the hop limit.
        stale_from: the earliest put_time that arrived after a newer one; LAST = none.
    """

    is_cut_off: bool = False
    stale_from: int = LAST


@dataclass(frozen=True, slots=True)
class HopLog:
    """The rows of `hop_batches`, including those of lake format 4 and earlier."""

    rows: pa.Table = field(repr=False)

    @classmethod
    def of(cls, lake: Lake) -> Self:
        """Read the progress log of `clwl route --hops`; it is empty if its table is missing."""
        return cls(lake.in_memory(HOP_BATCHES.name))

    @property
    def depth(self) -> int:
        """The highest hop number that any message has reached; 0 if `--hops` was never used."""
        return pc.max(self.rows[j.HOP]).as_py() or 0

    @property
    def limit(self) -> int:
        """The highest `--hops` limit with which the lake was ever routed."""
        return max(self.depth, pc.max(self.rows[j.HOP_LIMIT]).as_py() or 0)

    @property
    def last(self) -> HopBatch | None:
        """The newest batch of `route --hops`; None if there is none in the current format."""
        return next(iter(self.after(self._newest_batch_id - 1)), None)

    @property
    def _newest_batch_id(self) -> int:
        """The highest batch ID in the progress log of `route --hops`; -1 if it is empty."""
        newest = pc.max(self.rows[j.BATCH_ID]).as_py()
        return -1 if newest is None else int(newest)

    def after(self, batch_id: int) -> list[HopBatch]:
        """Return the batches of `route --hops` with an ID above `batch_id`, in order."""
        is_later = (pc.field(j.BATCH_ID) > batch_id) & pc.field(j.RUNS_UPTO).is_valid()
        rows = self.rows.filter(is_later & (pc.field(j.HOP) == 1)).sort_by(j.BATCH_ID)
        return [*map(_batch_from_row, rows.to_pylist())]

    def next_ids(self, lake: Lake) -> tuple[int, str]:
        """Return the `batch_id` and `query_id` for the next batch of `route --hops`."""
        batch_id, last = self._newest_batch_id + 1, self.last
        # Transactions outlive a RESTORE, and Delta would then skip the write.
        if last is None or written_upto(lake, last) >= batch_id:
            return batch_id, uuid.uuid4().hex
        return batch_id, last.query_id

    def cut_off_from(self, hop_limit: int) -> int:
        """Return the put time from which a lower `--hops` limit left message paths unfinished.

        It is in microseconds, and LAST if routing with `hop_limit` would extend no path.
        """
        rows, oldest = self.rows, LAST
        is_relevant = pc.field(j.IS_CUT_OFF) & (pc.field(j.HOP) < hop_limit)
        for row in rows.filter(is_relevant).to_pylist():
            is_later = pc.field(j.BATCH_ID) > row[j.BATCH_ID]
            further = is_later & pc.field(j.REPLACES) & (pc.field(j.HOP_LIMIT) > row[j.HOP])
            if not rows.filter(further).num_rows:
                oldest = min(oldest, _batch_from_row(row).oldest)
        return oldest

    def late_arrivals(self) -> list[StaleCause]:
        """Return, one per day, the put times at which messages reached a later hop out of order.

        Each is a reason to route the messages from that time on again.
        """
        replaced = pc.max(self.rows.filter(pc.field(j.REPLACES))[j.BATCH_ID]).as_py()
        rows = self.rows if replaced is None else self.rows.filter(pc.field(j.BATCH_ID) > replaced)
        times = sorted(rows[STALE_FROM].drop_null().to_pylist(), reverse=True)
        # One for each day, because a cause before the horizon must not hide later ones.
        by_day = {x.date(): x for x in times}.values()
        return [StaleCause(x, "messages reached a later hop after newer ones") for x in by_day]


def followed_hops(lake: Lake) -> tuple[int, int]:
    """Return the most hops that any message was routed, and the highest `--hops` limit used.

    Both are 0 if `clwl route --hops` has never run.
    """
    log = HopLog.of(lake)
    return log.depth, log.limit


def written_upto(lake: Lake, batch: HopBatch) -> int:
    """Return the ID of the newest `route --hops` batch that table `hops` has committed.

    It is read from the Delta transactions with this batch's `query_id`.
    """
    return lake.newest_transaction(HOPS.name, batch.once(HOPS.name).application)


def claim_hop_batch(lake: Lake, batch: HopBatch, notes: Sequence[HopNote]) -> None:
    """Record a batch of later hops in `hop_batches`; raise if another run got there first."""
    common = {
        j.BATCH_ID: batch.batch_id,
        j.QUERY_ID: batch.query_id,
        j.HOP_LIMIT: batch.hop_limit,
        j.RUNS_AFTER: batch.runs_after,
        j.RUNS_UPTO: batch.runs_upto,
        OLDEST_PUT_TIME: None if batch.oldest == FIRST else from_epoch_micros(batch.oldest),
        j.REPLACES: batch.replaces,
    }
    rows = [
        {
            **common,
            j.HOP: hop,
            j.IS_CUT_OFF: x.is_cut_off,
            STALE_FROM: None if x.stale_from == LAST else from_epoch_micros(x.stale_from),
        }
        for hop, x in enumerate(notes, 1)
    ]
    table = HOP_BATCHES.name
    if not HopLog.of(lake).after(batch.batch_id - 1):
        once = Transaction(
            _CLAIMS, max(batch.batch_id, lake.newest_transaction(table, _CLAIMS) + 1)
        )
        lake.append(table, pa.Table.from_pylist(rows, lake.arrow_schema(table)), once)
    if HopLog.of(lake).after(batch.batch_id - 1) != [batch]:
        raise lake_busy_error(lake)


def _batch_from_row(row: Mapping[str, Any]) -> HopBatch:
    """Rebuild the description of a `route --hops` batch from its row of `hop_batches`."""
    names = (j.BATCH_ID, j.QUERY_ID, j.HOP_LIMIT, j.RUNS_AFTER, j.RUNS_UPTO)
    oldest = FIRST if row[OLDEST_PUT_TIME] is None else to_epoch_micros(row[OLDEST_PUT_TIME])
    return HopBatch(**{x: row[x] for x in names}, oldest=oldest, replaces=row[j.REPLACES])


Key = tuple[int, str]
"""A hop and a queue manager."""
_PROGRESS: Final[Key] = (1, "")
"""The row that names the last finished batch. It is committed together with the states."""


def finished_batch(lake: Lake) -> int:
    """Return the ID of the last `route --hops` batch that was fully written; -1 if none."""
    rows = lake.in_memory(HOP_STATES.name, HOP, [_PROGRESS[0]], names=[HOP, BATCH_ID])
    return max(rows[BATCH_ID].to_pylist(), default=-1)


def current_states(lake: Lake) -> dict[Key, bytes]:
    """Read each queue manager's serialized round-robin state for forwarded messages, by hop."""
    rows = lake.in_memory(HOP_STATES.name).filter(pc.field(HOP) > 1).to_pylist()
    return {(x[HOP], x[c.QMGR]): x[PAYLOAD] or b"" for x in rows}


def write_states(lake: Lake, batch_id: int, states: Mapping[Key, bytes]) -> None:
    """Merge routing states into `hop_states`, which also marks the hop batch as finished."""
    rows = [(*x, batch_id, y) for x, y in sorted(states.items())]
    lake.merge(
        HOP_STATES.name, lake.arrow_rows(HOP_STATES.name, [(*_PROGRESS, batch_id, None), *rows])
    )


def with_hop(saved: pa.Table, hop: int) -> pa.Table:
    """Add the hop number to saved routing states, as table `hop_saved_states` needs it."""
    rows = saved.add_column(0, HOP, pa.repeat(hop, saved.num_rows))
    return rows.cast(HOP_SAVED_STATES.arrow(HOP_SAVED_STATES.names))


class StateHistory:
    """The saved states from which later hops can be routed again, by hop and queue manager.

    `latest` has the last state of each of the `chains`.
    """

    def __init__(self, lake: Lake) -> None:
        """Read the positions. A state that is lost or damaged gives way to the last saved one."""
        self._lake = lake
        current = current_states(lake)
        self._keys = {*current}
        self.latest = {x: y for x, y in current.items() if not is_damaged(y)}
        saved = lake.in_memory(HOP_SAVED_STATES.name, names=(HOP, c.QMGR, *POSITION_COLUMNS))
        highest = saved.group_by([HOP, c.QMGR]).aggregate([(c.PUT_SEQ, "max")]).to_pylist()
        newer = {}
        for row in highest:
            key, put_seq = (row[HOP], row[c.QMGR]), row[f"{c.PUT_SEQ}_max"]
            if key not in self.latest or read_state_position(self.latest[key])[0] < put_seq:
                newer[key] = put_seq
        self.latest |= self._read_saved(newer)
        self.chains: dict[Key, Chain] = {}
        for hop, states in _group_by_hop(self.latest).items():
            found = build_chains(saved.filter(pc.field(HOP) == hop), states)
            self.chains |= {(hop, x): y for x, y in found.items()}

    def before(self, time: int) -> dict[Key, bytes]:
        """Return the last routing state before a put time for each (hop, queue manager)."""
        return self.at({x: last_before(y, time) for x, y in self.chains.items()})

    def at(self, positions: Mapping[Key, int]) -> dict[Key, bytes]:
        """Return each (hop, queue manager)'s round-robin state at the given index of its history.

        Those without an index get an empty state.
        """
        states, put_seqs = (
            dict.fromkeys({*self._keys, *self.chains}, serialize_state(RoutingState())),
            {},
        )
        for key, at in positions.items():
            chain = self.chains[key]
            if at == len(chain) - 1:
                states[key] = self.latest[key]
            elif at:
                put_seqs[key] = chain[at].put_seq
        return states | self._read_saved(put_seqs)

    def _read_saved(self, put_seqs: Mapping[Key, int]) -> dict[Key, bytes]:
        """Read the round-robin state that each (hop, queue manager) saved at a given put_seq."""
        if not put_seqs:
            return {}
        names, values = (HOP, c.QMGR, c.PUT_SEQ, PAYLOAD), sorted({*put_seqs.values()})
        rows = self._lake.in_memory(HOP_SAVED_STATES.name, c.PUT_SEQ, values, names=names)
        keyed = (((x[HOP], x[c.QMGR]), x) for x in rows.to_pylist())
        return {key: x[PAYLOAD] for key, x in keyed if put_seqs.get(key) == x[c.PUT_SEQ]}


@dataclass(slots=True)
class BatchState:
    """The `HopState` of a lake's batch.

    Attributes:
        start: the states before the batch.
        saved: its rows for `hop_saved_states`.
        stale_from: by hop, the earliest put_time that arrived after a newer one.
        rejecting: the hops that have rejected messages.
    """

    lake: Lake
    batch: HopBatch
    start: Mapping[Key, bytes]
    changed: dict[Key, bytes] = field(default_factory=dict)
    saved: list[pa.Table] = field(default_factory=list)
    stale_from: dict[int, int] = field(default_factory=dict)
    rejecting: set[int] = field(default_factory=set)
    is_used: ClassVar[bool] = True

    def last_arrival(self, hop: int) -> int:
        """Return the number after which this batch's messages are numbered as they reach a hop."""
        if not self.batch.replaces:
            return self.batch.batch_id * PER_BATCH
        kept = (read_state_position(x)[0] for x in _group_by_hop(self.start)[hop].values())
        return max((x for x in kept if x != NO_PUT_SEQ), default=0)

    def sender_states(self, hop: int) -> DataFrame:
        """Return each queue manager's starting routing state at a hop; raise if damaged."""
        states = _group_by_hop(self.start)[hop]
        if damaged := sorted(x for x, y in states.items() if is_damaged(y)):
            raise DamagedMemoryError(
                f"the saved routing state of {damaged[0]} at hop {hop} is damaged (table "
                f"{HOP_STATES.name}). Run `clwl state repair` to recreate it. If the lake is in a "
                "catalog, RESTORE that table to an intact version instead"
            )
        return frame_from_rows(
            self.lake.spark, states.items(), f"{c.QMGR} string, {SENDER_STATE} binary"
        )

    def update(self, hop: int, blocks: DataFrame) -> None:
        """Note in this object the round-robin states that routing one hop has produced.

        Also note whether the hop rejected messages, and the earliest that came out of order.
        """
        state_blocks = blocks.where(
            F.col(KIND).isin(KIND_STATE, KIND_SAVED, KIND_HISTORY, KIND_REJECTS)
        )
        for block in to_arrow(state_blocks.select(KIND, DATA, FIGURES)).to_pylist():
            if block[KIND] == KIND_STATE:
                self.changed |= {(hop, x): y for x, y in unpack_states(block[DATA]).items()}
            elif block[KIND] == KIND_SAVED:
                self.saved.append(with_hop(from_ipc(block[DATA]), hop))
            elif block[KIND] == KIND_REJECTS:
                self.rejecting.add(hop)
            elif not self.batch.replaces:
                _, _, backdated, _ = parse_figures(block[FIGURES])[TIMES]
                self.stale_from[hop] = min(backdated, self.stale_from.get(hop, LAST))

    def write_saved(self) -> None:
        """Write the batch's end-of-day routing states to `hop_saved_states`."""
        table, batch = HOP_SAVED_STATES.name, self.batch
        if batch.replaces:
            self.lake.delete_period(table, None if batch.period.since is None else batch.period)
        if self.saved:
            once = None if batch.replaces else batch.once(table)
            self.lake.append(table, pa.concat_tables(self.saved), once)

    def finish(self) -> None:
        """Write the later hops' new routing states, which marks the batch as finished."""
        rewound = self.start if self.batch.replaces else {}
        write_states(self.lake, self.batch.batch_id, {**rewound, **self.changed})


def state_faults(lake: Lake) -> Iterator[tuple[Key, str, int | None]]:
    """Yield the faults in the queue managers' round-robin states for forwarded messages.

    A state may be missing, damaged, or older than table `hops`. Each fault comes as (hop and queue
    manager, what the state has, the highest `at_seq` in `hops`).
    """
    log, states = HopLog.of(lake), current_states(lake)
    if log.last is None or finished_batch(lake) == log.last.batch_id - 1:
        return  # not migrated yet, or the next run finishes the batch
    later = lake.read_or_empty(HOPS.name).where(F.col(HOP) > 1)
    last = {(x[0], x[1]): x[2] for x in later.groupBy(HOP, AT_QMGR).agg(F.max(AT_SEQ)).collect()}
    for key in sorted({*states, *last}):
        if key not in states:
            yield key, "nothing", last[key]
        elif is_damaged(states[key]):
            yield key, "a damaged state", last.get(key)
        elif key in last and (put_seq := read_state_position(states[key])[0]) < last[key]:
            yield key, str(put_seq), last[key]


def _group_by_hop(states: Mapping[Key, bytes]) -> dict[int, dict[str, bytes]]:
    """Regroup routing states keyed by (hop, queue manager) as {hop: {queue manager: state}}."""
    by_hop: dict[int, dict[str, bytes]] = defaultdict(dict)
    for (hop, qmgr), state in states.items():
        by_hop[hop][qmgr] = state
    return by_hop
