"""The results that tools give `OpenLake`, whose annotations name them without loading them."""

from clwl_spark.api.chart import HostChart, LoadChart
from clwl_spark.api.results import (
    ExplainResult,
    IncidentResult,
    RunningExplorer,
    TraceResult,
    TrafficShares,
    WhatIfHistoryResult,
    WhatIfResult,
)
from clwl_spark.tools.advise.advice import Advice
from clwl_spark.tools.advise.new_host import NewHost
from clwl_spark.tools.advise.remedy_result import Remedy
from clwl_spark.tools.assertions.command import AssertResult
from clwl_spark.tools.conform.model import Conformity
from clwl_spark.tools.diagnose.result import Diagnosis
from clwl_spark.tools.explain_reallocation.command import ReallocationExplanation
from clwl_spark.tools.insights.command import InsightsResult
from clwl_spark.tools.metrics.command import Metrics
from clwl_spark.tools.reallocate.command import ReallocationResult
from clwl_spark.tools.repository.view import RepositoryView
from clwl_spark.tools.review.result import Review
from clwl_spark.tools.share_queue.simulation import SharingResult
from clwl_spark.tools.topics.topics import TopicDesign
from clwl_spark.tools.xmitq.command import SwitchResult, XmitqResult

__all__ = [
    "Advice",
    "AssertResult",
    "Conformity",
    "Diagnosis",
    "ExplainResult",
    "HostChart",
    "IncidentResult",
    "InsightsResult",
    "LoadChart",
    "Metrics",
    "NewHost",
    "ReallocationExplanation",
    "ReallocationResult",
    "Remedy",
    "RepositoryView",
    "Review",
    "RunningExplorer",
    "SharingResult",
    "SwitchResult",
    "TopicDesign",
    "TraceResult",
    "TrafficShares",
    "WhatIfHistoryResult",
    "WhatIfResult",
    "XmitqResult",
]
