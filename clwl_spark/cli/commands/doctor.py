"""`clwl doctor`: check that this machine, or a Spark platform, can run clwl. It needs no lake."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base.options import Options
from clwl_spark.cli.base.runner import Common, load_settings, open_screen
from clwl_spark.errors import SetupError

if TYPE_CHECKING:
    from clwl_spark.settings import Settings
    from clwl_spark.spark.doctor import Check


@dataclass(frozen=True)
class DoctorOptions(Options):
    """The command has only the common options."""


@dataclass(frozen=True, slots=True)
class DoctorResult:
    """The result of each check."""

    checks: Sequence[Check]

    @property
    def failed(self) -> bool:
        """Whether something that the configured engine needs is missing."""
        from clwl_spark.spark.doctor import healthy

        return not healthy(self.checks)

    def to_json(self) -> dict[str, Any]:
        from clwl_spark.spark.doctor import doctor_report

        document: dict[str, Any] = json.loads(doctor_report(self.checks, as_json=True))
        return document


def run(settings: Settings) -> DoctorResult:
    """Check the installation: libraries, Java, and that Spark and the embedded engine start."""
    from clwl_spark.spark.doctor import check_embedded, check_spark, for_engine, run_static_checks

    if is_on_platform(settings):
        return DoctorResult(_check_platform(settings))
    engines = [check_embedded(), check_spark()]  # First, because starting Spark fetches its JARs.
    return DoctorResult(for_engine([*run_static_checks(), *engines], settings.engine))


def is_on_platform(settings: Settings) -> bool:
    """Return whether commands would run in a session of Apache Spark that clwl does not start."""
    from clwl_spark.engines import Engine, is_session_given, running_session, session_engine

    session = running_session()
    is_embedded = session is not None and session_engine(session) is Engine.EMBEDDED
    return is_session_given() and not is_embedded and settings.engine != Engine.EMBEDDED.value


def _check_platform(settings: Settings) -> list[Check]:
    from clwl_spark.engines import Engine, EngineChoice
    from clwl_spark.lakehouse.store.places import checkpoints_place, tables_place
    from clwl_spark.lakehouse.store.sessions import lake_from_settings, session_for
    from clwl_spark.spark import doctor
    from clwl_spark.spark.filesystem.access import use_storage
    from clwl_spark.spark.supported import require_delta

    checks = doctor.run_platform_checks()
    use_storage(settings.storage)
    try:
        with session_for(EngineChoice(Engine.SPARK), settings, "doctor", {}) as spark:
            require_delta(spark)
            has_lake = settings.lake or settings.catalog
            places = [
                tables_place(lake_from_settings(spark, settings)) if has_lake else None,
                checkpoints_place(settings.checkpoints) if settings.checkpoints else None,
            ]
            checks += doctor.check_session(spark, [place for place in places if place])
    except doctor.SPARK_ERRORS as error:
        checks.append(doctor.failed_check("engine spark", error))
    return checks


def main(common: Common, options: DoctorOptions) -> int:
    """Check that this machine can run clwl, and show how to fix any problems.

    Under spark-submit or Spark Connect, it checks that session and its executors instead. Add
    --lake or --catalog, and the setting checkpoints, to try whether they share those folders.

    Exits with code 3 if a required check fails. A note is only a suggestion.

    [bold]Examples[/bold]

    clwl doctor

    clwl doctor --json
    """
    from clwl_spark.spark.doctor import doctor_report

    settings = load_settings(common)
    screen = open_screen(common, options, settings)
    with screen.others_to_stderr():
        result = run(settings)
        screen.document(result.to_json())
        screen.show(doctor_report(result.checks))
    return SetupError.exit_code if result.failed else 0
