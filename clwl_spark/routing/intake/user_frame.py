"""Cast and normalize a DataFrame of messages, and carry the columns that routing does not read.

Such columns travel under aliases that begin with PASSED, and get their names back in the result.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final, Self

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from clwl_spark.errors import InputError
from clwl_spark.routing.intake.messages import HAS_VALID_TEXT
from clwl_spark.routing.intake.numbering import sort_key
from clwl_spark.spark.user_frames import quoted_column
from clwl_spark.tables import MESSAGES, Table
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize import spellings
from clwl_spark.tables.normalize.by_spark import normalize
from clwl_spark.tables.require import cast_to_table, message_columns
from clwl_spark.tables.routing import ANNOTATIONS, FIRST_HOPS

TEXT_COLUMNS: Final = frozenset((*spellings.NAMES, *spellings.OPTIONS))
"""The columns with names and options, which may need normalization."""
PASSED: Final = "passed_"
"""The prefix of columns that routing carries without reading them."""
POSSIBLE_CALL: Final = "clwl_possible_call"
"""Stands for `operation`, but is not returned, so that a stream keeps the schema of its sink."""
_REPLACED: Final = frozenset(MESSAGES.names) & frozenset(FIRST_HOPS.names)
"""Input columns that the results have too, with the contract's types and defaults."""


def tie_breakers(rows: DataFrame) -> list[Column]:
    """Return sort keys for messages that differ only in the user's own columns (SEMANTICS P25)."""
    return [sort_key(field) for field in rows.schema if field.name.startswith(PASSED)]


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
        """Cast a lake's messages or `accept_messages`; keep extra columns only if `result` is set.

        Raises:
            MissingColumnsError: a required column is missing, or has the wrong type.
            InputError: a column has a name that the result needs.
        """
        names = _alias_passed_columns(frame.columns, result) if result else {}
        if POSSIBLE_CALL in frame.columns:
            frame = frame.withColumnRenamed(POSSIBLE_CALL, spellings.OPERATION)

        given = message_columns(frame)
        contract_columns = [
            quoted_column(name).alias(name.lower())
            for name in frame.columns
            if name.lower() in given
        ]
        passed_columns = [quoted_column(name).alias(alias) for alias, name in names.items()]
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
        table_columns = [
            F.col(own.name) if own.name in present else F.lit(None).cast(own.type).alias(own.name)
            for own in table.columns
        ]
        extra_columns = [F.col(alias).alias(name) for alias, name in self.names.items()]
        user_names = {name.lower() for name in self.names.values()}
        if self.has_records and c.ROUTE_SOURCE not in user_names:
            extra_columns.append(F.col(c.ROUTE_SOURCE))
        return rows.select(*table_columns, c.ERROR, *extra_columns)


def _alias_passed_columns(columns: Sequence[str], result: Table) -> dict[str, str]:
    """Give a safe alias to each column that is returned unchanged. Return alias -> name."""
    passed = [name for name in columns if name.lower() not in (*_REPLACED, POSSIBLE_CALL)]
    for name in passed:
        if name.lower() in (*result.names, c.ERROR):
            raise InputError(
                f"the messages have the column {name!r}, which routing adds. Rename or drop it"
            )
    return {f"{PASSED}{position}": name for position, name in enumerate(passed)}
