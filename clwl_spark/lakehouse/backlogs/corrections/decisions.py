"""Choose the path of each group of messages. Source: SEMANTICS P91 to P95.

A group takes the path in its family that agrees best with its records, and that path is rewritten
if it still does not fit them.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from clwl_spark.lakehouse.backlogs.corrections.model import Group, Path, RecordedPut, Records
from clwl_spark.lakehouse.backlogs.corrections.rewriting import (
    put_of,
    rewritten,
    with_recorded_copies,
)
from clwl_spark.lakehouse.backlogs.corrections.sending import sent_by
from clwl_spark.lakehouse.backlogs.corrections.shares import Exchange, keep_shares
from clwl_spark.lakehouse.backlogs.rows import rows_on
from clwl_spark.mq.vocabulary import Bind, Disposition, Reason
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.routing.paths.model import Ending
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import group_by
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables.backlogs import (
    IS_OVER_LIMIT,
    NOT_PREDICTED,
    ROUTED_UNDER,
    Evidence,
    Mismatch,
)
from clwl_spark.tables.hops import HOP


class Decision(NamedTuple):
    """The result of a group's messages.

    Attributes:
        path: their new path; None if they keep their predicted one.
        shows_end: the records show how they end.
        mismatch: the likeliest reason why the prediction was wrong, if it was.
    """

    group_id: int
    path: Path | None
    evidence: Evidence
    shows_end: bool
    mismatch: Mismatch | None = None


def decide(
    groups: Sequence[Group], rule_set: RuleSet, source: TableSource
) -> tuple[list[Decision], list[Exchange]]:
    """Decide the groups that have records, and move other messages to keep the routes' shares."""
    paths_of = paths_by_snapshot(source, rule_set)
    decisions: list[Decision] = []
    families = defaultdict(list)
    for group in groups:
        # Only ordinary messages can take each other's paths. Each group of publications is decided
        # by itself.
        if not group.path.has_copies:
            families[group.family].append(group)
        elif group.has_evidence:
            decisions += _decide_publication(group, paths_of)

    exchanges: list[Exchange] = []
    for family in families.values():
        # Within a family, only the messages whose length makes no difference can exchange paths.
        for comparable in _split_by_length(family, paths_of):
            # The numbers of messages on the predicted paths are the last tie-breaker.
            usage: Counter[Path] = Counter()
            for group in comparable:
                usage[group.path] += group.messages
            chosen = [(group, _closest_path(group, usage)) for group in comparable]
            decisions += [
                _decide(group, path, paths_of) for group, path in chosen if group.has_evidence
            ]
            exchanges += keep_shares(chosen, paths_of)
    return decisions, exchanges


def _split_by_length(groups: Sequence[Group], paths_of: OpenPaths) -> list[Sequence[Group]]:
    """Divide a family into parts whose messages can exchange paths (P92).

    Messages of two lengths are in different parts if the lengths give the put different endings on
    some route, for example because one exceeds a MAXMSGL.
    """
    lengths = {group.length for group in groups}
    if len(lengths) == 1 or not any(group.records.puts for group in groups):
        return [groups]

    example = groups[0]  # The groups of a family have the same put.
    put = replace(put_of(example.path.first_hop), bind=example.bind or Bind.AS_Q_DEF.value)
    puts = [replace(put, length=length) for length in lengths]
    # A hop after a wait can have been routed under a later snapshot than the put.
    snapshots = {hop[ROUTED_UNDER] for group in groups for hop in group.path.hops}
    endings: dict[int, set[Ending]] = defaultdict(set)
    for snapshot in sorted(snapshots):
        for flow in paths_of(snapshot).flows(puts).values():
            endings[flow.put.length].update(flow.endings, flow.eventual)
    return list(group_by(groups, lambda group: frozenset(endings[group.length])).values())


def _decide_publication(group: Group, paths_of: OpenPaths) -> Iterator[Decision]:
    """Yield the decision for a group of publications; nothing if the prediction stands.

    If the publisher's own put was refused, or was predicted to be, its record decides the result.
    Otherwise the evidence on the subscribers' copies does.
    """
    predicted = group.path
    first_put = next(iter(group.records.puts), None)
    expects_refusal = predicted.ending.disposition == Disposition.REFUSED
    # A put without a previous one is the publisher's own.
    if first_put and not first_put.previous and (first_put.reason or expects_refusal):
        # Whether the publisher's own put succeeded is decided as for any other message.
        only_result = Records([RecordedPut(first_put.qmgr, reason=first_put.reason)])
        yield _decide(group._replace(records=only_result), predicted, paths_of)
        return

    # First end the waits for channels that crossings show to have run. Then apply the records of
    # the copies. Each call returns the same object if it changes nothing.
    sent = sent_by(predicted, group.crossings, group.length, paths_of)
    # These puts were made by a channel from another queue manager.
    received = [put for put in group.records.puts if put.previous not in ("", put.qmgr)]
    path = with_recorded_copies(sent, received, paths_of)
    if path is not predicted:
        # If only crossings changed the path, the channel's status was out of date.
        mismatch = Mismatch.STATUS if path is sent else Mismatch.UNSEEN_FAULT
        yield Decision(group.group_id, path, Evidence.CORRECTED, shows_end=False, mismatch=mismatch)


def _closest_path(group: Group, usage: Counter[Path]) -> Path:
    """Return the best match for the records. `usage` has each path's predicted messages."""
    predicted = group.path
    records = group.records
    if predicted.agrees_with(records):
        return predicted

    def closeness(path: Path) -> tuple[object, ...]:
        return (
            path.agreement(records),
            path.fits(records),
            path is predicted,
            path.ending.reason == predicted.ending.reason,
            path.ending.disposition == predicted.ending.disposition,
            path.ending.qmgr == predicted.ending.qmgr,
            path.is_bound == predicted.is_bound,
            usage[path],
        )

    candidates = list(usage)
    # The records have a disposition only if they show how the message ends.
    if predicted.waits and records.disposition:
        # The message may have been sent before it could be reallocated.
        candidates.append(predicted.without_waits())
    return max(candidates, key=closeness)


def _decide(group: Group, closest: Path, paths_of: OpenPaths) -> Decision:
    """Adapt the closest path to a group's evidence, and compare it with the prediction."""
    predicted = group.path
    path = closest if closest.fits(group.records) else rewritten(closest, group, paths_of)
    if group.records.puts:
        path = _without_overflow_doubts(path, group.records)
    shows_end = group.records.disposition is not None
    if not shows_end:  # Other messages' records can still show that its channel ran.
        path = sent_by(path, group.crossings, group.length, paths_of)
    # A message that only arrives on another host than predicted gets its new path, but is not
    # corrected.
    if _result(path) != _result(predicted):
        mismatch = _mismatch(predicted, closest, path)
        return Decision(group.group_id, path, Evidence.CORRECTED, shows_end, mismatch)
    evidence = Evidence.CONFIRMED if shows_end else Evidence.PREDICTED
    return Decision(group.group_id, None if path is predicted else path, evidence, shows_end)


def _without_overflow_doubts(path: Path, records: Records) -> Path:
    """Return the path without its warnings of a full queue, as far as MQ recorded the message.

    IS_OVER_LIMIT marks a wait whose transmission queue may have been full. The records show that
    each queue up to the last recorded put took the message.
    """
    reached = [row[HOP] for row in rows_on(records.last.qmgr, path.hops)]
    last_hop = max(reached, default=path.hops[-1][HOP])
    doubted = [wait for wait in path.waits if wait[IS_OVER_LIMIT] and wait[HOP] <= last_hop]
    if not doubted:
        return path
    rows = [row | {IS_OVER_LIMIT: False} if row in doubted else row for row in path.rows]
    return replace(path, rows=rows)


def _result(path: Path) -> tuple[object, ...]:
    """Return the parts of a path's result that count as a correction if they differ (P94).

    The host at which a message arrives is left out, because it is never predicted exactly.
    """
    ending = path.ending
    if ending.has_arrived:
        return ending.is_harm, path.is_delayed
    return ending.disposition, ending.reason


def _mismatch(predicted: Path, closest: Path, decided: Path) -> Mismatch:
    """Return the likeliest reason why a prediction was wrong."""
    # Another predicted route fits as it is, so workload balancing just chose differently.
    if decided is closest and decided.destinations != predicted.destinations:
        return Mismatch.CHOICE
    # The snapshot lacks the queue that the messages were put to.
    if closest.ending.reason == Reason.UNKNOWN_OBJECT_NAME:
        return Mismatch.UNKNOWN_QUEUE
    # The message fails after all. NOT_PREDICTED is the cause of a failure that no snapshot
    # explains.
    if decided.ending.cause == NOT_PREDICTED or (decided.ending.is_harm and decided.ending.reason):
        return Mismatch.UNSEEN_FAULT
    # Waits and full queues follow from statuses, which can change between captures.
    if predicted.waits or decided.is_delayed or closest.ending.reason == Reason.Q_FULL:
        return Mismatch.STATUS
    return Mismatch.DEFINITIONS
