"""Review the difference between two networks.

A *concern* is a finding that has not yet been compared with the user's --accept patterns. A
finding's `accept` is empty if it is only information.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import Risk, attribute_declaration
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import Bind, DefBind, QueueType, Via
from clwl_spark.routing.paths.changes.effect import Effect, unchanged_paths
from clwl_spark.routing.paths.changes.restart import after_restart, channels_using, sender_statuses
from clwl_spark.routing.paths.compare import FlowChange, FlowComparison
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.findings import Cause, Finding, finding_sort_key
from clwl_spark.routing.paths.model import Fault, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.verdicts import Verdict, describe_assumptions
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.routing.plans.class_counts import merged_by_class
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.model import is_about_traffic, key_words
from clwl_spark.tools.assertions.results import AssertionReport, AssertionResult, AssertionVerdict
from clwl_spark.tools.review.acceptance import Acceptance, Concern, named
from clwl_spark.tools.review.back_out import build_back_out
from clwl_spark.tools.review.blame import Blame
from clwl_spark.tools.review.disputed import disputed_concerns
from clwl_spark.tools.review.faults import NewFaults
from clwl_spark.tools.review.flows import FlowReview, repositories_among
from clwl_spark.tools.review.order import MidwayCheck
from clwl_spark.tools.review.resets import reset_concerns
from clwl_spark.tools.review.result import Review
from clwl_spark.tools.review.unproven import UnprovenChanges
from clwl_spark.tools.shared.mqsc.edits import Edit, edits_between
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding, open_xmitq_finding
from clwl_spark.tools.shared.mqsc.statements import QmgrObjectKey, ScriptStatement

_AssertionCheck = Callable[[Paths, Snapshot], AssertionReport]
"""Checks the user's assertions with one source of traffic. The snapshot is the earlier one."""

_SMALL_ESTATE: Final = 150_000
"""Up to this product of queues and queue managers, old problems are counted in every flow."""
_NEGLIGIBLE: Final = 1e-6
_RANKS: Final[dict[str, int]] = {Kind.REFERENCE: 1, Kind.GATE: 1, Kind.NOT_CHECKED: 2}
"""Findings of a higher rank say less about a command than those of a lower one."""
_BOUND: Final = (
    "An application whose handle is bound to a put-disabled local instance gets 2051 until it "
    "opens the queue again."
)
_OUT_OF_SCOPE: Final = (
    "A review does not check messages that are already on their way, or settings outside MQSC."
)


@dataclass(frozen=True, slots=True)
class ReviewedChange:
    """The networks before and after a change, and what reading the change found.

    Attributes:
        statements: the commands that a script ran, or those that only one version of the files has.
        concerns: the findings from reading them.
        is_scripted: the statements run in order.
        notes: what was assumed while reading.
        rejects: the records that could not be read, before and after.
        existing: the earlier DEFINE of each object that a script changes and snapshots omit.
        is_quarantined: `after` is a stored snapshot that failed its validation.
        new_qmgrs: the queue managers that the change creates.
    """

    before: Network
    after: Network
    statements: Sequence[ScriptStatement] = ()
    concerns: Sequence[Concern] = ()
    is_scripted: bool = False
    notes: Sequence[str] = ()
    rejects: tuple[Sequence[Reject], Sequence[Reject]] = ((), ())
    existing: Mapping[QmgrObjectKey, ScriptStatement] = field(default_factory=dict)
    is_quarantined: bool = False
    new_qmgrs: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Criteria:
    """How a change is reviewed.

    `traffic` has the recorded messages of each put. `only_verdict` skips the expensive checks that
    can only add information. `checks_order` examines the states between a script's commands.
    """

    rule_set: RuleSet = field(default_factory=RuleSet)
    traffic: Mapping[Put, float] = field(default_factory=dict)
    acceptance: Acceptance = field(default_factory=Acceptance)
    assertion_checks: Sequence[_AssertionCheck] = ()
    allow_unknown: bool = False
    wants_back_out: bool = False
    only_verdict: bool = False
    checks_order: bool = True


def review_change(
    change: ReviewedChange,
    criteria: Criteria,
    effect: Effect | None = None,
    only: FlowComparison | None = None,
) -> Review:
    """Judge whether an MQ configuration change stops messages, from all the puts it can affect.

    Channels, commands, assertions and quality gates are checked too. Pass `effect` if some paths
    are computed already. `only` limits the review to those puts.
    """
    edits = edits_between(
        change.before.snapshot,
        change.after.snapshot,
        change.statements,
        is_scripted=change.is_scripted,
    )
    if effect is None:
        paths, _ = unchanged_paths(change.before, criteria.rule_set)
        effect = Effect(paths, change.after)
    return _Reviewer(change, criteria, effect, edits, only).review()


class _Reviewer:
    """Compares the flows of one change, and runs the checks on them and on its edits."""

    def __init__(
        self,
        change: ReviewedChange,
        criteria: Criteria,
        effect: Effect,
        edits: Sequence[Edit],
        only: FlowComparison | None,
    ) -> None:
        self._change = change
        self._criteria = criteria
        self._effect = effect
        self._edits = edits
        self._drained = [edit for edit in edits if _drains_instance(edit)]
        self._traffic = merged_by_class(criteria.traffic, effect.before, change.after.snapshot)
        # In a small estate, it is affordable to follow a put from every sender to every queue.
        before = change.before
        self._is_exhaustive = (
            not criteria.only_verdict
            and len(before.defined) * len(before.snapshot.select(QUEUES.name)) <= _SMALL_ESTATE
        )
        self._is_limited = only is not None
        self._comparison = self._compare_flows() if only is None else only

    def review(self) -> Review:
        """Run all checks, and put their findings together."""
        flows = self._comparison.changes
        blame = Blame(self._edits, (self._change.before, self._change.after))
        senders = frozenset(put.qmgr for put in self._traffic)
        adds_information = not self._criteria.only_verdict
        flow_review = FlowReview(self._effect, blame, senders, adds_information)
        # A flow that the change cannot affect is the same object on both sides.
        affected = [flow for flow in flows if flow.before is not flow.after]
        faults = NewFaults(self._effect, affected, self._edits, blame)

        concerns = [
            *flow_review.concerns(flows),
            *self._change.concerns,
            *faults.of_longer_messages(),
            *faults.of_lower_limits(),
            *self._configuration_concerns(faults),
            *self._unproven_concerns(),
            *self._midway_concerns(faults),
        ]
        findings = list(self._criteria.acceptance.by_name(concerns))
        findings = _with_later_effects(findings, faults, flow_review, self._criteria)
        return self._result(findings, affected)

    def _compare_flows(self) -> FlowComparison:
        """Compare the puts that the change can affect, before and after it."""
        effect = self._effect
        puts = [*effect.possible_puts(members=True), *filter(effect.affects, self._traffic)]
        # With all possible puts, the count of old problems is complete.
        if self._is_exhaustive:
            puts += entry_points(self._change.before)
        return effect.comparison({put: self._traffic.get(put, 0.0) for put in puts})

    def _configuration_concerns(self, faults: NewFaults) -> Iterator[Concern]:
        """Yield the findings about the whole configuration, which a review of some puts skips."""
        if self._is_limited:
            return
        change = self._change
        yield from faults.of_channels()
        yield from faults.of_objects()
        yield from faults.of_design()
        yield from faults.of_dead_letter_authority()
        gate_failures = list(faults.of_gates(change.rejects))
        yield from gate_failures or _quarantine(change)
        yield from _bound_handles(self._drained, self._traffic)
        yield from faults.of_bound_channels()
        yield from _lost_repositories(change.after, self._edits)
        if not change.is_scripted:  # A script's commands are checked as they run.
            yield from _deleted_open_xmitqs(change, self._edits)
        for check in self._criteria.assertion_checks:
            yield from _failing_assertions(self._effect, check)

    def _unproven_concerns(self) -> Iterator[Concern]:
        """Yield the risky parts of the change whose effect no flow shows."""
        change = self._change
        unproven = UnprovenChanges(
            self._effect,
            self._comparison.changes,
            self._edits,
            change.statements,
            change.is_scripted,
            change.existing,
            only_these_flows=self._is_limited,
            unused=change.new_qmgrs,
        )
        yield from unproven.concerns()
        yield from disputed_concerns(change.before, change.after, change.statements)

    def _midway_concerns(self, faults: NewFaults) -> Iterator[Concern]:
        """Yield the puts that fail only partway through a script, or when it restarts a channel."""
        if self._change.is_scripted and self._criteria.checks_order and not self._is_limited:
            statements = self._change.statements
            flows = self._comparison.changes
            midway = MidwayCheck(self._effect, statements, self._edits, flows, self._traffic)
            yield from midway.concerns()
            yield from faults.of_restarts(statements)

    def _result(self, findings: Sequence[Finding], affected: Sequence[FlowChange]) -> Review:
        flows = self._comparison.changes
        assumption = describe_assumptions(flow.after for flow in flows if flow.is_changed)
        old_faults = {
            (old.ending.owner, old.ending.object) for old in self._comparison.old_problems
        }
        # A status is listed only if a command changed it.
        causes = (edit.cause for edit in self._edits if not edit.is_status or edit.statements)
        back_out = None
        if self._criteria.wants_back_out:
            back_out = build_back_out(self._effect, self._edits, self._change.statements, affected)

        notes = list(self._change.notes)
        if self._change.new_qmgrs:
            notes.append(
                f"Treated as new, with no applications yet: {join_names(self._change.new_qmgrs)}. "
                "If such a queue manager already runs, commit its current definitions first."
            )
        if self._drained:
            notes.append(_BOUND)
        if assumption:
            notes.append(assumption)
        return Review(
            concerns=_without_repeats(findings, self._edits),
            changes=list(dict.fromkeys(causes)),
            flows=flows,
            old_problems=len(old_faults),
            is_exhaustive=self._is_exhaustive,
            notes=[*notes, _OUT_OF_SCOPE],
            back_out=back_out,
            allow_unknown=self._criteria.allow_unknown,
        )


def _after_restart(now: NewFaults) -> NewFaults | None:
    """Compare the affected flows again, with all channels restarted; None if that changes nothing.

    Both sides are restarted, so a switch that was pending anyway is not blamed on the change.

    A restart makes a channel use its current definitions, such as a new transmission queue.
    """
    if not now.flows:
        return None
    start_paths = now.effect.before
    before = start_paths.network
    after = now.effect.changed
    restarted_before = Network(after_restart(before, before), before.stated)
    restarted_after = Network(after_restart(after, before), after.stated)

    # `after_restart` returns the same snapshot if a restart changes nothing.
    if restarted_after.snapshot is after.snapshot:
        return None

    # Only the puts that the restart affects are compared again.
    restart_effect = Effect(now.effect.after, restarted_after)
    puts = {
        change.put: change.messages for change in now.flows if restart_effect.affects(change.put)
    }
    if not puts:
        return None
    if restarted_before.snapshot is not before.snapshot:
        start_paths = Effect(start_paths, restarted_before).after
    effect = Effect(start_paths, restarted_after)
    return NewFaults(
        effect,
        effect.comparison(puts).changes,
        now.edits,
        Blame(now.edits, (restarted_before, restarted_after)),
    )


def _with_later_effects(
    known: Sequence[Finding], now: NewFaults, review: FlowReview, criteria: Criteria
) -> list[Finding]:
    """Add the problems that appear only after channels restart, and the reset attributes.

    `known` has the findings for the time just after the change, which are not repeated.
    """
    findings = [*known]
    compared = [(now.blame, now.flows)]
    accept_by_name = criteria.acceptance.by_name
    later = _after_restart(now)
    if later:
        compared.append((later.blame, later.flows))
        review = replace(review, effect=later.effect, blame=later.blame, adds_information=False)
        limits = (*later.of_longer_messages(), *later.of_lower_limits())
        keys = {(finding.key, finding.verdict) for finding in known}
        findings += [
            replace(finding, summary=f"after channels restart, {finding.summary}")
            for finding in accept_by_name([*review.concerns(later.flows), *limits])
            if finding.accept and (finding.key, finding.verdict) not in keys
        ]

    # The resets of a command that is already blamed are not harm a second time.
    blamed = {
        cause
        for finding in findings
        if finding.accept and finding.kind in (Kind.STOPPED, Kind.DIVERTED)
        for cause in finding.causes
    }
    return [*findings, *accept_by_name(reset_concerns(now.edits, compared, blamed))]


def _without_repeats(findings: Sequence[Finding], edits: Sequence[Edit]) -> list[Finding]:
    """Sort the findings, and drop those that add nothing to another about the same command.

    A command that changes several things keeps all its findings, or accepting one would hide them.
    """
    several = {edit.cause for edit in edits if _changes_several_things(edit)}
    problems: dict[Cause, list[Finding]] = {}
    for finding in findings:
        if finding.accept:
            for cause in finding.causes:
                problems.setdefault(cause, []).append(finding)

    def is_repeated(finding: Finding, cause: Cause) -> bool:
        is_single = cause not in several
        return any(_says_all_of(other, finding, is_single=is_single) for other in problems[cause])

    def is_needed(finding: Finding) -> bool:
        can_be_dropped = finding.kind in _RANKS and finding.causes and finding.accept
        if not can_be_dropped:
            return True
        repeats = (is_repeated(finding, cause) for cause in finding.causes)
        # A broken reference needs to be reported for only one of its commands.
        if finding.kind == Kind.REFERENCE:
            return not any(repeats)
        return not all(repeats)

    return sorted(filter(is_needed, findings), key=finding_sort_key)


def _says_all_of(other: Finding, finding: Finding, *, is_single: bool) -> bool:
    """Return whether `other` makes `finding` redundant. Both blame the same command.

    `is_single` means that the command changes only one thing, so both must be about that.
    """
    # Only a finding of a lower rank, which is more specific, can replace another.
    if _RANKS.get(other.kind, 0) >= _RANKS[finding.kind]:
        return False
    value = finding.identity.value
    # A broken reference is a repeat if the other finding mentions the same name.
    if finding.kind == Kind.REFERENCE and value and value in other.summary:
        return True
    # Otherwise only an `unknown` is dropped, and only if the other finding covers the whole command
    # or the same value.
    is_whole = is_single or other.kind in (Kind.REJECTED, Kind.UNREADABLE)
    is_same = is_whole or value == other.identity.value
    return is_same and finding.verdict == Verdict.UNKNOWN and not other.accepted


def _changes_several_things(edit: Edit) -> bool:
    """Return whether an edit purges a queue, or sets more than one attribute that has a risk.

    A purge counts as two things, because it deletes the messages as well as the queue.
    """
    risks = (attribute_declaration(edit.kind, keyword).risk for keyword in edit.keywords)
    return "PURGE" in edit.cause.command or bool(
        edit.new and sum(risk != Risk.HARMLESS for risk in risks) > 1
    )


def _drains_instance(edit: Edit) -> bool:
    """Return whether an edit put-disables an instance of a cluster queue."""
    new = edit.sides[-1]
    is_instance = edit.is_altered and new.subtype == QueueType.QLOCAL and bool(new.clusters)
    return is_instance and "PUT" in edit.keywords and new.get("PUT") == "DISABLED"


def _bound_handles(drained: Sequence[Edit], traffic: Mapping[Put, float]) -> Iterator[Concern]:
    """Yield a finding for each put-disabled instance to which local applications may be bound.

    A handle that was bound on open cannot move to another instance, so its puts fail with 2051.
    Only the puts in the recorded `traffic` count.
    """
    for edit in drained:
        # An application binds on open if it asks for that, or if it uses the queue's DEFBIND(OPEN).
        binds = {Bind.ON_OPEN}
        if edit.sides[0].get("DEFBIND") == DefBind.OPEN:
            binds.add(Bind.AS_Q_DEF)
        own = (edit.qmgr, edit.name, Via.LOCAL)
        if any(
            (put.qmgr, put.object_name, put.via) == own and put.bind in binds for put in traffic
        ):
            check = f"{commands.display('QSTATUS', edit.name, 'ALL', TYPE='HANDLE')} on {edit.qmgr}"
            finding = change_finding(
                Kind.NOT_CHECKED,
                Verdict.UNKNOWN,
                f"applications on {edit.qmgr} bind to {edit.name} on open: "
                "an open handle now gets 2051",
                [edit.cause],
                about=(edit.qmgr, edit.name),
                value="PUT(DISABLED)",
                fix=f"have them open the queue again; {check} lists them",
                confirm=check,
            )
            yield named(finding, Put(edit.qmgr, edit.name))


def _deleted_open_xmitqs(change: ReviewedChange, edits: Sequence[Edit]) -> Iterator[Finding]:
    """Yield a finding for each deleted transmission queue that a running channel has open."""
    for edit in edits:
        if edit.kind != "queue" or edit.new:
            continue
        # A capture from after the change can show that the channel has let go of the queue.
        released = {
            status[c.CHANNEL]
            for status in sender_statuses(change.after, edit.qmgr)
            if status[c.STATUS] != "RUNNING" or (status[c.XMITQ] or edit.name) != edit.name
        }
        if channels := channels_using(change.before, edit.qmgr, edit.name) - released:
            fault = Fault(Kind.REJECTED, edit.qmgr, edit.name)
            yield open_xmitq_finding(f"the DELETE of {edit.name}", channels, edit.cause, fault)


def _lost_repositories(after: Network, edits: Sequence[Edit]) -> Iterator[Concern]:
    """Yield a finding for each cluster that a change leaves with fewer than two full repositories.

    Puts do not show that for weeks, because their names stay cached.
    """
    lost: dict[str, list[Cause]] = {}
    for edit in edits:
        # A queue manager's `clusters` are those of which it is a full repository.
        if edit.kind == "qmgr" and edit.old:
            kept = edit.new.clusters if edit.new else set()
            for cluster in sorted(edit.old.clusters - kept):
                lost.setdefault(cluster, []).append(edit.cause)
    for cluster, causes in lost.items():
        members = after.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [cluster])
        repositories = repositories_among(members)
        if len(repositories) == 1:
            text = f"{join_names(repositories)} is now the only full repository of {cluster}"
            yield change_finding(Kind.SINGLE_POINT, Verdict.OK, text, causes, about=("", cluster))
        elif members and not repositories:
            text = f"no full repository of {cluster} remains, so only cached names can be opened"
            about = ("", cluster)
            finding = change_finding(Kind.UNCONFIRMED, Verdict.UNKNOWN, text, causes, about=about)
            yield named(finding, Put(*about))


def _assertion_verdict(old: AssertionResult, new: AssertionResult) -> tuple[Verdict, str]:
    """Return the verdict on an assertion that does not pass, and a phrase for its state."""
    if new.verdict == AssertionVerdict.ERROR:
        return Verdict.UNKNOWN, "cannot be evaluated"
    is_unproven = new.verdict == AssertionVerdict.UNKNOWN
    verdict = Verdict.UNKNOWN if is_unproven else Verdict.HARM
    if old.verdict not in (AssertionVerdict.FAILED, new.verdict):
        return verdict, "is no longer proven" if is_unproven else "now fails"
    # A host that is over its limit already must not get more.
    is_worse = new.violation > old.violation + _NEGLIGIBLE or len(new.failing) > len(old.failing)
    if is_worse and is_about_traffic(new.assertion.statement.fact):
        return verdict, f"{'can fail' if is_unproven else 'fails'} by more than before the change"
    if old.verdict == AssertionVerdict.UNKNOWN:
        return Verdict.OK, "was not proven before the change either"
    return Verdict.OK, "already failed before the change"


def _failing_assertions(effect: Effect, check: _AssertionCheck) -> Iterator[Finding]:
    """Yield a finding for each assertion that fails after the change. An old failure is no harm."""
    before = effect.before.network.snapshot
    after = check(effect.after, before)
    if not (after.failed or after.broken or after.warnings):
        return
    for old, new in zip(check(effect.before, before).results, after.results, strict=True):
        if new.verdict == AssertionVerdict.PASSED:
            continue
        verdict, state = _assertion_verdict(old, new)
        if new.lacks_traffic and not effect.rows:
            # No path changes, even in a failure, so any traffic gives the same loads as before.
            verdict, state = Verdict.OK, "is not affected by the change, and was not evaluated"
        rule = new.assertion
        if rule.is_warning:
            verdict, state = Verdict.OK, f"(a warning) {state}"
        cause = Cause("", rule.name, rule.file, rule.line)
        yield change_finding(
            Kind.ASSERTION,
            verdict,
            f"assertion {rule.name} {state}: {new.said}",
            [cause],
            about=("", key_words(rule.name)),
            value=key_words(new.said).replace("-", " "),
        )


def _quarantine(change: ReviewedChange) -> Iterator[Finding]:
    """Yield a finding if the later snapshot failed a gate that a review does not run."""
    if change.is_quarantined:
        name = change.after.snapshot_id
        fix = "run clwl validate on it to see which gates fail"
        text = f"snapshot {name} is quarantined"
        yield change_finding(
            Kind.GATE, Verdict.UNKNOWN, text, about=("", name), fix=fix, confirm="clwl validate"
        )
