"""Reviews of scripts, folders, git revisions and snapshots, as people write them."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
import yaml
from markdown_it import MarkdownIt
from support.estates.generated import Estate

import clwl_spark as cw
from clwl_spark import cli

pytestmark = [pytest.mark.full, pytest.mark.slow]

EXAMPLES = Path(__file__).parents[3] / "conf" / "platforms"
OF_HOST = "* Queue manager name: Z1S1\n"
FILES = {
    "APP": """\
DEFINE QLOCAL(SRV) USAGE(XMITQ)
DEFINE CHANNEL(APP.SRV) CHLTYPE(SDR) CONNAME('srv(1414)') XMITQ(SRV)
DEFINE QREMOTE(SEND) RNAME(ORDERS) RQMNAME(SRV)
""",
    "SRV": """\
DEFINE CHANNEL(APP.SRV) CHLTYPE(RCVR)
DEFINE LISTENER(TCP) TRPTYPE(TCP) PORT(1414)
DEFINE QALIAS(ORDERS) TARGET(ORDERS.V1)
DEFINE QLOCAL(ORDERS.V1) DEFPSIST(YES) MAXDEPTH(9000) DEFPRTY(0) DESCR('It''s ours')
DEFINE QLOCAL(OLD)
DEFINE QALIAS(BROKEN) TARGET(NOWHERE)
""",
}


@pytest.fixture(autouse=True)
def _estate(spark, tmp_path, monkeypatch):  # noqa: ARG001
    monkeypatch.chdir(tmp_path)
    write("mq", **FILES)


def write(folder, **scripts):
    Path(folder).mkdir(exist_ok=True)
    for qmgr, text in scripts.items():
        Path(folder, f"{qmgr}.mqsc").write_text(text)
    return folder


def edited(old, new, folder="after"):
    return write(folder, **{x: text.replace(old, new) for x, text in FILES.items()})


def found(review):
    return {(x["kind"], x["verdict"]) for x in review.findings}


def rendered(markdown):
    html = MarkdownIt().enable("table").render(markdown).replace("<br>", "<br/>")
    return ET.fromstring(f"<div>{html}</div>")  # noqa: S314


def git(*words):
    identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"]
    done = subprocess.run(["git", *identity, *words], check=True, capture_output=True, text=True)
    return done.stdout.strip()


def commit():
    git("init", "-q")
    git("add", "-A")
    git("commit", "-qm", "change")
    return git("rev-parse", "HEAD")


@pytest.mark.parametrize(
    ("qmgr", "script", "expected"),
    [
        ("SRV", "* fine\r\nalt ql(old) +\r\n descr('x');\r\ndis ql(*)\r\nend\r\n", ""),
        ("SRV", "ALTER QALIAS(ORDERS) TARGET(OLD)", "diverted harm"),
        ("SRV", "ALTER QLOCAL(OLD) DESCR('x')\n  PUT(DISABLED)", "unreadable unknown"),
        ("SRV", "DELETE QLOCAL(OLD)\nDEFINE QLOCAL(OLD)", "order harm"),
        ("APP", "ALTER CHANNEL(APP.SRV) CHLTYPE(SDR) CONNAME('srv(1441)')", "channel harm"),
    ],
)
def test_a_script(qmgr, script, expected):
    review = cw.review("mq", script=write("change", **{qmgr: script}), back_out="undo")
    assert found(review) == ({tuple(expected.split())} if expected else set()), review
    assert review.failed == expected.endswith(("harm", "unknown"))
    assert all(x["causes"][0]["file"] == f"change/{qmgr}.mqsc" for x in review.findings)
    assert review.back_out["verified"], review


def test_a_chlauth_rule_is_named_as_written_and_is_backed_out():
    line = "SET CHLAUTH('APP.*') TYPE(QMGRMAP) QMNAME(APP) USERSRC(NOACCESS)"
    review = cw.review("mq", script=write("change", SRV=line), back_out="undo")
    assert [y["command"] for x in review.findings for y in x["causes"]] == [line]
    assert (review.back_out["verified"], review.back_out["limits"]) == (True, [])


def test_a_change_that_depends_on_rules_that_were_not_captured_is_unknown():
    line = "ALTER QMGR CHLAUTH(ENABLED)"
    Path(write("shown"), "SRV.txt").write_text(
        "Starting MQSC for queue manager SRV.\n"
        "AMQ8408I: Display Queue Manager details.\n   QMNAME(SRV) CHLAUTH(DISABLED)\n"
        "AMQ8414I: Display Channel details.\n   CHANNEL(WEB) CHLTYPE(RCVR)\n"
    )
    assert found(cw.review("shown", script=write("change", SRV=line))) == {("channel", "unknown")}


@pytest.mark.quick
def test_accepting_a_removal_does_not_accept_what_still_points_to_it():
    review = cw.review("mq", script=write("change", SRV="DELETE QALIAS(ORDERS)"), accept="ORDERS")
    flows = {x["flows"][0]["object_name"]: x["accepted"] for x in review.findings}
    assert (review.verdict, flows) == ("harm", {"ORDERS": True, "SEND": False})


def test_an_old_line_of_the_accept_file_accepts_only_a_removal():
    edited("DEFINE QLOCAL(OLD)", "DEFINE QLOCAL(OLD) PUT(DISABLED)")
    Path("after/.clwl-accept").write_text("# retired\nOL*@SRV  # by billing\n")
    assert cw.review("mq", "after")
    shutil.copy("after/.clwl-accept", "mq")
    assert not cw.review("mq", "after")
    assert cw.review("mq", edited("DEFINE QLOCAL(OLD)", ""))


def test_only_a_changed_unreadable_line_counts():
    line = "<<<<<<< HEAD"
    write("after", **{**FILES, "SRV": f"{FILES['SRV']}{line}\n"})
    review = cw.review("mq", "after", allow_unknown=True)
    assert (review.verdict, review.failed) == ("unknown", False)
    write("later", **{**FILES, "SRV": f"DEFINE QLOCAL(NEW)\n{FILES['SRV']}{line}\n"})
    Path("later/README.md").write_text("For example:\n\nDELETE QLOCAL(OLD)\n")
    assert cw.review("after", "later").findings == []


def test_traffic_ranks_and_assertions_fail():
    Path("puts.csv").write_text("qmgr,put_time,object_name\nSRV,2026-01-01T00:00:00Z,OLD\n")
    Path("rules.yml").write_text("assertions:\n  - reachable(SEND from APP)\n")
    write("change", SRV="DELETE QLOCAL(ORDERS.V1)\nDELETE QLOCAL(OLD)")
    review = cw.review("mq", script="change", traffic="puts.csv", assertions="rules.yml")
    rows = [
        (x["kind"], x["verdict"], x["causes"][0]["line"], x["messages"]) for x in review.findings
    ]
    assert rows == [
        ("stopped", "harm", 2, 1),
        ("stopped", "harm", 1, 0),
        ("assertion", "harm", 2, 0),
    ]


def test_names_stay_text_and_secrets_stay_out(capsys):
    hostile = "``` <img src=x> | [a](http://b) *b* \\| www.c.org @all ]]> \x1b[2J"
    extra = f"DEFINE SUB(S) TOPICSTR('{hostile}') DEST(TYPO)\nDEFINE AUTHINFO(A) LDAPPWD('hush')"
    write("change", SRV=extra)
    outputs = {}
    for form in ("text", "json", "markdown", "junit"):
        assert cli.main(["review", "mq", "--script", "change", "--format", form]) == 1
        outputs[form] = text = capsys.readouterr().out
        assert ("@all" in text, "\x1b" in text, "hush" in text) == (True, False, False)
    assert json.loads(outputs["json"])["verdict"] == "harm"
    assert "<img src=x>" in ET.fromstring(outputs["junit"]).find(".//failure").text  # noqa: S314
    page = rendered(outputs["markdown"])
    assert {x.tag for x in page.iter()}.isdisjoint({"img", "em"})
    assert {x.get("href") for x in page.iter("a")} <= {f"change/SRV.mqsc#L{x}" for x in (1, 2)}
    assert "2085" in "".join(page.find(".//tbody/tr/td[4]").itertext())
    assert {x.tag for x in page.iter() if "@all" in (x.text or "")} == {"code"}


@pytest.mark.parametrize(
    "line",
    [
        "mq nowhere",
        "mq empty",
        "mq --base nonsense",
        "mq --base=--help",
        "mq --script change",
        "mq mq --back-out mq/undo",
    ],
)
def test_bad_input(line):
    write("change", SVR="DELETE QLOCAL(OLD)")
    write("empty", SRV="")
    commit()
    assert cli.main(["review", *line.split()]) == 2


@pytest.mark.parametrize("example", ["github-actions.yml", "gitlab-ci.yml"])
def test_the_ci_examples(example):
    document = yaml.safe_load((EXAMPLES / example).read_text())
    if "jobs" in document:
        command, output = document["jobs"]["review"]["steps"][-1]["run"], "summary.md"
    else:
        job = document["mq-review"]
        (command,), output = job["script"], job["artifacts"]["reports"]["junit"]
    variables = {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "CI_MERGE_REQUEST_DIFF_BASE_SHA": commit(),
        "GITHUB_STEP_SUMMARY": output,
    }
    edited("TARGET(ORDERS.V1)", "TARGET(ORDERS.V2)", "mq")
    commit()
    done = subprocess.run(["sh", "-ec", command], env=os.environ | variables, check=False)
    assert done.returncode == 1
    assert "mq/SRV.mqsc:3" in Path(output).read_text()


def test_older_display_output_does_not_hide_a_change():
    now = "DEFINE QLOCAL(Q) CLUSTER(Z1) PUT(DISABLED)"
    lake = cw.lake("lake")
    for folder, line in (("a", "DEFINE QLOCAL(Q) CLUSTER(Z1)"), ("b", now)):
        Estate().write(folder, status=False)
        write(folder, more=f"{OF_HOST}{line}\n")
        for qmgr in ("Z1S1", "Z1G1", "Z1A1"):
            Path(folder, f"{qmgr}.txt").write_text(
                f"Starting MQSC for queue manager {qmgr}.\nAMQ8409I: Display Queue details.\n"
                "   QUEUE(Q) TYPE(QCLUSTER)\n   CLUSTER(Z1) CLUSQMGR(Z1S1)\n   PUT(ENABLED)\n"
            )
        lake.ingest(folder, folder)
    for review in (cw.review("a", "b"), lake.review("a", "b")):
        assert any("Z1A1" in x["senders"] for x in review.findings if x["kind"] == "stopped")
    harm = lake.what_if(to="b", snapshot="a").to_json()["new_harm"]
    assert "Z1A1" in {y["qmgr"] for x in harm for y in x["puts"]}


def test_a_host_that_was_not_captured_keeps_the_queues_that_others_show():
    lake = cw.lake("lake")
    write(Estate().write("in", status=False), more=f"{OF_HOST}DEFINE QLOCAL(Q) CLUSTER(Z1)\n")
    Path("in/view.txt").write_text(
        "Starting MQSC for queue manager Z1G1.\nAMQ8409I: Display Queue details.\n"
        "   QUEUE(Q) TYPE(QCLUSTER)\n   CLUSTER(Z1) CLUSQMGR(Z1S1) CLUSQT(QLOCAL)\n"
        "AMQ8441I: Display Cluster Queue Manager details.\n"
        "   CLUSQMGR(Z1S1) CHANNEL(Z1.Z1S1)\n   CLUSTER(Z1) QMTYPE(NORMAL)\n"
    )
    lake.ingest("in", "a")
    for file in (Path("in/more.mqsc"), *Path("in").glob("Z1S1*")):
        file.unlink()
    lake.ingest("in", "b", retire="Z1S1")
    assert lake.what_if(to="b", snapshot="a", puts={("Z1A1", "Q"): 1}).to_json()["new_harm"] == []


def test_many_findings_fit_on_a_screen_and_name_every_command(capsys):
    names = [f"Q{x}" for x in range(8)]
    write("mq", SRV=FILES["SRV"] + "".join(f"DEFINE QLOCAL({x})\n" for x in names))
    lines = [f"ALTER QLOCAL({x}) PUT(DISABLED)" for x in names]
    lines += ["ALTER QALIAS(ORDERS) TARGET(OLD)", "DELETE QLOCAL(BROKEN)", "DEFINE QLOCAL(NOWHERE)"]
    words = ["review", "mq", "--script", write("change", SRV="\n".join(lines))]
    for more in ([], ["--limit", "20"]):
        assert cli.main([*words, *more]) == 1
        text = capsys.readouterr().out
        assert all(f"SRV.mqsc:{x + 1}:" in text for x in range(len(lines)))
        assert (text.count("\n") <= 30) == (not more), text


def test_losing_full_repositories():
    folder, demote = Estate().write("estate"), "ALTER QMGR REPOS(' ')"
    assert ("single_point", "ok") in found(cw.review(folder, script=write("change", Z1G2=demote)))
    assert not cw.review(folder, script=write("change", Z1G1=demote))


def test_files_that_workers_parse(monkeypatch):
    monkeypatch.setattr("clwl_spark.snapshots.input_files.FEW_FILES", 1)
    review = cw.review("mq", edited("DEFINE QLOCAL(OLD)", ""), observer="{stem}")
    assert [x["causes"][0]["file"] for x in review.findings] == ["mq/SRV.mqsc"]
