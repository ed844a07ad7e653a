"""What the MQ records in a lake change in the diagnosis of its routed messages.

Source: SEMANTICS P83.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from pyspark.sql import functions as F

from clwl_spark.analyses.diagnose.sources import Estate
from clwl_spark.checks.usage import History
from clwl_spark.paths.findings import Depth, Finding, Impact
from clwl_spark.pipeline.counts.reading import Counts
from clwl_spark.pipeline.hops.dispositions import DispositionCounts
from clwl_spark.tables.counts import LAST_PUT
from clwl_spark.tables.timestamps import DAY


def unpredicted_findings(sums: DispositionCounts, routed: Counts) -> Iterator[Finding]:
    """Yield the failures that only the records show. A day of later puts counts as a recovery."""
    if not sums.unpredicted:
        return
    last_put = routed.outcomes.agg(F.unix_micros(F.max(LAST_PUT))).collect()[0][0] or 0
    for x in sums.unpredicted:
        yield Finding(
            "not-predicted",
            x.qmgr,
            x.queue,
            x.description,
            "Close and reopen the queue in the application, or repair the host."
            if x.detail
            else f"Pass the records and the dead letters of {x.qmgr} to clwl diagnose as files.",
            Impact.SUSPECTED if x.last_put >= last_put - DAY else Impact.RECOVERED,
            established=False,
            depth=Depth.SYMPTOM,
            recorded=x.messages,
        )


def qualified_by_records(
    findings: Iterable[Finding], history: History, given: Estate
) -> list[Finding]:
    """Apply a lake's records to the findings, except where the `given` files show more."""
    if history.assumes_binding and not given.has_traffic:
        findings = map(_with_unknown_binding, findings)
    in_files = {(x.put.qmgr, x.put.object_name) for x in given.failures}
    return [*findings, *(x for x in history.unpredicted if (x.qmgr, x.object) not in in_files)]


def _with_unknown_binding(found: Finding) -> Finding:
    """Downgrade predicted harm to suspected, for messages that fail only if they are bound."""
    if found.impact != Impact.HARM or found.held or not any(x.messages for x in found.flows):
        return found
    summary = f"{found.summary} This assumes DEFBIND, because the bind option was not recorded."
    return replace(found, summary=summary, impact=Impact.SUSPECTED, established=False)
