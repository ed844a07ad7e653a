"""The first screen says what went wrong, when and why, although all is well now. In Chromium."""

import re

import pytest
from playwright.sync_api import expect
from support.lakes import served_lakes
from support.lakes.overloaded_days import HEALTHY, build_overloaded_days, run_night
from support.lakes.templates import run_embedded
from tools.explorer.test_tasks import assert_accessible, region

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


def assert_tells_the_overload(page):
    verdict = region(page, "What happened").locator(".verdict.harm")
    for words in ("LON1 got 480 messages", "(limit 400", "because LON2 was unreachable"):
        expect(verdict).to_contain_text(words)
    expect(page.locator(".days li")).to_have_text(["Mon 2 Nov ok", "Tue 3 Nov harm"])
    expect(page.locator(".episode")).to_have_count(1)
    expect(page.locator(".episode .when")).to_contain_text("Tue 3 Nov, 09:00 to 11:00")
    expect(page.locator(".episode")).to_be_in_viewport(ratio=1)
    expect(page.locator("#panel h1")).to_contain_text("The latest snapshot")
    expect(page.locator("#panel .verdict strong")).to_have_text("OK NOW")


def test_the_explorer_and_the_report_open_with_the_periods_verdict(spark, page, tmp_path):
    run_embedded(spark, build_overloaded_days, tmp_path)
    lake = tmp_path / "lake"
    with served_lakes.serving(spark, lake) as client:
        page.goto(client.url)
        assert_tells_the_overload(page)
        assert_accessible(page)
        page.get_by_label("Days").get_by_role("button", name="Mon 2 Nov").click()
        expect(region(page, "What happened").locator(".verdict strong")).to_have_text("OK")

    served_lakes.run(lake, "report", "--out", tmp_path)
    with page.context.browser.new_page(viewport={"width": 390, "height": 800}) as report:
        report.goto((tmp_path / "report.html").as_uri())
        assert_tells_the_overload(report)
        expect(report.locator(".chart", has_text="PAY.IN: arr")).to_contain_text("not as intended")
        assert report.evaluate("document.documentElement.scrollWidth <= innerWidth")


def test_a_standbys_chart_names_the_change_and_its_count_is_by_the_hour(spark, page, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        run_night(lake, tmp_path, HEALTHY, ranked=(10, 12))
    with served_lakes.serving(spark, tmp_path / "lake") as client:
        page.goto(client.url)
        expect(page.locator(".episode")).to_contain_text(re.compile("480 of 480.*in each hour"))
        page.goto(f"{client.url}?object=PAY.IN")
        for words in ("on DR1: CLWLRANK(0) -> CLWLRANK(1)", "960 arrived", "not as intended"):
            expect(page.locator("#map .chart")).to_contain_text(words)
