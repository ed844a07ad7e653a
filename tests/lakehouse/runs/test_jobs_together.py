"""Daily jobs that start together take turns, and leave the lake as one job after another would."""

import subprocess
import sys

import pytest

import clwl_spark as cw
from clwl_spark.errors import LakeBusyError
from clwl_spark.lakehouse.runs.lock import one_job
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = pytest.mark.full

HOSTS = ("H1", "H2", "H3")
DAYS = ("2026-09-09", "2026-09-07", "2026-09-08")


@pytest.mark.core
def test_a_job_that_waits_too_long_has_an_exit_code_that_is_retried(spark, tmp_path):
    with (
        cw.lake(tmp_path, create=True, spark=spark, settings={"job_wait": "1s"}) as lake,
        one_job(Lake(spark, str(tmp_path)), patience=0),
        pytest.raises(LakeBusyError) as raised,
    ):
        lake.daily()
    assert raised.value.exit_code == 3


@pytest.mark.slow
def test_a_backfill_of_a_new_lake_routes_in_the_order_of_the_puts(spark, tmp_path):
    tables = {
        "queue_managers": ["qmgr", "APP", *HOSTS],
        "cluster_channels": ["qmgr,channel,cluster", *(f"{x},C.{x},C" for x in ("APP", *HOSTS))],
        "queues": [
            "qmgr,queue,cluster,qtype,defbind",
            *(f"{x},Q,C,QLOCAL,NOTFIXED" for x in HOSTS),
        ],
    }
    (tmp_path / "tables").mkdir()
    for name, lines in tables.items():
        (tmp_path / f"tables/{name}.csv").write_text("\n".join(lines) + "\n")
    jobs = []
    for day in DAYS:
        puts = "".join(f"APP,{day}T09:0{minute}:00Z,Q\n" for minute in range(4))
        (tmp_path / f"{day}.csv").write_text(f"qmgr,put_time,object_name\n{puts}")
        arguments = (
            "daily --lake lake --topology tables --valid-from 2026-09-07T00:00Z "
            f"--records {day}.csv --feed orders --period {day} --fail-on harm --quiet"
        )
        command = [sys.executable, "-m", "clwl_spark", *arguments.split()]
        jobs.append(subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE, text=True))
    errors = [job.communicate()[1] for job in jobs]
    assert [job.returncode for job in jobs] == [0, 0, 0], errors
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        hosts = [
            row[0] for row in lake.sql("SELECT final_qmgr FROM puts ORDER BY put_time").collect()
        ]
    assert hosts == hosts[:3] * 4
    assert set(hosts) == set(HOSTS)
