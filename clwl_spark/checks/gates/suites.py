"""Read and validate suite files, in clwl's format and that of Great Expectations 0.x and 1.x.

A suite has expectations about one table, and SQL rules that return the failing rows. The built-in
suites are in `conf/gates`, and users' files can be anywhere.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Any, Final, Literal, TypeVar

import yaml
from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError

from clwl_spark.checks.gates.results import GateScope, Severity
from clwl_spark.errors import SettingsError, did_you_mean
from clwl_spark.pipeline.views.definitions import all_views
from clwl_spark.tables import SNAPSHOT_CONTENT, TABLES
from clwl_spark.text.parsers import YamlError, load_json, load_yaml
from clwl_spark.text.small_files import read_small_text

YamlPath = tuple[str | int, ...]
"""The keys and list positions that lead from the root to a value."""


@dataclass(frozen=True, slots=True)
class SuiteDocument:
    """The content of the file `name`, with the line (from 1) of each value by its path."""

    name: str
    content: Any
    lines: dict[YamlPath, int]

    def where(self, path: YamlPath) -> str:
        """Return `file:line` of the value at a YAML path, or of its nearest known parent."""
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


def is_gx_suite(content: object) -> bool:
    """Return whether a file's content is a suite that Great Expectations saved."""
    keys = content.keys() if isinstance(content, dict) else set()
    is_named = "name" in keys or "expectation_suite_name" in keys
    return is_named and "expectations" in keys and "suite" not in keys


def convert_gx_suite(
    document: SuiteDocument, tables: Collection[str], table: str | None
) -> SuiteDocument:
    """Convert a Great Expectations suite to clwl's format.

    It checks `table`, or else the one of `tables` that is in the suite's or the file's name.

    Raises:
        SettingsError: its table is unknown, or it has no valid expectations.
    """
    content = document.content
    name = str(content.get("name") or content.get("expectation_suite_name"))
    table = (
        table or _table_in_name(name, tables) or _table_in_name(Path(document.name).stem, tables)
    )
    if table not in tables:
        hint = f"; {did_you_mean(table, tables)}" if table else ""
        raise SettingsError(
            f"{document.name}: cannot determine which table the suite {name!r} checks. Name the "
            f"suite after the table, or use `clwl validate --suite-table TABLE`{hint}"
        )
    entries = content["expectations"]
    if not isinstance(entries, list) or not entries or not all(map(_is_expectation, entries)):
        raise SettingsError(
            f"{document.where(('expectations',))}: expected a list of at least one expectation, "
            "each with a type and kwargs"
        )
    prefix = re.sub(r"[^\w.-]+", "-", name)
    gates = [_convert_gx_expectation(x, f"{prefix}.{at}") for at, x in enumerate(entries, 1)]
    return replace(document, content={"suite": name, "table": table, "expectations": gates})


def _table_in_name(name: str, tables: Collection[str]) -> str:
    """Find the table named in a suite's name, such as `queues_suite`; '' if none or several."""
    padded = "_" + re.sub(r"\W", "_", name.lower()) + "_"
    found = [x for x in tables if f"_{x}_" in padded]
    # `outcomes_of_puts` is about outcomes, but `hop_outcomes` is not.
    common_words = ("puts", "flows", "findings", "ladder", "paths", "traffic")
    found = [x for x in found if x not in common_words] or found
    longest = max(found, key=len, default="")
    return longest if all(x in longest for x in found) else ""


def _is_expectation(entry: object) -> bool:
    """Return whether an entry of a Great Expectations suite is a dict with `kwargs`."""
    return isinstance(entry, dict) and isinstance(entry.get("kwargs"), dict)


def _convert_gx_expectation(entry: dict[str, Any], gate_id: str) -> dict[str, Any]:
    """Convert one entry of a Great Expectations suite to a gate in clwl's format."""
    kind = entry.get("type") or entry.get("expectation_type")
    # These only say how a past run was reported.
    ignored = ("batch_id", "result_format", "include_config", "catch_exceptions")
    arguments = {x: y for x, y in entry["kwargs"].items() if x not in ignored}
    described = ", ".join(f"{x}={y}" for x, y in arguments.items())
    return {
        "id": gate_id,
        "expect": kind,
        "with": arguments,
        "severity": "warn" if entry.get("severity") in ("warning", "info") else "error",
        "title": entry.get("description") or f"{kind}({described})",
    }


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

_COLUMN_ARGUMENTS: Final = ("column", "column_A", "column_B")
_COLUMN_LIST_ARGUMENTS: Final = ("column_list", "column_set")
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
_READ: Final = re.compile(
    r"\b(?:FROM|JOIN)\s+((?:\w+(?:\s+AS)?(?:\s+\w+)?\s*,\s*)*\w+)", re.IGNORECASE
)
_DEFINED: Final = re.compile(r"(\w+)\s+AS\s*\(", re.IGNORECASE)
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
    If it is false, the gate may match nothing.
    """

    id: str = Field(pattern=r"^[\w.-]+$")
    severity: Literal["error", "warn"] = "error"
    title: str = Field(min_length=1)
    why: str = ""
    remedy: str = ""
    strict: bool | None = None


class ExpectationWords(_Gate):
    """An expectation of Great Expectations, by its name and arguments."""

    expect: str
    arguments: dict[str, Any] = Field(default_factory=dict, alias="with")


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
    """A file."""

    suite: str = Field(min_length=1)
    scope: Literal["topology", "outcomes", "observed"] | None = None
    table: str = ""
    expectations: list[ExpectationWords] = Field(default_factory=list)
    rules: list[RuleWords] = Field(default_factory=list)
    severities: dict[str, _SeverityWord] = Field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Expectation:
    """An expectation's definition (`words`), its effective severity, and its `file:line`."""

    words: ExpectationWords
    suite: str
    table: str
    severity: Severity
    where: str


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
    def ids(self) -> list[str]:
        """The IDs of all quality gates: expectations first, then SQL rules."""
        return [x.words.id for x in self.expectations] + [x.words.id for x in self.rules]

    def only_lint(self) -> "Gates":
        """Return only the design lint rules of these checks, noting the user's checks left out."""
        rules = tuple(x for x in self.rules if x.words.kind == "lint")
        others = [x for x in self.user_gates if x not in rules]
        notes = (*self.notes, *_not_evaluated_notes(others, GateScope.TOPOLOGY))
        return Gates((), rules, notes, (*self.skipped, *(x.words.id for x in others)))

    @property
    def user_gates(self) -> list[Expectation | SqlRule]:
        """The quality gates from the user's own suite files, as opposed to built-in ones."""
        gates: list[Expectation | SqlRule] = [*self.expectations, *self.rules]
        return [x for x in gates if _is_user_gate(x)]


def tables_read_by_gate(gate: Expectation | SqlRule) -> list[str]:
    """Return the lake tables that a quality gate reads. In SQL, they follow FROM and JOIN."""
    if isinstance(gate, Expectation):
        return [gate.table]
    sql = re.sub(r"'[^']*'|--.*", "", gate.words.sql)
    names = {x.split()[0] for y in _READ.findall(sql.replace("`", "")) for x in y.split(",")}
    return sorted(names.difference(_DEFINED.findall(sql)).intersection(_SCOPES))


def reads_paths(gate: Expectation | SqlRule) -> bool:
    """Return whether a gate reads flows, hops or one of the lake's views."""
    return not {"flows", "flow_routes", "hops", *LAKE_VIEWS}.isdisjoint(tables_read_by_gate(gate))


def gates_folder() -> Path:
    """Return the folder of built-in quality gates: in the package, or a checkout's conf/gates."""
    package = Path(__file__).parents[2]
    packaged = package / "gates"
    return packaged if packaged.is_dir() else package.parent / "conf" / "gates"


def load_gates(
    scope: GateScope,
    added: Sequence[Path] = (),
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
    documents = [*_read_suite_files([gates_folder(), *added], suite_table, notes)]
    suites = [(document, _validate_suite(document)) for document in documents]
    severities: dict[str, str] = {}
    for document, suite in suites:
        _check_severities(document, suite, suites)
        severities |= suite.severities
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
    is_shared = severities or any(map(_is_user_gate, enabled)) or any(x.is_dir() for x in added)
    if skipped and not is_shared and all(map(reads_paths, skipped)):
        raise SettingsError(f"{skipped[0].where}: none of your gates can run. {'. '.join(notes)}")
    return Gates(
        tuple(_with_severity(x, severities) for x in enabled if isinstance(x, Expectation)),
        tuple(_with_severity(x, severities) for x in enabled if isinstance(x, SqlRule)),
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


def _read_suite_files(
    paths: Sequence[Path], table: str | None, notes: list[str]
) -> Iterator[SuiteDocument]:
    """Read quality gate suites from files and folders, and append skipped files to `notes`."""
    for path in paths:
        for file in _list_suite_files(path, paths, notes):
            document = _read_suite_file(file)
            if is_gx_suite(document.content):
                document = convert_gx_suite(document, _SCOPES, table)
                document.content["scope"] = _SCOPES[document.content["table"]].value
            is_suite = isinstance(document.content, dict) and "suite" in document.content
            if is_suite or file == path or file.suffix.lower() != ".json":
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
    if not files:
        raise SettingsError(
            f"{path}: this folder has no *.yml or *.json files of quality checks. Specify another "
            "folder with --gates"
        )
    below = {x.parent for x in path.glob("[!.]*/*") if x.suffix.lower() in _SUFFIXES} - {*given}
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
    return [field.alias or name for name, field in kind.model_fields.items()]


def _expectations_in(document: SuiteDocument, suite: SuiteWords) -> list[Expectation]:
    """Return a quality gate file's expectations with `file:line`; fail on an unknown column."""
    columns = _columns_by_table().get(suite.table, ())
    expectations = []
    for at, gate in enumerate(suite.expectations):
        path: YamlPath = ("expectations", at)
        _check_columns(document, (*path, "with"), gate, suite.table, columns)
        where = document.where(path)
        expectations.append(
            Expectation(gate, suite.suite, suite.table, Severity(gate.severity), where)
        )
    return expectations


def _rules_in(document: SuiteDocument, suite: SuiteWords) -> list[SqlRule]:
    """Return a quality gate file's SQL rules, each with its `file:line`."""
    return [
        SqlRule(gate, suite.suite, Severity(gate.severity), document.where(("rules", at)))
        for at, gate in enumerate(suite.rules)
    ]


def _check_columns(
    document: SuiteDocument,
    path: YamlPath,
    gate: ExpectationWords,
    table: str,
    columns: Sequence[str],
) -> None:
    """Raise SettingsError if an expectation names a column that its table does not have."""
    for argument in (*_COLUMN_ARGUMENTS, *_COLUMN_LIST_ARGUMENTS):
        value = gate.arguments.get(argument, ())
        for name in value if isinstance(value, list | tuple) else [value]:
            if name not in columns:
                raise SettingsError(
                    f"{document.where((*path, argument))}: {gate.id}: table '{table}' has no "
                    f"column {name!r}: {did_you_mean(str(name), columns)}"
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


def _with_severity(gate: _AnyGate, severities: Mapping[str, str]) -> _AnyGate:
    """Return a quality gate with its severity overridden by `severities`, if it is listed."""
    return replace(gate, severity=Severity(severities.get(gate.words.id, gate.severity)))


def _columns_by_table() -> dict[str, tuple[str, ...]]:
    """Return the column names of each table and view that a quality gate can check."""
    tables = {name: tuple(table.names) for name, table in TABLES.items()}
    paths = {name: tuple(x.split()) for name, x in PATH_TABLE_COLUMNS.items()}
    return tables | paths | VALIDATION_VIEWS | LAKE_VIEWS
