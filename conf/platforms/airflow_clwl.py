"""An Airflow DAG that loads, routes, restates, checks and maintains a lake every day.

Set these environment variables:

    CLWL_LAKE       the lake
    CLWL_LANDING    the folder of MQSC files or DISPLAY output
    CLWL_REPORTS    the folder for the report
    CLWL_TIME_ZONE  the time zone of the queue managers, such as Europe/Paris or UTC
    CLWL_PUTS       a file or folder with all puts of one day, such as /data/puts/{day}
    CLWL_READY      optional: a file that the export writes last, such as /data/puts/{day}/_SUCCESS
    CLWL_HOUR       optional: the hour at which a run starts, in CLWL_TIME_ZONE. The default is 4
    CLWL_FEED       optional: the name of their source. The default is `puts`
    CLWL_RECORDS    optional: the folder of MQ's traffic records or, without CLWL_PUTS, of any puts
    CLWL_CONFORM    optional: `true` runs `clwl conform`, which needs MQ's traces or statistics
    CLWL_GATES      optional: a file or folder of your own gates
    CLWL_INVENTORY  optional: collect from these queue managers, and save replies in CLWL_LANDING
    CLWL_RETENTION  optional: delete the puts that are older than this age, such as 90d
    CLWL_PYTHON     optional: a Python with clwl installed, if the scheduler's has none

Each run loads the day before it. It waits up to six hours for CLWL_READY, or else for CLWL_PUTS, to
exist. To correct a day, export it again and clear its run.

Exit codes 1 (a verdict or a failed gate) and 2 (invalid input)
fail the run without a retry. Others are retried. The lake is maintained after a bad day too.
"""

import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from time import sleep
from zoneinfo import ZoneInfo

from airflow.sdk import dag, get_current_context, task

try:
    from airflow.sdk import CronTriggerTimetable
    from airflow.sdk.exceptions import AirflowException, AirflowFailException
except ImportError:  # Airflow 3.0 and 3.1
    from airflow.exceptions import AirflowException, AirflowFailException
    from airflow.timetables.trigger import CronTriggerTimetable

LAKE = os.environ.get("CLWL_LAKE", "/data/lake")
LANDING = os.environ.get("CLWL_LANDING", "/data/landing")
INVENTORY = os.environ.get("CLWL_INVENTORY", "")
PUTS = os.environ.get("CLWL_PUTS", "")
READY = os.environ.get("CLWL_READY", "")
HOUR = int(os.environ.get("CLWL_HOUR", "4"))
FEED = os.environ.get("CLWL_FEED", "puts")
RECORDS = os.environ.get("CLWL_RECORDS", "")
REPORTS = os.environ.get("CLWL_REPORTS", "/data/reports")
CONFORM = os.environ.get("CLWL_CONFORM", "").lower() == "true"
TIME_ZONE = os.environ.get("CLWL_TIME_ZONE", "")
GATES = os.environ.get("CLWL_GATES", "")
RETENTION = os.environ.get("CLWL_RETENTION", "")
PYTHON = os.environ.get("CLWL_PYTHON", sys.executable)
HOURS_TO_WAIT = 6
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


def wait_for_export(day: str) -> None:
    """Wait until the day's export exists, for up to HOURS_TO_WAIT after the run was due.

    The job then runs anyway, and reports what is missing. A URI cannot be checked here.
    """
    path = (READY or PUTS).replace("{day}", day)
    if not path or "://" in path:
        return
    start_of_day = datetime.fromisoformat(day).replace(tzinfo=ZoneInfo(TIME_ZONE or "UTC"))
    deadline = start_of_day + timedelta(days=1, hours=HOUR + HOURS_TO_WAIT)
    while not Path(path).exists() and datetime.now(UTC) < deadline:
        sleep(60)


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


def run_day(day: str) -> None:
    """Run a day's commands. The first failure is raised at the end, after the maintenance."""
    errors = []
    try:
        if INVENTORY:
            clwl("collect", INVENTORY, "--out", LANDING, "--allow-gaps")
        wait_for_export(day)
        clwl("daily", *daily_arguments(), *feed_arguments(day))
    except (AirflowException, AirflowFailException) as error:
        errors.append(error)

    maintain = ["maintain", "--expire-before", RETENTION] if RETENTION else ["maintain"]
    for words in [["conform"], maintain] if CONFORM else [maintain]:
        try:
            clwl(*words)
        except (AirflowException, AirflowFailException) as error:
            errors.append(error)
    if errors:
        raise errors[0]


@dag(
    dag_id="clwl",
    # With a cron string, `create_cron_data_intervals` would date each run a day earlier.
    schedule=CronTriggerTimetable(f"0 {HOUR} * * *", timezone=TIME_ZONE or "UTC"),
    start_date=datetime(2026, 1, 1, tzinfo=UTC),
    catchup=False,
    max_active_runs=1,
    default_args={"retries": 2, "retry_delay": timedelta(minutes=1)},
)
def clwl_dag() -> None:
    """Run the daily job, and maintain the lake."""

    # A lake allows one writer at a time, and a backfill ignores `max_active_runs`. This limit holds
    # for all runs, but only per task, so one task runs all of the commands.
    @task(max_active_tis_per_dag=1)
    def daily() -> None:
        run = get_current_context()["dag_run"]
        run_day(day_before(run.logical_date or run.run_after))  # A manual run may have no date.

    daily()


clwl_dag()
