"""Find whose puts take part in a breach, so that it fails only their jobs."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.zone import lake_zone
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.paths.model import Put
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.days import round_down_sql
from clwl_spark.tables.loading import LOAD_ID
from clwl_spark.tables.timestamps import HOUR, from_epoch_micros
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.intent_checks.queue_names import QueueNames
from clwl_spark.tools.assertions.model import (
    Fact,
    LoadFact,
    ShareFact,
    SnapshotNames,
    StandbyFact,
    matches,
)

_OTHER: Final = ""
"""Stands for the names that no breach asks for, of which there can be one for each message."""
_INDIRECT: Final = "*"
"""Stands for those of them that are topics or have a queue manager, and so can lead anywhere."""


class PutSelection(NamedTuple):
    """The puts of a period, by the name that they open and the senders' patterns."""

    span: TimeSpan
    senders_by_name: dict[str, set[str]]

    @classmethod
    def of_puts(cls, span: TimeSpan, puts: Iterable[Put], queues: QueueNames) -> "PutSelection":
        """Select the messages that some puts of the stored counts stand for."""
        senders: dict[str, set[str]] = {}
        for put in puts:
            # The counts merge names that are routed alike, such as reply queues.
            is_named = put.object_name in queues.defined
            for name in [put.object_name] if is_named else [_OTHER, _INDIRECT]:
                senders.setdefault(name, set()).add(put.qmgr)
        return cls(span, senders)

    @classmethod
    def of_fact(
        cls, span: TimeSpan, fact: Fact, queues: QueueNames, names: SnapshotNames
    ) -> "PutSelection":
        """Select, only by their names, the puts for a check that has measured none."""
        queue = fact.request.object_name if isinstance(fact, ShareFact) else None
        sender = fact.request.sender if isinstance(fact, ShareFact) else ""
        if isinstance(fact, LoadFact | StandbyFact):
            queue = fact.queue
        if queue:
            wanted = {queue, *queues.matching(queue)}
            opened = {name for name in queues.defined if queues.reached_from(name) & wanted}
            opened.add(queue)  # The puts to a deleted queue still count.
        else:
            assert isinstance(fact, LoadFact)  # noqa: S101
            hosts = _limited_hosts(fact, names)
            opened = {name for name in queues.defined if queues.hosts_behind(name) & hosts}
        opened -= {_INDIRECT}
        if isinstance(fact, LoadFact):
            opened.add(_INDIRECT)
        return cls(span, {name: {sender} for name in opened})


def _limited_hosts(fact: LoadFact, names: SnapshotNames) -> set[str]:
    """Return the queue managers that a limit covers, or that its channels lead to."""
    hosts = {qmgr for qmgr in names.qmgrs | names.beyond if matches(fact.host, qmgr)}
    if not fact.channel:
        return hosts
    receivers = {each.qmgr for each in names.channels if matches(fact.channel, each.channel)}
    is_sender_channel = any(matches(fact.channel, each.channel) for each in names.senders)
    return hosts if is_sender_channel else hosts & receivers


class _Count(NamedTuple):
    hour: datetime
    feed: str
    sender: str
    name: str
    messages: int


class PutCounts:
    """The messages of a lake's period by hour and feed, as finely as some selections need."""

    def __init__(self, lake: Lake, selections: Sequence[PutSelection]) -> None:
        names = {name for selection in selections for name in selection.senders_by_name}
        self._counts = _count_puts(lake, names) if lake.exists(MESSAGES.name) else []

    @property
    def feeds(self) -> set[str]:
        return {count.feed for count in self._counts}

    def feeds_of(self, selection: PutSelection) -> set[str]:
        """Return the feeds that have some of these puts. A blank stands for puts without one."""
        return {count.feed for count in self._selected(selection)}

    def busiest_names(self, selection: PutSelection) -> list[str]:
        messages: Counter[str] = Counter()
        for count in self._selected(selection):
            messages[count.name] += count.messages
        return sorted(messages, key=lambda name: (-messages[name], name))

    def _selected(self, selection: PutSelection) -> list[_Count]:
        return [
            count
            for count in self._counts
            if any(
                matches(sender, count.sender)
                for sender in selection.senders_by_name.get(count.name, ())
            )
            and selection.span.overlaps(TimeSpan(count.hour, count.hour + timedelta(hours=1)))
        ]


def _count_puts(lake: Lake, names: Collection[str]) -> list[_Count]:
    hour = F.expr(round_down_sql(c.PUT_TIME, HOUR, lake_zone(lake)))
    # Only a feed's load ID has this character.
    feed = F.when(F.col(LOAD_ID).contains("@"), F.substring_index(LOAD_ID, "@", 1)).otherwise("")
    is_indirect = (F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value) | (F.col(c.OBJECT_QMGR) != "")
    name = (
        F.when(F.col(c.OBJECT_NAME).isin(sorted({*names, _OTHER})), F.col(c.OBJECT_NAME))
        .when(is_indirect, _INDIRECT)
        .otherwise(_OTHER)
    )
    keys = (hour.alias("hour"), feed.alias("feed"), c.QMGR, name.alias("name"))
    counts = lake.read(MESSAGES.name).dropna(subset=[c.PUT_TIME]).groupBy(*keys).count()
    rows = as_tuples(to_arrow(counts))
    return [_Count(from_epoch_micros(start), *rest) for start, *rest in rows]
