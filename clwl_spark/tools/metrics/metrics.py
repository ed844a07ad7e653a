"""Read a lake's metrics, and format them for Prometheus and OpenTelemetry.

Names and units follow Prometheus' conventions: seconds, bytes, and `_total` for counters.

The inquiry's `tolerance` has the failures that the user has *accepted* with --accept.

Source: Prometheus, "Exposition formats"; OpenTelemetry, "OTLP/JSON", ExportMetricsServiceRequest.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.basis import read_basis
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
from clwl_spark.lakehouse.counts.dispositions import (
    DispositionCounts,
    EndingCount,
    sum_dispositions,
)
from clwl_spark.lakehouse.counts.held import has_held
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.runs.intake.pending import count_backlog
from clwl_spark.lakehouse.runs.runs import DONE, newest_run
from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.repeats import last_confirmed
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import FINDERS, read_account
from clwl_spark.lakehouse.summary.tolerance import Tolerance
from clwl_spark.lakehouse.verdicts.doubts import finding_of_doubt
from clwl_spark.lakehouse.verdicts.model import PeriodVerdict
from clwl_spark.lakehouse.verdicts.reading import read_verdict
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.paths.model import StoredCause
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import pick, sum_by
from clwl_spark.settings import Settings, read_settings
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import collect_dicts
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import GATE_RESULTS, MESSAGES, REJECTED_MESSAGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import LAST_PUT
from clwl_spark.tables.findings import FindingKind
from clwl_spark.tables.runs import NEW_MESSAGES, RESTATES
from clwl_spark.tables.timestamps import (
    DAY,
    SECOND,
    from_epoch_micros,
    optional_datetime,
    to_epoch_micros,
)
from clwl_spark.time_options import ALL_TIME, TimeSpan
from clwl_spark.tools.metrics.lasting_failures import LOOK_BACK, lasting_failures
from clwl_spark.version import __version__

_MIB: Final = 2**20
_MAX_CAUSES: Final = 50
_PASSED: Final = "PASSED"
_MAY_BE_TOLERATED: Final = (
    DoubtKind.REJECTED_PUTS,
    DoubtKind.REJECTED_RECORDS,
    DoubtKind.RECORDED_FAILURES,
)
Labels = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Sample:
    """One value of a metric, with its labels."""

    value: float
    labels: Labels


@dataclass(frozen=True, slots=True)
class LakeMetric:
    """One metric of a lake. Its fields are keys of `clwl metrics --json`.

    Attributes:
        name: without the suffix `_total` of counters.
        words: its description.
        unit: seconds, bytes, or blank for counts.
        grows: it is a counter, which starts with the lake's first run.
    """

    name: str
    words: str
    unit: str
    grows: bool
    samples: tuple[Sample, ...]


@dataclass(frozen=True, slots=True)
class LakeMetrics:
    """All metrics of a lake that have samples.

    Attributes:
        at: when they were read, in UTC.
        since: the start of the first run, when the counters began; None = nothing was routed yet.
        period: the puts whose arrivals and failures are counted.
    """

    at: datetime
    since: datetime | None
    figures: tuple[LakeMetric, ...]
    period: CoveredPeriod = field(default_factory=CoveredPeriod)


def read_lake_metrics(lake: Lake, settings: Settings | None = None) -> LakeMetrics:
    """Read a lake's monitoring metrics: routing runs, backlog, snapshots, gates and delivery.

    Without `settings`, the defaults apply.
    """
    groups = run_parallel(
        lake.spark,
        lambda part: part(lake),
        [_run_metrics, _backlog_metrics, _staleness_metrics, _snapshot_metrics, _gate_metrics],
    )
    period, traffic = _traffic_metrics(Context(lake, settings or read_settings()))
    groups.append(traffic)
    metrics = tuple(metric for part in groups for metric in part if metric.samples)
    runs = lake.read_or_empty(RUNS.name)
    ((since,),) = runs.agg(F.unix_micros(F.min("started_at"))).collect()
    first = optional_datetime(since)
    return LakeMetrics(datetime.now(UTC), first, metrics, period)


def _run_metrics(lake: Lake) -> list[LakeMetric]:
    # A restatement counts only if it had new messages, and takes no message for a second time.
    taken = F.when(F.col(RESTATES).isNull(), F.col("messages")).otherwise(F.col(NEW_MESSAGES))
    runs = lake.read_or_empty(RUNS.name).withColumn("messages", taken)
    done = runs.where((F.col(c.STATUS) == DONE) & F.col("messages").isNotNull())
    # The column `engine` is optional, and a run without it counts as Spark's.
    engine = F.coalesce("engine", F.lit("spark")).alias("engine")
    sums = (F.sum(name).alias(name) for name in ("messages", "out_of_order", "seconds"))
    totals = done.groupBy(engine).agg(F.count("*").alias("runs"), *sums)
    by_engine = collect_dicts(totals.orderBy("engine"))
    reasons = done.select(F.explode("by_reason").alias("reason", "n")).groupBy("reason")
    outcomes = _by_label("reason", dict(reasons.agg(F.sum("n")).orderBy("reason").collect()))
    rejects = lake.read_or_empty(REJECTED_MESSAGES.name)
    counts = rejects.groupBy(F.coalesce(c.ERROR, F.lit(""))).count().collect()
    rejected = _by_label("error", dict(sorted(counts)))
    if not lake.exists(RUNS.name):  # A wrong folder must not pass for a lake that is only new.
        lake.expect(MESSAGES.name)
    last_run = newest_run(lake)

    def of_engine(name: str) -> list[Sample]:
        return [Sample(float(row[name] or 0), {"engine": row["engine"]}) for row in by_engine]

    return [
        _counter("clwl_runs", "Routing runs that completed.", of_engine("runs")),
        _counter(
            "clwl_messages_taken", "Messages that were routed or rejected.", of_engine("messages")
        ),
        _counter("clwl_outcomes", "First hops by MQ reason code; 0 = success.", outcomes),
        _counter(
            "clwl_outcomes_out_of_order",
            "Outcomes of messages that arrived out of order.",
            of_engine("out_of_order"),
        ),
        _counter("clwl_run_seconds", "Total duration of runs.", of_engine("seconds")),
        _gauge("clwl_rejected_messages", "Rejected messages, by error.", rejected),
        *_last_run_metrics(last_run),
    ]


def _last_run_metrics(row: Mapping[str, Any] | None) -> list[LakeMetric]:
    if row is None:
        return []
    labels = {"engine": row.get("engine") or "spark"}
    gauges = {
        "clwl_last_run_started_timestamp_seconds": (_epoch(row["started_at"]), "start time."),
        "clwl_last_run_finished_timestamp_seconds": (
            _epoch(row["finished_at"]), "end time; absent if it is still running or was killed.",
        ),
        "clwl_last_run_messages": (row["messages"], "messages processed."),
        "clwl_last_run_seconds": (row["seconds"], "duration."),
        "clwl_last_run_worker_peak_bytes": (
            None if row["worker_peak_mib"] is None else row["worker_peak_mib"] * _MIB,
            "peak memory of the largest worker.",
        ),
    }  # fmt: skip
    is_running = Sample(float(row[c.STATUS] != DONE), labels)
    return [
        _gauge(
            "clwl_run_unfinished", "1 if the latest run is running or was killed.", [is_running]
        ),
        *(
            _gauge(name, f"Latest run: {description}", [Sample(float(value), labels)])
            for name, (value, description) in gauges.items()
            if value is not None
        ),
    ]


class _PutSpan(NamedTuple):
    """The first and last put under a snapshot, in microseconds since 1970."""

    snapshot_id: str
    first: int
    last: int


class _CurrentPuts(NamedTuple):
    """The puts that were routed under the current definitions, and the times of all puts.

    Times are in microseconds since 1970.

    Attributes:
        spans: the first and last put under every snapshot, current or not.
        newest_snapshot: the snapshot of the last put.
        snapshots: that one, and the earlier ones that differ from it only in status.
        since: the first put under one of `snapshots`.
        first: the first put that the gauges cover.
    """

    spans: Sequence[_PutSpan]
    newest_snapshot: str
    snapshots: Sequence[str]
    since: int
    first: int
    last: int

    def counts_from(self, lake: Lake, start: int) -> Counts:
        """Return the counts of the puts under the current snapshots, from `start` on."""
        counts = read_counts(lake.during(TimeSpan(from_epoch_micros(start))))
        return counts.under(*self.snapshots)

    @property
    def recent_since(self) -> int:
        """The start of the last day of these puts."""
        return max(self.since, self.last - DAY)


def _traffic_metrics(context: Context) -> tuple[CoveredPeriod, list[LakeMetric]]:
    """Return the period that the traffic gauges cover, and those gauges: arrivals and failures.

    If the lake is opened for a period, they cover that. Otherwise they cover only the puts since
    the MQ definitions last changed, which keeps a frequent scrape affordable.
    """
    lake = context.lake
    rule_set = context.rule_set()
    counts = read_counts(lake)
    puts = _current_puts(lake, counts)
    if puts is None:
        return CoveredPeriod(lake.span), _metrics_without_puts(context)

    covered_counts = counts if lake.span else puts.counts_from(lake, puts.since)
    inquiry = Inquiry(context)
    ends = _count_endings(covered_counts, inquiry)
    unrepaired_failures = _lasting_harm(inquiry, rule_set, puts, ends)
    verdict = _verdict_on_puts(context, puts)
    last_day = TimeSpan(from_epoch_micros(puts.last - DAY))
    recent_doubts = [doubt for doubt in verdict.doubts if doubt.span.overlaps(last_day)]
    period = CoveredPeriod(lake.span, from_epoch_micros(puts.first), from_epoch_micros(puts.last))
    return period, [
        *_arrival_metrics(ends),
        *_verdict_metrics(context.during(_doubt_period(lake, puts)), verdict),
        _earlier_waiting_metric(lake, period),
        *_failure_metrics(recent_doubts, unrepaired_failures, inquiry.tolerance),
        _put_time_metric("first", puts.first),
        _put_time_metric("last", puts.last),
    ]


def _current_puts(lake: Lake, counts: Counts) -> _CurrentPuts | None:
    """Find the puts that were routed since the MQ definitions last changed; None if there are none.

    These are the puts under the last put's snapshot, and under earlier snapshots that differ from
    it only in status.
    """
    bounds = (F.unix_micros(F.min(c.PUT_TIME)), F.unix_micros(F.max(LAST_PUT)))
    by_snapshot = counts.outcomes.groupBy(c.SNAPSHOT_ID).agg(*bounds)
    spans = list(map(_PutSpan._make, by_snapshot.collect()))
    if not spans:
        return None

    newest = max(spans, key=lambda span: span.last)
    snapshots = snapshot_catalog(lake, or_empty=True).with_same_definitions(newest.snapshot_id)
    since = min(span.first for span in spans if span.snapshot_id in snapshots)
    # If the user asked for a period, the gauges cover all of it, even across changed definitions.
    first = min(span.first for span in spans) if lake.span else since
    return _CurrentPuts(spans, newest.snapshot_id, snapshots, since, first, newest.last)


def _metrics_without_puts(context: Context) -> list[LakeMetric]:
    """Return the traffic gauges for a period in which no message was routed.

    The verdict and the doubts are still reported, because missing traffic can itself be a doubt.
    """
    # Report counts of zero only if the user asked for this period. Otherwise nothing was ever
    # routed.
    arrivals = _arrival_metrics(DispositionCounts()) if context.lake.span else []
    return [*arrivals, *_verdict_metrics(context, read_verdict(context))]


def _count_endings(counts: Counts, inquiry: Inquiry) -> DispositionCounts:
    """Sum routed messages by how they end, such as delivered or dead-lettered.

    If the user has accepted some failures, the sums are also split by put, because --accept can
    name the put's target.
    """
    by_put = inquiry.by_put if inquiry.tolerance.values else None
    return sum_dispositions(counts, by_put)


def _lasting_harm(
    inquiry: Inquiry, rule_set: RuleSet, puts: _CurrentPuts, ends: DispositionCounts
) -> Sequence[EndingCount]:
    """Return the failures that the alert on failed puts should still report.

    These are all failures of the last day of `puts`, and the earlier ones whose cause is not
    repaired. `ends` has the endings of all puts that the gauges cover.
    """
    lake = inquiry.context.lake
    # `ends` can be reused if the covered puts are all from that last day.
    recent = ends
    if puts.recent_since != puts.first:
        recent = _count_endings(puts.counts_from(lake, puts.recent_since), inquiry)
    earlier = _earlier_failures(lake, rule_set, puts)
    failures = [
        count for part in (recent, *earlier) for count in part.counts if count.ending.is_harm
    ]
    # `failures_among` adds each failure's fault, which is needed only to match it with --accept.
    return inquiry.failures_among(failures) if inquiry.tolerance.values else failures


def _doubt_period(lake: Lake, puts: _CurrentPuts) -> TimeSpan:
    """Return at least the last day of puts, or a new snapshot would hide a doubt that it leaves."""
    return lake.span or TimeSpan(from_epoch_micros(min(puts.first, puts.last - DAY)))


def _verdict_on_puts(context: Context, puts: _CurrentPuts) -> PeriodVerdict:
    """Return the published verdict on the puts that the gauges cover."""
    covered = context.lake.span or TimeSpan(from_epoch_micros(puts.first))
    verdict = read_verdict(context.during(covered))
    doubt_period = _doubt_period(context.lake, puts)
    if doubt_period == covered:
        return verdict
    doubts = read_verdict(context.during(doubt_period)).doubts
    # A doubt's size and start depend on the period in which it is looked for.
    others = [finding for finding in verdict.findings if finding.kind != FindingKind.DOUBT]
    return replace(verdict, findings=others).with_findings(map(finding_of_doubt, doubts))


def _earlier_waiting_metric(lake: Lake, period: CoveredPeriod) -> LakeMetric:
    # `read_basis` counts them. Skip its queries if no message in the whole lake ever had to wait.
    basis = read_basis(lake, period) if has_held(replace(lake, span=ALL_TIME)) else None
    return _gauge(
        "clwl_earlier_messages_waiting",
        "Messages from before the period that still wait.",
        [Sample(basis.earlier_waiting if basis else 0, {})],
    )


def _put_time_metric(which: str, micros: int) -> LakeMetric:
    name = f"clwl_{which}_put_timestamp_seconds"
    return _gauge(name, f"The period's {which} put.", [Sample(micros / SECOND, {})])


def _verdict_metrics(context: Context, verdict: PeriodVerdict) -> list[LakeMetric]:
    verdicts = _by_label("verdict", dict.fromkeys(Verdict, 0) | {verdict.verdict: 1})
    # FINDERS has every kind of doubt, so that a kind without any still has a sample of 0.
    by_kind = dict.fromkeys(FINDERS, 0) | Counter(doubt.kind for doubt in verdict.doubts)
    doubts = _by_label("kind", by_kind)
    # Tolerated doubts are those that the verdict leaves out. A doubt's size is its puts or records.
    account = read_account(Inquiry(context), _MAY_BE_TOLERATED, counts=False)
    tolerated = sum_by((doubt.kind, doubt.size or 0) for doubt in account.tolerated)
    rows = _by_label("kind", tolerated)
    return [
        _gauge("clwl_tolerated_rows", "Puts and records that are no doubt, by kind.", rows),
        _gauge("clwl_verdict", "1 for the verdict on the period's messages.", verdicts),
        _gauge("clwl_doubts", "Reasons to distrust the period's counts, by kind.", doubts),
    ]


def _earlier_failures(
    lake: Lake, rule_set: RuleSet, puts: _CurrentPuts
) -> Iterator[DispositionCounts]:
    """Yield the failures from before the last day of `puts`, unless their cause is repaired.

    Each cause is checked against the newest snapshot. A failure counts if that snapshot still has
    its fault, for up to LOOK_BACK.

    A snapshot cannot always prove a repair. A day of puts without the failure is then taken as
    proof. Until `puts` has such a day, the failures of the last day of earlier puts count too.
    """
    spans, until = puts.spans, puts.recent_since
    first = min(span.first for span in spans)
    if first >= until:  # There are no earlier puts.
        return
    recent_since = until
    if puts.last - until < DAY:  # The latest snapshot has less than a day of puts as evidence.
        recent_since = max(min(span.last, until) for span in spans if span.first < until) - DAY
    # A snapshot that is no longer valid cannot prove a repair.
    valid = {ref.snapshot_id for ref in snapshot_catalog(lake, or_empty=True).refs}
    snapshot_id = puts.newest_snapshot if puts.newest_snapshot in valid else None
    paths_of = paths_by_snapshot(lake, rule_set)

    def lasting_between(start: int, end: int, *, is_recent: bool) -> Iterator[DispositionCounts]:
        since = max(start, first)
        if since < end:
            part = lake.during(TimeSpan(from_epoch_micros(since), from_epoch_micros(end)))
            yield lasting_failures(part, snapshot_id, rule_set, paths_of, is_recent=is_recent)

    yield from lasting_between(recent_since, until, is_recent=True)
    yield from lasting_between(puts.last - LOOK_BACK, recent_since, is_recent=False)


def _arrival_metrics(ends: DispositionCounts) -> list[LakeMetric]:
    # The counts are expected ones if a subscription forwards copies to a choice of hosts.
    basis = {"basis": "expected" if ends.is_expected else "routed"}
    totals = ends.totals
    samples = (
        Sample(totals.get(disposition, 0.0), {"disposition": disposition.value, **basis})
        for disposition in Disposition
    )
    # An arrival is harm if its queue can never be read, as with GET(DISABLED).
    arrivals = [
        count for ending, count in ends.endings if ending.has_arrived and not ending.is_harm
    ]
    arrived = Sample(sum(arrivals, 0.0), basis)
    lost = Sample(float(ends.harmed), basis)
    return [
        _gauge("clwl_final_dispositions", "The period's messages, by final disposition.", samples),
        _gauge("clwl_messages_arrived", "The period's messages that arrive.", [arrived]),
        _gauge("clwl_messages_not_arrived", "The period's messages that do not arrive.", [lost]),
        *(
            _gauge(
                f"clwl_messages_{progress}",
                f"The period's messages that {clause}.",
                [Sample(ends.progress[progress], basis)],
            )
            for progress, clause in (
                ("arrived_late", "arrive after a wait"),
                ("waiting", "still wait"),
                ("failed", "fail"),
            )
        ),
        _gauge(
            "clwl_longest_delay_seconds",
            "The longest delay of a late message.",
            [Sample(ends.delays.longest, {})],
        ),
    ]


def _failure_metrics(
    doubts: Sequence[Doubt], failures: Sequence[EndingCount], tolerance: Tolerance
) -> list[LakeMetric]:
    """Return two gauges of failed messages by root cause: those not accepted, and those accepted.

    The alert on failed puts reads only the first. That one also has the failures that only MQ's
    records show, which are among the `doubts`.
    """
    current: dict[StoredCause, float] = defaultdict(float)
    accepted: dict[StoredCause, float] = defaultdict(float)
    for failure in failures:
        sums = accepted if tolerance.accepts(failure) else current
        sums[failure.ending.stored_cause] += failure.messages
    # Failures that MQ recorded but that no snapshot predicts are reported as doubts. They are
    # failures all the same, so the alert must see them.
    for doubt in doubts:
        if doubt.kind == DoubtKind.RECORDED_FAILURES:
            current[StoredCause("NOT_PREDICTED", doubt.qmgr, doubt.subject)] += doubt.size or 0
    return [
        _gauge(
            "clwl_current_failures",
            "Messages that do not arrive, by each cause that is not repaired or accepted.",
            _by_cause(current),
        ),
        _gauge("clwl_accepted_failures", "The same for accepted failures.", _by_cause(accepted)),
    ]


def _by_cause(sums: Mapping[StoredCause, float]) -> list[Sample]:
    """Return a sample for each of the largest causes, and one for the sum of the others.

    This limits the number of time series.
    """
    ranked = sorted(sums, key=lambda cause: -sums[cause])
    shown = [(cause, sums[cause]) for cause in ranked[:_MAX_CAUSES]]
    others = sum(sums[cause] for cause in ranked[_MAX_CAUSES:])
    shown.append((StoredCause("OTHER", "", ""), others))
    return [Sample(round(messages, 6), cause._asdict()) for cause, messages in shown if messages]


def _backlog_metrics(lake: Lake) -> list[LakeMetric]:
    """Return a gauge of the messages that wait to be routed; it has no sample if unknown."""
    count = count_backlog(lake)
    rows = [] if count is None else [Sample(float(count), {})]
    return [_gauge("clwl_backlog_messages", "Messages waiting to be routed.", rows)]


def _staleness_metrics(lake: Lake) -> list[LakeMetric]:
    # The earliest cause is first. `since` has one sample or none, so its length is the flag.
    causes = stale_causes(lake)
    since = [Sample(causes[0].since.timestamp(), {})] if causes else []
    return [
        _gauge("clwl_restate_needed", "1 if outcomes are stale.", [Sample(float(len(since)), {})]),
        _gauge("clwl_stale_from_timestamp_seconds", "Earliest stale put time.", since),
    ]


def _snapshot_metrics(lake: Lake) -> list[LakeMetric]:
    # `ordered` has all snapshots and `refs` the valid ones, both oldest first.
    catalog = snapshot_catalog(lake)
    counts = Counter(snapshot.status or "UNKNOWN" for snapshot in catalog.ordered)
    valid = [
        Sample(ref.valid_from / SECOND, {"snapshot_id": ref.snapshot_id})
        for ref in catalog.refs[-1:]
    ]
    captures = [head.valid_from or 0 for head in catalog.valid if head.changed_tables is None]
    captured = [Sample(last_confirmed(lake, start) / SECOND, {}) for start in captures[-1:]]
    name = "clwl_snapshot_valid_from_timestamp_seconds"
    by_status = _by_label("status", dict(sorted(counts.items())))
    return [
        _gauge("clwl_snapshots", "Topology snapshots, by status.", by_status),
        _gauge(name, "When the latest valid snapshot took effect.", valid),
        _gauge(
            "clwl_last_capture_timestamp_seconds",
            "When the last valid capture was taken, even if it changed nothing.",
            captured,
        ),
    ]


def _gate_metrics(lake: Lake) -> list[LakeMetric]:
    results = lake.read_or_empty(GATE_RESULTS.name)
    newest = results.groupBy("scope").agg(F.max("judged_at").alias("judged_at"))
    latest = results.join(newest, ["scope", "judged_at"])
    rows = collect_dicts(latest.select("scope", "gate", "severity", "verdict", "failing"))
    counts = Counter((row["scope"], row["verdict"]) for row in rows)
    by_verdict = [
        Sample(float(count), {"scope": scope, "verdict": verdict})
        for (scope, verdict), count in sorted(counts.items())
    ]
    failing = []
    for row in sorted(rows, key=lambda row: (row["scope"], row["gate"])):
        if row["verdict"] != _PASSED:
            labels = pick(row, ("scope", "gate", "severity"))
            failing.append(Sample(float(row["failing"] or 0), labels))
    return [
        _gauge("clwl_gates", "Gates in the latest validation, by verdict.", by_verdict),
        _gauge("clwl_gate_failing", "Rows that failed a gate in the latest validation.", failing),
    ]


def _by_label(label: str, values: Mapping[Any, float]) -> list[Sample]:
    """Return a sample for each entry, with its key as the value of `label`."""
    return [Sample(float(value), {label: str(key)}) for key, value in values.items()]


def _gauge(name: str, description: str, samples: Iterable[Sample]) -> LakeMetric:
    unit = next((unit for unit in ("seconds", "bytes") if name.endswith(f"_{unit}")), "")
    return LakeMetric(name, description, unit, grows=False, samples=tuple(samples))


def _counter(name: str, description: str, samples: Iterable[Sample]) -> LakeMetric:
    return replace(_gauge(name, description, samples), grows=True)


def _epoch(time: datetime | None) -> float | None:
    return None if time is None else to_epoch_micros(time) / SECOND


_CUMULATIVE: Final = 2
"""AGGREGATION_TEMPORALITY_CUMULATIVE."""
_UNITS: Final = {"seconds": "s", "bytes": "By"}
Document = dict[str, Any]


class LakeCollector(Collector):
    """A Prometheus collector that reads a lake's metrics again on every scrape."""

    def __init__(self, read: Callable[[], LakeMetrics]) -> None:
        self._read = read

    def describe(self) -> list[Metric]:
        """Return no metrics, so that registering the collector does not read the lake."""
        return []

    def collect(self) -> Iterator[Metric]:
        yield from map(_prometheus_family, self._read().figures)


def prometheus_registry(read: Callable[[], LakeMetrics]) -> CollectorRegistry:
    """Return a Prometheus registry with a lake's metrics, and none about this process."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(LakeCollector(read))
    return registry


def prometheus_text(metrics: LakeMetrics) -> str:
    return generate_latest(prometheus_registry(lambda: metrics)).decode("utf-8")


def otlp_request(figures: LakeMetrics, lake: str) -> Document:
    """Return metrics as an OTLP ExportMetricsServiceRequest, with `lake` as `clwl.lake`."""
    resource = {"service.name": "clwl", "clwl.lake": lake}
    scope = {"name": "clwl_spark", "version": __version__}
    metrics = [_otlp_metric(metric, figures) for metric in figures.figures]
    return {
        "resourceMetrics": [
            {
                "resource": {"attributes": _otlp_attributes(resource)},
                "scopeMetrics": [{"scope": scope, "metrics": metrics}],
            }
        ]
    }


def _prometheus_family(metric: LakeMetric) -> Metric:
    family_class = CounterMetricFamily if metric.grows else GaugeMetricFamily
    names = list(metric.samples[0].labels)
    family = family_class(metric.name, metric.words, labels=names)
    for sample in metric.samples:
        family.add_metric([sample.labels[name] for name in names], sample.value)
    return family


def _otlp_metric(metric: LakeMetric, metrics: LakeMetrics) -> Document:
    start = {"startTimeUnixNano": _nanos(metrics.since)} if metric.grows and metrics.since else {}
    points = [
        {
            "timeUnixNano": _nanos(metrics.at),
            "asDouble": sample.value,
            "attributes": _otlp_attributes(sample.labels),
            **start,
        }
        for sample in metric.samples
    ]
    data: Document = {"gauge": {"dataPoints": points}}
    if metric.grows:
        total = {"aggregationTemporality": _CUMULATIVE, "isMonotonic": True}
        data = {"sum": {**total, "dataPoints": points}}
    # The unit "1" means a ratio to Prometheus, which would append _ratio to the name of a count.
    unit = _UNITS.get(metric.unit, "")
    return {"name": metric.name, "description": metric.words, "unit": unit, **data}


def _otlp_attributes(labels: Labels) -> list[Document]:
    return [{"key": key, "value": {"stringValue": value}} for key, value in labels.items()]


def _nanos(time: datetime) -> str:
    """Return nanoseconds since 1970 as text, which is how OTLP's JSON writes 64-bit numbers."""
    return str(to_epoch_micros(time) * 1_000)
