"""What a condition means in a network, and names that nobody has."""

import pytest
from tools.assertions.hand_made import NETWORK

from clwl_spark.tools.assertions.evaluate import MAX_CASES, expand_cases
from clwl_spark.tools.assertions.model import KnownChannel, SnapshotNames, case_text
from clwl_spark.tools.assertions.parse import parse_statement


def told(fact, network=NETWORK):
    cases, problems = expand_cases(parse_statement(fact), network)
    assert not (cases and problems)
    return [case_text(x) for x in cases] or problems


CASES = {
    "": ["as it is"],
    " when QM1 down": ["queue manager QM1 down"],
    " when QM2 down and QM1 down": ["queue manager QM1 down and queue manager QM2 down"],
    " when QM1 down and qmgr QM1 down": ["queue manager QM1 down"],
    " when channel TO.QM1 stopped": ["channel TO.QM1 to QM1 stopped"],
    " when channel TO.QM1 to QM1 on APP1 stopped": ["channel TO.QM1 to QM1 on APP1 stopped"],
    " when cluster K down": ["cluster K down"],
    " when any cluster down": ["cluster K down", "cluster PUBLIC down"],
    " when any queue manager down": [
        f"queue manager {x} down" for x in ("GATE", "GUEST", "QM1", "QM2", "QM3")
    ],
    " when any channel down": [
        f"channel TO.{x} to {x} stopped" for x in ("APP1", "GATE", "GUEST", "QM1", "QM2", "QM3")
    ],
    " when any cluster down and QM1 down": [
        "cluster K down and queue manager QM1 down",
        "cluster PUBLIC down and queue manager QM1 down",
    ],
    " when any cluster down and any cluster down": [
        "cluster K down",
        "cluster K down and cluster PUBLIC down",
        "cluster PUBLIC down",
    ],
}
WRONG = {
    "reachable(ORDERS from APP2)": "unknown queue manager APP2: did you mean 'APP1'",
    "reachable(ORDRES from APP1)": "unknown queue ORDRES: did you mean 'ORDERS'? (to assert",
    "not reachable(ORDRES from APP1)": "unknown queue ORDRES: ",
    "reachable(ORDERS at QM9 from APP1)": "unknown queue manager or alias QM9: did you mean",
    "share(ORDERS from APP1 to QM4) = 0": "unknown queue manager QM4: did you mean",
    "share(ORDERS from APP1 over TO.QM4) = 0": "unknown cluster channel TO.QM4: did you mean",
    "share(ORDERS from APP1 to QM2 over TO.QM1) = 0": "channel TO.QM1 goes to QM1, not QM2",
    "never crosses cluster PUBLC (AUDIT from APP1)": "unknown cluster PUBLC: did you mean 'PUBLIC'",
    "never goes to queue manager QM7 (AUDIT from APP1)": "unknown queue manager QM7: did you mean",
    "reason(NOBODYS from NOBODY) = 2085": "unknown queue manager NOBODY: available: APP1, GATE",
    "reason(ORDRES from APP1) != 2268": "unknown queue ORDRES: ",
    "not reason(ORDRES from APP1) = 2051": "unknown queue ORDRES: ",
    "reason(ORDERS at QM9 from APP1) != 2085": "unknown queue manager or alias QM9: ",
    "hops(AUDIT from APP1) <= 1 when QM4 down": "unknown queue manager QM4: ",
    "hops(AUDIT from APP1) <= 1 when cluster L down": "unknown cluster L: available: K, PUBLIC",
    "hops(AUDIT from APP1) <= 1 when channel TO.QM stopped": "unknown cluster channel TO.QM: ",
    "hops(AUDIT from APP1) <= 1 when channel TO.QM1 to QM9 stopped": "unknown queue manager QM9: ",
    "hops(AUDIT from APP1) <= 1 when channel TO.QM1 to QM2 stopped": "channel TO.QM1 goes to QM1,",
    "hops(AUDIT from APP1) <= 1 when channel TO.QM1 on GUEST stopped": (
        "GUEST has no CLUSSDR for channel TO.QM1, because that channel is in cluster K"
    ),
    "hops(AUDIT from APP1) <= 1 when channel TO.QM1 on QM1 stopped": "QM1 has no CLUSSDR",
    "separate(AUDIT from APP1, ORDRES from APP1)": "unknown queue ORDRES: did you mean 'ORDERS'?",
    "separate(AUDIT from APP1, ORDERS from APP2)": "unknown queue manager APP2: did you mean",
    "separate(AUDIT from APP1, AUDIT from APP1)": "separate(...) names the same put twice",
    "separate(AUDIT from APP1, ORDERS from APP1) when QM1 down": (
        "separate(...) already covers every channel state"
    ),
    "hops(AUDIT from APP1) <= 1 when APP1 down": "APP1 is the queue manager that puts",
}


@pytest.mark.parametrize("condition", CASES)
def test_a_condition_is_cases(condition):
    assert told(f"reachable(ORDERS from APP1){condition}") == CASES[condition]


@pytest.mark.parametrize("fact", WRONG)
def test_names_that_nobody_has_or_that_do_not_fit_are_told(fact):
    assert told(fact)[0].startswith(WRONG[fact])


@pytest.mark.parametrize(
    "fact",
    [
        "reason(NOBODYS from APP1) = 2085",
        "reason(NOBODYS from APP1) != 2085",
        "reason(NOBODYS from APP1) != 0",
        "reason(ORDERS at QM9 from APP1) != 2087",
        "reachable(topic 'any/string' from APP1)",
        "reachable(NOBODYS at QM1 from APP1)",
        "reachable(NOBODYS at AWAY from APP1)",
        "share(ORDERS from APP1 to QM2 over TO.QM2) = 0",
    ],
)
def test_what_may_be_unknown_or_fits_is_asked(fact):
    assert told(fact) == ["as it is"]


def test_all_that_is_wrong_is_told_once():
    said = told("share(NONE from X to X) = 0 when X down")
    expected = [
        "unknown queue manager X:",
        "unknown queue NONE:",
        "X is the queue manager that puts",
    ]
    assert all(x.startswith(start) for x, start in zip(said, expected, strict=True))


def test_an_unknown_channel_is_not_looked_for_on_a_queue_manager():
    (said,) = told("reachable(ORDERS from APP1) when channel NONE on APP1 stopped")
    assert said.startswith("unknown cluster channel NONE: ")


def test_a_channel_of_two_queue_managers_is_stopped_to_both():
    twins = frozenset(
        KnownChannel(channel="TWIN", qmgr=qmgr, cluster="K") for qmgr in ("QM1", "QM2")
    )
    network = NETWORK.model_copy(update={"channels": NETWORK.channels | twins})
    both = "channel TWIN to QM1 stopped and channel TWIN to QM2 stopped"
    assert told("reachable(ORDERS from APP1) when channel TWIN stopped", network) == [both]
    one = ["channel TWIN to QM2 on QM1 stopped"]
    assert told("reachable(ORDERS from APP1) when channel TWIN on QM1 stopped", network) == one
    assert len(told("reachable(ORDERS from APP1) when any channel down", network)) == 8


def test_a_sweep_over_nothing_is_no_pass():
    alone = SnapshotNames(
        qmgrs=frozenset({"APP1"}), objects=frozenset({"ORDERS"}), channels=frozenset()
    )
    for kind in ("channel", "queue manager", "cluster"):
        (said,) = told(f"reachable(ORDERS from APP1) when any {kind} down", alone)
        assert f"'any {kind} down' matches nothing" in said


def test_sweeps_of_too_many_cases_are_refused():
    pairs = "reachable(ORDERS from APP1) when any qmgr down and any qmgr down"
    assert MAX_CASES == 100**2
    assert len(told(pairs, of_size(100))) == 100 * 99 / 2 + 100
    (said,) = told(pairs, of_size(101))
    assert "10,201 combinations of outages, but the limit is 10,000" in said


def of_size(others):
    """A network of APP1 and so many others."""
    qmgrs = frozenset(f"{x:03}" for x in range(others))
    return NETWORK.model_copy(update={"qmgrs": qmgrs | {"APP1"}})


@pytest.mark.parametrize(("others", "more"), [(7, ""), (8, " and 1 more"), (9, " and 2 more")])
def test_a_few_of_the_names_that_there_are_are_told(others, more):
    (said,) = told("reachable(ORDERS from XXXX)", of_size(others))
    listed = ", ".join([*(f"{x:03}" for x in range(others)), "APP1"][:8])
    assert said == f"unknown queue manager XXXX: available: {listed}{more}"
