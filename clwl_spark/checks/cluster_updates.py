"""Find cluster caches that are out of date, and channels that cannot deliver updates to them."""

from collections.abc import Collection, Iterator, Sequence
from itertools import chain

from clwl_spark.checks.usage import FlowUsage, Shares
from clwl_spark.routing.paths.caches import StaleRecord, stale_records
from clwl_spark.routing.paths.connections.authority import cluster_command_obstacles
from clwl_spark.routing.paths.connections.chlauth import Entrance
from clwl_spark.routing.paths.connections.pairs import Connection, connection_statuses
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, as_sentence, evidence_in
from clwl_spark.routing.paths.model import Hop
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE
from clwl_spark.rows import group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.default_view import WORKLOAD
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES, SNAPSHOTS
from clwl_spark.tables import columns as c


def stale_cache_findings(usage: FlowUsage) -> Iterator[Finding]:
    hops = group_by(usage.flow_hops, lambda pair: pair[0].hop.place.qmgr)
    for record in _captured_records(usage.network):
        shares = [
            (put, share * _affected_share(record, flow_hop.hop))
            for flow_hop, puts in hops.get(record.holder, ())
            if record.concerns(flow_hop.hop)
            for put, share in puts
        ]
        yield _record_finding(usage, record, shares)


def _captured_records(network: Network) -> list[StaleRecord]:
    """Return the stale records, without those of objects that an event has changed since."""
    records = list(chain(*stale_records(network).values()))
    source = network.snapshot.unedited.source
    if not records or not source.exists(SNAPSHOTS.name):
        return records
    # Follow a snapshot that is stored as changes back to the one that was captured in full.
    heads = {head.snapshot_id: head for head in snapshot_catalog(source).ordered}
    capture_id = network.snapshot_id
    while (head := heads.get(capture_id)) and head.base and head.changed_tables is not None:
        capture_id = head.base
    if capture_id == network.snapshot_id:
        return records
    at_capture = stale_records(Network(Snapshot.of(source, capture_id)))
    return [
        record
        for record in records
        if any(record.text == earlier.text for earlier in at_capture.get(record.holder, ()))
    ]


def _affected_share(record: StaleRecord, hop: Hop) -> float:
    """Return the host's share of a hop's messages, or an even share if it gets none."""
    share = sum(route[EXPECTED_SHARE] for route in hop.routes if route[c.DEST_QMGR] == record.host)
    hosts = {candidate[c.DEST_QMGR] for candidate in hop.candidates}
    return float(share) or 1 / max(len(hosts), 1)


def _record_finding(usage: FlowUsage, record: StaleRecord, shares: Shares) -> Finding:
    network = usage.network
    holder = record.holder
    name = record.name
    statuses = connection_statuses(network, Connection(holder, name, record.host))
    impact, note = _rate_record(record, statuses, is_used=bool(shares))

    explains = [(record.obstacle.cause, holder, name), *_failures_at_host(network, record)]
    if record.affects_connecting and "STOPPED" not in statuses:
        explains.append(("status", holder, name))
    evidence = (
        *evidence_in(record.cached, f"{name} cached on {holder}: {record.values(record.cached)}"),
        *evidence_in(record.defined, f"{name} on {record.host}: {record.values(record.defined)}"),
    )
    # The gates of these names report the same differences.
    has_gate = record.columns and (record.kind == "queue" or record.columns[-1] in WORKLOAD)
    return Finding(
        f"stale-{record.kind}" if has_gate else "stale-cache",
        holder,
        name,
        as_sentence(record.text) + note,
        as_sentence(record.fix),
        impact,
        established=record.affects_connecting and "RETRYING" in statuses,
        confirm=record.confirm,
        evidence=evidence,
        flows=usage.affected(shares),
        depth=Depth.CONFIRMED,
        subjects=(("cached", record.host, name, record.values(record.cached)),),
        explains=tuple(explains),
        fault=record.obstacle.fault,
    )


def _rate_record(
    record: StaleRecord, statuses: Collection[str | None], *, is_used: bool
) -> tuple[Impact, str]:
    """Return a stale record's impact, and any sentence to append to its summary.

    `statuses` are those of the holder's channel to the record's host.
    """
    if record.affects_connecting and "RETRYING" in statuses:
        return Impact.SUSPECTED, f" The channel is RETRYING on {record.holder}."
    if record.is_newer:
        return Impact.NOISE, f" The record is newer, so the files of {record.host} may be outdated."
    if record.kind != "channel":
        return Impact.SUSPECTED, ""
    if not record.columns and not is_used:
        return Impact.NOISE, ""  # A member that has left stays in caches for up to 90 days.
    if "RUNNING" in statuses or not record.affects_connecting:
        impact = Impact.RISK if record.affects_connecting else Impact.DIVERTED
        return impact, " A running channel keeps its old attributes until it restarts."
    return Impact.SUSPECTED, ""


def _failures_at_host(network: Network, record: StaleRecord) -> Sequence[tuple[str, str, str]]:
    """Return the subject of a deleted or disabled queue that a current cache would avoid."""
    if record.kind != "queue":
        return []
    is_deleted = not record.defined
    is_disabled = c.PUT_ENABLED in record.columns and record.cached[c.PUT_ENABLED]
    has_alternative = any(
        instance[c.PUT_ENABLED] and instance[c.CLUSTER] == record.cached[c.CLUSTER]
        for instance in network.snapshot.lookup(QUEUES, c.QUEUE, [record.name])
    )
    if (is_deleted or is_disabled) and has_alternative:
        return [("queue", record.host, record.name)]
    return []


def command_queue_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each CLUSRCVR whose user may not put the cluster's own messages."""
    receivers = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, sorted(qmgrs))
    entrances = dict.fromkeys(Entrance(row[c.QMGR], row[c.CHANNEL]) for row in receivers)
    for entrance in entrances:
        for obstacle in cluster_command_obstacles(network, entrance):
            qmgr = obstacle.owner
            channel = obstacle.object
            yield Finding(
                "channel-authority",
                qmgr,
                channel,
                f"{as_sentence(obstacle.text)} {qmgr} then gets no cluster updates or inquiries.",
                as_sentence(obstacle.fix),
                Impact.SUSPECTED,
                established=False,
                confirm=obstacle.confirm,
                evidence=evidence_in(network.channel(qmgr, channel), f"CLUSRCVR {channel}"),
                subjects=((obstacle.cause, qmgr, channel),),
                fault=obstacle.fault,
            )
