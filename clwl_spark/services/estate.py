"""Summarise a whole snapshot as groups of queue managers, with their health and their channels."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import pyarrow.compute as pc

from clwl_spark.checks.findings import Finding, Impact
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS
from clwl_spark.paths.changes.mqsc import SENDING, channel_ends
from clwl_spark.paths.channels import sender_crossing
from clwl_spark.paths.network import Network, per_network
from clwl_spark.rows import Row
from clwl_spark.services.context import Context
from clwl_spark.services.diagnose import DiagnoseOptions, diagnose
from clwl_spark.services.inventory import IS_SENDER, Document, Inventory, inventory
from clwl_spark.services.path import paths_in
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    MESSAGE_CHANNEL_STATUS,
    MESSAGE_CHANNELS,
)
from clwl_spark.tables import columns as c

STATES: Final = ("harm", "warn", "affected", "unknown", "ok", "unused")
"""Worst first. `affected` is not a cause, but has a channel that is down or puts that fail.

`unused` is a channel that is down, but that no known put needs.
"""

_DOWN_STATES: Final = {Impact.HARM: "harm", Impact.UNUSED: "unused"}
_PARTNERS: Final = ("partner", ())

_Group = tuple[str, tuple[str, ...]]
"""A group's kind, and the clusters that its members are in or connect to."""


@dataclass(frozen=True)
class Estate(Document):
    """All queue managers of a snapshot.

    Attributes:
        snapshot_id: the snapshot.
        total: the number of queue managers, without the partners.
        with_status: the number whose channel status was ingested.
        groups: each queue manager is in one, of kind `cluster`, `gateway` or `outside`. Those
            that are only known as the other end of a sender channel are in the group `partner`.
        links: a gateway's membership of a cluster, or the sender channels between two groups.
        channels: all sender channels, and the cluster channels that are down.
    """

    snapshot_id: str
    total: int
    with_status: int
    groups: list[Row]
    links: list[Row]
    channels: list[Row]


def estate(context: Context, snapshot: str | None = None) -> Estate:
    """Group the queue managers by their clusters, and mark them with the diagnosis."""
    objects = inventory(context, snapshot)
    network = paths_in(context, objects.snapshot_id).network
    findings = diagnose(context, DiagnoseOptions(snapshot=objects.snapshot_id)).findings
    return marked_estate(objects, network, findings)


def marked_estate(objects: Inventory, network: Network, findings: Sequence[Finding]) -> Estate:
    """Return the estate of a snapshot that the caller has opened and diagnosed."""
    senders = _senders(network)
    # The findings are ranked, so the worst one of each name is the last to be entered.
    meaning = {x.object: _DOWN_STATES.get(x.impact, "warn") for x in reversed(findings)}
    channels = [
        x | {"state": meaning.get(x[c.CHANNEL], "warn")} if x["state"] == "warn" else x
        for x in (*senders, *map(_cluster_sender, objects.unhealthy))
    ]
    group_of = _groups(objects, network, senders)
    states = _states(network, group_of, findings, channels)
    members: dict[_Group, list[Row]] = {("cluster", (x,)): [] for x in objects.members}
    for qmgr, group in group_of.items():
        repository_of = [x for x, own in objects.members.items() if own.get(qmgr)]
        members.setdefault(group, []).append(
            {c.QMGR: qmgr, "state": states[qmgr], "repository_of": repository_of}
        )
    groups = [
        {
            "id": _id((kind, clusters)),
            "kind": kind,
            "clusters": clusters,
            "size": len(objects.members[clusters[0]] if kind == "cluster" else own),
            "members": sorted(own, key=lambda x: STATES.index(x["state"])),
        }
        for (kind, clusters), own in sorted(members.items())
    ]
    channels.sort(key=lambda x: STATES.index(x["state"]))
    with_status = sum(map(network.has_status, group_of))
    return Estate(
        objects.snapshot_id,
        sum(x != _PARTNERS for x in group_of.values()),
        with_status,
        groups,
        _links(group_of, channels),
        channels,
    )


def _id(group: _Group) -> str:
    return f"{group[0]}:{','.join(group[1])}"


def _groups(objects: Inventory, network: Network, senders: Iterable[Row]) -> dict[str, _Group]:
    clusters: dict[str, set[str]] = defaultdict(set)
    for cluster, members in objects.members.items():
        for qmgr in members:
            clusters[qmgr].add(cluster)
    reached: dict[str, set[str]] = defaultdict(set)
    for x in (x for x in senders if x[c.DEST_QMGR]):
        reached[x[c.QMGR]] |= clusters[x[c.DEST_QMGR]]
        reached[x[c.DEST_QMGR]] |= clusters[x[c.QMGR]]
    kinds = {0: "outside", 1: "cluster"}
    return dict.fromkeys(sorted(reached), _PARTNERS) | {
        x: (kinds.get(len(clusters[x]), "gateway"), tuple(sorted(clusters[x] or reached[x])))
        for x in sorted({*objects.receivers, *network.defined})
    }


def _states(
    network: Network, qmgrs: Collection[str], findings: Sequence[Finding], channels: Sequence[Row]
) -> dict[str, str]:
    found = {x: {"ok" if network.has_status(x) else "unknown"} for x in qmgrs}
    marks = [(x[c.QMGR], "affected") for x in channels if x["state"] in ("harm", "warn")]
    for x in findings:
        state = {Impact.HARM: "harm", Impact.UNCLEAR: "unknown"}.get(x.impact, "warn")
        if x.impact <= Impact.UNCLEAR:
            marks += [(qmgr, state) for qmgr in (x.qmgr, *x.also_on)]
        if x.impact == Impact.HARM:
            marks += [(flow.qmgr, "affected") for flow in x.flows]
    for qmgr, state in marks:
        found.setdefault(qmgr, set()).add(state)
    return {x: min(own, key=STATES.index) for x, own in found.items()}


def _links(group_of: Mapping[str, _Group], channels: Iterable[Row]) -> list[Row]:
    between: dict[frozenset[_Group], list[Row]] = {
        frozenset([group, ("cluster", (cluster,))]): []
        for group in sorted({x for x in group_of.values() if x[0] == "gateway"})
        for cluster in group[1]
    }
    for x in (x for x in channels if x[c.QMGR] in group_of):
        ends = (group_of[x[c.QMGR]], group_of.get(x[c.DEST_QMGR], group_of[x[c.QMGR]]))
        # A cluster is a full mesh, so its channels are counted in its box instead of being drawn.
        if x[c.CHLTYPE] not in SENDING:
            shared = sorted({*ends[0][1]} & {*ends[1][1]}) if ends[0][0] == "gateway" else []
            ends = (("cluster", (shared[0],)),) * 2 if shared else (ends[0],) * 2
        elif ends[1] == _PARTNERS:  # Lines to them would cross the whole map.
            ends = (_PARTNERS, _PARTNERS)
        between.setdefault(frozenset(ends), []).append(x)
    return [
        {
            "from": _id(min(pair)),
            "to": _id(max(pair)),
            "senders": sum(x[c.CHLTYPE] in SENDING for x in own),
            "down": [x for x in own if x["state"] in ("harm", "warn")],
            "state": min((x["state"] for x in own), key=STATES.index, default="ok"),
        }
        for pair, own in between.items()
    ]


@per_network
def _senders(network: Network) -> list[Row]:
    """Return the sender and server channels."""
    network.prefetch(network.defined)
    rows = []
    for (qmgr, name), (kind, xmitq) in sorted(channel_ends(network.snapshot).items()):
        if kind not in SENDING:
            continue
        dest = network.other_end(qmgr, xmitq, "") or ""
        crossing = sender_crossing(network, qmgr, xmitq, dest, 0)
        shown = network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, name)
        status = shown.get(c.STATUS, DEFAULT_STATUS if network.captured(qmgr, "CHSTATUS") else None)
        is_down = crossing.wait or crossing.failure or STATUS_TIERS.get(status or "", 1) > 1
        rows.append(
            {
                c.QMGR: qmgr,
                c.CHANNEL: name,
                c.CHLTYPE: kind,
                c.DEST_QMGR: dest or network.links.get((qmgr, xmitq), ""),
                c.STATUS: status,
                c.BACKLOG: shown.get(c.BACKLOG),
                "state": "warn" if is_down else "ok" if status else "unknown",
            }
        )
    return rows


def _cluster_sender(row: Row) -> Row:
    state = "warn" if STATUS_TIERS.get(row[c.STATUS], 1) > 1 else "ok"
    own = {x: row.get(x) for x in (c.QMGR, c.CHANNEL, c.CHLTYPE, c.STATUS, c.BACKLOG)}
    return own | {c.DEST_QMGR: row[c.REMOTE_QMGR], "state": state}


@dataclass(frozen=True)
class ChannelDetails(Document):
    """The definitions of a channel name, and its sending instances, unhealthy ones first."""

    name: str
    definitions: list[Row]
    instances: list[Row]


def channel(context: Context, name: str, snapshot: str | None = None) -> ChannelDetails:
    """Describe a channel of any type. The lists are empty if the snapshot does not have it."""
    objects, named = inventory(context, snapshot), pc.field(c.CHANNEL) == name
    tables = ((CLUSTER_CHANNELS, "CLUSRCVR"), (MESSAGE_CHANNELS, ""), (CLUSTER_SENDERS, "CLUSSDR"))
    definitions = [
        {c.CHLTYPE: kind} | x for table, kind in tables for x in objects.rows(table, named)
    ]
    instances = [x for x in _senders(paths_in(context, snapshot).network) if x[c.CHANNEL] == name]
    instances += map(_cluster_sender, objects.rows(CHANNEL_STATUS, named & IS_SENDER))
    return ChannelDetails(
        name, definitions, sorted(instances, key=lambda x: STATES.index(x["state"]))
    )
