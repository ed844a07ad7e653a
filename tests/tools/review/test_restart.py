"""A review also checks the state after channels restart, and what a REPLACE resets."""

import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.context import Context
from clwl_spark.tools.review import command as review
from clwl_spark.tools.review.command import ReviewOptions
from clwl_spark.tools.review.inputs import review_text

pytestmark = [pytest.mark.full, pytest.mark.slow]

LONG = "MAXMSGL(30000000)"
SCTQ, MODEL = "SYSTEM.CLUSTER.TRANSMIT.QUEUE", "SYSTEM.CLUSTER.TRANSMIT.MODEL.QUEUE"


def member(name, repository):
    return f"""\
ALTER QMGR DEADQ(DEAD) {LONG} {"REPOS(RAIL)" if name != "GATE" else ""}
DEFINE QLOCAL(DEAD)
DEFINE LISTENER(TCP) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)
DEFINE QLOCAL({SCTQ}) USAGE(XMITQ) {LONG} REPLACE
DEFINE QMODEL({MODEL}) USAGE(XMITQ) DEFTYPE(PERMDYN) REPLACE
DEFINE CHANNEL(RAIL.{name}) CHLTYPE(CLUSRCVR) CLUSTER(RAIL) CONNAME('{name}(1414)') {LONG}
DEFINE CHANNEL(RAIL.{repository}) CHLTYPE(CLUSSDR) CLUSTER(RAIL) CONNAME('{repository}(1414)')
"""


PLANS = f"DEFINE QLOCAL(PLANS) CLUSTER(RAIL) DEFBIND(NOTFIXED) CLWLPRTY(2) {LONG} REPLACE\n"
ESTATE = {
    "HALT": """\
DEFINE QLOCAL(OUT) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ) TRIGDATA(HALT.IN)
DEFINE CHANNEL(HALT.IN) CHLTYPE(SDR) CONNAME('GATE(1414)') XMITQ(OUT)
DEFINE QREMOTE(SEND) RNAME(NOTES) RQMNAME(ANY) XMITQ(OUT)
""",
    "GATE": member("GATE", "EAST")
    + f"""\
DEFINE CHANNEL(HALT.IN) CHLTYPE(RCVR)
DEFINE QLOCAL(TO.WEST) USAGE(XMITQ) CLCHNAME('RAIL.W*') {LONG}
DEFINE QLOCAL(NOTES) CLWLRANK(3)
DEFINE QREMOTE(ANY)
""",
    "EAST": member("EAST", "WEST") + PLANS + "DEFINE CHANNEL(HALT.IN) CHLTYPE(RCVR)\n",
    "WEST": member("WEST", "EAST") + PLANS,
}


def running(channel, kind, partner, xmitq=SCTQ):
    return (
        f"AMQ8417I: Display Channel Status details.\n   CHANNEL({channel}) CHLTYPE({kind})\n"
        f"   RQMNAME({partner}) STATUS(RUNNING)\n   XMITQ({xmitq})\n"
    )


STATUS = {
    "HALT": running("HALT.IN", "SDR", "GATE", "OUT"),
    "GATE": running("RAIL.EAST", "CLUSSDR", "EAST")
    + running("RAIL.WEST", "CLUSSDR", "WEST", "TO.WEST")
    + "AMQ8631I: Display listener status details.\n   LISTENER(TCP) STATUS(RUNNING)\n"
    "   TRPTYPE(TCP) PORT(1414)\n   CONTROL(QMGR) IPADDR(*)\n",
    "EAST": running("RAIL.WEST", "CLUSSDR", "WEST") + running("RAIL.GATE", "CLUSSDR", "GATE"),
    "WEST": running("RAIL.EAST", "CLUSSDR", "EAST") + running("RAIL.GATE", "CLUSSDR", "GATE"),
}
NEW = "DEFINE QLOCAL(NEW) USAGE(XMITQ) CLCHNAME(RAIL.WEST)"
RESTART = "STOP CHANNEL(RAIL.WEST)\nSTART CHANNEL(RAIL.WEST)"
RETIRE = "ALTER QLOCAL(TO.WEST) PUT(DISABLED)"


def write(folder, *parts, status=True):
    folder.mkdir()
    for qmgr in {x for part in parts for x in part}:
        text = "\n".join(x.get(qmgr, "") for x in parts)
        (folder / f"{qmgr}.mqsc").write_text(f"* Queue manager name: {qmgr}\n{text}\n")
    for qmgr, text in STATUS.items() if status else ():
        (folder / f"{qmgr}.txt").write_text(f"Starting MQSC for queue manager {qmgr}.\n{text}")
    return folder


@pytest.fixture(scope="module")
def context(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("rail")
    lake = cw.lake(folder / "lake", spark=spark)
    lake.ingest(write(folder / "running", ESTATE), "running")
    return Context(lake.tables, lake.settings, is_long_lived=True)


def reviewed(context, ticket, **options):
    return review_text(context, {f"{x}.mqsc": y for x, y in ticket.items()}, **options)


@pytest.mark.parametrize(
    ("qmgr", "command"),
    [
        ("GATE", "ALTER QMGR DEFCLXQ(CHANNEL)"),
        ("GATE", "ALTER LISTENER(TCP) TRPTYPE(TCP) PORT(1415)"),
        ("HALT", "ALTER CHANNEL(HALT.IN) CHLTYPE(SDR) CONNAME('EAST(1414)')"),
    ],
)
def test_healthy_status_does_not_hide_a_fault_that_a_change_introduces(context, qmgr, command):
    assert reviewed(context, {qmgr: command}).failed


@pytest.mark.parametrize(
    ("commands", "verdict"),
    [
        ([f"{NEW} {LONG}", RESTART, RETIRE], "ok"),
        ([f"{NEW} {LONG}", RETIRE], "harm"),
    ],
)
def test_a_channel_switches_only_when_it_starts(context, commands, verdict):
    result = reviewed(context, {"GATE": "\n".join(commands)})
    assert result.assessment.verdict == verdict, result.assessment


def test_a_stored_snapshot_has_the_definition_of_a_running_listener(spark, tmp_path):
    alter = "ALTER LISTENER(TCP) TRPTYPE(TCP)"
    changes = {
        "port": (f"{alter} PORT(1415)", "harm"),
        "control": (f"{alter} CONTROL(MANUAL)", "unknown"),
        "address": (f"{alter} IPADDR('127.0.0.1')", "unknown"),
        "deleted": ("DELETE LISTENER(TCP)", "unknown"),
        "described": (f"{alter} DESCR('main')", "ok"),
    }
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        lake.ingest(write(tmp_path / "old", ESTATE), "old")
        for name, (command, verdict) in changes.items():
            lake.ingest(write(tmp_path / name, ESTATE, {"GATE": command}), name)
            assert lake.review("old", name).verdict == verdict, name
        lake.ingest(write(tmp_path / "status"), "later", base="port")
        assert lake.review("old", "later").verdict == "harm"
        undo = write(tmp_path / "undo", {"GATE": f"{alter} PORT(1414)"}, status=False)
        lake.ingest(undo, "undone", base="later")
        assert lake.review("old", "undone").verdict == "ok"
        assert lake.review("port", "undone").verdict == "ok"


def test_an_added_alter_can_reset_attributes_to_their_defaults(tmp_path):
    queue = "DEFINE QLOCAL(SPARE) PUT(DISABLED) GET(DISABLED) MAXDEPTH(9) DESCR('idle')\n"
    reset = "ALTER QLOCAL(SPARE) PUT(ENABLED) GET(ENABLED) MAXDEPTH(5000) DESCR(' ')\n"
    old = write(tmp_path / "old", ESTATE, {"EAST": queue})
    assert cw.review(old, write(tmp_path / "new", ESTATE, {"EAST": queue + reset})).verdict == "ok"


@pytest.mark.parametrize(
    ("altered", "redeployed", "verdict"),
    [
        ("PUT(DISABLED)", PLANS, "ok"),
        ("CLWLRANK(5)", PLANS, "harm"),
    ],
    ids=["enabled", "standby-starts"],
)
def test_a_reset_that_only_brings_a_route_back_is_listed_and_passes(
    context, tmp_path, altered, redeployed, verdict
):
    before = write(tmp_path / "before", ESTATE, {"EAST": f"ALTER QLOCAL(PLANS) {altered}"})
    script = write(tmp_path / "script", {"EAST": redeployed}, status=False)
    result = review.run(context, ReviewOptions(before, script=[script]))
    assert [found.verdict for found in result.concerns if found.kind == "reset"] == [verdict]
    assert result.failed == (verdict == "harm")
