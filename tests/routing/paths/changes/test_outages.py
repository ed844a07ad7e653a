"""Outages on whole flows, as the sweep, assertions and what-if report them."""

import pytest
from tools.assertions.hand_made import assertions

from clwl_spark.cli.commands import ingest
from clwl_spark.cli.commands.ingest import IngestOptions
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.paths.changes.outages import (
    Outage,
    OutageKind,
    flow_changes_during,
    list_components,
    paths_during,
    single_points_of_failure,
)
from clwl_spark.routing.paths.compare import FlowChange
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.settings import read_settings
from clwl_spark.tools.assertions.answering import SnapshotAnswers
from clwl_spark.tools.assertions.evaluate import evaluate_assertions
from clwl_spark.tools.assertions.model import statement_text
from clwl_spark.tools.assertions.parse import parse_statement
from clwl_spark.tools.explain.command import ExplainOptions
from clwl_spark.tools.explorer.flows import explain_change, put_path, trace_change
from clwl_spark.tools.trace.command import TraceOptions
from clwl_spark.tools.what_if import command as what_if
from clwl_spark.tools.what_if import sweep as end_to_end
from clwl_spark.tools.what_if.command import WhatIfOptions
from clwl_spark.tools.what_if.simulate import Proposal, apply_proposal

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture(scope="module")
def names(estate, gateway):
    branch = next(x for x in estate.calls if x.sender == "Z1B1")
    return {"gateway": gateway, "remote": branch.opens, "alias": estate.calls[0].opens}


def changed(context, *commands):
    sides, _ = apply_proposal(context, Proposal(commands))
    return Network(sides.changed)


def test_only_unharmed_flows_are_skipped(context):
    # The standby instance is full, so the harm appears only after a failover.
    standby = ("CLWLPRTY(5) ON HUBS1", "MAXDEPTH(0) ON HUBS2")
    base = Paths(changed(context, *(f"ALTER QLOCAL(HUB.SERVICE1) {x}" for x in standby)))
    flows = base.flows(entry_points(base.network))
    cases = [(x,) for x in list_components(base.network).outages()]
    harmed = {
        (case, x.put)
        for case, own in flow_changes_during(base, flows, cases)
        for x in own
        if x.new_harm
    }
    assert ((Outage(OutageKind.QMGR, "HUBS1"),), Put("Z1G1", "HUB.SERVICE1")) in harmed
    assert harmed == {
        (case, put)
        for case, paths in paths_during(base, dict.fromkeys(cases, flows)).items()
        for put, flow in paths.flows(flows).items()
        if put.qmgr != case[0].name and FlowChange(flows[put], flow).new_harm
    }


def test_single_points_of_failure(before, gateway, names):
    puts = Put("Z1B1", names["remote"]), Put("Z1A1", names["alias"])
    found = single_points_of_failure(before, puts)
    assert [{x.name for x in found[put]} for put in puts] == [{gateway, f"Z1B1.{gateway}"}, set()]


def test_the_sweep_and_what_if_agree_on_a_sender_channel(context, gateway, names, monkeypatch):
    monkeypatch.setattr(end_to_end, "_PUTS_AT_ONCE", 1)
    puts, channel = [f"Z1B1:{names['remote']}=10", f"Z1A1:{names['alias']}=4"], f"Z1B1.{gateway}"
    result = what_if.sweep(context, WhatIfOptions(sweep=["all"], puts=puts))
    cases = {x.survival.case[0].name: x.to_json() for x in result.cases}
    harmed = {name: x["messages_harmed"] for name, x in cases.items() if x["verdict"] != "ok"}
    assert harmed == {"HUB": 14, gateway: 10, channel: 10, "Z1": 4, "Z1A1": 0, "Z1B1": 0}
    stopped = what_if.run(context, WhatIfOptions([f"STOP CHANNEL({channel})"], puts=puts)).to_json()
    assert stopped["new_harm"] == cases[channel]["new_harm"]
    assert stopped["waiting"]["after"] == cases[channel]["messages_waiting"] == 10
    assert len(stopped["stranded"]) == cases[channel]["requests_stranded"] == 1


@pytest.mark.parametrize("ended", ["sender", "gateway"])
def test_every_answer_about_one_put_sees_an_ended_queue_manager(context, names, ended):
    change = Proposal([f"ENDMQM {names.get(ended, 'Z1B1')}"])
    for name in (names["remote"], "REPLIES"):
        answers = [
            explain_change(context, change, ExplainOptions("Z1B1", name)).to_json()["after"],
            trace_change(context, change, TraceOptions("Z1B1", name)).to_json()["after"],
            put_path(context, TraceOptions("Z1B1", name), change.commands).to_json(),
        ]
        expected = ("ok", "") if (ended, name) == ("gateway", "REPLIES") else ("harm", "QMGR_DOWN")
        assert {(x["verdict"], x["dispositions"][0]["cause"]) for x in answers} == {expected}


def member(name, *, is_full):
    return (
        f"ALTER QMGR REPOS('{'K' if is_full else ' '}')\n"
        f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}')\n"
        + "DEFINE QLOCAL(Q) CLUSTER(K)\nDEFINE QLOCAL(OTHER) CLUSTER(K)\n"
        * (name == "SRV")
    )


@pytest.mark.parametrize(
    ("full", "cached", "verdict"),
    [("FR", "", "unknown"), ("FR", "OTHER", "harm")],
)
def test_all_commands_agree_when_a_full_repository_fails(spark, tmp_path, full, cached, verdict):
    (folder := tmp_path / "in").mkdir()
    for name in ("APP", "SRV", "FR"):
        (folder / f"{name}.mqsc").write_text(member(name, is_full=name in full))
    if cached:
        (folder / "cache.txt").write_text(
            "Starting MQSC for queue manager APP.\n     1 : DISPLAY QCLUSTER(*) ALL\n"
            f"AMQ8409I: Display Queue details.\n   QUEUE({cached}) TYPE(QCLUSTER)\n"
            "   CLUSTER(K) CLUSQMGR(SRV)\n"
        )
    context = Context(Lake(spark, str(tmp_path / "lake")), read_settings(), is_long_lived=True)
    ingest.run(context, IngestOptions([folder], snapshot="S"))
    swept = what_if.sweep(context, WhatIfOptions(sweep=["all"], puts=["APP:Q"]))
    cases = {x.survival.case[0].name: x.to_json() for x in swept.cases}
    for name, command in (("FR", "ENDMQM FR"), ("TO.FR", "STOP CHANNEL(TO.FR)")):
        answer = what_if.run(context, WhatIfOptions([command], puts=["APP:Q"])).to_json()
        assert answer["verdict"] == cases[name]["verdict"] == verdict
        assert all(answer[x] == cases[name][x] for x in ("new_harm", "unknowns"))
    # A simulated status says nothing about the sender's other channels.
    assert put_path(context, TraceOptions("APP", "Q"), ["STOP CHANNEL(TO.SRV)"]).flow.assumed
    facts = {
        "reachable(Q from APP) when FR down": verdict == "ok",
        "not reachable(Q from APP) when channel TO.FR stopped": verdict == "harm",
        "not reachable(Q from APP) when cluster K down": True,
    }
    report = evaluate_assertions(
        assertions(*facts), SnapshotAnswers(open_network(context.lake, "S"), context.rule_set())
    )
    assert [x.verdict == "PASSED" for x in report.results] == [*facts.values()]


FACTS = {
    "reachable({alias} from Z1A1 reply to REPLIES) when any queue manager down": "PASSED",
    "reachable({alias} from Z1A1 reply to MISSING)": "FAILED",
    "not reachable({alias} from Z1A1 reply to REPLIES at NOBODY)": "PASSED",
    "reachable({remote} from Z1B1 reply to REPLIES)": "PASSED",
    "reachable({remote} from Z1B1) when channel {gateway}.Z1B1 stopped": "PASSED",
    "reachable({remote} from Z1B1 reply to REPLIES) when channel {gateway}.Z1B1 stopped": "FAILED",
    "reachable({remote} from Z1B1) when any channel down": "FAILED",
    "reachable({remote} from Z1B1) when channel Z1B1.{gateway} on Z1A1 stopped": "ERROR",
    "hops({remote} from Z1B1) = 2": "PASSED",
    "reachable(topic 'z1/prices' from Z1A1)": "FAILED",
    "reason(PRICES.IN from Z1S1) = 2053": "PASSED",
    "consumed(PRICES.IN from Z1S2)": "FAILED",
    "reachable(Z1.SERVICE1 from Z1S2)": "FAILED",
    "not reachable(Z1.SERVICE1 from Z1S2)": "FAILED",
}


def test_assertions_follow_replies_and_sender_channels(context, before, names):
    network = changed(
        context,
        "ALTER QLOCAL(PRICES.IN) MAXDEPTH(0) ON Z1S1",
        "ALTER QLOCAL(PRICES.IN) GET(DISABLED) ON Z1S2",
        "ALTER QMGR CLWLEXIT('pick(one)') ON Z1S2",
    )
    facts = [x.format(**names) for x in FACTS]
    report = evaluate_assertions(assertions(*facts), SnapshotAnswers(network, before.rule_set))
    assert dict(zip(FACTS, (x.verdict for x in report.results), strict=True)) == FACTS
    assert [statement_text(parse_statement(x)) for x in facts] == facts
