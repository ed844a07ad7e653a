"""The commands of a file, each with its queue manager and line, and the lines that are not read.

Events are the commands, displayed objects and other lines that `scan_events` finds in a file.
"""

import re
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import PurePath
from typing import Final, NamedTuple

from clwl_spark.mq import syntax
from clwl_spark.mq.passwords import MASK, without_passwords
from clwl_spark.mq.read.keywords import ABBREVIATIONS, ENDS, EVERY_OBJECT, OBJECTS
from clwl_spark.mq.read.mqsc import (
    Command,
    is_mqsc_command,
    parse_command,
    parse_raw_attributes,
    verb_and_object_type,
)
from clwl_spark.mq.read.records import (
    AuthorityChange,
    DisplayObject,
    Event,
    OtherLine,
    Reject,
    RuleChange,
    ScriptCommand,
    SessionStart,
    StatementError,
)
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.mq.read.sections import read_sections
from clwl_spark.mq.read.security import (
    is_authority_command,
    is_rule_command,
    parse_authority_command,
    parse_rule_command,
)
from clwl_spark.mq.read.state import OPERATING
from clwl_spark.mq.read.strict import ParsedCommand, rejection_reason, split_command
from clwl_spark.mq.vocabulary import SHARED
from clwl_spark.routing.paths.findings import Cause, Finding
from clwl_spark.routing.paths.model import Fault
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.snapshots.sharing_groups import GROUP
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding

UNNAMED: Final = "%"
"""The queue manager of commands whose file does not name one."""

QmgrObjectKey = tuple[str, str, str]
"""Queue manager, kind and name of an object. A queue manager's own name is blank."""

_MQSC_SUFFIXES: Final = (".mqsc", ".mqs", ".tst")
_WITHOUT_EFFECT: Final = frozenset({"DIS", "DISPLAY", "PING", "PIN", *ENDS})
_NAME: Final = re.compile(r"\(\s*(?:'([^']*)'|([^\s)]*))")
_HEAD: Final = re.compile(r"\s*(?:[A-Za-z]+\s+)?(?P<keyword>[A-Za-z]+)\s*\(.*\)")
_VARIABLE: Final = re.compile(r"\$\{|\$\(|\$[A-Za-z_]|\{\{|\{%")
_MAX_COMMAND_LENGTH: Final = 200


class QmgrObject(NamedTuple):
    """A `QmgrObjectKey` whose parts have names."""

    qmgr: str
    kind: str
    name: str


@dataclass(frozen=True)
class ScriptStatement:
    """One command with its continuation lines joined, or a line that should have been one.

    Attributes:
        qmgr: where it runs; blank if it is not read as a command of any queue manager.
        is_cut: it ends within quotes, parentheses or a continuation.
        is_removed: only the earlier version of the file has it.
    """

    qmgr: str
    text: str
    file: str
    line: int
    is_cut: bool = False
    is_removed: bool = False

    @cached_property
    def command(self) -> Command | None:
        """The MQSC command parsed leniently; None if invalid or about an unstored object type."""
        with suppress(StatementError):
            # +QMNAME+ is MQ's placeholder for the queue manager's name.
            return parse_command(self.text.replace("+QMNAME+", self.qmgr), lenient=True)
        return None

    @property
    def parsed(self) -> ParsedCommand | None:
        """The MQSC command parsed strictly, for any verb and object type; None if malformed."""
        return split_command(self.text)

    @cached_property
    def rejection(self) -> str:
        """Why any queue manager would reject this MQSC command, whatever its objects; or blank."""
        # An incomplete command, or one without a queue manager, has a `problem` instead.
        return rejection_reason(self.text) if self.qmgr and not self.is_cut else ""

    @cached_property
    def action(self) -> str:
        """The command's verb and object type, such as SET CHLAUTH; blank if it is not MQSC."""
        return " ".join(verb_and_object_type(self.text)).strip()

    @property
    def words(self) -> tuple[str, str]:
        """The MQSC command's (verb, object type), with abbreviations such as DEF QL expanded."""
        verb, _, word = self.action.partition(" ")
        return ABBREVIATIONS.get(verb, verb), ABBREVIATIONS.get(word, word)

    @property
    def verb(self) -> str:
        return self.words[0]

    @property
    def written_name(self) -> str:
        """The name after the object type; blank if it has none, or the command is malformed."""
        return self.parsed.name if self.parsed else ""

    @property
    def secrets(self) -> set[str]:
        """The attributes that this command sets, and for which a snapshot stores only MASK."""
        # `kept` has the command's uninterpreted attributes, each with the prefix =.
        kept = self.command.kept if self.command else {}
        return {key[1:] for key, value in kept.items() if value == MASK}

    def placed_on(self, qmgr: str) -> "ScriptStatement":
        """Return the command as it runs on a queue manager, unless its file names another."""
        return replace(self, qmgr=qmgr) if self.qmgr == UNNAMED else self

    @property
    def parameters(self) -> dict[str, str]:
        """The MQSC command's keywords with their values as written, for any type of object."""
        _, _, object_type = self.action.partition(" ")
        after_verb = self.text.split(maxsplit=1)[-1]
        with suppress(StatementError):
            # The parser skips a verb and an object type, so give it dummy ones. The real type and
            # its name are then read like one more attribute, which is dropped below.
            attributes = parse_raw_attributes(f"SET QMGR {after_verb}")
            attributes.pop(object_type, None)
            return attributes
        # The command cannot be parsed, so its whole text stands for one parameter. Two versions of
        # the command then still differ, and the key can be used in a report's sentence.
        return {"its attributes": self.text}

    @property
    def authorities(self) -> list[AuthorityChange]:
        """The authority records that this command changes, if it is a SET or DELETE AUTHREC."""
        with suppress(StatementError):
            if is_authority_command(self.text):
                return parse_authority_command(
                    ScriptCommand(self.line, self.text, self.verb, cut=self.is_cut)
                )
        return []

    @cached_property
    def rule(self) -> RuleChange | None:
        """The CHLAUTH rule that this command changes; None unless it is a valid SET CHLAUTH."""
        with suppress(StatementError):
            if is_rule_command(self.text):
                return parse_rule_command(
                    ScriptCommand(self.line, self.text, "SET", cut=self.is_cut)
                )
        return None

    @cached_property
    def key(self) -> QmgrObject:
        """The queue manager, kind and name of the object that the command is about."""
        command = self.command
        if command:
            kind = "suspension" if command.verb in ("SUSPEND", "RESUME") else command.kind
            return QmgrObject(self.qmgr, kind, command.name)

        # Snapshots do not store this object, or the command is invalid. Take the name from the
        # text.
        _, object_type = self.words
        kind = OBJECTS.get(object_type, (object_type,))[0]
        match = _NAME.search(without_passwords(self.text))
        if not match:
            return QmgrObject(self.qmgr, kind, "")
        quoted, bare = match.groups("")
        return QmgrObject(self.qmgr, kind, quoted or bare.upper())

    @property
    def is_stored(self) -> bool:
        """Whether snapshots hold the object this command changes. They omit client channels."""
        return self.command is not None and not self.command.is_client_channel

    def stated(self, keyword: str) -> str:
        """Return the value that the command gives a parameter, without quotes; blank if none."""
        command = self.parsed
        return command.values.get(keyword, "") if command else ""

    def reached(self, snapshot: Snapshot) -> list[QmgrObject]:
        """Return the (queue manager, kind, name) of each object that this command changes.

        That is normally only its own `key`. With QSGDISP(SHARED) or QSGDISP(GROUP), it is the
        object of that name on every member of the queue-sharing group.
        """
        if self.qmgr not in snapshot.groups or self.stated("QSGDISP") not in (SHARED, GROUP):
            return [self.key]
        return [self.key._replace(qmgr=member) for member in snapshot.groups.members(self.qmgr)]

    @property
    def operates_channel(self) -> bool:
        """Whether this MQSC command stops or starts a channel."""
        return self.action in OPERATING

    @property
    def keywords(self) -> set[str]:
        """The names of the attributes and flags in this MQSC command."""
        return {*self.command.attributes, *self.command.others} if self.command else set()

    @property
    def problem(self) -> str:
        """Why this MQSC command's effect is unknown, such as a template variable; or blank."""
        if not self.action:
            return "it is not an MQSC command"
        if not self.qmgr:
            return "it follows END, or its queue manager is not known"
        if self.is_cut:
            return "the command is incomplete"
        if self.parsed and self.parsed.unknown and not self.rejection:
            return f"clwl does not know the attribute {', '.join(sorted(self.parsed.unknown))}"
        # `command` is also None for a valid command about a type of object that is not stored. It
        # is invalid only if its syntax is known and strict parsing failed too.
        if not self.command:
            verb, object_type = self.words
            is_checked = syntax.parameters(verb, object_type.lower())
            return "it is not a valid MQSC command" if is_checked and not self.parsed else ""
        return "it contains a template variable" if _has_variable(self.command) else ""

    @property
    def quotable(self) -> str:
        """The command's text without passwords, for use in reports.

        It is blank if the text does not look like MQSC. Such a line could be the password that
        `runmqsc -u` reads from its input.
        """
        head = _HEAD.match(self.text)
        is_mqsc = self.action or (
            head and head["keyword"].upper() in EVERY_OBJECT | syntax.KEYWORDS
        )
        return " ".join(without_passwords(self.text).split()) if is_mqsc else ""

    def fault(self, kind: Kind) -> Fault:
        """Return the key that identifies a finding about this command.

        It is based on the command's text, or on the file and line if the text may not be quoted.
        """
        if not self.quotable:
            return Fault(kind, "", PurePath(self.file).name, str(self.line))
        return Fault(kind, self.cause.qmgr, self.written_name, self.quotable)

    @property
    def cause(self) -> Cause:
        """The MQSC command as findings cite it: short, without passwords, with file and line."""
        text = self.quotable
        text = text if len(text) <= _MAX_COMMAND_LENGTH else f"{text[:_MAX_COMMAND_LENGTH]} ..."
        qmgr = "" if self.qmgr == UNNAMED else self.qmgr
        return Cause(
            qmgr, text or "(not shown)", self.file, self.line, self.is_removed, written=text
        )


def _has_variable(command: Command) -> bool:
    """Return whether a command's name or a value has a template variable, such as ${NAME}."""
    # $SYS starts MQ's own topic strings, and is not a template variable.
    stated = (command.name, *command.attributes.values())
    return any(_VARIABLE.search(value) for value in stated if not value.startswith("$SYS"))


def is_mqsc_file(name: str) -> bool:
    """Return whether a file's name says that all of it is MQSC."""
    return not set(PurePath(name.lower()).suffixes).isdisjoint(_MQSC_SUFFIXES)


def statements_in(text: str, file: str) -> tuple[list[ScriptStatement], list[Reject]]:
    """Parse a file into (MQSC commands, unreadable lines), skipping DISPLAY, PING and END."""
    events = list(scan_events(text)) if text.strip() else []
    sections, rejects = read_sections(events, file, UNNAMED)
    # runmqsc numbers the commands that it echoes, so a number shows that the file is its log.
    is_log = any(isinstance(event, ScriptCommand) and event.number for event in events)
    # A pure file should have nothing but MQSC, unlike a log, a shell script or YAML.
    is_pure = is_mqsc_file(file) and not is_log and not any(map(_is_output_or_shell, events))
    qmgrs = {id(event): section.qmgr for section in sections for event in section.events}
    statements = []
    for event in events:
        # Other text in pure MQSC is kept, so that it can be reported as unreadable.
        if isinstance(event, OtherLine) and is_pure and _is_stray_text(event.text):
            statements.append(ScriptStatement("", event.text, file, event.line))
        elif isinstance(event, ScriptCommand) and _may_have_effect(event, is_pure=is_pure):
            qmgr = qmgrs.get(id(event), "")
            # In a log, a command that belongs to no queue manager was only typed or quoted.
            if qmgr or not is_log:
                statements.append(ScriptStatement(qmgr, event.text, file, event.line, event.cut))
    return statements, rejects


def _may_have_effect(command: ScriptCommand, *, is_pure: bool) -> bool:
    """Return False for DISPLAY, PING and END, and for prose in a file that is not pure MQSC."""
    is_query = command.verb.rstrip(";") in _WITHOUT_EFFECT
    return not is_query and (is_pure or is_mqsc_command(command.text))


def _is_output_or_shell(event: Event) -> bool:
    """Return whether an event is DISPLAY output, or the start of a shell's here-document."""
    is_here_document = isinstance(event, SessionStart) and bool(event.terminator)
    return is_here_document or isinstance(event, DisplayObject)


def _is_stray_text(line: str) -> bool:
    """Return whether a line that is not MQSC is worth reporting as unreadable.

    A # comment is not, and nor is a line of only semicolons or DOS's end-of-file mark.
    """
    return not line.lstrip().startswith("#") and bool(line.strip("; \t\x1a"))


def unreadable_finding(statement: ScriptStatement, reason: str) -> Finding:
    """Build the review finding for a changed MQSC line that could not be read."""
    text = f"{statement.cause.location} could not be read: {reason}"
    return change_finding(
        Kind.UNREADABLE,
        Verdict.UNKNOWN,
        text,
        [statement.cause],
        fault=statement.fault(Kind.UNREADABLE),
    )


def rejected_finding(
    statement: ScriptStatement, reason: str, verdict: Verdict = Verdict.HARM
) -> Finding:
    """Build the finding for a command that MQ would reject."""
    named = f"({statement.written_name})" if statement.written_name else ""
    text = f"MQ would reject {statement.action}{named} on {statement.qmgr}"
    return change_finding(
        Kind.REJECTED,
        verdict,
        f"{text}: {reason}",
        [statement.cause],
        fault=statement.fault(Kind.REJECTED),
    )


def rejected_line(reject: Reject) -> ScriptStatement:
    """Wrap a line that ingest rejected as a `ScriptStatement`, so that a finding can cite it."""
    return ScriptStatement("", reject.text, reject.file, reject.line)
