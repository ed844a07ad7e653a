"""Compute the routes that would apply if a status or an attribute were different.

Each supposition is tried on all plans of a queue manager at once, with the package's own rules.
Suppositions that leave the same routes cannot be distinguished, so the first represents them all.

Source: SEMANTICS 3, 4.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import pairwise
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import SparkSession

from clwl_spark.analyses.conform.evidence import SEEN_COLUMNS, SenderEvidence
from clwl_spark.mq.algorithm.replay import DIFFERS
from clwl_spark.mq.algorithm.rules import EXIT
from clwl_spark.mq.vocabulary import STATUS_TIERS, Algorithm, PlanKind
from clwl_spark.planning.plans import BASE_ID, NEW, patch_candidates
from clwl_spark.rules import apply_rules
from clwl_spark.rules.marking import CHOICE_KEY, in_play
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import columns as c

_IDENTITY_COLUMNS: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)
"""The rules only test these columns for equality between two rows of a choice."""
_UNUSED_BY_RULES: Final = (c.STATUS, c.CLWLWGHT, c.ELIMINATED_BY)
_ROW: Final = "row"


def surviving_candidates(spark: SparkSession, rows: pa.Table, algorithm: Algorithm) -> pa.Table:
    """Rerun MQ's cluster workload rules on candidate destinations; return those not eliminated.

    For speed, the rules run only once for all puts whose candidates have the same attributes. Most
    do, because a hypothesis changes few of them and a cluster's queues differ in little but names.
    """
    rows = rows.sort_by([(x, "ascending") for x in CHOICE_KEY])
    inputs = rows.drop_columns([*_UNUSED_BY_RULES])
    stands_for = _representative_rows(inputs)
    representatives = pa.array(np.unique(stands_for))
    frame = frame_from_arrow(
        spark, inputs.take(representatives).append_column(_ROW, representatives)
    )
    left = to_arrow(apply_rules(frame, algorithm).where(in_play()).select(_ROW))
    survivors = rows.filter(np.isin(stands_for, left[_ROW].to_numpy()))
    at = survivors.schema.get_field_index(c.ELIMINATED_BY)
    return survivors.set_column(
        at, survivors.field(at), pa.nulls(survivors.num_rows, survivors.field(at).type)
    )


def _representative_rows(rows: pa.Table) -> NDArray[np.int64]:
    """Return, for each candidate destination, the index of its twin in the first equivalent put.

    Puts are equivalent if their candidates have the same attributes, so the workload rules need to
    run for only one of them. The rows must be sorted by `CHOICE_KEY`.
    """
    cells: pd.DataFrame = rows.to_pandas(strings_to_categorical=True)
    position = cells.groupby([*CHOICE_KEY]).cumcount()
    choice = (position == 0).cumsum()
    for name in _IDENTITY_COLUMNS:
        cells[name] = position.groupby([choice, cells[name].cat.codes]).transform("min")
    compared = [x for x in cells if x not in CHOICE_KEY]
    kinds = cells.groupby(compared, sort=False, dropna=False, observed=True).ngroup().to_numpy()
    starts = [*np.flatnonzero(position == 0).tolist(), len(cells)]
    first_starts: dict[bytes, int] = {}
    first = [first_starts.setdefault(kinds[a:b].tobytes(), a) for a, b in pairwise(starts)]
    offsets: NDArray[np.int64] = np.repeat(np.array(first, np.int64), np.diff(starts))
    return offsets + position.to_numpy()


class MismatchCause(StrEnum):
    """Why MQ's records differ from the prediction."""

    STATUS_KNOWN_LATE = "STATUS_KNOWN_LATE"
    HISTORY_BEFORE_TRACE = "HISTORY_BEFORE_TRACE"
    ADMINISTRATION = "ADMINISTRATION"
    OTHER_PUTTERS = "OTHER_PUTTERS"
    WEIGHT = "WEIGHT"
    PARTIAL_VIEW = "PARTIAL_VIEW"
    EXIT = "EXIT"
    VERSION = "VERSION"
    UNKNOWN = "UNKNOWN"


ChannelTo = tuple[str, str]
"""(dest_qmgr, channel)."""
_WORST_TIER: Final = max(STATUS_TIERS.values())
_RANKING_COLUMNS: Final = (c.CHANNEL_RANK, c.QUEUE_RANK, c.NETPRTY, c.CHANNEL_PRTY, c.QUEUE_PRTY)
_QUEUE_COLUMNS: Final = (c.QUEUE_RANK, c.QUEUE_PRTY)
_ATTRIBUTE_LABELS: Final = {
    c.CHANNEL_RANK: "CLWLRANK of",
    c.QUEUE_RANK: "CLWLRANK of the queue on",
    c.NETPRTY: "NETPRTY of",
    c.CHANNEL_PRTY: "CLWLPRTY of",
    c.QUEUE_PRTY: "CLWLPRTY of the queue on",
}
_HIGHEST_VALUE: Final = 99


@dataclass(frozen=True, slots=True)
class Supposition:
    """An assumed difference from the snapshot, and the routes that it would leave.

    Attributes:
        claim: the assumption as text, such as "TO.QM2 to QM2 was down".
        of: the channel that it concerns; None if there is no single one.
        routes: the surviving rows of `route_candidates`.
        changes: the number of differences that it assumes.
        by_factor: whether balancing uses the factor for any weights; None for the lake's setting.
        also: other claims that would leave the same routes.
    """

    cause: MismatchCause
    claim: str
    of: ChannelTo | None
    routes: pa.Table
    changes: int = 1
    by_factor: bool | None = None
    also: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _CellChange:
    """A supposed value in one column of the candidates that `rows` marks."""

    cause: MismatchCause
    claim: str
    of: ChannelTo
    column: str
    rows: NDArray[np.bool_]
    value: int


def build_suppositions(
    spark: SparkSession, evidence: Sequence[SenderEvidence]
) -> list[list[Supposition]]:
    """List per queue manager the changes that might explain wrong predictions, with their routes.

    The first of each list assumes no change.
    """
    changes, unknown = (
        [[*_possible_changes(x)] for x in evidence],
        [*map(_unknown_destinations, evidence)],
    )
    tables, starts, first = [], [], 0
    for x, cell_changes, new in zip(evidence, changes, unknown, strict=True):
        starts.append(first)
        first += len(cell_changes) * x.plans.num_rows
        for part in (_with_unknown_destinations(x, new), x.candidates):
            tables.append(_renumber_plans(part, x, first))
            first += x.plans.num_rows
    if any(changes):
        tables.append(_changed_candidates(spark, zip(evidence, changes, starts, strict=True)))
    survivors = surviving_candidates(
        spark, pa.concat_tables(tables), evidence[0].semantics.algorithm
    )
    other = _survivors_in_other_order(spark, evidence)
    per_qmgr, first = [], 0
    for x, cell_changes, new, version in zip(evidence, changes, unknown, other, strict=True):
        size = x.plans.num_rows
        routes = [
            _slice_plans(survivors, first + at * size, size) for at in range(len(cell_changes) + 2)
        ]
        first += size * (len(cell_changes) + 2)
        partial = Supposition(
            MismatchCause.PARTIAL_VIEW, _partial_view_text(new), None, routes[-2], len(new)
        )
        rest = [
            Supposition(y.cause, y.claim, y.of, z)
            for y, z in zip(cell_changes, routes[:-2], strict=True)
        ]
        rest += [partial] if new else []
        rest.append(
            Supposition(MismatchCause.EXIT, "the exit eliminates no candidates", None, routes[-1])
        )
        rest.append(_other_version_supposition(x, version))
        per_qmgr.append(_distinct_suppositions(x, rest))
    return per_qmgr


def _other_version_supposition(x: SenderEvidence, routes: pa.Table) -> Supposition:
    """Build the hypothesis that a queue manager uses the other MQ version's rule order (v7, v9)."""
    is_v7 = x.semantics.algorithm == Algorithm.V9
    claim = f"the queue manager applies the rules in {'v7' if is_v7 else 'v9'} order"
    by_factor = replace(x.semantics, algorithm=_other_algorithm(x.semantics.algorithm)).by_factor
    return Supposition(MismatchCause.VERSION, claim, None, routes, by_factor=by_factor)


def _other_algorithm(algorithm: Algorithm) -> Algorithm:
    """Return MQ 7's cluster workload algorithm if given MQ 9's, and the reverse."""
    return Algorithm.V7 if algorithm == Algorithm.V9 else Algorithm.V9


def _distinct_suppositions(
    x: SenderEvidence, suppositions: Sequence[Supposition]
) -> list[Supposition]:
    """Deduplicate the possible causes of a misprediction by the routes that each would give.

    The first result assumes no change. A duplicate's description is appended to the `also` of the
    one that is kept.
    """
    unchanged = Supposition(
        MismatchCause.UNKNOWN, "", None, _renumber_plans(_not_eliminated(x.candidates), x, 0)
    )
    by_factor = x.semantics.by_factor
    by_signature = {(_routes_key(unchanged.routes), by_factor): unchanged}
    for one in suppositions:
        key = _routes_key(one.routes), by_factor if one.by_factor is None else one.by_factor
        if by_signature.setdefault(key, one) not in (unchanged, one):
            by_signature[key].also.append(one.claim)
    return list(by_signature.values())


def _routes_key(routes: pa.Table) -> tuple[Any, ...]:
    """Return a hashable key that is equal for equal sets of routes."""
    names = (c.PLAN_ID, c.CHOICE, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLWLWGHT)
    return tuple(sorted(zip(*(routes[x].to_pylist() for x in names), strict=True), key=repr))


def _not_eliminated(rows: pa.Table) -> pa.Table:
    return rows.filter(pc.is_null(rows[c.ELIMINATED_BY]))


def _possible_changes(x: SenderEvidence) -> Iterator[_CellChange]:
    """Yield the status, suspension and attribute changes that might explain a misprediction."""
    candidates = _left_by_exit(x.candidates)
    rows = candidates.filter(pc.invert(candidates[c.IS_LOCAL]))
    names = (c.DEST_QMGR, c.CHANNEL, c.ELIMINATED_BY)
    eliminated_by: dict[ChannelTo, set[int | None]] = {}
    for dest, channel, by in zip(*(rows[n].to_pylist() for n in names), strict=True):
        eliminated_by.setdefault((dest, channel), set()).add(by)
    keys = sorted(filter(x.is_suspect, eliminated_by))
    dest = np.array(candidates[c.DEST_QMGR].to_pylist(), dtype=object)
    channel = np.array(candidates[c.CHANNEL].to_pylist(), dtype=object)
    is_queue = _queue_instance_mask(x, candidates)
    for key in keys:
        of_channel = (dest == key[0]) & (channel == key[1])
        yield from _status_changes(key, of_channel, eliminated_by[key])
    for host, key in {x[0]: x for x in reversed(keys)}.items():
        yield from _suspension_changes(
            key, dest == host, [eliminated_by[x] for x in keys if x[0] == host]
        )
    for key in keys:
        of_channel = (dest == key[0]) & (channel == key[1])
        yield from _attribute_changes(key, of_channel, dest == key[0], is_queue)


def _queue_instance_mask(x: SenderEvidence, candidates: pa.Table) -> NDArray[np.bool_]:
    """Return a mask of the candidate destinations that belong to puts to a cluster queue.

    Only these have the queue's CLWLRANK and CLWLPRTY applied (workload rules 4 and 14).
    """
    kinds = dict(zip(*(x.plans[n].to_pylist() for n in (c.PLAN_ID, c.KIND)), strict=True))
    plan_ids = candidates[c.PLAN_ID].to_pylist()
    return np.array([kinds[y] == PlanKind.QUEUE.value for y in plan_ids], dtype=np.bool_)


def _status_changes(
    key: ChannelTo, of_channel: NDArray[np.bool_], eliminated_by: set[int | None]
) -> Iterator[_CellChange]:
    """Yield the hypotheses that a channel was down (if it is used) or up (if it is eliminated)."""
    name, cause = f"{key[1]} to {key[0]}", MismatchCause.STATUS_KNOWN_LATE
    if None in eliminated_by:
        yield _CellChange(cause, f"{name} was down", key, c.STATUS_TIER, of_channel, _WORST_TIER)
    if eliminated_by - {None}:
        yield _CellChange(cause, f"{name} was up", key, c.STATUS_TIER, of_channel, 1)


def _suspension_changes(
    key: ChannelTo, host: NDArray[np.bool_], each: Sequence[set[int | None]]
) -> Iterator[_CellChange]:
    """Yield the hypotheses that a destination queue manager was, or was not, suspended."""
    by, cause = set().union(*each), MismatchCause.STATUS_KNOWN_LATE
    if by - {None}:
        yield _CellChange(cause, f"{key[0]} was not suspended", key, c.SUSPENDED, host, value=False)
    if None in by:
        yield _CellChange(cause, f"{key[0]} was suspended", key, c.SUSPENDED, host, value=True)


def _attribute_changes(
    key: ChannelTo,
    of_channel: NDArray[np.bool_],
    host: NDArray[np.bool_],
    is_queue: NDArray[np.bool_],
) -> Iterator[_CellChange]:
    """Yield hypotheses that a route's PUT, CLWLRANK, CLWLPRTY, NETPRTY or CLWLUSEQ differed."""
    cause = MismatchCause.WEIGHT
    for word, is_enabled in (("enabled", True), ("disabled", False)):
        yield _CellChange(cause, f"PUT is {word} on {key[0]}", key, c.PUT_ENABLED, host, is_enabled)
    for attribute in _RANKING_COLUMNS:
        of_queue = attribute in _QUEUE_COLUMNS
        at, whose = (host & is_queue, key[0]) if of_queue else (of_channel, f"{key[1]} to {key[0]}")
        for word, value in (("higher", _HIGHEST_VALUE), ("lower", 0)):
            claim = f"{_ATTRIBUTE_LABELS[attribute]} {whose} is {word} than in the snapshot"
            yield _CellChange(cause, claim, key, attribute, at, value)
    claim = "CLWLUSEQ also allows remote instances"
    yield _CellChange(cause, claim, key, c.USES_LOCAL, np.ones_like(of_channel), value=False)


def _changed_candidates(
    spark: SparkSession, senders: Iterable[tuple[SenderEvidence, Sequence[_CellChange], int]]
) -> pa.Table:
    """Return a copy of the candidate routes for each status or attribute change to be tested.

    Each copy has its change applied and gets new plan_ids, counted from its sender's given start.
    """
    bases, variants, edits = [], [], []
    for x, changes, first in (x for x in senders if x[1]):
        base, size = _renumber_plans(_left_by_exit(x.candidates), x, first), x.plans.num_rows
        bases.append(base.append_column(_ROW, pa.array(np.arange(base.num_rows))))
        copies = np.arange(size * len(changes))
        variants.append(pa.table({BASE_ID: first + copies % size, c.PLAN_ID: first + copies}))
        for at, change in enumerate(changes):
            rows = np.flatnonzero(change.rows)
            value = pa.repeat(pa.scalar(change.value, base[change.column].type), len(rows))
            plan_ids = base[c.PLAN_ID].to_numpy()[rows] + at * size
            edits.append(pa.table({c.PLAN_ID: plan_ids, _ROW: rows, NEW + change.column: value}))
    tables = (pa.concat_tables(x, promote_options="default") for x in (bases, variants, edits))
    candidates, *others = (frame_from_arrow(spark, x.combine_chunks()) for x in tables)
    # The rules take no negative values, so this makes 0 lower than any in the snapshot.
    frame = patch_candidates(
        candidates.withColumns({x: candidates[x] + 1 for x in _RANKING_COLUMNS}), *others
    )
    found = to_arrow(frame).sort_by(_ROW)
    found = found.append_column(c.ELIMINATED_BY, pa.nulls(found.num_rows))
    return found.select(bases[0].column_names).cast(bases[0].schema).drop_columns(_ROW)


def _left_by_exit(candidates: pa.Table) -> pa.Table:
    """Drop the candidates that the workload exit eliminated, since the exit is not run again."""
    by = candidates[c.ELIMINATED_BY]
    return candidates.filter(pc.or_kleene(pc.is_null(by), pc.not_equal(by, EXIT)).fill_null(True))


def _unknown_destinations(x: SenderEvidence) -> list[tuple[int, str, str]]:
    """Return each (plan_id, dest_qmgr, channel) that MQ used but that was not a candidate route."""
    names = (c.PLAN_ID, c.DEST_QMGR, c.CHANNEL)
    candidates = set(zip(*(x.candidates[n].to_pylist() for n in names), strict=True))
    hosts = {(plan, dest) for plan, dest, _ in candidates}
    plans = {plan for plan, _ in hosts}
    recorded = zip(
        *(x.puts[n].tolist() for n in (c.PLAN_ID, SEEN_COLUMNS[1], SEEN_COLUMNS[2])), strict=True
    )
    seen = {y for y in recorded if isinstance(y[1], str) and y[0] in plans and y[1] != x.qmgr}
    unknown = []
    for plan, dest, channel in sorted(seen, key=repr):
        channel_name = channel if isinstance(channel, str) else ""
        if (plan, dest) not in hosts or (
            channel_name and (plan, dest, channel_name) not in candidates
        ):
            unknown.append((int(plan), dest, channel_name or f"(to {dest})"))
    return unknown


def _partial_view_text(unknown: Sequence[tuple[int, str, str]]) -> str:
    """Return a sentence that lists the routes that MQ used but that the snapshot lacks."""
    routes = sorted({f"{dest} via {channel}" for _, dest, channel in unknown})
    return f"MQ can also choose {', '.join(routes)}, which the snapshot does not show"


def _with_unknown_destinations(
    x: SenderEvidence, unknown: Sequence[tuple[int, str, str]]
) -> pa.Table:
    """Add to the candidate routes one for each destination that MQ used but the snapshot lacks.

    Each is a copy of its put's best remote candidate. Those that an exit eliminated are dropped.
    """
    base = _left_by_exit(x.candidates)
    by_plan: dict[int, dict[str, Any]] = {}
    for row in base.to_pylist() if unknown else ():
        best = by_plan.get(row[c.PLAN_ID])
        if not row[c.IS_LOCAL] and (best is None or row[c.ELIMINATED_BY] is None):
            by_plan[row[c.PLAN_ID]] = row
    rows = [
        {**by_plan[plan], c.DEST_QMGR: dest, c.CHANNEL: channel, c.STATUS_TIER: 1}
        for plan, dest, channel in unknown
        if plan in by_plan
    ]
    return pa.concat_tables([base, pa.Table.from_pylist(rows, base.schema)]) if rows else base


def _renumber_plans(rows: pa.Table, x: SenderEvidence, first: int) -> pa.Table:
    """Return candidate routes with each `plan_id` replaced by a serial number from `first`."""
    position = {plan: at for at, plan in enumerate(x.plans[c.PLAN_ID].to_pylist(), first)}
    number = [position[y] for y in rows[c.PLAN_ID].to_pylist()]
    at = rows.schema.get_field_index(c.PLAN_ID)
    return rows.set_column(at, c.PLAN_ID, pa.array(number, pa.int64()))


def _survivors_in_other_order(
    spark: SparkSession, evidence: Sequence[SenderEvidence]
) -> list[pa.Table]:
    """Return each queue manager's routes under the other MQ version's order of the rules."""
    sizes = np.cumsum([0, *(x.plans.num_rows for x in evidence)])
    numbers = zip(evidence, sizes.tolist(), strict=False)
    tables = [_renumber_plans(_left_by_exit(x.candidates), x, first) for x, first in numbers]
    rows = surviving_candidates(
        spark, pa.concat_tables(tables), _other_algorithm(evidence[0].semantics.algorithm)
    )
    return [_slice_plans(rows, int(a), int(b - a)) for a, b in pairwise(sizes)]


def _slice_plans(rows: pa.Table, first: int, size: int) -> pa.Table:
    """Return the candidate routes with `plan_id` in [first, first + size), renumbered from 0."""
    ids = rows[c.PLAN_ID].to_numpy()
    begin, end = np.searchsorted(ids, [first, first + size])
    part = rows.slice(begin, end - begin)
    at = part.schema.get_field_index(c.PLAN_ID)
    return part.set_column(at, c.PLAN_ID, pa.array(ids[begin:end] - first, pa.int64()))


@dataclass(frozen=True, slots=True)
class InitialCounters:
    """Each channel's dest_seq_number and dest_seq_factor before the first known message."""

    number: NDArray[np.int64]
    factor: NDArray[np.int64]

    @property
    def counters(self) -> int:
        """The number of channel workload-balancing counters that are inferred not to start at 0."""
        return int(np.count_nonzero(self.number) + np.count_nonzero(self.factor))


@dataclass(frozen=True, slots=True)
class Trial:
    """The assumptions under which a queue manager's choices are repeated.

    Attributes:
        variant: the index of the supposition whose routes apply.
        span: the range of messages to which `variant` or `weight` applies; None for all.
        weight: (channel, CLWLWGHT) to use instead of the snapshot's weight.
        resets: all factors become 0 where the span begins or ends.
        start: counters to use instead of the known initial state.
        max_extra: the number of unrecorded choices that may be assumed before each message.
        strays: the patterns and times of records without a message, to count as choices too.
    """

    variant: int = 0
    span: tuple[int, int] | None = None
    weight: tuple[int, int] | None = None
    resets: bool = False
    start: InitialCounters | None = None
    max_extra: int = 0
    strays: tuple[NDArray[np.int32], NDArray[np.int64]] | None = None


@dataclass(frozen=True, slots=True)
class TrialResult:
    """Each message's verdict in a trial, and the unrecorded choices assumed before it."""

    verdict: NDArray[np.int32]
    extra: NDArray[np.int64]

    @property
    def compared(self) -> int:
        """The number of replayed messages for which MQ recorded a route."""
        return int(np.count_nonzero(self.verdict))

    @property
    def wrong(self) -> int:
        """The number of replayed messages whose route differs from the one that MQ recorded."""
        return int(np.count_nonzero(self.verdict == DIFFERS))
