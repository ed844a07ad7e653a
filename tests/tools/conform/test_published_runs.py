"""Eight runs on real queue managers, rebuilt from their facts. docs/sources.md credits each.

In run n, queue manager An puts. A string lists the destinations in put order.
"""

from collections import Counter

import pytest
from support.estates.small_worlds import alias, messages, qmgr, queue, rcvr, sender, tables
from support.lakes.waiting_worlds import routed_lake
from support.random_cases.worlds import put_rows

from clwl_spark.tools.conform.conform import conform
from clwl_spark.tools.conform.match import ALL_RECORDS

pytestmark = pytest.mark.full

SEQUENCES = {
    3: "AAAAA",
    4: "AB" * 10,
    6: "ABCABCABABCABABC",
    7: "ABABCABABCABCA",
    8: "AABCDAABCDABCDABCDABCDABCABDACABCDAABCDABCDABCDABCA",
}
HOSTS = {1: "ABCD", 2: "BCD", 3: "ABC", 4: "ABC", 6: "ABC", 7: "ABC", 8: "ABCD"}
PUTS = {1: 20, 2: 10} | {x: len(y) for x, y in SEQUENCES.items()}
PRIORITIES = {"5": (4, 3, 2, 1), "5T": (4, 4, 2, 1)}


@pytest.fixture(scope="module")
def lake(spark, tmp_path_factory):
    rows, puts, records = [sender("A4", "C4", "RETRYING")], [], []
    for run, hosts in HOSTS.items():
        rows.append(qmgr(f"A{run}", clwluseq="LOCAL" if run == 3 else "ANY"))
        rows += [rcvr(f"{x}{run}", f"K{run}") for x in sorted({"A", *hosts})]
        rows += [queue(f"{x}{run}", "Q", f"K{run}", defbind="NOTFIXED") for x in hosts]
        puts += (own := messages(PUTS[run], f"A{run}", "Q"))
        seen = zip(own, SEQUENCES.get(run, ""), strict=False)
        records += [x | {"dest_qmgr": f"{y}{run}"} for x, y in seen]
    for run, priorities in PRIORITIES.items():
        for name, priority in zip((x + run for x in "ABCD"), priorities, strict=True):
            shared = alias(name, "SHARED", "END", cluster=f"K{run}", clwlprty=priority)
            rows += [qmgr(name), rcvr(name, f"K{run}"), queue(name, "END"), shared]
            rows.append(alias(name, "PRIVATE", "SHARED"))
            puts += messages(2, name, "PRIVATE")
    lake = routed_lake(spark, tmp_path_factory.mktemp("runs"), tables(*rows), puts)
    put_rows(lake, "observed_routes", records)
    return lake


@pytest.fixture(scope="module")
def routed(lake):
    rows = lake.read("outcomes").orderBy("put_seq").collect()
    return lambda name: "".join(x.dest_qmgr[0] for x in rows if x.qmgr == name)


def test_run_1_gives_the_local_instance_every_fourth_message(routed):
    assert (routed("A1")[::4], Counter(routed("A1"))) == ("AAAAA", Counter("ABCD" * 5))


def test_run_2_has_the_same_counts_apart_from_who_starts(routed):
    assert sorted(Counter(routed("A2")).values()) == [3, 3, 4]


def test_run_5_follows_the_priorities_of_aliases(routed):
    assert [routed(f"{x}5") for x in "ABCD"] == ["BB", "AA", "AA", "AA"]
    assert [routed(f"{x}5T") for x in "AB"] == ["BB", "AA"]


def test_no_published_sequence_fails_or_is_given_a_cause(lake):
    found = conform(lake, ALL_RECORDS)
    same_turn = {x["qmgr"]: x["agree"] for x in found.by_queue_manager}
    assert same_turn == {"A3": 5, "A4": 20, "A6": 8, "A7": 2, "A8": 3}
    assert (found.differences, found.conforming, found.verdict) == ([], 106, "too few to tell")
    assert {x.cause for x in found.first_disagreements} == {"UNKNOWN"}
