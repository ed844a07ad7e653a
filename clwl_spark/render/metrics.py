"""A lake's metrics, for Prometheus and OpenTelemetry."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.pipeline.hops.dispositions import count_dispositions
from clwl_spark.pipeline.intake.pending import count_backlog
from clwl_spark.pipeline.ledger.runs import DONE, newest_run
from clwl_spark.pipeline.maintenance.restate import all_stale_causes
from clwl_spark.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import semantics_of, snapshot_catalog
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.store.lake import Lake
from clwl_spark.tables import GATE_RESULTS, MESSAGES, OUTCOMES, REJECTED_MESSAGES, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import Disposition
from clwl_spark.tables.runs import RESTATES
from clwl_spark.tables.timestamps import SECOND, micros, moment_at
from clwl_spark.version import __version__

# MERGED reading:
# What a lake's runs, snapshots and gates come to, as figures for monitoring.
#
# Names and units follow Prometheus' conventions: seconds, bytes, `_total` for what only grows.


_MIB: Final = 2**20
_PASSED: Final = "PASSED"
Labels = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Sample:
    """One value of a figure.

    Attributes:
        value: in the figure's unit.
        labels: what it is of.
    """

    value: float
    labels: Labels


@dataclass(frozen=True, slots=True)
class LakeMetric:
    """A figure of a lake.

    Attributes:
        name: without the ending `_total` of counters.
        words: what it is.
        unit: seconds, bytes, or blank for counts.
        grows: it is a counter, which begins with the lake's first run.
        samples: its values.
    """

    name: str
    words: str
    unit: str
    grows: bool
    samples: tuple[Sample, ...]


@dataclass(frozen=True, slots=True)
class Figures:
    """All figures of a lake.

    Attributes:
        at: when they were read, UTC.
        since: start of the first run, when counters began; None = nothing was routed yet.
        figures: those that the lake has something to say of.
    """

    at: datetime
    since: datetime | None
    figures: tuple[LakeMetric, ...]


def read_figures(lake: Lake, ladder: RuleSet | None = None) -> Figures:
    """Read a lake's figures.

    Args:
        lake: its session is used as it is; nothing is written.
        ladder: the rules for expected dispositions; None = the lake's, without an exit.
    """
    groups = run_parallel(
        lake.spark, lambda part: part(lake), [_runs, _backlog, _staleness, _snapshots, _gates]
    )
    groups.append(_dispositions(lake, ladder or RuleSet(semantics_of(lake))))
    figures = tuple(x for part in groups for x in part if x.samples)
    ((since,),) = lake.read_or_empty(RUNS.name).agg(F.unix_micros(F.min("started_at"))).collect()
    first = None if since is None else moment_at(since)
    return Figures(datetime.now(UTC), first, figures)


def _runs(lake: Lake) -> list[LakeMetric]:
    """What routing did, in all and at last."""
    # A restatement would count its messages a second time.
    is_counted = (F.col(c.STATUS) == DONE) & F.col(RESTATES).isNull()
    done = lake.read_or_empty(RUNS.name).where(is_counted)
    counts = ("messages", "outcomes", "rejected", "out_of_order", "seconds")
    engine = F.coalesce("engine", F.lit("spark")).alias("engine")
    sums = (F.sum(x).alias(x) for x in counts)
    by_engine = _rows(done.groupBy(engine).agg(F.count("*").alias("runs"), *sums).orderBy("engine"))
    reasons = done.select(F.explode("by_reason").alias("reason", "n")).groupBy("reason")
    by_reason = _rows(reasons.agg(F.sum("n").alias("n")).orderBy("reason"))
    rejects = lake.read_or_empty(REJECTED_MESSAGES.name).groupBy(F.coalesce(c.ERROR, F.lit("")))
    by_error = rejects.count().collect()
    is_new = not lake.exists(RUNS.name) and lake.exists(MESSAGES.name)

    def of_engine(name: str) -> list[Sample]:
        return [Sample(float(x[name] or 0), {"engine": x["engine"]}) for x in by_engine]

    return [
        _counter("clwl_runs", "Routing runs that completed.", of_engine("runs")),
        _counter("clwl_messages_taken", "Messages that were routed or rejected.",
                 of_engine("messages")),
        _counter("clwl_outcomes", "Outcomes by MQ reason code; 0 = success.",
                 [Sample(float(x["n"]), {"reason": str(x["reason"])}) for x in by_reason]),
        _counter("clwl_outcomes_out_of_order", "Outcomes of messages that arrived out of order.",
                 of_engine("out_of_order")),
        _counter("clwl_run_seconds", "Total duration of runs.", of_engine("seconds"), "seconds"),
        _gauge("clwl_rejected_messages", "Rejected messages, by error.",
               [Sample(float(n), {"error": error}) for error, n in sorted(by_error)]),
        *_last_run(None if is_new else newest_run(lake)),
    ]  # fmt: skip


def _last_run(row: Mapping[str, Any] | None) -> list[LakeMetric]:
    """The newest run."""
    if row is None:
        return []
    named = {"engine": row.get("engine") or "spark"}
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
    is_running = Sample(float(row[c.STATUS] != DONE), named)
    return [
        _gauge(
            "clwl_run_unfinished", "1 if the latest run is running or was killed.", [is_running]
        ),
        *(
            _gauge(name, f"Latest run: {words}", [Sample(float(value), named)], _unit(name))
            for name, (value, words) in gauges.items()
            if value is not None
        ),
    ]


def _dispositions(lake: Lake, ladder: RuleSet) -> list[LakeMetric]:
    """How the most recent messages end. One snapshot keeps a frequent scrape affordable."""
    outcomes = lake.read_or_empty(OUTCOMES.name)
    latest = outcomes.orderBy(F.desc(c.PUT_TIME)).select(c.SNAPSHOT_ID).limit(1).collect()
    if not latest:
        return []
    ends = count_dispositions(lake, ladder, F.col(c.SNAPSHOT_ID) == latest[0][0])
    basis, totals = "expected" if ends.is_expected else "routed", ends.totals
    samples = (
        Sample(totals.get(x, 0.0), {"disposition": x.value, "basis": basis}) for x in Disposition
    )
    words = "Messages under the latest snapshot that has any, by final disposition."
    return [_gauge("clwl_final_dispositions", words, samples)]


def _backlog(lake: Lake) -> list[LakeMetric]:
    """Messages that the next run would take; no sample where that cannot be told."""
    count = count_backlog(lake)
    rows = [] if count is None else [Sample(float(count), {})]
    return [_gauge("clwl_backlog_messages", "Messages waiting to be routed.", rows)]


def _staleness(lake: Lake) -> list[LakeMetric]:
    """Whether `clwl restate` is needed, and from when."""
    since = [Sample(x.since.timestamp(), {}) for x in all_stale_causes(lake)[:1]]
    return [
        _gauge("clwl_restate_needed", "1 if outcomes are stale.", [Sample(float(len(since)), {})]),
        _gauge("clwl_stale_from_timestamp_seconds", "Earliest stale put time.", since, "seconds"),
    ]


def _snapshots(lake: Lake) -> list[LakeMetric]:
    """How many snapshots there are, and since when the newest is in force."""
    catalog = snapshot_catalog(lake)
    counts = Counter(x.status or "UNKNOWN" for x in catalog.ordered)
    valid = [
        Sample(x.valid_from / SECOND, {"snapshot_id": x.snapshot_id}) for x in catalog.pins[-1:]
    ]
    name = "clwl_snapshot_valid_from_timestamp_seconds"
    return [
        _gauge("clwl_snapshots", "Topology snapshots, by status.",
               [Sample(float(n), {"status": x}) for x, n in sorted(counts.items())]),
        _gauge(name, "When the latest valid snapshot took effect.", valid, "seconds"),
    ]  # fmt: skip


def _gates(lake: Lake) -> list[LakeMetric]:
    """What the newest validation of each scope found."""
    results = lake.read_or_empty(GATE_RESULTS.name)
    newest = results.groupBy("scope").agg(F.max("judged_at").alias("judged_at"))
    rows = _rows(
        results.join(newest, ["scope", "judged_at"]).select(
            "scope", "gate", "severity", "verdict", "failing"
        )
    )
    verdicts = Counter((x["scope"], x["verdict"]) for x in rows)
    failing = [
        Sample(float(x["failing"] or 0), {k: x[k] for k in ("scope", "gate", "severity")})
        for x in sorted(rows, key=lambda x: (x["scope"], x["gate"]))
        if x["verdict"] != _PASSED
    ]
    return [
        _gauge("clwl_gates", "Gates in the latest validation, by verdict.",
               [Sample(float(n), {"scope": x, "verdict": y})
                for (x, y), n in sorted(verdicts.items())]),
        _gauge("clwl_gate_failing", "Rows that failed a gate in the latest validation.", failing),
    ]  # fmt: skip


def _counter(name: str, words: str, samples: Iterable[Sample], unit: str = "") -> LakeMetric:
    return LakeMetric(name, words, unit, grows=True, samples=tuple(samples))


def _gauge(name: str, words: str, samples: Iterable[Sample], unit: str = "") -> LakeMetric:
    return LakeMetric(name, words, unit, grows=False, samples=tuple(samples))


def _unit(name: str) -> str:
    """The unit that a name ends with."""
    return next((x for x in ("seconds", "bytes") if name.endswith(f"_{x}")), "")


def _epoch(moment: datetime | None) -> float | None:
    """Seconds since 1970."""
    return None if moment is None else micros(moment) / SECOND


def _rows(frame: DataFrame) -> list[dict[str, Any]]:
    return [row.asDict() for row in frame.collect()]


# MERGED exposing:
# Figures of a lake as Prometheus reads them, and as OpenTelemetry's protocol has them.
#
# Source: Prometheus, "Exposition formats"; OpenTelemetry, "OTLP/JSON", ExportMetricsServiceRequest.


_CUMULATIVE: Final = 2
"""AGGREGATION_TEMPORALITY_CUMULATIVE."""
_UNITS: Final = {"seconds": "s", "bytes": "By"}
Document = dict[str, Any]


class LakeCollector(Collector):
    """Hands Prometheus' client a lake's figures, read anew whenever they are asked for."""

    def __init__(self, read: Callable[[], Figures]) -> None:
        """Take what reads them."""
        self._read = read

    def describe(self) -> list[Metric]:
        """Nothing is known before it is read."""
        return []

    def collect(self) -> Iterator[Metric]:
        """The figures, as they are now."""
        yield from map(_family, self._read().figures)


def registry_of(read: Callable[[], Figures]) -> CollectorRegistry:
    """A registry that has a lake's figures, and none of this process."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(LakeCollector(read))
    return registry


def prometheus_text(figures: Figures) -> str:
    """Figures in Prometheus' text format."""
    return generate_latest(registry_of(lambda: figures)).decode("utf-8")


def otlp(figures: Figures, lake: str) -> Document:
    """Figures as an ExportMetricsServiceRequest in JSON.

    Args:
        figures: the figures.
        lake: where they were read; the resource's attribute `clwl.lake`.
    """
    resource = {"service.name": "clwl", "clwl.lake": lake}
    scope = {"name": "clwl_spark", "version": __version__}
    metrics = [_metric(x, figures) for x in figures.figures]
    return {
        "resourceMetrics": [
            {
                "resource": {"attributes": _attributes(resource)},
                "scopeMetrics": [{"scope": scope, "metrics": metrics}],
            }
        ]
    }


def _family(figure: LakeMetric) -> Metric:
    family_class = CounterMetricFamily if figure.grows else GaugeMetricFamily
    names = list(figure.samples[0].labels)
    family = family_class(figure.name, figure.words, labels=names)
    for sample in figure.samples:
        family.add_metric([sample.labels[x] for x in names], sample.value)
    return family


def _metric(figure: LakeMetric, figures: Figures) -> Document:
    """A figure as a Metric: a sum where it grows, else a gauge."""
    points = [_point(x, figure, figures) for x in figure.samples]
    data: Document = {"gauge": {"dataPoints": points}}
    if figure.grows:
        total = {"aggregationTemporality": _CUMULATIVE, "isMonotonic": True}
        data = {"sum": {**total, "dataPoints": points}}
    # The unit "1" means a ratio to Prometheus, which would append _ratio to the name of a count.
    unit = _UNITS.get(figure.unit, "")
    return {"name": figure.name, "description": figure.words, "unit": unit, **data}


def _point(sample: Sample, figure: LakeMetric, figures: Figures) -> Document:
    point = {
        "timeUnixNano": _nanos(figures.at),
        "asDouble": sample.value,
        "attributes": _attributes(sample.labels),
    }
    if figure.grows and figures.since is not None:
        point["startTimeUnixNano"] = _nanos(figures.since)
    return point


def _attributes(labels: Labels) -> list[Document]:
    return [{"key": key, "value": {"stringValue": value}} for key, value in labels.items()]


def _nanos(moment: datetime) -> str:
    """Nanoseconds since 1970, as the protocol's JSON writes numbers of 64 bits."""
    return str(micros(moment) * 1_000)
