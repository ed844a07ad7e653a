"""Open a lake from a notebook or script, and run clwl commands as methods."""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.spark.collector import collector_paused

if TYPE_CHECKING:
    from clwl_spark.api.chart import HostChart, LoadChart
    from clwl_spark.api.diagnosis import diagnose
    from clwl_spark.api.document import CheckResult, Result
    from clwl_spark.api.functions import (
        collect_files,
        collect_script,
        ddl,
        doctor,
        lint_rules,
        questions,
        refresh_cost,
        review,
        share_queue,
        simulate_repository,
        views,
    )
    from clwl_spark.api.open_lake import OpenLake
    from clwl_spark.api.opening import demo, files, lake
    from clwl_spark.api.results import (
        ExplainResult,
        IncidentResult,
        RunningExplorer,
        TraceResult,
        TrafficShares,
        WhatIfHistoryResult,
        WhatIfResult,
    )
    from clwl_spark.api.transformation import Topology, check, route, topology
    from clwl_spark.api.validation import BatchResult, ValidationResult

__all__ = [
    "BatchResult",
    "CheckResult",
    "ExplainResult",
    "HostChart",
    "IncidentResult",
    "LoadChart",
    "OpenLake",
    "Result",
    "RunningExplorer",
    "Topology",
    "TraceResult",
    "TrafficShares",
    "ValidationResult",
    "WhatIfHistoryResult",
    "WhatIfResult",
    "check",
    "collect_files",
    "collect_script",
    "ddl",
    "demo",
    "diagnose",
    "doctor",
    "files",
    "lake",
    "lint_rules",
    "questions",
    "refresh_cost",
    "review",
    "route",
    "share_queue",
    "simulate_repository",
    "topology",
    "views",
]

_EXPORTS: Final = {
    "chart": ("HostChart", "LoadChart"),
    "diagnosis": ("diagnose",),
    "document": ("CheckResult", "Result"),
    "functions": (
        "collect_files",
        "collect_script",
        "ddl",
        "doctor",
        "lint_rules",
        "questions",
        "refresh_cost",
        "review",
        "share_queue",
        "simulate_repository",
        "views",
    ),
    "open_lake": ("OpenLake",),
    "opening": ("demo", "files", "lake"),
    "results": (
        "ExplainResult",
        "IncidentResult",
        "RunningExplorer",
        "TraceResult",
        "TrafficShares",
        "WhatIfHistoryResult",
        "WhatIfResult",
    ),
    "transformation": ("Topology", "check", "route", "topology"),
    "validation": ("BatchResult", "ValidationResult"),
}
"""The exports of each module. Using one of them imports only its module."""


def __getattr__(name: str) -> Any:  # noqa: ANN401  (whatever is exported)
    """Import an export on first use."""
    for module, names in _EXPORTS.items():
        if name in names:
            with collector_paused():
                return getattr(import_module(f"{__name__}.{module}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
