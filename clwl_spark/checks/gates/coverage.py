"""Find the user's gates that passed only because they had nothing to check."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import cached_property
from typing import TYPE_CHECKING, Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.gates.conditions import (
    columns_used,
    comparisons,
    required_values,
)
from clwl_spark.checks.gates.expectations import is_upper_limit
from clwl_spark.checks.gates.keywords import UNLISTED_KEYWORDS, intended_keyword, keywords_of
from clwl_spark.checks.gates.message_shares import is_unweighted_statistic
from clwl_spark.checks.gates.results import GateFinding, GateVerdict, Severity, ValidationReport
from clwl_spark.checks.gates.suites import (
    LAKE_VIEWS,
    PATH_TABLE_COLUMNS,
    Expectation,
    Gates,
    SqlRule,
    names_read_by_gate,
    reads_paths,
    tables_read_by_gate,
)
from clwl_spark.checks.gates.traffic import ReadTable
from clwl_spark.checks.gates.views import PathTables
from clwl_spark.errors import did_you_mean
from clwl_spark.mq.vocabulary import DAILY_HOPS
from clwl_spark.pipeline.counts.reading import read_counts
from clwl_spark.pipeline.views.definitions import required_tables
from clwl_spark.pipeline.views.frames import open_views
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.store.lake import Lake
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
from clwl_spark.tables.timestamps import HOUR

if TYPE_CHECKING:
    from clwl_spark.checks.gates.sql import Comparison

_Gate = Expectation | SqlRule
_TRAFFIC: Final = {MESSAGES.name, OUTCOMES.name, HOPS.name, *LAKE_VIEWS, "flows"}
_OF_OUTAGES: Final = {"outages", "waits", "backlogs", "counted_held", "held_sends"}
_EMPTY_IF_HEALTHY: Final = {
    INGEST_REJECTS.name,
    REJECTED_MESSAGES.name,
    "findings",
    "doubts",
    *_OF_OUTAGES,
}
_OF_FIRST_HOP: Final = {OUTCOMES.name, "puts", "routed_messages"}
_OF_LAST_HOP: Final = (
    "final_",
    "cause",
    "disposition",
    "is_harm",
    "has_arrived",
    "progress",
    "delay_",
)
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


class _Gap(IntEnum):
    """What becomes of a gate that passed without proving its requirement."""

    NOTE = 1
    """It passes, because it may be meant to match nothing."""
    SKIP = 2
    """It is reported as not evaluated. A quiet day must not stop a job."""
    ERROR = 3
    """The validation fails, because the gate or the job needs a correction."""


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

    def applied_to(self, report: ValidationReport, gates: Gates) -> ValidationReport:
        """Return a report in which the user's gates pass only if they checked something."""
        report = replace(report, skipped=(*gates.skipped, *report.skipped))
        passed = {x.gate for x in report.having(GateVerdict.PASSED)}
        for gate in (
            x for x in gates.user_gates if x.words.id in passed and x.words.strict is not False
        ):
            name = gate.words.id
            gap, why = max(self._gaps(gate), key=lambda x: x[0], default=(None, ""))
            if gap == _Gap.ERROR and gate.severity == Severity.ERROR:
                found = GateFinding(0, error=why)
                results = (replace(x, found=found) if x.gate == name else x for x in report.results)
                report = replace(report, results=tuple(results))
            elif gap == _Gap.NOTE:
                report = replace(report, notes=(*report.notes, f"{name} passed, but {why}"))
            elif gap:
                report = report.without(name, why)
        return report

    def _gaps(self, gate: _Gate) -> Iterator[tuple[_Gap, str]]:
        """Yield each reason why a gate could not have failed."""
        frames = {x: y for x in tables_read_by_gate(gate) if (y := self._frame(x)) is not None}
        if self.paths and frames.keys() & PATH_TABLE_COLUMNS and self.paths.missing:
            yield _Gap.SKIP, self.paths.missing
        if _needs_later_hops(gate) and self._not_followed:
            yield (
                _Gap.ERROR,
                (
                    f"{self._not_followed:,} messages were not followed to the end of their paths. "
                    f"Use `clwl route --hops {DAILY_HOPS}`, or pass all rows of "
                    f"cw.route(..., hops={DAILY_HOPS})"
                ),
            )
        if isinstance(gate, SqlRule) and columns_used(gate) is None:
            yield _Gap.NOTE, "its names were not checked, because clwl cannot parse its SQL"
        for comparison in comparisons(gate):
            yield from self._unmatched_names(gate, comparison, frames)
            yield from _misspelled_keywords(gate, comparison, frames)
        yield from self._missing_rows(gate, frames)

    def _missing_rows(
        self, gate: _Gate, frames: Mapping[str, DataFrame]
    ) -> Iterator[tuple[_Gap, str]]:
        """Yield a reason for each table in which a gate had nothing to look at."""
        if isinstance(gate, Expectation) and gate.words.expect.startswith("expect_table_"):
            return  # A count of no rows is a valid result.
        required = required_values(gate)
        for name, frame in frames.items():
            if name in _EMPTY_IF_HEALTHY:
                continue
            gap = _Gap.SKIP if name in _TRAFFIC and len(frames) == 1 else _Gap.NOTE
            put = [x for x in (c.QMGR, c.OBJECT_NAME) if x in required and x in frame.columns]
            put = put if name in _TRAFFIC else []
            if not _has_row(frame, *(F.col(x).isin(*required[x]) for x in put)):
                which = " and ".join(f"{x} {' or '.join(required[x])}" for x in put)
                yield gap, f"{name} has no rows {f'with {which}' if put else 'to check'}"
            elif isinstance(gate, Expectation) and self.selects_no_rows(gate):
                yield _Gap.SKIP, "its row condition selects no rows"
            elif isinstance(gate, Expectation):
                yield from _aggregate_gaps(gate, frame)

    def _unmatched_names(
        self, gate: _Gate, comparison: "Comparison", frames: Mapping[str, DataFrame]
    ) -> Iterator[tuple[_Gap, str]]:
        """Yield the names in a comparison that its column cannot have."""
        column = comparison.column
        if (known := self._defined_values(column)) is None:
            return
        fold = comparison.fold
        known, cell = {*map(fold, known)}, _FOLDS.get(fold, F.col)(column)
        having = {x: y for x, y in frames.items() if column in y.columns}
        is_first_hop = column == c.DEST_QMGR and having and having.keys() <= _OF_FIRST_HOP
        for value in (x for x in comparison.values if x not in ("", "*")):
            pattern = _as_regex(comparison, value)
            matches = cell.like(value) if comparison.is_pattern else cell == value
            # MQ's own objects exist even if a dump leaves them out.
            is_known = value.startswith(fold("SYSTEM.")) or any(
                re.fullmatch(pattern, x) for x in known
            )
            if is_known and not is_first_hop:
                continue
            if any(_has_row(x, matches) for x in having.values()):
                continue
            if not is_known:
                # A gate that forbids something, such as TEST%, rightly names what does not exist.
                is_sought = having and reads_paths(gate) and not comparison.is_negated
                yield (
                    _Gap.ERROR if is_sought and gate.words.strict else _Gap.NOTE,
                    (
                        f"there is no {column} {value!r} ({did_you_mean(value, known)}). "
                        "Correct the name, or set `strict: false` in the gate"
                    ),
                )
            elif _has_row(self.read(HOPS.name), matches):
                yield (
                    _Gap.SKIP,
                    (
                        f"{column} is the first hop, and messages reach {value} only later. Use "
                        "final_qmgr of the view puts"
                    ),
                )

    def _frame(self, name: str) -> DataFrame | None:
        if self.paths and name in PATH_TABLE_COLUMNS:
            return frame_from_arrow(self.source.spark, self.paths.table(name))
        return self.read(name) if name in TABLES or name in LAKE_VIEWS else None

    def _defined_values(self, column: str) -> set[str] | None:
        """Return the values that the configuration allows in a column; None if it has no names."""
        places = next((y for x, y in _DEFINITIONS.items() if re.fullmatch(x, column)), "").split()
        for place in (x for x in places if x not in self._names):
            table, name = place.split(".")
            rows = self.read(table)
            if self.snapshot_id:
                rows = self.source.read_or_empty(table, c.SNAPSHOT_ID, [self.snapshot_id])
            self._names[place] = {x for (x,) in rows.select(name).distinct().collect() if x}
        return {x for place in places for x in self._names[place]} if places else None

    @cached_property
    def _names(self) -> dict[str, set[str]]:
        return {}

    @cached_property
    def _not_followed(self) -> int:
        sql = "SELECT sum(not_followed) FROM hop_coverage"
        with open_views(read_counts(Lake.of(self.source), HOUR), [sql]) as views:
            return views.query(sql).collect()[0][0] or 0


def _as_regex(comparison: "Comparison", value: str) -> str:
    escaped = re.escape(value)
    return escaped.replace("%", ".*").replace("_", ".") if comparison.is_pattern else escaped


def _misspelled_keywords(
    gate: _Gate, comparison: "Comparison", frames: Mapping[str, DataFrame]
) -> Iterator[tuple[_Gap, str]]:
    """Yield the values in a comparison that its column never has, such as progress 'FAILED'."""
    column = comparison.column
    having = {table: frame for table, frame in frames.items() if column in frame.columns}
    tables = having or names_read_by_gate(gate) - frames.keys()  # A summary has no frame here.
    keywords = {word for table in tables for word in keywords_of(table, column)}
    if not keywords and column not in UNLISTED_KEYWORDS:
        return

    for value in filter(None, comparison.values):
        if _matches_any(comparison, value, keywords):
            continue
        rows = (
            row for frame in having.values() for row in frame.select(column).distinct().collect()
        )
        present = {str(word) for (word,) in rows if word}
        if _matches_any(comparison, value, present):
            continue
        # Without a full list, a value that is merely similar may be another valid keyword.
        intended = intended_keyword(value, keywords | present, 0.8 if keywords else 0.94)
        if not keywords and intended is None:
            continue

        named = {word for other in comparisons(gate) for word in other.values}
        hides_rows = intended in present - named
        is_strict = gate.words.strict and reads_paths(gate)
        is_error = (hides_rows or is_strict) and not comparison.is_negated
        hint = (
            f"did you mean {intended!r}?"
            if intended
            else f"it is one of {', '.join(sorted(keywords))}"
        )
        why = f"{column} is never {value!r} ({hint}). Correct the value, or set `strict: false`"
        yield _Gap.ERROR if is_error else _Gap.NOTE, why


def _matches_any(comparison: "Comparison", value: str, words: set[str]) -> bool:
    pattern = _as_regex(comparison, value)
    return any(re.fullmatch(pattern, comparison.fold(word)) for word in words)


def _aggregate_gaps(gate: Expectation, frame: DataFrame) -> Iterator[tuple[_Gap, str]]:
    """Yield the reasons why a maximum, a mean or the like says little about the messages."""
    column = str(gate.words.arguments.get("column"))
    # A null delay means that there was none. Other nulls are unknown values.
    needs_values = is_upper_limit(gate) and not column.endswith("delay_seconds")
    if needs_values and not _has_row(frame, F.col(column).isNotNull()):
        yield _Gap.SKIP, f"{column} has no values to check"
    if is_unweighted_statistic(gate):
        why = f"it counts rows of {gate.table}. The view final_dispositions has a row per message"
        yield _Gap.NOTE, why


def _needs_later_hops(gate: _Gate) -> bool:
    """Return whether hops that were not routed could change a gate's verdict."""
    names = {*tables_read_by_gate(gate)} - {"hop_coverage"}
    if names & _OF_OUTAGES:
        return True
    if "puts" in names and not _reads_last_hop(gate):  # It lists every put, and its first hop.
        names.remove("puts")
    return not {HOPS.name, PATHS.name}.isdisjoint(required_tables(*(f"FROM {x}" for x in names)))


def _reads_last_hop(gate: _Gate) -> bool:
    if (used := columns_used(gate)) is None:
        text = gate.words.sql if isinstance(gate, SqlRule) else str(gate.words.arguments)
        return any(x in text.lower() for x in _OF_LAST_HOP)
    ends = (x for x in used if x.column.startswith(_OF_LAST_HOP))
    return any(x.is_negated or not x.values or {*x.values} - _NEVER_SENT for x in ends)


def _has_row(frame: DataFrame, *conditions: Column) -> bool:
    for condition in conditions:
        frame = frame.where(condition)
    return bool(frame.take(1))
