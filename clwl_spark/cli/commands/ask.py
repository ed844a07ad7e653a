"""`clwl ask`: ready questions about what was routed."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from clwl_spark.cli.options import Common, run_command


@dataclass(frozen=True, slots=True)
class AskWords:
    """Argument and options of `clwl ask`."""

    name: Annotated[
        str | None,
        typer.Argument(
            metavar="NAME",
            help="Name of the built-in query (question) to run, such as failures. Omit it to "
            "list them all.",
        ),
    ] = None
    limit: Annotated[
        int,
        typer.Option(
            "--limit", metavar="N", min=1, help="Maximum number of rows to show for each query."
        ),
    ] = 50
    sql: Annotated[
        bool,
        typer.Option(
            "--sql",
            help="Print the query NAME as SQL that you can run in DuckDB, instead of running it. "
            "Without NAME, print the SQL views that all queries use.",
        ),
    ] = False
    views: Annotated[
        bool,
        typer.Option(
            "--views",
            help="List the SQL views that clwl provides for your own queries, with their columns.",
        ),
    ] = False
    create_views: Annotated[
        bool,
        typer.Option(
            "--create-views",
            help="Create clwl's SQL views permanently in the --catalog schema, so that other "
            "tools can query them.",
        ),
    ] = False
    page: Annotated[
        Path | None,
        typer.Option(
            "--page",
            metavar="FILE",
            help="Run all built-in queries and write their results to this HTML file.",
        ),
    ] = None
    object_name: Annotated[
        str | None,
        typer.Option(
            "--object",
            metavar="NAME",
            help="With the queries puts, message-hops and shares-per-hour: include only messages "
            "put to this queue or topic string.",
        ),
    ] = None
    since: Annotated[
        str | None,
        typer.Option(
            "--since",
            metavar="TIME",
            help="With the queries puts, message-hops, shares-per-hour and changes-per-day: "
            "include only the puts, hours or days that start at or after this time (ISO 8601).",
        ),
    ] = None
    until: Annotated[
        str | None,
        typer.Option(
            "--until",
            metavar="TIME",
            help="With the queries puts, message-hops, shares-per-hour and changes-per-day: "
            "include only the puts, hours or days that start before this time (ISO 8601).",
        ),
    ] = None


def ask(common: Common, options: AskWords) -> int:
    """Run a built-in query on routed messages, such as failures or unbalanced queues.

    Omit NAME to list the questions. Each question is a SQL query over documented views of the
    lake's tables, and runs in both Spark and DuckDB.

    [bold]Examples[/bold]

    clwl ask

    clwl ask unbalanced --lake build/lake

    clwl ask shares-per-hour --lake build/lake --object ORDERS --since 2026-09-15T00:00Z

    clwl ask failures --lake build/lake --sql | duckdb

    clwl ask --lake build/lake --page build/answers.html

    clwl ask --catalog main.mq --create-views
    """
    return run_command("ask", common, options)
