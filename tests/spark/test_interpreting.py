"""Queries on few rows do not get a cluster's number of tasks."""

import pytest

from clwl_spark.spark.conf import interpreting, with_settings

PARTITIONS = "spark.sql.shuffle.partitions"


@pytest.mark.spark
@pytest.mark.parametrize(("given", "used"), [("200", "16"), ("3", "3")])
def test_many_partitions_are_reduced_for_the_block(spark, given, used):
    with with_settings(spark, {PARTITIONS: given}):
        with interpreting(spark):
            assert spark.conf.get(PARTITIONS) == used
        assert spark.conf.get(PARTITIONS) == given


@pytest.mark.spark
def test_the_default_of_spark_is_reduced_too(spark):
    with with_settings(spark, {PARTITIONS: "3"}):  # restores the session's own value
        spark.conf.unset(PARTITIONS)
        with interpreting(spark):
            assert spark.conf.get(PARTITIONS) == "16"
