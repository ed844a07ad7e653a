"""Infer the balancing counters with which a sender's recorded choices began.

A sender keeps two counters for each channel: a sequence number, which shows when the channel was
last chosen, and a factor, which grows with each choice according to its weight.

Source: SEMANTICS 5 (balancing).
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import log2
from operator import itemgetter
from typing import Final

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import DEFAULT_MRUC, DEFAULT_WEIGHT, LARGEST_STEP
from clwl_spark.rows import Row, group_by
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import columns as c
from clwl_spark.tools.conform.causes import CAUSES
from clwl_spark.tools.conform.choices import Plan
from clwl_spark.tools.conform.match import AGREES, IS_CHOICE, SEEN, WHY_NOT
from clwl_spark.tools.conform.model import Disagreement

_MAX_CHOICES: Final = 2_000
_Channel = tuple[str, str]
_Choice = tuple[_Channel, Mapping[_Channel, int]]
"""The chosen destination and channel, and the CLWLWGHT of each one that was eligible."""
_Leads = dict[tuple[_Channel, _Channel], int]
"""By (chosen, other), the least by which the initial factor of `other` exceeds that of `chosen`."""


def first_choices(pairs: DataFrame, qmgrs: Sequence[str]) -> dict[str, list[Row]]:
    """Read the first recorded choices of each of these senders, in put order."""
    if not qmgrs:
        return {}
    choices = pairs.where(F.col(c.QMGR).isin(*qmgrs) & F.col(WHY_NOT).isNull() & F.col(IS_CHOICE))
    turn = F.row_number().over(Window.partitionBy(c.QMGR).orderBy(c.PUT_SEQ)).alias("turn")
    turns = choices.select(c.QMGR, turn, c.PLAN_ID, AGREES, *SEEN.values())
    rows = to_arrow(turns.where(F.col("turn") <= _MAX_CHOICES)).sort_by("turn").to_pylist()
    return group_by(rows, itemgetter(c.QMGR))


def with_start(
    disagreement: Disagreement,
    records: Sequence[Row],
    plans: Mapping[int, Plan],
    *,
    by_factor: bool,
) -> Disagreement:
    """Name the earlier history as the cause, if some counters reproduce every recorded choice.

    `records` are the sender's first choices. The disagreement is returned unchanged if no counters
    fit them, or if unseen puts are the simpler explanation.

    `by_factor` means that MQ balances by the factors even if all weights are the default.
    """
    # Each route's CLWLWGHT, for the sender's plans that have a weighted remote route.
    weights_by_plan = {
        plan_id: {(row[c.DEST_QMGR], row[c.CHANNEL]): row[c.CLWLWGHT] for row in plan.routes}
        for plan_id, plan in plans.items()
        if plan.put.qmgr == disagreement.qmgr
        and any(row[c.CLWLWGHT] and not row[c.IS_LOCAL] for row in plan.routes)
    }
    records = [record for record in records if record[c.PLAN_ID] in weights_by_plan]
    choices: list[_Choice] = []
    for record in records:
        plan_id = record[c.PLAN_ID]
        channel = _chosen_channel(record, plans[plan_id])
        if channel is None:
            return disagreement
        choices.append((channel, weights_by_plan[plan_id]))

    total = len(records)
    agree = sum(bool(record[AGREES]) for record in records)
    # If every choice was predicted, the earlier history has nothing to explain.
    if agree == total:
        return disagreement

    start = initial_counters(choices, by_factor=by_factor)
    # Each explanation costs the bits that are needed to state it. The cheaper one is the simpler.
    bits = sum(log2(row[c.DEST_SEQ_NUMBER] * (1 + row[c.DEST_SEQ_FACTOR])) for row in start)
    if not start or (total - agree) * log2(total) < bits:
        return disagreement
    cause = "HISTORY_BEFORE_TRACE"
    return replace(disagreement, cause=cause, why=CAUSES[cause], fits=total, of=total, start=start)


def _chosen_channel(record: Row, plan: Plan) -> _Channel | None:
    """Return the route that a record shows; None if it is unclear, or counters did not decide."""
    taken = {(route[c.DEST_QMGR], route[c.CHANNEL]) for route in plan.fitting(record, plan.routes)}
    # The counters do not decide by themselves if CLWLMRUC limits the routes in use. A plan has more
    # than one choice if it is for a publication with several copies.
    is_limited = len(plan.routes) > (plan.row[c.CLWLMRUC] or DEFAULT_MRUC)
    if len(taken) != 1 or plan.row["choices"] != 1 or is_limited:
        return None
    return taken.pop()


def initial_counters(choices: Sequence[_Choice], *, by_factor: bool) -> list[Row]:
    """Return the lowest counters from which balancing makes these choices; [] if there are none.

    The order of first use gives the sequence numbers. Each weighted choice then sets a minimum
    for how far the other channels' factors were ahead of the chosen one's at the start.
    """
    # Number the channels in order of first use, with those that are never chosen last.
    used = [chosen for chosen, _ in choices]
    eligible = [channel for _, weights in choices for channel in weights]
    numbers = {channel: at for at, channel in enumerate(dict.fromkeys(used + eligible), 1)}
    leads = _minimum_leads(choices, numbers, by_factor=by_factor)
    if leads is None:
        return []

    # Raise the initial factors from 0 until every lead is met, if possible (Bellman-Ford).
    factors = dict.fromkeys(numbers, 0)
    for _ in numbers:
        for (chosen, other), lead in leads.items():
            factors[other] = max(factors[other], factors[chosen] + lead)
    # If a minimum is still not met, the choices contradict each other.
    if any(factors[other] - factors[chosen] < lead for (chosen, other), lead in leads.items()):
        return []
    return [
        {
            c.DEST_QMGR: qmgr,
            c.CHANNEL: channel,
            c.DEST_SEQ_NUMBER: numbers[qmgr, channel],
            c.DEST_SEQ_FACTOR: factors[qmgr, channel],
        }
        for qmgr, channel in sorted(numbers)
    ]


def _minimum_leads(
    choices: Sequence[_Choice], numbers: Mapping[_Channel, int], *, by_factor: bool
) -> _Leads | None:
    """Return how far apart the initial factors must be for balancing to make these choices.

    For each pair (chosen, other), the result is the least by which the factor of `other` must start
    above that of `chosen`. It is None if no factors can explain a choice. `numbers` has each
    channel's initial sequence number.

    If all eligible channels have the default weight, MQ takes the least recently used one, unless
    `by_factor` is set. Otherwise it takes the lowest factor, and the least recently used channel
    wins a tie.
    """
    last_used = dict(numbers)
    factor_growth = Counter[_Channel]()
    leads: _Leads = {}
    for turn, (chosen, weights) in enumerate(choices, len(numbers) + 1):
        is_weighted = by_factor or any(weight != DEFAULT_WEIGHT for weight in weights.values())
        for other in weights:
            other_wins_tie = last_used[other] < last_used[chosen]
            if is_weighted:
                lead = factor_growth[chosen] - factor_growth[other] + int(other_wins_tie)
                leads[chosen, other] = max(lead, leads.get((chosen, other), lead))
            elif other_wins_tie:
                return None
        last_used[chosen] = turn
        factor_growth[chosen] += LARGEST_STEP // weights[chosen]
    return leads
