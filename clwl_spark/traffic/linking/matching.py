"""Find the previous put of each sighting, among puts that fit in memory.

A sighting is a receiving channel's put. Its previous put has the same message ID and left another
queue manager. IDs repeat, so the best evidence is used first, and each put is used only once. A
day's sightings are matched before the next day's, so later records never change earlier links.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.pipeline.backlogs.corrections.model import MAX_SKEW, MAX_TRANSIT
from clwl_spark.tables import MESSAGES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables import loading as t
from clwl_spark.tables.timestamps import DAY
from clwl_spark.traffic.spool import Longs, Mask

LINK: Final = (t.ORIGIN_QMGR, t.ORIGIN_TIME, t.PREVIOUS_QMGR, t.PREVIOUS_TIME, t.AMBIGUOUS)
EVIDENCE: Final = MESSAGES.arrow((
    c.PUT_TIME, c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.RECORDED_QMGR, c.RECORDED_OBJECT,
    c.RECORDED_CONTEXT, c.INBOUND_CHANNEL, c.OBJECT_TYPE, c.RECORDED_XMITQ, c.MESSAGE_ID,
))  # fmt: skip
"""The columns that decide a link, in the order in which they sort the puts."""
RESULT: Final = SIGHTINGS.arrow((*LINK, c.RECORDED_ROUTE))
_XMITQ_PREFIX: Final = "SYSTEM.CLUSTER.TRANSMIT."
_NONE: Final = -1


def link_puts(puts: pa.Table, since: int) -> pa.Table:
    """Return a row of RESULT for each put.

    Args:
        puts: EVIDENCE and LINK of all the puts with some message IDs.
        since: a midnight. The sightings of earlier days keep their links.
    """
    order = pc.sort_indices(puts, [(x, "ascending") for x in EVIDENCE.names]).to_numpy()
    puts = puts.take(order).combine_chunks()
    matcher = _Matcher(puts)
    is_settled = matcher.match(since)
    root = np.where(matcher.previous == _NONE, np.arange(len(order)), matcher.previous)
    while not np.array_equal(above := root[root], root):
        root = above
    previous, first = (
        pa.array(x, mask=matcher.previous == _NONE) for x in (matcher.previous, root)
    )
    # These are the only links of the sightings whose previous put is too old to be among `puts`.
    kept = {x: pc.if_else(is_settled, puts[x], None) for x in LINK}
    found = {
        t.ORIGIN_QMGR: pc.coalesce(kept[t.ORIGIN_QMGR], puts[c.QMGR]).take(first),
        t.ORIGIN_TIME: pc.coalesce(kept[t.ORIGIN_TIME], puts[c.PUT_TIME]).take(first),
        t.PREVIOUS_QMGR: puts[c.QMGR].take(previous),
        t.PREVIOUS_TIME: puts[c.PUT_TIME].take(previous),
        t.AMBIGUOUS: pa.array(matcher.is_ambiguous, mask=is_settled),
    }
    columns = [*(pc.coalesce(found[x], kept[x]) for x in LINK), _routes(puts, previous, root)]
    return pa.table(columns, schema=RESULT).take(np.argsort(order))


def _routes(puts: pa.Table, previous: pa.Array, root: Longs) -> pa.ChunkedArray:
    """Return each put's `recorded_route`: its own hop, and those that its sightings show.

    The hops after a long wait are left out, because they were not chosen at the time of the put.
    """
    qmgr, dest, time = puts[c.QMGR], puts[c.RECORDED_QMGR], _micros(puts[c.PUT_TIME])
    own, sent_to = own_hops(puts), pc.coalesce(dest, qmgr).take(previous)
    is_indirect = pc.not_equal(sent_to, qmgr)
    is_choice = pc.or_(is_indirect, pc.not_equal(dest, qmgr))
    is_prompt = time - time[root] <= 2 * MAX_SKEW
    later = pa.concat_tables(
        pa.table({"root": root, "hop": hop}).filter(pc.and_(is_shown, is_prompt))
        for hop, is_shown in ((own, is_choice), (_hop(sent_to, qmgr), is_indirect))
    )
    lists = later.group_by("root", use_threads=False).aggregate([("hop", "list")])
    hops = pc.binary_join(lists[1], " ").take(pc.index_in(np.arange(len(root)), lists[0]))
    return pc.coalesce(pc.binary_join_element_wise(own, hops, " "), own, hops)


def own_hops(puts: pa.Table) -> pa.ChunkedArray:
    """Return each put's own part of `recorded_route`. Only DEFCLXQ(CHANNEL) shows the channel."""
    hops, xmitq = _hop(puts[c.QMGR], puts[c.RECORDED_QMGR]), puts[c.RECORDED_XMITQ]
    channel = pc.utf8_slice_codeunits(xmitq, len(_XMITQ_PREFIX))
    is_named = pc.and_(pc.starts_with(xmitq, _XMITQ_PREFIX), pc.not_equal(channel, "QUEUE"))
    return pc.coalesce(
        pc.binary_join_element_wise(hops, pc.if_else(is_named, channel, None), ":"), hops
    )


def _hop(qmgr: pa.ChunkedArray, dest: pa.ChunkedArray) -> pa.ChunkedArray:
    return pc.binary_join_element_wise(qmgr, dest, ">")


def _micros(times: pa.ChunkedArray) -> Longs:
    return np.asarray(times.cast(pa.int64()).fill_null(_NONE))


def _codes(*columns: pa.ChunkedArray) -> list[Longs]:
    """Number the values of some columns alike. Null is -1."""
    encoded = pa.concat_arrays([y for x in columns for y in x.chunks]).dictionary_encode()
    return np.split(np.asarray(encoded.indices.fill_null(_NONE), np.int64), len(columns))


class _Equal(NamedTuple):
    """Values that a sighting and its previous put must share. -1 equals nothing."""

    sighting: Longs
    previous: Longs


class _Rule(NamedTuple):
    """One kind of evidence for a link.

    Attributes:
        may_return: the sighting may send the message back to the previous queue manager.
        is_weak: nothing but the ID supports the link.
    """

    equal: Sequence[_Equal]
    may_return: bool = False
    is_weak: bool = False


class _Matcher:
    """Finds `previous`, the row of each put's previous put or -1. The puts are in time order."""

    def __init__(self, puts: pa.Table) -> None:
        self.previous = np.full(len(puts), _NONE)
        self.is_ambiguous = np.zeros(len(puts), np.bool_)
        self._puts, self._time = puts, _micros(puts[c.PUT_TIME])
        self._qmgr, self._dest, self._address, self._stored_qmgr = _codes(
            *puts.select([c.QMGR, c.RECORDED_QMGR, c.OBJECT_QMGR, t.PREVIOUS_QMGR]).columns
        )
        (self._id,) = _codes(puts[c.MESSAGE_ID])
        self._is_topic = np.asarray(
            pc.is_in(puts[c.OBJECT_TYPE], pa.array([ObjectType.TOPIC.value]))
        )
        self._leaves = (self._dest != self._qmgr) | np.asarray(puts[c.RECORDED_XMITQ].is_valid())
        self._is_free = self._leaves | self._is_topic

    def match(self, since: int) -> Mask:
        """Link all sightings, and return a mask of those that keep their stored links."""
        is_sighting = np.asarray(self._puts[c.INBOUND_CHANNEL].is_valid())
        # Gateways go before hosts, whatever their clocks show. A host could otherwise take the
        # sender's put, and leave none for the gateway between them.
        day = (self._time + np.where(self._leaves, 0, MAX_SKEW)) // DAY
        turn = 2 * day + ~self._leaves
        is_settled: Mask = is_sighting & (day < since // DAY)
        stored_time = _micros(self._puts[t.PREVIOUS_TIME])
        stored = [_Equal(self._stored_qmgr, self._qmgr), _Equal(stored_time, self._time)]
        self._apply(_Rule(stored, may_return=True), np.flatnonzero(is_settled))
        rules = [*self._rules()]
        for now in np.unique(turn[is_sighting & ~is_settled]):
            rows = np.flatnonzero(is_sighting & (turn == now))
            for rule in rules:
                self._apply(rule, rows := rows[self.previous[rows] == _NONE])
        return is_settled

    def _rules(self) -> Iterator[_Rule]:
        """Yield the kinds of evidence, best first."""
        names, contexts = self._puts[c.OBJECT_NAME], self._puts[c.RECORDED_CONTEXT]
        name = _Equal(*_codes(names, pc.coalesce(self._puts[c.RECORDED_OBJECT], names)))
        context = _Equal(*_codes(contexts) * 2)
        here, alias = _Equal(self._qmgr, self._dest), _Equal(self._address, self._dest)
        # The name changes on a dead-letter queue, and the queue manager after a reallocation.
        for route in ([here, name], [alias, name], [here], [name]):
            for equal in ([context, *route], route):
                yield _Rule(equal, may_return=len(route) > 1)
        # Both can change on a gateway that has no records.
        yield _Rule([context])
        # Different contexts then rule a link out, unless one is a trace's and one is a span's.
        (kind,) = _codes(pc.utf8_is_digit(contexts))
        for x in np.unique(kind):
            is_possible = ((kind != x) | (x == _NONE)) & ~self._is_topic
            equal = [_Equal(np.where(kind == x, 0, _NONE), np.where(is_possible, 0, _NONE))]
            yield _Rule(equal, is_weak=True)

    def _apply(self, rule: _Rule, rows: Longs) -> None:
        """Give each of some sightings the first free put that a rule allows, if there is one."""
        free, equal = np.flatnonzero(self._is_free), [_Equal(self._id, self._id), *rule.equal]
        for x in equal:
            rows, free = rows[x.sighting[rows] != _NONE], free[x.previous[free] != _NONE]
        if not (len(rows) and len(free)):
            return
        keys = [np.concatenate([x.sighting[rows], x.previous[free]]) for x in equal]
        ordered, bounds = self._candidates(keys, rows, free)
        on_same_qmgr = self._candidates([*keys, self._qmgr[np.append(rows, free)]], rows, free)[1]
        old, recent = np.diff(bounds - on_same_qmgr, axis=0)
        count = np.where(recent > 0, recent, old)
        rows, bounds, count = rows[count > 0], bounds[:, count > 0], count[count > 0]
        self._claim(rows, ordered, bounds, may_return=rule.may_return)
        found = self.previous[rows]
        is_unexplained = rule.is_weak & (self._dest[found] != _NONE)
        self.is_ambiguous[rows] |= (count > 1) | (found == _NONE) | is_unexplained

    def _candidates(self, keys: Sequence[Longs], rows: Longs, free: Longs) -> tuple[Longs, Longs]:
        """Sort the free puts by key and time, and find the ones with each sighting's key.

        The three rows of the bounds have the first old put, the first recent one, and the end.
        """
        size, key = len(self._time) + 1, keys[0]
        for x in keys[1:]:
            key = pd.factorize(key * len(x) + pd.factorize(x)[0])[0]
        ordered = np.sort(key[len(rows) :] * size + free)
        times = self._time[rows] + np.array([[-MAX_TRANSIT], [-MAX_SKEW], [MAX_SKEW + 1]])
        wanted = key[: len(rows)] * size + np.searchsorted(self._time, times)
        return ordered % size, np.searchsorted(ordered, wanted)

    def _claim(self, rows: Longs, ordered: Longs, bounds: Longs, *, may_return: bool) -> None:
        """Pair sightings and puts in order, as a channel delivers them. Recent puts go first."""
        queue = _Candidates(self._qmgr[ordered])
        puts, is_topic = ordered.tolist(), self._is_topic[ordered].tolist()
        previous, last = self.previous.tolist(), self._qmgr if may_return else self._dest
        table = np.vstack([rows, self._qmgr[rows], last[rows], bounds]).tolist()
        for row, qmgr, dest, old, recent, end in zip(*table, strict=True):
            for start, stop in ((recent, end), (old, recent)):
                at = queue.first(start, stop, (qmgr, dest))
                while at < stop and _origin(previous, puts[at]) == row:
                    at = queue.first(at + 1, stop, (qmgr, dest))
                if at < stop:
                    previous[row] = puts[at]
                    if not is_topic[at]:  # Each copy of a publication can arrive.
                        queue.remove(at)
                    break
        self.previous = np.array(previous)
        taken = self.previous[self.previous != _NONE]
        self._is_free[taken] = self._is_topic[taken]


def _origin(previous: Sequence[int], row: int) -> int:
    while previous[row] != _NONE:
        row = previous[row]
    return row


class _Candidates:
    """The positions of puts. Skipping the used ones stays fast if all messages share one ID."""

    def __init__(self, qmgrs: Longs) -> None:
        ends = np.append(np.flatnonzero(np.diff(qmgrs)) + 1, len(qmgrs))
        self._qmgrs: list[int] = qmgrs.tolist()
        self._next_qmgr: list[int] = np.repeat(ends, np.diff(ends, prepend=0)).tolist()
        self._next = [*range(len(qmgrs) + 1)]

    def first(self, at: int, stop: int, excluded: tuple[int, int]) -> int:
        """Return the first unused position on another queue manager, or at least `stop`."""
        following = self._next
        while at < stop:
            if following[at] != at:
                following[at] = following[following[at]]
                at = following[at]
            elif self._qmgrs[at] in excluded:
                at = self._next_qmgr[at]
            else:
                break
        return at

    def remove(self, at: int) -> None:
        self._next[at] = at + 1
