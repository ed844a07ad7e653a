"""`clwl what-if`: its options and help."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.analyses.options import Method, Swept
from clwl_spark.cli.options import LakeOrFiles, run_command
from clwl_spark.cli.shared_options import At, Exit, Limit, Snapshot


@dataclass(frozen=True, slots=True)
class WhatIfWords:
    """Options of `clwl what-if`."""

    change: Annotated[
        list[str],
        typer.Option(
            "--change",
            metavar="MQSC",
            help="MQSC command to simulate, such as 'STOP CHANNEL(TO.QM2) ON QM1'. May be "
            "repeated.",
        ),
    ] = field(default_factory=list)
    script: Annotated[
        list[Path],
        typer.Option(
            "--script",
            metavar="FILE",
            help="File of MQSC commands to simulate. It is applied before any --change.",
        ),
    ] = field(default_factory=list)
    to: Annotated[
        str | None,
        typer.Option(
            "--to",
            metavar="ID",
            help="Use this stored snapshot as the changed configuration, instead of describing "
            "the change with --change or --script.",
        ),
    ] = None
    sweep: Annotated[
        list[Swept],
        typer.Option(
            "--sweep",
            metavar="WHAT",
            help="Find single points of failure: simulate an outage of each channel, queue "
            "manager or cluster, one at a time. WHAT is channels, queue-managers, clusters "
            "or all.",
            case_sensitive=False,
        ),
    ] = field(default_factory=list)
    puts: Annotated[
        list[str],
        typer.Option(
            "--put",
            metavar="QM:O[=N]",
            help="Test N puts to queue O on queue manager QM, such as QM1:ORDERS=3, instead of "
            "the loaded messages. May be repeated.",
        ),
    ] = field(default_factory=list)
    method: Annotated[
        Method,
        typer.Option(
            "--method",
            metavar="METHOD",
            help="How to test a change. replay routes each loaded message before and after it. "
            "plans only compares each route's expected share of the messages, which is "
            "faster. auto uses replay, unless you give --put or no messages are loaded.",
            case_sensitive=False,
        ),
    ] = Method.AUTO
    snapshot: Snapshot = None
    at: At = None
    limit: Limit = 15
    exit: Exit = None


def what_if(common: LakeOrFiles, options: WhatIfWords) -> int:
    """Simulate a configuration change or outage, and show whether messages still arrive.

    Write the change as an MQSC command followed by ON and the queue manager, such as ON QM1. You
    can omit ON if only one queue manager defines the object. STOP CHANNEL, START CHANNEL, SUSPEND
    QMGR, RESUME QMGR, ENDMQM and STRMQM also work. STOP CONSUMERS(QUEUE) removes a queue's readers;
    add AMQSCLM if that sample switches the queue's CLWLPRTY. The lake is not changed.

    The answer starts with a verdict: ok, harm or unknown. The exit code is 0 for all three. Without
    --put or loaded messages, every put that the change can affect is tested.

    With --sweep, each channel, queue manager or cluster fails in turn. The result shows the single
    points of failure and where the traffic would go, based on expected shares.

    [bold]Examples[/bold]

    clwl what-if --lake build/lake --change "STOP CHANNEL(TO.QM2) ON QM1"

    clwl what-if --lake build/lake --change "SUSPEND QMGR(QM4) CLUSTER(A)"

    clwl what-if --lake build/lake --change "ENDMQM QM2" --put QM1:ORDERS

    clwl what-if --lake build/lake --to tuesday

    clwl what-if --lake build/lake --sweep queue-managers --json
    """
    return run_command("what_if", common, options)
