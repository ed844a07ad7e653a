"""Keep the findings of gates and assertions, which no later step could derive again."""

from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Final, NamedTuple

import pyarrow as pa

from clwl_spark.lakehouse.findings.feed_days import FeedDay, times_of_spans
from clwl_spark.lakehouse.findings.marks import mark_due
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.stored_snapshots.repeats import with_repeats
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row, group_by, pick
from clwl_spark.tables import GATE_FINDINGS
from clwl_spark.time_options import ALL_TIME, TimeSpan

_ORIGIN: Final = ("scope", "suite", "gate", "snapshot_id")


class CheckedPuts(NamedTuple):
    """The puts that a gate was run on. A `feed` of None stands for all."""

    span: TimeSpan = ALL_TIME
    feed: str | None = None

    def includes(self, day: FeedDay) -> bool:
        return self.feed in (None, day.feed) and day.span & self.span == day.span


class StoredFinding(NamedTuple):
    """A row of `gate_findings`.

    Attributes:
        is_held: it is a snapshot's failure that no job has placed on its own puts yet.
    """

    scope: str
    suite: str
    gate: str
    snapshot_id: str
    finding: PeriodFinding
    checked: CheckedPuts = CheckedPuts()
    is_held: bool = False

    @classmethod
    def from_row(cls, row: Row) -> "StoredFinding":
        span = TimeSpan(row["checked_since"], row["checked_until"])
        return cls(
            **pick(row, _ORIGIN),
            finding=PeriodFinding.from_row(row),
            checked=CheckedPuts(span, row["checked_feed"]),
            is_held=bool(row["is_held"]),
        )

    def to_row(self) -> Row:
        return {
            **pick(self._asdict(), (*_ORIGIN, "is_held")),
            "checked_since": self.checked.span.since,
            "checked_until": self.checked.span.until,
            "checked_feed": self.checked.feed,
            **self.finding.to_row(),
        }

    def during(self, times: TimeRanges) -> Iterator["StoredFinding"]:
        """Yield the same finding for each range of some times."""
        for span in times.spans():
            yield self._replace(finding=self.finding.during(span))

    def without(self, times: TimeRanges) -> Iterator["StoredFinding"]:
        return self.during(TimeRanges.during(self.finding.span) & ~times)


def read_gate_findings(lake: Lake) -> list[StoredFinding]:
    """Return the stored findings, without those of snapshots that were dropped or replaced."""
    if lake.memory is not None:
        return []
    stored = [*map(StoredFinding.from_row, lake.in_memory(GATE_FINDINGS.name).to_pylist())]
    if not any(each.snapshot_id for each in stored):
        return stored
    current = {"", *(head.snapshot_id for head in with_repeats(lake) if not head.replaced_by)}
    return [each for each in stored if each.snapshot_id in current]


def write_gate_findings(lake: Lake, stored: Iterable[StoredFinding]) -> None:
    """Replace all rows. A warning that every snapshot has stays one row."""
    alike = group_by(stored, lambda each: each._replace(finding=each.finding.during(ALL_TIME)))
    joined = [
        whole
        for example, parts in alike.items()
        for whole in example.during(times_of_spans(part.finding.span for part in parts))
    ]
    # Until a new failure is published, readers must not trust the verdicts of its time.
    new = _placed_failures(joined) - _placed_failures(read_gate_findings(lake))
    mark_due(lake, times_of_spans(finding.span for finding in new))

    rows = [each.to_row() for each in joined]
    table = pa.Table.from_pylist(rows, lake.arrow_schema(GATE_FINDINGS.name))
    lake.overwrite(GATE_FINDINGS.name, table)


def _placed_failures(stored: Iterable[StoredFinding]) -> set[PeriodFinding]:
    findings = (each.finding for each in stored if not each.is_held)
    return {finding for finding in findings if finding.verdict != Verdict.OK}


def expire_gate_findings(lake: Lake, before: datetime) -> None:
    """Delete the findings that ended before the lake's oldest put."""
    kept = TimeSpan(before)
    stored = read_gate_findings(lake)
    write_gate_findings(lake, (each for each in stored if each.finding.span.overlaps(kept)))
