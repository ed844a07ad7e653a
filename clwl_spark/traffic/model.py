"""What is loaded of a file, and how files are loaded.

Source: CONTRACT, `clwl load`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray
from pyspark.sql import DataFrame

from clwl_spark.mq.read.records import SHOWN_TEXT
from clwl_spark.tables import MESSAGES, OBSERVED_ROUTES, REPEATED_PUTS
from clwl_spark.tables.columns import PUT_SEQ
from clwl_spark.tables.loading import COPIES
from clwl_spark.traffic.ledger import NewPart, TimeBounds
from clwl_spark.traffic.records.parts import FilePart
from clwl_spark.traffic.spool import rows_where, slices, spooled
from clwl_spark.traffic.tabular.cells import Reading
from clwl_spark.traffic.tabular.file_table import RefusedPiece, writable
from clwl_spark.traffic.tabular.mapping import Mapped

_ROW: Final = "\0row"
_APPENDED: Final = ({MESSAGES.name, REPEATED_PUTS.name}, {OBSERVED_ROUTES.name})
"""Tables in which a row that comes again would be there twice, grouped by the kind of row."""


@dataclass(frozen=True, slots=True)
class FileOptions:
    """How files are loaded.

    Attributes:
        fields: column -> field, where the names do not show it; '' unmaps a column.
        reading: what the files leave open.
        strict: refuse all if any piece cannot be used.
        dry_run: look, and write nothing.
        bounds: the moments between which rows are loaded.
        redact: store nothing of a piece that cannot be used but where it is and why.
        seed: make puts of the counts, drawn with it; None = do not.
        keep_repeated: also load the rows of tables that repeat an earlier load's puts.
        tables: catalog tables that are loaded along with the files.
    """

    fields: Mapping[str, str] = field(default_factory=dict)
    reading: Reading = field(default_factory=Reading)
    strict: bool = False
    dry_run: bool = False
    bounds: TimeBounds = field(default_factory=TimeBounds)
    redact: bool = False
    seed: int | None = None
    keep_repeated: bool = False
    tables: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class LoadReject:
    """A piece that could not be used."""

    file: str
    line: int
    text: str
    reason: str


@dataclass(frozen=True, slots=True)
class LoadWarning:
    """Something to know about rows that are loaded.

    Attributes:
        file: as the user named it.
        line: of the first such row.
        message: describes that row.
        rows: how many rows of the file it applies to.
        is_loss: a value was dropped, which `strict` does not accept.
    """

    file: str
    line: int
    message: str
    rows: int = 1
    is_loss: bool = False


class CountedFrame(NamedTuple):
    """Rows that stay on Spark's executors, and their number."""

    frame: DataFrame
    num_rows: int


@dataclass(slots=True)
class LoadFile:
    """A file with something new.

    Attributes:
        name: as the user named it.
        part: what of it is new.
        size: bytes that are loaded then: up to a last piece that is not whole yet.
        rows: what it gives, by table.
        rejects: pieces that cannot be used.
        fields: of a table, column -> field.
        unused: of a table, the fields with values that are not mapped.
        warnings: about rows that are loaded.
        keys: qmgr, put_seq and line of each put, if the table gives put_seq.
        last_line: of a table, the last line that gave a put.
        series_puts: how many of its puts come from series.
        needless: of records, those that give no row, and how many there are.
        parts: of records, what is to be read yet.
        message_of: (observed_routes,) row of `messages` that each is about; -1 = it has none.
        again: puts that are left out because they came again.
        outside: rows that the bounds leave out.
        before: rows left out since a load with other bounds had them.
        between: the bounds, where they leave rows out.
        is_joint: it is one of several overlapping traces, which form one load.
        load_id: the ID that its rows are stored with.
        frames: what a large table gives, in place of `rows`.
        has_put_seq: some puts in `frames` have a given put_seq.
    """

    name: str
    part: NewPart
    size: int
    rows: dict[str, pa.Table] = field(default_factory=dict)
    rejects: list[LoadReject] = field(default_factory=list)
    fields: Mapped = field(default_factory=dict)
    unused: list[str] = field(default_factory=list)
    warnings: list[LoadWarning] = field(default_factory=list)
    keys: pa.Table | None = None
    last_line: int = 0
    series_puts: int = 0
    needless: Counter[str] = field(default_factory=Counter)
    parts: list[FilePart] = field(default_factory=list)
    message_of: NDArray[np.int64] = field(default_factory=lambda: np.zeros(0, dtype=np.int64))
    again: int = 0
    outside: int = 0
    before: int = 0
    between: TimeBounds = field(default_factory=TimeBounds)
    is_joint: bool = False
    load_id: str = ""
    frames: dict[str, CountedFrame] = field(default_factory=dict)
    has_put_seq: bool = False

    @property
    def counts(self) -> dict[str, int]:
        """The number of rows that it gives, by table."""
        return {x: y.num_rows for rows in (self.rows, self.frames) for x, y in rows.items()}

    @property
    def is_numbered(self) -> bool:
        """Whether clwl generates put_seq for all of its puts."""
        if self.keys is None:
            return not self.has_put_seq
        return bool(self.keys[PUT_SEQ].null_count == len(self.keys) > 0)

    @property
    def is_of_use(self) -> bool:
        """Whether it gives a row, or is of records that need none, or of another time.

        What grew by blank lines alone was of use before.
        """
        has_rows = any(self.counts.values())
        is_needless = bool(self.needless) and not self.rejects
        has_grown = self.part.start > 0 and not self.rejects
        return has_rows or is_needless or has_grown or self._is_left_out

    @property
    def _is_left_out(self) -> bool:
        """Whether it has rows that are left out."""
        return bool(self.again or self.outside or self.before)

    @property
    def is_waiting(self) -> bool:
        """Whether nothing in it is new but a piece that is not whole yet."""
        return self.part.start == self.size > 0

    def refuse(self, pieces: Iterable[RefusedPiece]) -> None:
        """Note pieces that cannot be used."""
        self.rejects += [
            LoadReject(self.name, x.line, writable(x.text)[:SHOWN_TEXT], writable(x.reason))
            for x in pieces
        ]

    def skip_puts(self, copies: NDArray[np.int64]) -> int:
        """Move the messages whose `copies` is not 0 to `repeated_puts`, and count them."""
        if count := int(np.count_nonzero(copies)):
            messages = self.rows[MESSAGES.name]
            self.note_repeats(messages, copies)
            self.rows[MESSAGES.name] = rows_where(messages, copies == 0)
            if self.keys is not None:
                self.keys = rows_where(self.keys, copies == 0)
            self.again += count
        return count

    def note_repeats(self, messages: pa.Table, copies: NDArray[np.int64]) -> None:
        """Add the messages whose `copies` is not 0 to `repeated_puts`."""
        if copies.any():
            rows = rows_where(messages.append_column(COPIES, pa.array(copies)), copies > 0)
            known = self.rows.get(REPEATED_PUTS.name, rows.slice(0, 0))
            self.rows[REPEATED_PUTS.name] = pa.concat_tables([known, rows])

    def bound(self, bounds: TimeBounds) -> None:
        """Keep the rows between some moments; where others are left out, the file is not whole.

        What a load with other bounds had of it is left out as well.
        """
        if not (bounds.name or self.part.earlier):
            return
        kept_rows: dict[str, NDArray[np.int64]] = {}
        for name, rows in self.rows.items():
            numbered = rows.schema.append(pa.field(_ROW, pa.int64()))
            within = spooled(
                numbered,
                (bounds.within(name, _numbered(at, part)) for at, part in slices(rows)),
            )
            self.outside += rows.num_rows - within.num_rows
            new = self._not_before(name, within)
            kept_rows[name] = new[_ROW].to_numpy()
            self.rows[name] = new.drop_columns([_ROW])
        if self.keys is not None and MESSAGES.name in kept_rows:
            self.keys = self.keys.take(kept_rows[MESSAGES.name])
        if self.outside:
            self.part = replace(self.part, content=self.part.within)
            self.between = bounds
        if len(self.message_of):
            message_of = self.message_of[kept_rows[OBSERVED_ROUTES.name]]
            place = np.full(int(message_of.max(initial=0)) + 1, -1, dtype=np.int64)
            own = kept_rows.get(MESSAGES.name, np.zeros(0, dtype=np.int64))
            in_range = own < len(place)
            place[own[in_range]] = np.flatnonzero(in_range)
            self.message_of = np.where(message_of >= 0, place[message_of], -1)

    def _not_before(self, name: str, rows: pa.Table) -> pa.Table:
        """The rows of a table less those that a load with other bounds had."""
        remaining = rows
        for table, bounds in self.part.earlier:
            if any({table, name} <= x for x in _APPENDED):
                remaining = bounds.without(name, remaining)
        if name != REPEATED_PUTS.name:  # Those are counted as repeated already.
            self.before += rows.num_rows - remaining.num_rows
        return remaining

    def leave_written(self) -> None:
        """Leave out tables without rows, and those that a killed run has written."""
        written = self.part.written
        self.rows = {x: y for x, y in self.rows.items() if y.num_rows and x not in written}
        self.frames = {x: y for x, y in self.frames.items() if y.num_rows and x not in written}


def _numbered(first: int, rows: pa.Table) -> pa.Table:
    """Rows with their numbers."""
    return rows.append_column(_ROW, pa.array(np.arange(first, first + rows.num_rows)))
