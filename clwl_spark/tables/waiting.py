"""The tables of messages that wait on transmission queues: reallocation, and queue switches.

Source: CONTRACT, table `reallocations`; SEMANTICS 7, 8, P22, P27 to P32 (Dick's article, and IBM's
page on transmission queues).
"""

from enum import StrEnum
from typing import Final

from clwl_spark.mq import vocabulary as v
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, key, text, word

EVENT_ID: Final = "event_id"
EVENT_NUMBER: Final = "event_number"
AT: Final = "at"
FROM_CHANNEL: Final = "from_channel"
TO_CHANNEL: Final = "to_channel"
FROM_XMITQ: Final = "from_xmitq"
TO_XMITQ: Final = "to_xmitq"
TO_QMGR: Final = "to_qmgr"
TO_OBJECT: Final = "to_object"
TO_CLUSTER: Final = "to_cluster"
OUTCOME: Final = "outcome"
DECIDING_RULE: Final = "deciding_rule"
INELIGIBLE_REASON: Final = "ineligible_reason"
MESSAGE_KEY: Final = "message_key"
DUPLICATE: Final = "duplicate"
PROGRESS: Final = "progress"
WAITING: Final = "waiting"
MOVED: Final = "moved"
STILL_FAVOURED: Final = "still_favoured"
FAILED: Final = "failed"
NOT_ELIGIBLE: Final = "not_eligible"
CHOICES_MADE: Final = "choices_made"
CHOSEN: Final = "chosen"
LAST: Final = "last"
FACTOR: Final = "factor"
SWITCH_ID: Final = "switch_id"
POSITION: Final = "position"
ARRIVED_AT: Final = "arrived_at"
PLACED_AT: Final = "placed_at"
HOW: Final = "how"
SINCE: Final = "since"
WAITING_BY: Final = "waiting_by"
PUT_FROM: Final = "put_from"


class Reallocation(StrEnum):
    """What became of a waiting message when its channel stopped."""

    MOVED = "MOVED"
    STILL_FAVOURED = "STILL_FAVOURED"
    FAILED = "FAILED"
    NOT_ELIGIBLE = "NOT_ELIGIBLE"


class IneligibleReason(StrEnum):
    """Why a waiting message cannot be reallocated, in the order of the checks."""

    BIND_ON_OPEN = "BIND_ON_OPEN"
    LOGICAL_GROUP = "LOGICAL_GROUP"
    NAMED_QMGR = "NAMED_QMGR"
    SYSTEM_MESSAGE = "SYSTEM_MESSAGE"
    IN_DOUBT = "IN_DOUBT"


class WaitingBy(StrEnum):
    """The source that selects a channel's waiting messages (SEMANTICS 8, "Who waits")."""

    SINCE = "SINCE"
    BACKLOG = "BACKLOG"
    STATUS_BACKLOG = "STATUS_BACKLOG"
    TIER = "TIER"
    NONE = "NONE"
    ALL = "ALL"


class Progress(StrEnum):
    """The progress of an event. RUNNING without a process means that it was killed."""

    RUNNING = "RUNNING"
    DONE = "DONE"


class Placement(StrEnum):
    """How a message reached the queue that it is on after a switch."""

    SWITCHED = "SWITCHED"
    REBALANCED = "REBALANCED"
    PUT_ON_NEW = "PUT_ON_NEW"
    LEFT = "LEFT"


_STATUSES: Final = tuple(v.STATUS_TIERS)

REALLOCATIONS: Final = Table(
    "reallocations",
    "One row per waiting message and simulated channel event: where it would move, or why it would "
    "stay. It has the last `clwl reallocate` of each queue manager",
    (
        text(EVENT_ID, "The event (reallocation_events)"),
        Column(AT, "timestamp", "When the channel stopped, or a retry failed"),
        Column(c.MESSAGE_ID, "binary", "The message's MQMD.MsgId"),
        Column(c.PUT_SEQ, "bigint", "The message's put_seq"),
        text(c.QMGR, "Queue manager where the message waits"),
        text(FROM_CHANNEL, "Channel that it waited for"),
        text(TO_CHANNEL, "Channel that it waits for now; null = no longer waiting"),
        text(FROM_XMITQ, "Transmission queue that it was on"),
        text(TO_XMITQ, "Transmission queue that it is on now; null = it went to a local queue"),
        word(OUTCOME, Reallocation, "Result of the reallocation"),
        Column(
            DECIDING_RULE,
            "int",
            "For STILL_FAVOURED: the rule that left only its channel (can be 0 or 15)",
        ),
        word(INELIGIBLE_REASON, IneligibleReason, "For NOT_ELIGIBLE: why it cannot move"),
        Column(c.REASON, "int", "For FAILED: the MQRC of the new choice"),
        text(TO_QMGR, "For MOVED: the new destination queue manager"),
        Column(EVENT_NUMBER, "bigint", "Number of the event in the lake, from 1"),
        Column(c.PLAN_ID, "bigint", "Plan of the first put (route_plans)"),
        Column(MESSAGE_KEY, "bigint", "Identifies its outcome: a hash of the outcome's columns"),
        Column(DUPLICATE, "int", "Index among identical outcomes, from 0"),
        text(TO_OBJECT, "For MOVED: the new dest_object", optional=True),
        text(TO_CLUSTER, "For MOVED: the new cluster", optional=True),
    ),
)
REALLOCATION_EVENTS: Final = Table(
    "reallocation_events",
    "One row per channel stop or failed retry for which waiting messages were reallocated",
    (
        key(EVENT_ID, "The event"),
        Column(EVENT_NUMBER, "bigint", "Number of the event in the lake, from 1"),
        text(c.QMGR, "Queue manager that owns the channel"),
        text(c.CHANNEL, "The channel"),
        word(c.STATUS, _STATUSES, "New channel status"),
        Column(AT, "timestamp", "Time of the event"),
        text(c.SNAPSHOT_ID, "Snapshot in effect at that time"),
        word(PROGRESS, Progress, "RUNNING = in progress, or killed; DONE = complete"),
        Column(WAITING, "bigint", "Messages that waited for the channel"),
        Column(MOVED, "bigint", "Messages with outcome MOVED"),
        Column(STILL_FAVOURED, "bigint", "Messages with outcome STILL_FAVOURED"),
        Column(FAILED, "bigint", "Messages with outcome FAILED"),
        Column(NOT_ELIGIBLE, "bigint", "Messages with outcome NOT_ELIGIBLE"),
        Column(CHOICES_MADE, "bigint", "Choices added to the balancing history (SEMANTICS P29)"),
        word(
            WAITING_BY,
            WaitingBy,
            "What selected the waiting messages: an option, channel_status.backlog or the "
            "channel's status tier; ALL = every message of the channel; null = ALL",
            optional=True,
        ),
        Column(
            PUT_FROM,
            "timestamp",
            "Only messages put from this time on were waiting; null = no limit",
            optional=True,
        ),
        Column(
            c.BACKLOG,
            "bigint",
            "Only this many of the latest messages were waiting; null = no limit",
            optional=True,
        ),
    ),
)
REALLOCATION_CHOICES: Final = Table(
    "reallocation_choices",
    "One row per event and chosen channel: what the event adds to the balancing history",
    (
        key(EVENT_ID, "The event"),
        key(c.DEST_QMGR, "Queue manager that the channel leads to"),
        key(c.CHANNEL, "Channel"),
        Column(CHOSEN, "bigint", "How often it was chosen"),
        Column(LAST, "bigint", "Position of its last choice in the event, from 1"),
        Column(FACTOR, "bigint", "Sum of 1000 div CLWLWGHT over its choices"),
    ),
)
CHANNEL_EVENTS: Final = Table(
    "channel_events",
    "One row per channel stop or failed retry; the input of `clwl reallocate --events`",
    (
        text(c.QMGR, "Queue manager that owns the cluster-sender channel"),
        text(c.CHANNEL, "The channel"),
        text(c.STATUS, "New channel status, such as STOPPED or RETRYING"),
        Column(AT, "timestamp", "Time of the event"),
        Column(
            SINCE, "timestamp", "If set, messages put after this time are waiting", optional=True
        ),
        Column(
            c.BACKLOG,
            "bigint",
            "If set, this many of the latest messages are waiting",
            optional=True,
        ),
    ),
)
SWITCHES: Final = Table(
    "switches",
    "One row per simulated switch of a channel to another transmission queue",
    (
        key(SWITCH_ID, "The simulation"),
        text(c.QMGR, "Queue manager that owns the channel"),
        text(c.CHANNEL, "The channel"),
        text(c.SNAPSHOT_ID, "Snapshot whose definitions were used"),
        text(FROM_XMITQ, "Transmission queue before the switch"),
        text(TO_XMITQ, "Transmission queue after the switch"),
        Column("started_at", "timestamp", "When the channel starts (step 1)"),
        Column(
            "step_2_at",
            "timestamp",
            "When the old queue has no more of its messages (step 2); null = not reached",
        ),
        Column("waiting", "bigint", "Messages waiting for the channel at the start"),
        Column("switched", "bigint", "Messages that the switch moved to the new queue"),
        Column("rebalanced", "bigint", "Messages that workload balancing moved elsewhere"),
        Column("put_on_new", "bigint", "Messages put directly on the new queue (step 2)"),
        Column("left_on_old", "bigint", "Messages left on the old queue by an interruption"),
        Column("rolled_back", "bigint", "Moves rolled back by interruptions"),
    ),
)
SWITCHED_MESSAGES: Final = Table(
    "switched_messages",
    "One row per message in a simulated switch: its queue, and when and how it got there",
    (
        text(SWITCH_ID, "The simulation"),
        Column(POSITION, "bigint", "Order in which the channel transfers them, from 0"),
        text(c.QMGR, "Queue manager where the message waits"),
        text(c.CHANNEL, "Channel that it waits for"),
        Column(c.PUT_SEQ, "bigint", "The message's put_seq"),
        Column(c.MESSAGE_ID, "binary", "The message's MQMD.MsgId"),
        Column(ARRIVED_AT, "timestamp", "When it was put on a transmission queue"),
        Column(PLACED_AT, "timestamp", "When it reached its current queue"),
        word(HOW, Placement, "How it reached that queue"),
        text(c.XMITQ, "Transmission queue that it is on; null = it went to a local queue"),
    ),
)
