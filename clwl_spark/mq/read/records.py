"""The records that the parsers exchange: events, definitions, rows and rejects.

Treat all of them as immutable. Those that exist once per object are not declared frozen, because
frozen instances take several times as long to create and to pickle.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple, TypeVar

from clwl_spark.errors import InputError
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.rows import without_nulls

Attributes = dict[str, str]
"""MQSC keyword in upper case -> value; a blank value is ''."""

Key = tuple[str, str]
"""Kind and name of an object."""

MAX_REJECT_TEXT = 200


def hash_of_record(text: str) -> str:
    """Return the SHA-256 of a rejected record's start, to keep instead of text that is not MQ's."""
    return hashlib.sha256(text[:MAX_REJECT_TEXT].encode(errors="replace")).hexdigest()


BESIDE = "BESIDE"
"""In a comment that `clwl export` writes before a DEFINE: the object has other DEFINEs too."""

GROUP_MEMBER = "member"
"""Kind of a displayed object that is a line of DISPLAY GROUP: QMNAME and QSGNAME of a member."""

PARTIAL = "PARTIAL"
"""In a comment in the ALTER QMGR that `clwl export` writes: not all queues are known."""

UNIFORM = "UNIFORMCL"
"""In a comment in the ALTER QMGR that `clwl export` writes: the uniform cluster from qm.ini."""

UNKNOWN_ATTRIBUTE = "is not an attribute that clwl knows; it is ignored and the rest is used"
"""`PassedOver.why` of a warning about an attribute, which may be from a newer release of MQ."""

NOTHING_FOUND = "DISPLAY that found nothing"
"""`SkippedOutput.what` of an empty answer."""

FILTERED = ", filtered"
"""In the source of a row from a DISPLAY that may have left out other instances of the object."""
BY_NAME = ", by name"
"""Likewise, for a DISPLAY CLUSQMGR of some queue managers. The lesser mark leaves out less."""

IN_PART = "; the rest of the object is used"
"""The end of a reject's reason, if only part of the object is rejected."""


def format_attributes(attributes: Attributes) -> str:
    """Format attributes as DISPLAY prints them: KEYWORD(value), separated by blanks."""
    return " ".join(f"{key}({value})" for key, value in attributes.items())


class StatementError(InputError):
    """A command or a displayed object cannot be used. It becomes a `Reject`."""


DISPUTED_STATUS: Final = "disputed status"
UNDATED_DUMP: Final = "undated dump"
DISPUTES: Final = (DISPUTED_STATUS, UNDATED_DUMP)
"""The texts of the rejects that leave two readings of a capture, and so put it in doubt."""


@dataclass(frozen=True, slots=True)
class Reject:
    """A statement or record that could not be used, with its location and the reason."""

    file: str
    line: int
    text: str
    reason: str

    def __post_init__(self) -> None:
        """Mask passwords, because rejects are printed and stored in the lake."""
        object.__setattr__(self, "text", without_passwords(self.text))
        object.__setattr__(self, "reason", without_passwords(self.reason))


@dataclass(frozen=True, slots=True)
class PassedOver:
    """A file or a command that was skipped, and why.

    `line` and `text` are those of the first such command; line 0 = the whole file.
    """

    file: str
    why: str
    line: int = 0
    text: str = ""


@dataclass(frozen=True, slots=True)
class SessionStart:
    """The start of a queue manager's dump, runmqsc session or here-document."""

    line: int
    qmgr: str
    origin: str
    terminator: str = ""


@dataclass(frozen=True, slots=True)
class QmgrHint:
    """A queue manager named in a shell command or prompt. It counts if nothing else names one."""

    line: int
    qmgr: str
    text: str = ""


@dataclass(frozen=True, slots=True)
class SessionEnd:
    """A runmqsc session ends at this line."""

    line: int


@dataclass(frozen=True, slots=True)
class CommandFailure:
    """MQ's message that the preceding command failed.

    `reason` is the reason code in a reply of the REST API, -1 for an HTTP error, else 0.
    """

    line: int
    text: str = field(default="", compare=False)
    reason: int = 0


@dataclass(frozen=True, slots=True)
class RefusedDisplay:
    """A DISPLAY that MQ did not answer; `table` is where its rows would be, '' if unknown."""

    line: int
    table: str


@dataclass(frozen=True, slots=True)
class Captured:
    """MQ listed all objects of a subject (see `captures`), or failed to."""

    line: int
    subject: str
    whole: bool


@dataclass(slots=True)
class ScriptCommand:
    """One MQSC command with its lines joined. `notes` are the attributes in its comment lines.

    `number` is the one that runmqsc echoed before it; 0 = not an echo. `cut` = it is incomplete.
    """

    line: int
    text: str
    verb: str
    number: int = 0
    notes: Attributes = field(default_factory=dict)
    cut: bool = False


@dataclass(slots=True)
class DisplayObject:
    """One object in the output of a DISPLAY command.

    Attributes:
        system: the command prefix of a z/OS message.
        asked: the line of the DISPLAY, if it listed all visible objects of this kind; else 0.
        unread: a line of the output that could not be parsed. The object then has no attributes.
        filtered: `FILTERED`, `BY_NAME` or ''.
    """

    line: int
    kind: str
    attributes: Attributes
    system: str = ""
    asked: int = 0
    unread: str = ""
    filtered: str = ""


@dataclass(frozen=True, slots=True)
class OtherLine:
    """A line that is neither a command nor output of one."""

    line: int
    text: str


@dataclass(frozen=True, slots=True)
class UnreadableText:
    """Text that was meant as MQ input or output, but cannot be parsed."""

    line: int
    text: str
    reason: str


@dataclass(frozen=True, slots=True)
class EmbeddedOutput:
    """runmqsc output inside a REST response. It is parsed like any other."""

    line: int
    text: str


@dataclass(frozen=True, slots=True)
class SkippedOutput:
    """MQ output that gives no row, with a description of it."""

    line: int
    what: str


Event = (
    SessionStart
    | QmgrHint
    | SessionEnd
    | CommandFailure
    | RefusedDisplay
    | Captured
    | ScriptCommand
    | DisplayObject
    | OtherLine
    | UnreadableText
    | EmbeddedOutput
    | SkippedOutput
)


_Event = TypeVar("_Event", bound=Event)


def of_type(events: Iterable[Event], event_type: type[_Event]) -> list[_Event]:
    return [event for event in events if isinstance(event, event_type)]


def has_event(events: Iterable[Event], *event_types: type[Event]) -> bool:
    return any(isinstance(event, event_types) for event in events)


@dataclass(slots=True)
class Definition:
    """An object of one queue manager, after a file's commands have been applied.

    Attributes:
        subtype: QLOCAL, QALIAS, ...; a channel's CHLTYPE; '' for other kinds.
        shown: it comes from DISPLAY output, so an absent attribute is unknown and not the default.
        implied: MQ creates it, and the file only alters it. Only queues and the base topic of
            these give a row.
        starts_as: the SYSTEM object that supplies its other attributes, if this file does not
            define that object fully; else ''.
        replaces: its DEFINE has REPLACE.
    """

    kind: str
    subtype: str
    name: str
    attributes: Attributes
    line: int
    shown: bool = False
    implied: bool = False
    starts_as: str = ""
    replaces: bool = False

    @property
    def is_change(self) -> bool:
        """Whether it is a script's ALTER QMGR, which states only the attributes that it changes."""
        return self.kind == "qmgr" and not self.shown and "ALTDATE" not in self.attributes


class AuthorityKey(NamedTuple):
    """The key of an authority record. The fields are named after its columns."""

    profile: str
    objtype: str
    entity_type: str
    entity: str


@dataclass(frozen=True, slots=True)
class AuthorityChange:
    """A change to one authority record.

    Attributes:
        whole: `added` replaces all of the record's authorities.
        gone: the record is deleted. With a blank entity, all records of the profile are.
    """

    line: int
    key: AuthorityKey
    added: frozenset[str] = frozenset()
    removed: frozenset[str] = frozenset()
    whole: bool = False
    gone: bool = False


class RuleChange(NamedTuple):
    """One SET CHLAUTH, or a displayed rule. `values` are in MQSC syntax, without defaults."""

    line: int
    action: str
    type: str
    values: Attributes


@dataclass(frozen=True, slots=True)
class FileState:
    """The objects, status and commands that one file has for one queue manager.

    Attributes:
        objects: (kind, name) -> definition, in the order of definition.
        views: displayed cluster objects and status, as this queue manager sees them.
        suspensions: ("CLUSTER" or "CLUSNL", name) -> (suspended, line), in command order.
        open: deferred commands, for objects that only another file may define.
        pending: objects that a deferred command defines. Commands for them are deferred too.
        unread: the kinds of displayed objects of which at least one was rejected.
        rules: changes to CHLAUTH rules, in order.
        actions: REFRESH and RESET commands, in order.
        listed: the queue types that a DISPLAY asked for without a filter.
        refused: table -> line of a DISPLAY of it that MQ refused.
        unknown: attribute that is not in `keywords` -> its first line.
        captured: subject -> the latest result of listing it.
        cluster_topics: (cluster, topic object) -> topic string, from other queue managers.
    """

    qmgr: str
    source: str
    objects: dict[Key, Definition] = field(default_factory=dict)
    views: list[DisplayObject] = field(default_factory=list)
    suspensions: dict[Key, tuple[bool, int]] = field(default_factory=dict)
    rejects: list[Reject] = field(default_factory=list)
    open: list[ScriptCommand] = field(default_factory=list)
    pending: set[Key] = field(default_factory=set)
    unread: set[str] = field(default_factory=set)
    authorities: list[AuthorityChange] = field(default_factory=list)
    rules: list[RuleChange] = field(default_factory=list)
    actions: list[ScriptCommand] = field(default_factory=list)
    listed: set[str] = field(default_factory=set)
    refused: dict[str, int] = field(default_factory=dict)
    unknown: dict[str, int] = field(default_factory=dict)
    captured: dict[str, Captured] = field(default_factory=dict)
    cluster_topics: dict[Key, str] = field(default_factory=dict)


def files_with(states: Iterable[FileState], key: Key) -> list[FileState]:
    """Return the files that have an object, in order."""
    return [state for state in states if key in state.objects]


def all_definitions(states: Iterable[FileState]) -> list[Definition]:
    return [definition for state in states for definition in state.objects.values()]


def definitions_of(states: Iterable[FileState], kind: str) -> list[Definition]:
    return [definition for definition in all_definitions(states) if definition.kind == kind]


def with_subtype(definitions: Iterable[Definition], *subtypes: str) -> list[Definition]:
    return [definition for definition in definitions if definition.subtype in subtypes]


def with_attribute(definitions: Iterable[Definition], keyword: str) -> list[Definition]:
    """Select the definitions in which an attribute is not blank."""
    return [definition for definition in definitions if definition.attributes.get(keyword)]


def by_name(definitions: Iterable[Definition]) -> dict[str, Definition]:
    """Index definitions by their names. Of several with one name, the last counts."""
    return {definition.name: definition for definition in definitions}


@dataclass(slots=True)
class SourcedRow:
    """A table row with its origin, before the rows of all files are merged.

    Attributes:
        stamp: "date time" of the object's last change; '' = not stated.
        partial: a null in `values` is unknown, and not MQ's default.
        shown: the columns that the file states. If set, it overrides `partial`.
        filtered: as in `DisplayObject`.
    """

    table: str
    values: dict[str, object]
    file: str
    line: int
    stamp: str = ""
    partial: bool = False
    shown: frozenset[str] | None = None
    filtered: str = ""

    def knows(self, column: str) -> bool:
        columns = self.known()
        return columns is None or column in columns

    def known(self) -> frozenset[str] | None:
        """Return the columns whose values the row's source file states; None = all."""
        if self.shown is not None or not self.partial:
            return self.shown
        # A partial row without a list of its columns states those that are not null.
        return frozenset(without_nulls(self.values))
