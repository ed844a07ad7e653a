"""Normalize messages in Arrow arrays. Text is handled once per distinct value."""

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq import jms
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.tables import columns as c
from clwl_spark.tables.cells import Unread, convert_cells, is_text
from clwl_spark.tables.normalize import spellings as s
from clwl_spark.tables.routing import ANNOTATIONS


def read_column(
    name: str, cells: pa.Array, target: pa.DataType, *, as_words: bool = False
) -> tuple[pa.Array, Unread]:
    """Convert a column of messages to its type, like `convert_cells`, but in any spelling."""
    kind = cells.type.value_type if pa.types.is_dictionary(cells.type) else cells.type
    if name in ANNOTATIONS and not is_text(kind):
        cells = pa.nulls(len(cells), target)
    if pa.types.is_integer(kind) and name in s.OPTIONS:
        cells = cells.cast(pa.string())
    if pa.types.is_integer(kind) and name in s.UNDECIDED:
        cells = _replace(cells, pc.is_in(cells, pa.array(s.UNDECIDED[name])), None)
    if is_text(kind) and (name in s.FLAGS or name in s.IDENTIFIERS):
        texts = convert_cells(cells, pa.string())[0]
        values, is_invalid = parse_texts(name, texts)
        if name in s.IDENTIFIERS:
            values, is_invalid = with_own_identifiers(values, is_invalid, texts)
        return values, is_invalid.to_numpy(zero_copy_only=False)
    return convert_cells(cells, target, as_words=as_words)


def parse_texts(name: str, texts: pa.Array) -> tuple[pa.Array, pa.Array]:
    """Parse an option, flag or ID. Return the values, and a mask of the invalid ones (now null)."""
    if name in s.IDENTIFIERS:
        return _parse_identifiers(texts)
    patterns: Mapping[Any, str] = s.OPTIONS.get(name) or s.FLAGS[name]
    encoded = texts.dictionary_encode()
    words = encoded.dictionary
    values = pa.nulls(len(words), pa.bool_() if name in s.FLAGS else pa.string())
    is_invalid = pc.not_equal(_trim(words), "")
    for value, pattern in patterns.items():
        is_match = pc.match_substring_regex(words, pattern)
        values = pc.if_else(is_match, pa.scalar(value, values.type), values)
        is_invalid = pc.and_not(is_invalid, is_match)
    if name == c.BIND and is_invalid.true_count:
        binds = pa.array(map(_bind_in_options, _trim(words).to_pylist()), pa.string())
        values, is_invalid = pc.coalesce(values, binds), pc.and_(is_invalid, binds.is_null())
    return values.take(encoded.indices), is_invalid.take(encoded.indices).fill_null(False)


def with_own_identifiers(
    values: pa.Array, is_invalid: pa.Array, texts: pa.Array
) -> tuple[pa.Array, pa.Array]:
    """Add the IDs that are not hexadecimal to the result of `parse_texts`, as UTF-8.

    Only placeholders remain invalid.
    """
    if not is_invalid.true_count:
        return values, is_invalid
    texts = _trim(texts)
    is_odd_number = pc.and_(is_invalid, pc.match_substring_regex(texts, s.NUMBER).fill_null(False))
    if is_odd_number.true_count:
        padded, _ = _parse_identifiers(pc.replace_substring_regex(texts, s.NUMBER, r"0\0"))
        values = pc.if_else(is_odd_number, padded, values)
        is_invalid = pc.and_not(is_invalid, is_odd_number)
    is_placeholder = pc.match_substring_regex(texts, s.NOT_AN_ID).fill_null(True)
    is_own = pc.and_not(is_invalid, is_placeholder)
    return pc.if_else(is_own, texts.cast(pa.binary()), values), pc.and_not(is_invalid, is_own)


def _bind_in_options(text: str | None) -> str | None:
    """Return the bind option in the options of an MQOPEN, if the text is a valid sum of them."""
    for base, pattern in s.OPEN_OPTIONS.items():
        if digits := re.match(pattern, text or ""):
            return s.BIND_BITS.get(int(digits[1], base) & s.BIND_MASK)
    return None


def normalize(given: Mapping[str, pa.Array]) -> dict[str, pa.Array]:
    """Normalize any columns of messages that have their declared types, and apply `operation`."""
    columns = {**given}
    for name, cells in given.items():
        if name in s.NAMES:
            columns[name] = _map_distinct(cells, _trim)
        elif name in s.OPTIONS:
            columns[name] = _map_distinct(cells, partial(_normalize_option, name))
        elif name == c.GROUP_ID and cells.null_count < len(cells):
            columns[name] = _replace(cells, pc.less_equal(cells, s.NO_GROUP), None)
    if columns.keys() >= {*s.DESTINATION}:
        columns |= _split_uris(*(columns[x] for x in s.DESTINATION))
    if s.OPERATION in columns:
        is_put1 = matches(columns[s.OPERATION], s.PUT1)
        columns |= {x: _replace(columns[x], is_put1, y) for x, y in s.OF_PUT1.items() if x in given}
    return columns


def normalize_table(rows: pa.Table) -> pa.Table:
    return pa.table(normalize({x: rows[x].combine_chunks() for x in rows.column_names}))


def matches(texts: pa.Array, pattern: str) -> pa.Array:
    """Return which values of a repetitive column match a pattern; null does not."""
    return _test_distinct(texts, partial(pc.match_substring_regex, pattern=pattern))


def is_topic(object_types: pa.Array) -> pa.Array:
    return _test_distinct(object_types, lambda x: pc.equal(x, ObjectType.TOPIC.value))


def invalid_values(name: str, columns: Mapping[str, pa.Array]) -> pa.Array:
    """Return which normalized messages have a name or scope that MQ does not allow."""
    cells, types = columns[name], columns[c.OBJECT_TYPE]
    if name == c.SCOPE:
        is_unknown = _test_distinct(cells, lambda x: parse_texts(name, x)[1])
        return pc.and_(is_unknown, is_topic(types)) if is_unknown.true_count else is_unknown
    is_invalid = _test_distinct(cells, lambda x: pc.invert(matches(x, f"^$|{s.NAME}")))
    if name != c.OBJECT_NAME or not is_invalid.true_count:
        return is_invalid
    return pc.if_else(is_topic(types), _test_distinct(cells, _is_invalid_topic), is_invalid)


def _is_invalid_topic(texts: pa.Array) -> pa.Array:
    return pc.or_(pc.greater(pc.utf8_length(texts), s.TOPIC_LENGTH), _is_uri(texts))


def _is_uri(texts: pa.Array) -> pa.Array:
    return pc.or_(*(pc.starts_with(texts, x) for x in jms.SCHEMES))


def _trim(texts: pa.Array) -> pa.Array:
    return pc.utf8_trim(texts, s.PADDING)


def _null_if_empty(texts: pa.Array) -> pa.Array:
    return _replace(texts, pc.equal(texts, ""), None)


def _normalize_option(name: str, words: pa.Array) -> pa.Array:
    if s.OPTIONS[name].keys() >= {*words.to_pylist()}:
        return words
    values, is_invalid = parse_texts(name, words)
    return pc.if_else(is_invalid, words, values)


def _parse_identifiers(texts: pa.Array) -> tuple[pa.Array, pa.Array]:
    is_hex = pc.match_substring_regex(texts, s.HEX)
    if is_hex.false_count:
        texts = _null_if_empty(pc.replace_substring_regex(texts, s.HEX_MARKS, ""))
        is_hex = pc.match_substring_regex(texts, s.HEX)
    is_odd = pc.equal(pc.bit_wise_and(pc.binary_length(texts), 1), 1)
    is_invalid = pc.or_(pc.invert(is_hex), is_odd).fill_null(False)
    digits = _replace(texts, is_invalid, None).to_pylist()
    return pa.array([x and bytes.fromhex(x) for x in digits], pa.binary()), is_invalid


def _split_uris(types: pa.Array, names: pa.Array, qmgrs: pa.Array) -> dict[str, pa.Array]:
    """Split the JMS URIs that are complete and do not contradict the other two columns."""
    if not _test_distinct(names, _is_uri).true_count:
        return {}
    encoded = names.dictionary_encode()
    parts = pc.extract_regex(encoded.dictionary, jms.URI).flatten()
    qmgr, queue, topic = (_null_if_empty(_trim(x)).take(encoded.indices) for x in parts)
    kind = pc.if_else(topic.is_valid(), ObjectType.TOPIC.value, ObjectType.QUEUE.value)
    differs = pc.or_kleene(
        pc.not_equal(kind, types), pc.not_equal(qmgr, _null_if_empty(qmgrs))
    ).fill_null(False)
    is_implied = pc.and_(types.is_null(), matches(names, "^topic://"))
    target, is_unnamed = pc.coalesce(queue, topic), pc.equal(qmgrs, "").fill_null(True)
    return {
        c.OBJECT_TYPE: _replace(types, is_implied, ObjectType.TOPIC.value),
        c.OBJECT_NAME: _replace(names, pc.and_not(target.is_valid(), differs), target),
        c.OBJECT_QMGR: _replace(qmgrs, pc.and_(is_unnamed, qmgr.is_valid()), qmgr),
    }


def _replace(cells: pa.Array, where: pa.Array, value: pa.Array | str | None) -> pa.Array:
    if not where.true_count:
        return cells
    if pa.types.is_dictionary(cells.type):
        return _replace(cells.dictionary_decode(), where, value).dictionary_encode()
    return pc.if_else(where.fill_null(False), value, cells)


def _map_distinct(texts: pa.Array, convert: Callable[[pa.Array], pa.Array]) -> pa.Array:
    """Convert each distinct value once. A dictionary array stays one."""
    if texts.null_count == len(texts):
        return texts
    encoded = texts.dictionary_encode()
    words = convert(encoded.dictionary)
    if words.equals(encoded.dictionary):
        return texts
    is_encoded = pa.types.is_dictionary(texts.type)
    return (words.dictionary_encode() if is_encoded else words).take(encoded.indices)


def _test_distinct(texts: pa.Array, test: Callable[[pa.Array], pa.Array]) -> pa.Array:
    """Test each distinct value once, and return a mask of the rows; null fails."""
    if texts.null_count < len(texts):
        encoded = texts.dictionary_encode()
        if (passes := test(encoded.dictionary)).true_count:
            return passes.take(encoded.indices).fill_null(False)
    return pa.repeat(False, len(texts))
