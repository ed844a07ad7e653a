"""The order check, compared with following every put after every command."""

from random import Random

import pytest
from support.estates.generated import Command, Estate
from support.random_cases.seed import CASES as ALL_CASES
from support.random_cases.seed import SEED

from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.tools.review import order
from clwl_spark.tools.review.review import Criteria, ReviewedChange, review_change
from clwl_spark.tools.shared.mqsc.scripts import apply_statements, run_statements
from clwl_spark.tools.shared.mqsc.statements import ScriptStatement

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = max(1, ALL_CASES // 30)


def network_in(spark, folder):
    return open_network(MemoryTables(spark, tables=read_snapshot([folder]).tables), "files")


def checked(network, lines, traffic=()):
    """Return the commands that ran, and the findings about their order. A line is (qmgr, text)."""
    run = run_statements(
        network, [ScriptStatement(*x, "script", at) for at, x in enumerate(lines, 1)]
    )
    change = ReviewedChange(network, Network(run.snapshot), run.statements, is_scripted=True)
    review = review_change(change, Criteria(traffic=dict(traffic), only_verdict=True))
    return run.statements, [x for x in review.concerns if x.kind == "order"]


def step_by_step(start, statements):
    """Return the puts that begin to fail after each line, and that work again in the end."""
    states = [
        Network(apply_statements(start.snapshot, statements[: at + 1])[0], baseline=start)
        for at in range(len(statements))
    ]
    puts = {*entry_points(start), *entry_points(states[-1])}
    old, *later = (Paths(x).flows(puts) for x in (start, *states))
    puts = {x for x in puts if not FlowChange(old[x], later[-1][x]).new_harm}
    failing = [
        {x for x in puts if order.temporary_failure(FlowChange(old[x], y[x]))} for y in later
    ]
    return {
        x.line: now - was
        for x, was, now in zip(statements, [set(), *failing], failing, strict=False)
        if now - was
    }


def episode(estate, random):
    """Draw a few commands that usually end with a healthy estate, in an order that may be wrong."""

    def restore(qmgr, kind, name):
        return qmgr, Command(qmgr, "DEFINE", kind, name, estate.objects[qmgr][kind, name]).text()

    qmgr, new = random.choice([*estate.objects]), f"NEW{random.randrange(99)}"
    call = random.choice([x for x in estate.calls if x.opens == x.service])
    host, queue = random.choice(call.hosts), call.service
    owner, kind, name = random.choice(
        [(x, *y) for x, own in estate.objects.items() for y in own if y[0] != "QMGR"]
    )
    channel = random.choice([x for kind, x in estate.objects[qmgr] if kind == "CHANNEL"])
    change = estate.random_change(random).commands
    rule = f"SET CHLAUTH('{channel}') TYPE(ADDRESSMAP) ADDRESS(*)"
    undo = [
        restore(x.qmgr, x.kind, x.name)
        if (x.kind, x.name) in estate.objects[x.qmgr]
        else (x.qmgr, f"DELETE {x.kind}('{x.name}')")
        for x in change
    ]
    move = ["ALTER SUB(PRICES) DEST({0})", "DEFINE QALIAS({0}) TARGET({0}.Q)", "DEFINE QL({0}.Q)"]
    return random.choice(
        [
            *2 * [[*((x.qmgr, x.text()) for x in change), *undo]],
            *2 * [[(owner, f"DELETE {kind}('{name}')"), restore(owner, kind, name)]],
            [(host, f"ALTER QLOCAL({queue}) PUT({x})") for x in ("DISABLED", "ENABLED")],
            [(host, f"ALTER QLOCAL({queue}) MAXDEPTH({x})") for x in (0, 1, 30000)],
            [(host, f"{x} QMGR CLUSTER(Z1)") for x in ("SUSPEND", "RESUME")],
            [(qmgr, f"{x} CHANNEL({channel})") for x in ("STOP", "START")],
            [(qmgr, f"{rule} {x}") for x in ("USERSRC(NOACCESS)", "ACTION(REMOVE)")],
            [("Z1S1", x.format(new)) for x in random.sample(move, 3)],
            [("Z1G1", f"ALTER QMGR REPOS({x})") for x in ("' '", "Z1")],
        ]
    )


@pytest.mark.parametrize("case", range(CASES))
def test_it_finds_what_a_check_of_every_state_finds(spark, tmp_path, case):
    random, estate = Random(SEED + case), Estate(8, SEED + case)
    start = network_in(spark, estate.write(tmp_path, status=bool(case % 2)))
    episodes = [episode(estate, random) for _ in range(4)]
    turns = [x for x in episodes for _ in x]
    random.shuffle(turns)
    lines = [x.pop(0) for x in turns]
    statements, findings = checked(start, lines)
    found = {x.causes[0].line: {y.put for y in x.flows} for x in findings}
    assert found == step_by_step(start, statements), (SEED, lines)


@pytest.fixture
def small(spark, tmp_path):
    def build(*lines):
        (tmp_path / "QM.mqsc").write_text("\n".join(["* Queue manager name: QM", *lines]))
        return network_in(spark, tmp_path)

    return build


def test_a_chain_of_dependent_commands_is_reversed(small):
    start = small("DEFINE QLOCAL(Q)", "DEFINE QALIAS(IN) TARGET(Q)")
    lines = ["DELETE QLOCAL(Q)", "ALTER QALIAS(IN) TARGET(V2)", "DEFINE QLOCAL(V2)"]
    _, (finding,) = checked(start, [("QM", x) for x in lines])
    assert [x.line for x in finding.safe_order] == [3, 2, 1]


def test_a_default_transmission_queue_is_met_by_puts_that_do_not_name_it(small):
    start = small(
        "ALTER QMGR DEFXMITQ(OUT)",
        "DEFINE QLOCAL(OUT) USAGE(XMITQ)",
        "DEFINE CHANNEL(QM.HUB) CHLTYPE(SDR) CONNAME('hub(1414)') XMITQ(OUT)",
    )
    put, lines = Put("QM", "Q", "FAR"), [f"ALTER QL(OUT) PUT({x}ABLED)" for x in ("DIS", "EN")]
    _, (finding,) = checked(start, [("QM", x) for x in lines], {put: 1})
    assert [x.put for x in finding.flows] == [put]
