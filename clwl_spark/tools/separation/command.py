"""`clwl separation`: which queues share channels and transmission queues."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.separation.separation import Separation


@dataclass(frozen=True)
class SeparationOptions(Options):
    qmgr: str | None = flag(
        "--qmgr QM",
        "Show only this queue manager, and list for each queue which others share its channels or "
        "transmission queues.",
    )
    objects: Sequence[str] = flag(
        "--object O",
        "With --qmgr: show the queues that share a channel or transmission queue with this queue. "
        "May be repeated.",
        default=(),
    )
    snapshot: str | None = flags.snapshot_name()
    at: str | datetime | None = flags.snapshot_time()
    limit: int = flag(
        "--limit N",
        "Maximum number of channels, transmission queues or queues to list in each table. Those "
        "shared by the most queues come first.",
        default=15,
        min=1,
    )

    def __post_init__(self) -> None:
        if self.limit < 1:
            raise UsageError(f"the row limit must be at least 1, got {self.limit}")


def run(context: Context, options: SeparationOptions) -> Separation:
    """Find the queues that share each channel and transmission queue, with no workload exit."""
    from clwl_spark.routing.planning.plans import RuleSet
    from clwl_spark.tools.separation.separation import SeparationQuestion, read_separation

    snapshot_id = context.snapshot(options.snapshot, options.at)
    queues = [*map(jms.queue_name, options.objects)]
    question = SeparationQuestion(snapshot_id, options.qmgr or "", queues, options.limit)
    return read_separation(context.source, question, RuleSet(context.semantics()))


def show(_context: Context, _options: SeparationOptions, result: Separation) -> TextParts:
    from clwl_spark.tools.separation.screen import render_separation

    yield render_separation(result)


def main(common: Common, options: SeparationOptions) -> int:
    """Show which queues share a channel or transmission queue and can delay each other.

    Queues in the same cluster on the same queue manager share its channel, and therefore a
    transmission queue. Each row is one channel and its transmission queue. It shows the queues that
    the channel can carry messages for, whatever its status, and how many other queues use the
    transmission queue through other channels.

    [bold]Examples[/bold]

    clwl separation --lake build/lake

    clwl separation --lake build/lake --qmgr QM1

    clwl separation --lake build/lake --qmgr QM1 --object ORDERS --limit 100 --json
    """
    return execute(common, options, run, show)
