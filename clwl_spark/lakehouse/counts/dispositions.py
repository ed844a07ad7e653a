"""Sum routed messages by their final dispositions.

A message whose path was not followed to its end, as with `route --hops 0`, ends as unknown, unless
its first put failed. So does a message whose snapshot is quarantined, in every case.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, reduce
from typing import Final, NamedTuple

import pyarrow as pa
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.counts.held import without_delay
from clwl_spark.lakehouse.counts.quarantined import split_at_quarantines
from clwl_spark.lakehouse.counts.reading import TOTAL_TIMES, Counts, weighted_columns
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import END, micros_or
from clwl_spark.lakehouse.stored_snapshots.scrapes import first_listings
from clwl_spark.mq.text.lists import join_names, other_than
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import DAILY_HOPS, Disposition, End
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.links.hops import ending_rows
from clwl_spark.routing.links.legs import CUT_OFF_CAUSES, NO_STATUS, LegEnding
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Ending, Fault, Put, rank_endings, unknown_ending
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.routing.paths.verdicts import (
    Assessment,
    Verdict,
    describe_dynamic_queues,
    describe_missing_status,
    verdict_on_endings,
)
from clwl_spark.routing.plans.class_counts import Collect
from clwl_spark.routing.plans.classes import COUNT
from clwl_spark.rows import Row, group_by
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.frames import distinct_rows, frame_from_arrow, frame_from_rows, to_arrow
from clwl_spark.tables import HOP_ENDINGS, HOPS, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import DELAYED_UNTIL
from clwl_spark.tables.counts import LAST_PUT, NOT_FOLLOWED, OUTCOME_HOP, WEIGHT
from clwl_spark.tables.hops import (
    AT_QMGR,
    CAUSE,
    COPIES,
    DISPOSITION,
    ENDING_COLUMNS,
    ENDING_ID,
    ENDS,
    FINAL,
    FIRST_PLAN_ID,
    HOP,
    IS_EXPECTED,
    ORDINAL,
    SUBSCRIPTION,
)
from clwl_spark.tables.timestamps import SECOND

QUARANTINED: Final = "QUARANTINED"
_FOLLOW: Final = f"`clwl route --hops {DAILY_HOPS}` or `clwl daily`"
_OWED_HOP: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME, c.MESSAGE_ID, c.SNAPSHOT_ID, HOP)
_FIRST_ROUTE: Final = (c.REASON, c.CHANNEL)
"""These columns tell a publication's copies apart, and are known only for a first hop."""
_MAX_FLOWS: Final = 50_000


class EndingCount(NamedTuple):
    """The messages, or copies, of one snapshot that end in one way.

    Attributes:
        put: their first put, if it was asked for and the messages are not simply delivered.
        messages: how many; 0 if `ending` is only a doubt about their path.
        traced: the fault as a trace of the put identifies it, if that was asked for.
        subscription: the one that gets the copies, if they are stored copies of a publication.
    """

    snapshot_id: str
    ending: Ending
    put: Put | None
    messages: float
    traced: Fault | None = None
    subscription: str | None = None

    @property
    def fault(self) -> Fault:
        """What is wrong: as a trace of the put identifies it, or else as the ending does."""
        return self.traced or self.ending.fault


@dataclass(frozen=True, slots=True)
class Delays:
    """The messages that arrive after a wait, and the longest delay among them in seconds."""

    messages: float = 0.0
    longest: float = 0.0

    def __add__(self, other: "Delays") -> "Delays":
        return Delays(round(self.messages + other.messages, 6), max(self.longest, other.longest))

    @property
    def clause(self) -> str:
        """Text to follow a count of arrived messages; blank if none is late."""
        if not self.messages:
            return ""
        count = format_amount(self.messages)
        delay = format_seconds(self.longest)
        return f" ({count} of them late, by up to {delay})"


def format_seconds(seconds: float) -> str:
    """Format a delay or an age, rounded up to a unit that suits it."""
    for unit_seconds, unit in ((86_400, "days"), (3_600, "hours"), (60, "minutes")):
        if seconds >= 2 * unit_seconds:
            return f"{math.ceil(seconds / unit_seconds):,} {unit}"
    return counted(math.ceil(seconds), "second")


@dataclass(frozen=True)
class DispositionCounts:
    """How messages end. `is_expected` means that some counts rest on expected shares."""

    counts: Sequence[EndingCount] = ()
    is_expected: bool = False
    backlogs: Mapping[str, int] = field(default_factory=dict)
    """The messages that were seen undelivered, by the object at fault. They only rank causes."""
    by_hop: Mapping[tuple[int, str | None], int] = field(default_factory=dict)
    """The number of stored hops for each hop number and value of `ends`."""
    delays: Delays = Delays()
    new_causes: Collection[str] = ()
    """The keys of the root causes that the previous job did not report. They rank first."""
    scraped_senders: Collection[str] = ()
    """The queue managers that have the status of some channels from scrapes."""
    captured_senders: Collection[str] = ()
    """Those whose status was captured at some time, although some messages may lack it."""

    def without(self, removed: Sequence[EndingCount]) -> "DispositionCounts":
        """Return these counts less some messages, which are matched by ending and not by put."""
        # Endings compare equal even if their details name different settings. Their faults do not.
        to_remove: dict[tuple[Ending, Fault], float] = defaultdict(float)
        for count in removed:
            to_remove[count.ending, count.ending.fault] += count.messages
        counts = []
        for count in self.counts:
            key = (count.ending, count.ending.fault)
            if key not in to_remove:
                counts.append(count)
                continue
            taken = min(to_remove[key], count.messages)
            to_remove[key] -= taken
            remaining = count.messages - taken
            # Expected counts are fractions, so a remainder can be a mere rounding error.
            if round(remaining, 6):
                counts.append(count._replace(messages=remaining))
        return replace(self, counts=counts)

    @property
    def progress(self) -> dict[str, float]:
        """The messages that arrive, those of them that are late, and those that wait or fail."""
        waiting = self.totals.get(Disposition.WAITING, 0.0)
        arrived = sum(
            count for ending, count in self.endings if ending.has_arrived and not ending.is_harm
        )
        return {
            "arrived": round(arrived, 6),
            "arrived_late": self.delays.messages,
            "waiting": waiting,
            "failed": round(self.harmed - waiting, 6),
        }

    @cached_property
    def endings(self) -> list[tuple[Ending, float]]:
        """Each final fate of the messages, such as delivery, with its count; problems first."""
        sums: dict[Ending, float] = defaultdict(float)
        for count in self.counts:
            # NO_STATUS only notes that a channel without a captured status is assumed to run.
            if count.ending.cause != NO_STATUS:
                sums[count.ending] += count.messages
        return rank_endings({ending: round(messages, 6) for ending, messages in sums.items()})

    @property
    def problems(self) -> list[tuple[Ending, float]]:
        """Each way in which messages fail or may fail to arrive, with its message count."""
        return [
            (ending, count) for ending, count in self.endings if ending.is_harm or ending.is_unknown
        ]

    @property
    def totals(self) -> dict[Disposition, float]:
        """The number of messages for each final disposition that occurs, such as DELIVERED."""
        totals = dict.fromkeys(Disposition, 0.0)
        for ending, count in self.endings:
            totals[ending.disposition] += count
        return {disposition: round(total, 6) for disposition, total in totals.items() if total}

    @property
    def assessment(self) -> Assessment:
        """What these counts show. The verdict on a lake's puts is that of their `Account`."""
        verdict = verdict_on_endings([ending for ending, _ in self.problems])
        totals = self.totals
        if not totals:
            return Assessment(Verdict.UNKNOWN, "there are no messages to follow.")
        total = format_amount(sum(totals.values()))
        if verdict == Verdict.OK:
            return Assessment(verdict, self._arrival_text(total), self._assumptions_text())
        if verdict == Verdict.UNKNOWN:
            worst, _ = self.problems[0]
            unknown = totals.get(Disposition.UNKNOWN)
            # Without unknown messages, the problems are mere doubts, which hold no message.
            amount = f"{format_amount(unknown)} of {total}" if unknown else "all"
            doubt = f"cannot confirm that {amount} messages arrive: {worst.detail}."
            return Assessment(verdict, doubt)
        text = self._undelivered_text(total) + self._first_cause_text()
        if self.delays.messages:
            text += f". {format_amount(self.progress['arrived'])} arrive{self.delays.clause}"
        return Assessment(verdict, f"{text}.")

    def _arrival_text(self, total: str) -> str:
        """Describe a result without problems, as in "9 of 9 messages arrive"."""
        arrived = sum(count for ending, count in self.endings if ending.has_arrived)
        verb = "are expected to arrive" if self.is_expected else "arrive"
        text = f"{format_amount(arrived)} of {total} messages {verb}{self.delays.clause}"
        if Disposition.NO_SUBSCRIBER in self.totals:
            text += ", and the rest are publications without a subscriber"
        unread_queues = join_names(
            f"{ending.queue} on {ending.qmgr}"
            for ending, _ in self.endings
            if ending.disposition == Disposition.NO_READER
        )
        if unread_queues:
            text += f", but nothing reads {unread_queues}"
        return f"{text}."

    def _assumptions_text(self) -> str:
        """Name the channel statuses and dynamic queues that were only assumed."""
        assumed = (count.ending for count in self.counts if count.ending.cause == NO_STATUS)
        missing_status = describe_missing_status(map(self._without_status, assumed))
        dynamic_queues = describe_dynamic_queues(ending for ending, _ in self.endings)
        return f"{missing_status} {dynamic_queues}".strip()

    def _without_status(self, ending: Ending) -> str:
        """Name what lacks a status, so that a sender which has some does not seem to have none."""
        if ending.channel and ending.qmgr in self.scraped_senders:
            return f"{ending.channel} on {ending.qmgr}"
        if ending.qmgr in self.captured_senders:
            return f"{ending.qmgr} at the time of some messages"
        return ending.qmgr

    def _undelivered_text(self, total: str) -> str:
        """Report how many messages wait and fail, such as "3 of 9 messages do not arrive"."""
        progress = self.progress
        if not progress["waiting"]:
            verb = "are not expected to arrive" if self.is_expected else "do not arrive"
            return f"{format_amount(self.harmed)} of {total} messages {verb}"
        verb = "are expected to wait" if self.is_expected else "are still waiting"
        text = f"{format_amount(progress['waiting'])} of {total} messages {verb}"
        if progress["failed"]:
            text += f", and {format_amount(progress['failed'])} fail"
        return text

    def _first_cause_text(self) -> str:
        """Describe the highest-ranking cause, starting with the punctuation that precedes it."""
        # The first group has the endings of one root cause, each with its number of messages.
        (worst, messages), *same_cause = self.by_cause[0]
        lead = ". New since the last job:" if worst.root_cause.key in self.new_causes else ";"
        amount = format_amount(messages)
        verb = "is" if amount == "1" else "are"
        fate = ": ".join(filter(None, (worst.phrase, worst.detail)))
        text = f"{lead} {amount} {verb} {fate}"
        if same_cause:
            others = sum(count for _, count in same_cause)
            text += f". {format_amount(others)} more have the same cause elsewhere"
        return text

    @property
    def by_cause(self) -> list[list[tuple[Ending, float]]]:
        """The delivery problems grouped by root cause: harmful ones first, then new ones."""
        groups = group_by(self.problems, lambda pair: (pair[0].is_harm, pair[0].root_cause))
        return sorted(groups.values(), key=self._importance, reverse=True)

    @property
    def harmed(self) -> float:
        """The number of messages that wait or fail."""
        return sum(count for ending, count in self.endings if ending.is_harm)

    @property
    def has_harm(self) -> bool:
        return any(ending.is_harm for ending, _ in self.endings)

    def _importance(self, problems: list[tuple[Ending, float]]) -> tuple[bool, bool, float]:
        """Rank a root cause: harm, then a new one, then the greater of messages and backlog."""
        worst, _ = problems[0]
        is_new = worst.root_cause.key in self.new_causes
        messages = sum(count for _, count in problems)
        backlog = self.backlogs.get(worst.channel or worst.object, 0)
        return worst.is_harm, is_new, max(backlog, messages)

    def to_json(self) -> Row:
        """Return the delivery verdict, counts by disposition and problems for `--json`."""
        return {
            **self.assessment.to_json(),
            "dispositions": [
                {DISPOSITION: disposition.value, "messages": count}
                for disposition, count in self.totals.items()
            ],
            "progress": {**self.progress, "longest_delay_seconds": self.delays.longest},
            "dispositions_expected": self.is_expected,
            "problems": [
                {**ending.to_json(), "messages": count} for ending, count in self.problems
            ],
        }


def format_amount(messages: float) -> str:
    """Format a number of messages. Expected numbers need not be whole."""
    return f"{messages:.2g}" if messages < 1 else f"{messages:,.0f}"


def describe_undelivered(waiting: float, failed: float) -> str:
    """Separate the messages that MQ can still deliver from the others."""
    parts = ((waiting, "still waiting"), (failed, "failed"))
    return ", ".join(
        f"{format_amount(count)} {label}" for count, label in parts if round(count, 6) > 0
    )


def stored_ending(row: Row) -> Ending:
    """Return the ending that a row of `hop_endings` describes."""
    # ENDING_COLUMNS names the column of each field. Only the detail and the fix are combined into
    # one.
    fields = {name: row[column] for name, column in ENDING_COLUMNS.items()}
    disposition = Disposition(fields.pop(DISPOSITION))
    diagnosis = (fields.pop("detail"), fields.pop("fix"))
    return Ending(disposition, diagnosis=diagnosis, **fields)


def expected_dispositions(paths: Paths, traffic: Mapping[Put, float]) -> DispositionCounts:
    """Estimate how many messages are delivered, stuck or lost, given a volume for each put.

    The estimate uses each route's expected share. No message is routed.
    """
    busiest_first = sorted(traffic, key=lambda put: (-traffic[put], put))
    sums: dict[Ending, float] = defaultdict(float)
    for flow in paths.each_flow(busiest_first[:_MAX_FLOWS]):
        # Doubts about the path get the share 0, so that they are reported although they hold no
        # message. The channels of the `assumed` queue managers have no captured status.
        assumptions = [Ending(Disposition.UNKNOWN, qmgr, cause=NO_STATUS) for qmgr in flow.assumed]
        doubts = {ending: 0.0 for ending in (*flow.problems, *assumptions) if ending.is_unknown}
        for ending, share in {**doubts, **flow.endings}.items():
            # `at_root` names the fault to fix in place of its symptom, so that equal causes add up.
            sums[at_root(paths.network, ending)] += share * traffic[flow.put]

    detail = f"only the {_MAX_FLOWS:,} busiest puts were followed"
    remedy = f"run clwl route --hops {DAILY_HOPS}"
    for put in busiest_first[_MAX_FLOWS:]:
        sums[unknown_ending(put.qmgr, NOT_FOLLOWED, "", detail, remedy)] += traffic[put]

    snapshot_id = paths.network.snapshot_id
    counts = [EndingCount(snapshot_id, ending, None, messages) for ending, messages in sums.items()]
    return DispositionCounts(counts, is_expected=True)


class CompletedHops(NamedTuple):
    """Weighted rows of `hops` that end every message's path, and the rows that they refer to."""

    hops: DataFrame
    source: Counts
    """The counts of the same messages, which also have their plans."""
    unfollowed_endings: Sequence[Row]
    """The rows of `hop_endings` for the paths that were not followed. The lake lacks them."""
    stored: Sequence["_HopGroup"]
    """The hops that were really routed."""

    def endings(self) -> DataFrame:
        """Return the rows of `hop_endings`, including those of paths that were not followed."""
        lake = self.source.lake
        stored = lake.read_or_empty(HOP_ENDINGS.name)
        if not self.unfollowed_endings:
            return stored
        added = frame_from_rows(lake.spark, self.unfollowed_endings, HOP_ENDINGS.schema)
        return stored.select(*HOP_ENDINGS.names).union(added).distinct()


def complete_hops(counts: Counts) -> CompletedHops:
    """Return the hops after waits have ended, with an end for each path that was not followed."""
    parts = split_at_quarantines(counts)
    if not any(is_quarantined for _, is_quarantined in parts):
        return _complete_part(counts)

    completed = [
        _end_as_quarantined(part) if is_quarantined else _complete_part(part)
        for part, is_quarantined in parts
    ]
    hops = reduce(DataFrame.union, (part.hops for part in completed))
    endings = {row[ENDING_ID]: row for part in completed for row in part.unfollowed_endings}
    stored = [group for part in completed for group in part.stored]
    return CompletedHops(hops, counts, list(endings.values()), stored)


def _end_as_quarantined(counts: Counts) -> CompletedHops:
    """End all paths at their first hop as unknown, because an older snapshot has chosen them."""
    first_hops = _as_first_hops(counts.outcomes).withColumn(c.REASON, F.lit(0))
    hops, endings = _with_unfollowed_endings(first_hops, _quarantined_ending)
    stored = [_HopGroup(*row) for row in as_tuples(to_arrow(_hop_counts(counts.hops)))]
    return CompletedHops(without_delay(hops), counts, endings, stored)


def _quarantined_ending(qmgr: str, _reason: int) -> Ending:
    """Return the same ending as the view `known_endings` has."""
    return unknown_ending(
        qmgr, QUARANTINED, "", "their snapshot is quarantined", "correct the snapshot"
    )


def _complete_part(counts: Counts) -> CompletedHops:
    groups = [_HopGroup(*row) for row in as_tuples(counts.totals.drop_columns(TOTAL_TIMES))]
    stored = [group for group in groups if group.hop != OUTCOME_HOP]
    if not _lacks_hops(groups):
        return CompletedHops(counts.current, counts, (), stored)

    missing = _missing_hops(counts) if stored else _as_first_hops(counts.outcomes)
    missing, endings = _with_unfollowed_endings(missing, _unfollowed_ending)
    hops = without_delay(missing)
    return CompletedHops(counts.current.union(hops) if stored else hops, counts, endings, stored)


def _as_first_hops(outcomes: DataFrame) -> DataFrame:
    """Convert weighted outcomes to weighted rows of `hops`, without endings."""
    first_hop = {HOP: F.lit(1), AT_QMGR: F.col(c.QMGR), FIRST_PLAN_ID: F.col(c.PLAN_ID)}
    return weighted_columns(outcomes.withColumns(first_hop), HOPS)


def _missing_hops(counts: Counts) -> DataFrame:
    """Return the weighted rows that `hops` lacks: first hops, and those after a path's last row."""
    open_hops = counts.hops.where(F.isnull(ENDS)).withColumn(HOP, F.col(HOP) + 1)
    next_hops = weighted_columns(
        open_hops.select(*_OWED_HOP, FIRST_PLAN_ID, WEIGHT, LAST_PUT), HOPS
    )
    # Messages can share all of these columns, so the stored hops are subtracted and not joined.
    stored = counts.hops.withColumn(WEIGHT, -F.col(WEIGHT))
    stored = stored.withColumns(
        {name: F.when(F.col(HOP) == 1, F.col(name)) for name in _FIRST_ROUTE}
    )
    rows = _as_first_hops(counts.outcomes).union(next_hops).union(stored)

    keys = (*_OWED_HOP, *_FIRST_ROUTE)
    others = [F.max(name).alias(name) for name in other_than(rows.columns, *keys, WEIGHT)]
    sums = rows.groupBy(*keys).agg(F.sum(WEIGHT).alias(WEIGHT), *others)
    return sums.where(F.col(WEIGHT) > 0).fillna(0, [c.REASON])


def _with_unfollowed_endings(
    hops: DataFrame, ending_of: Callable[[str, int], Ending]
) -> tuple[DataFrame, list[Row]]:
    """End the paths at some weighted hops, and return those with their rows of `hop_endings`."""
    endings = []
    results = []
    for qmgr, reason in distinct_rows(hops, c.QMGR, c.REASON):
        (row,) = ending_rows([LegEnding(ending_of(qmgr, int(reason)))])
        endings.append(row)
        end = End.DEAD_END if reason else End.MORE_HOPS
        results.append({**row, c.QMGR: qmgr, c.REASON: reason, ENDS: end.value})

    added = (ENDS, ENDING_ID, *FINAL)
    table = pa.Table.from_pylist(results, pa.schema(HOPS.arrow((c.QMGR, c.REASON, *added))))
    ends = broadcast(frame_from_arrow(hops.sparkSession, table))
    return weighted_columns(ends.join(hops.drop(*added), [c.QMGR, c.REASON]), HOPS), endings


def _unfollowed_ending(qmgr: str, reason: int) -> Ending:
    """Return the ending of a sender's messages that were not followed. `reason` is their MQRC.

    The view `dispositions_per_hour` gives them the same disposition and cause.
    """
    disposition = Disposition.REFUSED if reason else Disposition.UNKNOWN
    missing = "the cause was not traced" if reason else "the path was not followed to its end"
    # A verdict and `clwl where` print only the detail, so it names the remedy too.
    diagnosis = (f"{missing}, which {_FOLLOW} does", f"Run {_FOLLOW}")
    return Ending(disposition, qmgr, reason=reason, cause=NOT_FOLLOWED, diagnosis=diagnosis)


class _HopGroup(NamedTuple):
    """A number of hops that end alike.

    Attributes:
        rows: the number of hops, with their weights.
        put: their first put, if the hops were grouped by it.
    """

    snapshot_id: str
    hop: int
    ends: str | None
    ending_id: int | None
    rows: int
    put: Put | None = None


def _hop_counts(hops: DataFrame, *keys: Column) -> DataFrame:
    """Sum weighted hops by the first fields of `_HopGroup`, and by any further keys."""
    groups = hops.groupBy(c.SNAPSHOT_ID, HOP, ENDS, ENDING_ID, *keys)
    return groups.agg(F.sum(WEIGHT).alias(COUNT))


def _group_hops_by_put(plans: DataFrame, collect: Collect, hops: DataFrame) -> list[_HopGroup]:
    """Group hops, and divide those that end in a problem by their first put.

    `plans` are rows of `route_plans`, which describe the puts. `collect` runs a query and returns
    its rows.
    """
    is_problem = F.col(DISPOSITION) != Disposition.DELIVERED.value
    first_plan = F.when(is_problem, F.col(FIRST_PLAN_ID))
    counts = _hop_counts(hops, first_plan.alias(c.PLAN_ID))

    # Look up each first plan's put. A group without one gets blank names.
    put_names = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR, c.VIA, c.OBJECT_TYPE)
    put_columns = [F.coalesce(name, F.lit("")).alias(name) for name in put_names]
    group_names = other_than(counts.columns, c.PLAN_ID)
    rows = counts.join(plans.select(c.PLAN_ID, *put_names), c.PLAN_ID, "left")

    groups = []
    for row in as_tuples(collect(rows.select(*group_names, *put_columns))):
        group = _HopGroup(*row[: len(group_names)])
        put = Put(*row[len(group_names) :])
        groups.append(group._replace(put=put) if put.qmgr else group)
    return groups


def _lacks_hops(groups: Sequence[_HopGroup]) -> bool:
    """Return whether any snapshot has too few hops. Its outcomes are among the groups, as hop 0."""
    # Each outcome needs a first hop, and each hop that does not end its path needs a next one.
    lacking: Counter[tuple[str, int]] = Counter()
    for group in groups:
        lacking[group.snapshot_id, group.hop] -= group.rows
        lacking[group.snapshot_id, group.hop + 1] += 0 if group.ends else group.rows
    return any(rows > 0 for rows in lacking.values())


def sum_dispositions(counts: Counts, by_put: Collect | None = None) -> DispositionCounts:
    """Sum routed messages by where they end up.

    Args:
        by_put: collects the groups. With it, each count of a problem also has its first put.
    """
    return sum_completed(complete_hops(counts), by_put)


def sum_completed(completed: CompletedHops, by_put: Collect | None = None) -> DispositionCounts:
    """Sum completed hops by where their messages end up. `by_put` is as in `sum_dispositions`."""
    source = completed.source
    groups: Sequence[_HopGroup] = completed.stored
    delays = Delays()
    # Only a held message can be late: one that waited, or whose path MQ's records correct.
    if completed.unfollowed_endings or source.has_held:
        groups, delays = _group_with_delays(source.lake, completed.hops)
    if by_put:
        groups = _group_hops_by_put(source.plans, by_put, completed.hops)
    counts = _with_endings(source.lake, groups, completed.unfollowed_endings)
    counts = _without_scraped_assumptions(source.lake, counts)
    by_hop: Counter[tuple[int, str | None]] = Counter()
    for group in completed.stored:
        by_hop[group.hop, group.ends] += group.rows
    return replace(counts, by_hop=by_hop, delays=delays)


def _without_scraped_assumptions(lake: Lake, counts: DispositionCounts) -> DispositionCounts:
    """Drop the notes about a missing status for scraped channels, whose snapshots may have none."""
    if lake.memory is not None or all(count.ending.cause != NO_STATUS for count in counts.counts):
        return counts
    until = micros_or(lake.span.until, END)
    listed = {channel for channel, time in first_listings(lake).items() if time < until}
    scraped = {qmgr for qmgr, _ in listed}
    others = [
        count
        for count in counts.counts
        if count.ending.cause != NO_STATUS
        or (count.ending.qmgr, count.ending.channel) not in listed
    ]
    statuses = (lake.in_memory(table, names=[c.QMGR])[c.QMGR] for table in STATUS_TABLES)
    captured = {qmgr for column in statuses for qmgr in column.unique().to_pylist()}
    return replace(counts, counts=others, scraped_senders=scraped, captured_senders=captured)


def count_by_put(completed: CompletedHops, collect: Collect) -> Sequence[EndingCount]:
    """Count the messages by ending, and those that end in a problem also by their first put.

    This is `sum_completed` without its query for the delays. `collect` runs a query and returns its
    rows.
    """
    groups = _group_hops_by_put(completed.source.plans, collect, completed.hops)
    return _with_endings(completed.source.lake, groups, completed.unfollowed_endings).counts


def sum_hops(lake: Lake, hops: DataFrame) -> DispositionCounts:
    """Sum weighted current hops that follow every message to its end.

    Current hops are those after waits have ended, so they also have their delays.
    """
    groups, delays = _group_with_delays(lake, hops)
    return replace(_with_endings(lake, groups), delays=delays)


def _group_with_delays(lake: Lake, hops: DataFrame) -> tuple[list[_HopGroup], Delays]:
    """Group current hops, and sum up the messages that arrive unharmed after a wait."""
    # DELAYED_UNTIL is the end of a message's last wait, and is null if it had none.
    delay = (F.unix_micros(DELAYED_UNTIL) - F.unix_micros(c.PUT_TIME)) / SECOND
    sums = hops.groupBy(c.SNAPSHOT_ID, HOP, ENDS, ENDING_ID).agg(
        F.sum(WEIGHT).alias(COUNT),
        F.sum(F.when(F.isnotnull(DELAYED_UNTIL), F.col(WEIGHT))).alias("delayed"),
        F.max(delay).alias("longest"),
    )
    groups = []
    by_ending: dict[int, Delays] = defaultdict(Delays)
    for *cells, delayed, longest in as_tuples(to_arrow(sums)):
        group = _HopGroup(*cells)
        groups.append(group)
        if delayed and group.ending_id is not None:
            by_ending[group.ending_id] += Delays(delayed, longest)

    total = Delays()
    for row in lake.in_memory(HOP_ENDINGS.name, ENDING_ID, list(by_ending)).to_pylist():
        ending = stored_ending(row)
        if ending.has_arrived and not ending.is_harm:
            delays = by_ending[row[ENDING_ID]]
            # COPIES is how many messages, or subscribers' copies, end in this way for each hop.
            total += Delays(delays.messages * row[COPIES], delays.longest)
    return groups, total


class _CountKey(NamedTuple):
    """Identifies an `EndingCount`: its snapshot, its row of `hop_endings`, and its put."""

    snapshot_id: str
    ending_id: int
    ordinal: int
    put: Put | None

    def sortable(self) -> "_CountKey":
        """Return the key with a blank put in place of None, which cannot be sorted."""
        return self._replace(put=self.put or Put("", ""))


def _with_endings(
    lake: Lake, groups: Sequence[_HopGroup], unstored: Sequence[Row] = ()
) -> DispositionCounts:
    """Turn grouped hops into counts by ending. `unstored` are endings that the lake lacks."""
    ids = list({group.ending_id for group in groups if group.ending_id is not None})
    stored = lake.in_memory(HOP_ENDINGS.name, ENDING_ID, ids).to_pylist()
    endings: dict[int, dict[int, Row]] = defaultdict(dict)
    for row in (*stored, *unstored):
        endings[row[ENDING_ID]][row[ORDINAL]] = row
    # An ending can have several rows, and a hop counts for each.
    hops_by_key: Counter[_CountKey] = Counter()
    for group in groups:
        for ordinal, row in endings.get(group.ending_id or 0, {}).items():
            # A path that was cut off has no `ends` once a later run has continued it, and counts at
            # a later hop. The ending of a subscriber's copy still counts here.
            if group.ends or row[SUBSCRIPTION] or row[CAUSE] not in CUT_OFF_CAUSES:
                key = _CountKey(group.snapshot_id or "", row[ENDING_ID], ordinal, group.put)
                hops_by_key[key] += group.rows

    counts = []
    is_expected = False
    for key in sorted(hops_by_key, key=_CountKey.sortable):
        row = endings[key.ending_id][key.ordinal]
        # COPIES is how many messages, or subscribers' copies, end in this way for each hop.
        # IS_EXPECTED means that this is an expected share, and not a routed choice.
        messages = hops_by_key[key] * row[COPIES]
        count = EndingCount(key.snapshot_id, stored_ending(row), key.put, messages)
        counts.append(count._replace(subscription=row[SUBSCRIPTION]))
        is_expected |= row[IS_EXPECTED]
    return DispositionCounts(counts, is_expected)
