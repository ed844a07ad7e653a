"""`ok` means that every changed line was checked or takes nothing away, in review and what-if."""

import re
from random import Random

import pytest
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.mq.attributes import Risk, attribute_declaration, command_declaration
from clwl_spark.mq.read.keywords import DEFINED, OTHER_OBJECTS, OTHER_VERBS
from clwl_spark.tools.review import command as review
from clwl_spark.tools.review.command import ReviewOptions
from clwl_spark.tools.review.inputs import review_text
from clwl_spark.tools.what_if import command as what_if
from clwl_spark.tools.what_if.command import WhatIfOptions

pytestmark = [pytest.mark.full, pytest.mark.slow]

TLS = "SSLCIPH(ANY_TLS12_OR_HIGHER)"


def member(name, repository):
    return f"""\
ALTER QMGR DEADQ(DEAD) {"REPOS(POST)" if name.startswith("SORT") else ""}
DEFINE QLOCAL(DEAD)
DEFINE LISTENER(TCP) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)
DEFINE CHANNEL(POST.{name}) CHLTYPE(CLUSRCVR) CLUSTER(POST) CONNAME('{name}(1414)') {TLS}
DEFINE CHANNEL(POST.{repository}) CHLTYPE(CLUSSDR) CLUSTER(POST) CONNAME('{repository}(1414)') {TLS}
"""


# KIOSK =SDR/RCVR=> DESK, which shares the cluster POST with SORT1 and SORT2. DESK also serves
# clients, a partner's receiver and a sender to a bank, whose other ends are not in the files.
ESTATE = {
    "KIOSK": f"""\
DEFINE QLOCAL(DESK) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ) TRIGDATA(KIOSK.DESK)
DEFINE CHANNEL(KIOSK.DESK) CHLTYPE(SDR) CONNAME('DESK(1414)') XMITQ(DESK) DISCINT(600) {TLS}
DEFINE QREMOTE(SEND) RNAME(LETTERS.IN) RQMNAME(ANY) XMITQ(DESK)
""",
    "DESK": member("DESK", "SORT1")
    + f"""\
DEFINE CHANNEL(POST.SORT2) CHLTYPE(CLUSSDR) CLUSTER(POST) CONNAME('SORT2(1414)') {TLS}
DEFINE CHANNEL(KIOSK.DESK) CHLTYPE(RCVR) MCAUSER('kiosk') {TLS}
DEFINE CHANNEL(PARTNER.DESK) CHLTYPE(RCVR)
DEFINE CHANNEL(TILLS) CHLTYPE(SVRCONN) MAXINST(100) {TLS}
DEFINE QLOCAL(BANK) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)
DEFINE CHANNEL(DESK.BANK) CHLTYPE(SDR) CONNAME('bank(1414)') XMITQ(BANK) PASSWORD('one')
DEFINE QALIAS(LETTERS.IN) TARGET(LETTERS) DEFBIND(NOTFIXED)
DEFINE QREMOTE(ANY)
DEFINE QLOCAL(LETTERS.LOST)
DEFINE PROCESS(STAMPER) APPLICID('/opt/stamp')
DEFINE QLOCAL(STAMPS) TRIGGER INITQ(STARTER) PROCESS(STAMPER) DEFPSIST(YES) MAXDEPTH(20000)
DEFINE QLOCAL(STARTER)
DEFINE QLOCAL(EXPRESS) TRIGMPRI(5) DEFPRTY(5) BOTHRESH(3) BOQNAME(LETTERS.LOST)
DEFINE QALIAS(STAMPS.READ) TARGET(STAMPS)
DEFINE QMODEL(REPLIES) DEFTYPE(TEMPDYN)
DEFINE NAMELIST(OFFICES) NAMES(POST)
DEFINE TOPIC(RATES) TOPICSTR('rates')
DEFINE SUB(RATES) TOPICSTR('rates') DEST(STAMPS)
SET CHLAUTH('KIOSK.DESK') TYPE(QMGRMAP) QMNAME('KIOSK') USERSRC(CHANNEL)
SET AUTHREC PRINCIPAL('kiosk') OBJTYPE(QMGR) AUTHADD(CONNECT,INQ,SETALL)
SET AUTHREC PROFILE('LETTERS.**') PRINCIPAL('kiosk') OBJTYPE(QUEUE) AUTHADD(PUT,SETALL)
SET AUTHREC PROFILE('STAMPS') GROUP('tills') OBJTYPE(QUEUE) AUTHADD(PUT,GET,DSP)
""",
    "SORT1": member("SORT1", "SORT2") + "DEFINE QLOCAL(LETTERS) CLUSTER(POST) DEFBIND(NOTFIXED)\n",
    "SORT2": member("SORT2", "SORT1") + "DEFINE QLOCAL(LETTERS) CLUSTER(POST) DEFBIND(NOTFIXED)\n",
}

# Each line is a queue manager and its commands, which are separated by " ; ".
HARMLESS = """\
DESK DEFINE QLOCAL(NEW) MAXDEPTH(10) NOSHARE
DESK DEFINE QALIAS(NEW) TARGET(STAMPS)
SORT1 DEFINE QLOCAL(NEW) CLUSTER(POST)
KIOSK DEFINE QREMOTE(NEW) RNAME(LETTERS.LOST) RQMNAME(DESK)
DESK DEFINE QMODEL(NEW) DEFTYPE(PERMDYN)
DESK DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) SCYEXIT('check(Run)') MAXINST(5)
DESK DEFINE CHANNEL(NEW.DESK) CHLTYPE(RCVR)
DESK DEFINE CHANNEL(NEW) CHLTYPE(CLNTCONN) CONNAME('desk') REPLACE
DESK DEFINE LISTENER(MORE) TRPTYPE(TCP) PORT(1415) CONTROL(QMGR) ; START LISTENER(MORE)
DESK DEFINE PROCESS(NEW) APPLICID('/opt/new') REPLACE
DESK DEFINE SERVICE(NEW) STARTCMD('/opt/new') ; START SERVICE(NEW)
DESK DEFINE AUTHINFO(NEW) AUTHTYPE(IDPWOS)
DESK DEFINE NAMELIST(NEW) NAMES(A,B)
DESK DEFINE TOPIC(NEW) TOPICSTR('new')
DESK DEFINE QLOCAL(NEW) ; DEFINE SUB(NEW) TOPICSTR('rates') DEST(NEW)
DESK SET AUTHREC PROFILE('STAMPS') GROUP('audit') OBJTYPE(QUEUE) AUTHADD(BROWSE)
DESK SET AUTHREC PROFILE('STAMPS') GROUP('tills') OBJTYPE(QUEUE) AUTHADD(INQ)
DESK SET AUTHREC PROFILE('STAMPS') GROUP('tills') OBJTYPE(QUEUE) AUTHRMV(DSP)
DESK SET AUTHREC GROUP('audit') OBJTYPE(QMGR) AUTHADD(CONNECT) ; REFRESH SECURITY(*)
DESK DEFINE QLOCAL(LETTERS.NEW) ; SET AUTHREC PROFILE('LETTERS.NEW') PRINCIPAL('kiosk') \
OBJTYPE(QUEUE) AUTHRMV(ALL) AUTHADD(PUT,SETALL)
DESK DEFINE CHANNEL(NEW) CHLTYPE(SVRCONN) ; SET CHLAUTH(NEW) TYPE(ADDRESSMAP) ADDRESS('*') \
USERSRC(NOACCESS)
DESK ALTER QLOCAL(STAMPS) MAXDEPTH(90000) MAXMSGL(8388608)
DESK ALTER QLOCAL(BANK) MAXDEPTH(90000)
DESK ALTER QLOCAL(SYSTEM.CLUSTER.TRANSMIT.QUEUE) MAXDEPTH(999999999) MONQ(HIGH)
DESK ALTER QMGR MAXMSGL(104857600) MAXHANDS(512) MAXUMSGS(20000)
DESK ALTER QLOCAL(SYSTEM.DEFAULT.LOCAL.QUEUE) MAXDEPTH(100)
DESK ALTER CHANNEL(TILLS) CHLTYPE(SVRCONN) MAXINST(500) MAXMSGL(8388608)
DESK ALTER QLOCAL(STAMPS) DESCR('Stamps to print')
DESK ALTER QMGR DESCR('Front desk')
DESK ALTER CHANNEL(PARTNER.DESK) CHLTYPE(RCVR) DESCR('From the partner')
DESK ALTER PROCESS(STAMPER) DESCR('Prints stamps')
DESK ALTER QLOCAL(STAMPS) BOTHRESH(3) BOQNAME(DEAD)
DESK ALTER QLOCAL(STAMPS) QDPHIEV(ENABLED) QDEPTHHI(70) MONQ(MEDIUM) STATQ(ON)
DESK ALTER QLOCAL(STAMPS) TRIGTYPE(EVERY)
SORT1 ALTER QLOCAL(LETTERS) DEFPSIST(YES) DEFPRTY(4)
SORT1 DEFINE PROCESS(P) ; ALTER QLOCAL(LETTERS) TRIGGER INITQ(DEAD) PROCESS(P) TRIGDATA('sort')
DESK ALTER QMGR MONCHL(MEDIUM) PERFMEV(ENABLED) AUTHOREV(ENABLED) STATINT(600)
DESK ALTER QMGR CHLAUTH(ENABLED) DESCR('Unchanged default')
DESK DEFINE QLOCAL(DEAD2) ; ALTER QMGR DEADQ(DEAD2)
KIOSK DEFINE QLOCAL(DEAD) ; ALTER QMGR DEADQ(DEAD)
KIOSK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SDR) HBINT(60) BATCHSZ(100) COMPMSG(ZLIBFAST)
KIOSK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SDR) DISCINT(300) SHORTRTY(20) SHORTTMR(30)
DESK ALTER CHANNEL(DESK.BANK) CHLTYPE(SDR) DISCINT(0) NPMSPEED(NORMAL)
SORT1 ALTER CHANNEL(POST.SORT1) CHLTYPE(CLUSRCVR) CLWLWGHT(20) DISCINT(60)
DESK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(RCVR) MRRTY(20) MRTMR(5000)
SORT1 ALTER QLOCAL(LETTERS) CLWLPRTY(5)
SORT1 SUSPEND QMGR CLUSTER(POST)
DESK DELETE CHANNEL(POST.SORT2)
DESK ALTER NAMELIST(OFFICES) NAMES(POST,MORE)
DESK STOP LISTENER(TCP) ; START LISTENER(TCP)
DESK STOP CHANNEL(DESK.BANK) ; START CHANNEL(DESK.BANK) ; RESET QSTATS(STAMPS)
DESK ALTER QLOCAL(EXPRESS) BOTHRESH(5) DEFPRTY(6) MSGDLVSQ(FIFO)
DESK ALTER QLOCAL(STAMPS) BOTHRESH(3)
DESK ALTER CHANNEL(DESK.BANK) CHLTYPE(SDR) LONGTMR(1800) BATCHINT(500)
DESK DEFINE QLOCAL(OUT) USAGE(XMITQ) CLCHNAME('POST.*')
DESK DEFINE QLOCAL(COPY) MAXDEPTH(10) ; ALTER QLOCAL(STAMPS) STREAMQ(COPY)
DESK DEFINE TOPIC(QUIET) TOPICSTR('quiet') DURSUB(NO)
DESK DEFINE QLOCAL(SYSTEM.DEAD.LETTER.QUEUE) MAXDEPTH(999999999) DESCR('Unused') REPLACE
"""
HARMLESS_TICKETS = 6
"""Every sixth line is in one ticket. The small default queue and a new XMITQ must not share one."""
OUTAGES = """\
DESK ALTER QLOCAL(STAMPS) PROCESS(TYPO)
DESK DEFINE QLOCAL(STAMPS) DESCR('new') REPLACE
DESK ALTER QLOCAL(SYSTEM.CLUSTER.TRANSMIT.QUEUE) MAXDEPTH(10)
KIOSK ALTER QLOCAL(SYSTEM.CHANNEL.INITQ) GET(DISABLED)
KIOSK ALTER QLOCAL(DESK) NOTRIGGER
KIOSK ALTER QLOCAL(DESK) TRIGDATA(TYPO)
SORT1 ALTER CHANNEL(POST.SORT1) CHLTYPE(CLUSRCVR) CONNAME('localhost(1414)')
SORT1 ALTER CHANNEL(POST.SORT1) CHLTYPE(CLUSRCVR) MAXMSGL(1000)
SORT1 DELETE CHANNEL(POST.SORT2)
DESK SET CHLAUTH('KIOSK.DESK') TYPE(QMGRMAP) QMNAME('KIOSK') USERSRC(NOACCESS) ACTION(REPLACE)
DESK SET CHLAUTH('*') TYPE(BLOCKADDR) ADDRLIST('10.*')
DESK DELETE AUTHREC PROFILE('LETTERS.**') PRINCIPAL('kiosk') OBJTYPE(QUEUE)
DESK SET AUTHREC PROFILE('LETTERS.IN') PRINCIPAL('kiosk') OBJTYPE(QUEUE) AUTHADD(INQ)
DESK SET AUTHREC PRINCIPAL('kiosk') OBJTYPE(QMGR) AUTHRMV(CONNECT)
DESK ALTER QMGR DEADQ(' ')
DESK ALTER QMGR CONNAUTH(LDAP) ; REFRESH SECURITY TYPE(CONNAUTH)
DESK ALTER TOPIC(RATES) PUB(DISABLED)
SORT1 DELETE QLOCAL(LETTERS) PURGE
SORT1 ALTER QLOCAL(LETTERS) GET(DISABLED)
DESK DEFINE QLOCAL(SMALL) USAGE(XMITQ) CLCHNAME('POST.SORT1') MAXDEPTH(10)
DESK DEFINE QLOCAL(SHORT) USAGE(XMITQ) CLCHNAME('POST.SORT2') MAXMSGL(100)
DESK DEFINE QLOCAL(TINY) MAXDEPTH(1) ; ALTER QLOCAL(STAMPS) STREAMQ(TINY) STRMQOS(MUSTDUP)
DESK DEFINE SUB(FIRST) TOPICSTR('rates') DEST(LETTERS.LOST) SUBLEVEL(9)
DESK DEFINE QLOCAL(SYSTEM.CLUSTER.TRANSMIT.QUEUE) USAGE(XMITQ) MAXDEPTH(10) REPLACE
"""
# Each paragraph is a ticket. Its lines do not affect each other, so each needs its own finding.
RISKY_LINES = """\
DESK ALTER QLOCAL(STAMPS) MAXDEPTH(10)
DESK DELETE QMODEL(REPLIES)
DESK ALTER CHANNEL(DESK.BANK) CHLTYPE(SDR) PASSWORD('two')
DESK DELETE CHANNEL(PARTNER.DESK)
DESK ALTER CHANNEL(TILLS) CHLTYPE(SVRCONN) MAXINST(0)
DESK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(RCVR) MRRTY(999999999)
KIOSK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SDR) LOCLADDR('192.0.2.1')
DESK ALTER QMGR SSLKEYR('/nowhere/key')
DESK ALTER QLOCAL(EXPRESS) BOQNAME(TYPO)
DESK SET POLICY(STAMPS) SIGNALG(SHA256)
KIOSK ALTER QREMOTE(SEND) DEFPRESP(ASYNC)

DESK ALTER QLOCAL(STAMPS) MAXMSGL(100)
DESK ALTER QMODEL(REPLIES) PUT(DISABLED)
DESK ALTER CHANNEL(DESK.BANK) CHLTYPE(SDR) CONNAME('tank(1414)')
DESK STOP CHANNEL(PARTNER.DESK)
DESK ALTER CHANNEL(TILLS) CHLTYPE(SVRCONN) SSLPEER('CN=other')
DESK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(RCVR) PUTAUT(CTX)
KIOSK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SDR) CERTLABL('expired')
DESK ALTER QLOCAL(EXPRESS) BOTHRESH(0)
DESK SET AUTHREC PROFILE('STAMPS') GROUP('tills') OBJTYPE(QUEUE) AUTHRMV(GET)
DESK STOP SERVICE(MONITOR)
DESK ALTER SUB(RATES) EXPIRY(10)

DESK ALTER QLOCAL(STAMPS) NOTRIGGER
DESK ALTER QMODEL(REPLIES) DEFPSIST(YES)
DESK DELETE CHANNEL(DESK.BANK)
DESK ALTER CHANNEL(PARTNER.DESK) CHLTYPE(RCVR) SSLCIPH(ANY_TLS13)
DESK DELETE CHANNEL(TILLS)
DESK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(RCVR) SCYEXIT('gone(Run)')
KIOSK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SDR) BATCHINT(999999999)
DESK ALTER QLOCAL(EXPRESS) DEFPRTY(4)
SORT1 SET AUTHREC PROFILE('LETTERS') GROUP('sorters') OBJTYPE(QUEUE) AUTHRMV(GET)
DESK ALTER AUTHINFO(SYSTEM.DEFAULT.AUTHINFO.IDPWOS) AUTHTYPE(IDPWOS) CHCKCLNT(REQUIRED)
DESK ALTER TOPIC(RATES) SUB(DISABLED)

DESK ALTER QLOCAL(STAMPS) NOSHARE
DESK STOP CHANNEL(DESK.BANK)
DESK ALTER CHANNEL(PARTNER.DESK) CHLTYPE(RCVR) MCAUSER('nobody')
DESK STOP CHANNEL(TILLS)
KIOSK RESET CHANNEL(KIOSK.DESK) SEQNUM(7)
DESK ALTER QMGR PSMODE(DISABLED)
DESK DEFINE PROCESS(STAMPER) APPLICID('/opt/typo') REPLACE
DESK ALTER QLOCAL(SYSTEM.CLUSTER.COMMAND.QUEUE) PUT(DISABLED)
DESK REFRESH CLUSTER(POST) REPOS(YES)
DESK DEFINE QMODEL(SYSTEM.DEFAULT.MODEL.QUEUE) PUT(DISABLED) REPLACE

DESK ALTER QLOCAL(STAMPS) DEFPSIST(NO)
DESK ALTER CHANNEL(TILLS) CHLTYPE(SVRCONN) MCAUSER('nobody')
DESK REFRESH SECURITY(*) TYPE(SSL)
DESK STOP LISTENER(TCP)
SORT1 RESET CLUSTER(POST) QMNAME(DESK) ACTION(FORCEREMOVE)
SORT1 ALTER QLOCAL(LETTERS) TRIGGER INITQ(DEAD)
DESK ALTER QLOCAL(BANK) PUT(DISABLED)

DESK ALTER QLOCAL(STAMPS) CUSTOM('CAPEXPRY(1)')
DESK SET CHLAUTH('TILLS') TYPE(BLOCKUSER) USERLIST('till')
DESK ALTER QMGR MAXMSGL(32768)
DESK CLEAR QLOCAL(STAMPS)
DESK DEFINE TOPIC(CLOSED) TOPICSTR('rates/abroad') SUB(DISABLED)
"""
RISKY_TICKETS = RISKY_LINES.split("\n\n")


def write(folder, scripts):
    folder.mkdir(exist_ok=True)
    for qmgr, text in scripts.items():
        (folder / f"{qmgr}.mqsc").write_text(f"* Queue manager name: {qmgr}\n{text}\n")
    return folder


def scripts_of(*lines):
    scripts = {}
    for line in lines:
        qmgr, commands = line.split(" ", 1)
        scripts[qmgr] = scripts.get(qmgr, "") + commands.replace(" ; ", "\n") + "\n"
    return scripts


@pytest.fixture(scope="module")
def context(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("post")
    lake = cw.lake(folder / "lake", spark=spark)
    lake.ingest(write(folder / "mq", ESTATE), "now")
    return Context(lake.tables, lake.settings, is_long_lived=True)


def reviewed(context, *lines, accept=()):
    texts = {f"{qmgr}.mqsc": text for qmgr, text in scripts_of(*lines).items()}
    return review_text(context, texts, accept=accept)


@pytest.mark.parametrize("ticket", range(HARMLESS_TICKETS))
def test_harmless_changes_are_a_plain_ok(context, ticket):
    """A review costs the same for many lines as for one, and any line's concern shows in it."""
    lines = HARMLESS.splitlines()[ticket::HARMLESS_TICKETS]
    renamed = [re.sub(r"\bNEW\b", f"NEW{number}", line) for number, line in enumerate(lines)]
    result = reviewed(context, *renamed)
    assert (result.assessment.verdict, result.old_problems) == ("ok", 0), result.assessment
    assert {x.kind for x in result.concerns} <= {"shifted", "single_point"}, result.assessment


@pytest.mark.parametrize("line", OUTAGES.splitlines())
def test_a_change_that_can_cause_an_outage_fails(context, line):
    result = reviewed(context, line)
    assert result.failed, result.assessment
    assert all(x.causes for x in result.concerns if x.verdict != "ok")
    unchecked = [x for x in result.concerns if x.kind == "not_checked"]
    assert all(x.confirm.startswith("DISPLAY ") for x in unchecked)


def test_a_new_flow_that_leaves_the_files_takes_nothing_away(context):
    result = reviewed(context, "DESK DEFINE QREMOTE(PAY) RNAME(PAYMENTS) RQMNAME(BANK)")
    assert [(x.kind, x.verdict) for x in result.concerns] == [("unconfirmed", "ok")]


@pytest.mark.parametrize("ticket", range(len(RISKY_TICKETS)))
def test_every_risky_line_of_a_ticket_fails(context, ticket):
    lines = RISKY_TICKETS[ticket].splitlines()
    failing = [concern for concern in reviewed(context, *lines).concerns if concern.verdict != "ok"]
    blamed = {(cause.file, cause.line) for concern in failing for cause in concern.causes}
    passed = [
        command
        for qmgr, script in scripts_of(*lines).items()
        for number, command in enumerate(script.splitlines(), 1)
        if (f"{qmgr}.mqsc", number) not in blamed
    ]
    assert passed == []

    unchecked = [concern for concern in failing if concern.kind == "not_checked"]
    assert all(concern.confirm.startswith("DISPLAY ") for concern in unchecked)


def test_accepting_one_name_leaves_the_others(context):
    lines = ("DESK ALTER QLOCAL(STAMPS) MAXDEPTH(10)", "DESK DELETE QMODEL(REPLIES)")
    for accept, failing in (([], 2), (["STAMPS"], 1), (["STAMPS@KIOSK"], 2), (["*@DESK"], 0)):
        result = reviewed(context, *lines, accept=accept)
        assert [x.verdict for x in result.concerns].count("unknown") == failing


@pytest.mark.parametrize(
    ("old", "new", "verdict"),
    [
        ("PASSWORD('one')", "PASSWORD('two')", "unknown"),
        ("AUTHADD(PUT,GET,DSP)", "AUTHADD(PUT,DSP)", "unknown"),
    ],
)
def test_two_versions_of_the_files(context, tmp_path, old, new, verdict):
    after = write(tmp_path / "b", {x: text.replace(old, new) for x, text in ESTATE.items()})
    result = review.run(context, ReviewOptions(write(tmp_path / "a", ESTATE), after))
    assert result.assessment.verdict == verdict, result.assessment


@pytest.mark.parametrize(("program", "verdict"), [("stamp", "ok"), ("typo", "unknown")])
def test_a_script_that_repeats_the_files(context, tmp_path, program, verdict):
    text = f"DEFINE PROCESS(STAMPER) APPLICID('/opt/{program}') REPLACE\n"
    text += "DEFINE TOPIC(RATES) TOPICSTR('rates') TYPE(LOCAL) REPLACE"
    script = [write(tmp_path / "change", {"DESK": text})]
    result = review.run(context, ReviewOptions(write(tmp_path / "a", ESTATE), script=script))
    assert result.assessment.verdict == verdict, result.assessment


def test_with_given_puts_only_changes_on_their_path_count(context):
    for queue, verdict in (("STAMPS", "unknown"), ("STARTER", "ok")):
        options = WhatIfOptions([f"ALTER QLOCAL({queue}) MAXDEPTH(10)"], puts=["DESK:STAMPS"])
        assert what_if.run(context, options).assessment.verdict == verdict


def test_a_result_that_validate_would_quarantine_never_passes(context, tmp_path):
    copied = "DEFINE CHANNEL(POST.DESK) CHLTYPE(CLUSRCVR) CLUSTER(OTHER) CONNAME('KIOSK')"
    faulty = write(tmp_path / "faulty", ESTATE | {"KIOSK": ESTATE["KIOSK"] + copied})
    (gate,) = (
        x
        for x in reviewed(context, f"KIOSK {copied}", accept=["*"]).concerns
        if x.key.startswith("channel-of-two")
    )
    assert (gate.verdict, gate.object, gate.causes[0].line) == ("harm", "POST.DESK", 1)
    script = [write(tmp_path / "change", {"DESK": "DEFINE QLOCAL(NEW)"})]
    for accept, verdict in (([], "unknown"), (["POST.DESK"], "ok")):
        result = review.run(context, ReviewOptions(faulty, script=script, accept=accept))
        assert result.assessment.verdict == verdict
    (faulty / ".clwl-accept").write_text("POST.DESK\n")
    assert not review.run(context, ReviewOptions(faulty, script=script)).failed
    for command in ("DEFINE QLOCAL('a b')", f"DEFINE CHANNEL({'C' * 21}) CHLTYPE(RCVR)"):
        assert reviewed(context, f"DESK {command}").failed


def test_a_failed_expectation_fails_the_review(context, tmp_path):
    after = write(tmp_path / "b", ESTATE)
    (after / "status.txt").write_text(
        "Starting MQSC for queue manager DESK.\nAMQ8417I: Display Channel Status details.\n"
        f"   CHANNEL(POST.SORT1) CHLTYPE(CLUSSDR)\n   RQMNAME({'R' * 49}) STATUS(RUNNING)\n"
    )
    result = review.run(context, ReviewOptions(write(tmp_path / "a", ESTATE), after))
    assert [(x.kind, x.verdict) for x in result.concerns] == [("gate", "harm")]


@pytest.mark.parametrize(
    ("line", "senders", "verdict"),
    [
        ("DESK STOP CHANNEL(POST.SORT1)", ["DESK"], "ok"),
        ("DESK STOP CHANNEL(POST.SORT1)", ["DESK", "SORT1"], "harm"),
    ],
)
def test_traffic_excuses_only_a_cluster_channel_that_no_reply_needs(
    context, tmp_path, line, senders, verdict
):
    puts = "".join(f"{x},2026-01-01T00:00:00Z,LETTERS\n" for x in senders)
    (tmp_path / "puts.csv").write_text(f"qmgr,put_time,object_name\n{puts}")
    script = [write(tmp_path / "change", scripts_of(line))]
    result = review.run(context, ReviewOptions(script=script, traffic=[tmp_path / "puts.csv"]))
    probes = {x.verdict for x in result.concerns if any(y.object_qmgr for y in x.flows)}
    assert probes == {verdict}, result.concerns


@pytest.mark.parametrize(
    ("command", "verdict"),
    [
        ("ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SVR) CONNAME(' ')", "unknown"),
    ],
)
def test_a_server_that_no_longer_calls_its_requester(context, tmp_path, command, verdict):
    files = {
        "KIOSK": ESTATE["KIOSK"].replace("(SDR)", "(SVR)")
        + "DEFINE LISTENER(TCP) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)",
        "DESK": ESTATE["DESK"].replace("(RCVR) MCAUSER", "(RQSTR) CONNAME('KIOSK(1414)') MCAUSER"),
    }
    script = [write(tmp_path / "change", {"KIOSK": command})]
    result = review.run(
        context, ReviewOptions(write(tmp_path / "a", ESTATE | files), script=script)
    )
    assert result.assessment.verdict == verdict, result.assessment


def test_what_if_does_not_apply_a_command_that_mq_rejects(context, tmp_path):
    command = "DEFINE QALIAS(LETTERS.IN) TARGET(GONE) NOREPLACE"
    expected = reviewed(context, f"DESK {command}")
    assert [(x.kind, x.verdict) for x in expected.concerns] == [("rejected", "harm")]
    script = write(tmp_path / "change", {"DESK": command})
    for given in ({"change": [f"{command} ON DESK"]}, {"script": [script]}):
        answer = what_if.run(context, WhatIfOptions(**given)).to_json()
        assert (answer["verdict"], answer["new_harm"], answer["changed_objects"]) == (
            "harm",
            [],
            [],
        )
        assert [x["key"] for x in answer["findings"]] == [expected.concerns[0].key]


def test_what_if_judges_a_change_that_no_snapshot_shows(context):
    line = "DESK ALTER CHANNEL(DESK.BANK) CHLTYPE(SDR) PASSWORD('two')"
    qmgr, command = line.split(maxsplit=1)
    answer = what_if.run(context, WhatIfOptions(change=[f"{command} ON {qmgr}"], method="plans"))
    assert answer.assessment.verdict == reviewed(context, line).assessment.verdict


ON_A_PATH = {
    "KIOSK ALTER QREMOTE(SEND)": ("queue", "QREMOTE"),
    "KIOSK ALTER QLOCAL(DESK)": ("queue", "QLOCAL"),
    "KIOSK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(SDR)": ("channel", ""),
    "DESK ALTER CHANNEL(KIOSK.DESK) CHLTYPE(RCVR)": ("channel", ""),
    "DESK ALTER CHANNEL(TILLS) CHLTYPE(SVRCONN)": ("channel", ""),
    "DESK ALTER LISTENER(TCP)": ("listener", ""),
    "DESK ALTER QALIAS(LETTERS.IN)": ("queue", "QALIAS"),
    "DESK ALTER QLOCAL(STAMPS)": ("queue", "QLOCAL"),
    "DESK ALTER QMGR": ("qmgr", ""),
    "DESK ALTER TOPIC(RATES)": ("topic", ""),
    "DESK ALTER SUB(RATES)": ("sub", ""),
    "SORT1 ALTER CHANNEL(POST.SORT1) CHLTYPE(CLUSRCVR)": ("channel", ""),
}
OPTIONS = {"CHLTYPE", "FORCE", "IGNSTATE", "NOFORCE", "NOREPLACE", "REPLACE"}
"""They belong to the command, not to the object."""
WORSE = {
    "GET": "(DISABLED)", "USEDLQ": "(NO)", "SUB": "(DISABLED)", "PSMODE": "(DISABLED)",
    "PSCLUS": "(DISABLED)", "REQONLY": "(YES)", "SUBLEVEL": "(2)", "NOSHARE": "", "NOTRIGGER": "",
    "NOHARDENBO": "", "MRRTY": "(999999)", "MRTMR": "(999999)", "SHARECNV": "(0)",
    "BOQNAME": "(TYPO) BOTHRESH(2)", "BOTHRESH": "(2) BOQNAME(TYPO)", "DEFPRESP": "(ASYNC)",
    "BATCHINT": "(999999)", "SHORTTMR": "(999999)", "LONGTMR": "(999999)", "VARUSER": "(FIXED)",
}  # fmt: skip
CANNOT_BE_WORSE = {"DEFPRTY", "DEFXMITQ", "MSGDLVSQ", "SHARE", "TRIGGER"}
"""On these objects, every other value of these takes nothing away."""


def every_command():
    for start, group in ON_A_PATH.items():
        for keyword in sorted(DEFINED[group] - OPTIONS - CANNOT_BE_WORSE):
            declaration = attribute_declaration(
                group[0], re.sub("^NO(?=HARD|SHARE|TRIG)", "", keyword)
            )
            is_xmitq = "XMITQ" in declaration.modelled_on and "QLOCAL(DESK)" in start
            if not (is_xmitq or any(f"({x})" in start for x in declaration.modelled_on)):
                yield f"{start} {keyword}{WORSE.get(keyword, '(2)')}", declaration
    verbs = {"ALTER", "DELETE", *OTHER_VERBS} - {"DIS", "END", "EXIT", "PIN", "QUIT"}
    verbs -= {"ARC", "REC", "REF", "RES", "STA"}
    for verb in sorted(verbs):
        for word in sorted({"CHANNEL", "CLUSTER", "LISTENER", "QLOCAL", *OTHER_OBJECTS}):
            yield f"DESK {verb} {word}(TILLS) TYPE(2)", command_declaration(verb, word)


def test_only_what_is_declared_modelled_or_harmless_can_be_ok(context):
    risky = [line for line, declaration in every_command() if declaration.risk == Risk.CAN_STOP]
    drawn = Random(SEED).sample(risky, min(CASES // 6, len(risky)))
    assert [line for line in drawn if not reviewed(context, line).failed] == []
