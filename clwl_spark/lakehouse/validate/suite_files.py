"""Find and parse the files of suites, and convert Great Expectations' suites to the same form."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import yaml

from clwl_spark.errors import SettingsError, did_you_mean
from clwl_spark.lakehouse.validate.gx_store import (
    fits_columns,
    intended_table,
    is_store,
    other_data_note,
)
from clwl_spark.lakehouse.validate.gx_suites import (
    GENERATED,
    GxSuite,
    is_gx_suite,
    own_settings,
    suite_from_file,
)
from clwl_spark.lakehouse.validate.scopes import SCOPE_OF_TABLE, WITH_OWN_COLUMNS, columns_by_table
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.parsers import YamlError, load_json, load_yaml
from clwl_spark.mq.text.small_files import read_small_text
from clwl_spark.rows import without_keys

if TYPE_CHECKING:
    from clwl_spark.lakehouse.validate.library import ExpectationConfiguration

_SUITE_SETTINGS: Final = ("table", "quarantine", "skip")
_HOW_TO_SKIP: Final = 'If it is for other data, set its meta to {"clwl": {"skip": true}}'
_REPORTING_ARGUMENTS: Final = ("batch_id", "result_format", "include_config", "catch_exceptions")
_SUFFIXES: Final = (".yml", ".yaml", ".json")
YamlPath = tuple[str | int, ...]
"""The keys and list positions that lead from the root to a value."""


@dataclass(frozen=True, slots=True)
class SuiteDocument:
    """The content of the file `name`, with the line (from 1) of each value by its path."""

    name: str
    content: Any
    lines: dict[YamlPath, int]
    gx_suite: GxSuite | None = None

    @property
    def has_assertions(self) -> bool:
        """Whether it is a file for `clwl assert`, and not a suite."""
        content = self.content
        if not isinstance(content, dict) or "suite" in content:
            return False
        return "assertions" in content or "maintenance" in content

    def where(self, path: YamlPath) -> str:
        """Return `file:line` of the value at a YAML path, or of its nearest known parent."""
        if self.gx_suite:
            return self.name
        while path and path not in self.lines:
            path = path[:-1]
        return f"{self.name}:{self.lines.get(path, 1)}"


@cache
def gates_folder() -> Path:
    package = Path(__file__).parents[2]
    packaged = package / "gates"
    return packaged if packaged.is_dir() else package.parent / "conf" / "gates"


def read_suites(
    sources: Sequence[Path | GxSuite], default_table: str | None, notes: list[str]
) -> Iterator[SuiteDocument]:
    """Yield each of clwl's suites once, and list what is skipped in `notes`."""
    found = [*_read_suite_files(sources, notes), *sources]
    yield from (suite for suite in found if isinstance(suite, SuiteDocument))

    gx_suites = [suite for suite in found if isinstance(suite, GxSuite)]
    yield from _convert_gx_suites(gx_suites, default_table, notes)


def assertion_files(sources: Sequence[Path | GxSuite]) -> list[Path]:
    return [
        Path(found.name)
        for found in _read_suite_files(sources, [])
        if isinstance(found, SuiteDocument) and found.has_assertions
    ]


def _convert_gx_suites(
    suites: Sequence[GxSuite], default_table: str | None, notes: list[str]
) -> Iterator[SuiteDocument]:
    tables_by_suite: dict[tuple[str, str | None], set[str]] = defaultdict(set)
    for_other_data = set()
    # The store comes last, because a checkpoint can supply the table of one of its suites.
    for suite in sorted(suites, key=lambda suite: (suite.is_in_store, suite.is_shared)):
        table = _table_of(suite, default_table)
        checked_tables = tables_by_suite[suite.name, suite.id]
        is_repeat = (suite.is_in_store and checked_tables) or (
            suite.is_shared and table in checked_tables
        )
        if is_repeat:
            continue
        if _is_for_other_data(suite, table):
            for_other_data.add(suite.name)
            continue
        checked_tables.add(table)
        notes += [
            f"{suite.where}: the setting {key!r} is ignored: {did_you_mean(key, _SUITE_SETTINGS)}"
            for key in other_than(own_settings(suite.meta), *_SUITE_SETTINGS)
        ]
        yield _as_document(suite, table)
    if for_other_data:
        notes.append(other_data_note(for_other_data))


def _read_suite_files(
    sources: Sequence[Path | GxSuite], notes: list[str]
) -> Iterator[SuiteDocument | GxSuite]:
    paths = [source for source in sources if isinstance(source, Path)]
    for path in paths:
        for file in _list_suite_files(path, paths, notes):
            document = _read_suite_file(file)
            content = document.content
            if is_gx_suite(content):
                if GENERATED not in own_settings(content.get("meta")):
                    suite = suite_from_file(content, document.name, file.stem)
                    yield replace(suite, is_in_store=is_store(path))
                continue

            # A folder can hold unrelated JSON. Any other file is meant to be a suite.
            is_suite = document.has_assertions or (isinstance(content, dict) and "suite" in content)
            is_json_in_folder = file != path and file.suffix.lower() == ".json"
            if is_json_in_folder and not is_suite:
                notes.append(f"Not evaluated: {file} is not a suite")
            else:
                yield document


def _list_suite_files(path: Path, given: Sequence[Path], notes: list[str]) -> list[Path]:
    if path.is_file():
        return [path]
    if not path.is_dir():
        raise SettingsError(f"{path}: no such file or folder. Check --gates")
    files = sorted(file for file in path.iterdir() if file.suffix.lower() in _SUFFIXES)
    nested = [
        file
        for file in sorted(path.glob("[!.]*/**/*"))
        if file.suffix.lower() in _SUFFIXES
        and not any(part.startswith(".") for part in file.relative_to(path).parts)
        and {file, file.parent}.isdisjoint(given)
    ]
    if is_store(path):
        # Great Expectations saves the suite `a.b` as `a/b.json`.
        files += [file for file in nested if file.suffix == ".json"]
    if not files:
        raise SettingsError(
            f"{path}: this folder has no *.yml or *.json files of quality checks. Specify another "
            "folder with --gates"
        )
    skipped = sorted({file.parent for file in nested if file not in files})
    notes += [f"Not evaluated: the subfolder {folder}. Add it with --gates" for folder in skipped]
    return files


def _read_suite_file(path: Path) -> SuiteDocument:
    try:
        if path.suffix.lower() == ".json":
            with suppress(ValueError):  # The YAML reader then reports the line.
                return SuiteDocument(str(path), load_json(read_small_text(path)), {})
        return read_yaml(read_small_text(path), str(path), is_own=path.parent == gates_folder())
    except OSError as error:
        raise SettingsError(
            f"{path}: cannot read this file of quality checks ({error.strerror}). Check --gates "
            "and the file's permissions"
        ) from error


def read_yaml(text: str, name: str, *, is_own: bool = False) -> SuiteDocument:
    """Read one YAML document with its line numbers.

    `is_own` marks a built-in file, for libyaml, which is faster but has poorer error messages.

    Raises:
        SettingsError: it is not valid YAML or has a duplicate key; with file and line.
    """
    try:
        node, content = load_yaml(text, trusted=is_own)
    except YamlError as error:
        raise SettingsError(f"{name}:{error.line}: {error}") from error
    lines = dict(_value_lines(node, (), name)) if node else {}
    return SuiteDocument(name, content, lines)


def _value_lines(node: yaml.Node, path: YamlPath, name: str) -> Iterator[tuple[YamlPath, int]]:
    """Yield the key path and line of each value under a YAML node; fail on a duplicate key."""
    yield path, node.start_mark.line + 1
    if isinstance(node, yaml.SequenceNode):
        for position, element in enumerate(node.value):
            yield from _value_lines(element, (*path, position), name)
    elif isinstance(node, yaml.MappingNode):
        seen = set()
        for key, value in node.value:
            line = key.start_mark.line + 1
            if key.value in seen:
                raise SettingsError(f"{name}:{line}: duplicate key {key.value!r}. Remove one")
            seen.add(key.value)
            yield from _value_lines(value, (*path, key.value), name)
            yield (*path, key.value), line  # The key's line overrides that of its value.


def is_table_guessed(suite: GxSuite, table: str) -> bool:
    """Return whether a suite's name could contain this table's by chance, as `web.traffic` does."""
    is_exact = table == suite.name or (suite.is_shared and table == suite.alias)
    return suite.may_be_for_other_data and not is_exact


def _is_for_other_data(suite: GxSuite, table: str) -> bool:
    """Return whether to skip a suite. Raise if it seems to be for clwl, but names no table."""
    if own_settings(suite.meta).get("skip") is True:
        return True
    if not is_table_guessed(suite, table):
        return False
    if table and table not in SCOPE_OF_TABLE:
        return False  # The user specified this table, and gets an error for it later.
    if not suite.configurations:
        return True

    tables = columns_by_table()
    if table in WITH_OWN_COLUMNS or (table and fits_columns(suite, tables[table])):
        return False
    intended = intended_table(suite, tables)
    if intended:
        raise SettingsError(
            f"{suite.where}: the suite {suite.name!r} seems to be for one of clwl's tables, such "
            f"as {intended!r}. Name the suite after its table. {_HOW_TO_SKIP}"
        )
    return True


def _table_of(suite: GxSuite, default_table: str | None) -> str:
    """Return the table that a suite's settings, asset or name refer to; blank if none does."""
    configured = own_settings(suite.meta).get("table")
    if configured:
        return str(configured)
    if suite.is_shared and suite.alias in SCOPE_OF_TABLE:
        return suite.alias
    return default_table or _table_in_name(suite.name) or _table_in_name(suite.alias)


def _table_in_name(name: str) -> str:
    """Find the table named in a suite's name, such as `queues_suite`; '' if none or several."""
    padded = "_" + re.sub(r"\W", "_", name.lower()) + "_"
    tables = [table for table in SCOPE_OF_TABLE if f"_{table}_" in padded]

    # Names that are also everyday words count last, so `outcomes_of_puts` is about outcomes.
    common_words = ("puts", "flows", "findings", "ladder", "paths", "traffic")
    tables = other_than(tables, *common_words) or tables

    # Several matches are one table if the longest contains the others, as `routed_hops` does.
    longest = max(tables, key=len, default="")
    return longest if all(table in longest for table in tables) else ""


def _as_document(suite: GxSuite, table: str) -> SuiteDocument:
    """Rewrite a suite as one of clwl's files. Raise if it has no known table or no expectations."""
    if table not in SCOPE_OF_TABLE:
        hint = f"; {did_you_mean(table, SCOPE_OF_TABLE)}" if table else ""
        raise SettingsError(
            f"{suite.where}: cannot determine which table the suite {suite.name!r} checks. Name "
            f"the suite after the table, or use `clwl validate --suite-table TABLE`{hint}"
        )
    if not suite.configurations:
        raise SettingsError(f"{suite.where}: expected at least one expectation")

    id_prefix = re.sub(r"[^\w.-]+", "-", suite.name)
    content = {
        "suite": suite.name,
        "scope": SCOPE_OF_TABLE[table].value,
        "table": table,
        "quarantine": own_settings(suite.meta).get("quarantine", True),
        "expectations": [
            _as_entry(configuration, f"{id_prefix}.{number}")
            for number, configuration in enumerate(suite.configurations, 1)
        ],
    }
    return SuiteDocument(suite.where, content, lines={}, gx_suite=suite)


def _as_entry(configuration: "ExpectationConfiguration", default_id: str) -> dict[str, Any]:
    arguments = without_keys(configuration.kwargs, _REPORTING_ARGUMENTS)
    listed = ", ".join(f"{name}={value}" for name, value in arguments.items())
    return {
        "id": default_id,
        "title": configuration.description or f"{configuration.type}({listed})",
        **own_settings(configuration.meta),
        "severity": "error" if configuration.severity == "critical" else "warn",
        "expect": configuration.type,
        "with": arguments,
    }
