"""Write one queue manager's rows as files that `clwl ingest` reads back.

Its own objects become commands. Status and its view of the cluster become DISPLAY output.

Source: CONTRACT, "What MQ's texts become", read backwards.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Final

from clwl_spark.mq import commands
from clwl_spark.mq.read.channel_rules import rule_command
from clwl_spark.mq.read.other_attributes import INCOMPLETE
from clwl_spark.mq.read.records import BESIDE, PARTIAL, UNIFORM
from clwl_spark.mq.read.strict import rejection
from clwl_spark.snapshots.definitions import (
    ObjectDefinition,
    QmgrDefinitions,
    Tables,
    authority_command,
)
from clwl_spark.snapshots.display_rows import displayed
from clwl_spark.snapshots.spelling import Omission, left_out_of, stamp_pairs
from clwl_spark.tables import columns as c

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
