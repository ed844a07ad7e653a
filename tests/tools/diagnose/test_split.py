"""The split of one put, and names that were guessed."""

from datetime import UTC, datetime

import pytest
from support.mq_output.recorded_files import as_spans

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

HOSTS = ("KILN1", "KILN2")


def member(name, partner):
    text = f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}.example')\n"
    text += (
        f"DEFINE CHANNEL(TO.{partner}) CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('{partner}.example')\n"
    )
    hosted = "ALTER QMGR REPOS(K)\nDEFINE QLOCAL(POTS) CLUSTER(K) DEFBIND(NOTFIXED)\n"
    return text + hosted * (name in HOSTS)


def status(qmgr, channel, kind, state):
    return (
        f"Starting MQSC for queue manager {qmgr}.\nAMQ8417I: Display Channel Status details.\n"
        f"   CHANNEL({channel}) CHLTYPE({kind}) RQMNAME({channel.partition('.')[2]}) "
        f"STATUS({state})\n"
    )


@pytest.fixture
def folder(tmp_path, spark):  # noqa: ARG001 - the API uses the running session
    def write(files):
        for name, text in files.items():
            (tmp_path / name).write_text(text)
        return tmp_path

    return write


@pytest.fixture
def cluster(folder):
    def write(state="RUNNING", **changes):
        partners = {"SHOP": "KILN1", "KILN1": "KILN2", "KILN2": "KILN1"}
        files = {f"{x}.mqsc": member(x, y) + changes.get(x, "") for x, y in partners.items()}
        return folder({**files, "status.txt": status("SHOP", "TO.KILN2", "CLUSSDR", state)})

    return write


def shares(result):
    return {x["qmgr"]: round(x["share"], 2) for x in result.split["destinations"] if x["share"]}


@pytest.mark.core
def test_an_even_split_has_no_cause(cluster):
    result = cw.diagnose(cluster(), qmgr="SHOP", object_name="POTS")
    assert (result.verdict, result.causes) == ("ok", [])
    assert shares(result) == {"KILN1": 0.5, "KILN2": 0.5}


RECEIVER = "ALTER CHANNEL(TO.KILN1) CHLTYPE(CLUSRCVR) "
SECOND = "DEFINE CHANNEL(B.KILN1) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('b.example') "
OPEN = "ALTER QLOCAL(POTS) DEFBIND(OPEN)"
CAUSES = [
    ("sender-attributes", 0.5, {"SHOP": "ALTER CHANNEL(TO.KILN1) CHLTYPE(CLUSSDR) CLWLWGHT(90)"}),
    ("local-queue-preferred", 0, {"SHOP": "DEFINE QLOCAL(POTS) CLUSTER(K)"}),
    ("bind-on-open", 0.5, {"KILN1": OPEN, "KILN2": OPEN}),
    ("uneven-weights", 0.61, {"KILN1": SECOND + "NETPRTY(5) CLWLWGHT(75)"}),
    ("several-receivers", 0.67, {"KILN1": SECOND}),
    ("starved-by-clwlrank", 1, {"KILN1": RECEIVER + "CLWLRANK(3)"}),
    ("unshared-instance", 1, {"KILN2": "ALTER QLOCAL(POTS) CLUSTER(' ')"}),
]


@pytest.mark.parametrize(("kind", "share", "changes"), CAUSES, ids=[x[0] for x in CAUSES])
def test_each_cause_of_an_uneven_split_is_reported_once(cluster, kind, share, changes):
    result = cw.diagnose(cluster(**changes), qmgr="SHOP", object_name="POTS")
    assert ([x["kind"] for x in result.causes], shares(result).get("KILN1", 0)) == ([kind], share)
    if kind != "sender-attributes":
        assert "In a simulation" in result.causes[0]["fix"]


SENDER = """DEFINE QLOCAL(XQ) USAGE(XMITQ)
DEFINE QREMOTE(OUT) RNAME(IN) RQMNAME(KILN) XMITQ(XQ)
DEFINE CHANNEL(SHOP.KILN) CHLTYPE(SDR) CONNAME('kiln.example(1414)') XMITQ(XQ)
"""
PARTNER = "DEFINE QLOCAL(IN)\nDEFINE CHANNEL(SHOP.KILN) CHLTYPE(RCVR)\n"


def test_guessed_names_give_no_harm(folder):
    result = cw.diagnose(folder({"town.mqsc": SENDER, "works.mqsc": PARTNER}))
    assert result.verdict == "unknown"
    assert {x["certainty"] for x in result.causes} <= {"likely"}


LOG = "DEFINE QLOCAL(LOG) CLUSTER(K) DEFBIND(NOTFIXED)\n"
OUTSIDER = """DEFINE QLOCAL(SHOP) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)
DEFINE CHANNEL(TILL.SHOP) CHLTYPE(SDR) XMITQ(SHOP) CONNAME('SHOP.example')
DEFINE QREMOTE(POTS) RNAME(POTS) RQMNAME({}) XMITQ({})
"""
GATEWAY = "DEFINE CHANNEL(TILL.SHOP) CHLTYPE(RCVR)\n"


def puts(*pattern):
    lines = (f"{x},2026-03-31T08:00:{at:02}Z\n" for at, x in enumerate(pattern * 20))
    return "qmgr,object_name,put_time\n" + "".join(lines)


def column(result, key):
    return {x["qmgr"]: x[key] for x in result.split["destinations"]}


def test_a_queue_on_the_same_channel_is_named_and_the_fix_is_routed(cluster, folder):
    sender = "TILL"
    remote = "DEFINE QREMOTE(LOG) RNAME(LOG) RQMNAME(ANY) XMITQ(SHOP)"
    traffic = puts(f"{sender},LOG", f"{sender},POTS")
    folder({"puts.csv": traffic, "TILL.mqsc": OUTSIDER.format("ANY", "SHOP") + remote})
    files = cluster(KILN1=LOG, SHOP=GATEWAY + "DEFINE QREMOTE(ANY) DEFBIND(NOTFIXED)")
    result = cw.diagnose(files, qmgr=sender, object_name="POTS", observer="{stem}")
    assert column(result, "routed") == {"KILN1": 0, "KILN2": 1}
    assert column(result, "share") == column(result, "after_fix") == dict.fromkeys(HOSTS, 0.5)
    (cause,) = (x for x in result.causes if x["kind"] == "shared-channels")
    assert (cause["qmgr"], cause["messages"]) == ("SHOP", 20)
    assert "LOG" in cause["summary"]


def test_a_recorded_split_that_nothing_explains_is_a_cause(cluster, folder):
    put = {"qmgr": "SHOP", "object_type": "QUEUE", "object_name": "POTS", "object_qmgr": ""}
    put |= {"reason": 0, "dest_qmgr": "KILN1", "dest_object": "POTS", "persistent": True}
    put |= {"put_time": datetime(2026, 3, 31, tzinfo=UTC), "msg_length": 1}
    put |= {"open_id": None, "is_local": False, "xmitq": "XQ", "channel": None}
    folder({"spans.json": as_spans([put | {"message_id": b"%24d" % x} for x in range(40)])})
    result = cw.diagnose(cluster(), qmgr="SHOP", object_name="POTS")
    assert column(result, "recorded") == {"KILN1": 1, "KILN2": 0}
    assert [x["kind"] for x in result.causes] == ["recorded-split"]
