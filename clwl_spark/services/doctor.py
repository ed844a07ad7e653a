"""Check that this machine can run clwl. It needs no lake."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from clwl_spark.settings import Settings
from clwl_spark.spark.doctor import (
    Check,
    check_embedded,
    check_spark,
    checks,
    doctor_report,
    for_engine,
    healthy,
)


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The result of each check."""

    checks: Sequence[Check]

    @property
    def failed(self) -> bool:
        """Whether something that the configured engine needs is missing."""
        return not healthy(self.checks)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl doctor --json`."""
        document: dict[str, Any] = json.loads(doctor_report(self.checks, as_json=True))
        return document


def doctor(settings: Settings) -> Diagnosis:
    """Check the libraries, Java and both engines."""
    engines = [check_embedded(), check_spark()]  # First, because starting Spark fetches its JARs.
    return Diagnosis(for_engine([*checks(), *engines], settings.engine))
