"""Turn a lake's new events into snapshots, and warn of unknown channels and differing clocks."""

import structlog

from clwl_spark.errors import first_names
from clwl_spark.lakehouse.events.clock_differences import channel_start_times, clock_differences
from clwl_spark.lakehouse.events.timelines import update_timelines
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import columns as c


def apply_new_events(lake: Lake) -> int:
    """Update the timelines, and return the number of new snapshots."""
    updates = update_timelines(lake)
    # `is_known` is false if the snapshot lacks the event's channel. That matters if the channel is
    # failing, because its outage then holds up no message.
    unknown_channels = {
        f"{event[c.CHANNEL]} on {event[c.QMGR]}"
        for update in updates
        for event, is_known in update.events
        if not is_known and event[c.STATUS] == "RETRYING"
    }
    if unknown_channels:
        names = first_names(sorted(unknown_channels))
        why = (
            f"events show {names} as RETRYING, but the snapshot does not have these "
            "channels, so no message waits for them. Ingest their definitions"
        )
        structlog.get_logger().warning("unknown channels", why=why)
    for update in updates:
        starts = channel_start_times(event for event, _ in update.events)
        differences = [
            f"{skew.qmgr} and {skew.other} differ by {skew.seconds:+.0f} seconds"
            for skew in clock_differences(starts, update.senders)
        ]
        if differences:
            why = (
                f"channel starts show that the clocks of {first_names(differences)}. Event "
                "timestamps are not corrected, so synchronize the clocks"
            )
            structlog.get_logger().warning("clocks differ", why=why)
    return sum(len(update.added) for update in updates)
