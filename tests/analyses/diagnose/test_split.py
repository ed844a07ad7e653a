"""The split of one put, fixes that last, and names that were guessed."""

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
    ("uneven-weights", 0.61, {"KILN1": RECEIVER + "CLWLWGHT(75)"}),
    ("uneven-weights", 0.61, {"KILN1": SECOND + "NETPRTY(5) CLWLWGHT(75)"}),
    ("several-receivers", 0.67, {"KILN1": SECOND}),
    ("starved-by-clwlrank", 1, {"KILN1": RECEIVER + "CLWLRANK(3)"}),
    ("starved-by-suspended", 1, {"KILN2": "SUSPEND QMGR CLUSTER(K)"}),
    ("starved-by-put", 1, {"KILN2": "ALTER QLOCAL(POTS) PUT(DISABLED)"}),
    ("unshared-instance", 1, {"KILN2": "ALTER QLOCAL(POTS) CLUSTER(' ')"}),
    ("starved-by-clwlmruc", 1, {"SHOP": "ALTER QMGR CLWLMRUC(1)"}),
    ("named-queue-manager", 1, {"SHOP": "DEFINE QREMOTE(POTS) RNAME(POTS) RQMNAME(KILN1)"}),
    ("stopped", 1, {"state": "STOPPED"}),
]


@pytest.mark.parametrize(("kind", "share", "changes"), CAUSES, ids=[x[0] for x in CAUSES])
def test_each_cause_of_an_uneven_split_is_reported_once(cluster, kind, share, changes):
    result = cw.diagnose(cluster(**changes), qmgr="SHOP", object_name="POTS")
    assert ([x["kind"] for x in result.causes], shares(result).get("KILN1", 0)) == ([kind], share)
    if kind not in ("sender-attributes", "stopped"):
        assert "In a simulation" in result.causes[0]["fix"]


def test_a_standby_is_explained_before_other_faults_and_both_priorities_are_reset(cluster):
    files = cluster(
        KILN1="ALTER QLOCAL(POTS) CLWLPRTY(2)\nDEFINE QALIAS(OLD) TARGET(GONE) CLUSTER(K)",
        KILN2="ALTER QLOCAL(POTS) CLWLPRTY(1)",
    )
    first, other = cw.diagnose(files, qmgr="SHOP", object_name="POTS").causes
    assert (first["kind"], other["impact"]) == ("starved-by-clwlprty", "harm")
    assert first["fix"].count("CLWLPRTY(0)") == 2
    assert "KILN1 50%, KILN2 50%" in first["fix"]


def test_definitions_report_only_the_sender_values_that_differ(cluster):
    sender = "ALTER CHANNEL(TO.KILN1) CHLTYPE(CLUSSDR) CLWLWGHT(60) NETPRTY(1)"
    (cause,) = cw.diagnose(cluster(SHOP=sender, KILN1=RECEIVER + "NETPRTY(1)")).causes
    assert "CLWLWGHT(60)" in cause["fix"]
    assert "NETPRTY" not in cause["fix"]


def test_a_split_needs_definitions():
    with pytest.raises(cw.UsageError, match="dmpmqcfg"):
        cw.diagnose(qmgr="SHOP", object_name="POTS")


def test_a_split_needs_the_senders_definitions(cluster):
    with pytest.raises(cw.UsageError, match="SHOP"):
        cw.diagnose(cluster(), qmgr="SHOPP", object_name="POTS")


SENDER = """DEFINE QLOCAL(XQ) USAGE(XMITQ)
DEFINE QREMOTE(OUT) RNAME(IN) RQMNAME(KILN) XMITQ(XQ)
DEFINE CHANNEL(SHOP.KILN) CHLTYPE(SDR) CONNAME('kiln.example(1414)') XMITQ(XQ)
"""
PARTNER = "DEFINE QLOCAL(IN)\nDEFINE CHANNEL(SHOP.KILN) CHLTYPE(RCVR)\n"


@pytest.mark.parametrize("state", ["STOPPED", "INACTIVE"])
def test_the_fix_for_a_sender_without_a_trigger_adds_one(folder, state):
    shown = status("SHOP", "SHOP.KILN", "SDR", state)
    files = folder({"SHOP.mqsc": SENDER, "KILN.mqsc": PARTNER, "status.txt": shown})
    assert cw.diagnose(files).causes[0]["fix"].count("INITQ(") == 1


def test_guessed_names_give_no_harm(folder):
    result = cw.diagnose(folder({"town.mqsc": SENDER, "works.mqsc": PARTNER}))
    assert result.verdict == "unknown"
    assert {x["certainty"] for x in result.causes} <= {"likely"}


def test_the_file_names_of_cluster_members_do_not_prove_that_a_name_is_unknown(folder):
    remote = "DEFINE QREMOTE(OUT) RNAME(POTS) RQMNAME(KILN9) CLUSTER(K) DEFBIND(NOTFIXED)"
    files = {"EAST.mqsc": member("KILN1", "KILN2") + remote, "WEST.mqsc": member("KILN2", "KILN1")}
    assert cw.diagnose(folder(files)).verdict == "unknown"
    assert cw.diagnose(folder(files), observer="{stem}").verdict == "harm"


def test_a_put_that_the_traffic_lacks_is_explained_without_counting_messages(cluster, folder):
    folder({"puts.csv": "qmgr,put_time,object_name\nKILN1,2026-03-31T08:00:00Z,POTS\n"})
    files = cluster(KILN1=RECEIVER + "CLWLWGHT(75)")
    with cw.files([*files.glob("*.mqsc"), files / "status.txt"]) as lake:
        lake.diagnose()
        (cause,) = lake.diagnose(files / "puts.csv", qmgr="SHOP", object_name="POTS").causes
    assert (cause["kind"], cause["flow_count"], cause["messages"]) == ("uneven-weights", 1, 0)


def test_the_fix_for_a_manual_listener_makes_it_start_by_itself(folder):
    listener = "DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414) CONTROL(MANUAL)"
    stopped = (
        "Starting MQSC for queue manager KILN.\n     1 : DISPLAY LSSTATUS(*) ALL\n"
        "AMQ8147E: IBM MQ object * not found.\n"
    )
    shown = status("SHOP", "SHOP.KILN", "SDR", "RETRYING") + stopped
    files = folder({"SHOP.mqsc": SENDER, "KILN.mqsc": PARTNER + listener, "status.txt": shown})
    assert "CONTROL(QMGR)" in cw.diagnose(files).causes[0]["fix"]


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


@pytest.mark.parametrize("sender", ["SHOP", "TILL"])
def test_a_queue_on_the_same_channel_is_named_and_the_fix_is_routed(cluster, folder, sender):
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


def test_shared_channels_without_a_skew_are_no_cause(cluster, folder):
    folder({"puts.csv": puts("SHOP,LOG", "SHOP,POTS", "SHOP,POTS")})
    result = cw.diagnose(cluster(KILN1=LOG), qmgr="SHOP", object_name="POTS")
    assert (result.causes, column(result, "routed")) == ([], dict.fromkeys(HOSTS, 0.5))


def test_a_cause_affects_recorded_puts_of_any_length(cluster, folder):
    folder({"puts.csv": "msg_length," + puts("700,SHOP,POTS")})
    result = cw.diagnose(cluster(KILN1=RECEIVER + "CLWLWGHT(25)"), qmgr="SHOP", object_name="POTS")
    assert [(x["kind"], x["messages"]) for x in result.causes] == [("uneven-weights", 20)]
    assert "KILN1 50%" in result.causes[0]["fix"]


def test_a_recorded_split_that_nothing_explains_is_a_cause(cluster, folder):
    put = {"qmgr": "SHOP", "object_type": "QUEUE", "object_name": "POTS", "object_qmgr": ""}
    put |= {"reason": 0, "dest_qmgr": "KILN1", "dest_object": "POTS", "persistent": True}
    put |= {"put_time": datetime(2026, 3, 31, tzinfo=UTC), "msg_length": 1}
    put |= {"open_id": None, "is_local": False, "xmitq": "XQ", "channel": None}
    folder({"spans.json": as_spans([put | {"message_id": b"%24d" % x} for x in range(40)])})
    result = cw.diagnose(cluster(), qmgr="SHOP", object_name="POTS")
    assert column(result, "recorded") == {"KILN1": 1, "KILN2": 0}
    assert [x["kind"] for x in result.causes] == ["recorded-split"]


def test_a_remote_queue_that_names_the_gateway_gets_an_alias(cluster, folder):
    folder({"TILL.mqsc": OUTSIDER.format("SHOP", "' '")})
    files = cluster(SHOP=GATEWAY + "DEFINE QLOCAL(POTS) CLUSTER(K) CLWLUSEQ(ANY) DEFBIND(NOTFIXED)")
    causes = cw.diagnose(files, qmgr="TILL", object_name="POTS").causes
    (cause,) = (x for x in causes if x["kind"] == "named-queue-manager")
    assert cause["evidence"][0]["file"].endswith("TILL.mqsc")
    assert cause["fix"].count("33.3%") == 3


def test_a_fix_that_does_not_help_is_not_printed(cluster):
    files = cluster(SHOP="DEFINE QLOCAL(POTS) CLUSTER(K) CLWLPRTY(5)")
    (cause,) = cw.diagnose(files, qmgr="SHOP", object_name="POTS").causes
    assert (cause["kind"], "ALTER" in cause["fix"]) == ("local-queue-preferred", False)


def test_a_hosts_reason_is_the_rule_that_removed_its_last_route(cluster):
    other = "DEFINE CHANNEL(Z.KILN2) CHLTYPE(CLUSRCVR) CLUSTER(Z) CONNAME('KILN2.example')"
    files = cluster(KILN1=RECEIVER + "CLWLPRTY(5)", KILN2=other)
    assert "CLWLPRTY" in column(cw.diagnose(files, qmgr="SHOP", object_name="POTS"), "why")["KILN2"]


@pytest.mark.parametrize("state", ["RETRYING", "RUNNING"])
def test_a_channel_in_doubt_is_a_cause_only_while_it_is_down(cluster, state):
    causes = cw.diagnose(cluster(f"{state}) INDOUBT(YES")).causes
    assert any(x["kind"] == "in-doubt" for x in causes) == (state == "RETRYING")


@pytest.mark.parametrize(("port", "verdict"), [(1414, "unknown"), (1415, "ok")])
def test_a_review_notices_a_second_listener_on_a_port(cluster, tmp_path_factory, port, verdict):
    listener = "DEFINE LISTENER({}) TRPTYPE(TCP) PORT({}) CONTROL(QMGR)\n"
    script = tmp_path_factory.mktemp("change") / "KILN1.mqsc"
    script.write_text(listener.format("SECOND", port))
    files = cluster(KILN1=listener.format("FIRST", 1414))
    assert cw.review(files, script=script).verdict == verdict
