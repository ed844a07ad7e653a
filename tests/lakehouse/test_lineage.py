"""Events of commands, by OpenLineage's own client into a file."""

import json
from types import SimpleNamespace

import pyarrow as pa
import pytest
from deltalake import write_deltalake

from clwl_spark.cli import main
from clwl_spark.lakehouse import lineage
from clwl_spark.lakehouse.lineage import reporting_lineage
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

TOLD = ("--set", "lineage=true", "--quiet")


@pytest.fixture
def events(tmp_path, monkeypatch):
    """What was told since it was last asked, in order."""
    file = tmp_path / "events.json"
    transport = {"type": "file", "log_file_path": str(file), "append": "true"}
    for name, value in transport.items():
        monkeypatch.setenv(f"OPENLINEAGE__TRANSPORT__{name.upper()}", value)

    def read():
        found = [json.loads(x) for x in file.read_text().splitlines()] if file.exists() else []
        file.unlink(missing_ok=True)
        return found

    return read


def names(datasets):
    return {x["name"].rpartition("/")[2] for x in datasets}


@pytest.mark.slow
def test_outputs_are_what_the_command_wrote_of_hops_too_and_not_what_others_did(
    events, spark, tmp_path
):
    lake = Lake(spark, str(tmp_path))
    with reporting_lineage("route", lake, ()):
        write_deltalake(lake.path("snapshots"), pa.table({"snapshot_id": ["S"]}))
        lake.create([MESSAGES])
    outputs = names(events()[1]["outputs"])
    assert outputs == {"messages"} | (set() if lake.is_embedded else {"snapshots"})


def test_a_command_that_is_interrupted_has_not_failed(events, spark, tmp_path):
    with (
        pytest.raises(KeyboardInterrupt),
        reporting_lineage("route", Lake(spark, str(tmp_path)), ()),
    ):
        raise KeyboardInterrupt
    assert [x["eventType"] for x in events()] == ["START", "ABORT"]


@pytest.mark.slow
@pytest.mark.usefixtures("spark")
def test_a_command_that_fails_tells_so_and_one_that_is_not_asked_tells_nothing(events, tmp_path):
    lake = ("--lake", str(tmp_path / "lake"))
    (tmp_path / "lake").mkdir()
    assert main(["route", *lake, *TOLD]) == 2
    assert [x["eventType"] for x in events()] == ["START", "FAIL"]
    assert main(["route", *lake, "--quiet"]) == 2
    assert events() == []


@pytest.mark.usefixtures("spark")
def test_a_server_that_does_not_answer_keeps_nobody_from_working(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("OPENLINEAGE__TRANSPORT__TYPE", "file")
    monkeypatch.setenv("OPENLINEAGE__TRANSPORT__LOG_FILE_PATH", str(tmp_path / "none" / "x"))
    monkeypatch.setenv("OPENLINEAGE__TRANSPORT__APPEND", "true")
    lake = ("--lake", str(tmp_path / "lake"))
    assert main(["init", *lake, "--set", "lineage=true", "--log", "text"]) == 0
    assert "untold=START" in capsys.readouterr().err


@pytest.mark.quick
@pytest.mark.parametrize(
    ("root", "expected"),
    [
        ("/data/lake", ("file", "/data/lake/hops")),
        ("file:///data/lake", ("file", "/data/lake/hops")),
        ("s3a://bucket/lake", ("s3://bucket", "lake/hops")),
        ("hdfs://node:8020/lake", ("hdfs://node:8020", "/lake/hops")),
    ],
)
def test_folders_have_the_names_that_other_producers_give_them(root, expected):
    assert lineage._dataset_name(Lake(None, root), "hops") == expected


@pytest.mark.quick
@pytest.mark.parametrize(
    ("root", "settings", "expected"),
    [
        (
            "main.mq",
            {"spark.sql.catalog.main.uri": "https://uc/api"},
            ("unitycatalog://uc", "main.mq.hops"),
        ),
        (
            "spark_catalog.mq",
            {"hive.metastore.uris": "thrift://a:9083,thrift://b:9083"},
            ("hive://a:9083", "mq.hops"),
        ),
        ("main.mq", {}, ("unitycatalog", "main.mq.hops")),
    ],
)
def test_a_catalog_is_named_by_its_server(root, settings, expected):
    lake = Lake(SimpleNamespace(conf=settings), root, in_catalog=True)
    assert lineage._dataset_name(lake, "hops", lineage._catalog_server(lake)) == expected
