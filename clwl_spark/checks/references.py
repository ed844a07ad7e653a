"""Find attributes that name a missing object, and messages that no channel is named for."""

import json
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

import pyarrow.compute as pc

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import REFERENCES
from clwl_spark.mq.syntax import unquote_value
from clwl_spark.mq.vocabulary import SHARED, Usage
from clwl_spark.routing.paths.changes.scope import is_implicit_queue
from clwl_spark.routing.paths.findings import Depth, Finding, Impact, evidence_in
from clwl_spark.routing.paths.model import Fault
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.references import exists
from clwl_spark.rows import Row, only_keys, without_empty
from clwl_spark.snapshots.snapshot import is_in
from clwl_spark.tables import DEFINITIONS, MESSAGE_CHANNELS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c

_REQUIRED_QTYPES: Final = {"INITQ": "QLOCAL", "MDURMDL": "QMODEL", "MNDURMDL": "QMODEL"}


class _Attribute(NamedTuple):
    """An attribute of the object `owner` on `qmgr`. Its value names an object of `target_kind`."""

    qmgr: str
    owner: str
    keyword: str
    value: str
    target_kind: str


class _Problem(NamedTuple):
    """Why an attribute cannot work, as a clause. It is uncertain if the files are incomplete."""

    clause: str
    is_certain: bool = True


def reference_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each attribute on these queue managers that names no usable object.

    It is `established` only if the files are complete, and the attribute is in effect.
    """
    # Parsing JSON is slow, so first select the objects that set such an attribute.
    keywords = "|".join(keyword for _kind, keyword in REFERENCES)
    sets_reference = f'"({keywords})": ?"\'?[^\' ]'
    rows = network.snapshot.select(DEFINITIONS.name, lambda col: is_in(col(c.QMGR), qmgrs))
    rows = rows.filter(pc.match_substring_regex(rows[c.ATTRIBUTES], sets_reference))
    for row in rows.to_pylist():
        if row[c.OBJECT].startswith("SYSTEM."):
            continue
        attributes = json.loads(row[c.ATTRIBUTES])
        values = {
            keyword: unquote_value(str(value))
            for keyword, value in without_empty(attributes).items()
        }
        yield from _object_findings(network, row, row[c.KIND], row[c.OBJECT], values)

    # XMITQ has its own column, so it is not among those attributes.
    for row in network.snapshot.lookup(MESSAGE_CHANNELS, c.QMGR, sorted(qmgrs)):
        yield from _object_findings(
            network, row, "channel", row[c.CHANNEL], {"XMITQ": row[c.XMITQ]}
        )


def _object_findings(
    network: Network, row: Row, kind: str, name: str, values: Row
) -> Iterator[Finding]:
    qmgr = row[c.QMGR]
    queue = network.queue(qmgr, name) if kind == "queue" else {}
    is_xmitq = queue.get(c.USAGE) == Usage.XMITQ
    features = {"TRIGGER": queue.get(c.TRIGGERED), "BOTHRESH": values.get("BOTHRESH", "0") != "0"}
    for (owner_kind, keyword), reference in REFERENCES.items():
        # TRIGDATA names a channel only on a transmission queue.
        if owner_kind != kind or (keyword == "TRIGDATA" and not is_xmitq):
            continue
        value = values.get(keyword) or ""
        is_in_effect = features.get(reference.needs, True)
        problem = None
        if value:
            problem = _find_problem(network, _Attribute(qmgr, name, keyword, value, reference.kind))
        elif reference.needs == "TRIGGER" and is_in_effect and row[c.WHOLE] and not is_xmitq:
            problem = _Problem("but it is triggered", is_certain=False)
        if problem is None:
            continue

        setting = commands.parameter(keyword, value)
        # The finding is related to those about its queue, and about the channels that serve it.
        subject = values.get("XMITQ") or name
        senders = network.rows(MESSAGE_CHANNELS, qmgr, c.XMITQ, subject)
        statuses = [("status", qmgr, sender[c.CHANNEL]) for sender in senders]
        yield Finding(
            "reference",
            qmgr,
            name,
            f"{name} on {qmgr} has {setting}, {problem.clause}: {reference.effect}.",
            f"Correct {keyword}, or define that {reference.kind} on {qmgr}.",
            Impact.RISK,
            established=bool(problem.is_certain and is_in_effect),
            confirm=f"{commands.display(reference.kind.upper(), value or '*')} on {qmgr}",
            evidence=evidence_in(row, setting),
            depth=Depth.HINT if is_xmitq or kind == "channel" else Depth.DEFINITION,
            subjects=(("queue", qmgr, subject), *statuses),
            fault=Fault("reference", qmgr, name, setting),
        )


def _find_problem(network: Network, attribute: _Attribute) -> _Problem | None:
    """Return why the object that an attribute names cannot serve it, or None if it can."""
    if _is_served_from_elsewhere(network, attribute):
        return None
    target_exists = _target_exists(network, attribute)
    if target_exists is None:
        return _Problem("which is not in the files", is_certain=False)
    if not target_exists:
        return _Problem("which is not defined")
    clause = _why_unsuitable(network, attribute)
    return _Problem(clause) if clause else None


def _is_served_from_elsewhere(network: Network, attribute: _Attribute) -> bool:
    """Return whether an attribute names a usable object that its queue manager need not define."""
    if attribute.keyword == "BOQNAME":
        # An application puts to its backout queue, which can therefore be a cluster queue.
        clusters = network.snapshot.clusters(attribute.qmgr)
        instances = network.snapshot.lookup(QUEUES, c.QUEUE, [attribute.value])
        return any(instance[c.CLUSTER] in clusters for instance in instances)
    if attribute.keyword == "TRIGDATA":
        senders = network.senders(attribute.qmgr, attribute.owner)
        return any(sender[c.CHANNEL] == attribute.value for sender in senders)
    return False


def _target_exists(network: Network, attribute: _Attribute) -> bool | None:
    """Return whether the named object is defined; None if the files are too incomplete to know."""
    on_own_qmgr = exists(network, attribute.qmgr, attribute.target_kind, attribute.value)
    if on_own_qmgr is not False:
        return on_own_qmgr
    # It is enough that one member triggers the reader of a shared queue.
    hosts = network.snapshot.hosts(attribute.qmgr, attribute.owner)
    answers = {exists(network, host, attribute.target_kind, attribute.value) for host in hosts}
    if True in answers:
        return True
    return None if None in answers else False


def _why_unsuitable(network: Network, attribute: _Attribute) -> str:
    """Return a clause on why the named object exists but is of no use; '' if it is suitable."""
    qmgr, owner, keyword, value, target_kind = attribute
    if target_kind == "channel":
        xmitq = network.channel(qmgr, value).get(c.XMITQ)
        if xmitq and xmitq != owner:
            return f"which serves {xmitq} instead"
    queue = network.queue(qmgr, value) if target_kind == "queue" else {}
    required_qtype = _REQUIRED_QTYPES.get(keyword)
    if queue and required_qtype and queue[c.QTYPE] != required_qtype:
        return f"which is not a {required_qtype}"
    if keyword == "BOQNAME" and value == owner:
        return "which is the queue itself"
    if keyword == "XMITQ" and queue.get(c.USAGE) == Usage.NORMAL:
        return "which is not a transmission queue"
    return ""


def name_conflict_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each private queue that has the name of its group's shared queue.

    Source: IBM, "DEFINE queues", usage notes.
    """
    groups = network.snapshot.groups
    for group in sorted(set(only_keys(groups, qmgrs).values())):
        queues = network.snapshot.lookup(QUEUES, c.QMGR, groups.named(group))
        shared = {queue[c.QUEUE]: queue[c.QMGR] for queue in queues if queue[c.QSGDISP] == SHARED}
        namesakes = {
            (queue[c.QMGR], queue[c.QUEUE]) for queue in queues if queue[c.QUEUE] in shared
        }
        for qmgr, name in sorted(namesakes):
            row = network.queue(qmgr, name)
            if row[c.QSGDISP] != SHARED and network.is_whole(qmgr, "queue", name):
                yield Finding(
                    "not-unique",
                    qmgr,
                    name,
                    f"{name} on {qmgr} is private, but {shared[name]} defines a shared queue of "
                    f"that name: opening it on {qmgr} fails with 2343 MQRC_OBJECT_NOT_UNIQUE.",
                    "Move the messages from one of the two queues, and delete it.",
                    Impact.RISK,
                    confirm=f"{commands.display('QUEUE', name, QSGDISP='ALL')} on {qmgr}",
                    evidence=evidence_in(row, f"QSGDISP({row[c.QSGDISP]})"),
                    depth=Depth.DEFINITION,
                    subjects=(("queue", qmgr, name),),
                )


def stranded_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    with_messages = network.snapshot.select(
        QUEUE_STATUS.name, lambda col: is_in(col(c.QMGR), qmgrs) & (col(c.CURDEPTH) > 0)
    )
    for row in with_messages.to_pylist():
        qmgr = row[c.QMGR]
        name = row[c.QUEUE]
        depth = row[c.CURDEPTH]
        if _is_unserved_xmitq(network, qmgr, name):
            yield Finding(
                "no-channel",
                qmgr,
                name,
                f"{name} on {qmgr} has CURDEPTH({depth}), but no channel serves it: MQ does not "
                "move messages when a sender gets another XMITQ.",
                "Let a channel empty the queue, or move its messages.",
                Impact.RISK,
                confirm=f"{commands.display('QSTATUS', name, 'CURDEPTH')} on {qmgr}",
                evidence=evidence_in(row, f"CURDEPTH({depth})"),
                held=depth,
                depth=Depth.HINT,
                subjects=(("queue", qmgr, name),),
            )


def _is_unserved_xmitq(network: Network, qmgr: str, name: str) -> bool:
    if network.queue(qmgr, name).get(c.USAGE) != Usage.XMITQ:
        return False
    hosts = network.snapshot.hosts(qmgr, name)
    # A shared queue is reported once, on its first member.
    if qmgr != hosts[0] or not all(map(network.has_all_channels, hosts)):
        return False
    return not is_implicit_queue(network, qmgr, name) and not network.senders(qmgr, name)
