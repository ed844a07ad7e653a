"""The distinct paths of routed messages, the columns of their counts, and the form of a mark."""

from typing import Final

from clwl_spark.mq.text.lists import other_than
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as j
from clwl_spark.tables.declare import FOR_ANALYSTS, Column, Table, boolean, text
from clwl_spark.tables.timestamps import MINUTE

PATH_ID: Final = c.PATH_ID
ROUTED_PATH_ID: Final = "routed_path_id"
STEP: Final = "step"
ARRIVAL: Final = "arrival"
FIRST_NAMES: Final = {name: f"first_{name}" for name in (c.OBJECT_NAME, c.OBJECT_QMGR)}
"""The columns of a path that have the names of its first put."""
PUT_DATE: Final = "put_date"
LENGTH_CLASS: Final = "length_class"
WEIGHT: Final = "messages"
SIZED: Final = "sized"
BYTES: Final = "bytes"
LONGEST: Final = "longest"
FIRST_PUT: Final = "first_put"
LAST_PUT: Final = "last_put"
MARK_ID: Final = "mark_id"
MARK: Final = "mark"

BUCKET: Final = 10 * MINUTE
"""The time that one row of counts covers, in microseconds."""
LENGTH_BOUNDS: Final = tuple(16**x - 1 for x in range(1, 8))
"""The shortest length of each length class after class 0."""
OUTCOME_HOP: Final = 0
"""The `hop` of a path's rows that come from `outcomes`."""
NOT_FOLLOWED: Final = "NOT_FOLLOWED"
"""The `ends` of such a row if its messages have no other hops, and the cause of their ending."""

_PER_MESSAGE: Final = (c.PUT_SEQ, c.MESSAGE_ID, c.PUT_TIME, j.AT_SEQ, j.CLASS_ID, c.RUN_ID)
_COMMENTS: Final = {
    j.HOP: "Hop number, from 1. Leave out the rows with 0, which are internal",
    c.OBJECT_NAME: "Object that is put to on at_qmgr, or its class of names, such as AMQ.*",
}
_STEP_COLUMNS: Final = tuple(
    Column(x.name, x.type, _COMMENTS.get(x.name, "As in hops"))
    for x in j.HOPS.without_columns(*_PER_MESSAGE)
)
STEP_NAMES: Final = tuple(x.name for x in _STEP_COLUMNS)

PATHS: Final = Table(
    "paths",
    f"{FOR_ANALYSTS} One row per distinct path and hop on it. The view hops joins it to outcomes",
    (
        Column(PATH_ID, "bigint", "Hash of the path's rows"),
        Column(STEP, "int", "Position of the row in its path, from 1"),
        *_STEP_COLUMNS,
        Column(
            ARRIVAL,
            "int",
            "This hop's position in outcomes.at_seqs and plan_ids, from 1; null = the first hop",
            optional=True,
        ),
        *(
            text(copy, f"{name} of the first put, or its class of names", optional=True)
            for name, copy in FIRST_NAMES.items()
        ),
    ),
    skipped_by=(c.SNAPSHOT_ID,),
)

COUNTS: Final = Table(
    "counts",
    "One row per path, ten minutes, run and kind of message",
    (
        Column(PATH_ID, "bigint", "The path (paths)"),
        Column(c.PUT_TIME, "timestamp", "Start of the ten minutes in which the messages were put"),
        Column(PUT_DATE, "date", "Its date in the lake's time zone"),
        text(c.RUN_ID, "Run that routed them (runs); null = unknown"),
        text(c.BIND, "Their bind option"),
        boolean(c.PERSISTENT, "True if they are persistent; null = unknown"),
        text(c.APPLICATION, "Application that put them; null = unknown"),
        Column(LENGTH_CLASS, "int", "floor(log16(msg_length + 1)); 0 if the length is unknown"),
        boolean(c.OUT_OF_ORDER, "As in outcomes"),
        Column(WEIGHT, "bigint", "Number of puts; a publication counts once"),
        Column(SIZED, "bigint", "Messages whose length is known"),
        Column(BYTES, "bigint", "Sum of their lengths; null = none is known"),
        Column(LONGEST, "int", "Greatest length; null = none is known"),
        Column(FIRST_PUT, "timestamp", "Earliest put_time"),
        Column(LAST_PUT, "timestamp", "Latest put_time"),
    ),
)
"""The columns that all counts have. `final_counts` is the only table that stores any."""
TOTALS: Final = {
    WEIGHT: "sum",
    SIZED: "sum",
    BYTES: "sum",
    LONGEST: "max",
    FIRST_PUT: "min",
    LAST_PUT: "max",
}
"""The aggregate functions that combine rows of counts."""
COUNT_KEY: Final = tuple(other_than(COUNTS.names, *TOTALS))

GATE_MARKS: Final = Table(
    "gate_marks",
    "One row per validation of outcomes, with the table versions whose rows it has matched",
    (
        Column(MARK_ID, "bigint", "The row with the highest number applies"),
        text(MARK, "Internal: the versions, and the put times that are not covered, as JSON"),
    ),
    skipped_by=(MARK_ID,),
)
