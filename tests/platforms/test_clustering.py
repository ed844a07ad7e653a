"""Tables that `clwl ddl --clustered` has clustered are routed and compacted to the same rows."""

import json
from collections import Counter

import pytest
from support.random_cases.worlds import World, comparable

from clwl_spark.cli import main

pytestmark = pytest.mark.spark


def test_routing_goes_on_after_they_are_put_in_order(spark, tmp_path, capsys):
    world = World.random(spark, tmp_path, 11, 2, "v9")
    at = ["--lake", world.lake.root, "--json"]
    assert main(["ddl", "--clustered", *at]) == 0
    for statement in json.loads(capsys.readouterr().out)["alter"]:
        spark.sql(statement)
    for batch in (0, 1):
        world.append("messages", world.batch(batch), files=2)
        assert world.route().messages == len(world.batch(batch)) > 0
        assert main(["maintain", *at]) == 0
    assert world.outcomes() == Counter(comparable(y) for x in (0, 1) for y in world.expected(x))
    for table in ("messages", "outcomes"):
        (detail,) = spark.sql(f"DESCRIBE DETAIL {world.lake.sql_name(table)}").collect()
        assert (detail.clusteringColumns, detail.numFiles) == (["put_time", "qmgr"], 1)
