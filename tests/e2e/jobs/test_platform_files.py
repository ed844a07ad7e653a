"""Files for platforms: what is not run here is read, and its commands have to be ones of `clwl`."""

import os
import re
import runpy
import subprocess
import sys
import tomllib
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import MagicMock
from zoneinfo import ZoneInfo

import pytest
import typer
import yaml
from e2e.jobs.wheel_tasks import wheel_tasks

from clwl_spark.cli import app
from clwl_spark.cli.base.exit_codes import ANYTHING_ELSE, BAD_INPUT
from clwl_spark.errors import GateError

FOLDER = Path(__file__).parents[3] / "conf" / "platforms"
KNOWN = typer.main.get_command(app).commands
NO_RETRY = {GateError.exit_code, BAD_INPUT}
PLACE = re.compile(r"\$\{[\w.]+\}|\{\{[\w.]+\}\}")


def parses(words):
    """Whether a command takes these words, whatever a platform puts for its variables."""
    given = [PLACE.sub("a.b" if "--catalog" in x else "x", x) for x in words]
    with KNOWN[given[0]].make_context(given[0], given[1:]) as context:
        assert context.params
    return given[0]


def test_the_asset_bundle_runs_commands_one_run_at_a_time():
    bundle = yaml.safe_load((FOLDER / "databricks.yml").read_text())
    (job,) = bundle["resources"]["jobs"].values()
    assert job["max_concurrent_runs"] == 1
    tasks = {x["task_key"]: x for x in job["tasks"]}
    for name, task in tasks.items():
        if name != "daily":
            assert parses(task["python_wheel_task"]["parameters"]) == name
            assert {x["task_key"] for x in task["depends_on"]} <= {*tasks}
    assert list(tasks) == ["daily", "conform", "maintain", "snapshots"]
    assert not any(task.get("max_retries") for task in tasks.values())
    # Only the last tasks decide a run's result, so one of them must fail with `daily`.
    assert [x.get("run_if") for x in tasks.values()] == [None, "ALL_DONE", "ALL_DONE", None]
    named = re.findall(r"\$\{var\.(\w+)\}", (FOLDER / "databricks.yml").read_text())
    assert set(named) == bundle["variables"].keys()


@pytest.mark.parametrize(
    ("given", "zone", "day"),
    [
        ("", "", "2026-09-23"),
        ("", "America/New_York", "2026-09-22"),
        ("2026-09-01", "", "2026-09-01"),
    ],
)
def test_the_bundle_replaces_the_last_whole_day_or_the_given_one(given, zone, day, monkeypatch):
    (job,) = yaml.safe_load((FOLDER / "databricks.yml").read_text())["resources"]["jobs"].values()
    script = job["tasks"][0]["spark_python_task"]
    started = datetime(2026, 9, 24, 1, tzinfo=UTC)
    values = {
        "{{job.parameters.day}}": given,
        "{{job.start_time.timestamp_ms}}": str(int(started.timestamp() * 1000)),
        "${var.time_zone}": zone,
        "${var.puts}": "puts",
    }
    arguments = [PLACE.sub(lambda x: values.get(x[0], "x"), word) for word in script["parameters"]]
    command = []
    monkeypatch.setattr("clwl_spark.cli.task", lambda: command.extend(sys.argv[1:]))
    monkeypatch.setattr(sys, "argv", ["day", *arguments])

    runpy.run_path(str(FOLDER / script["python_file"]))

    assert parses(command) == "daily"
    assert {"--feed=puts", f"--period={day}", f"--records=puts/{day}"} <= {*command}


def test_the_bundle_collects_once_its_optional_lines_are_uncommented():
    optional = re.compile(r"^( +)# (?=\s|- |\w+:)", re.MULTILINE)
    bundle = yaml.safe_load(optional.sub(r"\1", (FOLDER / "databricks.yml").read_text()))
    (job,) = bundle["resources"]["jobs"].values()
    assert parses(job["tasks"][1]["python_wheel_task"]["parameters"]) == "collect"
    assert "MQ_PASSWORD" in job["job_clusters"][0]["new_cluster"]["spark_env_vars"]


def test_the_bundle_installs_only_the_slim_wheel():
    slim = tomllib.loads((FOLDER.parents[1] / "slim" / "pyproject.toml").read_text())["project"]
    (job,) = yaml.safe_load((FOLDER / "databricks.yml").read_text())["resources"]["jobs"].values()
    for task in job["tasks"]:
        assert task["libraries"] == [{"whl": f"./dist/{slim['name'].replace('-', '_')}-*.whl"}]
    for task in job["tasks"][1:]:
        assert task["python_wheel_task"]["package_name"] == slim["name"]


@pytest.mark.full
def test_a_task_fails_by_an_exception_and_leaves_its_python_alive(tmp_path):
    (job,) = yaml.safe_load((FOLDER / "databricks.yml").read_text())["resources"]["jobs"].values()
    (entry,) = {
        (x["python_wheel_task"]["package_name"], x["python_wheel_task"]["entry_point"])
        for x in job["tasks"][1:]
    }
    lake = f"--lake={tmp_path / 'lake'}"
    with wheel_tasks(tmp_path) as run:
        refused = run(*entry, ["snapshots", lake])
        made = run(*entry, ["init", lake])
    assert refused.error.startswith("TaskError: clwl snapshots exited with code 2;")
    assert str(tmp_path / "lake") in refused.said
    assert made.error is None
    assert (tmp_path / "lake" / "outcomes" / "_delta_log").is_dir()


@pytest.mark.parametrize("name", ["kubernetes.yml", "kubernetes-spark.yml"])
def test_the_cron_job_routes_alone_and_retries_what_a_retry_helps(name):
    text = (FOLDER / name).read_text()
    (cron,) = (x["spec"] for x in yaml.safe_load_all(text) if x["kind"] == "CronJob")
    assert cron["concurrencyPolicy"] == "Forbid"
    (rule,) = cron["jobTemplate"]["spec"]["podFailurePolicy"]["rules"]
    assert set(rule["onExitCodes"]["values"]) == NO_RETRY
    assert ANYTHING_ELSE not in NO_RETRY
    pod = cron["jobTemplate"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert rule["onExitCodes"]["containerName"] == container["name"]
    assert container["imagePullPolicy"] == "IfNotPresent"
    assert parses(container["args"]) == "daily"
    assert pod["restartPolicy"] == "Never"
    mounted = {x["name"] for x in container.get("volumeMounts", [])}
    assert mounted == {x["name"] for x in pod.get("volumes", [])}
    assert set(re.findall(r"\$\((\w+)\)", text)) <= {x["name"] for x in container["env"]}


@pytest.mark.skipif(sys.platform != "linux", reason="the images have GNU's `date`")
@pytest.mark.parametrize("name", ["kubernetes.yml", "kubernetes-spark.yml"])
@pytest.mark.parametrize(
    ("given", "zone"), [("", ""), ("", "Pacific/Auckland"), ("2026-09-01", "")]
)
def test_the_cron_job_replaces_the_last_whole_day_or_the_given_one(name, given, zone):
    documents = yaml.safe_load_all((FOLDER / name).read_text())
    (cron,) = (document["spec"] for document in documents if document["kind"] == "CronJob")
    (container,) = cron["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    command = [*container["command"][:4], "echo", *container["args"]]
    variables = {"PATH": os.environ["PATH"], "DAY": given, "TIME_ZONE": zone}

    def day():
        today = datetime.now(ZoneInfo(zone or "UTC")).date()
        return given or str(today - timedelta(days=1))

    days = {day()}
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=True)
    days.add(day())  # Midnight may have passed.

    *_, records, feed, period = words = done.stdout.split()
    loaded = period.removeprefix("--period=")
    assert parses(words) == "daily"
    assert loaded in days
    assert records.endswith(f"/puts/{loaded}")
    assert feed == "--feed=puts"


@pytest.mark.parametrize("name", ["airflow_clwl.py", "dagster_clwl.py"])
@pytest.mark.parametrize("inventory", ["", "inventory.yml"])
def test_a_scheduler_runs_the_daily_job_and_fails_on_its_verdict(name, inventory, monkeypatch):
    # tests/platforms runs these files with the real schedulers.
    for module in ("airflow.sdk", "airflow.sdk.exceptions", "dagster"):
        monkeypatch.setitem(sys.modules, module, MagicMock())
    for variable, value in {"INVENTORY": inventory, "RECORDS": "puts", "GATES": "ours"}.items():
        monkeypatch.setenv(f"CLWL_{variable}", value)
    template = runpy.run_path(str(FOLDER / name))

    arguments = template["daily_arguments"]()
    assert parses(["daily", *arguments]) == "daily"
    assert {"--records=puts", "--gates=ours"}.issubset(arguments)
    assert any(each.startswith("--topology") for each in arguments) == (not inventory)
    assert set(template["NOT_WORTH_A_RETRY"]) == NO_RETRY


@pytest.mark.parametrize("name", ["airflow_clwl.py", "dagster_clwl.py"])
def test_a_scheduler_delivers_the_last_whole_day_of_the_stated_zone(name, monkeypatch):
    for module in ("airflow.sdk", "airflow.sdk.exceptions", "dagster"):
        monkeypatch.setitem(sys.modules, module, MagicMock())
    monkeypatch.setenv("CLWL_PUTS", "puts/{day}")
    monkeypatch.setenv("CLWL_TIME_ZONE", "America/New_York")
    template = runpy.run_path(str(FOLDER / name))

    day = template["day_before"](datetime(2026, 9, 24, tzinfo=UTC))
    arguments = template["feed_arguments"](day)
    assert arguments == ["--records=puts/2026-09-22", "--feed=puts", "--period=2026-09-22"]
    assert parses(["daily", *template["daily_arguments"](), *arguments]) == "daily"


@pytest.mark.parametrize("name", ["airflow_clwl.py", "dagster_clwl.py"])
def test_a_scheduler_waits_for_a_recent_export_but_not_for_an_old_one(name, monkeypatch, tmp_path):
    for module in ("airflow.sdk", "airflow.sdk.exceptions", "dagster"):
        monkeypatch.setitem(sys.modules, module, MagicMock())
    today = str(datetime.now(UTC).date())
    monkeypatch.setenv("CLWL_READY", str(tmp_path / "{day}.done"))
    sleep = MagicMock(side_effect=lambda _: (tmp_path / f"{today}.done").touch())
    monkeypatch.setattr("time.sleep", sleep)
    template = runpy.run_path(str(FOLDER / name))

    template["wait_for_export"]("2020-01-01")
    assert not sleep.called
    template["wait_for_export"](today)
    assert sleep.call_count == 1


def test_the_container_file_copies_what_a_checkout_has():
    text = (FOLDER / "Containerfile").read_text()
    (copied,) = re.findall(r"^COPY (.*) /tmp/$", text, re.MULTILINE)
    assert copied.split() == ["requirements/dev.txt", "dist/clwl_spark-*.whl"]
    assert "\nUSER clwl\n" in text
