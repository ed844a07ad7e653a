"""The meaning of message IDs and reason codes, read from `catalog.yml`."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any, Final, NamedTuple

from clwl_spark.errors import UsageError
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.text.parsers import load_yaml

_VALUE: Final = re.compile(r"\{(\w+)\}")
COMMAND_REPLIES: Final = ("AMQ81", "AMQ84", "CSQM090", "CSQ9", "CSQU")
_OPTIONAL: Final = re.compile(r"\[([^\]]*)\]")


@dataclass(frozen=True, slots=True, eq=False)
class Meaning:
    """What a group of message IDs means. `catalog.yml` describes the fields."""

    kind: str
    ids: Sequence[str] = ()
    role: str = "failure"
    inserts: Sequence[str] = ()
    quoted: Sequence[str] = ("channel",)
    numbers: Sequence[str] = ()
    object: str = ""
    summary: str = ""
    fix: str = ""
    confirm: str = "DISPLAY CHSTATUS({CHANNEL})"


UNKNOWN: Final = Meaning(
    "unknown-message",
    role="unknown",
    quoted=(),
    summary=(
        "{qmgr} logged {id}[ for channel {channel}][ with {reason}], "
        "which clwl does not interpret.[ {text}]"
    ),
    fix="Look up {id} with mqrc or in IBM's documentation.",
)


class ReasonCode(NamedTuple):
    """A reason or feedback code. `fix` is a template for `fill_template`."""

    code: int
    name: str = ""
    meaning: str = ""
    fix: str = "Look up the reason code with mqrc."
    confirm: str = ""

    def __str__(self) -> str:
        return f"{self.code} {self.name} ({self.meaning})" if self.name else f"reason {self.code}"


class ClientCause(NamedTuple):
    """An error that is nested in a client's exception. `catalog.yml` describes the fields."""

    sign: str = ""
    meaning: str = ""
    fix: str = ""


@cache
def _load_catalog() -> dict[str, Any]:
    text = (files(__package__) / "catalog.yml").read_text(encoding="utf-8")
    return dict(load_yaml(text, trusted=True)[1])


@cache
def _meanings_by_id() -> dict[str, Meaning]:
    meanings: dict[str, Meaning] = {}
    for kind, fields in _load_catalog()["messages"].items():
        meaning = Meaning(kind, **fields)
        meanings |= dict.fromkeys(meaning.ids, meaning)
    return meanings


@cache
def message_meaning(message_id: str) -> Meaning | None:
    """Return the meaning of an MQ message ID such as AMQ9202E; None if delivery is unaffected."""
    if meaning := _meanings_by_id().get(message_id[:7]):
        return None if meaning.role == "routine" else meaning
    if message_id.startswith(COMMAND_REPLIES):
        return None
    # Old logs have no severity letter. AMQ9 is the range of channels and clusters.
    severity = message_id[7:] or ("E" if message_id.startswith("AMQ9") else "I")
    return UNKNOWN if severity in "EST" else None


def reason_code(code: int) -> ReasonCode:
    """Look up a reason or feedback code, with its meaning and fix if the catalog has them."""
    return ReasonCode(code, *_load_catalog()["reasons"].get(code, ()))


def searchable_codes() -> dict[str, str]:
    """Map each known MQ reason code and message ID to the text that a search matches it by.

    That is the code itself, followed by its name if it is a reason code.
    """
    reasons = {str(x): f"{x} {name}" for x, (name, *_) in _load_catalog()["reasons"].items()}
    return reasons | {x: x for x in _meanings_by_id()}


def reason_by_name(text: str) -> int:
    """Return the reason code for a name, with or without its MQRC prefix; 0 = unknown."""
    reasons = _load_catalog()["reasons"].items()
    return next((x for x, (name, *_) in reasons if text in (name, name.partition("_")[2])), 0)


def client_cause(key: str) -> ClientCause:
    """Look up the meaning and fix of a cause nested in an MQ client exception; blank if unknown."""
    return ClientCause(**_load_catalog()["client_causes"].get(key, {}))


def client_cause_in(text: str, reason: int) -> str:
    """Return the catalog key of the cause in a stack trace of a failed MQ connection, or ''."""
    catalog = _load_catalog()
    causes = catalog["client_causes"] if reason in catalog["connection_reasons"] else {}
    return next((key for key, cause in causes.items() if re.search(cause["sign"], text)), "")


def parse_reason(reason: str | int) -> int:
    """Convert 2085, MQRC_UNKNOWN_OBJECT_NAME or UNKNOWN_OBJECT_NAME to a number."""
    text = str(reason).strip().upper()
    if re.fullmatch(r"[1-9][0-9]{2,3}", text):
        return int(text)
    if code := reason_by_name(text):
        return code
    raise UsageError(f"{reason!r} is not a known reason code. Specify its number, such as 2085")


def errno_text(number: int) -> str:
    texts = [text for text, numbers in _load_catalog()["errnos"].items() if number in numbers]
    return f"{texts[0]} (error {number})" if texts else f"error {number}"


def fill_template(template: str, values: Mapping[str, str]) -> str:
    """Fill in an MQ error explanation's {name} fields; drop [optional text] that lacks a value."""

    def optional(part: re.Match[str]) -> str:
        return part[1] if all(values.get(x.lower()) for x in _VALUE.findall(part[1])) else ""

    def value(field: re.Match[str]) -> str:
        found = values.get(field[1].lower())
        if field[1].isupper():
            return quote_name(found) if found else f"<{field[1].lower()}>"
        return found or ("the queue manager" if field[1] == "qmgr" else "(not named)")

    text = _VALUE.sub(value, _OPTIONAL.sub(optional, template))
    text = text.replace("Channel (not named)", "A channel")
    return f"T{text[1:]}" if text.startswith("the ") else text
