"""Where a lake is: the names of its tables, its checkpoints, and who may write there."""

import pytest

from clwl_spark.errors import EngineError, LakeStateError, UsageError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.protocol import open_table
from clwl_spark.lakehouse.store.spark_tables import name_in_catalog, name_of_folder
from clwl_spark.tables import LEDGER

pytestmark = pytest.mark.full


@pytest.mark.parametrize("end", ["", "/", "//"])
@pytest.mark.parametrize("root", ["/data/lake", "lake", "s3://bucket/lake"])
def test_slashes_at_the_end_of_a_lake_change_no_name(spark, root, end):
    place = Lake(spark, root + end)
    assert place.path("hops") == f"{root}/hops"
    assert place.checkpoint_root == f"{root}/_checkpoints"
    assert place.sql_name("hops") == f"delta.`{root}/hops`"


@pytest.mark.parametrize(("root", "in_catalog"), [("/data/lake", False), ("main.mq", True)])
def test_checkpoints_are_where_the_setting_says(spark, root, in_catalog):
    place = Lake(spark, root, in_catalog, checkpoints="s3://other/points/")
    assert place.checkpoint_root == "s3://other/points"


def test_a_relative_folder_may_have_a_colon(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Lake(spark, str(tmp_path / "lake-06:00")).create([LEDGER])
    assert open_table("lake-06:00/_clwl_ledger") is not None


def test_a_catalog_has_no_folder_for_checkpoints_and_names_the_setting(spark):
    with pytest.raises(LakeStateError, match=r"main\.mq is in a catalog, .* --set checkpoints"):
        _ = Lake(spark, "main.mq", in_catalog=True).checkpoint_root


def test_each_part_of_a_name_in_a_catalog_is_quoted_by_itself(spark):
    place = Lake(spark, "my-catalog.select", in_catalog=True)
    assert place.sql_name("hops") == "`my-catalog`.`select`.`hops`"
    assert name_in_catalog("mq", "runs") == "`mq`.`runs`"


def test_sql_reads_the_name_of_a_folder_as_that_folder(spark):
    folders = ["/a b/runs", "/a.b/runs", "/a`b/runs", "/``/runs", "/x`; DROP TABLE y; --", "/Ü'\""]
    names = [name_of_folder(x).removeprefix("delta.") for x in folders]
    assert spark.sql("SELECT " + ", ".join(f"1 AS {x}" for x in names)).columns == folders


@pytest.mark.parametrize(
    ("root", "in_catalog", "is_here"),
    [
        ("/data/lake", False, True),
        ("main.mq", False, True),
        ("main.mq", True, False),
        ("hdfs://node/lake", False, False),
        ("file:///data/lake", False, False),
    ],
)
def test_this_process_reads_folders_and_neither_catalogs_nor_other_uris(
    spark, root, in_catalog, is_here
):
    assert Lake(spark, root, in_catalog).uses_delta_rs is is_here


@pytest.mark.parametrize("root", ["s3://b/lake", "S3A://b/lake", "gs://b/l", "abfss://c@a/lake"])
def test_it_reads_object_stores_where_no_apache_spark_is_in_use(spark, root):
    assert Lake(spark, root).uses_delta_rs


@pytest.mark.parametrize(("below", "why"), [("", "it is a file"), ("lake", "Not a directory")])
def test_a_lake_where_a_file_is_is_refused_and_the_file_stays(spark, tmp_path, below, why):
    file = tmp_path / "notes"
    file.write_text("mine")
    with pytest.raises(UsageError, match=f"cannot be written: {why}; choose another folder"):
        Lake(spark, str(file / below)).create([LEDGER])
    assert file.read_text() == "mine"


@pytest.mark.parametrize("name", ["a[1]", "a|b", "a%20b"])
def test_a_name_that_delta_rs_misreads_is_refused_with_both_ways_out(spark, tmp_path, name):
    lake = Lake(spark, str(tmp_path / name))
    with pytest.raises(EngineError, match=r"\(rename it\); use --engine spark") as refused:
        lake.frame_as_of(LEDGER.name, 0)
    assert str(tmp_path / name) in str(refused.value)
