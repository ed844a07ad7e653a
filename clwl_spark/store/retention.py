"""How long a table's files and commits must stay, for maintenance with delta-rs and with Spark.

They stay for the longer of `--keep` and the table's own retention. A property that cannot be parsed
keeps everything.

Source: Delta Lake's manual, "Table properties".
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Final

FILE_RETENTION: Final = "delta.deletedFileRetentionDuration"
LOG_RETENTION: Final = "delta.logRetentionDuration"
LOG_CLEANUP: Final = "delta.enableExpiredLogCleanup"
TRANSACTION_RETENTION: Final = "delta.setTransactionRetentionDuration"
RETENTION_PROPERTIES: Final = (FILE_RETENTION, LOG_RETENTION, LOG_CLEANUP, TRANSACTION_RETENTION)
FOREVER: Final = timedelta(days=36_500)
_DEFAULT_FILES: Final = timedelta(days=7)
_DEFAULT_LOG: Final = timedelta(days=30)
_PART: Final = re.compile(r"(\d{1,15})\s+(week|day|hour|minute|(?:milli|micro)?second)s?\s*")
_INTERVAL: Final = re.compile(rf"\s*(?:interval\s+)?(?:{_PART.pattern})+")


@dataclass(frozen=True, slots=True)
class Retention:
    """How long a table's history must stay, and how long Delta itself would keep it.

    Attributes:
        files: how long a removed data file must stay.
        log: how long a commit must stay.
        delta_files: the age at which Spark forgets a removed file; None = unknown.
        delta_log: the age at which a writer deletes commits when it writes a checkpoint.
    """

    files: timedelta
    log: timedelta
    delta_files: timedelta | None
    delta_log: timedelta


def effective_retention(properties: Mapping[str, str], keep: timedelta) -> Retention:
    """Return how long a Delta table's files and commits stay: `keep`, or its own longer period."""
    files = _parse_interval(properties, FILE_RETENTION, timedelta(0))
    log = _parse_interval(properties, LOG_RETENTION, _DEFAULT_LOG)
    if log is None or not cleans_log(properties):
        log = FOREVER
    return Retention(
        FOREVER if files is None else max(keep, files),
        max(keep, log),
        _parse_interval(properties, FILE_RETENTION, _DEFAULT_FILES),
        log,
    )


def cleans_log(properties: Mapping[str, str]) -> bool:
    """Return whether a Delta table's properties allow expired log files to be deleted."""
    return properties.get(LOG_CLEANUP, "true").lower() == "true"


def transaction_lifetime(properties: Mapping[str, str]) -> timedelta:
    """Return how long a Delta table is sure to remember the ID of an idempotent write."""
    return _parse_interval(properties, TRANSACTION_RETENTION, FOREVER) or timedelta(0)


def _parse_interval(
    properties: Mapping[str, str], name: str, default: timedelta
) -> timedelta | None:
    """Parse a Delta table property such as "interval 7 days"; None if it is invalid."""
    text = properties.get(name)
    if text is None:
        return default
    if not _INTERVAL.fullmatch(text.lower()):
        return None
    parts = _PART.findall(text.lower())
    seconds = sum(int(n) * timedelta(**{f"{unit}s": 1}).total_seconds() for n, unit in parts)
    return timedelta(seconds=min(seconds, FOREVER.total_seconds()))
