"""Find and describe the hypothesis that best explains a disagreement."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from math import lgamma, log, log2
from typing import Any, Final

import numpy as np
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import functions as F

from clwl_spark.analyses.conform.evidence import SEEN
from clwl_spark.analyses.conform.hypotheses import (
    MismatchCause,
    Start,
    Supposition,
    Trial,
    TrialResult,
)
from clwl_spark.analyses.conform.model import Conformity, Disagreement, Document
from clwl_spark.analyses.conform.observed_sender import (
    ObservedSender,
    OtherWeight,
    alterations,
    least_start,
)
from clwl_spark.analyses.explain.wording import reasons_why, verdict_text
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.replay import DIFFERS
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP, MAX_WEIGHT, Via, reason_text
from clwl_spark.paths.put_plans import candidate_order
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import moment_at, moment_text

# MERGED causes:
# Which hypothesis explains best what was seen of a queue manager.
#
# Each is tried by repeating the queue manager's choices under it. What it costs is the length, in
# bits, of saying it, and of what it leaves unexplained: which messages went elsewhere, and where.
# The shortest wins. So a hypothesis that can be bent to fit anything, as that others put messages
# in
# between, is no better than the number of such messages that it needs, and one that says more than
# another has to explain more.


_SIFTED: Final = 2_000
"""Messages by which the best weights are found."""
_TRIED: Final = 3
"""Weights that are held against all messages."""
_MOST_EXTRA: Final = 64
_MOST_LEFT: Final = 10
"""Of so many disagreements, puts that nobody recorded may leave one: they can be put anywhere, so
what they do not explain has another cause."""
_BITS_OF_AN_ERROR: Final = 8.0
"""What each message that went elsewhere costs beyond saying which: MQ does not err."""
_BITS: Final = {
    MismatchCause.STATUS_KNOWN_LATE: 0.0,
    MismatchCause.HISTORY_BEFORE_TRACE: 1.0,
    MismatchCause.ADMINISTRATION: 1.0,
    MismatchCause.PARTIAL_VIEW: 0.0,
    MismatchCause.EXIT: 1.0,
    MismatchCause.WEIGHT: 3.0,
    MismatchCause.OTHER_PUTTERS: 3.0,
    MismatchCause.VERSION: 5.0,
    MismatchCause.UNKNOWN: 5.0,
}
"""What each is thought of before anything is known, as -log2 of how likely it is, about."""


@dataclass(frozen=True, slots=True)
class Hypothesis:
    """One that was tried.

    Attributes:
        cause: what it would be.
        claim: in words; '' = none.
        of: (dest_qmgr, channel) that it is about; None = no single one.
        fits: messages that went where it says.
        seen: messages that were compared.
        changes: how many things it takes to be otherwise.
        bits: what it costs to say, and what it leaves unexplained.
        span: (from, up to) put_seq where it holds; None = all of the time.
        trial: how it was tried.
        also: what would fit as well.
    """

    cause: MismatchCause
    claim: str
    of: tuple[str, str] | None
    fits: int
    seen: int
    changes: int
    bits: float
    span: tuple[int, int] | None
    trial: Trial
    also: list[str] = field(default_factory=list)


class Trials:
    """All hypotheses on one queue manager."""

    def __init__(self, sender: ObservedSender) -> None:
        """Hold it against the plans as they are first."""
        self._sender = sender
        self._asis = sender.held(Trial())
        self._channels = max(len(sender.channels), 2)

    @property
    def asis(self) -> TrialResult:
        """What the plans as they are come to."""
        return self._asis

    def ranked(self) -> list[Hypothesis]:
        """All, the best first; that nothing is known comes before those that explain no more."""
        nothing = Supposition(MismatchCause.UNKNOWN, "", None, self._sender.variants[0].routes, 0)
        hypotheses = [
            self._hypothesis(nothing, Trial(), self._asis, 0.0),
            *self._of_plans(),
            *self._of_start(),
            *self._of_strays(),
            *self._of_others(),
        ]
        least = min(x.bits for x in hypotheses)
        if least > _BITS[MismatchCause.WEIGHT] + self._bits_of_weight() + log2(
            self._asis.compared + 1
        ):
            hypotheses += self._of_weights()
        asis, *others = hypotheses
        idle = [x for x in others if x.fits <= asis.fits]
        better = [x for x in others if x.fits > asis.fits]
        return [*sorted([asis, *better], key=_by_bits), *sorted(idle, key=_by_bits)]

    def _bits_of_weight(self) -> float:
        return log2(self._channels) + log2(len(_weights()))

    def _of_plans(self) -> Iterator[Hypothesis]:
        """Those that leave other routes: all of the time, from a moment on, or between two."""
        for at, one in enumerate(self._sender.variants[1:], 1):
            own = log2(self._channels) + 1
            cost = own * one.changes if one.of or one.changes > 1 else 1.0
            whole = self._sender.held(Trial(at))
            yield self._hypothesis(one, Trial(at), whole, cost)
            if one.cause != MismatchCause.STATUS_KNOWN_LATE or not whole.wrong:
                continue
            for span in _spans(self._asis.verdict, whole.verdict):
                ends = (span[0] > 0) + (span[1] < len(whole.verdict))
                trial = Trial(at, span)
                verdicts = self._sender.held(trial)
                yield self._hypothesis(
                    one, trial, verdicts, cost + ends * log2(len(whole.verdict) + 1)
                )

    def _of_start(self) -> Iterator[Hypothesis]:
        """That the history before the first message was not the one that is known."""
        start = None if self._sender.begin else least_start(self._sender)
        if start is None:
            return
        numbers = int(np.count_nonzero(start.number))
        factors = int(np.count_nonzero(start.factor))
        cost = numbers * log2(self._channels) + factors * log2(LARGEST_STEP)
        claim = "channels had already been used before the first known message"
        if self._sender.evidence.memory.balance:
            claim = "the history before the first message differed from the imported one"
        one = Supposition(
            MismatchCause.HISTORY_BEFORE_TRACE,
            claim,
            None,
            self._sender.variants[0].routes,
            start.counters,
        )
        trial = Trial(start=start)
        yield self._hypothesis(one, trial, self._sender.held(trial), cost)

    def _of_strays(self) -> Iterator[Hypothesis]:
        """That records of no known message are choices of the same history."""
        strays = self._sender.evidence.strays
        is_system = strays[c.OBJECT_NAME].fillna("").str.startswith("SYSTEM.").to_numpy(dtype=bool)
        for which, cause, whose in (
            (is_system, MismatchCause.ADMINISTRATION, "to SYSTEM objects"),
            (~is_system, MismatchCause.OTHER_PUTTERS, "by other applications"),
        ):
            rows = strays[which].sort_values(c.PUT_TIME, kind="stable")
            if not len(rows):
                continue
            records = zip(*(rows[x] for x in (*SEEN, c.PUT_TIME)), strict=True)
            pattern_of = self._sender.pattern_of
            patterns = np.array([pattern_of(x, at) for *x, at in records], np.int32)
            trial = Trial(strays=(patterns, rows[c.PUT_TIME].to_numpy(dtype=np.int64)))
            claim = (
                f"{len(rows):,} recorded puts {whose} are missing from the messages table but took "
                "part in workload balancing"
            )
            one = Supposition(cause, claim, None, self._sender.variants[0].routes)
            yield self._hypothesis(one, trial, self._sender.held(trial), 0.0)

    def _of_others(self) -> Iterator[Hypothesis]:
        """That others put messages in between."""
        trial = Trial(most=_MOST_EXTRA)
        verdicts = self._sender.held(trial)
        if verdicts.extra.any() and verdicts.wrong * _MOST_LEFT <= self._asis.wrong:
            extra = int(verdicts.extra.sum())
            claim = f"at least {extra:,} unrecorded puts took part in workload balancing"
            one = Supposition(
                MismatchCause.OTHER_PUTTERS, claim, None, self._sender.variants[0].routes, extra
            )
            yield self._hypothesis(one, trial, verdicts, _bits_of_extra(verdicts))

    def _of_weights(self) -> Iterator[Hypothesis]:
        """That a channel has another CLWLWGHT: all of the time, from a message on, or up to one."""
        others = self._other_weights()
        sifted = sorted(others, key=_by_wrong)
        for other in sifted[:_TRIED]:
            trial = Trial(weight=(other.channel, other.weight))
            cost = self._bits_of_weight() + (1 if other.weight != DEFAULT_WEIGHT else 0)
            yield self._weighted(other, trial, cost)
        for other, trial in alterations(self._sender, self._asis.verdict, others):
            ends = log2(len(self._asis.verdict) + 1)
            yield self._weighted(other, trial, self._bits_of_weight() + ends)

    def _weighted(self, other: OtherWeight, trial: Trial, cost: float) -> Hypothesis:
        """That a channel has another CLWLWGHT, all of the time or from or up to a message."""
        to, name = self._sender.channels[other.channel]
        claim = f"CLWLWGHT of {name} to {to} is {other.weight}, not {other.known}"
        if trial.span is not None:
            claim = (
                f"CLWLWGHT of {name} to {to} was altered: it is {other.weight}, not {other.known},"
            )
        one = Supposition(MismatchCause.WEIGHT, claim, (to, name), self._sender.variants[0].routes)
        return self._hypothesis(one, trial, self._sender.held(trial), cost)

    def _other_weights(self) -> list[OtherWeight]:
        """Every other weight of every suspect channel that is chosen among several."""
        sender, choices = self._sender, self._sender.choices
        several = np.diff(choices.route_start) > 1
        used = {
            int(x)
            for at in np.flatnonzero(several)
            for x in choices.channel[choices.route_start[at] : choices.route_start[at + 1]]
        }
        others = []
        for channel in sorted(x for x in used if sender.evidence.is_suspect(sender.channels[x])):
            known = int(choices.weight[np.flatnonzero(choices.channel == channel)[0]])
            for weight in _weights():
                if LARGEST_STEP // weight != LARGEST_STEP // known:
                    verdicts = sender.held(Trial(weight=(channel, weight)), _SIFTED)
                    others.append(OtherWeight(channel, weight, known, verdicts.verdict))
        return others

    def _hypothesis(
        self, one: Supposition, trial: Trial, verdicts: TrialResult, cost: float
    ) -> Hypothesis:
        size = verdicts.compared
        each = log2(self._channels) + _BITS_OF_AN_ERROR
        left = _log2_ways(size, verdicts.wrong) + verdicts.wrong * each
        span = None
        if trial.span is not None:
            seq, first = self._sender.evidence.puts[c.PUT_SEQ], self._sender.begin
            span = (int(seq[first + trial.span[0]]), int(seq[first + trial.span[1] - 1]))
        return Hypothesis(
            cause=one.cause,
            claim=one.claim,
            of=one.of,
            fits=size - verdicts.wrong,
            seen=size,
            changes=one.changes,
            bits=_BITS[one.cause] + cost + left,
            span=span,
            trial=trial,
            also=one.also,
        )


def _by_bits(x: Hypothesis) -> float:
    return x.bits


def _by_wrong(x: OtherWeight) -> tuple[int, int, int, int]:
    wrong = int(np.count_nonzero(x.verdict == DIFFERS))
    return wrong, abs(x.weight - DEFAULT_WEIGHT), x.channel, x.weight


def _weights() -> list[int]:
    """One weight for each step that there is: the one nearest to 50, MQ's default."""
    nearest = sorted(range(1, MAX_WEIGHT + 1), key=lambda x: -abs(x - DEFAULT_WEIGHT))
    return list({LARGEST_STEP // x: x for x in nearest}.values())


def _log2_ways(total: int, some: int) -> float:
    """Bits that say which some of so many it is, and how many."""
    some = min(some, total)
    return log2(total + 1) + (
        lgamma(total + 1) - lgamma(some + 1) - lgamma(total - some + 1)
    ) / log(2)


def _bits_of_extra(verdicts: TrialResult) -> float:
    """Where choices came in between: each one's place, or the places and how many at each."""
    extra = verdicts.extra[verdicts.extra > 0]
    one_by_one = _log2_ways(verdicts.compared + int(extra.sum()), int(extra.sum()))
    sizes = float(np.sum(2 * np.log2(extra) + 1))
    return min(one_by_one, _log2_ways(verdicts.compared, len(extra)) + sizes)


def _spans(before: NDArray[np.int32], after: NDArray[np.int32]) -> list[tuple[int, int]]:
    """Messages where a supposition gains most: from one on, up to one, and between two."""
    gain = np.concatenate([[0], np.cumsum((before == 2).astype(int) - (after == 2).astype(int))])  # noqa: PLR2004
    size = len(before)
    lowest = np.minimum.accumulate(gain)
    end = int((gain - lowest).argmax())
    begin = int(gain[: end + 1].argmin())
    onward, upward = int(gain.argmin()), int(gain.argmax())
    spans = {(begin, end), (onward, size), (0, upward)}
    return [x for x in sorted(spans) if x[0] < x[1] and x != (0, size)]


# MERGED wording:
# Causes in an administrator's words, and what would settle them. Pure Python, no Spark.


_NOTHING: Final = "none of the tested hypotheses fits better than the original prediction"


def words(x: Hypothesis) -> str:
    """A hypothesis and how far it goes, in one sentence."""
    claim = x.claim or _NOTHING
    if x.span is not None:
        claim = f"{claim} from put_seq {x.span[0]} to {x.span[1]}"
    return f"{claim}: {x.fits:,} of {x.seen:,} messages match"


def settles(x: Hypothesis, qmgr: str) -> str:
    """What would settle whether it is so."""
    host, channel = x.of or ("*", "*")
    if x.claim.endswith(" suspended"):
        return (
            f"on {qmgr}: check {commands.display('CLUSQMGR', host, 'SUSPEND')} output from that "
            "time, and ingest it as a snapshot for that time"
        )
    advice = {
        MismatchCause.STATUS_KNOWN_LATE: (
            f"load the channel events of {qmgr} or {commands.display('CHSTATUS', channel or '*')} "
            "output from that time, and ingest a snapshot for that time"
        ),
        MismatchCause.HISTORY_BEFORE_TRACE: (
            f"trace {qmgr} from startup, or import its routing state (clwl state import)"
        ),
        MismatchCause.ADMINISTRATION: (
            f"also load the puts to SYSTEM objects on {qmgr} as messages: they affect its workload "
            "balancing"
        ),
        MismatchCause.OTHER_PUTTERS: (
            f"trace all applications and channels on {qmgr}: unrecorded puts also affect its "
            "workload balancing"
        ),
        MismatchCause.WEIGHT: (
            f"on {qmgr}: run {commands.display('CLUSQMGR', '*', 'ALL', CHANNEL=channel)} and "
            "DISPLAY QCLUSTER for the queue, then ingest the output"
        ),
        MismatchCause.PARTIAL_VIEW: (
            f"on {qmgr}: run DISPLAY QCLUSTER(*) ALL and DISPLAY CLUSQMGR(*) ALL, then ingest the "
            f"output with --observer {qmgr}"
        ),
        MismatchCause.EXIT: (
            f"on {qmgr}: run DISPLAY QMGR CLWLEXIT CLWLDATA, then route with the same exit, or "
            "without one if it is blank"
        ),
        MismatchCause.VERSION: (
            f"on {qmgr}: run DISPLAY QMGR VERSION CMDLEVEL, then route with the matching "
            "--algorithm"
        ),
        MismatchCause.UNKNOWN: (
            f"trace all activity on {qmgr} from startup, including channel events"
        ),
    }
    return advice[x.cause]


def lacking(disagreement: Disagreement) -> str:
    """What would settle why a put was foretold to fail that did not; blank = it was not."""
    if not disagreement.predicted[c.REASON] or disagreement.seen[c.REASON]:
        return ""
    display = commands.display("QCLUSTER", disagreement.object_name or "*", "ALL")
    return (
        f"ingest the definitions of {disagreement.qmgr} and its output of {display} "
        "and DISPLAY CLUSQMGR(*) ALL. In the snapshot "
        f"used, this put fails with {reason_text(int(disagreement.predicted[c.REASON]))}"
    )


def narrowed(disagreement: Disagreement) -> str:
    """That some channels were not looked into; blank = all were."""
    if disagreement.suspects is None:
        return ""
    own = len(disagreement.statuses)
    tried = {(x[c.DEST_QMGR], x[c.CHANNEL]) for x in disagreement.suspects}
    left = sum((x[c.DEST_QMGR], x[c.CHANNEL]) not in tried for x in disagreement.statuses)
    but = (
        f". {left:,} of these {own:,} were skipped, and the cause may be among them" if left else ""
    )
    return (
        f"{disagreement.qmgr} has too many channels to test them all. Other statuses, attributes "
        f"and weights were tested only for channels that this message could have used{but}"
    )


def summary(conformity: Conformity) -> str:
    """What it comes to, in one sentence."""
    if not conformity.seen:
        return f"no records of individual messages; {len(conformity.counts):,} channel counts"
    return (
        f"{conformity.agree:,} of {conformity.compared:,} messages went where predicted"
        f"{_share(conformity)}; {conformity.seen:,} records read"
    )


def _share(conformity: Conformity) -> str:
    """The share that agrees; nearly all is not all, and little is not nothing."""
    if not conformity.compared:
        return ""
    percent = f"{conformity.agree / conformity.compared:.2%}"
    if percent == "100.00%" and conformity.agree < conformity.compared:
        percent = ">99.99%"
    return f" ({'<0.01%' if percent == '0.00%' and conformity.agree else percent})"


def end(outcome: Mapping[str, Any]) -> str:
    """Where a message went, as far as it is told."""
    if outcome[c.REASON]:
        return reason_text(int(outcome[c.REASON]))
    to = [f"to {outcome[c.DEST_QMGR]}"] if outcome[c.DEST_QMGR] else []
    by = [f"via {outcome[c.CHANNEL]}"] if outcome[c.CHANNEL] else []
    on = [f"on {outcome[c.XMITQ]}"] if outcome[c.XMITQ] and not by else []
    return " ".join([*to, *by, *on]) or "destination not recorded"


# MERGED bearing:
# All that bears on a first disagreement: hypotheses, statuses, history, what each rule saw.


_NEAR: Final = timedelta(hours=1)
_TOLD: Final = 5
"""Hypotheses that are told."""
_OF_CANDIDATE: Final = (
    c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.INSTANCE_CLUSTER, c.CHANNEL_CLUSTER, c.IS_LOCAL,
    c.STATUS, c.STATUS_TIER, c.CHANNEL_RANK, c.QUEUE_RANK, c.NETPRTY, c.CHANNEL_PRTY, c.QUEUE_PRTY,
    c.CLWLWGHT, c.ELIMINATED_BY,
)  # fmt: skip


def with_events(lake: TableSource, disagreements: Sequence[Disagreement]) -> list[Disagreement]:
    """Disagreements with the lake's status events that are near them."""
    events = _events(lake, disagreements)
    return [replace(x, status_events=events.get(x.qmgr, ())) for x in disagreements]


def explained(
    disagreement: Disagreement, sender: ObservedSender, tried: Sequence[Hypothesis]
) -> Disagreement:
    """A disagreement with what explains it; the best hypothesis is the first of those tried."""
    best = tried[0]
    is_lost = best.cause == MismatchCause.UNKNOWN
    message = int(sender.evidence.puts[c.PUT_SEQ].searchsorted(disagreement.put_seq))
    rows = _candidates(sender, message)
    return replace(
        disagreement,
        cause=best.cause.value,
        why=words(best),
        fits=best.fits,
        of=best.seen,
        changes=best.changes,
        hypotheses=[_hypothesis(x) for x in tried[:_TOLD]],
        settle=(lacking(disagreement) if is_lost else "") or settles(best, disagreement.qmgr),
        statuses=_statuses(rows),
        history=_history(sender, message, best),
        candidates=_judged(rows, sender),
        start=_start(sender, best.trial.start)
        if best.cause == MismatchCause.HISTORY_BEFORE_TRACE
        else (),
        suspects=_suspects(sender),
    )


def _suspects(sender: ObservedSender) -> list[Document] | None:
    keys = sender.evidence.suspects
    return None if keys is None else [{c.DEST_QMGR: x, c.CHANNEL: y} for x, y in sorted(keys)]


def _hypothesis(x: Hypothesis) -> Document:
    return {
        "cause": x.cause.value,
        "told": words(x),
        "fits": x.fits,
        "of": x.seen,
        "changes": x.changes,
        "bits": round(x.bits, 1),
        "from_put_seq": x.span[0] if x.span else None,
        "to_put_seq": x.span[1] if x.span else None,
        "also": list(x.also),
    }


def _candidates(sender: ObservedSender, message: int) -> list[dict[str, Any]]:
    """The candidates of a message's plan, in route order."""
    rows = sender.evidence.candidates
    plan = int(sender.evidence.puts[c.PLAN_ID][message])
    return sorted(rows.filter(pc.equal(rows[c.PLAN_ID], plan)).to_pylist(), key=candidate_order)


def _judged(rows: Sequence[dict[str, Any]], sender: ObservedSender) -> list[Document]:
    """What each rule saw, and why it eliminated what it did."""
    x = sender.evidence
    whys = reasons_why(rows, x.qmgr, Via.LOCAL.value, x.semantics.algorithm)
    return [
        {**{name: row[name] for name in _OF_CANDIDATE}, "why": verdict_text(row, why)}
        for row, why in zip(rows, whys, strict=True)
    ]


def _statuses(rows: Sequence[Mapping[str, Any]]) -> list[Document]:
    """Grain: one row per channel of the candidates."""
    by_channel = {(x[c.DEST_QMGR], x[c.CHANNEL]): x for x in rows if not x[c.IS_LOCAL]}
    names = (c.DEST_QMGR, c.CHANNEL, c.STATUS, c.STATUS_TIER)
    return [{name: by_channel[key][name] for name in names} for key in sorted(by_channel)]


def _history(sender: ObservedSender, message: int, best: Hypothesis) -> list[Document]:
    """What is remembered before the message, by what was seen until then."""
    balance = sender.balance_before(message, replace(best.trial, most=0, strays=None))
    return _counters(sender, balance.tolist())


def _start(sender: ObservedSender, start: Start | None) -> list[Document]:
    if start is None:
        return []
    both = zip(start.number.tolist(), start.factor.tolist(), strict=True)
    return _counters(sender, list(both))


def _counters(sender: ObservedSender, values: Sequence[Sequence[int]]) -> list[Document]:
    """Grain: one row per channel that has counters."""
    return [
        {
            c.DEST_QMGR: to,
            c.CHANNEL: channel,
            c.DEST_SEQ_NUMBER: number,
            c.DEST_SEQ_FACTOR: factor,
        }
        for (to, channel), (number, factor) in zip(sender.channels, values, strict=True)
        if number or factor
    ]


def _events(lake: TableSource, disagreements: Sequence[Disagreement]) -> dict[str, list[Document]]:
    """By queue manager, changes of the statuses of its candidates' channels near the put."""
    channels = {(x.qmgr, y[c.CHANNEL]) for x in disagreements for y in x.statuses}
    if not channels or not lake.exists(STATUS_EVENTS.name):
        return {}
    keys = frame_from_rows(lake.spark, sorted(channels), f"{c.QMGR} string, {c.CHANNEL} string")
    rows = lake.read(STATUS_EVENTS.name).join(F.broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
    put = {x.qmgr: x.put_time for x in disagreements}
    by_qmgr: dict[str, list[Document]] = {}
    micros_of = F.unix_micros(AT).alias("micros")
    names = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.REASON, c.SOURCE)
    for row in rows.select(micros_of, *names).orderBy("micros", *names).collect():
        at = moment_text(moment_at(row["micros"]))
        if _is_near(at, put[row[c.QMGR]]):
            event = {AT: at, **{x: row[x] for x in names[1:]}}
            by_qmgr.setdefault(row[c.QMGR], []).append(event)
    return by_qmgr


def _is_near(at: str, put: str | None) -> bool:
    if put is None:
        return True
    return abs(datetime.fromisoformat(at) - datetime.fromisoformat(put)) <= _NEAR
