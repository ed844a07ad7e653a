"""`clwl insights`: what decides routing in a whole topology."""

from collections.abc import Iterator
from typing import Final

from clwl_spark.analyses.explain.explain import UNKNOWN_NAMES
from clwl_spark.analyses.insights import Insights
from clwl_spark.cli.commands.insights import InsightsWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import Work, at_work
from clwl_spark.mq.vocabulary import ObjectType, Via
from clwl_spark.render.dispositions import disposition_lines
from clwl_spark.render.shares import failing, parts
from clwl_spark.render.verdicts import verdict_lines
from clwl_spark.services.insights import FOOTPRINT, insights
from clwl_spark.tables import columns as c

_QUEUE: Final = ObjectType.QUEUE.value
_LOCAL: Final = Via.LOCAL.value


def run(common: Common, options: InsightsWords) -> int:
    """Show the findings, and return the exit code."""
    own = {"exit": options.exit}
    with at_work("insights", common, own, uses=FOOTPRINT) as work:
        with work.progress("insights") as context:
            result = insights(context, options.snapshot, options.at)
        findings = result.findings
        work.screen.document(result.to_json())
        if result.dispositions.totals:
            work.screen.show(*verdict_lines(result.dispositions.assessment))
            work.screen.show(*disposition_lines(result.dispositions, options.limit))
        else:
            work.screen.show(*failing(findings, options.limit))
        work.screen.show(*_failure_hints(findings, result.snapshot_id, work), "")
        work.screen.show(*parts(findings, result.snapshot_id, result.algorithm, options.limit))
        if findings.views:
            command = work.command("repository", "--qmgr", findings.views[0][c.OBSERVER])
            work.screen.show(f"To see the differences in the first view: {command}")
    return 0


def _failure_hints(findings: Insights, snapshot_id: str, work: Work) -> Iterator[str]:
    """Suggest commands that explain the first failure."""
    if not findings.failing:
        return
    first = findings.failing[0]
    words = ["--from", first[c.QMGR], "--object", first[c.OBJECT_NAME]]
    words += ["--object-qmgr", first[c.OBJECT_QMGR]] if first[c.OBJECT_QMGR] else []
    words += ["--object-type", first[c.OBJECT_TYPE]] if first[c.OBJECT_TYPE] != _QUEUE else []
    words += ["--via", first[c.VIA]] if first[c.VIA] != _LOCAL else []
    yield (
        f"To explain a put that fails: {work.command('explain', *words, '--snapshot', snapshot_id)}"
    )
    if first[c.REASON] in UNKNOWN_NAMES:
        name = first[c.OBJECT_QMGR] or first[c.OBJECT_NAME]
        command = work.command("repository", "--qmgr", first[c.QMGR], "--object", name)
        yield f"To see what {first[c.QMGR]} knows: {command}"
