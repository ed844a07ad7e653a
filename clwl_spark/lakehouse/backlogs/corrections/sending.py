"""End the waits for a channel that another message has crossed. Source: SEMANTICS P95.

A *wait* is a path's row for the time on a transmission queue. Its WAIT_END is null if it has not
ended, and otherwise LEFT_AT says when it did. `paths` predicts where puts go under one snapshot,
and `length` is that of the messages.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from clwl_spark.lakehouse.backlogs.corrections.model import Crossing, Path
from clwl_spark.lakehouse.backlogs.corrections.rewriting import predicted_endings, put_of
from clwl_spark.lakehouse.backlogs.rows import (
    ENDINGS,
    ending_row,
    has_failure,
    with_endings,
    without_doubts,
)
from clwl_spark.mq.vocabulary import Disposition, End, Via
from clwl_spark.routing.links.hops import OpenPaths
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.routing.paths.queues import channel_fallback
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.rows import Row, pick
from clwl_spark.tables import SUBSCRIPTIONS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    DELAY,
    DELAYED_UNTIL,
    DOWN_UNTIL,
    FAILS_NEXT,
    LEFT_AT,
    NEXT_QMGR,
    PART,
    REACHED_AT,
    ROUTED_UNDER,
    WAIT_CHANNEL,
    WAIT_END,
    Part,
    WaitEnd,
)
from clwl_spark.tables.hops import AT_QMGR, ENDING_ID, ENDS, HAPPENS, HOP, SUBSCRIPTION


def sent_by(path: Path, crossings: Sequence[Crossing], length: int, paths_of: OpenPaths) -> Path:
    """End each wait of a path for which a crossing shows that its channel ran.

    If there is no such wait, the same object is returned. `length` is that of the messages.
    """
    for crossing in crossings:
        for wait in filter(crossing.ends, path.waits):
            path = replace(path, rows=_after_sending(path, wait, crossing.until, length, paths_of))
    return path


def _after_sending(
    path: Path, wait: Row, until: int, length: int, paths_of: OpenPaths
) -> list[Row]:
    """Return a path's rows with a wait ended at `until`, or removed if that is 0."""
    # Without this wait, the message is still late if an earlier wait has delayed it.
    delay: Row = dict.fromkeys(DELAY)
    if delayed_until := until or wait[DELAYED_UNTIL]:
        delay = pick(wait, DELAY) | {DELAYED_UNTIL: delayed_until}
    rows = []
    # FAILS_NEXT says whether the message fails after this wait. That can change if hops are added.
    fails = wait[FAILS_NEXT]
    for row in path.rows:
        if row is wait:
            continue
        if not _depends_on(row, wait):
            rows.append(row)
        elif wait[WAIT_END]:  # The later hops exist, and only happen earlier.
            rows.append(_with_delay(row, wait, delay))
        else:  # The path ended with the wait, so its later hops have to be added.
            hops = _onward(path, row, wait, length, paths_of(wait[ROUTED_UNDER]))
            rows += [_with_delay(hop, wait, delay) for hop in hops]
            fails = has_failure(rows[-1][ENDINGS])
    if until:
        end = {LEFT_AT: until, DOWN_UNTIL: until, WAIT_END: WaitEnd.SENT.value, FAILS_NEXT: fails}
        rows.append(wait | end)
    return rows


def _with_delay(hop: Row, wait: Row, delay: Row) -> Row:
    if hop[HOP] <= wait[HOP]:
        return hop | delay
    # REACHED_AT is when a hop's put was made, so it changes only for the hops after the wait.
    return hop | delay | {REACHED_AT: delay[DELAYED_UNTIL]}


def _depends_on(row: Row, wait: Row) -> bool:
    """Return whether a path's row has to change when `wait` ends earlier than predicted.

    The hop at which the message waits does. If the wait had a predicted end, so do the later hops
    that it delayed.
    """
    if row[PART] == Part.WAIT:
        return False
    is_same_hop = all(row[name] == wait[name] for name in (HOP, AT_QMGR, c.DEST_QMGR))
    # A publication has a second row for this hop, with its local subscribers' copies. Only the row
    # with the wait's own ending is the one that waits.
    if not wait[WAIT_END]:
        return is_same_hop and row[ENDING_ID] == wait[ENDING_ID]
    return bool(row.get(DELAYED_UNTIL) == wait[LEFT_AT] and (is_same_hop or row[HOP] > wait[HOP]))


def _onward(path: Path, hop: Row, wait: Row, length: int, paths: Paths) -> Iterator[Row]:
    """Yield the hop that waited, and those after it. If none follow, it gets the endings beyond."""
    # `route` also has the hops that the message would have made without the wait. A publication's
    # rows branch, so they are not used.
    later_hops = [] if path.has_copies else path.route[len(path.hops) :]
    if later_hops:
        yield with_endings(hop, [])
        yield from _until_stopped(later_hops, wait[WAIT_CHANNEL], length, paths)
    else:
        # An ordinary message has one such ending, and a publication has one for each subscriber.
        copies = without_doubts(hop[ENDINGS])
        endings = [ending_row(_beyond(paths, hop, wait, copy, length), copy) for copy in copies]
        yield with_endings(hop, endings)


def _until_stopped(hops: Sequence[Row], channel: str, length: int, paths: Paths) -> Iterator[Row]:
    """Yield later hops up to the first that harms the message, or the last, with its ending."""
    for hop in hops:
        # This hop only showed where the route leads. Now the message really makes it.
        row = hop | {HAPPENS: True}
        likeliest = _ending_at(row, length, paths, is_last=hop is hops[-1])
        if likeliest is not None:
            # A channel makes this put, so a refusal becomes a dead letter or a block.
            ending = _by_channel(paths, likeliest, channel, length)
            yield with_endings(row, [ending_row(ending)])
            return
        yield row
        channel = str(row[c.CHANNEL] or "")


def _ending_at(hop: Row, length: int, paths: Paths, *, is_last: bool) -> Ending | None:
    """Return the likeliest ending if the hop harms the message or is its last; otherwise None."""
    possible = predicted_endings(paths, put_of(hop), length)
    # The prediction covers all routes and later hops, but only harm on this hop's own route stops
    # the message here.
    here = [ending for ending in possible if ending.qmgr == hop[AT_QMGR]]
    obstacles = [
        ending
        for ending in here
        if ending.is_harm
        and (ending.disposition != Disposition.WAITING or hop[c.CHANNEL] in (None, ending.channel))
    ]
    candidates = obstacles or here or possible
    return candidates[0] if obstacles or is_last else None


def _beyond(paths: Paths, hop: Row, wait: Row, copy: Row, length: int) -> Ending:
    """Predict how a message or `copy`, a row of `hop_endings`, ends beyond a wait's channel."""
    qmgr = wait[NEXT_QMGR]
    put = Put(qmgr, hop[c.DEST_OBJECT], hop[c.DEST_QMGR])
    # A publication is published again at the other end. If this copy's subscription has a DEST
    # there, only the put to that queue is followed.
    if hop[ENDS] == End.TOPIC:
        put = put_of(hop | {AT_QMGR: qmgr, c.VIA: Via.CLUSTER.value})
        subscription = paths.network.row(SUBSCRIPTIONS, qmgr, c.SUB_NAME, copy[SUBSCRIPTION] or "")
        if subscription.get(c.DEST):
            put = Put(qmgr, subscription[c.DEST], subscription[c.DEST_QMGR] or "")
    # This is the likeliest harmful ending, or the likeliest of all if none is harmful.
    worst = max(predicted_endings(paths, put, length), key=lambda ending: ending.is_harm)
    return _by_channel(paths, worst, wait[WAIT_CHANNEL], length)


def _by_channel(paths: Paths, ending: Ending, channel: str, length: int) -> Ending:
    # A channel cannot pass a refusal on to the application, so its own handling applies.
    if ending.disposition == Disposition.REFUSED:
        ending = channel_fallback(paths.network, ending.qmgr, channel, length).applied_to(ending)
    return at_root(paths.network, ending)
