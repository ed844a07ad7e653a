"""Collect the puts, records and plans behind a queue manager's choices."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import reduce
from operator import or_
from typing import Any, Final

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.analyses.conform.match import TOLD, WHY_NOT, matched, within
from clwl_spark.mq.algorithm.choose import Choices
from clwl_spark.mq.algorithm.rules import Semantics
from clwl_spark.mq.algorithm.transmit import TransmissionQueues, now
from clwl_spark.mq.vocabulary import PlanKind, Reason
from clwl_spark.paths.put_plans import CANDIDATE_ORDER
from clwl_spark.pipeline.maintenance.verify import first_memories
from clwl_spark.planning.facts import PLAN_COLUMNS, senders
from clwl_spark.routing.bucket_plans import BucketPlans, SnapshotSchedule, in_force
from clwl_spark.routing.history import RoutingState
from clwl_spark.routing.options import RouteOptions
from clwl_spark.snapshots.catalog import semantics_of, snapshot_catalog
from clwl_spark.snapshots.history_resets import neighbours, resets_among
from clwl_spark.snapshots.views import VIEWER, read_topology
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.store.lake import Lake
from clwl_spark.tables import MESSAGES, OUTCOMES, ROUTE_CANDIDATES, ROUTE_PLANS
from clwl_spark.tables import columns as c

# MERGED evidence:
# What bears on the choices of some queue managers, brought here: puts, records, plans, statuses.
#
# Rows come to this process, so they are of the queue managers that are looked into, and of each its
# messages up to some way behind the first disagreement.


BEHIND: Final = 10_000
"""Messages behind the first disagreement that are looked at, about."""
MOST: Final = 1_000_000
"""Messages of a queue manager that are looked at, at the most."""
TTL: Final = RouteOptions().binding_ttl
"""The default of the setting `binding_ttl`."""
SEEN: Final = tuple(f"seen_{name}" for name in TOLD)
IS_SEEN: Final = "is_seen"
BY_PLAN: Final = [(x, "ascending") for x in (c.PLAN_ID, *CANDIDATE_ORDER)]
"""What candidates are sorted by: plan after plan, in route order."""
_BINDING: Final = (c.BIND, c.OPEN_ID, c.GROUP_ID)
_PUT: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.PLAN_ID)


@dataclass(frozen=True, slots=True)
class Evidence:
    """Of one queue manager.

    Attributes:
        qmgr: its name.
        puts: a row per message in order: put_seq, put_time in microseconds, plan_id, bind, open_id,
            group_id, `seen_*`, `is_seen`.
        strays: records of puts that no message is known of: object_name, put_time in microseconds,
            `seen_*`.
        plans: rows of route_plans: PLAN_COLUMNS.
        candidates: rows of route_candidates.
        senders: rows of `planning.facts.senders`, by snapshot.
        snapshots: all that are used, in order.
        resets: those that reset its history.
        semantics: the lake's.
        in_force: tells the snapshot of a put; None = its plan does.
        binding_ttl: a binding without a message for longer is forgotten.
        memory: before its first message: empty, unless it was imported.
        suspects: (dest_qmgr, channel) of which something may be supposed; None = all.
    """

    qmgr: str
    puts: pd.DataFrame
    strays: pd.DataFrame
    plans: pa.Table
    candidates: pa.Table
    senders: Sequence[Mapping[str, Any]]
    snapshots: Sequence[str]
    resets: Sequence[str]
    semantics: Semantics
    in_force: SnapshotSchedule | None = None
    binding_ttl: timedelta = TTL
    memory: RoutingState = field(default_factory=RoutingState)
    suspects: frozenset[tuple[str, str]] | None = None

    def is_suspect(self, channel: tuple[str, str]) -> bool:
        """Whether something may be supposed of a (dest_qmgr, channel)."""
        return self.suspects is None or channel in self.suspects

    def pending(self) -> list[bool]:
        """Of each snapshot, whether its reset is still to come before the first message."""
        resets = set(self.resets) - self.memory.brought
        return [name in resets for name in self.snapshots]


def gathered(lake: Lake, first: Mapping[str, int], binding_ttl: timedelta) -> list[Evidence]:
    """The evidence on queue managers, in their order; none where MOST messages come before.

    Args:
        lake: routed.
        first: by queue manager, put_seq of its first disagreement.
        binding_ttl: that the lake was routed with.
    """
    bounds = {x: up_to for x, up_to in _bounds(lake, first).items() if first[x] <= up_to}
    if not bounds:
        return []
    semantics = semantics_of(lake)
    puts = _puts(lake, bounds, semantics)
    near = matched(lake, bounds=bounds)
    seen = _pandas(near.where(F.col(WHY_NOT).isNull()).select(c.QMGR, c.PUT_SEQ, *SEEN))
    strays = _strays(near, puts)
    ids = sorted({int(x) for x in puts[c.PLAN_ID].unique()})
    plans, candidates = _plans(lake, ids)
    used = sorted(set(plans[c.SNAPSHOT_ID].to_pylist()))
    rows = _senders(lake, plans)
    catalog = snapshot_catalog(lake)
    pins = [x.snapshot_id for x in catalog.pins]
    snapshots = [*pins, *(x for x in used if x not in pins)]
    resets = resets_among(lake, neighbours(pins))
    memories = first_memories(lake)
    joined = puts.merge(
        _one_each(seen).assign(**{IS_SEEN: True}),
        on=[c.QMGR, c.PUT_SEQ],
        how="left",
    )
    joined[IS_SEEN] = joined[IS_SEEN].notna()
    by_qmgr = dict(list(joined.groupby(c.QMGR)))
    owner = dict(zip(plans[c.PLAN_ID].to_pylist(), plans[c.QMGR].to_pylist(), strict=True))
    plan_rows, candidate_rows = _split(plans, owner), _split(candidates, owner)
    return [
        Evidence(
            qmgr=qmgr,
            puts=by_qmgr[qmgr].sort_values(c.PUT_SEQ, kind="stable").reset_index(drop=True),
            strays=strays[strays[c.QMGR] == qmgr].reset_index(drop=True),
            plans=plan_rows[qmgr].select(PLAN_COLUMNS),
            candidates=candidate_rows.get(qmgr, candidates.slice(0, 0)),
            senders=[x for x in rows if x[VIEWER] == qmgr],
            snapshots=snapshots,
            resets=resets.get(qmgr, ()),
            semantics=semantics,
            in_force=in_force(catalog.pins),
            binding_ttl=binding_ttl,
            memory=memories.get(qmgr, RoutingState()),
        )
        for qmgr in first
        if qmgr in by_qmgr
    ]


def _bounds(lake: Lake, first: Mapping[str, int]) -> dict[str, int]:
    """By queue manager, the put_seq up to which its messages are looked at."""
    spread = (
        lake.read(OUTCOMES.name)
        .where(F.col(c.QMGR).isin(list(first)))
        .groupBy(c.QMGR)
        .agg(F.min(c.PUT_SEQ), F.max(c.PUT_SEQ), F.count(F.lit(1)))
    )
    bounds = {}
    for qmgr, least, greatest, count in spread.collect():
        pace = max((greatest - least) / count, 1)
        bounds[qmgr] = int(min(first[qmgr] + BEHIND * pace, least + MOST * pace))
    return bounds


def _puts(lake: Lake, bounds: Mapping[str, int], semantics: Semantics) -> pd.DataFrame:
    """The messages, each once, with what binds them."""
    near = within(lake.read(OUTCOMES.name).select(*_PUT), bounds).distinct()
    messages = lake.read_or_empty(MESSAGES.name)
    present = [x for x in _BINDING if x in messages.columns]
    bindings = messages.select(
        F.col(c.QMGR).cast("string").alias(c.QMGR),
        F.col(c.PUT_SEQ).cast("long").alias(c.PUT_SEQ),
        *present,
    )
    bound = [F.col(x).isNotNull() for x in present if x != c.BIND or semantics.shares_null_opens]
    if bound:
        by = within(bindings.where(reduce(or_, bound)), bounds)
        near = near.join(by, [c.QMGR, c.PUT_SEQ], "left")
    puts = _pandas(near)
    for name in _BINDING:
        if name not in puts:
            puts[name] = None
    return _one_each(puts)


def _one_each(rows: pd.DataFrame) -> pd.DataFrame:
    """One row per put_seq of a queue manager; of several, whatever order they came in, the same."""
    key = [c.QMGR, c.PUT_SEQ]
    several = rows[rows.duplicated(key, keep=False)]
    order = several.map(repr).sort_values([*several.columns], kind="stable").index
    return pd.concat([rows.drop(several.index), several.loc[order].drop_duplicates(key)])


def _strays(near: DataFrame, puts: pd.DataFrame) -> pd.DataFrame:
    """Records of puts that no message is known of, up to the last put that is looked at."""
    unmatched = near.where(F.col(WHY_NOT).isNotNull() & F.col(c.PUT_TIME).isNotNull())
    with_route = unmatched.where(F.col(SEEN[1]).isNotNull() | F.col(SEEN[2]).isNotNull())
    strays = _pandas(with_route.select(c.QMGR, c.OBJECT_NAME, c.PUT_TIME, *SEEN).limit(MOST))
    strays = strays.sort_values([c.PUT_TIME, c.QMGR, c.OBJECT_NAME, *SEEN], kind="stable")
    last = strays[c.QMGR].map(puts.groupby(c.QMGR)[c.PUT_TIME].max())
    return strays[(strays[c.PUT_TIME] <= last).fillna(value=False).astype(bool)]


def _pandas(frame: DataFrame) -> pd.DataFrame:
    """Rows with whole numbers that may be null, and moments in microseconds."""
    table = to_arrow(frame)
    if c.PUT_TIME in table.column_names:
        at = table.schema.get_field_index(c.PUT_TIME)
        moments = table[c.PUT_TIME].cast(pa.timestamp("us", "UTC")).cast(pa.int64())
        table = table.set_column(at, c.PUT_TIME, moments)
    whole = {pa.int64(): pd.Int64Dtype(), pa.int32(): pd.Int64Dtype()}
    rows: pd.DataFrame = table.to_pandas(types_mapper=whole.get)
    return rows


def _plans(lake: Lake, ids: Sequence[int]) -> tuple[pa.Table, pa.Table]:
    """The rows of plans, and their candidates, in an order of their own."""
    plan_ids = F.broadcast(frame_from_rows(lake.spark, [(x,) for x in ids], f"{c.PLAN_ID} long"))
    plans = lake.read(ROUTE_PLANS.name).join(plan_ids, c.PLAN_ID, "left_semi")
    rows = lake.read(ROUTE_CANDIDATES.name).join(plan_ids, c.PLAN_ID, "left_semi")
    of_each = to_arrow(rows.select(*ROUTE_CANDIDATES.names))
    return to_arrow(plans).sort_by(c.PLAN_ID), of_each.sort_by(BY_PLAN)


def _split(rows: pa.Table, owner: Mapping[int, str]) -> dict[str, pa.Table]:
    """Rows with a plan_id by the queue manager that the plan is of."""
    places: dict[str, list[int]] = {}
    for at, plan in enumerate(rows[c.PLAN_ID].to_pylist()):
        places.setdefault(owner[plan], []).append(at)
    return {qmgr: rows.take(pa.array(at)) for qmgr, at in places.items()}


def _senders(lake: Lake, plans: pa.Table) -> list[Mapping[str, Any]]:
    keys = {*zip(plans[c.SNAPSHOT_ID].to_pylist(), plans[c.QMGR].to_pylist(), strict=True)}
    key_frame = frame_from_rows(
        lake.spark, sorted(keys), f"{c.SNAPSHOT_ID} string, {VIEWER} string"
    )
    topology = read_topology(lake, sorted({x for x, _ in keys}))
    return [x.asDict(recursive=True) for x in senders(key_frame, topology).collect()]


# MERGED suspects:
# Of which channels something is supposed, where a queue manager has too many to try all.
#
# Each supposition is tried on all of its candidates. But up to the first disagreement all went as
# foretold, so what explains it is about a channel that this message could have taken.


_MOST_PAIRS: Final = 150_000
"""Of a channel and a candidate, that are in memory together; each is some sixteen rows."""
_FEWEST: Final = 4
_CHANNEL: Final = [c.DEST_QMGR, c.CHANNEL]


def with_suspects(x: Evidence, first: int) -> Evidence:
    """The evidence, with `suspects` where it has too many channels and candidates.

    They are the channels of the message of put_seq `first`, as many as there is room for: first
    those to where it was seen, then its routes, then the others.
    """
    if _pairs(x) <= _MOST_PAIRS:
        return x
    put = x.puts.iloc[int(x.puts[c.PUT_SEQ].searchsorted(first))]
    seen = {y for y in (put[SEEN[1]], put[SEEN[2]]) if isinstance(y, str)}
    rows = x.candidates.filter(pc.field(c.PLAN_ID) == int(put[c.PLAN_ID])).to_pylist()
    rows.sort(key=lambda y: (seen.isdisjoint(y[z] for z in _CHANNEL), bool(y[c.ELIMINATED_BY])))
    channels = dict.fromkeys((y[c.DEST_QMGR], y[c.CHANNEL]) for y in rows)
    room = max(_MOST_PAIRS // x.candidates.num_rows, _FEWEST)
    fewer = replace(x, suspects=frozenset([*channels][:room]))
    return fewer if _pairs(fewer) < _pairs(x) else x


def in_parts(evidence: Sequence[Evidence]) -> Iterator[list[Evidence]]:
    """Queue managers whose suppositions fit into memory together, in order."""
    part: list[Evidence] = []
    pairs = 0
    for x in evidence:
        if part and pairs + _pairs(x) > _MOST_PAIRS:
            yield part
            part, pairs = [], 0
        part.append(x)
        pairs += _pairs(x)
    if part:
        yield part


def _pairs(x: Evidence) -> int:
    channels = x.candidates.group_by(_CHANNEL).aggregate([]) if x.suspects is None else x.suspects
    return len(channels) * len(x.candidates)


# MERGED ends:
# Whether what a record tells of a message may mean a route, or the end of a plan without one.


Ends = Sequence[tuple[Any, ...]]
"""(reason, dest_qmgr, channel, xmitqs) of routes, or of plans' ends: a transmission queue for each
set of them that the queue manager had, since those of a message's own snapshot count (P16)."""
_NO_ROUTE: Final = (
    Reason.PUT_INHIBITED,
    Reason.CLUSTER_PUT_INHIBITED,
    Reason.NO_DESTINATIONS_AVAILABLE,
)
"""What a put may end with where the rules leave it no route."""


def queue_sets(bucket: BucketPlans) -> tuple[list[TransmissionQueues], NDArray[np.int64]]:
    """The sets of transmission queues that a queue manager had, and (plans,) the one of each."""
    sets: list[TransmissionQueues] = []
    number: dict[str, int] = {}
    for snapshot, queues in bucket.queues[0].items():
        if queues not in sets:
            sets.append(queues)
        number[snapshot] = sets.index(queues)
    return sets, np.array([number[x] for x in bucket.plans[c.SNAPSHOT_ID].to_pylist()], np.int64)


def comparable(record: Sequence[Any]) -> tuple[Any, ...]:
    """What a record tells as values that compare; the first is the reason."""
    return tuple(None if pd.isna(x) else int(x) if at == 0 else x for at, x in enumerate(record))


def fitting(kinds: Mapping[tuple[int, tuple[Any, ...]], int], ends: Ends) -> NDArray[np.bool_]:
    """(kinds, ends) whether what a record tells, of a message with a set of queues, fits an end."""
    distinct: dict[tuple[Any, ...], int] = {}
    places = [distinct.setdefault(x, len(distinct)) for x in ends]
    fits = np.zeros((max(len(kinds), 1), len(distinct)), np.bool_)
    for kind, at in kinds.items():
        for place, end in enumerate(distinct):
            fits[at, place] = _may_mean(kind, end)
    return fits.take(places, axis=1)


def _may_mean(kind: tuple[Any, ...], end: tuple[Any, ...]) -> bool:
    """Whether a record may mean an end; -1 is the reason of a choice without routes."""
    own, (reason, *recorded) = kind
    if reason or end[0]:
        return bool(reason in _NO_ROUTE if end[0] == -1 else reason == end[0])
    goes = (*end[1:3], end[3][own])
    return all(x is None or x == actual for x, actual in zip(recorded, goes, strict=True))


def route_ends(bucket: BucketPlans, sets: Sequence[TransmissionQueues]) -> Ends:
    """The end of each route; a local one has neither channel nor transmission queue."""
    routes = bucket.routes.slice(0, len(bucket.weight))
    names = (routes[x].to_pylist() for x in (c.DEST_QMGR, c.CHANNEL, c.IS_LOCAL))
    none = (None,) * len(sets)
    return [
        (reason, None, None, None)
        if reason
        else (0, dest, None, none)
        if local
        else (0, dest, channel, tuple(now(channel, dest, x) for x in sets))
        for dest, channel, local, reason in zip(*names, bucket.put_reason.tolist(), strict=True)
    ]


def plan_ends(bucket: BucketPlans, choices: Choices, qmgr: str, sets: int) -> Ends:
    """Of each plan, where messages go without a choice; a reason where they go nowhere."""
    takes = bucket.takes.to_pylist()
    first = choices.choice_start[:-1].tolist()
    ends: list[tuple[Any, ...]] = []
    for at, row in enumerate(bucket.plans.to_pylist()):
        if takes[first[at]] is not None:
            ends.append((0, qmgr, None, (None,) * sets))
        elif row[c.KIND] == PlanKind.XMITQ.value and row[c.REASON] == 0:
            ends.append((0, row[c.RESOLVED_QMGR], None, (row[c.XMITQ],) * sets))
        else:
            ends.append((row[c.REASON] or -1, None, None, None))
    return ends
