"""The history before the first message, worked out of the first choices."""

from analyses.conform.senders import candidate, chosen, hosts, plan, put, sender
from hypothesis import given, settings
from hypothesis import strategies as st

from clwl_spark.analyses.conform.hypotheses import Trial
from clwl_spark.analyses.conform.observed_sender import infer_initial_counters


def counters(of):
    """Numbers and factors, each in route order."""
    start = infer_initial_counters(of)
    return start and (start.number.tolist(), start.factor.tolist())


def wrong_after_all(of):
    return of.run_trial(Trial(start=infer_initial_counters(of))).wrong


def test_there_is_no_start_to_tell_where_an_empty_history_fits_or_nothing_was_seen():
    assert counters(sender(hosts("ABC"), "ABCABC")) is None
    assert counters(sender(hosts("AB", B=25), "ABABAA")) is None
    assert counters(sender(hosts("ABC"), "...")) is None


def test_a_channel_has_a_greater_number_only_where_route_order_does_not_explain_its_place():
    assert counters(sender(hosts("ABC"), "BCABCA")) == ([1, 0, 0], [0, 0, 0])
    assert counters(sender(hosts("ABC"), "CABCAB")) == ([1, 1, 0], [0, 0, 0])
    assert counters(sender(hosts("ABC"), "CBACBA")) == ([2, 1, 0], [0, 0, 0])


def test_a_channel_that_is_passed_over_had_a_factor_as_great_as_the_other_had_come_to():
    """B is taken at 0, 20 and 40; at 40 each it would be the turn of A, which was not used yet."""
    assert counters(sender(hosts("AB", A=25), "BBBA")) == ([0, 0], [41, 0])


def test_choices_that_no_start_explains_leave_those_before_them_explained():
    found = sender(hosts("ABC"), "BBAC")
    assert counters(found) == ([1, 0, 0], [0, 0, 0])


def test_a_message_that_follows_its_open_says_nothing_of_the_start():
    bound = put("C", bind="ON_OPEN", open_id=1)
    assert counters(sender(hosts("ABC"), [bound, bound, "B", "A"])) == ([2, 1, 0], [0, 0, 0])


def test_a_record_that_may_mean_either_of_two_channels_says_that_the_third_stood_behind():
    two = [candidate("A"), candidate("B", channel="B1"), candidate("B", channel="B2")]
    assert counters(sender(two, "B")) == ([1, 0, 0], [0, 0, 0])
    assert counters(sender(two, [put(channel="B2")])) == ([1, 1, 0], [0, 0, 0])


def test_a_choice_that_was_not_seen_has_counted():
    assert counters(sender(hosts("ABC"), "A.CABC")) is None
    assert counters(sender(hosts("ABC"), "C.ACBA")) == ([2, 1, 0], [0, 0, 0])
    assert wrong_after_all(sender(hosts("AB", A=25), "B.BA")) == 0


def test_choices_behind_a_reset_say_nothing_of_the_factors_before_it():
    both = [{**x, "plan_id": at} for at in (0, 1) for x in hosts("AB", A=25)]
    puts = ["B", put("B", plan_id=1), put("B", plan_id=1)]
    plans = [plan(0), plan(1, snapshot_id="S2")]
    assert counters(sender(both, puts, plans=plans, resets=["S2"])) == ([0, 0], [1, 0])
    assert counters(sender(both, puts, plans=plans)) == ([0, 0], [41, 0])


def test_equal_factors_that_the_numbers_decided_between_are_found():
    """As after a reset. Any greater factor of A would give B the fourth message."""
    assert chosen(8, {"A": 25, "B": 50}, {"A": 1}) == "BABABBAB"
    assert counters(sender(hosts("AB", A=25), "BABABBAB")) == ([1, 0], [0, 0])


@settings(derandomize=True, deadline=None, max_examples=60)
@given(
    st.lists(st.sampled_from([50, 50, 25, 10, 99]), min_size=4, max_size=4),
    st.permutations(range(4)),
    st.lists(st.sampled_from([0, 0, 20, 40, 130]), min_size=4, max_size=4),
    st.sets(st.integers(0, 39), max_size=6),
)
def test_whatever_the_history_was_a_start_is_found_that_fits_every_choice(
    weights, numbers, factors, unseen
):
    by_host = [dict(zip("ABCD", x, strict=True)) for x in (weights, numbers, factors)]
    seen = "".join("." if at in unseen else x for at, x in enumerate(chosen(40, *by_host)))
    assert wrong_after_all(sender(hosts("ABCD", **by_host[0]), seen)) == 0
