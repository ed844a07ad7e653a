"""`clwl ddl`: its help."""

from clwl_spark.cli.options import Common, run_command


def ddl(common: Common) -> int:
    """Print the SQL that makes a lake's tables; make nothing.

    For whoever may create tables where you may not. Of a catalog, the schema and the views are
    among the statements. No session starts. `clwl init --ddl` prints the same.

    [bold]Examples[/bold]

    clwl ddl --catalog main.mq > tables.sql

    clwl ddl --lake s3://lakes/mq
    """
    return run_command("ddl", common)
