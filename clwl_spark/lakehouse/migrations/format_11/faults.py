"""Record a doubt for each fault of an earlier release that the migration cannot repair.

The doubts are rows of `load_problems`, so that `clwl unload` can dismiss them.
`lakehouse/summary/inherited.py` decides when one is settled.
"""

from datetime import datetime
from itertools import pairwise

import pyarrow as pa
import xxhash
from pyspark.sql import functions as F

from clwl_spark.lakehouse.coverage.captures import whole_snapshots
from clwl_spark.lakehouse.ingest.gaps import Previous
from clwl_spark.lakehouse.ingest.revisions import start_of
from clwl_spark.lakehouse.migrations.format_11.runs import was_routed_before_1_4
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState
from clwl_spark.mq.vocabulary import Via
from clwl_spark.snapshots.default_view import full_repositories
from clwl_spark.snapshots.losses import distinct
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables import (
    CAPTURE_LOG,
    CAPTURES,
    CLUSTER_CHANNELS,
    LOAD_PROBLEMS,
    LOADS,
    MESSAGES,
    OUTCOMES,
    QUEUES,
    SUBSCRIPTIONS,
    TOPICS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    CONTENT,
    FILE,
    LOAD_ID,
    PROBLEM_ID,
    REPEATS,
    ROWS,
    SINCE,
    UNTIL,
    LoadProblem,
)
from clwl_spark.tables.routing import INBOUND_CHANNEL
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros


def record_fault(  # noqa: PLR0913
    upgrade: Upgrade,
    subject: str,
    detail: str,
    remedy: str,
    *,
    since: datetime | None,
    until: datetime | None = None,
    snapshot_id: str | None = None,
    qmgr: str = "",
    load_id: str | None = None,
) -> None:
    """Store a doubt, unless the lake has it already.

    Args:
        detail: what is wrong, as a clause. The remedy is one sentence without its full stop.
        snapshot_id: the doubt holds only while routing uses this snapshot.
        qmgr: it holds until a capture has the definitions of this queue manager.
        load_id: it holds until this load is unloaded.
    """
    lake = upgrade.lake
    problem_id = xxhash.xxh64_hexdigest(detail.encode())
    if lake.in_memory(LOAD_PROBLEMS.name, PROBLEM_ID, [problem_id]).num_rows:
        return
    row = {
        PROBLEM_ID: problem_id,
        c.KIND: LoadProblem.INHERITED.value,
        FILE: subject,
        CONTENT: snapshot_id or "",
        LOAD_ID: load_id,
        c.QMGR: qmgr,
        ROWS: 1,  # 0 would mark it as harmless.
        c.REASON: f"{detail}. {remedy}",
        REPEATS: problem_id,  # Only a problem with this column can be dismissed.
        SINCE: since,
        UNTIL: until,
    }
    schema = lake.arrow_schema(LOAD_PROBLEMS.name)
    lake.append(LOAD_PROBLEMS.name, pa.Table.from_pylist([row], schema))
    upgrade.note(f"New doubt: {detail}. {remedy}.")


def record_lost_hosts(upgrade: Upgrade) -> None:
    """Doubt the time without a host that release 1.5 or 1.6 took for retired without proof.

    Its queues are gone from the snapshots, so the messages that fail there count as arrived.
    """
    lake = upgrade.lake
    states = [CaptureState.RETIRED.value, CaptureState.ACCEPTED.value]
    rows = lake.in_memory(CAPTURE_LOG.name, "state", states).to_pylist()
    # Release 1.7 requires proof, and was the first to write `is_accepted`.
    retired = [row for row in rows if row["captured_at"] is None and row["is_accepted"] is None]
    if not retired:
        return
    captures = whole_snapshots(lake)
    previous_heads = {later.snapshot_id: (earlier, later) for earlier, later in pairwise(captures)}
    for row in retired:
        if row[c.SNAPSHOT_ID] not in previous_heads:
            continue
        earlier, later = previous_heads[row[c.SNAPSHOT_ID]]
        before, after = Previous.of(lake, earlier), Previous.of(lake, later)
        qmgr = row[c.QMGR]
        if _was_destination(before, qmgr) and not _has_left(before, after, qmgr):
            since = start_of(later)
            record_fault(
                upgrade,
                f"queue manager {qmgr}",
                f"an earlier release took {qmgr} for retired when its dump was missing at "
                f"{format_timestamp(since, 'seconds')}, so failures there count as arrived",
                f"If it still exists, supply its dump, with `--set rarely_dumped={qmgr}` if it is "
                "dumped less often",
                since=since,
                qmgr=qmgr,
            )


def _was_destination(snapshot: Previous, qmgr: str) -> bool:
    """Return whether a snapshot has a cluster queue, cluster topic or subscription on a host."""
    return qmgr in snapshot.defined and bool(
        distinct(snapshot.table(QUEUES.name), c.CLUSTER, qmgr=qmgr)
        or distinct(snapshot.table(TOPICS.name), c.CLUSTER, qmgr=qmgr)
        or qmgr in distinct(snapshot.table(SUBSCRIPTIONS.name), c.QMGR)
    )


def _has_left(before: Previous, after: Previous, qmgr: str) -> bool:
    """Return whether a full repository of each of a host's clusters lists all but that host."""
    channels = after.table(CLUSTER_CHANNELS.name)
    listing = distinct(after.table(CAPTURES.name), c.QMGR, subject="CLUSQMGR", whole=True)
    repositories = full_repositories(channels.to_pylist())
    listed = {cluster for repository, cluster in repositories if repository in listing}
    clusters = distinct(before.table(CLUSTER_CHANNELS.name), c.CLUSTER, qmgr=qmgr)
    return bool(clusters) and clusters <= listed and qmgr not in distinct(channels, c.QMGR)


def record_forwarded_puts(upgrade: Upgrade) -> None:
    """Doubt each load in which a release up to 1.3 took a channel's puts for new messages."""
    lake = upgrade.lake
    if not was_routed_before_1_4(lake):
        return
    # Such a put has the ID of a message that was sent to its queue manager and queue.
    sent = lake.read(OUTCOMES.name).where(~F.col(c.IS_LOCAL) & (F.hex(c.MESSAGE_ID).rlike("[^0]")))
    arrivals = sent.select(
        F.col(c.DEST_QMGR).alias(c.QMGR), F.col(c.DEST_OBJECT).alias(c.OBJECT_NAME), c.MESSAGE_ID
    )
    is_from_application = ~F.col(c.VIA).eqNullSafe(Via.CLUSTER.value)
    puts = lake.read_or_empty(MESSAGES.name).where(
        is_from_application & F.isnull(INBOUND_CHANNEL.name) & F.isnotnull(LOAD_ID)
    )
    time = F.unix_micros(c.PUT_TIME)
    repeats = puts.join(arrivals, arrivals.columns, "left_semi").groupBy(LOAD_ID)
    files = dict(column_tuples(lake.in_memory(LOADS.name), LOAD_ID, FILE))
    for load_id, first, last in sorted(repeats.agg(F.min(time), F.max(time)).collect()):
        record_fault(
            upgrade,
            f"load {load_id}",
            f"an earlier release took the puts of channels in {files.get(load_id, load_id)} for "
            "new messages, so they count twice",
            f"Run `clwl unload {load_id}`, load the file again, and run `clwl restate`",
            since=from_epoch_micros(first),
            until=from_epoch_micros(last + 1),
            load_id=load_id,
        )
