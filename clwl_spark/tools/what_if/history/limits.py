"""Check the lake's limits on the load while a replayed change is in force."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.assertions.intent import read_intent
from clwl_spark.tools.what_if.history.series import Stage, stage_in_force

if TYPE_CHECKING:
    from clwl_spark.tools.assertions.model import Assertion
    from clwl_spark.tools.assertions.results import AssertionResult


def exceeded_limits(
    context: Context, times: TimeRanges, real: Sequence[Stage], changed: Sequence[Stage]
) -> Iterator[Doubt]:
    """Yield a doubt for each limit that a change breaks in its `times`, or breaks by more.

    A replay counts arrivals only. The loads are the expected ones, as if each stage had lasted for
    all the hours that it touches, so they rule out an all-clear but do not prove harm.
    """
    intent = read_intent(context.source)
    limits = [_without_failures(each) for each in intent.assertions if _is_limit(each)]
    ends = [*(stage.start for stage in changed[1:]), END]
    for stage, end in zip(changed, ends, strict=True):
        during = times & TimeRanges.of([(stage.start, end)])
        due = [limit for limit in limits if during & intent.times_of(limit)]
        if not (due and during.hull.overlaps(context.lake.span)):
            continue
        results = _check(context, due, stage, during.hull)
        if not any(result.fails and not result.error for result in results):
            continue
        without = _check(context, due, stage_in_force(real, stage.start), during.hull)
        for old, new in zip(without, results, strict=True):
            if new.fails and not new.error and (not old.fails or new.violation > old.violation):
                limits.remove(new.assertion)
                yield Doubt(
                    DoubtKind.NOT_CHECKED,
                    f"the change can break the limit {new.assertion.name}: {new.said}",
                    "Check it with `clwl what-if`, without --start, --end and --method",
                    subject=new.assertion.name,
                )


def unchecked_assertions(context: Context, times: TimeRanges) -> list[str]:
    """Return the lake's assertions of some times that `exceeded_limits` does not wholly check."""
    intent = read_intent(context.source)
    replayed = times & TimeRanges.during(context.lake.span)
    due = [each for each in intent.assertions if replayed & intent.times_of(each)]
    return [each.name for each in due if each.statement.conditions or not _is_limit(each)]


def _is_limit(assertion: "Assertion") -> bool:
    statement = assertion.statement
    return statement.fact.kind == "load" and not (assertion.is_warning or statement.is_negated)


def _without_failures(limit: "Assertion") -> "Assertion":
    """Drop a limit's `when`. The change can be that very failure, and another is not rehearsed."""
    statement = limit.statement.model_copy(update={"conditions": ()})
    return limit.model_copy(update={"statement": statement})


def _check(
    context: Context, limits: Sequence["Assertion"], stage: Stage, span: TimeSpan
) -> Sequence["AssertionResult"]:
    # A lake without limits needs none of this code.
    from clwl_spark.tools.assertions.intent_checks import maintenance, proposed  # noqa: PLC0415

    paths = Paths(open_network(stage.open(context.lake), stage.name), context.rule_set())
    hours = context.during(maintenance.in_whole_hours(span, context.zone))
    return proposed.check_assertions(limits, paths, context=hours, may_be_idle=True).results
