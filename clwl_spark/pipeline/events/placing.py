"""Choose when each dated change applies, so that a guessed time adds no failure.

A timeline must not depend on the puts that happen to be loaded. So each change is tried on the
puts that applications could make, and is postponed while it would harm one. Source: SEMANTICS S6.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import NamedTuple

from clwl_spark.mq.attributes import effective_value
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network
from clwl_spark.paths.queues import length_limits
from clwl_spark.pipeline.events.differences import (
    CapturePair,
    Difference,
    apply_differences,
    closest_to,
    harmed_shares,
)
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c


class Window(NamedTuple):
    """When a change can have happened. The times are equal if its zone is known."""

    earliest: datetime
    likeliest: datetime
    latest: datetime


_State = frozenset[Difference]
"""The changes that apply."""
_Objection = Callable[[_State, Collection[Put]], set[Put]]
"""Returns the puts that a state must not harm, but does."""


class Placing:
    """Applies the changes between two captures in order."""

    def __init__(self, pair: CapturePair) -> None:
        self._pair = pair
        self._applied: dict[Difference, datetime] = {}
        self._probes: dict[Difference, set[Put]] = {}
        self._relevant: dict[Put, _State] = {}
        self._flows: dict[tuple[Put, _State], Flow] = {}

    def place(
        self,
        windows: Mapping[Difference, Window],
        recorded: Mapping[Difference, datetime],
        end: datetime,
    ) -> dict[Difference, datetime]:
        """Return when each change applies. One that is left out waits for the next capture.

        Args:
            recorded: the changes that events show, with their times. They apply in any case.
        """
        times = {time for window in windows.values() for time in (window.likeliest, window.latest)}
        times = {time for time in (*times, *recorded.values()) if time < end}
        # A minute's changes apply with the last one, so that a deployment creates few snapshots.
        last_by_minute = {time.replace(second=0, microsecond=0): time for time in sorted(times)}

        # Planning costs by the pass. These two passes answer for every put that one change affects.
        uncertain = [each for each, window in windows.items() if window.likeliest < window.latest]
        puts = set().union(*map(self._possible_puts, uncertain))
        self._follow(frozenset(), puts)
        self._follow(frozenset(self._pair.differences), puts)

        for now in last_by_minute.values():
            self._apply([each for each in self._pending(recorded) if recorded[each] <= now], now)
            due = [each for each in self._pending(windows) if windows[each].likeliest <= now]
            guessed = [each for each in due if now < windows[each].latest]
            guessed = [each for each in guessed if lowered_depth(each) is None]
            self._apply(self._acceptable(guessed, self._more_harmed), now)
            certain = [each for each in due if windows[each].latest <= now]
            if len(self._applied) + len(certain) < len(self._pair.differences):
                certain = self._acceptable(certain, self._harmed_under_neither)
            self._apply(certain, now)
        return {each: time for each, time in self._applied.items() if each in windows}

    def _pending(self, differences: Iterable[Difference]) -> list[Difference]:
        return [each for each in differences if each not in self._applied]

    def _apply(self, differences: Collection[Difference], time: datetime) -> None:
        self._applied.update(dict.fromkeys(differences, time))

    def _acceptable(self, differences: list[Difference], objection: _Objection) -> list[Difference]:
        """Leave out the changes that can affect a wrongly harmed put, until no such put is left."""
        while differences:
            candidate = frozenset([*self._applied, *differences])
            harmed = objection(candidate, set().union(*map(self._possible_puts, differences)))
            if not harmed:
                break
            without = self._follow(frozenset(self._applied), harmed)
            rejected = set()
            for put, flow in self._follow(candidate, harmed).items():
                suspects = [each for each in differences if put in self._possible_puts(each)]
                rejected.update(closest_to(suspects, without[put], flow))
            differences = [each for each in differences if each not in rejected]
        return differences

    def _more_harmed(self, candidate: _State, puts: Collection[Put]) -> set[Put]:
        """Return the puts that fare worse than now. A time in a guessed zone must add no harm."""
        shares = self._harm(candidate, puts)
        current = self._harm(frozenset(self._applied), shares)
        return {
            put
            for put, own in shares.items()
            if any(new > old for new, old in zip(own, current.get(put, (0, 0)), strict=True))
        }

    def _harmed_under_neither(self, candidate: _State, puts: Collection[Put]) -> set[Put]:
        """Return the harmed puts that arrive under both captures.

        ALTTIME shows only an object's last change, so such a mixture may never have existed.
        """
        in_between = [put for put in puts if not self._affecting(put) <= candidate]
        shares = self._harm(candidate, in_between)
        before = self._harm(frozenset(), shares)
        after = self._harm(frozenset(self._pair.differences), shares)
        invented = set()
        for put, own in shares.items():
            shown = zip(own, before.get(put, (0, 0)), after.get(put, (0, 0)), strict=True)
            if any(share and not (first or last) for share, first, last in shown):
                invented.add(put)
        return invented

    def _harm(self, state: _State, puts: Collection[Put]) -> dict[Put, tuple[float, float]]:
        """Return the `harmed_shares` of the puts that have any."""
        shares = {put: harmed_shares(flow) for put, flow in self._follow(state, puts).items()}
        return {put: own for put, own in shares.items() if any(own)}

    def _follow(self, state: _State, puts: Collection[Put]) -> dict[Put, Flow]:
        """Return the puts' flows. One is reused until a change that can affect it applies."""
        keys = {put: (put, state & self._affecting(put)) for put in puts}
        missing = sorted(put for put, key in keys.items() if key not in self._flows)
        if missing:
            paths = Paths(Network(apply_differences(self._pair.before.snapshot, state)))
            self._flows.update({keys[put]: flow for put, flow in paths.flows(missing).items()})
        return {put: self._flows[key] for put, key in keys.items()}

    def _affecting(self, put: Put) -> _State:
        if put not in self._relevant:
            pair = self._pair
            affecting = (each for each in pair.differences if put in pair.scope(each))
            self._relevant[put] = frozenset(affecting)
        return self._relevant[put]

    def _possible_puts(self, difference: Difference) -> set[Put]:
        """Return the puts that a change can affect, from one sender of each kind."""
        if difference in self._probes:
            return self._probes[difference]
        scope = self._pair.scope(difference)

        def select(kind: str, name: str, qmgr: str, senders: Iterable[str]) -> Iterable[str]:
            by_kind: dict[object, str] = {}
            for sender in sorted(scope.senders_to(kind, name, qmgr, senders)):
                by_kind.setdefault(self._kind_of_sender(sender, name), sender)
            return by_kind.values()

        sides = (self._pair.before, self._pair.changed)
        puts = [put for side in sides for put in entry_points(side, select=select, near=scope.near)]
        lengths = _telling_lengths(difference)
        probes = {replace(put, length=length) for put in puts for length in lengths}
        self._probes[difference] = probes
        return probes

    def _kind_of_sender(self, qmgr: str, queue: str) -> object:
        """Return a key that is equal for senders whose puts to a name the changes treat alike."""
        snapshot = self._pair.before.snapshot
        if qmgr in self._changed_qmgrs or snapshot.queue(qmgr, queue):
            return qmgr
        return frozenset(snapshot.clusters(qmgr))

    @cached_property
    def _changed_qmgrs(self) -> set[str]:
        return {each.qmgr for each in self._pair.differences}


def _values(difference: Difference, column: str) -> tuple[set[int], set[int]]:
    """Return an attribute's old and new values; none if the object does not have it."""

    def numbers(rows: Iterable[Row]) -> set[int]:
        own = (row[column] for row in rows if column in row)
        values = (effective_value(difference.table, column, value) for value in own)
        return {value for value in values if isinstance(value, int)}

    return numbers(difference.old), numbers(difference.new)


def _telling_lengths(difference: Difference) -> list[int]:
    """Return 0 for any short message, and the lengths that just exceed a changed MAXMSGL."""
    old, new = _values(difference, c.MAXMSGL)
    if old == new or not new:
        return [0]
    return [0, *(max(limit, 0) + 1 for limit in length_limits([min(old | new)]))]


def lowered_depth(difference: Difference) -> int | None:
    """Return a transmission queue's new MAXDEPTH if it is lower. Only an outage shows that harm."""
    if not any(row.get(c.USAGE) == "XMITQ" for row in difference.new):
        return None
    old, new = _values(difference, c.MAXDEPTH)
    return min(new) if old and new and min(new) < min(old) else None
