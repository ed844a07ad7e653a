"""Validate incoming messages, and attach their plan IDs."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from operator import or_
from typing import Final, Self

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.types import NullType

from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.vocabulary import ObjectType, Reach, RejectError
from clwl_spark.planning.plans import plan_id
from clwl_spark.routing.blocks import BIND_CODES, DOCUMENT, REJECT, WAS_ROUTED
from clwl_spark.routing.reject_rules import DEFAULTS, REJECT_RULES, Condition, RejectRule
from clwl_spark.snapshots.catalog import SnapshotRef, heads_of
from clwl_spark.tables import MESSAGES, OUTCOMES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import require, unread
from clwl_spark.tables.timestamps import FIRST, LAST

# MERGED by_spark:
# Messages as routing takes them: rejected ones marked, the others with their plan's id.
#
# Source: SEMANTICS S1, P1; the reasons of rejection are `reject_rules`.


JSON_OPTIONS: Final = {
    "timestampFormat": "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXX",
    "ignoreNullFields": "true",
    "timeZone": "UTC",
}


_TEXTS: Final = frozenset(x.name for x in MESSAGES.columns if x.type == "string")
_ALTERED: Final = (*DEFAULTS, c.SCOPE)
"""Columns that mean something else in a request than in the file."""

_KEY: Final = "set_aside_"


def with_requests(messages: DataFrame, pins: Sequence[SnapshotRef]) -> DataFrame:
    """Add `error`, `snapshot_id` and the message's request after defaults.

    Args:
        messages: rows of `messages`, as `tables.require` gives them.
        pins: valid snapshots by (valid_from, snapshot_id); requests are made in the heads of lines.

    Grain: one row per message, before and after.
    """
    defaults = {name: F.coalesce(name, F.lit(word)) for name, word in DEFAULTS.items()}
    snapshot = _snapshot(F.unix_micros(c.PUT_TIME), heads_of(pins))
    defaulted = messages.withColumns(defaults).withColumn(c.SNAPSHOT_ID, snapshot)
    judged = defaulted.withColumn(c.ERROR, _error(messages))
    is_topic = F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value
    is_kept = is_topic & (F.col(c.SCOPE) == Reach.QMGR.value)
    return judged.withColumn(c.SCOPE, F.when(is_kept, Reach.QMGR.value))


def for_blocks(
    messages: DataFrame,
    pins: Sequence[SnapshotRef],
    set_aside: DataFrame | None = None,
    carried: Sequence[str] = (),
    amend: Callable[[DataFrame], DataFrame] | None = None,
) -> DataFrame:
    """The few columns that go into blocks; rejected messages are one JSON document each.

    A name that is not UTF-8 has U+FFFD for what is wrong in it, and a moment that Delta has not is
    null: neither Python nor JSON could take them.

    Args:
        messages: rows of `messages`.
        pins: as for `with_requests`.
        set_aside: as in `DuplicateNotes`. Messages with these keys get WAS_ROUTED, and the
            DOCUMENT that is stored if they are rejected.
        carried: columns that are taken along as they are; message_id is in any case.
        amend: takes the result of `with_requests`, and can reject more of it by setting `error`.

    Grain: one row per message, before and after.
    """
    given = (F.col(name).alias(f"given_{name}") for name in _ALTERED)
    rows = with_requests(messages.select("*", *given), pins)
    rows = rows if amend is None else amend(rows)
    put_time = F.when(_is_moment(), F.col(c.PUT_TIME))
    fields = [_reject_cell(x, put_time).alias(x) for x in MESSAGES.names]
    reject = F.to_json(F.struct(*fields, c.ERROR), JSON_OPTIONS)
    documents = []
    if set_aside is not None:
        rows, is_one = _marked(rows, set_aside)
        error = F.lit(RejectError.DUPLICATE.value).alias(c.ERROR)
        document = F.to_json(F.struct(*fields, error), JSON_OPTIONS)
        documents = [F.when(is_one & F.col(c.ERROR).isNull(), document).alias(DOCUMENT)]
        documents.append(F.coalesce(_KEY + WAS_ROUTED, F.lit(False)).alias(WAS_ROUTED))
    codes = (F.when(F.col(c.BIND) == word, code) for word, code in BIND_CODES.items())
    bind, along = F.coalesce(*codes), dict.fromkeys((c.MESSAGE_ID, *carried))
    return rows.select(
        F.make_valid_utf8(c.QMGR).alias(c.QMGR),
        c.PUT_SEQ,
        F.unix_micros(put_time).alias(c.PUT_TIME),
        plan_id().alias(c.PLAN_ID),
        bind.cast("tinyint").alias(c.BIND),
        c.OPEN_ID,
        c.GROUP_ID,
        F.when(F.col(c.ERROR).isNotNull(), reject).alias(REJECT),
        *documents,
        *(F.col(f"given_{x}" if x in _ALTERED else x).alias(x) for x in along),
    )


def _marked(messages: DataFrame, keys: DataFrame) -> tuple[DataFrame, Column]:
    """Messages beside the one of some distinct keys that they have, and whether they have one."""
    named = keys.select(*(F.col(x).alias(_KEY + x) for x in keys.columns))
    is_one = (
        (F.col(c.QMGR) == F.col(_KEY + c.QMGR))
        & (F.col(c.PUT_SEQ) == F.col(_KEY + c.PUT_SEQ))
        & (F.coalesce(c.MESSAGE_ID, F.lit(b"")) == F.col(_KEY + c.MESSAGE_ID))
    )
    both = messages.join(named, is_one, "left")
    return both, F.col(_KEY + c.QMGR).isNotNull()


def _reject_cell(column: str, put_time: Column) -> Column:
    """What is kept of a column of a rejected message."""
    if column == c.PUT_TIME:
        return put_time
    cells = F.col(f"given_{column}" if column in _ALTERED else column)
    return F.make_valid_utf8(cells) if column in _TEXTS else cells


def distinct_requests(messages: DataFrame, pins: Sequence[SnapshotRef]) -> DataFrame:
    """Return the distinct requests of the messages that can be routed."""
    return each_once(routable_requests(messages, pins))


def routable_requests(messages: DataFrame, pins: Sequence[SnapshotRef]) -> DataFrame:
    """Return the REQUEST of every message that can be routed."""
    return with_requests(messages, pins).where(F.col(c.ERROR).isNull()).select(*REQUEST)


def each_once(routable: DataFrame) -> DataFrame:
    """Return the distinct ones among requests.

    This groups and counts instead of calling `distinct`, because Spark uses its fast hash map only
    for aggregates. That takes little more than half the time.

    Grain: one row per (plan_id, *REQUEST).
    """
    requests = routable.groupBy(*REQUEST).count()
    return requests.where("count > 0").select(plan_id().alias(c.PLAN_ID), *REQUEST)


def _error(messages: DataFrame) -> Column:
    """The first reason why a message cannot be routed, else null."""
    return F.coalesce(*(F.when(_holds(messages, x), F.lit(x.error.value)) for x in REJECT_RULES))


def _holds(messages: DataFrame, rule: RejectRule) -> Column:
    """Whether a message has what a rule looks for."""
    forms: dict[Condition, Callable[[str], Column]] = {
        Condition.EMPTY: lambda x: F.coalesce(x, F.lit("")) == "",
        Condition.ABSENT: lambda x: F.col(x).isNull() & ~unread(messages, x),
        Condition.UNKNOWN: lambda x: ~F.col(x).isin(sorted(map(str, rule.words))),
        Condition.UNREAD: lambda x: _is_unread(messages, x),
    }
    return reduce(or_, map(forms[rule.condition], rule.columns))


def _is_unread(messages: DataFrame, column: str) -> Column:
    """Whether a cell is there, but not of the contract's type."""
    if column in _TEXTS:
        return ~F.is_valid_utf8(column)
    is_unread = unread(messages, column)
    return is_unread | ~_is_moment() if column == c.PUT_TIME else is_unread


def _is_moment() -> Column:
    """Whether put_time is of the years 1 to 9999; files may have more."""
    return F.unix_micros(c.PUT_TIME).between(FIRST, LAST)


def _snapshot(at: Column, pins: Sequence[SnapshotRef]) -> Column:
    """The snapshot in force at a microsecond: a balanced tree of comparisons, no join."""
    if not pins:
        return F.lit(None).cast("string")
    if len(pins) == 1:
        return F.when(at >= pins[0].valid_from, F.lit(pins[0].snapshot_id))
    middle = len(pins) // 2
    later = at >= pins[middle].valid_from
    return F.when(later, _snapshot(at, pins[middle:])).otherwise(_snapshot(at, pins[:middle]))


# MERGED user_frames:
# Take a user's DataFrame of messages, and give its other columns back with the results.


PASSED: Final = "passed_"
"""The prefix of columns that routing carries without reading them."""
_REPLACED: Final = frozenset(MESSAGES.names) & frozenset(OUTCOMES.names)
"""Input columns that the results have too, with the contract's types and defaults."""
_NO_ORDER: Final = (
    "the messages have no column put_seq. MQ's round-robin depends on the order of each queue "
    "manager's puts, and a DataFrame has no order of its own. Add an integer that increases with "
    "each put on a queue manager, such as a sequence number or the offset of a Kafka topic that is "
    "keyed by qmgr. If put_time is precise enough, use .withColumn('put_seq', "
    "F.unix_micros('put_time'))"
)


@dataclass(frozen=True)
class UserFrame:
    """Messages with the contract's columns, followed by the user's columns under safe names.

    Attributes:
        messages: the rows.
        columns: the contract's columns that the input has.
        names: the user's name for each column that passes through.
    """

    messages: DataFrame
    columns: frozenset[str]
    names: Mapping[str, str]

    @classmethod
    def of(cls, frame: DataFrame, result: Table | None = None) -> Self:
        """Check a DataFrame. Its other columns pass through only if `result` is given.

        Raises:
            UsageError: it is not a DataFrame, or has no put_seq.
            MissingColumnsError: another required column is missing, or has the wrong type.
            InputError: a column's name is ambiguous, or is one that the result needs.
        """
        if not isinstance(frame, DataFrame):
            kind = type(frame).__name__
            raise UsageError(f"the messages are a {kind}; pass a Spark DataFrame")
        folded = [x.lower() for x in frame.columns]
        if c.PUT_SEQ not in folded:
            raise UsageError(_NO_ORDER)
        if repeated := sorted(x for x in {*folded} if folded.count(x) > 1):
            raise InputError(f"the messages have several columns named {repeated[0]!r}; keep one")
        others = [x for x in frame.columns if x not in _REPLACED] if result else []
        if result and (taken := [x for x in others if x.lower() in (*result.names, c.ERROR)]):
            raise InputError(
                f"the messages have the column {taken[0]!r}, which routing adds. Rename or drop it"
            )
        names = {f"{PASSED}{at}": x for at, x in enumerate(others)}
        known = [x for x in frame.columns if x.lower() in MESSAGES.names]
        own = (_typed(frame, x).alias(x) for x in known)
        rows = frame.select(*own, *(_typed(frame, y).alias(x) for x, y in names.items()))
        return cls(require(rows, MESSAGES, [*names]), frozenset(known), names)

    @property
    def passed(self) -> list[str]:
        """The safe names of the user's columns."""
        return [*self.names]

    def result(self, rows: DataFrame, table: Table) -> DataFrame:
        """Select a table's columns, which are null if `rows` lacks them, `error` and the user's."""
        present = {*rows.columns}
        own = (
            F.col(x.name) if x.name in present else F.lit(None).cast(x.type).alias(x.name)
            for x in table.columns
        )
        return rows.select(*own, c.ERROR, *(F.col(x).alias(y) for x, y in self.names.items()))


def _typed(frame: DataFrame, name: str) -> Column:
    """Return a column. One without a type gets the contract's, or else becomes a string."""
    column = F.col("`" + name.replace("`", "``") + "`")
    if not isinstance(frame.schema[name].dataType, NullType):
        return column
    return column.cast(next((x.type for x in MESSAGES.columns if x.name == name), "string"))
