"""A session's settings change for a block, and suit queries on few rows."""

import pytest

from clwl_spark.spark.conf import interpreting, with_settings

pytestmark = pytest.mark.full

SET = "spark.sql.session.timeZone"
UNSET = "spark.sql.maxMetadataStringLength"


def test_settings_are_again_what_they_were_and_unset_ones_unset(spark):
    with with_settings(spark, {SET: "Asia/Tokyo", UNSET: "77"}):
        assert (spark.conf.get(SET), spark.conf.get(UNSET)) == ("Asia/Tokyo", "77")
    assert (spark.conf.get(SET), spark.conf.get(UNSET, None)) == ("UTC", None)


def test_blocks_of_two_threads_may_end_in_the_order_that_they_began(spark):
    first, second = with_settings(spark, {UNSET: "77"}), with_settings(spark, {UNSET: "88"})
    first.__enter__()
    with second:
        first.__exit__(None, None, None)
        assert spark.conf.get(UNSET) == "88"
    assert spark.conf.get(UNSET, None) is None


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
