"""Distinguish the event of a START CHANNEL command from that of a channel which has connected.

MQ writes Channel Started for both. Only an instance's event has a connection name, but an export
can also have lost that field. Source: SEMANTICS S5.

A start's ORIGIN is what its own fields show: INSTANCE if it has a connection, COMMAND if it looks
like a command's, and otherwise UNSTATED.
"""

from datetime import timedelta
from typing import Final

import pandas as pd
import pyarrow as pa

from clwl_spark.lakehouse.stored_snapshots.scrapes import IS_SCRAPE
from clwl_spark.mq.traffic.events import Origin
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import AT, ORIGIN

_TIME_TO_CONNECT: Final = timedelta(seconds=60)
_CHANNEL: Final = [c.QMGR, c.CHANNEL]


def resolve_starts(events: pa.Table) -> pa.Table:
    """Decide for each Channel Started event whether it reports a command or a connection.

    The result has the corrected `origin`. A command is dropped if its channel connects within a
    minute. Scrapes are dropped too, because they are not events.
    """
    events = events.filter(~IS_SCRAPE)
    if not events.num_rows:
        return events
    events = events.sort_by(AT)
    rows = events.select([*_CHANNEL, AT, c.STATUS, ORIGIN]).to_pandas()
    is_start = rows[c.STATUS] == "RUNNING"
    lacks_connection = rows[ORIGIN].isin([Origin.UNSTATED.value, Origin.COMMAND.value])
    # A bare start has no connection name. That shows a command only if the tool that exported the
    # events keeps connection names.
    is_bare_start = is_start & lacks_connection
    is_command = is_bare_start & _exports_connection(rows)

    # Find the events whose channel's next event is a connection, within the time that one takes.
    rows["connected_at"] = rows[AT].where(is_start & (rows[ORIGIN] == Origin.INSTANCE.value))
    next_connected_at = rows.groupby(_CHANNEL)["connected_at"].shift(-1)
    connects_at_once = next_connected_at - rows[AT] <= _TIME_TO_CONNECT

    # A bare start that is not known to be a command becomes UNSTATED.
    origins = rows[ORIGIN].mask(is_bare_start, Origin.UNSTATED.value)
    origins = origins.mask(is_command, Origin.COMMAND.value)
    column = events.column_names.index(ORIGIN)
    events = events.set_column(column, ORIGIN, pa.array(origins, pa.string()))
    return events.filter(pa.array(~(is_command & connects_at_once)))


def _exports_connection(rows: pd.DataFrame) -> "pd.Series[bool]":
    """Return for each event whether the tool that exported it keeps connection names.

    If it does, a start without a connection name is from a START CHANNEL command. If it does not,
    such a start proves nothing.
    """
    is_instance = rows[ORIGIN] == Origin.INSTANCE.value
    # Only an instance issues Channel Stopped, so a stop shows whether the export has the field.
    is_bare_stop = (rows[ORIGIN] == Origin.UNSTATED.value) & (rows[c.STATUS] != "RUNNING")
    # 1 = the export has the field, 0 = it lacks it, and NaN = this event does not show which.
    rows = rows.assign(has_field=is_instance.astype(float).where(is_instance | is_bare_stop))

    # The channel's latest evidence decides, then its queue manager's, then the event's own origin.
    by_channel = rows.groupby(_CHANNEL)["has_field"].ffill()
    by_qmgr = rows.groupby(c.QMGR)["has_field"].transform("max")
    by_event = (rows[ORIGIN] == Origin.COMMAND.value).astype(float)
    return by_channel.fillna(by_qmgr).fillna(by_event) == 1
