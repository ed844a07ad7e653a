"""One finding about a period, as the table `findings` stores it."""

from dataclasses import dataclass, fields, replace
from datetime import datetime
from typing import Final, NamedTuple

from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row
from clwl_spark.tables.findings import FindingKind, FindingSeverity
from clwl_spark.tables.timestamps import optional_timestamp
from clwl_spark.time_options import TimeSpan

MESSAGES: Final = "messages"
MESSAGES_PER_HOUR: Final = "messages per hour"
PERCENT: Final = "percent"
"""The units of a finding's figures. A percentage is from 0 to 100."""

_VERDICTS: Final = {FindingSeverity.HARM: Verdict.HARM, FindingSeverity.UNKNOWN: Verdict.UNKNOWN}
_FIGURES: Final = ("actual", "lower_limit", "upper_limit")
_CHANGE_COLUMNS: Final = ("changed_qmgr", "changed_object", "old_value", "new_value")


class ChangedObject(NamedTuple):
    """An object such as CHANNEL(TO.DR1), with the old and new value of an attribute in MQSC."""

    qmgr: str
    object: str
    old: str
    new: str

    @property
    def text(self) -> str:
        return f"{self.object} on {self.qmgr}: {self.old} -> {self.new}"


@dataclass(frozen=True, slots=True)
class PeriodFinding:
    """Something that a person should know about the puts of some time.

    Attributes:
        key: identifies it from job to job, and can be read and typed.
        text: the whole finding as a sentence with a full stop, including its cause.
        since, until: its start and exclusive end; None = no limit.
        feed: whose puts it concerns; blank = those without a feed; None = all.
        subject: the kind of cause, the assertion, the gate, or the kind of doubt.
        cause: a clause that can follow "because"; blank = not known.
        episode: what identifies the cause, as `causes` names it; blank = it stands alone.
    """

    key: str
    kind: FindingKind
    severity: FindingSeverity
    text: str
    since: datetime | None = None
    until: datetime | None = None
    feed: str | None = None
    subject: str = ""
    host: str = ""
    queue: str = ""
    actual: float | None = None
    lower_limit: float | None = None
    upper_limit: float | None = None
    unit: str = ""
    longest_delay_seconds: float | None = None
    cause: str = ""
    change: ChangedObject | None = None
    episode: str = ""
    fix: str = ""
    is_accepted: bool = False

    @property
    def verdict(self) -> Verdict:
        """The best verdict that a period with this finding can have."""
        return Verdict.OK if self.is_accepted else _VERDICTS.get(self.severity, Verdict.OK)

    @property
    def span(self) -> TimeSpan:
        return TimeSpan(self.since, self.until)

    def during(self, span: TimeSpan) -> "PeriodFinding":
        """Return the same finding about other times."""
        return replace(self, since=span.since, until=span.until)

    def concerns(self, feed: str | None) -> bool:
        """Return whether it counts in the verdict of a feed; None = of any."""
        return feed is None or self.feed in (None, feed)

    @classmethod
    def from_row(cls, row: Row) -> "PeriodFinding":
        """Read a row of `findings`."""
        values = {name: row[name] for name in _PLAIN_COLUMNS}
        values["kind"] = FindingKind(row["kind"])
        values["severity"] = FindingSeverity(row["severity"])
        values["episode"] = "" if row["episode"] == row["key"] else row["episode"]
        if row["changed_object"] is not None:
            values["change"] = ChangedObject(*(row[name] for name in _CHANGE_COLUMNS))
        return cls(**values)

    def to_row(self) -> Row:
        """Return the columns of `findings`, except for the date."""
        row = {name: getattr(self, name) for name in _PLAIN_COLUMNS}
        row |= zip(_CHANGE_COLUMNS, self.change or (None, None, None, None), strict=True)
        row |= {name: float(row[name]) for name in _FIGURES if row[name] is not None}
        row["episode"] = self.episode or self.key
        return row | {"kind": self.kind.value, "severity": self.severity.value}

    def to_json(self) -> Row:
        """Return `to_row`, with its times in ISO 8601."""
        times = {"since": optional_timestamp(self.since), "until": optional_timestamp(self.until)}
        return {**self.to_row(), **times}


_PLAIN_COLUMNS: Final = tuple(each.name for each in fields(PeriodFinding) if each.name != "change")
