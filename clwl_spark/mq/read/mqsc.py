"""Parse the MQSC commands that change definitions.

The grammar takes all of a command's attributes as one token, so that a dump of thousands of
objects is read in less than a second.

A `kind` is a general type of object, such as "queue", and a `subtype` is a specific one, such as
QLOCAL. An object type as the command spells it, such as QL, is also called its `word`.

Source: MQSC reference, "Rules for using MQSC commands"; CONTRACT, 4.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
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
    ScriptCommand,
    StatementError,
)
from clwl_spark.mq.read.values import CONVERTED, DISPLAY_ONLY, misspelling_of, normalize_trigger
from clwl_spark.mq.syntax import QUOTED, SECRETS, unquote_value
from clwl_spark.rows import without_empty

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

    `cut` means that its last line has a continuation character, but nothing continues it.
    """

    text: str
    notes: Attributes
    next_index: int
    cut: bool = False


def join_continuation_lines(lines: Sequence[str], index: int, first: str) -> JoinedCommand:
    """Join the lines of the MQSC command at `lines[index]`; `first` is that line without prefix.

    A trailing `+` continues at the next line's first non-blank, and a `-` at its column 1. Blanks
    after the sign, comments and blank lines are skipped. A line that starts a command always ends
    the previous one.
    """
    parts: list[str] = []
    notes: Attributes = {}
    line = first.rstrip()
    last_character = line[-1:]
    if last_character not in _SIGNS:
        return JoinedCommand(line, notes, index + 1)
    parts.append(line[:-1])
    for at in range(index + 1, len(lines)):
        line = lines[at].strip()
        if not line:
            continue
        # dmpmqcfg writes attributes such as ALTDATE as comments within a command.
        if line[0] == "*":
            notes.update(parse_comment_attributes(line))
            continue
        # Testing three letters first spares most lines the regular expression.
        if line[:3] in _NEW_STARTS and _NEW.match(line):
            return JoinedCommand("".join(parts), notes, at, cut=True)
        if last_character == "-":
            line = lines[at].rstrip()
        last_character = line[-1]
        if last_character not in _SIGNS:
            return JoinedCommand("".join(parts) + line, notes, at + 1)
        parts.append(line[:-1])
    return JoinedCommand("".join(parts), notes, len(lines), cut=True)


@lru_cache(maxsize=1024)
def parse_comment_attributes(comment: str) -> Mapping[str, str]:
    """Return the attributes that a dump writes as comments, such as ALTDATE and QMID.

    For example, `* ALTDATE(2026-01-02) +` gives {"ALTDATE": "2026-01-02"}. A masked password that
    was commented out gives an attribute which records that a secret was omitted.
    """
    secret = _MASKED.match(comment)
    if secret:
        # Pass a dummy value, *, through the code that masks secrets. If it comes back unchanged,
        # the keyword is not a secret's, and is dropped.
        kept = values.uninterpreted_from_command("channel", "", {secret[1]: "(*)"})
        return {key: value for key, value in kept.items() if value != "*"}
    return {key: value.strip().strip("'").strip() for key, value in _NOTE.findall(comment)}


# Possessive quantifiers: an unclosed quote or parenthesis must fail at once, not by backtracking.
_INNER = rf"\((?>(?:[^'()]++|{QUOTED})*)\)"
_VALUE = rf"\((?>(?:[^'()]++|{QUOTED}|{_INNER})*)\)"
_FLAG = "REPLACE|NOREPLACE"

_GRAMMAR = rf"""
start: VERB FLAG* (QMGR | OBJECT) ATTRIBUTES? ";"?
VERB.3: /(?:{"|".join(VERBS)})\b/i
QMGR.3: /QMGR\b/i
OBJECT.3: /(?:{"|".join(OBJECTS)})\s*{_VALUE}/i
FLAG.2: /(?:{_FLAG})\b/i
ATTRIBUTES.1: /(?>(?:[A-Za-z]\w*+(?>(?:\s*{_VALUE})?)[\s,]*+)+)/
BLANK: /[\s,]+/
%ignore BLANK
"""

_HEAD = re.compile(
    rf"(?P<verb>[A-Za-z]+)\s+(?:(?:{_FLAG})\s+)?(?P<type>[A-Za-z]+)(?P<opens_name>\s*\()?",
    re.IGNORECASE,
)
_ATTRIBUTE = re.compile(rf"([A-Za-z]\w*+)(?>(?:\s*({_VALUE}))?)[\s,]*+")
_DUMPED = re.compile(r"(?P<before_name>DEFINE [A-Z]+\(')(?P<name>[\w./%]+)(?='\))")
_WITH_VALUE = re.compile(r"\s+[A-Za-z]\w*\s*\(")
_USED = STRUCTURAL_KEYWORDS | (CONVERTED - DISPLAY_ONLY - {"TRIGGER"})
"""The attributes with a value that are kept from a definition."""


class Command(NamedTuple):
    """A command that changes definitions, with abbreviations and synonyms expanded.

    `attributes` are those that clwl interprets, and `others` has the keywords of all the rest.
    `kept` has the values that are stored without being interpreted. `bare` has the keywords that
    were written without a value, except MQ's own flags such as REPLACE and TRIGGER.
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

    @property
    def is_client_channel(self) -> bool:
        """Whether the command is about a CLNTCONN, which snapshots omit."""
        values = self.attributes
        return values.get("CHLTYPE") == "CLNTCONN" or values.get("CHLTABLE") == "CLNTTBL"


class _ToCommand(Transformer[Token, Command]):
    """Builds a `Command` during parsing, so that no parse tree is created."""

    def start(self, tokens: list[Token]) -> Command:
        """Convert the tokens of one MQSC command to a `Command`.

        For `DEFINE QLOCAL(A) CLUSTER(C) REPLACE`, the tokens are the verb, the object `QLOCAL(A)`,
        and one token with all the attributes.
        """
        verb_token, *parameter_tokens = tokens
        object_token = ""
        pairs: list[tuple[str, str]] = []
        for token in parameter_tokens:
            if token.type == "ATTRIBUTES":
                pairs += _ATTRIBUTE.findall(token)
            elif token.type == "FLAG":
                pairs.append((token, ""))
            else:
                object_token = token
        # For example, {"CLUSTER": "(C)", "REPLACE": ""}.
        written_values = {key.upper(): text for key, text in pairs}
        object_type, _, name_and_parenthesis = object_token.partition("(")
        kind, subtype = OBJECTS[object_type.strip().upper()]
        # `_USED` has the attributes that clwl interprets. The others are only stored, in `kept`.
        used_keywords = written_values.keys() & _USED
        attributes = {
            SYNONYMS.get(key, key): _stored_value(key, written_values[key]) for key in used_keywords
        }
        if subtype in ("QLOCAL", "QMODEL"):
            attributes |= normalize_trigger(written_values)
        stated_type = subtype or attributes.get("CHLTYPE", "")
        return Command(
            VERBS[verb_token.upper()],
            kind,
            subtype,
            unquote_value(name_and_parenthesis[:-1]),
            attributes,
            replace="REPLACE" in written_values,
            others=frozenset(written_values.keys() - used_keywords),
            # Interpreted attributes, passwords and words that MQ does not have need a value.
            bare=frozenset(
                word
                for word, text in written_values.items()
                if not text and (word in _USED or word in SECRETS or word not in EVERY_KEYWORD)
            ),
            kept=values.uninterpreted_from_command(kind, stated_type, written_values),
        )


def _stored_value(key: str, text: str) -> str:
    """Return a parenthesized value as MQ stores it. NAMES is kept as written.

    It is a list whose items are quoted separately, and is split later.
    """
    return text[1:-1] if key == "NAMES" else unquote_value(text[1:-1])


_PARSER = Lark(
    _GRAMMAR, parser="lalr", lexer="contextual", transformer=_ToCommand(), maybe_placeholders=False
)


def check_complete(script: ScriptCommand) -> None:
    """Raise `StatementError` if an MQSC command ends in a `+` or `-` that nothing continues."""
    if script.cut:
        raise StatementError(
            "the MQSC command is incomplete: the file ends, or another command starts, before it "
            "is finished. Check its quotes, parentheses and continuation characters"
        )


def changes_definitions(text: str) -> bool:
    """Return whether an MQSC command changes a type of object that snapshots store.

    Raise `StatementError` if it would change an object of a type that MQ does not have.
    """
    head = _HEAD.match(text)
    if head is None or head["verb"].upper() not in VERBS:
        return False
    word = head["type"].upper()
    if word in OBJECTS:
        return True
    # Without a name or an attribute with a value, the line is prose that starts with a verb.
    if word not in OTHER_OBJECTS and (head["opens_name"] or _WITH_VALUE.match(text, head.end())):
        verb = VERBS[head["verb"].upper()]
        raise StatementError(f"MQ has no object type {word} for the {verb} command")
    return False


def is_mqsc_command(text: str, *, changing: bool = False) -> bool:
    """Return whether a text starts with an MQSC verb and an object type.

    With `changing`, the command must also change a type of object that snapshots store.
    """
    verb, word = verb_and_object_type(text)
    # `VERBS` and `OBJECTS` cover only the commands that change stored objects.
    return verb in VERBS and word in OBJECTS if changing else bool(word)


def verb_and_object_type(text: str) -> tuple[str, str]:
    """Return a command's verb and object type in upper case; ('', '') if it is not MQSC."""
    head = _HEAD.match(text)
    if head is None:
        return "", ""
    verb = head["verb"].upper()
    word = head["type"].upper()
    is_valid = (verb in VERBS or verb in OTHER_VERBS) and word in EVERY_OBJECT
    return (verb, word) if is_valid else ("", "")


def parse_raw_attributes(text: str) -> Attributes:
    """Return an MQSC command's unconverted values by keyword; raise if it is malformed."""
    head = _HEAD.match(text)
    rest = text[head.end("type") :].strip().removesuffix(";") if head else text
    pairs = split_parameters(rest)
    # A secret's keyword without a value suggests that the password has lost its parentheses. It
    # would then be read as a keyword, and not be masked.
    if pairs is None or any(value is None and is_secret(keyword) for keyword, value in pairs):
        reason = f"not a valid MQSC command near '{without_passwords(text.strip())[-30:]}'"
        raise StatementError(reason)
    return {keyword: value or "" for keyword, value in pairs}


def split_parameters(text: str) -> list[tuple[str, str | None]] | None:
    """Split MQSC into (keyword, value as written) pairs; None if it is malformed.

    For example, `CLUSTER('c1') REPLACE` gives [("CLUSTER", "'c1'"), ("REPLACE", None)].
    """
    text = text.strip().removesuffix(";")
    matches = [*_ATTRIBUTE.finditer(text)]
    # The matches must cover the whole text. Anything between them is a syntax error.
    if sum(len(match[0]) for match in matches) != len(text):
        return None
    # A value is matched with its parentheses, and is None for a keyword that stands alone.
    pairs = map(re.Match.groups, matches)
    return [(keyword.upper(), value and value[1:-1]) for keyword, value in pairs]


def defined_name(text: str) -> tuple[str, str] | None:
    """Return the kind and name of the object that a DEFINE creates, even if it is malformed."""
    head = _HEAD.match(text)
    if head is None or not head["opens_name"] or VERBS.get(head["verb"].upper()) != "DEFINE":
        return None
    kind, _ = OBJECTS.get(head["type"].upper(), ("", ""))
    written_name, _, _ = text[head.end() :].partition(")")
    return (kind, unquote_value(written_name)) if kind else None


def parse_command(text: str, *, lenient: bool = False) -> Command:
    """Parse a one-line DEFINE, ALTER, DELETE, SUSPEND or RESUME command.

    Raise `StatementError` if it is malformed, or has an attribute that MQ does not have. With
    `lenient`, attributes that may be from a newer release are accepted, and listed in `others`.
    """
    try:
        command = _parse_dumped_define(text) or _PARSER.parse(text)
    except UnexpectedInput as error:
        raise StatementError(_syntax_error_reason(text, error)) from error
    # Every object except the queue manager needs a name.
    if not isinstance(command, Command) or (command.kind != "qmgr" and not command.name):
        raise StatementError(
            "not a valid MQSC command: no object name. Add the name in parentheses, as in "
            "QLOCAL(ORDERS)"
        )
    # A password would be stored unmasked if its keyword has lost its parentheses, or if the whole
    # attribute has ended up inside another attribute's value, which then has a parenthesis.
    if any(map(is_secret, command.bare)) or any(
        "(" in value and without_passwords(value) != value for value in command.attributes.values()
    ):
        raise StatementError(f"not a valid MQSC command near '{without_passwords(text)[-30:]}'")
    _check_keywords(command, lenient=lenient)
    return command


def parsed_commands(scripts: Iterable[ScriptCommand]) -> Iterator[tuple[ScriptCommand, Command]]:
    for script in scripts:
        try:
            yield script, parse_command(script.text, lenient=True)
        except StatementError:
            continue  # It is reported when it is applied.


def _syntax_error_reason(text: str, error: UnexpectedInput) -> str:
    """Explain why a command does not parse, quoting it at the error with its passwords masked."""
    keywords = [keyword for keyword, _ in split_parameters(text) or ()]
    if keywords[1:3] == ["SUB", "SUBID"]:  # As in DELETE SUB SUBID(...).
        return "snapshots do not store SUBID. Name the subscription, as in SUB(ORDERS)"
    # Masking can change the length, so the position is recalculated in the masked text.
    position = getattr(error, "pos_in_stream", None)
    masked = without_passwords(text)
    start = len(without_passwords(text[:position]))
    near = masked[start:][:30] or masked[-30:]
    return f"not a valid MQSC command near '{near}'"


def _parse_dumped_define(text: str) -> Command | None:
    """Parse a DEFINE in dmpmqcfg's style through a cache; return None for any other command.

    Most objects in a dump differ only in their names. With a dummy name, their commands are equal,
    and need to be parsed only once.
    """
    head = _DUMPED.match(text)
    if head is None:
        return None
    with_dummy_name = head["before_name"] + "X" + text[head.end() :]
    model = _parse_cached(with_dummy_name)
    if model is None:
        return None
    # The attributes are copied, so that a caller's changes do not reach the cache.
    return model._replace(name=head["name"], attributes=dict(model.attributes))


@lru_cache(maxsize=512)
def _parse_cached(text: str) -> Command | None:
    """Parse an MQSC command, caching the result; None if it is malformed."""
    try:
        return cast(Command, _PARSER.parse(text))
    except UnexpectedInput:
        return None  # The error is reported for the original text.


def _check_keywords(command: Command, *, lenient: bool) -> None:
    """Raise `StatementError` if an attribute lacks its value, or is not valid for the object.

    With `lenient`, a keyword that clwl does not know at all is accepted, because it may be from a
    newer release of MQ. It must have a value, and must not resemble a routing attribute.
    """
    group = (command.kind, command.subtype)
    if command.verb in ("SUSPEND", "RESUME"):
        # SUSPEND and RESUME QMGR have their own keywords, which differ from those of ALTER QMGR.
        group = ("membership", "")
        lenient = False
    # `bare` has the keywords that were written without a value, and are not flags.
    without_value = command.bare & EVERY_KEYWORD
    if without_value:
        reason = f"not a valid MQSC command: no value for {', '.join(sorted(without_value))}"
        raise StatementError(reason)
    # `DEFINED` has the valid keywords of each type of object.
    unknown = {*command.others, *command.attributes} - DEFINED[group]
    corrections: dict[str, str] = {}
    if lenient and unknown:
        unheard_of = sorted(unknown - EVERY_KEYWORD)
        corrections = without_empty(
            {word: misspelling_of(word, DEFINED[group]) for word in unheard_of}
        )
        maybe_newer = unknown - EVERY_KEYWORD - command.bare - corrections.keys()
        unknown -= maybe_newer
    if unknown:
        object_type = command.subtype or command.kind.upper()
        hints = [f"; {word} may be a misspelling of {right}" for word, right in corrections.items()]
        keywords = ", ".join(sorted(unknown))
        raise StatementError(f"{object_type} has no attribute {keywords}{''.join(hints)}")
