"""Run a clwl command for one day, as the task `daily` of databricks.yml.

Databricks can insert a run's own date into a task's parameters, but not the day before it. So this
script puts the job parameter `day`, or else the last day that has ended, in place of {day}.
"""

import argparse
import sys
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from clwl_spark.cli import task

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--day", help="the day to load; blank = the last one that has ended")
parser.add_argument("--started", type=int, help="the run's start, in milliseconds since 1970")
parser.add_argument("--time-zone", help="time zone of the queue managers; blank = UTC")
parser.add_argument("command", nargs=argparse.REMAINDER, help="the command and its options")
arguments = parser.parse_args()

started = datetime.fromtimestamp(arguments.started / 1000, ZoneInfo(arguments.time_zone or "UTC"))
day = arguments.day or (started.date() - timedelta(days=1)).isoformat()
sys.argv = ["clwl", *(word.replace("{day}", day) for word in arguments.command)]
task()
