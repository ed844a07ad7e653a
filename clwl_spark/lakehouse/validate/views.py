"""The tables and views that gates on a snapshot can query, the same for SQLite and Spark.

`X_as_seen` has a table's rows for every observer, with MQ's defaults in place of nulls. `X` without
a suffix has one row per object: as it is defined, or else as its owner or the first other observer
sees it. The tables from the path engine are computed when a rule first names one.

Source: SEMANTICS S2, P1; CONTRACT, "Topology".
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial, reduce
from typing import Final

import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.dead_ends import all_endings
from clwl_spark.checks.snapshot import follow_usage, snapshot_findings
from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.checks.usage import FlowUsage
from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.conditions import required_values
from clwl_spark.lakehouse.validate.engines import SqlView
from clwl_spark.lakehouse.validate.scopes import PATH_TABLE_COLUMNS
from clwl_spark.lakehouse.validate.suites import Gates, tables_read_by_gate
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.mq.vocabulary import Bind, ObjectType, PlanKind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.planning import put_authority
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, without_nulls
from clwl_spark.snapshots import applications, losses
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.snapshots.private_source import in_tunable_session
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.snapshot import MAX_ROWS_IN_MEMORY, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TOPOLOGY_DEFAULTS
from clwl_spark.spark.conf import capabilities, interpreting
from clwl_spark.spark.frames import (
    collect_rows,
    frame_from_arrow,
    rows_at_hand,
    to_arrow,
    with_rows,
)
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.tables import (
    ADMINISTRATION,
    APPLICATION_STATUS,
    AUTHORITIES,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    INGEST_REJECTS,
    MESSAGES,
    QUEUE_MANAGERS,
    QUEUE_STATUS,
    TABLES,
    TOPOLOGY,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.published import ANSWERS

ORDERED_WORDS: Final = "ordered_words"
_IN_GROUP: Final = "in_group"
_MESSAGES: Final = "messages"
ORDERED_SCHEMA: Final = pa.schema(
    [
        (c.QMGR, pa.string()),
        (c.OBJECT_NAME, pa.string()),
        (c.OBJECT_QMGR, pa.string()),
        (c.BIND, pa.string()),
        (_IN_GROUP, pa.bool_()),
        (_MESSAGES, pa.int64()),
    ]
)


def has_no_ordered_messages(lake: TableSource) -> bool:
    """Return True if it is certain, without a Spark job, that no put used MQPMO_LOGICAL_ORDER."""
    if Lake.of(lake).is_known_null(MESSAGES.name, c.LOGICAL_ORDER):
        return True
    if not lake.is_local:
        return not lake.exists(MESSAGES.name)
    return lake.is_known_without(MESSAGES.name, c.LOGICAL_ORDER, [True])


def count_ordered_messages(lake: TableSource) -> DataFrame:
    """Count the messages put to queues in logical order, by sender, object, bind and grouping.

    Only bound messages, or groups of them, are sure to arrive in order.
    Source: IBM's page on transmission queues, and Hughson's deck.
    """
    if Lake.of(lake).is_known_null(MESSAGES.name, c.LOGICAL_ORDER):
        return frame_from_arrow(lake.spark, ORDERED_SCHEMA.empty_table())
    messages = lake.read_or_empty(MESSAGES.name)
    is_topic = F.coalesce(c.OBJECT_TYPE, F.lit("")) == ObjectType.TOPIC.value
    # A filter on the bare column lets Parquet's statistics skip row groups without such messages.
    ordered = messages.where(F.col(c.LOGICAL_ORDER) & ~is_topic)
    bind = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)).alias(c.BIND)
    in_group = F.col(c.GROUP_ID).isNotNull().alias(_IN_GROUP)
    key = (c.QMGR, c.OBJECT_NAME, blank_if_null(c.OBJECT_QMGR), bind, in_group)
    return ordered.groupBy(*key).agg(F.count("*").alias(_MESSAGES))


_INVALID_VALUE_ERRORS: Final = (ArithmeticError, LookupError, TypeError, ValueError)
_TYPES: Final = {
    "share": pa.float64(),
    **dict.fromkeys(("hop", "reason", "eliminated_by"), pa.int64()),
    **dict.fromkeys(("is_harm", "is_local", "waits"), pa.bool_()),
}
_MAX_PUTS: Final = 100_000


@dataclass(frozen=True)
class PathTables:
    """The flows of a snapshot as tables. Without `open_paths`, they are empty.

    Similar senders are represented by one of them, which is enough to find every fault.
    """

    open_paths: Callable[[], Paths] | None = None
    standbys: Standbys = NO_STANDBYS

    @property
    def missing(self) -> str:
        """Why some flows are missing; blank if none is."""
        return self._usage if isinstance(self._usage, str) else ""

    @cached_property
    def _usage(self) -> FlowUsage | str:
        """The traced paths of sample puts to every queue and topic; a string if tracing failed.

        The string is the error, or is empty if there is no configuration to trace.
        """
        try:
            if self.open_paths is None:
                return ""
            return follow_usage(self.open_paths(), {}, standbys=self.standbys)
        except (LakeStateError, PySparkException, *_INVALID_VALUE_ERRORS) as error:
            # Gates must also run on invalid rows, such as CLWLWGHT(0), which the engine cannot use.
            return f"no gate could check paths: {error!r}"

    @cached_property
    def findings(self) -> list[Finding]:
        """The delivery problems that `clwl diagnose` finds in the configuration by itself."""
        return [] if isinstance(self._usage, str) else snapshot_findings(self._usage)

    @property
    def is_computed(self) -> bool:
        """Whether message paths have been traced yet, which happens when a gate needs them."""
        return "_usage" in vars(self)

    def table(self, name: str) -> pa.Table:
        """Return traced message paths as the Arrow table `flows`, `flow_routes` or `findings`."""
        columns = PATH_TABLE_COLUMNS[name].split()
        schema = pa.schema([(column, _TYPES.get(column, pa.string())) for column in columns])
        return pa.Table.from_pylist(list(self._rows(name)), schema)

    def _rows(self, name: str) -> Iterable[Row]:
        usage = self._usage
        if isinstance(usage, str):
            # A failure becomes a harmful flow, so that the gates on flows do not pass.
            failure = {"is_harm": True, "disposition": "unknown", "detail": usage}
            return [failure] if usage and name == "flows" else []
        if name == "findings":
            return [
                {
                    "kind": finding.kind,
                    "impact": finding.impact.name.lower(),
                    "qmgr": finding.qmgr,
                    "object": finding.object,
                    "detail": finding.summary,
                    "fix": finding.fix,
                }
                for finding in self.findings
            ]
        return _flow_rows(usage) if name == "flows" else _flow_route_rows(usage)


@dataclass(frozen=True, kw_only=True)
class AllSenderTables(PathTables):
    """The flows of a `sample`, and of every other sender that the user's gates can look at."""

    sample: PathTables
    gates: Gates

    @property
    def missing(self) -> str:
        """Why some flows are missing; blank if none is."""
        has_all_senders = self._usage is not self.sample._usage  # noqa: SLF001
        if self.sample.missing or has_all_senders:
            return self.sample.missing
        return (
            f"there are over {_MAX_PUTS:,} flows, so only one of each kind of sender was checked. "
            "Select by qmgr or object_name in each gate on flows"
        )

    @cached_property
    def findings(self) -> list[Finding]:
        """The sample's findings, to which similar senders add nothing."""
        return self.sample.findings

    @cached_property
    def _usage(self) -> FlowUsage | str:
        """The sample's paths with those of the other senders; only the sample's if too many."""
        sample = self.sample._usage  # noqa: SLF001
        if isinstance(sample, str):
            return sample
        filters = self._flow_filters()
        selected_puts: set[tuple[str, ...]] = set()

        def select_senders(kind: str, name: str, qmgr: str, senders: Iterable[str]) -> list[str]:
            if len(selected_puts) > _MAX_PUTS:
                return []
            for_object = [wanted for wanted in filters if _allows(wanted, c.OBJECT_NAME, name)]
            selected = [
                sender
                for sender in senders
                if any(_allows(wanted, c.QMGR, sender) for wanted in for_object)
            ]
            selected_puts.update((sender, kind, name, qmgr) for sender in selected)
            return selected

        puts = entry_points(sample.network, select=select_senders)
        if len(selected_puts) > _MAX_PUTS:
            return sample
        return replace(sample, flows={**sample.flows, **sample.paths.flows(puts)})

    def _flow_filters(self) -> list[dict[str, tuple[str, ...]]]:
        filters = []
        for gate in self.gates.user_gates:
            tables = tables_read_by_gate(gate)
            if "flows" in tables:
                filters.append(required_values(gate))
            if "flow_routes" in tables:  # Its rows are about hops, which any put can lead to.
                filters.append({})
        return filters


def _allows(required: Mapping[str, tuple[str, ...]], column: str, value: str) -> bool:
    return column not in required or value in required[column]


def _flow_rows(usage: FlowUsage) -> Iterator[Row]:
    """Yield the rows of the table `flows`: one per put and possible ending of its messages."""
    columns_by_ending: dict[object, Row] = {}  # Many puts have the same endings.
    for put, flow in usage.flows.items():
        for ending, share in all_endings(flow).items():
            if ending not in columns_by_ending:
                columns_by_ending[ending] = {
                    "is_harm": ending.is_harm,
                    "disposition": ending.disposition.value,
                    "end_qmgr": ending.qmgr,
                    "end_queue": ending.queue,
                    "reason": ending.reason,
                    "cause": ending.cause,
                    "owner": ending.owner,
                    "object": ending.object,
                    "detail": ": ".join(text for text in (ending.phrase, ending.detail) if text),
                    "fix": ending.fix,
                }
            yield {**put.to_json(), "share": share, **columns_by_ending[ending]}


def _flow_route_rows(usage: FlowUsage) -> Iterator[Row]:
    """Yield the rows of the table `flow_routes`: one per candidate route to a cluster queue."""
    for number, (flow_hop, _) in enumerate(usage.flow_hops):
        hop = flow_hop.hop
        if hop.plan[c.KIND] != PlanKind.QUEUE:
            continue
        waiting_channels = {
            transfer.wait.channel for transfer in flow_hop.transfers if transfer.wait
        }
        for candidate in hop.candidates:
            yield {
                "hop": number,
                "qmgr": hop.place.qmgr,
                "queue": hop.plan[c.RESOLVED_OBJECT],
                "cluster": candidate[c.CHANNEL_CLUSTER],
                "dest_qmgr": candidate[c.DEST_QMGR],
                "channel": candidate[c.CHANNEL],
                "is_local": candidate[c.IS_LOCAL],
                "status": candidate[c.STATUS],
                "eliminated_by": candidate[c.ELIMINATED_BY],
                "waits": candidate[c.CHANNEL] in waiting_channels,
            }


SNAPSHOT_TABLES: Final = (*TOPOLOGY, CLUSTER_SENDERS, *ADMINISTRATION, INGEST_REJECTS)
QUEUE_STATUS_BEFORE: Final = "queue_status_before"
"""The queue status of the previous valid snapshot, which shows whether a depth is falling."""

_SAME_CAPTURE: Final = (c.QMGR, c.QUEUE, c.CURDEPTH, c.SOURCE)
RAW_TABLE_NAME: Final = "{}_raw"


class LazyFrames(Mapping[str, DataFrame]):
    """DataFrames by name, each created on first use, because Spark is slow to open a table."""

    def __init__(self, factories: Mapping[str, Callable[[], DataFrame]]) -> None:
        self.factories = factories
        self._frames: dict[str, DataFrame] = {}

    def __getitem__(self, name: str) -> DataFrame:
        if name not in self._frames:
            self._frames[name] = self.factories[name]()
        return self._frames[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self.factories)

    def __len__(self) -> int:
        return len(self.factories)


@dataclass(frozen=True, slots=True)
class SnapshotRows:
    """A snapshot's tables as DataFrames, and in `arrow` too if they all fit in memory.

    `previous` reads a table of the valid snapshot before it, which is empty if there is none.
    """

    arrow: dict[str, pa.Table]
    spark: Mapping[str, DataFrame]
    paths: PathTables = field(default_factory=PathTables)
    previous: losses.ReadTable | None = None


_ROWS_TOGETHER: Final = 100_000
"""A summary with more rows is collected by itself, because each row of a union is wide."""


def read_gate_tables(
    lake: TableSource,
    snapshot_id: str,
    max_rows: int,
    standbys: Standbys = NO_STANDBYS,
    ordered: Callable[[], pa.Table] | None = None,
    *,
    is_repeat: bool = False,
) -> SnapshotRows:
    """Read the tables that a snapshot's quality gates query, into memory if all are small.

    `ordered` lets several snapshots share one `ordered_messages_table`. With `is_repeat`, the rows
    are those of a later capture that equals the snapshot, which is then also the previous one.
    """
    arrow, frames = _read_snapshot_tables(lake, snapshot_id, max_rows)
    read_previous = _previous_tables(lake, snapshot_id, is_repeat=is_repeat)
    read_current = arrow.__getitem__ if arrow else Snapshot.of(lake, snapshot_id).select
    lost = losses.find_losses(read_previous, read_current)

    def on_driver(derive: Callable[[losses.ReadTable], pa.Table]) -> DataFrame:
        return frame_from_arrow(lake.spark, derive(lambda name: to_arrow(frames[name])))

    derived = {
        QUEUE_STATUS_BEFORE: partial(
            _previous_queue_status, lake, snapshot_id, frames, is_repeat=is_repeat
        ),
        put_authority.TABLE: partial(on_driver, _put_authority_table),
        ORDERED_WORDS: partial(count_ordered_messages, lake),
        losses.TABLE: partial(frame_from_arrow, lake.spark, lost),
        applications.TABLE: partial(on_driver, _application_findings_table),
    }
    if arrow:
        arrow = with_derived_tables(arrow | {losses.TABLE: lost})
        if arrow[QUEUE_STATUS.name].num_rows:
            arrow[QUEUE_STATUS_BEFORE] = collect_rows(derived[QUEUE_STATUS_BEFORE]())
        arrow[ORDERED_WORDS] = ordered() if ordered else ordered_messages_table(lake)

    def open_paths() -> Paths:
        # The path engine holds these rows in the driver's memory.
        largest = ("queues", "channel_status")
        if not arrow and any(frames[name].count() > MAX_ROWS_IN_MEMORY for name in largest):
            raise LakeStateError(f"the snapshot has a table of over {MAX_ROWS_IN_MEMORY:,} rows")
        is_small = arrow and all(len(table) <= MAX_ROWS_IN_MEMORY for table in arrow.values())
        source = in_tunable_session(lake) if is_small else lake
        return Paths(open_network(source, snapshot_id), RuleSet(lake_semantics(lake)))

    all_frames = LazyFrames({**frames.factories, **derived})
    return SnapshotRows(arrow, all_frames, PathTables(open_paths, standbys), read_previous)


def _read_snapshot_tables(
    lake: TableSource, snapshot_id: str, max_rows: int
) -> tuple[dict[str, pa.Table], LazyFrames]:
    """Return a snapshot's own tables in Arrow, if all are small, and as DataFrames.

    Gates see every stored row as it is, and also the objects that a queue manager has through its
    queue sharing group.
    """

    def read_stored(name: str) -> DataFrame:
        return lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])

    names = [table.name for table in SNAPSHOT_TABLES]
    stored = LazyFrames({name: partial(read_stored, name) for name in names})
    arrow = _read_snapshot_if_small(lake, snapshot_id, stored, max_rows)

    groups = SharingGroups.of(lake, [snapshot_id])
    group_rows = {name: groups.unlisted(name) for name in names}
    for name, rows in group_rows.items():
        if rows and name in arrow:
            added = pa.Table.from_pylist(rows, arrow[name].schema)
            arrow[name] = _sort_rows(pa.concat_tables([arrow[name], added]))

    def read_with_group_rows(name: str) -> DataFrame:
        if not group_rows[name]:
            return read_stored(name)
        table = TABLES[name]
        rows = pa.Table.from_pylist(group_rows[name], table.arrow(table.names))
        added = frame_from_arrow(lake.spark, rows)
        return read_stored(name).unionByName(added, allowMissingColumns=True)

    return arrow, LazyFrames({name: partial(read_with_group_rows, name) for name in names})


def _previous_tables(lake: TableSource, snapshot_id: str, *, is_repeat: bool) -> losses.ReadTable:
    if is_repeat:
        return Snapshot.of(lake, snapshot_id).select
    catalog = snapshot_catalog(lake, or_empty=True)
    starts = {head.snapshot_id: head.valid_from for head in catalog.ordered}
    start = starts.get(snapshot_id)
    earlier = None if start is None else catalog.in_force(start - 1)
    if earlier is None:
        return lambda name: lake.declared_schema(name).empty_table()
    return Snapshot.of(lake, earlier).select


def with_derived_tables(tables: Mapping[str, pa.Table]) -> dict[str, pa.Table]:
    """Add the derived tables that quality gates query to a snapshot's Arrow tables.

    Those that need the rest of the lake, such as the previous queue status, are empty.
    """
    return {
        QUEUE_STATUS_BEFORE: tables[QUEUE_STATUS.name].slice(0, 0),
        losses.TABLE: losses.SCHEMA.empty_table(),
        ORDERED_WORDS: ORDERED_SCHEMA.empty_table(),
        put_authority.TABLE: _put_authority_table(tables.__getitem__),
        applications.TABLE: _application_findings_table(tables.__getitem__),
        **tables,
    }


def ordered_messages_table(lake: TableSource) -> pa.Table:
    """Return the counts of messages put with MQPMO_LOGICAL_ORDER as a sorted Arrow table."""
    if has_no_ordered_messages(lake):
        return ORDERED_SCHEMA.empty_table()
    with interpreting(lake.spark):  # one job, because the result is small
        table = to_arrow(count_ordered_messages(lake))
    return _sort_rows(table.cast(ORDERED_SCHEMA))


def _put_authority_table(table: losses.ReadTable) -> pa.Table:
    grants = put_authority.put_permissions(table(AUTHORITIES.name).to_pylist())
    return pa.Table.from_pylist([grant._asdict() for grant in grants], put_authority.SCHEMA)


def _application_findings_table(table: losses.ReadTable) -> pa.Table:
    findings = []
    statuses = table(APPLICATION_STATUS.name).to_pylist()
    if statuses:
        channels = table(CLUSTER_CHANNELS.name).to_pylist()
        qmgrs = table(QUEUE_MANAGERS.name).to_pylist()
        findings = applications.find_unbalanced_applications(statuses, channels, qmgrs)
    return pa.Table.from_pylist([finding._asdict() for finding in findings], applications.SCHEMA)


def _previous_queue_status(
    lake: TableSource, snapshot_id: str, frames: Mapping[str, DataFrame], *, is_repeat: bool
) -> DataFrame:
    """Return the QSTATUS rows of the valid configuration snapshot before this one.

    Rows that this snapshot only inherited from its base are left out.

    Grain: one row per (qmgr, queue).
    """
    catalog = snapshot_catalog(lake)
    head = catalog.whole(snapshot_id)
    earlier = snapshot_id if is_repeat else catalog.fallback_for(head)
    rows = lake.read_or_empty(QUEUE_STATUS.name, c.SNAPSHOT_ID, [earlier or ""])
    if not head.base:
        return rows
    current = frames[QUEUE_STATUS.name].select(*_SAME_CAPTURE)
    return rows.join(current, list(_SAME_CAPTURE), "left_anti").select(*QUEUE_STATUS.names)


def _read_snapshot_if_small(
    lake: TableSource, snapshot_id: str, frames: Mapping[str, DataFrame], max_rows: int
) -> dict[str, pa.Table]:
    """Return a snapshot's tables in Arrow; empty if one has more than `max_rows` rows."""
    # Reading a table's files directly saves a Spark job, but is not always possible.
    read_directly = without_nulls(
        {name: lake.few_in_memory(name, c.SNAPSHOT_ID, [snapshot_id], max_rows) for name in frames}
    )
    remaining = {name: frames[name] for name in frames if name not in read_directly}
    collected = collect_if_small(remaining, max_rows)
    if remaining and not collected:
        return {}
    return collected | {name: _sort_rows(table) for name, table in read_directly.items()}


def _sort_rows(table: pa.Table) -> pa.Table:
    """Sort an Arrow table by all columns, so that quality gates report the same rows each time."""
    return table.sort_by([(name, "ascending") for name in table.column_names])


def collect_if_small(frames: Mapping[str, DataFrame], max_rows: int) -> dict[str, pa.Table]:
    """Collect DataFrames as sorted Arrow tables; empty if one has more than `max_rows` rows."""

    def collect(name: str) -> pa.Table:
        return _sort_rows(collect_rows(frames[name], max_rows + 1))

    if not frames:
        return {}
    spark = next(iter(frames.values())).sparkSession
    tables = dict(zip(frames, run_parallel(spark, collect, frames), strict=True))
    return tables if all(table.num_rows <= max_rows for table in tables.values()) else {}


def fetch_together(frames: Mapping[str, DataFrame]) -> dict[str, DataFrame]:
    """Return frames of few columns with their rows at hand, if one Spark job can fetch them all."""
    columns = {
        name: [f"{name}__{column}" for column in frame.columns]
        for name, frame in frames.items()
        if rows_at_hand(frame) is None and capabilities(frame.sparkSession).runs_jobs
    }
    known = dict(frames)
    if not columns:
        return known
    # Each frame has columns of its own in the union, which are null in the rows of the others.
    parts = (
        frames[name].toDF(*renamed).limit(_ROWS_TOGETHER).withColumn("part", F.lit(name))
        for name, renamed in columns.items()
    )
    rows = to_arrow(reduce(lambda one, other: one.unionByName(other, True), parts))
    for name, renamed in columns.items():
        own_rows = rows.select(renamed).filter(pc.equal(rows["part"], name))
        if own_rows.num_rows < _ROWS_TOGETHER:
            copy = frames[name].select("*")
            known[name] = with_rows(copy, own_rows.rename_columns(copy.columns))
    return known


def blank_if_null(name: str) -> Column:
    """Return a text column under its own name, with an empty string in place of null."""
    return F.coalesce(F.col(name), F.lit("")).alias(name)


def to_nullable_pandas(table: pa.Table) -> pd.DataFrame:
    """Convert an Arrow table to pandas, keeping integers with nulls as integers."""
    numbers = {pa.int32(): pd.Int32Dtype(), pa.int64(): pd.Int64Dtype()}
    frame: pd.DataFrame = table.to_pandas(types_mapper=numbers.get)
    return frame


def snapshot_views() -> list[SqlView]:
    """Return the SQL views that quality gates on a snapshot can query, in dependency order."""
    views = [view for table in SNAPSHOT_TABLES for view in table_views(table)]
    computed = (
        QUEUE_STATUS_BEFORE,
        put_authority.TABLE,
        ORDERED_WORDS,
        applications.TABLE,
        losses.TABLE,
    )
    for name in computed:
        query = f"SELECT * FROM {RAW_TABLE_NAME.format(name)}"  # noqa: S608  (our names)
        views.append(SqlView(name, query))
    return [*views, *_DERIVED]


def table_views(table: Table, name: str = "") -> list[SqlView]:
    """Return the views of a table's raw rows, under its own name or another."""
    name = name or table.name
    with_defaults = _select_with_defaults(table, name)
    if not {c.OBSERVER, c.QMGR} <= set(table.names):
        return [SqlView(name, with_defaults)]
    return [
        SqlView(f"{name}_as_seen", with_defaults),
        SqlView(name, _select_one_row_per_object(table, name)),
    ]


def _select_with_defaults(table: Table, name: str) -> str:
    defaults = TOPOLOGY_DEFAULTS.get(table.name, {})
    expressions = []
    for column in table.columns:
        if column.name in defaults:
            value = defaults[column.name]
            default = f"'{value}'" if isinstance(value, str) else str(value).upper()
            expressions.append(f"COALESCE({column.name}, {default}) AS {column.name}")
        elif column.type == "string" and column.name not in (c.SOURCE, c.QMTYPE):
            expressions.append(f"COALESCE(`{column.name}`, '') AS `{column.name}`")
        else:
            expressions.append(column.name)
    return f"SELECT {', '.join(expressions)} FROM {RAW_TABLE_NAME.format(name)}"  # noqa: S608


def _select_one_row_per_object(table: Table, name: str) -> str:
    names = other_than(table.names, c.OBSERVER, c.SNAPSHOT_ID)
    keys = among(table.keys, names)
    columns = ", ".join(names)
    return (
        f"SELECT {columns} FROM (SELECT {columns}, ROW_NUMBER() OVER ("  # noqa: S608
        f"PARTITION BY {', '.join(keys)} ORDER BY CASE WHEN observer = '{DEFAULT_OBSERVER}' THEN 0 "
        f"WHEN observer = qmgr THEN 1 ELSE 2 END, observer) AS rank_of_view "
        f"FROM {name}_as_seen) AS ranked WHERE rank_of_view = 1"
    )


_WIDTH: Final = 264
"""The longest CONNAME."""
_PLACES: Final = " UNION ALL ".join(f"SELECT {place} AS place" for place in range(10))

_DERIVED: Final = (
    SqlView(
        "members",
        "SELECT DISTINCT cluster, qmgr FROM cluster_channels WHERE cluster <> ''",
    ),
    SqlView(
        "repositories",
        "SELECT DISTINCT cluster, qmgr FROM cluster_channels WHERE qmtype = 'REPOS'",
    ),
    SqlView(
        # A cluster is uniform if a member's qm.ini or an application's status names it.
        "uniform_members",
        "SELECT cluster, qmgr FROM members WHERE cluster IN (SELECT uniform_cluster FROM "
        "queue_managers_as_seen UNION SELECT uniform_cluster FROM application_status)",
    ),
    SqlView(
        # Queue managers that define themselves as members of a cluster, but are missing from a
        # full repository's complete view.
        "unseen_members",
        "SELECT r.qmgr AS observer, m.qmgr, m.cluster FROM repositories r "
        "JOIN views w ON w.observer = r.qmgr AND w.`table` = 'cluster_channels' AND w.whole "
        "JOIN (SELECT DISTINCT cluster, qmgr FROM cluster_channels_as_seen "
        "WHERE observer IN ('*', qmgr) AND cluster <> '') m "
        "ON m.cluster = r.cluster AND m.qmgr <> r.qmgr "
        "LEFT JOIN (SELECT DISTINCT s.observer, s.cluster, s.qmgr FROM cluster_channels_as_seen s "
        "JOIN repositories f ON f.qmgr = s.observer AND f.cluster = s.cluster) k "
        "ON k.observer = r.qmgr AND k.qmgr = m.qmgr AND k.cluster = m.cluster "
        "WHERE k.qmgr IS NULL",
    ),
    SqlView(
        # Queue managers whose channel definitions were ingested, if the snapshot has any manual
        # CLUSSDR. Only for these does a missing channel mean that it does not exist.
        "defined",
        "SELECT DISTINCT qmgr FROM queue_managers_as_seen WHERE observer = '*' "  # noqa: S608
        "AND EXISTS (SELECT 1 FROM cluster_senders) AND qmgr IN (SELECT qmgr FROM cluster_senders "
        "UNION SELECT qmgr FROM cluster_channels_as_seen "
        f"WHERE observer = '*' AND COALESCE(source, '') NOT LIKE '%{SHOWS_IT}')",
    ),
    SqlView(
        # Instances of cluster queues with each channel that leads there, one row per channel.
        "instances",
        "SELECT q.queue, q.cluster, q.qmgr, q.qtype, q.put_enabled, q.clwlrank AS queue_rank, "
        "q.clwlprty AS queue_prty, q.clwluseq, q.defbind, k.channel, "
        "k.clwlrank AS channel_rank, k.clwlprty AS channel_prty, k.clwlwght, k.netprty "
        "FROM queues q JOIN cluster_channels k ON k.qmgr = q.qmgr AND k.cluster = q.cluster "
        "WHERE q.cluster <> '' AND NOT (q.qtype = 'QREMOTE' AND q.rname = '')",
    ),
    SqlView(
        # The first ten addresses of each CONNAME; without a port it is 1414, and case does not
        # count. SQLite cannot split, so each comma is padded to put addresses at fixed offsets.
        "addresses",
        "SELECT DISTINCT conname, address FROM (SELECT conname, TRIM(SUBSTR(REPLACE("  # noqa: S608
        f"REPLACE(REPLACE(LOWER(conname), ' ', ''), '(1414)', ''), ',', '{' ' * _WIDTH}'), "
        f"place * {_WIDTH} + 1, {_WIDTH})) AS address FROM (SELECT conname FROM cluster_channels "
        f"UNION SELECT conname FROM cluster_senders) k CROSS JOIN ({_PLACES}) p) a "
        "WHERE address <> ''",
    ),
)
SNAPSHOT_INDEXES: Final = {
    "queue_managers": ("qmgr",),
    "cluster_channels": ("channel, cluster", "qmgr, cluster"),
    "channel_status": ("channel, remote_qmgr", "qmgr"),
    "queues": ("queue", "qmgr, queue"),
    "queues_raw": ("qmgr, queue",),
    "cluster_channels_raw": ("qmgr, channel",),
    "topics": ("qmgr, topic",),
    "cluster_senders": ("qmgr, cluster",),
    "queue_status": ("queue", "qmgr, queue"),
    QUEUE_STATUS_BEFORE: ("qmgr, queue",),
    "message_channels": ("qmgr, xmitq",),
    "actions": ("action",),
    put_authority.TABLE: ("qmgr, entity",),
    ORDERED_WORDS: ("object_name",),
    "members": ("cluster, qmgr", "qmgr, cluster"),
    "instances": ("queue, cluster",),
    "addresses": ("conname, address",),
}
"""The columns that rules join on. Without them, SQLite would build an index for each row."""
TABLE_KEYS: Final = {
    table.name: tuple(other_than(table.keys or table.names, c.SNAPSHOT_ID))
    for table in TABLES.values()
    if table not in ANSWERS
}
"""The columns that identify a row of each table within a snapshot. Sums of messages have none."""
