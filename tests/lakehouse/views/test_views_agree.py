"""The same filter selects the same messages in `puts` and `traffic`, with and without hops."""

from collections import Counter

import pandas as pd
import pytest
from lakehouse.questions.asking import duck, with_views
from support.lakes.lake_rows import stored_rows, tables_of

import clwl_spark as cw

pytestmark = pytest.mark.core

ESTATE = """
* Queue manager name: APP
DEFINE CHANNEL(TO.APP) CHLTYPE(CLUSRCVR) CLUSTER(A) CONNAME('app')
* Queue manager name: GATE
ALTER QMGR REPOS(A) DEADQ(DEAD)
DEFINE QLOCAL(DEAD)
DEFINE CHANNEL(TO.GATE) CHLTYPE(CLUSRCVR) CLUSTER(A) CONNAME('gate')
DEFINE QLOCAL(WORK)
DEFINE QALIAS(IN) TARGET(WORK) CLUSTER(A)
DEFINE QALIAS(LOST) TARGET(NOWHERE) CLUSTER(A)
"""
SHARED = "put_date, qmgr, is_harm, progress, disposition, reason, final_reason, failure"
WEIGHTS = {"puts": "copies", "traffic": "messages"}


def load_day(lake, day):
    """Put to a good queue, a bad alias and an unknown name, on the gateway and through it."""
    names = ["IN", "IN", "IN", "LOST", "LOST", "TYPO"]
    puts = [
        {"qmgr": qmgr, "put_seq": day * 10 + number, "object_name": name}
        for qmgr in ("APP", "GATE")
        for number, name in enumerate(names)
    ]
    lake.load_frame(pd.DataFrame(puts).assign(put_time=f"2026-09-{day}T23:55:00Z"))


def failures(lake, folder):
    """Count the failures, after checking that both views agree, here and in DuckDB."""
    stored = {name: stored_rows(folder, name) for name in tables_of(folder)}
    database = with_views(duck(stored))
    database.execute("SET TimeZone = 'Pacific/Auckland'")
    results = []
    for view, weight in WEIGHTS.items():
        query = f"SELECT {SHARED}, sum({weight}) FROM {view} GROUP BY ALL"  # noqa: S608
        results.append(set(database.execute(query).fetchall()))
        frame = lake.view(view).groupBy(*SHARED.split(", ")).sum(weight)
        results.append({tuple(row) for row in frame.collect()})
    assert results[1:] == results[:1] * 3

    counted = Counter()
    for put_date, qmgr, *_, failure, messages in results[0]:
        if failure:
            counted[put_date.day, qmgr] += messages
    return counted


def test_both_views_show_the_same_failures_by_day(spark, tmp_path):
    (tmp_path / "estate.mqsc").write_text(ESTATE)
    folder = tmp_path / "lake"
    lake = cw.lake(folder, spark=spark, create=True)
    lake.ingest(tmp_path / "estate.mqsc", "S", valid_from="2026-09-01T00:00Z")
    load_day(lake, 14)

    lake.route(hops=0)
    assert failures(lake, folder) == {(14, "APP"): 1, (14, "GATE"): 3}

    lake.route(hops=8)
    load_day(lake, 15)
    lake.route(hops=0)
    expected = {(14, "APP"): 3, (14, "GATE"): 3, (15, "APP"): 1, (15, "GATE"): 3}
    assert failures(lake, folder) == expected
