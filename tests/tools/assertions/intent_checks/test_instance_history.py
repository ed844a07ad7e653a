"""A share's wildcard follows the instances that are defined and deleted during a job's period."""

import json
from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest

import clwl_spark as cw

pytestmark = pytest.mark.core

MONDAY = datetime(2026, 3, 23, tzinfo=UTC)
CHANGE = MONDAY + timedelta(hours=10)
DELETED = "share(GONE to GONE.H*) >= 30%"
ADDED = "share(NEW to NEW.H*) >= 30%"
ALWAYS_WRONG = "share(SKEW to SKEW.H1) >= 60%"


def tables():
    """At 10:00, GONE.H3 loses its queue, NEW.H3 gets one, and SKEW.H2 gains a little weight."""
    channels, queues = [], []
    for at in (MONDAY, CHANGE):
        for name in ("GONE", "NEW", "SKEW"):
            for member in ("APP", "H1", "H2", "H3"):
                qmgr = f"{name}.{member}"
                row = {"qmgr": qmgr, "cluster": name, "at": at}
                weight = 55 if (qmgr, at) == ("SKEW.H2", CHANGE) else 50
                channels.append(row | {"channel": qmgr, "clwlwght": weight})
                if member != "APP" and (qmgr, at) not in (("GONE.H3", CHANGE), ("NEW.H3", MONDAY)):
                    queues.append(row | {"queue": name, "qtype": "QLOCAL", "defbind": "NOTFIXED"})
    return {
        "queue_managers": pd.DataFrame(channels)[["qmgr", "at"]],
        "cluster_channels": pd.DataFrame(channels),
        "queues": pd.DataFrame(queues),
    }


@pytest.fixture(scope="module")
def failing_rows(tmp_path_factory):
    """Each assertion's failing rows, on Monday and on Tuesday."""
    folder = tmp_path_factory.mktemp("instances")
    facts = [{"name": fact, "fact": fact} for fact in (DELETED, ADDED, ALWAYS_WRONG)]
    (folder / "intent.yml").write_text(json.dumps({"assertions": facts}))
    options = {"as_of": "at", "time_zone": "UTC", "feed": "pay", "gates": folder / "intent.yml"}
    days = []
    with cw.lake(folder / "lake", create=True) as lake:
        for day in (MONDAY, MONDAY + timedelta(days=1)):
            times = pd.date_range(day + timedelta(hours=8), periods=240, freq="min")
            puts = pd.concat(
                pd.DataFrame({"qmgr": f"{name}.APP", "object_name": name, "put_time": times})
                for name in ("GONE", "NEW", "SKEW")
            )
            job = lake.daily(tables(), puts, period=str(day.date()), **options).to_json()
            days.append(
                {gate["gate"]: gate["rows"] for gate in job["validate_outcomes"]["results"]}
            )
    return days


def test_a_deleted_instance_fails_the_rest_of_that_day_only(failing_rows):
    monday, tuesday = failing_rows
    (row,) = monday[DELETED]
    assert (row["since"], row["until"]) == ("2026-03-23 10:00 UTC", "2026-03-23 12:00 UTC")
    assert "GONE.H3" in row["detail"]
    assert tuesday[DELETED] == []


def test_a_new_instance_misses_no_share_before_it_exists(failing_rows):
    assert [day[ADDED] for day in failing_rows] == [[], []]


def test_a_change_is_not_blamed_for_a_share_that_was_nearly_as_wrong_before(failing_rows):
    (row,) = failing_rows[0][ALWAYS_WRONG]
    assert "CLWLWGHT" not in row["detail"]
