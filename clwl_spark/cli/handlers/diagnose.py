"""`clwl diagnose`: why messages do not arrive."""

from clwl_spark.analyses.diagnose.result import Diagnosis
from clwl_spark.cli.commands.diagnose import DiagnoseWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import Screen
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.render.diagnose import render
from clwl_spark.services.diagnose import DiagnoseOptions, diagnose, diagnose_files


def run(common: Common, options: DiagnoseWords) -> int:
    """Show the diagnosis, and return the exit code."""
    wanted = service_options(DiagnoseOptions, options, paths=options.paths or ())
    settings = settings_of(common)
    if settings.lake or settings.catalog:
        # These load PySpark, which logs and dead letters do not need.
        from clwl_spark.cli.work import at_work  # noqa: PLC0415
        from clwl_spark.services.diagnose_estate import FOOTPRINT  # noqa: PLC0415

        with at_work("diagnose", common, uses=FOOTPRINT) as work:
            _show(work.screen, diagnose(work.context, wanted), options.limit)
    else:
        screen = screen_of(common, settings, "diagnose", with_spark=False)
        with screen.others_to_stderr():
            _show(screen, diagnose_files(settings, wanted), options.limit)
    return 0


def _show(screen: Screen, result: Diagnosis, limit: int) -> None:
    screen.document(result.to_json())
    screen.show(*render(result, limit))
