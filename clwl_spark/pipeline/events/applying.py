"""Turn a lake's new events into snapshots, and warn of those that have no effect."""

import structlog

from clwl_spark.errors import first_names
from clwl_spark.pipeline.events.timelines import update_timelines
from clwl_spark.store.lake import Lake
from clwl_spark.tables import columns as c


def apply_new_events(lake: Lake) -> int:
    """Update the timelines, and return the number of new snapshots."""
    updates = update_timelines(lake)
    ignored = (y for x in updates for y, is_known in x.events if not is_known)
    if names := sorted(
        {f"{x[c.CHANNEL]} on {x[c.QMGR]}" for x in ignored if x[c.STATUS] == "RETRYING"}
    ):
        why = (
            f"events show {first_names(names)} as RETRYING, but the snapshot does not have these "
            "channels, so no message waits for them. Ingest their definitions"
        )
        structlog.get_logger().warning("unknown channels", why=why)
    return sum(len(x.added) for x in updates)
