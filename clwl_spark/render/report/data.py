"""The report's content, as plain records."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from clwl_spark.analyses.conform.model import Conformity
from clwl_spark.mq.vocabulary import Algorithm, ObjectType
from clwl_spark.paths.engine import Paths
from clwl_spark.pipeline.hops.dispositions import DispositionCounts
from clwl_spark.render.report.aggregate import Publication

# MERGED findings:
# What a report found that a reader may not expect, as plain records.
#
# A channel of None is no channel: the message stayed where it was put, or waits on a transmission
# queue that a definition names.


@dataclass(frozen=True, slots=True)
class Deviation:
    """An object whose messages went otherwise than expected.

    Attributes:
        qmgr: queue manager where they were put.
        object_name: queue name, or topic string.
        messages: put there.
        misplaced: how many of them would have to go elsewhere for the expected shares.
        dest_qmgr: destination that is farthest from what was expected.
        channel: channel to it.
        share: its share, 0 to 1.
        expected: the share that was expected.
        object_type: QUEUE or TOPIC.
    """

    qmgr: str
    object_name: str
    messages: int
    misplaced: int
    dest_qmgr: str
    channel: str | None
    share: float
    expected: float
    object_type: str = ObjectType.QUEUE.value


@dataclass(frozen=True, slots=True)
class TrafficShift:
    """An object whose messages took other ways from one snapshot to the next.

    Attributes:
        snapshot_id: the later snapshot.
        qmgr: queue manager where the messages were put.
        object_name: queue name, or topic string.
        messages: put under the later snapshot.
        moved: how many of them went otherwise than before.
        dest_qmgr: destination whose share changed most.
        channel: channel to it.
        before: its share under the earlier snapshot, 0 to 1.
        after: its share under the later one.
        object_type: QUEUE or TOPIC.
    """

    snapshot_id: str
    qmgr: str
    object_name: str
    messages: int
    moved: int
    dest_qmgr: str
    channel: str | None
    before: float
    after: float
    object_type: str = ObjectType.QUEUE.value


@dataclass(frozen=True, slots=True)
class ChannelStory:
    """A channel that messages did not take.

    Attributes:
        qmgr: queue manager that would send.
        dest_qmgr: queue manager at the other end.
        channel: its name.
        status: as routing last saw it.
        object_name: the object with most of the messages.
        messages: for how many it was a route, or how many `rule` kept from it.
        rule: the rule, if one eliminated it; None = it was a route.
        object_type: QUEUE or TOPIC.
        object_qmgr: object queue manager of these puts; blank = none named.
        snapshot_id: under which most of them were put; blank = not known.
    """

    qmgr: str
    dest_qmgr: str
    channel: str
    status: str | None
    object_name: str
    messages: int
    rule: int | None = None
    object_type: str = ObjectType.QUEUE.value
    object_qmgr: str = ""
    snapshot_id: str = ""


@dataclass(frozen=True, slots=True)
class FailedPuts:
    """Puts to one object that ended with a reason.

    Attributes:
        qmgr: queue manager where they were put.
        object_name: queue name, or topic string.
        object_qmgr: object queue manager; blank = none named.
        reason: the MQRC.
        messages: how many ended so.
        asked: how many were put there, to that object, in all.
        object_type: QUEUE or TOPIC.
        snapshot_id: under which most of them were put; blank = not known.
    """

    qmgr: str
    object_name: str
    object_qmgr: str
    reason: int
    messages: int
    asked: int
    object_type: str = ObjectType.QUEUE.value
    snapshot_id: str = ""


@dataclass(frozen=True, slots=True)
class Failures:
    """What did not arrive.

    Attributes:
        rows: most messages first, at most `reading.TOP_FAILURES`.
        others: failed messages that are in no row.
        rejected: messages set aside, by error.
        out_of_order: messages that came after one with a greater put_seq, by queue manager, the
            most first.
    """

    rows: tuple[FailedPuts, ...] = ()
    others: int = 0
    rejected: Mapping[str, int] = field(default_factory=dict)
    out_of_order: Mapping[str, int] = field(default_factory=dict)


# MERGED data:
# All that a report says, as plain records: `reading` makes them, the page is made of them.
#
# Shares and counts are of outcomes. A channel of None is no channel: the message stayed where it
# was
# put, or waits on a transmission queue that a definition names.


@dataclass(frozen=True, slots=True)
class SnapshotUse:
    """A snapshot that routing used.

    Attributes:
        snapshot_id: its name.
        valid_from: in force from this moment, UTC; None = not known.
        outcomes: outcomes of messages put while it was in force.
    """

    snapshot_id: str
    valid_from: datetime | None
    outcomes: int


@dataclass(frozen=True, slots=True)
class Head:
    """What the report is about.

    Attributes:
        lake: where the tables are.
        first: put_time of the first message, UTC; None = no message has one.
        last: of the last one.
        messages: that were routed or rejected; a publication with several copies counts once.
        outcomes: rows of the table.
        failed: outcomes whose reason is not 0.
        place: the option that names the lake to a command; blank = not known.
        waiting: outcomes whose channel was RETRYING or worse when they were put.
        rejected: messages that could not be routed at all.
        own_opens: messages put ON_OPEN that name no open, each taken as one of its own.
        algorithm: the lake's, which says the order of the rules.
        snapshots: those used, in order of validity.
        newest: the lake's last valid snapshot, which commands look at; blank = not known.
    """

    lake: str
    first: datetime | None
    last: datetime | None
    messages: int
    outcomes: int
    failed: int
    rejected: int
    waiting: int = 0
    place: str = ""
    own_opens: int = 0
    algorithm: Algorithm = Algorithm.V9
    snapshots: tuple[SnapshotUse, ...] = ()
    newest: str = ""


@dataclass(frozen=True, slots=True)
class Share:
    """How much of what is put went one way.

    Attributes:
        dest_qmgr: where to.
        channel: over which channel; None = none.
        messages: that went so.
        expected: the share that was expected, 0 to 1; None = nobody said.
    """

    dest_qmgr: str
    channel: str | None
    messages: int
    expected: float | None = None


@dataclass(frozen=True, slots=True)
class ObjectShares:
    """Where the messages went that one queue manager put to one object.

    Attributes:
        qmgr: queue manager where they were put.
        object_name: queue name, or topic string.
        messages: those of `shares`; failed ones do not count.
        shares: the most used ones, at most `reading.DESTINATIONS`.
        others: messages that went other ways than those.
        ways: how many ways there are in all.
    """

    qmgr: str
    object_name: str
    messages: int
    shares: tuple[Share, ...]
    others: int = 0
    ways: int = 0


@dataclass(frozen=True, slots=True)
class Funnel:
    """What the rules leave of the candidates, each counted once per message that has it.

    Attributes:
        candidates: before the first rule.
        eliminated: by number of the rule, as in route_candidates.eliminated_by.
        messages: that had candidates at all.
    """

    candidates: int = 0
    eliminated: Mapping[int, int] = field(default_factory=dict)
    messages: int = 0


@dataclass(frozen=True, slots=True)
class FlowSeries:
    """Messages per destination and time.

    Attributes:
        width: length of a bucket, microseconds.
        destinations: the queue managers told apart, busiest first.
        counts: messages by (start of the bucket in microseconds since 1970, destination); a
            destination of None is all others, failed messages are not in it.
    """

    width: int = 1
    destinations: tuple[str, ...] = ()
    counts: Mapping[tuple[int, str | None], int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ReportData:
    """All that a report says.

    Attributes:
        head: what it is about.
        puts: the busiest combinations of sender and object.
        shares: the busiest pairs of sender and object, at most `reading.TOP_OBJECTS`.
        pairs: how many such pairs there are.
        paired: messages of all of them.
        deviations: objects far from expected shares, most messages first.
        moves: traffic that snapshots moved, most messages first.
        idle: channels that were routes and carried nothing, most messages first.
        avoided: channels that their state kept messages from, most messages first.
        funnel: the rules.
        timeline: the flows.
        failures: what did not arrive.
        held: channels that were down and had messages put to them, most messages first.
        conformity: predictions beside records of where messages went; None = there are no records.
        publications: those with most outcomes, followed to their subscriptions.
        dispositions: how the messages end.
        paths: the path engine of the latest valid snapshot, if there is one.
    """

    head: Head
    puts: tuple[dict[str, Any], ...] = ()
    shares: tuple[ObjectShares, ...] = ()
    pairs: int = 0
    paired: int = 0
    deviations: tuple[Deviation, ...] = ()
    moves: tuple[TrafficShift, ...] = ()
    idle: tuple[ChannelStory, ...] = ()
    avoided: tuple[ChannelStory, ...] = ()
    funnel: Funnel = field(default_factory=Funnel)
    timeline: FlowSeries = field(default_factory=FlowSeries)
    failures: Failures = field(default_factory=Failures)
    held: tuple[ChannelStory, ...] = ()
    conformity: Conformity | None = None
    publications: tuple[Publication, ...] = ()
    dispositions: DispositionCounts = field(default_factory=DispositionCounts)
    paths: Paths | None = None
