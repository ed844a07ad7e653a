"""Failures name the object at fault, and answers carry the doubts that the snapshot raises."""

import pytest
from support.estates.readings import read_texts
from tools.trace.way_files import lake_of

from clwl_spark.api.results import TraceResult
from clwl_spark.routing.paths.model import Put
from clwl_spark.snapshots import snapshot
from clwl_spark.snapshots.channel_links import channel_links
from clwl_spark.tools.explain.explain import ExplainRequest, PlanCache, explain_cached
from clwl_spark.tools.trace.trace import TraceRequest, trace

pytestmark = [pytest.mark.full, pytest.mark.slow]


def member(name, script="", repository="TO.HUB", cluster="SHOP"):
    return f"""
DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER({cluster}) CONNAME('{name.lower()}(1414)')
DEFINE CHANNEL({repository}) CHLTYPE(CLUSSDR) CLUSTER({cluster}) CONNAME('hub(1414)')
{script}"""


def status(channel, remote, state):
    return f"""
AMQ8417I: Display Channel Status details.
   CHANNEL({channel})   CHLTYPE(CLUSSDR)
   CURRENT   RQMNAME({remote})   STATUS({state})"""


SCRIPTS = {
    "HUB": """
ALTER QMGR REPOS(SHOP) DEADQ(HUB.DEAD)
DEFINE CHANNEL(TO.HUB) CHLTYPE(CLUSRCVR) CLUSTER(SHOP) CONNAME('hub(1414)')
DEFINE CHANNEL(INBOUND) CHLTYPE(RCVR)
DEFINE CHANNEL(STRICT.IN) CHLTYPE(RCVR) USEDLQ(NO)
DEFINE QLOCAL(HUB.DEAD)
DEFINE QREMOTE(ANYWHERE) RNAME(' ') RQMNAME(' ')
DEFINE QALIAS(FRONT) TARGET(ORDERS) CLUSTER(SHOP)
DEFINE QALIAS(LOOSE) TARGET(ORDERS) CLUSTER(SHOP) DEFBIND(NOTFIXED)
DEFINE TOPIC(PRICES) TOPICSTR('prices') CLUSTER(SHOP)
DEFINE TOPIC(WALL) TOPICSTR('prices/own') CLUSTER(SHOP) WILDCARD(BLOCK)
DEFINE QALIAS(TICKER) TARGET(PRICES) TARGTYPE(TOPIC) CLUSTER(SHOP)
DEFINE QLOCAL(RANKED) CLUSTER(SHOP)
DEFINE QLOCAL(SPLIT) CLUSTER(SHOP)""",
    "APP": member("APP", """
DEFINE QALIAS(SHUT.ALIAS) TARGET(ORDERS) PUT(DISABLED)
DEFINE QALIAS(TO.SHUT) TARGET(SHUT)
DEFINE QLOCAL(SHUT) PUT(DISABLED)
DEFINE QALIAS(DANGLING) TARGET(PRIVATE)
DEFINE QMODEL(TEMPLATE)
DEFINE QALIAS(TO.TEMPLATE) TARGET(TEMPLATE)
DEFINE QALIAS(NO.TOPIC) TARGET(ABSENT) TARGTYPE(TOPIC)
DEFINE QREMOTE(BARRED) RNAME(' ') RQMNAME(STORE) PUT(DISABLED)
DEFINE QREMOTE(NO.XMITQ) RNAME(Q) RQMNAME(FAR) XMITQ(ABSENT)
DEFINE QREMOTE(BAD.XMITQ) RNAME(Q) RQMNAME(FAR) XMITQ(LEDGER)
DEFINE QREMOTE(LOST) RNAME(Q) RQMNAME(NOWHERE)
DEFINE QREMOTE(PING) RNAME(' ') RQMNAME(PONG)
DEFINE QREMOTE(PONG) RNAME(' ') RQMNAME(PING)
DEFINE QLOCAL(LEDGER) STREAMQ(ORDERS)
DEFINE QLOCAL(AUDITED) STREAMQ(SHUT) STRMQOS(MUSTDUP)
DEFINE QLOCAL(HIDDEN)
DEFINE QALIAS(OUTER) TARGET(INNER)
DEFINE QALIAS(INNER) TARGET(LEDGER) CLUSTER(SHOP)
DEFINE TOPIC(QUIET) TOPICSTR('prices/quiet') PUB(DISABLED)"""),
    "STORE": member("STORE", """
DEFINE QLOCAL(ORDERS) CLUSTER(SHOP) DEFBIND(NOTFIXED)
DEFINE QLOCAL(PRIVATE)
DEFINE QLOCAL('lower') CLUSTER(SHOP)
DEFINE QLOCAL(HIDDEN) CLUSTER(SHOP)
DEFINE QLOCAL(INNER) CLUSTER(SHOP)
DEFINE QLOCAL(SPLIT) CLUSTER(SHOP)
DEFINE QLOCAL(RANKED) CLUSTER(SHOP) CLWLRANK(5) PUT(DISABLED)
DEFINE QALIAS(SIDE) TARGET(RANKED.NOT) CLUSTER(SHOP)
DEFINE SUB(WATCH) TOPICSTR('prices/#') DEST(PRIVATE)"""),
    "RESTING": member("RESTING", "DEFINE QLOCAL(SOLE) CLUSTER(SHOP)\nSUSPEND QMGR CLUSTER(SHOP)"),
    "TYPO": member("TYPO", "DEFINE QLOCAL(UNHEARD) CLUSTER(SHOP)", repository="TO.HUBB"),
    "CUT": member("CUT"),
    "EXITS": member("EXITS", "ALTER QMGR CLWLEXIT('pick(one)')\nDEFINE QLOCAL(OWN)"),
    "HALF": member(
        "HALF", "DEFINE QLOCAL(XQ.STORE) USAGE(XMITQ) CLCHNAME('TO.STORE') PUT(DISABLED)"
    ),
    "ELSE": member("ELSE", "DEFINE QLOCAL(FOREIGN) CLUSTER(OTHER)", "TO.FR", "OTHER"),
    "EDGE": """
ALTER QMGR DEFXMITQ(GONE)
DEFINE QLOCAL(UPLINK) USAGE(XMITQ)
DEFINE QLOCAL(UPLINK2) USAGE(XMITQ)
DEFINE QLOCAL(UPLINK3) USAGE(XMITQ)
DEFINE CHANNEL(INBOUND) CHLTYPE(SDR) XMITQ(UPLINK) CONNAME('HUB')
DEFINE CHANNEL(STRICT.IN) CHLTYPE(SDR) XMITQ(UPLINK2) CONNAME('hub')
DEFINE CHANNEL(TWICE) CHLTYPE(SDR) XMITQ(UPLINK3) CONNAME('unknown')
DEFINE QREMOTE(SEND) RNAME(ORDERS) RQMNAME(ANYWHERE) XMITQ(UPLINK)
DEFINE QREMOTE(STRICT) RNAME(ORDERS) RQMNAME(HUB) XMITQ(UPLINK2)""",
    "TWIN1": "DEFINE CHANNEL(INBOUND) CHLTYPE(RCVR)\nDEFINE CHANNEL(TWICE) CHLTYPE(RCVR)",
    "TWIN2": "DEFINE CHANNEL(TWICE) CHLTYPE(RCVR)",
    "Z1": member("Z1", "ALTER QMGR IGQ(ENABLED)"),
    "Z2": member("Z2", "DEFINE QLOCAL(GROUPED) CLUSTER(SHOP)"),
}  # fmt: skip
DISPLAYS = {
    "CUT": "1 : DISPLAY CHSTATUS(*)" + status("TO.HUB", "HUB", "RETRYING"),
    "APP": "1 : DISPLAY CHSTATUS(*)" + status("TO.HUB", "HUB", "RUNNING"),
    "PART": """1 : DISPLAY QREMOTE(OUT*) ALL
AMQ8409I: Display Queue details.
   QUEUE(OUT)   TYPE(QREMOTE)
   RNAME(Q)   RQMNAME(FAR)   XMITQ(UNSEEN)""",
    **{
        x: f"1 : DISPLAY QMGR QSGNAME\nAMQ8408I: Display Queue Manager details.\n"
        f"   QMNAME({x})   QSGNAME(QSG1)"
        for x in ("Z1", "Z2")
    },
}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    texts = [(f"{x}.mqsc", f"* Queue manager name: {x}\n{y}\n") for x, y in SCRIPTS.items()]
    texts += [
        (f"{x}.txt", f"Starting MQSC for queue manager {x}.\n     {y}\n")
        for x, y in DISPLAYS.items()
    ]
    reading = read_texts(texts)
    assert not reading.rejects
    return lake_of(spark, tmp_path_factory.mktemp("causes") / "lake", {"S": reading.rows})


@pytest.fixture(scope="module")
def ask(lake):
    cache = PlanCache()
    return lambda *put, **more: explain_cached(cache, lake, ExplainRequest(*put, **more))


@pytest.fixture(scope="module")
def traced(lake):
    """Trace puts in one `Snapshot`, which keeps their plans."""
    held = snapshot.Snapshot.of(lake, "S")
    return lambda *put, **more: trace(held, TraceRequest(Put(*put, **more))).to_json()


def ends(document):
    return {(x["qmgr"], x["queue"]): x["share"] for x in document["ends"]}


@pytest.mark.parametrize(
    ("put", "reason", "named", "fix"),
    [
        (("APP", "TO.SHUT"), 2051, "QLOCAL(SHUT)", "ALTER QLOCAL(SHUT) PUT(ENABLED)"),
        (("APP", "AUDITED"), 2051, "STREAMQ(SHUT)", "ALTER QLOCAL(SHUT) PUT(ENABLED)"),
        (("APP", "DANGLING"), 2082, "QALIAS(DANGLING)", "ALTER QLOCAL(PRIVATE) CLUSTER(SHOP)"),
        (("APP", "FOREIGN"), 2085, "OTHER", "gateway"),
        (("APP", "PRICES"), 2085, "topic", "TARGTYPE(TOPIC)"),
        (("APP", "PING"), 2184, "QREMOTE(PING)", "RNAME"),
        (("APP", "LOST"), 2087, "QREMOTE(LOST)", "NOWHERE"),
        (("APP", "NO.XMITQ"), 2196, "QREMOTE(NO.XMITQ)", "DEFINE QLOCAL(ABSENT) USAGE(XMITQ)"),
        (("APP", "RANKED"), 2268, "CLWLRANK", "PUT(ENABLED)"),
    ],
)  # fmt: skip
def test_a_cause_names_what_is_at_fault_and_its_fix(ask, put, reason, named, fix):
    (cause,) = ask(*put).causes
    assert (cause.reason, cause.ending.queue, cause.consequence) == (reason, "", "")
    assert named in cause.summary
    assert fix in cause.fix


@pytest.mark.parametrize(
    ("put", "kind", "words"),
    [
        (("CUT", "ORDERS"), "warnings", ("full repository", "TO.HUB is RETRYING")),
        (("APP", "UNHEARD"), "warnings", ("TYPO", "full repository")),
        (("APP", "SOLE"), "warnings", ("suspended", "RESTING")),
        (("APP", "FRONT"), "warnings", ("QALIAS(FRONT)", "2082")),
        (("EXITS", "ORDERS"), "warnings", ("CLWLEXIT",)),
        (("PART", "OUT"), "warnings", ("filtered", "UNSEEN")),
        (("Z1", "GROUPED"), "warnings", ("SYSTEM.QSG.TRANSMIT.QUEUE", "Z2")),
    ],
)
def test_a_doubt_is_reported(ask, put, kind, words):
    sentences = ask(*put).to_json()[kind]
    assert any(all(word in x for word in words) for x in sentences), sentences


def test_doubts_that_cannot_change_the_answer_are_left_out(ask):
    put = ("APP", "LOOSE")
    found = ask(*put)
    assert (found.warnings, found.notes[1:]) == ([], [])


def test_an_inactive_channel_to_the_other_repository_counts_as_working(spark, tmp_path):
    scripts = {
        "HUB": member("HUB", "ALTER QMGR REPOS(SHOP)", repository="TO.SPARE"),
        "SPARE": member("SPARE", "ALTER QMGR REPOS(SHOP)"),
        "STORE": member("STORE", "DEFINE QLOCAL(ORDERS) CLUSTER(SHOP)"),
        "APP": member("APP"),
    }
    texts = [(f"{name}.mqsc", f"* Queue manager name: {name}{scripts[name]}") for name in scripts]
    statuses = status("TO.HUB", "HUB", "RETRYING")
    heading = "Starting MQSC for queue manager APP.\n     1 : DISPLAY CHSTATUS(*)"
    texts.append(("APP.txt", f"{heading}{statuses}\n"))
    lake = lake_of(spark, tmp_path / "lake", {"S": read_texts(texts).rows})

    found = explain_cached(PlanCache(), lake, ExplainRequest("APP", "ORDERS"))
    assert found.warnings == []


@pytest.mark.parametrize(
    ("name", "bind", "is_delivered"),
    [
        ("FRONT", "AS_Q_DEF", False),
        ("FRONT", "NOT_FIXED", True),
    ],
)
def test_a_bound_message_is_dead_lettered_at_an_alias_of_a_remote_queue(
    traced, name, bind, is_delivered
):
    found = traced("APP", name, bind=bind)
    assert ends(found) == ({("STORE", "ORDERS"): 1} if is_delivered else {})
    dead = [(x["qmgr"], x["reason"], x["dead_letter_queue"]) for x in found["dead_ends"]]
    assert dead == ([] if is_delivered else [("HUB", 2082, "HUB.DEAD")])
    assert all("NOTFIXED" in x["causes"][0]["fix"] for x in found["dead_ends"])


def test_the_channel_stops_where_no_dead_letter_queue_is_used(traced):
    put = ("EDGE", "STRICT")
    (end,) = traced(*put)["dead_ends"]
    assert end["dead_letter_queue"] is None
    assert "USEDLQ" in end["causes"][0]["consequence"]
    assert "stops" in end["causes"][0]["consequence"]


def test_a_sender_leads_to_the_receiver_of_its_name_unless_that_is_ambiguous(lake, traced):
    assert channel_links(lake, "S") == {("EDGE", "UPLINK"): "HUB", ("EDGE", "UPLINK2"): "HUB"}
    assert ends(traced("EDGE", "SEND")) == {("STORE", "ORDERS"): 1}
    linked = TraceRequest(Put("EDGE", "SEND"), links={("EDGE", "UPLINK"): "APP"})
    assert trace(lake, linked).hops[1].place.qmgr == "APP"


def test_an_alias_of_a_topic_is_followed_to_the_subscribers(lake):
    found = TraceResult(trace(lake, TraceRequest(Put("APP", "TICKER"))))
    assert found.subscriptions[["qmgr", "sub_name"]].to_numpy().tolist() == [["STORE", "WATCH"]]
    assert "WATCH" in repr(found)


def test_the_copy_of_a_streaming_queue_is_traced_apart_from_the_message(lake):
    found = TraceResult(trace(lake, TraceRequest(Put("APP", "LEDGER"))))
    document = found.trace.to_json()
    (copy,) = document["copies"]
    assert (ends(document), ends(copy)) == ({("APP", "LEDGER"): 1}, {("STORE", "ORDERS"): 1})
    assert (copy["queue"], copy["streamq"], copy["strmqos"]) == ("LEDGER", "ORDERS", "BESTEF")
    assert "STORE" in repr(found)
    assert "STORE" in found._repr_html_()
