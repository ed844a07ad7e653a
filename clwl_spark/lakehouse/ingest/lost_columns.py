"""Keep the last known values of a column that has turned null, as a gap. Source: SEMANTICS S10.

A part that has such values names their columns after its digest. The lake stores that digest, so
later jobs know of the gap without reading any rows.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.ingest.gaps import Previous
from clwl_spark.lakehouse.ingest.table_states import DEFINITION_TABLES, Part, TableCapture
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState, QmgrCapture
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.snapshots.qmgr_rows import row_owners
from clwl_spark.snapshots.table_gaps import (
    StatedColumns,
    columns_in_stored,
    lost_columns,
    with_last_values,
    without_values,
)
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.tables import TABLES, Table

_KEEPS: Final = " keeps "

_History = Mapping[datetime, TableCapture]


def kept_columns(part: Part) -> list[str]:
    """Return the columns in which a part has the values of an earlier one."""
    return part.digest.partition(_KEEPS)[2].split()


def with_gaps(log: Sequence[QmgrCapture], lost: Mapping[str, Sequence[str]]) -> list[QmgrCapture]:
    """Add to a capture log the columns, as `TABLE.COLUMN`, that each queue manager has lost."""
    return [
        replace(capture, state=CaptureState.CUT, lost_columns=" ".join(sorted(lost[capture.qmgr])))
        if lost.get(capture.qmgr) and not capture.is_gap
        else capture
        for capture in log
    ]


class LastValues:
    """Compares each queue manager's rows of one table with its previous ones."""

    def __init__(
        self,
        table: Table,
        stated: Mapping[datetime, StatedColumns],
        ignored: Collection[str],
        read: Callable[[TableCapture, str], pa.Table],
    ) -> None:
        self._table = table
        self._stated = stated
        self._ignored = set(ignored)
        self._read = read

    def keep(self, history: _History, stored: _History) -> dict[datetime, TableCapture]:
        """Return a history in which the lost columns have their last values.

        `stored` is the part of it that the lake has. What an earlier job has decided for two
        consecutive parts stands, so that a column needs to be ignored only once.
        """
        decided = set(_steps(stored))
        previous: dict[str, TableCapture] = {}
        completed = {}
        for time, capture in sorted(history.items()):
            parts = dict(capture.parts)
            for qmgr in among(capture.parts, previous):
                part = parts[qmgr]
                before = previous[qmgr].parts[qmgr].digest
                is_settled = before == part.digest or (time, qmgr, before, part.digest) in decided
                if not is_settled or self._ignored.intersection(kept_columns(part)):
                    parts[qmgr] = self._completed(previous[qmgr], capture, qmgr)
            completed[time] = replace(capture, parts=parts)
            previous |= dict.fromkeys(parts, completed[time])
        return completed

    def _completed(self, previous: TableCapture, capture: TableCapture, qmgr: str) -> Part:
        table = self._table
        part = capture.parts[qmgr]
        rows = self._read(capture, qmgr)
        stated = self._stated.get(capture.time, {}).get(qmgr)
        kept = kept_columns(part)
        if kept:
            rows = without_values(table, rows, kept)
            part = Part(content_digest(rows), rows)
        if stated is None:
            stated = other_than(columns_in_stored(table, rows), *kept)
        before = self._read(previous, qmgr)
        lost = lost_columns(table, before, rows, [*stated, *self._ignored])
        # A new object has no last value, which must not end the gap.
        lasting = other_than(kept_columns(previous.parts[qmgr]), *stated, *self._ignored)
        lost = sorted({*lost, *lasting})
        if lost:
            rows = with_last_values(table, before, rows, lost)
            part = Part(f"{content_digest(rows)}{_KEEPS}{' '.join(lost)}", rows)
        return part


def _steps(history: _History) -> Iterator[tuple[datetime, str, str | None, str]]:
    """Yield each part's time and queue manager, the digest of its previous part, and its own."""
    digests: dict[str, str] = {}
    for time, capture in sorted(history.items()):
        for qmgr, part in capture.parts.items():
            yield time, qmgr, digests.get(qmgr), part.digest
            digests[qmgr] = part.digest


class GivenColumns(NamedTuple):
    """The columns of a DataFrame that have values, and those that the user lets lose them."""

    stated: StatedColumns
    ignored: Collection[str]


def keep_last_values(
    tables: dict[str, pa.Table], given: Mapping[str, GivenColumns], previous: Previous
) -> dict[str, list[str]]:
    """Complete the `tables` of one snapshot from the one before. Return who has lost what."""
    lost_by_qmgr: dict[str, list[str]] = {}
    for name in among(DEFINITION_TABLES, given):
        table = TABLES[name]
        stated, ignored = given[name]
        for qmgr in among(stated, previous.log):
            earlier = previous.log[qmgr]
            # MQ's own output has all attributes, of which a table need only have some.
            if earlier.files:
                continue
            before = previous.table(name).filter(pc.equal(row_owners(previous.table(name)), qmgr))
            is_own = pc.equal(row_owners(tables[name]), qmgr)
            rows = tables[name].filter(is_own)
            present = [*stated[qmgr], *ignored]
            lasting = [column for of, column in earlier.columns_without_values if of == name]
            lost = {*lost_columns(table, before, rows, present), *other_than(lasting, *present)}
            if lost:
                completed = with_last_values(table, before, rows, lost)
                tables[name] = pa.concat_tables([tables[name].filter(pc.invert(is_own)), completed])
                lost_by_qmgr.setdefault(qmgr, []).extend(f"{name}.{column}" for column in lost)
    return lost_by_qmgr
