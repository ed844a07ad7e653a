"""Write one queue manager's rows as files that `clwl ingest` reads back."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Final

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS, default_of
from clwl_spark.mq.read import values
from clwl_spark.mq.read.display import SECOND_COLUMN
from clwl_spark.mq.read.merge import KEYS
from clwl_spark.mq.read.records import BESIDE, PARTIAL, UNIFORM
from clwl_spark.mq.read.security import rule_command
from clwl_spark.mq.read.strict import rejection
from clwl_spark.mq.read.values import INCOMPLETE
from clwl_spark.rows import Row
from clwl_spark.snapshots.definitions import (
    ObjectDefinition,
    Omission,
    QmgrDefinitions,
    Tables,
    authority_command,
    key_of,
    left_out_of,
    shown,
    stamp_pairs,
)
from clwl_spark.snapshots.views import EVERYBODY
from clwl_spark.tables import columns as c

# MERGED display_rows:
# Rows as DISPLAY shows them: what a queue manager sees of others, status, subscriptions.


Pairs = list[tuple[str, str]]

_MARGIN: Final = "   "
_COMMANDS: Final = {
    "cluster_channels": "DISPLAY CLUSQMGR(*) ALL\n",
    "queues": "DISPLAY QCLUSTER(*) ALL\n",
}
_OF_VIEWER: Final = frozenset(
    {
        "message_channel_status",
        "listeners",
        "channel_status",
        "queue_status",
        "application_status",
        "subscriptions",
    }
)
"""Tables of which all rows are what one queue manager has."""

_HEADS: Final = {
    "cluster_channels": "AMQ8441I: Display Cluster Queue Manager details.",
    "queues": "AMQ8409I: Display Queue details.",
    "topics": "AMQ8633I: Display topic details.",
    "channel_status": "AMQ8417I: Display Channel Status details.",
    "listeners": "AMQ8631I: Display listener status details.",
    "queue_status": "AMQ8450I: Display queue status details.",
    "application_status": "AMQ8932I: Display application status details.",
    "subscriptions": "AMQ8096I: IBM MQ subscription inquired.",
}


def displayed(qmgr: str, rows: Mapping[str, Sequence[Row]]) -> tuple[str, list[Omission]]:
    """The output of DISPLAY commands on one queue manager.

    Args:
        qmgr: the queue manager.
        rows: by table name, all rows that belong into its texts.

    Returns:
        The output, and each row or attribute that DISPLAY cannot show.
    """
    seen = {table: _seen(table, table_rows, qmgr) for table, table_rows in rows.items()}
    left_out: list[Omission] = []
    objects: list[tuple[str, Pairs]] = []
    own = [x for x in rows.get("queue_managers", ()) if x.get(c.OBSERVER) == EVERYBODY]
    objects += _cluster_queue_managers(qmgr, seen, own[0] if own else {}, left_out)
    for table in ("queues", "topics"):
        for row in seen.get(table, []):
            unnamed = row.get(c.QTYPE) == "QREMOTE" and row.get(c.RNAME) is None
            if unnamed and row[c.CLUSTER]:
                why = "DISPLAY does not show RNAME, so ingest will use the queue's name"
                left_out.append(left_out_of(table, row, c.RNAME, why))
            if row[c.CLUSTER]:
                objects.append((table, _cluster_object(table, row)))
            else:
                left_out.append(
                    left_out_of(table, row, "", "DISPLAY output includes only cluster objects")
                )

    for table in ("channel_status", "message_channel_status"):
        objects += [("channel_status", _status(table, row)) for row in seen.get(table, [])]
    objects += [
        ("listeners", [("LISTENER", x[c.LISTENER]), *_attributes(x, KEYWORDS["listeners"])])
        for x in seen.get("listeners", [])
        if x.get(c.STATUS)
    ]
    objects += [("queue_status", _queue_status(row)) for row in seen.get("queue_status", [])]
    objects += [("application_status", _application(x)) for x in seen.get("application_status", [])]
    objects += [("subscriptions", _subscription(row)) for row in seen.get("subscriptions", [])]
    commands = _commands(seen.get("views", []), {table for table, _ in objects}, left_out)
    lines: list[str] = []
    for table, pairs in objects:
        lines += [commands.pop(table, ""), f"{_HEADS[table]}\n{_columns(pairs)}"]
    return "".join(lines), left_out


def _commands(
    views: Sequence[Row], shown_tables: AbstractSet[str], left_out: list[Omission]
) -> dict[str, str]:
    """The commands that show a view to be whole, by table; they stand before its first object."""
    commands: dict[str, str] = {}
    for row in views:
        table = row[c.TABLE]
        if row.get(c.WHOLE) and table in _COMMANDS and table in shown_tables:
            commands[table] = _COMMANDS[table]
        else:
            why = "DISPLAY output can mark a view as complete only if it has cluster objects"
            left_out.append(left_out_of("views", row, "", why))
    return commands


def _seen(table: str, rows: Sequence[Row], qmgr: str) -> list[Row]:
    """The rows that no definition says, in the order of their keys."""
    whole = table in _OF_VIEWER
    visible = [row for row in rows if whole or row.get(c.OBSERVER) == qmgr]
    if not whole and table in KEYS:
        defined = {_object(table, x): x for x in rows if x.get(c.OBSERVER) == EVERYBODY}
        visible = [
            _with_defaults(table, row, defined.get(_object(table, row), {})) for row in visible
        ]
    return sorted(visible, key=lambda row: key_of(table, row))


def _object(table: str, row: Row) -> tuple[object, ...]:
    """What a row is about, whoever sees it."""
    return tuple(row.get(x) for x in KEYS[table] if x != c.OBSERVER)


def _with_defaults(table: str, row: Row, defined: Row) -> Row:
    """A row with MQ's defaults said, where what is left open would be read as it is defined."""
    return {
        x: default_of(table, x) if value is None and defined.get(x) is not None else value
        for x, value in row.items()
    }


def _cluster_queue_managers(
    qmgr: str, seen: Mapping[str, Sequence[Row]], own: Row, left_out: list[Omission]
) -> list[tuple[str, Pairs]]:
    """DISPLAY CLUSQMGR: the channels that a queue manager sees, and the identities it knows.

    What it does not show is read as the queue manager's own definition has it, or as MQ's default.
    """
    table = "cluster_channels"
    shown_as: list[tuple[str, Pairs]] = []
    for row in seen.get(table, []):
        deftype = "CLUSRCVR" if row[c.QMGR] == qmgr else "CLUSSDRA"
        head = _clusqmgr(row[c.QMGR], row[c.CHANNEL], row[c.CLUSTER], deftype)
        pairs = [*head, *_attributes(row, KEYWORDS["cluster_channels"]), *stamp_pairs(row, "CLUS")]
        shown_as.append((table, pairs))
    for row in seen.get("queue_managers", []):
        if not row.get(c.QMID):
            left_out.append(
                left_out_of("queue_managers", row, "", "DISPLAY CLUSQMGR shows the QMID")
            )
            continue
        read = own if row[c.QMGR] == qmgr else {}
        left_out += [
            left_out_of("queue_managers", row, name, "DISPLAY CLUSQMGR does not show it")
            for name in KEYWORDS["queue_managers"]
            if name != c.QMID and _value_or_default(row, name) != _value_or_default(read, name)
        ]
        # Shown as a manually defined CLUSSDR, since such a one gives no other row.
        head = _clusqmgr(row[c.QMGR], "TO.IT", "CLUSTER", "CLUSSDR")
        qmids = filter(None, [row[c.QMID], *(row.get(c.OTHER_QMIDS) or "").split(",")])
        shown_as += [(table, [*head, ("QMID", x), *stamp_pairs(row, "CLUS")]) for x in qmids]
    return shown_as


def _value_or_default(row: Row, column: str) -> object:
    """An attribute of a queue manager; null is MQ's default."""
    value = row.get(column)
    return default_of("queue_managers", column) if value is None else value


def _clusqmgr(qmgr: str, channel: str, cluster: str, deftype: str) -> Pairs:
    return [("CLUSQMGR", qmgr), ("CHANNEL", channel), ("CLUSTER", cluster), ("DEFTYPE", deftype)]


def _cluster_object(table: str, row: Row) -> Pairs:
    """A cluster queue or topic."""
    if table == "topics":
        head = [("TOPIC", row[c.TOPIC]), ("TYPE", "CLUSTER")]
        mapping = KEYWORDS["topics"]
    else:
        head = [("QUEUE", row[c.QUEUE]), *_cluster_type(row)]
        mapping = KEYWORDS["queues"]
    place = [("CLUSQMGR", row[c.QMGR]), ("CLUSTER", row[c.CLUSTER])]
    return [*head, *place, *_attributes(row, mapping), *stamp_pairs(row, "CLUS")]


def _cluster_type(row: Row) -> Pairs:
    """CLUSQT; a QREMOTE without RNAME is shown as a queue manager alias."""
    qtype = row.get(c.QTYPE)
    if qtype is None:
        return []
    is_alias = qtype == "QREMOTE" and row.get(c.RNAME) == ""
    return [("TYPE", "QCLUSTER"), ("CLUSQT", "QMGR" if is_alias else qtype)]


def _status(table: str, row: Row) -> Pairs:
    head = [("CHANNEL", row[c.CHANNEL]), ("CHLTYPE", row[c.CHLTYPE])]
    return [*head, ("RQMNAME", row[c.REMOTE_QMGR]), *_attributes(row, KEYWORDS[table])]


def _queue_status(row: Row) -> Pairs:
    return [("QUEUE", row[c.QUEUE]), ("TYPE", "QUEUE"), *_attributes(row, KEYWORDS["queue_status"])]


def _application(row: Row) -> Pairs:
    head = [("APPLNAME", row[c.APPLNAME]), ("TYPE", row[c.STATUS_TYPE])]
    if keyword := values.SUBJECTS.get(row[c.STATUS_TYPE]):
        head.append((keyword, row[c.SUBJECT]))
    return [*head, *_attributes(row, KEYWORDS["application_status"])]


def _subscription(row: Row) -> Pairs:
    pairs = [("SUB", row[c.SUB_NAME]), *_attributes(row, KEYWORDS["subscriptions"])]
    return [*pairs, *stamp_pairs(row, "ALT")]


def _attributes(row: Row, mapping: Mapping[str, str]) -> Pairs:
    """The attributes that are known."""
    return [
        (keyword, shown(column, row[column]))
        for column, keyword in mapping.items()
        if row.get(column) is not None
    ]


def _columns(pairs: Sequence[tuple[str, str]]) -> str:
    """Attributes in two columns, as runmqsc prints them; a long one has a line of its own."""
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


# MERGED mqsc_writer:
# Write one queue manager's rows as files that `clwl ingest` reads back.
#
# Its own objects become commands. Status and its view of the cluster become DISPLAY output.
#
# Source: CONTRACT, "What MQ's texts become", read backwards.


_NAME: Final = re.compile(r"[A-Za-z0-9._/%]{1,48}")
_READ_ONLY: Final = {c.QMID: "QMID", c.QSGNAME: "QSGNAME", c.UNIFORM_CLUSTER: UNIFORM}
"""Attributes that ALTER QMGR does not take; they are written as comments, as dmpmqcfg does."""
_WARNING: Final = commands.comment(
    "Warning: review this file before you run it, and remove any DISPLAY output at its end. "
    "REPLACE resets attributes that were set after the snapshot or outside its files. This is not "
    "a full backup: it has no AUTHINFO, PROCESS or SERVICE objects."
)


def texts_of(qmgr: str, rows: Tables) -> tuple[list[str], list[Omission]]:
    """Return the contents of a queue manager's files, and what they cannot express.

    There is one file, unless rows contradict each other: a file can define an object only once.

    Args:
        qmgr: the queue manager.
        rows: by table name, those that it is the `row_owners.owner` of; nulls may be absent.
    """
    if not _NAME.fullmatch(qmgr):
        why = f"'{qmgr}' is not a valid queue manager name in MQSC"
        return [], [left_out_of(table, x, "", why) for table, own in rows.items() for x in own]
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
        files[number] += _lines(definition)
        seen[definition.kind, definition.name] += 1
    for cluster, is_suspended in defined.suspended.items():
        files[0].append(commands.suspend(cluster) if is_suspended else commands.resume(cluster))
    for row in defined.authorities:
        granted = (row.get(c.AUTHORITIES) or "NONE").split(",")
        files[0].append(commands.wrapped(authority_command("SET", row, AUTHADD=granted)))
    files[0] += (commands.wrapped(rule_command(x, "REPLACE")) for x in defined.rules.values())
    others = [x for x in rows.get("subscriptions", ()) if ("sub", x[c.SUB_NAME]) not in seen]
    shown, left_out = displayed(qmgr, {**rows, "subscriptions": others})
    files[0] += [shown.rstrip("\n")] if shown else []
    head = [f"* Queue manager name: {qmgr}", _WARNING]
    texts = ["\n".join([*head, *lines, ""]) for lines in files.values() if lines]
    return texts, [*defined.left_out, *left_out]


def _lines(definition: ObjectDefinition) -> Iterator[str]:
    """Yield an object's command, after the comments that ingest reads with it."""
    row = definition.row
    if stamp := stamp_pairs(row, "ALT"):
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
    if why := rejection(text):
        yield commands.comment(f"Correct this command before you run it: {why}.")
    yield commands.wrapped(text)
