"""`clwl what-if` and `clwl assert` as they are called."""

import json
from xml.etree import ElementTree as ET

import pytest

from clwl_spark.cli import main

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture
def called(lake, capsys):
    """Call a command on the demo's lake; gives its document, and checks the exit code."""

    def call(command, *words, code=0):
        capsys.readouterr()
        assert main([command, *words, "--lake", lake.root, "--json"]) == code
        return json.loads(capsys.readouterr().out)

    return call


@pytest.fixture
def refused(lake, capsys):
    """Call a command that is bad input; gives what it says on standard error."""

    def call(command, *words):
        capsys.readouterr()
        assert main([command, *words, "--lake", lake.root]) == 2
        shown = capsys.readouterr()
        assert shown.out == ""
        return shown.err

    return call


# ---- what-if -----------------------------------------------------------------------------------


def test_a_change_is_answered_as_one_document(called, tmp_path):
    (tmp_path / "file").touch()
    unwritable = ["--set", f"checkpoints={tmp_path / 'file'}"]  # A replay needs no checkpoint.
    found = called("what-if", "--change", "ENDMQM HUB1", "--change", "ENDMQM HUB2", *unwritable)
    assert found["new_hosts"] == []
    assert found["snapshot_id"] == "demo"
    assert found["changes"] == ["ENDMQM HUB1", "ENDMQM HUB2"]
    put_there = 700 + 200 + 150 + 120 + 40 + 100
    forwarded_there = 275
    assert found["outcomes"]["before"] - found["outcomes"]["after"] == put_there + forwarded_there
    requests = {(x["qmgr"], x["object_name"]) for x in found["stranded"]}
    assert ("SHOP2", "TARIFF.REQUEST") in requests
    assert found["waiting"]["after"] > found["waiting"]["before"]
    assert {"by_object", "by_queue_manager", "by_channel", "by_reason"} <= found.keys()


def test_a_password_in_a_change_is_not_told(called, refused):
    change = "ALTER CHANNEL(FREIGHT.DEPOT1) CHLTYPE(CLUSRCVR) CLWLWGHT(10) PASSWORD({}) ON {}"
    found = called("what-if", "--change", change.format("'s3cret'", "DEPOT1"), "--method=plans")
    assert found["changes"] == [change.format("***", "DEPOT1")]
    for password, qmgr in (("'s3cret'", "DEPOT9"), ("'s3cret", "DEPOT1"), ("s3cret) X(", "DEPOT1")):
        assert "s3cret" not in refused("what-if", "--change", change.format(password, qmgr))


# ---- assert ------------------------------------------------------------------------------------

HOLDS = "share(PARCEL.IN from SHOP1 to DEPOT2) <= 40%"
FAILS = "destinations(PARCEL.IN from SHOP1) >= 3"
BROKEN = "reachable(PARCEL.INN from SHOP1)"
DOWN = "reachable(PARCEL.IN from SHOP1) when DEPOT1 down"


@pytest.mark.parametrize(
    ("facts", "code", "failures", "errors"),
    [([HOLDS, DOWN], 0, 0, 0), ([HOLDS, FAILS], 1, 1, 0), ([FAILS, BROKEN, HOLDS], 2, 1, 1)],
)
def test_facts_decide_the_exit_code(called, tmp_path, facts, code, failures, errors):
    file = tmp_path / "facts.yml"
    file.write_text("assertions:\n" + "".join(f'  - "{fact}"\n' for fact in facts))
    junit = tmp_path / "out" / "facts.xml"
    found = called("assert", str(file), "--junit", str(junit), code=code)
    assert found["snapshot_id"] == "demo"
    cases = list(ET.parse(junit).iter("testcase"))  # noqa: S314  (written above)
    assert len(cases) == len(facts)
    assert sum(x.find("failure") is not None for x in cases) == failures
    assert sum(x.find("error") is not None for x in cases) == errors
