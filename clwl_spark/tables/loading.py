"""The tables of `clwl load`: loaded files, rejects, and what MQ recorded.

Source: CONTRACT, `clwl load`. The contract does not have `loads`.
"""

from dataclasses import replace
from enum import StrEnum
from typing import Final

from clwl_spark.mq import vocabulary as v
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, boolean, key, key_word, text, word
from clwl_spark.tables.routing import INBOUND_CHANNEL, KEPT_VALUES, LOAD, MESSAGES

CONTENT: Final = "content"
BYTES: Final = "bytes"
FILE: Final = "file"
PATH: Final = "path"
LINE: Final = "line"
HASH: Final = "hash"
FILE_TIME: Final = "file_time"
TEXT: Final = "text"
ROWS: Final = "rows"
LOAD_ID: Final = LOAD.name
TRANSACTION_ID: Final = "transaction_id"
CONTINUES: Final = "continues"
UNLOADED_AT: Final = "unloaded_at"
NUMBERED: Final = "numbered"
REWRITTEN: Final = "rewritten"
SENDERS: Final = "senders"
COPIES: Final = "copies"
WHOLE: Final = "whole"
SINCE: Final = "since"
UNTIL: Final = "until"
AT: Final = "at"
RESOLVED: Final = "resolved_object"
COUNTER: Final = "counter"
VALUE: Final = "value"
BEGAN: Final = "began"
SINCE_LAST: Final = "since_last"
HANDLE_ID: Final = "handle_id"
OPENED_AT: Final = "opened_at"
POSITION: Final = "position"
ORIGIN_QMGR: Final = "origin_qmgr"
ORIGIN_TIME: Final = "origin_time"
PREVIOUS_QMGR: Final = "previous_qmgr"
PREVIOUS_TIME: Final = "previous_time"
AMBIGUOUS: Final = "ambiguous"
FIRST_RECORD: Final = "first_record"
LAST_RECORD: Final = "last_record"
PROBLEM_ID: Final = "problem_id"
REPEATS: Final = "repeats"
URI: Final = "uri"
OBJECT_VERSION: Final = "object_version"
FEED_LABEL: Final = "feed "
"""With the name of a feed, it stands for the file name of its loads and problems."""


class LoadProblem(StrEnum):
    """What is wrong with an input file."""

    INVALID = "INVALID"
    INCOMPLETE = "INCOMPLETE"
    UNUSABLE = "UNUSABLE"
    FAILED = "FAILED"
    REPEATED = "REPEATED"
    DROPPED = "DROPPED"
    REPLACING = "REPLACING"
    CHANGED = "CHANGED"
    MOVED = "MOVED"
    GAP = "GAP"
    SKIPPED = "SKIPPED"
    AMBIGUOUS = "AMBIGUOUS"
    INHERITED = "INHERITED"
    EMPTY = "EMPTY"
    MULTIPLIED = "MULTIPLIED"
    LOST_COLUMN = "LOST_COLUMN"


_RECORD_TIMES: Final = (
    Column(FIRST_RECORD, "timestamp", "Earliest valid record; null = unknown", optional=True),
    Column(LAST_RECORD, "timestamp", "Latest valid record; null = unknown", optional=True),
)

LOADS: Final = Table(
    "loads",
    "One row per loaded file content and target table; a file that grew has several rows. A feed "
    "has one for each period, from `since` to `until`, whose content and load_id are FEED@PERIOD",
    (
        key(CONTENT, "SHA-256 of the file's first `bytes` bytes, in hexadecimal"),
        key(c.TABLE, "Table that received the rows; blank = none"),
        Column(BYTES, "bigint", "Bytes of the file loaded so far"),
        text(FILE, "File name, as given"),
        Column(ROWS, "bigint", "Number of rows loaded"),
        Column(c.LOADED_AT, "timestamp", "When it was loaded; null = the load has not finished"),
        text(LOAD_ID, "ID of the load, as in messages"),
        text(
            WHOLE,
            "SHA-256 of the file's bytes if only rows between `since` and `until` were loaded "
            "(`content` then holds a different hash); null = all rows were loaded",
            optional=True,
        ),
        Column(SINCE, "timestamp", "Earlier rows were skipped; null = no limit", optional=True),
        Column(
            UNTIL,
            "timestamp",
            "Rows from this time on were skipped; null = no limit",
            optional=True,
        ),
        text(
            TRANSACTION_ID,
            "Delta transaction that wrote the rows; null = load_id, which the rows do not carry",
            optional=True,
        ),
        text(CONTINUES, "Load that supplied the start of a file that grew", optional=True),
        boolean(NUMBERED, "True if clwl generated put_seq", optional=True),
        Column(UNLOADED_AT, "timestamp", "When it was unloaded; null = it was not", optional=True),
        *_RECORD_TIMES,
        text(PATH, "`file`, resolved from the working directory; null = unknown", optional=True),
        boolean(
            REWRITTEN,
            "True if it is a Delta table that had lost or changed rows; null = false",
            optional=True,
        ),
        text(
            SENDERS,
            "Internal: for a table of puts, each sender's puts by half hour and the columns that "
            "it fills, as JSON",
            optional=True,
        ),
    ),
)
LOAD_PROBLEMS: Final = Table(
    "load_problems",
    "One row per problem of an input file, until the file is corrected or unloaded",
    (
        text(PROBLEM_ID, "ID of the problem"),
        text(
            c.KIND,
            "INVALID = some records were rejected; INCOMPLETE = the last one is cut off; UNUSABLE "
            "= none is valid; FAILED = nor was any other of its load; REPEATED = puts may count "
            "twice; DROPPED = it lacks puts of its earlier version, which were kept; REPLACING = "
            "its load was interrupted while it replaced that version; AMBIGUOUS = puts have a "
            "local time that occurs twice. For a Delta table: CHANGED "
            "= loaded puts have other values now; MOVED = new puts may be corrected ones; GAP = "
            "rows may have been deleted before they were loaded; SKIPPED = rows that were taken "
            "for loaded puts may be new. INHERITED = `clwl upgrade` found a fault that it could "
            "not repair. EMPTY = a feed's delivery has no puts for this time. MULTIPLIED = nearly "
            "all rows occur several times; LOST_COLUMN = puts lack a column that earlier ones had",
        ),
        text(FILE, "File name, as given"),
        text(CONTENT, "As in loads"),
        text(LOAD_ID, "Load of its valid records; null = it has none"),
        text(c.QMGR, "Queue manager of its puts; blank = no single one"),
        Column(ROWS, "bigint", "Number of rejected or repeated records; 0 = the file is empty"),
        text(
            c.REASON,
            "Most frequent reason for a rejection, the file that is repeated, the factor of "
            "multiplied rows, or the lost column",
        ),
        text(REPEATS, "The earlier load, if the problem concerns one"),
        Column(SINCE, "timestamp", "Start of the period that is in doubt; null = unknown"),
        Column(UNTIL, "timestamp", "Its end, exclusive; null = unknown"),
        *_RECORD_TIMES,
    ),
)
FETCHED_FILES: Final = Table(
    "fetched_files",
    "One row per version of a file that a load read from an object store",
    (
        text(URI, "URI of the object"),
        text(OBJECT_VERSION, "Its ETag, size and modification time"),
        text(FILE, "File name, which differs from the URI for a member of an archive"),
        text(CONTENT, "SHA-256 of the file. If loads has it, the object is not fetched again"),
        Column(BYTES, "bigint", "Number of bytes that were hashed"),
    ),
)
KEPT_NAME: Final = "name"
KEPT_TYPE: Final = "type"
KEPT_COLUMNS: Final = Table(
    "kept_columns",
    "One row per column of yours that a load has kept in messages.kept_values",
    (
        key(KEPT_NAME, "Name of the column in the view puts. Its JSON key is in lower case"),
        text(KEPT_TYPE, "Its type, as Spark writes it"),
    ),
)
_RECORDED_PUT: Final = tuple(
    replace(column, key=False) for column in MESSAGES.without_columns(c.PUT_SEQ, KEPT_VALUES)
)
REPEATED_PUTS: Final = Table(
    "repeated_puts",
    "One row per put that a load skipped, because an earlier load or row had supplied it",
    (
        *(replace(column, key=False, on_request=False) for column in MESSAGES.columns),
        Column(COPIES, "bigint", "Number of rows of this load that are the same put"),
    ),
)
SIGHTINGS: Final = Table(
    "sightings",
    "One row per recorded put of a receiving channel, with the message that it belongs to",
    (
        *_RECORDED_PUT,
        Column(POSITION, "bigint", "Position among the channels' puts of its load"),
        text(
            ORIGIN_QMGR,
            "qmgr of the row in messages, which has the same message_id; null = no earlier put is "
            "loaded, so this put is in messages itself, unless it is MQ's internal traffic",
        ),
        Column(ORIGIN_TIME, "timestamp", "put_time of that row in messages"),
        text(PREVIOUS_QMGR, "Queue manager of the message's previous recorded put"),
        Column(PREVIOUS_TIME, "timestamp", "Time of that put"),
        boolean(AMBIGUOUS, "True if the records also allow another link"),
    ),
    skipped_by=(c.QMGR, c.PUT_TIME, ORIGIN_TIME, LOAD_ID),
)
OPEN_HANDLES: Final = Table(
    "open_handles",
    "One row per traced MQOPEN that was still open at the end of a load, for other loads' puts",
    (
        Column(HANDLE_ID, "bigint", "Hash of the queue manager, connection and object handle"),
        Column(OPENED_AT, "timestamp", "Time of the MQOPEN"),
        *MESSAGES.only_columns(c.OBJECT_NAME, c.OBJECT_QMGR, c.BIND, c.OPEN_ID),
    ),
)
CLOSED_AT: Final = "closed_at"
NEXT_OPEN_ID: Final = "next_open_id"
CLOSED_HANDLES: Final = Table(
    "closed_handles",
    "One row per handle that a table of MQI calls closes: its last MQCLOSE in that load",
    (
        text(c.QMGR, "Queue manager of the call"),
        Column(c.OPEN_ID, "bigint", "The handle, as the table gives it"),
        text(c.OBJECT_NAME, "Object that the call names; null = any"),
        Column(CLOSED_AT, "timestamp", "Time of the call"),
        Column(NEXT_OPEN_ID, "bigint", "open_id of the handle's later puts"),
        LOAD,
    ),
)
CONNECTION_ID: Final = "connection_id"
IS_BACKED_OUT: Final = "is_backed_out"
CALL_SECOND: Final = "call_second"
CALL_NUMBER: Final = "call_number"
CALL_ORDER: Final = (CALL_SECOND, CALL_NUMBER)
_CALL: Final = (
    Column(CONNECTION_ID, "bigint", "Hash of the queue manager and the connection"),
    Column(CALL_SECOND, "bigint", "Seconds since 1970; 0 = call_number is enough to order calls"),
    Column(CALL_NUMBER, "bigint", "The record's sequence number, followed by the position in it"),
)
PENDING_PUTS: Final = Table(
    "pending_puts",
    "One row per traced put that its own file does not commit. If that file backs it out, "
    "connection_id is null",
    (
        *_RECORDED_PUT,
        *_CALL,
        boolean(IS_BACKED_OUT, "True if it was backed out, so that it is not a message"),
        text(c.SOURCE, "Source of the record"),
    ),
)
UNIT_ENDS: Final = Table(
    "unit_ends",
    "One row per series of a connection's commits, or of its backouts, in a file: the last call",
    (
        *_CALL,
        Column("ended_at", "timestamp", "Time of the call; null = unknown"),
        boolean(IS_BACKED_OUT, "True for a backout, and false for a commit"),
        LOAD,
    ),
)
LOAD_REJECTS: Final = Table(
    "load_rejects",
    "One row per record that could not be loaded",
    (
        text(FILE, "File name, as given"),
        Column(LINE, "bigint", "Line number, or row number in formats without lines, from 1"),
        text(c.REASON, "Why it was rejected"),
        text(HASH, "SHA-256 that stands for the record; blank = the whole file", optional=True),
        Column(
            FILE_TIME,
            "timestamp",
            "Time by which it expires: that of its file's last valid record, or else of the load",
            optional=True,
        ),
        # Delta cannot drop a column from a table that has it.
        Column(TEXT, "string", "Always null", optional=True, on_request=True),
    ),
)
OBSERVED_ROUTES: Final = Table(
    "observed_routes",
    "One row per MQ record of where a message went; null = missing from the record",
    (
        text(c.QMGR, "Queue manager where the message was put"),
        text(c.OBJECT_TYPE, "QUEUE or TOPIC"),
        text(c.OBJECT_NAME, "Queue name or topic string"),
        text(c.OBJECT_QMGR, "Object queue manager that the put named"),
        Column(c.PUT_TIME, "timestamp", "When it was put"),
        Column(c.MESSAGE_ID, "binary", "The message's MQMD.MsgId"),
        Column(c.PUT_SEQ, "bigint", "put_seq of the matching row in messages; null = no match"),
        Column(c.REASON, "int", "MQ reason code (MQRC) of the put; 0 = success"),
        text(RESOLVED, "Object that the name resolved to"),
        text(c.DEST_QMGR, "Destination queue manager"),
        text(c.CHANNEL, "Channel used"),
        text(c.XMITQ, "Transmission queue that it was put on"),
        text(c.SOURCE, "Source of the record"),
        LOAD,
        INBOUND_CHANNEL,
        *MESSAGES.only_columns(c.BIND, c.OPEN_ID, c.APPLICATION),
    ),
)
ORIGIN: Final = "origin"
STATUS_EVENTS: Final = Table(
    "status_events",
    "One row per change of a channel's status",
    (
        key(c.QMGR, "Queue manager that reports it"),
        key(AT, "When the status began", "timestamp"),
        key(c.CHANNEL, "Name of the channel; blank = the queue manager itself starts or ends"),
        text(c.CHLTYPE, "Channel type; null = missing from the record"),
        text(c.REMOTE_QMGR, "Queue manager at the other end; null = missing from the record"),
        word(c.STATUS, tuple(v.STATUS_TIERS), "The new STATUS"),
        text(c.REASON, "Reason for the change"),
        text(c.SOURCE, "Source of the record"),
        text(
            ORIGIN,
            "What issued it: a channel INSTANCE, a COMMAND, the QMGR, a monitor's SCRAPE, or "
            "UNSTATED",
            optional=True,
        ),
    ),
)
FAILED_STARTS: Final = Table(
    "failed_starts",
    "One row per Channel SSL Error event that names its channel. It changes no status",
    (
        key(c.QMGR, "Queue manager that reports it"),
        key(AT, "When the connection failed", "timestamp"),
        key(c.CHANNEL, "Name of the channel, which can be of any type"),
        text(c.REASON, "The event's reason qualifier"),
        text(c.SOURCE, "Source of the record"),
    ),
)
ATTRIBUTES: Final = "attributes"
CHANGE: Final = "change"

CONFIG_EVENTS: Final = Table(
    "config_events",
    "One row each time an object was created, changed or deleted",
    (
        key(c.QMGR, "Queue manager that owns the object"),
        key(AT, "Time of the event", "timestamp"),
        key(c.OBJECT_TYPE, "QUEUE, CHANNEL, TOPIC, LISTENER or QMGR"),
        key(c.OBJECT_NAME, "Object name; blank = the queue manager itself"),
        word(CHANGE, ("CREATED", "CHANGED", "DELETED"), "Type of change"),
        text(ATTRIBUTES, "JSON: the column values that the event reports for the object"),
        text(c.SOURCE, "Source of the record"),
    ),
)
STEP_SECONDS: Final = "step_seconds"
EVENTS_DIGEST: Final = "events_digest"
EVENT_MARKS: Final = Table(
    "event_marks",
    "One row per ingested snapshot that events follow, with those that were applied to it",
    (
        key(c.SNAPSHOT_ID, "Snapshot that the timeline starts from"),
        Column(STEP_SECONDS, "bigint", "Seconds of events in each snapshot; 0 = each has its own"),
        text(EVENTS_DIGEST, "Hash of the snapshot's version and the events; blank = being applied"),
    ),
)
TIMELINE_GAPS: Final = Table(
    "timeline_gaps",
    "One row per period in which the evidence does not show a channel's status or a definition",
    (
        text(c.SNAPSHOT_ID, "Snapshot that the timeline starts from"),
        text(c.KIND, "What is not known, such as UNREPORTED_START or DELETED_QUEUE"),
        Column("since", "timestamp", "Start of the period"),
        Column("until", "timestamp", "Its exclusive end; null = no capture follows yet"),
        text(c.QMGR, "Queue manager that it concerns; blank = several"),
        text(c.OBJECT, "Channel or other object; may be blank"),
        text("hop_name", "Channel or queue that an affected hop names; blank = any arrival"),
    ),
)
COUNTER_READINGS: Final = Table(
    "counter_readings",
    "One row per reading of a message counter; two readings give a count",
    (
        key(c.QMGR, "Queue manager that owns the counter"),
        key(c.OBJECT_TYPE, "CHANNEL or QUEUE, as in observed_counts"),
        key(c.OBJECT_NAME, "Channel or queue"),
        key(
            c.REMOTE_QMGR,
            "Queue manager at the other end of the channel; blank = unknown, or the object is "
            "a queue",
        ),
        key(COUNTER, "Identifies the counter within the object: metric and channel job"),
        key(AT, "When it was read", "timestamp"),
        Column(VALUE, "bigint", "Counter value"),
        Column(BEGAN, "timestamp", "When the counter started from 0; null = unknown"),
        boolean(SINCE_LAST, "True if the value counts only messages since the previous reading"),
        text(c.SOURCE, "Source of the record"),
    ),
)

OBSERVED_COUNTS: Final = Table(
    "observed_counts",
    "One row per message count that MQ reported for a channel or queue over an interval",
    (
        key(c.QMGR, "Queue manager that counted"),
        key_word(
            c.OBJECT_TYPE,
            ("CHANNEL", "QUEUE"),
            "CHANNEL = messages sent over a CLUSSDR (CHSTATUS MSGS); QUEUE = put to a queue",
        ),
        key(c.OBJECT_NAME, "Channel or queue"),
        key(
            c.REMOTE_QMGR,
            "Queue manager at the other end of the channel; blank = unknown, or the object is "
            "a queue",
        ),
        key("from_time", "Start of the interval", "timestamp"),
        key("to_time", "End of the interval (exclusive)", "timestamp"),
        Column(
            "messages",
            "bigint",
            "Number of messages",
            False,
            "messages IS NULL OR messages >= 0",
            "is negative",
        ),
        text(c.SOURCE, "Source of the count"),
    ),
)
