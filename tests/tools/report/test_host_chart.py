"""The chart of arrivals per host, from rows of `host_shares` that are written by hand."""

from dataclasses import fields
from datetime import UTC, datetime, timedelta
from xml.etree.ElementTree import fromstring

from clwl_spark.tools.report.host_chart.drawing import draw_history
from clwl_spark.tools.report.host_chart.summary import summarize_queue
from clwl_spark.tools.shared.host_shares import HostInterval, HostShare, HostShares, ShareReason

HOUR = timedelta(hours=1)
MIDNIGHT = datetime(2026, 9, 22, tzinfo=UTC)
DOWN = "channel TO.LDN1 is RETRYING"


def stretch(qmgr, start, end, messages, change=None, **values):
    """Return the rows of one stretch. A host without messages is eliminated."""
    total = sum(messages.values())
    rows = []
    for host, count in messages.items():
        row = dict.fromkeys((field.name for field in fields(HostShare)), 0)
        row |= {"object_name": "ORDERS", "qmgr": qmgr, "host": host, "detail": None}
        row |= {"starts_at": MIDNIGHT + start * HOUR, "ends_at": MIDNIGHT + end * HOUR}
        row["changed_at"] = row["starts_at"]
        row |= {"messages": count, "arrived": count, "expected_share": count / total}
        row |= {"change": change, "has_changed": bool(change and change.startswith(host))}
        row["reason_kind"] = ShareReason.WEIGHTS if count else ShareReason.ELIMINATED
        row["reason"] = f"CLWLWGHT {count} of {total}" if count else DOWN
        rows.append(HostShare(**row | values))
    return rows


def history_of(rows):
    """Give each row one interval, in the last hour of its stretch."""
    names = [field.name for field in fields(HostInterval)]
    intervals = []
    for row in rows:
        values = {name: getattr(row, name) for name in names}
        last_hour = row.ends_at.replace(minute=0, second=0) - HOUR
        intervals.append(HostInterval(**values | {"starts_at": last_hour}))
    return summarize_queue("ORDERS", HostShares(rows, intervals), HOUR)


def texts_of(history):
    chart = fromstring(draw_history(history).markup())  # noqa: S314  (our own drawing)
    return ["".join(text.itertext()) for text in chart.iterfind(".//{*}text")]


def outage_on_senders(senders, hosts):
    """LDN1 is down from about 04:00 to 08:00. Each sender notices ten seconds after the last."""
    healthy = {f"LDN{number}": 10 for number in range(1, hosts + 1)}
    rows = []
    for number in range(senders):
        sender = f"SHOP{number}"
        noticed = 4 + number / 360
        rows += stretch(sender, 0, noticed, healthy)
        rows += stretch(sender, noticed, 8, healthy | {"LDN1": 0}, f"LDN1: {DOWN}")
        rows += stretch(sender, 8, 12, healthy, "LDN1: back in use")
    return history_of(rows)


def test_an_outage_that_many_senders_notice_is_one_change_and_one_episode():
    history = outage_on_senders(100, 4)
    assert [change.moves()[0] for change in history.changes] == [
        ("LDN1", 0.25, 0),
        ("LDN1", 0, 0.25),
    ]
    episodes = [(own.share, len(own.choosers)) for own in history.episodes["LDN1"]]
    assert episodes == [(0.25, 100), (0, 100), (0.25, 100)]


def test_among_many_hosts_the_one_that_changed_is_named_and_all_arrivals_are_counted():
    texts = texts_of(outage_on_senders(3, 40))
    assert "LDN1" in texts
    assert any(DOWN in text for text in texts)
    totals = [text.split()[0] for text in texts if text.endswith(" arrived")]
    assert sum(int(total.replace(",", "")) for total in totals) == 3 * (3 * 400 - 10)


def test_failed_messages_are_not_arrivals_and_late_ones_are():
    rows = stretch("HUB", 0, 4, {"LDN1": 343}, arrived=200, delayed=200, failed=143)
    assert {"200 arrived", "143 failed"} <= set(texts_of(history_of(rows)))


def test_a_gateway_has_a_lane_only_if_it_was_a_choice():
    behind = stretch("HUB1", 0, 4, {"LDN1": 10}, hop=2)
    for gateways in ({"HUB1": 10}, {"HUB1": 10, "HUB2": 10}):
        forwarded = stretch("SHOP", 0, 4, gateways, arrived=0, forwarded=10)
        lanes = set(history_of([*forwarded, *behind]).episodes)
        assert lanes == ({"LDN1", *gateways} if len(gateways) > 1 else {"LDN1"})


def test_a_reason_stays_text():
    rows = stretch("HUB", 0, 4, {"LDN1": 1}, reason='<script>"&\0')
    assert '100% <script>"&\ufffd' in texts_of(history_of(rows))
