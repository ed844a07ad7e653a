"""The pieces of a snapshot's texts that could not be used, over all files merged into it."""

import re
from collections.abc import Iterable
from dataclasses import asdict, fields

import pyarrow as pa

from clwl_spark.mq.read.records import Reject
from clwl_spark.snapshots.for_everybody import OUTSIDE_FILTER, SHOWS_IT
from clwl_spark.snapshots.in_memory import SnapshotContent, Tables, as_table
from clwl_spark.snapshots.input_files import Sources
from clwl_spark.snapshots.row_owners import owners_of
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import INGEST_REJECTS
from clwl_spark.tables import columns as c


def reject_rows(snapshot_id: str, rejects: Iterable[Reject]) -> pa.Table:
    """Return a snapshot's rows of `ingest_rejects`."""
    return as_table(
        INGEST_REJECTS.name, ({**asdict(x), c.SNAPSHOT_ID: snapshot_id} for x in rejects)
    )


def standing_rejects(
    lake: TableSource, snapshot_id: str, sources: Sources, outcome: SnapshotContent, before: Tables
) -> list[Reject]:
    """The rejects of earlier files that a merge leaves: those of other queue managers.

    A reject names no queue manager; the rows that came from its file do. A text that is mended
    may come under another name, so any text of one of them takes the file's rejects away.

    Args:
        lake: has the snapshot.
        snapshot_id: into which files are merged.
        sources: these files.
        outcome: what they make of it.
        before: its tables before the merge.
    """
    again = {*map(str, sources.files), *(x.file for x in outcome.rejects)}
    rows = lake.in_memory(INGEST_REJECTS.name, c.SNAPSHOT_ID, [snapshot_id])
    stored = rows.select([x.name for x in fields(Reject)]).to_pylist()
    earlier = [Reject(**x) for x in stored if x["file"] not in again]
    if not earlier:
        return []
    whose = {
        (re.sub(r":\d+(?:, .*)?$", "", source), qmgr)
        for table in before.values()
        if c.SOURCE in table.column_names
        for source, qmgr in zip(
            table[c.SOURCE].to_pylist(), owners_of(table).to_pylist(), strict=True
        )
        if source and not source.endswith((SHOWS_IT, OUTSIDE_FILTER))
    }
    standing = {x for x, _ in whose} - {x for x, qmgr in whose if qmgr in outcome.qmgrs}
    return [x for x in earlier if x.file in standing]
