"""Connect a validation to a team's Great Expectations project: its suites, store and actions.

That library takes seconds to import, so `gx_context` is loaded only if the user has a project.
"""

# ruff: noqa: PLC0415

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.errors import UsageError

if TYPE_CHECKING:
    from clwl_spark.lakehouse.validate.expectations import NativeResults
    from clwl_spark.lakehouse.validate.gx_suites import GxSuite
    from clwl_spark.lakehouse.validate.library import AbstractDataContext, gx
    from clwl_spark.lakehouse.validate.results import ValidationReport
    from clwl_spark.lakehouse.validate.suites import Gates


@dataclass(frozen=True, slots=True)
class GxProject:
    """The user's suites and their parameters, and where the results go. The default has none."""

    suites: tuple[Path | GxSuite, ...] = ()
    parameters: Mapping[str, Any] = field(default_factory=dict)
    context: AbstractDataContext | None = None
    checkpoint: gx.Checkpoint | None = None
    data_docs: Path | None = None
    _kept: dict[str, tuple[Gates, NativeResults]] = field(default_factory=dict)

    @property
    def wants_results(self) -> bool:
        return self.context is not None or self.data_docs is not None

    def keep(self, validation_id: str, gates: Gates, native: NativeResults) -> None:
        """Keep the gates and the results that `publish` needs in addition to the report."""
        if self.wants_results:
            self._kept[validation_id] = (gates, native)

    def publish(self, report: ValidationReport) -> None:
        """Store a finished validation, and run the checkpoint's actions or update the Data Docs.

        Raises:
            StorageError: the results or the pages cannot be written.
        """
        if not self.wants_results:
            return
        from clwl_spark.lakehouse.validate.gx_context import Outputs, publish_results

        outputs = Outputs(self.context, self.checkpoint, self.data_docs)
        publish_results(outputs, report, *self._kept.pop(report.validation_id))


def open_project(
    gates: Sequence[object] = (),
    data_docs: Path | None = None,
    *,
    gx_context: object = None,
    gx_checkpoint: object = None,
    gx_import: str | Sequence[str] = (),
    suite_parameters: object = None,
) -> GxProject:
    """Check and open what the user specified, before any gate runs.

    Raises:
        UsageError: an argument has the wrong type, or names something that does not exist.
        SettingsError: a module, the project, the checkpoint or a suite cannot be loaded.
    """
    parameters = suite_parameters or {}
    if not isinstance(parameters, Mapping):
        raise UsageError(f"suite_parameters must be a dict, not {type(parameters).__name__}")
    files = tuple(given for given in gates if isinstance(given, Path))
    has_project = any(given is not None for given in (data_docs, gx_context, gx_checkpoint))
    if len(files) == len(gates) and not (has_project or gx_import):
        return GxProject(files, parameters)

    from clwl_spark.lakehouse.validate.gx_context import load_project

    suites, context, checkpoint = load_project(
        gates, data_docs, gx_context, gx_checkpoint, gx_import
    )
    return GxProject(suites, parameters, context, checkpoint, data_docs)
