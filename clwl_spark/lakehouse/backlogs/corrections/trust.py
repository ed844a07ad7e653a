"""Find out which predictions MQ's records confirm or correct. Source: SEMANTICS P94.

`recorded_results` has a row for each message that the records concern. Its EVIDENCE says whether
they confirm or correct the prediction, MISMATCH why it was wrong, and SHOWS_END whether a record
shows how the message ends. `counts` selects the routed messages of a period.
"""

from collections import Counter
from dataclasses import dataclass, field
from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.backlogs.corrections.records import PUT_KEY, has_records
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, stored_ending
from clwl_spark.lakehouse.counts.reading import Counts
from clwl_spark.lakehouse.counts.sums import put_key
from clwl_spark.routing.paths.model import StoredCause
from clwl_spark.rows import Row
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.tables import HOP_ENDINGS, HOPS
from clwl_spark.tables import columns as c
from clwl_spark.tables.backlogs import (
    EVIDENCE,
    MISMATCH,
    RECORDED_RESULTS,
    SHOWS_END,
    Evidence,
    Mismatch,
)
from clwl_spark.tables.hops import ENDING_ID

_EXPLANATIONS: Final = {
    Mismatch.STATUS: "a status that was out of date: load channel events, or capture it more often",
    Mismatch.UNKNOWN_QUEUE: "a queue that no dump has: if it is dynamic, add its prefix to the "
    "setting dynamic_queues",
    Mismatch.UNSEEN_FAULT: "a fault that no capture shows, such as a briefly full queue",
    Mismatch.DEFINITIONS: "a definition that the dumps lack, or that changed after them",
    Mismatch.CHOICE: "workload balancing, which is predicted in shares and not for each message",
}


@dataclass(frozen=True, slots=True)
class Trust:
    """How many results rest on MQ's records. `mismatches` has the corrected ones, by cause."""

    confirmed: int = 0
    predicted: int = 0
    mismatches: Counter[Mismatch] = field(default_factory=Counter)

    @property
    def corrected(self) -> int:
        return self.mismatches.total()

    @property
    def likeliest_cause(self) -> Mismatch | None:
        """The most common cause of the corrections. A tie goes to the first in sorted order."""
        return max(sorted(self.mismatches), key=self.mismatches.__getitem__, default=None)

    @property
    def text(self) -> str:
        """A summary for users, without the last full stop; blank if everything is predicted."""
        if not (self.confirmed or self.corrected):
            return ""
        text = (
            f"Results: {self.confirmed:,} confirmed by MQ's records, {self.corrected:,} corrected "
            f"by them, {self.predicted:,} only predicted"
        )
        if self.likeliest_cause:
            text += (
                f". The likeliest cause of the corrections is {_EXPLANATIONS[self.likeliest_cause]}"
            )
        return text

    def __add__(self, other: "Trust") -> "Trust":
        return Trust(
            self.confirmed + other.confirmed,
            self.predicted + other.predicted,
            self.mismatches + other.mismatches,
        )

    def to_json(self) -> Row:
        return {
            "confirmed": self.confirmed,
            "corrected": self.corrected,
            "predicted": self.predicted,
            "likeliest_cause": self.likeliest_cause and self.likeliest_cause.value,
        }


def read_trust(counts: Counts, dispositions: DispositionCounts) -> Trust:
    """Count how many messages MQ's records confirm or correct, and how many are only predicted.

    `dispositions` are the sums of the same messages, and supply their total.
    """
    confirmed = 0
    mismatches: Counter[Mismatch] = Counter()
    for evidence, mismatch, messages in _count_results(counts):
        if evidence == Evidence.CONFIRMED:
            confirmed += messages
        elif evidence == Evidence.CORRECTED:
            mismatches[Mismatch(mismatch)] += messages
    total = round(sum(dispositions.totals.values()))
    predicted = max(total - confirmed - mismatches.total(), 0)
    return Trust(confirmed, predicted, mismatches)


def undecided_hops(counts: Counts) -> DataFrame:
    """Return the current weighted hops of the messages whose end no record shows."""
    # Without any results, no message has to be left out, so the stored counts can be used.
    if not _count_results(counts):
        return counts.current
    decided = counts.lake.read_or_empty(RECORDED_RESULTS.name).where(SHOWS_END)
    # The stored counts do not identify messages, so the rows per message are read.
    hops = Counts.of_detail(counts.lake, counts.condition).current.withColumn(PUT_KEY, put_key())
    return hops.join(decided.select(put_key().alias(PUT_KEY)), PUT_KEY, "left_anti")


def refuted_causes(counts: Counts, snapshot_id: str) -> set[StoredCause]:
    """Return the causes of harm that were predicted, but that MQ's records contradict.

    Only messages under this snapshot count, because earlier ones say nothing about it. The
    exception is a queue that was predicted to be unknown: no dump has dynamic queues, so a record
    under any snapshot counts.
    """
    # A corrected message is stored as a held one, so without those nothing was contradicted.
    if not counts.has_held:
        return set()
    lake = counts.lake
    # The other mismatches, a different choice and an unforeseen fault, do not show that a predicted
    # cause is gone.
    is_wrong = F.col(MISMATCH).isin(Mismatch.STATUS.value, Mismatch.DEFINITIONS.value)
    is_dynamic = F.col(MISMATCH) == Mismatch.UNKNOWN_QUEUE.value
    results = lake.read_or_empty(RECORDED_RESULTS.name).where(SHOWS_END)
    results = results.where(is_dynamic | (is_wrong & (F.col(c.SNAPSHOT_ID) == snapshot_id)))
    # `hops` keeps the prediction, so its endings are the contradicted ones.
    hops = lake.read(HOPS.name).select(put_key().alias(PUT_KEY), ENDING_ID).dropna()
    predicted = results.select(put_key().alias(PUT_KEY)).join(hops, PUT_KEY)
    ids = [ending_id for (ending_id,) in predicted.select(ENDING_ID).distinct().collect()]
    rows = lake.in_memory(HOP_ENDINGS.name, ENDING_ID, ids).to_pylist() if ids else []
    return {ending.stored_cause for ending in map(stored_ending, rows) if ending.is_harm}


def _count_results(counts: Counts) -> list[tuple[str, str, int]]:
    if not has_records(counts.lake):
        return []
    results = counts.lake.read_or_empty(RECORDED_RESULTS.name)
    if is_known_empty(results):
        return []
    if counts.condition is not None:
        results = results.where(counts.condition)
    return [tuple(row) for row in results.groupBy(EVIDENCE, MISMATCH).count().collect()]
