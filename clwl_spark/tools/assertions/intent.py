"""The assertions and maintenance windows that the user has stated, in files or to the daily job.

The parser is loaded only if there is something to parse.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple
from zoneinfo import ZoneInfo

from clwl_spark.checks.standbys import Standbys
from clwl_spark.lakehouse.intent import IntentRows, stored_intents
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables.days import from_local
from clwl_spark.tables.intent import INTENT
from clwl_spark.tables.timestamps import FIRST, to_epoch_micros

if TYPE_CHECKING:
    from clwl_spark.tools.assertions.model import Assertion, LoadFact, MaintenanceWindow, Statement


_IDENTITY: Final = ("name", "fact", "severity", "since", "until")


class LoadLimit(NamedTuple):
    """A `load(...)` assertion. Its `statement` has the assumed outages and the traffic's factor."""

    text: str
    fact: LoadFact
    statement: Statement


@dataclass(frozen=True)
class Intent:
    """Assertions and windows of any date, with the zone of their times."""

    assertions: Sequence[Assertion]
    windows: Sequence[MaintenanceWindow]
    zone: ZoneInfo

    def times_of(self, dated: Assertion | MaintenanceWindow) -> TimeRanges:
        start = self._micros(dated.since) if dated.since else FIRST
        end = self._micros(dated.until) if dated.until else END
        return TimeRanges.of([(start, end)])

    def in_force(self, at: datetime) -> tuple[Assertion, ...]:
        time = to_epoch_micros(at)
        return tuple(each for each in self.assertions if time in self.times_of(each))

    def _micros(self, time: datetime) -> int:
        if time.tzinfo:
            return to_epoch_micros(time)
        return from_local(to_epoch_micros(time.replace(tzinfo=UTC)), self.zone)


def read_intent(source: TableSource, files: Sequence[Path] = ()) -> Intent:
    """Return what some files and folders state, or without any, what a lake keeps."""
    zone = lake_zone(source)
    if files:
        from clwl_spark.tools.assertions.files import load_files  # noqa: PLC0415

        contents = load_files(files)
        assertions = [assertion for file in contents for assertion in file.assertions]
        return Intent(assertions, [window for file in contents for window in file.windows], zone)

    stored = stored_intents(Lake.of(source))
    distinct: dict[tuple[object, ...], Row] = {}
    # Two feeds can state copies of one file.
    for row in (row for intent in stored for row in intent.assertions):
        distinct.setdefault(tuple(row[name] for name in _IDENTITY), row)
    windows = [_window_of(row) for intent in stored for row in intent.windows]
    return Intent([*map(_assertion_of, distinct.values())], windows, zone)


def assertions_in_force(
    source: TableSource, at: datetime | None = None, files: Sequence[Path] = ()
) -> tuple[Assertion, ...]:
    """Return the assertions of `read_intent` that apply at a time, by default the `present`."""
    return read_intent(source, files).in_force(at or present(source))


def present(source: TableSource) -> datetime:
    """Return the last instant of a lake's period, or the current time if that has no end."""
    until = Lake.of(source).span.until
    return until - timedelta.resolution if until else datetime.now(UTC)


def read_assertions(paths: Sequence[Path]) -> Sequence[Assertion]:
    """Read the assertions in files and folders, if there are any, whatever their dates."""
    if not paths:
        return ()
    from clwl_spark.tools.assertions.files import load_assertions  # noqa: PLC0415

    return load_assertions(paths)


def declared_standbys(source: TableSource | None, given: Sequence[Assertion] = ()) -> Standbys:
    """Return the standbys of the `given` assertions, or else those in force in a lake."""
    if source is not None and not given:
        given = assertions_in_force(source)
    facts = [assertion.statement.fact for assertion in given]
    patterns = {(fact.queue, fact.host) for fact in facts if fact.kind == "standby"}
    return Standbys(tuple(sorted(patterns)))


def declared_limits(source: TableSource | None, given: Sequence[Assertion] = ()) -> list[LoadLimit]:
    """Return the limits of the `given` assertions, or else those in force in a lake.

    A warning is not among them, because exceeding a limit is harm.
    """
    if source is not None and not given:
        given = assertions_in_force(source)
    statements = [assertion.statement for assertion in given if not assertion.is_warning]
    if not statements:
        return []
    from clwl_spark.tools.assertions.model import statement_text  # noqa: PLC0415

    return [
        LoadLimit(statement_text(statement), statement.fact, statement)
        for statement in statements
        if statement.fact.kind == "load"
    ]


def rows_of_files(paths: Sequence[Path]) -> list[IntentRows]:
    """Read files of assertions into the form in which the daily job stores them."""
    from clwl_spark.tools.assertions.files import load_files  # noqa: PLC0415
    from clwl_spark.tools.assertions.model import statement_text  # noqa: PLC0415

    intents = []
    for file in load_files(paths):
        path = str(file.path.absolute())
        assertions = [
            _row_of(each, path, "name", "severity") | {"fact": statement_text(each.statement)}
            for each in file.assertions
        ]
        windows = [_row_of(window, path, "qmgr") for window in file.windows]
        name = file.name or file.path.name
        intents.append(IntentRows(name, assertions, windows, frozenset([path]), bool(file.name)))
    return intents


def _row_of(dated: Assertion | MaintenanceWindow, path: str, *own_columns: str) -> Row:
    row = {name: getattr(dated, name) for name in (*own_columns, "why", "line")}
    for name, time in (("since", dated.since), ("until", dated.until)):
        row[name] = time.isoformat(" ") if time else None
    return row | {"file": path}


def _assertion_of(row: Row) -> Assertion:
    from clwl_spark.tools.assertions.model import Assertion  # noqa: PLC0415
    from clwl_spark.tools.assertions.parse import parse_statement  # noqa: PLC0415

    fields = _fields_of(row, "name", "severity", "feed")
    return Assertion(statement=parse_statement(row["fact"]), **fields)


def _window_of(row: Row) -> MaintenanceWindow:
    from clwl_spark.tools.assertions.model import MaintenanceWindow  # noqa: PLC0415

    return MaintenanceWindow(**_fields_of(row, "qmgr"))


def _fields_of(row: Row, *own_columns: str) -> Row:
    """Reverse `_row_of`. The file is called by its name in the lake, since it may be elsewhere."""
    fields = {name: row[name] for name in (*own_columns, "why", "line")}
    for name in ("since", "until"):
        fields[name] = datetime.fromisoformat(row[name]) if row[name] else None
    return fields | {"file": row[INTENT]}
