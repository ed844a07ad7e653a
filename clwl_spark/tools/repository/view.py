"""Compare a queue manager's view of its clusters with the owners' definitions.

The view is the one that routing uses, built by the same functions. Objects of all kinds share one
DataFrame, keyed by `kind`, `name` (for a queue manager, its CLUSRCVR), `qmgr` (the owner) and
`cluster`. `attributes` holds the displayed values as text.

The observer is the queue manager whose repository is examined. `current` has the objects of the
snapshot in force, and `past` those of all snapshots up to it. A row whose `observer` is
DEFAULT_OBSERVER is the owner's definition. Any other row comes from that observer's DISPLAY output.

Source: SEMANTICS S1 to S3; Hughson's deck.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import reduce
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import QmType
from clwl_spark.rows import Row, without_keys, without_nulls
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    CHANNELS_SEEN_BY,
    CLUSTERS,
    DEFAULT_OBSERVER,
    QUEUES_SEEN_BY,
    TOPICS_SEEN_BY,
    VIEW_KEY,
    VIEWER,
    TopologyFrames,
    describe_viewers,
    in_clusters,
    remote_rows,
)
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import collect_dicts, frame_from_rows
from clwl_spark.spark.materialize import inline
from clwl_spark.tables import QUEUE_MANAGERS, VIEWS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.tools.repository.knowledge import describe_where_stopped
from clwl_spark.tools.repository.model import RecordKind, RepositoryError
from clwl_spark.tools.repository.refresh_cost import RefreshCase, estimate_refresh_cost

NAME: Final = "name"
ATTRIBUTES: Final = "attributes"
_OBJECT_KEY: Final = (c.KIND, NAME, c.QMGR, c.CLUSTER)

OBJECT_TABLES: Final = (
    ("cluster_channels", RecordKind.QMGR, c.CHANNEL, CHANNELS_SEEN_BY),
    ("queues", RecordKind.QUEUE, c.QUEUE, QUEUES_SEEN_BY),
    ("topics", RecordKind.TOPIC, c.TOPIC, TOPICS_SEEN_BY),
)
"""Each table with its kind, its name column, and the column that says whose view applies."""
_DISPLAYED_ATTRIBUTES: Final = {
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
"""The stored attributes that DISPLAY CLUSQMGR, QCLUSTER and TCLUSTER show."""


def _read_objects(lake: TableSource, snapshots: Sequence[str], observer: str) -> DataFrame:
    """Read cluster channels, queues and topics, both as defined and as qmgr `observer` caches them.

    Grain: one row per (snapshot_id, observer, object).
    """
    frames = []
    for table, kind, name, _ in OBJECT_TABLES:
        rows = lake.read_or_empty(table, c.SNAPSHOT_ID, snapshots)
        objects = rows.where(F.col(c.OBSERVER).isin(DEFAULT_OBSERVER, observer)).select(
            c.SNAPSHOT_ID,
            c.OBSERVER,
            F.lit(kind.value).alias(c.KIND),
            F.col(name).alias(NAME),
            c.QMGR,
            c.CLUSTER,
            _attribute_map(kind).alias(ATTRIBUTES),
        )
        frames.append(objects)
    return reduce(DataFrame.unionByName, frames)


def _observer_row(current: DataFrame, snapshot: str, observer: str) -> DataFrame:
    """Return a one-row DataFrame of a qmgr's clusters, and whether its DISPLAY output was ingested.

    `current` has the snapshot's rows of `_read_objects`.
    """
    spark = current.sparkSession
    rows = {kind: current.where(F.col(c.KIND) == kind.value) for _, kind, _, _ in OBJECT_TABLES}
    # The queue manager's own attributes do not affect what it sees.
    empty = frame_from_rows(spark, [], QUEUE_MANAGERS.schema)
    topology = TopologyFrames(
        queue_managers=empty,
        cluster_channels=rows[RecordKind.QMGR].withColumnRenamed(NAME, c.CHANNEL),
        channel_status=empty,
        queues=rows[RecordKind.QUEUE],
        topics=rows[RecordKind.TOPIC],
        subscriptions=empty,
        views=empty,
    )
    schema = f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    return describe_viewers(frame_from_rows(spark, [(snapshot, observer)], schema), topology)


def _visible_objects(current: DataFrame, observer_row: DataFrame) -> DataFrame:
    """Return the other members' cluster objects that one queue manager can see (SEMANTICS S2).

    Grain: one row per object, with the `observer` whose view it comes from.
    """
    frames = []
    for _, kind, _, seen_by in OBJECT_TABLES:
        # The column `seen_by` says whose view applies to this kind: the observer's own, or the
        # default.
        viewer = observer_row.select(*VIEW_KEY, CLUSTERS, seen_by)
        objects = current.where(F.col(c.KIND) == kind.value)
        visible = remote_rows(viewer, objects, seen_by).where(in_clusters(c.CLUSTER))
        frames.append(visible.select(*_OBJECT_KEY, F.col(seen_by).alias(c.OBSERVER), ATTRIBUTES))
    return reduce(DataFrame.unionByName, frames)


def _attribute_map(kind: RecordKind) -> Column:
    pairs = [
        cell
        for column in _DISPLAYED_ATTRIBUTES[kind]
        for cell in (F.lit(column), F.col(column).cast("string"))
    ]
    return F.create_map(*pairs)


def _differing_attributes(displayed: Column, defined: Column) -> Column:
    """Return the names of the attributes whose displayed value differs from the definition.

    A missing value is not compared, unless it is in the definition and MQ has a default for it.
    """
    default_by_name = {
        column: column_default(table, column)
        for table, kind, *_ in OBJECT_TABLES
        for column in _DISPLAYED_ATTRIBUTES[kind]
    }
    # For these attributes, a missing value is unknown and does not mean the default.
    known = without_keys(default_by_name, (c.SUSPENDED, c.QMTYPE, c.QTYPE, c.CONNAME, c.TOPICSTR))
    defaults = F.create_map(
        *(F.lit(cell).cast("string") for pair in known.items() for cell in pair)
    )

    def differs(name: Column, value: Column) -> Column:
        return F.coalesce(value != F.coalesce(defined[name], defaults[name]), F.lit(False))

    return F.map_keys(F.map_filter(displayed, differs))


def _complete_kinds(lake: TableSource, snapshot_id: str, qmgr: str) -> frozenset[str]:
    rows = lake.read_or_empty(VIEWS.name, c.SNAPSHOT_ID, [snapshot_id])
    complete = rows.where((F.col(c.OBSERVER) == qmgr) & F.col(c.WHOLE)).select(c.TABLE).collect()
    tables = {row[c.TABLE] for row in complete}
    return frozenset(kind.value for table, kind, _, _ in OBJECT_TABLES if table in tables)


def _with_repository_paths(
    lake: TableSource, snapshot: str, observer: str, missing: Sequence[Row], joined: Collection[str]
) -> list[Row]:
    """Return the `missing` objects, each with how far its definition got towards the observer.

    The new key `path` says for each full repository whether it `knows` the object, or None without
    that repository's DISPLAY output. `stopped` says the same in words. It is None if the object's
    cluster has no full repository, or is not one of the observer's clusters (`joined`).
    """
    clusters = {row[c.CLUSTER] for row in missing}
    full = _full_repositories(_read_objects(lake, [snapshot], observer), clusters)
    names = sorted({row[NAME] for row in missing})
    views = {
        qmgr: _FullRepositoryView(lake, snapshot, qmgr, names)
        for qmgrs in full.values()
        for qmgr in qmgrs
    }
    rows = []
    for row in missing:
        repositories = full.get(row[c.CLUSTER], [])
        path = {qmgr: views[qmgr].knows(row) for qmgr in repositories if qmgr != observer}
        can_arrive = repositories and row[c.CLUSTER] in joined
        stopped = describe_where_stopped(row[c.QMGR], path, observer) if can_arrive else None
        knowing = [{c.QMGR: qmgr, "knows": knows} for qmgr, knows in path.items()]
        rows.append(row | {"path": knowing, "stopped": stopped})
    return rows


def _is_full_repository() -> Column:
    return F.col(ATTRIBUTES)[c.QMTYPE] == QmType.REPOS.value


def _full_repositories(current: DataFrame, clusters: set[str]) -> dict[str, list[str]]:
    rows = current.where(_is_full_repository() & F.col(c.CLUSTER).isin(sorted(clusters)))
    by_cluster: dict[str, list[str]] = {}
    pairs = rows.select(c.CLUSTER, c.QMGR).distinct().orderBy(c.CLUSTER, c.QMGR)
    for cluster, qmgr in pairs.collect():
        by_cluster.setdefault(cluster, []).append(qmgr)
    return by_cluster


class _FullRepositoryView:
    """The objects with certain names in one full repository's own view."""

    def __init__(self, lake: TableSource, snapshot: str, qmgr: str, names: Sequence[str]) -> None:
        rows = _read_objects(lake, [snapshot], qmgr).where(F.col(c.OBSERVER) != DEFAULT_OBSERVER)
        self._qmgr = qmgr
        # These are the kinds of object for which its DISPLAY output was ingested.
        self._kinds = {row[c.KIND] for row in rows.select(c.KIND).distinct().collect()}
        matching = rows.where(F.col(NAME).isin(list(names))).select(*_OBJECT_KEY).collect()
        self._objects = {tuple(row) for row in matching}

    def knows(self, row: Row) -> bool | None:
        """Return whether the full repository has an object; None without its DISPLAY output."""
        if row[c.QMGR] == self._qmgr:
            return True
        if row[c.KIND] not in self._kinds:
            return None
        return tuple(row[column] for column in _OBJECT_KEY) in self._objects


OTHER_CLUSTER: Final = "OTHER_CLUSTER"
NOT_SHARED: Final = "NOT_SHARED"
NEVER_SEEN: Final = "NEVER_SEEN"
NO_LONGER_SEEN: Final = "NO_LONGER_SEEN"
GONE: Final = "GONE"
_MISSING_TEXTS: Final = {
    OTHER_CLUSTER: "shared in a cluster that the queue manager is not in",
    NOT_SHARED: "not shared in a cluster",
    NEVER_SEEN: "missing from this partial repository: it has not been opened there yet, or the "
    "requested definition has not arrived",
    NO_LONGER_SEEN: (
        "visible in an earlier snapshot, but has since expired or been removed by REFRESH "
        "CLUSTER or RESET CLUSTER"
    ),
}
_MISSING_FROM_FULL_TEXTS: Final = {
    NEVER_SEEN: (
        "missing from this full repository: the definition has not arrived, so check the channel "
        "from the owner and the channels between the full repositories"
    ),
    NO_LONGER_SEEN: (
        "visible to this full repository in an earlier snapshot: its owner did not republish it "
        "in time, or it was removed by REFRESH CLUSTER or RESET CLUSTER"
    ),
}
_INCOMPLETE_VIEW_TEXT: Final = (
    "the view of this full repository is incomplete, because its DISPLAY command was filtered or "
    "named one object: ingest unfiltered output, such as that of DISPLAY QCLUSTER(*) ALL"
)
_MAX_QMGRS_LISTED: Final = 5
_WHEN: Final = "_when"
_SINCE: Final = "since"
_DIFFERS: Final = "differs"


@dataclass(frozen=True, slots=True)
class RepositoryView:
    """The cluster objects that a queue manager sees, lacks or holds out of date at a time.

    Attributes:
        snapshot_id: the snapshot in force, which applies from `valid_from`.
        repositories: its role in each cluster, FULL or PARTIAL.
        known: kind, name, qmgr, cluster, observer, attributes. Observer `*` is the default view.
        missing: kind, name, qmgr, cluster, why, last_seen, text. An object requested by name also
            has `path` (which full repositories have it) and `stopped`.
        stale: kind, name, qmgr, cluster, differs, since, age_seconds, at_least. `differs` lists
            the attributes, or GONE if the owner does not define the object.
        refresh: the maximum cost of REFRESH CLUSTER in each cluster where it is PARTIAL.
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
        return {
            "qmgr": self.qmgr,
            "at": format_timestamp(self.at, "seconds"),
            "snapshot_id": self.snapshot_id,
            "valid_from": format_timestamp(self.valid_from, "seconds"),
            "repositories": self.repositories,
            "known": list(self.known),
            "missing": list(self.missing),
            "stale": list(self.stale),
            "refresh": list(self.refresh),
        }


def repository_view(
    lake: TableSource, qmgr: str, at: datetime | None = None, name: str | None = None
) -> RepositoryView:
    """Return the cluster objects that a qmgr's repository has, lacks or holds out of date.

    `at` defaults to the start of the last valid snapshot. `name` selects the objects with that name
    or owner, including those that are not shared or are in other clusters.

    Raises:
        MissingSnapshotError: no snapshot is valid yet at that time.
        RepositoryError: the snapshot does not have the queue manager.
    """
    times = snapshot_catalog(lake).history(at)
    snapshot, valid_from = list(times.items())[-1]
    now = at or valid_from
    repository = _Repository(lake, qmgr, times)
    known = _collect_objects(repository.contents, now)
    return RepositoryView(
        qmgr=qmgr,
        at=now,
        snapshot_id=snapshot,
        valid_from=valid_from,
        repositories=repository.roles,
        known=[row for row in known if name in {None, row[NAME], row[c.QMGR]}],
        missing=repository.missing(name, now),
        stale=repository.stale(name, now),
        refresh=_refresh_costs(repository.current, known, qmgr, repository.roles),
    )


class _Repository:
    """One queue manager's repository in the last of some snapshots, whose starts are in `times`.

    Attributes:
        roles: FULL or PARTIAL, for each of its clusters.
        visible: the other members' objects that it sees.
        contents: those, and its own objects.
    """

    def __init__(self, lake: TableSource, qmgr: str, times: dict[str, datetime]) -> None:
        self.lake = lake
        self.qmgr = qmgr
        self.snapshot = list(times)[-1]
        self.current = inline(_read_objects(lake, [self.snapshot], qmgr))
        observer_row = inline(_observer_row(self.current, self.snapshot, qmgr))
        self.roles = _repository_roles(self.current, observer_row, qmgr)
        all_objects = _read_objects(lake, list(times), qmgr)
        schema = f"{c.SNAPSHOT_ID} string, {_WHEN} timestamp"
        starts = frame_from_rows(lake.spark, list(times.items()), schema)
        self.past = all_objects.join(broadcast(starts), c.SNAPSHOT_ID)
        self.visible = inline(_visible_objects(self.current, observer_row))
        self.contents = self.visible.unionByName(_own_objects(self.current, qmgr, list(self.roles)))

    def missing(self, name: str | None, now: datetime) -> list[Row]:
        clusters = list(self.roles)
        defined = self.current.where(_is_selected(name) & (F.col(c.OBSERVER) == DEFAULT_OBSERVER))
        # An object that is requested by name is looked for in all clusters, not only in these.
        if not name:
            defined = defined.where(F.col(c.CLUSTER).isin(clusters))
        key = list(_OBJECT_KEY)
        unseen = defined.select(*key).join(self.contents.select(*key), key, "left_anti")
        with_reasons = _with_missing_reason(inline(unseen), self.past, self.qmgr, clusters)
        rows = _collect_objects(with_reasons, now)
        if name is not None:
            rows = _with_repository_paths(self.lake, self.snapshot, self.qmgr, rows, self.roles)
        complete_kinds = _complete_kinds(self.lake, self.snapshot, self.qmgr)
        return [row | {"text": _explain_missing(row, self.roles, complete_kinds)} for row in rows]

    def stale(self, name: str | None, now: datetime) -> list[Row]:
        selected = self.visible.where(_is_selected(name))
        return _collect_objects(_stale_objects(self.current, self.past, selected, self.qmgr), now)


def _is_selected(name: str | None) -> Column:
    """True for the objects with this name or owner, or for all if there is no name."""
    return F.lit(True) if name is None else (F.col(NAME) == name) | (F.col(c.QMGR) == name)


def _explain_missing(row: Row, clusters: dict[str, str], complete_kinds: Collection[str]) -> str:
    """Say why a full or partial repository lacks a cluster object, and what to check.

    `clusters` has its role, FULL or PARTIAL, in each of its clusters. `complete_kinds` are the
    kinds of object for which its DISPLAY output was not filtered.
    """
    if clusters.get(row[c.CLUSTER]) != "FULL":
        return _MISSING_TEXTS[row["why"]]
    if row["why"] == NEVER_SEEN and row[c.KIND] not in complete_kinds:
        return _INCOMPLETE_VIEW_TEXT
    return _MISSING_FROM_FULL_TEXTS.get(row["why"], _MISSING_TEXTS[row["why"]])


def _repository_roles(current: DataFrame, observer_row: DataFrame, qmgr: str) -> dict[str, str]:
    """Return whether a queue manager is a FULL or PARTIAL repository in each of its clusters.

    Raises RepositoryError if the snapshot has neither its definitions nor its view.
    """
    is_related = (F.col(c.QMGR) == qmgr) | (F.col(c.OBSERVER) == qmgr)
    if current.where(is_related).isEmpty():
        names = sorted(str(row[c.QMGR]) for row in current.select(c.QMGR).distinct().collect())
        more = " ..." if len(names) > _MAX_QMGRS_LISTED else ""
        listed = ", ".join(names[:_MAX_QMGRS_LISTED]) + more
        raise RepositoryError(
            f"no queue manager {qmgr} in the cluster configuration that applied at that time. Use "
            f"--qmgr with one of these: {listed or 'none'}"
        )
    clusters = observer_row.select(CLUSTERS).collect()[0][CLUSTERS]
    as_repository = _own_objects(current, qmgr, list(clusters)).where(_is_full_repository())
    full = {row[c.CLUSTER] for row in as_repository.select(c.CLUSTER).distinct().collect()}
    return {name: "FULL" if name in full else "PARTIAL" for name in sorted(clusters)}


def _own_objects(current: DataFrame, qmgr: str, clusters: list[str]) -> DataFrame:
    """Return the channels, queues and topics that a queue manager advertises in its clusters.

    Its own DISPLAY output takes precedence over the definitions (SEMANTICS S2, S3).
    """
    rows = current.where((F.col(c.QMGR) == qmgr) & F.col(c.CLUSTER).isin(*clusters))
    best = F.max_by(F.struct(c.OBSERVER, ATTRIBUTES), F.col(c.OBSERVER) != DEFAULT_OBSERVER)
    return rows.groupBy(*_OBJECT_KEY).agg(best.alias("row")).select(*_OBJECT_KEY, "row.*")


def _with_missing_reason(
    unseen: DataFrame, past: DataFrame, qmgr: str, clusters: list[str]
) -> DataFrame:
    last = (
        past.where(F.col(c.OBSERVER) == qmgr)
        .groupBy(*_OBJECT_KEY)
        .agg(F.max(_WHEN).alias("last_seen"))
    )
    why = (
        F.when(F.col(c.CLUSTER) == "", NOT_SHARED)
        .when(~F.col(c.CLUSTER).isin(clusters), OTHER_CLUSTER)
        .when(F.col("last_seen").isNull(), NEVER_SEEN)
        .otherwise(NO_LONGER_SEEN)
    )
    return unseen.join(last, list(_OBJECT_KEY), "left").select(
        *_OBJECT_KEY, why.alias("why"), "last_seen"
    )


def _stale_objects(current: DataFrame, past: DataFrame, visible: DataFrame, qmgr: str) -> DataFrame:
    """Return the objects that a queue manager has cached differently from the owner's definition.

    `since` is when they began to differ: the first snapshot after the last whose definition matched
    the cached values. If none matched, it is the earliest snapshot, and `at_least` is true. An
    object is skipped if the snapshot has no definitions of that kind from its owner, because they
    may simply not have been ingested.
    """
    displayed = visible.where(F.col(c.OBSERVER) == qmgr)
    displayed = displayed.select(*_OBJECT_KEY, F.col(ATTRIBUTES).alias("shown"))
    differs_now = inline(_compare_with_definitions(displayed, current).where(F.size(_DIFFERS) > 0))
    compared = _compare_with_definitions(differs_now.select(*_OBJECT_KEY, "shown"), past)
    agreed = (
        compared.where(F.size(_DIFFERS) == 0)
        .groupBy(*_OBJECT_KEY)
        .agg(F.max(_WHEN).alias("agreed"))
    )
    since = (
        compared.join(agreed, list(_OBJECT_KEY), "left")
        .where(F.col("agreed").isNull() | (F.col(_WHEN) > F.col("agreed")))
        .groupBy(*_OBJECT_KEY)
        .agg(F.min(_WHEN).alias(_SINCE), F.max("agreed").isNull().alias("at_least"))
    )
    return differs_now.select(*_OBJECT_KEY, _DIFFERS).join(since, list(_OBJECT_KEY))


def _compare_with_definitions(displayed: DataFrame, rows: DataFrame) -> DataFrame:
    """Add `differs`: the attributes in which a cached cluster object and its definition differ.

    `displayed` has the cached attributes in `shown`. `rows` is `current` or `past`.

    Grain: one row per (object, snapshot that defines any object of its kind and owner).
    """
    defined = rows.where(F.col(c.OBSERVER) == DEFAULT_OBSERVER)
    snapshot = among((c.SNAPSHOT_ID, _WHEN), rows.columns)
    owners = defined.select(*snapshot, c.KIND, c.QMGR).distinct()
    definitions = defined.select(c.SNAPSHOT_ID, *_OBJECT_KEY, F.col(ATTRIBUTES).alias("defined"))
    differences = F.when(F.col("defined").isNull(), F.array(F.lit(GONE))).otherwise(
        _differing_attributes(F.col("shown"), F.col("defined"))
    )
    return (
        displayed.join(owners, [c.KIND, c.QMGR])
        .join(definitions, [c.SNAPSHOT_ID, *_OBJECT_KEY], "left")
        .withColumn(_DIFFERS, differences)
    )


def _collect_objects(frame: DataFrame, now: datetime) -> list[Row]:
    """Collect cluster objects as sorted dicts, with timestamps as text and ages in seconds."""
    rows = collect_dicts(frame)
    rows.sort(key=lambda row: tuple(str(row[column]) for column in _OBJECT_KEY))
    for row in rows:
        if _SINCE in row:
            row["age_seconds"] = int((now - row[_SINCE].astimezone(UTC)).total_seconds())
            row[_SINCE] = format_timestamp(row[_SINCE], "seconds")
        if row.get("last_seen") is not None:
            row["last_seen"] = format_timestamp(row["last_seen"], "seconds")
        if ATTRIBUTES in row:
            in_order = _DISPLAYED_ATTRIBUTES[RecordKind(row[c.KIND])]
            row[ATTRIBUTES] = without_nulls({name: row[ATTRIBUTES].get(name) for name in in_order})
    return rows


def _refresh_costs(
    current: DataFrame, known: Sequence[Row], qmgr: str, clusters: dict[str, str]
) -> list[Row]:
    """Estimate REFRESH CLUSTER's worst-case messages where a qmgr is a partial repository.

    `known` has the objects in its repository, and `clusters` its role in each cluster.
    """
    is_own = F.col(c.QMGR) == qmgr
    # Its own row says that it is a partial repository here, whatever other views say.
    is_full = _is_full_repository() & ~is_own
    counted = (
        current.where(F.col(c.CLUSTER).isin(list(clusters)))
        .groupBy(c.CLUSTER)
        .agg(
            F.count_distinct(_if_kind(RecordKind.QMGR, c.QMGR)).alias("qmgrs"),
            F.count_distinct(F.when(is_full, F.col(c.QMGR))).alias("full"),
            # A topic counts once per host. For other kinds the text is null, and is not counted.
            F.count_distinct(F.concat(_if_kind(RecordKind.TOPIC, NAME), F.lit(" "), c.QMGR)).alias(
                "topics"
            ),
            F.count_distinct(F.when(is_own, _if_kind(RecordKind.TOPIC, NAME))).alias("own_topics"),
        )
    )
    counts = {row[c.CLUSTER]: row.asDict() for row in counted.collect()}
    costs = []
    for cluster, role in clusters.items():
        # The estimate needs at least one full and one partial repository.
        if role == "PARTIAL" and 1 <= counts[cluster]["full"] < counts[cluster]["qmgrs"]:
            case = _worst_refresh_case(counts[cluster], cluster, known, qmgr)
            costs.append({"cluster": cluster, **estimate_refresh_cost(case).to_json()})
    return costs


def _if_kind(kind: RecordKind, column: str) -> Column:
    return F.when(F.col(c.KIND) == kind.value, F.col(column))


def _of_kind(objects: Sequence[Row], cluster: str, kind: RecordKind) -> list[Row]:
    return [row for row in objects if row[c.CLUSTER] == cluster and row[c.KIND] == kind]


def _worst_refresh_case(counts: Row, cluster: str, known: Sequence[Row], qmgr: str) -> RefreshCase:
    """Collect the counts from which to estimate REFRESH CLUSTER's worst-case cost on one qmgr.

    It assumes that all partial repositories use its queues, and that it reopens every cached queue.
    """
    queues = _of_kind(known, cluster, RecordKind.QUEUE)
    hosted = {row[NAME] for row in queues if row[c.QMGR] == qmgr}
    # Another member's queue is in its own view only if an application has opened it.
    opened = [row for row in queues if row[c.QMGR] != qmgr and row[c.OBSERVER] == qmgr]
    other_partials = counts["qmgrs"] - counts["full"] - 1
    members = _of_kind(known, cluster, RecordKind.QMGR)
    full = {row[c.QMGR] for row in members if row[ATTRIBUTES].get(c.QMTYPE) == QmType.REPOS}
    return RefreshCase(
        qmgrs=counts["qmgrs"],
        full=counts["full"],
        own_queues=len(hosted),
        users=other_partials,
        users_of_each=other_partials,
        opened=len({row[NAME] for row in opened}),
        instances=len(opened),
        # Every member is sent the full repositories, so only the other hosts are looked up.
        hosts=len({row[c.QMGR] for row in opened} - full),
        topics=counts["topics"],
        own_topics=counts["own_topics"],
    )


_SEEN: Final = "seen"
_DEFINED: Final = "defined"


def count_view_mismatches(lake: TableSource, snapshot_id: str) -> list[Row]:
    """Count the cluster objects that each queue manager sees differently from their definitions.

    It compares the same attributes as `clwl repository`. Absent objects count only in the
    observer's clusters, and only if it has its own view of that table.

    Grain: one row per (observer, table) with a mismatch: `differs`, `unknown` and `absent`.
    """
    mismatches = []
    receivers = lake.read_or_empty("cluster_channels", c.SNAPSHOT_ID, [snapshot_id])
    shared = receivers.where(F.col(c.CLUSTER) != "")
    clusters = shared.select(F.col(c.QMGR).alias(c.OBSERVER), c.CLUSTER).distinct()
    for table, kind, name_column, _ in OBJECT_TABLES:
        objects = lake.read_or_empty(table, c.SNAPSHOT_ID, [snapshot_id])
        keys = (c.QMGR, name_column, c.CLUSTER)
        is_defined = F.col(c.OBSERVER) == DEFAULT_OBSERVER
        defined = objects.where(is_defined).select(*keys, _attribute_map(kind).alias(_DEFINED))
        displayed = objects.where(~is_defined & (F.col(c.OBSERVER) != F.col(c.QMGR)))
        seen = displayed.select(c.OBSERVER, *keys, _attribute_map(kind).alias(_SEEN))

        is_unlike = F.size(_differing_attributes(F.col(_SEEN), F.col(_DEFINED))) > 0
        compared = seen.join(defined, list(keys), "left")
        counts = compared.groupBy(c.OBSERVER).agg(
            F.count_if(F.col(_DEFINED).isNotNull() & is_unlike).alias("differs"),
            F.count_if(F.col(_DEFINED).isNull()).alias("unknown"),
        )
        absent = _count_absent(displayed.select(c.OBSERVER, *keys), defined.select(*keys), clusters)
        counts = counts.join(absent, c.OBSERVER, "left").fillna({"absent": 0})
        wrong = counts.where("differs + unknown + absent > 0").orderBy(c.OBSERVER)
        mismatches += [{**row.asDict(), "table": table} for row in wrong.collect()]
    return mismatches


def _count_absent(displayed: DataFrame, defined: DataFrame, clusters: DataFrame) -> DataFrame:
    """Count the other members' cluster objects that each queue manager's DISPLAY output lacks.

    It subtracts counts, to avoid joining every observer with every object.
    """
    # `clusters` has the (observer, cluster) memberships.
    observers = displayed.select(c.OBSERVER).distinct().join(clusters, c.OBSERVER)
    sizes = defined.groupBy(c.CLUSTER).agg(F.count(F.lit(1)).alias("size"))
    own = defined.groupBy(F.col(c.QMGR).alias(c.OBSERVER), c.CLUSTER).agg(
        F.count(F.lit(1)).alias("own")
    )
    key = [c.OBSERVER, c.CLUSTER]
    defined_there = observers.join(sizes, c.CLUSTER).join(own, key, "left").fillna({"own": 0})
    # An observer should see every object in its clusters that it does not own itself.
    expected = defined_there.groupBy(c.OBSERVER).agg(
        F.sum(F.col("size") - F.col("own")).alias("expected")
    )
    visible = displayed.join(defined, defined.columns, "left_semi").join(clusters, key, "left_semi")
    known = visible.groupBy(c.OBSERVER).agg(F.count(F.lit(1)).alias("known"))
    counts = expected.join(known, c.OBSERVER, "left").fillna({"known": 0})
    return counts.select(c.OBSERVER, (F.col("expected") - F.col("known")).alias("absent"))
