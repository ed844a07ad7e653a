"""Find the columns that a user's gate reads, and the names that it compares them with."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from clwl_spark.lakehouse.validate.suites import Expectation, Gate, SqlRule

if TYPE_CHECKING:
    from clwl_spark.lakehouse.validate.sql import Comparison, Tree

# ruff: noqa: PLC0415  (a job without gates of its own does not import sqlglot)


def comparisons(gate: Gate) -> Iterator[Comparison]:
    """Yield a gate's comparisons, including the values that an expectation forbids."""
    from clwl_spark.lakehouse.validate.sql import Comparison, comparisons_in

    for tree in _syntax_trees(gate):
        if tree is not None:
            yield from comparisons_in(tree)
    if isinstance(gate, Expectation) and gate.words.expect.endswith("_to_not_be_in_set"):
        values = tuple(str(value) for value in gate.words.arguments.get("value_set") or ())
        for _, column in gate.words.columns:
            yield Comparison(column, values)


def required_values(gate: Gate) -> dict[str, tuple[str, ...]]:
    """Return the values that a row must have for a gate to look at it, by column.

    Only a conjunction on one table is understood. For anything else, the dict is empty.
    """
    from clwl_spark.lakehouse.validate.sql import required_in

    required: dict[str, tuple[str, ...]] = {}
    for tree in _syntax_trees(gate):
        if tree is not None:
            required |= required_in(tree)
    return required


def forbidding_columns(gate: Gate) -> set[str] | None:
    """Return the columns whose values a gate merely forbids; None if it checks anything else."""
    from clwl_spark.lakehouse.validate.sql import filter_columns

    trees = _syntax_trees(gate)
    if isinstance(gate, Expectation) and not trees:
        return {column for _, column in gate.words.columns}
    return filter_columns(trees[0]) if len(trees) == 1 and trees[0] else None


def columns_used(gate: Gate) -> list[Comparison] | None:
    """Return each use of a column in a gate; None if its SQL or condition cannot be parsed."""
    from clwl_spark.lakehouse.validate.sql import Comparison, column_uses

    uses = []
    if isinstance(gate, Expectation):
        uses = [Comparison(column, values=()) for _, column in gate.words.columns]
    for tree in _syntax_trees(gate):
        if tree is None:
            return None
        uses.extend(column_uses(tree))
    return uses


def _syntax_trees(gate: Gate) -> list[Tree | None]:
    """Parse a gate's query and row condition. None stands for one that cannot be parsed."""
    from clwl_spark.lakehouse.validate.sql import parse, parse_condition

    if isinstance(gate, SqlRule):
        return [parse(gate.words.sql)]
    trees = []
    if gate.words.query:
        trees.append(parse(gate.words.query.replace("{batch}", gate.table)))
    condition = gate.words.arguments.get("row_condition")
    if condition:
        is_sql = gate.words.arguments.get("condition_parser") == "spark"
        trees.append(parse_condition(condition, is_sql=is_sql))
    return trees
