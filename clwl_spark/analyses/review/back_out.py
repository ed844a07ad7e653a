"""Build the scripts that undo a change, and verify them by running them."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from clwl_spark.analyses.mqsc.edits import Edit, edits_between, object_state
from clwl_spark.analyses.mqsc.scripts import ScriptRun, run_statements
from clwl_spark.analyses.mqsc.statements import (
    QmgrObjectKey,
    ScriptStatement,
    statements_in,
)
from clwl_spark.analyses.review.acceptance import Acceptance
from clwl_spark.analyses.review.order import StepCheck
from clwl_spark.analyses.review.result import BackOut
from clwl_spark.mq import commands
from clwl_spark.mq.attributes import Risk, command_declaration
from clwl_spark.mq.passwords import MASK
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.changes.rows import changed_rows
from clwl_spark.paths.compare import FlowChange
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.findings import Finding
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.change_script import ChangeScript, change_scripts
from clwl_spark.snapshots.definitions import DEFINING_TABLES
from clwl_spark.snapshots.snapshot import Snapshot, is_in
from clwl_spark.tables import columns as c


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
    before, after = effect.before.network.snapshot, effect.changed.snapshot
    scripts = _restoring_scripts(after, before)
    undone = {*_restore_channels(scripts, edits), *_restore_listeners(scripts, edits, changed)}
    undone |= {*_repeat_restarts(scripts, edits, changed)}
    limits, network = [], Network(before)
    for statement in (
        x for x in changed if x.words[0] not in ("START", "STOP") or x.key not in undone
    ):
        for limit in _back_out_limits(statement, network, changed):
            limits.append(limit)
            if statement.qmgr in scripts:
                scripts[statement.qmgr].limits.append(limit)
    # A queue manager that the change adds has no earlier state to restore.
    existing = {x: y for x, y in scripts.items() if x in before.qmgrs()}
    failures = [
        *limits,
        *(f"{x}: {z}" for x, y in existing.items() for z in y.limits if z not in limits),
    ]
    notes = [
        f"{x}: {z}" for x, y in scripts.items() for z in (y.notes if x in existing else y.limits)
    ]
    texts, run, order = _run_in_safe_order(effect, scripts, flows)
    concerns = [*run.concerns, *(replace(x, summary=f"{x.summary}: {x.fix}") for x in order)]
    remaining = [x.summary for x in concerns if x.verdict != Verdict.OK]
    notes[:0] = (x.summary for x in concerns if x.verdict == Verdict.OK)
    differing = (x for x in edits_between(before, run.snapshot) if not x.is_status)
    remaining += [
        f"{x.qmgr} still differs: {x.cause.command}" for x in differing if x.qmgr in before.qmgrs()
    ]
    return BackOut(texts, [*remaining, *failures, *notes], not (remaining or failures))


def _run_in_safe_order(
    effect: Effect, scripts: Mapping[str, ChangeScript], flows: Sequence[FlowChange]
) -> tuple[dict[str, str], ScriptRun, list[Finding]]:
    """Run the back-out, after reordering each script if that helps; also return unsafe steps."""
    start = Paths(effect.changed, effect.before.rule_set, plans={**effect.after.plans})
    backwards = [FlowChange(x.after, x.before) for x in flows]
    used = {x: scripts[x] for x in sorted(scripts) if scripts[x].commands}

    def attempt() -> tuple[dict[str, str], ScriptRun, list[Finding]]:
        texts = {x: f"* Queue manager name: {x}\n{y.text()}" for x, y in used.items()}
        undoing = [y for x, text in texts.items() for y in statements_in(text, f"{x}.mqsc")[0]]
        run, changed = run_statements(start.network, undoing), start.network.snapshot
        edits = edits_between(changed, run.snapshot, run.statements, is_scripted=True)
        undo = Effect(start, Network(run.snapshot, start.network.stated))
        steps = StepCheck(undo, run.statements, edits, backwards, {})
        return texts, run, [*Acceptance().by_name(steps.concerns())]

    texts, run, unsafe = attempt()
    if not (unsafe and unsafe[0].safe_order and unsafe[0].verdict != Verdict.OK):
        return texts, run, unsafe
    for qmgr, script in used.items():
        # The commands that matter swap places, and the others stay.
        lines = [x.line for x in statements_in(texts[qmgr], f"{qmgr}.mqsc")[0]]
        safe = [lines.index(x.line) for x in unsafe[0].safe_order if x.qmgr == qmgr]
        moved = dict(zip(sorted(safe), safe, strict=True))
        script.commands = [script.commands[moved.get(x, x)] for x in range(len(lines))]
    return attempt()


def _repeat_restarts(
    scripts: dict[str, ChangeScript], edits: Sequence[Edit], changed: Sequence[ScriptStatement]
) -> Iterator[QmgrObjectKey]:
    """Restart and refresh what the change did, as it keeps the changed definitions until then.

    A new channel or listener is only stopped, because MQ does not delete one that runs.
    """
    new = {(x.qmgr, x.kind, x.name) for x in edits if x.old is None}
    verbs: dict[QmgrObjectKey, list[str]] = {}
    for x in (x for x in changed if edits and not x.is_removed):
        if x.words == ("REFRESH", "SECURITY") and x.qmgr in scripts:
            scripts[x.qmgr].commands.append(x.quotable)
        elif x.words[0] in ("START", "STOP") and x.key[1] in ("channel", "listener") and x.key[2]:
            verbs.setdefault(x.key, []).append(x.words[0])
    for key, own in verbs.items():
        if own[-1] == "START" and ("STOP" in own or key in new):
            script = scripts.setdefault(key[0], ChangeScript()).commands
            stop, start = (commands.command(x, key[1].upper(), key[2]) for x in ("STOP", "START"))
            if stop not in script:
                script[:] = [stop, *script, *([] if key in new else [start])]
            yield key


def _restore_channels(
    scripts: dict[str, ChangeScript], edits: Sequence[Edit]
) -> Iterator[QmgrObjectKey]:
    """Add to `scripts` the MQSC that undoes STOP and START CHANNEL, and yield those channels."""
    new = {(x.qmgr, x.kind, x.name) for x in edits if x.old is None}
    for edit in (x for x in edits if x.kind == "chstatus" and x.statements):
        last = edit.statements[-1]
        was, now = (x is not None and x.get("STATUS") == "STOPPED" for x in (edit.old, edit.new))
        script = scripts.setdefault(last.qmgr, ChangeScript()).commands
        undo = (commands.stop_channel if was else commands.start_channel)(edit.name)
        undo += f" CHLDISP({last.parameters['CHLDISP']})" if "CHLDISP" in last.parameters else ""
        script += [undo] if was != now and undo not in script and last.key not in new else []
        yield last.key


def _restore_listeners(
    scripts: dict[str, ChangeScript], edits: Sequence[Edit], changed: Sequence[ScriptStatement]
) -> Iterator[QmgrObjectKey]:
    """Add to `scripts` the MQSC that undoes STOP and START LISTENER, and yield those listeners."""
    new = {(x.qmgr, x.kind, x.name) for x in edits if x.old is None}
    operations = (x for x in changed if x.words[0] in ("START", "STOP") and not x.is_removed)
    last = {
        x.key: x.words[0]
        for x in operations
        if x.key[1] == "listener" and x.parsed and x.parsed.name
    }
    for key, verb in last.items():
        script = scripts.setdefault(key[0], ChangeScript()).commands
        if verb == "STOP" and key not in new:
            script.append(commands.command("START", "LISTENER", key[2]))
        yield key


def _restoring_scripts(current: Snapshot, target: Snapshot) -> dict[str, ChangeScript]:
    """Return, by queue manager, the MQSC that turns one snapshot's definitions into another's."""
    qmgrs = {x.versions[0][c.QMGR] for x in changed_rows(target, current, DEFINING_TABLES)}
    rows = (
        {
            x: side.select(x, lambda col: is_in(col(c.QMGR), qmgrs)).to_pylist()
            for x in DEFINING_TABLES
        }
        for side in (current, target)
    )
    scripts, issued = change_scripts(*rows), set[tuple[str, str]]()
    # One member issues a command for its whole queue-sharing group.
    for qmgr in sorted(scripts.keys() & current.groups.keys()):
        own, group = scripts[qmgr].commands, current.groups[qmgr]
        own[:] = [x for x in own if (group, x) not in issued]
        issued |= {(group, x) for x in own if "QSGDISP(SHARED)" in x or "QSGDISP(GROUP)" in x}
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
    elif not (
        statement.is_stored
        or statement.action.endswith(("AUTHREC", "CHLAUTH", "SECURITY"))
        or command_declaration(*statement.words).risk == Risk.HARMLESS
    ):
        yield f"{where} is not undone: {statement.cause.command}"


def _overwrites_secret(
    statement: ScriptStatement, before: Network, changed: Sequence[ScriptStatement]
) -> bool:
    """Return whether a command may replace one secret with another, which snapshots cannot show."""
    kept = statement.command.kept if statement.command and not statement.is_removed else {}
    secrets = {x[1:] for x, value in kept.items() if value == MASK}
    if not secrets or (old := object_state(before, statement.key)) is None:
        return False
    earlier = [x.parameters for x in changed if x.is_removed and x.key == statement.key]
    return any(
        old.get(x) == MASK and all(y.get(x) != statement.parameters.get(x) for y in earlier)
        for x in secrets
    )
