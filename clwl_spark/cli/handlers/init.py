"""`clwl init`: every table of a lake, empty."""

from clwl_spark.cli.commands.ddl import DdlWords
from clwl_spark.cli.commands.init import InitWords
from clwl_spark.cli.handlers import ddl
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import at_work
from clwl_spark.render.lake import creation_table
from clwl_spark.services.init import FOOTPRINT, init


def run(common: Common, options: InitWords) -> int:
    """Make the tables, or print the SQL that makes them, and return the exit code."""
    return ddl.run(common, DdlWords()) if options.ddl else _create_lake(common)


def _create_lake(common: Common) -> int:
    with at_work("init", common, uses=FOOTPRINT) as work:
        result = init(work.context)
        work.screen.document(result.to_json())
        work.screen.show(creation_table(result.lake, result.tables))
    return 0
