"""`diagnose` without a lake. It has its own module, because logs need no engine."""

from typing import Unpack

from clwl_spark.api.arguments import EvidenceOptions, Paths, as_paths, checked, settings_for
from clwl_spark.api.document import Result
from clwl_spark.logs import start_library_logs
from clwl_spark.tools.diagnose.command import DiagnoseOptions, run_without_lake, show
from clwl_spark.tools.diagnose.result import Diagnosis


@checked
def diagnose(paths: Paths = (), **options: Unpack[EvidenceOptions]) -> Result[Diagnosis]:
    """Find out why messages do not arrive, without a lake.

    Args:
        paths: Error logs, browsed messages, definitions, DISPLAY output or traffic, in any mix.
        **options: A put that failed, and how to read the files.

    Returns:
        The `verdict`, and the `causes` with the most important first.
    """
    command = DiagnoseOptions(as_paths(paths), **options)
    settings = settings_for("", "")
    start_library_logs(settings.log, with_spark=False)
    result = run_without_lake(settings, command)
    return Result(result, [*show(None, command, result)])
