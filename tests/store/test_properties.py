"""A lake keeps its properties, and a command reads them once."""

import pytest

from clwl_spark.store.lake import Lake
from clwl_spark.store.properties import read_property, write_property

pytestmark = pytest.mark.core


def test_a_property_is_replaced_and_leaves_the_others(spark, tmp_path):
    writer = Lake(spark, str(tmp_path))
    write_property(writer, "colour", "red")
    write_property(writer, "size", "9")
    write_property(writer, "colour", "blue")

    reader = Lake(spark, str(tmp_path))
    assert read_property(reader, "colour") == "blue"
    assert read_property(reader, "size") == "9"
    assert read_property(reader, "shape") is None


def test_a_property_that_was_missing_is_found_once_it_is_stored(spark, tmp_path):
    reader = Lake(spark, str(tmp_path))
    assert read_property(reader, "colour") is None
    assert list(tmp_path.iterdir()) == []

    write_property(Lake(spark, str(tmp_path)), "colour", "red")
    assert read_property(reader, "colour") == "red"
