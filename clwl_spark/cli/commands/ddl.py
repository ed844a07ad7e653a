"""`clwl ddl`: the SQL that creates a lake's tables. It needs no session."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any
from zoneinfo import ZoneInfo

from clwl_spark.cli.base.options import Options, flag, switch
from clwl_spark.cli.base.runner import Common, load_settings, open_screen
from clwl_spark.errors import UsageError
from clwl_spark.spark.filesystem.locations import absolute

if TYPE_CHECKING:
    from clwl_spark.settings import Settings


@dataclass(frozen=True)
class DdlOptions(Options):
    clustered: bool = switch(
        "--clustered",
        "Add Delta liquid clustering by put_time and qmgr to the two largest tables, messages and "
        "outcomes. Use it for billions of rows. `clwl route` then requires Apache Spark.",
    )
    tags: Sequence[str] | None = flag(
        "--tag KEY=VALUE",
        "Add this tag to every table, using Databricks SQL. Requires --catalog. May be repeated.",
        kind=list[str],
    )


@dataclass(frozen=True, slots=True)
class DdlScript:
    """SQL statements for a lake.

    Attributes:
        lake: its folder, or its `catalog.schema`.
        ddl: the CREATE statement of each table.
        alter: statements for clustering and tags, which also apply to existing tables.
        schema: the statement that creates the schema; "" for a folder.
        views: the CREATE statement of each view; empty for a folder.
    """

    lake: str
    ddl: Mapping[str, str]
    alter: Sequence[str]
    schema: str = ""
    views: Mapping[str, str] = field(default_factory=dict)

    @property
    def sql(self) -> str:
        """The SQL script that creates the lake's schema, tables and views, in the order to run."""
        from clwl_spark.lakehouse.store.spark_tables import name_in_catalog
        from clwl_spark.lakehouse.views.stored import new_names_check

        statements = [*self.ddl.values(), *self.alter]
        if self.schema:
            use = f"USE {name_in_catalog(*self.lake.split('.'))}"
            check = new_names_check(self.lake)
            statements = [self.schema, use, *statements, check, *self.views.values()]
        return "".join(f"{x};\n\n" for x in statements)

    def to_json(self) -> dict[str, Any]:
        of_catalog = {"schema": self.schema, "views": self.views} if self.schema else {}
        return {"lake": self.lake, "ddl": self.ddl, "alter": self.alter, **of_catalog}


def run(settings: Settings, options: DdlOptions) -> DdlScript:
    """Generate the SQL statements that create the lake's tables, without running them."""
    from clwl_spark.cli.base.session import check_lake_location
    from clwl_spark.lakehouse.maintenance.creation import create_statements
    from clwl_spark.lakehouse.store.spark_tables import create_schema_statement
    from clwl_spark.lakehouse.views.stored import view_statements

    check_lake_location(settings)
    location, in_catalog = settings.catalog or absolute(settings.lake), bool(settings.catalog)
    creates = create_statements(location, in_catalog=in_catalog)
    alters = _alter_statements(location, options, in_catalog=in_catalog)
    if in_catalog:
        views = view_statements(location, ZoneInfo(settings.time_zone or "UTC"))
        return DdlScript(location, creates, alters, create_schema_statement(location), views)
    return DdlScript(location, creates, alters)


def _alter_statements(location: str, options: DdlOptions, *, in_catalog: bool) -> list[str]:
    from clwl_spark.lakehouse.maintenance.creation import sql_names
    from clwl_spark.lakehouse.store.creation import cluster_statement, tag_statement
    from clwl_spark.tables import MESSAGES, OUTCOMES

    names, tags = sql_names(location, in_catalog=in_catalog), {}
    for tag in options.tags or ():
        key, _, tags[key] = tag.partition("=")
        if not (key and in_catalog):
            raise UsageError(
                f"invalid --tag {tag}: tags must have the form KEY=VALUE and require --catalog"
            )
    large = (MESSAGES, OUTCOMES) if options.clustered else ()
    return [
        *(cluster_statement(names[x.name]) for x in large),
        *(tag_statement(x, tags) for x in names.values() if tags),
    ]


def main(common: Common, options: DdlOptions) -> int:
    """Print the SQL that creates a lake's tables, without running it.

    Use this when someone else has to create the tables for you. With --catalog, the SQL also
    creates the schema and the views.

    [bold]Examples[/bold]

    clwl ddl --catalog main.mq > tables.sql

    clwl ddl --catalog main.mq --clustered --tag owner=middleware

    clwl ddl --lake s3://lakes/mq
    """
    settings = load_settings(common)
    script = run(settings, options)
    screen = open_screen(common, options, settings)
    screen.document(script.to_json())
    if not screen.as_json:
        screen.out.write(script.sql)  # Unformatted, so that it can be piped.
    return 0
