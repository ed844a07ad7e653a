"""A snapshot's objects, and its queue managers in groups, for the explorer and the report.

A *state* is how the map marks a queue manager or a channel; see `STATES`. A channel status has a
*tier*. Tier 1 is RUNNING or INACTIVE, and any higher one is *unhealthy*.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import cached_property
from itertools import chain
from operator import itemgetter
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import DEFAULT_STATUS, STATUS_TIERS, QmType
from clwl_spark.routing.paths.changes.operations import SENDING, channel_ends
from clwl_spark.routing.paths.channels import sender_crossing
from clwl_spark.routing.paths.findings import Finding, Impact
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.rows import Row, group_by, without_nulls
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, FILLED_DEFAULTS
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    MESSAGE_CHANNEL_STATUS,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    Table,
)
from clwl_spark.tables import columns as c

STATES: Final = ("harm", "unreachable", "warn", "affected", "unknown", "ok", "unused")
"""Worst first. `affected` is not a cause, but has a channel that is down or puts that fail.

`unreachable` is a queue manager that is retried, and to which no channel runs. `unused` is a
channel that is down, but that no known put needs.
"""
_DOWN_STATES: Final = {Impact.HARM: "harm", Impact.UNUSED: "unused"}
_UNHEALTHY: Final = [status for status, tier in STATUS_TIERS.items() if tier > 1]
IS_SENDER: Final = pc.field(c.CHLTYPE) == "CLUSSDR"


class _Group(NamedTuple):
    """A group's kind, and the clusters that its members are in or connect to."""

    kind: str
    clusters: tuple[str, ...]


_PARTNERS: Final = _Group("partner", ())


class Document:
    """A dataclass whose fields are its JSON keys."""

    def to_json(self) -> Row:
        return asdict(self)  # type: ignore[call-overload, no-any-return]


class Inventory:
    """The tables of one snapshot in memory, each read on first use."""

    def __init__(self, lake: TableSource, snapshot_id: str) -> None:
        self.snapshot_id = snapshot_id
        self.index = Snapshot.of(lake, snapshot_id)
        self._lake = lake
        self._tables: dict[str, pa.Table] = {}

    def table(self, table: Table) -> pa.Table:
        """Return this snapshot's rows of an MQ configuration table as a cached Arrow table.

        An object can have a row for each queue manager that reported it.
        """
        if table.name not in self._tables:
            names = other_than(table.names, c.SNAPSHOT_ID, c.SOURCE, c.ALTERED)
            rows = self._lake.in_memory(table.name, c.SNAPSHOT_ID, [self.snapshot_id], names=names)
            self._tables[table.name] = rows
        return self._tables[table.name]

    def rows(self, table: Table, where: pc.Expression | None = None) -> list[Row]:
        """Return one row per MQ object in a snapshot's table, sorted, with MQ's defaults added.

        Several queue managers can report the same object. The report of the queue manager that owns
        it is preferred, then its definition, and then any other report.
        """
        rows = self.table(table) if where is None else self.table(table).filter(where)
        defaults = FILLED_DEFAULTS.get(table.name, {})
        keys = other_than(table.keys, c.SNAPSHOT_ID, c.OBSERVER)
        # The preferred row of each object is sorted last, so it replaces the others.
        in_order = sorted(rows.to_pylist(), key=_view_precedence)
        best = {tuple(row[key] or "" for key in keys): row for row in in_order}
        return [defaults | without_nulls(best[identity]) for identity in sorted(best)]

    @cached_property
    def receivers(self) -> dict[str, list[Row]]:
        """The CLUSRCVRs of every queue manager; the list is empty if it is in no cluster."""
        by_qmgr: dict[str, list[Row]] = {row[c.QMGR]: [] for row in self.rows(QUEUE_MANAGERS)}
        by_qmgr |= group_by(self.rows(CLUSTER_CHANNELS), itemgetter(c.QMGR))
        return dict(sorted(by_qmgr.items()))

    @cached_property
    def all_receivers(self) -> list[Row]:
        return list(chain.from_iterable(self.receivers.values()))

    @cached_property
    def members(self) -> dict[str, dict[str, bool]]:
        """For each cluster, its queue managers and whether each is a full repository."""
        by_cluster: dict[str, dict[str, bool]] = {}
        for row in self.all_receivers:
            if row[c.CLUSTER]:
                qmgr = row[c.QMGR]
                members = by_cluster.setdefault(row[c.CLUSTER], {})
                members[qmgr] = members.get(qmgr, False) or row.get(c.QMTYPE) == QmType.REPOS
        return dict(sorted(by_cluster.items()))

    @cached_property
    def unhealthy(self) -> list[Row]:
        """The status rows of the cluster-sender channels that are neither running nor inactive."""
        return self.rows(CHANNEL_STATUS, IS_SENDER & pc.field(c.STATUS).isin(_UNHEALTHY))

    def with_status(self, queues: list[Row]) -> list[Row]:
        """Add CURDEPTH and IPPROCS to queues, where they are known."""
        is_listed = pc.field(c.QUEUE).isin(
            pa.array({queue[c.QUEUE] for queue in queues}, pa.string())
        )
        statuses = {
            (status[c.QMGR], status[c.QUEUE]): status
            for status in self.rows(QUEUE_STATUS, is_listed)
        }
        return [statuses.get((queue[c.QMGR], queue[c.QUEUE]), {}) | queue for queue in queues]


def _view_precedence(row: Row) -> tuple[bool, bool]:
    """Return a sort key that is highest for the most trusted of the rows about one object.

    The owner's own report ranks above the definition, and that above other queue managers' reports.
    """
    # OBSERVER is the queue manager whose view a row belongs to. DEFAULT_OBSERVER marks the
    # definition itself, and the view of the full repositories.
    observer = row.get(c.OBSERVER)
    return observer == row[c.QMGR], observer == DEFAULT_OBSERVER


@dataclass(frozen=True)
class EstateMap(Document):
    """All queue managers of a snapshot.

    Attributes:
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


def map_estate(objects: Inventory, network: Network, findings: Sequence[Finding]) -> EstateMap:
    """Build the overview map: queue managers grouped by cluster, marked with their problems."""
    senders = sender_channels(network)
    channels = _rated_by_findings([*senders, *map(cluster_sender_row, objects.unhealthy)], findings)
    channels.sort(key=worst_state_first)
    group_of = _group_qmgrs(objects, network, senders)
    states = _worst_state_by_qmgr(network, group_of, findings, channels, _retried(objects, senders))
    members = _members_by_group(objects, group_of, states)
    return EstateMap(
        objects.snapshot_id,
        total=sum(group != _PARTNERS for group in group_of.values()),
        with_status=sum(map(network.has_status, group_of)),
        groups=[_group_row(objects, group, members[group]) for group in sorted(members)],
        links=_group_links(group_of, channels),
        channels=channels,
    )


def _retried(objects: Inventory, senders: Sequence[Row]) -> dict[str, str]:
    """Return the state of each queue manager that some channel retries."""
    retried = [*senders, *map(cluster_sender_row, objects.unhealthy)]
    names = {channel[c.DEST_QMGR] for channel in retried if channel[c.STATUS] == "RETRYING"}
    to_names = pc.field(c.REMOTE_QMGR).isin(pa.array(names, pa.string()))
    statuses = objects.rows(CHANNEL_STATUS, IS_SENDER & to_names)
    channels = [*senders, *map(cluster_sender_row, statuses)]
    reached = {channel[c.DEST_QMGR] for channel in channels if channel[c.STATUS] == "RUNNING"}
    return {qmgr: "warn" if qmgr in reached else "unreachable" for qmgr in names}


def worst_state_first(row: Row) -> int:
    return STATES.index(row["state"])


def _rated_by_findings(channels: Iterable[Row], findings: Sequence[Finding]) -> list[Row]:
    """Return the channels, with each one that is down marked by how much that matters.

    A channel that is down comes with the state `warn`. It becomes `harm` if the diagnosis found
    that it stops messages, and `unused` if no known put needs it.
    """
    # The findings are ranked, so the worst one of each name is the last to be entered.
    down_states = {
        finding.object: _DOWN_STATES.get(finding.impact, "warn") for finding in reversed(findings)
    }

    def rated(channel: Row) -> Row:
        if channel["state"] != "warn":
            return channel
        return channel | {"state": down_states.get(channel[c.CHANNEL], "warn")}

    return [rated(channel) for channel in channels]


def _members_by_group(
    objects: Inventory, group_of: Mapping[str, _Group], states: Mapping[str, str]
) -> dict[_Group, list[Row]]:
    # A cluster gets a group even if all its members are gateways.
    members: dict[_Group, list[Row]] = {
        _Group("cluster", (cluster,)): [] for cluster in objects.members
    }
    for qmgr, group in group_of.items():
        repository_of = [
            cluster for cluster, is_repository in objects.members.items() if is_repository.get(qmgr)
        ]
        member = {c.QMGR: qmgr, "state": states[qmgr], "repository_of": repository_of}
        members.setdefault(group, []).append(member)
    return members


def _group_row(objects: Inventory, group: _Group, members: Sequence[Row]) -> Row:
    size = len(members)
    if group.kind == "cluster":  # Its size includes its gateways, which are in other groups.
        size = len(objects.members[group.clusters[0]])
    return {
        "id": _group_id(group),
        "kind": group.kind,
        "clusters": group.clusters,
        "size": size,
        "members": sorted(members, key=worst_state_first),
    }


def _group_id(group: _Group) -> str:
    return f"{group.kind}:{','.join(group.clusters)}"


def _group_qmgrs(objects: Inventory, network: Network, senders: Iterable[Row]) -> dict[str, _Group]:
    """Map each queue manager to the group in which the overview diagram draws it.

    A group is a cluster, the gateways between clusters, those in no cluster, or partners that are
    known only as the other end of a channel.
    """
    clusters: defaultdict[str, set[str]] = defaultdict(set)
    for cluster, members in objects.members.items():
        for qmgr in members:
            clusters[qmgr].add(cluster)
    # A queue manager in no cluster is grouped by the clusters that sender channels link it to.
    reached: defaultdict[str, set[str]] = defaultdict(set)
    for sender in senders:
        qmgr = sender[c.QMGR]
        dest = sender[c.DEST_QMGR]
        if dest:
            reached[qmgr] |= clusters[dest]
            reached[dest] |= clusters[qmgr]

    kind_by_cluster_count = {0: "outside", 1: "cluster"}
    # Every end of a sender channel starts as a partner. The loop regroups those in the snapshot.
    groups = dict.fromkeys(sorted(reached), _PARTNERS)
    for qmgr in sorted({*objects.receivers, *network.defined}):
        kind = kind_by_cluster_count.get(len(clusters[qmgr]), "gateway")
        groups[qmgr] = _Group(kind, tuple(sorted(clusters[qmgr] or reached[qmgr])))
    return groups


def _worst_state_by_qmgr(
    network: Network,
    qmgrs: Collection[str],
    findings: Sequence[Finding],
    channels: Sequence[Row],
    retried: Mapping[str, str],
) -> dict[str, str]:
    # A queue manager whose channel status was not ingested is at best unknown.
    states = {qmgr: "ok" if network.has_status(qmgr) else "unknown" for qmgr in qmgrs}
    # A mark is a queue manager and a state. A channel that is down marks its sender, and each queue
    # manager keeps its worst mark.
    marks = [(channel[c.QMGR], "affected") for channel in _down_channels(channels)]
    marks += retried.items()
    for finding in findings:
        marks += _marks_of_finding(finding)
    for qmgr, state in marks:
        states[qmgr] = min(states.get(qmgr, state), state, key=STATES.index)
    return states


def _down_channels(channels: Iterable[Row]) -> list[Row]:
    return [channel for channel in channels if channel["state"] in ("harm", "warn")]


def _marks_of_finding(finding: Finding) -> list[tuple[str, str]]:
    """Return the (queue manager, state) pairs with which a diagnosed problem marks the map.

    The queue managers that have the fault get a state that matches its impact. If it stops
    messages, their senders are marked `affected`.
    """
    # A lower impact is worse. Those after UNCLEAR are over, harmless or unused.
    if finding.impact > Impact.UNCLEAR:
        return []
    state = {Impact.HARM: "harm", Impact.UNCLEAR: "unknown"}.get(finding.impact, "warn")
    marks = [(qmgr, state) for qmgr in (finding.qmgr, *finding.also_on)]
    if finding.impact == Impact.HARM:
        marks += [(flow.qmgr, "affected") for flow in finding.flows]
    return marks


def _group_links(group_of: Mapping[str, _Group], channels: Iterable[Row]) -> list[Row]:
    """Return the map's links between groups of queue managers, with their channels' health.

    `group_of` has the group of each queue manager.
    """
    # A gateway is linked to each of its clusters, even without a channel to list.
    gateways = sorted({group for group in group_of.values() if group.kind == "gateway"})
    between: dict[frozenset[_Group], list[Row]] = {
        frozenset([gateway, _Group("cluster", (cluster,))]): []
        for gateway in gateways
        for cluster in gateway.clusters
    }
    for channel in channels:
        if channel[c.QMGR] in group_of:
            between.setdefault(_linked_groups(group_of, channel), []).append(channel)
    return [_link_row(groups, linking) for groups, linking in between.items()]


def _link_row(groups: frozenset[_Group], channels: Sequence[Row]) -> Row:
    # SENDING has the types of the point-to-point senders, SDR and SVR.
    return {
        "from": _group_id(min(groups)),
        "to": _group_id(max(groups)),
        "senders": sum(channel[c.CHLTYPE] in SENDING for channel in channels),
        "down": _down_channels(channels),
        "state": min((channel["state"] for channel in channels), key=STATES.index, default="ok"),
    }


def _linked_groups(group_of: Mapping[str, _Group], channel: Row) -> frozenset[_Group]:
    """Return the groups of queue managers under which the map shows a channel.

    Two groups mean that the channel is part of the line between them. One group means that it is
    only counted in that group's box.
    """
    source = group_of[channel[c.QMGR]]
    target = group_of.get(channel[c.DEST_QMGR], source)
    # SDR and SVR channels are drawn as lines.
    if channel[c.CHLTYPE] in SENDING:
        # Lines to the partners would cross the whole map.
        return frozenset([_PARTNERS] if target == _PARTNERS else [source, target])

    # A cluster is a full mesh, so its channels are counted in its box instead of being drawn.
    shared = set(source.clusters) & set(target.clusters)
    if source.kind == "gateway" and shared:
        return frozenset([_Group("cluster", (min(shared),))])
    return frozenset([source])


@cached_per_network
def sender_channels(network: Network) -> list[Row]:
    """Return a row for each SDR and SVR channel, with its destination, status and backlog."""
    # Read the rows of all queue managers at once, instead of one by one in the loop.
    network.prefetch(network.defined)
    return [
        _sender_row(network, qmgr, name, kind, xmitq)
        for (qmgr, name), (kind, xmitq) in sorted(channel_ends(network.snapshot).items())
        if kind in SENDING
    ]


def _sender_row(network: Network, qmgr: str, name: str, kind: str, xmitq: str) -> Row:
    """Return the map's row for one SDR or SVR channel: its destination, status, backlog and state.

    `name` and `kind` are the channel's name and CHLTYPE. The state is `warn` if it is down or would
    stop a message, and `unknown` if its status was not ingested.
    """
    dest = network.other_end(qmgr, xmitq, "") or ""  # blank if the snapshot does not have it
    # Predict what happens to a message on this channel. The 0 is its length, and means unknown.
    crossing = sender_crossing(network, qmgr, xmitq, dest, 0)
    status_row = network.row(MESSAGE_CHANNEL_STATUS, qmgr, c.CHANNEL, name)
    # A channel that a complete DISPLAY CHSTATUS does not list is inactive. Without that output, its
    # status is unknown.
    default_status = DEFAULT_STATUS if network.captured(qmgr, "CHSTATUS") else None
    status = status_row.get(c.STATUS, default_status)
    stops_messages = crossing.wait or crossing.failure
    is_down = stops_messages or status in _UNHEALTHY
    state_if_up = "ok" if status else "unknown"
    return {
        c.QMGR: qmgr,
        c.CHANNEL: name,
        c.CHLTYPE: kind,
        # The name of a partner can be known although the snapshot does not have its definitions.
        c.DEST_QMGR: dest or network.links.get((qmgr, xmitq), ""),
        c.STATUS: status,
        c.BACKLOG: status_row.get(c.BACKLOG),
        "state": "warn" if is_down else state_if_up,
    }


def cluster_sender_row(row: Row) -> Row:
    state = "warn" if STATUS_TIERS.get(row[c.STATUS], 1) > 1 else "ok"
    cells = {
        column: row.get(column) for column in (c.QMGR, c.CHANNEL, c.CHLTYPE, c.STATUS, c.BACKLOG)
    }
    return cells | {c.DEST_QMGR: row[c.REMOTE_QMGR], "state": state}
