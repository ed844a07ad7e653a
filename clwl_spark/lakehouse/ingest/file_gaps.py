"""Describe what a topology's snapshot is known to lack, so that `cw.check` can doubt it."""

from collections.abc import Iterator
from datetime import UTC, datetime

from clwl_spark.lakehouse.ingest.gaps import GapPolicy, GapSearch, Previous
from clwl_spark.lakehouse.ingest.whole_capture import STATEMENT
from clwl_spark.lakehouse.stored_snapshots.capture_log import GAPS, read_log
from clwl_spark.mq.read.records import DISPUTES
from clwl_spark.snapshots.archive.selection import MAX_LAG
from clwl_spark.snapshots.capture_files import CaptureFiles
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import INGEST_REJECTS
from clwl_spark.tables import columns as c


def describe_gaps(source: TableSource, snapshot: str, dumps: CaptureFiles | None) -> Iterator[str]:
    """Yield a clause for each faulty dump or rejected statement of a snapshot.

    `dumps` is None if the snapshot is from a lake, which has logged them.
    """
    if dumps is None:
        captures = list(read_log(source, snapshot).values())
    else:
        for reject in source.in_memory(INGEST_REJECTS.name, c.SNAPSHOT_ID, [snapshot]).to_pylist():
            if STATEMENT.search(reject["text"]) or reject["text"] in DISPUTES:
                yield f"{reject['file']}:{reject['line']} was rejected ({reject[c.REASON]})"
        tables = source.tables_of(snapshot, CONTENT)
        search = GapSearch(tables, dumps, datetime.now(UTC), Previous(), GapPolicy(MAX_LAG))
        captures = search.captures()
    for capture in captures:
        if capture.is_gap:
            yield GAPS[capture.state].format(qmgr=capture.qmgr)
