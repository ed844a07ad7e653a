"""A day with an unchanged cluster is not planned again."""

from collections import Counter

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.routing.planning.plans import Planner
from clwl_spark.routing.plans import plan_maker

pytestmark = [pytest.mark.full, pytest.mark.slow]


def run_day(lake, folder, day, weight=25):
    folder.mkdir(exist_ok=True)
    for qmgr, own in {"APP": 50, "BIG": 50, "SMALL": weight}.items():
        script = f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(K) CLWLWGHT({own})"
        script += f" CONNAME('{qmgr}.example')\n"
        if qmgr != "APP":
            script += "ALTER QMGR REPOS(K)\nDEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)\n"
        (folder / f"{qmgr}.mqsc").write_text(script)
    lake.ingest(folder, f"day{day}", valid_from=f"2026-03-0{day}T06:00:00Z")
    put = {"qmgr": "APP", "put_time": f"2026-03-0{day}T09:00:00Z", "object_name": "Q"}
    lake.load_frame(pd.DataFrame({**put, "put_seq": range(60 * day, 60 * day + 60)}))
    lake.route(hops=0)


def split(lake, day):
    return Counter(x.dest_qmgr for x in lake.outcomes().collect() if x.snapshot_id == f"day{day}")


def test_only_a_changed_cluster_or_release_is_planned(spark, tmp_path, monkeypatch):
    calls, plan = [], Planner.plan
    monkeypatch.setattr(Planner, "plan", lambda *x: calls.append(1) or plan(*x))
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        run_day(lake, tmp_path / "in", 1)
        run_day(lake, tmp_path / "in", 2)
        assert (len(calls), split(lake, 2)) == (1, {"BIG": 40, "SMALL": 20})
        run_day(lake, tmp_path / "in", 3, weight=50)
        assert (len(calls), split(lake, 3)) == (2, {"BIG": 30, "SMALL": 30})
        monkeypatch.setattr(plan_maker, "__version__", "99")
        run_day(lake, tmp_path / "in", 4, weight=50)
        assert len(calls) == 3
