"""After a random change to a random estate, every command reports the same harm.

The simulated change is compared with ingesting the changed files and routing with `--hops`, and
both with what the generator knows about the change.
"""

import csv
import json
from datetime import timedelta
from random import Random

import pytest
from support.estates.generated import CAPTURED, Estate
from support.random_cases.seed import SEED

import clwl_spark
from clwl_spark.cli import main

pytestmark = [pytest.mark.full, pytest.mark.slow]

PUT = ("qmgr", "object_type", "object_name", "object_qmgr")
CHANGED = CAPTURED + timedelta(hours=12)
ARRIVED = {"delivered", "no_reader"}
REMOTE = {
    "put_disabled": "dead_lettered",
    "alias_mistyped": "dead_lettered",
    "subscriber_queue_disabled": "dead_lettered",
}


def key(row):
    return tuple(row[x] or "" for x in PUT)


def faults(rows):
    return {
        (x["disposition"], x["qmgr"], x["reason"]) for x in rows if x["disposition"] not in ARRIVED
    }


def commands_of(change):
    return [f"{x.text()} ON {x.qmgr}" for x in change.commands]


def reachable(put, condition=""):
    qmgr, kind, name, at = put
    target = f"topic '{name}'" if kind == "TOPIC" else name + (at and f" at {at}")
    return f"reachable({target} from {qmgr}){condition}"


def holds(lake, folder, facts, snapshot):
    (folder / "facts.yml").write_text(json.dumps({"assertions": facts}))
    results = lake.assert_(folder / "facts.yml", snapshot=snapshot).to_json()["results"]  # noqa: PT009
    return [x["verdict"] == "PASSED" for x in results]


def routed_faults(lake):
    """Return each put's faults, read from the table `hops`."""
    rows = [x.asDict() for x in lake.tables.read("hops").drop("put_time").collect()]
    puts = {(x["qmgr"], x["put_seq"]): key(x) for x in rows if x["hop"] == 1}
    found = {x: set() for x in puts.values()}
    for x in rows:
        if x["disposition"] not in (None, *ARRIVED):
            fault = (x["disposition"], x["final_qmgr"], x["final_reason"])
            found[puts[x["qmgr"], x["put_seq"]]].add(fault)
    return found


def write_traffic(estate, path):
    """Write eight consecutive messages for each put, so that every route gets some."""
    with estate.write_traffic(path, 100).open() as file:
        puts = sorted({key(x) for x in csv.DictReader(file)})
    time = f"{CHANGED + timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"
    lines = [f"{n},{time},{','.join(puts[n // 8])}" for n in range(8 * len(puts))]
    path.write_text("\n".join([f"put_seq,put_time,{','.join(PUT)}", *lines, ""]))
    return puts


@pytest.fixture(scope="module")
def case(spark, tmp_path_factory):
    random, folder = Random(SEED), tmp_path_factory.mktemp("estate")
    estate = Estate(random.randint(8, 11), SEED)
    # The rank keeps replies from bouncing between the gateways, so that three hops are enough.
    for qmgr in estate.topics["z1/prices"]:
        estate.objects[qmgr]["CHANNEL", f"Z1.{qmgr}"]["CLWLRANK"] = 1
    change = estate.change(random.choice([*REMOTE]), random)
    lake = clwl_spark.lake(folder / "lake", spark=spark)
    lake.ingest(estate.write(folder / "before"), "before", valid_from=CAPTURED)
    unaided = lake.what_if(*commands_of(change)).to_json()
    lake.ingest(estate.changed(change).write(folder / "after"), "after", valid_from=CHANGED)
    puts = write_traffic(estate, folder / "puts.csv")
    lake.load(folder / "puts.csv")
    lake.route(hops=3)
    routed = routed_faults(lake)
    assert sorted(routed) == puts
    assert {x[0] for y in routed.values() for x in y} == {REMOTE[change.kind]}
    return lake, change, routed, unaided


def run(lake, capsys, *words):
    capsys.readouterr()
    assert main([*map(str, words), "--lake", lake.tables.root, "--json"]) == 0
    return json.loads(capsys.readouterr().out)


def verdict(harm):
    return "harm" if harm else "ok"


def test_explain_trace_and_assert_agree_with_routing(case, tmp_path):
    lake, _, routed, _ = case
    for (qmgr, kind, name, at), expected in routed.items():
        for ask in (lake.explain, lake.trace):
            answer = ask(qmgr, name, at, object_type=kind).to_json()
            assert faults(answer["dispositions"]) == expected
            assert (answer["verdict"], answer["assumption"]) == (verdict(expected), "")
    arrives = [not x for x in routed.values()]
    assert holds(lake, tmp_path, [*map(reachable, routed)], "after") == arrives


def test_what_if_predicts_what_the_changed_files_do(case):
    lake, change, routed, unaided = case
    expected = {(put, x) for put, found in routed.items() for x in found}
    simulated = lake.what_if(*commands_of(change), snapshot="before").to_json()
    for answer in (
        simulated,
        lake.what_if(to="after", method="plans", snapshot="before").to_json(),
    ):
        found = {(key(put), *faults([x])) for x in answer["new_harm"] for put in x["puts"]}
        assert (answer["verdict"], found) == (verdict(expected), expected)
    assert unaided["verdict"] == verdict(expected)
    assert faults(unaided["new_harm"]) >= {x for _, x in expected}


def test_summaries_and_gates_agree_with_routing(case, tmp_path, capsys):
    lake, _, routed, _ = case
    expected = set().union(*routed.values())
    for words in (["shares", "--traffic"], ["report", "--out", tmp_path / "report"]):
        answer = run(lake, capsys, *words)
        assert (answer["verdict"], faults(answer["problems"])) == (verdict(expected), expected)
    qmgr, kind, name, _ = max(routed, key=lambda x: len(routed[x]))
    incident = lake.incident(name, CHANGED, qmgr=qmgr, object_type=kind)
    assert incident.to_json()["verdict"] == verdict(expected)
    assert lake.diagnose().to_json()["verdict"] == verdict(expected)
    gates = {x["gate"]: x["verdict"] for x in lake.validate("after").to_json()["results"]}
    # A name that no longer exists is not an entry point, so only traffic shows its loss.
    if not any(reason in (2085, 2087) for _, _, reason in expected):
        assert (gates["dead-end"] == "PASSED") == (not expected)


def test_the_sweep_agrees_with_assertions_and_what_if(case, tmp_path, capsys):
    lake, _, routed, _ = case
    cases = run(lake, capsys, "what-if", "--sweep", "queue-managers", "--snapshot", "before")[
        "cases"
    ]
    one = Random(SEED).choice(cases)
    down = next(x for x in one["case"][0].split() if x.startswith(("Z1", "HUBS")))
    facts = [reachable(x, f" when {down} down") for x in routed if x[0] != down]
    others_arrive = all(holds(lake, tmp_path, facts, "before"))
    # An ended sender's own puts are refused, which an assertion cannot ask about.
    assert one["verdict"] == verdict(len(facts) < len(routed) or not others_arrive)
    assert (
        one["verdict"]
        == lake.what_if(f"ENDMQM {down}", method="plans", snapshot="before").to_json()["verdict"]
    )
