"""Find the weights under which a queue's stated shares and limits hold, and prove them.

The search works on an estimate. Each of its proposals is then a *trial*, which gets the same check
as `clwl assert`. Only a trial decides the verdict, and its figures correct the estimate for the
next search.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from typing import Final

import numpy as np

from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.lakehouse.context import Context
from clwl_spark.mq.algorithm.shares import ChannelKey
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted, plural
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.verdicts import Assessment, Verdict, assess, describe_assumptions
from clwl_spark.rows import Row, group_by
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import columns as c
from clwl_spark.tools.advise.advice import NotAdvisableError, weight_commands, with_weights
from clwl_spark.tools.advise.bounds import Bound, Bounds, trace_bounds
from clwl_spark.tools.advise.headroom import Floats, Headroom
from clwl_spark.tools.advise.remedy_result import Remedy, obstacle_text
from clwl_spark.tools.advise.search import Weights, WeightSearch, rates_of
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.intent import declared_standbys
from clwl_spark.tools.assertions.intent_checks.breaches import BINDING_REMEDY
from clwl_spark.tools.assertions.intent_checks.proposed import check_assertions, mixes_for
from clwl_spark.tools.assertions.intent_checks.real_handles import with_real_handles
from clwl_spark.tools.assertions.intent_checks.targets import Instances, Targets
from clwl_spark.tools.assertions.model import (
    Assertion,
    LoadFact,
    ShareFact,
    StandbyFact,
    case_text,
    matches,
)
from clwl_spark.tools.assertions.results import AssertionReport, AssertionVerdict
from clwl_spark.tools.shared.fixes import worst_assessment
from clwl_spark.tools.shared.loads.traffic import hourly_puts

_MOST_TRIALS: Final = 8
_WORTHWHILE: Final = 0.005
"""A smaller gain of headroom is no reason to alter a channel, or to make another trial."""
_HOPELESS: Final = -0.1
"""If two trials have the same headroom, and it is below this, weights do not decide it."""


@dataclass(frozen=True)
class _Trial:
    """Some weights, and their check."""

    headroom: Headroom
    weights: Weights
    paths: Paths
    report: AssertionReport

    @cached_property
    def verdict(self) -> Verdict:
        return self.report.applied_to(Assessment(Verdict.OK, "")).verdict

    @cached_property
    def values(self) -> Floats:
        """Each bound's expected share or load, and its worst one, as two columns."""
        figures = {
            (result.assertion, figure.case, figure.name): figure
            for result in self.report.results
            for figure in result.figures
        }
        # The estimate of a put that has the rotation to itself is exact.
        values = self.headroom.values(rates_of([self.weights])).repeat(2, axis=1)
        for row, bound in enumerate(self.headroom.bounds):
            figure = figures.get((bound.assertion, bound.case, bound.name))
            if figure and bound.is_of_traffic:
                values[row] = figure.expected, figure.most if bound.is_upper else figure.least
        return values

    @property
    def expected_room(self) -> Floats:
        return self.headroom.of_values(self.values)[:, 0]

    @property
    def proven_room(self) -> Floats:
        return self.headroom.of_values(self.values)[:, 1]


def find_remedy(
    context: Context,
    paths: Paths,
    queue: str,
    assertions: Sequence[Assertion],
    *,
    sender: str = "",
    puts: Sequence[PutVolume] = (),
) -> Remedy:
    """Return the weights with the most headroom for the channels that a queue's messages choose.

    Args:
        context: its period supplies the traffic, unless there are `puts`.
        sender: take the channels on this queue manager's paths, instead of every sender's.

    Raises:
        NotAdvisableError: the messages have no choice of channels.
        InputError: no share or limit concerns them, or one cannot be evaluated.
    """
    network = paths.network
    instances = Instances.of([network.snapshot])
    targets = Targets(instances, SnapshotAnswers(network, paths.rule_set).network())
    if queue not in targets.hosts:
        raise InputError(f"unknown queue {queue}: {did_you_mean(queue, targets.hosts.keys())}")
    traffic = hourly_puts(context.lake, paths, puts, context.settings.null_open_id)
    every_sender = StandbyFact(queue="*", host="*")
    mixes = mixes_for(paths, traffic, queue, every_sender, targets.hosts[queue])
    own_puts = {put for mix in mixes for put in mix if sender in ("", put.qmgr)}
    if sender:
        check_qmgr(sender, network.defined, network.snapshot_id)
        own_puts = own_puts or {Put(sender, queue)}

    stated = [each for each in assertions if isinstance(each.statement.fact, ShareFact | LoadFact)]
    traced = trace_bounds(paths, traffic, stated, targets, own_puts)
    if not traced.own_channels:
        raise NotAdvisableError(
            f"no queue manager has a choice of channels for {queue}, so weights have no effect"
        )
    headroom = Headroom(traced)
    # An assertion without bounds, such as one with `!=` or a misspelled name, is left to the check.
    unaffected = {bound.assertion for bound in traced.bounds}
    unaffected -= {bound.assertion for bound in headroom.bounds}
    checked = [each for each in stated if each not in unaffected]
    checked += [
        each
        for each in assertions
        if isinstance(each.statement.fact, StandbyFact) and _is_about(each, queue)
    ]
    standbys = declared_standbys(None, assertions)
    current = tuple(traced.weights[channel] for channel in headroom.channels)

    def try_weights(weights: Weights) -> _Trial:
        by_channel = dict(zip(headroom.channels, weights, strict=True))
        changed = paths if weights == current else with_weights(paths, by_channel)
        report = check_assertions(
            checked, changed, context=context, puts=puts, standbys=standbys, traffic=traffic
        )
        if weights == current and traffic and not puts:
            report = with_real_handles(report, paths, context)
        return _Trial(headroom, weights, changed, _without_errors(report, queue))

    best = _best_trial(headroom, current, traced, try_weights)
    if not (headroom.bounds or any(_is_about(each, queue) for each in checked if each in stated)):
        raise InputError(
            f"no stated share or limit concerns {queue}. State one, such as load({queue} on *) <= "
            "1000 per hour, in the file of --assertions or of the daily job. Or pass --want"
        )

    weights: list[Row] = [
        {c.DEST_QMGR: host, c.CHANNEL: channel, c.CLWLWGHT: old, "advised": new}
        for (host, channel), old, new in zip(headroom.channels, current, best.weights, strict=True)
        if (host, channel) in traced.own_channels or old != new
    ]
    obstacle = _obstacle(best)
    assessment = _assessment(
        best, obstacle, is_current=best.weights == current, has_order=traced.has_order
    )
    is_error = [not bound.assertion.is_warning for bound in headroom.bounds]
    is_advised = best.verdict != Verdict.HARM and all(best.expected_room[is_error] >= 0)

    # A host whose messages fail has no load, so it must not pass for one that has room.
    old_flows = paths.flows(own_puts.union(traffic.messages if traffic else ()))
    flows = best.paths.flows(old_flows)
    harmed = [flow for put, flow in flows.items() if FlowChange(old_flows[put], flow).new_harm]
    if harmed and is_advised:
        is_advised = False
        text = f"the best weights would make more messages fail: {assess(harmed[0]).summary}"
        assessment = Assessment(Verdict.HARM, f"{text} Repair that first.")
    warnings = _unbounded_hosts(best, weights) if is_advised else []
    arrival = worst_assessment(flows[put] for put in sorted(own_puts))
    if arrival.verdict != Verdict.OK:
        warnings.append(f"only messages that arrive count for a share or limit. {arrival.sentence}")
    if assessment.verdict == Verdict.OK:
        assessment = replace(assessment, assumption=describe_assumptions(flows.values()))

    altered = {
        (row[c.DEST_QMGR], row[c.CHANNEL]) for row in weights if row["advised"] != row[c.CLWLWGHT]
    }
    return Remedy(
        network.snapshot_id,
        queue,
        assessment,
        is_advised,
        weights,
        _headroom_rows(best),
        obstacle,
        best.report,
        sorted(_queues_choosing(altered, instances) - {queue}) if is_advised else [],
        warnings,
    )


def _is_about(assertion: Assertion, queue: str) -> bool:
    """Return whether an assertion names a queue, or is a limit on all of a host's queues."""
    fact = assertion.statement.fact
    if isinstance(fact, ShareFact):
        return matches(fact.request.object_name, queue)
    return isinstance(fact, LoadFact | StandbyFact) and matches(fact.queue, queue)


def _without_errors(report: AssertionReport, queue: str) -> AssertionReport:
    """Drop the assertions that cannot be evaluated. Raise InputError if the advice needs one."""
    broken = report.having(AssertionVerdict.ERROR)
    for result in broken:
        if result.lacks_traffic or _is_about(result.assertion, queue):
            raise InputError(f"cannot evaluate {result.assertion.name}: {result.said}")
    return replace(report, results=tuple(each for each in report.results if each not in broken))


def _best_trial(
    headroom: Headroom, current: Weights, traced: Bounds, try_weights: Callable[[Weights], _Trial]
) -> _Trial:
    if not headroom.bounds:
        return try_weights(current)  # It reports an assertion that cannot be evaluated.
    search = _narrowest_search(headroom, current, traced.own_channels)
    trials = _make_trials(search, try_weights, has_order=traced.has_order)
    # The real handles can prove the current weights, and no others.
    is_open = all(trial.verdict != Verdict.OK and trial.weights != current for trial in trials)
    if is_open and headroom.of_values(np.array([[x.now] for x in headroom.bounds])).min() >= 0:
        trials.append(try_weights(current))
    return max(trials, key=lambda trial: _merit(trial, search))


def _narrowest_search(
    headroom: Headroom, current: Weights, own_channels: Collection[ChannelKey]
) -> WeightSearch:
    """Search the queue's own channels, unless it takes those of other queues too."""
    own = WeightSearch(headroom, current, headroom.rows_of(own_channels))
    linked = np.concatenate(headroom.groups)
    if len(linked) == len(own_channels):
        return own
    wide = WeightSearch(headroom, current, np.sort(linked))
    for search in (own, wide):
        if all(headroom.at(rates_of([search.best()]))[wide.can_vary, 0] >= 0):
            return search
    return own


def _make_trials(
    search: WeightSearch, try_weights: Callable[[Weights], _Trial], *, has_order: bool
) -> list[_Trial]:
    """Check the search's proposals, for as long as the next one promises to be better.

    A check costs about as much as a sweep, so the current weights get one only if they can compete.
    """
    headroom = search.headroom
    is_exact = np.array([bound.is_exact for bound in headroom.bounds])

    def least(room: Floats) -> float:
        return float(room[search.can_vary & (~is_exact | (room < 0))].min(initial=1))

    def estimate(weights: Weights) -> Floats:
        return headroom.at(rates_of([weights]))[:, 0]

    now = least(headroom.of_values(np.array([[bound.now] for bound in headroom.bounds]))[:, 0])
    trials: dict[Weights, _Trial] = {}
    rooms: dict[Weights, float] = {}
    corrections = np.zeros(len(is_exact))
    while len(trials) < _MOST_TRIALS:
        best_room = max(rooms.values(), default=-inf)
        refuted = [weights for weights, room in rooms.items() if room < 0]
        weights = search.best(corrections, refuted)
        promised = least(estimate(weights) + corrections)
        # What order and rounding do to one rotation says little about another.
        has_hope = has_order or not trials or best_room > _HOPELESS
        if has_hope and max(promised, best_room) < 0 and corrections.any():
            other = search.best(refuted=refuted)
            if least(estimate(other)) >= 0:
                weights = other
                promised = least(estimate(other))
        if has_hope and search.current not in trials and now >= max(promised - _WORTHWHILE, 0):
            weights = search.current
            promised = now
        is_promising = promised > best_room + _WORTHWHILE or best_room < 0 <= promised
        if weights in trials or not is_promising:
            break

        trials[weights] = try_weights(weights)
        proven = rooms[weights] = least(trials[weights].proven_room)
        if proven >= max(promised - _WORTHWHILE, 0) or proven == best_room < _HOPELESS:
            break
        # The current weights correct nothing, because MQ balances differently if all are 50.
        if weights != search.current:
            corrections = trials[weights].proven_room - estimate(weights)
    return list(trials.values())


def _merit(trial: _Trial, search: WeightSearch) -> tuple[float, ...]:
    """Rank a trial by its verdict, then by whether its shares hold, and then by its headroom."""
    bounds = trial.headroom.bounds
    can_vary = search.can_vary
    room = trial.expected_room
    is_soft = np.array([not bound.is_exact for bound in bounds])
    is_firm = np.array([bound.is_share and not bound.assertion.is_warning for bound in bounds])
    return (
        list(Verdict).index(trial.verdict),
        all(trial.proven_room[can_vary] >= 0),
        room[is_firm & can_vary].min(initial=0),
        room[is_soft & can_vary].min(initial=1) + _WORTHWHILE * (trial.weights == search.current),
    )


def _when(bound: Bound) -> str:
    factor = bound.assertion.statement.traffic_factor
    failure = case_text(bound.case) if bound.case else "no failure"
    return failure if factor == 1 else f"{failure} and {factor:g} times the traffic"


def _headroom_rows(trial: _Trial) -> list[Row]:
    bounds = trial.headroom.bounds
    room = trial.expected_room
    rows: dict[tuple[Assertion, str], Row] = {}
    for row in np.argsort(room.round(6), kind="stable").tolist():
        bound = bounds[row]
        rows.setdefault(
            (bound.assertion, bound.name),
            {
                "assertion": bound.assertion.name,
                "name": bound.name,
                "kind": bound.assertion.statement.fact.kind,
                "when": _when(bound),
                "before": bound.now,
                "after": float(trial.values[row, 0]),
                "limit": round(bound.limit, 6),
                "headroom": round(float(room[row]), 6) + 0.0,
            },
        )
    return list(rows.values())


def _obstacle(trial: _Trial) -> Row | None:
    """Return the case in which the hosts lack the most capacity, in messages per hour."""
    overloads = [
        (bound, round(load))
        for bound, load in zip(trial.headroom.bounds, trial.values[:, 0].tolist(), strict=True)
        if not bound.is_share and round(load) > bound.limit
    ]
    # A known weakness is the obstacle only if nothing else is.
    overloads = [each for each in overloads if not each[0].assertion.is_warning] or overloads
    cases = []
    for when, of_case in group_by(overloads, lambda each: _when(each[0])).items():
        # Several limits can count the same messages of a host.
        worst_last = sorted(of_case, key=lambda each: each[1] - each[0].limit)
        by_host = {bound.host: (bound, load) for bound, load in worst_last}
        hosts: list[Row] = [
            {"name": bound.name, "messages": load, "limit": round(bound.limit)}
            for _, (bound, load) in sorted(by_host.items())
        ]
        missing = sum(host["messages"] - host["limit"] for host in hosts)
        cases.append({"when": when, "missing": missing, "hosts": hosts})
    return max(cases, key=lambda case: case["missing"], default=None)


def _assessment(
    best: _Trial, obstacle: Row | None, *, is_current: bool, has_order: bool
) -> Assessment:
    results = best.report.results
    failing = [result for result in results if result.fails]
    if not failing:
        passed = len(best.report.having(AssertionVerdict.PASSED))
        subject = counted(passed, "stated assertion holds", "stated assertions hold")
        if passed < len(results):
            subject = "every assertion that is not a warning holds"
        if is_current:
            return Assessment(Verdict.OK, f"{subject}, and no other weights give more headroom.")
        return Assessment(Verdict.OK, f"with these weights, {subject}.")

    worst = min(failing, key=lambda result: result.verdict != AssertionVerdict.FAILED)
    name = worst.assertion.name
    if best.verdict == Verdict.UNKNOWN:
        return Assessment(Verdict.UNKNOWN, f"no weights are proven to keep {name}: {worst.said}.")
    if gap := _gap_of_search(best, has_order=has_order):
        text = f"no weights were found that keep {name}, but some may exist, because {gap}."
        return Assessment(Verdict.UNKNOWN, f"{text} With the closest ones, {worst.said}.")
    is_limit = isinstance(worst.assertion.statement.fact, LoadFact)
    is_error = [
        not (bound.is_share or bound.assertion.is_warning) for bound in best.headroom.bounds
    ]
    if obstacle and is_limit and any(best.expected_room[is_error] < 0):
        shares = " together with the shares" if any(best.headroom.is_share) else ""
        text = f"no weights keep the limits{shares}. {obstacle_text(obstacle)}"
        return Assessment(Verdict.HARM, text)
    text = f"no weights were found that keep {name}. With the closest ones, {worst.said}."
    if all(best.expected_room >= 0) and not isinstance(worst.assertion.statement.fact, StandbyFact):
        text += f" Only the expected figures hold. {BINDING_REMEDY}"
    return Assessment(Verdict.HARM, text)


def _gap_of_search(best: _Trial, *, has_order: bool) -> str:
    """Say why the search can have missed weights that pass; blank if there are none to find."""
    headroom = best.headroom
    failed = {result.assertion for result in best.report.having(AssertionVerdict.FAILED)}
    if any(isinstance(each.statement.fact, StandbyFact) for each in failed):
        return ""  # A weight never eliminates a route.
    if failed.isdisjoint(bound.assertion for bound in headroom.bounds):
        return "the search covers only ranges and upper or lower limits"

    search = WeightSearch(headroom, best.weights, np.sort(np.concatenate(headroom.groups)))
    if not search.could_hold():
        return ""
    if has_order:
        return "the order of the puts decides, and only a few weights were tried with it"
    # If the estimate holds, bound messages have refuted it, and no weights divide those.
    is_error = [not bound.assertion.is_warning for bound in headroom.bounds]
    if search.is_exhaustive or all(headroom.at(rates_of([best.weights]))[is_error, 0] >= 0):
        return ""
    return "very few would do, and there are too many to try them all"


def _unbounded_hosts(trial: _Trial, weights: Sequence[Row]) -> list[str]:
    """Warn about the hosts that get the messages from which the limits protect the others."""
    bounds = trial.headroom.bounds
    if not weight_commands(weights) or all(bound.is_share for bound in bounds):
        return []
    hosts = {row[c.DEST_QMGR] for row in weights} - {b.host for b in bounds if b.is_upper}
    if not hosts:
        return []
    has = plural(len(hosts), "has", "have")
    return [f"{join_names(hosts)} {has} no stated limit, so any load is taken to fit there"]


def _queues_choosing(channels: Collection[ChannelKey], instances: Instances) -> set[str]:
    """Return the cluster queues that have an instance behind one of some channels, and another."""
    behind = {
        (qmgr, cluster)
        for channel, qmgr, cluster in instances.channels
        if (qmgr, channel) in channels
    }
    shared = [(queue, qmgr, cluster) for queue, qmgr, _, cluster in instances.queues if cluster]
    by_queue: Mapping[str, list[tuple[str, str, str]]] = group_by(shared, lambda each: each[0])
    return {
        queue
        for queue, own in by_queue.items()
        if len({qmgr for _, qmgr, _ in own}) > 1 and any(each[1:] in behind for each in own)
    }
