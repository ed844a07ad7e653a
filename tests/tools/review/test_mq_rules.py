"""The commands that MQ rejects, and the values that it gives to new objects."""

import pytest

import clwl_spark as cw
from clwl_spark.mq.read.base import is_initial

DEFINITIONS = """\
DEFINE NAMELIST(BOTH) NAMES(A, B)
DEFINE QLOCAL(OUT) USAGE(XMITQ)
DEFINE QLOCAL(SHARED) CLUSNL(BOTH)
"""
SCRIPT = [
    ("DEFINE QLOCAL(NEW) USAGE(XMITQ) CLUSTER(A)", "rejected"),
    ("ALTER QLOCAL(OUT) CLUSNL(BOTH)", "rejected"),
    ("ALTER QLOCAL(OUT) CLUSTER(A) USAGE(NORMAL)", None),
    ("ALTER QLOCAL(SHARED) USAGE(XMITQ)", "rejected"),
    ("ALTER QLOCAL(SHARED) DESCR('leaves its clusters')", None),
    ("ALTER QLOCAL(SHARED) CLUSNL(' ')", None),
    ("ALTER QLOCAL(SHARED) USAGE(XMITQ)", None),
    ("DEFINE SUB(NEWS) DEST(OUT)", "rejected"),
    ("DEFINE SUB(NEWS) DEST(OUT) TOPICSTR('news')", None),
    ("DEFINE CHANNEL(ONE) CHLTYPE(SDR) XMITQ(SHARED)", "rejected"),
    ("DEFINE CHANNEL(TWO) TRPTYPE(TCP) CHLTYPE(RCVR)", "unreadable"),
    ("DEFINE QMODEL(MODEL) DEFTYPE(PREDEFINED)", "rejected"),
    ("DEFINE QMODEL(MODEL) DEFTYPE(PERMDYN)", None),
    ("DEFINE QLOCAL(S1) STREAMQ(SYSTEM.DEAD.LETTER.QUEUE)", "rejected"),
    ("DEFINE QLOCAL(S1) STREAMQ(MODEL)", "rejected"),
    ("DEFINE QLOCAL(S1) STREAMQ(SYSTEM.DEFAULT.LOCAL.QUEUE)", None),
    ("DEFINE QLOCAL(S2) STREAMQ(S1)", "rejected"),
    ("DEFINE QALIAS(ALIAS) TARGET(S1)", None),
    ("CLEAR QLOCAL(ALIAS)", "rejected"),
    ("CLEAR QLOCAL(S1)", None),
    ("DEFINE CHANNEL(APP) CHLTYPE(SVRCONN) PUTAUT(CTX)", "rejected"),
    ("DEFINE CHANNEL(IN) CHLTYPE(RCVR) PUTAUT(CTX)", None),
    ("ALTER QMGR ADOPTMCA(YES)", "rejected"),
    ("REFRESH CLUSTER(*) REPOS(YES)", None),
    ("DEFINE TOPIC(EMPTY) TOPICSTR('')", "rejected"),
    ("DEFINE TOPIC(SYSTEM.BASE.TOPIC) TOPICSTR('') REPLACE", None),
    ("DEFINE AUTHINFO(OS) AUTHTYPE(IDPWOS) LDAPUSER('me')", "rejected"),
    ("DEFINE AUTHINFO(LDAP) AUTHTYPE(IDPWLDAP) CONNAME('h') LDAPUSER('me')", None),
    ("ALTER SUB SUBID(414D51) DEST(OUT)", "unreadable"),
    ("def chl ('three'), chltype (rcvr)", None),
]


@pytest.mark.full
@pytest.mark.usefixtures("spark")
def test_only_the_commands_that_mq_rejects_are_reported(tmp_path):
    before, script = tmp_path / "QM1.mqsc", tmp_path / "change.mqsc"
    before.write_text(DEFINITIONS)
    script.write_text("\n".join(command for command, _ in SCRIPT))
    findings = cw.review(before, script=script, observer="QM1").findings
    reported = (x for x in findings if x["kind"] in ("rejected", "unreadable"))
    expected = {line: kind for line, (_, kind) in enumerate(SCRIPT, 1) if kind}
    assert {x["causes"][0]["line"]: x["kind"] for x in reported} == expected


@pytest.mark.parametrize(
    ("kind", "keyword", "by_type"),
    [
        ("queue", "SHARE", {"QLOCAL": True, "QMODEL": False}),
        ("queue", "DEFSOPT", {"QLOCAL": "SHARED", "QMODEL": "EXCL"}),
        ("channel", "DISCINT", {"SDR": "6000", "SVRCONN": "0"}),
        ("channel", "MCATYPE", {"SDR": "PROCESS", "CLUSSDR": "THREAD"}),
    ],
)
def test_initial_values_depend_on_the_type(kind, keyword, by_type):
    for subtype, initial in by_type.items():
        assert [x for x in by_type.values() if is_initial(kind, subtype, keyword, x)] == [initial]
