"""Build the MQSC commands that clwl prints, and warn about those that can do damage.

Each builder returns one line. Pass names and values as MQ stores them, without quotes. `script`
lays commands out for a file, and `with_warning` prepares one for a sentence.

Source: IBM, "MQSC command syntax" and "Building command scripts".
"""

import re
import textwrap
from collections.abc import Iterable, Iterator
from typing import Final

from clwl_spark.mq.passwords import MASK, without_passwords
from clwl_spark.mq.syntax import QUOTED, quote_name, quote_value
from clwl_spark.rows import without_nulls

LINE_LENGTH: Final = 72
"""z/OS ignores everything after this column."""

_INDENT: Final = "   "
_GENERIC: Final = re.compile(r"[A-Z0-9._/%]*\*")
_PARAMETER: Final = re.compile(rf"(?>(?:{QUOTED}|\S)+)")
_MISREAD_LINE: Final = re.compile(r"[\s*]|DEF|ALT|DEL", re.IGNORECASE)
"""Starts of a continuation line that would be trimmed, or read as a comment or a new command."""

_KEEPS_BLANKS: Final = ("TOPICSTR", "SELECTOR", "USERDATA")
"""Variable-length strings, in which ' ' is a blank and not the empty string."""

_RISKS: Final = {
    r"DEF(INE)? .*\bREPLACE\b": "REPLACE resets every attribute that the command omits",
    r"CLEAR Q|DELETE .*\bPURGE\b": "this discards the messages on the queue",
    r"DELETE (QLOCAL|QL)\b": "MQ rejects this while the queue is open or has messages, and "
    "messages on their way to it become undeliverable",
    r"DELETE Q": "messages already on their way to this queue become undeliverable",
    r"DELETE (CHANNEL|CHL)\b": "messages that wait for this channel can be stranded",
    r"DELETE SUB\b": "the subscriber stops receiving publications, and unread ones can be lost",
    r"DELETE AUTHREC|SET AUTHREC .*AUTHRMV": "applications that need this authority will fail",
    r"DELETE TOPIC\b": "subscribers on other queue managers can stop receiving publications",
    r"RESOLVE ": "the wrong ACTION loses or duplicates the in-doubt batch, so compare both ends",
    r"RESET (CHANNEL|CHL)\b": "a sequence error can mean that messages were lost or duplicated",
    r"RESET CLUSTER\b": "messages that wait for the removed queue manager can be stranded",
    r"REFRESH CLUSTER\b": "puts can fail until the cluster cache is rebuilt",
    r"(STOP|SUSPEND) .*\bMODE\((FORCE|TERMINATE)\)": "a forced stop can leave a batch in doubt",
    r"ALT(ER)? .*\bUSAGE\(.*\bFORCE\b": "empty the queue first, because messages on a transmission "
    "queue have another format",
    r"ALT(ER)? .*\bFORCE\b": "applications that have the queue open must open it again",
    r"ALT(ER)? .*\bSTRMQOS\(BESTEF\)": "copies for the streaming queue can be lost",
}
_UNNAMED: Final = ("QMGR", "AUTHREC", "ENTAUTH", "QMSTATUS", "CHINIT", "SECURITY")


def parameter(keyword: str, value: object) -> str:
    """Return `KEYWORD(value)`, quoted where MQ would otherwise change the value.

    A Boolean is ENABLED or DISABLED, a list or tuple is a list of names, and "" is blank. `...` is
    a value that the user must supply: it is written as `<keyword>`, which is not a valid name.
    """
    if value is ...:
        return f"{keyword}(<{keyword.lower()}>)"
    if isinstance(value, list | tuple):
        return f"{keyword}({','.join(map(quote_name, value or ['']))})"
    return stored_parameter(
        keyword, quote_name(value) if isinstance(value, str) else quote_value(value)
    )


def stored_parameter(keyword: str, value: str | bool) -> str:  # noqa: FBT001
    """Return `KEYWORD(value)` for a value in MQSC syntax, or a flag like NOSHARE for a Boolean."""
    if isinstance(value, bool):
        return keyword if value else f"NO{keyword}"
    if keyword in _KEEPS_BLANKS and value == "' '":
        value = "''"
    return f"{keyword}({' '.join(value.splitlines())})"


def command(verb: str, object_type: str, name: object, *flags: str, **attributes: object) -> str:
    """Build an MQSC command on one line.

    `name` is None for QMGR and AUTHREC. `flags` are finished parameters, such as REPLACE.
    `attributes` are values by keyword, as `parameter` takes them; None is left out. A missing
    name, or a channel without CHLTYPE, raises `ValueError`.
    """
    if not name and object_type not in _UNNAMED:
        raise ValueError(f"{verb} {object_type} needs a name")
    if object_type == "CHANNEL" and verb in ("DEFINE", "ALTER"):
        if not attributes.get("CHLTYPE"):
            raise ValueError(f"{verb} CHANNEL needs CHLTYPE")
        attributes = {"CHLTYPE": None, **attributes}  # MQ requires it right after the name.
    parameters = (parameter(key, value) for key, value in without_nulls(attributes).items())
    subject = parameter(object_type, name) if name else object_type
    return " ".join([verb, subject, *parameters, *flags])


def define(object_type: str, name: str, *flags: str, **attributes: object) -> str:
    return command("DEFINE", object_type, name, *flags, **attributes)


def alter(object_type: str, name: str | None = None, /, **attributes: object) -> str:
    return command("ALTER", object_type, name, **attributes)


def display(object_type: str, name: str | None = None, *keywords: str, **filters: object) -> str:
    """Return the text of an MQSC DISPLAY command. A generic name such as APP.* is not quoted."""
    text = command("DISPLAY", object_type, name, *keywords, **filters)
    return text.replace(quote_value(name), name, 1) if name and _GENERIC.fullmatch(name) else text


def start_channel(channel: str, *, is_shared: bool = False) -> str:
    return command("START", "CHANNEL", channel, CHLDISP="SHARED" if is_shared else None)


def stop_channel(channel: str, *, to: str = "", status: str = "STOPPED") -> str:
    """Build a STOP CHANNEL command. For one partner, `to`, MQ allows only STATUS(INACTIVE)."""
    stated = None if to or status == "STOPPED" else status
    return command("STOP", "CHANNEL", channel, QMNAME=to or None, STATUS=stated)


def suspend(cluster: str) -> str:
    return command("SUSPEND", "QMGR", None, CLUSTER=cluster or ...)


def resume(cluster: str) -> str:
    return command("RESUME", "QMGR", None, CLUSTER=cluster or ...)


def warning(text: str) -> str:
    """Return how an MQSC command can lose messages or reset attributes, or "" if it cannot."""
    bare = " ".join(re.sub(QUOTED, "", text).upper().split())
    bare = re.sub(r" ?([()]) ?", r"\1", bare)
    bare = re.sub(r"(?<!MODE)(?<!STRMQOS)\([^()]*\)", "()", bare)  # A name can be PURGE or FORCE.
    return next((risk for pattern, risk in _RISKS.items() if re.match(pattern, bare)), "")


def with_warning(text: str) -> str:
    """Return an MQSC command, followed by a warning in parentheses if it can do damage."""
    return f"{text} (warning: {risk})" if (risk := warning(text)) else text


def comment(text: str) -> str:
    return "\n".join(f"* {line}" for line in textwrap.wrap(text, LINE_LENGTH - 2))


def script(commands: Iterable[str]) -> str:
    """Lay out commands for runmqsc or CSQUTIL, with warnings as comments and without secrets.

    An item that starts with an asterisk is a comment.
    """
    lines: list[str] = []
    for text in commands:
        if text.startswith("*"):
            lines += (comment(line.removeprefix("*").strip()) for line in text.splitlines())
            continue
        if risk := warning(text):
            lines.append(comment(f"Warning: {risk}."))
        masked = without_passwords(text)
        if masked != text or f"({MASK})" in text:
            lines.append(comment("A secret was left out. Replace *** with its value."))
        lines.append(wrap_command(masked))
    return "\n".join(lines)


def wrap_command(text: str) -> str:
    """Wrap an MQSC command to z/OS's 72 columns, with continuation characters."""
    if len(text) <= LINE_LENGTH:
        return text
    lines: list[str] = []
    line, *parameters = _PARAMETER.findall(text)
    for word in parameters:
        if len(f"{line} {word} +") <= LINE_LENGTH:
            line += f" {word}"
        else:
            *full, line = f"{line} +", *_split_parameter(word)
            lines += full
    return "\n".join([*lines, line])


def _split_parameter(word: str) -> Iterator[str]:
    """Yield a long MQSC parameter as continued lines. The last leaves room for " +"."""
    width, indent = LINE_LENGTH - len(_INDENT) - 2, _INDENT
    while len(word) > width:
        cut = next((x for x in range(width, 0, -1) if not _MISREAD_LINE.match(word, x)), width)
        # After a plus sign, MQ skips the next line's leading blanks. After a minus, it keeps them.
        keeps_blanks = word[cut].isspace()
        yield f"{indent}{word[:cut]}{'-' if keeps_blanks else '+'}"
        word, indent = word[cut:], "" if keeps_blanks else _INDENT
    yield indent + word
