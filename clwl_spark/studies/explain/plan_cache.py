"""Fast explanations in a long-lived process, from snapshots and plans that are kept in memory.

Planning thousands of puts takes little longer than planning one. So the first question about a
small snapshot plans every end that a put can have (see `ends`). Later puts are resolved in Python
and take the plan of their end. In a large snapshot each put is planned when it is asked about, on
only the rows that it reads. Either way the explanation is the one that `request.explain` gives.
"""

from collections.abc import Collection
from dataclasses import dataclass, field
from itertools import chain
from threading import Lock
from typing import Final

from clwl_spark.delta.versions import states_of
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.algorithm.resolve import QmgrView
from clwl_spark.mq.algorithm.semantics import Semantics
from clwl_spark.mq.vocabulary import ObjectType, PlanKind
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.network import Links, Network, network_of
from clwl_spark.paths.put_plans import PutPlan, planned
from clwl_spark.planning.plan_ids import spark_hash
from clwl_spark.planning.plans import Ladder
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.snapshots.first_opens import partly_shown
from clwl_spark.snapshots.inspection import CONTENT
from clwl_spark.snapshots.snapshot import Memo, Snapshot, among
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import EVERYBODY, observers_of, read_topology
from clwl_spark.studies.explain.authority import authority_note
from clwl_spark.studies.explain.ends import (
    End,
    Viewpoint,
    end_of,
    plan_row_for,
    puts_of,
    without_choice,
)
from clwl_spark.studies.explain.request import (
    ExplainRequest,
    Explanation,
    SenderDetails,
    asked_by,
    check_words,
    explain,
    explained,
    put_of,
    reset_epoch,
    words_of,
)
from clwl_spark.studies.explain.stays import stays_note
from clwl_spark.studies.explain.viewpoints import names_of, viewpoints
from clwl_spark.tables import SNAPSHOT_CHANGES, SNAPSHOT_RESETS, SNAPSHOTS, XMITQ_LINKS
from clwl_spark.tables import columns as c

MOST_KNOWN: Final = 200_000
"""A snapshot is small if its queue managers times its rows are at most this."""

MOST_ENDS: Final = 20_000
"""The largest number of ends that is planned in one pass."""

MOST_PLANS: Final = 100_000
"""A page with more plans forgets them."""

_MOST_PUTS: Final = 500
_MOST_SNAPSHOTS: Final = 4
_VIEWED: Final = ("cluster_channels", "queues", "topics")
_READ: Final = (*(x.name for x in (SNAPSHOTS, SNAPSHOT_CHANGES, SNAPSHOT_RESETS)), *CONTENT)


@dataclass(slots=True)
class Page:
    """What is known of one snapshot under one order of the rules.

    Attributes:
        snapshot: its rows.
        ladder: the rules.
        index: lookups for causes and caveats.
        viewpoints: what each queue manager knows; empty if puts are planned one by one.
        plans: by queue manager and end, a put that has the end, and its plan.
        recent: plans of single puts, and details of explanations.
        paths: the path engine for the latest links.
        is_begun: the first planning pass has run.
        lock: held while ends are planned.
    """

    snapshot: Snapshot
    ladder: Ladder
    index: Snapshot
    viewpoints: dict[str, Viewpoint] = field(default_factory=dict)
    plans: dict[tuple[str, End], tuple[Request, PutPlan]] = field(default_factory=dict)
    recent: Memo = field(default_factory=lambda: Memo(_MOST_PUTS))
    paths: Memo = field(default_factory=lambda: Memo(1))
    is_begun: bool = False
    lock: Lock = field(default_factory=Lock)


@dataclass(frozen=True, slots=True)
class LakeVersion:
    """A lake's list of snapshots, and its recently used snapshots, at one version of its tables."""

    catalog: SnapshotCatalog
    snapshots: Memo = field(default_factory=lambda: Memo(_MOST_SNAPSHOTS))

    def snapshot(self, lake: TableSource, name: str | None) -> Snapshot:
        """Return the snapshot of that name, or the latest valid one."""
        snapshot_id = self.catalog.chosen(name)
        return self.snapshots.get(snapshot_id, lambda: Snapshot.of(lake, snapshot_id))


@dataclass(frozen=True, slots=True)
class PlanCache:
    """What has been read and planned of one lake. Several threads can use it at once."""

    _latest: Memo = field(default_factory=lambda: Memo(1))

    def current(self, lake: TableSource) -> LakeVersion | None:
        """Return the cache for the lake as it is now; None if only Spark can read its versions."""
        versions = states_of(lake, _READ)
        if versions is None:
            return None
        return self._latest.get(versions, lambda: LakeVersion(snapshot_catalog(lake)))


def explain_by(plan_cache: PlanCache, lake: TableSource, request: ExplainRequest) -> Explanation:
    """Explain a request as `explain` does, using and filling the cache.

    A request with a workload exit is never cached, because an exit may answer differently each
    time.

    Raises:
        MissingSnapshotError: no such snapshot, or no valid one.
        MissingLakeError: the lake has no snapshots at all.
        UsageError: an option of the request is invalid.
    """
    check_words(words_of(request))
    version = None if request.exit_function else plan_cache.current(lake)
    if version is None:
        return explain(lake, request)
    page = page_of(version.snapshot(lake, request.snapshot_id), request.semantics)
    return explain_on(page, version.catalog, request)


def explain_on(
    page: Page, catalog: SnapshotCatalog, request: ExplainRequest, answer: PutPlan | None = None
) -> Explanation:
    """Explain a request in a page's snapshot. Pass `answer` if its plan is already known."""
    put = put_of(request, page.snapshot.snapshot_id)
    plan = answer or answer_on(page, put, spark_hash(put))
    sender = page.recent.get(("sender", put), lambda: _sender(page, catalog, put, plan))
    return explained(request, plan, sender, paths_on(page))


def _sender(page: Page, catalog: SnapshotCatalog, put: Request, plan: PutPlan) -> SenderDetails:
    snapshot, qmgr, snapshot_id = page.snapshot, put.qmgr, put.snapshot_id
    topology = snapshot.topology_for([put])

    def of_qmgr() -> tuple[int, dict[str, str], tuple[str, ...]]:
        has_view = (
            snapshot.names(x, c.QMGR, lambda col: among(col(c.OBSERVER), [qmgr])) - {qmgr}
            for x in _VIEWED
        )
        view = dict.fromkeys(_VIEWED, EVERYBODY)
        if any(has_view):
            view = observers_of(qmgr, snapshot_id, topology)
        epoch = reset_epoch(snapshot, qmgr, catalog.valid_up_to(snapshot_id))
        return epoch, view, partly_shown(qmgr, snapshot_id, topology, view)

    epoch, view, partly = page.recent.get(("qmgr", qmgr), of_qmgr)
    clusters = frozenset(x[c.INSTANCE_CLUSTER] for x in plan.candidates)
    lookup = ("asks", qmgr, plan.plan[c.FIRST_OPEN], clusters)
    return SenderDetails(
        epoch,
        qmgr in snapshot.qmgrs(),
        page.recent.get(lookup, lambda: asked_by(plan, topology)),
        view,
        authority_note(snapshot, put, plan),
        partly,
        stays_note(put, plan, topology, page.ladder.semantics.edition),
    )


def page_of(snapshot: Snapshot, semantics: Semantics) -> Page:
    """Return a snapshot's page, opening it the first time."""
    key = ("page", semantics)
    return snapshot.memo.get(key, lambda: opened(snapshot, semantics, snapshot.snapshot_id))


def paths_on(page: Page, links: Links | None = None) -> Paths:
    """Return a path engine that takes its plans from a page, and keeps them for later calls."""
    snapshot = page.snapshot

    def is_ready(put: Request) -> bool:
        viewpoint = page.viewpoints.get(put.qmgr)
        # A page's plans would send a publication back to where it came from.
        if viewpoint is None or (put.object_type == ObjectType.TOPIC and put.object_qmgr):
            return False
        end = end_of(put, viewpoint)
        return not page.is_begun or end is None or (put.qmgr, end) in page.plans

    def cached(requests: Collection[Request]) -> dict[Request, PutPlan]:
        # The engine plans the others together, where the page would take one pass for each.
        return {x: answer_on(page, x, spark_hash(x)) for x in requests if is_ready(x)}

    def start() -> Paths:
        return Paths(network_of(snapshot, snapshot.snapshot_id, links), page.ladder, cached)

    key = (states_of(snapshot, [XMITQ_LINKS.name]), frozenset((links or {}).items()))
    paths = page.paths.get(key, start)
    if len(paths.steps) > MOST_PLANS:
        page.paths = Memo(1)
    return paths


def opened(lake: TableSource, semantics: Semantics, snapshot_id: str) -> Page:
    """Open a page without plans. In a small snapshot, gather what each queue manager knows."""
    snapshot = Snapshot.of(lake, snapshot_id)
    snapshot.check()
    page = Page(snapshot, Ladder(semantics), Network(snapshot).snapshot)
    tables = ("queue_managers", "cluster_channels", "queues")
    viewers = snapshot.qmgrs().union(*(snapshot.names(x, c.OBSERVER) for x in tables)) - {EVERYBODY}
    rows = sum(snapshot.select(x).num_rows for x in tables)
    # An edited snapshot is asked about only a few puts, so planning ahead would not pay.
    if len(viewers) * rows <= MOST_KNOWN and not snapshot.edits():
        topology, edition = read_topology(snapshot, [snapshot_id]), semantics.edition
        names = names_of(topology, edition)
        page.viewpoints = viewpoints(sorted(viewers), snapshot_id, topology, names, edition)
    return page


def answer_on(page: Page, put: Request, number: int) -> PutPlan:
    """Return the plan of a put, whose plan_id is `number`, planning it if necessary."""
    if not page.viewpoints:
        return page.recent.get(
            put, lambda: planned([put], page.snapshot.topology_for([put]), page.ladder)[put]
        )
    stranger = Viewpoint(QmgrView(put.qmgr), edition=page.ladder.semantics.edition)
    viewpoint = page.viewpoints.get(put.qmgr, stranger)
    end = end_of(put, viewpoint)
    found = None if end is None else page.plans.get((put.qmgr, end))
    # The first question plans even if it needs no plan itself, because the next one will.
    if not page.is_begun or (end is not None and found is None):
        with page.lock:
            _plan(page, put, viewpoint)
            found = None if end is None else page.plans[put.qmgr, end]
    if end is None or found is None:
        return PutPlan({**without_choice(put, viewpoint), c.PLAN_ID: number}, [], [])
    standing, plan = found
    row = {**plan_row_for(plan.plan, standing, put, viewpoint), c.PLAN_ID: number}
    # A put to another queue manager takes its queue's name there with it.
    named = {c.DEST_OBJECT: row[c.RESOLVED_OBJECT]} if end[0] == PlanKind.QMGR else {}
    return PutPlan(
        row,
        [{**x, **named, c.PLAN_ID: number} for x in plan.candidates],
        [{**x, **named} for x in plan.routes],
        plan.clwlmruc,
    )


def _plan(page: Page, request: Request, viewpoint: Viewpoint) -> None:
    """Plan the end of a put. The first time, also plan all other ends, the sender's first.

    The same put of the other queue managers is planned with it: it is often the next question.
    """
    if len(page.plans) > MOST_PLANS:
        page.plans.clear()
    snapshot_id = page.snapshot.snapshot_id
    senders = [viewpoint] if page.is_begun else [viewpoint, *page.viewpoints.values()]
    others = chain.from_iterable(puts_of(snapshot_id, x) for x in senders)
    alike = (request._replace(qmgr=qmgr) for qmgr in page.viewpoints)
    missing: dict[tuple[str, End], Request] = {}
    for put in chain([request], others, alike):
        qmgr = put.qmgr
        end = end_of(put, page.viewpoints.get(qmgr, viewpoint))
        if end is not None and (qmgr, end) not in page.plans:
            missing.setdefault((qmgr, end), put)
        if len(missing) == MOST_ENDS:
            break
    if missing:
        puts = list(missing.values())
        answers = planned(puts, page.snapshot.topology_for(puts), page.ladder)
        page.plans |= {key: (standing, answers[standing]) for key, standing in missing.items()}
    page.is_begun = True
