"""Read files of assertions, and report all their errors at once."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Any, Final, NamedTuple

import yaml
from pydantic import BaseModel, ConfigDict, StringConstraints, ValidationError
from pydantic_core import ErrorDetails

from clwl_spark.analyses.assertions.model import Assertion, Statement, statement_words
from clwl_spark.analyses.assertions.parse import FactError, parse
from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.small_files import read_small_text
from clwl_spark.text.cleaning import straighten_names
from clwl_spark.text.parsers import YamlError, load_yaml

# MERGED source:
# YAML whose values remember where they are written, to the column.
#
# All scalars are texts: a name like `2085` or `off` means itself.


YamlPath = tuple[str | int, ...]
"""The way to a value: keys and positions, from the top."""

_DEPTH = 3
"""Files of facts have no values further down; aliases there may be of any number of values."""


class Spot(NamedTuple):
    """Line and column in a file, from 1."""

    line: int
    column: int


class Problem(NamedTuple):
    """What is wrong, and where; `str` is `file:line:column: what`."""

    file: str
    spot: Spot
    said: str

    def __str__(self) -> str:
        return f"{self.file}:{self.spot.line}:{self.spot.column}: {self.said}"


@dataclass(frozen=True, slots=True)
class YamlFile:
    """A YAML file.

    Attributes:
        name: of the file.
        text: its text.
        content: its values: mappings, lists and texts; None where nothing can be read.
        nodes: of the values, by their way from the top; a key's is `(..., key, "")`.
        problems: why it is no YAML, and keys that are there twice.
    """

    name: str
    text: str
    content: Any = None
    nodes: dict[YamlPath, yaml.Node] = field(default_factory=dict)
    problems: tuple[Problem, ...] = ()

    def spot(self, place: YamlPath) -> Spot:
        """Where a value begins, or the nearest one around it."""
        while place and place not in self.nodes:
            place = place[:-1]
        node = self.nodes.get(place)
        return _spot(node.start_mark) if node else Spot(1, 1)

    def spot_within(self, place: YamlPath, offset: int) -> Spot:
        """Where a character of a text is written.

        Args:
            place: of the text.
            offset: of the character, from 0; the text's length means its end.
        """
        node = self.nodes[place]
        if not isinstance(node, yaml.ScalarNode):
            return self.spot(place)
        at = _index_of(self.text, node, offset)
        return _spot_at(self.text, at)


def read_written(text: str, name: str) -> YamlFile:
    """Read one YAML document; what is wrong with it is in `problems`."""
    try:
        node, content = load_yaml(text, as_text=True)
    except YamlError as error:
        problem = Problem(name, Spot(error.line, error.column), str(error))
        return YamlFile(name, text, problems=(problem,))
    if node is None:
        return YamlFile(name, text)
    nodes: dict[YamlPath, yaml.Node] = {}
    problems = []
    for place, child in _nodes(node, ()):
        if place in nodes and place[-1] == "":
            message = f"duplicate key {place[-2]!r}. Remove one"
            problems.append(Problem(name, _spot(child.start_mark), message))
        nodes[place] = child
    return YamlFile(name, text, content, nodes, tuple(problems))


def _nodes(node: yaml.Node, place: YamlPath) -> Iterator[tuple[YamlPath, yaml.Node]]:
    """Each value under a node, and each key."""
    yield place, node
    if len(place) == _DEPTH:
        return
    if isinstance(node, yaml.SequenceNode):
        for at, part in enumerate(node.value):
            yield from _nodes(part, (*place, at))
    elif isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield (*place, str(key.value), ""), key
            yield from _nodes(value, (*place, str(key.value)))


def _spot(mark: yaml.Mark) -> Spot:
    return Spot(mark.line + 1, mark.column + 1)


def _spot_at(text: str, at: int) -> Spot:
    line_start = text.rfind("\n", 0, at) + 1
    return Spot(text.count("\n", 0, at) + 1, at - line_start + 1)


def _index_of(text: str, node: yaml.ScalarNode, offset: int) -> int:
    """The index in the file of a scalar's character.

    A scalar may be folded, indented and quoted, but its characters other than blanks are written
    in their order; what stands between them is passed over. Of a text with escapes, in double
    quotes, the begin is told.
    """
    at, end = node.start_mark.index, node.end_mark.index
    if "\\" in text[at:end] and node.style == '"':
        return at
    if node.style in ("|", ">"):
        at = text.index("\n", at) + 1
    elif node.style:
        at += 1
    value = node.value[:offset]
    for character in filter(lambda x: not x.isspace(), value):
        is_doubled = node.style == "'" and character == "'"
        at = text.index(character, at) + (2 if is_doubled else 1)
    return _skipped(text, at, end) if offset < len(node.value) and _is_apart(value) else at


def _is_apart(before: str) -> bool:
    """Whether blanks come before a character, which may be line ends and indentation."""
    return not before or before[-1].isspace()


def _skipped(text: str, at: int, end: int) -> int:
    """The next index that has no blank."""
    while at < end and text[at].isspace():
        at += 1
    return at


# MERGED files:
# Files of assertions. Everything that is wrong in any of them is told at once.


_SUFFIXES: Final = (".yml", ".yaml")
_LIST: Final = "assertions"
_HINT: Final = f"`{_LIST}:` followed by a list of facts, such as `- reachable(ORDERS from APP1)`"

_Text = Annotated[str, StringConstraints(strip_whitespace=True, min_length=1)]


class AssertionFilesError(InputError):
    """Files that are no files of assertions.

    Attributes:
        problems: everything that is wrong, in the order of the files.
    """

    def __init__(self, problems: Sequence[Problem]) -> None:
        """Tell all problems, a line each."""
        self.problems = tuple(problems)
        head = f"{len(problems)} errors in assertions:\n" if len(problems) > 1 else ""
        super().__init__(head + "\n".join(map(str, problems)))


class _ItemWords(BaseModel):
    """An item of the list; one that is a text is a fact."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    fact: _Text
    name: _Text | None = None
    why: str = ""


def load_assertions(paths: Sequence[Path]) -> tuple[Assertion, ...]:
    """Read files of assertions.

    Args:
        paths: files, or folders of files `*.yml` and `*.yaml`.

    Returns:
        One per item, in the order of the files; files of a folder by name.

    Raises:
        AssertionFilesError: a file is missing, is no YAML, has no assertions, an unknown key, a
            text that is no fact, or two assertions of one name.
    """
    problems: list[Problem] = []
    assertions: list[Assertion] = []
    for path in _files(paths):
        try:
            text = read_small_text(path)
        except OSError as error:
            problem = f"cannot be read: {error.strerror}. Specify a YAML file or a folder of them"
            problems.append(Problem(str(path), Spot(1, 1), problem))
        else:
            assertions += _assertions(read_written(text, str(path)), problems)
    if problems:
        raise AssertionFilesError(problems)
    return tuple(assertions)


def _files(paths: Iterable[Path]) -> dict[Path, None]:
    """The files that paths name, each once; a folder without any is one that cannot be read."""
    files: dict[Path, None] = {}
    for path in paths:
        inside = path.iterdir() if path.is_dir() else ()
        named = sorted(x for x in inside if x.suffix.lower() in _SUFFIXES) or [path]
        files |= dict.fromkeys(named)
    return files


def _assertions(written: YamlFile, problems: list[Problem]) -> list[Assertion]:
    """The assertions of a file; what is wrong is added to the problems."""
    problems += written.problems
    if written.content is None:
        if not written.problems:
            problems.append(Problem(written.name, Spot(1, 1), f"the file is empty. Add {_HINT}"))
        return []
    items = _items(written, problems)
    by_index = {
        at: assertion
        for at, item in enumerate(items)
        if (assertion := _assertion(written, at, item, problems)) is not None
    }
    _refuse_doubles(written, by_index, problems)
    return list(by_index.values())


def _items(written: YamlFile, problems: list[Problem]) -> list[Any]:
    """The list of a file."""
    content = written.content
    if not isinstance(content, dict):
        problems.append(Problem(written.name, written.spot(()), f"expected {_HINT}"))
        return []
    for key in content:
        if key != _LIST:
            message = f"unknown key {key!r}: {did_you_mean(str(key), [_LIST])}"
            problems.append(Problem(written.name, written.spot((str(key), "")), message))
    items = content.get(_LIST, [])
    if isinstance(items, list) and items:
        return items
    if _LIST in content or len(content) == 0:
        problems.append(Problem(written.name, written.spot((_LIST,)), f"expected {_HINT}"))
    return []


def _assertion(
    written: YamlFile, at: int, item: object, problems: list[Problem]
) -> Assertion | None:
    """One item; None where something is wrong with it."""
    place: YamlPath = (_LIST, at)
    words = None
    try:
        words = _ItemWords.model_validate({"fact": item} if isinstance(item, str) else item)
    except ValidationError as error:
        problems += [_unusable(written, place, x) for x in error.errors()]
    if isinstance(item, dict):
        statement = _statement(written, (*place, "fact"), item.get("fact"), problems)
    else:
        statement = _statement(written, place, item, problems)
    if words is None or statement is None:
        return None
    return Assertion(
        name=words.name or statement_words(statement),
        statement=statement,
        why=words.why,
        file=written.name,
        line=written.spot(place).line,
    )


def _statement(
    written: YamlFile, place: YamlPath, text: object, problems: list[Problem]
) -> Statement | None:
    """What a fact says; None where it is no text, or cannot be read."""
    if not isinstance(text, str) or not text.strip():
        return None
    try:
        return parse(straighten_names(text))
    except FactError as error:
        spot = written.spot_within(place, error.offset)
        problems.append(Problem(written.name, spot, str(error)))
        return None


def _unusable(written: YamlFile, item: YamlPath, error: ErrorDetails) -> Problem:
    """What pydantic refuses of an item, in words."""
    place: YamlPath = (*item, *error["loc"])
    key = str(place[-1])
    if error["type"] == "extra_forbidden":
        message = f"unknown key {key!r}: {did_you_mean(key, _ItemWords.model_fields)}"
        if "(" in key:
            message = (
                "this assertion contains ': ', which YAML reads as a key. Put the assertion in "
                "double quotes"
            )
        return Problem(written.name, written.spot((*place, "")), message)
    if error["type"] == "missing":
        return Problem(written.name, written.spot(item), f"required key {key!r} is missing")
    if error["loc"]:
        message = f"{key}: expected a non-empty string"
        return Problem(written.name, written.spot(place), message)
    message = (
        "this entry is not an assertion. Write one such as `- reachable(ORDERS from APP1)`, or a "
        "mapping with the key `fact` and optionally `name` and `why`"
    )
    return Problem(written.name, written.spot(item), message)


def _refuse_doubles(
    written: YamlFile, by_index: Mapping[int, Assertion], problems: list[Problem]
) -> None:
    """Two of one name could not be told apart in what CI shows."""
    first: dict[str, Assertion] = {}
    for at, assertion in by_index.items():
        other = first.setdefault(assertion.name, assertion)
        if other is not assertion:
            message = (
                f"duplicate assertion {assertion.name!r} (first on line {other.line}). "
                "Remove it or give it a different `name`"
            )
            problems.append(Problem(written.name, written.spot((_LIST, at)), message))
