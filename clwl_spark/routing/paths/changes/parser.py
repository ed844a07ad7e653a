"""Parse a change: an MQSC command or an operator's action, and the queue manager that it is for.

ALTER CHANNEL(TO.QM3) CLWLWGHT(80)      ON QM3 is implied if only QM3 defines the channel
DELETE QLOCAL(ORDERS) ON QM1
SUSPEND QMGR(QM4) CLUSTER(A)            on QM4
STOP CHANNEL(TO.QM2) ON QM1             QM1's CLUSSDR; without ON, that of every sender
ENDMQM QM2                              the queue manager is down; STRMQM is the reverse
STOP CONSUMERS(ORDERS) AMQSCLM ON QM2   not MQSC: the applications stop reading the queue
"""

import difflib
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from clwl_spark.errors import InputError
from clwl_spark.mq import syntax
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.read.keywords import DEFINED, MQ_SYNTAX, OBJECTS, VERBS
from clwl_spark.mq.read.mqsc import (
    Command,
    changes_definitions,
    parse_command,
    verb_and_object_type,
)
from clwl_spark.mq.read.records import StatementError
from clwl_spark.mq.read.strict import rejection_reason
from clwl_spark.mq.syntax import unquote_value
from clwl_spark.mq.text.cleaning import clean

EVERYWHERE: Final = "*"
_NAME: Final = r"(?:'[^']*'|[\w./%]+)"
_ON: Final = re.compile(rf"\s+ON\s+(?:QMGR\s*)?\(?\s*({_NAME}|\*)\s*\)?\s*;?\s*$", re.IGNORECASE)
_CHANNEL: Final = re.compile(
    rf"(STOP|START|STA)\s+(?:CHANNEL|CHL)\s*\(\s*({_NAME})\s*\)((?:\s*\w+(?:\s*\((?:[^()]|\([^()]*\))*\))?)*)\s*;?\s*$",
    re.IGNORECASE,
)
_CONSUMERS: Final = re.compile(
    rf"(STOP|START)\s+CONSUMERS\s*\(\s*({_NAME})\s*\)\s*(.*?)\s*;?", re.IGNORECASE
)
_END_OR_START_QMGR: Final = re.compile(
    rf"(?:(?:END|STR)MQM(?:\s+-\w+)*|(?:STOP|START)\s+QMGR)\s*\(?\s*({_NAME})\s*\)?\s*;?\s*$",
    re.IGNORECASE,
)
_MEMBERSHIP: Final = re.compile(
    rf"(SUSPEND|RESUME)\s+QMGR\s*\(\s*({_NAME})\s*\)\s*(.*)$", re.IGNORECASE | re.DOTALL
)
_STOPPED_AS: Final = re.compile(r"STATUS\s*\(\s*(\w+)\s*\)", re.IGNORECASE)
_ONE_PARTNER: Final = re.compile(r"\b(?:QMNAME|CONNAME)\s*\(", re.IGNORECASE)
_TO: Final = re.compile(rf"QMNAME\s*\(\s*({_NAME})\s*\)", re.IGNORECASE)
_CHANNEL_KEYWORDS: Final = syntax.keywords("channel", "START STOP")
_COMMAND_STARTS: Final = (
    *(f"{verb} {word}" for verb in ("ALTER", "DEFINE", "DELETE") for word in sorted(OBJECTS)),
    "SUSPEND QMGR",
    "RESUME QMGR",
    "STOP CHANNEL",
    "START CHANNEL",
    "STOP CONSUMERS",
    "START CONSUMERS",
    "ENDMQM",
    "STRMQM",
)
_EXAMPLES: Final = (
    "Use an MQSC command and its queue manager, as in ALTER CHANNEL(TO.QM3) CLWLWGHT(80) ON QM3, "
    "STOP CHANNEL(TO.QM2) ON QM1, SUSPEND QMGR(QM4) CLUSTER(A), ENDMQM QM2"
)


class UnknownChangeError(InputError):
    """The text of a change cannot be parsed."""


@dataclass(frozen=True, slots=True)
class DefinitionChange:
    """A command that changes definitions; `on` is its queue manager, '' = its object's owner.

    In every kind of change, `words` is the user's text without passwords, for error messages.
    """

    words: str
    text: str
    command: Command
    on: str


@dataclass(frozen=True, slots=True)
class ChannelCommand:
    """A STOP or START CHANNEL on queue manager `on`, towards `to`; '' = all of them."""

    words: str
    channel: str
    status: str
    on: str
    to: str


@dataclass(frozen=True, slots=True)
class QmgrDown:
    words: str
    qmgr: str


@dataclass(frozen=True, slots=True)
class QmgrUp:
    """A queue manager that starts, so that the channels which retry can connect to it."""

    words: str
    qmgr: str


@dataclass(frozen=True, slots=True)
class ConsumerChange:
    """The applications that read a queue stop or start; `on` is as in `DefinitionChange`.

    `is_monitored` means that IBM's AMQSCLM sample watches the queue on all its hosts.
    """

    words: str
    queue: str
    is_read: bool
    is_monitored: bool
    on: str


@dataclass(frozen=True, slots=True)
class OtherCommand:
    """Any other MQSC command, such as SET AUTHREC or STOP LISTENER. It must name `on`."""

    words: str
    text: str
    on: str


Change = DefinitionChange | ChannelCommand | QmgrDown | QmgrUp | ConsumerChange | OtherCommand


def parse_change(words: str) -> Change:
    """Parse one what-if change: an MQSC command or an action such as ENDMQM, with optional ON.

    Raises:
        UnknownChangeError: it is not a supported change. The message suggests similar ones.
    """
    text = " ".join(clean(words, MQ_SYNTAX).splitlines()).strip()
    on = ""
    if match := _ON.search(text):
        text = text[: match.start()]
        on = unquote_value(match[1])
    words = without_passwords(words)  # From here on, this text is only quoted in errors.
    if match := _END_OR_START_QMGR.fullmatch(text):
        qmgr = unquote_value(match[1])
        if on not in ("", qmgr):
            raise UnknownChangeError(
                f"'{words}' is for queue manager {qmgr}, but ON names {on}: remove the ON clause"
            )
        is_start = text.upper().startswith(("STRMQM", "START"))
        return QmgrUp(words, qmgr) if is_start else QmgrDown(words, qmgr)
    if match := _CHANNEL.fullmatch(text):
        return _parse_channel_command(words, match, on)
    if match := _CONSUMERS.fullmatch(text):
        return _parse_consumer_change(words, match, on)
    if match := _MEMBERSHIP.fullmatch(text):
        verb, quoted_qmgr, parameters = match.groups()
        qmgr = unquote_value(quoted_qmgr)
        if on not in ("", qmgr):
            raise UnknownChangeError(
                f"'{words}' names two queue managers, {qmgr} and {on}: specify only one"
            )
        # In MQSC, the command has no name: it applies to the queue manager that runs it.
        return _parse_mqsc_change(words, f"{verb} QMGR {parameters}", on=qmgr)
    return _parse_mqsc_change(words, text, on)


def _parse_mqsc_change(words: str, text: str, on: str) -> DefinitionChange | OtherCommand:
    try:
        if not changes_definitions(text):
            verb, _ = verb_and_object_type(text)
            if verb not in ("", "DIS", "DISPLAY", "PING", "PIN"):
                return OtherCommand(words, text, on)
            raise UnknownChangeError(
                f"'{words}' is not a supported change{_suggest_command(text) or '.'} {_EXAMPLES}"
            )
        command = parse_command(text)
    except StatementError as error:
        raise UnknownChangeError(
            f"'{words}': {error}{_suggest_attribute(without_passwords(text))}"
        ) from error
    has_cluster = command.attributes.get("CLUSTER") or command.attributes.get("CLUSNL")
    if command.verb in ("SUSPEND", "RESUME") and not has_cluster:
        raise UnknownChangeError(
            f"'{words}' does not name a cluster, which MQ requires. Add CLUSTER(name)"
        )
    return DefinitionChange(words, text, command, on)


def _parse_consumer_change(words: str, match: re.Match[str], on: str) -> ConsumerChange:
    verb, quoted_queue, option = match.groups()
    verb = verb.upper()
    if option.upper() not in ("", "AMQSCLM"):
        raise UnknownChangeError(
            f"'{words}': {verb} CONSUMERS has no parameter {option}. Its only option is AMQSCLM, "
            f"as in {verb} CONSUMERS(ORDERS) AMQSCLM ON QM1"
        )
    queue = unquote_value(quoted_queue)
    return ConsumerChange(words, queue, is_read=verb == "START", is_monitored=bool(option), on=on)


def _parse_channel_command(words: str, match: re.Match[str], on: str) -> ChannelCommand:
    verb, quoted_channel, parameters = match.groups()
    verb = verb.upper()
    # A value is in brackets, and can have a pair of its own, as in CONNAME('host(1414)').
    without_values = re.sub(r"\((?:[^()]|\([^()]*\))*\)", " ", parameters)
    keywords = {keyword.upper() for keyword in re.findall(r"\w+", without_values)}
    if unknown := min(keywords - _CHANNEL_KEYWORDS, default=""):
        hint = _suggest_similar(unknown, sorted(_CHANNEL_KEYWORDS))
        raise UnknownChangeError(f"'{words}': {verb} CHANNEL has no parameter {unknown}{hint}")
    status = "RUNNING"
    if verb == "STOP":
        if reason := rejection_reason(match[0]):
            raise UnknownChangeError(f"'{words}': {reason}")
        # MQ's default is INACTIVE if QMNAME or CONNAME selects some instances.
        status = "INACTIVE" if _ONE_PARTNER.search(parameters) else "STOPPED"
        if stated := _STOPPED_AS.search(parameters):
            status = stated[1].upper()
    partner = _TO.search(parameters)
    return ChannelCommand(
        words,
        channel=unquote_value(quoted_channel),
        status=status,
        on="" if on == EVERYWHERE else on,
        to=unquote_value(partner[1]) if partner else "",
    )


def _suggest_command(text: str) -> str:
    verb_and_type = " ".join(re.findall(r"\w+", text.upper())[:2])
    return _suggest_similar(verb_and_type, _COMMAND_STARTS)


def _suggest_attribute(text: str) -> str:
    start = re.match(r"\s*(\w+)\s+(\w+)", text)
    if not start or start[1].upper() not in VERBS or start[2].upper() not in OBJECTS:
        return _suggest_command(text)
    allowed = sorted(DEFINED[OBJECTS[start[2].upper()]])
    # The first keyword with a value is the object type.
    attributes = re.findall(r"([A-Za-z]\w*)\s*\(", text)[1:]
    unknown = [keyword.upper() for keyword in attributes if keyword.upper() not in allowed]
    return _suggest_similar(unknown[0], allowed) if unknown else ""


def _suggest_similar(word: str, choices: Sequence[str]) -> str:
    near = difflib.get_close_matches(word, choices, n=3, cutoff=0.5)
    return f"; did you mean {' or '.join(near)}?" if near else ""
