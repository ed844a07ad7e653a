"""The puts that a what-if or a sweep follows, with their numbers of messages."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.mq.algorithm.request import REQUEST, Request
from clwl_spark.mq.vocabulary import Bind
from clwl_spark.paths import queues
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import ANY_QUEUE, Place
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import to_arrow
from clwl_spark.studies.shares.traffic import routable_messages
from clwl_spark.tables import columns as c

MOST_POSSIBLE: Final = 100_000
"""The largest number of possible puts that is followed."""

FEW_QMGRS: Final = 25
"""Up to this size, the possible puts that a change cannot affect are counted too."""

_LIMITED: Final = ("queue_managers", "queues", "cluster_channels", "message_channels")


class Basis(StrEnum):
    """Which puts are compared."""

    MESSAGES = "messages"
    PUTS = "puts"
    POSSIBLE = "possible puts"
    AFFECTED = "affected possible puts"

    @property
    def is_traffic(self) -> bool:
        """Whether the puts are known to be made."""
        return self in (Basis.MESSAGES, Basis.PUTS)


@dataclass(frozen=True)
class Workload:
    """Puts with their numbers of messages, and their paths before any change."""

    basis: Basis
    messages: Mapping[Place, float]
    paths: Paths
    memo: Memo = field(default_factory=Memo, repr=False)

    @cached_property
    def flows(self) -> dict[Place, Flow]:
        """The flows of the puts."""
        return self.paths.flows(self.messages)

    @cached_property
    def requests(self) -> dict[Request, float]:
        """The messages by request, without the probes that name no queue."""
        counts: dict[Request, float] = defaultdict(float)
        for put, count in self.messages.items():
            if self.basis.is_traffic or put.object_name != ANY_QUEUE:
                counts[put.request(self.paths.network.snapshot_id)] += count
        return {**counts}


def length_limits(*snapshots: Snapshot) -> tuple[int, ...]:
    """Return the message lengths above which some MAXMSGL of the snapshots is exceeded."""
    limits = {x for y in snapshots for table in _LIMITED for (x,) in y.distinct(table, [c.MAXMSGL])}
    return tuple(queues.length_limits(limits))


def lake_puts(lake: TableSource, snapshot_id: str, limits: Sequence[int]) -> dict[Place, float]:
    """Count the lake's messages by put. The longest of each range between limits stands for all."""
    length = F.coalesce(c.MSG_LENGTH, F.lit(0))
    exceeded = F.size(F.filter(F.array(*map(F.lit, (0, *limits))), lambda x: length > x))
    rows = to_arrow(
        routable_messages(lake, snapshot_id)
        .withColumns({"range": exceeded, c.BIND: F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value))})
        .groupBy(*REQUEST, c.BIND, "range", c.PERSISTENT)
        .agg(F.count(F.lit(1)).alias("count"), F.max(length).alias(c.MSG_LENGTH))
    ).to_pylist()
    longest: dict[int, int] = defaultdict(int)
    for row in rows:
        longest[row["range"]] = max(longest[row["range"]], row[c.MSG_LENGTH])
    puts: dict[Place, float] = defaultdict(float)
    for row in rows:
        request = Request(*(row[x] for x in REQUEST))
        put = Place.of(request, row[c.BIND], longest[row["range"]])
        puts[replace(put, is_persistent=row[c.PERSISTENT] is not False)] += row["count"]
    return dict(sorted(puts.items()))


def possible_workload(effect: Effect) -> Workload:
    """Return one message for each put that a change can affect, and in a small network for all.

    Raises:
        UsageError: they are too many.
    """
    network, puts = effect.before.network, effect.possible_puts()
    if len(network.defined) > FEW_QMGRS:
        return Workload(Basis.AFFECTED, one_each(puts), effect.before)
    others = entry_points(network, addressed=False)
    return Workload(Basis.POSSIBLE, one_each([*others, *puts]), effect.before)


def one_each(puts: Iterable[Place]) -> dict[Place, float]:
    """Give each possible put one message.

    Raises:
        UsageError: they are too many.
    """
    counts = dict.fromkeys(puts, 1.0)
    if len(counts) > MOST_POSSIBLE:
        raise UsageError(
            f"there are more than {MOST_POSSIBLE:,} possible puts (pairs of queue manager and "
            "queue) to test. Choose some with --put, or load messages so that only those are tested"
        )
    return counts
