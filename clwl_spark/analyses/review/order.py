"""Find the steps of a script after which messages fail for a while, and an order without any.

A put passes only through the states of the few commands that it can meet. So a state is built from
only those commands, and one snapshot holds the states of all puts that do not contradict each
other. The work grows with the most commands that one put meets, not with the script's length.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import accumulate, groupby
from operator import or_
from typing import Final, NamedTuple

from clwl_spark.analyses.review.blame import Bits, Steps, members
from clwl_spark.analyses.review.edits import Edit, edits_between
from clwl_spark.analyses.review.flows import path_text, sender_rank
from clwl_spark.analyses.review.result import Acceptance, Kind, concern, opened_name
from clwl_spark.analyses.review.scripts import applied
from clwl_spark.analyses.review.statements import Statement
from clwl_spark.checks.findings import Finding, affected_flows
from clwl_spark.errors import first_names
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Ending, Put
from clwl_spark.paths.network import Network, entry_points
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.spark.embedded import queries_released

_MOST_ORDERS: Final = 20
"""Other orders to try before reporting that no safe one was found."""


class _State(NamedTuple):
    """The commands that some puts can meet, and those of them that have run."""

    met: Bits
    done: Bits


class _Failure(NamedTuple):
    """How a put fails. It keeps no flow, because that would keep the state's snapshot in memory."""

    phrase: str
    path: Sequence[str]
    hops: int


_Failures = dict[Put, _Failure]


def failure_of(change: FlowChange) -> Ending | None:
    """Return how a put that worked at the start fails in a state between two commands."""
    # Waiting for a channel that the script restarts is not a failure.
    endings = (x for x in change.new_harm if x.disposition != Disposition.WAITING)
    return next(endings, None) if _worked(change.before) and not change.is_new else None


def _worked(flow: Flow) -> bool:
    return not all(x.is_harm for x in flow.endings)


@dataclass
class StepCheck:
    """Examines the states between the start and the end of a change.

    Attributes:
        effect: the whole change.
        statements: the commands that ran, in order.
        edits: the objects that differ in the end.
        changes: the flows that were compared between the start and the end.
        traffic: the recorded messages of each put.
        acceptance: it applies only to failures that no other order avoids.
    """

    effect: Effect
    statements: Sequence[Statement]
    edits: Sequence[Edit]
    changes: Sequence[FlowChange]
    traffic: Mapping[Put, float]
    acceptance: Acceptance
    _failures: dict[_State, _Failures] = field(default_factory=dict)

    def concerns(self) -> Iterator[Finding]:
        """Yield a finding for each command after which puts begin to fail."""
        if not (unsafe := self._unsafe(range(len(self.statements)))):
            return
        verdict, fix, order = self._remedy()
        for at, failing in sorted(unsafe.items()):
            cause, flows = self.statements[at].cause, {x: self.traffic.get(x, 0.0) for x in failing}
            puts = sorted(
                flows,
                key=lambda x: (-flows[x], sender_rank(self.effect, x), -failing[x].hops, x),
            )
            text = (
                f"after {cause.location}, messages from {puts[0].qmgr} to {puts[0].target} are "
                f"{failing[puts[0]].phrase}, until a later command has run"
            )
            yield concern(
                Kind.ORDER,
                verdict,
                text,
                [cause],
                affected_flows((x, 1.0, flows[x]) for x in puts),
                path=failing[puts[0]].path,
                fix=fix,
                safe_order=(self.statements[x].cause for x in order),
                accepted=not order and all(map(self.acceptance.covers, flows)),
                accept=() if order else map(opened_name, puts),
            )

    @cached_property
    def _steps(self) -> Steps:
        return Steps(self.effect, self.statements, self.edits)

    @cached_property
    def _puts(self) -> dict[Bits, list[Put]]:
        """The puts that work at both ends and can fail in between, by the commands they meet."""
        steps, found = self._steps, defaultdict(list)
        if not steps.can_fail:
            return {}
        compared = {x.put: x for x in self.changes}
        for put in dict.fromkeys(
            (*entry_points(self.effect.before.network), *self.traffic, *compared)
        ):
            met, change = steps.met_by(put), compared.get(put)
            works = not change or (_worked(change.before) and not change.new_harm)
            if works and met & steps.taking and met.bit_count() > 1:
                found[met].append(put)
        return {**found}

    def _unsafe(self, order: Sequence[int]) -> dict[int, _Failures]:
        """Return the commands after which puts begin to fail, if they run in this order."""
        position = {x: at for at, x in enumerate(order)}
        states: list[tuple[int, _State]] = []
        for met in self._puts:
            # The state after the last command is the end state.
            own = sorted(members(met), key=position.__getitem__)[:-1]
            prefixes = zip(own, accumulate((1 << x for x in own), or_), strict=True)
            states += (
                (x, _State(met, done)) for x, done in prefixes if self._steps.taking >> x & 1
            )
        self._examine(x for _, x in states)
        pairs = [
            (at, x._replace(done=x.done ^ 1 << at), x) for at, x in states if self._failures[x]
        ]
        self._examine(x for _, x, _ in pairs)
        unsafe: dict[int, _Failures] = defaultdict(dict)
        for at, old, new in pairs:
            for put, failure in self._failures[new].items():
                if put not in self._failures[old]:
                    unsafe[at][put] = failure
        return {**unsafe}

    def _examine(self, states: Iterable[_State]) -> None:
        """Find the failures of some states, in as few snapshots as first fit gives."""
        batches: list[_Batch] = []
        for state in dict.fromkeys(states):
            if state not in self._failures:
                self._failures[state] = {}
                if state.done and not any(x.add(state) for x in batches):
                    batches.append(_Batch(state.met, state.done, [state]))
        for batch in batches:
            with queries_released(self.effect.changed.snapshot.spark):
                self._follow(batch.done, batch.states)

    def _follow(self, done: Bits, states: Collection[_State]) -> None:
        start = self.effect.before
        snapshot, _ = applied(start.network.snapshot, (self.statements[x] for x in members(done)))
        effect = Effect(start, Network(snapshot, start.network.stated))
        puts = {y: x for x in states for y in self._puts[x.met] if effect.affects(y)}
        for change in effect.comparison(dict.fromkeys(puts, 0.0)).changes:
            if ending := failure_of(change):
                path = path_text(change.after, ending)
                failure = _Failure(ending.phrase, path, len(change.before.steps))
                self._failures[puts[change.put]][change.put] = failure

    def _remedy(self) -> tuple[Verdict, str, Sequence[int]]:
        """Return the verdict, the fix, and the commands involved in their safe order."""
        statements, indexes = self.statements, range(len(self.statements))
        # Nothing says in which order the files of different queue managers run.
        files = [[*own] for _, own in groupby(indexes, key=lambda x: statements[x].file)]
        if found := self._safe_order(files, lambda x: x.qmgr):
            names = ", then ".join(dict.fromkeys(statements[x].file for x in found[1]))
            return Verdict.OK, f"run the other files first, then {names}", found[0]
        if found := self._safe_order([[x] for x in indexes], lambda x: x.key):
            names = first_names([statements[x].cause.location for x in found[1]])
            return Verdict.HARM, f"move {names} to the end, in this order", found[0]
        return (
            Verdict.HARM,
            "no safe order was found. Use ALTER where you can, or stop the senders first",
            (),
        )

    def _safe_order(
        self, runs: Sequence[Sequence[int]], subject: Callable[[Statement], object]
    ) -> tuple[list[int], list[int]] | None:
        """Move unsafe runs to the end until none is left. Runs with one subject keep their order.

        Returns:
            The commands that were moved or that a failing put meets, and those that were moved.
        """
        tried: list[list[int]] = []
        moved: set[int] = set()
        involved: Bits = 0
        while (order := [y for x in runs for y in x]) not in tried and len(tried) <= _MOST_ORDERS:
            tried.append(order)
            if not (unsafe := self._unsafe(order)):
                shown = [x for x in order if x in moved or involved >> x & 1]
                is_valid = self._has_same_result(order, moved)
                return (shown, [x for x in order if x in moved]) if is_valid else None
            for put in {y for x in unsafe.values() for y in x}:
                involved |= self._steps.met_by(put)
            first, last, waiting = [], [], set[object]()
            for run in runs:
                own = {subject(self.statements[x]) for x in run}
                if waiting.isdisjoint(own) and unsafe.keys().isdisjoint(run):
                    first.append(run)
                else:
                    last.append(run)
                    waiting |= own
                    moved.update(run)
            runs = [*first, *last]
        return None

    def _has_same_result(self, order: Sequence[int], moved: Collection[int]) -> bool:
        """LIKE and default objects can make the result depend on the order."""
        qmgrs = {self.statements[x].qmgr for x in moved}
        own = [x for x in order if self.statements[x].qmgr in qmgrs]
        (new, rejects), (old, _) = (
            applied(self.effect.before.network.snapshot, (self.statements[y] for y in x))
            for x in (own, sorted(own))
        )
        return not (rejects or edits_between(new, old))


@dataclass
class _Batch:
    """States that one snapshot can hold, because they agree on every command that both meet."""

    met: Bits
    done: Bits
    states: list[_State]

    def add(self, state: _State) -> bool:
        """Add a state if it fits, and return whether it did."""
        if (self.done ^ state.done) & self.met & state.met:
            return False
        self.met, self.done = self.met | state.met, self.done | state.done
        self.states.append(state)
        return True
