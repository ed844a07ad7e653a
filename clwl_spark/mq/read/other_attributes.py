"""Keep the attributes that have no column, so that a definition can be written back whole.

They are stored in the table `definitions`, as a JSON object of keyword -> value in MQSC syntax.
A flag such as SHARE or NOSHARE is true or false, and a secret that was left out is null.
"""

import json
import re
from collections.abc import Mapping
from functools import cache, lru_cache
from typing import Final

from clwl_spark.mq import syntax
from clwl_spark.mq.attributes import KEYWORDS, TABLE_OF
from clwl_spark.mq.passwords import is_secret, without_passwords
from clwl_spark.mq.read.records import Attributes, Definition, Row

TABLE: Final = "definitions"
PREFIX: Final = "="
"""Marks them among a `Definition`'s attributes, where ALTER and LIKE treat them like any other."""

INCOMPLETE: Final = "INCOMPLETE"
"""Marks a stored definition that may have more attributes. LIKE passes the mark on."""

_dumps: Final = json.JSONEncoder(sort_keys=True, separators=(",", ":")).encode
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
_ONLY_WITH_ALL: Final = frozenset({"ALTDATE", "ALTTIME"})
"""With DESCR or USERDATA, these show that a DISPLAY asked for ALL, even if it is not echoed."""
_FEWEST_OF_ALL: Final = {"QLOCAL": 20, "QMODEL": 20, "channel": 12, "qmgr": 20, "namelist": 2}


@cache
def _not_kept(kind: str, subtype: str) -> frozenset[str]:
    columns = KEYWORDS.get(TABLE_OF.get((kind, subtype), ""), {}).values()
    dynamic = [] if subtype == "QMODEL" else ["DEFTYPE"]
    skipped = {*_NEVER_KEPT.split(), *syntax.read_only(kind, subtype), *columns, *dynamic}
    return frozenset(skipped - _MORE_THAN_ITS_COLUMN.keys())


def of_command(kind: str, subtype: str, parameters: Mapping[str, str]) -> Attributes:
    """Select them from a command's parameters, whose values still have their parentheses."""
    skipped = _not_kept(kind, subtype)
    return dict([_kept(x, text[1:-1]) for x, text in parameters.items() if x not in skipped])


def of_display(kind: str, subtype: str, shown: Attributes) -> Attributes:
    """Select them from a displayed object, and quote the values that need it."""
    skipped = _not_kept(kind, subtype)
    return dict([_kept(x, _quoted(x, value)) for x, value in shown.items() if x not in skipped])


@lru_cache(maxsize=4096)
def _quoted(keyword: str, value: str) -> str:
    items = (x.strip() or " " for x in (value.split(",") if keyword in syntax.LISTS else [value]))
    return ",".join(x if _PLAIN.fullmatch(x) else "'" + x.replace("'", "''") + "'" for x in items)


@lru_cache(maxsize=4096)
def _kept(keyword: str, text: str) -> tuple[str, str]:
    if keyword.removeprefix("NO") in _FLAGS:  # The REST API has SHARE(NO) for NOSHARE.
        is_on = keyword in _FLAGS and "NO" not in text.upper()
        return PREFIX + keyword.removeprefix("NO"), _FROM_JSON[is_on]
    parameter = f"{keyword}({text})"
    is_hidden = text.strip("' ") and (
        is_secret(keyword) or without_passwords(parameter) != parameter
    )
    return PREFIX + keyword, _OMITTED if is_hidden else text.strip() or "' '"


def interpreted(attributes: Attributes) -> Attributes:
    """Return a definition's attributes without the ones that are only kept."""
    return {x: value for x, value in attributes.items() if x[0] != PREFIX}


def definition_row(definition: Definition, qmgr: str, file: str, stamp: str) -> Row:
    """Build an object's row of `definitions`."""
    attributes = definition.attributes
    text, shows_all = _serialised(
        definition.kind, definition.subtype, (*attributes,), (*attributes.values(),)
    )
    partial = definition.shown or definition.implied or definition.is_change
    values: dict[str, object] = {
        "qmgr": qmgr,
        "kind": definition.kind,
        "object": definition.name,
        "subtype": definition.subtype,
        "attributes": text,
        "whole": shows_all if partial else INCOMPLETE not in attributes,
    }
    return Row(TABLE, values, file, definition.line, stamp, partial)


@lru_cache(maxsize=512)
def _serialised(
    kind: str, subtype: str, keys: tuple[str, ...], texts: tuple[str, ...]
) -> tuple[str, bool]:
    """Return the JSON of the kept attributes, and whether they look like those of DISPLAY ALL."""
    skipped = _not_kept(kind, subtype)
    kept = {
        x[1:]: _JSON.get(text, text)
        for x, text in zip(keys, texts, strict=True)
        if x[0] == PREFIX
        and x[1:] not in skipped
        and _MORE_THAN_ITS_COLUMN.get(x[1:]) in (None, text.upper())
    }
    fewest = _FEWEST_OF_ALL.get(subtype) or _FEWEST_OF_ALL.get(kind, 3)
    is_described = "DESCR" in kept or "USERDATA" in kept
    return _dumps(kept), is_described and _ONLY_WITH_ALL.issubset(keys) and len(kept) >= fewest


def restored(row: Mapping[str, object] | None) -> Attributes:
    """Turn a row of `definitions`, if the object has one, back into attributes."""
    kept = json.loads(str(row["attributes"] or "{}")) if row else {}
    attributes = {PREFIX + x: _FROM_JSON.get(value, value) for x, value in kept.items()}
    return attributes if row and row["whole"] else {**attributes, INCOMPLETE: ""}


def overlaid(old: Mapping[str, object], new: Mapping[str, object]) -> dict[str, object]:
    """Merge two rows of one object, keyword by keyword. The new row wins."""
    kept = json.loads(str(old["attributes"] or "{}")) | json.loads(str(new["attributes"]))
    subtype, whole = new["subtype"] or old["subtype"], old["whole"] or new["whole"]
    return {**new, "subtype": subtype, "attributes": _dumps(kept), "whole": whole}
