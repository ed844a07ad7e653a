"""Plan every step that a period's held messages can take, from their paths and counts.

A *pass* builds all steps once, from what the earlier passes have found. `model` defines positions
and traits.

The size of the result depends on the estate and its outages, and not on the number of messages.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from itertools import chain, product
from operator import itemgetter
from typing import Final, NamedTuple

from clwl_spark.lakehouse.backlogs.channels import (
    DOWN,
    CapturedDepth,
    ChannelHistory,
    ShownBacklog,
    cached_method,
)
from clwl_spark.lakehouse.backlogs.model import (
    Backlog,
    CapturedBacklog,
    Choice,
    Move,
    Overflow,
    ReleasePlan,
    Rotation,
    Step,
    Traits,
    Unsent,
    Wait,
)
from clwl_spark.lakehouse.backlogs.other_routes import why_no_other_route
from clwl_spark.lakehouse.backlogs.period import PeriodPaths, request_of
from clwl_spark.lakehouse.backlogs.routes import (
    PlannedRoutes,
    RouteCatalog,
    ineligible_reason,
    moves_away,
)
from clwl_spark.lakehouse.backlogs.rows import (
    ENDINGS,
    ending_alike,
    ending_row,
    is_doubt,
    rows_on,
    with_endings,
)
from clwl_spark.mq.algorithm.resolution import Request, binds_channel
from clwl_spark.mq.vocabulary import (
    Bind,
    DefBind,
    Disposition,
    Persistence,
    PlanKind,
    Reason,
    RouteSource,
    Via,
)
from clwl_spark.routing.links.hops import ending_rows, status_subjects
from clwl_spark.routing.links.legs import SETTLED, Leg, LegResult, arrivals_over, evaluate_legs
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.flow_hops import Transfer
from clwl_spark.routing.paths.model import MAX_HOPS, Ending, unknown_ending
from clwl_spark.routing.paths.put_plans import PutPlan
from clwl_spark.routing.paths.queues import (
    Fallback,
    as_nonpersistent,
    channel_fallback,
    overflow_ending,
)
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.routing.plans.snapshot_paths import ANY_STATUS
from clwl_spark.rows import Row, pick
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    CHANNEL_STATE,
    DOWN_SINCE,
    DOWN_UNTIL,
    NEXT_QMGR,
    NO_OTHER_ROUTE,
    PART,
    ROUTED_UNDER,
    STAY_REASON,
    WAIT_CHANNEL,
    Part,
    StayReason,
)
from clwl_spark.tables.hops import (
    AT_QMGR,
    CAME_BACK,
    COPIES,
    DECIDING_RULE,
    DISPOSITION,
    ENDING_ID,
    ENDS,
    HAPPENS,
    HOP,
    READER_STATE,
    SUBSCRIPTION,
)

_ROUTE: Final = (
    c.REASON,
    c.DEST_QMGR,
    c.DEST_OBJECT,
    c.CHANNEL,
    c.CLUSTER,
    c.XMITQ,
    c.IS_LOCAL,
    c.BOUND,
)
"""The columns of a hop that are also fields of its `Leg`."""
_Starts = Mapping[int, Mapping[Traits, Sequence[int]]]
"""By path and traits, the steps of the first hop."""


class _LegGroup(NamedTuple):
    """What the legs that are evaluated together have in common.

    Attributes:
        is_last: they are on the last hop that is followed.
        is_queued: their messages are on the transmission queue already.
        was_chosen_earlier: their routes were chosen under an earlier snapshot than this one.
    """

    snapshot_id: str
    is_last: bool
    is_queued: bool
    was_chosen_earlier: bool


class _Evaluation(NamedTuple):
    """How a route ends or continues, and its rows of `hop_endings`."""

    result: LegResult
    endings: list[Row]

    def of_copy(self, copy: "_Copy") -> "_Evaluation":
        endings = [_ending_of_copy(ending, copy) for ending in self.endings]
        return _Evaluation(self.result, endings)


class _RoutedCopies(NamedTuple):
    """A publication's endings, after the copies that can wait were given steps of their own.

    Attributes:
        settled: the endings of the other copies.
        expected: the endings that the new steps replace.
        puts: the choices that lead to the new steps.
    """

    settled: list[Row]
    expected: list[Row]
    puts: list[Choice]


class _Copy(NamedTuple):
    """A subscriber's copy, and what becomes of it if its first put fails."""

    subscription: str | None
    share: float
    fallback: Fallback


class _Put(NamedTuple):
    """The put that a step makes.

    Attributes:
        row: its row of `hops`.
        position: the snapshot under which its route was chosen.
        arrival: how the message got here, as in `Leg.arrival`; blank if no channel brought it.
        copy: set if the message is a subscriber's copy.
    """

    row: Row
    position: int
    arrival: str
    traits: Traits
    copy: _Copy | None = None

    @property
    def bind(self) -> str:
        return Bind.AS_Q_DEF.value if self.arrival else self.traits.bind

    @property
    def inbound_channel(self) -> str:
        """The channel that makes this put; blank if an application does."""
        return self.arrival[1:]  # `Leg.arrival` is one letter, and then the channel.

    def reaches(self, hop_limit: int) -> bool:
        # A subscriber's copy is a new message, so it gets MAX_HOPS hops beyond `hop_limit`.
        further_hops = MAX_HOPS if self.copy else 0
        return bool(self.row[HOP] >= hop_limit + further_hops)

    def of_copy(self, copy: _Copy) -> "_Put":
        # A copy is a new message, without the publisher's bind option and group.
        traits = self.traits._replace(bind=Bind.AS_Q_DEF.value, in_group=False, logical_order=False)
        # The arrival is blank, because the queue manager makes this put, and not a channel.
        return _Put({HOP: self.row[HOP] + 1}, self.position, "", traits, copy)


class StepPlanner:
    """Builds the steps in passes, until one finds no new plan, blocked link or full queue.

    A step is referred to by its number, and a snapshot by its position in `ChannelHistory`.
    """

    def __init__(
        self,
        history: ChannelHistory,
        routes: RouteCatalog,
        period: PeriodPaths,
        earlier: Sequence[Backlog],
    ) -> None:
        """Prepare to plan a period. `earlier` are the backlogs of the puts before it."""
        self._history = history
        self._routes = routes
        self._period = period
        self._earlier = earlier
        self._semantics = routes.plans.rule_set.semantics

        # Each pass adds to these, and the next one builds on them.
        self._evaluations: dict[tuple[_LegGroup, Leg], _Evaluation] = {}
        # The (link, position) pairs at which a message can block the channel.
        self._blockable: set[tuple[Link, int]] = set()
        # The (queue manager, transmission queue, position) at which MAXDEPTH can be reached.
        self._fillable: set[tuple[str, str, int]] = set()

        # An earlier message that still blocks its channel can do so throughout the period.
        positions = range(period.first, len(history.names))
        for backlog in earlier:
            if backlog.ending[DISPOSITION] == Disposition.BLOCKING:
                self._blockable.update(product([backlog.link], positions))
        self._clear()

    def _clear(self) -> None:
        self._steps: list[Step] = []
        # The result of `_choose` for each distinct put.
        self._choices: dict[Hashable, list[Choice]] = {}
        # The legs that are evaluated together at the end of the pass.
        self._deferred: dict[_LegGroup, dict[Leg, PutPlan]] = defaultdict(dict)
        # The number of each round robin.
        self._rotations: dict[Rotation, int] = {}
        # The steps that can hold a message, and whose ways out have yet to be planned.
        self._unplanned_waits: list[tuple[Step, Link, _Put]] = []
        # These become `ReleasePlan.unsent`, `ReleasePlan.brief_runs` and `ReleasePlan.depths`.
        self._brief_runs: dict[tuple[Link, int], ShownBacklog] = {}
        self._unsent: dict[tuple[Link, int], CapturedBacklog] = {}
        self._depths: dict[int, dict[CapturedDepth, int]] = defaultdict(dict)

    def plan(self) -> ReleasePlan:
        """Build the steps again and again until nothing new is found, and return the plan.

        A pass can find a link that can be blocked, or a queue that can fill. These can hold the
        messages of further paths, which the next pass has to include.
        """
        while True:
            known_obstacles = len(self._blockable) + len(self._fillable)
            starts = self._build_steps()
            # This plans the puts that the pass came across, and whose routes were not known yet.
            has_new_plans = self._routes.plan_missing(self._period.plan_ids)
            # The pass had to leave some steps out if it lacked a plan, or put off evaluating a leg.
            if has_new_plans or self._deferred:
                continue
            # This adds to `_fillable`. The pass itself has added to `_blockable`.
            self._find_fillable(starts)
            if len(self._blockable) + len(self._fillable) == known_obstacles:
                break

        history = self._history
        return ReleasePlan(
            steps=self._steps,
            rotations=list(self._rotations),
            times=history.times,
            captures=list(map(history.capture_of, range(len(history.times)))),
            starts=starts,
            limits=self._period.limits,
            unsent=self._unsent,
            earlier=self._earlier,
            lasted_until=self._proven_outages(),
            depths=dict(self._depths),
            brief_runs=self._brief_runs,
            # This is None unless a captured depth shows that earlier puts have to be simulated too.
            restart_at=self._first_outdated_put(starts),
        )

    def _build_steps(self) -> _Starts:
        """Make one pass over the paths that can meet a blocked link or a full queue found so far.

        Return the numbers of the first hop's steps, by path and traits.
        """
        self._clear()
        places = holding_places(self._blockable, self._fillable)
        starts = {}
        for path, rows in self._period.touching(places).items():
            starts[path] = {
                traits: self._stored_steps(path, list(rows), None, traits)
                for traits in self._period.traits(path)
            }
        while self._unplanned_waits:  # The steps after a wait can have waits of their own.
            step, link, put = self._unplanned_waits.pop()
            self._plan_wait(step, link, put)
        # The next pass finds the results of these postponed legs in the cache.
        for group in sorted(self._deferred):
            self._evaluate_together(group, self._deferred[group])
        return starts

    def _links_with_waits(self) -> set[Link]:
        links = {step.link for step in self._steps if step.link and step.wait}
        return links | {backlog.link for backlog in self._earlier}

    def _proven_outages(self) -> dict[tuple[Link, int], int]:
        """Return until when each outage that can fill a queue is known to have lasted.

        The key is the link, and the position of a snapshot in which it cannot send. A backlog
        counts towards MAXDEPTH only up to that time (P65).
        """
        history = self._history
        links = self._links_with_waits()
        lasted_until = {}
        for qmgr, xmitq, position in sorted(self._fillable):
            for link in links:
                if (link.qmgr, link.xmitq) == (qmgr, xmitq) and history.state(link, position).wait:
                    # A crossing is MQ's record of a message beyond the channel, which disproves the
                    # outage.
                    end = history.proven_until(link, position, self._period.crossings)
                    lasted_until[link, position] = end
        return lasted_until

    def _first_outdated_put(self, starts: _Starts) -> int | None:
        """Return the earliest put before the period that has to be simulated after all, if any.

        Earlier messages are normally only counted. But if a capture shows a smaller depth than the
        messages that can be waiting, the oldest ones have to leave the queue (P68).
        """
        first_puts = []
        links = {backlog.link for backlog in self._earlier}
        for link, snapshot_id in product(links, self._period.captures):
            position = self._history.positions[snapshot_id]
            for depth in self._limiting_depths(link, position):
                on_queue = [backlog for backlog in self._earlier if depth.covers(backlog.link)]
                earlier_messages = sum(backlog.messages for backlog in on_queue)
                if earlier_messages + self._most_waiting(starts, depth, position) > depth.messages:
                    first_puts += [backlog.first_put for backlog in on_queue]
        return min(first_puts, default=None)

    def _most_waiting(self, starts: _Starts, depth: CapturedDepth, position: int) -> int:
        """Return an upper limit for the period's messages on a queue at a capture."""
        messages = 0
        for path, first_steps in starts.items():
            # Each subscriber's copy takes its own place on the queue. A wait has `position` in
            # `departs` if its message can still be waiting at that capture.
            copies = {
                (step.link, step.row.get(SUBSCRIPTION))
                for step in self._reachable(first_steps)
                if step.link and step.wait and position in step.wait.departs
            }
            places_per_message = sum(depth.covers(link) for link, _ in copies)
            messages += self._period.messages[path] * places_per_message
        return messages

    def _limiting_depths(self, link: Link, position: int) -> dict[CapturedDepth, int]:
        """Return {CURDEPTH: when it was displayed}, if that can limit a link's backlog (P68)."""
        history = self._history
        # `captures` has only the captures whose depths apply: those after the period's start. It is
        # empty in a what-if replay, in which other messages wait than really did.
        times = self._period.captures.get(history.names[position])
        depth = history.captured_depth(link, position)
        if times is None or depth is None:
            return {}
        # MAXDEPTH already limits the backlog on a full queue.
        if depth.messages >= history.capacity(link.qmgr, link.xmitq, position).limit:
            return {}
        # A status without a time of its own was taken when its snapshot starts.
        taken_at = times.status_time(link.qmgr, self._channel_name(link, position))
        return {depth: taken_at or history.times[position]}

    def _stored_steps(
        self, path: int, rows: list[Row], previous: Step | None, traits: Traits
    ) -> list[int]:
        """Add a path's steps after `previous`, or all if it is None, and return their numbers.

        Their rows are removed from `rows`, so that no other branch of a publication takes them.
        """
        arrival = ""
        default_via = Via.LOCAL
        if previous:
            channel = self._channel_name(previous.link, previous.position) if previous.link else ""
            # `local` has the rows of the subscribers that got a copy before the channel.
            arrival = _arrival_over(channel, after_copies=bool(previous.local))
            default_via = Via.CLUSTER if previous.row[c.CHANNEL] else Via.LOCAL
        numbers = []
        for stored in _rows_of_next_hop(rows, previous):
            rows.remove(stored)
            snapshot_id = stored[c.SNAPSHOT_ID]
            via = stored[c.VIA] or default_via.value
            row = stored | {c.VIA: via, ROUTED_UNDER: snapshot_id}
            put = _Put(row, self._history.positions[snapshot_id], arrival, traits)
            numbers.append(self._stored_step(put, path, rows))
        return numbers

    def _stored_step(self, put: _Put, path: int, rows: list[Row]) -> int:
        """Add a stored hop's step and those after it, from the unused `rows`. Return its number."""
        number = len(self._steps)
        step = self._add_step(put, self._period.endings.get(put.row[ENDING_ID], ()))
        stops_here = step.down or put.row[ENDS]
        if not stops_here:
            next_steps = self._stored_steps(path, rows, step, put.traits)
            choices = [Choice([next_step]) for next_step in next_steps]
            step.following = [*step.following, *choices]
        # The channel seems to work, but the next capture may show that it had failed by then (P60).
        if step.link and not step.down and self._precedes_backlog(step.link, put.position):
            self._note_unsent(step, step.link, path)
        # This comes last, because the steps that follow decide whether the message can block its
        # link.
        self._finish_step(step, put)
        return number

    def _precedes_backlog(self, link: Link, position: int) -> bool:
        capture = self._history.capture_of(position)
        return (link.qmgr, capture) in self._period.before_backlog

    def _channel_name(self, link: Link, position: int) -> str:
        """Return the channel that serves a link. Only a cluster channel's link names it."""
        return link.channel or self._history.state(link, position).channel

    def _note_unsent(self, step: Step, link: Link, path: int) -> None:
        """Mark a step and its path if the message may be in the next capture's backlog."""
        shown = self._note_brief_run(link, step.position)
        # Otherwise the next capture must be the first to show the link down, with its XQMSGSA.
        capture = shown.capture if shown else self._history.next_backlog(link, step.position)
        if capture is None or not (state := self._history.state(link, capture)).wait:
            return
        step.unsent = Unsent(capture, ending_row(state.wait))
        if not shown:
            # Which messages make up that backlog is decided later, from those of all paths that
            # use the link (P60).
            backlog = CapturedBacklog(state.backlog, set())
            self._unsent.setdefault((link, capture), backlog).paths.add(path)

    def _note_brief_run(self, link: Link, position: int) -> ShownBacklog | None:
        """Note and return the captured backlog that a link may keep despite sending just now."""
        if not self._precedes_backlog(link, position):
            return None
        shown = self._history.backlog_after_brief_run(link, position)
        if shown:
            self._brief_runs[link, position] = shown
        return shown

    def _choose(self, request: Request, origin: _Put, sender: str = "") -> list[Choice]:
        """Add a step for each route of a new put, and return one choice for each of its copies.

        For a reallocation, `origin` is the put that waits, and `sender` is blank.
        """
        # Equal puts in equal circumstances share their steps.
        circumstances = (origin.position, origin.arrival, origin.traits, origin.copy, sender)
        key = (request, origin.row[HOP], origin.row.get(c.XMITQ), circumstances)
        if key in self._choices:
            return self._choices[key]

        choices: list[Choice] = []
        self._choices[key] = choices
        routes = self._routes.find(request, origin.position)
        if routes is not None:  # Otherwise the next pass has its plan.
            choices.extend(self._new_choices(request, routes, origin, sender))
        return choices

    def _new_choices(
        self, request: Request, routes: PlannedRoutes, origin: _Put, sender: str
    ) -> Iterator[Choice]:
        # Messages with the same handle take the same route. It is None if each message chooses.
        handle, by_group = self._binding(request, routes.plan, origin, sender)
        # A record can bind the handle. Each route then needs a step that is marked as recorded.
        may_follow_record = handle is not None and self._semantics.follows_records
        cells = self._new_hop_cells(request, origin)
        recorded_cells = cells | {c.ROUTE_SOURCE: RouteSource.RECORDED.value}
        # Without a sender this is a reallocation, and the message leaves the queue where it waits.
        moved_from = None if sender else origin.row[c.XMITQ]

        def add_steps(outcomes: Sequence[Row], cells: Row, moved_from: str | None) -> list[int]:
            return [
                self._routed_step(origin._replace(row=outcome | cells), routes.plan, moved_from)
                for outcome in outcomes
            ]

        # A publication has several copies, and any other put has one. Each has a round robin, and
        # an outcome for each route.
        for rotation, outcomes in routes.copies:
            steps = add_steps(outcomes, cells, moved_from)
            recorded_steps = []
            if may_follow_record:  # Only a channel's put has a handle, so this is no reallocation.
                recorded_steps = add_steps(outcomes, recorded_cells, moved_from=None)
            rotation_number = self._rotations.setdefault(rotation, len(self._rotations))
            yield Choice(steps, rotation_number, handle, by_group, recorded_steps)

    def _binding(
        self, request: Request, plan: PutPlan, origin: _Put, sender: str
    ) -> tuple[Hashable, bool]:
        """Return the `handle` and `by_group` of a put's `Choice`.

        Only the put of a receiving channel can be bound, either by the channel's own handle or by
        the message's group. For any other put, the handle is None.
        """
        kind = plan.plan[c.KIND]
        defbind = plan.plan[c.BIND_DEFAULT]
        by_group = origin.traits.in_group and defbind == DefBind.GROUP and kind != PlanKind.TOPIC
        # A channel that keeps the queue open is bound as an application is, if it has DEFBIND(OPEN)
        # (P51).
        by_channel = self._semantics.keeps_channel_handles and binds_channel(request, kind, defbind)
        # `arrival` is blank if no channel brought the message, as for a subscriber's copy.
        is_put_of_channel = sender and origin.arrival
        if not (is_put_of_channel and (by_group or by_channel)):
            return None, by_group
        # Each channel instance has a handle of its own. This is False if only the group binds.
        channel_instance = by_channel and (sender, origin.inbound_channel)
        return (request, channel_instance), by_group

    def _new_hop_cells(self, request: Request, origin: _Put) -> Row:
        cells = {
            HOP: origin.row[HOP],
            AT_QMGR: request.qmgr,
            HAPPENS: True,
            CAME_BACK: False,
            ROUTED_UNDER: self._history.names[origin.position],
        }
        # A subscriber's copy is a new message, so its put does not count as a hop of the
        # publication.
        if origin.copy:
            cells[PART] = Part.COPIES.value
            cells[HAPPENS] = False
            cells[SUBSCRIPTION] = origin.copy.subscription
        return cells

    def _routed_step(self, put: _Put, plan: PutPlan, moved_from: str | None) -> int:
        """Add a new route's steps, and return the first's number. `moved_from` is an XMITQ."""
        # A message that changes only its channel is not put again, so its queue cannot refuse it.
        stays_on_queue = bool(moved_from) and moved_from == put.row[c.XMITQ]
        result, endings = self._evaluate(put, plan, put.position, is_queued=stays_on_queue)
        cells = {
            ENDS: self._end_of(put, result),
            DECIDING_RULE: result.deciding_rule,
            READER_STATE: result.reader_state,
        }
        put = put._replace(row=put.row | cells)

        number = len(self._steps)
        step = self._add_step(put, endings)
        if moved_from:  # Local subscribers have their copies already.
            step.local = ()
            step.local_puts = ()
        # `_add_step` has already given a publication's step the puts of its copies.
        step.following = [*step.following, *self._onward(put, put.position, result)]
        # This comes last, because the steps that follow decide whether the message can block its
        # link.
        self._finish_step(step, put)
        return number

    def _end_of(self, put: _Put, result: LegResult) -> str | None:
        """Return the value of a hop's column `ends`; None if its path continues."""
        if result.end:
            return result.end.value
        # MORE_HOPS means that the route continues, but is not followed beyond the hop limit.
        return "MORE_HOPS" if put.reaches(self._period.hop_limit) else None

    def _onward(self, put: _Put, position: int, result: LegResult) -> Sequence[Choice]:
        """Add the next put's steps, and return the choices; none if it is not followed."""
        # `to` is the next put. SETTLED means that the message has ended here, and `to` only shows
        # where its route would lead.
        if result.to is None or result.arrival == SETTLED or put.reaches(self._period.hop_limit):
            return ()
        next_hop = {HOP: put.row[HOP] + 1}
        origin = _Put(next_hop, position, result.arrival, put.traits, put.copy)
        # The request names no snapshot, because `origin.position` selects it.
        return self._choose(result.to.request(""), origin, sender=put.row[AT_QMGR])

    def _evaluate(
        self, put: _Put, plan: PutPlan, position: int, *, is_queued: bool = False
    ) -> _Evaluation:
        """Return how a put's route ends or continues under the snapshot at a position.

        `is_queued` means that the message is on its transmission queue already. An evaluation that
        is deferred gives an empty result, and the next pass gets the real one.
        """
        # The leg names no snapshot, so it can be evaluated under any.
        leg = Leg(
            snapshot_id="",
            plan_id=plan.plan[c.PLAN_ID],
            at_qmgr=put.row[AT_QMGR],
            bind=put.bind,
            in_group=put.traits.in_group,
            persistence=put.traits.persistence,
            arrival=put.arrival,
            msg_length=put.traits.length,
            **pick(put.row, _ROUTE),
        )
        is_last = put.reaches(self._period.hop_limit)
        # These are the channel statuses that the result can depend on. For a publication or a last
        # hop, that is ANY_STATUS, which stands for all of them.
        subjects = status_subjects(leg, plan, looks_ahead=is_last)
        # Snapshots that agree on these channels' statuses share one evaluation.
        snapshot_id = self._history.paths_of.stand_in(self._history.names[position], subjects)
        was_chosen_earlier = position != put.position
        group = _LegGroup(snapshot_id, is_last, is_queued, was_chosen_earlier)

        if (group, leg) not in self._evaluations:
            if was_chosen_earlier:  # A blank status is looked up in the snapshot.
                plan = PutPlan(plan.plan, [row | {c.STATUS: ""} for row in plan.candidates], ())
            if ANY_STATUS in subjects:  # These need queries, so they wait for the end of the pass.
                self._deferred[group][leg] = plan
                return _Evaluation(LegResult(()), [])
            self._evaluate_together(group, {leg: plan})

        evaluation = self._evaluations[group, leg]
        return evaluation.of_copy(put.copy) if put.copy else evaluation

    def _evaluate_together(self, group: _LegGroup, legs: Mapping[Leg, PutPlan]) -> None:
        plans = {leg.plan_id: plan for leg, plan in legs.items()}
        # With `expects=False`, the engine stops at the next put, and estimates no later hops. Those
        # get steps of their own.
        results = evaluate_legs(
            self._history.paths_of(group.snapshot_id),
            list(legs),
            plans,
            is_last=group.is_last,
            expects=False,
            is_queued=group.is_queued,
        )
        for leg, result in zip(legs, results, strict=True):
            endings = ending_rows(result.endings)
            self._evaluations[group, leg] = _Evaluation(result, endings)

    def _add_step(self, put: _Put, endings: Sequence[Row]) -> Step:
        """Add one step, and note whether it is refused, waits or blocks a channel."""
        step = Step(put.row, put.position, endings)
        self._steps.append(step)
        _note_failed_put(step, put)
        if put.row[c.XMITQ] and not step.is_refused:
            dest = put.row[c.DEST_QMGR]
            # A sender channel can lead to a gateway, and not to the addressee.
            if not put.row[c.CHANNEL]:
                network = self._history.network(put.position)
                dest = network.other_end(put.row[AT_QMGR], put.row[c.XMITQ], dest) or ""
            step.link = self._history.link(put.row, dest, put.position)

        # Set `down`, the ending of a message that waits for its channel. In a publication, only
        # some copies may wait.
        # The put may itself be a subscriber's copy, whose own subscription does not count.
        own_subscription = put.row.get(SUBSCRIPTION)
        is_publication = any(row[SUBSCRIPTION] not in (None, own_subscription) for row in endings)
        routes = is_publication and self._routes.find(request_of(put.row), put.position)
        if routes:
            self._divide_copies(step, put, routes.plan)
        elif step.link:
            step.down = _first(endings, Disposition.WAITING)

        # A channel that runs can still be blocked by this message.
        if step.link and not step.down:
            step.blocks = _first(
                step.endings, Disposition.BLOCKING, self._channel_name(step.link, put.position)
            )
        return step

    def _divide_copies(self, step: Step, put: _Put, plan: PutPlan) -> None:
        """Separate a publication's copies that cross the step's channel from the local ones.

        Only the copies that cross wait with the step. Any other copy that can wait for a channel
        gets steps of its own (P66).
        """
        if not step.link:  # Without a channel, the step consists of the local copies.
            _take_copies(step, self._route_local_copies(put, plan, step.endings))
            return

        # Evaluated as already queued, the route has only the copies beyond the channel.
        remote = self._evaluate(put, plan, put.position, is_queued=True)
        local_endings = _copies_except(step.endings, remote.endings)
        if self._history.state(step.link, put.position).wait:  # All of them wait with the step.
            step.endings = remote.endings
            step.down = _first(remote.endings, Disposition.WAITING)
        else:  # Their puts to the subscribers' queues (`unrouted`) can still wait further on.
            _take_copies(step, self._route_copies(put, remote.result.unrouted, remote.endings))

        # The local copies get a row of their own, because they are made even while the publication
        # waits.
        if local_endings:
            local = self._route_local_copies(put, plan, local_endings)
            cells = {PART: Part.COPIES.value, HAPPENS: False}
            step.local = [with_endings(put.row, local.settled) | cells]
            step.local_puts = local.puts

    def _route_local_copies(
        self, put: _Put, plan: PutPlan, endings: Sequence[Row]
    ) -> _RoutedCopies:
        """Add steps for the copies on the put's queue manager that can wait for a remote queue."""
        local_transfers = []
        if _first(endings, Disposition.WAITING):
            transfers = self._evaluate(put, plan, put.position).result.unrouted
            # A transfer with a `crossing` is the publication's own trip over a channel.
            local_transfers = [transfer for transfer in transfers if not transfer.crossing]
        return self._route_copies(put, local_transfers, endings)

    def _route_copies(
        self, put: _Put, transfers: Sequence[Transfer], endings: Sequence[Row]
    ) -> _RoutedCopies:
        """Add separate steps for each subscriber's copy that can wait for a channel (P66)."""
        replaced_endings: list[Row] = []
        choices: list[Choice] = []
        for transfer in transfers:
            subscription = transfer.subscription.sub_name if transfer.subscription else None
            copy_endings = [
                row for row in endings if not is_doubt(row) and row[SUBSCRIPTION] == subscription
            ]
            if transfer.to and _first(copy_endings, Disposition.WAITING):
                # COPIES is the expected number of copies with an ending, per publication.
                share = min(round(sum(row[COPIES] for row in copy_endings), 9), 1.0)
                copy = _Copy(subscription, share, transfer.fallback)
                request = transfer.to.request("")
                choices += self._choose(request, put.of_copy(copy), sender=transfer.to.qmgr)
                replaced_endings += copy_endings
        settled = [ending for ending in endings if ending not in replaced_endings]
        return _RoutedCopies(settled, replaced_endings, choices)

    def _finish_step(self, step: Step, put: _Put) -> None:
        """Set a step's `overflow`. If it can wait, plan its exits at the end of the pass."""
        link = step.link
        if link is None:
            return
        if (link.qmgr, link.xmitq, step.position) in self._fillable:
            ending = self._ending_if_full(put, link)
            capacity = self._history.capacity(link.qmgr, link.xmitq, step.position)
            step.overflow = Overflow(capacity, ending_row(ending))
        self._note_block(step, link)
        # The message can wait if its channel is down, if the next capture shows a backlog that it
        # may be in (`unsent`), or if a message can block the channel.
        if step.down or step.unsent or (link, step.position) in self._blockable:
            self._unplanned_waits.append((step, link, put))

    def _ending_if_full(self, put: _Put, link: Link) -> Ending:
        network = self._history.network(put.position)
        qmgr = put.row[AT_QMGR]
        ending = at_root(network, overflow_ending(network, qmgr, link.xmitq))
        # Only an application gets the refusal. For a channel's put or a subscriber's copy, MQ falls
        # back on something else, such as the dead-letter queue.
        if put.inbound_channel or put.row[c.VIA] == Via.CLUSTER:
            fallback = channel_fallback(network, qmgr, put.inbound_channel, put.traits.length or 0)
            ending = fallback.applied_to(ending)
        elif put.copy:
            ending = put.copy.fallback.applied_to(ending)
        # A fast channel discards a nonpersistent message that would otherwise block it.
        if put.traits.persistence == Persistence.NO:
            ending = as_nonpersistent(network, ending)
        return ending

    def _note_block(self, step: Step, link: Link) -> None:
        """If a step's message can block its channel, note in which snapshots the block can last.

        Other messages for that link may then have to wait behind it, so their waits get planned.
        """
        history = self._history
        next_steps = [self._steps[number] for choice in step.following for number in choice.steps]
        # The message blocks the link if its channel cannot carry it, or cannot put it at the other
        # end: always, or while a queue is full.
        if not step.blocks and not any(
            later.blocks_inbound
            or (later.overflow and later.overflow.ending[DISPOSITION] == Disposition.BLOCKING)
            for later in next_steps
        ):
            return

        # The message is tried again under the next snapshot whose statuses show that the channel
        # can send (P64). Without one, the block lasts to the end.
        attempt = history.next_sending(link, step.position, (c.QMGR, link.dest), was_down=True)
        self._blockable.update(product([link], range(step.position, attempt or len(history.names))))

    @cached_method
    def _describe_outage(self, link: Link, position: int) -> tuple[Row, int | None]:
        """Return an outage's cells of `held_paths`, and the position of its end, or None."""
        history = self._history
        state = history.state(link, position)
        cells: Row = {
            WAIT_CHANNEL: state.channel,
            NEXT_QMGR: link.dest,
            CHANNEL_STATE: state.effective_status,
        }
        # The channel can send, so only a message that blocks it causes a wait. That has no outage
        # times.
        if not state.wait:
            return cells, None
        end = history.outage(link, position, was_down=state.effective_status in DOWN).end
        cells[DOWN_SINCE] = self._down_since(link, position)
        cells[DOWN_UNTIL] = None if end is None else history.times[end]
        return cells, end

    def _down_since(self, link: Link, position: int) -> int:
        # An earlier backlog knows the start, so a long outage's snapshots are not read each day.
        known_starts: list[int] = [
            backlog.ending[DOWN_SINCE]
            for backlog in self._earlier
            if backlog.link == link and backlog.ending[DOWN_SINCE]
        ]
        earliest = self._period.first if known_starts else 0
        first_down = self._history.first_down(link, position, earliest)
        # If the link has been down since the period began, this is the earlier backlog's outage.
        if known_starts and first_down <= self._period.first:
            return max(known_starts)
        return self._history.times[first_down]

    def _plan_wait(self, step: Step, link: Link, put: _Put) -> None:
        request = request_of(put.row)
        # If only the next capture shows the backlog, that capture describes the outage.
        start = step.unsent.capture if step.unsent else step.position
        outage, end = self._describe_outage(link, start)
        cells = dict(outage)  # Each wait adds its own cells.
        step.wait = Wait(cells)
        step.down_to_the_end = bool(step.down) and end is None

        # Whether the message can ever be reallocated depends on the plan at its put. Why it took no
        # other route depends on the plan at the start of its wait. A plan is None until a later
        # pass has it.
        routes_at_put = self._routes.find(request, put.position)
        why_not_eligible = self._why_not_eligible(put, link, routes_at_put)
        cells[STAY_REASON] = why_not_eligible or self._history.state(link, start).stay_reason.value
        routes_at_start = self._routes.find(request, start)
        if routes_at_start:
            cells[NO_OTHER_ROUTE] = why_no_other_route(
                routes_at_start,
                link,
                self._semantics.algorithm,
                stay_reason=why_not_eligible,
                is_bound=bool(put.row[c.BOUND]),
            )

        # The first snapshot to try is that capture, or else the one after the put's.
        after = max(step.position, start - 1)
        self._plan_exits(step, step.wait, link, put, after, can_move=not why_not_eligible)

    def _why_not_eligible(self, put: _Put, link: Link, routes: PlannedRoutes | None) -> str:
        """Return why a waiting message can never be reallocated; blank if it can."""
        if not link.channel:
            return StayReason.NOT_CLUSTER_CHANNEL.value
        # The plan is not made yet. The next pass has it, and asks again.
        if not routes:
            return ""
        # BOUND means that an earlier message fixed the route. Outside a group, only a handle that
        # is bound on open does that.
        is_bound_by_handle = put.row[c.BOUND] and not put.traits.in_group
        reason = ineligible_reason(
            routes.plan,
            Bind.ON_OPEN.value if is_bound_by_handle else put.bind,
            self._semantics,
            logical_order=put.traits.logical_order,
            is_forwarded=put.row[HOP] > 1,
            is_copy=routes.is_copy,
        )
        return str(reason or "")

    def _plan_exits(
        self, step: Step, wait: Wait, link: Link, put: _Put, after: int, *, can_move: bool
    ) -> None:
        """Add to a wait the ways in which its message can leave the transmission queue.

        Under each snapshot after the position `after`, the message can be sent (P61), be
        reallocated (P62), or be ruled out by a captured depth (P68), until it certainly leaves.
        """
        history = self._history
        request = request_of(put.row)
        routes = self._routes.find(request, put.position)
        # If a status showed the channel down, only a status can show that it sends again.
        was_down = wait.cells[CHANNEL_STATE] in DOWN
        for position in history.later(link, after, (c.QMGR, link.dest)):
            has_left = False
            if history.can_send(link, position, was_down=was_down):
                # The put's own plan is not made yet, so the next pass plans this wait again.
                if not routes:
                    # This only requests the plan under that snapshot, to have both made at once.
                    self._routes.find(request, position)
                    return
                has_left = self._plan_send(wait, link, put, routes.plan, position)
            elif can_move and moves_away(history, self._routes, link, request, position):
                has_left = self._plan_move(wait, link, put, position)
            if has_left:
                wait.latest_end = position
                return

            # The message may still be here, so a capture's CURDEPTH can show that it has left after
            # all.
            depths = self._limiting_depths(link, position)
            if routes and depths:
                self._depths[position] |= depths
                wait.departs[position] = self._departed_step(step, put, routes.plan, link, position)

    def _plan_send(self, wait: Wait, link: Link, put: _Put, plan: PutPlan, position: int) -> bool:
        """Let a waiting message be sent under a snapshot; return whether it certainly leaves."""
        number = self._resumed_step(put, plan, link, position)
        wait.sends[position] = number
        if self._note_brief_run(link, position):
            return False
        # It can stay if some message blocks the channel. A step is forced if a status shows the
        # channel RUNNING, which rules that out.
        can_be_blocked = (link, position) in self._blockable
        return self._steps[number].is_forced or not can_be_blocked

    def _plan_move(self, wait: Wait, link: Link, put: _Put, position: int) -> bool:
        """Reallocate a waiting message under a snapshot; return whether it certainly leaves."""
        # Only a put with a single copy can be reallocated, so there is just one choice.
        choice = self._choose(request_of(put.row), put._replace(position=position))[0]
        in_doubt = self._history.state(link, position).in_doubt
        wait.moves[position] = Move(choice, in_doubt)
        # It may stay if it is in an in-doubt batch, or if any new route refuses it.
        # Within one queue it needs no room, and only a queue that can fill has an `overflow`.
        return not in_doubt and all(
            not step.is_refused and (not step.overflow or step.row[c.XMITQ] == link.xmitq)
            for step in map(self._steps.__getitem__, choice.steps)
        )

    def _departed_step(
        self, waiting: Step, put: _Put, plan: PutPlan, link: Link, position: int
    ) -> int:
        """Add the step of a message that a captured depth shows to have left its queue (P68)."""
        number = len(self._steps)
        # The step is forced, which means that its message cannot stay to block the channel.
        step = Step(put.row, position, [], is_forced=True)
        self._steps.append(step)
        result = self._evaluate(put, plan, position, is_queued=True).result
        channel = self._channel_name(link, position)
        if waiting.blocks:  # The other end would refuse it, so it cannot have arrived.
            step.endings = [waiting.blocks]
        elif result.to and not result.end and not put.reaches(self._period.hop_limit):
            # The route continues, so the message is taken to have crossed the channel.
            arrival = _arrival_over(channel, after_copies=bool(waiting.local))
            step.following = self._onward(put, position, result._replace(arrival=arrival))
        else:  # No later hop shows where it went.
            text = f"the depth of {link.xmitq} on {link.qmgr} shows that the messages have left it"
            remedy = f"load the channel events of {link.qmgr}"
            ending = unknown_ending(link.qmgr, "NOT_FOLLOWED", link.xmitq, text, remedy)
            step.endings = ending_alike(put.row, waiting, ending_row(ending))[ENDINGS]
        return number

    def _resumed_step(self, put: _Put, plan: PutPlan, link: Link, position: int) -> int:
        result, endings = self._evaluate(put, plan, position, is_queued=True)
        # `unrouted` are the puts of a publication's copies beyond the channel. Those that can wait
        # again get steps of their own, and the others are `settled`.
        copies = self._route_copies(put._replace(position=position), result.unrouted, endings)
        row = put.row | {ENDS: self._end_of(put, result)}

        number = len(self._steps)
        step = Step(row, position, copies.settled, copies=copies.expected)
        self._steps.append(step)
        step.following = [*copies.puts, *self._onward(put, position, result)]
        step.blocks = _first(
            copies.settled, Disposition.BLOCKING, self._channel_name(link, position)
        )
        # If a status shows the channel RUNNING, its whole backlog is sent, and no message blocks it
        # (P64).
        step.is_forced = self._history.shows_running(link, position)
        if not step.is_forced:
            self._note_block(step, link)
        return number

    def _find_fillable(self, starts: _Starts) -> None:
        """Add to `_fillable` each queue and snapshot in which a backlog could reach MAXDEPTH."""
        if not self._has_limited_queue():
            return
        # These are upper limits: every message of a path counts wherever any of them can wait.
        depths: Counter[tuple[str, str, int]] = Counter()
        for backlog in self._earlier:
            link = backlog.link
            for position in range(self._period.first, len(self._history.names)):
                depths[link.qmgr, link.xmitq, position] += backlog.messages
        for path, first_steps in starts.items():
            for link, position, _subscription in self._possible_waits(first_steps):
                depths[link.qmgr, link.xmitq, position] += self._period.messages[path]
        # Only a few snapshots are cached at a time. In this order, none has to be opened twice.
        for place in sorted(depths, key=lambda place: place[-1]):
            capacity = self._history.capacity(*place)
            if depths[place] + capacity.depth >= capacity.limit:
                self._fillable.add(place)

    def _has_limited_queue(self) -> bool:
        history = self._history
        links = self._links_with_waits()
        # A head is a snapshot that changes more than channel statuses, so only heads can differ in
        # MAXDEPTH.
        heads = set(map(history.head_of, range(self._period.first, len(history.names))))
        return any(
            history.capacity(link.qmgr, link.xmitq, head).limit != math.inf
            for head in sorted(heads)
            for link in links
        )

    def _possible_waits(
        self, first_steps: Mapping[Traits, Sequence[int]]
    ) -> set[tuple[Link, int, str | None]]:
        """Return each (link, position, subscription); the last is None for the message itself."""
        waits = set()
        for step in self._reachable(first_steps):
            if step.link and step.wait:
                # `latest_end` is the position by which the message has certainly left, or None if
                # it may stay.
                end = step.wait.latest_end or len(self._history.names)
                for position in range(step.position, end):
                    waits.add((step.link, position, step.row.get(SUBSCRIPTION)))
        return waits

    def _reachable(self, first_steps: Mapping[Traits, Sequence[int]]) -> Iterator[Step]:
        unvisited = list(chain.from_iterable(first_steps.values()))
        seen = set(unvisited)
        while unvisited:
            step = self._steps[unvisited.pop()]
            yield step
            new = _next_steps(step) - seen
            unvisited += new
            seen |= new


def holding_places(
    blockable: set[tuple[Link, int]], fillable: set[tuple[str, str, int]]
) -> set[tuple[str, str, int]]:
    """Return where a block or a full queue can stop a message: (queue manager, name, position).

    The name is the one that rows of `hops` have. That is the channel for a blocked cluster channel,
    and the transmission queue in every other case.
    """
    blocked = {(link.qmgr, link.channel or link.xmitq, position) for link, position in blockable}
    return blocked | fillable


def _next_steps(step: Step) -> set[int]:
    # `local_puts` are those of the copies for subscribers on this queue manager.
    choices = [*step.following, *step.local_puts]
    numbers: set[int] = set()
    if step.wait:
        # A waiting message is reallocated (`moves`), sent, or ruled out by a captured depth
        # (`departs`).
        choices += [move.choice for move in step.wait.moves.values()]
        numbers.update(step.wait.sends.values(), step.wait.departs.values())
    for choice in choices:
        numbers.update(choice.steps)
    return numbers


def _rows_of_next_hop(rows: Sequence[Row], previous: Step | None) -> list[Row]:
    hop = previous.row[HOP] + 1 if previous else 1
    # HAPPENS is false for a row that only shows where the route leads after the message has
    # stopped.
    next_rows = [row for row in rows if row[HOP] == hop and row[HAPPENS]]
    if previous and previous.row[c.CHANNEL]:
        # After a cluster channel, the next hop is the one on that channel's destination.
        return rows_on(previous.row[c.DEST_QMGR], next_rows)
    return next_rows


def _note_failed_put(step: Step, put: _Put) -> None:
    # Only an ending on this queue manager can come from the put itself.
    endings_here = [
        ending
        for ending in step.endings
        if not is_doubt(ending) and ending["final_qmgr"] == put.row[AT_QMGR]
    ]
    subscription = put.row.get(SUBSCRIPTION)  # None, unless this puts a subscriber's copy.
    # A message that is too big for its channel is queued first.
    step.is_refused = any(
        ending["final_reason"] not in (0, Reason.MSG_TOO_BIG_FOR_CHANNEL)
        and ending[SUBSCRIPTION] == subscription
        for ending in endings_here
    )
    # A channel that can neither put nor dead-letter the message is blocked by it.
    if put.inbound_channel:
        step.blocks_inbound = _first(endings_here, Disposition.BLOCKING, put.inbound_channel)


def _first(endings: Sequence[Row], how: Disposition, channel: str | None = None) -> Row | None:
    for ending in endings:
        is_on_channel = channel is None or ending[c.CHANNEL] == channel
        if not is_doubt(ending) and ending[DISPOSITION] == how and is_on_channel:
            return ending
    return None


def _arrival_over(channel: str, *, after_copies: bool) -> str:
    """Return `Leg.arrival`. `after_copies` means that an earlier subscriber already got a copy."""
    sent, copied = arrivals_over([channel])
    return copied if after_copies else sent


def _ending_of_copy(ending: Row, copy: _Copy) -> Row:
    if is_doubt(ending):
        return ending
    # COPIES is the expected number per put. The copy itself is made for only a share of the
    # publications.
    subscription = ending[SUBSCRIPTION] or copy.subscription
    return ending | {SUBSCRIPTION: subscription, COPIES: ending[COPIES] * copy.share}


def _copies_except(endings: Sequence[Row], excluded: Sequence[Row]) -> list[Row]:
    """Leave out doubts, and the copies that end like one of `excluded`."""
    identity = itemgetter(SUBSCRIPTION, "final_qmgr", "final_queue", DISPOSITION)
    identities = set(map(identity, excluded))
    return [
        ending for ending in endings if not is_doubt(ending) and identity(ending) not in identities
    ]


def _take_copies(step: Step, copies: _RoutedCopies) -> None:
    step.endings = copies.settled
    step.copies = copies.expected
    step.following = copies.puts
