"""A change in words against the changed topology written and routed, on the demo's cluster."""

import shutil
from collections import Counter
from datetime import UTC, datetime
from operator import itemgetter
from pathlib import Path

import pytest
from support.estates.topology_frames import write_snapshot

from clwl_spark.lakehouse.derived import route_with_hops
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.stored_snapshots.write import SnapshotRow
from clwl_spark.logs import ignore_progress
from clwl_spark.routing.options import RouteOptions
from clwl_spark.routing.paths.changes.apply import sides_from_snapshots
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.operations import NothingHitError
from clwl_spark.routing.paths.changes.parser import parse_change
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import Network
from clwl_spark.snapshots.comparison import CONFIGURATION_TABLES
from clwl_spark.tables import TABLES
from clwl_spark.tools.shared.mqsc.changes import apply_changes
from clwl_spark.tools.what_if.comparison import compare_by_replay

pytestmark = pytest.mark.full

EVER = datetime(1970, 1, 1, tzinfo=UTC)
OPTIONS = RouteOptions(state_partitions=2)
UNTOLD = ("snapshot_id", "source", "altered")


def copied(lake, folder):
    shutil.copytree(lake.root, folder)
    return Lake(lake.spark, str(folder))


def content(tables):
    """Rows of a snapshot's tables, less its name and where they are from."""
    told = {
        name: [x for x in TABLES[name].names if x not in UNTOLD] for name in CONFIGURATION_TABLES
    }
    return {name: Counter(map(tuple, tables[name].select(*told[name]).collect())) for name in told}


def snapshot_rows(lake, snapshot_id):
    tables = {name: lake.read_or_empty(name) for name in CONFIGURATION_TABLES}
    return {x: table.where(table.snapshot_id == snapshot_id) for x, table in tables.items()}


def routed(lake):
    """Counts of the puts at every hop, by request and end. A mere delivery is no further put."""
    route_with_hops(lake, OPTIONS, 8)
    hops = lake.rows("hops")
    request = itemgetter("at_qmgr", "object_name", "object_qmgr")
    end = itemgetter("reason", "dest_qmgr", "channel", "is_local", "dest_object")
    forwarded = {request(hop) for hop in hops if hop["hop"] > 1 and not hop["is_local"]}
    puts = [hop for hop in hops if hop["hop"] == 1 or request(hop) in forwarded]
    return Counter((*request(put), *end(put)) for put in puts)


def files_below(lake):
    return {path: path.stat().st_mtime_ns for path in Path(lake.root).rglob("*") if path.is_file()}


def changed(lake, *words):
    return apply_changes(lake, "demo", [parse_change(x) for x in words])


def answer(lake, words):
    sides = changed(lake, *words)
    before = files_below(lake)
    effect = Effect(Paths(Network(sides.original)), Network(sides.changed))
    found = compare_by_replay(lake, effect, (), OPTIONS, ignore_progress)
    assert files_below(lake) == before
    assert not list(Path(lake.root).rglob("what-if-*"))
    return sides, found


def assert_counts(moves, before, after):
    """Every count of an answer is that of the outcomes."""
    assert (moves.before, moves.after) == (sum(before.values()), sum(after.values()))
    for number, (side, counts) in enumerate((("before", before), ("after", after))):
        goes = {end: n for end, n in counts.items() if end[3] == 0}
        assert summed(moves.by_qmgr, side, "dest_qmgr") == grouped(goes, 4)
        remote = {end: n for end, n in goes.items() if end[5] is not None}
        assert summed(moves.by_channel, side, "dest_qmgr", "channel") == grouped(remote, 4, 5)
        keys = ("qmgr", "object_name", "object_qmgr", "dest_qmgr", "channel")
        assert summed(moves.by_object, side, *keys) == grouped(goes, 0, 1, 2, 4, 5)
        failed = {end: n for end, n in counts.items() if end[3] != 0}
        assert summed(moves.by_reason, side, "qmgr", "object_name", "object_qmgr", "reason") == (
            grouped(failed, 0, 1, 2, 3)
        )
        assert moves.failed[number] == sum(failed.values())
        busiest = moves.busiest[number]
        assert busiest[side] == max(grouped(remote, 4, 5).values())


def elsewhere(before, after):
    """How many outcomes go another way: what the ends of each request lose to others of it."""
    lost, gained = Counter(before) - Counter(after), Counter(after) - Counter(before)
    lost_by, gained_by = grouped(lost, 0, 1, 2), grouped(gained, 0, 1, 2)
    return sum(min(count, gained_by[request]) for request, count in lost_by.items())


def summed(rows, side, *names):
    found = Counter()
    for row in rows:
        found[tuple(row[name] for name in names)] += row[side]
    return +found


def grouped(counts, *positions):
    found = Counter()
    for end, count in counts.items():
        found[tuple(end[at] for at in positions)] += count
    return found


@pytest.fixture(scope="module")
def as_it_is(lake, tmp_path_factory):
    """Outcomes of the messages on the demo's topology."""
    found = copied(lake, tmp_path_factory.mktemp("demo") / "as-it-is")
    write_snapshot(found, SnapshotRow("now", EVER, "test"), snapshot_rows(found, "demo"))
    return routed(found)


INGESTED = {
    "ALTER CHANNEL(FREIGHT.DEPOT2) CHLTYPE(CLUSRCVR) CLWLWGHT(80)": "DEPOT2",
    "ALTER QALIAS(PARCEL.IN) TARGET(PARCEL.LABEL)": "SHOP1",
    "SUSPEND QMGR CLUSTER(FREIGHT)": "DEPOT1",
    "DEFINE QLOCAL(PARCEL.BOOK) CLUSTER(FREIGHT) DEFBIND(NOTFIXED)": "HUB2",
}


def tried(lake, folder, change):
    """The change in words, and a copy of the lake with the change as a snapshot in force."""
    other = copied(lake, folder / "lake")
    for text, qmgr in change.items():
        (folder / f"{qmgr}.mqsc").write_text(f"{text}\n")
    files = [folder / f"{qmgr}.mqsc" for qmgr in change.values()]
    ingest(other, files, "then", IngestSettings(EVER, observer="{stem}", base="demo"))
    return tuple(f"{text} ON {qmgr}" for text, qmgr in change.items()), other


@pytest.mark.slow
def test_a_change_has_the_definitions_and_routes_of_an_ingested_script(lake, as_it_is, tmp_path):
    words, other = tried(lake, tmp_path, INGESTED)
    sides, moves = answer(lake, words)
    assert content(sides.before) == content(snapshot_rows(other, "demo"))
    assert content(sides.after) == content(snapshot_rows(other, "then"))
    after = routed(other)
    assert_counts(moves, as_it_is, after)
    assert moves.moved == elsewhere(as_it_is, after) > 100


# ---- tables alone ------------------------------------------------------------------------------


def rows_changed(sides):
    """Rows that a change takes away and adds, by table, as dictionaries of what tells them."""
    before, after = content(sides.before), content(sides.after)
    found = {}
    for name in CONFIGURATION_TABLES:
        told = [x for x in TABLES[name].names if x not in UNTOLD]
        gone, new = before[name] - after[name], after[name] - before[name]
        if gone or new:
            found[name] = [
                sorted((dict(zip(told, row, strict=True)) for row in rows), key=repr)
                for rows in (gone, new)
            ]
    return found


@pytest.mark.slow
def test_what_an_owner_changes_is_seen_in_the_views_of_others(lake):
    """SHOP2 has shown how it sees HUB1's channel."""
    found = rows_changed(changed(lake, "ALTER CHANNEL(RETAIL.HUB1) CHLTYPE(CLUSRCVR) CLWLWGHT(7)"))
    assert found.keys() == {"cluster_channels"}
    gone, new = found["cluster_channels"]
    assert {x["observer"] for x in new} == {"*", "SHOP2"}
    assert {x["clwlwght"] for x in new} == {7}
    assert {(x["qmgr"], x["channel"]) for x in gone + new} == {("HUB1", "RETAIL.HUB1")}


def test_changes_act_in_their_order(lake):
    first, second = (f"ALTER QALIAS(PARCEL.IN) TARGET({x})" for x in ("PARCEL.LABEL", "TARIFF"))
    _, (row,) = rows_changed(changed(lake, first, second))["queues"]
    assert row["target"] == "TARIFF"


ANOTHER = (
    "DEFINE CHANNEL(FREIGHT.DEPOT1.B) CHLTYPE(CLUSRCVR) CONNAME('depot1b(1414)') CLUSTER(FREIGHT)"
)


@pytest.mark.slow
def test_a_channel_fails_that_an_earlier_change_defines(lake):
    sides = changed(lake, f"{ANOTHER} ON DEPOT1", "ENDMQM DEPOT1")
    _, new = rows_changed(sides)["channel_status"]
    found = {x["qmgr"]: x["status"] for x in new if x["channel"] == "FREIGHT.DEPOT1.B"}
    assert found["SHOP1"] == "RETRYING"
    assert set(found.values()) == {"RETRYING"}


@pytest.mark.parametrize(
    "words",
    [
        "ALTER CHANNEL(FREIGHT.DEPOT2) CHLTYPE(CLUSRCVR) CLWLWGHT(20)",
        "START CHANNEL(FREIGHT.DEPOT1) ON SHOP1",
        "RESUME QMGR(DEPOT1) CLUSTER(FREIGHT)",
    ],
)
def test_a_change_that_changes_nothing_is_refused(lake, words):
    with pytest.raises(NothingHitError, match="has no effect"):
        changed(lake, words)


def test_a_snapshot_alike_is_refused(lake):
    with pytest.raises(NothingHitError, match=r"demo with itself.*--snapshot"):
        sides_from_snapshots(lake, "demo", "demo")
