"""`clwl state`: list, verify, repair, export and import the queue managers' routing state."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import TYPE_CHECKING, Any

from clwl_spark.cli.base import flags
from clwl_spark.cli.base.options import Options, TableAccess, TextParts, flag, switch
from clwl_spark.cli.base.runner import Common, execute
from clwl_spark.errors import UsageError
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import json_list

if TYPE_CHECKING:
    from clwl_spark.lakehouse.context import Context
    from clwl_spark.lakehouse.maintenance.repair import RepairedBatch
    from clwl_spark.lakehouse.maintenance.verify import Verification
    from clwl_spark.lakehouse.route.state_export import QmgrStateSummary, TransferredState


class StateAction(StrEnum):
    LIST = "list"
    VERIFY = "verify"
    REPAIR = "repair"
    EXPORT = "export"
    IMPORT = "import"


@dataclass(frozen=True)
class StateOptions(Options):
    action: str = flag(
        "[ACTION]",
        "What to do with the routing state: the round-robin counters and bindings that `clwl "
        "route` saves so that its next run can continue. verify recomputes it and compares, "
        "repair recreates lost rows, and export and import copy it through a file. Default: list "
        "it.",
        default=StateAction.LIST,
    )
    file: Path | None = flag(
        "[FILE]",
        "With export or import: the Parquet file to write the routing state to, or to read it "
        "from.",
        kind=Path,
    )
    qmgr: str | None = flag(
        "--qmgr QM", "Show the saved round-robin counters and bindings of this queue manager only."
    )
    replace: bool = switch(
        "--replace",
        "With import: overwrite the routing state (round-robin counters and bindings) that the "
        "lake already has.",
    )
    exit: str | None = flags.exit_function()

    def __post_init__(self) -> None:
        needs_file = self.action in (StateAction.EXPORT, StateAction.IMPORT)
        if needs_file and self.file is None:
            raise UsageError(
                f"clwl state {self.action} needs a file name, such as `clwl state "
                f"{self.action} state.parquet`"
            )
        if self.file is not None and not needs_file:
            raise UsageError(f"clwl state {self.action} takes no file; remove {self.file}")
        if self.qmgr is not None and self.action != StateAction.LIST:
            raise UsageError(
                f"clwl state {self.action} always applies to all queue managers; remove --qmgr"
            )

    def table_access(self) -> TableAccess:
        from clwl_spark.lakehouse.route.run import WRITTEN_BY_ROW
        from clwl_spark.tables import MESSAGES

        writes = WRITTEN_BY_ROW if self.action in (StateAction.REPAIR, StateAction.IMPORT) else ()
        return TableAccess((), writes, needs=MESSAGES.name)


@dataclass(frozen=True, slots=True)
class StateList:
    """The routing state of each queue manager that has sent messages."""

    lake: str
    queue_managers: Sequence[QmgrStateSummary]

    def to_json(self) -> dict[str, Any]:
        return {"lake": self.lake, "queue_managers": json_list(self.queue_managers)}


@dataclass(frozen=True, slots=True)
class StateVerification:
    """The stored routing state, compared with a replay of the outcomes."""

    lake: str
    verdict: Verification

    @property
    def failed(self) -> bool:
        """Whether stored round-robin counters or bindings differ from recomputed ones."""
        return bool(self.verdict.differences)

    def to_json(self) -> dict[str, Any]:
        return {"lake": self.lake, **self.verdict.to_json()}


@dataclass(frozen=True, slots=True)
class StateRepair:
    """The batches that were routed again."""

    lake: str
    batches: Sequence[RepairedBatch]

    def to_json(self) -> dict[str, Any]:
        return {"lake": self.lake, "repaired": json_list(self.batches)}


@dataclass(frozen=True, slots=True)
class StateTransfer:
    """The routing state that was exported or imported."""

    lake: str
    transfer: TransferredState

    def to_json(self) -> dict[str, Any]:
        return {"lake": self.lake, **self.transfer.to_json()}


def run(context: Context, options: StateOptions) -> StateList:
    """Summarise the stored round-robin counters and bindings of one queue manager, or of all."""
    from clwl_spark.lakehouse.route.state_export import list_states
    from clwl_spark.tables import MESSAGES

    states = list_states(context.lake, options.qmgr)
    if not states:
        context.lake.expect(MESSAGES.name)  # A folder that is not a lake is an error.
    return StateList(context.lake.root, states)


def show(_context: Context, _options: StateOptions, result: StateList) -> TextParts:
    from clwl_spark.cli.screen.lake import state_table

    yield state_table(result.queue_managers)


def verify_state(context: Context, _options: StateOptions) -> StateVerification:
    """Recompute round-robin counters and bindings from routed messages; return any mismatches."""
    from clwl_spark.lakehouse.maintenance.verify import StateMismatch, verify
    from clwl_spark.lakehouse.validate.reconcile import left_bindings
    from clwl_spark.tables import columns as c

    verdict = verify(context.lake, context.progress)
    if verdict.outcomes or verdict.untold:
        # A bound message leaves no trace in the state, so the replay cannot see that it changed.
        strayed = sorted(left_bindings(context.lake).select(c.QMGR, c.PUT_SEQ).collect())
        verdict.differences += [
            StateMismatch(qmgr, f"bound message {put_seq}", "its binding's route", "another route")
            for qmgr, put_seq in strayed
        ]
    return StateVerification(context.lake.root, verdict)


def _show_verification(
    _context: Context, _options: StateOptions, result: StateVerification
) -> TextParts:
    from clwl_spark.cli.screen.terminal import Listing

    verdict = result.verdict
    rows = [[x.qmgr, x.what, x.remembered, x.replayed] for x in verdict.differences]
    headings = ("Queue manager", "Item", "Stored state", "Replayed from outcomes")
    compared = f"{verdict.queue_managers} queue manager(s), {counted(verdict.outcomes, 'outcome')}"
    title = (
        f"{len(rows)} difference(s); compared: {compared}, {counted(verdict.bindings, 'binding')}"
    )
    yield Listing(headings, rows, title=title) if rows else title
    yield from (f"{qmgr}: cannot be verified: {why}" for qmgr, why in verdict.untold.items())


def repair_state(context: Context, _options: StateOptions) -> StateRepair:
    """Route completed message batches again, to restore result rows that the lake has lost."""
    from clwl_spark.lakehouse.maintenance.repair import repair
    from clwl_spark.routing.options import route_options

    batches = repair(context.lake, route_options(context.settings), context.progress)
    return StateRepair(context.lake.root, batches)


def _show_repair(_context: Context, _options: StateOptions, result: StateRepair) -> TextParts:
    from clwl_spark.cli.screen.terminal import Listing

    rows = [[f"{x.batch_id}", f"{x.messages:,}", ", ".join(x.tables)] for x in result.batches]
    headings, title = ("Batch", "Messages", "Tables"), f"{len(rows)} batch(es) routed again"
    yield Listing(headings, rows, headings[:2], title)


def transfer_state(context: Context, options: StateOptions) -> StateTransfer:
    """Export the round-robin counters and bindings to a Parquet file, or import them from it."""
    from clwl_spark.lakehouse.route.state_export import export_routing_state, import_routing_state
    from clwl_spark.routing.options import route_options

    lake, file = context.lake, Path(options.file or "")
    if options.action == StateAction.EXPORT:
        return StateTransfer(lake.root, export_routing_state(lake, file))
    semantics = route_options(context.settings).wanted
    return StateTransfer(
        lake.root, import_routing_state(lake, file, replace=options.replace, wanted=semantics)
    )


def _show_transfer(
    _context: Context, options: StateOptions, result: StateTransfer
) -> Iterator[str]:
    moved = result.transfer
    state = f"the routing state of {moved.queue_managers} queue manager(s)"
    if options.action == StateAction.EXPORT:
        yield f"Exported {state} to {moved.file}"
    else:
        replaced = f"; replaced the previous state of {moved.replaced} queue manager(s)"
        yield f"Imported {state} from {moved.file}{replaced if moved.replaced else ''}"


def main(common: Common, options: StateOptions) -> int:
    """Show, verify, repair, export or import the routing state kept between batches.

    For each queue manager, the state holds the number of choices made, the round-robin history of
    its channels, the bindings of opens and groups, and the highest put_seq.

    verify replays the outcomes and exits with code 1 if they do not match the state. repair
    restores rows that were lost from completed batches by routing those batches again. export and
    import move the state to another lake.

    [bold]Examples[/bold]

    clwl state --lake build/lake --qmgr QM1

    clwl state verify --lake build/lake

    clwl state repair --lake build/lake

    clwl state export memory.parquet --lake build/lake

    clwl state import memory.parquet --lake other/lake
    """
    if options.action == StateAction.LIST:
        return execute(common, options, run, show)
    if options.action == StateAction.VERIFY:
        return execute(
            common,
            options,
            verify_state,
            _show_verification,
            progress="verify",
            exit_code=lambda _, result: int(result.failed),
        )
    if options.action == StateAction.REPAIR:
        return execute(common, options, repair_state, _show_repair, progress="repair")
    return execute(common, options, transfer_state, _show_transfer)
