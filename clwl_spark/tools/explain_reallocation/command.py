"""`clwl explain-reallocation`: why a waiting message stayed on its channel, or where it moved."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import REQUIRED, Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context


@dataclass(frozen=True)
class ExplainReallocationOptions(Options):
    message_id: str = flag(
        "MESSAGE_ID", "The message ID (MsgId), in hexadecimal.", default=REQUIRED
    )
    qmgr: str | None = flag("--qmgr QM", "Show only the reallocations on this queue manager.")
    exit: str | None = flags.exit_function()

    def __post_init__(self) -> None:
        from clwl_spark.tools.explain_reallocation.explain import parse_message_id

        parse_message_id(self.message_id)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import OUTCOMES, ROUTED

        return TableAccess(ROUTED, needs=OUTCOMES.name)


@dataclass(frozen=True, slots=True)
class ReallocationExplanation:
    """The matching messages, each with its put, `summary` and `events`."""

    messages: Sequence[Mapping[str, Any]]

    def to_json(self) -> list[Mapping[str, Any]]:
        return list(self.messages)


def run(context: Context, options: ExplainReallocationOptions) -> ReallocationExplanation:
    """Explain why a waiting message stayed or moved to another channel at each channel stop."""
    from clwl_spark.tools.explain_reallocation.explain import explain_message, parse_message_id

    message_id = parse_message_id(options.message_id)
    return ReallocationExplanation(
        explain_message(context.lake, message_id, options.qmgr, context.routed_rule_set())
    )


def show(
    _context: Context, _options: ExplainReallocationOptions, result: ReallocationExplanation
) -> TextParts:
    from clwl_spark.tools.explain_reallocation.screen import render_message_reallocation

    yield from map(render_message_reallocation, result.messages)


def main(common: Common, options: ExplainReallocationOptions) -> int:
    """Explain why a waiting message was or was not reallocated to another channel.

    [bold]Examples[/bold]

    clwl explain-reallocation --lake build/lake 414D5120514D31202020202020202020A1B2C3D4E5F60708
    """
    return execute(common, options, run, show)
