"""An HTTPS server on loopback that answers like mqweb, for a model of some queue managers.

The reply shapes follow IBM's page "POST - plain text MQSC command". It has not been compared with
a real server.
"""

import base64
import json
import re
import secrets
import ssl
import threading
from collections import defaultdict
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote

import trustme

from clwl_spark.mq.read.texts import parse_file
from clwl_spark.mq.read.values import interpreted_attributes

USER, PASSWORD = "clwl", "s3cr3t-pä$$ #word"
DEMO = Path(__file__).parents[3] / "data" / "samples" / "topology"

_WORKLOAD = {"CLUSTER": "", "CLUSNL": "", "CLWLPRTY": "0", "CLWLRANK": "0"}
_QUEUE = {**_WORKLOAD, "DEFBIND": "OPEN", "PUT": "ENABLED", "DESCR": ""}
_CHANNEL = {**_WORKLOAD, "CLWLWGHT": "50", "DESCR": ""}
_DEFAULTS = {
    "qmgr": {
        "CHLAUTH": "ENABLED", "CLWLMRUC": "999999999", "CLWLUSEQ": "LOCAL", "CMDLEVEL": "940",
        "DEFCLXQ": "SCTQ", "DEFXMITQ": "", "PLATFORM": "UNIX", "REPOS": "", "REPOSNL": "",
    },
    "QLOCAL": {
        **_QUEUE, "CLCHNAME": "", "CLWLUSEQ": "QMGR", "CURDEPTH": "0", "DEFTYPE": "PREDEFINED",
        "IPPROCS": "1", "OPPROCS": "0", "USAGE": "NORMAL",
    },
    "QALIAS": {**_QUEUE, "TARGTYPE": "QUEUE"},
    "QREMOTE": {**_QUEUE, "RNAME": "", "RQMNAME": "", "XMITQ": ""},
    "CLUSRCVR": {**_CHANNEL, "NETPRTY": "0"},
    "CLUSSDR": _CHANNEL,
    "topic": {"CLUSTER": "", "CLROUTE": "DIRECT", "PUB": "ASPARENT", "PROXYSUB": "FIRSTUSE"},
    "sub": {"DESTQMGR": "", "SUBSCOPE": "ALL", "SUBTYPE": "ADMIN", "TOPICOBJ": ""},
}  # fmt: skip
_MESSAGES = {
    "QMGR": ("AMQ8408I: Display Queue Manager details.", "CSQM409I"),
    "CLUSQMGR": ("AMQ8441I: Display Cluster Queue Manager details.", "CSQM201I"),
    "CHSTATUS": ("AMQ8417I: Display Channel Status details.", "CSQM420I"),
    "CHANNEL": ("AMQ8414I: Display Channel details.", "CSQM417I"),
    "NAMELIST": ("AMQ8550I: Display namelist details.", "CSQM408I"),
    "QUEUE": ("AMQ8409I: Display Queue details.", "CSQM401I"),
    "QCLUSTER": ("AMQ8409I: Display Queue details.", "CSQM431I"),
    "QSTATUS": ("AMQ8450I: Display queue status details.", "CSQM441I"),
    "TOPIC": ("AMQ8633I: Display topic details.", "CSQM480I"),
    "TCLUSTER": ("AMQ8633I: Display topic details.", "CSQM481I"),
    "SUB": ("AMQ8096I: IBM MQ subscription inquired.", "CSQM478I"),
    "LISTENER": ("AMQ8630I: Display listener information details.", ""),
    "LSSTATUS": ("AMQ8631I: Display listener status details.", ""),
    "AUTHREC": ("AMQ8864I: Display authority record details.", ""),
    "CHLAUTH": ("AMQ8878I: Display channel authentication record details.", ""),
    "APSTATUS": ("AMQ8932I: Display application status details.", ""),
}
_NOT_FOUND = {
    "CHSTATUS": (3065, "AMQ8420I: Channel Status not found."),
    "APSTATUS": (4097, "AMQ8933I: Application status not found."),
}


@dataclass
class Qmgr:
    """A queue manager: its objects by (kind, name), and the status of its channels."""

    name: str
    objects: dict = field(default_factory=dict)
    suspended: set = field(default_factory=set)
    status: dict = field(default_factory=dict)
    applications: list = field(default_factory=list)
    is_zos: bool = False

    def define(self, kind, name, **attributes):
        defaults = _DEFAULTS.get(attributes.get("TYPE") or attributes.get("CHLTYPE") or kind, {})
        identity = {"QMID": f"{name}_2024-01-01_00.00.00"} if kind == "qmgr" else {}
        self.objects[kind, name] = {**defaults, **identity, **attributes}

    def of_kind(self, kind):
        return [(name, x) for (of, name), x in self.objects.items() if of == kind]

    def clusters(self, attributes, single="CLUSTER", listed="CLUSNL"):
        if attributes.get(listed):
            return self.objects["namelist", attributes[listed]]["NAMES"].split(",")
        return [attributes[single]] if attributes.get(single) else []

    def advertised(self, kind):
        own = [x for x in self.of_kind(kind) if x[1].get("CHLTYPE", "CLUSRCVR") == "CLUSRCVR"]
        return [(name, cluster, x) for name, x in own for cluster in self.clusters(x)]


def lone_qmgr(name):
    qmgr = Qmgr(name)
    qmgr.define("qmgr", name)
    qmgr.define("queue", "WORK", TYPE="QLOCAL")
    return qmgr


def demo_cluster():
    """The queue managers that the demo's files describe."""
    qmgrs = {}
    for path in sorted(DEMO.iterdir()):
        for state in parse_file(path.read_text(), path.name).states:
            qmgr = qmgrs.setdefault(state.qmgr, Qmgr(state.qmgr))
            for x in state.objects.values():
                attributes = {
                    **interpreted_attributes(x.attributes),
                    **({"TYPE": x.subtype} if x.kind == "queue" else {}),
                }
                if "NAMES" in attributes:
                    attributes["NAMES"] = re.sub("[' ]", "", attributes["NAMES"])
                qmgr.define(x.kind, x.name, **attributes)
            qmgr.suspended |= {name for (_, name), (is_on, _) in state.suspensions.items() if is_on}
            for x in (x.attributes for x in state.views):
                if x.get("STATUS") and x.get("CHLTYPE") != "CLUSRCVR":
                    qmgr.status[x["CHANNEL"]] = x["STATUS"]
    return qmgrs


def _pick(attributes, keys):
    return {x: attributes[x] for x in keys.split() if x in attributes}


def _in_cluster(qmgrs, viewer, kind):
    """What a member knows, if it has used every object of its clusters."""
    joined = {cluster for _, cluster, _ in viewer.advertised("channel")}
    hosts = qmgrs.values() if joined else ()
    return [(x, *y) for x in hosts for y in x.advertised(kind) if y[1] in joined]


def _cluster_qmgrs(qmgrs, viewer):
    for host, channel, cluster, x in _in_cluster(qmgrs, viewer, "channel"):
        is_full = cluster in host.clusters(host.objects["qmgr", host.name], "REPOS", "REPOSNL")
        yield {
            "CLUSQMGR": host.name, "CHANNEL": channel, "CLUSTER": cluster,
            "DEFTYPE": "CLUSRCVR" if host is viewer else "CLUSSDRA",
            "QMID": host.objects["qmgr", host.name]["QMID"],
            "QMTYPE": "REPOS" if is_full else "NORMAL",
            "STATUS": viewer.status.get(channel, "INACTIVE"),
            "SUSPEND": "YES" if cluster in host.suspended else "NO",
            **_pick(x, "CLWLPRTY CLWLRANK CLWLWGHT CONNAME NETPRTY"),
        }  # fmt: skip


def displayed(qmgrs, qmgr, command):
    """Return the objects that a DISPLAY command shows, as attributes."""
    word = re.match(r"DISPLAY (\w+)", command)[1]
    queues = qmgr.of_kind("queue")
    special = {
        "QMGR": lambda: [{"QMNAME": name, **x} for name, x in qmgr.of_kind("qmgr")],
        "CLUSQMGR": lambda: list(_cluster_qmgrs(qmgrs, qmgr)),
        "CHSTATUS": lambda: [
            {"CHSTATUS" if qmgr.is_zos else "CHANNEL": x["CHANNEL"], "CHLTYPE": "CLUSSDR",
             "RQMNAME": x["CLUSQMGR"], "STATUS": x["STATUS"],
             "XQMSGSA": str(secrets.randbelow(1000))}
            for x in _cluster_qmgrs(qmgrs, qmgr) if x["STATUS"] != "INACTIVE"
        ],
        "QCLUSTER": lambda: [
            {"QUEUE": name, "TYPE": "QCLUSTER", "CLUSQMGR": host.name, "CLUSTER": cluster,
             "CLUSQT": "QMGR" if x.get("RNAME") == "" else x["TYPE"],
             **_pick(x, "CLWLPRTY CLWLRANK DEFBIND PUT")}
            for host, name, cluster, x in _in_cluster(qmgrs, qmgr, "queue")
        ],
        "TCLUSTER": lambda: [
            {"TOPIC": name, "TYPE": "CLUSTER", "CLUSQMGR": host.name, **x}
            for host, name, _, x in _in_cluster(qmgrs, qmgr, "topic")
        ],
        "QSTATUS": lambda: [
            {"QSTATUS" if qmgr.is_zos else "QUEUE": name, "TYPE": "QUEUE",
             **_pick(x, "CURDEPTH IPPROCS OPPROCS")}
            for name, x in queues if x["TYPE"] == "QLOCAL"
        ],
        "SUB": lambda: [
            {"SUB": name, **x} for name, x in qmgr.of_kind("sub")
            if x["SUBTYPE"] != "PROXY" or "SUBTYPE(ALL)" in command
        ],
        "APSTATUS": lambda: [x for x in qmgr.applications if f"TYPE({x['TYPE']})" in command],
        "CHLAUTH": lambda: [
            {"CHLAUTH": "SYSTEM.*", "TYPE": "ADDRESSMAP", "ADDRESS": "*", "USERSRC": "NOACCESS"}
        ],
        "AUTHREC": lambda: [
            {"PROFILE": "self", "ENTITY": "mqm", "ENTTYPE": "GROUP", "OBJTYPE": "QMGR",
             "AUTHLIST": "CONNECT,INQ"}
        ],
    }  # fmt: skip
    if word in special:
        return word, special[word]()
    return word, [{word: name, **x} for name, x in qmgr.of_kind(word.lower())]


def _cells(attributes):
    return [f"{key}({value or ' '})" for key, value in attributes.items()]


def _two_columns(attributes):
    cells, lines = _cells(attributes), []
    while cells:
        first = cells.pop(0)
        fits = cells and len(first) < 40 and len(cells[0]) < 40
        lines.append(f"   {first:40}{cells.pop(0)}" if fits else f"   {first}")
    return lines


def reply_of(*items):
    failed = any(code for code, _ in items)
    return {
        "commandResponse": [
            {"completionCode": 2 if code else 0, "reasonCode": code, "text": text}
            for code, text in items
        ],
        "overallCompletionCode": 2 if failed else 0,
        "overallReasonCode": 3008 if failed else 0,
    }


def zos_reply(*lines, code=0):
    head = f"CSQN205I   COUNT={len(lines) + 1:8}, RETURN={code:08}, REASON=00000000"
    return reply_of((0, [head, *lines]))


def mqsc_reply(qmgrs, qmgr, command):
    word, objects = displayed(qmgrs, qmgr, command)
    amq, csq = _MESSAGES[word]
    if qmgr.is_zos and not csq:
        return zos_reply(f"CSQ9001E ]{qmgr.name} '{word}' is invalid", code=8)
    if qmgr.is_zos:
        # z/OS pads values with blanks, and has one item for the whole command.
        padded = ([f"{x[:-1]}    )" for x in _cells(one)] for one in objects)
        lines = [f"{csq} ]{qmgr.name} {' '.join(x)}" for x in padded]
        none = f"CSQM297I ]{qmgr.name} CSQMDRTS NO {word} FOUND MATCHING REQUEST CRITERIA "
        done = f"CSQ9022I ]{qmgr.name} CSQMDRTS ' DISPLAY {word}' NORMAL COMPLETION "
        return zos_reply(*(lines or [none]), done)
    if not objects:
        code, text = _NOT_FOUND.get(word, (2085, "AMQ8147E: IBM MQ object * not found."))
        return reply_of((code, [text]))
    return reply_of(*((0, [amq + "".join(_two_columns(x))]) for x in objects))


def runmqsc(qmgrs, name, script):
    """Return what runmqsc prints for a script of DISPLAY commands."""
    lines = [
        "5724-H72 (C) Copyright IBM Corp. 1994, 2026.",
        f"Starting MQSC for queue manager {name}.",
    ]
    number = 0
    for line in script.splitlines():
        if line.startswith("*"):
            lines.append(f"       : {line}")
            continue
        number += 1
        lines.append(f"{number:6} : {line}")
        word, objects = displayed(qmgrs, qmgrs[name], line)
        for x in objects:
            lines += [_MESSAGES[word][0], *_two_columns(x)]
        if not objects:
            lines += mqsc_reply(qmgrs, qmgrs[name], line)["commandResponse"][0]["text"]
    return "\n".join([*lines, f"{number} MQSC commands read.", ""])


def http_error(message, reason=0):
    return {
        "error": [{"type": "rest", "msgId": message[:9], "message": message, "reasonCode": reason}]
    }


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    qmgr = mqsc = ""

    def log_message(self, *_):
        pass

    def send(self, status, body=b"", **headers):
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in {"Content_Length": len(data), **headers}.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.end_headers()
        self.wfile.write(data)
        return True

    def do_DELETE(self):
        self.server.tokens.discard(self.headers["Cookie"])
        self.send(204)

    def do_POST(self):
        server = self.server
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        server.requests.append((self.path, dict(self.headers), body))
        if "ibm-mq-rest-csrf-token" not in self.headers:
            return self.send(400, http_error("MQWB0100E: The CSRF header was omitted."))
        if self.path.endswith("/login") and body == {"username": USER, "password": PASSWORD}:
            token = f"LtpaToken2_{server.server_port}={secrets.token_hex()}"
            server.tokens.add(token)
            return self.send(204, Set_Cookie=f"{token}; Path=/; Secure; HttpOnly")
        if not self._is_authenticated():
            return self.send(401, http_error("MQWB0104E: The request is not authenticated."))
        path = re.fullmatch(r"/ibmmq/rest/v\d/admin/action/qmgr/([^/]+)/mqsc", self.path)
        self.qmgr, self.mqsc = unquote(path[1]), body["parameters"]["command"]
        server.asked[self.qmgr].append(self.mqsc)
        fault = server.faults.get(self.qmgr) or server.faults.get("*")
        if fault and fault(self):
            return None
        via = self.headers["ibm-mq-rest-gateway-qmgr"] or self.qmgr
        if self.qmgr not in server.qmgrs or via not in (server.local or server.qmgrs):
            return self.send(404, http_error("MQWB0009E: Could not query the queue manager."))
        return self.send(200, mqsc_reply(server.qmgrs, server.qmgrs[self.qmgr], self.mqsc))

    def _is_authenticated(self):
        basic = f"Basic {base64.b64encode(f'{USER}:{PASSWORD}'.encode()).decode()}"
        has_token = self.headers["Cookie"] in self.server.tokens
        return has_token or self.headers["Authorization"] == basic or self.connection.getpeercert()


class Mqweb(ThreadingHTTPServer):
    """The server. A fault is a function of the handler that returns True if it has answered."""

    request_queue_size = 128

    def __init__(self, qmgrs, authority, name):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.qmgrs, self.local, self.faults = qmgrs, (), {}
        self.tokens, self.requests, self.asked = set(), [], defaultdict(list)
        self.closing = threading.Event()
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.verify_mode = ssl.CERT_OPTIONAL
        authority.configure_trust(self.tls)
        authority.issue_cert(name).configure_cert(self.tls)

    def finish_request(self, request, client_address):
        with suppress(OSError), self.tls.wrap_socket(request, server_side=True) as secured:
            super().finish_request(secured, client_address)


AUTHORITY = trustme.CA()


@contextmanager
def mqweb(qmgrs, name="127.0.0.1"):
    with Mqweb(qmgrs, AUTHORITY, name) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.closing.set()
            server.shutdown()


def write_inventory(folder, entries, **defaults):
    """Write an inventory that trusts the test authority and has the test user's password."""
    AUTHORITY.cert_pem.write_to_path(folder / "ca.pem")
    (folder / "password.txt").write_text(PASSWORD + "\n", encoding="utf-8")
    shared = {"user": USER, "password_file": "password.txt", "ca_file": "ca.pem", **defaults}
    path = folder / "inventory.yml"
    path.write_text(json.dumps({**shared, "queue_managers": list(entries)}, indent=1))
    return path


def hang(handler):
    handler.close_connection = True
    return handler.server.closing.wait()


def trickle(start):
    """Send the start of a response, and then one byte at a time without end."""

    def fault(handler):
        handler.close_connection = True
        handler.wfile.write(start)
        while not handler.server.closing.wait(0.05):
            handler.wfile.write(b" ")
        return True

    return fault


def refuse(word):
    denied = reply_of((2035, ["AMQ8135E: Not authorized."]))
    return lambda handler: word in handler.mqsc and handler.send(200, denied)
