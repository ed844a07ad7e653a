"""A session of Spark that a command starts suits what the command reads."""

import pytest

from clwl_spark.cli.work import ROUTED, TOPOLOGY_TABLES, Writes, _suited
from clwl_spark.delta.sessions import Engine, EngineChoice
from clwl_spark.spark.local_settings import ROWS_BEYOND_JAVA, SMALL_WORK

CASES = {
    "few rows": (100, "snapshots", ROUTED, SMALL_WORK),
    "millions of statuses": (9_000_000, "snapshots", TOPOLOGY_TABLES, {}),
    "explain in a catalog": (None, "snapshots", TOPOLOGY_TABLES, ROWS_BEYOND_JAVA),
    "what-if in a catalog": (None, "snapshots", ROUTED, {}),
    "route in a catalog": (None, "messages", TOPOLOGY_TABLES, {}),
    "maintain in a catalog": (None, "snapshots", (), {}),
}


@pytest.mark.parametrize(("rows", "needs", "reads", "wanted"), CASES.values(), ids=CASES)
def test_java_keeps_its_second_compiler_where_many_rows_may_come(rows, needs, reads, wanted):
    assert _suited(EngineChoice(Engine.SPARK, rows=rows), needs, reads, Writes()) == wanted
