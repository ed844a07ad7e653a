"""Which outcomes of a hop were followed, for a lake in folders of this machine.

Table `hop_batches` says it: a batch is what commits brought to the hop's outcomes after one version
and up to another. Its row is written before anything else of it, and its rows of `hops` after
everything else; so a batch without them was killed, and is worked out again to the same rows.

Earlier versions of this package followed outcomes with a stream of Spark's; where that one stopped
is what its checkpoint says.
"""

import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.history import changes_after
from clwl_spark.delta.lake import Lake
from clwl_spark.delta.local_tables import active_files, new_files
from clwl_spark.delta.offsets import Offsets
from clwl_spark.delta.protocol import NO_TRANSACTION, Transaction
from clwl_spark.delta.versions import versions_of
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.hops.lakes import hop_of
from clwl_spark.pipeline.ledger.run_record import NOTHING, UNKNOWN, IntakeMark
from clwl_spark.pipeline.ledger.runs import routed_elsewhere
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.storage.files import first_missing
from clwl_spark.storage.places import is_uri, joined
from clwl_spark.tables import HOP_BATCHES, HOPS, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import (
    AT_QMGR,
    AT_SEQ,
    BATCH_ID,
    HOP,
    HOP_LIMIT,
    OUTCOMES_FROM,
    OUTCOMES_ID,
    OUTCOMES_VERSION,
    QUERY_ID,
)

_CLAIMS: Final = f"clwl-{HOP_BATCHES.name}"


@dataclass(frozen=True, slots=True)
class HopBatch:
    """A batch of a hop's outcomes.

    Attributes:
        hop: from 1.
        batch_id: of that hop, from 0.
        query_id: names what counts the batches of the hop.
        before: the outcomes that were followed before; None = only a checkpoint knows.
        upto: those that are followed then; None likewise.
        hop_limit: the value of --hops; None = unknown.
    """

    hop: int
    batch_id: int
    query_id: str
    before: IntakeMark | None = None
    upto: IntakeMark | None = None
    hop_limit: int | None = field(default=None, compare=False)

    def once(self, table: str) -> Transaction:
        """What makes the batch's append to a table be done once."""
        return Transaction(f"clwl-{self.query_id}-{table}", self.batch_id)

    @property
    def cells(self) -> tuple[Any, ...]:
        """The row of `hop_batches`."""
        end = self.upto or IntakeMark()
        before, version = (x.version if x else None for x in (self.before, self.upto))
        return (
            self.hop,
            self.batch_id,
            self.query_id,
            end.table_id or None,
            before,
            version,
            self.hop_limit,
        )


def batches_of(lake: Lake, hop: int, first: int = 0) -> list[HopBatch]:
    """Return a hop's batches from number `first` on, in order. `lake` is the first hop's."""
    rows = _rows_of(lake, hop)
    return [*map(_of_row, rows.filter(pc.field(BATCH_ID) >= first).to_pylist())]


def _rows_of(lake: Lake, hop: int) -> pa.Table:
    return lake.in_memory(HOP_BATCHES.name, HOP, [hop], or_empty=False).sort_by(BATCH_ID)


def last_batch(lake: Lake, hop: int) -> HopBatch | None:
    """The newest batch of a hop; None = none was followed.

    Args:
        lake: of the first hop.
        hop: from 1.
    """
    return next(map(_of_row, _rows_of(lake, hop)[-1:].to_pylist()), None)


def followed_hops(lake: Lake) -> tuple[int, int]:
    """Return the last hop that was followed, and the highest --hops; 0 if there are no hops."""
    hops, limits = lake.in_memory(HOP_BATCHES.name, names=[HOP, HOP_LIMIT]).columns
    depth = pc.max(hops).as_py() or 0
    return depth, max(depth, pc.max(limits).as_py() or 0)


def not_written(lake: Lake, hop: int, last: HopBatch | None) -> list[HopBatch]:
    """Return the batches up to `last` that `hops` lacks, because they were killed or lost.

    Raises:
        LakeStateError: `hops` has rows of a later batch.
    """
    if last is not None:
        written = lake.newest_transaction(HOPS.name, last.once(HOPS.name).application)
        if (
            written == NO_TRANSACTION
            and not lake.read(HOPS.name).where(F.col(HOP) == hop).isEmpty()
        ):
            # The transaction has expired, so keys have to tell which outcomes were followed.
            return [replace(last, before=IntakeMark(version=UNKNOWN))]
        if written <= last.batch_id:
            return batches_of(lake, hop, written + 1)
    elif lake.read(HOPS.name).where(F.col(HOP) == hop).isEmpty():
        return []
    raise LakeStateError(
        f"the tables that `clwl route --hops` writes in lake {lake.root} do not match: "
        f"{HOPS.name} has results for hop {hop} that are missing from its progress log, "
        f"{HOP_BATCHES.name}. Restore both from the same backup, or start again in a new lake"
    )


def _of_row(row: Mapping[str, Any]) -> HopBatch:
    table_id, before, version = (row[x] for x in (OUTCOMES_ID, OUTCOMES_FROM, OUTCOMES_VERSION))
    batch = HopBatch(row[HOP], row[BATCH_ID], row[QUERY_ID])
    if version is None:
        return batch
    return replace(batch, before=IntakeMark(table_id, before), upto=IntakeMark(table_id, version))


def followed_until(lake: Lake, hop: int) -> int | None:
    """The version of a hop's outcomes up to which all are followed; None = no row says it."""
    last = last_batch(lake, hop) if lake.exists(HOP_BATCHES.name) else None
    if last is None or last.before is None or last.upto is None:
        return None
    return last.upto.version if is_done(lake, last) else last.before.version


def is_done(lake: Lake, batch: HopBatch) -> bool:
    """Whether all of a batch is written."""
    return lake.has_transaction(HOPS.name, batch.once(HOPS.name))


def next_batch(here: Lake, hop: int, last: HopBatch | None) -> HopBatch:
    """The batch that comes after the newest one, of all outcomes that there are now.

    Args:
        here: the lake as the hop sees it.
        hop: from 1.
        last: it; None = there is none.

    Raises:
        LakeStateError: the outcomes are not those that were followed before.
    """
    now = _all_outcomes(here)
    if last is None:
        return HopBatch(hop, 0, uuid.uuid4().hex, IntakeMark(now.table_id), now)
    before = last.upto or IntakeMark()
    if before.table_id != now.table_id or before.version > now.version:
        raise LakeStateError(
            f"table {here.name_of(OUTCOMES.name)} of lake {here.root} was replaced or rolled "
            f"back: it is at Delta version {now.version}, but `clwl route --hops` has already "
            f"read version {before.version}. Restore the table, or start again in a new lake"
        )
    return HopBatch(hop, last.batch_id + 1, last.query_id, before, now)


def _all_outcomes(here: Lake) -> IntakeMark:
    """All outcomes that a hop has."""
    versions = versions_of(here, [OUTCOMES.name])
    if not versions or versions[0] is None:
        raise LakeStateError(
            f"the Delta log of table {here.name_of(OUTCOMES.name)} in lake {here.root} cannot be "
            "read. Restore the table from a backup"
        )
    return IntakeMark(*versions[0])


def has_more(here: Lake, batch: HopBatch) -> bool:
    """Whether commits after what was followed before a batch brought, changed or took any rows."""
    before = batch.before.version if batch.before else NOTHING
    return before == UNKNOWN or changes_after(here, OUTCOMES.name, before) is not False


def newest_claim(lake: Lake) -> int:
    """The number of the newest claim, of any hop; commits of others, such as upkeep's, leave it."""
    return lake.newest_transaction(HOP_BATCHES.name, _CLAIMS)


def claim(lake: Lake, batch: HopBatch, after: int) -> None:
    """Write down whose batch it is.

    Args:
        lake: of the first hop.
        batch: it.
        after: `newest_claim` before the batch was told; of runs that saw the same, one writes.

    Raises:
        LakeStateError: another run has claimed the batch in the meantime.
    """
    once = Transaction(_CLAIMS, after + 1)
    lake.append(HOP_BATCHES.name, lake.arrow_rows(HOP_BATCHES.name, [batch.cells]), once)
    if last_batch(lake, batch.hop) != batch:
        raise routed_elsewhere(lake)


def forget_versions(lake: Lake, here: Lake) -> None:
    """Before lost outcomes come back, in other versions: keys are to tell which are not followed.

    Args:
        lake: of the first hop.
        here: as the hop sees it whose outcomes they are.
    """
    last = last_batch(lake, hop_of(here)) if lake.exists(HOP_BATCHES.name) else None
    if last is not None and last.upto is not None and is_done(lake, last):
        unknown = IntakeMark(_all_outcomes(here).table_id, UNKNOWN)
        batch = HopBatch(last.hop, last.batch_id + 1, last.query_id, unknown, unknown)
        claim(lake, batch, newest_claim(lake))


def write_again(lake: Lake, batch: HopBatch) -> None:
    """Write down how far a batch comes of which only a checkpoint knew that."""
    lake.merge(HOP_BATCHES.name, lake.arrow_rows(HOP_BATCHES.name, [batch.cells]))


def from_checkpoint(lake: Lake, batch: HopBatch) -> tuple[HopBatch, bool]:
    """A batch of an earlier version's, as the checkpoint of its stream has it.

    Args:
        lake: of the first hop.
        batch: whose row does not say how far it comes.

    Returns:
        The whole batch, and whether the stream has finished it.

    Raises:
        LakeStateError: the checkpoint is not there, or at another batch.
    """
    name, at = f"hops-{batch.hop}", batch.batch_id
    if is_uri(lake.checkpoint_root):
        raise other_checkpoint(lake, batch.hop, at)
    offsets = Offsets(joined(lake.checkpoint_root, name))
    upto = offsets.whole_end(at)
    before = offsets.whole_end(at - 1) if at else ("", NOTHING)
    is_its = offsets.query_id() == batch.query_id
    if not is_its or upto is None or before is None or offsets.is_done(at + 1):
        raise other_checkpoint(lake, batch.hop, at)
    whole = replace(batch, before=IntakeMark(upto[0], before[1]), upto=IntakeMark(*upto))
    return whole, offsets.is_done(at)


def other_checkpoint(lake: Lake, hop: int, batch_id: int) -> LakeStateError:
    """The checkpoint of a hop's stream and the lake do not belong together."""
    return LakeStateError(
        f"the Spark checkpoint hops-{hop} in {lake.checkpoint_root} does not match the progress "
        f"that the lake records for `clwl route --hops` (batch {batch_id}), so one of them was "
        "lost or copied. Restore both from the same backup, or start again in a new lake"
    )


def outcomes_of(lake: Lake, here: Lake, batch: HopBatch) -> DataFrame | None:
    """The outcomes of a batch.

    Commits that also take rows away bring none. Where the log, or a file, of what came is gone,
    and after `forget_versions`, outcomes are told from those that were followed by (qmgr, put_seq).

    Args:
        lake: of the first hop.
        here: as the hop sees it.
        batch: how far it comes is known.

    Returns:
        Rows of `outcomes`; None = there are none.
    """
    if batch.before is None or batch.upto is None or batch.upto.version == UNKNOWN:
        return None
    folder = here.path(OUTCOMES.name)
    if batch.before.version not in (NOTHING, UNKNOWN):
        added = new_files(folder, batch.before.version, batch.upto.version)
        if added is not None and not first_missing([x for x, _ in added.appended]):
            return _of_files(here, added.appended)
    rows = _as_of(here, batch.upto.version)
    is_first = batch.before.version == NOTHING
    return rows if rows is None or is_first else not_followed(lake, rows, batch.hop)


def _of_files(here: Lake, files: list[tuple[str, int]]) -> DataFrame | None:
    some = [(name, rows) for name, rows in files if rows]
    return here.read_files(OUTCOMES.name, some) if some else None


def _as_of(here: Lake, version: int) -> DataFrame | None:
    """All outcomes of a version; where some are only marked as deleted, Spark reads them.

    Raises:
        LakeStateError: files of it are gone.
    """
    files = active_files(here.path(OUTCOMES.name), version)
    if files and first_missing([x for x, _ in files]):
        raise LakeStateError(
            f"`clwl route --hops` cannot continue in lake {here.root}: the data files of version "
            f"{version} of table {here.name_of(OUTCOMES.name)} were deleted, and their rows are "
            f"not in table {HOPS.name} either. Restore one of the two tables from a backup, or "
            "start again in a new lake"
        )
    if files is not None:
        return _of_files(here, files)
    rows = here.rows_as_of(OUTCOMES.name, version)
    return rows if isinstance(rows, DataFrame) else frame_from_arrow(here.spark, rows)


def not_followed(lake: Lake, outcomes: DataFrame, hop: int) -> DataFrame:
    """The outcomes of which `hops` has none yet."""
    keys = (F.col(AT_QMGR).alias(c.QMGR), F.col(AT_SEQ).alias(c.PUT_SEQ))
    known = lake.read(HOPS.name).where(F.col(HOP) == hop).select(*keys)
    return outcomes.join(known, [c.QMGR, c.PUT_SEQ], "left_anti")
