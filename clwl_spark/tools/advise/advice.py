"""Find the CLWLWGHT values that give an object's hosts the requested shares.

A weight belongs to a channel, so it affects every object that uses that channel. The advice
therefore also lists the sender's other objects whose shares change.

MQ balances by a channel's step, which is 1000 (LARGEST_STEP) div CLWLWGHT. A channel's share is
inversely proportional to its step.

Source: SEMANTICS 5 (balancing), P33; Hughson's deck, "CLWLWGHT".
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import partial
from operator import itemgetter

from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.algorithm.shares import nearest_weights
from clwl_spark.mq.commands import alter
from clwl_spark.mq.syntax import quote_name
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import LARGEST_STEP, ClusterRoute, ObjectType, QueueType
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import one_of
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PutPlan
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.verdicts import assess
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.sender import defined_or_displayed
from clwl_spark.tools.shared.expected_shares import MESSAGE_COUNT

Channel = tuple[str, str]
_BEFORE = "before"
_AFTER = "after"
REPLAYED = "replayed"
_TOLERANCE = 0.02
_OBJECT = (c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE)
_SHARE_EPSILON = 1e-9
"""Shares that differ by less than this are equal."""


class NotAdvisableError(InputError):
    """Weights cannot give the requested shares: the put has no choice, or has other hosts."""


@dataclass(frozen=True, slots=True)
class Advice:
    """The advised channel weights, and their effect on the shares.

    Attributes:
        wanted: the requested ratio, by queue manager.
        weights: one row per channel: dest_qmgr, channel, the current clwlwght, advised and step.
        error: how far the best-served host is ahead of the worst-served, relative to `wanted`.
        shares: one row per host: dest_qmgr, wanted, before and after. Each column sums to 1.
        others: one row per other object whose shares change: its names, the fraction `moved`, and
            the shares by queue manager `before` and `after`.
        objects: the number of objects on these hosts, including the put's.
        flow: the put's whole path with these weights.
        replayed: how many of the lake's messages to the object were routed with these weights. If
            there are any, each row of `shares` also has the share `replayed`.
    """

    snapshot_id: str
    put: PutVolume
    wanted: Mapping[str, int]
    weights: Sequence[Row]
    error: Fraction
    shares: Sequence[Row]
    others: Sequence[Row]
    objects: int
    flow: Flow
    warnings: Sequence[str] = ()
    replayed: int = 0

    @property
    def commands(self) -> list[str]:
        """The MQSC that sets the advised weights, as `clwl what-if --change` takes it."""
        return weight_commands(self.weights)

    def to_json(self) -> Row:
        return {
            c.SNAPSHOT_ID: self.snapshot_id,
            c.QMGR: self.put.qmgr,
            c.OBJECT_NAME: self.put.object_name,
            "wanted": dict(self.wanted),
            "weights": list(self.weights),
            "error": float(self.error),
            "shares": list(self.shares),
            "others": list(self.others),
            "objects": self.objects,
            "commands": self.commands,
            "warnings": list(self.warnings),
            "replayed": self.replayed,
            **assess(self.flow).to_json(),
            **self.flow.to_json(),
        }


def weight_commands(weights: Sequence[Row]) -> list[str]:
    """Return the MQSC for the channels whose `advised` weight is not their current one."""
    return [
        alter("CHANNEL", row[c.CHANNEL], CHLTYPE="CLUSRCVR", CLWLWGHT=row["advised"])
        + f" ON {quote_name(row[c.DEST_QMGR])}"
        for row in weights
        if row["advised"] != row[c.CLWLWGHT]
    ]


def advise_weights(put: PutVolume, ratio: Mapping[str, int], paths: Paths) -> Advice:
    """Find the CLWLWGHT values that best split a put among queue managers in an integer ratio.

    The current weights are kept if they come as near.

    Raises:
        NotAdvisableError: the put has no choice, or the ratio does not list exactly its hosts.
    """
    snapshot_id = paths.network.snapshot_id
    request = put.request(snapshot_id)
    # New weights also affect the sender's other puts that can reach these hosts.
    reaching = _puts_reaching(paths.network.snapshot, put.qmgr, list(ratio))
    puts = list(dict.fromkeys([put, *reaching]))
    before = _first_hop_shares(paths, puts)

    current = _current_weights(paths.plans[request], put)
    advised, error = _best_weights(put, ratio, current)
    changed = paths if advised == current else with_weights(paths, advised)
    after = _first_hop_shares(changed, puts)

    others = _other_objects_moved(put, before, after)
    shares = [
        {
            c.DEST_QMGR: host,
            "wanted": part / sum(ratio.values()),
            _BEFORE: before[put].get(host, 0.0),
            _AFTER: after[put].get(host, 0.0),
        }
        for host, part in ratio.items()
    ]
    # Count this put and the others that have a route to one of the hosts.
    objects = sum(other == put or not ratio.keys().isdisjoint(before[other]) for other in before)
    flow = changed.flow(Put.of(request))
    weights = [
        {
            c.DEST_QMGR: host,
            c.CHANNEL: channel,
            c.CLWLWGHT: current[host, channel],
            "advised": weight,
            "step": LARGEST_STEP // weight,
        }
        for (host, channel), weight in sorted(advised.items())
    ]
    return Advice(snapshot_id, put, ratio, weights, error, shares, others, objects, flow)


def _best_weights(
    put: PutVolume, ratio: Mapping[str, int], current: Mapping[Channel, int]
) -> tuple[dict[Channel, int], Fraction]:
    """Return the weights that come nearest to a ratio, and their `_ratio_error`.

    Unless the current weights are as near, all channels of one host get the same weight.
    """
    hosts = _channels_by_host(put, ratio, current)
    channel_counts = [len(hosts[host]) for host in ratio]
    nearest = nearest_weights(list(ratio.values()), channel_counts)
    current_error = _ratio_error(ratio, current)
    advised = dict(current)
    if current_error <= nearest.error:
        return advised, current_error
    for host, weight in zip(ratio, nearest.weights, strict=True):
        advised |= dict.fromkeys(hosts[host], weight)
    return advised, nearest.error


def with_weights(paths: Paths, weights: Mapping[Channel, int]) -> Paths:
    """Return a route predictor (`Paths`) for a copy of the configuration with these CLWLWGHTs."""
    snapshot = paths.network.snapshot
    table = CLUSTER_CHANNELS.name
    of_hosts = one_of(c.QMGR, {host for host, _ in weights})
    rows = [
        row | {c.CLWLWGHT: weights.get((row[c.QMGR], row[c.CHANNEL]), row[c.CLWLWGHT])}
        for row in snapshot.select(table, of_hosts).to_pylist()
    ]
    changed = snapshot.replacing(table, of_hosts, rows)
    return Paths(replace(paths.network, snapshot=changed), paths.rule_set)


def with_replayed_shares(advice: Advice, routes: Sequence[Row]) -> Advice:
    """Add the shares from a replay of real traffic to some advice, and warn if they differ.

    `routes` are the sender's replayed routes, with their numbers of messages. A rival is another
    object whose messages use the same channels, and so can disturb the advised shares.
    """
    put = advice.put
    channels = {row[c.CHANNEL] for row in advice.weights}
    received = Counter[str]()
    rivals = set()
    for route in routes:
        # A message that arrives over a channel can be addressed to this queue manager by name. If
        # it then leaves over the put's channels, it made the same choice, and counts as the put's.
        names_gateway = route[c.OBJECT_QMGR] == put.qmgr and route[c.CHANNEL] in channels
        is_same_qmgr = route[c.OBJECT_QMGR] == put.object_qmgr or names_gateway
        if route[c.OBJECT_NAME] == put.object_name and is_same_qmgr:
            received[route[c.DEST_QMGR]] += round(route[MESSAGE_COUNT])
        elif route[c.CHANNEL] in channels:
            rivals.add(route[c.OBJECT_NAME])
    total = received.total()
    if not total:
        warning = (
            f"these shares may not hold: {_describe_rivals(put, rivals)}. Load messages to "
            f"{put.object_name} to test them"
        )
        return replace(advice, warnings=[warning] if rivals else [])

    shares = [row | {REPLAYED: received[row[c.DEST_QMGR]] / total} for row in advice.shares]
    worst = max(shares, key=_replay_gap)
    # An unfinished round leaves a few messages unevenly divided.
    if _replay_gap(worst) <= max(_TOLERANCE, len(channels) / total):
        return replace(advice, shares=shares, warnings=[], replayed=total)
    why = "Weights do not divide messages that are bound to one host"
    if rivals:
        why = (
            f"{_describe_rivals(put, rivals)}. Give {put.object_name} a cluster with its own "
            "CLUSRCVR channels"
        )
    warning = (
        f"these shares do not hold for the loaded traffic: in a replay, {worst[c.DEST_QMGR]} gets "
        f"{worst[REPLAYED]:.1%} of {put.object_name}, not {worst[_AFTER]:.1%}. {why}"
    )
    return replace(advice, shares=shares, warnings=[warning], replayed=total)


def _replay_gap(host_row: Row) -> float:
    return float(abs(host_row[REPLAYED] - host_row[_AFTER]))


def _describe_rivals(put: PutVolume, rivals: set[str]) -> str:
    return (
        f"{put.qmgr}'s puts to {join_names(rivals)} use the same channels, which MQ balances as "
        "a whole"
    )


def parse_share_ratio(text: str) -> dict[str, int]:
    """Parse --want, such as `QM2=2,QM3=1`. Raise UsageError if it is malformed or has a repeat."""
    by_qmgr: dict[str, int] = {}
    for item in text.split(","):
        name, _, number = (part.strip() for part in item.partition("="))
        if not name or not number.isdecimal() or not int(number) or name in by_qmgr:
            raise UsageError(
                f'invalid --want "{text}": list each queue manager once with a positive whole '
                'number for its share, as in "QM2=2,QM3=1". A weight cannot give a share of 0; '
                "use SUSPEND QMGR for that"
            )
        by_qmgr[name] = int(number)
    return by_qmgr


def _puts_reaching(snapshot: Snapshot, qmgr: str, hosts: Sequence[str]) -> list[PutVolume]:
    """List the puts on `qmgr` whose messages may go to one of the queue managers in `hosts`.

    They are to the hosts' cluster queues and routed topics, and to the sender's own aliases and
    remote queues. A queue manager alias is given as the object queue manager.
    """
    rows_of = partial(defined_or_displayed, snapshot, qmgr, column=c.QMGR)
    shared = [row for row in rows_of(QUEUES, values=hosts) if row[c.CLUSTER]]
    own = [row for row in rows_of(QUEUES, values=[qmgr]) if row[c.QTYPE] != QueueType.QLOCAL]
    names = set()
    for queue in shared + own:
        is_qmgr_alias = queue[c.QTYPE] == QueueType.QREMOTE and not queue[c.RNAME]
        object_qmgr = queue[c.QUEUE] if is_qmgr_alias else ""
        names.add((queue[c.QUEUE], object_qmgr, ObjectType.QUEUE.value))
    for topic in rows_of(TOPICS, values=hosts):
        if topic[c.CLUSTER] and topic[c.CLROUTE] == ClusterRoute.TOPICHOST:
            names.add((topic[c.TOPICSTR], "", ObjectType.TOPIC.value))
    return [PutVolume(qmgr, *put_names) for put_names in sorted(names)]


def _current_weights(plan: PutPlan, put: PutVolume) -> dict[Channel, int]:
    """Return the CLWLWGHT of the channels that a put chooses from.

    Raises:
        NotAdvisableError: weights do not decide, or CLWLMRUC leaves out routes (SEMANTICS 5).
    """
    limit = plan.clwlmruc
    remote = sum(not route[c.IS_LOCAL] for route in plan.routes)
    if limit and remote > limit:
        raise NotAdvisableError(
            f"channel weights cannot give the wanted shares, because CLWLMRUC({limit}) on "
            f"{put.qmgr} limits {put.object_name} to {limit} of {remote} remote routes. Run "
            f"{alter('QMGR', CLWLMRUC=remote)} first"
        )
    reasons = {plan.plan[c.REASON], *(route[c.PUT_REASON] or 0 for route in plan.routes)} - {0}
    # Each copy of a publication needs one route, so there is a choice only if there are more.
    is_choice = len(plan.routes) > plan.plan["choices"]
    if reasons or not is_choice:
        why = f"fails with {min(reasons)}" if reasons else "does not have several routes"
        raise NotAdvisableError(
            f"a put to {put.object_name} on {put.qmgr} {why}, so weights have no effect. Run `clwl "
            "explain` to see why"
        )
    return {(route[c.DEST_QMGR], route[c.CHANNEL]): route[c.CLWLWGHT] for route in plan.routes}


def _channels_by_host(
    put: PutVolume, ratio: Mapping[str, int], weights: Mapping[Channel, int]
) -> dict[str, list[Channel]]:
    """Group channels by destination queue manager; raise unless `ratio` lists exactly those."""
    hosts = group_by(sorted(weights), itemgetter(0))
    for names, fix in (
        (ratio.keys() - hosts.keys(), "Remove from --want"),
        (hosts.keys() - ratio.keys(), "Add to --want"),
    ):
        if names:
            raise NotAdvisableError(
                f"a put to {put.object_name} on {put.qmgr} goes to {', '.join(sorted(hosts))}, "
                f"and --want must list exactly these queue managers. {fix}: "
                f"{', '.join(sorted(names))}"
            )
    return hosts


def _ratio_error(ratio: Mapping[str, int], weights: Mapping[Channel, int]) -> Fraction:
    """Return how far the message split from some CLWLWGHTs is from a wanted ratio; 0 if exact.

    Each host's share is divided by its wanted part, and the result is by how much the highest
    exceeds the lowest. For example, a split of 11:10 has an error of 0.1 if 1:1 is wanted.
    """
    received = dict.fromkeys(ratio, Fraction(0))
    for (host, _), weight in weights.items():
        received[host] += Fraction(1, LARGEST_STEP // weight)
    served = [received[host] / part for host, part in ratio.items()]
    return max(served) / min(served) - 1


def _first_hop_shares(paths: Paths, puts: Sequence[PutVolume]) -> dict[PutVolume, dict[str, float]]:
    """Return each put's long-run share by next queue manager. Puts without routes are omitted."""
    requests = {put.request(paths.network.snapshot_id): put for put in puts}
    by_put: dict[PutVolume, dict[str, float]] = defaultdict(dict)
    for request, plan in paths.plans_of(requests).items():
        for route in plan.routes:
            # A put on this route fails, so it gets no share.
            if route[c.PUT_REASON]:
                continue
            shares = by_put[requests[request]]
            shares[route[c.DEST_QMGR]] = shares.get(route[c.DEST_QMGR], 0.0) + route[EXPECTED_SHARE]
    return by_put


def _other_objects_moved(
    put: PutVolume,
    before: Mapping[PutVolume, dict[str, float]],
    after: Mapping[PutVolume, dict[str, float]],
) -> list[Row]:
    """Build `Advice.others`: the objects besides `put` whose shares change, the most first."""
    rows = []
    for other, was in before.items():
        now = after[other]
        moved = sum(max(now[host] - was.get(host, 0.0), 0.0) for host in now)
        if other != put and moved > _SHARE_EPSILON:
            key = {column: getattr(other, column) for column in _OBJECT}
            rows.append({**key, "moved": moved, _BEFORE: was, _AFTER: now})
    names = itemgetter(*_OBJECT)
    return sorted(rows, key=lambda row: (-row["moved"], names(row)))
