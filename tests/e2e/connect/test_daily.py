"""One day through Spark Connect, with the limits of serverless compute, and commands after it.

The driver has no access to files there, so Spark reads every table.
"""

import contextlib
import shutil
import signal
import time

import pytest
from deltalake import DeltaTable
from e2e.connect.allowed import refused
from e2e.connect.sides import INGEST, clwl, comparable, process, put, rows, serverless, tables
from support.estates.nightly import at, write_channel_event, write_dumps, write_puts

from clwl_spark.snapshots.input_files import FEW_FILES

pytestmark = [pytest.mark.full, pytest.mark.spark, pytest.mark.timeout(1800)]

SAME_KEYS = ("verdict", "progress", "causes", "outages")
SAME_TABLES = (
    *("outcomes", "hops", "balance_history", "route_candidates"),
    *("path_counts", "held_counts"),
)


def write_many_scripts(folder):
    """Write more files than one process reads. Each has a record that is rejected."""
    folder.mkdir()
    for number in range(FEW_FILES + 1):
        script = f"DEFINE QLOCAL(Q) CLUSTER(ALL)\nDEFINE QLOCAL(Q.{number})\nDEFINE NONSENSE\n"
        (folder / f"QM{number}.mqsc").write_text(script)
    return folder


def run_tuesday(run, folder, dumps, scripts):
    """Run the job on a copy of Monday's lake, and then other commands. Return their JSON."""
    lake = f"--lake={shutil.copytree('monday', folder / 'lake')}"
    capture = ("--snapshot=many", "--observer={stem}", "--valid-from=2026-09-14T06:00:00Z")
    commands = {
        "daily": ["daily", lake, f"--topology={dumps}", "--records=records"],
        "explain": ["explain", lake, "--from=SHOP", "--object=ORDERS"],
        "what-if": ["what-if", lake, "--change=STOP CHANNEL(INNER.PLANT) ON HUB"],
        "report": ["report", lake, f"--out={folder / 'report'}"],
        "ingest": ["ingest", str(scripts), *capture, f"--lake={folder / 'many'}"],
    }
    answers = dict(zip(commands, run(list(commands.values())), strict=True))
    answers["daily"] = {key: answers["daily"][key] for key in SAME_KEYS}
    return comparable(answers)


@pytest.fixture(scope="module")
def day(server, tmp_path_factory):
    """Return a folder with the lakes of `embedded` and of `remote`, and the answers of each."""
    folder = tmp_path_factory.mktemp("day")
    with contextlib.chdir(folder):
        write_puts(0)
        clwl(None)(
            [["daily", "--lake=monday", f"--topology={write_dumps(0)}", "--records=records"]]
        )

        dumps = write_dumps(1)
        write_puts(1)
        write_channel_event(at(1, 8), is_running=False)
        write_channel_event(at(1, 10), is_running=True)
        scripts = write_many_scripts(folder / "scripts")
        sides = {"embedded": clwl(None), "remote": serverless(server, folder / "calls")}
        answers = {
            name: run_tuesday(run, folder / name, dumps, scripts) for name, run in sides.items()
        }
    return folder, answers


def test_the_answers_are_the_embedded_engines(day):
    _, answers = day
    assert answers["embedded"]["daily"]["verdict"] == "harm"
    for command, expected in answers["embedded"].items():
        assert answers["remote"][command] == expected, command


def test_the_tables_are_the_embedded_engines(day):
    folder, _ = day
    for lake, names in (("lake", SAME_TABLES), ("many", tables(folder / "embedded/many"))):
        for name in names:
            expected = rows(folder / "embedded" / lake, name)
            assert rows(folder / "remote" / lake, name) == expected, name


def test_no_call_is_one_that_serverless_compute_refuses(day):
    folder, _ = day
    calls = set((folder / "calls").read_text().splitlines())
    assert [call for call in calls if refused(call)] == []
    assert {"process of a stream", "trigger available_now", "function of python_udf"} <= calls
    assert {"set spark.sql.shuffle.partitions", "sql MERGE INTO", "view own"} <= calls


def test_no_temporary_rows_are_left(day):
    folder, _ = day
    checkpoints = folder / "remote/lake/_checkpoints"
    assert list((checkpoints / "rows").iterdir()) == []
    assert list(checkpoints.glob("what-if*")) == []


def test_a_run_records_the_progress_of_its_stream(day):
    folder, _ = day
    runs = DeltaTable(folder / "remote/lake/runs").to_pyarrow_dataset().to_table().to_pylist()
    (run,) = (run for run in runs if run["stream"] is not None)
    progress = dict(run["stream"])
    assert progress["numInputRows"] == run["messages"]
    assert progress["durationMs.addBatch"] > 0
    assert progress["stateOperators.numRowsTotal"] > 0


def test_a_client_that_is_killed_loses_and_doubles_nothing(server, tmp_path):
    """Its server goes on without it; the next one takes over."""
    lake = tmp_path / "lake"
    clwl(None)([[*INGEST, f"--lake={lake}"]])
    put(lake, 0, 10_000)
    undisturbed = shutil.copytree(lake, tmp_path / "undisturbed")
    clwl(None)([["route", "--lake", str(undisturbed)]])
    words = ["route", "--lake", str(lake), "--set", "state_partitions=2"]
    with process(server, words) as client:
        written = lake / "outcomes" / "_delta_log" / f"{1:020}.json"
        while client.poll() is None and not written.exists():
            time.sleep(0.05)
        client.kill()
    assert client.returncode == -signal.SIGKILL
    clwl(server)([words])
    for table in ("outcomes", "rejected_messages", "balance_history", "route_candidates"):
        assert rows(lake, table) == rows(undisturbed, table), table
    (run,) = DeltaTable(lake / "runs").to_pyarrow_dataset().to_table().to_pylist()
    assert (run["status"], run["messages"]) == ("DONE", 4212)
