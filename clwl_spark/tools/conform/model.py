"""The results of `clwl conform`."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field

from clwl_spark.checks.splits import ShareVerdict
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import Row, json_list, sum_by


@dataclass(frozen=True, slots=True)
class Difference:
    """Something in MQ's records that neither the balancing history nor unseen messages explain.

    Attributes:
        kind: eliminated route, unknown route, other result, moved handle or share.
        messages: the records concerned; for a share, those that differ from the simulation.
        possible_causes: those that the records do not rule out.
        settle: how to find the cause.
        put_seq: the first of the messages; None for a share.
    """

    kind: str
    qmgr: str
    object_name: str
    messages: int
    text: str
    possible_causes: Sequence[str]
    settle: str
    put_seq: int | None = None

    @property
    def cause(self) -> str:
        """The only possible cause, or else UNKNOWN."""
        return self.possible_causes[0] if len(self.possible_causes) == 1 else "UNKNOWN"

    def to_json(self) -> Row:
        """Return an item of `differences` in `clwl conform --json`."""
        return asdict(self) | {"possible_causes": [*self.possible_causes], "cause": self.cause}


@dataclass(frozen=True, slots=True)
class Disagreement:
    """A queue manager's first message that did not go where predicted, and the likely cause.

    Unlike a `Difference`, it can be just another turn on a valid route.

    Attributes:
        put_time: ISO 8601; None if unknown.
        predicted: the reason, dest_qmgr, channel and xmitq of its outcome.
        seen: the same fields of MQ's record; None where the record omits one.
        cause: that of the queue manager's largest `Difference`, and `why` is its text. Without
            one, it is HISTORY_BEFORE_TRACE or UNKNOWN.
        fits: the messages that fit the snapshot, out of `of` compared ones.
        settle: how to confirm the cause.
        statuses: the statuses of the candidates' channels.
        status_events: changes of those statuses near the put.
        candidates: the attributes and the verdict of each candidate.
        history: each channel's sequence number and factor before the message.
        start: the counters before the first record, if the cause is HISTORY_BEFORE_TRACE.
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
    settle: str = ""
    statuses: Sequence[Row] = ()
    status_events: Sequence[Row] = ()
    history: Sequence[Row] = ()
    candidates: Sequence[Row] = ()
    start: Sequence[Row] = ()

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
        differences: what the records prove, the largest first.
        shares: the three splits of each put that has several hosts, with a verdict.
        suspect: by queue manager, the messages that differ from the simulation in a sample that is
            too small for a verdict, and does not fit a rotation.
        undecided: the other messages that differ from the simulation in shares without a verdict.
        may_hide_fault: the records of some put fit a fault as well as they fit the prediction.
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
    differences: Sequence[Difference] = ()
    shares: Sequence[Row] = ()
    suspect: Mapping[str, int] = field(default_factory=dict)
    undecided: int = 0
    may_hide_fault: bool = False

    @property
    def nonconforming(self) -> Counter[str]:
        """By queue manager, the messages that are suspect or part of a difference."""
        counts = Counter(self.suspect)
        for difference in self.differences:
            counts[difference.qmgr] += difference.messages
        return counts

    @property
    def conforming(self) -> int:
        """The number of compared messages that are neither suspect nor part of a difference."""
        return max(self.compared - self.nonconforming.total(), 0)

    def threshold_notes(self, least: float | None) -> list[str]:
        """Return a note if the required agreement, `least`, is reached but not proven.

        That is so if it is reached only by counting the undecided messages as conforming.
        """
        if not (least and self.compared):
            return []
        proven = self.conforming - self.undecided
        if not proven / self.compared < least <= self.conforming / self.compared:
            return []
        note = (
            f"An agreement of {least:g} is not proven: {self.undecided:,} of "
            f"{counted(self.compared, 'message')} took another valid route than predicted, and the "
            "records cannot confirm their shares. Compare a longer period"
        )
        return [note]

    @property
    def verdict(self) -> str:
        """Whether MQ did what was predicted.

        If nothing differs or may hide a fault, it is the verdict of the shares that together have
        the most choices.
        """
        if self.differences:
            return ShareVerdict.DIFFERS.value
        if self.may_hide_fault:
            return ShareVerdict.UNKNOWN.value
        # A share's "choices" is the number of balancing choices that MQ recorded for its put.
        choices: dict[str, int] = sum_by((each["verdict"], each["choices"]) for each in self.shares)
        otherwise = ShareVerdict.AGREES if self.compared else ShareVerdict.UNKNOWN
        return max(choices, key=choices.__getitem__, default=otherwise.value)

    @property
    def start(self) -> list[Row]:
        """The senders' counters before their first records, where those explain every choice."""
        return [
            {"qmgr": first.qmgr, "counters": [*first.start], "fits": first.fits, "of": first.of}
            for first in self.first_disagreements
            if first.start
        ]

    def to_json(self) -> Row:
        names = (
            "seen", "compared", "agree", "by_object", "by_queue_manager", "by_channel",
            "not_compared", "verdict", "conforming", "undecided",
        )  # fmt: skip
        return {
            **{name: getattr(self, name) for name in names},
            "first_disagreements": json_list(self.first_disagreements),
            "differences": json_list(self.differences),
            "shares": list(self.shares),
            "counts": list(self.counts),
            "start": self.start,
        }
