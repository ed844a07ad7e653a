"""Run a command for the command line: read the settings, open the lake, and print the result."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, flag, switch
from clwl_spark.errors import UsageError
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import HasJson
from clwl_spark.spark.collector import collector_paused

if TYPE_CHECKING:
    from rich.console import RenderableType

    from clwl_spark.cli.screen.streams import Screen
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.counts.covered_period import CoveredPeriod
    from clwl_spark.settings import Settings

_LAKE_PANEL: Final = "Lake and settings"
_OUTPUT_PANEL: Final = "Output"
_SHOWN_REJECTS: Final = 10


_Options = TypeVar("_Options", bound=Options)
_Result = TypeVar("_Result", bound=HasJson)


@dataclass(frozen=True)
class Common:
    """Options that every command has."""

    lake: str | None = flag(
        "--lake DIR",
        "Folder or URI of the lake: the Delta tables in which clwl keeps the cluster's "
        "configuration, the messages and its predictions.",
        panel=_LAKE_PANEL,
    )
    catalog: str | None = flag(
        "--catalog CATALOG.SCHEMA",
        "Keep clwl's tables in this Spark catalog schema, such as main.mq, instead of in a --lake "
        "folder.",
        panel=_LAKE_PANEL,
    )
    config: Path | None = flag(
        "--config FILE",
        "TOML file of settings that override the defaults. The file conf/default.toml describes "
        "every setting.",
        kind=Path,
        panel=_LAKE_PANEL,
    )
    assignments: Sequence[str] = flag(
        "--set KEY=VALUE",
        "Override one setting of the --config file or its defaults, such as "
        "worker_memory_mib=1024. May be repeated.",
        default=(),
        panel=_LAKE_PANEL,
    )
    engine: str | None = flag(
        "--engine auto|embedded|spark",
        "What does the computing. embedded runs inside this process and needs no Java. spark uses "
        "Apache Spark. The default, auto, picks one by the location and "
        "size of the data.",
        panel=_LAKE_PANEL,
    )
    profile: str | None = flag(
        "--profile serverless",
        "Set to serverless to avoid the Spark features, such as caching, that Databricks "
        "serverless compute does not support. By default, all features are used.",
        panel=_LAKE_PANEL,
    )
    as_json: bool = switch(
        "--json",
        "Print the result as one JSON document on standard output.",
        panel=_OUTPUT_PANEL,
    )
    quiet: bool = switch("--quiet -q", "Do not print progress or the summary.", panel=_OUTPUT_PANEL)
    verbose: bool = switch(
        "--verbose -v",
        "Print debug logs, and the traceback of any error.",
        panel=_OUTPUT_PANEL,
    )
    log: str | None = flag(
        "--log auto|text|json",
        "Format of the logs on standard error. The default, auto, uses text on a terminal and in "
        "the demo, and JSON otherwise.",
        panel=_OUTPUT_PANEL,
    )


@dataclass(frozen=True)
class LakeOrFiles(Common):
    """The common options of a command that can also answer from files."""

    files: Sequence[Path] = flag(
        "--files PATH",
        "Answer from this file or folder of MQSC, dumps, DISPLAY output or tables instead of a "
        "lake. Nothing is stored. May be repeated.",
        default=(),
        kind=list[Path],
        panel=flags.FILES_PANEL,
    )
    observer: str | None = flags.observer()
    encoding: str | None = flags.encoding()
    member: Sequence[str] = flags.member()
    topology_map: Mapping[str, str] = flags.topology_map(panel=flags.FILES_PANEL)
    ignore_columns: Sequence[str] = flags.ignore_columns(panel=flags.FILES_PANEL)


def execute(  # noqa: PLR0913
    common: Common,
    options: _Options,
    run: Callable[[Context, _Options], _Result],
    show: Callable[[Context, _Options, _Result], Iterable[RenderableType]] | None,
    *,
    progress: str = "",
    notes: Callable[[_Options, _Result], Iterable[str]] | None = None,
    exit_code: Callable[[_Options, _Result], int] | None = None,
) -> int:
    """Open the lake, call `run`, print its result, and return the exit code.

    Args:
        show: yields the result's text; None prints no text.
        progress: the log event under which `run` reports its progress; blank shows no progress.
        notes: yields lines for standard error, which come before the result.
        exit_code: is called after the lake is closed. Without it, the exit code is 0.
    """
    with open_lake(common, options) as (context, screen):
        with showing_progress(context, screen, progress) as reporting:
            result = run(reporting, options)
        if notes:
            screen.note(*notes(options, result))
        parts = show(context, options, result) if show else ()
        print_result(screen, result, parts, options.stated_period(context))
    return exit_code(options, result) if exit_code else 0


def print_result(
    screen: Screen,
    result: HasJson,
    parts: Iterable[RenderableType],
    period: CoveredPeriod | None = None,
) -> None:
    """Print a result as JSON or as text. Its period follows the verdict on the first line."""
    document = result.to_json()
    screen.document({**document, "period": period.to_json()} if period else document)
    if text := [*parts]:
        screen.show(text[0], *([period.text] if period else []), *text[1:])


@contextmanager
def open_lake(
    common: Common, options: Options, *, tables: TableAccess | None = None, has_lake: bool = True
) -> Iterator[tuple[Context, Screen]]:
    """Start logging and a Spark session for a command; yield the lake's context and a printer.

    Args:
        tables: replaces the `table_access` of the options.
        has_lake: False opens only a session, as --files does.

    Raises:
        SettingsError: a setting is unknown or invalid.
        PlanRefusedError: the embedded engine failed.
    """
    with collector_paused():
        from rich.text import Text

        from clwl_spark.cli.base import failures, session
        from clwl_spark.engines import Engine, is_session_given
        from clwl_spark.lakehouse.route.engines.workers import start_fork_server
        from clwl_spark.spark.command_session import stopping_on_signal
        from clwl_spark.spark.embedded import without_panic_texts

        command, tables = options.command, tables or options.table_access()
    settings = load_settings(common, options)
    files = _file_options(common)
    span = options.period_read()
    plan = (
        session.plan_session(settings, tables, span)
        if has_lake and not files
        else session.plan_without_lake(settings)
    )
    engine = plan.choice.engine
    is_embedded, starts_session = engine is Engine.EMBEDDED, not is_session_given()
    if plan.needs_workers:
        start_fork_server()
    with ExitStack() as outer:
        if is_embedded and not common.verbose:
            outer.enter_context(without_panic_texts())
        screen = replace(open_screen(common, options, settings), engine=str(engine))
        outer.enter_context(screen.others_to_stderr())
        opened = outer.enter_context(plan.open(f"clwl {command}"))
        if starts_session:
            outer.enter_context(stopping_on_signal(opened.source.spark, verbose=common.verbose))
        else:
            opened = outer.enter_context(session.in_session_copy(opened))
        context, rejected = _read_files(opened, files) if files else (opened, {})
        with (
            failures.explaining_engine_errors(command) if is_embedded else nullcontext(),
            session.command_scope(context, command, tables),
            _reporting_skipped(context, screen, rejected, command) as reporting,
        ):
            yield options.narrow(context), reporting
        where = "computed in this process, without Java" if is_embedded else "computed by Spark"
        screen.show(Text(f"engine: {engine} ({where})", "dim"))


@contextmanager
def _reporting_skipped(
    context: Context, screen: Screen, extra: Mapping[str, Any], command: str
) -> Iterator[Screen]:
    """Yield an output printer that also names newer snapshots ignored for failing validation.

    They are added to the JSON, or else printed as a warning when the `with` block ends.
    """
    from clwl_spark.lakehouse.summary.skipped_snapshots import (
        skipped_json,
        skipped_text,
        watching_skipped,
    )

    with watching_skipped(context) as skipped:
        yield replace(screen, extra=lambda: {**skipped_json(skipped()), **extra})
        # The demo describes its quarantined snapshot itself.
        if not screen.as_json and command != "demo" and (newer := skipped()):
            screen.note(f"warning: {skipped_text(context, newer)}")


@contextmanager
def showing_progress(context: Context, screen: Screen, event: str) -> Iterator[Context]:
    """Yield a command context that shows progress as a bar or logs it, unless `event` is blank."""
    with screen.progress(event) if event else nullcontext(context.progress) as on_progress:
        yield replace(context, progress=on_progress)


def load_settings(common: Common, options: Options | None = None) -> Settings:
    """Read the settings: defaults, `--config`, `--set`, and then the flags that override them.

    From now on, this process uses their [storage] section to reach object stores.
    """
    from clwl_spark.settings import read_settings
    from clwl_spark.spark.filesystem import access

    overrides = {x: getattr(common, x) for x in ("lake", "catalog", "log", "engine", "profile")}
    overrides |= options.setting_overrides() if options else {}
    if common.lake is not None and common.catalog is not None:
        raise UsageError("--lake and --catalog cannot be combined; specify only one")
    settings = read_settings(common.config, common.assignments, overrides)
    access.use_storage(settings.storage)
    return settings


def open_screen(
    common: Common, options: Options, settings: Settings | None = None, *, with_spark: bool = True
) -> Screen:
    """Start logging, and return the `Screen` that prints a command's text or JSON output."""
    from clwl_spark.cli.screen.streams import Screen
    from clwl_spark.logs import start_logs

    log = (settings or load_settings(common)).log
    start_logs(
        options.command, log, quiet=common.quiet, verbose=common.verbose, with_spark=with_spark
    )
    return Screen(sys.stdout, as_json=common.as_json, quiet=common.quiet)


def _file_options(common: Common) -> LakeOrFiles | None:
    """Return the CLI options if they read MQ files (--files) instead of a lake, else None.

    Conflicting flags raise `UsageError`.
    """
    if not isinstance(common, LakeOrFiles):
        return None
    if common.files and (common.lake or common.catalog):
        raise UsageError("--files cannot be combined with --lake or --catalog; specify only one")
    if not common.files and (common.topology_map or common.ignore_columns):
        raise UsageError("--topology-map and --ignore-columns need --files")
    if not common.files and (common.observer or common.encoding or common.member):
        raise UsageError("--observer, --encoding and --member need --files")
    return common if common.files else None


def _read_files(context: Context, given: LakeOrFiles) -> tuple[Context, dict[str, Any]]:
    """Parse the MQ configuration in --files into tables in memory, for a command to run on.

    It returns the command's context, and the rejected records as JSON. The first of those are also
    printed as warnings.
    """
    from clwl_spark.cli.screen.streams import note
    from clwl_spark.lakehouse.ingest.in_memory import open_files
    from clwl_spark.snapshots.from_files import Files

    files = Files(
        given.files,
        given.observer,
        given.encoding,
        given.member,
        given.topology_map,
        given.ignore_columns,
    )
    notes: list[str] = []
    context, rejects = open_files(context, files, notes)
    for text in notes:
        note(f"note: {text}")
    for x in rejects[:_SHOWN_REJECTS]:
        note(f"warning: {x.file}:{x.line} was skipped: {x.reason}")
    if more := len(rejects[_SHOWN_REJECTS:]):
        records = counted(more, "more record was", "more records were")
        note(f"warning: {records} skipped; --json lists them all")
    return context, {"rejects": [asdict(x) for x in rejects]} if rejects else {}
