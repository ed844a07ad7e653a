"""What a simulated queue manager knows at a given time, and why."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from clwl_spark.analyses.repository.model import (
    CacheRecord,
    Cluster,
    Key,
    KnownReason,
    MessageKind,
    Node,
    RecordKind,
    UnknownReason,
)
from clwl_spark.rows import Row
from clwl_spark.tables.timestamps import moment_text

# MERGED path:
# Where a definition stopped on its way from its owner by full repositories. Pure Python, no Spark.
#
# Source: Hughson's deck, "WMQ Cluster Architecture" (an owner publishes to full repositories, which
# pass it on to one another and to those that asked), "Implementation recommendations" (debug).


def where_stopped(owner: str, path: Mapping[str, bool | None], viewer: str) -> str:
    """Between whom to look, in words.

    Args:
        owner: the queue manager that defines the object.
        path: full repository -> whether it knows the object; None = nothing tells.
        viewer: the queue manager that does not see it.
    """
    if not path:
        return (
            f"no other full repository is known, so check the channels between {owner} and {viewer}"
        )
    know = sorted(name for name, knows in path.items() if knows)
    not_know = sorted(name for name, knows in path.items() if knows is False)
    if not know and not not_know:
        return _no_view_text(sorted(path))
    if not know:
        return f"between {owner} and the full repositories: {_listed(not_know)} {_lacks(not_know)}"
    if not_know:
        return (
            f"between full repositories: {_listed(know)} {_has(know)} it, and {_listed(not_know)} "
            f"{_lacks(not_know)}"
        )
    return f"between the full repositories and {viewer}: {_listed(know)} {_has(know)} it"


def _no_view_text(names: list[str]) -> str:
    if len(names) == 1:
        return f"the lake has no view from {names[0]}: ingest its DISPLAY output"
    return f"the lake has no views from {_listed(names)}: ingest their DISPLAY output"


def _listed(names: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))


def _has(names: list[str]) -> str:
    return "has" if len(names) == 1 else "have"


def _lacks(names: list[str]) -> str:
    return "does not have it" if len(names) == 1 else "do not have it"


# MERGED overdue:
# News that owners should have sent again: what the logs of other queue managers say of it.
#
# Source: Hughson's deck, "Cluster Topic Hosts": 27 days after a host was lost, all members report
# that an expected update has not come (AMQ9465 and AMQ9466; on z/OS CSQX465I and CSQX466I).


CODES: Final = "AMQ9465/AMQ9466 (z/OS: CSQX465I/CSQX466I)"


def overdue_row(cluster: Cluster, node: Node, record: CacheRecord) -> dict[str, Any] | None:
    """The warning about an object of another queue manager; None = news of it came in time."""
    expected = record.published + cluster.periods.republish
    if record.key in node.own or expected >= cluster.now:
        return None
    due, expires = (moment_text(x, "seconds") for x in (expected, record.expires(cluster.periods)))
    text = (
        f"{CODES}: {node.name} expected {record.qmgr} to republish {record.key.kind.lower()} "
        f"{record.key.name} by {due}, but has received no update. The definition expires at "
        f"{expires}"
    )
    return {
        "kind": record.key.kind.value,
        "name": record.key.name,
        "qmgr": record.qmgr,
        "qmid": record.key.owner,
        "expected": due,
        "expires": expires,
        "text": text,
    }


# MERGED knowledge:
# What a queue manager knows at a moment, what it does not and why, what of it is out of date.


@dataclass(frozen=True, slots=True)
class Knowledge:
    """What a queue manager knows at a moment.

    Attributes:
        qmgr: the queue manager.
        full: whether it is a full repository.
        at: the moment.
        known: kind, name, qmgr, qmid, how, learned, published, expires, attributes.
        missing: kind, name, qmgr, qmid, why and since when, as far as there was a time before, the
            `path` (full repositories, and whether each knows it) and where it `stopped`.
        stale: kind, name, qmgr, qmid, seen, defined, since and age_seconds.
        overdue: kind, name, qmgr, qmid, expected (since when news of it is), expires, text: the
            message of the queue manager's log.
    """

    qmgr: str
    full: bool
    at: datetime
    known: Sequence[Row]
    missing: Sequence[Row]
    stale: Sequence[Row]
    overdue: Sequence[Row] = ()


def knowledge_of(cluster: Cluster, name: str, object_name: str | None = None) -> Knowledge:
    """What a queue manager knows now; rows in order of kind, name and owner.

    Args:
        cluster: the cluster.
        name: the queue manager.
        object_name: only objects of that name, or of the queue manager of that name.

    Raises:
        RepositoryError: there is no queue manager of that name.
    """
    node = cluster.node(name)
    known = sorted(node.all_known(), key=lambda record: record.key)
    unknown = _unknown(cluster, node)
    if object_name is not None:
        known = [x for x in known if object_name in {x.key.name, x.qmgr}]
        unknown = [x for x in unknown if object_name in {x.key.name, x.qmgr}]
    return Knowledge(
        qmgr=node.name,
        full=node.full,
        at=cluster.now,
        known=[_known(cluster, node, record) for record in known],
        missing=[_missing(cluster, node, record) for record in unknown],
        stale=[row for record in known if (row := _stale(cluster, record)) is not None],
        overdue=[row for record in known if (row := overdue_row(cluster, node, record))],
    )


def story_json(cluster: Cluster, views: Sequence[Knowledge]) -> Row:
    """The document of `clwl repository --events --json`."""
    return {
        "cluster": cluster.name,
        "at": moment_text(cluster.now, "seconds"),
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


def _unknown(cluster: Cluster, node: Node) -> list[CacheRecord]:
    """Objects that others define and this queue manager does not know."""
    others = (other for other in cluster.alive() if other is not node)
    records = (record for other in others for record in other.own.values())
    unknown = (record for record in records if record.key not in node.cache)
    return sorted(unknown, key=lambda record: record.key)


def _key_columns(record: CacheRecord) -> Row:
    """The columns that say which object it is."""
    return {
        "kind": record.key.kind.value,
        "name": record.key.name,
        "qmgr": record.qmgr,
        "qmid": record.key.owner,
    }


def _known(cluster: Cluster, node: Node, record: CacheRecord) -> Row:
    own = record.key in node.own
    since = cluster.changed[record.key][0][1] if own else node.learned[record.key]
    return _key_columns(record) | {
        "how": _how(node, record).value,
        "learned": moment_text(since, "seconds"),
        "published": moment_text(record.published, "seconds"),
        "expires": None if own else moment_text(record.expires(cluster.periods), "seconds"),
        "attributes": dict(record.attributes),
    }


def _how(node: Node, record: CacheRecord) -> KnownReason:
    """Why it is known."""
    if record.key in node.own:
        return KnownReason.OWN
    if node.full:
        return KnownReason.FULL_REPOSITORY
    return KnownReason.SUBSCRIBED if record.wanted_by() in node.wants else KnownReason.PUSHED


def _missing(cluster: Cluster, node: Node, record: CacheRecord) -> Row:
    why, since = _why(cluster, node, record)
    path = {x.name: record.key in x.cache or record.key in x.own for x in _between(cluster, node)}
    return _key_columns(record) | {
        "why": why.value,
        "since": None if since is None else moment_text(since, "seconds"),
        "text": WHY_TEXTS[why],
        "path": [{"qmgr": name, "knows": knows} for name, knows in path.items()],
        "stopped": where_stopped(record.qmgr, path, node.name),
    }


def _between(cluster: Cluster, node: Node) -> list[Node]:
    """The full repositories that definitions come by; its own place, for one of them."""
    return cluster.full_repositories(but=node if node.full else None)


def _why(
    cluster: Cluster, node: Node, record: CacheRecord
) -> tuple[UnknownReason, datetime | None]:
    """Why it is not known: the last thing that would have to be otherwise."""
    why, since = node.forgotten.get(record.key, (None, None))
    knowing = (node, *cluster.full_repositories())
    if any(record.incarnation <= x.removed.get(record.key.owner, 0) for x in knowing):
        return UnknownReason.RESET, since
    wanted = node.full or record.wanted_by() in node.wants or record.key.kind is RecordKind.TOPIC
    if why is UnknownReason.REFRESHED and wanted:
        return UnknownReason.NOT_RECEIVED, since
    if why is not None:
        return why, since
    return (UnknownReason.NOT_RECEIVED if wanted else UnknownReason.NEVER_OPENED), None


def _stale(cluster: Cluster, record: CacheRecord) -> Row | None:
    """How a known record differs from what its owner has now; None if it does not."""
    owner = cluster.nodes[record.key.owner]
    current = owner.own.get(record.key)
    if owner.ended is not None:
        since, defined = owner.ended, None
    elif current is not None and _same(current, record):
        return None
    else:
        since = _changed_after(cluster, record.key, record.version) or owner.restored or cluster.now
        defined = None if current is None else dict(current.attributes)
    return _key_columns(record) | {
        "seen": dict(record.attributes),
        "defined": defined,
        "since": moment_text(since, "seconds"),
        "age_seconds": int((cluster.now - since).total_seconds()),
    }


def _same(one: CacheRecord, other: CacheRecord) -> bool:
    """Whether two records say the same; after a restore, one version may have been made twice."""
    return (one.version, dict(one.attributes)) == (other.version, dict(other.attributes))


def _changed_after(cluster: Cluster, key: Key, version: int) -> datetime | None:
    """When the owner made the version after this one; None = it went back to one before it."""
    return next((at for number, at in cluster.changed[key] if number > version), None)


WHY_TEXTS: dict[UnknownReason, str] = {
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
