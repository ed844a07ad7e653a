"""Build the scripts that undo a change, and verify them by running them.

A back-out's `limits` are the effects of the change that it cannot undo. In this module, `changed`
holds the commands of the change, and `added` the objects that it creates.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import Risk, command_declaration
from clwl_spark.mq.passwords import MASK
from clwl_spark.mq.text.lists import other_than
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.rows import changed_rows
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Cause, Finding
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row
from clwl_spark.snapshots.change_script import ChangeScript, change_scripts
from clwl_spark.snapshots.definitions import DEFINING_TABLES
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Acceptance
from clwl_spark.tools.review.order import MidwayCheck
from clwl_spark.tools.review.result import BackOut
from clwl_spark.tools.shared.mqsc.edits import Edit, ObjectState, edits_between, object_state
from clwl_spark.tools.shared.mqsc.scripts import ScriptRun, run_statements
from clwl_spark.tools.shared.mqsc.statements import QmgrObject, ScriptStatement, statements_in


class _Attempt(NamedTuple):
    """A simulated run of the back-out.

    Attributes:
        texts: each queue manager's script.
        midway_failures: a finding for each command after which puts fail for a while.
    """

    texts: dict[str, str]
    run: ScriptRun
    midway_failures: list[Finding]


def build_back_out(
    effect: Effect,
    edits: Sequence[Edit],
    changed: Sequence[ScriptStatement],
    flows: Sequence[FlowChange],
) -> BackOut:
    """Build the MQSC that undoes a change, and verify it by running it on the change's result.

    It is verified only if MQ's rules allow each of its commands, no put fails between them, and it
    leaves nothing changed. `flows` are those that the review compared.
    """
    before = effect.before.network.snapshot
    scripts = _restoring_scripts(effect.changed.snapshot, before)
    # These calls add START, STOP and REFRESH commands to `scripts`. They yield the channels and
    # listeners for which the change's own START and STOP commands are thereby undone.
    added = {edit.key for edit in edits if edit.old is None}
    undone = {
        *_restore_channels(scripts, edits, added),
        *_restore_listeners(scripts, changed, added),
    }
    # If no object differs, nothing is restored that a restart would have to pick up.
    if edits:
        undone.update(_repeat_restarts(scripts, changed, added))
    limits = _add_limits(scripts, Network(before), changed, undone)
    # The limits of the change's commands are all failures to restore. Each script can add its own.
    failures = list(limits)
    notes = []
    for qmgr, script in scripts.items():
        if qmgr in before.qmgrs():
            failures += [f"{qmgr}: {limit}" for limit in other_than(script.limits, *limits)]
            notes += [f"{qmgr}: {note}" for note in script.notes]
        else:
            # A queue manager that the change adds has no earlier state to restore.
            notes += [f"{qmgr}: {limit}" for limit in script.limits]

    attempt = _run_in_safe_order(effect, scripts, flows)
    midway = [
        replace(each, summary=f"{each.summary}: {each.fix}") for each in attempt.midway_failures
    ]
    problems: list[str] = []
    harmless: list[str] = []
    for finding in (*attempt.run.concerns, *midway):
        (harmless if finding.verdict == Verdict.OK else problems).append(finding.summary)
    # A queue manager that the change adds has no earlier state to differ from.
    problems += [
        f"{edit.qmgr} still differs: {edit.cause.command}"
        for edit in edits_between(before, attempt.run.snapshot)
        if not edit.is_status and edit.qmgr in before.qmgrs()
    ]
    is_verified = not (problems or failures)
    return BackOut(attempt.texts, [*problems, *failures, *harmless, *notes], is_verified)


def _add_limits(
    scripts: Mapping[str, ChangeScript],
    before: Network,
    changed: Sequence[ScriptStatement],
    undone: set[QmgrObject],
) -> list[str]:
    """Return a sentence for each effect that the back-out cannot undo, and add it to its script.

    `undone` has the channels and listeners whose START and STOP commands the scripts do undo.
    """
    limits = []
    for statement in changed:
        if statement.verb in ("START", "STOP") and statement.key in undone:
            continue
        own_limits = list(_back_out_limits(statement, before, changed))
        limits += own_limits
        if statement.qmgr in scripts:
            scripts[statement.qmgr].limits.extend(own_limits)
    return limits


def _run_in_safe_order(
    effect: Effect, scripts: Mapping[str, ChangeScript], flows: Sequence[FlowChange]
) -> _Attempt:
    """Simulate the back-out, and reorder its commands if puts would fail between them."""
    start = Paths(effect.changed, effect.before.rule_set, plans={**effect.after.plans})
    # The back-out starts where the change ends, so each flow's two sides are swapped.
    backwards = [FlowChange(change.after, change.before) for change in flows]
    with_commands = {qmgr: scripts[qmgr] for qmgr in sorted(scripts) if scripts[qmgr].commands}

    attempt = _run(with_commands, start, backwards)
    unsafe = next(iter(attempt.midway_failures), None)
    # The verdict is OK if only the order of whole files matters, which moving commands cannot fix.
    if not (unsafe and unsafe.safe_order and unsafe.verdict != Verdict.OK):
        return attempt
    for qmgr, script in with_commands.items():
        script.commands = _reordered(script.commands, qmgr, attempt.texts[qmgr], unsafe.safe_order)
    return _run(with_commands, start, backwards)


def _run(
    scripts: Mapping[str, ChangeScript], start: Paths, flows: Sequence[FlowChange]
) -> _Attempt:
    """Run the scripts in their current order, and find the commands after which puts fail."""
    texts = {
        qmgr: f"* Queue manager name: {qmgr}\n{script.text()}" for qmgr, script in scripts.items()
    }
    undoing = []
    for qmgr, text in texts.items():
        undoing += statements_in(text, f"{qmgr}.mqsc")[0]
    run = run_statements(start.network, undoing)

    edits = edits_between(start.network.snapshot, run.snapshot, run.statements, is_scripted=True)
    effect = Effect(start, Network(run.snapshot, start.network.stated))
    # The last argument is the recorded traffic, which a back-out does not use. No finding is
    # accepted either: `by_name` only turns the concerns into findings.
    check = MidwayCheck(effect, run.statements, edits, flows, {})
    return _Attempt(texts, run, list(Acceptance().by_name(check.concerns())))


def _reordered(
    script: Sequence[str], qmgr: str, text: str, safe_order: Sequence[Cause]
) -> list[str]:
    """Return a script's commands in a safe order, which refers to the lines of its `text`.

    The commands that the order lists take each other's positions. All others stay where they are.
    """
    statements, _ = statements_in(text, f"{qmgr}.mqsc")
    lines = [statement.line for statement in statements]
    safe_positions = [lines.index(cause.line) for cause in safe_order if cause.qmgr == qmgr]
    source_of = dict(zip(sorted(safe_positions), safe_positions, strict=True))
    return [script[source_of.get(at, at)] for at in range(len(lines))]


def _repeat_restarts(
    scripts: dict[str, ChangeScript], changed: Sequence[ScriptStatement], added: set[QmgrObject]
) -> Iterator[QmgrObject]:
    """Add the change's restarts and REFRESH SECURITY commands to the back-out `scripts`.

    A channel or listener that the change restarted keeps the changed definitions until it is
    restarted again. Yields the key of each channel and listener that is handled in this way.
    """
    verbs_by_object: dict[QmgrObject, list[str]] = {}
    for statement in changed:
        is_refresh = statement.words == ("REFRESH", "SECURITY") and not statement.is_removed
        if is_refresh and statement.qmgr in scripts:
            scripts[statement.qmgr].commands.append(statement.quotable)
        key = statement.key
        operates = statement.verb in ("START", "STOP") and key.kind in ("channel", "listener")
        if operates and key.name and not statement.is_removed:
            verbs_by_object.setdefault(key, []).append(statement.verb)
    for key, verbs in verbs_by_object.items():
        is_restarted = "STOP" in verbs or key in added
        if verbs[-1] == "START" and is_restarted:
            script = scripts.setdefault(key.qmgr, ChangeScript()).commands
            stop = commands.command("STOP", key.kind.upper(), key.name)
            # The script stops it already if it was stopped before the change.
            if stop not in script:
                script.insert(0, stop)
                # An added object is only stopped, because MQ does not delete one that runs.
                if key not in added:
                    script.append(commands.command("START", key.kind.upper(), key.name))
            yield key


def _restore_channels(
    scripts: dict[str, ChangeScript], edits: Sequence[Edit], added: set[QmgrObject]
) -> Iterator[QmgrObject]:
    """Add to `scripts` the MQSC that undoes STOP and START CHANNEL, and yield those channels."""
    for edit in edits:
        # Only a status that a command changed is restored.
        if edit.kind != "chstatus" or not edit.statements:
            continue
        last = edit.statements[-1]
        is_switched = _is_stopped(edit.old) != _is_stopped(edit.new)
        restore = commands.stop_channel if _is_stopped(edit.old) else commands.start_channel
        undo = restore(edit.name)
        if "CHLDISP" in last.parameters:
            undo += f" CHLDISP({last.parameters['CHLDISP']})"
        script = scripts.setdefault(last.qmgr, ChangeScript()).commands
        # A channel that the change adds is deleted again, so its status needs no restoring.
        if is_switched and undo not in script and last.key not in added:
            script.append(undo)
        yield last.key


def _is_stopped(status: ObjectState | None) -> bool:
    return status is not None and status.get("STATUS") == "STOPPED"


def _restore_listeners(
    scripts: dict[str, ChangeScript], changed: Sequence[ScriptStatement], added: set[QmgrObject]
) -> Iterator[QmgrObject]:
    """Add to `scripts` the MQSC that undoes STOP and START LISTENER, and yield those listeners."""
    last_verbs = {}
    for statement in changed:
        is_named_listener = statement.key.kind == "listener" and statement.written_name
        if is_named_listener and statement.verb in ("START", "STOP") and not statement.is_removed:
            last_verbs[statement.key] = statement.verb

    for key, verb in last_verbs.items():
        script = scripts.setdefault(key.qmgr, ChangeScript()).commands
        # Only a stop needs a command here. A listener that the change adds is deleted again.
        if verb == "STOP" and key not in added:
            script.append(commands.command("START", "LISTENER", key.name))
        yield key


def _restoring_scripts(current: Snapshot, target: Snapshot) -> dict[str, ChangeScript]:
    """Return, by queue manager, the MQSC that turns one snapshot's definitions into another's."""
    # Only the queue managers with a changed definition are compared.
    qmgrs = {
        change.versions[0][c.QMGR] for change in changed_rows(target, current, DEFINING_TABLES)
    }

    def rows_of(side: Snapshot) -> dict[str, list[Row]]:
        return {
            table: side.select(table, lambda col: is_in(col(c.QMGR), qmgrs)).to_pylist()
            for table in DEFINING_TABLES
        }

    scripts = change_scripts(rows_of(current), rows_of(target))
    issued: set[tuple[str, str]] = set()
    # A command on a shared or group object acts on the whole queue-sharing group, so only the first
    # member's script keeps it.
    for qmgr in sorted(scripts.keys() & current.groups.keys()):
        own_commands = scripts[qmgr].commands
        group = current.groups[qmgr]
        own_commands[:] = [command for command in own_commands if (group, command) not in issued]
        issued |= {
            (group, command)
            for command in own_commands
            if "QSGDISP(SHARED)" in command or "QSGDISP(GROUP)" in command
        }
    return scripts


def _back_out_limits(
    statement: ScriptStatement, before: Network, changed: Sequence[ScriptStatement]
) -> Iterator[str]:
    """Yield a sentence for each effect of a command that a back-out cannot undo."""
    where = statement.cause.location
    if _overwrites_secret(statement, before, changed):
        yield f"A secret that {where} sets is not restored, because secrets are not stored."
    if "PURGE" in statement.keywords or statement.action.startswith("CLEAR"):
        yield f"The messages that {where} discards cannot be restored."
    elif not _is_restored_or_harmless(statement):
        yield f"{where} is not undone: {statement.cause.command}"


def _is_restored_or_harmless(statement: ScriptStatement) -> bool:
    """Return whether the back-out undoes a command, or the command needs no undoing.

    The restoring script covers whatever snapshots hold, including authority records and CHLAUTH
    rules. A REFRESH SECURITY is simply run again.
    """
    return (
        statement.is_stored
        or statement.action.endswith(("AUTHREC", "CHLAUTH", "SECURITY"))
        or command_declaration(*statement.words).risk == Risk.HARMLESS
    )


def _overwrites_secret(
    statement: ScriptStatement, before: Network, changed: Sequence[ScriptStatement]
) -> bool:
    """Return whether a command may replace one secret with another, which snapshots cannot show."""
    if statement.is_removed or not statement.secrets:
        return False
    old = object_state(before, statement.key) or ObjectState()
    # A snapshot stores only MASK for a secret, so the old and the new value look the same. Only the
    # earlier version of the files can show that it is kept.
    earlier = [other for other in changed if other.is_removed and other.key == statement.key]
    return any(
        old.get(secret) == MASK
        and all(
            other.parameters.get(secret) != statement.parameters.get(secret) for other in earlier
        )
        for secret in statement.secrets
    )
