"""Find the steps of a script after which messages fail for a while, and an order without any."""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final, NamedTuple

from clwl_spark.checks.findings import Finding, affected_flows
from clwl_spark.checks.review.acceptance import Acceptance
from clwl_spark.checks.review.edits import Edit, edits_between
from clwl_spark.checks.review.flows import path_text
from clwl_spark.checks.review.result import Kind, concern
from clwl_spark.checks.review.scripts import applied
from clwl_spark.checks.review.statements import Statement
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Ending, Place
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.snapshot import LEADS_TO
from clwl_spark.tables import columns as c
from clwl_spark.tables.journeys import Disposition

MOST_STATES: Final = 100
"""Intermediate states to examine. Each can take a planning pass for each hop."""


class _State(NamedTuple):
    paths: Paths
    failing: Mapping[Place, tuple[FlowChange, Ending]]
    is_valid: bool = True


@dataclass
class StepCheck:
    """Examines the states between the start and the end of a change.

    Attributes:
        effect: the whole change.
        statements: the commands that ran, in order.
        traffic: the recorded messages of each put.
        harmed: the puts that fail in the end too.
        acceptance: it applies only to failures that no other order avoids.
    """

    effect: Effect
    statements: Sequence[Statement]
    traffic: Mapping[Place, float]
    harmed: Collection[Place]
    acceptance: Acceptance
    _states: dict[frozenset[Statement], _State] = field(default_factory=dict)

    def concerns(self, edits: Sequence[Edit]) -> Iterator[Finding]:
        """Yield the unsafe steps among the commands that can affect a flow."""
        steps = self._steps(edits)
        self._states[frozenset(steps)] = _State(self.effect.after, {})
        self._states[frozenset()] = _State(self.effect.before, {})
        unsafe = {}
        for at, step in enumerate(steps[:MOST_STATES]):
            old, new = self._state(steps[:at]).failing, self._state(steps[: at + 1]).failing
            if failing := {x: y for x, y in new.items() if x not in old}:
                unsafe[step] = failing
        if rest := steps[MOST_STATES:]:
            text = f"only the end state of the last {len(rest):,} commands was checked"
            yield concern(Kind.NOT_CHECKED, Verdict.OK, text, [rest[0].cause])
        if not unsafe:
            return
        verdict, fix, order = self._remedy(steps)
        for step, failing in unsafe.items():
            flows = {x: self.traffic.get(x, 0.0) for x in failing}
            put = max(flows, key=lambda x: (flows[x], len(failing[x][0].before.steps)))
            change, ending = failing[put]
            text = (
                f"after {step.cause.location}, messages from {put.qmgr} to {put.target} are "
                f"{ending.phrase}, until a later command has run"
            )
            yield concern(
                Kind.ORDER,
                verdict,
                text,
                [step.cause],
                affected_flows((x, 1.0, messages) for x, messages in flows.items()),
                path=path_text(change.after, ending),
                fix=fix,
                safe_order=(x.cause for x in order),
                accepted=not order and all(map(self.acceptance.covers, flows)),
            )

    def _steps(self, edits: Sequence[Edit]) -> list[Statement]:
        """Select the commands whose object ends up routing differently, or changes repeatedly."""
        steps = [x for x in self.statements if x.command or x.operates_channel]
        counts = Counter(x.key for x in steps)
        lasting = {y for x in edits if x.interpreted or not x.is_altered for y in x.statements}
        steps = [x for x in steps if x in lasting or counts[x.key] > 1 or x.key[1] == "namelist"]
        # Existing flows cannot meet a new queue until something in use names it.
        network = self.effect.before.network
        used = {*network.defined}.union(
            *(network.snapshot.names("queues", x) for x in (c.QUEUE, *LEADS_TO))
        )
        used |= {
            x.key[2]
            for x in steps
            if x.key[1] != "queue" or x.key[2].startswith("SYSTEM.") or "CLCHNAME" in x.keywords
        }
        while True:
            kept = [x for x in steps if x.key[2] in used]
            named = {y for x in kept if x.command for y in x.command.attributes.values()}
            if named <= used:
                return kept
            used |= named

    def _remedy(self, steps: Sequence[Statement]) -> tuple[Verdict, str, Sequence[Statement]]:
        # Nothing says in which order the files of different queue managers run.
        runs = [[*own] for _, own in groupby(steps, key=lambda x: x.file)]
        if order := self._safe_order(runs, lambda x: x.qmgr):
            files = ", ".join(dict.fromkeys(x.file for x in order))
            return Verdict.OK, f"run the files in this order: {files}", order
        if order := self._safe_order([[x] for x in steps], lambda x: x.key):
            return Verdict.HARM, "move the commands into the safe order", order
        return (
            Verdict.HARM,
            "no safe order was found. Use ALTER where you can, or stop the senders first",
            (),
        )

    def _safe_order(
        self, runs: Sequence[Sequence[Statement]], subject: Callable[[Statement], object]
    ) -> list[Statement]:
        """Repeatedly take the first run that is safe. Runs with one subject keep their order."""
        done: list[Statement] = []
        pending = [*runs]
        while pending:
            waiting: set[object] = set()
            for run in pending:
                own = {*map(subject, run)}
                prefixes = ([*done, *run[: at + 1]] for at in range(len(run)))
                if waiting.isdisjoint(own) and all(map(self._is_safe, prefixes)):
                    break
                waiting |= own
            else:
                return []
            done += run
            pending.remove(run)
        # LIKE and default objects can make the result depend on the order.
        start = self.effect.before.network.snapshot
        moved, written = (applied(start, x)[0] for x in (done, [y for x in runs for y in x]))
        return [] if edits_between(moved, written) else done

    def _is_safe(self, done: Sequence[Statement]) -> bool:
        if frozenset(done) not in self._states and len(self._states) > 2 * MOST_STATES:
            return False
        state = self._state(done)
        return state.is_valid and not state.failing

    def _state(self, done: Sequence[Statement]) -> _State:
        key = frozenset(done)
        if key not in self._states:
            self._states[key] = self._next(self._state(done[:-1]), done)
        return self._states[key]

    def _next(self, state: _State, done: Sequence[Statement]) -> _State:
        start = self.effect.before
        snapshot, rejects = applied(start.network.snapshot, done)
        step = Effect(state.paths, Network(snapshot, start.network.stated))
        puts = [*step.possible_puts(members=True), *filter(step.affects, self.traffic)]
        old = start.flows(x for x in puts if x not in self.harmed)
        working = [x for x in old if not all(y.is_harm for y in old[x].endings)]
        failing = {x: y for x, y in state.failing.items() if x not in old}
        for put, flow in step.after.flows(working).items():
            change = FlowChange(old[put], flow)
            # Waiting for a channel that the script restarts is not a failure.
            endings = [x for x in change.new_harm if x.disposition != Disposition.WAITING]
            if endings and not change.is_new:
                failing[put] = change, endings[0]
        return _State(step.after, failing, not rejects)
