"""Find the columns that a user's gate reads, and the names that it compares them with."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from clwl_spark.checks.gates.suites import Expectation, SqlRule

if TYPE_CHECKING:
    from clwl_spark.checks.gates.sql import Comparison, Tree

# ruff: noqa: PLC0415  (a job without gates of its own does not import sqlglot)


def comparisons(gate: Expectation | SqlRule) -> Iterator[Comparison]:
    """Yield a gate's comparisons, including the values that an expectation forbids."""
    from clwl_spark.checks.gates.sql import Comparison, comparisons_in

    for tree in filter(None, _trees(gate)):
        yield from comparisons_in(tree)
    if isinstance(gate, Expectation) and gate.words.expect.endswith("_to_not_be_in_set"):
        values = tuple(map(str, gate.words.arguments.get("value_set") or ()))
        yield from (Comparison(x, values) for _, x in gate.words.columns)


def required_values(gate: Expectation | SqlRule) -> dict[str, tuple[str, ...]]:
    """Return the values that a row must have for a gate to look at it, by column.

    Only a conjunction on one table is understood. For anything else, the dict is empty.
    """
    from clwl_spark.checks.gates.sql import required_in

    return {x: y for tree in filter(None, _trees(gate)) for x, y in required_in(tree).items()}


def columns_used(gate: Expectation | SqlRule) -> list[Comparison] | None:
    """Return each use of a column in a gate; None if its SQL or condition cannot be parsed."""
    from clwl_spark.checks.gates.sql import Comparison, column_uses

    if None in (trees := _trees(gate)):
        return None
    named = gate.words.columns if isinstance(gate, Expectation) else ()
    used = (y for x in filter(None, trees) for y in column_uses(x))
    return [*(Comparison(x, ()) for _, x in named), *used]


def _trees(gate: Expectation | SqlRule) -> list[Tree | None]:
    from clwl_spark.checks.gates.sql import parse, parse_condition

    if isinstance(gate, SqlRule):
        return [parse(gate.words.sql)]
    arguments, query = gate.words.arguments, gate.words.query
    trees = [parse(query.replace("{batch}", gate.table))] if query else []
    if condition := arguments.get("row_condition"):
        is_sql = arguments.get("condition_parser") == "spark"
        trees.append(parse_condition(condition, is_sql=is_sql))
    return trees
