"""The puts that an account is about, with what has been read about them so far."""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property

from clwl_spark.lakehouse.choices.risks import Risk, find_risks
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import (
    CompletedHops,
    DispositionCounts,
    EndingCount,
    complete_hops,
    count_by_put,
    sum_completed,
)
from clwl_spark.lakehouse.counts.reading import Counts, read_counts
from clwl_spark.lakehouse.coverage.periods import SourcePeriod
from clwl_spark.lakehouse.runs.stated_handles import stated_handles
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.summary.doubt import Doubt
from clwl_spark.lakehouse.summary.faults import with_traced_faults
from clwl_spark.lakehouse.summary.tolerance import Tolerance, read_tolerance
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.routing.plans.class_counts import Collect, by_class
from clwl_spark.rows import Row
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.spark.frames import to_arrow
from clwl_spark.tables import HOPS, SNAPSHOTS, STORED_DOUBTS
from clwl_spark.tables.account import FOUND_AT
from clwl_spark.time_options import TimeSpan


@dataclass(frozen=True)
class Inquiry:
    """The period that an account is about, and a cache of what has been read about its puts.

    Every function that finds doubts gets the same inquiry. Each property is read on first use.

    Attributes:
        runs: the rows of `runs` that a job is reporting; None if the lake is only being read.
        only_runs: other runs' puts in the same period are not part of the account.
        known_counts: the period's counts, if the caller has read them.
        known_dispositions: their sums, if the caller has computed them.
        volume_doubts: the result of `check_volumes`, for all time; None = the stored one applies.
        learning_senders: by feed, those that it could not compare yet; blank = the whole lake.
        known_coverage: the periods of the lake's sources, if the caller has read them.
    """

    context: Context
    runs: Sequence[Row] | None = None
    only_runs: bool = False
    known_counts: Counts | None = None
    known_dispositions: DispositionCounts | None = None
    volume_doubts: Sequence[Doubt] | None = None
    known_coverage: list[SourcePeriod] | None = None
    learning_senders: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def lake(self) -> Lake:
        """The lake, limited to the period."""
        return self.context.lake

    @cached_property
    def memo(self) -> dict[Hashable, list[Doubt]]:
        """A cache in which a finder can keep doubts for the other finders, under any key."""
        return {}

    @cached_property
    def whole_lake(self) -> Lake:
        """The same lake, without the limit to the period."""
        return self.context.for_all_time().lake

    @property
    def span(self) -> TimeSpan:
        return self.lake.span

    @cached_property
    def coverage(self) -> list[SourcePeriod]:
        """The periods and holes of all sources, for all time."""
        # This imports the ingest, and a reader of published doubts does not get here.
        from clwl_spark.lakehouse.coverage.reading import read_coverage  # noqa: PLC0415

        return self.known_coverage or read_coverage(self.context)

    @cached_property
    def counts(self) -> Counts:
        """The period's routed messages, as rows that each stand for a number of them."""
        return self.known_counts or read_counts(self.lake)

    @cached_property
    def completed(self) -> CompletedHops:
        """The period's hops, with an ending for each path that was not followed."""
        return complete_hops(self.counts)

    @cached_property
    def dispositions(self) -> DispositionCounts:
        """The number of the period's messages with each ending, such as delivered or failed."""
        return self.known_dispositions or sum_completed(self.completed)

    @cached_property
    def failures(self) -> list[EndingCount]:
        """The number of messages that do not arrive, for each ending and first put."""
        # `dispositions` already shows whether any message fails, which can save the query below.
        if not self.dispositions.has_harm:
            return []
        return self.failures_among(count_by_put(self.completed, self.by_put))

    def failures_among(self, counts: Iterable[EndingCount]) -> list[EndingCount]:
        """Select the failures, and identify their faults as --accept does.

        Each result gets the fault that `diagnose` would name, whose key --accept is compared with.
        """
        failures = [count for count in counts if count.ending.is_harm]
        return with_traced_faults(failures, self.lake, self._paths_of, self.context.rule_set())

    @cached_property
    def _paths_of(self) -> OpenPaths:
        return paths_by_snapshot(self.lake, self.context.rule_set())

    @cached_property
    def by_put(self) -> Collect:
        """A function that collects a DataFrame of counts by put into an Arrow table.

        It merges the names that are routed alike, such as those of dynamic reply queues. There
        could otherwise be a row for each message.
        """
        refs = snapshot_catalog(self.lake, or_empty=True).refs
        # The classes of names come from the newest valid snapshot. Without one, nothing is merged.
        if not refs:
            return to_arrow
        latest = self._paths_of(refs[-1].snapshot_id)
        return by_class(latest.network.snapshot, self.context.rule_set())

    @cached_property
    def tolerance(self) -> Tolerance:
        """The --accept values and the share of rejected rows that the last daily job stored."""
        return read_tolerance(self.lake)

    @cached_property
    def accepted(self) -> list[EndingCount]:
        """The failures that the daily job's --accept covers."""
        # `tolerance.values` has the values of --accept. Without any, the query is saved.
        return self.tolerance.accepted(self.failures) if self.tolerance.values else []

    @cached_property
    def open_failures(self) -> list[EndingCount]:
        """The failures that are not accepted."""
        accepted = set(self.accepted)
        return [count for count in self.failures if count not in accepted]

    @cached_property
    def risks(self) -> list[Risk]:
        """The ways in which messages would fail on the routes that their choices had."""
        lake = self.whole_lake
        if not (lake.exists(HOPS.name) and lake.exists(SNAPSHOTS.name)):
            return []
        return find_risks(self.counts, lake, self.context.rule_set(), stated_handles(lake))

    def tolerates(self, rejected: int, rows: int) -> bool:
        """Return whether the rejected rows of a file or run are within `max_rejected_share`.

        An input of which every row was rejected is never tolerated.
        """
        # Without a share of its own, a reader uses the one that the daily job stored.
        share = self.context.settings.max_rejected_share or self.tolerance.rejected_share
        return rejected < rows and rejected / rows <= share

    @cached_property
    def stored_doubts(self) -> dict[Doubt, datetime]:
        """The doubts that the last job left, for all time, and when each was found."""
        rows = self.lake.in_memory(STORED_DOUBTS.name).to_pylist()
        return {Doubt.from_row(row): row[FOUND_AT] for row in rows}
