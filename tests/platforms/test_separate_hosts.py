"""The nightly job on the deploy guide's cluster gives the embedded engine's results.

One cluster and one driver serve all tests. Each test can also run by itself, because both engines
get the same steps, whichever came before.
"""

import json
import os
import subprocess
import sys
from dataclasses import dataclass

import pytest
from e2e.connect.sides import JOURNAL_TIMES, OF_ONE_RUN
from support.platforms import driver_steps
from support.platforms.driver_steps import CHECKPOINTS, FIRST_DAY, OUTAGE_DAY
from support.platforms.platform_home import system_program
from support.platforms.separate_hosts import DRIVER, PROGRAMS, guide_cluster

from clwl_spark import __version__

SECOND_DAY = "2026-09-15"
LAST_DAY = "2026-09-17"
LAKE = "nights"
RESULTS = ["puts", "traffic", "host_shares", "waits", "verdicts", "findings"]
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can create the hosts' namespaces"),
]


@dataclass(frozen=True)
class Session:
    """A running `driver_steps.py`."""

    process: subprocess.Popen

    def send(self, step, *arguments):
        print(json.dumps([step, *arguments]), file=self.process.stdin, flush=True)

    def receive(self):
        line = self.process.stdout.readline()
        assert line, "the driver has ended; its log is in the tests' temporary folder"
        return json.loads(line)

    def run(self, step, *arguments):
        self.send(step, *arguments)
        return result_of(self.receive())


def result_of(answer):
    assert "error" not in answer, answer["error"]
    return answer["result"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    for program, package in PROGRAMS.items():
        system_program(program, package)
    with guide_cluster(tmp_path_factory.mktemp("hosts")) as running:
        yield running


@pytest.fixture(scope="module")
def driver(cluster):
    return Session(
        cluster.start(DRIVER, f"python {driver_steps.__file__} cluster", "driver", **PIPES)
    )


@pytest.fixture(scope="module")
def embedded(tmp_path_factory):
    command = [sys.executable, "-P", driver_steps.__file__, "embedded"]
    with subprocess.Popen(command, cwd=tmp_path_factory.mktemp("embedded"), **PIPES) as process:
        yield Session(process)


@pytest.fixture(scope="module")
def both(driver, embedded):
    """Run a step on the cluster and on the embedded engine, and return both results."""

    def run(step, *arguments):
        for session in (driver, embedded):
            session.send(step, *arguments)
        answers = [session.receive() for session in (driver, embedded)]
        return [result_of(answer) for answer in answers]

    return run


def comparable(value):
    """Leave out what identifies a run, and the last digits of a sum of floats."""
    if isinstance(value, dict):
        ignored = OF_ONE_RUN | JOURNAL_TIMES
        return {key: comparable(item) for key, item in value.items() if key not in ignored}
    if isinstance(value, list):
        return [comparable(item) for item in value]
    return round(value, 9) if isinstance(value, float) else value


def in_order(rows):
    return sorted(comparable(rows), key=lambda row: json.dumps(row, sort_keys=True))


def equal_results(both, lake=LAKE):
    """Return the cluster's results by table, having compared them with the embedded engine's."""
    actual, expected = both("read", lake, RESULTS)
    for table in RESULTS:
        assert in_order(actual[table]) == in_order(expected[table]), table
    return actual


def puts_of(results, day):
    return {put["order_id"][-6:]: put for put in results["puts"] if put["put_date"] == day}


def test_the_hosts_share_no_disk_user_or_time_zone(driver):
    on_driver, on_executor = driver.run("describe_hosts")
    assert all(on_driver[fact] != on_executor[fact] for fact in on_driver), on_executor
    assert on_executor["numba_cache"]


def test_a_trial_takes_one_job_for_each_place_and_only_once(driver):
    assert driver.run("jobs_of_trials", "s3a://lakes/tried") == [2, 0]


@pytest.mark.parametrize(
    ("settings", "version", "named"),
    [
        ({"lake": "/unshared/lake"}, __version__, "/unshared/lake"),
        ({"catalog": "spark_catalog.unshared"}, __version__, "/unshared/schema"),
        ({"lake": "s3a://lakes/new", "checkpoints": "/unshared/c"}, __version__, "/unshared/c"),
        ({"lake": "s3a://lakes/other"}, "0.1", f"have clwl {__version__}"),
    ],
    ids=["lake", "schema", "checkpoints", "version"],
)
def test_a_job_and_doctor_name_what_the_executors_lack(driver, settings, version, named):
    driver.run("sql", "CREATE SCHEMA IF NOT EXISTS unshared LOCATION 'file:/unshared/schema'")
    result = driver.run("first_job", settings, version)
    assert named in result["error"]
    assert result["failed"]
    assert named in result["doctor"]
    assert result["files"] == []


def test_two_nights_and_a_corrected_rerun(both):
    for day in (FIRST_DAY, SECOND_DAY):
        both("publish", day, False)
        assert both("night", LAKE, day) == ["passed", "passed"]
    both("publish", SECOND_DAY, True)
    assert both("night", LAKE, FIRST_DAY) == ["passed", "passed"]

    results = equal_results(both)
    first, second = puts_of(results, FIRST_DAY), puts_of(results, SECOND_DAY)
    assert len(results["puts"]) == len(first) + len(second) == 24
    assert (first["o-1001"]["final_queue"], first["o-1001"]["final_qmgr"]) == (
        "ORDERS.BULKY",
        "DEPOT2",
    )


@pytest.fixture(scope="module")
def outage_day(both):
    both("publish", OUTAGE_DAY, True)
    return both("night", LAKE, OUTAGE_DAY)


def test_an_outage_delays_the_order_that_has_no_other_host(both, outage_day):
    assert outage_day == ["passed", "passed"]
    puts = puts_of(equal_results(both), OUTAGE_DAY)
    assert [order for order, put in puts.items() if put["progress"] != "arrived"] == ["o-1005"]
    assert {puts[f"o-100{number}"]["final_qmgr"] for number in (1, 2, 3, 4)} == {"DEPOT1"}


@pytest.mark.usefixtures("outage_day")
@pytest.mark.parametrize(
    ("method", "arguments", "verdict"),
    [
        ("explain", ["SHOP", "ORDERS"], "ok"),
        ("what_if", ["ENDMQM DEPOT2"], "harm"),
        ("incident", ["ORDERS", f"{OUTAGE_DAY}T00:00Z"], "ok"),
    ],
    ids=["explain", "what_if", "incident"],
)
def test_an_analyst_gets_the_same_answer(both, method, arguments, verdict):
    actual, expected = both("ask", LAKE, method, arguments)
    assert actual["verdict"] == verdict
    assert comparable(actual) == comparable(expected)


@pytest.mark.usefixtures("outage_day")
def test_the_report_shows_the_outage(both):
    for page in both("report", LAKE):
        assert "SALES.DEPOT2" in page
        assert "RETRYING" in page


@pytest.mark.usefixtures("outage_day")
def test_maintenance_keeps_the_results(both):
    for result in both("ask", LAKE, "maintain", []):
        assert result["tables"]
    assert len(puts_of(equal_results(both), OUTAGE_DAY)) == 12


def test_a_failing_great_expectations_suite_fails_the_night(both):
    both("publish", LAST_DAY, True)
    actual, expected = both("night_with_suite", LAKE, LAST_DAY)
    assert actual == expected
    assert actual["failed"]
    findings = equal_results(both)["findings"]
    assert [finding["actual"] for finding in findings if finding["subject"] == "outcomes.1"] == [3]


def test_a_restarted_stream_continues_the_rotation(driver, embedded):
    before = driver.run("stream", FIRST_DAY)
    assert in_order(before) == in_order(embedded.run("route_at_once", [FIRST_DAY]))
    driver.run("restart")
    after = driver.run("stream", SECOND_DAY)
    assert in_order(after) == in_order(embedded.run("route_at_once", [FIRST_DAY, SECOND_DAY]))


def test_the_guides_doctor_accepts_the_cluster(cluster):
    exit_code = cluster.start(DRIVER, cluster.guide.doctor, "doctor").wait()
    output = cluster.log("doctor").read_text()
    assert exit_code == 0, output[-3000:]
    assert CHECKPOINTS in output
    assert "s3a://lakes/warehouse" in output


def test_two_of_the_guides_jobs_that_start_together_take_turns(cluster, both, embedded):
    both("publish", SECOND_DAY, False)
    days = (FIRST_DAY, SECOND_DAY)
    jobs = {day: cluster.start(DRIVER, f"DAY={day}\n{cluster.guide.night}", day) for day in days}
    for day in days:
        assert embedded.run("night", "mq", day) == "passed"
    for day, job in jobs.items():
        assert job.wait() == 0, cluster.log(day).read_text()[-3000:]

    # Either job may be first, which decides how the puts are numbered, but not where they go.
    actual, expected = (
        sorted((put["order_id"], put["final_qmgr"], put["progress"]) for put in results["puts"])
        for results in both("read", "mq", ["puts"])
    )
    assert actual == expected
    assert len(actual) == 24
