"""Report the parts of a change that can stop messages, and whose effect no flow shows.

`mq.attributes` declares what each attribute and command can do. A modelled one is trusted only on
an object that the compared flows use, because other objects serve senders outside the files.

An object is *followed* if the compared flows show the whole effect of changing it. Equal unproven
changes on several queue managers become one finding.

An edit's `sides` are its old and its new state, or the only one if it is added or deleted. A
*statement* is one command, and it `is_removed` if only the earlier version of the files has it. Its
`key` is the queue manager, kind and name of its object, and it `is_stored` if snapshots hold such
objects.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from operator import attrgetter
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.authority import most_specific_profile, profile_matches
from clwl_spark.mq.attributes import (
    UNSTATED,
    Alteration,
    Declaration,
    Risk,
    attribute_declaration,
    command_declaration,
)
from clwl_spark.mq.read.base import initial_value
from clwl_spark.mq.read.keywords import DEFAULT_OBJECTS
from clwl_spark.mq.read.records import AuthorityKey
from clwl_spark.mq.read.security import applies_to_rule
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.text.lists import join_names, only_name
from clwl_spark.mq.vocabulary import CHLAUTH, QueueType, Usage
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.operations import SENDING
from clwl_spark.routing.paths.changes.scope import puts_through
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.findings import Cause, Finding
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.references import (
    exists,
    has_all_chlauth_rules,
    lacks_members,
    lists_all,
)
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import without_nulls
from clwl_spark.tables import (
    AUTHORITIES,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    DEFINITIONS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
    QUEUE_STATUS,
    QUEUES,
    SUBSCRIPTIONS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Acceptance, Concern, Group
from clwl_spark.tools.review.flows import repositories_among
from clwl_spark.tools.shared.mqsc.edits import AUTHREC, AuthorityEdit, Edit, ObjectState
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.scripts import named_object
from clwl_spark.tools.shared.mqsc.statements import (
    UNNAMED,
    QmgrObject,
    QmgrObjectKey,
    ScriptStatement,
)

_SYSTEM: Final = "SYSTEM."
_TEMPLATES: Final = {name for (_, subtype), name in DEFAULT_OBJECTS.items() if subtype != "QMODEL"}
"""They only supply the attributes of later DEFINE commands."""
_ADMINISTRATIVE: Final = frozenset({"ALLADM", "CHG", "CLR", "CRT", "CTRL", "CTRLX", "DLT", "DSP"})
_NO_ATTRIBUTES: Final = frozenset({"CHLTYPE", "FORCE", "IGNSTATE", "NOREPLACE", "REPLACE"})
_UNSEEN: Final = attribute_declaration("queue", "PUT").danger
_NO_REPOSITORY: Final = "it needs a manually defined CLUSSDR to exchange updates with a repository"
_DROPPED: Final = "clwl does not apply it, and MQ may reject the whole command"
_WHO_USES: Final = {
    "QLOCAL": "DISPLAY QSTATUS({}) TYPE(HANDLE) ALL",
    "queue": "DISPLAY CONN(*) TYPE(ALL) WHERE(OBJNAME EQ {})",
    "channel": "DISPLAY CHSTATUS({}) ALL",
    "qmgr": "DISPLAY QMSTATUS ALL",
    "topic": "DISPLAY TPSTATUS('#') TYPE(SUB)",
    "sub": "DISPLAY SBSTATUS({}) ALL",
    "listener": "DISPLAY LSSTATUS({}) ALL",
    "process": "DISPLAY QLOCAL(*) WHERE(PROCESS EQ {})",
    "namelist": "DISPLAY NAMELIST({}) ALL",
}
"""The command that shows what depends on an object, where the declaration names no better one."""
_Record = tuple[str, AuthorityKey]
"""An authority record, with its queue manager."""


class _Doubt(NamedTuple):
    """An unproven change of one object. `what` is a noun phrase without the queue manager."""

    key: QmgrObject
    what: str
    danger: str
    confirm: str
    causes: Sequence[Cause]
    value: str
    is_removal: bool = False
    keywords: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The object's name, or that of the queue manager if the change is to its own settings."""
        return self.key.name or self.key.qmgr


@dataclass(frozen=True)
class UnprovenChanges:
    """Checks each changed attribute, authority and command against its declared risk.

    Attributes:
        statements, is_scripted, existing: as in `ReviewedChange`.
        only_these_flows: report only what can affect `flows`.
        unused: new queue managers, whose settings take nothing from anyone.
    """

    effect: Effect
    flows: Sequence[FlowChange]
    edits: Sequence[Edit]
    statements: Sequence[ScriptStatement]
    is_scripted: bool
    existing: Mapping[QmgrObjectKey, ScriptStatement]
    only_these_flows: bool = False
    unused: frozenset[str] = frozenset()

    def concerns(self) -> Iterator[Concern]:
        """Yield a finding for each risky MQ change whose safety simulated puts cannot confirm."""
        # Nothing is reported about the objects of a queue manager that the change removes.
        removed = self._before.defined - self.effect.changed.defined
        doubts = (
            *(doubt for edit in self.edits for doubt in self._object_doubts(edit)),
            *self._authority_doubts(),
            *self._command_doubts(),
            *self._unmatched_commands(),
        )
        groups: dict[tuple[str, ...], list[_Doubt]] = defaultdict(list)
        for doubt in doubts:
            if doubt.key.qmgr not in removed and self._is_relevant(doubt.key):
                groups[doubt.name, doubt.what, doubt.danger, doubt.confirm].append(doubt)
        return (Group(group, _doubt_finding, _is_named) for group in groups.values())

    @property
    def _before(self) -> Network:
        return self.effect.before.network

    # ---- objects that snapshots store

    def _object_doubts(self, edit: Edit) -> Iterator[_Doubt]:
        """Yield the risks of a new, altered or deleted MQ object that no simulated put checks."""
        # _WHO_USES lists the kinds of object that are checked here. A template only supplies the
        # defaults of later DEFINE commands.
        if edit.kind not in _WHO_USES or edit.name in _TEMPLATES:
            return
        old = edit.old
        # An object that existed, but was missing from the input, gets a state without attributes.
        if edit.new and not old and edit.qmgr not in self.unused and self._is_omitted(edit):
            old = ObjectState(edit.new.subtype)
        yield from _exclusive_xmitq_doubts(edit)
        if old:
            yield from self._existing_object_doubts(edit, old)
            return

        yield from self._new_object_doubts(edit, edit.sides[0])
        if edit.qmgr in self.unused:
            yield from self._joining_doubts(edit, edit.sides[0])

    def _existing_object_doubts(self, edit: Edit, old: ObjectState) -> Iterator[_Doubt]:
        """Yield the risks of altering or deleting an object, or replacing it by another type."""
        new = edit.new
        confirm = _WHO_USES.get(old.subtype) or _WHO_USES[edit.kind]
        # If the review is limited to some flows, no other use of the object matters.
        is_followed = self.only_these_flows or self._is_followed(edit)
        if new and new.subtype == old.subtype:
            risks = {
                keyword: self._unproven_risk(edit, old, new, keyword, is_followed=is_followed)
                for keyword in edit.keywords
            }
            yield from _attribute_doubts(edit, without_nulls(risks), confirm)
        elif not is_followed:
            what = f"deleting {old.subtype or edit.kind} {edit.name}"
            danger = _NO_REPOSITORY if old.subtype == "CLUSSDR" else _UNSEEN
            yield _Doubt(edit.key, what, danger, confirm, [edit.cause], "DELETE", is_removal=True)

    def _is_omitted(self, edit: Edit) -> bool:
        """Return whether an object that a change seems to add existed but was not in the input.

        That is so if it is altered, or if it is a SYSTEM object that the dump leaves out.
        """
        first = next(
            (
                statement.command
                for statement in edit.statements
                if statement.command and statement.key == edit.key
            ),
            None,
        )
        # An ALTER implies that the object existed, and a DEFINE without REPLACE that it did not.
        if not first or not first.replace:
            return bool(first and first.verb == "ALTER")
        # The files may not list every process, so look for another sign that this one existed.
        if edit.kind == "process" and not lists_all(self._before, edit.qmgr, edit.kind):
            return self._may_exist(edit.statements[0])
        is_own = edit.name.startswith(_SYSTEM) and edit.qmgr in self._before.defined
        # A dump without the default local queue has left out MQ's own objects.
        return is_own and not self._before.queue(edit.qmgr, DEFAULT_OBJECTS["queue", "QLOCAL"])

    def _new_object_doubts(self, edit: Edit, new: ObjectState) -> Iterator[_Doubt]:
        """Yield a doubt if a new object has a setting that can affect others.

        A new topic can override a setting for existing subscribers. A new queue manager can have
        the CERTLABL of an existing one, whose name is in the label.
        """
        # An attribute that `overrides` also applies to the existing publications below a new topic.
        # These three values restrict nothing.
        keywords = [
            keyword
            for keyword in edit.keywords
            if attribute_declaration(edit.kind, keyword).overrides
            and new.get(keyword) not in ("YES", "ENABLED", "0")
            and self._is_subscribed(new.get("TOPICSTR"))
        ]
        if edit.kind == "qmgr" and self._is_borrowed_label(edit.qmgr, new.get("CERTLABL")):
            keywords.append("CERTLABL")
        risky = {keyword: attribute_declaration(edit.kind, keyword) for keyword in keywords}
        yield from _attribute_doubts(edit, risky, _WHO_USES[edit.kind])

    def _is_borrowed_label(self, qmgr: str, label: str) -> bool:
        """Return whether a CERTLABL is that of another queue manager, whose name it contains."""
        upper = label.upper()
        if not label or qmgr.upper() in upper:
            return False
        return any(
            other.upper() in upper
            and self._before.attribute(other, "qmgr", other, "CERTLABL") == label
            for other in self._before.defined
        )

    def _joining_doubts(self, edit: Edit, new: ObjectState) -> Iterator[_Doubt]:
        """Yield a risk if a new member of an existing cluster may not connect, or be reached."""
        clusters = self._after.snapshot.clusters(edit.qmgr)
        joins_existing_cluster = any(map(self._ingested_members, clusters))
        if not joins_existing_cluster:
            return
        if edit.kind == "listener" and self._is_never_started(edit.key, new):
            danger = "it has CONTROL(MANUAL), and no command starts it"
        elif new.subtype == "CLUSRCVR" and self._lacks_manual_senders(edit.qmgr):
            danger = _NO_REPOSITORY
        else:
            return
        yield _Doubt(
            edit.key, f"adding {edit.name}", danger, _WHO_USES[edit.kind], [edit.cause], ""
        )

    def _is_never_started(self, key: QmgrObject, listener: ObjectState) -> bool:
        """Return whether a listener, other than MQ's own, needs a START that no command gives."""
        is_manual = listener.get("CONTROL") == "MANUAL" and not key.name.startswith(_SYSTEM)
        return is_manual and not any(
            statement.key == key and statement.verb == "START" for statement in self.statements
        )

    def _lacks_manual_senders(self, qmgr: str) -> bool:
        """Return whether to report here that a new cluster member has no CLUSSDR.

        A uniform cluster's member needs none. If any queue manager has one, the lint rule
        receiver-without-sender already reports those that do not.
        """
        snapshot = self._after.snapshot
        is_uniform = snapshot.qmgr(qmgr).get(c.UNIFORM_CLUSTER)
        return not (is_uniform or snapshot.select(CLUSTER_SENDERS.name).num_rows)

    def _is_subscribed(self, topic: str) -> bool:
        """Return whether a subscription from before the change can overlap with a topic string."""
        strings = self._before.snapshot.names(SUBSCRIPTIONS.name, c.TOPICSTR)
        # Only the text before the first wildcard is compared.
        own, *others = (re.split("[#+*?]", string)[0] for string in (topic, *strings))
        return any(other.startswith(own) or own.startswith(other) for other in others)

    def _unproven_risk(
        self, edit: Edit, old: ObjectState, new: ObjectState, keyword: str, *, is_followed: bool
    ) -> Declaration | None:
        """Return how a changed attribute can stop messages; None if it is safe or was simulated."""
        declaration = attribute_declaration(edit.kind, keyword)
        # Any local queue that a channel sends from is used as an XMITQ.
        is_sent = old.subtype == QueueType.QLOCAL and self._before.rows(
            MESSAGE_CHANNELS, edit.qmgr, c.XMITQ, edit.name
        )
        subtype = Usage.XMITQ if is_sent else old.subtype
        # A modelled attribute is one whose effect the compared flows show.
        is_modelled = declaration.risk == Risk.MODELLED or subtype in declaration.modelled_on
        if declaration.risk == Risk.HARMLESS or (is_modelled and is_followed):
            return None

        before = partial(_effective_value, self._before, edit, old)
        after = partial(_effective_value, self._after, edit, new)
        was = before(keyword)
        now = after(keyword)
        # Two captures can show different attributes of an object that has not changed.
        is_set_by_command = any(keyword in statement.keywords for statement in edit.statements)
        if UNSTATED in (was, now) and not is_set_by_command:
            return None
        # The declaration decides whether this particular change is safe, as when a limit is raised.
        takes_messages = partial(self._takes_messages, edit.qmgr)
        alteration = Alteration(was, now, old.subtype, before, after, takes_messages)
        return None if declaration.is_safe(alteration) else declaration

    def _takes_messages(self, qmgr: str, name: str) -> bool:
        """Return whether a queue can serve as a DEADQ or BOQNAME after the change.

        It must be local and put-enabled, and not a transmission queue. A blank name means the
        DEADQ. A queue that is not in the snapshot counts only if it is MQ's own dead-letter queue.
        """
        name = name or self._after.snapshot.qmgr(qmgr).get(c.DEADQ) or ""
        queue = self._after.queue(qmgr, name)
        if not queue:
            return name == "SYSTEM.DEAD.LETTER.QUEUE"
        is_local = queue.get(c.QTYPE) == QueueType.QLOCAL and queue[c.USAGE] != Usage.XMITQ
        return bool(is_local and queue[c.PUT_ENABLED])

    @property
    def _after(self) -> Network:
        return self.effect.changed

    def _is_followed(self, edit: Edit) -> bool:
        """Return whether a review's simulation can show all effects of changing this MQ object."""
        state = edit.sides[0]
        qmgr = edit.qmgr
        name = edit.name
        if edit.kind == "queue":
            return self._is_queue_followed(edit)
        # No flow uses a manual CLUSSDR. Deleting one is safe if the full repositories can still be
        # reached.
        if state.subtype == "CLUSSDR" and not edit.new:
            return all(self._keeps_a_repository(qmgr, cluster) for cluster in state.clusters)
        if state.subtype in SENDING:
            return self._is_channel_followed(qmgr, name)
        # Only queues refer to a process, so its users are known if all the queues are.
        if edit.kind == "process":
            return self._before.has_all_queues(qmgr)
        if edit.kind == "topic":
            return self._has_subscribers
        # MQ itself uses the SYSTEM subscriptions and namelists, which no flow shows.
        return edit.kind not in ("sub", "namelist") or not name.startswith(_SYSTEM)

    def _is_queue_followed(self, edit: Edit) -> bool:
        """Return whether a review's simulated puts cover all that depends on a changed queue."""
        state = edit.sides[0]
        qmgr = edit.qmgr
        name = edit.name
        # One of MQ's own queues is followed only if a compared flow uses it, and a model queue
        # never is.
        if name.startswith(_SYSTEM) or state.subtype == QueueType.QMODEL:
            return (qmgr, name) in self._objects_in_use and state.subtype != QueueType.QMODEL
        # A transmission queue without CLCHNAME is for the sender channels that name it.
        if state.get("USAGE") == Usage.XMITQ and not state.get("CLCHNAME"):
            if (qmgr, name) in self._objects_in_use:
                return True
            senders = self._before.rows(MESSAGE_CHANNELS, qmgr, c.XMITQ, name)
            return self._before.has_all_channels(qmgr) and all(
                self._is_channel_followed(qmgr, sender[c.CHANNEL]) for sender in senders
            )
        # Only another member's flows show the effect of leaving a cluster.
        left = state.clusters - (edit.new or state).clusters
        return all(self._ingested_members(cluster) - {qmgr} for cluster in left)

    def _is_channel_followed(self, qmgr: str, name: str) -> bool:
        """Return whether a review's simulation can show the effect of changing a sender channel.

        It can if a simulated put uses the channel, it is stopped, or its other end is known.
        """
        snapshot = self._before.snapshot
        # Collect the queue managers that have an end of the channel. Any member of the cluster can
        # be the sending end of this queue manager's CLUSRCVR.
        ends = {row[c.QMGR] for row in snapshot.lookup(MESSAGE_CHANNELS, c.CHANNEL, [name])}
        for row in snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [name]):
            ends |= self._ingested_members(row[c.CLUSTER]) if row[c.QMGR] == qmgr else {row[c.QMGR]}
        statuses = self._before.rows(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, name)
        is_stopped = {row[c.STATUS] for row in statuses} == {"STOPPED"}
        return (qmgr, name) in self._objects_in_use or bool(ends - {qmgr}) or is_stopped

    def _ingested_members(self, cluster: str) -> set[str]:
        """Return the members of a cluster whose own definitions were ingested."""
        rows = self._before.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
        return {row[c.QMGR] for row in rows if self._before.is_ingested(row[c.QMGR])}

    def _keeps_a_repository(self, qmgr: str, cluster: str) -> bool:
        """Return whether a queue manager still has the CLUSSDRs to full repositories it needs.

        A full repository needs one to each of the other full repositories. Any other member needs
        one to at least one of them. A queue manager that has left the cluster needs none.
        """
        rows = self._after.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
        senders = {
            row[c.CHANNEL] for row in self._after.rows(CLUSTER_SENDERS, qmgr, c.CLUSTER, cluster)
        }
        full = repositories_among(rows)
        reached = full & {row[c.QMGR] for row in rows if row[c.CHANNEL] in senders}
        if all(row[c.QMGR] != qmgr for row in rows):
            return True
        return reached >= full - {qmgr} if qmgr in full else bool(reached)

    @cached_property
    def _affected_flows(self) -> list[FlowChange]:
        return [change for change in self.flows if self.effect.affects(change.put)]

    @cached_property
    def _objects_in_use(self) -> set[tuple[str, str]]:
        """The XMITQs, channels and final queues that the affected puts used before the change."""
        objects = set()
        for change in self._affected_flows:
            flow = change.before
            objects |= {(end.qmgr, end.queue) for end in flow.eventual if end.has_arrived}
            for link in flow.links:
                objects.add((link.qmgr, link.xmitq))
                objects.add((link.qmgr, link.channel))
                objects.add((link.dest, link.channel))
        return objects

    @cached_property
    def _has_subscribers(self) -> bool:
        """Whether a publication that the change can affect reached a known subscriber before it.

        Dumps omit the subscriptions of applications.
        """
        return any(
            ending.has_arrived
            for change in self._affected_flows
            if change.before.is_publication
            for ending in change.before.eventual
        )

    def _is_relevant(self, key: QmgrObjectKey) -> bool:
        """Return whether an MQ object can affect the puts under review (by default, all puts).

        With `only_these_flows`, one of the flows must pass its queue manager and, for a queue, be
        able to reach it.
        """
        if not self.only_these_flows:
            return True
        qmgr, kind, name = key
        scope = puts_through(self._after, c.QUEUE, name) if kind == "queue" else None
        return any(
            (scope is None or change.put in scope)
            and any(hop.place.qmgr == qmgr for hop in change.after.hops)
            for change in self.flows
        )

    # ---- authority records

    def _authority_doubts(self) -> Iterator[_Doubt]:
        """Yield a risk for each authority that a change revokes, as who needs it is not known."""
        # These have the last command that deletes or reduces each record, and what it revokes.
        causes: dict[_Record, Cause] = {}
        revoked: dict[_Record, frozenset[str]] = {}
        for statement in self.statements:
            for change in statement.authorities:
                if (change.gone or change.removed) and not statement.is_removed:
                    causes[statement.qmgr, change.key] = statement.cause
                    revoked[statement.qmgr, change.key] = change.removed or frozenset({"ALL"})
        # The records that differ between the snapshots are checked too.
        causes |= {
            (edit.qmgr, edit.record): edit.cause
            for edit in self.edits
            if isinstance(edit, AuthorityEdit)
        }
        for (qmgr, key), cause in causes.items():
            lost = self._lost_authorities(qmgr, key, revoked.get((qmgr, key), frozenset()))
            if lost and qmgr not in self.unused:
                yield _authority_doubt(qmgr, key, lost, cause)

    def _lost_authorities(self, qmgr: str, key: AuthorityKey, revoked: frozenset[str]) -> set[str]:
        """Return the non-admin authorities that a user or group loses on a profile's objects.

        `revoked` has the authorities that a command removes. They count as lost if the files have
        no authority records to compare.
        """
        if self._before.snapshot.lookup(AUTHORITIES, c.QMGR, [qmgr]):
            old = _authorities_by_profile(self._before, qmgr, key)
        else:
            old = {key.profile: {*revoked}}
        new = _authorities_by_profile(self._after, qmgr, key)

        if key.objtype == "QMGR":
            # All records are for the one queue manager, whatever their profile.
            return _lost(had=set().union(*old.values()), has=set().union(*new.values()))
        lost: set[str] = set()
        for name in self._names_under_profile(qmgr, key):
            lost |= _lost(had=_authorities_on(name, old), has=_authorities_on(name, new))
        return lost

    def _names_under_profile(self, qmgr: str, key: AuthorityKey) -> set[str]:
        """Return the object names on which a change to an authority record can take effect."""
        if key.objtype not in ("QUEUE", "TOPIC"):
            return {key.profile}
        was = _object_names(self._before, qmgr, key.objtype)
        now = _object_names(self._after, qmgr, key.objtype)
        # A record matters only for objects that exist before and after the change.
        names = {name for name in was & now if profile_matches(key.profile, name)}

        # The profile may itself name a cluster queue, or one of MQ's own, that the files lack.
        is_added_or_deleted = key.profile in was ^ now
        is_covered = key.profile in now and names
        if not (is_added_or_deleted or is_covered):
            names.add(key.profile)
        return names

    # ---- commands that change no stored object

    def _command_doubts(self) -> Iterator[_Doubt]:
        """Yield the risks of MQSC that snapshots cannot show, such as CLEAR or a new password."""
        edited: dict[QmgrObjectKey, Edit] = {edit.key: edit for edit in self.edits}
        by_object: dict[QmgrObjectKey, list[ScriptStatement]] = defaultdict(list)
        for statement in self.statements:
            is_setup = statement.qmgr in self.unused and _can_be_setup(statement)
            never_ran = statement.is_removed and statement.rejection
            if not (is_setup or never_ran):
                by_object[statement.key].append(statement)
        for key, statements in by_object.items():
            for statement in statements:
                what, declaration = self._describe_command(statement, statements, edited.get(key))
                if what:
                    yield _command_doubt(statement, what, declaration)

    def _describe_command(
        self, statement: ScriptStatement, related: Sequence[ScriptStatement], edit: Edit | None
    ) -> tuple[str, Declaration]:
        """Return a label for a command, which is blank if it is safe, and its risk.

        `related` has all the commands about the same object, and `edit` is that object's edit, if
        it has one.
        """
        verb, word = statement.words
        _, _, name = statement.key
        variant = statement.parameters.get("TYPE", "") if verb == "REFRESH" else ""
        declaration = command_declaration(verb, word, variant.strip().upper())
        if not statement.is_removed:
            dropped = _dropped_keywords(statement)
            if dropped:
                return f"{verb} {word} with {join_names(dropped)}", Declaration(danger=_DROPPED)
            if (verb, word) == ("DELETE", "QLOCAL") and self._purges(statement):
                return f"purging {name}", command_declaration("CLEAR", word)
        # The default declaration means that no risk is declared for the command itself. It then
        # matters only if it changes something that snapshots do not show.
        if verb in ("DEFINE", "ALTER", "DELETE") and declaration == Declaration():
            return self._describe_hidden_change(statement, related, edit)
        return self._describe_risky_action(statement, related, declaration), declaration

    def _unmatched_commands(self) -> Iterator[_Doubt]:
        """Yield each SET for a missing object, and each removal of a rule that the files lack."""
        for statement in self.statements:
            if statement.verb != "SET" or statement.is_removed:
                continue
            qmgr, record_kind, profile = statement.key
            rule = statement.rule  # Only SET CHLAUTH has one.
            if rule and rule.action.startswith("REMOVE"):
                rules = self._before.definitions(qmgr, CHLAUTH)
                # Removing a BLOCKUSER or BLOCKADDR rule can only let more in, so it needs no doubt.
                is_known = any(applies_to_rule(rule, other) for other in rules)
                if is_known or "BLOCK" in rule.type or has_all_chlauth_rules(self._before, qmgr):
                    continue
                yield _Doubt(
                    QmgrObject(qmgr, CHLAUTH, profile),
                    what=f"removing a CHLAUTH rule for {profile}",
                    danger="it is not in the files",
                    confirm="DISPLAY CHLAUTH(*) ALL",
                    causes=[statement.cause],
                    value=statement.quotable,
                    is_removal=True,
                )
                continue
            kind, name = named_object(statement)
            if name and self._is_missing(qmgr, kind, name):
                yield _Doubt(
                    QmgrObject(qmgr, record_kind, name),
                    what=f"{statement.action} for {name}",
                    danger=f"{qmgr} has no {kind} of that name",
                    confirm=f"DISPLAY {kind.upper()}({{}})",
                    causes=[statement.cause],
                    value=statement.quotable,
                )

    def _is_missing(self, qmgr: str, kind: str, name: str) -> bool:
        """Return whether an object certainly exists neither before nor after the change."""
        # `exists` returns None if the files are too incomplete to say.
        if any(exists(side, qmgr, kind, name) is not False for side in (self._after, self._before)):
            return False
        # A profile can also be for a cluster queue on another queue manager.
        instances = self._after.snapshot.lookup(QUEUES, c.QUEUE, [name])
        shared_in = {instance[c.CLUSTER] for instance in instances}
        clusters = self._after.snapshot.clusters(qmgr) if kind == "queue" else set()
        return not any(
            lacks_members(self._after, cluster) or cluster in shared_in for cluster in clusters
        )

    def _purges(self, statement: ScriptStatement) -> bool:
        """Return whether a DELETE QLOCAL has PURGE, and its queue is not known to be empty."""
        status = self._before.row(QUEUE_STATUS, statement.qmgr, c.QUEUE, statement.key.name)
        return "PURGE" in statement.keywords and status.get(c.CURDEPTH) != 0

    def _describe_risky_action(
        self,
        statement: ScriptStatement,
        related: Sequence[ScriptStatement],
        declaration: Declaration,
    ) -> str:
        """Label a command that may stop messages, such as `STOP LISTENER(L1)`; blank if safe.

        `related` has all the commands about the same object.
        """
        verb, word = statement.words
        qmgr, _, name = statement.key
        label = f"{verb} {word}({name})" if name else f"{verb} {word}"
        if statement.is_removed:
            return f"removing {label}" if _may_stay_stopped(statement, related) else ""
        if verb == "STOP" and _last_start_or_stop(related) == "START":
            return ""

        if (verb, word) == ("STOP", "CHANNEL"):
            # The flows show the whole effect only in a script, where the STOP is really run.
            is_followed = self.only_these_flows or self._is_channel_followed(qmgr, name)
            is_risky = not (self.is_scripted and is_followed)
        else:
            is_risky = bool(statement.action) and declaration.risk == Risk.CAN_STOP
        return label if is_risky else ""

    def _describe_hidden_change(
        self, statement: ScriptStatement, related: Sequence[ScriptStatement], edit: Edit | None
    ) -> tuple[str, Declaration]:
        """Return (label, risk) for MQSC on a password or an object that snapshots omit.

        The label is blank if the command is safe. `related` has all the commands about the same
        object, and `edit` is that object's edit, if it has one.
        """
        if statement.key.name in _TEMPLATES:  # A template affects no message.
            return "", Declaration()
        defining = [other for other in related if other.verb in ("DEFINE", "ALTER")]
        if statement.is_removed or statement.verb == "DELETE":
            return _describe_hidden_removal(statement, defining, edit), Declaration()

        # The command that this one replaces is in the existing files, or else in the diff.
        verb = statement.verb
        removed = (other for other in reversed(defining) if other.is_removed and other.verb == verb)
        earlier = self.existing.get(statement.key, next(removed, None))
        return _describe_hidden_attributes(
            statement, self._hidden_keywords(statement, earlier, edit)
        )

    def _hidden_keywords(
        self, statement: ScriptStatement, earlier: ScriptStatement | None, edit: Edit | None
    ) -> set[str]:
        """Return the attributes that a DEFINE or ALTER may change without a snapshot showing it.

        `earlier` is the previous form of the command, if one is known. `edit` has the differences
        that the snapshots do show.
        """
        # Only an ALTER, or a DEFINE with REPLACE, can change an object that exists.
        if not (
            earlier
            or statement.verb == "ALTER"
            or ("REPLACE" in statement.parameters and self._may_exist(statement))
        ):
            return set()
        old = earlier.parameters if earlier else {}
        new = statement.parameters
        # An ALTER in a script keeps the attributes that it does not state.
        if self.is_scripted and statement.verb == "ALTER":
            new = old | new
        differing = {keyword for keyword in old | new if old.get(keyword) != new.get(keyword)}
        differing -= _NO_ATTRIBUTES
        if not statement.is_stored:
            return differing
        # Of a stored object, a snapshot omits only the secrets.
        if not self._may_exist(statement):
            return set()
        shown = set(edit.keywords if edit else ())
        return (differing & statement.secrets) - shown

    def _may_exist(self, statement: ScriptStatement) -> bool:
        """Return whether the object of an MQSC command may have existed before the change.

        It may if a definition has or mentions its name, or if it is a SYSTEM or unnamed object.
        """
        _, _, name = statement.key
        rows = self._before.snapshot.lookup(DEFINITIONS, c.QMGR, [statement.qmgr])
        # The attributes are JSON text, in which a value may still have its MQSC quotes.
        mentions = (f'"{name}"', f"\"'{name}'\"")
        return (
            not name
            or name.startswith(_SYSTEM)
            or any(
                row[c.OBJECT] == name or any(mention in row[c.ATTRIBUTES] for mention in mentions)
                for row in rows
            )
        )


def _last_start_or_stop(statements: Sequence[ScriptStatement]) -> str:
    """Return the verb that decides whether an object runs after its commands; blank if none."""
    last = ""
    for statement in statements:
        if not statement.is_removed and statement.verb in ("START", "STOP"):
            last = statement.verb
    return last


def _may_stay_stopped(removed: ScriptStatement, related: Sequence[ScriptStatement]) -> bool:
    """Return whether removing a command can leave its object, other than a channel, stopped.

    A container runs its script at each start, so removing a START can do that. It does not matter
    if the DEFINE is removed too.
    """
    verb, word = removed.words
    are_all_removed = all(other.is_removed for other in related)
    is_deleted = are_all_removed and "DEFINE" in map(attrgetter("verb"), related)
    is_start = verb == "START" and word != "CHANNEL"
    return is_start and not (_last_start_or_stop(related) or is_deleted)


def _describe_hidden_removal(
    statement: ScriptStatement, defining: Sequence[ScriptStatement], edit: Edit | None
) -> str:
    """Label a DELETE or a removed command whose effect snapshots do not show; blank if safe.

    `defining` has the DEFINE and ALTER commands about the same object.
    """
    verb, word = statement.words
    _, _, name = statement.key
    is_still_defined = any(not other.is_removed for other in defining)
    if statement.is_removed:
        # Removing a DELETE from the files takes no object away.
        is_unseen = verb != "DELETE" and not statement.is_stored
    else:
        # The snapshots can omit this kind of object, or this SYSTEM object.
        is_unseen = not statement.is_stored or (name.startswith(_SYSTEM) and not edit)
    if is_still_defined or not is_unseen:
        return ""
    return f"removing ALTER {word}({name})" if verb == "ALTER" else f"deleting {word}({name})"


def _describe_hidden_attributes(
    statement: ScriptStatement, keywords: set[str]
) -> tuple[str, Declaration]:
    """Return (label, risk) for the attributes that a command changes unseen; blank if harmless."""
    _, word = statement.words
    _, kind, name = statement.key
    risky = sorted(
        keyword
        for keyword in keywords
        if attribute_declaration(kind, keyword).risk != Risk.HARMLESS
    )
    if not risky:
        return "", Declaration()
    declaration = attribute_declaration(kind, risky[0])
    # No flow shows this change, so even a modelled attribute gets the default: an unmodelled risk.
    if declaration.risk != Risk.CAN_STOP:
        declaration = Declaration()
    subject = f"{word}({name})" if name else word
    return f"changing {join_names(risky)} of {subject}", declaration


def _can_be_setup(statement: ScriptStatement) -> bool:
    """Return whether a command suits a new queue manager. CLEAR or RESET suggests one in use.

    A command with keywords that clwl does not apply is never counted as setup.
    """
    verb = statement.verb
    return (
        (verb in ("DEFINE", "ALTER", "SET") and not _dropped_keywords(statement))
        or statement.words == ("REFRESH", "SECURITY")
        or (verb == "STOP" and statement.key.name.startswith(_SYSTEM))
    )


def _command_doubt(statement: ScriptStatement, what: str, declaration: Declaration) -> _Doubt:
    """Build the doubt about a risky command. `what` is its label in the finding."""
    verb, word = statement.words
    _, kind, name = statement.key
    display = f"DISPLAY {word}({{}}) ALL" if name else _WHO_USES["qmgr"]
    return _Doubt(
        statement.key,
        what,
        declaration.danger,
        confirm=declaration.confirm or _WHO_USES.get(kind, display),
        causes=[statement.cause],
        value=f"removed {verb} {word}" if statement.is_removed else statement.quotable,
        is_removal=statement.is_removed or verb == "DELETE",
    )


def _is_named(acceptance: Acceptance, doubt: _Doubt) -> bool:
    return acceptance.covers(Put(doubt.key.qmgr, doubt.name), is_removed=doubt.is_removal)


def _doubt_finding(group: Sequence[_Doubt]) -> Finding:
    """Build one finding for the same unproven change on one or more queue managers."""
    first = group[0]
    qmgrs = sorted({doubt.key.qmgr for doubt in group} - {UNNAMED})
    # The values go into the finding's key, so that accepting it does not accept another change.
    values = sorted({doubt.value for doubt in group})
    if len(qmgrs) > 1:
        values += qmgrs
    where = f" on {join_names(qmgrs)}" if qmgrs else ""
    check = first.confirm.replace("{}", quote_name(first.name)) + where
    return change_finding(
        Kind.CHANNEL if first.key.kind == CHLAUTH and first.is_removal else Kind.NOT_CHECKED,
        Verdict.UNKNOWN,
        f"cannot confirm that {first.what}{where} is safe: {first.danger}",
        [*dict.fromkeys(cause for doubt in group for cause in doubt.causes)],
        fix=f"see what depends on it with {check}",
        about=(only_name(qmgrs), first.name),
        value=" ".join(values),
        keywords=first.keywords,
        confirm=check,
    )


def _attribute_doubts(
    edit: Edit, risky: Mapping[str, Declaration], confirm: str
) -> Iterator[_Doubt]:
    """Yield one risk for a review to report, listing an MQ object's risky attribute changes.

    `risky` has the declaration of each such attribute, by keyword. `confirm` is the command that
    shows what depends on the object, which a declaration can override.
    """
    if risky:
        values = " ".join(map(edit.sides[-1].text, risky))
        dangers = "; ".join(dict.fromkeys(declaration.danger for declaration in risky.values()))
        confirm = next(
            (declaration.confirm for declaration in risky.values() if declaration.confirm), confirm
        )
        what = f"{values} for {edit.name}" if edit.name else values
        yield _Doubt(edit.key, what, dangers, confirm, [edit.cause], values, keywords=tuple(risky))


def _exclusive_xmitq_doubts(edit: Edit) -> Iterator[_Doubt]:
    """Yield a risk if a generic CLCHNAME now sends channels to a queue that only one can open."""
    new = edit.new
    if (
        new
        and "CLCHNAME" in edit.keywords
        and "*" in new.get("CLCHNAME")
        and new.values.get("SHARE") is False
    ):
        risky = {"SHARE": attribute_declaration("queue", "SHARE")}
        yield from _attribute_doubts(edit, risky, _WHO_USES["QLOCAL"])


def _dropped_keywords(statement: ScriptStatement) -> set[str]:
    """Return the keywords of a DEFINE or ALTER that clwl does not apply, such as ALTDATE."""
    command = statement.command
    if not (command and statement.is_stored and command.verb in ("DEFINE", "ALTER")):
        return set()
    # `others` has the keywords that give no column. Those in `command.kept` are still stored, each
    # with the prefix =. A flag can be negated, as in NOSHARE.
    kept = {key[1:] for key in command.kept} | {"TRIGGER", *_NO_ATTRIBUTES}
    if command.kind == "topic":
        kept.add("TYPE")  # Its only value is LOCAL.
    # These are parsed but have no effect: the kind of object as a keyword, and LIKE in an ALTER.
    ignored = {command.kind.upper(), "LIKE" if command.verb == "ALTER" else ""}
    dropped = {keyword for keyword in command.others if keyword.removeprefix("NO") not in kept}
    return dropped | (ignored & command.attributes.keys())


def _effective_value(network: Network, edit: Edit, state: ObjectState, keyword: str) -> str:
    """Return an attribute's value: MQ's default if a full definition omits it, else `UNSTATED`.

    `state` is the edited object on one side of the change, and `network` is that side.
    """
    is_whole = state.is_whole or (edit.kind == "qmgr" and network.is_scripted(edit.qmgr))
    if keyword not in state.stated and not is_whole:
        return UNSTATED
    if keyword in state.values or keyword in state.defaults:
        return state.get(keyword)
    return initial_value(edit.kind, state.subtype, keyword)


def _authority_doubt(qmgr: str, key: AuthorityKey, lost: set[str], cause: Cause) -> _Doubt:
    name = qmgr if key.objtype == "QMGR" else key.profile
    who = f"{key.entity_type.lower()} {key.entity}"
    return _Doubt(
        QmgrObject(qmgr, AUTHREC, name),
        what=f"taking {','.join(sorted(lost))} for {name} from {who}",
        danger="an application or channel that needs this authority fails with 2035",
        confirm="DISPLAY CONN(*) TYPE(ALL) USERID OBJNAME OPENOPTS",
        causes=[cause],
        value=" ".join([key.entity, *sorted(lost)]),
    )


def _object_names(network: Network, qmgr: str, objtype: str) -> set[str]:
    """Return the names of a queue manager's queues or topics. `objtype` is QUEUE or TOPIC."""
    column = objtype.lower()
    return network.snapshot.names(f"{column}s", column, lambda col: col(c.QMGR) == qmgr)


def _authorities_on(name: str, by_profile: Mapping[str, set[str]]) -> set[str]:
    """Return the authorities on an object, which only the most specific matching profile gives."""
    return by_profile.get(most_specific_profile(by_profile, name) or "", set())


def _lost(had: set[str], has: set[str]) -> set[str]:
    """Return the authorities that are no longer held, except administrative ones."""
    if "ALL" in has:
        return set()
    return had - has - _ADMINISTRATIVE


def _authorities_by_profile(network: Network, qmgr: str, key: AuthorityKey) -> dict[str, set[str]]:
    """Return a user's or group's authorities for one object type on a queue manager, by profile."""
    return {
        row[c.PROFILE]: {*filter(None, (row[c.AUTHORITIES] or "").split(","))}
        for row in network.rows(AUTHORITIES, qmgr, c.ENTITY, key.entity)
        if (row[c.OBJTYPE], row[c.ENTITY_TYPE]) == (key.objtype, key.entity_type)
    }
