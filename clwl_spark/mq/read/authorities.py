"""SET AUTHREC, DELETE AUTHREC and DISPLAY AUTHREC to rows: who may do what with which objects."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.mq import syntax
from clwl_spark.mq.quoting import cook, cook_list
from clwl_spark.mq.read.mqsc import attributes_behind, check_complete
from clwl_spark.mq.read.records import (
    Attributes,
    AuthorityChange,
    AuthorityKey,
    PieceRefusedError,
    Row,
    Script,
    TextState,
)
from clwl_spark.mq.vocabulary import expanded_authorities

TABLE: Final = "authorities"
ENTITY_TYPES: Final = ("PRINCIPAL", "GROUP")

_COMMAND: Final = re.compile(r"\s*(SET|DELETE|DEL)\s+AUTHREC\b", re.IGNORECASE)
_KEEPS_RECORDS: Final = re.compile(r"\bAUTHREC\s*\(\s*NO\s*\)", re.IGNORECASE)
_CLASS: Final = "@class"
_PARAMETERS: Final = syntax.parameters("SET", "authrec")
_WORDS: Final = frozenset(_PARAMETERS["AUTHADD"].words)
_OBJECT_TYPES: Final = frozenset(_PARAMETERS["OBJTYPE"].words)


def is_authority_command(text: str) -> bool:
    """True for the commands that change authority records."""
    return _COMMAND.match(text) is not None


def commanded(script: Script) -> list[AuthorityChange]:
    """What a SET AUTHREC or DELETE AUTHREC changes.

    Grain: one change per principal and group that it names; a record of nobody gives none.

    Raises:
        PieceRefusedError: it cannot be understood, or names no type of object.
    """
    check_complete(script)
    raw = attributes_behind(script.text)
    profile, objtype = cook(raw.get("PROFILE", "")), cook(raw.get("OBJTYPE", ""))
    named = [(kind, name) for kind in ENTITY_TYPES for name in cook_list(raw.get(kind, ""))]
    if named and not objtype:
        reason = "the authority record (AUTHREC) has no OBJTYPE. Add it"
        raise PieceRefusedError(reason)
    _check(objtype, _OBJECT_TYPES, "OBJTYPE")
    gone = not script.verb.startswith("SET")
    added, removed = (_words(objtype, raw.get(x, "")) for x in ("AUTHADD", "AUTHRMV"))
    for word in sorted(added | removed):
        _check(word, _WORDS, "authority")
    return [
        AuthorityChange(
            script.line, AuthorityKey(profile, objtype, kind, name), added, removed, gone=gone
        )
        for kind, name in named
    ]


def deleted_with(script: Script, kind: str, name: str) -> list[AuthorityChange]:
    """Return the loss of an object's records, which DELETE removes unless it has AUTHREC(NO)."""
    if kind not in ("queue", "topic") or _KEEPS_RECORDS.search(script.text):
        return []
    return [AuthorityChange(script.line, AuthorityKey(name, kind.upper(), "", ""), gone=True)]


def _check(word: str, known: frozenset[str], what: str) -> None:
    """Refuse a word that MQ does not have.

    Raises:
        PieceRefusedError: it is none of these.
    """
    if word and word.upper() not in known:
        reason = f"{what} {word} is not one of {', '.join(sorted(known))}"
        raise PieceRefusedError(reason)


def displayed(attributes: Attributes, line: int) -> AuthorityChange:
    """What DISPLAY AUTHREC shows of one record: all of it.

    Raises:
        PieceRefusedError: it lacks an attribute of its key.
    """
    key = AuthorityKey(
        attributes.get("PROFILE", ""),
        attributes.get("OBJTYPE", ""),
        attributes.get("ENTTYPE", ""),
        attributes.get("ENTITY", ""),
    )
    if not key.objtype or key.entity_type not in ENTITY_TYPES or not key.entity:
        reason = (
            "the authority record in the DISPLAY AUTHREC output lacks OBJTYPE, ENTTYPE or "
            "ENTITY. Capture the complete output again"
        )
        raise PieceRefusedError(reason)
    words = _words(key.objtype, attributes.get("AUTHLIST", ""))
    return AuthorityChange(line, key, words, whole=True)


def earlier_authorities(rows: Iterable[Mapping[str, object]], qmgr: str) -> list[AuthorityChange]:
    """The records that a queue manager has before a text, as changes at line 0."""
    return [
        AuthorityChange(
            0,
            AuthorityKey(*(str(row[column]) for column in AuthorityKey._fields)),
            frozenset(filter(None, str(row["authorities"] or "").split(","))),
            whole=True,
        )
        for row in rows
        if row["qmgr"] == qmgr
    ]


def authority_rows(states: Sequence[TextState]) -> Iterator[Row]:
    """The authorities of a queue manager after all its texts.

    Grain: one row per record that is there in the end.
    """
    records: dict[AuthorityKey, tuple[frozenset[str], str, int]] = {}
    for state in states:
        for change in state.authorities:
            key = change.key
            if not key.entity:
                records = {x: y for x, y in records.items() if x[:2] != key[:2]}
                continue
            if key.objtype == "QMGR" and key.profile.lower() != _CLASS:
                # A dump names the queue manager's profile 'self', and scripts often omit it.
                same = (x for x in records if x[1:] == key[1:] and x.profile.lower() != _CLASS)
                key = next(same, key)
            if change.gone:
                records.pop(key, None)
                continue
            before = records.get(key)
            words = (before[0] if before and not change.whole else frozenset[str]()) | change.added
            if change.removed:
                had, removed = (
                    expanded_authorities(key.objtype, x) for x in (words, change.removed)
                )
                words = had - removed
            records[key] = (words, state.source, change.line)
    for key, (words, source, line) in records.items():
        row: dict[str, object] = {
            "qmgr": states[0].qmgr,
            **key._asdict(),
            "authorities": ",".join(sorted(words)),
        }
        yield Row(TABLE, row, source, line)


def _words(objtype: str, text: str) -> frozenset[str]:
    """A list of authorities; of queues, words for several are written out."""
    words = frozenset(x for part in text.upper().split(",") if (x := part.strip().strip("'")))
    return expanded_authorities(objtype, words) if objtype == "QUEUE" else words - {"NONE"}
