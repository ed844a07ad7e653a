"""The tiers of the test suite: `make quick`, `make test`, `make test-cheap`, `make test-full`.

A test runs in the tier that its marker names, and in every larger one. The most specific marker
counts: a parameter's, then the function's, then the module's. The tier `cheap` has no marker of its
own: it adds the `full` tests that are not `slow`, and need neither a JVM nor the network.
"""

import pytest

TIERS = ("quick", "core", "cheap", "full")
DAILY_JOB_TESTS = (
    "tests/cli/commands/test_daily.py",
    "tests/e2e/test_daily_job.py",
    "tests/e2e/test_day_on_spark.py",
    "tests/e2e/test_one_number.py",
    "tests/lakehouse/backlogs",
    "tests/lakehouse/counts",
    "tests/lakehouse/coverage",
    "tests/lakehouse/events",
    "tests/lakehouse/ingest",
    "tests/lakehouse/runs",
    "tests/lakehouse/maintenance",
    "tests/lakehouse/restate",
    "tests/lakehouse/route",
    "tests/lakehouse/summary",
    "tests/lakehouse/test_bad_nights.py",
    "tests/lakehouse/test_run_settings.py",
    "tests/lakehouse/test_time_zone.py",
    "tests/lakehouse/validate",
    "tests/lakehouse/views",
    "tests/lakehouse/load/records/test_linking.py",
    "tests/lakehouse/load/test_timeline.py",
    "tests/lakehouse/load/test_timeline_definitions.py",
    "tests/lakehouse/load/test_timeline_statuses.py",
)
_EXPENSIVE_MARKERS = frozenset({"spark", "java", "network", "slow"})


def tier_of(item):
    """Return the smallest tier that runs a test. Only a unit test may leave out its marker."""
    markers = [marker.name for node in item.listchain() for marker in node.own_markers]
    named_tiers = [name for name in markers if name in TIERS]
    is_expensive = not _EXPENSIVE_MARKERS.isdisjoint(markers)
    if not {"platforms", "soak", "spark35"}.isdisjoint(markers):
        return "full"
    if named_tiers:
        tier = named_tiers[-1]
        return "cheap" if tier == "full" and not is_expensive else tier
    if is_expensive or "spark" in item.fixturenames:
        raise pytest.UsageError(
            f"{item.nodeid} needs a session or the network, or is slow, but has no tier. "
            "Add one of these markers to it or to its module: quick, core, full."
        )
    return "quick"


def runs_in(item, tier, skipped_tier=None):
    """Return whether a test belongs to a tier, and not to a smaller one that has already run."""
    position = TIERS.index(tier_of(item))
    if skipped_tier is not None and position <= TIERS.index(skipped_tier):
        return False
    return position <= TIERS.index(tier)
