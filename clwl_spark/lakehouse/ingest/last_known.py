"""Keep the definitions of queue managers that were not captured, so that a gap deletes nothing.

A full repository that answered knows better than the earlier snapshot. In its clusters, objects
get the attributes that it shows, and objects that it no longer shows are dropped. The queue
manager's own view of the cluster is never kept, and its status only as in `last_outages`.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.ingest.gaps import Previous
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState, QmgrCapture
from clwl_spark.mq.read.dumps import LAST_KNOWN
from clwl_spark.rows import Row, without_empty, without_keys, without_nulls
from clwl_spark.snapshots.default_view import full_repositories, is_from_repository
from clwl_spark.snapshots.definitions import DEFINING_TABLES
from clwl_spark.snapshots.losses import distinct
from clwl_spark.snapshots.mqsc_writer import qmgr_file_contents
from clwl_spark.snapshots.qmgr_rows import as_displayed, is_displayed
from clwl_spark.snapshots.reading import Tables, read_snapshot
from clwl_spark.tables import CAPTURES, CLUSTER_CHANNELS, LISTENERS, QUEUES, TOPICS
from clwl_spark.tables import columns as c

if TYPE_CHECKING:  # An ingest needs no HTTP client.
    from clwl_spark.snapshots.collect.run import Replies

_ADVERTISED: Final = {
    CLUSTER_CHANNELS.name: (c.CHANNEL, "CLUSQMGR"),
    QUEUES.name: (c.QUEUE, "QCLUSTER"),
    TOPICS.name: (c.TOPIC, "TCLUSTER"),
}
"""Tables of objects that full repositories show -> the column of their names, and the DISPLAY."""
# A cluster display has no RNAME; the reader fills in a placeholder.
_NOT_ADVERTISED: Final = (c.OBSERVER, c.RNAME, c.SOURCE, c.ALTERED)


def keep_last_known(previous: Previous, replies: "Replies") -> list[QmgrCapture]:
    """Write the last known definitions of the queue managers that did not answer `collect`.

    They are saved as MQSC files next to the replies. Return those queue managers' rows of the
    capture log.
    """
    # `repository_for` has the clusters of which a queue manager is a full repository.
    repository_files = [
        replies.folder / result.file for result in replies.answered if result.repository_for
    ]
    repository_tables = read_snapshot(repository_files).tables
    gaps = []
    for result in replies.gaps:
        gaps.append(previous.fill(QmgrCapture(result.qmgr, CaptureState.UNANSWERED)))
        scripts = last_known_scripts(
            previous, result.qmgr, repository_tables, Path(result.file).stem
        )
        for name, text in scripts.items():
            (replies.folder / name).write_text(text, encoding="utf-8")
    return gaps


def last_known_scripts(previous: Previous, qmgr: str, current: Tables, stem: str) -> dict[str, str]:
    """Return a queue manager's last known definitions as MQSC scripts, by file name.

    The names begin with `stem`. `current` has the tables of the new capture.
    """
    texts, _ = qmgr_file_contents(qmgr, last_known_rows(previous, qmgr, current))
    # An ingest recognizes by this first line that the file is not a real reply.
    heading = f"{LAST_KNOWN} {json.dumps(previous.snapshot_id)}.\n"
    scripts = {}
    for number, text in enumerate(texts, 1):
        suffix = number if number > 1 else ""
        scripts[f"{stem}~last-known{suffix}.mqsc"] = heading + text
    return scripts


def last_known_rows(previous: Previous, qmgr: str, current: Tables) -> dict[str, list[Row]]:
    """Return a queue manager's earlier definitions that the `current` capture does not refute."""
    kept = {}
    for table in DEFINING_TABLES:
        # Rows from a queue manager's view of the cluster are not definitions, and are not kept.
        rows = [row for row in _rows_of(previous.table(table), qmgr) if not is_displayed(row)]
        # A listener's row also has its status, which is unknown now.
        if table == LISTENERS.name:
            rows = [row | {c.STATUS: None} for row in rows]
        elif rows and table in _ADVERTISED:
            rows = list(_still_advertised(table, rows, current))
        kept[table] = rows
    return without_empty(kept)


def _still_advertised(table: str, rows: list[Row], current: Tables) -> Iterator[Row]:
    """Yield one queue manager's earlier cluster objects, as the full repositories now show them.

    This applies in the clusters of which a full repository has displayed a complete list. An object
    that the list lacks is dropped, and the others get the attributes that it shows.
    """
    name_column, display = _ADVERTISED[table]
    displayed_on = distinct(current[CAPTURES.name], c.QMGR, subject=display, whole=True)
    channels = current[CLUSTER_CHANNELS.name].filter(pc.field(c.QMTYPE) == "REPOS").to_pylist()
    repositories = {
        (repository, cluster)
        for repository, cluster in full_repositories(channels)
        if repository in displayed_on
    }
    listed_clusters = {cluster for _, cluster in repositories}
    # This is what those repositories show of the queue manager, by object name and cluster.
    advertised = {
        (row[name_column], row[c.CLUSTER]): as_displayed(table, row)
        for row in _rows_of(current[table], rows[0][c.QMGR])
        if (row[c.OBSERVER], row[c.CLUSTER]) in repositories
    }
    for row in rows:
        shown = advertised.get((row[name_column], row[c.CLUSTER]))
        if row[c.CLUSTER] not in listed_clusters:  # Nothing is known that could refute it.
            yield row
        elif shown and not is_from_repository(row.get(c.SOURCE)):
            # Only a real definition is kept. If the earlier row came from a repository's display,
            # the new capture's display takes its place.
            yield row | without_nulls(without_keys(shown, _NOT_ADVERTISED))


def _rows_of(table: pa.Table, qmgr: str) -> list[Row]:
    rows = table.filter(pc.field(c.QMGR) == qmgr).drop_columns(c.SNAPSHOT_ID).to_pylist()
    return list(map(without_nulls, rows))
