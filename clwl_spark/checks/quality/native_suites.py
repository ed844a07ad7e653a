"""Great Expectations' own suite files, of versions 0.x and 1.x, converted to clwl's format."""

import re
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from typing import Any

from clwl_spark.checks.quality.positions import Document
from clwl_spark.errors import SettingsError, did_you_mean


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
