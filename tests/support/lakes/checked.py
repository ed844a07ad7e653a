"""Let routing use a made-up topology as it is, although the built-in gates would quarantine it."""

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import GATE_RESULTS
from support.random_cases.worlds import put_rows


def mark_checked(lake: Lake) -> Lake:
    """Record that every snapshot of a lake has passed a validation, and return the lake."""
    passed = {"validation_id": "made-up", "gate": "none", "scope": "topology", "verdict": "PASSED"}
    rows = [
        passed | {"snapshot_id": head["snapshot_id"], "snapshot_loaded_at": head["loaded_at"]}
        for head in lake.rows("snapshots")
    ]
    lake.create([GATE_RESULTS])
    put_rows(lake, GATE_RESULTS.name, rows)
    return lake
