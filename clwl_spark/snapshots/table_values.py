"""Clean the values of a user's topology table, and find all of its invalid rows."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from decimal import Decimal
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import TopologyError
from clwl_spark.mq.attributes import ATTRIBUTES, Words
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.snapshots.table_columns import AS_OF
from clwl_spark.tables import VIEWS, Column, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import PADDING

_BLANK_KEYS: Final = (c.CLUSTER, c.REMOTE_QMGR)
"""Key columns in which a blank is a value, as for a queue that is in no cluster."""
_NAMES: Final = (c.OBSERVER, c.QMGR, c.QUEUE, c.CHANNEL, c.TOPIC)
"""Key columns that cannot be blank."""
_NULL_WORDS: Final = ("NULL", "(NULL)", "<NULL>", "NONE", "NAN", "N/A", "#N/A", "\\N")
_YES: Final = ("TRUE", "YES", "ENABLED")
_NO: Final = ("FALSE", "NO", "DISABLED")
_SYNONYMS: Final[Mapping[str, tuple[str, ...]]] = {
    **dict.fromkeys(("TRUE", "T", "YES", "Y", "1", "1.0", "TRIGGER"), _YES),
    **dict.fromkeys(("FALSE", "F", "NO", "N", "0", "0.0", "NOTRIGGER"), _NO),
    "ALLOWED": ("ENABLED",),
    "INHIBITED": ("DISABLED",),
    "ONOPEN": ("OPEN",),
    "ONGROUP": ("GROUP",),
    "TRANSMISSION": ("XMITQ",),
    "USEQASQMGR": ("QMGR",),
    **{kind: (f"Q{kind}",) for kind in ("LOCAL", "ALIAS", "REMOTE", "MODEL", "CLUSTER")},
}
"""A spelling -> the MQSC values that it can stand for."""
_CONSTANT_PREFIX: Final = re.compile(r"^(MQ[A-Z]+_)?((BIND|PUT|GET|USEQ)[ _-])?")
"""As in MQBND_BIND_NOT_FIXED and MQQA_PUT_INHIBITED."""
_NUMBER: Final = re.compile(r"[+-]?\d{1,30}(\.\d*)?(E[+-]?\d\d?)?", re.ASCII | re.IGNORECASE)
_THOUSANDS: Final = re.compile(r"[1-9]\d{0,2}\.000")
_INT_RANGE: Final = range(-(2**31), 2**31)
_REPEATED: Final = "is part of a key that occurs more than once"
_SHOWN_FOR_A_COLUMN: Final = 25


class InvalidRow(NamedTuple):
    """One fault of a row. `row` has its key, as text."""

    table: str
    column: str
    value: str | None
    row: str
    reason: str


class InvalidRowsError(TopologyError):
    """Topology tables have invalid rows. The inherited attributes describe the first.

    Attributes:
        rows: all of them, including any that the message only counts.
    """

    def __init__(self, rows: Sequence[InvalidRow]) -> None:
        super().__init__(*rows[0])
        self.rows = rows

    def __str__(self) -> str:
        # The command line joins these lines, so they also read as sentences.
        lines = [f"the tables have {len(self.rows):,} invalid value(s)."]
        for (table, column), group in groupby(self.rows, lambda row: (row.table, row.column)):
            rows = list(group)
            lines.append(f"In table '{table}', column '{column}':")
            shown = rows[:_SHOWN_FOR_A_COLUMN]
            lines += [f"  {row.value!r} {row.reason} ({row.row})." for row in shown]
            if len(rows) > len(shown):
                lines.append(f"  It has {len(rows) - len(shown):,} more.")
        if any(row.reason == _REPEATED and f"{AS_OF}=" not in row.row for row in self.rows):
            lines.append(
                "If a table is a history, select the rows of one time. `daily` can read all of "
                "them if you name the time column with --as-of."
            )
        return "\n".join([*lines, "Nothing was written. Correct the rows and try again"])


class CleanRows(NamedTuple):
    """A table's rows with all of its columns but `snapshot_id`, and with `as_of` if they had it."""

    rows: pa.Table
    invalid: list[InvalidRow]


def clean_rows(table: Table, texts: pa.Table) -> CleanRows:
    """Convert columns of text, which have the table's names, to the values that a lake stores."""
    texts = without_blank_rows(texts)
    keys = [key for key in (*table.keys, AS_OF) if key != c.SNAPSHOT_ID]
    shown_keys = [key for key in keys if key in texts.column_names]

    columns = {}
    invalid = []
    for column in table.columns:
        if column.name == c.SNAPSHOT_ID:
            continue
        if column.name in texts.column_names:
            cells = texts[column.name]
        else:
            cells = pa.chunked_array([pa.nulls(texts.num_rows, pa.string())])
        columns[column.name], reasons = _convert_column(table, column, cells)
        for position in pc.indices_nonzero(reasons.is_valid()).to_pylist():
            key = _key_text(texts.select(shown_keys).slice(position, 1).to_pylist()[0])
            value = cells[position].as_py()
            reason = reasons[position].as_py()
            invalid.append(InvalidRow(table.name, column.name, value, key, reason))
    if AS_OF in texts.column_names:
        columns[AS_OF] = texts[AS_OF]

    rows = pa.table(columns)
    invalid += _repeated_keys(table, rows.select([key for key in keys if key in columns]))
    return CleanRows(rows, invalid)


def without_blank_rows(texts: pa.Table, ignored: str | None = AS_OF) -> pa.Table:
    """Drop the rows without any value. In a history, such a row says that the table was empty."""
    has_value = pc.scalar(False)
    for name in texts.column_names:
        if name != ignored:
            has_value |= pc.utf8_trim(pc.field(name), characters=PADDING) != ""
    return texts.filter(has_value)


def _convert_column(
    table: Table, column: Column, cells: pa.ChunkedArray
) -> tuple[pa.ChunkedArray, pa.Array]:
    """Return the stored values, and why each is invalid. Each distinct text is read once."""
    parse = _parser(table, column)
    distinct = pc.unique(cells)
    values = []
    reasons: list[str | None] = []
    for text in distinct.to_pylist():
        try:
            values.append(parse(text and text.strip(PADDING)))
            reasons.append(None)
        except ValueError as error:
            values.append(None)
            reasons.append(str(error))

    positions = pc.index_in(cells, distinct)
    stored_type = table.arrow([column.name]).field(0).type
    stored = pa.array(values, stored_type).take(positions)
    return stored, pa.array(reasons, pa.string()).take(positions).combine_chunks()


def _parser(table: Table, column: Column) -> Callable[[str | None], object]:
    """Return the function that reads a column's unpadded text, or raises `ValueError`."""
    attribute = ATTRIBUTES.get(table.name, {}).get(column.name)
    if column.type in ("int", "bigint"):
        allowed = attribute.values if attribute and column.check else _INT_RANGE
        return partial(_parse_number, allowed if isinstance(allowed, range) else _INT_RANGE)

    words = attribute.words if attribute else {}
    if column.type == "boolean":
        words = {"TRUE": True, "FALSE": False, **words}
    elif column.check and not words:  # It is not an MQ attribute, so only its CHECK has its words.
        words = {word: word for word in re.findall(r"'(\w+)'", column.check)}
    if words:
        return partial(_parse_word, column, words)
    return partial(_parse_key, table, column.name) if column.key else lambda text: text


def _parse_key(table: Table, column: str, text: str | None) -> str:
    if text:
        return text
    if column in _BLANK_KEYS:
        return ""
    if column == c.OBSERVER and table is not VIEWS:
        return EVERYONE
    if text is None or column in _NAMES:
        raise ValueError("is null" if text is None else "is blank")
    return text


def _parse_number(allowed: range, text: str | None) -> int | None:
    if not text or text.upper() in _NULL_WORDS:
        return None
    # pandas writes integers as 50.0 if any of them is missing.
    if not _NUMBER.fullmatch(text) or Decimal(text) != int(Decimal(text)):
        raise ValueError("is not a whole number")
    number = int(Decimal(text))
    if number not in allowed:
        raise ValueError(f"is out of range {allowed[0]}..{allowed[-1]}")
    if _THOUSANDS.fullmatch(text) and number * 1000 in allowed:
        raise ValueError(f"can mean {number} or {number}000")
    return number


def _parse_word(column: Column, words: Words, text: str | None) -> object:
    is_checked = bool(column.check) or column.type == "boolean"
    if not text or text.upper() in _NULL_WORDS:
        if column.key or "IS NOT NULL" in (column.check or ""):
            raise ValueError("is null")
        return None if is_checked or text else text

    spelling = re.sub(r"[ _-]", "", _CONSTANT_PREFIX.sub("", text.upper()))
    for word in (text.upper(), spelling, *_SYNONYMS.get(spelling, ())):
        if word in words:
            return words[word]
    if is_checked:
        raise ValueError(f"is not one of {', '.join(words)}")
    return text  # A later MQ may have values that clwl only reports.


def _repeated_keys(table: Table, keys: pa.Table) -> Iterator[InvalidRow]:
    """Yield each key that several rows have. An invalid key is null, and is reported already."""
    counts = keys.drop_null().group_by(keys.column_names, use_threads=False)
    repeated = counts.aggregate([([], "count_all")]).filter(pc.field("count_all") > 1)
    last = table.keys[-1]
    for row in repeated.select(keys.column_names).to_pylist():
        yield InvalidRow(table.name, last, row[last], _key_text(row), _REPEATED)


def _key_text(key: Mapping[str, str | None]) -> str:
    return ", ".join(f"{name}={(value or '').strip(PADDING)}" for name, value in key.items())
