"""The tables that are derived for each day of puts, and replaced a whole day at a time."""

from dataclasses import replace
from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables import counts as k
from clwl_spark.tables.backlogs import HELD_MESSAGES, PREDICTED_PATH_ID, Evidence
from clwl_spark.tables.declare import FOR_ANALYSTS, Column, Table, boolean, text

_PUT_DATE: Final = Column(
    k.PUT_DATE, "date", "Date of the puts in the lake's time zone, whatever the session's is"
)
_TARGET: Final = (
    text(c.OBJECT_TYPE, "QUEUE or TOPIC"),
    text(
        c.OBJECT_NAME,
        "Queue name or topic string that the application used, or its class of names, such as "
        "AMQ.*",
    ),
    text(c.OBJECT_QMGR, "Object queue manager named by the put; blank = none"),
)

TRAFFIC: Final = Table(
    "traffic",
    f"{FOR_ANALYSTS} How many messages end where and why, without the rejected puts. A row is a "
    "group of messages that were put in the same ten minutes, take the same path and end alike",
    (
        _PUT_DATE,
        Column(c.PUT_TIME, "timestamp", "Start of the ten minutes in which the messages were put"),
        text(c.SNAPSHOT_ID, "Snapshot in effect at put_time"),
        text(c.RUN_ID, "Run that routed them (runs); null = unknown"),
        Column(k.PATH_ID, "bigint", "Their path, as in hop_traffic"),
        text(c.QMGR, "Queue manager where the messages were put"),
        *_TARGET,
        text(c.BIND, "Bind option of the puts"),
        boolean(c.PERSISTENT, "True if the messages are persistent; null = unknown"),
        text(
            "disposition",
            "delivered, no_reader, refused, waiting, dead_lettered, blocking, discarded, "
            "no_subscriber, looping or unknown. It is refused or unknown if the end of the path is "
            "not stored",
        ),
        boolean(
            "is_harm", "True if the message does not arrive, or arrives where it can never be read"
        ),
        boolean(
            "has_arrived",
            "True if the message arrives without harm. This and is_harm are both false if its end "
            "is not known, or a publication has no subscriber",
        ),
        text("final_qmgr", "Queue manager where the message ends; blank or null = not known"),
        text("final_queue", "Queue that holds the message; blank or null = none, or not known"),
        Column("final_reason", "int", "MQ reason code (MQRC) of the put that failed; 0 = none"),
        text("subscription", "Subscription that gets the copy; null = none, or not known"),
        text(
            "cause",
            "Kind of root cause, such as QUEUE_FULL; blank = none; null = not followed. A message "
            "that is delivered late keeps the cause of its first wait",
        ),
        text("cause_qmgr", "Queue manager on which to fix the cause; blank or null = none"),
        text("cause_object", "Object to fix; blank or null = none"),
        text("detail", "What is wrong; blank = nothing"),
        text("fix", "How to fix the cause; blank = none"),
        Column(
            k.WEIGHT, "double", "Number of messages; each subscriber's copy of a publication counts"
        ),
        Column(k.BYTES, "double", "Sum of their known lengths; null = none is known"),
        Column(k.FIRST_PUT, "timestamp", "Earliest put_time"),
        Column(k.LAST_PUT, "timestamp", "Latest put_time"),
        text(
            "progress",
            "arrived, arrived_late, waiting or failed; otherwise unknown or no_subscriber",
        ),
        Column(
            "longest_delay_seconds",
            "double",
            "Longest time from a put to the end of its last wait, among the messages that arrive "
            "late. This is an upper bound, unless an event gives that time",
        ),
        text(c.APPLICATION, "Application that put the messages; null = unknown"),
        Column("confirmed", "double", "Number of the messages whose result MQ's records confirm"),
        Column(
            "corrected", "double", "Number whose result they corrected. The rest are only predicted"
        ),
        Column(c.REASON, "int", "The same as final_reason, under its name in puts"),
        text(
            "failure",
            "Cause of the harm, or else the disposition in capitals; null = there is no harm",
        ),
        boolean("is_expected", "True if messages is an estimate from expected shares"),
    ),
    skipped_by=(c.PUT_TIME, k.PUT_DATE),
)

HOST_LOAD: Final = Table(
    "host_load",
    f"{FOR_ANALYSTS} Messages that each host of a queue gets, hour by hour, also through gateways. "
    "Messages that fail or still wait are not counted, and late ones count in the hour of their "
    "put. A row is an hour in which a queue had puts, and one of its hosts",
    (
        Column("hour", "timestamp", "Start of the hour of put_time, in the lake's time zone"),
        _PUT_DATE,
        text(c.QUEUE, "Local queue that gets the messages, after any alias is resolved"),
        text("host", "Queue manager that has the queue"),
        Column(k.WEIGHT, "bigint", "Messages put to the queue on that host; 0 = the host was idle"),
    ),
    skipped_by=("hour", k.PUT_DATE),
)

HOST_SHARES: Final = Table(
    "host_shares",
    f"{FOR_ANALYSTS} Each host's share of a queue's messages, and why, also for an idle host. A "
    "row is a queue, a queue manager that chose, a day, a stretch of time in which its choice was "
    "the same, and a host",
    (
        *_TARGET,
        text(c.QMGR, "Queue manager that chose. For a forwarded put, this is the gateway"),
        Column("hop", "int", "Hop of that choice; 1 = the application's put"),
        text(
            c.VIA,
            "How the put reaches qmgr: LOCAL = from an application, CLUSTER = over a cluster "
            "channel",
        ),
        text("at_object_name", "Object that is put to on qmgr"),
        text("at_object_qmgr", "Object queue manager of that put; blank = none"),
        text(c.QUEUE, "That object after name resolution"),
        _PUT_DATE,
        Column(
            "starts_at",
            "timestamp",
            "Start of the stretch or of the day, whichever is later, in put time",
        ),
        Column(
            "ends_at",
            "timestamp",
            "End of the stretch or of the day, whichever is earlier. It is exclusive. Snapshots "
            "without messages can leave a gap before the next row",
        ),
        text(c.SNAPSHOT_ID, "First snapshot with this choice"),
        Column(
            c.PLAN_ID,
            "bigint",
            "Its plan (route_plans and route_candidates); null = none is stored",
        ),
        text(
            "host",
            "Queue manager that was chosen, or could have been; null = the put failed on qmgr",
        ),
        Column(
            k.WEIGHT,
            "bigint",
            "Messages for which qmgr chose the host, once waits and MQ's records are applied",
        ),
        Column(
            "arrived",
            "double",
            "Those that arrived, also late. Each end counts at the message's last choice, so this "
            "and the next three columns add up to traffic",
        ),
        Column("waiting", "double", "Those that still wait"),
        Column("failed", "double", "Those that failed, on qmgr, on the way or on the host"),
        Column(
            "unknown",
            "double",
            "Those whose end is not known, and publications without a subscriber",
        ),
        Column(
            "forwarded",
            "bigint",
            "Those for which the host chose again. Their ends are in its own rows",
        ),
        Column(c.BOUND, "bigint", "Messages that an open handle or a group had bound to the host"),
        Column("delayed", "bigint", "Messages that waited before they reached it"),
        Column(
            "rerouted",
            "bigint",
            "Messages whose route was chosen after a wait, or corrected by MQ's records",
        ),
        Column("share", "double", "messages, as a fraction of all from starts_at to ends_at"),
        Column(
            "expected_share",
            "double",
            "Long-run share by the rules and CLWLWGHT, ignoring CLWLMRUC; 0 without a plan",
        ),
        Column("rule", "int", "Number of the rule that eliminated the host; null = none did"),
        text(
            "reason_kind",
            "eliminated, refused, only_route, weights, bound, catching_up, moved, shared_channels, "
            "recently_used or unknown",
        ),
        text(c.REASON, 'Why the host got this share, such as "channel TO.LDN2 is RETRYING"'),
        Column("changed_at", "timestamp", "Start of the stretch, which can be on an earlier day"),
        text(
            "change",
            "What changed then, for any host. Only the stretch's first day with messages has it; "
            "null = a later day, or no earlier choice is known",
        ),
        boolean("has_changed", "True if something changed for this host"),
        text(
            "cause",
            "Kind of root cause for its largest group of waiting or failed messages; null = none",
        ),
        text("detail", "What is wrong with that group"),
        Column(k.FIRST_PUT, "timestamp", "Earliest put_time of the host's messages; null = none"),
        Column(k.LAST_PUT, "timestamp", "Latest put_time"),
    ),
    skipped_by=(k.PUT_DATE, "starts_at"),
)

FINAL_COUNTS: Final = Table(
    "final_counts",
    "One row per path, ten minutes, run and kind of message, once waits and MQ's records are "
    "applied",
    (
        Column(k.PATH_ID, "bigint", "The path that the messages really take (paths or held_paths)"),
        Column(k.ROUTED_PATH_ID, "bigint", "Their path as of the put (paths)"),
        replace(*HELD_MESSAGES.only_columns(PREDICTED_PATH_ID), optional=False),
        *k.COUNTS.without_columns(k.PATH_ID),
        Column(Evidence.CONFIRMED.value, "bigint", "Number of results that MQ's records confirm"),
        Column(Evidence.CORRECTED.value, "bigint", "Number of results that they correct"),
    ),
    skipped_by=(c.PUT_TIME, k.PUT_DATE),
)

STRETCHES: Final = Table(
    "stretches",
    "One row per day, with what the next day's host_shares needs to know of all days so far",
    (
        _PUT_DATE,
        Column(c.PUT_TIME, "timestamp", "Start of that day"),
        text("stretches", "Internal: each queue manager's last choice for each put, as JSON"),
    ),
    skipped_by=(c.PUT_TIME, k.PUT_DATE),
)

PUBLISHED_MARKS: Final = replace(
    k.GATE_MARKS,
    name="published_marks",
    comment="One row, with the days that are published and the put times that are out of date",
)

ANSWERS: Final = (TRAFFIC, HOST_LOAD, HOST_SHARES)
"""The published tables that users read, by `lake.view` too."""
DAY_TABLES: Final = (STRETCHES, FINAL_COUNTS, *ANSWERS)
"""The tables that are derived from a day's counts, in the order of their commits."""
