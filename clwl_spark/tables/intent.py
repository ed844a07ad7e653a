"""The assertions and maintenance windows that the daily job has been given."""

from typing import Final

from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, key, text, word

INTENT: Final = "intent"

_INTENT: Final = key(INTENT, "The file's key `name`, or else its file name")
_POSITION: Final = key("position", "Position among the rows of that name, from 1", "int")
_CLOCK: Final = "as text, in the lake's time zone unless it has an offset"
_ORIGIN: Final = (
    text("why", "The reason that the file gives; may be blank"),
    text("file", "Path of the file; blank = an upgrade carried it over from the last job"),
    Column("line", "int", "Line in that file"),
    text("feed", "Feed of the last job that stated the file; blank = it had none"),
    Column("stated_at", "timestamp", "When a job last changed the rows of that name"),
)

ASSERTIONS: Final = Table(
    "assertions",
    "One row per assertion that a job has stated. Every later job checks them",
    (
        _INTENT,
        _POSITION,
        text("name", "Name of the assertion, and of its gate. The default is its fact"),
        text("fact", "What must hold, such as load(queue manager LON1) <= 400 per hour"),
        word("severity", ("error", "warn"), "error, or warn if a breach fails nothing"),
        text("since", f"When it starts to apply, {_CLOCK}; null = no limit"),
        text("until", f"When it stops applying, {_CLOCK}; null = no limit"),
        *_ORIGIN,
    ),
)

MAINTENANCE_WINDOWS: Final = Table(
    "maintenance_windows",
    "One row per planned maintenance, which excuses the shares and standbys of a host's queues",
    (
        _INTENT,
        _POSITION,
        text(c.QMGR, "Queue manager that is out of service"),
        text("since", f"Start of the window, {_CLOCK}"),
        text("until", f"Its end, exclusive, {_CLOCK}"),
        *_ORIGIN,
    ),
)
