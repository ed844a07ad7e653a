"""A Dagster job that loads, routes, restates, checks and maintains a lake every day.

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
    CLWL_GATES      optional: a file or folder of your own gates
    CLWL_INVENTORY  optional: collect from these queue managers, and save replies in CLWL_LANDING
    CLWL_RETENTION  optional: delete the puts that are older than this age, such as 90d
    CLWL_PYTHON     optional: a Python with clwl installed, if the scheduler's has none

Each run loads the day in its tag `day`, or else yesterday. It waits up to six hours for
CLWL_READY, or else for CLWL_PUTS, to exist. To correct a day, export it again and re-execute its
run.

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

from dagster import (
    DagsterRunStatus,
    DefaultScheduleStatus,
    Definitions,
    Failure,
    In,
    Nothing,
    OpDefinition,
    OpExecutionContext,
    RetryPolicy,
    RunRequest,
    RunsFilter,
    ScheduleEvaluationContext,
    SkipReason,
    in_process_executor,
    job,
    op,
    schedule,
)

LAKE = os.environ.get("CLWL_LAKE", "/data/lake")
LANDING = os.environ.get("CLWL_LANDING", "/data/landing")
INVENTORY = os.environ.get("CLWL_INVENTORY", "")
REPORTS = os.environ.get("CLWL_REPORTS", "/data/reports")
PUTS = os.environ.get("CLWL_PUTS", "")
READY = os.environ.get("CLWL_READY", "")
HOUR = int(os.environ.get("CLWL_HOUR", "4"))
FEED = os.environ.get("CLWL_FEED", "puts")
RECORDS = os.environ.get("CLWL_RECORDS", "")
TIME_ZONE = os.environ.get("CLWL_TIME_ZONE", "")
GATES = os.environ.get("CLWL_GATES", "")
RETENTION = os.environ.get("CLWL_RETENTION", "")
PYTHON = os.environ.get("CLWL_PYTHON", sys.executable)
HOURS_TO_WAIT = 6
NOT_WORTH_A_RETRY = (1, 2)
BAD_DAY = 1
UNDER_WAY = [DagsterRunStatus.QUEUED, DagsterRunStatus.STARTING, DagsterRunStatus.STARTED]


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


def clwl(*words: str, tolerated: int = 0) -> OpDefinition:
    """An op that runs a command on the lake, without a shell, after another one.

    It returns the exit code if that is 0 or `tolerated`, and otherwise fails.
    """

    @op(name=words[0], ins={"after": In(Nothing)}, retry_policy=RetryPolicy(2, delay=60))
    def run(context: OpExecutionContext) -> int:
        command = [PYTHON, "-m", "clwl_spark", *words, "--lake", LAKE, "--log", "json"]
        command.append(f"--set=time_zone={TIME_ZONE}")
        if words[0] == "daily":
            day = context.run.tags.get("day") or day_before(datetime.now(UTC))
            wait_for_export(day)
            command += feed_arguments(day)
        code = subprocess.run(command, check=False).returncode
        if code not in (0, tolerated):
            raise Failure(
                f"clwl {words[0]} exited with code {code}",
                allow_retries=code not in NOT_WORTH_A_RETRY,
            )
        return code

    return run


@op(ins={"after": In(Nothing)})
def passed(code: int) -> None:
    """Fail the run at its end if `daily` reported a bad verdict or a failed gate."""
    if code:
        raise Failure(f"clwl daily exited with code {code}", allow_retries=False)


@job(executor_def=in_process_executor)  # each op starts its own process
def clwl_job() -> None:
    """Run the daily job."""
    run_daily = clwl("daily", *daily_arguments(), tolerated=BAD_DAY)
    if INVENTORY:
        collected = clwl("collect", INVENTORY, "--out", LANDING, "--allow-gaps")()
        code = run_daily(collected)
    else:
        code = run_daily()
    expiry = ["--expire-before", RETENTION] if RETENTION else []
    maintained = clwl("maintain", *expiry)(code)
    passed(code=code, after=maintained)


@schedule(
    job=clwl_job,
    cron_schedule=f"0 {HOUR} * * *",
    execution_timezone=TIME_ZONE or "UTC",
    default_status=DefaultScheduleStatus.STOPPED,
)
def daily(context: ScheduleEvaluationContext) -> RunRequest | SkipReason:
    """Start a run every day unless one is in progress: a lake allows one writer at a time."""
    wanted = RunsFilter(job_name=clwl_job.name, statuses=UNDER_WAY)
    if context.instance.get_runs(wanted, limit=1):
        return SkipReason("another run is in progress")
    return RunRequest(tags={"day": day_before(context.scheduled_execution_time)})


defs = Definitions(jobs=[clwl_job], schedules=[daily])
