"""The view `host_load`, and the loads under failures against the routing of each message."""

import random
from collections import Counter
from datetime import timedelta
from typing import NamedTuple

import pytest
from support.random_cases.seed import CASES, SEED
from tools.shared.loads.estates import START, puts_of, route, tables_of

import clwl_spark as cw
from clwl_spark.routing.paths.changes.outages import Outage, OutageKind
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.network import open_network
from clwl_spark.routing.paths.put_volume import PutVolume
from clwl_spark.tools.shared.loads.scenarios import ChannelFrom, Estimate, QueueOn, loads_during
from clwl_spark.tools.shared.loads.traffic import hourly_puts

pytestmark = pytest.mark.full


def paths_of(lake):
    (snapshot_id,) = lake.snapshots()["snapshot_id"]
    return Paths(open_network(lake.tables, snapshot_id))


def down(qmgr):
    return (Outage(OutageKind.QMGR, qmgr),)


@pytest.fixture(scope="module")
def loads(lake):
    paths = paths_of(lake)
    cases = [(), down("L1"), down("APP"), down("GW")]
    return dict(loads_during(paths, hourly_puts(lake.tables, paths), cases))


@pytest.mark.core
def test_host_load_counts_through_gateways_by_the_lakes_days_and_lists_idle_hosts(lake):
    rows = lake.sql("SELECT put_date, host, messages FROM host_load WHERE queue = 'PAY'").collect()
    assert {(row.put_date.day, row.host): row.messages for row in rows} == {
        (8, "L1"): 20, (8, "L2"): 10, (8, "L3"): 10, (8, "DR"): 0,
        (9, "L1"): 200, (9, "L2"): 100, (9, "L3"): 100, (9, "DR"): 0,
    }  # fmt: skip


@pytest.mark.core
def test_a_failed_hosts_messages_go_to_the_others_behind_a_gateway(loads):
    l2 = [QueueOn("PAY", "L2")]
    assert loads[()].peak(l2) == (100, START + timedelta(hours=1), frozenset())
    assert loads[down("L1")].peak(l2).messages == 200
    assert loads[down("L1")].peak([ChannelFrom("K.L2", "GW", "L2")]).messages == 200
    assert loads[down("L1")].peak([QueueOn("PAY", "L1"), QueueOn("PAY", "DR")]).messages == 0


def test_a_queue_manager_that_is_down_neither_puts_nor_forwards(loads):
    assert loads[down("APP")].peak([QueueOn("PAY", "L2")]).messages == 50
    assert loads[down("GW")].peak([QueueOn("PAY", "L2")]).messages == 0


def test_a_queue_on_one_host_takes_turns_from_a_queue_on_two(lake, loads):
    query = "SELECT messages FROM host_load WHERE queue = 'BOTH' AND host = 'B'"
    ((routed,),) = lake.sql(query).collect()
    peak = loads[()].peak([QueueOn("BOTH", "B")])
    assert routed > 290
    assert peak.messages == pytest.approx(routed, rel=0.03)
    assert peak.estimates == {Estimate.COMPETITION}


def test_a_binding_makes_the_load_an_estimate(loads):
    assert loads[()].peak([QueueOn("HELD", "A")]).estimates == {Estimate.BINDING}


def test_stated_puts_are_one_hour_and_the_factor_multiplies_them(lake):
    paths = paths_of(lake)
    traffic = hourly_puts(lake.tables, paths, [PutVolume("APP", "PAY.IN", messages=100)])
    ((_, found),) = loads_during(paths, traffic, factor=3)
    assert found.peak([QueueOn("PAY", "L1")]) == (150, None, frozenset())


class Estate(NamedTuple):
    channels: list
    queues: list
    counts: dict


def random_estate(chance):
    """Senders reach one queue directly, or through gateways. Some hosts are standbys."""
    weights = chance.choice([[50], [10, 25, 50, 99], [20, 33, 50, 75]])
    hosts = [f"H{number}" for number in range(chance.randint(2, 4))]
    gateways = [f"G{number}" for number in range(chance.randint(1, 2))]

    def attributes():
        return {"clwlwght": chance.choice(weights), "clwlprty": chance.choice([5, 5, 5, 0])}

    channels = [(name, "K", attributes()) for name in (*hosts, *gateways, "NEAR")]
    channels += [(name, "F", attributes()) for name in (*gateways, "FAR")]
    queues = [(host, "Q", "K", {"clwluseq": chance.choice(["LOCAL", "ANY"])}) for host in hosts]
    queues += [(name, "IN", "F", {"qtype": "QALIAS", "target": "Q"}) for name in gateways]
    senders = [("FAR", "IN"), ("NEAR", "Q"), (gateways[0], "Q"), (hosts[0], "Q")]
    counts = {(*put, hour): chance.randint(0, 300) for put in senders for hour in range(2)}
    return Estate(channels, queues, counts)


def copy_of(estate, prefix):
    return Estate(
        [(prefix + qmgr, prefix + cluster, more) for qmgr, cluster, more in estate.channels],
        [(prefix + qmgr, name, prefix + of, more) for qmgr, name, of, more in estate.queues],
        {(prefix + qmgr, *rest): count for (qmgr, *rest), count in estate.counts.items()},
    )


def with_failure(estate, failed, cluster):
    """Return the status and the puts while a queue manager is down, or only one of its channels."""
    status = [
        {"qmgr": sender, "channel": f"{of}.{failed}"[-20:], "chltype": "CLUSSDR"}
        | {"remote_qmgr": failed, "status": "STOPPED" if cluster else "RETRYING"}
        for qmgr, of, _ in estate.channels
        for sender, its, _ in estate.channels
        if qmgr == failed and sender != failed and its == of and cluster in ("", of)
    ]
    counts = {put: count for put, count in estate.counts.items() if cluster or put[0] != failed}
    return status, counts


@pytest.mark.slow
def test_each_cell_of_random_estates_agrees_with_a_replay_of_its_failure(spark, tmp_path):
    chance = random.Random(SEED)
    estates = [random_estate(chance) for _ in range(max(CASES // 8, 4))]
    # One lake has the healthy estates. In the other, each failure has a copy of its estate.
    healthy = [copy_of(estate, f"E{number}") for number, estate in enumerate(estates)]
    replays = {}
    status = []
    for number, estate in enumerate(estates):
        whole = {(qmgr, "") for qmgr, _, _ in estate.channels}
        for qmgr, cluster in sorted(whole | {(qmgr, of) for qmgr, of, _ in estate.channels}):
            prefix = f"R{len(replays)}"
            broken = copy_of(estate, prefix)
            rows, counts = with_failure(broken, prefix + qmgr, cluster and prefix + cluster)
            status += rows
            name = f"E{number}{qmgr}"
            channel = (Outage(OutageKind.CHANNEL, f"E{number}{cluster}.{name}", to=name),)
            case = channel if cluster else down(name)
            replays[case] = (f"E{number}", prefix, broken._replace(counts=counts))

    def routed(name, parts, status=()):
        lake = cw.lake(tmp_path / name, create=True, spark=spark)
        channels = [row for part in parts for row in part.channels]
        queues = [row for part in parts for row in part.queues]
        counts = {put: count for part in parts for put, count in part.counts.items()}
        route(lake, tables_of(channels, queues, status), puts_of(counts))
        return lake

    with routed("replays", [broken for _, _, broken in replays.values()], status) as lake:
        query = "SELECT host, max(messages) FROM host_load WHERE queue = 'Q' GROUP BY host"
        replayed = Counter(dict(lake.sql(query).collect()))
    with routed("healthy", healthy) as lake:
        paths = paths_of(lake)
        found = dict(loads_during(paths, hourly_puts(lake.tables, paths), list(replays)))

    assert sum(replayed.values())
    for case, (own_prefix, prefix, broken) in replays.items():
        weights = [more["clwlwght"] for _, _, more in broken.channels]
        # In one rotation the lightest channel gets one turn. Each sender has a rotation of its own.
        rotation = 4 * max(weights) / min(weights)
        for host in (qmgr for qmgr, name, _, _ in broken.queues if name == "Q"):
            peak = found[case].peak([QueueOn("Q", own_prefix + host.removeprefix(prefix))])
            assert peak.messages == pytest.approx(replayed[host], abs=rotation), (SEED, case, host)
            assert not peak.estimates
