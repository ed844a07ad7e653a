"""Questions and views as scripts that DuckDB runs. No Spark."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from clwl_spark.present.questions.texts import Question, View, all_views, tables_of, views_of
from clwl_spark.storage.places import is_uri
from clwl_spark.tables import HOPS, SNAPSHOT_CHANGES, SNAPSHOT_CONTENT, TABLES, Table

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
