"""The tables of routing: messages, their outcomes, and the plans and candidates behind them."""

from dataclasses import replace
from typing import Final

from clwl_spark.mq import vocabulary as v
from clwl_spark.mq.text.lists import other_than
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import FOR_ANALYSTS, Column, Table, boolean, key, text, word

LOAD: Final = text("load_id", "Load that supplied the row (loads); null = unknown", optional=True)
APPLICATION: Final = text(
    c.APPLICATION, "Name of the application that put the message; null = unknown", optional=True
)
INBOUND_CHANNEL: Final = text(
    c.INBOUND_CHANNEL,
    "Receiving channel that made the put; blank = its name was not recorded; null = none",
    optional=True,
)
_RECORDED: Final = {
    c.RECORDED_ROUTE: "Hops that MQ recorded, in any order, such as 'QA>GATE GATE>QB'; null = none",
    c.RECORDED_QMGR: "Queue manager that MQ resolved the put to; null = not recorded",
    c.RECORDED_OBJECT: "Queue that MQ resolved the put to; null = not recorded",
    c.RECORDED_XMITQ: "Transmission queue that MQ used; null = none, or not recorded",
    c.RECORDED_CONTEXT: "What all records of the message share: its MQMD put time or its trace ID",
}
KEPT_VALUES: Final = "kept_values"
ANNOTATIONS: Final = (c.APPLICATION, *_RECORDED, c.INBOUND_CHANNEL, KEPT_VALUES)
"""The columns of `messages` that a load adds. A user's column of such a name has any type."""
_MESSAGE = (
    Column(c.MESSAGE_ID, "binary", "MQMD.MsgId; need not be unique"),
    Column(c.PUT_TIME, "timestamp", "When the message was put"),
    text(c.OBJECT_TYPE, "QUEUE or TOPIC; null = QUEUE"),
    text(c.OBJECT_NAME, "Queue name or topic string"),
    text(c.OBJECT_QMGR, "Object queue manager named by the put; blank = none"),
    text(c.BIND, "AS_Q_DEF, ON_OPEN, NOT_FIXED, ON_GROUP; null = AS_Q_DEF"),
    Column(c.OPEN_ID, "bigint", "Identifies the MQOPEN that the put belongs to"),
    Column(c.GROUP_ID, "binary", "MQMD.GroupId"),
    boolean(c.LOGICAL_ORDER, "MQPMO_LOGICAL_ORDER; null = false"),
    text(
        c.VIA,
        "LOCAL = put by an application, CLUSTER = arrived over a cluster channel; null = LOCAL",
    ),
    boolean(c.PERSISTENT, "True if the message is persistent"),
    Column(c.MSG_LENGTH, "int", "Message length in bytes"),
    text(c.SCOPE, "Scope of a publication: ALL or QMGR; null = ALL", optional=True),
    boolean(
        c.SYNTHETIC,
        "True if `clwl load --synthesize` generated it from a count; null = false",
        optional=True,
    ),
    LOAD,
    APPLICATION,
    *(text(x, y, optional=True) for x, y in _RECORDED.items()),
    INBOUND_CHANNEL,
)
_REQUIRED: Final = (c.PUT_TIME, c.OBJECT_NAME)
"""Besides the key, a writer of plain messages needs no other column."""
MESSAGES: Final = Table(
    "messages",
    f"{FOR_ANALYSTS} One row per put; (qmgr, put_seq, message_id) identifies it",
    (
        Column(c.QMGR, "string", "Queue manager where the message is put", True, nullable_key=True),
        Column(
            c.PUT_SEQ,
            "bigint",
            "Increases in put order on each queue manager",
            True,
            nullable_key=True,
        ),
        *(x if x.name in _REQUIRED else replace(x, optional=True) for x in _MESSAGE),
        Column(
            KEPT_VALUES,
            "string",
            "Your columns from --keep-columns, as a JSON object of text. The view puts has them "
            "with their types; null = none",
            optional=True,
            on_request=True,
        ),
    ),
    by_anyone=True,
)
PUT_COLUMNS: Final = tuple(other_than(MESSAGES.names, KEPT_VALUES))
"""The columns of `messages` that routing can see, and that `rejected_messages` has too."""
OUTCOME_RESULTS: Final = Table(
    "outcomes",
    f"{FOR_ANALYSTS} One row per routed message, with its first hop; one per copy of a "
    "publication with CLROUTE(DIRECT)",
    (
        key(c.QMGR, "Queue manager where the message was put"),
        key(c.PUT_SEQ, "The message's put_seq", "bigint"),
        Column(c.MESSAGE_ID, "binary", "The message's MQMD.MsgId"),
        Column(c.PUT_TIME, "timestamp", "When the message was put"),
        text(c.OBJECT_TYPE, "QUEUE or TOPIC, with the default applied"),
        text(c.OBJECT_NAME, "Queue name or topic string"),
        text(c.OBJECT_QMGR, "Object queue manager named by the put; blank = none"),
        text(c.SNAPSHOT_ID, "Snapshot in effect at put_time"),
        Column(c.PLAN_ID, "bigint", "Plan used (route_plans)"),
        Column(c.REASON, "int", "MQ reason code (MQRC) of the put; 0 = success"),
        text(c.DEST_QMGR, "Destination queue manager; null = the put failed"),
        text(c.DEST_OBJECT, "Destination object"),
        text(
            c.CHANNEL,
            "Channel used; null = delivered locally, or sent to a transmission queue named in "
            "a definition",
        ),
        text(c.CLUSTER, "Cluster of the route"),
        text(c.XMITQ, "Transmission queue used; null = delivered locally"),
        boolean(c.IS_LOCAL, "True if the message stays on qmgr"),
        boolean(c.BOUND, "True if it was bound to the route of an earlier message"),
        boolean(c.OUT_OF_ORDER, "True if a message with a higher put_seq was routed before it"),
        text(c.RUN_ID, "Run that wrote it (runs); null = unknown", optional=True),
    ),
    # Files hold rows of many queue managers and channels, whose extremes let no reader pass one
    # over; all columns' statistics would be a third of the time of writing.
    skipped_by=(c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.SNAPSHOT_ID, c.REASON),
)
"""The columns of `outcomes` that `cw.route` always returns."""
ROUTE_SOURCE: Final = text(
    c.ROUTE_SOURCE,
    "recorded = its handle or group is bound where MQ recorded this message; otherwise simulated. "
    "null = simulated",
    optional=True,
)
FIRST_HOPS: Final = replace(OUTCOME_RESULTS, columns=(*OUTCOME_RESULTS.columns, ROUTE_SOURCE))
"""The columns of `outcomes` that describe a message's first hop."""
OPTIONS: Final = (c.BIND, c.PERSISTENT, c.MSG_LENGTH, c.APPLICATION)
"""The columns of `messages` that `outcomes` repeats, so that a count needs no join."""
OUTCOMES: Final = replace(
    FIRST_HOPS,
    columns=(
        *FIRST_HOPS.columns,
        Column(
            c.PATH_ID,
            "bigint",
            "The message's path (paths), which has the hops of all its copies; null = routed "
            "with --hops 0",
            optional=True,
        ),
        Column(
            c.COPY_NUMBER,
            "int",
            "0, or from 1 for the further copies of a publication. Each put has one row with 0",
            optional=True,
        ),
        Column(
            c.AT_SEQS,
            "array<bigint>",
            "The at_seq of each later hop, in the order of paths.arrival; null = none, or "
            "copy_number is not 0",
            optional=True,
        ),
        Column(
            c.CLASS_ID,
            "bigint",
            "Plan of the class of names that routed the put (route_plans); null = plan_id did",
            optional=True,
        ),
        Column(
            c.PLAN_IDS,
            "array<bigint>",
            "The plan_id of each of those hops, if class_id is not null; null = as in paths",
            optional=True,
        ),
        text(c.BIND, "The put's bind option, with the default applied", optional=True),
        *(
            Column(column.name, column.type, "As in messages", optional=True)
            for column in MESSAGES.only_columns(*OPTIONS[1:])
        ),
    ),
)
REJECTED_MESSAGES: Final = Table(
    "rejected_messages",
    f"{FOR_ANALYSTS} One row per message that was rejected instead of routed",
    (
        text(c.QMGR, "As in messages"),
        Column(c.PUT_SEQ, "bigint", "As in messages"),
        *_MESSAGE,
        word(
            c.ERROR,
            v.RejectError,
            "Why it was rejected. Unreadable numbers and timestamps are stored as null, "
            "invalid UTF-8 as U+FFFD. DUPLICATE = a message with the same qmgr, put_seq and "
            "message_id was already routed",
        ),
        Column(c.REJECTED_AT, "timestamp", "Start time of the run that rejected it"),
    ),
)
ROUTE_PLANS: Final = Table(
    "route_plans",
    "One row per distinct request (snapshot, queue manager, object, via) and its resolution",
    (
        key(c.PLAN_ID, "Hash of the request", "bigint"),
        text(c.SNAPSHOT_ID, "Snapshot that the plan applies to"),
        text(c.QMGR, "Queue manager where the message is put"),
        text(c.OBJECT_TYPE, "QUEUE or TOPIC"),
        text(c.OBJECT_NAME, "Queue name or topic string"),
        text(c.OBJECT_QMGR, "Object queue manager named by the put; blank = none"),
        text(c.VIA, "LOCAL = put by an application, CLUSTER = arrived over a cluster channel"),
        word(c.KIND, v.PlanKind, "Kind of destination that the request resolves to"),
        Column(c.REASON, "int", "MQ reason code (MQRC) of every such put; 0 = success"),
        text(c.RESOLVED_OBJECT, "Object after name resolution (a topic object for TOPIC)"),
        text(c.RESOLVED_QMGR, "Object queue manager after name resolution"),
        Column(
            c.RESOLUTION_PATH,
            "array<string>",
            "Objects on the resolution path, as NAME or NAME@QMGR",
        ),
        word(c.BIND_DEFAULT, v.DefBind, "DEFBIND value used for AS_Q_DEF"),
        Column(c.RESET_EPOCH, "bigint", "Number of balancing history resets up to this snapshot"),
        text(c.XMITQ, "Transmission queue, if kind is XMITQ"),
        Column("choices", "int", "Choices per message: one per copy of a publication, otherwise 1"),
        boolean(
            c.FIRST_OPEN,
            "True if it relies on a first-open repository lookup; null = unknown",
            optional=True,
        ),
        word(c.SCOPE, v.Reach, "Scope of a publication; null = ALL", optional=True),
        word(
            c.CLROUTE,
            v.ClusterRoute,
            "How a publication is routed: one copy to a topic host (TOPICHOST), or one to "
            "each subscribing queue manager (DIRECT); null = kind is not TOPIC, or unknown",
            optional=True,
        ),
        text(
            c.TOPICSTR,
            "Topic string published by a put to an alias with TARGTYPE(TOPIC); otherwise null",
            optional=True,
        ),
        text(
            c.FAILED_STEP,
            f"Step that failed, if reason is not 0: {', '.join(v.FailedStep)}; null = none, "
            "or unknown",
            optional=True,
        ),
        text(
            c.FAILED_OBJECT,
            "Object where resolution failed; blank = none; null = unknown",
            optional=True,
        ),
    ),
)
ROUTE_CANDIDATES: Final = Table(
    "route_candidates",
    "One row per candidate of a plan: an instance, a channel and the cluster of each",
    (
        Column(c.PLAN_ID, "bigint", "The plan (route_plans)"),
        Column(c.CHOICE, "int", "Copy number of a DIRECT publication, from 0; otherwise 0"),
        text(c.KIND, "Kind of the plan: QUEUE, QMGR or TOPIC"),
        text(c.DEST_QMGR, "Queue manager of the instance"),
        text(c.DEST_OBJECT, "Name of the instance"),
        text(c.CHANNEL, "CLUSRCVR of dest_qmgr"),
        text(c.INSTANCE_CLUSTER, "Cluster that the instance is shared in"),
        text(c.CHANNEL_CLUSTER, "Cluster that the channel is shared in"),
        boolean(c.IS_LOCAL, "dest_qmgr is the putting queue manager"),
        boolean(c.IS_ALIAS, "The instance is a queue manager alias"),
        boolean(c.INSTANCE_SHARED, "The putting queue manager is in instance_cluster (rule 1)"),
        boolean(c.CHANNEL_SHARED, "The putting queue manager is in channel_cluster (rule 1)"),
        Column(c.CHANNEL_RANK, "int", "CLWLRANK of the channel, or of the alias (rule 3)"),
        Column(c.QUEUE_RANK, "int", "CLWLRANK of the queue (rule 4)"),
        boolean(c.PUT_ENABLED, "PUT or PUB of the instance (rule 5)"),
        boolean(c.USES_LOCAL, "True if a local instance takes all messages (rule 6)"),
        boolean(c.SUSPENDED, "dest_qmgr is suspended in channel_cluster (rule 7)"),
        text(c.STATUS, "Channel status (rules 8-11)"),
        Column(c.STATUS_TIER, "int", "Tier of the channel status; 1 = best (rules 8-11)"),
        Column(c.NETPRTY, "int", "NETPRTY (rule 12)"),
        Column(c.CHANNEL_PRTY, "int", "CLWLPRTY of the channel, or of the alias (rule 13)"),
        Column(c.QUEUE_PRTY, "int", "CLWLPRTY of the queue (rule 14)"),
        Column(c.CLWLWGHT, "int", "CLWLWGHT (balancing)"),
        Column(
            c.ELIMINATED_BY,
            "int",
            "Rule that eliminated the candidate; 100 = the exit; null = not eliminated",
        ),
        Column(
            c.PUT_REASON,
            "int",
            "MQRC of a put that takes this route; null = it succeeds",
            optional=True,
        ),
        text(
            c.FAILED_OBJECT,
            "Transmission queue or streaming queue that causes put_reason",
            optional=True,
        ),
    ),
)
