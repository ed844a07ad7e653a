"""Figures of a lake for Prometheus and OpenTelemetry are those of its tables."""

import json
import re
import shutil
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from string import Template

import pytest
import yaml
from lakehouse.questions.asking import all_rows, comparable
from prometheus_client.parser import text_string_to_metric_families
from support.estates.small_worlds import NOON, message, qmgr, queue, rcvr, tables
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.publish.publishing import publish
from clwl_spark.lakehouse.questions.running import question_sources
from clwl_spark.lakehouse.questions.sql import find_question
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.settings import read_settings
from clwl_spark.tools.metrics.command import parse_address
from clwl_spark.tools.metrics.metrics import read_lake_metrics

pytestmark = pytest.mark.full

CONF = Path(__file__).parents[3] / "conf" / "monitoring"
WORLD = tables(
    qmgr("GATE"), qmgr("QM1"), qmgr("QM2"), rcvr("GATE"), rcvr("QM1"), rcvr("QM2"),
    queue("QM1", "Q", "K"), queue("QM2", "Q", "K"),
)  # fmt: skip
PUTS = [message("GATE", "Q", n) for n in range(1, 21)]
PUTS += [message("GATE", "NOWHERE", n) for n in range(21, 24)]
PUTS += [message("GATE", None, 24)]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    found = routed_lake(spark, tmp_path_factory.mktemp("metrics"), WORLD, PUTS, hops=0)
    put_rows(found, "messages", [message("GATE", "Q", n) for n in range(25, 30)])
    return found


def values(text):
    """{(name, labels)} of a text that Prometheus' own parser reads."""
    return {
        (sample.name, *sorted(sample.labels.items())): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def test_prometheus_reads_what_the_tables_say(lake, capsys):
    capsys.readouterr()
    assert main(["metrics", "--lake", lake.root]) == 0
    found = values(capsys.readouterr().out)
    engine = next(dict(x[1:])["engine"] for x in found if x[0] == "clwl_runs_total")
    assert found["clwl_runs_total", ("engine", engine)] == 1
    assert found["clwl_messages_taken_total", ("engine", engine)] == 24
    assert found["clwl_outcomes_total", ("reason", "0")] == 20
    assert found["clwl_outcomes_total", ("reason", "2085")] == 3
    assert sum(n for x, n in found.items() if x[0] == "clwl_rejected_messages") == 1
    assert found["clwl_backlog_messages",] == 5
    assert found["clwl_run_unfinished", ("engine", engine)] == 0
    assert found["clwl_snapshots", ("status", "VALID")] == 1


def test_addresses(lake, capsys):
    assert parse_address("9464") == ("127.0.0.1", 9464)
    assert parse_address("0.0.0.0:80") == ("0.0.0.0", 80)  # noqa: S104
    assert parse_address("[::1]:80") == ("::1", 80)
    for text in ("", "x", "h:", "h:0", "70000"):
        with pytest.raises(UsageError, match="invalid --serve"):
            parse_address(text)
    assert main(["metrics", "--lake", lake.root, "--serve", "1", "--format", "otlp"]) == 2
    assert "cannot be combined with --out or --format" in capsys.readouterr().err


@pytest.mark.slow
def test_alerts_and_the_dashboard_name_figures_that_there_are(lake):
    assert main(["validate", "--lake", lake.root]) in (0, 1)
    rules = yaml.safe_load((CONF / "alerts.yml").read_text(encoding="utf-8"))
    asked = [x["expr"] for group in rules["groups"] for x in group["rules"]]
    board = json.loads((CONF / "grafana.json").read_text(encoding="utf-8"))
    asked += [x["expr"] for panel in board["panels"] for x in panel["targets"]]
    page = (CONF.parents[1] / "docs" / "how-to" / "maintain.md").read_text(encoding="utf-8")
    there = {f"{x.name}_total" if x.grows else x.name for x in read_lake_metrics(lake).figures}
    named = {name for text in asked for name in re.findall(r"clwl_\w+", text)}
    told = set(re.findall(r"`(clwl_\w+)`", page))
    # These two exist only while they have something to count.
    assert named - {"clwl_gate_failing", "clwl_tolerated_rows"} <= there
    assert told >= there | named


def panels_of_views(lake, since, until):
    """The rows of each panel of the dashboard over the views, for a time range."""
    board = json.loads((CONF / "grafana-views.json").read_text(encoding="utf-8"))
    moments = {"__from": int(since.timestamp() * 1000), "__to": int(until.timestamp() * 1000)}
    found = {}
    for panel in board["panels"]:
        sql = Template(panel["targets"][0]["rawSql"].replace("${schema}.", "")).substitute(moments)
        question = replace(find_question("failures"), sql=sql)
        with question_sources(lake, [question]) as named:
            rows = comparable(all_rows(named, question))
        found[panel["title"]] = [tuple(x.values()) for x in rows]
    return found


@pytest.mark.slow
def test_the_dashboard_over_the_tables_shows_the_hours_of_its_time_range(lake, tmp_path):
    lake = Lake(lake.spark, str(shutil.copytree(lake.root, tmp_path / "lake")))
    publish(Context(lake, read_settings()))
    hour = timedelta(hours=1)
    panels = panels_of_views(lake, NOON + hour / 2, NOON + hour)
    assert [row[:3] for row in panels.pop("Verdicts")] == [(NOON.date(), "", "harm")]
    shares = panels.pop("Largest deviations from CLWLWGHT")
    assert [(row[2], *row[4:7]) for row in shares] == [(x, 10, 0.5, 0.5) for x in ("QM1", "QM2")]
    assert panels == {
        "Where messages go": [(NOON, "(unknown)", 20)],
        "Did not arrive": [(NOON, "REFUSED", 3)],
        "Busiest hosts": [("Q", x, 0, 0) for x in ("QM1", "QM2")],
    }
    next_day = panels_of_views(lake, NOON + 24 * hour, NOON + 25 * hour)
    assert not any(next_day.values())
