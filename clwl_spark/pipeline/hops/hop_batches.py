"""The table `hop_batches`: which outcomes each batch of `route --hops` follows.

A batch takes the outcomes of a range of runs. It writes its rows here first, then `hops` with its
number as the transaction, and `hop_states` last. A batch that was killed is therefore routed again
from the same state, and nothing is written twice.
"""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, Self

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.delta.lake import Lake
from clwl_spark.delta.periods import Period
from clwl_spark.delta.protocol import Transaction
from clwl_spark.pipeline.ledger.runs import routed_elsewhere
from clwl_spark.pipeline.ledger.staleness import StaleCause
from clwl_spark.tables import HOP_BATCHES, HOPS
from clwl_spark.tables import journeys as j
from clwl_spark.tables.moments import FIRST, LAST, micros, moment_at
from clwl_spark.tables.runs import OLDEST_PUT_TIME, STALE_FROM

_CLAIMS: Final = "clwl-hop-claims"


@dataclass(frozen=True, slots=True)
class HopBatch:
    """A batch of first-hop outcomes that are followed together.

    Attributes:
        batch_id: from 0.
        query_id: names the sequence of batches in Delta transactions.
        hop_limit: the value of --hops.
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
        """The period that has all of its puts."""
        return Period(None if self.oldest == FIRST else self.oldest)

    def once(self, table: str) -> Transaction:
        """Return the transaction of its write to a table."""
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
        """Read the table, if it exists."""
        return cls(lake.in_memory(HOP_BATCHES.name))

    @property
    def depth(self) -> int:
        """The last hop that any message has reached; 0 if no hops were routed."""
        return pc.max(self.rows[j.HOP]).as_py() or 0

    @property
    def limit(self) -> int:
        """The highest --hops so far."""
        return max(self.depth, pc.max(self.rows[j.HOP_LIMIT]).as_py() or 0)

    @property
    def last(self) -> HopBatch | None:
        """The newest batch; None if there is none, or the lake is not migrated yet."""
        return next(iter(self.after(self._newest - 1)), None)

    @property
    def _newest(self) -> int:
        newest = pc.max(self.rows[j.BATCH_ID]).as_py()
        return -1 if newest is None else int(newest)

    def after(self, batch_id: int) -> list[HopBatch]:
        """Return the batches after one, in order."""
        is_later = (pc.field(j.BATCH_ID) > batch_id) & pc.field(j.RUNS_UPTO).is_valid()
        rows = self.rows.filter(is_later & (pc.field(j.HOP) == 1)).sort_by(j.BATCH_ID)
        return [*map(_batch, rows.to_pylist())]

    def next_ids(self, lake: Lake) -> tuple[int, str]:
        """Return the `batch_id` and `query_id` of the next batch."""
        batch_id, last = self._newest + 1, self.last
        # Transactions outlive a RESTORE, and Delta would then skip the write.
        if last is None or written_upto(lake, last) >= batch_id:
            return batch_id, uuid.uuid4().hex
        return batch_id, last.query_id

    def cut_off_from(self, hop_limit: int) -> int:
        """Return the earliest put_time of a path that this limit follows further; LAST = none."""
        rows, oldest = self.rows, LAST
        is_relevant = pc.field(j.IS_CUT_OFF) & (pc.field(j.HOP) < hop_limit)
        for row in rows.filter(is_relevant).to_pylist():
            is_later = pc.field(j.BATCH_ID) > row[j.BATCH_ID]
            further = is_later & pc.field(j.REPLACES) & (pc.field(j.HOP_LIMIT) > row[j.HOP])
            if not rows.filter(further).num_rows:
                oldest = min(oldest, _batch(row).oldest)
        return oldest

    def late_arrivals(self) -> list[StaleCause]:
        """Return why hops are stale. A later hop orders the messages of all senders by time."""
        replaced = pc.max(self.rows.filter(pc.field(j.REPLACES))[j.BATCH_ID]).as_py()
        rows = self.rows if replaced is None else self.rows.filter(pc.field(j.BATCH_ID) > replaced)
        times = sorted(rows[STALE_FROM].drop_null().to_pylist(), reverse=True)
        # One for each day, because a cause before the horizon must not hide later ones.
        by_day = {x.date(): x for x in times}.values()
        return [StaleCause(x, "messages reached a later hop after newer ones") for x in by_day]


def followed_hops(lake: Lake) -> tuple[int, int]:
    """Return the last hop that was followed, and the highest --hops; 0 if there are no hops."""
    log = HopLog.of(lake)
    return log.depth, log.limit


def written_upto(lake: Lake, batch: HopBatch) -> int:
    """Return the last batch of this one's sequence that `hops` is known to have."""
    return lake.newest_transaction(HOPS.name, batch.once(HOPS.name).application)


def claim(lake: Lake, batch: HopBatch, notes: Sequence[HopNote]) -> None:
    """Write a batch's rows, with a note for each of its hops.

    Raises:
        LakeBusyError: another run has claimed the batch.
    """
    own = {
        j.BATCH_ID: batch.batch_id,
        j.QUERY_ID: batch.query_id,
        j.HOP_LIMIT: batch.hop_limit,
        j.RUNS_AFTER: batch.runs_after,
        j.RUNS_UPTO: batch.runs_upto,
        OLDEST_PUT_TIME: None if batch.oldest == FIRST else moment_at(batch.oldest),
        j.REPLACES: batch.replaces,
    }
    rows = [
        {
            **own,
            j.HOP: hop,
            j.IS_CUT_OFF: x.is_cut_off,
            STALE_FROM: None if x.stale_from == LAST else moment_at(x.stale_from),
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
        raise routed_elsewhere(lake)


def _batch(row: Mapping[str, Any]) -> HopBatch:
    names = (j.BATCH_ID, j.QUERY_ID, j.HOP_LIMIT, j.RUNS_AFTER, j.RUNS_UPTO)
    oldest = FIRST if row[OLDEST_PUT_TIME] is None else micros(row[OLDEST_PUT_TIME])
    return HopBatch(**{x: row[x] for x in names}, oldest=oldest, replaces=row[j.REPLACES])
