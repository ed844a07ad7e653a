"""Compare what a queue manager displays with what the owners define."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.repository.knowledge import where_stopped
from clwl_spark.analyses.repository.model import RecordKind, RepositoryError
from clwl_spark.analyses.repository.refresh_cost import RefreshCase, refresh_cost
from clwl_spark.mq.attributes import default_of
from clwl_spark.mq.vocabulary import QmType
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    CHANNELS_SEEN_BY,
    CLUSTERS,
    EVERYBODY,
    QUEUES_SEEN_BY,
    TOPICS_SEEN_BY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    in_clusters,
    others_rows,
    viewers,
)
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import inline
from clwl_spark.tables import QUEUE_MANAGERS, VIEWS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import moment_text

# MERGED objects:
# Cluster objects of every kind in one frame, as owners define them and as a viewer sees them.
#
# `kind`, `name`, `qmgr` (the owner) and `cluster` name an object; the name of a queue manager's
# entry is its CLUSRCVR. `attributes` holds what a repository shows of an object, as text.


NAME: Final = "name"
ATTRIBUTES: Final = "attributes"
OBJECT: Final = (c.KIND, NAME, c.QMGR, c.CLUSTER)

OBJECT_TABLES: Final = (
    ("cluster_channels", RecordKind.QMGR, c.CHANNEL, CHANNELS_SEEN_BY),
    ("queues", RecordKind.QUEUE, c.QUEUE, QUEUES_SEEN_BY),
    ("topics", RecordKind.TOPIC, c.TOPIC, TOPICS_SEEN_BY),
)
"""Table, kind of its objects, the column of their names, and that of whose rows a viewer sees."""
_SHOWN: Final = {
    RecordKind.QMGR: (
        c.CLWLRANK,
        c.CLWLPRTY,
        c.CLWLWGHT,
        c.NETPRTY,
        c.SUSPENDED,
        c.CONNAME,
        c.QMTYPE,
    ),
    RecordKind.QUEUE: (c.QTYPE, c.PUT_ENABLED, c.CLWLRANK, c.CLWLPRTY, c.CLWLUSEQ, c.DEFBIND),
    RecordKind.TOPIC: (c.TOPICSTR, c.CLROUTE, c.PUB_ENABLED, c.SUB_ENABLED, c.PROXYSUB),
}
"""What DISPLAY CLUSQMGR, QCLUSTER and TCLUSTER show of the attributes in the tables."""


def objects(lake: TableSource, snapshots: Sequence[str], viewer: str) -> DataFrame:
    """The objects of some snapshots, of everybody's view and of one queue manager's.

    Grain: one row per (snapshot_id, observer, object).
    """
    return reduce(
        DataFrame.unionByName,
        (
            _uniform(_visible_rows(lake, table, snapshots, viewer), kind, name)
            for table, kind, name, _ in OBJECT_TABLES
        ),
    )


def looking_at(current: DataFrame, snapshot: str, viewer: str) -> DataFrame:
    """The viewer's row of `snapshots.views.viewers`: its clusters and sights.

    Args:
        current: the snapshot's rows of `objects`.
        snapshot: the snapshot.
        viewer: the queue manager.
    """
    spark = current.sparkSession
    rows = {kind: current.where(F.col(c.KIND) == kind.value) for _, kind, _, _ in OBJECT_TABLES}
    # Attributes of the queue manager itself decide nothing about what it sees.
    nothing = frame_from_rows(spark, [], QUEUE_MANAGERS.schema)
    topology = TopologyFrames(
        queue_managers=nothing,
        cluster_channels=rows[RecordKind.QMGR].withColumnRenamed(NAME, c.CHANNEL),
        channel_status=nothing,
        queues=rows[RecordKind.QUEUE],
        topics=rows[RecordKind.TOPIC],
        subscriptions=nothing,
        views=nothing,
    )
    sender = f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    return viewers(frame_from_rows(spark, [(snapshot, viewer)], sender), topology)


def seen(current: DataFrame, looking: DataFrame) -> DataFrame:
    """Other queue managers' objects in the viewer's clusters, as SEMANTICS S2 has it see them.

    Args:
        current: the snapshot's rows of `objects`.
        looking: the viewer's row.

    Grain: one row per object, with the observer whose row it is.
    """
    frames = (
        others_rows(
            looking.select(*VIEW_KEY, CLUSTERS, seen_by),
            current.where(F.col(c.KIND) == kind.value),
            seen_by,
        )
        .where(in_clusters(c.CLUSTER))
        .select(*OBJECT, F.col(seen_by).alias(c.OBSERVER), ATTRIBUTES)
        for _, kind, _, seen_by in OBJECT_TABLES
    )
    return reduce(DataFrame.unionByName, frames)


def attributes_of(kind: RecordKind) -> Column:
    """What a repository shows of a row of that kind of object, as text by column."""
    pairs = [x for column in _SHOWN[kind] for x in (F.lit(column), F.col(column).cast("string"))]
    return F.create_map(*pairs)


def in_order(kind: str, attributes: Mapping[str, str | None]) -> dict[str, str]:
    """What is known of them, in their order, which a map that Spark brings here has not."""
    known = ((x, attributes.get(x)) for x in _SHOWN[RecordKind(kind)])
    return {x: value for x, value in known if value is not None}


def differing(shown: Column, defined: Column) -> Column:
    """The attributes that a viewer is shown otherwise than the owner defines them.

    Not compared is what either side does not say: a definition without it has MQ's default, where
    there is one.
    """
    known = {x: default_of(table, x) for table, kind, *_ in OBJECT_TABLES for x in _SHOWN[kind]}
    for name in (c.SUSPENDED, c.QMTYPE, c.QTYPE, c.CONNAME, c.TOPICSTR):
        del known[name]  # In these, null is unknown.
    defaults = F.create_map(*(F.lit(x).cast("string") for pair in known.items() for x in pair))

    def differs(name: Column, value: Column) -> Column:
        return F.coalesce(value != F.coalesce(defined[name], defaults[name]), F.lit(False))

    return F.map_keys(F.map_filter(shown, differs))


def _visible_rows(
    lake: TableSource, table: str, snapshots: Sequence[str], viewer: str
) -> DataFrame:
    """A table's rows of everybody's view and the viewer's."""
    rows = lake.read_or_empty(table, c.SNAPSHOT_ID, snapshots)
    return rows.where(F.col(c.OBSERVER).isin(EVERYBODY, viewer))


def _uniform(rows: DataFrame, kind: RecordKind, name: str) -> DataFrame:
    """A table's rows with the columns that all kinds have."""
    return rows.select(
        c.SNAPSHOT_ID,
        c.OBSERVER,
        F.lit(kind.value).alias(c.KIND),
        F.col(name).alias(NAME),
        c.QMGR,
        c.CLUSTER,
        attributes_of(kind).alias(ATTRIBUTES),
    )


def whole_kinds(lake: TableSource, snapshot_id: str, qmgr: str) -> frozenset[str]:
    """The kinds of objects of which a snapshot has a queue manager's whole view."""
    rows = lake.read_or_empty(VIEWS.name, c.SNAPSHOT_ID, [snapshot_id])
    whole = rows.where((F.col(c.OBSERVER) == qmgr) & F.col(c.WHOLE)).select(c.TABLE).collect()
    tables = {row[0] for row in whole}
    return frozenset(kind.value for table, kind, _, _ in OBJECT_TABLES if table in tables)


# MERGED full_views:
# What the full repositories of a snapshot know of objects that a queue manager does not see.


def with_paths(
    lake: TableSource, snapshot: str, viewer: str, missing: Sequence[Row], joined: Collection[str]
) -> list[Row]:
    """Add what each full repository of the object's cluster knows, and where the news stopped.

    Args:
        lake: with topology.
        snapshot: the snapshot.
        viewer: the queue manager that does not see them.
        missing: kind, name, qmgr, cluster of each object.
        joined: clusters that the viewer is in.

    Returns:
        The rows with `path`, a list of (qmgr, knows), null where no view of that kind is told, and
        `stopped`, in words; none of both where the object is in no cluster of a full repository,
        and no `stopped` where the viewer is not in its cluster: nothing is on its way there.
    """
    clusters = {row[c.CLUSTER] for row in missing}
    full = _full_repositories(objects(lake, [snapshot], viewer), clusters)
    names = sorted({row[NAME] for row in missing})
    known = {
        qmgr: _FullView(lake, snapshot, qmgr, names) for qmgrs in full.values() for qmgr in qmgrs
    }
    rows = [row | _path(row, full.get(row[c.CLUSTER], []), known, viewer) for row in missing]
    return [row if row[c.CLUSTER] in joined else row | {"stopped": None} for row in rows]


def _path(row: Row, full: Sequence[str], known: "dict[str, _FullView]", viewer: str) -> Row:
    """What the others among the cluster's full repositories know of one object."""
    path = {x: known[x].knows(row) for x in full if x != viewer}
    stopped = where_stopped(row[c.QMGR], path, viewer) if full else None
    return {"path": [{c.QMGR: x, "knows": y} for x, y in path.items()], "stopped": stopped}


def _full_repositories(current: DataFrame, clusters: set[str]) -> dict[str, list[str]]:
    """The full repositories of each cluster, in order."""
    is_full = F.col(ATTRIBUTES)[c.QMTYPE] == QmType.REPOS.value
    rows = current.where(is_full & F.col(c.CLUSTER).isin(sorted(clusters)))
    by_cluster: dict[str, list[str]] = {}
    for row in rows.select(c.CLUSTER, c.QMGR).distinct().orderBy(c.CLUSTER, c.QMGR).collect():
        by_cluster.setdefault(row[0], []).append(row[1])
    return by_cluster


class _FullView:
    """What one full repository's own view has of objects of some names."""

    def __init__(self, lake: TableSource, snapshot: str, qmgr: str, names: Sequence[str]) -> None:
        rows = objects(lake, [snapshot], qmgr).where(F.col(c.OBSERVER) != EVERYBODY)
        self._qmgr = qmgr
        self._kinds = {x[0] for x in rows.select(c.KIND).distinct().collect()}
        named = rows.where(F.col(NAME).isin(list(names))).select(*OBJECT).collect()
        self._objects = {tuple(x) for x in named}

    def knows(self, row: Row) -> bool | None:
        """Whether it has the object; its own it always has; None = no such view is told."""
        if row[c.QMGR] == self._qmgr:
            return True
        if row[c.KIND] not in self._kinds:
            return None
        return tuple(row[x] for x in OBJECT) in self._objects


# MERGED view:
# What a queue manager sees at a moment, what it does not and why, what of it is out of date.
#
# The view is the one that routing uses (SEMANTICS S1 to S3), by the same functions.


OTHER_CLUSTER: Final = "OTHER_CLUSTER"
NOT_SHARED: Final = "NOT_SHARED"
NEVER_SEEN: Final = "NEVER_SEEN"
NO_LONGER_SEEN: Final = "NO_LONGER_SEEN"
GONE: Final = "GONE"
TEXTS: Final = {
    OTHER_CLUSTER: "shared in a cluster that the queue manager is not in",
    NOT_SHARED: "not shared in a cluster",
    NEVER_SEEN: "missing from this partial repository: it has not been opened there yet, or the "
    "requested definition has not arrived",
    NO_LONGER_SEEN: (
        "visible in an earlier snapshot, but has since expired or been removed by REFRESH "
        "CLUSTER or RESET CLUSTER"
    ),
}
TEXTS_OF_FULL: Final = {
    NEVER_SEEN: (
        "missing from this full repository: the definition has not arrived, so check the channel "
        "from the owner and the channels between the full repositories"
    ),
    NO_LONGER_SEEN: (
        "visible to this full repository in an earlier snapshot: its owner did not republish it "
        "in time, or it was removed by REFRESH CLUSTER or RESET CLUSTER"
    ),
}
"""What is said otherwise of a full repository of the object's cluster."""
PARTLY_SHOWN: Final = (
    "the view of this full repository is incomplete, because its DISPLAY command was filtered or "
    "named one object: ingest unfiltered output, such as that of DISPLAY QCLUSTER(*) ALL"
)
""".. and where nothing says that its view of such objects is whole."""
_NEAREST: Final = 5
_WHEN: Final = "_when"
_SINCE: Final = "since"
_DIFFERS: Final = "differs"


@dataclass(frozen=True, slots=True)
class RepositoryView:
    """A queue manager's view.

    Attributes:
        qmgr: the queue manager.
        at: the moment.
        snapshot_id: the snapshot in force.
        valid_from: since when it is.
        repositories: FULL or PARTIAL, by cluster.
        known: kind, name, qmgr, cluster, observer, attributes; `*` = by the full repositories.
        missing: kind, name, qmgr, cluster, why, last_seen, text; of objects that are asked for by
            name also `path`, what each full repository knows, and where it `stopped`.
        stale: kind, name, qmgr, cluster, differs, since, age_seconds, at_least; `differs` is the
            attributes, or GONE where the owner defines no such object.
        refresh: for each cluster in which it is a partial repository, what REFRESH costs at most.
    """

    qmgr: str
    at: datetime
    snapshot_id: str
    valid_from: datetime
    repositories: dict[str, str]
    known: Sequence[Row]
    missing: Sequence[Row]
    stale: Sequence[Row]
    refresh: Sequence[Row]

    def to_json(self) -> Row:
        """The document of `clwl repository --json`."""
        return {
            "qmgr": self.qmgr,
            "at": moment_text(self.at, "seconds"),
            "snapshot_id": self.snapshot_id,
            "valid_from": moment_text(self.valid_from, "seconds"),
            "repositories": self.repositories,
            "known": list(self.known),
            "missing": list(self.missing),
            "stale": list(self.stale),
            "refresh": list(self.refresh),
        }


def repository_view(
    lake: TableSource, qmgr: str, at: datetime | None = None, name: str | None = None
) -> RepositoryView:
    """What a queue manager sees at a moment, by default when the last valid snapshot begins.

    Args:
        lake: with topology.
        qmgr: the queue manager.
        at: the moment.
        name: only objects of that name, or of the queue manager of that name; then also those
            that are not shared or in other clusters are given with the reason.

    Raises:
        MissingSnapshotError: no valid snapshot yet at that moment.
        RepositoryError: the snapshot has nothing of that queue manager.
    """
    times = snapshot_catalog(lake).history(at)
    snapshot, valid_from = list(times.items())[-1]
    moment = at or valid_from
    current = inline(objects(lake, [snapshot], qmgr))
    looking = inline(looking_at(current, snapshot, qmgr))
    clusters = _clusters(current, looking, qmgr)
    past = objects(lake, list(times), qmgr).join(_times(lake, times), c.SNAPSHOT_ID)
    sees = inline(seen(current, looking))
    whole = whole_kinds(lake, snapshot, qmgr)
    has = sees.unionByName(_own(current, qmgr, [*clusters]))
    known = _rows(has, moment)
    wanted = F.lit(True) if name is None else (F.col(NAME) == name) | (F.col(c.QMGR) == name)
    unseen = _unseen(current.where(wanted), has, None if name else list(clusters))
    missing = _missing(inline(unseen), past, qmgr, list(clusters))
    lacking = _rows(missing, moment)
    if name is not None:
        lacking = with_paths(lake, snapshot, qmgr, lacking, clusters)
    return RepositoryView(
        qmgr=qmgr,
        at=moment,
        snapshot_id=snapshot,
        valid_from=valid_from,
        repositories=clusters,
        known=[row for row in known if name in {None, row[NAME], row[c.QMGR]}],
        missing=[row | {"text": _text(row, clusters, whole)} for row in lacking],
        stale=_rows(_stale(current, past, sees.where(wanted), qmgr), moment),
        refresh=_refresh(current, known, qmgr, clusters),
    )


def _text(row: Row, clusters: dict[str, str], whole: Collection[str]) -> str:
    """Why an object is not seen, for a queue manager with these roles in its clusters."""
    if clusters.get(row[c.CLUSTER]) != "FULL":
        return TEXTS[row["why"]]
    if row["why"] == NEVER_SEEN and row[c.KIND] not in whole:
        return PARTLY_SHOWN
    return TEXTS_OF_FULL.get(row["why"], TEXTS[row["why"]])


def _times(lake: TableSource, times: dict[str, datetime]) -> DataFrame:
    """(snapshot_id, _when), for joins."""
    schema = f"{c.SNAPSHOT_ID} string, {_WHEN} timestamp"
    return F.broadcast(frame_from_rows(lake.spark, list(times.items()), schema))


def _clusters(current: DataFrame, looking: DataFrame, qmgr: str) -> dict[str, str]:
    """FULL or PARTIAL for each cluster of the queue manager.

    Raises:
        RepositoryError: the snapshot has no row of it and none that it sees.
    """
    mine = (F.col(c.QMGR) == qmgr) | (F.col(c.OBSERVER) == qmgr)
    if current.where(mine).isEmpty():
        names = sorted(str(row[0]) for row in current.select(c.QMGR).distinct().collect())
        near = ", ".join(names[:_NEAREST]) + (" ..." if len(names) > _NEAREST else "")
        raise RepositoryError(
            f"no queue manager {qmgr} in the cluster configuration that applied at that time. Use "
            f"--qmgr with one of these: {near or 'none'}"
        )
    is_full = F.col(ATTRIBUTES)[c.QMTYPE] == QmType.REPOS.value
    clusters = looking.select(CLUSTERS).collect()[0][0]
    own = _own(current, qmgr, [*clusters])
    full = {row[0] for row in own.where(is_full).select(c.CLUSTER).distinct().collect()}
    return {name: "FULL" if name in full else "PARTIAL" for name in sorted(clusters)}


def _own(current: DataFrame, qmgr: str, clusters: list[str]) -> DataFrame:
    """The queue manager's own objects, its own view of one before everybody's (S2).

    What it shares in clusters that it is not in is shared in none (S3).
    """
    mine = current.where((F.col(c.QMGR) == qmgr) & F.col(c.CLUSTER).isin(*clusters))
    best = F.max_by(F.struct(c.OBSERVER, ATTRIBUTES), F.col(c.OBSERVER) != EVERYBODY)
    return mine.groupBy(*OBJECT).agg(best.alias("row")).select(*OBJECT, "row.*")


def _unseen(current: DataFrame, has: DataFrame, clusters: list[str] | None) -> DataFrame:
    """Objects that are defined and not in the repository: in these clusters, or all for None.

    Grain: one row per object.
    """
    defined = current.where(F.col(c.OBSERVER) == EVERYBODY)
    if clusters is not None:
        defined = defined.where(F.col(c.CLUSTER).isin(clusters))
    return defined.select(*OBJECT).join(has.select(*OBJECT), list(OBJECT), "left_anti")


def _missing(unseen: DataFrame, past: DataFrame, qmgr: str, clusters: list[str]) -> DataFrame:
    """The unseen objects with the reason, and when the queue manager saw each last.

    Grain: one row per object.
    """
    last = (
        past.where(F.col(c.OBSERVER) == qmgr).groupBy(*OBJECT).agg(F.max(_WHEN).alias("last_seen"))
    )
    why = (
        F.when(F.col(c.CLUSTER) == "", NOT_SHARED)
        .when(~F.col(c.CLUSTER).isin(clusters), OTHER_CLUSTER)
        .when(F.col("last_seen").isNull(), NEVER_SEEN)
        .otherwise(NO_LONGER_SEEN)
    )
    return unseen.join(last, list(OBJECT), "left").select(*OBJECT, why.alias("why"), "last_seen")


def _stale(current: DataFrame, past: DataFrame, sees: DataFrame, qmgr: str) -> DataFrame:
    """Objects in the queue manager's own view that are not what their owner defines.

    A view is compared with definitions of owners of whom this kind of object is defined at all in
    the snapshot. It differs since the first snapshot after the last one whose definition was
    as it is seen now; where there is no such one, for at least as long as there are snapshots.

    Grain: one row per object.
    """
    shown_now = sees.where(F.col(c.OBSERVER) == qmgr)
    shown_now = shown_now.select(*OBJECT, F.col(ATTRIBUTES).alias("shown"))
    differs_now = inline(_compared(shown_now, current).where(F.size(_DIFFERS) > 0))
    compared = _compared(differs_now.select(*OBJECT, "shown"), past)
    agreed = (
        compared.where(F.size(_DIFFERS) == 0).groupBy(*OBJECT).agg(F.max(_WHEN).alias("agreed"))
    )
    since = (
        compared.join(agreed, list(OBJECT), "left")
        .where(F.col("agreed").isNull() | (F.col(_WHEN) > F.col("agreed")))
        .groupBy(*OBJECT)
        .agg(F.min(_WHEN).alias(_SINCE), F.max("agreed").isNull().alias("at_least"))
    )
    return differs_now.select(*OBJECT, _DIFFERS).join(since, list(OBJECT))


def _compared(shown_now: DataFrame, rows: DataFrame) -> DataFrame:
    """What is shown, against every snapshot's definition of it.

    Grain: one row per (object, snapshot that defines anything of its kind and owner); `_when` is
    kept where `rows` have it.
    """
    defined = rows.where(F.col(c.OBSERVER) == EVERYBODY)
    snapshot = [x for x in (c.SNAPSHOT_ID, _WHEN) if x in rows.columns]
    owners = defined.select(*snapshot, c.KIND, c.QMGR).distinct()
    definitions = defined.select(c.SNAPSHOT_ID, *OBJECT, F.col(ATTRIBUTES).alias("defined"))
    return (
        shown_now.join(owners, [c.KIND, c.QMGR])
        .join(definitions, [c.SNAPSHOT_ID, *OBJECT], "left")
        .withColumn(_DIFFERS, _difference())
    )


def _difference() -> Column:
    """The attributes that differ; GONE alone where there is no definition."""
    return F.when(F.col("defined").isNull(), F.array(F.lit(GONE))).otherwise(
        differing(F.col("shown"), F.col("defined"))
    )


def _rows(frame: DataFrame, moment: datetime) -> list[Row]:
    """A view's rows in order, moments as text and ages in seconds."""
    rows = [row.asDict() for row in frame.collect()]
    rows.sort(key=lambda row: tuple(str(row[x]) for x in OBJECT))
    for row in rows:
        if _SINCE in row:
            row["age_seconds"] = int((moment - row[_SINCE].astimezone(UTC)).total_seconds())
        for name in (_SINCE, "last_seen"):
            if row.get(name) is not None:
                row[name] = moment_text(row[name], "seconds")
        if ATTRIBUTES in row:
            row[ATTRIBUTES] = in_order(row[c.KIND], row[ATTRIBUTES])
    return rows


def _refresh(
    current: DataFrame, known: Sequence[Row], qmgr: str, clusters: dict[str, str]
) -> list[Row]:
    """What REFRESH CLUSTER costs at most in each cluster: everybody else knows all of it."""
    is_own = F.col(c.QMGR) == qmgr
    # Told where it is a partial one: its own row says so, whatever others have of it.
    is_full = (F.col(ATTRIBUTES)[c.QMTYPE] == QmType.REPOS.value) & ~is_own
    counted = (
        current.where(F.col(c.CLUSTER).isin(list(clusters)))
        .groupBy(c.CLUSTER)
        .agg(
            F.count_distinct(_of_kind(RecordKind.QMGR, c.QMGR)).alias("qmgrs"),
            F.count_distinct(F.when(is_full, F.col(c.QMGR))).alias("full"),
            F.count_distinct(F.concat(_of_kind(RecordKind.TOPIC, NAME), F.lit(" "), c.QMGR)).alias(
                "topics"
            ),
            F.count_distinct(F.when(is_own, _of_kind(RecordKind.TOPIC, NAME))).alias("own_topics"),
        )
    )
    counts = {row[0]: row.asDict() for row in counted.collect()}
    cases = (
        (cluster, _case(counts[cluster], cluster, known, qmgr))
        for cluster, role in clusters.items()
        if role == "PARTIAL" and 1 <= counts[cluster]["full"] < counts[cluster]["qmgrs"]
    )
    return [{"cluster": cluster, **refresh_cost(case).to_json()} for cluster, case in cases]


def _of_kind(kind: RecordKind, column: str) -> Column:
    """The column in rows of that kind, null in others."""
    return F.when(F.col(c.KIND) == kind.value, F.col(column))


def _case(counts: Row, cluster: str, known: Sequence[Row], qmgr: str) -> RefreshCase:
    """The case that a snapshot shows; what the queue manager sees itself is what it opens again."""
    queues = [row for row in known if row[c.CLUSTER] == cluster and row[c.KIND] == RecordKind.QUEUE]
    mine = {row[NAME] for row in queues if row[c.QMGR] == qmgr}
    opened = [row for row in queues if row[c.QMGR] != qmgr and row[c.OBSERVER] == qmgr]
    others = counts["qmgrs"] - counts["full"] - 1
    full = {
        row[c.QMGR]
        for row in known
        if row[c.KIND] == RecordKind.QMGR
        and row[c.CLUSTER] == cluster
        and row[ATTRIBUTES].get(c.QMTYPE) == QmType.REPOS
    }
    return RefreshCase(
        qmgrs=counts["qmgrs"],
        full=counts["full"],
        own_queues=len(mine),
        users=others,
        users_of_each=others,
        opened=len({row[NAME] for row in opened}),
        instances=len(opened),
        hosts=len({row[c.QMGR] for row in opened} - full),
        topics=counts["topics"],
        own_topics=counts["own_topics"],
    )


# MERGED own_views:
# Own views of a snapshot beside what owners define, by observer and table.
#
# Source: SEMANTICS S2; Hughson's deck (views).


_SEEN: Final = "seen"
_DEFINED: Final = "defined"


def own_views(lake: TableSource, snapshot_id: str) -> list[Row]:
    """Rows of own views that differ from the definition, by observer and table.

    Compared is what `clwl repository` compares: what a view shows at all. What is absent counts
    where the observer has a view of its own of that table, in its clusters.

    Grain: one row per observer and table where anything is wrong: (observer, table, differs,
    unknown, absent), the last three numbers of objects.
    """
    mismatches = []
    clusters = _clusters__from_own_views(lake, snapshot_id)
    for name, kind, object_name, _ in OBJECT_TABLES:
        keys = (c.QMGR, object_name, c.CLUSTER)
        table = lake.read_or_empty(name, c.SNAPSHOT_ID, [snapshot_id])
        is_defined = F.col(c.OBSERVER) == EVERYBODY
        defined = table.where(is_defined).select(*keys, attributes_of(kind).alias(_DEFINED))
        seen = table.where(~is_defined & (F.col(c.OBSERVER) != F.col(c.QMGR)))
        joined = seen.select(c.OBSERVER, *keys, attributes_of(kind).alias(_SEEN)).join(
            defined, list(keys), "left"
        )
        is_unlike = F.size(differing(F.col(_SEEN), F.col(_DEFINED))) > 0
        counts = joined.groupBy(c.OBSERVER).agg(
            F.count_if(F.col(_DEFINED).isNotNull() & is_unlike).alias("differs"),
            F.count_if(F.col(_DEFINED).isNull()).alias("unknown"),
        )
        absent = _absent(seen.select(c.OBSERVER, *keys), defined.select(*keys), clusters)
        counts = counts.join(absent, c.OBSERVER, "left").fillna({"absent": 0})
        wrong = counts.where("differs + unknown + absent > 0").orderBy(c.OBSERVER)
        mismatches += [{**row.asDict(), "table": name} for row in wrong.collect()]
    return mismatches


def _clusters__from_own_views(lake: TableSource, snapshot_id: str) -> DataFrame:
    """The clusters of each queue manager that has a CLUSRCVR: (observer, cluster), distinct."""
    rows = lake.read_or_empty("cluster_channels", c.SNAPSHOT_ID, [snapshot_id])
    shared = rows.where(F.col(c.CLUSTER) != "")
    return shared.select(F.col(c.QMGR).alias(c.OBSERVER), c.CLUSTER).distinct()


def _absent(seen: DataFrame, defined: DataFrame, clusters: DataFrame) -> DataFrame:
    """How many objects of others in its clusters each observer's own view does not have.

    What is defined there less what is seen of it: no observer meets every object.

    Grain: one row per observer that has a view of its own: (observer, absent).
    """
    observers = seen.select(c.OBSERVER).distinct().join(clusters, c.OBSERVER)
    sizes = defined.groupBy(c.CLUSTER).agg(F.count(F.lit(1)).alias("size"))
    own = defined.groupBy(F.col(c.QMGR).alias(c.OBSERVER), c.CLUSTER).agg(
        F.count(F.lit(1)).alias("own")
    )
    here = [c.OBSERVER, c.CLUSTER]
    defined_there = observers.join(sizes, c.CLUSTER).join(own, here, "left").fillna({"own": 0})
    expected = defined_there.groupBy(c.OBSERVER).agg(
        F.sum(F.col("size") - F.col("own")).alias("expected")
    )
    visible = seen.join(defined, defined.columns, "left_semi").join(clusters, here, "left_semi")
    known = visible.groupBy(c.OBSERVER).agg(F.count(F.lit(1)).alias("known"))
    counts = expected.join(known, c.OBSERVER, "left").fillna({"known": 0})
    return counts.select(c.OBSERVER, (F.col("expected") - F.col("known")).alias("absent"))
