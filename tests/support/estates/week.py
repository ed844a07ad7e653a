"""A week of dumps and puts on the test estate, with planted faults and the right answers.

    week = Week(size=8, messages=300)     # queue managers, and about how many puts a day
    week.write(folder)                    # DAY/dumps, DAY/exports, expected.json, expected.csv
    week.days["tuesday"].expected()       # the verdict, and counts by disposition and by fault
    week.puts                             # each with the `end` that it must have
    spark.createDataFrame([x.row() for x in week.puts], SCHEMA)

    monday      healthy
    tuesday     an alias on the gateways has a mistyped target, a branch's channel has a wrong
                CONNAME, and nothing reads Z1.AUDIT (which is no harm)
    wednesday   the alias is repaired, but not the channel or the reader. Z1.JOBS on Z1S1 is drained
                under an open handle, and a server misspells a reply queue. From now on, a priority
                leaves Z1.ARCHIVE on Z1S2 idle
    thursday    all repaired. The export of Z1G1 is late, and arrives with Saturday's
    friday      healthy, with a new channel weight; so are Saturday and Sunday

The branch's puts wait until Thursday's dump, and then arrive late. `Put.known_at` has the end that
a lake shows before that. With `outages=True`, which the shell command uses, Monday night also has
channel events: two short outages, a reallocation behind the gateways, and an outage over midnight.

Dumps are taken from 06:00 UTC, and puts are made from 07:00 to 22:00. The exports have MQ's habits:
padded names, JMS URIs, all-zero group IDs and times in hundredths of a second. This module does not
import clwl: each put's end follows from how its application and the faults were set up.

The alias Z1.QUOTE works for MQPUT1, which is all that uses it, but would not work for MQOPEN. So
checks that see no traffic warn of it on every day.

From the folder `tests`: python -m support.estates.week FOLDER [SIZE [MESSAGES_PER_DAY [SEED]]]
"""

import csv
import json
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import NamedTuple

from support.estates.generated import CAPTURED, Change, Command, Estate
from support.estates.outage_estate import event_text

DAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
LATE = {("thursday", "Z1G1"): "saturday"}
"""(day, queue manager) of an export -> the day on which it arrives."""

SCHEMA = (
    "qmgr string, put_seq long, put_time timestamp, object_type string, object_name string, "
    "object_qmgr string, bind string, open_id long, message_id binary, group_id binary"
)
_GATEWAYS, _SERVERS = ("Z1G1", "Z1G2"), ("Z1S1", "Z1S2")
_SHIFT = timedelta(hours=7, minutes=25)


class End(NamedTuple):
    """How a put ends: on one of `qmgrs`, or for a publication with one copy on each."""

    qmgrs: tuple
    disposition: str = "delivered"
    reason: int = 0
    fault: str = ""

    @property
    def is_harm(self):
        return self.disposition not in ("delivered", "no_reader")


class Fault(NamedTuple):
    """A planted fault: its days, the object to fix, and the end of the puts that meet it."""

    days: tuple
    object: str
    end: End
    commands: tuple = ()
    status: tuple = ()


@dataclass(frozen=True, slots=True)
class Put:
    """One put. It is an MQPUT1 if it has no `handle`. Puts with one `together` share a host."""

    habit: str
    qmgr: str
    name: str
    end: End
    to_qmgr: str = ""
    handle: int | None = None
    bind: str = "AS_Q_DEF"
    group_id: bytes | None = None
    together: object = None
    time: datetime = CAPTURED
    message_id: bytes = b""
    wait: End | None = None
    released: datetime | None = None

    def known_at(self, date):
        """Return the put as it ends according to the dumps and events up to a date."""
        is_waiting = self.released and self.released.date() > date
        return replace(self, end=self.wait, released=None) if is_waiting else self

    @property
    def is_publication(self):
        return self.habit == "publication"

    @property
    def copies(self):
        return len(self.end.qmgrs) if self.is_publication else 1

    def row(self):
        """Return clean values for SCHEMA. `put_seq` comes from the put time, so it has ties."""
        return (
            self.qmgr, (self.time - CAPTURED) // timedelta(milliseconds=10), self.time,
            "TOPIC" if self.is_publication else "QUEUE", self.name, self.to_qmgr,
            self.bind if self.handle else "NOT_FIXED", self.handle, self.message_id, self.group_id,
        )  # fmt: skip

    def exported(self):
        """Return the put as it is logged: by JMS on Z1A1, Z1A2 and so on, else by a C program."""
        name, to_qmgr, message_id = self.name, self.to_qmgr, self.message_id.hex()
        if "A" in self.qmgr:
            name = f"topic://{name}" if self.is_publication else f"queue://{to_qmgr}/{name}"
            to_qmgr, message_id = "", f"ID:{message_id}"
        else:
            name, to_qmgr, message_id = name.ljust(48), to_qmgr.ljust(48), message_id.upper()
        return {
            "QMgrName": self.qmgr.ljust(48),
            "PutDate": f"{self.time:%Y%m%d}",
            "PutTime": f"{self.time:%H%M%S%f}"[:8],
            "Operation": "MQPUT" if self.handle else "MQPUT1",
            "ObjectType": "MQOT_TOPIC" if self.is_publication else "MQOT_Q",
            "ObjectName": name,
            "ObjectQMgrName": to_qmgr,
            "Bind": f"MQOO_BIND_{self.bind}" if self.handle else "",
            "OpenId": self.handle,
            "MsgId": message_id,
            "GroupId": (self.group_id or bytes(24)).hex().upper(),
            # A temporary dynamic queue takes no persistent messages.
            "Persistence": f"MQPER_{'NOT_' * (self.habit == 'dynamic reply')}PERSISTENT",
            "MsgLength": 200 + 13 * self.message_id[-1],
        }


def expected(puts):
    """Return the verdict on some puts, and counts. All but `puts` count subscribers' copies."""
    ends = [x.end for x in puts for _ in range(x.copies)]
    harmed = sum(x.is_harm for x in ends)
    return {
        "verdict": "harm" if harmed else "ok",
        "puts": len(puts),
        "not_arrived": harmed,
        "arrived_late": sum(bool(x.released) for x in puts),
        "dispositions": dict(Counter(x.disposition for x in ends)),
        "faults": dict(Counter(x.fault for x in ends if x.fault)),
    }


@dataclass
class Day:
    """A day's configuration and the puts that were made on it, including late ones."""

    name: str
    estate: Estate
    puts: list = field(default_factory=list)

    @property
    def date(self):
        return self.estate.captured.date()

    def expected(self):
        return {"date": str(self.date), **expected(self.puts)}


class Week:
    """Seven days on `size` queue managers. Each application puts at least twice a day."""

    def __init__(self, size=8, messages=300, seed=0, *, outages=False):
        self._random, self._numbers = Random(seed), count(1)
        self.estate = _with_applications(Estate(size, seed))
        self.faults = _faults(self.estate)
        applications = [*self._applications()]
        weights = [self._random.paretovariate(2) for _ in applications]
        self.days = {name: Day(name, self._estate_on(name)) for name in DAYS}
        for day in self.days.values():
            # A put in each shift keeps every handle from being idle for 24 hours.
            for shift in (0, 1):
                for application in applications:
                    self._run(application, day, shift)
            while len(day.puts) < messages:
                (application,) = self._random.choices(applications, weights)
                self._run(application, day, self._random.randrange(2))
            day.puts.sort(key=lambda x: x.time)
        self._show_backlogs()
        self.events = []
        if outages:
            self._add_outages(self.days["monday"])

    def _show_backlogs(self):
        """Give each capture the depth of the queue on which messages wait for the wrong CONNAME."""
        held = [put for put in self.puts if put.released]
        for day in self.days.values():
            depth = sum(put.time < day.estate.captured < put.released for put in held)
            if depth:
                day.estate.status["Z1B1", "XMIT.Z1G2"] = {"CURDEPTH": depth}

    def _add_outages(self, day):
        """Add channel events after 22:00, when only the puts that they hold up are made."""

        def at(minute):
            return day.estate.captured + timedelta(hours=16, minutes=minute)

        def retry(qmgr, channel, start, end):
            self.events += [
                (at(start), qmgr, channel, "RETRYING"),
                (at(end), qmgr, channel, "RUNNING"),
            ]

        def hold(put, start, end):
            for minute in range(start + 1, min(end, 120)):
                day.puts.append(
                    replace(
                        put, time=at(minute), released=at(end), message_id=self._new_id(put.qmgr)
                    )
                )

        call = next(x for x in self.estate.calls if x.sender == "Z1B1")
        for start, end in ((10, 15), (30, 40), (105, 150)):
            retry("Z1B1", self.faults["wrong_conname"].object, start, end)
            hold(
                Put("night", "Z1B1", call.opens, End(call.hosts), wait=End(("Z1B1",), "waiting")),
                start,
                end,
            )
        for gateway in _GATEWAYS:
            retry(gateway, "HUB.HUBS1", 60, 100)
            retry(gateway, "HUB.HUBS2", 60, 85)
        hold(
            Put("night", "Z1A1", "Z1.INVOICE", End(("HUBS2",)), wait=End(_GATEWAYS, "waiting")),
            60,
            85,
        )
        day.puts.sort(key=lambda x: x.time)

    @property
    def puts(self):
        return [x for day in self.days.values() for x in day.puts]

    def arriving(self, name):
        """Return the puts of each file in a day's `exports`, by the file's name."""
        files = defaultdict(list)
        for day in self.days.values():
            for put in day.puts:
                if LATE.get((day.name, put.qmgr), day.name) == name:
                    files[f"{put.qmgr}.{day.date}.csv"].append(put)
        return files

    def write(self, folder):
        folder = Path(folder)
        for name, day in self.days.items():
            day.estate.write(folder / name / "dumps")
            for file, puts in self.arriving(name).items():
                _write_csv(folder / name / "exports" / file, map(Put.exported, puts))
            if events := [event_text(*x) for x in self.events if x[0].date() == day.date]:
                (folder / name / "exports/events.json").write_text(
                    "".join(events), encoding="utf-8"
                )
        answers = {
            "days": {name: x.expected() for name, x in self.days.items()},
            "week": expected(self.puts),
            "faults": {
                name: {"days": x.days, "object": x.object, **x.end._asdict()}
                for name, x in self.faults.items()
            },
        }
        (folder / "expected.json").write_text(json.dumps(answers, indent=1), encoding="utf-8")
        rows = (
            {"message_id": x.message_id.hex().upper(), "date": x.time.date(), "habit": x.habit}
            | {"copies": x.copies, **x.end._asdict(), "qmgrs": " ".join(x.end.qmgrs)}
            for x in self.puts
        )
        _write_csv(folder / "expected.csv", rows)
        return folder

    def _estate_on(self, day):
        faults = [x for x in self.faults.values() if day in x.days]
        commands = [command for x in faults for command in x.commands]
        if _is_from("wednesday", day):
            commands.append(Command("Z1S1", "ALTER", "QLOCAL", "Z1.ARCHIVE", {"CLWLPRTY": 5}))
        if _is_from("friday", day):
            commands.append(Command("HUBS1", "ALTER", "CHANNEL", "HUB.HUBS1", {"CLWLWGHT": 25}))
        status = dict(pair for x in faults for pair in x.status)
        estate = self.estate.changed(Change(day, "", "", tuple(commands), status))
        estate.captured += timedelta(days=DAYS.index(day))
        return estate

    def _run(self, application, day, shift):
        """Add an application's next puts. Those on one queue manager have the same time."""
        tick = timedelta(milliseconds=10)
        start = day.estate.captured + timedelta(hours=1) + shift * _SHIFT
        start += self._random.randrange(_SHIFT // tick) * tick
        puts = [*application(day.name)]
        for put in puts:
            time = start if put.qmgr == puts[0].qmgr else start + 4 * tick
            day.puts.append(replace(put, time=time, message_id=self._new_id(put.qmgr)))

    def _new_id(self, qmgr):
        return f"AMQ {qmgr:12}".encode() + (0x69A5_2C10 << 32 | next(self._numbers)).to_bytes(8)

    def _end(self, day, hosts, fault=""):
        is_met = fault and day in self.faults[fault].days
        return self.faults[fault].end if is_met else End(hosts)

    def _applications(self):
        """Yield functions that take the name of a day, and yield the puts of one unit of work."""
        estate, handles = self.estate, count(1)
        for call in estate.calls:
            yield partial(self._request, call, next(handles))
        for string, senders in estate.topics.items():
            zone = string.split("/")[0].upper()
            for gateway in estate.members[zone][:2]:
                yield partial(self._on_gateway, gateway, next(handles))
            for sender in senders:
                yield partial(self._ledger, zone, sender, next(handles))
                yield partial(self._group, zone, sender, next(handles))
                yield partial(self._order, zone, sender)
        yield partial(self._jobs, next(handles))
        yield partial(self._invoice, next(handles))

    def _request(self, call, handle, day):
        end = self._end(day, call.hosts, "wrong_conname" if call.sender == "Z1B1" else "")
        put = Put("request", call.sender, call.opens, End(call.hosts), handle=handle)
        yield (
            replace(put, wait=end, released=self.days["thursday"].estate.captured)
            if end.is_harm
            else put
        )
        if not end.is_harm:
            # The server is drawn at random: this module does not model MQ's round-robin.
            server = self._random.choice(call.hosts)
            queue = f"AMQ.69A52C10{0x2000_0000 + next(self._numbers):08X}"
            yield Put("dynamic reply", server, queue, End((call.sender,)), call.sender)

    def _on_gateway(self, gateway, handle, _day):
        end = End(("HUBS1", "HUBS2"))
        yield Put("on a gateway", gateway, "HUB.SERVICE1", end, handle=handle, bind="NOT_FIXED")

    def _ledger(self, zone, sender, handle, _day):
        end = End(_servers(zone))
        yield Put("long handle", sender, f"{zone}.LEDGER", end, handle=handle, together=handle)

    def _group(self, zone, sender, handle, _day):
        put = Put("no group", sender, f"{zone}.BATCH", End(_servers(zone)), handle=handle)
        group = self._new_id(sender)
        member = replace(put, habit="group", group_id=group, together=group)
        yield from [put, *[member] * self._random.randint(2, 4)]

    def _order(self, zone, sender, _day):
        # The alias has DEFBIND(OPEN), so only an unbound put gets past the gateway.
        yield Put("MQPUT1 to an alias", sender, f"{zone}.QUOTE", End(("HUBS1", "HUBS2")))
        string = f"{zone.lower()}/orders/{next(self._numbers):08d}/placed"
        yield Put("publication", sender, string, End(_servers(zone)))

    def _jobs(self, handle, day):
        end = self._end(day, ("Z1S1",), "drained_under_handle")
        yield Put("local handle", "Z1S1", "Z1.JOBS", end, handle=handle)
        yield Put("local MQPUT1", "Z1S1", "Z1.JOBS", End(("Z1S2",)) if end.fault else end)

    def _invoice(self, handle, day):
        end = self._end(day, ("HUBS1", "HUBS2"), "alias_mistyped")
        yield Put("request", "Z1A1", "Z1.INVOICE", end, handle=handle)
        yield Put("audit", "Z1A1", "Z1.AUDIT", self._end(day, ("Z1S2",), "no_reader"))
        hosts = _SERVERS[:1] if _is_from("wednesday", day) else _SERVERS
        yield Put("archive", "Z1A1", "Z1.ARCHIVE", End(hosts))
        if not end.is_harm:
            end = self._end(day, ("Z1A1",), "reply_misspelled")
            yield Put("reply", "HUBS1", "REPLYS" if end.fault else "REPLIES", end, "Z1A1")


def _is_from(first, day):
    return DAYS.index(day) >= DAYS.index(first)


def _servers(zone):
    return f"{zone}S1", f"{zone}S2"


def _with_applications(estate):
    """Add the objects that the week's applications use."""
    for zone in (x for x in estate.members if x != "HUB"):
        orders, share = f"{zone.lower()}/orders", partial(estate.define, CLUSTER=zone)
        for qmgr in estate.members[zone][:2]:
            share(qmgr, "QALIAS", f"{zone}.QUOTE", TARGET="HUB.SERVICE1", DEFBIND="OPEN")
            share(qmgr, "TOPIC", f"{zone}.ORDERS", TOPICSTR=orders)
        for qmgr in _servers(zone):
            share(qmgr, "QLOCAL", f"{zone}.LEDGER", DEFBIND="OPEN")
            share(qmgr, "QLOCAL", f"{zone}.BATCH", DEFBIND="GROUP")
            estate.define(qmgr, "QLOCAL", "ORDERS.IN")
            estate.define(qmgr, "SUB", "ORDERS", TOPICSTR=f"{orders}/+/placed", DEST="ORDERS.IN")
    for call in estate.calls:
        estate.define(call.sender, "QMODEL", "SYSTEM.DEFAULT.MODEL.QUEUE", DEFTYPE="TEMPDYN")
        # Both gateways advertise an alias with the sender's name. Without a priority for the
        # sender itself, they would pass some of its replies back and forth.
        for attributes in estate.objects[call.sender].values():
            if attributes.get("CHLTYPE") == "CLUSRCVR":
                attributes["CLWLPRTY"] = 5
    share = partial(estate.define, CLUSTER="Z1", DEFBIND="NOTFIXED")
    for qmgr in _GATEWAYS:
        share(qmgr, "QALIAS", "Z1.INVOICE", TARGET="HUB.SERVICE1")
    for qmgr in _SERVERS:
        share(qmgr, "QLOCAL", "Z1.JOBS", DEFBIND="OPEN")
        share(qmgr, "QLOCAL", "Z1.ARCHIVE")
    share("Z1S2", "QLOCAL", "Z1.AUDIT")
    return estate


def _faults(estate):
    def alter(qmgrs, kind, name, **attributes):
        return tuple(Command(x, "ALTER", kind, name, attributes) for x in qmgrs)

    channel = next(x for (_, x), y in estate.objects["Z1B1"].items() if y.get("CHLTYPE") == "SDR")
    address = f"{channel.split('.')[1].lower()}.example(1441)"
    faults = [
        Fault(
            ("tuesday",),
            "Z1.INVOICE",
            End(_GATEWAYS, "dead_lettered", 2082, "alias_mistyped"),
            alter(_GATEWAYS, "QALIAS", "Z1.INVOICE", TARGET="HUB.SERVCE1"),
        ),
        Fault(
            ("tuesday", "wednesday"),
            channel,
            End(("Z1B1",), "waiting", 0, "wrong_conname"),
            alter(["Z1B1"], "CHANNEL", channel, CONNAME=address),
            ((("Z1B1", channel), {"STATUS": "RETRYING", "CONNAME": address, "RQMNAME": " "}),),
        ),
        Fault(
            ("tuesday", "wednesday"),
            "Z1.AUDIT",
            End(("Z1S2",), "no_reader", 0, "no_reader"),
            status=((("Z1S2", "Z1.AUDIT"), {"CURDEPTH": 700, "IPPROCS": 0}),),
        ),
        Fault(
            ("wednesday",),
            "Z1.JOBS",
            End(("Z1S1",), "refused", 2051, "drained_under_handle"),
            alter(["Z1S1"], "QLOCAL", "Z1.JOBS", PUT="DISABLED"),
        ),
        Fault(("wednesday",), "REPLYS", End(("Z1A1",), "dead_lettered", 2085, "reply_misspelled")),
    ]
    return {x.end.fault: x for x in faults}


def _write_csv(path, rows):
    path.parent.mkdir(parents=True, exist_ok=True)
    first = next(rows)
    with path.open("w", encoding="utf-8", newline="") as file:
        writer = csv.DictWriter(file, first, lineterminator="\n")
        writer.writeheader()
        writer.writerow(first)
        writer.writerows(rows)


if __name__ == "__main__":
    Week(*map(int, sys.argv[2:]), outages=True).write(sys.argv[1])
