"""Find the previous put of each sighting, among puts that fit in memory.

A sighting is a receiving channel's put. Its previous put has the same message ID and left another
queue manager. IDs repeat, so the best evidence is used first, and each put is used only once. A
day's sightings are matched before the next day's, so later records never change earlier links.

Puts are referred to by their row, and -1 means none. A chain of links leads back to a message's
first put, its "origin" or "root". A candidate for a link is "recent" if it is within MAX_SKEW of
the sighting, and "old" if it is earlier, by up to MAX_TRANSIT.

MAX_SKEW is how much two clocks may differ, and MAX_TRANSIT how long a message may take between two
recorded puts. A put is a sighting if it has an `inbound_channel`. Its `recorded_qmgr`, or "dest",
is where MQ sent it. A link is stored in the columns LINK: the queue manager and time of the origin
and of the previous put, and whether the link is ambiguous.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.backlogs.corrections.model import MAX_SKEW, MAX_TRANSIT
from clwl_spark.lakehouse.load.spool import Longs, Mask
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.tables import MESSAGES, SIGHTINGS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import (
    AMBIGUOUS,
    ORIGIN_QMGR,
    ORIGIN_TIME,
    PREVIOUS_QMGR,
    PREVIOUS_TIME,
)
from clwl_spark.tables.timestamps import DAY

LINK: Final = (ORIGIN_QMGR, ORIGIN_TIME, PREVIOUS_QMGR, PREVIOUS_TIME, AMBIGUOUS)
EVIDENCE: Final = MESSAGES.arrow((
    c.PUT_TIME, c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.RECORDED_QMGR, c.RECORDED_OBJECT,
    c.RECORDED_CONTEXT, c.INBOUND_CHANNEL, c.OBJECT_TYPE, c.RECORDED_XMITQ, c.MESSAGE_ID,
))  # fmt: skip
"""The columns that decide a link, in the order in which they sort the puts."""
RESULT: Final = SIGHTINGS.arrow((*LINK, c.RECORDED_ROUTE))
_XMITQ_PREFIX: Final = "SYSTEM.CLUSTER.TRANSMIT."
_NONE: Final = -1


def link_puts(puts: pa.Table, since: int) -> pa.Table:
    """Link the sightings among some puts, and return a row of RESULT for each put.

    Args:
        puts: EVIDENCE and LINK of all the puts with some message IDs.
        since: a midnight. The sightings of earlier days keep their links.
    """
    # Sort by time first. The other columns make the result independent of the input's order.
    order = pc.sort_indices(puts, [(column, "ascending") for column in EVIDENCE.names]).to_numpy()
    puts = puts.take(order).combine_chunks()
    matcher = _Matcher(puts)
    is_settled = matcher.match(since)

    # `previous` and `origin` hold row numbers, and are null for a put without a link.
    is_unlinked = matcher.previous == _NONE
    root = _first_puts(matcher.previous)
    previous = pa.array(matcher.previous, mask=is_unlinked)
    origin = pa.array(root, mask=is_unlinked)

    # A settled sighting keeps its stored link. That is all that is known about it if its previous
    # put is too old to be among `puts`.
    stored = {column: pc.if_else(is_settled, puts[column], None) for column in LINK}
    matched = {
        ORIGIN_QMGR: pc.coalesce(stored[ORIGIN_QMGR], puts[c.QMGR]).take(origin),
        ORIGIN_TIME: pc.coalesce(stored[ORIGIN_TIME], puts[c.PUT_TIME]).take(origin),
        PREVIOUS_QMGR: puts[c.QMGR].take(previous),
        PREVIOUS_TIME: puts[c.PUT_TIME].take(previous),
        AMBIGUOUS: pa.array(matcher.is_ambiguous, mask=is_settled),
    }
    links = [pc.coalesce(matched[column], stored[column]) for column in LINK]
    results = pa.table([*links, _routes(puts, previous, root)], schema=RESULT)
    return results.take(np.argsort(order))  # Back in the caller's order.


def _first_puts(previous: Longs) -> Longs:
    """Return the row at the start of each put's chain of links. That can be the put's own."""
    ancestor = np.where(previous == _NONE, np.arange(len(previous)), previous)
    # Each round doubles the number of links that are followed.
    further = ancestor[ancestor]
    while not np.array_equal(further, ancestor):
        ancestor = further
        further = ancestor[ancestor]
    return ancestor


def _routes(puts: pa.Table, previous: pa.Array, root: Longs) -> pa.ChunkedArray:
    """Return each put's `recorded_route`: its own hop, and the later hops of its message.

    `previous` has the row of each put's previous put, and `root` that of its first one. The later
    hops are added to the first put. Hops after a long wait are left out, because they were not
    chosen at the time of that put.
    """
    qmgr = puts[c.QMGR]
    dest = puts[c.RECORDED_QMGR]
    time = _micros(puts[c.PUT_TIME])
    is_prompt = time - time[root] <= 2 * MAX_SKEW

    def prompt_hops(hops: pa.ChunkedArray, where: pa.ChunkedArray) -> pa.Table:
        return pa.table({"root": root, "hop": hops}).filter(pc.and_(where, is_prompt))

    # A sighting is indirect if its previous put was sent to a gateway that has no records.
    sent_to = pc.coalesce(dest, qmgr).take(previous)
    is_indirect = pc.not_equal(sent_to, qmgr)
    # A sighting adds its own hop only if it is indirect, or if it sends the message on.
    is_choice = pc.or_(is_indirect, pc.not_equal(dest, qmgr))
    own_hop = own_hops(puts)
    of_sightings = prompt_hops(own_hop, is_choice)
    of_gateways = prompt_hops(_hop(sent_to, qmgr), is_indirect)

    # Join the later hops of each message, and give them to the row of its first put.
    hop_rows = pa.concat_tables([of_sightings, of_gateways])
    by_root = hop_rows.group_by("root", use_threads=False).aggregate([("hop", "list")])
    group_of_put = pc.index_in(np.arange(len(root)), by_root["root"])
    later_hops = pc.binary_join(by_root["hop_list"], " ").take(group_of_put)
    # The joined text is null if either part is.
    return pc.coalesce(pc.binary_join_element_wise(own_hop, later_hops, " "), own_hop, later_hops)


def own_hops(puts: pa.Table) -> pa.ChunkedArray:
    """Return each put's own hop for `recorded_route`, such as "QM1>QM2" or "QM1>QM2:TO.QM2".

    The channel is known only with DEFCLXQ(CHANNEL), where the transmission queue is named after it.
    """
    hops = _hop(puts[c.QMGR], puts[c.RECORDED_QMGR])
    xmitq = puts[c.RECORDED_XMITQ]
    suffix = pc.utf8_slice_codeunits(xmitq, len(_XMITQ_PREFIX))
    names_channel = pc.and_(pc.starts_with(xmitq, _XMITQ_PREFIX), pc.not_equal(suffix, "QUEUE"))
    channel = pc.if_else(names_channel, suffix, None)
    with_channel = pc.binary_join_element_wise(hops, channel, ":")
    return pc.coalesce(with_channel, hops)


def _hop(qmgr: pa.ChunkedArray, dest: pa.ChunkedArray) -> pa.ChunkedArray:
    """Return the text "QMGR>DEST" for each row; null if either name is."""
    return pc.binary_join_element_wise(qmgr, dest, ">")


def _micros(times: pa.ChunkedArray) -> Longs:
    """Return times in microseconds, with -1 for a null."""
    return np.asarray(times.cast(pa.int64()).fill_null(_NONE))


def _codes(*columns: pa.ChunkedArray) -> list[Longs]:
    """Encode some columns as integers, with the same integer for the same value in any.

    Return one array for each column. A null becomes -1.
    """
    values = pa.concat_arrays([chunk for column in columns for chunk in column.chunks])
    codes = values.dictionary_encode().indices.fill_null(_NONE)
    return np.split(np.asarray(codes, np.int64), len(columns))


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
    """Finds `previous`, the row of each put's previous put or -1. The puts are in time order.

    A put is *free* while a sighting can still take it as its previous put.

    The other arrays also have an element for each put, and hold names and IDs as integer codes.
    `_dest` is where MQ sent the put, `_address` is its object_qmgr, and `_stored_qmgr` is the
    previous queue manager of its stored link. `_leaves` means that the put went, or may have gone,
    to another queue manager, so it tells a gateway from a host.
    """

    def __init__(self, puts: pa.Table) -> None:
        self.previous = np.full(len(puts), _NONE)
        self.is_ambiguous = np.zeros(len(puts), np.bool_)
        self._puts = puts
        self._time = _micros(puts[c.PUT_TIME])
        self._qmgr, self._dest, self._address, self._stored_qmgr = _codes(
            puts[c.QMGR], puts[c.RECORDED_QMGR], puts[c.OBJECT_QMGR], puts[PREVIOUS_QMGR]
        )
        (self._id,) = _codes(puts[c.MESSAGE_ID])

        is_topic = pc.is_in(puts[c.OBJECT_TYPE], pa.array([ObjectType.TOPIC.value]))
        has_xmitq = puts[c.RECORDED_XMITQ].is_valid()
        self._is_topic = np.asarray(is_topic)
        self._leaves = (self._dest != self._qmgr) | np.asarray(has_xmitq)
        # Only a put that leaves can be followed by a sighting. A publication can be too, wherever
        # it was resolved.
        self._is_free = self._leaves | self._is_topic

    def match(self, since: int) -> Mask:
        """Find the previous put of every sighting, one day and one rule at a time.

        The sightings from before the midnight `since` are "settled": they keep their stored links.
        Return a mask of those.
        """
        is_sighting = np.asarray(self._puts[c.INBOUND_CHANNEL].is_valid())
        # Gateways go before hosts, whatever their clocks show. A host could otherwise take the
        # sender's put, and leave none for the gateway between them.
        day = (self._time + np.where(self._leaves, 0, MAX_SKEW)) // DAY
        turn_of_put = 2 * day + ~self._leaves  # Each day has a turn for gateways, then for hosts.

        is_settled: Mask = is_sighting & (day < since // DAY)
        # Repeat the stored links first, so that the puts which they use are no longer free.
        self._apply(self._stored_link_rule(), np.flatnonzero(is_settled))

        rules = list(self._rules())
        for turn in np.unique(turn_of_put[is_sighting & ~is_settled]):
            sightings = np.flatnonzero(is_sighting & (turn_of_put == turn))
            for rule in rules:
                sightings = sightings[self.previous[sightings] == _NONE]
                self._apply(rule, sightings)
        return is_settled

    def _stored_link_rule(self) -> _Rule:
        """Return the rule by which a sighting takes the put that its stored link names."""
        same_qmgr = _Equal(self._stored_qmgr, self._qmgr)
        same_time = _Equal(_micros(self._puts[PREVIOUS_TIME]), self._time)
        return _Rule([same_qmgr, same_time], may_return=True)

    def _rules(self) -> Iterator[_Rule]:
        """Yield the rules by which a sighting can be linked, with the best evidence first.

        All rules require the same message ID. The "context" is MQMD's put date and time in a trace,
        or its counterpart in a span, and stays the same from hop to hop.
        """
        # Each `_Equal` has a value of the sighting, and then the value that its previous put must
        # have. For example, `sent_here` means that the previous put was sent to the sighting's
        # queue manager.
        names = self._puts[c.OBJECT_NAME]
        resolved_names = pc.coalesce(self._puts[c.RECORDED_OBJECT], names)
        same_name = _Equal(*_codes(names, resolved_names))
        (context,) = _codes(self._puts[c.RECORDED_CONTEXT])
        same_context = _Equal(context, context)
        sent_here = _Equal(self._qmgr, self._dest)
        sent_to_alias = _Equal(self._address, self._dest)

        # The name changes on a dead-letter queue, and the queue manager after a reallocation.
        routes = ([sent_here, same_name], [sent_to_alias, same_name], [sent_here], [same_name])
        for route in routes:
            # A message can go back to where it came from only if both place and name agree.
            may_return = len(route) > 1
            yield _Rule([same_context, *route], may_return)
            yield _Rule(route, may_return)
        # Both can change on a gateway that has no records.
        yield _Rule([same_context])
        yield from self._rules_by_id_only()

    def _rules_by_id_only(self) -> Iterator[_Rule]:
        """Yield the weakest rules, which link puts that share nothing but their message ID.

        A put's "context" is its MQMD put time in a trace, or the counterpart in a span, and stays
        the same from hop to hop. Earlier rules have linked the equal contexts, so two of the same
        kind now rule a link out. Each rule therefore pairs the sightings that have one kind of
        context (a trace's, a span's or none) with the puts whose context cannot be compared with
        theirs.
        """
        # A trace's context has only digits, and a span's does not. No context gives _NONE.
        (kind_of_put,) = _codes(pc.utf8_is_digit(self._puts[c.RECORDED_CONTEXT]))
        for kind in np.unique(kind_of_put):
            may_precede = ((kind_of_put != kind) | (kind == _NONE)) & ~self._is_topic
            # The puts that get 0 here all equal each other, and the others equal nothing.
            sightings = np.where(kind_of_put == kind, 0, _NONE)
            candidates = np.where(may_precede, 0, _NONE)
            yield _Rule([_Equal(sightings, candidates)], is_weak=True)

    def _apply(self, rule: _Rule, sightings: Longs) -> None:
        """Link each of some sightings to the first free put that a rule allows, if there is one.

        A link is marked as ambiguous if there was a choice, or if its evidence is weak.

        `sightings` has row numbers, and the links are stored in `previous`.
        """
        # Leave out the sightings and the free puts that lack a value which the rule compares.
        free = np.flatnonzero(self._is_free)
        conditions = [_Equal(self._id, self._id), *rule.equal]
        for equal in conditions:
            sightings = sightings[equal.sighting[sightings] != _NONE]
            free = free[equal.previous[free] != _NONE]
        if not (len(sightings) and len(free)):
            return

        # Find each sighting's candidates, which have all the same values, and let it claim one.
        keys = [
            np.concatenate([equal.sighting[sightings], equal.previous[free]])
            for equal in conditions
        ]
        candidates, bounds = self._candidates(keys, sightings, free)
        counts = self._count_on_other_qmgrs(keys, sightings, free, bounds)
        has_candidate = counts > 0
        sightings = sightings[has_candidate]
        self._claim(sightings, candidates, bounds[:, has_candidate], may_return=rule.may_return)

        previous = self.previous[sightings]
        had_choice = counts[has_candidate] > 1
        # If MQ recorded where the previous put went, a stronger rule should have matched it. A link
        # by ID only is then ambiguous, and so is a sighting that had candidates but got none.
        is_unexplained = rule.is_weak & (self._dest[previous] != _NONE)
        self.is_ambiguous[sightings] |= had_choice | (previous == _NONE) | is_unexplained

    def _count_on_other_qmgrs(
        self, keys: Sequence[Longs], sightings: Longs, free: Longs, bounds: Longs
    ) -> Longs:
        """Count the puts that each sighting could follow, to detect no choice or an ambiguous one.

        A put on the sighting's own queue manager cannot be its previous put, and is not counted.
        The recent candidates are counted, or the old ones if there is no recent one. `bounds` is
        the result of `_candidates` for the same `keys`.
        """
        qmgr = self._qmgr[np.append(sightings, free)]
        _, bounds_on_same_qmgr = self._candidates([*keys, qmgr], sightings, free)
        # The rows of `bounds` are where the old candidates start, where the recent ones start, and
        # where they end. So the differences between the rows are the two counts.
        old_counts, recent_counts = np.diff(bounds - bounds_on_same_qmgr, axis=0)
        counts: Longs = np.where(recent_counts > 0, recent_counts, old_counts)
        return counts

    def _candidates(
        self, keys: Sequence[Longs], sightings: Longs, free: Longs
    ) -> tuple[Longs, Longs]:
        """Sort the free puts by key and time, and find the ones with each sighting's key.

        Args:
            keys: each array has the values of the sightings, and then those of the free puts.

        Returns:
            The sorted puts, and three rows of positions among them. These have each sighting's
            first old candidate, its first recent one, and the end of its candidates.
        """
        key = _combine_keys(keys)
        sighting_key = key[: len(sightings)]
        free_key = key[len(sightings) :]

        # Rows are in time order, so `key * stride + row` sorts by key and then by time.
        stride = len(self._time) + 1
        sorted_free = np.sort(free_key * stride + free)
        time_offsets = np.array([[-MAX_TRANSIT], [-MAX_SKEW], [MAX_SKEW + 1]])
        row_bounds = np.searchsorted(self._time, self._time[sightings] + time_offsets)
        bounds = np.searchsorted(sorted_free, sighting_key * stride + row_bounds)
        return sorted_free % stride, bounds

    def _claim(
        self, sightings: Longs, candidates: Longs, bounds: Longs, *, may_return: bool
    ) -> None:
        """Give each sighting the first unused put among its candidates, and set `previous`.

        A channel delivers messages in order, so the pairs are made in time order. Recent candidates
        are tried before old ones.

        `candidates` has rows of puts, and `bounds` has three positions in it for each sighting: of
        its first old candidate, its first recent one, and the end. With `may_return`, the previous
        put may be on the queue manager to which the sighting sends the message.
        """
        unused = _Candidates(self._qmgr[candidates])
        # The loop runs for each sighting, and Python's lists are faster there than NumPy's arrays.
        puts = candidates.tolist()
        is_topic = self._is_topic[candidates].tolist()
        previous = self.previous.tolist()
        # No previous put is on the sighting's queue manager, or normally on its destination.
        also_excluded = self._qmgr if may_return else self._dest
        columns = np.vstack([sightings, self._qmgr[sightings], also_excluded[sightings], bounds])

        for row, qmgr, other_qmgr, first_old, first_recent, end in zip(
            *columns.tolist(), strict=True
        ):
            excluded = (qmgr, other_qmgr)
            for start, stop in ((first_recent, end), (first_old, first_recent)):
                position = unused.first(start, stop, excluded)
                # A put that descends from this sighting would close a loop.
                while position < stop and _origin(previous, puts[position]) == row:
                    position = unused.first(position + 1, stop, excluded)
                if position < stop:
                    previous[row] = puts[position]
                    if not is_topic[position]:  # Each copy of a publication can arrive.
                        unused.remove(position)
                    break

        self.previous = np.array(previous)
        taken = self.previous[self.previous != _NONE]
        self._is_free[taken] = self._is_topic[taken]


def _combine_keys(keys: Sequence[Longs]) -> Longs:
    """Return one number for each position, which is equal where all keys are equal."""
    combined: Longs = keys[0]
    for key in keys[1:]:
        codes, _ = pd.factorize(key)
        # Numbering the pairs again keeps the next product within 64 bits.
        combined, _ = pd.factorize(combined * len(key) + codes)
    return combined


def _origin(previous: Sequence[int], row: int) -> int:
    """Follow a put's links back, and return the row of the first put."""
    while previous[row] != _NONE:
        row = previous[row]
    return row


class _Candidates:
    """The positions of puts. Skipping the used ones stays fast if all messages share one ID."""

    def __init__(self, qmgrs: Longs) -> None:
        """Take the queue manager of the put at each position."""
        self._qmgrs: list[int] = qmgrs.tolist()
        # For each position, the first later one with another queue manager.
        run_ends = np.append(np.flatnonzero(np.diff(qmgrs)) + 1, len(qmgrs))
        run_sizes = np.diff(run_ends, prepend=0)
        self._next_qmgr: list[int] = np.repeat(run_ends, run_sizes).tolist()
        # An unused position points to itself, and a used one to a later position.
        self._next = list(range(len(qmgrs) + 1))

    def first(self, position: int, stop: int, excluded: tuple[int, int]) -> int:
        """Return the first unused position whose put is not on an `excluded` queue manager.

        The search starts at `position`. The result is `stop` or more if there is none before
        `stop`.
        """
        following = self._next
        while position < stop:
            if following[position] != position:
                following[position] = following[following[position]]  # Shortens the next search.
                position = following[position]
            elif self._qmgrs[position] in excluded:
                position = self._next_qmgr[position]
            else:
                break
        return position

    def remove(self, position: int) -> None:
        """Mark the put at a position as used, so that `first` skips it."""
        self._next[position] = position + 1
