"""A dead letter is blamed on the object behind its name, and on the cause that the lake stored."""

import pytest
from support.estates.post_office import depth, texts, write
from support.lakes.tutorial import tutorial_lake
from support.mq_output.evidence_texts import amqsbcg, attempt, header

import clwl_spark as cw

pytestmark = pytest.mark.full

XMITQ = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
DEFINED = f"DEFINE QLOCAL({XMITQ}) USAGE(XMITQ) MAXDEPTH(10)"
REMOTE = "DEFINE QREMOTE(OUT) RNAME(ORDERS) RQMNAME(FAR)"
PLAIN = "DEFINE QLOCAL(PLAIN)"
TO_FAR = "DEFINE CHANNEL(GATE.FAR) CHLTYPE(SDR) XMITQ(FAR) CONNAME('far(1414)')"


def diagnose(tmp_path, reason, name, dest_qmgr, commands=(), shown=()):
    """Return the cause of a dead letter on GATE, whose alias ORDERS.IN leads to DEPOT."""
    files = texts([("GATE", DEFINED), *commands], shown)
    files["dead.txt"] = amqsbcg(header(name, dest_qmgr, reason), qmgr="GATE")
    causes = cw.diagnose(write(tmp_path / "evidence", files)).causes
    (cause,) = (cause for cause in causes if "dead.txt" in str(cause["evidence"]))
    return cause


@pytest.mark.parametrize("dest_qmgr", ["", "GATE"])
@pytest.mark.parametrize("reason", [2030, 2053, 2056, 2101])
def test_a_limit_is_that_of_the_transmission_queue(tmp_path, reason, dest_qmgr):
    cause = diagnose(tmp_path, reason, "ORDERS.IN", dest_qmgr)
    assert (cause["qmgr"], cause["object"], cause["retry"]) == ("GATE", XMITQ, None)
    assert XMITQ in cause["fix"]
    assert "ORDERS.IN" not in cause["fix"] + cause["confirm"]


@pytest.mark.parametrize(
    ("reason", "name", "command", "at_fault"),
    [
        (2001, "A", "DEFINE QALIAS(A) TARGET(M)\nDEFINE QMODEL(M)", "TARGET"),
        (2031, "ORDERS.IN", "", "MAXMSGL"),
        (2035, "ORDERS.IN", "", "MCAUSER"),
        (2051, "ORDERS.IN", "ALTER QALIAS(ORDERS.IN) PUT(DISABLED)", "ORDERS.IN"),
        (2051, "ORDERS.IN", f"ALTER QLOCAL({XMITQ}) PUT(DISABLED)", XMITQ),
        (2053, "A", f"DEFINE QALIAS(A) TARGET(PLAIN)\n{PLAIN}", "reader of PLAIN"),
        (2053, "OUT", f"{REMOTE}\nDEFINE QLOCAL(FAR) USAGE(XMITQ)\n{TO_FAR}", "channel GATE.FAR"),
        (2082, "ORDERS.IN", "ALTER QALIAS(ORDERS.IN) TARGET(ORDRES)", "ORDERS.IN"),
        (2085, "ORDERS.INN", "", "ORDERS.INN"),
        (2087, "OUT", REMOTE, "FAR"),
        (2091, "OUT", f"{REMOTE} XMITQ(ORDERS.IN)", "XMITQ"),
        (2092, "OUT", f"{REMOTE} XMITQ(PLAIN)\n{PLAIN}", "PLAIN"),
        (2189, "ORDERS.IN", "", "repositories"),
        (2196, "OUT", f"{REMOTE} XMITQ(NONE)", "NONE"),
        (2197, "OUT", f"{REMOTE}\nALTER QMGR DEFXMITQ(NONE)", "NONE"),
        (2198, "OUT", f"{REMOTE}\nALTER QMGR DEFXMITQ(ORDERS.IN)", "USAGE(XMITQ)"),
        (2199, "OUT", f"{REMOTE}\nALTER QMGR DEFXMITQ(PLAIN)\n{PLAIN}", "PLAIN"),
        (2218, "ORDERS.IN", "", "channel K.DEPOT"),
    ],
)
def test_each_reason_of_a_gateway_gets_its_own_fix(tmp_path, reason, name, command, at_fault):
    cause = diagnose(tmp_path, reason, name, "", [("GATE", command)])
    assert str(reason) in cause["summary"]
    assert at_fault in cause["object"] + cause["fix"]


def test_inhibited_instances_are_blamed_and_not_the_alias(tmp_path):
    disabled = [("DEPOT", "ALTER QLOCAL(ORDERS) PUT(DISABLED)")]
    cause = diagnose(tmp_path, 2268, "ORDERS.IN", "GATE", disabled)
    assert (cause["object"], cause["retry"]) == ("ORDERS", "fails")


@pytest.mark.parametrize("messages", [0, 5000])
def test_the_depth_at_the_destination_says_nothing_about_the_gateway(tmp_path, messages):
    shown = [("DEPOT", depth("ORDERS", messages, 1))]
    cause = diagnose(tmp_path, 2053, "ORDERS.IN", "", shown=shown)
    assert (cause["qmgr"], cause["object"]) == ("GATE", XMITQ)
    assert cause["retry"] != "succeeds"
    assert XMITQ in cause["fix"]


@pytest.fixture(scope="module")
def tutorial(spark):
    with cw.lake(tutorial_lake(spark)) as lake:
        yield lake


def dead_letter(tmp_path, name, dest_qmgr, day):
    data = header(name, dest_qmgr, 2053).replace(b"20260331", day)
    (tmp_path / "dead.txt").write_text(amqsbcg(data, qmgr="HUB1"))
    return tmp_path / "dead.txt"


@pytest.mark.parametrize(
    ("name", "dest_qmgr"),
    [
        pytest.param("LABEL.IN", "HUB1", marks=pytest.mark.core),
        ("LABEL.IN", ""),
        ("PARCEL.LABEL", "DEPOT1"),
    ],
)
def test_the_lake_knows_which_queue_was_full(tutorial, tmp_path, name, dest_qmgr):
    cause = tutorial.diagnose(dead_letter(tmp_path, name, dest_qmgr, b"20260922")).causes[0]
    assert (cause["qmgr"], cause["object"]) == ("HUB1", "XMIT.DEPOT1")
    assert "143" in cause["summary"]
    # The latest snapshot has the repair, so only the dead letters are left to handle.
    assert "MAXDEPTH" not in cause["fix"]
    assert "runmqdlq" in cause["fix"]


def test_a_failure_of_another_day_is_not_taken_for_the_cause(tutorial, tmp_path):
    cause = tutorial.diagnose(dead_letter(tmp_path, "LABEL.IN", "", b"20261101")).causes[0]
    assert cause["root_causes"] == []
    assert "XMIT.DEPOT1 or XMIT.DEPOT2" in cause["fix"]


def test_a_reason_code_is_resolved_too(tutorial):
    cause = tutorial.diagnose(reason=2053, qmgr="HUB1", object_name="LABEL.IN").causes[0]
    assert "XMIT.DEPOT1" in cause["fix"]


def test_a_logged_failure_that_is_over_is_still_explained(tutorial, tmp_path):
    (tmp_path / "AMQERR01.LOG").write_text(attempt("AMQ9202E", "FREIGHT.DEPOT1", qmgr="HUB1"))
    result = tutorial.diagnose(tmp_path / "AMQERR01.LOG")
    (minor,) = result.to_json()["minor_in_logs"]
    assert minor["object"] == "FREIGHT.DEPOT1"
    assert minor["summary"].split(".")[0] in " ".join(str(result).split())
