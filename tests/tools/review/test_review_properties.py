"""Reviews of random changes, compared with tracing everything."""

from dataclasses import replace
from random import Random

import pytest
from support.estates.generated import Estate, write_scripts
from support.random_cases.seed import CASES as ALL_CASES
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.network import open_network
from clwl_spark.snapshots.comparison import effective_values
from clwl_spark.snapshots.definitions import DEFINING_TABLES
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.table_source import MemoryTables

pytestmark = [pytest.mark.full, pytest.mark.slow]

CASES = max(1, ALL_CASES // 30)
ABOUT_FLOWS = {"stopped", "diverted", "unconfirmed", "no_reader", "shifted", "repaired"}


def arrivals(flow):
    return {x: share for x, share in flow.endings.items() if x.has_arrived}


@pytest.mark.parametrize("case", range(CASES))
def test_it_finds_exactly_the_flows_that_differ_and_backs_out(spark, tmp_path, monkeypatch, case):
    # As in a large estate, follow only the puts that the change is thought to affect.
    monkeypatch.setattr("clwl_spark.tools.review.review._SMALL_ESTATE", 0)
    random = Random(SEED + case)
    estate, _ = Estate(random.randint(8, 16), SEED + case).with_faults(random.randint(0, 2))
    changes = [estate.random_change(random) for _ in range(random.randint(1, 4))]
    folders = [estate.write(tmp_path / "a"), estate.changed(*changes).write(tmp_path / "b")]
    given = (
        {"script": write_scripts(tmp_path / "s", *changes)} if case % 2 else {"after": folders[1]}
    )
    review = cw.review(folders[0], back_out=tmp_path / "undo", **given).value

    start, end = (read_snapshot([x]).tables for x in folders)
    networks = [open_network(MemoryTables(spark, tables=x), "files") for x in (start, end)]
    puts = {x for network in networks for x in entry_points(network)}
    # After a change, a channel's old RUNNING status no longer outweighs its definition.
    networks[1] = replace(networks[1], baseline=networks[0])
    old, new = (Paths(x).flows(puts) for x in networks)
    differing = {
        x
        for x in puts
        if (old[x].endings, old[x].eventual, old[x].problems)
        != (new[x].endings, new[x].eventual, new[x].problems)
    }
    assert {x.put for x in review.flows if x.is_changed} == differing, SEED
    # A new name that works, and a flow that only fails differently, need no finding.
    moved = {x for x in puts if arrivals(old[x]) and arrivals(old[x]) != arrivals(new[x])}
    reported = {x.put for y in review.concerns if y.kind in ABOUT_FLOWS for x in y.flows}
    assert moved <= reported <= differing, SEED
    lost = {
        x for x in puts if sum(arrivals(new[x]).values()) < sum(arrivals(old[x]).values()) - 1e-6
    }
    assert lost <= {x.put for y in review.concerns if y.verdict == "harm" for x in y.flows}, SEED

    assert review.back_out.verified, SEED
    restored = read_snapshot([tmp_path / "undo"], base=end).tables if review.changes else end
    for table in DEFINING_TABLES:
        assert effective_values(table).pairs(start[table], restored[table]) == [], SEED
