"""Decide whether some messages fail from every start of the rotation.

Every count here is a lower bound. Where it is too low, the verdict is unknown instead of harm.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from clwl_spark.lakehouse.choices.cohorts import Cohort
from clwl_spark.lakehouse.choices.uses import Turn
from clwl_spark.mq.vocabulary import LARGEST_STEP
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import group_by

Weights = tuple[tuple[Turn, int], ...]
"""The routes of a choice, each with its CLWLWGHT."""


class Outlook(NamedTuple):
    """A cohort, the routes that it had, and those on which some of each choice's messages fail."""

    cohort: Cohort
    weights: Weights
    failing: frozenset[Turn]


def least_choices(
    choices: int, weights: Weights, wanted: Collection[Turn], drawn: Collection[Turn]
) -> int:
    """Return how many of some choices take a `wanted` route, from any start of the rotation.

    `drawn` are the routes that they take in the draw.
    """
    steps = {route: LARGEST_STEP // weight for route, weight in weights}
    wanted_steps = [step for route, step in steps.items() if route in wanted]
    other_steps = [step for route, step in steps.items() if route not in wanted]
    if not (wanted_steps and other_steps):
        return choices if wanted_steps else 0
    # Other puts can take the turns in between. If the draw needs no more of the rotation than the
    # other routes have, another start could give those routes all of these choices.
    drawn_rate = sum(1 / step for route, step in steps.items() if route in drawn)
    if round(drawn_rate - sum(1 / step for step in other_steps), 9) <= 0:
        return 0
    longest_run = sum(-(-min(wanted_steps) // step) for step in other_steps)
    return choices // (longest_run + 1)


def doomed_targets(outlooks: Sequence[Outlook]) -> set[Put]:
    """Return the applications' puts that share a choice at which some messages always fail."""
    by_target = group_by(outlooks, lambda outlook: outlook.cohort.target)
    doomed: set[Put] = set()
    for rotation in _by_rotation(outlook for outlook in outlooks if outlook.failing):
        # A handle fails on a route if any of its messages does, under whichever snapshot.
        failing: dict[object, frozenset[Turn]] = defaultdict(frozenset)
        for outlook in rotation:
            failing[outlook.cohort.choosers] |= outlook.failing
        for routes in set(failing.values()):
            affected = [each for each in rotation if routes <= failing[each.cohort.choosers]]
            if _least_messages(affected, routes, by_target):
                doomed.update(outlook.cohort.target for outlook in affected)
    return doomed


def _by_rotation(outlooks: Iterable[Outlook]) -> Iterable[list[Outlook]]:
    """Group the cohorts that choose among the same routes on one queue manager."""
    return group_by(outlooks, lambda outlook: (outlook.cohort.place.qmgr, outlook.weights)).values()


def _least_messages(
    rotation: Sequence[Outlook],
    wanted: Collection[Turn],
    by_target: Mapping[Put, Sequence[Outlook]],
) -> int:
    """Return how many messages of some cohorts with the same routes take a `wanted` one."""
    weights = rotation[0].weights
    routes = {route for route, _ in weights}
    cohorts = [outlook.cohort for outlook in rotation]
    arriving = _least_arriving(cohorts, by_target)
    if routes and routes <= set(wanted):
        return arriving

    choices = {(cohort.place, cohort.choosers): cohort.choices for cohort in cohorts}
    drawn = {cohort.route.turn for cohort in cohorts if cohort.route}
    if any(cohort.route is None for cohort in cohorts):  # A put that fails does not show its route.
        drawn.update(wanted)
    return least_choices(min(sum(choices.values()), arriving), weights, wanted, drawn)


def _least_arriving(cohorts: Sequence[Cohort], by_target: Mapping[Put, Sequence[Outlook]]) -> int:
    """Return how many messages of some cohorts reach their queue manager under every reading."""
    qmgr = cohorts[0].place.qmgr
    arriving = sum(cohort.messages for cohort in cohorts if cohort.hop == 1)
    previous_hops = {(cohort.target, cohort.snapshot_id, cohort.hop - 1) for cohort in cohorts}
    previous = (
        outlook
        for target in {cohort.target for cohort in cohorts}
        for outlook in by_target[target]
        if (target, outlook.cohort.snapshot_id, outlook.cohort.hop) in previous_hops
    )
    for rotation in _by_rotation(previous):
        weights = rotation[0].weights
        if len(weights) <= 1:  # The next queue manager can have another name than the route's.
            arriving += _least_arriving([outlook.cohort for outlook in rotation], by_target)
        else:
            to_here = [route for route, _ in weights if route[0] == qmgr]
            arriving += _least_messages(rotation, to_here, by_target)
    return min(arriving, sum(cohort.messages for cohort in cohorts))
