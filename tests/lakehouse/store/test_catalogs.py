"""A catalog that would forget what it is given is refused before Java starts."""

import subprocess
import sys
from unittest.mock import Mock

import pytest
from pyspark.errors import PySparkException

from clwl_spark.errors import LakeStateError, MissingSchemaError, UsageError
from clwl_spark.lakehouse.store.delta_tables import DeltaTables
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.spark_tables import require_permanent_catalog
from clwl_spark.spark.conf import private_session
from clwl_spark.tables import MESSAGES
from clwl_spark.tables.backlogs import HELD_PATHS

KEPT = {
    "spark.sql.catalogImplementation": "hive",
    "spark.sql.warehouse.dir": "/data/warehouse",
    "spark.hadoop.hive.metastore.uris": "thrift://metastore:9083",
}


@pytest.mark.full
def test_a_session_of_its_own_refuses_what_it_would_forget(tmp_path):
    words = [sys.executable, "-m", "clwl_spark", "init", "--catalog", "spark_catalog.mq"]
    env = {"PATH": "/usr/bin:/bin", "JAVA_HOME": str(tmp_path)}
    done = subprocess.run(words, env=env, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 2
    assert "spark_catalog has no metastore" in done.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("lacking", KEPT)
def test_the_built_in_catalog_needs_a_metastore_and_a_folder(monkeypatch, lacking):
    monkeypatch.delenv("SPARK_CONF_DIR", raising=False)
    require_permanent_catalog("spark_catalog.mq", KEPT)
    with pytest.raises(UsageError, match=r"sql\.warehouse\.dir"):
        require_permanent_catalog(
            "spark_catalog.mq", {x: y for x, y in KEPT.items() if x != lacking}
        )


def test_another_catalog_has_to_be_known(monkeypatch):
    monkeypatch.delenv("SPARK_CONF_DIR", raising=False)
    with pytest.raises(
        UsageError, match=r"catalog main is not configured.* Set sql\.catalog\.main"
    ):
        require_permanent_catalog("main.mq", KEPT)
    require_permanent_catalog("main.mq", {"spark.sql.catalog.main": "org.example.Catalog"})
    require_permanent_catalog("", {})
    monkeypatch.setenv("SPARK_CONF_DIR", "/etc/spark")
    require_permanent_catalog("main.mq", {})


@pytest.mark.full
def test_a_table_that_cannot_be_created_is_named_as_this_lake_stores_it(spark, monkeypatch):
    monkeypatch.setattr(
        DeltaTables, "_create_or_upgrade", Mock(side_effect=PySparkException("no right"))
    )
    lake = Lake(spark, "main.mq", in_catalog=True)
    with pytest.raises(LakeStateError, match=r"main\.mq\.messages cannot .* prints$"):
        lake.create([MESSAGES])
    # An upgraded lake has no prefix, but `clwl ddl` prints one.
    with pytest.raises(LakeStateError, match=r"mq\.held_paths cannot .* the name held_paths"):
        lake.delta_tables.create([HELD_PATHS])


def test_a_schema_that_is_not_there_is_told_with_its_sql():
    said = str(MissingSchemaError("main.mq", "no right"))
    assert "could not be created (no right)" in said
    assert said.endswith("CREATE SCHEMA `main`.`mq`")


@pytest.mark.full
@pytest.mark.spark
def test_a_session_without_deltas_catalog_is_told_which_settings_it_lacks(spark):
    with private_session(spark) as plain:
        plain.conf.unset("spark.sql.catalog.spark_catalog")
        lake = Lake(plain, "spark_catalog.default", in_catalog=True)
        with pytest.raises(LakeStateError, match=r"spark\.sql\.catalog\.spark_catalog=.*Delta"):
            lake.create([MESSAGES])
