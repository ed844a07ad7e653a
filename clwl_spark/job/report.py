"""The daily job's step `report`: write the HTML report, if the user has asked for one."""

from collections.abc import Sequence

from clwl_spark.filesystem.locations import Location
from clwl_spark.pipeline.choice_changes.listing import ChoiceChange
from clwl_spark.pipeline.context import Context


def write_daily_report(
    context: Context, folder: Location | None, moves: Sequence[ChoiceChange]
) -> Location | None:
    """Write the report on the context's puts, and return its file; None without a folder."""
    if not folder:
        return None
    # The report stands on most of the analyses, which a job without one never loads.
    from clwl_spark.render.report.write import write_report  # noqa: PLC0415

    return write_report(context, folder, moves).file
