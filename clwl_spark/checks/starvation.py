"""Find configuration that keeps messages away from an instance, or captures them on the way."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from clwl_spark.checks.dead_ends import definition_text, status_text
from clwl_spark.checks.usage import FlowUsage, Shares, impact_if_used
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.rules import PUT_ENABLED, RESUMED
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, PlanKind, QueueType, Via
from clwl_spark.paths.caches import stale_columns
from clwl_spark.paths.findings import Depth, Finding, Impact, evidence_in
from clwl_spark.paths.model import Hop
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import alter_queue, describe_queue
from clwl_spark.paths.queues import shadowed_instances
from clwl_spark.rows import Row
from clwl_spark.snapshots.sharing_groups import disposition
from clwl_spark.tables import CLUSTER_CHANNELS, CLUSTER_SENDERS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names

_PREFERENCES: Final = {
    3: (c.CLWLRANK, c.CHANNEL_RANK),
    4: (c.CLWLRANK, c.QUEUE_RANK),
    13: (c.CLWLPRTY, c.CHANNEL_PRTY),
    14: (c.CLWLPRTY, c.QUEUE_PRTY),
}
"""The rules that prefer an instance: the attribute, and its column among the candidates."""
_WORKLOAD: Final = {c.CLWLWGHT: DEFAULT_WEIGHT, c.CLWLRANK: 0, c.CLWLPRTY: 0, c.NETPRTY: 0}
"""The workload attributes of a channel, with their defaults."""
_LOPSIDED: Final = 20
"""A channel with this many times less weight than another gets next to nothing."""


class _Setting(NamedTuple):
    """The attribute that decides, and the queue, channel or cluster that it is set for."""

    column: str
    qmgr: str
    name: str
    is_channel: bool = False
    others: tuple[tuple[str, str, bool], ...] = ()
    """The queue manager, name and `is_channel` of the rivals that must be reset as well."""


def is_lopsided(weight: int, heaviest: int) -> bool:
    """Return whether a channel's CLWLWGHT is at most a twentieth of the highest one."""
    return weight * _LOPSIDED <= heaviest


def starvation_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield a finding for each setting that keeps messages from a cluster queue instance.

    Examples are a lower CLWLRANK, PUT(DISABLED), and a queue that is not shared in the cluster.
    """
    shares: dict[_Setting, Shares] = defaultdict(list)
    starved: dict[_Setting, set[str]] = defaultdict(set)
    by_name: dict[str, list[tuple[Hop, Shares]]] = defaultdict(list)
    for step, puts in usage.steps:
        hop = step.hop
        if hop.plan[c.KIND] == PlanKind.TOPIC:
            continue
        name = hop.plan[c.RESOLVED_QMGR if hop.plan[c.KIND] == PlanKind.QMGR else c.RESOLVED_OBJECT]
        by_name[name].append((hop, puts))
        hosts = len({x[c.DEST_QMGR] for x in hop.candidates})
        is_asked = any(put == usage.asked for put, _ in puts)
        stale = stale_columns(usage.network, hop)
        for setting, host in dict.fromkeys(_starving_settings(hop, name, is_asked=is_asked)):
            if stale & {(x, setting.column) for x in (host, setting.qmgr)}:
                continue  # The stale record is reported instead.
            shares[setting] += [(put, share / hosts) for put, share in puts]
            starved[setting].add(f"{name} on {host}")
    for setting, puts in shares.items():
        if flows := usage.affected(puts):
            lost = f"from {join_names(x.qmgr for x in flows)} go to {join_names(starved[setting])}"
            yield replace(_starved_instance_finding(usage.network, setting, lost), flows=flows)
    for name, hops in by_name.items():
        yield from _unshared_queue_findings(usage, name, hops)
    yield from _ignored_clussdr_findings(usage)


def _ignored_clussdr_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield a finding per manual CLUSSDR whose workload attributes its CLUSRCVR overrides."""
    network = usage.network
    rows = network.snapshot.lookup(CLUSTER_SENDERS, c.QMGR, sorted(network.defined))
    for row in {(x[c.QMGR], x[c.CHANNEL]): x for x in rows}.values():
        qmgr, channel = row[c.QMGR], row[c.CHANNEL]
        stated = {x: row[x] for x, usual in _WORKLOAD.items() if row[x] not in (None, usual)}
        receivers = network.snapshot.lookup(
            CLUSTER_CHANNELS, c.CHANNEL, [channel] if stated else []
        )
        receiver = next((x for x in receivers if x[c.QMGR] != qmgr), None)
        ignored = {x: y for x, y in stated.items() if receiver and receiver[x] != y}
        if not (receiver and ignored):
            continue
        host, values = receiver[c.QMGR], {x.upper(): y for x, y in ignored.items()}
        fact = f"CLUSSDR {channel} on {qmgr} has {_format_attributes(ignored)}"
        in_effect = _format_attributes({x: receiver[x] or _WORKLOAD[x] for x in ignored})
        flows = usage.affected(
            share
            for step, puts in usage.steps
            if step.hop.place.qmgr == qmgr
            and any(x[c.CHANNEL] == channel for x in step.hop.candidates)
            for share in puts
        )
        yield Finding(
            "sender-attributes",
            qmgr,
            channel,
            f"{fact}, which has no effect. MQ uses {in_effect} of the CLUSRCVR on {host}.",
            f"Run {commands.alter('CHANNEL', channel, CHLTYPE='CLUSRCVR', **values)} on {host}. "
            "It then applies to every sender in the cluster.",
            impact_if_used(Impact.DIVERTED, flows or not usage.traffic),
            confirm=f"{commands.display('CLUSQMGR', host, *values)} on {qmgr}",
            evidence=(*evidence_in(row, fact), *evidence_in(receiver, f"CLUSRCVR {in_effect}")),
            flows=flows,
        )


def _format_attributes(values: Row) -> str:
    """Format attribute values as MQSC parameters, such as `CLWLRANK(5) CLWLPRTY(1)`."""
    return " ".join(commands.parameter(x.upper(), y) for x, y in values.items())


def _starving_settings(hop: Hop, name: str, *, is_asked: bool) -> Iterator[tuple[_Setting, str]]:
    """Yield (setting, host) for each host that a put avoids because of, for example, CLWLRANK."""
    chosen = [x for x in hop.candidates if x[c.ELIMINATED_BY] is None]
    # When a channel delivers to a local instance, the choice was the sender's.
    is_delivery = hop.place.via == Via.CLUSTER and all(x[c.IS_LOCAL] for x in chosen)
    if not chosen or is_delivery or hop.plan[c.REASON]:
        return
    hosts, best = {x[c.DEST_QMGR] for x in chosen}, chosen[0]
    heaviest = max(x[c.CLWLWGHT] or 0 for x in chosen)
    # A host with several channels is starved only by the rule that removes the last of them.
    in_order = sorted(
        hop.candidates, key=lambda x: (x[c.ELIMINATED_BY] is None, x[c.ELIMINATED_BY])
    )
    for x in {x[c.DEST_QMGR]: x for x in in_order}.values():
        rule, host = x[c.ELIMINATED_BY], x[c.DEST_QMGR]
        if rule is None and len(hosts) == len(chosen) and is_lopsided(x[c.CLWLWGHT], heaviest):
            yield _Setting(c.CLWLWGHT, host, x[c.CHANNEL], is_channel=True), host
        elif host in hosts:
            continue
        elif rule == PUT_ENABLED:
            yield _Setting(c.PUT_ENABLED, host, name), host
        elif rule == RESUMED:
            yield _Setting(c.SUSPENDED, host, x[c.CHANNEL_CLUSTER]), host
        elif rule in _PREFERENCES:
            column, compared = _PREFERENCES[rule]
            # Priorities on both instances are the documented way to set up a standby.
            is_standby = column == c.CLWLPRTY and x[compared]
            # A local instance has no channel to compare, and other senders may still choose it.
            if not is_asked and (is_standby or (x[c.IS_LOCAL] and compared.startswith("channel"))):
                continue
            # Preferring a queue manager to its aliases prevents loops between gateways.
            if not is_asked and hop.plan[c.KIND] == PlanKind.QMGR and hosts == {name}:
                continue
            first = _attribute_owner(hop, name, best, compared)
            # Resetting only the highest value would move everything to the next highest.
            rivals = {
                _attribute_owner(hop, name, y, compared) for y in hop.candidates if y[compared]
            }
            yield _Setting(column, *first, others=tuple(sorted(rivals - {first}))), host


def _attribute_owner(hop: Hop, name: str, candidate: Row, compared: str) -> tuple[str, str, bool]:
    """Identify the queue or channel whose CLWLRANK or CLWLPRTY applies to a destination.

    Returns:
        Its queue manager, its name, and whether it is a channel.
    """
    # A queue manager alias has its own rank and priority in place of the channel's.
    is_alias = hop.plan[c.KIND] == PlanKind.QMGR and candidate[c.IS_ALIAS]
    is_channel = compared.startswith("channel") and not is_alias
    return candidate[c.DEST_QMGR], candidate[c.CHANNEL] if is_channel else name, is_channel


def _starved_instance_finding(network: Network, setting: _Setting, lost: str) -> Finding:
    """Build the finding for a setting that starves a queue instance, with the MQSC to undo it."""
    column, qmgr, name, is_channel, others = setting
    keyword = "PUT" if column == c.PUT_ENABLED else column.upper()
    if column == c.SUSPENDED:
        row = network.row(CLUSTER_CHANNELS, qmgr, c.CLUSTER, name)
        fact, fix = f"{qmgr} is suspended from cluster {name}", commands.resume(name)
        confirm = commands.display("CLUSQMGR", qmgr, "SUSPEND")
    else:
        table, key = (CLUSTER_CHANNELS, c.CHANNEL) if is_channel else (QUEUES, c.QUEUE)
        row = network.row(table, qmgr, key, name)
        kind = "CHANNEL" if is_channel else row.get(c.QTYPE, "QLOCAL")
        usual = {c.PUT_ENABLED: True, c.CLWLWGHT: DEFAULT_WEIGHT}.get(column, 0)
        fact = f"{commands.parameter(kind, name)} on {qmgr} "
        if row.get(column, usual) == usual:
            fact += f"has a different {keyword} from the others in a sender's cluster cache"
        else:
            fact += f"has {commands.parameter(keyword, row[column])}"
        chltype = "CLUSRCVR" if is_channel else None
        fix = commands.alter(kind, name, CHLTYPE=chltype, **disposition(row), **{keyword: usual})
        confirm = commands.display(kind, name, keyword)
    fixes = [f"{fix} on {qmgr}"]
    for host, other, of_channel in others:
        kind = "CHANNEL" if of_channel else network.queue(host, other).get(c.QTYPE, "QLOCAL")
        chltype = "CLUSRCVR" if of_channel else None
        fixes.append(f"{commands.alter(kind, other, CHLTYPE=chltype, **{keyword: 0})} on {host}")
    amount = "almost no" if column == c.CLWLWGHT else "no"
    always = f", even while {qmgr} is down" if column == c.CLWLRANK else ""
    return Finding(
        f"starved-by-{keyword.lower()}",
        qmgr,
        name,
        f"{fact}, so {amount} messages {lost}{always}. This may be deliberate.",
        f"If it is not, run {' and '.join(fixes)}.",
        Impact.DIVERTED,
        confirm=f"{confirm} on {qmgr}",
        evidence=evidence_in(row, fact),
        subjects=(("queue", qmgr, name),) if column == c.PUT_ENABLED else (),
        depth=Depth.HINT if column == c.PUT_ENABLED else Depth.DEFINITION,
        may_be_deliberate=True,
    )


def _unshared_queue_findings(
    usage: FlowUsage, name: str, hops: Sequence[tuple[Hop, Shares]]
) -> Iterator[Finding]:
    """Yield findings for non-clustered queues that have the same name as a cluster queue."""
    network = usage.network
    rows = network.snapshot.lookup(QUEUES, c.QUEUE, [name or ""])
    hosts = {x[c.QMGR] for x in rows if x[c.CLUSTER] in network.snapshot.clusters(x[c.QMGR])}
    for row in (x for x in rows if hosts and x[c.QMGR] not in hosts):
        qmgr, others = row[c.QMGR], shadowed_instances(network, row)
        is_local = row[c.QTYPE] == QueueType.QLOCAL
        twins = [x for x in others if all(x[y] == row[y] for y in (c.QTYPE, c.TARGET, c.RQMNAME))]
        local_hops = [(hop, puts) for hop, puts in hops if hop.place.qmgr == qmgr]
        # A queue that others reach through an alias or by its queue manager's name is not stray.
        is_reached = any(put.qmgr != qmgr for _, puts in local_hops for put, _ in puts)
        status = network.row(QUEUE_STATUS, qmgr, c.QUEUE, name)
        is_unread = status.get(c.IPPROCS) == 0 and not row[c.TRIGGERED]
        if not others or (is_reached and not is_unread):
            continue
        captured = usage.affected(
            x for hop, puts in local_hops if not hop.place.object_qmgr for x in puts
        )
        if is_local and (is_unread or (usage.traffic and captured)):
            found = _stray_queue_finding(row, others, status)
            impact = Impact.HARM if is_unread else Impact.DIVERTED
            yield replace(
                found, flows=captured, impact=impact_if_used(impact, captured or found.held)
            )
        elif twins:
            choices = (x for hop, puts in hops if hop.place.qmgr in hosts for x in puts)
            flows = usage.affected((put, share / (len(hosts) + 1)) for put, share in choices)
            impact = impact_if_used(Impact.DIVERTED, flows or not usage.traffic)
            yield replace(_unshared_instance_finding(row, twins), flows=flows, impact=impact)


def _unshared_instance_finding(row: Row, others: Sequence[Row]) -> Finding:
    """Build the finding for a queue that matches a cluster queue, but is not in its cluster."""
    qmgr, name, cluster = row[c.QMGR], row[c.QUEUE], others[0][c.CLUSTER]
    return Finding(
        "unshared-instance",
        qmgr,
        name,
        f"{describe_queue(row)} on {qmgr} has {commands.parameter('CLUSTER', row[c.CLUSTER])}, but "
        f"is shared in {cluster} on {join_names(x[c.QMGR] for x in others)}. It gets no messages "
        f"from the cluster, and takes those that are put on {qmgr}. This may be deliberate.",
        f"If it is not, run {alter_queue(row, CLUSTER=cluster)} on {qmgr}.",
        established=False,
        confirm=f"{commands.display('QUEUE', name, 'CLUSINFO')} on {qmgr}",
        evidence=tuple(y for x in (row, others[0]) for y in evidence_in(x, definition_text(x))),
        may_be_deliberate=True,
    )


def _stray_queue_finding(row: Row, others: Sequence[Row], status: Row) -> Finding:
    """Build the finding for a local queue that captures the messages for a cluster queue."""
    found = _unshared_instance_finding(row, others)
    qmgr, name = found.qmgr, found.object
    state = f" It has {status_text(status)}." if status_text(status) else ""
    delete = commands.with_warning(commands.command("DELETE", "QLOCAL", name))
    return replace(
        found,
        kind="stray-queue",
        summary=f"A local queue {name} on {qmgr} captures messages for the cluster queue on "
        f"{join_names(x[c.QMGR] for x in others)}.{state} This may be deliberate.",
        fix=f"If it is not, move its messages, and on {qmgr} run {delete}.",
        established=True,
        evidence=(*found.evidence, *evidence_in(status, status_text(status))),
        held=status.get(c.CURDEPTH) or 0,
        subjects=(("queue", qmgr, name),),
    )
