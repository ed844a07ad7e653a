"""An Airflow DAG that loads, routes, restates, checks and maintains a lake every day.

Set these environment variables:

    CLWL_LAKE       the lake
    CLWL_LANDING    the folder of MQSC files or DISPLAY output
    CLWL_REPORTS    the folder for the report
    CLWL_TIME_ZONE  the time zone of the queue managers, such as Europe/Paris or UTC
    CLWL_PUTS       a file or folder with all puts of one day, such as /data/puts/{day}
    CLWL_FEED       optional: the name of their source. The default is `puts`
    CLWL_RECORDS    optional: the folder of MQ's traffic records or, without CLWL_PUTS, of any puts
    CLWL_CONFORM    optional: `true` runs `clwl conform`, which needs MQ's traces or statistics
    CLWL_GATES      optional: a file or folder of your own gates
    CLWL_INVENTORY  optional: collect from these queue managers, and save replies in CLWL_LANDING
    CLWL_RETENTION  optional: delete the puts that are older than this age, such as 90d
    CLWL_PYTHON     optional: a Python with clwl installed, if the scheduler's has none

Each run loads the day before it. To correct a day, export it again and clear its run.

Exit codes 1 (a verdict or a failed gate) and 2 (invalid input, or another run has locked the lake)
fail the run without a retry. Others are retried. The lake is maintained after a bad day too.
"""

import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from airflow.sdk import dag, get_current_context, task

try:
    from airflow.sdk.exceptions import AirflowException, AirflowFailException
except ImportError:  # Airflow 3.0 and 3.1
    from airflow.exceptions import AirflowException, AirflowFailException

LAKE = os.environ.get("CLWL_LAKE", "/data/lake")
LANDING = os.environ.get("CLWL_LANDING", "/data/landing")
INVENTORY = os.environ.get("CLWL_INVENTORY", "")
PUTS = os.environ.get("CLWL_PUTS", "")
FEED = os.environ.get("CLWL_FEED", "puts")
RECORDS = os.environ.get("CLWL_RECORDS", "")
REPORTS = os.environ.get("CLWL_REPORTS", "/data/reports")
CONFORM = os.environ.get("CLWL_CONFORM", "").lower() == "true"
TIME_ZONE = os.environ.get("CLWL_TIME_ZONE", "")
GATES = os.environ.get("CLWL_GATES", "")
RETENTION = os.environ.get("CLWL_RETENTION", "")
PYTHON = os.environ.get("CLWL_PYTHON", sys.executable)
NOT_WORTH_A_RETRY = (1, 2)


def daily_arguments() -> list[str]:
    """Return the arguments of `clwl daily` that are the same every day."""
    arguments = [f"--report={REPORTS}"]
    if not INVENTORY:  # `collect` stores its snapshot itself.
        arguments.append(f"--topology={LANDING}")
    if RECORDS:
        arguments.append(f"--records={RECORDS}")
    if GATES:
        arguments.append(f"--gates={GATES}")
    return arguments


def day_before(time: datetime) -> str:
    """Return the last day that had ended at a time, in the queue managers' time zone."""
    return str(time.astimezone(ZoneInfo(TIME_ZONE or "UTC")).date() - timedelta(days=1))


def feed_arguments(day: str) -> list[str]:
    """State that the export has all of a day's puts, so that a rerun replaces them."""
    if not PUTS:
        return []
    return [f"--records={PUTS.replace('{day}', day)}", f"--feed={FEED}", f"--period={day}"]


def clwl(*words: str) -> None:
    """Run a command on the lake, without a shell."""
    command = [PYTHON, "-m", "clwl_spark", *words, "--lake", LAKE, "--log", "json"]
    command.append(f"--set=time_zone={TIME_ZONE}")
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
def clwl_dag() -> None:
    """Run the daily job, and maintain the lake."""

    @task
    def collect() -> None:
        clwl("collect", INVENTORY, "--out", LANDING, "--allow-gaps")

    @task
    def daily() -> None:
        run = get_current_context()["dag_run"]
        day = day_before(run.logical_date or run.run_after)  # A manual run may have no date.
        clwl("daily", *daily_arguments(), *feed_arguments(day))

    @task
    def passed() -> None:
        """Fail the run if `daily` failed: Airflow looks only at the last tasks."""

    @task(trigger_rule="all_done")
    def conform() -> None:
        clwl("conform")

    @task(trigger_rule="all_done")
    def maintain() -> None:
        if RETENTION:
            clwl("maintain", "--expire-before", RETENTION)
        else:
            clwl("maintain")

    routed = daily()
    routed >> [passed(), maintain()]
    if INVENTORY:
        collect() >> routed
    if CONFORM:
        routed >> conform()


clwl_dag()
