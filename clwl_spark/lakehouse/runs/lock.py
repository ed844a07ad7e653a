"""Let the writers of a lake take turns.

The turn is a lease. Its holder is recorded by a conditional write (`turn_records`), and then gives
a sign of life at intervals. A waiting process that sees none for a while takes the turn over, again
conditionally. No two clocks are compared, and nobody has to delete anything after a kill.

A holder that was only paused may have lost the turn, so it checks the record before each write.
"""

import fcntl
import os
import socket
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import structlog

from clwl_spark.errors import ClwlError, LakeBusyError
from clwl_spark.lakehouse.runs.turn_records import (
    FAULTS,
    TURN_PROPERTY,
    DirectPath,
    TurnInFiles,
    TurnInLedger,
    TurnRecord,
    turn_folder,
    unwritable_error,
)
from clwl_spark.lakehouse.store.lake import Lake, checking_writes
from clwl_spark.settings import Settings
from clwl_spark.spark.signals import repeating_in_background

_LOCK_RETRY_SECONDS: Final = 0.05
_BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")
_HELD: Final[ContextVar[frozenset[str]]] = ContextVar("lakes whose turn it is", default=frozenset())


@dataclass(slots=True)
class _Wait:
    """A wait for the turn, which ends with an error if a writer is still alive at the deadline."""

    lake: Lake
    deadline: float
    is_announced: bool = False

    def for_live_writer(self, holder: str) -> None:
        """Note that a writer is known to be alive. `holder` begins with a line that names it."""
        writer = holder.partition("\n")[0] or "another process"
        if time.monotonic() >= self.deadline:
            raise LakeBusyError(
                f"lake {self.lake.root} is being written by {writer}. Run the command again when "
                "that has finished, or raise the setting job_wait"
            )
        self.announce(f"waiting for {writer}, which is writing to lake {self.lake.root}")

    def announce(self, why: str) -> None:
        if not self.is_announced:
            structlog.get_logger().warning("waiting", why=why)
            self.is_announced = True


@contextmanager
def lake_turn(lake: Lake, settings: Settings, *, waits: bool = True) -> Iterator[None]:
    """Keep all other writers out of a lake during the block. Blocks may be nested.

    Raises:
        LakeBusyError: another writer still has the turn after `job_wait`, or at once unless
            `waits`. A write in the block raises it too if the turn was taken over.
        UsageError: the store cannot guarantee the turn, and `single_writer` is not set.
    """
    if lake.root in _HELD.get() or not lake.is_stored:
        yield
        return
    patience = settings.job_wait.total_seconds() if waits else 0.0
    wait = _Wait(lake, deadline=time.monotonic() + patience)
    folder = turn_folder(lake, is_single_writer=settings.single_writer)
    with ExitStack() as stack:
        system_lock = ""
        if isinstance(folder, DirectPath) and folder.is_local:
            system_lock = stack.enter_context(_locked_folder(Path(folder.file), wait))
        name = f"process {os.getpid()} on {socket.gethostname()}"
        holder = f"{name}\n{uuid.uuid4().hex}\n{system_lock}"

        records: list[TurnRecord] = []
        if folder is not None:
            in_files = TurnInFiles(lake, folder, holder, is_single_writer=settings.single_writer)
            records.append(stack.enter_context(_holding(in_files, wait, system_lock)))
        lake.look_again()  # See what the previous holder has committed.
        # Once a session without access to the files has written the lake, all writers also take
        # the turn where that session can see it.
        uses_ledger = folder is None or lake.read_property(TURN_PROPERTY, is_fresh=True) is not None
        if uses_ledger:
            records.append(stack.enter_context(_holding(TurnInLedger(lake, holder), wait)))
            lake.read_property(TURN_PROPERTY, is_fresh=True)

        def require_turn(writer: Lake) -> None:
            is_overtaken = not uses_ledger and writer.seen_property(TURN_PROPERTY) is not None
            if is_overtaken or not all(record.is_held(writer) for record in records):
                raise LakeBusyError(
                    f"another process has taken over lake {lake.root}, so this one has stopped "
                    "writing. Run the command again; it resumes where it stopped"
                )

        stack.enter_context(checking_writes(lake.root, require_turn))
        stack.callback(lake.commit_ledger)  # The next holder must see all of this one's changes.
        stack.callback(_HELD.reset, _HELD.set(_HELD.get() | {lake.root}))
        yield


@contextmanager
def _holding(record: TurnRecord, wait: _Wait, system_lock: str = "") -> Iterator[TurnRecord]:
    """Take the turn in a record, and give signs of life until the block ends."""
    faults = (*FAULTS, ClwlError)
    try:
        _take(record, wait, system_lock)
        with repeating_in_background(record.beat, record.beat_seconds, faults):
            yield record
    finally:
        # After a failure here, the next writer takes the turn over as it does after a kill.
        with suppress(*faults):
            record.release()


def _take(record: TurnRecord, wait: _Wait, system_lock: str) -> None:
    """Wait until a record's turn is free or its holder is dead, and take it."""
    last_seen = None
    silent_since = time.monotonic()
    while True:
        seen = record.read()
        if seen != last_seen:
            if last_seen is not None and seen.holder is not None:
                wait.for_live_writer(seen.holder)
            last_seen = seen
            silent_since = time.monotonic()
        silence = time.monotonic() - silent_since
        # This process has the system's lock now, so a holder that had the same one has ended.
        has_ended = bool(system_lock) and (seen.holder or "").endswith(f"\n{system_lock}")
        may_take = seen.holder is None or has_ended or silence >= record.silent_seconds
        if may_take and record.take(seen):
            return
        if silence > 2 * record.beat_seconds:
            wait.announce(
                f"the last writer of lake {wait.lake.root} does not respond. This command takes "
                f"over after {record.silent_seconds:.0f} seconds"
            )
        time.sleep(record.beat_seconds / 4)


@contextmanager
def _locked_folder(folder: Path, wait: _Wait) -> Iterator[str]:
    """Hold the system's lock on a folder, and yield what identifies it; '' if there are no locks.

    The lock ends with its process. So on one machine, a killed holder is replaced at once, and a
    paused one never. It cannot be the turn itself, because NFS locks a folder on one machine only.
    """
    is_new = not folder.exists()
    while True:
        with ExitStack() as stack:
            try:
                folder.mkdir(parents=True, exist_ok=True)
                try:
                    opened = os.open(folder, os.O_RDONLY)
                except FileNotFoundError:  # The previous holder has just removed it, as below.
                    continue
            except OSError as error:
                raise unwritable_error(wait.lake, error) from None
            stack.callback(os.close, opened)
            system_lock = _lock(opened, wait)
            if not (folder.exists() and os.path.samestat(os.fstat(opened), folder.stat())):
                continue
            try:
                yield system_lock
            finally:
                if is_new:  # A command that has stored nothing leaves no lake.
                    with suppress(OSError):
                        folder.rmdir()
            return


def _lock(opened: int, wait: _Wait) -> str:
    while True:
        try:
            fcntl.flock(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            wait.for_live_writer("another process on this machine")
            time.sleep(_LOCK_RETRY_SECONDS)
        except OSError:
            return ""
        else:
            # Processes share a lock if they share the kernel and the mounted file system.
            boot = _BOOT_ID.read_text().strip() if _BOOT_ID.exists() else ""
            return f"{socket.gethostname()} {boot} {os.fstat(opened).st_dev}"
