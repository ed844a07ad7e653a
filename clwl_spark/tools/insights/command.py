"""`clwl insights`: what decides routing in a whole topology."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TableAccess, TextParts
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.mq.vocabulary import Algorithm, ObjectType, Via

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
    from clwl_spark.tools.insights.insights import Insights


@dataclass(frozen=True)
class InsightsOptions(flags.ReplayOptions):
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    limit: int = flags.limit(default=15)
    exit: str | None = flags.exit_function()

    def table_access(self) -> TableAccess:
        return replace(super().table_access(), scans_messages=True)


@dataclass(frozen=True, slots=True)
class InsightsResult:
    """The findings, with the snapshot and algorithm that they apply to."""

    snapshot_id: str
    algorithm: Algorithm
    findings: Insights
    dispositions: DispositionCounts

    def to_json(self) -> dict[str, Any]:
        return {
            "snapshot_id": self.snapshot_id,
            **self.findings.to_json(),
            **self.dispositions.to_json(),
        }


def run(context: Context, options: InsightsOptions) -> InsightsResult:
    """Find the workload rules that decide routing, attributes with no effect, and failing puts."""
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.network import open_network
    from clwl_spark.tools.assertions.intent import declared_standbys
    from clwl_spark.tools.insights.insights import find_insights
    from clwl_spark.tools.repository.objects import count_view_mismatches
    from clwl_spark.tools.shared.put_counts import count_puts

    lake, snapshot_id = context.source, context.snapshot(options.snapshot, options.at)
    rule_set = context.rule_set()
    context.progress("requests", 0, 1)
    views = count_view_mismatches(lake, snapshot_id)
    paths = Paths(open_network(lake, snapshot_id), rule_set)
    standbys = declared_standbys(lake)
    findings, dispositions = find_insights(paths, count_puts(lake, paths), views, standbys)
    context.progress("requests", 1, 1)
    return InsightsResult(snapshot_id, rule_set.algorithm, findings, dispositions)


def show(context: Context, options: InsightsOptions, result: InsightsResult) -> TextParts:
    from clwl_spark.cli.screen.dispositions import disposition_lines
    from clwl_spark.cli.screen.verdicts import verdict_lines
    from clwl_spark.tables import columns as c
    from clwl_spark.tools.insights.screen import render_failing_puts, render_insights

    findings = result.findings
    if result.dispositions.totals:
        yield from verdict_lines(result.dispositions.assessment)
        yield from disposition_lines(result.dispositions, options.limit)
    else:
        yield from render_failing_puts(findings, options.limit)
    yield from _failure_hints(context, findings, result.snapshot_id)
    yield ""
    yield from render_insights(findings, result.snapshot_id, result.algorithm, options.limit)
    if findings.views:
        command = context.command_line("repository", "--qmgr", findings.views[0][c.OBSERVER])
        yield f"To see the differences in the first view: {command}"


def _failure_hints(context: Context, findings: Insights, snapshot_id: str) -> Iterator[str]:
    from clwl_spark.routing.paths.put_plans import UNKNOWN_NAME_REASONS
    from clwl_spark.tables import columns as c

    if not findings.failing:
        return
    first = findings.failing[0]
    arguments = ["--from", first[c.QMGR], "--object", first[c.OBJECT_NAME]]
    arguments += ["--object-qmgr", first[c.OBJECT_QMGR]] if first[c.OBJECT_QMGR] else []
    if first[c.OBJECT_TYPE] != ObjectType.QUEUE:
        arguments += ["--object-type", first[c.OBJECT_TYPE]]
    arguments += ["--via", first[c.VIA]] if first[c.VIA] != Via.LOCAL else []
    command = context.command_line("explain", *arguments, "--snapshot", snapshot_id)
    yield f"To explain a put that fails: {command}"
    if first[c.REASON] in UNKNOWN_NAME_REASONS:
        name = first[c.OBJECT_QMGR] or first[c.OBJECT_NAME]
        command = context.command_line("repository", "--qmgr", first[c.QMGR], "--object", name)
        yield f"To see what {first[c.QMGR]} knows: {command}"


def main(common: Common, options: InsightsOptions) -> int:
    """Summarize which rules drive the traffic, and find misleading configuration.

    Shows how much traffic each rule decides, attributes that have no effect, and queues that depend
    on one host despite having several (because of rank, binding or disabled puts). Also shows queue
    managers whose view of the cluster differs from the owners' definitions, and where MQ 7 and MQ 9
    would route differently.

    [bold]Examples[/bold]

    clwl insights --lake build/lake

    clwl insights --lake build/lake --snapshot tuesday --json
    """
    return execute(common, options, run, show, progress="insights")
