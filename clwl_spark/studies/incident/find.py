"""An object's messages before and after a moment: what moved them, what waits, what to do.

Expected shares come of the two snapshots' plans, counts of what was routed. Both are told, since
what was bound goes on by its old way.

Source: SEMANTICS 1 (S1), 4, 5, 6 and 8.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.algorithm.ladder import RECENTLY_USED
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.vocabulary import ObjectType, PlanKind, Via
from clwl_spark.paths.compare import compare as compare_flows
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Place
from clwl_spark.paths.planned_put import PlannedPut
from clwl_spark.paths.put_plans import EXPECTED_SHARE, PutPlan
from clwl_spark.paths.readers import applications_near, reader_warnings, readers_of
from clwl_spark.pipeline.hops.dispositions import count_dispositions
from clwl_spark.planning.plans import Ladder
from clwl_spark.routing.hops.followed import paths_by_snapshot
from clwl_spark.snapshots.catalog import MissingSnapshotError, SnapshotCatalog, snapshot_catalog
from clwl_spark.snapshots.contradictions import consistent_topology
from clwl_spark.snapshots.diff import compare
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.studies.explain.wording import reasons_why, verdict_text
from clwl_spark.studies.incident.flows import assessment, passes, path_fixes, simulate_advice
from clwl_spark.studies.incident.message_counts import (
    Asked,
    Span,
    WayCount,
    WhichPuts,
    counts,
    down_channels,
    in_period,
    last_put,
    places,
    waiting,
    with_aliases,
)
from clwl_spark.studies.incident.model import (
    BoundMessages,
    Incident,
    IncidentPut,
    IncidentWay,
    WaitingMessages,
)
from clwl_spark.studies.incident.on_the_way import on_the_way
from clwl_spark.studies.incident.put_disabled import disabled_types, enable_command
from clwl_spark.studies.incident.wording import advice, not_a_candidate, remedy
from clwl_spark.tables import columns as c
from clwl_spark.tables.moments import micros, moment_at, moment_text
from clwl_spark.time_options import Moment, micros_before, micros_if

_Key = tuple[str, str]
FindCauses = Callable[[Paths, Mapping[Place, float], Sequence[WaitingMessages]], Sequence[Any]]
_MOST_FIXES = 10


@dataclass(frozen=True, slots=True)
class IncidentQuestion:
    """What an incident is about.

    Attributes:
        puts: to which object.
        since: from when on, in microseconds.
        until: up to when; None = now, or the object's last message.
    """

    puts: WhichPuts
    since: int
    until: int | None = None


def question_of(
    lake: Lake, puts: WhichPuts, since: Moment, until: Moment | None
) -> IncidentQuestion:
    """What is asked; a time of day is the last one before `until` or the object's last message.

    Raises:
        UsageError: a moment that is none.
    """
    puts = with_aliases(lake, puts)
    end = micros_if("--until", until)
    last = last_put(lake, puts) if end is None else end
    begin = micros_before("--since", since, micros(datetime.now(UTC)) if last is None else last)
    return IncidentQuestion(puts, begin, end)


def incident(
    lake: Lake, question: IncidentQuestion, ladder: Ladder, find_causes: FindCauses | None = None
) -> Incident:
    """Study it.

    Args:
        lake: with topology; with outcomes, messages are counted as well.
        question: which object, since when.
        ladder: the lake's rules.
        find_causes: diagnoses the flows of some traffic.

    Raises:
        UsageError: the time is empty.
        MissingSnapshotError: no valid snapshot is in force before the moment.
        InputError: nothing was put to the object, and no queue manager is named.
    """
    catalog = snapshot_catalog(lake)
    span = Span(question.since, _until(lake, question))
    if span.until <= span.since:
        raise UsageError("--until must be later than --since")
    before, between = _snapshots(catalog, span)
    after = between[-1] if between else before
    object_name = question.puts.object_name
    paths_of = paths_by_snapshot(lake, ladder)
    old, new = paths_of(before), paths_of(after)
    put_counts = _of_object(counts(lake, question.puts, span), question.puts, old, new)
    by_request = _counts_by_request(put_counts, question.puts)
    topology = consistent_topology(lake, sorted({before, after}))
    since = {x: sum(y.messages for y in seen if y.is_after) for x, seen in by_request.items()}
    traffic = places(lake, {x: y or 1 for x, y in since.items()}, span)
    flows = compare_flows(old.flows(traffic), new.flows(traffic), traffic, all_matter=True)
    sides = {x: (_plan(old, x), _plan(new, x)) for x in by_request}
    types = disabled_types(topology, after, [x for _, x in sides.values()])
    puts = [
        _with_readers(_put(x, sides[x], seen, types, ladder), sides[x][1], new.network.snapshot)
        for x, seen in by_request.items()
    ]
    lost = {
        (x.qmgr, x.object_name, y.dest_qmgr, y.channel) for x in puts for y in x.ways if y.is_lost
    }
    senders = {(x.qmgr, y.channel) for x in puts for y in x.ways if y.channel}
    down = down_channels(lake, after, senders)
    stuck = waiting(lake, down, question.puts, span.until, ladder.semantics.edition)
    changes = compare(lake, before, after).changes if between else ()
    ways = on_the_way(topology, object_name, puts, flows, changes)
    near = [x for x in changes if ways.concerns(x)]
    bound = _bound(put_counts, lost)
    routed = count_dispositions(lake, ladder, in_period(lake, by_request, span), paths_of)
    fixes = [*dict.fromkeys(path_fixes(flows, puts))][:_MOST_FIXES]
    fix_check, still_lost = simulate_advice(new, flows, puts, fixes)
    return Incident(
        object_name=object_name,
        since=_text(span.since),
        until=_text(span.until),
        before=before,
        after=after,
        between=between,
        puts=puts,
        changes=near,
        other_changes=len(changes) - len(near),
        bound=bound,
        waiting=stuck,
        advice=[*fixes, *advice(lake.root, puts, bound, stuck, span.until, lake.option)],
        warnings=[*_reader_warnings(puts, new.network.snapshot), *still_lost],
        assessment=assessment(new.network, flows, routed, stuck),
        comparison=flows,
        dispositions=routed,
        causes=find_causes(new, traffic, stuck) if find_causes else (),
        fix_check=fix_check,
    )


def _with_readers(put: IncidentPut, now: PutPlan, index: Snapshot) -> IncidentPut:
    return replace(put, readers=readers_of(PlannedPut(index, now.plan, now.candidates, now.routes)))


def _reader_warnings(puts: Sequence[IncidentPut], index: Snapshot) -> list[str]:
    """Warn of puts that nothing reads, and of applications that may be the reason."""
    unread = [y for x in puts for y in reader_warnings(x.readers, f"the puts on {x.qmgr}")]
    findings = applications_near(index, [y for x in puts for y in x.readers])
    return [*dict.fromkeys(unread), *(f"application {x.applname}: {x.detail}" for x in findings)]


def _text(at: int) -> str:
    return moment_text(moment_at(at))


def _until(lake: Lake, question: IncidentQuestion) -> int:
    """The end of the time: of lakes with yesterday's messages the last of them."""
    if question.until is not None:
        return question.until
    now = micros(datetime.now(UTC))
    last = last_put(lake, question.puts)
    return now if last is None or last <= question.since else last


def _snapshots(catalog: SnapshotCatalog, span: Span) -> tuple[str, list[str]]:
    """The snapshot in force before the moment, and those that came since."""
    first = moment_at(catalog.pins[0].valid_from) if catalog.pins else None
    name, valid_from = next(iter(catalog.history(first).items()))
    if span.since <= micros(valid_from):
        raise MissingSnapshotError(
            f"no snapshot covers the time before {_text(span.since)}, so there is no earlier "
            f"configuration to compare with: the first valid snapshot in {catalog.root}, {name}, "
            f"takes effect at {moment_text(valid_from)}. Specify a later --since"
        )
    before = list(catalog.history(moment_at(span.since - 1)))[-1]
    between = [x.snapshot_id for x in catalog.pins if span.since <= x.valid_from <= span.until]
    catalog.note_skipped(span.since, span.until)
    return before, between


def _counts_by_request(
    put_counts: Sequence[WayCount], puts: WhichPuts
) -> dict[Asked, list[WayCount]]:
    """The puts with their counts, the most frequent first."""
    seen: dict[Asked, list[WayCount]] = {}
    for x in put_counts:
        seen.setdefault(x.asked, []).append(x)
    if seen:
        return dict(sorted(seen.items(), key=lambda x: (-sum(y.messages for y in x[1]), x[0])))
    if puts.qmgr is None:
        raise InputError(
            f"no message to {puts.object_name} was routed around the time of the incident. Run "
            "`clwl load` and `clwl route` first, or use --from QM to compare that queue "
            "manager's routes without messages"
        )
    object_type = puts.object_type or ObjectType.QUEUE.value
    return {(puts.qmgr, object_type, puts.object_name, "", Via.LOCAL.value): []}


def _of_object(found: list[WayCount], puts: WhichPuts, old: Paths, new: Paths) -> list[WayCount]:
    """Leave out the puts to an alias's name that do not lead to the object in either snapshot."""
    asked = {Place.of(Request("", *x.asked)): x.asked for x in found} if puts.aliases else {}
    old.explore(asked)
    new.explore(asked)

    def meets(put: Place, names: Iterable[str]) -> bool:
        return any(passes(x, put, name) for x in (old, new) for name in names)

    others = {
        y for x, y in asked.items() if meets(x, puts.aliases) and not meets(x, [puts.object_name])
    }
    return [x for x in found if x.asked not in others]


def _plan(paths: Paths, asked: Asked) -> PutPlan:
    request = Request(paths.network.snapshot_id, *asked)
    return paths.plans_of([request])[request]


def _put(
    request: Asked,
    sides: tuple[PutPlan, PutPlan],
    put_counts: Sequence[WayCount],
    types: Mapping[tuple[str, str], str],
    ladder: Ladder,
) -> IncidentPut:
    before, after = (_shares(x, request[0]) for x in sides)
    plans = [x.plan for x in sides]
    new = not_a_candidate(plans[0], plans[1], request[0], is_now=False)
    gone = not_a_candidate(plans[1], plans[0], request[0], is_now=True)
    verdicts = [_verdicts(x, request[0], ladder) for x in sides]
    rules = _rules(sides[1])
    seen: Counter[tuple[_Key, bool]] = Counter()
    for x in put_counts:
        seen[(x.dest_qmgr, x.channel), x.is_after] += x.messages
    ways = []
    for key in {*before, *after, *(key for key, _ in seen)}:
        # By no channel: the rules alone tell of it. Who is no destination is told of by nobody.
        was, now = (new, gone) if key[1] else ("", "")
        row = rules.get(key)
        ways.append(
            IncidentWay(
                *key,
                expected_before=before.get(key, 0.0),
                expected_after=after.get(key, 0.0),
                messages_before=seen[key, False],
                messages_after=seen[key, True],
                verdict_before=verdicts[0].get(key, was) if key[0] and key not in before else "",
                verdict_after=verdicts[1].get(key, now) if key[0] and key not in after else "",
                remedy=""
                if key in after
                else remedy(row, key, request[0], enable_command(sides[1], row, types)),
            )
        )
    ways.sort(key=_order)
    return IncidentPut(*request[:-1], plans[0][c.REASON], plans[1][c.REASON], ways, via=request[-1])


def _order(way: IncidentWay) -> tuple[bool, float, float, str, str]:
    """What is lost first, then by share."""
    return not way.is_lost, -way.expected_before, -way.expected_after, way.dest_qmgr, way.channel


def _shares(side: PutPlan, qmgr: str) -> dict[_Key, float]:
    """The share of each way; where nothing is chosen, all go one way by no channel."""
    plan = side.plan
    if plan[c.REASON] != 0:
        return {("", ""): 1.0}
    if plan[c.KIND] in (PlanKind.LOCAL, PlanKind.XMITQ):
        to = qmgr if plan[c.KIND] == PlanKind.LOCAL else plan[c.RESOLVED_QMGR]
        return {(to, ""): 1.0} if to else {}
    shares: dict[_Key, float] = {}
    for x in side.routes:
        key = _key(x)
        shares[key] = shares.get(key, 0.0) + x[EXPECTED_SHARE]
    return shares


def _key(row: Mapping[str, Any]) -> _Key:
    return row[c.DEST_QMGR] or "", "" if row[c.IS_LOCAL] else row[c.CHANNEL] or ""


def _verdicts(side: PutPlan, qmgr: str, ladder: Ladder) -> dict[_Key, str]:
    """Why candidates are no routes; of several with one destination and channel the last to go."""
    whys = reasons_why(side.candidates, qmgr, side.plan[c.VIA], ladder.algorithm)
    return {
        _key(x): verdict_text(x, why)
        for x, why in zip(side.candidates, whys, strict=True)
        if x[c.ELIMINATED_BY] not in (None, RECENTLY_USED)
    }


def _rules(side: PutPlan) -> dict[_Key, Mapping[str, Any]]:
    return {_key(x): x for x in side.candidates if x[c.ELIMINATED_BY] is not None}


def _bound(
    put_counts: Sequence[WayCount], lost: Collection[tuple[str, str, str, str]]
) -> list[BoundMessages]:
    totals: dict[tuple[str, str, str, str], int] = {}
    for x in put_counts:
        key = (x.asked[0], x.asked[2], x.dest_qmgr, x.channel)
        if x.bound and x.is_after and key in lost:
            totals[key] = totals.get(key, 0) + x.messages
    return [
        BoundMessages(*key, totals[key]) for key in sorted(totals, key=lambda x: (-totals[x], x))
    ]
