"""Work out from the captures of topology tables what holds when. Source: SEMANTICS S10.

A queue manager's part of a capture holds until its next one, so queue managers can be captured in
turn.

An *export* is one pass over the tables of definitions, whose captures apply together. A *poll* is a
capture of a table of status, which applies at once. Nothing here reads a lake.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.lakehouse.ingest.gaps import GapPolicy
from clwl_spark.lakehouse.ingest.partial_exports import (
    DEFINING,
    PartialExport,
    channels_down_to,
    senders_in_outage,
)
from clwl_spark.lakehouse.ingest.stored_status import MOMENTARY_TABLES
from clwl_spark.lakehouse.stored_snapshots.capture_log import CaptureState, QmgrCapture
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import group_by
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.losses import distinct
from clwl_spark.snapshots.qmgr_rows import row_owners
from clwl_spark.snapshots.table_history import content_digest
from clwl_spark.tables import CAPTURES, CHANNEL_STATUS, CLUSTER_CHANNELS, QUEUE_MANAGERS, QUEUES
from clwl_spark.tables import columns as c

DEFINITION_TABLES: Final = tuple(other_than(CONTENT, *MOMENTARY_TABLES, CAPTURES.name))
KEPT: Final = "kept"
"""Stands for the snapshot that a queue manager's last known definitions come from."""
LONGEST_PAUSE: Final = timedelta(minutes=10)
"""Captures that are further apart are not of one pass over the estate, even if nothing repeats."""


class Absence(StrEnum):
    """What it means that a capture has no rows of a queue manager."""

    UNKNOWN = "UNKNOWN"
    DELETED = "DELETED"
    NO_TROUBLE = "NO_TROUBLE"
    UNCHANGED = "UNCHANGED"


@dataclass(frozen=True, slots=True)
class Part:
    """One queue manager's rows of a capture.

    Attributes:
        rows: cleaned rows that include them; None if only the snapshot `stored_in` has them.
    """

    digest: str
    rows: pa.Table | None = field(default=None, compare=False)
    stored_in: str = field(default="", compare=False)


@dataclass(frozen=True, slots=True, eq=False)
class TableCapture:
    """A table's rows of one time.

    Attributes:
        fingerprint: a hash of the rows as the user wrote them; '' if the table has no time column.
        digest: a hash of the cleaned rows.
        parts: by queue manager.
        stored_in: the first snapshot that has it; '' if it is new.
    """

    table: str
    time: datetime
    fingerprint: str
    digest: str
    parts: Mapping[str, Part]
    absence: Absence = Absence.UNKNOWN
    stored_in: str = ""

    @property
    def keys(self) -> set[tuple[str, str]]:
        """The (table, queue manager) that it renews. The blank name stands for an empty table."""
        return {(self.table, qmgr) for qmgr in self.parts or [""]}


def split_parts(rows: pa.Table) -> dict[str, Part]:
    """Return the part of each queue manager that has some of a table's rows."""
    owners = row_owners(rows)
    return {
        qmgr: Part(content_digest(rows.filter(pc.equal(owners, qmgr))), rows)
        for qmgr in pc.unique(owners).to_pylist()
    }


Histories = dict[str, dict[datetime, TableCapture]]
"""Captures by table and time."""


class State(NamedTuple):
    """What holds from some time on.

    Attributes:
        holding: for each capture, the queue managers whose part holds. Each table's latest capture
            is listed, even if none does.
        log: what became of each queue manager. `kept_from` is not a snapshot's name yet.
        has_undated_change: definitions have changed at some time since their previous export.
    """

    start: datetime
    holding: dict[TableCapture, list[str]]
    log: list[QmgrCapture]
    has_undated_change: bool


class _Decision(Enum):
    """What the user has stated about a queue manager that an export lacks."""

    RETIRE = auto()
    KEEP = auto()
    TAKE_AS_IT_IS = auto()


@dataclass
class Replay:
    """Applies the captures in order of time.

    Attributes:
        stored_logs: the start of each stored snapshot, with its log of the incomplete queue
            managers. Such a start stays one, and the user's decisions at it stay in force.
        stored_ends: the times at which the stored snapshots' exports end, as they still must.
        read: returns a queue manager's rows of a capture.
    """

    histories: Histories
    policy: GapPolicy
    stored_logs: Mapping[datetime, Mapping[str, QmgrCapture]]
    stored_ends: Collection[datetime]
    read: Callable[[TableCapture, str], pa.Table]

    def __post_init__(self) -> None:
        self._holding: dict[str, dict[str, TableCapture]] = defaultdict(dict)
        self._latest: dict[str, TableCapture] = {}
        # The tables in which a queue manager has its last known rows, and how the log states that.
        self._lacking: dict[str, set[str]] = {}
        self._gap_states: dict[str, CaptureState] = {}
        # The decisions of the export that was applied last.
        self._decided: dict[str, _Decision] = {}

        captures = [capture for table in CONTENT for capture in self._history(table)]
        captures.sort(key=lambda capture: capture.time)
        polls = (capture for capture in captures if capture.table in MOMENTARY_TABLES)
        self._polls = group_by(polls, lambda poll: poll.time)
        definitions = [capture for capture in captures if capture.table not in MOMENTARY_TABLES]
        exports = _group_exports(definitions, self.stored_ends, self.policy.max_lag)
        self._exports = {export[-1].time: export for export in exports}
        self._end_of = {capture: end for end, export in self._exports.items() for capture in export}

    def _history(self, table: str) -> Iterable[TableCapture]:
        return self.histories.get(table, {}).values()

    def states(self, known: Collection[datetime] = ()) -> Iterator[State]:
        """Yield the states that need a snapshot, once each supplied DEFINING table has begun.

        Those are the exports and the polls that show a change. An equal poll can still end an
        outage that an event began, so the last one of each hour is yielded too, unless its time is
        `known`.
        """
        needed = {table for table in DEFINING if self.histories.get(table)}
        times = sorted({*self._polls, *self._exports})
        has_begun = False
        skipped = None
        for time, following in zip(times, [*times[1:], None], strict=True):
            polls = self._polls.get(time, ())
            cleared = [(poll.table, qmgr) for poll in polls for qmgr in self._cleared_by(poll)]
            if cleared and skipped:
                # Without the polls that show this, a later job could not clear the same rows.
                yield self._state(skipped, has_undated_change=False)
            for table, qmgr in cleared:
                del self._holding[table][qmgr]
            is_changed = any([self._add(poll) for poll in polls])  # noqa: C419
            export = self._exports.get(time, ())
            has_undated_change = self._apply_export(export, time)

            if not (needed and self._latest.keys() >= needed):
                continue
            ends_hour = following is None or _hour(following) != _hour(time)
            is_new = cleared or is_changed or export
            is_needed = is_new or ends_hour or time in self.stored_logs
            skipped = None if is_needed else time
            if is_new or (is_needed and time not in known):
                yield self._state(time, has_undated_change=has_undated_change and has_begun)
                has_begun = True

    def _add(self, capture: TableCapture) -> bool:
        """Let a capture's parts hold, and return whether any differs from the one before."""
        holding = self._holding[capture.table]
        is_changed = any(
            qmgr not in holding or holding[qmgr].parts[qmgr] != part
            for qmgr, part in capture.parts.items()
        )
        holding |= dict.fromkeys(capture.parts, capture)
        self._latest[capture.table] = capture
        return is_changed

    def _cleared_by(self, poll: TableCapture) -> list[str]:
        """Return the queue managers of which a poll states that their earlier status has ended."""
        if poll.absence == Absence.UNCHANGED:
            return []
        holding = self._holding[poll.table]
        is_whole = poll.absence == Absence.DELETED or not (poll.parts and poll.fingerprint)
        if not (is_whole or poll.absence == Absence.NO_TROUBLE):
            return []
        # The others may still have their turn, until a sender is polled again or the pass is over.
        repeated = [holding[qmgr].time for qmgr in poll.parts if qmgr in holding]
        passed_until = max([poll.time - LONGEST_PAUSE, *repeated])
        return [
            qmgr
            for qmgr, earlier in holding.items()
            if qmgr not in poll.parts and (is_whole or earlier.time <= passed_until)
            if not self._keeps_outage(qmgr, earlier, poll)
        ]

    def _keeps_outage(self, qmgr: str, earlier: TableCapture, poll: TableCapture) -> bool:
        """Return whether a sender's outage lasts, because a table without times only lacks it."""
        if poll.absence != Absence.UNKNOWN or poll.fingerprint or earlier.fingerprint:
            return False
        return bool(senders_in_outage(self.read(earlier, qmgr)))

    def _apply_export(self, export: Sequence[TableCapture], end: datetime) -> bool:
        """Apply an export, and return whether it shows a change without stating its time."""
        self._decided = {}
        if not export:
            return False
        last_captures = {capture.table: capture for capture in export}
        before = {table: dict(self._holding[table]) for table in last_captures}
        has_rows: dict[str, set[str]] = defaultdict(set)
        for capture in export:
            self._add(capture)
            for qmgr in capture.parts:
                has_rows[qmgr].add(capture.table)
                self._renew(qmgr, capture.table)
        captured = {qmgr for qmgr, tables in has_rows.items() if not tables.isdisjoint(DEFINING)}

        lost: dict[str, set[str]] = defaultdict(set)
        for table, capture in last_captures.items():
            absent = [qmgr for qmgr in before[table] if table not in has_rows[qmgr]]
            for qmgr in absent:
                # Any other table is whole for the queue managers whose turn it is.
                is_whole = table not in DEFINING and (qmgr in captured or not captured)
                if is_whole or capture.absence == Absence.DELETED:
                    self._delete(qmgr, [table])
                elif self._has_missed_turn(qmgr, table, export, before[table], captured):
                    lost[qmgr].add(table)
        for qmgr, tables in lost.items():
            self._settle(qmgr, tables, has_rows[qmgr] & set(DEFINING), end)

        return any(
            capture.fingerprint
            and capture.absence != Absence.DELETED
            and _parts_of(before[table]) != _parts_of(self._holding[table])
            for table, capture in last_captures.items()
        )

    def _has_missed_turn(
        self,
        qmgr: str,
        table: str,
        export: Sequence[TableCapture],
        before: Mapping[str, TableCapture],
        captured: Collection[str],
    ) -> bool:
        """Return whether an export should have had a queue manager's rows of a DEFINING table.

        It should if it has its other tables, or if another queue manager has had a whole round
        since its last capture. `before` has the table's captures that held until the export.
        """
        if table not in DEFINING:
            return False
        captures = [capture for capture in export if capture.table == table]
        if not (captures[-1].fingerprint and captures[-1].parts):
            return True
        peers = {peer for capture in captures for peer in capture.parts}
        last_turn = self._end_of[before[qmgr]]
        is_lapped = any(self._end_of[before[peer]] >= last_turn for peer in peers & before.keys())
        if not (is_lapped or qmgr in captured):
            return False
        # It is only late if it comes before any of the others comes again.
        time = captures[-1].time
        history = self.histories[table]
        for later in sorted(at for at in history if time < at <= time + self.policy.max_lag):
            if not peers.isdisjoint(history[later].parts):
                return True
            if qmgr in history[later].parts:
                return False
        return True

    def _settle(self, qmgr: str, lost: set[str], present: set[str], end: datetime) -> None:
        """Delete the rows of a queue manager that an export lacks, or keep them as a gap.

        The export has its rows in the DEFINING tables `present`, but not in those that it `lost`.
        """
        is_member = bool(self._holding[QUEUE_MANAGERS.name].get(qmgr))
        member_table = QUEUE_MANAGERS.name if is_member else CLUSTER_CHANNELS.name
        decision = self._decision(qmgr, end, is_gone=member_table in lost, is_present=bool(present))
        if decision is _Decision.RETIRE:
            self._delete(qmgr, list(self._holding))
        elif decision is _Decision.TAKE_AS_IT_IS or self._is_deletion(qmgr, lost, present):
            self._delete(qmgr, lost)
        else:
            self._lacking[qmgr] = self._lacking.get(qmgr, set()) | lost
            gap_state = CaptureState.CUT if present else CaptureState.MISSING
            self._gap_states[qmgr] = CaptureState.ACCEPTED if decision else gap_state
            return
        if decision:
            self._decided[qmgr] = decision

    def _is_deletion(self, qmgr: str, lost: set[str], present: set[str]) -> bool:
        """Return whether an export itself shows that a queue manager's lost rows were deleted."""
        if not present:
            return False
        queues = self._holding[QUEUES.name].get(qmgr)
        polls = self._holding[CHANNEL_STATUS.name].items()
        return PartialExport(
            lost,
            present,
            has_other_queues=bool(queues and self._latest[QUEUES.name].parts),
            shares_queues=bool(queues and distinct(self.read(queues, qmgr), c.CLUSTER)),
            is_unreachable=any(
                qmgr in channels_down_to(self.read(poll, sender)) for sender, poll in polls
            ),
        ).is_deletion

    def _decision(
        self, qmgr: str, end: datetime, *, is_gone: bool, is_present: bool
    ) -> _Decision | None:
        """Return the user's decision: from this job's options, or else from an earlier job."""
        if qmgr in self.policy.retired and not self._returns(qmgr, end):
            return _Decision.RETIRE
        if qmgr in self.policy.rarely_dumped and not is_present:
            return _Decision.KEEP
        if qmgr in self.policy.accepted:
            return _Decision.KEEP if is_gone else _Decision.TAKE_AS_IT_IS
        stored = self.stored_logs.get(end, {}).get(qmgr)
        if stored and stored.state == CaptureState.ACCEPTED:
            if stored.is_retired_by_user:
                return _Decision.RETIRE
            return _Decision.KEEP if stored.kept_from else _Decision.TAKE_AS_IT_IS
        is_kept = qmgr in self._lacking and self._gap_states[qmgr] == CaptureState.ACCEPTED
        return _Decision.KEEP if is_kept else None

    def _returns(self, qmgr: str, end: datetime) -> bool:
        """Return whether a later export has a queue manager in a table that lacks it at `end`."""
        return any(
            self._end_of[self._holding[table][qmgr]] < end < capture.time and qmgr in capture.parts
            for table in DEFINING
            if qmgr in self._holding[table]
            for capture in self._history(table)
        )

    def _delete(self, qmgr: str, tables: Iterable[str]) -> None:
        for table in tables:
            self._holding[table].pop(qmgr, None)
            self._renew(qmgr, table)

    def _renew(self, qmgr: str, table: str) -> None:
        """Note that a queue manager's rows of a table are known again."""
        if qmgr in self._lacking:
            self._lacking[qmgr].discard(table)
            if not self._lacking[qmgr]:
                del self._lacking[qmgr]

    def _state(self, start: datetime, *, has_undated_change: bool) -> State:
        holding: dict[TableCapture, list[str]] = {capture: [] for capture in self._latest.values()}
        for by_qmgr in self._holding.values():
            for qmgr, capture in by_qmgr.items():
                holding.setdefault(capture, []).append(qmgr)
        return State(start, holding, list(self._log()), has_undated_change)

    def _log(self) -> Iterator[QmgrCapture]:
        """Yield the row of `capture_log` of each queue manager that is defined, or just retired."""
        for qmgr in sorted(set(self._decided).union(*(self._holding[table] for table in DEFINING))):
            tables = self._lacking.get(qmgr, DEFINING)
            times = (
                self._holding[table][qmgr].time for table in tables if qmgr in self._holding[table]
            )
            captured_at = max(times, default=None)
            capture = QmgrCapture(qmgr, CaptureState.COMPLETE, captured_at)
            if qmgr in self._lacking:
                capture = replace(capture, state=self._gap_states[qmgr], kept_from=KEPT)
            elif qmgr in self._decided:
                capture = replace(capture, state=CaptureState.ACCEPTED)
            yield capture


def _parts_of(holding: Mapping[str, TableCapture]) -> dict[str, Part]:
    return {qmgr: capture.parts[qmgr] for qmgr, capture in holding.items()}


def _hour(time: datetime) -> datetime:
    return time.replace(minute=0, second=0, microsecond=0)


def _group_exports(
    captures: Sequence[TableCapture], stored_ends: Collection[datetime], max_lag: timedelta
) -> list[list[TableCapture]]:
    """Divide captures of definitions, which are in order of time, into exports.

    As with dumps, an export ends at the longest pause before a part comes again. It also ends at a
    long pause, unless both sides bring in a new queue manager, which must not appear by halves.
    """
    exports = []
    current: list[TableCapture] = []
    known: set[tuple[str, str]] = set()
    for capture in captures:
        cut = 0
        if current and current[-1].time < capture.time:
            last = current[-1].time
            is_joining = any(_new_keys(earlier, known) for earlier in current)
            is_joining &= bool(_new_keys(capture, known))
            longest = max_lag if is_joining else LONGEST_PAUSE
            if last in stored_ends or capture.time - last > longest:
                cut = len(current)
        current.append(capture)
        keys = capture.keys
        repeated = [at for at, earlier in enumerate(current[:-1]) if earlier.keys & keys]
        if repeated and not cut:
            positions = range(repeated[-1] + 1, len(current))
            cut = max(positions, key=lambda at: current[at].time - current[at - 1].time)
        if cut:
            exports.append(current[:cut])
            known.update(*(earlier.keys for earlier in current[:cut]))
            current = current[cut:]
    return [*exports, current] if current else exports


def _new_keys(capture: TableCapture, known: set[tuple[str, str]]) -> set[tuple[str, str]]:
    return capture.keys - known if capture.table in DEFINING else set()
