"""Tell the old rows of a source table from its new ones, once it has lost or rewritten rows.

A row is old if the table has supplied a put with the same queue manager, time and message ID.
Without an ID, all its values must be the same. Equal puts are counted: if the lake has two and the
table has three, one is new. Both engines run these queries, and only totals are collected.

The rows of both sides are in one DataFrame: a stored put has a null VERSION. A put is "relabelled"
if only its kept values have changed.

_ID is a put's message ID unless that is blank, _NUMBER its given put_seq, and _KEPT its kept values
as one text. _VALUES are its object and details, such as the application. _MATCH is null until a put
is paired with one on the other side, and then says how alike they are: _SAME, _RELABELLED or
_CHANGED.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from pyspark.sql import Column, DataFrame, Row, Window
from pyspark.sql import functions as F

from clwl_spark.lakehouse.load.compare.distinctions import DETAILS, kept_cells, with_shared_values
from clwl_spark.lakehouse.load.compare.overlap import has_message_id
from clwl_spark.lakehouse.load.loaded.numbering import given_put_seq
from clwl_spark.spark.materialize import checkpoint
from clwl_spark.tables import columns as c
from clwl_spark.tables.loading import LINE
from clwl_spark.tables.routing import KEPT_VALUES
from clwl_spark.tables.timestamps import DAY

VERSION: Final = "_version"
"""The table version that a put was read from. It is null for a stored put."""
_VALUES: Final = (c.OBJECT_NAME, *DETAILS)
COMPARED: Final = (c.QMGR, c.PUT_TIME, c.MESSAGE_ID, c.PUT_SEQ, KEPT_VALUES, *_VALUES)

_ID: Final = "_id"
_NUMBER: Final = "_number"
_KEPT: Final = "_kept"
_MATCH: Final = "_match"
"""_SAME, _RELABELLED or _CHANGED, once a put has a counterpart on the other side."""
_SAME: Final = "same"
_RELABELLED: Final = "relabelled"
_CHANGED: Final = "changed"


class Tally(NamedTuple):
    """A number of puts, and the times of the first and the last in microseconds."""

    puts: int
    first: int
    last: int


@dataclass(frozen=True)
class Comparison:
    """The result of `compare_puts`. A tally is None if there are no such puts.

    Attributes:
        new_puts: the puts to load, with the columns that they came with.
        stored: the puts that the lake has for the period.
        known: the puts of the newest version that are stored, with the same values or others.
        changed: the stored puts that the table now has with other values.
        relabelled: the stored puts of which only kept values have changed.
        moved: the new puts that have taken the place of stored ones, and may correct them.
    """

    new_puts: DataFrame
    new: Tally | None
    stored: Tally | None
    known: Tally | None
    changed: Tally | None
    relabelled: Tally | None
    moved: Tally | None

    @property
    def count(self) -> int:
        """The number of new puts."""
        return self.new.puts if self.new else 0


def compare_puts(
    puts: DataFrame,
    stored: DataFrame,
    newest_version: int,
    *,
    kept_types: Mapping[str, str],
) -> Comparison:
    """Find the puts that are not stored.

    Args:
        puts: all puts of some period in each version, with the columns COMPARED, VERSION and LINE.
        stored: COMPARED of the puts that the table supplied for that period.
    """
    # The windows all partition by these columns first, so the rows are shuffled once.
    place = (c.QMGR, c.PUT_TIME)
    rows = puts.unionByName(stored, allowMissingColumns=True).repartition(*place)
    # _KEPT leaves out a kept column that some version, or the lake, has no value for at that place.
    rows = with_shared_values(rows, _KEPT, kept_cells(kept_types), place=place, source=VERSION)
    rows = _with_keys(rows)
    is_stored = F.isnull(VERSION)
    can_change = F.isnotnull(_ID)
    # A put without an ID is another put in each version where its kept values differ.
    # Keep each put only in the last version that has it, or it would be loaded several times.
    distinction = F.when(~can_change, F.col(_KEPT))
    same_put = Window.partitionBy(*_identity(), distinction)
    rows = rows.withColumn("_newest", F.max(VERSION).over(same_put))
    rows = rows.where(F.isnull(VERSION) | (F.col(VERSION) == F.col("_newest"))).drop("_newest")
    rows = checkpoint(_with_matches(rows), on_disk=True)

    is_known = F.isnotnull(_MATCH)
    is_new = ~is_stored & ~is_known
    is_newest = F.col(VERSION) == newest_version
    conditions = {
        "new": is_new,
        "stored": is_stored,
        "known": is_newest & is_known,
        "changed": is_stored & (F.col(_MATCH) == _CHANGED),
        "relabelled": is_stored & (F.col(_MATCH) == _RELABELLED),
        "newest": is_newest,
    }
    (totals,) = rows.agg(*map(_tally, conditions.values())).collect()
    tallies = dict(zip(conditions, map(_as_tally, totals), strict=True))

    new = tallies["new"]
    newest = tallies.pop("newest")
    moved = _find_moved(rows, newest_version, newest.first) if new and newest else None
    new_puts = rows.where(is_new).drop(_ID, _NUMBER, _KEPT, _MATCH)
    return Comparison(new_puts, moved=moved, **tallies)


def _with_matches(rows: DataFrame) -> DataFrame:
    """Pair each of the table's puts with at most one stored put, and set their _MATCH.

    The steps go from the strictest comparison to the loosest, and each sees only the puts that are
    still unpaired. All steps require the same queue manager and time.
    """
    is_stored = F.isnull(VERSION)
    has_id = F.isnotnull(_ID)
    # These two conditions say which rows take part in a step. A step that compares _NUMBER takes
    # the table's puts that have one. A step that ignores it takes those that have an ID, or no
    # number because the lake numbered them. Stored puts take part in both.
    has_number = is_stored | F.isnotnull(_NUMBER)
    may_differ_in_number = is_stored | has_id | F.isnull(_NUMBER)

    rows = rows.withColumn(_MATCH, F.lit(None).cast("string"))
    rows = _pair(rows, (_ID, _NUMBER, _KEPT, *_VALUES), _SAME, has_number)
    rows = _pair(rows, (_ID, _KEPT, *_VALUES), _SAME, may_differ_in_number)
    # Pair the table's puts that have an ID with stored puts that lack one. A put can gain its ID
    # later.
    rows = _pair(rows, (_KEPT, *_VALUES), _SAME, is_stored != has_id)
    rows = _pair(rows, (_ID, *_VALUES), _RELABELLED, has_id)
    return _pair(rows, (_ID,), _CHANGED, has_id)


def _as_tally(totals: Row) -> Tally | None:
    puts, first, last = totals
    return Tally(puts, first, last) if puts else None


def has_equal_puts(puts: DataFrame) -> bool:
    copies = _with_keys(puts).groupBy(*_identity()).count()
    return not copies.where(F.col("count") > 1).isEmpty()


def _with_keys(puts: DataFrame) -> DataFrame:
    """Add _ID, the message ID unless it is blank, and _NUMBER, the put_seq without a prefix."""
    message_id = F.when(has_message_id(), F.col(c.MESSAGE_ID))
    return puts.withColumns({_ID: message_id, _NUMBER: given_put_seq()})


def _identity() -> list[Column]:
    number = F.when(F.isnull(_ID), F.col(_NUMBER))
    return [F.col(c.QMGR), F.col(c.PUT_TIME), F.col(_ID), number]


def _pair(rows: DataFrame, columns: tuple[str, ...], match: str, is_eligible: Column) -> DataFrame:
    """Pair the table's unpaired puts one to one with unpaired stored ones.

    Two rows are paired if both are eligible, and have the same queue manager, time and `columns`.
    Both then get `match` as their _MATCH.
    """
    is_unpaired = F.isnull(_MATCH) & is_eligible
    is_stored = F.isnull(VERSION)
    equal = Window.partitionBy(c.QMGR, c.PUT_TIME, *columns)
    in_order = equal.orderBy(_NUMBER, LINE).rowsBetween(Window.unboundedPreceding, 0)
    all_rows = in_order.rowsBetween(Window.unboundedPreceding, Window.unboundedFollowing)
    in_lake = F.count(F.when(is_unpaired & is_stored, 1))
    in_table = F.count(F.when(is_unpaired & ~is_stored, 1))

    # The nth put of one side is paired if the other side has at least n.
    position = F.when(is_stored, in_lake.over(in_order)).otherwise(in_table.over(in_order))
    counterparts = F.when(is_stored, in_table.over(all_rows)).otherwise(in_lake.over(all_rows))
    is_paired = is_unpaired & (position <= counterparts)
    return rows.withColumn(_MATCH, F.when(is_paired, match).otherwise(F.col(_MATCH)))


def _tally(condition: Column) -> Column:
    time = F.when(condition, F.unix_micros(c.PUT_TIME))
    return F.struct(
        F.count(time).alias("puts"), F.min(time).alias("first"), F.max(time).alias("last")
    )


def _find_moved(rows: DataFrame, newest_version: int, table_start: int) -> Tally | None:
    """Count the new puts that the table has in place of others.

    The other put has vanished from the table, and has the same message ID or, without an ID, the
    same sender and day. Puts before `table_start` are ignored, because the table's retention has
    removed them.
    """
    time = F.unix_micros(c.PUT_TIME)
    unmatched = rows.where(F.isnull(_MATCH) & (time >= table_start))
    # Any other unmatched put has vanished: it is only in the lake or in an older version.
    is_in_table = F.col(VERSION).eqNullSafe(newest_version)
    day = F.when(F.isnull(_ID), F.struct(c.QMGR, F.floor(time / DAY).alias("day")))
    # Each pair of a new put and a vanished one counts as one moved put.
    places = unmatched.groupBy(_ID, day.alias("sender_day")).agg(
        F.least(F.count_if(is_in_table), F.count_if(~is_in_table)).alias("puts"),
        F.min(time).alias("first"),
        F.max(time).alias("last"),
    )
    exchanged = places.where(F.col("puts") > 0)
    (total,) = exchanged.agg(F.sum("puts"), F.min("first"), F.max("last")).collect()
    return _as_tally(total)
