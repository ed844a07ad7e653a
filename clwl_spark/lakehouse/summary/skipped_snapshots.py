"""Report the newer snapshots that an answer did not use, and why.

The snapshot catalog records them whenever it picks a snapshot by default or by time. Each front
end runs its commands within `watching_skipped`, so a command needs no code for this.
"""

import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NamedTuple

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.context import Context
from clwl_spark.snapshots.catalog import SnapshotHead, recording_skipped
from clwl_spark.tables import GATE_RESULTS
from clwl_spark.tables import columns as c


class SkippedSnapshot(NamedTuple):
    """A quarantined snapshot, the older one that was used in its place, and the reason."""

    snapshot_id: str
    used: str | None
    reason: str


@contextmanager
def watching_skipped(context: Context) -> Iterator[Callable[[], list[SkippedSnapshot]]]:
    """Yield a function that lists the snapshots skipped in a `with` block for failed validation."""
    with recording_skipped() as recorded:
        yield lambda: _with_reasons(context, recorded) if recorded else []


def skipped_json(skipped: Sequence[SkippedSnapshot]) -> dict[str, Any]:
    """Return the `skipped_snapshots` key for JSON output; empty if no snapshot was skipped."""
    return {"skipped_snapshots": [snapshot._asdict() for snapshot in skipped]} if skipped else {}


def skipped_text(context: Context, skipped: Sequence[SkippedSnapshot]) -> str:
    """Return the warning that an answer uses an older snapshot, as newer ones are quarantined."""
    *others, last = skipped
    location = context.settings.lake or context.settings.catalog or context.lake.root
    arguments = ["clwl", "validate", context.lake.option, location, "--snapshot", last.snapshot_id]
    more = f" So are {len(others):,} more." if others else ""
    return (
        f"this answer uses snapshot '{last.used}'. The newer snapshot '{last.snapshot_id}' is "
        f"quarantined, because {last.reason}.{more} For details: {shlex.join(arguments)} --explain"
    )


def _with_reasons(
    context: Context, recorded: Mapping[SnapshotHead, str | None]
) -> list[SkippedSnapshot]:
    """Return the skipped snapshots, oldest first, each with why it is quarantined.

    `recorded` maps each skipped snapshot to the ID of the one that was used instead, if any.
    """
    heads = sorted(recorded, key=lambda head: head.order)
    snapshot_ids = tuple(head.snapshot_id for head in heads)
    # The answer is cached until the table of gate results changes.
    failed_gates = context.cached(
        ("failed gates", snapshot_ids),
        [GATE_RESULTS.name],
        lambda: _failed_gates(context, snapshot_ids),
    )
    return [
        SkippedSnapshot(head.snapshot_id, recorded[head], _quarantine_reason(head, failed_gates))
        for head in heads
    ]


def _quarantine_reason(head: SnapshotHead, failed_gates: Mapping[str, list[str]]) -> str:
    if head.being_written:
        return "it is only partly written"
    # If no gate has failed, its status must have been set in some other way.
    failed = failed_gates.get(head.snapshot_id)
    return f"it failed validation ({first_names(failed)})" if failed else "its status was changed"


def _failed_gates(context: Context, snapshots: Sequence[str]) -> dict[str, list[str]]:
    """Return the error gates that each snapshot failed in its latest failed validation."""
    columns = (c.SNAPSHOT_ID, "judged_at", "gate", "severity", "verdict")
    rows = context.source.in_memory(GATE_RESULTS.name, c.SNAPSHOT_ID, snapshots, names=columns)
    gates_by_validation: dict[tuple[str, object], list[str]] = {}
    for row in rows.sort_by("judged_at").to_pylist():
        if row["severity"] == "error" and row["verdict"] == "FAILED":
            validation = (row[c.SNAPSHOT_ID], row["judged_at"])
            gates_by_validation.setdefault(validation, []).append(row["gate"])
    # The validations are in order of time, so a snapshot's latest one overwrites the others.
    return {snapshot_id: sorted(gates) for (snapshot_id, _), gates in gates_by_validation.items()}
