"""Generate the SQL that creates a lake's tables. It needs no session."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from clwl_spark.errors import UsageError
from clwl_spark.filesystem.locations import absolute
from clwl_spark.pipeline.maintenance.creation import create_statements, sql_names
from clwl_spark.render.questions.running import view_statements
from clwl_spark.services.session import check_place
from clwl_spark.settings import Settings
from clwl_spark.store.creation import cluster_statement, tag_statement
from clwl_spark.store.spark_tables import create_schema, name_in_catalog
from clwl_spark.tables import MESSAGES, OUTCOMES


@dataclass(frozen=True, slots=True)
class DdlOptions:
    """The options of `clwl ddl`. Each tag has the form KEY=VALUE."""

    clustered: bool = False
    tags: Sequence[str] | None = None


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
        """All statements, in the order to run them."""
        use = [self.schema, f"USE {name_in_catalog(*self.lake.split('.'))}"] if self.schema else []
        statements = (*use, *self.ddl.values(), *self.alter, *self.views.values())
        return "".join(f"{x};\n\n" for x in statements)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl ddl --json`."""
        of_catalog = {"schema": self.schema, "views": self.views} if self.schema else {}
        return {"lake": self.lake, "ddl": self.ddl, "alter": self.alter, **of_catalog}


def ddl(settings: Settings, options: DdlOptions = DdlOptions()) -> DdlScript:
    """Return the statements for the lake that the settings name."""
    check_place(settings)
    place, in_catalog = settings.catalog or absolute(settings.lake), bool(settings.catalog)
    creates = create_statements(place, in_catalog=in_catalog)
    alters = _alter_statements(place, options, in_catalog=in_catalog)
    if in_catalog:
        return DdlScript(place, creates, alters, create_schema(place), view_statements(place))
    return DdlScript(place, creates, alters)


def _alter_statements(place: str, options: DdlOptions, *, in_catalog: bool) -> list[str]:
    names, tags = sql_names(place, in_catalog=in_catalog), {}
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
