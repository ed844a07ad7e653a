"""Change tickets, model-labelled: a fault has one key, however the change brings it about."""

from random import Random

import pytest
from support.random_cases.seed import CASES as ALL_CASES
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.analyses.review.inputs import review_text
from clwl_spark.commands import review
from clwl_spark.commands.review import ReviewOptions
from clwl_spark.filesystem.git import SourceLinks
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import open_network
from clwl_spark.pipeline.context import Context
from clwl_spark.render.review import review_junit, review_markdown
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = max(1, ALL_CASES // 30)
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
    "rejected:TPC": {"HUB1": "START LISTENER(TPC)"},
    "rejected:HUB1:SUSPEND": {"HUB1": "SUSPEND QMGR CLUSTER(SEE)"},
    "rejected:APP.CREW": {"HUB1": f"{RULE}(crew) ACTION(REMOVE)"},
    "rejected:APP.CREW@": {"HUB1": f"{RULE}('a') USERSRC(CHANNEL) MCAUSER('b')"},
    "rejected:APP.CREW@HUB1": {"HUB1": f"{RULE}('a') MCAUSER('b') WARN(YES)"},
    "rejected:SEA@HUB1": {"HUB1": "REFRESH CLUSTER(SEA) REPOS(YES)"},
    "rejected:SEA@SHIP": {"SHIP": "RESET CLUSTER(SEA) QMNAME(HUB2) ACTION(FORCEREMOVE)"},
    "not-checked:MALE": {"HUB1": "SET AUTHREC PROFILE(MALE) OBJTYPE(QUEUE) GROUP(G) AUTHADD(GET)"},
    "not-checked:LOG": {"HUB1": "ALTER QLOCAL(LOG) LIKE(DEAD)"},
    "not-checked:PIER": {"PIER": PIER.replace("'pier'", "'hub2'")},
    "sender-to-nowhere:": {"PIER": PIER.replace("SEA.HUB1", "SEA.HUB")},
    "sender-to-nowhere:SEA.HUB1": {"PIER": PIER.replace("(SEA)", "('sea')")},
    "not-checked:TCP@PIER": {"PIER": PIER.replace("CONTROL(QMGR)", "")},
    "reference:WORK": {"HUB1": WORK.replace("STARTER", "SYSTEM.DEFAULT.INITATION.QUEUE")},
    "conname-of-two:": {"PIER": PIER.replace("PIER.net", "HUB2.net")},
    "sslciph:SEA.HUB1": {"PIER": PIER.replace("(CLUSSDR)", "(CLUSSDR) SSLCIPH(ANY_TLS13)")},
    "chlauth:APP.NEW": {"HUB1": "DEFINE CHANNEL(APP.NEW) CHLTYPE(SVRCONN)"},
    "senders-share-xmitq:": {"SHIP": "DEFINE CHANNEL(B) CHLTYPE(SDR) CONNAME(B) XMITQ(HUB1)"},
    "reference:MONITOR": {"SHIP": "START SERVICE(MONITOR)"},
    "reference:B@SHIP": {"SHIP": "DEFINE CHANNEL(B) CHLTYPE(SDR) CONNAME(B) XMITQ(B)"},
    "queue-outside-its-cluster:": {"HUB2": "DEFINE QLOCAL(NEW) CLUSTER(SEE)"},
    "dead-letter-queue:DEAD@SHIP": {"SHIP": "ALTER QMGR DEADQ(DEAD)"},
    "streamq:LOG@HUB1": {"HUB1": "ALTER QLOCAL(MAIL) STREAMQ(' ')"},
    "diverted:STARTER": {"HUB1": "ALTER QLOCAL(MAIL) STREAMQ(STARTER)"},
    "maxmsgl:HUB1@HUB1": {"SHIP": SENDING, "HUB1": "".join(RECEIVING[1:])},
    "maxmsgl:SHIP.HUB1": {"SHIP": SENDING, "HUB1": "".join(RECEIVING[::2])},
    "maxmsgl:CARGO@HUB1": {"SHIP": SENDING, "HUB1": "".join(RECEIVING[:2])},
    "limit:SYSTEM.CLUSTER.TRANSMIT.MODEL.QUEUE": {
        "HUB2": "ALTER QMODEL(SYSTEM.CLUSTER.TRANSMIT.MODEL.QUEUE) MAXMSGL(1000)\n"
        "ALTER QMGR DEFCLXQ(CHANNEL)"
    },
}
FAULTS = [
    ("HUB1", WORK, "PROCESS(CRANE)", "PROCESS({})"),
    ("HUB1", WORK, "INITQ(STARTER)", "INITQ({})"),
    ("HUB1", WORK, "BOQNAME(DEAD)", "BOQNAME({})"),
    ("HUB1", "DEFINE QALIAS(IN) TARGET(LOG)\n", "TARGET(LOG)", "TARGET({})"),
    ("SHIP", LINK, "TRIGDATA(SHIP.HUB2)", "TRIGDATA(SHIP.HUB1)"),
    ("SHIP", LINK, "INITQ(SYSTEM.CHANNEL.INITQ)", "INITQ({})"),
    ("SHIP", LINK, " TRIGGER", " NOTRIGGER"),
    ("SHIP", LINK, "HUB2.net", "{}.net"),
    ("SHIP", LINK, "(1414)", "(1441)"),
    ("SHIP", LINK, "RNAME(FUEL)", "RNAME({})"),
]
"""A queue manager, healthy objects for it, and a replacement that breaks them."""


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


@pytest.mark.parametrize("as_script", [True, False])
def test_routine_tickets_are_ok(context, tmp_path, as_script):
    merged = {}
    for ticket in HEALTHY:
        for qmgr, commands in ticket.items():
            merged[qmgr] = f"{merged.get(qmgr, '')}{commands}\n"
    assert failing(reviewed(context, tmp_path, [ESTATE], merged, as_script=as_script)) == set()


@pytest.mark.parametrize("key", HARMFUL)
def test_a_faulty_ticket_fails(context, tmp_path, key):
    as_script = Random(f"{SEED}{key}").choice([True, False])
    keys = failing(reviewed(context, tmp_path, [ESTATE], HARMFUL[key], as_script=as_script))
    assert any(x.startswith(key) for x in keys), (SEED, as_script, keys)


@pytest.mark.parametrize("case", range(CASES))
def test_a_fault_has_one_key_if_new_or_changed_and_in_a_script_or_files(context, tmp_path, case):
    qmgr, healthy, good, bad = FAULTS[(SEED + case) % len(FAULTS)]
    broken = healthy.replace(good, bad.format(f"X{Random(SEED + case).randrange(1000)}"))
    after = write(tmp_path / "after", ESTATE, {qmgr: broken})
    script = [write(tmp_path / "change", {qmgr: broken.replace("\n", " REPLACE\n")})]
    found = [
        failing(review.run(context, ReviewOptions(write(tmp_path / "before", *start), **given)))
        for start in ([ESTATE], [ESTATE, {qmgr: healthy}])
        for given in ({"after": after}, {"script": script})
    ]
    assert len(found[0]) == 1, (SEED, found)
    assert found == [found[0]] * 4, (SEED, found)


def test_all_commands_give_a_fault_the_same_key(context, spark, tmp_path):
    ticket = {"HUB1": "ALTER QLOCAL(CARGO) TRIGGER INITQ(STARTER) PROCESS(GONE)\n"}
    (key,) = failing(reviewed(context, tmp_path, [ESTATE], ticket, as_script=False))
    lake = cw.lake(tmp_path / "lake", spark=spark)
    lake.ingest(tmp_path / "after", "now")
    for causes in (lake.diagnose().to_json()["causes"], lake.lint().to_json()["causes"]):
        assert [x["key"] for x in causes] == [key]
    for name, keys in (("TO.HUB1", [key]), ("TO.MAIL", [])):
        assert [x["key"] for x in lake.explain("SHIP", name).to_json()["findings"]] == keys
    assert not reviewed(context, tmp_path, [ESTATE, ticket], {"HUB1": "DEFINE QLOCAL(N)"}).failed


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


@pytest.mark.parametrize(("bind", "fails"), [("ON_OPEN", True), ("NOT_FIXED", False)])
def test_disabling_an_instance_that_local_puts_bind_to(context, tmp_path, bind, fails):
    puts = tmp_path / "puts.csv"
    puts.write_text(f"qmgr,put_time,object_name,bind\nHUB2,2026-01-01T00:00:00Z,CARGO,{bind}\n")
    start = [ESTATE, {"HUB2": "DEFINE QLOCAL(CARGO) CLUSTER(SEA)"}]
    ticket = {"HUB2": "ALTER QLOCAL(CARGO) PUT(DISABLED)"}
    assert reviewed(context, tmp_path, start, ticket, traffic=[puts]).failed == fails
