"""What every command starts with: its settings, a screen, logs and the open lake."""

import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from rich.text import Text

from clwl_spark.cli.failures import refusals_named
from clwl_spark.cli.options import Common, LakeOrFiles
from clwl_spark.cli.screen import Screen, note
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.errors import UsageError
from clwl_spark.pipeline.engines.workers import start_soon
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.services.session import plan_session, plan_without_lake, use_case
from clwl_spark.services.skipped import skipped_json, skipped_text, watching_skipped
from clwl_spark.settings import Settings
from clwl_spark.spark.command_session import commanded
from clwl_spark.spark.embedded import without_panic_texts
from clwl_spark.store.lake import Lake
from clwl_spark.store.sessions import Engine, is_given

_SHOWN_REJECTS: Final = 10


@dataclass(frozen=True, slots=True)
class Work:
    """What a command works with."""

    context: Context
    screen: Screen

    @property
    def settings(self) -> Settings:
        """The settings in effect."""
        return self.context.settings

    @property
    def lake(self) -> Lake:
        """The lake's tables."""
        return self.context.lake

    @contextmanager
    def progress(self, event: str) -> Iterator[Context]:
        """Yield the context for a service whose progress is shown."""
        with self.screen.progress(event) as on_progress:
            yield replace(self.context, progress=on_progress)

    def command(self, name: str, *words: str) -> str:
        """A command about the same lake, as a shell takes it."""
        return shlex.join(["clwl", name, *self.context.arguments, *words])


@contextmanager
def at_work(
    command: str,
    common: Common,
    options: Mapping[str, str | None] | None = None,
    *,
    uses: TableAccess | None = None,
    has_lake: bool = True,
) -> Iterator[Work]:
    """Give a command its screen, its logs and the open lake.

    Args:
        command: name of the command, for logs and Spark.
        common: the options that every command has.
        options: settings that the command's own options override; None = not given.
        uses: the service's footprint; None = it reads the topology.
        has_lake: False opens only a session, as --files does.

    Raises:
        SettingsError: a setting is unknown or invalid.
        PlanRefusedError: the embedded engine failed.
    """
    settings = settings_of(common, options)
    uses = uses or TableAccess()
    files = _files_of(common)
    plan = plan_session(settings, uses) if has_lake and not files else plan_without_lake(settings)
    engine = plan.choice.engine
    is_embedded, is_own = engine is Engine.EMBEDDED, not is_given()
    if plan.needs_workers:
        start_soon()
    with without_panic_texts() if is_embedded and not common.verbose else nullcontext():
        screen = replace(screen_of(common, settings, command), engine=str(engine))
        with (
            screen.others_to_stderr(),
            plan.open(f"clwl {command}") as opened,
            commanded(opened.source.spark, verbose=common.verbose) if is_own else nullcontext(),
        ):
            context, rejected = _read_files(opened, files) if files else (opened, {})
            with (
                refusals_named(command) if is_embedded else nullcontext(),
                use_case(context, command, uses),
                watching_skipped(context) as skipped,
            ):
                yield Work(
                    context, replace(screen, extra=lambda: skipped_json(skipped()) | rejected)
                )
                # The demo describes its quarantined snapshot itself.
                if not common.as_json and command != "demo" and (newer := skipped()):
                    note(f"warning: {skipped_text(context, newer)}")
            where = "computed in this process, without Java" if is_embedded else "computed by Spark"
            screen.show(Text(f"engine: {engine} ({where})", "dim"))


def _files_of(common: Common) -> LakeOrFiles | None:
    """Return the options if they name files to answer from."""
    if not isinstance(common, LakeOrFiles):
        return None
    if common.files and (common.lake or common.catalog):
        raise UsageError("--files cannot be combined with --lake or --catalog; specify only one")
    if not common.files and (common.observer or common.encoding or common.member):
        raise UsageError("--observer, --encoding and --member need --files")
    return common if common.files else None


def _read_files(context: Context, given: LakeOrFiles) -> tuple[Context, dict[str, Any]]:
    """Read --files and warn of rejected records. Return the context, and their JSON key."""
    # The parsers take time to import, and most commands on a lake do not need them.
    from clwl_spark.services.files import Files, with_files  # noqa: PLC0415

    files = Files(given.files, given.observer, given.encoding, given.member)
    notes: list[str] = []
    context, rejects = with_files(context, files, notes)
    for text in notes:
        note(f"note: {text}")
    for x in rejects[:_SHOWN_REJECTS]:
        note(f"warning: {x.file}:{x.line} was skipped: {x.reason}")
    if more := len(rejects[_SHOWN_REJECTS:]):
        note(f"warning: {more:,} more records were skipped; --json lists them all")
    return context, {"rejects": [asdict(x) for x in rejects]} if rejects else {}
