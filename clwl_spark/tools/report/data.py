"""The report's content, as plain records. `reading` builds them, and `page` shows them.

Shares and counts are of outcomes. A channel of None means that the message stayed where it was put,
or waits on a transmission queue that a definition names. A blank object_qmgr means that the open
named none. A snapshot_id is that of most of the messages, or blank if it is unknown.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from pyspark.sql import DataFrame

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.mq.vocabulary import Algorithm, ObjectType
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.tools.conform.model import Conformity
from clwl_spark.tools.report.aggregate import Publication
from clwl_spark.tools.report.endings import RoutedEndings


@dataclass(frozen=True, slots=True)
class Deviation:
    """A sender and object whose messages are not divided as expected.

    Attributes:
        misplaced: how many messages would have to move to give the expected shares.
        dest_qmgr: the destination whose `share` (0 to 1) is furthest from the `expected` one.
        reason: that of its row in `host_shares` which deviates most.
    """

    qmgr: str
    object_name: str
    messages: int
    misplaced: int
    dest_qmgr: str
    reason: str
    share: float
    expected: float
    object_type: str = ObjectType.QUEUE.value


@dataclass(frozen=True, slots=True)
class ChannelFinding:
    """A channel that was idle, avoided or down, with the messages that this concerns.

    Attributes:
        status: the status that routing last saw.
        object_name: the object with most of the messages.
        messages: for how many it was a route, or how many `rule` kept from it.
        rule: the rule that eliminated it; None = it was a route.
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
    """The puts from one sender to one object that failed with one reason code.

    Attributes:
        messages: how many failed with this reason.
        asked: how many were put to the object there in total.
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
    """The failed, rejected and out-of-order messages.

    Attributes:
        rows: the largest groups of failed puts, at most `reading.TOP_FAILURES`.
        others: the failed messages that are in no row.
        rejected: the number of rejected messages, by error.
        out_of_order: messages that came after a higher put_seq, by queue manager, largest first.
    """

    rows: tuple[FailedPuts, ...] = ()
    others: int = 0
    rejected: Mapping[str, int] = field(default_factory=dict)
    out_of_order: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class SnapshotUse:
    """A snapshot that routing used, with its number of outcomes. `valid_from` None = unknown."""

    snapshot_id: str
    valid_from: datetime | None
    outcomes: int


@dataclass(frozen=True, slots=True)
class ReportHead:
    """The lake, period and totals that the report covers.

    Attributes:
        first: the first put_time, in UTC; None = no message has one.
        messages: routed or rejected; a publication with several copies counts once.
        failed: outcomes whose reason is not 0.
        waiting: messages that wait on the queue manager where they were put.
        place: the command-line option that names the lake; blank = unknown.
        own_opens: messages put ON_OPEN without an open_id, each treated as a separate open.
        snapshots: those that were used, in order of validity.
        newest: the latest valid snapshot, which commands use by default; blank = unknown.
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
class ReportedShare:
    """The messages that went to one host, and its expected share from 0 to 1 (None = unknown)."""

    dest_qmgr: str
    messages: int
    expected: float | None = None


@dataclass(frozen=True, slots=True)
class ObjectShares:
    """How the messages from one sender to one object were divided among hosts.

    Attributes:
        messages: the total, without failed ones.
        shares: the busiest hosts, at most `shares.DESTINATIONS`.
        others: the messages for all other hosts.
        ways: the total number of hosts.
    """

    qmgr: str
    object_name: str
    messages: int
    shares: tuple[ReportedShare, ...]
    others: int = 0
    ways: int = 0


@dataclass(frozen=True, slots=True)
class Funnel:
    """How many candidates each rule eliminates, each counted once per message that has it.

    Attributes:
        candidates: the number before the first rule.
        eliminated: by rule number, as in route_candidates.eliminated_by.
    """

    candidates: int = 0
    eliminated: Mapping[int, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ReportData:
    """Everything that a report shows. Findings are sorted with the most messages first.

    Attributes:
        puts: the busiest combinations of sender and object.
        shares: the busiest pairs of sender and object, at most `shares.TOP_OBJECTS`.
        pairs: the total number of such pairs.
        paired: the messages of all of them.
        moves: the changes of choice.
        idle: channels that were routes and carried nothing.
        avoided: channels that messages did not take because of their state.
        held: channels that were down and had messages put to them.
        conformity: the comparison with MQ's own records; None = there are no records.
        paths: the path engine of the latest valid snapshot, if there is one.
        failed_choices: as the rows of `failures`, which has first hops, for every hop.
        received: the (qmgr, object_name, reason) whose puts mostly come from cluster channels.
        all_shares: the view `host_shares` for the period, which the charts reuse.
    """

    head: ReportHead
    puts: tuple[dict[str, Any], ...] = ()
    shares: tuple[ObjectShares, ...] = ()
    pairs: int = 0
    paired: int = 0
    deviations: tuple[Deviation, ...] = ()
    moves: tuple[ChoiceChange, ...] = ()
    idle: tuple[ChannelFinding, ...] = ()
    avoided: tuple[ChannelFinding, ...] = ()
    funnel: Funnel = field(default_factory=Funnel)
    failures: Failures = field(default_factory=Failures)
    held: tuple[ChannelFinding, ...] = ()
    conformity: Conformity | None = None
    publications: tuple[Publication, ...] = ()
    endings: RoutedEndings = field(default_factory=RoutedEndings)
    paths: Paths | None = None
    failed_choices: tuple[FailedPuts, ...] = ()
    received: frozenset[tuple[str, str, int]] = frozenset()
    all_shares: DataFrame | None = field(default=None, compare=False, repr=False)
