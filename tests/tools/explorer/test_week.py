"""The explorer shows the planted counts of the realistic week, in Chromium."""

import re
from datetime import timedelta
from urllib.parse import parse_qs, urlsplit

import pytest
from playwright.sync_api import expect
from support.estates.week import Week, expected
from support.lakes import served_lakes
from tools.explorer.test_tasks import assert_accessible, region

pytestmark = [pytest.mark.full, pytest.mark.slow]
WORDS = {"no_reader": "not read", "dead_lettered": "dead-lettered"}


@pytest.fixture(scope="module")
def week():
    return Week()


@pytest.fixture(scope="module")
def served(spark, week_lake):
    with served_lakes.serving(spark, week_lake) as client:
        yield client


def verdict_now(planted):
    """Only a later put could prove that the misspelled reply queue has been corrected."""
    return "unknown" if "reply_misspelled" in planted["faults"] else "ok"


def assert_planted(page, week, puts):
    """The headline, the bars, the map and the causes all have the counts of these puts."""
    planted = expected(puts)
    lost, total = planted["not_arrived"], sum(planted["dispositions"].values())
    expect(page.locator("#timeline strong")).to_contain_text(f"{total - lost:,} of {total:,}")
    bars = page.locator(".plot button").evaluate_all("xs => xs.map(x => x.ariaLabel).join()")
    assert sum(map(int, re.findall(r"(\d+) failed", bars))) == lost
    assert sum(map(int, re.findall(r"(\d+) arrived", bars))) == total - lost
    assert sum(map(int, re.findall(r"(\d+) arrived late", bars))) == planted["arrived_late"]
    expect(page.locator(".card.outage")).to_have_count(int(planted["arrived_late"] > 0))
    legend = page.locator("#legend li:has(.dot)")
    expect(legend).to_have_count(len(planted["dispositions"]))
    assert {*legend.all_text_contents()} == {
        f"{y:,} {WORDS.get(x, x)}" for x, y in planted["dispositions"].items()
    }
    for fault, count in planted["faults"].items():
        group = region(page, "Not proven repaired" if fault == "reply_misspelled" else "Repaired")
        card = group.locator("summary", has_text=re.compile(f"^{week.faults[fault].object} on"))
        expect(card).to_contain_text(re.compile(rf"\D{count} messages"))
    now = verdict_now(planted)
    expect(page.locator("#panel .verdict strong")).to_have_text(f"{now.upper()} NOW")
    expect(page.locator("#period .verdict strong")).to_have_text("HARM")
    expect(page.locator("#panel .card.harm")).to_have_count(0)


@pytest.mark.parametrize("name", ["tuesday", "whole"])
def test_both_pages_show_the_planted_counts(name, week, week_lake, served, page, tmp_path):
    day, period = week.days.get(name), []
    page.goto(served.url)
    if day:
        page.get_by_label("Days").get_by_role(
            "button", name=f"{name[:3]} {day.date.day} Mar"
        ).click()
        period = ["--since", day.date, "--until", day.date + timedelta(days=1)]
    assert_planted(page, week, (day or week).puts)
    served_lakes.run(week_lake, "report", "--out", tmp_path, *period)
    with page.context.browser.new_page() as report:
        report.goto((tmp_path / "report.html").as_uri())
        assert_planted(report, week, (day or week).puts)


def test_the_timeline_selects_periods_and_leads_to_changes(week, served, page):
    page.goto(served.url)
    first, last = (page.get_by_role("button", name=f"2026-03-03 {x}:00") for x in ("06", "20"))
    first.drag_to(last)
    assert_planted(page, week, week.days["tuesday"].puts)
    assert_accessible(page)
    dragged = page.url
    assert parse_qs(urlsplit(dragged).query)["until"] == ["2026-03-03T22:00:00Z"]

    page.go_back()
    expect(page.locator("#timeline strong")).to_contain_text(
        f"{expected(week.puts)['not_arrived']} failed"
    )
    first.focus()
    for key in (*["Shift+ArrowRight"] * 7, "Enter"):
        page.keyboard.press(key)
    assert page.url == dragged
    page.reload()
    page.get_by_label("Series").get_by_role("button", name="Z1.INVOICE").click()
    expect(page.locator("#legend li:has(.dot)")).to_have_text(["10 dead-lettered"])
    page.get_by_role("link", name="Snapshot tuesday").click()
    expect(region(page, "Changed objects")).to_contain_text("(HUB.SERVICE1) -> TARGET(HUB.SERVCE1)")


def test_stopping_a_redundant_host_differs_from_stopping_the_only_one(served, page):
    rows = region(page, "Affected queues").get_by_role("row")
    page.goto(f"{served.url}?since=2026-03-08&change=ENDMQM HUBS2")
    expect(rows.filter(has_text="HUB.SERVICE1")).to_contain_text("arrive on HUBS1 instead")
    expect(page.locator(".figures .worse")).to_have_count(0)
    expect(page.locator(".effect .verdict")).to_contain_text("No messages from other")
    page.goto(f"{page.url}&change=ENDMQM HUBS1")
    expect(rows.filter(has_text="HUB.SERVICE1")).to_contain_text("no other host")
    expect(page.locator(".figures .worse")).to_have_count(1)


def test_an_empty_period_is_no_all_clear_and_an_invalid_one_is_rejected(served):
    empty = served.get("traffic", until="2026-01-01")
    assert (empty["verdict"], empty["history"]["bars"]) == ("unknown", [])
    assert served.get("traffic/flows", until="2026-01-01")["links"] == []
    for period in ({"since": "soon"}, {"since": "2026-03-04", "until": "2026-03-03"}):
        assert served.send("api/traffic", params=period).status_code == 400
