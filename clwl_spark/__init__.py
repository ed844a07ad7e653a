"""Predict and explain where each message goes in an IBM MQ cluster.

>>> import clwl_spark as cw
>>> hops = cw.route(messages, cw.topology("data/samples/topology"))
>>> cw.lake("build/demo-lake").explain("SHOP1", "PARCEL.IN").verdict
'ok'

The package has three parts. Read them in this order:

1. The core, behind `cw.topology`, `cw.route` and `cw.check`. It needs no storage and loads no
   tool. Start with `api/transformation.py`, and then `routing/router.py`.
2. The lake, which stores snapshots, messages and results, with its daily job. Start with
   `lakehouse/daily.py`.
3. The tools that answer questions about either: a folder for each. Start with
   `tools/trace/command.py`.

Exports are imported on first use, so importing the package does not load Spark or pandas.
"""

import sys
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.version import __version__ as __version__

if TYPE_CHECKING:
    from clwl_spark.api import BatchResult as BatchResult
    from clwl_spark.api import CheckResult as CheckResult
    from clwl_spark.api import ExplainResult as ExplainResult
    from clwl_spark.api import HostChart as HostChart
    from clwl_spark.api import IncidentResult as IncidentResult
    from clwl_spark.api import LoadChart as LoadChart
    from clwl_spark.api import (
        OpenLake,
        Topology,
        check,
        collect_files,
        collect_script,
        ddl,
        demo,
        diagnose,
        doctor,
        files,
        lake,
        lint_rules,
        questions,
        refresh_cost,
        review,
        route,
        share_queue,
        simulate_repository,
        topology,
        views,
    )
    from clwl_spark.api import Result as Result
    from clwl_spark.api import RunningExplorer as RunningExplorer
    from clwl_spark.api import TraceResult as TraceResult
    from clwl_spark.api import TrafficShares as TrafficShares
    from clwl_spark.api import ValidationResult as ValidationResult
    from clwl_spark.api import WhatIfHistoryResult as WhatIfHistoryResult
    from clwl_spark.api import WhatIfResult as WhatIfResult
    from clwl_spark.errors import ClwlError, GateError, InputError, UsageError

__all__ = [
    "ClwlError",
    "GateError",
    "InputError",
    "OpenLake",
    "Topology",
    "UsageError",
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

_RESULTS: Final = (
    "BatchResult",
    "CheckResult",
    "ExplainResult",
    "HostChart",
    "LoadChart",
    "IncidentResult",
    "Result",
    "RunningExplorer",
    "TraceResult",
    "TrafficShares",
    "ValidationResult",
    "WhatIfHistoryResult",
    "WhatIfResult",
)
"""Importable by name for annotations, but left out of `from clwl_spark import *`."""

_OLDEST: Final = (3, 11)
if sys.version_info < _OLDEST:
    raise ImportError(
        "clwl-spark needs Python 3.11 or newer, but this is "
        + ".".join(map(str, sys.version_info[:2]))
    )


def __getattr__(name: str) -> Any:  # noqa: ANN401  (whatever is exported)
    """Import an export on first use."""
    if name not in (*__all__, *_RESULTS):
        # Python's own protocol: hasattr and `from ... import` wait for this error.
        raise AttributeError(f"module 'clwl_spark' has no attribute {name!r}")
    module = "errors" if name.endswith("Error") else "api"
    try:
        return getattr(import_module(f"clwl_spark.{module}"), name)
    except ImportError as error:
        libraries = import_module("clwl_spark.spark.libraries")
        raise type(error)(libraries.describe_import_error(error), name=error.name) from error


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__, *_RESULTS})
