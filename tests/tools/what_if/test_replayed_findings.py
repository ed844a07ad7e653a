"""A replay follows a backlog's MAXDEPTH, but not what else the same command changes."""

from types import SimpleNamespace

import pytest

from clwl_spark.tools.what_if.history import doubts


@pytest.mark.parametrize(
    ("keywords", "is_replayed"), [(("MAXDEPTH",), True), (("MAXDEPTH", "MAXMSGL"), False)]
)
def test_only_a_change_of_depth_needs_no_doubt(keywords, is_replayed):
    finding = SimpleNamespace(
        kind=doubts.Kind.NOT_CHECKED, qmgr="HUB", object="XMITQ", keywords=keywords
    )
    side = SimpleNamespace(stays={("HUB", "XMITQ"): []})
    assert doubts._is_replayed(finding, side) == is_replayed
