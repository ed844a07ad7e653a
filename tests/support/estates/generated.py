"""A seeded, healthy MQ estate of any size, with random changes and faults.

    estate = Estate(12, seed=1)
    folder = estate.write(tmp_path / "before")            # QMGR.mqsc and QMGR.status.txt
    estate.write_traffic(tmp_path / "puts.csv", 1000)
    change = estate.random_change(random, harmful=True)   # or estate.change("put_disabled", random)
    write_scripts(tmp_path / "change", change)            # one QMGR.mqsc per queue manager
    estate.changed(change).write(tmp_path / "after")
    broken, faults = estate.with_faults(3)

The cluster HUB has servers (HUBS1, ...) and every gateway. Each zone (Z1, ...) is a cluster with
two gateways (Z1G1, Z1G2), which are its full repositories, servers (Z1S1, ...) and applications
(Z1A1, ...). Branches (Z1B1, ...) connect to a gateway over sender channels. Zones reach the hub's
services through aliases on the gateways, and replies return through queue manager aliases. Each
zone has a cluster topic, to which its first two servers subscribe.

From the folder `tests`: python -m support.estates.generated FOLDER SIZE [FAULTS]
"""

import sys
from copy import deepcopy
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random
from typing import NamedTuple

CAPTURED = datetime(2026, 3, 2, 6, tzinfo=UTC)
"""When the dumps were taken. The traffic starts a day later."""

HARMLESS = ("description", "weight", "priority", "new_queue", "one_instance_less", "deeper_queue")
HARMFUL = (
    "put_disabled",
    "service_deleted",
    "alias_mistyped",
    "reply_alias_deleted",
    "replace_drops_cluster",
    "xmitq_mistyped",
    "subscriber_queue_disabled",
    "local_queue_shadows",
    "cipher_mismatch",
)
"""The last two fail no put: one keeps messages on the sender, and one stops a channel's start."""

STATUS_FAULTS = ("channel_stopped", "queue_full", "no_reader")
"""Faults that show in the status and have no MQSC."""

_RELEASE = {
    "new_application": 20,
    "new_queue": 5,
    "description": 10,
    "deeper_queue": 5,
    "raised_limit": 15,
    "weight": 3,
    "priority": 3,
    "one_instance_less": 3,
    "instance_drained": 6,
    "lowered_limit": 10,
    "queue_retired": 20,
}
"""How often each kind of change occurs in a release."""

_SCTQ = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
_BARE = {"CHLTYPE", "TRPTYPE", "USAGE", "PUT", "DEFBIND", "DEFPSIST", "DEFTYPE", "CONTROL"}


def _listed(attributes):
    return [
        f"{key}({value})" if key in _BARE or isinstance(value, int) else f"{key}('{value or ' '}')"
        for key, value in attributes.items()
    ]


class Command(NamedTuple):
    """DEFINE (always with REPLACE), ALTER or DELETE on one queue manager."""

    qmgr: str
    verb: str
    kind: str
    name: str
    attributes: dict

    def text(self, separator=" "):
        head = f"{self.verb} {self.kind}" + (f"('{self.name}')" if self.name else "")
        tail = ["REPLACE"] if self.verb == "DEFINE" else []
        return separator.join([head, *_listed(self.attributes), *tail])


class Call(NamedTuple):
    """An application's requests: who opens which name, and the queue that gets them."""

    sender: str
    opens: str
    service: str
    hosts: tuple


@dataclass(frozen=True)
class Change:
    """A change or a fault. `qmgr` and `name` identify the first object that it affects."""

    kind: str
    qmgr: str
    name: str
    commands: tuple = ()
    status: dict = field(default_factory=dict)

    @property
    def is_harmful(self):
        return self.kind not in HARMLESS

    @property
    def scripts(self):
        return scripts_of(self)


def scripts_of(*changes):
    """Return the MQSC of some changes by queue manager, with one command on each line."""
    scripts = {}
    for command in (x for change in changes for x in change.commands):
        scripts[command.qmgr] = f"{scripts.get(command.qmgr, '')}{command.text()}\n"
    return scripts


def write_scripts(folder, *changes):
    return _write(folder, {f"{x}.mqsc": text for x, text in scripts_of(*changes).items()})


def _write(folder, files):
    folder = Path(folder)
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text, encoding="utf-8")
    return folder


class Estate:
    """`size` queue managers (at least 8), each with `padding` local queues that nothing uses."""

    def __init__(self, size=8, seed=0, padding=0):
        assert size >= 8
        self.seed = seed
        self.captured = CAPTURED
        self.objects = {}  # queue manager -> (kind, name) -> attributes
        self.members = {}  # cluster -> queue managers
        self.status = {}  # (queue manager, channel or queue) -> attributes that are not healthy
        self.calls = []
        self.topics = {}  # topic string -> publishers
        random = Random(seed)
        servers = [f"HUBS{n + 1}" for n in range(max(2, size // 12))]
        self._join("HUB", servers)
        central = self._services("HUB", servers)
        left = size - len(servers)
        zones = 1 if left < 12 else max(2, left // 45)
        for n in range(zones):
            self._zone(f"Z{n + 1}", len(range(n, left, zones)), central, random)
        for qmgr in self.objects:
            for n in range(padding):
                self.define(qmgr, "QLOCAL", f"WORK.{n:03d}", DESCR="Scratch", MAXDEPTH=20000)

    def define(self, qmgr, kind, name, **attributes):
        if qmgr not in self.objects:
            self.objects[qmgr] = {
                ("QMGR", ""): {"DEADQ": "DLQ"},
                ("QLOCAL", "DLQ"): {"MAXDEPTH": 100000},
                ("QLOCAL", _SCTQ): {"USAGE": "XMITQ", "MAXDEPTH": 999999999},
                ("LISTENER", "TCP"): {"TRPTYPE": "TCP", "PORT": 1414, "CONTROL": "QMGR"},
            }
        self.objects[qmgr][kind, name] = attributes

    def _channel(self, qmgr, name, kind, to="", **more):
        address = {"CONNAME": f"{to.lower()}.example(1414)"} if to else {}
        common = {"CHLTYPE": kind, "TRPTYPE": "TCP", "SSLCIPH": "TLS_AES_256_GCM_SHA384"}
        self.define(qmgr, "CHANNEL", name, **common, **address, **more)

    def _join(self, cluster, qmgrs):
        members = self.members.setdefault(cluster, [])
        members += qmgrs
        for qmgr in qmgrs:
            self._channel(qmgr, f"{cluster}.{qmgr}", "CLUSRCVR", qmgr, CLUSTER=cluster)
            repository = members[qmgr == members[0]]
            self._channel(qmgr, f"{cluster}.{repository}", "CLUSSDR", repository, CLUSTER=cluster)
            if qmgr in members[:2]:
                self.objects[qmgr]["QMGR", ""]["REPOS"] = cluster

    def _share(self, qmgrs, cluster, kind, name, **attributes):
        for qmgr in qmgrs:
            self.define(qmgr, kind, name, **attributes, CLUSTER=cluster, DEFBIND="NOTFIXED")

    def _services(self, cluster, servers):
        pairs = zip(servers, [*servers[1:], servers[0]], strict=True)
        services = {f"{cluster}.SERVICE{n + 1}": hosts for n, hosts in enumerate(pairs)}
        for name, hosts in services.items():
            self._share(hosts, cluster, "QLOCAL", name, DEFPSIST="YES", MAXDEPTH=20000)
        return services

    def _zone(self, zone, size, central, random):
        counts = {"G": 2, "S": max(2, size // 4), "B": max(1, size // 6)}
        counts["A"] = size - sum(counts.values())
        gateways, servers, branches, applications = (
            [f"{zone}{role}{n + 1}" for n in range(count)] for role, count in counts.items()
        )
        self._join(zone, [*gateways, *servers, *applications])
        self._join("HUB", gateways)
        own = self._services(zone, servers)
        for sender in (*applications, *branches):
            self.define(sender, "QLOCAL", "REPLIES")
            service = random.choice([*central])
            if sender in branches:
                self._branch(sender, random.choice(gateways), service)
                self.calls.append(Call(sender, f"TO.{service}", service, central[service]))
                continue
            self._share(gateways, zone, "QALIAS", f"{zone}.{service}", TARGET=service)
            self._share(gateways, "HUB", "QREMOTE", sender, RNAME="", RQMNAME=sender)
            self.calls.append(Call(sender, f"{zone}.{service}", service, central[service]))
            service = random.choice([*own])
            self.calls.append(Call(sender, service, service, own[service]))
        string = f"{zone.lower()}/prices"
        self.topics[string] = applications
        for qmgr in gateways:
            self.define(qmgr, "TOPIC", f"{zone}.PRICES", TOPICSTR=string, CLUSTER=zone)
        for qmgr in servers[:2]:
            self.define(qmgr, "QLOCAL", "PRICES.IN")
            self.define(qmgr, "SUB", "PRICES", TOPICSTR=f"{string}/#", DEST="PRICES.IN")

    def _branch(self, branch, gateway, service):
        for sender, receiver in ((branch, gateway), (gateway, branch)):
            name, xmitq = f"{sender}.{receiver}", f"XMIT.{receiver}"
            self.define(sender, "QLOCAL", xmitq, USAGE="XMITQ")
            self._channel(sender, name, "SDR", receiver, XMITQ=xmitq, DISCINT=0)
            self._channel(receiver, name, "RCVR")
        self.define(gateway, "QREMOTE", "ANY.HUB", RNAME="", RQMNAME="")
        out = {"RNAME": service, "RQMNAME": "ANY.HUB", "XMITQ": f"XMIT.{gateway}"}
        self.define(branch, "QREMOTE", f"TO.{service}", **out)
        back = {"RNAME": "", "RQMNAME": branch, "XMITQ": f"XMIT.{branch}"}
        self._share([gateway], "HUB", "QREMOTE", branch, **back)

    def files(self, *, status=True):
        """Return the text of each file by its name."""
        files = {f"{x}.mqsc": self._dump(x) for x in self.objects}
        return files | {f"{x}.status.txt": self._status(x) for x in self.objects if status}

    def write(self, folder, *, status=True):
        return _write(folder, self.files(status=status))

    def _dump(self, qmgr):
        lines = [
            f"* Script generated on {self.captured:%Y-%m-%d at %H.%M.%S}",
            f"* Queue manager name: {qmgr}",
            f"* Command issued: dmpmqcfg -m {qmgr}",
        ]
        for (kind, name), attributes in self.objects[qmgr].items():
            verb = "ALTER" if kind == "QMGR" else "DEFINE"
            lines.append(Command(qmgr, verb, kind, name, attributes).text(" +\n   "))
        return "\n".join([*lines, f"* Script ended on {self.captured:%Y-%m-%d at %H.%M.%S}\n"])

    def _status(self, qmgr):
        own = self.objects[qmgr].items()
        links = [
            (f"{cluster}.{to}", "CLUSSDR", to, _SCTQ)
            for cluster, members in self.members.items()
            for to in members
            if qmgr in members and to != qmgr
        ]
        senders = [(name, x) for (_, name), x in own if x.get("CHLTYPE") == "SDR"]
        links += [(name, "SDR", name.split(".")[1], x["XMITQ"]) for name, x in senders]
        lines = [f"Starting MQSC for queue manager {qmgr}.\n", "     1 : DISPLAY CHSTATUS(*) ALL"]

        def show(heading, name, **values):
            values |= self.status.get((qmgr, name), {})
            lines.extend([heading, *(f"   {x}({y})" for x, y in values.items())])

        for name, kind, to, xmitq in links:
            link = {"CHANNEL": name, "CHLTYPE": kind, "CONNAME": f"{to.lower()}.example(1414)"}
            state = {"RQMNAME": to, "STATUS": "RUNNING", "XMITQ": xmitq}
            show("AMQ8417I: Display Channel Status details.", name, **link, **state)
        lines.append("     2 : DISPLAY QSTATUS(*) ALL")
        for name in (name for (kind, name), _ in own if kind == "QLOCAL"):
            state = {"QUEUE": name, "TYPE": "QUEUE", "CURDEPTH": 0, "IPPROCS": 1}
            show("AMQ8450I: Display queue status details.", name, **state)
        return "\n".join([*lines, ""])

    def write_traffic(self, path, messages=1000):
        """Write requests, replies and publications as a CSV file for `clwl load`."""
        puts = [(x.sender, "QUEUE", x.opens, "") for x in self.calls]
        puts += [(host, "QUEUE", "REPLIES", x.sender) for x in self.calls for host in x.hosts]
        puts += [(x[0], "TOPIC", string, "") for string, x in self.topics.items()]
        random = Random(self.seed)
        # Every put occurs once, and some are much busier than others.
        puts += random.choices(puts, [random.paretovariate(1.5) for _ in puts], k=messages)
        lines = ["put_seq,put_time,qmgr,object_type,object_name,object_qmgr"]
        for n, put in enumerate(puts[:messages], 1):
            time = self.captured + timedelta(days=1, seconds=n)
            lines.append(f"{n},{time:%Y-%m-%dT%H:%M:%SZ},{','.join(put)}")
        Path(path).write_text("\n".join([*lines, ""]), encoding="utf-8")
        return Path(path)

    def random_change(self, random, *, harmful=None):
        """Draw an MQSC change. It is harmful or harmless when it is the estate's only change."""
        kinds = {True: HARMFUL, False: HARMLESS, None: HARMFUL + HARMLESS}[harmful]
        return self.change(random.choice(kinds), random)

    def change(self, kind, random):
        """Draw a change of one kind from HARMLESS, HARMFUL or STATUS_FAULTS."""
        call = random.choice([x for x in self.calls if x.opens == x.service])
        far = random.choice([x for x in self.calls if x.opens[0] == "Z" and x.opens != x.service])
        branch = random.choice([x for x in self.calls if x.opens.startswith("TO.")])
        queue, one, zone = call.service, [random.choice(call.hosts)], call.service.split(".")[0]
        gateways = self.members[far.opens.split(".")[0]][:2]
        own = self.objects[branch.sender].items()
        channel = next(name for (_, name), x in own if x.get("CHLTYPE") == "SDR")
        if kind in STATUS_FAULTS:
            qmgr, name, values = {
                "channel_stopped": (branch.sender, channel, {"STATUS": "STOPPED"}),
                "queue_full": (*one, queue, {"CURDEPTH": 20000}),
                "no_reader": (*one, queue, {"CURDEPTH": 700, "IPPROCS": 0}),
            }[kind]
            return Change(kind, qmgr, name, status={(qmgr, name): values})
        weight = {"CHLTYPE": "CLUSRCVR", "CLWLWGHT": random.randint(1, 40)}
        cipher = {"CHLTYPE": "SDR", "SSLCIPH": "ECDHE_RSA_AES_128_GCM_SHA256"}
        disabled = {"PUT": "DISABLED"}
        qmgrs, action, name, attributes = {
            "description": (one, "ALTER QLOCAL", queue, {"DESCR": "Owned by billing"}),
            "weight": (one, "ALTER CHANNEL", f"{zone}.{one[0]}", weight),
            "priority": (one, "ALTER QLOCAL", queue, {"CLWLPRTY": random.randint(1, 9)}),
            "new_queue": (call.hosts, "DEFINE QLOCAL", f"{queue}.V2", {"CLUSTER": zone}),
            "one_instance_less": (one, "ALTER QLOCAL", queue, {"CLUSTER": ""}),
            "deeper_queue": (one, "ALTER QLOCAL", queue, {"MAXDEPTH": 90000}),
            "put_disabled": (far.hosts, "ALTER QLOCAL", far.service, disabled),
            "service_deleted": (call.hosts, "DELETE QLOCAL", queue, {}),
            "alias_mistyped": (gateways[:1], "ALTER QALIAS", far.opens, {"TARGET": "HUB.SERVCE"}),
            "reply_alias_deleted": (gateways, "DELETE QREMOTE", far.sender, {}),
            "replace_drops_cluster": (call.hosts, "DEFINE QLOCAL", queue, {"MAXDEPTH": 90000}),
            "xmitq_mistyped": ([branch.sender], "ALTER QREMOTE", branch.opens, {"XMITQ": "XMT"}),
            "subscriber_queue_disabled": ([f"{zone}S1"], "ALTER QLOCAL", "PRICES.IN", disabled),
            "local_queue_shadows": ([call.sender], "DEFINE QLOCAL", queue, {}),
            "cipher_mismatch": ([branch.sender], "ALTER CHANNEL", channel, cipher),
        }[kind]
        commands = tuple(Command(x, *action.split(), name, attributes) for x in qmgrs)
        return Change(kind, qmgrs[0], name, commands)

    def new_cluster(self, name="NEW"):
        """Return the change that joins all cluster members in one more cluster."""
        members = sorted({y for x in self.members.values() for y in x})
        full = [x for x in members if "REPOS" not in self.objects[x]["QMGR", ""]][:2]
        commands = [Command(x, "ALTER", "QMGR", "", {"REPOS": name}) for x in full]
        for qmgr in members:
            for kind, to in (("CLUSRCVR", qmgr), ("CLUSSDR", full[qmgr == full[0]])):
                values = {
                    "CHLTYPE": kind,
                    "CLUSTER": name,
                    "CONNAME": f"{to.lower()}.example(1414)",
                }
                commands.append(Command(qmgr, "DEFINE", "CHANNEL", f"{name}.{to}", values))
        return Change("new_cluster", full[0], name, tuple(commands))

    def release(self, count, random):
        """Draw `count` commands of a large release. The estate needs `padding`.

        About a third take something away, and some of those depend on the order.
        """
        commands, used = [], set()
        while len(commands) < count:
            kind = random.choices([*_RELEASE], [*_RELEASE.values()])[0]
            own = self._release_part(kind, random, f"N{len(commands)}")
            # Two parts that take something from one object could add up to an outage.
            names = {x.name if "SERVICE" in x.name else (x.qmgr, x.name) for x in own}
            if kind in ("description", "deeper_queue", "weight") or used.isdisjoint(names):
                used |= set() if kind in ("description", "deeper_queue", "weight") else names
                commands += own
        return Change("release", commands[0].qmgr, commands[0].name, tuple(commands[:count]))

    def _release_part(self, kind, random, new):
        if kind in HARMLESS:
            return self.change(kind, random).commands
        qmgr = random.choice([*self.objects])
        work = random.choice([x for _, x in self.objects[qmgr] if x.startswith("WORK.")])
        call = random.choice([x for x in self.calls if x.opens == x.service])
        host, queue = random.choice(call.hosts), call.service
        parts = {
            "new_application": [
                (qmgr, "DEFINE QLOCAL", f"{new}.IN", {"DEFPSIST": "YES"}),
                (qmgr, "DEFINE QALIAS", new, {"TARGET": f"{new}.IN"}),
            ],
            "raised_limit": [(qmgr, "ALTER QLOCAL", work, {"MAXDEPTH": 50000})],
            "lowered_limit": [(qmgr, "ALTER QLOCAL", work, {"MAXDEPTH": 10000})],
            "queue_retired": [(qmgr, "DELETE QLOCAL", work, {})],
            "instance_drained": [
                (host, "ALTER QLOCAL", queue, {"PUT": "DISABLED"}),
                (host, "ALTER QLOCAL", queue, {"PUT": "ENABLED"}),
            ],
        }[kind]
        return [Command(x, *action.split(), name, values) for x, action, name, values in parts]

    def changed(self, *changes):
        """Return a copy with the changes applied. As in MQ, altering a deleted object fails."""
        estate = deepcopy(self)
        for change in changes:
            estate.status |= change.status
            for qmgr, verb, kind, name, attributes in change.commands:
                if verb == "DEFINE":
                    estate.define(qmgr, kind, name, **attributes)
                elif verb == "ALTER":
                    estate.objects[qmgr].get((kind, name), {}).update(attributes)
                else:
                    estate.objects[qmgr].pop((kind, name), None)
        return estate

    def with_faults(self, count=3, kinds=HARMFUL + STATUS_FAULTS):
        """Return a copy with up to `count` faults of different kinds and names, and the faults."""
        random, faults = Random(self.seed), {}
        for kind in random.sample(kinds, len(kinds)):
            draws = (self.change(kind, random) for _ in range(20))
            fault = next((x for x in draws if x.name not in faults), None)
            if fault and len(faults) < count:
                faults[fault.name] = fault
        return self.changed(*faults.values()), [*faults.values()]


if __name__ == "__main__":
    target, qmgr_count, fault_count = [*sys.argv[1:], 0][:3]
    built, _ = Estate(int(qmgr_count)).with_faults(int(fault_count))
    built.write(Path(target, "in"))
    built.write_traffic(Path(target, "puts.csv"))
