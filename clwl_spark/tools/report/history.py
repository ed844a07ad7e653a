"""The routed messages of a period, their causes, and what is broken now.

`present` is None if the lake has no valid snapshot.
"""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from operator import attrgetter, itemgetter
from typing import Final

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.coverage.periods import SourcePeriod
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.verdicts.reading import VERDICT_TABLES
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding, Impact, put_names
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.rows import Row, group_by, json_list, sum_by, without_keys
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import DAY, from_epoch_micros, to_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.diagnose.estate import diagnose_snapshot
from clwl_spark.tools.report.causes import ListedCause, Present, list_causes
from clwl_spark.tools.report.diagrams import Stream, map_streams
from clwl_spark.tools.report.endings import RoutedEndings, RoutedFlow, read_endings
from clwl_spark.tools.report.flow_map import FlowMap, all_flows, flows_of_cause
from clwl_spark.tools.report.repairs import Status
from clwl_spark.tools.report.timeline import timeline_json
from clwl_spark.tools.shared.latest_fixes import LatestSnapshot
from clwl_spark.tools.shared.put_counts import recorded_puts

MAX_ROUTED_NODES: Final = 10
"""The timeline leaves less room for this map than other pages have."""

_LISTED_PUTS: Final = 100
_STATUS_WORDS: Final = {
    Status.BROKEN: "broken",
    Status.UNPROVEN: "not proven repaired",
    Status.REPAIRED: "repaired",
}
_PUT_KEYS: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.OBJECT_TYPE)

_AcceptedFlows = Mapping[tuple[str, ...], Collection[tuple[str, ...]]]
"""The senders and targets of the puts, for each stored cause whose failures are all accepted."""


@dataclass(frozen=True, slots=True)
class History:
    """A period's routed messages, and their causes as the latest snapshot shows them."""

    routed: RoutedEndings = field(default_factory=RoutedEndings)
    present: Present | None = None
    causes: Sequence[ListedCause] = ()
    coverage: Sequence[SourcePeriod] = ()

    @property
    def not_arrived(self) -> float:
        """The number of the period's messages that did not arrive."""
        return round(
            sum(flow.messages for flow in self.routed.flows if flow.cause.state == "harm"), 6
        )

    @property
    def messages(self) -> float:
        """The number of the period's routed messages. Each subscriber's copy counts."""
        return round(sum(flow.messages for flow in self.routed.flows), 6)

    @property
    def now(self) -> Assessment:
        """Whether messages would arrive under the latest snapshot, whatever they did earlier.

        A cause that stops messages means harm while it is broken, and unknown until it is proven
        repaired. Otherwise the snapshot's diagnosis decides.
        """
        if not self.present:
            return Assessment(Verdict.UNKNOWN, "the lake has no valid snapshot.")
        diagnosed = self.present.diagnosis.assessment
        lead = f"in the latest snapshot, {self.present.diagnosis.snapshot_id},"
        # A lower impact is worse, so this selects HARM and UNREAD.
        faults = [
            cause
            for cause in self.causes
            if not cause.finding.accepted and cause.finding.impact <= Impact.UNREAD
        ]
        if not faults:
            return replace(diagnosed, summary=f"{lead} {diagnosed.summary}")

        text = f"{lead} {_describe_statuses(faults)}."
        statuses = {each.standing.status for each in faults if each.finding.impact == Impact.HARM}
        if Status.BROKEN in statuses:
            return Assessment(Verdict.HARM, text)
        if Status.UNPROVEN in statuses:
            return Assessment(Verdict.UNKNOWN, text)
        if diagnosed.verdict != Verdict.OK:
            text += f" Now {diagnosed.summary}"
        return replace(diagnosed, summary=text)

    def flow_map(
        self, cause: str = "", *, estimate: bool = False, max_nodes: int = MAX_ROUTED_NODES
    ) -> FlowMap:
        """Draw the routed messages, or only those of the puts that met a cause.

        With `estimate`, or if no routed message met the cause, the period's puts are followed
        under the latest snapshot instead.

        `cause` is the ID of a cause, or blank for all messages.
        """
        chosen = self.cause(cause) if cause else None
        is_unmet_cause = chosen and not chosen.flows
        if self.present and (estimate or is_unmet_cause):
            return _estimated_map(self.present, chosen, max_nodes)
        # All the messages of these puts are drawn, including those that arrived.
        drawn = chosen.flows if chosen else self.routed.flows
        names = {flow.names for flow in drawn}
        flows = [flow for flow in self.routed.flows if flow.names in names]
        return self.map_flows(flows, max_nodes)

    def map_flows(self, flows: Sequence[RoutedFlow], max_nodes: int) -> FlowMap:
        """Return the map of senders, queues and hosts for some of the period's routed messages."""
        streams = [
            Stream.of(flow.put, flow.final_qmgr, flow.disposition, flow.state, flow.messages)
            for flow in flows
        ]
        # The page expects the keys of an estimated map too, so those that do not apply are empty:
        # the split among a queue's instances, the puts left out, and the amounts before a change.
        flow_count = len({flow.names for flow in flows})
        facts = {"unit": "message", "is_routed": True, "flow_count": flow_count, "split": []}
        drawn = map_streams(self.present.paths if self.present else None, streams, max_nodes)
        return FlowMap(drawn | facts | {"not_followed": 0, "has_before": False})

    def cause(self, cause_id: str) -> ListedCause:
        for cause in self.causes:
            if cause.id == cause_id:
                return cause
        raise UsageError(f"the period has no cause with the ID {cause_id}")

    def busiest_puts(self) -> list[Row]:
        """Return the senders and names with the most messages. Each subscriber's copy counts."""
        sums = sum_by((flow.names, float(flow.messages)) for flow in self.routed.flows)
        busiest = sorted(sums, key=lambda names: (-sums[names], names))[:_LISTED_PUTS]
        return [
            dict(zip(_PUT_KEYS, names, strict=True), messages=round(sums[names], 6))
            for names in busiest
        ]

    def refusals(self) -> list[Row]:
        """Return the puts that their senders refused, by reason code, with the most first.

        `asked` counts all messages of the put, and `snapshot_id` was in force at the last refusal.
        """
        asked = sum_by((flow.names, flow.messages) for flow in self.routed.flows)
        refused = (flow for flow in self.routed.flows if flow.disposition == Disposition.REFUSED)
        rows = []
        for (names, reason), flows in group_by(refused, attrgetter("names", "reason")).items():
            last_put = max(flow.last_put for flow in flows)
            rows.append(
                dict(
                    zip(_PUT_KEYS, names, strict=True),
                    reason=reason,
                    messages=round(sum(flow.messages for flow in flows)),
                    asked=round(asked[names]),
                    snapshot_id=(self.present and self.present.catalog.in_force(last_put)) or "",
                )
            )
        return sorted(rows, key=itemgetter("messages"), reverse=True)

    def to_json(self) -> Row:
        present = self.present
        return {
            "messages": self.messages,
            "not_arrived": self.not_arrived,
            "progress": self.routed.counts.progress,
            "basis": self.routed.basis.text if self.routed.basis else "",
            "evidence": self.routed.basis and self.routed.basis.trust.to_json(),
            "outages": [*self.routed.outages],
            "coverage": json_list(self.coverage),
            "causes": json_list(self.causes),
            **timeline_json(self.routed, self.causes, present.catalog.refs if present else ()),
        }


def _estimated_map(present: Present, cause: ListedCause | None, max_nodes: int) -> FlowMap:
    """Draw the period's puts, or those of one cause, as the latest snapshot would route them."""
    paths = present.paths
    puts = paths.merged_by_persistence(present.puts)
    flows = flows_of_cause(paths, puts, cause.finding) if cause else all_flows(paths, puts)
    return FlowMap.of(paths, flows, max_nodes=max_nodes)


def _describe_statuses(faults: Sequence[ListedCause]) -> str:
    by_status = group_by(faults, lambda fault: fault.standing.status)
    return ", and ".join(
        f"{_subject(by_status[status], is_named=status != Status.REPAIRED)} {words}"
        for status, words in _STATUS_WORDS.items()
        if status in by_status
    )


def _subject(causes: Sequence[ListedCause], *, is_named: bool) -> str:
    """Return the subject and verb of a clause about some causes.

    Several causes are only counted, unless `is_named` asks for the first one's name.
    """
    first = causes[0].finding.name
    more = len(causes) - 1
    if not more:
        return f"{first} is"
    return f"{first} and {more:,} more are" if is_named else f"{more + 1:,} causes are"


def routed_endings(context: Context) -> RoutedEndings:
    """Return how the period's messages ended. It is cached until the lake changes."""
    key = ("endings", context.settings.exit, context.settings.algorithm)
    return context.cached(
        key, VERDICT_TABLES, lambda: read_endings(context.lake, context.rule_set())
    )


def read_history(
    context: Context, routed: RoutedEndings, paths: Paths | None, *, owns_paths: bool = False
) -> History:
    """Check a period's causes against the latest valid snapshot, whose engine is `paths`.

    `owns_paths` means that the engine is not cached beyond this command.
    """
    inquiry = Inquiry(context, known_dispositions=routed.counts)
    coverage = [period for period in inquiry.coverage if period.span.overlaps(inquiry.span)]
    accepted = _accepted_flows(inquiry)
    present = None
    if paths:
        present = _read_present(context, routed, paths, accepted, owns_paths=owns_paths)
    causes = []
    for cause in list_causes(routed, present):
        # One entry can cover several stored causes: those that its messages met, and those that
        # its diagnosis names. All of them must be accepted.
        covered = {flow.cause.stored for flow in cause.flows} | cause.finding.root_causes
        causes.append(replace(cause, finding=_marked(cause.finding, covered, accepted)))
    counts = LatestSnapshot(lambda: paths).current_counts(routed.counts)
    return History(replace(routed, counts=counts), present, causes, coverage)


def _read_present(
    context: Context,
    routed: RoutedEndings,
    paths: Paths,
    accepted: _AcceptedFlows,
    *,
    owns_paths: bool,
) -> Present:
    """Gather the evidence on the present: the latest valid snapshot, its diagnosis and later puts.

    `routed` has the period's messages, and `paths` is that snapshot's path engine. Findings that
    the user has accepted are marked.
    """
    catalog = snapshot_catalog(context.lake)
    latest = catalog.refs[-1]
    # An old period says little about the present. If the lake has later puts, the diagnosis uses
    # their last day instead. Otherwise `after_period` is None.
    after_period = _latest_traffic(context, latest.valid_from, is_empty=not routed.flows)
    diagnosed_period = after_period or context
    later = routed_endings(after_period) if after_period else RoutedEndings()
    # A cached engine would grow with every put that the diagnosis follows. The diagnosis itself is
    # cached under the context's rules, so it must not be made with others.
    can_share = owns_paths and paths.rule_set == context.rule_set()
    reusable_paths = paths if can_share or not context.is_long_lived else None
    diagnosis = diagnose_snapshot(diagnosed_period, latest.snapshot_id, paths=reusable_paths)
    findings = [_marked(finding, finding.root_causes, accepted) for finding in diagnosis.findings]
    diagnosis = replace(diagnosis, findings=findings)
    puts = recorded_puts(context, paths, by_persistence=True)
    return Present(catalog, paths, diagnosis, puts, later.flows)


def _accepted_flows(inquiry: Inquiry) -> _AcceptedFlows:
    """Map each fully accepted cause to the senders and targets of the puts that it fails.

    A cause is fully accepted if --accept covers all its failures. One with any other failure is
    left out, so that it is still reported.
    """
    accepted = set(inquiry.accepted)
    if not accepted:
        return {}
    puts_by_cause: dict[tuple[str, ...], set[tuple[str, ...]]] = defaultdict(set)
    for count in accepted:
        if count.put:
            puts_by_cause[count.ending.stored_cause].add(put_names(count.put))
    causes_not_accepted = {
        count.ending.stored_cause for count in inquiry.failures if count not in accepted
    }
    return without_keys(puts_by_cause, causes_not_accepted)


def _marked(
    finding: Finding, causes: Collection[tuple[str, ...]], accepted: _AcceptedFlows
) -> Finding:
    """Mark a finding as accepted if the user has accepted all its causes and failing puts.

    `causes` are the stored causes that the finding covers.
    """
    has_accepted_causes = causes and all(cause in accepted for cause in causes)
    if finding.accepted or not has_accepted_causes:
        return finding
    accepted_puts = {names for cause in causes for names in accepted[cause]}
    # A put without routed or estimated messages is only a possible one, and need not be accepted.
    failing_puts = {flow.names for flow in finding.flows if flow.messages or flow.estimated}
    if not failing_puts <= accepted_puts:
        return finding
    return replace(finding, accepted=True, summary=f"{finding.summary} This failure is accepted.")


def _latest_traffic(context: Context, valid_from: int, *, is_empty: bool) -> Context | None:
    """Return a context for the lake's last day of puts, or None if no put is later than the period.

    A report on an old period needs this traffic to say what is broken now. If the latest snapshot
    took effect during that day, at `valid_from`, the result starts there.

    `is_empty` means that the period has no routed messages. A put at any time is then of use, even
    an earlier one.
    """
    until = None if is_empty else context.lake.span.until
    # A period that has messages and no end already includes the lake's last put.
    if not (until or is_empty):
        return None
    all_time = context.for_all_time()
    snapshot_start = from_epoch_micros(valid_from)
    # Look for the last put under the latest snapshot first, and then for any after the period.
    under_latest = max(snapshot_start, until or snapshot_start)
    for since in dict.fromkeys((under_latest, until)):
        last_put = covered_period(all_time.lake.during(TimeSpan(since))).last_put
        if last_put:
            day_start = from_epoch_micros(to_epoch_micros(last_put) - DAY)
            starts_with_snapshot = day_start < snapshot_start <= last_put
            return all_time.during(TimeSpan(snapshot_start if starts_with_snapshot else day_start))
    return None
