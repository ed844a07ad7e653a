"""`clwl restate`: route past messages again after a late snapshot, late messages or an unload."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import TYPE_CHECKING, Final

from clwl_spark.cli.base.options import Options, TableAccess, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.mq.text.plurals import counted

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.job.restate import RestateResult

_SHOWN_CAUSES: Final = 10


@dataclass(frozen=True)
class RestateOptions(Options):
    since: str | datetime | None = flag(
        "--from TIME",
        "Also route the messages put from this date or time on again, even if they are not known "
        "to be stale.",
    )
    dry_run: bool = switch("--dry-run", "Show what is stale, without changing anything.")

    def __post_init__(self) -> None:
        self.start(UTC)

    def start(self, zone: tzinfo) -> datetime | None:
        """Parse --from, the put time from which to route again. A date is a day of `zone`."""
        from clwl_spark.time_options import parse_time_or_date

        return None if self.since is None else parse_time_or_date("--from", self.since, zone)

    def table_access(self) -> TableAccess:
        from clwl_spark.lakehouse.route.hops.coverage import HOP_TABLES
        from clwl_spark.lakehouse.route.run import WRITTEN_BY_ROW
        from clwl_spark.tables import DATA_CHANGES, MESSAGES

        if self.dry_run:
            return TableAccess(scans_messages=True, needs=MESSAGES.name)
        writes = (*WRITTEN_BY_ROW, *(x.name for x in HOP_TABLES), DATA_CHANGES.name)
        return TableAccess(writes=writes, routes=True, needs=MESSAGES.name)


def run(context: Context, options: RestateOptions) -> RestateResult:
    """Recompute and store the predicted routes that late or removed input has made outdated.

    Such input is a configuration snapshot or messages that came late, or messages since unloaded.
    With --dry-run, it only reports what is outdated.
    """
    from clwl_spark.lakehouse.job.restate import refresh_restated_doubts, restate_lake

    result = restate_lake(context, options.start(context.zone), dry_run=options.dry_run)
    if not options.dry_run:
        refresh_restated_doubts(context, result)
    return result


def show(_context: Context, _options: RestateOptions, result: RestateResult) -> Iterator[str]:
    from clwl_spark.tables.timestamps import format_timestamp

    done = result.restatement
    if done.new_messages and result.dry_run:
        yield f"{done.new_messages:,} message(s) are not routed yet, and may turn out to be late."
    elif done.new_messages:
        yield f"Routed {done.new_messages:,} waiting message(s)."
    for cause in done.causes[:_SHOWN_CAUSES]:
        yield f"Stale from {format_timestamp(cause.since, 'seconds')}: {cause.reason}."
    if more := done.causes[_SHOWN_CAUSES:]:
        yield f"... and {counted(len(more), 'more cause')}."
    start = f"from {result.since}" if result.since else "from the beginning"
    if done.period is None:
        yield "No outcomes are stale."
    elif done.summary is None:
        yield f"Dry run: {done.messages:,} message(s) would be routed again, {start}."
    else:
        counts = f"{done.summary.outcomes:,} outcome(s), {done.summary.rejected:,} rejected"
        yield f"Routed {done.messages:,} message(s) again, {start}: {counts}."


def main(common: Common, options: RestateOptions) -> int:
    """Correct the outcomes after a late snapshot, late messages or an unload.

    Routes the stale days again, together with any waiting messages, rejected messages and
    later hops. The results then equal those of a new lake with the same inputs. If nothing is
    stale, nothing is replaced, so you can run it in every scheduled job.

    It uses the binding_ttl that the messages were routed with. If they were routed with an exit,
    specify it again, with --config or --set.

    [bold]Examples[/bold]

    clwl restate --lake build/lake --dry-run

    clwl restate --lake build/lake --from 2026-09-15
    """
    return execute(common, options, run, show, progress="restate")
