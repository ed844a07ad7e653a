"""Run a user's SQL query on a lake's tables and views."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import sqlglot
from pyspark.errors import AnalysisException, PySparkException
from pyspark.sql import DataFrame
from sqlglot import TokenType
from sqlglot.errors import SqlglotError

from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.questions.asking import require_lake
from clwl_spark.lakehouse.validate.sql import table_names, with_lower_case_tables
from clwl_spark.lakehouse.views.definitions import all_views, described_views
from clwl_spark.spark.conf import with_settings
from clwl_spark.spark.frames import NamedFrames
from clwl_spark.spark.internals import has_jvm
from clwl_spark.tables import TABLES
from clwl_spark.tools.ask.sources import users_table, users_view

_QUERY_STARTS: Final = ("SELECT", "WITH", "FROM", "TABLE", "VALUES", "(")
_LATE_BINDING: Final = "spark.sql.legacy.parameterSubstitution.constantsOnly"
"""Since 4.1, Spark binds parameters in its parser, but Delta's parser drops them.

With this setting, they are bound during analysis instead.
"""


def run_own_query(
    context: Context, query: str, parameters: Mapping[str, Any] | Sequence[Any] | None
) -> DataFrame:
    """Return a query's result. The lake's names take precedence over the session's own views.

    Raises:
        UsageError: the text is not one query, or the engine rejects it.
    """
    arguments = _checked_arguments(parameters)
    query = with_lower_case_tables(_single_query(query))
    require_lake(context.lake)
    sources, other_names = _register_sources(context, query)

    spark = context.lake.spark
    settings = {_LATE_BINDING: "true"} if arguments and has_jvm(spark) else {}
    try:
        with with_settings(spark, settings):
            result = sources.query(query, arguments or None)
        _ = result.schema  # Spark Connect would report a wrong name only when rows are read.
    except PySparkException as error:
        raise UsageError(f"invalid query: {_problem(error, other_names)}") from error
    return result


def _checked_arguments(
    parameters: Mapping[str, Any] | Sequence[Any] | None,
) -> dict[str, Any] | list[Any]:
    if isinstance(parameters, str | bytes) or not isinstance(parameters, Mapping | Sequence | None):
        raise UsageError(
            "invalid parameters: expected a dict for :name markers or a list for ? markers, got "
            f"{type(parameters).__name__}"
        )
    return dict(parameters) if isinstance(parameters, Mapping) else list(parameters or ())


def _register_sources(context: Context, query: str) -> tuple[NamedFrames, list[str]]:
    """Open the lake's views and tables that a user's query names.

    Returns those frames, and the query's other table names, which Spark looks up in its session.
    """
    # With `is_lasting`, the query's DataFrame stays valid for as long as the session.
    sources = NamedFrames(context.lake.spark, is_lasting=True)
    other_names = []
    for name in sorted(table_names(query)):
        if name in described_views():
            sources.add(name, users_view(context, name))
        elif name in TABLES:
            sources.add(name, users_table(context.lake, name))
        else:
            other_names.append(name)
    return sources, other_names


def _single_query(text: str) -> str:
    """Return a query in a form that can follow a WITH clause, and reject any other statement."""
    try:
        tokens = sqlglot.tokenize(text, "spark")
    except SqlglotError as error:
        raise UsageError("invalid query: a quote or a comment is not closed") from error
    while tokens and tokens[-1].token_type == TokenType.SEMICOLON:
        text = text[: tokens.pop().start]

    is_query = bool(tokens) and tokens[0].text.upper() in _QUERY_STARTS
    if not is_query or any(token.token_type == TokenType.SEMICOLON for token in tokens):
        raise UsageError("invalid query: expected one statement that starts with SELECT or WITH")
    # In parentheses, the engine rejects a WITH clause that leads to an INSERT or the like.
    return f"({text}\n)"


def _problem(error: PySparkException, other_names: Sequence[str]) -> str:
    """Return the engine's message without the plan, which is mostly that of the lake's views.

    `other_names` are the query's tables that are not the lake's. A missing one gets a suggestion.
    """
    message = str(error).strip().partition("\n")[0]
    if isinstance(error, AnalysisException) and "TABLE_OR_VIEW_NOT_FOUND" in message:
        for name in other_names:
            if f"`{name}`" in message or message.endswith(f" {name}"):
                hint = did_you_mean(name, [*TABLES, *all_views()])
                return f"unknown table or view {name!r}: {hint}"
    if "UNBOUND_SQL_PARAMETER" in message:
        return f"{message} With Delta on Spark Connect, also set {_LATE_BINDING}=true"
    return message
