"""The tables that follow messages across queue managers: hops, their endings and their state.

Source: Hughson's deck, "Routing Into and Out of clusters" and "Rank and Overlapping Clusters";
CONTRACT, `clwl trace`. The contract does not have `hops`.
"""

from dataclasses import replace
from typing import Final

from clwl_spark.mq.vocabulary import Disposition, End
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import FOR_ANALYSTS, Column, Table, boolean, key, text, word
from clwl_spark.tables.routing import ROUTE_SOURCE

HOP: Final = "hop"
AT_QMGR: Final = "at_qmgr"
AT_SEQ: Final = "at_seq"
CAME_BACK: Final = "came_back"
ENDS: Final = "ends"
BATCH_ID: Final = "batch_id"
HOP_LIMIT: Final = "hop_limit"
FIRST_PLAN_ID: Final = "first_plan_id"
ENDING_ID: Final = "ending_id"
DECIDING_RULE: Final = "deciding_rule"
ORDINAL: Final = "ordinal"
SUBSCRIPTION: Final = "subscription"
COPIES: Final = "copies"
DISPOSITION: Final = "disposition"
CAUSE: Final = "cause"
READER_STATE: Final = "reader_state"
HAPPENS: Final = "happens"
CLASS_ID: Final = c.CLASS_ID
IS_EXPECTED: Final = "is_expected"


CUT_OFF: Final = (End.LOOP, End.MORE_HOPS)
"""Ends that following more hops may change."""

_ENDING: Final = {
    "disposition": text(DISPOSITION, f"What becomes of the message: {', '.join(Disposition)}"),
    "qmgr": text("final_qmgr", "Queue manager where the message ends"),
    "reason": Column("final_reason", "int", "MQRC of the put that failed; 0 = none"),
    "cause": text(CAUSE, "Kind of cause, such as QUEUE_FULL or CHANNEL_DOWN; blank = none"),
    "object": text("cause_object", "Object at fault; blank = none"),
    "owner": text("cause_qmgr", "Queue manager on which to fix that object; blank = none"),
    "queue": text("final_queue", "Queue that holds the message; blank = none, or not known"),
    "channel": text(c.CHANNEL, "Channel that the message waits for or blocks; blank = none"),
    "detail": text("detail", "What is wrong, or what the snapshot lacks"),
    "fix": text("fix", "How to fix it, or how to capture what is missing"),
}
ENDING_COLUMNS: Final = {name: x.name for name, x in _ENDING.items()}
"""The columns of `hop_endings`, by the attribute of `paths.model.Ending` that they store."""
FINAL: Final = tuple(ENDING_COLUMNS.values())[:5]
"""The columns that `hops` repeats from the worst ending of a row; null if it has no ending."""
RENAMED: Final = {
    c.OBJECT_NAME: (c.OBJECT_NAME, c.DEST_OBJECT, ENDING_COLUMNS["object"]),
    c.OBJECT_QMGR: (c.OBJECT_QMGR, c.DEST_QMGR, ENDING_COLUMNS["object"], ENDING_COLUMNS["qmgr"]),
}
"""For each name of a first put, the columns of its results that can repeat it."""

HOP_ENDINGS: Final = Table(
    "hop_endings",
    f"{FOR_ANALYSTS} One row per way in which a row of hops ends: that of the message, or of a "
    "subscriber's copy",
    (
        key(ENDING_ID, "Hash of the rows that belong together", "bigint"),
        key(ORDINAL, "Position among them, from 0; the worst is first", "int"),
        text(SUBSCRIPTION, "Subscription that gets the copy; null = none, or not known"),
        Column(COPIES, "double", "Messages or copies per row of hops; 0 = only a doubt"),
        *_ENDING.values(),
        boolean(IS_EXPECTED, "True if copies is an expected share, and not a routed choice"),
    ),
)
HOP_RESULTS: Final = Table(
    "hops",
    f"{FOR_ANALYSTS} One row per message and queue manager it passes through; each copy of a "
    "DIRECT publication has its own row",
    (
        key(c.QMGR, "Queue manager where the message was first put"),
        key(c.PUT_SEQ, "The message's put_seq on that queue manager", "bigint"),
        key(HOP, "Hop number; 1 = where the message was first put", "int"),
        Column(c.MESSAGE_ID, "binary", "The message's MQMD.MsgId"),
        Column(c.PUT_TIME, "timestamp", "When the message was put"),
        text(AT_QMGR, "Queue manager of this hop"),
        Column(AT_SEQ, "bigint", "The message's put_seq on at_qmgr, in order of arrival"),
        text(c.OBJECT_TYPE, "QUEUE or TOPIC"),
        text(c.OBJECT_NAME, "Object that the message is put to on at_qmgr"),
        text(
            c.OBJECT_QMGR,
            "Object queue manager; blank = none. For a publication at a topic host, the queue "
            "manager that sent it",
        ),
        text(c.SNAPSHOT_ID, "Snapshot in effect at put_time"),
        Column(
            c.PLAN_ID, "bigint", "Plan of the put; route_plans has those of hop 1 and of gateways"
        ),
        Column(c.REASON, "int", "MQ reason code (MQRC) of the put; 0 = success"),
        text(c.DEST_QMGR, "Next queue manager; null = the put failed"),
        text(c.DEST_OBJECT, "Destination object"),
        text(
            c.CHANNEL,
            "Channel used; null = delivered locally, or sent to a transmission queue named in "
            "a definition",
        ),
        text(c.CLUSTER, "Cluster of the route"),
        text(c.XMITQ, "Transmission queue; null = local"),
        boolean(c.IS_LOCAL, "True if the message stays on at_qmgr"),
        boolean(CAME_BACK, "True if it was already put to this object on this queue manager"),
        word(ENDS, End, "How the path ends here; null = it continues with the next hop"),
        *(replace(x, optional=True) for x in _ENDING.values() if x.name in FINAL),
        Column(ENDING_ID, "bigint", "Its rows in hop_endings; null = none", optional=True),
        Column(
            FIRST_PLAN_ID,
            "bigint",
            "Plan of the first put (route_plans); null = unknown",
            optional=True,
        ),
        boolean(
            c.BOUND,
            "True if it was bound to the route of an earlier message; null = unknown",
            optional=True,
        ),
        text(
            DECIDING_RULE,
            "Last rule that eliminated a candidate on at_qmgr, ignoring the cluster rules 0, 1 "
            "and 2; binding = an earlier message fixed the route; null = none, or unknown",
            optional=True,
        ),
    ),
)
"""The columns of `hops` that `cw.route` returns. The others could hide a user's own columns."""

HOPS: Final = replace(
    HOP_RESULTS,
    comment=f"{HOP_RESULTS.comment}. It is a view of outcomes and paths",
    columns=(
        *HOP_RESULTS.columns,
        text(
            c.VIA, "How the put reaches at_qmgr, as in route_plans; null = unknown", optional=True
        ),
        text(
            READER_STATE,
            "Whether the local queue that gets the message has a reader: READ, NO_READER, "
            "TRIGGERED or UNKNOWN; null = this hop delivers to no application's queue",
            optional=True,
        ),
        boolean(
            HAPPENS,
            "False if the message stops on an earlier hop, so that this row only shows where its "
            "route leads; null = unknown",
            optional=True,
        ),
        Column(
            CLASS_ID,
            "bigint",
            "Plan of the class of names that routed the put (route_plans); null = plan_id did",
            optional=True,
        ),
        ROUTE_SOURCE,
        text(c.RUN_ID, "Run that wrote it (runs); null = unknown", optional=True),
    ),
)
"""A stored lake has this as a view (`hop_view`). Tables in memory hold its rows."""

XMITQ_LINKS: Final = Table(
    "xmitq_links",
    "One row per point-to-point transmission queue that is not named after the queue "
    "manager it leads to; applies to all snapshots",
    (
        key(c.QMGR, "Queue manager that has the transmission queue"),
        key(c.XMITQ, "Transmission queue"),
        text(c.REMOTE_QMGR, "Queue manager at the other end of its channel"),
    ),
)
