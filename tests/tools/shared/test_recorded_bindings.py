"""A replay keeps the recorded bindings that a change leaves valid, and simulates the others."""

from collections import Counter

import pytest
from support.estates.outage_estate import at
from support.lakes.replayed_days import NEW_PAIR_HOST, NOT_EAST, build_bound_day, counts

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    folder = tmp_path_factory.mktemp("bound")
    build_bound_day(spark, folder)
    with cw.lake(folder / "lake", spark=spark) as opened:
        yield opened


def test_history_moves_a_binding_that_the_change_rules_out(lake):
    result = lake.what_if_history("ALTER QLOCAL(FIXED) PUT(DISABLED) ON WEST", until=at(100))
    assert counts(result, "after") == (60, 0, 0, 0)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (NEW_PAIR_HOST, [16, 8, 60 + 16]),
    ],
)
def test_many_recorded_opens_follow_new_hosts_and_weights(lake, change, expected):
    """WEST also has the 60 messages of the two handles that are bound to it."""
    result = lake.what_if(change, NOT_EAST, method="replay").to_json()
    found = Counter({row["dest_qmgr"]: row["after"] for row in result["by_queue_manager"]})
    assert [found["EAST"], found["NORTH"], found["WEST"]] == pytest.approx(expected, abs=1)
