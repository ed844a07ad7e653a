"""Simulate a change to a snapshot, or the failure of each of its components in turn."""

import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Final, Generic, TypeVar

from clwl_spark.analyses.explain.explain import Explanation, LakeVersion, PlanCache, explain_on
from clwl_spark.analyses.explain.explain import explain as explain_uncached
from clwl_spark.analyses.options import Method, Swept
from clwl_spark.analyses.review.result import Kind, Review
from clwl_spark.analyses.review.review import Criteria, review_change
from clwl_spark.analyses.review.scripts import read_scripts, run_statements
from clwl_spark.analyses.review.statements import Statement
from clwl_spark.analyses.shares.expected import PutVolume
from clwl_spark.analyses.sweep import SWEPT_KINDS, SweepResult, sweep_of
from clwl_spark.analyses.trace import Trace
from clwl_spark.analyses.what_if.comparison import replay
from clwl_spark.analyses.what_if.on_plans import (
    Basis,
    Workload,
    compare_plans,
    lake_puts,
    length_limits,
    one_each,
    possible_workload,
)
from clwl_spark.analyses.what_if.result import WhatIf, hosts_added
from clwl_spark.errors import UsageError, did_you_mean
from clwl_spark.mq import jms
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.paths.changes.apply import Sides, changed_by_words, changed_to
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.changes.parser import understood
from clwl_spark.paths.compare import Comparison
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network, entry_points, network_of
from clwl_spark.paths.verdicts import Assessment, Verdict
from clwl_spark.planning.plans import RuleSet
from clwl_spark.routing.options import of_lake, route_options
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.services.explain import ExplainOptions, explain
from clwl_spark.services.review import script_texts, simulated_change
from clwl_spark.services.trace import TraceOptions, trace
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.snapshot import Memo, Snapshot
from clwl_spark.snapshots.views import check_qmgr
from clwl_spark.store.history import states_of
from clwl_spark.store.lake import Lake
from clwl_spark.tables import (
    MESSAGES,
    REJECTED_MESSAGES,
    ROUTED,
    SNAPSHOTS,
    TOPOLOGY_TABLES,
    WITH_MESSAGES,
)
from clwl_spark.text.lists import listed
from clwl_spark.time_options import Moment

_Answer = TypeVar("_Answer", Explanation, Trace)

_MOST_PLANS: Final = 100_000
_MOST_CHANGES: Final = 8
"""Changed snapshots that a long-lived context keeps for each snapshot."""


@dataclass(frozen=True, slots=True)
class WhatIfOptions:
    """A change, and the snapshot to apply it to. The fields are options of `clwl what-if`.

    The commands in `change` are applied in order, after the scripts. A put is a `PutVolume` or
    `QM:OBJECT[=COUNT]`.
    """

    change: Sequence[str] = ()
    script: Sequence[str | Path] = ()
    to: str | None = None
    puts: Sequence[str | PutVolume] = ()
    method: str = Method.AUTO
    snapshot: str | None = None
    at: Moment | None = None

    def __post_init__(self) -> None:
        if bool(self.change or self.script) == (self.to is not None):
            raise UsageError(
                "specify either MQSC commands or scripts, or to=SNAPSHOT, but not both"
            )
        if self.method not in tuple(Method):
            raise UsageError(f"unknown --method {self.method!r}. Valid values: {', '.join(Method)}")
        if self.puts and self.method == Method.REPLAY:
            raise UsageError(
                "--method replay routes the lake's messages, so it cannot be combined with --put. "
                "Remove one of them"
            )
        # Report typing errors before an engine is started.
        for change in self.change:
            understood(change)
        for put in self.puts:
            _put(put)

    def footprint(self) -> TableAccess:
        """Return the tables that it reads. The lake's outcomes stand for those of a replay."""
        reads = WITH_MESSAGES if self.method == Method.PLANS else ROUTED
        return TableAccess(TOPOLOGY_TABLES if self.puts else reads, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class SweepOptions:
    """The options of `clwl what-if --sweep`. A put is a `PutVolume` or `QM:OBJECT[=COUNT]`."""

    sweep: Sequence[str] = (Swept.CHANNELS,)
    puts: Sequence[str | PutVolume] = ()
    snapshot: str | None = None
    at: Moment | None = None

    def footprint(self) -> TableAccess:
        """Return the tables that it reads."""
        return TableAccess(TOPOLOGY_TABLES if self.puts else WITH_MESSAGES, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class BeforeAndAfter(Generic[_Answer]):
    """The explanation or trace of one put, before and after a change."""

    before: _Answer
    after: _Answer

    def to_json(self) -> dict[str, Any]:
        """Return both documents."""
        return {"before": self.before.to_json(), "after": self.after.to_json()}


def what_if(context: Context, options: WhatIfOptions) -> WhatIf:
    """Compare whole flows before and after a change. The lake is not changed.

    The first-hop figures come from a replay of the lake's messages by default. If puts are given
    or the lake has no messages, they come from long-run shares.

    Raises:
        NothingHitError: a command names an unknown object, or changes nothing.
        UnknownQueueManagerError: a put names a queue manager that the snapshot does not define.
        MissingLakeError: a replay is requested, and the lake has no messages table.
    """
    started, lake = time.monotonic(), context.lake
    sides, effect = _change(context, _version(context), options)
    snapshot_id = sides.original.snapshot_id
    described = (*map(str, options.script), *map(without_passwords, options.change))
    if options.to is not None:
        described = (f"snapshot {options.to}",)
    if options.method == Method.REPLAY:
        lake.expect(MESSAGES.name)
    context.progress("planning", 0, 1)
    workload = _traffic(lake, effect.before, options.puts, sides.changed) or possible_workload(
        effect
    )
    # That a stopped queue manager puts nothing is harm only if it is known to have traffic.
    silent = () if workload.basis.is_traffic else sides.down
    messages = {x: count for x, count in workload.messages.items() if x.qmgr not in silent}
    compare = partial(
        effect.comparison, messages, all_matter=bool(options.puts), known=workload.flows
    )
    # A review cannot end a queue manager, so that is judged as the sweep judges it.
    only = compare() if options.puts or sides.down else None
    review = _review(context, options, sides, effect, workload, only)
    flows = only or compare()  # The review has planned these puts among all the others.
    findings = [x for x in review.concerns if x.verdict != Verdict.OK or x.kind == Kind.STOPPED]
    unchecked = [x.summary for x in findings if x.kind == Kind.NOT_CHECKED]
    if sides.down and not workload.basis.is_traffic:
        unchecked.append(f"replies addressed to {listed(sides.down)}, as no messages are loaded")
    context.progress("planning", 1, 1)
    may_replay = options.method == Method.AUTO and workload.basis == Basis.MESSAGES
    if options.method == Method.REPLAY or may_replay:
        routing = of_lake(route_options(context.settings), lake)
        moves, details = replay(lake, sides, flows.changes, routing, context.progress), None
    else:
        moves, details = compare_plans(effect, workload, flows.changes)
    return WhatIf(
        snapshot_id,
        described,
        moves,
        hosts_added(lake, snapshot_id, sides, moves.by_object, effect.before.ladder),
        round(time.monotonic() - started, 3),
        sides.down,
        sides.commands,
        details,
        flows,
        _assessment(review, flows, counts_flows=only is not None),
        findings,
        unchecked,
    )


def _review(
    context: Context,
    options: WhatIfOptions,
    sides: Sides,
    effect: Effect,
    workload: Workload,
    only: Comparison | None,
) -> Review:
    """Judge the change as `clwl review` does, reusing the plans that the what-if has made."""
    network, run = effect.before.network, None
    if options.to is None:
        scripts = script_texts([*map(Path, options.script)])
        statements, rejects = read_scripts(network, scripts, None)
        statements += (
            Statement(qmgr, text, f"--change for {qmgr}", number)
            for qmgr, own in sides.commands.items()
            for number, text in enumerate(own if options.change else (), 1)
            if not text.startswith("*")
        )
        run = run_statements(network, statements, rejects, sides.changed)
    criteria = Criteria(
        effect.before.ladder,
        workload.messages if workload.basis.is_traffic else {},
        only_verdict=True,
        checks_order=bool(options.script or options.change[1:]),
    )
    return review_change(simulated_change(context, effect, run), criteria, effect, only)


def _assessment(review: Review, flows: Comparison, *, counts_flows: bool) -> Assessment:
    """Return the review's verdict, in the words of the compared flows if they lead to the same."""
    own, reviewed = flows.assessment, review.assessment
    order = [*Verdict].index
    if counts_flows and order(own.verdict) <= order(reviewed.verdict):
        return own
    return own if own.verdict == reviewed.verdict else reviewed


def explain_change(
    context: Context, options: WhatIfOptions, put: ExplainOptions
) -> BeforeAndAfter[Explanation]:
    """Explain one put before and after a change. The snapshot is that of `options`."""
    version = _version(context)
    sides, effect = _change(context, version, options)
    original, changed = sides.original, sides.changed
    before = explain(context, replace(put, snapshot=original.snapshot_id, at=None))
    request = replace(before.request, snapshot_id=changed.snapshot_id)
    if request.exit_function is not None:
        return BeforeAndAfter(before, explain_uncached(changed, request))
    return BeforeAndAfter(before, explain_on(effect.after, version.catalog, request))


def trace_change(
    context: Context, options: WhatIfOptions, put: TraceOptions
) -> BeforeAndAfter[Trace]:
    """Trace one put before and after a change. The snapshot is that of `options`."""
    sides = changed_snapshot(context, options)
    before, after = (
        trace(Context(x, context.settings), replace(put, snapshot=x.snapshot_id, at=None))
        for x in (sides.original, sides.changed)
    )
    return BeforeAndAfter(before, after)


def changed_snapshot(context: Context, options: WhatIfOptions) -> Sides:
    """Return the snapshot before and after a change. Each side can be read like a lake."""
    return _change(context, _version(context), options)[0]


def change_effect(context: Context, options: WhatIfOptions) -> Effect:
    """Return the effect of a change on flows. A long-lived context shares it with `what_if`."""
    return _change(context, _version(context), options)[1]


def _version(context: Context) -> LakeVersion:
    cached = context.cache(PlanCache).current(context.source) if context.is_long_lived else None
    return cached or LakeVersion(snapshot_catalog(context.source))


def _change(context: Context, version: LakeVersion, options: WhatIfOptions) -> tuple[Sides, Effect]:
    """Apply the change, or find it among the recent ones."""
    name = context.snapshot(options.snapshot, options.at) if options.at else options.snapshot
    snapshot = version.snapshot(context.source, name)
    paths, cache = _paths(snapshot, context.ladder())

    def apply() -> tuple[Sides, Effect]:
        if options.to is not None:
            sides = changed_to(snapshot, snapshot.snapshot_id, version.catalog.chosen(options.to))
            sides.changed.check()
        else:
            changes, scripts = [*map(understood, options.change)], [*map(Path, options.script)]
            statements, _ = read_scripts(paths.network, script_texts(scripts), None)
            acts = any(not x.is_stored and x.words != ("START", "CHANNEL") for x in statements)
            # Snapshots hold neither secrets nor client channels, so no row would differ.
            texts = (*options.change, *(x.text for x in statements))
            acts |= any(without_passwords(x) != x or "CLNTCONN" in x.upper() for x in texts)
            qmgrs = {x.file: x.qmgr for x in statements if x.qmgr in paths.network.defined}
            sides = changed_by_words(
                snapshot, snapshot.snapshot_id, changes, scripts, qmgrs=qmgrs, acts=acts
            )
        return sides, Effect(paths, Network(sides.changed, paths.network.stated))

    # A script may have been edited.
    return apply() if options.script else cache.get((tuple(options.change), options.to), apply)


def _paths(snapshot: Snapshot, ladder: RuleSet) -> tuple[Paths, Memo]:
    """Return the paths before any change, and the cache for what is derived from them."""
    network = network_of(snapshot, snapshot.snapshot_id)
    fresh = Paths(network, ladder), Memo(_MOST_CHANGES)
    # An exit may answer differently each time.
    if ladder.exit_function is not None:
        return fresh
    latest = snapshot.memo.get("what-if", lambda: Memo(1))
    paths, cache = latest.get((ladder, *network.stated.items()), lambda: fresh)
    # Another key evicts paths that have grown too large.
    return (paths, cache) if len(paths.plans) < _MOST_PLANS else latest.get(object(), lambda: fresh)


def _has_messages(lake: Lake) -> bool:
    return lake.exists(MESSAGES.name) and lake.count(MESSAGES.name) > 0


def _traffic(
    lake: Lake, paths: Paths, puts: Sequence[str | PutVolume], changed: Snapshot
) -> Workload | None:
    """Return the given puts, else the lake's messages if it has any."""
    snapshot, name = paths.network.snapshot, paths.network.snapshot_id
    counts: dict[Put, float] = defaultdict(float)
    for put in map(_put, puts):
        check_qmgr(put.qmgr, snapshot.qmgrs() | changed.qmgrs(), name)
        counts[Put.of(put.request(name))] += put.messages
    if counts:
        return Workload(Basis.PUTS, counts, paths)
    limits = length_limits(snapshot, changed)

    def read() -> Workload | None:
        messages = _has_messages(lake) and lake_puts(lake, name, limits)
        return Workload(Basis.MESSAGES, messages, paths) if messages else None

    versions = states_of(lake, [MESSAGES.name, REJECTED_MESSAGES.name])
    latest = snapshot.memo.get("traffic", lambda: Memo(1))
    found = read() if versions is None else latest.get((versions, limits, id(paths)), read)
    if found is None or all(x.is_persistent for x in found.messages):
        return found
    merged = paths.merged_by_persistence(found.messages, Network(changed))
    apart = frozenset(x for x in merged if not x.is_persistent)
    return found.memo.get(("merged", apart), lambda: Workload(found.basis, merged, paths))


def sweep(context: Context, options: SweepOptions) -> SweepResult:
    """Fail each channel, queue manager or cluster in turn, and rank the failures by their cost.

    Raises:
        UsageError: a put or a kind of component is invalid.
        UnknownQueueManagerError: a put names a queue manager that the snapshot does not define.
    """
    kinds = dict.fromkeys(kind for x in options.sweep for kind in SWEPT_KINDS[_swept(x)])
    puts = [_put(x) for x in options.puts]
    network = network_of(context.lake, context.snapshot(options.snapshot, options.at))
    paths = Paths(network, context.ladder())
    workload = _traffic(context.lake, paths, puts, network.snapshot) or Workload(
        Basis.POSSIBLE, one_each(entry_points(network, addressed=False)), paths
    )
    return sweep_of(workload, kinds, context.progress)


def _swept(kind: str) -> Swept:
    if kind not in tuple(Swept):
        raise UsageError(
            f"unknown --sweep {kind!r}: {did_you_mean(kind, [x.value for x in Swept])}"
        )
    return Swept(kind)


def _put(put: str | PutVolume) -> PutVolume:
    """Parse `QM:OBJECT[=COUNT]`."""
    if isinstance(put, PutVolume):
        return put
    qmgr, colon, rest = put.partition(":")
    rest = jms.without_options(rest)
    name, equals, number = rest.rpartition("=")
    name, count = (name, number) if equals else (rest, "1")
    if not qmgr or not colon or not name or not count.isdecimal() or not int(count):
        raise UsageError(
            f"invalid --put {put}: expected QM:OBJECT or QM:OBJECT=COUNT with a positive "
            "count, such as QM1:ORDERS=3"
        )
    return PutVolume(qmgr, name, messages=float(count))
