"""Decide which of a user's fields supplies each column of a topology table."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from difflib import get_close_matches
from typing import Final

from clwl_spark.errors import InputError, MissingColumnsError, UsageError, did_you_mean, first_names
from clwl_spark.mq.attributes import ATTRIBUTES
from clwl_spark.mq.read.keywords import EVERY_KEYWORD
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.tables import STATUS_TABLES, TABLES, VIEWS, Table
from clwl_spark.tables import columns as c

AS_OF: Final = "as_of"
"""The column that says when a row of a history was captured."""

Fields = Mapping[str, str]
"""`COLUMN` or `TABLE.COLUMN` -> the user's field; '' = leave the column empty."""

_EVERYDAY_WORDS: Final = ("SCOPE", "COUNT")
"""MQSC keywords that more likely name a column of the user's own."""
_UNUSED_BY_ROUTING: Final = (c.SNAPSHOT_ID, c.SOURCE, c.ALTERED)
_MISSPELLING: Final = 0.85
"""The similarity of clwlrang to clwlrank, or of clwlweight to clwlwght, is above this."""


def require_table_name(name: object) -> Table:
    """Return the declaration of a table that a user can supply."""
    if name not in CONTENT:
        raise InputError(
            f"{name!r} is not one of the cluster configuration tables; "
            f"{did_you_mean(str(name), CONTENT)}"
        )
    return TABLES[str(name)]


def check_fields(fields: Fields, labels_by_table: Mapping[str, Collection[str]]) -> None:
    """Raise `UsageError` if a mapping names an unknown table, column or field."""
    for target, field in fields.items():
        table_name, _, column = target.rpartition(".")
        tables = [require_table_name(table_name).name] if table_name else CONTENT
        columns = {AS_OF}.union(*(TABLES[table].names for table in tables))
        if column not in columns:
            raise UsageError(
                f"cannot map {target}, because clwl has no such column; "
                f"{did_you_mean(column, columns)}"
            )
        labels = {
            label.strip().lower()
            for table in tables
            if column == AS_OF or column in TABLES[table].names
            for label in labels_by_table.get(table, ())
        }
        if field and labels and field.strip().lower() not in labels:
            owner = f"table '{table_name}' has no" if table_name else "no table has the"
            raise UsageError(
                f"{owner} field {field!r}, which was specified for {column}; "
                f"{did_you_mean(field.lower(), labels)}"
            )


def match_columns(table: Table, labels: Sequence[str], fields: Fields) -> dict[str, str]:
    """Return the label of each column that the user's table has, in the declared order.

    Raises:
        InputError: a key column is missing, or a label looks like a misspelled column.
    """
    by_name = labels_by_name(f"table '{table.name}'", labels)
    stated = _stated_fields(table, by_name.keys(), fields)
    taken = {by_name[field] for field in stated.values() if field}
    free = [label for label in by_name.values() if label not in taken]

    matched = {}
    for column in (*table.names, AS_OF):
        if column in stated:
            label = by_name.get(stated[column])
        else:
            label = None if column == AS_OF else _find_label(table, column, free)
        if label is not None:
            matched[column] = label

    if labels:
        _require_keys(table, matched)
    missing = [column for column in table.names if column not in matched and column not in stated]
    unused = set(free) - set(matched.values())
    _reject_misspellings(table, unused, missing)
    # If the status were in an ignored column, a channel that is down would count as available.
    if table.name in STATUS_TABLES and c.STATUS in missing and unused:
        remedy = f"map one of your fields to {table.name}.{c.STATUS}: {first_names(sorted(unused))}"
        raise MissingColumnsError(table.name, {c.STATUS: "string"}, {}, remedy)
    return matched


def labels_by_name(subject: str, labels: Iterable[str]) -> dict[str, str]:
    """Index a table's labels by their lower-case names."""
    by_name = {}
    for label in labels:
        name = label.strip().lower()
        if name in by_name:
            raise InputError(f"{subject} has several columns named {name!r}; keep only one")
        # A spreadsheet's empty column has no name, and neither has the index of pandas.
        if name:
            by_name[name] = label
    return by_name


def _stated_fields(table: Table, names: Collection[str], fields: Fields) -> dict[str, str]:
    """Return the mappings that apply to a table. One that names the table comes first."""
    stated = {}
    for column in (*table.names, AS_OF):
        field = fields.get(f"{table.name}.{column}", fields.get(column))
        if field is None:
            continue
        name = field.strip().lower()
        if not name or name in names:
            stated[column] = name
    return stated


def _find_label(table: Table, column: str, labels: Sequence[str]) -> str | None:
    """Find a column by its name, or else by its MQSC keyword, such as PUT for put_enabled."""
    names = [column]
    attribute = ATTRIBUTES.get(table.name, {}).get(column)
    if attribute and attribute.keyword and attribute.keyword not in _EVERYDAY_WORDS:
        names.append(attribute.keyword)
    if column == c.TARGET:
        names.append("TARGQ")

    exact = (label for label in labels if label.strip().lower() == column)
    similar = (label for name in names for label in labels if _letters(label) == _letters(name))
    return next(exact, None) or next(similar, None)


def _letters(name: str) -> str:
    return re.sub(r"[\s_-]", "", name).lower()


def _require_keys(table: Table, matched: Collection[str]) -> None:
    filled_in = (c.SNAPSHOT_ID,) if table is VIEWS else (c.SNAPSHOT_ID, c.OBSERVER)
    missing = [key for key in table.keys if key not in matched and key not in filled_in]
    if missing:
        remedy = f"add it, or map one of your fields to {table.name}.{missing[0]}"
        raise MissingColumnsError(table.name, dict.fromkeys(missing, "string"), {}, remedy)


def _reject_misspellings(table: Table, unused: Collection[str], missing: Sequence[str]) -> None:
    """If a misspelled attribute were ignored, it would silently get MQ's default."""
    columns = {_letters(name): name for name in missing if name not in _UNUSED_BY_ROUTING}
    for label in sorted(unused):
        name = label.strip().lower()
        for match in get_close_matches(_letters(name), columns, n=1, cutoff=_MISSPELLING):
            column = columns[match]
            is_about_column = name.startswith(f"{column}_") or name.endswith(f"_{column}")
            if not (is_about_column or name.upper() in EVERY_KEYWORD):
                raise InputError(
                    f"table '{table.name}' has no column {label!r}; did you mean {column!r}? "
                    f"Rename it, or map {table.name}.{column} to it. If it is a column of your "
                    f"own, map {table.name}.{column} to a blank name"
                )
