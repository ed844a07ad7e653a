"""Open a lake from a notebook or script, and run clwl commands as methods.

import clwl_spark as cw

lake = cw.lake("build/demo-lake")
lake.explain("SHOP1", "PARCEL.IN").candidates
lake.what_if("STOP CHANNEL(FREIGHT.DEPOT1) ON SHOP1").by_channel
"""

from clwl_spark.api.document import CheckResult, Result, ValidationResult
from clwl_spark.api.explorer import RunningExplorer
from clwl_spark.api.functions import (
    collect_files,
    collect_script,
    ddl,
    diagnose,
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
    TraceResult,
    TrafficShares,
    WhatIfResult,
)
from clwl_spark.api.transformation import Topology, check, route, topology

__all__ = [
    "CheckResult",
    "ExplainResult",
    "IncidentResult",
    "OpenLake",
    "Result",
    "RunningExplorer",
    "Topology",
    "TraceResult",
    "TrafficShares",
    "ValidationResult",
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
