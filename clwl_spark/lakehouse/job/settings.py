"""What the daily job is given."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.intent import IntentRows
from clwl_spark.lakehouse.job.ingest import Captures
from clwl_spark.lakehouse.job.load import Records
from clwl_spark.lakehouse.job.topology_tables import TableOptions
from clwl_spark.lakehouse.job.validate import GateRequest
from clwl_spark.lakehouse.time_zone import CallZones
from clwl_spark.lakehouse.verdicts.model import PeriodVerdict
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.spark.filesystem.locations import Location
from clwl_spark.time_options import ALL_TIME, TimeSpan


@dataclass(frozen=True, slots=True)
class Scope:
    """The value of --since.

    Attributes:
        span: the period of a time or an age.
        includes_changes: it covers whatever the job changes, as the default and an age do.
    """

    span: TimeSpan = ALL_TIME
    includes_changes: bool = False

    @property
    def is_whole_lake(self) -> bool:
        """Whether the gates and the report cover all puts, whichever the verdict does."""
        return not (self.span or self.includes_changes)

    def stated_period(self, changed: TimeSpan | None) -> TimeSpan:
        """Return the period of a time or an age. An age reaches back to the `changed` puts."""
        if not self.includes_changes or changed is None:
            return self.span
        if self.span.since and changed.since:
            return TimeSpan(min(self.span.since, changed.since))
        return ALL_TIME


@dataclass(frozen=True, slots=True)
class ReportWriter:
    """Writes report.html and returns its location: the whole page, or only some paragraphs."""

    write_page: Callable[[Context, PeriodVerdict], Location]
    write_text: Callable[[Sequence[str]], Location]


@dataclass(frozen=True, slots=True)
class JobSettings:
    """The parsed options of `clwl daily`.

    Attributes:
        captures: None = use the stored snapshots.
        records: None = route the messages that wait in the lake.
        hops: None = the lake's limit, or the default if it has none.
        fail_on: the verdict from which the job fails; None = no verdict fails it.
        on_failure: the command to run if the job fails.
        accept: the keys, names of puts and queue managers of --accept and its file.
        tables: how to read a configuration that comes as tables.
        read_intent: reads the files of assertions among the gates.
    """

    captures: Captures | None
    records: Records | None
    gates: GateRequest
    scope: Scope
    hops: int | None = None
    report: ReportWriter | None = None
    fail_on: Verdict | None = Verdict.UNKNOWN
    accept: Sequence[str] = ()
    tables: TableOptions = field(default_factory=TableOptions)
    zones: CallZones = field(default_factory=CallZones)
    on_failure: str | None = None
    read_intent: Callable[[], Sequence[IntentRows]] = tuple
