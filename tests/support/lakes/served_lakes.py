"""A small cluster in an incident, and the explorer serving a lake from a thread."""

import csv
import threading
from contextlib import contextmanager

import requests

from clwl_spark import cli
from clwl_spark.cli.base.session import open_context
from clwl_spark.settings import read_settings
from clwl_spark.tools.explorer.guard import Access
from clwl_spark.tools.explorer.server import RequestLimits, create_app, listen, server_for, url_of
from support.estates.generated import Estate

TIMEOUT_SECONDS = 300
"""Long enough for a first answer on a busy machine."""
HOSTILE = "=1+1/<img src=x onerror=alert(1)>/\"a' $(id) &b=c"
"""A topic string that is a formula, markup, a shell command and a URL parameter."""
TOKEN = "token-of-the-tests"  # noqa: S105
MARKUP = "<img src=x onerror=alert(3)>"
LONG_NAMES = [f"PAYMENTS.EUROPE.REGION.{x}.PRODUCTION.PRIMARY.QMGR" for x in "AB"]

_SENDER = """
DEFINE QALIAS(BROKEN) TARGET(NOWHERE)
AMQ8417I: Display Channel Status details.
   CHANNEL(TO.QM3) CHLTYPE(CLUSSDR)
   RQMNAME(QM3) STATUS(RETRYING)
"""
_HOST = """
ALTER QMGR REPOS(SALES)
DEFINE QLOCAL(ORDERS) CLUSTER(SALES) DEFBIND(NOTFIXED)
DEFINE QLOCAL('lower.case') CLUSTER(SALES)
AMQ8450I: Display queue status details.
   QUEUE(ORDERS) TYPE(QUEUE)
   CURDEPTH({depth}) IPPROCS({readers})
"""
_APPLICATION = """AMQ8932I: Display application status details.
   APPLNAME(picker) CLUSTER(SALES)
   COUNT(4) MOVCOUNT(0)
   BALANCED(NO) TYPE(APPL)
"""
_QUOTED = HOSTILE.replace("'", "''")
_TOPIC = f"""
DEFINE TOPIC(NEWS) TOPICSTR('{_QUOTED}') CLUSTER(SALES)
DEFINE SUB('<script>alert(2)</script>') TOPICSTR('{_QUOTED}') DEST(ORDERS)
"""
_DEFINITIONS = {
    "QM1": _SENDER,
    "QM2": _TOPIC + _HOST.format(depth=0, readers=2),
    "QM3": _HOST.format(depth=12, readers=0) + _APPLICATION,
}


def run(lake, *words):
    assert cli.main([*map(str, words), "--lake", str(lake), "--quiet"]) == 0


def ingest(lake, snapshot="monday", valid_from="2026-01-05T00:00:00Z", weight=50):
    """QM1 sends ORDERS to QM2 and QM3. Its channel to QM3 is retrying, and QM3 has no reader."""
    folder = lake.with_name(f"{lake.name}-{snapshot}")
    folder.mkdir()
    for qmgr, text in _DEFINITIONS.items():
        (folder / f"{qmgr}.mqsc").write_text(
            f"Starting MQSC for queue manager {qmgr}.\n"
            f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(SALES) CONNAME('{qmgr}') "
            f"CLWLWGHT({weight}){text}"
        )
    run(lake, "ingest", folder, "--snapshot", snapshot, "--valid-from", valid_from, "--strict")


def route(lake):
    """Route 40 puts to ORDERS, and 2 that fail."""
    names = ["ORDERS"] * 40 + ["BROKEN"] * 2
    rows = (f"QM1,{n},2026-01-05T10:{n:02}:00Z,{name}\n" for n, name in enumerate(names, 1))
    path = lake.with_name(f"{lake.name}.csv")
    path.write_text("qmgr,put_seq,put_time,object_name\n" + "".join(rows))
    run(lake, "load", path)
    run(lake, "route")


def ingest_incident(lake):
    """60 queue managers that were healthy yesterday. Today four faults affect their traffic.

    Z1B1's sender is stopped, the alias PAY.IN on Z1G1 is mistyped, the queue of a subscription is
    put-disabled, and a CLWLRANK keeps messages from Z2S2.
    """
    estate = Estate(60)
    shared = {"DEFBIND": "NOTFIXED"}
    for qmgr in ("HUBS1", "HUBS2"):
        estate.define(qmgr, "QLOCAL", "PAY", CLUSTER="HUB", **shared)
    for qmgr in ("Z1G1", "Z1G2"):
        estate.define(qmgr, "QALIAS", "PAY.IN", TARGET="PAY", CLUSTER="Z1", **shared)
    for branch in ("Z1B1", "Z1B2"):
        remote = next(x for (kind, _), x in estate.objects[branch].items() if kind == "QREMOTE")
        estate.define(branch, "QREMOTE", "TO.PAY", **remote | {"RNAME": "PAY"})
    for qmgr in LONG_NAMES:
        estate.define(
            qmgr, "CHANNEL", f"Z2.{qmgr[23]}", CHLTYPE="CLUSRCVR", CLUSTER="Z2", CONNAME=qmgr
        )
    estate.define("Z1G1", "TOPIC", "NEWS", TOPICSTR=_QUOTED, CLUSTER="Z1")
    for qmgr in ("Z1S1", "Z1S2"):
        estate.define(qmgr, "QLOCAL", "NEWS.IN")
        estate.define(qmgr, "SUB", MARKUP, TOPICSTR=_QUOTED, DEST="NEWS.IN")

    def save(name, day):
        folder = estate.write(lake.with_name(name))
        run(lake, "ingest", folder, "--snapshot", name, "--valid-from", f"{day}T00:00:00Z")

    save("yesterday", "2026-01-04")
    channel = next(x for _, x in estate.objects["Z1B1"] if x.startswith("Z1B1."))
    estate.status["Z1B1", channel] = {"STATUS": "STOPPED"}
    estate.objects["Z1G1"]["QALIAS", "PAY.IN"]["TARGET"] = "PYA"
    estate.objects["Z1S1"]["QLOCAL", "NEWS.IN"]["PUT"] = "DISABLED"
    estate.objects["Z2S1"]["QLOCAL", "Z2.SERVICE1"]["CLWLRANK"] = 5
    save("today", "2026-01-05")
    puts = {
        ("Z1B1", "QUEUE", "TO.PAY", ""): 90,
        ("Z1A1", "QUEUE", "PAY.IN", ""): 80,
        ("Z1B2", "QUEUE", "TO.PAY", ""): 30,
        ("HUBS1", "QUEUE", "REPLIES", "Z1A1"): 20,
        ("Z1A2", "TOPIC", HOSTILE, ""): 10,
        ("Z2A1", "QUEUE", "Z2.SERVICE1", ""): 10,
    }
    rows = (put for put, count in puts.items() for _ in range(count))
    with lake.with_name("puts.csv").open("w", newline="") as file:
        file.write("put_seq,put_time,qmgr,object_type,object_name,object_qmgr\r\n")
        csv.writer(file).writerows((n, "2026-01-05T10:00:00Z", *x) for n, x in enumerate(rows, 1))
    run(lake, "load", file.name)


class Client:
    """Requests to one server."""

    def __init__(self, url):
        self.url = url

    def send(self, path, method="GET", token=TOKEN, **options):
        with requests.Session() as session:
            if token:
                session.headers["Authorization"] = f"Bearer {token}"
            session.trust_env = False  # no proxy for loopback
            return session.request(method, self.url + path, timeout=TIMEOUT_SECONDS, **options)

    def get(self, path, **parameters):
        response = self.send(f"api/{path}", params=parameters)
        assert response.status_code == 200, response.text
        return response.json()


@contextmanager
def serving(spark, lake, access=None, limits=None, kind="lake"):
    settings = read_settings(None, [], {kind: str(lake)})
    with open_context(settings, spark=spark) as context, listen("127.0.0.1", 0) as listener:
        access = access or Access(TOKEN)
        app = create_app(context, access, limits or RequestLimits(seconds=TIMEOUT_SECONDS))
        client = Client(url_of(listener, access).partition("?")[0])
        server = server_for(app)
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        try:
            yield client
        finally:
            server.should_exit = True
            thread.join()
