"""The tables and views that gates on a snapshot can query."""

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any, Final

import pandas as pd
import pyarrow as pa
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.checks.dead_ends import all_endings
from clwl_spark.checks.findings import Finding
from clwl_spark.checks.gates.engines import SqlView
from clwl_spark.checks.snapshot import snapshot_findings, usage_of
from clwl_spark.checks.usage import Usage
from clwl_spark.errors import LakeStateError
from clwl_spark.mq.vocabulary import Bind, ObjectType, PlanKind
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.network import network_of
from clwl_spark.planning import put_authority
from clwl_spark.planning.plans import RuleSet
from clwl_spark.snapshots import applications
from clwl_spark.snapshots.catalog import semantics_of, snapshot_catalog
from clwl_spark.snapshots.default_view import SHOWS_IT
from clwl_spark.snapshots.snapshot import MOST_HELD
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import DEFAULTS, EVERYBODY
from clwl_spark.spark.conf import interpreting
from clwl_spark.spark.frames import frame_from_rows, to_arrow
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

# MERGED logical_order:
# Messages that were put in logical order, counted: what rules on order look at.
#
# Source: IBM's page on transmission queues and Hughson's deck: only bound messages, or groups of
# them, are sure to arrive in order.


TABLE: Final = "ordered_words"
_IN_GROUP: Final = "in_group"
_MESSAGES: Final = "messages"
SCHEMA: Final = pa.schema(
    [
        (c.QMGR, pa.string()),
        (c.OBJECT_NAME, pa.string()),
        (c.OBJECT_QMGR, pa.string()),
        (c.BIND, pa.string()),
        (_IN_GROUP, pa.bool_()),
        (_MESSAGES, pa.int64()),
    ]
)
DDL: Final = (
    "qmgr string, object_name string, object_qmgr string, bind string, in_group boolean, "
    "messages bigint"
)


def has_none(lake: TableSource) -> bool:
    """Whether it is certain without a query that no message was put in logical order."""
    if not lake.is_local:
        return not lake.exists(MESSAGES.name)
    flag = c.LOGICAL_ORDER
    none = lake.few_in_memory(MESSAGES.name, flag, [True], most=0, names=[flag])
    return none is not None


def ordered_words(lake: TableSource) -> DataFrame:
    """Messages that were put to queues in logical order.

    Grain: one row per queue manager, object and its queue manager, bind, and whether they are in
    groups.
    """
    messages = lake.read_or_empty(MESSAGES.name)
    is_topic = F.coalesce(c.OBJECT_TYPE, F.lit("")) == ObjectType.TOPIC.value
    # The bare column: by Parquet's statistics, row groups without such a message are not read.
    ordered = messages.where(F.col(c.LOGICAL_ORDER) & ~is_topic)
    object_qmgr = F.coalesce(c.OBJECT_QMGR, F.lit("")).alias(c.OBJECT_QMGR)
    bind = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value)).alias(c.BIND)
    in_group = F.col(c.GROUP_ID).isNotNull().alias(_IN_GROUP)
    key = (c.QMGR, c.OBJECT_NAME, object_qmgr, bind, in_group)
    return ordered.groupBy(*key).agg(F.count("*").alias(_MESSAGES))


# MERGED path_tables:
# The tables that gates get from the path engine. They are computed when a rule first names one.


_TYPES: Final = {
    "share": pa.float64(),
    **dict.fromkeys(("hop", "reason", "eliminated_by"), pa.int64()),
    **dict.fromkeys(("is_harm", "is_local", "waits"), pa.bool_()),
}
COLUMNS: Final = {
    "flows": "qmgr object_type object_name object_qmgr share is_harm disposition end_qmgr "
    "end_queue reason cause owner object detail fix",
    "flow_routes": "hop qmgr queue cluster dest_qmgr channel is_local status eliminated_by waits",
    "findings": "kind impact qmgr object detail fix",
}
"""One row per put and ending, per candidate of each choice of a queue, and per finding."""


@dataclass(frozen=True)
class PathTables:
    """The flows of a snapshot as tables. Without `open_paths`, they are empty."""

    open_paths: Callable[[], Paths] | None = None

    @cached_property
    def _usage(self) -> Usage | str:
        """The flows, or why there are none."""
        try:
            return usage_of(self.open_paths(), {}) if self.open_paths else ""
        except (
            LakeStateError,
            PySparkException,
            ArithmeticError,
            LookupError,
            TypeError,
            ValueError,
        ) as error:
            # Gates must also run on invalid rows, such as CLWLWGHT(0), which the engine cannot use.
            return f"no gate could check paths: {error!r}"

    @cached_property
    def findings(self) -> list[Finding]:
        """What `clwl diagnose` finds in the snapshot without traffic."""
        return [] if isinstance(self._usage, str) else snapshot_findings(self._usage)

    @property
    def is_computed(self) -> bool:
        """Whether a rule has used one of the tables."""
        return "_usage" in vars(self)

    def table(self, name: str) -> pa.Table:
        """Return one of the tables in `COLUMNS`."""
        usage, names = self._usage, COLUMNS[name].split()
        schema = pa.schema([(x, _TYPES.get(x, pa.string())) for x in names])
        if isinstance(usage, str):
            failure = {"is_harm": True, "disposition": "unknown", "detail": usage}
            return pa.Table.from_pylist([failure] if usage and name == "flows" else [], schema)
        rows = _flows(usage) if name == "flows" else _routes(usage)
        if name == "findings":
            rows = (
                (x.kind, x.impact.name.lower(), x.qmgr, x.object, x.summary, x.fix)
                for x in self.findings
            )
        return pa.Table.from_pylist([dict(zip(names, x, strict=True)) for x in rows], schema)


def _flows(usage: Usage) -> Iterator[tuple[Any, ...]]:
    described = {}
    for put, flow in usage.flows.items():
        for x, share in all_endings(flow).items():
            if x not in described:
                where = (x.is_harm, x.disposition.value, x.qmgr, x.queue)
                detail = ": ".join(filter(None, (x.phrase, x.detail)))
                described[x] = (*where, x.reason, x.cause, x.owner, x.object, detail, x.fix)
            yield put.qmgr, put.object_type, put.object_name, put.object_qmgr, share, *described[x]


def _routes(usage: Usage) -> Iterator[tuple[Any, ...]]:
    columns = (c.CHANNEL_CLUSTER, c.DEST_QMGR, c.CHANNEL, c.IS_LOCAL, c.STATUS, c.ELIMINATED_BY)
    for number, (step, _) in enumerate(usage.steps):
        hop = step.hop
        waiting = {x.wait.channel for x in step.transfers if x.wait}
        choice = (number, hop.place.qmgr, hop.plan[c.RESOLVED_OBJECT])
        for row in hop.candidates if hop.plan[c.KIND] == PlanKind.QUEUE else ():
            yield *choice, *(row[x] for x in columns), row[c.CHANNEL] in waiting


# MERGED views:
# A snapshot as the rules see it: its tables and views of them, the same for SQLite and Spark.
#
# `X_as_seen` are the table's rows with MQ's defaults in place of nulls, an observer's view each;
# `X` without a suffix has one row per object: as it is defined, else as its owner sees it, else as
# the first other observer does. Source: SEMANTICS S2, P1; CONTRACT, "Topology".


SNAPSHOT_TABLES: Final = (*TOPOLOGY, CLUSTER_SENDERS, *ADMINISTRATION, INGEST_REJECTS)
BEFORE: Final = "queue_status_before"
"""What the valid snapshot before shows of queues: a depth says more if it is known to fall."""

_SAME_CAPTURE: Final = (c.QMGR, c.QUEUE, c.CURDEPTH, c.SOURCE)
RAW: Final = "{}_raw"
_READERS: Final = 4


class Frames(Mapping[str, DataFrame]):
    """Frames by name, each made when it is first asked for: Spark is slow to open a table."""

    def __init__(self, makers: Mapping[str, Callable[[], DataFrame]]) -> None:
        """Take what makes each frame."""
        self.makers = makers
        self._frames: dict[str, DataFrame] = {}

    def __getitem__(self, name: str) -> DataFrame:
        """The frame of that name."""
        if name not in self._frames:
            self._frames[name] = self.makers[name]()
        return self._frames[name]

    def __iter__(self) -> Iterator[str]:
        """The names."""
        return iter(self.makers)

    def __len__(self) -> int:
        """How many there are."""
        return len(self.makers)


@dataclass(frozen=True, slots=True)
class SnapshotRows:
    """A snapshot's rows.

    Attributes:
        arrow: by table, where they fit into memory; empty where they do not.
        spark: by table, always.
        paths: the tables that the path engine computes on demand.
    """

    arrow: dict[str, pa.Table]
    spark: Mapping[str, DataFrame]
    paths: PathTables = field(default_factory=PathTables)


def read_rows(lake: TableSource, snapshot_id: str, most_in_memory: int) -> SnapshotRows:
    """Read a snapshot's rows, into memory where no table has more than that many.

    Grain: as the tables.
    """

    def frame(name: str) -> DataFrame:
        return lake.read_or_empty(name).where(F.col(c.SNAPSHOT_ID) == snapshot_id)

    frames = Frames({x.name: partial(frame, x.name) for x in SNAPSHOT_TABLES})
    arrow = _in_memory(lake, snapshot_id, frames, most_in_memory)
    before = partial(_before, lake, snapshot_id, frames)
    if arrow:
        arrow = with_derived(arrow)
        if arrow[QUEUE_STATUS.name].num_rows:
            arrow[BEFORE] = to_arrow(before())
        arrow[TABLE] = _ordered(lake)
    puts = partial(_put_authority_frame, lake, frames)
    in_order = partial(ordered_words, lake)
    more = {BEFORE: before, put_authority.TABLE: puts, TABLE: in_order}
    more[applications.TABLE] = partial(_application_findings_frame, lake, frames)

    def open_paths() -> Paths:
        # The path engine holds these rows in the driver's memory.
        if not arrow and any(frames[x].count() > MOST_HELD for x in ("queues", "channel_status")):
            raise LakeStateError(f"the snapshot has a table of over {MOST_HELD:,} rows")
        return Paths(network_of(lake, snapshot_id), RuleSet(semantics_of(lake)))

    return SnapshotRows(arrow, Frames({**frames.makers, **more}), PathTables(open_paths))


def with_derived(tables: Mapping[str, pa.Table]) -> dict[str, pa.Table]:
    """Add the tables that rules read besides a snapshot's own. Those that need a lake are empty."""
    return {
        BEFORE: tables[QUEUE_STATUS.name].slice(0, 0),
        TABLE: SCHEMA.empty_table(),
        put_authority.TABLE: _put_authority(tables[AUTHORITIES.name]),
        applications.TABLE: application_findings(tables.__getitem__),
        **tables,
    }


def _ordered(lake: TableSource) -> pa.Table:
    """Messages put in logical order; grain as `logical_order.ordered_words`."""
    if has_none(lake):
        return SCHEMA.empty_table()
    with interpreting(lake.spark):  # one job, because the result is small
        table = to_arrow(ordered_words(lake))
    keys = [(x, "ascending") for x in table.column_names]
    return table.cast(SCHEMA).sort_by(keys)


def _put_authority(authorities: pa.Table) -> pa.Table:
    """Who may put to cluster queues; grain as `put_authority`."""
    grants = put_authority.put_authority(authorities.to_pylist())
    return pa.Table.from_pylist([x._asdict() for x in grants], put_authority.SCHEMA)


def _put_authority_frame(lake: TableSource, frames: Mapping[str, DataFrame]) -> DataFrame:
    """The same for Spark: authority records are few, whatever else is many."""
    grants = _put_authority(to_arrow(frames[AUTHORITIES.name])).to_pylist()
    return frame_from_rows(lake.spark, [tuple(x.values()) for x in grants], put_authority.DDL)


def application_findings(table: Callable[[str], pa.Table]) -> pa.Table:
    """Return the findings about applications, from a function that reads a snapshot's table."""
    findings = []
    if statuses := table(APPLICATION_STATUS.name).to_pylist():
        channels, qmgrs = (table(x.name).to_pylist() for x in (CLUSTER_CHANNELS, QUEUE_MANAGERS))
        findings = applications.application_findings(statuses, channels, qmgrs)
    return pa.Table.from_pylist([x._asdict() for x in findings], applications.SCHEMA)


def _application_findings_frame(lake: TableSource, frames: Mapping[str, DataFrame]) -> DataFrame:
    rows = application_findings(lambda name: to_arrow(frames[name])).to_pylist()
    return frame_from_rows(lake.spark, [tuple(x.values()) for x in rows], applications.DDL)


def _before(lake: TableSource, snapshot_id: str, frames: Mapping[str, DataFrame]) -> DataFrame:
    """The status of queues in the valid snapshot before, less what was carried over from there.

    Grain: one row per (qmgr, queue).
    """
    heads = snapshot_catalog(lake)
    earlier = heads.in_place_of(heads.whole(snapshot_id))
    rows = lake.read_or_empty(QUEUE_STATUS.name).where(F.col(c.SNAPSHOT_ID) == F.lit(earlier))
    has_base = any(x[c.BASE] for x in lake.rows(SNAPSHOTS.name, c.SNAPSHOT_ID, [snapshot_id]))
    if not has_base:
        return rows
    same = frames[QUEUE_STATUS.name].select(*_SAME_CAPTURE)
    return rows.join(same, list(_SAME_CAPTURE), "left_anti").select(*QUEUE_STATUS.names)


def _in_memory(
    lake: TableSource, snapshot_id: str, frames: Mapping[str, DataFrame], most: int
) -> dict[str, pa.Table]:
    """A snapshot's rows; nothing where a table has more than so many."""
    tables = {x: lake.few_in_memory(x, c.SNAPSHOT_ID, [snapshot_id], most) for x in frames}
    unread = {x: frames[x] for x in frames if tables[x] is None}
    read = in_memory(unread, most)
    if unread and not read:
        return {}
    return {**read, **{x: _in_order(few) for x, few in tables.items() if few is not None}}


def _in_order(table: pa.Table) -> pa.Table:
    """Rows in order of their columns.

    Engines and files give rows in any order, and rules keep the first that fail.
    """
    return table.sort_by([(x, "ascending") for x in table.column_names])


def in_memory(frames: Mapping[str, DataFrame], most: int) -> dict[str, pa.Table]:
    """The frames' rows in order of their columns; nothing where one has more than so many."""

    def fetched(name: str) -> pa.Table:
        return _in_order(to_arrow(frames[name].limit(most + 1)))

    with ThreadPoolExecutor(_READERS) as pool:
        arrow = dict(zip(frames, pool.map(fetched, frames), strict=True))
    return arrow if all(x.num_rows <= most for x in arrow.values()) else {}


def pandas_of(table: pa.Table) -> pd.DataFrame:
    """Rows for pandas; numbers that may be null as its own whole numbers."""
    numbers = {pa.int32(): pd.Int32Dtype(), pa.int64(): pd.Int64Dtype()}
    frame: pd.DataFrame = table.to_pandas(types_mapper=numbers.get)
    return frame


def snapshot_views() -> list[SqlView]:
    """The views of a snapshot, each one made from those before it."""
    views = []
    for table in SNAPSHOT_TABLES:
        if {c.OBSERVER, c.QMGR} <= set(table.names):
            views.append(SqlView(f"{table.name}_as_seen", _filled(table)))
            views.append(SqlView(table.name, _settled(table)))
        else:
            views.append(SqlView(table.name, _filled(table)))
    views += [
        SqlView(x, f"SELECT * FROM {RAW.format(x)}")  # noqa: S608  (our names)
        for x in (BEFORE, put_authority.TABLE, TABLE, applications.TABLE)
    ]
    return [*views, *_DERIVED]


def _filled(table: Table) -> str:
    """Rows with MQ's defaults in place of nulls."""
    defaults = DEFAULTS.get(table.name, {})
    columns = [
        f"COALESCE({x.name}, {_literal(defaults[x.name])}) AS {x.name}"
        if x.name in defaults
        else f"COALESCE(`{x.name}`, '') AS `{x.name}`"
        if x.type == "string" and x.name not in (c.SOURCE, c.QMTYPE)
        else x.name
        for x in table.columns
    ]
    return f"SELECT {', '.join(columns)} FROM {RAW.format(table.name)}"  # noqa: S608  (our names)


def _settled(table: Table) -> str:
    """One row per object."""
    names = [x.name for x in table.columns if x.name not in (c.OBSERVER, c.SNAPSHOT_ID)]
    keys = [x for x in table.keys if x in names]
    columns = ", ".join(names)
    return (
        f"SELECT {columns} FROM (SELECT {columns}, ROW_NUMBER() OVER ("  # noqa: S608
        f"PARTITION BY {', '.join(keys)} ORDER BY CASE WHEN observer = '{EVERYBODY}' THEN 0 "
        f"WHEN observer = qmgr THEN 1 ELSE 2 END, observer) AS rank_of_view "
        f"FROM {table.name}_as_seen) AS ranked WHERE rank_of_view = 1"
    )


def _literal(value: bool | float | str) -> str:  # noqa: FBT001  (a default's value)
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
        # Members of a cluster, by their own definitions, that a full repository does not show in
        # a view that is whole.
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
        # Queue managers whose own channels' definitions were read, in a snapshot where manual
        # CLUSSDRs were: only of these something that is absent is known to be absent.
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
        # count. SQLite cannot split: commas become so many blanks that each has a place of its own.
        "addresses",
        "SELECT DISTINCT conname, address FROM (SELECT conname, TRIM(SUBSTR(REPLACE("  # noqa: S608
        f"REPLACE(REPLACE(LOWER(conname), ' ', ''), '(1414)', ''), ',', '{' ' * _WIDTH}'), "
        f"place * {_WIDTH} + 1, {_WIDTH})) AS address FROM (SELECT conname FROM cluster_channels "
        f"UNION SELECT conname FROM cluster_senders) k CROSS JOIN ({_PLACES}) p) a "
        "WHERE address <> ''",
    ),
)
INDEXES: Final = {
    "queue_managers": ("qmgr",),
    "cluster_channels": ("channel, cluster", "qmgr, cluster"),
    "channel_status": ("channel, remote_qmgr", "qmgr"),
    "queues": ("queue", "qmgr, queue"),
    "queues_raw": ("qmgr, queue",),
    "cluster_channels_raw": ("qmgr, channel",),
    "topics": ("qmgr, topic",),
    "cluster_senders": ("qmgr, cluster",),
    "queue_status": ("queue", "qmgr, queue"),
    BEFORE: ("qmgr, queue",),
    "message_channels": ("qmgr, xmitq",),
    "actions": ("action",),
    put_authority.TABLE: ("qmgr, entity",),
    TABLE: ("object_name",),
    "members": ("cluster, qmgr", "qmgr, cluster"),
    "instances": ("queue, cluster",),
    "addresses": ("conname, address",),
}
"""What rules join on; without them SQLite would make an index for each row it looks at."""
TABLE_KEYS: Final = {
    x.name: tuple(k for k in (x.keys or x.names) if k != c.SNAPSHOT_ID) for x in TABLES.values()
}
"""What tells a row of a table from the others of a snapshot."""
