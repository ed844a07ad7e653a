"""Every command gives a flow the same verdict."""

import json
import re

import pytest
from support.estates.post_office import FAULTS, depth, texts, with_faults, write

import clwl_spark as cw
from clwl_spark.cli.base.session import without_lake
from clwl_spark.lakehouse.ingest.in_memory import FILES_SNAPSHOT_ID, open_files
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.verdicts import assess
from clwl_spark.settings import read_settings
from clwl_spark.snapshots.from_files import Files
from clwl_spark.tools.assertions import command as assert_
from clwl_spark.tools.assertions.command import AssertOptions
from clwl_spark.tools.diagnose.estate import diagnose_snapshot
from clwl_spark.tools.explain import command as explain
from clwl_spark.tools.explain.command import ExplainOptions
from clwl_spark.tools.explorer.flows import put_path
from clwl_spark.tools.trace import command as trace
from clwl_spark.tools.trace.command import TraceOptions

pytestmark = [pytest.mark.full, pytest.mark.slow]

ORDER = ["ok", "unknown", "harm"]
ESTATE_NAMES = re.compile(r"\b(SHOP|GATE|DEPOT|K|gate|depot)\b")
"""The queue managers, cluster and hosts, which must differ between the copies of the estate."""


@pytest.fixture
def opened(spark, tmp_path):  # noqa: ARG001 - the context uses the running session
    with without_lake(read_settings(None, [], {}), "test") as empty:

        def open_texts(files):
            folder = write(tmp_path / str(len([*tmp_path.iterdir()])), files)
            context, rejects = open_files(empty, Files([folder]))
            assert not rejects
            return context

        yield open_texts


def diagnosed_verdict(diagnosis, qmgr, name):
    """Return the worst verdict among the findings that affect a flow."""
    verdicts = [
        finding.verdict
        for finding in diagnosis.findings
        if any(flow[:3] == (qmgr, name, "") for flow in finding.flows)
    ]
    return max(verdicts, key=ORDER.index, default="ok")


def are_reachable(context, folder, senders, name):
    rules = folder / "rules.yml"
    facts = [f"reachable({name} from {qmgr})" for qmgr in senders]
    rules.write_text(json.dumps({"assertions": facts}))
    results = assert_.run(context, AssertOptions([rules])).to_json()["results"]
    return [result["verdict"] == "PASSED" for result in results]


def agreed_verdict(context, folder, qmgr="SHOP", name="SEND"):
    """Return the flow's verdict and that of the whole diagnosis."""
    answers = (
        trace.run(context, TraceOptions(qmgr, name)),
        explain.run(context, ExplainOptions(qmgr, name)),
        put_path(context, TraceOptions(qmgr, name)),
    )
    diagnosis = diagnose_snapshot(context)
    verdict = diagnosed_verdict(diagnosis, qmgr, name)
    assert [answer.to_json()["verdict"] for answer in answers] == [verdict] * len(answers)
    assert are_reachable(context, folder, [qmgr], name) == [verdict == "ok"]
    return verdict, diagnosis.assessment.verdict


def agreed_verdicts(opened, folder, fault_lists):
    """Return the verdict on SEND for each list of faults. All the estates are in one snapshot."""
    files = {}
    for number, faults in enumerate(fault_lists):
        numbered = rf"\g<0>{number}"
        for name, text in with_faults(faults).items():
            files[ESTATE_NAMES.sub(numbered, name)] = ESTATE_NAMES.sub(numbered, text)
    context = opened(files)
    senders = [f"SHOP{number}" for number in range(len(fault_lists))]
    diagnosis = diagnose_snapshot(context)
    verdicts = [diagnosed_verdict(diagnosis, qmgr, "SEND") for qmgr in senders]

    paths = Paths(open_network(context.source, FILES_SNAPSHOT_ID))
    flows = paths.flows(Put(qmgr, "SEND") for qmgr in senders)
    assert [assess(flow).verdict for flow in flows.values()] == verdicts
    reachable = are_reachable(context, folder, senders, "SEND")
    assert reachable == [verdict == "ok" for verdict in verdicts]
    return verdicts


def test_each_fault_has_one_verdict(opened, tmp_path):
    verdicts = agreed_verdicts(opened, tmp_path, [[fault] for fault in FAULTS])
    assert dict(zip(FAULTS, verdicts, strict=True)) == {fault: fault.verdict for fault in FAULTS}


@pytest.mark.core
def test_a_stray_queue_without_a_reader_is_harm_everywhere(opened, tmp_path):
    files = texts([("GATE", "DEFINE QLOCAL(ORDERS)")], [("GATE", depth("ORDERS", 300, 0))])
    assert agreed_verdict(opened(files), tmp_path, "GATE", "ORDERS") == ("harm", "harm")


def test_a_remote_queue_without_a_queue_manager_is_refused(opened):
    context = opened(texts([("GATE", "DEFINE QREMOTE(NEAR) RNAME(ORDERS)")]))
    (end,) = trace.run(context, TraceOptions("GATE", "NEAR")).to_json()["dispositions"]
    assert (end["disposition"], end["reason"], end["object"]) == ("refused", 2087, "NEAR")


def test_a_remote_queue_that_names_its_own_queue_manager_is_delivered_with_a_doubt(opened):
    script = "DEFINE QLOCAL(HERE)\nDEFINE QREMOTE(NEAR) RNAME(HERE) RQMNAME(GATE)"
    context = opened(texts([("GATE", script)]))
    answer = trace.run(context, TraceOptions("GATE", "NEAR")).to_json()
    assert [x["disposition"] for x in answer["dispositions"]] == ["delivered"]
    assert (answer["verdict"], [x["object"] for x in answer["doubts"]]) == ("unknown", ["NEAR"])


def write_puts(folder, header, lines):
    (folder / "puts.csv").write_text("\n".join([f"qmgr,put_seq,put_time,{header}", *lines, ""]))
    return folder / "puts.csv"


def test_a_bound_handle_fails_once_its_alias_is_put_disabled(spark, tmp_path):
    lake = cw.lake(tmp_path / "lake", spark=spark)
    for day, state in enumerate(["ENABLED", "DISABLED", "ENABLED"], 1):
        files = texts([("GATE", f"ALTER QALIAS(ORDERS.IN) DEFBIND(OPEN) PUT({state})")])
        lake.ingest(
            write(tmp_path / str(day), files), str(day), valid_from=f"2026-01-01T0{day}:00:00Z"
        )
    lines = [f"GATE,{n},2026-01-01T0{n}:30:00Z,ORDERS.IN,7" for n in (1, 2, 3)]
    lake.load(write_puts(tmp_path, "object_name,open_id", lines))
    lake.route(hops=2)
    rows = lake.tables.read("outcomes").orderBy("put_seq").collect()
    assert [(x["reason"], x["bound"]) for x in rows] == [(0, False), (2051, True), (0, True)]
