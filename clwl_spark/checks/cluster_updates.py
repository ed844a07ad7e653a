"""Find cluster caches that are out of date, and channels that cannot deliver updates to them."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence

from clwl_spark.checks.usage import FlowUsage, Shares
from clwl_spark.paths.access import Entrance, cluster_command_obstacles
from clwl_spark.paths.caches import StaleRecord, stale_records
from clwl_spark.paths.connections import Connection, connection_statuses
from clwl_spark.paths.findings import Depth, Finding, Impact, as_sentence, evidence_in
from clwl_spark.paths.model import Hop
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import EXPECTED_SHARE
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.default_view import WORKLOAD
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, SNAPSHOTS
from clwl_spark.tables import columns as c


def stale_cache_findings(usage: FlowUsage) -> Iterator[Finding]:
    """Yield a finding, on the queue manager that holds it, for each stale cluster record."""
    if not (records := _captured_records(usage.network)):
        return
    hops: dict[str, list[tuple[Hop, Shares]]] = defaultdict(list)
    for step, puts in usage.steps:
        hops[step.hop.place.qmgr].append((step.hop, puts))
    for x in records:
        shares = [
            (put, share * _affected_share(x, hop))
            for hop, puts in hops[x.holder]
            if x.concerns(hop)
            for put, share in puts
        ]
        yield _record_finding(usage, x, shares)


def _captured_records(network: Network) -> list[StaleRecord]:
    """Return the stale records, without those of objects that an event has changed since."""
    records = [x for own in stale_records(network).values() for x in own]
    source = network.snapshot.unedited.source
    if not (records and source.exists(SNAPSHOTS.name)):
        return records
    heads, capture = (
        {x.snapshot_id: x for x in snapshot_catalog(source).ordered},
        network.snapshot_id,
    )
    while (head := heads.get(capture)) and head.base and head.changed_tables is not None:
        capture = head.base
    if capture == network.snapshot_id:
        return records
    earlier = stale_records(Network(Snapshot.of(source, capture)))
    return [x for x in records if any(x.text == y.text for y in earlier.get(x.holder, ()))]


def _affected_share(record: StaleRecord, hop: Hop) -> float:
    """Return the host's share of a hop's messages, or an even share if it gets none."""
    share = sum(x[EXPECTED_SHARE] for x in hop.routes if x[c.DEST_QMGR] == record.host)
    return float(share) or 1 / (len({x[c.DEST_QMGR] for x in hop.candidates}) or 1)


def _record_finding(usage: FlowUsage, record: StaleRecord, shares: Shares) -> Finding:
    network, holder, name = usage.network, record.holder, record.name
    statuses = connection_statuses(network, Connection(holder, name, record.host))
    is_retrying = record.affects_connecting and "RETRYING" in statuses
    impact, summary = Impact.SUSPECTED, as_sentence(record.text)
    if is_retrying:
        summary += f" The channel is RETRYING on {holder}."
    elif record.is_newer:
        impact = Impact.NOISE
        summary += f" The record is newer, so the files of {record.host} may be outdated."
    elif record.kind == "channel" and not (record.columns or shares):
        impact = Impact.NOISE  # A member that has left stays in caches for up to 90 days.
    elif record.kind == "channel" and ("RUNNING" in statuses or not record.affects_connecting):
        impact = Impact.RISK if record.affects_connecting else Impact.DIVERTED
        summary += " A running channel keeps its old attributes until it restarts."
    # The gates of these names report the same differences.
    has_gate = record.columns and (record.kind == "queue" or record.columns[-1] in WORKLOAD)
    obstacle = record.obstacle
    explains = [(obstacle.cause, holder, name), *_failures_at_host(network, record)]
    if record.affects_connecting and "STOPPED" not in statuses:
        explains.append(("status", holder, name))
    return Finding(
        f"stale-{record.kind}" if has_gate else "stale-cache",
        holder,
        name,
        summary,
        as_sentence(record.fix),
        impact,
        established=is_retrying,
        confirm=record.confirm,
        evidence=tuple(
            y
            for row, where in (
                (record.cached, f"cached on {holder}"),
                (record.defined, f"on {record.host}"),
            )
            for y in evidence_in(row, f"{name} {where}: {record.values(row)}")
        ),
        flows=usage.affected(shares),
        depth=Depth.CONFIRMED,
        subjects=(("cached", record.host, name, record.values(record.cached)),),
        explains=tuple(explains),
        fault=obstacle.fault,
    )


def _failures_at_host(network: Network, record: StaleRecord) -> Sequence[tuple[str, str, str]]:
    """Return the subject of a deleted or disabled queue that a current cache would avoid."""
    is_closed = not record.defined or (
        c.PUT_ENABLED in record.columns and record.cached[c.PUT_ENABLED]
    )
    others = network.snapshot.lookup(QUEUES, c.QUEUE, [record.name])
    has_other = any(x[c.PUT_ENABLED] and x[c.CLUSTER] == record.cached[c.CLUSTER] for x in others)
    return (
        [("queue", record.host, record.name)]
        if record.kind == "queue" and is_closed and has_other
        else []
    )


def command_queue_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each CLUSRCVR whose user may not put the cluster's own messages."""
    rows = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, sorted(qmgrs))
    for entrance in dict.fromkeys(Entrance(x[c.QMGR], x[c.CHANNEL]) for x in rows):
        for x in cluster_command_obstacles(network, entrance):
            yield Finding(
                "channel-authority",
                x.owner,
                x.object,
                f"{as_sentence(x.text)} {x.owner} then gets no cluster updates or inquiries.",
                as_sentence(x.fix),
                Impact.SUSPECTED,
                established=False,
                confirm=x.confirm,
                evidence=evidence_in(network.channel(x.owner, x.object), f"CLUSRCVR {x.object}"),
                subjects=((x.cause, x.owner, x.object),),
                fault=x.fault,
            )
