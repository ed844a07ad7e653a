"""Run change scripts on a snapshot as runmqsc would: it skips a command that fails, and goes on."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import PurePath

from clwl_spark.checks.findings import Cause, Finding
from clwl_spark.checks.review.edits import Edit, edits_between
from clwl_spark.checks.review.rejections import EXISTS, MISSING, SAME_RULE, Interpreter
from clwl_spark.checks.review.result import Kind, concern
from clwl_spark.checks.review.statements import (
    UNNAMED,
    Statement,
    rejected,
    rejected_line,
    statements_in,
    unreadable,
)
from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq.read.channel_rules import rule_name
from clwl_spark.mq.read.naming import Section
from clwl_spark.mq.read.records import DisplayObject, Reject, Script
from clwl_spark.mq.read.scan import scan
from clwl_spark.mq.read.state import gather
from clwl_spark.mq.read.texts import FileReading, observer_of
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.paths.changes.changed_tables import apply_readings
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.project import Entry
from clwl_spark.snapshots.snapshot import Snapshot


class UnknownTargetError(InputError):
    """A script is for an unknown queue manager. The arguments are the file, the name and a hint."""

    def __str__(self) -> str:
        file, qmgr, hint = self.args
        return (
            f"cannot tell where {file} runs, because there is no queue manager {qmgr}. "
            f"Name the file QMGR.mqsc, or use --observer QMGR; {hint}"
        )


class Scripts(dict[str, str]):
    """The texts of scripts by file name, with the project file's entries and the skipped files."""

    def __init__(self) -> None:
        """Start without scripts."""
        super().__init__()
        self.entries: dict[str, Entry] = {}
        self.skipped: dict[str, str] = {}

    def only(self, files: Iterable[str]) -> "Scripts":
        """Return some of the scripts."""
        found = Scripts()
        found.update({x: self[x] for x in files})
        found.entries, found.skipped = self.entries, self.skipped
        return found


@dataclass(frozen=True, slots=True)
class ScriptRun:
    """The snapshot after some scripts, the commands that ran, and the concerns about the others."""

    snapshot: Snapshot
    statements: Sequence[Statement]
    concerns: Sequence[Finding]


def read_scripts(
    network: Network, texts: Mapping[str, str], observer: str | None
) -> tuple[list[Statement], list[Reject]]:
    """Return the commands of scripts, given by file name, and the lines that cannot be read."""
    statements: list[Statement] = []
    rejects: list[Reject] = []
    for file, text in texts.items():
        own, refused = statements_in(text, file)
        stated = () if observer or not isinstance(texts, Scripts) else texts.entries[file].qmgrs
        named = (replace(x, qmgr=y) if x.qmgr == UNNAMED else x for y in stated for x in own)
        statements += dict.fromkeys(named) or _with_qmgrs(
            own, network.defined, observer_of(observer, file)
        )
        rejects += refused
    return statements, rejects


def run_scripts(network: Network, texts: Mapping[str, str], observer: str | None) -> ScriptRun:
    """Run scripts, given by file name, in order.

    Raises:
        InputError: the queue manager of a script is unknown.
    """
    statements, rejects = read_scripts(network, texts, observer)
    for file in texts.keys() - {x.file for x in statements}:
        if any(isinstance(x, DisplayObject) for x in scan(texts[file])):
            raise InputError(f"{file} is DISPLAY output, not a script; add it to the definitions")
    _check_qmgrs(statements, network.defined)
    run = run_statements(network, statements, rejects)
    used = {x.file for x in statements} | {x.file for x in rejects}
    empty = [x for x in texts if x not in used and lacks_commands(texts[x], or_comments=not used)]
    return replace(run, concerns=[*run.concerns, *map(without_commands, empty)])


def lacks_commands(text: str, *, or_comments: bool = False) -> bool:
    """Return whether a script has text, such as an error log, but no command or definition."""
    events = [*scan(text)] if text.strip() else []
    has_text = bool(events or (or_comments and text.strip()))
    return has_text and not any(isinstance(x, Script | DisplayObject) for x in events)


def without_commands(file: str) -> Finding:
    """Report a script in which no command was read."""
    text, fix = f"no MQSC command was read in {file}", "check that this is the right file"
    return concern(Kind.UNREADABLE, Verdict.UNKNOWN, text, [Cause("", "no command", file)], fix=fix)


def run_statements(
    network: Network,
    statements: Sequence[Statement],
    rejects: Sequence[Reject] = (),
    result: Snapshot | None = None,
) -> ScriptRun:
    """Run commands in order. `result` is the snapshot after them, if the caller has it."""
    objects = Interpreter(network)
    failures = {x: why for x in statements if (why := objects.run(x))}
    tried = [x for x in statements if x.qmgr and x.action and x not in failures]
    snapshot, refused = (
        (result, []) if result and not failures else applied(network.snapshot, tried)
    )
    reasons = {(x.file, x.line): x for x in (*rejects, *refused)}
    ran = [x for x in tried if (x.file, x.line) not in reasons]
    concerns = [*_rejections(snapshot, failures, ran), *objects.warnings]
    for x in statements:
        reject = reasons.pop((x.file, x.line), None)
        if x not in failures and (why := reject.reason if reject else x.problem):
            concerns.append(unreadable(x, why))
    concerns += (unreadable(rejected_line(x), x.reason) for x in reasons.values())
    return ScriptRun(snapshot, ran, concerns)


def applied(snapshot: Snapshot, statements: Iterable[Statement]) -> tuple[Snapshot, list[Reject]]:
    """Return the snapshot after some commands, and those of them that could not be applied."""
    readings = []
    for (file, qmgr), own in groupby(statements, key=lambda x: (x.file, x.qmgr)):
        events = tuple(
            Script(x.line, x.text, x.action.partition(" ")[0], cut=x.is_cut) for x in own
        )
        states, rejects = gather([Section(qmgr, "", events)], file)
        readings.append(FileReading(file, tuple(states), tuple(rejects)))
    return apply_readings(snapshot, readings) if readings else (snapshot, [])


def _with_qmgrs(
    statements: Sequence[Statement], known: Collection[str], observer: str | None
) -> list[Statement]:
    """Name the commands' queue manager after the observer, or else the file or its folder."""
    if not statements:
        return []
    path, by_upper = PurePath(statements[0].file), {x.upper(): x for x in known}
    words = [x for x in re.split(r"[-_. ]", path.stem) if x.upper() in by_upper]
    guesses = (path.stem, *(words if len(words) == 1 else ()), path.parent.name)
    found = (x if x in known else by_upper.get(x.upper()) for x in guesses)
    name = next(filter(None, found), None)
    if observer and (observer in known or observer not in (path.stem, path.parent.name)):
        name = observer
    # change.mqsc is for the only queue manager, but QM2.mqsc is not for QM1.
    elif not name and len(known) == 1 and not path.stem.isupper():
        (name,) = known
    return [
        replace(x, qmgr=name or observer or path.stem) if x.qmgr == UNNAMED else x
        for x in statements
    ]


def _check_qmgrs(statements: Sequence[Statement], known: Collection[str]) -> None:
    """Accept an unknown queue manager only if its script defines a channel named after it."""
    new = {
        x.qmgr
        for x in statements
        if x.command
        and (x.command.verb, x.command.kind) == ("DEFINE", "channel")
        and x.qmgr in x.command.name
    }
    for x in statements:
        if x.qmgr and x.qmgr not in known and x.qmgr not in new:
            raise UnknownTargetError(x.file, x.qmgr, did_you_mean(x.qmgr, known))


def _rejections(
    snapshot: Snapshot, failures: Mapping[Statement, str], ran: Sequence[Statement]
) -> Iterator[Finding]:
    """Report rejected commands. They are harmless if the result is what the script asks for."""
    repeated = {x: y for x, why in failures.items() if (y := _replacing(x, why))}
    forced, _ = applied(snapshot, repeated.values())
    differing = {(x.qmgr, x.kind, x.name): {*x.keywords} for x in edits_between(snapshot, forced)}
    defined = {x.key for x in ran if x.command and x.command.verb == "DEFINE"}
    for x, why in failures.items():
        is_redundant = why == MISSING and x.action.startswith("DEL") and x.key in defined
        is_redundant |= why == EXISTS and not differing.get(x.key, set()) & x.keywords
        if why == SAME_RULE and x.rule:
            is_redundant = (x.qmgr, CHLAUTH, rule_name(x.rule)) not in differing
        if why != MISSING or not re.search(r"(?i)\bIGNSTATE\s*\(\s*YES", x.text):
            yield rejected(x, why, Verdict.OK if is_redundant else Verdict.HARM)


def _replacing(statement: Statement, why: str) -> Statement | None:
    """Return a command that failed because its object exists, in the form that replaces it."""
    option = {EXISTS: "REPLACE", SAME_RULE: "ACTION(REPLACE)"}.get(why)
    return replace(statement, text=f"{statement.text.rstrip('; ')} {option}") if option else None


def resets(edits: Iterable[Edit]) -> Iterator[Finding]:
    """Report the attributes that change only because a new DEFINE does not repeat them."""
    for edit in edits:
        own = [x for x in edit.statements if x.key[1] == edit.kind]
        defines = [at for at, x in enumerate(own) if x.command and x.command.verb == "DEFINE"]
        if not (defines and edit.old and edit.is_altered):
            continue
        stated = {y.removeprefix("NO") for x in own[defines[-1] :] for y in x.keywords}
        stated |= {"CLUSTER", "CLUSNL"} if stated & {"CLUSTER", "CLUSNL"} else set()
        if lost := " ".join(edit.old.text(x) for x in edit.keywords if x not in stated):
            text = f"{edit.name} on {edit.qmgr} loses {lost}, which the new definition omits"
            fix = "use ALTER, or repeat these attributes"
            yield concern(Kind.RESET, Verdict.OK, text, [own[defines[-1]].cause], fix=fix)
