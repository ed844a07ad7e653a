"""Read and write whole days of the tables `findings` and `verdicts`."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from datetime import date, datetime
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.findings.feed_days import day_of
from clwl_spark.lakehouse.findings.marks import read_digests
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.lakehouse.verdicts.model import DayVerdict
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row, group_by
from clwl_spark.tables import FINDINGS, VERDICTS, Table
from clwl_spark.tables.findings import PUT_DATE
from clwl_spark.tables.timestamps import to_epoch_micros


class Day(NamedTuple):
    """One date's rows of both tables."""

    verdicts: Sequence[DayVerdict]
    findings: Sequence[PeriodFinding]


NO_DAY: Final = Day((), ())
_RowsByDay = Mapping[date, Sequence[Row]]


class Published(NamedTuple):
    """The stored days.

    Attributes:
        digests: the hash of each day's rows, as they are stored.
        damaged: the days that another program has changed, or a kill has left half written. They
            are not among `days`.
    """

    days: Mapping[date, Day]
    digests: Mapping[date, str]
    damaged: frozenset[date]


def read_published(lake: Lake) -> Published:
    """Return the days that a lake's period touches."""
    zone = lake_zone(lake)
    span = lake.span
    first = day_of(span.since, zone) if span.since else date.min
    last = day_of(span.until - span.until.resolution, zone) if span.until else date.max
    is_within = (pc.field(PUT_DATE) >= first) & (pc.field(PUT_DATE) <= last)
    verdicts, findings = (
        group_by(lake.in_memory(table.name).filter(is_within).to_pylist(), itemgetter(PUT_DATE))
        for table in (VERDICTS, FINDINGS)
    )
    digests = {
        day: _digest([*verdicts.get(day, ()), *findings.get(day, ())])
        for day in sorted({*verdicts, *findings})
    }
    expected = {day: text for day, text in read_digests(lake).items() if first <= day <= last}
    damaged = frozenset(day for day, _ in digests.items() ^ expected.items())
    days = {
        day: Day(
            [DayVerdict.from_row(row) for row in sorted(verdicts[day], key=itemgetter("feed"))],
            [PeriodFinding.from_row(row) for row in findings.get(day, ())],
        )
        for day in digests
        if day not in damaged
    }
    return Published(days, digests, damaged)


def write_days(lake: Lake, days: Mapping[date, Day], before: Published) -> dict[date, str]:
    """Make these the lake's only days, and return their hashes.

    A verdict that gets worse is written before its findings, and any other after them. So no
    reader finds an OK next to a finding that rules it out.
    """
    verdicts = {day: [row.to_row() for row in rows.verdicts] for day, rows in days.items()}
    findings = {day: _finding_rows(day, rows) for day, rows in days.items()}
    digests = {day: _digest([*verdicts[day], *findings[day]]) for day in sorted(days)}
    changed = sorted({day for day, _ in digests.items() ^ before.digests.items()})
    if not changed:
        return digests

    # The rows of a damaged day are not known, so it is always written.
    old = {day: before.days.get(day, NO_DAY) for day in changed if day not in before.damaged}
    first = {
        day: [row.to_row() for row in with_lost_passes(rows.verdicts, days.get(day, NO_DAY))]
        for day, rows in old.items()
    }
    old_verdicts = {day: [row.to_row() for row in rows.verdicts] for day, rows in old.items()}
    old_findings = {day: _finding_rows(day, rows) for day, rows in old.items()}
    lake.create([FINDINGS, VERDICTS])
    _replace(lake, VERDICTS, list(old), old_verdicts, first)
    _replace(lake, FINDINGS, changed, old_findings, findings)
    _replace(lake, VERDICTS, changed, first, verdicts)
    return digests


def with_lost_passes(old: Sequence[DayVerdict], new: Day) -> list[DayVerdict]:
    """Return a day's old verdicts, with those of the new ones that end an OK."""
    passes = {row.feed for row in old if row.verdict == Verdict.OK}
    rows = {row.feed: row for row in old}
    for row in new.verdicts if passes else ():
        if row.verdict != Verdict.OK and (row.feed in passes or row.feed not in rows):
            rows[row.feed] = row
    return list(rows.values())


def _finding_rows(day: date, rows: Day) -> list[Row]:
    return [{PUT_DATE: day, **finding.to_row()} for finding in rows.findings]


def _replace(
    lake: Lake, table: Table, days: Sequence[date], old: _RowsByDay, new: _RowsByDay
) -> None:
    """Write those of some days whose rows differ, in one commit."""
    days = [day for day in days if day not in old or _digest(old[day]) != _digest(new.get(day, ()))]
    if days:
        rows = [row for day in days for row in new.get(day, ())]
        schema = lake.declared_schema(table.name)
        lake.replace_days(table.name, pa.Table.from_pylist(rows, schema), days)
        lake.backend.compact_small_files(table.name)


def _digest(rows: Sequence[Row]) -> str:
    def as_json(value: date) -> int | str:
        return to_epoch_micros(value) if isinstance(value, datetime) else value.isoformat()

    lines = sorted(json.dumps(row, sort_keys=True, default=as_json) for row in rows)
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]
