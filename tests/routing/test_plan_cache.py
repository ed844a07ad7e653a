"""The facts of a run's plans are the same, whoever gathers them."""

import random
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from pyarrow.dataset import dataset
from pyspark.sql import DataFrame, SparkSession
from support.estates.small_worlds import message, qmgr, queue, rcvr, sender, tables
from support.lakes.templates import lake_with
from support.random_cases.seed import SEED
from support.random_cases.worlds import World, put_rows

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import SCTQ
from clwl_spark.routing.planning import facts
from clwl_spark.routing.planning.facts import (
    CURRENT,
    FACTS,
    PLAN_COLUMNS,
    PLANS,
    ROUTE_COLUMNS,
    ROUTES,
    SENDER_TABLES,
    SENDERS,
    build_facts,
    parse_facts,
)
from clwl_spark.routing.plans.plan_cache import PlanScope, gather_facts
from clwl_spark.tables import TABLES

pytestmark = [pytest.mark.full, pytest.mark.slow]


def _documents(facts: DataFrame | pa.Table) -> list[dict[str, Any]]:
    return facts.to_pylist() if isinstance(facts, pa.Table) else facts.collect()


def _through_spark(lake, in_use):
    """Gather as in a catalog, where this process cannot read large tables."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Lake, "dataset", lambda *_, **__: None)
        patch.setattr(facts, "rows_at_hand", lambda _: None)
        return gather_facts(lake, in_use)


ASSOCIATED = {
    "PLAIN": (SCTQ, qmgr("PLAIN")),
    "FORMER": ("XQ.OLD", qmgr("FORMER")),
    "EACH": (SCTQ, qmgr("EACH", defclxq="CHANNEL")),
    "NAMED": (SCTQ, queue("NAMED", "XQ", usage="XMITQ", clchname="TO.*")),
}
"""By queue manager: what its channel is associated with, and what it defines."""


def test_an_association_is_left_out_only_where_definitions_can_give_no_other(
    spark: SparkSession, tmp_path: Path
) -> None:
    names = list(ASSOCIATED)
    lake = lake_with(spark, tmp_path)
    defined = [rcvr("H"), queue("H", "Q", "K")]
    for name in names:
        xmitq, own = ASSOCIATED[name]
        defined += [rcvr(name), own, sender(name, "H", "RUNNING", xmitq=xmitq)]
    for table, rows in tables(*defined).items():
        put_rows(lake, table, rows)
    put_rows(lake, "messages", [message(x, "Q") for x in names])
    World(lake).route()
    waits_on = {x["qmgr"]: x["xmitq"] for x in lake.rows("outcomes")}
    assert waits_on == {x: ASSOCIATED[x][0] for x in names}
    in_use = PlanScope(["S1"])
    for found in (gather_facts(lake, in_use), _through_spark(lake, in_use)):
        about = {x["qmgr"]: parse_facts(x[FACTS])[SENDERS][0] for x in _documents(found.facts)}
        assert {x for x in names if not about[x].get(CURRENT)} == {"PLAIN"}


@pytest.mark.quick
def test_thousands_of_queue_managers_get_their_own_rows() -> None:
    names = [f"QM{at}" for at in range(3_000)]
    shuffled = random.Random(SEED).sample(names, len(names))
    plans = pa.table({"qmgr": shuffled} | dict.fromkeys(PLAN_COLUMNS, shuffled))
    routes = pa.table(dict.fromkeys(ROUTE_COLUMNS, shuffled * 2))
    routes = routes.append_column("eliminated_by", pa.nulls(routes.num_rows, pa.int32()))
    topology = {x: dataset(TABLES[x].arrow(TABLES[x].names).empty_table()) for x in SENDER_TABLES}
    documents = build_facts(plans, routes, topology).to_pylist()
    assert {row["qmgr"] for row in documents} == set(names)
    for row in documents:
        document = parse_facts(row[FACTS])
        assert document[PLANS] == {x: [row["qmgr"]] for x in PLAN_COLUMNS}, SEED
        assert document[ROUTES] == {x: [row["qmgr"]] * 2 for x in ROUTE_COLUMNS}, SEED
