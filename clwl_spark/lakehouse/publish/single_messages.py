"""Decide when the views of single messages may switch to the new results."""

from clwl_spark.lakehouse.runs.staleness import stale_causes
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.unpublished import show_new_rows, unpublished_entries
from clwl_spark.tables import RUNS
from clwl_spark.tables import columns as c
from clwl_spark.tables.changes import COMMAND_ID, WRITER_ID


def publish_single_messages(lake: Lake) -> None:
    """Show the new rows in `puts`. The caller has finished every run, and followed the waits.

    A killed command may have replaced or renumbered only some of a day's puts. The old rows then
    stay until a command routes, so that an `ingest` in between does not show that state.
    """
    entries = unpublished_entries(lake)
    own_writers = {entry[WRITER_ID] for entry in entries if entry[COMMAND_ID] == lake.command_id}
    was_killed = any(entry[COMMAND_ID] != lake.command_id for entry in entries)
    if was_killed and stale_causes(lake):
        run_ids = lake.in_memory(RUNS.name, names=[c.RUN_ID])[c.RUN_ID].to_pylist()
        if own_writers.isdisjoint(run_ids):
            return
    show_new_rows(lake)
