"""Start a new open after each MQCLOSE in a table of MQI calls, because MQ reuses handles.

A put's open_id starts as its handle. If the handle was closed before the put, a "close stamp" is
mixed into the open_id, so that the puts before and after the close belong to different opens. The
stamp is the time of the last close, which differs between files, plus the number of closes so far,
which differs between closes at the same time.

A close applies to the puts with its queue manager and handle. If it names an object, it applies
only to that object's puts. Until the opens are separated, the closes are rows among the puts, with
CLOSE as their object type.
"""

from typing import Final

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.spool import Mask, as_codes, with_columns
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import CLOSED_AT, NEXT_OPEN_ID

CLOSE: Final = "MQCLOSE"
_CLOSED: Final = "closed"
"""The column with a call's close stamp; 0 if its handle has not been closed yet."""
_HANDLE: Final = [c.QMGR, c.OPEN_ID]
_SCOPE: Final = [*_HANDLE, c.OBJECT_NAME]
_HANDLE_BITS: Final = 10
"""A close leaves these low bits of an open_id as they are."""


def close_mask(calls: pa.Table) -> Mask:
    """Return a mask of the calls that are MQCLOSEs."""
    mask: Mask = pc.equal(calls[c.OBJECT_TYPE], CLOSE).fill_null(False).to_numpy()
    return mask


def separate_opens(calls: pa.Table) -> pa.Table:
    """Return the calls with a different open_id after each MQCLOSE of their handle.

    Calls before the first close keep their open_id. Calls with the same time are taken in the order
    of their rows.
    """
    is_close = close_mask(calls)
    if not is_close.any():
        return calls
    # Integer codes replace the values, so that pandas also groups the nulls.
    codes = as_codes(calls, _SCOPE)
    rows = pa.table({**codes, c.PUT_TIME: calls[c.PUT_TIME].cast(pa.int64())}).to_pandas()
    rows = rows.sort_values(c.PUT_TIME, kind="stable")
    names_object = calls[c.OBJECT_NAME].is_valid().to_numpy()

    close_stamps = np.zeros(len(rows), np.int64)
    # A close that names its object applies only to that object's puts.
    for applies, scope in ((names_object, _SCOPE), (~names_object, _HANDLE)):
        # `rows` is sorted by time, and its index has each call's position in `calls`.
        rows["closes"] = (is_close & applies)[rows.index]
        rows["closed_at"] = rows[c.PUT_TIME] * rows["closes"]
        handles = rows.groupby(scope)
        last_close_time = handles["closed_at"].cummax()
        close_count = handles["closes"].cumsum()
        close_stamps[rows.index] += (last_close_time + close_count).to_numpy()

    open_ids = pc.bit_wise_xor(calls[c.OPEN_ID], close_stamps << _HANDLE_BITS)
    return with_columns(calls, {c.OPEN_ID: open_ids})


def last_closes(calls: pa.Table, separated: pa.Table) -> pa.Table:
    """Return each handle's last close, as rows for the table `closed_handles`.

    `separated` is the result of `separate_opens(calls)`. The open_id that a close has there is also
    that of the handle's next open.
    """
    closes = calls.select([*_SCOPE, c.PUT_TIME]).append_column(NEXT_OPEN_ID, separated[c.OPEN_ID])
    closes = closes.filter(close_mask(calls)).sort_by(c.PUT_TIME)
    handles = closes.group_by(_SCOPE, use_threads=False)
    last = handles.aggregate([(c.PUT_TIME, "last"), (NEXT_OPEN_ID, "last")])
    return last.rename_columns([*_SCOPE, CLOSED_AT, NEXT_OPEN_ID])


def last_marked_closes(closes: DataFrame) -> DataFrame:
    """Return each handle's last close, as rows for the table `closed_handles`.

    `closes` has the MQCLOSE rows of the result of `mark_closes`.
    """
    # These rows may not be normalized yet. A blank object name becomes null, which means any
    # object.
    object_name = F.trim(c.OBJECT_NAME)
    handles = closes.withColumns(
        {c.QMGR: F.trim(c.QMGR), c.OBJECT_NAME: F.when(object_name != "", object_name)}
    )
    # A handle's stamps only grow, so the greatest is that of its last close.
    last = handles.groupBy(*_SCOPE).agg(
        F.max(c.PUT_TIME).alias(CLOSED_AT), F.max(_CLOSED).alias(_CLOSED)
    )
    return last.select(*_SCOPE, CLOSED_AT, _separate_open_id().alias(NEXT_OPEN_ID))


def mark_closes(calls: DataFrame, is_close: Column, order: Column | str) -> DataFrame:
    """Add each call's close stamp as the column _CLOSED.

    Calls with the same time are sorted by `order`.
    """
    names_object = F.coalesce(F.trim(c.OBJECT_NAME), F.lit("")) != ""
    close_stamp = F.lit(0)
    # A close that names its object applies only to that object's puts. Any other close applies to
    # all puts of its handle.
    for applies, scope in ((names_object, _SCOPE), (~names_object, _HANDLE)):
        so_far = Window.partitionBy(*scope).orderBy(c.PUT_TIME, F.asc_nulls_last(order))
        so_far = so_far.rowsBetween(Window.unboundedPreceding, Window.currentRow)
        close_time = F.when(is_close & applies, F.unix_micros(c.PUT_TIME))
        last_close_time = F.coalesce(F.max(close_time).over(so_far), F.lit(0))
        close_count = F.count(close_time).over(so_far)
        close_stamp += last_close_time + close_count
    return calls.withColumn(_CLOSED, close_stamp)


def with_separate_opens(puts: DataFrame) -> DataFrame:
    """Return the puts with a different open_id after each MQCLOSE of their handle.

    This uses the column _CLOSED that `mark_closes` adds.
    """
    return puts.withColumn(c.OPEN_ID, _separate_open_id()).drop(_CLOSED)


def _separate_open_id() -> Column:
    """Return the open_id with its close stamp (_CLOSED) mixed into the bits above _HANDLE_BITS.

    The result differs after each close of the handle. Before the first close it is the open_id
    itself, because the stamp is then 0.
    """
    return F.col(c.OPEN_ID).bitwiseXOR(F.shiftleft(_CLOSED, _HANDLE_BITS))
