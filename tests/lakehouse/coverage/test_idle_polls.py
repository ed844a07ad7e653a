"""A DISPLAY CHSTATUS that finds nothing is a poll in which all channels are idle."""

import pandas as pd
import pytest
from support.estates.deliveries import (
    ENTRANCES,
    PUTS,
    STATUS,
    ZONE,
    local,
    run_job,
    topology_rows,
)

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

ASKED = "Starting MQSC for queue manager APP.\n     1 : DISPLAY CHSTATUS(*) ALL\n"
IDLE = f"{ASKED}AMQ8420I: Channel Status not found.\n"
RETRYING = (
    f"{ASKED}AMQ8417I: Display Channel Status details.\n"
    "   CHANNEL(FRONT.H1) CHLTYPE(CLUSSDR) RQMNAME(H1)\n   STATUS(RETRYING)\n"
)


def test_an_idle_poll_ends_an_outage_and_covers_its_time(spark, tmp_path):
    definitions = [row for row in topology_rows(3) if row["table"] != STATUS]
    polls = {
        f"status/APP-{local(day, hour).astimezone(ZONE):%FT%H%M}.txt": (
            RETRYING if (day, hour) == (3, 10) else IDLE
        )
        for day in range(4)
        for hour in range(0, 24, 2)
    }
    puts = pd.DataFrame({"qmgr": ["APP"], "object_name": "ORDERS", "put_time": local(3, 19)})
    parts = {"dumps": ENTRANCES["dumps"].parts(definitions), "status files": polls}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        job = run_job(lake, tmp_path, parts | {"feed frames": {PUTS: puts}}, range(3, 4))
        statuses = lake.tables.in_memory(STATUS)["status"].to_pylist()
    assert (job.verdict, statuses) == ("ok", ["RETRYING"])
    assert job.to_json()["basis"]["status_age_seconds"] == 3600
    assert "no cluster information" not in str(job.to_json())


def test_the_age_of_a_table_s_status_counts_from_its_last_poll(spark, tmp_path):
    rows = topology_rows(0)
    polls = [row for row in rows if row["table"] == STATUS]
    rows += [row | {"at": local(0, hour)} for row in polls for hour in range(7, 24)]
    puts = pd.DataFrame({"qmgr": ["APP"], "object_name": "ORDERS", "put_time": local(0, 19.5)})
    parts = {"frames": ENTRANCES["frames"].parts(rows), "feed frames": {PUTS: puts}}
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        job = run_job(lake, tmp_path, parts, range(1))
    assert (job.verdict, job.to_json()["basis"]["status_age_seconds"]) == ("ok", 1800)
