"""Fast explanations in a long-lived process, from snapshots and plans that are kept in memory.

Planning thousands of puts takes little longer than planning one. So the first question about a
small snapshot also plans all of its entry points. Any other put is planned when it is asked about.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Final

from clwl_spark.delta.versions import states_of
from clwl_spark.mq.algorithm.request import Request
from clwl_spark.mq.algorithm.semantics import Semantics
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.entry_points import entry_points
from clwl_spark.paths.lookahead import with_later_hops
from clwl_spark.paths.network import Links, network_of
from clwl_spark.paths.put_plans import PutPlan
from clwl_spark.planning.plans import Ladder
from clwl_spark.snapshots.catalog import SnapshotCatalog, snapshot_catalog
from clwl_spark.snapshots.inspection import CONTENT
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.studies.explain.request import (
    ExplainRequest,
    Explanation,
    check_words,
    explain,
    explain_on,
    words_of,
)
from clwl_spark.tables import SNAPSHOT_CHANGES, SNAPSHOT_RESETS, SNAPSHOTS, XMITQ_LINKS

MOST_KNOWN: Final = 200_000
"""Entry points are listed only if the queue managers times the rows are at most this."""

MOST_AHEAD: Final = 5_000
"""More entry points than this would delay the first answer by several seconds."""

MOST_PLANS: Final = 100_000
"""A path engine with more plans is replaced, which bounds its memory."""

_GUESSED_AT_ONCE: Final = 1_000
_MOST_SNAPSHOTS: Final = 4
_READ: Final = (*(x.name for x in (SNAPSHOTS, SNAPSHOT_CHANGES, SNAPSHOT_RESETS)), *CONTENT)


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
    snapshot = version.snapshot(lake, request.snapshot_id)
    return explain_on(kept_paths(snapshot, request.semantics), version.catalog, request)


def kept_paths(snapshot: Snapshot, semantics: Semantics, links: Links | None = None) -> Paths:
    """Return a path engine that the snapshot keeps for later calls with the same links."""
    latest = snapshot.memo.get(("paths", semantics), lambda: Memo(1))

    def start() -> Paths:
        paths = Paths(network_of(snapshot, snapshot.snapshot_id, links), Ladder(semantics))

        def ahead(requests: Collection[Request]) -> Mapping[Request, PutPlan]:
            return snapshot.memo.get(("ahead", semantics), lambda: _plan_ahead(paths, requests))

        return Paths(paths.network, paths.ladder, ahead)

    key = (states_of(snapshot, [XMITQ_LINKS.name]), frozenset((links or {}).items()))
    kept = latest.get(key, start)
    if len(kept.plans) > MOST_PLANS:
        latest.clear()
    return kept


def _plan_ahead(paths: Paths, requests: Collection[Request]) -> Mapping[Request, PutPlan]:
    """Plan the first requests and, in a small snapshot, its entry points and their later hops."""
    network, snapshot = paths.network, paths.network.snapshot
    # An edited snapshot is asked about only a few puts, so planning ahead would not pay.
    if snapshot.edits():
        return {}
    rows = sum(snapshot.select(x).num_rows for x in ("cluster_channels", "queues"))
    puts = entry_points(network) if len(snapshot.qmgrs()) * rows <= MOST_KNOWN else []
    if not 0 < len(puts) <= MOST_AHEAD:
        return {}
    first = [*requests, *(x.request(snapshot.snapshot_id) for x in puts)]
    parts = (first[at : at + _GUESSED_AT_ONCE] for at in range(0, len(first), _GUESSED_AT_ONCE))
    paths.plans_of([x for part in parts for x in with_later_hops(network, part)])
    return paths.plans
