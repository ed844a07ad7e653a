"""The Python API: what the commands answer, as frames, as text and as pages."""

import pandas as pd
import pytest
from api.api_worlds import PUTS, WORLD
from support.lakes.checked import mark_checked
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

import clwl_spark as cw
from clwl_spark.errors import IngestError, InputError, MissingLakeError, UsageError
from clwl_spark.snapshots.catalog import MissingSnapshotError
from clwl_spark.tables import ROUTE_CANDIDATES, ROUTE_PLANS

pytestmark = pytest.mark.core


def test_an_explanation_has_frames_a_text_and_a_page(lake):
    found = lake.explain("GATE", "IN")
    assert list(found.plan) == ROUTE_PLANS.names
    assert list(found.candidates) == [*ROUTE_CANDIDATES.names, "why"]
    lost = found.candidates.dropna(subset="eliminated_by")
    assert list(lost["channel"]) == ["SLOW.QM1"]
    assert lost["eliminated_by"].tolist() == [8]
    assert found.routes["expected_share"].tolist() == [0.5, 0.5]
    assert "GATE puts to IN: cluster queue Q, 2 routes from 3 candidates" in repr(found)
    html = found._repr_html_()
    assert "rule 8: channel RETRYING, while TO.QM1 is INACTIVE" in html
    assert "name resolution: IN &gt; Q" in html
    assert html.count('<tr class="strong">') == 2
    assert lake.explain("GATE", "NO.SUCH").candidates.empty


@pytest.mark.full
def test_shares_have_a_row_per_object_and_route(lake):
    found = lake.shares("GATE", {"Q": 3, "NO.SUCH": 1})
    assert list(found["object_name"]) == ["Q", "Q", "NO.SUCH"]
    assert found["share"].tolist()[:2] == [0.5, 0.5]
    assert found["reason"].tolist() == [0, 0, 2085]
    assert pd.isna(found["dest_qmgr"][2])
    assert lake.shares("GATE", "ONE")["dest_qmgr"].tolist() == ["QM1"]
    with pytest.raises(InputError, match="no queue manager 'gate'"):
        lake.shares("gate", "Q")
    for puts in ({}, {"Q": 0}, {"Q": 1.5}):
        with pytest.raises(UsageError):
            lake.shares("GATE", puts)


@pytest.mark.full
def test_a_change_is_tested_on_given_puts(lake):
    found = lake.what_if("STOP CHANNEL(TO.QM2) ON GATE", puts={("GATE", "Q"): 10})
    moved = found.by_queue_manager.set_index("dest_qmgr")[["before", "after"]].to_dict("index")
    assert moved == {"QM1": {"before": 5, "after": 10}, "QM2": {"before": 5, "after": 0}}
    assert found.to_json()["method"] == "plans"
    assert "QM2" in found._repr_html_()


def test_a_change_has_to_be_said_one_way(lake):
    with pytest.raises(UsageError, match="specify either"):
        lake.what_if()
    with pytest.raises(UsageError, match="specify either"):
        lake.what_if("ENDMQM QM1", to="S1")
    with pytest.raises(InputError, match="not a supported change"):
        lake.what_if("PLEASE STOP")


def test_a_trace_comes_to_its_queues(lake):
    found = lake.trace("GATE", "IN")
    assert found.ends.set_index("qmgr")["share"].to_dict() == {"QM1": 0.5, "QM2": 0.5}
    assert found.dead_ends.empty
    assert found.hops["hop"].tolist() == [1, 1, 2, 2]
    assert found.hops["next_qmgr"].tolist()[:2] == ["QM1", "QM2"]
    assert "GATE" in repr(found)
    assert "<caption>hops</caption>" in found._repr_html_()


def test_routing_goes_on_where_it_ended(lake):
    mark_checked(lake.tables)
    assert lake.route().messages == 0
    with pytest.raises(UsageError, match="algorithm 'v8'"):
        lake.route(algorithm="v8")


def test_an_argument_of_another_type_is_refused_with_what_to_give(lake):
    for ask, arguments in (
        (lake.shares, ("GATE", ["Q"])),
        (lake.shares, ("GATE", {1: 2})),
        (lake.shares, (["GATE"], "Q")),
        (lake.what_if, (["STOP CHANNEL(TO.QM1)"],)),
        (lake.explain, ("GATE", ["Q"])),
        (lake.trace, (["GATE"], "Q")),
        (lake.where, (17,)),
        (lake.incident, (["Q"], "14:00")),
        (lake.ask, (["runs"],)),
        (lake.table, (["runs"],)),
        (lake.load, ([17],)),
    ):
        with pytest.raises(UsageError, match=r"expected a (string|dict)|invalid put"):
            ask(*arguments)
    for puts in ({"GATE:Q": 3}, {"AQ": 3}, {("GATE",): 3}, [("GATE", "Q")]):
        with pytest.raises(UsageError, match=r"invalid puts .*\('QM1', 'ORDERS'\)"):
            lake.sweep(puts=puts)


def test_errors_are_the_package_s(lake, tmp_path):
    with pytest.raises(MissingSnapshotError, match="no snapshot 'S9'"):
        lake.explain("GATE", "Q", snapshot="S9")
    with pytest.raises(UsageError, match="via 'RADIO'"):
        lake.explain("GATE", "Q", via="RADIO")
    for words in ({"via": "RADIO"}, {"object_type": "STREAM"}):
        with pytest.raises(UsageError, match=r"invalid .*: use one of"):
            lake.trace("GATE", "Q", **words)
    for ask in (lake.explain, lake.trace):
        with pytest.raises(UsageError, match="unknown option 'snapshots': did you mean 'snapshot'"):
            ask("GATE", "Q", snapshots="S1")
    with pytest.raises(UsageError, match="unknown option 'qmgrs'"):
        lake.conform(qmgrs="GATE")
    with pytest.raises(UsageError, match="unknown option 'when'"):
        lake.where("GATE:1", when="2026-03-02T14:00:00Z")
    with pytest.raises(IngestError, match="no such file or folder: nothing"):
        lake.what_if(scripts="nothing")
    with pytest.raises(MissingLakeError):
        cw.lake(tmp_path / "none").explain("GATE", "Q")


@pytest.mark.slow
@pytest.mark.full
def test_a_what_if_leaves_out_the_copies_that_the_lake_has_set_aside(spark, tmp_path):
    lake = lake_with(spark, tmp_path)
    copies = [{**x, "error": "DUPLICATE"} for x in PUTS[:3]]
    for name, rows in {
        **WORLD,
        "messages": [*PUTS, *PUTS[:3]],
        "rejected_messages": copies,
    }.items():
        put_rows(lake, name, rows)
    opened = cw.lake(lake.root, settings={"state_partitions": 1})
    found = opened.what_if("STOP CHANNEL(TO.QM2) ON GATE")
    assert f"of {len(PUTS)} outcomes" in found.summary
