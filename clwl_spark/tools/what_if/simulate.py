"""Apply a proposed change to a lake's snapshot, and compare the flows before and after it."""

import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa
from pyspark.sql import DataFrame

from clwl_spark.checks.binding_notes import binding_notes
from clwl_spark.lakehouse.backlogs.basis import had_outage
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.arrow_rows import as_tuples
from clwl_spark.routing.options import route_options
from clwl_spark.routing.paths.changes.apply import NO_EFFECT, Sides, sides_from_snapshots
from clwl_spark.routing.paths.changes.blocks import with_blocked_channels
from clwl_spark.routing.paths.changes.effect import Effect, unchanged_paths
from clwl_spark.routing.paths.changes.operations import NothingHitError
from clwl_spark.routing.paths.changes.parser import parse_change
from clwl_spark.routing.paths.compare import FlowComparison
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.routing.paths.queues import maxmsgl_limits
from clwl_spark.routing.paths.verdicts import Assessment, Verdict
from clwl_spark.routing.plans.class_counts import added_names, with_names
from clwl_spark.routing.plans.classes import collect_puts
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.tables import MESSAGES, REJECTED_MESSAGES
from clwl_spark.time_options import TimeOption
from clwl_spark.tools.assertions.intent import declared_standbys
from clwl_spark.tools.assertions.results import AssertionReport
from clwl_spark.tools.explain.explain import LakeVersion, PlanCache
from clwl_spark.tools.review.inputs import read_script_files, simulated_change
from clwl_spark.tools.review.result import Review
from clwl_spark.tools.review.review import Criteria, review_change
from clwl_spark.tools.shared.mqsc.changes import has_effect, run_changes
from clwl_spark.tools.shared.mqsc.findings import Kind
from clwl_spark.tools.shared.mqsc.scripts import ScriptRun
from clwl_spark.tools.what_if.comparison import compare_by_replay
from clwl_spark.tools.what_if.on_plans import (
    SMALL_NETWORK_QMGRS,
    Basis,
    Workload,
    compare_plans,
    count_lake_puts,
    possible_workload,
)
from clwl_spark.tools.what_if.options import WhatIfMethod
from clwl_spark.tools.what_if.result import OUTAGE_HINT, WhatIf, advise_added_hosts


@dataclass(frozen=True, slots=True)
class Proposal:
    """A change, and the snapshot to apply it to.

    Attributes:
        commands: MQSC commands, which are applied in order after the `scripts`.
        to: a stored snapshot that is the changed configuration, instead of commands and scripts.
    """

    commands: Sequence[str] = ()
    scripts: Sequence[str | Path] = ()
    to: str | None = None
    snapshot: str | None = None
    at: TimeOption | None = None

    def __post_init__(self) -> None:
        # Report typing errors before an engine is started.
        for command in self.commands:
            parse_change(command)

    @property
    def described(self) -> tuple[str, ...]:
        """The change as it was given, without passwords."""
        if self.to is not None:
            return (f"snapshot {self.to}",)
        return (*map(str, self.scripts), *map(without_passwords, self.commands))


class _Applied(NamedTuple):
    """A proposal that was applied in memory. `run` is None if the change is another snapshot."""

    sides: Sides
    effect: Effect
    run: ScriptRun | None


def simulate_change(
    context: Context,
    proposal: Proposal,
    puts: Sequence[PutVolume],
    method: str,
    check_assertions: Callable[[Paths, Snapshot], AssertionReport] | None,
) -> WhatIf:
    """Predict how an MQ configuration change affects the paths of puts. The lake is not changed.

    The counts by route come from a replay of the lake's messages by default. If puts are given
    or the lake has no messages, they come from long-run shares. `check_assertions` checks the
    user's assertions against the changed configuration.

    Raises:
        NothingHitError: a command names an unknown object, or changes nothing.
        UnknownQueueManagerError: a put names a queue manager that the snapshot does not define.
        MissingLakeError: a replay is requested, and the lake has no messages table.
    """
    started = time.monotonic()
    lake = context.lake
    applied = _run_proposal(context, proposal)
    sides, effect, _ = applied
    if method == WhatIfMethod.REPLAY:
        lake.expect(MESSAGES.name)

    context.progress("planning", 0, 1)
    # The review follows the possible puts, unless the user chose some or a queue manager is ended.
    reviewed = () if puts or sides.down else effect.possible_puts(members=True)
    workload = traffic_workload(lake, effect.before, puts, sides.changed, ahead=reviewed)
    workload = workload or possible_workload(effect)
    flows, findings, assessment = _judge(context, proposal, applied, workload)
    # A put that is only possible blocks no channel.
    counted = with_blocked_channels(effect, flows, flows) if workload.basis.is_traffic else flows
    if counted.new_harm and not flows.new_harm:
        assessment = counted.assessment
    assertions = None
    if check_assertions:
        assertions = check_assertions(effect.after, effect.before.network.snapshot)
        assessment = assertions.applied_to(assessment)
    context.progress("planning", 1, 1)

    details = None
    replays_by_default = method == WhatIfMethod.AUTO and workload.basis == Basis.MESSAGES
    if method == WhatIfMethod.REPLAY or replays_by_default:
        options = route_options(context.settings)
        moves = compare_by_replay(lake, effect, flows.changes, options, context.progress)
    else:
        moves, details = compare_plans(effect, workload, flows.changes)
    snapshot_id = sides.original.snapshot_id
    new_hosts = advise_added_hosts(effect.before, sides, moves.by_object)
    if new_hosts:
        # The advice would make a standby an equal host.
        given = [result.assertion for result in assertions.results] if assertions else ()
        standbys = declared_standbys(lake, given)
        new_hosts = [new for new in new_hosts if not standbys.has(new.place.object_name, new.new)]
    not_simulated = [finding.summary for finding in findings if finding.kind == Kind.NOT_CHECKED]
    if sides.down and not workload.basis.is_traffic:
        not_simulated.append(
            f"replies addressed to {join_names(sides.down)}, as no messages are loaded"
        )
    return WhatIf(
        snapshot_id=snapshot_id,
        said=proposal.described,
        moves=moves,
        new_hosts=new_hosts,
        seconds=round(time.monotonic() - started, 3),
        down=sides.down,
        commands=sides.commands,
        plans=details,
        flows=counted,
        assessment=assessment,
        findings=findings,
        not_simulated=not_simulated,
        had_outage=workload.basis == Basis.MESSAGES and had_outage(lake),
        notes=_binding_notes(flows),
        assertions=assertions,
    )


def _judge(
    context: Context, proposal: Proposal, applied: _Applied, workload: Workload
) -> tuple[FlowComparison, list[Finding], Assessment]:
    """Compare a workload's flows and review the change. Return the flows, findings and verdict."""
    sides, effect, run = applied
    # A stopped queue manager can make no puts. That is harm only if it is known to have traffic.
    messages = {
        put: count
        for put, count in workload.messages.items()
        if workload.basis.is_traffic or put.qmgr not in sides.down
    }
    has_chosen_puts = workload.basis == Basis.PUTS

    def compare() -> FlowComparison:
        return effect.comparison(messages, all_matter=has_chosen_puts, known=workload.flows)

    # The review is limited to the workload if the user chose the puts. It is also limited if the
    # change ends a queue manager, which a review cannot do, so that is judged as a sweep judges it.
    only = None
    if has_chosen_puts or sides.down:
        only = compare()
    elif len(effect.before.network.defined) <= SMALL_NETWORK_QMGRS:
        # The review follows the possible puts. Planning has mostly fixed costs, so do it once.
        effect.before.explore([*messages, *effect.possible_puts()])

    traffic = workload.messages if workload.basis.is_traffic else {}
    review = _review_proposal(context, proposal, run, effect, traffic, only)
    flows = only or compare()  # The review has planned these puts among all the others.
    # The review decides the verdict, but the flows give the summary if they agree. If the review
    # was limited to those flows, the worse of the two verdicts counts.
    compared = flows.assessment
    reviewed = review.assessment
    worst_first = list(Verdict)
    is_as_bad = worst_first.index(compared.verdict) <= worst_first.index(reviewed.verdict)
    is_decisive = compared.verdict == reviewed.verdict or (only is not None and is_as_bad)
    findings = [
        finding
        for finding in review.concerns
        if finding.verdict != Verdict.OK or finding.kind in (Kind.STOPPED, Kind.REJECTED)
    ]
    return flows, findings, compared if is_decisive else reviewed


def _binding_notes(flows: FlowComparison) -> list[str]:
    """Name the puts that a change moves and that bind on open, before or after it."""
    changed = [change for change in flows.changes if change.is_changed]
    before = [change.before for change in changed]
    notes = binding_notes([*before, *(change.after for change in changed)])
    if binding_notes(before):
        notes.append("A handle that is already open stays bound to its host until it is closed.")
    return notes


def _review_proposal(
    context: Context,
    proposal: Proposal,
    run: ScriptRun | None,
    effect: Effect,
    traffic: Mapping[Put, float],
    only: FlowComparison | None,
) -> Review:
    """Judge a what-if's change as `clwl review` does, reusing the routes already computed.

    Args:
        run: the commands that were run; None if the change is another stored snapshot.
        traffic: the number of messages of each real put. It is empty if there is no traffic.
        only: flows that are already compared, to which the review is then limited. With None, it
            examines every put that the change can affect, and the whole configuration.
    """
    # `only_verdict` skips the expensive checks that can only add information. The states between
    # commands are checked only if there can be several: with a script, or more than one command.
    criteria = Criteria(
        effect.before.rule_set,
        traffic,
        only_verdict=True,
        checks_order=bool(proposal.scripts or proposal.commands[1:]),
    )
    return review_change(simulated_change(context, effect, run), criteria, effect, only)


def lake_version(context: Context) -> LakeVersion:
    """Return the catalog of stored configuration snapshots, cached in a long-lived process."""
    cached = context.cache(PlanCache).current(context.source) if context.is_long_lived else None
    return cached or LakeVersion(snapshot_catalog(context.source))


def apply_proposal(context: Context, proposal: Proposal) -> tuple[Sides, Effect]:
    """Apply a what-if's MQSC to a snapshot in memory; return both versions and their comparison."""
    sides, effect, _ = _run_proposal(context, proposal)
    return sides, effect


def _run_proposal(context: Context, proposal: Proposal) -> _Applied:
    """Apply a proposal to its snapshot. A long-lived context keeps the recent results."""
    version = lake_version(context)
    # With --at or --until, the snapshot is the one in force then. Otherwise None means the latest.
    is_timed = proposal.at or context.lake.span.until
    name = context.snapshot(proposal.snapshot, proposal.at) if is_timed else proposal.snapshot
    snapshot = version.snapshot(context.source, name)
    paths, cache = unchanged_paths(open_network(snapshot, snapshot.snapshot_id), context.rule_set())

    def apply() -> _Applied:
        run = None
        if proposal.to is None:
            scripts = read_script_files(list(map(Path, proposal.scripts)))
            sides, run = run_changes(snapshot, list(map(parse_change, proposal.commands)), scripts)
        else:
            other = version.catalog.chosen(proposal.to)
            sides = sides_from_snapshots(snapshot, snapshot.snapshot_id, other)
            sides.changed.check()
        effect = Effect(paths, Network(sides.changed, paths.network.stated))
        # A change without effect is no error if the review fails it anyway, so that the user sees
        # the findings.
        is_idle = run and not (run.concerns or has_effect(sides, run))
        if is_idle and not _review_proposal(context, proposal, run, effect, {}, None).failed:
            hint = f". {OUTAGE_HINT}" if had_outage(context.lake) else ""
            raise NothingHitError(NO_EFFECT + hint)
        return _Applied(sides, effect, run)

    # A proposal with scripts is not cached, because a file may have been edited since.
    if proposal.scripts:
        return apply()
    return cache.get((tuple(proposal.commands), proposal.to), apply)


def traffic_workload(
    lake: Lake,
    paths: Paths,
    puts: Sequence[PutVolume],
    changed: Snapshot,
    ahead: Sequence[Put] = (),
) -> Workload | None:
    """Return a what-if's message counts by put: `puts`, else the lake's messages, else None.

    `paths` are those before the change, and `changed` is the snapshot after it. The MAXMSGL values
    of both decide into which ranges of length the messages are grouped. `ahead` has puts that the
    caller follows next, which can share a planning pass with the messages.
    """
    snapshot = paths.network.snapshot
    snapshot_id = paths.network.snapshot_id
    counts: dict[Put, float] = defaultdict(float)
    for put in puts:
        check_qmgr(put.qmgr, snapshot.qmgrs() | changed.qmgrs(), snapshot_id)
        counts[Put.of(put.request(snapshot_id))] += put.messages
    if counts:
        return Workload(Basis.PUTS, counts, paths)
    has_messages = lake.exists(MESSAGES.name) and lake.count(MESSAGES.name) > 0
    workload = _lake_workload(lake, paths, changed) if has_messages else None
    if workload is None or not any(put.persistence for put in workload.messages):
        return workload

    paths.plans_of([put.request(snapshot_id) for put in (*workload.messages, *ahead)])

    # Keep persistent and nonpersistent messages apart only where that matters to their paths. The
    # workload is cached, with its flows, by the puts that still have a persistence.
    merged = paths.merged_by_persistence(workload.messages, Network(changed))
    apart = frozenset(put for put in merged if put.persistence)
    return workload.memo.get(("merged", apart), lambda: Workload(Basis.MESSAGES, merged, paths))


def _lake_workload(lake: Lake, paths: Paths, changed: Snapshot) -> Workload | None:
    """Count the lake's messages by the puts that either side tells apart; None if none is valid."""
    snapshot = paths.network.snapshot
    limits = maxmsgl_limits(snapshot, changed)
    added = added_names(snapshot, changed)

    def collect_by_class(counts: DataFrame) -> pa.Table:
        return collect_puts(counts, with_names(snapshot, added), paths.rule_set).rows

    def read() -> Workload | None:
        messages = count_lake_puts(lake, snapshot.snapshot_id, limits, collect_by_class)
        return Workload(Basis.MESSAGES, messages, paths) if messages else None

    # The snapshot caches the latest counts for as long as these tables are unchanged. Without known
    # versions, nothing is cached.
    versions = table_states(lake, [MESSAGES.name, REJECTED_MESSAGES.name])
    latest = snapshot.memo.get("traffic", lambda: Memo(1))
    if versions is None:
        return read()
    names = frozenset((table, *row) for table, rows in added.items() for row in as_tuples(rows))
    return latest.get((versions, lake.span, limits, names, id(paths)), read)
