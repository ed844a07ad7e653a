"""No secret is printed or stored, however its command is written."""

import pytest
from readings import read_text

from clwl_spark.checks.review.statements import statements_in
from clwl_spark.mq.passwords import without_passwords

SENDER = "DEFINE CHANNEL(C) CHLTYPE(SDR) CONNAME('h(1)') XMITQ(X)"
SCRIPTS = [
    *(
        f"{SENDER} {x}"
        for x in (
            "PASSWORD('hush')", "password ( hush )", "PASSWORD 'hush'", "PASSWORD hush",
            "PASSWORD=hush", "PASSWORD: hush", "PASSWORD['hush']", "PASSWORD('hush'",
            "PASSWORD('hush", "PASSWORD(a)hush)", "PASSWORD('a')hush')", 'PASSWORD("a)hush")',
            "PASSWORD('a'hush')", "PASSWORD(a(hush))", "PASSWORD((hush))", "PASSWORD() 'hush'",
            "PASSWRD('hush')", "PASWORD('hush')", "PASSWD(hush)", "PASSWORD'hush')",
            "DESCR('a PASSWORD('hush')", "DESCR('a' PASSWORD('hush'))", "MCAUSER(PASSWORD(hush))",
            "DESCR('it's') PASSWORD 'hush'", "SSLCIPH(A PASSWORD('hush'))",
            "PASSWORD(+\n 'hush')", "PASS+\n WORD('hush')", "PASSWORD('a-\nhush')",
            "PASSWORD(\n 'hush')", "PASSWORD\n('hush')", "PASSWORD('a\nhush') USERID(U)",
            "PASSWORD('a\nb\nhush') CLUSTER(K)", "PASSWORD('a;hush')", "PASSWORD(a;hush)",
            "\n  PASSWORD('hush')", "\n  PASSWORD 'hush'", "\n  USERID(U) PASSWORD hush",
            "PASSWORD('hush') +", "SENDDATA('user=a pwd=hush')", "SCYDATA('hush')",
        )
    ),
    "ALTER QMGR KEYRPWD('hush'",
    "ALTER QMGR KEYRPWD('hush') DEADQ",
    "DEFNE AUTHINFO(A) LDAPPWD('hush')",
    "DEFINE AUTHINFO(A) AUTHTYPE(OCSP) OCSPURL('http://me:hush@ocsp')",
    "DEFINE SERVICE(S) STARTCMD('/bin/run') STARTARG('-u me -p hush')",
    "DEFINE SERVICE(S) STARTARG('-u me +\n   -p hush') STOPARG('hush')",
    "DEFINE SERVICE(S) STARTARG('-u me\n   -p hush')",
    "DEFINE SERVICE(S) STARTCMD('/bin/run me hush')",
    "DEFINE PROCESS(P) APPLICID('/bin/run hush') ENVRDATA('hush') USERDATA('hush')",
    "SET CHLAUTH(C) TYPE(USERMAP) CLNTUSER(U) PASSWORD 'hush'",
    "SET CHLAUTH(C) TYPE(USERMAP) CLNTUSER(U) PASSWORD hush",
]  # fmt: skip


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_secret_is_neither_quoted_nor_stored(script):
    statements, rejects = statements_in(script, "QM1.mqsc")
    reading = read_text(script, "QM1.mqsc", "QM1")
    shown = [(x.cause, x.key, x.problem, x.rejection) for x in statements]
    assert "hush" not in str([shown, rejects, reading.rejects, reading.rows]).lower()


@pytest.mark.parametrize(
    "text",
    [
        f"{SENDER} PASSWORD(' ') SCYDATA('') USERID(U)",
        "DEFINE QLOCAL(PASSWORD) DESCR('Password: see the vault, as for any password') REPLACE",
        "DEFINE QALIAS('Password') TARGET(PASSWORD.RESET) CLUSTER(SECRETS)",
        "DEFINE NAMELIST(N) NAMES(A, SECRET, PASSWORD)",
        "DEFINE TOPIC(T) TOPICSTR('user/password') DESCR('Reset password (self-service)')",
        "DEFINE SERVICE(S) STARTCMD('/bin/run') STARTARG(' ')",
        "SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) GROUP('g') AUTHADD(PUT,PASSALL,PASSID)",
        "AMQ5534E: the password is wrong",
    ],
)
def test_other_text_is_left_alone(text):
    assert without_passwords(text) == text
