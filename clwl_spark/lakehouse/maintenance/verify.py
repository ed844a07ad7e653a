"""Verify that a lake's outcomes and hops agree with its routing state.

Their choices are replayed and compared with the state. Each binding must have the route of the last
message with its key, no message may have been routed more often than it was put, and the rows of
`hops` must form whole paths.

A queue manager whose state cannot be replayed is not a fault. It is listed as *untold*, with the
reason.

Source: SEMANTICS 6, P15, P16, P24.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from deltalake.exceptions import DeltaError
from pyarrow.dataset import Dataset
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, LakeStateError
from clwl_spark.lakehouse.counts.path_ids import with_path_ids
from clwl_spark.lakehouse.maintenance.forwarded import RANK, ForwardedReplay, outcomes_with_runs
from clwl_spark.lakehouse.maintenance.replay import (
    AnswerChoices,
    OutcomeParts,
    Outcomes,
    ReplayResult,
    Resets,
    replay_outcomes,
    snapshots_only_grew,
)
from clwl_spark.lakehouse.route.hops.coverage import hop_limit
from clwl_spark.lakehouse.runs.horizon import first_put_time, horizon
from clwl_spark.lakehouse.runs.intake.stream import MESSAGE_KEY
from clwl_spark.lakehouse.runs.progress import BATCH, find_losses, surplus_rows
from clwl_spark.lakehouse.runs.runs import (
    DONE,
    finished_runs,
    first_batch,
    imported_before,
    imported_semantics,
    last_restatement,
    newest_run,
    run_after,
    run_of_batch,
)
from clwl_spark.lakehouse.runs.state import (
    ORIGIN,
    Position,
    current_state_rows,
    earliest_after,
    state_chains,
    states_at,
    states_before,
    states_in,
)
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import read_selected
from clwl_spark.lakehouse.stored_snapshots.listing import known_snapshots
from clwl_spark.logs import OnProgress, ignore_progress
from clwl_spark.mq.algorithm.replay import NONE_MADE
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.mq.vocabulary import Bind, ObjectType
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.links.hops import empty_bytes
from clwl_spark.routing.plans.bucket_plans import BY_GROUP, BY_OPEN
from clwl_spark.routing.plans.plan_cache import PlanScope, gather_facts
from clwl_spark.routing.state import RoutingState, parse_state
from clwl_spark.routing.stored_bindings import BindingKey, Route
from clwl_spark.rows import only_keys, without_keys
from clwl_spark.snapshots.catalog import lake_semantics, snapshot_catalog
from clwl_spark.snapshots.history_resets import consecutive_pairs, read_resets
from clwl_spark.spark.frames import distinct_rows
from clwl_spark.tables import BALANCE_HISTORY, HOP_ENDINGS, HOPS, MESSAGES, OUTCOMES, PATHS, RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns
from clwl_spark.tables.normalize.by_arrow import normalize_table
from clwl_spark.tables.normalize.spellings import PADDING
from clwl_spark.tables.routing import FIRST_HOPS
from clwl_spark.tables.runs import HOP_LIMIT
from clwl_spark.tables.timestamps import FIRST, to_epoch_micros

_AT_ONCE: Final = 8_000_000
_NOTHING: Final = "nothing"
_IMPORT_DELETED: Final = (
    "clean-up has deleted the imported routing state that its outcomes start from"
)
_NO_START: Final = (
    "its older results were deleted or followed other rules, and it has no later saved routing "
    "state"
)
_NOT_ROUTED: Final = "nothing was routed since its routing state was imported"
_UNREAD: Final = "use --engine spark to check whether repeated keys were put more than once"
_BINDINGS_UNREAD: Final = "only Spark can read the messages table, so no binding was compared"
_EXIT: Final = "exit_function"
_EXIT_USED: Final = "the choices of later hops cannot be replayed without the workload exit"
_REPEATED: Final = "it forwarded duplicate messages, so the order of its choices is unknown"
_REORDERED: Final = "snapshots arrived out of order, so it is unknown when its history was reset"

ComparedBindings = dict[tuple[str, BindingKey], tuple[str, str] | None]
"""By queue manager and key: the stored route and that of the last message; None if they agree."""


@dataclass(frozen=True, slots=True)
class StateMismatch:
    """A value that differs between the stored state and the replayed one. `qmgr` may be blank."""

    qmgr: str
    what: str
    remembered: str
    replayed: str


@dataclass
class Verification:
    """The result of verifying a lake, with counts of what was compared.

    `untold` says, by queue manager, why it could not be compared.
    """

    queue_managers: int = 0
    outcomes: int = 0
    bindings: int = 0
    differences: list[StateMismatch] = field(default_factory=list)
    untold: dict[str, str] = field(default_factory=dict)

    def to_json(self) -> dict[str, Any]:
        return asdict(self)


def verify(
    lake: Lake, on_progress: OnProgress = ignore_progress, at_once: int = _AT_ONCE
) -> Verification:
    """Check the stored round-robin state against a replay of the stored routing results.

    Return the differences, for all hops. At most `at_once` outcomes are in memory together, unless
    one queue manager has more.

    Raises:
        EngineError: the lake's tables need Spark.
        LakeStateError: a run is unfinished, or the tables are from different times.
    """
    verdict = _verify_states(lake, on_progress, at_once)
    if hop_limit(lake):
        for qmgr, problem, count in broken_paths(lake):
            verdict.differences.append(StateMismatch(qmgr, problem, "0", str(count)))
    return verdict


def _verify_states(lake: Lake, on_progress: OnProgress, at_once: int) -> Verification:
    """Rebuild the routing state from the results, and return how the stored state differs."""
    last_run = newest_run(lake)
    if last_run is None:
        return Verification()
    if last_run[c.STATUS] != DONE:
        raise LakeStateError(
            f"cannot verify lake {lake.root} while a routing run is in progress or was killed. "
            "Wait for it, or run clwl route to finish it, then retry"
        )

    differences = list(_lost_or_surplus(lake))
    verdict = Verification(differences=differences)
    # An import replaces the state, so only the runs after the last one have led to it.
    first = imported_before(lake)
    runs = [run for run in finished_runs(lake) if run[BATCH] >= first]
    stored = _parse_states(states_in(current_state_rows(lake)))
    before = _states_before(lake, runs)
    # Without the starting states nothing can be replayed, but `balance_history` can be compared.
    if before is None:
        verdict.untold = dict.fromkeys(sorted(stored), _IMPORT_DELETED if runs else _NOT_ROUTED)
        differences += _history_differences(lake, stored)
        return verdict

    replay = _replay_lake(lake, last_run, runs, before, stored, on_progress, at_once)
    rebuilt = replay.result
    # A queue manager without outcomes to replay still has the state that it started with.
    replayed = {**replay.before, **rebuilt.sender_states}
    comparable = (stored.keys() | rebuilt.sender_states.keys()) - rebuilt.unreplayable.keys()
    for qmgr in comparable:
        states = (stored.get(qmgr, RoutingState()), replayed.get(qmgr, RoutingState()))
        differences += _differences(qmgr, *states)
    differences += _history_differences(lake, stored)
    for (qmgr, key), routes in replay.bindings.items():
        if routes:
            differences.append(StateMismatch(qmgr, _describe_key(key), *routes))
    for qmgr, count in replay.doubled.items():
        differences.append(StateMismatch(qmgr, "messages routed twice", "0", str(count)))
    differences.sort(key=lambda mismatch: mismatch.qmgr)
    verdict.queue_managers = len(comparable)
    verdict.outcomes = replay.outcome_count
    verdict.bindings = len(replay.bindings)
    verdict.untold = dict(sorted(rebuilt.unreplayable.items()))
    if _stored_bindings(stored) and not lake.reads_directly(MESSAGES.name):
        verdict.untold["bindings"] = _BINDINGS_UNREAD
    return verdict


def _replay_lake(  # noqa: PLR0913, PLR0917
    lake: Lake,
    last_run: Mapping[str, Any],
    runs: Sequence[Mapping[str, Any]],
    before: dict[str, RoutingState],
    stored: Mapping[str, RoutingState],
    on_progress: OnProgress,
    at_once: int,
) -> "_Replay":
    """Replay the outcomes and hops of some runs, a few queue managers at a time."""
    # Where the oldest outcomes cannot be replayed, the replay starts from a saved state instead.
    kept_from = max(_kept_from(lake), _current_rules_from(lake))
    start_positions, saved_states = _saved_before(lake, kept_from)
    # A restatement has replaced the outcomes of the runs before it, so those count as its batch.
    restated_batch = last_restatement(lake)
    application = run_after(last_run).once(OUTCOMES.name).application
    batch_ids = {run[BATCH] for run in runs}
    parts = OutcomeParts(lake, application, batch_ids, restated_batch, start_positions)
    current_runs = [run for run in runs if run[BATCH] >= restated_batch]
    resets, used_snapshots = _resets_by_batch(lake, current_runs)
    is_whole = not imported_before(lake)
    replay = _Replay(lake, stored, before | saved_states, resets, used_snapshots, is_whole)
    # A sender that needs a saved state and has none cannot be replayed.
    replay.give_up(start_positions.keys() - saved_states.keys(), _NO_START)
    groups = parts.senders(at_once)
    done = 0
    total = sum(map(len, groups))
    on_progress("queue managers", done, total)
    for qmgrs in groups:
        replay.add(qmgrs, parts.of(qmgrs))
        done += len(qmgrs)
        on_progress("queue managers", done, total)
    replay.add_forwarded(kept_from, at_once)
    return replay


def _lost_or_surplus(lake: Lake) -> Iterator[StateMismatch]:
    for table, batches in find_losses(lake).by_table().items():
        listed = ", ".join(map(str, batches))
        yield StateMismatch("", f"batches of {table}", _NOTHING, f"{listed}: run clwl state repair")
    for table, (written, stored) in surplus_rows(lake).items():
        yield StateMismatch("", f"rows of {table}", str(written), str(stored))


def _parse_states(payloads: Mapping[str, bytes]) -> dict[str, RoutingState]:
    return {qmgr: parse_state(payload, qmgr) for qmgr, payload in payloads.items()}


def _kept_from(lake: Lake) -> int:
    """Return the put time from which all outcomes still exist; FIRST if none was deleted."""
    oldest = horizon(lake)
    if oldest is None:
        return FIRST
    # The horizon is about messages, and their outcomes may still exist from an earlier time on. An
    # outcome that was routed out of order is no proof of that, as those around it may be deleted.
    in_order = lake.read(OUTCOMES.name).where(~F.col(c.OUT_OF_ORDER))
    return min(to_epoch_micros(oldest), first_put_time(in_order))


def _current_rules_from(lake: Lake) -> int:
    """Return the put time after all results of the batches before `first_batch`; FIRST if none."""
    if not first_batch(lake):
        return FIRST
    earlier = outcomes_with_runs(lake).where(F.col(BATCH) < first_batch(lake))
    ((newest,),) = earlier.agg(F.max(F.unix_micros(c.PUT_TIME))).collect()
    return FIRST if newest is None else int(newest) + 1


def _saved_before(lake: Lake, time: int) -> tuple[dict[str, Position], dict[str, RoutingState]]:
    """Return where each sender's replay has to start, if the outcomes before `time` were deleted.

    That is its earliest state after which it routed only puts from `time` on. The result has the
    positions of these states, and the states themselves. A sender that needs no deleted outcome is
    in neither. One that has only its current state left has a position but no state, and cannot be
    replayed.
    """
    chains = state_chains(lake) if time > FIRST else {}
    starts = {}
    for qmgr, chain in chains.items():
        start = next(
            state for index, state in enumerate(chain) if earliest_after(chain, index) >= time
        )
        if start != ORIGIN:
            starts[qmgr] = start
    # The last state of a chain is the current one, which is not in `saved_states`.
    saved_starts = {qmgr: start for qmgr, start in starts.items() if start != chains[qmgr][-1]}
    return starts, _parse_states(states_at(lake, saved_starts))


@dataclass
class _Replay:
    """The states that the outcomes have led to so far, and the bindings that differ.

    Attributes:
        stored: the states that the replay should reach.
        before: the states that it starts from.
        batches: by batch ID, the snapshots that it knew and the histories that they reset.
        used_snapshots: the names of the snapshots that any of those batches used.
        is_whole: no state was imported after the lake's first outcomes.
    """

    lake: Lake
    stored: Mapping[str, RoutingState]
    before: Mapping[str, RoutingState]
    batches: Mapping[int, Resets]
    used_snapshots: set[str]
    is_whole: bool
    outcome_count: int = 0
    result: ReplayResult = field(default_factory=ReplayResult)
    bindings: ComparedBindings = field(default_factory=dict)
    doubled: Counter[str] = field(default_factory=Counter)

    def give_up(self, qmgrs: Collection[str], why: str) -> None:
        """Note why some queue managers' states cannot be replayed."""
        self.result.unreplayable |= dict.fromkeys(qmgrs, why)

    def add(self, qmgrs: Sequence[str], outcomes: Outcomes) -> None:
        """Replay some queue managers' routing results, and keep the rebuilt round-robin states.

        Wrong bindings and messages routed twice are noted.
        """
        choices = _choices_made(self.lake, outcomes, self.used_snapshots)
        rebuilt = replay_outcomes(
            outcomes, choices, self.before, self.batches, is_whole=self.is_whole
        )
        self.result.sender_states |= rebuilt.sender_states
        self.result.unreplayable |= rebuilt.unreplayable

        states = only_keys(self.stored, set(qmgrs) - rebuilt.unreplayable.keys())
        self.bindings |= compare_bindings(self.lake, states, outcomes, choices)
        try:
            self.doubled += count_doubled_messages(self.lake, outcomes)
        except EngineError:
            # Only Spark can read `messages`. The table's name takes the place of a queue manager.
            self.give_up([MESSAGES.name], _UNREAD)
        self.outcome_count += len(outcomes.answer)

    def add_forwarded(self, kept_from: int, at_once: int) -> None:
        """Replay again, with their hops, the queue managers that messages were forwarded to.

        `kept_from` is the put time from which all outcomes still exist.
        """
        # A state's `arrivals` counts the puts that were forwarded to it.
        qmgrs = {qmgr for qmgr, state in self.stored.items() if state.forwarded.arrivals}
        # Also replay the queue managers that only `hops` shows to have forwarded puts. That is
        # skipped after an import, as `hops` may then have rows from before it.
        if self.lake.exists(HOPS.name) and self.is_whole:
            later_hops = self.lake.read(HOPS.name).where(F.col(hop_columns.HOP) > 1)
            qmgrs.update(qmgr for (qmgr,) in distinct_rows(later_hops, hop_columns.AT_QMGR) if qmgr)
        if qmgrs:
            self._replay_with_hops(qmgrs, kept_from, at_once)

    def _replay_with_hops(self, qmgrs: set[str], kept_from: int, at_once: int) -> None:
        """Replace the replay of some queue managers' own puts by one that includes their hops."""
        lake = self.lake
        outcomes = outcomes_with_runs(lake).where(F.col(BATCH) >= imported_before(lake))
        # Hops may have been deleted whose outcomes remain.
        oldest_hop = first_put_time(lake.read_or_empty(HOPS.name))
        if oldest_hop > first_put_time(outcomes.where(F.col(HOP_LIMIT).isNotNull())):
            kept_from = max(kept_from, oldest_hop)
        positions, saved = _saved_before(lake, kept_from)
        # The first replay's reasons for giving up no longer apply.
        self.result.unreplayable = without_keys(self.result.unreplayable, qmgrs)
        without_start = qmgrs & (positions.keys() - saved.keys())
        self.give_up(without_start, _NO_START)
        # A queue manager without a position is replayed from its very first put.
        before = {**self.before, **saved}
        # With a doubt, a queue manager that differs is listed as unreplayable, and not as a fault.
        doubt = "" if snapshots_only_grew(self.batches) else _REORDERED
        # The plans of later hops may have to be made again, which is done without the exit.
        if any(lake.in_memory(RUNS.name)[_EXIT].to_pylist()):
            doubt = _EXIT_USED
        replay = ForwardedReplay(lake, outcomes, self.batches)
        for group in replay.parts(qmgrs - without_start, at_once):
            starts = {qmgr: before.get(qmgr, RoutingState()) for qmgr in group}
            # If no sender needs a saved state, the replay covers all batches, from 0.
            rebuilt, puts = replay.replay(starts, first_batch=None if positions else 0)
            if puts:
                # The order of a queue manager's choices is unknown if it has forwarded duplicates.
                left_out = rebuilt.unreplayable.keys() | replay.repeated
                states = only_keys(self.stored, set(group) - left_out)
                self.bindings |= compare_bindings(lake, states, *puts)
            self.result.sender_states |= rebuilt.sender_states
            self.result.unreplayable |= rebuilt.unreplayable
            for qmgr, state in rebuilt.sender_states.items():
                why = _REPEATED if qmgr in replay.repeated else doubt
                if why and any(_differences(qmgr, self.stored.get(qmgr, RoutingState()), state)):
                    self.result.unreplayable[qmgr] = why


def _choices_made(lake: Lake, outcomes: Outcomes, used: set[str]) -> AnswerChoices:
    """Look up the route and channel behind each distinct outcome, in the stored plans.

    `used` has the names of the snapshots that the runs used.
    """
    # Put the snapshots in order of validity. Those that the catalog no longer dates come last.
    heads = snapshot_catalog(lake).ordered
    dated = [
        head.snapshot_id
        for head in heads
        if head.valid_from is not None and head.snapshot_id in used
    ]
    snapshots = [*dated, *sorted(used.difference(dated))]
    plan_ids = frozenset(outcomes.answers[c.PLAN_ID].to_pylist())
    scope = PlanScope(snapshots, plan_ids, lake_semantics(lake).by_factor)
    return AnswerChoices.from_facts(outcomes.answers, gather_facts(lake, scope).facts, snapshots)


def _states_before(lake: Lake, runs: Sequence[Mapping[str, Any]]) -> dict[str, RoutingState] | None:
    """Return the routing states from which the first of these runs started.

    They are empty unless a state was imported. After an import, the result is None if there are no
    `runs`, or if clean-up has deleted the imported states.
    """
    if imported_semantics(lake) is None:
        return {}
    if not runs:
        return None
    try:
        return _parse_states(states_before(lake, run_of_batch(lake, runs[0][BATCH])))
    except (EngineError, DeltaError, OSError, pa.ArrowException):
        return None


def _resets_by_batch(
    lake: Lake, runs: Sequence[Mapping[str, Any]]
) -> tuple[dict[int, Resets], set[str]]:
    """Return each run's `Resets` by batch ID, and the names of all snapshots that the runs used.

    A `Resets` has the snapshots that a batch knew, and which of them restart whose round robin.
    """
    batch_ids = {run[BATCH] for run in runs}
    by_batch: dict[int, Resets] = {}
    used: set[str] = set()
    for group in known_snapshots(lake, min(batch_ids, default=0)):
        # Each batch of a group used the first `count` of its names.
        counts = only_keys(group.counts, batch_ids)
        if not counts:
            continue
        resets = read_resets(lake, consecutive_pairs(group.names))
        for batch_id, count in counts.items():
            by_batch[batch_id] = Resets(group.names, resets, count)
        used.update(group.names[: max(counts.values())])
    return dict(sorted(by_batch.items())), used


def _differences(qmgr: str, stored: RoutingState, rebuilt: RoutingState) -> Iterator[StateMismatch]:
    numbers = (
        ("counter", stored.counter, rebuilt.counter),
        ("highest_put_seq", stored.highest_put_seq, rebuilt.highest_put_seq),
        ("arrivals", stored.forwarded.arrivals, rebuilt.forwarded.arrivals),
    )
    for what, stored_number, rebuilt_number in numbers:
        if stored_number != rebuilt_number:
            yield StateMismatch(qmgr, what, str(stored_number), str(rebuilt_number))
    # `brought` has the snapshots whose resets of the round robin were applied.
    for snapshot_id in sorted(stored.brought ^ rebuilt.brought):
        sides = ("brought", _NOTHING) if snapshot_id in stored.brought else (_NOTHING, "brought")
        yield StateMismatch(qmgr, f"reset of {snapshot_id}", *sides)
    yield from _balance_differences(qmgr, "channel", stored.balance, rebuilt.balance)


Balance = Mapping[tuple[str, str], tuple[int, int]]


def _balance_differences(
    qmgr: str, what: str, stored: Balance, rebuilt: Balance
) -> Iterator[StateMismatch]:
    """Yield each (destination, channel) whose sequence number or factor differs."""
    describe = "number {}, factor {}".format
    for dest_qmgr, channel in sorted(stored.keys() | rebuilt.keys()):
        stored_text = describe(*stored.get((dest_qmgr, channel), (0, 0)))
        rebuilt_text = describe(*rebuilt.get((dest_qmgr, channel), (0, 0)))
        if stored_text != rebuilt_text:
            yield StateMismatch(qmgr, f"{what} {channel} to {dest_qmgr}", stored_text, rebuilt_text)


def _history_differences(lake: Lake, stored: Mapping[str, RoutingState]) -> Iterator[StateMismatch]:
    history: dict[str, dict[tuple[str, str], tuple[int, int]]] = defaultdict(dict)
    for qmgr, dest_qmgr, channel, number, factor in as_tuples(lake.in_memory(BALANCE_HISTORY.name)):
        history[qmgr][dest_qmgr, channel] = (number, factor)
    for qmgr, state in stored.items():
        # The table has no row for a channel that was never chosen, whose number is 0.
        chosen = {
            channel: counters for channel, counters in state.balance.items() if counters[0] > 0
        }
        what = f"{BALANCE_HISTORY.name}: channel"
        yield from _balance_differences(qmgr, what, history[qmgr], chosen)


_KEY: Final = "key"
_ROW: Final = "row"
_KIND: Final = "kind"
_HAS_NO_ID: Final = "names_none"


class _Binding(NamedTuple):
    """A queue manager's stored binding: the parts of its `BindingKey`, and its route."""

    qmgr: str
    by_group: bool
    key_id: int | bytes | None
    object_name: str
    object_qmgr: str
    route: Route

    @property
    def key(self) -> BindingKey:
        return self.by_group, self.key_id, self.object_name, self.object_qmgr


class _BindingKind(NamedTuple):
    """How the messages of a bound open, or of a group, are recognized.

    Attributes:
        code: BY_OPEN or BY_GROUP, as a plan gives its default.
    """

    by_group: bool
    id_column: str
    option: Bind
    code: int


_BINDING_KINDS: Final = (
    _BindingKind(by_group=False, id_column=c.OPEN_ID, option=Bind.ON_OPEN, code=BY_OPEN),
    _BindingKind(by_group=True, id_column=c.GROUP_ID, option=Bind.ON_GROUP, code=BY_GROUP),
)


def compare_bindings(
    lake: Lake,
    states: Mapping[str, RoutingState],
    outcomes: Outcomes,
    choices: AnswerChoices,
    turns: pa.Table | None = None,
) -> ComparedBindings:
    """Compare each stored binding with the route of its last message, if the lake has that.

    Pass the `turns` of `ReplayedPuts` if the outcomes include forwarded puts.

    The result has None for a binding that agrees, and otherwise the two routes as text.
    """
    bindings = _stored_bindings(states)
    all_messages = lake.dataset(MESSAGES.name) if bindings else None
    # If only Spark can read the table, no binding is compared. The result of `verify` says so.
    if all_messages is None:
        return {}
    messages = _messages_with_keys(all_messages, bindings, turns)
    last_answers = _last_answer_by_key(messages, outcomes, choices)
    answers = outcomes.answers.to_pylist()

    compared: ComparedBindings = {}
    for binding_index, answer_index in last_answers.items():
        binding = bindings[binding_index]
        answer = answers[answer_index]
        if answer[c.REASON] != 0:
            continue  # A put that failed on its route (R5) does not name the route.
        dest_qmgr, dest_object, channel, cluster, is_local = binding.route
        stored = (dest_qmgr, dest_object, *((None, None) if is_local else (channel, cluster)))
        taken = (answer[c.DEST_QMGR], answer[c.DEST_OBJECT], answer[c.CHANNEL], answer[c.CLUSTER])
        compared[binding.qmgr, binding.key] = None if stored == taken else (str(stored), str(taken))
    return compared


def _stored_bindings(states: Mapping[str, RoutingState]) -> list[_Binding]:
    return [
        _Binding(qmgr, *key, route)
        for qmgr, state in states.items()
        for key, (route, _) in state.bindings.items()
    ]


def _messages_with_keys(
    messages: Dataset, bindings: Sequence[_Binding], turns: pa.Table | None
) -> pa.Table:
    """Return the messages that may belong to one of these bound opens or message groups.

    If `turns` is given, a message has a row for each hop at which it took a turn.

    Grain: one row per message: (qmgr, put_seq, message_id, bind), `key` as an index into
    `bindings`, and `kind` BY_OPEN or BY_GROUP.
    """
    # A forwarded message is stored under the queue manager on which it was first put. Other
    # senders' messages are not read, because open IDs repeat across queue managers.
    senders = (
        [binding.qmgr for binding in bindings]
        if turns is None
        else turns[c.QMGR].unique().to_pylist()
    )
    is_theirs = pc.utf8_trim(pc.field(c.QMGR), PADDING).isin(pa.array(set(senders), pa.string()))
    tables = []
    for kind in _BINDING_KINDS:
        of_kind = {
            index: binding
            for index, binding in enumerate(bindings)
            if binding.by_group is kind.by_group
        }
        if not of_kind:
            continue
        id_type = messages.schema.field(kind.id_column).type
        ids = pa.array([binding.key_id for binding in of_kind.values()], id_type)
        puts = _puts_with_ids(messages.filter(is_theirs), kind.id_column, ids, turns)
        tables.append(_match_bindings(puts, of_kind, ids, kind))
    return pa.concat_tables(tables)


def _puts_with_ids(
    messages: Dataset, id_column: str, ids: pa.Array, turns: pa.Table | None
) -> pa.Table:
    """Read the puts to queues that have one of these open or group IDs.

    With `turns`, each message is returned once for every hop at which it took a turn.
    """
    columns = [*MESSAGE_KEY, c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR, c.BIND, id_column]
    puts = normalize_table(read_selected(messages, columns, (id_column, ids)))
    puts = _fill_nulls(puts, c.BIND, Bind.AS_Q_DEF.value)
    if turns is not None:
        puts = _at_each_turn(puts, turns, id_column)
    # Publications are never bound.
    is_to_queue = pc.not_equal(pc.fill_null(puts[c.OBJECT_TYPE], ""), ObjectType.TOPIC.value)
    return _fill_nulls(puts.filter(is_to_queue), c.OBJECT_QMGR, "")


def _match_bindings(
    puts: pa.Table, bindings: Mapping[int, _Binding], ids: pa.Array, kind: _BindingKind
) -> pa.Table:
    """Join puts to the bindings of one kind, which are given by index and have the IDs `ids`."""
    rows = [
        {
            c.QMGR: binding.qmgr,
            c.OBJECT_NAME: binding.object_name,
            c.OBJECT_QMGR: binding.object_qmgr,
            _KEY: index,
        }
        for index, binding in bindings.items()
    ]
    keys = pa.Table.from_pylist(rows).append_column(kind.id_column, ids)
    key_columns = [c.QMGR, kind.id_column, _HAS_NO_ID, c.OBJECT_NAME, c.OBJECT_QMGR]
    puts = _joinable(puts, kind.id_column)
    matched = puts.join(_joinable(keys, kind.id_column), key_columns, join_type="inner")

    # With AS_Q_DEF, the queue's DEFBIND decides. That is checked later, against the plan.
    may_bind = pc.is_in(matched[c.BIND], pa.array([kind.option.value, Bind.AS_Q_DEF.value]))
    matched = matched.filter(may_bind).select([*MESSAGE_KEY, c.BIND, _KEY])
    return matched.append_column(_KIND, pa.array(np.full(matched.num_rows, kind.code)))


def _at_each_turn(messages: pa.Table, turns: pa.Table, id_column: str) -> pa.Table:
    """Return each message once for every hop at which it took a turn, as the put made there.

    Each row has the hop's queue manager, so it can be matched with the bindings there. A channel's
    put at a later hop keeps the group ID, but not the open ID or the bind option.
    """
    options = _with_comparable_ids(messages.select([*MESSAGE_KEY, c.BIND, id_column]))
    puts = turns.join(options, list(MESSAGE_KEY))
    is_first_hop = pc.equal(puts[hop_columns.HOP], 1)

    columns = {name: puts[name] for name in messages.column_names}
    columns[c.QMGR] = puts[hop_columns.AT_QMGR]
    # The replay numbers a queue manager's own and forwarded puts by rank, instead of by put_seq.
    columns[c.PUT_SEQ] = puts[RANK]
    columns[c.BIND] = pc.if_else(is_first_hop, puts[c.BIND], Bind.AS_Q_DEF.value)
    if id_column == c.OPEN_ID:
        columns[id_column] = pc.if_else(is_first_hop, puts[id_column], None)
    return pa.table(columns).cast(messages.schema)


def _joinable(table: pa.Table, name: str) -> pa.Table:
    """Fill the nulls of an ID column so that it can be joined, and mark where they were."""
    is_null = pc.is_null(table[name])
    empty = 0 if pa.types.is_integer(table[name].type) else b""
    return _fill_nulls(table, name, empty).append_column(_HAS_NO_ID, is_null)


def _fill_nulls(table: pa.Table, name: str, value: Any) -> pa.Table:  # noqa: ANN401
    position = table.schema.get_field_index(name)
    return table.set_column(position, name, pc.fill_null(table[name], value))


def _with_comparable_ids(rows: pa.Table) -> pa.Table:
    """Replace null message IDs, which would match nothing in a join."""
    return _fill_nulls(rows, c.MESSAGE_ID, b"")


def _last_answer_by_key(
    messages: pa.Table, outcomes: Outcomes, choices: AnswerChoices
) -> dict[int, int]:
    """Return, for each binding, the answer of the last message that used it.

    Both are given as indexes: into the list of bindings, and into `outcomes.answers`. `messages` is
    the result of `_messages_with_keys`.
    """
    # Join each message to its outcome.
    outcome_keys = pa.table(
        {
            c.QMGR: outcomes.answers[c.QMGR].take(pa.array(outcomes.answer)),
            c.PUT_SEQ: outcomes.order[c.PUT_SEQ],
            c.MESSAGE_ID: outcomes.order[c.MESSAGE_ID],
            _ROW: pa.array(np.arange(len(outcomes.answer))),
        }
    )
    routed = _with_comparable_ids(messages).join(
        _with_comparable_ids(outcome_keys), list(MESSAGE_KEY), join_type="inner"
    )
    outcome_row = routed[_ROW].to_numpy()
    binding = routed[_KEY].to_numpy()
    answer = outcomes.answer[outcome_row]

    # A message counts if it has the binding's option, and has followed or made the binding.
    names_the_option = pc.not_equal(routed[c.BIND], Bind.AS_Q_DEF.value).to_numpy()
    has_it_by_default = choices.bind_default[answer] == routed[_KIND].to_numpy()
    was_bound = outcomes.answers[c.BOUND].to_numpy(zero_copy_only=False)[answer]
    # A message makes a binding if it chose a channel, or if the local instance is the only route.
    made_binding = (choices.channel[answer] != NONE_MADE) | choices.is_local_only[answer]
    uses_binding = (names_the_option | has_it_by_default) & (was_bound | made_binding)
    uses_binding &= ~choices.is_publication[answer]

    # In routing order, each binding's last message overwrites the earlier ones in the dict.
    order = np.lexsort((routed[c.PUT_SEQ].to_numpy(), outcomes.batch[outcome_row]))
    order = order[uses_binding[order]]
    return dict(zip(binding[order].tolist(), answer[order].tolist(), strict=True))


def _describe_key(key: BindingKey) -> str:
    """Describe a binding in words, such as `binding of open 7 to Q1 at QM2`."""
    by_group, key_id, object_name, object_qmgr = key
    target = f"{object_name} at {object_qmgr}" if object_qmgr else object_name
    if key_id is None:
        return f"binding of the open without an open_id to {target}"
    kind = "group" if by_group else "open"
    shown_id = key_id.hex() if isinstance(key_id, bytes) else key_id
    return f"binding of {kind} {shown_id} to {target}"


_ANSWER: Final = "answer"
_TIMES_ROUTED: Final = "sets"


def count_doubled_messages(lake: Lake, outcomes: Outcomes) -> Counter[str]:
    """Count, by queue manager, the messages that were routed more often than they were put.

    A message that is no longer in the table cannot be checked and is not counted.

    Raises:
        EngineError: some keys repeat, and only Spark can read `messages`.
    """
    repeated = _repeated_keys(outcomes)
    if not repeated.num_rows:
        return Counter()

    put_seqs = pc.unique(repeated[c.PUT_SEQ]).to_pylist()
    messages = lake.in_memory(MESSAGES.name, c.PUT_SEQ, put_seqs, names=MESSAGE_KEY)
    messages = normalize_table(_with_comparable_ids(messages))
    times_put = messages.group_by(list(MESSAGE_KEY)).aggregate([([], "count_all")])
    compared = repeated.join(times_put, list(MESSAGE_KEY), join_type="inner")
    doubled = compared.filter(pc.field(_TIMES_ROUTED) > pc.field("count_all"))
    return Counter(doubled[c.QMGR].to_pylist())


def _repeated_keys(outcomes: Outcomes) -> pa.Table:
    """Return the keys of the messages that were routed more than once, and at least how often.

    Counting outcomes is not enough, because one publication has a different outcome for each copy.
    A message was routed again if an outcome repeats exactly, or if its outcomes differ in their
    batch or in `out_of_order`.
    """
    rows = _outcomes_sharing_a_put_seq(outcomes)
    # Within a batch, a message was routed as often as its most frequent outcome occurs. The
    # batches' numbers are then added up.
    routing = [*MESSAGE_KEY, c.OUT_OF_ORDER, "batch"]
    equal_outcomes = rows.group_by([*routing, _ANSWER]).aggregate([([], "count_all")])
    times_by_batch = equal_outcomes.group_by(routing).aggregate([("count_all", "max")])
    times = times_by_batch.group_by(list(MESSAGE_KEY)).aggregate([("count_all_max", "sum")])
    times = times.rename_columns({"count_all_max_sum": _TIMES_ROUTED})
    return times.filter(pc.field(_TIMES_ROUTED) > 1)


def _outcomes_sharing_a_put_seq(outcomes: Outcomes) -> pa.Table:
    """Return the outcomes whose sender and put_seq occur twice, with their answer and batch."""
    sender_of_answer, _ = pd.factorize(outcomes.answers[c.QMGR].to_numpy())
    puts = pd.DataFrame(
        {c.QMGR: sender_of_answer[outcomes.answer], c.PUT_SEQ: outcomes.order[c.PUT_SEQ].to_numpy()}
    )
    positions = np.flatnonzero(puts.duplicated(keep=False))

    answer = pa.array(outcomes.answer[positions])
    rows = outcomes.order.take(pa.array(positions))
    rows = rows.append_column(_ANSWER, answer)
    rows = rows.append_column(c.QMGR, outcomes.answers[c.QMGR].take(answer))
    rows = rows.append_column("batch", pa.array(outcomes.batch[positions]))
    return _with_comparable_ids(rows)


_COPIED: Final = other_than(among(HOPS.names, FIRST_HOPS.names), c.BOUND, c.RUN_ID)
_STORED_ID: Final = "stored_id"


def broken_paths(lake: Lake) -> Iterator[tuple[str, str, int]]:
    """Yield (queue manager, problem, row count) for the outcomes and paths that do not match."""
    is_current = F.unix_micros(c.PUT_TIME) >= _current_rules_from(lake)
    outcomes = lake.read_or_empty(OUTCOMES.name).where(is_current & F.isnotnull(c.PATH_ID))
    paths = lake.read_or_empty(PATHS.name)
    # A path's ID is the hash of its rows, so a row that is changed, lost or repeated shows.
    used = paths.join(outcomes.select(c.PATH_ID).distinct(), c.PATH_ID)
    hashed = with_path_ids(used.withColumnRenamed(c.PATH_ID, _STORED_ID), _STORED_ID)
    first_hops = lake.read_or_empty(HOPS.name).where(is_current & (F.col(hop_columns.HOP) == 1))
    # An ending can have several rows. A path repeats the FINAL columns of the first, the worst.
    endings = lake.read_or_empty(HOP_ENDINGS.name).where(F.col(hop_columns.ORDINAL) == 0)
    ending = [hop_columns.ENDING_ID, *hop_columns.FINAL]
    ended = used.dropna(subset=[hop_columns.DISPOSITION]).select(c.QMGR, *ending).distinct()
    problems = {
        "outcomes whose path is missing": outcomes.join(paths, c.PATH_ID, "left_anti"),
        "rows of paths that were changed": hashed.where(F.col(c.PATH_ID) != F.col(_STORED_ID)),
        "first hops that differ from their outcomes": _surplus(first_hops, outcomes, _COPIED),
        "hops that differ from their endings": _surplus(ended, endings, ending, once=False),
    }
    for problem, rows in problems.items():
        for qmgr, count in sorted(rows.groupBy(c.QMGR).count().collect(), key=str):
            yield qmgr, problem, count


def _surplus(
    rows: DataFrame, others: DataFrame, names: Sequence[str], *, once: bool = True
) -> DataFrame:
    """Return the keys that `rows` have and `others` lack, as (qmgr, hash of the key, count).

    A key consists of the columns `names`. With `once`, each row of `others` matches only one of
    `rows`, so a key that `others` have less often is returned too.
    """

    def comparable(name: str) -> Column:
        return F.coalesce(F.col(name), empty_bytes()) if name == c.MESSAGE_ID else F.col(name)

    key = F.xxhash64(*map(comparable, names)).alias("key")
    counts = rows.groupBy(c.QMGR, key).count()
    other_counts = others.groupBy(key).agg(F.count(F.lit(1)).alias("others"))
    needed = F.col("count") if once else F.lit(1)
    return counts.join(other_counts, "key", "left").where(F.coalesce("others", F.lit(0)) < needed)
