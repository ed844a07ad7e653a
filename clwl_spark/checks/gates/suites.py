"""Read and validate suite files, in clwl's format and Great Expectations' own."""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Any, Final, Literal, TypeVar

import yaml
from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError

from clwl_spark.checks.gates.results import Scope, Severity
from clwl_spark.errors import SettingsError, did_you_mean
from clwl_spark.small_files import read_small_text
from clwl_spark.tables import SNAPSHOT_CONTENT, TABLES
from clwl_spark.text.parsers import YamlError, load_json, load_yaml

# MERGED positions:
# YAML whose values remember their lines, so that an error can name one.


YamlPath = tuple[str | int, ...]
"""The way to a value: keys and positions, from the top."""


@dataclass(frozen=True, slots=True)
class Document:
    """A YAML document.

    Attributes:
        name: of the file, for messages.
        content: the values.
        lines: line, from 1, of each value by its way from the top.
    """

    name: str
    content: Any
    lines: dict[YamlPath, int]

    def where(self, place: YamlPath) -> str:
        """`file:line` of a value, or of the nearest one around it."""
        while place and place not in self.lines:
            place = place[:-1]
        return f"{self.name}:{self.lines.get(place, 1)}"


def read_yaml(text: str, name: str, *, is_own: bool = False) -> Document:
    """Read one YAML document.

    Args:
        text: the document.
        name: of its file.
        is_own: it is the package's. libyaml reads it, which is quicker, but says less of a fault.

    Raises:
        SettingsError: it is no YAML or has a key twice; with file and line.
    """
    try:
        node, content = load_yaml(text, trusted=is_own)
    except YamlError as error:
        raise SettingsError(f"{name}:{error.line}: {error}") from error
    return Document(name, content, dict(_lines(node, (), name)) if node else {})


def _lines(node: yaml.Node, place: YamlPath, name: str) -> Iterator[tuple[YamlPath, int]]:
    """The line of each value under a node; a value of a mapping counts from its key."""
    yield place, node.start_mark.line + 1
    if isinstance(node, yaml.SequenceNode):
        for at, part in enumerate(node.value):
            yield from _lines(part, (*place, at), name)
    elif isinstance(node, yaml.MappingNode):
        seen = set()
        for key, value in node.value:
            line = key.start_mark.line + 1
            if key.value in seen:
                raise SettingsError(f"{name}:{line}: duplicate key {key.value!r}. Remove one")
            seen.add(key.value)
            yield from _lines(value, (*place, key.value), name)
            yield (*place, key.value), line


# MERGED native_suites:
# Great Expectations' own suite files, of versions 0.x and 1.x, converted to clwl's format.


def is_native(content: object) -> bool:
    """Return whether a file's content is a suite that Great Expectations saved."""
    keys = content.keys() if isinstance(content, dict) else set()
    is_named = "name" in keys or "expectation_suite_name" in keys
    return is_named and "expectations" in keys and "suite" not in keys


def converted(document: Document, tables: Collection[str], table: str | None) -> Document:
    """Convert a native suite.

    Args:
        document: the file.
        tables: the names of the tables that it can check.
        table: the one that it checks; None = the one in the suite's or the file's name.

    Raises:
        SettingsError: its table is unknown, or it has no valid expectations.
    """
    content = document.content
    name = str(content.get("name") or content.get("expectation_suite_name"))
    table = table or _table_in(name, tables) or _table_in(Path(document.name).stem, tables)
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
    gates = [_gate(x, f"{prefix}.{at}") for at, x in enumerate(entries, 1)]
    return replace(document, content={"suite": name, "table": table, "expectations": gates})


def _table_in(name: str, tables: Collection[str]) -> str:
    """Find the one table in a name such as `outcomes`, `mq.outcomes.warning` or `queues_suite`."""
    words = "_" + re.sub(r"\W", "_", name.lower()) + "_"
    found = [x for x in tables if f"_{x}_" in words]
    found = [x for x in found if x != "puts"] or found  # `outcomes_of_puts` is about outcomes
    longest = max(found, key=len, default="")
    return longest if all(x in longest for x in found) else ""


def _is_expectation(entry: object) -> bool:
    return isinstance(entry, dict) and isinstance(entry.get("kwargs"), dict)


def _gate(entry: dict[str, Any], gate_id: str) -> dict[str, Any]:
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


# MERGED suites:
# Suites: files that say what must hold. Read and checked here, evaluated elsewhere; no Spark.
#
# A file has expectations of Great Expectations about one table, and rules in SQL that return the
# failing rows. `conf/gates` has the suites that the package brings; users' files may be anywhere.


OWN_VIEWS: Final[dict[str, tuple[str, ...]]] = {
    "message_words": (
        "day",
        "qmgr",
        "object_type",
        "object_name",
        "bind",
        "via",
        "messages",
    ),
}
"""Views of a validation that a suite's `table` may name besides the lake's tables: columns."""
LAKE_VIEWS: Final[dict[str, tuple[str, ...]]] = {"puts": ("qmgr", "put_seq")}
"""The lake's views that a gate may name, with the columns that identify a failing row."""

_COLUMN_WORDS: Final = ("column", "column_A", "column_B")
_COLUMN_LIST_WORDS: Final = ("column_list", "column_set")
_SUFFIXES: Final = (".yml", ".yaml", ".json")
_SCOPES: Final = {
    **dict.fromkeys((*TABLES, *OWN_VIEWS, *LAKE_VIEWS), Scope.OUTCOMES),
    **{x: Scope.OBSERVED for x in TABLES if x.startswith("observed_")},
    **dict.fromkeys(
        ("snapshots", "ingest_rejects", *(x.name for x in SNAPSHOT_CONTENT)), Scope.TOPOLOGY
    ),
}
"""The validation that checks each table."""
_COMMANDS: Final = {
    Scope.TOPOLOGY: "clwl validate",
    Scope.OUTCOMES: "clwl validate --outcomes",
    Scope.OBSERVED: "clwl validate --observed",
}
_READ: Final = re.compile(r"\b(?:FROM|JOIN)\s+`?(\w+)", re.IGNORECASE)
_DEFINED: Final = re.compile(r"(\w+)\s+AS\s*\(", re.IGNORECASE)
_AnyGate = TypeVar("_AnyGate", "Expectation", "Rule")


def _off(word: object) -> object:
    """YAML takes a bare `off` for a boolean."""
    return "off" if word is False else word


_SeverityWord = Annotated[Literal["error", "warn", "off"], BeforeValidator(_off)]


class _StrictModel(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", populate_by_name=True)


class _Gate(_StrictModel):
    """What an expectation and a rule have in common."""

    id: str = Field(pattern=r"^[\w.-]+$")
    severity: Literal["error", "warn"] = "error"
    title: str = Field(min_length=1)
    why: str = ""
    remedy: str = ""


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
    """An expectation and where it is written."""

    words: ExpectationWords
    suite: str
    table: str
    severity: Severity
    where: str


@dataclass(frozen=True, slots=True)
class Rule:
    """A rule and where it is written."""

    words: RuleWords
    suite: str
    severity: Severity
    where: str


@dataclass(frozen=True, slots=True)
class Gates:
    """The gates of one validation.

    Attributes:
        expectations: those that Great Expectations evaluates.
        rules: those in SQL.
        notes: the user's gates and files that are left out, and why.
    """

    expectations: tuple[Expectation, ...]
    rules: tuple[Rule, ...]
    notes: tuple[str, ...] = ()

    @property
    def ids(self) -> list[str]:
        """Names of all gates, in order."""
        return [x.words.id for x in self.expectations] + [x.words.id for x in self.rules]

    def only_lint(self) -> "Gates":
        """The rules of design alone."""
        rules = tuple(x for x in self.rules if x.words.kind == "lint")
        others = [x for x in self.of_users if x not in rules]
        return Gates((), rules, (*self.notes, *_not_evaluated(others, Scope.TOPOLOGY)))

    @property
    def of_users(self) -> list[Expectation | Rule]:
        """The gates that are not built in."""
        gates: list[Expectation | Rule] = [*self.expectations, *self.rules]
        return [x for x in gates if _is_users(x)]


def tables_of(gate: Expectation | Rule) -> list[str]:
    """Return the tables that a gate names. For SQL, these are the ones after FROM and JOIN."""
    if isinstance(gate, Expectation):
        return [gate.table]
    sql = re.sub(r"'[^']*'|--.*", "", gate.words.sql)
    return sorted({*_READ.findall(sql)}.difference(_DEFINED.findall(sql)).intersection(_SCOPES))


def gates_folder() -> Path:
    """The suites that the package brings: within it, or beside it in a checkout."""
    package = Path(__file__).parents[2]
    packaged = package / "gates"
    return packaged if packaged.is_dir() else package.parent / "conf" / "gates"


def load_gates(scope: Scope, added: Sequence[Path] = (), suite_table: str | None = None) -> Gates:
    """The package's suites and the users', those of one scope.

    Args:
        scope: what is validated.
        added: users' files, or folders of such.
        suite_table: the table that Great Expectations' own suite files check.

    Raises:
        SettingsError: a file is missing or no suite, a key, table or column is unknown, or two
            gates have one name; with file and line.
    """
    notes: list[str] = []
    documents = [*_documents([gates_folder(), *added], suite_table, notes)]
    suites = [(document, _suite(document)) for document in documents]
    severities: dict[str, str] = {}
    for document, words in suites:
        _check_severities(document, words, suites)
        severities |= words.severities
    by_scope: dict[Scope, list[Expectation | Rule]] = {x: [] for x in Scope}
    for document, words in suites:
        gates: list[Expectation | Rule] = [
            *_expectations(document, words),
            *_rules(document, words),
        ]
        for gate in gates:
            by_scope[_scope_of(gate, words, scope)].append(gate)
    _refuse_doubles(by_scope[scope])
    here = [x for x in by_scope.pop(scope) if _is_on(x, severities)]
    for other, gates in by_scope.items():
        notes += _not_evaluated([x for x in gates if _is_on(x, severities) and _is_users(x)], other)
    return Gates(
        tuple(_with_severity(x, severities) for x in here if isinstance(x, Expectation)),
        tuple(_with_severity(x, severities) for x in here if isinstance(x, Rule)),
        tuple(notes),
    )


def _scope_of(gate: Expectation | Rule, words: SuiteWords, running: Scope) -> Scope:
    """Return the validation that evaluates a gate: its file's scope, or that of its tables."""
    if words.scope:
        return Scope(words.scope)
    # Released versions evaluate an expectation without a scope along with the snapshot.
    if running == Scope.TOPOLOGY and isinstance(gate, Expectation) and gate.table in TABLES:
        return running
    scopes = (_SCOPES[x] for x in tables_of(gate))
    return max(scopes, key=[*Scope].index, default=Scope.TOPOLOGY)


def _is_users(gate: Expectation | Rule) -> bool:
    return Path(gate.where).parent != gates_folder()


def _not_evaluated(gates: Sequence[Expectation | Rule], scope: Scope) -> list[str]:
    names = ", ".join(x.words.id for x in gates)
    return [f"Not evaluated here, but by `{_COMMANDS[scope]}`: {names}"] if gates else []


def _documents(paths: Sequence[Path], table: str | None, notes: list[str]) -> Iterator[Document]:
    """Read the suites in files and folders, and add what is skipped to `notes`."""
    for path in paths:
        for file in _files(path, paths, notes):
            document = _read(file)
            if is_native(document.content):
                document = converted(document, _SCOPES, table)
                document.content["scope"] = _SCOPES[document.content["table"]].value
            is_suite = isinstance(document.content, dict) and "suite" in document.content
            if is_suite or file == path or file.suffix.lower() != ".json":
                yield document
            else:
                notes.append(f"Not evaluated: {file} is not a suite")


def _files(path: Path, given: Sequence[Path], notes: list[str]) -> list[Path]:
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


def _read(path: Path) -> Document:
    try:
        if path.suffix.lower() == ".json":
            with suppress(ValueError):  # The YAML reader then reports the line.
                return Document(str(path), load_json(read_small_text(path)), {})
        return read_yaml(read_small_text(path), str(path), is_own=path.parent == gates_folder())
    except OSError as error:
        raise SettingsError(
            f"{path}: cannot read this file of quality checks ({error.strerror}). Check --gates "
            "and the file's permissions"
        ) from error


def _suite(document: Document) -> SuiteWords:
    try:
        words = SuiteWords.model_validate(document.content)
    except ValidationError as error:
        raise _unusable(document, error) from error
    if words.table and words.table not in _tables():
        raise SettingsError(
            f"{document.where(('table',))}: unknown table {words.table!r}: "
            f"{did_you_mean(words.table, _tables())}"
        )
    if words.expectations and not words.table:
        raise SettingsError(
            f"{document.where(('expectations',))}: the file lists expectations, but not the table "
            "that they check. Add `table: NAME` at its top level"
        )
    return words


def _unusable(document: Document, error: ValidationError) -> SettingsError:
    """The first thing that is wrong with a file, in words."""
    first = min(error.errors(), key=lambda x: x["type"] != "extra_forbidden")
    place: YamlPath = first["loc"]
    where = document.where(place)
    if first["type"] == "extra_forbidden":
        names = _known_keys(place)
        return SettingsError(
            f"{where}: unknown key {place[-1]!r}: {did_you_mean(str(place[-1]), names)}"
        )
    named = ".".join(str(x) for x in place) or "the file"
    return SettingsError(f"{where}: {named}: {first['msg']}")


def _known_keys(place: YamlPath) -> list[str]:
    """The keys that are allowed where an unknown one is."""
    kinds: Mapping[str, type[BaseModel]] = {"expectations": ExpectationWords, "rules": RuleWords}
    kind = kinds.get(str(place[0]), SuiteWords) if len(place) > 1 else SuiteWords
    return [field.alias or name for name, field in kind.model_fields.items()]


def _expectations(document: Document, words: SuiteWords) -> list[Expectation]:
    columns = _tables().get(words.table, ())
    expectations = []
    for at, gate in enumerate(words.expectations):
        place: YamlPath = ("expectations", at)
        if words.table not in LAKE_VIEWS:  # their columns are known only when the gate runs
            _check_columns(document, (*place, "with"), gate, words.table, columns)
        where = document.where(place)
        expectations.append(
            Expectation(gate, words.suite, words.table, Severity(gate.severity), where)
        )
    return expectations


def _rules(document: Document, words: SuiteWords) -> list[Rule]:
    return [
        Rule(gate, words.suite, Severity(gate.severity), document.where(("rules", at)))
        for at, gate in enumerate(words.rules)
    ]


def _check_columns(
    document: Document,
    place: YamlPath,
    gate: ExpectationWords,
    table: str,
    columns: Sequence[str],
) -> None:
    """Refuse a column that the table does not have."""
    for word in (*_COLUMN_WORDS, *_COLUMN_LIST_WORDS):
        value = gate.arguments.get(word, ())
        for name in value if isinstance(value, list | tuple) else [value]:
            if name not in columns:
                raise SettingsError(
                    f"{document.where((*place, word))}: {gate.id}: table '{table}' has no "
                    f"column {name!r}: {did_you_mean(str(name), columns)}"
                )


def _check_severities(
    document: Document, words: SuiteWords, suites: Sequence[tuple[Document, SuiteWords]]
) -> None:
    """Refuse a severity for a gate that nobody has."""
    known = [x.id for _, suite in suites for x in (*suite.expectations, *suite.rules)]
    for name in words.severities:
        if name not in known:
            where = document.where(("severities", name))
            raise SettingsError(
                f"{where}: `severities:` names the unknown gate {name!r}: "
                f"{did_you_mean(name, known)}"
            )


def _refuse_doubles(gates: Sequence[Expectation | Rule]) -> None:
    counts = Counter(x.words.id for x in gates)
    for gate in reversed(gates):
        if counts[gate.words.id] > 1:
            first = next(x.where for x in gates if x.words.id == gate.words.id)
            raise SettingsError(
                f"{gate.where}: gate {gate.words.id!r} is already defined at {first}. Give your "
                "quality check a different id. To change only the severity of the existing one, "
                "list it under `severities:`"
            )


def _is_on(gate: Expectation | Rule, severities: Mapping[str, str]) -> bool:
    return severities.get(gate.words.id) != "off"


def _with_severity(gate: _AnyGate, severities: Mapping[str, str]) -> _AnyGate:
    """The gate with the severity that users give it."""
    return replace(gate, severity=Severity(severities.get(gate.words.id, gate.severity)))


def _tables() -> dict[str, tuple[str, ...]]:
    """Columns by table."""
    return {name: tuple(table.names) for name, table in TABLES.items()} | OWN_VIEWS | LAKE_VIEWS
