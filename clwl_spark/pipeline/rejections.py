"""Summarize the puts that routing has rejected, with the main reason and its fix."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import RejectError, SnapshotStatus
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.store.lake import Lake
from clwl_spark.tables import REJECTED_MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros, to_epoch_micros


@dataclass(frozen=True, slots=True)
class Rejections:
    """A lake's rejected puts by error, without duplicates, and sentences on what to do."""

    by_error: Mapping[str, int] = field(default_factory=dict)
    text: str = ""

    def qualify(self, routed: Assessment | None) -> Assessment | None:
        """Add the rejected puts to the verdict on the routed ones. With any, it is never OK."""
        if not self.by_error:
            return routed
        if routed is None:
            return Assessment(Verdict.UNKNOWN, self.text)
        if routed.verdict == Verdict.HARM:
            return replace(routed, summary=f"{routed.summary} In addition, {self.text}")
        summary = f"{self.text} For the other puts: {routed.summary}"
        return replace(routed, verdict=Verdict.UNKNOWN, summary=summary)


def find_rejections(lake: Lake, run_starts: Sequence[datetime] = ()) -> Rejections:
    """Count the rejected puts of some runs or of all, and explain the most frequent error."""
    if not run_starts and not lake.count(REJECTED_MESSAGES.name):
        return Rejections()
    rejected = lake.read(REJECTED_MESSAGES.name).where(
        F.col(c.ERROR) != RejectError.DUPLICATE.value
    )
    if starts := [*map(to_epoch_micros, run_starts)]:
        rejected = rejected.where(F.unix_micros(c.REJECTED_AT).isin(starts))
    time = F.unix_micros(c.PUT_TIME)
    groups = rejected.groupBy(c.ERROR).agg(F.count(F.lit(1)), F.min(time), F.max(time)).collect()
    if not groups:
        return Rejections()
    groups.sort(key=lambda x: (-x[1], x[0]))
    error, count, first, last = groups[0]
    total = sum(x[1] for x in groups)
    if error == RejectError.NO_SNAPSHOT:
        advice = _snapshot_advice(snapshot_catalog(lake), first, last)
    else:
        advice = (
            "a value is missing or invalid. The table rejected_messages has the rows. Run "
            "`clwl unload FILE`, load the corrected file, and run `clwl restate`. If your own job "
            "wrote them, correct them in messages and run `clwl restate --from DATE`"
        )
    puts = "1 put was" if total == 1 else f"{total:,} puts were"
    some = "" if count == total else f", {count:,} of them"
    text = f"{puts} rejected{some} with {error}: {advice}."
    return Rejections({x[0]: x[1] for x in groups}, text)


def _snapshot_advice(catalog: SnapshotCatalog, first: int, last: int) -> str:
    """Explain why puts between two times, in microseconds, had no snapshot, and how to fix it."""
    if covering := catalog.in_force(last):
        return f"snapshot {covering} was not available yet. Run `clwl restate`"
    for head in reversed(catalog.ordered):
        if head.status == SnapshotStatus.QUARANTINED and (head.valid_from or 0) <= last:
            return (
                f"snapshot {head.snapshot_id} is quarantined. Run `clwl validate --snapshot "
                f"{head.snapshot_id} --explain`, ingest corrected files, and run `clwl restate`"
            )
    since = format_timestamp(from_epoch_micros(first), "seconds")
    problem = "the lake has no valid snapshot"
    if catalog.refs:
        name, micros, _ = catalog.refs[0]
        start = format_timestamp(from_epoch_micros(micros), "seconds")
        problem = f"the first snapshot, {name}, starts later, at {start}"
    return (
        f"{problem}. Ingest the configuration that applied to the puts with `clwl ingest FILES "
        f"--snapshot from-{since.replace(':', '')} --valid-from {since}`, then run "
        "`clwl validate` and `clwl restate`"
    )
