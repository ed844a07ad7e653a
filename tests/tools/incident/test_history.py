"""An incident over a timeline: each step that touches its channels is listed."""

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.tools.incident import history

pytestmark = pytest.mark.full

STEPS = {11: ("B", "STOPPED"), 12: ("B", "RUNNING"), 13: ("ELSE", "STOPPED"), 14: ("A", "RETRYING")}
STATUS = """Starting MQSC for queue manager APP.
AMQ8417I: Display Channel Status details.
   CHANNEL(TO.{0}) CHLTYPE(CLUSSDR)
   RQMNAME({0}) STATUS({1})
"""


def definitions(name):
    text = f"* Queue manager name: {name}\n"
    text += f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{name}')\n"
    return text + ("DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)\n" if name in ("A", "B") else "")


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    """Nothing is put while B is stopped, and only the first hops are routed."""
    folder = tmp_path_factory.mktemp("timeline")
    lake = cw.lake(folder / "lake", spark=spark, create=True)
    cluster = folder / "cluster.mqsc"
    cluster.write_text("".join(map(definitions, ("APP", "A", "B", "ELSE"))))
    lake.ingest(cluster, "h10", valid_from="2026-09-14T10:00Z")
    for hour, step in STEPS.items():
        status = folder / f"{hour}.txt"
        status.write_text(STATUS.format(*step))
        lake.ingest(status, f"h{hour}", base=f"h{hour - 1}", valid_from=f"2026-09-14T{hour}:00Z")
    times = [f"2026-09-14T{hour}:{minute}:00Z" for hour in (10, 12, 13, 14) for minute in (20, 40)]
    lake.load_frame(pd.DataFrame({"qmgr": "APP", "object_name": "Q", "put_time": times}))
    lake.route(hops=0)
    return lake


def statuses(found):
    rows = (row for row in found["changes"] if row["attribute"] == "status")
    return [(row["snapshot_id"], row["key"]["channel"], row["new"]) for row in rows]


def test_an_outage_that_no_message_met_is_listed_and_divides_no_stretch(lake):
    found = lake.incident("Q", "2026-09-14T10:10Z").to_json()
    assert statuses(found) == [
        ("h11", "TO.B", "STOPPED"),
        ("h12", "TO.B", "RUNNING"),
        ("h14", "TO.A", "RETRYING"),
    ]
    shares = [(row["host"], row["messages"], row["rule"]) for row in found["shares"]]
    assert shares == [("A", 3, None), ("B", 3, None), ("A", 0, 8), ("B", 2, None)]


def test_snapshots_that_are_not_compared_are_reported(lake, monkeypatch):
    monkeypatch.setattr(history, "_MAX_COMPARISONS", 1)
    found = lake.incident("Q", "2026-09-14T10:10Z").to_json()
    assert {snapshot_id for snapshot_id, _, _ in statuses(found)} == {"h14"}
    assert len(found["warnings"]) == 1
