"""A healthy site stays green with MQ's default DEFBIND(OPEN), once it has stated `null_open_id`.

Two applications put to PAY and LOG, which three hosts share by their weights. A shop reaches PAY
through two gateways, whose aliases are NOTFIXED.
"""

# ruff: noqa: PT009  (`assert_` is our method)

import random
from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest
from support.random_cases.seed import SEED
from tools.shared.loads.estates import tables_of

import clwl_spark as cw

pytestmark = pytest.mark.full

FIRST_DAY = datetime(2026, 11, 2, tzinfo=UTC)
WEIGHTS = {"LDN1": 50, "LDN2": 30, "LDN3": 20}
STREAMS = {("APP1", "PAY"): 60, ("APP1", "LOG"): 25, ("APP2", "PAY"): 15, ("SHOP", "PAY.IN"): 40}
"""The messages of a usual daytime hour, by sender and queue."""
INTENT = """assertions:
  - share(PAY to LDN1) between 45% and 55%
  - share(PAY to LDN2) between 25% and 35%
  - share(PAY to LDN3) between 15% and 25%
  - share(LOG to LDN1) between 45% and 55%
  - share(PAY.IN to GW*) between 45% and 55%
  - standby(PAY on DR1)
  - load(PAY on LDN*) <= 120 per hour
  - load(LDN1) <= 140 per hour
  - load(GW*) <= 40 per hour
  - load(PAY on LDN*) <= 170 per hour when any queue manager down
"""


def site():
    channels = [(host, "CORE", {"clwlwght": weight}) for host, weight in WEIGHTS.items()]
    channels += [("DR1", "CORE", {"clwlprty": 0})]
    channels += [(qmgr, "CORE", {}) for qmgr in ("APP1", "APP2", "GW1", "GW2")]
    channels += [(qmgr, "EDGE", {}) for qmgr in ("SHOP", "GW1", "GW2")]
    hosts = (*WEIGHTS, "DR1")
    queues = [
        (host, name, "CORE", {"defbind": "OPEN"}) for host in hosts for name in ("PAY", "LOG")
    ]
    alias = {"qtype": "QALIAS", "target": "PAY", "defbind": "NOTFIXED"}
    queues += [(gateway, "PAY.IN", "EDGE", alias) for gateway in ("GW1", "GW2")]
    return tables_of(channels, queues)


def puts_of_day(day, chance):
    volume = chance.uniform(0.8, 1.25)
    rows = [
        (sender, queue, day + timedelta(hours=hour + chance.random() * 0.999))
        for (sender, queue), usual in STREAMS.items()
        for hour in range(24)
        for _ in range(
            round(usual * volume * chance.uniform(0.8, 1.2) / (1 if 7 <= hour < 19 else 12))
        )
    ]
    return pd.DataFrame(rows, columns=["qmgr", "object_name", "put_time"]).sort_values("put_time")


@pytest.mark.parametrize("nights", [2, pytest.param(30, marks=pytest.mark.slow)])
def test_healthy_nights_stay_green(tmp_path, nights):
    chance = random.Random(SEED)
    file = tmp_path / "intent.yml"
    file.write_text(INTENT)
    with cw.lake(tmp_path / "lake", create=True, settings={"null_open_id": "own"}) as lake:
        for number in range(nights):
            day = FIRST_DAY + timedelta(days=number)
            job = {
                "valid_from": day,
                "time_zone": "UTC",
                "feed": "pay",
                "period": f"{day:%Y-%m-%d}",
            }
            night = lake.daily(site(), puts_of_day(day, chance), gates=file, **job)
            assert (night.verdict, night.failed) == ("ok", False), f"seed {SEED}: {night}"
        assert not lake.assert_(file).failed
