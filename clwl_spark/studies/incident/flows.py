"""The whole paths of an incident's puts: the verdict, and whether the advice would work."""

from collections.abc import Collection, Iterator, Sequence

from clwl_spark.errors import ClwlError
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.commands import display
from clwl_spark.paths.compare import Comparison, impacts
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import walk
from clwl_spark.paths.model import MOST_HOPS, Place
from clwl_spark.paths.network import Network
from clwl_spark.paths.planned_put import listed
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.pipeline.hops.dispositions import DispositionCounts
from clwl_spark.studies.fixes import FixCheck, after_commands, commands_in, worst_of
from clwl_spark.studies.incident.model import IncidentPut, IncidentWay, WaitingMessages
from clwl_spark.tables import QUEUE_STATUS
from clwl_spark.tables import columns as c


def passes(paths: Paths, put: Place, name: str) -> bool:
    """Return whether the routes of an explored put lead to an object, even if messages wait."""
    steps = paths.steps
    reached, _ = walk(put, lambda x: steps[x].hop.onward, MOST_HOPS)
    return any(name in (x.object_name, steps[x].hop.plan[c.RESOLVED_OBJECT]) for x in reached)


def assessment(
    network: Network,
    comparison: Comparison,
    routed: DispositionCounts,
    waiting: Sequence[WaitingMessages],
) -> Assessment:
    """Return the verdict. An incident asks about health, so harm that is not new counts too.

    Args:
        network: at the end of the period.
        comparison: the flows before the period and at its end.
        routed: the messages of the period, which bindings can keep on a route that is lost.
        waiting: the backlogs at its end.
    """
    now, past = comparison.assessment, routed.assessment
    if now.verdict == Verdict.HARM:
        return now
    if harm := next(_other_harm(comparison, past, waiting), None):
        return Assessment(Verdict.HARM, harm)
    if now.verdict == Verdict.UNKNOWN:
        return now
    flows = [x.after for x in comparison.changes]
    blind = {x for flow in flows for x in flow.assumed} | {
        x
        for x in {flow.put.qmgr for flow in flows}
        if not network.has_status(x) and not network.snapshot.lookup(QUEUE_STATUS, c.QMGR, [x])
    }
    if blind:
        return Assessment(
            Verdict.UNKNOWN,
            f"the definitions show no harm, but no channel status of {listed(blind)} was captured. "
            f"Ingest the output of {display('CHSTATUS', '*', 'ALL')}.",
        )
    return past if routed.totals else worst_of(flows)


def _other_harm(
    comparison: Comparison, past: Assessment, waiting: Sequence[WaitingMessages]
) -> Iterator[str]:
    for x in comparison.old_problems:
        put = x.changes[0].put
        yield (
            f"messages from {put.qmgr} to {put.target} are {x.ending.phrase}: {x.ending.detail}. "
            "They did not arrive before this period either."
        )
    if past.verdict == Verdict.HARM:
        yield f"in this period, {past.summary}"
    for y in (x for x in waiting if x.is_down and x.of_object):
        yield f"{y.of_object:,} messages wait on {y.qmgr} for {y.channel}, which is {y.status}."


def path_fixes(comparison: Comparison, puts: Sequence[IncidentPut]) -> list[str]:
    """Return the fixes of the harmful endings that no remedy of a lost route covers."""
    remedies = [y.remedy for x in puts for y in x.ways if y.is_lost]
    endings = (x.ending for x in impacts(comparison.changes, lambda x: x.after.problems))
    return [
        x.fix
        for x in endings
        if x.is_harm and x.fix
        if not any(y.startswith(f"on {x.owner}: ") and x.object in y for y in remedies)
    ]


def simulate_advice(
    paths: Paths, comparison: Comparison, puts: Sequence[IncidentPut], fixes: Collection[str]
) -> tuple[FixCheck | None, list[str]]:
    """Return the verdict after the advised MQSC, and a warning for each route that stays lost."""
    network = paths.network
    lost = [(x, y) for x in puts for y in x.ways if y.is_lost and _commands_of(network, y)]
    advised = {y for x in fixes for y in commands_in(network, x)}
    if not (commands := sorted(advised.union(*(_commands_of(network, x) for _, x in lost)))):
        return None, []
    try:
        after = after_commands(paths, commands)
    except ClwlError as error:
        return FixCheck.failed(commands, error), []
    flows = after.flows(x.put for x in comparison.changes)
    warnings = []
    for put, way in lost:
        names = (put.qmgr, put.object_type, put.object_name, put.object_qmgr, put.via)
        (plan,) = after.plans_of([Request(network.snapshot_id, *names)]).values()
        routes = {(x[c.DEST_QMGR], "" if x[c.IS_LOCAL] else x[c.CHANNEL]) for x in plan.routes}
        if (way.dest_qmgr, way.channel) not in routes:
            warnings.append(
                f"the suggested MQSC is not enough to restore the route from {put.qmgr} to "
                f"{way.dest_qmgr}: another rule eliminates it too. See what changed on it"
            )
    return FixCheck(commands, worst_of(flows.values())), [*dict.fromkeys(warnings)]


def _commands_of(network: Network, way: IncidentWay) -> list[str]:
    where, _, command = way.remedy.partition(": ")
    return commands_in(network, f"{command} {where}")
