"""Summarise what decides routing in a whole topology."""

from dataclasses import dataclass, field
from typing import Any, Final

from clwl_spark.analyses import insights as study
from clwl_spark.analyses.diagnose.traffic import puts_in
from clwl_spark.analyses.repository.view import own_views
from clwl_spark.analyses.shares.expected import traffic_of_lake
from clwl_spark.mq.vocabulary import Algorithm
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.network import network_of
from clwl_spark.pipeline.hops.dispositions import DispositionCounts, expected_dispositions
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.snapshot import consistent_topology
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import SNAPSHOTS, WITH_MESSAGES
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(WITH_MESSAGES, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class InsightsResult:
    """The findings, with the snapshot and algorithm that they apply to."""

    snapshot_id: str
    algorithm: Algorithm
    findings: study.Insights
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl insights --json`."""
        return {
            "snapshot_id": self.snapshot_id,
            **self.findings.to_json(),
            **self.dispositions.to_json(),
        }


def insights(
    context: Context, snapshot: str | None = None, at: Moment | None = None
) -> InsightsResult:
    """Analyse a snapshot with the lake's messages: deciding rules, idle attributes, failures."""
    lake, snapshot_id = context.source, context.snapshot(snapshot, at)
    ladder = context.ladder()
    topology = consistent_topology(lake, [snapshot_id], checkpoint)
    context.progress("requests", 0, 1)
    views = own_views(lake, snapshot_id)
    findings = study.insights(traffic_of_lake(lake, snapshot_id), topology, ladder, views)
    ends = expected_dispositions(Paths(network_of(lake, snapshot_id), ladder), puts_in(lake))
    context.progress("requests", 1, 1)
    return InsightsResult(snapshot_id, ladder.algorithm, findings, ends)
