"""Convert attribute values to columns, and keep the attributes that have no column.

Those are stored in the table `definitions`, so that a definition can be written back whole. They
form a JSON object of keyword -> value in MQSC syntax. A flag such as SHARE or NOSHARE is true or
false, and a secret that was left out is null.
"""

import json
import re
from collections.abc import Mapping
from difflib import get_close_matches
from functools import cache, lru_cache
from typing import Final

from clwl_spark.mq import syntax
from clwl_spark.mq.attributes import ATTRIBUTES, KEYWORDS, OBJECT_TABLES, TABLE_OF, Role, Text
from clwl_spark.mq.passwords import is_secret, without_passwords
from clwl_spark.mq.read.keywords import EVERY_KEYWORD, STRUCTURAL_KEYWORDS
from clwl_spark.mq.read.records import UNIFORM, Attributes, Definition, SourcedRow, StatementError
from clwl_spark.mq.text.lists import trimmed_items
from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_CHARACTER, NAME_LENGTH

BACKLOG: Final = "XQMSGSA"
"""The number of messages that wait for a channel."""

_EVERY: Final = [attribute for table in ATTRIBUTES.values() for attribute in table.values()]
_WORDS: Final = {attribute.column: attribute.words for attribute in _EVERY if attribute.words}

_NAME: Final = re.compile(rf"{NAME_CHARACTER}+")
_NUMBER: Final = re.compile(r"\d{1,12}", re.ASCII)

SUBJECTS: Final = {"APPL": "", "QMGR": "QMNAME", "LOCAL": "CONNTAG"}
"""TYPE of DISPLAY APSTATUS -> the attribute that identifies one of an application's records."""

NAMES: Final = frozenset(
    {"observer", "qmgr", "queue", "qtype", "channel", "topic", "sub_name", "chltype"}
    | {"remote_qmgr", "listener"}
)
"""The columns of names and types, which every file states."""

_OTHERS_USED: Final = (
    "ALTDATE ALTTIME CHANNEL CHLTYPE CHSTATUS CLUSDATE CLUSNL CLUSQMGR CLUSQT CLUSTER CLUSTIME"
    " DEFTYPE DISTYPE NAMELIST NAMES QMNAME QUEUE REPOS REPOSNL RQMNAME SAVED SUB SUBID TARGQ"
    " LISTENER TOPIC TOPICOBJ TYPE"
)
DISPLAY_ONLY: Final = frozenset({"CLSTATE", "QMID", "QMTYPE", "STATUS", "SUSPEND", UNIFORM})
"""Keywords that have a column, but that no command sets."""
CONVERTED: Final = frozenset[str]().union(*(KEYWORDS[table].values() for table in OBJECT_TABLES))
"""MQSC keywords of objects that have a column each."""
USED: Final = frozenset(_OTHERS_USED.split()).union(CONVERTED, [BACKLOG])
"""The attributes that clwl interprets."""


def convert_attributes(table: str, attributes: Attributes) -> dict[str, object]:
    """Convert MQSC attributes to a table's column values, null if absent; raise if invalid.

    The result is a copy, because callers change it and the original is cached.
    """
    return _convert_cached(table, *map(attributes.get, KEYWORDS[table].values())).copy()


@lru_cache(maxsize=4096)
def _convert_cached(table: str, *texts: str | None) -> dict[str, object]:
    """Convert MQSC values to a table's columns, cached because most objects differ only in name.

    `texts` are the values in the order of the table's columns, with None for an absent attribute.
    """
    return {
        column: None if text is None else to_column_value(table, column, text)
        for column, text in zip(KEYWORDS[table], texts, strict=True)
    }


@cache
def intern_columns(columns: frozenset[str]) -> frozenset[str]:
    """Return one shared instance of a set of columns, because many rows have the same set."""
    return columns


def stated_columns(table: str, attributes: Attributes) -> set[str]:
    return {column for column, keyword in KEYWORDS[table].items() if keyword in attributes}


def check_name(table: str, column: str, value: str) -> str:
    """Return a valid MQ name unchanged. Raise `StatementError` for an invalid one.

    `table` and `column` say where the name is used. They determine its maximum length, and appear
    in the error.
    """
    longest = CHANNEL_NAME_LENGTH if column == "channel" else NAME_LENGTH
    # A CLUSSDR's name may hold +QMNAME+, which MQ fills in when the channel first connects.
    checked = value.replace("+QMNAME+", "Q") if table == "cluster_senders" else value
    if len(checked) > longest or not _NAME.fullmatch(checked):
        raise StatementError(
            f"{table}.{column}: '{value}' is not a name of 1 to {longest} letters, digits and ./_%"
        )
    return value


def check_clusters(attributes: Attributes) -> None:
    cluster = attributes.get("CLUSTER")
    namelist = attributes.get("CLUSNL")
    if cluster and namelist:
        reason = f"CLUSTER({cluster}) and CLUSNL({namelist}) are mutually exclusive; set one to ' '"
        raise StatementError(reason)


def normalize_trigger(attributes: Mapping[str, str]) -> Attributes:
    """Return the flags TRIGGER and NOTRIGGER in the form that the REST API uses: YES or NO."""
    if "NOTRIGGER" in attributes:
        return {"TRIGGER": "NO"}
    if "TRIGGER" not in attributes:
        return {}
    return {"TRIGGER": "NO" if "NO" in attributes["TRIGGER"].upper() else "YES"}


def to_mqsc_value(column: str, value: object) -> str:
    # Some columns store another value than MQ's word, such as true for YES.
    spellings = _WORDS.get(column, {})
    return next((word for word, meant in spellings.items() if meant == value), str(value))


def alteration_time(attributes: Attributes, *prefixes: str) -> str:
    """Return an object's "ALTDATE ALTTIME", or the first such pair among `prefixes`; '' if none.

    For example, the prefixes "CLUS" and "ALT" give CLUSDATE and CLUSTIME, or else ALTDATE and
    ALTTIME.
    """
    for prefix in prefixes:
        date = attributes.get(f"{prefix}DATE", "")
        if date:
            return f"{date} {attributes.get(f'{prefix}TIME', '')}".strip()
    return ""


def is_count(value: str) -> bool:
    """Return whether a displayed MQ value, such as a queue depth, is a whole number or blank."""
    return not value or bool(_NUMBER.fullmatch(value))


@lru_cache(maxsize=4096)
def to_column_value(table: str, column: str, text: str) -> object:
    """Convert an attribute to its column's value. Raise `StatementError` if MQ would reject it."""
    # An attribute declares its valid values as a range of numbers, as a kind of `Text`, or as a
    # mapping from MQ's words to the stored values. A blank number or word becomes null.
    values = ATTRIBUTES[table][column].values
    if isinstance(values, range):
        return _parse_number(table, column, text, values)
    if values is Text.FREE:
        return text
    if values is Text.LIST:  # Commands quote each item, and DISPLAY does not.
        return ",".join(trimmed_items(text.split(","), "' "))
    if isinstance(values, Text):
        return _check_reference(table, column, text.strip(), values)
    if text and text.upper() not in values:
        raise StatementError(f"{table}.{column}: '{text}' is not one of {', '.join(values)}")
    return values.get(text.upper())


def _check_reference(table: str, column: str, value: str, syntax: Text) -> str:
    if syntax is Text.NAME:
        return value and check_name(table, column, value)
    # Otherwise it is a channel name that may have wildcards. "A" lets a blank or a lone * pass.
    if len(value) > CHANNEL_NAME_LENGTH or not _NAME.fullmatch(value.replace("*", "") or "A"):
        raise StatementError(
            f"{table}.{column}: '{value}' is not a channel name of up to {CHANNEL_NAME_LENGTH} "
            "letters, digits and ./_%*"
        )
    return value


def _parse_number(table: str, column: str, value: str, allowed: range) -> int | None:
    """Parse an MQ attribute's number; None if blank. Raise `StatementError` if out of range."""
    if not value:
        return None
    # Text that is not a number gets the same error as a number that is out of range.
    if not _NUMBER.fullmatch(value) or int(value) not in allowed:
        raise StatementError(
            f"{table}.{column}: '{value}' is not in the range {allowed[0]} to {allowed[-1]}"
        )
    return int(value)


DEFINITIONS_TABLE: Final = "definitions"
PREFIX: Final = "="
"""Marks an uninterpreted attribute in a `Definition`. ALTER and LIKE treat it like any other."""

INCOMPLETE: Final = "INCOMPLETE"
"""Marks a stored definition that may have more attributes. LIKE passes the mark on."""

attributes_json: Final = json.JSONEncoder(sort_keys=True, separators=(",", ":")).encode
_OMITTED: Final = "***"
_FLAGS: Final = ("SHARE", "HARDENBO")
_JSON: Final[dict[str, bool | None]] = {_OMITTED: None, "(on)": True, "(off)": False}
_FROM_JSON: Final[dict[object, str]] = {value: text for text, value in _JSON.items()}
_NEVER_KEPT: Final = (
    "ALTDATE ALTTIME AUTHREC CHANNEL CHLTYPE CLUSTER CMDSCOPE CRDATE CRTIME FORCE IGNSTATE LIKE"
    " LISTENER NAMELIST NOFORCE NOREPLACE NOTRIGGER QTYPE QUEUE REPLACE REPOS SUB TARGQ TOPIC TYPE"
)
"""Names, options of the command, and attributes that are stored in another form."""
_MORE_THAN_ITS_COLUMN: Final = {"MCAST": "DISABLED"}
"""Values that are kept because their column does not distinguish them from the default."""
_PLAIN: Final = re.compile(r"-?[A-Z0-9._/%]+")
_USUAL_CHANNEL_NAME: Final = re.compile(r"[A-Z0-9_]+(\.[A-Z0-9_]+)+")
_USERDATA: Final = f"{PREFIX}USERDATA"
_POSSIBLE_CHANNEL: Final = f"{PREFIX}CHANNEL"
"""Holds a process's USERDATA until it is known what uses the process. It is never stored."""
_ONLY_WITH_ALL: Final = frozenset({"ALTDATE", "ALTTIME"})
"""With DESCR or USERDATA, these show that a DISPLAY asked for ALL, even if it is not echoed."""
_FEWEST_OF_ALL: Final = {"QLOCAL": 20, "QMODEL": 20, "channel": 12, "qmgr": 20, "namelist": 2}


@cache
def _keywords_not_kept(kind: str, subtype: str) -> frozenset[str]:
    """Return the MQSC keywords to leave out of an object's stored JSON of extra attributes.

    They have their own table columns, are read-only, or are options of a command such as REPLACE.
    """
    columns = KEYWORDS.get(TABLE_OF.get((kind, subtype), ""), {}).values()
    # DEFTYPE can be set only on a model queue.
    read_only_deftype = [] if subtype == "QMODEL" else ["DEFTYPE"]
    skipped = {*_NEVER_KEPT.split(), *syntax.read_only(kind, subtype), *columns, *read_only_deftype}
    return frozenset(skipped - _MORE_THAN_ITS_COLUMN.keys())


def uninterpreted_from_command(
    kind: str, subtype: str, parameters: Mapping[str, str]
) -> Attributes:
    """Return an MQSC command's attributes that have no table column, with secrets left out.

    They are stored as JSON, so that the definition can be exported whole.

    The values in `parameters` still have their parentheses.
    """
    skipped = _keywords_not_kept(kind, subtype)
    kept = dict(
        [
            _stored_attribute(keyword, text[1:-1])
            for keyword, text in parameters.items()
            if keyword not in skipped
        ]
    )
    if kind == "process" and _USERDATA in kept:
        # USERDATA is either a channel to start, or data for a program, which may be a secret. It
        # is masked unless it looks like TO.QM2. Any other valid channel name is set aside, until
        # `with_triggered_channel` learns that an XMITQ uses the process.
        user_data = syntax.unquote_value(kept[_USERDATA])
        is_valid_name = len(user_data) <= CHANNEL_NAME_LENGTH and _NAME.fullmatch(user_data)
        may_be_channel = is_valid_name and _runs_no_program(kept)
        kept[_POSSIBLE_CHANNEL] = kept[_USERDATA] if may_be_channel else ""
        is_channel = may_be_channel and _USUAL_CHANNEL_NAME.fullmatch(user_data)
        if user_data and not is_channel:
            kept[_USERDATA] = _OMITTED
    return kept


def _runs_no_program(process: Attributes) -> bool:
    """Return whether a process has no program of its own, and so can only start a channel.

    Its APPLICID is then blank, or CSQX START on z/OS.
    """
    return syntax.unquote_value(process.get(f"{PREFIX}APPLICID", "")).upper() in ("", "CSQX START")


def with_triggered_channel(process: Attributes) -> Attributes:
    """Return a process's attributes with its USERDATA unmasked, if that is a channel's name.

    USERDATA is masked at first, because it may be a secret, and a possible channel name is set
    aside under `_POSSIBLE_CHANNEL`. Call this once a transmission queue is known to trigger the
    process, because its USERDATA is then the channel to start.
    """
    name = process.get(_POSSIBLE_CHANNEL)
    return process | {_USERDATA: name} if name and _runs_no_program(process) else process


def uninterpreted_from_display(kind: str, subtype: str, attributes: Attributes) -> Attributes:
    """Return the attributes in DISPLAY output that have no table column, quoted as in MQSC.

    They are stored as JSON, without secrets, so that the definition can be exported whole.
    """
    skipped = _keywords_not_kept(kind, subtype)
    return dict(
        [
            _stored_attribute(keyword, _quote_displayed(keyword, value))
            for keyword, value in attributes.items()
            if keyword not in skipped
        ]
    )


@lru_cache(maxsize=4096)
def _quote_displayed(keyword: str, value: str) -> str:
    """Add MQSC quotes to a value from DISPLAY output where needed, item by item for a list.

    An empty value becomes ' ', which is how MQSC writes a blank.
    """
    items = (
        element.strip() or " "
        for element in (value.split(",") if keyword in syntax.LISTS else [value])
    )
    return ",".join(
        element if _PLAIN.fullmatch(element) else "'" + element.replace("'", "''") + "'"
        for element in items
    )


@lru_cache(maxsize=4096)
def _stored_attribute(keyword: str, text: str) -> tuple[str, str]:
    """Return the key and value under which an attribute without a column is kept.

    The key has `PREFIX`, so DESCR('x') gives ("=DESCR", "'x'"). A flag becomes "(on)" or "(off)",
    and a secret becomes "***". In the stored JSON, these are true, false and null.
    """
    if keyword.removeprefix("NO") in _FLAGS:  # The REST API has SHARE(NO) for NOSHARE.
        is_on = keyword in _FLAGS and "NO" not in text.upper()
        return PREFIX + keyword.removeprefix("NO"), _FROM_JSON[is_on]
    # A value is hidden if its keyword is a secret's, or if it has a password inside it.
    parameter = f"{keyword}({text})"
    is_hidden = text.strip("' ") and (
        is_secret(keyword) or without_passwords(parameter) != parameter
    )
    return PREFIX + keyword, _OMITTED if is_hidden else text.strip() or "' '"


def interpreted_attributes(attributes: Attributes) -> Attributes:
    """Return the attributes of a definition that clwl interprets, and does not merely store."""
    return {keyword: value for keyword, value in attributes.items() if keyword[0] != PREFIX}


def definition_row(definition: Definition, qmgr: str, file: str, stamp: str) -> SourcedRow:
    """Build an MQ object's `definitions` row, with the attributes that have no column as JSON.

    Its column `whole` says whether all of the object's attributes are known.

    `stamp` is the time when the object was last altered, or ''.
    """
    attributes = definition.attributes
    # The attributes are passed as tuples, so that the result can be cached.
    text, shows_all = _serialise_kept(
        definition.kind, definition.subtype, (*attributes,), (*attributes.values(),)
    )
    # DISPLAY output, an ALTER of a SYSTEM object and a script's ALTER QMGR state only some
    # attributes. Such a row is whole only if it seems to come from DISPLAY ... ALL. A DEFINE is
    # whole, unless it is based on a stored definition that was marked as incomplete.
    partial = definition.shown or definition.implied or definition.is_change
    values: dict[str, object] = {
        "qmgr": qmgr,
        "kind": definition.kind,
        "object": definition.name,
        "subtype": definition.subtype,
        "attributes": text,
        "whole": shows_all if partial else INCOMPLETE not in attributes,
    }
    return SourcedRow(DEFINITIONS_TABLE, values, file, definition.line, stamp, partial)


@lru_cache(maxsize=512)
def _serialise_kept(
    kind: str, subtype: str, keys: tuple[str, ...], texts: tuple[str, ...]
) -> tuple[str, bool]:
    """Return an object's uninterpreted attributes as JSON, and whether they seem to be complete.

    `keys` and `texts` are the keys and values of all its attributes. They seem to come from DISPLAY
    ... ALL if they include a description and the alteration time, and are numerous enough for that
    type of object.
    """
    skipped = _keywords_not_kept(kind, subtype)
    # `key[1:]` is the keyword without `PREFIX`. A keyword in `_MORE_THAN_ITS_COLUMN` is kept only
    # with the value that is listed there.
    kept = {
        key[1:]: _JSON.get(text, text)
        for key, text in zip(keys, texts, strict=True)
        if key[0] == PREFIX
        and key[1:] not in skipped
        and _MORE_THAN_ITS_COLUMN.get(key[1:]) in (None, text.upper())
    }
    fewest_with_all = _FEWEST_OF_ALL.get(subtype) or _FEWEST_OF_ALL.get(kind, 3)
    is_described = "DESCR" in kept or "USERDATA" in kept
    shows_all = is_described and _ONLY_WITH_ALL.issubset(keys) and len(kept) >= fewest_with_all
    return attributes_json(kept), shows_all


def restore_uninterpreted(row: Mapping[str, object]) -> Attributes:
    """Decode the extra MQSC attributes, such as DESCR, stored as JSON in a `definitions` row.

    The result is marked as incomplete if the row is empty or only partial.
    """
    kept = json.loads(str(row.get("attributes") or "{}"))
    attributes = {PREFIX + keyword: _FROM_JSON.get(value, value) for keyword, value in kept.items()}
    return attributes if row.get("whole") else {**attributes, INCOMPLETE: ""}


def overlay_definition_rows(
    old: Mapping[str, object], new: Mapping[str, object]
) -> dict[str, object]:
    """Merge the JSON attributes in two `definitions` rows of one MQ object. The new row wins."""
    kept = json.loads(str(old["attributes"] or "{}")) | json.loads(str(new["attributes"]))
    subtype = new["subtype"] or old["subtype"]
    whole = old["whole"] or new["whole"]
    return {**new, "subtype": subtype, "attributes": attributes_json(kept), "whole": whole}


_ROUTING: Final = (
    STRUCTURAL_KEYWORDS
    | CONVERTED.intersection(
        attribute.keyword for attribute in _EVERY if attribute.role is not Role.DELIVERY
    )
) - {"TRIGGER", "STATUS"}
_SIMILAR: Final = 0.7
_WORKLOAD: Final = "CLWL"
_SIMILAR_WORKLOAD: Final = 0.65
_SHORTEST_PART: Final = 4


@cache
def misspelling_of(keyword: str, valid: frozenset[str] = EVERY_KEYWORD) -> str:
    """Return the routing attribute that an unknown upper-case keyword probably means, or ''.

    `valid` has the attributes of the object's type. A keyword that resembles none of them may be
    from a newer release of MQ.
    """
    routing = sorted(valid & _ROUTING)
    closest = get_close_matches(keyword, valid, n=1, cutoff=_SIMILAR)
    if closest and closest[0] in routing:
        return closest[0]
    # Compare without the prefix CLWL, so that PRIORITY suggests CLWLPRTY. A keyword that has the
    # prefix is certainly about workload balancing, so the nearest match counts however far it is.
    workload = [known.removeprefix(_WORKLOAD) for known in routing if known.startswith(_WORKLOAD)]
    cutoff = 0 if keyword.startswith(_WORKLOAD) else _SIMILAR_WORKLOAD
    near = get_close_matches(keyword.removeprefix(_WORKLOAD), workload, n=1, cutoff=cutoff)
    if near:
        return _WORKLOAD + near[0]
    # Short typos, such as PTU, score too low above. Try them only if nothing else was similar.
    return next((known for known in routing if not closest and _is_typo(keyword, known)), "")


def _is_typo(keyword: str, word: str) -> bool:
    """Return whether a keyword is probably a mistyped `word`.

    It is if one letter is wrong, if the letters are in another order (PTU for PUT), or if one
    contains the other (BIND for DEFBIND).
    """
    if len(keyword) != len(word):
        shorter, longer = sorted((keyword, word), key=len)
        return len(shorter) >= _SHORTEST_PART and shorter in longer
    wrong = sum(letter != other_letter for letter, other_letter in zip(keyword, word, strict=True))
    return wrong == 1 or sorted(keyword) == sorted(word)
