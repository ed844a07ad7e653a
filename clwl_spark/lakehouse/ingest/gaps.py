"""Compare a capture with the previous one, to distinguish what is missing from what was deleted.

A *gap* is a queue manager whose definitions the capture should have, but lacks or has only in part.
Its last known definitions then *fill* the gap. A queue manager that really is gone is *retired*. A
queue manager is *defined* if the files have any of its definitions, and *absent* otherwise.

The *log* is the table `capture_log`, with a row for each queue manager of a snapshot. The table
`captures` lists what was displayed on each queue manager, with `whole` set if the list was
complete.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from functools import cache, cached_property
from typing import Final, Self

import pyarrow as pa
import pyarrow.compute as pc

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.ingest.partial_exports import DEFINING, PartialExport, channels_down_to
from clwl_spark.lakehouse.stored_snapshots.capture_log import (
    CaptureState,
    QmgrCapture,
    gap_states,
    read_log,
)
from clwl_spark.lakehouse.stored_snapshots.repeats import Repeat
from clwl_spark.mq.read.captures import SCRIPT
from clwl_spark.mq.read.rows import TEMPORARY_NAMES
from clwl_spark.settings import Settings
from clwl_spark.snapshots.capture_files import CaptureFiles, DefiningFile
from clwl_spark.snapshots.catalog import SnapshotHead
from clwl_spark.snapshots.default_view import full_repositories
from clwl_spark.snapshots.losses import ReadTable, defined_qmgrs, distinct, distinct_in_statuses
from clwl_spark.snapshots.qmgr_rows import row_owners
from clwl_spark.snapshots.reading import Tables, as_table
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import (
    CAPTURES,
    CHANNEL_STATUS,
    CLUSTER_CHANNELS,
    CLUSTER_SENDERS,
    DEFINITIONS,
    QUEUES,
    STATUS_TABLES,
    SUBSCRIPTIONS,
    TOPICS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import from_epoch_micros

_MAIN_SUBJECTS: Final = frozenset({"QUEUE", "CHANNEL"})
_ABSENT_STATES: Final = (CaptureState.MISSING, CaptureState.FAILED)
_WITHOUT_NEW_DUMP: Final = (CaptureState.MISSING, CaptureState.OLD, CaptureState.RETIRED)


class _Decision(Enum):
    """What the user wants done with a queue manager whose capture is not complete."""

    KEEP = auto()
    RETIRE = auto()


@dataclass(frozen=True, slots=True)
class Decisions:
    """The queue managers that the user has accepted, and those that the user has retired."""

    accepted: frozenset[str] = frozenset()
    retired: frozenset[str] = frozenset()

    def __or__(self, other: "Decisions") -> "Decisions":
        return Decisions(self.accepted | other.accepted, self.retired | other.retired)


@dataclass(frozen=True, slots=True)
class GapPolicy:
    """What is known about a capture's queue managers, apart from its files.

    Attributes:
        max_lag: how much older than the newest dump another may be.
        accepted: those of --accept, whose files or last dump the user vouches for.
        retired: those of --retire.
        rarely_dumped: those of that setting, which exist although they have no new dump.
        remembered: the decisions in other attempts at this capture.
        lapsed: those whose last dump is in an earlier capture of the archive.
        returning: those that the archive shows to come back after an absence.
        status_lists_only_trouble: that setting, by which a sender without a status is healthy.
    """

    max_lag: timedelta
    accepted: Collection[str] = ()
    retired: Collection[str] = ()
    rarely_dumped: Collection[str] = ()
    remembered: Decisions = Decisions()
    lapsed: Collection[str] = ()
    returning: Collection[str] = ()
    status_lists_only_trouble: bool = False

    @classmethod
    def of(cls, settings: Settings, accepted: Collection[str], retired: Collection[str]) -> Self:
        """Combine a job's options with the settings.

        Raises:
            UsageError: the settings would bring a retired queue manager back in the next job.
        """
        for qmgr in retired:
            if qmgr in settings.rarely_dumped:
                raise UsageError(
                    f"--retire {qmgr} contradicts the setting rarely_dumped. Remove it from there"
                )
        return cls(
            settings.max_dump_lag,
            accepted,
            retired,
            settings.rarely_dumped,
            status_lists_only_trouble=settings.status_lists_only_trouble,
        )


@dataclass(frozen=True)
class Previous:
    """The snapshot before a capture. By default there is none."""

    snapshot_id: str = ""
    start: datetime | None = None
    table: ReadTable = field(default=lambda name: as_table(name, ()))
    log: Mapping[str, QmgrCapture] = field(default_factory=dict)

    @classmethod
    def of(cls, source: TableSource, head: SnapshotHead, repeat: Repeat | None = None) -> Self:
        """Open a stored snapshot, or a `repeat`. Each table is read when it is first needed."""
        snapshot_id = repeat.snapshot_id if repeat else head.snapshot_id

        @cache
        def table(name: str) -> pa.Table:
            return source.in_memory(name, c.SNAPSHOT_ID, [snapshot_id])

        start = from_epoch_micros(head.valid_from or 0)
        return cls(snapshot_id, start, table, read_log(source, head.snapshot_id))

    @cached_property
    def defined(self) -> set[str]:
        """The queue managers of which this snapshot has definitions."""
        return defined_qmgrs(self.table)

    def capture(self, qmgr: str) -> QmgrCapture:
        """Return a queue manager's row of this snapshot's log.

        A snapshot without such a row counts as a complete capture at its start. If it does not
        define the queue manager either, the row has no time.
        """
        time = self.start if qmgr in self.defined else None
        return self.log.get(qmgr) or QmgrCapture(qmgr, CaptureState.COMPLETE, time)

    def fill(self, gap: QmgrCapture) -> QmgrCapture:
        """Return a gap's row of the log, updated to say that it keeps this snapshot's definitions.

        If this snapshot has none for the queue manager, the row gets no capture time, which means
        that its definitions are unknown.
        """
        if gap.qmgr not in self.defined:
            return replace(gap, captured_at=None, has_footer=None)
        earlier = self.capture(gap.qmgr)
        return replace(
            gap,
            captured_at=earlier.captured_at or self.start,
            kept_from=earlier.kept_from or self.snapshot_id,
            file=gap.file or earlier.file,
            has_footer=earlier.has_footer,
        )


@dataclass(frozen=True)
class GapSearch:
    """A new capture, and what it is compared with.

    Attributes:
        still_putting: selects the queue managers that have puts from `start` on.
        tables: the rows that the capture's files gave.
        files: what is known about those files, such as each queue manager's main file.
        start: when the capture's snapshot begins.
        rejected: the queue managers about which a statement was rejected.
    """

    tables: Tables
    files: CaptureFiles
    start: datetime
    previous: Previous
    policy: GapPolicy
    still_putting: Callable[[Collection[str]], set[str]] = field(default=lambda _qmgrs: set())
    rejected: Collection[str] = ()

    def captures(self) -> list[QmgrCapture]:
        """Return the state of every queue manager that the capture has, or should have."""
        states = {qmgr: self._state_of_defined(qmgr) for qmgr in self.defined}
        absent = self._expected_qmgrs() - self.defined
        states |= {qmgr: self._state_of_absent(qmgr) for qmgr in absent}

        # The user's decisions overrule what the files show.
        decided = {}
        for qmgr, state in states.items():
            if capture := self._capture_by_decision(qmgr, state):
                decided[qmgr] = capture
        states |= dict.fromkeys(decided, CaptureState.ACCEPTED)
        # One that seems to be gone counts as missing while it may still exist.
        states |= dict.fromkeys(self._not_proven_retired(states), CaptureState.MISSING)
        return [decided.get(qmgr) or self._capture(qmgr, states[qmgr]) for qmgr in sorted(states)]

    @cached_property
    def defined(self) -> set[str]:
        """The queue managers of which the new capture has definitions."""
        return defined_qmgrs(self.tables.__getitem__)

    def _expected_qmgrs(self) -> set[str]:
        # Expect those that either capture defines, that the previous log has not retired, or that a
        # dump's header names.
        log = self.previous.log
        known = self.defined | self.previous.defined
        known |= {qmgr for qmgr in log if log[qmgr].state != CaptureState.RETIRED}
        known |= self.files.dump_times.keys()

        # A running channel shows that its target exists, unless that has one of MQ's temporary
        # names. Known cluster members are not expected, though: a team may dump only part of a
        # cluster, and know the rest from the repositories.
        members = distinct(self.tables[CLUSTER_CHANNELS.name], c.QMGR)
        outside_clusters = {
            qmgr for qmgr in self._running_targets - members if not qmgr.startswith(TEMPORARY_NAMES)
        }
        # The name of a file that a failed dump has left can reveal another one.
        return known | outside_clusters | self.files.names_of_failures(known)

    @cached_property
    def _running_targets(self) -> set[str]:
        """The queue managers to which a cluster channel runs."""
        status = self.tables[CHANNEL_STATUS.name]
        return distinct(status, c.REMOTE_QMGR, status="RUNNING", chltype="CLUSSDR")

    def _state_of_defined(self, qmgr: str) -> CaptureState:
        file = self.files.main.get(qmgr)
        # `collect` writes such a file in place of the reply of a queue manager that did not answer.
        if file and file.is_last_known:
            return CaptureState.UNANSWERED
        # `counts` is empty for a capture of DataFrames, which has no files that could be missing.
        if self.files.counts and self._lacks_main_file(qmgr, file) and self._has_lost_objects(qmgr):
            return CaptureState.MISSING
        if file and self._is_cut(qmgr, file):
            return CaptureState.CUT
        if file and file.dumped_at and self._newest_dump - file.dumped_at > self.policy.max_lag:
            return CaptureState.OLD
        if not self.files.counts and self._lacks_tables(qmgr):
            return CaptureState.CUT
        return CaptureState.REJECTED if qmgr in self.rejected else CaptureState.COMPLETE

    def _lacks_tables(self, qmgr: str) -> bool:
        """Return whether DataFrames have lost a queue manager's rows of a table by mistake."""
        present = {table for table in DEFINING if _has_rows(self.tables[table], qmgr)}
        lost = {table for table in DEFINING if _has_rows(self.previous.table(table), qmgr)}
        lost -= present
        if not lost:
            return False
        queues = self.tables[QUEUES.name]
        export = PartialExport(
            lost,
            present,
            has_other_queues=bool(queues.num_rows),
            shares_queues=bool(distinct(queues, c.CLUSTER, qmgr=qmgr)),
            is_unreachable=qmgr in channels_down_to(self.tables[CHANNEL_STATUS.name]),
        )
        return not export.is_deletion

    def _lacks_main_file(self, qmgr: str, file: DefiningFile | None) -> bool:
        """Return whether a queue manager's dump is missing, although it has other files.

        For example, yesterday it had a dump, and today only its authority records or a DISPLAY of
        some queues. The same goes for one that used to have a script, or a complete DISPLAY of its
        queues and channels. `file` is the best file that it has now.
        """
        earlier = self.previous.capture(qmgr)
        had_dump = earlier.has_footer is not None  # It is None for any other kind of file.
        if file and not file.is_display:
            # A script or a dump of authorities only adds to a dump, so it cannot replace one.
            is_addition = file.dumped_at is None or file.has_only_authorities
            return is_addition and had_dump
        # It now has at most DISPLAY output. That must list all queues and all channels if the
        # previous capture had them, as a dump and a whole script do.
        listed_before = distinct(
            self.previous.table(CAPTURES.name), c.SUBJECT, qmgr=qmgr, whole=True
        )
        if SCRIPT in listed_before or had_dump:
            listed_before |= _MAIN_SUBJECTS
        listed_now = distinct(self.tables[CAPTURES.name], c.SUBJECT, qmgr=qmgr, whole=True)
        return bool((listed_before & _MAIN_SUBJECTS) - listed_now)

    def _is_cut(self, qmgr: str, file: DefiningFile) -> bool:
        """Return whether a queue manager's main file lacks its end."""
        # A damaged file ends within a command, or reports inquiries that got no answer.
        if file.is_damaged and self._has_lost_objects(qmgr):
            return True
        if file.has_footer or file.is_display:
            return False
        had_footer = self.previous.capture(qmgr).has_footer
        # If its previous dump had a footer, a complete new one would have one too.
        if had_footer and file.dumped_at:
            return True
        return self._is_cut_by_content(qmgr, file, had_footer=had_footer)

    def _is_cut_by_content(self, qmgr: str, file: DefiningFile, *, had_footer: bool | None) -> bool:
        """Return whether a file without a footer is cut short, judging by what it defines.

        The missing footer alone proves nothing, because edited dumps never have one. `had_footer`
        is None if the previous capture had no dump of this queue manager.
        """
        # dmpmqcfg writes the channels after the queues, so a cut dump loses those first.
        has_channels = _has_channels(self.tables[DEFINITIONS.name], qmgr)
        is_dump = file.dumped_at is not None
        # Without an earlier dump to compare with, the capture's other dumps show what is usual.
        have_footers = any(other.has_footer for other in self.files.main.values())
        lacks_usual_footer = is_dump and had_footer is None and have_footers

        # A new queue manager has no earlier objects, so only its own file can show a cut.
        if qmgr not in self.previous.defined:
            is_damaged_dump = is_dump and file.is_damaged
            ends_before_channels = lacks_usual_footer and not has_channels
            return is_damaged_dump or ends_before_channels
        # It has lost all of its channels. In a script that may be intended, unless a cluster
        # channel still runs to it.
        if not has_channels and _has_channels(self.previous.table(DEFINITIONS.name), qmgr):
            return is_dump or qmgr in self._running_targets
        return lacks_usual_footer and self._has_lost_objects(qmgr)

    def _has_lost_objects(self, qmgr: str) -> bool:
        objects_before = distinct(self.previous.table(DEFINITIONS.name), c.OBJECT, qmgr=qmgr)
        objects_now = distinct(self.tables[DEFINITIONS.name], c.OBJECT, qmgr=qmgr)
        return bool(objects_before - objects_now)

    @cached_property
    def _newest_dump(self) -> datetime:
        """The time of the capture's newest dump, or the capture's start if it has no dated one."""
        now = datetime.now(UTC)  # One wrong clock must not make all the other dumps old.
        times = self.files.dump_times.values()
        return max((time for time in times if time <= now), default=self.start)

    def _state_of_absent(self, qmgr: str) -> CaptureState:
        # It has a file, but that gave no definitions.
        if qmgr in self.files.main or self._useless_file(qmgr):
            return CaptureState.FAILED
        # It still exists if the capture names it or one of its cluster-receiver channels, or if the
        # archive shows that it comes back.
        receivers = distinct(self.previous.table(CLUSTER_CHANNELS.name), c.CHANNEL, qmgr=qmgr)
        is_named = qmgr in self._named_qmgrs or receivers & self._channels_without_receiver
        if is_named or qmgr in self.policy.returning:
            return CaptureState.MISSING
        if self._is_other_estate and qmgr not in self.policy.accepted:
            return CaptureState.RETIRED
        # Nothing names it, but that is no proof, because an idle channel has no status. If the user
        # has accepted it or puts could go to it, it is retired only if the full repositories
        # confirm that.
        is_needed = qmgr in self.policy.accepted or self._was_destination(qmgr)
        is_unproven = is_needed and not self._has_left_its_clusters(qmgr)
        return CaptureState.MISSING if is_unproven else CaptureState.RETIRED

    @cached_property
    def _is_other_estate(self) -> bool:
        """Whether the capture has no queue manager and no cluster in common with the one before."""
        clusters = distinct(self.tables[CLUSTER_CHANNELS.name], c.CLUSTER)
        earlier_clusters = distinct(self.previous.table(CLUSTER_CHANNELS.name), c.CLUSTER)
        named = self._named_qmgrs | self.defined | distinct(self.tables[QUEUES.name], c.RQMNAME)
        return bool(clusters) and not (clusters & earlier_clusters or named & self.previous.defined)

    def _was_destination(self, qmgr: str) -> bool:
        """Return whether puts could go to it, so that dropping it would hide their failures.

        They could if it had a cluster queue, a cluster topic or a subscription, or if a remote
        queue still names it.
        """
        table = self.previous.table
        return qmgr in self.previous.defined and bool(
            distinct(table(QUEUES.name), c.CLUSTER, qmgr=qmgr)
            or distinct(table(TOPICS.name), c.CLUSTER, qmgr=qmgr)
            or qmgr in distinct(table(SUBSCRIPTIONS.name), c.QMGR)
            or qmgr in distinct(self.tables[QUEUES.name], c.RQMNAME)
        )

    def _has_left_its_clusters(self, qmgr: str) -> bool:
        """Return whether the full repositories show that an absent queue manager has left.

        The caller knows that nothing in the capture names it. That is proof only if, for each of
        its clusters, a full repository has listed all members.
        """
        clusters = distinct(self.previous.table(CLUSTER_CHANNELS.name), c.CLUSTER, qmgr=qmgr)
        return bool(clusters) and clusters <= self._listed_clusters

    @cached_property
    def _listed_clusters(self) -> set[str]:
        """The clusters of which a full repository has displayed all members."""
        listing = distinct(self.tables[CAPTURES.name], c.QMGR, subject="CLUSQMGR", whole=True)
        repositories = full_repositories(self.tables[CLUSTER_CHANNELS.name].to_pylist())
        return {cluster for repository, cluster in repositories if repository in listing}

    def _useless_file(self, qmgr: str) -> str:
        """Return the file without content that should have been its dump; '' if there is none."""
        return self.files.useless_file_of(qmgr, self.previous.capture(qmgr).file)

    @cached_property
    def _named_qmgrs(self) -> set[str]:
        """The queue managers that have a file, or that a status or a cached record names."""
        names = set(self.files.counts)
        for table in (CLUSTER_CHANNELS.name, QUEUES.name, CAPTURES.name, *STATUS_TABLES):
            names |= distinct(self.tables[table], c.QMGR)
        return names | distinct_in_statuses(self.tables.__getitem__, c.REMOTE_QMGR)

    @cached_property
    def _channels_without_receiver(self) -> set[str]:
        """The channels that have a sender or a status in the capture, but no cluster receiver."""
        channels = distinct(self.tables[CLUSTER_SENDERS.name], c.CHANNEL)
        channels |= distinct(self.tables[CHANNEL_STATUS.name], c.CHANNEL)
        return channels - distinct(self.tables[CLUSTER_CHANNELS.name], c.CHANNEL)

    def _capture_by_decision(self, qmgr: str, state: CaptureState) -> QmgrCapture | None:
        """Return a queue manager's row of the log if the user has decided to keep or retire it."""
        decision = None if state == CaptureState.COMPLETE else self._decision(qmgr, state)
        if decision is None:
            return None
        capture = self._capture(qmgr, CaptureState.ACCEPTED)
        # Both decisions have the state ACCEPTED. A retirement is the one without a capture time.
        if decision is _Decision.RETIRE:
            return replace(capture, captured_at=None, has_footer=None)
        return capture if self._has_definitions(qmgr, state) else self.previous.fill(capture)

    def _decision(self, qmgr: str, state: CaptureState) -> _Decision | None:
        """Return the user's decision on a queue manager whose capture is not complete, if any."""
        if qmgr in self.policy.retired:
            return _Decision.RETIRE
        # Such a queue manager needs no new dump, but it can be kept only if it has definitions.
        if qmgr in self.policy.rarely_dumped and state in _WITHOUT_NEW_DUMP:
            return _Decision.KEEP if self._is_known(qmgr) else None
        if qmgr in self.policy.accepted:
            return self._meaning_of_accept(qmgr, state)
        return self._earlier_decision(qmgr, state)

    def _meaning_of_accept(self, qmgr: str, state: CaptureState) -> _Decision | None:
        """Return whether --accept keeps or retires a queue manager; None if it decides nothing.

        Before --retire existed, users also retired an absent queue manager with --accept, and their
        jobs may still do so. For an absent one, it therefore means "keep" only if there is a sign
        that it still exists.
        """
        if not self._is_absent(qmgr, state) or self._is_in_use(qmgr):
            return _Decision.KEEP
        # It is absent and unused, so an earlier job's decision stands. Without one, it is kept if
        # it was already accepted while it had a dump, or if the archive shows that it comes back.
        # Keeping an unknown one is harmless: it has no definitions, so it is just left out.
        was_accepted_with_dump = self.previous.capture(qmgr).is_accepted
        comes_back = qmgr in self.policy.returning
        means_keep = was_accepted_with_dump or comes_back or not self._is_known(qmgr)
        default = _Decision.KEEP if means_keep else None
        return self._earlier_decision(qmgr, state) or default

    def _earlier_decision(self, qmgr: str, state: CaptureState) -> _Decision | None:
        """Return an earlier job's decision on a queue manager, if one still applies."""
        # A decision from another attempt at this capture always applies.
        if qmgr in self.policy.remembered.accepted:
            return _Decision.KEEP
        if qmgr in self.policy.remembered.retired:
            return _Decision.RETIRE

        # One from the previous snapshot ends when the queue manager gets another dump.
        earlier = self.previous.capture(qmgr)
        if earlier.state != CaptureState.ACCEPTED or self._has_another_dump(qmgr, state):
            return None
        if earlier.is_retired_by_user:
            return _Decision.RETIRE
        return _Decision.KEEP if self._is_still_kept(qmgr, state) else None

    def _has_another_dump(self, qmgr: str, state: CaptureState) -> bool:
        """Return whether a queue manager has been captured again since the previous snapshot.

        It has if it is present, and its main file is not the same as then. A capture from tables
        has no files, and always counts as new.
        """
        file = self.files.main.get(qmgr)
        is_same_file = file is not None and file.digest == self.previous.capture(qmgr).digest
        return not (is_same_file or self._is_absent(qmgr, state))

    def _is_still_kept(self, qmgr: str, state: CaptureState) -> bool:
        """Return whether the previous job's decision to keep a queue manager still applies.

        It ends in two cases. Either the user accepted a particular file, and that file is gone. Or
        the queue manager now looks retired, and this job's --accept does not name it.
        """
        # The user accepted a file, unless the definitions came from an earlier snapshot or night.
        was_about_a_file = not (self.previous.capture(qmgr).kept_from or qmgr in self.policy.lapsed)
        has_lost_its_file = was_about_a_file and self._is_absent(qmgr, state)
        is_gone = state == CaptureState.RETIRED and qmgr not in self.policy.accepted
        return not (has_lost_its_file or is_gone)

    def _is_known(self, qmgr: str) -> bool:
        return qmgr in self.defined or qmgr in self.previous.defined

    def _is_absent(self, qmgr: str, state: CaptureState) -> bool:
        """Return whether a queue manager lacks definitions, or has only an earlier night's dump."""
        return qmgr in self.policy.lapsed or not self._has_definitions(qmgr, state)

    def _has_definitions(self, qmgr: str, state: CaptureState) -> bool:
        """Return whether the capture has usable definitions of a queue manager.

        If its dump is MISSING, DISPLAY output or authority records are not enough, because they
        cover only some of its objects.
        """
        file = self.files.main.get(qmgr)
        is_addition = file is None or file.is_display or file.has_only_authorities
        return qmgr in self.defined and not (state == CaptureState.MISSING and is_addition)

    def _is_in_use(self, qmgr: str) -> bool:
        """Return whether a channel runs to it, it has shown a status, or it has later puts."""
        reporting = distinct_in_statuses(self.tables.__getitem__, c.QMGR)
        reached = distinct_in_statuses(self.tables.__getitem__, c.REMOTE_QMGR, status="RUNNING")
        if qmgr in reporting | reached:
            return True
        return bool(self.still_putting([qmgr]))

    def _not_proven_retired(self, states: Mapping[str, CaptureState]) -> set[str]:
        """Return the queue managers in state RETIRED whose dump may only be missing.

        A queue manager looks retired when nothing in the capture names it. That proves nothing if
        it still has puts, or if a *witness* in one of its clusters is absent too. A witness is a
        peer whose channel status or view of the cluster would have named it.
        """
        retired = {qmgr for qmgr in states if states[qmgr] == CaptureState.RETIRED}
        if not retired:
            return set()
        doubtful = self.still_putting(retired)
        # The witnesses are those whose channel status or view of the cluster the previous snapshot
        # has. Its gaps count too, as it is unknown what they would have shown.
        with_status = distinct(self.previous.table(CHANNEL_STATUS.name), c.QMGR)
        with_view = distinct(self.previous.table(CLUSTER_CHANNELS.name), c.OBSERVER)
        gaps = set(gap_states(self.previous.log.values()))
        witnesses = with_status | with_view | gaps
        absent = {qmgr for qmgr, state in states.items() if state in _ABSENT_STATES}
        without_any_file = absent - self.files.counts.keys()

        # The doubt spreads from each absent witness to the other members of its clusters.
        absent_witnesses = (without_any_file | doubtful) & witnesses
        while absent_witnesses:
            channels = self.previous.table(CLUSTER_CHANNELS.name)
            peers: set[str] = set()
            for cluster in distinct(channels, c.CLUSTER, qmgr=absent_witnesses.pop()):
                peers |= distinct(channels, c.QMGR, cluster=cluster)
            newly_doubtful = (peers & retired) - doubtful
            doubtful |= newly_doubtful
            absent_witnesses |= newly_doubtful & witnesses
        return doubtful

    def _capture(self, qmgr: str, state: CaptureState) -> QmgrCapture:
        # Without a main file, the row names the useless file that should have been its dump, if
        # any.
        file = self.files.main.get(qmgr) or DefiningFile(self._useless_file(qmgr), "")
        time = file.dumped_at or self.start
        capture = QmgrCapture(
            qmgr,
            state,
            captured_at=time if qmgr in self.defined else None,
            file=file.name,
            files=self.files.counts.get(qmgr, 0),
            digest=file.digest,
            has_footer=file.has_footer if file.dumped_at else None,
            is_accepted=state == CaptureState.COMPLETE and qmgr in self.policy.accepted,
        )
        return self._with_best_definitions(capture, time) if capture.is_gap else capture

    def _with_best_definitions(self, gap: QmgrCapture, file_time: datetime) -> QmgrCapture:
        """Return a gap's row of the log, set to use the best definitions that are available.

        Those are normally the previous snapshot's, and in three cases those of the gap's own file.
        """
        filled = self.previous.fill(gap)
        # If no object is lost, the rest of the file is newer than anything that the lake has.
        if gap.state == CaptureState.REJECTED and not self._has_lost_objects(gap.qmgr):
            return gap
        # An old dump is still used, unless the previous snapshot's log shows newer definitions.
        # Without a row in that log, their real age is unknown.
        if gap.state == CaptureState.OLD:
            known_at = filled.captured_at or file_time
            is_known_better = gap.qmgr in self.previous.log and known_at > file_time
            return filled if is_known_better else gap
        # For a queue manager that did not answer, `collect` writes its last known definitions to a
        # file. That is used if the previous snapshot has none.
        has_only_collected_file = gap.state == CaptureState.UNANSWERED and filled.is_unknown
        return gap if has_only_collected_file else filled


def _has_rows(rows: pa.Table, qmgr: str) -> bool:
    return bool(pc.any(pc.equal(row_owners(rows), qmgr)).as_py())


def _has_channels(definitions: pa.Table, qmgr: str) -> bool:
    return "channel" in distinct(definitions, c.KIND, qmgr=qmgr)
