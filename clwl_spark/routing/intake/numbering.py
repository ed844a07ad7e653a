"""Order and number a user's puts, and find the rows that are copies of one put.

A *copy* has the sender, message ID, object, object queue manager, time and PROPERTIES of another
row. An ID with more than two times there belongs to an application that never resets it. It
identifies nothing, so its rows are separate puts, like rows without an ID. Loads use the same rule.

Source: CONTRACT, "Messages and outcomes".
"""

from functools import reduce
from operator import and_
from typing import Final

from pyspark.sql import Column, DataFrame, Window, WindowSpec
from pyspark.sql import functions as F
from pyspark.sql.types import (
    ArrayType,
    MapType,
    StringType,
    StructField,
    StructType,
    UserDefinedType,
)

from clwl_spark.mq.text.lists import among
from clwl_spark.spark.conf import broadcast
from clwl_spark.spark.user_frames import quoted_column
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import parse_identifier, standard_option, unpadded
from clwl_spark.tables.portable import VARIANT_TYPES
from clwl_spark.tables.require import to_timestamps
from clwl_spark.tables.routing import KEPT_VALUES

LAST_PUT_SEQ: Final = "clwl_last_put_seq"
MOST_TIMES: Final = 2
"""The most put times that a message ID can have, and still identify its puts."""
PROPERTIES: Final = (
    c.OBJECT_TYPE, c.BIND, c.OPEN_ID, c.GROUP_ID, c.LOGICAL_ORDER, c.VIA, c.PERSISTENT,
    c.MSG_LENGTH, c.SCOPE, c.APPLICATION, KEPT_VALUES,
)  # fmt: skip
"""Two rows of one input that differ in any of these are two puts, whatever their IDs are."""
_NESTED_TYPES: Final = (ArrayType, MapType, StructType, UserDefinedType, *VARIANT_TYPES)
_LAST_SENDER: Final = "clwl_last_sender"


def has_put_seq(messages: DataFrame) -> bool:
    return c.PUT_SEQ in map(str.lower, messages.columns)


def put_order(messages: DataFrame) -> list[Column]:
    """Return the sort keys by which a sender's puts are numbered: their time, then their content.

    A DataFrame has no order of its own. These keys leave only equal rows tied, so a retry gives
    each message the same number, however its input is partitioned.
    """
    columns = {field.name.lower(): field for field in messages.schema}
    time = columns.pop(c.PUT_TIME)
    ours = [columns.pop(name) for name in MESSAGES.names if name in columns]
    times = to_timestamps(quoted_column(time.name), time.dataType.simpleString())
    return [times, *map(sort_key, (*ours, *columns.values()))]


def sort_key(column: StructField) -> Column:
    """Return a column of any type in a form that Spark can sort."""
    cells = quoted_column(column.name)
    return cells.cast("string") if isinstance(column.dataType, _NESTED_TYPES) else cells


def has_id(ids: Column) -> Column:
    """True where a message ID is not MQMI_NONE: all zero bytes, or in exports blanks."""
    return ~F.hex(ids).rlike("^(00|20)*$")


def count_times(same_id: WindowSpec) -> Column:
    """Return the number of different put times in each row's partition."""
    # Spark has no distinct count over a window, and a set would be copied to every row.
    from_first = F.dense_rank().over(same_id.orderBy(c.PUT_TIME))
    from_last = F.dense_rank().over(same_id.orderBy(F.desc(c.PUT_TIME)))
    return from_first + from_last - 1


def may_repeat(messages: DataFrame, *keys: str) -> bool:
    """Return whether two messages may have the same message ID and `keys`.

    Finding them shuffles and sorts whole rows. Most batches have none, and hashes prove that.
    """
    if c.MESSAGE_ID not in map(str.lower, messages.columns):
        return False
    with_id = messages.where(F.col(c.MESSAGE_ID).isNotNull())
    counts = with_id.groupBy(F.xxhash64(*keys, c.MESSAGE_ID)).count()
    return bool(counts.agg(F.max("count") > 1).collect()[0][0])


def put_seq_bits() -> tuple[Column, Column]:
    """Return a hash of the sender's block of 64 numbers that has a put_seq, and its bit in that.

    No number repeats if the blocks have as many bits as rows. Only the blocks have to be shuffled.
    """
    block = F.xxhash64(c.QMGR, F.shiftright(c.PUT_SEQ, 6))
    return block, F.expr(f"shiftleft(CAST(1 AS BIGINT), CAST({c.PUT_SEQ} & 63 AS INT))")


def has_distinct_put_seq(messages: DataFrame) -> bool:
    """Return whether it is certain that each message has a put_seq, and no sender repeats one."""
    block, bit = put_seq_bits()
    unmarked = F.count(F.lit(1)) - F.coalesce(F.bit_count(F.bit_or("bit")), F.lit(0))
    blocks = messages.select(block.alias("block"), bit.alias("bit")).groupBy("block")
    ((repeats,),) = blocks.agg(unmarked.alias("unmarked")).agg(F.sum("unmarked")).collect()
    return not repeats


def with_put_seq(
    messages: DataFrame, last: DataFrame | None = None, *, may_have_copies: bool = True
) -> DataFrame:
    """Number each sender's puts in a batch from `accept_messages` that has no put_seq.

    The copies of a put share its number, which makes them duplicates.

    Args:
        last: `qmgr` and LAST_PUT_SEQ, for the senders whose numbers continue. Others start at 1.
    """
    (qmgr,) = (name for name in messages.columns if name.lower() == c.QMGR)
    sender = unpadded(quoted_column(qmgr).cast("string"))
    in_order = Window.partitionBy(sender).orderBy(*put_order(messages))
    if may_have_copies and c.MESSAGE_ID in map(str.lower, messages.columns):
        so_far = in_order.rowsBetween(Window.unboundedPreceding, Window.currentRow)
        marked = messages.withColumn(c.PUT_SEQ, ~_is_copy(messages, sender, in_order))
        numbered = marked.withColumn(c.PUT_SEQ, F.sum(F.col(c.PUT_SEQ).cast("int")).over(so_far))
    else:
        numbered = messages.withColumn(c.PUT_SEQ, F.row_number().over(in_order).cast("bigint"))
    if last is None:
        return numbered

    starts = last.select(F.col(c.QMGR).alias(_LAST_SENDER), LAST_PUT_SEQ)
    joined = numbered.join(broadcast(starts), sender == F.col(_LAST_SENDER), "left")
    put_seq = F.col(c.PUT_SEQ) + F.coalesce(LAST_PUT_SEQ, F.lit(0))
    return joined.withColumn(c.PUT_SEQ, put_seq).drop(_LAST_SENDER, LAST_PUT_SEQ)


def _value(column: StructField) -> Column:
    """Return a property in a form that is equal for all spellings of an option."""
    name = column.name.lower()
    is_option = name in spellings.OPTIONS and isinstance(column.dataType, StringType)
    return standard_option(name) if is_option else sort_key(column)


def _is_copy(messages: DataFrame, sender: Column, in_order: WindowSpec) -> Column:
    types = {name.lower(): type_ for name, type_ in messages.dtypes}
    is_binary = types[c.MESSAGE_ID] == "binary"
    ids = F.col(c.MESSAGE_ID) if is_binary else parse_identifier(c.MESSAGE_ID)
    names = among((c.OBJECT_NAME, c.OBJECT_QMGR), types)
    keys = [ids, *(unpadded(F.coalesce(F.col(name).cast("string"), F.lit(""))) for name in names)]
    equal = [key == F.lag(key).over(in_order) for key in (F.col(c.PUT_TIME), *keys)]
    properties = (_value(field) for field in messages.schema if field.name.lower() in PROPERTIES)
    equal += [cells.eqNullSafe(F.lag(cells).over(in_order)) for cells in properties]
    is_identified = has_id(ids) & (count_times(Window.partitionBy(sender, *keys)) <= MOST_TIMES)
    return F.coalesce(reduce(and_, equal) & is_identified, F.lit(False))
