"""Share out the messages that one chooser sent elsewhere among the edits that are responsible.

A *chooser* is a put on the queue manager that chooses among the hosts. A *route* is a host and a
channel. The blank host stands for the puts that fail.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple, TypeVar

from clwl_spark.lakehouse.choice_changes.edits import Edit
from clwl_spark.mq.vocabulary import DEFAULT_MRUC, PlanKind
from clwl_spark.routing.paths.put_plans import PutPlan, shares_by_choice, topic_string
from clwl_spark.rows import sum_by
from clwl_spark.snapshots.views import DEFAULT_OBSERVER
from clwl_spark.tables import CHANNEL_STATUS, CLUSTER_CHANNELS, QUEUES, TOPICS
from clwl_spark.tables import columns as c

_Key = TypeVar("_Key")
_Route = tuple[str, str]
_Shares = Mapping[_Route, float]
_NOTHING: Final = 1e-9
_RULES: Final[Mapping[str, Collection[int]]] = {
    c.CLWLRANK: (3, 4),
    c.PUT_ENABLED: (5,),
    c.PUB_ENABLED: (5,),
    c.CLWLUSEQ: (6,),
    c.SUSPENDED: (7,),
    c.STATUS: (8, 9, 10, 11),
    c.NETPRTY: (12,),
    c.CLWLPRTY: (13, 14),
}
"""The rules that read each attribute."""
_BALANCING: Final = (c.CLWLWGHT, c.DEFBIND, c.CLWLMRUC)
"""The attributes that divide the messages among the routes, but eliminate none."""


class Effect(NamedTuple):
    """The messages that an edit moved, and the hosts whose share it raised and lowered."""

    edit: Edit
    messages: float
    gained: Collection[str]
    lost: Collection[str]


def can_affect(edit: Edit, plans: Collection[PutPlan]) -> bool:
    """Return whether an edit concerns an object that some plans of one chooser depend on."""
    table, observer, qmgr, name, column = edit.subject
    chooser = next(iter(plans)).plan[c.QMGR]
    if observer not in (DEFAULT_OBSERVER, chooser):
        return False
    if table == QUEUES.name:
        return any(name in _queue_names(plan) for plan in plans)
    if table == TOPICS.name:
        return any(topic_string(plan.plan) is not None for plan in plans)
    routes = {(row[c.DEST_QMGR], row[c.CHANNEL]) for plan in plans for row in plan.candidates}
    if table == CLUSTER_CHANNELS.name:
        # No plan needs to show a channel that is new or gone.
        return column == c.CLUSTER or (qmgr, name) in routes
    is_used = table != CHANNEL_STATUS.name or any(name == channel for _, channel in routes)
    return qmgr == chooser and is_used


def effects_of(
    edits: Sequence[Edit],
    before: PutPlan,
    now: PutPlan,
    received: Mapping[str, float],
    chosen: Collection[str],
) -> Iterator[Effect]:
    """Yield the effects of the edits that lie between two plans of a chooser.

    `received` counts by host the messages that were put under the later plan. `chosen` are the
    hosts that some message has chosen since the earlier one. The others have only older handles.
    """
    total = sum(received.values())
    old = _shares(before)
    new = _shares(now)
    # The new routes with the old weights separate the effect of the weights from the others.
    between = _shares(now, weights_of=before)
    eliminating = _responsible_for_routes(edits, before, now, _differences(old, between))
    weighting = _by_own_routes(
        [edit for edit in edits if edit.subject.column == c.CLWLWGHT], _differences(between, new)
    )

    # Count what the hosts really got, because bindings can keep messages where they were.
    old_hosts = _by_host(old)
    gains = _differences(old_hosts, _by_host(new))
    # The messages of a handle that was opened before the edits cannot move.
    free = {host: messages for host, messages in received.items() if host in chosen}
    free_total = sum(free.values())
    moved = sum(free.get(host, 0) - old_hosts.get(host, 0) * free_total for host in _gainers(gains))
    parts = [
        (eliminating, _differences(old_hosts, _by_host(between))),
        (weighting, _differences(_by_host(between), _by_host(new))),
    ]
    whole = sum(abs(gain) for _, differences in parts for gain in differences.values())
    for responsible, differences in parts:
        size = sum(map(abs, differences.values()))
        for edit, fraction in responsible.items() if size else ():
            yield _effect(edit, moved * fraction * size / whole, differences)

    # DEFBIND and CLWLMRUC leave the expected shares alone, and keep messages from following them.
    pinning = [edit for edit in edits if _pins(edit, before, now)]
    expected = {host: share * total for host, share in _by_host(new).items()}
    excess = {
        host: gain for host, gain in _differences(expected, received).items() if abs(gain) > 1
    }
    for edit in pinning:
        yield _effect(edit, sum(map(abs, excess.values())) / 2 / len(pinning), excess)


def _effect(edit: Edit, messages: float, gains: Mapping[str, float]) -> Effect:
    gained = _gainers(gains)
    return Effect(edit, messages, gained, gains.keys() - gained)


def _gainers(gains: Mapping[str, float]) -> list[str]:
    return [host for host, gain in gains.items() if gain > 0]


def _pins(edit: Edit, before: PutPlan, now: PutPlan) -> bool:
    """Return whether an edit of DEFBIND or CLWLMRUC alters the balancing over several hosts."""
    hosts = len(_by_host(_shares(now)))
    if edit.subject.column == c.DEFBIND:
        return hosts > 1 and before.plan[c.BIND_DEFAULT] != now.plan[c.BIND_DEFAULT]
    return edit.subject.column == c.CLWLMRUC and min(edit.values) < hosts


def _responsible_for_routes(
    edits: Sequence[Edit], before: PutPlan, now: PutPlan, differences: _Shares
) -> dict[Edit, float]:
    """Return the edits for which routes came or went, with fractions that add up to 1."""
    rules = {
        row[c.ELIMINATED_BY]
        for plan in (before, now)
        for row in plan.candidates
        if (row[c.DEST_QMGR], row[c.CHANNEL] or "") in differences
    }
    possible = [edit for edit in edits if edit.subject.column not in _BALANCING]
    by_rule = [edit for edit in possible if rules.intersection(_RULES.get(edit.subject.column, ()))]
    # The other attributes decide what the name resolves to, and which candidates there are.
    resolving = [edit for edit in possible if edit.subject.column not in _RULES]
    responsible = _by_own_routes([*by_rule, *resolving], differences)
    if responsible:
        return responsible
    # The edited object is no route itself, like an alias on the sender.
    indirect = by_rule or [edit for edit in resolving if edit.subject.table == QUEUES.name]
    indirect = indirect or resolving or possible
    return {edit: 1 / len(indirect) for edit in indirect}


def _by_own_routes(edits: Sequence[Edit], differences: _Shares) -> dict[Edit, float]:
    """Divide 1 among some edits, by how far the shares of the edited routes have changed."""
    sizes = {
        edit: sum(abs(gain) for route, gain in differences.items() if _is_on(edit, route))
        for edit in edits
    }
    whole = sum(sizes.values())
    return {edit: size / whole for edit, size in sizes.items() if size}


def _is_on(edit: Edit, route: _Route) -> bool:
    host, channel = route
    subject = edit.subject
    if subject.table == CHANNEL_STATUS.name:
        return subject.name == channel
    return subject.qmgr == host and (
        subject.table != CLUSTER_CHANNELS.name or subject.name == channel
    )


def _shares(put: PutPlan, weights_of: PutPlan | None = None) -> _Shares:
    """Return each route's long-run share, ignoring CLWLMRUC like the view `host_shares`."""
    plan = put.plan
    if plan[c.REASON]:
        return {("", ""): 1.0}
    if plan[c.KIND] in (PlanKind.LOCAL, PlanKind.XMITQ):
        host = plan[c.QMGR] if plan[c.KIND] == PlanKind.LOCAL else plan[c.RESOLVED_QMGR]
        return {(host or "", ""): 1.0}

    weights = {
        (row[c.DEST_QMGR], row[c.CHANNEL]): row[c.CLWLWGHT]
        for row in (*put.candidates, *(weights_of or put).candidates)
    }
    candidates = [
        row | {c.CLWLWGHT: weights[row[c.DEST_QMGR], row[c.CHANNEL]]} for row in put.candidates
    ]
    copies = shares_by_choice(candidates, DEFAULT_MRUC)
    shares: dict[_Route, float] = defaultdict(float)
    for routes in copies.values():
        for row, share in routes:
            route = ("", "") if row[c.PUT_REASON] else (row[c.DEST_QMGR], row[c.CHANNEL] or "")
            shares[route] += share / len(copies)
    return shares


def _by_host(shares: _Shares) -> Mapping[str, float]:
    return sum_by((host, share) for (host, _), share in shares.items())


def _differences(old: Mapping[_Key, float], new: Mapping[_Key, float]) -> dict[_Key, float]:
    gains = {key: new.get(key, 0) - old.get(key, 0) for key in old.keys() | new.keys()}
    return {key: gain for key, gain in gains.items() if abs(gain) > _NOTHING}


def _queue_names(put: PutPlan) -> set[str]:
    """Return the names that a put resolves through, including those of queue manager aliases."""
    plan = put.plan
    columns = (c.OBJECT_NAME, c.OBJECT_QMGR, c.RESOLVED_OBJECT, c.RESOLVED_QMGR, c.XMITQ)
    names = {plan[column] for column in (*columns, c.FAILED_OBJECT)}
    # Each step has the form NAME or NAME@QMGR.
    names.update(name for step in plan[c.RESOLUTION_PATH] or () for name in step.split("@"))
    return names | {row[c.DEST_OBJECT] for row in put.candidates}
