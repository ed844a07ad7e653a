"""An Airflow DAG that loads, routes, restates, checks and maintains a lake every day.

Install clwl on the Airflow worker and set these environment variables: `CLWL_LAKE`, `CLWL_LANDING`
(MQSC files or DISPLAY output) and `CLWL_REPORTS`. To compare predictions with MQ's traffic records,
also set `CLWL_RECORDS`. To collect from running queue managers instead of ingesting files, set
`CLWL_INVENTORY`; the replies are then saved under `CLWL_LANDING`. Exit codes 1 (a gate failed) and
2 (invalid input, or another run has locked the lake) fail the task at once. Others are retried.
To delete old puts, set `CLWL_RETENTION` to an age such as 90d.

If a snapshot is quarantined, routing continues with the last valid one, and the run ends as failed.
"""

import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta

from airflow.sdk import dag, task

try:
    from airflow.sdk.exceptions import AirflowException, AirflowFailException
except ImportError:  # Airflow 3.0 and 3.1
    from airflow.exceptions import AirflowException, AirflowFailException

LAKE = os.environ.get("CLWL_LAKE", "/data/lake")
LANDING = os.environ.get("CLWL_LANDING", "/data/landing")
INVENTORY = os.environ.get("CLWL_INVENTORY", "")
RECORDS = os.environ.get("CLWL_RECORDS", "")
REPORTS = os.environ.get("CLWL_REPORTS", "/data/reports")
RETENTION = os.environ.get("CLWL_RETENTION", "")
PYTHON = os.environ.get("CLWL_PYTHON", sys.executable)
NOT_WORTH_A_RETRY = (1, 2)
ONLY_CHECKED = "--set=unchecked_snapshots=reject"


def clwl(*words: str) -> None:
    """Run a command on the lake, without a shell."""
    command = [PYTHON, "-m", "clwl_spark", *words, "--lake", LAKE, "--log", "json", "--quiet"]
    code = subprocess.run(command, check=False).returncode
    if code in NOT_WORTH_A_RETRY:
        raise AirflowFailException(f"clwl {words[0]} exited with code {code}")
    if code:
        raise AirflowException(f"clwl {words[0]} exited with code {code}")


@dag(
    dag_id="clwl",
    schedule="@daily",
    start_date=datetime(2026, 1, 1, tzinfo=UTC),
    catchup=False,
    max_active_runs=1,  # one writer at a time
    default_args={"retries": 2, "retry_delay": timedelta(minutes=1)},
)
def clwl_dag() -> None:  # noqa: C901  (one function per task)
    """Run the daily job. With records, load and conform as well."""

    @task
    def collect() -> None:
        clwl("collect", INVENTORY, "--out", LANDING, "--allow-gaps")

    @task
    def ingest() -> None:
        clwl(
            "ingest",
            LANDING,
            "--valid-from=captured",
            "--snapshot",
            f"at-{datetime.now(UTC):%Y%m%dT%H%M%S}",
        )

    @task
    def validate() -> None:
        clwl("validate")

    @task(trigger_rule="all_done")
    def validated() -> None:
        """Wait for `validate`, whether or not it succeeds."""

    @task
    def gates_passed() -> None:
        """Fail the run if `validate` failed: Airflow looks only at the last tasks."""

    @task
    def route() -> None:
        clwl("route", "--hops=8", ONLY_CHECKED)

    @task
    def load() -> None:
        clwl("load", RECORDS)

    @task
    def conform() -> None:
        clwl("conform")

    @task
    def report() -> None:
        clwl("report", "--out", REPORTS)

    @task
    def restate() -> None:
        clwl("restate", ONLY_CHECKED)

    @task
    def check() -> None:
        clwl("validate", "--outcomes")

    @task
    def maintain() -> None:
        if RETENTION:
            clwl("maintain", "--expire-before", RETENTION)
        else:
            clwl("maintain")

    snapshot = collect() if INVENTORY else ingest()
    gates, ready, routed, checked = validate(), validated(), route(), check()
    snapshot >> gates >> [ready, gates_passed()]
    [snapshot, ready] >> routed
    routed >> restate() >> checked >> report() >> maintain()
    if RECORDS:
        [snapshot, ready] >> load() >> routed
        checked >> conform()


clwl_dag()
