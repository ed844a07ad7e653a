"""Ask the path engine what follows from the routes that routing chose.

A *leg* is one put on one queue manager together with the route chosen for it. Millions of outcomes
have only a few distinct legs, so each leg is evaluated once and joined back to its outcomes.
"""

from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.mq.algorithm.rules import deciding_rule
from clwl_spark.mq.vocabulary import (
    Bind,
    DefBind,
    Disposition,
    End,
    FailedStep,
    ObjectType,
    Persistence,
    PlanKind,
    QueueType,
    Reason,
    Usage,
    Via,
)
from clwl_spark.paths.engine import Paths, build_hop
from clwl_spark.paths.flows import Step, Transfer, build_flow
from clwl_spark.paths.model import (
    ARRIVED,
    MAX_HOPS,
    Ending,
    Hop,
    Put,
    refused_ending,
    unknown_ending,
)
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import EXPECTED_SHARE, PutPlan, topic_string
from clwl_spark.paths.queues import as_nonpersistent, channel_fallback, readers_at
from clwl_spark.paths.root_causes import at_root
from clwl_spark.rows import Row
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c

SETTLED: Final = "S"
"""The message has its disposition. Later hops show only where its route leads."""
_SENT: Final = "C"
_COPIED: Final = "P"
"""Sent, after a subscriber on an earlier queue manager got a copy."""

BINDING: Final = "binding"
"""The deciding rule of a message whose route an earlier message fixed."""
NO_STATUS: Final = "NO_STATUS"
"""The cause of the doubt that records that a channel is only assumed to run."""
CUT_OFF_CAUSES: Final = ("HOP_LIMIT", "LOOP")
_START: Final = Put("", "")
"""Stands for a leg in a flow, where the leg's own put would stand for all of its routes."""


class Leg(NamedTuple):
    """What decides how an outcome continues. The first fields are columns of `outcomes`.

    Attributes:
        bind: the message's bind option; None = AS_Q_DEF.
        in_group: it belongs to a group.
        persistence: a `Persistence`.
        arrival: blank for a first put. Otherwise one of the letters above, then the channel.
        msg_length: None if it is unknown, or below every MAXMSGL.
    """

    snapshot_id: str
    plan_id: int
    at_qmgr: str
    reason: int
    dest_qmgr: str | None
    dest_object: str | None
    channel: str | None
    cluster: str | None
    xmitq: str | None
    is_local: bool
    bound: bool
    bind: str | None
    in_group: bool
    persistence: int
    arrival: str
    msg_length: int | None


class LegEnding(NamedTuple):
    """How a leg's message, or one subscriber's copy of it, ends. A doubt has no copies."""

    ending: Ending
    copies: float = 1.0
    subscription: str | None = None


class LegResult(NamedTuple):
    """A leg's endings, and either the end of its route or the next put with its `Leg.arrival`.

    `unrouted` are the further puts, such as those of subscriptions, that the endings include.
    """

    endings: tuple[LegEnding, ...]
    end: End | None = None
    to: Put | None = None
    arrival: str = ""
    deciding_rule: str | None = None
    reader_state: str | None = None
    unrouted: Sequence[Transfer] = ()


def evaluate_legs(
    paths: Paths,
    legs: Sequence[Leg],
    plans: Mapping[int, PutPlan],
    *,
    is_last: bool,
    expects: bool,
    is_queued: bool = False,
) -> list[LegResult]:
    """Return for each routed put how its message ends, or its put on the next queue manager.

    Args:
        plans: the legs' stored plans, by ID.
        is_last: messages that continue have reached the hop limit.
        expects: messages that continue are divided by the expected shares of the later hops.
        is_queued: see `Hop`.
    """
    hops = [_leg_hop(paths.network, x, plans[x.plan_id]) for x in legs]
    steps = paths.steps_of([replace(x, is_queued=True) for x in hops] if is_queued else hops)
    transfers = (x for step in steps for x in step.transfers if not x.wait)
    # Where a topic host's own forwarding is not routed, its copies end with the publisher's hop.
    forwards = not (is_last or expects) and paths.rule_set.semantics.forwards_own_publications

    def is_onward(x: Transfer) -> bool:
        return bool(x.next_hop and not x.wait and (x.crossing or forwards))

    paths.explore(x.to for x in transfers if x.to and (is_last or expects or not is_onward(x)))
    results = []
    for leg, step in zip(legs, steps, strict=True):
        (branch,) = step.hop.branches
        onward = next(filter(is_onward, step.transfers), None)
        if forwards and step.next_hops:
            branch = branch._replace(to=step.next_hops[0], end=None)
        endings, arrival = [], SETTLED
        if leg.arrival != SETTLED:
            endings = [*_leg_endings(paths, leg, step, None if expects else onward)]
            if onward:
                channel = onward.crossing.link.channel if onward.crossing else ""
                has_copies = leg.arrival[:1] == _COPIED or any(x.subscription for x in endings)
                arrival = (_COPIED if has_copies else _SENT) + channel
            if onward and is_last:
                endings.append(LegEnding(_hop_limit_ending(paths, step, onward)))
        if leg.persistence == Persistence.NO:
            endings = [
                x._replace(ending=as_nonpersistent(paths.network, x.ending)) for x in endings
            ]
        endings = [x._replace(ending=at_root(paths.network, x.ending)) for x in endings]
        end = branch.end.end if branch.end else None
        rules = {x[c.ELIMINATED_BY] for x in plans[leg.plan_id].candidates}
        rule = BINDING if leg.bound else deciding_rule(rules, paths.rule_set.semantics.algorithm)
        unrouted = [x for x in step.transfers if x.to and not x.wait and x is not onward]
        results.append(
            LegResult(tuple(dict.fromkeys(endings)), end, branch.to, arrival, rule, None, unrouted)
        )
    return _with_reader_states(paths.network, legs, results)


def _with_reader_states(
    network: Network, legs: Sequence[Leg], results: Sequence[LegResult]
) -> list[LegResult]:
    """Add the state of the queue's reader to the legs that deliver to a local queue."""
    queues = {
        at: (x.qmgr, x.queue)
        for at, (leg, result) in enumerate(zip(legs, results, strict=True))
        for x, copies, subscription in result.endings
        if leg.is_local and copies and not subscription and x.disposition in ARRIVED
    }
    readers = readers_at(network.snapshot, ((*x, 1.0) for x in queues.values()))
    states = {(x.qmgr, x.queue): x.state.value for x in readers}
    return [
        x._replace(reader_state=states.get(queues[at])) if at in queues else x
        for at, x in enumerate(results)
    ]


def arrivals_over(channels: Sequence[str]) -> list[str]:
    """List the values of `Leg.arrival` for a message that comes over one of some channels."""
    return [x + y for y in channels for x in (_SENT, _COPIED)]


def unevaluated_result(leg: Leg, why: str, remedy: str) -> LegResult:
    """Build the delivery result of an untraceable put: refused if it failed, or else unknown."""
    if leg.reason:
        ending = refused_ending(leg.at_qmgr, leg.reason, "", "", ("", ""))
    else:
        ending = unknown_ending(leg.at_qmgr, "NOT_FOLLOWED", "", why, remedy)
    end = End.DEAD_END if leg.reason else End.QUEUE if leg.is_local else End.LEAVES
    return LegResult(() if leg.arrival == SETTLED else (LegEnding(ending),), end)


def _leg_hop(network: Network, leg: Leg, stored: PutPlan) -> Hop:
    """Build the hop to trace for a routed put, limited to the route that its message took."""
    plan, bind = {**stored.plan, "choices": 1}, leg.bind or Bind.AS_Q_DEF.value
    by_default = bind == Bind.AS_Q_DEF and plan[c.BIND_DEFAULT] == DefBind.GROUP
    if leg.bound:
        bind, plan[c.TOPICSTR] = Bind.ON_OPEN.value, None
    elif (by_default or bind == Bind.ON_GROUP) and not leg.in_group:
        bind = Bind.NOT_FIXED.value
    names = (plan[c.QMGR], plan[c.OBJECT_NAME], plan[c.OBJECT_QMGR], plan[c.VIA])
    put = Put(
        *names, plan[c.OBJECT_TYPE], bind, leg.msg_length or 0, plan[c.SCOPE] or "", leg.persistence
    )
    survivors = [x for x in stored.candidates if x[c.ELIMINATED_BY] is None]
    routes: list[Row] = []
    if not leg.reason:
        plan |= _actual_resolution(leg, plan)
        if plan[c.KIND] not in (PlanKind.LOCAL, PlanKind.XMITQ):
            routes = [{**leg._asdict(), EXPECTED_SHARE: 1.0}]
    elif failed := next((x for x in survivors if x[c.PUT_REASON] == leg.reason), None):
        routes = [_route_row(failed, 1.0)]
    elif plan[c.REASON] != leg.reason:
        plan |= {c.REASON: leg.reason, c.FAILED_STEP: None, c.FAILED_OBJECT: None}
        if leg.bound and leg.reason == Reason.PUT_INHIBITED:
            plan |= _disabled_on_bound_route(network, stored)
    if routes:
        # The full repositories of any of these clusters can answer the first open.
        others = {x[c.CHANNEL_CLUSTER]: x for x in survivors if x[c.CHANNEL_CLUSTER] != leg.cluster}
        routes += [_route_row(x, 0.0) for x in others.values()]
    return build_hop(put, plan, routes, network, stored.candidates)


def _disabled_on_bound_route(network: Network, stored: PutPlan) -> Row:
    """Find the put-disabled queue that fails a bound put, although a new open avoids it (P46).

    A failed outcome does not name its route, so the result is empty if several queues could be it.
    """
    qmgr, name = stored.plan[c.QMGR], stored.plan[c.RESOLVED_OBJECT]
    local = network.queue(qmgr, name)
    if local.get(c.QTYPE) == QueueType.QLOCAL and not local[c.PUT_ENABLED]:
        return {c.FAILED_STEP: FailedStep.LOCAL_QUEUE, c.FAILED_OBJECT: name}
    xmitqs = network.rows(QUEUES, qmgr, c.USAGE, Usage.XMITQ.value)
    disabled = {x[c.QUEUE] for x in xmitqs if not x[c.PUT_ENABLED]}
    suspects = disabled & {x[c.FAILED_OBJECT] for x in stored.candidates} or disabled
    if len(suspects) != 1:
        return {}
    return {c.FAILED_STEP: FailedStep.CLUSTER_XMITQ, c.FAILED_OBJECT: suspects.pop()}


def _route_row(candidate: Row, share: float) -> Row:
    """Convert a row of `route_candidates` to the form that path tracing uses, with a share."""
    cluster, xmitq = candidate[c.CHANNEL_CLUSTER], candidate[c.FAILED_OBJECT]
    return {**candidate, c.CLUSTER: cluster, c.XMITQ: xmitq, EXPECTED_SHARE: share}


def _actual_resolution(leg: Leg, plan: Row) -> Row:
    """Return a routed message's resolved names, corrected to match the route that it took.

    They can differ because a bound route outlives the snapshot in which it was chosen.
    """
    found: Row = {c.REASON: 0, c.RESOLVED_OBJECT: leg.dest_object}
    if not leg.channel and not leg.is_local:
        return found | {c.KIND: PlanKind.XMITQ, c.XMITQ: leg.xmitq, c.RESOLVED_QMGR: leg.dest_qmgr}
    if leg.bound and plan[c.KIND] != PlanKind.QMGR and topic_string(plan) is None:
        found[c.KIND] = PlanKind.QUEUE
    return found


def _leg_endings(
    paths: Paths, leg: Leg, step: Step, routed: Transfer | None
) -> Iterator[LegEnding]:
    """Yield the delivery results and caveats of a routed put's message and subscriber copies.

    `routed` is the copy to leave out, because it goes on to be routed at the next hop.
    """
    put, is_empty = step.hop.place, True
    for transfer in step.transfers:
        if transfer is routed:
            is_empty = False
        elif share := 1.0 if transfer.branch else _local_subscriber_share(leg, step.hop.candidates):
            name = transfer.subscription.sub_name if transfer.subscription else None
            for ending, part in _transfer_endings(paths, leg, step, transfer):
                is_empty &= not part
                yield LegEnding(ending, share * part, name if part else None)
    if (
        is_empty
        and leg.arrival[:1] != _COPIED
        and len(_survivors_by_choice(step.hop.candidates)) <= 1
    ):
        publisher = leg.arrival and put.object_type == ObjectType.TOPIC and put.object_qmgr
        yield LegEnding(Ending(Disposition.NO_SUBSCRIBER, publisher or put.qmgr))
    yield from (LegEnding(x, 0.0) for x in _doubts(step))


def _doubts(step: Step) -> Iterator[Ending]:
    """Yield an "unknown" result for each doubt about a hop, such as a missing channel status."""
    yield from step.doubts
    if any(x.crossing and x.crossing.is_assumed for x in step.transfers):
        yield Ending(Disposition.UNKNOWN, step.hop.place.qmgr, cause=NO_STATUS)


def _survivors_by_choice(candidates: Sequence[Row]) -> dict[int, list[Row]]:
    """Return a put's routes that no workload rule eliminated, by copy of the publication."""
    choices: dict[int, list[Row]] = {}
    for x in candidates:
        if x[c.ELIMINATED_BY] is None:
            choices.setdefault(x[c.CHOICE], []).append(x)
    return choices


def _local_subscriber_share(leg: Leg, candidates: Sequence[Row]) -> float:
    """Return the weight of local subscribers in one of a publication's routed copies.

    The weights of all copies total 1, so that each local subscriber is counted once.
    """
    choices = _survivors_by_choice(candidates)
    certain = [x[0] for x in choices.values() if not any(y[c.PUT_REASON] for y in x)]
    if len(choices) <= 1 or not certain:
        return 1 / max(len(choices), 1)
    first = min(certain, key=lambda x: (not x[c.IS_LOCAL], x[c.CHOICE]))
    return float(first[c.DEST_QMGR] == leg.dest_qmgr)


def _transfer_endings(
    paths: Paths, leg: Leg, step: Step, transfer: Transfer
) -> list[tuple[Ending, float]]:
    """Trace a message from one hop to its end, and return each delivery result with its share."""
    put = step.hop.place
    if ending := transfer.wait or transfer.ending:
        is_own = leg.arrival and (put.object_type, put.object_qmgr) == (ObjectType.TOPIC, put.qmgr)
        by_channel = (leg.arrival or put.via == Via.CLUSTER) and not is_own
        if ending.disposition == Disposition.REFUSED and by_channel:
            fallback = channel_fallback(paths.network, put.qmgr, leg.arrival[1:], put.length)
            ending = fallback.applied_to(ending)
        return [(ending, 1.0)]
    steps = ChainMap({_START: Step(step.hop, [transfer])}, paths.steps)
    flow = build_flow(_START, steps, paths.network, MAX_HOPS)
    # A flow without any copies ends at its start. The caller decides that for the whole leg.
    endings = [(x, share) for x, share in flow.endings.items() if x.qmgr]
    return [*endings, *((x, 0.0) for later in flow.steps[1:] for x in _doubts(later))]


def _hop_limit_ending(paths: Paths, step: Step, onward: Transfer) -> Ending:
    """Return the delivery result of a message at the hop limit: looping if trapped, or unknown."""
    steps = ChainMap({_START: Step(step.hop, [onward])}, paths.steps)
    endings = build_flow(_START, steps, paths.network, MAX_HOPS).endings
    if any(x.disposition != Disposition.LOOPING for x in endings):
        endings = build_flow(_START, steps, paths.network, 1).endings
    return next(iter(endings))
