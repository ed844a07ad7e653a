"""Every command gives a flow the same verdict, and a further fault never improves it."""

import json
from random import Random

import pytest
from support.estates.post_office import FAULTS, channel, depth, sender, texts, with_faults, write
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.analyses.diagnose.estate import diagnose_snapshot
from clwl_spark.commands import assert_, explain, trace
from clwl_spark.commands.assert_ import AssertOptions
from clwl_spark.commands.base.session import without_lake
from clwl_spark.commands.explain import ExplainOptions
from clwl_spark.commands.trace import TraceOptions
from clwl_spark.pipeline.files import open_files
from clwl_spark.settings import read_settings
from clwl_spark.snapshots.from_files import Files
from clwl_spark.web.flows import put_path

pytestmark = pytest.mark.full

ORDER = ["ok", "unknown", "harm"]


@pytest.fixture
def opened(spark, tmp_path):  # noqa: ARG001 - the context uses the running session
    with without_lake(read_settings(None, [], {}), "test") as empty:

        def open_texts(files):
            folder = write(tmp_path / str(len([*tmp_path.iterdir()])), files)
            context, rejects = open_files(empty, Files([folder]))
            assert not rejects
            return context

        yield open_texts


def agreed_verdict(context, folder, qmgr="SHOP", name="SEND"):
    """Return the flow's verdict and that of the whole diagnosis."""
    answers = (
        trace.run(context, TraceOptions(qmgr, name)),
        explain.run(context, ExplainOptions(qmgr, name)),
        put_path(context, TraceOptions(qmgr, name)),
    )
    diagnosis = diagnose_snapshot(context)
    own = (x for x in diagnosis.findings if any(y[:3] == (qmgr, name, "") for y in x.flows))
    verdicts = [x.to_json()["verdict"] for x in answers]
    verdicts.append(max((x.verdict for x in own), key=ORDER.index, default="ok"))
    assert len({*verdicts}) == 1, verdicts
    (rules := folder / "rules.yml").write_text(
        json.dumps({"assertions": [f"reachable({name} from {qmgr})"]})
    )
    (result,) = assert_.run(context, AssertOptions([rules])).to_json()["results"]
    assert (result["verdict"] == "PASSED") == (verdicts[0] == "ok")
    return verdicts[0], diagnosis.assessment.verdict


@pytest.mark.core
def test_the_healthy_estate_is_ok_everywhere(opened, tmp_path):
    assert agreed_verdict(opened(with_faults([])), tmp_path) == ("ok", "ok")


@pytest.mark.parametrize("fault", FAULTS, ids=lambda x: " ".join(x.text.split()[-3:]))
def test_each_fault_has_one_verdict(opened, tmp_path, fault):
    assert agreed_verdict(opened(with_faults([fault])), tmp_path) == (fault.verdict,) * 2


@pytest.mark.parametrize("case", range(max(2, CASES // 5)))
def test_commands_agree_and_adding_a_fault_never_improves_a_verdict(opened, tmp_path, case):
    faults, earlier = Random(f"{SEED}/{case}").sample(FAULTS, 4), ("ok", "ok")
    # Begin with the mild faults, or the first one would hide all the others.
    faults.sort(key=lambda x: ORDER.index(x.verdict))
    for count in range(2, len(faults) + 1):
        verdicts = agreed_verdict(opened(with_faults(faults[:count])), tmp_path)
        for now, before in zip(verdicts, earlier, strict=True):
            least = max(before, faults[count - 1].verdict, key=ORDER.index)
            assert ORDER.index(now) >= ORDER.index(least), faults[:count]
        earlier = verdicts


def test_a_fuller_dead_letter_queue_is_no_better(opened):
    name = "SYSTEM.DEAD.LETTER.QUEUE"  # No flow ends on it, unlike a queue of the user's own.
    script = [("GATE", f"DEFINE QLOCAL({name})\nALTER QMGR DEADQ({name})")]
    contexts = (opened(texts(script, [("GATE", depth(name, x, 0))])) for x in (0, 4999, 5000))
    assert [diagnose_snapshot(x).assessment.verdict for x in contexts] == [
        "ok",
        "unknown",
        "unknown",
    ]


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


def test_a_nonpersistent_message_is_discarded_where_a_persistent_one_blocks(spark, tmp_path):
    running = [
        ("SHOP", sender("RUNNING")),
        ("GATE", channel("K.DEPOT", "CLUSSDR", "DEPOT", "RUNNING")),
    ]
    commands = [("GATE", "ALTER QMGR DEADQ(' ')"), ("GATE", "ALTER QALIAS(ORDERS.IN) TARGET(GONE)")]
    lake = cw.lake(tmp_path / "lake", spark=spark)
    lake.ingest(
        write(tmp_path / "mq", texts(commands, running)), "S", valid_from="2026-01-01T00:00:00Z"
    )
    lines = [f"SHOP,{n},2026-01-02T00:00:00Z,SEND,{x}" for n, x in enumerate(["true", "false", ""])]
    lake.load(write_puts(tmp_path, "object_name,persistent", lines))
    lake.route(hops=2)
    rows = lake.tables.read("hops").where("disposition IS NOT NULL").orderBy("put_seq").collect()
    assert [x["disposition"] for x in rows] == ["blocking", "discarded", "blocking"]
    totals = lake.what_if("ALTER QALIAS(ORDERS.IN) TARGET(ORDERS)", method="plans").to_json()
    before = {x["disposition"]: x["before"] for x in totals["dispositions"] if x["before"]}
    assert before == {"blocking": 2, "discarded": 1}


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
