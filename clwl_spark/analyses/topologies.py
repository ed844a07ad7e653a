"""What the API's `Topology` does besides routing: read snapshots, list plans and run the gates."""

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import reduce
from itertools import zip_longest
from typing import TYPE_CHECKING, Final

import pyarrow as pa
import pyarrow.compute as pc
import structlog
import xxhash
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F

from clwl_spark.checks.gates.batch import Batch
from clwl_spark.checks.gates.results import GateVerdict, ValidationReport
from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.rules import BY_NUMBER
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.pipeline.files import Files, check_snapshot_name, read_snapshot_tables
from clwl_spark.routing.links.ahead import list_possible_requests
from clwl_spark.routing.plans.plan_maker import index_requests
from clwl_spark.routing.replan import plan_again, plan_rows, with_members
from clwl_spark.routing.router import Router, Snapshots
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT, WRITABLE
from clwl_spark.snapshots.snapshot import MAX_ROWS_IN_MEMORY
from clwl_spark.snapshots.table_source import MemoryTables, TableSource
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, rows_at_hand, to_arrow
from clwl_spark.spark.materialize import checkpoint, releasing
from clwl_spark.tables import (
    HOP_RESULTS,
    HOPS,
    MESSAGES,
    OUTCOMES,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOTS,
    TABLES,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_QMGR
from clwl_spark.tables.require import check_column_types
from clwl_spark.tables.routing import OUTCOME_RESULTS
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.traffic.dataframes import Frame, checked_frames

if TYPE_CHECKING:
    from clwl_spark.checks.gates.validate import ValidationSettings

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_UNNAMED: Final = "unnamed"
_ROOT: Final = "this topology"
Tables = dict[str, pa.Table | DataFrame]


def read_snapshots(
    spark: SparkSession,
    inputs: Files | Mapping[str, Frame],
    name: str | None,
    valid_from: datetime | None,
    earlier: Snapshots | None,
) -> Snapshots:
    """Read MQ definitions from files or DataFrames into a new in-memory configuration snapshot.

    The result holds the `earlier` snapshots too, followed by the new one.
    """
    empty, tables = MemoryTables(spark, {}, root=_ROOT), Tables()
    if isinstance(inputs, Files):
        parsed, rejects = read_snapshot_tables(inputs, _UNNAMED)
        tables |= parsed
        for x in rejects:
            structlog.get_logger().warning("skipped", file=x.file, line=x.line, why=x.reason)
    else:
        inspection = checked_frames(empty, inputs, _UNNAMED)
        for table, frame in inspection.frames.items():
            rows = rows_at_hand(frame)
            if rows is None and inspection.rows[table] <= MAX_ROWS_IN_MEMORY:
                rows = to_arrow(frame)
            tables[table] = frame if rows is None else rows.cast(empty.arrow_schema(table))
    name = _default_name(tables, valid_from, earlier) if name is None else name
    check_snapshot_name(name)
    head = {
        c.SNAPSHOT_ID: name,
        c.VALID_FROM: valid_from or _EPOCH,
        c.STATUS: SnapshotStatus.VALID.value,
        c.LOADED_AT: datetime.now(UTC),
    }
    tables = {x: _with_snapshot_id(y, name) for x, y in tables.items()}
    tables[SNAPSHOTS.name] = pa.Table.from_pylist([head], empty.arrow_schema(SNAPSHOTS.name))
    if earlier is not None:
        tables = _append_to_earlier(earlier, tables, name, valid_from)
    source = replace(empty, tables=tables)
    return Snapshots(source, snapshot_catalog(source).refs)


def lake_snapshots(lake: TableSource, since: datetime | None) -> Snapshots:
    """Return a lake's valid snapshots, from the one that is in force at `since`."""
    catalog = snapshot_catalog(lake)
    catalog.chosen(None)
    refs, first = catalog.refs, None if since is None else catalog.in_force(to_epoch_micros(since))
    catalog.note_skipped(refs[0].valid_from if since is None else to_epoch_micros(since))
    names = [x.snapshot_id for x in refs]
    return Snapshots(lake, catalog.refs_for(names[names.index(first) if first else 0 :]))


def _default_name(tables: Tables, valid_from: datetime | None, earlier: Snapshots | None) -> str:
    """Name a snapshot by its content, and also by its start if an earlier one has that content."""
    name = _content_hash(tables)
    if valid_from and earlier and any(x.snapshot_id == name for x in earlier.refs):
        return f"{name}-{valid_from.astimezone(UTC):%Y%m%dT%H%M%S.%f}".removesuffix(".000000")
    return name


def _content_hash(tables: Tables) -> str:
    """Hash a snapshot's tables into a default name that does not depend on their source files."""
    digest = xxhash.xxh64()
    for name in (x for x in CONTENT if x in tables):
        rows, columns = tables[name], [x for x in TABLES[name].names if x != c.SOURCE]
        if isinstance(rows, DataFrame):
            digest.update(str(rows.agg(F.bit_xor(F.xxhash64(*columns))).collect()[0][0]).encode())
        elif rows.num_rows:
            cells = (rows[x].cast(pa.string()) for x in columns if not rows[x].type.num_fields)
            lines = pc.binary_join_element_wise(*cells, "\0", null_handling="replace").sort()
            digest.update("\n".join([name, *lines.to_pylist()]).encode())
    return digest.hexdigest()[:12]


def _with_snapshot_id(rows: pa.Table | DataFrame, name: str) -> pa.Table | DataFrame:
    """Set the `snapshot_id` column of an Arrow table or DataFrame to `name`."""
    if isinstance(rows, DataFrame):
        return rows.withColumn(c.SNAPSHOT_ID, F.lit(name))
    at = rows.column_names.index(c.SNAPSHOT_ID)
    return rows.set_column(at, rows.field(at), pa.repeat(name, rows.num_rows))


def _append_to_earlier(
    earlier: Snapshots, tables: Tables, name: str, valid_from: datetime | None
) -> Tables:
    """Return the tables of the earlier snapshots together with those of a later one."""
    source, names = earlier.source, [x.snapshot_id for x in earlier.refs]
    if valid_from is None or to_epoch_micros(valid_from) <= earlier.refs[-1].valid_from:
        last = format_timestamp(from_epoch_micros(earlier.refs[-1].valid_from))
        raise UsageError(f"with `after`, specify a valid_from later than {last}")
    if name in names:
        raise UsageError(f"the earlier topology has a snapshot {name!r}; specify another name")
    both = Tables()
    for table in (*WRITABLE, SNAPSHOTS.name):
        new = tables.get(table, source.arrow_schema(table).empty_table())
        old = source.few_in_memory(table, c.SNAPSHOT_ID, names, MAX_ROWS_IN_MEMORY)
        if table == SNAPSHOTS.name:  # Their rows are whole here, even if a lake stores changes.
            old = source.in_memory(table, c.SNAPSHOT_ID, names)
            at = old.column_names.index(c.CHANGED_TABLES)
            old = old.set_column(at, old.field(at), pa.nulls(old.num_rows, old.field(at).type))
        if old is None or isinstance(new, DataFrame):
            frame = new if isinstance(new, DataFrame) else frame_from_arrow(source.spark, new)
            both[table] = source.read_or_empty(table, c.SNAPSHOT_ID, names).unionByName(frame)
        else:
            both[table] = pa.concat_tables([old, new], promote_options="permissive")
    return both


def snapshot_periods(snapshots: Snapshots) -> DataFrame:
    """Return each snapshot's ID, `valid_from` and `valid_until`, which is null for the newest."""
    starts = [from_epoch_micros(x.valid_from) for x in snapshots.refs]
    rows = zip_longest((x.snapshot_id for x in snapshots.refs), starts, starts[1:])
    schema = f"{c.SNAPSHOT_ID} string, {c.VALID_FROM} timestamp, valid_until timestamp"
    return frame_from_rows(snapshots.source.spark, rows, schema)


def plans_frame(router: Router, outcomes: DataFrame | None) -> DataFrame:
    """Return a DataFrame of how each distinct put's name resolves, as in the table `route_plans`.

    It includes the puts of the routed messages in `outcomes`, if given.
    """
    members = _make_plans(router, outcomes)
    return _with_members(router, plan_rows(router, ROUTE_PLANS.name), members)


def candidates_frame(router: Router, outcomes: DataFrame | None) -> DataFrame:
    """Return the puts' candidate destinations, with the name of the `rule` that eliminated each."""
    members = _make_plans(router, outcomes)
    rows = plan_rows(router, ROUTE_CANDIDATES.name)
    at = pc.index_in(rows[c.ELIMINATED_BY], pa.array([*BY_NUMBER], pa.int32()))
    names = pa.array([x.name for x in BY_NUMBER.values()]).take(at)
    return _with_members(router, rows.append_column("rule", names), members)


def _with_members(router: Router, rows: pa.Table, members: DataFrame | None) -> DataFrame:
    spark = router.snapshots.source.spark
    plans = frame_from_arrow(spark, plan_rows(router, ROUTE_PLANS.name))
    return with_members(frame_from_arrow(spark, rows), plans, members)


def _make_plans(router: Router, outcomes: DataFrame | None) -> DataFrame | None:
    """Make the plans to list, and return the puts that have only the plan of their class."""
    if outcomes is not None:
        return plan_again(router, outcomes).members
    first, members = router.plans(), router.snapshots.members
    if not plan_rows(router, ROUTE_PLANS.name).num_rows:
        possible = list_possible_requests(first.tables, router.refs, {c.OBJECT_TYPE}, (), None)
        router.make_plans(1, index_requests(possible))
    return reduce(DataFrame.union, members) if members else None


def validate_snapshots(
    snapshots: Snapshots, name: str | None, options: "ValidationSettings"
) -> ValidationReport:
    """Run the quality gates on one or all snapshots; return the first failed or the last report."""
    # Great Expectations takes seconds to import.
    from clwl_spark.checks.gates import validate as checks  # noqa: PLC0415

    def run(snapshot_id: str) -> ValidationReport:
        with releasing():
            report = checks.run_snapshot_gates(snapshots.source, snapshot_id, options)
        options.project.publish(report)
        return report

    *earlier, newest = [name] if name is not None else [x.snapshot_id for x in snapshots.refs]
    failure = next((x for x in map(run, earlier) if x.failed or x.broken), None)
    return _log_notes(failure or run(newest), options.gates)


def check_outcomes(
    batch: Batch, latest: Router | None, options: "ValidationSettings"
) -> ValidationReport:
    """Run the quality gates on a batch of outcomes or hops, and return the report.

    Released programs rely on the options of the topology's `latest` routing, so a batch that fails
    is checked again with those.
    """
    from clwl_spark.checks.gates import validate as checks  # noqa: PLC0415

    rows = _typed_results(batch.results)
    if batch.given is not None:
        if batch.given.isStreaming:
            raise UsageError("the messages are a stream; pass a batch, such as its source table")
        check_column_types(dict(batch.given.dtypes), MESSAGES)

    def run(router: Router) -> ValidationReport:
        # The plans are shared, but the topology must not list the check's routing as its own.
        snapshots = replace(router.snapshots, endings={}, members=deque())
        private = replace(router, snapshots=snapshots)
        return checks.run_gates_on_batch(replace(batch, router=private, results=rows), options)

    def failing(report: ValidationReport) -> set[str]:
        return {x.gate for x in report.having(GateVerdict.FAILED)}

    with releasing():
        # The gates read the outcomes several times, and each read would route them again.
        rows = checkpoint(rows)
        report = run(batch.router)
        may_retry = report.failed and latest and latest.options != batch.router.options
        if latest and may_retry and failing(other := run(latest)) < failing(report):
            note = "The options of the latest cw.route were used. Pass them to cw.check too."
            report = replace(other, notes=(*other.notes, note))
    options.project.publish(report)
    return _log_notes(report, options.gates)


def _typed_results(rows: object) -> DataFrame:
    """Give stored outcomes or hops the columns and types that routing returns."""
    if not isinstance(rows, DataFrame) or rows.isStreaming:
        raise UsageError(
            "check() takes a batch of outcomes or hops, as route() returns them. For a stream, "
            "read its sink table"
        )
    dtypes = dict(rows.dtypes)
    table = HOP_RESULTS if AT_QMGR in dtypes else OUTCOME_RESULTS
    check_column_types(dtypes, table)
    if table is HOP_RESULTS and (missing := [x for x in HOP_RESULTS.names if x not in dtypes]):
        raise UsageError(f"the hops have no column {missing[0]!r}; pass what route() returned")
    types = {x.name: x.type for x in table.columns} | dict.fromkeys(
        (c.ERROR, c.ROUTE_SOURCE), "string"
    )
    # The gates read these rows as a lake's tables, which have more columns than routing returns.
    # A column with such a name is the user's. It is kept, since it can tell two tied puts apart.
    reserved = {*OUTCOMES.names, *(HOPS.names if table is HOP_RESULTS else ())} - types.keys()
    rows = rows.toDF(
        *(f"_own_{name}" if name.lower() in reserved else name for name in rows.columns)
    )
    return rows.withColumns(
        {x: (F.col(x) if x in dtypes else F.lit(None)).cast(y) for x, y in types.items()}
    )


def _log_notes(report: ValidationReport, gates: Sequence[object]) -> ValidationReport:
    """Log which quality gates a validation did not evaluate, and return its report unchanged."""
    log = structlog.get_logger()
    for note in report.notes:
        (log.warning if gates else log.info)("gates not evaluated", why=note)
    return report
