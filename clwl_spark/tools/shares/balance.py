"""The long-run share of each route, channel and queue manager for one sender's mix of puts.

Source: SEMANTICS 5. `mq.algorithm.shares` has the formula for one request, and `mix` simulates
several.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction

from clwl_spark.mq.vocabulary import DEFAULT_MRUC, LARGEST_STEP, PlanKind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.put_plans import EXPECTED_SHARE, PutPlan
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.rows import Row, group_by, sum_by
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.expected_shares import MESSAGE_COUNT, SHARE, as_routes
from clwl_spark.tools.shared.mix import RequestStream, mixed_shares


@dataclass(frozen=True, slots=True)
class Balance:
    """Where a mix of puts on one queue manager goes.

    Attributes:
        requests: (object_name, object_qmgr, messages, reason, kind, routes) of each put. A route
            has the columns of `clwl explain --json`, `step` (1000 div CLWLWGHT), and its `share`
            within the mix. Its `expected_share` is for the object by itself.
        queue_managers: (dest_qmgr, share) of all messages that get a destination.
        channels: (dest_qmgr, channel, share) of the remote channels.
        is_exact: the shares repeat forever. Otherwise they are counted over millions of choices.
    """

    requests: Sequence[Row]
    queue_managers: Sequence[Row]
    channels: Sequence[Row]
    is_exact: bool

    def to_json(self) -> Row:
        return {
            "requests": list(self.requests),
            "queue_managers": list(self.queue_managers),
            "channels": list(self.channels),
            "exact": self.is_exact,
        }


def compute_balance(puts: Sequence[PutVolume], paths: Paths) -> Balance:
    """Compute the long-run share of each route and channel for a mix of puts on one queue manager.

    The puts must be distinct, and have whole numbers of messages.
    """
    plans = paths.plans_of([put.request(paths.network.snapshot_id) for put in puts])
    puts_with_plans = list(zip(puts, plans.values(), strict=True))
    choosing = [
        (put, plan)
        for put, plan in puts_with_plans
        if plan.plan["choices"] == 1 and any(not row[c.IS_LOCAL] for row in plan.routes)
    ]
    shares, is_exact = _simulate_mix(choosing, by_factor=paths.rule_set.semantics.by_factor)
    requests = [_request_json(put, plan, shares.get(put)) for put, plan in puts_with_plans]
    # These messages bypass balancing: they are local, or sent to a named XMITQ.
    without_choice = sum_by(
        (
            put.qmgr if plan.plan[c.KIND] == PlanKind.LOCAL else plan.plan[c.RESOLVED_QMGR],
            put.messages,
        )
        for put, plan in puts_with_plans
        if plan.plan[c.REASON] == 0 and not plan.routes
    )
    qmgrs, channels = _destination_shares(requests, without_choice)
    return Balance(requests, qmgrs, channels, is_exact)


def _simulate_mix(
    choosing: Sequence[tuple[PutVolume, PutPlan]], *, by_factor: bool
) -> tuple[dict[PutVolume, list[Fraction]], bool]:
    """Simulate workload balancing of several puts that share a queue manager's channels.

    Returns each put's route shares, and whether they are exact. The result is empty for a single
    put, whose plan already has its shares. `by_factor` balances by the sequence factor
    even if all weights are the default.
    """
    if len(choosing) <= 1:
        return {}, True
    _, first_plan = choosing[0]
    limit = first_plan.clwlmruc  # All puts are on one queue manager.
    mruc = DEFAULT_MRUC if limit is None else limit
    streams = [RequestStream(as_routes(plan.routes), int(put.messages)) for put, plan in choosing]
    mixed = mixed_shares(streams, mruc, by_factor=by_factor)
    by_put = {put: shares for (put, _), shares in zip(choosing, mixed.shares, strict=True)}
    return by_put, mixed.is_exact


def _request_json(put: PutVolume, plan: PutPlan, shares: Sequence[Fraction] | None) -> Row:
    """Return a put and its routes as JSON; `shares` overrides each route's share of messages."""
    alone = [row[EXPECTED_SHARE] for row in plan.routes]
    in_mix = alone if shares is None else shares
    # The step, 1000 div CLWLWGHT, is what MQ adds to a channel's factor when it chooses it.
    routes = [
        {**row, "step": LARGEST_STEP // row[c.CLWLWGHT], SHARE: float(share)}
        for row, share in zip(plan.routes, in_mix, strict=True)
    ]
    return {
        c.OBJECT_NAME: put.object_name,
        c.OBJECT_QMGR: put.object_qmgr,
        MESSAGE_COUNT: put.messages,
        c.REASON: plan.plan[c.REASON],
        c.KIND: plan.plan[c.KIND],
        "routes": routes,
    }


def _destination_shares(
    requests: Sequence[Row], without_choice: Mapping[str, float]
) -> tuple[list[Row], list[Row]]:
    """Return each queue manager's and each channel's share of all delivered messages.

    `requests` has the puts with their routes, and `without_choice` has the messages of the puts
    without any, by destination.
    """
    qmgrs = defaultdict[str, float](float, without_choice)
    channels = defaultdict[tuple[str, str], float](float)
    for request in requests:
        for route in request["routes"]:
            if route.get(c.PUT_REASON):
                continue
            messages = request[MESSAGE_COUNT] * route[SHARE]
            qmgrs[route[c.DEST_QMGR]] += messages
            if not route[c.IS_LOCAL]:
                channels[route[c.DEST_QMGR], route[c.CHANNEL]] += messages
    total = sum(qmgrs.values()) or 1.0
    qmgr_rows = [{c.DEST_QMGR: qmgr, SHARE: count / total} for qmgr, count in sorted(qmgrs.items())]
    channel_rows = [
        {c.DEST_QMGR: qmgr, c.CHANNEL: channel, SHARE: count / total}
        for (qmgr, channel), count in sorted(channels.items())
    ]
    return qmgr_rows, channel_rows


def equivalent_weights(weights: Mapping[str, int]) -> list[list[str]]:
    """Return groups of channel names whose different CLWLWGHT values have the same effect.

    MQ balances by 1000 div CLWLWGHT, so 51 and 52, for example, both count as 19.
    """
    groups = group_by(sorted(weights), lambda name: LARGEST_STEP // weights[name])
    return [names for names in groups.values() if len({weights[name] for name in names}) > 1]
