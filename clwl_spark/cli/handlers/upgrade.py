"""`clwl upgrade`: tables of earlier versions get what those of this one have."""

from clwl_spark.cli.commands.upgrade import UpgradeWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import at_work
from clwl_spark.render.terminal import Listing
from clwl_spark.services.upgrade import FOOTPRINT, upgrade


def run(common: Common, options: UpgradeWords) -> int:
    """Upgrade the tables, or tell what would be done, and return the exit code."""
    with at_work("upgrade", common, uses=FOOTPRINT) as work:
        result = upgrade(work.context, dry_run=options.dry_run)
        work.screen.document(result.to_json())
        would = "would be changed" if result.dry_run else "changed"
        title = f"{len(result.tables)} of {result.there} tables {would}"
        rows = [(x.table, ", ".join(x.columns), ", ".join(x.checks)) for x in result.tables]
        named = ("Table", "Columns", "CHECKs")
        work.screen.show(Listing(named, rows, title=title) if rows else title)
    return 0
