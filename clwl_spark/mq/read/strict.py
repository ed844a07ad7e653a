"""Check one command against the rules of `syntax`, as MQ does. Ingest is more lenient.

Only a known rule rejects a command. An unknown keyword may be from a newer release, and a template
variable may stand for any value.
"""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Final, NamedTuple

from clwl_spark.mq import syntax
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.read.keywords import ABBREVIATIONS, EVERY_KEYWORD, OBJECTS, SYNONYMS
from clwl_spark.mq.read.mqsc import split_parameters, verb_and_object_type
from clwl_spark.mq.syntax import LIST_ITEM, unquote_value
from clwl_spark.mq.vocabulary import NAME_CHARACTER

_KNOWN: Final = EVERY_KEYWORD | syntax.KEYWORDS
_VARIABLE: Final = re.compile(r"\$[{(A-Za-z_]|\{[{%]|\+\w+\+|<[\w.-]+>|([%@#])\w+\1|&\w")
_NAME: Final = re.compile(rf"{NAME_CHARACTER}*")
_NUMBER: Final = re.compile(r"\+?[0-9]{1,20}")
_DEFINING: Final = ("DEFINE", "ALTER", "SET")
_NEVER_CLUSTERED: Final = re.compile(
    r"SYSTEM\.(CHANNEL\.(INITQ|SYNCQ)|CLUSTER\.(COMMAND|REPOSITORY)\.QUEUE|COMMAND\.INPUT"
    r"|QSG\.(CHANNEL\.SYNCQ|TRANSMIT\.QUEUE))"
)


class ParsedCommand(NamedTuple):
    """A command of any verb and object type.

    Attributes:
        verb: in full.
        word: its object type in full, such as QLOCAL.
        kind: its key in the table, such as queue.
        name: the object's name; blank if it has none.
        given: each keyword with its value as written, in order. A flag has None.
    """

    verb: str
    word: str
    kind: str
    name: str
    given: tuple[tuple[str, str | None], ...]

    @property
    def values(self) -> dict[str, str]:
        """The MQSC command's unquoted values by keyword; '' for a flag."""
        return {
            SYNONYMS.get(keyword, keyword): unquote_value(text or "")
            for keyword, text in self.given
        }

    @property
    def subtype(self) -> str:
        """The type of the command's object, such as QLOCAL or SDR; '' if it states none."""
        stated = self.values.get(syntax.TYPE_KEYWORDS.get(self.kind, ""), "").upper()
        return self.word if self.kind == "queue" else stated

    @property
    def unknown(self) -> set[str]:
        """The command's keywords that MQSC does not have; empty if clwl has no rules for it."""
        is_declared = syntax.parameters(self.verb, self.kind)
        return dict(self.given).keys() - _KNOWN if is_declared else set()


@lru_cache(maxsize=4096)
def split_command(text: str) -> ParsedCommand | None:
    """Split an MQSC command into verb, object type, name and parameters; None if it is invalid."""
    verb, word = verb_and_object_type(text)
    pairs = split_parameters(text)
    keywords = [keyword for keyword, _ in pairs or ()]
    if not pairs or word not in keywords:
        return None

    # The first pair is the verb. The object type's pair has the object's name as its value.
    at = keywords.index(word)
    _, written_name = pairs[at]
    parameters = (*pairs[1:at], *pairs[at + 1 :])
    full_verb = ABBREVIATIONS.get(verb, verb)
    object_type = ABBREVIATIONS.get(word, word)
    kind, _ = OBJECTS.get(word, (object_type.lower(), ""))
    name = unquote_value(written_name or "")
    return ParsedCommand(full_verb, object_type, kind, name, parameters)


def rejection_reason(text: str) -> str:
    """Return why every queue manager would reject a command, or "" if no rule says so."""
    command = split_command(text)
    # A command that cannot be split, or whose syntax is not declared, has no rule to break.
    if command is None or not syntax.parameters(command.verb, command.kind):
        return ""
    # Each check yields reasons lazily, and only the first reason is reported.
    checks = (_misplaced_keywords, _invalid_values, _missing_keywords, _contradictions)
    return without_passwords(next((why for check in checks for why in check(command)), ""))


def _misplaced_keywords(command: ParsedCommand) -> Iterator[str]:
    verb = command.verb
    kind = command.kind
    subtype = command.subtype
    allowed = syntax.parameters(verb, kind, subtype)
    seen = set()
    for keyword, _ in command.given:
        if keyword not in _KNOWN:
            continue
        if keyword in allowed:
            # A flag and its opposite, such as TRIGGER and NOTRIGGER, are one keyword.
            canonical = keyword.removeprefix("NO") if allowed[keyword].is_flag else keyword
            canonical = SYNONYMS.get(canonical, canonical)
            if canonical in seen:
                yield f"{canonical} is specified twice"
            seen.add(canonical)
        # The keyword may be valid for other types of this kind of object.
        elif other := syntax.parameters(verb, kind).get(keyword):
            yield f"{keyword} is not valid for {subtype}, only for {other.on.replace(' ', ', ')}"
        else:
            yield f"{verb} {command.word} does not take {keyword}"


def _invalid_values(command: ParsedCommand) -> Iterator[str]:
    name_rule = syntax.NAMES.get(command.kind)
    # START and STOP also take a generic name, such as TO.*.
    is_generic = command.verb in ("START", "STOP") and command.name.endswith("*")
    if name_rule and not is_generic and not _VARIABLE.search(command.name):
        yield from _invalid_value("the name", name_rule, command.name)
    allowed = syntax.parameters(command.verb, command.kind, command.subtype)
    for keyword, text in command.given:
        rule = allowed.get(keyword)
        # A template variable, such as ${NAME}, may stand for any value, so it is not checked.
        if rule is not None and not _VARIABLE.search(text or ""):
            yield from _invalid_parameter(command, keyword, rule, text)


def _invalid_parameter(
    command: ParsedCommand, keyword: str, rule: syntax.Parameter, text: str | None
) -> Iterator[str]:
    """Yield what is wrong with one keyword's value as written, which is None if it has none."""
    if text is None:
        if not rule.is_flag:
            yield f"{keyword} needs a value"
        return
    if rule.is_flag:
        yield f"{keyword} takes no value"
        return
    # Only MQ's own objects may leave such a value empty.
    if rule.needs_text and text.strip() in ("", "''") and not _is_system_object(command):
        yield f"{keyword} cannot be empty"
    before_quote, quote, _ = text.partition("'")
    # A quote within nested parentheses, as in the value NAME('a'), is not a mistake.
    if not rule.is_list and quote and "(" not in before_quote and len(LIST_ITEM.findall(text)) > 1:
        yield f"{keyword} takes one value; check its quotes"
    for item in LIST_ITEM.findall(text) if rule.is_list else [text]:
        yield from _invalid_value(keyword, rule, unquote_value(item))


def _is_system_object(command: ParsedCommand) -> bool:
    return command.name.startswith("SYSTEM.")


def _invalid_value(what: str, rule: syntax.Parameter, value: str) -> Iterator[str]:
    """Yield an error text if an MQSC value is out of range, too long or has invalid characters."""
    # The rule allows certain words, a range of numbers, or both. Otherwise the value is text, and a
    # `length` of 0 means that there is no limit.
    if rule.words or rule.numbers:
        is_in_range = _NUMBER.fullmatch(value) and int(value) in rule.numbers
        is_empty_list = rule.is_list and not value
        if not (is_in_range or value.upper() in rule.words or is_empty_list):
            span = [f"from {rule.numbers[0]} to {rule.numbers[-1]}"] if rule.numbers else []
            *others, last = [*span, *rule.words]
            allowed = f"{', '.join(others)} or {last}" if others else last
            yield f"{what} must be {allowed}"
    elif 0 < rule.length < len(value):
        yield f"{what} is longer than {rule.length} characters"
    elif rule.is_name and not _NAME.fullmatch(value):
        yield f"{what} can have only letters, digits and ./_%"


def _missing_keywords(command: ParsedCommand) -> Iterator[str]:
    verb = command.verb
    kind = command.kind
    values = command.values
    # Some kinds state their type in a keyword, as channels do in CHLTYPE.
    type_keyword = syntax.TYPE_KEYWORDS.get(kind)
    # ALTER AUTHINFO can omit its type, and `_required_keywords` covers DEFINE AUTHINFO.
    if type_keyword and verb in _DEFINING and type_keyword not in values and kind != "authinfo":
        yield f"{verb} {command.word} needs {type_keyword}"
    # A topic or subscription that is replaced keeps its topic string.
    keeps_topic = kind in ("topic", "sub") and "REPLACE" in values
    inherits = verb == "ALTER" or "LIKE" in values or keeps_topic
    # REMOVEALL removes all CHLAUTH rules of a type, so it needs nothing that identifies one.
    # MQ's own objects have blanks where others need a value, and dumps can leave those out.
    if inherits or values.get("ACTION") == "REMOVEALL" or _is_system_object(command):
        return

    rules = syntax.parameters(command.verb, command.kind, command.subtype)
    # `required_on` lists the types of object that need a keyword.
    own_types = {syntax.ALL_TYPES, command.subtype}
    needed = [[word] for word, rule in rules.items() if own_types & {*rule.required_on.split()}]
    lacking = [
        " or ".join(alternatives)
        for alternatives in [*needed, *_conditional_keywords(command)]
        if values.keys().isdisjoint(alternatives)
    ]
    if lacking:
        yield f"it needs {' and '.join(lacking)}"


def _conditional_keywords(command: ParsedCommand) -> Iterator[list[str]]:
    """Yield the keywords that a command needs in some cases, each as a list of alternatives.

    For example, DEFINE SUB needs ["TOPICSTR", "TOPICOBJ"], and ["DEST"] unless it is managed.
    """
    values = command.values
    if (command.verb, command.kind) == ("DEFINE", "sub"):
        yield ["TOPICSTR", "TOPICOBJ"]
        if values.get("DESTCLAS") != "MANAGED":
            yield ["DEST"]
    elif command.kind == "authrec":
        yield ["PRINCIPAL", "GROUP"]
        if values.get("OBJTYPE") != "QMGR":
            yield ["PROFILE"]
    # The types that end in MAP, such as ADDRESSMAP, map a connection to a user by default.
    elif command.kind == "chlauth" and command.subtype.endswith("MAP"):
        if values.get("USERSRC", "MAP") == "MAP" and values.get("ACTION") != "REMOVE":
            yield ["MCAUSER"]
    elif command.verb in ("SUSPEND", "RESUME"):
        yield ["CLUSTER", "CLUSNL", "FACILITY", "LOG"]
    elif (command.verb, command.kind) == ("RESET", "cluster"):
        yield ["QMNAME", "QMID"]


def _contradictions(command: ParsedCommand) -> Iterator[str]:
    values = command.values
    if values.get("STATUS") == "STOPPED" and (values.get("QMNAME") or values.get("CONNAME")):
        yield "with QMNAME or CONNAME, STATUS must be INACTIVE: MQ cannot stop only one partner"
    if values.get("CMDSCOPE") == "*" and values.get("QSGDISP") in ("GROUP", "SHARED"):
        yield f"CMDSCOPE(*) cannot be used with QSGDISP({values['QSGDISP']})"
    yield from _chlauth_contradictions(command)
    if command.kind == "cluster" and values.get("QMNAME") and values.get("QMID"):
        yield "QMNAME and QMID cannot both be specified"
    yield from attribute_conflicts(command.name, values)


def _chlauth_contradictions(command: ParsedCommand) -> Iterator[str]:
    values = command.values
    subtype = command.subtype
    if subtype == "BLOCKADDR" and command.name != "*":
        yield "the profile of a BLOCKADDR rule must be '*'"
    if subtype.endswith("MAP") and not values.get("ACTION", "").startswith("REMOVE"):
        source = values.get("USERSRC", "MAP")
        if values.get("MCAUSER") and source in ("CHANNEL", "NOACCESS"):
            yield "MCAUSER needs USERSRC(MAP)"
        if values.get("WARN") == "YES" and source in ("CHANNEL", "MAP"):
            yield "WARN(YES) needs USERSRC(NOACCESS)"


def attribute_conflicts(name: str, values: Mapping[str, str]) -> Iterator[str]:
    """Yield the reasons why an object cannot have these attributes together.

    `name` is the object's name, and `values` are its unquoted attributes by keyword.
    """
    for pair in syntax.EXCLUSIVE:
        if all(map(values.get, pair)):
            yield f"an object cannot have both {' and '.join(pair)}; set one of them to ' '"
    # `CANNOT_NAME` has a pattern of the objects that each of these attributes must not refer to.
    for keyword, names in syntax.CANNOT_NAME.items():
        if names.fullmatch(values.get(keyword, "")):
            yield f"{keyword} cannot be {values[keyword]}"
    is_clustered = values.get("CLUSTER") or values.get("CLUSNL")
    if is_clustered and values.get("USAGE") == "XMITQ":
        yield "a transmission queue cannot be shared in a cluster"
    if is_clustered and _NEVER_CLUSTERED.fullmatch(name):
        yield f"{name} cannot be shared in a cluster"
    if values.get("CLCHNAME") and values.get("USAGE") == "NORMAL":
        yield "CLCHNAME needs USAGE(XMITQ)"
    if values.get("STREAMQ") and values.get("USAGE") == "XMITQ":
        yield "a transmission queue cannot have a STREAMQ"
