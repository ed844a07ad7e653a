"""Compare predicted destinations with the ones MQ recorded."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from clwl_spark.analyses.conform import conform as study
from clwl_spark.analyses.conform.match import RecordFilter
from clwl_spark.analyses.conform.model import Conformity
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms
from clwl_spark.render.conform import page
from clwl_spark.render.output_files import write_whole
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import OBSERVED_ROUTES, OUTCOMES, SNAPSHOTS
from clwl_spark.time_options import Moment, micros_if

FOOTPRINT: Final = TableAccess((OUTCOMES.name, OBSERVED_ROUTES.name), needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class ConformOptions:
    """The options of `clwl conform`. `explained` is its `--explain`."""

    object_name: str | None = None
    qmgr: str | None = None
    since: Moment | None = None
    until: Moment | None = None
    explained: int = study.LOOKED_INTO
    fail_under: float | None = None

    def __post_init__(self) -> None:
        jms.expand_uri(self)
        self.records()
        if self.fail_under is not None and not 0 <= self.fail_under <= 1:
            raise UsageError(f"--fail-under must be between 0 and 1, got {self.fail_under}")

    def records(self) -> RecordFilter:
        """Return the filter that selects the puts to compare."""
        since, until = micros_if("--since", self.since), micros_if("--until", self.until)
        return RecordFilter(self.object_name, self.qmgr, since, until)


@dataclass(frozen=True, slots=True)
class ConformResult:
    """The comparison, and the share of messages that has to agree."""

    conformity: Conformity
    fail_under: float | None = None

    @property
    def failed(self) -> bool:
        """Whether `fail_under` is set, and fewer messages agree or none could be compared."""
        agree, compared = self.conformity.agree, self.conformity.compared
        return self.fail_under is not None and (not compared or agree / compared < self.fail_under)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl conform --json`."""
        return self.conformity.to_json()

    def write_html(self, file: Path) -> None:
        """Write the page of `clwl conform --html`."""
        write_whole(file, page(self.conformity), "--html")


def conform(context: Context, options: ConformOptions) -> ConformResult:
    """Count the records that agree, and diagnose each queue manager's first disagreement."""
    context.progress("records", 0, 1)
    conformity = study.conform(
        context.lake, options.records(), options.explained, context.settings.binding_ttl
    )
    if context.lake.exists(SNAPSHOTS.name):
        snapshot_catalog(context.lake).note_skipped()
    context.progress("records", 1, 1)
    return ConformResult(conformity, options.fail_under)
