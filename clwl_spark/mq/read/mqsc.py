"""Parse the MQSC commands that change definitions."""

import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from types import MappingProxyType
from typing import Final, NamedTuple, cast

from lark import Lark, Token, Transformer
from lark.exceptions import UnexpectedInput

from clwl_spark.mq.passwords import is_secret, without_passwords
from clwl_spark.mq.read import values
from clwl_spark.mq.read.keywords import (
    DEFINED,
    EVERY_KEYWORD,
    EVERY_OBJECT,
    OBJECTS,
    OTHER_OBJECTS,
    OTHER_VERBS,
    STRUCTURAL_KEYWORDS,
    SYNONYMS,
    VERBS,
)
from clwl_spark.mq.read.records import (
    BESIDE,
    PARTIAL,
    UNIFORM,
    Attributes,
    PieceRefusedError,
    Script,
)
from clwl_spark.mq.read.values import CONVERTED, DISPLAY_ONLY, misspelling_of, trigger_of
from clwl_spark.mq.syntax import QUOTED, SECRETS, cook

# MERGED joining:
# Continuation lines of MQSC commands put together; line numbers are kept by the caller.


_NOTE: Final = re.compile(
    rf"\b(ALTDATE|ALTTIME|QMID|QSGNAME|{BESIDE}|{PARTIAL}|{UNIFORM}|{values.INCOMPLETE})"
    r"\s*\(([^()]*)\)"
)
_MASKED: Final = re.compile(r"[\s*]*+([A-Z]+)\('\*\*")
"""A secret that dmpmqcfg or `clwl export` masked and commented out."""
_NEW: Final = re.compile(
    r"(?:DEF|DEFINE|ALT|ALTER|DELETE)\s+(?:NOREPLACE\s+|REPLACE\s+)?[A-Z]+\s*\(|ALTER\s+QMGR\b",
    re.IGNORECASE,
)
_NEW_STARTS: Final = frozenset({"DEF", "ALT", "DEL", "def", "alt", "del", "Def", "Alt", "Del"})
_SIGNS: Final = frozenset({"+", "-"})


class JoinedCommand(NamedTuple):
    """A command on one line, the attributes in its comment lines, and where the next one starts.

    `cut` is true where its last line says that it goes on, but it does not.
    """

    text: str
    notes: Attributes
    next_index: int
    cut: bool = False


def join(lines: Sequence[str], index: int, first: str) -> JoinedCommand:
    """Join the command that starts at `lines[index]`.

    A `+` at the end goes on with the first non-blank of the next line, a `-` with its column 1;
    blanks behind the sign, and comment and blank lines in between, do not count. A line that
    starts a command ends the one before it, whatever that one's last line says.

    Args:
        lines: all lines of the text.
        index: the command's first line.
        first: that line's text, without what precedes the command.

    Returns:
        The command's text; the values of ALTDATE, ALTTIME and QMID in its comments.

    Source: MQSC, "Rules for using MQSC commands"; CONTRACT, "What MQ's texts become", 4.
    """
    parts: list[str] = []
    notes: Attributes = {}
    body = first.rstrip()
    if (sign := body[-1:]) not in _SIGNS:
        return JoinedCommand(body, notes, index + 1)
    parts.append(body[:-1])
    for at in range(index + 1, len(lines)):
        body = lines[at].strip()
        if not body:
            continue
        if body[0] == "*":
            notes.update(notes_of(body))
            continue
        if body[:3] in _NEW_STARTS and _NEW.match(body):
            return JoinedCommand("".join(parts), notes, at, cut=True)
        if sign == "-":
            body = lines[at].rstrip()
        if (sign := body[-1]) not in _SIGNS:
            return JoinedCommand("".join(parts) + body, notes, at + 1)
        parts.append(body[:-1])
    return JoinedCommand("".join(parts), notes, len(lines), cut=True)


@lru_cache(maxsize=1024)
def notes_of(comment: str) -> Mapping[str, str]:
    """The attributes in a comment that no command can set: when it was changed, and QMID."""
    if secret := _MASKED.match(comment):
        kept = values.of_command("channel", "", {secret[1]: "(*)"})
        return {key: value for key, value in kept.items() if value != "*"}
    return {key: value.strip().strip("'").strip() for key, value in _NOTE.findall(comment)}


# MERGED mqsc:
# The grammar of the MQSC commands that change definitions.
#
# A command's attributes are one token, a run of KEYWORD(value) and bare words, which is what makes
# a dump of thousands of objects read in less than a second.


# Possessive quantifiers: an unclosed quote or parenthesis must fail at once, not by backtracking.
_INNER = rf"\((?:[^'()]++|{QUOTED})*+\)"
_VALUE = rf"\((?:[^'()]++|{QUOTED}|{_INNER})*+\)"
_FLAG = "REPLACE|NOREPLACE"

_GRAMMAR = rf"""
start: VERB FLAG* (QMGR | OBJECT) ATTRIBUTES? ";"?
VERB.3: /(?:{"|".join(VERBS)})\b/i
QMGR.3: /QMGR\b/i
OBJECT.3: /(?:{"|".join(OBJECTS)})\s*{_VALUE}/i
FLAG.2: /(?:{_FLAG})\b/i
ATTRIBUTES.1: /(?:[A-Za-z]\w*+(?:\s*{_VALUE})?+[\s,]*+)++/
BLANK: /[\s,]+/
%ignore BLANK
"""

_HEAD = re.compile(rf"([A-Za-z]+)\s+(?:(?:{_FLAG})\s+)?([A-Za-z]+)(\s*\()?", re.IGNORECASE)
_ATTRIBUTE = re.compile(rf"([A-Za-z]\w*+)(?:\s*({_VALUE}))?+[\s,]*+")
_DUMPED = re.compile(r"(DEFINE [A-Z]+\(')([\w./%]+)(?='\))")
_WITH_VALUE = re.compile(r"\s+[A-Za-z]\w*\s*\(")
_USED = STRUCTURAL_KEYWORDS | (CONVERTED - DISPLAY_ONLY - {"TRIGGER"})
"""The attributes with a value that are kept from a definition."""


class Command(NamedTuple):
    """A command that changes definitions, in canonical words.

    `others` are the keywords of the attributes that give no column. `bare` are those without a
    value, except MQ's own flags such as REPLACE and TRIGGER. `kept` are the attributes that
    are stored without being interpreted (`other_attributes`).
    """

    verb: str
    kind: str
    subtype: str
    name: str
    attributes: Attributes
    replace: bool
    others: frozenset[str] = frozenset()
    bare: frozenset[str] = frozenset()
    kept: Mapping[str, str] = MappingProxyType({})


class _ToCommand(Transformer[Token, Command]):
    """Build the command while parsing; no tree is made."""

    def start(self, tokens: list[Token]) -> Command:
        """Turn the tokens of one command into a record."""
        pairs: list[tuple[str, str]] = []
        word = value = ""
        for token in tokens[1:]:
            if token.type == "ATTRIBUTES":
                pairs += _ATTRIBUTE.findall(token)
            elif token.type == "FLAG":
                pairs.append((token, ""))
            else:
                word, _, value = token.partition("(")
        kind, subtype = OBJECTS[word.strip().upper()]
        verb, name = VERBS[tokens[0].upper()], cook(value[:-1])
        raw = {key.upper(): text for key, text in pairs}
        used = raw.keys() & _USED
        attributes = {SYNONYMS.get(key, key): _cooked(key, raw[key]) for key in used}
        return Command(
            verb,
            kind,
            subtype,
            name,
            attributes | (trigger_of(raw) if subtype in ("QLOCAL", "QMODEL") else {}),
            replace="REPLACE" in raw,
            others=frozenset(raw.keys() - used),
            bare=frozenset(
                x
                for x in raw
                if not raw[x] and (x in used or x in SECRETS or x not in EVERY_KEYWORD)
            ),
            kept=values.of_command(kind, subtype or attributes.get("CHLTYPE", ""), raw),
        )


def _cooked(key: str, text: str) -> str:
    """An attribute as MQ keeps it; a list of names as it is written."""
    return text[1:-1] if key == "NAMES" else cook(text[1:-1])


_PARSER = Lark(
    _GRAMMAR, parser="lalr", lexer="contextual", transformer=_ToCommand(), maybe_placeholders=False
)


def check_complete(script: Script) -> None:
    """Raise PieceRefusedError if a command is cut off."""
    if script.cut:
        raise PieceRefusedError(
            "the MQSC command is incomplete: the file ends, or another command starts, before it "
            "is finished. Check its quotes, parentheses and continuation characters"
        )


def changes_definitions(text: str) -> bool:
    """True where a command changes an object that gives rows or that rows refer to.

    Raises:
        PieceRefusedError: it would change an object of a type that MQ does not have.
    """
    head = _HEAD.match(text)
    if head is None or head[1].upper() not in VERBS:
        return False
    word = head[2].upper()
    if word in OBJECTS:
        return True
    # Without a name or an attribute with a value, the line is prose that starts with a verb.
    if word not in OTHER_OBJECTS and (head[3] or _WITH_VALUE.match(text, head.end())):
        reason = f"MQ has no object type {word} for the {VERBS[head[1].upper()]} command"
        raise PieceRefusedError(reason)
    return False


def is_mqs_command(text: str, *, changing: bool = False) -> bool:
    """True where a text begins like a command of MQ's: a verb and an object that it takes.

    Args:
        text: a line that begins with a verb.
        changing: only where the command changes an object that gives rows.
    """
    verb, word = command_words(text)
    if verb in VERBS and word in OBJECTS:
        return True
    return bool(word) and not changing


def command_words(text: str) -> tuple[str, str]:
    """The verb and the object's type of a command, in upper case; ('', '') where it is none."""
    head = _HEAD.match(text)
    verb, word = (head[1].upper(), head[2].upper()) if head else ("", "")
    known = (verb in VERBS or verb in OTHER_VERBS) and word in EVERY_OBJECT
    return (verb, word) if known else ("", "")


def attributes_behind(text: str) -> Attributes:
    """The attributes of a command without an object's name, with values as they are written.

    Raises:
        PieceRefusedError: something in it is no attribute.
    """
    head = _HEAD.match(text)
    rest = text[head.end(2) :].strip().removesuffix(";") if head else text
    pairs = parameters_of(rest)
    if pairs is None or any(value is None and is_secret(x) for x, value in pairs):
        reason = f"not a valid MQSC command near '{without_passwords(text.strip())[-30:]}'"
        raise PieceRefusedError(reason)
    return {keyword: value or "" for keyword, value in pairs}


def parameters_of(text: str) -> list[tuple[str, str | None]] | None:
    """Split a command into keywords and values as they are written; None if it is malformed."""
    text = text.strip().removesuffix(";")
    matches = [*_ATTRIBUTE.finditer(text)]
    if sum(len(x[0]) for x in matches) != len(text):
        return None
    return [(x[1].upper(), x[2] and x[2][1:-1]) for x in matches]


def defined_name(text: str) -> tuple[str, str] | None:
    """The kind and name of the object that a DEFINE is about, sentence or not; None = no DEFINE."""
    head = _HEAD.match(text)
    if head is None or not head[3] or VERBS.get(head[1].upper()) != "DEFINE":
        return None
    kind, _ = OBJECTS.get(head[2].upper(), ("", ""))
    return (kind, cook(text[head.end() :].partition(")")[0])) if kind else None


def parse(text: str, *, lenient: bool = False) -> Command:
    """Parse one joined DEFINE, ALTER, DELETE, SUSPEND or RESUME command.

    Args:
        text: the command on one line.
        lenient: accept attributes that a newer release of MQ may have; they are in `others`.

    Returns:
        Its words; abbreviations and synonyms are written out.

    Raises:
        PieceRefusedError: it is not a sentence of MQSC, or has an attribute that MQ does not have.

    Source: MQSC reference, "Rules for using MQSC commands".
    """
    try:
        command = _like_an_earlier_one(text) or _PARSER.parse(text)
    except UnexpectedInput as error:
        if [x for x, _ in parameters_of(text) or ()][1:3] == ["SUB", "SUBID"]:
            reason = "snapshots do not store SUBID. Name the subscription, as in SUB(ORDERS)"
            raise PieceRefusedError(reason) from error
        place = getattr(error, "pos_in_stream", None)
        masked = without_passwords(text)
        start = len(without_passwords(text[:place])) if isinstance(place, int) else len(masked)
        near = masked[start:][:30] or masked[-30:]
        reason = f"not a valid MQSC command near '{near}'"
        raise PieceRefusedError(reason) from error
    if not isinstance(command, Command) or (command.kind != "qmgr" and not command.name):
        reason = (
            "not a valid MQSC command: no object name. Add the name in parentheses, as in "
            "QLOCAL(ORDERS)"
        )
        raise PieceRefusedError(reason)
    if _hides_a_secret(command):
        raise PieceRefusedError(f"not a valid MQSC command near '{without_passwords(text)[-30:]}'")
    _refuse_unknown(command, lenient=lenient)
    return command


def _hides_a_secret(command: Command) -> bool:
    """Return whether a secret is outside its own parentheses, where it would be read as a name."""
    nested = (x for x in command.attributes.values() if "(" in x)
    return any(map(is_secret, command.bare)) or any(without_passwords(x) != x for x in nested)


def _like_an_earlier_one(text: str) -> Command | None:
    """Parse a dump's DEFINE through a cache, because most of them differ only in their names."""
    head = _DUMPED.match(text)
    model = _parsed(f"{head[1]}X{text[head.end() :]}") if head else None
    if head is None or model is None:
        return None
    return model._replace(name=head[2], attributes=dict(model.attributes))


@lru_cache(maxsize=512)
def _parsed(text: str) -> Command | None:
    try:
        return cast(Command, _PARSER.parse(text))
    except UnexpectedInput:
        return None  # The error is reported for the original text.


def _refuse_unknown(command: Command, *, lenient: bool) -> None:
    """Refuse attributes without a value, and those that MQ does not have for this type."""
    group = (command.kind, command.subtype)
    if command.verb in ("SUSPEND", "RESUME"):
        group, lenient = ("membership", ""), False
    if bare := command.bare & EVERY_KEYWORD:
        reason = f"not a valid MQSC command: no value for {', '.join(sorted(bare))}"
        raise PieceRefusedError(reason)
    unknown = {*command.others, *command.attributes} - DEFINED[group]
    hint = ""
    if lenient and unknown:
        meant = {x: misspelling_of(x, DEFINED[group]) for x in sorted(unknown - EVERY_KEYWORD)}
        unknown -= {x for x, word in meant.items() if not word} - command.bare
        hint = "".join(f"; {x} may be a misspelling of {y}" for x, y in meant.items() if y)
    if unknown:
        words = ", ".join(sorted(unknown))
        reason = f"{command.subtype or command.kind.upper()} has no attribute {words}{hint}"
        raise PieceRefusedError(reason)
