"""Read and validate messages with Arrow, for the embedded engine.

`routing.intake` does the same with DataFrames. A split is read only if it has exactly the number of
rows that the Delta log or the footer gave. Each distinct request is validated once: rows get its
number from their columns' dictionaries, and the numbers last from batch to batch.

A *word* is a distinct value in a column's dictionary.

A plan's ID is a hash of its request. `dictionaries` always names the string columns that are read
dictionary-encoded.

Source: SEMANTICS S1, P1.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from threading import Lock
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
from numpy.typing import NDArray

from clwl_spark.errors import SplitError
from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import ObjectType, Reach, RejectError
from clwl_spark.routing.intake.reject_rules import (
    MESSAGE_DEFAULTS,
    REJECT_RULES,
    RejectCondition,
    RejectRule,
)
from clwl_spark.routing.links.starts import valid_from_times
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.transport.blocks import (
    BIND_CODES,
    GATHERED_ROWS,
    REJECT,
    SPLIT_ROW,
    Numbering,
)
from clwl_spark.snapshots.catalog import SnapshotRef, timeline_starts
from clwl_spark.spark.filesystem.files import parquet_file, parquet_source
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.cells import is_text
from clwl_spark.tables.normalize.by_arrow import invalid_values, matches, normalize, read_column
from clwl_spark.tables.normalize.spellings import OPERATION, OTHER_CALL

_BATCH_ROWS: Final = 200_000
_OPERATION_FIELD: Final = pa.field(OPERATION, pa.string())
Unreadable = Mapping[str, NDArray[np.bool_]]
"""For each column with unreadable values, a mask of their rows."""


@dataclass(frozen=True, slots=True)
class Split:
    """A range of whole row groups in a Parquet file, with `rows` rows in all.

    It begins with the first row group whose middle is at byte `start` or later.
    """

    path: str
    start: int
    rows: int

    @property
    def name(self) -> str:
        """The Parquet file split as one string: `start+rows@path`."""
        return f"{self.start}+{self.rows}@{self.path}"

    @classmethod
    def named(cls, name: str) -> "Split":
        """Parse a Parquet file split from its `start+rows@path` string."""
        position, _, path = name.partition("@")
        start, _, rows = position.partition("+")
        return cls(path, int(start), int(rows))


def read_split(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[pa.RecordBatch]:
    """Yield the rows of a range of a Parquet file, normalized; missing columns are null.

    The string columns in `dictionaries` are read dictionary-encoded.

    Raises:
        SplitError: it has another number of rows, or a column of an unusable type.
    """
    for batch, _ in read_with_unreadable(split, schema, batch_rows, dictionaries):
        yield batch


def read_with_unreadable(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[tuple[pa.RecordBatch, Unreadable]]:
    """Yield a Parquet split's batches cast to `schema`, each with masks of unreadable values."""
    for batch in read_uncast(split, schema, batch_rows, dictionaries):
        yield _cast_batch(batch, schema, dictionaries)


def split_rows(split: Split, schema: pa.Schema, rows: NDArray[np.int32]) -> pa.Table:
    """Read the rows at the given positions of a Parquet file split, in the order of `rows`."""
    # The file is read in its own order, and the rows are then put back in the order asked for.
    file_order = np.argsort(rows, kind="stable")
    batches = list(stream_rows(split, schema, rows[file_order]))
    requested_order = np.empty(len(file_order), dtype=np.int64)
    requested_order[file_order] = np.arange(len(file_order))
    return pa.Table.from_batches(batches, schema).take(pa.array(requested_order))


def stream_rows(
    split: Split, schema: pa.Schema, rows: NDArray[np.int32]
) -> Iterator[pa.RecordBatch]:
    """Yield in batches the rows at ascending positions `rows` of a Parquet file split."""
    batch_start = 0
    for batch in read_uncast(split, schema, _BATCH_ROWS):
        batch_end = batch_start + batch.num_rows
        low, high = np.searchsorted(rows, [batch_start, batch_end])
        positions_in_batch = pa.array(rows[low:high] - batch_start)
        selected = batch.cast(without_views(batch.schema)).take(positions_in_batch)
        normalized, _ = _cast_batch(selected, schema)
        yield normalized
        if high == len(rows):
            break
        batch_start = batch_end


def without_views(schema: pa.Schema) -> pa.Schema:
    """Replace the view types that delta-rs writes, because Arrow cannot `take` from them."""
    plain_types = {pa.string_view(): pa.string(), pa.binary_view(): pa.binary()}
    return pa.schema([field.with_type(plain_types.get(field.type, field.type)) for field in schema])


def _row_groups(metadata: Any, split: Split) -> list[int]:  # noqa: ANN401  (not exported)
    """Return the indexes of a split's row groups, or raise if they have another number of rows."""
    indexes: list[int] = []
    rows = 0
    for index in range(metadata.num_row_groups):
        group = metadata.row_group(index)
        # A split has a start but no end: it takes row groups until it has its number of rows.
        if rows < split.rows and row_group_middle(group) >= split.start:
            indexes.append(index)
            rows += group.num_rows
    if rows != split.rows:
        raise SplitError(
            f"the message file {split.name} cannot be read directly, because it has {rows} rows "
            f"instead of {split.rows}"
        )
    return indexes


def row_group_middle(group: Any) -> int:  # noqa: ANN401  (not exported)
    """Return the byte offset by which Parquet's own reader assigns a row group to a split."""
    columns = [group.column(index) for index in range(group.num_columns)]
    page_offsets = (columns[0].dictionary_page_offset, columns[0].data_page_offset)
    # The group starts at its first page. Without a dictionary page, that offset is None or 0.
    start = min(offset for offset in page_offsets if offset)
    size = sum(column.total_compressed_size for column in columns)
    return int(start + size // 2)


def read_uncast(
    split: Split, schema: pa.Schema, batch_rows: int, dictionaries: Sequence[str] = ()
) -> Iterator[pa.RecordBatch]:
    """Yield a Parquet file split's rows without casting, in the schema's columns that it has.

    The names are in lower case. A schema with `bind` is read for validation, so it also gets the
    text column `operation`, which can change or reject a message.
    """
    metadata = pq.read_metadata(parquet_source(split.path), memory_map=True)
    groups = _row_groups(metadata, split)
    paths = {column.path for column in metadata.schema}
    with parquet_file(
        split.path,
        metadata=metadata,
        read_dictionary=[path for path in paths if path.lower() in dictionaries],
        coerce_int96_timestamp_unit="us",
    ) as file:
        fields = {field.name.lower(): field for field in file.schema_arrow}
        names = among(schema.names, fields)
        if c.BIND in schema.names and OPERATION in fields and OPERATION not in names:
            kind = fields[OPERATION].type
            if is_text(kind.value_type if pa.types.is_dictionary(kind) else kind):
                names.append(OPERATION)
        names_in_file = [fields[name].name for name in names]
        for batch in file.iter_batches(batch_rows, groups, names_in_file, use_threads=False):
            if names_in_file == names:
                yield batch
            else:
                yield batch.select(names_in_file).rename_columns(names)


def _cast_batch(
    batch: pa.RecordBatch, schema: pa.Schema, dictionaries: Sequence[str] = ()
) -> tuple[pa.RecordBatch, Unreadable]:
    """Cast messages to a schema and normalize them; also return masks of the unreadable values.

    An unreadable value is one that its column's type cannot hold, and it becomes null.
    """
    fields = list(schema)
    # Some producers add a column `operation`, with the MQ call. It is needed until normalization.
    if OPERATION in batch.schema.names and OPERATION not in schema.names:
        fields.append(_OPERATION_FIELD)

    columns: dict[str, pa.Array] = {}
    masks: dict[str, NDArray[np.bool_]] = {}
    for field in fields:
        name = field.name
        if batch.schema.get_field_index(name) < 0:
            columns[name] = pa.nulls(batch.num_rows, field.type)
            continue
        try:
            columns[name], is_unreadable = read_column(
                name, batch[name], field.type, as_words=name in dictionaries
            )
        except pa.ArrowException as error:
            raise SplitError(
                f"a message file cannot be read directly, because its column '{name}' has "
                f"the unexpected type {batch[name].type}. No action is needed"
            ) from error
        if is_unreadable is not None:
            masks[name] = is_unreadable

    # A record of an MQ call other than a put is rejected like an unreadable value.
    if OPERATION in columns:
        masks[OPERATION] = matches(columns[OPERATION], OTHER_CALL).to_numpy(zero_copy_only=False)
    return pa.record_batch(normalize(columns)).select(schema.names), masks


MESSAGE_REQUEST: Final = REQUEST[1:]
"""The columns of a message that form its request. The snapshot follows from the put time."""

NO_ERROR: Final = 0
ERRORS: Final = tuple(RejectError)
_CODES_UP_TO: Final = 2**62
_BITS: Final = 32
"""Two numbers of up to this many bits are packed into one 64-bit number."""


class CodedColumn(NamedTuple):
    """A column of strings, as each row's position in a dictionary."""

    codes: NDArray[np.int64]
    dictionary: list[str | None]

    def take(self, rows: NDArray[np.int64]) -> "CodedColumn":
        return CodedColumn(self.codes[rows], self.dictionary)


class Requests:
    """Numbers the distinct requests of messages, and validates each once. Threads may share it.

    Attributes:
        plan_ids: (requests,) the ID of each one's plan.
        errors: (requests,) 0 = valid, otherwise its position in ERRORS, from 1.
    """

    def __init__(self, snapshots: Sequence[str], valid_from: NDArray[np.int64]) -> None:
        """Take the valid snapshots in order, and the microsecond from which each is in force."""
        self._snapshots = snapshots
        self._valid_from = valid_from
        self._lock = Lock()
        self.clear()

    def clear(self) -> None:
        """Forget all requests and their numbers."""
        self.plan_ids = np.empty(0, dtype=np.int64)
        self.errors = np.empty(0, dtype=np.int8)
        self._requests: list[Request] = []
        # Each distinct word gets an ID, and each column a numbering of the pairs that end with it.
        self._words: dict[str | None, int] = {}
        self._numberings = [Numbering() for _ in MESSAGE_REQUEST]

    @classmethod
    def under(cls, snapshots: Sequence[SnapshotRef]) -> "Requests":
        """Create an empty index of distinct put requests for routing with these snapshots."""
        # A snapshot that changes only channel status shares the plans of the one before it.
        starts = timeline_starts(snapshots)
        return cls([snapshot.snapshot_id for snapshot in starts], valid_from_times(starts))

    def with_numbers(self, numbers: NDArray[np.int64]) -> list[Request]:
        """Return the put requests that have these numbers in the index."""
        return [self._requests[number] for number in numbers.tolist()]

    def numbers_of(self, batch: pa.RecordBatch) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
        """Give each message the number of its request, and add new requests to the index.

        The result is (`numbers`, `request_of_row`). The first has the number of each distinct
        request in the batch, and `numbers[request_of_row]` has that of each message.
        """
        columns = [dictionary_codes(batch[name]) for name in MESSAGE_REQUEST]
        micros = batch[c.PUT_TIME].view(pa.int64()).fill_null(np.iinfo(np.int64).min).to_numpy()
        snapshot_indexes = np.searchsorted(self._valid_from, micros, side="right") - 1
        # Adding 1 turns the -1 of "no snapshot" into a code.
        codes = [snapshot_indexes + 1, *(column.codes for column in columns)]
        request_of_row = _number_distinct_rows(codes)

        first_rows = _first_rows(request_of_row)
        distinct = [column.take(first_rows) for column in columns]
        with self._lock:
            return self._assign_numbers(snapshot_indexes[first_rows], distinct), request_of_row

    def _assign_numbers(
        self, snapshot_indexes: NDArray[np.int64], columns: Sequence[CodedColumn]
    ) -> NDArray[np.int64]:
        """Return the number of each request, and add the new ones to the index.

        The requests are given column by column: the indexes of their snapshots, and the `columns`
        of MESSAGE_REQUEST.
        """
        # Each step numbers the pairs of (the number so far, the next column's word). After the last
        # column, equal numbers mean equal requests, in this batch and in all earlier ones.
        numbers = snapshot_indexes + 1
        for numbering, column in zip(self._numberings, columns, strict=True):
            word_ids = [
                self._words.setdefault(word, len(self._words)) for word in column.dictionary
            ]
            pairs = numbers << _BITS | np.array(word_ids, dtype=np.int64)[column.codes]
            numbers = numbering.of(pairs)

        # Numbers are given out in order, so those beyond the known requests are new.
        new_rows = np.flatnonzero(numbers >= len(self._requests))
        if len(new_rows):
            # A file's dictionary may have a value twice, so two rows may be the same request.
            _, first_of_each = np.unique(numbers[new_rows], return_index=True)
            new_rows = new_rows[first_of_each]
            # The dictionary has only the snapshots that occur, because each is validated.
            distinct, codes = np.unique(snapshot_indexes[new_rows], return_inverse=True)
            snapshot_ids = [
                self._snapshots[index] if index >= 0 else None for index in distinct.tolist()
            ]
            snapshots = CodedColumn(codes, snapshot_ids)
            self._add_requests([snapshots, *(column.take(new_rows) for column in columns)])
        return numbers

    def _add_requests(self, columns: Sequence[CodedColumn]) -> None:
        """Validate new put requests, given as the columns of REQUEST, and index them."""
        values_by_name: dict[str, list[str | None]] = {}
        # Check each distinct word once. A request's error is that of the first rule that any of its
        # words breaks, and the index after the last rule stands for none.
        first_broken_rule = np.full(len(columns[0].codes), len(_RULES))
        for name, column in zip(REQUEST, columns, strict=True):
            words = _with_default(name, column.dictionary)
            rule_of_word = np.array([_first_rejecting_rule(name, word) for word in words])
            first_broken_rule = np.minimum(first_broken_rule, rule_of_word[column.codes])
            values_by_name[name] = [words[code] for code in column.codes.tolist()]

        # The scope is the last column of a request.
        *other_columns, scopes = values_by_name.values()
        effective_scopes = map(_effective_scope, values_by_name[c.OBJECT_TYPE], scopes)
        requests = list(map(Request, *other_columns, effective_scopes))
        self._requests += requests
        plan_ids = np.array([spark_hash(request) for request in requests], dtype=np.int64)
        self.plan_ids = np.concatenate([self.plan_ids, plan_ids])
        self.errors = np.concatenate([self.errors, _ERRORS[first_broken_rule]])


def _with_default(column: str, words: Sequence[str | None]) -> list[str | None]:
    """Replace None by the default value of a column of `messages`, if it has one."""
    return [MESSAGE_DEFAULTS.get(column) if word is None else word for word in words]


def _first_rows(numbers: NDArray[np.int64]) -> NDArray[np.int64]:
    """Return the position at which each of the numbers 0, 1, 2 and so on first occurs."""
    first_rows = np.empty(int(numbers.max(initial=-1)) + 1, dtype=np.int64)
    # Of several assignments to one place the last counts, so the rows are assigned backwards.
    first_rows[numbers[::-1]] = np.arange(len(numbers))[::-1]
    return first_rows


def _effective_scope(object_type: str | None, scope: str | None) -> str | None:
    """Return "QMGR" for a put to a topic with queue manager scope, and None for any other put.

    No other scope affects the routes, so puts that differ only in such a scope share one plan.
    """
    return scope if object_type == ObjectType.TOPIC and scope == Reach.QMGR else None


def dictionary_codes(column: pa.Array) -> CodedColumn:
    """Return each row's dictionary code, and the dictionary, whose last entry is None."""
    if not pa.types.is_dictionary(column.type):
        column = column.dictionary_encode()
    values = column.dictionary.to_pylist()
    codes = column.indices.fill_null(len(values)).to_numpy().astype(np.int64)
    return CodedColumn(codes, [*values, None])


def error_number(error: RejectError) -> int:
    """Return the number, from 1, that encodes the reason why a message is rejected."""
    return ERRORS.index(error) + 1


def _number_distinct_rows(columns: Sequence[NDArray[np.int64]]) -> NDArray[np.int64]:
    """Number the distinct rows of some non-negative columns from 0, and return each row's number.

    For example, the columns [5, 7, 5] and [1, 1, 1] give [0, 1, 0].
    """
    # A row's values are the digits of one number, in which each column has its own base.
    numbers = columns[0]
    limit = int(numbers.max(initial=0)) + 1
    for column in columns[1:]:
        base = int(column.max(initial=0)) + 1
        if limit * base > _CODES_UP_TO:  # Renumber from 0, because another digit would overflow.
            numbers, distinct = pd.factorize(numbers)
            limit = len(distinct)
        numbers = numbers * base + column
        limit *= base

    numbers, _ = pd.factorize(numbers)
    return numbers.astype(np.int64)


def _first_rejecting_rule(column: str, value: str | None) -> int:
    """Return the index of the first rule that rejects a column's value; `len(_RULES)` if none."""
    for index, rule in enumerate(_RULES):
        if column in rule.columns and rule.rejects(value):
            return index
    return len(_RULES)


_BY_ROW: Final = (RejectCondition.UNREAD, RejectCondition.INVALID)
_RULES: Final = [
    rule
    for rule in REJECT_RULES
    if rule.condition not in _BY_ROW and not set(REQUEST).isdisjoint(rule.columns)
]
"""The rules for the columns of a request, in the order in which they apply."""
_ERRORS: Final = np.array([*(error_number(rule.error) for rule in _RULES), NO_ERROR], dtype=np.int8)
"""The error number of each rule, and last that of no rule."""


_DICTIONARY_COLUMNS: Final = (*MESSAGE_REQUEST, c.BIND)
_KEY_NAMES: Final = (*_DICTIONARY_COLUMNS, c.PUT_SEQ, c.PUT_TIME, c.OPEN_ID, c.GROUP_ID)
_MESSAGE_COLUMNS: Final = MESSAGES.arrow(MESSAGES.names)
_UNKNOWN_BIND: Final = -1
_ROW_RULES: Final = tuple(
    rule
    for rule in REJECT_RULES
    if rule.condition in _BY_ROW or not {c.SNAPSHOT_ID, *MESSAGE_REQUEST}.issuperset(rule.columns)
)
"""The rules for a message's other columns. `Requests` applies the rest."""
_REASONS: Final = pa.array([None, *(error.value for error in ERRORS)], pa.string())


def routing_keys(
    split: Split, requests: Requests, carried: Sequence[str] = ()
) -> Iterator[pa.Table]:
    """Read and validate a file split's messages, and yield the columns that routing needs.

    `reject` is the reason why a message is invalid, or null. New requests are added to `requests`.

    Grain: one row per message, in file order: (qmgr, put_seq, put_time in microseconds, plan_id,
    bind, open_id, group_id, split_row, reject), and the columns `carried`.
    """
    schema = MESSAGES.arrow(list(dict.fromkeys((*_KEY_NAMES, *carried))))
    first_row = 0
    for batch, unread in read_with_unreadable(split, schema, GATHERED_ROWS, _DICTIONARY_COLUMNS):
        plan_ids, errors = _validate_batch(batch, unread, requests)
        yield pa.table(
            {
                c.QMGR: batch[c.QMGR],
                c.PUT_SEQ: batch[c.PUT_SEQ],
                c.PUT_TIME: batch[c.PUT_TIME].view(pa.int64()),
                c.PLAN_ID: plan_ids,
                c.BIND: _bind_codes(batch[c.BIND]),
                c.OPEN_ID: batch[c.OPEN_ID],
                c.GROUP_ID: batch[c.GROUP_ID],
                SPLIT_ROW: np.arange(first_row, first_row + batch.num_rows, dtype=np.int32),
                REJECT: _REASONS.take(pa.array(errors)),
                **{name: batch[name].cast(schema.field(name).type) for name in carried},
            }
        )
        first_row += batch.num_rows


def rejected_rows(split: Split, rows: NDArray[np.int32], reasons: pa.ChunkedArray) -> pa.Table:
    """Read the rejected messages at some positions of a split, and add each one's `RejectError`.

    An unreadable value is null, and a string that is not UTF-8 has U+FFFD for its invalid bytes.
    """
    return split_rows(split, _MESSAGE_COLUMNS, rows).append_column(c.ERROR, reasons)


def duplicate_rows(split: Split, rows: pa.ChunkedArray) -> Iterator[pa.Table]:
    """Yield the messages at some positions of a file split, with the error DUPLICATE.

    They come a batch at a time, because a split may consist only of duplicates.
    """
    for batch in stream_rows(split, _MESSAGE_COLUMNS, np.sort(rows.to_numpy())):
        if batch.num_rows:
            reasons = pa.repeat(pa.scalar(RejectError.DUPLICATE.value), batch.num_rows)
            yield pa.Table.from_batches([batch]).append_column(c.ERROR, reasons)


def _validate_batch(
    batch: pa.RecordBatch, unread: Unreadable, requests: Requests
) -> tuple[NDArray[np.int64], NDArray[np.int8]]:
    """Return each message's plan ID, and the number of its error or NO_ERROR.

    `unread` marks the values that their column's type could not hold.
    """
    # Start with the error of each message's request, and then check its other columns.
    numbers, request_of_row = requests.numbers_of(batch)
    errors = requests.errors[numbers][request_of_row]
    for rule in _ROW_RULES:
        number = error_number(rule.error)
        for name in rule.columns:
            is_broken = _rows_breaking_in(name, rule, batch, unread)
            if is_broken is not None:
                # A message keeps an error that comes earlier in `RejectError`.
                errors[is_broken & ((errors == NO_ERROR) | (errors > number))] = number
    return requests.plan_ids[numbers][request_of_row], errors


def _rows_breaking_in(
    name: str, rule: RejectRule, batch: pa.RecordBatch, unread: Unreadable
) -> NDArray[np.bool_] | None:
    """Return a mask of the messages whose value in one column fails a rule; None if none does."""
    if rule.condition is RejectCondition.UNREAD:
        return unread.get(name)
    if rule.condition is RejectCondition.INVALID:
        is_invalid = invalid_values(name, batch)
        return _as_mask(is_invalid) if is_invalid.true_count else None
    if rule.condition is RejectCondition.ABSENT:
        if not batch[name].null_count:
            return None
        # An unreadable value is null too, but has an error of its own.
        return _as_mask(batch[name].is_null()) & ~unread.get(name, np.False_)

    # The remaining rules depend only on the value, so each distinct one is tested once.
    codes, words = dictionary_codes(batch[name])
    rejected = [rule.rejects(word) for word in _with_default(name, words)]
    return np.array(rejected, dtype=np.bool_)[codes] if any(rejected) else None


def _as_mask(flags: pa.Array) -> NDArray[np.bool_]:
    mask: NDArray[np.bool_] = flags.to_numpy(zero_copy_only=False)
    return mask


def _bind_codes(column: pa.Array) -> NDArray[np.int8]:
    """Return each row's MQOO_BIND code; _UNKNOWN_BIND for an invalid value."""
    codes, values = dictionary_codes(column)
    mq_codes = [
        BIND_CODES.get(str(value), _UNKNOWN_BIND) for value in _with_default(c.BIND, values)
    ]
    return np.array(mq_codes, dtype=np.int8)[codes]
