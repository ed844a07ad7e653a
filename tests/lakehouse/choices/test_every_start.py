"""On random estates, a verdict holds from every start of the rotation.

Each estate is copied once for each start, which some earlier puts to another queue set up. The
stored results of the copies are then the readings, and each copy's verdict is compared with them.
"""

import random
from collections import defaultdict
from dataclasses import dataclass
from itertools import product

import pandas as pd
import pytest
from support.random_cases.seed import CASES, SEED

import clwl_spark as cw
from clwl_spark.lakehouse.choices.doubtful import doubtful_puts, guessed_failures
from clwl_spark.lakehouse.context import Context
from clwl_spark.lakehouse.summary.inquiry import Inquiry

pytestmark = pytest.mark.full

DAY = "2026-12-07"
START, FAILURE, REPAIR = (f"{DAY}T{hour}:00Z" for hour in ("00", "10", "14"))
TROUBLES = ("retrying", "retrying", "put-disabled", "get-disabled", "get-disabled", "deleted")


@dataclass(frozen=True)
class Estate:
    """APP puts to Q on some hosts, directly or through gateways. Trouble starts at 10:00."""

    weights: tuple[int, ...]
    gateways: int
    gateway_bind: str
    troubles: tuple[str, ...]
    is_repaired: bool
    opener: str
    puts: tuple[tuple[int, int], ...]
    """The minute of each put, and its handle or group."""

    @classmethod
    def draw(cls, rng):
        weights = rng.choice([(50, 50), (50, 50), (50, 50, 50), (40, 20)])
        troubles = [rng.choice(TROUBLES), rng.choice(("none",) * 9 + TROUBLES), "none"]
        handles = rng.choice([1, 1, 2, 3, 5])
        minutes = sorted(
            rng.sample(range(rng.choice([540, 540, 540, 601]), 690), rng.choice([1, 4, 20, 20]))
        )
        return cls(
            weights=weights,
            gateways=rng.choice([0, 1, 2]) if weights == (50, 50) else rng.choice([0, 1]),
            gateway_bind=rng.choice(["OPEN", "NOTFIXED"]),
            troubles=tuple(rng.sample(troubles[: len(weights)], len(weights))),
            is_repaired=rng.random() < 0.25,
            opener=rng.choice(["ON_OPEN", "ON_OPEN", "ON_GROUP", "NOT_FIXED"]),
            puts=tuple((minute, rng.randrange(handles)) for minute in minutes),
        )

    @property
    def starts(self):
        """For each copy, the turns that APP and each gateway have taken before."""
        rotation = range(sum(self.weights) // min(self.weights))
        if not self.gateways:
            return list(product(rotation))
        return list(product(range(self.gateways), *[rotation] * self.gateways))

    def tables(self, name, at):
        hosts = [f"{name}H{number}" for number in range(len(self.weights))]
        gateways = [f"{name}G{number}" for number in range(self.gateways)]
        app = f"{name}APP"
        has_trouble = at == FAILURE or (at == REPAIR and not self.is_repaired)
        troubles = dict(zip(hosts, self.troubles, strict=True)) if has_trouble else {}

        def channel(qmgr, cluster, weight=50):
            row = {"qmgr": qmgr, "channel": f"{qmgr}.{cluster}", "clwlwght": weight}
            return row | {"cluster": name + cluster}

        def queue(qmgr, queue, cluster, defbind, **more):
            row = {"qmgr": qmgr, "queue": name + queue, "cluster": name + cluster}
            return row | {"defbind": defbind, "qtype": "QLOCAL", "put_enabled": True} | more

        channels = [channel(*pair, weight) for *pair, weight in zip(hosts, "BBB", self.weights)]  # noqa: B905
        channels += [channel(gateway, cluster) for gateway in gateways for cluster in "AB"]
        channels.append(channel(app, "A" if gateways else "B"))
        queues = [queue(host, "WARM", "B", "NOTFIXED") for host in hosts]
        queues += [queue(gateway, "FRONT", "A", "NOTFIXED") for gateway in gateways]
        # A remote queue, unlike an alias, lets a gateway choose again for a bound message.
        remote = {"qtype": "QREMOTE", "rname": f"{name}Q", "rqmname": f"{name}ANY"}
        for gateway in gateways:
            queues.append(queue(gateway, "IN", "A", "OPEN", **remote))
            alias = queue(gateway, "ANY", "", "OPEN", qtype="QREMOTE", rname="", rqmname="")
            queues.append(alias | {"cluster": ""})
        queues += [
            queue(host, "Q", "B", self.gateway_bind)
            | {"put_enabled": troubles.get(host) != "put-disabled"}
            | {"qget": "DISABLED" if troubles.get(host) == "get-disabled" else "ENABLED"}
            for host in hosts
            if troubles.get(host) != "deleted"
        ]
        status = [
            {"qmgr": sender, "remote_qmgr": host, "channel": f"{host}.B", "chltype": "CLUSSDR"}
            | {"status": "RETRYING" if troubles.get(host) == "retrying" else "RUNNING"}
            for sender in gateways or [app]
            for host in hosts
        ]
        qmgrs = [{"qmgr": qmgr} for qmgr in (app, *gateways, *hosts)]
        return {
            "queue_managers": qmgrs,
            "cluster_channels": channels,
            "queues": queues,
            "channel_status": status,
        }

    def messages(self, name, start):
        senders = [f"{name}APP", *(f"{name}G{number}" for number in range(self.gateways))]
        for sender, turns in zip(senders, start, strict=True):
            queue = "FRONT" if self.gateways and sender.endswith("APP") else "WARM"
            for minute in range(1, turns + 1):
                yield {"qmgr": sender, "object_name": name + queue, "minute": minute}
        for minute, handle in self.puts:
            yield {
                "qmgr": senders[0],
                "object_name": name + ("IN" if self.gateways else "Q"),
                "minute": minute,
                "bind": self.opener,
                "open_id": handle,
                "group_id": bytes([handle + 1]) * 24 if self.opener == "ON_GROUP" else None,
            }


@pytest.fixture(scope="module")
def results(spark, tmp_path_factory):
    """For each estate, the verdict of each copy and whether its stored messages all arrive."""
    rng = random.Random(SEED)
    estates = [Estate.draw(rng) for _ in range(CASES // 2)]
    copies = {
        f"E{number}S{position}": (estate, start)
        for number, estate in enumerate(estates)
        for position, start in enumerate(estate.starts)
    }
    rows = defaultdict(list)
    for (name, (estate, _)), at in product(copies.items(), (START, FAILURE, REPAIR)):
        for table, own in estate.tables(name, at).items():
            rows[table] += [row | {"at": at} for row in own]
    tables = {table: pd.DataFrame(own) for table, own in rows.items()}
    puts = pd.DataFrame(
        put for name, (estate, start) in copies.items() for put in estate.messages(name, start)
    ).astype({"open_id": "Int64"})
    puts["put_time"] = pd.Timestamp(START) + pd.to_timedelta(puts.pop("minute"), "min")

    with cw.lake(tmp_path_factory.mktemp("starts") / "lake", create=True, spark=spark) as lake:
        lake.ingest(tables, as_of="at", time_zone="UTC")
        lake.load_frame(puts)
        lake.route()
        inquiry = Inquiry(Context(lake.tables, lake.settings))
        failures = inquiry.open_failures
        guessed = guessed_failures(inquiry.risks, failures)
        in_doubt = {puts.target.qmgr for puts in doubtful_puts(inquiry.risks, failures, ())}
    failing = {failure.put.qmgr for failure in failures}
    harmed = {failure.put.qmgr for failure in failures if failure not in guessed}

    by_estate = defaultdict(list)
    for name, (estate, _) in copies.items():
        app = f"{name}APP"
        verdict = "harm" if app in harmed else "unknown" if app in in_doubt else "ok"
        assert verdict != "ok" or app not in failing
        by_estate[estate].append((verdict, app not in failing))
    return by_estate


def test_ok_needs_all_starts_to_arrive_and_harm_needs_none_to(results):
    for estate, copies in results.items():
        verdicts = {verdict for verdict, _ in copies}
        arrivals = {arrives for _, arrives in copies}
        assert "ok" not in verdicts or arrivals == {True}, (estate, copies)
        assert "harm" not in verdicts or arrivals == {False}, (estate, copies)


def test_few_verdicts_are_unknown_although_all_starts_agree(results):
    agreeing = {
        estate: copies
        for estate, copies in results.items()
        if len({arrives for _, arrives in copies}) == 1
    }
    undecided = {
        estate: copies
        for estate, copies in agreeing.items()
        if any(verdict == "unknown" for verdict, _ in copies)
    }
    assert len(undecided) <= len(agreeing) / 5, undecided
    assert len(agreeing) < len(results)
