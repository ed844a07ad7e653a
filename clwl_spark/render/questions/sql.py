"""Read the SQL of questions and views, and turn it into DuckDB scripts."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Final

from clwl_spark.errors import InputError, UsageError, did_you_mean
from clwl_spark.filesystem.locations import is_uri
from clwl_spark.mq.algorithm.rules import as_sql_values
from clwl_spark.store.spark_tables import name_in_catalog
from clwl_spark.tables import HOPS, SNAPSHOT_CHANGES, SNAPSHOT_CONTENT, TABLES, Table

# MERGED texts:
# The files of SQL: views and questions, read into records. No Spark.
#
# A file begins with lines `-- key: value`; lines `--   more` go on with the value. The rest is one
# query. A view has the keys `title`, `row` (what a row is) and `column NAME` for each column, in
# order; a question has `question` and `answers` (what to read from the result).


_FOLDER: Final = Path(__file__).parent
_LADDER: Final = "{ladder}"
"""In the text of a view: the rules, as `mq.algorithm.ladder` has them."""
_KEYED: Final = re.compile(r"-- (title|row|question|answers|column \w+): (\S.*)")
_MORE: Final = re.compile(r"-- {3,}(\S.*)")
_COLUMN: Final = "column "
_COMMENT_OR_TEXT: Final = re.compile(r"--[^\n]*|'(?:[^']|'')*'")
_SOURCE: Final = re.compile(r"\b(?:FROM|JOIN)\s+(\w+)", re.IGNORECASE)


class QuestionFileError(InputError):
    """A file of SQL whose header is incomplete or unreadable."""

    def __init__(self, file: str, wrong: str) -> None:
        """Name the file, what is wrong with its header, and how a header is written."""
        super().__init__(
            f"{file}: {wrong}. The file needs '-- key: value' header lines and then a query; "
            "see the examples in clwl_spark/render/questions"
        )


class UnknownQuestionError(UsageError):
    """No question has that name."""

    def __init__(self, name: str, known: Iterable[str]) -> None:
        """Name the nearest question, or else the first ones."""
        super().__init__(f"unknown question {name!r}: {did_you_mean(name, known)}")


@dataclass(frozen=True, slots=True)
class Text:
    """A file of SQL.

    Attributes:
        words: values of the header by key, in order.
        sql: the query, without header and final semicolon.
    """

    words: Mapping[str, str]
    sql: str


@dataclass(frozen=True, slots=True)
class View:
    """A documented view.

    Attributes:
        name: as SQL knows it.
        title: what it is about.
        row: what a row is.
        columns: meanings by column name, in order.
        sql: its query.
    """

    name: str
    title: str
    row: str
    columns: Mapping[str, str]
    sql: str


@dataclass(frozen=True, slots=True)
class Question:
    """A ready question.

    Attributes:
        name: by which it is asked.
        question: in an administrator's words.
        answers: what to read from the result.
        sql: its query, which orders its rows.
    """

    name: str
    question: str
    answers: str
    sql: str


def read_text(content: str, file: str) -> Text:
    """Read header and query of a file.

    Args:
        content: of the file.
        file: its name, for errors.

    Raises:
        QuestionFileError: the header has a line of another form, or one key twice; or there is no
            query.
    """
    words: dict[str, str] = {}
    lines = content.splitlines()
    header = next((at for at, x in enumerate(lines) if not x.startswith("--")), len(lines))
    key = ""
    for number, line in enumerate(lines[:header], 1):
        if keyed := _KEYED.fullmatch(line.rstrip()):
            key = keyed[1]
            if key in words:
                raise QuestionFileError(file, f"line {number} has {key!r} for the second time")
            words[key] = keyed[2]
        elif key and (more := _MORE.fullmatch(line.rstrip())):
            words[key] += f" {more[1]}"
        else:
            raise QuestionFileError(file, f"line {number} is not 'key: value': {line}")
    sql = "\n".join(lines[header:]).strip().rstrip(";").rstrip()
    if not sql:
        raise QuestionFileError(file, "there is no query")
    return Text(words, sql)


def read_view(name: str, content: str) -> View:
    """The view that a file describes.

    Raises:
        QuestionFileError: the header lacks a title, what a row is, or columns.
    """
    text = read_text(content, f"{name}.sql")
    columns = {
        key.removeprefix(_COLUMN): meaning
        for key, meaning in text.words.items()
        if key.startswith(_COLUMN)
    }
    if not columns:
        raise QuestionFileError(f"{name}.sql", "'column NAME' is missing")
    title, row = _header_values(text, name, "title", "row")
    return View(name, title, row, columns, text.sql)


def read_question(name: str, content: str) -> Question:
    """The question that a file asks.

    Raises:
        QuestionFileError: the header lacks the question, or what to read from the answer.
    """
    text = read_text(content, f"{name}.sql")
    question, answers = _header_values(text, name, "question", "answers")
    return Question(name, question, answers, text.sql)


@cache
def all_views() -> Mapping[str, View]:
    """The package's views by name, each after those that it uses."""
    views = {name: read_view(name, content) for name, content in _files("views")}
    uses = {name: sorted(_among(view.sql, views)) for name, view in sorted(views.items())}
    order = TopologicalSorter(uses)
    return {name: views[name] for name in order.static_order()}


@cache
def all_questions() -> Mapping[str, Question]:
    """The package's questions by name, in the order of names."""
    return {name: read_question(name, content) for name, content in _files("asked")}


def question_named(name: str) -> Question:
    """The question of that name.

    Raises:
        UnknownQuestionError: there is none; it tells the nearest ones.
    """
    questions = all_questions()
    if name not in questions:
        raise UnknownQuestionError(name, questions)
    return questions[name]


def views_of(sql: str) -> list[View]:
    """The views that a query needs, directly or by way of others, in an order to create them."""
    views = all_views()
    needed: set[str] = set()
    frontier = _among(sql, views)
    while frontier:
        needed |= frontier
        frontier = {x for name in frontier for x in _among(views[name].sql, views)} - needed
    return [view for name, view in views.items() if name in needed]


def tables_of(*queries: str) -> list[str]:
    """The lake's tables that queries, and the views that they need, read; by name."""
    views = {view.name: view for sql in queries for view in views_of(sql)}
    read = (_among(sql, TABLES) for sql in (*queries, *(x.sql for x in views.values())))
    return sorted(set().union(*read))


def for_spark(sql: str, schema: str = "") -> str:
    """Make a query independent of the Spark session that runs it.

    Hours are cut in UTC. With a `catalog.schema`, names are qualified, so that a temporary view
    cannot take a table's place.
    """

    def qualified(match: re.Match[str]) -> str:
        if schema and (match[1] in TABLES or match[1] in all_views()):
            return match[0].removesuffix(match[1]) + name_in_catalog(schema, match[1])
        return match[0]

    hour = r"timestamp_seconds(unix_seconds(\1) - pmod(unix_seconds(\1), 3600))"
    sql = re.sub(r"date_trunc\('HOUR', ([\w.]+)\)", hour, sql)
    return re.sub(f"{_COMMENT_OR_TEXT.pattern}|{_SOURCE.pattern}", qualified, sql)


def _among(sql: str, names: Iterable[str]) -> set[str]:
    """Those of the names that a query reads from."""
    return set(_SOURCE.findall(_COMMENT_OR_TEXT.sub("", sql))) & set(names)


def _header_values(text: Text, name: str, *keys: str) -> list[str]:
    """The values of keys that a header has to have, without others of its kind."""
    missing = [key for key in keys if key not in text.words]
    if missing:
        raise QuestionFileError(f"{name}.sql", f"{missing[0]!r} is missing")
    return [text.words[key] for key in keys]


def _files(folder: str) -> list[tuple[str, str]]:
    """Names and contents of the files of a folder, by name."""
    paths = sorted((_FOLDER / folder).glob("*.sql"))
    texts = (path.read_text(encoding="utf-8") for path in paths)
    filled = (text.replace(_LADDER, as_sql_values()) for text in texts)
    return list(zip((path.stem for path in paths), filled, strict=True))


# MERGED parameters:
# Parameters of ready questions: one object, a span of time. No Spark.
#
# A question's file says where they go by `TRUE /* object: COLUMN */` and `TRUE /* time: COLUMN */`,
# so that it is a query as it stands.


_PLAIN: Final = re.compile(r"[\w./%-]*", re.ASCII)


def with_parameters(
    question: Question, object_name: str | None, since: datetime | None, until: datetime | None
) -> Question:
    """The question for some of its lines; their figures stay what they are.

    Args:
        question: it.
        object_name: a queue's name or a topic string; None = all.
        since: lines of hours or days that begin then or later; None = from the first.
        until: those that begin before; None = to the last.

    Raises:
        UsageError: the question has no such parameter, or the span is none.
    """
    if since and until and until <= since:
        raise UsageError("--until is not later than --since. Swap or correct them")
    if object_name is not None:
        question = _filled(question, "object", "--object", _is_named(object_name))
    bounds = [rf"\1 {sign} {_timestamp(x)}" for sign, x in ((">=", since), ("<", until)) if x]
    if bounds:
        question = _filled(question, "time", "--since or --until", " AND ".join(bounds))
    return question


def _filled(question: Question, kind: str, option: str, condition: str) -> Question:
    place = re.compile(rf"TRUE /\* {kind}: (\w+) \*/")
    if not place.search(question.sql):
        others = ", ".join(x.name for x in all_questions().values() if place.search(x.sql))
        raise UsageError(
            f"the query {question.name} does not accept {option}. Remove the option, or use a "
            f"query that does: {others}"
        )
    return replace(question, sql=place.sub(condition, question.sql))


def _is_named(name: str) -> str:
    """Spark and DuckDB escape characters differently: an unusual name is compared by its bytes."""
    if _PLAIN.fullmatch(name):
        return rf"\1 = '{name}'"
    return rf"hex(\1) = '{name.encode(errors='surrogateescape').hex().upper()}'"


def _timestamp(at: datetime) -> str:
    """Questions are asked in UTC."""
    return f"TIMESTAMP '{at.astimezone(UTC).replace(tzinfo=None).isoformat(' ')}'"


# MERGED script:
# Questions and views as scripts that DuckDB runs. No Spark.


_LINE: Final = 98
_TYPES: Final[Mapping[str, str]] = {
    "string": "VARCHAR",
    "bigint": "BIGINT",
    "int": "INTEGER",
    "double": "DOUBLE",
    "boolean": "BOOLEAN",
    "binary": "BLOB",
    "timestamp": "TIMESTAMPTZ",
    "array<string>": "VARCHAR[]",
    "map<string,string>": "MAP(VARCHAR, VARCHAR)",
    "map<string,bigint>": "MAP(VARCHAR, BIGINT)",
}


def question_script(question: Question, lake: str = "") -> str:
    """A question with all that it needs, ready for DuckDB.

    Args:
        question: the question.
        lake: folder or URI of a path lake; blank = the script leaves the tables to the reader.

    Returns:
        SQL: comments, a view per table of the lake, the views, the question.
    """
    head = _remark(f"{question.question} {question.answers}")
    views = views_of(question.sql)
    if HOPS.name in tables_of(question.sql):
        head += _remark(
            "Later hops are counted only where `clwl route --hops` has routed them: see the view "
            "hop_coverage."
        )
    return "\n".join(
        [*head, *_sources(tables_of(question.sql), lake), *map(_create_view_sql, views)]
    ) + (f"\n{question.sql};\n")


def views_script(lake: str = "") -> str:
    """All views, ready for DuckDB; `lake` as for `question_script`."""
    views = all_views().values()
    head = _remark("The views used by the `clwl ask` questions.")
    tables = tables_of(*(view.sql for view in views))
    return "\n".join([*head, *_sources(tables, lake), *map(_create_view_sql, views)])


def empty_table(table: Table) -> str:
    """A query that has the table's columns and no rows, for DuckDB."""
    columns = (f'  CAST(NULL AS {_TYPES[x.type]}) AS "{x.name}"' for x in table.columns)
    return "SELECT\n" + ",\n".join(columns) + "\nWHERE false"


def _sources(tables: Iterable[str], lake: str) -> list[str]:
    """Statements that make the lake's tables readable by bare name."""
    zone = "SET TimeZone = 'UTC'; -- hours are in UTC"
    if not lake:
        return [f"-- It reads the tables {', '.join(tables)}.", zone, ""]
    names = list(tables)
    views = [f"CREATE OR REPLACE TEMP VIEW {x} AS {_scan(lake, x)};" for x in names]
    return [*_partial(names, lake), "INSTALL delta;", "LOAD delta;", zone, *views, ""]


def _partial(tables: Iterable[str], lake: str) -> list[str]:
    """What to know where the lake has snapshots that are stored as changes of the one before."""
    content = {x.name for x in SNAPSHOT_CONTENT}
    may_have = is_uri(lake) or _table_exists(lake, SNAPSHOT_CHANGES.name)
    if not content.intersection(tables) or not may_have:
        return []
    has = "If this lake has a timeline" if is_uri(lake) else "This lake has a timeline"
    return _remark(
        f"{has}: later snapshots are stored only as differences in {SNAPSHOT_CHANGES.name}, so "
        "this script does not see their topology. Use `clwl ask`, which applies the differences."
    )


def _table_exists(lake: str, table: str) -> bool:
    return (Path(lake) / table / "_delta_log").is_dir()


def _scan(lake: str, table: str) -> str:
    """A query of a table of the lake; one that a folder lacks is empty."""
    root = Path(lake)
    if root.is_dir() and not _table_exists(lake, table):
        return empty_table(TABLES[table])
    place = f"{root.absolute() if root.is_dir() else lake.rstrip('/')}/{table}"
    quoted = place.replace("'", "''")
    scan = f"SELECT * FROM delta_scan('{quoted}')"  # noqa: S608  (the path is quoted)
    # Tables of earlier releases and of other writers can lack the optional columns.
    optional = replace(TABLES[table], columns=tuple(x for x in TABLES[table].columns if x.optional))
    return f"{scan}\nUNION ALL BY NAME {empty_table(optional)}" if optional.columns else scan


def _create_view_sql(view: View) -> str:
    """The statement that makes a view."""
    comment = "\n".join(_remark(f"{view.title}. A row is {view.row}."))
    return f"{comment}\nCREATE OR REPLACE TEMP VIEW {view.name} AS\n{view.sql};\n"


def _remark(text: str) -> list[str]:
    """A text as lines of comments."""
    lines = [""]
    for word in text.split():
        if len(lines[-1]) + len(word) >= _LINE:
            lines.append("")
        lines[-1] += f" {word}"
    return [f"--{line}" for line in lines]
