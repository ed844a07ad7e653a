"""The results of quality gates, and the rows that failed them."""

from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, key, text, word

JUDGED_AT: Final = "judged_at"
SNAPSHOT_LOADED_AT: Final = "snapshot_loaded_at"
DIGEST: Final = "digest"
REPORT: Final = "report"
ASSERTION_SUITE: Final = "assertions"
"""The suite, and the engine, of the gates that come from a file of assertions."""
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
        text("engine", "pandas, arrow, sqlite or spark"),
        Column("seconds", "double", "Time taken"),
        Column(JUDGED_AT, "timestamp", "When the validation ran"),
        Column(
            SNAPSHOT_LOADED_AT,
            "timestamp",
            "loaded_at of the snapshot that was checked; null = none, or unknown",
            optional=True,
        ),
        text(
            DIGEST,
            "SHA-256 of the content, the gates and the release; only in a row that has a report",
            optional=True,
        ),
        text(
            REPORT,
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
