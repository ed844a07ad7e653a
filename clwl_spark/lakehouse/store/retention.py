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
    # Only a period that the table sets can extend `keep` for files. Delta's default does not.
    configured_files = _parse_interval(properties, FILE_RETENTION, default=timedelta(0))
    delta_log = _parse_interval(properties, LOG_RETENTION, default=_DEFAULT_LOG)
    # None means that a property cannot be parsed, and everything is then kept.
    if delta_log is None or not cleans_log(properties):
        delta_log = FOREVER
    return Retention(
        files=FOREVER if configured_files is None else max(keep, configured_files),
        log=max(keep, delta_log),
        delta_files=_parse_interval(properties, FILE_RETENTION, default=_DEFAULT_FILES),
        delta_log=delta_log,
    )


def cleans_log(properties: Mapping[str, str]) -> bool:
    """Return whether a Delta table's properties allow expired log files to be deleted."""
    return properties.get(LOG_CLEANUP, "true").lower() == "true"


def transaction_lifetime(properties: Mapping[str, str]) -> timedelta:
    """Return how long a Delta table is sure to remember the ID of an idempotent write."""
    lifetime = _parse_interval(properties, TRANSACTION_RETENTION, default=FOREVER)
    return lifetime or timedelta(0)  # Nothing is sure if the property cannot be parsed.


def _parse_interval(
    properties: Mapping[str, str], name: str, default: timedelta
) -> timedelta | None:
    """Parse a Delta table property such as "interval 7 days"; None if it is invalid."""
    text = properties.get(name)
    if text is None:
        return default
    if not _INTERVAL.fullmatch(text.lower()):
        return None

    # Add up seconds, because a huge count would overflow a timedelta.
    seconds = 0.0
    for count, unit in _PART.findall(text.lower()):
        one_unit = timedelta(**{f"{unit}s": 1})
        seconds += int(count) * one_unit.total_seconds()
    return timedelta(seconds=min(seconds, FOREVER.total_seconds()))
