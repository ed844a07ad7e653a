"""Thirty healthy nights raise no doubt, because a false alarm fails the job.

They have weekends, senders that are polled in turn, the end of daylight saving time and a new host.
"""

import pytest
from support.estates.deliveries import (
    ENTRANCES,
    PUTS,
    day_of,
    put_rows,
    run_job,
    scrape_rows,
    topology_rows,
)
from support.random_cases.seed import SEED

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

NEW_HOST_DAY = 17


@pytest.mark.parametrize(
    ("site", "closes_at_weekends"),
    [(("dumps", "feed files", "scrapes"), True), (("frames", "feed frames"), False)],
    ids=["dumps and scrapes, no job at weekends", "tables, few puts and no export at weekends"],
)
def test_thirty_healthy_nights_raise_no_doubt(spark, tmp_path, site, closes_at_weekends):
    alarms = {}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        for day in range(30):
            is_weekend = day_of(day).weekday() >= 5
            if is_weekend and closes_at_weekends:
                continue
            rows = put_rows(day, SEED, per_hour=1 if is_weekend else 10)
            if not is_weekend:
                has_new_host = day >= NEW_HOST_DAY
                rows += topology_rows(day, has_new_host) + scrape_rows(day, has_new_host)
            parts = {name: ENTRANCES[name].parts(rows) for name in site}
            job = run_job(lake, tmp_path / str(day), parts, range(day, day + 1))
            assert job.progress["arrived"] == sum(row["table"] == PUTS for row in rows)
            if job.failed or job.to_json()["doubts"]:
                alarms[day] = job.to_json()["verdict_text"]
        assert alarms == {}
        assert not lake.view("doubts").count()
