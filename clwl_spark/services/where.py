"""Locate a message."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from clwl_spark.analyses.where import MessageQuery, wanted_of, where_is, with_dispositions
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.catalog import semantics_of, snapshot_catalog
from clwl_spark.tables import ROUTED, SNAPSHOTS
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(ROUTED, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class WhereOptions:
    """The options of `clwl where`. `message` is `QM:PUT_SEQ`, or a message ID in hexadecimal."""

    message: str
    qmgr: str | None = None
    at: Moment | None = None
    since: Moment | None = None
    backlog: int | None = None

    def __post_init__(self) -> None:
        self.query()

    def query(self) -> MessageQuery:
        """Parse the options. Without `at`, the query is about the current time."""
        return wanted_of(self.message, self.qmgr, self.at, self.since, self.backlog)


@dataclass(frozen=True, slots=True)
class WhereResult:
    """The matching messages, each with its put, `state`, `summary` and `hops`."""

    messages: Sequence[dict[str, Any]]

    def to_json(self) -> list[dict[str, Any]]:
        """Return the document of `clwl where --json`."""
        return list(self.messages)


def where(context: Context, options: WhereOptions) -> WhereResult:
    """Return how far each message with that identifier has come, and the evidence for it."""
    lake = context.lake
    found = where_is(lake, options.query(), semantics_of(lake).edition, context.ladder())
    if lake.exists(SNAPSHOTS.name):
        snapshot_catalog(lake).note_skipped(until=options.query().at)
    return WhereResult([*with_dispositions(lake, context.ladder(), found)])
