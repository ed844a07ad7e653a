"""An hour's real share may miss its bounds by the rounding of the rotations, and by no more."""

import json
import random
from datetime import timedelta

import pandas as pd
import pytest
from support.random_cases.seed import CASES, SEED
from tools.shared.loads.estates import START, tables_of

import clwl_spark as cw

pytestmark = pytest.mark.full

SKEWED = {
    "HANDLE": [(560, 1), (440, 2)],
    "SMALL": [(20, 1), (4, 2)],
    "MIXED": [(140, 1), (860, None)],
}
"""Each estate's runs of messages in one hour, with their handle. Two equal hosts share them."""
EARLIER = {"SHORT": [(7, 1)], "LONG": [(70, 1)]}
"""The same, with a handle that was opened in the hour before."""


def random_estate(chance, name):
    """Return the channels, queues and puts of a healthy estate, and each host's exact share."""
    weights = chance.choice([[50], [10, 25, 50, 99], [20, 33, 50, 75]])
    hosts = {f"{name}.H{number}": chance.choice(weights) for number in range(chance.randint(2, 5))}
    gateways = [f"{name}.G{number}" for number in range(chance.randint(1, 3))]
    near = [f"{name}.N{number}" for number in range(chance.randint(0, 8))]
    far = [f"{name}.F{number}" for number in range(chance.randint(1, 8))]
    channels = [(host, name, {"clwlwght": weight}) for host, weight in hosts.items()]
    channels += [(qmgr, name, {}) for qmgr in (*gateways, *near)]
    channels += [(qmgr, f"{name}F", {"clwlwght": chance.choice(weights)}) for qmgr in gateways]
    channels += [(qmgr, f"{name}F", {}) for qmgr in far]
    queues = [(host, f"{name}.Q", name, {}) for host in hosts]
    alias = {"qtype": "QALIAS", "target": f"{name}.Q"}
    queues += [(qmgr, f"{name}.IN", f"{name}F", alias) for qmgr in gateways]

    size = chance.choice([1, 1, 4])
    puts = []
    for sender in (*near, *far):
        for hour in range(6):
            for _ in range(chance.choice([0, 1, 2, 3, 7, 40])):
                start = hour + chance.random()
                is_bound = size > 1 and sender in near
                queue = f"{name}.Q" if sender in near else f"{name}.IN"
                handle = len(puts) if is_bound else None
                puts += [(sender, queue, start, handle)] * (size if is_bound else 1)
    rates = {host: 1 / (1000 // weight) for host, weight in hosts.items()}
    shares = {host: rate / sum(rates.values()) for host, rate in rates.items()}
    return channels, queues, puts, shares


@pytest.fixture(scope="module")
def failures(tmp_path_factory):
    """The rows of each failed assertion, by its estate."""
    chance = random.Random(SEED)
    channels, queues, puts, facts = [], [], [], {}
    for number in range(CASES // 2):
        *parts, shares = random_estate(chance, f"E{number}")
        for whole, part in zip((channels, queues, puts), parts, strict=True):
            whole.extend(part)
        for host, share in shares.items():
            bounds = f"{share - 0.0002:.2%} and {share + 0.0002:.2%}"
            facts[host] = f"share(E{number}.Q to {host}) between {bounds}"
    for name, runs in {**SKEWED, "TURNS": [], "UNEVEN": [(24, None)], **EARLIER}.items():
        channels += [(f"{name}.{qmgr}", name, {}) for qmgr in ("APP", "A", "B")]
        queues += [
            (f"{name}.{host}", f"{name}.{queue}", name, {}) for host in "AB" for queue in "QR"
        ]
        for count, handle in runs:
            puts += [(f"{name}.APP", f"{name}.Q", 0.5, handle)] * count
        facts[name] = f"share({name}.Q to {name}.A) between 45% and 55%"
    puts += [("TURNS.APP", f"TURNS.{'QR'[turn % 2]}", turn / 60, None) for turn in range(48)]
    puts += [(f"{name}.APP", f"{name}.Q", -0.1, 1) for name in EARLIER]
    for sender in ("UNEVEN.X", "UNEVEN.Y", "UNEVEN.Z"):
        channels.append((sender, "UNEVEN", {}))
        puts += [(sender, "UNEVEN.Q", 0.5, 1)] * 8

    rows = [
        (
            sender,
            queue,
            START + timedelta(hours=hours),
            "ON_OPEN" if handle else "NOT_FIXED",
            handle,
        )
        for sender, queue, hours, handle in puts
    ]
    frame = pd.DataFrame(rows, columns=["qmgr", "object_name", "put_time", "bind", "open_id"])
    folder = tmp_path_factory.mktemp("rounding")
    file = folder / "intent.yml"
    named = [{"name": name, "fact": fact} for name, fact in facts.items()]
    file.write_text(json.dumps({"assertions": named}))
    with cw.lake(folder / "lake", create=True) as lake:
        job = {"valid_from": "2026-12-08T00:00:00Z", "time_zone": "UTC", "gates": file}
        night = lake.daily(tables_of(channels, queues), frame.astype({"open_id": "Int64"}), **job)
    gates = {gate["gate"]: gate["rows"] for gate in night.to_json()["validate_outcomes"]["results"]}
    return {name: gates[name] for name in facts if gates[name]}


def test_healthy_hours_of_many_senders_gateways_and_weights_pass(failures):
    assert {name: rows for name, rows in failures.items() if "." in name} == {}, SEED


@pytest.mark.core
def test_small_handles_are_rounded_whole_beside_a_sender_of_single_messages(failures):
    assert "UNEVEN" not in failures


@pytest.mark.core
def test_a_handle_of_the_hour_before_is_rounded_whole_only_if_few_messages_remain(failures):
    assert "SHORT" not in failures
    assert len(failures["LONG"]) == 1


@pytest.mark.core
@pytest.mark.parametrize("name", [*SKEWED, "TURNS"])
def test_an_hour_that_is_off_by_more_than_rounding_fails(failures, name):
    (row,) = failures[name]
    assert ("each handle" in row["detail"]) == (name in SKEWED)
