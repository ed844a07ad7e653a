"""Choose the path of each group of messages. Source: SEMANTICS P91 to P95."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from clwl_spark.mq.vocabulary import Bind, Disposition, Reason
from clwl_spark.paths.model import Ending
from clwl_spark.pipeline.backlogs.corrections.model import Group, Path, RecordedPut, Records
from clwl_spark.pipeline.backlogs.corrections.rewriting import (
    put_of,
    rewritten,
    with_recorded_copies,
)
from clwl_spark.pipeline.backlogs.corrections.sending import sent_by
from clwl_spark.pipeline.backlogs.corrections.shares import Exchange, keep_shares
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables.backlogs import (
    IS_OVER_LIMIT,
    NOT_PREDICTED,
    ROUTED_UNDER,
    Evidence,
    Mismatch,
)
from clwl_spark.tables.hops import AT_QMGR, HOP


class Decision(NamedTuple):
    """The result of a group's messages. `path` is None if they keep their predicted one."""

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
    families = defaultdict(list)
    decisions: list[Decision] = []
    for group in groups:
        if not group.path.has_copies:
            families[group.family].append(group)
        elif group.records.puts or group.crossings:
            decisions += _decide_publication(group, paths_of)

    exchanges: list[Exchange] = []
    for family in (part for whole in families.values() for part in _by_length(whole, paths_of)):
        usage: Counter[Path] = Counter()
        for group in family:
            usage[group.path] += group.messages
        chosen = [(group, _closest_path(group, usage)) for group in family]
        decisions += [
            _decide(group, path, paths_of)
            for group, path in chosen
            if group.records.puts or group.crossings
        ]
        exchanges += keep_shares(chosen, paths_of)
    return decisions, exchanges


def _by_length(groups: Sequence[Group], paths_of: OpenPaths) -> list[Sequence[Group]]:
    """Separate the messages of one put whose lengths decide how they end on some route."""
    lengths = {group.length for group in groups}
    if len(lengths) == 1 or not any(group.records.puts for group in groups):
        return [groups]

    put = replace(put_of(groups[0].path.as_put[0]), bind=groups[0].bind or Bind.AS_Q_DEF.value)
    snapshots = {hop[ROUTED_UNDER] for group in groups for hop in group.path.hops}
    endings: dict[int, set[Ending]] = defaultdict(set)
    for snapshot in sorted(snapshots):
        flows = paths_of(snapshot).flows(replace(put, length=length) for length in lengths)
        for flow in flows.values():
            endings[flow.put.length].update(flow.endings, flow.eventual)

    parts = defaultdict(list)
    for group in groups:
        parts[frozenset(endings[group.length])].append(group)
    return list(parts.values())


def _decide_publication(group: Group, paths_of: OpenPaths) -> Iterator[Decision]:
    """Yield a decision if the records change a publication, or show that MQ refused it."""
    own = group.path
    puts = group.records.puts
    is_refused = own.ending.disposition == Disposition.REFUSED
    if puts and not puts[0].previous and (puts[0].reason or is_refused):
        first = RecordedPut(puts[0].qmgr, reason=puts[0].reason)
        yield _decide(group._replace(records=Records([first])), own, paths_of)
        return

    sent = sent_by(own, group.crossings, group.length, paths_of)
    received = [put for put in puts if put.previous not in ("", put.qmgr)]
    path = with_recorded_copies(sent, received, paths_of)
    if path is not own:
        mismatch = Mismatch.STATUS if path is sent else Mismatch.UNSEEN_FAULT
        yield Decision(group.group_id, path, Evidence.CORRECTED, shows_end=False, mismatch=mismatch)


def _closest_path(group: Group, usage: Counter[Path]) -> Path:
    """Return the path, among those predicted for the same put, that best matches the records."""
    own = group.path
    records = group.records
    if own.fits(records) and all(own.agreement(records)):
        return own

    def closeness(path: Path) -> tuple[object, ...]:
        return (
            path.agreement(records),
            path.fits(records),
            path is own,
            path.ending.reason == own.ending.reason,
            path.ending.disposition == own.ending.disposition,
            path.ending.qmgr == own.ending.qmgr,
            path.is_bound == own.is_bound,
            usage[path],
        )

    candidates = list(usage)
    if own.waits and records.disposition:  # It may have been sent before it could be reallocated.
        candidates.append(own.without_waits())
    return max(candidates, key=closeness)


def _decide(group: Group, closest: Path, paths_of: OpenPaths) -> Decision:
    own = group.path
    path = closest if closest.fits(group.records) else rewritten(closest, group, paths_of)
    if group.records.puts:
        path = _without_overflow_doubts(path, group.records)
    shows_end = group.records.disposition is not None
    if not shows_end:
        path = sent_by(path, group.crossings, group.length, paths_of)
    if _result(path) != _result(own):
        mismatch = _mismatch(own, closest, path)
        return Decision(group.group_id, path, Evidence.CORRECTED, shows_end, mismatch)
    evidence = Evidence.CONFIRMED if shows_end else Evidence.PREDICTED
    return Decision(group.group_id, None if path is own else path, evidence, shows_end)


def _without_overflow_doubts(path: Path, records: Records) -> Path:
    """Every transmission queue up to the last record has accepted the message."""
    reached = [row[HOP] for row in path.hops if row[AT_QMGR] == records.last.qmgr]
    last_hop = max(reached, default=path.hops[-1][HOP])
    doubted = [wait for wait in path.waits if wait[IS_OVER_LIMIT] and wait[HOP] <= last_hop]
    if not doubted:
        return path
    rows = [row | {IS_OVER_LIMIT: False} if row in doubted else row for row in path.rows]
    return replace(path, rows=rows)


def _result(path: Path) -> tuple[object, ...]:
    """Return what a correction changes. Which host takes its turn is never predicted exactly."""
    ending = path.ending
    if ending.has_arrived:
        return ending.is_harm, path.is_delayed
    return ending.disposition, ending.reason


def _mismatch(own: Path, closest: Path, path: Path) -> Mismatch:
    """Return the likeliest reason why a prediction was wrong."""
    predicted = closest.ending
    if path is closest and path.destinations != own.destinations:
        return Mismatch.CHOICE
    if predicted.reason == Reason.UNKNOWN_OBJECT_NAME:
        return Mismatch.UNKNOWN_QUEUE
    if path.ending.cause == NOT_PREDICTED or (path.ending.is_harm and path.ending.reason):
        return Mismatch.UNSEEN_FAULT
    if own.waits or path.is_delayed or predicted.reason == Reason.Q_FULL:
        return Mismatch.STATUS
    return Mismatch.DEFINITIONS
