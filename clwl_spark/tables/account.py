"""The stored doubts about a lake's counts, and the journal of what the daily job has reported."""

from enum import StrEnum
from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, text

FOUND_AT: Final = "found_at"
IS_ABOUT_WAIT: Final = "is_about_wait"

STORED_DOUBTS: Final = Table(
    "stored_doubts",
    "One row per reason to distrust the counts of a period, as of the last job. Query the view "
    "doubts instead",
    (
        text(c.KIND, "Kind of doubt, such as STALE"),
        Column("since", "timestamp", "Earliest put time that it concerns; null = no limit"),
        Column("until", "timestamp", "End of that period, exclusive; null = no limit"),
        text(c.QMGR, "Queue manager that it concerns; blank = no single one"),
        text("subject", "The file, snapshot, queue or error that it concerns; may be blank"),
        Column("size", "bigint", "Number of puts or records that it concerns; null = unknown"),
        text("detail", "What is wrong"),
        text("remedy", "What to do about it"),
        Column(FOUND_AT, "timestamp", "When a job first found it"),
        Column(
            IS_ABOUT_WAIT, "boolean", "True if the end of an outage can settle it", optional=True
        ),
    ),
)

STORED_COVERAGE: Final = Table(
    "stored_coverage",
    "One row per period that a source covers, and per hole, as of the last job. Query the view "
    "coverage instead",
    (
        text(c.KIND, "feed, definitions or status"),
        text(c.SOURCE, "Name of the feed or queue manager; blank = all sources of this kind"),
        Column("since", "timestamp", "Start of the period"),
        Column("until", "timestamp", "End of the period, exclusive; null = it has not ended"),
        Column("is_covered", "boolean", "False = a hole"),
        text("doubt", "For a hole, the kind of doubt that it gives"),
        text("reason", "For a hole, what is missing"),
        text("remedy", "For a hole, what fills it"),
        text(c.CHANNEL, "The only channel that a status concerns; blank = all", optional=True),
    ),
)

JOB_JOURNAL: Final = Table(
    "job_journal",
    "One row per change of stored results outside a run, and per verdict of the daily job. It "
    "lets a retry report what a killed job changed",
    (
        Column("entry_id", "bigint", "Position in the journal"),
        text(c.KIND, "CHANGED or REPORTED"),
        Column("since", "timestamp", "Earliest put time that changed or was reported; null = none"),
        Column("first_batch", "bigint", "If REPORTED: first batch of the verdict (runs)"),
        Column("last_batch", "bigint", "If REPORTED: last batch of the verdict"),
        Column("found_after", "timestamp", "If REPORTED: doubts found later counted as new"),
        Column("recorded_at", "timestamp", "When the row was written"),
        Column(
            "causes",
            "array<string>",
            "If REPORTED: keys of the causes that were not accepted; null = unknown",
            optional=True,
        ),
        text("load_id", "If REPORTED: the job's FEED@PERIOD; null = it had none", optional=True),
        text(
            "problems",
            "If REPORTED: JSON with the messages that failed or waited, by day, from the day of "
            "`since` on; null = they were not counted",
            optional=True,
        ),
    ),
)


class ToleranceKind(StrEnum):
    """What a row of `tolerances` holds."""

    ACCEPT = "ACCEPT"
    DROPPED_NAME = "DROPPED_NAME"
    FIRST_CAUSE = "FIRST_CAUSE"
    MATCHED = "MATCHED"
    NEW_NAME = "NEW_NAME"
    REJECTED_SHARE = "REJECTED_SHARE"


TOLERANCES: Final = Table(
    "tolerances",
    "One row per thing that the latest daily job was told to tolerate",
    (
        text(
            c.KIND,
            "ACCEPT = a key or name of --accept; FIRST_CAUSE = the key of a cause that a name "
            "accepts; NEW_NAME = a name whose first job has not finished; DROPPED_NAME = a name "
            "of earlier jobs only; MATCHED = a key or name that has matched a failure; "
            "REJECTED_SHARE = the setting max_rejected_share",
        ),
        text("value", "The key, name or share"),
        text(c.QMGR, "Null; a row that has one is ignored"),
        text(c.OBJECT_NAME, "If FIRST_CAUSE: the name of --accept, or the one that they open"),
    ),
)
