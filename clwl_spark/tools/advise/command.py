"""`clwl advise`: channel weights for the stated intent or for a ratio, or another host's MQSC."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.cli.base.stated_puts import put_volumes, stated_puts
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.routing.paths.put_volume import PutVolume
    from clwl_spark.tools.advise.advice import Advice
    from clwl_spark.tools.advise.new_host import NewHost
    from clwl_spark.tools.advise.remedy_result import Remedy

    AnyAdvice = Remedy | Advice | NewHost


def _parse_ratio(text: str) -> Mapping[str, int]:
    from clwl_spark.tools.advise.advice import parse_share_ratio

    return parse_share_ratio(text)


@dataclass(frozen=True)
class AdviseOptions(flags.ReplayOptions):
    object_name: str = flag(
        "--object O",
        "Name of the queue that the application puts to.",
        default=REQUIRED,
        not_blank=True,
    )
    qmgr: str | None = flag(
        "--from QM",
        "Queue manager where the application puts the message. Required with --want and "
        "--add-host. By default, the channels of all senders get weights.",
        not_blank=True,
    )
    want: Mapping[str, int] | None = flag(
        "--want QM=N,QM=N",
        "Target ratio of messages between the queue managers that host the queue, such as "
        "QM2=3,QM3=1. Without it, the stated shares and limits decide.",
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
    assertions: Sequence[Path] = flag(
        "--assertions PATH",
        "YAML file or folder with the shares and limits to find weights for, as for clwl assert. "
        "May be repeated. By default, those that the lake has stored.",
        default=(),
        kind=list[Path],
    )
    puts: Sequence[str | PutVolume] = stated_puts()

    def __post_init__(self) -> None:
        if jms.parse_destination(self.object_name).object_type == "TOPIC":
            raise UsageError("advise works on queues; for a topic, use `clwl topics`")
        jms.expand_uri(self)
        if not self.object_name.strip():
            raise UsageError("--object is blank; specify a queue")
        is_for_one_put = self.want is not None or self.add_host is not None
        states_intent = bool(self.assertions or put_volumes(self.puts))
        if sum((self.want is not None, self.add_host is not None, states_intent)) > 1:
            raise UsageError(
                "specify only one of --want QM=N,QM=N (for a ratio), --add-host QM (for a new "
                "instance of the queue), and --assertions or --put (for stated shares and limits)"
            )
        if is_for_one_put and not self.qmgr:
            raise UsageError("--want and --add-host need the sender. Specify it with --from QM")
        if self.add_host is not None and not self.add_host.strip():
            raise UsageError("--add-host is blank; specify a queue manager")
        if self.object_qmgr and self.add_host is None:
            raise UsageError(
                "--object-qmgr can only be used with --add-host; remove it to get weights"
            )
        parts = (self.want or {}).values()
        if self.want is not None and (not parts or any(type(x) is not int or x < 1 for x in parts)):
            raise UsageError(
                f"invalid want={self.want!r}: give each queue manager a positive whole number for "
                "its share of the messages, as in {'QM2': 2, 'QM3': 1}"
            )

    @property
    def replaces_traffic(self) -> str:
        """The given option, if any, with which the loaded messages are not read."""
        if self.puts:
            return "--put"
        return "--add-host" if self.add_host else ""

    def table_access(self) -> TableAccess:
        return replace(super().table_access(), scans_messages=True)


def run(context: Context, options: AdviseOptions) -> AnyAdvice:
    """Return CLWLWGHT values for the intent or a wanted split, or the MQSC for a new host."""
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.routing.paths.model import Put
    from clwl_spark.routing.paths.network import open_network
    from clwl_spark.routing.paths.put_volume import PutVolume
    from clwl_spark.tools.advise.in_lake import advise_weights_in_lake
    from clwl_spark.tools.advise.new_host import advise_new_host

    snapshot_id = context.snapshot(options.snapshot, options.at)
    queue = options.object_name
    sender = options.qmgr or ""
    if options.want is not None:
        return advise_weights_in_lake(context, snapshot_id, PutVolume(sender, queue), options.want)
    paths = Paths(open_network(context.lake, snapshot_id), context.rule_set())
    if options.add_host is not None:
        return advise_new_host(paths, Put(sender, queue, options.object_qmgr), options.add_host)

    # Only this needs SciPy and the parser of assertions, which are slow to import.
    from clwl_spark.tools.advise.remedy import find_remedy
    from clwl_spark.tools.assertions.intent import assertions_in_force

    assertions = assertions_in_force(context.source, files=options.assertions)
    puts = put_volumes(options.puts)
    return find_remedy(context, paths, queue, assertions, sender=sender, puts=puts)


def _run_suggesting_explain(context: Context, options: AdviseOptions) -> AnyAdvice:
    from clwl_spark.tools.advise.advice import NotAdvisableError

    try:
        return run(context, options)
    except NotAdvisableError as error:
        if not options.qmgr:
            raise
        snapshot = context.snapshot(options.snapshot, options.at)
        put = ("--from", options.qmgr, "--object", options.object_name, "--snapshot", snapshot)
        raise NotAdvisableError(f"{error}; see: {context.command_line('explain', *put)}") from error


def show(_context: Context, _options: AdviseOptions, result: AnyAdvice) -> TextParts:
    from clwl_spark.tools.advise.screen import render_advice

    yield from render_advice(result)


def main(common: Common, options: AdviseOptions) -> int:
    """Recommend channel weights for your shares and limits, or plan a new queue host.

    By default, find the CLWLWGHT values under which the stated shares and limits hold in every
    stated failure, with the most headroom, and check them as clwl assert does. If no weights can do
    that, show the failure that is the obstacle and the missing capacity, and exit with code 1.

    With --want, find the CLWLWGHT values that come closest to the ratio, and show the remaining
    error. MQ uses only the whole part of 1000 / CLWLWGHT, so not every ratio is possible. All
    channels to a host get the same weight. Weights belong to channels, so the command also lists
    the other objects whose shares would change.

    With --add-host, list the definitions that the new host needs and the other queue managers that
    must change. These depend on the current design (a shared queue, aliases or a named host). The
    command simulates them and shows the new host's share, or why it gets no messages.

    [bold]Examples[/bold]

    clwl advise --lake build/lake --object ORDERS

    clwl advise --lake build/lake --from QM1 --object ORDERS --want "SERVERB=2,SERVERA=1"

    clwl advise --lake build/lake --from QM1 --object ORDERS --want "QM2=3,QM3=2" --json

    clwl advise --lake build/lake --from QM1 --object ORDERS --add-host QM4
    """

    def exit_code(_options: AdviseOptions, result: AnyAdvice) -> int:
        from clwl_spark.tools.advise.remedy_result import Remedy

        return int(isinstance(result, Remedy) and result.failed)

    return execute(common, options, _run_suggesting_explain, show, exit_code=exit_code)
