"""Build the path of messages whose records no predicted path fits. Source: SEMANTICS P91, P92."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from clwl_spark.mq.vocabulary import (
    Bind,
    DefBind,
    Disposition,
    End,
    ObjectType,
    Reason,
    RouteSource,
    Via,
)
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Ending, Put, unknown_ending
from clwl_spark.paths.root_causes import at_root
from clwl_spark.pipeline.backlogs.corrections.model import Group, Path, RecordedPut, Records
from clwl_spark.pipeline.backlogs.rows import ENDINGS, with_endings
from clwl_spark.pipeline.hops.dispositions import stored_ending
from clwl_spark.routing.links.hops import OpenPaths, ending_rows
from clwl_spark.routing.links.legs import LegEnding
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DELAY,
    DELAYED_UNTIL,
    DOWN_UNTIL,
    FAILS_NEXT,
    HELD_PATHS,
    IS_OVER_LIMIT,
    LEFT_AT,
    NOT_PREDICTED,
    PART,
    REACHED_AT,
    ROUTED_UNDER,
    UNEXPECTED_ROUTE,
    WAIT_END,
    Part,
    WaitEnd,
)
from clwl_spark.tables.hops import (
    AT_QMGR,
    CAME_BACK,
    COPIES,
    ENDS,
    HAPPENS,
    HOP,
    READER_STATE,
    SUBSCRIPTION,
)

_NO_ROUTE: Final[Row] = {
    **dict.fromkeys((c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.CLUSTER, c.XMITQ, READER_STATE)),
    c.IS_LOCAL: False,
    c.REASON: 0,
}
_FIXES: Final = {
    2035: "grant the putting user authority to the queue",
    2051: "find out who disabled puts at that time",
    2053: "check the application or channel that reads the queue, or raise MAXDEPTH",
    2085: "check whether the queue existed at that time",
}


def rewritten(path: Path, group: Group, paths_of: OpenPaths) -> Path:
    """Return a path that leads through the recorded puts, and ends as they show."""
    records = group.records
    hops = path.hops
    waits = path.waits
    if not path.ends_like(records):
        paths = paths_of(hops[-1][ROUTED_UNDER])
        *passed, last = _hops_to_last_record(path, records)
        hops = [*passed, _last_hop(last, path, group, paths)]
        waits = [wait for wait in waits if wait[HOP] < last[HOP]]
        waits = [wait for wait in waits if wait[WAIT_END] != WaitEnd.REFUSED]
        waits = [wait | {FAILS_NEXT: bool(hops[-1]["final_reason"])} for wait in waits]

    result = replace(path, rows=[*hops, *waits])
    if result.waits_like(records) and all(wait[WAIT_END] for wait in waits):
        return result
    return replace(path, rows=_with_recorded_delay(hops, waits, records))


def _hops_to_last_record(path: Path, records: Records) -> list[Row]:
    """Follow the predicted route as far as the records are on it, and then the records."""
    first = path.route[0]
    hops = [first]
    for put in records.puts:
        if not put.previous or put.qmgr == hops[-1][AT_QMGR]:
            continue
        places = [row[AT_QMGR] for row in path.route]
        if hops == path.route[: len(hops)] and put.qmgr in places[len(hops) :]:
            hops = path.route[: places.index(put.qmgr, len(hops)) + 1]
        else:
            hops = [*hops, _unpredicted_hop(hops[-1], put, put.queue or first[c.OBJECT_NAME])]

    recorded = {put.qmgr: put for put in records.puts}
    rows = []
    for hop, following in pairwise(hops):
        row = with_endings(hop, []) | {HAPPENS: True, ENDS: None}
        if following not in path.route:
            dest = following[AT_QMGR]
            own = recorded.get(hop[AT_QMGR])
            row = _sent_to(row, dest, following[c.OBJECT_NAME], own.xmitq if own else "")
            row[c.CHANNEL] = recorded[dest].channel or None
        rows.append(row)
    # The last hop keeps only a delay that began before it.
    delay = {name: rows[-1].get(name) if rows else None for name in DELAY}
    return [*rows, hops[-1] | delay | {HAPPENS: True, REACHED_AT: delay[DELAYED_UNTIL]}]


def _unpredicted_hop(before: Row, put: RecordedPut, queue: str) -> Row:
    kept = {name: before.get(name) for name in (c.SNAPSHOT_ID, ROUTED_UNDER, *DELAY)}
    return {
        **dict.fromkeys(HELD_PATHS.names),
        **_NO_ROUTE,
        **kept,
        PART: Part.HOP.value,
        HOP: before[HOP] + 1,
        AT_QMGR: put.qmgr,
        c.VIA: Via.CLUSTER.value,
        c.OBJECT_TYPE: ObjectType.QUEUE.value,
        c.OBJECT_NAME: queue,
        c.OBJECT_QMGR: "",
        c.BOUND: False,
        CAME_BACK: False,
    }


def _sent_to(hop: Row, dest: str, queue: str, xmitq: str) -> Row:
    return {
        **hop,
        **_NO_ROUTE,
        c.DEST_QMGR: dest,
        c.DEST_OBJECT: queue,
        c.XMITQ: xmitq or hop[c.XMITQ] or "",
        c.ROUTE_SOURCE: RouteSource.RECORDED.value,
    }


def _last_hop(hop: Row, path: Path, group: Group, paths: Paths) -> Row:
    records = group.records
    put = records.last
    queue = put.queue or path.route[0][c.OBJECT_NAME]
    if records.disposition == Disposition.DELIVERED:
        ending = _arrival(paths, put.qmgr, queue)
        place = {c.DEST_QMGR: put.qmgr, c.DEST_OBJECT: queue, c.IS_LOCAL: True}
        hop = hop | _NO_ROUTE | place | {ENDS: End.QUEUE.value, READER_STATE: hop[READER_STATE]}
    elif records.disposition:
        ending = _failure(hop, records, records.disposition)
        if records.reason:
            hop = hop | _NO_ROUTE | {c.REASON: records.reason}
        hop = hop | {ENDS: End.DEAD_END.value}
    else:
        if not (hop[c.DEST_QMGR] and path.sends_like(put)):
            hop = _sent_to(hop, put.dest, queue, put.xmitq)
            hop[c.CHANNEL] = _channel_to(paths, hop)
        bind = group.bind if hop[HOP] == 1 else Bind.AS_Q_DEF
        ending = _ending_beyond(paths, hop, bind, group.length)
        hop = hop | {ENDS: End.LEAVES.value}
    return with_endings(hop, [ending_row(ending)])


def ending_row(ending: Ending, copy: Row | None = None) -> Row:
    """Return the row of `hop_endings` for a message, or for the same subscriber as `copy`."""
    own = LegEnding(ending, copy[COPIES], copy[SUBSCRIPTION]) if copy else LegEnding(ending)
    return ending_rows([own], is_expected=False)[0]


def with_recorded_copies(path: Path, puts: Sequence[RecordedPut], paths_of: OpenPaths) -> Path:
    """Return a publication's path whose copies end as recorded; the same path if they do."""
    rows = list(path.rows)
    for put in puts:
        # A copy that is forwarded to a queue manager stands for all subscribers there.
        is_for_all = not put.queue or put.queue.startswith("SYSTEM.INTER.QMGR.")
        copies = [
            (position, copy)
            for position, row in enumerate(rows)
            for copy in row[ENDINGS]
            if row[PART] != Part.WAIT and copy[COPIES] and copy["final_qmgr"] == put.qmgr
        ]
        for position, copy in copies:
            row = rows[position]
            old = stored_ending(copy)
            is_named = put.queue in filter(None, (old.queue, old.object))
            is_meant = is_named or len(copies) == 1 or (is_for_all and put.qmgr == row[c.DEST_QMGR])
            if put.dead_letter_queue and old.has_arrived and is_meant:
                new = _failure(row, Records([put]), Disposition.DEAD_LETTERED)
            elif is_named and old.reason and Records([put]).disposition == Disposition.DELIVERED:
                new = _arrival(paths_of(row[ROUTED_UNDER]), put.qmgr, put.queue)
            else:
                continue
            others = [
                each
                for each in row[ENDINGS]
                if (each[SUBSCRIPTION], stored_ending(each)) != (copy[SUBSCRIPTION], old)
            ]
            rows[position] = with_endings(row, [ending_row(new, copy), *others])
    return path if rows == list(path.rows) else replace(path, rows=rows)


def put_of(hop: Row) -> Put:
    via = hop[c.VIA] or Via.LOCAL.value
    return Put(hop[AT_QMGR], hop[c.OBJECT_NAME], hop[c.OBJECT_QMGR], via, hop[c.OBJECT_TYPE])


def predicted_endings(paths: Paths, put: Put, length: int = 0) -> list[Ending]:
    """Return how a put is predicted to end, the likeliest first."""
    put = replace(put, length=length)
    shares = paths.flows([put])[put].endings
    return sorted(shares, key=lambda ending: -shares[ending])


def _channel_to(paths: Paths, hop: Row) -> str | None:
    """Return a cluster channel to a hop's destination, even if the rules eliminate it."""
    put = put_of(hop)
    paths.flows([put])
    plan = paths.plans.get(put.request(paths.network.snapshot_id))
    candidates = plan.candidates if plan else ()
    channels = (row[c.CHANNEL] for row in candidates if row[c.DEST_QMGR] == hop[c.DEST_QMGR])
    return min(filter(None, channels), default=None)


def _arrival(paths: Paths, qmgr: str, queue: str) -> Ending:
    """Return a delivery. The snapshot still decides whether anything can read the queue."""
    for ending in predicted_endings(paths, Put(qmgr, queue, qmgr)):
        if ending.has_arrived and ending.qmgr == qmgr:
            return ending
    return Ending(Disposition.DELIVERED, qmgr, queue)


def _failure(hop: Row, records: Records, disposition: Disposition) -> Ending:
    put = records.last
    queue = put.queue or hop[c.OBJECT_NAME]
    detail = f"MQ recorded failed puts to {queue} on {put.qmgr}, which no snapshot explains"
    if put.previous == put.qmgr:
        detail = f"a sending channel of {put.qmgr} dead-lettered messages for {queue}"
    fix = _FIXES.get(records.reason, f"pass the error log of {put.qmgr} to clwl diagnose")
    if put.dead_letter_queue:
        fix += f"; then retry the messages on {put.dead_letter_queue}"
    return Ending(
        disposition,
        put.qmgr,
        queue=put.dead_letter_queue,
        reason=records.reason,
        cause=NOT_PREDICTED,
        object=queue,
        owner=put.qmgr,
        diagnosis=(detail, fix),
    )


def _ending_beyond(paths: Paths, hop: Row, bind: str | None, length: int) -> Ending:
    """Predict the end of a message that MQ accepted for a route which no other message shows."""
    qmgr = hop[AT_QMGR]
    dest = hop[c.DEST_QMGR]
    queue = hop[c.DEST_OBJECT]
    expected = predicted_endings(paths, put_of(hop), length)
    endings = expected
    if dest and (hop[c.CHANNEL] or hop[c.ROUTE_SOURCE] == RouteSource.RECORDED):
        endings = predicted_endings(paths, Put(qmgr, queue, dest), length)
        default = paths.network.queue(dest, queue).get(c.DEFBIND)
        is_unbound = bind == Bind.NOT_FIXED or (bind, default) == (Bind.AS_Q_DEF, DefBind.NOTFIXED)
        # Only a bound message is addressed to the gateway, where its alias then fails.
        is_alias = endings[0].reason == Reason.UNKNOWN_ALIAS_BASE_Q and (is_unbound or not bind)
        # MQ has just chosen this host, so what made routing avoid it no longer holds.
        is_outdated = is_unbound and endings[0] not in expected
        is_down = endings[0].qmgr == qmgr and endings[0].cause == "CHANNEL_DOWN"
        if is_alias or (is_outdated and is_down) or endings[0].disposition == Disposition.REFUSED:
            endings = predicted_endings(paths, Put(dest, queue, via=Via.CLUSTER.value), length)
        elif is_outdated and (endings[0].reason, endings[0].object) == (
            Reason.PUT_INHIBITED,
            queue,
        ):
            return Ending(Disposition.DELIVERED, dest, queue)

    harm = [ending for ending in endings if ending.is_harm or ending.is_unknown]
    if not harm:
        return endings[0]
    worst = harm[0]
    if harm == endings and worst in expected and worst.reason and worst.qmgr != qmgr:
        return at_root(paths.network, worst)
    place = f"{queue} on {dest}" if dest else queue
    return unknown_ending(
        dest or qmgr,
        UNEXPECTED_ROUTE,
        queue,
        f"MQ accepted them for {place}, but according to the snapshot, {worst.detail}",
        "load the destination's activity trace, or ingest dumps from the time of the puts",
    )


def _with_recorded_delay(hops: Sequence[Row], waits: Sequence[Row], records: Records) -> list[Row]:
    """End the waits before the last record at its time, or drop them if it came promptly."""
    reached = [hop[HOP] for hop in hops if hop[AT_QMGR] == records.last.qmgr] or [hops[-1][HOP]]
    later = [wait for wait in waits if wait[HOP] >= reached[-1]]
    earlier = [wait for wait in waits if wait[HOP] < reached[-1]]
    delay: Row = dict.fromkeys((*DELAY, REACHED_AT))
    ended = []
    if records.is_late:
        delay[DELAYED_UNTIL] = records.until
        for wait in earlier[:1]:
            delay |= {name: wait[name] for name in DELAY if name != DELAYED_UNTIL}
            end = {LEFT_AT: records.until, DOWN_UNTIL: records.until, IS_OVER_LIMIT: False}
            if wait[WAIT_END] != WaitEnd.MOVED:
                ended.append(wait | end | {WAIT_END: WaitEnd.SENT.value})

    next_wait = min((wait[HOP] for wait in later), default=hops[-1][HOP] + 1)
    return [*(hop | delay if hop[HOP] < next_wait else hop for hop in hops), *ended, *later]
