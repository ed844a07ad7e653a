"""Report the messages whose arrival depends on a choice that no record shows.

Source: SEMANTICS P53.
"""

from collections.abc import Iterator

from clwl_spark.lakehouse.choices.doubtful import DoubtfulPuts, doubtful_puts
from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.tables.timestamps import from_epoch_micros

_STATE_HANDLES = (
    "State how the application opens the queue: add a column `bind` or `open_id` to the puts, or "
    "run the job once with --set null_open_id=own (an open for each put) or --set "
    "null_open_id=shared (one handle that stays open)"
)


def unknown_choices(inquiry: Inquiry, kind: DoubtKind) -> Iterator[Doubt]:
    """Yield a doubt for each put that arrives only if MQ chose as the simulation did, or not so."""
    if not inquiry.risks:
        return
    risks = [risk for risk in inquiry.risks if not _is_accepted(inquiry, risk.as_failure())]
    known = {ending for ending, _ in inquiry.dispositions.problems if ending.is_unknown}
    for puts in doubtful_puts(risks, inquiry.open_failures, known):
        if puts.is_unstated == (kind == DoubtKind.UNSTATED_HANDLES):
            yield Doubt(
                kind,
                puts.detail,
                _STATE_HANDLES if puts.is_unstated else _show_the_route(puts),
                since=from_epoch_micros(puts.first_put),
                until=from_epoch_micros(puts.last_put + 1),
                qmgr=puts.target.qmgr,
                subject=puts.target.object_name,
                size=puts.messages,
                is_about_wait=puts.may_wait,
            )


def _is_accepted(inquiry: Inquiry, failure: EndingCount) -> bool:
    tolerance = inquiry.tolerance
    return bool(tolerance.values and tolerance.accepted(inquiry.failures_among([failure])))


def _show_the_route(puts: DoubtfulPuts) -> str:
    qmgr = puts.example.cohort.place.qmgr
    return (
        "Check whether that has happened. To settle it, load an activity trace or spans of "
        f"{qmgr}, or add a column `recorded_route` to the puts"
    )
