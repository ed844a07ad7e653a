"""The objects that an incident's puts pass through."""

from types import SimpleNamespace

import pytest
from support.estates.small_worlds import at, proxy, snapshot
from tools.share_queue.lakes import lake_of

from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.tools.incident.evidence import objects_on_paths

pytestmark = pytest.mark.full


def test_subscriptions_of_either_snapshot_count_if_they_match_the_publication(spark, tmp_path):
    lake = lake_of(
        spark,
        tmp_path / "lake",
        snapshot("S1"),
        snapshot("S2", 1),
        *at("S1", proxy("QM1", "news/#", "QM2"), proxy("QM1", "sport/#", "QM2")),
        *at("S2", proxy("QM1", "new*", "QM3", wschema="CHAR"), proxy("QM1", "new*", "QM4")),
    )
    plan = {
        "object_type": "TOPIC",
        "object_name": "news/uk",
        "kind": "LOCAL",
        "resolution_path": None,
    }
    hop = SimpleNamespace(plan=plan, place=SimpleNamespace(qmgr="QM1"), candidates=[])
    flow = SimpleNamespace(hops=[hop], links=[])
    flows = SimpleNamespace(changes=[SimpleNamespace(before=flow, after=flow)])
    snapshots = [Snapshot.of(lake, name) for name in ("S1", "S2")]
    found = objects_on_paths(snapshots, "news/uk", [], flows, [{"table": "subscriptions"}], ())
    assert found.subscriptions == {("QM1", "QM2 news/#"), ("QM1", "QM3 new*")}
