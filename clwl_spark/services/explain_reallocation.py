"""Explain why a waiting message stayed on its channel, or where it moved."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from clwl_spark.analyses.reallocate.explain import explain_message, message_id_of
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import OUTCOMES, ROUTED

FOOTPRINT: Final = TableAccess(ROUTED, needs=OUTCOMES.name)


@dataclass(frozen=True, slots=True)
class ExplainReallocationOptions:
    """A message ID in hexadecimal, and the putting queue manager if the ID is not unique."""

    message_id: str
    qmgr: str | None = None

    def __post_init__(self) -> None:
        message_id_of(self.message_id)


@dataclass(frozen=True, slots=True)
class ReallocationExplanation:
    """The matching messages, each with its put, `summary` and `events`."""

    messages: Sequence[Mapping[str, Any]]

    def to_json(self) -> list[Mapping[str, Any]]:
        """Return the document of `clwl explain-reallocation --json`."""
        return list(self.messages)


def explain_reallocation(
    context: Context, options: ExplainReallocationOptions
) -> ReallocationExplanation:
    """Return the candidates and the outcome at each channel event that affected the message."""
    message_id = message_id_of(options.message_id)
    return ReallocationExplanation(
        explain_message(context.lake, message_id, options.qmgr, context.routed_by())
    )
