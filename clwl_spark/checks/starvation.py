"""Find configuration that keeps messages away from an instance, or captures them on the way."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.checks.dead_ends import definition_text, status_text
from clwl_spark.checks.usage import FlowUsage, Shares, impact_if_used
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.rules import PUT_ENABLED, RESUMED
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import DEFAULT_MRUC, DEFAULT_WEIGHT, PlanKind, QueueType, Via
from clwl_spark.routing.paths.caches import stale_columns
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, evidence_in
from clwl_spark.routing.paths.model import Hop
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import alter_queue, describe_queue, shares_by_choice
from clwl_spark.routing.paths.queues import shadowed_instances
from clwl_spark.rows import Row, group_by, sum_by
from clwl_spark.snapshots.sharing_groups import disposition
from clwl_spark.tables import CLUSTER_CHANNELS, CLUSTER_SENDERS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c


class _Preference(NamedTuple):
    """An attribute by which the algorithm prefers an instance, and its column among candidates."""

    attribute: str
    candidate_column: str

    @property
    def is_of_channel(self) -> bool:
        return self.candidate_column in (c.CHANNEL_RANK, c.CHANNEL_PRTY)


_PREFERENCES: Final = {
    3: _Preference(c.CLWLRANK, c.CHANNEL_RANK),
    4: _Preference(c.CLWLRANK, c.QUEUE_RANK),
    13: _Preference(c.CLWLPRTY, c.CHANNEL_PRTY),
    14: _Preference(c.CLWLPRTY, c.QUEUE_PRTY),
}
"""The rules that prefer an instance, by their number in `eliminated_by`."""
_WORKLOAD: Final = {c.CLWLWGHT: DEFAULT_WEIGHT, c.CLWLRANK: 0, c.CLWLPRTY: 0, c.NETPRTY: 0}
"""The workload attributes of a channel, with their defaults."""
_LOPSIDED: Final = 20
"""A channel with this many times less weight than another gets next to nothing."""


class _Owner(NamedTuple):
    """The queue, channel or cluster membership on which an attribute is set."""

    qmgr: str
    name: str
    is_channel: bool = False


class _Setting(NamedTuple):
    """The attribute that starves an instance. `rivals` set it too, and must be reset as well."""

    column: str
    owner: _Owner
    rivals: tuple[_Owner, ...] = ()

    @property
    def keyword(self) -> str:
        return "PUT" if self.column == c.PUT_ENABLED else self.column.upper()


class _Explanation(NamedTuple):
    """A setting's row, a phrase that states it, and the MQSC to undo it and to display it."""

    row: Row
    fact: str
    fix: str
    confirm: str


_Hops = Sequence[tuple[Hop, Shares]]
"""Hops, each with the puts that reach it."""


def is_lopsided(weight: int, heaviest: int) -> bool:
    """Return whether a channel's CLWLWGHT is at most a twentieth of the highest one."""
    return weight * _LOPSIDED <= heaviest


def starvation_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield a finding for each setting that keeps messages from a cluster queue instance.

    Examples are a lower CLWLRANK, PUT(DISABLED), and a queue that is not shared in the cluster.
    """
    hops = [
        (flow_hop.hop, puts)
        for flow_hop, puts in usage.flow_hops
        if flow_hop.hop.plan[c.KIND] != PlanKind.TOPIC
    ]
    yield from _setting_findings(usage, hops)

    for name, hops_to_name in group_by(hops, lambda pair: _resolved_name(pair[0])).items():
        yield from _unshared_queue_findings(usage, name, hops_to_name)
    yield from _ignored_clussdr_findings(usage)


def _resolved_name(hop: Hop) -> str:
    """Return the queue or queue manager among whose instances a hop chooses."""
    column = c.RESOLVED_QMGR if hop.plan[c.KIND] == PlanKind.QMGR else c.RESOLVED_OBJECT
    name: str = hop.plan[column]
    return name


def _setting_findings(usage: FlowUsage, hops: _Hops) -> Iterator[Finding]:
    shares: dict[_Setting, Shares] = defaultdict(list)
    starved: dict[_Setting, set[str]] = defaultdict(set)
    for hop, puts in hops:
        hosts: dict[_Setting, set[str]] = defaultdict(set)
        is_asked = any(put == usage.asked for put, _ in puts)
        stale = stale_columns(usage.network, hop)
        for host, setting in _starving_settings(hop, is_asked=is_asked).items():
            # A stale record is reported instead.
            column = setting.column
            is_stale = (host, column) in stale or (setting.owner.qmgr, column) in stale
            if is_stale or usage.standbys.has(_resolved_name(hop), host):
                continue
            hosts[setting].add(host)
        for setting, names in hosts.items():
            diverted = _diverted_share(hop, names)
            # A sender that prefers its own instance would not use these hosts anyway.
            if diverted > 0:
                shares[setting] += [(put, share * diverted) for put, share in puts]
                starved[setting] |= {f"{_resolved_name(hop)} on {host}" for host in names}

    for setting, puts in shares.items():
        if flows := usage.affected(puts):
            senders = join_names(flow.qmgr for flow in flows)
            unused_route = f"from {senders} go to {join_names(starved[setting])}"
            finding = _starved_instance_finding(usage.network, setting, unused_route)
            yield replace(finding, flows=flows)


def _diverted_share(hop: Hop, hosts: Collection[str]) -> float:
    """Return the share that some starved hosts would gain if they were routes like the others."""
    last = _last_candidate_by_host(hop)
    routes = [row for row in hop.candidates if row[c.ELIMINATED_BY] is None]
    restored = [row for row in routes if row[c.DEST_QMGR] not in hosts]
    heaviest = max(row[c.CLWLWGHT] or DEFAULT_WEIGHT for row in routes)
    for row in hop.candidates:
        rule = row[c.ELIMINATED_BY]
        if row[c.DEST_QMGR] in hosts and rule == last[row[c.DEST_QMGR]][c.ELIMINATED_BY]:
            # A host that is a route already is starved by its weight.
            weight = heaviest if rule is None else row[c.CLWLWGHT]
            restored.append(row | {c.ELIMINATED_BY: None, c.CLWLWGHT: weight})
    preferred = [row for row in restored if row[c.IS_LOCAL] and row[c.USES_LOCAL]]

    def share_among(candidates: Sequence[Row]) -> float:
        choices = shares_by_choice(candidates, DEFAULT_MRUC).values()
        own = (share for rows in choices for row, share in rows if row[c.DEST_QMGR] in hosts)
        return float(sum(own))

    return share_among(preferred or restored) - share_among(routes)


def _starving_settings(hop: Hop, *, is_asked: bool) -> dict[str, _Setting]:
    """Map each host that a put avoids to the setting that is the reason, such as CLWLRANK."""
    chosen = [candidate for candidate in hop.candidates if candidate[c.ELIMINATED_BY] is None]
    # When a channel delivers to a local instance, the choice was the sender's.
    is_delivery = hop.place.via == Via.CLUSTER and all(
        candidate[c.IS_LOCAL] for candidate in chosen
    )
    if not chosen or is_delivery or hop.plan[c.REASON]:
        return {}
    chosen_hosts = {candidate[c.DEST_QMGR] for candidate in chosen}
    has_one_channel_per_host = len(chosen_hosts) == len(chosen)
    heaviest = max(candidate[c.CLWLWGHT] or 0 for candidate in chosen)

    settings = {}
    for host, candidate in _last_candidate_by_host(hop).items():
        rule = candidate[c.ELIMINATED_BY]
        if rule is None:
            if has_one_channel_per_host and is_lopsided(candidate[c.CLWLWGHT], heaviest):
                channel = _Owner(host, candidate[c.CHANNEL], is_channel=True)
                settings[host] = _Setting(c.CLWLWGHT, channel)
        elif rule == PUT_ENABLED:
            settings[host] = _Setting(c.PUT_ENABLED, _Owner(host, _resolved_name(hop)))
        elif rule == RESUMED:
            settings[host] = _Setting(c.SUSPENDED, _Owner(host, candidate[c.CHANNEL_CLUSTER]))
        elif rule in _PREFERENCES:
            preference = _PREFERENCES[rule]
            if is_asked or not _is_usual_design(hop, candidate, preference, chosen_hosts):
                settings[host] = _preferring_setting(hop, chosen[0], preference)
    return settings


def _last_candidate_by_host(hop: Hop) -> dict[str, Row]:
    """Return each host's candidate that was chosen, or else was eliminated last.

    A host with several channels is starved only by the rule that removes the last of them.
    """
    in_order = sorted(
        hop.candidates, key=lambda row: (row[c.ELIMINATED_BY] is None, row[c.ELIMINATED_BY])
    )
    return {candidate[c.DEST_QMGR]: candidate for candidate in in_order}


def _is_usual_design(
    hop: Hop, eliminated: Row, preference: _Preference, chosen_hosts: set[str]
) -> bool:
    """Return whether losing on rank or priority is so common that it is reported only if asked."""
    # Priorities on both instances are the documented method of setting up a standby.
    if preference.attribute == c.CLWLPRTY and eliminated[preference.candidate_column]:
        return True
    # A local instance has no channel to compare, and other senders may still choose it.
    if eliminated[c.IS_LOCAL] and preference.is_of_channel:
        return True
    # Preferring a queue manager to its aliases prevents loops between gateways.
    return hop.plan[c.KIND] == PlanKind.QMGR and chosen_hosts == {_resolved_name(hop)}


def _preferring_setting(hop: Hop, winner: Row, preference: _Preference) -> _Setting:
    """Return the rank or priority that makes a hop prefer the `winner`, with all others set."""
    owner = _attribute_owner(hop, winner, preference)
    # Resetting only the highest value would move everything to the next highest.
    rivals = {
        _attribute_owner(hop, candidate, preference)
        for candidate in hop.candidates
        if candidate[preference.candidate_column]
    }
    return _Setting(preference.attribute, owner, tuple(sorted(rivals - {owner})))


def _attribute_owner(hop: Hop, candidate: Row, preference: _Preference) -> _Owner:
    """Identify the queue or channel whose CLWLRANK or CLWLPRTY applies to a destination."""
    # A queue manager alias has its own rank and priority in place of the channel's.
    is_alias = hop.plan[c.KIND] == PlanKind.QMGR and candidate[c.IS_ALIAS]
    if preference.is_of_channel and not is_alias:
        return _Owner(candidate[c.DEST_QMGR], candidate[c.CHANNEL], is_channel=True)
    return _Owner(candidate[c.DEST_QMGR], _resolved_name(hop))


def _starved_instance_finding(network: Network, setting: _Setting, unused_route: str) -> Finding:
    qmgr = setting.owner.qmgr
    name = setting.owner.name
    if setting.column == c.SUSPENDED:
        explanation = _Explanation(
            row=network.row(CLUSTER_CHANNELS, qmgr, c.CLUSTER, name),
            fact=f"{qmgr} is suspended from cluster {name}",
            fix=commands.resume(name),
            confirm=commands.display("CLUSQMGR", qmgr, "SUSPEND"),
        )
    else:
        explanation = _explain_attribute(network, setting)
    fixes = [f"{explanation.fix} on {qmgr}"]
    fixes += [_reset_command(network, rival, setting.keyword) for rival in setting.rivals]
    amount = "almost no" if setting.column == c.CLWLWGHT else "no"
    always = f", even while {qmgr} is down" if setting.column == c.CLWLRANK else ""
    finding = Finding(
        f"starved-by-{setting.keyword.lower()}",
        qmgr,
        name,
        f"{explanation.fact}, so {amount} messages {unused_route}{always}. This may be deliberate.",
        f"If it is not, run {' and '.join(fixes)}.",
        Impact.DIVERTED,
        confirm=f"{explanation.confirm} on {qmgr}",
        evidence=evidence_in(explanation.row, explanation.fact),
        may_be_deliberate=True,
    )
    if setting.column == c.PUT_ENABLED:
        return replace(finding, subjects=(("queue", qmgr, name),), depth=Depth.HINT)
    return finding


def _explain_attribute(network: Network, setting: _Setting) -> _Explanation:
    qmgr, name, is_channel = setting.owner
    keyword = setting.keyword
    if is_channel:
        row = network.row(CLUSTER_CHANNELS, qmgr, c.CHANNEL, name)
        object_type, chltype = "CHANNEL", "CLUSRCVR"
    else:
        row = network.row(QUEUES, qmgr, c.QUEUE, name)
        object_type, chltype = row.get(c.QTYPE, "QLOCAL"), None

    default = True if setting.column == c.PUT_ENABLED else _WORKLOAD[setting.column]
    fact = f"{commands.parameter(object_type, name)} on {qmgr} "
    if row.get(setting.column, default) == default:
        fact += f"has a different {keyword} from the others in a sender's cluster cache"
    else:
        fact += f"has {commands.parameter(keyword, row[setting.column])}"
    fix = commands.alter(
        object_type, name, CHLTYPE=chltype, **disposition(row), **{keyword: default}
    )
    return _Explanation(row, fact, fix, confirm=commands.display(object_type, name, keyword))


def _reset_command(network: Network, owner: _Owner, keyword: str) -> str:
    if owner.is_channel:
        command = commands.alter("CHANNEL", owner.name, CHLTYPE="CLUSRCVR", **{keyword: 0})
    else:
        qtype = network.queue(owner.qmgr, owner.name).get(c.QTYPE, "QLOCAL")
        command = commands.alter(qtype, owner.name, **{keyword: 0})
    return f"{command} on {owner.qmgr}"


def _ignored_clussdr_findings(usage: FlowUsage) -> Iterator[Finding]:
    snapshot = usage.network.snapshot
    rows = snapshot.lookup(CLUSTER_SENDERS, c.QMGR, sorted(usage.network.defined))
    # A channel has a row for each of its clusters.
    senders = {(row[c.QMGR], row[c.CHANNEL]): row for row in rows}
    for (qmgr, channel), sender in senders.items():
        stated = {
            column: sender[column]
            for column, default in _WORKLOAD.items()
            if sender[column] not in (None, default)
        }
        if not stated:
            continue
        receivers = snapshot.lookup(CLUSTER_CHANNELS, c.CHANNEL, [channel])
        receiver = next((row for row in receivers if row[c.QMGR] != qmgr), None)
        if receiver is None:
            continue
        ignored = {column: value for column, value in stated.items() if receiver[column] != value}
        if ignored:
            yield _ignored_clussdr_finding(usage, sender, receiver, ignored)


def _ignored_clussdr_finding(usage: FlowUsage, sender: Row, receiver: Row, ignored: Row) -> Finding:
    qmgr = sender[c.QMGR]
    channel = sender[c.CHANNEL]
    host = receiver[c.QMGR]
    shares: Shares = []
    for flow_hop, puts in usage.flow_hops:
        if flow_hop.hop.place.qmgr == qmgr and any(
            candidate[c.CHANNEL] == channel for candidate in flow_hop.hop.candidates
        ):
            shares += puts
    flows = usage.affected(shares)

    fact = f"CLUSSDR {channel} on {qmgr} has {_format_attributes(ignored)}"
    in_effect = _format_attributes(
        {column: receiver[column] or _WORKLOAD[column] for column in ignored}
    )
    parameters = {column.upper(): value for column, value in ignored.items()}
    return Finding(
        "sender-attributes",
        qmgr,
        channel,
        f"{fact}, which has no effect. MQ uses {in_effect} of the CLUSRCVR on {host}.",
        f"Run {commands.alter('CHANNEL', channel, CHLTYPE='CLUSRCVR', **parameters)} on {host}. "
        "It then applies to every sender in the cluster.",
        impact_if_used(Impact.DIVERTED, flows or not usage.traffic),
        confirm=f"{commands.display('CLUSQMGR', host, *parameters)} on {qmgr}",
        evidence=(*evidence_in(sender, fact), *evidence_in(receiver, f"CLUSRCVR {in_effect}")),
        flows=flows,
    )


def _format_attributes(values: Row) -> str:
    return " ".join(commands.parameter(column.upper(), value) for column, value in values.items())


def _unshared_queue_findings(usage: FlowUsage, name: str, hops: _Hops) -> Iterator[Finding]:
    snapshot = usage.network.snapshot
    queues = snapshot.lookup(QUEUES, c.QUEUE, [name or ""])
    hosts = {
        queue[c.QMGR] for queue in queues if queue[c.CLUSTER] in snapshot.clusters(queue[c.QMGR])
    }
    if not hosts:
        return
    for queue in queues:
        if queue[c.QMGR] not in hosts and (
            finding := _check_unshared_queue(usage, queue, hosts, hops)
        ):
            yield finding


def _check_unshared_queue(
    usage: FlowUsage, queue: Row, hosts: set[str], hops: _Hops
) -> Finding | None:
    """Check whether a queue captures the messages for the cluster queue on `hosts`, or should join.

    `hops` are all those that resolve to the queue's name.
    """
    qmgr = queue[c.QMGR]
    instances = shadowed_instances(usage.network, queue)
    local_hops = [(hop, puts) for hop, puts in hops if hop.place.qmgr == qmgr]
    status = usage.network.row(QUEUE_STATUS, qmgr, c.QUEUE, queue[c.QUEUE])
    is_unread = status.get(c.IPPROCS) == 0 and not queue[c.TRIGGERED]
    # A queue that others reach through an alias or by its queue manager's name is not stray.
    is_reached = any(put.qmgr != qmgr for _, puts in local_hops for put, _ in puts)
    if not instances or (is_reached and not is_unread):
        return None

    captured = usage.affected(
        share for hop, puts in local_hops if not hop.place.object_qmgr for share in puts
    )
    if queue[c.QTYPE] == QueueType.QLOCAL and (is_unread or (usage.traffic and captured)):
        finding = _stray_queue_finding(queue, instances, status)
        impact = Impact.HARM if is_unread else Impact.DIVERTED
        return replace(
            finding, flows=captured, impact=impact_if_used(impact, captured or finding.held)
        )

    alike = [
        instance
        for instance in instances
        if all(instance[column] == queue[column] for column in (c.QTYPE, c.TARGET, c.RQMNAME))
    ]
    if not alike:
        return None
    # As one more instance, the queue would get its weight's share of what reaches the hosts.
    receivers = usage.network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr, *hosts])
    weights = sum_by(
        (receiver[c.QMGR], receiver[c.CLWLWGHT] or DEFAULT_WEIGHT)
        for receiver in receivers
        if receiver[c.CLUSTER] == alike[0][c.CLUSTER]
    )
    weights.setdefault(qmgr, DEFAULT_WEIGHT)
    flows = usage.affected(
        (put, share * weights[qmgr] / sum(weights.values()))
        for hop, puts in hops
        if hop.place.qmgr in hosts
        for put, share in puts
    )
    impact = impact_if_used(Impact.DIVERTED, flows or not usage.traffic)
    return replace(_unshared_instance_finding(queue, alike), flows=flows, impact=impact)


def _unshared_instance_finding(row: Row, others: Sequence[Row]) -> Finding:
    qmgr = row[c.QMGR]
    name = row[c.QUEUE]
    example = others[0]
    cluster = example[c.CLUSTER]
    hosts = join_names(other[c.QMGR] for other in others)
    return Finding(
        "unshared-instance",
        qmgr,
        name,
        f"{describe_queue(row)} on {qmgr} has {commands.parameter('CLUSTER', row[c.CLUSTER])}, but "
        f"is shared in {cluster} on {hosts}. It gets no messages "
        f"from the cluster, and takes those that are put on {qmgr}. This may be deliberate.",
        f"If it is not, run {alter_queue(row, CLUSTER=cluster)} on {qmgr}.",
        established=False,
        confirm=f"{commands.display('QUEUE', name, 'CLUSINFO')} on {qmgr}",
        evidence=(
            *evidence_in(row, definition_text(row)),
            *evidence_in(example, definition_text(example)),
        ),
        may_be_deliberate=True,
    )


def _stray_queue_finding(row: Row, others: Sequence[Row], status: Row) -> Finding:
    finding = _unshared_instance_finding(row, others)
    qmgr = row[c.QMGR]
    name = row[c.QUEUE]
    hosts = join_names(other[c.QMGR] for other in others)
    state = f" It has {status_text(status)}." if status_text(status) else ""
    delete = commands.with_warning(commands.command("DELETE", "QLOCAL", name))
    return replace(
        finding,
        kind="stray-queue",
        summary=f"A local queue {name} on {qmgr} captures messages for the cluster queue on "
        f"{hosts}.{state} This may be deliberate.",
        fix=f"If it is not, move its messages, and run {delete} on {qmgr}.",
        established=True,
        evidence=(*finding.evidence, *evidence_in(status, status_text(status))),
        held=status.get(c.CURDEPTH) or 0,
        subjects=(("queue", qmgr, name),),
    )
