"""What the daily job is given.

`Changes` are the results that have changed since the last job's verdict. Their `since` is the
earliest put time among them, and None if no put has a result.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from clwl_spark.filesystem.locations import Location
from clwl_spark.job.ingest import Captures
from clwl_spark.job.load import Records
from clwl_spark.job.topology_tables import TableOptions
from clwl_spark.job.validate import GateRequest
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.pipeline.ledger.journal import Changes
from clwl_spark.pipeline.time_zone import CallZones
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

    def checked(self, changes: Changes) -> TimeSpan:
        """Return the put times that the gates and the report cover.

        They are those of --since. By default and with an age, they reach back at least to the
        earliest put whose result has changed.
        """
        if not (self.includes_changes and changes.since):
            return self.span
        if self.span.since and self.span.since < changes.since:
            return self.span
        return changes.span

    def judged(self, changes: Changes) -> TimeSpan:
        """Return the put times that the verdict covers.

        If --since has a time or an age, those are the same as for the gates and the report.
        Otherwise they begin with the earliest put whose result has changed.
        """
        return self.checked(changes) if self.span else changes.span


@dataclass(frozen=True, slots=True)
class JobSettings:
    """The parsed options of `clwl daily`.

    Attributes:
        captures: None = use the stored snapshots.
        records: None = route the messages that wait in the lake.
        hops: None = the lake's limit, or the default if it has none.
        report: the folder for report.html.
        fail_on: the verdict from which the job fails; None = no verdict fails it.
        on_failure: the command to run if the job fails.
        accept: the keys, names of puts and queue managers of --accept and its file.
        tables: how to read a configuration that comes as tables.
    """

    captures: Captures | None
    records: Records | None
    gates: GateRequest
    scope: Scope
    hops: int | None = None
    report: Location | None = None
    fail_on: Verdict | None = Verdict.UNKNOWN
    accept: Sequence[str] = ()
    tables: TableOptions = field(default_factory=TableOptions)
    zones: CallZones = field(default_factory=CallZones)
    on_failure: str | None = None
