"""Plans: what a request leads to and what can be chosen, before any history.

`reference_names` says where names lead, `reference_publishing` what becomes of publications,
`reference_candidates` and `reference_rules` hold SEMANTICS 3 and 4.

Choices, where the text can be read in more than one way:
    1. A DIRECT copy whose rows the exit all takes away is one outcome with 2270. Rules act on each
       copy's rows alone.
    2. `bind_default` of a topic's plan is OPEN, and nothing looks at it.
    3. `first_open` looks at the kind and the names that a plan ends with, also where it ends with
       a reason: instances, aliases and channels "of section 3" are those of these names (P36).
    4. The scope of a message counts where it is QMGR; in a put to a queue it is no part
       of the request.
    5. What arrives at a topic host goes on whatever PUBSCOPE is there: it is not published again.
    6. A host sends on what its own view has the topic object of, and only where it sees itself as
       one of that object's hosts (section 9, "At a topic host"). The cluster is that object's.
    7. PROXYSUB FORCE counts at a topic host, too: it is part of P18's rule.
"""

from dataclasses import dataclass, field, replace
from typing import NamedTuple

from support.reference.candidates import (
    Candidate,
    Rows,
    aliases,
    as_row,
    direct_candidates,
    hosts,
    instances,
    is_first_open,
    queue_candidates,
    queue_manager_candidates,
    topic_host_candidates,
)
from support.reference.names import NameWalk
from support.reference.publishing import (
    Topic,
    aliased_string,
    is_publishing_disabled,
    publication_scope,
    receivers,
    topic_of,
)
from support.reference.rows import Row
from support.reference.rules import Choice, Circumstances, ExitFunction, choose_among
from support.reference.views import View


class Request(NamedTuple):
    """What a plan is for.

    Attributes:
        scope: of the message: QMGR, else ALL.
        came_from: the queue manager that a publication came from over a cluster channel to the
            topic host `qmgr`; blank where it was put there.
    """

    snapshot_id: str
    qmgr: str
    object_type: str
    object_name: str
    object_qmgr: str = ""
    via: str = "LOCAL"
    scope: str = "ALL"
    came_from: str = ""


def request_of(snapshot: str, message: Row) -> Request:
    """What a message asks for, in a snapshot; the message has its defaults."""
    names = ("qmgr", "object_type", "object_name", "object_qmgr", "via", "scope")
    return Request(snapshot, *(message[name] for name in names), message.get("came_from") or "")


@dataclass(slots=True)
class Plan:
    """A request's answer before any history: where it leads and what can be chosen.

    Attributes:
        choices: the cluster choices to make for each message: one, none where the plan ends
            without one, several for the copies of a publication.
        xmitq: the transmission queue, in kind XMITQ.
        first_open: something of it is known by a first open only.
        clroute: how the copies of a publication go, in kind TOPIC.
        topicstr: what a put to a topic alias publishes.
    """

    kind: str
    reason: int
    resolved_object: str
    resolved_qmgr: str
    bind_default: str
    path: tuple[str, ...] = ()
    xmitq: str = ""
    choices: list[Choice] = field(default_factory=list)
    first_open: bool | None = None
    clroute: str | None = None
    topicstr: str | None = None


@dataclass(frozen=True, slots=True)
class Planner:
    """Makes plans of requests.

    Attributes:
        algorithm: `v9` or `v7`.
        exit_function: the exit, if there is one.
        streams: false for the copy of a streaming queue, which is not streamed again.
    """

    algorithm: str
    exit_function: ExitFunction | None
    streams: bool = True

    def plan(self, view: View, request: Request) -> Plan:
        """The plan of a request to the view's queue manager."""
        if request.object_type == "TOPIC":
            plan = self._topic_plan(view, request)
        else:
            plan = self._queue_plan(view, request)
        plan.first_open = _has_first_open(view, plan)
        return plan

    def _queue_plan(self, view: View, request: Request) -> Plan:
        end = NameWalk(view, request.object_name, request.object_qmgr).run()
        plan = Plan(
            end.kind, end.reason, end.object_name, end.object_qmgr, end.bind_default, end.path,
            end.xmitq,
        )  # fmt: skip
        if end.kind == "TOPIC":
            return self._alias_plan(view, request, plan)
        if end.kind == "LOCAL" and end.reason == 0:
            plan.reason = self._copy_reason(view, end.object_name) or 0
        if end.reason != 0 or end.kind in ("LOCAL", "XMITQ"):
            return plan
        if end.kind == "QUEUE":
            rows = queue_candidates(view, end.object_name)
        else:
            rows = queue_manager_candidates(view, end.object_name, end.object_qmgr)
        return self._with_choices(plan, view, request.via, [rows])

    def _copy_reason(self, view: View, queue: str) -> int | None:
        """Why a put to L's queue fails under STRMQOS(MUSTDUP); null where it does not."""
        own = view.own_queue(queue)
        if not self.streams or own is None or own["strmqos"] != "MUSTDUP" or own["streamq"] == "":
            return None
        copy = Request("", view.qmgr, "QUEUE", own["streamq"])
        return replace(self, streams=False).plan(view, copy).reason or None

    def _alias_plan(self, view: View, request: Request, alias: Plan) -> Plan:
        """A put to an alias of a topic object is a publication."""
        string = aliased_string(view, alias.resolved_object)
        if string is None:
            return replace(alias, reason=2082)
        plan = self._topic_plan(view, Request(request.snapshot_id, view.qmgr, "TOPIC", string))
        return replace(plan, path=alias.path, topicstr=string)

    def _topic_plan(self, view: View, request: Request) -> Plan:
        """The publication's way, unless PUB rejects it."""
        plan = self._enabled_topic_plan(view, request)
        if request.came_from != "" or not is_publishing_disabled(view, request.object_name):
            return plan
        if plan.clroute == "TOPICHOST":
            topic = topic_of(view, request.object_name)
            if all(row["pub_enabled"] is False for row in hosts(view, topic.name, topic.topicstr)):
                return plan
        return Plan("LOCAL", 2051, plan.resolved_object, "", "OPEN", plan.path)

    def _enabled_topic_plan(self, view: View, request: Request) -> Plan:
        topic = topic_of(view, request.object_name)
        if topic is None:
            return Plan("LOCAL", 0, request.object_name, "", "OPEN")
        plan = Plan("LOCAL", 0, topic.name, "", "OPEN", (topic.name,))
        if request.came_from != "":
            return self._sent_on(plan, view, topic, request)
        if topic.is_hosted_here or self._stays(view, request):
            return plan
        if topic.has_hosts:
            rows = topic_host_candidates(view, topic.name, topic.topicstr)
            plan.clroute = "TOPICHOST"
            return self._with_choices(plan, view, request.via, [rows])
        to = receivers(view, topic, request.object_name)
        return self._copied(plan, view, topic, to)

    def _stays(self, view: View, request: Request) -> bool:
        """True where its scope keeps a publication on L (section 9, P38)."""
        return "QMGR" in (request.scope, publication_scope(view, request.object_name))

    def _sent_on(self, plan: Plan, view: View, topic: Topic, request: Request) -> Plan:
        """What a topic host does with a publication that came over a cluster channel."""
        if not topic.is_hosted_here:
            return plan
        to = receivers(view, topic, request.object_name)
        return self._copied(plan, view, topic, to - {request.came_from})

    def _copied(self, plan: Plan, view: View, topic: Topic, to: set[str]) -> Plan:
        """One copy for each queue manager; none: it stays on L (P18)."""
        each = [direct_candidates(view, topic.name, topic.clusters, qmgr) for qmgr in sorted(to)]
        if not each:
            return plan
        plan.clroute = "DIRECT"
        return self._with_choices(plan, view, "LOCAL", each)

    def _with_choices(self, plan: Plan, view: View, via: str, each: list[Rows]) -> Plan:
        """Let the rules act; the plan fails where every one of its choices does."""
        if plan.kind == "LOCAL":
            plan.kind = "TOPIC"
        around = Circumstances(
            plan.kind, view, via == "CLUSTER", self.algorithm, self.exit_function
        )
        for row in (row for rows in each for row in rows):
            row.put_reason = self._put_reason(view, row)
        plan.choices = [_unless_all_fail(choose_among(rows, around)) for rows in each]
        plan.reason = min(choice.reason for choice in plan.choices)
        return plan

    def _put_reason(self, view: View, row: Candidate) -> int | None:
        """Why a put that takes the row fails (R5)."""
        if row.is_local:
            return self._copy_reason(view, row.dest_object)
        xmitq = view.own_queue(view.transmission_queue(row.dest_qmgr, row.channel))
        is_closed = xmitq is not None and xmitq["usage"] == "XMITQ" and not xmitq["put_enabled"]
        return 2051 if is_closed else None


def _unless_all_fail(choice: Choice) -> Choice:
    """A choice all of whose routes fail ends with their lowest reason (R5)."""
    reasons = [route.put_reason or 0 for route in choice.routes]
    return replace(choice, reason=min(reasons)) if reasons else choice


def explained(request: Request, plan: Plan) -> Row:
    """A plan and the rows of its choices, as `Reference.plan` gives them."""
    rows = [row for choice in plan.choices for row in choice.candidates]
    routes = [row for choice in plan.choices for row in choice.routes]
    return {
        "kind": plan.kind,
        "reason": plan.reason,
        "resolved_object": plan.resolved_object,
        "resolved_qmgr": plan.resolved_qmgr,
        "bind_default": plan.bind_default,
        "resolution_path": list(plan.path),
        "xmitq": plan.xmitq or None,
        "first_open": plan.first_open,
        "scope": request.scope if request.scope == "QMGR" else None,
        "clroute": plan.clroute,
        "topicstr": plan.topicstr,
        "candidates": [as_row(row) for row in rows],
        "routes": [as_row(row) | {"cluster": row.instance_cluster} for row in routes],
    }


def _has_first_open(view: View, plan: Plan) -> bool:
    """P36: an instance, an alias or a channel is there by a first open only."""
    if plan.kind == "QUEUE":
        rows = instances(view, plan.resolved_object)
        return is_first_open(view, rows, {row["qmgr"] for row in rows})
    if plan.kind == "QMGR":
        rows = aliases(view, plan.resolved_qmgr)
        return is_first_open(view, rows, {plan.resolved_qmgr, *(row["qmgr"] for row in rows)})
    if plan.kind == "TOPIC":
        rows_of_hosts = (row for choice in plan.choices for row in choice.candidates)
        return is_first_open(view, [], {row.dest_qmgr for row in rows_of_hosts})
    return False
