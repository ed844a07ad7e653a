"""Copy format 1's progress and routing state from Spark's checkpoint into the lake's tables.

Its runs have no `memory_version`. It had only one checkpoint, so its micro-batches have the
numbers of the lake's batches.
"""

from pyspark.errors import PySparkException
from pyspark.sql import functions as F

from clwl_spark.errors import EngineError, LakeStateError
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.runs.progress import BATCH, newest_mark
from clwl_spark.lakehouse.runs.run_record import UNKNOWN, IntakeMark
from clwl_spark.lakehouse.runs.runs import DONE, RUNNING, newest_run, write_row
from clwl_spark.lakehouse.runs.state import PAYLOAD, VERSION, state_rows
from clwl_spark.lakehouse.store.delta_log import Offsets
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.state import unpack_bucket_state
from clwl_spark.spark.embedded import reads_stream_state
from clwl_spark.spark.files import escape_glob
from clwl_spark.spark.filesystem.locations import join_path
from clwl_spark.tables import ROUTER_MEMORY
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import error_condition


def copy_into_tables(upgrade: Upgrade) -> None:
    """Store the routing state, and then record in the last run how far `messages` was read.

    Raises:
        EngineError: the engine is the embedded one, which cannot read a checkpoint's state.
        LakeStateError: the checkpoint is missing or damaged.
    """
    lake = upgrade.lake
    run = newest_run(lake)
    if run is None or run["memory_version"] is not None or run["messages_version"] is not None:
        return
    if not reads_stream_state(lake.spark):
        raise EngineError(
            f"lake {lake.root} keeps its routing state in a Spark checkpoint, which the embedded "
            f"engine cannot read. Run `{upgrade.context.command_line('upgrade')} --engine spark`"
        )

    # A router ID starts with its number of buckets and a dash, except in the very first lakes.
    router_id = run["router_id"]
    name = f"buckets-{router_id}" if "-" in router_id else f"route-{router_id}"
    folder = join_path(lake.checkpoint_root, name)
    offsets = Offsets(folder, lake.backend.session_for(lake.checkpoint_root))
    # A kill can come after the run was marked DONE, but before Spark committed its state.
    is_committed = offsets.is_done(run[BATCH])
    last_batch = run[BATCH] if is_committed else run[BATCH] - 1

    reached = IntakeMark()
    if last_batch >= 0:
        states = _read_states(lake, folder)
        lake.merge(ROUTER_MEMORY.name, state_rows(lake, last_batch, states))
        # Without a whole version, the next run finds the new messages by their keys.
        newest = newest_mark(lake) or IntakeMark()
        reached = IntakeMark(*offsets.whole_end(last_batch) or (newest.table_id, UNKNOWN))

    if is_committed:
        # The row names no checkpoint, so the next run starts a new one from `router_memory`.
        progress = {c.STATUS: DONE, "messages_version": reached.version}
    else:
        # Only the checkpoint knows which messages the killed batch had.
        progress = {
            c.STATUS: RUNNING,
            "messages_from": reached.version,
            "memory_version": lake.version(ROUTER_MEMORY.name),
            "checkpoint": name,
        }
    write_row(lake, run | progress | {"messages_id": reached.table_id})
    upgrade.note("Copied the routing state from Spark's checkpoint into the lake.")


def _read_states(lake: Lake, folder: str) -> dict[str, bytes]:
    """Read each queue manager's routing state after the checkpoint's last committed batch."""
    # Accessing the streams starts the state store's coordinator.
    _ = lake.spark.streams.active
    try:
        states = lake.spark.read.format("statestore").load(escape_glob(folder))
        # The state store has a row for each bucket. Its key is a struct with one field.
        key_name = states.select("key.*").columns[0]
        key = F.col("key").getField(key_name)
        state = F.col("value.groupState")
        rows = states.select(key, state.getField(VERSION), state.getField(PAYLOAD)).collect()
    except PySparkException as error:
        raise LakeStateError(
            f"cannot read the Spark checkpoint {folder} ({error_condition(error)}), which routing "
            f"needs to continue in lake {lake.root}. Restore it from a backup, or start again in "
            "a new lake"
        ) from error

    payloads: dict[str, bytes] = {}
    for bucket, version, payload in rows:
        payloads |= unpack_bucket_state(bucket, version, payload)
    return payloads
