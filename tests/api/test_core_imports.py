"""Routing a DataFrame loads only the core, the daily job no tool, and a reader no job."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

TOPOLOGY = Path(__file__).parents[2] / "data/samples/tutorial/monday/dumps"
JOB = """
import json, sys
import pandas as pd
import clwl_spark as cw

def loaded():
    modules = [module for name, module in sys.modules.items() if name.startswith("clwl_spark.")]
    return {module.__name__: sum(1 for _ in open(module.__file__, "rb")) for module in modules}

put = dict(qmgr="SHOP1", put_seq=1, put_time="2026-09-14T09:00:00Z", object_name="PARCEL.IN")
with cw.topology(sys.argv[1]) as topology:
    before_gates = loaded()
    hops = cw.route(pd.DataFrame([put]), topology)
    assert hops.where("disposition = 'delivered'").count() == 1
    assert "great_expectations" not in sys.modules
    cw.check(hops, topology, fail_on="never").raise_if_failed()
    print(json.dumps([before_gates, loaded()]))
"""
TOOLS = {"cli", "tools"}
LAKE = {"lakehouse"}


def packages(modules):
    return {name.split(".")[1] for name in modules}


@pytest.mark.full
def test_routing_and_checking_a_dataframe_load_no_tool():
    printed = subprocess.check_output([sys.executable, "-c", JOB, TOPOLOGY], text=True)
    before_gates, after_check = json.loads(printed)
    assert packages(before_gates) & (TOOLS | LAKE) == set()
    assert sum(before_gates.values()) <= 60_000
    assert packages(after_check) & TOOLS == set()


DAILY = """
import json, sys
import clwl_spark as cw

with cw.lake("lake", create=True) as lake:
    result = lake.daily(sys.argv[1], sys.argv[2])
    assert result.to_json()["verdict"] == "ok" and repr(result)
print(json.dumps([name for name in sys.modules if name.startswith("clwl_spark.")]))
"""


@pytest.mark.core
def test_a_healthy_day_loads_no_tool(tmp_path):
    command = [sys.executable, "-c", DAILY, TOPOLOGY, TOPOLOGY.with_name("records")]
    modules = json.loads(subprocess.check_output(command, text=True, cwd=tmp_path))
    assert "clwl_spark.lakehouse.daily" in modules
    assert "tools" not in packages(modules)
    assert "clwl_spark.snapshots.collect.client" not in modules


READER = """
import json, sys
from clwl_spark.cli import main

assert main([*sys.argv[1:], "--lake", "lake", "--engine", "embedded"]) in (0, 1)
print(json.dumps(list(sys.modules)))
"""
NOT_FOR_READERS = {
    "great_expectations",
    "clwl_spark.lakehouse.backlogs.simulation",
    "clwl_spark.lakehouse.ingest.ingest",
    "clwl_spark.lakehouse.job",
    "clwl_spark.lakehouse.route.commit",
    "clwl_spark.tools.diagnose",
    "clwl_spark.tools.what_if.sweep",
}


@pytest.mark.full
@pytest.mark.slow
def test_a_question_and_a_what_if_load_neither_the_job_nor_other_analyses(tmp_path):
    job = [sys.executable, "-c", DAILY, TOPOLOGY, TOPOLOGY.with_name("records")]
    subprocess.check_output(job, cwd=tmp_path)
    change = "ALTER QALIAS(PARCEL.IN) PUT(DISABLED) ON HUB1"
    for arguments in (["ask", "causes"], ["what-if", "--change", change]):
        command = [sys.executable, "-c", READER, *arguments]
        printed = subprocess.check_output(command, text=True, cwd=tmp_path)
        modules = json.loads(printed.splitlines()[-1])
        assert NOT_FOR_READERS.intersection(modules) == set(), arguments
