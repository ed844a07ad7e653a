"""Decide which field of a user's table supplies each column of `messages`.

Names propose the candidates, whatever their case and separators. The caller can check each
candidate's content, which decides between candidates. A *vague* name, such as `size`, is as likely
to be the user's own, so it is only suggested.

A field inside a JSON object has a dotted name, such as mqmd.msgid.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from functools import lru_cache
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.small_files import read_small_text
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.normalize.spellings import OPERATION
from clwl_spark.tables.routing import KEPT_VALUES

FieldMapping = dict[str, str]
"""Column -> field of the file."""
_VALUE_LIKE: Final = re.compile(r"\d[-/:.]\d|\d{4}|@.*\.")
NEEDED: Final = (c.PUT_TIME, c.OBJECT_NAME)
"""The columns that every table of puts has."""
PUT_DATE: Final = "put_date"
TOPIC_STRING: Final = "topic_string"
COUNT: Final = "count"
INTERVAL: Final = "interval"
PER_OPEN: Final = "per_open"
PER_GROUP: Final = "per_group"
SERIES: Final = (COUNT, INTERVAL, PER_OPEN, PER_GROUP)
COLUMNS: Final = (
    *(name for name in MESSAGES.names if name not in (LOAD_ID, c.INBOUND_CHANNEL, KEPT_VALUES)),
    PUT_DATE,
    TOPIC_STRING,
    OPERATION,
    *SERIES,
)
"""What a field can be mapped to: the columns of `messages`, and inputs that they are built from."""
OUTER: Final = "$."
"""The prefix of a field that belongs to the JSON object around a list of puts."""

_START: Final = "start"
_ALIASES: Final[Mapping[str, tuple[str, ...]]] = {
    c.QMGR: (
        "queue manager", "queue manager name", "queuemgr", "queue mgr name", "qmgr name", "qm",
    ),
    c.MESSAGE_ID: ("msg id", "jms message id"),
    c.PUT_TIME: (
        "time", "timestamp", "date time", "put date time", "put timestamp", "operation time",
        "jms timestamp", "when",
    ),
    c.OBJECT_NAME: ("queue", "queue name", "q name", "jms destination"),
    c.OBJECT_QMGR: ("object queue manager", "object qmgr name", "remote qmgr"),
    c.BIND: ("bind option", "bind type"),
    c.OPEN_ID: ("hobj", "object handle"),
    c.APPLICATION: ("application name", "appl name", "app name", "put appl name", "appl tag"),
    c.PERSISTENT: ("persistence",),
    c.MSG_LENGTH: ("message length", "msg size", "message size"),
    PUT_DATE: ("date", "day", "operation date"),
    TOPIC_STRING: ("topic", "topic str", "topic name", "object string"),
}  # fmt: skip
_IF_FITTING: Final[Mapping[str, tuple[str, ...]]] = {
    c.SCOPE: (c.SCOPE,),
    c.VIA: (c.VIA,),
    OPERATION: (OPERATION, "mqi call", "mq operation", "messaging operation"),
}
"""Names that are used if the values are MQ's words for that column."""
_VAGUE: Final[Mapping[str, tuple[str, ...]]] = {
    c.PUT_SEQ: ("seq", "sequence", "sequence number"),
    c.OBJECT_TYPE: ("type", "destination type"),
    c.OBJECT_NAME: ("object", "destination", "destination name"),
    c.OPEN_ID: ("handle",),
    c.GROUP_ID: ("group",),
    c.MSG_LENGTH: ("length", "size", "bytes"),
    OPERATION: (
        "operation id", "operation type", "operation name", "op", "verb", "action", "call",
        "api call",
    ),
}  # fmt: skip
"""Names that often mean something else, such as MQMD's sequence number or an order's size."""
_ENVELOPES: Final = frozenset(
    {"mqmd", "md", "mqod", "od", "put", "message", "msg", "data", "record", "result", "_source"}
)
"""Nested JSON objects whose fields describe the put itself."""
_NOT_THE_PUT: Final = (
    "repl|resp|answer|return|callback|report|\\back|error|fail|dead|dl[qh]|backout|retry|fallback|"
    "audit|xmit|transmi|resolved|consum|receiv|previous|original|next"
)
_OTHER_ROLES: Final = {
    c.QMGR: re.compile(rf"{_NOT_THE_PUT}|dest|dst|target|remote|peer|partner|\bto\b"),
    c.OBJECT_NAME: re.compile(rf"{_NOT_THE_PUT}|\bsource|src|origin|input|inbound|\b(from|in)\b"),
    c.PUT_TIME: re.compile(_NOT_THE_PUT),
}
"""Nested objects whose queue manager, queue or time is not that of the put."""
_RIVALS: Final = {
    c.QMGR: re.compile(r"sender|(sender|sending|source|src|local|from|put)(qm|qmgr|queuemanager)"),
    c.OBJECT_NAME: re.compile(r"target|(target|dest|destination|to|put|request)(q|queue)(name)?"),
}
"""Names that are as likely to be the column as a field of an unknown nested object."""
_KEYWORD: Final = re.compile(r"\.(?i:keyword|raw)$")
"""Elasticsearch's suffix for the exact form of a text field."""


class _Match(IntEnum):
    """How well a name matches a column, best first. From IF_FITTING on, the content must fit."""

    OWN = 0
    ALIAS = 1
    IF_FITTING = 2
    ENVELOPED = 3
    NESTED = 4
    VAGUE = 5


class _Meaning(NamedTuple):
    """The column that a field's name suggests, and how well."""

    column: str
    match: _Match


class _Candidate(NamedTuple):
    """A field that may supply a column."""

    field: str
    match: _Match


def normalize_table_field(name: str) -> str:
    """Normalize an input field's name: lower case, no separators, no unit such as (UTC)."""
    return re.sub(r"\((?:utc|gmt|bytes|hex)\)|[^a-z0-9]", "", name.lower())


_COLUMN_BY_NAME: Final = {
    normalize_table_field(name): _Meaning(column, match)
    for match, table in (
        (_Match.VAGUE, _VAGUE),
        (_Match.IF_FITTING, _IF_FITTING),
        (_Match.ALIAS, _ALIASES),
        (_Match.OWN, {name: (name,) for name in COLUMNS if name not in _IF_FITTING}),
    )
    for column, names in table.items()
    for name in names
}


@lru_cache(maxsize=4096)
def suggested_column(field: str) -> _Meaning | None:
    """Return the `messages` column that an input field's name suggests, and how well; or None."""
    # Elasticsearch adds .keyword or .raw to a field's name. A field of the object around the puts
    # (`OUTER`) counts as nested, because it need not describe the put itself.
    field = _KEYWORD.sub("", field)
    meaning = _COLUMN_BY_NAME.get(normalize_table_field(field))
    if meaning and not field.startswith(OUTER):
        return meaning
    path, _, leaf = field.rpartition(".")
    return _meaning_of_nested(path.lower(), leaf) if path else None


def _meaning_of_nested(path: str, leaf: str) -> _Meaning | None:
    """Return the column that a nested JSON field suggests, and how well; None if none.

    For mqmd.msgid, `path` is "mqmd" and `leaf` is "msgid".
    """
    meaning = _COLUMN_BY_NAME.get(normalize_table_field(leaf))
    if not meaning or meaning.column in SERIES:
        return None
    column = meaning.column
    is_mq_operation = column == OPERATION and "http" not in path
    # Envelopes, such as "mqmd" and "message", are objects whose fields describe the put itself.
    if is_mq_operation or _ENVELOPES.issuperset(path.split(".")):
        return _Meaning(column, max(meaning.match, _Match.ENVELOPED))

    # In an unknown object, only the columns that a put cannot do without are worth a guess.
    is_required = column in (c.QMGR, c.OBJECT_NAME) or meaning == _Meaning(c.PUT_TIME, _Match.OWN)
    # An object such as "reply" or "error" has a queue or a time, but not that of the put.
    if not is_required or _OTHER_ROLES[column].search(path):
        return None
    return _Meaning(column, max(meaning.match, _Match.NESTED))


def rival_fields(field: str, fields: Iterable[str]) -> list[str]:
    """Return the other `fields` that could supply the same column as `field`.

    Only the columns qmgr and object_name are checked. The caller uses the result to detect an
    ambiguous mapping.
    """
    meaning = suggested_column(field)
    if meaning is None or meaning.column not in _RIVALS:
        return []
    # A guess from an unknown nested object competes with names such as "target_queue". Any other
    # field competes only with those whose names match just as well.
    if meaning.match == _Match.NESTED:
        rival_name = _RIVALS[meaning.column]
        return [other for other in fields if rival_name.fullmatch(normalize_table_field(other))]
    return [other for other in fields if suggested_column(other) == meaning]


def is_topic_field(field: str) -> bool:
    meaning = suggested_column(field)
    return meaning is not None and meaning.column == TOPIC_STRING


def count_needed_columns(fields: Iterable[str], user_mapping: Mapping[str, str]) -> int:
    """Count how many of put time and object name (0 to 2) these input field names provide."""
    names = [*fields]
    present = {column: field for column, field in user_mapping.items() if field in names}
    chosen = _choose_fields(names, present, _always_fits)
    # A header with a vague name is still a header, and its error then suggests the mapping.
    suggested = (column for column, _field in vague_fields(names, chosen, present))
    return len({*chosen, *suggested}.intersection(NEEDED))


def vague_fields(
    fields: Iterable[str], chosen: Mapping[str, str], user_mapping: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield (column, field) for each unused field whose vague name suggests an open column."""
    settled = {*chosen, *user_mapping}
    for field in other_than(fields, *chosen.values()):
        meaning = suggested_column(field)
        if meaning and meaning.match == _Match.VAGUE and meaning.column not in settled:
            yield meaning.column, field


def _always_fits(_column: str, _field: str) -> bool:
    return True


def map_fields(
    fields: Sequence[str],
    user_mapping: Mapping[str, str],
    fits: Callable[[str, str], bool] = _always_fits,
) -> FieldMapping:
    """Choose the input field for each column of `messages`, and return column -> field.

    Args:
        fields: the file's fields. Among equally good ones, the first is used.
        user_mapping: the user's choices, column -> field; '' leaves a column unmapped.
        fits: whether a field's content suits a column.

    Raises:
        UsageError: the user names a field that the file does not have, or that cannot be used.
    """
    for column, field in user_mapping.items():
        if field and field not in fields:
            hint = did_you_mean(field, fields) if are_field_names(fields) else "check its header"
            raise UsageError(f"--map {column}={field}: the file has no field '{field}'; {hint}")
    chosen = _choose_fields(fields, user_mapping, fits)
    for column in SERIES:
        if user_mapping.get(column) and column not in chosen:
            raise UsageError(
                f"the field {user_mapping[column]} is mapped to {column}, but a row stands for "
                "several puts only if it has a put_time, a count and an interval. Add and map the "
                "missing one, such as an interval of 7s between the puts, or remove this mapping"
            )
    return chosen


def _choose_fields(
    fields: Sequence[str], user_mapping: Mapping[str, str], fits: Callable[[str, str], bool]
) -> FieldMapping:
    # Elasticsearch exports a text field twice.
    taken = {*user_mapping.values(), *(f"{field}.keyword" for field in fields)}
    unmapped = other_than(fields, *taken)
    candidates: dict[str, list[_Candidate]] = {}
    for field in unmapped:
        meaning = suggested_column(field)
        if meaning and meaning.match != _Match.VAGUE and meaning.column not in user_mapping:
            candidates.setdefault(meaning.column, []).append(_Candidate(field, meaning.match))
    chosen = {column: _best_field(column, rivals, fits) for column, rivals in candidates.items()}
    chosen.update(user_mapping)

    # A table has series if it has fields for a start, a count and an interval. Otherwise a field
    # such as "count" means something else, unless the user maps it.
    starts = (field for field in unmapped if normalize_table_field(field) == _START)
    start_field = user_mapping.get(c.PUT_TIME) or next(starts, "")
    if any(map(user_mapping.get, SERIES)):
        start_field = start_field or chosen.get(c.PUT_TIME, "")
    if start_field and chosen.get(COUNT) and chosen.get(INTERVAL):
        chosen[c.PUT_TIME] = start_field
    else:
        chosen |= dict.fromkeys(SERIES, "")
    _settle_topic_and_date(chosen, user_mapping, fits)
    return {column: chosen[column] for column in COLUMNS if chosen.get(column)}


def are_field_names(fields: Sequence[str]) -> bool:
    """Return whether a table's fields may be shown, because they are not its first row of values.

    A file without a header gets its names from a put, whose time has digits. Its other values may
    be sensitive.
    """
    has_known_name = any(map(suggested_column, fields))
    return has_known_name and not any(map(_VALUE_LIKE.search, fields))


def _settle_topic_and_date(
    chosen: FieldMapping, user_mapping: Mapping[str, str], fits: Callable[[str, str], bool]
) -> None:
    """Adjust the `chosen` mapping in place for tables without an object or a time field.

    A topic field then becomes the object name, and a date field that also has times becomes the put
    time. A date field is dropped if the time field does not need it.

    `fits(column, field)` says whether a field's content suits a column. With `PUT_DATE`, it is
    asked about the time field, and says whether that needs a separate date.
    """
    if not chosen.get(c.OBJECT_NAME) and is_topic_field(chosen.get(TOPIC_STRING, "")):
        chosen[c.OBJECT_NAME] = chosen.pop(TOPIC_STRING)

    date = chosen.get(PUT_DATE)
    if date and c.PUT_TIME not in chosen and fits(c.PUT_TIME, date):
        chosen[c.PUT_TIME] = chosen.pop(PUT_DATE)
    elif date and PUT_DATE not in user_mapping and not fits(PUT_DATE, chosen.get(c.PUT_TIME, date)):
        del chosen[PUT_DATE]  # The time field does not need a separate date.


def _best_field(
    column: str, candidates: Sequence[_Candidate], fits: Callable[[str, str], bool]
) -> str:
    """Choose the field for a column among the candidates; return '' if none fits.

    The column's own name always wins, and so does a well-known alias that is the only candidate.
    Otherwise the best-named field whose content fits is chosen.
    """
    ranked = sorted(candidates, key=lambda candidate: candidate.match)
    best = ranked[0]
    if best.match == _Match.NESTED and len(ranked) > 1:
        return ""  # Nothing shows which of several unknown objects describes the put.
    has_clear_name = best.match <= _Match.ALIAS
    # A date field is also taken by its name. `_settle_topic_and_date` decides if it is needed.
    if best.match == _Match.OWN or column == PUT_DATE or (has_clear_name and len(ranked) == 1):
        return best.field

    for candidate in ranked:
        if fits(column, candidate.field):
            return candidate.field
    return best.field if has_clear_name else ""


def parse_map_options(texts: Sequence[str]) -> FieldMapping:
    """Parse the `COLUMN=FIELD` values of --map; `@FILE` stands for the lines of a file.

    Raises:
        UsageError: a value is invalid, or names no column of `messages`.
    """
    user_mapping: FieldMapping = {}
    for text in chain.from_iterable(map(_expand_map_file, texts)):
        column, equals, field = text.partition("=")
        if not equals:
            raise UsageError(
                f"invalid --map {text}: use COLUMN=FIELD, such as put_time=Timestamp, or COLUMN= "
                "to leave a column empty"
            )
        if column not in COLUMNS:
            raise UsageError(
                f"--map {text}: the messages table has no column {column}; "
                f"{did_you_mean(column, COLUMNS)}"
            )
        user_mapping[column] = field
    return user_mapping


def _expand_map_file(text: str) -> Sequence[str]:
    """Return a --map value itself, or for `@FILE` the file's lines without blanks and comments."""
    if not text.startswith("@"):
        return [text]
    try:
        lines = read_small_text(Path(text[1:])).splitlines()
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(
            f"--map {text}: cannot read the mapping file ({error}). Check its path"
        ) from error
    return [line.strip() for line in lines if line.strip() and not line.startswith("#")]


def save_map(file: Path, mappings: Mapping[str, FieldMapping], unmapped: Iterable[str] = ()) -> str:
    """Save the column mapping that all files share, for `--map @FILE`; return why not, or "".

    `mappings` has each loaded file's mapping, and `unmapped` the columns that the user unmapped.
    """
    distinct = {tuple(mapping.items()) for mapping in mappings.values()}
    if not distinct:
        return "not saved, because no new table of puts was loaded"
    if len(distinct) > 1:
        return "not saved, because the files have different mappings"
    pairs = [*distinct.pop(), *((column, "") for column in unmapped)]
    try:
        file.write_text("".join(f"{column}={field}\n" for column, field in pairs), "utf-8")
    except OSError as error:
        return f"cannot write the file ({error})"
    return ""
