"""Which paths the planner of backlogs selects, and where it ends them."""

import pytest

from clwl_spark.lakehouse.backlogs.graph import _Copy, _Put, holding_places
from clwl_spark.routing.paths.channels import Link
from clwl_spark.routing.paths.model import MAX_HOPS

CLUSTER_LINK = Link("GATE", "SHARED", "TO.EAST", "EAST")
SENDER_LINK = Link("SHOP", "XMIT", "", "GATE")


@pytest.mark.parametrize(
    ("blockable", "fillable", "places"),
    [
        ({(CLUSTER_LINK, 3)}, set(), {("GATE", "TO.EAST", 3)}),
        ({(SENDER_LINK, 0), (SENDER_LINK, 1)}, set(), {("SHOP", "XMIT", 0), ("SHOP", "XMIT", 1)}),
        (set(), {("GATE", "SHARED", 2)}, {("GATE", "SHARED", 2)}),
        ({(SENDER_LINK, 2)}, {("SHOP", "XMIT", 2)}, {("SHOP", "XMIT", 2)}),
    ],
)
def test_a_block_holds_only_its_channel_but_a_full_queue_holds_all_its_channels(
    blockable, fillable, places
):
    assert holding_places(blockable, fillable) == places


@pytest.mark.parametrize(
    ("hop", "is_copy", "is_last"),
    [
        (2, False, False),
        (3, False, True),
        (4, False, True),
        (3, True, False),
        (2 + MAX_HOPS, True, False),
        (3 + MAX_HOPS, True, True),
    ],
)
def test_a_path_ends_at_the_hop_limit_and_a_copy_goes_further(hop, is_copy, is_last):
    copy = _Copy("SUB", 1.0, fallback=None) if is_copy else None
    put = _Put({"hop": hop}, position=0, arrival="", traits=None, copy=copy)
    assert put.reaches(hop_limit=3) is is_last
