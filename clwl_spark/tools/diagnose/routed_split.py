"""Find one put's real split, and explain its skew.

Past shares are those of `host_shares`. A simulation serves for messages that no lake has routed
under these routes, to try a fix, and as the second opinion on MQ's records.

A split is skewed if it is not what the weights imply. `choosing` has the hops with more than one
host. `rows` are simulated hops, counted by HOP_KEYS, in which IS_OWN marks the messages of the put
itself.

Source: SEMANTICS 5. A queue manager balances over channels, whatever the queue.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import count
from operator import itemgetter
from typing import Final

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.splits import (
    FINAL_QMGR,
    RECORDED_END,
    ShareVerdict,
    Split,
    arrival_shares,
    as_shares,
    compare_splits,
    shares_text,
    with_recorded_end,
)
from clwl_spark.errors import ClwlError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq import commands
from clwl_spark.mq.text.lists import and_more, join_names
from clwl_spark.mq.vocabulary import DAILY_HOPS, PlanKind
from clwl_spark.routing.intake.user_frame import UserFrame
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Depth, Finding, Impact
from clwl_spark.routing.paths.model import ARRIVED, Hop, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import CLUSTER_CHANNELS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tools.diagnose.sources import PutSplit
from clwl_spark.tools.diagnose.stored_split import (
    StoredSplit,
    first_hop_decides,
    hop_weights,
    is_limited,
    past_shares,
    stored_split,
)
from clwl_spark.tools.shared.fixes import paths_after_commands
from clwl_spark.tools.shared.host_shares import ShareReason
from clwl_spark.tools.shared.replayer import Replayer

_MAX_MESSAGES: Final = 100_000
"""The latest messages are routed, up to the last one of the put."""
_MAX_NAMED: Final = 5
_MAX_CHANNEL_NAME: Final = 20
_HIGHEST_PRIORITY: Final = 9
IS_OWN: Final = "is_own"
COUNT: Final = "count"
_PLACE: Final = (hop_columns.AT_QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)
HOP_KEYS: Final = (
    IS_OWN,
    *_PLACE,
    c.DEST_QMGR,
    c.CHANNEL,
    c.BOUND,
    hop_columns.DISPOSITION,
    FINAL_QMGR,
)
"""The columns by which simulated hops are counted."""


@dataclass(frozen=True, slots=True)
class Traffic:
    """The distinct puts, and the rows of `messages` and `observed_routes`, from a lake or files.

    `lake` is None if files have replaced its messages or definitions.
    """

    puts: Sequence[Put]
    messages: DataFrame
    records: DataFrame
    options: RouteOptions
    lake: Lake | None = None


@dataclass(frozen=True)
class _Simulation:
    """Routes the latest messages that can affect a put's split, if and when they are needed."""

    paths: Paths
    put: Put
    choosing: Sequence[Hop]
    traffic: Traffic

    @cached_property
    def latest(self) -> pa.Table:
        """The latest messages of each sender whose traffic passes one of the choosing hops."""
        choosers = {hop.place.qmgr for hop in self.choosing}
        senders = {
            flow.put.qmgr
            for flow in self.paths.flows(self.traffic.puts).values()
            if any(hop.place.qmgr in choosers for hop in flow.hops)
        }
        return _latest_messages(self.traffic.messages, self.put, senders)

    @cached_property
    def rows(self) -> list[Row]:
        """The counted hops of those messages, under the current definitions."""
        return _route(self.paths, self.latest, self.traffic.options)

    @property
    def messages(self) -> int:
        return _own_messages(self.rows)

    @property
    def has_bound(self) -> bool:
        return any(row[IS_OWN] and row[c.BOUND] for row in self.rows)

    def choices(self, hop: Hop) -> Split:
        return _hop_split(hop, self.rows)

    def after(self, fix: Sequence[str]) -> list[Row]:
        """Return the counted hops of the same messages after the MQSC commands in `fix` have run.

        The list is empty if the commands cannot be applied.
        """
        try:
            fixed = paths_after_commands(self.paths, fix)
            return _route(fixed, self.latest, self.traffic.options)
        except ClwlError:
            return []


def with_traffic(paths: Paths, split: PutSplit, traffic: Traffic) -> tuple[PutSplit, list[Finding]]:
    """Add the routed and the recorded shares to a split, and explain where they differ.

    The routed shares are clwl's result for the real messages, and the recorded shares are MQ's.
    """
    put = split.put
    flow = paths.flow(put)
    choosing = [hop for hop in flow.hops if len(hop_weights(hop)) > 1]
    if traffic.lake is not None and not flow.is_publication:
        split = replace(split, shares=past_shares(traffic.lake, paths.network.snapshot_id, put))
    if flow.is_publication or not choosing:
        return split, []

    # Prefer the lake's stored results. The simulation runs only when its rows are first used.
    simulation = _Simulation(paths, put, choosing, traffic)
    stored = None
    if traffic.lake and split.shares:
        stored = stored_split(traffic.lake, split.shares, flow, choosing)
    # If the lake was routed without --hops, it has only the first hop. That is enough if each
    # message ends on the host that its sender chose.
    ends_at_first_choice = first_hop_decides(flow, choosing)
    if stored and (
        ends_at_first_choice or not any(row.unknown and row.hop == 1 for row in stored.rows)
    ):
        arrivals = stored.arrivals(with_unknown=ends_at_first_choice)
    else:
        stored = None
        arrivals = _arrivals(simulation.rows)
    if not arrivals:
        return split, []

    # `ends` compares the shares at the end of the path: by the weights, as routed, and as recorded.
    ends = Split(put, as_shares(arrival_shares(flow)), arrivals)
    analysis = _SkewAnalysis(split, ends, simulation, stored)
    analysis.add_routed_shares()
    analysis.find_causes_of_skew()
    analysis.compare_with_records()
    return analysis.split, analysis.findings


@dataclass(slots=True)
class _SkewAnalysis:
    """Completes a put's `split` in steps, and collects the findings that explain it.

    `stored` is None if the lake does not show where the messages ended, so they are simulated.
    """

    split: PutSplit
    ends: Split
    simulation: _Simulation
    stored: StoredSplit | None
    findings: list[Finding] = field(default_factory=list)
    is_catching_up: bool = False

    @property
    def _routed(self) -> StoredSplit | _Simulation:
        return self.stored or self.simulation

    def add_routed_shares(self) -> None:
        """Add the share of the put's messages that arrives on each host."""
        messages = self._routed.messages
        self.split = replace(
            self.split,
            messages=messages,
            routed={qmgr: arrived / messages for qmgr, arrived in self.ends.routed.items()},
            is_skewed=self.ends.is_skewed,
            is_simulated=self.stored is None,
        )

    def find_causes_of_skew(self) -> None:
        """Look at each hop for hosts that catch up on missed turns, and for shared channels."""
        stored = self.stored
        for hop in self.simulation.choosing:
            catching_up = stored.catching_up(hop) if stored else []
            self.is_catching_up |= bool(catching_up)
            self.findings += catching_up

            if stored and not stored.with_reason(hop, ShareReason.SHARED_CHANNELS):
                continue
            chosen = self._routed.choices(hop)
            if chosen.is_skewed and _sharers(hop, self.simulation.rows):
                self.split, finding = _with_shared_channels(
                    self.split, hop, chosen, self.simulation
                )
                self.findings.append(finding)

    def compare_with_records(self) -> None:
        """Add MQ's recorded shares to the split, and a finding if they differ from routing.

        `ends.doubt` gets the reason if the two cannot be compared.
        """
        ends = self.ends
        simulation = self.simulation
        # Count the put's records by the last queue manager that MQ traced them to.
        records = with_recorded_end(simulation.traffic.records).where(is_put(simulation.put))
        counts = records.groupBy(RECORDED_END).count().collect()
        ends.recorded = Counter({qmgr: messages for qmgr, messages in counts if qmgr})
        ends.doubt = _doubt(simulation.choosing, has_bound=self._routed.has_bound)
        if ends.recorded and self.stored:
            # The stored shares follow the records, and so would always agree with them.
            ends.routed = _arrivals(simulation.rows)
            if self.is_catching_up:
                ends.doubt = "a host was catching up, so run clwl conform to compare the choices"

        hosts = {destination.qmgr for destination in self.split.destinations}
        for gateway in ends.recorded.keys() - hosts:
            ends.unplaced += ends.recorded.pop(gateway)  # Their trace stops there.
        if not ends.recorded:
            return
        # This sets `ends.verdict`, and may set `ends.doubt`.
        compare_splits([ends])
        self.split = replace(
            self.split,
            recorded=as_shares(ends.recorded),
            verdict=ends.verdict.value,
            why=ends.doubt,
        )
        if ends.verdict == ShareVerdict.DIFFERS:
            self.findings.append(_recorded_split_finding(ends))


def is_put(put: Put) -> Column:
    """Return a condition for the messages or records with a put's sender and target."""
    names = {c.QMGR: put.qmgr, c.OBJECT_NAME: put.object_name, c.OBJECT_QMGR: put.object_qmgr}
    has_qmgr, has_object_name, has_object_qmgr = (
        F.trim(F.coalesce(column, F.lit(""))) == value for column, value in names.items()
    )
    return has_qmgr & has_object_name & has_object_qmgr


def is_at(row: Row, hop: Hop) -> bool:
    """Return whether a counted row is the put that a hop makes."""
    place = hop.place
    return bool(itemgetter(*_PLACE)(row) == (place.qmgr, place.object_name, place.object_qmgr))


def _with_shared_channels(
    split: PutSplit, hop: Hop, chosen: Split, simulation: _Simulation
) -> tuple[PutSplit, Finding]:
    """Build the finding for a hop that shares its channels, and add any fix to the split.

    The fix gives the queue channels of its own. It is offered only if a simulation shows that it
    evens out the split and loses no messages. A split gets at most one fix.
    """
    rows = simulation.rows
    fix = [] if split.fix_commands else list(_own_channel_commands(simulation.paths.network, hop))
    after = simulation.after(fix) if fix else []
    loses_nothing = sum(map(_arrives, after)) >= sum(map(_arrives, rows))
    if not (after and loses_nothing) or _hop_split(hop, after).is_skewed:
        return split, _shared_channel_finding(hop, chosen, rows, after={})
    total = _own_messages(after)
    shares = {qmgr: messages / total for qmgr, messages in _arrivals(after).items()}
    split = replace(split, fix_commands=fix, after_fix=shares)
    return split, _shared_channel_finding(hop, chosen, rows, split.after_fix)


def _own_messages(rows: Sequence[Row]) -> int:
    """Count the put's own messages. Only a message's last hop has a disposition."""
    return sum(row[COUNT] for row in rows if row[IS_OWN] and row[hop_columns.DISPOSITION])


def _doubt(choosing: Sequence[Hop], *, has_bound: bool) -> str:
    # The records count messages, which are the choices only if none is bound.
    if has_bound:
        return "handles are bound, so run clwl conform to count their choices"
    if any(is_limited(hop) for hop in choosing):
        return "with CLWLMRUC, earlier puts decide which hosts are used"
    return ""


def _latest_messages(messages: DataFrame, put: Put, senders: set[str]) -> pa.Table:
    """Collect the messages to simulate: the latest of these senders, up to the put's last message.

    Later ones cannot affect the put's split. The column IS_OWN marks the messages of `put`.
    """
    time = F.unix_micros(c.PUT_TIME)
    ((last,),) = messages.where(is_put(put)).agg(F.max(time)).collect()
    rows = messages.where(F.trim(c.QMGR).isin(sorted(senders)) & (time <= (last or 0)))
    latest = rows.orderBy(F.desc(c.PUT_TIME), F.desc(c.PUT_SEQ), c.QMGR).limit(_MAX_MESSAGES)
    return to_arrow(latest.withColumn(IS_OWN, is_put(put)))


def _route(paths: Paths, messages: pa.Table, options: RouteOptions) -> list[Row]:
    """Route messages to their ends on one snapshot, from an empty history, and count the hops."""
    snapshot = paths.network.snapshot
    # The result is compared with MQ's records, so it must not be copied from them.
    unrecorded = frame_from_arrow(snapshot.spark, messages).drop(c.RECORDED_ROUTE)
    frame = UserFrame.of(unrecorded, hop_columns.HOP_RESULTS)
    hops = Replayer.on_snapshot(paths, options).route(frame, DAILY_HOPS)
    # A message with an ERROR was rejected as invalid, and was not routed.
    counts = hops.where(F.isnull(c.ERROR)).groupBy(*HOP_KEYS).count()
    return [row.asDict() for row in counts.collect()]


def _arrives(row: Row) -> int:
    """Return a row's number of messages if they arrive at this hop, and otherwise 0."""
    return int(row[COUNT]) if row[hop_columns.DISPOSITION] in ARRIVED else 0


def _arrivals(rows: Sequence[Row]) -> Counter[str]:
    counts: Counter[str] = Counter()
    for row in rows:
        if row[IS_OWN] and _arrives(row):
            counts[row[FINAL_QMGR]] += row[COUNT]
    return counts


def _hop_split(hop: Hop, rows: Sequence[Row]) -> Split:
    """Count the choices that one hop makes for the put's own messages.

    A bound message makes no choice, and a failed put has no destination.
    """
    split = Split(hop.place, hop_weights(hop))
    for row in rows:
        if is_at(row, hop) and row[IS_OWN] and row[c.DEST_QMGR] and not row[c.BOUND]:
            split.routed[row[c.DEST_QMGR]] += row[COUNT]
    return split


def _sharers(hop: Hop, rows: Sequence[Row]) -> list[Row]:
    """Return the rows of the other queues that compete with a hop for its channels, busiest first.

    They are put on the same queue manager, and take turns in the same balancing. Bound messages
    make no choice, so they are left out.
    """
    place = hop.place
    channels = {(route[c.DEST_QMGR], route[c.CHANNEL]) for route in hop.routes}
    return [
        row
        for row in sorted(rows, key=lambda row: (-row[COUNT], row[c.OBJECT_NAME]))
        if row[hop_columns.AT_QMGR] == place.qmgr
        and (row[c.OBJECT_NAME], row[c.OBJECT_QMGR]) != (place.object_name, place.object_qmgr)
        and row[c.CHANNEL]
        and (row[c.DEST_QMGR], row[c.CHANNEL]) in channels
        and not row[c.BOUND]
    ]


def _own_channel_commands(network: Network, hop: Hop) -> Iterator[str]:
    """Yield the MQSC that gives a queue a cluster and channels of its own, if that is possible.

    The queue stays in its clusters, so other senders still reach it. A higher CLWLPRTY makes this
    sender use the new channels.
    """
    routes = {row[c.DEST_QMGR]: row for row in hop.candidates if row[c.ELIMINATED_BY] is None}
    priority = max(route[c.CHANNEL_PRTY] for route in routes.values()) + 1
    # This works only for a cluster queue, and only if a higher CLWLPRTY is still available.
    if hop.plan[c.KIND] != PlanKind.QUEUE or priority > _HIGHEST_PRIORITY:
        return

    names = (f"OWN{number}" for number in count(1))
    cluster = next(
        name for name in names if not network.snapshot.lookup(CLUSTER_CHANNELS, c.CLUSTER, [name])
    )
    # Each host, and then the sender, gets a new CLUSRCVR that is modelled on a current one.
    receivers = {}
    models = {}
    channels = {}
    for number, qmgr in enumerate(dict.fromkeys([*routes, hop.place.qmgr]), 1):
        receivers[qmgr] = network.snapshot.lookup(CLUSTER_CHANNELS, c.QMGR, [qmgr])
        # A host's model is the channel of its current route. The sender's is its first CLUSRCVR.
        models[qmgr] = network.channel(qmgr, routes.get(qmgr, receivers[qmgr][0])[c.CHANNEL])
        # The number keeps the names distinct when they are cut to the length that MQ allows.
        channels[qmgr] = f"{cluster}.{number}.{qmgr}"[:_MAX_CHANNEL_NAME]
    # The first two hosts become the full repositories. Each member gets a CLUSSDR to one of them.
    repositories = [*routes][:2]
    for qmgr, channel in channels.items():
        partner = repositories[1] if qmgr == repositories[0] else repositories[0]
        lines = []
        if qmgr in repositories:
            # It stays a full repository of the clusters that it holds already.
            held = {row[c.CLUSTER] for row in receivers[qmgr] if row[c.QMTYPE] == "REPOS"}
            lines += [
                commands.define("NAMELIST", f"{cluster}.REPOS", NAMES=sorted({*held, cluster})),
                commands.alter("QMGR", REPOS="", REPOSNL=f"{cluster}.REPOS"),
            ]
        lines += [
            commands.define(
                "CHANNEL",
                channel,
                CHLTYPE="CLUSRCVR",
                LIKE=models[qmgr].get(c.CHANNEL),
                CLUSTER=cluster,
                CLUSNL="",  # LIKE would copy a namelist, which cannot be combined with CLUSTER.
                CLWLPRTY=priority,
            ),
            commands.define(
                "CHANNEL",
                channels[partner],
                CHLTYPE="CLUSSDR",
                CLUSTER=cluster,
                # A CLUSRCVR can leave its CONNAME blank, but a CLUSSDR cannot.
                CONNAME=models[partner].get(c.CONNAME) or f"replace-with-address-of-{partner}",
                SSLCIPH=models[partner].get(c.SSLCIPH) or None,
            ),
        ]
        if qmgr in routes:
            lines += _sharing_commands(network, qmgr, routes[qmgr][c.DEST_OBJECT], cluster)
        yield from (f"{line} ON '{qmgr}'" for line in lines)


def _sharing_commands(network: Network, qmgr: str, queue: str, cluster: str) -> list[str]:
    """Return the MQSC that shares a queue in one more cluster, as well as its current ones."""
    instances = network.snapshot.lookup(QUEUES, c.QUEUE, [queue])
    rows = [row for row in instances if row[c.QMGR] == qmgr]
    clusters = {cluster, *(row[c.CLUSTER] for row in rows if row[c.CLUSTER])}
    return [
        commands.define("NAMELIST", f"{cluster}.QUEUE", NAMES=sorted(clusters)),
        commands.alter(rows[0][c.QTYPE], queue, CLUSTER="", CLUSNL=f"{cluster}.QUEUE"),
    ]


def _shared_channel_finding(
    hop: Hop, split: Split, rows: Sequence[Row], after: Mapping[str, float]
) -> Finding:
    """Build the finding for a queue whose turns are taken by other queues on its channels.

    `after` has each host's share once the fix is applied, and is empty if no fix was found.
    """
    qmgr = hop.place.qmgr
    name = hop.place.object_name

    # These are the choices that puts to other targets made on the same channels.
    sharers = _sharers(hop, rows)
    every_target = (Put(qmgr, row[c.OBJECT_NAME], row[c.OBJECT_QMGR]).target for row in sharers)
    targets = list(dict.fromkeys(every_target))
    listed = ", ".join(targets[:_MAX_NAMED]) + and_more(len(targets) - _MAX_NAMED)
    channels = join_names({row[c.CHANNEL] for row in sharers})
    routed = dict.fromkeys(split.weights, 0.0) | as_shares(split.routed)
    fix = (
        f"Give {name} a cluster and channels of its own. With the commands that are listed with "
        f"the split, the same traffic gives {shares_text(after)}."
        if after
        else f"{name} needs channels that the other puts do not use, but clwl found no commands "
        "that even out this traffic. Try your own with clwl what-if."
    )
    return Finding(
        "shared-channels",
        qmgr,
        name,
        f"{qmgr} also uses {channels} for {listed}. MQ balances "
        f"over channels, whatever the queue, so {name} is split {shares_text(routed)} instead of "
        f"{shares_text(split.weights)}.",
        fix,
        Impact.DIVERTED,
    )


def _recorded_split_finding(ends: Split) -> Finding:
    """Build the finding for records that neither the weights nor the known traffic explain."""
    put = ends.put
    return Finding(
        "recorded-split",
        put.qmgr,
        put.object_name,
        f"For {put.target}, {ends.text}. The definitions and traffic do not explain this.",
        "Load and route the records. Then run clwl conform for the possible causes.",
        Impact.DIVERTED,
        established=False,
        confirm=f"{commands.display('CLUSQMGR', '*', 'ALL')} on {put.qmgr}",
        depth=Depth.HINT,
    )
