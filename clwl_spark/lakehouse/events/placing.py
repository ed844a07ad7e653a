"""Choose when each dated change applies, so that a guessed time adds no failure.

A *change* is a `Difference` between two captures. A *state* is a set of changes that are applied to
the first capture.

A timeline must not depend on the puts that happen to be loaded. So each change is tried on the
puts that applications could make, and is postponed while it would harm one. Source: SEMANTICS S6.

A put's *harm* is two shares of its messages: those that fail or wait, and those that never arrive.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from functools import cached_property
from typing import Final, NamedTuple

from clwl_spark.lakehouse.events.differences import (
    CapturePair,
    Difference,
    apply_differences,
    closest_to,
    harmed_shares,
)
from clwl_spark.mq.attributes import effective_value
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import length_limits
from clwl_spark.rows import Row, only_keys, without_keys
from clwl_spark.tables import columns as c


class Window(NamedTuple):
    """When a change can have happened. The times are equal if its zone is known."""

    earliest: datetime
    likeliest: datetime
    latest: datetime


_State = frozenset[Difference]
"""The changes that apply."""
_NO_HARM: Final = (0.0, 0.0)
"""The `harmed_shares` of a put whose messages all arrive."""
_Objection = Callable[[_State, Collection[Put]], set[Put]]
"""Returns the puts that a state must not harm, but does."""


class Placing:
    """Decides at which time each change between two captures applies."""

    def __init__(self, pair: CapturePair) -> None:
        self._pair = pair
        self._applied: dict[Difference, datetime] = {}
        # These cache the results of `_possible_puts`, `_affecting` and `_follow`.
        self._probes: dict[Difference, set[Put]] = {}
        self._relevant: dict[Put, _State] = {}
        self._flows: dict[tuple[Put, _State], Flow] = {}

    def place(
        self,
        windows: Mapping[Difference, Window],
        recorded: Mapping[Difference, datetime],
        end: datetime,
    ) -> dict[Difference, datetime]:
        """Return when each change in `windows` applies.

        A change that is left out of the result applies only with the next capture.

        Args:
            recorded: the changes that events show, with their times. They apply in any case.
            end: the start of the next capture.
        """
        # Each planning pass is expensive. Two passes, with no change and with all changes, cover
        # every put that only one change affects.
        uncertain = [
            change for change, window in windows.items() if window.likeliest < window.latest
        ]
        puts = self._puts_affected_by(uncertain)
        self._follow(frozenset(), puts)
        self._follow(frozenset(self._pair.differences), puts)
        times = list(recorded.values())
        for window in windows.values():
            times += [window.likeliest, window.latest]
        # A minute's changes apply with the last one, so that a deployment creates few snapshots.
        last_by_minute = {
            time.replace(second=0, microsecond=0): time for time in sorted(times) if time < end
        }
        for now in last_by_minute.values():
            pending = without_keys(recorded, self._applied)
            reported = [change for change, time in pending.items() if time <= now]
            self._apply(reported, now)
            self._apply_due(windows, now)
        return only_keys(self._applied, windows)

    def _apply_due(self, windows: Mapping[Difference, Window], now: datetime) -> None:
        """Apply at `now` the changes whose likeliest time has come, unless they would invent harm.

        A change is *guessed* while its window is still open, and must then make no put fare worse.
        After its window it is *certain*, and is held back only if it would harm a put that neither
        capture harms. Changes that are held back are tried again at a later time.
        """
        pending = without_keys(windows, self._applied)
        due = [change for change, window in pending.items() if window.likeliest <= now]
        # A lower MAXDEPTH is never guessed, because trying a single put does not show its harm.
        guessed = [
            change
            for change in due
            if now < windows[change].latest and lowered_depth(change) is None
        ]
        self._apply(self._acceptable(guessed, self._more_harmed), now)

        certain = [change for change in due if windows[change].latest <= now]
        # With all changes, the state is that of the next capture, which needs no check.
        if len(self._applied) + len(certain) < len(self._pair.differences):
            certain = self._acceptable(certain, self._harmed_under_neither)
        self._apply(certain, now)

    def _puts_affected_by(self, differences: Iterable[Difference]) -> set[Put]:
        return set().union(*map(self._possible_puts, differences))

    def _apply(self, differences: Collection[Difference], time: datetime) -> None:
        self._applied.update(dict.fromkeys(differences, time))

    def _acceptable(self, differences: list[Difference], objection: _Objection) -> list[Difference]:
        """Return those of some changes that can be applied now without wrongly harming a put.

        `objection` returns the puts that a state wrongly harms. The changes that most likely cause
        that are dropped, and the rest are tried again until no such put is left.
        """
        while differences:
            candidate = frozenset([*self._applied, *differences])
            harmed = objection(candidate, self._puts_affected_by(differences))
            if not harmed:
                break
            current_flows = self._follow(frozenset(self._applied), harmed)
            rejected = set()
            for put, flow in self._follow(candidate, harmed).items():
                suspects = [change for change in differences if put in self._possible_puts(change)]
                rejected.update(closest_to(suspects, current_flows[put], flow))
            differences = [change for change in differences if change not in rejected]
        return differences

    def _more_harmed(self, candidate: _State, puts: Collection[Put]) -> set[Put]:
        """Return the puts that a candidate state harms more than the current state does."""
        new_harm = self._harm(candidate, puts)
        current_harm = self._harm(frozenset(self._applied), new_harm)
        worse = set()
        for put, new_shares in new_harm.items():
            current_shares = current_harm.get(put, _NO_HARM)
            if any(new > current for new, current in zip(new_shares, current_shares, strict=True)):
                worse.add(put)
        return worse

    def _harmed_under_neither(self, candidate: _State, puts: Collection[Put]) -> set[Put]:
        """Return the puts that a candidate state harms, although neither capture does.

        ALTTIME shows only an object's last change, so a mixture of old and new definitions may
        never have existed.
        """
        # If all changes that affect a put apply, it fares as under the next capture, and needs no
        # check.
        partly_changed = [put for put in puts if not self._affecting(put) <= candidate]
        harm = self._harm(candidate, partly_changed)
        harm_before = self._harm(frozenset(), harm)
        harm_after = self._harm(frozenset(self._pair.differences), harm)
        return {
            put
            for put, shares in harm.items()
            if _is_invented(shares, harm_before.get(put, _NO_HARM), harm_after.get(put, _NO_HARM))
        }

    def _harm(self, state: _State, puts: Collection[Put]) -> dict[Put, tuple[float, float]]:
        """Return the `harmed_shares` of the puts that have any."""
        flows = self._follow(state, puts)
        return {put: shares for put, flow in flows.items() if any(shares := harmed_shares(flow))}

    def _follow(self, state: _State, puts: Collection[Put]) -> dict[Put, Flow]:
        """Return the flow of each put if the changes in `state` apply to the first capture.

        A flow is cached under only those changes that can affect its put, so it is reused in every
        state that agrees on them.
        """
        keys = {put: (put, state & self._affecting(put)) for put in puts}
        missing = sorted(put for put, key in keys.items() if key not in self._flows)
        if missing:
            paths = Paths(Network(apply_differences(self._pair.before.snapshot, state)))
            self._flows.update({keys[put]: flow for put, flow in paths.flows(missing).items()})
        return {put: self._flows[key] for put, key in keys.items()}

    def _affecting(self, put: Put) -> _State:
        if put not in self._relevant:
            pair = self._pair
            affecting = (change for change in pair.differences if put in pair.scope(change))
            self._relevant[put] = frozenset(affecting)
        return self._relevant[put]

    def _possible_puts(self, difference: Difference) -> set[Put]:
        """Return sample puts on which to try a change, to see whether it does harm.

        They are the puts that it can affect. Of several senders whose puts fare alike, only one is
        tried.
        """
        if difference in self._probes:
            return self._probes[difference]
        scope = self._pair.scope(difference)

        def select(object_type: str, name: str, qmgr: str, senders: Iterable[str]) -> Iterable[str]:
            """Narrow the senders of one name to those in the scope, and keep one of each kind."""
            by_kind: dict[object, str] = {}
            for sender in sorted(scope.senders_to(object_type, name, qmgr, senders)):
                by_kind.setdefault(self._kind_of_sender(sender, name), sender)
            return by_kind.values()

        # List the puts that applications could make, both without and with the changes. `near` only
        # saves listing those that are outside the scope.
        sides = (self._pair.before, self._pair.changed)
        puts = [put for side in sides for put in entry_points(side, select=select, near=scope.near)]
        lengths = _telling_lengths(difference)
        probes = {replace(put, length=length) for put in puts for length in lengths}
        self._probes[difference] = probes
        return probes

    def _kind_of_sender(self, qmgr: str, queue: str) -> object:
        """Return a key that is equal for senders whose puts to a queue fare alike.

        Senders are alike if they are in the same clusters. One that has changes of its own, or that
        defines the queue itself, is like no other.
        """
        snapshot = self._pair.before.snapshot
        if qmgr in self._changed_qmgrs or snapshot.queue(qmgr, queue):
            return qmgr
        return frozenset(snapshot.clusters(qmgr))

    @cached_property
    def _changed_qmgrs(self) -> set[str]:
        return {change.qmgr for change in self._pair.differences}


def _is_invented(
    shares: tuple[float, float], before: tuple[float, float], after: tuple[float, float]
) -> bool:
    """Return whether a mixed state harms a put in a way that neither capture does."""
    compared = zip(shares, before, after, strict=True)
    return any(share and not (old or new) for share, old, new in compared)


def _values(difference: Difference, column: str) -> tuple[set[int], set[int]]:
    """Return the old and the new values of a numeric attribute. A set is empty if it has none."""

    def numbers(rows: Iterable[Row]) -> set[int]:
        # A null stands for MQ's default.
        values = (
            effective_value(difference.table, column, row[column]) for row in rows if column in row
        )
        return {value for value in values if isinstance(value, int)}

    return numbers(difference.old), numbers(difference.new)


def _telling_lengths(difference: Difference) -> list[int]:
    """Return the message lengths with which to try a change.

    0 stands for any short message. If MAXMSGL changes, lengths just above the lower limit are
    added.
    """
    old, new = _values(difference, c.MAXMSGL)
    if old == new or not new:
        return [0]
    # One MAXMSGL gives several limits, because MQ can add a header to the message.
    limits = length_limits([min(old | new)])
    return [0, *(max(limit, 0) + 1 for limit in limits)]


def lowered_depth(difference: Difference) -> int | None:
    """Return a transmission queue's new MAXDEPTH if a change lowers it, and otherwise None.

    Such a change does harm only during an outage.
    """
    if not any(row.get(c.USAGE) == "XMITQ" for row in difference.new):
        return None
    old, new = _values(difference, c.MAXDEPTH)
    return min(new) if old and new and min(new) < min(old) else None
