"""Specs that cannot be generated are refused with the remedy."""

from datetime import datetime, timedelta

import pytest

from clwl_spark.errors import SettingsError
from clwl_spark.lakehouse.load.synthetic.spec import GenerateSpec


@pytest.mark.parametrize(
    ("settings", "says"),
    [
        ({"messages": 0}, "messages must be 1 or more, not 0"),
        ({"overlap": 1.5}, "overlap must be a fraction from 0 to 1, not 1.5"),
        ({"hot_sender": -0.1}, "hot_sender must be a fraction"),
        ({"bind": "OPEN"}, "must be one of AS_Q_DEF, ON_OPEN, NOT_FIXED, ON_GROUP"),
        ({"defbind": "FIXED"}, "must be one of OPEN, NOTFIXED, GROUP"),
        ({"clwluseq": "QMGR"}, "must be one of LOCAL, ANY"),
        ({"instances": 30}, "the smallest cluster has 25 queue managers"),
        ({"queues": 1}, "specify at least 2"),
        ({"topics": 1}, "specify at least 2"),
        ({"qmgrs": 10**10}, "exceeds 20 characters"),
        ({"snapshot_interval": timedelta(0)}, "snapshot_interval"),
        ({"senders": 51}, "from 1 to 50"),
        ({"senders": 0}, "from 1 to 50"),
        ({"on_open": 0.7, "on_group": 0.5}, "add up to 1.2"),
        ({"publications": 0.1}, "there are no topics"),
        ({"seed": 2**63}, "signed 64-bit integer"),
        ({"messages_per_open": 2**63}, "signed 64-bit integer"),
        ({"rate": 1e-7}, "outside the years 1 to 9999"),
        ({"rate": 1e-320}, "outside the years 1 to 9999"),
        ({"rate": 1.0, "snapshots": 10**8}, "outside the years 1 to 9999"),
        ({"start": datetime.fromisoformat("9999-12-31T23:30Z")}, "outside the years 1 to 9999"),
        ({"start": datetime.fromisoformat("0001-01-01T00:00+01")}, "outside the years 1 to 9999"),
        ({"rate": 0.0}, "more than 0 messages per second"),
        ({"rate": float("nan")}, "more than 0 messages per second"),
        ({"start": datetime(2026, 1, 1)}, "has no time zone"),  # noqa: DTZ001
    ],
)
def test_an_invalid_spec_fails_with_advice(settings, says):
    with pytest.raises(SettingsError, match=says.replace(".", r"\.")):
        GenerateSpec(**settings)


def test_without_a_rate_messages_spread_over_all_snapshots():
    spec = GenerateSpec(messages=100, snapshots=3)
    assert spec.put_interval_micros * 100 == 3 * 3_600_000_000


def test_a_rate_sets_the_time_between_messages():
    assert GenerateSpec(rate=1000.0).put_interval_micros == 1000
