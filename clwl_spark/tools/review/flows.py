"""Describe how a change affects flows, grouped by the responsible commands.

A flow is new if its target or its sender did not exist before the change.

A flow's `eventual` endings are those after any waiting messages are sent, and its `streamed`
endings are those of the copies that streaming queues make. An ending's `owner` and `object` name
the definition at fault. A flow is touched if the change alters its path, even if its messages end
as before.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, NamedTuple

from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import Disposition, FailedStep, QmType, Reason
from clwl_spark.routing.paths.acceptance import fault_of_names, is_name_gone, opened_name
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.outages import single_points_of_failure
from clwl_spark.routing.paths.compare import SHARE_TOLERANCE, FlowChange, subscriptions
from clwl_spark.routing.paths.findings import Cause, Finding, affected_flows
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import ANY_QUEUE, Ending, Fault, Put
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.put_plans import UNKNOWN_NAME_REASONS
from clwl_spark.routing.paths.subscriptions import Subscription
from clwl_spark.routing.paths.verdicts import Verdict, percent
from clwl_spark.rows import Row, without_empty
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, SUBSCRIPTIONS
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Acceptance, Concern, Group
from clwl_spark.tools.review.blame import Blame, route_alternatives
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding

_MAX_SHARES_LISTED: Final = 4
_DISABLED: Final = (Reason.PUT_INHIBITED, Reason.CLUSTER_PUT_INHIBITED)


class ShareShift(NamedTuple):
    """A destination's share of a put's messages, before and after a change."""

    old: float
    new: float

    @property
    def gain(self) -> float:
        return self.new - self.old


_NO_SHIFT: Final = ShareShift(0.0, 0.0)
_Shifts = Mapping[tuple[str, str], ShareShift]
"""The shifts of one put, for each queue manager and queue whose share changes."""


class _Difference(NamedTuple):
    """One effect of a change on one put, such as a new failure or a diversion.

    `share` is the share of the put's messages that it affects. `points` names the new single points
    of failure, if that is the effect.
    """

    kind: Kind
    verdict: Verdict
    change: FlowChange
    share: float
    ending: Ending | None = None
    points: str = ""
    causes: Sequence[Cause] = ()

    @property
    def is_failure(self) -> bool:
        """Whether the effect is a problem, or stops messages even if that is only a delay."""
        return self.verdict != Verdict.OK or self.kind == Kind.STOPPED


@dataclass(frozen=True)
class FlowReview:
    """Turns the compared flows of a change into findings.

    `recorded_senders` are the queue managers on which the traffic has puts.
    """

    effect: Effect
    blame: Blame
    recorded_senders: frozenset[str] = frozenset()
    adds_information: bool = True

    def concerns(self, changes: Sequence[FlowChange]) -> Iterator[Concern]:
        """Yield review findings on puts whose paths change, grouped by effect and by command."""
        build = partial(_group_finding, self.effect)
        for verdict, group in self._grouped(self._differences(changes)):
            # A problem stays a group, so that name patterns can accept its puts one by one.
            yield build(group) if verdict == Verdict.OK else Group(group, build, self._is_named)

    def _differences(self, changes: Sequence[FlowChange]) -> list[_Difference]:
        """List the effects of the change on all compared puts."""
        differences = [
            difference
            for change in changes
            if change.is_touched
            for difference in self._classify_differences(change)
        ]
        # Shifted shares and single points of failure are only information, and never change the
        # verdict.
        if not self.adds_information:
            return [difference for difference in differences if difference.kind != Kind.SHIFTED]

        failing = {difference.change.put for difference in differences if difference.is_failure}
        working = (change for change in changes if change.put not in failing)
        return [*differences, *self._new_single_points(working)]

    def _grouped(
        self, differences: Sequence[_Difference]
    ) -> Iterator[tuple[Verdict, list[_Difference]]]:
        """Group differences by kind and verdict, and then by the commands to blame."""
        groups: dict[tuple[Kind, Verdict], dict[tuple[Cause, ...], list[_Difference]]]
        groups = defaultdict(lambda: defaultdict(list))
        for difference in differences:
            causes = self.blame.causes(difference.change, difference.ending)
            origins = tuple(sorted(set(map(self._origin, causes))))
            by_causes = groups[difference.kind, difference.verdict]
            by_causes[origins].append(difference._replace(causes=causes))
        for (_, verdict), by_causes in groups.items():
            for group in _merge_by_causes(by_causes).values():
                yield verdict, group

    def _origin(self, cause: Cause) -> Cause:
        """Return the key under which findings about the same command are grouped.

        It is the command without the queue manager that ran it. The files of each member of a
        queue-sharing group may repeat a command, so those copies get one key for the group.
        """
        # A cause has a `difference` if it describes an edit, which is an object that differs.
        group = self.effect.changed.snapshot.groups.get(cause.qmgr)
        return Cause(group, cause.command) if group and cause.difference else cause.origin

    def _is_named(self, acceptance: Acceptance, difference: _Difference) -> bool:
        """Return whether the user's --accept patterns accept one effect of the change on a put.

        The name that must match depends on the effect: the channel for a doubt about a channel, the
        put and its new queue for a diversion, and otherwise the put or its lost subscriptions.
        """
        change = difference.change
        ending = difference.ending
        put = change.put
        is_removed = all(is_name_gone(put, end) for end in change.after.endings)
        is_put_named = acceptance.covers(put, is_removed=is_removed)

        # If the sender is removed, or the effect has no ending, only the put's own name can match.
        if put.qmgr not in self.effect.changed.defined or not ending:
            return is_put_named
        if difference.kind == Kind.CHANNEL:
            at_fault = Put(ending.owner, ending.object)
            channel = Put(ending.owner, ending.channel)
            return acceptance.covers(at_fault) or acceptance.covers(channel)
        if difference.kind == Kind.DIVERTED:
            return acceptance.covers(put, moved_to=ending.queue)
        lost = _lost_subscriptions(change, ending)
        if lost:
            are_named = all(map(partial(self._is_subscription_named, acceptance), lost))
            return is_put_named or are_named
        # The change sends the put to a new target, where it fails. That can be intended only if the
        # target is disabled or stopped for now, so the user must name the target too.
        if ending.is_harm and self.blame.is_redirected(change.after, ending):
            is_off = ending.reason in _DISABLED or ending.cause in ("GET_DISABLED", "CHANNEL_DOWN")
            return is_off and acceptance.covers(Put(ending.owner, ending.object)) and is_put_named
        return is_put_named

    def _is_subscription_named(self, acceptance: Acceptance, subscription: Subscription) -> bool:
        """Return whether a name pattern accepts that a subscription no longer gets publications.

        The pattern must match the subscription's name, or that of its queue manager if the change
        removes the whole queue manager.
        """
        after = self.effect.changed
        qmgr = subscription.qmgr
        name = subscription.sub_name if qmgr in after.defined else qmgr
        is_removed = not after.row(SUBSCRIPTIONS, qmgr, c.SUB_NAME, name)
        return acceptance.covers(Put(qmgr, name), is_removed=is_removed)

    def _classify_differences(self, change: FlowChange) -> list[_Difference]:
        """List a change's effects on a put: failures, unknowns, repairs, diversions, new shares."""
        harm = {
            ending: share
            for ending, share in change.new_harm.items()
            if not self._is_inherited(change, ending)
        }
        harm |= self._failed_repairs(change)
        is_delay = bool(harm) and self._is_unused_route(change, harm)
        harm_verdict = Verdict.OK if is_delay else Verdict.HARM
        unknowns, new_remote_names = _split_unknowns(change)
        differences = [
            *_by_ending(change, Kind.STOPPED, harm_verdict, harm),
            *_by_ending(change, Kind.UNCONFIRMED, Verdict.UNKNOWN, unknowns),
            *_by_ending(change, Kind.UNCONFIRMED, Verdict.OK, new_remote_names),
            *_by_ending(change, Kind.NO_READER, Verdict.OK, change.newly_unread),
            *_by_ending(change, Kind.REPAIRED, Verdict.OK, change.repaired),
            *self._diversions(change),
        ]

        # A shift of shares is reported only if nothing more important explains it.
        is_explained = any(difference.kind != Kind.NO_READER for difference in differences)
        # Each moved message counts twice here: where it used to arrive, and where it arrives now.
        moved = min(sum(abs(shift.gain) for shift in share_shifts(change).values()) / 2, 1.0)
        if moved and not (change.is_new or is_explained):
            differences.append(_Difference(Kind.SHIFTED, Verdict.OK, change, moved))
        return differences

    def _failed_repairs(self, change: FlowChange) -> dict[Ending, float]:
        """Return the failures that remain although the change gives a failing put a new target.

        For example, an alias had an unknown TARGET, and the change sets another unknown one. The
        put failed before too, but this failure is the change's fault.
        """
        # The fault must differ from the earlier one, unless the unknown name is a queue manager's.
        return {
            ending: share
            for ending, share in change.old_problems.items()
            if ending.reason in UNKNOWN_NAME_REASONS
            and (ending.cause == FailedStep.QMGR_NAME or not _had_fault(change, ending, 0.0))
            and self.blame.is_redirected(change.after, ending)
        }

    def _is_unused_route(self, change: FlowChange, harm: Iterable[Ending]) -> bool:
        """Return whether a put's `harm` is only a stopped cluster channel that nothing needs.

        The review tries hypothetical puts to each queue manager by name, and any stopped channel
        delays those. They are not harm if the recorded traffic has none, unless the destination
        makes puts itself. It may then await replies that the traffic lacks.
        """
        senders = self.recorded_senders
        snapshot = self.effect.changed.snapshot
        # Without any recorded traffic, no put is known to be unused. ANY_QUEUE marks a hypothetical
        # put.
        if not senders or change.put.object_name != ANY_QUEUE or change.messages:
            return False
        may_await_replies = any(ending.qmgr in senders for ending in change.before.eventual)
        return not may_await_replies and all(
            ending.cause == "CHANNEL_DOWN"
            and snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [ending.object])
            for ending in harm
        )

    def _is_inherited(self, change: FlowChange, ending: Ending) -> bool:
        """Return whether the failure of a newly possible put is not the reviewed change's fault.

        That is so if the fault existed before, or if a new queue is created disabled.
        """
        if not change.is_new:
            return False
        network = self.effect.before.network
        if ending.cause == "CHLAUTH" and not network.is_ingested(ending.qmgr):
            return False  # The links of a new queue manager are new too.
        is_disabled = ending.reason in _DISABLED or ending.cause == "GET_DISABLED"
        # A new queue that is created disabled is excused only for the puts on its own queue
        # manager.
        if is_disabled and not network.snapshot.lookup(QUEUES, c.QUEUE, [ending.object]):
            return ending.qmgr == change.put.qmgr
        # The fault is taken to be an old one if it is on another queue manager, and no object on
        # the way to it is edited.
        return ending.owner != change.put.qmgr and not self._is_path_edited(change, ending)

    def _is_path_edited(self, change: FlowChange, ending: Ending) -> bool:
        """Return whether the change edits the object at fault, or one on a put's way to it."""
        puts = [hop.place for hop in change.after.path_to(ending)]
        objects = [
            (put.qmgr, name) for put in puts for name in (put.object_name, put.object_qmgr) if name
        ]
        objects += [(ending.owner, ending.object), (ending.owner, opened_name(change.put))]
        return any(self.blame.is_edited(qmgr, name) for qmgr, name in objects)

    def _lost_queues(self, change: FlowChange, shifts: _Shifts) -> set[str]:
        """Return the names of the queues that get fewer of a put's messages on some host."""
        lost = {queue for (_, queue), shift in shifts.items() if shift.new < shift.old}
        # Messages that used to leave the snapshot and now stay in it are diverted too.
        for ending in change.before.eventual:
            is_gone = ending.is_unknown and ending not in change.after.eventual
            if is_gone and ending.queue and ending.qmgr not in self.effect.changed.defined:
                lost.add(ending.queue)
        return lost

    def _diversions(self, change: FlowChange) -> Iterator[_Difference]:
        """Yield the new destinations that a change diverts a put to, except new cluster instances.

        That is how a cluster grows. A new instance still counts if it intercepts messages.
        """
        shifts = share_shifts(change)
        lost = self._lost_queues(change, shifts)
        if not lost:
            return

        destinations = {**change.after.streamed, **change.after.eventual}
        for ending, share in destinations.items():
            if not self._takes_over_messages(change, ending, shifts):
                continue
            is_new = not shifts[ending.qmgr, ending.queue].old
            if not _is_another_instance(change, ending, lost):
                yield _Difference(Kind.DIVERTED, Verdict.HARM, change, share, ending)
            elif is_new and any(hop.place.qmgr == ending.qmgr for hop in change.before.hops):
                # It keeps messages that used to pass through its host.
                # Every new host of a cluster queue keeps its own puts. That is harm only if the
                # recorded traffic shows that it makes some.
                is_unused_own_put = ending.qmgr == change.put.qmgr and not change.messages
                verdict = Verdict.OK if is_unused_own_put else Verdict.HARM
                yield _Difference(Kind.DIVERTED, verdict, change, share, ending)

    def _takes_over_messages(self, change: FlowChange, ending: Ending, shifts: _Shifts) -> bool:
        """Return whether a destination gains messages, other than by a mere shift of shares."""
        shift = shifts.get((ending.qmgr, ending.queue), _NO_SHIFT)
        # A shared queue is the same destination through any member of its group.
        hosts = self.effect.changed.snapshot.hosts(ending.qmgr, ending.queue)
        gain = sum(shifts.get((host, ending.queue), _NO_SHIFT).gain for host in hosts)
        if not (ending.has_arrived and shift.new > shift.old and gain >= SHARE_TOLERANCE):
            return False
        if shift.old:
            # A queue that already got some messages is a diversion only if the change redirects the
            # put to it, and empties an old destination.
            is_emptied = any(not other.new for other in shifts.values())
            may_be_replaced = is_emptied and not change.new_harm
            if not (may_be_replaced and self.blame.is_redirected(change.after, ending)):
                return False
        # A streaming queue's copies only follow their messages, if those moved.
        is_copy = ending not in change.after.eventual
        return not is_copy or change.before.endings == change.after.endings

    def _new_single_points(self, changes: Iterable[FlowChange]) -> Iterator[_Difference]:
        """Yield the puts whose paths have more single points of failure after the change."""
        narrowed = {change.put: change for change in changes if _works_with_fewer_routes(change)}
        now = single_points_of_failure(self.effect.after, [*narrowed]) if narrowed else {}
        exposed = list(without_empty(now))
        if not exposed:
            return
        earlier = single_points_of_failure(self.effect.before, exposed)
        for put in exposed:
            old = earlier.get(put, ())
            # A flow that only moves from one single host to another is no more exposed.
            if len(now[put]) > len(old):
                names = {point.name for point in now[put] if point not in old}
                qmgrs = join_names(names & self.effect.changed.defined)
                points = qmgrs or f"channel {join_names(names)}"
                yield _Difference(Kind.SINGLE_POINT, Verdict.OK, narrowed[put], 1.0, points=points)


def _works_with_fewer_routes(change: FlowChange) -> bool:
    """Return whether a put works before and after the change, but loses a route or a fallback."""
    if change.before is change.after or change.before.problems or change.after.problems:
        return False
    return bool(_possible_routes(change.before) - _possible_routes(change.after))


def _split_unknowns(change: FlowChange) -> tuple[dict[Ending, float], dict[Ending, float]]:
    """Return a put's unknown endings in two parts: the doubts, and the new remote names."""
    doubts = {}
    new_remote_names = {}
    for ending, share in change.unknowns.items():
        # A wrong name in a trigger is a fault of the definitions, and may be an earlier one.
        is_old_fault = ending.cause == "TRIGGER" and _had_fault(change, ending, share)
        # A new name for a partner's queue can never be followed, but it takes nothing away.
        if change.is_new and ending.cause == "NOT_INGESTED":
            new_remote_names[ending] = share
        elif not is_old_fault:
            doubts[ending] = share
    return doubts, new_remote_names


def _by_ending(
    change: FlowChange, kind: Kind, verdict: Verdict, shares: Mapping[Ending, float]
) -> Iterator[_Difference]:
    """Yield a difference for each ending in `shares`. A doubt about a channel has its own kind."""
    for ending, share in shares.items():
        own_kind = Kind.CHANNEL if _is_channel_doubt(kind, ending) else kind
        yield _Difference(own_kind, verdict, change, share, ending)


def _is_another_instance(change: FlowChange, ending: Ending, lost: set[str]) -> bool:
    """Return whether a new destination is only another instance of a queue that loses messages.

    `lost` has the names of those queues. The instance must be chosen by balancing, or get a
    streaming queue's copies.
    """
    is_copy = ending not in change.after.eventual
    return ending.queue in lost and (is_copy or _is_balanced(change.after, ending))


def _had_fault(change: FlowChange, ending: Ending, share: float) -> bool:
    """Return whether at least this share of a put's messages met a fault before the change.

    The fault is the one behind `ending`.
    """
    earlier = change.before.problems.items()
    return any(
        old.fault == ending.fault and old_share > share - SHARE_TOLERANCE
        for old, old_share in earlier
    )


def _is_channel_doubt(kind: Kind, ending: Ending) -> bool:
    """Return whether a change makes a put depend on a channel that may not be able to start."""
    # The cause PORT, a CONNAME whose port has no listener, counts even if the ending is certain.
    is_unsure = ending.is_unknown or ending.cause == "PORT"
    return kind != Kind.REPAIRED and bool(ending.channel) and is_unsure


def _lost_subscriptions(change: FlowChange, ending: Ending) -> list[Subscription]:
    """Return the subscriptions that a change cuts off from a publication.

    The list is empty unless `ending` says that a subscriber's queue gets no copy.
    """
    if ending.disposition != Disposition.NO_SUBSCRIBER:
        return []
    lost = subscriptions(change.before) - subscriptions(change.after)
    # A subscription whose DEST is not a final queue went through an alias or a remote queue. It may
    # have fed the queue of `ending`, so it is included.
    ends = {(old.qmgr, old.queue) for old in change.before.endings}
    return [
        subscription
        for subscription in lost
        if (subscription.qmgr, subscription.dest) == (ending.qmgr, ending.queue)
        or (subscription.qmgr, subscription.dest) not in ends
    ]


def sender_rank(effect: Effect, put: Put) -> tuple[bool, ...]:
    """Return a sort key for a review's example puts, with likely application puts first.

    A put to ANY_QUEUE is only hypothetical. Applications are less likely on a full repository, or
    on a queue manager without client channels.
    """
    return put.object_name == ANY_QUEUE, *_sender_role(effect.before.network, put.qmgr)


@cached_per_network
def _sender_role(network: Network, qmgr: str) -> tuple[bool, bool]:
    """Return whether a queue manager is a full repository, and whether it lacks client channels."""
    receivers = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
    channels = network.definitions(qmgr, "channel").items()
    return (
        bool(repositories_among(receivers)),
        not any(
            channel[c.SUBTYPE] == "SVRCONN" and not name.startswith("SYSTEM.")
            for name, channel in channels
        ),
    )


def repositories_among(receivers: Iterable[Row]) -> set[str]:
    """Return the full repositories that some rows of `cluster_channels` show."""
    return {receiver[c.QMGR] for receiver in receivers if receiver[c.QMTYPE] == QmType.REPOS}


def _is_balanced(flow: Flow, ending: Ending) -> bool:
    """Return whether workload balancing, not an explicit queue manager, chose a destination."""
    return any(
        route[c.DEST_QMGR] == ending.qmgr
        and route[c.CLUSTER]
        and hop.plan[c.RESOLVED_QMGR] != ending.qmgr
        for hop in flow.hops
        for route in hop.routes
    )


def _possible_routes(flow: Flow) -> set[object]:
    """Return the routes that a put takes or could fall back on at any hop, with their senders."""
    return {
        (flow_hop.hop.place.qmgr, route)
        for flow_hop in flow.flow_hops
        for route in route_alternatives(flow_hop)
    }


def _arrival_shares(flow: Flow) -> dict[tuple[str, str], float]:
    """Return the share of a put's messages that finally arrives on each (queue manager, queue)."""
    shares: dict[tuple[str, str], float] = defaultdict(float)
    for ending, share in (*flow.eventual.items(), *flow.streamed.items()):
        if ending.has_arrived:
            shares[ending.qmgr, ending.queue] += share
    return shares


def share_shifts(change: FlowChange) -> dict[tuple[str, str], ShareShift]:
    """Return a put's (old, new) share on each (queue manager, queue) whose share a change moves."""
    old = _arrival_shares(change.before)
    new = _arrival_shares(change.after)
    return {
        place: ShareShift(old[place], new[place])
        for place in sorted({*old, *new})
        if abs(old[place] - new[place]) > SHARE_TOLERANCE
    }


def _merge_by_causes(
    groups: Mapping[tuple[Cause, ...], list[_Difference]],
) -> dict[tuple[Cause, ...], list[_Difference]]:
    """Merge groups of puts that are keyed by the MQSC commands to blame, to report fewer findings.

    A group joins a larger one whose commands include all of its own.
    """
    merged: dict[tuple[Cause, ...], list[_Difference]] = {}
    # For each command, this lists the keys of `merged` that include it.
    containing: dict[Cause, list[tuple[Cause, ...]]] = defaultdict(list)
    for causes in sorted(groups, key=lambda key: (-len(groups[key]), -len(key), key)):
        wider = containing[causes[0]] if causes else []
        home = next((other for other in wider if {*causes} <= {*other}), causes)
        merged.setdefault(home, []).extend(groups[causes])
        if home == causes:
            for cause in causes:
                containing[cause].append(causes)
    return merged


def _group_finding(effect: Effect, group: Sequence[_Difference]) -> Finding:
    """Build one review finding for puts that a change affects alike, with the best example."""
    ordered = sorted(group, key=partial(_example_rank, effect))
    example = ordered[0]
    # If half of its messages are dead-lettered on each of two hosts, the finding reports all.
    share = sum(
        other.share
        for other in ordered
        if other.change is example.change and _has_same_disposition(other, example)
    )
    finding = change_finding(
        example.kind,
        example.verdict,
        _describe_difference(example._replace(share=share)),
        sorted({cause for difference in group for cause in difference.causes}),
        affected_flows((each.change.put, each.share, each.change.messages) for each in ordered),
        fault=_group_fault(group),
    )

    ending = example.ending
    # The ending of a repair is the old failure, so it has no path or fix to show.
    if not ending or example.kind == Kind.REPAIRED:
        return finding
    # The usual advice for an unknown name does not suit one that was just removed.
    has_fix = example.kind != Kind.DIVERTED and not is_name_gone(example.change.put, ending)
    return replace(
        finding,
        qmgr=ending.owner,
        object=ending.object,
        path=tuple(describe_path(example.change.after, ending)),
        fix=ending.fix if has_fix else "",
        confirm=ending.fix if ending.is_unknown else "",
    )


def _example_rank(effect: Effect, difference: _Difference) -> tuple[object, ...]:
    """Prefer traffic, then an application's put, then the sender furthest from the change."""
    change = difference.change
    hops = max(len(change.before.flow_hops), len(change.after.flow_hops))
    return -change.messages * difference.share, sender_rank(effect, change.put), -hops, change.put


def _group_fault(group: Sequence[_Difference]) -> Fault:
    """Return the identity of a group's finding, from which its key for --accept is built.

    It consists of the root causes, and of the names whose puts they affect.
    """
    kind = group[0].kind
    names = {opened_name(difference.change.put) for difference in group}
    endings = {difference.ending for difference in group if difference.ending}
    # A diversion is identified by its new destinations. An effect without endings, such as a shift
    # of shares, is identified by its first name.
    if kind == Kind.DIVERTED:
        faults = {Fault(kind, ending.qmgr, ending.queue) for ending in endings}
    elif endings:
        faults = {ending.fault for ending in endings}
    else:
        faults = {Fault(kind.replace("_", "-"), "", min(names))}
    first, *others = sorted(faults)
    # A channel's fault is the same whichever flows cross the channel.
    if kind == Kind.CHANNEL:
        names = set()
    return fault_of_names(first, names).with_values(*(other.key for other in others))


def _has_same_disposition(one: _Difference, other: _Difference) -> bool:
    """Return whether two affected puts end alike, such as dead-lettered with one reason code."""
    if one.ending and other.ending:
        is_same_kind = one.ending.disposition == other.ending.disposition
        return is_same_kind and one.ending.reason == other.ending.reason
    return one.ending is other.ending


def describe_path(flow: Flow, ending: Ending) -> list[str]:
    """Return a text per hop, such as `QM1 (ORDERS)`, for a put's path to one final result."""
    return [f"{hop.place.qmgr} ({opened_name(hop.place)})" for hop in flow.path_to(ending)]


def _describe_destination(ending: Ending) -> str:
    return Put("", ending.queue or "a subscriber's queue", ending.qmgr).target


def _describe_shifts(change: FlowChange) -> str:
    shifts = share_shifts(change)
    places = sorted(shifts, key=lambda place: -abs(shifts[place].gain))
    parts = [
        f"{qmgr} from {percent(shifts[qmgr, queue].old)} to {percent(shifts[qmgr, queue].new)}"
        for qmgr, queue in places[:_MAX_SHARES_LISTED]
    ]
    if len(places) > _MAX_SHARES_LISTED:
        parts.append("...")
    return ", ".join(parts)


def _describe_part(difference: _Difference, ending: Ending) -> str:
    """Return the words that go before "messages" if only copies, or only some of them, end so."""
    flow = difference.change.after
    if ending in flow.streamed or flow.is_publication:
        return "copies of the "
    if difference.share < 1 - SHARE_TOLERANCE:
        return f"{percent(difference.share)} of the "
    return ""


def _describe_difference(difference: _Difference) -> str:
    """Describe in a clause what happens to one put's messages after a change."""
    change = difference.change
    ending = difference.ending
    put = change.put
    messages = f"messages from {put.qmgr} to {put.target}"
    if difference.kind == Kind.SINGLE_POINT:
        return f"{messages} now depend on {difference.points}"

    # Apart from a single point of failure, only a shift of shares has no ending.
    if ending is None:
        return f"the share of {messages} changes on {_describe_shifts(change)}"
    if ending.is_unknown:
        return f"cannot confirm that {messages} arrive: {ending.detail}"
    messages = _describe_part(difference, ending) + messages
    if difference.kind == Kind.DIVERTED:
        # Name the destinations that the put no longer reaches, or else all that it used to reach.
        old = {*change.before.eventual, *change.before.streamed}
        new = {*change.after.eventual, *change.after.streamed}
        former = (old - new) or change.before.eventual
        earlier = join_names(_describe_destination(end) for end in former if not end.is_harm)
        itself = ", the sender itself," if ending.qmgr == put.qmgr else ""
        return f"{messages} now end on {_describe_destination(ending)}{itself} instead of {earlier}"
    if difference.kind == Kind.REPAIRED:
        return f"{messages} now arrive; they were {ending.phrase}"
    return f"{messages} are {ending.phrase}: {ending.detail}"
