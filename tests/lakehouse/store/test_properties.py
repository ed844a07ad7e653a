"""A lake keeps its properties, and a command reads them once."""

import pytest

from clwl_spark.lakehouse.store.lake import Lake

pytestmark = pytest.mark.core


def test_a_property_is_replaced_and_leaves_the_others(spark, tmp_path):
    writer = Lake(spark, str(tmp_path))
    writer.write_property("colour", "red")
    writer.write_property("size", "9")
    writer.write_property("colour", "blue")

    reader = Lake(spark, str(tmp_path))
    assert reader.read_property("colour") == "blue"
    assert reader.read_property("size") == "9"
    assert reader.read_property("shape") is None


def test_a_property_that_was_missing_is_found_once_it_is_stored(spark, tmp_path):
    reader = Lake(spark, str(tmp_path))
    assert reader.read_property("colour") is None
    assert list(tmp_path.iterdir()) == []

    Lake(spark, str(tmp_path)).write_property("colour", "red")
    assert reader.read_property("colour") == "red"
