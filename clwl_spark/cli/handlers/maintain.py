"""`clwl maintain`: compaction and clean-up of a lake's tables."""

from clwl_spark.cli.commands.maintain import MaintainWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.work import at_work
from clwl_spark.render.lake import upkeep_notes, upkeep_table
from clwl_spark.services.maintain import MaintainOptions, MaintainResult, maintain


def run(common: Common, words: MaintainWords) -> int:
    """Maintain the lake, and return the exit code."""
    options = service_options(MaintainOptions, words)
    with at_work("maintain", common, uses=options.footprint()) as work:
        with work.progress("maintain") as context:
            result = maintain(context, options)
        work.screen.document(result.to_json())
        if result.expired_before is not None:
            work.screen.show(_expired(result))
        work.screen.show(
            upkeep_table(result.upkeep, dry_run=result.dry_run), *upkeep_notes(result.upkeep)
        )
    return 0


def _expired(result: MaintainResult) -> str:
    counts = ", ".join(f"{count:,} from {table}" for table, count in result.expired.items())
    verb = "would be deleted" if result.dry_run else "deleted"
    return f"Rows before {result.expired_before:%Y-%m-%d} {verb}: {counts or 'none'}"
