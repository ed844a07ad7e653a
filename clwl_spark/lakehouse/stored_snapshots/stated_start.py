"""The time from which the user has stated that the first capture of their tables held.

The times of such tables come from a column, so the snapshot itself cannot start earlier.
"""

from datetime import datetime
from typing import Final

from clwl_spark.lakehouse.store.lake import Lake

_PROPERTY: Final = "first_capture_held_from"


def state_start(lake: Lake, start: datetime) -> None:
    lake.write_property(_PROPERTY, start.isoformat())


def stated_start(lake: Lake) -> datetime | None:
    text = lake.read_property(_PROPERTY)
    return datetime.fromisoformat(text) if text else None
