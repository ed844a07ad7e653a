"""Turn a what-if's changes into MQSC for each queue manager, and run it as a review does.

A change is one parsed --change option. Its `on` names the queue manager, and is blank if it has no
ON clause, or EVERYWHERE for `ON *`. An outline lists a snapshot's object names and their owners.
`Sides` has the snapshot before and after the changes.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from clwl_spark.errors import IngestError, InputError
from clwl_spark.mq import commands
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.read.mqsc import Command
from clwl_spark.mq.read.texts import parse_file
from clwl_spark.mq.vocabulary import QueueType
from clwl_spark.routing.paths.caches import adopted_records
from clwl_spark.routing.paths.changes.apply import (
    NO_EFFECT,
    Sides,
    apply_displays,
    outline_of,
    sides_differ,
)
from clwl_spark.routing.paths.changes.operations import (
    NothingHitError,
    Operation,
    SnapshotOutline,
    build_change_texts,
    channel_command,
    require_qmgr,
    suggest_names,
)
from clwl_spark.routing.paths.changes.parser import (
    EVERYWHERE,
    Change,
    ChannelCommand,
    ConsumerChange,
    DefinitionChange,
    OtherCommand,
)
from clwl_spark.routing.paths.network import Network, one_of
from clwl_spark.routing.paths.references import exists
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import Row
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.tables import QUEUE_STATUS, QUEUES
from clwl_spark.tables import columns as c
from clwl_spark.tools.shared.mqsc.edits import object_state
from clwl_spark.tools.shared.mqsc.scripts import (
    ScriptRun,
    apply_statements,
    display_files,
    empty_script_findings,
    read_scripts,
    run_statements,
)
from clwl_spark.tools.shared.mqsc.statements import UNNAMED, ScriptStatement, statements_in

_NAMED_KINDS: Final = ("queue", "channel", "topic", "sub")


def run_changes(
    original: Snapshot, changes: Sequence[Change], scripts: Mapping[str, str]
) -> tuple[Sides, ScriptRun]:
    """Run scripts, given as text by file name, and then changes on a copy of a snapshot.

    A command that MQ would reject is skipped, and becomes one of the run's concerns.

    Raises:
        InputError: a change has an invalid value, or its queue manager cannot be determined.
    """
    network = Network(original)
    statements, rejects = read_scripts(network, scripts, None)
    _check_guessed_qmgrs(statements, scripts, original)

    # A file of DISPLAY output is not run. It updates the snapshot before the commands do.
    displays = [parse_file(scripts[file], file) for file in display_files(scripts, statements)]
    if displays:
        network = Network(apply_displays(original, displays))
    script = _Script(network, statements)
    for change in changes:
        script.add(change)
    run = run_statements(network, script.statements, rejects, script.outages)
    changed = _with_consumers(run.snapshot, script.consumers)
    concerns = [*run.concerns, *empty_script_findings(scripts, script.statements, rejects)]
    sides = Sides(original, changed, dict(script.shown))
    return sides, ScriptRun(changed, run.statements, concerns)


def _check_guessed_qmgrs(
    statements: Sequence[ScriptStatement], scripts: Mapping[str, str], snapshot: Snapshot
) -> None:
    """Raise `IngestError` if a script's path suggests a queue manager that the snapshot lacks.

    The guess is then probably wrong. A script that names its queue manager itself may add a new
    one.
    """
    files_of_unknown_qmgrs = {
        statement.file
        for statement in statements
        if statement.qmgr and statement.qmgr not in snapshot.qmgrs()
    }
    for file in sorted(files_of_unknown_qmgrs):
        # Parse the file again, because `statements` no longer show which names were guessed.
        as_written, _ = statements_in(scripts[file], file)
        if any(statement.qmgr == UNNAMED for statement in as_written):
            raise IngestError(
                f"cannot tell where {file} runs. Name the file QMGR.mqsc, or add this as its "
                "first line: 'Starting MQSC for queue manager NAME.'"
            )


def apply_changes(
    lake: TableSource,
    snapshot_id: str,
    changes: Sequence[Change],
    scripts: Mapping[str, str] | None = None,
) -> Sides:
    """Run changes that must all succeed, such as a suggested fix; return before and after.

    Raises:
        NothingHitError: a change names an unknown object, or nothing would change.
        InputError: MQ would reject a command.
    """
    sides, run = run_changes(Snapshot.of(lake, snapshot_id), changes, scripts or {})
    ran = run.causes
    for concern in run.concerns:
        # A concern is an error only if none of the commands that it is about ran.
        if concern.verdict != Verdict.OK and ran.isdisjoint(concern.causes):
            raise InputError(f"part of the change cannot be applied: {concern.summary}")
    if not has_effect(sides, run):
        raise NothingHitError(NO_EFFECT)
    return sides


def has_effect(sides: Sides, run: ScriptRun) -> bool:
    """Return whether the commands that ran change anything.

    A change counts even if the two snapshots do not show it, as with a new password.
    """
    network = Network(sides.original)

    def is_hidden(statement: ScriptStatement) -> bool:
        """Return whether a command can have an effect that comparing the snapshots would miss."""
        # Snapshots hold no status of a SVRCONN channel.
        if statement.words == ("START", "CHANNEL"):
            return network.channel(statement.qmgr, statement.key.name).get(c.CHLTYPE) == "SVRCONN"
        # Where a definition has defaults, the snapshot may show a full repository's cached values
        # instead. A command that sets those values changes the definition, but not the snapshot.
        if any(statement.key == record.key for record in adopted_records(network)):
            return True
        # Snapshots also omit some types of object, and all passwords.
        return not statement.is_stored or without_passwords(statement.text) != statement.text

    return any(map(is_hidden, run.statements)) or sides_differ(sides)


@dataclass
class _Script:
    """Collects the commands that an administrator would run to make some changes.

    Attributes:
        network: the definitions after the first `applied` statements.
        shown: the changes' commands by queue manager, without passwords.
        outages: the ends and starts of queue managers.
        consumers: (queue manager, queue) -> its new IPPROCS.
    """

    network: Network
    statements: list[ScriptStatement]
    applied: int = 0
    shown: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    outages: list[Operation] = field(default_factory=list)
    consumers: dict[tuple[str, str], int] = field(default_factory=dict)

    def add(self, change: Change) -> None:
        """Add a change's commands, for the objects that exist after the earlier ones."""
        # Commands about types of object that snapshots do not store cannot change `network`.
        pending = [
            statement for statement in self.statements[self.applied :] if statement.is_stored
        ]
        if pending:
            self.network = Network(run_statements(self.network, pending).snapshot)
        self.applied = len(self.statements)
        outline = outline_of(self.network.snapshot, [change])
        for qmgr, text in self._commands(change, outline):
            self.shown[qmgr].append(without_passwords(text))
            statement = ScriptStatement(qmgr, text, f"--change for {qmgr}", len(self.shown[qmgr]))
            # A mistyped value is bad input, so raise for it now. Any other command that MQ would
            # reject is kept, and becomes a finding when it runs.
            if statement.rejection:
                _, rejects = apply_statements(self.network.snapshot, [statement])
                if rejects:
                    raise InputError(f"'{change.words}' cannot be applied: {rejects[0].reason}")
            # The end or start of a queue manager is shown as an MQSC comment, and is not run.
            is_comment = text.startswith("*")
            if not is_comment:
                self.statements.append(statement)

    def _commands(self, change: Change, outline: SnapshotOutline) -> Iterator[tuple[str, str]]:
        """Yield (queue manager, MQSC command) for each command that carries out a change."""
        if isinstance(change, DefinitionChange):
            yield from self._definition_commands(change, outline)
        elif isinstance(change, ConsumerChange):
            yield from self._set_consumers(change, outline)
        elif isinstance(change, OtherCommand):
            if change.on in ("", EVERYWHERE):
                raise _missing_qmgr_error(change.words)
            require_qmgr(change.words, change.on, outline)
            yield change.on, change.text
        elif isinstance(change, ChannelCommand):
            yield from (
                (qmgr, channel_command(change)) for qmgr in self._channel_hosts(change, outline)
            )
        else:
            # The change ends or starts a queue manager. No MQSC does that, so its text is only
            # shown.
            self.outages.append(change)
            yield change.qmgr, build_change_texts([change], outline).commands[change.qmgr][0]

    def _channel_hosts(self, change: ChannelCommand, outline: SnapshotOutline) -> list[str]:
        """Return the queue managers that run a STOP or START CHANNEL."""
        # A SVRCONN has no other end in the snapshot, so only the named queue manager runs it.
        if self.network.channel(change.on, change.channel).get(c.CHLTYPE) == "SVRCONN":
            return [change.on]
        hosts = sorted(build_change_texts([change], outline).commands)
        self.network.prefetch(hosts)
        # The hosts include all cluster neighbours of the receiver. Leave out those that certainly
        # lack the channel, because they share only another cluster with it.
        with_channel = [
            qmgr
            for qmgr in hosts
            if exists(self.network, qmgr, "channel", change.channel) is not False
        ]
        # If all of them lack it, keep them, so that the command is reported as rejected.
        return with_channel or hosts

    def _definition_commands(
        self, change: DefinitionChange, outline: SnapshotOutline
    ) -> Iterator[tuple[str, str]]:
        """Yield (queue manager, MQSC command) for each queue manager that must run a definition.

        An object that belongs to a queue-sharing group is changed on only one of its members.
        """
        snapshot = self.network.snapshot

        def runs_on(owner: str) -> str:
            """Return `owner` or, for a queue-sharing group's object, the group's first member."""
            if owner not in snapshot.groups:
                return owner
            statement = ScriptStatement(owner, self._completed(change, owner), "", 0)
            return statement.reached(snapshot)[0].qmgr

        key = (change.command.kind, change.command.name)
        owners = frozenset(map(runs_on, outline.owners.get(key, ())))
        outline = replace(outline, owners={**outline.owners, key: owners})
        for qmgr in target_qmgrs(change, outline):
            yield qmgr, self._completed(change, qmgr)

    def _completed(self, change: DefinitionChange, qmgr: str) -> str:
        """Return a change's MQSC with the CHLTYPE and QSGDISP that MQ needs to find its object.

        The user may omit them from a what-if, so they are taken from the object on `qmgr`.
        """
        command = change.command
        text = change.text
        state = object_state(self.network, (qmgr, command.kind, command.name))
        stated = {*command.attributes, *command.others}
        if (command.verb, command.kind) == ("ALTER", "channel") and "CHLTYPE" not in stated:
            # Without its definition, a channel is known only from a cluster cache, so it is a
            # CLUSRCVR. CHLTYPE must come directly after the channel's name.
            text = text.replace(")", f") CHLTYPE({state.subtype if state else 'CLUSRCVR'})", 1)
        qsgdisp = state.get("QSGDISP") if state else ""
        if command.verb != "DEFINE" and qsgdisp not in ("", "QMGR") and "QSGDISP" not in stated:
            text = f"{text.rstrip('; ')} QSGDISP({qsgdisp})"
        return text

    def _set_consumers(
        self, change: ConsumerChange, outline: SnapshotOutline
    ) -> Iterator[tuple[str, str]]:
        """Stop or start a queue's readers, and yield AMQSCLM's CLWLPRTY updates if asked.

        AMQSCLM sets 0 where IPPROCS is 0, and 1 elsewhere. An instance with unknown IPPROCS is
        assumed to have a consumer, and one that has a consumer keeps a priority above 1.
        Source: IBM, "AMQSCLM: Design and Planning for using the sample".
        """
        name = change.queue
        instances = self._local_instances(name)
        # `is_read` is true if the readers start, and `is_monitored` if AMQSCLM watches the queue.
        for qmgr in _consumer_hosts(change, sorted(instances), outline):
            self.consumers[qmgr, name] = (self._readers(qmgr, name) or 1) if change.is_read else 0
        if not change.is_monitored:
            return
        for qmgr, row in sorted(instances.items()):
            is_active = self._readers(qmgr, name) != 0
            if row[c.CLUSTER] and is_active != bool(row[c.CLWLPRTY]):
                yield qmgr, commands.alter("QLOCAL", name, CLWLPRTY=int(is_active))

    def _local_instances(self, queue: str) -> dict[str, Row]:
        """Return the row of each local queue of this name, by the queue manager that hosts it.

        The host's own definition is preferred to another member's cached record of the queue. A
        queue of unknown type counts as local.
        """
        network = self.network
        rows = network.snapshot.select(QUEUES.name, lambda col: col(c.QUEUE) == queue).to_pylist()
        return {
            row[c.QMGR]: network.queue(row[c.QMGR], queue) or row
            for row in rows
            if row[c.QTYPE] in (None, QueueType.QLOCAL)
        }

    def _readers(self, qmgr: str, queue: str) -> int | None:
        """Return a queue's IPPROCS after the changes so far; None if it is unknown."""
        captured = self.network.row(QUEUE_STATUS, qmgr, c.QUEUE, queue).get(c.IPPROCS)
        return self.consumers.get((qmgr, queue), captured)


def _consumer_hosts(
    change: ConsumerChange, hosts: list[str], outline: SnapshotOutline
) -> list[str]:
    """Return the queue managers on which a what-if stops or starts a queue's readers.

    `hosts` are the queue managers that have the queue as a local queue.
    """
    if change.on not in ("", EVERYWHERE):
        require_qmgr(change.words, change.on, outline)
    if not hosts:
        raise NothingHitError(
            f"'{change.words}': no queue manager has a local queue {change.queue}. Name the QLOCAL "
            "that the applications read, not an alias. Names are case-sensitive"
        )
    if change.on in hosts:
        return [change.on]
    if change.on == EVERYWHERE or (not change.on and len(hosts) == 1):
        return hosts
    raise NothingHitError(
        f"'{change.words}': {change.queue} is a local queue on {', '.join(hosts)}. "
        "Specify ON and one of these names, or ON * for all of them"
    )


def _with_consumers(snapshot: Snapshot, consumers: Mapping[tuple[str, str], int]) -> Snapshot:
    """Return a snapshot with new IPPROCS values for some (queue manager, queue) pairs."""
    if not consumers:
        return snapshot
    condition = one_of(c.QUEUE, {queue for _, queue in consumers})

    existing = snapshot.select(QUEUE_STATUS.name, condition).to_pylist()
    rows = {(row[c.QMGR], row[c.QUEUE]): row for row in existing}
    for (qmgr, queue), count in consumers.items():
        row = rows.get((qmgr, queue), {c.QMGR: qmgr, c.QUEUE: queue})
        rows[qmgr, queue] = {**row, c.IPPROCS: count}
    return snapshot.replacing(QUEUE_STATUS.name, condition, rows.values())


def target_qmgrs(change: DefinitionChange, outline: SnapshotOutline) -> list[str]:
    """Return the queue managers for a what-if command: its ON clause, or its object's owners."""
    command = change.command
    if change.on and change.on != EVERYWHERE:
        require_qmgr(change.words, change.on, outline)
        return [change.on]
    # Without ON, the command must name an existing object, whose owners then run it.
    if command.kind not in _NAMED_KINDS or command.verb == "DEFINE":
        raise _missing_qmgr_error(change.words)

    owners = _object_owners(command, outline)
    what = f"{command.kind} {command.name}".strip()
    if not owners:
        names = [
            name for (kind, name), qmgrs in outline.owners.items() if kind == command.kind and qmgrs
        ]
        hint = suggest_names(sorted(names), command.name)
        raise NothingHitError(f"'{change.words}': no queue manager defines {what}. {hint}")
    if len(owners) > 1 and change.on != EVERYWHERE:
        raise NothingHitError(
            f"'{change.words}': {what} is defined on {', '.join(sorted(owners))}. "
            "Add ON and one of these names, or ON * for all of them"
        )
    return sorted(owners)


def _object_owners(command: Command, outline: SnapshotOutline) -> frozenset[str]:
    """Return the queue managers that define the object of a command."""
    owners = outline.owners.get((command.kind, command.name), frozenset())
    if command.kind != "channel":
        return owners
    # `owners` has only the CLUSRCVRs. `ends` has the channels that are not cluster channels.
    chltype = command.attributes.get("CHLTYPE", "").upper()
    return owners | {
        qmgr
        for (qmgr, name), (own_type, *_) in outline.ends.items()
        if name == command.name and chltype in ("", own_type)
    }


def _missing_qmgr_error(change: str) -> NothingHitError:
    """Build the error for a what-if command that needs ON and a queue manager's name."""
    return NothingHitError(
        f"'{change}' does not name a queue manager: add ON and its name, as in ON QM1"
    )
