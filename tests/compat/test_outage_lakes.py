"""A lake that a release left in an outage continues, and its counts equal its detail."""

import duckdb
import pytest
from compat import release_hops, release_lake, release_outage
from compat.test_releases import RELEASES, unpacked
from deltalake import DeltaTable
from support.lakes.counted_progress import progress_of, stored_progress
from support.lakes.lake_rows import stored_rows
from support.miscounts import miscounted_messages

import clwl_spark as cw
from clwl_spark.lakehouse.backlogs.release import release_backlogs

OUTAGES = RELEASES / "outages"
WITHOUT_ENDINGS = ("4e7bed54", "5fe384c6")
"""These releases stored no dispositions, so only a restatement can follow their waits."""
DAY = 13
"""The puts that are sent through the gateway each day."""
TRACED = len(release_outage.TRACED_HOSTS)


def recorded_lakes():
    for archive in sorted(OUTAGES.glob("*.tar.xz")):
        yield pytest.param(archive, id=archive.name.removesuffix(".tar.xz"), marks=pytest.mark.full)


def choices(folder):
    hops = stored_rows(folder, "hops").select(["qmgr", "put_seq", "hop", "channel"])
    return {tuple(hop.values()) for hop in hops.to_pylist()}


@pytest.mark.slow
@pytest.mark.parametrize("archive", list(recorded_lakes()))
def test_the_next_day_ends_every_wait_once(spark, archive, tmp_path):
    folder = unpacked(archive, tmp_path)
    chosen = choices(folder)
    messages = release_lake.rows(folder / "messages").num_rows + DAY
    release_outage.ingest(folder, tmp_path, 4)
    release_hops.load(folder, tmp_path, 4)
    with cw.lake(folder, spark=spark) as lake:
        assert miscounted_messages(lake.tables).isEmpty()
        lake.route(hops=4)
        assert chosen < choices(folder)
        if archive.name.startswith(WITHOUT_ENDINGS):
            assert stored_progress(folder) == {"arrived": DAY, "unknown": messages - DAY}
            release_hops.clwl(folder, "restate", "--from", "2026-09-01")
        assert progress_of(lake) == {"arrived": messages - 2 * DAY, "arrived_late": 2 * DAY}
        assert stored_progress(folder) == {"arrived": messages - 2 * DAY, "arrived_late": 2 * DAY}
        assert miscounted_messages(lake.tables).isEmpty()
        cut = lake.ask("arrivals", until="2026-09-01T09:00:05Z")
        assert (cut["messages"][0], cut["arrived_late"][0]) == (5, 5)


@pytest.mark.full
@pytest.mark.slow
def test_waits_that_an_upgrade_counted_twice_are_corrected_without_a_new_choice(spark, tmp_path):
    folder = unpacked(OUTAGES / "bbc3ea2c-071c1c8c.tar.xz", tmp_path)
    right = {"arrived": DAY + TRACED, "arrived_late": DAY, "waiting": DAY}

    def held_choices():
        # The held tables get new columns, so their rows are compared and not their versions.
        names = ["qmgr", "put_seq", "held_path_id"]
        held = DeltaTable(folder / "held_messages").to_pyarrow_dataset().to_table(names).to_pylist()
        paths = DeltaTable(folder / "held_paths").to_pyarrow_dataset().to_table()
        steps = paths.select(["held_path_id", "step", "dest_qmgr", "ending_id"]).to_pylist()
        return sorted(held, key=str), sorted(steps, key=str), choices(folder)

    before = held_choices()
    with cw.lake(folder, spark=spark) as lake:
        lake.upgrade()
        assert progress_of(lake) == right
        assert not release_backlogs(lake.tables)
        assert lake.view("waits").where("no_other_route IS NOT NULL").count()
    assert stored_progress(folder) == right
    assert held_choices() == before


@pytest.mark.core
@pytest.mark.parametrize(
    ("table", "column"),
    [("loads", "load_id"), ("balance_history", "qmgr"), ("router_memory", "qmgr")],
)
def test_the_manuals_offline_recipe_filters_text_in_merged_tables(table, column, tmp_path):
    folder = unpacked(OUTAGES / "071c1c8c.tar.xz", tmp_path)
    values = release_lake.rows(folder / table)[column].to_pylist()
    rows = DeltaTable(folder / table).to_pyarrow_dataset().scanner()
    found = duckdb.from_arrow(rows).filter(f"{column} = '{values[0]}'").to_arrow_table()
    assert found.num_rows == values.count(values[0])
