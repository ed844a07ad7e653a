"""Name a cause in the same way for all of its findings, so that they form one episode."""

from datetime import datetime, timedelta
from typing import NamedTuple
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.findings.model import ChangedObject


class Cause(NamedTuple):
    """The fields `episode`, `cause` and `change` of a finding."""

    episode: str
    clause: str
    change: ChangedObject | None = None


def channel_cause(channel: str, sender: str, unreachable: str) -> tuple[str, str]:
    """Return the episode of a channel that is down, and a clause without its times.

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
