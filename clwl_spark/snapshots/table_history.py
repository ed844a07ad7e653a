"""Split a user's topology table into captures: its whole content at each of its times."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from datetime import UTC, datetime, tzinfo
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import xxhash
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.snapshots.from_frames import UserTable
from clwl_spark.snapshots.table_columns import AS_OF
from clwl_spark.snapshots.table_values import InvalidRow, clean_rows
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import PADDING
from clwl_spark.tables.timestamps import format_timestamp

_Spelling = str | datetime | None
"""A value of the time column. Several can stand for the same time."""


class _Group(NamedTuple):
    """The rows that have one value in the time column, and the sum of their hashes."""

    spelling: _Spelling
    rows: int
    hashes: int


class TableHistory:
    """A table with a time column. Only the times that are asked for reach the driver.

    Attributes:
        invalid: the faults of the rows that have been read, and of all times.
        assumes_utc: some of its times have no zone, and the user has stated none.
    """

    def __init__(self, table: UserTable, zone: tzinfo | None) -> None:
        self.invalid: list[InvalidRow] = []
        self.assumes_utc = False
        self._table = table
        self._groups: dict[datetime, list[_Group]] = defaultdict(list)
        for group in _group_by_time(table):
            try:
                time = _parse_time(group.spelling)
                self.assumes_utc |= not (time.tzinfo or zone)
                time = time.replace(tzinfo=time.tzinfo or zone or UTC).astimezone(UTC)
            except (ValueError, OverflowError):
                value = None if group.spelling is None else str(group.spelling)
                reason = "is not an ISO 8601 time, such as 2026-09-14T06:00:00Z"
                place = f"{AS_OF}={value or ''}; {group.rows:,} such row(s)"
                self.invalid.append(InvalidRow(table.table.name, AS_OF, value, place, reason))
            else:
                self._groups[time].append(group)

    def fingerprints(self) -> dict[datetime, str]:
        """Return a hash of each time's rows as the user wrote them, whatever their order."""
        fingerprints = {}
        for time, groups in self._groups.items():
            sums = sorted((group.rows, group.hashes) for group in groups)
            fingerprints[time] = xxhash.xxh64_hexdigest(repr((self._table.columns, sums)).encode())
        return fingerprints

    def read(self, times: Collection[datetime]) -> dict[datetime, pa.Table]:
        """Return the cleaned rows of some times, and add their faults to `invalid`."""
        if not times:
            return {}
        names = {
            group.spelling: format_timestamp(time) for time in times for group in self._groups[time]
        }
        texts = self._texts_at(names.keys())
        spellings = pa.array(list(names), texts[AS_OF].type)
        cells = pa.array(list(names.values())).take(pc.index_in(texts[AS_OF], spellings))
        self._require_unchanged(times, Counter(cells.to_pylist()))

        texts = texts.drop_columns(AS_OF).append_column(AS_OF, cells)
        rows, invalid = clean_rows(self._table.table, texts.sort_by(AS_OF))
        self.invalid += invalid

        counts = Counter(rows[AS_OF].to_pylist())
        rows = rows.drop_columns(AS_OF)
        captures = {}
        offset = 0
        for time in sorted(times, key=format_timestamp):
            captures[time] = rows.slice(offset, counts[format_timestamp(time)])
            offset += captures[time].num_rows
        return captures

    def _texts_at(self, spellings: Collection[_Spelling]) -> pa.Table:
        texts = self._table.texts
        if isinstance(texts, DataFrame):
            return to_arrow(texts.where(F.col(AS_OF).isin(list(spellings))))
        return texts.filter(pc.field(AS_OF).isin(list(spellings)))

    def _require_unchanged(self, times: Iterable[datetime], counts: Counter[str]) -> None:
        """A Spark DataFrame is evaluated twice. Rows that are gone must not look deleted."""
        for time in times:
            if counts[format_timestamp(time)] != sum(group.rows for group in self._groups[time]):
                raise InputError(
                    f"table '{self._table.table.name}' changed while its rows of "
                    f"{format_timestamp(time)} were read; nothing was written. Try again when its "
                    "export has finished. If its time column is the current time, leave that out"
                )


def _parse_time(spelling: _Spelling) -> datetime:
    if isinstance(spelling, datetime):
        return spelling
    text = (spelling or "").strip(PADDING).upper()
    return datetime.fromisoformat(re.sub(r" ?(UTC|GMT)$", "Z", text))


def _group_by_time(table: UserTable) -> Iterator[_Group]:
    texts = table.texts
    content = [column for column in table.columns if column not in (AS_OF, c.SNAPSHOT_ID)]
    if isinstance(texts, DataFrame):
        # xxhash64 skips nulls, so a value that moves to the next column needs its name in the hash.
        row_hash = F.xxhash64(F.to_json(F.struct(*content))).cast("decimal(20,0)")
        totals = (F.count(F.lit(1)).alias("rows"), F.sum(row_hash).alias("hashes"))
        groups = to_arrow(texts.groupBy(AS_OF).agg(*totals))
    else:
        hashed = pa.table({AS_OF: texts[AS_OF], "hash": _row_hashes(texts.select(content))})
        groups = hashed.group_by(AS_OF).aggregate([("hash", "count"), ("hash", "sum")])
        groups = groups.rename_columns({"hash_count": "rows", "hash_sum": "hashes"})
    for row in groups.to_pylist():
        yield _Group(row[AS_OF], row["rows"], int(row["hashes"]))


def read_whole(table: UserTable) -> tuple[pa.Table, list[InvalidRow]]:
    """Return the cleaned rows of a table without a time column, and their faults."""
    texts = to_arrow(table.texts) if isinstance(table.texts, DataFrame) else table.texts
    return clean_rows(table.table, texts)


def content_digest(rows: pa.Table) -> str:
    """Hash cleaned rows, whatever their order. A column that a later release adds is null."""
    names = [
        name
        for name in rows.column_names
        if name != c.SOURCE and rows[name].null_count < rows.num_rows
    ]
    hashes = np.sort(_row_hashes(rows.select(names))).tobytes() if names else b""
    return xxhash.xxh64_hexdigest(repr(names).encode() + hashes)


def _row_hashes(rows: pa.Table) -> np.ndarray:
    cells = [column.cast(pa.string()).fill_null("\x1e") for column in rows.columns]
    lines = pc.binary_join_element_wise(*cells, "\x1f").cast(pa.binary()).to_pylist()
    return np.fromiter(map(xxhash.xxh64_intdigest, lines), np.uint64, len(lines))
