"""`clwl explain`: every candidate of one put, and why it won or lost."""

from collections.abc import Iterator

from clwl_spark.analyses.explain.explain import Explanation
from clwl_spark.cli.commands.explain import ExplainWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import Work, at_work
from clwl_spark.render.explain import render
from clwl_spark.services.explain import FOOTPRINT, ExplainOptions, explain
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_at, moment_text


def run(common: Common, options: ExplainWords) -> int:
    """Explain the put that the options describe, and return the exit code."""
    own = {
        "algorithm": options.algorithm,
        "edition": options.edition,
        "exit": options.exit,
    }
    with at_work("explain", common, own, uses=FOOTPRINT) as work:
        explanation = explain(work.context, service_options(ExplainOptions, options))
        work.screen.document(explanation.to_json())
        work.screen.show(render(explanation), *_repository_hint(options, work, explanation))
    return 0


def _repository_hint(options: ExplainWords, work: Work, explanation: Explanation) -> Iterator[str]:
    """Of a name that the queue manager does not know: what else tells about it."""
    plan = explanation.plan
    if not explanation.misses_in_cluster or isinstance(work.context.source, MemoryTables):
        return
    words = ["--qmgr", options.qmgr]
    if options.at:
        words += ["--at", options.at]
    if options.snapshot:
        catalog = snapshot_catalog(work.lake)
        pins = [x for x in catalog.pins if x.snapshot_id == options.snapshot]
        if not pins or catalog.in_force(pins[0].valid_from) != options.snapshot:
            return
        words += ["--at", moment_text(moment_at(pins[0].valid_from))]
    name = plan[c.RESOLVED_QMGR] or plan[c.RESOLVED_OBJECT] or options.object_name
    command = work.command("repository", *words, "--object", name)
    yield f"To see where {name} is and why {options.qmgr} does not know it: {command}"
