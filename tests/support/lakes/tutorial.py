"""The lake of the tutorial's three days, and what the view `traffic` has for its Tuesday."""

from pathlib import Path

from pyspark.sql import SparkSession

import clwl_spark as cw
from support.lakes.served_lakes import run
from support.lakes.templates import template

TUESDAY = {"since": "2026-09-22", "until": "2026-09-23"}


def tutorial_lake(_session: SparkSession) -> Path:
    """Return the lake, which tests must not change."""
    folder = template("tutorial", lambda folder: run(folder / "lake", "demo", "--tutorial", folder))
    return folder / "lake"


def tuesdays_traffic(lake: Path) -> list[dict]:
    with cw.lake(lake) as opened:
        return [row.asDict() for row in opened.view("traffic", **TUESDAY).collect()]
