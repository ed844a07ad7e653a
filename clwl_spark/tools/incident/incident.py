"""Explain why an object's messages changed route, and advise what to do.

The shares of the period and their reasons come from the view `host_shares`. The first advice is
to undo the changes that moved messages. The rest comes from comparing the routes before the period
with those at its end, so it also works without messages.

A *way* is one route of a put, with its shares before and after the incident. It is *lost* if the
put could take it before, and cannot now. A parameter named `side` is the put's plan at one of those
two times.

Source: SEMANTICS 1 (S1), 4, 5, 6 and 8.
"""

import shlex
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from operator import attrgetter
from typing import Any, Final

from clwl_spark.errors import ClwlError, InputError, UsageError
from clwl_spark.lakehouse.choice_changes.listing import list_choice_changes
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, sum_dispositions
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import PUT_ENABLED, RECENTLY_USED, RESUMED
from clwl_spark.mq.text.lists import join_names, other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DAILY_HOPS, ObjectType, PlanKind, Via
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.paths.compare import FlowComparison, compare_flows, impacts_by_ending
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import MAX_HOPS, Ending, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PlannedPut, PutPlan
from clwl_spark.routing.paths.readers import (
    InstanceReaders,
    ReaderState,
    instances_text,
    reader_warnings,
    readers_for_put,
    suspect_applications,
)
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.routing.paths.visits import walk_hops
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import group_by, sum_by
from clwl_spark.snapshots.catalog import (
    MissingSnapshotError,
    SnapshotCatalog,
    SnapshotRef,
    snapshot_catalog,
)
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import QUEUE_STATUS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import (
    format_micros,
    format_timestamp,
    from_epoch_micros,
    to_epoch_micros,
)
from clwl_spark.time_options import TimeOption, TimeSpan, micros_before, optional_micros
from clwl_spark.tools.assertions.intent import declared_standbys
from clwl_spark.tools.explain.wording import elimination_reasons, verdict_text
from clwl_spark.tools.incident.causes import diagnose_incident
from clwl_spark.tools.incident.evidence import (
    Change,
    IncidentPeriod,
    PutFilter,
    RequestKey,
    RouteCount,
    RouteKey,
    bound_off_route,
    candidate_routes,
    count_by_route,
    down_channels,
    enable_command,
    in_period,
    last_put_time,
    objects_on_paths,
    put_disabled_queue_types,
    puts_by_bind_option,
    route_key,
    shares_in_period,
    waiting_by_channel,
    with_aliases,
)
from clwl_spark.tools.incident.history import ChangeHistory, change_history
from clwl_spark.tools.incident.model import (
    BoundMessages,
    Incident,
    IncidentChange,
    IncidentPut,
    IncidentWay,
    WaitingMessages,
    lost_ways,
)
from clwl_spark.tools.incident.undo import with_undo
from clwl_spark.tools.shared.fixes import (
    FixCheck,
    extract_commands,
    paths_after_commands,
    worst_assessment,
)


def assess_incident(
    network: Network,
    comparison: FlowComparison,
    routed: DispositionCounts,
    waiting: Sequence[WaitingMessages],
) -> Assessment:
    """Judge whether an incident's messages arrive: ok, harm or unknown. Old faults count too.

    `comparison` has the predicted paths of the puts before and after the incident, and `waiting`
    has the backlogs of their channels.

    Args:
        network: the network at the end of the period.
        routed: the messages of the period, which bindings can keep on a route that is lost.
    """
    predicted = comparison.assessment
    of_messages = routed.assessment
    if predicted.verdict == Verdict.HARM:
        return predicted
    harm = next(_other_harm(comparison, of_messages, waiting), None)
    if harm:
        return Assessment(Verdict.HARM, harm)
    if predicted.verdict == Verdict.UNKNOWN:
        return predicted
    flows = [change.after for change in comparison.changes]
    no_status = _qmgrs_without_status(network, flows)
    if no_status:
        return Assessment(
            Verdict.UNKNOWN,
            f"the definitions show no harm, but no channel status of {join_names(no_status)} was "
            f"captured. Ingest the output of {commands.display('CHSTATUS', '*', 'ALL')}.",
        )

    # If the period has messages, their endings decide. Otherwise the predicted paths do.
    return of_messages if routed.totals else worst_assessment(flows)


def _qmgrs_without_status(network: Network, flows: Sequence[Flow]) -> set[str]:
    """Return the queue managers on these paths at which a stopped channel would go unnoticed.

    They are those whose channels a flow assumes to be running, and the senders for which neither a
    channel status nor a queue status was captured.
    """
    assumed = {qmgr for flow in flows for qmgr in flow.assumed}
    senders = {flow.put.qmgr for flow in flows}

    def has_any_status(qmgr: str) -> bool:
        return bool(
            network.has_status(qmgr) or network.snapshot.lookup(QUEUE_STATUS, c.QMGR, [qmgr])
        )

    return assumed | {qmgr for qmgr in senders if not has_any_status(qmgr)}


def _other_harm(
    comparison: FlowComparison, past: Assessment, waiting: Sequence[WaitingMessages]
) -> Iterator[str]:
    """Yield a sentence for each kind of harm that comparing the two snapshots does not reveal.

    These are faults from before the incident, messages that failed during it, and the object's
    messages that wait for a channel that is down. `past` is the verdict on the period's routed
    messages.
    """
    for problem in comparison.old_problems:
        put = problem.changes[0].put
        ending = problem.ending
        yield (
            f"messages from {put.qmgr} to {put.target} are {ending.phrase}: {ending.detail}. "
            "They did not arrive before this period either."
        )
    if past.verdict == Verdict.HARM:
        yield f"in this period, {past.summary}"
    for backlog in waiting:
        if backlog.is_down and backlog.of_object:
            yield (
                f"{counted(backlog.of_object, 'message waits', 'messages wait')} on {backlog.qmgr} "
                f"for {backlog.channel}, which is {backlog.status}."
            )


def path_fixes(comparison: FlowComparison, puts: Sequence[IncidentPut]) -> list[str]:
    """Return advice texts for the faults that stop an incident's messages on any hop.

    Faults that the advice for restoring a lost route already covers are left out.
    """
    remedies = [way.remedy for _, way in lost_ways(puts)]

    def is_covered(ending: Ending) -> bool:
        """Return whether a remedy names the queue manager and the object that are at fault."""
        where = f"on {ending.owner}: "
        return any(remedy.startswith(where) and ending.object in remedy for remedy in remedies)

    impacts = impacts_by_ending(comparison.changes, lambda change: change.after.problems)
    endings = (impact.ending for impact in impacts)
    return [
        ending.fix for ending in endings if ending.is_harm and ending.fix and not is_covered(ending)
    ]


def simulate_advice(
    paths: Paths, comparison: FlowComparison, puts: Sequence[IncidentPut], fixes: Collection[str]
) -> tuple[FixCheck | None, list[str]]:
    """Simulate the MQSC advised for an incident; return a verdict, and warnings of lost routes.

    `paths` is the network at the end of the incident. The commands come from `fixes`, which are
    advice texts, and from the remedies of the lost ways. The verdict is None if those have no
    commands.
    """
    network = paths.network
    advised = {command for fix in fixes for command in extract_commands(network, fix)}
    restorable = []
    for put, way in lost_ways(puts):
        # A remedy has the form `on QM1: COMMAND`, but `extract_commands` expects `COMMAND on QM1`.
        where, _, remedy = way.remedy.partition(": ")
        if complete := extract_commands(network, f"{remedy} {where}"):
            restorable.append((put, way))
            advised.update(complete)
    mqsc = sorted(advised)
    if not mqsc:
        return None, []

    try:
        fixed = paths_after_commands(paths, mqsc)
    except ClwlError as error:
        return FixCheck.failed(mqsc, error), []
    flows = fixed.flows(change.put for change in comparison.changes)
    warnings = []
    for put, way in restorable:
        names = (put.qmgr, put.object_type, put.object_name, put.object_qmgr, put.via)
        (plan,) = fixed.plans_of([Request(network.snapshot_id, *names)]).values()
        if (way.dest_qmgr, way.channel) not in {route_key(row) for row in plan.routes}:
            warnings.append(
                f"the suggested MQSC is not enough to restore the route from {put.qmgr} to "
                f"{way.dest_qmgr}: another rule eliminates it too. See what changed on it"
            )
    return FixCheck(mqsc, worst_assessment(flows.values())), list(dict.fromkeys(warnings))


_STATUS_RULES: Final = range(8, 12)
_MAX_LISTED: Final = 5
_MAX_REMEDIES: Final = 20
_REVIEW_STEP: Final = (
    "review the changes: a route was lost to a changed definition, not to a channel status"
)
_NO_LONGER_VISIBLE: Final = "the destination or its channel is no longer visible in the cluster"
_NOT_YET_VISIBLE: Final = "the destination or its channel was not visible in the cluster before"


def advice_to_restore_route(
    row: Mapping[str, Any] | None, route: tuple[str, str], qmgr: str, enable: str
) -> str:
    """Return the MQSC that restores or diagnoses an eliminated route, or an empty string.

    Args:
        row: the eliminated candidate; None if it no longer exists.
        route: the destination queue manager and the channel, which is blank for a local route.
        qmgr: the putting queue manager.
        enable: the command that enables puts to the candidate; blank if it is unknown.
    """
    to, channel = route
    if row is None:
        return ""

    # Only three causes have a simple fix: PUT(DISABLED), a suspended queue manager (the rule
    # RESUMED), and a channel's status.
    rule = row[c.ELIMINATED_BY]
    if rule == PUT_ENABLED and enable:
        return f"on {to}: {enable}"
    if rule == RESUMED:
        return f"on {to}: {commands.resume(row[c.CHANNEL_CLUSTER])}"
    if rule in _STATUS_RULES and channel:
        if row[c.STATUS] == "STOPPED":
            return f"on {qmgr}: {commands.start_channel(channel)}"
        return (
            f"on {qmgr}: {commands.display('CHSTATUS', channel)}, and check that {to} and its "
            "listener are running"
        )
    return ""


def missing_candidate_reason(
    plan: Mapping[str, Any], other: Mapping[str, Any], qmgr: str, *, is_now: bool
) -> str:
    """Return a phrase on why a put's route exists in only one of two configuration snapshots.

    `plan` is how the put resolves in the snapshot without the route, and `other` in the one with
    it. `is_now` is True if `plan` is from the later one.
    """
    when = "now" if is_now else "used to"
    if plan[c.REASON] == 0:
        if plan[c.KIND] == PlanKind.LOCAL:
            return f"messages {when} stay on {qmgr}"
        if plan[c.KIND] == PlanKind.XMITQ:
            return f"messages {when} go directly to transmission queue {plan[c.XMITQ]}"
        resolved = (plan[c.RESOLVED_OBJECT], plan[c.RESOLVED_QMGR])
        if resolved != (other[c.RESOLVED_OBJECT], other[c.RESOLVED_QMGR]):
            verb = "resolves" if is_now else "resolve"
            return f"the name {when} {verb} to {' at '.join(filter(None, resolved))}"
    return _NO_LONGER_VISIBLE if is_now else _NOT_YET_VISIBLE


def recovery_steps(
    root: str,
    puts: Sequence[IncidentPut],
    bound: Sequence[BoundMessages],
    waiting: Sequence[WaitingMessages],
    until: int,
    option: str = "--lake",
) -> list[str]:
    """List the steps to recover from an incident: restore routes, reallocate, reopen queues.

    The `clwl` commands in them select the lake with `option` and `root`.

    `until` is the end of the incident, in microseconds.
    """
    steps = _restore_steps(puts)
    readers = (reader for put in puts for reader in put.readers)
    unread = instances_text(ReaderState.NO_READER, readers)
    if unread:
        steps.append(
            f"start a reader for {unread}, or divert new messages with a lower CLWLPRTY or with "
            "PUT(DISABLED)"
        )

    reallocatable = [backlog for backlog in waiting if backlog.is_down and backlog.is_cluster]
    for backlog in reallocatable[:_MAX_LISTED]:
        arguments = [option, root, "--qmgr", backlog.qmgr, "--channel", backlog.channel]
        arguments += ["--status", backlog.status, "--at", format_micros(until)]
        command = shlex.join(["clwl", "reallocate", *arguments])
        messages = counted(backlog.messages, "message")
        steps.append(f"see where the {messages} for {backlog.channel} can go: {command}")

    for binding in bound[:_MAX_LISTED]:
        messages = counted(binding.messages, "message was", "messages were")
        steps.append(
            f"close and reopen {binding.object_name} in the applications on {binding.qmgr}: "
            f"{messages} bound to {binding.dest_qmgr} via {binding.channel}"
        )
    return list(dict.fromkeys(steps))


def _restore_steps(puts: Sequence[IncidentPut]) -> list[str]:
    remedies = [way.remedy for _, way in lost_ways(puts)]
    distinct = list(dict.fromkeys(filter(None, remedies)))
    steps = distinct[:_MAX_REMEDIES]
    unlisted = len(distinct) - len(steps)
    if unlisted:
        steps.append(f"and {unlisted:,} more: --json lists the fix for each route")
    if not all(remedies):
        steps.append(_REVIEW_STEP)
    return steps


_MAX_FIXES: Final = 10


@dataclass(frozen=True, slots=True)
class IncidentQuestion:
    """The puts and the period to investigate, with times in microseconds.

    If `until` is None, the period ends at the object's last message, or else now.
    """

    puts: PutFilter
    since: int
    until: int | None = None


def resolve_question(
    lake: Lake, puts: PutFilter, since: TimeOption, until: TimeOption | None
) -> IncidentQuestion:
    """Build the query of `clwl incident`: the object with its aliases, and the period to examine.

    A time of day in `since` is its last occurrence before `until` or the object's last message.
    Raises UsageError for an invalid time.
    """
    puts = with_aliases(lake, puts)
    zone = lake_zone(lake)
    end = optional_micros("--until", until, zone)
    last = last_put_time(lake, puts) if end is None else end
    begin = micros_before(
        "--since", since, to_epoch_micros(datetime.now(UTC)) if last is None else last, zone
    )
    return IncidentQuestion(puts, begin, end)


def investigate_incident(lake: Lake, question: IncidentQuestion, rules: RuleSet) -> Incident:
    """Compare an object's routes before and after an incident, and find the changes at fault.

    Raises:
        UsageError: the period is empty.
        MissingSnapshotError: no valid snapshot is in force before the period.
        InputError: nothing was put to the object, and no queue manager is specified.
    """
    inquiry = _Investigation(lake, question, rules)
    span = inquiry.span
    paths = inquiry.paths_after

    # Compare the puts' whole paths in the two snapshots, and then their routes at the first hop.
    traffic = inquiry.traffic()
    # `all_matter` reports a path whose end is unknown even if it did not change.
    flows = compare_flows(
        inquiry.paths_before.flows(traffic), paths.flows(traffic), traffic, all_matter=True
    )
    puts = inquiry.compare_first_hops()

    # Find the changes that can be at fault, and what became of the messages.
    senders = {(put.qmgr, way.channel) for put in puts for way in put.ways if way.channel}
    down = down_channels(inquiry.paths_after.network.snapshot, senders)
    waiting = waiting_by_channel(inquiry.lake, down, inquiry.selected, inquiry.span.last)
    history, changes_on_paths = inquiry.changes(puts, flows)
    lost = {(put.qmgr, put.object_name, way.dest_qmgr, way.channel) for put, way in lost_ways(puts)}
    bound = _bound_to_lost_routes(bound_off_route(inquiry.lake, inquiry.counts), lost)
    routed = inquiry.dispositions()

    fixes = [*dict.fromkeys(path_fixes(flows, puts))][:_MAX_FIXES]
    choice_changes = inquiry.choice_changes()
    lasting = [each for each in choice_changes if each.steps]
    undo = [f"{command} on {each.change.qmgr}" for each in lasting for command in each.undo]
    fix_check, still_lost = simulate_advice(paths, flows, puts, [*undo, *fixes])
    recovery = recovery_steps(lake.root, puts, bound, waiting, span.last, lake.option)
    causes = diagnose_incident(
        inquiry.paths_before, paths, traffic, waiting, declared_standbys(lake)
    )
    if choice_changes:
        # These would say less than the changes, and would level a design in place of undoing them.
        causes = [cause for cause in causes if not cause.kind.startswith("starved-by-")]
        recovery = other_than(recovery, _REVIEW_STEP)
    advice = [*(step for each in lasting for step in each.steps), *fixes, *recovery]
    warnings = [*_reader_warnings(puts, paths.network.snapshot), *still_lost]
    if history.skipped:
        warnings.append(
            f"the period has too many snapshots, so the changes of {history.skipped:,} are merged "
            "into those of later ones. The shares cover them all. Specify a shorter period to see "
            "each change"
        )
    return Incident(
        object_name=question.puts.object_name,
        since=format_micros(span.since),
        until=format_micros(span.until),
        before=inquiry.before,
        after=inquiry.after,
        between=[ref.snapshot_id for ref in inquiry.between],
        puts=puts,
        changes=changes_on_paths,
        other_changes=len(history.changes) - len(changes_on_paths) + history.routine,
        bound=bound,
        waiting=waiting,
        advice=list(dict.fromkeys(advice)),
        warnings=warnings,
        assessment=assess_incident(paths.network, flows, routed, waiting),
        comparison=flows,
        dispositions=routed,
        choice_changes=choice_changes,
        causes=causes,
        fix_check=fix_check,
        shares=inquiry.shares,
    )


class _Investigation:
    """An incident's period, snapshots and message counts, and the questions asked of them.

    Attributes:
        before, after: the IDs of the snapshots in force before the period, and at its end.
        between: the snapshots that took effect during the period.
        counts: the object's messages by put and route, during the period and for as long before it.
        by_request: the same counts, grouped by put.
    """

    def __init__(self, lake: Lake, question: IncidentQuestion, rules: RuleSet) -> None:
        self.lake = lake
        self.rules = rules
        self.selected = question.puts

        catalog = snapshot_catalog(lake)
        self.span = _incident_period(lake, question, catalog)
        self.before, self.between = _snapshots_around(catalog, self.span)
        self.after = self.between[-1].snapshot_id if self.between else self.before
        self.paths_of = paths_by_snapshot(lake, rules)
        self.paths_before = self.paths_of(self.before)
        self.paths_after = self.paths_of(self.after)

        counts = count_by_route(lake, self.selected, self.span)
        self.counts = _without_unrelated_aliases(
            counts, self.selected, self.paths_before, self.paths_after
        )
        self.by_request = _counts_by_request(self.counts, self.selected)
        self.shares = shares_in_period(lake, self.by_request, self.span, self.selected.qmgr)
        self.snapshots = (self.paths_before.network.snapshot, self.paths_after.network.snapshot)
        for snapshot in self.snapshots:
            snapshot.check()

    def traffic(self) -> dict[Put, float]:
        """Count the period's messages by put. A put without any counts as 1, to be checked too."""
        messages = {
            request: sum(count.messages for count in counts if count.is_after) or 1
            for request, counts in self.by_request.items()
        }
        return puts_by_bind_option(self.lake, messages, self.span)

    def compare_first_hops(self) -> list[IncidentPut]:
        """Compare each put's routes from its own queue manager, and add who reads its queues."""
        before = _plans_of(self.paths_before, self.by_request)
        after = _plans_of(self.paths_after, self.by_request)
        snapshot = self.paths_after.network.snapshot
        disabled_types = put_disabled_queue_types(snapshot, list(after.values()))

        puts = []
        for request, counts in self.by_request.items():
            now = after[request]
            put = _compare_routes(request, before[request], now, counts, disabled_types, self.rules)
            planned = PlannedPut(snapshot, now.plan, now.candidates, now.routes)
            puts.append(replace(put, readers=readers_for_put(planned)))
        return puts

    def changes(
        self, puts: Sequence[IncidentPut], flows: FlowComparison
    ) -> tuple[ChangeHistory, list[Change]]:
        """Return all changes of the period, and those to objects on the puts' paths."""
        name = self.selected.object_name
        routes = candidate_routes(self.lake, self.shares)
        # The objects are collected twice. The history needs their channels, and subscriptions are
        # matched only if the history changes one.
        channels = objects_on_paths(self.snapshots, name, puts, flows, (), routes).channels
        # If there are too many snapshots to compare, those that have shares are kept first.
        preferred = {row.snapshot_id for row in self.shares.rows}
        history = change_history(self.lake, self.before, self.between, channels, preferred)
        on_paths = objects_on_paths(self.snapshots, name, puts, flows, history.changes, routes)
        return history, [change for change in history.changes if on_paths.concerns(change)]

    def choice_changes(self) -> list[IncidentChange]:
        """Rank the period's changes by how many of the object's messages they moved."""
        since = from_epoch_micros(self.span.since)
        period = self.lake.during(TimeSpan.including(since, from_epoch_micros(self.span.last)))
        names = {request.object_name for request in self.by_request}
        changes = list_choice_changes(
            period, lambda: self.rules, names=names, sender=self.selected.qmgr
        )
        return with_undo(self.lake, changes)

    def dispositions(self) -> DispositionCounts:
        """Count the period's messages by how they ended."""
        counts = Counts.of_detail(self.lake, in_period(self.lake, self.by_request, self.span))
        return sum_dispositions(counts)


def _incident_period(
    lake: Lake, question: IncidentQuestion, catalog: SnapshotCatalog
) -> IncidentPeriod:
    """Return the period to examine. A snapshot that begins exactly at --until is left out."""
    ends_with_snapshot = any(ref.valid_from == question.until for ref in catalog.refs)
    until = question.until
    if until is None:
        until = last_put_time(lake, question.puts)
        if until is None or until <= question.since:
            until = to_epoch_micros(datetime.now(UTC))
    if until <= question.since:
        raise UsageError("--until must be later than --since")
    return IncidentPeriod(question.since, until, includes_until=not ends_with_snapshot)


def _reader_warnings(puts: Sequence[IncidentPut], snapshot: Snapshot) -> list[str]:
    unread: list[str] = []
    readers: list[InstanceReaders] = []
    for put in puts:
        unread += reader_warnings(put.readers, f"the puts on {put.qmgr}")
        readers += put.readers
    findings = suspect_applications(snapshot, readers)
    return [
        *dict.fromkeys(unread),
        *(f"application {finding.applname}: {finding.detail}" for finding in findings),
    ]


def _snapshots_around(
    catalog: SnapshotCatalog, span: IncidentPeriod
) -> tuple[str, list[SnapshotRef]]:
    """Return the snapshot in force before an incident, and those that took effect during it."""
    # The period must begin after the first valid snapshot does, to have an earlier configuration.
    first = from_epoch_micros(catalog.refs[0].valid_from) if catalog.refs else None
    # If the lake has no valid snapshot, `history` raises the error for that.
    name, valid_from = next(iter(catalog.history(first).items()))
    if span.since <= to_epoch_micros(valid_from):
        raise MissingSnapshotError(
            f"no snapshot covers the time before {format_micros(span.since)}, so there is no "
            f"earlier configuration to compare with: the first valid snapshot in {catalog.root}, "
            f"{name}, takes effect at {format_timestamp(valid_from)}. Specify a later --since"
        )
    before = list(catalog.history(from_epoch_micros(span.since - 1)))[-1]
    between = [ref for ref in catalog.refs if span.since <= ref.valid_from <= span.last]
    # This lets the command warn about invalid snapshots in the period.
    catalog.note_skipped(span.since, span.last)
    return before, between


def _counts_by_request(
    put_counts: Sequence[RouteCount], puts: PutFilter
) -> dict[RequestKey, list[RouteCount]]:
    """Group an incident's message counts by sender and name put to, the busiest first.

    Without messages, the selected queue manager gets an empty group, or InputError is raised.
    """
    by_request = group_by(put_counts, attrgetter("asked"))

    def busiest_first(item: tuple[RequestKey, list[RouteCount]]) -> tuple[int, RequestKey]:
        request, counts = item
        return -sum(count.messages for count in counts), request

    if by_request:
        return dict(sorted(by_request.items(), key=busiest_first))
    if puts.qmgr is None:
        raise InputError(
            f"no message to {puts.object_name} was routed around the time of the incident. Run "
            f"`clwl load` and `clwl route --hops {DAILY_HOPS}` first, or use --from QM to "
            "compare that queue manager's routes without messages"
        )
    object_type = puts.object_type or ObjectType.QUEUE.value
    return {RequestKey(puts.qmgr, object_type, puts.object_name, "", Via.LOCAL.value): []}


def _without_unrelated_aliases(
    put_counts: list[RouteCount], puts: PutFilter, old: Paths, new: Paths
) -> list[RouteCount]:
    """Drop the counts of puts to an alias that did not lead to the object during this incident.

    `puts.aliases` come from the definitions of all snapshots. An alias may lead elsewhere both
    before the incident (`old`) and at its end (`new`).
    """
    if not puts.aliases:
        return put_counts
    requests_by_put = {Put.of(Request("", *count.asked)): count.asked for count in put_counts}
    # This computes the hops that `names_on_path` reads.
    old.explore(requests_by_put)
    new.explore(requests_by_put)

    def names_on_path(put: Put, paths: Paths) -> set[str]:
        """Return the names that a put's hops open or resolve to, even past a stopped channel."""
        flow_hops = paths.flow_hops
        reached, _ = walk_hops(put, lambda place: flow_hops[place].hop.onward, MAX_HOPS)
        return {
            name
            for place in reached
            for name in (place.object_name, flow_hops[place].hop.plan[c.RESOLVED_OBJECT])
        }

    unrelated = set()
    for put, request in requests_by_put.items():
        names = names_on_path(put, old) | names_on_path(put, new)
        if names & puts.aliases and puts.object_name not in names:
            unrelated.add(request)
    return [count for count in put_counts if count.asked not in unrelated]


def _plans_of(paths: Paths, keys: Iterable[RequestKey]) -> dict[RequestKey, PutPlan]:
    requests = {key: Request(paths.network.snapshot_id, *key) for key in keys}
    plans = paths.plans_of(requests.values())
    return {key: plans[request] for key, request in requests.items()}


class _RoutesAtTime:
    """A put's routes before an incident, or at its end. `other` is its plan at the other time.

    Attributes:
        shares: the long-run share of each route that the put can take. Only cluster channels are
            named.
    """

    def __init__(
        self, side: PutPlan, other: PutPlan, qmgr: str, rules: RuleSet, *, is_now: bool
    ) -> None:
        plan = side.plan
        if plan[c.REASON] != 0:
            # The blank route stands for the messages whose put fails.
            self.shares = {RouteKey("", ""): 1.0}
        elif plan[c.KIND] in (PlanKind.LOCAL, PlanKind.XMITQ):
            # Such a put has only one route, and involves no cluster channel.
            to = qmgr if plan[c.KIND] == PlanKind.LOCAL else plan[c.RESOLVED_QMGR]
            self.shares = {RouteKey(to, ""): 1.0} if to else {}
        else:
            self.shares = sum_by(
                (route_key(route), float(route[EXPECTED_SHARE])) for route in side.routes
            )

        # Rule 15 (CLWLMRUC) is ignored, because it skips a route only temporarily. If several
        # candidates have the same route, the last one's reason is used.
        whys = elimination_reasons(side.candidates, qmgr, plan[c.VIA], rules.algorithm)
        self._why_eliminated = {
            route_key(candidate): verdict_text(candidate, why)
            for candidate, why in zip(side.candidates, whys, strict=True)
            if candidate[c.ELIMINATED_BY] not in (None, RECENTLY_USED)
        }
        self._why_no_candidate = missing_candidate_reason(plan, other.plan, qmgr, is_now=is_now)

    def why_unused(self, route: RouteKey) -> str:
        """Return why the put cannot take a route at this time; "" if it can.

        It is also "" for the blank route, which stands for failed puts.
        """
        if route in self.shares or not route.dest_qmgr:
            return ""
        # A route without a cluster channel, such as a local one, gets a reason only if a rule
        # eliminated it.
        return self._why_eliminated.get(route, self._why_no_candidate if route.channel else "")


def _compare_routes(
    request: RequestKey,
    old: PutPlan,
    new: PutPlan,
    put_counts: Sequence[RouteCount],
    types: Mapping[tuple[str, str], str],
    rules: RuleSet,
) -> IncidentPut:
    """Compare a put's routes before and after an incident: shares, counts, causes and remedies.

    `types` has the type of each put-disabled queue, by queue manager and name, for the command that
    enables it.
    """
    qmgr = request.qmgr
    before = _RoutesAtTime(old, new, qmgr, rules, is_now=False)
    after = _RoutesAtTime(new, old, qmgr, rules, is_now=True)
    messages_before: Counter[RouteKey] = Counter()
    messages_after: Counter[RouteKey] = Counter()
    for count in put_counts:
        messages = messages_after if count.is_after else messages_before
        messages[RouteKey(count.dest_qmgr, count.channel)] += count.messages
    eliminated = {route_key(row): row for row in new.candidates if row[c.ELIMINATED_BY] is not None}

    def remedy(route: RouteKey) -> str:
        candidate = eliminated.get(route)
        if route in after.shares or candidate is None:
            return ""
        enable = enable_command(new, candidate, types)
        return advice_to_restore_route(candidate, route, qmgr, enable)

    ways = [
        IncidentWay(
            route.dest_qmgr,
            route.channel,
            expected_before=before.shares.get(route, 0.0),
            expected_after=after.shares.get(route, 0.0),
            messages_before=messages_before[route],
            messages_after=messages_after[route],
            verdict_before=before.why_unused(route),
            verdict_after=after.why_unused(route),
            remedy=remedy(route),
        )
        for route in {*before.shares, *after.shares, *messages_before, *messages_after}
    ]
    return IncidentPut(
        qmgr,
        request.object_type,
        request.object_name,
        request.object_qmgr,
        reason_before=old.plan[c.REASON],
        reason_after=new.plan[c.REASON],
        ways=sorted(ways, key=_lost_routes_first),
        via=request.via,
    )


def _lost_routes_first(route: IncidentWay) -> tuple[bool, float, float, str, str]:
    return (
        not route.is_lost,
        -route.expected_before,
        -route.expected_after,
        route.dest_qmgr,
        route.channel,
    )


def _bound_to_lost_routes(
    put_counts: Sequence[RouteCount], lost: Collection[tuple[str, str, str, str]]
) -> list[BoundMessages]:
    """Count the messages that stayed bound to a route lost in an incident, the most first.

    Each item of `lost` is a sender, an object name, a destination and a channel.
    """
    totals: Counter[tuple[str, str, str, str]] = Counter()
    for count in put_counts:
        key = (count.asked.qmgr, count.asked.object_name, count.dest_qmgr, count.channel)
        if key in lost:
            totals[key] += count.messages
    return [
        BoundMessages(*key, totals[key])
        for key in sorted(totals, key=lambda key: (-totals[key], key))
    ]
