"""Compare flows before and after a change. Only new harm counts; old problems are listed apart."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain
from operator import attrgetter
from typing import Final

from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import Disposition, FailedStep
from clwl_spark.routing.paths.flows import Endings, Flow, share_with
from clwl_spark.routing.paths.model import Ending, Put, harmful
from clwl_spark.routing.paths.subscriptions import Subscription
from clwl_spark.routing.paths.verdicts import (
    Assessment,
    Verdict,
    describe_assumptions,
    describe_unread,
)
from clwl_spark.rows import Row, json_list, sum_by, without_keys
from clwl_spark.tables import columns as c

SHARE_TOLERANCE: Final = 1e-9
"""Shares that differ by no more than this count as equal."""
_FOR_SUBSCRIBERS: Final = frozenset(Disposition) - {Disposition.NO_SUBSCRIBER}


@dataclass(frozen=True)
class FlowChange:
    """The flow of one put before and after a change, and the number of its messages.

    `is_exposed` means that it can meet the change after it has left the snapshot.
    """

    before: Flow
    after: Flow
    messages: float = 1.0
    is_exposed: bool = False

    @property
    def put(self) -> Put:
        return self.after.put

    @property
    def _ending_pairs(self) -> list[tuple[Endings, Endings]]:
        """The endings before and after: of STREAMQ copies, after any wait, and as they are now."""
        return [
            (self.before.streamed, self.after.streamed),
            (self.before.eventual, self.after.eventual),
            (self.before.endings, self.after.endings),
        ]

    @cached_property
    def is_changed(self) -> bool:
        """Whether the change alters where, or in what shares, the put's messages may end."""
        if self.before is self.after:
            return False
        pairs = [*self._ending_pairs, (self.before.problems, self.after.problems)]
        return any(_gains(old, new) or _losses(old, new) for old, new in pairs)

    @cached_property
    def is_touched(self) -> bool:
        """Whether the change alters the put's path, even if its messages end as before."""
        if self.is_exposed or self.is_changed:
            return True
        return self.before is not self.after and _path_key(self.before) != _path_key(self.after)

    @property
    def is_new(self) -> bool:
        """Whether the put's target or queue manager did not exist before the change."""
        put = self.put
        unknown_names = (
            (put.qmgr, FailedStep.OBJECT_NAME, put.object_name),
            (put.qmgr, FailedStep.QMGR_NAME, put.object_qmgr),
            (put.qmgr, "NOT_INGESTED", put.qmgr),
        )
        return self.is_changed and all(
            (end.qmgr, end.cause, end.object) in unknown_names for end in self.before.endings
        )

    @cached_property
    def new_harm(self) -> dict[Ending, float]:
        """The delivery failures that the change adds for this put, with their added shares.

        Messages that already failed are not harmed by failing elsewhere, unless they now block a
        channel. Waiting messages are harmed if they would no longer arrive after the wait.
        """
        if not self.is_changed:
            return {}
        failures: dict[Ending, float] = {}
        for old, new in self._ending_pairs:
            if self._is_worse(old, new):
                failures |= harmful(_gains(old, new))
        lost_copies = self._lost_subscriber_copies(has_failures=bool(failures))
        if not failures:
            lost_copies |= self._lost_stream_copies()
        return failures | lost_copies

    def _is_worse(self, old: Endings, new: Endings) -> bool:
        fails_more = sum(harmful(new).values()) > sum(harmful(old).values()) + SHARE_TOLERANCE
        blocking = Disposition.BLOCKING
        blocks_more = share_with(new, blocking) > share_with(old, blocking) + SHARE_TOLERANCE
        # One subscriber's gain does not make up for another's loss.
        subscriber_loses = self.after.is_publication and any(
            ending.has_arrived for ending in _losses(old, new)
        )
        return self.is_new or fails_more or blocks_more or subscriber_loses

    def _lost_subscriber_copies(self, *, has_failures: bool) -> dict[Ending, float]:
        old = self.before
        new = self.after
        if not old.is_publication:
            return {}
        # If a new destination takes over, the copies are diverted and not lost.
        old_copies = share_with(old.eventual, *_FOR_SUBSCRIBERS)
        has_fewer_copies = (
            share_with(new.eventual, *_FOR_SUBSCRIBERS) < old_copies - SHARE_TOLERANCE
        )
        has_fewer_destinations = new.eventual.keys() < old.eventual.keys()
        if not (
            has_fewer_copies
            or (has_fewer_destinations and subscriptions(old) != subscriptions(new))
        ):
            return {}

        reached = {hop.place.qmgr for hop in new.hops if not hop.plan[c.REASON]}
        unsubscribed = {
            (subscription.qmgr, subscription.dest)
            for subscription in subscriptions(old) - subscriptions(new)
        }
        fix = "restore the subscription, or the topic's CLUSTER, PUBSCOPE and SUBSCOPE"
        lost = {}
        for ending, share in _losses(old.eventual, new.eventual).items():
            # A failure can hide the subscribers behind it, but not those next to it.
            is_visibly_gone = ending.qmgr in reached and (ending.qmgr, ending.queue) in unsubscribed
            if not ending.is_harm and (is_visibly_gone or not has_failures):
                lost[_no_copy(ending, "SUBSCRIPTION", fix)] = share
        return lost

    def _lost_stream_copies(self) -> dict[Ending, float]:
        old = self.before
        new = self.after
        keeps_endings = old.endings.keys() <= new.endings.keys()
        has_fewer_copies = sum(new.streamed.values()) < sum(old.streamed.values()) - SHARE_TOLERANCE
        if not keeps_endings or not has_fewer_copies:
            return {}
        return {
            _no_copy(ending, "STREAMQ", "restore STREAMQ"): share
            for ending, share in old.streamed.items()
            if ending.has_arrived and ending not in new.streamed
        }

    @property
    def unknowns(self) -> dict[Ending, float]:
        """The reasons why the put's delivery is uncertain after the change, with their shares."""
        return {ending: share for ending, share in self.after.problems.items() if ending.is_unknown}

    @property
    def old_problems(self) -> dict[Ending, float]:
        """The put's delivery failures that remain after the change, but are not caused by it."""
        return without_keys(harmful(self.after.problems), self.new_harm)

    @property
    def repaired(self) -> dict[Ending, float]:
        """The put's delivery failures that the change fixes, with the share that each loses."""
        if self.before is self.after or self.is_new:
            return {}
        old = self.before.endings
        new = self.after.endings
        if _readable_share(new) < _readable_share(old) + SHARE_TOLERANCE:
            return {}  # No more messages arrive, so they only fail differently.
        return harmful(_losses(old, new))

    @property
    def newly_unread(self) -> dict[Ending, float]:
        """The queues without a reader that get more of the put's messages after the change."""
        return {
            ending: share
            for ending, share in _gains(self.before.endings, self.after.endings).items()
            if ending.disposition == Disposition.NO_READER and not ending.is_harm
        }


def subscriptions(flow: Flow) -> set[Subscription]:
    """Return the subscriptions that get a copy of a flow's messages."""
    return {
        transfer.subscription
        for flow_hop in flow.flow_hops
        for transfer in flow_hop.transfers
        if transfer.subscription
    }


def _no_copy(earlier: Ending, cause: str, fix: str) -> Ending:
    qmgr = earlier.qmgr
    queue = earlier.queue
    text = f"{queue or 'a subscriber'} on {qmgr} no longer gets a copy"
    ending = Ending.caused_on(qmgr, Disposition.NO_SUBSCRIBER, cause, queue, (text, fix))
    return replace(ending, queue=queue)


def _path_key(flow: Flow) -> list[object]:
    blank_ids = {c.SNAPSHOT_ID: "", c.PLAN_ID: 0}
    rows = [row | blank_ids for hop in flow.hops for row in (hop.plan, *hop.candidates)]
    return [*rows, *flow.links]


def _gains(old: Endings, new: Endings) -> dict[Ending, float]:
    gains = {}
    for ending, share in new.items():
        increase = share - old.get(ending, 0.0)
        if increase > SHARE_TOLERANCE:
            gains[ending] = increase
    return gains


def _losses(old: Endings, new: Endings) -> dict[Ending, float]:
    return _gains(new, old)


def _readable_share(endings: Endings) -> float:
    return sum(
        share for ending, share in endings.items() if ending.has_arrived and not ending.is_harm
    )


@dataclass(slots=True)
class EndingImpact:
    """One ending, and the flows and messages that it affects."""

    ending: Ending
    changes: list[FlowChange] = field(default_factory=list)
    messages: float = 0.0

    def to_json(self) -> Row:
        puts = [change.put.to_json() for change in self.changes]
        return {**self.ending.to_json(), "messages": round(self.messages, 6), "puts": puts}


def impacts_by_ending(
    changes: Iterable[FlowChange], part: Callable[[FlowChange], Endings]
) -> list[EndingImpact]:
    """Group the puts that a change affects by ending, with the most messages first.

    `part` picks the endings to count for each put, such as its new failures.
    """
    impacts: dict[Ending, EndingImpact] = {}
    for change in changes:
        for ending, share in part(change).items():
            impact = impacts.setdefault(ending, EndingImpact(ending))
            impact.changes.append(change)
            impact.messages += share * change.messages
    return sorted(
        impacts.values(),
        key=lambda impact: (-impact.messages, impact.ending.qmgr, impact.ending.object),
    )


@dataclass(frozen=True)
class FlowComparison:
    """The flows of some puts before and after a change.

    `all_matter` means that the user named the puts, so even an unchanged unknown path counts.
    """

    changes: Sequence[FlowChange]
    all_matter: bool = False

    @property
    def before(self) -> list[Flow]:
        return [change.before for change in self.changes]

    @property
    def after(self) -> list[Flow]:
        return [change.after for change in self.changes]

    @cached_property
    def new_harm(self) -> list[EndingImpact]:
        return impacts_by_ending(self.changes, lambda change: change.new_harm)

    @cached_property
    def unknowns(self) -> list[EndingImpact]:
        """The deliveries that cannot be confirmed after a simulated change, with message counts.

        Puts that the change does not touch are left out, unless `all_matter` is set.
        """
        uncertain = (
            change
            for change in self.changes
            if change.unknowns and (self.all_matter or change.is_touched)
        )
        return impacts_by_ending(uncertain, lambda change: change.unknowns)

    @cached_property
    def old_problems(self) -> list[EndingImpact]:
        return impacts_by_ending(self.changes, lambda change: change.old_problems)

    @cached_property
    def repaired(self) -> list[EndingImpact]:
        return impacts_by_ending(self.changes, lambda change: change.repaired)

    @cached_property
    def assessment(self) -> Assessment:
        """The verdict (harm, unknown or ok) on whether the change stops messages, and why."""
        if self.new_harm:
            return Assessment(Verdict.HARM, _describe_worst_impact(self.new_harm))
        if self.unknowns:
            return Assessment(Verdict.UNKNOWN, _describe_worst_impact(self.unknowns))
        unread = chain.from_iterable(change.newly_unread for change in self.changes)
        text = f"no messages stop arriving{describe_unread(unread)}"
        if count := len({impact.ending.root_cause for impact in self.old_problems}):
            text += f"; {counted(count, 'earlier problem remains', 'earlier problems remain')}"
        # A simulated STOP CHANNEL adds one status, which says nothing about the other channels.
        # So the assumptions from before the change count too.
        return Assessment(Verdict.OK, f"{text}.", describe_assumptions(self.before + self.after))

    def totals(self) -> dict[Disposition, tuple[float, float]]:
        """Count the messages delivered, refused and so on, as (before, after) the change."""
        before, after = (
            sum_by(
                (ending.disposition, share * change.messages)
                for change in self.changes
                for ending, share in side(change).endings.items()
            )
            for side in (attrgetter("before"), attrgetter("after"))
        )
        return {
            disposition: (
                round(before.get(disposition, 0.0), 6),
                round(after.get(disposition, 0.0), 6),
            )
            for disposition in Disposition
            if disposition in before or disposition in after
        }

    def to_json(self) -> Row:
        """Return the change's verdict, totals, and new, unknown, old and fixed problems."""
        return {
            **self.assessment.to_json(),
            "dispositions": [
                {"disposition": disposition.value, "before": before, "after": after}
                for disposition, (before, after) in self.totals().items()
            ],
            "new_harm": json_list(self.new_harm),
            "unknowns": json_list(self.unknowns),
            "old_problems": json_list(self.old_problems),
            "repaired": json_list(self.repaired),
        }


def _describe_worst_impact(impacts: Sequence[EndingImpact]) -> str:
    ending = impacts[0].ending
    put = impacts[0].changes[0].put
    messages = f"messages from {put.qmgr} to {put.target}"
    count = len({change.put for impact in impacts for change in impact.changes})
    extent = f" ({count:,} flows are affected)" if count > 1 else ""
    if ending.is_unknown:
        return f"cannot confirm that {messages} arrive: {ending.detail}{extent}."
    return f"{messages} are {ending.phrase}: {ending.detail}{extent}."


def compare_flows(
    before: Mapping[Put, Flow],
    after: Mapping[Put, Flow],
    messages: Mapping[Put, float] | None = None,
    *,
    all_matter: bool = False,
) -> FlowComparison:
    """Compare where puts' messages end before and after a change; by default one message each."""
    counts = messages or {}
    changes = [FlowChange(before[put], flow, counts.get(put, 1.0)) for put, flow in after.items()]
    return FlowComparison(changes, all_matter)
