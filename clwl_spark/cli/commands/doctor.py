"""`clwl doctor`: check that this machine can run clwl. It needs no lake."""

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

    engines = [check_embedded(), check_spark()]  # First, because starting Spark fetches its JARs.
    return DoctorResult(for_engine([*run_static_checks(), *engines], settings.engine))


def main(common: Common, options: DoctorOptions) -> int:
    """Check that this machine can run clwl, and show how to fix any problems.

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
