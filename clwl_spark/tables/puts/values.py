"""Remove what exports and spreadsheets add to a file's values, and parse numbers and calls."""

import re
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.tables.cells import convert_cells
from clwl_spark.tables.normalize.by_arrow import parse_texts
from clwl_spark.tables.normalize.spellings import INVISIBLE, OTHER_VERBS, PADDING

NULL_WORDS: Final = frozenset({"null", "(null)", "<null>", "none", "nan", "n/a", "#n/a", "na", "-"})
"""What exports write for a missing value, in lower case."""
QUOTES: Final = "\"'\u2018\u2019\u201c\u201d\u201e"
_CLEAN: Final = r"^[[:alnum:]/]([ -~]*[!-~])?$"
_CLEANING: Final = (
    (f"^[{PADDING}]+|[{PADDING}]+$", ""),
    ('^="(.*)"$', r"\1"),
    (r"^(\\N|\((?i:empty|blank|missing|missing value)\))$", ""),
)
_MORE_CLEANING: Final = (
    (f"[{INVISIBLE}]|^(> *)+", ""),
    (f"^[{QUOTES}][{PADDING}]*(.*?)[{PADDING}]*[{QUOTES}]$", r"\1"),
    ("^'([^']*)$", r"\1"),  # A spreadsheet's mark for text.
)
"""Not for topic strings, in which these characters can be meant."""

_THOUSANDS: Final = re.compile(r"[+-]?[1-9]\d{0,2}(?:[.,'\s]\d{3})+")
"""Invalid, because 25,000 and 25.000 are 25 in one country and 25000 in another."""
_WHOLE: Final = re.compile(r"(?P<digits>[+-]?\d{1,30})(?:[.,]0*)?")
_EXPONENT: Final = re.compile(r"\d(?:\.\d{1,20})?[eE]\+?(?:0?\d|10)")
"""From 1E+11 on, an exponent means that a spreadsheet has dropped digits."""


def cells_matching(texts: pa.Array, pattern: str) -> pa.Array:
    """Return which cells match an RE2 pattern; null does not."""
    return pc.fill_null(pc.match_substring_regex(texts, pattern), False)


def is_bytes(arrow_type: pa.DataType) -> bool:
    plain = (pa.binary(), pa.large_binary(), pa.binary_view())
    return bool(arrow_type in plain or pa.types.is_fixed_size_binary(arrow_type))


def decode_cells(cells: pa.Array) -> pa.Array:
    """Decode an Arrow array's dictionary or extension type, and turn NaN into null."""
    if isinstance(cells, pa.ExtensionArray):
        cells = cells.storage
    if isinstance(cells, pa.DictionaryArray):
        cells = cells.dictionary_decode()
    if pa.types.is_floating(cells.type):
        return pc.if_else(pc.is_nan(cells), None, cells)
    return cells


def first_with_values(chunks: Iterable[pa.Array]) -> pa.Array:
    """Return a column's first chunk that is not all null, or else an empty array."""
    return next((cells for cells in chunks if cells.null_count < len(cells)), pa.nulls(0))


def cells_as_text(cells: pa.Array) -> pa.Array:
    cells = decode_cells(cells)
    arrow_type = cells.type
    if arrow_type == pa.string():
        return cells
    if is_bytes(arrow_type) or arrow_type in (pa.large_string(), pa.string_view()):
        texts, _ = convert_cells(cells, pa.string())
        return texts
    is_time = pa.types.is_temporal(arrow_type) and not pa.types.is_interval(arrow_type)
    if pa.types.is_integer(arrow_type) or pa.types.is_boolean(arrow_type) or is_time:
        return cells.cast(pa.string())
    try:
        values = cells.to_pylist()
    except (OverflowError, ValueError):  # A nested timestamp that Python cannot represent.
        return pc.if_else(cells.is_valid(), str(cells.type), None)
    texts = [None if value is None else _value_text(value) for value in values]
    return pa.array(texts, pa.string())


def _value_text(value: object) -> str:
    if isinstance(value, float | Decimal) and abs(float(value)) < 2**63 and value == int(value):
        return str(int(value))
    return str(value)


def clean_cells(texts: pa.Array, *, is_topic: bool = False) -> pa.Array:
    """Strip padding, quotes and spreadsheet marks from text values; empty ones become null.

    With `is_topic`, quotes and invisible characters are kept, because they can be part of a topic
    string.
    """
    # Most columns need no cleaning. The same array is then returned, which callers test for.
    clean_count = cells_matching(texts, _CLEAN).true_count
    if clean_count + texts.null_count == len(texts):
        return texts
    replacements = _CLEANING if is_topic else (*_CLEANING, *_MORE_CLEANING)
    for pattern, replacement in replacements:
        texts = pc.replace_substring_regex(texts, pattern, replacement)
    return pc.if_else(pc.equal(texts, ""), None, texts)


def convert_distinct(
    texts: pa.Array, convert: Callable[[str], object], arrow_type: pa.DataType
) -> tuple[pa.Array, pa.Array]:
    """Parse a text array, once per distinct value; also return a mask of the invalid values."""
    encoded = texts.dictionary_encode()
    values: list[object] = []
    invalid = [False] * len(encoded.dictionary)
    for index, text in enumerate(clean_cells(encoded.dictionary).to_pylist()):
        try:
            values.append(None if text is None else convert(text))
        except ValueError:
            # A word such as NULL or N/A means a missing value, and is not an error.
            invalid[index] = text.lower() not in NULL_WORDS
            values.append(None)
    is_invalid = pa.array(invalid, pa.bool_()).take(encoded.indices).fill_null(False)
    return pa.array(values, arrow_type).take(encoded.indices), is_invalid


def parse_spelled(column: str, texts: pa.Array) -> tuple[pa.Array, pa.Array]:
    """Parse the texts of a column of options, flags or IDs, in any accepted spelling.

    Return the values, and a mask of the texts that are invalid.
    """
    values, is_invalid = parse_texts(column, texts)
    if is_invalid.true_count:  # Cleaning is slow, so it is only the second attempt.
        texts = clean_cells(texts)
        is_null = pc.is_in(pc.utf8_lower(texts), pa.array(NULL_WORDS))
        return parse_texts(column, pc.if_else(is_null, None, texts))
    return values, is_invalid


def parse_integer(bits: int, text: str) -> int:
    """Parse a signed integer of `bits` bits, or raise ValueError. Zero decimals are allowed."""
    whole = _WHOLE.fullmatch(text)
    if whole and not has_thousands(text):
        number = int(whole["digits"])
    # A spreadsheet can write 1000 as 1E+03. From 1E+11 on it drops digits, so those do not match.
    elif _EXPONENT.fullmatch(text) and Decimal(text) % 1 == 0:
        number = int(Decimal(text))
    else:
        raise ValueError(text)
    if not -(2 ** (bits - 1)) <= number < 2 ** (bits - 1):
        raise ValueError(text)
    return number


def has_thousands(text: str) -> bool:
    return bool(_THOUSANDS.fullmatch(text.strip(' ="')))


PUTS: Final = ("MQPUT", "MQPUT1")
_CALL: Final = re.compile(rf"(?P<prefix>MQ(?:XF)?[ _]?)?(?P<verb>PUT1|PUT|{OTHER_VERBS})(?:\(\))?")
_SYNONYMS: Final = {
    **dict.fromkeys(("SEND", "PUBLISH", "PRODUCE"), "PUT"),
    **dict.fromkeys(("RECEIVE", "CONSUME", "BROWSE", "PROCESS"), "GET"),
    "CONNECT": "CONN",
    "DISCONNECT": "DISC",
    "COMMIT": "CMIT",
    "ROLLBACK": "BACK",
}


def parse_mqi_call(text: str) -> str:
    """Return the MQI call's name for a value such as MQXF_PUT, Get or receive; else ValueError."""
    match = _match_call(text)
    if not match:
        raise ValueError(text)
    return f"MQ{match['verb']}"


def is_mqi_name(text: str) -> bool:
    match = _match_call(text)
    return bool(match and match["prefix"])


def are_calls(values: Iterable[str]) -> bool:
    """Guess whether a column's values are MQI calls, rather than HTTP methods or business verbs."""
    matches = [_match_call(text) for text in values]
    # One name with MQ's prefix is proof. Without one, every value must be an MQI verb, because HTTP
    # has PUT and GET too.
    if any(match and match["prefix"] for match in matches):
        return True
    has_put_or_get = any(match and match["verb"] in ("PUT", "PUT1", "GET") for match in matches)
    return all(matches) and has_put_or_get


def _match_call(text: str) -> re.Match[str] | None:
    """Match text such as MQPUT, put or send to an MQI verb and its MQ prefix; None if it fails."""
    word = text.strip().upper()
    return _CALL.fullmatch(_SYNONYMS.get(word, word))
