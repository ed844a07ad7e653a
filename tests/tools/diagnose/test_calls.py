"""Failed calls in the output of applications."""

import random

import pytest

import clwl_spark as cw
from clwl_spark.mq.evidence.failed_calls import Call, FailedCalls
from clwl_spark.mq.evidence.passages import Passage, Source
from clwl_spark.mq.text import limits
from clwl_spark.routing.paths.findings import Impact, merge_and_rank
from clwl_spark.tools.diagnose.failures import call_findings

TIME = "2026-09-14 08:15:02,713 ERROR [sender-1] order 17, password=hunter2\n"
FRAME = "\tat com.ibm.msg.client.wmq.common.internal.Reason.createException(Reason.java:203)\n"


def linked(code, name="MQRC_X"):
    return (
        "com.ibm.mq.MQException: JMSCMQ0001: IBM MQ call failed with compcode '2' ('MQCC_FAILED') "
        f"reason '{code}' ('{name}').\n"
    )


def opened(code, queue="POTS.IN"):
    return (
        f"DetailedJMSException: JMSWMQ2008: Failed to open MQ queue '{queue}'.\n"
        f"JMS attempted to perform an MQOPEN, but IBM MQ reported an error.\n{FRAME * 30}"
        f"Caused by: {linked(code)}{FRAME}\t... 12 more\n"
    )


def connected(code, nested):
    return (
        "com.ibm.msg.client.jms.DetailedIllegalStateException: JMSWMQ0018: Failed to connect to "
        "queue manager 'SHOP' with connection mode 'Client' and host name 'shop.example(1414)'.\n"
        f"{FRAME}Caused by: {linked(code)}Caused by: com.ibm.mq.jmqi.JmqiException: CC=2;RC={code};"
        f"AMQ9204: Connection to host 'shop.example(1414)' rejected.\n{FRAME}Caused by: {nested}\n"
    )


def read(text):
    calls = FailedCalls()
    found = calls.read(Passage(Source("app.log"), text, range(1, text.count("\n") + 2)))
    assert found == bool(calls.groups)
    return calls


def findings(text, paths=None):
    return merge_and_rank(call_findings(read(text), paths))


SHOP = {"qmgr": "SHOP", "host": "shop.example(1414)"}
OUTPUTS = [
    (opened(2082), Call(2082, "open", "POTS.IN")),
    (" ".join(opened(2082).split()), Call(2082, "open", "POTS.IN")),
    (opened(2082).replace("\n", "\r\n"), Call(2082, "open", "POTS.IN")),
    (opened(2082).replace(" reason '", "\nreason '"), Call(2082, "open", "POTS.IN")),
    (
        opened(2087, "queue://KILN/POTS.IN?targetClient=1"),
        Call(2087, "open", "POTS.IN", object_qmgr="KILN"),
    ),
    (
        (
            f"JMSWMQ2007: Failed to send a message to destination 'POTS.IN'.; nested exception is "
            f"{linked(2053)}{FRAME}Caused by: {linked(2053)}"
        ),
        Call(2053, "put", "POTS.IN"),
    ),
    (
        (
            "JMSWMQ2008: MQ-Warteschlange 'POTS.IN' nicht geöffnet.\nJMSCMQ0001: Aufruf mit "
            "Beendigungscode '2' ('MQCC_FAILED') und Ursache '2085' ('MQRC_UNKNOWN_OBJECT_NAME')."
        ),
        Call(2085, "open", "POTS.IN"),
    ),
    (
        connected(
            2397, "CC=2;RC=2397;AMQ9771: SSL handshake failed. [1=PKIX path building failed]"
        ),
        Call(2397, "connect", cause="untrusted", **SHOP),
    ),
    (
        connected(2538, "java.net.ConnectException: Connection refused"),
        Call(2538, "connect", cause="refused", **SHOP),
    ),
    (
        connected(2540, "CC=2;RC=2540;AMQ9520: Channel not defined remotely. [3=TILL.SVRCONN]"),
        Call(2540, "connect", channel="TILL.SVRCONN", **SHOP),
    ),
    ("com.ibm.mq.MQException: MQJE001: Completion Code '2', Reason '2058'.", Call(2058)),
    (
        (
            "$ amqsputc POTS.IN SHOP\nSample AMQSPUT0 start\ntarget queue is POTS.IN\n"
            "MQOPEN ended with reason code 2085\nunable to open queue for output\n"
        ),
        Call(2085, "put", "POTS.IN", "SHOP"),
    ),
    (
        (
            "$ export MQSERVER='TILL/TCP/shop.example(1414)'\n$ amqsgetc POTS.IN SHOP\n"
            "MQCONNX ended with reason code 2540\n"
        ),
        Call(2540, "connect", channel="TILL", **SHOP),
    ),
    (
        (
            'Traceback (most recent call last):\n  File "pymqi.py", line 9, in connect_with\n'
            "    raise MQMIError(rv[1], rv[2])\n"
            "pymqi.MQMIError: MQI Error. Comp: 2, Reason 2059: FAILED: MQRC_Q_MGR_NOT_AVAILABLE\n"
        ),
        Call(2059, "connect"),
    ),
    (
        "MQ call failed in CONNX: MQCC = MQCC_FAILED [2] MQRC = MQRC_NOT_AUTHORIZED [2035]",
        Call(2035, "connect"),
    ),
    (
        "Cannot open queue POTS.IN : MQOPEN: MQCC = MQCC_FAILED [2] MQRC = MQRC_X [2085]",
        Call(2085, "open", "POTS.IN"),
    ),
    (
        "MQException: MQRC_HOST_NOT_AVAILABLE\n   at IBM.WMQ.MQQueueManager.Connect()",
        Call(2538, "connect"),
    ),
    (
        "Starting MQSC for queue manager SHOP.\n\nAMQ8135E: Not authorized.\n",
        Call(2035, "connect", qmgr="SHOP"),
    ),
    (
        (
            "ICH408I USER(GLAZER  ) GROUP(POTS    ) NAME(A GLAZER )\n  MQ01.POTS.IN CL(MQQUEUE )\n"
            "  INSUFFICIENT ACCESS AUTHORITY\n  ACCESS INTENT(UPDATE )  ACCESS ALLOWED(NONE   )\n"
        ),
        Call(
            2035,
            "open",
            "POTS.IN",
            "MQ01",
            user="GLAZER",
            racf=("MQ01.POTS.IN", "MQQUEUE", "UPDATE"),
        ),
    ),
]


@pytest.mark.parametrize(("text", "call"), OUTPUTS)
def test_each_client_gives_one_call_that_is_only_suspected_without_a_time(text, call):
    calls = read(text)
    assert ([*calls.groups], calls.count) == ([call], 1)
    (found,) = findings(text)
    assert (found.impact, found.established) == (Impact.SUSPECTED, False)
    assert str(call.reason) in found.summary
    assert "not named" not in found.summary + found.fix


@pytest.mark.parametrize(
    "text",
    [
        opened(2033),
        opened(2079).replace("'2' ('MQCC_FAILED')", "'1' ('MQCC_WARNING')"),
        "MQGET ended with reason code 2080",
        'printf("MQOPEN ended with reason code %d\\n", Reason);',
        '    assertThat(e).hasMessage("MQJE001: Completion Code 2, Reason 2035");',
        "If MQOPEN ended with reason code 2085, check the name. See MQRC_NOT_AUTHORIZED (2035).",
        "   DESCR(CompCode 2, Reason 2035 is expected)",
        (
            "09/14/26 08:20:00 - Process(5.1) User(mqm)\nAMQ9508E: Cannot connect.\nEXPLANATION:\n"
            "MQCONN ended with reason code 2059\n----- amqrmsaa.c : 1 -----\n"
        ),
        "Starting MQSC for queue manager SHOP.\n  1 : CLEAR QL(A)\nAMQ8135E: Not authorized.\n",
    ],
)
def test_warnings_and_quoted_codes_are_not_failed_calls(text):
    assert not read(text).groups


def test_a_recent_failure_with_a_name_is_harm_and_quotes_only_known_fields():
    (found,) = findings((TIME + opened(2085)) * 3)
    assert (found.impact, found.object, found.entries) == (Impact.HARM, "POTS.IN", 3)
    assert "hunter2" not in str(found.to_json())


@pytest.mark.parametrize(
    "text",
    [TIME + opened(2085) + "2026-09-15 08:00:00 INFO sent\n", TIME + connected(2538, "x")],
)
def test_an_old_or_nameless_failure_is_not_harm(text):
    assert [x.impact for x in findings(text)] == [Impact.SUSPECTED]


def test_names_do_not_pass_from_one_error_to_the_next():
    text = opened(2085).partition("Caused by")[0] + TIME + linked(2009) + opened(2051, "B")
    assert [*read(text).groups] == [Call(2009), Call(2051, "open", "B")]


def test_the_number_of_calls_is_bounded(monkeypatch):
    monkeypatch.setattr(limits, "EVIDENCE_GROUPS", 2)
    calls = read("".join(opened(2085, f"Q{n}") for n in range(5)))
    assert (len(calls.groups), calls.damage.count) == (2, 3)


def test_any_mix_of_fragments_gives_printable_findings():
    rng, texts = random.Random(98), [x for x, _ in OUTPUTS]
    for _ in range(200):
        cuts = (x[rng.randrange(40) : rng.randrange(len(x) * 2)] for x in rng.sample(texts, 3))
        for found in findings(rng.choice(["", "\n", TIME]).join(cuts)):
            assert found.summary
            assert found.fix
            assert found.evidence[0].line > 0


@pytest.mark.core
@pytest.mark.parametrize("reason", [2538, "HOST_NOT_AVAILABLE"])
def test_a_reason_code_needs_no_names(reason):
    result = cw.diagnose(reason=reason)
    assert [(x["kind"], x["impact"]) for x in result.causes] == [("reason-2538", "suspected")]


@pytest.mark.full
def test_definitions_show_the_fault(tmp_path):
    (tmp_path / "shop.mqsc").write_text(
        "* Queue manager name: SHOP\nALTER QMGR DEADQ(' ')\nDEFINE QALIAS(POTS.IN) TARGET(GONE)\n"
        "DEFINE CHANNEL(TILL.SVRCONN) CHLTYPE(SVRCONN)\n"
        "DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1415)\n"
    )
    wrong_channel = connected(2540, "CC=2;RC=2540;AMQ9520: Not defined. [3=till.svrconn]")
    wrong_qmgr = connected(2058, "x").replace("'SHOP'", "'shop'")
    (tmp_path / "app.log").write_text(
        opened(2082) + connected(2538, "x") + wrong_channel + wrong_qmgr
    )
    causes = {x["kind"]: x for x in cw.diagnose(tmp_path).causes}
    assert "1415" in causes["reason-2538"]["summary"]
    assert "TILL.SVRCONN" in causes["reason-2540"]["summary"]
    assert "SHOP" in causes["reason-2058"]["summary"]
    (alias,) = (x for x in causes.values() if x["retry"] == "fails")
    assert (alias["qmgr"], alias["certainty"]) == ("SHOP", "likely")
    assert "GONE" in alias["summary"]
