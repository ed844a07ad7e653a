"""Explain from a put's plan why a waiting message did not take another route.

The channel of the link for which it waits is blank unless it is a cluster channel.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from clwl_spark.lakehouse.backlogs.routes import PlannedRoutes
from clwl_spark.mq.algorithm.rules import BY_NUMBER, SAME_ROUTE, rule_numbers_in_order
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import TIER_OF_WAITING, Algorithm, PlanKind, status_tier
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.put_plans import chosen_name
from clwl_spark.rows import Row, group_by
from clwl_spark.tables import columns as c
from clwl_spark.tables.waiting import IneligibleReason

_BINDINGS: Final[dict[str, str]] = {
    IneligibleReason.BIND_ON_OPEN: "BIND_ON_OPEN",
    IneligibleReason.LOGICAL_GROUP: "BIND_ON_GROUP",
}


def why_no_other_route(
    routes: PlannedRoutes, link: Link, algorithm: Algorithm, *, stay_reason: str, is_bound: bool
) -> str:
    """Explain why a waiting message took no other route, as a sentence without its full stop.

    Args:
        routes: the put's plan when the wait began.
        stay_reason: why the message can never be reallocated; blank if it can.
        is_bound: an earlier put of the same handle or group chose the route.
    """
    plan = routes.plan.plan
    if not link.channel:
        return f"{link.qmgr} resolves the name to transmission queue {link.xmitq}, without a choice"
    if routes.is_copy:
        return f"{link.dest} needs its own copy of each publication"
    # The put is balanced among the routes to a queue manager if it names one, and otherwise among
    # the instances of its queue.
    is_addressed = plan[c.KIND] == PlanKind.QMGR
    target = chosen_name(plan)
    others = _other_candidates(routes.plan.candidates, link, algorithm)
    if not others and is_addressed:
        return f"{link.qmgr} has no other channel for messages that name {target}"
    if not others:
        return f"{link.qmgr} knows no other instance of {target}"

    by_obstacle = group_by(others, lambda name: _obstacle(others[name]))
    has_free_route = bool(by_obstacle.pop(None, []))
    obstacles = [f"{obstacle} {join_names(names)}" for obstacle, names in by_obstacle.items()]
    why_it_stays = _why_it_stays(
        routes, link, stay_reason, is_bound=is_bound, has_free_route=has_free_route
    )
    clauses = ", and ".join([*why_it_stays, *obstacles])
    return f"When {link.qmgr} sends to {target}, {clauses}"


def _why_it_stays(
    routes: PlannedRoutes, link: Link, stay_reason: str, *, is_bound: bool, has_free_route: bool
) -> Iterator[str]:
    """Yield the clause that explains why a message waits, unless the other routes' obstacles do.

    `routes` are those of a new put when the wait began. `stay_reason` is blank if the message can
    be reallocated. `is_bound` means that an earlier put of its handle or group chose the route.
    """
    # MQ balances by channel status, which does not show a blocked channel or a disabled queue.
    new_puts_use_link = link.channel in routes.channels
    # This is None unless the message's bind option forbids its reallocation.
    bind_option = _BINDINGS.get(stay_reason)
    # The option is to blame if the message never had a choice, or if it would now choose another
    # route.
    if bind_option and (is_bound or (has_free_route and not new_puts_use_link)):
        yield f"{bind_option} ties the messages to {link.dest}"
    elif has_free_route and new_puts_use_link:
        yield f"the status of {link.channel} does not divert the messages"
    elif has_free_route:
        # New puts avoid the link, so these messages chose it while it still worked.
        yield f"the messages were queued before {link.channel} failed"


def _other_candidates(
    candidates: Sequence[Row], link: Link, algorithm: Algorithm
) -> dict[str, Row]:
    """Return each other host or channel by its name, as the candidate that survives most rules."""
    # ELIMINATED_BY is None for a candidate that survives all rules, so None comes last.
    rule_order: list[int | None] = [*rule_numbers_in_order(algorithm), None]
    best = {}  # A candidate that survives more rules comes later, and replaces the others.
    for candidate in sorted(candidates, key=lambda row: rule_order.index(row[c.ELIMINATED_BY])):
        # This candidate only duplicates a route that is also available through another cluster.
        if candidate[c.ELIMINATED_BY] == SAME_ROUTE:
            continue
        # A gateway's channels in its other clusters are candidates too, but were never an option.
        # CHANNEL_SHARED means that the sender is a member of the channel's cluster.
        is_shared = candidate[c.INSTANCE_CLUSTER] == candidate[c.CHANNEL_CLUSTER]
        if candidate[c.DEST_QMGR] != link.dest:
            best[candidate[c.DEST_QMGR]] = candidate
        elif candidate[c.CHANNEL] != link.channel and is_shared and candidate[c.CHANNEL_SHARED]:
            best[f"{link.dest} over {candidate[c.CHANNEL]}"] = candidate
    return dict(sorted(best.items()))


def _obstacle(candidate: Row) -> str | None:
    """Return a text that the caller ends with a name; None if nothing rules a candidate out."""
    # Only the rules on channel status have a `step`. For those, the status itself says more than
    # the rule's name.
    rule = BY_NUMBER.get(candidate[c.ELIMINATED_BY])
    if rule and not rule.step:
        return f'the rule "{rule.name}" eliminates'
    status = candidate[c.STATUS]
    # A channel that is down is not eliminated if all others are down too, but it is no way out.
    if rule or status_tier(status) >= TIER_OF_WAITING:
        return f"the channel is {status} for"
    return None
