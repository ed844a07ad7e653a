"""The plans that would apply if a status or an attribute were different."""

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

from clwl_spark.analyses.conform.evidence import SEEN, Evidence
from clwl_spark.mq.algorithm.replay import DIFFERS
from clwl_spark.mq.algorithm.rules import EXIT
from clwl_spark.mq.vocabulary import STATUS_TIERS, Algorithm, PlanKind
from clwl_spark.planning.plans import BASE_ID, NEW, patched
from clwl_spark.rules import eliminate
from clwl_spark.rules.marking import CHOICE_KEY, in_play
from clwl_spark.spark.frames import frame_from_arrow, to_arrow
from clwl_spark.tables import columns as c

# MERGED survivors:
# What the rules leave of very many choices, most of which are alike.
#
# A supposed change leaves the choices without its channel as they are, and the queues of a cluster
# differ in little but their names. So of choices that are alike to the rules, one is judged.
#
# Source: SEMANTICS 4.


_NAMES__from_survivors: Final = (c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL)
"""Of these the rules ask only whether two rows of a choice have the same."""
_UNASKED: Final = (c.STATUS, c.CLWLWGHT, c.ELIMINATED_BY)
_ROW: Final = "row"


def survive(spark: Any, rows: pa.Table, algorithm: Algorithm) -> pa.Table:  # noqa: ANN401
    """The rows that rules leave, by plan_id.

    Args:
        spark: the session.
        rows: of `route_candidates`; what they were eliminated by is not looked at.
        algorithm: which order of the rules.
    """
    rows = rows.sort_by([(x, "ascending") for x in CHOICE_KEY])
    inputs = rows.drop_columns([*_UNASKED])
    stands_for = _first_alike(inputs)
    judged = pa.array(np.unique(stands_for))
    frame = frame_from_arrow(spark, inputs.take(judged).append_column(_ROW, judged))
    left = to_arrow(eliminate(frame, algorithm).where(in_play()).select(_ROW))
    survivors = rows.filter(np.isin(stands_for, left[_ROW].to_numpy()))
    at = survivors.schema.get_field_index(c.ELIMINATED_BY)
    return survivors.set_column(
        at, survivors.field(at), pa.nulls(survivors.num_rows, survivors.field(at).type)
    )


def _first_alike(rows: pa.Table) -> NDArray[np.int64]:
    """(rows,) the one in its place in the first choice that is alike; choices are in order."""
    cells: pd.DataFrame = rows.to_pandas(strings_to_categorical=True)
    place = cells.groupby([*CHOICE_KEY]).cumcount()
    choice = (place == 0).cumsum()
    for name in _NAMES__from_survivors:
        cells[name] = place.groupby([choice, cells[name].cat.codes]).transform("min")
    seen = [x for x in cells if x not in CHOICE_KEY]
    kinds = cells.groupby(seen, sort=False, dropna=False, observed=True).ngroup().to_numpy()
    starts = [*np.flatnonzero(place == 0).tolist(), len(cells)]
    first_starts: dict[bytes, int] = {}
    first = [first_starts.setdefault(kinds[a:b].tobytes(), a) for a, b in pairwise(starts)]
    offsets: NDArray[np.int64] = np.repeat(np.array(first, np.int64), np.diff(starts))
    return offsets + place.to_numpy()


# MERGED suppose:
# Plans as they would be if a status or an attribute were otherwise, by the package's own rules.
#
# What is supposed is tried on all plans of a queue manager at once. Suppositions that leave the
# same
# routes are told apart by nothing, so the first of them stands for all.
#
# Source: SEMANTICS 3, 4.


class MismatchCause(StrEnum):
    """Why what was seen is not what was foretold."""

    STATUS_KNOWN_LATE = "STATUS_KNOWN_LATE"
    HISTORY_BEFORE_TRACE = "HISTORY_BEFORE_TRACE"
    ADMINISTRATION = "ADMINISTRATION"
    OTHER_PUTTERS = "OTHER_PUTTERS"
    WEIGHT = "WEIGHT"
    PARTIAL_VIEW = "PARTIAL_VIEW"
    EXIT = "EXIT"
    VERSION = "VERSION"
    UNKNOWN = "UNKNOWN"


Key = tuple[str, str]
"""(dest_qmgr, channel)."""
_WORST: Final = max(STATUS_TIERS.values())
_LIFTED: Final = (c.CHANNEL_RANK, c.QUEUE_RANK, c.NETPRTY, c.CHANNEL_PRTY, c.QUEUE_PRTY)
_OF_QUEUE: Final = (c.QUEUE_RANK, c.QUEUE_PRTY)
_NAMES: Final = {
    c.CHANNEL_RANK: "CLWLRANK of",
    c.QUEUE_RANK: "CLWLRANK of the queue on",
    c.NETPRTY: "NETPRTY of",
    c.CHANNEL_PRTY: "CLWLPRTY of",
    c.QUEUE_PRTY: "CLWLPRTY of the queue on",
}
_TOP: Final = 99


@dataclass(frozen=True, slots=True)
class Supposition:
    """What is supposed of a queue manager's plans.

    Attributes:
        cause: what it would be.
        claim: in words: "TO.QM2 to QM2 was not RUNNING".
        of: the channel that it is about; None = no single one.
        routes: rows of `route_candidates` that are left.
        changes: how many things are otherwise.
        by_factor: whether the balancing looks at the factor whatever the weights are.
        also: what would leave the same routes.
    """

    cause: MismatchCause
    claim: str
    of: Key | None
    routes: pa.Table
    changes: int = 1
    by_factor: bool | None = None
    also: list[str] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class _CellChange:
    """A supposed value in one column of the candidates that `rows` marks."""

    cause: MismatchCause
    claim: str
    of: Key
    column: str
    rows: NDArray[np.bool_]
    value: int


def supposed(spark: Any, evidence: Sequence[Evidence]) -> list[list[Supposition]]:  # noqa: ANN401
    """What can be supposed of each queue manager's plans.

    Args:
        spark: the session.
        evidence: of each queue manager.

    Returns:
        A list for each; its first is what the plans are, without a cause to name.
    """
    changes, unknown = [[*_changes(x)] for x in evidence], [*map(_unknown, evidence)]
    tables, starts, first = [], [], 0
    for x, own, new in zip(evidence, changes, unknown, strict=True):
        starts.append(first)
        first += len(own) * x.plans.num_rows
        for part in (_with_unknown(x, new), x.candidates):
            tables.append(_numbered(part, x, first))
            first += x.plans.num_rows
    if any(changes):
        tables.append(_variants(spark, zip(evidence, changes, starts, strict=True)))
    judged = survive(spark, pa.concat_tables(tables), evidence[0].semantics.algorithm)
    other = _judged_by_other(spark, evidence)
    per_qmgr, first = [], 0
    for x, own, new, version in zip(evidence, changes, unknown, other, strict=True):
        size = x.plans.num_rows
        routes = [_cut(judged, first + at * size, size) for at in range(len(own) + 2)]
        first += size * (len(own) + 2)
        partial = Supposition(
            MismatchCause.PARTIAL_VIEW, _partial_text(new), None, routes[-2], len(new)
        )
        rest = [
            Supposition(y.cause, y.claim, y.of, z) for y, z in zip(own, routes[:-2], strict=True)
        ]
        rest += [partial] if new else []
        rest.append(
            Supposition(MismatchCause.EXIT, "the exit eliminates no candidates", None, routes[-1])
        )
        rest.append(_by_other_version(x, version))
        per_qmgr.append(_distinct(x, rest))
    return per_qmgr


def _by_other_version(x: Evidence, routes: pa.Table) -> Supposition:
    """That it chooses by the other order of the rules."""
    is_v7 = x.semantics.algorithm == Algorithm.V9
    claim = f"the queue manager applies the rules in {'v7' if is_v7 else 'v9'} order"
    by_factor = replace(x.semantics, algorithm=_other_algorithm(x.semantics.algorithm)).by_factor
    return Supposition(MismatchCause.VERSION, claim, None, routes, by_factor=by_factor)


def _other_algorithm(algorithm: Algorithm) -> Algorithm:
    return Algorithm.V7 if algorithm == Algorithm.V9 else Algorithm.V9


def _distinct(x: Evidence, each: Sequence[Supposition]) -> list[Supposition]:
    """The plans as they are, and what leaves other routes than they and one another."""
    asis = Supposition(MismatchCause.UNKNOWN, "", None, _numbered(_survivors(x.candidates), x, 0))
    own = x.semantics.by_factor
    by_signature = {(_signature(asis.routes), own): asis}
    for one in each:
        key = _signature(one.routes), own if one.by_factor is None else one.by_factor
        if by_signature.setdefault(key, one) not in (asis, one):
            by_signature[key].also.append(one.claim)
    return list(by_signature.values())


def _signature(routes: pa.Table) -> tuple[Any, ...]:
    """What tells sets of routes apart."""
    names = (c.PLAN_ID, c.CHOICE, c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLWLWGHT)
    return tuple(sorted(zip(*(routes[x].to_pylist() for x in names), strict=True), key=repr))


def _survivors(rows: pa.Table) -> pa.Table:
    return rows.filter(pc.is_null(rows[c.ELIMINATED_BY]))


def _changes(x: Evidence) -> Iterator[_CellChange]:
    """Statuses first, then attributes, of each channel and instance that a plan knows."""
    candidates = _left_by_exit(x.candidates)
    rows = candidates.filter(pc.invert(candidates[c.IS_LOCAL]))
    names = (c.DEST_QMGR, c.CHANNEL, c.ELIMINATED_BY)
    eliminated_by: dict[Key, set[int | None]] = {}
    for dest, channel, by in zip(*(rows[n].to_pylist() for n in names), strict=True):
        eliminated_by.setdefault((dest, channel), set()).add(by)
    keys = sorted(filter(x.is_suspect, eliminated_by))
    dest = np.array(candidates[c.DEST_QMGR].to_pylist(), dtype=object)
    channel = np.array(candidates[c.CHANNEL].to_pylist(), dtype=object)
    is_queue = _are_of_queues(x, candidates)
    for key in keys:
        own = (dest == key[0]) & (channel == key[1])
        yield from _of_status(key, own, eliminated_by[key])
    for host, key in {x[0]: x for x in reversed(keys)}.items():
        yield from _of_suspension(
            key, dest == host, [eliminated_by[x] for x in keys if x[0] == host]
        )
    for key in keys:
        own = (dest == key[0]) & (channel == key[1])
        yield from _of_attributes(key, own, dest == key[0], is_queue)


def _are_of_queues(x: Evidence, candidates: pa.Table) -> NDArray[np.bool_]:
    """Which candidates are instances of a queue: rules 4 and 14 see no others."""
    kinds = dict(zip(*(x.plans[n].to_pylist() for n in (c.PLAN_ID, c.KIND)), strict=True))
    plan_ids = candidates[c.PLAN_ID].to_pylist()
    return np.array([kinds[y] == PlanKind.QUEUE.value for y in plan_ids], dtype=np.bool_)


def _of_status(key: Key, own: NDArray[np.bool_], by: set[int | None]) -> Iterator[_CellChange]:
    name, cause = f"{key[1]} to {key[0]}", MismatchCause.STATUS_KNOWN_LATE
    if None in by:
        yield _CellChange(cause, f"{name} was down", key, c.STATUS_TIER, own, _WORST)
    if by - {None}:
        yield _CellChange(cause, f"{name} was up", key, c.STATUS_TIER, own, 1)


def _of_suspension(
    key: Key, host: NDArray[np.bool_], each: Sequence[set[int | None]]
) -> Iterator[_CellChange]:
    """A queue manager is suspended with all of its channels."""
    by, cause = set().union(*each), MismatchCause.STATUS_KNOWN_LATE
    if by - {None}:
        yield _CellChange(cause, f"{key[0]} was not suspended", key, c.SUSPENDED, host, value=False)
    if None in by:
        yield _CellChange(cause, f"{key[0]} was suspended", key, c.SUSPENDED, host, value=True)


def _of_attributes(
    key: Key, own: NDArray[np.bool_], host: NDArray[np.bool_], is_queue: NDArray[np.bool_]
) -> Iterator[_CellChange]:
    cause = MismatchCause.WEIGHT
    for word, is_enabled in (("enabled", True), ("disabled", False)):
        yield _CellChange(cause, f"PUT is {word} on {key[0]}", key, c.PUT_ENABLED, host, is_enabled)
    for attribute in _LIFTED:
        of_queue = attribute in _OF_QUEUE
        at, whose = (host & is_queue, key[0]) if of_queue else (own, f"{key[1]} to {key[0]}")
        for word, value in (("higher", _TOP), ("lower", 0)):
            claim = f"{_NAMES[attribute]} {whose} is {word} than in the snapshot"
            yield _CellChange(cause, claim, key, attribute, at, value)
    claim = "CLWLUSEQ also allows remote instances"
    yield _CellChange(cause, claim, key, c.USES_LOCAL, np.ones_like(own), value=False)


def _variants(
    spark: SparkSession, senders: Iterable[tuple[Evidence, Sequence[_CellChange], int]]
) -> pa.Table:
    """Return each sender's candidates once per change, with plans numbered from the given start."""
    bases, variants, edits = [], [], []
    for x, changes, first in (x for x in senders if x[1]):
        base, size = _numbered(_left_by_exit(x.candidates), x, first), x.plans.num_rows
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
    frame = patched(candidates.withColumns({x: candidates[x] + 1 for x in _LIFTED}), *others)
    found = to_arrow(frame).sort_by(_ROW)
    found = found.append_column(c.ELIMINATED_BY, pa.nulls(found.num_rows))
    return found.select(bases[0].column_names).cast(bases[0].schema).drop_columns(_ROW)


def _left_by_exit(candidates: pa.Table) -> pa.Table:
    """Candidates that rules look at: the exit's verdict stays, others are made anew."""
    by = candidates[c.ELIMINATED_BY]
    return candidates.filter(pc.or_kleene(pc.is_null(by), pc.not_equal(by, EXIT)).fill_null(True))


def _unknown(x: Evidence) -> list[tuple[int, str, str]]:
    """(plan_id, dest_qmgr, channel) that were seen and are none of the plan's candidates."""
    names = (c.PLAN_ID, c.DEST_QMGR, c.CHANNEL)
    known = set(zip(*(x.candidates[n].to_pylist() for n in names), strict=True))
    hosts = {(plan, dest) for plan, dest, _ in known}
    plans = {plan for plan, _ in hosts}
    recorded = zip(*(x.puts[n].tolist() for n in (c.PLAN_ID, SEEN[1], SEEN[2])), strict=True)
    seen = {y for y in recorded if isinstance(y[1], str) and y[0] in plans and y[1] != x.qmgr}
    unknown = []
    for plan, dest, channel in sorted(seen, key=repr):
        named = channel if isinstance(channel, str) else ""
        if (plan, dest) not in hosts or (named and (plan, dest, named) not in known):
            unknown.append((int(plan), dest, named or f"(to {dest})"))
    return unknown


def _partial_text(unknown: Sequence[tuple[int, str, str]]) -> str:
    ways = sorted({f"{dest} via {channel}" for _, dest, channel in unknown})
    return f"MQ can also choose {', '.join(ways)}, which the snapshot does not show"


def _with_unknown(x: Evidence, unknown: Sequence[tuple[int, str, str]]) -> pa.Table:
    """The candidates, and each destination that was seen like the best one that is known."""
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


def _numbered(rows: pa.Table, x: Evidence, first: int) -> pa.Table:
    """Replace each plan_id with the plan's position, counted from `first`."""
    place = {plan: at for at, plan in enumerate(x.plans[c.PLAN_ID].to_pylist(), first)}
    number = [place[y] for y in rows[c.PLAN_ID].to_pylist()]
    at = rows.schema.get_field_index(c.PLAN_ID)
    return rows.set_column(at, c.PLAN_ID, pa.array(number, pa.int64()))


def _judged_by_other(spark: Any, evidence: Sequence[Evidence]) -> list[pa.Table]:  # noqa: ANN401
    """What the other order of the rules leaves of each queue manager's candidates."""
    sizes = np.cumsum([0, *(x.plans.num_rows for x in evidence)])
    numbers = zip(evidence, sizes.tolist(), strict=False)
    tables = [_numbered(_left_by_exit(x.candidates), x, first) for x, first in numbers]
    rows = survive(
        spark, pa.concat_tables(tables), _other_algorithm(evidence[0].semantics.algorithm)
    )
    return [_cut(rows, int(a), int(b - a)) for a, b in pairwise(sizes)]


def _cut(rows: pa.Table, first: int, size: int) -> pa.Table:
    """The rows of plans of some numbers, with numbers from 0 on."""
    ids = rows[c.PLAN_ID].to_numpy()
    begin, end = np.searchsorted(ids, [first, first + size])
    part = rows.slice(begin, end - begin)
    at = part.schema.get_field_index(c.PLAN_ID)
    return part.set_column(at, c.PLAN_ID, pa.array(ids[begin:end] - first, pa.int64()))


# MERGED trial:
# A hypothesis as the loop takes it, and what it comes to.


@dataclass(frozen=True, slots=True)
class Start:
    """What a queue manager would remember before its first message.

    Attributes:
        number: (channels,) dest_seq_number.
        factor: (channels,) dest_seq_factor.
    """

    number: NDArray[np.int64]
    factor: NDArray[np.int64]

    @property
    def counters(self) -> int:
        """How many are not 0."""
        return int(np.count_nonzero(self.number) + np.count_nonzero(self.factor))


@dataclass(frozen=True, slots=True)
class Trial:
    """A hypothesis, as the loop takes it.

    Attributes:
        variant: of the plans: which of those supposed.
        span: messages that have it, or the weight; others are as known. None = all have it.
        weight: (channel, CLWLWGHT) of one that is another; None = as known.
        resets: where the span begins or ends, all factors become 0.
        start: of the history; None = as known.
        most: choices of others that may be supposed before a message.
        strays: patterns of records of no message that are choices, too, with their times.
    """

    variant: int = 0
    span: tuple[int, int] | None = None
    weight: tuple[int, int] | None = None
    resets: bool = False
    start: Start | None = None
    most: int = 0
    strays: tuple[NDArray[np.int32], NDArray[np.int64]] | None = None


@dataclass(frozen=True, slots=True)
class TrialResult:
    """What a trial comes to.

    Attributes:
        verdict: (messages,) as of `mq.algorithm.follow`.
        extra: (messages,) choices of others that were supposed before each.
    """

    verdict: NDArray[np.int32]
    extra: NDArray[np.int64]

    @property
    def compared(self) -> int:
        """Messages that were seen."""
        return int(np.count_nonzero(self.verdict))

    @property
    def wrong(self) -> int:
        """Those that went elsewhere."""
        return int(np.count_nonzero(self.verdict == DIFFERS))
