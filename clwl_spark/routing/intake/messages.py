"""Validate incoming messages, and attach their plan IDs.

`reject_rules` lists the reasons for rejection. `UserFrame` carries a user's other columns through.

Source: SEMANTICS S1, P1.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, reduce
from operator import or_
from typing import Final, Self

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, MapType, NullType, StructType, UserDefinedType, VariantType

from clwl_spark.errors import InputError, UsageError
from clwl_spark.mq.algorithm.resolution import REQUEST
from clwl_spark.mq.vocabulary import ObjectType, Reach, RejectError
from clwl_spark.planning.plans import plan_id
from clwl_spark.routing.intake.reject_rules import (
    MESSAGE_DEFAULTS,
    REJECT_RULES,
    RejectCondition,
    RejectRule,
)
from clwl_spark.routing.transport.blocks import BIND_CODES, DOCUMENT, REJECT, REQUESTED, WAS_ROUTED
from clwl_spark.snapshots.catalog import SnapshotRef, timeline_starts
from clwl_spark.spark.conf import capabilities
from clwl_spark.tables import MESSAGES, OUTCOMES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import is_invalid, normalize
from clwl_spark.tables.require import cast_to_table, message_columns, unread
from clwl_spark.tables.routing import ANNOTATIONS
from clwl_spark.tables.timestamps import FIRST, LAST

JSON_OPTIONS: Final = {
    "timestampFormat": "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXX",
    "ignoreNullFields": "true",
    "timeZone": "UTC",
}


_STRING_COLUMNS: Final = frozenset(
    column.name for column in MESSAGES.columns if column.type == "string"
)
_COLUMN_TYPES: Final = {column.name: column.type for column in MESSAGES.columns}
_NORMALIZED_COLUMNS: Final = (*MESSAGE_DEFAULTS, c.SCOPE)
"""Columns whose value in a request can differ from that in the input."""

TEXT_COLUMNS: Final = frozenset((*spellings.NAMES, *spellings.OPTIONS))
HAS_VALID_TEXT: Final = "has_valid_text"
"""A column whose presence means that the names and options need no validation, unless empty."""
_SUSPECT_PREFIX: Final = "set_aside_"
_COMPARED_SNAPSHOTS: Final = 2
"""Nearly all of a day's puts belong to the newest snapshots, so those are tried first."""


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


def select_block_columns(
    messages: DataFrame,
    refs: Sequence[SnapshotRef],
    suspects: DataFrame | None = None,
    carried: Sequence[str] = (),
    amend: Callable[[DataFrame], DataFrame] | None = None,
    *,
    has_classes: bool = False,
) -> DataFrame:
    """Validate messages, and select the columns that routing needs. Rejects become JSON.

    Invalid UTF-8 becomes U+FFFD, and a time outside Delta's range becomes null, because neither
    Python nor JSON could take them.

    Args:
        suspects: the keys of possible duplicates. Their messages get WAS_ROUTED, and the DOCUMENT
            that is stored if they are rejected.
        carried: columns to pass through unchanged, in addition to message_id.
        amend: takes the result of `with_requests`, and can reject more of it by setting `error`.
        has_classes: add the REQUESTED columns.
    """
    messages = _in_new_method(messages)
    originals = [F.col(name).alias(_original_name(name)) for name in _NORMALIZED_COLUMNS]
    rows = with_requests(messages.select("*", *originals), refs)
    if amend is not None:
        rows = amend(rows)
    rows = _in_new_method(rows)

    put_time = F.when(_is_valid_time(), F.col(c.PUT_TIME))
    reject_cells = [_reject_cell(name, put_time).alias(name) for name in MESSAGES.names]
    reject = F.to_json(F.struct(*reject_cells, c.ERROR), JSON_OPTIONS)
    has_valid_text = HAS_VALID_TEXT in messages.columns
    columns: list[Column | str] = [
        c.QMGR if has_valid_text else F.make_valid_utf8(c.QMGR).alias(c.QMGR),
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
        columns += _suspect_columns(reject_cells)
    if has_classes:
        columns += _requested_columns()
    payload_names = dict.fromkeys((c.MESSAGE_ID, *carried))
    columns += [F.col(_original_name(name)).alias(name) for name in payload_names]
    return rows.select(*columns)


def bind_code() -> Column:
    """Return the number in BIND_CODES of each message's bind option."""
    cases = [F.when(F.col(c.BIND) == option, code) for option, code in BIND_CODES.items()]
    return F.coalesce(*cases)


def _original_name(column: str) -> str:
    """Return the column in which a message's value is kept as it was before `with_requests`."""
    return f"given_{column}" if column in _NORMALIZED_COLUMNS else column


def _requested_columns() -> list[Column]:
    """Return the REQUESTED columns, null for invalid messages. Every block already has qmgr."""
    return [
        F.when(F.col(c.ERROR).isNull(), F.col(name)).alias(copy)
        for name, copy in REQUESTED.items()
        if name != c.QMGR
    ]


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


def _suspect_columns(reject_cells: Sequence[Column]) -> list[Column]:
    """Return the columns DOCUMENT and WAS_ROUTED for the result of `_join_suspects`."""
    is_suspect = F.col(_SUSPECT_PREFIX + c.QMGR).isNotNull()
    error = F.lit(RejectError.DUPLICATE.value).alias(c.ERROR)
    document = F.to_json(F.struct(*reject_cells, error), JSON_OPTIONS)
    return [
        F.when(is_suspect & F.col(c.ERROR).isNull(), document).alias(DOCUMENT),
        F.coalesce(_SUSPECT_PREFIX + WAS_ROUTED, F.lit(False)).alias(WAS_ROUTED),
    ]


def _reject_cell(column: str, put_time: Column) -> Column:
    """Return a rejected message's column as the user supplied it, made safe to store as JSON."""
    if column == c.PUT_TIME:
        return put_time
    cells = F.col(_original_name(column))
    return F.make_valid_utf8(cells) if column in _STRING_COLUMNS else cells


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
    errors = [
        F.when(_violates(messages, rule), F.lit(rule.error.value))
        for rule in REJECT_RULES
        if rule.condition is RejectCondition.EMPTY or not known_valid.issuperset(rule.columns)
    ]
    return F.coalesce(*errors)


def _violates(messages: DataFrame, rule: RejectRule) -> Column:
    """True where a message meets a reject rule's condition in any of the rule's columns."""
    return reduce(or_, (_meets_condition(messages, rule, column) for column in rule.columns))


def _meets_condition(messages: DataFrame, rule: RejectRule, column: str) -> Column:
    """True where one column of a message meets a reject rule's condition."""
    match rule.condition:
        case RejectCondition.EMPTY:
            return F.coalesce(column, F.lit("")) == ""
        case RejectCondition.ABSENT:
            # An unreadable value is null too, but it has a rule of its own.
            return F.col(column).isNull() & ~unread(messages, column)
        case RejectCondition.UNKNOWN:
            return ~F.col(column).isin(sorted(map(str, rule.words)))
        case RejectCondition.UNREAD:
            return _is_unreadable(messages, column)
        case RejectCondition.INVALID:
            return is_invalid(column)


def _is_unreadable(messages: DataFrame, column: str) -> Column:
    """True where a cell has a value that the column's type cannot hold."""
    if column in _STRING_COLUMNS:
        return ~F.is_valid_utf8(column)
    is_unread = unread(messages, column)
    if column == c.PUT_TIME:
        return is_unread | ~_is_valid_time()
    return is_unread


def _is_valid_time() -> Column:
    """True where put_time is in the years 1 to 9999. Input files can have others."""
    return F.unix_micros(c.PUT_TIME).between(FIRST, LAST)


def snapshot_at(spark: SparkSession, at: Column, refs: Sequence[SnapshotRef]) -> Column:
    """Return the snapshot in force `at` a time in microseconds, without a join."""
    older = refs[:-_COMPARED_SNAPSHOTS]
    if not older or not capabilities(spark).runs_jobs:
        return _compare_starts(at, refs)
    # Spark generates code for each comparison, and Java compiles no method over 8,000 bytes.
    return F.coalesce(_compare_starts(at, refs[len(older) :]), _look_up_start(at, older))


def _compare_starts(at: Column, refs: Sequence[SnapshotRef]) -> Column:
    """Build a binary search for the snapshot in force. It is null before the first one."""
    if not refs:
        return F.lit(None).cast("string")
    if len(refs) == 1:
        return F.when(at >= refs[0].valid_from, F.lit(refs[0].snapshot_id))
    middle = len(refs) // 2
    later = F.when(at >= refs[middle].valid_from, _compare_starts(at, refs[middle:]))
    return later.otherwise(_compare_starts(at, refs[:middle]))


def _look_up_start(at: Column, refs: Sequence[SnapshotRef]) -> Column:
    """Sort a time in among the starts, newest first. Its position is then its snapshot's."""
    newest_first = refs[::-1]
    starts = _constant_array([ref.valid_from for ref in newest_first], "bigint")
    names = _constant_array([ref.snapshot_id for ref in newest_first], "string")
    position = F.array_position(F.sort_array(F.array_append(starts, at), asc=False), at)
    return F.try_element_at(names, position.cast("int"))


def _constant_array(values: Sequence[object], element_type: str) -> Column:
    """Build an array literal from JSON, because `lit` would call the JVM for each value."""
    return F.from_json(F.lit(json.dumps(values)), f"array<{element_type}>")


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


def tie_breakers(rows: DataFrame) -> list[Column]:
    """Return sort keys for messages that differ only in the user's own columns (SEMANTICS P25)."""
    nested_types = (ArrayType, MapType, StructType, UserDefinedType, VariantType)
    sort_keys = []
    for field in rows.schema:
        if field.name.startswith(PASSED):
            column = F.col(field.name)
            is_nested = isinstance(field.dataType, nested_types)
            sort_keys.append(column.cast("string") if is_nested else column)
    return sort_keys


@dataclass(frozen=True)
class UserFrame:
    """Messages with the contract's columns, followed by the user's columns under safe names.

    Attributes:
        typed: the messages before normalization.
        unnormalized: the columns of `typed` that are as the user wrote them.
        columns: the contract's columns that the input has. `operation` counts as `bind`.
        names: the user's name for each column that passes through.
        clean: the TEXT_COLUMNS whose values are known to be normalized and valid already.
    """

    typed: DataFrame
    unnormalized: frozenset[str]
    columns: frozenset[str]
    names: Mapping[str, str]
    clean: frozenset[str] = frozenset()

    @classmethod
    def of(cls, frame: DataFrame, result: Table | None = None) -> Self:
        """Validate a user's DataFrame of messages; keep extra columns only if `result` is set.

        Raises:
            UsageError: it is not a DataFrame, or has no put_seq.
            MissingColumnsError: another required column is missing, or has the wrong type.
            InputError: a column's name is ambiguous, or is one that the result needs.
        """
        if not isinstance(frame, DataFrame):
            kind = type(frame).__name__
            raise UsageError(f"the messages are a {kind}; pass a Spark or pandas DataFrame")
        _check_column_names(frame.columns)
        names = _alias_passed_columns(frame.columns, result) if result else {}

        given = message_columns(frame)
        contract_columns = [
            _typed_column(frame, name).alias(name.lower())
            for name in frame.columns
            if name.lower() in given
        ]
        passed_columns = [_typed_column(frame, name).alias(alias) for alias, name in names.items()]
        rows = frame.select(*contract_columns, *passed_columns)
        return cls(
            typed=cast_to_table(rows, MESSAGES, list(names)),
            unnormalized=frozenset(given),
            columns=frozenset(c.BIND if name == spellings.OPERATION else name for name in given),
            names=names,
        )

    @cached_property
    def messages(self) -> DataFrame:
        """The normalized messages."""
        rows = normalize(self.typed, self.unnormalized - self.clean)
        return rows.withColumn(HAS_VALID_TEXT, F.lit(True)) if self.clean == TEXT_COLUMNS else rows

    @property
    def has_records(self) -> bool:
        """Whether the messages come with the routes that MQ recorded for them."""
        return c.RECORDED_ROUTE in self.columns

    @property
    def passed(self) -> list[str]:
        """The internal aliases of the user's extra columns, which routing carries along."""
        return list(self.names)

    @property
    def unbounded_columns(self) -> list[str]:
        """The `passed` columns that can have any size: annotations, and the user's own."""
        bounded = set(MESSAGES.names) - set(ANNOTATIONS)
        return [alias for alias, name in self.names.items() if name.lower() not in bounded]

    def result(self, rows: DataFrame, table: Table) -> DataFrame:
        """Select the columns of routed messages to return to the user, with their own extra ones.

        They are those of `table` (null if absent), then `error`, then the user's. Only messages
        with a recorded route get `route_source`, so that others keep the schema of their sinks.
        """
        present = set(rows.columns)
        table_columns = []
        for column in table.columns:
            if column.name in present:
                table_columns.append(F.col(column.name))
            else:
                table_columns.append(F.lit(None).cast(column.type).alias(column.name))

        extra_columns = [F.col(alias).alias(name) for alias, name in self.names.items()]
        user_names = {name.lower() for name in self.names.values()}
        if self.has_records and c.ROUTE_SOURCE not in user_names:
            extra_columns.append(F.col(c.ROUTE_SOURCE))
        return rows.select(*table_columns, c.ERROR, *extra_columns)


def _check_column_names(columns: Sequence[str]) -> None:
    """Require put_seq, and reject names that differ only in case, as Spark ignores case."""
    lower_names = [name.lower() for name in columns]
    if c.PUT_SEQ not in lower_names:
        raise UsageError(_NO_ORDER)
    repeated = [name for name in lower_names if lower_names.count(name) > 1]
    if repeated:
        raise InputError(f"the messages have several columns named {min(repeated)!r}; keep one")


def _alias_passed_columns(columns: Sequence[str], result: Table) -> dict[str, str]:
    """Give a safe alias to each column that is returned unchanged. Return alias -> name."""
    passed = [name for name in columns if name.lower() not in _REPLACED]
    for name in passed:
        if name.lower() in (*result.names, c.ERROR):
            raise InputError(
                f"the messages have the column {name!r}, which routing adds. Rename or drop it"
            )
    return {f"{PASSED}{position}": name for position, name in enumerate(passed)}


def _typed_column(frame: DataFrame, name: str) -> Column:
    """Select a message column, casting type void to its declared type or else to string."""
    column = F.col("`" + name.replace("`", "``") + "`")
    if not isinstance(frame.schema[name].dataType, NullType):
        return column
    return column.cast(_COLUMN_TYPES.get(name.lower(), "string"))
