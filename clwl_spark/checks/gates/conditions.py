"""Find the comparisons of columns with literal names in a gate's SQL or row condition."""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from clwl_spark.checks.gates.suites import Expectation, SqlRule

_TEXT: Final = r"""(?:'(?:[^']|'')*'|"[^"]*")"""
_COMPARISON: Final = re.compile(
    rf"\b(?P<column>\w+)\s*(?P<operator><=>|==?|<>|!=|\b(?:NOT\s+)?(?:IN|LIKE)\b)\s*"
    rf"(?P<values>{_TEXT}(?!\s*\|\|)|[(\[]\s*{_TEXT}(?:\s*,\s*{_TEXT})*\s*[)\]])"
    rf"|(?P<value>{_TEXT})(?:\s*==?\s*(?:\w+\.)?(?P<right>\w+))?",
    re.IGNORECASE,
)


class Comparison(NamedTuple):
    """A column, and the names or the LIKE pattern that it is compared with."""

    column: str
    values: tuple[str, ...]
    is_negated: bool = False
    is_pattern: bool = False


def comparisons(gate: Expectation | SqlRule) -> Iterator[Comparison]:
    """Yield a gate's comparisons, including the values that an expectation forbids."""
    yield from filter(None, map(_comparison, _COMPARISON.finditer(condition_text(gate))))
    if isinstance(gate, Expectation) and gate.words.expect.endswith("_to_not_be_in_set"):
        arguments = gate.words.arguments
        yield Comparison(arguments["column"], tuple(map(str, arguments.get("value_set") or ())))


def required_values(gate: Expectation | SqlRule) -> dict[str, tuple[str, ...]]:
    """Return the values that a row must have for a gate to look at it, by column.

    Only a plain conjunction on one table is understood. For anything else, the dict is empty.
    """
    text = condition_text(gate)
    if isinstance(gate, SqlRule):
        where = re.search(
            r"(?is)\bFROM\s+\w+(?:\s+(?:AS\s+)?\w+)?\s+WHERE\b(.*?)(?:\b(?:GROUP|HAVING|ORDER)\s|$)",
            text,
        )
        text = where[1] if where and len(re.findall(r"(?i)\bFROM\b", text)) == 1 else ""
    if re.search(r"(?i)\b(?:OR|CASE)\b|\||\([^)]*(?:\(|\bAND\b|&)", re.sub(_TEXT, "", text)):
        return {}
    terms = (re.sub(r"^\w+\.", "", x.strip()) for x in re.split(r"(?i)\sAND\s|&", text))
    found = (_comparison(x) for x in map(_COMPARISON.fullmatch, terms) if x)
    return {x.column: x.values for x in found if x and not (x.is_negated or x.is_pattern)}


def condition_text(gate: Expectation | SqlRule) -> str:
    """Return a rule's SQL or an expectation's row condition, with bare columns and no comments."""
    if isinstance(gate, SqlRule):
        text = gate.words.sql
    else:
        text = _as_text(gate.words.arguments.get("row_condition"))
    return re.sub(
        rf"""(?s)\bcol\(["'](\w+)["']\)|({_TEXT})|--[^\n]*|/\*.*?\*/|`""",
        lambda x: x[1] or x[2] or " ",
        text,
    )


def _as_text(condition: object) -> str:
    """Convert a row condition to text. Great Expectations saves newer ones as nested objects."""
    if not isinstance(condition, Mapping):
        return str(condition or "")
    if parts := condition.get("conditions"):
        return f" {condition.get('type')} ".join(map(_as_text, parts))
    if isinstance(column := condition.get("column"), Mapping):
        operator = str(condition.get("operator")).replace("_", " ")
        return f"{column.get('name')} {operator} {condition.get('parameter')!r}"
    return str(condition.get("pass_through_filter", ""))


def _comparison(match: re.Match[str]) -> Comparison | None:
    """Convert a match of `_COMPARISON`; None if it is only a string."""
    if not (column := match["column"] or match["right"]):
        return None
    operator = (match["operator"] or "=").upper()
    values = (x[1:-1] for x in re.findall(_TEXT, match["values"] or match["value"]))
    is_negated = operator.startswith(("NOT", "<>", "!="))
    return Comparison(column.lower(), tuple(values), is_negated, operator.endswith("LIKE"))
