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

from pyspark.sql import functions as F
from pyspark.sql.types import LongType, StringType, StructField, StructType

from clwl_spark.checks.snapshot import flow_findings
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.store.history import table_states
from clwl_spark.mq.algorithm.resolution import Request
from clwl_spark.mq.algorithm.rules import NEWEST, RECENTLY_USED, Semantics
from clwl_spark.mq.vocabulary import Bind, ObjectType, PlanKind, Reach, Via
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.failure_findings import put_failures
from clwl_spark.routing.paths.findings import Finding, Impact
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.later_hops import with_later_hops
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Links, open_network
from clwl_spark.routing.paths.put_plans import (
    UNKNOWN_NAME_REASONS,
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
from clwl_spark.snapshots.history_resets import consecutive_pairs
from clwl_spark.snapshots.snapshot import Memo, Snapshot, is_in
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.snapshots.views import (
    DEFAULT_OBSERVER,
    TopologyFrames,
    incomplete_repository_views,
    observers_by_table,
    repositories_to_ask,
    repository_clusters,
)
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
from clwl_spark.tools.explain.caveats import authority_note, collect_caveats, local_publication_note
from clwl_spark.tools.explain.wording import with_reasons
from clwl_spark.tools.shared.fixes import FixCheck, simulate_fixes

_LAST_HISTORY: Final = "the history after the last routed batch"
_MAX_CACHED_SENDERS: Final = 500
_VIEW_TABLES: Final = ("cluster_channels", "queues", "topics")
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


@dataclass(frozen=True, slots=True)
class SenderDetails:
    """Facts about the putting queue manager that the plan does not contain.

    Attributes:
        reset_epoch: the number of known resets of its history, up to the snapshot.
        is_defined: the snapshot contains its own definitions.
        asks: the full repositories that it asks about unknown names; itself if it is one.
        view: as in `Explanation`.
        authority: the result of `authority_note`.
        partly: the tables for which its own view is used although it is incomplete.
        stays: the result of `local_publication_note`.
    """

    reset_epoch: int
    is_defined: bool
    asks: Sequence[str] = ()
    view: Mapping[str, str] = field(default_factory=dict)
    authority: str = ""
    partly: Sequence[str] = ()
    stays: str = ""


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
    put = planning_request(request, snapshot.snapshot_id)
    # `paths` always plans such a publication as a later hop, but here it is the first hop, which
    # can have another plan. So it is planned separately.
    if put.object_type == ObjectType.TOPIC and bool(put.object_qmgr):
        answer = plan_requests([put], snapshot.topology_for([put]), paths.rule_set)[put]
    else:
        answer = paths.plans_of([put])[put]
    return build_explanation(request, answer, _sender_details(paths, catalog, put, answer), paths)


def _sender_details(
    paths: Paths, catalog: SnapshotCatalog, put: Request, plan: PutPlan
) -> SenderDetails:
    """Collect the background on the putting queue manager that `clwl explain` reports.

    That is its cluster cache, full repositories, resets of its balancing counters and put
    authority. Some of the queries are cached in the snapshot.
    """
    snapshot = paths.network.snapshot
    qmgr = put.qmgr
    snapshot_id = put.snapshot_id
    sender_cache = snapshot.memo.get("senders", lambda: Memo(_MAX_CACHED_SENDERS))
    topology = snapshot.topology_for([put])

    def has_own_view(table: str) -> bool:
        """Return whether the sender's own DISPLAY output shows other queue managers' objects."""
        seen = snapshot.names(table, c.QMGR, lambda col: is_in(col(c.OBSERVER), [qmgr]))
        return bool(seen - {qmgr})

    def of_qmgr() -> tuple[int, dict[str, str], tuple[str, ...]]:
        """Return the sender's number of resets, whose view it uses, and its incomplete tables."""
        view = dict.fromkeys(_VIEW_TABLES, DEFAULT_OBSERVER)
        if any(map(has_own_view, _VIEW_TABLES)):
            view = observers_by_table(qmgr, snapshot_id, topology)
        epoch = count_history_resets(snapshot, qmgr, catalog.valid_up_to(snapshot_id))
        return epoch, view, incomplete_repository_views(qmgr, snapshot_id, topology, view)

    epoch, view, incomplete = sender_cache.get(qmgr, of_qmgr)
    clusters = frozenset(candidate[c.INSTANCE_CLUSTER] for candidate in plan.candidates)
    # The repositories that the sender asks depend only on these values, so puts can share the
    # result.
    lookup_key = (qmgr, plan.plan[c.FIRST_OPEN], clusters)
    return SenderDetails(
        reset_epoch=epoch,
        is_defined=qmgr in snapshot.qmgrs(),
        asks=sender_cache.get(
            lookup_key, lambda: first_open_repositories(plan.plan, clusters, topology)
        ),
        view=dict(view),
        authority=authority_note(snapshot, put, plan),
        partly=incomplete,
        stays=local_publication_note(put, plan, topology),
    )


def apply_recent_use(lake: TableSource, request: ExplainRequest, answer: PutPlan) -> PutPlan:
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


def first_open_repositories(
    plan: Row, found_in: frozenset[str], topology: TopologyFrames
) -> list[str]:
    """Return the full repositories that a sender asks about an uncached name; [] if it is cached.

    A sender that is a full repository of all the candidates' clusters (`found_in`) answers itself.
    """
    # FIRST_OPEN is true if the plan relies on a name that the sender has not cached yet.
    if not plan[c.FIRST_OPEN]:
        return []
    if found_in and found_in <= repository_clusters(plan[c.QMGR], plan[c.SNAPSHOT_ID], topology):
        return [plan[c.QMGR]]
    return repositories_to_ask(plan[c.QMGR], plan[c.SNAPSHOT_ID], topology)


def build_explanation(
    request: ExplainRequest, answer: PutPlan, sender: SenderDetails, paths: Paths
) -> Explanation:
    """Build the result of `clwl explain`: a put's routes, path, warnings, failures and readers.

    `answer` is the plan of the put's first hop.
    """
    snapshot = paths.network.snapshot
    key = planning_request(request, paths.network.snapshot_id)
    flow = paths.flow(Put.of(key, str(request.bind), request.length))
    answer = apply_recent_use(snapshot, request, answer)
    plan = {**answer.plan, c.RESET_EPOCH: sender.reset_epoch}
    put = PlannedPut(snapshot, plan, answer.candidates, answer.routes, request.via == Via.CLUSTER)

    caveat_notes, caveat_warnings = collect_caveats([put])
    findings = flow_findings(paths, flow)
    readers = readers_for_put(put)
    excluded = excluded_subscriptions(paths, flow)
    warnings = []
    if plan[c.REASON] != 0 and not sender.is_defined:
        warnings.append(
            f"snapshot {plan[c.SNAPSHOT_ID]} has no definitions of queue manager {request.qmgr}. "
            "Check the name (names are case-sensitive), or ingest its definitions"
        )
    warnings += [
        *caveat_warnings,
        *_later_failures(flow),
        *(finding.summary for finding in findings if finding.impact == Impact.RISK),
        *reader_warnings(readers),
    ]
    notes = [
        *_assumption_notes(request, answer, sender),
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
        notes=notes,
        view=sender.view,
        causes=put_failures(put),
        misses_in_cluster=sender.is_defined and put.misses_in_cluster,
        readers=readers,
        fix_check=simulate_fixes(paths, [flow]),
    )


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


def count_history_resets(lake: TableSource, qmgr: str, snapshot_ids: Sequence[str]) -> int:
    pairs = consecutive_pairs(snapshot_ids)
    resets = lake.read_or_empty(SNAPSHOT_RESETS.name).where(
        (F.col(c.QMGR) == qmgr) & F.col(c.IS_RESET)
    )
    recorded = resets.select(c.SNAPSHOT_ID, c.PREVIOUS_ID).collect()
    return len(set(pairs).intersection(recorded))


def _later_failures(flow: Flow) -> list[str]:
    return [
        f"messages are {ending.phrase}: {ending.detail}"
        for ending, _ in flow.ranked()
        if ending.is_harm and ending.qmgr != flow.put.qmgr
    ]


def _first_open_note(qmgr: str, plan: Row, asks: Sequence[str]) -> str:
    """Describe what the full repositories in `asks` would answer about an uncached name."""
    name = plan[c.RESOLVED_QMGR if plan[c.KIND] == PlanKind.QMGR else c.RESOLVED_OBJECT]
    # A queue manager that asks only itself is a full repository.
    if list(asks) == [qmgr]:
        return (
            f"{qmgr} is a full repository, but its DISPLAY output was filtered or covers "
            f"only one object, so the definitions of {name} are used"
        )

    result = "no full repository can answer, so this result uses other queue managers' definitions"
    if plan[c.REASON] in UNKNOWN_NAME_REASONS:  # Only its own clusters can supply a name (P35).
        result = f"the lookup fails, because it is only in clusters that {qmgr} is not in"
    elif asks:
        result = f"it would learn this from {' and '.join(asks)}"
    return f"{qmgr} has not yet looked up {name} or a queue manager that hosts it; {result}"


def _assumption_notes(request: ExplainRequest, answer: PutPlan, sender: SenderDetails) -> list[str]:
    plan = answer.plan
    notes = []
    if plan[c.FIRST_OPEN]:
        notes.append(f"first open: {_first_open_note(request.qmgr, plan, sender.asks)}")
    # This is the note on why a publication stays on its queue manager.
    if sender.stays:
        notes.append(sender.stays)
    if any(row[c.ELIMINATED_BY] == RECENTLY_USED for row in answer.candidates):
        history = "an empty history" if request.empty_history else _LAST_HISTORY
        notes.append(
            f"rule {RECENTLY_USED} (CLWLMRUC) uses {history}; shares are long-run averages"
        )

    view = f"{request.qmgr} is assumed to know every object defined in its clusters"
    displayed = [table for table, observer in sender.view.items() if observer == request.qmgr]
    if displayed:
        view = f"remote {_tables_text(displayed)} come from {request.qmgr}'s own DISPLAY output"
        if sender.partly:
            view += f", which is incomplete for {_tables_text(sender.partly)}"
    notes.append(f"cluster view: {view}")
    if sender.authority:
        notes.append(sender.authority)
    return notes


def _tables_text(tables: Sequence[str]) -> str:
    """Name tables in prose, as in `cluster channels and queues`."""
    return " and ".join(tables).replace("_", " ")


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

        The result is None if the versions cannot be read without Spark.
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
