"""Read YAML files of assertions, and report all their errors at once, by line and column.

All scalars are read as strings, so a name such as `2085` or `off` keeps its spelling.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Annotated, Any, Final, Literal, NamedTuple

import yaml
from pydantic import BeforeValidator, StringConstraints, TypeAdapter, ValidationError
from pydantic_core import ErrorDetails

from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq.text.cleaning import straighten_names
from clwl_spark.mq.text.parsers import YamlError, load_yaml
from clwl_spark.mq.text.small_files import read_small_text
from clwl_spark.rows import without_nulls
from clwl_spark.tools.assertions.model import (
    Assertion,
    FrozenModel,
    MaintenanceWindow,
    ObjectName,
    Statement,
    statement_text,
)
from clwl_spark.tools.assertions.parse import FactError, parse_statement

YamlPath = tuple[str | int, ...]
"""The keys and list positions that lead from the root to a value."""

_MAX_DEPTH = 3
"""Assertion files have no deeper values, and YAML aliases could expand to any number of them."""


class LineColumn(NamedTuple):
    """Line and column in a file, from 1."""

    line: int
    column: int


class FileProblem(NamedTuple):
    """An error in a file, which prints as `file:line:column: message`."""

    file: str
    spot: LineColumn
    message: str

    def __str__(self) -> str:
        return f"{self.file}:{self.spot.line}:{self.spot.column}: {self.message}"


@dataclass(frozen=True, slots=True)
class YamlFile:
    """A parsed YAML file that keeps the position of each value.

    Attributes:
        content: mappings, lists and strings; None if the file is empty or invalid.
        nodes: by path. The path of a key itself is `(..., key, "")`.
        problems: syntax errors and duplicate keys.
    """

    name: str
    text: str
    content: Any = None
    nodes: dict[YamlPath, yaml.Node] = field(default_factory=dict)
    problems: tuple[FileProblem, ...] = ()

    def spot(self, path: YamlPath) -> LineColumn:
        """Return the line and column of a YAML value, or of its nearest existing parent."""
        while path and path not in self.nodes:
            path = path[:-1]
        node = self.nodes.get(path)
        return _mark_position(node.start_mark) if node else LineColumn(1, 1)

    def spot_within(self, path: YamlPath, offset: int) -> LineColumn:
        """Return the position in the file of the character at `offset` in a string value."""
        node = self.nodes[path]
        if not isinstance(node, yaml.ScalarNode):
            return self.spot(path)
        at = _source_index(self.text, node, offset)
        line_start = self.text.rfind("\n", 0, at) + 1
        return LineColumn(self.text.count("\n", 0, at) + 1, at - line_start + 1)

    def problem(self, path: YamlPath, message: str) -> FileProblem:
        return FileProblem(self.name, self.spot(path), message)


def parse_yaml_file(text: str, name: str) -> YamlFile:
    """Parse one YAML document. Errors go into the result's `problems` and are not raised."""
    try:
        node, content = load_yaml(text, as_text=True)
    except YamlError as error:
        problem = FileProblem(name, LineColumn(error.line, error.column), str(error))
        return YamlFile(name, text, problems=(problem,))
    if node is None:
        return YamlFile(name, text)
    nodes: dict[YamlPath, yaml.Node] = {}
    problems = []
    for path, child in _walk_nodes(node, ()):
        # The path of a key ends in "", so meeting such a path again means a duplicate key.
        if path in nodes and path[-1] == "":
            message = f"duplicate key {path[-2]!r}. Remove one"
            problems.append(FileProblem(name, _mark_position(child.start_mark), message))
        nodes[path] = child
    return YamlFile(name, text, content, nodes, tuple(problems))


def _walk_nodes(node: yaml.Node, path: YamlPath) -> Iterator[tuple[YamlPath, yaml.Node]]:
    yield path, node
    if len(path) == _MAX_DEPTH:
        return
    if isinstance(node, yaml.SequenceNode):
        for index, part in enumerate(node.value):
            yield from _walk_nodes(part, (*path, index))
    elif isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield (*path, str(key.value), ""), key
            yield from _walk_nodes(value, (*path, str(key.value)))


def _mark_position(mark: yaml.Mark) -> LineColumn:
    return LineColumn(mark.line + 1, mark.column + 1)


def _source_index(text: str, node: yaml.ScalarNode, offset: int) -> int:
    """Return the index in a YAML file of the character at `offset` in a scalar's value.

    A scalar may be folded, indented or quoted, but its non-blank characters stay in order. For a
    double-quoted scalar with escapes, the result is its start.
    """
    at = node.start_mark.index
    end = node.end_mark.index
    if "\\" in text[at:end] and node.style == '"':
        return at
    # Skip the header line of a block scalar, or the opening quote of a quoted one.
    if node.style in ("|", ">"):
        at = text.index("\n", at) + 1
    elif node.style:
        at += 1
    text_before = node.value[:offset]
    # Step past each non-blank character before the offset. Within single quotes, YAML writes a
    # quote twice.
    for character in "".join(text_before.split()):
        is_doubled = node.style == "'" and character == "'"
        at = text.index(character, at) + (2 if is_doubled else 1)
    # If the character starts a word, the file may have more whitespace before it than the value.
    starts_word = not text_before or text_before[-1].isspace()
    return end - len(text[at:end].lstrip()) if starts_word and offset < len(node.value) else at


_SUFFIXES: Final = (".yml", ".yaml")
_LIST: Final = "assertions"
_WINDOWS: Final = "maintenance"
_NAME: Final = "name"
_TIME: Final = re.compile(r"\d{4}-\d\d-\d\d([ T]\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:?\d\d)?)?")
_A_TIME: Final = "a date such as 2027-03-01, or a time such as 2027-03-01 02:00"
_EXPECTED: Final = {
    "since": _A_TIME,
    "until": _A_TIME,
    "severity": "error or warn",
    "qmgr": "the name of one queue manager",
}
_HINT: Final = f"`{_LIST}:` followed by a list of facts, such as `- reachable(ORDERS from APP1)`"

_Text = Annotated[str, StringConstraints(strip_whitespace=True, min_length=1)]


class AssertionFilesError(InputError):
    """Invalid assertion files. `problems` has every error, in the order of the files."""

    def __init__(self, problems: Sequence[FileProblem]) -> None:
        self.problems = tuple(problems)
        head = f"{len(problems)} errors in assertions:\n" if len(problems) > 1 else ""
        super().__init__(head + "\n".join(map(str, problems)))


def _parse_time(text: object) -> datetime:
    if not (isinstance(text, str) and _TIME.fullmatch(text)):
        raise ValueError(text)
    # Python cannot add every zone's offset to a time near the ends of its calendar.
    if not "1970" <= text <= "9999-12-31":
        raise ValueError(text)
    return datetime.fromisoformat(text)


_Time = Annotated[datetime, BeforeValidator(_parse_time)]


class _ItemFields(FrozenModel):
    """The keys of one assertion. A plain string is short for its `fact`."""

    fact: _Text
    name: _Text | None = None
    why: str = ""
    severity: Literal["error", "warn"] = "error"
    since: _Time | None = None
    until: _Time | None = None


class _WindowFields(FrozenModel):
    """The keys of one maintenance window. It needs an end, or it would excuse for ever."""

    qmgr: ObjectName
    since: _Time
    until: _Time
    why: str = ""


class AssertionFile(NamedTuple):
    """The content of one file. `name` is the value of that key; None if the file has none."""

    path: Path
    name: str | None = None
    assertions: tuple[Assertion, ...] = ()
    windows: tuple[MaintenanceWindow, ...] = ()


def load_files(paths: Sequence[Path]) -> list[AssertionFile]:
    """Read files of assertions, or folders of `*.yml` and `*.yaml` files, in order.

    Raises:
        AssertionFilesError: a file is unreadable, empty or invalid, or repeats an assertion.
    """
    files: list[Path] = []
    for path in paths:
        inside = path.iterdir() if path.is_dir() else ()
        # A folder without YAML files stays in the list, so that it is reported as unreadable.
        files += sorted(file for file in inside if file.suffix.lower() in _SUFFIXES) or [path]

    problems: list[FileProblem] = []
    contents = []
    for path in dict.fromkeys(files):
        try:
            text = read_small_text(path)
        except OSError as error:
            problem = f"cannot be read: {error.strerror}. Specify a YAML file or a folder of them"
            problems.append(FileProblem(str(path), LineColumn(1, 1), problem))
        else:
            contents.append(_read_file(parse_yaml_file(text, str(path)), problems))
    if problems:
        raise AssertionFilesError(problems)
    return contents


def load_assertions(paths: Sequence[Path]) -> tuple[Assertion, ...]:
    """Return the assertions of `load_files`, whatever their dates."""
    return tuple(assertion for file in load_files(paths) for assertion in file.assertions)


def _read_file(file: YamlFile, problems: list[FileProblem]) -> AssertionFile:
    """Return a file's valid content, and append its errors to `problems`."""
    problems += file.problems
    content = file.content
    if not isinstance(content, dict):
        if content is not None:
            problems.append(file.problem((), f"expected {_HINT}"))
        elif not file.problems:
            problems.append(file.problem((), f"the file is empty. Add {_HINT}"))
        return AssertionFile(Path(file.name))

    known = (_LIST, _WINDOWS, _NAME)
    for key in content:
        if key not in known:
            message = f"unknown key {key!r}: {did_you_mean(str(key), known)}"
            problems.append(file.problem((str(key), ""), message))
    if content.keys() <= {_NAME}:
        problems.append(file.problem((), f"expected {_HINT}"))
    name = None
    with suppress(ValidationError):
        name = TypeAdapter[str](_Text).validate_python(content.get(_NAME))
    if _NAME in content and name is None:
        problems.append(file.problem((_NAME,), f"{_NAME}: expected a non-empty string"))
    assertions = _read_assertions(file, problems)
    return AssertionFile(Path(file.name), name, assertions, _read_windows(file, problems))


def _read_list(file: YamlFile, key: str, hint: str, problems: list[FileProblem]) -> list[Any]:
    items = file.content.get(key, [])
    if isinstance(items, list):
        return items
    # A file that is cut off after its key must not withdraw anything. That takes `[]`.
    problems.append(file.problem((key,), f"expected {hint}"))
    return []


def _read_assertions(file: YamlFile, problems: list[FileProblem]) -> tuple[Assertion, ...]:
    items = enumerate(_read_list(file, _LIST, _HINT, problems))
    by_index = without_nulls({at: _read_assertion(file, at, item, problems) for at, item in items})

    first: dict[tuple[str, datetime | None, datetime | None], Assertion] = {}
    for index, assertion in by_index.items():
        other = first.setdefault((assertion.name, assertion.since, assertion.until), assertion)
        if other is not assertion:
            message = (
                f"duplicate assertion {assertion.name!r} (first on line {other.line}). "
                "Remove it or give it a different `name`"
            )
            problems.append(file.problem((_LIST, index), message))
    return tuple(by_index.values())


def _read_assertion(
    file: YamlFile, at: int, item: object, problems: list[FileProblem]
) -> Assertion | None:
    """Convert a YAML list item to an assertion, or add its errors to `problems` and return None."""
    path: YamlPath = (_LIST, at)
    fields = None
    try:
        fields = _ItemFields.model_validate({"fact": item} if isinstance(item, str) else item)
    except ValidationError as error:
        problems += [_validation_problem(file, path, details) for details in error.errors()]
    # Parse the fact even if other keys are invalid, so that all errors are reported at once.
    if isinstance(item, dict):
        statement = _read_statement(file, (*path, "fact"), item.get("fact"), problems)
    else:
        statement = _read_statement(file, path, item, problems)
    if fields is None or statement is None:
        return None
    problems += _period_problems(file, path, fields.since, fields.until)
    return Assertion(
        name=fields.name or statement_text(statement),
        statement=statement,
        why=fields.why,
        file=file.name,
        line=file.spot(path).line,
        severity=fields.severity,
        since=fields.since,
        until=fields.until,
    )


def _read_windows(file: YamlFile, problems: list[FileProblem]) -> tuple[MaintenanceWindow, ...]:
    hint = f"`{_WINDOWS}:` followed by a list of windows, each with `qmgr`, `since` and `until`"
    windows = []
    for at, item in enumerate(_read_list(file, _WINDOWS, hint, problems)):
        path: YamlPath = (_WINDOWS, at)
        if not isinstance(item, dict):
            problems.append(file.problem(path, f"expected {hint}"))
            continue
        try:
            fields = _WindowFields.model_validate(item)
        except ValidationError as error:
            problems += [_validation_problem(file, path, details) for details in error.errors()]
            continue
        problems += _period_problems(file, path, fields.since, fields.until)
        windows.append(MaintenanceWindow(**dict(fields), file=file.name, line=file.spot(path).line))
    return tuple(windows)


def _period_problems(
    file: YamlFile, item: YamlPath, since: datetime | None, until: datetime | None
) -> Iterator[FileProblem]:
    if since is None or until is None:
        return
    if (since.tzinfo is None) != (until.tzinfo is None):
        yield file.problem((*item, "until"), "give both since and until an offset, or neither")
    elif until <= since:
        message = "until is not later than since. For one whole day, until is the next day"
        yield file.problem((*item, "until"), message)


def _read_statement(
    file: YamlFile, path: YamlPath, text: object, problems: list[FileProblem]
) -> Statement | None:
    """Parse the assertion at a YAML path. If it is invalid, add to `problems` and return None.

    A blank or non-string value also gives None. The caller's validation has already reported it.
    """
    if not isinstance(text, str) or not text.strip():
        return None
    try:
        return parse_statement(straighten_names(text))
    except FactError as error:
        spot = file.spot_within(path, error.offset)
        problems.append(FileProblem(file.name, spot, str(error)))
        return None


def _validation_problem(file: YamlFile, item: YamlPath, error: ErrorDetails) -> FileProblem:
    """Convert a pydantic error about a list item to a message with its line and column.

    `item` is the path of the list item, and the error's `loc` continues it.
    """
    path: YamlPath = (*item, *error["loc"])
    key = str(path[-1])
    if error["type"] == "extra_forbidden":
        known = (_ItemFields if item[0] == _LIST else _WindowFields).model_fields
        message = f"unknown key {key!r}: {did_you_mean(key, known)}"
        # A key with a parenthesis is really the start of an assertion.
        if "(" in key:
            message = (
                "this assertion contains ': ', which YAML reads as a key. Put the assertion in "
                "double quotes"
            )
        return file.problem((*path, ""), message)
    if error["type"] == "missing":
        return file.problem(item, f"required key {key!r} is missing")
    if error["loc"]:
        return file.problem(path, f"{key}: expected {_EXPECTED.get(key, 'a non-empty string')}")
    message = (
        "this entry is not an assertion. Write one such as `- reachable(ORDERS from APP1)`, or a "
        "mapping with the key `fact` and optionally `name`, `why`, `severity`, `since` and `until`"
    )
    return file.problem(item, message)
