"""Add the expected ending to each first hop of a stream that is routed without whole paths.

Such a stream never sees a gateway's choices. So the ending of every possible first hop is worked
out before the stream starts, and each outcome is joined to the one that it matches.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import pyarrow as pa
import pyarrow.compute as pc
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from clwl_spark.mq.vocabulary import Bind, DefBind, Disposition, End
from clwl_spark.paths.model import ANY_QUEUE
from clwl_spark.routing.intake.user_frame import PASSED
from clwl_spark.routing.links.hops import OPTIONS, ExpectedLegs
from clwl_spark.routing.links.legs import BINDING
from clwl_spark.routing.results.answers import possible_answers
from clwl_spark.routing.results.output import REJECTED
from clwl_spark.routing.transport.blocks import CLASS_ID, NAMES, NOT_PLANNED
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES, OUTCOMES
from clwl_spark.tables import columns as c
from clwl_spark.tables import hops as hop_columns

_WAS_BOUND: Final = "was_bound"
_NAME_BEHIND: Final = {c.DEST_OBJECT: c.OBJECT_NAME, c.DEST_QMGR: c.OBJECT_QMGR}
"""For each destination column, the name in the put that it may repeat."""
_PLANNED: Final = {name: f"planned_{name}" for name in NAMES}
"""The columns with the names in a plan, which are placeholders if the plan is for a class."""
_REAL: Final = {name: f"real_{name}" for name in (c.PLAN_ID, *_NAME_BEHIND)}
"""The columns that keep an outcome's own values while it has those of its class."""
_MESSAGE_TYPES: Final = {column.name: column.type for column in MESSAGES.columns}


def possible_outcomes(spark: SparkSession, facts: pa.Table, snapshots: Sequence[str]) -> DataFrame:
    """Return an outcome, without message options, for each route of the plans in `facts`."""
    # A successful put to a queue that no snapshot names has no ending that can be worked out.
    is_certain = (pc.field(c.OBJECT_NAME) != ANY_QUEUE) | (pc.field(c.REASON) != 0)
    answers = possible_answers(facts, snapshots).filter(is_certain)
    outcomes = _with_missing_columns(frame_from_arrow(spark, answers), OUTCOMES.schema)
    return _restore_options(outcomes)


def with_possible_options(
    outcomes: DataFrame, message_columns: frozenset[str], length_limits: Sequence[int]
) -> DataFrame:
    """Repeat each outcome for every combination of the options that the messages can have."""
    if length_limits:
        # Lengths between two limits end alike, so one of each range is enough.
        lengths = F.array(*map(F.lit, [*length_limits, length_limits[-1] + 1]))
        outcomes = outcomes.withColumn(c.MSG_LENGTH, F.explode(lengths))
    if message_columns & {c.BIND, c.GROUP_ID}:
        binds = F.array(F.lit(Bind.ON_OPEN.value), F.lit(Bind.NOT_FIXED.value))
        outcomes = outcomes.withColumn(c.BIND, F.explode(binds))
    if c.PERSISTENT in message_columns:
        flags = F.array(*(F.lit(flag).cast("boolean") for flag in (True, False, None)))
        outcomes = outcomes.withColumn(c.PERSISTENT, F.explode(flags))
    return outcomes


def bind_defaults(spark: SparkSession, plans: pa.Table) -> DataFrame:
    """Return the DEFBIND and the names of some rows of `route_plans`, for a broadcast join."""
    rows = plans.select([c.PLAN_ID, c.BIND_DEFAULT, *NAMES]).rename_columns(_PLANNED)
    return F.broadcast(frame_from_arrow(spark, rows))


def resolve_bind(outcomes: DataFrame, defaults: DataFrame) -> DataFrame:
    """Reduce the bind options to ON_OPEN and NOT_FIXED, so that few routes need evaluating."""
    requested = F.coalesce(c.BIND, F.lit(Bind.AS_Q_DEF.value))

    def asks_for(option: Bind, queue_default: DefBind) -> Column:
        has_default = F.col(c.BIND_DEFAULT) == queue_default.value
        by_default = (requested == Bind.AS_Q_DEF.value) & has_default
        return (requested == option.value) | by_default

    by_group = asks_for(Bind.ON_GROUP, DefBind.GROUP) & F.col(c.GROUP_ID).isNotNull()
    is_fixed = F.col(c.BOUND) | asks_for(Bind.ON_OPEN, DefBind.OPEN) | by_group
    return outcomes.join(defaults, c.PLAN_ID, "left").withColumns(
        {
            c.BIND: F.when(is_fixed, Bind.ON_OPEN.value).otherwise(Bind.NOT_FIXED.value),
            _WAS_BOUND: F.col(c.BOUND),
            c.BOUND: F.lit(False),
            c.GROUP_ID: F.lit(None).cast("binary"),
        }
    )


def with_expected_endings(
    outcomes: DataFrame, passed: Sequence[str], defaults: DataFrame, legs: ExpectedLegs
) -> DataFrame:
    """Turn a stream of outcomes into first hops, each with its message's expected ending.

    Args:
        passed: the user's columns, which are kept.
        defaults: the `bind_defaults` of the stream's plans.
    """
    kept = [*passed, c.ERROR, _WAS_BOUND, *_REAL.values(), *_PLANNED.values(), c.ROUTE_SOURCE]
    hops = legs.joined(_as_outcomes_of_classes(outcomes, defaults), kept)

    is_routed = F.col(c.ERROR).isNull()
    has_ending = F.col(hop_columns.ENDING_ID).isNotNull()
    ends = F.coalesce(hop_columns.ENDS, F.lit(End.MORE_HOPS.value))
    rule = F.when(F.col(_WAS_BOUND), BINDING).otherwise(F.col(hop_columns.DECIDING_RULE))
    cause = F.when(is_routed & ~has_ending, "NOT_FOLLOWED").otherwise(F.col(hop_columns.CAUSE))
    return hops.withColumns(
        {
            hop_columns.ENDS: F.when(is_routed, ends),
            hop_columns.DISPOSITION: F.coalesce(hop_columns.DISPOSITION, _unrouted_disposition()),
            **_real_names(),
            hop_columns.FIRST_PLAN_ID: F.col(_REAL[c.PLAN_ID]),
            c.BOUND: F.col(_WAS_BOUND),
            hop_columns.DECIDING_RULE: rule,
            hop_columns.CAUSE: cause,
        }
    )


def _as_outcomes_of_classes(outcomes: DataFrame, defaults: DataFrame) -> DataFrame:
    """Give outcomes the plan and the placeholders of their class, as the expected legs have."""
    rows = _restore_options(outcomes)
    rows = rows.withColumns({copy: F.col(name) for name, copy in _REAL.items()})
    rows = rows.withColumn(c.PLAN_ID, F.coalesce(CLASS_ID, c.PLAN_ID))
    rows = resolve_bind(rows, defaults)
    placeholders = {
        destination: _substitute(destination, {name: _PLANNED[name]})
        for destination, name in _NAME_BEHIND.items()
    }
    return rows.withColumns(placeholders)


def _real_names() -> dict[str, Column]:
    """Return the columns that undo `_as_outcomes_of_classes`, in the ending too."""
    columns = {name: F.col(copy) for name, copy in _REAL.items()}
    real_for_planned = {planned: name for name, planned in _PLANNED.items()}
    for part in ("qmgr", "object"):
        ending_column = hop_columns.ENDING_COLUMNS[part]
        columns[ending_column] = _substitute(ending_column, real_for_planned)
    return columns


def _substitute(column: str, replacements: Mapping[str, str]) -> Column:
    """Return `column`, but where it equals a key column, the column that this key maps to."""
    cases = [F.when(F.col(column) == F.col(old), F.col(new)) for old, new in replacements.items()]
    return F.coalesce(*cases, column)


def copy_options(messages: DataFrame, options: Sequence[str]) -> tuple[DataFrame, list[str]]:
    """Copy message options, such as bind, to columns that survive routing; also list the copies."""
    if not options:
        return messages, []
    copies = {PASSED + name: F.col(name) for name in options}
    return messages.withColumns(copies), list(copies)


def _restore_options(outcomes: DataFrame) -> DataFrame:
    """Restore the options that `copy_options` saved. Those without a copy are null."""
    options = {}
    for name in OPTIONS:
        if PASSED + name in outcomes.columns:
            options[name] = F.col(PASSED + name)
        else:
            options[name] = F.lit(None).cast(_MESSAGE_TYPES[name])
    return outcomes.withColumns(options)


def _with_missing_columns(rows: DataFrame, schema: StructType) -> DataFrame:
    """Add the schema's columns that the rows lack, as nulls."""
    absent = [field for field in schema if field.name not in rows.columns]
    return rows.withColumns({field.name: F.lit(None).cast(field.dataType) for field in absent})


def with_unrouted_dispositions(hops: DataFrame) -> DataFrame:
    """Set the disposition of the messages that have an `error`, and so were not routed."""
    if_routed = F.when(F.col(c.ERROR).isNull(), F.col(hop_columns.DISPOSITION))
    return hops.withColumn(hop_columns.DISPOSITION, if_routed.otherwise(_unrouted_disposition()))


def _unrouted_disposition() -> Column:
    """Return the disposition of a message with an `error`: rejected, or unknown if not planned."""
    is_invalid = F.col(c.ERROR) != NOT_PLANNED
    return F.when(is_invalid, REJECTED).otherwise(Disposition.UNKNOWN.value)
