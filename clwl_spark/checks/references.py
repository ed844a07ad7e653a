"""Find attributes that name a missing object, and messages that no channel is named for."""

import json
from collections.abc import Collection, Iterator

import pyarrow.compute as pc

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import REFERENCES
from clwl_spark.mq.syntax import unquote_value
from clwl_spark.mq.vocabulary import SHARED, Usage
from clwl_spark.paths.changes.scope import is_implicit_queue
from clwl_spark.paths.findings import Depth, Finding, Impact, evidence_in
from clwl_spark.paths.model import Fault
from clwl_spark.paths.network import Network
from clwl_spark.paths.references import exists
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import is_in
from clwl_spark.tables import DEFINITIONS, MESSAGE_CHANNELS, QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c


def reference_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each attribute on these queue managers that names no usable object.

    It is `established` only if the files are complete, and the attribute is in effect.
    """
    keywords = "|".join(x for _, x in REFERENCES)
    rows = network.snapshot.select(DEFINITIONS.name, lambda col: is_in(col(c.QMGR), qmgrs))
    rows = rows.filter(pc.match_substring_regex(rows[c.ATTRIBUTES], f'"({keywords})": ?"\'?[^\' ]'))
    for row in rows.to_pylist():
        values = {x: unquote_value(str(y)) for x, y in json.loads(row[c.ATTRIBUTES]).items() if y}
        if not row[c.OBJECT].startswith("SYSTEM."):
            yield from _object_findings(network, row, row[c.KIND], row[c.OBJECT], values)
    for row in network.snapshot.lookup(MESSAGE_CHANNELS, c.QMGR, sorted(qmgrs)):
        yield from _object_findings(
            network, row, "channel", row[c.CHANNEL], {"XMITQ": row[c.XMITQ]}
        )


def _object_findings(
    network: Network, row: Row, kind: str, name: str, values: Row
) -> Iterator[Finding]:
    """Check the attributes of one object."""
    qmgr = row[c.QMGR]
    queue = network.queue(qmgr, name) if kind == "queue" else {}
    is_xmitq = queue.get(c.USAGE) == Usage.XMITQ
    in_effect = {"TRIGGER": queue.get(c.TRIGGERED), "BOTHRESH": values.get("BOTHRESH", "0") != "0"}
    for (owner, keyword), reference in REFERENCES.items():
        if owner != kind or (keyword == "TRIGDATA" and not is_xmitq):
            continue
        value, is_used = values.get(keyword), in_effect.get(reference.needs, True)
        if value:
            why, is_certain = _unusable(network, qmgr, name, keyword, reference.kind, value)
        else:
            is_needed = reference.needs == "TRIGGER" and is_used and row[c.WHOLE] and not is_xmitq
            why, is_certain = "but it is triggered" if is_needed else "", False
        if why:
            setting = commands.parameter(keyword, value or "")
            yield Finding(
                "reference",
                qmgr,
                name,
                f"{name} on {qmgr} has {setting}, {why}: {reference.effect}.",
                f"Correct {keyword}, or define that {reference.kind} on {qmgr}.",
                Impact.RISK,
                established=bool(is_certain and is_used),
                confirm=f"{commands.display(reference.kind.upper(), value or '*')} on {qmgr}",
                evidence=evidence_in(row, setting),
                depth=Depth.HINT if is_xmitq or kind == "channel" else Depth.DEFINITION,
                subjects=_subjects(network, qmgr, values.get("XMITQ") or name),
                fault=Fault("reference", qmgr, name, setting),
            )


def _subjects(network: Network, qmgr: str, queue: str) -> tuple[tuple[str, ...], ...]:
    """Relate a finding to those about its queue, and about the channels that serve the queue."""
    senders = network.rows(MESSAGE_CHANNELS, qmgr, c.XMITQ, queue)
    return ("queue", qmgr, queue), *(("status", qmgr, x[c.CHANNEL]) for x in senders)


def _unusable(
    network: Network, qmgr: str, name: str, keyword: str, kind: str, value: str
) -> tuple[str, bool]:
    """Return why the object that an attribute names cannot serve it, and if that is certain."""
    # An application puts to its backout queue, which can therefore be a cluster queue.
    if keyword == "BOQNAME" and any(
        x[c.CLUSTER] in network.snapshot.clusters(qmgr)
        for x in network.snapshot.lookup(QUEUES, c.QUEUE, [value])
    ):
        return "", True
    if keyword == "TRIGDATA" and any(x[c.CHANNEL] == value for x in network.senders(qmgr, name)):
        return "", True
    found = exists(network, qmgr, kind, value)
    if found is False and network.snapshot.hosts(qmgr, name)[1:]:
        # It is enough that one member triggers the reader of a shared queue.
        answers = {exists(network, x, kind, value) for x in network.snapshot.hosts(qmgr, name)}
        found = True in answers or (None if None in answers else False)
    if not found:
        return "which is not " + ("in the files" if found is None else "defined"), found is False
    target = network.queue(qmgr, value) if kind == "queue" else {}
    xmitq = network.channel(qmgr, value).get(c.XMITQ) if kind == "channel" else None
    needed = {"INITQ": "QLOCAL", "MDURMDL": "QMODEL", "MNDURMDL": "QMODEL"}.get(keyword)
    reasons = {
        f"which serves {xmitq} instead": xmitq and xmitq != name,
        f"which is not a {needed}": target and needed and target[c.QTYPE] != needed,
        "which is the queue itself": keyword == "BOQNAME" and value == name,
        "which is not a transmission queue": keyword == "XMITQ"
        and target.get(c.USAGE) == Usage.NORMAL,
    }
    return next((x for x, holds in reasons.items() if holds), ""), True


def name_conflict_findings(network: Network, qmgrs: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each private queue that has the name of its group's shared queue.

    Source: IBM, "DEFINE queues", usage notes.
    """
    groups = network.snapshot.groups
    for group in sorted({groups[x] for x in qmgrs if x in groups}):
        rows = network.snapshot.lookup(QUEUES, c.QMGR, groups.named(group))
        shared = {x[c.QUEUE]: x[c.QMGR] for x in rows if x[c.QSGDISP] == SHARED}
        for qmgr, name in sorted({(x[c.QMGR], x[c.QUEUE]) for x in rows if x[c.QUEUE] in shared}):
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
    """Yield a finding for each transmission queue that has messages, but no channel."""
    for row in network.snapshot.select(
        QUEUE_STATUS.name, lambda col: is_in(col(c.QMGR), qmgrs) & (col(c.CURDEPTH) > 0)
    ).to_pylist():
        qmgr, name, depth = row[c.QMGR], row[c.QUEUE], row[c.CURDEPTH]
        queue = network.queue(qmgr, name)
        hosts = network.snapshot.hosts(qmgr, name)
        if queue.get(c.USAGE) != Usage.XMITQ or not all(map(network.has_all_channels, hosts)):
            continue
        if qmgr == hosts[0] and not (
            is_implicit_queue(network, qmgr, name) or network.senders(qmgr, name)
        ):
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
