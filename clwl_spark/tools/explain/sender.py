"""Notes about the putting queue manager: what it sees, whom it asks, and who may put there.

A function for a note returns "" if the note does not apply.
"""

from collections.abc import Mapping, Sequence
from operator import attrgetter, itemgetter
from typing import Final

from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.vocabulary import (
    DEFAULT_OBSERVER,
    SCTQ,
    ClusterRoute,
    ObjectType,
    PlanKind,
    QmType,
    QueueType,
    Reach,
)
from clwl_spark.routing.paths.put_plans import (
    UNKNOWN_NAME_REASONS,
    PlannedPut,
    chosen_name,
    topic_string,
)
from clwl_spark.routing.planning.put_authority import put_permissions
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import SnapshotCatalog
from clwl_spark.snapshots.history_resets import consecutive_pairs
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.tables import (
    AUTHORITIES,
    CLUSTER_CHANNELS,
    QUEUES,
    SNAPSHOT_RESETS,
    TOPICS,
    VIEWS,
    Table,
)
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.caveats import topic_levels

_MAX_CACHED_SENDERS: Final = 500
_TOPIC_KEY: Final = itemgetter(c.TOPIC, c.CLUSTER, c.QMGR)


def count_history_resets(snapshot: Snapshot, catalog: SnapshotCatalog, qmgr: str) -> int:
    """Return the number of known resets of a queue manager's history, up to the snapshot."""

    def count() -> int:
        rows = snapshot.in_memory(SNAPSHOT_RESETS.name, c.QMGR, [qmgr]).to_pylist()
        resets = {(row[c.SNAPSHOT_ID], row[c.PREVIOUS_ID]) for row in rows if row[c.IS_RESET]}
        pairs = consecutive_pairs(catalog.valid_up_to(snapshot.snapshot_id))
        return len(resets.intersection(pairs))

    return snapshot.memo.get("resets", lambda: Memo(_MAX_CACHED_SENDERS)).get(qmgr, count)


def cluster_view(snapshot: Snapshot, qmgr: str) -> dict[str, str]:
    """Return by table whose view of remote objects a queue manager uses: its own, or `*`.

    Source: SEMANTICS S2.
    """
    view = {}
    for table in (CLUSTER_CHANNELS, QUEUES, TOPICS):
        owners = snapshot.names(table.name, c.QMGR, lambda col: col(c.OBSERVER) == qmgr)
        view[table.name] = qmgr if owners - {qmgr} else DEFAULT_OBSERVER
    return view


def view_note(put: PlannedPut, view: Mapping[str, str]) -> str:
    """Describe the sender's `cluster_view`."""
    qmgr = put.qmgr
    displayed = [table for table, observer in view.items() if observer == qmgr]
    if not displayed:
        return f"cluster view: {qmgr} is assumed to know every object defined in its clusters"

    note = f"cluster view: remote {_tables_text(displayed)} come from {qmgr}'s own DISPLAY output"
    complete = put.index.names(
        VIEWS.name, c.TABLE, lambda col: (col(c.OBSERVER) == qmgr) & col(c.WHOLE)
    )
    incomplete = other_than(displayed, *complete)
    # Only a full repository would know everything.
    if incomplete and _repository_clusters(put):
        note += f", which is incomplete for {_tables_text(incomplete)}"
    return note


def _tables_text(tables: Sequence[str]) -> str:
    """Name tables in prose, as in `cluster channels and queues`."""
    return " and ".join(tables).replace("_", " ")


def _repository_clusters(put: PlannedPut) -> set[str]:
    """Return the clusters of which the sender is a full repository."""
    receivers = defined_or_displayed(put.index, put.qmgr, CLUSTER_CHANNELS, c.QMGR, [put.qmgr])
    return {row[c.CLUSTER] for row in receivers if row[c.QMTYPE] == QmType.REPOS}


def defined_or_displayed(
    snapshot: Snapshot, qmgr: str, table: Table, column: str, values: Sequence[str]
) -> list[Row]:
    """Look up rows in both the default view and a queue manager's own DISPLAY output.

    Unlike `Snapshot.seen_by`, this includes what it would learn at a first open.
    """
    defined = snapshot.lookup(table, column, values, observer=DEFAULT_OBSERVER)
    return defined + snapshot.lookup(table, column, values, observer=qmgr)


def first_open_note(put: PlannedPut) -> str:
    """Describe what the full repositories would answer about a name that is not cached yet."""
    if not put.plan[c.FIRST_OPEN]:
        return ""
    qmgr = put.qmgr
    name = chosen_name(put.plan)
    found_in = {candidate[c.INSTANCE_CLUSTER] for candidate in put.candidates}
    if found_in and found_in <= _repository_clusters(put):
        return (
            f"first open: {qmgr} is a full repository, but its DISPLAY output was filtered or "
            f"covers only one object, so the definitions of {name} are used"
        )

    clusters = sorted(put.index.clusters(qmgr))
    members = defined_or_displayed(put.index, qmgr, CLUSTER_CHANNELS, c.CLUSTER, clusters)
    repositories = {row[c.QMGR] for row in members if row[c.QMTYPE] == QmType.REPOS} - {qmgr}
    result = "no full repository can answer, so this result uses other queue managers' definitions"
    if put.reason in UNKNOWN_NAME_REASONS:  # Only its own clusters can supply a name (P35).
        result = f"the lookup fails, because it is only in clusters that {qmgr} is not in"
    elif repositories:
        result = f"it would learn this from {' and '.join(sorted(repositories))}"
    return (
        f"first open: {qmgr} has not yet looked up {name} or a queue manager that hosts it; "
        f"{result}"
    )


def authority_note(put: PlannedPut) -> str:
    """Say on which object MQ checks put authority, and which profiles apply.

    Source: CONTRACT, "What MQ's texts become", 13; the sources on transmission queues and aliases.
    """
    if put.reason or put.is_from_cluster or put.plan[c.OBJECT_TYPE] != ObjectType.QUEUE:
        return ""
    records = put.index.lookup(AUTHORITIES, c.QMGR, [put.qmgr])
    if not records:
        return ""
    name, why = _authority_object(put)
    by_profile = group_by(put_permissions(records, name), attrgetter("profile", "may_put"))
    parts = []
    for (profile, may_put), permissions in sorted(by_profile.items()):
        who = ", ".join(f"{each.entity_type.lower()} {each.entity}" for each in permissions)
        parts.append(f"profile {profile} {'allows' if may_put else 'does not allow'} {who} to put")
    profiles = "; ".join(parts) or "no profile matches, so only administrators can put"
    return f"put authority is checked on {name}, {why}: {profiles}"


def _authority_object(put: PlannedPut) -> tuple[str, str]:
    """Return the object on which MQ checks put authority, and the reason as text.

    A put to a cluster queue that has no local definition is checked on
    SYSTEM.CLUSTER.TRANSMIT.QUEUE, whichever transmission queue its channel uses.
    """
    qmgr = put.qmgr
    name = put.plan[c.OBJECT_NAME]
    named_qmgr = put.plan[c.OBJECT_QMGR]
    is_remote = named_qmgr not in ("", qmgr)
    # A QREMOTE without an RNAME is a queue manager alias.
    defines_queue = any(
        row[c.QMGR] == qmgr and (row[c.QTYPE] != QueueType.QREMOTE or row[c.RNAME])
        for row in defined_or_displayed(put.index, qmgr, QUEUES, c.QUEUE, [name])
    )
    if defines_queue and not is_remote:
        return name, f"which {qmgr} defines"
    if put.plan[c.KIND] == PlanKind.LOCAL:
        return put.name, "a local queue"
    if put.plan[c.KIND] == PlanKind.XMITQ:
        return put.plan[c.XMITQ], f"the transmission queue to {named_qmgr or name}"
    if is_remote:
        return SCTQ, f"because {qmgr} has no local definition for {named_qmgr}"
    return SCTQ, f"because {qmgr} has no local definition of the queue"


def local_publication_note(put: PlannedPut) -> str:
    """Explain why a publication stays on its queue manager.

    Source: SEMANTICS 9, P17, P18, P38, P39.
    """
    if not put.is_publication or put.reason or put.plan[c.KIND] != PlanKind.LOCAL:
        return ""
    qmgr = put.qmgr
    if put.plan[c.SCOPE] == Reach.QMGR:
        return f"scope QMGR: only subscribers on {qmgr} receive the publication"

    # A put to an alias of a topic is published here, however it has arrived.
    has_arrived = put.is_from_cluster and put.plan[c.OBJECT_TYPE] == ObjectType.TOPIC
    levels = topic_levels(put)
    topics = [row for row in put.index.seen_by(qmgr, TOPICS) if row[c.TOPICSTR] in levels]
    scoped = [row for row in topics if row[c.TOPICSTR] and row[c.PUB_SCOPE] in tuple(Reach)]
    if scoped and not has_arrived:
        # The nearest topic decides, and the queue manager's own comes before another's.
        topic = min(
            scoped, key=lambda row: (-len(row[c.TOPICSTR]), row[c.QMGR] != qmgr, _TOPIC_KEY(row))
        )
        if topic[c.PUB_SCOPE] == Reach.QMGR:
            where = f"in cluster {topic[c.CLUSTER]}" if topic[c.CLUSTER] else "not shared"
            return (
                f"topic {topic[c.TOPIC]} on {topic[c.QMGR]} ({where}) has PUBSCOPE(QMGR): only "
                f"subscribers on {qmgr} receive the publication"
            )
    return _no_route_note(put, topics, has_arrived=has_arrived)


def _no_route_note(put: PlannedPut, topics: Sequence[Row], *, has_arrived: bool) -> str:
    """Explain why no other queue manager gets a publication although its scope is ALL.

    `topics` are the topic objects that the sender sees at and above its topic string.
    """
    qmgr = put.qmgr
    clusters = put.index.clusters(qmgr)
    shared = [row for row in topics if row[c.CLUSTER] in clusters]
    if not shared:
        return f"{qmgr}'s clusters have no topic object at or above {topic_string(put.plan)}"
    by_object = group_by(shared, lambda row: (-len(row[c.TOPICSTR]), row[c.TOPIC]))
    nearest = by_object[min(by_object)]
    name = nearest[0][c.TOPIC]
    if all(row[c.CLROUTE] != ClusterRoute.TOPICHOST for row in nearest):
        return (
            f"topic {name} is CLROUTE(DIRECT), and no other queue manager subscribes cluster-wide"
        )
    if has_arrived:
        return (
            f"the publication arrived over a cluster channel and stays on {qmgr}, a topic host "
            f"of {name}"
        )
    return f"{qmgr} is itself a topic host of {name}, so it does not choose one"
