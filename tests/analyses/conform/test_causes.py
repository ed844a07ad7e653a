"""Of all hypotheses, the one that made the records comes first, and says where it holds."""

import pytest
from analyses.conform.senders import chosen, hosts, routes, sender

from clwl_spark.analyses.conform.causes import HypothesisSearch
from clwl_spark.analyses.conform.hypotheses import MismatchCause, Supposition
from clwl_spark.routing.state import RoutingState

EVEN = dict.fromkeys("ABC", 50)
TO_B = ("B", "TO.B")
B_DOWN = Supposition(
    MismatchCause.STATUS_KNOWN_LATE, "B was down", TO_B, routes(hosts("AC")), also=["or so"]
)


def ranked(went, candidates=None, variants=(B_DOWN,), **more):
    return HypothesisSearch(sender(candidates or hosts("ABC"), went, variants, **more)).ranked()


def altered(before, after, *, resets):
    """Sixty messages by some weights, and sixty by others."""
    numbers, factors = {}, {}
    first = chosen(60, EVEN | before, numbers, factors)
    return first + chosen(60, EVEN | after, numbers, {} if resets else factors)


def test_where_all_agree_nothing_is_supposed():
    best = ranked("ABC" * 10)[0]
    assert (best.cause, best.fits, best.seen, best.changes) == (MismatchCause.UNKNOWN, 30, 30, 0)


def test_a_channel_that_is_never_taken_was_down_all_of_the_time():
    found = ranked("AC" * 10 + "." + "CA" * 5)
    best = found[0]
    assert (best.claim, best.of, best.also, best.span) == ("B was down", TO_B, ["or so"], None)
    assert (best.fits, best.seen) == (30, 30)
    assert [x.bits for x in found] == sorted(x.bits for x in found)
    assert [x.cause for x in found].count(MismatchCause.UNKNOWN) == 1


@pytest.mark.parametrize(
    ("went", "firsts", "last"),
    [
        ("ABC" * 10 + "AC" * 15, {130, 131, 132}, 160),
        ("AC" * 15 + "BAC" * 10, {101, 102}, 130),
        ("ABC" * 5 + "AC" * 15 + "BAC" * 5, {115, 116, 117}, 145),
    ],
    ids=["from then on", "up to then", "in between"],
)
def test_a_status_for_some_time_is_told_by_the_put_seq_of_its_messages(went, firsts, last):
    """It begins behind the last message that went to B, with the first that missed it at most."""
    best = ranked(went)[0]
    assert (best.claim, best.fits) == ("B was down", 60)
    assert best.span[0] in firsts
    assert best.span[1] == last


def test_only_a_status_is_supposed_for_a_part_of_the_time():
    rank = Supposition(MismatchCause.WEIGHT, "B ranks lower", TO_B, routes(hosts("AC")))
    found = ranked("ABC" * 10 + "AC" * 15, variants=[rank])
    assert [x.span for x in found if x.claim == "B ranks lower"] == [None]


def test_of_two_that_fit_alike_the_one_that_changes_less_comes_first():
    many, one = (
        Supposition(MismatchCause.PARTIAL_VIEW, f"{x}", TO_B, B_DOWN.routes, x) for x in (3, 1)
    )
    assert [x.claim for x in ranked("AC" * 30, variants=[many, one])[:2]] == ["1", "3"]


def test_a_rotation_that_begins_elsewhere_is_a_history_from_before():
    best = ranked("CBA" * 10)[0]
    assert (best.cause, best.fits, best.changes) == (MismatchCause.HISTORY_BEFORE_TRACE, 30, 2)


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("SYSTEM.CLUSTER.COMMAND.QUEUE", MismatchCause.ADMINISTRATION),
        ("SYSTEMS", MismatchCause.OTHER_PUTTERS),
        (None, MismatchCause.OTHER_PUTTERS),
    ],
)
def test_recorded_puts_that_fill_the_gaps_are_told_by_what_they_were_put_to(name, cause):
    strays = [(name, 6.5, "C"), (name, 3.5, "B")]
    best = ranked("ABCA" + "CAB" + "ABC" * 3, strays=strays)[0]
    assert (best.cause, best.fits) == (cause, 16)
    assert best.claim.startswith("2 recorded puts")


def test_gaps_that_no_record_fills_are_counted_as_puts_that_nobody_recorded():
    turns = "ABC" * 30
    best = ranked("".join(x for at, x in enumerate(turns) if at not in {10, 32, 54, 55, 70}))[0]
    assert (best.cause, best.fits, best.changes) == (MismatchCause.OTHER_PUTTERS, 85, 5)


def test_a_destination_that_no_hypothesis_has_stays_unexplained():
    best = ranked("ABC" * 5 + "Z" + "ABC" * 5)[0]
    assert (best.cause, best.fits, best.seen) == (MismatchCause.UNKNOWN, 30, 31)


@pytest.mark.parametrize(("known", "real"), [(50, 25), (50, 10), (20, 50)])
def test_another_weight_is_named_beside_the_one_that_is_known(known, real):
    best = ranked(chosen(120, EVEN | {"B": real}), hosts("ABC", B=known))[0]
    assert best.claim == f"CLWLWGHT of TO.B to B is {real}, not {known}"
    assert (best.cause, best.of, best.span, best.fits) == (MismatchCause.WEIGHT, TO_B, None, 120)


def test_of_weights_with_one_step_the_one_nearest_to_the_default_is_named():
    """1000 div 91 is 10, as 1000 div 99 is: no choice tells them apart."""
    assert ranked(chosen(200, EVEN | {"B": 99}))[0].claim.endswith("is 91, not 50")


def test_a_weight_that_was_altered_to_another_is_told_from_about_that_message_on():
    best = ranked(altered({}, {"B": 10}, resets=True))[0]
    assert best.claim.startswith("CLWLWGHT of TO.B to B was altered: it is 10, not 50")
    assert (best.fits, best.span[1]) == (120, 220)
    assert best.span[0] == pytest.approx(161, abs=3)


def test_a_weight_that_was_altered_to_the_known_one_is_told_up_to_about_that_message():
    best = ranked(altered({"B": 10}, {}, resets=True))[0]
    assert best.claim.startswith("CLWLWGHT of TO.B to B was altered: it is 10, not 50")
    assert (best.fits, best.span[0]) == (120, 101)
    assert best.span[1] == pytest.approx(160, abs=5)


@pytest.mark.parametrize("resets", [True, False])
def test_an_alteration_is_found_whether_or_not_it_reset_the_factors(resets):
    went = altered({"A": 7, "C": 33}, {"A": 7, "B": 10, "C": 33}, resets=resets)
    best = ranked(went, hosts("ABC", A=7, C=33))[0]
    assert (best.fits, best.trial.weight, best.trial.resets) == (120, (1, 10), resets)


def test_a_memory_that_was_imported_may_be_one_that_the_queue_manager_never_had():
    best = ranked("ABC" * 10, routing_state=RoutingState(1, balance={("A", "TO.A"): (1, 20)}))[0]
    assert (best.cause, best.fits) == (MismatchCause.HISTORY_BEFORE_TRACE, 30)
    assert best.claim.endswith("differed from the imported one")
