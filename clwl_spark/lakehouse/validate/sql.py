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

    parts = condition.get("conditions")
    if parts:
        combine = exp.and_ if condition.get("type") == "and" else exp.or_
        return combine(*(parse_condition(part, is_sql=is_sql) or exp.true() for part in parts))

    column = condition.get("column")
    if not isinstance(column, Mapping):
        return parse_condition(condition.get("pass_through_filter", ""), is_sql=is_sql)
    return _column_condition(
        str(column.get("name")), str(condition.get("operator")), condition.get("parameter")
    )


def _column_condition(name: str, operator: str, parameter: object) -> Tree:
    """Express a test for equality as IN or NOT IN. Of any other test, only the column matters."""
    column = exp.column(name)
    values = parameter if isinstance(parameter, list | tuple | set) else [parameter]
    is_in = column.isin(*(value if isinstance(value, str) else None for value in values))
    if operator in ("==", "IN"):
        return is_in
    if operator in ("!=", "NOT_IN"):
        return is_in.not_()
    return column


def _pandas_as_sql(text: str) -> str:
    with suppress(SqlglotError):
        tokens = [text[token.start : token.end + 1] for token in sqlglot.tokenize(text, _DIALECT)]
        return " ".join(_FROM_PANDAS.get(token, token) for token in tokens)
    return text


@lru_cache(maxsize=1024)
def table_names(sql: str) -> frozenset[str]:
    """Return the unqualified tables that a query reads, without its own WITH clauses."""
    with suppress(SqlglotError):
        tree = parse(sql)
        scopes = traverse_scope(tree) if tree else []
        if scopes:
            return frozenset(
                table.name
                for scope in scopes
                for table in scope.tables
                if table.name not in scope.cte_sources and not table.db
            )

    # The query cannot be parsed, so take each word that follows FROM, JOIN or TABLE.
    with suppress(SqlglotError):
        keywords = (TokenType.FROM, TokenType.JOIN, TokenType.TABLE)
        pairs = pairwise(sqlglot.tokenize(sql, _DIALECT))
        return frozenset(token.text for previous, token in pairs if previous.token_type in keywords)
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
        column = _column_name(node)
        if column:
            comparison = _comparison(node.parent) if node.parent else None
            yield comparison or Comparison(column, values=())


def comparisons_in(tree: Tree) -> Iterator[Comparison]:
    """Yield the comparisons of columns with literal names, in the order of the text."""
    for node in tree.dfs():
        comparison = _comparison(node)
        if comparison:
            yield comparison


def filter_columns(tree: Tree) -> set[str] | None:
    """Return the columns by which a query filters one table; None if it does more than that."""
    parts = list(tree.find_all(exp.Select, exp.Join, exp.Group, exp.Having, exp.AggFunc))
    where = tree.args.get("where")
    if len(parts) != 1 or not where:
        return None
    return {use.column for use in column_uses(where)}


def required_in(tree: Tree) -> dict[str, tuple[str, ...]]:
    """Return the values that a condition, or a query of one table, requires of bare columns."""
    if isinstance(tree, exp.Query):
        sources = list(tree.find_all(exp.Select, exp.Join, exp.Lateral, exp.Pivot))
        where = tree.args.get("where")
        if len(sources) != 1 or not where:
            return {}
        tree = where.this
    tree = tree.unnest()

    if isinstance(tree, exp.And):
        required: dict[str, tuple[str, ...]] = {}
        for term in tree.flatten():
            required |= required_in(term)
        return required

    comparison = _comparison(tree)
    is_equality = isinstance(tree, exp.EQ | exp.NullSafeEQ | exp.In)
    if not comparison or comparison.is_negated or not is_equality:
        return {}
    # A function around the column, or an operand that is not a literal, admits other values.
    operands = list(tree.iter_expressions())
    has_bare_column = any(_column_name(operand) for operand in operands)
    has_only_literals = len(operands) == len(comparison.values) + 1
    return {comparison.column: comparison.values} if has_bare_column and has_only_literals else {}


def _comparison(node: Tree) -> Comparison | None:
    subject, others = _operands(node)
    ignores_case = isinstance(node, exp.ILike)
    fold = _CASES[exp.Lower] if ignores_case else None

    # Unwrap the column from functions such as UPPER and COALESCE.
    defaults: set[str] = set()
    while isinstance(subject, _WRAPPERS):
        if isinstance(subject, exp.Trim) and subject.expression:
            return None  # It removes more than blanks.
        fold = fold or _CASES.get(type(subject))
        defaults |= {default.name.lower() for default in subject.expressions}
        subject = subject.this
    column = _column_name(subject) if subject else ""

    # A default of COALESCE is not a value of the column.
    texts = [_text(other) for other in others]
    names = [text for text in texts if text is not None and text.lower() not in defaults]
    if not column or not names:
        return None
    if ignores_case:
        names = [name.lower() for name in names]
    template = _PATTERNS.get(type(node), "{}")
    return Comparison(
        column,
        values=tuple(template.format(name) for name in names),
        is_negated=_is_negated(node),
        is_pattern=type(node) in _PATTERNS,
        fold=fold or str,
    )


def _operands(node: Tree) -> tuple[Tree | None, list[Tree]]:
    if isinstance(node, exp.In):
        return node.this, node.expressions
    if isinstance(node, exp.Case):
        return node.this, [branch.this for branch in node.args["ifs"]]
    if isinstance(node, exp.ArrayContains) and isinstance(node.this, exp.Array):
        return node.expression, node.this.expressions
    if isinstance(node, _EQUALITIES) and _text(node.this) is not None:
        return node.expression, [node.this]
    if isinstance(node, (*_EQUALITIES, *_PATTERNS)):
        other = node.expression
        if isinstance(other, exp.Any):  # As in LIKE ANY ('A%', 'B%').
            other = other.this
        others = other.expressions if isinstance(other, exp.Tuple) else [other]
        return node.this, others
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
    if isinstance(node, exp.Upper | exp.Lower | exp.Paren):
        inner = _text(node.this)
        change_case = _CASES.get(type(node), str)
        return None if inner is None else change_case(inner)
    return node.name if node.is_string else None
