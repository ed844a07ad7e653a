"""`clwl init`: create a lake's tables."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag
from clwl_spark.cli.base.runner import Common, execute

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.store.delta_tables import Creation


@dataclass(frozen=True)
class InitOptions(Options):
    time_zone: str | None = flag(
        "--time-zone ZONE",
        "Set or correct the lake's time zone, such as Europe/Paris. All dates are days of that "
        "zone. Stored puts keep their times.",
        not_blank=True,
    )

    def __post_init__(self) -> None:
        from clwl_spark.settings import parse_time_zone

        parse_time_zone(self.time_zone)

    def table_access(self) -> TableAccess:
        from clwl_spark.tables import LAKE_PROPERTIES

        return TableAccess(reads=(), writes=(LAKE_PROPERTIES.name,))


@dataclass(frozen=True, slots=True)
class InitResult:
    """For each table, whether it was created and which columns were added."""

    lake: str
    tables: Sequence[Creation]
    time_zone: str

    def to_json(self) -> dict[str, Any]:
        from clwl_spark.lakehouse.maintenance import creation

        return {"lake": self.lake, "time_zone": self.time_zone, **creation.to_json(self.tables)}


def run(context: Context, options: InitOptions) -> InitResult:
    """Create the lake's missing Delta tables. Existing tables keep their rows."""
    from clwl_spark.lakehouse.maintenance import creation
    from clwl_spark.lakehouse.time_zone import CallZones, set_zone
    from clwl_spark.lakehouse.views.stored import create_hops_view

    tables = creation.create_tables(context.lake)
    if options.time_zone:
        set_zone(context.lake, options.time_zone)
    else:
        CallZones.of(context).remember(context.lake)
    create_hops_view(context.lake)
    return InitResult(context.lake.root, tables, str(context.zone))


def show(_context: Context, _options: InitOptions, result: InitResult) -> TextParts:
    from clwl_spark.cli.screen.lake import creation_table

    yield creation_table(result.lake, result.tables)
    yield f"Dates are in {result.time_zone}."


def main(common: Common, options: InitOptions) -> int:
    """Create the empty tables of a lake, in a folder or a catalog schema.

    The tables include their constraints and comments. Existing tables keep their data and gain any
    missing optional columns. Any Delta writer can then append messages.

    [bold]Examples[/bold]

    clwl init --lake build/lake
    """
    return execute(common, options, run, show)
