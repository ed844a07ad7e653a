"""The messages that an outage holds up, or that MQ's records decide. Source: SEMANTICS 14, 16."""

from dataclasses import replace
from enum import StrEnum
from typing import Final

from clwl_spark.mq.text.lists import other_than
from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables import hops as j
from clwl_spark.tables.declare import Column, Table, boolean, text
from clwl_spark.tables.routing import MESSAGES, OPTIONS

HELD_PATH_ID: Final = "held_path_id"
PREDICTED_PATH_ID: Final = "predicted_path_id"
EVIDENCE: Final = "evidence"
MISMATCH: Final = "mismatch"
SHOWS_END: Final = "shows_end"
RECORDED_AT: Final = "recorded_at"
NOT_PREDICTED: Final = "NOT_PREDICTED"
"""The cause of a failure that MQ recorded, and that the snapshot does not explain."""
UNEXPECTED_ROUTE: Final = "UNEXPECTED_ROUTE"
"""The cause of an unknown end: MQ used a route on which the snapshot has a fault."""
PART: Final = "part"
ROUTED_UNDER: Final = "routed_under"
REACHED_AT: Final = "reached_at"
LEFT_AT: Final = "left_at"
DELAYED_UNTIL: Final = "delayed_until"
WAIT_CAUSE: Final = "wait_cause"
WAIT_QMGR: Final = "wait_qmgr"
WAIT_OBJECT: Final = "wait_object"
WAIT_CHANNEL: Final = "wait_channel"
WAIT_END: Final = "wait_end"
NEXT_QMGR: Final = "next_qmgr"
CHANNEL_STATE: Final = "channel_state"
STAY_REASON: Final = "stay_reason"
NO_OTHER_ROUTE: Final = "no_other_route"
DOWN_SINCE: Final = "down_since"
DOWN_UNTIL: Final = "down_until"
IS_OVER_LIMIT: Final = "is_over_limit"
FAILS_NEXT: Final = "fails_next"
FIRST_NAMES: Final = k.FIRST_NAMES
DELAY: Final = (DELAYED_UNTIL, WAIT_CAUSE, WAIT_QMGR, WAIT_OBJECT)
"""The columns that say until when, and why, an ending was delayed."""


class Part(StrEnum):
    """What a row of `held_paths` describes."""

    HOP = "HOP"
    COPIES = "COPIES"
    WAIT = "WAIT"


class WaitEnd(StrEnum):
    """How a message leaves a backlog, or that it never joins it."""

    SENT = "SENT"
    MOVED = "MOVED"
    REFUSED = "REFUSED"


class StayReason(StrEnum):
    """Why a message is not reallocated, apart from the values of `IneligibleReason`."""

    STILL_FAVOURED = "STILL_FAVOURED"
    NOT_CLUSTER_CHANNEL = "NOT_CLUSTER_CHANNEL"
    CHANNEL_STOPPED = "CHANNEL_STOPPED"
    CHANNEL_NOT_STOPPED = "CHANNEL_NOT_STOPPED"


class Evidence(StrEnum):
    """What the result of a message rests on."""

    CONFIRMED = "confirmed"
    CORRECTED = "corrected"
    PREDICTED = "predicted"


class Mismatch(StrEnum):
    """The likeliest reason why a record contradicts the prediction."""

    STATUS = "STATUS"
    UNKNOWN_QUEUE = "UNKNOWN_QUEUE"
    UNSEEN_FAULT = "UNSEEN_FAULT"
    DEFINITIONS = "DEFINITIONS"
    CHOICE = "CHOICE"


_PREDICTED: Final = Column(
    PREDICTED_PATH_ID,
    "bigint",
    "The path without MQ's records (held_paths, or path_id if there was no wait); null = the "
    "records changed nothing",
    optional=True,
)
_ID: Final = Column(HELD_PATH_ID, "bigint", "The path that they really take (held_paths)")

HELD_PATHS: Final = Table(
    "held_paths",
    "One row per distinct path of held messages, and hop or wait on it. The views current_hops "
    "and waits join it to the messages",
    (
        replace(_ID, comment="Hash of the path's rows"),
        *k.PATHS.only_columns(k.STEP, *k.STEP_NAMES),
        *(text(y, f"{x} of the first put, or its class of names") for x, y in FIRST_NAMES.items()),
        text(
            PART,
            "HOP; COPIES for subscribers' copies that are followed apart from their hop; or WAIT",
        ),
        text(ROUTED_UNDER, "Snapshot under which at_qmgr chose this route"),
        Column(REACHED_AT, "timestamp", "When at_qmgr chose this route; null = at put_time"),
        Column(DELAYED_UNTIL, "timestamp", "When the hop was completed; null = at put_time"),
        text(WAIT_CAUSE, "Cause of this wait or, on a hop, of the first one before it"),
        text(WAIT_QMGR, "Queue manager on which to fix that cause"),
        text(WAIT_OBJECT, "Object to fix"),
        text(WAIT_CHANNEL, "Channel of any type that the message waits for; blank = none exists"),
        text(NEXT_QMGR, "Queue manager at its other end; blank = not known"),
        text(CHANNEL_STATE, "Its status when the wait began; blank = not captured"),
        Column(LEFT_AT, "timestamp", "When the wait ended; null = it has not"),
        text(
            WAIT_END, "SENT, MOVED, or REFUSED by a full transmission queue; null = still waiting"
        ),
        text(STAY_REASON, "Why the message is not reallocated"),
        Column(DOWN_SINCE, "timestamp", "First snapshot that shows the outage; null = a block"),
        Column(DOWN_UNTIL, "timestamp", "First snapshot that shows its end; null = none"),
        boolean(
            IS_OVER_LIMIT, "True if the transmission queue was full, provided the outage lasted"
        ),
        boolean(
            FAILS_NEXT, "True if the message fails at or after this wait, and before any other"
        ),
        Column(
            NO_OTHER_ROUTE,
            "string",
            "Why the message did not take another route, in words",
            optional=True,
        ),
    ),
    skipped_by=(c.SNAPSHOT_ID,),
)

MESSAGE_KEY: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.MESSAGE_ID, j.FIRST_PLAN_ID, c.RUN_ID)

HELD_MESSAGES: Final = Table(
    "held_messages",
    "One row per message that waits, waited, blocks a channel, or is refused because of a backlog, "
    "or whose path MQ's records change. Its rows in held_paths supersede those in hops",
    (
        *(
            Column(x.name, x.type, "As in hops, on hop 1")
            for x in j.HOPS.only_columns(*MESSAGE_KEY, *FIRST_NAMES)
        ),
        *(Column(x.name, x.type, "As in messages") for x in MESSAGES.only_columns(*OPTIONS)),
        Column(k.PATH_ID, "bigint", "Its path as of the put (paths)"),
        replace(_ID, comment="The path that it really takes (held_paths)"),
        _PREDICTED,
    ),
    skipped_by=(c.PUT_TIME, HELD_PATH_ID),
)

HELD_COUNTS: Final = Table(
    "held_counts",
    "One row per held path and row of counts: the messages that take that path instead",
    (_ID, *k.COUNTS.without_columns(c.OUT_OF_ORDER), _PREDICTED),
)
"""The columns of the counts of `held_messages`. No table stores them."""
COUNT_KEY: Final = tuple(other_than(k.COUNT_KEY, c.OUT_OF_ORDER))

HELD_MARKS: Final = replace(
    k.GATE_MARKS,
    name="held_marks",
    comment="One row per update of held_messages, with the outcomes and snapshots that it covers",
)

RECORDED_RESULTS: Final = Table(
    "recorded_results",
    "One row per routed message that MQ recorded, or that changes places with a recorded one",
    (
        *HELD_MESSAGES.only_columns(*MESSAGE_KEY),
        text(c.SNAPSHOT_ID, "Snapshot in effect at put_time"),
        text(EVIDENCE, "confirmed or corrected; predicted if the records stop before its end"),
        text(MISMATCH, f"Likeliest cause of a correction: {', '.join(Mismatch)}; null = none"),
        boolean(SHOWS_END, "True if a record shows how it ends"),
        Column(RECORDED_AT, "timestamp", "Time of its last record, or else put_time"),
    ),
    skipped_by=(c.PUT_TIME, RECORDED_AT),
)
HELD_TABLES: Final = (HELD_PATHS, HELD_MESSAGES, RECORDED_RESULTS, HELD_MARKS)
