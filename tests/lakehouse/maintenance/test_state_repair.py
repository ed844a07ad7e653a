"""`clwl state repair`: what was lost of a batch is routed again, to the same rows."""

import json
import shutil
from datetime import timedelta
from typing import Any

import pytest
from support.lakes.checked import mark_checked
from support.lakes.damaged_lakes import lose_newest_commit, restore, set_column, tables
from support.lakes.routed import Routed

from clwl_spark.cli import main
from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.maintenance.repair import repair
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.runs.progress import find_losses
from clwl_spark.lakehouse.store.lake import Lake

pytestmark = [pytest.mark.full, pytest.mark.slow]

LOST = ("outcomes", "rejected_messages", "router_memory")
BATCHES = 3
FIRST_HOPS = True


def repaired(lake: Lake, **options: Any) -> list[tuple[int, tuple[str, ...]]]:
    found = repair(lake, RouteOptions(**options), lambda *_: None)
    return [(x.batch_id, x.tables) for x in found]


@pytest.mark.parametrize("table", LOST)
def test_repair_restores_the_newest_batch_of_a_table(
    lake: Lake, routed: Routed, table: str
) -> None:
    lose_newest_commit(lake, table)
    assert tables(lake) != routed.expected
    (batch,) = find_losses(lake).batches
    assert repaired(lake) == [(batch, (table,))]
    assert tables(lake) == routed.expected
    assert find_losses(lake).batches == []
    assert route(lake, RouteOptions()).messages == 0


def test_repair_recreates_a_deleted_table(lake: Lake, routed: Routed) -> None:
    for table in (*LOST, "route_plans"):
        shutil.rmtree(lake.path(table))
    lake.overwrite("balance_history", lake.arrow_rows("balance_history", []))
    assert [x for x, _ in repaired(lake)] == [0, 1, 2]
    assert tables(lake) == routed.expected


def test_repair_restores_tables_that_lost_different_batches(lake: Lake, routed: Routed) -> None:
    restore(lake, "router_memory", routed.after[1])
    restore(lake, "outcomes", routed.after[0])
    assert repaired(lake) == [(1, ("outcomes",)), (2, ("outcomes", "router_memory"))]
    assert tables(lake) == routed.expected


def test_repair_fails_with_other_options_than_the_batch_had(lake: Lake) -> None:
    lose_newest_commit(lake, "outcomes")
    # A repair uses the recorded value, so only an unknown one can be wrong.
    set_column(lake, "runs", "binding_ttl", None)
    before = tables(lake)
    remedy = r"gave different results .*binding_ttl, exit and message_exit"
    with pytest.raises(LakeStateError, match=remedy):
        repaired(lake, binding_ttl=timedelta(microseconds=1))
    assert tables(lake) == before


def test_the_command_lists_the_repaired_batches(capsys: Any, lake: Lake) -> None:
    lose_newest_commit(lake, "outcomes")
    words = ["state", "repair", "--lake", lake.root]
    assert main(["route", "--lake", mark_checked(lake).root]) == 2
    assert "clwl state repair" in capsys.readouterr().err
    assert main([*words, "--json"]) == 0
    (one,) = json.loads(capsys.readouterr().out)["repaired"]
    assert (one["batch_id"], one["tables"]) == (2, ["outcomes"])
    assert main(words) == 0
    assert "0 batch(es) routed again" in capsys.readouterr().out
