"""Name a cause in the same way for all of its findings, so that they form one episode."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from operator import attrgetter
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.findings.model import ChangedObject, PeriodFinding
from clwl_spark.rows import group_by
from clwl_spark.tables.timestamps import format_timestamp

_SINCE: Final = " since "
_OPEN_END: Final = timedelta(hours=1)
"""A finding without an end is taken to last this long, so that it absorbs no later outage."""


class Cause(NamedTuple):
    """The fields `episode`, `cause` and `change` of a finding."""

    episode: str
    clause: str
    change: ChangedObject | None = None


def dated_episode(subject: str, since: datetime) -> str:
    """Name the episode of something that can happen again, such as an outage."""
    return f"{subject}{_SINCE}{format_timestamp(since, 'seconds')}"


def is_dated(episode: str) -> bool:
    return _SINCE in episode


def with_joined_episodes(findings: Sequence[PeriodFinding]) -> list[PeriodFinding]:
    """Give overlapping episodes of one subject the name of the first.

    The channels to a host notice its outage one after another.
    """
    dated = (finding for finding in findings if finding.since and is_dated(finding.episode))
    names = {}
    open_episodes: dict[str, tuple[str, datetime]] = {}
    # The names sort by their subject, and then by their time.
    for name, own in sorted(group_by(dated, attrgetter("episode")).items()):
        subject, _, _ = name.rpartition(_SINCE)
        starts = [finding.since for finding in own if finding.since]
        end = max(finding.until or max(starts) + _OPEN_END for finding in own)
        first, earlier_end = open_episodes.get(subject, (name, end))
        names[name] = first if min(starts) < earlier_end else name
        open_episodes[subject] = (names[name], max(end, earlier_end))
    return [
        finding
        if names.get(finding.episode, finding.episode) == finding.episode
        else replace(finding, episode=names[finding.episode])
        for finding in findings
    ]


def channel_cause(channel: str, sender: str, unreachable: str) -> tuple[str, str]:
    """Return the subject of the episode of a channel that is down, and a clause without times.

    Args:
        unreachable: the queue manager that the channel retries; blank if it is down otherwise.
    """
    if unreachable:
        return f"unreachable:{unreachable}", f"{unreachable} was unreachable"
    return f"channel-down:{channel}@{sender}", f"channel {channel} on {sender} was down"


def times_text(since: datetime, until: datetime | None, zone: ZoneInfo) -> str:
    """Return "from 09:00 to 11:00", with the dates unless both times are on one day."""
    start = since.astimezone(zone)
    if until is None:
        return f"from {start:%Y-%m-%d %H:%M}"
    end = until.astimezone(zone)
    if (until - timedelta.resolution).astimezone(zone).date() == start.date():
        return f"from {start:%H:%M} to {end:%H:%M}"
    return f"from {start:%Y-%m-%d %H:%M} to {end:%Y-%m-%d %H:%M}"
