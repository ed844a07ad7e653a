"""Browse a lake: its snapshots, what needs attention in one, and its objects by name.

An `Inventory` has the tables of one snapshot. Its `receivers` are the CLUSRCVRs by queue manager,
and its `members` say, for each cluster, whether each member is a full repository. A channel status
has a *tier*, and a higher one is worse.
"""

import hashlib
import json
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.cli.screen.snapshots import change_location, change_text, group_changes_by_object
from clwl_spark.lakehouse.context import SNAPSHOT_TABLES, Context
from clwl_spark.lakehouse.counts.covered_period import covered_period
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.lakehouse.validate.results import GateVerdict, Severity
from clwl_spark.mq.vocabulary import STATUS_TIERS
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.readers import ReaderState, readers_at
from clwl_spark.rows import Row, pick, sum_by
from clwl_spark.snapshots import diff
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.snapshots.snapshot import Memo
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    GATE_FAILURES,
    GATE_RESULTS,
    MESSAGE_CHANNELS,
    MESSAGES,
    OUTCOMES,
    QUEUE_STATUS,
    QUEUES,
    SNAPSHOTS,
    TOPICS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import HELD_MESSAGES
from clwl_spark.tables.published import TRAFFIC
from clwl_spark.tables.timestamps import (
    SECOND,
    format_micros,
    optional_datetime,
    optional_timestamp,
    to_epoch_micros,
)
from clwl_spark.tools.diagnose.estate import diagnose_snapshot
from clwl_spark.tools.lint import command as lint
from clwl_spark.tools.report.estate import (
    IS_SENDER,
    Document,
    EstateMap,
    Inventory,
    cluster_sender_row,
    map_estate,
    sender_channels,
    worst_state_first,
)
from clwl_spark.tools.report.history import routed_endings
from clwl_spark.tools.report.lake_paths import snapshot_paths
from clwl_spark.tools.report.traffic import busiest_puts
from clwl_spark.tools.what_if.simulate import Proposal, apply_proposal

_MAX_ROWS: Final = 500
_MAX_MATCHES: Final = 20
_OBJECTS: Final = (c.QMGR, c.CHANNEL, c.QUEUE, c.TOPIC, c.CLUSTER)
_OTHER_NAMES: Final = (c.APPLNAME, "object", c.SUB_NAME, c.TOPICSTR, "file", "line")
"""Columns that identify something which the map does not show."""
_GATE: Final = ("gate", "severity", "title", "why", "remedy", "failing", "error")


def snapshot_inventory(
    context: Context, snapshot: str | None, changes: Sequence[str] = ()
) -> Inventory:
    """Return a cached index of a snapshot's MQ objects, after any given MQSC.

    The default is the latest valid snapshot.
    """
    name = _cached_snapshot_catalog(context).chosen(snapshot)
    if changes:
        changed = apply_proposal(context, Proposal(changes, snapshot=name))[0].changed
        return changed.memo.get("inventory", lambda: Inventory(changed, changed.snapshot_id))
    return context.cached(
        ("inventory", name), SNAPSHOT_TABLES, lambda: Inventory(context.source, name)
    )


def _cached_snapshot_catalog(context: Context) -> SnapshotCatalog:
    return context.cached("catalog", [SNAPSHOTS.name], lambda: snapshot_catalog(context.source))


@dataclass(frozen=True)
class LakeContents(Document):
    """What a lake holds.

    Attributes:
        version: changes when a snapshot, validation or batch is added.
        snapshots: the complete snapshots, oldest first.
        latest: the latest valid snapshot, or else the latest one.
        as_of: the second after the last put and the start of that snapshot. A link ends there.
        has_messages: there are messages to replay.
        has_outcomes: messages have been routed.
    """

    version: str
    snapshots: list[Row]
    latest: str | None
    as_of: str | None
    has_messages: bool
    has_outcomes: bool
    time_zone: str


def lake_contents(context: Context) -> LakeContents:
    """List a lake's snapshots, and whether it has messages and outcomes; cheap enough to poll."""
    lake = context.source
    states = table_states(
        lake,
        [
            table.name
            for table in (SNAPSHOTS, GATE_RESULTS, MESSAGES, OUTCOMES, HELD_MESSAGES, TRAFFIC)
        ],
    )
    ordered = _cached_snapshot_catalog(context).ordered if lake.exists(SNAPSHOTS.name) else []
    # Report the latest snapshots to the request's handler if they failed validation. It adds a
    # warning to the response.
    SnapshotCatalog(lake.root, ordered).note_skipped()
    # A head is a snapshot's name, start and status.
    heads = [head for head in ordered if not head.being_written]
    usable = [head for head in heads if head.is_valid] or heads
    # The page polls the hash of `version` to notice new data. Where the tables' versions cannot be
    # read, `states` is None, and the hash changes every minute instead.
    version = hashlib.sha256(repr((states or time.time() // 60, heads)).encode()).hexdigest()[:16]
    latest_start = usable[-1].valid_from if usable else None
    rows = []
    for head in heads:
        start = optional_timestamp(optional_datetime(head.valid_from))
        rows.append({c.SNAPSHOT_ID: head.snapshot_id, c.VALID_FROM: start, c.STATUS: head.status})
    return LakeContents(
        version,
        rows,
        usable[-1].snapshot_id if usable else None,
        context.cache(_Ends).get(version, lambda: _end_of_lake(context, latest_start)),
        lake.exists(MESSAGES.name),
        lake.exists(OUTCOMES.name),
        str(context.zone),
    )


class _Ends(Memo):
    """The end of the lake at its latest version. A poll must not read the messages each time."""

    def __init__(self) -> None:
        super().__init__(1)


def _end_of_lake(context: Context, latest_start: int | None) -> str | None:
    lake = context.lake
    # Files are read only once, so they never grow.
    if latest_start is None or lake.memory is not None:
        return None
    last_put = covered_period(lake, MESSAGES.name).last_put if lake.exists(MESSAGES.name) else None
    last = max(latest_start, to_epoch_micros(last_put)) if last_put else latest_start
    return format_micros((last // SECOND + 1) * SECOND)


@dataclass(frozen=True)
class Overview(Document):
    """A snapshot's clusters, and the objects that keep messages from flowing.

    Each list of objects has at most `_MAX_ROWS` rows; `totals` has the full counts. The verdict is
    that of `clwl diagnose`. After changes it is None, because /api/what-if judges those.
    """

    snapshot_id: str
    clusters: list[Row]
    totals: dict[str, int]
    channels: list[Row]
    suspended: list[Row]
    put_disabled: list[Row]
    without_reader: list[Row]
    ended: list[Row]
    verdict: str | None = None
    verdict_text: str | None = None
    assumption: str | None = None


def snapshot_overview(
    context: Context, snapshot: str | None = None, changes: Sequence[str] = ()
) -> Overview:
    """List a snapshot's unhealthy channels, suspended qmgrs, and put-disabled or unread queues."""
    objects = snapshot_inventory(context, snapshot, changes)
    suspended = [row for row in objects.all_receivers if row[c.SUSPENDED]]
    disabled = objects.rows(QUEUES, (pc.field(c.CLUSTER) != "") & ~pc.field(c.PUT_ENABLED))
    problems = {
        "channels": _unhealthy_channels(context, objects),
        "suspended": _distinct_per_qmgr(suspended, c.CLUSTER),
        "put_disabled": _distinct_per_qmgr(disabled, c.QUEUE),
        "without_reader": _cluster_queues_without_reader(objects),
        "ended": [{c.QMGR: qmgr} for qmgr in sorted(objects.index.ended)],
    }
    totals = {"queue_managers": len(objects.receivers)}
    totals |= {name: len(rows) for name, rows in problems.items()}
    first_rows = {name: rows[:_MAX_ROWS] for name, rows in problems.items()}
    clusters = [_cluster_row(name, members) for name, members in objects.members.items()]
    name = objects.index.unedited.snapshot_id
    verdict = {} if changes else diagnose_snapshot(context, name).assessment.to_json()
    details: Row = verdict | first_rows
    return Overview(snapshot_id=name, clusters=clusters, totals=totals, **details)


def _cluster_row(name: str, members: dict[str, bool]) -> Row:
    repositories = [qmgr for qmgr, is_repository in members.items() if is_repository]
    return {c.CLUSTER: name, "members": len(members), "repositories": repositories}


def _unhealthy_channels(context: Context, objects: Inventory) -> list[Row]:
    """Rank the unhealthy channels by the messages that they hold up, and then by their status."""
    waiting = Counter[tuple[str, str]]()
    if objects.unhealthy and context.lake.exists(OUTCOMES.name):
        # An ending names the channel that its messages wait for or block.
        for ending, messages in routed_endings(context).counts.problems:
            waiting[ending.qmgr, ending.channel] += round(messages)

    def worst_first(channel: Row) -> tuple[int, int]:
        return -waiting[channel[c.QMGR], channel[c.CHANNEL]], -STATUS_TIERS[channel[c.STATUS]]

    return sorted(_still_sending(objects, objects.unhealthy), key=worst_first)


def _still_sending(objects: Inventory, statuses: list[Row]) -> list[Row]:
    """Drop the statuses of a queue manager that a change has ended, which stay as they were."""
    return [status for status in statuses if status[c.QMGR] not in objects.index.ended]


def _point_to_point(context: Context, objects: Inventory) -> list[Row]:
    """Return the SDR and SVR channels. Those of an ended queue manager have no status."""
    stored = snapshot_paths(context, objects.index.unedited.snapshot_id).network
    is_changed = objects.index is not objects.index.unedited
    network = Network(objects.index, stored.stated) if is_changed else stored
    return [
        channel | {c.STATUS: None, "state": "warn"} if channel[c.QMGR] in network.down else channel
        for channel in sender_channels(network)
    ]


def _cluster_queues_without_reader(objects: Inventory) -> list[Row]:
    not_open = objects.rows(QUEUE_STATUS, pc.field(c.IPPROCS) == 0)
    names = pa.array({status[c.QUEUE] for status in not_open}, pa.string())
    cluster_queues = objects.rows(
        QUEUES, (pc.field(c.CLUSTER) != "") & pc.field(c.QUEUE).isin(names)
    )
    # A queue with IPPROCS(0) may still be read through triggering, so `readers_at` decides. It
    # wants each queue's share of some messages, and any positive number will do here.
    queues = {(queue[c.QMGR], queue[c.QUEUE], 1.0) for queue in cluster_queues}
    return [
        {c.QMGR: reader.qmgr, c.QUEUE: reader.queue, c.CURDEPTH: reader.curdepth}
        for reader in readers_at(objects.index, queues)
        if reader.state == ReaderState.NO_READER
    ]


def _distinct_per_qmgr(rows: list[Row], column: str) -> list[Row]:
    return list({(row[c.QMGR], row[column]): row for row in rows}.values())


def estate_map(context: Context, snapshot: str | None = None) -> EstateMap:
    objects = snapshot_inventory(context, snapshot)
    network = snapshot_paths(context, objects.snapshot_id).network
    return map_estate(objects, network, diagnose_snapshot(context, objects.snapshot_id).findings)


@dataclass(frozen=True)
class QueueManagerDetails(Document):
    """A queue manager's CLUSRCVRs, the status of its CLUSSDRs (worst first), and its objects.

    Attributes:
        is_ended: a simulated change has ended it.
        channels: the SDR and SVR channels from it and to it.
    """

    qmgr: str
    is_ended: bool
    receivers: list[Row]
    senders: list[Row]
    channels: list[Row]
    queues: list[Row]
    topics: list[Row]


def describe_qmgr(
    context: Context, name: str, snapshot: str | None = None, changes: Sequence[str] = ()
) -> QueueManagerDetails:
    """List what a queue manager defines. The lists are empty if the snapshot does not have it."""
    objects = snapshot_inventory(context, snapshot, changes)
    channels = sorted(_point_to_point(context, objects), key=worst_state_first)
    is_on_qmgr = pc.field(c.QMGR) == name
    senders = _still_sending(objects, objects.rows(CHANNEL_STATUS, is_on_qmgr & IS_SENDER))
    return QueueManagerDetails(
        name,
        name in objects.index.ended,
        objects.receivers.get(name, []),
        sorted(senders, key=lambda sender: -STATUS_TIERS.get(sender[c.STATUS], 0)),
        [row for row in channels if name in (row[c.QMGR], row[c.DEST_QMGR])],
        objects.with_status(objects.rows(QUEUES, is_on_qmgr)),
        objects.rows(TOPICS, is_on_qmgr),
    )


@dataclass(frozen=True)
class ObjectDetails(Document):
    """The definitions of a queue or topic string, and the queue managers likely to put to it."""

    name: str
    queues: list[Row]
    topics: list[Row]
    senders: list[Row]


def describe_object(
    context: Context, name: str, snapshot: str | None = None, changes: Sequence[str] = ()
) -> ObjectDetails:
    """List a queue's or topic string's definitions, and its likely senders, the busiest first."""
    objects = snapshot_inventory(context, snapshot, changes)
    queues = objects.with_status(objects.rows(QUEUES, pc.field(c.QUEUE) == name))
    topics = objects.rows(TOPICS, pc.field(c.TOPICSTR) == name)
    puts = (put for put in busiest_puts(context) if put[c.OBJECT_NAME] == name)
    senders = Counter(sum_by((put[c.QMGR], put["messages"]) for put in puts))
    # Add the queue managers that could put to it: the members of its clusters, and then its hosts.
    definitions = [*queues, *topics]
    for cluster in sorted({row[c.CLUSTER] for row in definitions}):
        senders.update(dict.fromkeys(objects.members.get(cluster, ()), 0))
    senders.update({row[c.QMGR]: 0 for row in definitions})  # Adding 0 keeps the counts.
    likely = [
        {c.QMGR: qmgr, "messages": messages} for qmgr, messages in senders.most_common(_MAX_MATCHES)
    ]
    return ObjectDetails(name, queues, topics, likely)


@dataclass(frozen=True)
class ChannelDetails(Document):
    """The definitions of a channel name, and its sending instances, unhealthy ones first."""

    name: str
    definitions: list[Row]
    instances: list[Row]


def describe_channel(
    context: Context, name: str, snapshot: str | None = None, changes: Sequence[str] = ()
) -> ChannelDetails:
    """List a channel's definitions, and its status on each sender; empty lists if it is unknown."""
    objects = snapshot_inventory(context, snapshot, changes)
    has_name = pc.field(c.CHANNEL) == name
    tables = ((CLUSTER_CHANNELS, "CLUSRCVR"), (MESSAGE_CHANNELS, ""), (CLUSTER_SENDERS, "CLUSSDR"))
    # `kind` is only a default. The rows of MESSAGE_CHANNELS have their own CHLTYPE.
    definitions = [
        {c.CHLTYPE: kind} | row for table, kind in tables for row in objects.rows(table, has_name)
    ]
    senders = [sender for sender in _point_to_point(context, objects) if sender[c.CHANNEL] == name]
    statuses = _still_sending(objects, objects.rows(CHANNEL_STATUS, has_name & IS_SENDER))
    senders += map(cluster_sender_row, statuses)
    return ChannelDetails(name, definitions, sorted(senders, key=worst_state_first))


@dataclass(frozen=True, slots=True)
class ChangedObjects:
    """The differences between two snapshots."""

    difference: diff.SnapshotDiff

    def to_json(self) -> Row:
        """Return the JSON of `clwl diff`, with a row for each of the objects that it prints."""
        objects = [
            {
                "change": changes[0][diff.CHANGE].lower(),
                c.QMGR: changes[0][diff.KEY].get(c.QMGR),
                "location": change_location(changes[0]),
                "text": change_text(changes),
            }
            for changes in group_changes_by_object(self.difference.changes)
        ]
        return self.difference.to_json() | {"objects": objects}


def changed_objects(context: Context, before: str, after: str) -> ChangedObjects:
    return ChangedObjects(diff.compare_snapshots(context.source, before, after))


@dataclass(frozen=True)
class Findings(Document):
    """The checks that a snapshot does not pass.

    Attributes:
        is_validated: the lake holds the results of a validation of it.
        gates: one per check, errors first; its `rows` name the objects.
    """

    snapshot_id: str
    is_validated: bool
    gates: list[Row]


def gate_findings(context: Context, snapshot: str | None = None) -> Findings:
    """Return the lint rules and quality gates that a configuration snapshot fails.

    Lint runs now. The gates' results come from the latest stored validation, because repeating it
    would write to the lake.
    """
    snapshot_id = context.snapshot(snapshot)
    tables = (*SNAPSHOT_TABLES, GATE_RESULTS.name, GATE_FAILURES.name, MESSAGES.name)
    return context.cached(
        ("findings", snapshot_id), tables, lambda: _read_findings(context, snapshot_id)
    )


def _read_findings(context: Context, snapshot_id: str) -> Findings:
    stored = _latest_validation(context.source, snapshot_id)
    linted = lint.run(context, lint.LintOptions(snapshot_id)).to_json()["results"]
    # The result of a rule that was linted just now replaces its stored one.
    by_gate = {result["gate"]: result for result in (*stored, *linted)}
    gates = [
        pick(result, _GATE) | {"rows": [_objects_of_failure(row) for row in result["rows"]]}
        for result in by_gate.values()
        if result["verdict"] != GateVerdict.PASSED
    ]
    gates.sort(key=lambda gate: gate["severity"] != Severity.ERROR)
    return Findings(snapshot_id, bool(stored), gates)


def _objects_of_failure(row: Row) -> Row:
    """Split a gate's failing row into the names of objects on the map, and a `detail` text.

    Other names, such as an application's or a file's, go at the start of that text.
    """
    names = ":".join(str(row[column]) for column in _OTHER_NAMES if row.get(column))
    detail = ": ".join(str(text) for text in (names, row.get("detail")) if text)
    return {name: row.get(name) or None for name in _OBJECTS} | {"detail": detail or None}


def _latest_validation(lake: TableSource, snapshot_id: str) -> list[Row]:
    results = lake.in_memory(GATE_RESULTS.name, c.SNAPSHOT_ID, [snapshot_id]).to_pylist()
    if not results:
        return []
    latest = max(results, key=lambda result: result["judged_at"])["validation_id"]
    gates = {
        result["gate"]: result | {"rows": []}
        for result in results
        if result["validation_id"] == latest
    }
    for row in lake.in_memory(GATE_FAILURES.name, "validation_id", [latest]).to_pylist():
        gates[row["gate"]]["rows"].append(json.loads(row["failing_row"]))
    return list(gates.values())
