"""The tiers of the test suite: `make quick`, `make test` and `make test-full`.

A test runs in the tier that its marker names, and in every larger one. The most specific marker
counts: a parameter's, then the function's, then the module's.
"""

import pytest

TIERS = ("quick", "core", "full")
DAILY_JOB_TESTS = (
    "tests/checks/gates",
    "tests/commands/test_daily.py",
    "tests/e2e/test_daily_job.py",
    "tests/e2e/test_day_on_spark.py",
    "tests/e2e/test_one_number.py",
    "tests/e2e/test_recorded_week.py",
    "tests/pipeline",
    "tests/traffic/records/test_linking.py",
    "tests/traffic/test_timeline.py",
    "tests/traffic/test_timeline_definitions.py",
    "tests/traffic/test_timeline_statuses.py",
)
_EXPENSIVE_MARKERS = frozenset({"spark", "java", "network"})


def tier_of(item):
    """Return the smallest tier that runs a test. Only a unit test may leave out its marker."""
    markers = [x.name for node in item.listchain() for x in node.own_markers]
    if tiers := [x for x in markers if x in TIERS]:
        return tiers[-1]
    if "platforms" in markers:
        return "full"
    if "spark" in item.fixturenames or _EXPENSIVE_MARKERS.intersection(markers):
        raise pytest.UsageError(
            f"{item.nodeid} needs a session or the network, but has no tier. "
            f"Add one of these markers to it or to its module: {', '.join(TIERS)}."
        )
    return "quick"


def runs_in(item, tier):
    return TIERS.index(tier_of(item)) <= TIERS.index(tier)
