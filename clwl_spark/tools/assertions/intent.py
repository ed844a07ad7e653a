"""The standbys and limits that the user has declared, in a file of assertions or in the last job.

A validation stores each assertion as a gate, with its text as the title. That is how a later
command knows the intent without the file. The parser is loaded only if there is something to parse.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from clwl_spark.checks.standbys import Standbys
from clwl_spark.lakehouse.validate.results import GateScope
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import GATE_RESULTS
from clwl_spark.tables.gates import ASSERTION_SUITE, JUDGED_AT

if TYPE_CHECKING:
    from clwl_spark.tools.assertions.model import Assertion, LoadFact, Statement


class LoadLimit(NamedTuple):
    """A `load(...)` assertion. Its `statement` has the assumed outages and the traffic's factor."""

    text: str
    fact: LoadFact
    statement: Statement


def read_assertions(paths: Sequence[Path]) -> Sequence[Assertion]:
    """Read the assertions in files and folders, if there are any."""
    if not paths:
        return ()
    from clwl_spark.tools.assertions.files import load_assertions  # noqa: PLC0415

    return load_assertions(paths)


def declared_standbys(source: TableSource | None, given: Sequence[Assertion] = ()) -> Standbys:
    """Return the standbys of the `given` assertions, or else those that a lake has stored."""
    facts = [statement.fact for statement in _declared_statements(source, given)]
    patterns = {(fact.queue, fact.host) for fact in facts if fact.kind == "standby"}
    return Standbys(tuple(sorted(patterns)))


def declared_limits(source: TableSource | None, given: Sequence[Assertion] = ()) -> list[LoadLimit]:
    """Return the limits of the `given` assertions, or else those that a lake has stored."""
    statements = _declared_statements(source, given)
    if not statements:
        return []
    from clwl_spark.tools.assertions.model import statement_text  # noqa: PLC0415

    return [
        LoadLimit(statement_text(statement), statement.fact, statement)
        for statement in statements
        if statement.fact.kind == "load"
    ]


def _declared_statements(source: TableSource | None, given: Sequence[Assertion]) -> list[Statement]:
    if given or source is None:
        return [assertion.statement for assertion in given]
    texts = _stored_texts(source)
    if not texts:
        return []
    from clwl_spark.tools.assertions.parse import parse_statement  # noqa: PLC0415

    return [parse_statement(text) for text in texts]


def _stored_texts(source: TableSource) -> list[str]:
    """Return the assertions of the last job, and of the newest validation since that had any."""
    names = ("scope", "title", "engine", JUDGED_AT)
    rows = source.in_memory(GATE_RESULTS.name, "suite", [ASSERTION_SUITE], names=names).to_pylist()
    # A user's own suite can have the same name, but its gates run on an SQL engine or on pandas.
    rows = [row for row in rows if row["engine"] == ASSERTION_SUITE]
    if not rows:
        return []

    # A job without the file withdraws what earlier ones have declared.
    jobs = source.in_memory(
        GATE_RESULTS.name, "scope", [GateScope.OUTCOMES.value], names=[JUDGED_AT]
    )
    last_job = max(jobs[JUDGED_AT].to_pylist(), default=None)
    rows.sort(key=lambda row: row[JUDGED_AT])
    newest = {row["scope"]: row[JUDGED_AT] for row in rows}
    current = {time for time in newest.values() if last_job is None or time >= last_job}
    return list(dict.fromkeys(row["title"] for row in rows if row[JUDGED_AT] in current))
