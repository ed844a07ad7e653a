"""`clwl trace`: follow one put across queue managers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import TextParts, flag
from clwl_spark.cli.base.runner import LakeOrFiles, execute
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.mq import vocabulary as v

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.routing.paths.model import Put
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot
    from clwl_spark.tools.trace.trace import Trace


def parse_links(texts: Sequence[str]) -> dict[tuple[str, str], str]:
    """Parse --link `QM:XMITQ=QM2` values into {(queue manager, xmitq): remote queue manager}."""
    links = {}
    for text in texts:
        origin, _, other = text.partition("=")
        qmgr, _, xmitq = origin.partition(":")
        if not (qmgr and xmitq and other):
            raise UsageError(
                f"invalid --link {text}: expected QM:XMITQ=QM2, such as --link QM1:TO.GATE=GATE1"
            )
        links[qmgr, xmitq] = other
    return links


@dataclass(frozen=True)
class TraceOptions(flags.PutOptions):
    """`links` maps (queue manager, transmission queue) to the queue manager at the other end."""

    links: Mapping[tuple[str, str], str] = flag(
        "--link QM:XMITQ=QM2",
        "Specify that transmission queue XMITQ on queue manager QM leads to QM2, such as "
        "QM1:TO.GATE=GATE1. Use it for sender channels that the ingested definitions do not show. "
        "May be repeated.",
        default={},
        parse=parse_links,
    )
    hops: int = flag(
        "--hops", "Stop following the message after this many queue managers (hops).", default=50
    )
    algorithm: str | None = flags.algorithm()
    exit: str | None = flags.exit_function()
    bind: str = flag(
        "--bind OPTION",
        "Bind option on the application's MQOPEN: AS_Q_DEF, ON_OPEN, NOT_FIXED or ON_GROUP.",
        default=v.Bind.AS_Q_DEF,
        case_sensitive=False,
    )
    length: int = flags.length()
    reply_to: str = flag(
        "--reply-to QUEUE",
        "Also follow the reply to this queue, from each queue manager that gets the put.",
        default="",
    )
    reply_to_qmgr: str = flag(
        "--reply-to-qmgr QM",
        "ReplyToQMgr that the application sets. By default MQ fills it in.",
        default="",
    )

    def __post_init__(self) -> None:
        from clwl_spark.routing.planning.topic_strings import check_topic_string
        from clwl_spark.tools.explain.explain import check_put_options

        jms.expand_uri(self)
        check_put_options({"object_type": self.object_type, "via": self.via, "bind": self.bind})
        if self.object_type == v.ObjectType.TOPIC:
            check_topic_string(self.object_name)
        if self.reply_to_qmgr and not self.reply_to:
            raise UsageError("--reply-to-qmgr needs --reply-to, the name of the reply queue")

    def put(self) -> Put:
        from clwl_spark.routing.paths.model import Put

        names = (self.qmgr, self.object_name, self.object_qmgr)
        return Put(*names, str(self.via), str(self.object_type), str(self.bind), self.length)


def run(context: Context, options: TraceOptions) -> Trace:
    """Follow a put hop by hop, and return the share of messages that reaches each final queue."""
    from clwl_spark.snapshots.snapshot import Snapshot
    from clwl_spark.tools.explain.explain import PlanCache
    from clwl_spark.tools.trace.trace import TraceRequest, trace

    snapshot = context.snapshot(options.snapshot, options.at) if options.at else options.snapshot
    request = TraceRequest(
        options.put(),
        snapshot,
        context.rule_set(),
        options.links,
        options.hops,
        options.reply_to,
        options.reply_to_qmgr,
    )
    lake = context.source
    # A side of a what-if is already in memory, and the cache knows only the unchanged lake.
    if context.is_long_lived and not isinstance(lake, Snapshot):
        version = context.cache(PlanCache).current(lake)
        lake = version.snapshot(lake, snapshot) if version else lake
    found = trace(lake, request)
    if not snapshot:
        return found
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot

    return _with_current_fixes(found, LatestSnapshot.of(context, unless=snapshot))


def _with_current_fixes(found: Trace, latest: LatestSnapshot) -> Trace:
    causes = {end: latest.current_findings(each) for end, each in found.findings.causes.items()}
    return replace(
        found,
        flow=latest.current_flow(found.flow),
        findings=replace(found.findings, causes=causes),
        copies=[
            replace(copy, trace=_with_current_fixes(copy.trace, latest)) for copy in found.copies
        ],
        replies=[(_with_current_fixes(reply, latest), share) for reply, share in found.replies],
        fix_check=latest.current_check(found.fix_check),
    )


def show(_context: Context, _options: TraceOptions, result: Trace) -> TextParts:
    from clwl_spark.tools.trace.screen import render_trace

    yield render_trace(result)


def main(common: LakeOrFiles, options: TraceOptions) -> int:
    """Follow a put hop by hop and show whether its messages arrive.

    The trace goes through aliases, remote queues, gateways and transmission queues,
    and shows loops, subscribers and STREAMQ copies. A sender channel leads to the
    receiver of the same name. Otherwise a transmission queue leads to the queue
    manager that it is named for. --link and the table xmitq_links override both.

    [bold]Examples[/bold]

    clwl trace --lake build/lake --from QMX --object CQ1 --object-qmgr CQM

    clwl trace --files exports/ --from SERVERA --object CLUSQ --json

    clwl trace --lake build/lake --from QMX --object CQ1 --link QMX:TO.GATE=QMA
    """
    return execute(common, options, run, show)
