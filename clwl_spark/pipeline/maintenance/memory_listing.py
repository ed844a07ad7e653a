"""What the queue managers of a lake remember at present, for people to read."""

from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any, Final

from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.ledger.losses import BATCH
from clwl_spark.pipeline.ledger.runs import newest_run
from clwl_spark.pipeline.state.memory_table import PAYLOAD, current_rows
from clwl_spark.routing.state.history import Memory, chosen_channels, from_bytes
from clwl_spark.routing.state.stored_bindings import StoredBindings
from clwl_spark.tables import BALANCE_HISTORY, OUTCOMES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import moment_at, moment_text

_NEVER: Final = Memory().highest_put_seq


@dataclass(frozen=True, slots=True)
class QmgrMemory:
    """What one queue manager remembers.

    Attributes:
        qmgr: the queue manager.
        batch_id: after which it is so.
        choices: ever made.
        channels: ever chosen.
        bindings: opens and groups that are held on to; None = only Spark's checkpoint has them.
        oldest: put_time of the binding that was used longest ago.
        newest: put_time of the binding that was used last.
        highest_put_seq: of all messages routed; None = there was none.
        brought: snapshots whose resets were brought (SEMANTICS P21).
        bytes: of its payload.
    """

    qmgr: str
    batch_id: int
    choices: int
    channels: int
    bindings: int | None
    oldest: datetime | None
    newest: datetime | None
    highest_put_seq: int | None
    brought: tuple[str, ...]
    bytes: int

    def to_json(self) -> dict[str, Any]:
        """Its part of the document of `clwl state --json`."""
        ends = {"oldest": self.oldest, "newest": self.newest}
        moments = {x: at and moment_text(at) for x, at in ends.items()}
        return {**asdict(self), **moments, "brought": list(self.brought)}


def list_memories(lake: Lake, qmgr: str | None = None) -> list[QmgrMemory]:
    """What queue managers remember, by their names in order.

    Args:
        lake: the lake.
        qmgr: only this one.

    Raises:
        LakeStateError: a row was written by a version of this package that is not known.
    """
    rows = current_rows(lake).to_pylist()
    memories = [_remembered(x) for x in rows if qmgr in (None, x[c.QMGR])]
    if not rows:
        memories = [x for x in _in_checkpoint(lake) if qmgr in (None, x.qmgr)]
    return sorted(memories, key=lambda x: x.qmgr)


def _in_checkpoint(lake: Lake) -> list[QmgrMemory]:
    """The state of a lake of format 1, as far as its tables show it without Spark's checkpoint."""
    last = newest_run(lake) if lake.exists(RUNS.name) else None
    if last is None or last.get("memory_version") is not None:
        return []
    channels = (
        lake.read_or_empty(BALANCE_HISTORY.name)
        .groupBy(c.QMGR)
        .agg(F.max(c.DEST_SEQ_NUMBER), F.count("*"))
    )
    senders = lake.read_or_empty(OUTCOMES.name).groupBy(c.QMGR).agg(F.max(c.PUT_SEQ))
    return [
        QmgrMemory(qmgr, last[BATCH], choices or 0, count or 0, None, None, None, highest, (), 0)
        for qmgr, highest, choices, count in senders.join(channels, c.QMGR, "left").collect()
    ]


def _remembered(row: dict[str, Any]) -> QmgrMemory:
    memory = from_bytes(row[PAYLOAD], row[c.QMGR])
    times = StoredBindings.of(memory.bindings).time_range()
    highest = memory.highest_put_seq
    return QmgrMemory(
        row[c.QMGR],
        row[BATCH],
        memory.counter,
        chosen_channels(memory).num_rows,
        len(memory.bindings),
        moment_at(min(times)) if times else None,
        moment_at(max(times)) if times else None,
        None if highest == _NEVER else highest,
        tuple(sorted(memory.brought)),
        len(row[PAYLOAD]),
    )
