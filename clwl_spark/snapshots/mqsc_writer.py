"""Write one queue manager's rows as files that `clwl ingest` reads back.

Its own objects become commands. Status and its view of the cluster become DISPLAY output.

Source: CONTRACT, "What MQ's texts become", read backwards.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS, column_default
from clwl_spark.mq.read import values
from clwl_spark.mq.read.display import SECOND_COLUMN
from clwl_spark.mq.read.records import BESIDE, PARTIAL, UNIFORM
from clwl_spark.mq.read.security import rule_command
from clwl_spark.mq.read.strict import rejection_reason
from clwl_spark.mq.read.values import INCOMPLETE
from clwl_spark.mq.text.lists import other_than
from clwl_spark.rows import Row, only_keys, without_nulls
from clwl_spark.snapshots.definitions import (
    ObjectDefinition,
    Omission,
    QmgrDefinitions,
    Tables,
    authority_command,
    display_value,
    omission_for,
    row_label,
    timestamp_attributes,
)
from clwl_spark.snapshots.qmgr_rows import TABLES_WITH_VIEWS, defined_rows, row_key
from clwl_spark.snapshots.views import DEFAULT_OBSERVER, TOPOLOGY_DEFAULTS
from clwl_spark.tables import columns as c

Pairs = list[tuple[str, str]]
"""The keywords and values of one displayed object, in order."""


class _Record(NamedTuple):
    """One object in DISPLAY output. `table` selects the header line and the echoed command."""

    table: str
    pairs: Pairs


_MARGIN: Final = "   "
_COMMANDS: Final = {
    "cluster_channels": "DISPLAY CLUSQMGR(*) ALL\n",
    "queues": "DISPLAY QCLUSTER(*) ALL\n",
}
_CHANNEL_NAMES: Final = {"CHANNEL": c.CHANNEL, "CHLTYPE": c.CHLTYPE, "RQMNAME": c.REMOTE_QMGR}
_DISPLAY_ONLY_TABLES: Final = {
    "channel_status": _CHANNEL_NAMES,
    "message_channel_status": _CHANNEL_NAMES,
    "listeners": {"LISTENER": c.LISTENER},
    "queue_status": {"QUEUE": c.QUEUE},
    "application_status": {"APPLNAME": c.APPLNAME, "TYPE": c.STATUS_TYPE},
    "subscriptions": {"SUB": c.SUB_NAME},
}
"""Tables whose rows are all written as DISPLAY output -> the columns that start a record."""

_HEADER_LINES: Final = {
    "cluster_channels": "AMQ8441I: Display Cluster Queue Manager details.",
    "queues": "AMQ8409I: Display Queue details.",
    "topics": "AMQ8633I: Display topic details.",
    "channel_status": "AMQ8417I: Display Channel Status details.",
    "listeners": "AMQ8631I: Display listener status details.",
    "queue_status": "AMQ8450I: Display queue status details.",
    "application_status": "AMQ8932I: Display application status details.",
    "subscriptions": "AMQ8096I: IBM MQ subscription inquired.",
}


def display_output(qmgr: str, rows: Mapping[str, Sequence[Row]]) -> tuple[str, list[Omission]]:
    """Format a queue manager's rows as DISPLAY output, and also return what that cannot show."""
    visible = {
        table: _rows_to_display(table, table_rows, qmgr) for table, table_rows in rows.items()
    }
    definition = next(iter(defined_rows(rows, "queue_managers")), {})

    left_out: list[Omission] = []
    records = [_cluster_channel_record(qmgr, row) for row in visible.get("cluster_channels", [])]
    records += _qmid_records(qmgr, visible.get("queue_managers", []), definition, left_out)
    for table in ("queues", "topics"):
        records += _cluster_object_records(table, visible.get(table, []), left_out)
    records += _status_records(visible)

    displayed_tables = {record.table for record in records}
    echoes = _echoed_commands(visible.get("views", []), displayed_tables, left_out)
    parts: list[str] = []
    for record in records:
        parts.append(echoes.pop(record.table, ""))  # Only before a table's first record.
        parts.append(f"{_HEADER_LINES[record.table]}\n{_format_two_columns(record.pairs)}")
    return "".join(parts), left_out


def _cluster_object_records(
    table: str, rows: Sequence[Row], left_out: list[Omission]
) -> list[_Record]:
    records = []
    for row in rows:
        if not row[c.CLUSTER]:
            why = "DISPLAY output includes only cluster objects"
            left_out.append(omission_for(table, row, "", why))
            continue
        if row.get(c.QTYPE) == "QREMOTE" and row.get(c.RNAME) is None:
            why = "DISPLAY does not show RNAME, so ingest will use the queue's name"
            left_out.append(omission_for(table, row, c.RNAME, why))
        records.append(_Record(table, _cluster_object_record(table, row)))
    return records


def _status_records(visible: Mapping[str, Sequence[Row]]) -> Iterator[_Record]:
    for table, names in _DISPLAY_ONLY_TABLES.items():
        for row in visible.get(table, []):
            if table == "listeners" and not row.get(c.STATUS):
                continue
            pairs = [(keyword, row[column]) for keyword, column in names.items()]
            if table == "queue_status":
                pairs.append(("TYPE", "QUEUE"))
            if subject := values.SUBJECTS.get(row.get(c.STATUS_TYPE, "")):
                pairs.append((subject, row[c.SUBJECT]))
            pairs += _display_attributes(row, KEYWORDS[table])
            if table == "subscriptions":
                pairs += timestamp_attributes(row, "ALT")
            yield _Record(table.removeprefix("message_"), pairs)


def _echoed_commands(
    views: Sequence[Row], shown_tables: AbstractSet[str], left_out: list[Omission]
) -> dict[str, str]:
    """Return by table the DISPLAY command to echo in an export, to mark its output as complete.

    What cannot be marked is appended to `left_out`.
    """
    commands: dict[str, str] = {}
    for row in views:
        table = row[c.TABLE]
        if row.get(c.WHOLE) and table in _COMMANDS and table in shown_tables:
            commands[table] = _COMMANDS[table]
        else:
            why = "DISPLAY output can mark a view as complete only if it has cluster objects"
            left_out.append(omission_for("views", row, "", why))
    return commands


def _rows_to_display(table: str, rows: Sequence[Row], qmgr: str) -> list[Row]:
    """Select the snapshot rows that an export writes as DISPLAY output and not as MQSC commands."""
    is_display_only = table in _DISPLAY_ONLY_TABLES
    visible = [row for row in rows if is_display_only or row.get(c.OBSERVER) == qmgr]
    if table in TABLES_WITH_VIEWS:
        by_key = {row_key(table, row): row for row in rows}
        # Ingest would fill a null from the definition, so it is written as MQ's default (P1).
        for position, row in enumerate(visible):
            definition = by_key.get(row_key(table, row).seen_by(DEFAULT_OBSERVER), {})
            only_defined = without_nulls(definition).keys() - without_nulls(row).keys()
            visible[position] = row | only_keys(TOPOLOGY_DEFAULTS[table], only_defined)
    return sorted(visible, key=lambda row: row_label(table, row))


def _cluster_channel_record(qmgr: str, row: Row) -> _Record:
    deftype = "CLUSRCVR" if row[c.QMGR] == qmgr else "CLUSSDRA"
    pairs = [
        *_clusqmgr_header(row[c.QMGR], row[c.CHANNEL], row[c.CLUSTER], deftype),
        *_display_attributes(row, KEYWORDS["cluster_channels"]),
        *timestamp_attributes(row, "CLUS"),
    ]
    return _Record("cluster_channels", pairs)


def _qmid_records(
    qmgr: str, rows: Sequence[Row], definition: Row, left_out: list[Omission]
) -> list[_Record]:
    """Build a DISPLAY CLUSQMGR record for each QMID that a queue manager sees.

    Ingest takes the other attributes from the queue manager's own `definition`, or from MQ's
    defaults. Those that differ are appended to `left_out`.
    """
    records = []
    for row in rows:
        if not row.get(c.QMID):
            why = "DISPLAY CLUSQMGR shows the QMID"
            left_out.append(omission_for("queue_managers", row, "", why))
            continue
        read_back = definition if row[c.QMGR] == qmgr else {}
        left_out += [
            omission_for("queue_managers", row, column, "DISPLAY CLUSQMGR does not show it")
            for column in other_than(KEYWORDS["queue_managers"], c.QMID)
            if _value_or_default(row, column) != _value_or_default(read_back, column)
        ]
        # Shown as a manually defined CLUSSDR, since such a one gives no other row.
        header = _clusqmgr_header(row[c.QMGR], "TO.IT", "CLUSTER", "CLUSSDR")
        other_qmids = (row.get(c.OTHER_QMIDS) or "").split(",")
        for qmid in filter(None, [row[c.QMID], *other_qmids]):
            pairs = [*header, ("QMID", qmid), *timestamp_attributes(row, "CLUS")]
            records.append(_Record("cluster_channels", pairs))
    return records


def _value_or_default(row: Row, column: str) -> object:
    value = row.get(column)
    return column_default("queue_managers", column) if value is None else value


def _clusqmgr_header(qmgr: str, channel: str, cluster: str, deftype: str) -> Pairs:
    return [("CLUSQMGR", qmgr), ("CHANNEL", channel), ("CLUSTER", cluster), ("DEFTYPE", deftype)]


def _cluster_object_record(table: str, row: Row) -> Pairs:
    if table == "topics":
        head = [("TOPIC", row[c.TOPIC]), ("TYPE", "CLUSTER")]
    else:
        head = [("QUEUE", row[c.QUEUE])]
        if (qtype := row.get(c.QTYPE)) is not None:
            is_qmgr_alias = qtype == "QREMOTE" and row.get(c.RNAME) == ""
            head += [("TYPE", "QCLUSTER"), ("CLUSQT", "QMGR" if is_qmgr_alias else qtype)]
    host = [("CLUSQMGR", row[c.QMGR]), ("CLUSTER", row[c.CLUSTER])]
    return [
        *head,
        *host,
        *_display_attributes(row, KEYWORDS[table]),
        *timestamp_attributes(row, "CLUS"),
    ]


def _display_attributes(row: Row, keywords: Mapping[str, str]) -> Pairs:
    return [
        (keyword, display_value(column, row[column]))
        for column, keyword in keywords.items()
        if row.get(column) is not None
    ]


def _format_two_columns(pairs: Sequence[tuple[str, str]]) -> str:
    """Lay attributes out in two columns, as runmqsc does. A long one gets its own line."""
    lines: list[str] = []
    is_second_column_free = False
    for keyword, value in pairs:
        text = f"{keyword}({value or ' '})"
        is_short = len(text) < SECOND_COLUMN
        if is_short and is_second_column_free:
            lines[-1] = lines[-1].ljust(SECOND_COLUMN) + text
            is_second_column_free = False
        else:
            lines.append(text)
            is_second_column_free = is_short
    return "".join(f"{_MARGIN}{line}\n" for line in lines)


_NAME: Final = re.compile(r"[A-Za-z0-9._/%]{1,48}")
_READ_ONLY: Final = {c.QMID: "QMID", c.QSGNAME: "QSGNAME", c.UNIFORM_CLUSTER: UNIFORM}
"""Attributes that ALTER QMGR does not take; they are written as comments, as dmpmqcfg does."""
_WARNING: Final = commands.comment(
    "Warning: review this file before you run it, and remove any DISPLAY output at its end. "
    "REPLACE resets attributes that were set after the snapshot or outside its files. This is not "
    "a full backup: it has no AUTHINFO, PROCESS or SERVICE objects."
)


def qmgr_file_contents(qmgr: str, rows: Tables) -> tuple[list[str], list[Omission]]:
    """Export a queue manager's rows as MQSC file contents, and list what they cannot express.

    There is one file, unless rows contradict each other: a file can define an object only once.
    `rows` are those of which it is the `row_owner`, by table. Null columns may be absent.
    """
    if not _NAME.fullmatch(qmgr):
        why = f"'{qmgr}' is not a valid queue manager name in MQSC"
        return [], [omission_for(table, row, "", why) for table in rows for row in rows[table]]
    defined = QmgrDefinitions(qmgr, rows)
    first_definitions, *further_files = _definitions_by_file(defined.objects)

    # Subscriptions that no command defines are written as DISPLAY output.
    defined_subscriptions = defined.names_of("sub")
    other_subscriptions = [
        row for row in rows.get("subscriptions", ()) if row[c.SUB_NAME] not in defined_subscriptions
    ]
    output, left_out = display_output(qmgr, {**rows, "subscriptions": other_subscriptions})

    first_file = sorted(map(capture_comment, rows.get("captures", ())))
    first_file += first_definitions
    for cluster, is_suspended in defined.suspended.items():
        first_file.append(commands.suspend(cluster) if is_suspended else commands.resume(cluster))
    for record in defined.authorities:
        granted = (record.get(c.AUTHORITIES) or "NONE").split(",")
        first_file.append(commands.wrap_command(authority_command("SET", record, AUTHADD=granted)))
    for rule in defined.rules.values():
        first_file.append(commands.wrap_command(rule_command(rule, "REPLACE")))
    if output:
        first_file.append(output.rstrip("\n"))
    header = [f"* Queue manager name: {qmgr}", _WARNING]
    contents = ["\n".join([*header, *lines, ""]) for lines in (first_file, *further_files) if lines]
    return contents, [*defined.left_out, *left_out]


def capture_comment(capture: Row) -> str:
    """Return the comment that records whether all objects of a kind were listed; `!` = not."""
    negation = "" if capture.get(c.WHOLE) else "!"
    return f"* Captured: {negation}{capture[c.SUBJECT]}"


def _definitions_by_file(definitions: Sequence[ObjectDefinition]) -> list[list[str]]:
    """Return each file's lines. An object's second definition goes to the second file, etc."""
    files: dict[int, list[str]] = defaultdict(list, {0: []})
    times_defined: Counter[tuple[str, str]] = Counter()
    for definition in definitions:
        file_number = times_defined[definition.kind, definition.name]
        if file_number > 0:
            files[file_number].append(f"* {BESIDE}(an earlier definition of it)")
        files[file_number] += _definition_lines(definition)
        times_defined[definition.kind, definition.name] += 1
    return list(files.values())


def _definition_lines(definition: ObjectDefinition) -> Iterator[str]:
    row = definition.row
    if stamp := timestamp_attributes(row, "ALT"):
        yield "* " + " ".join(f"{keyword}({value})" for keyword, value in stamp)
    for column, keyword in _READ_ONLY.items():
        if row.get(column):
            yield f"* {keyword}({row[column]})"
    if row.get(c.QUEUES_COMPLETE) is False:
        yield f"* {PARTIAL}(its queues come from a filtered DISPLAY)"
    if not definition.is_whole:
        yield f"* {INCOMPLETE}(not all of its attributes were captured)"
    for keyword in definition.secrets:
        yield f"* {keyword}('********') is a secret, and was left out"
    verb = "ALTER" if definition.kind == "qmgr" else "DEFINE"
    flags = ["REPLACE"] if definition.can_replace else []
    text = definition.command(verb, definition.values, *flags)
    if why := rejection_reason(text):
        yield commands.comment(f"Correct this command before you run it: {why}.")
    yield commands.wrap_command(text)
