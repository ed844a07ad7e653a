"""Decide which of a user's fields supplies each column of a topology table.

Every field is used, or the user has asked to ignore it. Otherwise it might hold an attribute, such
as PUT, that would silently get MQ's default.
"""

import glob
import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from clwl_spark.errors import InputError, MissingColumnsError, UsageError, did_you_mean
from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.mq.text.lists import among, other_than
from clwl_spark.rows import without_empty, without_keys
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.tables import STATUS_TABLES, TABLES, VIEWS, Table
from clwl_spark.tables import columns as c

AS_OF: Final = "as_of"
"""The column that says when a row of a history was captured, or from when it is valid."""
STATED_TIME: Final = "stated_time"
"""A row's `as_of` as the user wrote it, by which an error names the row."""
VALID_TO: Final = "valid_to"
"""The column that says when a row of a history has ended."""
ENDED: Final = "ended"
"""An end column whose start column is not named. It is only checked."""
IS_DELETED: Final = "is_deleted"
"""The flag of a row that only marks a deleted object."""
CLUSNL: Final = "clusnl"
"""The namelist of an object's clusters. It is only checked."""
INHIBITED: Final = {
    "put_enabled": "put_inhibited",
    "qget": "get_inhibited",
    "pub_enabled": "pub_inhibited",
    "sub_enabled": "sub_inhibited",
}
"""A column -> the name under which it is read if its flags are true for DISABLED."""
CHANNEL_TYPES: Final = {"cluster_channels": "CLUSRCVR", "cluster_senders": "CLUSSDR"}
"""The tables for channels of one type. Their `chltype` is only checked."""

Fields = Mapping[str, str]
"""`COLUMN` or `TABLE.COLUMN` -> the user's field; '' = leave the column empty.

The field of `as_of` can be followed by its time zone, as in `valid_from:UTC`.
"""

_OTHER_KEYWORDS: Final = {
    c.QMGR: ("QMNAME", "CLUSQMGR"),
    c.QTYPE: ("CLUSQT", "TYPE"),
    c.REMOTE_QMGR: ("RQMNAME",),
    c.TARGET: ("TARGQ",),
    "sub_name": ("SUB",),
}
_CHOOSING: Final = (
    "put_enabled",
    "suspended",
    "clwlwght",
    "clwlrank",
    "clwlprty",
    "netprty",
    "clwluseq",
    "defbind",
)
_EVERYDAY_WORDS: Final = ("SCOPE", "COUNT")
"""MQSC keywords that more likely name a column of the user's own."""
_END_FIELDS: Final = re.compile(r"(dbt|dlt)?validto|endat|fivetranend")
_DELETION_FIELDS: Final = re.compile(r"(dbt|fivetran)?(is)?deleted")
"""These two match the letters of the fields that dbt, dlt, Lakeflow, Fivetran and Debezium add."""
_BOOKKEEPING_FIELDS: Final = re.compile(
    r"dbt(scdid|updatedat)|dlt(id|loadid|(parent|root)id|listidx)"
)
"""The letters of the other fields that dbt and dlt add. They never hold an attribute."""
_SQLMESH_UPDATE: Final = "updatedat"
"""The field from which SQLMesh derives the start and end of each version."""
_NEGATION: Final = re.compile(r"inhibit|disabl|blocked|(?<![a-z])not?(?![a-z])")


class Match(NamedTuple):
    """How a table's fields fit its columns.

    Attributes:
        labels: the field of each column that the table has, in the declared order.
        missing: the required columns without a field.
        unused: the other fields, except those that the user has asked to ignore.
        unclear_flags: the columns that were found only by a keyword such as PUT. There, 1 can be
            a flag for ENABLED, or MQ's constant MQQA_PUT_INHIBITED.
        zone: the time zone that is stated with its time column.
    """

    labels: dict[str, str]
    missing: list[str]
    unused: list[str]
    unclear_flags: list[str]
    zone: ZoneInfo | None


class UnmatchedColumnsError(MissingColumnsError):
    """Topology tables lack required columns, or have unused ones.

    Attributes:
        matches: by table. The inherited attributes describe the first.
    """

    def __init__(self, matches: Mapping[str, Match]) -> None:
        table, first = next(iter(matches.items()))
        super().__init__(table, dict.fromkeys(first.missing, "string"), {})
        self.matches = matches

    def __str__(self) -> str:
        # The command line joins these lines, so they also read as sentences.
        lines = []
        patterns = []
        for table, match in self.matches.items():
            lines += [f"table '{table}' has no column {name!r}." for name in match.missing]
            lines += [f"table '{table}' has the unused column {name!r}." for name in match.unused]
            patterns += [f"{table}.{glob.escape(label.strip())}" for label in match.unused]
        lines.append(
            "Nothing was written. If a field holds one of clwl's columns or the end of a row's "
            f"validity ({VALID_TO}), map it: --topology-map TABLE.COLUMN=FIELD, or in Python "
            '{"TABLE.COLUMN": "FIELD"} as topology_fields or fields.'
        )
        lines += [
            f"Unless you map them, table '{table}' gets MQ's defaults for {', '.join(defaults)}."
            for table, match in self.matches.items()
            if match.unused and (defaults := _defaulted(table, match))
        ]
        # While a required column is missing, one of the unused fields most likely holds it.
        if patterns and not any(match.missing for match in self.matches.values()):
            lines += [
                "Ignore those that have no effect on routing (wildcards are allowed):",
                " ".join(f"--ignore-columns {shlex.quote(pattern)}" for pattern in patterns),
                "or in Python:",
                f"ignore_columns={patterns!r}",
            ]
        return "\n".join(lines)


def _defaulted(table: str, match: Match) -> list[str]:
    """Return the attributes that decide MQ's choice, and that no field of a table supplies."""
    supplied = {*match.labels, *(name for name in INHIBITED if INHIBITED[name] in match.labels)}
    return other_than(among(_CHOOSING, TABLES[table].names), *supplied)


def require_table_name(name: object) -> Table:
    if name not in CONTENT:
        raise InputError(
            f"{name!r} is not one of the cluster configuration tables; "
            f"{did_you_mean(str(name), CONTENT)}"
        )
    return TABLES[str(name)]


def readable_columns(table: Table) -> list[str]:
    """Return the names under which a table's fields can be read."""
    inhibited = [INHIBITED[column] for column in among(table.names, INHIBITED)]
    namelist = [CLUSNL] * (c.CLUSTER in table.keys)
    channel_type = [c.CHLTYPE] * (table.name in CHANNEL_TYPES)
    return [*table.names, *inhibited, *namelist, *channel_type, AS_OF, VALID_TO, IS_DELETED]


def check_fields(fields: Fields, labels_by_table: Mapping[str, Collection[str]]) -> None:
    """Raise `UsageError` if a mapping names an unknown table, column or field."""
    for target, field in fields.items():
        table_name, _, column = target.rpartition(".")
        tables = [require_table_name(table_name).name] if table_name else CONTENT
        columns_by_table = {table: readable_columns(TABLES[table]) for table in tables}
        columns = set().union(*columns_by_table.values())
        if column not in columns:
            raise UsageError(
                f"cannot map {target}, because clwl has no such column; "
                f"{did_you_mean(column, columns)}"
            )
        labels = {
            label.strip().lower()
            for table in tables
            if column in columns_by_table[table]
            for label in labels_by_table.get(table, ())
        }
        name, _ = split_zone(column, field)
        if name and labels and name not in labels:
            if column == AS_OF and name.rpartition(":")[0] in labels:
                raise UsageError(
                    f"unknown time zone in {field!r}: use UTC or a zone name such as Europe/Paris"
                )
            owner = f"table '{table_name}' has no" if table_name else "no table has the"
            raise UsageError(
                f"{owner} field {field!r}, which was specified for {column}; "
                f"{did_you_mean(name, labels)}"
            )


def split_zone(target: str, field: str) -> tuple[str, ZoneInfo | None]:
    """Return a mapped field's name in lower case, and the time zone that follows it, if any."""
    name, colon, zone = field.strip().rpartition(":")
    if colon and target.rpartition(".")[2] == AS_OF:
        # Otherwise the colon is a part of the name.
        with suppress(ZoneInfoNotFoundError, ValueError, OSError):
            return name.strip().lower(), ZoneInfo(zone.strip())
    return field.strip().lower(), None


def ignored_columns(table: Table, fields: Fields, ignore: Collection[str]) -> set[str]:
    """Return the columns that the user has emptied, or has named in `ignore` without a wildcard.

    They may lose their values. A wildcard is meant for the user's own fields, so it does not count.
    """
    named = {_letters(name.strip().lower().removeprefix(f"{table.name}.")) for name in ignore}
    ignored = set()
    for column in table.names:
        targets = [column, INHIBITED.get(column, column)]
        mapped = [_field_of(table, target, fields) for target in targets]
        names = filter(None, (*targets, *mapped, *_usual_names(table, column)))
        if "" in mapped or not named.isdisjoint(map(_letters, names)):
            ignored.add(column)
    return ignored


def match_columns(
    table: Table, labels: Sequence[str], fields: Fields, ignore: Collection[str]
) -> Match:
    """Find a table's columns among the user's fields. `ignore` has `[TABLE.]PATTERN` values."""
    by_name = labels_by_name(f"table '{table.name}'", labels)
    stated = _stated_fields(table, by_name.keys(), fields)
    free = without_keys(by_name, stated.values())

    found = {column: _find_label(table, column, free) for column in readable_columns(table)}
    # dbt, SQLMesh and dlt name the end like the start. No wildcard may hide it.
    end_name = re.sub(r"(valid.?)from$", r"\1to", stated.get(AS_OF, ""))
    found |= {AS_OF: None, VALID_TO: free.get(end_name)}
    # If one of these were ignored, a deleted object would still take messages.
    found[IS_DELETED] = _first_like(_DELETION_FIELDS, free.values())
    if not found[VALID_TO]:
        found[VALID_TO if VALID_TO in stated else ENDED] = _first_like(_END_FIELDS, free.values())
    # A field with the name of a column that the user has emptied is ignored on request.
    emptied = [found[column] for column, name in stated.items() if not name]
    found |= {column: by_name.get(name) for column, name in stated.items()}
    matched = _by_polarity(without_empty(found))

    missing = other_than(_required(table, matched), *matched, *stated) if labels else []
    unused = [
        label
        for label in other_than(by_name.values(), *matched.values(), *emptied)
        if not (_is_ignored(table, label, ignore) or _is_bookkeeping(label, matched))
    ]
    unclear_flags = [
        column
        for column, label in matched.items()
        if column in INHIBITED and column not in stated and "enabled" not in label.lower()
    ]
    _, zone = split_zone(AS_OF, _field_of(table, AS_OF, fields) or "")
    return Match(matched, missing, unused, unclear_flags, zone)


def labels_by_name(subject: str, labels: Iterable[str]) -> dict[str, str]:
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
    for column in readable_columns(table):
        field = _field_of(table, column, fields)
        if field is None:
            continue
        name, _ = split_zone(column, field)
        if name in ("", *names):
            stated[column] = name
    return stated


def _field_of(table: Table, column: str, fields: Fields) -> str | None:
    return fields.get(f"{table.name}.{column}", fields.get(column))


def _usual_names(table: Table, column: str) -> tuple[str, ...]:
    keyword = KEYWORDS.get(table.name, {}).get(column, column)
    return (column, keyword, *_OTHER_KEYWORDS.get(column, ()))


def _find_label(table: Table, column: str, by_name: Mapping[str, str]) -> str | None:
    """Find a column by its name, or else by its MQSC keyword, such as PUT for put_enabled."""
    spellings = map(_letters, other_than(_usual_names(table, column), *_EVERYDAY_WORDS))
    similar = (label for name in spellings for label in by_name.values() if _letters(label) == name)
    return by_name.get(column) or next(similar, None)


def _first_like(letters: re.Pattern[str], labels: Iterable[str]) -> str | None:
    return next((label for label in labels if letters.fullmatch(_letters(label))), None)


def _letters(name: str) -> str:
    return re.sub(r"[\s_-]", "", name).lower()


def _by_polarity(labels: Mapping[str, str]) -> dict[str, str]:
    """Read a field such as `inhibit_put` as put_inhibited, even if it is mapped to put_enabled.

    If a table has an attribute in both forms, the later one is read, and the other is unused.
    """
    by_column = {}
    for column, label in labels.items():
        is_negative = len(_NEGATION.findall(label.lower())) % 2
        by_column[INHIBITED.get(column, column) if is_negative else column] = label
    return {
        name: label for name, label in by_column.items() if INHIBITED.get(name) not in by_column
    }


def _required(table: Table, matched: Collection[str]) -> list[str]:
    filled_in = (c.SNAPSHOT_ID,) if table is VIEWS else (c.SNAPSHOT_ID, c.OBSERVER)
    keys = other_than(table.keys, *filled_in)
    # Without a status, a channel that is down would count as available.
    status = [c.STATUS] * (table.name in STATUS_TABLES)
    return [*keys, *status, *[AS_OF] * (VALID_TO in matched)]


def _is_bookkeeping(label: str, matched: Collection[str]) -> bool:
    letters = _letters(label)
    is_of_versions = letters == _SQLMESH_UPDATE and VALID_TO in matched
    return is_of_versions or bool(_BOOKKEEPING_FIELDS.fullmatch(letters))


def _is_ignored(table: Table, label: str, ignore: Iterable[str]) -> bool:
    patterns = (pattern.strip().lower().removeprefix(f"{table.name}.") for pattern in ignore)
    return any(fnmatchcase(label.strip().lower(), pattern) for pattern in patterns)
