"""Find what decides routing in a whole topology, for all of its traffic.

- Deciding rules: the last rule that eliminated a destination, by number of messages.
- Idle attributes: those that differ from MQ's default but decide no put.
- False availability: a queue has several hosts, but its messages depend on one.
- Views: objects that a queue manager sees differently from their owner, or does not see.
- Releases: where MQ 7's rules or balancing would route differently from MQ 9's.

A put that a gateway forwards counts on the gateway, by its expected share of the messages.

The other release is whichever of MQ 7 and MQ 9 the current rules do not follow. An illusion is a
case of false availability.

Source: SEMANTICS 4, 5, R3, S2; the MQSC reference; Dick's article (rank and priority); Hughson's
deck (views, the older algorithm).
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import lru_cache
from typing import Final

from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.lakehouse.counts.dispositions import (
    DispositionCounts,
    EndingCount,
    expected_dispositions,
)
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import PUT_ENABLED, RECENTLY_USED, rule_numbers_in_order
from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.vocabulary import DEFAULT_MRUC, Algorithm, Bind, DefBind, PlanKind, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Hop, Put
from clwl_spark.routing.paths.put_plans import PutPlan, replan_with_statuses
from clwl_spark.rows import Row, pick, without_empty
from clwl_spark.spark.embedded import queries_released
from clwl_spark.spark.materialize import releasing
from clwl_spark.tables import columns as c
from clwl_spark.tools.insights.attributes import (
    DEFBIND,
    SetAttributes,
    decided_by_defbind,
    exceeds_clwlmruc,
)
from clwl_spark.tools.insights.balancing import BALANCING_SENDERS, balanced_differently
from clwl_spark.tools.shared.expected_shares import as_routes
from clwl_spark.tools.shared.mix import RequestStream
from clwl_spark.tools.shared.route_counts import MESSAGES, PUT, first_hops, visited_flow_hops

_PUTS_AT_ONCE: Final = 10_000
_DIGITS: Final = 6
_MEMBERSHIP_RULES: Final = (1, 2)
_RANK_RULES: Final = (3, 4)
_NAMES: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)


@dataclass(frozen=True, slots=True)
class Insights:
    """The results of `clwl insights`. A message counts on each queue manager that routes it.

    Attributes:
        deciding: (rule, messages, requests). Rule 0 means balancing, or a single destination.
        idle: (attribute, set_on, requests_decided, messages_decided) of each attribute in use.
        illusions: (qmgr, object_name, object_qmgr, hosts, destinations, why, messages).
        views: (observer, table, differs, unknown, absent): the rows that an observer sees
            differently, that nobody defines, and that are missing from its view.
        releases: (qmgr, object_name, object_qmgr, messages, moved) by the other release's rules.
        balancing: the same and is_exact, by the other release's balancing over the same routes.
        failing: (qmgr, object_type, object_name, object_qmgr, via, reason, messages).
    """

    deciding: Sequence[Row]
    idle: Sequence[Row]
    illusions: Sequence[Row]
    views: Sequence[Row]
    releases: Sequence[Row]
    balancing: Sequence[Row]
    failing: Sequence[Row] = ()

    def to_json(self) -> Row:
        return asdict(self)


@dataclass(slots=True)
class _Decision:
    """What is kept of a request's plan, with the messages of all flows that make this put.

    Attributes:
        rule: the last one that eliminated a destination; 0 = none did, None = it had no candidates.
        illusion: hosts, destinations and why, if its messages depend on one of several hosts.
        routes: those that its sender balances; empty if there is no single choice to balance.
        unused: the (queue, host) of the other instances, if its illusion has one destination.
        moved: the share that the other release's rules route differently.
        as_q_def: the messages that leave their binding to the queue.
    """

    reason: int
    rule: int | None
    attributes: set[str]
    illusion: Row | None
    routes: Sequence[Route]
    unused: Sequence[tuple[str, str]] = ()
    moved: float = 0.0
    messages: float = 0.0
    as_q_def: float = 0.0


_Decisions = dict[Request, _Decision]


def find_insights(
    paths: Paths,
    traffic: Mapping[Put, float],
    views: Sequence[Row],
    standbys: Standbys = NO_STANDBYS,
) -> tuple[Insights, DispositionCounts]:
    """Report what decides the traffic's routes at every hop, and how its messages end.

    Args:
        views: the rows for `Insights.views`.
    """
    attributes = SetAttributes(paths.network.snapshot)
    decisions: _Decisions = {}
    endings: list[EndingCount] = []
    # Only one batch of plans is in memory. Puts to the same name share their later hops.
    puts = sorted(traffic, key=lambda put: (put.object_name, put))
    for start in range(0, len(puts), _PUTS_AT_ONCE):
        batch = pick(traffic, puts[start : start + _PUTS_AT_ONCE])
        # The copy of the network has empty caches, so the previous batch's results can be freed.
        batch_paths = Paths(replace(paths.network), paths.rule_set)
        with queries_released(paths.network.snapshot.spark), releasing():
            _add_puts(decisions, batch_paths, batch, attributes)
            endings += expected_dispositions(batch_paths, batch).counts

    releases = []
    failing = []
    for request, decision in decisions.items():
        messages = decision.messages
        if decision.moved:
            releases.append(_row(request, messages) | {"moved": decision.moved * messages})
        if decision.reason:
            failing.append(_row(request, messages, (*PUT, c.VIA)) | {c.REASON: decision.reason})
    insights = Insights(
        deciding=_deciding_rules(decisions),
        idle=_attribute_effects(decisions, attributes),
        illusions=_largest_first(_illusion_rows(decisions, standbys), MESSAGES),
        views=views,
        releases=_largest_first(releases, "moved"),
        balancing=_largest_first(_balancing_moves(decisions, paths), "moved"),
        failing=_largest_first(failing, MESSAGES),
    )
    return insights, DispositionCounts(endings, is_expected=True)


def _illusion_rows(decisions: _Decisions, standbys: Standbys) -> Iterator[Row]:
    for request, decision in decisions.items():
        if not decision.illusion:
            continue
        # A declared standby may be meant to take over only when an operator switches to it.
        if decision.unused and all(standbys.has(*instance) for instance in decision.unused):
            continue
        # With several destinations, only the messages that DEFBIND binds depend on one host.
        has_one_destination = decision.illusion["destinations"] == 1
        messages = decision.messages if has_one_destination else decision.as_q_def
        if messages:
            yield _row(request, messages) | decision.illusion


def _add_puts(
    decisions: _Decisions, paths: Paths, traffic: Mapping[Put, float], attributes: SetAttributes
) -> None:
    snapshot_id = paths.network.snapshot_id
    counts = _messages_by_hop(paths, traffic)
    # Earlier batches may already have a decision for some of the requests.
    requests = (put.request(snapshot_id) for put in counts)
    plans = paths.plans_of([request for request in requests if request not in decisions])
    for request, plan in plans.items():
        decisions[request] = _decision(plan, paths.rule_set.algorithm, attributes)
    for request, moved in _moved_by_other_release(paths, plans):
        decisions[request].moved = moved

    for put in decided_by_defbind(paths, [paths.flow_hops[put].hop for put in counts]):
        decisions[put.request(snapshot_id)].attributes.add(DEFBIND)
    for put, messages in counts.items():
        decision = decisions[put.request(snapshot_id)]
        decision.messages += messages
        if put.bind == Bind.AS_Q_DEF:
            decision.as_q_def += messages


def _messages_by_hop(paths: Paths, traffic: Mapping[Put, float]) -> dict[Put, float]:
    """Return the expected number of messages at each hop of the traffic, by the hop's put.

    A later hop that only delivers to a local queue is left out, because no rule decides it.
    """
    counts = defaultdict[Put, float](float)
    for put, flow in paths.flows(traffic).items():
        for flow_hop, visits in visited_flow_hops(flow):
            if flow_hop.hop.place == put or not _is_delivery(flow_hop.hop):
                counts[flow_hop.hop.place] += traffic[put] * visits
    return counts


def _is_delivery(hop: Hop) -> bool:
    """Return whether a later hop only delivers to a local queue, so that no rule decides it."""
    # A cluster channel prefers the local instance, so other instances give it no choice.
    options = hop.routes if hop.place.via == Via.CLUSTER else hop.candidates
    is_local = hop.plan[c.KIND] != PlanKind.XMITQ and all(option[c.IS_LOCAL] for option in options)
    return is_local and not hop.plan[c.REASON]


def _decision(put: PutPlan, algorithm: Algorithm, attributes: SetAttributes) -> _Decision:
    """Reduce a put's plan to what the report needs, such as the last rule that had an effect."""
    routes = as_routes(route for route in put.routes if not route[c.PUT_REASON])
    # `choices` exceeds 1 only for a publication with several copies.
    is_balanced = put.plan["choices"] == 1 and not all(route.is_local for route in routes)
    illusion = _false_availability(put)
    return _Decision(
        reason=put.plan[c.REASON],
        rule=_last_rule(put, algorithm) if put.candidates else None,
        attributes=attributes.deciding(put),
        illusion=illusion,
        unused=_unused_instances(put) if illusion and illusion["destinations"] == 1 else (),
        routes=_interned(*routes) if is_balanced else (),
    )


def _unused_instances(put: PutPlan) -> list[tuple[str, str]]:
    used = {hop.dest_qmgr for hop in first_hops(put)}
    return [(put.plan[c.RESOLVED_OBJECT], host) for host in _hosts_after(put) - used]


def _hosts_after(put: PutPlan, *rules: int) -> set[str]:
    """Return the hosts that these rules and the cluster membership rules do not eliminate."""
    return {
        candidate[c.DEST_QMGR]
        for candidate in put.candidates
        if candidate[c.ELIMINATED_BY] not in (*_MEMBERSHIP_RULES, *rules)
    }


def _last_rule(put: PutPlan, algorithm: Algorithm) -> int:
    """Return the last rule that eliminates one of a put's routes, or 0 if none does."""
    # CLWLMRUC depends on the history, so a plan's candidates do not show its effect.
    if exceeds_clwlmruc(put):
        return RECENTLY_USED
    # Rule 0 only removes duplicates, and the membership rules, 1 and 2, what is no route at all.
    applied = {candidate[c.ELIMINATED_BY] for candidate in put.candidates} - {0, *_MEMBERSHIP_RULES}
    last_first = reversed(rule_numbers_in_order(algorithm))
    return next((rule for rule in last_first if rule in applied), 0)


@lru_cache(maxsize=1024)
def _interned(*routes: Route) -> tuple[Route, ...]:
    """Return the routes as a tuple that all callers with equal routes share, to save memory."""
    return routes


def _false_availability(put: PutPlan) -> Row | None:
    """Return why a put's messages depend on one host although the queue has several; else None.

    The result has the number of `hosts`, the number of `destinations` in use, and `why`. CLWLRANK
    and PUT(DISABLED) leave no standby, because they apply before channel status. DEFBIND(OPEN) ties
    each open to one host. A host that only a later rule eliminates is a real standby.
    """
    hosts = len(_hosts_after(put))
    if put.plan[c.KIND] != PlanKind.QUEUE or hosts <= 1:
        return None
    used = len({hop.dest_qmgr for hop in first_hops(put) if not hop.reason})
    has_no_standby = used == 1 and len(_hosts_after(put, *_RANK_RULES, PUT_ENABLED)) == 1
    if has_no_standby:
        why = "PUT(DISABLED) on the other hosts"
        if len(_hosts_after(put, *_RANK_RULES)) < hosts:
            why = "CLWLRANK: the other hosts get nothing, even if this one is down"
    elif used > 1 and put.plan[c.BIND_DEFAULT] == DefBind.OPEN:
        why = "DEFBIND(OPEN): each open stays bound to one host, even if it is down"
    else:
        return None
    return {"hosts": hosts, "destinations": used, "why": why}


def _moved_by_other_release(
    paths: Paths, plans: Mapping[Request, PutPlan]
) -> Iterator[tuple[Request, float]]:
    """Yield each put with the share of its messages that the other release would route elsewhere.

    MQ 7 and MQ 9 apply the elimination rules in a different order. Puts without candidates are
    skipped.
    """
    rules = paths.rule_set
    other = Algorithm.V7 if rules.algorithm is Algorithm.V9 else Algorithm.V9
    other_rules = replace(rules, semantics=replace(rules.semantics, algorithm=other))

    choosing = {request: plan for request, plan in plans.items() if plan.candidates}
    # No status changes. The call only applies the other rules to the same candidates.
    replanned = replan_with_statuses(
        [(plan, {}) for plan in choosing.values()], paths.network.snapshot, other_rules
    )
    for request, other_plan in zip(choosing, replanned, strict=True):
        shares = first_hops(plans[request])
        other_shares = first_hops(other_plan)
        moved = sum(max(share - other_shares.get(hop, 0.0), 0.0) for hop, share in shares.items())
        yield request, round(moved, 9)


def _deciding_rules(decisions: _Decisions) -> list[Row]:
    counts = defaultdict(list)
    for decision in decisions.values():
        if decision.rule is not None:
            counts[decision.rule].append(decision.messages)
    rows = (
        {"rule": rule, MESSAGES: round(sum(messages), _DIGITS), "requests": len(messages)}
        for rule, messages in counts.items()
    )
    return sorted(rows, key=lambda row: (-row[MESSAGES], row["rule"]))


def _attribute_effects(decisions: _Decisions, attributes: SetAttributes) -> list[Row]:
    """Count the puts and messages that each attribute in use decides, with the idle ones first."""
    counts = defaultdict(list)
    for decision in decisions.values():
        for name in decision.attributes:
            counts[name].append(decision.as_q_def if name == DEFBIND else decision.messages)
    rows: list[Row] = [
        {
            "attribute": name,
            "set_on": len(objects),
            "requests_decided": len(counts[name]),
            "messages_decided": round(sum(counts[name], 0.0), _DIGITS),
        }
        for name, objects in without_empty(attributes.objects).items()
    ]
    return sorted(rows, key=lambda row: (row["messages_decided"], row["attribute"]))


def _balancing_moves(decisions: _Decisions, paths: Paths) -> Iterator[Row]:
    """Yield the puts of the busiest queue managers that MQ 7 and MQ 9 balance differently."""
    totals: dict[str, float] = defaultdict(float)
    balanced: dict[str, list[Request]] = defaultdict(list)
    for request, decision in decisions.items():
        totals[request.qmgr] += decision.messages
        if decision.routes:
            balanced[request.qmgr].append(request)

    for qmgr in sorted(totals, key=lambda qmgr: (-totals[qmgr], qmgr))[:BALANCING_SENDERS]:
        requests = sorted(balanced[qmgr], key=lambda request: request.in_order)
        streams = [
            RequestStream(decisions[request].routes, max(round(decisions[request].messages), 1))
            for request in requests
        ]
        limit = paths.network.snapshot.qmgr(qmgr).get(c.CLWLMRUC) or DEFAULT_MRUC
        for index, moved, is_exact in balanced_differently(streams, limit):
            request = requests[index]
            messages = decisions[request].messages
            yield _row(request, messages) | {"moved": moved * messages, "is_exact": is_exact}


def _row(request: Request, messages: float, names: Sequence[str] = _NAMES) -> Row:
    return {name: getattr(request, name) for name in names} | {MESSAGES: round(messages, _DIGITS)}


def _largest_first(rows: Iterable[Row], size: str) -> list[Row]:
    return sorted(rows, key=lambda row: (-row[size], *(row[name] for name in _NAMES)))
