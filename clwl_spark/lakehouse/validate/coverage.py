"""Find the user's gates that passed only because they had nothing to check."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import IntEnum
from functools import cached_property, reduce
from operator import attrgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import did_you_mean
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.conditions import (
    columns_used,
    comparisons,
    forbidding_columns,
    required_values,
)
from clwl_spark.lakehouse.validate.keywords import UNLISTED_KEYWORDS, intended_keyword, keywords_of
from clwl_spark.lakehouse.validate.results import (
    GateFinding,
    GateVerdict,
    Severity,
    ValidationReport,
)
from clwl_spark.lakehouse.validate.scopes import LAKE_VIEWS, PATH_TABLE_COLUMNS
from clwl_spark.lakehouse.validate.suites import (
    Expectation,
    Gate,
    Gates,
    SqlRule,
    names_read_by_gate,
    reads_paths,
    tables_read_by_gate,
)
from clwl_spark.lakehouse.validate.traffic import ReadTable
from clwl_spark.lakehouse.validate.views import PathTables
from clwl_spark.lakehouse.views.definitions import required_tables
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import (
    HOPS,
    INGEST_REJECTS,
    MESSAGES,
    OUTCOMES,
    PATHS,
    REJECTED_MESSAGES,
    TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.published import TRAFFIC

if TYPE_CHECKING:
    from clwl_spark.lakehouse.validate.sql import Comparison

_TRAFFIC: Final = {MESSAGES.name, OUTCOMES.name, HOPS.name, *LAKE_VIEWS, "flows"}
_OUTAGE_VIEWS: Final = {"outages", "waits", "backlogs"}
_EMPTY_IF_HEALTHY: Final = {
    INGEST_REJECTS.name,
    REJECTED_MESSAGES.name,
    "findings",
    "doubts",
    *_OUTAGE_VIEWS,
}
_FIRST_HOP_TABLES: Final = {OUTCOMES.name, "puts"}
_LAST_HOP_PREFIXES: Final = (
    "final_",
    "cause",
    "disposition",
    "is_harm",
    "failure",
    "has_arrived",
    "progress",
    "delay_",
)
_SIMILARITY_TO_LISTED: Final = 0.8
_SIMILARITY_TO_UNLISTED: Final = 0.94
"""Without a full list, a value that is merely similar may be another valid keyword."""
_NEVER_SENT: Final = {"rejected", "not_routed", "refused"}
_FOLDS: Final[Mapping[object, Callable[[str], Column]]] = {str.upper: F.upper, str.lower: F.lower}
_QMGRS: Final = "queue_managers.qmgr cluster_channels.qmgr queues.qmgr queues.rqmname"
_DEFINITIONS: Final = {
    "object_qmgr": f"{_QMGRS} queues.queue",
    r"(\w+_)?qmgr": _QMGRS,
    r"(end_|final_)?queue|object_name|dest_object|xmitq": "queues.queue queues.rname "
    "topics.topicstr subscriptions.topicstr",
    "channel": "cluster_channels.channel cluster_senders.channel message_channels.channel",
    "cluster": "cluster_channels.cluster",
}
"""By a pattern for column names, the columns of a snapshot that define their values."""


class _Effect(IntEnum):
    """What becomes of a gate that passed without proving its requirement, mildest first."""

    NOTE = 1
    """It passes, because it may be meant to match nothing."""
    SKIP = 2
    """It is reported as not evaluated, because there were no such puts. A quiet day is healthy."""
    ERROR = 3
    """The validation fails, because the gate or the job needs a correction."""


class _BlindSpot(NamedTuple):
    """A reason why a gate could not have failed."""

    effect: _Effect
    why: str


@dataclass(frozen=True)
class Coverage:
    """The data that gates ran on.

    Attributes:
        selects_no_rows: tests the row condition of an expectation.
        snapshot_id: the snapshot that defines the names; blank = any.
    """

    source: TableSource
    read: ReadTable
    selects_no_rows: Callable[[Expectation], bool] = lambda _: False
    paths: PathTables | None = None
    snapshot_id: str = ""
    _values_by_column: dict[str, set[str]] = field(default_factory=dict)

    def applied_to(self, report: ValidationReport, gates: Gates) -> ValidationReport:
        """Return a report in which the user's gates pass only if they checked something."""
        report = replace(report, skipped=(*gates.skipped, *report.skipped))
        passed = {result.gate for result in report.having(GateVerdict.PASSED)}
        for gate in gates.user_gates:
            if gate.id not in passed or not gate.words.strict:
                continue
            worst = max(self._blind_spots(gate), key=attrgetter("effect"), default=None)
            if worst is not None:
                report = _with_blind_spot(report, gate, worst)
        return report

    def _blind_spots(self, gate: Gate) -> Iterator[_BlindSpot]:
        frames = self._frames_read_by(gate)
        if self.paths and frames.keys() & PATH_TABLE_COLUMNS and self.paths.missing:
            yield _BlindSpot(_Effect.ERROR, self.paths.missing)
        if _needs_later_hops(gate) and self._not_followed:
            messages = counted(self._not_followed, "message was", "messages were")
            paths = plural(self._not_followed, "its path", "their paths")
            why = (
                f"{messages} not followed to the end of {paths}. "
                f"Use `clwl route --hops {DAILY_HOPS}`, or pass all rows of "
                f"cw.route(..., hops={DAILY_HOPS})"
            )
            yield _BlindSpot(_Effect.ERROR, why)
        if isinstance(gate, SqlRule) and columns_used(gate) is None:
            why = "its names were not checked, because clwl cannot parse its SQL"
            yield _BlindSpot(_Effect.NOTE, why)
        for comparison in comparisons(gate):
            yield from self._unmatched_names(gate, comparison, frames)
            yield from _misspelled_keywords(gate, comparison, frames)
        yield from self._missing_rows(gate, frames)

    def _missing_rows(self, gate: Gate, frames: Mapping[str, DataFrame]) -> Iterator[_BlindSpot]:
        if isinstance(gate, Expectation) and gate.words.expect.startswith("expect_table_"):
            return  # A count of no rows is a valid result.
        required = required_values(gate)
        for table, frame in frames.items():
            if table in _EMPTY_IF_HEALTHY:
                continue

            # In a table of traffic, only the sender and object that the gate selects count.
            is_traffic = table in _TRAFFIC
            selected: dict[str, tuple[str, ...]] = {
                column: required[column]
                for column in (c.QMGR, c.OBJECT_NAME)
                if is_traffic and column in required and column in frame.columns
            }
            conditions = [F.col(column).isin(*values) for column, values in selected.items()]
            if not _has_row(frame, *conditions):
                effect = _Effect.SKIP if is_traffic and len(frames) == 1 else _Effect.NOTE
                yield _BlindSpot(effect, _no_rows_text(table, selected))
            elif isinstance(gate, Expectation) and self.selects_no_rows(gate):
                yield _BlindSpot(_Effect.SKIP, "its row condition selects no rows")
            elif isinstance(gate, Expectation):
                yield from _blind_aggregates(gate, frame)

    def _unmatched_names(
        self, gate: Gate, comparison: "Comparison", frames: Mapping[str, DataFrame]
    ) -> Iterator[_BlindSpot]:
        column = comparison.column
        defined = self._defined_values(column)
        if defined is None:
            return
        with_column = {table: frame for table, frame in frames.items() if column in frame.columns}
        is_first_hop = (
            column == c.DEST_QMGR and with_column and with_column.keys() <= _FIRST_HOP_TABLES
        )

        for value in comparison.values:
            if value in ("", "*"):
                continue
            # MQ's own objects exist even if a dump leaves them out.
            is_system_object = value.startswith(comparison.fold("SYSTEM."))
            is_defined = is_system_object or _matches_any(comparison, value, defined)
            if is_defined and not is_first_hop:
                continue
            cell = _FOLDS.get(comparison.fold, F.col)(column)
            matches = cell.like(value) if comparison.is_pattern else cell == value
            if any(_has_row(frame, matches) for frame in with_column.values()):
                continue

            if not is_defined:
                is_sought = not (comparison.is_negated or self._forbids_objects(gate))
                effect = _Effect.ERROR if with_column and is_sought else _Effect.NOTE
                hint = did_you_mean(value, {comparison.fold(name) for name in defined})
                why = (
                    f"there is no {column} {value!r} ({hint}). "
                    "Correct the name, or set `strict: false` in the gate"
                )
                yield _BlindSpot(effect, why)
            elif _has_row(self.read(HOPS.name), matches):
                why = (
                    f"{column} is the first hop, and messages reach {value} only later. Use "
                    "final_qmgr of the view puts"
                )
                yield _BlindSpot(_Effect.ERROR, why)

    def _forbids_objects(self, gate: Gate) -> bool:
        """Return whether a gate only demands that the configuration has no object of some names.

        Such a gate, as against queues named TEST%, rightly names what does not exist.
        """
        reads_configuration = self.snapshot_id and not reads_paths(gate)
        columns = forbidding_columns(gate) if reads_configuration else None
        return columns is not None and all(self._defined_values(name) for name in columns)

    def _frames_read_by(self, gate: Gate) -> dict[str, DataFrame]:
        frames = {}
        for name in tables_read_by_gate(gate):
            if self.paths and name in PATH_TABLE_COLUMNS:
                frames[name] = frame_from_arrow(self.source.spark, self.paths.table(name))
            elif name in TABLES or name in LAKE_VIEWS:
                frames[name] = self.read(name)
        return frames

    def _defined_values(self, column: str) -> set[str] | None:
        """Return the values that the configuration allows in a column; None if it has no names."""
        for pattern, sources in _DEFINITIONS.items():
            if re.fullmatch(pattern, column):
                return {value for source in sources.split() for value in self._values_in(source)}
        return None

    def _values_in(self, table_and_column: str) -> set[str]:
        if table_and_column not in self._values_by_column:
            table, column = table_and_column.split(".")
            if self.snapshot_id:
                rows = self.source.read_or_empty(table, c.SNAPSHOT_ID, [self.snapshot_id])
            else:
                rows = self.read(table)
            self._values_by_column[table_and_column] = _distinct_values(rows, column)
        return self._values_by_column[table_and_column]

    @cached_property
    def _not_followed(self) -> int:
        sql = "SELECT sum(not_followed) FROM hop_coverage"
        with open_views(Lake.of(self.source), [sql]) as views:
            return views.query(sql).collect()[0][0] or 0


def _with_blind_spot(report: ValidationReport, gate: Gate, spot: _BlindSpot) -> ValidationReport:
    if spot.effect == _Effect.NOTE:
        return replace(report, notes=(*report.notes, f"{gate.id} passed, but {spot.why}"))
    if spot.effect == _Effect.ERROR and gate.severity == Severity.ERROR:
        # The gate found nothing wrong with the snapshot, so that can still be used.
        broken = GateFinding(0, error=spot.why)
        results = tuple(
            replace(result, found=broken, quarantine=False) if result.gate == gate.id else result
            for result in report.results
        )
        return replace(report, results=results)
    return report.without(gate.id, spot.why)


def _no_rows_text(table: str, selected: Mapping[str, Sequence[str]]) -> str:
    if not selected:
        return f"{table} has no rows to check"
    conditions = [f"{column} {' or '.join(values)}" for column, values in selected.items()]
    return f"{table} has no rows with {' and '.join(conditions)}"


def _misspelled_keywords(
    gate: Gate, comparison: "Comparison", frames: Mapping[str, DataFrame]
) -> Iterator[_BlindSpot]:
    column = comparison.column
    with_column = {table: frame for table, frame in frames.items() if column in frame.columns}
    tables = with_column or names_read_by_gate(gate) - frames.keys()  # A summary has no frame.
    keywords = {keyword for table in tables for keyword in keywords_of(table, column)}
    if not keywords and column not in UNLISTED_KEYWORDS:
        return

    for value in comparison.values:
        if not value or _matches_any(comparison, value, keywords):
            continue
        present = set().union(*(_distinct_values(frame, column) for frame in with_column.values()))
        if _matches_any(comparison, value, present):
            continue
        similarity = _SIMILARITY_TO_LISTED if keywords else _SIMILARITY_TO_UNLISTED
        intended = intended_keyword(value, keywords | present, similarity)
        if intended:
            hint = f"did you mean {intended!r}?"
        elif keywords:
            hint = f"it is one of {', '.join(sorted(keywords))}"
        else:
            continue

        # A gate that lists both spellings misses nothing, and neither does a negated typo.
        named = {name for other in comparisons(gate) for name in other.values}
        is_error = intended not in named and not comparison.is_negated
        why = f"{column} is never {value!r} ({hint}). Correct the value, or set `strict: false`"
        yield _BlindSpot(_Effect.ERROR if is_error else _Effect.NOTE, why)


def _distinct_values(frame: DataFrame, column: str) -> set[str]:
    return {str(value) for (value,) in frame.select(column).distinct().collect() if value}


def _matches_any(comparison: "Comparison", value: str, names: set[str]) -> bool:
    pattern = re.escape(value)
    if comparison.is_pattern:
        pattern = pattern.replace("%", ".*").replace("_", ".")
    return any(re.fullmatch(pattern, comparison.fold(name)) for name in names)


def _blind_aggregates(gate: Expectation, frame: DataFrame) -> Iterator[_BlindSpot]:
    # These import Great Expectations, which takes seconds.
    from clwl_spark.lakehouse.validate.expectations import is_upper_limit  # noqa: PLC0415
    from clwl_spark.lakehouse.validate.message_shares import is_unweighted_statistic  # noqa: PLC0415

    column = str(gate.words.arguments.get("column"))
    # A null delay means that there was none. Other nulls are unknown values.
    needs_values = is_upper_limit(gate) and not column.endswith("delay_seconds")
    if needs_values and not _has_row(frame, F.col(column).isNotNull()):
        yield _BlindSpot(
            _Effect.ERROR, f"{column} has no values to check. Load them, or remove the gate"
        )
    if is_unweighted_statistic(gate):
        why = f"it counts rows of {gate.table}. The view final_dispositions has a row per message"
        yield _BlindSpot(_Effect.NOTE, why)


def _needs_later_hops(gate: Gate) -> bool:
    names = set(tables_read_by_gate(gate)) - {"hop_coverage"}
    if names & _OUTAGE_VIEWS:
        return True
    if "puts" in names and not _reads_last_hop(gate):  # It lists every put, and its first hop.
        names.remove("puts")
    underlying = required_tables(*(f"FROM {name}" for name in names))
    return not {HOPS.name, PATHS.name, TRAFFIC.name}.isdisjoint(underlying)


def _reads_last_hop(gate: Gate) -> bool:
    uses = columns_used(gate)
    if uses is None:  # It cannot be parsed, so its text is searched.
        text = gate.words.sql if isinstance(gate, SqlRule) else str(gate.words.arguments)
        return any(prefix in text.lower() for prefix in _LAST_HOP_PREFIXES)
    for use in uses:
        # Whether a message was never sent is known without its hops.
        selects_unsent = use.values and set(use.values) <= _NEVER_SENT and not use.is_negated
        if use.column.startswith(_LAST_HOP_PREFIXES) and not selects_unsent:
            return True
    return False


def _has_row(frame: DataFrame, *conditions: Column) -> bool:
    return bool(reduce(DataFrame.where, conditions, frame).take(1))
