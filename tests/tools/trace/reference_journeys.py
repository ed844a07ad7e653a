"""Whole paths in plain Python: each message is walked to its end, over one reference router.

Written from SEMANTICS 11, without the package's code. Of the reasons why a message stops early, it
knows those that random clusters have: a channel that is down, and a wrong USAGE.
"""

from collections import Counter
from datetime import datetime, timedelta
from itertools import groupby
from typing import Any

from support.reference.outcomes import BIND_OF_DEFBIND, message_with_defaults
from support.reference.plans import request_of
from support.reference.publishing import publication_scope, topic_of
from support.reference.router import Reference

Row = dict[str, Any]
DISCINT = timedelta(seconds=6000)
OF_OUTCOME = (
    "message_id", "put_time", "object_type", "object_name", "object_qmgr", "snapshot_id", "reason",
    "dest_qmgr", "dest_object", "channel", "cluster", "xmitq", "is_local", "bound",
)  # fmt: skip


class ReferenceJourneys:
    """Routes batches and follows them on for `most_hops`; `rows` are those of the table hops."""

    def __init__(
        self, tables: dict[str, list[Row]], most_hops: int, null_open_id: str = "own"
    ) -> None:
        self.tables = tables
        self.most_hops = most_hops
        self.reference = Reference(tables)
        self.reference.null_open_id = null_open_id
        self.rows: list[Row] = []
        self._reached: Row = {}
        self._arrivals: Counter[str] = Counter()
        self._channels: dict[tuple[str, str, str], tuple[datetime, Row]] = {}

    def route(self, messages: list[Row]) -> None:
        accepted = [*map(message_with_defaults, self.reference.accept(messages))]
        recorded = {
            (x["message_id"], x["qmgr"])
            for x in accepted
            if x["via"] == "CLUSTER" and x.get("message_id")
            if not all(route["is_local"] for route in self._plan(x)["routes"])
        }
        for turn, message in self._in_turn(accepted):
            self._walk(message, turn, recorded)
        self._channels = {x: y for x, y in self._channels.items() if y[1]}

    def _in_turn(self, accepted: list[Row]) -> list[tuple[datetime, Row]]:
        turns = []
        for (qmgr, _), group in groupby(accepted, lambda x: (x["qmgr"], x["put_seq"])):
            tied = [*group]
            newest = max(x["put_time"] for x in tied)
            self._reached[qmgr] = max(self._reached.get(qmgr, newest), newest)
            turns += [(self._reached[qmgr], x) for x in tied]
        return sorted(turns, key=lambda x: x[0])

    def _walk(self, first: Row, turn: datetime, recorded: set[tuple[bytes, str]]) -> None:
        put, been, takes_turn = first, [], True
        for hop in range(1, self.most_hops + 1):
            place, plan = (put["qmgr"], put["object_name"], put["object_qmgr"]), self._plan(put)
            for outcome in self.reference.route_one(put, takes_turn=takes_turn):
                by_alias = plan["topicstr"] is not None and not outcome["bound"]
                is_topic = outcome["object_type"] == "TOPIC" or by_alias
                end, to, for_qmgr = self._end(outcome, plan, put, is_topic=is_topic)
                if (
                    end == "TOPIC"
                    and hop < self.most_hops
                    and self._is_own_host(outcome, plan, put)
                ):
                    end, to, for_qmgr = None, put["qmgr"], put["qmgr"]
                if end is None and hop == self.most_hops:
                    end = "LOOP" if place in been else "MORE_HOPS"
                self.rows.append({
                    **{name: outcome[name] for name in OF_OUTCOME},
                    "qmgr": first["qmgr"], "put_seq": first["put_seq"], "hop": hop, "ends": end,
                    "at_qmgr": put["qmgr"], "at_seq": put["put_seq"], "came_back": place in been,
                })  # fmt: skip
            if end:
                return
            been.append(place)
            self._arrivals[to] += 1
            if self._stays(outcome) or (outcome["message_id"], to) in recorded:
                takes_turn = False
            topic = plan["topicstr"] or outcome["object_name"]
            put = message_with_defaults({
                **{x: first.get(x) for x in ("message_id", "put_time", "group_id")},
                "recorded_route": first.get("recorded_route"),
                "qmgr": to, "put_seq": self._arrivals[to],
                "object_type": "TOPIC" if is_topic else "QUEUE",
                "object_name": topic if is_topic else outcome["dest_object"],
                "object_qmgr": for_qmgr, "came_from": for_qmgr if is_topic else "",
                "via": "CLUSTER" if outcome["channel"] or is_topic else "LOCAL",
            })  # fmt: skip
            if takes_turn:
                put["handles"] = self._handles(outcome, to, turn)

    def _handles(self, outcome: Row, to: str, turn: datetime) -> Row:
        """The open handles of the channel that a message crosses (P51)."""
        qmgr, channel, snapshots = outcome["qmgr"], outcome["channel"], self.reference.snapshots
        last, handles = self._channels.get((qmgr, channel, to), (turn, {}))
        since = {x["snapshot_id"] for x in self.tables["snapshots"] if x["valid_from"] > last}
        has_stopped = any(
            x["snapshot_id"] in since.intersection(snapshots.up_to(outcome["snapshot_id"])[:-1])
            and (x["qmgr"], x["remote_qmgr"] or "")
            in ((qmgr, to), (to, qmgr), (qmgr, ""), (to, ""))
            for x in self.tables["channel_status"]
            if x["channel"] == channel and x["status"] in ("STOPPED", "RETRYING")
        )
        handles = {} if has_stopped or turn - last > DISCINT else handles
        self._channels[qmgr, channel, to] = max(last, turn), handles
        return handles

    def _is_own_host(self, outcome: Row, plan: Row, put: Row) -> bool:
        """Whether a publication starts on one of its topic hosts, and may leave it."""
        is_received = (put["via"], put["object_type"]) == ("CLUSTER", "TOPIC")
        is_kept = (put["scope"], put["object_type"]) == ("QMGR", "TOPIC")
        view = self.reference.snapshots.view(outcome["snapshot_id"], put["qmgr"])
        string = plan["topicstr"] or put["object_name"]
        if is_received or is_kept:
            return False
        topic = topic_of(view, string)
        return bool(topic and topic.is_hosted_here) and publication_scope(view, string) == "ALL"

    def _plan(self, put: Row) -> Row:
        return self.reference.plan(*request_of(self.reference.snapshots.at(put["put_time"]), put))

    def _stays(self, outcome: Row) -> bool:
        """Whether a message that is routed to another queue manager never gets there."""
        qmgr, dest, channel = outcome["qmgr"], outcome["dest_qmgr"], outcome["channel"]
        view = self.reference.snapshots.view(outcome["snapshot_id"], qmgr)
        receiving = view.of(dest).status_rows(dest, channel)
        return (
            (view.own_queue(outcome["xmitq"]) or {}).get("usage") == "NORMAL"
            or view.status_tier(dest, channel) >= 3
            or {x["status"] for x in receiving if x["remote_qmgr"] in ("", qmgr)} == {"STOPPED"}
        )

    def _end(
        self, outcome: Row, plan: Row, message: Row, *, is_topic: bool
    ) -> tuple[str | None, str | None, str]:
        if outcome["reason"] != 0:
            return "DEAD_END", None, ""
        if is_topic:
            to = self._host(outcome, plan)
            return (None, to, outcome["qmgr"]) if to else ("TOPIC", None, "")
        if outcome["is_local"]:
            return "QUEUE", None, ""
        to, for_qmgr = self._next(outcome, plan, message)
        if to is not None:
            return None, to, for_qmgr
        by_name = plan["kind"] == "QMGR" or not outcome["channel"]
        return ("LEAVES" if by_name else "QUEUE"), None, ""

    def _host(self, outcome: Row, plan: Row) -> str | None:
        """The topic host that a publication goes to, if it is one that sends on."""
        dest = outcome["dest_qmgr"]
        to_host = plan["clroute"] == "TOPICHOST" and not outcome["is_local"]
        return dest if to_host and self._is_defined(outcome["snapshot_id"], dest) else None

    def _next(self, outcome: Row, plan: Row, message: Row) -> tuple[str | None, str]:
        """The queue manager that a message comes to, and the one it is for."""
        snapshot, dest = outcome["snapshot_id"], outcome["dest_qmgr"]
        if outcome["channel"]:
            to = dest if self._is_defined(snapshot, dest) else None
            if plan["kind"] == "QMGR":
                return to, plan["resolved_qmgr"]
            bind = message.get("bind") or "AS_Q_DEF"
            bind = BIND_OF_DEFBIND[plan["bind_default"]] if bind == "AS_Q_DEF" else bind
            in_group = bind == "ON_GROUP" and message.get("group_id") is not None
            return to, dest if outcome["bound"] or bind == "ON_OPEN" or in_group else ""
        for name in (outcome["xmitq"], dest):
            if name != outcome["qmgr"] and self._is_defined(snapshot, name):
                return name, dest
        return None, ""

    def _is_defined(self, snapshot: str, qmgr: str) -> bool:
        return any(
            row["qmgr"] == qmgr
            and row["snapshot_id"] == snapshot
            and row["observer"] in ("*", qmgr)
            for table in ("queue_managers", "cluster_channels", "queues")
            for row in self.tables[table]
        )
