"""Open a team's Great Expectations context and checkpoint, and store results in them."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from os import PathLike, fspath
from pathlib import Path
from typing import Any, Final, NamedTuple

import structlog

from clwl_spark.errors import ClwlError, SettingsError, StorageError, UsageError
from clwl_spark.lakehouse.validate.expectations import NativeResults, expectation_class
from clwl_spark.lakehouse.validate.gx_results import (
    BATCH,
    RUN_NAME,
    SuiteRun,
    run_identifier,
    suite_runs,
)
from clwl_spark.lakehouse.validate.gx_store import CONFIG_FILE, DEFAULT_STORE
from clwl_spark.lakehouse.validate.gx_suites import (
    GENERATED,
    GxSuite,
    own_settings,
    suite_from_object,
)
from clwl_spark.lakehouse.validate.library import (
    AbstractDataContext,
    ActionContext,
    CheckpointResult,
    DataContextConfig,
    ExpectationSuiteIdentifier,
    ExpectationSuiteValidationResult,
    GreatExpectationsError,
    InMemoryStoreBackendDefaults,
    UpdateDataDocsAction,
    ValidationResultIdentifier,
    gx,
    silence_gx,
    using_context,
)
from clwl_spark.lakehouse.validate.results import ValidationReport
from clwl_spark.lakehouse.validate.suites import Gates
from clwl_spark.rules.function_references import USER_ERRORS
from clwl_spark.spark.filesystem.locations import local_path

_INDEXED_RESULTS: Final = 200
"""The index of `--data-docs` lists this many results, because building it reads each of them."""
_Stored = dict[ValidationResultIdentifier, ExpectationSuiteValidationResult]


class Outputs(NamedTuple):
    """Where the results of a validation go."""

    context: AbstractDataContext | None
    checkpoint: gx.Checkpoint | None
    data_docs: Path | None


def publish_results(
    project: Outputs, report: ValidationReport, gates: Gates, native: NativeResults
) -> None:
    with silence_gx():
        runs = list(suite_runs(report, gates, native))
    if not runs:
        return

    try:
        with silence_gx(keep_log=True):
            _write(project, report, runs)
    except (OSError, GreatExpectationsError) as error:
        raise StorageError(
            f"the gates ran, but Great Expectations cannot write their results: {error}. Check "
            "its stores and Data Docs folders, and validate again"
        ) from error


def _write(project: Outputs, report: ValidationReport, runs: Sequence[SuiteRun]) -> None:
    if project.context is not None:
        # The team's own suites are in its store already, and must not be overwritten.
        generated = [run for run in runs if run.is_generated]
        with using_context(project.context):
            stored = _store(project.context, report, runs, described=generated)
            if project.checkpoint is None:
                _build_pages(project.context, stored)
            else:
                _run_actions(project.checkpoint, report, stored)
    if project.data_docs is not None:
        with using_context(None):
            site = _site_context(project.data_docs)
            _build_pages(site, _store(site, report, runs, described=runs))


def load_project(
    gates: Sequence[object],
    data_docs: Path | None,
    gx_context: object,
    gx_checkpoint: object,
    gx_import: str | Sequence[str],
) -> tuple[tuple[Path | GxSuite, ...], AbstractDataContext | None, gx.Checkpoint | None]:
    """Return the suites to run, and the user's context and checkpoint."""
    if data_docs is not None:
        _require_own_site(data_docs)
    context = _open_context(gx_context)  # It adds its folder of plugins to the Python path.
    modules = [gx_import] if isinstance(gx_import, str) else gx_import
    for module in modules:
        with _loading(f"the module {module!r}", "Put it in gx/plugins or on the Python path"):
            import_module(module)
    checkpoint = _open_checkpoint(context, gx_checkpoint)

    definitions = checkpoint.validation_definitions if checkpoint else []
    suites = [
        _suite_folder(context, given) if isinstance(given, Path) else _whole_suite(context, given)
        for given in gates
    ]
    suites += [
        _whole_suite(context, definition.suite, definition.asset.name) for definition in definitions
    ]
    runnable = [
        suite
        for suite in suites
        if isinstance(suite, Path) or GENERATED not in own_settings(suite.meta)
    ]
    return tuple(runnable), context, checkpoint


@contextmanager
def _loading(what: str, fix: str) -> Iterator[None]:
    try:
        with silence_gx():
            yield
    except ClwlError:
        raise
    except USER_ERRORS as error:
        reason = " ".join(str(error).split()).rstrip(".")
        raise SettingsError(f"cannot load {what}: {reason}. {fix}") from error


def _open_context(given: object) -> AbstractDataContext | None:
    if given is None or isinstance(given, AbstractDataContext):
        return given
    if not isinstance(given, str | PathLike):
        raise UsageError(f"gx_context must be a context or its folder, not {type(given).__name__}")
    path = local_path(fspath(given)).absolute()
    # Great Expectations would create a new project in a misspelled folder.
    for folder in (path, path / "gx", path / "great_expectations"):
        if (folder / CONFIG_FILE).is_file():
            with using_context(None), _loading(str(folder / CONFIG_FILE), "Correct that file"):
                return gx.get_context(mode="file", context_root_dir=folder)
    raise UsageError(
        f"--gx-context {given} has no {CONFIG_FILE}. Specify the folder of a Great Expectations "
        "project, or use --data-docs if you have none"
    )


def _suite_folder(context: AbstractDataContext | None, given: Path) -> Path:
    """Let an unused `gx/expectations` stand for the store of a project that keeps it elsewhere."""
    if context is None or context.root_directory is None:
        return given
    default = Path(context.root_directory, DEFAULT_STORE)
    is_unused_default = given.resolve() == default.resolve() and not any(default.glob("[!.]*"))
    if not is_unused_default:
        return given
    return Path(getattr(context.expectations_store.store_backend, "full_base_directory", given))


def _open_checkpoint(context: AbstractDataContext | None, given: object) -> gx.Checkpoint | None:
    if given is None:
        return None
    if context is None:
        raise UsageError("--gx-checkpoint needs --gx-context, which stores its results")
    if isinstance(given, gx.Checkpoint):
        return given
    if not isinstance(given, str):
        kind = type(given).__name__
        raise UsageError(f"gx_checkpoint must be a checkpoint or its name, not {kind}")
    fix = "Check its name, and load the modules of custom actions with --gx-import"
    with using_context(context), _loading(f"the checkpoint {given!r}", fix):
        return context.checkpoints.get(given)


def _whole_suite(context: AbstractDataContext | None, suite: object, asset: str = "") -> GxSuite:
    """Copy a suite, and fail if its store has an expectation that was dropped as unknown."""
    if not isinstance(suite, gx.ExpectationSuite):
        raise UsageError(
            f"gates must be paths or ExpectationSuite objects, not {type(suite).__name__}. Pass a "
            "context as gx_context, and a checkpoint as gx_checkpoint"
        )
    copy = suite_from_object(suite, asset)
    if context is not None and suite.id:
        store = context.expectations_store
        key = store.get_key(name=suite.name, id=suite.id)
        if store.has_key(key):
            saved: Any = store.get(key)
            for entry in saved["expectations"]:
                expectation_class(entry["type"], copy.where)  # It raises for an unknown type.
    return copy


def _store(
    context: AbstractDataContext,
    report: ValidationReport,
    runs: Sequence[SuiteRun],
    described: Sequence[SuiteRun],
) -> _Stored:
    for run in described:
        context.suites.add_or_update(run.suite)
    stored = {}
    for run in runs:
        suite = ExpectationSuiteIdentifier(run.suite.name)
        key = ValidationResultIdentifier(suite, run_identifier(report), BATCH)
        context.validation_results_store.set(key, run.validation)
        stored[key] = run.validation
    return stored


def _build_pages(context: AbstractDataContext, stored: _Stored) -> None:
    pages: list[Any] = [*stored, *(key.expectation_suite_identifier for key in stored)]
    context.build_data_docs(resource_identifiers=pages)


def _run_actions(checkpoint: gx.Checkpoint, report: ValidationReport, stored: _Stored) -> None:
    """Run the actions as `Checkpoint.run` does, which cannot take results that already exist."""
    result = CheckpointResult(
        run_id=run_identifier(report), run_results=stored, checkpoint_config=checkpoint
    )
    done = ActionContext()
    # Data Docs come first, so that notifications can link to them.
    actions = sorted(
        checkpoint.actions, key=lambda action: not isinstance(action, UpdateDataDocsAction)
    )
    for action in actions:
        try:
            done.update(action, action.run(checkpoint_result=result, action_context=done))
        except USER_ERRORS as error:
            # As with --on-failure, a broken notification must not stop the others or the job.
            # Nobody was notified, so it is logged as an error, which --quiet does not hide.
            why = f"{type(error).__name__}: {error}"
            structlog.get_logger().error("checkpoint action failed", action=action.name, why=why)


def _site_context(folder: Path) -> AbstractDataContext:

    def backend(*parts: str) -> dict[str, Any]:
        path = str(folder.absolute().joinpath(*parts))
        return {"class_name": "TupleFilesystemStoreBackend", "base_directory": path}

    defaults = InMemoryStoreBackendDefaults()
    for name in (defaults.expectations_store_name, defaults.validation_results_store_name):
        defaults.stores[name]["store_backend"] = backend(".stores", name)
    index = {"class_name": "DefaultSiteIndexBuilder", "validation_results_limit": _INDEXED_RESULTS}
    site = {"class_name": "SiteBuilder", "store_backend": backend(), "site_index_builder": index}
    config = DataContextConfig(store_backend_defaults=defaults, data_docs_sites={RUN_NAME: site})
    return gx.get_context(mode="ephemeral", project_config=config)


def _require_own_site(folder: Path) -> None:
    """Reject a folder with pages that building Data Docs would delete, unless clwl wrote them."""
    results_folder = folder / "validations"
    suites_folder = folder / "expectations"
    index = folder / "index.html"

    # A result's page is SUITE/RUN_NAME/TIME/BATCH.html, and that of its suite is SUITE.html.
    own_results = set(results_folder.glob(f"**/{RUN_NAME}/*/{BATCH}.html"))
    own_suites = {
        suites_folder / f"{page.parents[2].relative_to(results_folder)}.html"
        for page in own_results
    }

    paths = (*results_folder.rglob("*"), *suites_folder.rglob("*"))
    pages = {path for path in paths if path.is_file() and not path.name.startswith(".")}
    if index.is_file() and b"Data Docs created by Great Expectations" not in index.read_bytes():
        pages.add(index)
    others = pages - own_results - own_suites
    if others:
        raise UsageError(
            f"--data-docs {folder} has pages that clwl did not write, such as {min(others)}. "
            "Use --gx-context to add the results to your own site, or choose another folder"
        )
