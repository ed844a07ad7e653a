"""JSON and YAML parsers for users' files, with limits on nesting and alias expansion."""

import csv
import json
import re
from collections.abc import Iterator
from typing import Any, Final

import yaml
from yaml.composer import ComposerError
from yaml.constructor import ConstructorError
from yaml.reader import ReaderError

from clwl_spark.errors import InputError
from clwl_spark.mq.text import limits

_ESCAPED: Final = re.compile(rb"\\.")
_STRING: Final = re.compile(rb'"[^"\n]*"?')
_BRACKETS: Final = bytes.maketrans(b"[]{}", b"()()")
_OTHER_BYTES: Final = bytes(set(range(256)) - set(b'"[]{}\n'))


class JsonDecoder(json.JSONDecoder):
    """A decoder that reports every fault, including excessive nesting, as a JSONDecodeError."""

    def raw_decode(self, s: str, idx: int = 0) -> tuple[Any, int]:
        """Parse the JSON value at `idx` within the nesting limit; also return its end index."""
        try:
            value, end = super().raw_decode(s, idx)
        except json.JSONDecodeError:
            raise
        except RecursionError:
            raise json.JSONDecodeError(limits.TOO_DEEP, s, idx) from None
        except ValueError as error:
            raise json.JSONDecodeError("a number has too many digits", s, idx) from error
        is_large = s.count("{", idx, end) + s.count("[", idx, end) > limits.NESTING
        if is_large and is_too_deep(s[idx:end].encode(errors="replace")):
            raise json.JSONDecodeError(limits.TOO_DEEP, s, idx)
        return value, end


DECODER: Final = JsonDecoder()


def load_json(text: str | bytes) -> Any:  # noqa: ANN401  (any JSON value)
    """Parse JSON like `json.loads`, but with a limit on nesting. Bytes must be UTF-8."""
    return DECODER.decode(text if isinstance(text, str) else text.decode("utf-8-sig"))


def json_object(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def json_objects(elements: object) -> list[dict[str, Any]]:
    """Return the objects in a JSON list; empty if the value is not a list."""
    if not isinstance(elements, list):
        return []
    return [element for element in elements if isinstance(element, dict)]


def is_too_deep(data: bytes) -> bool:
    """Return whether JSON or JSON Lines is nested deeper than the limit, without parsing it.

    Call this before Arrow's JSON reader, which overflows the C stack on deep nesting. Brackets
    that are never closed count as nesting, so many truncated lines also give True.
    """
    if b"\\" in data:
        data = _ESCAPED.sub(b"", data)
    brackets = data.translate(_BRACKETS, _OTHER_BYTES).replace(b'""', b"")
    brackets = _STRING.sub(b"", brackets).replace(b"\n", b"")
    depth = 0
    while depth <= limits.NESTING and b"()" in brackets:
        brackets = brackets.replace(b"()", b"")
        depth += 1
    return depth + brackets.count(b"(") > limits.NESTING


def numbered_rows(
    reader: Any,  # noqa: ANN401  (the csv module does not name its reader's type)
    first_line: int = 1,
) -> Iterator[tuple[int, list[str] | csv.Error]]:
    """Yield the line on which each row of a `csv.reader` starts, with its cells or its error."""
    # A `for` loop could not continue after the reader has raised an error for one row.
    while True:
        line = first_line + reader.line_num
        try:
            yield line, next(reader)
        except StopIteration:
            return
        except csv.Error as error:
            yield line, error


_CHARACTERS_PER_VALUE: Final = 100
"""A long text counts as several values, because aliases multiply its cost too."""


class YamlError(InputError):
    """A document is invalid or exceeds a limit. `line` and `column` count from 1."""

    def __init__(self, problem: str, line: int = 1, column: int = 1) -> None:
        """Describe the problem. The caller adds the file name."""
        super().__init__(f"invalid YAML: {problem}")
        self.line, self.column = line, column


def load_yaml(
    text: str, *, as_text: bool = False, trusted: bool = False
) -> tuple[yaml.Node | None, Any]:
    """Parse YAML into its root node, which has the positions, and its values; None if empty.

    Args:
        as_text: keep all scalars as strings, so that `2085` and `off` are names.
        trusted: the file is part of this package. libyaml parses it faster, without the limits.

    Raises:
        YamlError: the document is invalid or exceeds a limit.
    """
    try:
        kind = getattr(yaml, "CSafeLoader", _GuardedLoader) if trusted else _GuardedLoader
        loader = kind(text)
        node = loader.get_single_node()
        if node is None:
            return None, None
        return node, (yaml.BaseLoader("") if as_text else loader).construct_document(node)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        position = (mark.line + 1, mark.column + 1) if mark else ()
        raise YamlError(f"{error.problem}{_advice_for_yaml_error(error)}", *position) from error
    except ReaderError as error:
        at = error.position
        line, column = text.count("\n", 0, at) + 1, at - text.rfind("\n", 0, at)
        problem = f"the character U+{ord(text[at]):04X} is not allowed; remove it"
        raise YamlError(problem, line, column) from error


def _advice_for_yaml_error(error: yaml.MarkedYAMLError) -> str:
    if "'\\t'" in str(error.problem):
        return "; indent with spaces, not tabs"
    if isinstance(error, ComposerError | ConstructorError):
        return ""
    return "; check the indentation, and put text that contains ': ' or ' #' in quotes"


class _GuardedLoader(yaml.SafeLoader):
    """Counts values and levels as if every alias were written out."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._values = self._depth = self._deepest = 0
        self._extents: dict[yaml.Node | None, tuple[int, int]] = {}
        """The number of values and levels under each complete node."""

    def compose_node(self, parent: yaml.Node | None, index: yaml.Node | int | None) -> yaml.Node:
        event = self.peek_event()  # type: ignore[no-untyped-call]
        mark = event.start_mark
        if isinstance(event, yaml.AliasEvent):
            node = super().compose_node(parent, index)
            if node not in self._extents:
                raise ComposerError(
                    None,
                    None,
                    "a YAML alias (*name) refers to itself, inside its own anchor; remove "
                    "the alias",
                    mark,
                )
            values, levels = self._extents[node]
            self._count_against_limits(values, self._depth + levels, mark)
            return node
        values, deepest, self._deepest = self._values, self._deepest, 0
        size = 1 + len(getattr(event, "value", "")) // _CHARACTERS_PER_VALUE
        self._count_against_limits(size, self._depth, mark)
        self._depth += 1
        node = super().compose_node(parent, index)
        self._depth -= 1
        self._extents[node] = (self._values - values, self._deepest - self._depth)
        self._deepest = max(deepest, self._deepest)
        return node

    def _count_against_limits(self, values: int, depth: int, mark: yaml.Mark) -> None:
        self._values += values
        self._deepest = max(self._deepest, depth)
        if depth > limits.NESTING:
            raise ComposerError(None, None, limits.TOO_DEEP, mark)
        if self._values > limits.YAML_VALUES:
            problem = (
                f"more than the limit of {limits.YAML_VALUES:,} values, with aliases expanded. "
                "Split the file, or use fewer aliases"
            )
            raise ComposerError(None, None, problem, mark)

    def fetch_more_tokens(self) -> None:
        try:
            super().fetch_more_tokens()
        except (ValueError, OverflowError) as error:  # An escape beyond Unicode.
            mark = self.get_mark()
            raise ComposerError(None, None, str(error), mark) from error

    def construct_object(self, node: yaml.Node, deep: bool = False) -> Any:  # noqa: ANN401, FBT001, FBT002
        try:
            return super().construct_object(node, deep)
        except (ValueError, LookupError, AttributeError) as error:  # An invalid date or number.
            raise ConstructorError(None, None, str(error), node.start_mark) from error
