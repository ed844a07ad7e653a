"""Every printed command parses back to what was meant."""

import re

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from clwl_spark.mq import commands
from clwl_spark.mq.read.mqsc import parse_command
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.routing.paths.changes.parser import UnknownChangeError, parse_change
from clwl_spark.tools.incident.incident import advice_to_restore_route

NAMES = st.text("ABab09./_%", min_size=1, max_size=48)
PIECES = [*"aZ/+-*#;,()' é", "   ", "DEFINE QL(X)", "x" * 30, "ON QM1"]
STRINGS = st.lists(st.sampled_from(PIECES), max_size=60).map(lambda x: "".join(x).rstrip())
seeded = settings(max_examples=100, deadline=None, derandomize=True)


def as_mq_reads(script):
    """Apply IBM's script rules, independently of clwl's reader, and return (keyword, value)s."""
    text = "\n".join(x[:72] for x in script.split("\n") if not x.startswith("*"))
    (line,) = re.sub(r"\+ *\n *|- *\n", "", text).split("\n")
    pattern = r"(\w+)(?:\((?:'((?:[^']|'')*)'|([\w./%*]+))\))?(?: |$)"
    assert not re.sub(pattern, "", line)
    found = re.findall(pattern, line)
    return [(x, quoted.replace("''", "'").rstrip() or bare.upper()) for x, quoted, bare in found]


@seeded
@given(NAMES, NAMES, STRINGS)
@example("T", "K", "a" + " " * 200 + "b")
@example("T", "K", "*" * 64)
def test_a_definition_parses_back(name, cluster, string):
    meant = {"TOPICSTR": string, "CLUSTER": cluster}
    script = commands.script([commands.define("TOPIC", name, "REPLACE", **meant)])
    assert as_mq_reads(script) == [("DEFINE", ""), ("TOPIC", name), *meant.items(), ("REPLACE", "")]
    (event,) = scan_events(script)
    command = parse_command(event.text)
    assert (command.name, {x: command.attributes[x] for x in meant}) == (name, meant)


@seeded
@given(NAMES, NAMES)
def test_every_kind_of_command_parses_back(name, other):
    built = {
        commands.start_channel(name): f"START CHANNEL={name}",
        commands.stop_channel(name, to=other): f"STOP CHANNEL={name} QMNAME={other}",
        commands.suspend(name): f"SUSPEND QMGR CLUSTER={name}",
        commands.resume(name): f"RESUME QMGR CLUSTER={name}",
        commands.command(
            "RESET", "CLUSTER", name, QMID=f"{other}-1", ACTION="FORCEREMOVE", QUEUES="YES"
        ): (f"RESET CLUSTER={name} QMID={other}-1 ACTION=FORCEREMOVE QUEUES=YES"),
        commands.display("CHSTATUS", f"{name}*", "ALL"): f"DISPLAY CHSTATUS={name}* ALL",
        commands.alter("QLOCAL", name, PUT=False): f"ALTER QLOCAL={name} PUT=DISABLED",
        commands.alter("CHANNEL", name, CLWLRANK=0, CHLTYPE="CLUSRCVR"): (
            f"ALTER CHANNEL={name} CHLTYPE=CLUSRCVR CLWLRANK=0"
        ),
    }
    for text, meant in built.items():
        assert as_mq_reads(commands.script([text])) == [
            x.partition("=")[::2] for x in meant.split()
        ]
    change = parse_change(commands.stop_channel(name[:20], to=other))
    assert (change.channel, change.to, change.status) == (name[:20], other, "INACTIVE")


@pytest.mark.parametrize(
    ("text", "warns"),
    [
        ("def ql(A) replace", True),
        ("DELETE QLOCAL(A) PURGE", True),
        ("STOP CHANNEL(A) MODE ( FORCE )", True),
        ("RESET CLUSTER(K) QMID(ID) ACTION(FORCEREMOVE) QUEUES(YES)", True),
        ("DEFINE QLOCAL(REPLACE) DESCR('REPLACE') NOREPLACE", False),
        ("ALTER TOPIC(T) PROXYSUB(FORCE)", False),
    ],
)
def test_a_risky_command_comes_with_a_warning(text, warns):
    assert commands.script([text]).startswith("*") is warns


def test_a_script_has_no_secret_and_no_command_from_a_value():
    text = commands.alter("QMGR", KEYRPWD="hunter2", DESCR="a\nDELETE QLOCAL(B)")
    assert dict(as_mq_reads(commands.script([text]))) == {
        "ALTER": "", "QMGR": "", "KEYRPWD": "***", "DESCR": "a DELETE QLOCAL(B)",
    }  # fmt: skip


def test_a_change_of_membership_needs_a_cluster():
    with pytest.raises(UnknownChangeError, match="CLUSTER"):
        parse_change("SUSPEND QMGR(QM1)")


def test_incident_quotes_mixed_case_names():
    row, way = {"channel_cluster": "Mixed", "status": "STOPPED"}, ("QM2", "To.Qm2")
    assert "CLUSTER('Mixed')" in advice_to_restore_route(
        {**row, "eliminated_by": 7}, way, "QM1", ""
    )
    assert "CHANNEL('To.Qm2')" in advice_to_restore_route(
        {**row, "eliminated_by": 8}, way, "QM1", ""
    )
