"""Clean and complete the rows of a user's topology table, and find all that are invalid."""

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial, reduce
from itertools import groupby
from types import MappingProxyType
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import TopologyError
from clwl_spark.mq.attributes import ATTRIBUTES, Text, Words
from clwl_spark.mq.read.assemble import fill_remote_qmgrs
from clwl_spark.mq.read.records import SourcedRow, StatementError
from clwl_spark.mq.read.rows import EVERYONE
from clwl_spark.mq.read.values import check_name
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.snapshots.table_columns import (
    AS_OF,
    CHANNEL_TYPES,
    CLUSNL,
    ENDED,
    INHIBITED,
    IS_DELETED,
    STATED_TIME,
    VALID_TO,
)
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    QUEUES,
    STATUS_TABLES,
    VIEWS,
    Column,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import PADDING

_BLANK_KEYS: Final = (c.CLUSTER, c.REMOTE_QMGR)
"""Key columns in which a blank is a value, as for a queue that is in no cluster."""
_NAMES: Final = (c.OBSERVER, c.QMGR, c.QUEUE, c.CHANNEL, c.TOPIC)
"""Key columns that cannot be blank."""
NULL_WORDS: Final = ("NULL", "(NULL)", "<NULL>", "NONE", "NAN", "NAT", "N/A", "#N/A", "\\N")
_YES: Final = ("TRUE", "YES", "ENABLED")
_NO: Final = ("FALSE", "NO", "DISABLED")
_TRUE: Final = ("TRUE", "T", "YES", "Y", "1", "1.0", "ON")
_FALSE: Final = ("FALSE", "F", "NO", "N", "0", "0.0", "OFF")
_OPPOSITES: Final = dict.fromkeys(_TRUE, "DISABLED") | dict.fromkeys(_FALSE, "ENABLED")
"""A flag that says whether something is inhibited -> the MQSC value."""
_PCF_NUMBERS: Final[Mapping[str, Mapping[int, str]]] = {
    "usedlq": {0: "ASPARENT", 1: "NO", 2: "YES"},  # MQUSEDLQ_*
    "psmode": {0: "DISABLED", 1: "COMPAT", 2: "ENABLED"},  # MQPSM_*
    "mcast": {0: "ASPARENT", 1: "ENABLED", 2: "DISABLED", 3: "ONLY"},  # MQMC_*
    "reqonly": {0: "NO", 1: "YES", 2: "NO"},  # MQRU_*, which has no 0
    "qscope": {1: "QMGR", 2: "CELL"},  # MQSCO_*
    "clstate": {0: "ACTIVE", 1: "PENDING", 2: "INVALID", 3: "ERROR"},  # MQCLST_*
    "qsgdisp": {0: "QMGR", 1: "COPY", 2: "SHARED", 3: "GROUP", 4: "PRIVATE"},  # MQQSGD_*
    "wschema": {0: "TOPIC", 1: "CHAR", 2: "TOPIC"},  # MQWS_*
    "pub_inhibited": {0: "ASPARENT", 1: "DISABLED", 2: "ENABLED"},  # MQTA_PUB_*
    "sub_inhibited": {0: "ASPARENT", 1: "DISABLED", 2: "ENABLED"},  # MQTA_SUB_*
}
"""A column -> the values of MQ's constants, from cmqc.h and cmqcfc.h.

For SUSPEND, TRIGGER, INDOUBT, CHAD, IGQ and PSCLUS, they mean the same as a flag. Any other number
is rejected, because sources number a status or a queue's type in several ways.
"""
_SYNONYMS: Final[Mapping[str, tuple[str, ...]]] = {
    **dict.fromkeys((*_TRUE, "TRIGGER", "INDOUBT", "PUBLISHONREQUEST"), _YES),
    **dict.fromkeys((*_FALSE, "NOTRIGGER", "NOTINDOUBT", "PUBLISHALL"), _NO),
    "ALLOWED": ("ENABLED",),
    "INHIBITED": ("DISABLED",),
    "ONOPEN": ("OPEN",),
    "ONGROUP": ("GROUP",),
    "TRANSMISSION": ("XMITQ",),
    "ASQMGR": ("QMGR",),
    "QMGRSTART": ("STARTONLY",),
    "Q": ("QUEUE",),
    "BESTEFFORT": ("BESTEF",),
    "REPOSITORY": ("REPOS",),
    "SENDER": ("SDR",),
    "SERVER": ("SVR",),
    "RECEIVER": ("RCVR",),
    "REQUESTER": ("RQSTR",),
    "CLUSTERSENDER": ("CLUSSDR",),
    "CLUSTERRECEIVER": ("CLUSRCVR",),
    **dict.fromkeys(("LOCAL", "LOCALQ"), ("QLOCAL",)),
    **dict.fromkeys(("ALIAS", "ALIASQ"), ("QALIAS",)),
    **dict.fromkeys(("MODEL", "MODELQ"), ("QMODEL",)),
    # CLUSQT shows a queue manager alias as QMGR.
    **dict.fromkeys(("REMOTE", "REMOTEQ", "QMGR", "QMGRALIAS"), ("QREMOTE",)),
}
"""A spelling -> the MQSC values that it can stand for."""
_CONSTANT_PREFIX: Final = re.compile(
    r"^(MQ[A-Z]+_)?((BIND|PUT|GET|PUB|SUB|PROXY_SUB|USEQ|CONTROL|STATUS)[ _-])?"
)
"""As in MQBND_BIND_NOT_FIXED and MQQA_PUT_INHIBITED."""
_SIGNS_OF_TYPE: Final = {
    "QALIAS": (c.TARGET,),
    "QREMOTE": ("rname", "rqmname", "xmitq"),
    "QLOCAL": ("usage", "maxdepth", "clwluseq", "clchname"),
}
"""The attributes that a queue has only if it is of a type."""
_NUMBER: Final = re.compile(r"[+-]?\d{1,30}(\.\d*)?(E[+-]?\d\d?)?", re.ASCII | re.IGNORECASE)
_THOUSANDS: Final = re.compile(r"[1-9]\d{0,2}\.000")
_INT_RANGE: Final = range(-(2**31), 2**31)
_DIGITS: Final = re.compile(r"(-?\d{1,9})(\.0)?", re.ASCII)
_REPEATED: Final = "is part of a key that occurs more than once, with different values"
_REPEATED_AT_ONCE: Final = "is part of a key that occurs more than once at one time"
_OVERLAPPING: Final = "has versions that overlap; end each where the next one starts"
_TIMES: Final = (AS_OF, STATED_TIME, VALID_TO)
_SHOWN_VERSIONS: Final = 3
_SHOWN_FOR_A_COLUMN: Final = 25

_Parser = Callable[[str | None], object]
"""Reads a cell's unpadded text, or raises `ValueError`."""
Labels = Mapping[str, str]
"""clwl's name of a column -> the user's."""
_OWN_NAMES: Final[Labels] = MappingProxyType({})


class InvalidRow(NamedTuple):
    """One fault of a row. `row` has its key, as text. Columns have the user's names."""

    table: str
    column: str
    value: str | None
    row: str
    reason: str

    def __str__(self) -> str:
        subject = repr(self.value) if (self.value or "").strip(PADDING) else "The cell"
        return f"{subject} {self.reason} ({self.row})."


class InvalidRowsError(TopologyError):
    """Topology tables have invalid rows. The inherited attributes describe the first.

    Attributes:
        rows: all of them, including any that the message only counts.
    """

    def __init__(self, rows: Sequence[InvalidRow]) -> None:
        super().__init__(*rows[0])
        # A version is read at each time at which it holds.
        self.rows = list(dict.fromkeys(rows))

    def __str__(self) -> str:
        # The command line joins these lines, so they also read as sentences.
        lines = [f"the tables have {len(self.rows):,} invalid value(s)."]
        for (table, column), group in groupby(self.rows, lambda row: (row.table, row.column)):
            rows = list(group)
            lines.append(f"In table '{table}', column '{column}':")
            shown = rows[:_SHOWN_FOR_A_COLUMN]
            lines += [f"  {row}" for row in shown]
            if len(rows) > len(shown):
                lines.append(f"  It has {len(rows) - len(shown):,} more.")
        if any(row.reason == _REPEATED for row in self.rows):
            lines.append(
                "If a table is a history, select the rows of one time. `daily` and `ingest` read "
                "all of them if you name the time column with --as-of."
            )
        return "\n".join([*lines, "Nothing was written. Correct the rows and try again"])


class CleanRows(NamedTuple):
    """A table's rows with all of its columns but `snapshot_id`, and with `as_of` if they had it."""

    rows: pa.Table
    invalid: list[InvalidRow]


def clean_rows(
    table: Table,
    texts: pa.Table,
    labels: Labels,
    unclear_flags: Collection[str],
    numeric: Collection[str],
) -> CleanRows:
    """Convert columns of text, which have clwl's names, to the rows that a lake stores.

    `numeric` has the columns whose type was a number before they became text.
    """
    invalid_rows = partial(_invalid_rows, table, labels)
    invalid_flags = []
    if IS_DELETED in texts.column_names:
        parse = _parser(table, Column(IS_DELETED, "boolean", ""), are_names_checked=False)
        _, reasons = _convert_cells(texts[IS_DELETED], parse, pa.bool_())
        invalid_flags = list(invalid_rows(texts, IS_DELETED, reasons))
        texts = without_deleted_rows(texts).drop_columns(IS_DELETED)
    texts = without_blank_rows(texts, _TIMES)
    if table.name in STATUS_TABLES and c.REMOTE_QMGR in texts.column_names:
        # Without a partner, the channel's name shows it. A partner `n/a` would match no channel.
        partners = pc.if_else(is_null_text(texts[c.REMOTE_QMGR]), "", texts[c.REMOTE_QMGR])
        texts = texts.set_column(texts.column_names.index(c.REMOTE_QMGR), c.REMOTE_QMGR, partners)
    rows, invalid = convert_values(table, texts, labels, are_names_checked=True)
    invalid += invalid_flags
    if ENDED in texts.column_names:
        _, reasons = _convert_cells(texts[ENDED], _require_open_end, pa.string())
        invalid += invalid_rows(texts, ENDED, reasons)
    if table is QUEUES:
        types = rows[c.QTYPE]
        for queue_type, columns in _SIGNS_OF_TYPE.items():
            is_shown = reduce(pc.or_, (_has_value(rows[column]) for column in columns))
            types = pc.coalesce(types, pc.if_else(is_shown, queue_type, None))
        rows = rows.set_column(rows.column_names.index(c.QTYPE), c.QTYPE, types)
    for column, is_invalid, reason in _row_faults(table, texts, rows, numeric):
        invalid += invalid_rows(texts, column, pc.if_else(is_invalid, reason, None))
    for column in unclear_flags:
        is_number = pc.match_substring_regex(texts[column], r"^\s*[01](\.0)?\s*$")
        reason = (
            "can be a flag or MQ's constant, which mean the opposite; map the field to "
            f"{column} if 1 is ENABLED, or else to {INHIBITED[column]}"
        )
        invalid += invalid_rows(texts, column, pc.if_else(is_number, reason, None))
    positions = _distinct_positions(rows)
    rows = rows.take(positions)
    return CleanRows(rows, [*invalid, *repeated_keys(table, rows, texts.take(positions), labels)])


def _require_open_end(text: str | None) -> None:
    if not text or text.upper() in ("INFINITY", *NULL_WORDS):
        return
    year = re.match(r"\+?(\d{4,})-", text)
    if not year or int(year[1]) <= datetime.now(UTC).year + 10:
        raise ValueError(
            "ends the row, so the table is a history. Name its start column with --as-of, and map "
            f"this one to {VALID_TO}. If you have selected the rows of one time, map {VALID_TO} "
            "to '' instead"
        )


def convert_values(
    table: Table, texts: pa.Table, labels: Labels = _OWN_NAMES, *, are_names_checked: bool
) -> CleanRows:
    """Convert each cell by itself. An invalid one becomes null."""
    columns = {}
    invalid: list[InvalidRow] = []
    for column in table.columns[1:]:  # The first is snapshot_id.
        parse = _parser(table, column, are_names_checked=are_names_checked)
        name = column.name
        if INHIBITED.get(name) in texts.column_names:
            name = INHIBITED[name]
            parse = partial(_parse_inhibited, parse)
        if name in _PCF_NUMBERS:
            parse = partial(_parse_constant, _PCF_NUMBERS[name], column, table, parse)
        stored_type = table.arrow([column.name]).field(0).type
        columns[column.name], reasons = _convert_cells(_cells(texts, name), parse, stored_type)
        invalid += _invalid_rows(table, labels, texts, name, reasons)
    if AS_OF in texts.column_names:
        columns[AS_OF] = texts[AS_OF]
    return CleanRows(pa.table(columns), invalid)


def complete_snapshot(tables: Mapping[str, pa.Table]) -> dict[str, pa.Table]:
    """Fill in what one of a snapshot's tables shows about another, as is done for MQ's files."""
    status = tables.get(CHANNEL_STATUS.name)
    channels = tables.get(CLUSTER_CHANNELS.name)
    if not (status and channels and pc.any(pc.equal(status[c.REMOTE_QMGR], "")).as_py()):
        return dict(tables)
    rows = [SourcedRow(CHANNEL_STATUS.name, row, "", 0) for row in status.to_pylist()]
    filled = [row.values for row in fill_remote_qmgrs(rows, channels.to_pylist())]
    # If another row names the same partner, that one is about the instance that has connected.
    connected = [row for row in status.to_pylist() if row[c.REMOTE_QMGR]]
    by_key = {tuple(map(row.get, CHANNEL_STATUS.keys)): row for row in (*filled, *connected)}
    return {**tables, CHANNEL_STATUS.name: pa.Table.from_pylist([*by_key.values()], status.schema)}


def without_blank_rows(texts: pa.Table, ignored: Collection[str] = ()) -> pa.Table:
    """Drop the rows without any value. In a history, such a row says that the table was empty."""
    has_value = pc.scalar(False)
    for name in other_than(texts.column_names, *ignored):
        has_value |= pc.utf8_trim(pc.field(name), characters=PADDING) != ""
    return texts.filter(has_value)


def without_deleted_rows(texts: pa.Table) -> pa.Table:
    """Drop the rows that only mark a deletion."""
    flags = pc.utf8_upper(pc.utf8_trim(_cells(texts, IS_DELETED), characters=PADDING))
    return texts.filter(pc.invert(pc.is_in(flags, pa.array(_TRUE))))


def _cells(texts: pa.Table, column: str) -> pa.ChunkedArray:
    if column in texts.column_names:
        return texts[column]
    return pa.chunked_array([pa.nulls(texts.num_rows, pa.string())])


def _has_value(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    unpadded = pc.utf8_trim(cells.cast(pa.string()), characters=PADDING)
    return pc.not_equal(unpadded, "").fill_null(False)


def is_null_text(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    """Return which cells are null, or have a word for it. A blank is not one."""
    words = pc.utf8_upper(pc.utf8_trim(cells, characters=PADDING))
    return pc.or_(cells.is_null(), pc.is_in(words, pa.array(NULL_WORDS)))


def _is_empty(cells: pa.ChunkedArray) -> pa.ChunkedArray:
    return pc.or_(is_null_text(cells), pc.invert(_has_value(cells)))


def _invalid_rows(
    table: Table, labels: Labels, texts: pa.Table, column: str, reasons: pa.ChunkedArray
) -> Iterator[InvalidRow]:
    """Yield a fault for each row that has a reason."""
    positions = np.flatnonzero(reasons.is_valid())
    faulty = zip(texts.take(positions).to_pylist(), reasons.drop_null().to_pylist(), strict=True)
    for cells, reason in faulty:
        # A row without a valid key can be found only by its other cells.
        others = [name for name in cells if cells[name]] if column in table.keys else []
        row = row_text(table, labels, cells, others)
        yield InvalidRow(table.name, labels.get(column, column), cells.get(column), row, reason)


def row_text(
    table: Table, labels: Labels, cells: Mapping[str, object], others: Collection[str]
) -> str:
    """Describe a row as the user wrote it: by its key, some other cells, and its times."""
    shown = [*table.keys[1:], *other_than(others, *table.keys, *_TIMES), STATED_TIME, VALID_TO]
    labels = {**labels, STATED_TIME: labels.get(AS_OF, AS_OF)}
    return ", ".join(
        f"{labels.get(name, name)}={str(cells[name] or '').strip(PADDING)}"
        for name in among(shown, cells)
    )


def _row_faults(
    table: Table, texts: pa.Table, rows: pa.Table, numeric: Collection[str]
) -> Iterator[tuple[str, pa.ChunkedArray, str]]:
    """Yield the checks that need more than a stored cell: the column, who fails, and why."""
    yield (
        CLUSNL,
        pc.and_not(_has_value(_cells(texts, CLUSNL)), _has_value(_cells(texts, c.CLUSTER))),
        "is a namelist; supply a row for each of its clusters, with that name in `cluster`",
    )
    if table is QUEUES:
        yield (
            c.QTYPE,
            # An unknown word is reported already.
            pc.and_(rows[c.QTYPE].is_null(), _is_empty(_cells(texts, c.QTYPE))),
            "is missing, and the row does not show it; supply QLOCAL, QALIAS, QREMOTE or QMODEL",
        )
    if table.name in STATUS_TABLES:
        # As MQ's default, a channel that is down would count as available.
        yield (
            c.STATUS,
            _is_empty(_cells(texts, c.STATUS)),
            "has no status; write INACTIVE for a channel that is idle",
        )
        # So would one whose status has a name that matches no channel.
        for name in among((c.QMGR, c.CHANNEL, c.REMOTE_QMGR), texts.column_names):
            cells = texts[name]
            yield name, pc.and_(_has_value(cells), is_null_text(cells)), "is a word for null"
            if name in numeric:
                yield name, pc.invert(_is_empty(cells)), "is a number; supply the name as text"
    if channel_type := CHANNEL_TYPES.get(table.name):
        column = Column(c.CHLTYPE, "string", "", check=f"chltype = '{channel_type}'")
        parse = _parser(table, column, are_names_checked=False)
        _, reasons = _convert_cells(_cells(texts, c.CHLTYPE), parse, pa.string())
        yield c.CHLTYPE, reasons.is_valid(), f"is not {channel_type}, as this table's channels are"


def _distinct_positions(rows: pa.Table) -> pa.ChunkedArray:
    """Find the first of the rows that are equal, wherever each of them came from."""
    content = other_than(rows.column_names, c.SOURCE)
    numbered = rows.append_column("position", pa.array(np.arange(rows.num_rows)))
    firsts = numbered.group_by(content, use_threads=False).aggregate([("position", "min")])
    return firsts["position_min"].sort()


def _convert_cells(
    cells: pa.ChunkedArray, parse: _Parser, stored_type: pa.DataType
) -> tuple[pa.ChunkedArray, pa.ChunkedArray]:
    """Return the stored values, and why each is invalid. Each distinct text is read once."""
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
    stored = pa.array(values, stored_type).take(positions)
    return stored, pa.array(reasons, pa.string()).take(positions)


def _parser(table: Table, column: Column, *, are_names_checked: bool) -> _Parser:
    attribute = ATTRIBUTES.get(table.name, {}).get(column.name)
    if column.type in ("int", "bigint"):
        allowed = attribute and column.check and attribute.values
        return partial(_parse_number, allowed if isinstance(allowed, range) else _INT_RANGE)

    words = attribute.words if attribute else {}
    if column.type == "boolean":
        words = {"TRUE": True, "FALSE": False, **words}
    elif column.check and not words:  # It is not an MQ attribute, so only its CHECK has its words.
        words = {word: word for word in re.findall(r"'(\w+)'", column.check)}
    if words:
        return partial(_parse_word, column, words)
    parse = partial(_parse_key, table, column.name) if column.key else lambda text: text
    is_name = column.name in (*_NAMES, *_BLANK_KEYS) or (
        attribute and attribute.values is Text.NAME
    )
    if is_name and are_names_checked:
        return lambda text: _checked_name(table, column.name, parse(text))
    return parse


def _checked_name(table: Table, column: str, name: str | None) -> str | None:
    if not name or (column, name) == (c.OBSERVER, EVERYONE):
        return name
    try:
        return check_name(table.name, column, name)
    except StatementError as error:
        raise ValueError(str(error).rpartition("' ")[2]) from None


def _parse_inhibited(parse: _Parser, text: str | None) -> object:
    return parse(_OPPOSITES.get((text or "").upper(), text))


def _parse_constant(
    constants: Mapping[int, str], column: Column, table: Table, parse: _Parser, text: str | None
) -> object:
    number = _DIGITS.fullmatch(text or "")
    if not number:
        return parse(text)
    words = ATTRIBUTES[table.name][column.name].words
    allowed = {value: word for value, word in constants.items() if word in words}
    if int(number[1]) not in allowed:
        meanings = ", ".join(f"{value} = {word}" for value, word in allowed.items())
        raise ValueError(f"is not one of MQ's constants ({meanings}); write the MQSC value")
    return words[allowed[int(number[1])]]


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
    if not text or text.upper() in NULL_WORDS:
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
    if not text or text.upper() in NULL_WORDS:
        if column.key or "IS NOT NULL" in (column.check or ""):
            raise ValueError("is null")
        return None if is_checked or text else text

    spelling = re.sub(r"[ _-]", "", _CONSTANT_PREFIX.sub("", text.upper()))
    for word in (text.upper().removesuffix(".0"), spelling, *_SYNONYMS.get(spelling, ())):
        if word in words:
            return words[word]
    if is_checked:
        raise ValueError(f"is not one of {', '.join(words)}")
    return text  # A later MQ may have values that clwl only reports.


def repeated_keys(
    table: Table, rows: pa.Table, texts: pa.Table | None = None, labels: Labels = _OWN_NAMES
) -> Iterator[InvalidRow]:
    """Yield each key that several rows have. An invalid key is null, and is reported already.

    `texts` has the same rows as the user wrote them.
    """
    texts = rows if texts is None else texts
    keys = rows.select(among((*table.keys[1:], AS_OF), rows.column_names))
    numbered = keys.append_column("row", pa.array(np.arange(rows.num_rows))).drop_null()
    groups = numbered.group_by(keys.column_names, use_threads=False).aggregate([("row", "list")])
    repeated = groups["row_list"].filter(pc.greater(pc.list_value_length(groups["row_list"]), 1))
    reason = _REPEATED_AT_ONCE if AS_OF in rows.column_names else _REPEATED
    reason = _OVERLAPPING if VALID_TO in texts.column_names else reason
    name = other_than(table.keys, *_BLANK_KEYS, c.CHLTYPE)[-1]
    for positions in repeated.to_pylist():
        versions = texts.take(positions[:_SHOWN_VERSIONS]).to_pylist()
        first = versions[0]
        differing = [cell for cell in first if any(row[cell] != first[cell] for row in versions)]
        both = "; and ".join(row_text(table, labels, row, differing) for row in versions)
        value = rows[name][positions[0]].as_py()
        yield InvalidRow(table.name, labels.get(name, name), value, both, reason)
