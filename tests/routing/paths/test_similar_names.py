"""The search for a misspelled name."""

import random
from difflib import get_close_matches

import pytest
from support.random_cases.seed import SEED

from clwl_spark.routing.paths.root_causes import closest_name


@pytest.mark.quick
def test_ruling_names_out_early_changes_no_suggestion():
    rng = random.Random(SEED)
    letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ.0123"
    known = ["".join(rng.choices(letters, k=rng.randint(3, 30))) for _ in range(60)]
    suggested = 0
    for original in known * 5:
        typed = list(original)
        for _ in range(rng.randint(1, 4)):
            at = rng.randrange(len(original))
            typed[at] = rng.choice(["", rng.choice(letters), typed[at] + rng.choice(letters)])
        name = "".join(typed)
        of_similar_length = [other for other in known if abs(len(other) - len(name)) <= 1]
        expected = "".join(get_close_matches(name, of_similar_length, n=1, cutoff=0.85))
        assert closest_name(name, known) == expected, name
        suggested += bool(expected)
    assert suggested
