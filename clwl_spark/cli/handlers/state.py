"""`clwl state`: what the queue managers remember, listed, verified, repaired and moved."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from clwl_spark.cli.commands.state import StateAction, StateWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import Work, at_work
from clwl_spark.errors import UsageError
from clwl_spark.render.lake import state_table
from clwl_spark.render.terminal import Listing
from clwl_spark.services import state as service

_WITH_FILE: Final = (StateAction.EXPORT, StateAction.IMPORT)
_WRITING: Final = (StateAction.REPAIR, StateAction.IMPORT)


def run(common: Common, options: StateWords) -> int:
    """Do what is asked for, and return the exit code."""
    _refuse_misfits(options)
    own = {"exit": options.exit}
    uses = service.WRITING_FOOTPRINT if options.action in _WRITING else service.FOOTPRINT
    with at_work("state", common, own, uses=uses) as work:
        return _ACTIONS[options.action](work, options)


def _refuse_misfits(options: StateWords) -> None:
    """Refuse arguments that do not belong together.

    Raises:
        UsageError: a file is missing, or there is one too many; --qmgr with an action.
    """
    wants_file = options.action in _WITH_FILE
    if wants_file and options.file is None:
        raise UsageError(
            f"clwl state {options.action} needs a file name, such as `clwl state "
            f"{options.action} state.parquet`"
        )
    if options.file is not None and not wants_file:
        raise UsageError(f"clwl state {options.action} takes no file; remove {options.file}")
    if options.qmgr is not None and options.action != StateAction.LIST:
        raise UsageError(
            f"clwl state {options.action} always applies to all queue managers; remove --qmgr"
        )


def _list(work: Work, options: StateWords) -> int:
    result = service.list_state(work.context, options.qmgr)
    memories = result.queue_managers
    work.screen.document(result.to_json())
    work.screen.show(state_table(memories))
    if any(x.bindings is None for x in memories):
        work.screen.show(
            "An earlier release keeps this lake's bindings in the Spark checkpoint. "
            "The next `clwl route` moves them into the lake; that run needs a JVM."
        )
    return 0


def _verify(work: Work, _options: StateWords) -> int:
    with work.progress("verify") as context:
        result = service.verify_state(context)
    work.screen.document(result.to_json())
    verdict = result.verdict
    rows = [[x.qmgr, x.what, x.remembered, x.replayed] for x in verdict.differences]
    headings = ("Queue manager", "Item", "Stored state", "Replayed from outcomes")
    compared = f"{verdict.queue_managers} queue manager(s), {verdict.outcomes:,} outcomes"
    title = f"{len(rows)} difference(s); compared: {compared}, {verdict.bindings:,} bindings"
    untold = [f"{qmgr}: cannot be verified: {why}" for qmgr, why in verdict.untold.items()]
    work.screen.show(Listing(headings, rows, title=title) if rows else title, *untold)
    return 1 if result.failed else 0


def _repair(work: Work, _options: StateWords) -> int:
    with work.progress("repair") as context:
        result = service.repair_state(context)
    work.screen.document(result.to_json())
    batches = result.batches
    rows = [[f"{x.batch_id}", f"{x.messages:,}", ", ".join(x.tables)] for x in batches]
    headings, title = ("Batch", "Messages", "Tables"), f"{len(batches)} batch(es) routed again"
    work.screen.show(Listing(headings, rows, headings[:2], title))
    return 0


def _export(work: Work, options: StateWords) -> int:
    result = service.export_state(work.context, _file(options))
    count, file = result.transfer.queue_managers, result.transfer.file
    work.screen.document(result.to_json())
    work.screen.show(f"Exported the routing state of {count} queue manager(s) to {file}")
    return 0


def _import(work: Work, options: StateWords) -> int:
    result = service.import_state(work.context, _file(options), replace=options.replace)
    moved = result.transfer
    line = (
        f"Imported the routing state of {moved.queue_managers} queue manager(s) from {moved.file}"
    )
    if moved.replaced:
        line += f"; replaced the previous state of {moved.replaced} queue manager(s)"
    work.screen.document(result.to_json())
    work.screen.show(line)
    return 0


def _file(options: StateWords) -> Path:
    """The file that is named; `_refuse_misfits` has seen to it that there is one."""
    return Path(options.file or "")


_ACTIONS: Final[Mapping[StateAction, Callable[[Work, StateWords], int]]] = {
    StateAction.LIST: _list,
    StateAction.VERIFY: _verify,
    StateAction.REPAIR: _repair,
    StateAction.EXPORT: _export,
    StateAction.IMPORT: _import,
}
