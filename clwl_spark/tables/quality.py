"""What gates leave behind, and counts that were observed."""

from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, key, text, word

JUDGED_AT: Final = "judged_at"
SNAPSHOT_LOADED_AT: Final = "snapshot_loaded_at"
DIGEST: Final = "digest"
REPORT: Final = "report"
_VALIDATION = key("validation_id", "ID of the validation run")
_GATE = key("gate", "Gate ID")
_SEVERITY = word("severity", ("error", "warn"), "Severity of a failure: error or warn")

GATE_RESULTS: Final = Table(
    "gate_results",
    "One row per gate and validation run, with its result",
    (
        _VALIDATION,
        _GATE,
        word("scope", ("topology", "outcomes", "observed"), "What was validated"),
        text(c.SNAPSHOT_ID, "Snapshot that was validated; null = none"),
        text("suite", "Suite that contains the gate"),
        _SEVERITY,
        word(
            "verdict",
            ("PASSED", "FAILED", "ERROR"),
            "PASSED, FAILED, or ERROR if the gate could not run",
        ),
        Column("checked", "bigint", "Rows checked; null = not counted"),
        Column("failing", "bigint", "Rows or groups of rows that fail the gate"),
        text("title", "What the gate requires"),
        text("why", "Why a failure matters"),
        text("remedy", "How to fix a failure"),
        text(c.ERROR, "Why the gate could not run; blank = it ran"),
        text("engine", "pandas, sqlite or spark"),
        Column("seconds", "double", "Time taken"),
        Column(JUDGED_AT, "timestamp", "When the validation ran"),
        Column(SNAPSHOT_LOADED_AT, "timestamp", "loaded_at of the snapshot", optional=True),
        Column(
            DIGEST,
            "string",
            "SHA-256 of the content, the gates and the release; only in a row that has a report",
            optional=True,
        ),
        Column(
            REPORT,
            "string",
            "Internal: the whole validation, for snapshots with the same digest; in one row",
            optional=True,
        ),
    ),
)
GATE_FAILURES: Final = Table(
    "gate_failures",
    "One row per row that failed a gate, up to 1000 per gate",
    (
        _VALIDATION,
        _GATE,
        key("row_no", "Row number within the gate, from 1", "int"),
        text(c.SNAPSHOT_ID, "Snapshot that was validated; null = none"),
        _SEVERITY,
        text("detail", "Description of the problem"),
        text("failing_row", "The row's columns as JSON"),
    ),
)
OBSERVED_COUNTS: Final = Table(
    "observed_counts",
    "One row per message count that MQ reported for a channel or queue over an interval",
    (
        key(c.QMGR, "Queue manager that counted"),
        Column(
            c.OBJECT_TYPE,
            "string",
            "CHANNEL = messages sent over a CLUSSDR (CHSTATUS MSGS); QUEUE = put to a queue",
            True,
            "object_type IN ('CHANNEL', 'QUEUE')",
            "is not one of 'CHANNEL', 'QUEUE'",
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
