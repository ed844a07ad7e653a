"""Write one queue manager's rows as files that `clwl ingest` reads back.

Its own objects become commands. Status and its view of the cluster become DISPLAY output.

Source: CONTRACT, "What MQ's texts become", read backwards.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Final

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS, column_default
from clwl_spark.mq.read import values
from clwl_spark.mq.read.display import SECOND_COLUMN
from clwl_spark.mq.read.merge import KEYS
from clwl_spark.mq.read.records import BESIDE, PARTIAL, UNIFORM
from clwl_spark.mq.read.security import rule_command
from clwl_spark.mq.read.strict import rejection_reason
from clwl_spark.mq.read.values import INCOMPLETE
from clwl_spark.rows import Row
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
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import columns as c

Pairs = list[tuple[str, str]]

_MARGIN: Final = "   "
_COMMANDS: Final = {
    "cluster_channels": "DISPLAY CLUSQMGR(*) ALL\n",
    "queues": "DISPLAY QCLUSTER(*) ALL\n",
}
_DISPLAY_ONLY_TABLES: Final = frozenset(
    {
        "message_channel_status",
        "listeners",
        "channel_status",
        "queue_status",
        "application_status",
        "subscriptions",
    }
)
"""Tables whose rows are all written as DISPLAY output."""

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
    left_out: list[Omission] = []
    objects: list[tuple[str, Pairs]] = []
    defined = [x for x in rows.get("queue_managers", ()) if x.get(c.OBSERVER) == DEFAULT_OBSERVER]
    objects += _clusqmgr_records(qmgr, visible, defined[0] if defined else {}, left_out)
    for table in ("queues", "topics"):
        for row in visible.get(table, []):
            unnamed = row.get(c.QTYPE) == "QREMOTE" and row.get(c.RNAME) is None
            if unnamed and row[c.CLUSTER]:
                why = "DISPLAY does not show RNAME, so ingest will use the queue's name"
                left_out.append(omission_for(table, row, c.RNAME, why))
            if row[c.CLUSTER]:
                objects.append((table, _cluster_object_record(table, row)))
            else:
                left_out.append(
                    omission_for(table, row, "", "DISPLAY output includes only cluster objects")
                )

    for table in ("channel_status", "message_channel_status"):
        objects += [
            ("channel_status", _chstatus_record(table, row)) for row in visible.get(table, [])
        ]
    objects += [
        ("listeners", [("LISTENER", x[c.LISTENER]), *_display_attributes(x, KEYWORDS["listeners"])])
        for x in visible.get("listeners", [])
        if x.get(c.STATUS)
    ]
    objects += [("queue_status", _qstatus_record(row)) for row in visible.get("queue_status", [])]
    objects += [
        ("application_status", _apstatus_record(x)) for x in visible.get("application_status", [])
    ]
    objects += [
        ("subscriptions", _subscription_record(row)) for row in visible.get("subscriptions", [])
    ]
    commands = _echoed_commands(visible.get("views", []), {table for table, _ in objects}, left_out)
    lines: list[str] = []
    for table, pairs in objects:
        lines += [commands.pop(table, ""), f"{_HEADER_LINES[table]}\n{_format_two_columns(pairs)}"]
    return "".join(lines), left_out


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
    if not is_display_only and table in KEYS:
        defined = {_object_key(table, x): x for x in rows if x.get(c.OBSERVER) == DEFAULT_OBSERVER}
        visible = [
            _with_defaults(table, row, defined.get(_object_key(table, row), {})) for row in visible
        ]
    return sorted(visible, key=lambda row: row_label(table, row))


def _object_key(table: str, row: Row) -> tuple[object, ...]:
    """Return a row's key without the queue manager that displayed it."""
    return tuple(row.get(x) for x in KEYS[table] if x != c.OBSERVER)


def _with_defaults(table: str, row: Row, defined: Row) -> Row:
    """Replace a displayed row's nulls with MQ's defaults where ingest would use the definition."""
    return {
        x: column_default(table, x) if value is None and defined.get(x) is not None else value
        for x, value in row.items()
    }


def _clusqmgr_records(
    qmgr: str, visible: Mapping[str, Sequence[Row]], definition: Row, left_out: list[Omission]
) -> list[tuple[str, Pairs]]:
    """Build the DISPLAY CLUSQMGR records for the channels and QMIDs that a queue manager sees.

    Ingest takes what they omit from the queue manager's own definition, or from MQ's defaults.
    """
    table = "cluster_channels"
    records: list[tuple[str, Pairs]] = []
    for row in visible.get(table, []):
        deftype = "CLUSRCVR" if row[c.QMGR] == qmgr else "CLUSSDRA"
        head = _clusqmgr_header(row[c.QMGR], row[c.CHANNEL], row[c.CLUSTER], deftype)
        pairs = [
            *head,
            *_display_attributes(row, KEYWORDS["cluster_channels"]),
            *timestamp_attributes(row, "CLUS"),
        ]
        records.append((table, pairs))
    for row in visible.get("queue_managers", []):
        if not row.get(c.QMID):
            left_out.append(
                omission_for("queue_managers", row, "", "DISPLAY CLUSQMGR shows the QMID")
            )
            continue
        read = definition if row[c.QMGR] == qmgr else {}
        left_out += [
            omission_for("queue_managers", row, name, "DISPLAY CLUSQMGR does not show it")
            for name in KEYWORDS["queue_managers"]
            if name != c.QMID and _value_or_default(row, name) != _value_or_default(read, name)
        ]
        # Shown as a manually defined CLUSSDR, since such a one gives no other row.
        head = _clusqmgr_header(row[c.QMGR], "TO.IT", "CLUSTER", "CLUSSDR")
        qmids = filter(None, [row[c.QMID], *(row.get(c.OTHER_QMIDS) or "").split(",")])
        records += [
            (table, [*head, ("QMID", x), *timestamp_attributes(row, "CLUS")]) for x in qmids
        ]
    return records


def _value_or_default(row: Row, column: str) -> object:
    """Return a queue manager's attribute, or MQ's default if it is null."""
    value = row.get(column)
    return column_default("queue_managers", column) if value is None else value


def _clusqmgr_header(qmgr: str, channel: str, cluster: str, deftype: str) -> Pairs:
    """Return the (keyword, value) pairs that begin a DISPLAY CLUSQMGR record."""
    return [("CLUSQMGR", qmgr), ("CHANNEL", channel), ("CLUSTER", cluster), ("DEFTYPE", deftype)]


def _cluster_object_record(table: str, row: Row) -> Pairs:
    """Build the DISPLAY QCLUSTER or TCLUSTER attributes of a cluster queue or topic."""
    if table == "topics":
        head = [("TOPIC", row[c.TOPIC]), ("TYPE", "CLUSTER")]
        mapping = KEYWORDS["topics"]
    else:
        head = [("QUEUE", row[c.QUEUE]), *_cluster_type(row)]
        mapping = KEYWORDS["queues"]
    host = [("CLUSQMGR", row[c.QMGR]), ("CLUSTER", row[c.CLUSTER])]
    return [*head, *host, *_display_attributes(row, mapping), *timestamp_attributes(row, "CLUS")]


def _cluster_type(row: Row) -> Pairs:
    """Return a queue's TYPE and CLUSQT. A QREMOTE with a blank RNAME is a queue manager alias."""
    qtype = row.get(c.QTYPE)
    if qtype is None:
        return []
    is_alias = qtype == "QREMOTE" and row.get(c.RNAME) == ""
    return [("TYPE", "QCLUSTER"), ("CLUSQT", "QMGR" if is_alias else qtype)]


def _chstatus_record(table: str, row: Row) -> Pairs:
    """Convert a channel status row to the (keyword, value) pairs of DISPLAY CHSTATUS."""
    head = [("CHANNEL", row[c.CHANNEL]), ("CHLTYPE", row[c.CHLTYPE])]
    return [*head, ("RQMNAME", row[c.REMOTE_QMGR]), *_display_attributes(row, KEYWORDS[table])]


def _qstatus_record(row: Row) -> Pairs:
    """Convert a queue status row to the (keyword, value) pairs of DISPLAY QSTATUS."""
    return [
        ("QUEUE", row[c.QUEUE]),
        ("TYPE", "QUEUE"),
        *_display_attributes(row, KEYWORDS["queue_status"]),
    ]


def _apstatus_record(row: Row) -> Pairs:
    """Convert an application status row to the (keyword, value) pairs of DISPLAY APSTATUS."""
    head = [("APPLNAME", row[c.APPLNAME]), ("TYPE", row[c.STATUS_TYPE])]
    if keyword := values.SUBJECTS.get(row[c.STATUS_TYPE]):
        head.append((keyword, row[c.SUBJECT]))
    return [*head, *_display_attributes(row, KEYWORDS["application_status"])]


def _subscription_record(row: Row) -> Pairs:
    """Convert a subscription's row to the (keyword, value) pairs of DISPLAY SUB."""
    pairs = [("SUB", row[c.SUB_NAME]), *_display_attributes(row, KEYWORDS["subscriptions"])]
    return [*pairs, *timestamp_attributes(row, "ALT")]


def _display_attributes(row: Row, mapping: Mapping[str, str]) -> Pairs:
    """Return a row's non-null attributes as (keyword, value), given the keyword of each column."""
    return [
        (keyword, display_value(column, row[column]))
        for column, keyword in mapping.items()
        if row.get(column) is not None
    ]


def _format_two_columns(pairs: Sequence[tuple[str, str]]) -> str:
    """Lay attributes out in two columns, as runmqsc does. A long one gets its own line."""
    lines: list[str] = []
    waiting = ""
    for keyword, value in pairs:
        text = f"{keyword}({value or ' '})"
        if waiting and len(text) < SECOND_COLUMN:
            lines.append(f"{_MARGIN}{waiting:<{SECOND_COLUMN}}{text}")
            waiting = ""
            continue
        if waiting:
            lines.append(f"{_MARGIN}{waiting}")
        waiting = text
        if len(text) >= SECOND_COLUMN:
            lines.append(f"{_MARGIN}{text}")
            waiting = ""
    return "".join(f"{line}\n" for line in [*lines, *([f"{_MARGIN}{waiting}"] if waiting else [])])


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
        return [], [
            omission_for(table, x, "", why)
            for table, table_rows in rows.items()
            for x in table_rows
        ]
    defined = QmgrDefinitions(qmgr, rows)
    files: dict[int, list[str]] = defaultdict(list)
    files[0] = sorted(
        f"* Captured: {'' if x.get(c.WHOLE) else '!'}{x[c.SUBJECT]}"
        for x in rows.get("captures", ())
    )
    seen: Counter[tuple[str, str]] = Counter()
    for definition in defined.objects:
        if number := seen[definition.kind, definition.name]:
            files[number].append(f"* {BESIDE}(an earlier definition of it)")
        files[number] += _definition_lines(definition)
        seen[definition.kind, definition.name] += 1
    for cluster, is_suspended in defined.suspended.items():
        files[0].append(commands.suspend(cluster) if is_suspended else commands.resume(cluster))
    for row in defined.authorities:
        granted = (row.get(c.AUTHORITIES) or "NONE").split(",")
        files[0].append(commands.wrap_command(authority_command("SET", row, AUTHADD=granted)))
    files[0] += (commands.wrap_command(rule_command(x, "REPLACE")) for x in defined.rules.values())
    others = [x for x in rows.get("subscriptions", ()) if ("sub", x[c.SUB_NAME]) not in seen]
    output, left_out = display_output(qmgr, {**rows, "subscriptions": others})
    files[0] += [output.rstrip("\n")] if output else []
    head = [f"* Queue manager name: {qmgr}", _WARNING]
    texts = ["\n".join([*head, *lines, ""]) for lines in files.values() if lines]
    return texts, [*defined.left_out, *left_out]


def _definition_lines(definition: ObjectDefinition) -> Iterator[str]:
    """Yield an object's DEFINE or ALTER command, after comments with metadata for ingest."""
    row = definition.row
    if stamp := timestamp_attributes(row, "ALT"):
        yield "* " + " ".join(f"{keyword}({value})" for keyword, value in stamp)
    yield from (f"* {keyword}({row[x]})" for x, keyword in _READ_ONLY.items() if row.get(x))
    if row.get(c.QUEUES_COMPLETE) is False:
        yield f"* {PARTIAL}(its queues come from a filtered DISPLAY)"
    if not definition.is_whole:
        yield f"* {INCOMPLETE}(not all of its attributes were captured)"
    yield from (f"* {x}('********') is a secret, and was left out" for x in definition.secrets)
    verb = "ALTER" if definition.kind == "qmgr" else "DEFINE"
    flags = ["REPLACE"] if definition.can_replace else []
    text = definition.command(verb, definition.values, *flags)
    if why := rejection_reason(text):
        yield commands.comment(f"Correct this command before you run it: {why}.")
    yield commands.wrap_command(text)
