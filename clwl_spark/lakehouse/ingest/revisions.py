"""Place a capture among a lake's snapshots: which one it follows, repeats or repairs.

Routing may have used a snapshot, so a repair never changes it. The repair is a new snapshot with
the same start, which replaces it (S1). If the name is taken, it becomes NAME.r2, NAME.r3 and so on.

Such snapshots are *attempts* at the same capture.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property

from clwl_spark.lakehouse.ingest.gaps import Decisions, Previous
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.capture_log import (
    CaptureState,
    QmgrCapture,
    read_log,
    retired_by_user,
)
from clwl_spark.lakehouse.stored_snapshots.repeats import find_repeat, with_repeats
from clwl_spark.mq.read.records import DISPUTES
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.snapshots.capture_files import CaptureFiles
from clwl_spark.snapshots.catalog import SnapshotHead
from clwl_spark.tables import INGEST_REJECTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros


def start_of(head: SnapshotHead) -> datetime:
    """Return when a snapshot takes effect."""
    return from_epoch_micros(head.valid_from or 0)


def disputed_snapshots(lake: Lake) -> set[str]:
    """Return the snapshots whose files could be interpreted in two ways (see `DISPUTES`)."""
    return set(lake.in_memory(INGEST_REJECTS.name, "text", DISPUTES)[c.SNAPSHOT_ID].to_pylist())


@dataclass(frozen=True)
class Revisions:
    """The snapshots of a lake, as seen by a capture that is to be stored under `name`."""

    lake: Lake
    name: str

    @cached_property
    def _heads(self) -> Sequence[SnapshotHead]:
        """The captures in order, with the repeats. Patches are left out, as loads add some."""
        heads = with_repeats(self.lake)
        # A copy only serves the puts before the first capture. `changed_tables` is set for a patch.
        return [
            head
            for head in heads
            if not (head.being_written or head.is_copy) and head.changed_tables is None
        ]

    @cached_property
    def _by_number(self) -> dict[int, SnapshotHead]:
        """The snapshots under this name: NAME is number 1, NAME.r2 number 2, and so on."""
        pattern = re.compile(rf"{re.escape(self.name)}(?:\.r(?P<number>\d+))?")
        return {
            int(match["number"] or 1): head
            for head in self._heads
            if (match := pattern.fullmatch(head.snapshot_id))
        }

    @property
    def latest(self) -> SnapshotHead | None:
        """The last snapshot that was stored under this name."""
        return self._by_number.get(max(self._by_number, default=1))

    def valid_from(self, start: datetime) -> SnapshotHead | None:
        """Return the snapshot in use that has this start, whatever its name."""
        for head in self._heads:
            if head.is_valid and start_of(head) == start:
                return head
        return None

    @property
    def unused_name(self) -> str:
        """The name for the next revision: NAME if there is none yet, and otherwise NAME.rN."""
        return f"{self.name}.r{max(self._by_number) + 1}" if self._by_number else self.name

    def flawed(self, snapshot_id: str) -> set[str]:
        """Return the queue managers that a snapshot's capture lacked: gaps and retired ones."""
        log = read_log(self.lake, snapshot_id).values()
        return {
            capture.qmgr
            for capture in log
            if capture.is_gap or capture.state == CaptureState.RETIRED
        }

    def is_displaced(self, head: SnapshotHead) -> bool:
        """Return whether a snapshot was replaced by a less complete one with the same start.

        The replacement is less complete if it lacks the dump of a queue manager that this one had.
        """
        rival = head.replaced_by
        return bool(rival and self.flawed(rival) - self.flawed(head.snapshot_id))

    def decisions_at(self, start: datetime) -> Decisions:
        """Return what the user decided in other attempts at this capture. The last one counts."""
        accepted: dict[str, QmgrCapture] = {}
        for head in self._heads:
            if start_of(head) != start:
                continue
            log = read_log(self.lake, head.snapshot_id).values()
            # ACCEPTED stands for both decisions: to keep a queue manager, and to retire it.
            accepted |= {
                capture.qmgr: capture for capture in log if capture.state == CaptureState.ACCEPTED
            }
        retired = retired_by_user(accepted.values())
        return Decisions(frozenset(accepted) - retired, retired)

    def previous(self, start: datetime) -> Previous:
        """Return the snapshot whose definitions fill the gaps of a capture that begins at `start`.

        That is the last valid one up to then. An earlier attempt at the same capture counts only if
        it has no gaps and no retired queue managers.
        """
        for head in reversed(self._heads):
            if head.status != SnapshotStatus.VALID or start_of(head) > start:
                continue
            previous = Previous.of(self.lake, head, find_repeat(self.lake, head.snapshot_id))
            # An attempt that retired a queue manager lacks its definitions. Only an older snapshot
            # can supply them, if the user takes that decision back.
            retired = retired_by_user(previous.log.values())
            if start_of(head) < start or not (retired or self.flawed(head.snapshot_id)):
                return previous
        return Previous()

    def repaired(
        self, files: CaptureFiles, captured: datetime, max_lag: timedelta
    ) -> SnapshotHead | None:
        """Return the snapshot that these files complete or correct; None if they are a new capture.

        `captured` is the files' time, and the only candidate is the last snapshot up to then. A
        snapshot can be up to `max_lag` older, because dumps that are taken again move the files'
        time forward.
        """
        head = next((head for head in reversed(self._heads) if start_of(head) <= captured), None)
        if head is None:
            return None

        # Find the queue managers whose main file is different, new or gone.
        log = read_log(self.lake, head.snapshot_id)
        logged = {(qmgr, capture.digest) for qmgr, capture in log.items() if capture.digest}
        current = {(qmgr, file.digest) for qmgr, file in files.main.items() if file.digest}
        changed = {qmgr for qmgr, _ in logged ^ current}
        supplied_late = changed - (log.keys() - self.flawed(head.snapshot_id))

        if start_of(head) == captured:
            # Files of its own time replace it if they fill a gap, change a dump or add a file, or
            # if its files were ambiguous. An edited script next to the same dumps is a later
            # change. Without a log there is nothing to compare.
            scripts = files.main.keys() - files.dump_times.keys()
            has_more_files = any(files.counts.get(qmgr, 0) > log[qmgr].files for qmgr in log)
            is_disputed = head.snapshot_id in disputed_snapshots(self.lake)
            has_reason = supplied_late or changed - scripts or has_more_files or is_disputed
            return head if log and has_reason else None

        # If all files are new, they are a new capture. Dumps that were taken again may only fill
        # the snapshot's gaps, unless it is quarantined, in which case any may have been corrected.
        is_partial = changed and not files.main.keys() <= changed
        may_change = changed == supplied_late or head.status == SnapshotStatus.QUARANTINED
        return head if is_partial and may_change and captured - start_of(head) <= max_lag else None
