"""The key of a put: a name for it that a rerun keeps, unlike its `put_seq`.

A key is `QMGR@PUT_TIME@DIGEST`. The digest covers the put's target and its message ID. Without an
ID, it covers the kept columns instead. So a put whose own row is corrected gets another key, and
puts share one only if none of these values tells them apart.
"""

import re
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.views.kept_columns import read_kept_types
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.spark.frames import frame_from_rows, to_arrow
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import format_micros, to_epoch_micros
from clwl_spark.tools.where.own_values import PutKey, in_turn, period_of

_DIGITS: Final = 16
_KEY: Final = re.compile(rf"(.*)@(\d{{4}}-[\d:.T-]+Z)@([0-9a-f]{{{_DIGITS}}})", re.DOTALL)
_TIME: Final = "put_micros"


class MessageKey(NamedTuple):
    """A put's key. `put_time` is in microseconds."""

    qmgr: str
    put_time: int
    digest: str

    @classmethod
    def parse(cls, text: str) -> "MessageKey | None":
        """Return the key that a text spells; None if it has another form."""
        parts = _KEY.fullmatch(text)
        if not parts:
            return None
        try:
            return cls(parts[1], to_epoch_micros(datetime.fromisoformat(parts[2])), parts[3])
        except ValueError:
            return None

    def __str__(self) -> str:
        return f"{self.qmgr}@{format_micros(self.put_time)}@{self.digest}"


def puts_with_key(lake: Lake, key: MessageKey) -> DataFrame:
    """Return the rows of `messages` that have a key."""
    rows = lake.read_times(MESSAGES.name, TimeRanges.of([(key.put_time, key.put_time + 1)]))
    is_then = F.unix_micros(c.PUT_TIME) == key.put_time
    return rows.where(is_then & (F.col(c.QMGR) == key.qmgr) & (_digest(lake) == key.digest))


def read_keys(lake: Lake, puts: Sequence[PutKey]) -> list[str | None]:
    """Return each put's key; None if it lacks a queue manager or a time.

    Puts that tie in their number, time and ID get their rows in turn, as in `read_kept_values`.
    """
    period = period_of(puts)
    if not period:
        return [None] * len(puts)
    schema = f"{c.QMGR} string, {c.PUT_SEQ} bigint, {_TIME} bigint"
    numbered = {(put.qmgr, put.put_seq, put.put_time) for put in puts}
    wanted = frame_from_rows(lake.spark, numbered, schema)
    messages = lake.read_times(MESSAGES.name, period)
    rows = wanted.join(messages.withColumn(_TIME, F.unix_micros(c.PUT_TIME)), wanted.columns)
    columns = (c.QMGR, c.PUT_SEQ, c.MESSAGE_ID, _TIME, _digest(lake).alias("digest"), KEPT_VALUES)

    keys: dict[PutKey, list[str]] = defaultdict(list)
    found = to_arrow(rows.select(*columns)).to_pylist()
    for row in sorted(found, key=lambda row: row[KEPT_VALUES] or ""):
        qmgr, put_seq, message_id, time, digest, _ = row.values()
        keys[PutKey(qmgr, put_seq, message_id, time)].append(str(MessageKey(qmgr, time, digest)))

    return [*in_turn(puts, keys)]


def _digest(lake: Lake) -> Column:
    """Return the digest of a row of `messages`. A column that is kept later does not change it."""
    # `concat` gives null for a missing value, which `concat_ws` then skips.
    kept = [
        F.concat(F.lit(f"{name}="), F.get_json_object(KEPT_VALUES, f"$.{name}"))
        for name in sorted(map(str.lower, read_kept_types(lake)))
    ]
    parts = (
        F.coalesce(c.OBJECT_TYPE, F.lit(ObjectType.QUEUE.value)),
        F.coalesce(c.OBJECT_NAME, F.lit("")),
        F.coalesce(c.OBJECT_QMGR, F.lit("")),
        F.coalesce(F.hex(c.MESSAGE_ID), F.concat_ws("\n", F.lit(""), *kept)),
    )
    return F.substring(F.sha2(F.concat_ws("\n", *parts), 256), 1, _DIGITS)
