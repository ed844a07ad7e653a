"""Rows of one queue manager under a later text: moves, memberships, and what counts as changed."""

import pytest

from clwl_spark.mq.read.records import SourcedRow
from clwl_spark.mq.read.texts import parse_file
from clwl_spark.snapshots.cluster_moves import (
    fill_memberships,
    move_between_clusters,
    new_repository_keys,
)
from clwl_spark.snapshots.qmgr_rows import row_key
from clwl_spark.snapshots.reading import as_table, count_changes

MONDAY, TUESDAY = "2026-09-14 08.00.00", "2026-09-15 08.00.00"


def queue(cluster, observer="*", **more):
    row = {"observer": observer, "qmgr": "QM1", "queue": "Q", "cluster": cluster}
    return "queues", row | more


def channel(cluster, observer="*", **more):
    row = {"observer": observer, "qmgr": "QM1", "channel": f"{cluster}.QM1", "cluster": cluster}
    return "cluster_channels", {**row, "qmtype": None, "suspended": None, **more}


def keyed(*rows):
    return {row_key(table, row): row for table, row in rows}


def told(row, **how):
    return SourcedRow(*row, "later.mqsc", 1, **how)


def moved(before, *later, merging=False):
    rows = keyed(*before)
    move_between_clusters(rows, "QM1", later, merging=merging)
    return rows


def test_an_object_leaves_the_clusters_that_a_text_no_longer_has_it_in():
    others = (queue("J", queue="OTHER"), queue("J", "QM2"))
    found = moved([queue("J"), queue("K"), *others], told(queue("K")))
    assert found == keyed(queue("K"), *others)


def test_a_whole_definition_takes_nothing_along():
    assert moved([queue("J", clwlrank=4)], told(queue("K"))) == {}


def test_what_is_told_in_part_takes_its_attributes_to_each_new_cluster():
    later = [told(queue(cluster), partial=True) for cluster in "KM"]
    found = moved([queue("J", clwlrank=4)], *later)
    assert found == keyed(queue("K", clwlrank=4), queue("M", clwlrank=4))


def test_one_cluster_more_has_the_attributes_of_the_lowest_that_stays():
    before = [queue("K", clwlrank=2), queue("J", clwlrank=1)]
    found = moved(before, *(told(queue(cluster), partial=True) for cluster in "JKM"))
    assert found == keyed(*before, queue("M", clwlrank=1))


@pytest.mark.parametrize(
    ("altered", "stamp", "stays"),
    [
        (TUESDAY, MONDAY, True),
        (MONDAY, TUESDAY, False),
        (MONDAY, MONDAY, False),
        (TUESDAY, "", False),
        (None, MONDAY, False),
    ],
)
def test_a_row_stays_only_where_mq_says_that_it_is_the_newer_one(altered, stamp, stays):
    found = moved([queue("J", altered=altered)], told(queue("K"), stamp=stamp, partial=True))
    assert [row["cluster"] for row in found.values()] == ["J" if stays else "K"]


@pytest.mark.parametrize(("merging", "cluster"), [(False, "K"), (True, "J")])
def test_the_own_display_moves_with_a_later_text_and_not_with_a_merged_one(merging, cluster):
    found = moved([queue("J"), queue("J", "QM1")], told(queue("K"), partial=True), merging=merging)
    assert found == keyed(queue("K"), queue(cluster, "QM1"))


def test_neither_a_display_nor_a_text_that_does_not_show_the_cluster_moves_anything():
    before = [queue("J"), queue("J", "QM2")]
    assert moved(before, told(queue("K", "QM2"))) == keyed(*before)
    assert moved(before, told(queue(""), shown=frozenset({"queue"}))) == keyed(*before)


def memberships(text, *channels):
    rows = keyed(*channels)
    fill_memberships(rows, parse_file(text, "qm1.mqsc", "QM1").states)
    return [(row["qmtype"], row["suspended"]) for row in rows.values()]


def test_a_channel_that_is_only_displayed_has_what_texts_say_of_its_cluster():
    text = "ALTER QMGR REPOS(K)\nSUSPEND QMGR CLUSTER(J)\n"
    found = memberships(text, channel("K", "QM1"), channel("J", "QM1"))
    assert found == [("REPOS", None), ("NORMAL", True)]


def test_what_is_shown_or_defined_or_of_another_view_is_left_as_it_is():
    text = "ALTER QMGR REPOS(K)\nSUSPEND QMGR CLUSTER(K)\n"
    shown = channel("K", "QM1", qmtype="NORMAL", suspended=False)
    assert memberships(text, shown) == [("NORMAL", False)]
    others = (channel("K"), channel("K", "QM1"), channel("K", "QM2"))
    assert memberships(text, *others) == [(None, None)] * 3


def test_a_text_that_says_nothing_of_repositories_leaves_that_open():
    assert memberships("DEFINE QLOCAL(Q)\n", channel("K", "QM1")) == [(None, None)]


FULL, PARTIAL = channel("K", qmtype="REPOS"), channel("K", qmtype="NORMAL")


@pytest.mark.parametrize(
    ("before", "after", "is_new"),
    [
        ([], [FULL], True),
        ([PARTIAL], [FULL], True),
        ([FULL], [FULL], False),
        ([], [channel("K", "QM1", qmtype="REPOS"), PARTIAL], True),
        ([], [channel("K", "QM1", qmtype="NORMAL"), FULL], False),
        ([], [FULL, channel("K", "QM1")], True),
        ([], [channel("K", "QM2", qmtype="REPOS")], False),
        ([], [channel("K", qmgr="QM2", qmtype="REPOS")], False),
    ],
)
def test_a_new_repository_speaks_for_what_it_shows_of_others_in_that_cluster(before, after, is_new):
    shown = queue("K", "QM1", qmgr="QM2")
    rows = keyed(*after, shown, queue("J", "QM1", qmgr="QM2"), queue("K", "QM1"), queue("K"))
    found = new_repository_keys(rows, {"cluster_channels": [x for _, x in before]}, "QM1")
    assert found == ({row_key(*shown)} if is_new else set())


def changed(before, after):
    names = {table for table, _ in (*before, *after)}
    return count_changes(
        *(
            {x: as_table(x, [row for table, row in side if table == x]) for x in names}
            for side in (before, after)
        )
    )


def test_changes_are_counted_by_table_and_a_move_is_one_row_less_and_one_more():
    before = [queue("J"), queue("M"), queue("N"), channel("K", clwlwght=10)]
    assert changed(before, [queue("K"), queue("N"), channel("K")]) == {
        "queues": {"added": 1, "removed": 2, "changed": 0},
        "cluster_channels": {"added": 0, "removed": 0, "changed": 1},
    }


@pytest.mark.parametrize(
    ("said", "is_change"),
    [
        ({"source": "other.mqsc:9", "altered": TUESDAY}, False),
        ({"clwlrank": 0, "put_enabled": True, "defbind": "OPEN", "target": ""}, False),
        ({"put_enabled": False}, True),
        ({"clwluseq": "LOCAL"}, True),
    ],
)
def test_neither_a_default_that_is_said_nor_a_row_s_place_is_a_change(said, is_change):
    plain, other = [queue("K")], [queue("K", **said)]
    assert bool(changed(plain, other)) is bool(changed(other, plain)) is is_change
