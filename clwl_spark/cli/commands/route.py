"""`clwl route`: its options and help."""

from dataclasses import dataclass
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command
from clwl_spark.cli.shared_options import (
    Algorithm,
    Edition,
    Exit,
)
from clwl_spark.mq import vocabulary as v
from clwl_spark.spark.machine import prepare_long_run


@dataclass(frozen=True, slots=True)
class RouteWords:
    """Options of `clwl route`."""

    follow: Annotated[
        bool, typer.Option("--follow", help="Keep running and route new messages as they arrive.")
    ] = False
    algorithm: Algorithm = None
    edition: Edition = None
    null_open_id: Annotated[
        v.NullOpenId | None,
        typer.Option(
            "--null-open-id",
            metavar="own|shared",
            help="How to treat BIND_ON_OPEN messages with an empty open_id, the column that "
            "identifies their MQOPEN. own: each had its own MQOPEN, like MQPUT1. shared: "
            "all puts to one queue on one queue manager share an MQOPEN. Default: as in "
            "earlier runs, or own.",
            case_sensitive=False,
        ),
    ] = None
    binding_ttl: Annotated[
        str | None,
        typer.Option(
            "--binding-ttl",
            metavar="24h",
            help="Assume that an open handle or message group has ended after this long without "
            "a put, so that its next message chooses a destination again. Default: 24h.",
        ),
    ] = None
    duplicates: Annotated[
        v.Duplicates | None,
        typer.Option(
            "--duplicates",
            metavar="keep|reject",
            help="What to do with a message that was loaded twice. keep (the default) routes it "
            "again. reject skips it and lists it in the rejected_messages table.",
            case_sensitive=False,
        ),
    ] = None
    exit: Exit = None
    message_exit: Annotated[
        str | None,
        typer.Option(
            "--message-exit",
            metavar="MODULE:FUNCTION",
            help="Python function that chooses the destination of each message from the eligible "
            "ones, in place of MQ's round-robin. Default: none.",
        ),
    ] = None
    poll: Annotated[
        str | None,
        typer.Option(
            "--poll",
            metavar="5s",
            help="With --follow: how often to check for new messages. Default: 5s.",
        ),
    ] = None
    hops: Annotated[
        int | None,
        typer.Option(
            "--hops",
            metavar="N",
            help="Also predict where each message is forwarded after it leaves the first queue "
            "manager, as through a gateway, for up to N queue managers (hops). The results "
            "go to the hops table. By default, only the first destination is predicted.",
        ),
    ] = None


def route(common: Common, options: RouteWords) -> int:
    """Predict the destination of every message that is not routed yet, exactly once.

    A lake keeps the --algorithm, --edition and --null-open-id of its first run.

    With --follow, Ctrl-C or SIGTERM stops after the current batch. With --hops, a message that
    arrives at another queue manager is put again there, and the hops table gets one row per message
    and hop.

    Use --duplicates reject if your producer delivers at least once. A message whose qmgr, put_seq
    and message_id were already routed then goes to rejected_messages.

    [bold]Examples[/bold]

    clwl route --lake build/lake

    clwl route --lake build/lake --follow --poll 10s --binding-ttl 7d

    clwl route --lake build/lake --duplicates reject

    clwl route --lake build/lake --null-open-id shared

    clwl route --lake build/lake --hops 4
    """
    if options.follow:
        prepare_long_run()  # before the handler imports the libraries
    return run_command("route", common, options)
