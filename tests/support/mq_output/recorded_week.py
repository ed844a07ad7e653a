"""The realistic week as MQ would record it. The reference router plays the queue managers.

    recording = Recording(week, topology_tables(week, folder))
    recording.write(folder, "amqsevt")              # replaces the CSV files in DAY/exports

The layouts come from IBM's sources, and not from clwl's readers:

    amqsevt     amqsevta.c prints the CorrelId only for command and configuration events, so a
                record has no connection ID
    amqsact     amqsact0.c prints the CorrelId, which is the connection ID, as Correl_id
    spans       the attributes of IBM MQ for z/OS 9.4.4, in OTLP/JSON

Clocks differ by seconds. Requesters reuse three message IDs, and replies copy the request's. The
trace of Z1A1 starts under its running applications. Publications get a new ID on each channel.

From the folder `tests`:
    python -m support.mq_output.recorded_week FOLDER amqsevt|amqsact|spans [MESSAGES_PER_DAY]
"""

import json
import sys
import tempfile
import zlib
from collections import defaultdict
from datetime import timedelta
from pathlib import Path

import clwl_spark as cw
from support.estates.week import DAYS, LATE, SCHEMA, Week
from support.mq_output.activity_traces import OPTIONS, as_amqsact, as_compact
from support.reference.outcomes import binding_key, message_with_defaults
from support.reference.plans import request_of
from support.reference.router import Reference
from support.reference.rows import TABLES

_COLUMNS = [x.split()[0] for x in SCHEMA.split(",")]
_REASONS = {
    0: "NONE",
    2051: "PUT_INHIBITED",
    2053: "Q_FULL",
    2082: "UNKNOWN_ALIAS_BASE_Q",
    2085: "UNKNOWN_OBJECT_NAME",
}
_PER_RECORD = 5


def topology_tables(week, folder, spark=None, days=DAYS):
    """Return the week's dumps as rows, because the reference router does not read MQSC."""
    with cw.lake(folder / "topology", spark=spark, create=True) as lake:
        for day in days:
            lake.ingest(week.days[day].estate.write(folder / day), day, valid_from="captured")
        return {x: lake.tables.in_memory(x).to_pylist() for x in TABLES}


class Recording(Reference):
    """`calls` has each put of an application or a channel, with its outcome."""

    def __init__(self, week, tables, days=DAYS):
        super().__init__(tables)
        self.week, self.calls, self._handles = week, [], defaultdict(dict)
        waiting, request_ids = [], {}
        for number, put in enumerate(y for x in days for y in week.days[x].puts):
            while waiting and waiting[0]["put_time"] <= put.time:
                self._follow(waiting.pop(0))
            call = dict(zip(_COLUMNS, put.row(), strict=True))
            call |= {"number": number, "first_time": put.time, "application": put.habit}
            call |= {"type": 2 if put.to_qmgr else 8, "persistent": put.habit != "dynamic reply"}
            if put.habit == "request":
                request_ids[put.qmgr] = put.message_id[:16] + (number % 3).to_bytes(8)
                call |= {"message_id": request_ids[put.qmgr], "type": 1}
            call["message_id"] = request_ids.get(put.to_qmgr, call["message_id"])
            for arrival in self._put(call):
                if put.released:
                    waiting.append(
                        arrival
                        | {"put_time": put.released + timedelta(minutes=20, seconds=len(waiting))}
                    )
                else:
                    self._follow(arrival)

    def _follow(self, call):
        for arrival in self._put(call):
            self._follow(arrival)

    def _put(self, call):
        """Record a put, and yield the puts that channels make next."""
        call = message_with_defaults(call)
        outcomes = self.route_one(call)
        if call["object_type"] == "TOPIC":
            self.calls.append(call | {"reason": 0})
            for x in outcomes:
                new_id = f"AMQ {x['dest_qmgr']:12}".encode() + call["number"].to_bytes(8)
                copy = self._arrival(call, x) | {"message_id": new_id}
                self._put_locally(copy, "SYSTEM.INTER.QMGR.PUBS")
            return
        (outcome,) = outcomes
        if call["application"] == "dynamic reply" and call["qmgr"] == call["object_qmgr"]:
            self._put_locally(call, call["object_name"])  # The queue exists, but in no dump.
            return
        self.calls.append(call | outcome)
        if outcome["reason"] and "inbound" in call:
            self._put_locally(call, "DLQ")
        elif not (outcome["reason"] or outcome["is_local"]):
            yield self._arrival(call, outcome)

    def _put_locally(self, call, queue):
        names = {"object_name": queue, "dest_object": queue, "dest_qmgr": call["qmgr"]}
        self.calls.append(call | names | {"object_qmgr": "", "reason": 0})

    def _arrival(self, call, outcome):
        channel, to = outcome["channel"], outcome["dest_qmgr"]
        plan, named = self._plan(*request_of(outcome["snapshot_id"], call)), to
        if not channel:
            objects = self.week.estate.objects[call["qmgr"]].items()
            channel = next(
                x
                for (_, x), y in objects
                if y.get("CHLTYPE") == "SDR" and y["XMITQ"] == outcome["xmitq"]
            )
            to = channel.split(".")[1]
        elif plan.kind == "QMGR":
            named = plan.resolved_qmgr
        elif binding_key(call, plan, "shared") is None:
            named = ""
        return call | {
            "qmgr": to, "object_type": "QUEUE", "object_name": outcome["dest_object"],
            "object_qmgr": named, "put_time": call["put_time"] + timedelta(milliseconds=3),
            "via": "CLUSTER" if outcome["channel"] else "LOCAL", "bind": "AS_Q_DEF",
            "open_id": None, "inbound": channel, "sender": call["qmgr"],
            "handles": self._handles[call["qmgr"], channel],
        }  # fmt: skip

    def write(self, folder, layout):
        """Write the week with a file of records for each queue manager and day."""
        for file in self.week.write(folder).glob("*/exports/*.csv"):
            file.unlink()
        days, files = {x.date: x.name for x in self.week.days.values()}, defaultdict(list)
        for call in sorted(self.calls, key=lambda x: x["put_time"]):
            files[days[call["put_time"].date()], call["qmgr"]].append(call)
        tracer = Tracer(started_late={"Z1A1"})
        for (day, qmgr), calls in files.items():
            path = Path(folder, LATE.get((day, qmgr), day), "exports", f"{qmgr}.{day}.{layout}")
            path.write_text(tracer.text(calls, layout), encoding="utf-8")


def clock_time(call):
    """Return a call's time on its queue manager's clock, which is up to four seconds off."""
    offset = zlib.crc32(call["qmgr"].encode()) % 8_000_000 - 4_000_000
    return call["put_time"] + timedelta(microseconds=offset + call["number"] % 1000)


def _connection(call):
    owner = (
        (call["sender"], call["inbound"])
        if "inbound" in call
        else (call["application"], call["open_id"])
    )
    return zlib.crc32(repr((call["qmgr"], owner)).encode()) >> 1


class Tracer:
    """Writes calls as records. Connections and handles last from one text to the next."""

    def __init__(self, started_late=(), per_record=_PER_RECORD):
        self._handles, self._sequence = defaultdict(dict), defaultdict(int)
        self._started_late, self._per_record = started_late, per_record

    def text(self, calls, layout):
        if layout == "spans":
            return "".join(f"{json.dumps(_span(x))}\n" for x in calls)
        connections = defaultdict(list)
        for call in calls:
            connections[_connection(call)].append(call)
        records = (
            self._record(x, own[at : at + self._per_record], layout)
            for x, own in connections.items()
            for at in range(0, len(own), self._per_record)
        )
        return (as_amqsact if layout == "amqsact" else as_compact)(records)

    def _record(self, connection, calls, layout):
        first = calls[0]
        head = {
            "queueMgrName": first["qmgr"], "startDate": f"{clock_time(first):%F}",
            "startTime": f"{clock_time(first):%H.%M.%S}",
            "sequenceNumber": self._sequence[connection],
            "applName": first["application"], "processId": 4711, "userIdentifier": "mqm",
        }  # fmt: skip
        self._sequence[connection] += 1
        if "inbound" in first:
            kind = "Clusrcvr" if first["via"] == "CLUSTER" else "Receiver"
            kind = first.get("channel_type", kind)
            head |= {"applName": "amqrmppa", "channelName": first["inbound"], "channelType": kind}
        if layout == "amqsact":
            head["correlId"] = f"AMQC{first['qmgr']:12}".encode().hex() + f"{connection:016x}"
        head["activityTrace"] = [y for x in calls for y in self._operations(connection, x)]
        return {"eventType": {"name": "Activity Trace", "value": 209}, "eventData": head}

    def _operations(self, connection, call):
        time, is_topic = clock_time(call), call["object_type"] == "TOPIC"
        common = {
            "threadId": connection, "operationDate": f"{time:%F}", "operationTime": f"{time:%T}",
            "objectType": call["object_type"].title(),
            "objectString" if is_topic else "objectName": call["object_name"],
            "objectQueueMgrName": call["object_qmgr"],
            "compCode": {"name": "Failed" if call["reason"] else "Ok"},
            "reasonCode": {"name": _REASONS[call["reason"]].title(), "value": call["reason"]},
        }  # fmt: skip
        handles, key = self._handles[connection], (call["object_name"], call["object_qmgr"])
        if call["open_id"] or "inbound" in call:
            common["hobj"] = handles.get(key, 2 + 2 * len(handles))
            if key not in handles and call["qmgr"] not in self._started_late:
                yield common | {
                    "operationId": "Open",
                    "openOptions": {"options": 0x10 | OPTIONS[call["bind"]]},
                }
                if call["reason"]:
                    return
            handles[key] = common["hobj"]
        yield common | {
            "operationId": "Put" if "hobj" in common else "Put1", "msgType": call["type"],
            "highresTime": round(time.timestamp() * 1e6),
            "resolvedQueueName": call.get("dest_object") or "",
            "resolvedQueueMgr": call.get("dest_qmgr") or "",
            "resolvedLocalQueueName": call.get("xmitq") or call.get("dest_object") or "",
            "msgId": call["message_id"].hex(), "groupId": (call["group_id"] or bytes(24)).hex(),
            "persistence": int(call["persistent"]), "msgLength": 200,
            "putDate": f"{call['first_time']:%Y%m%d}",
            "putTime": f"{call['first_time']:%H%M%S%f}"[:8],
        }  # fmt: skip


def _span(call):
    def attributes(values):
        return [
            {"key": x, "value": {"boolValue" if isinstance(y, bool) else "stringValue": y}}
            for x, y in values.items()
            if y is not None
        ]

    is_channel, xmitq, message_id = "inbound" in call, call.get("xmitq"), call["message_id"].hex()
    values = {
        "operation.name": "MQPUT" if call["open_id"] or is_channel else "MQPUT1",
        "client.id": f"{_connection(call):016X}",
        "destination.name": call["object_name"],
        "destination.type": call["object_type"].lower(),
        "message.id": f"{call['number'] + 1:048X}" if xmitq else message_id,
        "ibmmq.message.original_message_id": xmitq and message_id,
        "message.conversation.id": message_id if xmitq else call.get("correlation_id"),
        "ibmmq.message.original_conversation_id": xmitq and call.get("correlation_id"),
        "ibmmq.message.type": {1: "MQMT_REQUEST", 2: "MQMT_REPLY", 8: "MQMT_DATAGRAM"}[
            call["type"]
        ],
        "ibmmq.message.persistent": call["persistent"],
        "ibmmq.message.put_appl_name": call["qmgr"] if xmitq else call["application"],
        "ibmmq.destination.resolved_name": call.get("dest_object"),
        "ibmmq.destination.resolved_qmgr_name": call.get("dest_qmgr"),
        "ibmmq.destination.transmission_queue": xmitq,
        "ibmmq.application.type": "CHINIT" if is_channel else "BATCH",
        "ibmmq.application.name": f"{call['qmgr']}CHIN" if is_channel else call["application"],
        "ibmmq.application.channel_name": call.get("inbound"),
        "ibmmq.application.reason_code": f"MQRC_{_REASONS[call['reason']]}",
    }
    span = {
        "traceId": f"{call['number'] + 1:032x}",
        "startTimeUnixNano": f"{round(clock_time(call).timestamp() * 1e6)}000",
        "attributes": attributes({f"messaging.{x}": y for x, y in values.items()}),
    }
    resource = {"attributes": attributes({"service.name": call["qmgr"]})}
    return {"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]}


if __name__ == "__main__":
    planned = Week(8, *map(int, sys.argv[3:]))
    with tempfile.TemporaryDirectory() as scratch:
        Recording(planned, topology_tables(planned, Path(scratch))).write(*sys.argv[1:3])
