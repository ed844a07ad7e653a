"""Find and describe the hypothesis that best explains a disagreement.

Each hypothesis is tested by repeating the queue manager's choices under it. Its cost is the number
of bits needed to state it, and to list the messages that it does not explain. The cheapest wins.
A flexible hypothesis, such as unrecorded puts, therefore pays for each put that it assumes.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from math import lgamma, log, log2
from operator import attrgetter
from typing import Any, Final

import numpy as np
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import functions as F

from clwl_spark.analyses.conform.evidence import SEEN_COLUMNS
from clwl_spark.analyses.conform.hypotheses import (
    InitialCounters,
    MismatchCause,
    Supposition,
    Trial,
    TrialResult,
)
from clwl_spark.analyses.conform.model import Conformity, Disagreement
from clwl_spark.analyses.conform.observed_sender import (
    ObservedSender,
    OtherWeight,
    find_weight_changes,
    infer_initial_counters,
)
from clwl_spark.analyses.explain.wording import elimination_reasons, verdict_text
from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.replay import DIFFERS
from clwl_spark.mq.vocabulary import DEFAULT_WEIGHT, LARGEST_STEP, MAX_WEIGHT, reason_text
from clwl_spark.paths.put_plans import candidate_order
from clwl_spark.rows import Row
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.tables import STATUS_EVENTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros

_SCREENING_MESSAGES: Final = 2_000
"""The number of messages that are used to shortlist other weights."""
_SHORTLISTED_WEIGHTS: Final = 3
"""The number of weights that are tested against all messages."""
_MAX_EXTRA_CHOICES: Final = 64
_MIN_IMPROVEMENT: Final = 10
"""Unrecorded puts must reduce the mismatches by this factor. They can be assumed anywhere, so

whatever they do not explain has another cause.
"""
_MISMATCH_BITS: Final = 8.0
"""The extra cost of each unexplained message, because MQ itself makes no random errors."""
_PRIOR_BITS: Final = {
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
"""Roughly -log2 of each cause's prior probability."""


@dataclass(frozen=True, slots=True)
class Hypothesis:
    """A tested explanation of a disagreement, and its score.

    Attributes:
        of: the (dest_qmgr, channel) that it concerns; None if there is no single one.
        fits: the messages that match it, out of `seen` compared ones.
        changes: the number of differences from the snapshot that it assumes.
        bits: the cost of stating it and of the messages that it leaves unexplained.
        span: the first and last put_seq to which it applies; None for all messages.
        also: other claims that fit equally well.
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


class HypothesisSearch:
    """Tests and ranks all hypotheses about one queue manager."""

    def __init__(self, sender: ObservedSender) -> None:
        self._sender = sender
        self._baseline = sender.run_trial(Trial())
        self._channels = max(len(sender.channels), 2)

    def ranked(self) -> list[Hypothesis]:
        """Test explanations of why MQ's recorded routes differ from the prediction; best first.

        The best takes the fewest bits to state. The cause UNKNOWN ranks above any explanation that
        fits no more messages than the original prediction does.
        """
        nothing = Supposition(MismatchCause.UNKNOWN, "", None, self._sender.variants[0].routes, 0)
        hypotheses = [
            self._score(nothing, Trial(), self._baseline, 0.0),
            *self._route_hypotheses(),
            *self._initial_history_hypotheses(),
            *self._stray_record_hypotheses(),
            *self._unrecorded_put_hypotheses(),
        ]
        least = min(x.bits for x in hypotheses)
        if least > _PRIOR_BITS[MismatchCause.WEIGHT] + self._weight_bits() + log2(
            self._baseline.compared + 1
        ):
            hypotheses += self._weight_hypotheses()
        unchanged, *others = hypotheses
        idle = [x for x in others if x.fits <= unchanged.fits]
        better = [x for x in others if x.fits > unchanged.fits]
        by_bits = attrgetter("bits")
        return [*sorted([unchanged, *better], key=by_bits), *sorted(idle, key=by_bits)]

    def _weight_bits(self) -> float:
        """Return the complexity penalty, in bits, for blaming wrong predictions on a CLWLWGHT."""
        return log2(self._channels) + log2(len(_distinct_weights()))

    def _route_hypotheses(self) -> Iterator[Hypothesis]:
        """Score how well each assumed status or attribute change explains MQ's recorded routes.

        A channel status or suspension is also tested on ranges of the messages.
        """
        for at, one in enumerate(self._sender.variants[1:], 1):
            change_bits = log2(self._channels) + 1
            cost = change_bits * one.changes if one.of or one.changes > 1 else 1.0
            throughout = self._sender.run_trial(Trial(at))
            yield self._score(one, Trial(at), throughout, cost)
            if one.cause != MismatchCause.STATUS_KNOWN_LATE or not throughout.wrong:
                continue
            for span in _best_spans(self._baseline.verdict, throughout.verdict):
                ends = (span[0] > 0) + (span[1] < len(throughout.verdict))
                trial = Trial(at, span)
                verdicts = self._sender.run_trial(trial)
                yield self._score(
                    one, trial, verdicts, cost + ends * log2(len(throughout.verdict) + 1)
                )

    def _initial_history_hypotheses(self) -> Iterator[Hypothesis]:
        """Score whether other initial workload-balancing counters explain MQ's recorded routes."""
        start = None if self._sender.begin else infer_initial_counters(self._sender)
        if start is None:
            return
        numbers = int(np.count_nonzero(start.number))
        factors = int(np.count_nonzero(start.factor))
        cost = numbers * log2(self._channels) + factors * log2(LARGEST_STEP)
        claim = "channels had already been used before the first known message"
        if self._sender.evidence.routing_state.balance:
            claim = "the history before the first message differed from the imported one"
        one = Supposition(
            MismatchCause.HISTORY_BEFORE_TRACE,
            claim,
            None,
            self._sender.variants[0].routes,
            start.counters,
        )
        trial = Trial(start=start)
        yield self._score(one, trial, self._sender.run_trial(trial), cost)

    def _stray_record_hypotheses(self) -> Iterator[Hypothesis]:
        """Yield scored hypotheses that routes were mispredicted because the input lacked puts.

        These are puts that MQ traced but that are not in the `messages` table.
        """
        strays = self._sender.evidence.strays
        is_system = strays[c.OBJECT_NAME].fillna("").str.startswith("SYSTEM.").to_numpy(dtype=bool)
        for which, cause, whose in (
            (is_system, MismatchCause.ADMINISTRATION, "to SYSTEM objects"),
            (~is_system, MismatchCause.OTHER_PUTTERS, "by other applications"),
        ):
            rows = strays[which].sort_values(c.PUT_TIME, kind="stable")
            if not len(rows):
                continue
            records = zip(*(rows[x] for x in (*SEEN_COLUMNS, c.PUT_TIME)), strict=True)
            stray_pattern = self._sender.stray_pattern
            patterns = np.array([stray_pattern(x, at) for *x, at in records], np.int32)
            trial = Trial(strays=(patterns, rows[c.PUT_TIME].to_numpy(dtype=np.int64)))
            claim = (
                f"{len(rows):,} recorded puts {whose} are missing from the messages table but took "
                "part in workload balancing"
            )
            one = Supposition(cause, claim, None, self._sender.variants[0].routes)
            yield self._score(one, trial, self._sender.run_trial(trial), 0.0)

    def _unrecorded_put_hypotheses(self) -> Iterator[Hypothesis]:
        """Score whether untraced puts between the traced ones explain MQ's workload balancing."""
        trial = Trial(max_extra=_MAX_EXTRA_CHOICES)
        verdicts = self._sender.run_trial(trial)
        if verdicts.extra.any() and verdicts.wrong * _MIN_IMPROVEMENT <= self._baseline.wrong:
            extra = int(verdicts.extra.sum())
            claim = f"at least {extra:,} unrecorded puts took part in workload balancing"
            one = Supposition(
                MismatchCause.OTHER_PUTTERS, claim, None, self._sender.variants[0].routes, extra
            )
            yield self._score(one, trial, verdicts, _extra_choice_bits(verdicts))

    def _weight_hypotheses(self) -> Iterator[Hypothesis]:
        """Score whether another CLWLWGHT, always or for a time, explains MQ's recorded routes."""
        others = self._other_weights()
        sifted = sorted(others, key=_fewest_mismatches_first)
        for other in sifted[:_SHORTLISTED_WEIGHTS]:
            trial = Trial(weight=(other.channel, other.weight))
            cost = self._weight_bits() + (1 if other.weight != DEFAULT_WEIGHT else 0)
            yield self._test_weight(other, trial, cost)
        for other, trial in find_weight_changes(self._sender, self._baseline.verdict, others):
            ends = log2(len(self._baseline.verdict) + 1)
            yield self._test_weight(other, trial, self._weight_bits() + ends)

    def _test_weight(self, other: OtherWeight, trial: Trial, cost: float) -> Hypothesis:
        """Replay the puts with another CLWLWGHT, and score how well they match MQ's records."""
        to, name = self._sender.channels[other.channel]
        claim = f"CLWLWGHT of {name} to {to} is {other.weight}, not {other.known}"
        if trial.span is not None:
            claim = (
                f"CLWLWGHT of {name} to {to} was altered: it is {other.weight}, not {other.known},"
            )
        one = Supposition(MismatchCause.WEIGHT, claim, (to, name), self._sender.variants[0].routes)
        return self._score(one, trial, self._sender.run_trial(trial), cost)

    def _other_weights(self) -> list[OtherWeight]:
        """Try other CLWLWGHT values per channel; return which of MQ's recorded routes each fits.

        Only a sample of the puts is replayed, and only for channels that may cause the mismatch.
        """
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
            for weight in _distinct_weights():
                if LARGEST_STEP // weight != LARGEST_STEP // known:
                    verdicts = sender.run_trial(
                        Trial(weight=(channel, weight)), _SCREENING_MESSAGES
                    )
                    others.append(OtherWeight(channel, weight, known, verdicts.verdict))
        return others

    def _score(
        self, one: Supposition, trial: Trial, verdicts: TrialResult, cost: float
    ) -> Hypothesis:
        """Build a scored hypothesis on why routes were mispredicted; fewer bits is better.

        The score adds up how unlikely the cause is, `cost`, and the messages it leaves unexplained.
        """
        size = verdicts.compared
        each = log2(self._channels) + _MISMATCH_BITS
        left = _subset_bits(size, verdicts.wrong) + verdicts.wrong * each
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
            bits=_PRIOR_BITS[one.cause] + cost + left,
            span=span,
            trial=trial,
            also=one.also,
        )


def _fewest_mismatches_first(x: OtherWeight) -> tuple[int, int, int, int]:
    """Return a sort key for tried CLWLWGHT values: fewest wrong routes, then nearest to 50."""
    wrong = int(np.count_nonzero(x.verdict == DIFFERS))
    return wrong, abs(x.weight - DEFAULT_WEIGHT), x.channel, x.weight


def _distinct_weights() -> list[int]:
    """Return one CLWLWGHT for each value of 1000 div CLWLWGHT: the nearest to the default, 50."""
    nearest = sorted(range(1, MAX_WEIGHT + 1), key=lambda x: -abs(x - DEFAULT_WEIGHT))
    return list({LARGEST_STEP // x: x for x in nearest}.values())


def _subset_bits(total: int, some: int) -> float:
    """Return the bits needed to state the size and members of a subset of `total` items."""
    some = min(some, total)
    return log2(total + 1) + (
        lgamma(total + 1) - lgamma(some + 1) - lgamma(total - some + 1)
    ) / log(2)


def _extra_choice_bits(verdicts: TrialResult) -> float:
    """Return a hypothesis's complexity penalty, in bits, for assuming puts MQ did not trace."""
    extra = verdicts.extra[verdicts.extra > 0]
    one_by_one = _subset_bits(verdicts.compared + int(extra.sum()), int(extra.sum()))
    sizes = float(np.sum(2 * np.log2(extra) + 1))
    return min(one_by_one, _subset_bits(verdicts.compared, len(extra)) + sizes)


def _best_spans(before: NDArray[np.int32], after: NDArray[np.int32]) -> list[tuple[int, int]]:
    """Return the ranges of messages in which an assumed change fixes the most wrong predictions.

    These are the best prefix, the best suffix and the best range overall.
    """
    fixed = (before == DIFFERS).astype(int) - (after == DIFFERS).astype(int)
    gain = np.concatenate([[0], np.cumsum(fixed)])
    size = len(before)
    lowest = np.minimum.accumulate(gain)
    end = int((gain - lowest).argmax())
    begin = int(gain[: end + 1].argmin())
    onward, upward = int(gain.argmin()), int(gain.argmax())
    spans = {(begin, end), (onward, size), (0, upward)}
    return [x for x in sorted(spans) if x[0] < x[1] and x != (0, size)]


_NO_BETTER_FIT: Final = "none of the tested hypotheses fits better than the original prediction"


def hypothesis_text(x: Hypothesis) -> str:
    """Describe a possible cause of wrong predictions, and how many messages match it."""
    claim = x.claim or _NO_BETTER_FIT
    if x.span is not None:
        claim = f"{claim} from put_seq {x.span[0]} to {x.span[1]}"
    return f"{claim}: {x.fits:,} of {x.seen:,} messages match"


def confirmation_advice(x: Hypothesis, qmgr: str) -> str:
    """Return the MQ output to collect in order to confirm a suspected cause of mispredictions."""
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


def missing_definitions_advice(disagreement: Disagreement) -> str:
    """Return what to ingest if a put succeeded although it was predicted to fail, or else ""."""
    if not disagreement.predicted[c.REASON] or disagreement.seen[c.REASON]:
        return ""
    display = commands.display("QCLUSTER", disagreement.object_name or "*", "ALL")
    return (
        f"ingest the definitions of {disagreement.qmgr} and its output of {display} "
        "and DISPLAY CLUSQMGR(*) ALL. In the snapshot "
        f"used, this put fails with {reason_text(int(disagreement.predicted[c.REASON]))}"
    )


def skipped_channels_note(disagreement: Disagreement) -> str:
    """Return a note if the search for a misprediction's cause skipped channels, or else ""."""
    if disagreement.suspects is None:
        return ""
    total = len(disagreement.statuses)
    tried = {(x[c.DEST_QMGR], x[c.CHANNEL]) for x in disagreement.suspects}
    left = sum((x[c.DEST_QMGR], x[c.CHANNEL]) not in tried for x in disagreement.statuses)
    but = (
        f". {left:,} of these {total:,} were skipped, and the cause may be among them"
        if left
        else ""
    )
    return (
        f"{disagreement.qmgr} has too many channels to test them all. Other statuses, attributes "
        f"and weights were tested only for channels that this message could have used{but}"
    )


def conformity_summary(conformity: Conformity) -> str:
    """Return one sentence on how many messages went where predicted."""
    if not conformity.seen:
        return f"no records of individual messages; {len(conformity.counts):,} channel counts"
    return (
        f"{conformity.agree:,} of {conformity.compared:,} messages went where predicted"
        f"{_agreement_percent(conformity)}; {conformity.seen:,} records read"
    )


def _agreement_percent(conformity: Conformity) -> str:
    """Format the percentage of correctly predicted messages, never rounding it to 0% or 100%."""
    if not conformity.compared:
        return ""
    percent = f"{conformity.agree / conformity.compared:.2%}"
    if percent == "100.00%" and conformity.agree < conformity.compared:
        percent = ">99.99%"
    return f" ({'<0.01%' if percent == '0.00%' and conformity.agree else percent})"


def destination_text(outcome: Mapping[str, Any]) -> str:
    """Describe where a message went or why it failed, from the fields that are known."""
    if outcome[c.REASON]:
        return reason_text(int(outcome[c.REASON]))
    to = [f"to {outcome[c.DEST_QMGR]}"] if outcome[c.DEST_QMGR] else []
    by = [f"via {outcome[c.CHANNEL]}"] if outcome[c.CHANNEL] else []
    on = [f"on {outcome[c.XMITQ]}"] if outcome[c.XMITQ] and not by else []
    return " ".join([*to, *by, *on]) or "destination not recorded"


_NEAR: Final = timedelta(hours=1)
_MAX_REPORTED: Final = 5
"""The number of hypotheses that are reported."""
_CANDIDATE_COLUMNS: Final = (
    c.DEST_QMGR, c.DEST_OBJECT, c.CHANNEL, c.INSTANCE_CLUSTER, c.CHANNEL_CLUSTER, c.IS_LOCAL,
    c.STATUS, c.STATUS_TIER, c.CHANNEL_RANK, c.QUEUE_RANK, c.NETPRTY, c.CHANNEL_PRTY, c.QUEUE_PRTY,
    c.CLWLWGHT, c.ELIMINATED_BY,
)  # fmt: skip


def with_status_events(
    lake: TableSource, disagreements: Sequence[Disagreement]
) -> list[Disagreement]:
    """Add to each mispredicted message the channel status events within an hour of its put."""
    events = _status_events(lake, disagreements)
    return [replace(x, status_events=events.get(x.qmgr, ())) for x in disagreements]


def with_best_hypothesis(
    disagreement: Disagreement, sender: ObservedSender, tried: Sequence[Hypothesis]
) -> Disagreement:
    """Add to a mispredicted message its likely cause, `tried[0]`, with advice and evidence."""
    best = tried[0]
    is_lost = best.cause == MismatchCause.UNKNOWN
    message = int(sender.evidence.puts[c.PUT_SEQ].searchsorted(disagreement.put_seq))
    rows = _message_candidates(sender, message)
    return replace(
        disagreement,
        cause=best.cause.value,
        why=hypothesis_text(best),
        fits=best.fits,
        of=best.seen,
        changes=best.changes,
        hypotheses=[_hypothesis_json(x) for x in tried[:_MAX_REPORTED]],
        settle=(missing_definitions_advice(disagreement) if is_lost else "")
        or confirmation_advice(best, disagreement.qmgr),
        statuses=_channel_statuses(rows),
        history=_history_json(sender, message, best),
        candidates=_candidates_json(rows, sender, message),
        start=_initial_counters_json(sender, best.trial.start)
        if best.cause == MismatchCause.HISTORY_BEFORE_TRACE
        else (),
        suspects=_suspects_json(sender),
    )


def _suspects_json(sender: ObservedSender) -> list[Row] | None:
    """Return the channels tested as causes of a misprediction, as JSON; None if all were."""
    keys = sender.evidence.suspects
    return None if keys is None else [{c.DEST_QMGR: x, c.CHANNEL: y} for x, y in sorted(keys)]


def _hypothesis_json(x: Hypothesis) -> Row:
    return {
        "cause": x.cause.value,
        "told": hypothesis_text(x),
        "fits": x.fits,
        "of": x.seen,
        "changes": x.changes,
        "bits": round(x.bits, 1),
        "from_put_seq": x.span[0] if x.span else None,
        "to_put_seq": x.span[1] if x.span else None,
        "also": list(x.also),
    }


def _message_candidates(sender: ObservedSender, message: int) -> list[dict[str, Any]]:
    """Return the candidate destinations of the message at an index, eliminated ones included."""
    rows = sender.evidence.candidates
    plan = int(sender.evidence.puts[c.PLAN_ID][message])
    return sorted(rows.filter(pc.equal(rows[c.PLAN_ID], plan)).to_pylist(), key=candidate_order)


def _candidates_json(
    rows: Sequence[dict[str, Any]], sender: ObservedSender, message: int
) -> list[Row]:
    """Return a JSON row per candidate destination: its attributes and any rule that removed it."""
    x = sender.evidence
    via = x.plans[c.VIA][int(sender.plan[message])].as_py()
    whys = elimination_reasons(rows, x.qmgr, via, x.semantics.algorithm)
    return [
        {**{name: row[name] for name in _CANDIDATE_COLUMNS}, "why": verdict_text(row, why)}
        for row, why in zip(rows, whys, strict=True)
    ]


def _channel_statuses(rows: Sequence[Mapping[str, Any]]) -> list[Row]:
    """Return the status of each distinct remote channel among a put's candidate destinations."""
    by_channel = {(x[c.DEST_QMGR], x[c.CHANNEL]): x for x in rows if not x[c.IS_LOCAL]}
    names = (c.DEST_QMGR, c.CHANNEL, c.STATUS, c.STATUS_TIER)
    return [{name: by_channel[key][name] for name in names} for key in sorted(by_channel)]


def _history_json(sender: ObservedSender, message: int, best: Hypothesis) -> list[Row]:
    """Return the channels' balancing counters before a message, assuming the likeliest cause."""
    balance = sender.balance_before(message, replace(best.trial, max_extra=0, strays=None))
    return _counters_json(sender, balance.tolist())


def _initial_counters_json(sender: ObservedSender, start: InitialCounters | None) -> list[Row]:
    """Return JSON rows of each channel's inferred balancing counters when MQ's trace began."""
    if start is None:
        return []
    both = zip(start.number.tolist(), start.factor.tolist(), strict=True)
    return _counters_json(sender, list(both))


def _counters_json(sender: ObservedSender, values: Sequence[Sequence[int]]) -> list[Row]:
    """Return a JSON row per channel whose balancing sequence number or factor is not 0."""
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


def _status_events(
    lake: TableSource, disagreements: Sequence[Disagreement]
) -> dict[str, list[Row]]:
    """Read channel status changes within an hour of each queue manager's mispredicted put.

    Only the channels to that put's candidate destinations are included.
    """
    channels = {(x.qmgr, y[c.CHANNEL]) for x in disagreements for y in x.statuses}
    if not channels or not lake.exists(STATUS_EVENTS.name):
        return {}
    keys = frame_from_rows(lake.spark, sorted(channels), f"{c.QMGR} string, {c.CHANNEL} string")
    rows = lake.read(STATUS_EVENTS.name).join(F.broadcast(keys), [c.QMGR, c.CHANNEL], "left_semi")
    put = {x.qmgr: x.put_time for x in disagreements}
    by_qmgr: dict[str, list[Row]] = {}
    micros_of = F.unix_micros(AT).alias("micros")
    names = (c.QMGR, c.CHANNEL, c.REMOTE_QMGR, c.STATUS, c.REASON, c.SOURCE)
    for row in rows.select(micros_of, *names).orderBy("micros", *names).collect():
        at = format_timestamp(from_epoch_micros(row["micros"]))
        if _is_near(at, put[row[c.QMGR]]):
            event = {AT: at, **{x: row[x] for x in names[1:]}}
            by_qmgr.setdefault(row[c.QMGR], []).append(event)
    return by_qmgr


def _is_near(at: str, put: str | None) -> bool:
    """Return whether an event is within an hour of a put, or the put's time is unknown."""
    if put is None:
        return True
    return abs(datetime.fromisoformat(at) - datetime.fromisoformat(put)) <= _NEAR
