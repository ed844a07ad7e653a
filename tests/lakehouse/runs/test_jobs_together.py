"""Commands that start together take turns, and leave the lake as one after another would."""

import subprocess
import sys
from contextlib import ExitStack

import pytest
from support.lakes.turns import another_writer

import clwl_spark as cw
from clwl_spark.errors import LakeBusyError
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = pytest.mark.full

HOSTS = ("H1", "H2", "H3")
DAYS = ("2026-09-09", "2026-09-07", "2026-09-08")
HOLD = """
import sys
import clwl_spark as cw
from clwl_spark.lakehouse.runs.lock import lake_turn
from clwl_spark.settings import read_settings

with cw.lake(sys.argv[1]) as lake, lake_turn(lake.tables, read_settings()):
    print("it is my turn", flush=True)
    input()
"""


@pytest.mark.core
def test_a_job_that_waits_too_long_has_an_exit_code_that_is_retried(spark, tmp_path):
    with (
        cw.lake(tmp_path, create=True, spark=spark, settings={"job_wait": "1s"}) as lake,
        another_writer(Lake(spark, str(tmp_path))),
        pytest.raises(LakeBusyError) as raised,
    ):
        lake.daily()
    assert raised.value.exit_code == 3


def write_topology(tmp_path):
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


@pytest.mark.slow
def test_writers_wait_for_a_process_until_it_is_killed_and_run_between_batches(spark, tmp_path):
    write_topology(tmp_path)
    for day in DAYS:
        (tmp_path / f"{day}.csv").write_text(f"qmgr,put_time,object_name\nAPP,{day}T09:00:00Z,Q\n")
    first, *later = sorted(DAYS)

    def start(arguments):
        command = [sys.executable, "-m", "clwl_spark", *arguments.split(), "--lake", "lake"]
        return stack.enter_context(
            subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE, text=True)
        )

    with ExitStack() as stack, cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        lake.ingest(tmp_path / "tables", snapshot="S", valid_from=f"{first}T00:00Z")
        lake.load(tmp_path / f"{first}.csv")
        runs = lake.follow(poll="10ms")
        assert next(runs).messages == 1

        # The holder stops in its turn, because nobody writes to its input.
        holder = stack.enter_context(
            subprocess.Popen(
                [sys.executable, "-c", HOLD, tmp_path / "lake"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
        )
        assert holder.stdout.readline()
        writers = [*(start(f"load {day}.csv") for day in later), start("maintain")]
        for writer in writers:
            assert any("waiting" in line for line in writer.stderr)
        assert lake.table("messages").count() == 1
        holder.kill()

        routed = 0
        while routed < len(later):
            routed += next(runs).messages
        errors = [writer.communicate()[1] for writer in writers]
        assert [writer.returncode for writer in writers] == [0, 0, 0], errors
        runs.close()
        assert lake.table("outcomes").count() == len(DAYS)
    assert not [*(tmp_path / "lake").glob("_turn*")]


@pytest.mark.slow
def test_a_backfill_of_a_new_lake_routes_in_the_order_of_the_puts(spark, tmp_path):
    write_topology(tmp_path)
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
