"""Read and validate messages with Arrow, for the embedded engine."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from threading import Lock
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
from numpy.typing import NDArray

from clwl_spark.errors import SplitError
from clwl_spark.filesystem.files import parquet_file, parquet_source
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import ObjectType, Reach, RejectError
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.routing.blocks import BIND_CODES, GATHERED_ROWS, REJECT, Numbering
from clwl_spark.routing.reject_rules import DEFAULTS, REJECT_RULES, Condition, RejectRule
from clwl_spark.snapshots.catalog import SnapshotRef, heads_of
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.cells import in_type

# MERGED splits:
# Read parts of the Parquet files of `messages` with Arrow.
#
# A split is read only if it has exactly the number of rows that the Delta log or the footer gave.


_BATCH_ROWS: Final = 200_000
Judged = Mapping[str, NDArray[np.bool_]]
"""For each column that has such: (rows,) which cells cannot be read."""


@dataclass(frozen=True, slots=True)
class Split:
    """A part of a Parquet file.

    Attributes:
        path: of the file.
        start: byte at which the split starts; its row groups are those whose middle is in it.
        rows: how many it has.
    """

    path: str
    start: int
    rows: int

    @property
    def name(self) -> str:
        """All of it in one word."""
        return f"{self.start}+{self.rows}@{self.path}"

    @classmethod
    def named(cls, name: str) -> "Split":
        """The split of that name."""
        where, _, path = name.partition("@")
        start, _, rows = where.partition("+")
        return cls(path, int(start), int(rows))


def read_split(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[pa.RecordBatch]:
    """The rows of a split, in the order of the file.

    Args:
        split: what to read.
        schema: the columns, and the types that they get; one that the file lacks is null.
        batch_rows: rows of a batch at the most.
        dictionaries: string columns that are read as dictionaries of their words.

    Raises:
        SplitError: it has another number of rows, or a column of another kind.
    """
    for batch, _ in read_judged(split, schema, batch_rows, dictionaries):
        yield batch


def read_judged(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[tuple[pa.RecordBatch, Judged]]:
    """As `read_split`, with the cells that cannot be read: they are null, or have U+FFFD."""
    for batch in as_written(split, schema, batch_rows, dictionaries):
        yield _typed(batch, schema, dictionaries)


def split_rows(split: Split, schema: pa.Schema, rows: NDArray[np.int32]) -> pa.Table:
    """Some rows of a split, in the order of `rows`, with these columns."""
    order = np.argsort(rows, kind="stable")
    batches = [*stream_rows(split, schema, rows[order])]
    back = np.empty(len(order), dtype=np.int64)
    back[order] = np.arange(len(order))
    return pa.Table.from_batches(batches, schema).take(pa.array(back))


def stream_rows(
    split: Split, schema: pa.Schema, rows: NDArray[np.int32]
) -> Iterator[pa.RecordBatch]:
    """Read some rows of a split, a batch at a time. `rows` must be in ascending order."""
    first = 0
    for batch in as_written(split, schema, _BATCH_ROWS):
        low, high = np.searchsorted(rows, [first, first + batch.num_rows])
        taken = batch.cast(without_views(batch.schema)).take(pa.array(rows[low:high] - first))
        yield _typed(taken, schema)[0]
        first += batch.num_rows
        if high == len(rows):
            break


def without_views(schema: pa.Schema) -> pa.Schema:
    """The same columns; Arrow takes no rows from those of views, which delta-rs writes."""
    plain = {pa.string_view(): pa.string(), pa.binary_view(): pa.binary()}
    return pa.schema([x.with_type(plain.get(x.type, x.type)) for x in schema])


def _row_groups(metadata: Any, split: Split) -> list[int]:  # noqa: ANN401  (not exported)
    """The row groups of a split: from the first whose middle is in it, as many as make its rows."""
    taken: list[int] = []
    rows = 0
    for at in range(metadata.num_row_groups):
        group = metadata.row_group(at)
        if rows < split.rows and middle_of(group) >= split.start:
            taken.append(at)
            rows += group.num_rows
    if rows != split.rows:
        raise SplitError(
            f"the message file {split.name} cannot be read directly, because it has {rows} rows "
            f"instead of {split.rows}"
        )
    return taken


def middle_of(group: Any) -> int:  # noqa: ANN401  (not exported)
    """The byte by which Parquet's own reader says which split a row group belongs to."""
    columns = [group.column(at) for at in range(group.num_columns)]
    first = columns[0]
    starts = [x for x in (first.dictionary_page_offset, first.data_page_offset) if x]
    return int(min(starts) + sum(x.total_compressed_size for x in columns) // 2)


def as_written(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[pa.RecordBatch]:
    """The rows of a split, with those of the schema's columns that the file has."""
    metadata = pq.read_metadata(parquet_source(split.path), memory_map=True)
    groups = _row_groups(metadata, split)
    in_file = {metadata.schema.column(at).path for at in range(metadata.num_columns)}
    with parquet_file(
        split.path,
        metadata=metadata,
        read_dictionary=[x for x in dictionaries if x in in_file],
        coerce_int96_timestamp_unit="us",
    ) as file:
        columns = [name for name in schema.names if name in file.schema_arrow.names]
        yield from file.iter_batches(batch_rows, groups, columns, use_threads=False)


def _typed(
    batch: pa.RecordBatch, schema: pa.Schema, dictionaries: Sequence[str] = ()
) -> tuple[pa.RecordBatch, Judged]:
    """The batch's columns in the schema's types, null where absent, and what cannot be read."""
    columns: list[pa.Array] = []
    judged: dict[str, NDArray[np.bool_]] = {}
    for field in schema:
        at = batch.schema.get_field_index(field.name)
        if at < 0:
            columns.append(pa.nulls(batch.num_rows, field.type))
            continue
        try:
            cells, unread = in_type(
                batch.column(at), field.type, as_words=field.name in dictionaries
            )
        except pa.ArrowException as error:
            kind = batch.schema.field(at).type
            raise SplitError(
                f"a message file cannot be read directly, because its column '{field.name}' has "
                f"the unexpected type {kind}. No action is needed"
            ) from error
        columns.append(cells)
        if unread is not None:
            judged[field.name] = unread
    return pa.record_batch(columns, names=schema.names), judged


# MERGED requests:
# The requests that messages make, each judged once, however many messages make it; no Spark.
#
# Rows get a number of their request by their columns' dictionaries. The numbers last from batch to
# batch, so that a request is looked up once.
#
# Source: SEMANTICS S1, P1.


ASKED: Final = REQUEST[1:]
"""The columns of messages that are a request's; its snapshot is that of the put's time."""

NO_ERROR: Final = 0
ERRORS: Final = tuple(RejectError)
_CODES_UP_TO: Final = 2**62
_BITS: Final = 32


class Requests:
    """The requests that were met, by number; threads may share them.

    Attributes:
        plan_ids: (requests,) the id of each one's plan.
        errors: (requests,) 0 = none, else its place in ERRORS, from 1 on.
    """

    def __init__(self, snapshots: Sequence[str], valid_from: NDArray[np.int64]) -> None:
        """None yet.

        Args:
            snapshots: ids of the valid snapshots, in order.
            valid_from: (snapshots,) microsecond from which each is in force.
        """
        self.plan_ids = np.empty(0, dtype=np.int64)
        self.errors = np.empty(0, dtype=np.int8)
        self._requests: list[Request] = []
        self._snapshots = snapshots
        self._valid_from = valid_from
        self._words: dict[str | None, int] = {}
        self._numberings = [Numbering() for _ in ASKED]
        self._lock = Lock()

    @classmethod
    def under(cls, pins: Sequence[SnapshotRef]) -> "Requests":
        """None yet, with these valid snapshots: requests are made in the heads of their lines."""
        heads = heads_of(pins)
        since = np.array([x.valid_from for x in heads], np.int64)
        return cls([x.snapshot_id for x in heads], since)

    def of(self, numbers: Iterable[int]) -> set[Request]:
        """The requests of numbers; what differs in words may be the same after defaults."""
        return {self._requests[x] for x in numbers}

    def with_ids(self, numbers: NDArray[np.int64]) -> list[tuple[int, Request]]:
        """(numbers,) the plan_id and the request of each."""
        requests = (self._requests[x] for x in numbers.tolist())
        return [*zip(self.plan_ids[numbers].tolist(), requests, strict=True)]

    def numbers_of(self, batch: pa.RecordBatch) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
        """The distinct requests of a batch of messages.

        Returns:
            (distinct,) number of each, and (rows,) which of these each row makes.
        """
        columns = [coded(batch[name]) for name in ASKED]
        at = _snapshots_at(batch[c.PUT_TIME], self._valid_from)
        of_row = _places([at + 1, *(codes for codes, _ in columns)])
        first = np.empty(int(of_row.max(initial=-1)) + 1, dtype=np.int64)
        first[of_row[::-1]] = np.arange(len(of_row))[::-1]
        words = [(codes[first], meaning) for codes, meaning in columns]
        with self._lock:
            return self._numbers(at[first], words), of_row

    def _numbers(
        self, at: NDArray[np.int64], words: Sequence[tuple[NDArray[np.int64], list[str | None]]]
    ) -> NDArray[np.int64]:
        """(distinct,) the numbers of rows that differ from one another; new ones are judged."""
        numbers = at + 1
        for numbering, (codes, meaning) in zip(self._numberings, words, strict=True):
            known = [self._words.setdefault(word, len(self._words)) for word in meaning]
            pairs = numbers << _BITS | np.array(known, dtype=np.int64)[codes]
            numbers = numbering.of(pairs)
        new = np.flatnonzero(numbers >= len(self._requests))
        if len(new):
            # A file's dictionary may have a word twice.
            new = new[np.unique(numbers[new], return_index=True)[1]]
            # Pass only the snapshots that occur, because each is checked against the rules.
            places, of_new = np.unique(at[new], return_inverse=True)
            snapshots = (of_new, [self._snapshots[x] if x >= 0 else None for x in places.tolist()])
            self._judge([snapshots, *((codes[new], meaning) for codes, meaning in words)])
        return numbers

    def _judge(self, columns: Sequence[tuple[NDArray[np.int64], list[str | None]]]) -> None:
        """Add requests, by the codes of their columns, which are REQUEST, and what these mean."""
        cells: list[list[str | None]] = []
        rules = np.full(len(columns[0][0]), len(_RULES))
        for name, (codes, meaning) in zip(REQUEST, columns, strict=True):
            words = [DEFAULTS.get(name) if word is None else word for word in meaning]
            rules = np.minimum(rules, np.array([_rule_of(name, x) for x in words])[codes])
            cells.append([words[x] for x in codes.tolist()])
        *before, scopes = cells
        effective = map(_effective_scope, before[REQUEST.index(c.OBJECT_TYPE)], scopes)
        requests = [*map(Request._make, zip(*before, effective, strict=True))]
        self._requests += requests
        hashes = np.array([spark_hash(x) for x in requests], dtype=np.int64)
        self.plan_ids = np.concatenate([self.plan_ids, hashes])
        self.errors = np.concatenate([self.errors, _ERRORS[rules]])


def _effective_scope(object_type: str | None, scope: str | None) -> str | None:
    """The scope of a put that counts: only QMGR does, and of a publication."""
    return scope if object_type == ObjectType.TOPIC and scope == Reach.QMGR else None


def coded(column: pa.Array) -> tuple[NDArray[np.int64], list[str | None]]:
    """(rows,) codes, and what each code means."""
    if not pa.types.is_dictionary(column.type):
        column = column.dictionary_encode()
    words = column.dictionary.to_pylist()
    codes = column.indices.fill_null(len(words)).to_numpy().astype(np.int64)
    return codes, [*words, None]


def error_number(error: RejectError) -> int:
    """Its place in ERRORS, from 1 on."""
    return ERRORS.index(error) + 1


def _places(columns: Sequence[NDArray[np.int64]]) -> NDArray[np.int64]:
    """(rows,) a number from 0 on for each distinct row of the columns, which are not negative."""
    numbers, size = columns[0], int(columns[0].max(initial=0)) + 1
    for column in columns[1:]:
        sizes = int(column.max(initial=0)) + 1
        if size * sizes > _CODES_UP_TO:
            numbers, distinct = pd.factorize(numbers)
            size = len(distinct)
        numbers, size = numbers * sizes + column, size * sizes
    result: NDArray[np.int64] = pd.factorize(numbers)[0].astype(np.int64)
    return result


def _snapshots_at(put_time: pa.Array, valid_from: NDArray[np.int64]) -> NDArray[np.int64]:
    """(rows,) the place of the snapshot in force, -1 = none."""
    micros = put_time.view(pa.int64()).fill_null(np.iinfo(np.int64).min).to_numpy()
    places: NDArray[np.int64] = np.searchsorted(valid_from, micros, side="right") - 1
    return places


def _rule_of(column: str, word: str | None) -> int:
    """The place of the first rule that rejects a word of a column; behind all = none does."""
    rules = ((at, x) for at, x in enumerate(_RULES) if column in x.columns)
    return next((at for at, x in rules if x.rejects(word)), len(_RULES))


_RULES: Final = [
    x
    for x in REJECT_RULES
    if x.condition is not Condition.UNREAD and not {*REQUEST}.isdisjoint(x.columns)
]
"""The rules on what a request consists of, in the order in which they are looked for."""
_ERRORS: Final = np.array([*(error_number(x.error) for x in _RULES), NO_ERROR], dtype=np.int8)
"""The reason of each rule, as its place in ERRORS; 0 = of none."""


# MERGED by_arrow:
# Messages as routing takes them, read by Arrow: `intake` once more, without Spark.
#
# Source: SEMANTICS S1, P1; `intake` has the same in Spark's words.


SPLIT_ROW: Final = "split_row"
_WORDS: Final = (*ASKED, c.BIND)
_REQUEST_NAMES: Final = (*_WORDS, c.PUT_SEQ, c.PUT_TIME)
_REQUEST_COLUMNS: Final = MESSAGES.arrow(_REQUEST_NAMES)
_KEY_NAMES: Final = (*_REQUEST_NAMES, c.OPEN_ID, c.GROUP_ID)
_MESSAGE_COLUMNS: Final = MESSAGES.arrow(MESSAGES.names)
_UNKNOWN_BIND: Final = -1
_ROW_RULES: Final = tuple(
    x
    for x in REJECT_RULES
    if x.condition is Condition.UNREAD or not {c.SNAPSHOT_ID, *ASKED}.issuperset(x.columns)
)
"""The rules on a message's own cells; the others are `Requests`'."""
_REASONS: Final = pa.array([None, *(x.value for x in ERRORS)], pa.string())


def keys_of(split: Split, requests: Requests, carried: Sequence[str] = ()) -> Iterator[pa.Table]:
    """What the choice needs of a split's messages.

    Grain: one row per message, in the order of the file, some GATHERED_ROWS at a time: (qmgr,
    put_seq, put_time in microseconds, plan_id, bind, open_id, group_id, split_row, reject), and the
    columns `carried`.
    """
    first, columns = 0, MESSAGES.arrow([*dict.fromkeys((*_KEY_NAMES, *carried))])
    for batch, unread in read_judged(split, columns, GATHERED_ROWS, _WORDS):
        distinct, of_row, errors = _judged(batch, unread, requests)
        plan_ids = requests.plan_ids[distinct]
        yield pa.table(
            {
                c.QMGR: batch[c.QMGR],
                c.PUT_SEQ: batch[c.PUT_SEQ],
                c.PUT_TIME: batch[c.PUT_TIME].view(pa.int64()),
                c.PLAN_ID: plan_ids[of_row],
                c.BIND: _bind_codes(batch[c.BIND]),
                c.OPEN_ID: batch[c.OPEN_ID],
                c.GROUP_ID: batch[c.GROUP_ID],
                SPLIT_ROW: np.arange(first, first + batch.num_rows, dtype=np.int32),
                REJECT: _REASONS.take(pa.array(errors)),
                **{x: batch[x].cast(columns.field(x).type) for x in carried},
            }
        )
        first += batch.num_rows


def requests_of(splits: Iterable[Split], requests: Requests) -> set[int]:
    """The numbers of the distinct requests of splits' messages that can be routed."""
    numbers: set[int] = set()
    for split in splits:
        for batch, unread in read_judged(split, _REQUEST_COLUMNS, GATHERED_ROWS, _WORDS):
            distinct, of_row, errors = _judged(batch, unread, requests)
            routable = np.bincount(of_row[errors == NO_ERROR], minlength=len(distinct)) > 0
            numbers.update(distinct[routable].tolist())
    return numbers


def rejected_rows(split: Split, rows: NDArray[np.int32], reasons: pa.ChunkedArray) -> pa.Table:
    """Rejected messages of a split with all that the file says of them, and why.

    A cell that cannot be read is null; a text that is not UTF-8 has U+FFFD for what is wrong.

    Args:
        split: where they are.
        rows: (rejected,) their rows in it.
        reasons: (rejected,) words of RejectError.
    """
    return split_rows(split, _MESSAGE_COLUMNS, rows).append_column(c.ERROR, reasons)


def duplicate_rows(split: Split, rows: pa.ChunkedArray) -> Iterator[pa.Table]:
    """Read duplicates with the columns of `rejected_rows`, in the order of the file.

    They come a batch at a time, because a split may consist only of duplicates.
    """
    for batch in stream_rows(split, _MESSAGE_COLUMNS, np.sort(rows.to_numpy())):
        if batch.num_rows:
            reasons = pa.repeat(pa.scalar(RejectError.DUPLICATE.value), batch.num_rows)
            yield pa.Table.from_batches([batch]).append_column(c.ERROR, reasons)


def _judged(
    batch: pa.RecordBatch, unread: Judged, requests: Requests
) -> tuple[NDArray[np.int64], NDArray[np.int64], NDArray[np.int8]]:
    """The batch's distinct requests, (rows,) which of them each row makes, (rows,) its error."""
    distinct, of_row = requests.numbers_of(batch)
    errors = requests.errors[distinct][of_row]
    for rule in _ROW_RULES:
        for where in _rows_breaking(rule, batch, unread):
            _note(errors, where, rule.error)
    return distinct, of_row, errors


def _rows_breaking(
    rule: RejectRule, batch: pa.RecordBatch, unread: Judged
) -> Iterator[NDArray[np.bool_]]:
    """(rows,) Which rows have what a rule looks for, column by column; left out where none may."""
    for name in rule.columns:
        if rule.condition is Condition.UNREAD:
            if name in unread:
                yield unread[name]
        elif rule.condition is Condition.ABSENT:
            if batch[name].null_count:
                absent = batch[name].is_null().to_numpy(zero_copy_only=False)
                yield absent & ~unread.get(name, np.False_)
        else:
            codes, words = coded(batch[name])
            rejected = [rule.rejects(DEFAULTS.get(name) if x is None else x) for x in words]
            if any(rejected):
                yield np.array(rejected, dtype=np.bool_)[codes]


def _bind_codes(column: pa.Array) -> NDArray[np.int8]:
    """(rows,) the code of MQOO_BIND, _UNKNOWN_BIND for another word."""
    codes, words = coded(column)
    known = [
        BIND_CODES.get(DEFAULTS[c.BIND] if word is None else word, _UNKNOWN_BIND) for word in words
    ]
    return np.array(known, dtype=np.int8)[codes]


def _note(errors: NDArray[np.int8], where: NDArray[np.bool_], error: RejectError) -> None:
    """Write an error down where there is none that comes before it."""
    number = error_number(error)
    errors[where & ((errors == NO_ERROR) | (errors > number))] = number
