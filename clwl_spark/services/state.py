"""List, verify, repair, export and import the queue managers' routing state."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from clwl_spark.checks.gates.outcomes import left_bindings
from clwl_spark.pipeline.maintenance.repair import RepairedBatch, repair
from clwl_spark.pipeline.maintenance.state_export import (
    MemoryTransfer,
    QmgrMemory,
    export_memory,
    import_memory,
    list_memories,
)
from clwl_spark.pipeline.maintenance.verify import MemoryMismatch, Verification, verify
from clwl_spark.pipeline.run import BESIDE_OUTCOMES
from clwl_spark.routing.options import route_options
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c

FOOTPRINT: Final = TableAccess(reads=(), needs=MESSAGES.name)
WRITING_FOOTPRINT: Final = replace(FOOTPRINT, writes=BESIDE_OUTCOMES)
"""The footprint of `repair_state` and `import_state`."""


@dataclass(frozen=True, slots=True)
class StateList:
    """The routing state of each queue manager that has sent messages."""

    lake: str
    queue_managers: Sequence[QmgrMemory]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl state list --json`."""
        return {"lake": self.lake, "queue_managers": [x.to_json() for x in self.queue_managers]}


@dataclass(frozen=True, slots=True)
class StateVerification:
    """The stored routing state, compared with a replay of the outcomes."""

    lake: str
    verdict: Verification

    @property
    def failed(self) -> bool:
        """Whether the two differ."""
        return bool(self.verdict.differences)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl state verify --json`."""
        return {"lake": self.lake, **self.verdict.to_json()}


@dataclass(frozen=True, slots=True)
class StateRepair:
    """The batches that were routed again."""

    lake: str
    batches: Sequence[RepairedBatch]

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl state repair --json`."""
        return {"lake": self.lake, "repaired": [x.to_json() for x in self.batches]}


@dataclass(frozen=True, slots=True)
class StateTransfer:
    """The routing state that was exported or imported."""

    lake: str
    transfer: MemoryTransfer

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl state export --json` and `clwl state import --json`."""
        return {"lake": self.lake, **self.transfer.to_json()}


def list_state(context: Context, qmgr: str | None = None) -> StateList:
    """Summarise the routing state of one queue manager, or of all."""
    memories = list_memories(context.lake, qmgr)
    if not memories:
        context.lake.expect(MESSAGES.name)  # A folder that is not a lake is an error.
    return StateList(context.lake.root, memories)


def verify_state(context: Context) -> StateVerification:
    """Replay the outcomes, and compare the result with the stored routing state."""
    verdict = verify(context.lake, context.progress)
    if verdict.outcomes or verdict.untold:
        # A bound message leaves no trace in the state, so the replay cannot see that it changed.
        strayed = sorted(left_bindings(context.lake).select(c.QMGR, c.PUT_SEQ).collect())
        verdict.differences += [
            MemoryMismatch(qmgr, f"bound message {put_seq}", "its binding's route", "another route")
            for qmgr, put_seq in strayed
        ]
    return StateVerification(context.lake.root, verdict)


def repair_state(context: Context) -> StateRepair:
    """Route again the batches whose rows are missing from the lake."""
    batches = repair(context.lake, route_options(context.settings), context.progress)
    return StateRepair(context.lake.root, batches)


def export_state(context: Context, file: Path) -> StateTransfer:
    """Write the routing state to a file."""
    return StateTransfer(context.lake.root, export_memory(context.lake, file))


def import_state(context: Context, file: Path, *, replace: bool = False) -> StateTransfer:
    """Read routing state from a file. `replace` allows it to overwrite the lake's own state."""
    wanted = route_options(context.settings).wanted
    transfer = import_memory(context.lake, file, replace=replace, wanted=wanted)
    return StateTransfer(context.lake.root, transfer)
