"""Check the user's assertions about a snapshot."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from clwl_spark.analyses.assertions.answering import SnapshotAnswers
from clwl_spark.analyses.assertions.evaluate import judge
from clwl_spark.analyses.assertions.files import load_assertions
from clwl_spark.analyses.assertions.model import Assertion
from clwl_spark.analyses.assertions.results import AssertionReport, junit_xml
from clwl_spark.errors import UsageError
from clwl_spark.paths.network import network_of
from clwl_spark.render.output_files import write_whole
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import SNAPSHOTS
from clwl_spark.time_options import Moment

FOOTPRINT: Final = TableAccess(needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class AssertOptions:
    """The options of `clwl assert`. The files are read here, so a bad one fails before any work."""

    paths: Sequence[Path]
    junit: Path | None = None
    snapshot: str | None = None
    at: Moment | None = None
    assertions: Sequence[Assertion] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        if not self.paths:
            raise UsageError(
                "no assertion files were specified. Pass a YAML file of assertions, or a folder "
                "of them"
            )
        object.__setattr__(self, "assertions", load_assertions(self.paths))


@dataclass(frozen=True, slots=True)
class AssertResult:
    """The verdicts, with the snapshot that they apply to."""

    snapshot_id: str
    report: AssertionReport

    @property
    def failed(self) -> bool:
        """Whether an assertion does not hold."""
        return self.report.failed

    @property
    def broken(self) -> bool:
        """Whether an assertion could not be evaluated."""
        return self.report.broken

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl assert --json`."""
        return {"snapshot_id": self.snapshot_id, **self.report.to_json()}


def assert_(context: Context, options: AssertOptions) -> AssertResult:
    """Evaluate each assertion, and write the JUnit file if one is named."""
    snapshot_id = context.snapshot(options.snapshot, options.at)
    ladder = context.ladder()
    network = network_of(context.source, snapshot_id)
    total = len(options.assertions)
    context.progress("assertions", 0, total)
    report = judge(options.assertions, SnapshotAnswers(network, ladder))
    context.progress("assertions", total, total)
    if options.junit is not None:
        write_whole(options.junit, junit_xml(report), "--junit")
    return AssertResult(snapshot_id, report)
