"""The reference router plays MQ for `outage_estate`, and writes its activity traces.

Unlike a lake, it knows every outage, and the faults that no capture shows. SEMANTICS 16 requires a
lake to agree with whatever part of these traces it is given.
"""

from datetime import timedelta

from support.estates.outage_estate import CHANNELS, SCTQ, at
from support.mq_output.recorded_week import Tracer, clock_time
from support.reference.backlogs import Backlogs

QUEUE_FULL = 2053


def message_id(number):
    return b"AMQ " + number.to_bytes(20)


def number_of(row):
    """Return the number of the message in a row of a view."""
    return int(row.message_id[8:], 16)


def traced_put(number, minute, qmgr, dest, name="LOANS", sender=None, **others):
    """Return a call for `Tracer`: an application's MQPUT1, or a channel's put from `sender`."""
    call = {
        "number": number, "message_id": message_id(number), "put_time": at(minute),
        "first_time": at(0), "qmgr": qmgr, "object_type": "QUEUE", "object_name": name,
        "object_qmgr": "", "dest_qmgr": dest, "dest_object": dest and name, "reason": 0,
        "xmitq": None if dest in (qmgr, None) else SCTQ, "application": "till", "open_id": None,
        "bind": "AS_Q_DEF", "type": 8, "group_id": None, "persistent": True,
    }  # fmt: skip
    if sender:
        channel = next(name for name, ends in CHANNELS.items() if ends == (sender, qmgr))
        call |= {"inbound": channel, "sender": sender, "via": "CLUSTER"}
    return call | others


def write_trace(file, calls):
    tracer = Tracer(started_late={call["qmgr"] for call in calls}, per_record=100)
    file.write_text(tracer.text(calls, "amqsevt"))
    return file


def write_table(file, calls):
    """Write applications' puts as their own log would have them, without any result."""
    lines = ["qmgr,put_time,object_name,message_id\n"]
    for call in calls:
        time = clock_time(call).isoformat()
        lines.append(f"{call['qmgr']},{time},{call['object_name']},{call['message_id'].hex()}\n")
    file.write_text("".join(lines))
    return file


class PlayedMQ(Backlogs):
    """`full` has (host, first minute, last minute) for each time that a host's queue is full."""

    def __init__(self, tables, captures, events, full):
        super().__init__(tables, captures, events)
        self.full = full
        self.calls = []

    def play(self, puts):
        """Return (disposition, queue manager, reason) by number, for (minute, sender, queue)."""
        first_hops = [
            {"number": number, "put_time": at(minute), "at_qmgr": qmgr, "object_name": name}
            | {"hop": 1, "object_qmgr": "", "via": "LOCAL"}
            for number, (minute, qmgr, name) in enumerate(puts, 1)
        ]
        ends = self.follow([[hop] for hop in first_hops])
        return {number: end[:3] for number, end in enumerate(ends, 1)}

    def _put(self, message, hop, *, has_room=False):
        if not has_room:  # A reallocation leaves no record.
            hop = hop if "reason" in hop else self._choose(hop)
            if self._refuses(hop["at_qmgr"]):
                hop = hop | {"reason": QUEUE_FULL}
            self._record(message, hop)
        super()._put(message, hop, has_room=has_room)

    def _refuses(self, qmgr):
        if qmgr == "GATE":
            return self._is_full()
        return any(
            host == qmgr and at(first) <= self.now <= at(last) for host, first, last in self.full
        )

    def _outlasts_now(self, channel):
        return self.state.statuses[channel] != "RUNNING"

    def _record(self, message, hop):
        qmgr = hop["at_qmgr"]
        place = (message.put["number"], (self.now - at(0)) / timedelta(minutes=1), qmgr)
        sender = message.hop and message.hop["at_qmgr"]
        name = hop["object_name"]
        if not hop["reason"]:
            route = {"dest_object": hop["dest_object"], "xmitq": hop["xmitq"]}
            self.calls.append(traced_put(*place, hop["dest_qmgr"], name, sender, **route))
            return
        self.calls.append(traced_put(*place, None, name, sender, reason=hop["reason"]))
        if sender:
            self.calls.append(traced_put(*place, qmgr, "DLQ", sender))
