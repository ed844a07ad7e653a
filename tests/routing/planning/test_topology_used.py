"""The topology that plans are made of has no key twice."""

import re

import pytest
from support.estates.small_worlds import at, queue, rcvr, seen_by, sender, tables
from support.lakes.templates import lake_with
from support.random_cases.worlds import put_rows

from clwl_spark.errors import LakeStateError
from clwl_spark.snapshots.snapshot import read_checked_topology

pytestmark = pytest.mark.full

Q = queue("A", "Q", "K")
BY_SNAPSHOT = {
    "FINE": (Q, queue("A", "q", "K"), queue("A", "Q", "J"), *seen_by("L", Q)),
    "ALSO FINE": (Q,),
    "THREE": (Q, Q, Q, rcvr("A"), rcvr("A", clwlwght=1), *[sender("L", "A", "RUNNING")] * 2),
    "FOUR": [queue("A", name) for name in "WXYZ" * 2],
}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    rows = tables(*(x for name, found in BY_SNAPSHOT.items() for x in at(name, *found)))
    names = ["queues", "cluster_channels", "channel_status"]
    made = lake_with(spark, tmp_path_factory.mktemp("twice"), names)
    for name in names:
        put_rows(made, name, rows[name])
    return made


def refusal(lake, snapshot_id):
    with pytest.raises(LakeStateError) as refused:
        read_checked_topology(lake, [snapshot_id])
    return str(refused.value)


def test_keys_that_differ_in_any_part_are_fine_whatever_other_snapshots_have(lake):
    assert read_checked_topology(lake, ["FINE", "ALSO FINE"]).queues.count() == 5


def test_each_key_that_is_repeated_is_named_with_its_count_be_its_rows_alike_or_not(lake):
    said = refusal(lake, "THREE")
    assert sorted(re.findall(r"(\w+) \(THREE, ([^)]*)\) (\d) times", said)) == [
        ("channel_status", "L, TO.A, CLUSSDR, A", "2"),
        ("cluster_channels", "*, A, TO.A, K", "2"),
        ("queues", "*, A, Q, K", "3"),
    ]
    assert "and more" not in said


def test_of_four_keys_three_are_named(lake):
    said = refusal(lake, "FOUR")
    assert said.count("2 times") == 3
    assert "2 times and more" in said
