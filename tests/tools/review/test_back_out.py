"""Back-outs and exports that MQ accepts, and that are verified only if they restore everything."""

from random import Random

import pytest
from support.random_cases.seed import CASES as ALL_CASES
from support.random_cases.seed import SEED

from clwl_spark.mq import syntax
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.snapshots.definitions import DEFINING_TABLES
from clwl_spark.snapshots.mqsc_writer import qmgr_file_contents
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tools.review.back_out import build_back_out
from clwl_spark.tools.shared.mqsc.edits import edits_between
from clwl_spark.tools.shared.mqsc.scripts import run_scripts

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = max(1, ALL_CASES // 30)
START = """* Queue manager name: QM1
ALTER QMGR REPOS(K) DEFXMITQ(OUT)
DEFINE NAMELIST(BOTH) NAMES(K,L)
DEFINE CHANNEL(K.QM1) CHLTYPE(CLUSRCVR) CONNAME('qm1(1414)') CLUSTER(K)
DEFINE CHANNEL(BLANK) CHLTYPE(SDR) CONNAME('a') XMITQ(OUT) PASSWORD(' ') SCYDATA(' ')
DEFINE CHANNEL(REAL) CHLTYPE(SDR) CONNAME('a') XMITQ(OUT) PASSWORD('hush')
DEFINE CHANNEL(EXIT) CHLTYPE(RCVR) SENDDATA('user=a pwd=hush')
DEFINE QLOCAL(OUT) USAGE(XMITQ)
DEFINE QLOCAL(Q) NOSHARE
DEFINE QALIAS(A) TARGET(Q)
DEFINE QREMOTE(R) RNAME(R) RQMNAME(QM2) XMITQ(OUT)
DEFINE TOPIC(NEWS) TOPICSTR('news') MCAST(DISABLED)
DEFINE TOPIC(PRICES) TOPICSTR('prices') CLUSTER(K)
DEFINE SUB(S) TOPICSTR('news') DEST(Q)
SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP('g') AUTHADD(PUT)
"""


def network(spark, folder, text):
    (folder / "QM1.mqsc").write_text(text)
    tables = read_snapshot([folder / "QM1.mqsc"]).tables
    return open_network(MemoryTables(spark, tables=tables), "files")


def undone(before, script):
    run = run_scripts(before, {"QM1.mqsc": script}, None)
    edits = edits_between(before.snapshot, run.snapshot, run.statements, is_scripted=True)
    effect = Effect(Paths(before), Network(run.snapshot))
    return run, build_back_out(effect, edits, run.statements, effect.comparison().changes)


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("ALTER QALIAS(A) TARGET(R) DEFPRTY(3)", ["ALTER QALIAS(A) FORCE", "DEFINE QALIAS(A)"]),
        (
            "DELETE QALIAS(A)\nDEFINE QLOCAL(A)\nSET AUTHREC PROFILE(A) OBJTYPE(QUEUE) GROUP(H)",
            ["DELETE QLOCAL(A)", "DEFINE QALIAS(A)", "SET AUTHREC"],
        ),
        (
            "STOP CHANNEL(REAL)\nALTER CHANNEL(REAL) CHLTYPE(SDR) CONNAME(B)\nSTART CHANNEL(REAL)",
            ["STOP CHANNEL(REAL)", "ALTER CHANNEL(REAL)", "START CHANNEL(REAL)"],
        ),
    ],
)
def test_the_commands_of_a_back_out(spark, tmp_path, script, expected):
    run, undo = undone(network(spark, tmp_path, START), script)
    lines = undo.scripts["QM1"].replace("+\n", "").splitlines()
    words = [x.split() for x in lines if not x.startswith("*")]
    assert [" ".join([*x[:2], *{"FORCE"} & {*x}]) for x in words] == expected
    # Puts fail while a queue or subscription is deleted, to be defined again.
    is_safe = not script.startswith(("DELETE SUB", "DELETE QALIAS"))
    assert (run.concerns, undo.verified, "***" in undo.scripts["QM1"]) == ([], is_safe, False)


@pytest.mark.parametrize(
    "script",
    [
        "DELETE CHANNEL(REAL)",
        "ALTER CHANNEL(EXIT) CHLTYPE(RCVR) SENDDATA('user=a pwd=new')",
        "DELETE QLOCAL(Q) PURGE",
        "ALTER QMGR CHLEV(ENABLED)",
    ],
)
def test_a_back_out_that_leaves_something_changed_is_not_verified(spark, tmp_path, script):
    _, undo = undone(network(spark, tmp_path, START), script)
    assert (undo.verified, bool(undo.limits), "hush" in str(undo)) == (False, True, False)


OBJECTS = [
    *(("queue", x) for x in syntax.TYPES["queue"]),
    *(("channel", x) for x in ("SDR", "SVR", "RCVR", "RQSTR", "SVRCONN")),
    *[("topic", ""), ("sub", "")] * 3,
    ("listener", "TCP"),
]
NOT_DRAWN = {"CHLTYPE", "CMDSCOPE", "DEFTYPE", "LIKE", "QSGDISP", "TARGQ", "TOPICOBJ", "TRPTYPE"}


def random_command(random, verbs):
    """Draw a command from the table. With so few names and values, many of them collide."""
    (kind, subtype), verb = random.choice(OBJECTS), random.choice(verbs)
    head = f"{verb} {subtype if kind == 'queue' else kind.upper()}({kind[0]}{random.randint(1, 3)})"
    if verb == "DELETE":
        return head
    rules = syntax.parameters(verb, kind, subtype)
    drawn = sorted(x for x in rules.keys() - NOT_DRAWN if not rules[x].is_secret)
    tricky = [x for x in drawn if rules[x].is_fixed or rules[x].needs_force or x.startswith("CL")]
    chosen = {*random.sample(drawn, 3), *random.sample(tricky, min(2, len(tricky)))}
    needed = {"CONNAME", "XMITQ", "TOPICSTR", "DEST"} & {*rules} if verb == "DEFINE" else set()
    words = [f"{x}({subtype})" for x in [syntax.TYPE_KEYWORDS.get(kind)] if x]
    for keyword in sorted(chosen | needed):
        rule = rules[keyword]
        texts = ["BOTH"] if keyword == "CLUSNL" else ["K", "'l'", "M"]
        value = random.choice([*rule.words, *rule.numbers[:1], *rule.numbers[-1:]] or texts)
        words.append(keyword if rule.is_flag else f"{keyword}({value})")
    return " ".join([head, *words])


@pytest.mark.parametrize("case", range(CASES))
def test_mq_accepts_the_back_out_and_the_export_of_a_random_change(spark, tmp_path, case):
    random = Random(SEED + case)
    start = network(spark, tmp_path, START)
    defined = "\n".join(random_command(random, ["DEFINE"]) for _ in range(60))
    accepted = run_scripts(start, {"QM1.mqsc": defined}, None).statements
    before = network(spark, tmp_path, START + "\n".join(x.text for x in accepted))
    verbs = ["DEFINE", "DEFINE", "ALTER", "ALTER", "DELETE"]
    run, undo = undone(before, "\n".join(random_command(random, verbs) for _ in range(80)))
    restored = run_scripts(Network(run.snapshot), {"QM1.mqsc": undo.scripts["QM1"]}, None)
    assert [x.summary for x in restored.concerns] == [], SEED
    assert [x for x in edits_between(before.snapshot, restored.snapshot) if not x.is_status] == []
    # A queue or subscription that has to be defined again is missing between two commands.
    interrupts_puts = any("until a later command has run" in limit for limit in undo.limits)
    assert undo.verified != interrupts_puts, (SEED, undo.limits)

    rows = {x: run.snapshot.select(x, lambda col: col("qmgr") == "QM1") for x in DEFINING_TABLES}
    (text,), _ = qmgr_file_contents("QM1", {x: y.to_pylist() for x, y in rows.items()})
    empty = network(spark, tmp_path, "* Queue manager name: QM1\nALTER QMGR DESCR(' ')")
    assert [x.summary for x in run_scripts(empty, {"QM1.mqsc": text}, None).concerns] == [], SEED
