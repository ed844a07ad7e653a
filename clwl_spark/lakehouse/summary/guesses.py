"""Count the undelivered messages that would arrive under another reading of the input.

Where the input can be read in two ways, or a queue manager's capture is missing, clwl makes a guess
and raises a doubt. Harm that rests only on that guess is unknown.
The doubts about an assumed binding or zone, and about puts before the
first capture, count such messages themselves.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from clwl_spark.lakehouse.choices.doubtful import guessed_failures
from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.lakehouse.coverage.periods import SourceKind
from clwl_spark.lakehouse.events.differences import harmed_shares
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind, of_kind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.mq.read.records import UNDATED_DUMP
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.links.hops import paths_by_snapshot
from clwl_spark.routing.paths.model import Ending, Put
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import INGEST_REJECTS
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import to_epoch_micros
from clwl_spark.time_options import TimeSpan

_QUEUE_FULL: Final = 2053
_UNKNOWN_NAMES: Final = (2085, 2087)


def count_guessed_harm(inquiry: Inquiry, doubts: Sequence[Doubt]) -> float:
    """Return how many of the failures that are not accepted rest on a guess."""
    if not (doubts and inquiry.dispositions.has_harm):
        return 0.0
    guessed: dict[EndingCount, float] = defaultdict(float)
    for count in (
        *_in_repeated_hours(inquiry, doubts),
        *_under_undated_dumps(inquiry),
        *_in_holes(inquiry),
        *_by_simulated_choices(inquiry, doubts),
    ):
        guessed[count._replace(messages=0)] += count.messages
    if not guessed:
        return 0.0
    # A message can rest on several guesses, which must not outweigh the failures of others.
    return sum(
        min(count.messages, guessed[count._replace(messages=0)]) for count in inquiry.open_failures
    )


def _failures_during(inquiry: Inquiry, span: TimeSpan) -> list[EndingCount]:
    is_whole = inquiry.span & span == inquiry.span
    return (inquiry if is_whole else Inquiry(inquiry.context.during(span))).open_failures


def _by_simulated_choices(inquiry: Inquiry, doubts: Sequence[Doubt]) -> list[EndingCount]:
    """Return the failures that MQ may have avoided by choosing otherwise. Each has a doubt."""
    if not of_kind(doubts, DoubtKind.UNKNOWN_CHOICE, DoubtKind.UNSTATED_HANDLES):
        return []
    return guessed_failures(inquiry.risks, inquiry.open_failures)


def _in_repeated_hours(inquiry: Inquiry, doubts: Sequence[Doubt]) -> Iterator[EndingCount]:
    """Yield the failures that may be those of puts with a local time which occurred twice."""
    for doubt in doubts:
        if doubt.kind == DoubtKind.REPEATED_HOUR and doubt.since and doubt.until:
            # Other puts of those hours may have had their offsets.
            for count in _depending_on_time(inquiry, doubt.since, doubt.until):
                yield count._replace(messages=min(count.messages, doubt.size or 0))


def _depending_on_time(inquiry: Inquiry, since: datetime, until: datetime) -> list[EndingCount]:
    """Return the failures of a period whose put would arrive at another time of it."""
    refs = snapshot_catalog(inquiry.lake).refs
    earlier = [ref for ref in refs if ref.valid_from <= to_epoch_micros(since)]
    within = [ref for ref in refs[len(earlier) :] if ref.valid_from < to_epoch_micros(until)]
    failures = _failures_during(inquiry, TimeSpan(since, until))
    puts = list({count.put for count in failures if count.put})

    paths_of = paths_by_snapshot(inquiry.lake, inquiry.context.rule_set())
    shares: dict[Put | None, set[tuple[float, float]]] = defaultdict(set)
    for ref in (*earlier[-1:], *within):
        for put, flow in paths_of(ref.snapshot_id).flows(puts).items():
            shares[put].add(harmed_shares(flow))
    # A put that is harmed under every snapshot, or for another reason such as its length, is
    # harmed whenever it was made.
    timed = {put for put, seen in shares.items() if len(seen) > 1 and (0, 0) in seen}
    return [count for count in failures if count.put in timed]


def _under_undated_dumps(inquiry: Inquiry) -> Iterator[EndingCount]:
    """Yield the failures under a capture that has merged dumps which cannot be put in order."""
    rejects = inquiry.whole_lake.in_memory(INGEST_REJECTS.name, "text", [UNDATED_DUMP])
    disputed = set(rejects[c.SNAPSHOT_ID].to_pylist())
    if not disputed:
        return
    heads = {head.snapshot_id: head for head in snapshot_catalog(inquiry.lake).ordered}
    for count in inquiry.open_failures:
        capture = heads.get(count.snapshot_id)
        while capture and capture.base in heads:
            capture = heads[capture.base]
        # A name that is unknown is missing from all of the dumps.
        is_certain = count.ending.reason in _UNKNOWN_NAMES
        if capture and capture.snapshot_id in disputed and not is_certain:
            yield count


def _in_holes(inquiry: Inquiry) -> Iterator[EndingCount]:
    """Yield the failures on a queue manager that follow from its last known state.

    Messages wait for the status of their channel, and fail for the definitions where they are.
    """
    harmful = (ending for ending, _ in inquiry.dispositions.endings if ending.is_harm)
    needed = set().union(*map(_sources_of, harmful))
    sources_by_span = defaultdict(set)
    for period in inquiry.coverage:
        source = (period.kind, period.source, period.channel)
        if period.hole and source in needed and period.span.overlaps(inquiry.span):
            sources_by_span[period.span].add(source)
    for span, sources in sources_by_span.items():
        for count in _failures_during(inquiry, span):
            if sources & _sources_of(count.ending):
                yield count


def _sources_of(ending: Ending) -> set[tuple[SourceKind, str, str]]:
    """Return the kind, source and channel of the holes that can make a failure a guess."""
    if ending.disposition == Disposition.WAITING or ending.reason == _QUEUE_FULL:
        return {(SourceKind.STATUS, ending.qmgr, channel) for channel in ("", ending.channel)}
    return {(SourceKind.DEFINITIONS, ending.qmgr, "")}
