"""The results of `clwl conform`."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from clwl_spark.rows import Row


@dataclass(frozen=True, slots=True)
class Disagreement:
    """A queue manager's first message that did not go where predicted, and the likely cause.

    Attributes:
        put_time: ISO 8601; None if unknown.
        predicted: the reason, dest_qmgr, channel and xmitq of its outcome.
        seen: the same fields of MQ's record; None where the record omits one.
        cause: the hypothesis that best explains the queue manager's messages; `why` is its text.
        fits: the messages that match that hypothesis, out of `of` compared ones.
        changes: the number of differences from the snapshot that it assumes.
        hypotheses: the best ones that were tried, in order.
        settle: how to confirm the cause.
        statuses: the statuses of the candidates' channels.
        status_events: changes of those statuses near the put.
        history: each channel's sequence number and factor before the message.
        candidates: the attributes and the verdict of each candidate.
        start: the initial counters that the hypothesis assumes.
        suspects: the dest_qmgr and channel that were tested, if there were too many to test all.
    """

    qmgr: str
    put_seq: int
    put_time: str | None
    object_name: str | None
    predicted: Row
    seen: Row
    cause: str
    why: str
    fits: int = 0
    of: int = 0
    changes: int = 0
    hypotheses: Sequence[Row] = ()
    settle: str = ""
    statuses: Sequence[Row] = ()
    status_events: Sequence[Row] = ()
    history: Sequence[Row] = ()
    candidates: Sequence[Row] = ()
    start: Sequence[Row] = ()
    suspects: Sequence[Row] | None = None

    def to_json(self) -> Row:
        """Return a mispredicted message and its likely cause, for `clwl conform --json`."""
        return {name: getattr(self, name) for name in self.__slots__}


@dataclass(frozen=True, slots=True)
class Conformity:
    """How far the predicted destinations agree with MQ's records.

    Attributes:
        seen: the number of records, of which `compared` could be compared and `agree` match.
        by_channel: the predicted, seen and agreeing messages, by queue manager and channel.
        not_compared: the number of skipped records, by reason.
        counts: MQ's channel counts, next to the predicted ones.
    """

    seen: int
    compared: int
    agree: int
    by_object: Sequence[Row]
    by_queue_manager: Sequence[Row]
    by_channel: Sequence[Row]
    not_compared: Sequence[Row]
    first_disagreements: Sequence[Disagreement] = field(default_factory=list)
    counts: Sequence[Row] = ()

    @property
    def start(self) -> list[Row]:
        """The channels' inferred initial balancing counters, where they explain mispredictions."""
        return [
            {"qmgr": x.qmgr, "counters": list(x.start), "fits": x.fits, "of": x.of}
            for x in self.first_disagreements
            if x.start
        ]

    def to_json(self) -> Row:
        """Return the document of `clwl conform --json`."""
        names = (
            "seen", "compared", "agree", "by_object", "by_queue_manager", "by_channel",
            "not_compared",
        )  # fmt: skip
        return {
            **{name: getattr(self, name) for name in names},
            "first_disagreements": [x.to_json() for x in self.first_disagreements],
            "counts": list(self.counts),
            "start": self.start,
        }
