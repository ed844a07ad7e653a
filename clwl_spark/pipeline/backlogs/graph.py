"""Plan every step that a period's held messages can take, from their paths and counts.

The size of the result depends on the estate and its outages, and not on the number of messages.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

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
from clwl_spark.paths.channels import Link
from clwl_spark.paths.model import MAX_HOPS, Ending, unknown_ending
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.paths.queues import Fallback, as_nonpersistent, channel_fallback, overflow_ending
from clwl_spark.paths.root_causes import at_root
from clwl_spark.paths.steps import Transfer
from clwl_spark.pipeline.backlogs.channels import DOWN, CapturedDepth, ChannelHistory
from clwl_spark.pipeline.backlogs.model import (
    Backlog,
    Choice,
    ReleasePlan,
    Rotation,
    Step,
    Traits,
    Wait,
)
from clwl_spark.pipeline.backlogs.other_routes import why_no_other_route
from clwl_spark.pipeline.backlogs.period import PeriodPaths, request_of
from clwl_spark.pipeline.backlogs.routes import RouteCatalog, ineligible_reason, moves_away
from clwl_spark.pipeline.backlogs.rows import ENDINGS, ending_alike, with_endings
from clwl_spark.routing.links.hops import ending_rows, status_subjects
from clwl_spark.routing.links.legs import (
    SETTLED,
    Leg,
    LegEnding,
    LegResult,
    arrivals_over,
    evaluate_legs,
)
from clwl_spark.routing.plans.snapshot_paths import ANY_STATUS
from clwl_spark.rows import Row
from clwl_spark.tables import backlogs as b
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j

_ROUTE: Final = Leg._fields[3:11]
_DESCRIBED: Final = (j.SUBSCRIPTION, "final_qmgr", "final_queue", j.DISPOSITION)
_LegGroup = tuple[str, bool, bool, bool]
"""A snapshot, and whether legs are on the last hop, are queued, and were chosen earlier."""


class _Copy(NamedTuple):
    """A subscriber's copy, and what becomes of it if its first put fails."""

    subscription: str | None
    share: float
    fallback: Fallback


class _Put(NamedTuple):
    """A step's put: its row of `hops`, the snapshot of its choice, and `Leg.arrival`."""

    row: Row
    position: int
    arrival: str
    traits: Traits
    copy: _Copy | None = None

    @property
    def bind(self) -> str:
        return Bind.AS_Q_DEF.value if self.arrival else self.traits.bind

    def reaches(self, hop_limit: int) -> bool:
        """Return whether the hop limit ends its path. As in `hops`, copies have their own."""
        return bool(self.row[j.HOP] >= hop_limit + (MAX_HOPS if self.copy else 0))


class StepPlanner:
    """Builds the steps again and again, until it finds no new plan, block or full queue."""

    def __init__(
        self,
        history: ChannelHistory,
        routes: RouteCatalog,
        period: PeriodPaths,
        earlier: Sequence[Backlog],
    ) -> None:
        self._history, self._routes, self._period, self._earlier = history, routes, period, earlier
        self._semantics = routes.plans.rule_set.semantics
        self._results: dict[Hashable, tuple[LegResult, list[Row]]] = {}
        self._outages: dict[tuple[Link, int], tuple[Row, int | None]] = {}
        self._blockable: set[tuple[Link, int]] = set()
        self._fillable: set[tuple[str, str, int]] = set()
        for x in (x for x in earlier if x.ending[j.DISPOSITION] == Disposition.BLOCKING):
            self._blockable.update((x.link, y) for y in range(period.first, len(history.names)))
        self._clear()

    def _clear(self) -> None:
        self._steps: list[Step] = []
        self._choices: dict[Hashable, list[Choice]] = {}
        self._deferred: dict[_LegGroup, dict[Leg, PutPlan]] = defaultdict(dict)
        self._rotations: dict[Rotation, int] = {}
        self._unplanned_waits: list[tuple[Step, Link, _Put]] = []
        self._unsent: dict[tuple[Link, int], tuple[int, set[int]]] = {}
        self._depths: dict[int, dict[CapturedDepth, int]] = defaultdict(dict)

    def plan(self) -> ReleasePlan:
        history, period = self._history, self._period
        while True:
            known = len(self._blockable), len(self._fillable)
            self._clear()
            queues = holding_places(self._blockable, self._fillable)
            starts = {
                path: {x: self._stored_steps(path, [*rows], None, x) for x in period.traits(path)}
                for path, rows in period.touching(queues).items()
            }
            while self._unplanned_waits:
                self._plan_wait(*self._unplanned_waits.pop())
            for group in sorted(self._deferred):
                self._evaluate_together(group, self._deferred[group])
            if self._routes.plan_missing(period.plan_ids) or self._deferred:
                continue
            self._find_fillable(starts)
            if known == (
                len(self._blockable),
                len(self._fillable),
            ):
                break
        links = {x.link for x in self._steps if x.link and x.wait} | {x.link for x in self._earlier}
        lasted_until = {
            (x, at): history.proven_until(x, at, period.crossings)
            for qmgr, xmitq, at in sorted(self._fillable)
            for x in links
            if x[:2] == (qmgr, xmitq) and history.state(x, at).wait
        }
        captures = [*map(history.capture_of, range(len(history.times)))]
        restart_at = self._first_outdated_put(starts)
        return ReleasePlan(
            self._steps,
            [*self._rotations],
            history.times,
            captures,
            starts,
            period.limits,
            self._unsent,
            self._earlier,
            lasted_until,
            dict(self._depths),
            restart_at,
        )

    def _first_outdated_put(
        self, starts: Mapping[int, Mapping[Traits, Sequence[int]]]
    ) -> int | None:
        """Return the first earlier put that a captured depth may have no room for."""
        first_puts = []
        for link in {backlog.link for backlog in self._earlier}:
            for name in self._period.captures:
                position = self._history.positions[name]
                for depth in self._limiting_depths(link, position):
                    earlier = [backlog for backlog in self._earlier if depth.covers(backlog.link)]
                    messages = sum(backlog.messages for backlog in earlier)
                    if messages + self._most_waiting(starts, depth, position) > depth.messages:
                        first_puts += [backlog.first_put for backlog in earlier]
        return min(first_puts, default=None)

    def _most_waiting(
        self,
        starts: Mapping[int, Mapping[Traits, Sequence[int]]],
        depth: CapturedDepth,
        position: int,
    ) -> int:
        """Count the period's messages and copies that a captured depth can include."""
        messages = 0
        for path, by_traits in starts.items():
            first_steps = [number for numbers in by_traits.values() for number in numbers]
            places = {
                (step.link, step.row.get(j.SUBSCRIPTION))
                for step in self._reachable(first_steps)
                if step.link and step.wait and position in step.wait.departs
            }
            messages += self._period.messages[path] * sum(depth.covers(link) for link, _ in places)
        return messages

    def _limiting_depths(self, link: Link, position: int) -> dict[CapturedDepth, int]:
        """Map the depth that can limit a link's backlog, if any, to when it was taken."""
        history = self._history
        times = self._period.captures.get(history.names[position])
        depth = history.captured_depth(link, position)
        if times is None or depth is None:
            return {}
        # MAXDEPTH already limits the backlog on a full queue.
        if depth.messages >= history.capacity(link.qmgr, link.xmitq, position).limit:
            return {}
        taken_at = times.status_time(link.qmgr, self._channel_name(link, position))
        return {depth: taken_at or history.times[position]}

    def _stored_steps(
        self, path: int, rows: list[Row], before: Step | None, traits: Traits
    ) -> list[int]:
        """Add the steps of a stored path that follow one, and remove them from `rows`."""
        hop, arrival, numbers = before.row[j.HOP] + 1 if before else 1, "", []
        own = [x for x in rows if x[j.HOP] == hop and x[j.HAPPENS]]
        if before:
            own = [
                x
                for x in own
                if not before.row[c.CHANNEL] or x[j.AT_QMGR] == before.row[c.DEST_QMGR]
            ]
            channel = self._channel_name(before.link, before.position) if before.link else ""
            arrival = arrivals_over([channel])[bool(before.local)]
        for stored in own:
            rows.remove(stored)
            via = (
                Via.CLUSTER if before and before.row[c.CHANNEL] else Via.LOCAL
            )  # Format 6 has none.
            row = stored | {
                c.VIA: stored[c.VIA] or via.value,
                b.ROUTED_UNDER: stored[c.SNAPSHOT_ID],
            }
            put = _Put(row, self._history.positions[row[c.SNAPSHOT_ID]], arrival, traits)
            numbers.append(len(self._steps))
            step = self._add_step(put, self._period.endings.get(row[j.ENDING_ID], ()))
            if not (step.down or row[j.ENDS]):
                later = self._stored_steps(path, rows, step, traits)
                step.following = [*step.following, *(Choice([x]) for x in later)]
            if (
                step.link
                and not step.down
                and (step.link.qmgr, self._history.capture_of(put.position))
                in self._period.before_backlog
            ):
                self._note_unsent(step, step.link, path)
            self._finish_step(step, put)
        return numbers

    def _channel_name(self, link: Link, position: int) -> str:
        return link.channel or self._history.state(link, position).channel

    def _note_unsent(self, step: Step, link: Link, path: int) -> None:
        capture = self._history.next_backlog(link, step.position)
        if capture is not None and (state := self._history.state(link, capture)).wait:
            step.unsent = capture, _ending_row(state.wait)
            self._unsent.setdefault((link, capture), (state.backlog, set()))[1].add(path)

    def _choose(self, request: Request, origin: _Put, sender: str = "") -> list[Choice]:
        """Add the steps of a new choice. Without a `sender`, it is a reallocation."""
        hop, (_, position, arrival, traits, copy) = origin.row[j.HOP], origin
        if (key := (request, hop, *origin[1:], sender, origin.row.get(c.XMITQ))) in self._choices:
            return self._choices[key]
        choices = self._choices[key] = []
        if (found := self._routes.find(request, position)) is None:
            return choices
        kind, default = (found.plan.plan[x] for x in (c.KIND, c.BIND_DEFAULT))
        by_group = traits.in_group and default == DefBind.GROUP and kind != PlanKind.TOPIC
        by_channel = self._semantics.keeps_channel_handles and binds_channel(request, kind, default)
        handle = (
            (request, by_channel and (sender, arrival[1:]))
            if sender and arrival and (by_group or by_channel)
            else None
        )
        cells = {j.HOP: hop, j.AT_QMGR: request.qmgr, j.HAPPENS: True, j.CAME_BACK: False}
        cells[b.ROUTED_UNDER] = self._history.names[position]
        if copy:
            cells |= {
                b.PART: b.Part.COPIES.value,
                j.HAPPENS: False,
                j.SUBSCRIPTION: copy.subscription,
            }
        for rotation, outcomes in found.copies:
            puts = (origin._replace(row=x | cells) for x in outcomes)
            steps = [
                self._routed_step(x, found.plan, moved_from=None if sender else origin.row[c.XMITQ])
                for x in puts
            ]
            marked = cells | {c.ROUTE_SOURCE: RouteSource.RECORDED.value}
            recorded = [
                self._routed_step(origin._replace(row=x | marked), found.plan, None)
                for x in (outcomes if handle and self._semantics.follows_records else ())
            ]
            choices.append(
                Choice(
                    steps,
                    self._rotations.setdefault(rotation, len(self._rotations)),
                    handle,
                    by_group,
                    recorded,
                )
            )
        return choices

    def _routed_step(self, put: _Put, plan: PutPlan, moved_from: str | None) -> int:
        is_queued = bool(moved_from) and moved_from == put.row[c.XMITQ]
        result, endings = self._evaluate(put, plan, put.position, is_queued=is_queued)
        put, number = put._replace(row=put.row | self._result_cells(put, result)), len(self._steps)
        step = self._add_step(put, endings)
        if moved_from:  # Local subscribers have their copies already.
            step.local = step.local_puts = ()
        step.following = [*step.following, *self._onward(put, put.position, result)]
        self._finish_step(step, put)
        return number

    def _is_last(self, put: _Put) -> bool:
        return put.reaches(self._period.hop_limit)

    def _result_cells(self, put: _Put, result: LegResult) -> Row:
        cut_off = "MORE_HOPS" if self._is_last(put) else None
        return {
            j.ENDS: result.end.value if result.end else cut_off,
            j.DECIDING_RULE: result.deciding_rule,
            j.READER_STATE: result.reader_state,
        }

    def _onward(self, put: _Put, position: int, result: LegResult) -> Sequence[Choice]:
        hop = put.row[j.HOP]
        if result.to is None or result.arrival == SETTLED or self._is_last(put):
            return ()
        origin = _Put({j.HOP: hop + 1}, position, result.arrival, put.traits, put.copy)
        return self._choose(result.to.request(""), origin, put.row[j.AT_QMGR])

    def _evaluate(
        self, put: _Put, plan: PutPlan, position: int, *, is_queued: bool = False
    ) -> tuple[LegResult, list[Row]]:
        """Return how a put's route ends or continues under any snapshot, with its endings."""
        row, traits, paths_of = put.row, put.traits, self._history.paths_of
        options = (put.bind, traits.in_group, traits.persistence, put.arrival, traits.length)
        leg = Leg._make(
            ("", plan.plan[c.PLAN_ID], row[j.AT_QMGR], *(row[x] for x in _ROUTE), *options)
        )
        is_last, is_later = self._is_last(put), position != put.position
        subjects = status_subjects(leg, plan, looks_ahead=is_last)
        group = (
            paths_of.stand_in(self._history.names[position], subjects),
            is_last,
            is_queued,
            is_later,
        )
        if (group, leg) not in self._results:
            if is_later:  # A blank status is looked up in the snapshot.
                plan = PutPlan(plan.plan, [x | {c.STATUS: ""} for x in plan.candidates], ())
            if ANY_STATUS in subjects:  # These need queries, so they wait for the end of the pass.
                self._deferred[group][leg] = plan
                return LegResult(()), []
            self._evaluate_together(group, {leg: plan})
        result, endings = self._results[group, leg]
        if copy := put.copy:
            endings = [
                x
                | {
                    j.SUBSCRIPTION: x[j.SUBSCRIPTION] or copy.subscription,
                    j.COPIES: x[j.COPIES] * copy.share,
                }
                if x[j.COPIES]
                else x
                for x in endings
            ]
        return result, endings

    def _evaluate_together(self, group: _LegGroup, legs: Mapping[Leg, PutPlan]) -> None:
        name, is_last, is_queued, _ = group
        plans = {x.plan_id: y for x, y in legs.items()}
        results = evaluate_legs(
            self._history.paths_of(name),
            [*legs],
            plans,
            is_last=is_last,
            expects=False,
            is_queued=is_queued,
        )
        for leg, result in zip(legs, results, strict=True):
            self._results[group, leg] = result, ending_rows(result.endings, is_expected=False)

    def _add_step(self, put: _Put, endings: Sequence[Row]) -> Step:
        """Add a step with its link and endings, but without what follows it."""
        row, qmgr = put.row, put.row[j.AT_QMGR]
        self._steps.append(step := Step(row, put.position, endings))
        own = [x for x in endings if x[j.COPIES] and x["final_qmgr"] == qmgr]
        name = row.get(j.SUBSCRIPTION)
        step.is_refused = any(
            x["final_reason"] not in (0, Reason.MSG_TOO_BIG_FOR_CHANNEL)
            and x[j.SUBSCRIPTION] == name
            for x in own
        )
        if put.arrival[1:]:
            step.blocks_inbound = _blocking(own, put.arrival[1:])
        if row[c.XMITQ] and not step.is_refused:
            dest = row[c.DEST_QMGR]
            if not row[c.CHANNEL]:
                dest = self._history.network(put.position).other_end(qmgr, row[c.XMITQ], dest) or ""
            step.link = self._history.link(row, dest, put.position)
        if any(x[j.SUBSCRIPTION] not in (None, name) for x in endings) and (
            found := self._routes.find(request_of(row), put.position)
        ):
            self._divide_copies(step, put, found.plan)
        elif step.link:
            step.down = next(filter(_is_waiting, endings), None)
        if step.link and not step.down:
            step.blocks = _blocking(step.endings, self._channel_name(step.link, put.position))
        return step

    def _divide_copies(self, step: Step, put: _Put, plan: PutPlan) -> None:
        """Separate a publication's copies that cross the step's channel from the others."""
        local, step.endings = step.endings, []
        if step.link:
            result, step.endings = self._evaluate(put, plan, put.position, is_queued=True)
            remote = {tuple(x[y] for y in _DESCRIBED) for x in step.endings}
            local = [
                x for x in local if x[j.COPIES] and tuple(x[y] for y in _DESCRIBED) not in remote
            ]
            if self._history.state(step.link, put.position).wait:
                step.down = next(filter(_is_waiting, step.endings), None)
            else:
                step.endings, step.copies, step.following = self._route_copies(
                    put, result.unrouted, step.endings
                )
        puts = (
            self._evaluate(put, plan, put.position)[0].unrouted
            if any(map(_is_waiting, local))
            else ()
        )
        settled, copies, choices = self._route_copies(
            put, [x for x in puts if not x.crossing], local
        )
        if not step.link:
            step.endings, step.copies, step.following = settled, copies, choices
        elif local:
            cells = {b.PART: b.Part.COPIES.value, j.HAPPENS: False}
            step.local, step.local_puts = [with_endings(put.row, settled) | cells], choices

    def _route_copies(
        self, put: _Put, transfers: Sequence[Transfer], endings: Sequence[Row]
    ) -> tuple[list[Row], list[Row], list[Choice]]:
        """Give steps of their own to the subscribers' copies that can wait (P66).

        Return the other endings, the expected ones of those copies, and the copies' puts.
        """
        routed, choices = list[Row](), list[Choice]()
        traits = put.traits._replace(bind=Bind.AS_Q_DEF.value, in_group=False, logical_order=False)
        for transfer in transfers:
            name = transfer.subscription.sub_name if transfer.subscription else None
            own = [x for x in endings if x[j.COPIES] and x[j.SUBSCRIPTION] == name]
            if transfer.to and any(map(_is_waiting, own)):
                copy = _Copy(
                    name, min(round(sum(x[j.COPIES] for x in own), 9), 1.0), transfer.fallback
                )
                origin = _Put({j.HOP: put.row[j.HOP] + 1}, put.position, "", traits, copy)
                choices += self._choose(transfer.to.request(""), origin, transfer.to.qmgr)
                routed += own
        return [x for x in endings if x not in routed], routed, choices

    def _finish_step(self, step: Step, put: _Put) -> None:
        """Note whether a step's transmission queue can refuse or hold its message."""
        if (link := step.link) is None:
            return
        if (*link[:2], step.position) in self._fillable:
            network = self._history.network(step.position)
            ending = at_root(network, overflow_ending(network, put.row[j.AT_QMGR], link.xmitq))
            if put.arrival[1:] or put.row[c.VIA] == Via.CLUSTER:
                ending = channel_fallback(
                    network, put.row[j.AT_QMGR], put.arrival[1:], put.traits.length or 0
                ).applied_to(ending)
            elif put.copy:
                ending = put.copy.fallback.applied_to(ending)
            if put.traits.persistence == Persistence.NO:
                ending = as_nonpersistent(network, ending)
            step.overflow = self._history.capacity(*link[:2], step.position), _ending_row(ending)
        self._note_block(step, link)
        if step.down or step.unsent or (link, step.position) in self._blockable:
            self._unplanned_waits.append((step, link, put))

    def _note_block(self, step: Step, link: Link) -> None:
        """If a step can block its link, mark that until the link's next attempt to send."""
        following = [self._steps[y] for x in step.following for y in x.steps]
        refusals = (x.overflow[1][j.DISPOSITION] for x in following if x.overflow)
        if (
            step.blocks
            or any(x.blocks_inbound for x in following)
            or Disposition.BLOCKING in refusals
        ):
            later = self._history.later(link, step.position, (c.QMGR, link.dest))
            end = next(
                (x for x in later if self._history.can_send(link, x, was_down=True)),
                len(self._history.names),
            )
            self._blockable.update((link, x) for x in range(step.position, end))

    def _outage_cells(self, link: Link, position: int) -> tuple[Row, int | None]:
        """Describe a link's outage in a snapshot, and also return the position of its end."""
        if (link, position) not in self._outages:
            self._outages[link, position] = self._describe_outage(link, position)
        cells, end = self._outages[link, position]
        return {**cells}, end

    def _describe_outage(self, link: Link, position: int) -> tuple[Row, int | None]:
        history, state = self._history, self._history.state(link, position)
        cells: Row = {
            b.WAIT_CHANNEL: state.channel,
            b.NEXT_QMGR: link.dest,
            b.CHANNEL_STATE: state.effective_status,
        }
        if not state.wait:
            return cells, None
        end = history.outage(link, position, was_down=state.effective_status in DOWN).end
        # An earlier backlog knows the start, so a long outage's snapshots are not read each day.
        starts = [y for x in self._earlier if x.link == link and (y := x.ending[b.DOWN_SINCE])]
        first = history.first_down(link, position, self._period.first if starts else 0)
        since = max(starts) if starts and first <= self._period.first else history.times[first]
        return cells | {
            b.DOWN_SINCE: since,
            b.DOWN_UNTIL: None if end is None else history.times[end],
        }, end

    def _plan_wait(self, step: Step, link: Link, put: _Put) -> None:
        history, request = self._history, request_of(put.row)
        start = step.unsent[0] if step.unsent else step.position
        cells, end = self._outage_cells(link, start)
        was_down = cells[b.CHANNEL_STATE] in DOWN
        wait = step.wait = Wait(cells)
        step.down_to_the_end = bool(step.down) and end is None
        found, reason = (
            self._routes.find(request, put.position),
            b.StayReason.NOT_CLUSTER_CHANNEL.value,
        )
        if link.channel:
            bind = Bind.ON_OPEN.value if put.row[c.BOUND] and not put.traits.in_group else put.bind
            reason = str(
                (
                    found
                    and ineligible_reason(
                        found.plan,
                        bind,
                        self._semantics,
                        logical_order=put.traits.logical_order,
                        is_forwarded=put.row[j.HOP] > 1,
                        is_copy=found.is_copy,
                    )
                )
                or ""
            )
        cells[b.STAY_REASON] = reason or history.state(link, start).stay_reason.value
        routes = self._routes.find(request, start)
        if routes:
            cells[b.NO_OTHER_ROUTE] = why_no_other_route(
                routes,
                link,
                self._semantics.algorithm,
                stay_reason=reason,
                is_bound=bool(put.row[c.BOUND]),
            )
        for at in history.later(link, max(step.position, start - 1), (c.QMGR, link.dest)):
            has_left = False
            if history.can_send(link, at, was_down=was_down):
                if not found:  # Its later hops are then planned in the same pass.
                    self._routes.find(request, at)
                    return
                number = wait.sends[at] = self._resumed_step(put, found.plan, link, at)
                has_left = self._steps[number].is_forced or (link, at) not in self._blockable
            elif not reason and moves_away(history, self._routes, link, request, at):
                choice, in_doubt = wait.moves[at] = (
                    self._choose(request, put._replace(position=at))[0],
                    history.state(link, at).in_doubt,
                )
                has_left = not in_doubt and all(
                    _accepts_move(self._steps[x], link) for x in choice.steps
                )
            if has_left:
                wait.latest_end = at
                return
            depths = self._limiting_depths(link, at)
            if found and depths:
                self._depths[at] |= depths
                wait.departs[at] = self._departed_step(step, put, found.plan, link, at)

    def _departed_step(
        self, waiting: Step, put: _Put, plan: PutPlan, link: Link, position: int
    ) -> int:
        """Add the step of a message that has left its queue, although the channel is down (P68)."""
        number = len(self._steps)
        step = Step(put.row, position, [], is_forced=True)
        self._steps.append(step)
        result, _ = self._evaluate(put, plan, position, is_queued=True)
        channel = self._channel_name(link, position)
        if waiting.blocks:
            step.endings = [waiting.blocks]
        elif result.to and not result.end and not self._is_last(put):
            arrival = arrivals_over([channel])[bool(waiting.local)]
            step.following = self._onward(put, position, result._replace(arrival=arrival))
        else:
            text = f"the depth of {link.xmitq} on {link.qmgr} shows that the messages have left it"
            remedy = f"load the channel events of {link.qmgr}"
            ending = unknown_ending(link.qmgr, "NOT_FOLLOWED", link.xmitq, text, remedy)
            step.endings = ending_alike(put.row, waiting, _ending_row(ending))[ENDINGS]
        return number

    def _resumed_step(self, put: _Put, plan: PutPlan, link: Link, position: int) -> int:
        """Add the step with which a waiting message crosses its channel."""
        result, endings = self._evaluate(put, plan, position, is_queued=True)
        settled, copies, choices = self._route_copies(
            put._replace(position=position), result.unrouted, endings
        )
        row, number = put.row | {j.ENDS: self._result_cells(put, result)[j.ENDS]}, len(self._steps)
        self._steps.append(step := Step(row, position, settled, copies=copies))
        step.following = [*choices, *self._onward(put, position, result)]
        step.blocks = _blocking(settled, self._channel_name(link, position))
        step.is_forced = self._history.shows_running(link, position)
        if not step.is_forced:
            self._note_block(step, link)
        return number

    def _find_fillable(self, starts: Mapping[int, Mapping[Traits, Sequence[int]]]) -> None:
        """Mark the queues and snapshots in which the messages that can wait reach MAXDEPTH."""
        count = len(self._history.names)
        depths: Counter[tuple[str, str, int]] = Counter()
        queues = {x.link[:2] for x in self._steps if x.link and x.wait} | {
            x.link[:2] for x in self._earlier
        }
        heads = {self._history.head_of(x) for x in range(self._period.first, count)}
        if all(
            self._history.capacity(*y, x).limit == math.inf for x in sorted(heads) for y in queues
        ):
            return
        for x in self._earlier:
            depths.update({(*x.link[:2], y): x.messages for y in range(self._period.first, count)})
        for path, steps in starts.items():
            places = {
                (x.link, y, x.row.get(j.SUBSCRIPTION))
                for x in self._reachable([y for x in steps.values() for y in x])
                if x.link and x.wait
                for y in range(x.position, x.wait.latest_end or count)
            }
            for link, position, _ in places:
                depths[*link[:2], position] += self._period.messages[path]
        for key, depth in sorted(depths.items(), key=lambda x: x[0][2]):
            capacity = self._history.capacity(*key)
            if depth + capacity.depth >= capacity.limit:
                self._fillable.add(key)

    def _reachable(self, numbers: list[int]) -> Iterator[Step]:
        seen = {*numbers}
        while numbers:
            yield (step := self._steps[numbers.pop()])
            new = {y for x in (*step.following, *step.local_puts) for y in x.steps}
            if step.wait:
                new.update(step.wait.departs.values())
                new.update(
                    step.wait.sends.values(), *(x.steps for x, _ in step.wait.moves.values())
                )
            numbers += new - seen
            seen |= new


def holding_places(
    blockable: set[tuple[Link, int]], fillable: set[tuple[str, str, int]]
) -> set[tuple[str, str, int]]:
    """Return where a block or a full queue can stop a message: (queue manager, name, position).

    A block holds only its own cluster channel's messages. A hop names no other kind of channel.
    """
    return {(link.qmgr, link.channel or link.xmitq, at) for link, at in blockable} | fillable


def _accepts_move(step: Step, old: Link) -> bool:
    return not step.is_refused and (not step.overflow or step.row[c.XMITQ] == old.xmitq)


def _is_waiting(ending: Row) -> bool:
    return bool(ending[j.COPIES] and ending[j.DISPOSITION] == Disposition.WAITING)


def _blocking(endings: Sequence[Row], channel: str) -> Row | None:
    return next(
        (
            x
            for x in endings
            if x[j.COPIES] and (x[j.DISPOSITION], x[c.CHANNEL]) == (Disposition.BLOCKING, channel)
        ),
        None,
    )


def _ending_row(ending: Ending) -> Row:
    return ending_rows([LegEnding(ending)], is_expected=False)[0]
