"""Find out why an object's messages changed route."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from clwl_spark.analyses.explain.explain import check_words
from clwl_spark.analyses.incident import incident as study
from clwl_spark.analyses.incident.evidence import WhichPuts
from clwl_spark.analyses.incident.model import Incident, WaitingMessages
from clwl_spark.checks.findings import Finding, Impact, ranked
from clwl_spark.checks.snapshot import snapshot_findings
from clwl_spark.checks.usage import Usage
from clwl_spark.mq import jms
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import OUTCOMES, SNAPSHOTS, TOPOLOGY_TABLES
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(
    (*TOPOLOGY_TABLES, OUTCOMES.name), scans_messages=True, needs=SNAPSHOTS.name
)


@dataclass(frozen=True, slots=True)
class IncidentOptions:
    """An object and a period. The fields are the options of `clwl incident`."""

    object_name: str
    since: Moment
    until: Moment | None = None
    qmgr: str | None = None
    object_type: str | None = None

    def __post_init__(self) -> None:
        jms.expand_uri(self)
        if self.object_type is not None:
            check_words({"object_type": self.object_type})


def incident(context: Context, options: IncidentOptions) -> Incident:
    """Return the verdict, its causes, the routes that changed, and what to do."""
    puts = WhichPuts(options.object_name, options.qmgr, options.object_type)
    question = study.question_of(context.lake, puts, options.since, options.until)
    return study.incident(context.lake, question, context.routed_by(), _causes)


def _causes(
    paths: Paths, traffic: Mapping[Put, float], waiting: Sequence[WaitingMessages]
) -> list[Finding]:
    """Return the causes that `clwl diagnose` finds on these flows, in its order."""
    # Bound messages can wait for a channel that no new put would choose.
    stuck: dict[tuple[str, ...], int] = {
        ("status", x.qmgr, x.channel): x.of_object for x in waiting if x.is_down
    }

    def held(finding: Finding) -> int:
        return sum(stuck.get(x, 0) for x in finding.subjects)

    found = snapshot_findings(Usage(paths.network, paths.flows(traffic), traffic))
    found = ranked(replace(x, impact=Impact.HARM) if held(x) else x for x in found)
    return [x for x in found if (x.flows or held(x)) and x.impact.is_cause]
