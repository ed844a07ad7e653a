"""Prove by sums of hashes that senders' messages have one result each, without matching rows.

A result is an outcome or a rejection. Suppose that a sender uses each put_seq once, and has as many
results as messages. If the hashes of their keys also cancel out, every message has its own result.
"""

from functools import reduce
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.routing.intake.numbering import put_seq_bits
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import is_known_empty
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTE_PLANS
from clwl_spark.tables import columns as c

_GROUPS: Final = 4_096
"""Senders are summed in this many groups, so that a wrong `qmgr` column cannot flood the driver."""
_GROUP: Final = "sender_group"
_BLOCK: Final = "block"
_NUMBERS: Final = "numbers"
_HASH: Final = "key_hash"
_MESSAGES: Final = "messages"
_OUTCOMES: Final = "outcomes"
_REJECTS: Final = "rejects"
_NEEDS_ROWS: Final = "needs_rows"
_COUNTS: Final = (_MESSAGES, _OUTCOMES, _REJECTS, _NEEDS_ROWS)


class SenderSums(NamedTuple):
    """What the sums have proved.

    Attributes:
        messages, outcomes: of the senders that are in order.
        unproved: selects the rows of the other senders; None if there are none.
    """

    messages: int
    outcomes: int
    unproved: Column | None


def sum_by_sender(lake: TableSource, is_kept: Column) -> SenderSums:
    """Compare the keys of the messages and results that meet `is_kept`, in one pass over each.

    Sums cannot check a binding, the copies of a publication or a rejected duplicate. So a sender
    with any of those stays unproved.
    """
    key_hash = F.xxhash64(c.QMGR, message_id_hash())
    one = F.lit(1)
    block, bit = put_seq_bits()
    is_duplicate = F.col(c.ERROR) == RejectError.DUPLICATE.value
    cells_by_table = {
        MESSAGES.name: {_MESSAGES: one, _BLOCK: block, _NUMBERS: bit},
        OUTCOMES.name: {_OUTCOMES: one, _NEEDS_ROWS: F.col(c.BOUND)},
        REJECTED_MESSAGES.name: {_REJECTS: one, _NEEDS_ROWS: is_duplicate},
    }
    sides = []
    for table, cells in cells_by_table.items():
        rows = lake.read(table) if table == MESSAGES.name else lake.read_or_empty(table)
        if table == MESSAGES.name or not is_known_empty(rows):
            keyed = rows.where(is_kept & ~has_no_message_key())
            sides.append(_as_summands(keyed, {_HASH: key_hash, **cells}))
    with_copies = lake.read_or_empty(ROUTE_PLANS.name).where(F.col("choices") > 1)
    sides.append(_as_summands(with_copies, {_NEEDS_ROWS: one}))

    totals = [F.bit_xor(_HASH).alias(_HASH), *(F.sum(name).alias(name) for name in _COUNTS)]
    blocks = reduce(DataFrame.union, sides).groupBy(_GROUP, _BLOCK)
    blocks_summed = blocks.agg(F.bit_or(_NUMBERS).alias(_NUMBERS), *totals)
    distinct_numbers = F.sum(F.bit_count(_NUMBERS)).alias(_NUMBERS)
    groups = blocks_summed.groupBy(_GROUP).agg(distinct_numbers, *totals).collect()

    messages = 0
    outcomes = 0
    unproved = []
    for group in groups:
        results = group[_OUTCOMES] + group[_REJECTS]
        adds_up = group[_MESSAGES] == group[_NUMBERS] == results and not group[_HASH]
        if adds_up and not group[_NEEDS_ROWS]:
            messages += group[_MESSAGES]
            outcomes += group[_OUTCOMES]
        elif group[_MESSAGES] or results:  # Otherwise it has only plans.
            unproved.append(group[_GROUP])
    return SenderSums(messages, outcomes, _sender_group().isin(unproved) if unproved else None)


def has_no_message_key() -> Column:
    return (F.coalesce(c.QMGR, F.lit("")) == "") | F.col(c.PUT_SEQ).isNull()


def message_id_hash() -> Column:
    # `put_seq` is hashed too, because Sail fails to hash only constants, such as an absent ID.
    return F.xxhash64(c.PUT_SEQ, F.coalesce(c.MESSAGE_ID, F.lit("").cast("binary")))


def _sender_group() -> Column:
    return F.xxhash64(c.QMGR).bitwiseAND(_GROUPS - 1)


def _as_summands(rows: DataFrame, cells: dict[str, Column]) -> DataFrame:
    """Give a table's rows the columns that are summed. Those that `cells` lacks or nulls are 0."""
    zero = F.lit(0).cast("bigint")
    summands = (
        (F.coalesce(cells[name].cast("bigint"), zero) if name in cells else zero).alias(name)
        for name in (_BLOCK, _NUMBERS, _HASH, *_COUNTS)
    )
    return rows.select(_sender_group().alias(_GROUP), *summands)
