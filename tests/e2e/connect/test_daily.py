"""One day through Spark Connect, with the limits of serverless compute, and `explain` after it.

The driver has no access to files there, so Spark reads every table.
"""

import contextlib
import json
import shutil

import pytest
from e2e.connect.allowed import refused
from e2e.connect.sides import clwl, comparable, rows, serverless
from support.estates.nightly import at, write_channel_event, write_dumps, write_puts
from support.lakes.lake_rows import stored_rows

pytestmark = [pytest.mark.full, pytest.mark.spark, pytest.mark.timeout(1800)]

SAME_KEYS = ("verdict", "progress", "causes", "outages")
SAME_TABLES = (
    *("outcomes", "hops", "balance_history", "route_candidates"),
    "final_counts",
)


def run_tuesday(run, folder, dumps):
    """Run the job on a copy of Monday's lake, and then `explain`. Return their JSON."""
    lake = f"--lake={shutil.copytree('monday', folder / 'lake')}"
    commands = {
        "daily": ["daily", lake, f"--topology={dumps}", "--records=records", "--fail-on=never"],
        "explain": ["explain", lake, "--from=SHOP", "--object=ORDERS"],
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
        sides = {"embedded": clwl(None), "remote": serverless(server, folder / "calls")}
        answers = {name: run_tuesday(run, folder / name, dumps) for name, run in sides.items()}
    return folder, answers


def test_the_answers_are_the_embedded_engines(day):
    _, answers = day
    assert answers["embedded"]["daily"]["verdict"] == "harm"
    for command, expected in answers["embedded"].items():
        assert answers["remote"][command] == expected, command


def test_the_tables_are_the_embedded_engines(day):
    folder, _ = day
    for name in SAME_TABLES:
        assert rows(folder / "remote/lake", name) == rows(folder / "embedded/lake", name), name


def test_no_call_is_one_that_serverless_compute_refuses(day):
    folder, _ = day
    calls = set((folder / "calls").read_text().splitlines())
    assert [call for call in calls if refused(call)] == []
    assert {"process of a stream", "trigger available_now", "function of python_udf"} <= calls
    assert {"set spark.sql.shuffle.partitions", "sql MERGE INTO", "view own"} <= calls


def test_the_session_is_left_as_it_was(day):
    folder, _ = day
    assert json.loads((folder / "calls.changes").read_text()) == []


def test_no_temporary_rows_are_left(day):
    folder, _ = day
    assert list((folder / "remote/lake/_checkpoints/rows").iterdir()) == []


def test_a_run_records_the_progress_of_its_stream(day):
    folder, _ = day
    runs = stored_rows(folder / "remote/lake", "runs").to_pylist()
    (run,) = (run for run in runs if run["stream"] is not None)
    progress = dict(run["stream"])
    assert progress["numInputRows"] == run["messages"]
    assert progress["durationMs.addBatch"] > 0
    assert progress["stateOperators.numRowsTotal"] > 0
