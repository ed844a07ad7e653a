"""Distinguish the event of a START CHANNEL command from that of a channel which has connected.

MQ writes Channel Started for both. Only an instance's event has a connection name, but an export
can also have lost that field. Source: SEMANTICS S5.
"""

from datetime import timedelta
from typing import Final

import pyarrow as pa

from clwl_spark.mq.traffic.events import Origin
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN

_TIME_TO_CONNECT: Final = timedelta(seconds=60)
_CHANNEL: Final = [c.QMGR, c.CHANNEL]


def resolve_starts(events: pa.Table) -> pa.Table:
    """Decide the origin of each start, and drop the commands that an instance followed at once."""
    if events[ORIGIN].null_count == events.num_rows:
        return events
    events = events.sort_by(AT)
    rows = events.select([*_CHANNEL, AT, c.STATUS, ORIGIN]).to_pandas()
    is_start = rows[c.STATUS] == "RUNNING"
    is_instance = rows[ORIGIN] == Origin.INSTANCE.value
    is_unstated = rows[ORIGIN] == Origin.UNSTATED.value
    seems_command = rows[ORIGIN] == Origin.COMMAND.value

    # Only an instance issues Channel Stopped, so a stop shows whether the export has the field.
    rows["has_field"] = is_instance.astype(float).where(is_instance | (is_unstated & ~is_start))
    has_field = rows.groupby(_CHANNEL)["has_field"].ffill()
    has_field = has_field.fillna(rows.groupby(c.QMGR)["has_field"].transform("max"))
    has_field = has_field.fillna(seems_command.astype(float))
    is_bare_start = is_start & (is_unstated | seems_command)
    is_command = is_bare_start & (has_field == 1)

    rows["connected_at"] = rows[AT].where(is_start & is_instance)
    connects = rows.groupby(_CHANNEL)["connected_at"].shift(-1) - rows[AT] <= _TIME_TO_CONNECT
    origins = rows[ORIGIN].mask(is_bare_start, Origin.UNSTATED.value)
    origins = origins.mask(is_command, Origin.COMMAND.value)
    column = events.column_names.index(ORIGIN)
    events = events.set_column(column, ORIGIN, pa.array(origins, pa.string()))
    return events.filter(pa.array(~(is_command & connects)))
