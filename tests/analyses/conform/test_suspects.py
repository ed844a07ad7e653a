"""Of a queue manager with many channels, those of its first disagreement are looked into."""

import pytest
from orders_worlds import ways
from small_worlds import message, qmgr, queue, rcvr, sender, tables
from waiting_worlds import SECOND, routed_lake
from worlds import put_rows

from clwl_spark.analyses.conform import conform, evidence
from clwl_spark.analyses.conform.match import RecordFilter
from clwl_spark.render.conform import _disagreement_lines, conformity_page

APPS = ("APP1", "APP2")
HOSTS = [f"SRV{x}" for x in range(9)]


def world(status="RUNNING", **of_channel):
    """Three queues with three hosts each; what is given is of the channel to SRV7."""
    rows = [x(app) for app in APPS for x in (qmgr, rcvr)]
    for at, host in enumerate(HOSTS):
        is_it = host == "SRV7"
        rows.append(rcvr(host, **(of_channel if is_it else {})))
        rows.append(queue(host, f"Q{at // 3}", "K", defbind="NOTFIXED"))
        rows += [sender(app, host, status if is_it else "RUNNING") for app in APPS]
    return tables(*rows)


@pytest.mark.parametrize(
    ("truth", "why"),
    [
        ({"status": "STOPPED"}, "TO.SRV7 to SRV7 was down"),
        ({"clwlwght": 20}, "CLWLWGHT of TO.SRV7 to SRV7 is 20"),
    ],
)
def test_the_cause_is_found_among_them(spark, tmp_path, monkeypatch, truth, why):
    puts = [message(app, f"Q{x % 3}", x) for app in APPS for x in range(1, 181)]
    lake = routed_lake(spark, tmp_path, world(), puts, SECOND)
    put_rows(lake, "observed_routes", ways(world(**truth), puts))
    supposed, parts = conform.build_suppositions, []

    def telling(session, evidence):
        found = supposed(session, evidence)
        parts.append([{x.of[0] for x in own if x.of} for own in found])
        return found

    monkeypatch.setattr(conform, "build_suppositions", telling)
    monkeypatch.setattr(evidence, "_MAX_PAIRS", 40)
    found = conform.conform(lake, RecordFilter()).first_disagreements
    assert [(x.qmgr, x.fits, why in x.why) for x in found] == [(x, 180, True) for x in APPS]
    assert parts == [[{"SRV6", "SRV7", "SRV8"}]] * 2


@pytest.mark.parametrize(
    ("pairs", "tried", "said"),
    [(1_000, None, ""), (40, 3, "could have used"), (18, 2, "1 of these 3 were skipped")],
)
def test_the_answer_says_what_was_left_out(spark, tmp_path, monkeypatch, pairs, tried, said):
    puts = [message("APP1", f"Q{x % 3}", x) for x in range(1, 31)]
    lake = routed_lake(spark, tmp_path, world(), puts, SECOND)
    put_rows(lake, "observed_routes", ways(world("STOPPED"), puts))
    monkeypatch.setattr(evidence, "_MAX_PAIRS", pairs)
    monkeypatch.setattr(evidence, "_MIN_SUSPECTS", 1)
    found = conform.conform(lake, RecordFilter())
    (one,) = found.first_disagreements
    named = one.to_json()["suspects"]
    assert (named and len(named)) == tried
    for text in (conformity_page(found), " ".join(x.plain for x in _disagreement_lines(one))):
        assert ("too many channels" in text) is bool(said)
        assert ("the cause may be among them" in text) is (tried == 2)
        assert said in text
