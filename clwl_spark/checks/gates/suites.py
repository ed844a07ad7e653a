"""Read and validate suites, and select the gates of a validation.

A suite has expectations about one table, and SQL rules that return the failing rows. The built-in
suites are in `conf/gates`, and users' files can be anywhere.
"""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal, TypeVar

import yaml
from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError

from clwl_spark.checks.gates.gx_store import fits_columns, intended_table, is_store, other_data_note
from clwl_spark.checks.gates.gx_suites import (
    GENERATED,
    GxSuite,
    arguments_of,
    column_arguments,
    is_gx_suite,
    own_settings,
    suite_from_file,
)
from clwl_spark.checks.gates.results import GateScope, Severity
from clwl_spark.errors import SettingsError, did_you_mean
from clwl_spark.pipeline.views.definitions import all_views
from clwl_spark.tables import SNAPSHOT_CONTENT, TABLES
from clwl_spark.text.parsers import YamlError, load_json, load_yaml
from clwl_spark.text.small_files import read_small_text

if TYPE_CHECKING:
    from clwl_spark.checks.gates.library import ExpectationConfiguration

YamlPath = tuple[str | int, ...]
"""The keys and list positions that lead from the root to a value."""


@dataclass(frozen=True, slots=True)
class SuiteDocument:
    """The content of the file `name`, with the line (from 1) of each value by its path."""

    name: str
    content: Any
    lines: dict[YamlPath, int]
    gx_suite: GxSuite | None = None

    def where(self, path: YamlPath) -> str:
        """Return `file:line` of the value at a YAML path, or of its nearest known parent."""
        if self.gx_suite:
            return self.name
        while path and path not in self.lines:
            path = path[:-1]
        return f"{self.name}:{self.lines.get(path, 1)}"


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
    return SuiteDocument(name, content, dict(_value_lines(node, (), name)) if node else {})


def _value_lines(node: yaml.Node, path: YamlPath, name: str) -> Iterator[tuple[YamlPath, int]]:
    """Yield the key path and line of each value under a YAML node; fail on a duplicate key."""
    yield path, node.start_mark.line + 1
    if isinstance(node, yaml.SequenceNode):
        for at, part in enumerate(node.value):
            yield from _value_lines(part, (*path, at), name)
    elif isinstance(node, yaml.MappingNode):
        seen = set()
        for key, value in node.value:
            line = key.start_mark.line + 1
            if key.value in seen:
                raise SettingsError(f"{name}:{line}: duplicate key {key.value!r}. Remove one")
            seen.add(key.value)
            yield from _value_lines(value, (*path, key.value), name)
            yield (*path, key.value), line


def _table_of(suite: GxSuite, default_table: str | None) -> str:
    """Return the table that a suite's settings, asset or name refer to; blank if none does."""
    hints = (_table_in_name(name, _SCOPES) for name in (suite.name, suite.alias))
    asset = suite.alias if suite.is_shared and suite.alias in _SCOPES else ""
    named = own_settings(suite.meta).get("table")
    return str(next(filter(None, (named, asset, default_table, *hints)), ""))


def _is_table_guessed(suite: GxSuite, table: str) -> bool:
    """Return whether a suite's name could contain this table's by chance, as `web.traffic` does."""
    is_exact = table == suite.name or (suite.is_shared and table == suite.alias)
    return suite.may_be_for_other_data and not is_exact


def _is_for_other_data(suite: GxSuite, table: str) -> bool:
    """Return whether to skip a suite of a project.

    Raises:
        SettingsError: it seems to be for clwl, but does not name its table.
    """
    if own_settings(suite.meta).get("skip") is True:
        return True
    if not _is_table_guessed(suite, table) or (table and table not in _SCOPES):
        return False
    if not suite.configurations:
        return True

    tables = _columns_by_table()
    if table in WITH_OWN_COLUMNS or (table and fits_columns(suite, tables[table])):
        return False
    intended = intended_table(suite, tables)
    if intended:
        raise SettingsError(
            f"{suite.where}: the suite {suite.name!r} seems to be for one of clwl's tables, such "
            f"as {intended!r}. Name the suite after its table. {_HOW_TO_SKIP}"
        )
    return True


def _as_gates(suite: GxSuite, table: str) -> SuiteDocument:
    """Give a Great Expectations suite its table, and each expectation a gate's ID and severity.

    Raises:
        SettingsError: its table is unknown, or it has no expectations.
    """
    if table not in _SCOPES:
        hint = f"; {did_you_mean(table, _SCOPES)}" if table else ""
        raise SettingsError(
            f"{suite.where}: cannot determine which table the suite {suite.name!r} checks. Name "
            f"the suite after the table, or use `clwl validate --suite-table TABLE`{hint}"
        )
    if not suite.configurations:
        raise SettingsError(f"{suite.where}: expected at least one expectation")
    prefix = re.sub(r"[^\w.-]+", "-", suite.name)
    gates = [
        {
            "id": f"{prefix}.{at}",
            "title": x.description
            or f"{x.type}({', '.join(f'{k}={v}' for k, v in arguments_of(x).items())})",
            **own_settings(x.meta),
            "severity": "error" if x.severity == "critical" else "warn",
            "expect": x.type,
            "with": arguments_of(x),
        }
        for at, x in enumerate(suite.configurations, 1)
    ]
    content = {"suite": suite.name, "scope": _SCOPES[table].value, "table": table}
    content["quarantine"] = own_settings(suite.meta).get("quarantine", True)
    return SuiteDocument(suite.where, {**content, "expectations": gates}, {}, suite)


def _table_in_name(name: str, tables: Collection[str]) -> str:
    """Find the table named in a suite's name, such as `queues_suite`; '' if none or several."""
    padded = "_" + re.sub(r"\W", "_", name.lower()) + "_"
    found = [x for x in tables if f"_{x}_" in padded]
    # `outcomes_of_puts` is about outcomes, but `hop_outcomes` is not.
    common_words = ("puts", "flows", "findings", "ladder", "paths", "traffic")
    found = [x for x in found if x not in common_words] or found
    longest = max(found, key=len, default="")
    return longest if all(x in longest for x in found) else ""


VALIDATION_VIEWS: Final[dict[str, tuple[str, ...]]] = {
    "message_words": ("day", "qmgr", "object_type", "object_name", "bind", "via", "messages"),
}
"""The views that a validation builds and a suite's `table` may name, with their columns."""
LAKE_VIEWS: Final = {name: tuple(x.columns) for name, x in all_views().items()}
PATH_TABLE_COLUMNS: Final = {
    "flows": "qmgr object_type object_name object_qmgr share is_harm disposition end_qmgr "
    "end_queue reason cause owner object detail fix",
    "flow_routes": "hop qmgr queue cluster dest_qmgr channel is_local status eliminated_by waits",
    "findings": "kind impact qmgr object detail fix",
}
"""One row per put and ending, per candidate of each choice of a queue, and per finding."""
PREVIOUS_TABLES: Final = {
    f"{table.name}_before": table for table in SNAPSHOT_CONTENT if table.name != "queue_status"
}
"""The previous snapshot's tables, loaded if a rule names one. `queue_status_before` always is."""

_SUITE_SETTINGS: Final = ("table", "quarantine", "skip")
WITH_OWN_COLUMNS: Final = ("messages", "outcomes", "hops")
"""The tables that can have columns of the user's, which are known only when the gates run."""
_HOW_TO_SKIP: Final = 'If it is for other data, set its meta to {"clwl": {"skip": true}}'
_BATCH_SUITE: Final = "cw.check"
_SUFFIXES: Final = (".yml", ".yaml", ".json")
_SCOPES: Final = {
    **dict.fromkeys((*TABLES, *VALIDATION_VIEWS, *LAKE_VIEWS), GateScope.OUTCOMES),
    **{x: GateScope.OBSERVED for x in TABLES if x.startswith("observed_")},
    **dict.fromkeys(
        ("snapshots", "ingest_rejects", *PATH_TABLE_COLUMNS, *(x.name for x in SNAPSHOT_CONTENT)),
        GateScope.TOPOLOGY,
    ),
}
"""The validation that checks each table."""
_COMMANDS: Final = {
    GateScope.TOPOLOGY: "clwl validate",
    GateScope.OUTCOMES: "clwl validate --outcomes",
    GateScope.OBSERVED: "clwl validate --observed",
}
_AnyGate = TypeVar("_AnyGate", "Expectation", "SqlRule")


def _restore_off(word: object) -> object:
    """Turn False back into "off", because YAML reads a bare `off` as a boolean."""
    return "off" if word is False else word


_SeverityWord = Annotated[Literal["error", "warn", "off"], BeforeValidator(_restore_off)]


class _StrictModel(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", populate_by_name=True)


class _Gate(_StrictModel):
    """What an expectation and a rule have in common.

    An unknown name in the gate is an error if `strict` is true, and a warning if it is not set.
    If it is false, the gate may match nothing. With `quarantine` false, a failure fails the
    validation, but routing still uses the snapshot.
    """

    id: str = Field(pattern=r"^[\w.-]+$")
    severity: Literal["error", "warn"] = "error"
    title: str = Field(min_length=1)
    why: str = ""
    remedy: str = ""
    strict: bool | None = None
    quarantine: bool = True


class ExpectationWords(_Gate):
    """An expectation of Great Expectations, by its name and arguments."""

    expect: str
    arguments: dict[str, Any] = Field(default_factory=dict, alias="with")

    @property
    def columns(self) -> list[tuple[str, str]]:
        """Each argument that names a column, with that name. Parameters are left out."""
        return column_arguments(self.arguments)

    @property
    def query(self) -> str:
        """The SQL of an `UnexpectedRowsExpectation`; blank for other expectations."""
        return str(self.arguments.get("unexpected_rows_query", ""))


class RuleWords(_Gate):
    """SQL that returns the failing rows; the column `detail`, if any, says what is wrong.

    `runs_on: any` promises that the SQL means the same to SQLite and to Spark. `confirm` is the
    command that verifies a failure, and makes the failing rows count among the ranked causes.
    """

    sql: str
    confirm: str = ""
    kind: Literal["gate", "lint"] = "gate"
    runs_on: Literal["any", "spark"] = "spark"


class SuiteWords(_StrictModel):
    """A file. `quarantine` is the default of its gates, and of the warnings that it raises."""

    suite: str = Field(min_length=1)
    scope: Literal["topology", "outcomes", "observed"] | None = None
    table: str = ""
    quarantine: bool = True
    expectations: list[ExpectationWords] = Field(default_factory=list)
    rules: list[RuleWords] = Field(default_factory=list)
    severities: dict[str, _SeverityWord] = Field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Expectation:
    """An expectation's definition (`words`), its effective severity, and its `file:line`.

    One from a Great Expectations suite has its `original`, and the suite's saved `parameters`.
    `unconfirmed` is that suite, if only the user's own columns can show whether it is for clwl.
    """

    words: ExpectationWords
    suite: str
    table: str
    severity: Severity
    where: str
    original: "ExpectationConfiguration | None" = field(default=None, compare=False)
    parameters: Mapping[str, Any] = field(default_factory=dict)
    unconfirmed: GxSuite | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True)
class SqlRule:
    """An SQL rule's definition (`words`), its effective severity, and its `file:line`."""

    words: RuleWords
    suite: str
    severity: Severity
    where: str


@dataclass(frozen=True, slots=True)
class Gates:
    """The gates of one validation. `notes` explain the `skipped` gates, and skipped files."""

    expectations: tuple[Expectation, ...]
    rules: tuple[SqlRule, ...]
    notes: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()

    @property
    def all(self) -> list[Expectation | SqlRule]:
        return [*self.expectations, *self.rules]

    @property
    def ids(self) -> list[str]:
        """The IDs of all quality gates: expectations first, then SQL rules."""
        return [x.words.id for x in self.all]

    def without_other_data(self, columns_of: Callable[[str], Collection[str]]) -> "Gates":
        """Leave out the unconfirmed suites that do not fit their table's real columns."""
        others = {
            gate.suite
            for gate in self.expectations
            if gate.unconfirmed and not fits_columns(gate.unconfirmed, columns_of(gate.table))
        }
        if not others:
            return self
        kept = (
            gate for gate in self.expectations if not gate.unconfirmed or gate.suite not in others
        )
        return replace(self, expectations=tuple(kept), notes=(*self.notes, other_data_note(others)))

    def only_lint(self) -> "Gates":
        """Return only the design lint rules of these checks, noting the user's checks left out."""
        rules = tuple(x for x in self.rules if x.words.kind == "lint")
        others = [x for x in self.user_gates if x not in rules]
        notes = (*self.notes, *_not_evaluated_notes(others, GateScope.TOPOLOGY))
        return Gates((), rules, notes, (*self.skipped, *(x.words.id for x in others)))

    @property
    def user_gates(self) -> list[Expectation | SqlRule]:
        """The quality gates from the user's own suite files, as opposed to built-in ones."""
        return [x for x in self.all if _is_user_gate(x)]


def names_read_by_gate(gate: Expectation | SqlRule) -> frozenset[str]:
    """Return the tables, views and summaries that a gate reads; none for a built-in SQL rule.

    Those rules read only what their validation prepares, so they need not be parsed.
    """
    if isinstance(gate, Expectation):
        return frozenset([gate.table])
    if not _is_user_gate(gate):
        return frozenset()
    from clwl_spark.checks.gates.sql import table_names  # noqa: PLC0415

    return table_names(gate.words.sql)


def tables_read_by_gate(gate: Expectation | SqlRule) -> list[str]:
    """Return the lake's tables and views, and the tables of flows, among `names_read_by_gate`."""
    return sorted(names_read_by_gate(gate).intersection(_SCOPES))


def reads_paths(gate: Expectation | SqlRule) -> bool:
    """Return whether a gate reads flows, hops or one of the lake's views."""
    return not {"flows", "flow_routes", "hops", *LAKE_VIEWS}.isdisjoint(tables_read_by_gate(gate))


@cache
def gates_folder() -> Path:
    """Return the folder of built-in quality gates: in the package, or a checkout's conf/gates."""
    package = Path(__file__).parents[2]
    packaged = package / "gates"
    return packaged if packaged.is_dir() else package.parent / "conf" / "gates"


def load_gates(
    scope: GateScope,
    added: Sequence[Path | GxSuite] = (),
    suite_table: str | None = None,
    *,
    has_batch: bool = False,
    is_daily: bool = False,
) -> Gates:
    """Load the built-in and the user's quality gates for snapshots, outcomes or observed data.

    `suite_table` is the table that suites in Great Expectations' own format check. `has_batch` adds
    the gates that only `cw.check` can run. `is_daily` means that the same command validates both
    the snapshots and the outcomes, so neither reports the other's gates as skipped.

    Raises:
        SettingsError: a file is missing or not a suite, a key, table or column is unknown, or two
            gates have one name; with file and line.
    """
    notes: list[str] = []
    documents = [*_read_suites([gates_folder(), *added], suite_table, notes)]
    if is_daily and scope == GateScope.OUTCOMES:
        notes.clear()  # The snapshot's validation has listed the skipped files and suites.
    suites = [(document, _validate_suite(document)) for document in documents]
    severities: dict[str, str] = {}
    overriding: dict[str, SuiteWords] = {}
    for document, suite in suites:
        _check_severities(document, suite, suites)
        severities |= suite.severities
        overriding |= dict.fromkeys(suite.severities, suite)
    by_scope: dict[GateScope, list[Expectation | SqlRule]] = {x: [] for x in GateScope}
    for document, suite in (x for x in suites if has_batch or x[1].suite != _BATCH_SUITE):
        gates: list[Expectation | SqlRule] = [
            *_expectations_in(document, suite),
            *_rules_in(document, suite),
        ]
        for gate in gates:
            by_scope[_gate_scope(gate, suite, GateScope.OUTCOMES if is_daily else scope)].append(
                gate
            )
    _require_unique_ids(by_scope[scope])
    enabled = [x for x in by_scope.pop(scope) if _is_enabled(x, severities)]
    skipped: list[Expectation | SqlRule] = []
    for other, gates in by_scope.items():
        if is_daily and other != GateScope.OBSERVED:
            continue
        own = [x for x in gates if _is_enabled(x, severities) and _is_user_gate(x)]
        notes += _not_evaluated_notes(own, other)
        skipped += own
    # A job may pass one folder, or one file with mixed content, to each of its validations.
    has_many = any(x.is_dir() if isinstance(x, Path) else x.is_shared for x in added)
    is_shared = severities or any(map(_is_user_gate, enabled)) or has_many
    if skipped and not is_shared and all(map(reads_paths, skipped)):
        raise SettingsError(f"{skipped[0].where}: none of your gates can run. {'. '.join(notes)}")
    return Gates(
        tuple(_with_severity(x, overriding) for x in enabled if isinstance(x, Expectation)),
        tuple(_with_severity(x, overriding) for x in enabled if isinstance(x, SqlRule)),
        tuple(notes),
        tuple(x.words.id for x in skipped),
    )


def _gate_scope(gate: Expectation | SqlRule, suite: SuiteWords, running: GateScope) -> GateScope:
    """Return what a quality gate checks: configuration, routed messages or MQ's own records."""
    if isinstance(gate, Expectation) and gate.table not in TABLES:
        return _SCOPES[gate.table]  # No other validation has that view.
    if suite.scope:
        return GateScope(suite.scope)
    # Released versions evaluate an expectation without a scope along with the snapshot.
    if running == GateScope.TOPOLOGY and isinstance(gate, Expectation):
        return running
    scopes = (_SCOPES[x] for x in tables_read_by_gate(gate))
    return max(scopes, key=[*GateScope].index, default=GateScope.TOPOLOGY)


def _is_user_gate(gate: Expectation | SqlRule) -> bool:
    return Path(gate.where).parent != gates_folder()


def _not_evaluated_notes(gates: Sequence[Expectation | SqlRule], scope: GateScope) -> list[str]:
    """Return a note that names the command which runs these skipped quality gates, if any."""
    names = ", ".join(x.words.id for x in gates)
    return [f"Not evaluated here, but by `{_COMMANDS[scope]}`: {names}"] if gates else []


def _read_suites(
    sources: Sequence[Path | GxSuite], table: str | None, notes: list[str]
) -> Iterator[SuiteDocument]:
    """Yield each of clwl's suites once, and list those for other data in `notes`."""
    paths = [source for source in sources if isinstance(source, Path)]
    found = [*_read_suite_files(paths, notes), *sources]
    yield from (suite for suite in found if isinstance(suite, SuiteDocument))

    native = [suite for suite in found if isinstance(suite, GxSuite)]
    checked: dict[tuple[str, str | None], set[str]] = {}
    others = set()
    # The store comes last, because a checkpoint can supply the table of one of its suites.
    for suite in sorted(native, key=lambda suite: (suite.is_in_store, suite.is_shared)):
        own_table = _table_of(suite, table)
        tables = checked.setdefault((suite.name, suite.id), set())
        if (suite.is_in_store and tables) or (suite.is_shared and own_table in tables):
            continue
        if _is_for_other_data(suite, own_table):
            others.add(suite.name)
            continue
        tables.add(own_table)
        notes += [
            f"{suite.where}: the setting {key!r} is ignored: {did_you_mean(key, _SUITE_SETTINGS)}"
            for key in own_settings(suite.meta)
            if key not in _SUITE_SETTINGS
        ]
        yield _as_gates(suite, own_table)
    if others:
        notes.append(other_data_note(others))


def _read_suite_files(paths: Sequence[Path], notes: list[str]) -> Iterator[SuiteDocument | GxSuite]:
    """Read quality gate suites from files and folders, and append skipped files to `notes`."""
    for path in paths:
        for file in _list_suite_files(path, paths, notes):
            document = _read_suite_file(file)
            is_suite = isinstance(document.content, dict) and "suite" in document.content
            if is_gx_suite(document.content):
                if GENERATED not in own_settings(document.content.get("meta")):
                    suite = suite_from_file(document.content, document.name, file.stem)
                    yield replace(suite, is_in_store=is_store(path))
            elif is_suite or file == path or file.suffix.lower() != ".json":
                yield document
            else:
                notes.append(f"Not evaluated: {file} is not a suite")


def _list_suite_files(path: Path, given: Sequence[Path], notes: list[str]) -> list[Path]:
    """Return a file, or a folder's YAML and JSON files; append skipped subfolders to `notes`."""
    if path.is_file():
        return [path]
    if not path.is_dir():
        raise SettingsError(f"{path}: no such file or folder. Check --gates")
    files = sorted(x for x in path.iterdir() if x.suffix.lower() in _SUFFIXES)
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
    below = {file.parent for file in nested if file not in files}
    notes += [f"Not evaluated: the subfolder {x}. Add it with --gates" for x in sorted(below)]
    return files


def _read_suite_file(path: Path) -> SuiteDocument:
    """Parse a YAML or JSON file of quality gates; raise SettingsError if it is unreadable."""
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


def _validate_suite(document: SuiteDocument) -> SuiteWords:
    """Validate a parsed file of quality gates into a model, or raise SettingsError."""
    try:
        suite = SuiteWords.model_validate(document.content)
    except ValidationError as error:
        raise _suite_error(document, error) from error
    if suite.table and suite.table not in _columns_by_table():
        raise SettingsError(
            f"{document.where(('table',))}: unknown table {suite.table!r}: "
            f"{did_you_mean(suite.table, _columns_by_table())}"
        )
    if suite.expectations and not suite.table:
        raise SettingsError(
            f"{document.where(('expectations',))}: the file lists expectations, but not the table "
            "that they check. Add `table: NAME` at its top level"
        )
    return suite


def _suite_error(document: SuiteDocument, error: ValidationError) -> SettingsError:
    """Convert pydantic's first error in a quality gate file to a SettingsError with its line."""
    first = min(error.errors(), key=lambda x: x["type"] != "extra_forbidden")
    path: YamlPath = first["loc"]
    where = document.where(path)
    if first["type"] == "extra_forbidden":
        names = _allowed_keys(path)
        return SettingsError(
            f"{where}: unknown key {path[-1]!r}: {did_you_mean(str(path[-1]), names)}"
        )
    dotted = ".".join(str(x) for x in path) or "the file"
    return SettingsError(f"{where}: {dotted}: {first['msg']}")


def _allowed_keys(path: YamlPath) -> list[str]:
    """Return the YAML keys that are valid at a path in a quality gate file, to suggest one."""
    kinds: Mapping[str, type[BaseModel]] = {"expectations": ExpectationWords, "rules": RuleWords}
    kind = kinds.get(str(path[0]), SuiteWords) if len(path) > 1 else SuiteWords
    return [x.alias or name for name, x in kind.model_fields.items()]


def _expectations_in(document: SuiteDocument, suite: SuiteWords) -> list[Expectation]:
    """Return a quality gate file's expectations with `file:line`; fail on an unknown column."""
    columns = _columns_by_table().get(suite.table, ())
    expectations = []
    for at, gate in enumerate(suite.expectations):
        path: YamlPath = ("expectations", at)
        for argument, name in () if suite.table in WITH_OWN_COLUMNS else gate.columns:
            where = document.where((*path, "with", argument))
            require_column(f"{where}: {gate.id}", suite.table, name, columns)
        found = Expectation(
            gate, suite.suite, suite.table, Severity(gate.severity), document.where(path)
        )
        if saved := document.gx_suite:
            found = replace(found, original=saved.configurations[at], parameters=saved.parameters)
            if suite.table in WITH_OWN_COLUMNS and _is_table_guessed(saved, suite.table):
                found = replace(found, unconfirmed=saved)
        expectations.append(_with_quarantine_of(suite, found))
    return expectations


def _rules_in(document: SuiteDocument, suite: SuiteWords) -> list[SqlRule]:
    """Return a quality gate file's SQL rules, each with its `file:line`."""
    rules = []
    for at, words in enumerate(suite.rules):
        rule = SqlRule(words, suite.suite, Severity(words.severity), document.where(("rules", at)))
        if _is_user_gate(rule):
            from clwl_spark.checks.gates.sql import with_lower_case_tables  # noqa: PLC0415

            sql = with_lower_case_tables(words.sql)
            rule = replace(rule, words=words.model_copy(update={"sql": sql}))
        rules.append(_with_quarantine_of(suite, rule))
    return rules


def _with_quarantine_of(suite: SuiteWords, gate: _AnyGate) -> _AnyGate:
    """Apply a suite's `quarantine: false` to a gate that does not specify it."""
    if suite.quarantine or "quarantine" in gate.words.model_fields_set:
        return gate
    return replace(gate, words=gate.words.model_copy(update={"quarantine": False}))


def require_column(where: str, table: str, name: str, columns: Sequence[str]) -> None:
    """Raise SettingsError unless a name is one of a table's columns, or a field of one."""
    if name not in columns and name.partition(".")[0] not in columns:
        raise SettingsError(
            f"{where}: table '{table}' has no column {name!r}: {did_you_mean(name, columns)}"
        )


def _check_severities(
    document: SuiteDocument,
    overriding: SuiteWords,
    suites: Sequence[tuple[SuiteDocument, SuiteWords]],
) -> None:
    """Raise SettingsError if `severities:` names a gate that no suite defines."""
    ids = [x.id for _, suite in suites for x in (*suite.expectations, *suite.rules)]
    for name in overriding.severities:
        if name not in ids:
            where = document.where(("severities", name))
            raise SettingsError(
                f"{where}: `severities:` names the unknown gate {name!r}: {did_you_mean(name, ids)}"
            )


def _require_unique_ids(gates: Sequence[Expectation | SqlRule]) -> None:
    """Raise SettingsError if two quality gates have the same ID."""
    counts = Counter(x.words.id for x in gates)
    for gate in reversed(gates):
        if counts[gate.words.id] > 1:
            first = next(x.where for x in gates if x.words.id == gate.words.id)
            raise SettingsError(
                f"{gate.where}: gate {gate.words.id!r} is already defined at {first}. Give your "
                "quality check a different id. To change only the severity of the existing one, "
                "list it under `severities:`"
            )


def _is_enabled(gate: Expectation | SqlRule, severities: Mapping[str, str]) -> bool:
    """Return whether a quality gate runs: no suite sets it to `off` under `severities:`."""
    return severities.get(gate.words.id) != "off"


def _with_severity(gate: _AnyGate, overriding: Mapping[str, SuiteWords]) -> _AnyGate:
    """Apply the `severities:` of the suite that lists a gate, if any does."""
    suite = overriding.get(gate.words.id)
    if suite is None:
        return gate
    # Raising a warning is a policy. A gate on invalid data must keep quarantining.
    if gate.severity == Severity.WARN:
        gate = _with_quarantine_of(suite, gate)
    return replace(gate, severity=Severity(suite.severities[gate.words.id]))


def _columns_by_table() -> dict[str, tuple[str, ...]]:
    """Return the column names of each table and view that a quality gate can check."""
    tables = {name: tuple(table.names) for name, table in TABLES.items()}
    paths = {name: tuple(x.split()) for name, x in PATH_TABLE_COLUMNS.items()}
    return tables | paths | VALIDATION_VIEWS | LAKE_VIEWS
