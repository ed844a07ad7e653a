"""Find the queue managers whose shares are wrong when only first hops are routed.

A gateway balances its own puts and those that it forwards over the same channels. If the forwarded
puts are not routed, the shares of its own come out wrong.

Every plain `route` makes this check, so later hops are planned only for the puts that probably
reach such a gateway.

A queue manager's *own* puts are those of its applications. A *choice* is the set of routes that one
put, or one copy of a publication, is balanced over. `own_choices` has, by queue manager, the
(destination, channel) pairs of each choice of its own puts.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.mq.algorithm.resolution import REQUEST, Request
from clwl_spark.mq.vocabulary import PlanKind, QueueType, Via
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.later_hops import with_later_hops
from clwl_spark.paths.model import Hop, Put
from clwl_spark.paths.network import Network, open_network
from clwl_spark.pipeline.ledger.runs import newest_run
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.snapshots.catalog import snapshot_catalog, timeline_starts
from clwl_spark.store.lake import Lake
from clwl_spark.tables import QUEUES, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c
from clwl_spark.tables.runs import NEWEST_PUT_TIME
from clwl_spark.tables.timestamps import to_epoch_micros

_MAX_PLANS: Final = 20_000
_MAX_FOLLOWED: Final = 50
_Channels = frozenset[tuple[str, str]]
"""The (dest_qmgr, channel) pairs that one choice has."""


class _FirstPut(NamedTuple):
    """The part of a row of `route_plans` that is needed here."""

    request: Request
    kind: str
    resolved_qmgr: str | None


class _Route(NamedTuple):
    """A route of a put, or of one `copy` of a publication, that no rule eliminates."""

    put: _FirstPut
    copy: int
    dest: str
    queue: str
    channel: str


class _Target(NamedTuple):
    """A name that forwards messages. `host` is blank for a put to a sender's transmission queue."""

    host: str
    qmgr: str
    queue: str


def gateways_with_own_puts(lake: Lake, rule_set: RuleSet) -> list[str]:
    """Return queue managers that balance own and forwarded puts over a common channel.

    The result is only for a warning, so the check is kept cheap and can miss some. It covers the
    snapshot of the last run's newest put, and is skipped if reading the lake takes Spark jobs.
    """
    last_run = None if lake.backend.needs_jobs else newest_run(lake)
    if not last_run or not last_run[NEWEST_PUT_TIME]:
        return []
    snapshot_id = _timeline_at(lake, to_epoch_micros(last_run[NEWEST_PUT_TIME]))
    # `forwarded` has an example put for each name that can send messages on.
    own_choices, forwarded = _first_hops(lake, snapshot_id)
    if not own_choices or not forwarded:
        return []

    # Follow the likely puts to their ends, and compare their later hops with the own puts.
    paths = Paths(open_network(lake, snapshot_id), rule_set)
    puts = [
        Put.of(request)
        for request in forwarded[:_MAX_FOLLOWED]
        if _may_pass(paths.network, request, own_choices)
    ]
    hops = _forwarded_hops(paths.flows(puts).values())
    return sorted({hop.place.qmgr for hop in hops if _shares_balancing(hop, own_choices)})


def _timeline_at(lake: Lake, time: int) -> str:
    """Return the first snapshot of the timeline that is in force at a time; blank if none is.

    The snapshots of a timeline differ only in channel status, and their plans are stored under the
    first. `time` is in microseconds.
    """
    for start in reversed(timeline_starts(snapshot_catalog(lake).refs)):
        if start.valid_from <= time:
            return start.snapshot_id
    return ""


def _shares_balancing(hop: Hop, own_choices: Mapping[str, set[_Channels]]) -> bool:
    """Return whether a forwarded put and an own put share a channel, and either one balances."""
    channels = {(route[c.DEST_QMGR], route[c.CHANNEL]) for route in hop.routes}
    # A publication needs a channel for each copy. Only further channels are alternatives.
    copies = hop.plan["choices"] or 1
    forwarded_put_balances = len(channels) > copies
    for own_channels in own_choices.get(hop.place.qmgr, ()):
        own_put_balances = len(own_channels) > 1
        if own_channels & channels and (forwarded_put_balances or own_put_balances):
            return True
    return False


def _forwarded_hops(flows: Iterable[Flow]) -> Iterator[Hop]:
    """Yield the hops of some flows that are forwarded puts, which a channel makes on arrival."""
    for flow in flows:
        # A branch is one route of a hop. Its `to` is the next hop's place, or None if it ends.
        reached = {
            branch.to.qmgr for step in flow.steps for branch in step.hop.branches if branch.to
        }
        # The first step is the application's own put. Nor can a channel have made a put on a queue
        # manager that no route reaches.
        yield from (step.hop for step in flow.steps[1:] if step.hop.place.qmgr in reached)


def _first_hops(lake: Lake, snapshot_id: str) -> tuple[dict[str, set[_Channels]], list[Request]]:
    """Summarize the first hops that were routed under a snapshot.

    Returns:
        The channels of each choice that a queue manager makes for its own puts, and one example put
            for each target that can forward messages.
    """
    puts = _read_first_puts(lake, snapshot_id)
    # Without aliases or remote queues, nothing is forwarded.
    aliases = puts and _read_aliases(lake, snapshot_id)
    if not aliases:
        return {}, []

    routes = list(_remaining_routes(lake, puts))
    own_choices = _choices_by_sender(routes)
    examples = _puts_to_xmitqs(puts.values()) | _puts_to_aliases(routes, aliases)
    # Only the first few are followed, so targets on hosts with puts of their own come first.
    targets = sorted(examples, key=lambda target: (target.host not in own_choices, target))
    requests = dict.fromkeys(examples[target] for target in targets)
    return own_choices, list(requests)


def _puts_to_xmitqs(puts: Iterable[_FirstPut]) -> dict[_Target, Request]:
    """Return an example put for each name that resolves to a transmission queue of no cluster."""
    examples = {}
    for request, kind, _resolved_qmgr in puts:
        if kind == PlanKind.XMITQ:
            # The host at the other end is not known here, so it is blank. One example is kept for
            # each sender and each name that it addresses.
            name = request.object_qmgr or request.object_name
            examples[_Target("", request.qmgr, name)] = request
    return examples


def _puts_to_aliases(
    routes: Iterable[_Route], aliases: set[tuple[str, ...]]
) -> dict[_Target, Request]:
    """Return an example put for each alias or remote queue at which a route arrives."""
    examples = {}
    for route in routes:
        # A queue manager alias matches the queue manager name that the put resolved to.
        resolved_qmgr = route.put.resolved_qmgr
        if (route.dest, route.queue) in aliases or (route.dest, resolved_qmgr) in aliases:
            examples[_Target(route.dest, resolved_qmgr or "", route.queue)] = route.put.request
    return examples


def _read_first_puts(lake: Lake, snapshot_id: str) -> dict[int, _FirstPut]:
    """Return the distinct puts that were planned under a snapshot, by plan ID.

    An empty result skips the check for gateways. That happens if there are too many puts for a
    quick check, or if only one queue manager makes puts, so that no other has any of its own.
    """
    names = [c.PLAN_ID, c.KIND, c.RESOLVED_QMGR, *REQUEST]
    rows = lake.few_in_memory(
        ROUTE_PLANS.name, c.SNAPSHOT_ID, [snapshot_id], _MAX_PLANS, names=names
    )
    if rows is None or len(rows[c.QMGR].unique()) <= 1:
        return {}
    return {
        plan_id: _FirstPut(Request(*request), kind, resolved_qmgr)
        for plan_id, kind, resolved_qmgr, *request in as_tuples(rows.select(names))
    }


def _read_aliases(lake: Lake, snapshot_id: str) -> set[tuple[str, ...]]:
    """Return the (queue manager, name) of each queue that is not local, and so may forward."""
    names = [c.QMGR, c.QUEUE, c.QTYPE]
    queues = lake.in_memory(QUEUES.name, c.SNAPSHOT_ID, [snapshot_id], names=names)
    aliases = queues.filter(pc.field(c.QTYPE) != QueueType.QLOCAL.value)
    return set(as_tuples(aliases.select([c.QMGR, c.QUEUE])))


def _remaining_routes(lake: Lake, puts: Mapping[int, _FirstPut]) -> Iterator[_Route]:
    """Yield the routes of some puts that no rule eliminates. `puts` is by plan ID."""
    names = [c.PLAN_ID, c.CHOICE, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL]
    candidates = lake.in_memory(
        ROUTE_CANDIDATES.name, c.PLAN_ID, list(puts), names=[*names, c.ELIMINATED_BY]
    )
    remaining = candidates.filter(pc.field(c.ELIMINATED_BY).is_null()).select(names)
    for plan_id, *route in as_tuples(remaining):
        yield _Route(puts[plan_id], *route)


def _choices_by_sender(routes: Iterable[_Route]) -> dict[str, set[_Channels]]:
    """Return the channels of each put and copy, by the queue manager that makes the put."""
    choices = defaultdict(set)
    for route in routes:
        choices[route.put.request, route.copy].add((route.dest, route.channel))

    # A put via a cluster channel among the first hops means that a gateway's forwarded puts were
    # captured too. Its shares then include them, so it is left out.
    traced = {request.qmgr for request, _ in choices if request.via == Via.CLUSTER}
    by_sender = defaultdict(set)
    for (request, _), channels in choices.items():
        if request.qmgr not in traced:
            by_sender[request.qmgr].add(frozenset(channels))
    return by_sender


def _may_pass(
    network: Network, request: Request, own_choices: Mapping[str, set[_Channels]]
) -> bool:
    """Guess from the definitions whether a put passes a gateway that has puts of its own.

    The gateway counts only if it forwards the put to a host that its own puts also go to.
    """
    # The result has the request itself, and then the puts that it probably causes at later hops.
    _first, *later_puts = with_later_hops(network, [request])
    for put in later_puts:
        if put.qmgr in own_choices:
            own_hosts = {dest for choice in own_choices[put.qmgr] for dest, _ in choice}
            if own_hosts & _onward_hosts(network, put):
                return True
    return False


def _onward_hosts(network: Network, put: Request) -> set[str]:
    """Guess the other queue managers that a put can reach."""
    # Resolve an alias to its target. A put to a local queue then goes no further.
    queue = network.queue(put.qmgr, put.object_name).get(c.TARGET) or put.object_name
    definition = network.queue(put.qmgr, queue)
    if definition.get(c.QTYPE) == QueueType.QLOCAL and put.object_qmgr in ("", put.qmgr):
        return set()
    # A queue manager alias can blank the name, so that any host of the queue is eligible.
    blanked = put._replace(object_name=definition.get(c.RNAME) or queue, object_qmgr="")
    return {later.qmgr for later in with_later_hops(network, [put, blanked])} - {put.qmgr}
