"""Check a sender's brief runs against the backlog in the next capture (SEMANTICS S5).

A channel that stops again within seconds keeps the messages that the next capture's XQMSGSA shows,
and counts as sending the rest. That is in doubt only if the capture still shows more messages than
the lake has waiting then, as a CURDEPTH can.
"""

from collections import Counter

import pyarrow as pa

from clwl_spark.lakehouse.backlogs.channels import is_capture
from clwl_spark.lakehouse.backlogs.progress import unsettled_waits
from clwl_spark.lakehouse.events.gaps import GapKind
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS, QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import LEFT_AT, REACHED_AT, WAIT_CHANNEL, WAIT_END, WaitEnd
from clwl_spark.tables.counts import WEIGHT
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.timestamps import FIRST, LAST, to_epoch_micros


def without_explained_runs(lake: Lake, gaps: pa.Table) -> pa.Table:
    """Remove from rows of `timeline_gaps` the brief runs that the next capture agrees with."""
    is_kept = [
        gap[c.KIND] != GapKind.BRIEF_RUN or _has_unexplained_backlog(lake, gap)
        for gap in gaps.to_pylist()
    ]
    return gaps.filter(pa.array(is_kept, pa.bool_()))


def _has_unexplained_backlog(lake: Lake, gap: Row) -> bool:
    """Return whether the capture after a gap shows more messages for its channel than wait."""
    start = to_epoch_micros(gap["since"])
    captures = filter(is_capture, snapshot_catalog(lake).valid)
    head = next((head for head in captures if (head.valid_from or 0) > start), None)
    if head is None:  # The capture has been dropped, and the timeline is not rebuilt yet.
        return False
    qmgr = gap[c.QMGR]
    channel = gap[c.OBJECT]
    capture = Network(Snapshot.of(lake, head.snapshot_id), {})
    waiting = _waiting_by_channel(lake, qmgr, head.valid_from or 0)
    return _captured_backlog(capture, qmgr, channel, waiting) > waiting[channel]


def _waiting_by_channel(lake: Lake, qmgr: str, time: int) -> Counter[str]:
    """Count the messages that wait on a queue manager just before a time."""
    waiting: Counter[str] = Counter()
    for wait in unsettled_waits(lake, time - 1, put_before=time).to_pylist():
        is_queued = (wait[REACHED_AT] or FIRST) < time <= (wait[LEFT_AT] or LAST)
        if wait[AT_QMGR] == qmgr and is_queued and wait[WAIT_END] != WaitEnd.REFUSED:
            waiting[wait[WAIT_CHANNEL]] += wait[WEIGHT]
    return waiting


def _captured_backlog(capture: Network, qmgr: str, channel: str, waiting: Counter[str]) -> int:
    """Return a channel's XQMSGSA, or its part of its transmission queue's CURDEPTH if that is more.

    Cluster channels can share a queue. The part of each other one is its XQMSGSA, or its number in
    `waiting` if that is more.
    """
    backlogs: Counter[str] = Counter()
    xmitqs: dict[str, str] = {}
    for table in (CHANNEL_STATUS, MESSAGE_CHANNEL_STATUS):
        for status in capture.snapshot.lookup(table, c.QMGR, [qmgr]):
            backlogs[status[c.CHANNEL]] += status[c.BACKLOG] or 0
            xmitqs[status[c.CHANNEL]] = status[c.XMITQ] or ""
    xmitq = xmitqs.get(channel) or capture.channel(qmgr, channel).get(c.XMITQ) or ""
    depth = capture.row(QUEUE_STATUS, qmgr, c.QUEUE, xmitq).get(c.CURDEPTH) or 0
    sharing = [other for other in xmitqs if other != channel and xmitqs[other] == xmitq]
    of_others = sum(max(backlogs[other], waiting[other]) for other in sharing)
    return int(max(backlogs[channel], depth - of_others))
