"""The report on an outage that has ended, in Chromium."""

import pytest
from playwright.sync_api import expect
from support.estates.outage_estate import Capture, load, put

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]


def test_the_card_and_the_verdict_round_a_delay_alike(spark, browser, tmp_path):
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        Capture(0).ingest(lake, tmp_path)
        events = [(10, "SHOP.GATE", "RETRYING"), (190, "SHOP.GATE", "RUNNING")]
        load(lake, tmp_path, [put(11, "SHOP", "ORDERS")], events)
        lake.route(hops=8)
        lake.report(tmp_path / "report")
    page = browser.new_page()
    page.goto((tmp_path / "report/report.html").as_uri())
    for part in (".card.outage", ".verdict"):
        expect(page.locator(part).first).to_contain_text("3 hours")
