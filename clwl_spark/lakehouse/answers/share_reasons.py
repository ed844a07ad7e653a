"""Why a host got its share in a stretch, and what changed for it when the stretch began."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from typing import Final

from clwl_spark.lakehouse.answers.choices import Plans
from clwl_spark.lakehouse.answers.standings import NO_HOST, Plan, Standing
from clwl_spark.lakehouse.answers.stretches import Stretch, route_hosts
from clwl_spark.lakehouse.store.time_ranges import END
from clwl_spark.mq.vocabulary import reason_text
from clwl_spark.tables import columns as c
from clwl_spark.tables.counts import BUCKET, WEIGHT

_ABSENT: Final = Standing()
_RELATIVE_RULES: Final = (3, 4, 6, 13, 14)
"""Ranks, priorities and CLWLUSEQ depend on the other hosts: a standby leaves when one returns."""
_TOLERANCE: Final = 0.01
"""The weights explain a share that is within this fraction of all messages from the expected."""
_ROUTED: Final = "routed"


class ShareReason(StrEnum):
    """The values of `host_shares.reason_kind`."""

    ELIMINATED = "eliminated"
    REFUSED = "refused"
    ONLY_ROUTE = "only_route"
    WEIGHTS = "weights"
    BOUND = "bound"
    CATCHING_UP = "catching_up"
    MOVED = "moved"
    SHARED_CHANNELS = "shared_channels"
    RECENTLY_USED = "recently_used"
    UNKNOWN = "unknown"


@dataclass(slots=True)
class Received:
    """The messages of one host, or of all hosts, in a day's part of a phase.

    Attributes:
        sums: the counts of `host_shares`, by column.
        reason_code: the greatest MQRC of the puts; 0 = none fails.
        doubt: why the end of a put without a route is not known.
    """

    sums: dict[str, float] = field(default_factory=dict)
    reason_code: int = 0
    doubt: str | None = None
    cause: str = ""
    detail: str = ""
    first_put: int | None = None
    last_put: int | None = None

    @classmethod
    def sum_of(cls, by_host: Mapping[str, "Received"]) -> "Received":
        totals = cls()
        for host, own in by_host.items():
            totals.add({**own.sums, _ROUTED: 0 if host == NO_HOST else own.messages})
        return totals

    def add(self, sums: Mapping[str, float]) -> None:
        for name, amount in sums.items():
            self.sums[name] = self.sums.get(name, 0) + amount

    @property
    def messages(self) -> int:
        return int(self.sums.get(WEIGHT, 0))

    @property
    def bound(self) -> int:
        return int(self.sums.get(c.BOUND, 0))

    @property
    def rerouted(self) -> int:
        return int(self.sums.get("rerouted", 0))


@dataclass(frozen=True)
class Balance:
    """How a stretch's messages so far compare with the weights of its plan."""

    stretch: Stretch
    plan: Plan | None
    qmgr: str
    clwlmruc: int | None

    @property
    def standings(self) -> Mapping[str, Standing]:
        return self.plan.standings if self.plan else {}

    def standing(self, host: str) -> Standing:
        return self.standings.get(host, _ABSENT)

    @cached_property
    def fair_shares(self) -> Mapping[str, float]:
        """The expected share of each host that is a route, among the puts that do not fail."""
        expected = {host: self.standing(host).expected_share for host in route_hosts(self.plan)}
        total = sum(expected.values())
        return {host: share / total for host, share in expected.items()}

    @cached_property
    def all_balanced(self) -> int:
        return sum(self.stretch.balanced.get(host, 0) for host in self.fair_shares)

    @cached_property
    def all_turns(self) -> int:
        return sum(self.stretch.turns.values())

    @cached_property
    def has_weights(self) -> bool:
        return any(standing.is_weighted for standing in self.standings.values())

    @cached_property
    def is_limited(self) -> bool:
        """Whether CLWLMRUC allows fewer channels than the routes have."""
        remote = sum(each.channels for host, each in self.standings.items() if host != self.qmgr)
        return self.clwlmruc is not None and remote > self.clwlmruc

    @cached_property
    def all_used_at(self) -> int:
        """The ten minutes in which the last of the routes was first chosen; END if one never was.

        Hosts that are ahead get nothing until the others have caught up with them.
        """
        first_turns = self.stretch.first_turns
        return max((first_turns.get(host, END) for host in self.fair_shares), default=END)

    @cached_property
    def _all_channels(self) -> int:
        return sum(standing.channels for standing in self.standings.values())

    def leeway(self, host: str) -> float:
        """Return how many messages from its share a host can be, only by taking turns."""
        # A host can be exactly that far from it, so the last term keeps rounding from deciding.
        return self.standing(host).channels + self.fair_shares[host] * self._all_channels + 1e-6

    def is_behind(self, host: str) -> bool:
        """Return whether a host has had to catch up with the others.

        Queues that share channels skew each other, but leave the channels' totals as weighted. So a
        host that exceeds its share in both was behind. Without weights, MQ keeps no such account.
        """
        if host not in self.fair_shares or not self.has_weights or self.is_limited:
            return False
        stretch = self.stretch
        was_out = stretch.steady_hosts is not None and host not in stretch.steady_hosts
        share = self.fair_shares[host]
        extra_messages = stretch.balanced.get(host, 0) - share * self.all_balanced
        extra_turns = stretch.turns.get(host, 0) - share * self.all_turns
        has_excess = min(extra_messages, extra_turns) > self.leeway(host)
        return has_excess and (was_out or self.all_used_at < END)

    @cached_property
    def host_behind(self) -> str | None:
        return min(filter(self.is_behind, self.fair_shares), default=None)

    @cached_property
    def has_host_ahead(self) -> bool:
        """Whether a route is idle. If other queues have taken its turns, its channel is not."""
        return self.has_weights and any(
            not self.stretch.turns.get(host) and share * self.all_balanced > self.leeway(host)
            for host, share in self.fair_shares.items()
        )

    def caught_up_at(self, last_start: int) -> int:
        """Return when the catching up ends; END if that is not before the last ten minutes."""
        has_ended = self.host_behind is not None and self.all_used_at < last_start
        return self.all_used_at + BUCKET if has_ended else END


def explain_share(
    host: str, own: Received, totals: Received, balance: Balance, *, is_caught_up: bool
) -> tuple[ShareReason, str]:
    """Return the columns `reason_kind` and `reason` of a host's row."""
    if host not in balance.fair_shares:
        kind, reason = _explain_no_route(host, own, balance)
        remark = None
        if own.bound:
            remark = f"handles or groups still bound {own.bound} to it"
        elif own.rerouted:
            remark = f"a wait or the records of MQ still took {own.rerouted} to it"
        return kind, "; ".join(filter(None, [reason, remark]))

    standing = balance.standing(host)
    kind, remark = _explain_deviation(host, own, totals, balance, is_caught_up=is_caught_up)
    if standing.weight is None:
        return kind, "; ".join(filter(None, [standing.text, remark]))
    if len(balance.fair_shares) > 1:
        all_weight = sum(each.weight or 0 for each in balance.standings.values())
        reason = f"CLWLWGHT {standing.weight} of {all_weight}"
    else:
        others = [each for other, each in balance.standings.items() if other != host]
        reason = (
            "the only route left" if any(each.obstacle for each in others) else "the only route"
        )
    return kind, "; ".join(filter(None, [reason, standing.obstacle, remark]))


def _explain_no_route(host: str, own: Received, balance: Balance) -> tuple[ShareReason, str | None]:
    """Explain the row of the puts that fail, or of a host that the plan does not send to."""
    standing = balance.standing(host)
    if host == NO_HOST:
        if own.doubt is not None and not own.sums.get("failed"):
            return ShareReason.UNKNOWN, f"unknown: {own.doubt}"
        code = reason_text(own.reason_code) if own.reason_code else ""
        return ShareReason.REFUSED, f"puts fail with {code}".rstrip()
    if balance.stretch.is_kept:
        kind = ShareReason.ONLY_ROUTE if host == balance.qmgr else ShareReason.ELIMINATED
        return kind, f"messages from a cluster channel stay on the local queue of {balance.qmgr}"
    if balance.stretch.plan_id is None:
        return ShareReason.UNKNOWN, "the plan of this choice is not stored"
    if standing.text is None:
        return ShareReason.ELIMINATED, "not a candidate"
    kind = ShareReason.REFUSED if standing.rule is None else ShareReason.ELIMINATED
    return kind, standing.obstacle


def _explain_deviation(  # noqa: C901, PLR0911  (one for each reason, the likeliest first)
    host: str, own: Received, totals: Received, balance: Balance, *, is_caught_up: bool
) -> tuple[ShareReason, str | None]:
    """Return why a route's share differs from the one that its weight gives it, if it does."""
    if balance.host_behind is not None and not is_caught_up:
        return ShareReason.CATCHING_UP, _catching_up(host, balance)

    share = balance.fair_shares[host]
    deviation = abs(own.messages - share * totals.sums[_ROUTED])
    of_all = f"of {totals.messages} messages"
    bound = (
        ShareReason.BOUND,
        f"handles or groups had bound {totals.bound} {of_all}, {own.bound} to it",
    )
    moved = (
        ShareReason.MOVED,
        f"a wait or the records of MQ decided the route of {totals.rerouted} {of_all}",
    )
    if deviation <= max(balance.leeway(host), _TOLERANCE * totals.messages):
        if len(balance.fair_shares) == 1 or balance.standing(host).weight is None:
            return ShareReason.ONLY_ROUTE, None
        if _is_from_balancing(own, totals, share, deviation):
            return ShareReason.WEIGHTS, None
        return bound if totals.bound >= totals.rerouted else moved

    if 2 * abs(own.bound - share * totals.bound) >= deviation:
        return bound
    if totals.rerouted:
        return moved
    if balance.is_limited:
        return ShareReason.RECENTLY_USED, "CLWLMRUC keeps to the most recently used channels"
    if balance.has_host_ahead:
        return ShareReason.CATCHING_UP, _catching_up(host, balance)
    if balance.all_turns > balance.all_balanced:
        return ShareReason.SHARED_CHANNELS, "other puts take turns on the same channels"
    if totals.bound:
        return bound
    return ShareReason.UNKNOWN, "the weights do not explain this share"


def _is_from_balancing(own: Received, totals: Received, share: float, deviation: float) -> bool:
    """Return whether the balancing gave a host its share, and not bindings or reallocations.

    A share can be near its weight by chance, or because there are few messages.
    """
    if 2 * totals.bound > totals.sums[_ROUTED]:
        return False
    # A gateway balances the messages that reach it after a wait too, so only a skew counts.
    unbalanced = totals.bound + totals.rerouted
    is_visible = deviation >= max(1, _TOLERANCE * totals.messages)
    return not is_visible or 2 * abs(own.bound + own.rerouted - share * unbalanced) < deviation


def _catching_up(host: str, balance: Balance) -> str:
    if balance.is_behind(host):
        return "catching up after missing its turns"
    return f"{balance.host_behind or 'a host'} is catching up"


class HostChanges:
    """How the hosts of a stretch stand, compared with the stretch before.

    Attributes:
        hosts: those of both plans.
        text: the column `change`, which names the change that is most likely the cause.
    """

    def __init__(self, stretch: Stretch, plans: Plans) -> None:
        now, before = (plans.get(each) for each in (stretch.plan_id, stretch.previous_plan_id))
        self.hosts = {host for plan in (now, before) if plan for host in plan.standings}
        self._affects_all = stretch.change is not None
        ranked = []
        for host in self.hosts:
            if now and before:
                new = now.standings.get(host, _ABSENT)
                old = before.standings.get(host, _ABSENT)
                if new.text != old.text:
                    ranked.append(
                        (_change_rank(host, old, new), host, _change_text(host, old, new))
                    )
        self._changed_hosts = {host for _, host, _ in ranked}

        self.text = stretch.change or stretch.other_change
        if ranked and not self._affects_all:
            *_, main_change = min(ranked)
            more = f", and {len(ranked) - 1} more" if len(ranked) > 1 else ""
            self.text = f"{main_change}{more}"

    def concerns(self, host: str) -> bool:
        return self._affects_all or host in self._changed_hosts


def _change_text(host: str, old: Standing, new: Standing) -> str:  # noqa: PLR0911
    if host == NO_HOST:
        return new.text or "puts no longer fail"
    if new.text is None:
        return f"{host}: no longer a candidate"
    if old.text is None:
        return f"{host}: new candidate, {new.text}"
    has_same_obstacle = new.obstacle is not None and new.obstacle == old.obstacle
    if has_same_obstacle and new.expected_share and not old.expected_share:
        return f"{host}: a route although {new.obstacle}"
    is_lost = old.expected_share and not new.expected_share
    if new.obstacle is not None and (is_lost or not has_same_obstacle):
        return f"{host}: {new.obstacle}"
    if new.obstacle is None and old.obstacle is not None:
        return f"{host}: back in use (before, {old.obstacle})"
    return f"{host}: {new.text} (before, {old.text})"


def _change_rank(host: str, old: Standing, new: Standing) -> int:
    """Rank a host's change. The lower the number, the likelier it has caused the others."""
    if host == NO_HOST:
        return 1
    was_route = bool(old.expected_share)
    if was_route == bool(new.expected_share):
        return 6 if was_route else 8
    # If its own obstacle is the same, another host's change has moved it in or out.
    if new.obstacle is not None and new.obstacle == old.obstacle:
        return 7
    rule = old.rule if new.rule is None else new.rule
    if rule in _RELATIVE_RULES:
        return 4 if was_route else 5
    return 2 if was_route else 3
