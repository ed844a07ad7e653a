"""`clwl where`: locate a message."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, tzinfo
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.mq.text.plurals import counted

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.tools.where.where import MessageQuery


@dataclass(frozen=True)
class WhereOptions(Options):
    message: str = flag(
        "MESSAGE",
        "The message to find: its MsgId in hexadecimal, your own message ID, a value of a kept "
        "column, its key from the explorer, or its queue manager and sequence number (the put_seq "
        "column), such as QM1:17.",
        default=REQUIRED,
    )
    qmgr: str | None = flag("--qmgr QM", "Search only messages put on this queue manager.")
    at: str | datetime | None = flag(
        "--at T",
        "Show where the message was at this timestamp (ISO 8601 with Z or an offset). Default: "
        "now.",
    )
    since: str | datetime | None = flags.waiting_since()
    backlog: int | None = flags.backlog()

    def __post_init__(self) -> None:
        self.query(UTC)

    def query(self, zone: tzinfo) -> MessageQuery:
        """Return which message to locate and at what time, which defaults to now."""
        from clwl_spark.tools.where.where import make_message_query

        return make_message_query(self.message, self.qmgr, self.at, self.since, self.backlog, zone)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import ROUTED, SNAPSHOTS

        return TableAccess(ROUTED, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class WhereResult:
    """The matching messages, each with its put, `state`, `summary` and `hops`."""

    messages: Sequence[dict[str, Any]]

    def to_json(self) -> list[dict[str, Any]]:
        return list(self.messages)


def run(context: Context, options: WhereOptions) -> WhereResult:
    """Locate a routed message: its route, its transmission queue and whether it was sent."""
    from clwl_spark.snapshots.catalog import snapshot_catalog
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot
    from clwl_spark.tools.where.message_ends import with_ends
    from clwl_spark.tools.where.where import locate_messages

    lake = context.lake
    found = locate_messages(lake, options.query(context.zone), context.rule_set())
    snapshot_catalog(lake, or_empty=True).note_skipped(until=options.query(context.zone).at)
    messages = [with_ends(lake, message) for message in found]
    latest = LatestSnapshot.of(context)
    for message in messages:
        ends = message["dispositions"]
        for end in ends:
            end["fix"] = latest.current_fix(end["fix"], end["disposition"])
        for cause in (cause for hop in message["hops"] for cause in hop["causes"]):
            cause["fix"] = latest.current_fix(cause["fix"], ends[0]["disposition"] if ends else "")
    return WhereResult(messages)


def show(_context: Context, _options: WhereOptions, result: WhereResult) -> TextParts:
    from clwl_spark.tools.where.screen import render_message_hops

    yield from map(render_message_hops, result.messages)
    if more := result.messages[0]["more_matches"]:
        yield (
            f"These are the latest matches, and {counted(more, 'more is', 'more are')} not shown. "
            "clwl ask puts lists all messages with their kept columns."
        )
    if any(each["hops"] and each["evidence"] == "predicted" for each in result.messages):
        yield (
            "Where several routes are valid, this is the simulation's choice. MQ may have taken "
            "another; clwl explain lists them."
        )


def main(common: Common, options: WhereOptions) -> int:
    """Locate a message: its route, its transmission queue and whether it was sent.

    The route comes from the routing outcomes. It spans several queue managers if you ran `clwl
    route --hops`. It is the simulation's choice among the valid routes, not a record of MQ's.

    The message ends as in the view `puts`. With --at, or without --hops, the channel's status in
    the snapshot shows whether it is waiting: its XQMSGSA, or the time it went down. Use --since or
    --backlog to specify that yourself.

    [bold]Examples[/bold]

    clwl where --lake build/lake QM1:17

    clwl where --lake build/lake ORD-1002

    clwl where 414D5120514D31202020202020202020A1B2C3D4E5F60708 --at 2026-09-14T10:00:00Z
    """
    return execute(common, options, run, show)
