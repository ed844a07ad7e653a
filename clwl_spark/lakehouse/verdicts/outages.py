"""The outages that some puts waited for, as causes of their findings."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from clwl_spark.lakehouse.findings.causes import channel_cause, dated_episode, times_text
from clwl_spark.lakehouse.findings.model import MESSAGES, PeriodFinding
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.verdicts.delays import late_text
from clwl_spark.lakehouse.views.frames import open_views
from clwl_spark.routing.paths.model import Ending, StoredCause
from clwl_spark.rows import Row, group_by
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.timestamps import SECOND, from_epoch_micros
from clwl_spark.time_options import TimeSpan

_CHANNEL_DOWN: Final = "CHANNEL_DOWN"
_WAITS: Final = """
SELECT
  outage, unix_micros(outage_start) AS started, cause, cause_qmgr, cause_object, at_qmgr, xmitq,
  channel, dest_qmgr, status, result IN ('sent', 'moved') AND NOT fails AS is_late,
  sum(messages) AS messages,
  min(unix_micros(first_put)) AS first_put,
  max(unix_micros(last_put)) AS last_put,
  max(unix_micros(left_at) - unix_micros(first_at)) AS longest,
  CASE WHEN count(recovered_at) = count(*) THEN max(unix_micros(recovered_at)) END AS ended
FROM waits
GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11
"""


class Outage(NamedTuple):
    """An outage, with the sums of its rows of the view `waits`.

    Attributes:
        subject: its episode without the time, such as `unreachable:LON2`.
        clause: what was out, and when.
    """

    subject: str
    episode: str
    clause: str
    waits: Sequence[Row]

    @property
    def is_of_channel(self) -> bool:
        """Whether a channel's status is all that is known of its cause."""
        return all(wait["cause"] == _CHANNEL_DOWN for wait in self.waits)

    def explains(self, ending: Ending) -> bool:
        """Return whether some messages still wait for it, or found its transmission queue full."""
        return any(
            ending.stored_cause == StoredCause(*(wait[name] for name in StoredCause._fields))
            or (ending.owner, ending.object) == (wait["at_qmgr"], wait["xmitq"])
            for wait in self.waits
            if not wait["is_late"]
        )


def read_outages(inquiry: Inquiry) -> list[Outage]:
    """Return the outages that an inquiry's puts waited for, the latest first."""
    if not inquiry.counts.has_held:
        return []
    with open_views(inquiry.lake, [_WAITS]) as views:
        rows = to_arrow(views.query(_WAITS)).to_pylist()
    groups = group_by(sorted(rows, key=str), lambda row: (row["started"], row["outage"]))
    outages = []
    for (started, name), waits in sorted(groups.items(), reverse=True):
        first = waits[0]
        is_retrying = first["status"] == "RETRYING" and first["dest_qmgr"]
        if is_retrying or first["cause"] == _CHANNEL_DOWN:
            host = first["dest_qmgr"] if is_retrying else ""
            subject, state = channel_cause(first["channel"], first["at_qmgr"], host)
        else:
            subject = f"blocked:{first['cause_object']}@{first['cause_qmgr']}"
            state = f"{name} held messages up"
        ends = [wait["ended"] for wait in waits]
        since = from_epoch_micros(started)
        until = None if None in ends else from_epoch_micros(max(ends))
        clause = f"{state} {times_text(since, until, inquiry.context.zone)}"
        outages.append(Outage(subject, dated_episode(subject, since), clause, waits))
    return outages


def late_findings(outages: Sequence[Outage]) -> Iterator[PeriodFinding]:
    """Yield a finding for each outage after which some messages went on."""
    for outage in outages:
        late = [wait for wait in outage.waits if wait["is_late"]]
        if not late:
            continue
        messages = float(sum(wait["messages"] for wait in late))
        longest = max(wait["longest"] or 0 for wait in late) / SECOND
        span = TimeSpan.including(
            from_epoch_micros(min(wait["first_put"] for wait in late)),
            from_epoch_micros(max(wait["last_put"] for wait in late)),
        )
        hosts = {wait["dest_qmgr"] or "" for wait in late}
        yield PeriodFinding(
            key=f"late:{outage.subject}",
            kind=FindingKind.LATE,
            severity=FindingSeverity.WARN,
            text=late_text(messages, longest, outage.clause),
            since=span.since,
            until=span.until,
            subject=late[0]["cause"] or "",
            host=hosts.pop() if len(hosts) == 1 else "",
            actual=messages,
            unit=MESSAGES,
            longest_delay_seconds=longest,
            cause=outage.clause,
            episode=outage.episode,
        )
