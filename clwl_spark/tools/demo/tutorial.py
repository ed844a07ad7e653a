"""The steps of the tutorial's story for `clwl demo`: three days, a fix and a gate."""

import shutil
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from pyspark.sql import functions as F

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.load.samples import samples_folder
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.validate.evaluate import IN_MEMORY_ROWS, run_rules, snapshot_gate_input
from clwl_spark.lakehouse.validate.results import GateResult, GateScope
from clwl_spark.lakehouse.validate.suites import Gates, SqlRule, load_gates
from clwl_spark.lakehouse.validate.views import read_gate_tables
from clwl_spark.tables import columns as c
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.demo.demo import check_is_demo

FILES: Final = samples_folder() / "tutorial"
_DATES: Final = {21: "monday", 22: "tuesday", 23: "wednesday"}
DAYS: Final = {
    name: TimeSpan(datetime(2026, 9, day, tzinfo=UTC), datetime(2026, 9, day + 1, tzinfo=UTC))
    for day, name in _DATES.items()
}
PERIOD: Final = "2026-09-21/2026-09-24"
OUTAGE_DAY: Final = "tuesday"


def check_lake(lake: Lake) -> None:
    """Raise `LakeStateError` if the lake has snapshots that the tutorial did not create.

    The tutorial's are recognized by their names and times.
    """
    captured = F.col(c.VALID_FROM).isin([datetime(2026, 9, day, 6, tzinfo=UTC) for day in _DATES])
    name = F.col(c.SNAPSHOT_ID)
    # The snapshots that are derived from the outage's events are named DAY@TIME.
    check_is_demo(lake, (name.isin(*DAYS) & captured) | name.startswith(f"{OUTAGE_DAY}@"))


def copy_samples(folder: Path) -> None:
    """Copy the sample files to `data/samples` in a folder. Existing files are not overwritten."""
    samples = samples_folder()
    try:
        for file in sorted(samples.rglob("*")):
            copy = folder / "data/samples" / file.relative_to(samples)
            if file.is_file() and not copy.exists():
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(file, copy)
    except OSError as error:
        raise UsageError(
            f"cannot copy the sample files to {folder}: {error.strerror}. Specify another folder "
            "with --tutorial"
        ) from error


def run_gate(lake: Lake) -> GateResult:
    """Run the tutorial's gate on the morning of the outage, without quarantining the snapshot."""
    own = load_gates(GateScope.TOPOLOGY, [FILES / "two-depots.yml"]).user_gates
    gates = Gates((), tuple(gate for gate in own if isinstance(gate, SqlRule)))
    rows = read_gate_tables(lake, OUTAGE_DAY, IN_MEMORY_ROWS)
    (result,) = run_rules(gates.rules, snapshot_gate_input(lake, rows, gates))
    return result
