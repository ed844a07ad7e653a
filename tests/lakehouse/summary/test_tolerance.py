"""Which failures --accept covers, and what is left for the verdict, on plain values."""

from dataclasses import replace

import pytest

from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, EndingCount
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.failures import list_failures
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.lakehouse.summary.tolerance import Tolerance
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.model import Ending, Put, refused_ending


def failure(name, at_fault=None, reason=2085, sender="SHOP", messages=5):
    """Return failing puts to a name. A fault in another object is on the gateway."""
    qmgr = "HUB" if at_fault else sender
    cause = "OBJECT_NAME" if reason == 2085 else "PUT_DISABLED"
    ending = refused_ending(qmgr, reason, cause, at_fault or name, (f"{name} fails", "fix it"))
    return EndingCount("day", ending, Put(sender, name), messages)


ARRIVED = EndingCount("day", Ending(Disposition.DELIVERED, "PLANT", "WORK"), None, 100)
PROBE = failure("OLD.PROBE")
BEHIND_GATEWAY = failure("ORDERS", "WORK", 2051)
SAME_FAULT = failure("PAYROLL", "WORK", 2051)


def first_job(*values):
    return Tolerance().with_options(values, 0)


@pytest.mark.parametrize(
    ("value", "count", "is_accepted"),
    [
        ("OLD.PROBE", PROBE, True),
        ("OLD.*@SHOP", PROBE, True),
        ("OLD.PROBE@HUB", PROBE, False),
        ("OLD.PROBE=NEW.PROBE", PROBE, False),
        ("object-name:OLD.PROBE@SHOP:2085", PROBE, True),
        ("object-name:OLD.PROBE@SHOP:2085", failure("OLD.PROBE", reason=2051), False),
        ("object-name:OLD.PROBE@SHOP:2085", failure("OLD.PROBE", sender="HUB"), False),
        ("ORDERS@SHOP", BEHIND_GATEWAY, True),
        ("WORK", BEHIND_GATEWAY, False),
        ("put-disabled:WORK@HUB:2051+ORDERS", BEHIND_GATEWAY, True),
        ("put-disabled:WORK@HUB:2051+ORDERS", SAME_FAULT, False),
        ("put-disabled:WORK@HUB:2051+ORDERS+PAYROLL", SAME_FAULT, True),
        ("put-disabled:WORK@HUB:2051+object-name:OLD.PROBE@SHOP:2085", SAME_FAULT, False),
        ("put-disabled:WORK@HUB:2051+OLD.PROBE+object-name:OLD.PROBE@SHOP:2085", PROBE, True),
        ("put-disabled:WORK@HUB:2051", SAME_FAULT, True),
        ("object-name:%3Cqueue%3E@SHOP:2085", failure("<queue>"), False),
        ("*", ARRIVED, False),
    ],
)
def test_a_value_accepts_only_its_own_failures(value, count, is_accepted):
    assert first_job(value).accepts(count) == is_accepted


def test_a_name_accepts_only_its_first_causes_and_its_removal():
    later = failure("ORDERS", "OTHER", 2051)
    tolerance = first_job("ORDERS").remembering([BEHIND_GATEWAY]).remembering([later])
    removed = failure("ORDERS")
    assert tolerance.accepted([BEHIND_GATEWAY, later, removed]) == [BEHIND_GATEWAY, removed]


OUTAGE = failure("ORDERS", "OTHER", 2051, sender="DESK")
SAME_CAUSE = failure("ORDERS", "WORK", 2051, sender="DESK")


def test_another_senders_first_failure_is_accepted_only_for_a_known_cause():
    tolerance = first_job("ORDERS").remembering([BEHIND_GATEWAY]).with_options(["ORDERS"], 0)
    assert tolerance.accepted([OUTAGE, SAME_CAUSE]) == [SAME_CAUSE]


def test_a_name_whose_first_job_had_no_failure_accepts_only_its_removal():
    tolerance = first_job("OR*").remembering([]).with_options(["OR*"], 0)
    assert tolerance.accepted([OUTAGE, failure("ORDERS")]) == [failure("ORDERS")]


def test_only_a_killed_job_leaves_a_name_new():
    assert first_job("ORDERS").with_options(["ORDERS"], 0).accepts(OUTAGE)
    without = first_job("ORDERS").remembering([BEHIND_GATEWAY]).with_options([], 0).remembering([])
    assert without.with_options(["ORDERS"], 0).accepted([OUTAGE, SAME_CAUSE]) == [SAME_CAUSE]


def test_a_name_does_not_inherit_the_causes_of_another():
    tolerance = first_job("ORDERS").remembering([]).with_options(["ORDERS", "*"], 0)
    assert not tolerance.remembering([OUTAGE]).with_options(["ORDERS"], 0).accepts(OUTAGE)


def test_a_value_is_unmatched_until_any_job_has_a_failure_for_it():
    typos = ["--accept ORDERS", "ORDERS@HUB", "ORDRES*", "put-disabled:WORK@HUB:2052"]
    values = [*typos, "ORDERS", "GONE@*", PROBE.fault.key]
    tolerance = first_job(*values).remembering([PROBE], [Put("SHOP", "GONE")])
    assert tolerance.with_options(values, 0).remembering([OUTAGE]).unmatched == typos


def account_of(counts, accepted):
    return Account(outcomes=1, dispositions=DispositionCounts(counts), accepted=accepted)


@pytest.mark.parametrize(
    ("counts", "verdict"),
    [
        ([ARRIVED, BEHIND_GATEWAY], "ok"),
        ([BEHIND_GATEWAY], "ok"),
        ([ARRIVED, BEHIND_GATEWAY, PROBE], "harm"),
        ([ARRIVED, BEHIND_GATEWAY._replace(put=None, messages=6)], "harm"),
    ],
)
def test_the_verdict_leaves_out_accepted_failures(counts, verdict):
    account = account_of(counts, [BEHIND_GATEWAY])
    assert account.assessment.verdict == (account + account).assessment.verdict == verdict
    assert account.to_json()["progress"]["failed"] >= 5
    doubted = account.with_doubts([Doubt(DoubtKind.STALE, "it is stale", "Restate")])
    assert doubted.assessment.verdict == verdict.replace("ok", "unknown")


def test_a_small_new_cause_is_listed_before_thousands_of_known_ones():
    known = [failure(f"KNOWN.{number}") for number in range(1100)]
    accepted = [failure(f"OLD.{number}", messages=50) for number in range(1100)]
    counts = [*accepted, *known, failure("PAYROLL", messages=1)]
    account = account_of(counts, accepted)
    new_causes = account.open_causes - {count.ending.root_cause.key for count in known}
    account = replace(account, new_causes=new_causes)

    assert "PAYROLL" in account.assessment.summary
    first, second, *_, last = list_failures(counts, account)
    assert (first.status, first.key) == ("new", "object-name:PAYROLL@SHOP:2085")
    assert (second.status, last.status) == ("open", "accepted")
