"""The explorer's sums for one object, and a cause's messages, are those of the routed messages."""

import shutil
from collections import Counter

import pytest
from support.lakes import served_lakes
from support.lakes.orders import FORMULA, orders_lake
from support.lakes.tutorial import TUESDAY, tuesdays_traffic, tutorial_lake

import clwl_spark as cw
from clwl_spark.errors import UsageError

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def tutorial(spark):
    with served_lakes.serving(spark, tutorial_lake(spark)) as client:
        yield client


@pytest.fixture(scope="module")
def traffic(spark):
    return tuesdays_traffic(tutorial_lake(spark))


def ends_of(client, **subject):
    ends = client.get("traffic/flows", **subject)["selection"]["ends"]
    sums = Counter()
    for row in ends:
        sums[row["final_qmgr"], row["disposition"]] += row["messages"]
    return sums


@pytest.mark.parametrize(
    ("subject", "columns"),
    [
        ({"kind": "queue", "name": "LABEL.IN"}, {"object_name": "LABEL.IN"}),
        ({"kind": "queue", "name": "PARCEL.LABEL"}, {"object_name": "LABEL.IN"}),
        ({"kind": "queue", "name": "LABEL.IN", "qmgr": "HUB1"}, {"object_name": "LABEL.IN"}),
        ({"kind": "queue", "name": "DEAD.LETTERS"}, {"final_queue": "DEAD.LETTERS"}),
        ({"kind": "qmgr", "name": "DEPOT1"}, {"final_qmgr": "DEPOT1"}),
        ({"kind": "channel", "name": "FREIGHT.DEPOT2"}, {"final_qmgr": "DEPOT2"}),
        ({"kind": "reason", "name": "2053"}, {"final_reason": 2053}),
    ],
)
def test_an_objects_messages_equal_traffic(tutorial, traffic, subject, columns):
    expected = Counter()
    for row in traffic:
        if row.items() >= columns.items():
            expected[row["final_qmgr"], row["disposition"]] += row["messages"]
    assert expected
    assert ends_of(tutorial, **subject, **TUESDAY) == expected


def test_a_cause_lists_the_messages_that_it_counts(tutorial):
    (cause,) = tutorial.get("traffic", **TUESDAY)["history"]["causes"]
    found = tutorial.get("traffic/messages", cause=cause["id"], limit=143, **TUESDAY)
    assert len({row["message"] for row in found["messages"]}) == cause["routed_messages"] == 143
    assert found["is_complete"]
    assert not tutorial.get("traffic/messages", cause=cause["id"], **TUESDAY)["is_complete"]


def test_the_explorer_and_a_notebook_have_the_same_chart(spark, tutorial):
    (served,) = tutorial.get("traffic/hosts", name="LABEL.IN", **TUESDAY)["charts"]
    with cw.lake(tutorial_lake(spark)) as lake:
        chart = lake.chart("LABEL.IN", **TUESDAY)
        with pytest.raises(UsageError, match="no routed messages"):
            lake.chart("LABEL.OUT")
    assert chart.shares.to_dict("records") == served["shares"]
    sums = chart.shares.groupby("host")[["arrived", "failed"]].sum()
    assert sums.to_dict("split")["data"] == [[915, 143], [0, 0]]
    assert "PUT(DISABLED)" in chart.svg


def test_kept_columns_are_listed_and_can_be_searched_for(spark):
    with served_lakes.serving(spark, orders_lake(spark)) as client:
        causes = client.get("traffic")["history"]["causes"]
        (cause,) = (cause for cause in causes if cause["routed_messages"])
        listed = client.get("traffic/messages", cause=cause["id"])["messages"]
        assert [row["kept"]["order_id"] for row in listed] == ["A-1001", FORMULA, "123"]
        for text, kinds in (("A-1002", ["message"]), ("ORD-2", ["message"]), ("A-9", [])):
            assert [match["kind"] for match in client.get("search", text=text)["matches"]] == kinds


@pytest.mark.slow
def test_a_subscribers_channel_has_only_its_own_copies(spark, incident, tmp_path):
    lake = shutil.copytree(incident, tmp_path / "lake")
    served_lakes.run(lake, "route", "--hops", "6")
    with served_lakes.serving(spark, lake) as client:
        copies = ends_of(client, kind="topic", name=served_lakes.HOSTILE)
        assert copies == {("Z1S1", "dead_lettered"): 10, ("Z1S2", "delivered"): 10}
        assert ends_of(client, kind="channel", name="Z1.Z1S2") == {("Z1S2", "delivered"): 10}
        assert ("Z1B1", "waiting") not in ends_of(client, kind="qmgr", name="Z1G1")
