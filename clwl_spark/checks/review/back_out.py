"""Build the scripts that undo a change, and verify them by running them on its result."""

from collections.abc import Iterator, Sequence

from clwl_spark.checks.review.edits import Edit, edits_between
from clwl_spark.checks.review.result import BackOut
from clwl_spark.checks.review.scripts import applied
from clwl_spark.checks.review.statements import Statement, statements_in
from clwl_spark.mq import commands
from clwl_spark.paths.changes.differences import changed_rows
from clwl_spark.snapshots.change_script import DEFINING_TABLES, ChangeScript, change_scripts
from clwl_spark.snapshots.snapshot import Snapshot, among
from clwl_spark.tables import columns as c


def back_out(
    before: Snapshot, after: Snapshot, edits: Sequence[Edit], changed: Sequence[Statement]
) -> BackOut:
    """Return the back-out of a change, given its edits and its commands."""
    scripts = _scripts(after, before)
    restarted = set()
    for edit in (x for x in edits if x.kind == "chstatus" and x.statements):
        last = edit.statements[-1]
        restarted.add(last.key)
        was, now = (x is not None and x.get("STATUS") == "STOPPED" for x in (edit.old, edit.new))
        own = scripts.setdefault(last.qmgr, ChangeScript()).commands
        undo = (commands.stop_channel if was else commands.start_channel)(edit.name)
        own += [undo] if was != now and undo not in own else []
    limits = []
    for statement in (x for x in changed if not (x.operates_channel and x.key in restarted)):
        for limit in _limits(statement):
            limits.append(limit)
            if statement.qmgr in scripts:
                scripts[statement.qmgr].limits.append(limit)
    limits += [f"{qmgr}: {y}" for qmgr, x in scripts.items() for y in x.limits if y not in limits]
    texts = {x: f"* Queue manager name: {x}\n{y.text()}" for x, y in scripts.items() if y.commands}
    undoing = [y for x, text in texts.items() for y in statements_in(text, f"{x}.mqsc")[0]]
    restored, rejects = applied(after, undoing)
    remaining = [f"{x.file}:{x.line} fails: {x.reason}" for x in rejects]
    differing = (x for x in edits_between(before, restored) if not x.is_status)
    remaining += [
        f"{x.qmgr} still differs: {x.cause.command}" for x in differing if x.qmgr in before.qmgrs()
    ]
    return BackOut(texts, [*remaining, *limits], not remaining)


def _scripts(current: Snapshot, wanted: Snapshot) -> dict[str, ChangeScript]:
    qmgrs = {x.versions[0][c.QMGR] for x in changed_rows(wanted, current, DEFINING_TABLES)}
    rows = (
        {
            x: side.select(x, lambda col: among(col(c.QMGR), qmgrs)).to_pylist()
            for x in DEFINING_TABLES
        }
        for side in (current, wanted)
    )
    return change_scripts(*rows)


def _limits(statement: Statement) -> Iterator[str]:
    command, where = statement.command, statement.cause.location
    if command and "***" in command.kept.values():
        yield f"A secret that {where} sets is not restored, because secrets are not stored."
    if "PURGE" in statement.keywords or statement.action.startswith("CLEAR"):
        yield f"The messages that {where} discards cannot be restored."
    elif not (statement.is_stored or statement.action.endswith(("AUTHREC", "CHLAUTH", "SECURITY"))):
        yield f"{where} is not undone: {statement.cause.command}"
