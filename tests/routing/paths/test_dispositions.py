"""How flows end. One snapshot has a separate name for each thing that decides arrival."""

import pytest

import clwl_spark
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.model import ANY_QUEUE, Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.verdicts import assess
from clwl_spark.tools.shared.fixes import simulate_fixes

pytestmark = pytest.mark.quick

DLQ = "ALTER QMGR DEADQ(DLQ)\nDEFINE QLOCAL(DLQ)\n"
TRIGGER = "TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)"
SHARED = "CLUSTER(K) DEFBIND(NOTFIXED)"


def member(name, script=""):
    return f"""DEFINE CHANNEL(K.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}')
DEFINE CHANNEL(K.HUB) CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('HUB')\n{script}"""


def link(name, queue="", channel="", rname="IN", to="FAR"):
    sender = f"DEFINE CHANNEL({name}) CHLTYPE(SDR) XMITQ(X.{name}) CONNAME('far') {channel}\n"
    return f"""DEFINE QLOCAL(X.{name}) USAGE(XMITQ) {queue}
DEFINE QREMOTE({name}) RNAME({rname}) RQMNAME({to}) XMITQ(X.{name})
{"" if channel is None else sender}"""


def channel_status(name, status="RUNNING", kind="SDR", to="FAR"):
    return f"""AMQ8417I: Display Channel Status details.
   CHANNEL({name}) CHLTYPE({kind}) CURRENT RQMNAME({to}) STATUS({status})\n"""


def queue_status(name, depth, readers=1):
    return f"""AMQ8450I: Display queue status details.
   QUEUE({name}) TYPE(QUEUE) CURDEPTH({depth}) IPPROCS({readers})\n"""


RECEIVED = ("GOOD", "STOPPED", "TWICE", "IDLE", "TRIGGERED", "NOGET", "XFULL", "NARROW", "LOOP")
SCRIPTS = {
    "HUB": f"""{DLQ}ALTER QMGR REPOS(K)
DEFINE CHANNEL(K.HUB) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('HUB')
DEFINE QLOCAL(FULL) {SHARED} MAXDEPTH(5)
DEFINE QLOCAL(UNREAD) {SHARED}
DEFINE QLOCAL(SMALL) {SHARED} MAXMSGL(100)
DEFINE QLOCAL(STREAMS) {SHARED} STREAMQ(GONE)
DEFINE QALIAS(DANGLING) {SHARED} TARGET(GONE)
DEFINE QALIAS(BOUND) CLUSTER(K) TARGET(WORK)
DEFINE TOPIC(NEWS) TOPICSTR('news') CLUSTER(K) CLROUTE(TOPICHOST)
DEFINE TOPIC(TIPS) TOPICSTR('tips') CLUSTER(K) USEDLQ(NO) PMSGDLV(ALLAVAIL)""",
    "APP": member("APP", "DEFINE QLOCAL(ANSWER)"),
    "SRV": member("SRV", f"""{DLQ}DEFINE QLOCAL(FULL) {SHARED}
DEFINE QLOCAL(WORK) {SHARED}
DEFINE QLOCAL(PRIVATE)
DEFINE SUB(ONE) TOPICSTR('news/#') DEST(PRIVATE)
DEFINE SUB(TWO) TOPICSTR('news/bad') DEST(GONE)
DEFINE SUB(THREE) TOPICSTR('tips') DEST(GONE)"""),
    "BARE": member("BARE", f"DEFINE QALIAS(BLOCKS) {SHARED} TARGET(GONE)"),
    "EXIT": member("EXIT", "ALTER QMGR CLWLEXIT('pick(one)')"),
    "USAGE": member("USAGE", "DEFINE QLOCAL(SYSTEM.CLUSTER.TRANSMIT.QUEUE) USAGE(NORMAL) REPLACE"),
    "CUT": member("CUT"),
    "EDGE": "".join([
        DLQ, link("GOOD"), link("STOPPED"), link("IDLE"), link("TRIGGERED", TRIGGER),
        link("TWICE", rname="GONE"), link("NOGET", "GET(DISABLED)"), link("XFULL", "MAXDEPTH(9)"),
        link("NARROW", channel="MAXMSGL(1000)"), link("UNSERVED", channel=None), link("NORCVR"),
        link("STRICT", rname="GONE"), link("OUT", to="PARTNER"), link("LOOP", rname="BACK"),
        link("TLS", TRIGGER, "SSLCIPH(ANY_TLS13)"),
        "DEFINE CHANNEL(BACK) CHLTYPE(RCVR)\nDEFINE QLOCAL(ANSWER)\n",
        "DEFINE QREMOTE(RETURN) RNAME(ANSWER) RQMNAME(HOME)",
    ]),
    "FAR": "".join([
        DLQ, *(f"DEFINE CHANNEL({x}) CHLTYPE(RCVR)\n" for x in (*RECEIVED, "TLS")),
        link("BACK", rname="LOOP", to="EDGE"),
        "DEFINE CHANNEL(STRICT) CHLTYPE(RCVR) USEDLQ(NO)\nDEFINE QLOCAL(IN)\n",
        "DEFINE QREMOTE(HOME) RNAME(' ') RQMNAME(EDGE) XMITQ(X.BACK)",
    ]),
}  # fmt: skip
STATUS = {
    "HUB": queue_status("FULL", 5) + queue_status("UNREAD", 3, 0),
    "CUT": channel_status("K.HUB", "RETRYING", "CLUSSDR", "HUB") + """
AMQ8409I: Display Queue details.
   QUEUE(FULL) TYPE(QCLUSTER) CLUSTER(K) CLUSQMGR(SRV) CLUSQT(QLOCAL)\n""",
    "EDGE": "".join([
        "     1 : DISPLAY CHSTATUS(*)\n",
        *map(channel_status, ("GOOD", "NOGET", "XFULL", "NARROW", "STRICT", "LOOP", "NORCVR")),
        channel_status("STOPPED", "STOPPED"), channel_status("TWICE", "STOPPED"),
        channel_status("OUT", to="PARTNER"),
        "     2 : DISPLAY QSTATUS(X.XFULL)\n", queue_status("X.XFULL", 9),
    ]),
}  # fmt: skip


def topic(qmgr, string, **options):
    return Put(qmgr, string, object_type="TOPIC", **options)


BAD_NEWS = ("harm", "1 dead_lettered SRV 2085 GONE", "1 delivered SRV")
# put: verdict, and "share disposition qmgr reason object" of each ending
EXPECTED = {
    Put("APP", "WORK"): ("ok", "1 delivered SRV"),
    Put("APP", ANY_QUEUE, "SRV"): ("ok", "1 delivered SRV"),
    Put("APP", "UNREAD"): ("ok", "1 no_reader HUB UNREAD"),
    Put("APP", "GONE"): ("harm", "1 refused APP 2085 GONE"),
    Put("APP", "FULL"): ("harm", "0.5 dead_lettered HUB 2053 FULL", "0.5 delivered SRV"),
    Put("HUB", "FULL"): ("harm", "1 refused HUB 2053 FULL"),
    Put("APP", "SMALL", length=100): ("ok", "1 delivered HUB"),
    Put("APP", "SMALL", length=101): ("harm", "1 dead_lettered HUB 2030 SMALL"),
    Put("APP", "DANGLING"): ("harm", "1 dead_lettered HUB 2082 GONE"),
    Put("APP", "BLOCKS"): ("harm", "1 blocking BARE 2082 GONE"),
    Put("APP", "STREAMS"): ("harm", "1 delivered HUB"),
    Put("EXIT", "WORK"): ("unknown", "1 delivered SRV"),
    Put("USAGE", "WORK"): ("harm", "1 refused USAGE 2092 SYSTEM.CLUSTER.TRANSMIT.QUEUE"),
    Put("CUT", "WORK"): ("harm", "1 refused CUT 2189 WORK"),
    Put("CUT", "FULL"): ("ok", "1 delivered SRV"),
    Put("EDGE", "GOOD"): ("ok", "1 delivered FAR"),
    Put("EDGE", "TRIGGERED"): ("ok", "1 delivered FAR"),
    Put("EDGE", "IDLE"): ("harm", "1 waiting EDGE IDLE"),
    Put("EDGE", "STOPPED"): ("harm", "1 waiting EDGE STOPPED"),
    Put("EDGE", "NOGET"): ("harm", "1 waiting EDGE X.NOGET"),
    Put("EDGE", "UNSERVED"): ("harm", "1 waiting EDGE X.UNSERVED"),
    Put("EDGE", "NORCVR"): ("harm", "1 waiting EDGE NORCVR"),
    Put("EDGE", "TLS"): ("harm", "1 waiting EDGE TLS"),
    Put("EDGE", "XFULL"): ("harm", "1 refused EDGE 2053 X.XFULL"),
    Put("EDGE", "NARROW", length=572): ("ok", "1 delivered FAR"),
    Put("EDGE", "NARROW", length=573): ("harm", "1 dead_lettered EDGE 2218 NARROW"),
    Put("EDGE", "STRICT"): ("harm", "1 blocking FAR 2085 GONE"),
    Put("EDGE", "OUT"): ("unknown", "1 unknown PARTNER PARTNER"),
    Put("EDGE", "LOOP"): ("harm", "1 looping EDGE LOOP"),
    topic("APP", "news/good"): ("ok", "1 delivered SRV"),
    topic("APP", "news/bad"): BAD_NEWS,
    topic("HUB", "news/bad"): BAD_NEWS,
    topic("SRV", "news/bad"): BAD_NEWS,
    topic("HUB", "news/bad", scope="QMGR"): ("ok", "1 no_subscriber HUB"),
    topic("APP", "tips"): ("harm", "1 discarded SRV 2085 GONE"),
}


@pytest.fixture(scope="module")
def paths(spark, tmp_path_factory):
    files, root = tmp_path_factory.mktemp("files"), tmp_path_factory.mktemp("lake")
    for name, text in SCRIPTS.items():
        (files / f"{name}.mqsc").write_text(f"* Queue manager name: {name}\n{text}\n")
    for name, text in STATUS.items():
        (files / f"{name}.txt").write_text(f"Starting MQSC for queue manager {name}.\n{text}")
    clwl_spark.lake(root, spark=spark).ingest(files, snapshot="S")
    paths = Paths(open_network(Lake(spark, str(root)), "S"))
    paths.explore(EXPECTED)
    return paths


def described(flow):
    rows = ((f"{y:g}", x.disposition, x.qmgr, x.reason, x.object) for x, y in flow.ranked())
    return [" ".join(str(x) for x in row if x) for row in rows]


@pytest.mark.parametrize("put", EXPECTED, ids=lambda x: f"{x.qmgr}-{x.object_name}")
def test_each_flow_ends_in_its_disposition_with_a_cause_and_a_fix(paths, put):
    flow = paths.flow(put)
    assert (assess(flow).verdict, *described(flow)) == EXPECTED[put]
    assert all(x.detail and x.fix for x in flow.problems)


def test_ok_says_when_it_assumes_that_channels_run(paths):
    assert "APP" in assess(paths.flow(Put("APP", "WORK"))).assumption
    assert not assess(paths.flow(Put("EDGE", "GOOD"))).assumption


def test_a_path_beyond_the_hop_limit_is_unknown(paths):
    assert assess(paths.flow(Put("APP", "WORK"), most_hops=1)).verdict == "unknown"


@pytest.mark.parametrize(
    ("reply_to", "verdict", "ending"),
    [
        (["ANSWER"], "harm", "1 refused FAR 2087 EDGE"),
        (["ANSWER", "HOME"], "ok", "1 delivered EDGE"),
        (["RETURN"], "ok", "1 delivered EDGE"),
    ],
)
def test_a_reply_needs_its_own_route_back(paths, reply_to, verdict, ending):
    request = paths.flow(Put("EDGE", "GOOD"))
    replies = paths.replies(request, *reply_to)
    assert [described(x) for x, _ in replies] == [[ending]]
    assert assess(request, replies).verdict == verdict


def test_suggested_commands_make_the_messages_arrive(paths):
    puts = [Put("APP", x) for x in ("FULL", "BOUND", "PRIVATE")] + [Put("USAGE", "WORK")]
    puts += [Put("EDGE", x) for x in ("STOPPED", "IDLE", "NOGET", "NORCVR")]
    check = simulate_fixes(paths, paths.flows(puts).values())
    assert (len(check.commands), check.assessment.verdict) == (len(puts), "ok"), check


def test_a_fix_that_uncovers_a_second_fault_is_not_called_enough(paths):
    check = simulate_fixes(paths, [paths.flow(Put("EDGE", "TWICE"))])
    assert check.assessment.verdict == "harm"
    assert "2085" in check.text


def test_entry_points_are_the_names_that_each_sender_knows(paths):
    puts = {*entry_points(paths.network)}
    assert {Put("APP", "WORK"), Put("FAR", ANY_QUEUE, "HOME"), topic("APP", "news/bad")} <= puts
    assert not {Put("APP", "PRIVATE"), Put("EDGE", "WORK"), Put("EDGE", "X.GOOD")} & puts
