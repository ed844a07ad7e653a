"""Apply a change to each snapshot between its start and its end.

A change fits a stage if MQ would accept its commands there.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Final

import pyarrow as pa

from clwl_spark.errors import InputError
from clwl_spark.lakehouse.backlogs.channels import DOWN
from clwl_spark.lakehouse.store.time_ranges import END, TimeRanges
from clwl_spark.routing.paths.changes.operations import NothingHitError, Operation
from clwl_spark.routing.paths.changes.parser import Change
from clwl_spark.routing.paths.changes.restart import after_restart
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.routing.plans.snapshot_paths import StatusChange, with_changes
from clwl_spark.rows import group_by
from clwl_spark.snapshots.table_source import TableSource, select_rows
from clwl_spark.tables import CHANNEL_STATUS, STATUS_TABLES
from clwl_spark.tables import columns as c
from clwl_spark.tables.timestamps import format_micros
from clwl_spark.tools.shared.mqsc.changes import run_changes
from clwl_spark.tools.shared.mqsc.findings import Kind
from clwl_spark.tools.shared.mqsc.scripts import ScriptRun
from clwl_spark.tools.what_if.history.series import Stage, count_started

_SELECTS_XMITQ: Final = frozenset({"CLCHNAME", "DEFCLXQ"})
_STARTED: Final = {c.STATUS: "RUNNING", c.BACKLOG: None}


@dataclass(frozen=True, slots=True)
class TimedChange:
    """Commands, the texts of scripts by file name, and when they apply."""

    commands: Sequence[Change]
    scripts: Mapping[str, str]
    times: TimeRanges

    def applied_to(self, lake: TableSource, real: Sequence[Stage], last_put: int) -> list[Stage]:
        """Return the period's stages with the change applied to those in its time range.

        New stages are added where the change starts and where it ends. `real` has the unchanged
        stages.

        Raises:
            NothingHitError: the change does not fit a snapshot up to the period's last put.
        """
        stages: list[Stage] = []
        definitions: Mapping[str, pa.Table] | None = None
        split_at_start = _split_at(real, self.times.start)
        for stage in _split_at(split_at_start, self.times.end):
            # Outside its time range, the change only leaves channels to start again, in the stage
            # where it ends.
            if stage.start not in self.times:
                is_end = stages and stage.start == self.times.end
                stages.append(_with_channels_started(stages[-1], stage) if is_end else stage)
                continue
            # This stage continues the previous one, so the tables edited for that one can be
            # reused.
            if definitions is not None and stage.head.continues(stages[-1].name):
                stages.append(stage.with_tables(definitions))
                continue

            # A snapshot after the last put only decides when waiting messages leave. It may already
            # have the real fix, so the commands are allowed to fail there.
            must_fit = stage.start <= max(last_put, self.times.start)
            changed, definitions = self._edit(lake, stage, must_fit=must_fit)
            stages.append(_with_backlogs_kept(stages[-1], changed) if stages else changed)
        return stages

    def _edit(
        self, lake: TableSource, stage: Stage, *, must_fit: bool
    ) -> tuple[Stage, Mapping[str, pa.Table] | None]:
        """Apply the change to one stage, and return the new stage and the tables that were edited.

        The tables are None if later stages cannot reuse them, because the change involves channel
        status. If the commands cannot be applied, that is an error with `must_fit`, and otherwise
        the stage is returned unchanged.
        """
        original = stage.open(lake)
        try:
            # `sides` has the snapshot before and after the commands, and `run` their statements and
            # problems.
            sides, run = run_changes(original, self.commands, self.scripts)
        except InputError as error:
            if must_fit:
                raise _misfit_error(stage, str(error)) from error
            return stage, None
        if must_fit:
            _require_accepted(stage, run)
        edited = sides.changed
        if any(statement.keywords & _SELECTS_XMITQ for statement in run.statements):
            # The captured status would keep each channel on its old transmission queue.
            edited = after_restart(Network(edited), Network(original))
        tables = {edit.table: edited.select(edit.table) for edit in edited.edits()}
        changed = replace(stage.with_tables(tables), ended=sides.down)
        # An Operation stops or starts a channel or a queue manager.
        involves_status = (
            not tables.keys().isdisjoint(STATUS_TABLES)
            or any(isinstance(command, Operation) for command in self.commands)
            or any(statement.operates_channel for statement in run.statements)
        )
        return changed, None if involves_status else tables


def _require_accepted(stage: Stage, run: ScriptRun) -> None:
    # A cause identifies a command. A concern about a command that did run is not a misfit.
    accepted = run.causes
    for concern in run.concerns:
        is_skipped = concern.kind == Kind.REJECTED or concern.verdict != Verdict.OK
        if is_skipped and accepted.isdisjoint(concern.causes):
            raise _misfit_error(stage, concern.summary)


def _misfit_error(stage: Stage, reason: str) -> NothingHitError:
    """Return the error for a change that MQ would not accept in a stage.

    A stage that was split off has `@TIME` after its snapshot's name, which the text leaves out.
    """
    time = format_micros(stage.start, "seconds")
    return NothingHitError(
        f"the change does not fit snapshot {stage.name.partition('@')[0]} as of {time}: "
        f"{reason.rstrip('.')}. Correct the change, or leave that time out with --since and "
        "--until, or with --start and --end"
    )


def _split_at(stages: Sequence[Stage], time: int) -> Sequence[Stage]:
    """Return the stages with one that starts at `time`, copied from the stage then in force.

    Nothing is added if a stage already starts then, if none is in force yet, or if `time` is END.
    """
    earlier = stages[: count_started(stages, time)]
    if not earlier or time in (earlier[-1].start, END):
        return stages
    current = earlier[-1]
    # Describe the copy as a change of status only, so that it shares the plans of `current`.
    head = current.head._replace(
        snapshot_id=f"{current.name}@{format_micros(time)}",
        valid_from=time,
        base=current.name,
        changed_tables=CHANNEL_STATUS.name,
    )
    return [*earlier, replace(current, head=head), *stages[len(earlier) :]]


def _with_channels_started(previous: Stage, stage: Stage) -> Stage:
    """Return a stage with status RUNNING for the channels that a simulated outage had stopped.

    `previous` is the last stage of the outage. Without a status, such a channel would not send its
    backlog.
    """
    still_down = {status.key for status in _down_channels(stage)}
    started = [
        status._replace(row=status.row | _STARTED)
        for status in _down_channels(previous)
        if status.key not in still_down
    ]
    return _with_statuses(stage, started)


def _with_backlogs_kept(previous: Stage, stage: Stage) -> Stage:
    """Return a stage in which the channels that were down stay down, on an ended queue manager.

    The real snapshot may show that they recovered and sent their backlog. They cannot do that while
    the change has their queue manager ended.
    """
    still_down = [
        status for status in _down_channels(previous) if status.row[c.QMGR] in stage.ended
    ]
    return _with_statuses(stage, still_down)


def _down_channels(stage: Stage) -> list[StatusChange]:
    return [
        StatusChange(table, row, is_removed=False)
        for table in STATUS_TABLES
        for row in select_rows(stage.tables[table], c.STATUS, DOWN).to_pylist()
    ]


def _with_statuses(stage: Stage, statuses: Sequence[StatusChange]) -> Stage:
    for table, of_table in group_by(statuses, attrgetter("table")).items():
        stage = stage.with_tables({table: with_changes(stage.tables[table], of_table, stage.name)})
    return stage
