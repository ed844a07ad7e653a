"""Change tickets for a bank's estate, with channel and queue status. They are model-labelled.

ATM reaches the gateway GW1 over a sender channel. GW1 and GW2 join the clusters FRONT, with WEB,
and CORE, with the queue-sharing group QSG1 of MQZ1 and MQZ2.
"""

import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.tools.review.inputs import review_text

pytestmark = [pytest.mark.full, pytest.mark.slow]

SCTQ = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
CLUSTERS = {"FRONT": ["GW1", "GW2", "WEB"], "CORE": ["GW1", "GW2", "MQZ1", "MQZ2"]}
COMMON = f"""\
ALTER QMGR DEADQ(DLQ)
DEFINE QLOCAL(DLQ)
DEFINE QLOCAL({SCTQ}) USAGE(XMITQ) MAXDEPTH(999999999) REPLACE
"""
LISTENER = "DEFINE LISTENER(TCP) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)\n"
GATEWAY = f"""{LISTENER}\
DEFINE NAMELIST(BOTH) NAMES(FRONT,CORE)
ALTER QMGR REPOSNL(BOTH)
DEFINE QALIAS(PAY.IN) TARGET(PAY) CLUSTER(FRONT) DEFBIND(NOTFIXED)
DEFINE QREMOTE(WEB) RQMNAME(WEB) CLUSTER(CORE)
DEFINE TOPIC(RATES) TOPICSTR('rates') CLUSTER(FRONT)
"""
MAINFRAME = """\
DEFINE QLOCAL(PAY) QSGDISP(SHARED) CFSTRUCT(APP1) CLUSTER(CORE) DEFBIND(NOTFIXED) MAXDEPTH(50000)
DEFINE QLOCAL(BALANCE) CLUSTER(CORE) DEFBIND(NOTFIXED)
DEFINE QALIAS(BATCH.PAY) QSGDISP(COPY) TARGET(PAY)
"""
GRANT = "OBJTYPE(QUEUE) PRINCIPAL('front') AUTHADD(PUT,SETALL)"
ESTATE = {
    "ATM": """\
DEFINE QLOCAL(GW1) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ) TRIGDATA(ATM.GW1)
DEFINE CHANNEL(ATM.GW1) CHLTYPE(SDR) CONNAME('gw1.bank(1414)') XMITQ(GW1)
DEFINE QREMOTE(ASK) RNAME(BALANCE) RQMNAME(ANY.CORE) XMITQ(GW1)
""",
    "GW1": GATEWAY + "DEFINE CHANNEL(ATM.GW1) CHLTYPE(RCVR)\nDEFINE QREMOTE(ANY.CORE)\n",
    "GW2": GATEWAY + "ALTER CHANNEL(FRONT.GW2) CHLTYPE(CLUSRCVR) CLWLWGHT(10)\n",
    "WEB": f"""{LISTENER}\
ALTER CHANNEL(FRONT.WEB) CHLTYPE(CLUSRCVR) MCAUSER('front')
DEFINE QLOCAL(WEB.REPLY)
DEFINE QLOCAL(WEB.RATES)
DEFINE QLOCAL(WEB.ALERTS) CLUSTER(FRONT)
DEFINE SUB(RATES) TOPICSTR('rates/fx/#') DEST(WEB.RATES)
SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('front') AUTHADD(CONNECT,INQ,SETALL)
SET AUTHREC PROFILE('WEB.**') {GRANT}
SET AUTHREC PROFILE('SYSTEM.**') {GRANT}
SET AUTHREC PROFILE(DLQ) {GRANT}
""",
    "MQZ1": MAINFRAME,
    "MQZ2": MAINFRAME + "DEFINE QLOCAL(AUDIT)\n",
}

TICKETS = {
    "deepen it without its disposition": ("harm", {"MQZ2": "ALTER QLOCAL(PAY) MAXDEPTH(90000)"}),
    "a group alias for one member's private queue": (
        "harm",
        {"MQZ2": "DEFINE QALIAS(BATCH.AUDIT) QSGDISP(GROUP) TARGET(AUDIT)"},
    ),
    "a shared queue with the name of another member's private one": (
        "harm",
        {"MQZ1": "DEFINE QLOCAL(AUDIT) QSGDISP(SHARED) CFSTRUCT(APP1)"},
    ),
    "isolate a gateway's traffic to the mainframe": (
        "ok",
        {
            "GW1": f"DEFINE QLOCAL(XMIT.CORE) LIKE({SCTQ}) CLCHNAME('CORE.MQZ*')\n"
            + "".join(f"{x} CHANNEL(CORE.MQZ{y})\n" for y in "12" for x in ("STOP", "START"))
        },
    ),
    "a private branch of the topic tree above a remote subscriber": (
        "harm",
        {"WEB": "DEFINE TOPIC(FX) TOPICSTR('rates/fx') SUBSCOPE(QMGR)"},
    ),
    "a new channel user without the cluster's command queue": (
        "unknown",
        {
            "GW2": "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('front') AUTHADD(CONNECT,INQ,SETALL)\n"
            + "".join(f"SET AUTHREC PROFILE({x}) {GRANT}\n" for x in ("PAY.IN", "DLQ", SCTQ))
            + "ALTER CHANNEL(FRONT.GW2) CHLTYPE(CLUSRCVR) MCAUSER('front')"
        },
    ),
    "a gateway's instance captures the branch's requests": (
        "harm",
        {"GW1": "DEFINE QLOCAL(BALANCE) CLUSTER(CORE) DEFBIND(NOTFIXED)"},
    ),
}


def files(qmgr):
    """Return a queue manager's definitions and its DISPLAY output."""
    script = f"* Queue manager name: {qmgr}\n{COMMON}"
    shown = f"Starting MQSC for queue manager {qmgr}.\n"
    senders = [("ATM.GW1", "SDR", "GW1", "GW1")] if qmgr == "ATM" else []
    for cluster, members in (x for x in CLUSTERS.items() if qmgr in x[1]):
        for kind, to in (("CLUSRCVR", qmgr), ("CLUSSDR", members[qmgr == "GW1"])):
            script += f"DEFINE CHANNEL({cluster}.{to}) CHLTYPE({kind}) CLUSTER({cluster}) "
            script += f"CONNAME('{to.lower()}.bank(1414)')\n"
        senders += [(f"{cluster}.{x}", "CLUSSDR", x, SCTQ) for x in members if x != qmgr]
    for name, kind, to, xmitq in senders:
        shown += f"AMQ8417I: Display Channel Status details.\n   CHANNEL({name}) CHLTYPE({kind})\n"
        shown += f"   RQMNAME({to}) STATUS(RUNNING)\n   XMITQ({xmitq})\n"
    if qmgr.startswith("MQZ"):
        shown += f"AMQ8408I: Display Queue Manager details.\n   QMNAME({qmgr}) QSGNAME(QSG1)\n"
        shown += "AMQ8450I: Display queue status details.\n   QUEUE(PAY) TYPE(QUEUE)\n"
        shown += "   CURDEPTH(12) IPPROCS(4)\n"
    return {f"{qmgr}.mqsc": script + ESTATE[qmgr], f"{qmgr}.txt": shown}


@pytest.fixture(scope="module")
def context(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("bank")
    for name, text in (y for x in ESTATE for y in files(x).items()):
        (folder / name).write_text(text)
    lake = cw.lake(tmp_path_factory.mktemp("lake"), spark=spark)
    lake.ingest(folder, "now")
    return Context(lake.tables, lake.settings, is_long_lived=True)


@pytest.mark.parametrize("name", TICKETS)
def test_a_ticket(context, name):
    verdict, scripts = TICKETS[name]
    result = review_text(context, {f"{x}.mqsc": y for x, y in scripts.items()})
    assert result.assessment.verdict == verdict, [x.summary for x in result.concerns]
    assert all(y.file in {f"{z}.mqsc" for z in scripts} for x in result.concerns for y in x.causes)
    assert (result.old_problems, result.back_out.verified) == (0, True), result.back_out


def test_a_private_queue_becomes_shared(context):
    scripts = {
        "MQZ1.mqsc": "DEFINE QLOCAL(AUDIT) QSGDISP(SHARED) CFSTRUCT(APP1)",
        "MQZ2.mqsc": "DELETE QLOCAL(AUDIT)",
    }
    assert [x.kind for x in review_text(context, scripts).concerns] == ["not_checked"]
