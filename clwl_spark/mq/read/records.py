"""The records that reading passes on: what a text holds, what it gives, what is refused.

Treat all of them as immutable. Those that exist once per object are not declared frozen, because
frozen instances take several times as long to create and to pickle.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from clwl_spark.errors import InputError
from clwl_spark.mq.passwords import without_passwords

Attributes = dict[str, str]
"""MQSC keyword in upper case -> value; a blank value is ''."""

Key = tuple[str, str]
"""Kind and name of an object."""

SHOWN_TEXT = 200


BESIDE = "BESIDE"
"""In a comment before a DEFINE that `clwl export` writes: it stands beside others of its object."""

GROUP_MEMBER = "member"
"""Kind of a displayed object that is a line of DISPLAY GROUP: QMNAME and QSGNAME of a member."""

PARTIAL = "PARTIAL"
"""In a comment in the ALTER QMGR that `clwl export` writes: not all queues are known."""

UNIFORM = "UNIFORMCL"
"""In a comment in the ALTER QMGR that `clwl export` writes: the uniform cluster from qm.ini."""

UNKNOWN_ATTRIBUTE = "is not an attribute that clwl knows; it is ignored and the rest is used"
"""`PassedOver.why` of a warning about an attribute, which may be from a newer release of MQ."""

NOTHING_FOUND = "DISPLAY that found nothing"
"""`SkippedPiece.what` of an empty answer."""

FILTERED = ", filtered"
"""In the source of a row from a DISPLAY that may have left out other instances of the object."""
BY_NAME = ", by name"
"""Likewise, for a DISPLAY CLUSQMGR of some queue managers. The lesser mark leaves out less."""

IN_PART = "; the rest of the object is used"
"""End of the reason of a reject that takes away a part of an object alone."""


def format_attributes(attributes: Attributes) -> str:
    """Format attributes as DISPLAY prints them: KEYWORD(value), separated by blanks."""
    return " ".join(f"{key}({value})" for key, value in attributes.items())


class PieceRefusedError(InputError):
    """A command or a displayed object that cannot be used; it becomes a reject."""


@dataclass(frozen=True, slots=True)
class Reject:
    """One piece of a text that could not be used, with its place and the reason."""

    file: str
    line: int
    text: str
    reason: str

    def __post_init__(self) -> None:
        """It is printed, and kept in the lake: no password of the text comes along."""
        object.__setattr__(self, "text", without_passwords(self.text))
        object.__setattr__(self, "reason", without_passwords(self.reason))


@dataclass(frozen=True, slots=True)
class PassedOver:
    """A file of which nothing was taken, or a command in one that was not, and why.

    Args:
        line: of the first such command; 0 = the whole file.
        text: the command's words.
    """

    file: str
    why: str
    line: int = 0
    text: str = ""


@dataclass(frozen=True, slots=True)
class SessionStart:
    """From this line on, the text is a queue manager's: a dump, a session or a here-document."""

    line: int
    qmgr: str
    origin: str
    terminator: str = ""


@dataclass(frozen=True, slots=True)
class Hint:
    """A shell's or prompt's word for whose session follows; for texts that say nothing better."""

    line: int
    qmgr: str
    text: str = ""


@dataclass(frozen=True, slots=True)
class SessionEnd:
    """A runmqsc session ends at this line."""

    line: int


@dataclass(frozen=True, slots=True)
class CommandFailure:
    """MQ's message that the command before it was not carried out.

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
class Script:
    """One MQSC command, its lines joined; `notes` are the attributes in its comment lines.

    `number` is the one that runmqsc echoed before it, 0 where the command stands for itself; `cut`
    is true where the text ends within it.
    """

    line: int
    text: str
    verb: str
    number: int = 0
    notes: Attributes = field(default_factory=dict)
    cut: bool = False


@dataclass(slots=True)
class DisplayObject:
    """One object of a DISPLAY command's output.

    `system` is a z/OS message's command prefix; `asked` is the line of the command, where the text
    shows one that asked for all objects of this kind that the queue manager sees, else 0; `unread`
    is a line among the attributes of such objects that is none, of an object of its own without
    attributes. `filtered` is `FILTERED`, `BY_NAME` or ''.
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
class BrokenPiece:
    """A piece that is known to be MQ's and cannot be read."""

    line: int
    text: str
    reason: str


@dataclass(frozen=True, slots=True)
class EmbeddedOutput:
    """Output of runmqsc within an answer of the REST interface; it is read like other output."""

    line: int
    text: str


@dataclass(frozen=True, slots=True)
class SkippedPiece:
    """Something of MQ's that gives no row, and what it is."""

    line: int
    what: str


Event = (
    SessionStart
    | Hint
    | SessionEnd
    | CommandFailure
    | RefusedDisplay
    | Captured
    | Script
    | DisplayObject
    | OtherLine
    | BrokenPiece
    | EmbeddedOutput
    | SkippedPiece
)


@dataclass(slots=True)
class Definition:
    """An object of one queue manager as a text leaves it.

    Args:
        subtype: QLOCAL, QALIAS, ...; a channel's CHLTYPE; '' for other kinds.
        shown: known from DISPLAY output, so an attribute that is absent is not known rather than
            MQ's default.
        implied: an object that MQ brings along, altered but not defined here; only queues and the
            base topic give a row.
        starts_as: the object of MQ's that it takes its other attributes from, of which the text
            does not tell all; '' = it takes none.
        replaces: its DEFINE says REPLACE.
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
        """Whether it is an ALTER QMGR of a script, which says no more than it changes."""
        return self.kind == "qmgr" and not self.shown and "ALTDATE" not in self.attributes


class AuthorityKey(NamedTuple):
    """What an authority record is of; the names are those of the contract's columns."""

    profile: str
    objtype: str
    entity_type: str
    entity: str


@dataclass(frozen=True, slots=True)
class AuthorityChange:
    """What a text says of one authority record.

    Args:
        whole: `added` is all that the record gives.
        gone: there is no such record any more; with a blank entity, none for the profile.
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
class TextState:
    """What one text says of one queue manager.

    Args:
        objects: (kind, name) -> definition, in the order of definition.
        views: objects of the cluster as this queue manager sees them.
        suspensions: ("CLUSTER" or "CLUSNL", name) -> (suspended, line), in order of the commands.
        open: commands about objects that the text itself does not define; another text of the
            queue manager may.
        pending: objects that an open command defines; what is said of them is open as well.
        unread: kinds of displayed objects of which one could not be used.
        authorities: what is said of authority records, in order.
        rules: what is said of CHLAUTH rules, in order.
        actions: REFRESH and RESET commands, in order.
        operated: STOP and START CHANNEL, in order; they give no row.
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
    open: list[Script] = field(default_factory=list)
    pending: set[Key] = field(default_factory=set)
    unread: set[str] = field(default_factory=set)
    authorities: list[AuthorityChange] = field(default_factory=list)
    rules: list[RuleChange] = field(default_factory=list)
    actions: list[Script] = field(default_factory=list)
    operated: list[Script] = field(default_factory=list)
    listed: set[str] = field(default_factory=set)
    refused: dict[str, int] = field(default_factory=dict)
    unknown: dict[str, int] = field(default_factory=dict)
    captured: dict[str, Captured] = field(default_factory=dict)
    cluster_topics: dict[Key, str] = field(default_factory=dict)


@dataclass(slots=True)
class SourcedRow:
    """A row on its way to a table, with what merging needs.

    Args:
        stamp: "date time" of the last change that MQ tells, '' where it does not.
        partial: a null in `values` is not known (True) or MQ's default (False).
        shown: the columns that the text tells, where that is known better than by `partial`.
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
        """True where the text tells this column's value."""
        known = self.known()
        return known is None or column in known

    def known(self) -> frozenset[str] | None:
        """The columns that the text tells; None = all."""
        if self.shown is not None or not self.partial:
            return self.shown
        return frozenset(column for column, value in self.values.items() if value is not None)
