"""Combine the rows of `host_shares` for a chart, in which many senders must read like one.

Rows are *troubled* if some of their messages failed or had to wait.

A row's `object_name` is what the application put to, `at_object_name` what the chooser puts to, and
`queue` what that resolves to. Its `change` says what changed at the start of its stretch, and
`has_changed` whether that concerns the row's own host. *Forwarded* messages are those for which the
host chose again.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, tzinfo
from fnmatch import fnmatchcase
from itertools import pairwise
from typing import Final, NamedTuple

from clwl_spark.checks.standbys import NO_STANDBYS, Standbys
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.mq.text.lists import and_more
from clwl_spark.rows import Row, group_by, pick, sum_by
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.timestamps import format_timestamp
from clwl_spark.tools.shared.host_shares import Chosen, HostInterval, HostShare, HostShares

RESULTS: Final = ("arrived", "delayed", "forwarded", "unknown", "waiting", "failed")
"""What became of a host's messages. Here, `arrived` leaves out the `delayed` ones."""

_LEAD_IN: Final = 6
"""The axis grows by at most this fraction of its length."""

Stretch = Sequence[HostShare]
Chooser = tuple[str | int, ...]


def results_of(rows: Iterable[Chosen]) -> dict[str, float]:
    """Sum the messages by `RESULTS`, so that each counts once."""
    sums = dict.fromkeys(RESULTS, 0.0)
    for row in rows:
        # A message can wait and then fail or be forwarded. Only those that arrived count as
        # delayed.
        delayed = min(row.delayed, row.arrived)
        parts = (
            row.arrived - delayed,
            delayed,
            row.forwarded,
            row.unknown,
            row.waiting,
            row.failed,
        )
        for result, messages in zip(RESULTS, parts, strict=True):
            sums[result] += messages
    return sums


def _is_troubled(row: Chosen) -> bool:
    return bool(row.delayed or row.waiting or row.failed)


@dataclass(slots=True)
class Episode:
    """A time in which a host got its share for one reason, on one or more choosing queue managers.

    Attributes:
        total: the messages that they divided among all hosts.
    """

    starts_at: datetime
    ends_at: datetime
    rows: list[HostShare] = field(default_factory=list)
    total: int = 0

    @property
    def main(self) -> HostShare:
        """The row whose reason is shown as the label of the whole episode.

        The rows' reasons can cite different numbers, so one must be picked. It is the row with most
        failed or waiting messages, and then the busiest.
        """
        return max(self.rows, key=lambda row: (row.failed + row.waiting, row.messages))

    @property
    def share(self) -> float:
        """The host's fraction of the messages that the choosers divided."""
        return sum(row.messages for row in self.rows) / (self.total or 1)

    @property
    def choosers(self) -> set[str]:
        return {row.qmgr for row in self.rows}

    @property
    def is_troubled(self) -> bool:
        return _is_troubled(self.rows[0])

    @property
    def is_excluded(self) -> bool:
        """Whether the rules gave the host no share."""
        return not self.rows[0].expected_share

    def to_json(self) -> Row:
        document: Row = {
            "host": self.main.host,
            "starts_at": format_timestamp(self.starts_at, "seconds"),
            "ends_at": format_timestamp(self.ends_at, "seconds"),
            "chosen_on": sorted(self.choosers),
            "share": self.share,
            "expected_share": self.main.expected_share,
            "reason": self.main.reason,
        }
        for name in ("messages", "arrived", "delayed", "waiting", "failed"):
            document[name] = round(sum(getattr(row, name) for row in self.rows), 6)
        return document


class Move(NamedTuple):
    """A host's share around a change. `before` is None if the period begins with the change."""

    host: str | None
    before: float | None
    after: float

    @property
    def distance(self) -> float:
        """How far the share moved, up or down. An unknown earlier share counts as 0."""
        return abs(self.after - (self.before or 0))


@dataclass(slots=True)
class Change:
    """One change, which several choosers can notice at about the same time.

    `after` has the rows of the stretches that it began, and `before` those of the stretches that it
    ended.
    """

    text: str
    at: datetime
    after: list[HostShare] = field(default_factory=list)
    before: list[HostShare] = field(default_factory=list)

    @property
    def changed_hosts(self) -> set[str | None]:
        """The hosts that it concerns directly."""
        return {row.host for row in self.after if row.has_changed}

    def moves(self) -> list[Move]:
        """Return each host's share before and after, those that changed or moved most first."""
        before = _shares_by_host(self.before)
        after = _shares_by_host(self.after)
        changed = self.changed_hosts
        moves = [
            Move(host, before.get(host, 0.0) if before else None, after.get(host, 0.0))
            for host in {*before, *after}
        ]
        return sorted(
            moves, key=lambda move: (move.host not in changed, -move.distance, move.host or "")
        )

    @property
    def size(self) -> float:
        """The messages that went elsewhere than before, failed or had to wait."""
        # One host's loss is another's gain, so the distances count each moved share twice.
        moved = sum(move.distance for move in self.moves()) / 2
        return sum(
            moved * row.messages + row.delayed + row.waiting + row.failed for row in self.after
        )


def _shares_by_host(rows: Sequence[HostShare]) -> dict[str | None, float]:
    messages = sum_by((row.host, row.messages) for row in rows)
    total = sum(messages.values()) or 1
    return {host: count / total for host, count in messages.items()}


@dataclass(frozen=True, slots=True)
class QueueHistory:
    """What the chart of one queue shows. The axis runs from `start` to `end`.

    Attributes:
        width: the length of an interval.
        episodes: by host, the hosts that explain most first. None stands for refused puts.
        standbys: the hosts that are declared to be standbys for the queue.
        breaches: the times at which a host's messages broke an assertion.
    """

    name: str
    start: datetime
    end: datetime
    width: timedelta
    intervals: Sequence[HostInterval]
    episodes: dict[str | None, list[Episode]]
    changes: Sequence[Change]
    zone: tzinfo = UTC
    standbys: Collection[str | None] = ()
    breaches: Sequence[PeriodFinding] = ()

    @property
    def all_episodes(self) -> list[Episode]:
        return [episode for of_host in self.episodes.values() for episode in of_host]

    @property
    def size(self) -> float:
        """The number of messages that moved, failed or had to wait, by which queues are ranked."""
        troubled = sum(row.delayed + row.waiting + row.failed for row in self.intervals)
        return troubled + sum(change.size for change in self.changes)


def summarize_queue(
    name: str,
    shares: HostShares,
    width: timedelta,
    zone: tzinfo = UTC,
    findings: Sequence[PeriodFinding] = (),
    standbys: Standbys = NO_STANDBYS,
) -> QueueHistory | None:
    """Build the content of one queue's chart; None if the queue has no messages.

    `shares` must have been read for this `name`, and `width` is the length of their intervals.
    `findings` are those of the period.
    """
    # Applications can reach the queue under other names, such as an alias.
    names = {row.object_name for row in shares.rows if row.uses([name])}
    related = HostShares([row for row in shares.rows if row.object_name in names]).stretches()
    choosers = _charted_choosers(related, name)
    stretches = [stretch for stretch in related if stretch[0].chooser in choosers]
    intervals = [
        interval
        for interval in shares.intervals
        if interval.object_name in names and interval.chooser in choosers
    ]
    if not intervals:
        return None

    rows = [row for stretch in stretches for row in stretch]
    queues = {name, *names, *(row.queue for row in rows if row.queue)}
    findings = [finding for finding in findings if _concerns(finding, queues)]
    changes = _changes(stretches, width)
    for change in changes:
        if edits := list(dict.fromkeys(_edits_at(change, findings))):
            change.text = edits[0] + and_more(len(edits) - 1)
    starts = [interval.starts_at for interval in intervals]
    start = min(starts)
    end = max(starts) + width
    # A change shortly before the first put, such as the morning's capture, is drawn at its time.
    if changes and changes[0].at > start - (end - start) / _LEAD_IN:
        start = min(start, changes[0].at)
    episodes = _episodes(stretches, start, end)
    return QueueHistory(
        name,
        start,
        end,
        width,
        intervals,
        _ranked(episodes, changes),
        changes,
        zone,
        standbys={row.host for row in rows if standbys.has(row.queue, row.host)},
        breaches=[finding for finding in findings if _is_breach(finding)],
    )


def _concerns(finding: PeriodFinding, queues: Collection[str]) -> bool:
    """Return whether a finding is about one of some queues, or about a host as a whole."""
    patterns = finding.queue.split(", ") if finding.queue else ["*"]
    return any(fnmatchcase(queue, pattern) for queue in queues for pattern in patterns)


def _is_breach(finding: PeriodFinding) -> bool:
    is_note = finding.is_accepted or finding.severity == FindingSeverity.INFO
    return finding.kind == FindingKind.ASSERTION and not is_note


def _edits_at(change: Change, findings: Sequence[PeriodFinding]) -> Iterator[str]:
    """Yield the objects that were changed, or changed back, between the stretches of a change."""
    earliest = min((change.at, *(row.ends_at for row in change.before)))
    latest = max(row.starts_at for row in change.after)
    for finding in findings:
        edit = finding.change
        if finding.kind != FindingKind.CHANGE or edit is None:
            continue
        if finding.since and earliest <= finding.since <= latest:
            yield edit.text
        elif finding.until and earliest <= finding.until <= latest:
            # `new` lists each value, if the attribute had several.
            yield edit._replace(old=edit.new.rpartition(" -> ")[2], new=edit.old).text


def _charted_choosers(stretches: Sequence[Stretch], name: str) -> set[Chooser]:
    """Return the choosers whose messages belong in the chart of the queue `name`.

    These are the ones that put to the queue, unless they only pass everything to one gateway.
    Choosers at earlier hops are added if their messages failed or waited on the way.
    """
    choosers = {
        stretch[0].chooser
        for stretch in stretches
        if stretch[0].uses([name]) and not _only_passes_on(stretch)
    }
    return choosers | _troubled_feeders(stretches, choosers)


def _troubled_feeders(stretches: Sequence[Stretch], choosers: set[Chooser]) -> set[Chooser]:
    """Return the choosers at earlier hops whose messages failed or waited on the way to the queue.

    For example, a sender puts to a gateway's alias, and its channel to the gateway is down. Without
    that sender, the chart would show a gap in the arrivals and no reason for it.

    `choosers` are those that the chart already has.
    """
    rows = [row for stretch in stretches for row in stretch]
    leads_to_queue = {
        (row.object_name, row.hop, row.qmgr) for row in rows if row.chooser in choosers
    }
    troubled = set()
    # Work backwards from the last hop, to the choosers that sent to one that leads to the queue.
    for row in sorted(rows, key=lambda row: -row.hop):
        if (row.object_name, row.hop + 1, row.host) in leads_to_queue:
            leads_to_queue.add((row.object_name, row.hop, row.qmgr))
            if _is_troubled(row):
                troubled.add(row.chooser)
    return troubled


def _only_passes_on(stretch: Stretch) -> bool:
    """Return whether a chooser had one host, which forwarded all its messages without trouble.

    That host is a gateway, and makes the real choice. The chart shows the gateway's choice instead.
    """
    first, *others = stretch
    return not others and first.forwarded == first.messages and not _is_troubled(first)


def _episodes(stretches: Sequence[Stretch], start: datetime, end: datetime) -> list[Episode]:
    """Merge the rows into episodes, in which a host had its share for the same reason.

    The episodes are cut to the chart's period, from `start` to `end`.
    """
    episodes = []
    # Rows can share an episode if they have the same key. This has the last episode of each key.
    latest: dict[tuple[object, ...], Episode] = {}
    for stretch in sorted(stretches, key=lambda rows: rows[0].starts_at):
        total = sum(row.messages for row in stretch)
        for row in stretch:
            starts_at = max(row.starts_at, start)
            ends_at = min(row.ends_at, end)
            # Compare only the first clause, because later ones can cite one queue manager's counts.
            first_clause, _, _ = row.reason.partition(";")
            key = (row.host, row.reason_kind, first_clause, row.expected_share, _is_troubled(row))
            episode = latest.get(key)
            if episode is None or not _continues(episode, row):
                episode = Episode(starts_at, ends_at)
                latest[key] = episode
                episodes.append(episode)
            episode.rows.append(row)
            episode.total += total
            episode.ends_at = max(episode.ends_at, ends_at)
    return episodes


def _continues(episode: Episode, row: HostShare) -> bool:
    """Return whether a row prolongs an episode, given that their key is the same.

    It does if it begins during the episode, as when another chooser makes the same choice. If it
    begins exactly at the end, its whole reason must match too, and not only the first clause.
    """
    if row.starts_at == episode.ends_at:
        return row.reason == episode.rows[-1].reason
    return row.starts_at < episode.ends_at


def _changes(stretches: Sequence[Stretch], width: timedelta) -> list[Change]:
    """Return the changes that began the stretches, in time order.

    Senders notice an outage one by one, so equal changes within one interval count as one.
    """
    # The stretches are ordered by chooser and time, so a stretch's predecessor is the one before it
    # in the list, if that has the same chooser.
    previous = {id(later): earlier for earlier, later in pairwise(stretches)}
    changes = []
    latest: dict[str, Change] = {}
    for stretch in sorted(stretches, key=lambda rows: rows[0].starts_at):
        first = stretch[0]
        if not first.change:
            continue
        change = latest.get(first.change)
        if change is None or first.starts_at - change.at > width:
            change = Change(first.change, first.starts_at)
            latest[first.change] = change
            changes.append(change)
        change.after += stretch
        change.before += [
            row for row in previous.get(id(stretch), ()) if row.chooser == first.chooser
        ]
    return changes


def _ranked(
    episodes: Sequence[Episode], changes: Sequence[Change]
) -> dict[str | None, list[Episode]]:
    """Group episodes by host: first those with trouble or a change, then the busiest."""
    by_host = group_by(episodes, lambda episode: episode.rows[0].host)
    # A change counts only for the hosts that it concerns directly.
    changed: defaultdict[str | None, float] = defaultdict(float)
    for change in changes:
        size = change.size
        for host in change.changed_hosts:
            changed[host] += size

    def rank(host: str | None) -> tuple[float, float, int, str]:
        rows = [row for episode in by_host[host] for row in episode.rows]
        harmed = sum(row.failed + row.waiting for row in rows)
        messages = sum(row.messages for row in rows)
        return -harmed, -changed[host], -messages, host or ""

    return pick(by_host, sorted(by_host, key=rank))
