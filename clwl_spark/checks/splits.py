"""Compare the three splits of a put: by the weights, as routed, and as MQ recorded it.

On a real queue manager, messages that nobody traced take turns in the rotation. One message's
destination therefore proves little, and only the shares of the choices are tested. Spark counts
the messages, so the work here grows with the number of routes and not with the traffic.

A split is how one put's choices are divided among hosts. A rotation is the puts of one sender that
have the same routes and weights, so that MQ balances them together. A turn is one choice in a
rotation. A host's role is its weighted share in each rotation of the sender. The skew is how far
routing's shares are from the weighted ones.

A difference counts only if it cannot be chance. The test is that the number of choices times
`_divergence` exceeds `_threshold`.

A doubt is a reason why a split cannot be tested. Unseen messages are those that no trace shows.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import chain
from math import log, sqrt
from statistics import NormalDist
from typing import Final, NamedTuple

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.shares import Route
from clwl_spark.mq.text.lists import join_names, other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.verdicts import percent
from clwl_spark.rows import Row, sum_by
from clwl_spark.tables import columns as c

UNSEEN_SHARE: Final = 0.2
"""The share of a queue manager's choices that may be for messages that no trace shows."""
FINAL_QMGR: Final = "final_qmgr"
RECORDED_END: Final = "recorded_end"
REACHED: Final = "reached"
_UNSEEN_PER_CHOICE: Final = UNSEEN_SHARE / (1 - UNSEEN_SHARE)
_FALSE_ALARM_RATE: Final = 0.002
"""For each sender, if its choices were random. A rotation varies much less."""
_SUSPECT_RATE: Final = 0.05
"""An upper bound for all small samples together."""
_NOTABLE: Final = 0.05
_FAR: Final = 0.15
_SPARE_TURNS: Final = 10
"""The counters before a trace can give this many turns to a host that routing gives none."""
_BY_ORDER: Final = "the order of other puts on the same channels decides the split"
_Ranges = dict[str, tuple[float, float]]


class ShareVerdict(StrEnum):
    """Whether MQ's records fit the prediction."""

    AGREES = "agrees"
    DIFFERS = "differs"
    TOO_FEW = "too few to tell"
    UNKNOWN = "cannot tell"


@dataclass(slots=True)
class Split:
    """How the choices for one put are divided among queue managers, while its routes stay the same.

    Attributes:
        weights: each host's long-run share, if no other put used the channels.
        routed: the choices that routing gives each host. A bound handle is one choice.
        recorded: the choices that MQ gave each host.
        unplaced: the recorded choices whose host is not known.
        is_end: the hosts are those at the end of the path, not at the next hop.
        channels: the routes. Puts with the same routes take turns in one rotation.
        plan_ids: the plans of a split at the first hop.
        mismatched: the records with a valid route other than the one that the simulation chose.
        doubt: why the shares cannot be tested, if they cannot.
        verdict: set by `compare_splits`.
        is_suspect: the choices are too few for a verdict, but their counts fit no rotation.
        switches: the recorded choices whose host differs from that of the previous one.
        may_be_bound: by host, the recorded choices that can be a bound handle's later puts.
        totals: describes the totals of its channels, if those prove the difference.
        may_hide_fault: there is no verdict, and the records are those that a fault would give.
    """

    put: Put
    weights: Mapping[str, float]
    routed: Counter[str] = field(default_factory=Counter)
    recorded: Counter[str] = field(default_factory=Counter)
    unplaced: int = 0
    is_end: bool = False
    channels: frozenset[Route] = frozenset()
    plan_ids: list[int] = field(default_factory=list)
    mismatched: int = 0
    doubt: str = ""
    verdict: ShareVerdict = ShareVerdict.TOO_FEW
    is_suspect: bool = False
    switches: int = 0
    may_be_bound: Counter[str] = field(default_factory=Counter)
    totals: str = ""
    may_hide_fault: bool = False

    @property
    def is_regular(self) -> bool:
        """Whether the recorded choices change host more often than random choices would.

        That is the sign of a rotation. It is a runs test: the number of switches must exceed the
        number expected by chance by more than two standard deviations.
        """
        shares = as_shares(self.recorded).values()
        total = self.recorded.total()
        squares = sum(share**2 for share in shares)
        cubes = sum(share**3 for share in shares)
        variance = total * max(squares + squares**2 - 2 * cubes, 0)
        return self.switches - total * (1 - squares) > 2 * sqrt(variance)

    @property
    def hosts(self) -> list[str]:
        """The queue managers that have a share in any of the three splits."""
        return sorted({*self.weights, *self.routed, *self.recorded})

    @property
    def is_skewed(self) -> bool:
        """Whether routing misses a weighted share by over five points, and not by chance."""
        routed = as_shares(self.routed)
        total = self.routed.total()
        for host, weighted in self.weights.items():
            share = routed.get(host, 0)
            is_notable = round(abs(share - weighted), 9) > _NOTABLE
            if is_notable and total * _divergence(share, weighted) > _threshold(1):
                return True
        return False

    @property
    def text(self) -> str:
        """The recorded and the routed split, in a sentence without a period."""

        def split_text(counts: Counter[str]) -> str:
            shares = as_shares(counts)
            return shares_text({host: shares.get(host, 0.0) for host in self.hosts})

        recorded = split_text(self.recorded)
        routed = split_text(self.routed)
        where = "at the end of the path, " if self.is_end else ""
        return (
            f"{where}MQ recorded {recorded} in {self.recorded.total():,} choices, "
            f"and routing gives {routed}{self.totals}"
        )

    def to_json(self) -> Row:
        routed = as_shares(self.routed)
        recorded = as_shares(self.recorded)
        return {
            **self.put.to_json(),
            "at": "end" if self.is_end else "first hop",
            "verdict": self.verdict.value,
            "why": self.doubt,
            "choices": self.recorded.total(),
            "destinations": [
                {
                    c.DEST_QMGR: host,
                    "by_weight": self.weights.get(host, 0.0),
                    "routed": routed.get(host, 0.0),
                    "recorded": recorded.get(host, 0.0),
                }
                for host in self.hosts
            ],
        }


def skew_sql(share: str, weighted: str, choices: str) -> str:
    """Return the test of `Split.is_skewed` for one host, as SQL on the columns of these names.

    `share` is the host's routed share, `weighted` its share by the weights, and `choices` the
    split's number of choices.
    """
    pairs = ((share, weighted), (f"(1 - {share})", f"(1 - {weighted})"))
    ratio = " + ".join(
        f"{actual} * ln(greatest({actual}, 1e-12) / greatest({expected_part}, 1e-12))"
        for actual, expected_part in pairs
    )
    return (
        f"round(abs({share} - {weighted}), 9) > {_NOTABLE} "
        f"AND {choices} * ({ratio}) > {_threshold(1):e}"
    )


def as_shares(amounts: Mapping[str, float]) -> dict[str, float]:
    """Scale amounts so that they sum to 1. The result is empty if they sum to 0."""
    total = sum(amounts.values())
    return {host: amount / total for host, amount in amounts.items() if total}


def shares_text(shares: Mapping[str, float]) -> str:
    """Format shares as `QM1 25%, QM2 75%`."""
    return ", ".join(f"{host} {percent(share)}" for host, share in sorted(shares.items()))


def arrival_shares(flow: Flow) -> dict[str, float]:
    """Return the share of a put's messages that arrives on each queue manager, by the weights."""
    return sum_by(
        (ending.qmgr, share) for ending, share in flow.endings.items() if ending.has_arrived
    )


def with_recorded_end(records: DataFrame) -> DataFrame:
    """Return the successful `observed_routes`, with the last queue manager that each is traced to.

    Records of one message ID are chained by queue manager, because clocks differ. The end is null
    if the ID leads to several. `reached` has all the destinations of the ID.
    """
    dest = F.col(c.DEST_QMGR)
    sent = records.where((F.coalesce(c.REASON, F.lit(0)) == 0) & (dest != ""))
    forwarder = F.when(dest != F.col(c.QMGR), F.col(c.QMGR)).otherwise("")
    # A sender outside the cluster records a queue manager alias, which the gateway then resolves.
    alias = F.when(dest != F.col(c.OBJECT_QMGR), F.col(c.OBJECT_QMGR)).otherwise("")
    # These are the names that the message has passed through. Any other destination is an end.
    left = F.concat(F.collect_set(forwarder), F.collect_set(alias))
    chains = (
        sent.where(F.length(F.hex(c.MESSAGE_ID)) > 0)
        .groupBy(c.MESSAGE_ID)
        .agg(F.sort_array(F.collect_set(dest)).alias(REACHED), left.alias("left"))
        .select(c.MESSAGE_ID, REACHED, F.array_except(REACHED, "left").alias("last"))
    )
    # A record without a message ID has no chain, so its own destination is its end.
    end = F.when(F.col("last").isNull(), dest).when(F.size("last") == 1, F.array_max("last"))
    return sent.join(chains, c.MESSAGE_ID, "left").withColumn(RECORDED_END, end).drop("last")


def compare_splits(splits: Iterable[Split]) -> None:
    """Decide for each split whether MQ's records agree with routing, and set its verdict.

    Pass all puts of a sender, because they affect each other. If bound handles would explain a
    difference, the split gets a doubt and the sender is tested again without it.
    """
    senders: dict[str, list[Split]] = defaultdict(list)
    for split in splits:
        senders[split.put.qmgr].append(split)
        # Too many of the recorded choices have an unknown host.
        if split.unplaced > _NOTABLE * split.recorded.total():
            records = counted(split.unplaced, "record does", "records do")
            unplaced = f"{records} not show which host got the message"
            split.doubt = split.doubt or unplaced
    all_small_rotations = []
    for sender_splits in senders.values():
        small_rotations = _compare_sender(sender_splits)
        possibly_bound = _explained_by_binding(sender_splits)
        if possibly_bound:
            for split in possibly_bound:
                split.doubt = "the records fit bound handles, and do not have the bind option"
                split.may_hide_fault = True
            small_rotations = _compare_sender(sender_splits)
        all_small_rotations += small_rotations
    for members, score in all_small_rotations:
        # The limit rises with the number of rotations, so that testing many adds no false alarms.
        if score > -NormalDist().inv_cdf(_SUSPECT_RATE / (2 * len(all_small_rotations))):
            for split in members:
                split.is_suspect = True
                split.doubt = "the counts do not fit the predicted rotation"


class _SmallRotation(NamedTuple):
    """Puts with the same routes and too few choices for a verdict, and their `_rotation_score`."""

    members: list[Split]
    score: float


def _explained_by_binding(splits: Sequence[Split]) -> list[Split]:
    """Return the splits whose difference from routing may be due only to bound handles.

    A bound handle sends all its messages to one host, but MQ's records may not show the bind
    option. So the test is repeated on copies in which each such handle counts as a single choice. A
    split is returned if it then no longer differs, and notably many of its choices were removed.
    """
    if not any(split.may_be_bound.total() for split in splits):
        return []
    without_bound = [
        replace(split, recorded=split.recorded - split.may_be_bound, switches=0) for split in splits
    ]
    _compare_sender(without_bound)
    return [
        split
        for split, reduced in zip(splits, without_bound, strict=True)
        if split.verdict == ShareVerdict.DIFFERS
        and reduced.verdict != ShareVerdict.DIFFERS
        and split.may_be_bound.total() > _NOTABLE * split.recorded.total()
    ]


def _compare_sender(splits: Sequence[Split]) -> list[_SmallRotation]:
    """Set the verdicts of one sender's splits, by rotation and then by the channels' totals.

    Returns the rotations that have too few choices for a verdict but alternate regularly, each with
    its `_rotation_score`, so that the caller can mark the suspect ones.
    """
    # Start afresh, because a sender can be tested twice.
    for split in splits:
        split.verdict = ShareVerdict.UNKNOWN
        split.totals = ""
    rotations = _group_into_rotations(splits)
    roles = _host_roles(rotations)
    # There is one test for each host of each rotation, unless it is the only host.
    threshold = _threshold(sum(share < 1 for role in roles.values() for _, share in role))
    # These groups are formed now, because testing the rotations adds doubts.
    sharing_channels = list(_testable_groups(splits))
    turns = _total_recorded(splits)

    small = []
    for members in rotations:
        whole = _compare_rotation(members, roles, threshold)
        if whole.verdict == ShareVerdict.TOO_FEW and whole.is_regular and len(whole.weights) > 1:
            small.append(_SmallRotation(members, _rotation_score(whole, roles, turns)))
    for members in sharing_channels:
        _compare_totals(members, roles, threshold)
    return [
        rotation
        for rotation in small
        if all(split.verdict != ShareVerdict.DIFFERS for split in rotation.members)
    ]


def _group_into_rotations(splits: Sequence[Split]) -> list[list[Split]]:
    """Group the splits that have no doubt by their routes and weights."""
    rotations: dict[Hashable, list[Split]] = defaultdict(list)
    for split in splits:
        if not split.doubt:
            weights = frozenset((host, round(weight, 9)) for host, weight in split.weights.items())
            rotations[split.channels, weights].append(split)
    return list(rotations.values())


def _host_roles(rotations: Sequence[Sequence[Split]]) -> dict[str, list[tuple[int, float]]]:
    """Return each host's role: a (rotation number, weighted share) pair for each of its rotations.

    Hosts with equal roles are interchangeable: which of them gets more messages depends on MQ's
    counters before the trace, which are unknown.
    """
    roles = defaultdict(list)
    for number, members in enumerate(rotations):
        for host, share in members[0].weights.items():
            roles[host].append((number, share))
    return roles


def _total_recorded(splits: Sequence[Split]) -> Counter[str]:
    return sum((split.recorded for split in splits), Counter[str]())


def _testable_groups(splits: Sequence[Split]) -> Iterator[list[Split]]:
    """Yield the groups of splits whose totals by host can be tested together.

    A group is the splits that are connected by shared channels. It is tested only if nearly all of
    its choices are free of doubt, and its splits do not all have the same routes. Splits with a
    doubt are left out of it.
    """
    for members in _group_by_shared_channels(splits):
        known = [split for split in members if split.recorded.total() and not split.doubt]
        known_choices = _total_recorded(known).total()
        doubtful = sum(split.recorded.total() + split.unplaced for split in members if split.doubt)
        has_different_routes = len({split.channels for split in known}) > 1
        if doubtful <= _NOTABLE * known_choices and has_different_routes:
            yield known


def _group_by_shared_channels(splits: Sequence[Split]) -> Iterable[list[Split]]:
    """Group the splits that share channels, directly or through others. Local ones are left out."""
    groups: dict[frozenset[tuple[str, str]], list[Split]] = {}
    for split in splits:
        if not all(route.is_local for route in split.channels):
            channels = frozenset(route.key for route in split.channels)
            connected = [others for others in groups if others & channels]
            groups[channels.union(*connected)] = [split, *chain(*map(groups.pop, connected))]
    return groups.values()


class _HostTotals(NamedTuple):
    """The number of recorded choices of several splits, and each host's three shares of them."""

    choices: int
    recorded: Mapping[str, float]
    routed: Mapping[str, float]
    weighted: Mapping[str, float]


def _compare_totals(
    members: Sequence[Split], roles: Mapping[str, object], threshold: float
) -> None:
    """Test each host's total over all puts that share channels, and mark the puts that differ."""
    totals = _host_totals(members)
    deviating = _deviating_hosts(members, totals, roles, threshold)
    # If all totals fit, the order of puts may explain a single put's difference.
    if not deviating:
        _allow_for_order(members, threshold)

    for split in members:
        if _largest_difference(split, deviating) > _NOTABLE and len(split.weights) > 1:
            split.verdict = ShareVerdict.DIFFERS
            split.doubt = ""
            split.totals = (
                f". Over all queues on these channels of {split.put.qmgr}, MQ recorded "
                f"{shares_text(totals.recorded)}, and routing gives {shares_text(totals.routed)}"
            )


def _host_totals(members: Sequence[Split]) -> _HostTotals:
    counts = _total_recorded(members)
    total = counts.total()
    routed: dict[str, float] = defaultdict(float)
    weighted: dict[str, float] = defaultdict(float)
    for split in members:
        # The weights stand in for a split that has no routed choices.
        for host, share in (as_shares(split.routed) or split.weights).items():
            routed[host] += share * split.recorded.total() / total
        for host, share in split.weights.items():
            weighted[host] += share * split.recorded.total() / total
            routed.setdefault(host, 0.0)
    return _HostTotals(total, as_shares(counts), routed, weighted)


def _deviating_hosts(
    members: Sequence[Split], totals: _HostTotals, roles: Mapping[str, object], threshold: float
) -> list[str]:
    """Return the hosts whose recorded total is outside its plausible range by more than chance."""
    skews = _plausible_skews(members)
    # MQ's own untraced messages go to the remote hosts in equal parts.
    remote = totals.weighted.keys() - {members[0].put.qmgr}
    deviating = []
    for host in totals.weighted:
        possible_shares = _possible_totals(host, totals, roles, skews)
        lowest, highest = _range_around(possible_shares, (host in remote) / len(remote))
        # MQ's counters from before the trace can give a host a few extra turns.
        highest += _SPARE_TURNS / totals.choices
        share = totals.recorded.get(host, 0.0)
        nearest_plausible = min(max(share, lowest), highest)
        if totals.choices * _divergence(share, nearest_plausible) > threshold:
            deviating.append(host)
    return deviating


def _possible_totals(
    host: str, totals: _HostTotals, roles: Mapping[str, object], skews: Sequence[int]
) -> Iterator[float]:
    """Yield the shares of all choices that a host could get if MQ behaves as predicted.

    Each is a weighted share plus a multiple (one of `skews`) of the amount by which routing departs
    from it. Hosts with the same role can swap places, so their shares are possible too.
    """
    for other, weighted in totals.weighted.items():
        if roles.get(other) == roles.get(host):
            yield from (weighted + skew * (totals.routed[other] - weighted) for skew in skews)


def _largest_difference(split: Split, hosts: Sequence[str]) -> float:
    routed = as_shares(split.routed)
    recorded = as_shares(split.recorded)
    return max((abs(routed.get(host, 0) - recorded.get(host, 0)) for host in hosts), default=0)


def _plausible_skews(members: Sequence[Split]) -> tuple[int, ...]:
    """Return the multiples of routing's skew that MQ's totals may show without any fault.

    A factor of 0 gives the weighted shares, 1 the routed shares, and 2 twice the skew. The skew is
    uncertain only if it depends on an order of puts that the trace may have lost.
    """
    # With default weights, MQ takes the least recently used channel, and a sample loses that order.
    depends_on_order = any(
        {route.clwlwght for route in split.channels} == {DEFAULT_WEIGHT}
        for split in members
        if len(split.weights) > 1
    )
    # Regular records show that the order was kept, so the routed shares apply as they are.
    is_uncertain = depends_on_order and not any(split.is_regular for split in members)
    return (0, 1, 2) if is_uncertain else (1,)


def _allow_for_order(members: Sequence[Split], threshold: float) -> None:
    """Change to UNKNOWN the verdicts that the order of puts on shared channels could explain.

    It is called when the hosts' totals over all `members` fit routing. Puts in a fixed order can
    divide the same totals in several ways, so one put that is far from routing proves neither
    agreement nor a difference. A difference remains only if exactly one queue instance got no
    message, as when it is put-disabled.
    """
    # Count the instances that got no message although routing gives them more than a few.
    unused_instances = sum(
        not split.recorded[host] and split.routed[host] > _SPARE_TURNS
        for split in members
        for host in split.weights
    )
    for split in members:
        is_far = _is_far_from_routing(split, threshold)
        agrees_by_chance = split.verdict == ShareVerdict.AGREES and is_far
        may_differ_by_order = split.verdict == ShareVerdict.DIFFERS and unused_instances != 1
        if agrees_by_chance or may_differ_by_order:
            split.verdict = ShareVerdict.UNKNOWN
            split.doubt = _BY_ORDER
            split.may_hide_fault = True


def _is_far_from_routing(split: Split, threshold: float) -> bool:
    """Return whether a host got nothing, or far from its routed share, and not by chance."""
    routed = as_shares(split.routed)
    recorded = as_shares(split.recorded)

    def is_far(host: str) -> bool:
        seen = recorded.get(host, 0)
        expected = routed.get(host, 0)
        is_large = abs(seen - expected) > _FAR or not seen
        return is_large and split.recorded.total() * _divergence(seen, expected) > threshold

    return any(map(is_far, split.hosts))


def _rotation_score(split: Split, roles: Mapping[str, object], turns: Counter[str]) -> float:
    """Return how far a rotation's recorded counts are from the prediction, in standard deviations.

    The worst host counts, and a difference of one turn is allowed. A rotation is not random, so its
    counts vary only as far as other messages take turns in it. Those are the unseen messages and
    the sender's other puts. `turns` has all of the sender's recorded choices by host.
    """
    total = split.recorded.total()
    all_turns = sum(turns[host] for host in split.hosts)
    # This is the share of the rotation's turns that other messages take.
    foreign_share = 1 - (1 - UNSEEN_SHARE) * total / all_turns

    scores = []
    for host, (lowest, highest) in _plausible_ranges(split, roles).items():
        count = split.recorded[host]
        plausible = (lowest * total, highest * total, split.routed[host])
        distance = max(min(plausible) - count, count - max(plausible)) - 1
        share = split.weights.get(host, 0.0)
        variance = total * share * (1 - share) * foreign_share
        scores.append(distance / sqrt(max(variance, 1)))
    return max(scores)


def _compare_rotation(
    members: Sequence[Split], roles: Mapping[str, object], threshold: float
) -> Split:
    """Set the verdicts of puts that have the same routes, and return their sum.

    Only their sum is balanced. Two queues that alternate can each keep to one host, and which one
    depends on the counters before the trace.
    """
    combined = Split(members[0].put, members[0].weights, is_end=members[0].is_end)
    for split in members:
        combined.routed.update(split.routed)
        combined.recorded.update(split.recorded)
        combined.switches += split.switches
    verdict = _verdict(combined, roles, threshold)
    combined.verdict = verdict
    combined_differs = verdict == ShareVerdict.DIFFERS
    differing = [_verdict(split, roles, threshold) == ShareVerdict.DIFFERS for split in members]
    for split, differs in zip(members, differing, strict=True):
        split.verdict = verdict
        # If some put differs by itself, a put whose own result contradicts that of the sum gets no
        # verdict. If none does, all take the verdict of the sum.
        if any(differing) and differs != combined_differs:
            others = join_names({other.put.target for other in members if other is not split})
            split.verdict = ShareVerdict.UNKNOWN
            split.doubt = f"it takes turns with other puts to {others}"
            split.may_hide_fault = differs
        elif verdict == ShareVerdict.UNKNOWN:
            split.doubt = _BY_ORDER
    return combined


def _verdict(split: Split, roles: Mapping[str, object], threshold: float) -> ShareVerdict:
    """Test whether each recorded share is in its plausible range, or outside it only by chance."""
    ranges = _plausible_ranges(split, roles)
    total = split.recorded.total()
    recorded = as_shares(split.recorded)
    for host, (lowest, highest) in ranges.items():
        share = recorded.get(host, 0.0)
        if total * _divergence(share, min(max(share, lowest), highest)) > threshold:
            return ShareVerdict.DIFFERS
    # Agreement means something only if halving the largest weight would have been noticed.
    largest = max(split.weights.values(), default=1.0)
    if total * _divergence(_scaled(largest, 0.5), _scaled(largest, 1 - UNSEEN_SHARE)) <= threshold:
        return ShareVerdict.TOO_FEW
    # If every host could plausibly have got nothing, the ranges are too wide to prove agreement.
    is_too_wide = all(lowest <= 0 for lowest, _ in ranges.values())
    return ShareVerdict.UNKNOWN if is_too_wide else ShareVerdict.AGREES


def _plausible_ranges(split: Split, roles: Mapping[str, object]) -> _Ranges:
    """Return the lowest and highest recorded share of each host that would not indicate a fault.

    The range allows for unseen messages, which can take a part of any host's turns. They can also
    go to every remote host alike, as MQ's own do, which favours the local instance and the heavier
    weights.
    """
    # Unless routing is skewed, the range is only around the weighted share.
    routed = as_shares(split.routed) if split.is_skewed else {}
    remote = other_than(split.weights, split.put.qmgr)
    ranges = {}
    for host in split.hosts:
        weighted = split.weights.get(host, 0.0)
        # Hosts with the same queues and weights can swap places. Gaps in the trace weaken the
        # skew that routing finds, so the real one may be up to twice as large.
        interchangeable = (
            other for other in split.hosts if routed and roles.get(other) == roles.get(host)
        )
        centres = [weighted, *(2 * routed.get(other, 0) - weighted for other in interchangeable)]
        ranges[host] = _range_around(centres, 1 / len(remote) if host in remote else 0)
    return ranges


def _range_around(centres: Iterable[float], taken: float) -> tuple[float, float]:
    """Return the lowest and highest share that a trace may show for a host, given unseen messages.

    `centres` are the shares that the host could have if every message were traced. `taken` is the
    fraction of MQ's own, untraced messages that goes to this host.
    """
    shares = []
    for centre in centres:
        share = min(max(centre, 0), 1)
        # Unseen messages take some of this host's turns, or some of the other hosts' turns.
        shares.append(_scaled(share, 1 - UNSEEN_SHARE))
        shares.append(_scaled(share, 1 / (1 - UNSEEN_SHARE)))
        # Or they are MQ's own, and the traced messages get the turns that those leave.
        shares.append(share + _UNSEEN_PER_CHOICE * (share - taken))
    return min(shares), max(shares)


def _scaled(share: float, factor: float) -> float:
    return share * factor / (share * factor + 1 - share)


def _divergence(seen: float, expected: float) -> float:
    """Measure how strongly one choice speaks for the seen share and against the expected one.

    This is the Kullback-Leibler divergence of the two shares, which is 0 if they are equal.
    Multiplied by the number of choices, it gives the log-likelihood ratio.
    """
    pairs = ((seen, expected), (1 - seen, 1 - expected))
    return sum(
        actual * log(actual / max(expected_part, 1e-12))
        for actual, expected_part in pairs
        if actual > 0
    )


def _threshold(tests: int) -> float:
    """Return the log-likelihood ratio that chance rarely exceeds in any of so many tests."""
    return NormalDist().inv_cdf(_FALSE_ALARM_RATE / (2 * max(tests, 1))) ** 2 / 2
