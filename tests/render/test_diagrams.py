import random
from itertools import combinations
from math import dist

import pytest

from clwl_spark.render.diagrams import layout_clusters


@pytest.mark.parametrize("seed", range(30))
def test_queue_managers_stand_apart_and_inside_exactly_their_clusters(seed):
    draw = random.Random(seed)
    names = "ABCD"[: draw.randint(1, 4)]
    clusters = {
        f"QM{n}": sorted(draw.sample(names, draw.randint(0, min(2, len(names)))))
        for n in range(draw.randint(1, 24))
    }
    positions, outlines = layout_clusters(clusters, draw.choice([None, "QM0"]))
    points = {name: (x["x"], x["y"]) for name, x in positions.items()}
    assert all(dist(*pair) >= 80 for pair in combinations(points.values(), 2))
    for name, (x, y) in points.items():
        around = [
            box["cluster"]
            for box in outlines
            if 0 < x - box["x"] < box["width"] and 0 < y - box["y"] < box["height"]
        ]
        assert sorted(around) == clusters[name]


def test_an_empty_snapshot_has_an_empty_map():
    assert layout_clusters({}) == ({}, [])
