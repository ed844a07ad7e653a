"""Build the scripts that undo a change, and verify them by running them on its result."""

from collections.abc import Iterator, Sequence

from clwl_spark.checks.review.edits import Edit, edits_between, state_of
from clwl_spark.checks.review.result import BackOut
from clwl_spark.checks.review.scripts import run_statements
from clwl_spark.checks.review.statements import Key, Statement, statements_in
from clwl_spark.mq import commands
from clwl_spark.mq.attributes import Risk, command_declaration
from clwl_spark.mq.passwords import MASK
from clwl_spark.paths.changes.differences import changed_rows
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.change_script import DEFINING_TABLES, ChangeScript, change_scripts
from clwl_spark.snapshots.snapshot import Snapshot, among
from clwl_spark.tables import columns as c


def back_out(
    before: Snapshot, after: Snapshot, edits: Sequence[Edit], changed: Sequence[Statement]
) -> BackOut:
    """Return the back-out of a change, given its edits and its commands.

    It is verified only if MQ's rules allow each of its commands, and it leaves nothing changed.
    """
    scripts = _scripts(after, before)
    undone = {*_restore_channels(scripts, edits), *_restore_listeners(scripts, edits, changed)}
    limits, network = [], Network(before)
    for statement in (
        x for x in changed if x.words[0] not in ("START", "STOP") or x.key not in undone
    ):
        for limit in _limits(statement, network, changed):
            limits.append(limit)
            if statement.qmgr in scripts:
                scripts[statement.qmgr].limits.append(limit)
    # A queue manager that the change adds has no earlier state to restore.
    known = {x: y for x, y in scripts.items() if x in before.qmgrs()}
    failures = [
        *limits,
        *(f"{x}: {z}" for x, y in known.items() for z in y.limits if z not in limits),
    ]
    notes = [f"{x}: {z}" for x, y in scripts.items() for z in (y.notes if x in known else y.limits)]
    texts = {x: f"* Queue manager name: {x}\n{y.text()}" for x, y in scripts.items() if y.commands}
    undoing = [y for x, text in texts.items() for y in statements_in(text, f"{x}.mqsc")[0]]
    run = run_statements(Network(after), undoing)
    remaining = [x.summary for x in run.concerns if x.verdict != Verdict.OK]
    notes += (x.summary for x in run.concerns if x.verdict == Verdict.OK)
    differing = (x for x in edits_between(before, run.snapshot) if not x.is_status)
    remaining += [
        f"{x.qmgr} still differs: {x.cause.command}" for x in differing if x.qmgr in before.qmgrs()
    ]
    return BackOut(texts, [*remaining, *failures, *notes], not (remaining or failures))


def _restore_channels(scripts: dict[str, ChangeScript], edits: Sequence[Edit]) -> Iterator[Key]:
    """Add the commands that stop and start channels again, and yield those channels."""
    new = {(x.qmgr, x.kind, x.name) for x in edits if x.old is None}
    for edit in (x for x in edits if x.kind == "chstatus" and x.statements):
        last = edit.statements[-1]
        was, now = (x is not None and x.get("STATUS") == "STOPPED" for x in (edit.old, edit.new))
        own = scripts.setdefault(last.qmgr, ChangeScript()).commands
        undo = (commands.stop_channel if was else commands.start_channel)(edit.name)
        own += [undo] if was != now and undo not in own and last.key not in new else []
        yield last.key


def _restore_listeners(
    scripts: dict[str, ChangeScript], edits: Sequence[Edit], changed: Sequence[Statement]
) -> Iterator[Key]:
    """Do the same for listeners. MQ does not delete one that is running."""
    new = {(x.qmgr, x.kind, x.name) for x in edits if x.old is None}
    operations = (x for x in changed if x.words[0] in ("START", "STOP") and not x.is_removed)
    last = {
        x.key: x.words[0]
        for x in operations
        if x.key[1] == "listener" and x.parsed and x.parsed.name
    }
    for key, verb in last.items():
        own = scripts.setdefault(key[0], ChangeScript()).commands
        if verb == "START" and key in new:
            own.insert(0, commands.command("STOP", "LISTENER", key[2]))
        elif verb == "STOP" and key not in new:
            own.append(commands.command("START", "LISTENER", key[2]))
        yield key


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


def _limits(statement: Statement, before: Network, changed: Sequence[Statement]) -> Iterator[str]:
    where = statement.cause.location
    if _overwrites_secret(statement, before, changed):
        yield f"A secret that {where} sets is not restored, because secrets are not stored."
    if "PURGE" in statement.keywords or statement.action.startswith("CLEAR"):
        yield f"The messages that {where} discards cannot be restored."
    elif not (
        statement.is_stored
        or statement.action.endswith(("AUTHREC", "CHLAUTH", "SECURITY"))
        or command_declaration(*statement.words).risk == Risk.HARMLESS
    ):
        yield f"{where} is not undone: {statement.cause.command}"


def _overwrites_secret(statement: Statement, before: Network, changed: Sequence[Statement]) -> bool:
    """Return whether a command may replace one secret with another, which snapshots cannot show."""
    kept = statement.command.kept if statement.command and not statement.is_removed else {}
    secrets = {x[1:] for x, value in kept.items() if value == MASK}
    if not secrets or (old := state_of(before, statement.key)) is None:
        return False
    earlier = [x.parameters for x in changed if x.is_removed and x.key == statement.key]
    return any(
        old.get(x) == MASK and all(y.get(x) != statement.parameters.get(x) for y in earlier)
        for x in secrets
    )
