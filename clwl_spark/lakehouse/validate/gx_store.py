"""Find clwl's suites in a Great Expectations store, which also has the suites for other data."""

import re
from collections.abc import Collection, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Final

from clwl_spark.lakehouse.validate.gx_suites import GxSuite, column_arguments

CONFIG_FILE: Final = "great_expectations.yml"
DEFAULT_STORE: Final = "expectations"
_STORE_MARKER: Final = ".ge_store_backend_id"
_TYPO_SIMILARITY: Final = 0.8
_MQ_COLUMN: Final = re.compile(r"qmgr|^clwl|^put_seq$|^is_harm$|^longest_delay_seconds$")


def is_store(folder: Path) -> bool:
    """Return whether Great Expectations keeps a project's suites in this folder."""
    folder = folder.absolute()
    is_default = folder.name == DEFAULT_STORE and (folder.parent / CONFIG_FILE).is_file()
    return is_default or (folder / _STORE_MARKER).is_file()


def fits_columns(suite: GxSuite, columns: Collection[str]) -> bool:
    """Return whether a suite was written for a table with these columns, allowing for typos."""
    named = _named_columns(suite)
    if named:
        matching = [name for name in named if _resembles(name, columns)]
        return 2 * len(matching) >= len(named)

    # A query also refers to its own aliases, so one match is enough.
    queried = _queried_columns(suite)
    return not queried or any(_resembles(name, columns) for name in queried)


def intended_table(suite: GxSuite, tables: Mapping[str, Collection[str]]) -> str:
    """Return the table that a wrongly named suite seems to be for; blank if for other data."""
    fitting = [table for table, columns in tables.items() if fits_columns(suite, columns)]
    name = suite.name.lower()
    for word in (*name.split("."), *re.split(r"[\W_]+", name)):
        similar = get_close_matches(word, fitting, n=1, cutoff=_TYPO_SIMILARITY)
        if similar:
            return similar[0]

    # Otherwise a column that only MQ has gives it away. Choose a table that has all its columns.
    used = _named_columns(suite) | _queried_columns(suite)
    if any(_MQ_COLUMN.search(column) for column in used):
        complete = [table for table in fitting if used.issubset(tables[table])]
        closest = get_close_matches(name, complete, n=1, cutoff=0)
        return closest[0] if closest else ""
    return ""


def other_data_note(names: Collection[str]) -> str:
    return (
        f"Suites for other data, which clwl did not run: {', '.join(sorted(names))}. "
        "If one is for clwl, name it after its table"
    )


def _resembles(name: str, columns: Collection[str]) -> bool:
    column = name.partition(".")[0].lower()  # The rest is a field of a struct.
    candidates = [candidate.lower() for candidate in columns]
    return bool(get_close_matches(column, candidates, cutoff=_TYPO_SIMILARITY))


def _named_columns(suite: GxSuite) -> set[str]:
    return {
        column
        for configuration in suite.configurations
        for _, column in column_arguments(configuration.kwargs)
    }


def _queried_columns(suite: GxSuite) -> set[str]:
    from clwl_spark.lakehouse.validate.sql import column_uses, parse  # noqa: PLC0415  (slow to import)

    columns: set[str] = set()
    for configuration in suite.configurations:
        query = configuration.kwargs.get("unexpected_rows_query")
        tree = parse(query.replace("{batch}", "batch")) if isinstance(query, str) else None
        if tree is not None:
            columns.update(use.column for use in column_uses(tree))
    return columns
