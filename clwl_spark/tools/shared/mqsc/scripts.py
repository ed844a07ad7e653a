"""Run MQSC on a snapshot as runmqsc would, for reviews, what-ifs and suggested fixes.

`Interpreter` decides which commands MQ would reject, given the objects that exist by then. As in
runmqsc, such a command is skipped and the script continues.

A statement is one command with its queue manager, file and line. Its `rejection` says why any queue
manager would reject it, and its `problem` says why its effect is unknown. `is_stored` means that
snapshots hold its type of object. `old` and `new` are the object before and after the command, or
None if it does not exist. A queue manager `is_scripted` if the snapshot has its complete
definitions.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby
from operator import attrgetter
from pathlib import PurePath
from typing import Final

from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq import syntax
from clwl_spark.mq.attributes import COMMAND_REFERENCES
from clwl_spark.mq.read.base import initial_value
from clwl_spark.mq.read.keywords import DEFAULT_OBJECTS
from clwl_spark.mq.read.records import DisplayObject, Reject, RuleChange, ScriptCommand
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.mq.read.sections import Section
from clwl_spark.mq.read.security import applies_to_rule, rule_name
from clwl_spark.mq.read.state import apply_sections
from clwl_spark.mq.read.strict import ParsedCommand, attribute_conflicts
from clwl_spark.mq.read.texts import FileReading, expand_observer
from clwl_spark.mq.vocabulary import CHLAUTH
from clwl_spark.routing.paths.changes.apply import apply_operations, apply_readings
from clwl_spark.routing.paths.changes.operations import Operation
from clwl_spark.routing.paths.changes.parser import ChannelCommand, parse_change
from clwl_spark.routing.paths.changes.restart import after_restart, channels_using
from clwl_spark.routing.paths.findings import Cause, Finding
from clwl_spark.routing.paths.model import Fault
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.references import exists, lists_all
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import pick
from clwl_spark.snapshots.project import Entry
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import QUEUE_STATUS, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.mqsc.edits import edits_between, object_state
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding, open_xmitq_finding
from clwl_spark.tools.shared.mqsc.statements import (
    QmgrObject,
    QmgrObjectKey,
    ScriptStatement,
    rejected_finding,
    rejected_line,
    statements_in,
    unreadable_finding,
)

EXISTS: Final = "it already exists, and the command has no REPLACE"
MISSING: Final = "it does not exist"
NO_RULE: Final = "no such rule exists; MQ folds a value without quotes to upper case"
SAME_RULE: Final = "the rule already exists, and the command has no ACTION(REPLACE)"

_REPLACE: Final = {EXISTS: "REPLACE", SAME_RULE: "ACTION(REPLACE)"}
_NOREPLACE: Final = re.compile(r"(?i)\bNOREPLACE\b")
_TYPE_FIRST: Final = re.compile(r"[^)]*\)[\s,]*CHLTYPE\b", re.IGNORECASE)
_ZOS_KEYWORDS: Final = frozenset({"CMDSCOPE", "DEFCDISP", "IGQ", "QSGDISP", "QSGNAME", "SQQMNAME"})
_SOME_CLUSTER: Final = "CLUSTER or CLUSNL"
"""The key of a cluster if the files do not show which of the two attributes names it."""
_REACHED_BY: Final = {
    "SHARED": ("SHARED",),
    "COPY": ("COPY", "GROUP", "PRIVATE"),
    "GROUP": ("COPY", "GROUP", "PRIVATE"),
    "QMGR": ("QMGR", "GROUP", "PRIVATE"),
}
"""An object's QSGDISP -> those of the commands that can succeed on its name."""
_INITIAL: Final = {"USAGE": "NORMAL", "CLROUTE": "DIRECT", "SUBSCOPE": "ALL", "WSCHEMA": "TOPIC"}


def _no_such(kind: str) -> str:
    """Return why a command such as STOP or CLEAR fails for an object that is not defined."""
    return f"there is no such {kind}"


@dataclass(frozen=True, slots=True)
class _Object:
    """An object's type, which can be blank, and the attributes that are known, without quotes."""

    subtype: str
    values: Mapping[str, str]


@dataclass
class Interpreter:
    """Tracks the objects of all queue managers while commands run in order.

    Attributes:
        network: the definitions before the first command.
        warnings: about commands that MQ rejects only on some platforms or while objects are in use.
    """

    network: Network
    warnings: list[Finding] = field(default_factory=list)
    _changed: dict[QmgrObjectKey, _Object | None] = field(default_factory=dict)
    _rules: dict[str, set[str]] = field(default_factory=dict)
    _emptied: set[QmgrObjectKey] = field(default_factory=set)
    _stopped: set[tuple[str, str]] = field(default_factory=set)

    def run(self, statement: ScriptStatement) -> str:
        """Simulate one MQSC command: return why MQ would reject it, or "" and record its effect."""
        command = statement.parsed
        key = statement.key
        why = statement.rejection or self.missing_object(statement)
        # A command whose effect is unknown is not simulated. It is reported later, as unreadable.
        if why or statement.problem or command is None:
            return why
        # `rule` is set for a SET CHLAUTH.
        if statement.rule:
            return self._set_chlauth(statement.qmgr, statement.rule)
        if statement.words == ("STOP", "CHANNEL"):
            self._stopped.add((statement.qmgr, key.name))
        # These commands change no definition that is tracked here. An emptied queue is recorded,
        # because it can then be deleted.
        if not statement.is_stored or key.kind == "suspension":
            is_emptying = statement.action.startswith(("CLEAR Q", "MOVE Q"))
            return self._clear_queue(key) if is_emptying else ""
        return self._change_object(statement, command)

    def _change_object(self, statement: ScriptStatement, command: ParsedCommand) -> str:
        """Record a DEFINE, ALTER or DELETE, or return why MQ would reject it."""
        key = statement.key
        old = self._look_up(key)
        why = self._disposition_conflict(statement, old)
        why = why or self._existence_conflict(statement, command, old)
        if why:
            return why

        new = None
        if command.verb != "DELETE":
            new = self._object_after(key, command, old)
            why = next(self._broken_rules(key, command, old, new), "")
            if why:
                return why

        self._warn_of_platform(statement, command, old)
        self._warn_if_in_use(statement, command, old)
        # An ALTER of an object that the files do not show must not create it.
        if old or command.verb != "ALTER" or command.kind == "qmgr":
            # With QSGDISP(SHARED) or GROUP, the state applies to the whole queue-sharing group.
            for reached in statement.reached(self.network.snapshot):
                # Another member keeps a private object of the same name.
                if reached == key or not self._is_private(reached):
                    self._changed[reached] = new
        return ""

    def rejection_in_result(self, statement: ScriptStatement, earlier: Network) -> str:
        """Return why MQ would reject a command added to a definitions file, or "" if it is valid.

        Such a command cannot be run like a script's, because `self.network` already includes its
        effect. `earlier` has the definitions before the file was changed.
        """
        command = statement.parsed
        key = statement.key
        is_defining = statement.is_stored and statement.verb in ("DEFINE", "ALTER")
        # The order of the changes is unknown, so an object must be missing both before and after.
        why = self.missing_object(statement)
        if why and Interpreter(earlier).missing_object(statement):
            return why
        if statement.rejection or not (command and is_defining):
            return statement.rejection
        new = self._look_up(key)
        if new is None:  # A later DELETE, for example, leaves nothing to check.
            return ""
        # Only an ALTER is checked against the old object. A changed DEFINE may be meant for a queue
        # manager that is built from scratch, where there is none.
        old = _stored_object(earlier, key) if command.verb == "ALTER" else None
        conflict = self._disposition_conflict(statement, old)
        return conflict or next(self._broken_rules(key, command, old, new), "")

    def missing_object(self, statement: ScriptStatement) -> str:
        """Return why a command such as START fails for lack of the object that it names, or ""."""
        qmgr = statement.qmgr
        command = statement.parsed
        rule = statement.rule
        if command is None or statement.rejection or statement.problem:
            return ""
        if rule and rule.action == "REMOVE":
            name = rule_name(rule)
            # `exists` gives None if the files are too incomplete to say, so only False is proof.
            is_missing = (
                name not in self._rules_of(qmgr)
                and exists(self.network, qmgr, CHLAUTH, name) is False
            )
            return NO_RULE if is_missing else ""
        if command.kind == "cluster":
            return self._repository_conflict(qmgr, command)
        kind, name = named_object(statement)
        # SET CHLAUTH and SET AUTHREC name a profile, which is not checked against the objects. A
        # kind in upper case, such as SERVICE, is one that snapshots do not store.
        if command.verb == "SET" or not name or kind.isupper() or self._may_exist(qmgr, kind, name):
            return ""
        return f"{qmgr} is not in cluster {name}" if kind == "cluster" else _no_such(kind)

    def _may_be_implied(self, qmgr: str, kind: str, name: str) -> bool:
        """Return whether earlier commands may have created a channel or a cluster membership.

        Neither needs a DEFINE of that name, so `_changed` would not show it. `kind` is "channel" or
        "cluster", and `name` is what a later command on `qmgr` refers to.
        """
        for (owner, changed_kind, changed_name), changed in self._changed.items():
            # A CLUSRCVR joins its queue manager to a cluster. MQ then defines CLUSSDRs
            # automatically: on that queue manager, and on the other members under the CLUSRCVR's
            # name.
            is_receiver = changed is not None and changed.subtype == "CLUSRCVR"
            if is_receiver and (owner == qmgr or changed_name == name):
                return True
            # A changed namelist may have added the queue manager to the cluster.
            if kind == "cluster" and owner == qmgr and changed_kind == "namelist":
                return True
        return False

    def _may_exist(self, qmgr: str, kind: str, name: str) -> bool:
        """Return False if an object is certainly missing after the commands so far."""
        if kind in ("channel", "cluster") and self._may_be_implied(qmgr, kind, name):
            return True
        key = (qmgr, kind, name)
        if key in self._changed:
            # MQ can define a cluster-sender channel automatically, so deleting the manual CLUSSDR
            # does not prove that the channel is gone.
            was_manual = self.network.channel(qmgr, name).get(c.CHLTYPE) == "CLUSSDR"
            return was_manual or self._changed[key] is not None
        # `exists` gives None if the files are too incomplete to say.
        return exists(self.network, *key) is not False

    def _repository_conflict(self, qmgr: str, command: ParsedCommand) -> str:
        """Return why MQ would reject RESET CLUSTER or REFRESH CLUSTER on a queue manager, or "".

        RESET needs a full repository, and REFRESH with REPOS(YES) needs a partial one. Nothing is
        rejected unless the queue manager's definitions are complete.
        """
        qmgr_object = self._look_up((qmgr, "qmgr", ""))
        if not (qmgr_object and self.network.is_scripted(qmgr)):
            return ""
        reposnl = qmgr_object.values.get("REPOSNL", "")
        # The names below are from before the script, so they prove nothing if it changed them.
        if reposnl and (qmgr, "namelist", reposnl) in self._changed:
            return ""
        namelist = object_state(self.network, (qmgr, "namelist", reposnl))
        names = syntax.unquote_list(str(namelist.values.get("NAMES", ""))) if namelist else []
        repository_of = {qmgr_object.values.get("REPOS", ""), *names} - {""}
        cluster = command.name
        if command.verb == "RESET" and cluster not in repository_of:
            return f"{qmgr} is not a full repository of {cluster}"
        is_full = cluster in repository_of or (cluster == "*" and repository_of)
        is_refused = is_full and command.values.get("REPOS") == "YES"
        return "REPOS(YES) cannot be used on a full repository" if is_refused else ""

    def _rules_of(self, qmgr: str) -> set[str]:
        """Return the names of a queue manager's CHLAUTH rules after the commands so far."""
        if qmgr not in self._rules:
            self._rules[qmgr] = set(self.network.definitions(qmgr, CHLAUTH))
        return self._rules[qmgr]

    def _clear_queue(self, key: QmgrObjectKey) -> str:
        """Record a CLEAR or MOVE of a queue, or return why MQ would reject it."""
        queue = self._look_up(key)
        if queue and queue.subtype not in ("", "QLOCAL"):
            return f"it is a {queue.subtype}, not a QLOCAL"
        self._emptied.add(key)
        return ""

    def _look_up(self, key: QmgrObjectKey) -> _Object | None:
        """Return an MQ object as the script's commands so far have left it; None if absent."""
        return self._changed[key] if key in self._changed else _stored_object(self.network, key)

    def _is_private(self, key: QmgrObjectKey) -> bool:
        """Return whether an object exists, and does not belong to a queue-sharing group."""
        current = self._look_up(key)
        return current is not None and current.values.get("QSGDISP", "QMGR") == "QMGR"

    def _disposition_conflict(self, statement: ScriptStatement, old: _Object | None) -> str:
        """Return why a command on z/OS does not apply to an object with another QSGDISP, or ""."""
        # Without QSGDISP, an object is known to be private only if the definitions are complete.
        assumed = "QMGR" if self.network.is_scripted(statement.qmgr) else ""
        actual = old.values.get("QSGDISP", assumed) if old else ""
        stated = statement.stated("QSGDISP") or "QMGR"
        # `_REACHED_BY` lists the QSGDISP values with which a command can act on such an object.
        # An object that is missing, or whose QSGDISP is unknown, has no entry and no conflict.
        if actual not in _REACHED_BY or stated in _REACHED_BY[actual]:
            return ""
        return f"it has QSGDISP({actual}), but the command is for QSGDISP({stated})"

    def _existence_conflict(
        self, statement: ScriptStatement, command: ParsedCommand, old: _Object | None
    ) -> str:
        """Return why a command fails on an object that exists, is missing or has another type."""
        key = statement.key
        subtype = _stored_type(command)
        if old and old.subtype and subtype and old.subtype != subtype:
            return f"it is a {old.subtype}, not a {subtype}"
        # The queue manager and its SYSTEM objects exist even if the files omit them.
        if key.kind == "qmgr" or key.name.startswith("SYSTEM."):
            return ""
        if command.verb == "DEFINE":
            return self._define_conflict(key, command, old)
        if old:
            return ""
        # It is certainly missing if a command deleted it, or if the files list all of its kind.
        if key in self._changed or (
            lists_all(self.network, key.qmgr, key.kind)
            if key.kind in ("queue", "process")
            else self.network.is_scripted(key.qmgr)
        ):
            return MISSING
        # Otherwise the effect is unknown. An ALTER of a queue or channel needs no warning, because
        # it is checked again when it is applied to the snapshot.
        if command.verb == "DELETE" or key.kind == "process":
            why = f"the definitions of {key.qmgr} are incomplete, and lack {key.name}"
            self.warnings.append(unreadable_finding(statement, why))
        return ""

    def _define_conflict(self, key: QmgrObject, command: ParsedCommand, old: _Object | None) -> str:
        """Return why MQ would reject a DEFINE: a wrong LIKE, no topic, or a missing REPLACE."""
        values = command.values
        subtype = _stored_type(command)
        model = self._look_up(key._replace(name=values["LIKE"])) if values.get("LIKE") else None
        if model and model.subtype not in ("", subtype):
            return f"LIKE names a {model.subtype}, not a {subtype}"
        if old is None:
            has_topic = values.keys() & {"LIKE", "TOPICSTR", "TOPICOBJ"}
            return "it names no topic" if key.kind in ("sub", "topic") and not has_topic else ""
        # A QSGDISP(GROUP) definition and a queue manager's own object can have the same name.
        is_same = _is_group(old.values) == _is_group(values)
        return EXISTS if is_same and "REPLACE" not in values else ""

    def _object_after(
        self, key: QmgrObject, command: ParsedCommand, old: _Object | None
    ) -> _Object:
        """Return an object's type and attributes after a DEFINE or ALTER, defaults included."""
        subtype = _stored_type(command)
        values = command.values
        if command.verb == "ALTER":
            kept = dict(old.values) if old else {}
            if values.keys() & {"CLUSTER", "CLUSNL"}:
                # The command now says which attribute names the cluster, so the placeholder is
                # obsolete.
                kept.pop(_SOME_CLUSTER, None)
            return _Object(subtype, kept | values)
        # A DEFINE inherits from the object that LIKE names, or else from MQ's default object.
        like = values.get("LIKE") or DEFAULT_OBJECTS.get((key.kind, subtype), "")
        model = self._look_up(key._replace(name=like))
        initial = {} if "LIKE" in values else _initial_values(key.kind, subtype)
        inherited = model.values if model else {}
        return _Object(subtype, {**initial, **inherited, **values})

    def _broken_rules(
        self, key: QmgrObject, command: ParsedCommand, old: _Object | None, new: _Object
    ) -> Iterator[str]:
        """Yield each reason for which MQ would reject the attribute values of a DEFINE or ALTER."""
        for conflict in _value_conflicts(key.name, new):
            # A conflict that the definitions already have is not the fault of this command.
            if not old or conflict not in _value_conflicts(key.name, old):
                yield conflict
        if old:
            yield from _forbidden_changes(key.kind, command, old, new)
        # A member of a queue-sharing group is known to run on z/OS.
        if key.qmgr in self.network.snapshot.groups:
            yield from _zos_xmitq_conflicts(command, new)
        yield from self._conflicts_with_others(key, command, old, new)

    def _conflicts_with_others(
        self, key: QmgrObject, command: ParsedCommand, old: _Object | None, new: _Object
    ) -> Iterator[str]:
        """Yield why a new STREAMQ, or a new topic's string, conflicts with another object."""
        stream = command.values.get("STREAMQ")
        keeps_stream = old and old.values.get("STREAMQ") == stream
        if stream and not keeps_stream:
            target = new if stream == key.name else self._look_up(key._replace(name=stream))
            if target and target.subtype == "QMODEL":
                yield f"MQ does not support streaming to a model queue, such as {stream}"
            if target and target.values.get("STREAMQ"):
                yield f"MQ does not support streaming to {stream}, which has a STREAMQ itself"

        string = new.values.get("TOPICSTR")
        is_new_topic = command.verb == "DEFINE" and key.kind == "topic" and not old
        if is_new_topic and string and (other := self._topic_with_string(key, string)):
            yield f"topic {other} already has this topic string"

    def _topic_with_string(self, key: QmgrObject, string: str) -> str:
        """Return another topic object on the queue manager with this topic string, or ''."""
        rows = self.network.rows(TOPICS, key.qmgr, c.TOPICSTR, string)
        names = {row[c.TOPIC] for row in rows if row[c.OBSERVER] == DEFAULT_OBSERVER}
        # The script may have added or changed topics, so check those too, in their current state.
        names |= {
            name for qmgr, kind, name in self._changed if qmgr == key.qmgr and kind == key.kind
        }
        for name in sorted(names - {key.name}):
            other = self._look_up(key._replace(name=name))
            if other and other.values.get("TOPICSTR") == string:
                return str(name)
        return ""

    def _set_chlauth(self, qmgr: str, rule: RuleChange) -> str:
        """Record a SET CHLAUTH, or return why MQ would reject it.

        MQ adds to a list of blocked users or addresses, but not to a mapping rule.
        """
        rules = self._rules_of(qmgr)
        if rule.action == "ADD" and rule.type.endswith("MAP") and rule_name(rule) in rules:
            return SAME_RULE
        if rule.action.startswith("REMOVE"):
            self._rules[qmgr] = {name for name in rules if not applies_to_rule(rule, name)}
        else:
            rules.add(rule_name(rule))
        return ""

    def _warn_of_platform(
        self, statement: ScriptStatement, command: ParsedCommand, old: _Object | None
    ) -> None:
        """Warn if CHLTYPE does not follow a channel's name, which only z/OS allows."""
        if (
            command.kind != "channel"
            or command.verb == "DELETE"
            or _TYPE_FIRST.match(statement.text)
        ):
            return
        # Infer z/OS from any attribute that exists only there.
        qmgr = self._look_up((statement.qmgr, "qmgr", ""))
        sources = (command, old, qmgr)
        is_zos = any(source and not _ZOS_KEYWORDS.isdisjoint(source.values) for source in sources)
        if not is_zos:
            why = "except on z/OS, CHLTYPE must come directly after the channel's name"
            self.warnings.append(unreadable_finding(statement, why))

    def _warn_if_in_use(
        self, statement: ScriptStatement, command: ParsedCommand, old: _Object | None
    ) -> None:
        """Add a warning if a queue was captured in use, so that a DELETE or new USAGE may fail."""
        if command.word != "QLOCAL" or not old:
            return
        # There are two values only if the command changes a known USAGE.
        usages = {old.values.get("USAGE"), command.values.get("USAGE")} - {None}
        needs_force = len(usages) > 1 and "FORCE" not in command.values
        is_delete = command.verb == "DELETE"
        status = self.network.row(QUEUE_STATUS, statement.qmgr, c.QUEUE, command.name)
        is_emptied = "PURGE" in command.values or statement.key in self._emptied
        columns = [c.IPPROCS, c.OPPROCS] if is_emptied else [c.IPPROCS, c.OPPROCS, c.CURDEPTH]
        in_use = " ".join(
            f"{column.upper()}({status[column]})" for column in columns if status.get(column)
        )
        if not (is_delete or needs_force):
            return
        what = "the DELETE" if is_delete else "a new USAGE without FORCE"
        fault = statement.fault(Kind.REJECTED)
        stopped = {channel for qmgr, channel in self._stopped if qmgr == statement.qmgr}
        # An application may have closed the queue by then, but a channel must be stopped.
        if channels := channels_using(self.network, statement.qmgr, command.name) - stopped:
            action = f"{what} of {command.name}"
            self.warnings.append(open_xmitq_finding(action, channels, statement.cause, fault))
        elif in_use:
            text = f"MQ rejects {what} of {command.name} while it still has {in_use}"
            self.warnings.append(
                change_finding(Kind.REJECTED, Verdict.OK, text, [statement.cause], fault=fault)
            )


def _value_conflicts(name: str, state: _Object) -> Iterator[str]:
    """Yield the reasons why an object cannot have its attributes together."""
    values = dict(state.values)
    # The files may not show whether CLUSTER or CLUSNL puts a queue in its cluster. Such a queue
    # must still obey the rules for clustered objects.
    if _SOME_CLUSTER in values:
        values["CLUSTER"] = values[_SOME_CLUSTER]
    return attribute_conflicts(name, values)


def _forbidden_changes(
    kind: str, command: ParsedCommand, old: _Object, new: _Object
) -> Iterator[str]:
    """Yield why MQ does not let a command change an attribute of an existing object."""
    for keyword in _changed_keywords(command, old, new):
        rule = syntax.parameters("DEFINE", kind).get(keyword)
        # A different QSGDISP is reported by `_disposition_conflict`.
        if rule and rule.is_fixed and keyword != "QSGDISP":
            yield f"{keyword} cannot be changed; DELETE the object and DEFINE it again"
        if keyword == "CLROUTE" and old.values.get("CLUSTER") and new.values.get("CLUSTER"):
            yield "CLROUTE cannot be changed while the topic is in a cluster"


def _zos_xmitq_conflicts(command: ParsedCommand, new: _Object) -> Iterator[str]:
    """Yield why z/OS rejects a CLCHNAME. Source: IBM, reason code 3363."""
    # A DEFINE without LIKE has INDXTYPE(NONE) unless it states another.
    is_plain = command.verb == "DEFINE" and "LIKE" not in command.values
    # An existing definition may have been captured without its index.
    index = new.values.get("INDXTYPE", "NONE" if is_plain else "CORRELID")
    if command.values.get("CLCHNAME") and (
        index != "CORRELID" or new.values.get("QSGDISP") == "SHARED"
    ):
        yield "on z/OS, a queue with CLCHNAME needs INDXTYPE(CORRELID) and cannot be shared"


def named_object(statement: ScriptStatement) -> tuple[str, str]:
    """Return the kind and name of the object that must exist for a command such as START.

    The name is blank if there is nothing to check: the command needs no object, has a generic name,
    or runs on another queue manager through CMDSCOPE.
    """
    # `keyword` is the attribute that names the object. It is blank if the command's own name does.
    kind, keyword = COMMAND_REFERENCES.get(statement.words, ("", ""))
    command = statement.parsed
    # OBJTYPE is given in SET AUTHREC, whose profile is checked only if it is a queue's.
    if not (kind and command) or command.values.get("OBJTYPE", "QUEUE") != "QUEUE":
        return "", ""
    name = command.values.get(keyword, "") if keyword else command.name
    is_own = command.values.get("CMDSCOPE", "") in ("", statement.qmgr)
    return kind, name if is_own and re.fullmatch(r"[\w./%]+", name) else ""


def with_rejections(
    unread: Sequence[Finding], before: Network, after: Network, changed: Sequence[ScriptStatement]
) -> list[Finding]:
    """Return findings for the commands that a change adds to files and MQ would reject.

    `changed` has the commands that were added to or removed from the files of definitions. `before`
    and `after` are the two versions. `unread` has findings about unreadable lines. They are
    appended, except where the same command already has a finding.
    """
    later = Interpreter(after)
    added = [statement for statement in changed if not statement.is_removed]
    findings = [
        rejected_finding(statement, why)
        for statement in added
        if (why := later.rejection_in_result(statement, before))
    ]

    findings += _command_scope_findings(added, before, after.snapshot)
    causes = {finding.causes[0] for finding in findings}
    return [*findings, *(finding for finding in unread if causes.isdisjoint(finding.causes))]


def _command_scope_findings(
    added: Sequence[ScriptStatement], before: Network, after: Snapshot
) -> Iterator[Finding]:
    """Yield a finding for each added command with CMDSCOPE(*) that cannot be reviewed fully.

    Such a command also runs on the other members of its queue-sharing group, but a file changes
    only its own queue manager. So the review misses an effect if another member has the object, and
    its file lacks the command.
    """
    written = {(statement.qmgr, statement.text) for statement in added}
    for statement in added:
        if not (statement.is_stored and statement.stated("CMDSCOPE") == "*"):
            continue
        if any(
            (on_member.qmgr, on_member.text) not in written and object_state(before, on_member.key)
            for on_member in _in_command_scope(statement, after)
        ):
            why = "CMDSCOPE(*) also changes other members. Review it with --script"
            yield unreadable_finding(statement, why)


def _stored_object(network: Network, key: QmgrObjectKey) -> _Object | None:
    """Return an object's type and known attributes in a snapshot; None if it does not exist."""
    state = object_state(network, key)
    if state is None:
        return None
    qmgr, kind, _ = key
    # `state.values` omits attributes that have their default value. Add those that the files
    # state explicitly, if they can make MQ reject a command, as USAGE(NORMAL) can.
    stated_defaults = state.stated & {*_INITIAL, "TOPICSTR"}
    values = {keyword: state.get(keyword) for keyword in {*state.values, *stated_defaults}}
    # If the definition is whole, the attributes that it omits have their initial values.
    is_whole = state.is_whole or (kind == "qmgr" and network.is_scripted(qmgr))
    _resolve_cluster_attributes(values, kind, is_whole=is_whole)
    initial = _initial_values(kind, state.subtype) if is_whole else {}
    return _Object(state.subtype, initial | values)


def _resolve_cluster_attributes(values: dict[str, str], kind: str, *, is_whole: bool) -> None:
    """Remove CLUSTER or REPOS from `values`, unless the object certainly has that attribute.

    A snapshot's row has the cluster's name even if that comes from CLUSNL or REPOSNL. Keeping it
    could wrongly reject a later ALTER for setting both attributes. `is_whole` means that the
    definition is complete, so that it would show a namelist.
    """
    is_certain = is_whole or kind == "topic"  # A topic has no CLUSNL.
    for single, namelist in syntax.EXCLUSIVE:
        if values.get(namelist):
            values.pop(single, None)
        elif single in values and not is_certain:
            cluster = values.pop(single)
            # The queue is still known to be clustered, which rules out USAGE(XMITQ).
            if kind == "queue":
                values[_SOME_CLUSTER] = cluster


def _stored_type(command: ParsedCommand) -> str:
    """Return the queue or channel type that a command names; blank for other objects."""
    return command.subtype if command.kind in ("queue", "channel") else ""


def _is_group(values: Mapping[str, str]) -> bool:
    """Return whether an object has QSGDISP(GROUP), and so exists next to its z/OS local copies."""
    return values.get("QSGDISP") == "GROUP"


def _initial_values(kind: str, subtype: str) -> dict[str, str]:
    """Return MQ's defaults for the attributes that decide whether a DEFINE or ALTER is valid."""
    parameters = syntax.parameters("DEFINE", kind, subtype)
    # These are the few in `_INITIAL`, such as USAGE, and those of a subscription that cannot be
    # altered (`is_fixed`). Without their defaults, a later change to one would go unnoticed.
    return {
        keyword: _INITIAL.get(keyword) or initial_value(kind, subtype, keyword)
        for keyword, rule in parameters.items()
        if keyword in _INITIAL or (rule.is_fixed and kind == "sub")
    }


def _changed_keywords(command: ParsedCommand, old: _Object, new: _Object) -> Iterator[str]:
    """Yield the attributes that a DEFINE or ALTER changes, among those with a known old value."""
    for keyword in sorted(command.values.keys() & old.values.keys()):
        was = old.values[keyword]
        now = new.values.get(keyword, command.values[keyword])
        # A subscription's stored topic string starts with that of its TOPICOBJ, whereas the command
        # gives only the rest. So "a/b" is unchanged by TOPICSTR('b'), or by a blank.
        has_topic_prefix = keyword == "TOPICSTR" and old.values.get("TOPICOBJ")
        if was != now and not (has_topic_prefix and (not now or was.endswith(f"/{now}"))):
            yield keyword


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
        super().__init__()
        self.entries: dict[str, Entry] = {}
        self.skipped: dict[str, str] = {}

    def only(self, files: Iterable[str]) -> "Scripts":
        """Return a copy with only these files' MQSC scripts, keeping the project settings."""
        copy = Scripts()
        copy.update(pick(self, files))
        copy.entries = self.entries
        copy.skipped = self.skipped
        return copy


@dataclass(frozen=True, slots=True)
class ScriptRun:
    """The snapshot after some scripts, the commands that ran, and the concerns about the others."""

    snapshot: Snapshot
    statements: Sequence[ScriptStatement]
    concerns: Sequence[Finding]

    @property
    def causes(self) -> set[Cause]:
        """The commands that ran, as a finding cites them."""
        return {statement.cause for statement in self.statements}


def read_scripts(
    network: Network, texts: Mapping[str, str], observer: str | None
) -> tuple[list[ScriptStatement], list[Reject]]:
    """Parse MQSC texts by file name; return (commands with their queue managers, invalid lines).

    A command whose script names no queue manager (UNNAMED) runs on those that the project file
    lists for the script. `observer`, the value of --observer, takes precedence. Without either, the
    queue manager is guessed from the file's path.
    """
    statements: list[ScriptStatement] = []
    rejects: list[Reject] = []
    for file, text in texts.items():
        parsed, refused = statements_in(text, file)
        listed = texts.entries[file].qmgrs if isinstance(texts, Scripts) and not observer else ()
        if listed:
            # The script is repeated for each of them. A command that names its own runs only once.
            statements += dict.fromkeys(each.placed_on(qmgr) for qmgr in listed for each in parsed)
        else:
            qmgr = _target_qmgr(PurePath(file), network.defined, expand_observer(observer, file))
            statements += [each.placed_on(qmgr) for each in parsed]
        rejects += refused
    return statements, rejects


def run_scripts(network: Network, texts: Mapping[str, str], observer: str | None) -> ScriptRun:
    """Simulate MQSC scripts on a snapshot in order; return the new snapshot and any findings.

    Raises:
        InputError: the queue manager of a script is unknown.
    """
    statements, rejects = read_scripts(network, texts, observer)
    for file in display_files(texts, statements):
        raise InputError(f"{file} is DISPLAY output, not a script; add it to the definitions")
    _check_qmgrs(statements, network.defined)
    run = run_statements(network, statements, rejects)
    empty = empty_script_findings(texts, statements, rejects)
    return replace(run, concerns=[*run.concerns, *empty])


def display_files(texts: Mapping[str, str], statements: Sequence[ScriptStatement]) -> list[str]:
    """Return the names of the files that are DISPLAY output instead of scripts.

    `statements` are the commands that were read from `texts`. A file with any of them is a script.
    """
    others = sorted(texts.keys() - {statement.file for statement in statements})
    return [
        file
        for file in others
        if any(isinstance(event, DisplayObject) for event in scan_events(texts[file]))
    ]


def empty_script_findings(
    texts: Mapping[str, str], statements: Sequence[ScriptStatement], rejects: Sequence[Reject]
) -> list[Finding]:
    """Return a finding for each script in which nothing was read."""
    used = {statement.file for statement in statements} | {reject.file for reject in rejects}
    # A script of only comments is reported only if no other script has a command either.
    return [
        no_commands_finding(file)
        for file in texts
        if file not in used and lacks_commands(texts[file], or_comments=not used)
    ]


def lacks_commands(text: str, *, or_comments: bool = False) -> bool:
    """Return whether a file has text, such as an error log, but no MQSC or DISPLAY output.

    That suggests the wrong file. A blank file gives False. So does a file of only comments, unless
    `or_comments` is set.
    """
    events = list(scan_events(text)) if text.strip() else []
    has_text = bool(events or (or_comments and text.strip()))
    return has_text and not any(
        isinstance(event, ScriptCommand | DisplayObject) for event in events
    )


def no_commands_finding(file: str) -> Finding:
    """Build the review finding for a script in which no MQSC command was read."""
    text = f"no MQSC command was read in {file}"
    fix = "check that this is the right file"
    return change_finding(
        Kind.UNREADABLE,
        Verdict.UNKNOWN,
        text,
        [Cause("", "no command", file)],
        fix=fix,
        fault=Fault(Kind.UNREADABLE, "", PurePath(file).name),
    )


def run_statements(
    network: Network,
    statements: Sequence[ScriptStatement],
    rejects: Sequence[Reject] = (),
    outages: Sequence[Operation] = (),
) -> ScriptRun:
    """Simulate MQSC commands as runmqsc would; return the snapshot, those that ran, and findings.

    `outages` end and start queue managers after the commands.
    """
    statements = [
        copy for statement in statements for copy in _in_command_scope(statement, network.snapshot)
    ]
    interpreter = Interpreter(network)
    failures = {statement: why for statement in statements if (why := interpreter.run(statement))}
    # Only MQSC with a known queue manager is applied. Other lines are reported as unreadable.
    tried = [each for each in statements if each not in failures and each.qmgr and each.action]
    snapshot, unapplied = apply_statements(network.snapshot, tried, outages)
    # `rejects` are the lines that could not be read, and `unapplied` those that failed to apply.
    rejects_by_line = {(reject.file, reject.line): reject for reject in (*rejects, *unapplied)}
    ran = [
        statement for statement in tried if (statement.file, statement.line) not in rejects_by_line
    ]

    concerns = [
        *_rejection_findings(snapshot, failures, ran),
        *interpreter.warnings,
        *_unreadable_findings(statements, failures, rejects_by_line),
    ]
    return ScriptRun(snapshot, ran, concerns)


def _unreadable_findings(
    statements: Iterable[ScriptStatement],
    failures: Collection[ScriptStatement],
    rejects_by_line: Mapping[tuple[str, int], Reject],
) -> Iterator[Finding]:
    """Yield a finding for each line whose effect is unknown.

    Those lines could not be read or applied (`rejects_by_line`), or have a `problem`. The commands
    in `failures` are left out, because they are already reported as rejected by MQ.
    """
    unreported = dict(rejects_by_line)
    for statement in statements:
        reject = unreported.pop((statement.file, statement.line), None)
        why = reject.reason if reject else statement.problem
        if why and statement not in failures:
            yield unreadable_finding(statement, why)
    # The remaining rejects are about lines that are no command at all.
    for reject in unreported.values():
        yield unreadable_finding(rejected_line(reject), reject.reason)


def _in_command_scope(statement: ScriptStatement, snapshot: Snapshot) -> list[ScriptStatement]:
    """Return a copy of a command for each queue manager that its CMDSCOPE makes it run on.

    The command itself is returned if CMDSCOPE selects no member of a queue-sharing group, or if the
    command is invalid, and so is never passed on.
    """
    is_passed_on = statement.qmgr in snapshot.groups and not statement.rejection
    scope = statement.stated("CMDSCOPE") if is_passed_on else ""
    members = (
        member for member in snapshot.groups.members(statement.qmgr) if scope in ("*", member)
    )
    return [replace(statement, qmgr=member) for member in members] or [statement]


def apply_statements(
    snapshot: Snapshot, statements: Iterable[ScriptStatement], outages: Sequence[Operation] = ()
) -> tuple[Snapshot, list[Reject]]:
    """Return a copy of a snapshot after some MQSC commands, and rejects for those not applied."""
    statements = list(statements)
    readings = _read_definitions(statements)
    changed, rejects = apply_readings(snapshot, readings) if readings else (snapshot, [])

    # Then stop and start channels. One that restarts can switch its transmission queue.
    operations = [*_channel_commands(statements), *outages]
    if operations:
        changed, restarted = apply_operations(changed, operations)
        switching = restarted - _started_early(statements)
        if switching:
            changed = after_restart(Network(changed), Network(snapshot), switching)
    return changed, rejects


def _read_definitions(statements: Iterable[ScriptStatement]) -> list[FileReading]:
    """Read the commands other than STOP and START CHANNEL, as an ingest of their files would."""
    defining = (statement for statement in statements if not statement.operates_channel)
    readings = []
    for (file, qmgr), group in groupby(defining, key=attrgetter("file", "qmgr")):
        events = tuple(
            ScriptCommand(each.line, each.text, each.action.partition(" ")[0], cut=each.is_cut)
            for each in group
        )
        section = Section(qmgr, "", events)
        states, rejects = apply_sections([section], file)
        readings.append(FileReading(file, tuple(states), tuple(rejects)))
    return readings


def _channel_commands(statements: Iterable[ScriptStatement]) -> Iterator[ChannelCommand]:
    """Yield the STOP and START CHANNEL commands as operations on channel status.

    Those with a CHLTYPE are skipped, because they are for MQTT channels, which clwl does not model.
    """
    for statement in statements:
        if statement.operates_channel and "CHLTYPE" not in statement.text.upper():
            # +QMNAME+ is MQ's placeholder for the queue manager's name.
            change = parse_change(statement.text.replace("+QMNAME+", statement.qmgr))
            if isinstance(change, ChannelCommand):
                yield replace(change, on=change.on or statement.qmgr)


def _started_early(statements: Sequence[ScriptStatement]) -> set[tuple[str, str]]:
    """Return the (queue manager, channel) pairs that start too early to switch their XMITQ.

    A channel switches its transmission queue only when it starts. It misses the switch if its last
    START comes before the queue manager's last command with CLCHNAME or DEFCLXQ. If that queue
    manager has no START of its own, the last one on any queue manager counts.
    """
    last_xmitq_change: dict[str, int] = {}
    last_start: dict[str, int] = {}
    last_own_start: dict[tuple[str, str], int] = {}
    for position, statement in enumerate(statements):
        if statement.keywords & {"CLCHNAME", "DEFCLXQ"}:
            last_xmitq_change[statement.qmgr] = position
        if statement.words == ("START", "CHANNEL"):
            last_start[statement.key.name] = position
            last_own_start[statement.qmgr, statement.key.name] = position

    return {
        (qmgr, channel)
        for qmgr, changed_at in last_xmitq_change.items()
        for channel, started_at in last_start.items()
        if last_own_start.get((qmgr, channel), started_at) < changed_at
    }


def _target_qmgr(path: PurePath, qmgrs: Collection[str], observer: str | None) -> str:
    """Return the queue manager that a script runs on. It need not be one of the known `qmgrs`."""
    # `--observer {stem}` or `{folder}` can give a name that is no known queue manager. In that
    # case, look for a known one in the path first.
    is_doubtful = observer not in qmgrs and observer in (path.stem, path.parent.name)
    if observer and not is_doubtful:
        return observer
    name = _qmgr_named_by(path, qmgrs)
    # change.mqsc is for the only queue manager, but QM2.mqsc is not for QM1.
    if not name and len(qmgrs) == 1 and not path.stem.isupper():
        (name,) = qmgrs
    return name or observer or path.stem


def _qmgr_named_by(path: PurePath, qmgrs: Collection[str]) -> str | None:
    """Guess a script's queue manager from its path, ignoring case; None if there is no match.

    The file's whole name is tried first, then a single word of that name, and then its folder.
    """
    by_upper = {qmgr.upper(): qmgr for qmgr in qmgrs}
    words = [word for word in re.split(r"[-_. ]", path.stem) if word.upper() in by_upper]
    sole_word = words if len(words) == 1 else []
    for guess in (path.stem, *sole_word, path.parent.name):
        qmgr = guess if guess in qmgrs else by_upper.get(guess.upper())
        if qmgr:
            return qmgr
    return None


def _check_qmgrs(statements: Sequence[ScriptStatement], qmgrs: Collection[str]) -> None:
    """Raise UnknownTargetError if an MQSC command is for a queue manager that does not exist.

    A queue manager counts as new, not unknown, if its script defines a channel named after it.
    """
    new = {
        statement.qmgr
        for statement in statements
        if statement.command
        and (statement.command.verb, statement.command.kind) == ("DEFINE", "channel")
        and statement.qmgr in statement.command.name
    }
    for statement in statements:
        if statement.qmgr and statement.qmgr not in qmgrs and statement.qmgr not in new:
            raise UnknownTargetError(
                statement.file, statement.qmgr, did_you_mean(statement.qmgr, qmgrs)
            )


def _rejection_findings(
    snapshot: Snapshot, failures: Mapping[ScriptStatement, str], ran: Sequence[ScriptStatement]
) -> Iterator[Finding]:
    """Yield a review finding per MQSC command that MQ would reject; harmless if it is redundant.

    `failures` has the reason for each rejected command. `ran` has the commands that succeeded, and
    `snapshot` is their result.
    """
    # Repeat with REPLACE the commands that failed because their object exists, to find the keywords
    # that they would have changed.
    repeated = [
        replace(
            statement, text=f"{_NOREPLACE.sub('', statement.text).rstrip('; ')} {_REPLACE[why]}"
        )
        for statement, why in failures.items()
        if why in _REPLACE
    ]
    replaced, _ = apply_statements(snapshot, repeated)
    differing: dict[QmgrObjectKey, list[str]] = {
        edit.key: edit.keywords for edit in edits_between(snapshot, replaced)
    }
    defined = {each.key for each in ran if each.command and each.command.verb == "DEFINE"}

    def is_redundant(statement: ScriptStatement, why: str) -> bool:
        """Return whether the script has its intended result although this command fails."""
        rule = statement.rule
        if why == EXISTS:
            return statement.keywords.isdisjoint(differing.get(statement.key, ()))
        if why == SAME_RULE and rule:
            return (statement.qmgr, CHLAUTH, rule_name(rule)) not in differing

        # A script that is meant to be rerun removes, stops or clears an object before it defines
        # it. The first run fails there, which is harmless if the definition then succeeds.
        if why == NO_RULE and rule:
            return any(
                other.qmgr == statement.qmgr
                and other.rule
                and applies_to_rule(rule, rule_name(other.rule))
                for other in ran
            )
        deletes = why == MISSING and statement.action.startswith("DEL")
        kind, _ = named_object(statement)
        stops_or_clears = why == _no_such(kind) and statement.verb != "START"
        return (deletes or stops_or_clears) and statement.key in defined

    for statement, why in failures.items():
        # With IGNSTATE(YES), MQ does not treat a missing object as an error.
        is_ignored = why == MISSING and re.search(r"(?i)\bIGNSTATE\s*\(\s*YES", statement.text)
        if not is_ignored:
            verdict = Verdict.OK if is_redundant(statement, why) else Verdict.HARM
            yield rejected_finding(statement, why, verdict)
