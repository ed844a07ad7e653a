"""Find the reasons to distrust a replay: those of the real period, and those of the simulation."""

from collections.abc import Iterator, Sequence
from itertools import chain

from clwl_spark.lakehouse.backlogs.corrections.records import has_records
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.runs.runs import newest_run
from clwl_spark.lakehouse.store.time_ranges import TimeRanges
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.inquiry import Inquiry
from clwl_spark.lakehouse.summary.reading import FINDERS, read_account
from clwl_spark.lakehouse.summary.timing import gaps_met_by, possible_overflow
from clwl_spark.mq.attributes import column_default
from clwl_spark.mq.vocabulary import SCTQ
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.operations import Operation
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.tables import HOPS, MESSAGES, QUEUES
from clwl_spark.tables.columns import MAXDEPTH
from clwl_spark.tables.counts import BUCKET
from clwl_spark.tables.timestamps import format_timestamp, from_epoch_micros
from clwl_spark.tools.review.inputs import simulated_change
from clwl_spark.tools.review.review import Criteria, review_change
from clwl_spark.tools.shared.expected_shares import rejected_duplicates
from clwl_spark.tools.shared.mqsc.changes import run_changes
from clwl_spark.tools.shared.mqsc.findings import Kind
from clwl_spark.tools.what_if.history.change import TimedChange
from clwl_spark.tools.what_if.history.depths import QueueDepth
from clwl_spark.tools.what_if.history.extent import EARLIER
from clwl_spark.tools.what_if.history.result import additional_harm
from clwl_spark.tools.what_if.history.series import Stage, stage_in_force
from clwl_spark.tools.what_if.history.side import Side
from clwl_spark.tools.what_if.simulate import traffic_workload


def replay_doubts(
    context: Context, before: Side, after: Side, simulated: DispositionCounts
) -> list[Doubt]:
    """Return the doubts about a period and its replays. `simulated` has the counts of `before`."""
    inquiry = Inquiry(context)
    # A replay also routes the messages that the lake has not routed yet.
    kinds = [kind for kind in FINDERS if kind != DoubtKind.NOT_ROUTED]
    doubts = list(read_account(inquiry, kinds, counts=False).doubts)
    if all(doubt.kind != DoubtKind.REJECTED_PUTS for doubt in doubts):
        doubts += _rejected_puts(context, before)
    doubts += _unexplained_harm(inquiry, simulated)
    doubts += _other_exits(context)
    doubts += _earlier_messages(before, after)

    # Add the doubts that the changed replay meets, unless the real period already has them. The
    # first three parts of a key are the kind, queue manager and subject, without the time.
    known = {doubt.key[:3] for doubt in doubts}
    met = list(gaps_met_by(inquiry, lambda: after.hops(grain=BUCKET)))
    met += [*_possible_overflows(after), *_undated_stops(after)]
    return doubts + [
        doubt for doubt in met if doubt.key[:3] not in known and doubt.span.overlaps(inquiry.span)
    ]


def _rejected_puts(context: Context, before: Side) -> Iterator[Doubt]:
    missing = context.lake.count(MESSAGES.name) - before.puts()
    if missing > 0:
        missing -= rejected_duplicates(context.lake).count()
    if missing > 0:
        detail = f"some of the period's puts ({missing:,}) cannot be routed, and are not counted"
        yield Doubt(DoubtKind.REJECTED_PUTS, detail, "Run `clwl route` to see why", size=missing)


def _unexplained_harm(inquiry: Inquiry, simulated: DispositionCounts) -> Iterator[Doubt]:
    """Yield a doubt if MQ's records show failures that the unchanged replay does not have.

    `inquiry.dispositions` has the lake's counts, as corrected by those records. `simulated` has the
    replay's.
    """
    if not (has_records(inquiry.whole_lake) and inquiry.lake.exists(HOPS.name)):
        return
    unexplained = additional_harm(inquiry.dispositions, simulated)
    if unexplained > 0:
        yield Doubt(
            DoubtKind.RECORDED_FAILURES,
            f"MQ's records show undelivered messages ({unexplained:,}) that the replay does not "
            "reproduce, so the change may not help those",
            "Run `clwl conform` to see where the records differ",
            size=unexplained,
        )


def _other_exits(context: Context) -> Iterator[Doubt]:
    run = newest_run(context.lake)
    for column, setting in (("exit_function", "exit"), ("message_exit", "message_exit")):
        if run and run.get(column) and not getattr(context.settings, setting):
            detail = f"the lake was routed with the exit {run[column]}, but the replay was not"
            yield Doubt(DoubtKind.NOT_CHECKED, detail, f"Add --set {setting}={run[column]}")


def _earlier_messages(before: Side, after: Side) -> Iterator[Doubt]:
    earlier = after.dispositions(EARLIER)
    harmed = additional_harm(earlier, before.dispositions(EARLIER)) if earlier.problems else 0
    if harmed > 0:
        yield Doubt(
            DoubtKind.NOT_CHECKED,
            f"the change also stops messages ({harmed:,}) that were put before the period",
            "Use an earlier --since to count them",
            size=harmed,
        )


def _possible_overflows(side: Side) -> Iterator[Doubt]:
    for (qmgr, xmitq), stays in side.stays.items():
        # Such messages would have been refused if the outage lasted until they arrived.
        excess = [stay for stay in stays if stay.is_over_limit]
        if excess:
            messages = sum(stay.messages for stay in excess)
            times = TimeRanges.of((stay.since, stay.until + 1) for stay in excess)
            yield possible_overflow(qmgr, xmitq, times.hull, messages)


def _undated_stops(side: Side) -> Iterator[Doubt]:
    for link, time in side.undated_outages:
        channel = link.channel or link.xmitq
        captured = from_epoch_micros(time)
        yield Doubt(
            DoubtKind.UNPROVEN_OUTAGE,
            f"{channel} on {link.qmgr} had a backlog at {format_timestamp(captured, 'seconds')}, "
            "but nothing shows when it stopped, so the replay cannot route around that outage",
            f"Load the channel events of {link.qmgr}",
            until=captured,
            qmgr=link.qmgr,
            subject=channel,
        )


def unknown_limits(queues: Sequence[QueueDepth]) -> Iterator[Doubt]:
    """Yield a doubt for each queue of unknown size that needs more than MQ's default."""
    default = int(column_default(QUEUES.name, MAXDEPTH))
    for queue in queues:
        # MQ creates the shared cluster transmission queue with the greatest possible MAXDEPTH.
        if queue.maxdepth is None and queue.needed > default and queue.xmitq != SCTQ:
            yield Doubt(
                DoubtKind.NOT_CHECKED,
                f"{queue.xmitq} on {queue.qmgr} must hold {queue.needed:,} messages, but the "
                "snapshot does not show its MAXDEPTH",
                f"Ingest the output of `dmpmqcfg -a` for {queue.qmgr}",
                qmgr=queue.qmgr,
                subject=queue.xmitq,
            )


def hidden_effects(
    context: Context, change: TimedChange, real: Sequence[Stage], after: Side
) -> Iterator[Doubt]:
    """Yield what a review of the change finds, although all replayed messages arrive.

    A replay keeps the real channel status. So it misses a change that would have kept a channel
    from starting, or an application from connecting.
    """
    for finding in _review_findings(context, change, real):
        if finding.verdict != Verdict.OK and not _is_replayed(finding, after):
            yield Doubt(
                DoubtKind.NOT_CHECKED,
                f"the change has an effect that the replay misses: {finding.summary.rstrip('.')}",
                "Check it with `clwl review`",
                qmgr=finding.qmgr,
                subject=finding.object,
            )


def _review_findings(
    context: Context, change: TimedChange, real: Sequence[Stage]
) -> Sequence[Finding]:
    """Review a change in the snapshot that is in force when it starts, for the puts of its time."""
    # An Operation stops or starts a channel or a queue manager, which the replay does follow.
    commands = [command for command in change.commands if not isinstance(command, Operation)]
    if not (commands or change.scripts):
        return []

    snapshot = stage_in_force(real, change.times.start).open(context.lake)
    paths = Paths(open_network(snapshot, snapshot.snapshot_id), context.rule_set())
    sides, run = run_changes(snapshot, commands, change.scripts)
    workload = traffic_workload(context.lake.during(change.times.hull), paths, (), sides.changed)
    if workload is None:
        return []

    effect = Effect(paths, Network(sides.changed, paths.network.stated))
    affected = {put: count for put, count in workload.messages.items() if effect.affects(put)}
    criteria = Criteria(paths.rule_set, workload.messages, only_verdict=True)
    reviewed = simulated_change(context, effect, run)
    # The last argument limits the review to the real puts that the change can affect.
    return review_change(reviewed, criteria, effect, effect.comparison(affected)).concerns


def _is_replayed(finding: Finding, side: Side) -> bool:
    """Return whether a review's finding is about a backlog that the replay has followed."""
    # The replay covers the MAXDEPTH of a queue on which messages wait, and a stopped object that
    # makes them wait.
    if finding.kind in (Kind.LIMIT, Kind.NOT_CHECKED):
        is_only_depth = set(finding.keywords) == {"MAXDEPTH"}
        return is_only_depth and (finding.qmgr, finding.object) in side.stays
    causes = {stay.cause for stay in chain.from_iterable(side.stays.values())}
    return finding.kind == Kind.STOPPED and finding.object in causes
