"""What a plan means for each of its hosts, in MQ's words.

The view `host_verdicts` takes its words from `obstacle_sql`.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from operator import itemgetter
from string import Formatter
from typing import Final

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import EXIT, RULE_DESCRIPTIONS
from clwl_spark.mq.vocabulary import Algorithm, PlanKind
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.catalog import lake_semantics
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

NO_HOST: Final = ""
"""Stands for the puts that fail."""
_DEFAULT_WEIGHT: Final = 50
_SURVIVOR_PLACE: Final = 99
_STATUS_RULES: Final = (8, 9, 10, 11)
CHANNEL_RULES: Final = (3, 7, *_STATUS_RULES, 13)
"""These rules can eliminate one of a host's channels, and leave it another."""
_OBSTACLES: Final = {
    1: "the sender is not in cluster {missing_cluster}",
    2: "channel {channel} is not in cluster {instance_cluster}",
    3: "{route} has CLWLRANK {channel_rank}, below {best[channel_rank]}",
    4: "the queue has CLWLRANK {queue_rank}, below {best[queue_rank]}",
    5: "the {disabled}(DISABLED)",
    6: "CLWLUSEQ prefers the local queue",
    7: "the queue manager is suspended in cluster {channel_cluster}",
    13: "{route} has CLWLPRTY {channel_prty}, below {best[channel_prty]}",
    14: "the queue has CLWLPRTY {queue_prty}, below {best[queue_prty]}",
    EXIT: "the cluster workload exit removes it",
}
_FAILS: Final = "puts for channel {channel} fail with {put_reason}"
_IS_DOWN: Final = "channel {channel} is {status}"
_FIELDS_IN_SQL: Final = {
    "missing_cluster": "CASE WHEN instance_shared THEN channel_cluster ELSE instance_cluster END",
    "route": "CASE WHEN is_alias THEN 'the queue manager alias' ELSE 'channel ' || channel END",
    "disabled": "CASE WHEN kind = 'TOPIC' THEN 'topic is PUB' ELSE 'queue is PUT' END",
}


@dataclass(frozen=True, slots=True)
class Standing:
    """A host in one plan. The defaults stand for a host that the plan does not have.

    Attributes:
        text: the obstacle and the weight. Plans choose alike if all their hosts stand alike.
        rule: the rule that eliminated the host's last candidate.
        channels: the number of its routes that have a channel of their own.
        weight: the sum of their CLWLWGHT; None = weights play no part.
        is_weighted: one of them has a CLWLWGHT other than the default.
        obstacle: why it or one of its channels is eliminated, or why messages to it wait or fail.
    """

    text: str | None = None
    expected_share: float = 0.0
    rule: int | None = None
    channels: int = 0
    weight: int | None = None
    is_weighted: bool = False
    obstacle: str | None = None


@dataclass(frozen=True)
class Plan:
    """A row of `route_plans` with its candidates. `places` has each rule's position."""

    row: Row
    candidates: Sequence[Row]
    places: Mapping[int, int]

    @cached_property
    def survivors(self) -> list[Row]:
        return [each for each in self.candidates if each[c.ELIMINATED_BY] is None]

    @cached_property
    def has_remote_candidate(self) -> bool:
        return any(not each[c.IS_LOCAL] for each in self.candidates)

    @cached_property
    def has_remote_route(self) -> bool:
        return any(not each[c.IS_LOCAL] for each in self.survivors)

    @cached_property
    def standings(self) -> Mapping[str, Standing]:
        """The standing of each queue manager that has an instance, or that a definition names."""
        choices = group_by(self.candidates, itemgetter(c.CHOICE))
        copies = max(choices, default=0) + 1
        rated = [each for of_choice in choices.values() for each in self._rated(of_choice, copies)]
        by_host = group_by(rated, itemgetter(c.DEST_QMGR))
        standings = {host: _standing(own, is_copy=copies > 1) for host, own in by_host.items()}

        plan = self.row
        if plan[c.REASON]:
            standings[NO_HOST] = Standing(f"puts fail with {plan[c.REASON]}", 1.0)
        elif plan[c.KIND] == PlanKind.LOCAL:
            standings[plan[c.QMGR]] = Standing("the name resolves to a local queue", 1.0)
        elif plan[c.KIND] == PlanKind.XMITQ:
            text = f"the name resolves to transmission queue {plan[c.XMITQ]}"
            standings[plan[c.RESOLVED_QMGR] or NO_HOST] = Standing(text, 1.0)
        return standings

    def _rated(self, candidates: Sequence[Row], copies: int) -> list[Row]:
        """Add the place, weight, share and obstacle of each candidate of one choice."""
        rated = []
        used_channels = set()
        for candidate in sorted(candidates, key=lambda each: each[c.DEST_OBJECT] or ""):
            # If several routes share a channel, only the first is ever chosen.
            channel = (candidate[c.DEST_QMGR], candidate[c.CHANNEL])
            is_route = candidate[c.ELIMINATED_BY] is None and channel not in used_channels
            if is_route:
                used_channels.add(channel)
            weight = candidate[c.CLWLWGHT] or _DEFAULT_WEIGHT
            added = {
                "place": self.places.get(candidate[c.ELIMINATED_BY], _SURVIVOR_PLACE),
                "is_route": is_route,
                "weight": weight,
                # A choice adds 1000 div CLWLWGHT to the channel's counter, and the lowest is next.
                "rate": 1 / (1000 // weight) if is_route else 0.0,
            }
            rated.append(candidate | added)

        # The candidate that lasts longest has the best value of each rule that it has passed.
        best = min(
            rated, key=lambda each: (-each["place"], each[c.DEST_QMGR], each[c.CHANNEL] or "")
        )
        all_rates = sum(each["rate"] for each in rated)
        for each in rated:
            each["share"] = each["rate"] / all_rates / copies if all_rates else 0.0
            each["obstacle"] = _obstacle(each, best)
        return rated


def _obstacle(candidate: Row, best: Row) -> str | None:
    """Return why a candidate is eliminated, or why messages that take it wait or fail."""
    rule = candidate[c.ELIMINATED_BY]
    channel = candidate[c.CHANNEL]
    if rule in _OBSTACLES:
        missing = c.CHANNEL_CLUSTER if candidate[c.INSTANCE_SHARED] else c.INSTANCE_CLUSTER
        return _OBSTACLES[rule].format(
            **candidate,
            best=best,
            missing_cluster=candidate[missing],
            route="the queue manager alias" if candidate[c.IS_ALIAS] else f"channel {channel}",
            disabled="topic is PUB" if candidate[c.KIND] == PlanKind.TOPIC else "queue is PUT",
        )
    if rule is None and candidate[c.PUT_REASON]:
        return _FAILS.format(**candidate)
    is_down = (candidate[c.STATUS_TIER] or 0) > 1 and not candidate[c.IS_LOCAL]
    if rule in _STATUS_RULES or is_down:
        return _IS_DOWN.format(**candidate)
    return None


def obstacle_sql() -> str:
    """Return `_obstacle` as SQL on `route_candidates`. The window `longest_first` gives `best`."""
    cases = {f"eliminated_by = {rule}": text for rule, text in _OBSTACLES.items()}
    cases["eliminated_by IS NULL AND put_reason <> 0"] = _FAILS
    cases[f"eliminated_by IN {_STATUS_RULES} OR (status_tier > 1 AND NOT is_local)"] = _IS_DOWN
    lines = ["CASE"]
    for condition, text in cases.items():
        parts = []
        for words, field, _, _ in Formatter().parse(text):
            if words:
                parts.append(f"'{words}'")
            if field:
                value = re.sub(r"best\[(\w+)\]", r"first_value(\1) OVER longest_first", field)
                parts.append(_FIELDS_IN_SQL.get(field, f"CAST({value} AS STRING)"))
        lines.append(f"  WHEN {condition} THEN {' || '.join(parts)}")
    return "\n    ".join([*lines, "END"])


def _standing(candidates: Sequence[Row], *, is_copy: bool) -> Standing:
    """Sum up one host's rated candidates. It is out when its last candidate is."""
    last_place = max(each["place"] for each in candidates)
    last = [each for each in candidates if each["place"] == last_place]
    routes = [each for each in last if each["is_route"]]
    # A host that loses one of its channels loses that channel's share.
    lost = [each for each in candidates if each[c.ELIMINATED_BY] in CHANNEL_RULES]
    obstacle = _first_obstacle(last) or _first_obstacle(lost)
    weights = [] if is_copy else [each["weight"] for each in routes]

    parts = []
    if routes and is_copy:
        parts.append("gets its own copy of each publication")
    elif routes:
        channels = f" on {len(routes)} channels" if len(routes) > 1 else ""
        parts.append(f"CLWLWGHT {sum(weights)}{channels}")
    if obstacle:
        parts.append(obstacle)
    return Standing(
        text=", and ".join(parts),
        expected_share=sum((each["share"] for each in last if not each[c.PUT_REASON]), 0.0),
        rule=last[0][c.ELIMINATED_BY],
        channels=len(routes),
        weight=sum(weights) if weights else None,
        is_weighted=any(weight != _DEFAULT_WEIGHT for weight in weights),
        obstacle=obstacle,
    )


def _first_obstacle(candidates: Iterable[Row]) -> str | None:
    return min(filter(None, (each["obstacle"] for each in candidates)), default=None)


def read_plans(lake: Lake, plan_ids: Iterable[int | None]) -> dict[int | None, Plan]:
    """Return those of some plans that the lake stores, by their ID."""
    wanted = sorted({plan_id for plan_id in plan_ids if plan_id is not None})
    if not wanted:
        return {}
    is_v7 = lake_semantics(lake).algorithm == Algorithm.V7
    places = {
        rule.number: rule.v7 if is_v7 else position
        for position, rule in enumerate(RULE_DESCRIPTIONS, 1)
    }
    plans = lake.in_memory(ROUTE_PLANS.name, c.PLAN_ID, wanted).to_pylist()
    candidates = lake.in_memory(ROUTE_CANDIDATES.name, c.PLAN_ID, wanted).to_pylist()
    by_plan = group_by(candidates, itemgetter(c.PLAN_ID))
    return {row[c.PLAN_ID]: Plan(row, by_plan.get(row[c.PLAN_ID], ()), places) for row in plans}
