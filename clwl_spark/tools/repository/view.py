"""Compare a queue manager's view of its clusters with the owners' definitions.

The snapshot in force is read as rows. Earlier ones can be thousands, so they are queried, and only
to find out since when an object has been missing or out of date.

Source: SEMANTICS S1 to S3; Hughson's deck.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from operator import itemgetter
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.stored_snapshots.repeats import last_confirmed
from clwl_spark.mq.vocabulary import DEFAULT_OBSERVER, QmType
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource, column_tuples
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import collect_dicts, frame_from_rows
from clwl_spark.tables import VIEWS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros
from clwl_spark.tools.repository.knowledge import describe_where_stopped
from clwl_spark.tools.repository.model import RecordKind, RepositoryError
from clwl_spark.tools.repository.objects import OBJECT_TABLES, ObjectKey, ObjectTable
from clwl_spark.tools.repository.refresh_cost import RefreshCase, estimate_refresh_cost

NAME: Final = "name"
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
_POSITION: Final = "position"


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

    `at` defaults to the time of the last valid capture. `name` selects the objects with that name
    or owner, including those that are not shared or are in other clusters.

    Raises:
        MissingSnapshotError: no snapshot is valid yet at that time.
        RepositoryError: the snapshot does not have the queue manager.
    """
    starts = snapshot_catalog(lake).history(at)
    snapshot_id, valid_from = list(starts.items())[-1]
    now = at or from_epoch_micros(last_confirmed(lake, to_epoch_micros(valid_from)))
    repository = _Repository(lake, qmgr, starts)
    known = [
        key._asdict() | {c.OBSERVER: observer, "attributes": _as_texts(attributes)}
        for key, (observer, attributes) in sorted(repository.contents.items())
        if _is_selected(key, name)
    ]
    return RepositoryView(
        qmgr=qmgr,
        at=now,
        snapshot_id=snapshot_id,
        valid_from=valid_from,
        repositories=repository.roles,
        known=known,
        missing=[row for objects in OBJECT_TABLES for row in repository.missing(objects, name)],
        stale=[row for objects in OBJECT_TABLES for row in repository.stale(objects, name, now)],
        refresh=list(repository.refresh_costs()),
    )


def _is_selected(key: ObjectKey, name: str | None) -> bool:
    return name in (None, key.name, key.qmgr)


def _as_texts(attributes: Row) -> dict[str, str]:
    return {
        name: str(value).lower() if isinstance(value, bool) else str(value)
        for name, value in attributes.items()
    }


class _Repository:
    """One queue manager's repository in the last of some snapshots.

    Attributes:
        defined: the attributes of each object, as its owner defines it.
        displayed: those in this queue manager's DISPLAY output.
        contents: the objects that it has in its clusters, each with its observer and attributes.
        roles: FULL or PARTIAL, for each of its clusters.
    """

    def __init__(self, lake: TableSource, qmgr: str, starts: dict[str, datetime]) -> None:
        self.lake = lake
        self.qmgr = qmgr
        self.snapshot_ids = list(starts)
        self.starts = list(starts.values())
        self.stored = {table: table.read(lake, self.snapshot_ids[-1]) for table in OBJECT_TABLES}
        self.defined: dict[ObjectKey, Row] = {}
        self.displayed: dict[ObjectKey, Row] = {}
        for objects, rows in self.stored.items():
            self.defined |= objects.observed(rows, DEFAULT_OBSERVER)
            self.displayed |= objects.observed(rows, qmgr)
        self._check_qmgr()

        # Its DISPLAY of others' objects replaces the default view of that kind (SEMANTICS S2).
        cached_kinds = {key.kind for key in self.displayed if key.qmgr != qmgr}
        visible = {
            key: (DEFAULT_OBSERVER, attributes)
            for key, attributes in self.defined.items()
            if key.qmgr == qmgr or key.kind not in cached_kinds
        }
        visible |= {key: (qmgr, attributes) for key, attributes in self.displayed.items()}

        receivers = {
            key: attributes
            for key, (_, attributes) in visible.items()
            if key.kind == RecordKind.QMGR and key.qmgr == qmgr and key.cluster
        }
        full_in = {key.cluster for key in receivers if _is_full(receivers[key])}
        clusters = sorted({key.cluster for key in receivers})
        self.roles = {cluster: "FULL" if cluster in full_in else "PARTIAL" for cluster in clusters}
        self.contents = {key: seen for key, seen in visible.items() if key.cluster in self.roles}

        # A queue manager is a full repository if its definition or this view says so.
        self.full_repositories = {
            (key.cluster, key.qmgr)
            for key, attributes in (*self.defined.items(), *self.displayed.items())
            if _is_full(attributes)
        }

    def _check_qmgr(self) -> None:
        owners = sorted({key.qmgr for key in self.defined})
        if self.qmgr in owners or self.displayed:
            return
        more = " ..." if len(owners) > _MAX_QMGRS_LISTED else ""
        listed = ", ".join(owners[:_MAX_QMGRS_LISTED]) + more
        raise RepositoryError(
            f"no queue manager {self.qmgr} in the cluster configuration that applied at that time. "
            f"Use --qmgr with one of these: {listed or 'none'}"
        )

    def _history(self, objects: ObjectTable, observer: str) -> DataFrame:
        """Return an observer's rows in all snapshots, each with its snapshot's `position`."""
        schema = f"{_POSITION} int, {c.SNAPSHOT_ID} string"
        positions = frame_from_rows(self.lake.spark, list(enumerate(self.snapshot_ids)), schema)
        rows = self.lake.read_or_empty(objects.table, c.SNAPSHOT_ID, self.snapshot_ids)
        return rows.where(F.col(c.OBSERVER) == observer).join(broadcast(positions), c.SNAPSHOT_ID)

    def missing(self, objects: ObjectTable, name: str | None) -> Iterator[Row]:
        # An object that is requested by name is looked for in all clusters, not only in these.
        keys = sorted(
            key
            for key in self.defined.keys() - self.contents.keys()
            if key.kind == objects.kind
            and _is_selected(key, name)
            and (name or key.cluster in self.roles)
        )
        if not keys:
            return
        by_object = self._history(objects, self.qmgr).groupBy(*objects.key_columns)
        last_seen = {
            objects.key(row): format_timestamp(self.starts[row[_POSITION]], "seconds")
            for row in collect_dicts(by_object.agg(F.max(_POSITION).alias(_POSITION)))
        }
        views = self.lake.in_memory(VIEWS.name, c.SNAPSHOT_ID, self.snapshot_ids[-1:])
        complete = column_tuples(views, c.OBSERVER, c.TABLE, c.WHOLE)
        is_complete = (self.qmgr, objects.table, True) in complete
        paths = {} if name is None else self._paths(objects, keys)

        for key in keys:
            if not key.cluster:
                why = NOT_SHARED
            elif key.cluster not in self.roles:
                why = OTHER_CLUSTER
            else:
                why = NO_LONGER_SEEN if key in last_seen else NEVER_SEEN
            if self.roles.get(key.cluster) != "FULL":
                text = _MISSING_TEXTS[why]
            elif why == NEVER_SEEN and not is_complete:
                text = _INCOMPLETE_VIEW_TEXT
            else:
                text = _MISSING_FROM_FULL_TEXTS[why]
            row = {**key._asdict(), "why": why, "last_seen": last_seen.get(key)}
            yield row | paths.get(key, {}) | {"text": text}

    def _paths(self, objects: ObjectTable, keys: Sequence[ObjectKey]) -> dict[ObjectKey, Row]:
        """Return how far the definition of each missing object got towards this queue manager.

        `path` says for each full repository whether it `knows` the object, or None without that
        repository's DISPLAY output. `stopped` says the same in words. It is None if the object's
        cluster has no full repository, or is not one of this queue manager's.
        """
        paths = {}
        for cluster, in_cluster in group_by(keys, lambda key: key.cluster).items():
            full = self._full_repositories_of(cluster)
            views = {qmgr: objects.observed(self.stored[objects], qmgr) for qmgr in full}
            views.pop(self.qmgr, None)
            for key in in_cluster:
                path = {
                    qmgr: key.qmgr == qmgr or (key in view if view else None)
                    for qmgr, view in views.items()
                }
                can_arrive = full and cluster in self.roles
                paths[key] = {
                    "path": [{c.QMGR: qmgr, "knows": knows} for qmgr, knows in path.items()],
                    "stopped": (
                        describe_where_stopped(key.qmgr, path, self.qmgr) if can_arrive else None
                    ),
                }
        return paths

    def _full_repositories_of(self, cluster: str) -> list[str]:
        return sorted(qmgr for full_in, qmgr in self.full_repositories if full_in == cluster)

    def stale(self, objects: ObjectTable, name: str | None, now: datetime) -> Iterator[Row]:
        """Yield the objects that it has cached differently from the owner's definition.

        `since` is when they began to differ: the first snapshot after the last whose definition
        matched the cached values. If none matched, it is the earliest, and `at_least` is true.
        A snapshot that has no definitions of that kind from the owner does not count, because they
        may simply not have been ingested.
        """

        def differences(key: ObjectKey, definitions: dict[ObjectKey, Row]) -> list[str]:
            if key not in definitions:
                return [GONE]
            return objects.differences(self.displayed[key], definitions[key])

        owners = {key.qmgr for key in self.defined if key.kind == objects.kind} - {self.qmgr}
        keys = sorted(
            key
            for key in self.displayed.keys() & self.contents.keys()
            if key.kind == objects.kind
            and key.qmgr in owners
            and _is_selected(key, name)
            and differences(key, self.defined)
        )
        if not keys:
            return

        history = self._history(objects, DEFAULT_OBSERVER)
        history = history.where(F.col(c.QMGR).isin(sorted({key.qmgr for key in keys})))
        by_owner = history.groupBy(c.QMGR).agg(F.collect_set(_POSITION).alias(_POSITION))
        ingested = {row[c.QMGR]: row[_POSITION] for row in by_owner.collect()}
        named = history.where(F.col(objects.name_column).isin(sorted({key.name for key in keys})))
        rows = collect_dicts(named.select(_POSITION, *objects.key_columns, *objects.attributes))
        definitions_at = {
            position: objects.by_key(of_snapshot)
            for position, of_snapshot in group_by(rows, itemgetter(_POSITION)).items()
        }
        for key in keys:
            positions = sorted(ingested[key.qmgr])
            since = self.starts[-1]
            while positions and differences(key, definitions_at.get(positions[-1], {})):
                since = self.starts[positions.pop()]
            yield {
                **key._asdict(),
                "differs": differences(key, self.defined),
                "since": format_timestamp(since, "seconds"),
                "at_least": not positions,
                "age_seconds": int((now - since).total_seconds()),
            }

    def refresh_costs(self) -> Iterator[Row]:
        """Estimate REFRESH CLUSTER's worst-case messages where it is a partial repository.

        That is if all partial repositories use its queues, and it reopens every cached queue.
        """

        def of_kind(keys: Collection[ObjectKey], kind: str, cluster: str) -> list[ObjectKey]:
            return [key for key in keys if key.kind == kind and key.cluster == cluster]

        all_keys = self.defined.keys() | self.displayed.keys()
        for cluster, role in self.roles.items():
            members = {key.qmgr for key in of_kind(all_keys, RecordKind.QMGR, cluster)}
            # Its own row says that it is a partial repository here, whatever other views say.
            full = set(self._full_repositories_of(cluster)) - {self.qmgr}
            if role == "FULL" or not full:
                continue
            topics = of_kind(all_keys, RecordKind.TOPIC, cluster)
            queues = of_kind(self.contents, RecordKind.QUEUE, cluster)
            # Another member's queue is in its own view only if an application has opened it.
            opened = [key for key in queues if key.qmgr != self.qmgr and key in self.displayed]
            # Every member is sent the full repositories, so only the other hosts are looked up.
            receivers = of_kind(self.contents, RecordKind.QMGR, cluster)
            known_full = {key.qmgr for key in receivers if _is_full(self.contents[key][1])}
            other_partials = len(members) - len(full) - 1
            case = RefreshCase(
                qmgrs=len(members),
                full=len(full),
                own_queues=sum(key.qmgr == self.qmgr for key in queues),
                users=other_partials,
                users_of_each=other_partials,
                opened=len({key.name for key in opened}),
                instances=len(opened),
                hosts=len({key.qmgr for key in opened} - known_full),
                topics=len(topics),
                own_topics=sum(key.qmgr == self.qmgr for key in topics),
            )
            yield {"cluster": cluster, **estimate_refresh_cost(case).to_json()}


def _is_full(attributes: Row) -> bool:
    return attributes.get(c.QMTYPE) == QmType.REPOS
