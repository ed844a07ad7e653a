"""The tables of routing runs, and of the routing state that one run passes to the next."""

from enum import StrEnum
from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, boolean, key, text

OMITTED_SNAPSHOTS: Final = "omitted_snapshots"
OMITTED_HASH: Final = "omitted_hash"
OLDEST_PUT_TIME: Final = "oldest_put_time"
NEWEST_PUT_TIME: Final = "newest_put_time"
STALE_FROM: Final = "stale_from"
RESTATES: Final = "restates"
MESSAGES_EXPECTED: Final = "messages_expected"
DYNAMIC_PREFIXES: Final = "dynamic_prefixes"
HOP_LIMIT: Final = "hop_limit"
CUT_OFF_PATHS: Final = "cut_off"
NEW_MESSAGES: Final = "new_messages"
FIRST_NEW_PUT: Final = "first_new_put_time"
LAST_NEW_PUT: Final = "last_new_put_time"
AFTER_SEQ: Final = "after_seq"
FIRST_PUT_TIME: Final = "first_put_time"
NEXT_PUT_TIME: Final = "next_put_time"
CHANGE_ID: Final = "change_id"
_NULL_OPEN_ID: Final = (
    "How ON_OPEN messages without an open_id are treated: own (each is a separate "
    "open) or shared; fixed by the first run; null = own"
)
LAKE_PROPERTIES: Final = Table(
    "lake_properties",
    "One row per fact about the whole lake, such as its format",
    (key("name", "Name of the property"), text("value", "Its value")),
)
BALANCE_HISTORY: Final = Table(
    "balance_history",
    "One row per channel that a queue manager has chosen, as of the last routed batch",
    (
        key(c.QMGR, "Queue manager that made the choices"),
        key(c.DEST_QMGR, "Queue manager that the channel leads to"),
        key(c.CHANNEL, "Channel"),
        Column(c.DEST_SEQ_NUMBER, "bigint", "MQWDR.DestSeqNumber"),
        Column(c.DEST_SEQ_FACTOR, "bigint", "MQWDR.DestSeqFactor"),
    ),
)
SNAPSHOT_RESETS: Final = Table(
    "snapshot_resets",
    "One row per queue manager and pair of consecutive valid snapshots",
    (
        key(c.QMGR, "Queue manager that owns the balancing history"),
        key(c.SNAPSHOT_ID, "The later snapshot"),
        key(c.PREVIOUS_ID, "The valid snapshot before it"),
        boolean(c.IS_RESET, "True if the later snapshot resets the history (SEMANTICS C1)"),
    ),
)
RUNS: Final = Table(
    "runs",
    "One row per routing run",
    (
        key(c.RUN_ID, "Run ID"),
        Column("started_at", "timestamp", "Start time"),
        Column("finished_at", "timestamp", "End time; null = still running, or killed"),
        text(c.STATUS, "RUNNING or DONE"),
        Column("batch_id", "bigint", "Micro-batch that the run routes, from 0"),
        Column(
            "snapshots",
            "array<string>",
            "Valid snapshots that the run uses, oldest first, except for omitted_snapshots. The "
            "newest ten are always listed",
        ),
        Column("messages", "bigint", "Messages processed"),
        Column("outcomes", "bigint", "Outcome rows written"),
        Column("rejected", "bigint", "Messages rejected"),
        Column("out_of_order", "bigint", "Outcomes marked out_of_order"),
        Column("by_reason", "map<string,bigint>", "Outcomes by reason code"),
        Column("seconds", "double", "Wall-clock time"),
        Column("worker_peak_mib", "double", "Peak memory of the largest Python worker, in MiB"),
        text("algorithm", "v9 or v7; fixed by the lake's first run"),
        Column(
            "edition",
            "int",
            "Unused, because the semantics have only one edition",
            optional=True,
        ),
        text("router_id", "Identifies the checkpoint that belongs to this lake"),
        Column("versions", "map<string,string>", "Versions of clwl, Spark, Delta and Python"),
        text("engine", "Engine used: embedded, arrow or spark", optional=True),
        text("messages_id", "Delta table ID of messages", optional=True),
        Column(
            "messages_from",
            "bigint",
            "Version of messages that earlier batches fully routed; -1 = none, -2 = tracked by key",
            optional=True,
        ),
        Column(
            "messages_version",
            "bigint",
            "Version of messages that this batch read up to; null = recorded only in the "
            "checkpoint",
            optional=True,
        ),
        Column(
            "memory_version",
            "bigint",
            "Version of router_memory at the start of the batch",
            optional=True,
        ),
        text("checkpoint", "Spark checkpoint that the batch used; null = none", optional=True),
        Column(
            "outcomes_version",
            "bigint",
            "Version of outcomes checked for duplicates, which are rejected as DUPLICATE; "
            "null = duplicates are routed again",
            optional=True,
        ),
        Column(
            "duplicates_by_id",
            "boolean",
            "True if a duplicate had to have a message ID and the same object; null = false",
            optional=True,
        ),
        text("null_open_id", _NULL_OPEN_ID, optional=True),
        Column(
            "own_opens",
            "bigint",
            "ON_OPEN messages without an open_id, each treated as a separate open; null = not "
            "counted",
            optional=True,
        ),
        Column(
            "stream",
            "map<string,bigint>",
            "Spark streaming metrics for the batch, under Spark's names; null = not routed by "
            "a stream",
            optional=True,
        ),
        text(
            "exit_function",
            "Cluster workload exit used by the run; blank = none, null = unknown",
            optional=True,
        ),
        Column(
            OMITTED_SNAPSHOTS,
            "bigint",
            "Number of older valid snapshots that the run uses but does not list, because the "
            "previous run's snapshots start with the same ones; null = none",
            optional=True,
        ),
        text(
            OMITTED_HASH,
            "Hash of the names of the omitted snapshots; null = none are omitted",
            optional=True,
        ),
        Column(
            NEWEST_PUT_TIME,
            "timestamp",
            "Latest put_time that was routed; null = none, or unknown",
            optional=True,
        ),
        Column(
            STALE_FROM,
            "timestamp",
            "Earliest put_time that the run found to need restating; null = none",
            optional=True,
        ),
        text(
            RESTATES,
            "JSON: the period whose results the run replaced; null = it only added results",
            optional=True,
        ),
        text(
            "binding_ttl",
            "The run's binding_ttl setting, such as 1d; null = unknown",
            optional=True,
        ),
        text(
            "message_exit",
            "Message exit used by the run; blank = none, null = unknown",
            optional=True,
        ),
        Column(
            MESSAGES_EXPECTED,
            "bigint",
            "While messages_version is null: the version of messages that the running batch "
            "reads up to, if it has written any results",
            optional=True,
        ),
        Column(
            OLDEST_PUT_TIME,
            "timestamp",
            "Earliest put_time that was routed; null = none, or unknown",
            optional=True,
        ),
        Column(
            DYNAMIC_PREFIXES,
            "array<string>",
            "Prefixes of the queues that were assumed to be dynamic; null = unknown",
            optional=True,
        ),
        Column(HOP_LIMIT, "int", "Value of --hops; null = none", optional=True),
        Column(CUT_OFF_PATHS, "bigint", "Paths that continue beyond hop_limit", optional=True),
        text(
            "channel_handles",
            "Unused, because receiving channels always keep their handles",
            optional=True,
        ),
        text(
            "binding_source",
            "The run's binding_source setting; null = unknown",
            optional=True,
        ),
        Column(
            NEW_MESSAGES,
            "bigint",
            "With restates: how many of its messages no earlier run had routed; null = none",
            optional=True,
        ),
        Column(FIRST_NEW_PUT, "timestamp", "Earliest put_time of new_messages", optional=True),
        Column(LAST_NEW_PUT, "timestamp", "Latest put_time of new_messages", optional=True),
    ),
)
ROUTER_MEMORY: Final = Table(
    "router_memory",
    "One row per sending queue manager: its routing state after the last routed batch",
    (
        key(c.QMGR, "Queue manager that owns the state"),
        Column("batch_id", "bigint", "Batch that produced this state (runs)"),
        Column("version", "int", "Format version of the payload"),
        Column(
            "payload",
            "binary",
            "Balancing history, highest put_seq, applied resets and bindings",
        ),
    ),
    skipped_by=(c.QMGR,),
)


SAVED_STATES: Final = Table(
    "saved_states",
    "One row per sending queue manager and UTC day: its routing state after that day's puts",
    (
        text(c.QMGR, "Queue manager that owns the state"),
        Column(c.PUT_SEQ, "bigint", "Highest put_seq routed so far"),
        Column(c.PUT_TIME, "timestamp", "Latest put_time routed so far; null = unknown"),
        Column(AFTER_SEQ, "bigint", "put_seq of the previous state"),
        Column(FIRST_PUT_TIME, "timestamp", "Earliest put_time since then; null = unknown"),
        Column(NEXT_PUT_TIME, "timestamp", "Time of the put that followed"),
        Column("payload", "binary", "The state, as in router_memory"),
    ),
    skipped_by=(c.PUT_SEQ, c.PUT_TIME, NEXT_PUT_TIME),
)


class ChangeKind(StrEnum):
    """The kinds of row in `data_changes`."""

    STALE = "STALE"
    EARLY = "EARLY"
    RESTATING = "RESTATING"
    EXPIRED = "EXPIRED"


DATA_CHANGES: Final = Table(
    "data_changes",
    "One row per change that waits for `clwl restate`, and one for the retention horizon",
    (
        key(CHANGE_ID, "ID of the change"),
        text(
            c.KIND,
            "STALE = messages were changed, EARLY = the same, but it counts only once a snapshot "
            "covers that time, RESTATING = the hops from then on are incomplete, "
            "EXPIRED = old rows were deleted",
        ),
        Column(c.PUT_TIME, "timestamp", "Earliest put_time affected; if EXPIRED, the horizon"),
        text(c.REASON, "What happened"),
        Column("recorded_at", "timestamp", "When it happened"),
    ),
)
