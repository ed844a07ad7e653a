"""Denied access in error logs."""

import pytest
from tools.diagnose.evidence_laws import diagnosed
from tools.diagnose.test_calls import findings, opened

from clwl_spark.routing.paths.findings import Impact, merge_and_rank

NOW = "2026-09-14T08:15:02.713Z"


def denied(name="POTS.IN [queue]", asked="put", user="glazer"):
    return (
        f"{NOW} AMQ8077W: Entity '{user}' has insufficient authority to access object {name}. "
        f"[CommentInsert1({user}), CommentInsert2({name}), CommentInsert3({asked})]\n"
    )


def entry(message, explanation):
    return (
        "09/14/2026 08:15:02 - Process(5.1) User(mqm) Program(amqzlaa0)\n"
        f"    VRMF(8.0.0.4) QMgr(SHOP)\n\n{message}\n\nEXPLANATION:\n{explanation}\n"
        "ACTION:\nNone.\n----- amqzfubx.c : 1 -----\n"
    )


def old(name, asked):
    return entry(
        f"AMQ8077: Entity 'glazer      ' has insufficient authority to access object\n'{name}'.",
        f"The following requested permissions are unauthorized: {asked}",
    )


REJECTED = entry(
    "AMQ9557: Queue Manager User ID initialization failed for 'desk'.",
    "The call to initialize the User ID 'desk' failed with CompCode 2 and Reason 2035. The User ID "
    "in the MQCSP block was 'glazer'.",
)
USER = "PRINCIPAL('glazer')"


@pytest.mark.parametrize(
    ("text", "impact", "grant"),
    [
        (denied(), Impact.HARM, f"PROFILE(POTS.IN) OBJTYPE(QUEUE) {USER} AUTHADD(PUT)"),
        (old("POTS.IN", "get/inq"), Impact.HARM, f"OBJTYPE(QUEUE) {USER} AUTHADD(GET,INQ)"),
        (denied() + old("POTS.IN", "").replace("SHOP", ""), Impact.HARM, "AUTHADD(PUT). "),
        (denied() + denied(asked="get"), Impact.HARM, "AUTHADD(GET,PUT)"),
        (denied("SHOP [qmgr]", "connect"), Impact.HARM, f"AUTHREC OBJTYPE(QMGR) {USER}"),
        (old("SHOP", "connect") + REJECTED, Impact.HARM, f"OBJTYPE(QMGR) {USER} AUTHADD(CONNECT)"),
        (denied("NEWS [topic]", "pub"), Impact.HARM, "PROFILE(NEWS) OBJTYPE(TOPIC)"),
        (denied("SYSTEM.CLUSTER.TRANSMIT.QUEUE [queue]"), Impact.HARM, "PROFILE(<profile>)"),
        (denied(asked="inq"), Impact.SUSPECTED, "AUTHADD(INQ)"),
        (
            denied() + "2026-09-15T08:00:00.000Z AMQ5051I: A task started.\n",
            Impact.SUSPECTED,
            "PUT",
        ),
        (denied().removeprefix(f"{NOW} ").partition(" [Com")[0], Impact.SUSPECTED, "(POTS.IN)"),
        (denied("SYSTEM.ADMIN.COMMAND.QUEUE [queue]"), Impact.RISK, "AUTHADD(PUT)"),
        ("".join(denied(f"Q{n} [queue]", "dsp") for n in range(9)), Impact.RISK, "AUTHADD(DSP)"),
    ],
)
def test_a_denial_names_the_user_and_the_narrowest_grant(text, impact, grant):
    (cause,) = diagnosed(text).findings
    assert cause.impact == impact
    assert "glazer" in cause.summary
    assert grant in cause.fix


def test_each_user_is_a_separate_cause():
    first, second = diagnosed(denied() + denied(user="potter")).causes
    assert {"glazer" in first.fix, "glazer" in second.fix} == {True, False}


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        (
            entry("AMQ5534: User ID 'glazer' authentication failed", "The 'till' program.")
            + entry("AMQ5542: Caused by CHCKCLNT(REQDADM).", "The user ID 'glazer' was checked."),
            "password-rejected",
        ),
        (
            entry("AMQ5540: Application 'till' did not supply a user ID and password", "None.")
            + entry("AMQ5541: Caused by CHCKCLNT(REQDADM).", "The user ID 'glazer' was checked."),
            "password-missing",
        ),
    ],
)
def test_the_entries_of_one_rejected_connection_are_one_cause(text, kind):
    (cause,) = diagnosed(text + REJECTED).findings
    assert (cause.kind, cause.object, cause.entries) == (kind, "glazer", 3)


def test_a_blocked_client_gets_the_command_that_shows_the_rule():
    explanation = "Channel 'TILL' was blocked from 'desk (192.0.2.7)'. Values: 'CLNTUSER(glazer)'."
    (cause,) = diagnosed(entry("AMQ9777: Channel was blocked", explanation)).findings
    assert (cause.object, cause.impact) == ("TILL", Impact.SUSPECTED)
    assert "MATCH(RUNCHECK) ADDRESS(192.0.2.7) CLNTUSER('glazer')" in cause.confirm


def test_the_server_explains_the_clients_2035_for_the_same_queue_only():
    calls = findings(opened(2035) + opened(2035, "OTHER"))
    causes = merge_and_rank([*diagnosed(denied()).findings, *calls])
    assert [(x.kind, len(x.evidence)) for x in causes] == [
        ("not-authorized", 2),
        ("reason-2035", 1),
    ]
