"""The flow: judged, published or quarantined, told, and routing continues with what is valid."""

import pyarrow as pa
import pytest
from deltalake import write_deltalake
from lakehouse.validate.gate_worlds import changed, rows_of
from lakehouse.validate.mutants import MUTANTS
from pyspark.sql import functions as F
from support.estates.small_worlds import snapshot
from support.lakes.templates import copy_of, lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.cli import main
from clwl_spark.errors import InputError
from clwl_spark.lakehouse.validate.results import GateVerdict
from clwl_spark.lakehouse.validate.validate import ValidationSettings, validate_snapshot
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.tables import SNAPSHOTS, TABLES, TOPOLOGY

pytestmark = pytest.mark.full

BAD = ("queues.clwlrank", "duplicate-qmid", "bind-on-open")


@pytest.fixture(scope="module")
def worlds():
    """A good one, and one with two errors and a warning."""
    bad = [change for gate in BAD for change in MUTANTS[gate][0]]
    return {"GOOD": rows_of(changed()), "BAD": rows_of(changed(*bad))}


@pytest.fixture(scope="module")
def shared_lake(spark, worlds, tmp_path_factory):
    """GOOD from noon on, BAD an hour later, both said to be valid; topology without constraints."""
    lake = lake_with(spark, tmp_path_factory.mktemp("validate"), [SNAPSHOTS.name])
    for hours, (name, world) in enumerate(worlds.items()):
        put_rows(lake, SNAPSHOTS.name, [snapshot(name, hours)[1] | {"being_written": False}])
        for table, found in world.arrow.items():
            if table not in TABLES:
                continue
            named = pa.array([name] * found.num_rows, pa.string())
            rows = found.drop(["snapshot_id"]).append_column("snapshot_id", named)
            write_deltalake(lake.path(table), rows.select(found.column_names), mode="append")
    return lake


@pytest.fixture
def lake(shared_lake, tmp_path):
    return copy_of(shared_lake, tmp_path)


@pytest.mark.slow
def test_a_snapshot_beyond_memory_is_judged_by_spark(lake):
    report = validate_snapshot(lake, "BAD", ValidationSettings(in_memory_rows=3))
    assert {x.gate for x in report.having(GateVerdict.FAILED)} == set(BAD)
    assert {x.engine for x in report.results} == {"spark"}


@pytest.mark.fault(9)
def test_an_empty_snapshot_fails(lake):
    put_rows(lake, SNAPSHOTS.name, [snapshot("EMPTY")[1] | {"being_written": False}])
    report = validate_snapshot(lake, "EMPTY")
    assert report.status == "QUARANTINED"
    assert {x.gate for x in report.having(GateVerdict.FAILED)} == {
        "queue_managers.some",
        "cluster_channels.some",
    }


@pytest.mark.slow
@pytest.mark.fault(9)
def test_a_half_written_snapshot_is_invisible(lake):
    bad = lake.read("snapshots").where("snapshot_id = 'BAD'")
    half = {"status": F.lit("QUARANTINED"), "being_written": F.lit(True)}
    lake.merge("snapshots", bad.withColumns(half))
    with pytest.raises(InputError, match="partly written"):
        validate_snapshot(lake, "BAD")
    with pytest.raises(InputError, match="no snapshot 'NONE'"):
        validate_snapshot(lake, "NONE")
    assert validate_snapshot(lake).subject == "GOOD"
    assert snapshot_catalog(lake).passed_over() == []


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--outcomes", "--observed"], "--outcomes and --observed cannot be combined"),
        (["--outcomes", "--snapshot", "S"], "--snapshot cannot be combined"),
        (["--on-failure", "sh 'x"], "Quote it as you would in a shell"),
    ],
)
def test_words_that_do_not_go_together_are_refused(words, said, capsys, tmp_path):
    assert main(["validate", "--lake", str(tmp_path), *words]) == 2
    assert said in capsys.readouterr().err


@pytest.mark.quick
def test_the_topology_tables_have_suites():
    suites = {x.name for x in TOPOLOGY}
    from clwl_spark.lakehouse.validate.results import GateScope  # noqa: PLC0415
    from clwl_spark.lakehouse.validate.suites import load_gates  # noqa: PLC0415

    gates = load_gates(GateScope.TOPOLOGY)
    assert {x.table for x in gates.expectations} >= suites
