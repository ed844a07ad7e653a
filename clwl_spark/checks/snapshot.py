"""Examine a whole snapshot: follow its puts, and run the checks on their flows."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from clwl_spark.checks.channels import channel_findings, listener_findings
from clwl_spark.checks.cluster_updates import command_queue_findings, stale_cache_findings
from clwl_spark.checks.dead_ends import dead_end_findings
from clwl_spark.checks.limits import long_message_findings, stages
from clwl_spark.checks.references import (
    name_conflict_findings,
    reference_findings,
    stranded_findings,
)
from clwl_spark.checks.sample_puts import sample_puts
from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.checks.starvation import starvation_findings
from clwl_spark.checks.usage import FlowUsage, History, Shares, impact_if_used
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, cached_per_network


def follow_usage(
    paths: Paths,
    traffic: Mapping[Put, float],
    asked: Put | None = None,
    history: History | None = None,
    standbys: Standbys = NO_STANDBYS,
) -> FlowUsage:
    """Return the hop-by-hop paths of recorded puts, and sample puts to each queue and topic."""
    history = history or History()
    samples = list(sample_puts(paths.network))
    # Planning has mostly fixed costs, so do it once.
    paths.plans_of([put.request(paths.network.snapshot_id) for put in (*traffic, *samples)])
    traffic = paths.merged_by_persistence(traffic)
    history = replace(
        history,
        other_times=paths.merged_by_persistence(history.other_times),
        routed=paths.merged_by_persistence(history.routed),
    )
    puts = [*traffic, *samples]
    if asked:
        puts.append(asked)
    return FlowUsage(paths, paths.flows(puts), traffic, asked, history, standbys)


def snapshot_findings(usage: FlowUsage) -> list[Finding]:
    """List a configuration's undeliverable puts, channel faults and starved queue instances.

    Symptoms of one cause are still separate items.
    """
    network = usage.network
    used_flows = [usage.flows[put] for put in usage.traffic or usage.flows]
    faults = [
        finding for finding in object_findings(network, network.defined) if finding.established
    ]
    return [
        *dead_end_findings(usage),
        *channel_findings(usage),
        *stale_cache_findings(usage),
        *command_queue_findings(network, network.defined),
        *starvation_findings(usage),
        *long_message_findings(usage.paths, used_flows),
        *_with_affected_flows(usage, faults),
    ]


def _with_affected_flows(usage: FlowUsage, faults: Sequence[Finding]) -> Iterator[Finding]:
    """Add the flows that use each faulty object. With traffic, an unused one is not a cause."""
    if not faults:
        return
    users: dict[tuple[str, str], Shares] = defaultdict(list)
    for flow in usage.flows.values():
        for stage in stages(usage.network, flow):
            users[stage.qmgr, stage.object_name].append((flow.put, 1.0))
    for fault in faults:
        flows = usage.affected(users[fault.qmgr, fault.object])
        is_used = flows or fault.held or not usage.traffic
        yield replace(fault, flows=flows, impact=impact_if_used(fault.impact, is_used))


def object_findings(network: Network, qmgrs: Collection[str]) -> list[Finding]:
    """Run the checks that need no flows on the objects of some queue managers."""
    return [
        *reference_findings(network, qmgrs),
        *name_conflict_findings(network, qmgrs),
        *stranded_findings(network, qmgrs),
        *listener_findings(network, qmgrs),
        *command_queue_findings(network, qmgrs),
    ]


def flow_findings(paths: Paths, flow: Flow) -> list[Finding]:
    """List the root causes of one flow's problems, and the faults of the objects that it uses."""
    network = paths.network
    findings = list(map(Finding.of, flow.problems))
    used_objects = {(stage.qmgr, stage.object_name) for stage in stages(network, flow)}
    for qmgr in sorted({qmgr for qmgr, _ in used_objects}):
        findings += [
            fault
            for fault in _qmgr_findings(network, qmgr)
            if fault.established and (fault.qmgr, fault.object) in used_objects
        ]
    # A put that specifies a length has already been followed with it.
    if not flow.put.length:
        findings += long_message_findings(paths, [flow])
    return findings


@cached_per_network
def _qmgr_findings(network: Network, qmgr: str) -> list[Finding]:
    return object_findings(network, [qmgr])
