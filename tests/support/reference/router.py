"""A plain sequential router: one message after the other, slow and obvious.

It is written from SEMANTICS.md alone and shares no code with the package, so that the two can be
compared row for row. `reference_views` says what a queue manager sees, `reference_plans` what a
request leads to, `reference_memory` which route is chosen; this module routes messages.

Choices, where the text can be read in more than one way (other modules have more of them):
    1. A null message_id sorts as an empty one.
    2. A message brings the resets not yet brought of all valid snapshots up to its own, so one
       that was added late between two known ones still has its turn, once (P21).
    3. Where duplicates are rejected, a message without a message_id is known by its qmgr and
       put_seq, and is another one than a message with an id; an empty id is none, as in 1. Of
       messages of one identity in a batch the earliest put_time is routed.
"""

from copy import deepcopy
from dataclasses import astuple, replace
from datetime import datetime, timedelta
from typing import Final

from support.reference.candidates import Rows, as_row
from support.reference.memory import BoundRoute, Memory, cut_by_rule_15
from support.reference.outcomes import (
    binding_key,
    effective_bind,
    identity,
    is_local_only,
    is_shown,
    message_error,
    message_with_defaults,
    outcome,
    sent,
    unless_it_fails,
)
from support.reference.plans import Plan, Planner, Request, explained, request_of
from support.reference.rows import Row, Tables
from support.reference.rules import Choice, ExitFunction
from support.reference.snapshots import Snapshots
from support.reference.views import View

YEAR: Final = timedelta(days=365)


class Reference:
    """Routes batches of messages; history, bindings and resets last from batch to batch.

    One queue manager's view is built by going through all rows of a snapshot: give each small
    world (see `random_clusters.Case`) a `Reference` of its own.

    Attributes:
        rejected: the messages that were not routed, each with its `error`.
        choices_cut: how often rule 15 cut routes away.
        resets: how often a message brought a reset.
        null_open_id: "own", or set to "shared" before the first message: puts ON_OPEN without an
            open_id share one open for each queue manager, object and object queue manager.
    """

    null_open_id: str = "own"

    def __init__(
        self,
        tables: Tables,
        algorithm: str = "v9",
        binding_ttl: timedelta = YEAR,
        exit_function: ExitFunction | None = None,
        duplicates: str = "keep",
    ) -> None:
        """`tables` are lists of rows by the names of CONTRACT.md."""
        self.duplicates = duplicates
        self.algorithm = algorithm
        self.binding_ttl = binding_ttl
        self.rejected: list[Row] = []
        self.choices_cut = 0
        self.resets = 0
        self.snapshots = Snapshots()
        self._planner = Planner(algorithm, exit_function)
        self._plans: dict[Request, Plan] = {}
        self._memories: dict[str, Memory] = {}
        self._routed: set[tuple[str, int, bytes]] = set()
        self.add_tables(tables)

    def add_tables(self, tables: Tables) -> None:
        """Add rows, of later snapshots."""
        self.snapshots.add(tables)
        self._plans.clear()

    def route(self, messages: list[Row]) -> list[Row]:
        """Route one batch.

        Args:
            messages: rows of the table `messages`. A publication that reached a topic
                host over a cluster channel may have `came_from`, the queue manager it came from:
                its outcomes are then the copies that the host sends on (section 9).

        Returns:
            Rows of the table `outcomes` without `plan_id`, by queue manager and `put_seq`.
        """
        return [row for message in self.accept(messages) for row in self.route_one(message)]

    def accept(self, messages: list[Row]) -> list[Row]:
        """Return a batch's valid messages in each sender's order, and reject the others."""
        accepted = []
        for message in messages:
            error = message_error(message)
            if error is None and self.snapshots.at(message["put_time"]) is None:
                error = "NO_SNAPSHOT"
            if error is not None:
                self.rejected.append({**message, "error": error})
            else:
                accepted.append(message)
        accepted.sort(key=lambda m: (*identity(m), m["put_time"]))
        if self.duplicates == "reject":
            accepted = [message for message in accepted if self._is_new(message)]
        return accepted

    def _is_new(self, message: Row) -> bool:
        """Whether no message of its identity was routed before; else it is rejected."""
        known = identity(message) in self._routed
        if known:
            self.rejected.append({**message, "error": "DUPLICATE"})
        self._routed.add(identity(message))
        return not known

    def balance_history(self) -> list[Row]:
        """The table `balance_history` after the last batch."""
        return [
            {
                "qmgr": qmgr,
                "dest_qmgr": key[0],
                "channel": key[1],
                "dest_seq_number": memory.numbers[key],
                "dest_seq_factor": memory.factors[key],
            }
            for qmgr, memory in sorted(self._memories.items())
            for key in sorted(memory.numbers)
        ]

    # ---- explanations ----------------------------------------------------------------------------

    def plan(self, *request: str, **named: str) -> Row:
        """Explain one request: the values of `Request`, in its order or by name.

        Returns:
            The columns of `route_plans` (scope ALL as null),
            `candidates` (losing ones with `eliminated_by`) and `routes` (in route order, of a
            DIRECT publication one copy after the other).
        """
        asked = self._asked(*request, **named)
        return explained(asked, self._plan(*asked))

    def cut(
        self, numbers: dict[tuple[str, str], int] | None, *request: str, **named: str
    ) -> list[list[Row]]:
        """The rows of a plan that rule 15 cuts as its history is (R4, P43).

        Args:
            numbers: `dest_seq_number` by (dest_qmgr, channel), 0 where there is none; null =
                those after the last batch.
            request: as for `plan`.
            named: as for `plan`.

        Returns:
            The rows of each choice (each copy of a DIRECT publication), latest number first.
        """
        asked = self._asked(*request, **named)
        if numbers is None:
            numbers = self._memories.get(asked.qmgr, Memory()).numbers
        most = self._view(asked.snapshot_id, asked.qmgr).settings["clwlmruc"]
        choices = self._plan(*asked).choices
        each = [cut_by_rule_15(choice.routes, numbers, most) for choice in choices]
        return [[as_row(row) | {"eliminated_by": 15} for row in rows] for rows in each]

    def _asked(self, *request: str, **named: str) -> Request:
        """The request as plans are told apart by it."""
        asked = Request(*request, **named)
        within = asked.scope == "QMGR" and asked.object_type == "TOPIC"
        return asked._replace(scope="QMGR" if within else "ALL")

    def _plan(self, *request: str, **named: str) -> Plan:
        asked = self._asked(*request, **named)
        if asked not in self._plans:
            view = self._view(asked.snapshot_id, asked.qmgr)
            self._plans[asked] = self._planner.plan(view, asked)
        return self._plans[asked]

    def _view(self, snapshot_id: str, qmgr: str) -> View:
        return self.snapshots.view(snapshot_id, qmgr)

    # ---- messages --------------------------------------------------------------------------------

    def route_one(self, message: Row, *, takes_turn: bool = True) -> list[Row]:
        """The outcomes of one message: one, or one per copy of a publication.

        Without a turn, it neither changes the history nor uses a binding (section 11).
        """
        message = message_with_defaults(message)
        qmgr, put_seq = message["qmgr"], message["put_seq"]
        snapshot = self.snapshots.at(message["put_time"]) or ""
        memory = self._memories.setdefault(qmgr, Memory())
        self._bring_resets(memory, qmgr, snapshot)
        highest = memory.highest_put_seq
        late = highest is not None and put_seq < highest
        memory.highest_put_seq = put_seq if highest is None else max(highest, put_seq)
        plan = self._plan(*request_of(snapshot, message))
        base = {
            **{name: message.get(name) for name in ("qmgr", "put_seq", "message_id", "put_time")},
            **{name: message[name] for name in ("object_type", "object_name", "object_qmgr")},
            "snapshot_id": snapshot,
        }
        view = self._view(snapshot, qmgr)
        if takes_turn and self._has_channel_handle(message, plan):
            ends = self._through_channel_handle(message, plan, view, memory)
        elif takes_turn:
            ends = self._bound_or_new(message, plan, view, memory)
        else:
            ends = self._decide(plan, view, deepcopy(memory))
        return [{**base, **end, "out_of_order": late} for end in ends]

    def _bring_resets(self, memory: Memory, qmgr: str, snapshot: str) -> None:
        """Reset the history for each snapshot up to this one that did not yet (C1, P21)."""
        ids = self.snapshots.up_to(snapshot)
        for old, this in zip([None, *ids], ids, strict=False):
            if this not in memory.brought:
                memory.brought.add(this)
                if old is not None and self.snapshots.is_reset(qmgr, old, this):
                    self.resets += 1
                    memory.reset()

    def _has_channel_handle(self, message: Row, plan: Plan) -> bool:
        """Whether the channel that makes a put, and has the `handles`, binds it (P51)."""
        if "handles" not in message or self.null_open_id == "shared":
            return False
        passes = plan.kind == "QMGR" and message["object_qmgr"] not in ("", message["qmgr"])
        if plan.kind not in ("QUEUE", "QMGR") or passes or plan.bind_default != "OPEN":
            return False
        chooses = plan.choices and plan.choices[0].reason == 0
        return bool(chooses) and (message["via"] == "LOCAL" or not is_local_only(plan.choices[0]))

    def _through_channel_handle(
        self, message: Row, plan: Plan, view: View, memory: Memory
    ) -> list[Row]:
        handles, key = (
            message["handles"],
            ("ON_OPEN", 0, message["object_name"], message["object_qmgr"]),
        )
        rows = self.plan(*request_of(self.snapshots.at(message["put_time"]), message))["candidates"]
        names = ("dest_qmgr", "dest_object", "channel", "channel_cluster")
        known = {tuple(map(x.get, names)) for x in rows if x["eliminated_by"] not in (1, 2)}
        if (route := handles.pop(key, None)) and astuple(route)[:4] in known:
            handles[key] = replace(route, last=message["put_time"])
        own, memory.bound = memory.bound, handles
        ends = self._bound_or_new(message | {"open_id": 0}, plan, view, memory)
        memory.bound = own
        return ends

    def _bound_or_new(self, message: Row, plan: Plan, view: View, memory: Memory) -> list[Row]:
        """Use the route the open or the group is bound to, else decide (section 6)."""
        key = binding_key(message, plan, self.null_open_id)
        opens = effective_bind(message, plan) == "ON_OPEN" and "handles" not in message
        routes = [y for x in plan.choices if not (x.reason or is_local_only(x)) for y in x.routes]
        shown = [x for x in routes if (key or opens) and not x.put_reason and is_shown(message, x)]
        if key is None:
            return self._decide(plan, view, memory, shown)
        now: datetime = message["put_time"]
        route = memory.bound.get(key)
        if route is not None and shown and not is_shown(message, route):
            route = None
        if route is not None and now - route.last <= self.binding_ttl:
            route.last = max(route.last, now)
            if plan.reason == 2051 and plan.kind in ("QUEUE", "QMGR") and not plan.choices:
                return [outcome(reason=2051, bound=True)]
            return [unless_it_fails(sent(view, route, bound=True), route, plan, view)]
        memory.bound.pop(key, None)
        before = memory.counter
        (end,) = self._decide(plan, view, memory, shown)
        if memory.counter > before:
            row = next(
                row for row in plan.choices[0].routes
                if memory.numbers.get((row.dest_qmgr, row.channel)) == memory.counter
            )  # fmt: skip
        elif end["is_local"] and plan.kind == "QUEUE" and message["via"] == "LOCAL":
            row = plan.choices[0].routes[0]
        else:
            return [end]
        memory.bound[key] = BoundRoute(
            row.dest_qmgr, row.dest_object, row.channel, row.instance_cluster, row.is_local, now
        )
        return [end]

    def _decide(self, plan: Plan, view: View, memory: Memory, shown: Rows = ()) -> list[Row]:
        """What the plan says, with L's history where there is a choice."""
        if plan.choices:
            return [self._make(choice, view, memory, shown) for choice in plan.choices]
        if plan.reason != 0:
            return [outcome(reason=plan.reason)]
        names = {"dest_qmgr": plan.resolved_qmgr, "dest_object": plan.resolved_object}
        if plan.kind == "XMITQ":
            return [outcome(**names, xmitq=plan.xmitq)]
        return [outcome(**names | {"dest_qmgr": view.qmgr}, is_local=True)]

    def _make(self, choice: Choice, view: View, memory: Memory, shown: Rows = ()) -> Row:
        """Make one cluster choice."""
        if choice.reason != 0:
            return outcome(reason=choice.reason)
        if is_local_only(choice):
            name = choice.routes[0].dest_object
            return outcome(dest_qmgr=view.qmgr, dest_object=name, is_local=True)
        most = view.settings["clwlmruc"]
        self.choices_cut += sum(not route.is_local for route in choice.routes) > most
        by_factor = self.algorithm == "v7"
        route = memory.choose(choice.routes, most, by_factor=by_factor, shown=shown)
        if route.put_reason:
            return outcome(reason=route.put_reason)
        return sent(view, route, bound=False)
