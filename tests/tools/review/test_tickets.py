"""Change tickets, model-labelled: routine ones pass, and a faulty one fails with its key."""

from random import Random

import pytest
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.filesystem.git import SourceLinks
from clwl_spark.tools.review import command as review
from clwl_spark.tools.review.command import ReviewOptions
from clwl_spark.tools.review.inputs import review_text
from clwl_spark.tools.review.screen import review_junit, review_markdown

pytestmark = [pytest.mark.full, pytest.mark.slow]

LISTENER = "DEFINE LISTENER(TCP) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)\n"
LONG = "MAXMSGL(20000000)"


def member(name, repository="HUB1"):
    return f"""{LISTENER}DEFINE QLOCAL(DEAD)
ALTER QMGR DEADQ(DEAD) CERTLABL('{name.lower()}') {"REPOS(SEA)" if "HUB" in name else ""}
DEFINE CHANNEL(SEA.{name}) CHLTYPE(CLUSRCVR) CLUSTER(SEA) CONNAME('{name}.net(1414)')
DEFINE CHANNEL(SEA.{repository}) CHLTYPE(CLUSSDR) CLUSTER(SEA) CONNAME('{repository}.net(1414)')
"""


def link(to, queue):
    return f"""\
DEFINE QLOCAL({to}) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ) TRIGDATA(SHIP.{to})
DEFINE CHANNEL(SHIP.{to}) CHLTYPE(SDR) CONNAME('{to}.net(1414)') XMITQ({to})
DEFINE QREMOTE(TO.{to}) RNAME({queue}) RQMNAME({to})
"""


ESTATE = {
    "SHIP": link("HUB1", "CARGO") + "DEFINE QREMOTE(TO.MAIL) RNAME(MAIL) RQMNAME(HUB1)\n",
    "HUB1": member("HUB1", "HUB2")
    + """\
DEFINE CHANNEL(SHIP.HUB1) CHLTYPE(RCVR)
DEFINE CHANNEL(APP.CREW) CHLTYPE(SVRCONN)
SET CHLAUTH('APP.*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
SET CHLAUTH(APP.CREW) TYPE(USERMAP) CLNTUSER('crew') USERSRC(CHANNEL)
DEFINE QLOCAL(CARGO) CLUSTER(SEA)
DEFINE QLOCAL(MAIL) STREAMQ(LOG)
DEFINE QLOCAL(LOG)
DEFINE QLOCAL(STARTER)
DEFINE PROCESS(CRANE) APPLICID('/opt/crane')
""",
    "HUB2": member("HUB2") + "DEFINE CHANNEL(SHIP.HUB2) CHLTYPE(RCVR)\nDEFINE QLOCAL(FUEL)\n",
}
LINK, PIER = link("HUB2", "FUEL"), member("PIER")
WORK = "DEFINE QLOCAL(WORK) TRIGGER INITQ(STARTER) PROCESS(CRANE) BOTHRESH(3) BOQNAME(DEAD)\n"
SENDING = (
    f"ALTER QMGR {LONG}\nALTER QLOCAL(HUB1) {LONG}\nALTER CHANNEL(SHIP.HUB1) CHLTYPE(SDR) {LONG}"
)
RECEIVING = (
    f"ALTER QMGR {LONG}\n",
    f"ALTER CHANNEL(SHIP.HUB1) CHLTYPE(RCVR) {LONG}\n",
    f"ALTER QLOCAL(CARGO) {LONG}\n",
)
RULE = "SET CHLAUTH(APP.CREW) TYPE(USERMAP) CLNTUSER"

HEALTHY = [
    {"SHIP": LINK + "START CHANNEL(SHIP.HUB2)", "HUB1": WORK + "START CHANNEL(SEA.HUB2)"},
    {"PIER": PIER + "START LISTENER(TCP)\nREFRESH SECURITY TYPE(SSL)"},
    {"SHIP": SENDING, "HUB1": "".join(RECEIVING)},
    {"HUB2": "ALTER QMGR DEFCLXQ(CHANNEL)"},
    {"HUB2": "SET AUTHREC PROFILE(CARGO) OBJTYPE(QUEUE) GROUP('crew') AUTHADD(PUT)"},
    {"HUB1": f"{RULE}('cook') ACTION(REMOVE)\n{RULE}('cook') USERSRC(CHANNEL)"},
]
HARMFUL = {
    "rejected:SHIP.HUB": {"SHIP": "START CHANNEL(SHIP.HUB)"},
    "not-checked:MALE": {"HUB1": "SET AUTHREC PROFILE(MALE) OBJTYPE(QUEUE) GROUP(G) AUTHADD(GET)"},
    "sender-to-nowhere:SEA.HUB1": {"PIER": PIER.replace("(SEA)", "('sea')")},
    "chlauth:APP.NEW": {"HUB1": "DEFINE CHANNEL(APP.NEW) CHLTYPE(SVRCONN)"},
    "senders-share-xmitq:": {"SHIP": "DEFINE CHANNEL(B) CHLTYPE(SDR) CONNAME(B) XMITQ(HUB1)"},
    "streamq:LOG@HUB1": {"HUB1": "ALTER QLOCAL(MAIL) STREAMQ(' ')"},
    "maxmsgl:SHIP.HUB1": {"SHIP": SENDING, "HUB1": "".join(RECEIVING[::2])},
}


def write(folder, *parts):
    folder.mkdir(exist_ok=True)
    for qmgr in {x for part in parts for x in part}:
        text = "".join(x.get(qmgr, "") for x in parts)
        (folder / f"{qmgr}.mqsc").write_text(f"* Queue manager name: {qmgr}\n{text}\n")
    return folder


@pytest.fixture(scope="module")
def context(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("sea")
    lake = cw.lake(folder / "lake", spark=spark)
    lake.ingest(write(folder / "mq", ESTATE), "now")
    return Context(lake.tables, lake.settings, is_long_lived=True)


def reviewed(context, folder, start, ticket, *, as_script=True, **options):
    before = write(folder / "before", *start)
    if as_script:
        options["script"] = [write(folder / "change", ticket)]
    else:
        options["after"] = write(folder / "after", *start, ticket)
    return review.run(context, ReviewOptions(before, **options))


def failing(result):
    return {x.key for x in result.concerns if x.verdict != "ok"}


def test_routine_tickets_are_ok(context, tmp_path):
    merged = {}
    for ticket in HEALTHY:
        for qmgr, commands in ticket.items():
            merged[qmgr] = f"{merged.get(qmgr, '')}{commands}\n"
    assert failing(reviewed(context, tmp_path, [ESTATE], merged, as_script=True)) == set()


@pytest.mark.parametrize("key", HARMFUL)
def test_a_faulty_ticket_fails(context, tmp_path, key):
    as_script = Random(f"{SEED}{key}").choice([True, False])
    keys = failing(reviewed(context, tmp_path, [ESTATE], HARMFUL[key], as_script=as_script))
    assert any(x.startswith(key) for x in keys), (SEED, as_script, keys)


def test_the_advice_accepts_each_finding_and_no_other_value(context):
    text = "s3cret(word\nALTER QLOCAL(FUEL) PUT(DISABLED) MAXDEPTH(10)\nSTART LISTENER(L)"
    result = review_text(context, {"HUB2.mqsc": text})
    keys, comment = failing(result), review_markdown(result, 3, SourceLinks({}, None))
    assert len(keys) == 4
    assert all(comment.index(x) > comment.index("PUT(ENABLED)") for x in keys)
    assert "s3cret" not in f"{result.to_json()}{comment}{review_junit(result)}".lower()
    assert not review_text(context, {"HUB2.mqsc": text}, accept=[*keys]).failed
    other = review_text(context, {"HUB2.mqsc": text.replace("10", "1")}, accept=[*keys])
    assert failing(other) == {"not-checked:FUEL@HUB2:MAXDEPTH=1"}


def test_a_key_from_an_earlier_change_counts_only_if_it_is_repeated(context, tmp_path):
    start, key = [{"QM": "DEFINE QLOCAL(Q)\n"}], "not-checked:Q@QM:MAXDEPTH=1\n"
    (write(tmp_path / "before") / ".clwl-accept").write_text(key)
    for times in (1, 2):
        (write(tmp_path / "after") / ".clwl-accept").write_text(key * times)
        ticket = {"QM": "ALTER QLOCAL(Q) MAXDEPTH(1)"}
        assert reviewed(context, tmp_path, start, ticket, as_script=False).failed == (times == 1)


def test_one_subscriber_gets_the_copies_of_another(context, tmp_path):
    start = "".join(f"DEFINE QLOCAL({x})\nDEFINE SUB({x}) TOPICSTR('t') DEST({x})\n" for x in "AB")
    result = reviewed(context, tmp_path, [{"QM": start}], {"QM": "ALTER SUB(A) DEST(B)"})
    assert failing(result) == {"subscription:A@QM:t"}


def test_messages_stay_on_the_earlier_transmission_queue(context, tmp_path):
    (write(tmp_path / "before") / "status.txt").write_text(
        "Starting MQSC for queue manager QM.\nAMQ8450I: Display queue status details.\n"
        "   QUEUE(OLD) TYPE(QUEUE)\n   CURDEPTH(7) IPPROCS(1)\n"
    )
    start = "DEFINE QLOCAL(OLD) USAGE(XMITQ)\nDEFINE CHANNEL(C) CHLTYPE(SDR) CONNAME(H) XMITQ(OLD)"
    ticket = "DEFINE QLOCAL(NEW) USAGE(XMITQ)\nALTER CHANNEL(C) CHLTYPE(SDR) XMITQ(NEW)"
    assert "no-channel:OLD@QM" in failing(
        reviewed(context, tmp_path, [{"QM": start}], {"QM": ticket})
    )


def test_a_back_out_without_a_safe_order_is_not_verified(context):
    scripts = {
        "HUB1.mqsc": "DEFINE QLOCAL(MAIL2)\nDELETE QLOCAL(MAIL)",
        "SHIP.mqsc": "ALTER QREMOTE(TO.MAIL) RNAME(MAIL2)",
    }
    assert not review_text(context, scripts).back_out.verified


def test_a_managed_subscription_has_the_limits_of_its_model(spark, tmp_path):
    script = """DEFINE QMODEL(SMALL) DEFTYPE(PERMDYN) MAXMSGL(100)
DEFINE TOPIC(T) TOPICSTR('t') MDURMDL(SMALL)
DEFINE SUB(S) TOPICSTR('t') DESTCLAS(MANAGED)"""
    tables = read_snapshot([write(tmp_path, {"QM": script})]).tables
    paths = Paths(open_network(MemoryTables(spark, tables=tables), "files"))
    flows = paths.flows(Put("QM", "t", object_type="TOPIC", length=x) for x in (100, 101))
    assert [y.reason for x in flows.values() for y in x.endings] == [0, 2030]


@pytest.mark.parametrize(("bind", "fails"), [("ON_OPEN", True)])
def test_disabling_an_instance_that_local_puts_bind_to(context, tmp_path, bind, fails):
    puts = tmp_path / "puts.csv"
    puts.write_text(f"qmgr,put_time,object_name,bind\nHUB2,2026-01-01T00:00:00Z,CARGO,{bind}\n")
    start = [ESTATE, {"HUB2": "DEFINE QLOCAL(CARGO) CLUSTER(SEA)"}]
    ticket = {"HUB2": "ALTER QLOCAL(CARGO) PUT(DISABLED)"}
    assert reviewed(context, tmp_path, start, ticket, traffic=[puts]).failed == fails
