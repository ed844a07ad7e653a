"""Follow one put across queue managers."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.analyses import trace as study
from clwl_spark.analyses.explain.explain import PlanCache, check_words
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.mq import vocabulary as v
from clwl_spark.paths.model import MOST_HOPS, Put
from clwl_spark.planning.topic_strings import check_topic_string
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class TraceOptions:
    """A put, and the snapshot to follow it in. The fields are the options of `clwl trace`.

    `links` maps (queue manager, transmission queue) to the queue manager at the other end.
    """

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    object_type: str = v.ObjectType.QUEUE
    snapshot: str | None = None
    at: Moment | None = None
    via: str = v.Via.LOCAL
    bind: str = v.Bind.AS_Q_DEF
    links: Mapping[tuple[str, str], str] = field(default_factory=dict)
    hops: int = MOST_HOPS
    length: int = 0
    reply_to: str = ""
    reply_to_qmgr: str = ""

    def __post_init__(self) -> None:
        jms.expand_uri(self)
        check_words({"object_type": self.object_type, "via": self.via, "bind": self.bind})
        if self.object_type == v.ObjectType.TOPIC:
            check_topic_string(self.object_name)
        if self.reply_to_qmgr and not self.reply_to:
            raise UsageError("--reply-to-qmgr needs --reply-to, the name of the reply queue")


def trace(context: Context, options: TraceOptions) -> study.Trace:
    """Return each hop of the put, and the share of messages that reaches each final queue."""
    place = Put(
        options.qmgr,
        options.object_name,
        options.object_qmgr,
        str(options.via),
        str(options.object_type),
        str(options.bind),
        options.length,
    )
    snapshot = context.snapshot(options.snapshot, options.at) if options.at else options.snapshot
    request = study.TraceRequest(
        place,
        snapshot,
        context.ladder(),
        options.links,
        options.hops,
        options.reply_to,
        options.reply_to_qmgr,
    )
    lake = context.source
    # A side of a what-if is already held, and the cache knows only the unchanged lake.
    if context.is_long_lived and not isinstance(lake, Snapshot):
        version = context.cache(PlanCache).current(lake)
        lake = version.snapshot(lake, snapshot) if version else lake
    return study.trace(lake, request)
