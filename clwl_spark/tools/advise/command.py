"""`clwl advise`: channel weights for a ratio of messages, or the definitions for another host."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.advise.advice import Advice
    from clwl_spark.tools.advise.new_host import NewHost


def _parse_ratio(text: str) -> Mapping[str, int]:
    from clwl_spark.tools.advise.advice import parse_share_ratio

    return parse_share_ratio(text)


@dataclass(frozen=True)
class AdviseOptions(flags.ReplayOptions):
    qmgr: str = flags.put_qmgr()
    object_name: str = flag(
        "--object O",
        "Name of the queue that the application puts to.",
        default=REQUIRED,
        not_blank=True,
    )
    want: Mapping[str, int] | None = flag(
        "--want QM=N,QM=N",
        "Target ratio of messages between the queue managers that host the queue, such as "
        "QM2=3,QM3=1.",
        parse=_parse_ratio,
    )
    add_host: str | None = flag(
        "--add-host QM",
        "Show the definitions needed to add this queue manager as a host of the queue. Use "
        "instead of --want.",
        not_blank=True,
    )
    object_qmgr: str = flag(
        "--object-qmgr QM",
        "With --add-host: the queue manager name that the application specifies on MQOPEN "
        "(ObjectQMgrName).",
        default="",
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    exit: str | None = flags.exit_function()

    def __post_init__(self) -> None:
        if jms.parse_destination(self.object_name).object_type == "TOPIC":
            raise UsageError("advise works on queues; for a topic, use `clwl topics`")
        jms.expand_uri(self)
        if (self.want is None) == (self.add_host is None):
            raise UsageError(
                "specify exactly one of --want QM=N,QM=N (to get channel weights) and --add-host "
                "QM (to plan a new instance of the queue)"
            )
        if self.want is None:
            if not (self.add_host or "").strip():
                raise UsageError("--add-host is blank; specify a queue manager")
        elif self.object_qmgr:
            raise UsageError(
                "--object-qmgr can only be used with --add-host; remove it to get weights with "
                "--want"
            )
        elif not self.want or any(type(x) is not int or x < 1 for x in self.want.values()):
            raise UsageError(
                f"invalid want={self.want!r}: give each queue manager a positive whole number for "
                "its share of the messages, as in {'QM2': 2, 'QM3': 1}"
            )

    @property
    def replaces_traffic(self) -> str:
        """The given option, if any, with which the loaded messages are not read."""
        return "--add-host" if self.add_host else ""

    def table_access(self) -> TableAccess:
        return replace(super().table_access(), scans_messages=True)


def run(context: Context, options: AdviseOptions) -> Advice | NewHost:
    """Return CLWLWGHT values for a wanted message split, or the MQSC for a new queue host."""
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.model import Put
    from clwl_spark.routing.paths.network import open_network
    from clwl_spark.routing.paths.put_volume import PutVolume
    from clwl_spark.tools.advise.in_lake import advise_weights_in_lake
    from clwl_spark.tools.advise.new_host import advise_new_host

    snapshot_id = context.snapshot(options.snapshot, options.at)
    if options.want is None:
        put = Put(options.qmgr, options.object_name, options.object_qmgr)
        paths = Paths(open_network(context.lake, snapshot_id), context.rule_set())
        return advise_new_host(paths, put, str(options.add_host))
    volume = PutVolume(options.qmgr, options.object_name)
    return advise_weights_in_lake(context, snapshot_id, volume, options.want)


def _run_suggesting_explain(context: Context, options: AdviseOptions) -> Advice | NewHost:
    from clwl_spark.tools.advise.advice import NotAdvisableError

    try:
        return run(context, options)
    except NotAdvisableError as error:
        snapshot = context.snapshot(options.snapshot, options.at)
        put = ("--from", options.qmgr, "--object", options.object_name, "--snapshot", snapshot)
        raise NotAdvisableError(f"{error}; see: {context.command_line('explain', *put)}") from error


def show(_context: Context, _options: AdviseOptions, result: Advice | NewHost) -> TextParts:
    from clwl_spark.tools.advise.screen import render_advice

    yield from render_advice(result)


def main(common: Common, options: AdviseOptions) -> int:
    """Recommend channel weights for a target split of messages, or plan a new queue host.

    With --want, find the CLWLWGHT values that come closest to the ratio, and show the remaining
    error. MQ uses only the whole part of 1000 / CLWLWGHT, so not every ratio is possible. All
    channels to a host get the same weight. Weights belong to channels, so the command also lists
    the other objects whose shares would change.

    With --add-host, list the definitions that the new host needs and the other queue managers that
    must change. These depend on the current design (a shared queue, aliases or a named host). The
    command simulates them and shows the new host's share, or why it gets no messages.

    [bold]Examples[/bold]

    clwl advise --lake build/lake --from QM1 --object ORDERS --want "SERVERB=2,SERVERA=1"

    clwl advise --lake build/lake --from QM1 --object ORDERS --want "QM2=3,QM3=2" --json

    clwl advise --lake build/lake --from QM1 --object ORDERS --add-host QM4
    """
    return execute(common, options, _run_suggesting_explain, show)
