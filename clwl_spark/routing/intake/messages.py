"""Validate incoming messages, and attach their plan IDs.

Source: SEMANTICS S1, P1.
"""

from collections.abc import Callable, Sequence
from functools import reduce
from operator import or_
from typing import Final

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.vocabulary import ObjectType, Reach, RejectError
from clwl_spark.routing.intake.reject_rules import (
    MESSAGE_DEFAULTS,
    REJECT_RULES,
    RejectCondition,
    RejectRule,
)
from clwl_spark.routing.intake.snapshot_lookup import snapshot_at
from clwl_spark.routing.planning.plans import plan_id
from clwl_spark.routing.transport.blocks import (
    BIND_CODES,
    DOCUMENT,
    NAMES,
    OPENED,
    REJECT,
    REQUESTED,
    WAS_ROUTED,
)
from clwl_spark.snapshots.catalog import SnapshotRef, timeline_starts
from clwl_spark.tables import MESSAGES
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.by_spark import is_invalid, unpadded
from clwl_spark.tables.portable import is_valid_utf8, make_valid_utf8
from clwl_spark.tables.require import unread
from clwl_spark.tables.routing import PUT_COLUMNS
from clwl_spark.tables.timestamps import FIRST, LAST

JSON_OPTIONS: Final = {
    "timestampFormat": "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXX",
    "ignoreNullFields": "true",
    "timeZone": "UTC",
}


_STRING_COLUMNS: Final = frozenset(
    column.name for column in MESSAGES.columns if column.type == "string"
)
_NORMALIZED_COLUMNS: Final = (*MESSAGE_DEFAULTS, c.SCOPE)
"""Columns whose value in a request can differ from that in the input."""

HAS_VALID_TEXT: Final = "has_valid_text"
"""A column whose presence means that the names and options need no validation, unless empty."""
_SUSPECT_PREFIX: Final = "set_aside_"


def with_requests(messages: DataFrame, refs: Sequence[SnapshotRef]) -> DataFrame:
    """Apply defaults to each message, and add its `snapshot_id` and any validation `error`.

    `refs` are the valid snapshots, in order. Of a series that differs only in channel status, the
    first is used.
    """
    defaults = {name: F.coalesce(name, F.lit(value)) for name, value in MESSAGE_DEFAULTS.items()}
    snapshot = snapshot_at(messages.sparkSession, F.unix_micros(c.PUT_TIME), timeline_starts(refs))
    defaulted = messages.withColumns(defaults).withColumn(c.SNAPSHOT_ID, snapshot)
    checked = defaulted.withColumn(c.ERROR, _first_error(messages))

    # Only this scope changes a route. Any other becomes null, so that equal puts share a plan.
    is_topic = F.col(c.OBJECT_TYPE) == ObjectType.TOPIC.value
    stays_on_qmgr = is_topic & (F.col(c.SCOPE) == Reach.QMGR.value)
    return checked.withColumn(c.SCOPE, F.when(stays_on_qmgr, Reach.QMGR.value))


def select_block_columns(  # noqa: PLR0913
    messages: DataFrame,
    refs: Sequence[SnapshotRef],
    suspects: DataFrame | None = None,
    carried: Sequence[str] = (),
    amend: Callable[[DataFrame], DataFrame] | None = None,
    *,
    has_classes: bool = False,
    by_id: bool = False,
) -> DataFrame:
    """Validate messages, and select the columns that routing needs. Rejects become JSON.

    Invalid UTF-8 becomes U+FFFD, and a time outside Delta's range becomes null, because neither
    Python nor JSON could take them.

    Args:
        suspects: the keys of possible duplicates, each with the list of OPENED that were routed
            before. Their messages get WAS_ROUTED, and the DOCUMENT that is stored if they are
            rejected.
        carried: columns to pass through unchanged, in addition to message_id.
        amend: takes the result of `with_requests`, and can reject more of it by setting `error`.
        has_classes: add the REQUESTED columns, which are null for invalid messages.
        by_id: a duplicate must have been put to the same object.
    """
    messages = _in_new_method(messages)
    originals = [F.col(name).alias(_original_name(name)) for name in _NORMALIZED_COLUMNS]
    rows = with_requests(messages.select("*", *originals), refs)
    if amend is not None:
        rows = amend(rows)
    rows = _in_new_method(rows)

    put_time = F.when(_is_valid_time(), F.col(c.PUT_TIME))
    reject_cells = [_reject_cell(name, put_time).alias(name) for name in PUT_COLUMNS]
    reject = F.to_json(F.struct(*reject_cells, c.ERROR), JSON_OPTIONS)
    has_valid_text = HAS_VALID_TEXT in messages.columns
    columns: list[Column | str] = [
        c.QMGR if has_valid_text else make_valid_utf8(c.QMGR).alias(c.QMGR),
        c.PUT_SEQ,
        F.unix_micros(put_time).alias(c.PUT_TIME),
        plan_id().alias(c.PLAN_ID),
        bind_code().cast("tinyint").alias(c.BIND),
        c.OPEN_ID,
        c.GROUP_ID,
        c.RECORDED_ROUTE,
        F.when(F.col(c.ERROR).isNotNull(), reject).alias(REJECT),
    ]
    if suspects is not None:
        rows = _join_suspects(rows, suspects)
        columns += _suspect_columns(reject_cells, opened_column(by_id=by_id))
    if has_classes:
        columns += [
            F.when(F.col(c.ERROR).isNull(), F.col(name)).alias(copy)
            for name, copy in REQUESTED.items()
            if name != c.QMGR  # Every block has this already.
        ]
    payload_names = dict.fromkeys((c.MESSAGE_ID, *carried))
    columns += [F.col(_original_name(name)).alias(name) for name in payload_names]
    return rows.select(*columns)


def bind_code() -> Column:
    """Return the number in BIND_CODES of each message's bind option."""
    cases = [F.when(F.col(c.BIND) == option, code) for option, code in BIND_CODES.items()]
    return F.coalesce(*cases)


def opened_column(*, by_id: bool) -> Column:
    """Return each put's OPENED. It is blank if the duplicate check compares only keys."""
    if not by_id:
        return F.lit("")
    return F.concat_ws("@", *(unpadded(F.coalesce(name, F.lit(""))) for name in NAMES))


def _original_name(column: str) -> str:
    return f"given_{column}" if column in _NORMALIZED_COLUMNS else column


def _in_new_method(messages: DataFrame) -> DataFrame:
    """Change no row, but make Spark generate a new method from here on.

    Normalization, validation and output each need their own, or the JVM would not compile it.
    """
    if HAS_VALID_TEXT in messages.columns:
        return messages
    return messages.select(F.inline(F.array(F.struct(*messages.columns))))


def _join_suspects(messages: DataFrame, keys: DataFrame) -> DataFrame:
    """Left-join messages with the keys of suspected duplicates, whose columns get a prefix."""
    prefixed = keys.select(*(F.col(name).alias(_SUSPECT_PREFIX + name) for name in keys.columns))
    is_match = (
        (F.col(c.QMGR) == F.col(_SUSPECT_PREFIX + c.QMGR))
        & (F.col(c.PUT_SEQ) == F.col(_SUSPECT_PREFIX + c.PUT_SEQ))
        & (F.coalesce(c.MESSAGE_ID, F.lit(b"")) == F.col(_SUSPECT_PREFIX + c.MESSAGE_ID))
    )
    return messages.join(prefixed, is_match, "left")


def _suspect_columns(reject_cells: Sequence[Column], opened: Column) -> list[Column]:
    """Return the columns DOCUMENT, WAS_ROUTED and OPENED for the result of `_join_suspects`."""
    is_suspect = F.col(_SUSPECT_PREFIX + c.QMGR).isNotNull()
    error = F.lit(RejectError.DUPLICATE.value).alias(c.ERROR)
    document = F.to_json(F.struct(*reject_cells, error), JSON_OPTIONS)
    is_valid_suspect = is_suspect & F.col(c.ERROR).isNull()
    was_routed = F.array_contains(_SUSPECT_PREFIX + OPENED, opened)
    return [
        F.when(is_valid_suspect, document).alias(DOCUMENT),
        F.coalesce(was_routed, F.lit(False)).alias(WAS_ROUTED),
        F.when(is_valid_suspect, opened).otherwise("").alias(OPENED),
    ]


def routable_requests(messages: DataFrame, refs: Sequence[SnapshotRef]) -> DataFrame:
    """Select the snapshot, sender and target columns of each message that passes validation."""
    return valid_messages(messages, refs).select(*REQUEST)


def valid_messages(messages: DataFrame, refs: Sequence[SnapshotRef]) -> DataFrame:
    """Return the rows of `with_requests` that have no error."""
    rows = with_requests(_in_new_method(messages), refs)
    if HAS_VALID_TEXT not in messages.columns:
        # A filter that is pushed down repeats the normalization for every rule. This stops it.
        rows = rows.withColumn(c.ERROR, F.explode(F.array(c.ERROR)))
    return rows.where(F.col(c.ERROR).isNull())


def _first_error(messages: DataFrame) -> Column:
    """Return the first reason why a message cannot be routed, or null."""
    known_valid = _STRING_COLUMNS if HAS_VALID_TEXT in messages.columns else frozenset()
    errors = []
    for rule in REJECT_RULES:
        if rule.condition is RejectCondition.EMPTY or not known_valid.issuperset(rule.columns):
            by_column = (_meets_condition(messages, rule, column) for column in rule.columns)
            errors.append(F.when(reduce(or_, by_column), F.lit(rule.error.value)))
    return F.coalesce(*errors)


def _meets_condition(messages: DataFrame, rule: RejectRule, column: str) -> Column:
    match rule.condition:
        case RejectCondition.EMPTY:
            return F.coalesce(column, F.lit("")) == ""
        case RejectCondition.ABSENT:
            # An unreadable value is null too, but it has a rule of its own.
            return F.col(column).isNull() & ~unread(messages, column)
        case RejectCondition.UNKNOWN:
            return ~F.col(column).isin(sorted(map(str, rule.words)))
        case RejectCondition.UNREAD if column in _STRING_COLUMNS:
            return ~is_valid_utf8(column)
        case RejectCondition.UNREAD:
            is_unread = unread(messages, column)
            return is_unread | ~_is_valid_time() if column == c.PUT_TIME else is_unread
        case RejectCondition.INVALID:
            return is_invalid(column)


def _is_valid_time() -> Column:
    return F.unix_micros(c.PUT_TIME).between(FIRST, LAST)


def _reject_cell(column: str, put_time: Column) -> Column:
    if column == c.PUT_TIME:
        return put_time
    cells = F.col(_original_name(column))
    return make_valid_utf8(cells) if column in _STRING_COLUMNS else cells
