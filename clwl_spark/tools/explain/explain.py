"""Explain one put: its candidates, its routes and their shares.

A long-lived process keeps snapshots and plans in a `PlanCache`. Planning thousands of puts takes
little longer than planning one, so the first question about a small snapshot also plans all of
its entry points.

Source: SEMANTICS 1 to 5 and 7, P33, R4; CONTRACT, "JSON of a few commands".
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any, Final

from pyspark.sql.types import LongType, StringType, StructField, StructType

from clwl_spark.checks.snapshot import flow_findings
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import NEWEST, RECENTLY_USED, Semantics
from clwl_spark.mq.vocabulary import Bind, ObjectType, Reach, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.failure_findings import put_failures
from clwl_spark.routing.paths.findings import Finding, Impact
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.later_hops import with_later_hops
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Links, open_network
from clwl_spark.routing.paths.put_plans import (
    PlannedPut,
    PutPlan,
    candidate_order,
    plan_requests,
)
from clwl_spark.routing.paths.readers import (
    InstanceReaders,
    reader_notes,
    reader_warnings,
    readers_for_put,
    unread_share,
)
from clwl_spark.routing.paths.subscription_scopes import (
    ExcludedSubscription,
    excluded_subscriptions,
)
from clwl_spark.routing.paths.verdicts import Assessment, assess
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.rows import Row, json_list, optional_json, pick
from clwl_spark.rules.marking import Rule, keep_most_recently_used
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.snapshots.comparison import CONTENT
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.spark.frames import collect_dicts, frame_from_rows
from clwl_spark.tables import (
    BALANCE_HISTORY,
    ROUTE_CANDIDATES,
    ROUTE_PLANS,
    SNAPSHOT_CHANGES,
    SNAPSHOT_RESETS,
    SNAPSHOTS,
    XMITQ_LINKS,
)
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.caveats import collect_caveats
from clwl_spark.tools.explain.sender import (
    authority_note,
    cluster_view,
    count_history_resets,
    first_open_note,
    local_publication_note,
    view_note,
)
from clwl_spark.tools.explain.wording import with_reasons
from clwl_spark.tools.shared.fixes import FixCheck, simulate_fixes

_LAST_HISTORY: Final = "the history after the last routed batch"
_SENDER_FIELDS: Final = (StructField(c.QMGR, StringType()), StructField(c.CLWLMRUC, LongType()))


@dataclass(frozen=True, slots=True)
class ExplainRequest:
    """The put to explain, and the snapshot and rules to use.

    Attributes:
        object_name: a queue name or a topic string.
        snapshot_id: any snapshot, even a quarantined one; None for the latest valid one.
        via: LOCAL if an application puts the message, CLUSTER if it arrives over a cluster channel.
        scope: ALL, or QMGR to keep a publication on its queue manager.
        bind: decides when the choice is made, but not what it chooses from.
        empty_history: apply rule 15 to an empty history, not to that of the last routed batch.
        length: the message length in bytes; 0 skips the MAXMSGL checks.
    """

    qmgr: str
    object_name: str
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE.value
    snapshot_id: str | None = None
    via: str = Via.LOCAL.value
    scope: str = Reach.ALL.value
    bind: str = Bind.AS_Q_DEF.value
    semantics: Semantics = NEWEST
    exit_function: Rule | None = None
    empty_history: bool = False
    length: int = 0


@dataclass(frozen=True, slots=True)
class Explanation:
    """Where a put goes, and why each other candidate is eliminated.

    Attributes:
        plan: the columns of `tables.ROUTE_PLANS`.
        candidates: the columns of `tables.ROUTE_CANDIDATES` and `why`, in route order.
        routes: in route order, and copy by copy for a publication. A local route has the channel
            and cluster of its CLUSRCVR, and no transmission queue.
        flow: how the messages end, after all hops.
        view: by table, whose view of remote objects is used: the sender's, or the default `*`.
        causes: why the put fails, or why some of its routes do.
        misses_in_cluster: the put fails on a name that the full repositories could have supplied.
        readers: the queue instances that the routes lead to, and whether anything reads them.
        fix_check: the simulated result of the suggested MQSC, if there is any.
        findings: the faults on the whole path, with the keys that `diagnose` gives them.
        excluded: the matching subscriptions that a scope keeps a publication from.
        later_failures: those of `warnings` that report a failure on another queue manager.
    """

    request: ExplainRequest
    plan: Row
    candidates: Sequence[Row]
    routes: Sequence[Row]
    flow: Flow
    warnings: Sequence[str] = ()
    notes: Sequence[str] = ()
    view: Mapping[str, str] = field(default_factory=dict)
    causes: Sequence[Finding] = ()
    misses_in_cluster: bool = False
    readers: Sequence[InstanceReaders] = ()
    fix_check: FixCheck | None = None
    findings: Sequence[Finding] = ()
    excluded: Sequence[ExcludedSubscription] = ()
    later_failures: Sequence[str] = ()

    @property
    def assessment(self) -> Assessment:
        """The verdict (ok, harm or unknown) on whether the put's messages arrive, over all hops."""
        return assess(self.flow)

    @property
    def unread_share(self) -> float | None:
        """The share of messages that go to queues without a reader; None if IPPROCS is unknown."""
        return unread_share(self.readers)

    def to_json(self) -> dict[str, Any]:
        return {
            **self.assessment.to_json(),
            **self.flow.to_json(),
            "plan": self.plan,
            "candidates": list(self.candidates),
            "routes": list(self.routes),
            "excluded_subscriptions": json_list(self.excluded),
            "view": dict(self.view),
            "notes": list(self.notes),
            "warnings": list(self.warnings),
            "causes": [cause.to_put_json() for cause in self.causes],
            "findings": json_list(self.findings),
            "fix_check": optional_json(self.fix_check),
            "readers": [asdict(instance) for instance in self.readers],
            "unread_share": self.unread_share,
        }


def explain(lake: TableSource, request: ExplainRequest) -> Explanation:
    """Explain where a put's messages go. The lake need not have been routed.

    Raises:
        MissingSnapshotError: the snapshot does not exist, or none is valid.
        MissingLakeError: the lake has no snapshots.
        UsageError: an option of the request is invalid.
    """
    _check_request(request)
    catalog = snapshot_catalog(lake)
    network = open_network(lake, catalog.chosen(request.snapshot_id))
    rules = RuleSet(request.semantics, request.exit_function)
    return explain_with_paths(Paths(network, rules), catalog, request)


def explain_with_paths(
    paths: Paths, catalog: SnapshotCatalog, request: ExplainRequest
) -> Explanation:
    """Explain where a put goes and why, reusing the snapshot and cached routes in `paths`."""
    snapshot = paths.network.snapshot
    key = planning_request(request, snapshot.snapshot_id)
    # `paths` always plans such a publication as a later hop, but here it is the first hop, which
    # can have another plan. So it is planned separately.
    if key.object_type == ObjectType.TOPIC and bool(key.object_qmgr):
        answer = plan_requests([key], snapshot.topology_for([key]), paths.rule_set)[key]
    else:
        answer = paths.plans_of([key])[key]
    flow = paths.flow(Put.of(key, str(request.bind), request.length))
    answer = _apply_recent_use(snapshot, request, answer)
    plan = {**answer.plan, c.RESET_EPOCH: count_history_resets(snapshot, catalog, request.qmgr)}
    put = PlannedPut(snapshot, plan, answer.candidates, answer.routes, request.via == Via.CLUSTER)

    caveat_notes, caveat_warnings = collect_caveats([put])
    findings = flow_findings(paths, flow)
    readers = readers_for_put(put)
    excluded = excluded_subscriptions(paths, flow)
    view = cluster_view(snapshot, request.qmgr)
    later_failures = [
        f"messages are {ending.phrase}: {ending.detail}"
        for ending, _ in flow.ranked()
        if ending.is_harm and ending.qmgr != request.qmgr
    ]
    is_defined = request.qmgr in snapshot.qmgrs()
    warnings = []
    if put.reason and not is_defined:
        warnings.append(
            f"snapshot {snapshot.snapshot_id} has no definitions of queue manager {request.qmgr}. "
            "Check the name (names are case-sensitive), or ingest its definitions"
        )
    warnings += [
        *caveat_warnings,
        *later_failures,
        *(finding.summary for finding in findings if finding.impact == Impact.RISK),
        *reader_warnings(readers),
    ]
    notes = [
        first_open_note(put),
        local_publication_note(put),
        _recent_use_note(request, answer),
        view_note(put, view),
        authority_note(put),
        *caveat_notes,
        *reader_notes(snapshot, readers),
        *(subscription.text for subscription in excluded),
    ]
    algorithm = request.semantics.algorithm
    # Callers may modify the rows, and the plan is cached, so they get copies.
    return Explanation(
        excluded=excluded,
        request=request,
        plan=pick(plan, ROUTE_PLANS.names),
        candidates=with_reasons(
            answer.candidates, ROUTE_CANDIDATES.names, request.qmgr, request.via, algorithm
        ),
        routes=[dict(route) for route in answer.routes],
        flow=flow,
        findings=findings,
        warnings=warnings,
        later_failures=later_failures,
        notes=list(filter(None, notes)),
        view=view,
        causes=put_failures(put),
        misses_in_cluster=is_defined and put.misses_in_cluster,
        readers=readers,
        fix_check=simulate_fixes(paths, [flow]),
    )


def _apply_recent_use(lake: TableSource, request: ExplainRequest, answer: PutPlan) -> PutPlan:
    """Mark the candidate routes that CLWLMRUC (rule 15) eliminates, given the sender's recent use.

    The routes and their long-run shares do not change.

    `answer` is the put's plan. A copy with the marked candidates is returned.

    Source: SEMANTICS R4.
    """
    remote = Counter(
        candidate[c.CHOICE]
        for candidate in answer.candidates
        if candidate[c.ELIMINATED_BY] is None and not candidate[c.IS_LOCAL]
    )
    limit = answer.clwlmruc
    # CLWLMRUC eliminates nothing unless some choice has more remote routes than it allows.
    if limit is None or max(remote.values(), default=0) <= limit:
        return answer
    history = lake.read_or_empty(BALANCE_HISTORY.name, c.QMGR, [request.qmgr])
    if request.empty_history:
        history = frame_from_rows(lake.spark, [], BALANCE_HISTORY.schema)
    rows = [
        {**candidate, c.QMGR: request.qmgr, c.CLWLMRUC: limit} for candidate in answer.candidates
    ]
    types = StructType([*ROUTE_CANDIDATES.schema, *_SENDER_FIELDS])
    marked = keep_most_recently_used(frame_from_rows(lake.spark, rows, types), history)
    candidates = collect_dicts(marked.select(*ROUTE_CANDIDATES.names))
    return replace(answer, candidates=sorted(candidates, key=candidate_order))


def _recent_use_note(request: ExplainRequest, answer: PutPlan) -> str:
    if all(candidate[c.ELIMINATED_BY] != RECENTLY_USED for candidate in answer.candidates):
        return ""
    history = "an empty history" if request.empty_history else _LAST_HISTORY
    return f"rule {RECENTLY_USED} (CLWLMRUC) uses {history}; shares are long-run averages"


_ENUM_OPTIONS: Final[Mapping[str, type[StrEnum]]] = {
    "object_type": ObjectType,
    "via": Via,
    "bind": Bind,
    "scope": Reach,
}
"""The options of a put that take one of a fixed set of values."""


def _check_request(request: ExplainRequest) -> None:
    check_put_options({name: getattr(request, name) for name in _ENUM_OPTIONS})


def check_put_options(options: Mapping[str, str]) -> None:
    """Raise UsageError if a value of object_type, via, bind or scope is invalid."""
    for name, value in options.items():
        allowed = list(_ENUM_OPTIONS[name])
        if value not in allowed:
            raise UsageError(f"invalid {name} '{value}': use one of {', '.join(allowed)}")


def planning_request(request: ExplainRequest, snapshot_id: str) -> Request:
    """Convert the options of `clwl explain` to a `Request`, the key of a put's routes."""
    stays_local = request.object_type == ObjectType.TOPIC and request.scope == Reach.QMGR
    return Request(
        snapshot_id,
        request.qmgr,
        str(request.object_type),
        request.object_name,
        request.object_qmgr,
        str(request.via),
        Reach.QMGR.value if stays_local else None,
    )


MAX_ESTATE_SIZE: Final = 200_000
"""Entry points are listed only if the queue managers times the rows are at most this."""

MAX_PLANNED_AHEAD: Final = 5_000
"""More entry points than this would delay the first answer by several seconds."""

MAX_CACHED_PLANS: Final = 100_000
"""A path engine with more plans is replaced, which bounds its memory."""

_LOOKAHEAD_BATCH: Final = 1_000
_MAX_CACHED_SNAPSHOTS: Final = 4
_CACHED_TABLES: Final = (
    *(table.name for table in (SNAPSHOTS, SNAPSHOT_CHANGES, SNAPSHOT_RESETS)),
    *CONTENT,
)


@dataclass(frozen=True, slots=True)
class LakeVersion:
    """A lake's list of snapshots, and its recently used snapshots, at one version of its tables."""

    catalog: SnapshotCatalog
    snapshots: Memo = field(default_factory=lambda: Memo(_MAX_CACHED_SNAPSHOTS))

    def snapshot(self, lake: TableSource, name: str | None) -> Snapshot:
        """Return the named MQ configuration snapshot, or the latest valid one, from a cache."""
        snapshot_id = self.catalog.chosen(name)
        return self.snapshots.get(snapshot_id, lambda: Snapshot.of(lake, snapshot_id))


@dataclass(frozen=True, slots=True)
class PlanCache:
    """The cached snapshots and plans of one lake. Several threads can use it at once."""

    _latest: Memo = field(default_factory=lambda: Memo(1))

    def current(self, lake: TableSource) -> LakeVersion | None:
        """Return the cache of configuration snapshots for the Delta tables' current versions.

        The result is None if a table shows no versions.
        """
        versions = table_states(lake, _CACHED_TABLES)
        if versions is None:
            return None
        return self._latest.get(versions, lambda: LakeVersion(snapshot_catalog(lake)))


def explain_cached(
    plan_cache: PlanCache, lake: TableSource, request: ExplainRequest
) -> Explanation:
    """Explain where a put's messages go, using and filling a cache of snapshots and routes.

    A request with a workload exit is never cached, because an exit may answer differently each
    time.
    """
    _check_request(request)
    version = None if request.exit_function else plan_cache.current(lake)
    if version is None:
        return explain(lake, request)
    snapshot = version.snapshot(lake, request.snapshot_id)
    return explain_with_paths(cached_paths(snapshot, request.semantics), version.catalog, request)


def cached_paths(snapshot: Snapshot, semantics: Semantics, links: Links | None = None) -> Paths:
    """Return the route predictor (`Paths`) that is cached with a snapshot, or create it.

    It is replaced when the links between transmission queues and channels change. Once it holds too
    many plans, it is returned one last time and the next call starts a new one.
    """
    # A `Memo(1)` keeps only its latest entry, so a new key replaces the old predictor.
    latest = snapshot.memo.get(("paths", semantics), lambda: Memo(1))

    def start() -> Paths:
        """Create a `Paths` that calls `_plan_ahead` when it is first asked about a put."""
        paths = Paths(open_network(snapshot, snapshot.snapshot_id, links), RuleSet(semantics))

        # `paths` itself does not plan ahead, so `_plan_ahead` can use it without calling itself.
        def ahead(requests: Collection[Request]) -> Mapping[Request, PutPlan]:
            return snapshot.memo.get(("ahead", semantics), lambda: _plan_ahead(paths, requests))

        return Paths(paths.network, paths.rule_set, ahead)

    key = (table_states(snapshot, [XMITQ_LINKS.name]), frozenset((links or {}).items()))
    kept = latest.get(key, start)
    if len(kept.plans) > MAX_CACHED_PLANS:
        latest.clear()
    return kept


def _plan_ahead(paths: Paths, requests: Collection[Request]) -> Mapping[Request, PutPlan]:
    """Precompute the routes of `requests` and all other possible puts, to speed up later queries.

    The result is empty for a large or edited snapshot.
    """
    network = paths.network
    snapshot = network.snapshot
    # An edited snapshot is asked about only a few puts, so planning ahead would not pay.
    if snapshot.edits():
        return {}
    rows = sum(snapshot.select(table).num_rows for table in ("cluster_channels", "queues"))
    puts = entry_points(network) if len(snapshot.qmgrs()) * rows <= MAX_ESTATE_SIZE else []
    if not 0 < len(puts) <= MAX_PLANNED_AHEAD:
        return {}

    first_hops = [*requests, *(put.request(snapshot.snapshot_id) for put in puts)]
    all_hops: list[Request] = []
    for start in range(0, len(first_hops), _LOOKAHEAD_BATCH):
        all_hops += with_later_hops(network, first_hops[start : start + _LOOKAHEAD_BATCH])
    paths.plans_of(all_hops)
    return paths.plans
