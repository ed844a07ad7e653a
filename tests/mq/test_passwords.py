"""No secret is printed or stored, however its command is written."""

import pytest
from support.estates.readings import read_text
from support.mq_output.secret_scripts import SCRIPTS, SENDER

from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.read.texts import parse_file
from clwl_spark.tools.shared.mqsc.statements import statements_in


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


@pytest.mark.parametrize(
    "text", ["my password is hush\n", '{"qmgr": "QM1", "card": "hush"}\n', '{"card": "hush", "pay']
)
def test_a_file_that_is_not_from_mq_is_rejected_without_its_text(text):
    reading = parse_file(text, "file", "QM1")
    assert reading.rejects
    assert "hush" not in str(reading.rejects)
