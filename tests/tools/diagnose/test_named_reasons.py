"""A diagnosis gives the estate's own names and weights."""

import pytest

import clwl_spark as cw
from clwl_spark.tools.demo.tutorial import FILES

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def tuesday(spark, tmp_path_factory):
    with cw.lake(tmp_path_factory.mktemp("tuesday") / "lake", spark=spark, create=True) as lake:
        lake.ingest(FILES / "tuesday/dumps", "tuesday")
        yield lake


def test_the_diverted_share_follows_the_weights(tuesday):
    causes = tuesday.diagnose().to_json()["causes"]
    (cause,) = (cause for cause in causes if cause["kind"] == "starved-by-put")
    shares = {flow["qmgr"]: flow["share"] for flow in cause["flows"]}
    # DEPOT2's own puts would all stay on its instance.
    assert shares.pop("DEPOT2") == 1
    assert shares
    assert shares == pytest.approx(dict.fromkeys(shares, 20 / 70), abs=1e-3)


@pytest.mark.parametrize(
    ("address", "typed", "expected"),
    [
        ("depot1.norfreight.example(1414)", "hub1", ("HUB1", "FREIGHT.DEPOT1")),
        ("DEPOT1.norfreight.example (10.20.1.1) (1414)", None, ("", "FREIGHT.DEPOT1")),
        ("hub1.norfreight.example(1414)", "SHOP2", ("SHOP2", "RETAIL.HUB1")),
        ("depot1.norfreight.example(1415)", "HUB1", ("HUB1", "depot1.norfreight.example(1415)")),
    ],
)
def test_a_log_line_with_only_an_address_gets_its_channel(
    tuesday, tmp_path, address, typed, expected
):
    line = tmp_path / "line.txt"
    line.write_text(f"AMQ9202E: Remote host '{address}' not available, retry later.\n")
    causes = tuesday.diagnose(line, observer=typed).to_json()["causes"]
    (cause,) = (cause for cause in causes if cause["kind"] == "unreachable")
    assert (cause["qmgr"], cause["object"], cause["certainty"]) == (*expected, "likely")
