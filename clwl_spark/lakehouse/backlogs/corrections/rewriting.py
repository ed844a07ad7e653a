"""Build the path of messages whose records no predicted path fits. Source: SEMANTICS P91, P92.

The new path follows the closest predicted one as far as the records agree with it, and then follows
the records.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final

from clwl_spark.lakehouse.backlogs.corrections.model import Group, Path, RecordedPut, Records
from clwl_spark.lakehouse.backlogs.rows import (
    ENDINGS,
    cells_of,
    ending_row,
    is_doubt,
    rows_on,
    with_endings,
)
from clwl_spark.lakehouse.counts.dispositions import stored_ending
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
from clwl_spark.routing.links.hops import OpenPaths
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Ending, Put, unknown_ending
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.rows import Row, pick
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
    """Return a path that leads through the recorded puts, and ends as they show.

    `path` is the predicted path that is closest to the group's records.
    """
    records = group.records
    hops = path.hops
    waits = path.waits
    # First correct the route and its end, and afterwards the delay.
    if not path.ends_like(records):
        paths = paths_of(hops[-1][ROUTED_UNDER])
        *passed, last = _hops_to_last_record(path, records)
        last = _last_hop(last, path, group, paths)
        hops = [*passed, last]
        # The message got this far, so no full queue refused it on the way.
        waits = [
            wait | {FAILS_NEXT: bool(last["final_reason"])}
            for wait in waits
            if wait[HOP] < last[HOP] and wait[WAIT_END] != WaitEnd.REFUSED
        ]

    rerouted = replace(path, rows=[*hops, *waits])
    # The predicted waits stand if they have all ended, and agree with the last record's time.
    if rerouted.waits_like(records) and all(wait[WAIT_END] for wait in waits):
        return rerouted
    return replace(path, rows=_with_recorded_delay(hops, waits, records))


def _hops_to_last_record(path: Path, records: Records) -> list[Row]:
    # Follow the predicted route until a record is off it, then build a hop for each record.
    route = path.route
    hops = route[:1]
    for put in records.puts:
        # The application's put, and a further put on the same queue manager, add no hop.
        if put.previous and put.qmgr != hops[-1][AT_QMGR]:
            hops = _continued_to(put, hops, route)

    # The message got past all of these but the last, so their predicted endings are removed.
    recorded = {put.qmgr: put for put in records.puts}
    passed = [_passed_hop(hop, following, path, recorded) for hop, following in pairwise(hops)]

    # The last hop keeps only a delay that began before it.
    previous = passed[-1] if passed else {}
    delay = cells_of(previous, DELAY)
    last = hops[-1] | delay | {HAPPENS: True, REACHED_AT: delay[DELAYED_UNTIL]}
    return [*passed, last]


def _passed_hop(hop: Row, following: Row, path: Path, recorded: Mapping[str, RecordedPut]) -> Row:
    """Return a hop without its predicted ending, because the records show that the message passed.

    If `following` is off the predicted `path`, the hop also gets the recorded route.
    """
    # A null ENDS means that the path continues.
    row = with_endings(hop, []) | {HAPPENS: True, ENDS: None}
    if following in path.route:
        return row

    # Here the records leave the predicted route.
    dest = following[AT_QMGR]
    put = recorded.get(hop[AT_QMGR])
    xmitq = put.xmitq if put else ""
    channel = recorded[dest].channel or None
    return _sent_to(row, dest, following[c.OBJECT_NAME], xmitq) | {c.CHANNEL: channel}


def _continued_to(put: RecordedPut, hops: list[Row], route: list[Row]) -> list[Row]:
    """Continue the hops so far to a recorded put, along the predicted route if that leads there."""
    is_still_on_route = hops == route[: len(hops)]
    qmgrs_ahead = [hop[AT_QMGR] for hop in route[len(hops) :]]
    # A record further along the route also accounts for the hops in between, which may not be
    # traced.
    if is_still_on_route and put.qmgr in qmgrs_ahead:
        further_hops = qmgrs_ahead.index(put.qmgr) + 1
        return route[: len(hops) + further_hops]
    # A blank queue stands for the name that the application used.
    queue = put.queue or route[0][c.OBJECT_NAME]
    return [*hops, _unpredicted_hop(hops[-1], put, queue)]


def _unpredicted_hop(before: Row, put: RecordedPut, queue: str) -> Row:
    """Build a hop without a route, which keeps the snapshots and delay of the hop `before`."""
    kept = cells_of(before, (c.SNAPSHOT_ID, ROUTED_UNDER, *DELAY))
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
    """Give a hop a recorded route. With a blank `xmitq`, the predicted one stays."""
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
    # A blank queue stands for the name that the application used.
    queue = records.last.queue or path.route[0][c.OBJECT_NAME]
    if records.disposition == Disposition.DELIVERED:
        ending = _arrival(paths, records.last.qmgr, queue)
        place = {c.DEST_QMGR: records.last.qmgr, c.DEST_OBJECT: queue, c.IS_LOCAL: True}
        end = {ENDS: End.QUEUE.value, READER_STATE: hop[READER_STATE]}
        return with_endings(hop | _NO_ROUTE | place | end, [ending_row(ending)])
    if records.disposition:  # It was refused or dead-lettered. None means that it was sent on.
        ending = _failure(hop, records, records.disposition)
        if records.reason:  # A put that failed with a reason has no route.
            hop = hop | _NO_ROUTE | {c.REASON: records.reason}
        return with_endings(hop | {ENDS: End.DEAD_END.value}, [ending_row(ending)])

    # The message was sent on. The predicted route stays if the record allows it.
    if not (hop[c.DEST_QMGR] and path.sends_like(records.last)):
        hop = _sent_to(hop, records.last.dest, queue, records.last.xmitq)
        # Name a channel to MQ's recorded destination, even an eliminated one.
        put = put_of(hop)
        paths.flows([put])  # This adds the put's plan to `paths.plans`.
        plan = paths.plans.get(put.request(paths.network.snapshot_id))
        candidates = plan.candidates if plan else ()
        channels = (row[c.CHANNEL] for row in candidates if row[c.DEST_QMGR] == hop[c.DEST_QMGR])
        hop[c.CHANNEL] = min(filter(None, channels), default=None)
    # Only the first put has the application's bind option.
    bind = group.bind if hop[HOP] == 1 else Bind.AS_Q_DEF
    # No further hops are stored. The ending says how the message is predicted to fare beyond this
    # one.
    ending = _ending_beyond(paths, hop, bind, group.length)
    return with_endings(hop | {ENDS: End.LEAVES.value}, [ending_row(ending)])


def with_recorded_copies(path: Path, puts: Sequence[RecordedPut], paths_of: OpenPaths) -> Path:
    """Change a publication's path so that its copies end as the recorded puts show.

    If they already do, the same object is returned.

    `puts` are the recorded puts that channels made of the publication on other queue managers.
    """
    rows = list(path.rows)
    for put in puts:
        # Neither a wait's cause nor a mere doubt about the path says where a copy ends.
        copies = [
            (position, copy)
            for position, row in enumerate(rows)
            for copy in row[ENDINGS]
            if row[PART] != Part.WAIT and not is_doubt(copy) and copy["final_qmgr"] == put.qmgr
        ]
        for position, copy in copies:
            row = rows[position]
            ending = _recorded_ending(put, row, copy, paths_of, is_only_copy=len(copies) == 1)
            if ending is not None:
                replaced = (copy[SUBSCRIPTION], stored_ending(copy))
                kept = [
                    old
                    for old in row[ENDINGS]
                    if (old[SUBSCRIPTION], stored_ending(old)) != replaced
                ]
                rows[position] = with_endings(row, [ending_row(ending, copy), *kept])
    return path if rows == list(path.rows) else replace(path, rows=rows)


def _recorded_ending(
    put: RecordedPut, hop: Row, copy: Row, paths_of: OpenPaths, *, is_only_copy: bool
) -> Ending | None:
    """Return how a subscriber's copy really ends; None if a recorded put leaves it as predicted.

    `copy` is its row of `hop_endings`. `is_only_copy` means that no other ends on that queue
    manager.
    """
    predicted = stored_ending(copy)
    records = Records([put])
    names_its_queue = put.queue in filter(None, (predicted.queue, predicted.object))
    # A forwarded publication serves all subscribers at its destination, and so does its record.
    is_forwarded = not put.queue or put.queue.startswith("SYSTEM.INTER.QMGR.")
    is_for_all_subscribers = is_forwarded and put.qmgr == hop[c.DEST_QMGR]
    is_this_copy = names_its_queue or is_only_copy or is_for_all_subscribers
    if put.dead_letter_queue and predicted.has_arrived and is_this_copy:
        return _failure(hop, records, Disposition.DEAD_LETTERED)
    was_delivered = names_its_queue and records.disposition == Disposition.DELIVERED
    if predicted.reason and was_delivered:  # A reason code means that it was predicted to fail.
        return _arrival(paths_of(hop[ROUTED_UNDER]), put.qmgr, put.queue)
    return None


def put_of(hop: Row) -> Put:
    via = hop[c.VIA] or Via.LOCAL.value
    return Put(hop[AT_QMGR], hop[c.OBJECT_NAME], hop[c.OBJECT_QMGR], via, hop[c.OBJECT_TYPE])


def predicted_endings(paths: Paths, put: Put, length: int = 0) -> list[Ending]:
    """Return how a put is predicted to end, the likeliest first."""
    put = replace(put, length=length)
    shares = paths.flows([put])[put].endings
    return sorted(shares, key=lambda ending: -shares[ending])


def _arrival(paths: Paths, qmgr: str, queue: str) -> Ending:
    """Prefer the snapshot's own ending, because it also shows whether anything reads the queue."""
    # The put names its own queue manager, so that it is not balanced to another instance.
    for ending in predicted_endings(paths, Put(qmgr, queue, qmgr)):
        if ending.has_arrived and ending.qmgr == qmgr:
            return ending
    return Ending(Disposition.DELIVERED, qmgr, queue)


def _failure(hop: Row, records: Records, disposition: Disposition) -> Ending:
    put = records.last
    queue = put.queue or hop[c.OBJECT_NAME]
    detail = f"MQ recorded failed puts to {queue} on {put.qmgr}, which no snapshot explains"
    # A record names its own queue manager as the previous one only if a sending channel made the
    # put.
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
    """Predict how a message ends after its last record, which shows only that it was sent on.

    A problem on that route which routing did not expect makes it UNEXPECTED_ROUTE (P92).
    """
    # `expected` is how the put ends when routing chooses among all routes. If MQ's own choice is
    # known, `endings` is narrowed to that destination.
    expected = predicted_endings(paths, put_of(hop), length)
    endings = expected
    dest = hop[c.DEST_QMGR]
    if dest and (hop[c.CHANNEL] or hop[c.ROUTE_SOURCE] == RouteSource.RECORDED):
        endings = _endings_at_destination(paths, hop, bind, length, expected)

    problems = [ending for ending in endings if ending.is_harm or ending.is_unknown]
    if not problems:
        return endings[0]
    worst = problems[0]
    # The record contradicts nothing if the put was already predicted to fail further on.
    always_has_problem = problems == endings
    fails_further_on = worst.reason and worst.qmgr != hop[AT_QMGR]
    if always_has_problem and worst in expected and fails_further_on:
        return at_root(paths.network, worst)
    queue = hop[c.DEST_OBJECT]
    place = f"{queue} on {dest}" if dest else queue
    return unknown_ending(
        dest or hop[AT_QMGR],
        UNEXPECTED_ROUTE,
        queue,
        f"MQ accepted them for {place}, but according to the snapshot, {worst.detail}",
        "load the destination's activity trace, or ingest dumps from the time of the puts",
    )


def _endings_at_destination(
    paths: Paths, hop: Row, bind: str | None, length: int, expected: Sequence[Ending]
) -> list[Ending]:
    """List them likeliest first. `expected` are the endings if routing chooses the destination."""
    qmgr = hop[AT_QMGR]
    dest = hop[c.DEST_QMGR]
    queue = hop[c.DEST_OBJECT]
    endings = predicted_endings(paths, Put(qmgr, queue, dest), length)
    likeliest = endings[0]
    defbind = paths.network.queue(dest, queue).get(c.DEFBIND)
    is_unbound = bind == Bind.NOT_FIXED or (bind == Bind.AS_Q_DEF and defbind == DefBind.NOTFIXED)
    # MQ has just chosen this host, so what made routing avoid it no longer holds.
    is_outdated = is_unbound and likeliest not in expected

    # The prediction above names the destination, as a bound message does. An alias on a gateway can
    # fail for that reason alone, and then says nothing about an unbound message.
    may_be_unbound = is_unbound or not bind
    fails_only_if_bound = may_be_unbound and likeliest.reason == Reason.UNKNOWN_ALIAS_BASE_Q
    # MQ accepted the put, so a predicted refusal is wrong. So is a wait under an outdated status.
    waits_for_channel = likeliest.qmgr == qmgr and likeliest.cause == "CHANNEL_DOWN"
    is_refused = likeliest.disposition == Disposition.REFUSED
    if fails_only_if_bound or is_refused or (is_outdated and waits_for_channel):
        # Skip the sender, and predict from the put that the channel makes at the destination.
        return predicted_endings(paths, Put(dest, queue, via=Via.CLUSTER.value), length)

    # MQ does not choose a put-disabled instance, so the queue must have been enabled since the
    # snapshot (P92).
    is_put_disabled = likeliest.reason == Reason.PUT_INHIBITED and likeliest.object == queue
    if is_outdated and is_put_disabled:
        return [Ending(Disposition.DELIVERED, dest, queue)]
    return endings


def _with_recorded_delay(hops: Sequence[Row], waits: Sequence[Row], records: Records) -> list[Row]:
    """Return a path's rows, with the delay that the last record shows (P91).

    If that record came promptly, the waits before it are dropped. If it came late, the first of
    them ends at its time, and the others are dropped. Later waits stay as they are.
    """
    # The last record describes the last hop on its queue manager, or else the path's last hop.
    visits = rows_on(records.last.qmgr, hops)
    recorded_hop = (visits or hops)[-1][HOP]
    earlier_waits = [wait for wait in waits if wait[HOP] < recorded_hop]
    later_waits = [wait for wait in waits if wait[HOP] >= recorded_hop]
    delay, ended_waits = _recorded_delay(earlier_waits, records)

    # From the next wait on, the hops keep their own delay.
    next_wait = min((wait[HOP] for wait in later_waits), default=hops[-1][HOP] + 1)
    delayed_hops = [hop | delay if hop[HOP] < next_wait else hop for hop in hops]
    return [*delayed_hops, *ended_waits, *later_waits]


def _recorded_delay(earlier_waits: Sequence[Row], records: Records) -> tuple[Row, list[Row]]:
    """Return the hops' delay cells, which are null if the last record came promptly.

    Also return at most one of the `earlier_waits`, changed to end at the record's time.
    """
    no_delay: Row = dict.fromkeys((*DELAY, REACHED_AT))
    # `is_late` means that the record came later than different clocks can explain, and `until` is
    # the end of its minute.
    if not records.is_late:
        return no_delay, []
    until = records.until
    if not earlier_waits:
        return no_delay | {DELAYED_UNTIL: until}, []

    wait = earlier_waits[0]  # The first wait gets the blame for the whole delay.
    delay = no_delay | pick(wait, DELAY) | {DELAYED_UNTIL: until}
    # A wait that was to end in a reallocation keeps no row.
    if wait[WAIT_END] == WaitEnd.MOVED:
        return delay, []
    # Any other ends with the message being sent, so its queue cannot have been full.
    end = {LEFT_AT: until, DOWN_UNTIL: until, WAIT_END: WaitEnd.SENT.value, IS_OVER_LIMIT: False}
    return delay, [wait | end]
