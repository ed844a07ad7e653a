"""Definitions, status and traffic together, through the Python API and the command."""

import io
import json
import sys

import pytest
from support.mq_output.evidence_texts import amqsbcg, attempt, header

import clwl_spark as cw
from clwl_spark import cli

pytestmark = pytest.mark.full


def member(name):
    repository = "FR2" if name == "FR1" else "FR1"
    return f"""
ALTER QMGR REPOS('{"K" if name.startswith("FR") else " "}')
DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}.example(1414)')
DEFINE CHANNEL(TO.{repository}) CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('{repository}.example(1414)')
"""


SERVICES = ("RANKED", "PRIVATE", "STRAY", "FULL", "UNREAD", "ORDERS")
HOSTED = "".join(f"DEFINE QLOCAL({x}) CLUSTER(K) DEFBIND(NOTFIXED) MAXDEPTH(9)\n" for x in SERVICES)
SCRIPTS = {
    "FR1": member("FR1"),
    "FR2": member("FR2") + "DEFINE QALIAS(FRONT) TARGET(ORDERS) CLUSTER(K) DEFBIND(NOTFIXED)",
    "DEPOT": member("DEPOT") + HOSTED,
    "YARD": member("YARD") + HOSTED,
    "BANK": "DEFINE CHANNEL(SHOP.BANK) CHLTYPE(RCVR)\nDEFINE QLOCAL(PAY)",
    "SHOP": member("SHOP")
    + """DEFINE QALIAS(RETIRED) TARGET(LONG.GONE)
DEFINE QLOCAL(BANK) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)
DEFINE CHANNEL(SHOP.BANK) CHLTYPE(SDR) XMITQ(BANK) CONNAME('bank.example(1414)')
DEFINE QREMOTE(PAY) RNAME(PAY) RQMNAME(BANK)""",
}


def channel(name, status, kind="CLUSSDR", backlog=0):
    values = f"CHANNEL({name}) CHLTYPE({kind}) RQMNAME({name.partition('.')[2]}) STATUS({status})"
    return f"AMQ8417I: Display Channel Status details.\n   {values} XQMSGSA({backlog})\n"


def depth(name, messages, readers):
    values = f"QUEUE({name}) TYPE(QUEUE) CURDEPTH({messages}) IPPROCS({readers})"
    return f"AMQ8450I: Display queue status details.\n   {values}\n"


@pytest.fixture
def estate(tmp_path, spark):  # noqa: ARG001 - the API uses the running session
    def write(changes=(), statuses=(), evidence=""):
        (folder := tmp_path / "in").mkdir()
        for name, script in SCRIPTS.items():
            (folder / f"{name}.mqsc").write_text(
                f"* Queue manager name: {name}\nALTER QMGR DEADQ(HELD)\nDEFINE QLOCAL(HELD)\n"
                f"DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414)\n{script}\n"
                f"{dict(changes).get(name, '')}\n"
            )
        for name, text in {"SHOP": channel("TO.DEPOT", "RUNNING"), **dict(statuses)}.items():
            (folder / f"{name}.txt").write_text(f"Starting MQSC for queue manager {name}.\n{text}")
        names = [*SERVICES, "PAY", *["FRONT"] * 50]
        puts = "".join(f"SHOP,2026-03-31T08:00:{n:02}Z,{x}\n" for n, x in enumerate(names))
        (tmp_path / "puts.csv").write_text(f"qmgr,put_time,object_name\n{puts}")
        (tmp_path / "evidence.txt").write_text(evidence)
        return tmp_path

    return write


def named(result):
    return [(x["kind"], x["qmgr"], x["object"]) for x in result.causes]


def test_a_healthy_estate_is_ok_and_its_unused_alias_is_only_counted(estate):
    result = cw.diagnose(estate())
    assert (result.verdict, result.causes, result.examined["messages"]) == ("ok", [], 57)
    assert [(x["impact"], x["count"]) for x in result.folded] == [("unused", 1)]


@pytest.mark.quick
def test_each_fault_is_one_cause_and_the_largest_comes_first(estate):
    changes = {
        "FR1": "DELETE QLOCAL(HELD)",
        "FR2": "ALTER QALIAS(FRONT) TARGET(ORDERZ)",
        "DEPOT": "ALTER QLOCAL(RANKED) CLWLRANK(5)",
        "YARD": "ALTER QLOCAL(PRIVATE) CLUSTER(' ')",
        "SHOP": "DEFINE QLOCAL(STRAY)",
    }
    statuses = {
        "SHOP": channel("SHOP.BANK", "STOPPED", "SDR", 20) + depth("STRAY", 7, 0),
        "YARD": depth("FULL", 9, 1) + depth("UNREAD", 4, 0),
    }
    result = cw.diagnose(estate(changes, statuses))
    assert named(result) == [
        ("alias-target", "FR2", "FRONT"),
        ("stopped", "SHOP", "SHOP.BANK"),
        ("stray-queue", "SHOP", "STRAY"),
        ("queue-full", "YARD", "FULL"),
        ("no-reader", "YARD", "UNREAD"),
        ("starved-by-clwlrank", "DEPOT", "RANKED"),
        ("unshared-instance", "YARD", "PRIVATE"),
        ("dead-letter-queue", "FR1", "HELD"),
    ]
    seen = {x["object"]: x["counts"]["undelivered_messages"] for x in result.causes}
    assert [seen[x] for x in ("SHOP.BANK", "STRAY", "UNREAD")] == [20, 7, 4]
    assert all(x["evidence"][0]["line"] and x["fix"] and x["confirm"] for x in result.causes)


@pytest.mark.parametrize(
    ("qmgr", "change", "kind", "value"),
    [
        ("BANK", "ALTER LISTENER(L) TRPTYPE(TCP) PORT(1415)", "port", "1415"),
        (
            "BANK",
            "ALTER CHANNEL(SHOP.BANK) CHLTYPE(RCVR) SSLCIPH(ANY_TLS13)",
            "cipherspec",
            "TLS13",
        ),
        ("BANK", "DELETE CHANNEL(SHOP.BANK)", "receiver", "DEFINE CHANNEL(SHOP.BANK)"),
        ("SHOP", "ALTER CHANNEL(SHOP.BANK) CHLTYPE(SDR) CONNAME('127.0.0.1')", "localhost", "127."),
    ],
)
def test_a_definition_explains_the_status_and_the_log(estate, qmgr, change, kind, value):
    statuses = {"SHOP": channel("SHOP.BANK", "RETRYING", "SDR")}
    (cause,) = cw.diagnose(
        estate({qmgr: change}, statuses, attempt("AMQ9202E", "SHOP.BANK"))
    ).causes
    assert (cause["kind"], cause["impact"], cause["messages"]) == (f"channel-{kind}", "harm", 1)
    assert value in cause["summary"] + cause["fix"]
    assert any(x["file"].endswith("evidence.txt") for x in cause["evidence"])


@pytest.mark.slow
def test_diagnose_and_trace_agree_that_stranded_messages_are_not_ok(estate, capsys):
    changes = {
        "SHOP": "DEFINE QLOCAL(STRAY)\nALTER QLOCAL(BANK) INITQ(' ')",
        "FR1": "DEFINE QLOCAL(SYSTEM.DEAD.LETTER.QUEUE) MAXDEPTH(5000)\n"
        "ALTER QMGR DEADQ(SYSTEM.DEAD.LETTER.QUEUE)",
    }
    statuses = {
        "SHOP": channel("TO.DEPOT", "RUNNING") + depth("STRAY", 300, 0) + depth("BANK", 4200, 0),
        "FR1": depth("SYSTEM.DEAD.LETTER.QUEUE", 5000, 0),
    }
    files = estate(changes, statuses) / "in"
    causes = {(x["object"], x["impact"]) for x in cw.diagnose(files).causes}
    assert causes >= {
        ("STRAY", "harm"),
        ("SHOP.BANK", "harm"),
        ("SYSTEM.DEAD.LETTER.QUEUE", "suspected"),
    }
    for name in ("STRAY", "PAY"):
        cli.main(["trace", f"--files={files}", "--from=SHOP", f"--object={name}", "--json"])
        assert json.loads(capsys.readouterr().out)["verdict"] == "harm", name


def test_a_running_channel_disproves_a_wrong_port_but_not_a_backlog(estate):
    changes = {"DEPOT": "ALTER LISTENER(L) TRPTYPE(TCP) PORT(1415)"}
    result = cw.diagnose(estate(changes, {"FR1": channel("TO.YARD", "RUNNING", backlog=5000)}))
    assert (result.verdict, named(result)) == ("unknown", [("backlog", "FR1", "TO.YARD")])


def test_a_spare_channel_of_lower_rank_starves_nothing_but_an_alias_can(estate):
    changes = {
        x: f"ALTER CHANNEL(TO.{x}) CHLTYPE(CLUSRCVR) CLWLRANK(4)\n"
        f"DEFINE CHANNEL(SPARE.{x}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{x}.example(1414)')"
        for x in ("DEPOT", "YARD")
    }
    for qmgr, rank in (("DEPOT", 4), ("YARD", 2)):
        changes[qmgr] += f"\nDEFINE QREMOTE(ANY) RQMNAME({qmgr}) CLUSTER(K) CLWLRANK({rank})"
    assert named(cw.diagnose(estate(changes) / "in")) == [("starved-by-clwlrank", "DEPOT", "ANY")]


def test_the_gates_on_repositories_contribute_causes(estate):
    result = cw.diagnose(estate((), {"FR1": depth("SYSTEM.CLUSTER.COMMAND.QUEUE", 3, 0)}))
    assert named(result) == [("command-queue-reader", "FR1", "SYSTEM.CLUSTER.COMMAND.QUEUE")]
    assert result.causes[0]["evidence"][0]["file"].endswith("FR1.txt")


def test_definitions_show_whether_a_retry_would_succeed(estate):
    letters = {"ORDERS": 2085, "RANKED": 2051, "STRAY": 2035, "FULL": 2053}
    browsed = amqsbcg(*(header(x, "DEPOT", y) for x, y in letters.items()))
    files = estate(
        {"DEPOT": "ALTER QLOCAL(RANKED) PUT(DISABLED)"}, {"DEPOT": depth("HELD", 4, 0)}, browsed
    )
    causes = cw.diagnose(
        files, reason="UNKNOWN_ALIAS_BASE_Q", qmgr="SHOP", object_name="RETIRED"
    ).causes
    assert sorted((x["object"], x["retry"]) for x in causes) == [
        ("FULL", None),
        ("ORDERS", "succeeds"),
        ("RANKED", "fails"),
        ("RETIRED", "fails"),
        ("STRAY", None),
    ]


def test_a_lake_supplies_definitions_but_its_older_status_does_not_overrule_a_log(estate):
    folder = estate(evidence=attempt("AMQ9526E"))
    (folder / "later.mqsc").write_text("* Queue manager name: BANK\nDELETE QLOCAL(PAY)\n")
    with cw.lake(folder / "lake", create=True) as lake:
        lake.ingest(folder / "in", snapshot="s", valid_from="2026-03-01T00:00:00Z")
        lake.load(folder / "puts.csv")
        result = lake.diagnose([folder / "evidence.txt", folder / "later.mqsc"])
        assert named(result) == [("object-name", "BANK", "PAY"), ("sequence", "SHOP", "TO.DEPOT")]
        assert lake.diagnose().verdict == "ok"


@pytest.mark.quick
def test_standard_input_can_mix_a_log_and_dead_letters(monkeypatch, capsys):
    text = attempt("AMQ9526E") + amqsbcg(header("ORDERS", "DEPOT", 2053))
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    assert cli.main(["diagnose", "-", "--json"]) == 0
    assert [x["object"] for x in json.loads(capsys.readouterr().out)["causes"]] == [
        "ORDERS",
        "TO.DEPOT",
    ]


@pytest.mark.quick
@pytest.mark.parametrize(
    "line", ["", "missing.log", "--reason x", "--reason x --from A --object B"]
)
def test_incomplete_arguments_are_rejected(line):
    assert cli.main(["diagnose", *line.split()]) == 2
