"""The first page of the report and the explorer: what happened, and what is broken now."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from clwl_spark.analyses.diagnose.estate import diagnose_snapshot
from clwl_spark.analyses.diagnose.traffic import recorded_puts
from clwl_spark.errors import UsageError
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.findings import Impact
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.pipeline.context import TRAFFIC_TABLES, Context
from clwl_spark.pipeline.hops.dispositions import format_amount
from clwl_spark.render.diagrams import MAX_NODES, Stream, map_streams
from clwl_spark.render.flow_map import FlowMap, all_flows, flows_of_cause
from clwl_spark.render.report.causes import ListedCause, Present, list_causes
from clwl_spark.render.report.endings import RoutedEndings, RoutedFlow, read_endings
from clwl_spark.render.report.repairs import Status
from clwl_spark.render.report.timeline import timeline_json
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import HOP_ENDINGS, HOPS, OUTCOMES
from clwl_spark.tables.timestamps import from_epoch_micros
from clwl_spark.time_options import ALL_TIME, TimeSpan

ENDING_TABLES = (*TRAFFIC_TABLES, OUTCOMES.name, HOPS.name, HOP_ENDINGS.name)


@dataclass(frozen=True, slots=True)
class History:
    """A period's routed messages, and their causes as the latest snapshot shows them."""

    routed: RoutedEndings = field(default_factory=RoutedEndings)
    present: Present | None = None
    causes: Sequence[ListedCause] = ()

    @property
    def not_arrived(self) -> float:
        """The number of the period's messages that did not arrive."""
        return round(sum(x.messages for x in self.routed.flows if x.cause.state == "harm"), 6)

    @property
    def messages(self) -> float:
        """The number of the period's routed messages. Each subscriber's copy counts."""
        return round(sum(x.messages for x in self.routed.flows), 6)

    def now(self, overall: Assessment, *, has_rejects: bool) -> Assessment:
        """Return the verdict on the present. It is `overall`, unless some harm is in the past."""
        harms = [x for x in self.causes if x.finding.impact == Impact.HARM]
        broken, unproven, repaired = ([x for x in harms if x.standing.status == y] for y in Status)
        is_unchanged = not (unproven or repaired) and (not broken or self.not_arrived)
        if not self.present or is_unchanged:
            return overall
        diagnosed, name = self.present.diagnosis.assessment, self.present.diagnosis.snapshot_id
        parts = [
            f"{_subject(own, is_named=own is not repaired)} {state}"
            for own, state in (
                (broken, "broken"),
                (unproven, "not proven repaired"),
                (repaired, "repaired"),
            )
            if own
        ]
        text = f"in the latest snapshot, {name}, {', and '.join(parts)}."
        if self.not_arrived:
            lost, total = map(format_amount, (self.not_arrived, self.messages))
            text += f" In the period, {lost} of {total} messages did not arrive."
        if broken or unproven:
            return Assessment(Verdict.HARM if broken else Verdict.UNKNOWN, text)
        if diagnosed.verdict != Verdict.OK:
            return Assessment(diagnosed.verdict, f"{text} Now {diagnosed.summary}")
        if has_rejects or any(x.finding.verdict == Verdict.UNKNOWN for x in self.causes):
            return Assessment(Verdict.UNKNOWN, f"{text} Others could not be followed to their end.")
        return Assessment(Verdict.OK, text, diagnosed.assumption)

    def flow_map(
        self, cause: str = "", *, estimate: bool = False, max_nodes: int = MAX_NODES
    ) -> FlowMap:
        """Draw the routed messages, or only those of the puts that met a cause.

        With `estimate`, or if no routed message met the cause, the period's puts are followed
        under the latest snapshot instead.
        """
        chosen = next((x for x in self.causes if x.id == cause), None)
        if cause and not chosen:
            raise UsageError(f"the period has no cause with the ID {cause}")
        present = self.present
        if present and (estimate or (chosen and not chosen.flows)):
            paths = present.paths
            puts = paths.merged_by_persistence(present.puts)
            flows = (
                flows_of_cause(paths, puts, chosen.finding) if chosen else all_flows(paths, puts)
            )
            return FlowMap.of(paths, flows, max_nodes=max_nodes)
        names = {x.names for x in (chosen.flows if chosen else self.routed.flows)}
        streams = [self._stream(x) for x in self.routed.flows if x.names in names]
        facts = {"unit": "message", "is_routed": True, "flow_count": len(names), "split": []}
        drawn = map_streams(present.paths.network if present else None, streams, max_nodes)
        return FlowMap(drawn | facts | {"not_followed": 0, "has_before": False})

    def _stream(self, flow: RoutedFlow) -> Stream:
        is_unsure = flow.cause.state == "ok" and flow.names in self.routed.unconfirmed
        state = "unknown" if is_unsure else flow.cause.state
        return Stream.of(flow.put, flow.final_qmgr, flow.disposition, state, flow.messages)

    def to_json(self) -> Row:
        """Return the totals, the timeline, and the causes with their status."""
        present = self.present
        return {
            "messages": self.messages,
            "not_arrived": self.not_arrived,
            "causes": [x.to_json() for x in self.causes],
            **timeline_json(self.routed, self.causes, present.catalog.refs if present else ()),
        }


def _subject(causes: Sequence[ListedCause], *, is_named: bool) -> str:
    """Return the subject and verb of a clause about some causes."""
    first, more = causes[0].finding.name, len(causes) - 1
    if not more:
        return f"{first} is"
    return f"{first} and {more:,} more are" if is_named else f"{more + 1:,} causes are"


def routed_endings(context: Context) -> RoutedEndings:
    """Return how the period's messages ended. It is cached until the lake changes."""
    key = ("endings", context.settings.exit, context.settings.algorithm)
    return context.cached(
        key, ENDING_TABLES, lambda: read_endings(context.lake, context.rule_set())
    )


def read_history(context: Context, routed: RoutedEndings, paths: Paths | None) -> History:
    """Check a period's causes against the latest valid snapshot, whose engine is `paths`."""
    if not paths:
        return History(routed, None, list_causes(routed, None))
    catalog, current = snapshot_catalog(context.lake), context
    latest, later = catalog.refs[-1], RoutedEndings()
    if context.lake.span and all(x.last_put < latest.valid_from for x in routed.flows):
        # An earlier period cannot show what is broken now, so the latest traffic is read too.
        whole = replace(context, source=replace(context.lake, span=ALL_TIME))
        recent = whole.during(TimeSpan(from_epoch_micros(latest.valid_from)))
        later = routed_endings(recent)
        current = recent if later.flows else context if routed.flows else whole
    diagnosis = diagnose_snapshot(current, latest.snapshot_id)
    puts = recorded_puts(context, by_persistence=True)
    present = Present(catalog, paths, diagnosis, puts, later.flows)
    return History(routed, present, list_causes(routed, present))
