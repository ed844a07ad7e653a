"""The finding about the late messages of an outage, whose puts can be of several days and feeds."""

from collections.abc import Sequence
from dataclasses import replace

from clwl_spark.lakehouse.counts.dispositions import format_amount, format_seconds
from clwl_spark.lakehouse.findings.feed_days import times_of_spans
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.mq.text.plurals import plural
from clwl_spark.tables.findings import FindingKind


def late_text(messages: float, longest_seconds: float, cause: str) -> str:
    subject = f"{format_amount(messages)} {plural(messages, 'message was', 'messages were')}"
    return f"{subject} delayed by up to {format_seconds(longest_seconds)}, because {cause}."


def with_summed_delays(episode: Sequence[PeriodFinding]) -> list[PeriodFinding]:
    """Replace an episode's findings about late messages with one, in the place of the first."""
    late = [finding for finding in episode if finding.kind == FindingKind.LATE]
    if len(late) <= 1:
        return list(episode)
    first, *others = late
    worst = max(late, key=lambda finding: finding.longest_delay_seconds or 0)
    messages = sum(finding.actual or 0 for finding in late)
    total = replace(
        worst.during(times_of_spans(finding.span for finding in late).hull),
        text=late_text(messages, worst.longest_delay_seconds or 0, worst.cause),
        actual=messages,
        feed=worst.feed if all(finding.feed == worst.feed for finding in late) else None,
    )
    return [total if finding is first else finding for finding in episode if finding not in others]
