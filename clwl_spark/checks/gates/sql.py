"""Inspect the SQL and the row conditions of users' gates with sqlglot.

Import this module only for such a gate. The built-in gates do not need the time that it takes.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

import sqlglot
from sqlglot import TokenType, exp
from sqlglot.errors import SqlglotError
from sqlglot.optimizer.scope import traverse_scope

Tree = exp.Expr
_DIALECT: Final = "spark"
_FROM_PANDAS: Final = {"&": "AND", "|": "OR", "~": "NOT", "[": "(", "]": ")"}
_CASES: Final[Mapping[type, Callable[[str], str]]] = {exp.Upper: str.upper, exp.Lower: str.lower}
_WRAPPERS: Final = (exp.Upper, exp.Lower, exp.Paren, exp.Cast, exp.Coalesce, exp.Nullif, exp.Trim)
_EQUALITIES: Final = (exp.EQ, exp.NEQ, exp.NullSafeEQ, exp.NullSafeNEQ)
_PATTERNS: Final[Mapping[type, str]] = {
    exp.Like: "{}",
    exp.ILike: "{}",
    exp.StartsWith: "{}%",
    exp.EndsWith: "%{}",
    exp.Contains: "%{}%",
}


class Comparison(NamedTuple):
    """A column, and the names or LIKE patterns that it is compared with.

    `fold` is `str.upper` or `str.lower` if the column's case is changed first.
    """

    column: str
    values: tuple[str, ...]
    is_negated: bool = False
    is_pattern: bool = False
    fold: Callable[[str], str] = str


@lru_cache(maxsize=1024)
def parse(sql: str) -> Tree | None:
    """Parse a query or a condition; None if sqlglot cannot. Its engine may still accept it."""
    for dialect in (_DIALECT, "sqlite"):
        with suppress(SqlglotError, RecursionError):
            return sqlglot.parse_one(sql, read=dialect)
    return None


def parse_condition(condition: object, *, is_sql: bool) -> Tree | None:
    """Parse a row condition: text for Spark or pandas, or Great Expectations' nested objects."""
    if not isinstance(condition, Mapping):
        return parse(str(condition) if is_sql else _pandas_as_sql(str(condition)))
    if parts := condition.get("conditions"):
        join = exp.and_ if condition.get("type") == "and" else exp.or_
        return join(*(parse_condition(x, is_sql=is_sql) or exp.true() for x in parts))
    if not isinstance(named := condition.get("column"), Mapping):
        return parse_condition(condition.get("pass_through_filter", ""), is_sql=is_sql)
    column, value = exp.column(str(named.get("name"))), condition.get("parameter")
    values = value if isinstance(value, list | tuple | set) else [value]
    is_in = column.isin(*(x if isinstance(x, str) else None for x in values))
    tests = {"==": is_in, "IN": is_in, "!=": is_in.not_(), "NOT_IN": is_in.not_()}
    return tests.get(str(condition.get("operator")), column)


def _pandas_as_sql(text: str) -> str:
    with suppress(SqlglotError):
        tokens = (text[x.start : x.end + 1] for x in sqlglot.tokenize(text, _DIALECT))
        return " ".join(_FROM_PANDAS.get(x, x) for x in tokens)
    return text


@lru_cache(maxsize=1024)
def table_names(sql: str) -> frozenset[str]:
    """Return the unqualified tables that a query reads, without its own WITH clauses."""
    with suppress(SqlglotError):
        if (tree := parse(sql)) and (scopes := traverse_scope(tree)):
            tables = (x for y in scopes for x in y.tables if x.name not in y.cte_sources)
            return frozenset(x.name for x in tables if not x.db)
    with suppress(SqlglotError):
        starts = (TokenType.FROM, TokenType.JOIN, TokenType.TABLE)
        tokens = pairwise(sqlglot.tokenize(sql, _DIALECT))
        return frozenset(y.text for x, y in tokens if x.token_type in starts)
    return frozenset()


def with_lower_case_tables(sql: str) -> str:
    """Spell a query's tables as the lake does. SQL ignores their case, but our look-ups do not."""
    tables = {name.lower() for name in table_names(sql)}
    with suppress(SqlglotError):
        for token in reversed(sqlglot.tokenize(sql, _DIALECT)):
            is_name = token.token_type in (TokenType.VAR, TokenType.IDENTIFIER)
            if is_name and token.text.lower() in tables:
                end = token.end + 1
                sql = sql[: token.start] + sql[token.start : end].lower() + sql[end:]
    return sql


def column_uses(tree: Tree) -> Iterator[Comparison]:
    """Yield each use of a column, with the names that it is directly compared with, if any."""
    for node in tree.dfs():
        if name := _column_name(node):
            yield (node.parent and _comparison(node.parent)) or Comparison(name, ())


def comparisons_in(tree: Tree) -> Iterator[Comparison]:
    """Yield the comparisons of columns with literal names, in the order of the text."""
    return filter(None, map(_comparison, tree.dfs()))


def required_in(tree: Tree) -> dict[str, tuple[str, ...]]:
    """Return the values that a condition, or a query of one table, requires of bare columns."""
    if isinstance(tree, exp.Query):
        sources = [*tree.find_all(exp.Select, exp.Join, exp.Lateral, exp.Pivot)]
        if len(sources) != 1 or not (where := tree.args.get("where")):
            return {}
        tree = where.this
    tree = tree.unnest()
    if isinstance(tree, exp.And):
        return {x: y for term in tree.flatten() for x, y in required_in(term).items()}
    found, operands = _comparison(tree), [*tree.iter_expressions()]
    if not found or found.is_negated or not isinstance(tree, exp.EQ | exp.NullSafeEQ | exp.In):
        return {}
    is_exact = any(map(_column_name, operands)) and len(operands) == len(found.values) + 1
    return {found.column: found.values} if is_exact else {}


def _comparison(node: Tree) -> Comparison | None:
    subject, others = _operands(node)
    fold = _CASES[exp.Lower] if isinstance(node, exp.ILike) else None
    defaults: set[str] = set()
    while isinstance(subject, _WRAPPERS):
        if isinstance(subject, exp.Trim) and subject.expression:
            return None  # It removes more than blanks.
        fold = fold or _CASES.get(type(subject))
        defaults |= {x.name.lower() for x in subject.expressions}
        subject = subject.this
    texts = [x for x in map(_text, others) if x is not None and x.lower() not in defaults]
    if not (subject and texts and (column := _column_name(subject))):
        return None
    template = _PATTERNS.get(type(node), "{}")
    values = (template.format(x.lower() if isinstance(node, exp.ILike) else x) for x in texts)
    return Comparison(column, (*values,), _is_negated(node), type(node) in _PATTERNS, fold or str)


def _operands(node: Tree) -> tuple[Tree | None, list[Tree]]:
    """Return what a node compares, and what it compares that with."""
    if isinstance(node, exp.In):
        return node.this, node.expressions
    if isinstance(node, exp.Case):
        return node.this, [x.this for x in node.args["ifs"]]
    if isinstance(node, exp.ArrayContains) and isinstance(node.this, exp.Array):
        return node.expression, node.this.expressions
    if isinstance(node, _EQUALITIES) and _text(node.this) is not None:
        return node.expression, [node.this]
    if isinstance(node, (*_EQUALITIES, *_PATTERNS)):
        other = node.expression
        other = other.this if isinstance(other, exp.Any) else other
        return node.this, other.expressions if isinstance(other, exp.Tuple) else [other]
    return None, []


def _is_negated(node: Tree) -> bool:
    is_negated = isinstance(node, exp.NEQ | exp.NullSafeNEQ) or bool(node.args.get("negate"))
    while isinstance(node.parent, exp.Not | exp.Paren):
        node = node.parent
        is_negated ^= isinstance(node, exp.Not)
    return is_negated


def _column_name(node: Tree) -> str:
    """Return the name of a column, also in Great Expectations' form `col("name")`, or else ''."""
    if isinstance(node, exp.Anonymous) and node.name == "col" and node.expressions:
        return str(node.expressions[0].name).lower()
    return node.name.lower() if isinstance(node, exp.Column) else ""


def _text(node: Tree) -> str | None:
    """Return the value of a constant string expression."""
    if isinstance(node, exp.Upper | exp.Lower | exp.Paren):
        inner = _text(node.this)
        return inner and _CASES.get(type(node), str)(inner)
    return node.name if node.is_string else None
