"""Simulate the failure of each queue manager, channel or cluster in turn.

Each case gets a verdict on whole flows and on the hosts' loads, and a cost: the messages that move,
wait or are not put. The cost is counted for first hops, and for all hops.

A case is one failure to simulate. A hit is a channel whose status that failure makes worse.
`survival` names a case's cost at the first hop.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from itertools import islice
from operator import attrgetter, itemgetter
from typing import Any, Final, NamedTuple

from clwl_spark.errors import first_names
from clwl_spark.logs import OnProgress
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.text.lists import and_more, other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.routing.paths.changes.outages import (
    Components,
    OutageCase,
    OutageKind,
    down_qmgrs,
    flow_changes_during,
    list_components,
)
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.flow_hops import FlowHop
from clwl_spark.routing.paths.flows import Endings, Flow, flow_of_stopped_sender
from clwl_spark.routing.paths.model import Ending, Put, rank_endings
from clwl_spark.routing.paths.put_plans import PutPlan, Statuses, replan_with_statuses
from clwl_spark.routing.paths.verdicts import (
    Assessment,
    Verdict,
    describe_assumptions,
    verdict_on_endings,
)
from clwl_spark.rows import Row, group_by, json_list, optional_json
from clwl_spark.tables import ROUTE_CANDIDATES
from clwl_spark.tables import columns as c
from clwl_spark.tools.assertions.intent import LoadLimit
from clwl_spark.tools.assertions.results import AssertionReport
from clwl_spark.tools.shared.loads.traffic import HourlyPuts
from clwl_spark.tools.shared.route_counts import FirstHop, first_hops, visited_flow_hops
from clwl_spark.tools.what_if.comparison import waits_for_sender
from clwl_spark.tools.what_if.load_grid import Cell, LoadGrid, compute_grid
from clwl_spark.tools.what_if.on_plans import Basis, Workload, one_message_each
from clwl_spark.tools.what_if.options import SweepTarget

SWEPT_KINDS: Final = {
    SweepTarget.CHANNELS: (OutageKind.CHANNEL,),
    SweepTarget.QUEUE_MANAGERS: (OutageKind.QMGR,),
    SweepTarget.CLUSTERS: (OutageKind.CLUSTER,),
    SweepTarget.ALL: tuple(OutageKind),
}
"""The components that each value of `--sweep` fails."""

_DIGITS: Final = 9
_TOLERANCE: Final = 10**-_DIGITS
_VARIANTS_AT_ONCE: Final = 5_000
_IN_PLAY: Final = (None, 13, 14)
"""A failure only makes statuses worse, so a candidate that lost by NETPRTY or before loses again.

One that lost later may have kept another channel to its queue manager out by its NETPRTY.
"""
_candidate: Final = itemgetter(*other_than(ROUTE_CANDIDATES.names, c.PLAN_ID))


@dataclass(slots=True)
class OutageCost:
    """The cost of one failure, in expected messages. Each publication copy counts.

    Attributes:
        messages_moved: messages that take another route.
        messages_waiting: messages that now stay on a transmission queue, as every route is down.
        messages_not_put: messages of queue managers that are down, and puts that now fail.
        requests_hit: distinct requests whose messages move, wait or fail.
        requests_stranded: requests whose messages now all wait.
    """

    case: OutageCase
    messages_moved: float = 0.0
    messages_waiting: float = 0.0
    messages_not_put: float = 0.0
    requests_hit: int = 0
    requests_stranded: int = 0

    @property
    def cost(self) -> tuple[float, float, float, OutageCase]:
        """A sort key that ranks outages by their waiting, then failed, then rerouted messages."""
        return -self.messages_waiting, -self.messages_not_put, -self.messages_moved, self.case

    def round_figures(self) -> None:
        # Adding 0.0 turns a rounded -0.0 into 0.0.
        self.messages_moved = round(self.messages_moved, _DIGITS) + 0.0
        self.messages_waiting = round(self.messages_waiting, _DIGITS) + 0.0
        self.messages_not_put = round(self.messages_not_put, _DIGITS) + 0.0

    def to_json(self) -> dict[str, Any]:
        """Return an outage's figures for `cases` in `clwl what-if --sweep --json`."""
        return {**asdict(self), "case": [str(outage) for outage in self.case]}


class _ChoiceShares(NamedTuple):
    """The shares of one choice's messages. `sent` are those that leave, by route."""

    waiting: float
    failing: float
    local: float
    sent: Mapping[FirstHop, float]


@dataclass(slots=True)
class _RequestGroup:
    """Requests with the same candidates, on which a failure therefore has the same effect."""

    plan: PutPlan
    hops: Mapping[FirstHop, float]
    messages: dict[str, float] = field(default_factory=lambda: defaultdict(float))
    requests: Counter[str] = field(default_factory=Counter)


class _ChannelUse(NamedTuple):
    """A channel as a candidate of one group of puts.

    Attributes:
        group: the group's index.
        tier: the channel's status tier. A higher tier is a worse status.
        matters: a worse status could change the group's routes.
    """

    group: int
    tier: int
    matters: bool


class FirstHopCosts:
    """Adds up the costs of some cases, one batch of requests at a time.

    Attributes:
        survivals: by case. Call `finish` before reading them.
        copies: all messages, with a publication counted once per copy.
        waiting: messages that wait for a cluster channel before any failure.
        stranded: requests whose messages all do.
        failing: messages that fail before any failure.
    """

    def __init__(self, components: Components, cases: Sequence[OutageCase]) -> None:
        """Start from zero. A case that names an unknown component raises UnknownOutageError."""
        self.survivals = {case: OutageCost(case) for case in cases}
        self.copies = 0.0
        self.waiting = 0.0
        self.failing = 0.0
        self.stranded = 0
        # The worst status comes last, so that it wins if a channel is hit twice.
        self._hits = {
            case: sorted(components.hits(case), key=lambda hit: hit.tier) for case in cases
        }
        # Each sender's messages are kept apart, as they vanish while it is down.
        self._put: dict[str, float] = defaultdict(float)

    def add(self, paths: Paths, requests: Mapping[Request, float]) -> None:
        """Add a batch of puts to the messages that each outage reroutes, delays or fails."""
        groups = self._group_requests(paths, requests)
        for group in groups:
            self._add_baseline(group)
        # Only the groups that a case can affect are planned again, with that case's channel
        # statuses.
        variants = self._affected_groups(groups, has_exit=paths.rule_set.exit_function is not None)
        while batch := list(islice(variants, _VARIANTS_AT_ONCE)):
            changed = [(group.plan, statuses) for _, group, statuses in batch]
            plans = replan_with_statuses(changed, paths.network.snapshot, paths.rule_set)
            for (case, group, _), plan in zip(batch, plans, strict=True):
                self._add_failure(case, group, first_hops(plan))

    def finish(self) -> None:
        """Complete each outage's totals with the own puts of the queue managers that are down."""
        for case, survival in self.survivals.items():
            survival.messages_not_put += sum(self._put[qmgr] for qmgr in down_qmgrs(case))
            survival.round_figures()
        self.waiting = round(self.waiting, _DIGITS)
        self.failing = round(self.failing, _DIGITS)

    def _group_requests(
        self, paths: Paths, requests: Mapping[Request, float]
    ) -> list[_RequestGroup]:
        """Group the puts with the same candidate destinations, to test each group only once."""
        # If a case stops a channel on only one sender, the same candidates fare differently on
        # different senders.
        is_per_sender = any(hit.on for hits in self._hits.values() for hit in hits)
        groups: dict[Hashable, _RequestGroup] = {}
        for request, plan in paths.plans_of(requests).items():
            key: Hashable
            # An exit can tell requests apart by more than their candidates.
            if paths.rule_set.exit_function or not plan.candidates:
                key = request
            else:
                candidates = tuple(map(_candidate, plan.candidates))
                sender = request.qmgr if is_per_sender else ""
                key = (candidates, plan.plan["choices"], plan.clwlmruc, sender)
            if key not in groups:
                groups[key] = _RequestGroup(plan, first_hops(plan))
            group = groups[key]
            group.messages[request.qmgr] += requests[request]
            group.requests[request.qmgr] += 1
        return list(groups.values())

    def _add_baseline(self, group: _RequestGroup) -> None:
        choices = _shares_by_choice(group.hops).values()
        messages = sum(group.messages.values())
        self.copies += messages * group.plan.plan["choices"]
        self.waiting += messages * sum(choice.waiting for choice in choices)
        self.failing += messages * sum(choice.failing for choice in choices)
        self.stranded += group.requests.total() * _all_wait(choices)
        for qmgr, count in group.messages.items():
            self._put[qmgr] += count

    def _affected_groups(
        self, groups: Sequence[_RequestGroup], *, has_exit: bool
    ) -> Iterator[tuple[OutageCase, _RequestGroup, Statuses]]:
        """Yield (outage, group of puts, new channel statuses) wherever the routes may change.

        The statuses cover all of the group's channels that the outage makes worse. `has_exit` means
        that a workload exit is in use, so that any candidate's status can matter.
        """
        uses = defaultdict(list)
        for index, group in enumerate(groups):
            for row in group.plan.candidates:
                if not row[c.IS_LOCAL]:
                    matters = has_exit or row[c.ELIMINATED_BY] in _IN_PLAY
                    use = _ChannelUse(index, row[c.STATUS_TIER], matters)
                    uses[row[c.DEST_QMGR], row[c.CHANNEL]].append(use)
        for case, hits in self._hits.items():
            statuses: dict[int, dict[tuple[str, str], str]] = defaultdict(dict)
            affected = set()
            for hit in hits:
                channel = (hit.dest_qmgr, hit.channel)
                for use in uses.get(channel, ()):
                    # `hit.on` names the only sender that is hit, if any.
                    has_hit_sender = not hit.on or hit.on in groups[use.group].messages
                    if has_hit_sender and hit.tier > use.tier:
                        statuses[use.group][channel] = hit.status
                        if use.matters:
                            affected.add(use.group)
            for index in sorted(affected):
                yield case, groups[index], statuses[index]

    def _add_failure(
        self, case: OutageCase, group: _RequestGroup, hops: Mapping[FirstHop, float]
    ) -> None:
        """Add to an outage's cost the messages of some puts that now move, wait or fail.

        `hops` has the shares of the group's first hops during the outage. `group.hops` has those
        before it.
        """
        # A queue manager that is down puts nothing. `finish` counts its messages as not put.
        senders = group.messages.keys() - down_qmgrs(case)
        messages = sum(group.messages[qmgr] for qmgr in senders)
        requests = sum(group.requests[qmgr] for qmgr in senders)
        before = _shares_by_choice(group.hops)
        after = _shares_by_choice(hops)
        moved, waiting, failing = _changed_shares(before, after)
        cost = self.survivals[case]
        cost.messages_moved += messages * moved
        cost.messages_waiting += messages * waiting
        cost.messages_not_put += messages * failing
        cost.requests_hit += requests * (moved + waiting + failing > _TOLERANCE)
        is_stranded = _all_wait(after.values()) and not _all_wait(before.values())
        cost.requests_stranded += requests * is_stranded


def _changed_shares(
    before: Mapping[int, _ChoiceShares], after: Mapping[int, _ChoiceShares]
) -> tuple[float, float, float]:
    """Return the shares of a put's messages that move, newly wait and newly fail in an outage."""
    moved = 0.0
    waiting = 0.0
    failing = 0.0
    for number, new in after.items():
        old = before[number]
        # A message has moved unless it waits, fails, keeps its route or stays local as before.
        kept = sum(min(share, old.sent.get(hop, 0.0)) for hop, share in new.sent.items())
        moved += 1 - new.waiting - new.failing - kept - min(new.local, old.local)
        waiting += max(new.waiting - old.waiting, 0.0)
        failing += max(new.failing - old.failing, 0.0)
    return moved, waiting, failing


def _shares_by_choice(hops: Mapping[FirstHop, float]) -> dict[int, _ChoiceShares]:
    """Return the shares of a put's messages that wait, fail, stay local or are sent at hop 1.

    There is one entry per copy of a publication, and a single one for a put to a queue.
    """
    return {
        number: _ChoiceShares(
            waiting=sum(hops[hop] for hop in own if hop.waits),
            failing=sum(hops[hop] for hop in own if hop.reason),
            local=sum(hops[hop] for hop in own if hop.is_local),
            sent={hop: hops[hop] for hop in own if not (hop.waits or hop.reason or hop.is_local)},
        )
        for number, own in group_by(hops, attrgetter("choice")).items()
    }


def _all_wait(choices: Iterable[_ChoiceShares]) -> bool:
    return min((choice.waiting for choice in choices), default=0.0) > 1 - _TOLERANCE


def _add_later_hops(cost: OutageCost, paths: Paths, change: FlowChange, messages: float) -> None:
    """Add to an outage's cost the messages of one put that move or wait at its later hops.

    A failure also changes how many messages reach each gateway, so whole flows are compared.
    `paths` are those without the outage.
    """
    for flow_hop, visits in list(visited_flow_hops(change.after))[1:]:
        usual = paths.flow_hops[flow_hop.hop.place]
        # A hop that the failure does not affect is the same object in both flows.
        if usual is not flow_hop:
            old = _sent_shares(usual)
            gains = {
                channel: messages * visits * max(share - old[channel], 0.0)
                for channel, share in _sent_shares(flow_hop).items()
            }
            # The key None is for the messages that wait. Any other gain is a move.
            cost.messages_waiting += gains.pop(None, 0.0)
            cost.messages_moved += sum(gains.values())


def _sent_shares(flow_hop: FlowHop) -> defaultdict[Hashable, float]:
    """Return the share of a hop's messages that is sent over each link.

    The messages that stay on the queue manager have the key "", and those that wait have None.
    """
    shares: defaultdict[Hashable, float] = defaultdict(float)
    # A publication's route has a transfer for each subscriber at its end, but is counted once.
    one_per_route = {
        id(transfer.branch): transfer for transfer in flow_hop.transfers if transfer.branch
    }
    for transfer in one_per_route.values():
        if transfer.crossing:
            shares[None if transfer.wait else transfer.crossing.link] += transfer.share
        elif not (transfer.ending and transfer.ending.reason):
            shares[""] += transfer.share
    return shares


_PUTS_AT_ONCE: Final = 20_000
_MAX_EXAMPLES: Final = 5


@dataclass(slots=True)
class ProblemTally:
    """The messages per harmful or unknown ending, with a few example puts for each."""

    messages: dict[Ending, float] = field(default_factory=lambda: defaultdict(float))
    puts: dict[Ending, list[Put]] = field(default_factory=lambda: defaultdict(list))

    def add(self, put: Put, endings: Endings, messages: float) -> None:
        """Add a put's messages to the count of each way they fail, with the put as an example."""
        for ending, share in endings.items():
            self.messages[ending] += share * messages
            if len(self.puts[ending]) < _MAX_EXAMPLES:
                self.puts[ending].append(put)

    def to_json(self) -> list[Row]:
        """List each way in which messages fail, with its count and example puts, worst first."""
        return [
            {
                **ending.to_json(),
                "messages": round(messages, 6),
                "puts": json_list(self.puts[ending]),
            }
            for ending, messages in rank_endings(self.messages)
        ]


@dataclass(slots=True)
class SweepCase:
    """The effect of one failure.

    Attributes:
        survival: its cost at the first hop.
        all_hops: the moved and waiting messages, with forwarded puts.
        new_harm: the messages that no longer arrive, at any hop, or are no longer put.
        unknowns: what is not known about the flows that it touches.
        messages_harmed: messages of other queue managers that no longer arrive.
        flows_harmed: their distinct puts. If there are any, it is a single point of failure.
        loads: the peaks that it changes, the worst first.
        overloads: those that it takes over a limit, or further over it.
    """

    survival: OutageCost
    new_harm: ProblemTally = field(default_factory=ProblemTally)
    unknowns: ProblemTally = field(default_factory=ProblemTally)
    messages_harmed: float = 0.0
    flows_harmed: int = 0
    all_hops: OutageCost = field(default_factory=lambda: OutageCost(()))
    loads: Sequence[Cell] = ()
    overloads: Sequence[Cell] = ()

    @property
    def name(self) -> str:
        """The queue manager, channel or cluster that fails, as text."""
        outage = self.survival.case[0]  # Each case of a sweep has exactly one outage.
        return f"{outage.part} {outage.name}{f' to {outage.to}' if outage.to else ''}"

    @property
    def verdict(self) -> Verdict:
        """Whether all messages that arrive now would still arrive, within the hosts' limits."""
        if self.new_harm.messages or self.overloads:
            return Verdict.HARM
        if any(cell.risk for cell in self.loads):
            return Verdict.UNKNOWN
        return verdict_on_endings(self.unknowns.messages)

    def add(self, change: FlowChange, messages: float) -> None:
        """Count one put's messages that stop arriving in this outage, or whose fate is unknown."""
        self.new_harm.add(change.put, change.new_harm, messages)
        # A message that waits, and would then fail, has two harmful endings. The limit keeps it
        # from being counted twice.
        share = min(sum(change.new_harm.values()), sum(change.before.endings.values()))
        self.messages_harmed += messages * share
        self.flows_harmed += bool(change.new_harm)
        # An unknown ending counts only if the outage touches the put's path.
        if change.unknowns and change.is_touched:
            self.unknowns.add(change.put, change.unknowns, messages)

    def to_json(self) -> Row:
        """Return an element of `cases` in `clwl what-if --sweep --json`."""
        return {
            "verdict": self.verdict.value,
            **self.survival.to_json(),
            "messages_moved": self.all_hops.messages_moved,
            "messages_waiting": self.all_hops.messages_waiting,
            "messages_harmed": round(self.messages_harmed, 6),
            "flows_harmed": self.flows_harmed,
            "new_harm": self.new_harm.to_json(),
            "unknowns": self.unknowns.to_json(),
            "overloaded": [str(cell.gauge) for cell in self.overloads],
            "loads": json_list(self.loads),
        }


@dataclass(frozen=True, slots=True)
class SweepResult:
    """The cost of each single failure, in expected messages.

    Attributes:
        copies: all puts, with a publication counted once per copy that its sender makes.
        waiting_already: the messages that wait for their sender's cluster channels, and the
            requests that are stranded, before any failure.
        failing_already: puts that fail before any failure.
        old_problems: the harmful and unknown endings before any failure, at any hop.
        assumption: as in `Assessment`.
        cases: the worst first.
        grid: the hosts' peak hours; None without traffic.
        has_limits: some limits on the load are declared.
        assertions: the results of the user's file, as in `clwl assert`; None without one.
    """

    snapshot_id: str
    basis: Basis
    messages: float
    copies: float
    waiting_already: tuple[float, int]
    failing_already: float
    old_problems: ProblemTally
    assumption: str
    cases: Sequence[SweepCase]
    grid: LoadGrid | None = None
    has_limits: bool = False
    assertions: AssertionReport | None = None

    @property
    def assessment(self) -> Assessment:
        """The verdict on the failures, and on the user's assertions."""
        assessment = self._assess_failures()
        return self.assertions.applied_to(assessment) if self.assertions else assessment

    def _assess_failures(self) -> Assessment:
        names = [case.name for case in self.cases if case.flows_harmed]
        overload = self.grid.overload_text if self.grid else ""
        if names:
            listed = ", ".join(names[:_MAX_EXAMPLES]) + and_more(len(names) - _MAX_EXAMPLES)
            also = f" Also, {overload}" if overload else ""
            text = f"{counted(len(names), 'single point')} of failure: {listed}.{also}"
            return Assessment(Verdict.HARM, text)
        if overload:
            return Assessment(Verdict.HARM, overload)
        for tally in (self.old_problems, *(case.unknowns for case in self.cases)):
            for ending in tally.messages:
                if ending.is_unknown:
                    text = f"cannot rule out single points of failure: {ending.detail}."
                    return Assessment(Verdict.UNKNOWN, text)
        if self.has_limits and self._doubt_about_limits:
            return Assessment(Verdict.UNKNOWN, self._doubt_about_limits)
        fits = ", and no failure exceeds a limit" if self.grid and self.grid.limits else ""
        old = ", but some messages already do not arrive" if self.old_problems.messages else ""
        text = f"no single points of failure{fits}{old}."
        stated = [each.assertion for each in self.assertions.results] if self.assertions else []
        warnings = [x.name for x in stated if x.is_warning and x.statement.fact.kind == "load"]
        if warnings:
            text += f" This leaves out the limits that are only warnings: {first_names(warnings)}."
        return Assessment(Verdict.OK, text, self.assumption)

    @property
    def _doubt_about_limits(self) -> str:
        if not self.grid:
            return "cannot check the limits on the load without messages. Load some, or use --put."
        expired = self.grid.expired
        if expired and expired.is_asked_for:
            return f"cannot check the limits in the whole period: {expired}. Use a later --since."
        return self.grid.risk_text

    def to_json(self) -> Row:
        """Return the document of `clwl what-if --sweep --json`."""
        waiting, stranded = self.waiting_already
        return {
            **self.assessment.to_json(),
            "snapshot_id": self.snapshot_id,
            "basis": str(self.basis),
            "messages": self.messages,
            "copies": self.copies,
            "waiting_already": {"messages": waiting, "requests_stranded": stranded},
            "failing_already": self.failing_already,
            "assertions": optional_json(self.assertions),
            "old_problems": self.old_problems.to_json(),
            **_grid_json(self.grid),
            "cases": json_list(self.cases),
        }


def _grid_json(grid: LoadGrid | None) -> Row:
    if grid is None:
        return {"traffic_times": 1.0, "loads": [], "estimates": [], "expired_before": None}
    return {
        "traffic_times": grid.factor,
        "loads": json_list(grid.cells(None)),
        "estimates": grid.estimate_notes,
        "expired_before": grid.expired.before.isoformat() if grid.expired else None,
    }


def run_sweep(
    paths: Paths,
    traffic: HourlyPuts | None,
    kinds: Collection[OutageKind],
    progress: OnProgress,
    *,
    limits: Sequence[LoadLimit],
    factor: float,
) -> SweepResult:
    """Simulate the outage of each queue manager, channel or cluster in turn; rank them by harm.

    Without `traffic`, each possible put counts once, and there are no loads.
    """
    if traffic:
        scaled = traffic.times(factor).messages
        messages = {put: float(by_hour.sum()) for put, by_hour in scaled.items()}
        basis = Basis.PUTS if traffic.hours == [None] else Basis.MESSAGES
        workload = Workload(basis, paths.merged_by_persistence(messages), paths)
    else:
        possible = one_message_each(entry_points(paths.network, addressed=False))
        workload = Workload(Basis.POSSIBLE, possible, paths)
    sweep = _Sweep(workload, kinds)
    # Puts to the same name share their later hops, so they belong in the same batch.
    puts = sorted(workload.messages, key=lambda put: (put.object_name, put))
    for start in range(0, len(puts), _PUTS_AT_ONCE):
        progress("flows", start, len(puts))
        sweep.add(puts[start : start + _PUTS_AT_ONCE])
    progress("flows", len(puts), len(puts))
    grid = compute_grid(paths, traffic, kinds, limits, factor)
    return sweep.result(grid, has_limits=bool(limits))


class _Sweep:
    """Adds up the effect of each single failure on a workload, one batch of puts at a time."""

    def __init__(self, workload: Workload, kinds: Iterable[OutageKind]) -> None:
        self._workload = workload
        self._network = workload.paths.network
        components = list_components(self._network)
        self._first = FirstHopCosts(components, [(outage,) for outage in components.outages(kinds)])
        self._cases = {case: SweepCase(cost) for case, cost in self._first.survivals.items()}
        self._uncounted = dict(workload.requests)
        self._old_problems = ProblemTally()
        # For each assumption that some flow relies on, one flow that can describe it.
        self._assumed: dict[str, Flow] = {}

    def add(self, puts: Sequence[Put]) -> None:
        """Follow a batch of puts without any failure, and then during each one."""
        paths = self._workload.paths
        if not self._workload.basis.is_traffic:
            # The possible puts are many, and no grid needs their plans afterwards.
            paths = Paths(self._network, paths.rule_set)
        flows = paths.flows(puts)
        loads = {}
        new_requests = {}
        for put, flow in flows.items():
            messages = self._workload.messages[put]
            self._old_problems.add(put, flow.problems, messages)
            self._assumed |= dict.fromkeys(flow.assumed, flow)
            # Synthetic puts that name only a queue manager add no load.
            request = put.request(self._network.snapshot_id)
            loads[put] = messages if request in self._workload.requests else 0.0
            # Puts that differ only in their options share one request, even across batches. Its
            # messages must count only once.
            if request in self._uncounted:
                new_requests[request] = self._uncounted.pop(request)
        self._first.add(paths, new_requests)
        self._add_changed_flows(paths, flows, loads)
        self._add_stopped_senders(flows)

    def result(self, grid: LoadGrid | None, *, has_limits: bool) -> SweepResult:
        """Complete each case's costs and loads, after the last batch."""
        self._first.finish()
        for (failure,), case in self._cases.items():
            # Until now, `all_hops` has only the later ones.
            case.all_hops.case = (failure,)
            case.all_hops.messages_moved += case.survival.messages_moved
            case.all_hops.messages_waiting += case.survival.messages_waiting
            case.all_hops.round_figures()
            if grid:
                case.loads = grid.cells(failure)
                case.overloads = grid.overloads(failure)
        return SweepResult(
            snapshot_id=self._network.snapshot_id,
            basis=self._workload.basis,
            messages=sum(self._workload.requests.values(), 0.0),
            copies=self._first.copies,
            waiting_already=(self._first.waiting, self._first.stranded),
            failing_already=self._first.failing,
            old_problems=self._old_problems,
            assumption=describe_assumptions(self._assumed.values()),
            cases=sorted(self._cases.values(), key=_worst_first),
            grid=grid,
            has_limits=has_limits,
        )

    def _add_changed_flows(
        self, paths: Paths, flows: Mapping[Put, Flow], loads: Mapping[Put, float]
    ) -> None:
        """Add to each case the messages that it stops or delays. `flows` are those without it."""
        # A forwarded put is compared even if an outage only moves its messages, because that
        # changes the messages that reach its later hops.
        forwarded = {
            put
            for put, flow in flows.items()
            if loads[put] and any(flow_hop.crossings for flow_hop in flow.flow_hops[1:])
        }
        for case, changes in flow_changes_during(paths, flows, list(self._cases), forwarded):
            for change in changes:
                self._cases[case].add(change, self._workload.messages[change.put])
                _add_later_hops(self._cases[case].all_hops, paths, change, loads[change.put])
            self._add_waits_for_senders(self._cases[case].survival, changes)

    def _add_waits_for_senders(self, cost: OutageCost, changes: Iterable[FlowChange]) -> None:
        """Add to a case's cost at the first hop the messages that now wait for a sender channel.

        `FirstHopCosts` lacks them, because it looks only at the choices among cluster channels.
        """
        # True > False selects the puts that wait during the outage, but did not before.
        delayed = [
            change.put
            for change in changes
            if waits_for_sender(change.after.flow_hops[0])
            > waits_for_sender(change.before.flow_hops[0])
        ]
        requests = len({put.request("") for put in delayed})
        cost.messages_waiting += sum(self._workload.messages[put] for put in delayed)
        cost.requests_hit += requests
        cost.requests_stranded += requests

    def _add_stopped_senders(self, flows: Mapping[Put, Flow]) -> None:
        """Add each put to the outage of its own queue manager, during which it is not made."""
        # That a stopped queue manager puts nothing is harm only if it is known to have traffic.
        if not self._workload.basis.is_traffic:
            return
        outage_of = {qmgr: case for case in self._cases for qmgr in down_qmgrs(case)}
        for put, flow in flows.items():
            if case := outage_of.get(put.qmgr):
                stopped = FlowChange(flow, flow_of_stopped_sender(put))
                self._cases[case].new_harm.add(put, stopped.new_harm, self._workload.messages[put])


def _worst_first(case: SweepCase) -> tuple[Any, ...]:
    # The values in `cost` are already negated, so that the largest sorts first.
    waiting, not_put, *_ = case.survival.cost
    overload = case.overloads[0].utilization if case.overloads else 0.0
    return -round(case.messages_harmed, 6), -overload, waiting, not_put, case.all_hops.cost
