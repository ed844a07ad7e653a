"""The reason for a share that is close to the host's weight."""

from types import SimpleNamespace

import pytest

from clwl_spark.lakehouse.answers.share_reasons import Received, explain_share
from clwl_spark.lakehouse.answers.standings import Standing

STANDING = Standing("CLWLWGHT 50", 0.5, channels=1, weight=50)
EVEN = SimpleNamespace(
    fair_shares={"A": 0.5, "B": 0.5},
    standings={"A": STANDING, "B": STANDING},
    standing=lambda _: STANDING,
    leeway=lambda _: 2,
    host_behind=None,
)


@pytest.mark.parametrize(
    ("of_a", "of_b", "kind"),
    [
        ((6, 0, 0), (5, 0, 0), "weights"),
        ((500, 3, 0), (497, 0, 0), "weights"),
        ((50, 49, 0), (50, 49, 0), "bound"),
        ((3, 2, 0), (0, 0, 0), "bound"),
        ((7, 0, 2), (3, 0, 0), "moved"),
        ((3, 0, 3), (0, 0, 0), "moved"),
        ((20, 0, 20), (20, 0, 20), "weights"),
    ],
)
def test_the_weights_explain_only_what_the_balancing_chose(of_a, of_b, kind):
    received = {
        host: Received(dict(zip(("messages", "bound", "rerouted"), counts, strict=True)))
        for host, counts in (("A", of_a), ("B", of_b))
    }
    totals = Received.sum_of(received)
    for host, own in received.items():
        assert explain_share(host, own, totals, EVEN, is_caught_up=False)[0] == kind
