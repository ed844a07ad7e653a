"""Run the gates without a lake: on a topology's snapshots, or on a batch that it has routed."""

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import structlog
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.choices.doubtful import doubtful_puts, guessed_failures
from clwl_spark.lakehouse.choices.risks import find_risks
from clwl_spark.lakehouse.counts.dispositions import sum_dispositions
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.ingest.file_gaps import describe_gaps
from clwl_spark.lakehouse.runs.stated_handles import stated_handles
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.batch import FOLLOWED_GATE, Batch
from clwl_spark.lakehouse.validate.gx_project import open_project
from clwl_spark.lakehouse.validate.results import GateScope, GateVerdict, ValidationReport
from clwl_spark.lakehouse.validate.validate import (
    ValidationSettings,
    run_gates_on_batch,
    run_snapshot_gates,
)
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.routing.paths.readings import Extent
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.routing.router import Snapshots
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import HOP_RESULTS, HOPS, MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.require import check_column_types
from clwl_spark.tables.routing import FIRST_HOPS, OUTCOME_RESULTS

_STATE_HANDLES: Final = 'Add a column `bind` or `open_id`, or pass null_open_id="own" or "shared"'
_RECORD_ROUTES: Final = "If MQ has recorded their routes, add the column `recorded_route`"


def gate_settings(
    gates: Sequence[Any], suite_table: str | None, gx_options: Mapping[str, Any]
) -> ValidationSettings:
    project = open_project(gates, **gx_options)
    return ValidationSettings(project.suites, project=project, suite_table=suite_table)


def validate_snapshots(
    snapshots: Snapshots, name: str | None, options: ValidationSettings
) -> ValidationReport:
    """Run the gates on one or all snapshots, and return the first failed or the last report."""
    names = [ref.snapshot_id for ref in snapshots.refs] if name is None else [name]
    source = snapshots.source
    gates = options.load_gates(GateScope.TOPOLOGY, has_lake=isinstance(source, Lake))
    reports = []
    for snapshot_id in names:
        with releasing():
            report = run_snapshot_gates(source, snapshot_id, gates, options)
        options.project.publish(report)
        reports.append(report)
        if not (report.quarantines or report.broken):
            snapshots.checked.add(snapshot_id)
        if report.failed or report.broken:
            break
    _log_unevaluated_gates(reports[-1], options)
    return reports[-1]


def check_outcomes(batch: Batch, options: ValidationSettings) -> ValidationReport:
    """Run the gates on a batch of outcomes or hops, and return the report."""
    results = _typed_results(batch.results)
    if batch.given is not None:
        if batch.given.isStreaming:
            raise UsageError("the messages are a stream; pass a batch, such as its source table")
        check_column_types(dict(batch.given.dtypes), MESSAGES)

    # The plans are shared, but the topology must not list the check's routing as its own.
    snapshots = replace(batch.router.snapshots, endings={}, members=deque())
    router = replace(batch.router, snapshots=snapshots)
    with releasing():
        # The gates read the outcomes several times, and each read would route them again.
        batch = replace(batch, router=router, results=checkpoint(results))
        report = run_gates_on_batch(batch, options)
        # The rows of a batch that fails its gates need not be a draw at all.
        if batch.has_hops and not (report.failed or report.broken):
            report = _with_unknown_choices(report, batch)
        report = replace(report, doubts=(*_gap_doubts(batch), *report.doubts))
    options.project.publish(report)
    _log_unevaluated_gates(report, options)
    return report


def _gap_doubts(batch: Batch) -> tuple[str, ...]:
    source = batch.router.snapshots.source
    heads = {head.snapshot_id: head for head in snapshot_catalog(source).ordered}
    used = {request.snapshot_id for request in batch.replanned.requests.values()}
    captures = set()
    for head in map(heads.__getitem__, used):
        # A snapshot that events have derived has the gaps of the capture that it goes back to.
        origin = head
        while origin.changed_tables is not None and origin.base in heads:
            origin = heads[origin.base]
        captures.add(origin.snapshot_id)
    dumps = batch.router.snapshots.dumps
    gaps = (
        gap for name in sorted(captures) for gap in describe_gaps(source, name, dumps.get(name))
    )
    return tuple(f"{gap}. Correct the files" for gap in gaps)


def _with_unknown_choices(report: ValidationReport, batch: Batch) -> ValidationReport:
    """Add the doubts about choices that were only simulated, and the failures that rest on them."""
    router = batch.router
    stated = router.options.wanted.null_open_id or stated_handles(Lake.of(router.snapshots.source))
    batch = batch.as_routed()
    lake = Lake.of(batch.with_later_plans(batch.with_endings(batch.tables())))
    counts = Counts.of_detail(lake)
    risks = find_risks(counts, lake, router.plans().rule_set, stated)
    if not risks:
        return report
    ends = sum_dispositions(counts, by_put=to_arrow).counts
    failures = [count for count in ends if count.ending.is_harm]
    known = {count.ending for count in ends if count.ending.is_unknown}
    doubts = [
        f"{puts.detail}. {_STATE_HANDLES if puts.is_unstated else _RECORD_ROUTES}"
        for puts in doubtful_puts(risks, failures, known)
    ]
    guessed = sum(failure.messages for failure in guessed_failures(risks, failures))
    return replace(report, doubts=tuple(doubts), guessed_harm=guessed)


def assess_batch(report: ValidationReport) -> Assessment:
    """Return the daily job's verdict on a checked batch: whether its messages arrive."""
    arrivals = report.arrivals
    harmed = arrivals.not_arrived if arrivals else 0
    undelivered = Extent(round(harmed - report.guessed_harm, 6), harmed)
    if arrivals and undelivered.verdict(at_most=0) == Verdict.HARM:
        amount = f"{arrivals.not_arrived:,.0f} of {counted(arrivals.messages, 'message')}"
        verb = plural(round(arrivals.messages), "does", "do")
        return Assessment(Verdict.HARM, f"{amount} {verb} not arrive.")
    if report.failed or report.broken or report.doubts:
        why = report.doubts[0] if report.doubts else "the results did not pass their gates"
        return Assessment(Verdict.UNKNOWN, f"{why}.")
    warnings = {result.gate for result in report.having(GateVerdict.FAILED)}
    if "outcomes.rejected" in warnings:
        return Assessment(Verdict.UNKNOWN, "some puts are invalid, and were not routed.")
    if not (arrivals and arrivals.messages):
        return Assessment(Verdict.UNKNOWN, "no message ends in these results.")
    if arrivals.unknown or FOLLOWED_GATE in warnings:
        return Assessment(Verdict.UNKNOWN, "cannot confirm that all messages arrive.")
    messages = counted(arrivals.messages, "message")
    return Assessment(Verdict.OK, f"none of {messages} fails to arrive.")


def _typed_results(rows: object) -> DataFrame:
    if not isinstance(rows, DataFrame) or rows.isStreaming:
        raise UsageError(
            "check() takes a batch of outcomes or hops, as route() returns them. For a stream, "
            "read its sink table"
        )
    given_types = dict(rows.dtypes)
    has_hops = AT_QMGR in given_types
    table = HOP_RESULTS if has_hops else OUTCOME_RESULTS
    check_column_types(given_types, table)
    missing = other_than(table.names, *given_types)
    if has_hops and missing:
        raise UsageError(f"the hops have no column {missing[0]!r}; pass what route() returned")

    types = {column.name: column.type for column in table.columns}
    types |= {c.ERROR: "string", c.ROUTE_SOURCE: "string"}

    # The gates read these rows as a lake's tables, which have more columns than routing returns.
    # A column with such a name is the user's. It is kept, since it can distinguish two tied puts.
    lake_columns = {*FIRST_HOPS.names, *HOPS.names} if has_hops else set(FIRST_HOPS.names)
    reserved = lake_columns - types.keys()
    names = [f"_own_{name}" if name.lower() in reserved else name for name in rows.columns]

    typed_columns = {}
    for name, column_type in types.items():
        value = F.col(name) if name in given_types else F.lit(None)
        typed_columns[name] = value.cast(column_type)
    return rows.toDF(*names).withColumns(typed_columns)


def _log_unevaluated_gates(report: ValidationReport, options: ValidationSettings) -> None:
    """Log which gates lacked an input. It is a warning only if the user named gates."""
    logger = structlog.get_logger()
    log = logger.warning if options.gates else logger.info
    for note in report.notes:
        log("gates not evaluated", why=note)
