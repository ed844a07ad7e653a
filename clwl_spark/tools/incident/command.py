"""`clwl incident`: why an object's messages changed route, and what to do."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.mq import jms
from clwl_spark.mq import vocabulary as v

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.incident.model import Incident


@dataclass(frozen=True)
class IncidentOptions(Options):
    object_name: str = flags.put_object()
    since: str | datetime = flag(
        "--since T",
        "When the incident began, such as 2026-09-14T14:00:00Z, a date, or an age like 2h. If "
        "you give only a time, such as 14:00, it means the last 14:00 in the lake's time zone "
        "before the queue's "
        "newest message.",
        default=REQUIRED,
    )
    until: str | datetime | None = flag(
        "--until T",
        "When the incident ended: a timestamp, a date or an age. Default: the time of the queue's "
        "newest message, or now if it has none.",
    )
    qmgr: str | None = flag("--from QM", "Include only messages put on this queue manager.")
    object_type: str | None = flag(
        "--object-type QUEUE|TOPIC",
        "Whether --object names a queue or a topic. Needed only if both have that name, or for a "
        "topic that has no messages in the lake.",
        kind=v.ObjectType,
        case_sensitive=False,
    )
    limit: int = flags.limit(default=20)
    exit: str | None = flags.exit_function()

    def __post_init__(self) -> None:
        from clwl_spark.tools.explain.explain import check_put_options

        jms.expand_uri(self)
        if self.object_type is not None:
            check_put_options({"object_type": self.object_type})

    def table_access(self) -> TableAccess:
        """Return the tables that `clwl incident` reads: configuration, messages and routes."""
        from clwl_spark.tables import OUTCOMES, TOPOLOGY_TABLES

        reads = (*TOPOLOGY_TABLES, OUTCOMES.name)
        return replace(super().table_access(), reads=reads, scans_messages=True)


def run(context: Context, options: IncidentOptions) -> Incident:
    """Return why a queue's messages changed route in a period, which are stuck, and what to do."""
    from clwl_spark.lakehouse.store.sizing import sized_for_lake
    from clwl_spark.lakehouse.summary.doubt import assess
    from clwl_spark.routing.paths.verdicts import Verdict
    from clwl_spark.tables.findings import FindingKind
    from clwl_spark.tables.timestamps import from_epoch_micros, optional_datetime
    from clwl_spark.time_options import TimeSpan
    from clwl_spark.tools.incident.evidence import PutFilter
    from clwl_spark.tools.incident.incident import investigate_incident, resolve_question
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot
    from clwl_spark.tools.shared.published_findings import findings_during

    puts = PutFilter(options.object_name, options.qmgr, options.object_type)
    with sized_for_lake(context.lake):
        question = resolve_question(context.lake, puts, options.since, options.until)
        found = investigate_incident(context.lake, question, context.routed_rule_set())
    # Without --until, the incident ends at the last routed put, but later ones may be missing.
    until = optional_datetime(question.until)
    period = TimeSpan.including(from_epoch_micros(question.since), until)
    published = findings_during(context, period)
    breaches = [
        f"an assertion did not pass in this period: {finding.text}"
        for finding in published.findings
        if finding.kind == FindingKind.ASSERTION and finding.verdict != Verdict.OK
    ]
    latest = LatestSnapshot.of(context, unless=found.after)
    current_puts = [
        replace(put, ways=[replace(way, remedy=latest.current_fix(way.remedy)) for way in put.ways])
        for put in found.puts
    ]
    return replace(
        found,
        puts=current_puts,
        comparison=latest.current_comparison(found.comparison),
        assessment=assess(found.assessment, published.doubts),
        doubts=published.doubts,
        warnings=[*breaches, *found.warnings],
        causes=latest.current_findings(found.causes),
        advice=list(dict.fromkeys(map(latest.current_fix, found.advice))),
        dispositions=latest.current_counts(found.dispositions),
        fix_check=latest.current_check(found.fix_check),
    )


def show(context: Context, options: IncidentOptions, result: Incident) -> TextParts:
    from clwl_spark.tools.incident.screen import render_incident

    diff_command = context.command_line("diff", result.before, result.after)
    yield from render_incident(result, options.limit, diff_command)


def main(common: Common, options: IncidentOptions) -> int:
    """Find out why a queue's messages changed route, which are stuck, and what to do.

    Ranks the period's changes by the messages that they moved, with the MQSC that undoes each.
    Shows each host's share whenever the choice changed, with the rule or weight behind it. Also
    counts the messages that are bound to a lost route, and those waiting for a channel that is
    down.

    [bold]Examples[/bold]

    clwl incident --lake build/lake --object ORDERS --since 2026-09-14T14:00:00Z

    clwl incident --object ORDERS --since 2026-09-14T14:00Z --until 2026-09-14T15:00Z --from APP1

    clwl incident --object news/sport --object-type TOPIC --since 14:00 --from APP1
    """
    return execute(common, options, run, show)
