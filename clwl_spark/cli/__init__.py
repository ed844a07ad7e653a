"""The commands of `clwl`; `commands` declares them, so that `--help` starts no Spark."""

from clwl_spark.cli.entry import app, job, main, program, task

__all__ = ["app", "job", "main", "program", "task"]
