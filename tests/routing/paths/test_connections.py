"""Whether a channel can start and put: as the files are, and after a change."""

import pytest
from support.estates.post_office import (
    BACK_STOP,
    RECEIVER,
    SENDER,
    channel,
    depth,
    grant,
    sender,
    texts,
)

from clwl_spark.mq.read.texts import parse_file
from clwl_spark.routing.paths.changes.outside_senders import new_obstacles
from clwl_spark.routing.paths.channels import sender_crossing
from clwl_spark.routing.paths.connections.listing import list_connections
from clwl_spark.routing.paths.connections.triggers import trigger_fault
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.queues import (
    as_nonpersistent,
    channel_fallback,
    delivery_ending,
    xmitq_rejection,
)
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables

pytestmark = pytest.mark.quick

IDLE, RUNNING = [], [("SHOP", sender("RUNNING"))]
SERVER = "DELETE CHANNEL(SHOP.GATE)\nDEFINE CHANNEL(SHOP.GATE) CHLTYPE(SVR) XMITQ(GATE)"
REQUESTER = "DELETE CHANNEL(SHOP.GATE)\nDEFINE CHANNEL(SHOP.GATE) CHLTYPE(RQSTR)"
LISTENER = "ALTER LISTENER(L) TRPTYPE(TCP)"
BY_GROUP = "GATE " + grant("ORDERS.*", "AUTHRMV(ALL)") + "\n"
BY_GROUP += grant("**", "AUTHADD(ALLMQI)", "GROUP('links')")


def rule(kind, values, profile="SHOP.GATE"):
    return f"GATE SET CHLAUTH('{profile}') TYPE({kind}) {values}"


BY_ADDRESS = [f"GATE {BACK_STOP}", rule("ADDRESSMAP", "ADDRESS('10.1.*') USERSRC(CHANNEL)", "*")]


@pytest.fixture
def network(spark):
    def build(lines=(), shown=None, baseline=None):
        files = texts([x.split(" ", 1) for x in lines], shown)
        content = read_snapshot([parse_file(y, x) for x, y in files.items()], "S", None)
        assert not content.rejects
        source = MemoryTables(spark, tables=content.tables)
        return Network(Snapshot.of(source, "S"), baseline=baseline)

    return build


def crossing(network, length=0):
    found = sender_crossing(network, "SHOP", "GATE", "GATE", length)
    return found.with_put_authority(network, Put("GATE", "ORDERS.IN", "GATE"))


def answer(network):
    check = crossing(network).check
    assert all(x.text and x.fix for x in check.obstacles)
    causes = sorted({x.cause for x in check.obstacles})
    return " ".join([check.answer, *causes, *["assumed"] * check.is_assumed])


def ciphers(own, other):
    return [f"SHOP {SENDER} SSLCIPH({own})", f"GATE {RECEIVER} SSLCIPH({other})"]


@pytest.mark.parametrize(
    ("lines", "shown", "expected"),
    [
        ([], IDLE, "yes"),
        ([f"SHOP {SENDER} CONNAME('gate(1441)')"], None, "unknown PORT"),
        ([f"SHOP {SENDER} CONNAME('gate(1441)')"], RUNNING, "yes"),
        ([f"SHOP {SENDER} CONNAME('gate(443)')"], None, "yes"),
        ([f"SHOP {SENDER} CONNAME('old(1441),gate')"], None, "yes"),
        (ciphers("ANY_TLS13", "' '"), None, "no SSLCIPH"),
        (ciphers("ANY_TLS13", "ECDHE_RSA_AES_128_GCM_SHA256"), None, "no SSLCIPH"),
        (ciphers("TLS_AES_128_GCM_SHA256", "ANY_TLS12"), None, "no SSLCIPH"),
        (ciphers("TLS_AES_128_GCM_SHA256", "ANY_TLS13_OR_HIGHER"), None, "yes"),
        (ciphers("ECDHE_RSA_AES_128_GCM_SHA256", "ANY_TLS12_OR_HIGHER"), None, "yes"),
        ([f"GATE {RECEIVER} SEQWRAP(9999)"], None, "no SEQWRAP"),
        ([f"SHOP {SERVER}"], None, "no PAIR"),
        ([f"SHOP {SERVER} CONNAME('gate')"], IDLE, "yes"),
        (
            [f"SHOP {SERVER} CONNAME('gate')", "SHOP ALTER QLOCAL(GATE) NOTRIGGER"],
            IDLE,
            "no CHANNEL_DOWN",
        ),
        ([f"SHOP {SERVER}", f"GATE {REQUESTER} CONNAME('shop')"], IDLE, "yes"),
        ([f"SHOP {SERVER}", f"GATE {REQUESTER}"], None, "no PAIR"),
        (["SHOP ALTER QLOCAL(GATE) NOTRIGGER"], None, "yes"),
        (["SHOP ALTER QLOCAL(GATE) NOTRIGGER"], RUNNING, "yes"),
        (["SHOP ALTER QLOCAL(GATE) INITQ(TYPO)"], IDLE, "no CHANNEL_DOWN"),
        (["SHOP ALTER QLOCAL(GATE) TRIGDATA(SHOP.GATE) TRIGTYPE(EVERY)"], IDLE, "yes"),
        ([], [("SHOP", depth("GATE", 3, 0))], "no CHANNEL_DOWN"),
        ([f"GATE {BACK_STOP}"], None, "no CHLAUTH"),
        ([f"GATE {BACK_STOP}"], RUNNING, "yes"),
        ([f"GATE {BACK_STOP} WARN(YES)"], None, "yes"),
        ([f"GATE {BACK_STOP}", "GATE ALTER QMGR CHLAUTH(DISABLED)"], None, "yes"),
        ([f"GATE {BACK_STOP}", rule("QMGRMAP", "QMNAME('SH*') USERSRC(CHANNEL)")], None, "yes"),
        (
            [f"GATE {BACK_STOP}", rule("QMGRMAP", "QMNAME(BANK) USERSRC(CHANNEL)")],
            None,
            "no CHLAUTH",
        ),
        (
            [f"GATE {BACK_STOP}", rule("SSLPEERMAP", "SSLPEER('CN=a') USERSRC(CHANNEL)")],
            None,
            "no CHLAUTH",
        ),
        (
            [f"GATE {BACK_STOP}", rule("USERMAP", "CLNTUSER('a') USERSRC(CHANNEL)")],
            None,
            "no CHLAUTH",
        ),
        (
            [
                rule("QMGRMAP", "QMNAME(SHOP) USERSRC(NOACCESS)", "SHOP.*"),
                rule("ADDRESSMAP", "ADDRESS(*) USERSRC(CHANNEL)"),
            ],
            None,
            "yes",
        ),
        ([rule("BLOCKUSER", "USERLIST('shop')", "*")], None, "yes"),
        (BY_ADDRESS, None, "yes assumed"),
        (["GATE " + grant("ORDERS.*", "AUTHRMV(SETALL)")], RUNNING, "unknown AUTHORITY"),
        (["GATE " + grant("ORDERS.IN", "AUTHADD(INQ)")], None, "unknown AUTHORITY"),
        (
            [
                "GATE " + grant("ORDERS.*", "AUTHRMV(PUT)"),
                rule("QMGRMAP", "QMNAME(*) MCAUSER('mqm')"),
            ],
            None,
            "yes",
        ),
        ([BY_GROUP], None, "yes assumed"),
        ([f"GATE {RECEIVER} MCAUSER('other')"], None, "yes assumed"),
    ],
)
def test_the_files_decide_only_what_they_prove(network, lines, shown, expected):
    assert answer(network(lines, shown)) == expected


TLS = ciphers("ANY_TLS12_OR_HIGHER", "ANY_TLS12_OR_HIGHER")


@pytest.mark.parametrize(
    ("before", "change", "expected"),
    [
        ([], [f"SHOP {SENDER} CONNAME('gate(1441)')"], "no PORT"),
        ([], [f"SHOP {SENDER} CONNAME('gait(1414)')"], "unknown ADDRESS"),
        ([], [f"SHOP {SENDER} CONNAME('gate(1414),standby')"], "yes"),
        ([], [f"SHOP {SENDER} CONNAME('gate(1415)')", f"GATE {LISTENER} PORT(1415)"], "yes"),
        ([], ["GATE DELETE LISTENER(L)"], "unknown LISTENER"),
        ([], [f"GATE {LISTENER} CONTROL(MANUAL)"], "unknown LISTENER"),
        ([], [f"GATE {LISTENER} IPADDR('192.0.2.1')"], "unknown LISTENER"),
        (["GATE DELETE LISTENER(L)"], ["GATE DEFINE LISTENER(M) TRPTYPE(TCP) PORT(2000)"], "yes"),
        ([], TLS, "unknown SSLCIPH"),
        (TLS, ciphers("ANY_TLS13", "ANY_TLS13"), "yes"),
        (TLS, [f"GATE {RECEIVER} SSLCIPH(' ')"], "no SSLCIPH"),
        (TLS, [f"GATE {RECEIVER} SSLCIPH(TLS_AES_128_GCM_SHA256)"], "unknown SSLCIPH"),
        ([], ["SHOP ALTER QLOCAL(GATE) NOTRIGGER"], "unknown TRIGGER"),
        ([], ["SHOP ALTER QLOCAL(GATE) TRIGMPRI(5)"], "unknown TRIGGER"),
        ([], [f"SHOP {SENDER} DISCINT(60)"], "yes"),
        (["SHOP ALTER QLOCAL(GATE) NOTRIGGER"], [f"SHOP {SENDER} DISCINT(60)"], "unknown TRIGGER"),
        (["SHOP ALTER QLOCAL(GATE) NOTRIGGER"], [f"SHOP {SENDER} DISCINT(0)"], "yes"),
        ([], [f"GATE {BACK_STOP}"], "no CHLAUTH"),
        ([], BY_ADDRESS, "unknown CHLAUTH"),
        ([], [rule("BLOCKADDR", "ADDRLIST('192.0.2.*')", "*")], "unknown CHLAUTH"),
        (BY_ADDRESS, [rule("ADDRESSMAP", "ADDRESS('10.2.*') MCAUSER('other')")], "yes"),
        (BY_ADDRESS, [rule("ADDRESSMAP", "ADDRESS('10.2.0.1') USERSRC(NOACCESS)")], "yes"),
        (
            BY_ADDRESS,
            [rule("ADDRESSMAP", "ADDRESS('10.1.0.1') USERSRC(NOACCESS)")],
            "unknown CHLAUTH",
        ),
        (BY_ADDRESS, [rule("ADDRESSMAP", "ADDRESS('10.1.*') ACTION(REMOVE)", "*")], "no CHLAUTH"),
        (
            [f"GATE {BACK_STOP}", "GATE ALTER QMGR CHLAUTH(DISABLED)"],
            ["GATE ALTER QMGR CHLAUTH(ENABLED)"],
            "no CHLAUTH",
        ),
        ([], [f"GATE {RECEIVER} MCAUSER('other')"], "unknown AUTHORITY"),
        ([], [f"GATE {RECEIVER} MCAUSER(' ')"], "yes"),
        ([], [f"GATE {RECEIVER} PUTAUT(CTX)"], "unknown AUTHORITY assumed"),
        ([], [BY_GROUP], "unknown AUTHORITY"),
        ([BY_GROUP], ["GATE " + grant("X", "AUTHADD(PUT)", "GROUP('links')")], "yes assumed"),
        (
            [f"GATE {RECEIVER} MCAUSER('new')"],
            ["GATE " + grant("X", "AUTHADD(GET)", "PRINCIPAL('new')")],
            "yes assumed",
        ),
    ],
)
def test_a_running_channel_does_not_outweigh_a_change(network, before, change, expected):
    changed = network([*before, *change], RUNNING, network(before, RUNNING))
    assert answer(changed) == expected


APPS = "GATE ALTER CHANNEL(APPS) CHLTYPE(SVRCONN)"
BANK = "GATE ALTER CHANNEL(BANK.GATE) CHLTYPE(RCVR)"


@pytest.mark.parametrize(
    ("before", "change", "names"),
    [
        ([], ["GATE DELETE CHANNEL(APPS)", "GATE DELETE CHANNEL(BANK.GATE)"], "APPS BANK.GATE"),
        ([], [f"{APPS} MCAUSER('mqm')", f"{BANK} SEQWRAP(500)"], "APPS BANK.GATE"),
        ([], [f"{APPS} SSLCIPH(ANY)", f"{BANK} MCAUSER('bank')"], "APPS BANK.GATE"),
        ([], [f"{APPS} HBINT(60)", "GATE DEFINE CHANNEL(NEW) CHLTYPE(RCVR)"], ""),
        ([], [f"GATE {BACK_STOP}"], "APPS BANK.GATE K.GATE SHOP.GATE"),
        ([], [rule("BLOCKUSER", "USERLIST('app')", "APPS")], "APPS"),
        ([], [rule("BLOCKUSER", "USERLIST('nobody','guest')", "APPS")], ""),
        (
            [],
            [rule("ADDRESSMAP", "ADDRESS(*) USERSRC(CHANNEL) CHCKCLNT(REQUIRED)", "APPS")],
            "APPS",
        ),
        ([], [rule("QMGRMAP", "QMNAME(BANK) USERSRC(NOACCESS)", "BANK.*")], "BANK.GATE"),
        (BY_ADDRESS, [rule("ADDRESSMAP", "ADDRESS('10.2.0.7') MCAUSER('till')", "APPS")], ""),
        ([], ["GATE DEFINE LISTENER(M) TRPTYPE(TCP) PORT(1415)"], ""),
        (["GATE DEFINE LISTENER(M) TRPTYPE(TCP) PORT(1415)"], ["GATE DELETE LISTENER(M)"], "M"),
        ([], ["DEPOT ALTER CHANNEL(K.GATE) CHLTYPE(CLUSSDR) CONNAME('gait')"], "K.GATE"),
    ],
)
def test_a_change_can_cut_off_senders_that_are_not_in_the_files(network, before, change, names):
    after = network([*before, *change], baseline=network(before))
    lost = new_obstacles(after, after.defined)
    assert sorted({x.object for x in lost}) == names.split()
    assert all(x.answer == "unknown" for x in lost)


@pytest.mark.parametrize("status", ["STOPPED", "RETRYING"])
def test_a_sender_that_is_down_explains_its_disabled_transmission_queue(network, status):
    left = network(["SHOP ALTER QLOCAL(GATE) GET(DISABLED) NOTRIGGER"], [("SHOP", sender(status))])
    wait = crossing(left).wait
    assert (wait.cause, wait.object) == ("CHANNEL_DOWN", "SHOP.GATE")
    assert ("START CHANNEL(SHOP.GATE)" in wait.fix) == (status == "STOPPED")


def test_a_paused_receiver_is_a_doubt(network):
    shown = [*RUNNING, ("GATE", channel("SHOP.GATE", "RCVR", "SHOP", "PAUSED"))]
    assert [x.owner for x in crossing(network([], shown)).doubts] == ["GATE"]


def test_omitted_limits_have_the_defaults_of_mq(network):
    nearly, full = (network([], [("DEPOT", depth("ORDERS", x, 1))]) for x in (4999, 5000))
    assert [delivery_ending(x, "DEPOT", "ORDERS", 0).reason for x in (nearly, full)] == [0, 2053]
    assert [delivery_ending(nearly, "DEPOT", "ORDERS", x).reason for x in (4 << 20, 5 << 20)] == [
        0,
        2031,
    ]


def test_a_channel_with_maxmsgl_0_has_the_limit_of_its_queue_manager(network):
    limited = network([f"GATE {RECEIVER} MAXMSGL(0)", "GATE ALTER QMGR MAXMSGL(40000)"])
    assert crossing(limited, 30_000).failure is None
    assert crossing(limited, 40_000).failure.reason == 2218


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ([], ["dead_lettered", "dead_lettered"]),
        (["GATE ALTER QMGR DEADQ(' ')"], ["blocking", "discarded"]),
        ([f"GATE {RECEIVER} USEDLQ(NO)"], ["blocking", "discarded"]),
        ([f"GATE {RECEIVER} USEDLQ(NO)", f"SHOP {SENDER} NPMSPEED(NORMAL)"], ["blocking"] * 2),
        ([f"GATE {RECEIVER} MRRTY(999999999)"], ["blocking", "blocking"]),
    ],
)
def test_a_persistent_and_a_nonpersistent_message_for_a_full_queue(network, lines, expected):
    full = network(
        [*lines, "GATE DEFINE QLOCAL(FULL) MAXDEPTH(1)"], [("GATE", depth("FULL", 1, 1))]
    )
    fallback = channel_fallback(full, "GATE", "SHOP.GATE", 0)
    ending = fallback.applied_to(delivery_ending(full, "GATE", "FULL", 0))
    assert [x.disposition for x in (ending, as_nonpersistent(full, ending))] == expected


@pytest.mark.parametrize(
    ("clusters", "conname", "partners"),
    [
        ("KL", "proxy", ["EAST"]),
        ("LK", "proxy", ["WEST"]),
        ("KK", "east(1414)", ["EAST"]),
        ("KK", "east(1441)", ["EAST"]),
        ("KK", "west", ["WEST"]),
        ("KK", "proxy", ["EAST", "WEST"]),
    ],
)
def test_cluster_receivers_with_one_name_are_separate_connections(
    spark, clusters, conname, partners
):
    ends = {
        "APP": f"CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('{conname}')",
        "EAST": f"CHLTYPE(CLUSRCVR) CLUSTER({clusters[0]}) CONNAME('east')",
        "WEST": f"CHLTYPE(CLUSRCVR) CLUSTER({clusters[1]}) CONNAME('west')",
    }
    files = [parse_file(f"DEFINE CHANNEL(TO.FR) {y}\n", f"{x}.mqsc", x) for x, y in ends.items()]
    source = MemoryTables(spark, tables=read_snapshot(files, "S", None).tables)
    found = [(x.qmgr, x.dest) for x in list_connections(Network(Snapshot.of(source, "S")))]
    assert found == [("", "EAST"), ("", "WEST"), *(("APP", x) for x in partners)]


def test_only_the_triggered_one_of_two_senders_opens_their_queue(network):
    spare = [
        "SHOP ALTER QLOCAL(GATE) TRIGDATA(SHOP.GATE)",
        "SHOP DEFINE CHANNEL(SPARE) CHLTYPE(SDR) CONNAME('gate(1414)') XMITQ(GATE)",
        "GATE DEFINE CHANNEL(SPARE) CHLTYPE(RCVR)",
    ]
    assert answer(network([*spare, f"SHOP {SENDER} SEQWRAP(100)"])) == "no SEQWRAP"


@pytest.mark.parametrize(("name", "expected"), [("RUN", "yes"), ("GONE", "no CHANNEL_DOWN")])
def test_a_trigger_needs_its_process(network, name, expected):
    lines = ["SHOP DEFINE PROCESS(RUN)", f"SHOP ALTER QLOCAL(GATE) PROCESS({name})"]
    assert answer(network(lines, IDLE)) == expected


def test_a_transmission_queue_that_mq_creates_has_the_limits_of_its_model(network):
    found = network(["GATE ALTER QMODEL(SYSTEM.CLUSTER.TRANSMIT.MODEL.QUEUE) MAXMSGL(1000)"])
    assert xmitq_rejection(found, "GATE", "SYSTEM.CLUSTER.TRANSMIT.K.A", 573).reason == 2030
    assert not xmitq_rejection(found, "GATE", "SYSTEM.CLUSTER.TRANSMIT.K.A", 572)
    assert not xmitq_rejection(found, "GATE", "SYSTEM.CLUSTER.TRANSMIT.QUEUE", 573)


@pytest.mark.parametrize(
    ("trigdata", "userdata", "expected"),
    [
        ("", "SHOP.GATE", "yes"),
        ("", "SHOP.OLD", "no CHANNEL_DOWN"),
        ("SHOP.GATE", "A.B", "yes"),
        ("", "TOGATE", "no CHANNEL_DOWN"),
        ("", "'shop.gate'", "no CHANNEL_DOWN"),
    ],
)
def test_a_process_can_name_the_channel_to_trigger(network, trigdata, userdata, expected):
    lines = [
        f"SHOP DEFINE PROCESS(RUN) USERDATA({userdata})",
        f"SHOP ALTER QLOCAL(GATE) PROCESS(RUN) TRIGDATA('{trigdata}')",
    ]
    assert answer(network(lines, IDLE)) == expected


@pytest.mark.parametrize(("program", "process"), [("", "OTHER"), ("APPLICID(APP)", "RUN")])
def test_other_userdata_is_not_stored(network, program, process):
    lines = [
        f"SHOP DEFINE PROCESS(RUN) {program}",
        "SHOP ALTER PROCESS(RUN) USERDATA(HUSH)",
        f"SHOP ALTER QLOCAL(GATE) PROCESS({process})",
    ]
    stored = str(network(lines).snapshot.select("definitions").to_pylist())
    assert "USERDATA" in stored
    assert "HUSH" not in stored


@pytest.mark.parametrize(
    ("attributes", "clears_process"),
    [
        ("PROCESS(GONE)", True),
        ("PROCESS(RUN) TRIGDATA(' ')", True),
        ("PROCESS(RUN) TRIGDATA(OTHER)", False),
        ("TRIGDATA('PROCESS(RUN)')", False),
    ],
)
def test_a_triggers_fix_clears_only_a_process_that_is_at_fault(network, attributes, clears_process):
    lines = ["SHOP DEFINE PROCESS(RUN) USERDATA(OTHER)", f"SHOP ALTER QLOCAL(GATE) {attributes}"]
    fault = trigger_fault(network(lines, IDLE), "SHOP", "GATE", "SHOP.GATE")
    assert ("PROCESS(" in fault.fix) is clears_process
