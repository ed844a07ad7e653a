"""What may be otherwise than a lake knows, and the routes that the rules would leave then."""

import pytest
from analyses.conform.senders import candidate, evidence, hosts, plan, put

from clwl_spark.analyses.conform.hypotheses import MismatchCause, build_suppositions
from clwl_spark.rules import apply_rules

WORLDS = {
    "even": evidence(hosts("ABC"), "A"),
    "lost": evidence(
        [
            candidate("A"),
            candidate("B", status="RETRYING", status_tier=3, eliminated_by=8),
            candidate("C", suspended=True, eliminated_by=7),
            candidate("D", put_enabled=False, eliminated_by=5),
            candidate("E", eliminated_by=100),
        ],
        "A",
    ),
    "two channels": evidence(
        [candidate("A", channel="A1"), candidate("A", channel="A2"), candidate("B")], "A"
    ),
    "local": evidence(
        [candidate("APP1", uses_local=True), candidate("B", uses_local=True, eliminated_by=6)], "B"
    ),
    "strangers": evidence(
        hosts("AB"), ["A", "Y", "Y", put("B", channel="NEW"), put("APP1"), put(channel="TO.Z")]
    ),
    "priority": evidence([candidate("A", channel_prty=5), candidate("B", eliminated_by=13)], "A"),
    "two plans": evidence(
        [candidate(x, plan_id=at) for at, x in ((7, "A"), (7, "B"), (9, "B"), (9, "C"))],
        [put("A", plan_id=7)],
        plans=[plan(7), plan(9, object_name="STOCK")],
    ),
    "no candidates": evidence([], [put("A")], plans=[plan(reason=2085)]),
}


@pytest.fixture(scope="module")
def found(spark):
    """All at once, as those of several queue managers are."""
    return dict(zip(WORLDS, build_suppositions(spark, [*WORLDS.values()]), strict=True))


def left(one):
    return " ".join(sorted(x.removeprefix("TO.") for x in one.routes["channel"].to_pylist()))


def leaves(each):
    """The channels that are left, by what is supposed; also where another stands for it."""
    return {told: left(x) for x in each for told in (x.claim, *x.also)}


def test_the_first_is_what_the_plans_are_and_names_no_cause(found):
    assert {(x[0].cause, x[0].claim, *x[0].also) for x in found.values()} == {
        (MismatchCause.UNKNOWN, "")
    }
    assert [left(found[x][0]) for x in ("even", "lost", "local")] == ["A B C", "A", "APP1"]


def test_of_those_that_leave_the_same_routes_a_status_stands_for_all(found):
    (one,) = (x for x in found["even"] if left(x) == "A C")
    assert (one.cause, one.of) == (MismatchCause.STATUS_KNOWN_LATE, ("B", "TO.B"))
    assert [one.claim, *one.also] == [
        "TO.B to B was down",
        "B was suspended",
        "PUT is disabled on B",
        "CLWLRANK of TO.B to B is lower than in the snapshot",
        "CLWLRANK of the queue on B is lower than in the snapshot",
        "CLWLPRTY of TO.B to B is lower than in the snapshot",
        "CLWLPRTY of the queue on B is lower than in the snapshot",
    ]


def test_one_change_among_equals_takes_one_away_or_leaves_one(found):
    others = [left(x) for x in found["even"][1:] if x.cause != MismatchCause.VERSION]
    assert sorted(others) == ["A", "A B", "A C", "B", "B C", "C"]


def test_the_other_version_is_told_apart_by_its_balancing_where_it_leaves_the_same(found):
    (one,) = (x for x in found["even"] if x.cause == MismatchCause.VERSION)
    assert (one.claim.split()[-2], left(one), one.by_factor) == ("v7", "A B C", True)


def test_the_older_version_looks_at_no_channels_priority_for_a_queue(found):
    assert leaves(found["priority"])["the queue manager applies the rules in v7 order"] == "A B"


@pytest.mark.parametrize(
    ("told", "routes"),
    [
        ("TO.B to B was up", "A B"),
        ("C was not suspended", "A C"),
        ("PUT is enabled on D", "A D"),
        ("the exit eliminates no candidates", "A E"),
        ("TO.A to A was down", "B"),
    ],
)
def test_a_route_comes_back_when_what_took_it_away_is_otherwise(found, told, routes):
    assert leaves(found["lost"])[told] == routes


def test_what_the_exit_took_away_comes_back_by_nothing_else(found):
    assert [x.cause for x in found["lost"] if "E" in left(x).split()] == [MismatchCause.EXIT]


def test_what_changes_no_route_is_not_supposed(found):
    told = leaves(found["even"])
    assert [x for x in told if "NETPRTY" in x or "exit" in x or "enabled" in x] == []


@pytest.mark.parametrize(
    ("told", "routes"),
    [
        ("A1 to A was down", "A2 B"),
        ("A was suspended", "B"),
        ("PUT is disabled on A", "B"),
        ("CLWLRANK of A1 to A is higher than in the snapshot", "A1"),
        ("CLWLRANK of the queue on A is higher than in the snapshot", "A1 A2"),
        ("NETPRTY of A1 to A is higher than in the snapshot", "A1 B"),
    ],
)
def test_a_change_is_of_one_channel_or_of_all_that_lead_to_its_queue_manager(found, told, routes):
    assert leaves(found["two channels"])[told] == routes


def test_a_priority_can_be_supposed_above_one_that_is_known(found):
    assert leaves(found["priority"])["CLWLPRTY of TO.B to B is higher than in the snapshot"] == "B"


def test_a_local_instance_may_have_to_share_with_remote_ones(found):
    assert leaves(found["local"])["CLWLUSEQ also allows remote instances"] == "APP1 B"


def test_ways_that_were_seen_and_are_no_candidates_are_one_partial_view(found):
    (one,) = (x for x in found["strangers"] if x.cause == MismatchCause.PARTIAL_VIEW)
    assert "can also choose B via NEW, Y via (to Y)," in one.claim
    assert (left(one), one.changes) == ("(to Y) A B NEW", 2)


def test_a_change_is_of_every_plan_that_has_the_channel_and_plans_count_from_0(found):
    (one,) = (x for x in found["two plans"] if x.claim == "TO.B to B was down")
    assert [(x["plan_id"], x["dest_qmgr"]) for x in one.routes.to_pylist()] == [(0, "A"), (1, "C")]


def test_no_route_is_supposed_for_a_name_that_leads_nowhere(found):
    assert {left(x) for x in found["no candidates"]} == {""}


def test_of_plans_that_differ_in_their_names_alone_one_is_judged(spark, monkeypatch):
    judged = []

    def counting(frame, algorithm):
        judged.append(frame.count())
        return apply_rules(frame, algorithm)

    monkeypatch.setattr("clwl_spark.analyses.conform.hypotheses.apply_rules", counting)
    ends = [(at, host) for at in range(30) for host in ("ABC", "BCD")[at % 2]]
    rows = [candidate(host, plan_id=at, dest_object=f"Q{at}") for at, host in ends]
    (each,) = build_suppositions(spark, [evidence(rows, "A", plans=[plan(at) for at in range(30)])])
    (one,) = (x for x in each if x.claim == "TO.D to D was down")
    assert [(x["plan_id"], x["dest_object"], x["dest_qmgr"]) for x in one.routes.to_pylist()] == [
        (at, f"Q{at}", host) for at, host in ends if host != "D"
    ]
    assert 0 < sum(judged) < 2 * len(rows)
