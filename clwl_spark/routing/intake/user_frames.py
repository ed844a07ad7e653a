"""Take a user's DataFrame of messages, and give its other columns back with the results."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Self

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.types import NullType

from clwl_spark.errors import InputError, UsageError
from clwl_spark.tables import MESSAGES, OUTCOMES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.require import require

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
