"""Read what the lake has published about some time, for a tool that reaches its own verdict."""

from datetime import timedelta

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.verdicts.model import PeriodVerdict
from clwl_spark.lakehouse.verdicts.reading import VERDICT_TABLES, read_verdict
from clwl_spark.time_options import TimeSpan, start_of_day


def period_verdict(context: Context) -> PeriodVerdict:
    """Return the verdict on a context's period, with the fixes that still apply.

    It is cached until the lake changes.
    """
    # A tool that needs only the findings must not wait for the path engine's import.
    from clwl_spark.tools.shared.latest_fixes import LatestSnapshot  # noqa: PLC0415

    def read() -> PeriodVerdict:
        return LatestSnapshot.of(context).current_verdict(_stored_verdict(context))

    return context.cached("verdict with current fixes", VERDICT_TABLES, read)


def _stored_verdict(context: Context) -> PeriodVerdict:
    return context.cached("verdict", VERDICT_TABLES, lambda: read_verdict(context))


def findings_during(context: Context, span: TimeSpan) -> PeriodVerdict:
    """Return the findings and doubts that overlap a span, without counts.

    Their figures are those of whole days, so that no message has to be counted again.
    """
    zone = context.zone
    span &= context.lake.span
    since = span.since and start_of_day(span.since.astimezone(zone).date(), zone)
    until = None
    if span.until:
        last_day = (span.until - timedelta(microseconds=1)).astimezone(zone).date()
        until = start_of_day(last_day + timedelta(days=1), zone)
    of_days = _stored_verdict(context.for_all_time().during(TimeSpan(since, until)))
    overlapping = [finding for finding in of_days.findings if finding.span.overlaps(span)]
    return PeriodVerdict(findings=overlapping, zone=zone)
