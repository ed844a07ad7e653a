"""The settings and the screen of a command. Neither needs an engine."""

import sys
from collections.abc import Mapping

from clwl_spark.cli.options import Common
from clwl_spark.cli.screen import Screen
from clwl_spark.errors import UsageError
from clwl_spark.filesystem import access
from clwl_spark.logs import start_logs
from clwl_spark.settings import Settings, read_settings


def settings_of(common: Common, options: Mapping[str, str | None] | None = None) -> Settings:
    """The settings: defaults, `--config`, `--set`, then the options.

    From now on, this process reaches object stores as they say.
    """
    given = {
        "lake": common.lake,
        "catalog": common.catalog,
        "log": common.log,
        "engine": common.engine,
        "profile": common.profile,
    }
    if common.lake is not None and common.catalog is not None:
        raise UsageError("--lake and --catalog cannot be combined; specify only one")
    settings = read_settings(common.config, common.assignments, {**given, **(options or {})})
    access.use(settings.storage)
    return settings


def screen_of(
    common: Common, settings: Settings, command: str, *, with_spark: bool = True
) -> Screen:
    """The screen of a run, with log lines set up."""
    start_logs(
        command, settings.log, quiet=common.quiet, verbose=common.verbose, with_spark=with_spark
    )
    return Screen(sys.stdout, as_json=common.as_json, quiet=common.quiet)
