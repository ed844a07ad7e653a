"""Find the cut or old dumps of a topology that has no lake, so that `cw.check` can doubt them."""

from collections.abc import Collection, Iterator
from dataclasses import asdict
from datetime import UTC, datetime

from clwl_spark.mq.read.records import DISPUTES
from clwl_spark.pipeline.ingest.gaps import GapPolicy, GapSearch, Previous
from clwl_spark.pipeline.ingest.whole_capture import STATEMENT
from clwl_spark.pipeline.snapshots.capture_files import CaptureFiles
from clwl_spark.pipeline.snapshots.capture_log import GAPS, CaptureState, QmgrCapture
from clwl_spark.settings import Settings
from clwl_spark.snapshots.archive.selection import newest_sources
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.from_files import Files
from clwl_spark.snapshots.from_tables import find_table_files
from clwl_spark.snapshots.reading import as_table
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.tables import CAPTURE_LOG, INGEST_REJECTS
from clwl_spark.tables import columns as c


def log_file_gaps(tables: MemoryTables, files: Files, settings: Settings) -> None:
    """Add the faulty dumps of the newest snapshot, which is from `files`, to `capture_log`."""
    sources = files.sources()
    if find_table_files(files.paths, sources):
        return
    name = snapshot_catalog(tables).refs[-1].snapshot_id
    content = {table: tables.in_memory(table, c.SNAPSHOT_ID, [name]) for table in CONTENT}
    # Without parsed files, only the dumps are described. Only they can show that they are cut.
    dumps = CaptureFiles.of(newest_sources(sources), readings=(), zone=None)
    policy = GapPolicy.of(settings, accepted=(), retired=())
    captures = GapSearch(content, dumps, datetime.now(UTC), Previous(), policy).captures()
    gaps = [gap for gap in captures if gap.is_gap and gap.state != CaptureState.MISSING]
    rows = [asdict(gap) | {c.SNAPSHOT_ID: name} for gap in gaps]
    tables.add_rows(CAPTURE_LOG.name, as_table(CAPTURE_LOG.name, rows))


def describe_gaps(source: TableSource, snapshot_ids: Collection[str]) -> Iterator[str]:
    """Yield a clause for each queue manager or statement that some snapshots lack."""
    for row in source.in_memory(CAPTURE_LOG.name, c.SNAPSHOT_ID, [*snapshot_ids]).to_pylist():
        capture = QmgrCapture.of(row)
        if capture.is_gap:
            yield GAPS[capture.state].format(qmgr=capture.qmgr)
    # A lake has logged its rejected statements above, unless the user has accepted them.
    if isinstance(source, MemoryTables):
        rejects = source.in_memory(INGEST_REJECTS.name, c.SNAPSHOT_ID, [*snapshot_ids])
        for reject in rejects.to_pylist():
            if STATEMENT.search(reject["text"]) or reject["text"] in DISPUTES:
                yield f"{reject['file']}:{reject['line']} was rejected ({reject[c.REASON]})"
