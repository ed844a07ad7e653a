"""`clwl ddl`: its options and help."""

from dataclasses import dataclass
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command


@dataclass(frozen=True, slots=True)
class DdlWords:
    """Options of `clwl ddl`."""

    clustered: Annotated[
        bool,
        typer.Option(
            "--clustered",
            help="Add liquid clustering of messages and outcomes by put_time and qmgr, for "
            "billions of rows. Spark alone routes the lake then.",
        ),
    ] = False
    tags: Annotated[
        list[str] | None,
        typer.Option(
            "--tag",
            metavar="KEY=VALUE",
            help="Add a tag to every table, in the SQL of Databricks; may be given again.",
        ),
    ] = None


def ddl(common: Common, options: DdlWords) -> int:
    """Print the SQL that makes a lake's tables; make nothing.

    For whoever may create tables where you may not. Of a catalog, the schema and the views are
    among the statements. No session starts. `clwl init --ddl` prints the same.

    [bold]Examples[/bold]

    clwl ddl --catalog main.mq > tables.sql

    clwl ddl --catalog main.mq --clustered --tag owner=middleware

    clwl ddl --lake s3://lakes/mq
    """
    return run_command("ddl", common, options)
