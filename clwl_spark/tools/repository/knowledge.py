"""Report which objects a simulated repository has, lacks or holds out of date, and why.

A node is a simulated queue manager. Its `own` has the records of the objects that it defines, and
its `cache` those of the others. An interest is the kind and name by which a partial repository
subscribes to an object.

Source: Hughson's deck, "WMQ Cluster Architecture", "Implementation recommendations" (debugging),
and "Cluster Topic Hosts" (overdue updates).
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from clwl_spark.mq.text.plurals import plural
from clwl_spark.rows import Row, without_keys
from clwl_spark.tables.timestamps import format_timestamp, optional_timestamp
from clwl_spark.tools.repository.model import (
    CacheRecord,
    Cluster,
    KnownReason,
    MessageKind,
    Node,
    RecordKind,
    UnknownReason,
)


def describe_where_stopped(owner: str, path: Mapping[str, bool | None], observer: str) -> str:
    """Say how far a definition got from its owner, via the full repositories, to `observer`.

    `path` says whether each full repository has the object; None = unknown.
    """
    if not path:
        return (
            "no other full repository is known, so check the channels between "
            f"{owner} and {observer}"
        )
    having = sorted(name for name, knows in path.items() if knows)
    lacking = sorted(name for name, knows in path.items() if knows is False)
    if not having and not lacking:
        views = f"{plural(len(path), 'view')} from {_join_names(sorted(path))}"
        return f"the lake has no {views}: ingest {plural(len(path), 'its', 'their')} DISPLAY output"
    if not having:
        return f"between {owner} and the full repositories: {_lack_it(lacking)}"
    if lacking:
        return f"between full repositories: {_have_it(having)}, and {_lack_it(lacking)}"
    return f"between the full repositories and {observer}: {_have_it(having)}"


def _join_names(names: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))


def _overdue_message_id(node: Node, record: CacheRecord) -> str:
    """Return the number of the message that MQ logs when a cluster object's update is overdue.

    Source: IBM's APARs PH34265, IT28022 and IT40792. The notes of Hughson's deck give AMQ9465 and
    AMQ9466 for topics, but its slide lists those as the messages for conflicting definitions.
    """
    if node.full and record.key.kind is RecordKind.QMGR:
        return "AMQ9469 (z/OS: CSQX469E)"
    return "AMQ9456 (z/OS: CSQX456I)"


def _have_it(names: list[str]) -> str:
    return f"{_join_names(names)} {plural(len(names), 'has', 'have')} it"


def _lack_it(names: list[str]) -> str:
    return f"{_join_names(names)} {plural(len(names), 'does', 'do')} not have it"


def _overdue_row(cluster: Cluster, node: Node, record: CacheRecord) -> dict[str, Any] | None:
    """Return MQ's log warning for a cached cluster object not republished in time, or None."""
    expected = record.published + cluster.periods.republish
    if record.key in node.own or expected >= cluster.now:
        return None
    due = format_timestamp(expected, "seconds")
    expires = format_timestamp(record.expires(cluster.periods), "seconds")
    text = (
        f"{_overdue_message_id(node, record)}: {node.name} expected {record.qmgr} to republish "
        f"{record.key.kind.lower()} {record.key.name} by {due}, but has received no update. The "
        f"definition expires at {expires}"
    )
    return _key_columns(record) | {"expected": due, "expires": expires, "text": text}


@dataclass(frozen=True, slots=True)
class Knowledge:
    """The contents of a simulated queue manager's repository at one time.

    Each row starts with the object's kind, name, qmgr and qmid.

    Attributes:
        full: it is a full repository.
        known: how, learned, published, expires, attributes.
        missing: why, since, text, path (which full repositories have it), stopped.
        stale: seen, defined, since, age_seconds.
        overdue: expected (when the update was due), expires, text (MQ's log message).
    """

    qmgr: str
    full: bool
    at: datetime
    known: Sequence[Row]
    missing: Sequence[Row]
    stale: Sequence[Row]
    overdue: Sequence[Row] = ()


def inspect_repository(cluster: Cluster, name: str, object_name: str | None = None) -> Knowledge:
    """Return the objects that a simulated queue manager has, lacks or holds out of date.

    `object_name` selects the objects with that name or owner. Rows are sorted by kind, name and
    owner. Raises RepositoryError if there is no queue manager `name`.
    """
    node = cluster.node(name)

    def selected(records: Iterable[CacheRecord]) -> list[CacheRecord]:
        named = (x for x in records if object_name in {None, x.key.name, x.qmgr})
        return sorted(named, key=lambda record: record.key)

    known = selected(node.all_known())
    others = (other for other in cluster.alive() if other is not node)
    defined = {key: record for other in others for key, record in other.own.items()}
    unknown = selected(without_keys(defined, node.cache).values())
    stale = (_stale_row(cluster, record) for record in known)
    overdue = (_overdue_row(cluster, node, record) for record in known)
    return Knowledge(
        qmgr=node.name,
        full=node.full,
        at=cluster.now,
        known=[_known_row(cluster, node, record) for record in known],
        missing=[_missing_row(cluster, node, record) for record in unknown],
        stale=list(filter(None, stale)),
        overdue=list(filter(None, overdue)),
    )


def scenario_json(cluster: Cluster, views: Sequence[Knowledge]) -> Row:
    return {
        "cluster": cluster.name,
        "at": format_timestamp(cluster.now, "seconds"),
        "messages": {kind.name.lower(): cluster.sent[kind] for kind in MessageKind},
        "queue_managers": [
            {
                "qmgr": knowledge.qmgr,
                "repository": "FULL" if knowledge.full else "PARTIAL",
                "known": list(knowledge.known),
                "missing": list(knowledge.missing),
                "stale": list(knowledge.stale),
                "overdue": list(knowledge.overdue),
            }
            for knowledge in views
        ],
    }


def _key_columns(record: CacheRecord) -> Row:
    return {
        "kind": record.key.kind.value,
        "name": record.key.name,
        "qmgr": record.qmgr,
        "qmid": record.key.owner,
    }


def _known_row(cluster: Cluster, node: Node, record: CacheRecord) -> Row:
    if record.key in node.own:
        _, since = cluster.changed[record.key][0]  # When its first version was created.
        expires = None
    else:
        since = node.learned[record.key]
        expires = format_timestamp(record.expires(cluster.periods), "seconds")
    return _key_columns(record) | {
        "how": _known_reason(node, record).value,
        "learned": format_timestamp(since, "seconds"),
        "published": format_timestamp(record.published, "seconds"),
        "expires": expires,
        "attributes": dict(record.attributes),
    }


def _known_reason(node: Node, record: CacheRecord) -> KnownReason:
    """Return why a queue manager's cluster repository holds an object.

    It defines the object, is a full repository, subscribed to it, or was sent it unasked.
    """
    if record.key in node.own:
        return KnownReason.OWN
    if node.full:
        return KnownReason.FULL_REPOSITORY
    return KnownReason.SUBSCRIBED if record.interest() in node.subscriptions else KnownReason.PUSHED


def _missing_row(cluster: Cluster, node: Node, record: CacheRecord) -> Row:
    why, since = _missing_reason(cluster, node, record)
    repositories = cluster.full_repositories(but=node)
    path = {
        repository.name: record.key in repository.cache or record.key in repository.own
        for repository in repositories
    }
    return _key_columns(record) | {
        "why": why.value,
        "since": optional_timestamp(since, "seconds"),
        "text": _MISSING_REASON_TEXTS[why],
        "path": [{"qmgr": name, "knows": knows} for name, knows in path.items()],
        "stopped": describe_where_stopped(record.qmgr, path, node.name),
    }


def _missing_reason(
    cluster: Cluster, node: Node, record: CacheRecord
) -> tuple[UnknownReason, datetime | None]:
    why, since = node.forgotten.get(record.key, (UnknownReason.NEVER_OPENED, None))
    # An owner's incarnation grows with each REFRESH CLUSTER. `removed` has the incarnation up to
    # which RESET CLUSTER has removed each owner.
    repositories = (node, *cluster.full_repositories())
    removed_up_to = max(repository.removed.get(record.key.owner, 0) for repository in repositories)
    if record.incarnation <= removed_up_to:
        return UnknownReason.RESET, since
    # These objects should arrive without another open. If one is missing after a refresh, the fault
    # is that it has not arrived, and not the refresh.
    is_expected = (
        node.full or record.interest() in node.subscriptions or record.key.kind is RecordKind.TOPIC
    )
    if is_expected and why in (UnknownReason.NEVER_OPENED, UnknownReason.REFRESHED):
        return UnknownReason.NOT_RECEIVED, since
    return why, since


def _stale_row(cluster: Cluster, record: CacheRecord) -> Row | None:
    owner = cluster.nodes[record.key.owner]
    current = owner.own.get(record.key)
    # The owner has left the cluster or was deleted, so nothing defines the object any more.
    if owner.ended is not None:
        since = owner.ended
        defined = None
    elif current and (current.version, current.attributes) == (record.version, record.attributes):
        return None
    else:
        # If there is no later version, the difference may come from a restore from backup.
        later = (at for version, at in cluster.changed[record.key] if version > record.version)
        since = next(later, owner.restored or cluster.now)
        defined = None if current is None else dict(current.attributes)
    return _key_columns(record) | {
        "seen": dict(record.attributes),
        "defined": defined,
        "since": format_timestamp(since, "seconds"),
        "age_seconds": int((cluster.now - since).total_seconds()),
    }


_MISSING_REASON_TEXTS: dict[UnknownReason, str] = {
    UnknownReason.NEVER_OPENED: (
        "never opened on this partial repository, so it has not requested the definition"
    ),
    UnknownReason.REFRESHED: (
        "discarded by REFRESH CLUSTER and not opened on this queue manager since"
    ),
    UnknownReason.EXPIRED: "expired because its owner did not republish it in time",
    UnknownReason.RESET: (
        "its owner was removed by RESET CLUSTER; run REFRESH CLUSTER on the owner to restore it"
    ),
    UnknownReason.NOT_RECEIVED: (
        "requested but not received: check the channels to and from the full repositories"
    ),
}
