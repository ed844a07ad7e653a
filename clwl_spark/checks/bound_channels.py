"""Find where DEFBIND(OPEN) keeps a receiving channel's messages on one of several hosts.

Source: SEMANTICS P51.
"""

from collections import defaultdict
from collections.abc import Sequence

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.resolution import binds_channel
from clwl_spark.mq.evidence.passages import Evidence
from clwl_spark.mq.vocabulary import ChannelHandles, DefBind, PlanKind
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.findings import Finding, Impact, evidence_in
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Hop
from clwl_spark.paths.network import Network
from clwl_spark.paths.put_plans import PlannedPut, describe_queue
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names


def bound_hops(paths: Paths, flow: Flow) -> list[Hop]:
    """Return the hops whose shares hold only over many starts of the channel that puts there."""
    if paths.rule_set.semantics.channel_handles != ChannelHandles.KEPT:
        return []
    received = {x.next_hop for step in flow.steps for x in step.transfers if x.crossing}
    return [
        x
        for x in flow.hops
        if len(_hosts(x)) > 1 and x.place in received
        if binds_channel(x.place.request(""), x.plan[c.KIND], x.plan[c.BIND_DEFAULT])
    ]


def bound_channel_finding(network: Network, hop: Hop) -> Finding:
    """Build the finding for one of `bound_hops`."""
    qmgr, name, hosts = hop.place.qmgr, hop.place.object_name, _hosts(hop)
    fix, evidence = defbind_fix(network, hop, hosts)
    fix = f"run {fix}" if fix else f"set DEFBIND(NOTFIXED) on every instance of {name}"
    handles = commands.display("CONN", "*", "CHANNEL", "OBJNAME", "DESTQMGR", TYPE="ALL")
    return Finding(
        "channel-binds-on-open",
        qmgr,
        name,
        f"{name} has DEFBIND(OPEN), and a channel into {qmgr} is assumed to keep it open. Each "
        f"channel then sends all its messages to one of {join_names(hosts)} until it stops, even "
        "if that host fails.",
        f"Unless the messages must stay together, {fix}, and restart the channel.",
        Impact.DIVERTED,
        established=False,
        confirm=f"{handles} on {qmgr}",
        evidence=evidence,
        may_be_deliberate=True,
    )


def defbind_fix(
    network: Network, hop: Hop, hosts: Sequence[str]
) -> tuple[str, tuple[Evidence, ...]]:
    """Return the commands that change a put's DEFBIND from OPEN, and the definitions with it."""
    planned = PlannedPut(network.snapshot, hop.plan, hop.candidates, hop.routes)
    name = planned.name if hop.plan[c.KIND] == PlanKind.QUEUE else planned.named_qmgr
    # A queue manager alias on the way has no say (P9).
    rows = [x for x in planned.definitions if x[c.QUEUE] == hop.place.object_name][:1]
    if not rows or rows[0][c.QUEUE] == name:
        rows = [x for host in hosts if (x := network.queue(host, name))]
    bound = [x for x in rows if x[c.DEFBIND] in (None, DefBind.OPEN)]
    fixes: dict[str, list[str]] = defaultdict(list)
    for x in bound:
        fixes[commands.alter(x[c.QTYPE], x[c.QUEUE], DEFBIND="NOTFIXED")].append(x[c.QMGR])
    evidence = (
        y
        for x in bound
        for y in evidence_in(x, f"{describe_queue(x)} DEFBIND(OPEN) on {x[c.QMGR]}")
    )
    return " and ".join(f"{x} on {', '.join(on)}" for x, on in fixes.items()), tuple(evidence)


def _hosts(hop: Hop) -> list[str]:
    return sorted({x.route[c.DEST_QMGR] for x in hop.branches if x.route})
