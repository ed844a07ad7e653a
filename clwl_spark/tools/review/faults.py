"""Run the checks of one configuration after a change, and subtract the findings from before it.

A finding is *established* if the evidence proves it. `named` lets the user accept a finding by the
names that it is given, which have the form of puts.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import chain, islice
from typing import Final

from clwl_spark.checks.bound_channels import bound_channel_finding, bound_hops
from clwl_spark.checks.dead_ends import dead_letter_queue_findings
from clwl_spark.checks.limits import (
    DEFAULT_LENGTH,
    Stage,
    accepted_length,
    allows_long_messages,
    intended_length,
    length_findings,
    stage_limit,
    stages,
)
from clwl_spark.checks.snapshot import object_findings
from clwl_spark.checks.usage import FlowUsage
from clwl_spark.lakehouse.validate.findings import quarantine_findings, rule_failures
from clwl_spark.mq import commands
from clwl_spark.mq.attributes import (
    POINTERS,
    WORKLOAD_KEYWORDS,
    attribute_declaration,
    column_default,
)
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.vocabulary import SYSTEM_CLUSTER_TRANSMIT
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.outside_senders import new_obstacles
from clwl_spark.routing.paths.changes.restart import obstacles_at_restart
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.connections.authority import check_authority
from clwl_spark.routing.paths.connections.chlauth import Entrance
from clwl_spark.routing.paths.connections.receivers import RECEIVERS
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Cause, Finding, put_names
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Fault, Obstacle, Put
from clwl_spark.routing.paths.queues import queue_or_model
from clwl_spark.routing.paths.references import lacks_members
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import without_empty
from clwl_spark.snapshots.snapshot import is_in
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, CLUSTER_SENDERS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Concern, named
from clwl_spark.tools.review.blame import Blame
from clwl_spark.tools.review.flows import repositories_among
from clwl_spark.tools.shared.mqsc.edits import Edit
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.statements import ScriptStatement

_LINT_RULES: Final = {
    "sender-to-nowhere": ("channel", "CLUSTER"),
    "sender-to-partial-repository": ("channel qmgr", "CLUSTER REPOS"),
    "sender-without-receiver": ("channel", "CLUSTER"),
    "receiver-without-sender": ("channel", "CLUSTER"),
    "repositories-connected": ("qmgr", "REPOS"),
    "conname-of-two": ("channel", "CONNAME"),
    "senders-share-xmitq": ("channel", "XMITQ"),
    "sender-beside-cluster-senders": ("channel queue", "XMITQ CLCHNAME"),
    "default-transmission-queue": ("qmgr", "DEFXMITQ"),
    "clchname-without-channel": ("queue", "CLCHNAME"),
    "queue-outside-its-cluster": ("queue", "CLUSTER"),
    "topic-outside-its-cluster": ("topic", "CLUSTER"),
    "topic-definitions-differ": ("topic", "CLUSTER CLROUTE"),
}
"""The lint rules whose failure can stop messages, with the objects and attributes that cause it."""
_REROUTING: Final = POINTERS | {"CLCHNAME", "CLUSTER", "DEFCLXQ"}


@dataclass(frozen=True)
class NewFaults:
    """Finds the faults that exist only after a change. `flows` are those that it can affect."""

    effect: Effect
    flows: Sequence[FlowChange]
    edits: Sequence[Edit]
    blame: Blame

    def _subtracted(self, check: Callable[[Paths], Iterable[Finding]]) -> list[Finding]:
        """Return a check's findings after the change, minus those before it.

        A fault that was only suspected before, and is established now, counts as new.
        """
        after = {
            (finding.identity, finding.established): finding for finding in check(self.effect.after)
        }
        if not after:
            return []
        before = {(finding.identity, finding.established) for finding in check(self.effect.before)}
        # A fault that was established before is not new, even if it is only suspected now.
        return [
            finding
            for key, finding in after.items()
            if key not in before and (finding.identity, True) not in before
        ]

    def of_bound_channels(self) -> Iterator[Finding]:
        """Yield a note for each hop whose shares change although a channel's handle binds it.

        A receiving channel that binds on open keeps to one host. The new shares therefore hold only
        over many starts of that channel.
        """
        seen = set()
        for change in self.flows:
            old = {hop.place: hop.onward for hop in bound_hops(change.before)}
            for hop in bound_hops(change.after):
                if hop.place not in seen and old.get(hop.place) != hop.onward:
                    seen.add(hop.place)
                    finding = bound_channel_finding(self.effect.changed, hop)
                    yield change_finding(
                        Kind.SHIFTED,
                        Verdict.OK,
                        finding.summary.removesuffix("."),
                        self.blame.causes(change),
                        about=(finding.qmgr, finding.object),
                        fix=finding.fix,
                        confirm=finding.confirm,
                        fault=finding.identity,
                    )

    def of_objects(self) -> Iterator[Concern]:
        """Yield the new references to unusable objects, and the messages that are left behind."""
        qmgrs = {edit.qmgr for edit in self.edits if not edit.is_status}
        for fault in self._subtracted(lambda paths: _object_faults(paths, qmgrs)):
            verdict = Verdict.HARM if fault.established else Verdict.UNKNOWN
            # The edit can be on any member of the queue manager's queue-sharing group.
            members = self.effect.changed.snapshot.groups.members(fault.qmgr)
            edits = _edits_named(fault, (edit for edit in self.edits if edit.qmgr in members))
            yield _concern(Kind.REFERENCE, verdict, fault, edits)

    def of_channels(self) -> Iterator[Concern]:
        """Yield the new obstacles on channels, except those that a compared flow shows."""
        qmgrs = {edit.qmgr for edit in self.edits if _can_affect_channels(edit)}
        shown = {
            _without_value(ending.fault)
            for change in self.flows
            if change.is_changed
            for ending in change.after.problems
        }
        for obstacle in new_obstacles(self.effect.after.network, qmgrs):
            if _without_value(obstacle.fault) not in shown:
                # If no edit is known to be behind it, make ever wider guesses.
                edits = (
                    self.blame.edits_behind_obstacle(obstacle)
                    or _edits_named(_as_finding(obstacle), self.edits)
                    or [edit for edit in self.edits if edit.qmgr == obstacle.owner]
                )
                yield _obstacle_concern(obstacle, edits)

    def of_dead_letter_authority(self) -> Iterator[Concern]:
        """Yield each receiving channel whose user may use the old DEADQ, but not the new one."""
        before = self.effect.before.network
        after = self.effect.after.network
        for edit in self.edits:
            if not (edit.is_altered and "DEADQ" in edit.keywords):
                continue
            old_queue = edit.sides[0].get("DEADQ")
            new_queue = edit.sides[-1].get("DEADQ")
            if not (old_queue and new_queue):
                continue
            for name, channel in sorted(after.definitions(edit.qmgr, "channel").items()):
                if channel[c.SUBTYPE] not in (*RECEIVERS, "CLUSRCVR"):
                    continue
                entrance = Entrance(edit.qmgr, name)
                # The change makes it no worse for a channel that could not use the old queue.
                if check_authority(before, entrance, (old_queue,)).obstacles:
                    continue
                for obstacle in check_authority(after, entrance, (new_queue,)).obstacles:
                    yield _concern(Kind.CHANNEL, Verdict.UNKNOWN, _as_finding(obstacle), [edit])

    def of_restarts(self, statements: Sequence[ScriptStatement]) -> Iterator[Concern]:
        """Yield the obstacles that a channel would meet when it starts after the script stops it.

        A running channel keeps the definitions with which it started, so an earlier fault can take
        effect only now.
        """
        stops = {
            (statement.qmgr, statement.key.name): statement
            for statement in statements
            if statement.words == ("STOP", "CHANNEL")
        }
        if not stops:
            return

        for obstacle in obstacles_at_restart(self.effect.after.network, stops):
            text = (
                f"{obstacle.object} may run only because it started under earlier definitions: "
                f"{obstacle.text}"
            )
            fault = replace(_as_finding(obstacle), summary=text)
            causes = (stop.cause for (_, name), stop in stops.items() if name == obstacle.object)
            finding = _as_change(Kind.CHANNEL, Verdict.UNKNOWN, fault, causes)
            yield named(finding, Put(obstacle.owner, obstacle.object))

    def of_design(self) -> Iterator[Concern]:
        """Yield the new failures of the lint rules about cluster membership and shared queues."""
        suspects = without_empty(
            {
                rule: [edit for edit in self.edits if _sets(edit, kinds, keywords)]
                for rule, (kinds, keywords) in _LINT_RULES.items()
            }
        )
        for finding in self._subtracted(lambda paths: _lint_failures(paths, suspects)):
            edits = _edits_named(finding, suspects[finding.kind])
            if edits and not self._may_be_outside(finding, edits[0]):
                expected, _, actual = finding.summary.partition(" Found: ")
                text = (
                    f"{finding.name} fails the lint rule {finding.kind}: {actual}. "
                    f"Expected: {expected}"
                )
                failure = replace(finding, summary=text, confirm="clwl lint")
                yield _concern(Kind.GATE, Verdict.UNKNOWN, failure, edits)

    def _may_be_outside(self, failure: Finding, edit: Edit) -> bool:
        """Return whether a rule may fail only because the files lack part of a cluster.

        A repository often has only some members of a cluster. A channel or cluster that seems to be
        missing may then be defined elsewhere.

        `failure.kind` is the lint rule, and `edit` is the one that is blamed for it.
        """
        after = self.effect.changed
        own_clusters = after.snapshot.clusters(edit.qmgr)
        members = after.snapshot.lookup(
            CLUSTER_CHANNELS, c.CLUSTER, own_clusters | edit.sides[-1].clusters
        )
        if failure.kind == "clchname-without-channel":
            return any(lacks_members(after, cluster) for cluster in own_clusters)
        if failure.kind == "sender-to-nowhere":
            before = self.effect.before.network.snapshot
            if before.lookup(CLUSTER_CHANNELS, c.CHANNEL, [failure.object]):
                return False  # Its receiver was in the files.
            # Other members may already use this channel to a repository outside the files. If no
            # member in the files is a full repository, the other end must be elsewhere.
            is_used = bool(before.lookup(CLUSTER_SENDERS, c.CHANNEL, [failure.object]))
            return is_used or not repositories_among(members)
        is_partial = not (members and after.has_all_channels(edit.qmgr))
        return is_partial and failure.kind.endswith("outside-its-cluster")

    def of_gates(self, rejects: Sequence[Sequence[Reject]]) -> Iterator[Concern]:
        """Yield the failures for which `clwl validate` would quarantine the changed definitions.

        `rejects` has the unreadable records before and after the change.
        """
        old_rejects, new_rejects = rejects
        failures = quarantine_findings(self.effect.changed.snapshot, new_rejects)
        if not failures:
            return
        earlier = quarantine_findings(self.effect.before.network.snapshot, old_rejects)
        for gate in dict.fromkeys(failures):
            if gate not in earlier:
                failure = _described_gate(gate, "would quarantine the result")
                own = (edit for edit in self.edits if edit.name == gate.object)
                causes = (edit.cause for edit in own if not edit.is_status)
                yield _as_change(Kind.GATE, Verdict.HARM, failure, causes)
            # This gate fails if the files define no queue manager, as when they have only ALTER
            # commands. Those are checked one by one, so the failure is not reported.
            elif gate.kind != "queue_managers.some":
                yield self._old_gate_failure(gate)

    def _old_gate_failure(self, gate: Finding) -> Concern:
        """Report a failure that existed before, and so makes predictions unreliable.

        It is `unknown` if it concerns a queue manager that the change or its flows involve.
        """
        failure = _described_gate(gate, "already quarantines these definitions")
        involved = self._involved_qmgrs
        mentioned = _words(gate) & self.effect.changed.defined
        # A failure that names no queue manager may concern any of them.
        matters = involved & (mentioned or involved)
        verdict = Verdict.UNKNOWN if matters else Verdict.OK
        finding = _as_change(Kind.GATE, verdict, failure, ())
        # `is_removed` lets the lines that earlier changes left in the accept file count too. That
        # is safe, because this failure is not new.
        return named(finding, Put(failure.qmgr, failure.object), is_removed=True)

    @cached_property
    def _involved_qmgrs(self) -> set[str]:
        """The queue managers that the change edits, or that its flows pass."""
        passed = {hop.place.qmgr for change in self.flows for hop in change.after.hops}
        return passed | {edit.qmgr for edit in self.edits}

    def of_longer_messages(self) -> Iterator[Concern]:
        """Yield a finding where a change allows longer messages, but part of their path does not.

        For each flow that now allows a longer message, a message of the new length is followed.
        """
        # Longer messages need a changed MAXMSGL, or a route to other objects while some queue
        # manager allows more than MQ's default length.
        if not (
            self._maxmsgl_edits or (self._reroutes and allows_long_messages(self.effect.changed))
        ):
            return
        # Puts that differ only in their message length count once, and the first of them is kept.
        changes = {replace(change.put, length=0): change for change in reversed(self.flows)}
        intended, accepted, unserved = self._new_lengths(changes)
        faults = list(length_findings(self.effect.after, intended))
        # An unserved put's transmission queue was raised, but no queue behind it was. It is not
        # known which queue was meant, so only one fault is reported.
        faults += islice(length_findings(self.effect.after, unserved), 1)

        # A fault is harm only if a put's ends and its transmission queues all allow more.
        certain = set(map(put_names, accepted.keys() & intended))
        by_names = {put_names(put): change for put, change in changes.items()}
        for fault in faults:
            is_certain = any(affected.names in certain for affected in fault.flows)
            verdict = Verdict.HARM if is_certain else Verdict.UNKNOWN
            # Blame the commands that set MAXMSGL on the path, or else those that changed the flow.
            change = by_names[fault.flows[0].names]
            edits = self._maxmsgl_edits
            path = sorted(stages(self.effect.changed, change.after))
            on_path = [edits[stage].cause for stage in path if stage in edits]
            causes = on_path or self.blame.causes(change)
            finding = _as_change(Kind.LIMIT, verdict, fault, causes)
            yield named(finding, Put(fault.qmgr, fault.object))

    @cached_property
    def _maxmsgl_edits(self) -> dict[Stage, Edit]:
        return {Stage(*edit.key): edit for edit in self.edits if "MAXMSGL" in edit.keywords}

    def _new_lengths(self, changes: Mapping[Put, FlowChange]) -> tuple[dict[Put, int], ...]:
        """Return three sets of puts whose messages can now be longer, each with the new length.

        For the *intended* puts, the sender and a destination allow more. For the *accepted* ones,
        the first transmission queues do. An *unserved* put is an accepted one whose higher MAXMSGL
        no destination uses. A transmission queue is usually raised for only some of the queues
        behind it. If none of them allows longer messages, one was probably forgotten.
        """
        before = self.effect.before.network
        after = self.effect.changed
        intended = {}
        accepted = {}
        served: set[tuple[str, str]] = set()
        for put, change in changes.items():
            old_limit = accepted_length(before, change.before)
            new_limit = accepted_length(after, change.after)
            length = intended_length(after, change.after)
            if length > (intended_length(before, change.before) or DEFAULT_LENGTH):
                intended[put] = length
            # A destination can take longer messages than the transmission queues used to allow, so
            # it explains why their limit was raised.
            if length > old_limit:
                served.update(_transmission_queues(change.after))
            if new_limit > (old_limit or DEFAULT_LENGTH):
                accepted[put] = new_limit

        def is_unserved(change: FlowChange) -> bool:
            if change.is_new or served & _transmission_queues(change.after):
                return False
            # A stage without a name is a queue manager, whose own MAXMSGL does not count here.
            path = stages(after, change.after)
            return any(stage.name and stage in self._maxmsgl_edits for stage in path)

        unserved = {put: limit for put, limit in accepted.items() if is_unserved(changes[put])}
        return intended, accepted, unserved

    def of_lower_limits(self) -> Iterator[Concern]:
        """Yield each object that takes over a flow's messages, but allows fewer or shorter ones."""
        if not self._reroutes:
            return
        first_flows: dict[tuple[Stage, str], FlowChange] = {}
        for change in self.flows:
            if change.is_touched and not (change.is_new or change.before.is_publication):
                for limit in self._new_lower_limits(change):
                    first_flows.setdefault(limit, change)

        for ((qmgr, kind, name), setting), change in first_flows.items():
            keyword, _, _ = setting.partition("(")
            danger = attribute_declaration(kind, keyword).danger
            finding = change_finding(
                Kind.LIMIT,
                Verdict.UNKNOWN,
                f"messages from {change.put.qmgr} to {change.put.target} now depend on {setting} "
                f"of {name or 'the queue manager'} on {qmgr}, which is lower than before: {danger}",
                self.blame.causes(change),
                about=(qmgr, name or qmgr),
                value=setting,
                keywords=[keyword],
                fix="raise the limit to that of the earlier path",
                confirm=f"{commands.display(kind.upper(), name or None, 'ALL')} on {qmgr}",
            )
            yield named(finding, Put(qmgr, name or qmgr))

    def _new_lower_limits(self, change: FlowChange) -> Iterator[tuple[Stage, str]]:
        """Yield each stage that is new on a flow's path, with each limit that is lower there."""
        after = self.effect.changed
        old_stages = stages(self.effect.before.network, change.before)
        if not old_stages:
            return
        for stage in sorted(stages(after, change.after) - old_stages):
            for setting in self._lower_limits(stage, old_stages):
                # A dynamic queue has the limits of its model queue, so the finding names that.
                model = queue_or_model(after, stage.qmgr, stage.name).get(c.QUEUE)
                yield stage._replace(name=model or stage.name), setting

    def _lower_limits(self, stage: Stage, earlier: set[Stage]) -> Iterator[str]:
        """Yield an object's limits that are below all those of a flow's earlier path.

        `earlier` has the stages of that path. Each limit has the form of an MQSC attribute, such as
        `MAXDEPTH(100)`.
        """
        for column in (c.MAXDEPTH, c.MAXMSGL):
            default = int(column_default(QUEUES.name, column))
            limits = (stage_limit(self.effect.before.network, other, column) for other in earlier)
            lowest = min((limit for limit in limits if limit is not None), default=default)
            limit = stage_limit(self.effect.changed, stage, column)
            # A cluster transmission queue that the snapshot lacks is assumed to have the default
            # limit.
            if limit is None and stage.name.startswith(SYSTEM_CLUSTER_TRANSMIT):
                limit = default
            # A queue can share the load with others, so MQ's default depth is enough.
            enough = min(lowest, default) if column == c.MAXDEPTH else lowest
            if limit is not None and limit < enough:
                yield commands.parameter(column.upper(), limit)

    @property
    def _reroutes(self) -> bool:
        """Whether the change can lead messages to objects that they could not reach before.

        It can if it adds or deletes a definition, or alters an attribute that names a target, a
        cluster or a transmission queue.
        """
        return any(
            _REROUTING & {*edit.keywords} if edit.is_altered else not edit.is_status
            for edit in self.edits
        )


def _object_faults(paths: Paths, qmgrs: set[str]) -> Iterator[Finding]:
    """Yield the faults of some queue managers' objects, and of their dead-letter queues."""
    network = paths.network
    yield from object_findings(network, qmgrs)
    for row in filter(None, map(network.snapshot.qmgr, sorted(qmgrs))):
        # Only the DEADQ's definition is checked, so no flows, traffic or blocked puts are passed.
        for finding in dead_letter_queue_findings(FlowUsage(paths, {}, {}), row, []):
            if finding.kind == "dead-letter-queue":
                # No message is known to need the dead-letter queue, so this is not proven harm.
                yield replace(finding, established=False)


def _obstacle_concern(obstacle: Obstacle, edits: Sequence[Edit]) -> Concern:
    """Build the finding for a new obstacle on a channel, and blame it on `edits`.

    The user can accept it by the name of the obstacle's object, or of a queue that the edits alter.
    """
    causes = (edit.cause for edit in edits)
    finding = _as_change(Kind.CHANNEL, Verdict.UNKNOWN, _as_finding(obstacle), causes)
    queues = [
        Put(edit.qmgr, edit.name) for edit in edits if edit.kind == "queue" and edit.is_altered
    ]
    is_removed = any(edit.name == obstacle.object and not edit.new for edit in edits)
    return named(finding, Put(obstacle.owner, obstacle.object), *queues, is_removed=is_removed)


def _lint_failures(paths: Paths, suspects: Mapping[str, list[Edit]]) -> list[Finding]:
    """Run the lint rules in `suspects` on one side of the change."""
    if not suspects:
        return []
    snapshot = paths.network.snapshot
    qmgrs = {edit.qmgr for edit in chain.from_iterable(suspects.values())}
    # Of these two tables, the rules get only the rows of the edited queue managers.
    own_rows = {
        table: snapshot.select(table, lambda col: is_in(col(c.QMGR), qmgrs))
        for table in (QUEUES.name, CHANNEL_STATUS.name)
    }
    return rule_failures(snapshot, suspects, own_rows)


def _described_gate(gate: Finding, consequence: str) -> Finding:
    """Reword a gate's failure for a review. One that names no object is named after the gate."""
    text = (
        f"clwl validate {consequence}: {gate.name} fails the gate {gate.kind}. "
        f"Expected: {gate.summary}"
    )
    return replace(gate, object=gate.object or gate.kind, summary=text, confirm="clwl validate")


def _without_value(fault: Fault) -> tuple[str, str, str]:
    """Return what identifies a fault, apart from the value at fault."""
    return fault.kind, fault.qmgr, fault.object


def _as_finding(obstacle: Obstacle) -> Finding:
    fault = obstacle.fault
    names = _without_value(fault)
    return Finding(*names, obstacle.text, obstacle.fix, confirm=obstacle.confirm, fault=fault)


def _transmission_queues(flow: Flow) -> set[tuple[str, str]]:
    return {(link.qmgr, link.xmitq) for link in flow.links}


def _can_affect_channels(edit: Edit) -> bool:
    """Return whether an edit can decide if a channel starts."""
    # A channel depends only on transmission queues and on MQ's own queues.
    if edit.kind == "queue":
        return edit.name.startswith("SYSTEM.") or any(
            side.get("USAGE") == "XMITQ" for side in edit.sides
        )
    is_workload = edit.is_altered and WORKLOAD_KEYWORDS.issuperset(edit.keywords)
    return not is_workload and edit.kind not in ("topic", "sub", "suspension", "qstatus")


def _sets(edit: Edit, kinds: str, keywords: str) -> bool:
    """Return whether an edit gives one of these attributes a value, or ends a repository's role.

    `kinds` and `keywords` are lists of object kinds and attributes, separated by spaces.
    """
    if edit.kind not in kinds.split() or not edit.new:
        return False
    changed = {*keywords.split()} & {*edit.keywords}
    return "REPOS" in changed or any(map(edit.new.get, changed))


def _words(finding: Finding) -> set[str]:
    """Return the names that a finding mentions."""
    words = re.findall(r"[\w./%]+", finding.summary)
    return {finding.qmgr, finding.object, *(word.rstrip(".") for word in words)} - {""}


def _edits_named(finding: Finding, edits: Iterable[Edit]) -> list[Edit]:
    """Return the edits that are likely to be behind a finding, judging by the names in its text.

    They are the edits of the objects that it mentions. If there are none, they are the edits of the
    queue manager itself, and those whose attributes refer to a mentioned name.
    """
    words = _words(finding)
    may_be_anywhere = not finding.qmgr
    near = [
        edit for edit in edits if not edit.is_status and (may_be_anywhere or edit.qmgr in words)
    ]

    def sets_a_name(edit: Edit) -> bool:
        return any(
            words & {side.get(keyword), *side.clusters}
            for side in edit.sides
            for keyword in edit.keywords
        )

    mentioned = [edit for edit in near if edit.name in words]
    return mentioned or [edit for edit in near if not edit.name or sets_a_name(edit)]


def _as_change(kind: Kind, verdict: Verdict, finding: Finding, causes: Iterable[Cause]) -> Finding:
    """Turn a finding about one configuration into a finding of a review, with the same key."""

    def as_clause(sentence: str) -> str:
        # An object's name keeps its capital.
        if not sentence.startswith(f"{finding.object} on "):
            sentence = re.sub(r"^[A-Z](?=[a-z]* )", lambda match: match[0].lower(), sentence)
        return sentence.removesuffix(".")

    text = as_clause(finding.summary)
    fix = as_clause(finding.fix)
    about = (finding.qmgr, finding.object)
    change = change_finding(kind, verdict, text, causes, finding.flows, about=about, fix=fix)
    return replace(change, confirm=finding.confirm, held=finding.held, fault=finding.identity)


def _concern(kind: Kind, verdict: Verdict, finding: Finding, edits: Sequence[Edit]) -> Concern:
    """Turn a finding about one configuration into a review's finding that blames `edits`.

    The user can accept it by the name of its object, or by that of an object that the edits alter.
    """
    names = (Put(edit.qmgr, edit.name or edit.qmgr) for edit in edits if edit.is_altered)
    change = _as_change(kind, verdict, finding, (edit.cause for edit in edits))
    return named(change, Put(finding.qmgr, finding.object), *names)
