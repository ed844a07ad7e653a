"""The explorer replays the selected period with a change, in Chromium."""

import pytest
from playwright.sync_api import expect
from support.lakes import served_lakes
from support.lakes.replayed_days import ENABLE, build_outage_day
from support.lakes.templates import template

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_the_what_if_bar_replays_the_period_with_a_start_and_an_end(spark, page):
    folder = template("outage day", lambda folder: build_outage_day(spark, folder))
    with served_lakes.serving(spark, folder / "lake") as client:
        page.goto(f"{client.url}?since=2026-09-14T06:30:00Z")
        page.get_by_label("What if").fill(ENABLE)
        page.get_by_label("What if").press("Enter")
        section = page.get_by_label("Replay of the period")
        expect(section).to_contain_text("had an outage")

        def expect_counts(label, *counts):
            cells = section.get_by_role("row", name=label).get_by_role("cell")
            expect(cells).to_have_text([label, *counts])

        section.get_by_role("button", name="Replay the period").click()
        expect_counts("Arrived on time", "90", "150")
        section.get_by_label("End (UTC)").fill("07:30")
        section.get_by_role("button", name="Replay the period").click()
        expect_counts("Failed", "35", "5")

        page.goto(f"{client.url}?change=ALTER QLOCAL(LOANS) PUT(ENABLED) ON WEST")
        expect(page.locator(".effect .hint")).to_contain_text("Replay the period")
        expect(section.get_by_role("button", name="Replay the period")).to_be_visible()
