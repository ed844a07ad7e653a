"""The work that both engines do. Each answer is plain data, which can be compared and stored."""

import json
import random
import shutil

from e2e.connect.in_turn import answer
from e2e.engines.history import EVENING, write_history
from support.estates.scenario_files import read_scenario, scenario_names
from support.lakes.templates import lake_with
from support.random_cases.clusters import merged_tables, random_case
from support.random_cases.worlds import put_rows

from clwl_spark.mq.algorithm.resolution import REQUEST_TYPES, Request
from clwl_spark.routing.planning.plans import Planner, RuleSet, plan_id
from clwl_spark.snapshots.views import read_topology
from clwl_spark.spark.frames import frame_from_rows
from clwl_spark.spark.materialize import checkpoint, inline

_LOWER_WEIGHT = "--change=ALTER CHANNEL(FREIGHT.DEPOT2) CHLTYPE(CLUSRCVR) CLWLWGHT(5) ON DEPOT2"
_EVENING = (f"--since={EVENING:%FT%TZ}", "--until=2026-09-22")
WHAT_IF = ("what-if", "--method=history", _LOWER_WEIGHT, *_EVENING)
_DAILY_KEYS = ("verdict", "dispositions", "progress", "causes", "outages", "doubts")
_KEYS_OF_ONE_RUN = frozenset({"seconds", "engine", "run_id"})
_RANDOM_CASES = 20


def answer_everything(spark, folder):
    """Write the history's files, its lake, a copy of Monday's lake and `answers.json`."""
    write_history(folder)
    place = f"--lake={folder / 'lake'}"
    run_day(folder, "monday", place)
    shutil.copytree(folder / "lake", folder / "mondays-lake")
    answers = {"tuesday": run_day(folder, "tuesday", place)}
    answers["what-if"] = run_command(WHAT_IF, place)
    answers["plans"] = plan_examples(spark, folder / "examples")
    (folder / "answers.json").write_text(json.dumps(answers))


def run_day(folder, day, place, *options):
    """Run the daily job on one day of the history, and return what it found."""
    files = (f"--topology={folder / day}/dumps", f"--records={folder / day}/records")
    result = run_command(("daily", f"--snapshot={day}", "--fail-on=never", *files), place, *options)
    return {key: result[key] for key in _DAILY_KEYS} | {"restated": result["restate"]["messages"]}


def run_command(words, place, *options):
    """Return a command's JSON, without the lake's name. `place` is --lake=... or --catalog=..."""
    code, output, errors = answer([*words, place, *options, "--json"])
    assert code == 0, (words, output, errors)
    option, lake = place.split("=", 1)
    return steady(json.loads(output.replace(f"{option} {lake}", "LAKE").replace(lake, "LAKE")))


def steady(value):
    """Drop the keys that differ between runs, and the digits that depend on the order of sums."""
    if isinstance(value, dict):
        return {key: steady(part) for key, part in value.items() if key not in _KEYS_OF_ONE_RUN}
    if isinstance(value, list):
        return [steady(part) for part in value]
    return round(value, 9) if isinstance(value, float) else value


def plan_examples(spark, folder):
    """Plan the puts of every scenario and of some random clusters, and return the rows."""
    cases = [random_case(random.Random(11_000 + n), f"C{n:02d}.") for n in range(_RANDOM_CASES)]
    tables = {name: list(rows) for name, rows in merged_tables(cases).items()}
    messages = [message for case in cases for message in case.messages]
    requests = set()
    for snapshot in tables["snapshots"]:
        requests |= _requests(snapshot["snapshot_id"], messages)
    for name in scenario_names():
        scenario = read_scenario(name)
        for table, rows in scenario.tables.items():
            tables.setdefault(table, []).extend(row | {"snapshot_id": name} for row in rows)
        requests |= _requests(name, scenario.messages)

    lake = lake_with(spark, folder)
    for table, rows in tables.items():
        put_rows(lake, table, rows)
    snapshot_ids = sorted({request.snapshot_id for request in requests})
    topology = read_topology(lake, snapshot_ids, checkpoint)
    frame = frame_from_rows(spark, sorted(requests), REQUEST_TYPES).withColumn("plan_id", plan_id())
    planned = Planner(topology, RuleSet(), inline).plan(frame)
    return {"plans": _rows(planned.plans), "candidates": _rows(planned.candidates)}


def _requests(snapshot_id, messages):
    return {
        Request(
            snapshot_id,
            message["qmgr"],
            message.get("object_type") or "QUEUE",
            message["object_name"],
            message.get("object_qmgr") or "",
            message.get("via") or "LOCAL",
        )
        for message in messages
        if message["qmgr"] and message["object_name"]
    }


def _rows(frame):
    rows = frame.toArrow().to_pylist()
    return sorted(json.dumps(steady(row), default=str, sort_keys=True) for row in rows)
