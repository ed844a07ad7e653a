"""Take back loads of messages."""

from collections.abc import Sequence
from dataclasses import dataclass

from clwl_spark.errors import UsageError
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import DATA_CHANGES, LOAD_REJECTS, LOADS
from clwl_spark.traffic import unload as unloading
from clwl_spark.traffic.writing import WITH_LOAD_ID


@dataclass(frozen=True, slots=True)
class UnloadOptions:
    """The options of `clwl unload`."""

    loads: Sequence[str]
    dry_run: bool = False

    def __post_init__(self) -> None:
        if not self.loads or not all(self.loads):
            raise UsageError("nothing to unload; specify a file or a load's ID")

    def footprint(self) -> TableAccess:
        """Return the tables that the unload reads and writes."""
        writes = (
            ()
            if self.dry_run
            else (*WITH_LOAD_ID, LOADS.name, LOAD_REJECTS.name, DATA_CHANGES.name)
        )
        return TableAccess(reads=(), writes=writes, scans_messages=True, needs=LOADS.name)


def unload(context: Context, options: UnloadOptions) -> unloading.UnloadSummary:
    """Remove the loads' messages, except those that another load also supplied."""
    return unloading.unload(context.lake, options.loads, dry_run=options.dry_run)
