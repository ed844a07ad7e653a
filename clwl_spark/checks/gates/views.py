"""The tables and views that gates on a snapshot can query, the same for SQLite and Spark.

`X_as_seen` has a table's rows for every observer, with MQ's defaults in place of nulls. `X` without
a suffix has one row per object: as it is defined, or else as its owner or the first other observer
sees it. The tables from the path engine are computed when a rule first names one.

Source: SEMANTICS S2, P1; CONTRACT, "Topology".
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, Final

import pandas as pd
import pyarrow as pa
from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.dead_ends import all_endings
from clwl_spark.checks.gates.conditions import required_values
from clwl_spark.checks.gates.engines import SqlView
from clwl_spark.checks.gates.suites import PATH_TABLE_COLUMNS, Gates, tables_read_by_gate
from clwl_spark.checks.snapshot import follow_usage, snapshot_findings
from clwl_spark.checks.usage import FlowUsage
from clwl_spark.errors import LakeStateError
from clwl_spark.mq.vocabulary import Bind, ObjectType, PlanKind
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.findings import Finding
from clwl_spark.paths.network import open_network
from clwl_spark.planning import put_authority
from clwl_spark.planning.plans import RuleSet
from clwl_spark.snapshots import applications, losses
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.snapshots.sharing_groups import SharingGroups
from clwl_spark.snapshots.snapshot import MAX_ROWS_IN_MEMORY, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TOPOLOGY_DEFAULTS
from clwl_spark.spark.conf import interpreting
from clwl_spark.spark.frames import frame_from_arrow, frame_from_rows, rows_at_hand, to_arrow
from clwl_spark.spark.parallel import run_parallel
from clwl_spark.store.lake import Lake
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
    SNAPSHOTS,
    TABLES,
    TOPOLOGY,
    Table,
)
from clwl_spark.tables import columns as c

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
    flag = c.LOGICAL_ORDER
    none = lake.few_in_memory(MESSAGES.name, flag, [True], most=0, names=[flag])
    return none is not None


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
    object_qmgr = F.coalesce(c.OBJECT_QMGR, F.lit("")).alias(c.OBJECT_QMGR)
    bind = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)).alias(c.BIND)
    in_group = F.col(c.GROUP_ID).isNotNull().alias(_IN_GROUP)
    key = (c.QMGR, c.OBJECT_NAME, object_qmgr, bind, in_group)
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
            return follow_usage(self.open_paths(), {}) if self.open_paths else ""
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
        usage, names = self._usage, PATH_TABLE_COLUMNS[name].split()
        schema = pa.schema([(x, _TYPES.get(x, pa.string())) for x in names])
        if isinstance(usage, str):
            failure = {"is_harm": True, "disposition": "unknown", "detail": usage}
            return pa.Table.from_pylist([failure] if usage and name == "flows" else [], schema)
        rows = _flow_rows(usage) if name == "flows" else _flow_route_rows(usage)
        if name == "findings":
            rows = (
                (x.kind, x.impact.name.lower(), x.qmgr, x.object, x.summary, x.fix)
                for x in self.findings
            )
        return pa.Table.from_pylist([dict(zip(names, x, strict=True)) for x in rows], schema)


@dataclass(frozen=True, kw_only=True)
class AllSenderTables(PathTables):
    """The flows of a `sample`, and of every other sender that the user's gates can look at."""

    sample: PathTables
    gates: Gates

    @property
    def missing(self) -> str:
        """Why some flows are missing; blank if none is."""
        if self.sample.missing or self._usage is not self.sample._usage:  # noqa: SLF001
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
        if isinstance(usage := self.sample._usage, str):  # noqa: SLF001
            return usage
        wanted = [
            required_values(x) if table == "flows" else {}
            for x in self.gates.user_gates
            for table in {"flows", "flow_routes"}.intersection(tables_read_by_gate(x))
        ]
        chosen: set[tuple[str, ...]] = set()

        def select(kind: str, name: str, qmgr: str, senders: Iterable[str]) -> list[str]:
            if len(chosen) > _MAX_PUTS:
                return []
            gates = [x for x in wanted if name in x.get(c.OBJECT_NAME, [name])]
            found = [x for x in senders if any(x in y.get(c.QMGR, [x]) for y in gates)]
            chosen.update((x, kind, name, qmgr) for x in found)
            return found

        puts = entry_points(usage.network, select=select)
        if len(chosen) > _MAX_PUTS:
            return usage
        return replace(usage, flows={**usage.flows, **usage.paths.flows(puts)})


def _flow_rows(usage: FlowUsage) -> Iterator[tuple[Any, ...]]:
    """Yield a tuple for each put and possible fate of its messages, for the table `flows`."""
    described = {}
    for put, flow in usage.flows.items():
        for x, share in all_endings(flow).items():
            if x not in described:
                where = (x.is_harm, x.disposition.value, x.qmgr, x.queue)
                detail = ": ".join(filter(None, (x.phrase, x.detail)))
                described[x] = (*where, x.reason, x.cause, x.owner, x.object, detail, x.fix)
            yield put.qmgr, put.object_type, put.object_name, put.object_qmgr, share, *described[x]


def _flow_route_rows(usage: FlowUsage) -> Iterator[tuple[Any, ...]]:
    """Yield the rows of the table `flow_routes`: one per candidate route to a cluster queue."""
    columns = (c.CHANNEL_CLUSTER, c.DEST_QMGR, c.CHANNEL, c.IS_LOCAL, c.STATUS, c.ELIMINATED_BY)
    for number, (step, _) in enumerate(usage.steps):
        hop = step.hop
        waiting = {x.wait.channel for x in step.transfers if x.wait}
        choice = (number, hop.place.qmgr, hop.plan[c.RESOLVED_OBJECT])
        for row in hop.candidates if hop.plan[c.KIND] == PlanKind.QUEUE else ():
            yield *choice, *(row[x] for x in columns), row[c.CHANNEL] in waiting


SNAPSHOT_TABLES: Final = (*TOPOLOGY, CLUSTER_SENDERS, *ADMINISTRATION, INGEST_REJECTS)
QUEUE_STATUS_BEFORE: Final = "queue_status_before"
"""The queue status of the previous valid snapshot, which shows whether a depth is falling."""

_SAME_CAPTURE: Final = (c.QMGR, c.QUEUE, c.CURDEPTH, c.SOURCE)
RAW_TABLE_NAME: Final = "{}_raw"


class LazyFrames(Mapping[str, DataFrame]):
    """DataFrames by name, each created on first use, because Spark is slow to open a table."""

    def __init__(self, makers: Mapping[str, Callable[[], DataFrame]]) -> None:
        self.makers = makers
        self._frames: dict[str, DataFrame] = {}

    def __getitem__(self, name: str) -> DataFrame:
        if name not in self._frames:
            self._frames[name] = self.makers[name]()
        return self._frames[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self.makers)

    def __len__(self) -> int:
        return len(self.makers)


@dataclass(frozen=True, slots=True)
class SnapshotRows:
    """A snapshot's tables as DataFrames, and in `arrow` too if they all fit in memory.

    `previous` reads a table of the valid snapshot before it, which is empty if there is none.
    """

    arrow: dict[str, pa.Table]
    spark: Mapping[str, DataFrame]
    paths: PathTables = field(default_factory=PathTables)
    previous: losses.ReadTable | None = None


def read_gate_tables(lake: TableSource, snapshot_id: str, max_rows: int) -> SnapshotRows:
    """Read the tables that a snapshot's quality gates query, into memory if all are small."""

    def stored(name: str) -> DataFrame:
        return lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])

    def frame(name: str) -> DataFrame:
        if name not in unlisted:
            return stored(name)
        rows = pa.Table.from_pylist(unlisted[name], TABLES[name].arrow(TABLES[name].names))
        return stored(name).unionByName(
            frame_from_arrow(lake.spark, rows), allowMissingColumns=True
        )

    names = [x.name for x in SNAPSHOT_TABLES]
    arrow = _read_snapshot_if_small(
        lake, snapshot_id, LazyFrames({x: partial(stored, x) for x in names}), max_rows
    )
    # Gates see every stored row as it is, and also the objects that a member has through its group.
    groups = SharingGroups.of(lake, [snapshot_id])
    unlisted = {x: rows for x in names if (rows := groups.unlisted(x))}
    for name in unlisted.keys() & arrow:
        added = pa.Table.from_pylist(unlisted[name], arrow[name].schema)
        arrow[name] = _sort_rows(pa.concat_tables([arrow[name], added]))
    frames = LazyFrames({x: partial(frame, x) for x in names})
    before = partial(_previous_queue_status, lake, snapshot_id, frames)
    previous = _previous_tables(lake, snapshot_id)
    current = arrow.__getitem__ if arrow else Snapshot.of(lake, snapshot_id).select
    lost = losses.find_losses(previous, current)
    if arrow:
        arrow = with_derived_tables(arrow | {losses.TABLE: lost})
        if arrow[QUEUE_STATUS.name].num_rows:
            arrow[QUEUE_STATUS_BEFORE] = to_arrow(before())
        arrow[ORDERED_WORDS] = _ordered_messages_table(lake)
    puts = partial(_put_authority_frame, lake, frames)
    in_order = partial(count_ordered_messages, lake)
    more = {QUEUE_STATUS_BEFORE: before, put_authority.TABLE: puts, ORDERED_WORDS: in_order}
    more[losses.TABLE] = partial(frame_from_arrow, lake.spark, lost)
    more[applications.TABLE] = partial(_application_findings_frame, lake, frames)

    def open_paths() -> Paths:
        # The path engine holds these rows in the driver's memory.
        if not arrow and any(
            frames[x].count() > MAX_ROWS_IN_MEMORY for x in ("queues", "channel_status")
        ):
            raise LakeStateError(f"the snapshot has a table of over {MAX_ROWS_IN_MEMORY:,} rows")
        return Paths(open_network(lake, snapshot_id), RuleSet(lake_semantics(lake)))

    return SnapshotRows(
        arrow, LazyFrames({**frames.makers, **more}), PathTables(open_paths), previous
    )


def _previous_tables(lake: TableSource, snapshot_id: str) -> losses.ReadTable:
    """Open the last valid snapshot that starts before this one."""
    heads = snapshot_catalog(lake).ordered if lake.exists(SNAPSHOTS.name) else ()
    start = next((head.valid_from for head in heads if head.snapshot_id == snapshot_id), None)
    earlier = None if start is None else snapshot_catalog(lake).in_force(start - 1)
    if earlier is None:
        return lambda name: lake.arrow_schema(name).empty_table()
    return Snapshot.of(lake, earlier).select


def with_derived_tables(tables: Mapping[str, pa.Table]) -> dict[str, pa.Table]:
    """Add the derived tables that quality gates query to a snapshot's Arrow tables.

    Those that need the rest of the lake, such as the previous queue status, are empty.
    """
    return {
        QUEUE_STATUS_BEFORE: tables[QUEUE_STATUS.name].slice(0, 0),
        losses.TABLE: losses.SCHEMA.empty_table(),
        ORDERED_WORDS: ORDERED_SCHEMA.empty_table(),
        put_authority.TABLE: _put_authority_table(tables[AUTHORITIES.name]),
        applications.TABLE: application_findings_table(tables.__getitem__),
        **tables,
    }


def _ordered_messages_table(lake: TableSource) -> pa.Table:
    """Return the counts of messages put with MQPMO_LOGICAL_ORDER as a sorted Arrow table."""
    if has_no_ordered_messages(lake):
        return ORDERED_SCHEMA.empty_table()
    with interpreting(lake.spark):  # one job, because the result is small
        table = to_arrow(count_ordered_messages(lake))
    keys = [(x, "ascending") for x in table.column_names]
    return table.cast(ORDERED_SCHEMA).sort_by(keys)


def _put_authority_table(authorities: pa.Table) -> pa.Table:
    """Return who may put to cluster queues, from the authority records."""
    grants = put_authority.put_permissions(authorities.to_pylist())
    return pa.Table.from_pylist([x._asdict() for x in grants], put_authority.SCHEMA)


def _put_authority_frame(lake: TableSource, frames: Mapping[str, DataFrame]) -> DataFrame:
    """Return who may put to cluster queues as a DataFrame. It is computed on the driver."""
    grants = _put_authority_table(to_arrow(frames[AUTHORITIES.name])).to_pylist()
    return frame_from_rows(lake.spark, [tuple(x.values()) for x in grants], put_authority.DDL)


def application_findings_table(table: Callable[[str], pa.Table]) -> pa.Table:
    """Return an Arrow table of the applications that DISPLAY APSTATUS shows as unbalanced.

    `table` returns one of the snapshot's tables by name.
    """
    findings = []
    if statuses := table(APPLICATION_STATUS.name).to_pylist():
        channels, qmgrs = (table(x.name).to_pylist() for x in (CLUSTER_CHANNELS, QUEUE_MANAGERS))
        findings = applications.find_unbalanced_applications(statuses, channels, qmgrs)
    return pa.Table.from_pylist([x._asdict() for x in findings], applications.SCHEMA)


def _application_findings_frame(lake: TableSource, frames: Mapping[str, DataFrame]) -> DataFrame:
    """Return a DataFrame of the applications that DISPLAY APSTATUS shows as unbalanced."""
    rows = application_findings_table(lambda name: to_arrow(frames[name])).to_pylist()
    return frame_from_rows(lake.spark, [tuple(x.values()) for x in rows], applications.DDL)


def _previous_queue_status(
    lake: TableSource, snapshot_id: str, frames: Mapping[str, DataFrame]
) -> DataFrame:
    """Return the QSTATUS rows of the valid configuration snapshot before this one.

    Rows that this snapshot only inherited from its base are left out.

    Grain: one row per (qmgr, queue).
    """
    heads = snapshot_catalog(lake)
    earlier = heads.fallback_for(heads.whole(snapshot_id))
    rows = lake.read_or_empty(QUEUE_STATUS.name, c.SNAPSHOT_ID, [earlier or ""])
    has_base = any(x[c.BASE] for x in lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id]))
    if not has_base:
        return rows
    same = frames[QUEUE_STATUS.name].select(*_SAME_CAPTURE)
    return rows.join(same, list(_SAME_CAPTURE), "left_anti").select(*QUEUE_STATUS.names)


def _read_snapshot_if_small(
    lake: TableSource, snapshot_id: str, frames: Mapping[str, DataFrame], max_rows: int
) -> dict[str, pa.Table]:
    """Return a snapshot's tables in Arrow; empty if one has more than `max_rows` rows."""
    tables = {x: lake.few_in_memory(x, c.SNAPSHOT_ID, [snapshot_id], max_rows) for x in frames}
    unread = {x: frames[x] for x in frames if tables[x] is None}
    read = collect_if_small(unread, max_rows)
    if unread and not read:
        return {}
    return {**read, **{x: _sort_rows(table) for x, table in tables.items() if table is not None}}


def _sort_rows(table: pa.Table) -> pa.Table:
    """Sort an Arrow table by all columns, so that quality gates report the same rows each time."""
    return table.sort_by([(x, "ascending") for x in table.column_names])


def collect_if_small(frames: Mapping[str, DataFrame], max_rows: int) -> dict[str, pa.Table]:
    """Collect DataFrames as sorted Arrow tables; empty if one has more than `max_rows` rows."""

    def fetched(name: str) -> pa.Table:
        rows = rows_at_hand(frames[name])
        return _sort_rows(to_arrow(frames[name].limit(max_rows + 1)) if rows is None else rows)

    if not frames:
        return {}
    spark = next(iter(frames.values())).sparkSession
    arrow = dict(zip(frames, run_parallel(spark, fetched, frames), strict=True))
    return arrow if all(x.num_rows <= max_rows for x in arrow.values()) else {}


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
    views += [
        SqlView(x, f"SELECT * FROM {RAW_TABLE_NAME.format(x)}")  # noqa: S608  (our names)
        for x in (
            QUEUE_STATUS_BEFORE,
            put_authority.TABLE,
            ORDERED_WORDS,
            applications.TABLE,
            losses.TABLE,
        )
    ]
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
    """Return the SQL for a table's rows with MQ's defaults in place of nulls."""
    defaults = TOPOLOGY_DEFAULTS.get(table.name, {})
    columns = [
        f"COALESCE({x.name}, {_sql_literal(defaults[x.name])}) AS {x.name}"
        if x.name in defaults
        else f"COALESCE(`{x.name}`, '') AS `{x.name}`"
        if x.type == "string" and x.name not in (c.SOURCE, c.QMTYPE)
        else x.name
        for x in table.columns
    ]
    return f"SELECT {', '.join(columns)} FROM {RAW_TABLE_NAME.format(name)}"  # noqa: S608  (our names)


def _select_one_row_per_object(table: Table, name: str) -> str:
    """Return SQL that keeps one row per MQ object, preferring its definition to DISPLAY output."""
    names = [x.name for x in table.columns if x.name not in (c.OBSERVER, c.SNAPSHOT_ID)]
    keys = [x for x in table.keys if x in names]
    columns = ", ".join(names)
    return (
        f"SELECT {columns} FROM (SELECT {columns}, ROW_NUMBER() OVER ("  # noqa: S608
        f"PARTITION BY {', '.join(keys)} ORDER BY CASE WHEN observer = '{DEFAULT_OBSERVER}' THEN 0 "
        f"WHEN observer = qmgr THEN 1 ELSE 2 END, observer) AS rank_of_view "
        f"FROM {name}_as_seen) AS ranked WHERE rank_of_view = 1"
    )


def _sql_literal(value: bool | float | str) -> str:  # noqa: FBT001  (a default's value)
    if isinstance(value, bool):
        return str(value).upper()
    return f"'{value}'" if isinstance(value, str) else str(value)


_WIDTH: Final = 264
"""The longest CONNAME."""
_PLACES: Final = " UNION ALL ".join(f"SELECT {x} AS place" for x in range(10))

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
    x.name: tuple(k for k in (x.keys or x.names) if k != c.SNAPSHOT_ID) for x in TABLES.values()
}
"""The columns that identify a row of each table within a snapshot."""
