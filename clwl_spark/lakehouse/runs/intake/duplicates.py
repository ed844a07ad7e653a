"""Find the messages that earlier batches have already routed.

They are looked up in `outcomes` as of the version that the batch began with, so that a killed
batch's own rows do not count. Spark does not check keys in advance: buckets leave their suspects in
a note, these are looked up, and the batch is routed again. Only duplicates and late messages cause
that.

A *suspect* is a message that may be a duplicate. Either its key occurs twice within the batch
(`IS_TWICE`), or it is *late*, which means that its sender has reached its put_seq already.

A message's *key* is (qmgr, put_seq, message_id).
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from deltalake.exceptions import DeltaError
from pyarrow.dataset import Dataset
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, LakeStateError
from clwl_spark.lakehouse.runs.run_record import Note, Run
from clwl_spark.lakehouse.store.groups import group_by_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.choice.duplicates import (
    IS_TWICE,
    KEY,
    SpilledKeys,
    opened_names,
    routed_keys_by_qmgr,
)
from clwl_spark.routing.intake.messages import opened_column
from clwl_spark.routing.transport.blocks import NAMES, OPENED, from_ipc
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.spark.java_errors import Py4JJavaError
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import OUTCOMES
from clwl_spark.tables import columns as c

_KEYS: Final = pa.schema(
    [(c.QMGR, pa.string()), (c.PUT_SEQ, pa.int64()), (c.MESSAGE_ID, pa.binary())]
)
_ROUTED: Final = _KEYS.append(pa.field(OPENED, pa.string()))
_BYTES_PER_KEY: Final = 400
"""Working memory of a lookup: the keys, the outcomes that may match, and their hash tables."""
_FEW_KEYS: Final = 2**16


def routed_in_parts(
    lake: Lake, run: Run, suspects: Iterable[SpilledKeys], memory_mib: int, file: str
) -> dict[str, list[SpilledKeys]]:
    """Look up which suspects earlier batches have routed, a part at a time to limit memory.

    The keys of those messages are written to `file`. The result says where they are in it, by queue
    manager.
    """
    routed_by_qmgr: dict[str, list[SpilledKeys]] = {}
    max_keys = memory_mib * 2**20 // _BYTES_PER_KEY
    with Path(file).open("wb") as spill_file:
        # Keys with similar put_seq are looked up together, so that each lookup reads few outcomes.
        by_put_seq = sorted(suspects, key=lambda part: part.low)
        for parts in group_by_rows(by_put_seq, max_keys):
            keys = pa.concat_tables(part.read() for part in parts)
            routed = routed_keys_by_qmgr(keys, routed_before(lake, run, keys))
            for qmgr, serialized in routed.items():
                # A queue manager gets an entry even if it is empty, to show that it was looked up.
                spills = routed_by_qmgr.setdefault(qmgr, [])
                if from_ipc(serialized).num_rows:
                    spills.append(SpilledKeys.write(serialized, spill_file))
    return routed_by_qmgr


def routed_before(lake: Lake, run: Run, suspects: pa.Table) -> pa.Table:
    """Return the distinct KEY and OPENED with which earlier batches have routed the suspects.

    Only late suspects are looked up in `outcomes`. The rows with IS_TWICE just report a repeat
    within this batch.
    """
    late = suspects.filter(pc.invert(suspects[IS_TWICE]))
    distinct_keys = late.select(KEY).group_by(list(KEY)).aggregate([])
    keys = distinct_keys.cast(_KEYS)
    if not keys.num_rows:
        return _ROUTED.empty_table()

    outcomes = lake.dataset(OUTCOMES.name, version=run.outcomes_version)
    with _reading_outcomes(lake, run):
        # There is no dataset if only Spark can read the table.
        if outcomes is None:
            frame = frame_from_arrow(lake.spark, keys).withColumn(IS_TWICE, F.lit(False))
            found = duplicate_keys(lake, run, frame).withColumn(OPENED, F.explode(OPENED))
            routed = _comparable(to_arrow(found))
        else:
            routed = _find_in_files(outcomes, keys, by_id=run.duplicates_by_id)
    # A publication has an outcome for each of its copies.
    return routed.group_by(_ROUTED.names).aggregate([])


def duplicate_keys(lake: Lake, run: Run, suspects: DataFrame) -> DataFrame:
    """Return a DataFrame with those keys of the suspects that really repeat.

    Grain: one row per KEY, with the list of the OPENED that earlier batches routed with it. That is
    empty if the key repeats only within the batch.
    """
    duplicates = suspects.where(IS_TWICE).select(*KEY, F.lit(None).cast("string").alias(OPENED))
    late = suspects.where(~F.col(IS_TWICE))
    ((first_seq, last_seq),) = late.agg(F.min(c.PUT_SEQ), F.max(c.PUT_SEQ)).collect()
    with _reading_outcomes(lake, run):
        if first_seq is not None:
            outcomes = lake.frame_as_of(OUTCOMES.name, run.outcomes_version or 0)
            in_range = outcomes.where(F.col(c.PUT_SEQ).between(first_seq, last_seq))
            # The suspects have an empty message ID instead of null, which would not join.
            in_range = in_range.withColumn(c.MESSAGE_ID, F.coalesce(c.MESSAGE_ID, F.lit(b"")))
            routed = in_range.join(late, list(KEY), "left_semi")
            opened = opened_column(by_id=run.duplicates_by_id)
            duplicates = duplicates.union(routed.select(*KEY, opened))
        return checkpoint(duplicates.groupBy(*KEY).agg(F.collect_set(OPENED).alias(OPENED)))


@contextmanager
def _reading_outcomes(lake: Lake, run: Run) -> Iterator[None]:
    """Turn a failure to read earlier routing results in a `with` block into `LakeStateError`."""
    try:
        yield
    except (
        EngineError,
        DeltaError,
        PySparkException,
        Py4JJavaError,
        OSError,
        pa.ArrowException,
    ) as error:
        raise LakeStateError(
            f"cannot check the new messages (batch {run.batch_id}) of lake {lake.root} for "
            f"duplicates, because the earlier results in Delta version {run.outcomes_version} of "
            "table outcomes are no longer readable. Restore that table's files. For a batch that "
            "has not started yet, --duplicates keep skips the check"
        ) from error


def _find_in_files(outcomes: Dataset, keys: pa.Table, *, by_id: bool) -> pa.Table:
    """Return those message keys that the files of `outcomes` have, reading them with Arrow."""
    # A scan with threads reads ahead without limit.
    batches = outcomes.to_batches(
        [*KEY, *NAMES],
        filter=_may_match(keys),
        batch_readahead=1,
        fragment_readahead=1,
        use_threads=False,
    )
    matches = [_ROUTED.empty_table()]
    # Each join builds a hash table, so small batches are joined together.
    for group in group_by_rows(batches, max(keys.num_rows, _FEW_KEYS), len):
        rows = pa.Table.from_batches(group)
        routed = _comparable(rows.append_column(OPENED, opened_names(rows, by_id=by_id)))
        matches.append(routed.join(keys, list(KEY), join_type="left semi", use_threads=False))
    return pa.concat_tables(matches)


def _may_match(keys: pa.Table) -> pc.Expression:
    """Return a filter that skips most of the outcomes that have none of these keys."""
    span = pc.min_max(keys[c.PUT_SEQ]).as_py()
    put_seq = pc.field(c.PUT_SEQ)
    condition = (put_seq >= span["min"]) & (put_seq <= span["max"])
    # `coalesce` keeps the string filter out of the scan's statistics, as in `read_selected`.
    condition &= pc.coalesce(pc.field(c.QMGR)).isin(pc.unique(keys[c.QMGR]))
    if keys.num_rows <= _FEW_KEYS:
        condition &= put_seq.isin(pc.unique(keys[c.PUT_SEQ]))
    return condition


def _comparable(keys: pa.Table) -> pa.Table:
    """Cast message keys to common types, and fill null message IDs so that they join."""
    columns = {column.name: keys[column.name].cast(column.type) for column in _ROUTED}
    return pa.table(columns | {c.MESSAGE_ID: pc.fill_null(columns[c.MESSAGE_ID], b"")})


_SUSPECT_SCHEMA: Final = (
    f"{c.QMGR} string, {c.PUT_SEQ} bigint, {c.MESSAGE_ID} binary, {IS_TWICE} boolean"
)


class DuplicateNotes:
    """The lookup of a Spark batch's duplicates.

    Attributes:
        note: where the batch leaves its suspects.
        set_aside: the result of `duplicate_keys`; None until they have been looked up.
    """

    def __init__(self, lake: Lake, run: Run) -> None:
        self.note = Note(lake, run, "duplicates", _SUSPECT_SCHEMA)
        self.set_aside: DataFrame | None = None
        self._lake = lake
        self._run = run

    def look_up(self) -> None:
        """Look up which suspected messages really are duplicates, and note them for rejection."""
        self.set_aside = duplicate_keys(self._lake, self._run, self.note.read())
