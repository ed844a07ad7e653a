"""The built-in queries, their answers and the views, as JSON."""

from datetime import datetime
from typing import Any

from clwl_spark.lakehouse.questions.running import QueryResult
from clwl_spark.lakehouse.questions.sql import Question
from clwl_spark.lakehouse.views.definitions import View, required_tables, required_views
from clwl_spark.rows import json_list, optional_json
from clwl_spark.tables.timestamps import format_timestamp


def answer_document(answer: QueryResult) -> dict[str, Any]:
    """Return a built-in query's description and rows for --json, with times in ISO 8601."""
    rows = [dict(zip(answer.columns, map(_jsonable, row), strict=True)) for row in answer.rows]
    return {
        "name": answer.question.name,
        "question": answer.question.question,
        "answers": answer.question.answers,
        "columns": list(answer.columns),
        "rows": rows,
        "more": answer.more,
        "note": answer.note or None,
        "doubts": json_list(answer.doubts),
        "period": optional_json(answer.period),
    }


def question_json(question: Question) -> dict[str, Any]:
    return {
        "name": question.name,
        "question": question.question,
        "answers": question.answers,
        "views": [view.name for view in required_views(question.sql)],
        "tables": required_tables(question.sql),
    }


def view_json(view: View) -> dict[str, Any]:
    return {
        "name": view.name,
        "title": view.title,
        "row": view.row,
        "columns": [{"name": name, "comment": comment} for name, comment in view.columns.items()],
        "views": [source.name for source in required_views(view.sql)],
        "tables": required_tables(view.sql),
        "sql": view.sql,
    }


def _jsonable(value: object) -> object:
    if not isinstance(value, datetime):
        return value
    # A day's local midnight keeps its offset, because it can have another date in UTC.
    return value.isoformat() if value.utcoffset() else format_timestamp(value)
