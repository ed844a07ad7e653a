"""`clwl explain`: every candidate destination of one put, and why it won or lost."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TextParts, flag, switch
from clwl_spark.cli.base.runner import LakeOrFiles, execute
from clwl_spark.mq import jms
from clwl_spark.mq import vocabulary as v

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.explain.explain import Explanation


@dataclass(frozen=True)
class ExplainOptions(flags.PutOptions):
    bind: str = flag(
        "--bind OPTION",
        "Bind option on MQOPEN: AS_Q_DEF, ON_OPEN, NOT_FIXED or ON_GROUP.",
        default=v.Bind.AS_Q_DEF,
        case_sensitive=False,
    )
    scope: str = flag(
        "--scope ALL|QMGR",
        "For a publication: ALL sends it to subscribers across the cluster, and QMGR keeps it on "
        "the local queue manager.",
        default=v.Reach.ALL,
        case_sensitive=False,
    )
    algorithm: str | None = flags.algorithm()
    empty_history: bool = switch(
        "--empty-history",
        "Explain the put as if it were the queue manager's first. This matters only if CLWLMRUC "
        "limits puts to the most recently used channels. By default, clwl takes those channels "
        "from the messages that `clwl route` has processed.",
    )
    exit: str | None = flags.exit_function()
    length: int = flags.length()

    def __post_init__(self) -> None:
        jms.expand_uri(self)


def run(context: Context, options: ExplainOptions) -> Explanation:
    """Explain a put: its candidate destinations, the rules that eliminate them, and its routes."""
    from clwl_spark.rules.exit import load_exit
    from clwl_spark.tools.explain.explain import ExplainRequest, PlanCache, explain, explain_cached

    snapshot = context.snapshot(options.snapshot, options.at) if options.at else options.snapshot
    request = ExplainRequest(
        qmgr=options.qmgr,
        object_name=options.object_name,
        object_qmgr=options.object_qmgr,
        object_type=options.object_type,
        snapshot_id=snapshot,
        via=options.via,
        bind=options.bind,
        scope=options.scope,
        semantics=context.semantics(),
        exit_function=load_exit(context.settings.exit),
        empty_history=options.empty_history,
        length=options.length,
    )
    if context.is_long_lived:
        found = explain_cached(context.cache(PlanCache), context.source, request)
    else:
        found = explain(context.source, request)
    if not snapshot:
        return found
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot

    latest = LatestSnapshot.of(context, unless=snapshot)
    return replace(
        found,
        flow=latest.current_flow(found.flow),
        causes=latest.current_findings(found.causes),
        findings=latest.current_findings(found.findings),
        fix_check=latest.current_check(found.fix_check),
    )


def show(context: Context, options: ExplainOptions, result: Explanation) -> TextParts:
    from clwl_spark.tools.explain.screen import render_explanation

    yield render_explanation(result)
    if result.misses_in_cluster:
        yield from _repository_hint(context, options, result.plan)


def _repository_hint(
    context: Context, options: ExplainOptions, plan: Mapping[str, Any]
) -> Iterator[str]:
    from clwl_spark.snapshots.catalog import snapshot_catalog
    from clwl_spark.snapshots.table_source import MemoryTables
    from clwl_spark.tables import columns as c
    from clwl_spark.tables.timestamps import format_micros

    if isinstance(context.source, MemoryTables):
        return
    arguments = ["--qmgr", options.qmgr]
    if options.at:
        arguments += ["--at", str(options.at)]
    if options.snapshot:
        # That command has no --snapshot, so it needs a time at which this one is in force.
        catalog = snapshot_catalog(context.lake)
        refs = [x for x in catalog.refs if x.snapshot_id == options.snapshot]
        if not refs or catalog.in_force(refs[0].valid_from) != options.snapshot:
            return
        arguments += ["--at", format_micros(refs[0].valid_from)]
    name = plan[c.RESOLVED_QMGR] or plan[c.RESOLVED_OBJECT] or options.object_name
    command = context.command_line("repository", *arguments, "--object", name)
    yield f"To see where {name} is and why {options.qmgr} does not know it: {command}"


def main(common: LakeOrFiles, options: ExplainOptions) -> int:
    """Explain where a put goes, and which rules eliminated the other destinations.

    Lists every candidate destination, and the share of messages that each remaining route gets.

    [bold]Examples[/bold]

    clwl explain --lake build/lake --from QM1 --object ORDERS

    clwl explain --lake build/lake --from QM1 --object news/sport --object-type TOPIC --json

    clwl explain --lake build/lake --from QM1 --object ORDERS --empty-history
    """
    return execute(common, options, run, show)
