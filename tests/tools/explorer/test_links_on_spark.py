"""The explorer's links on a lake in a Spark catalog, in Chromium."""

from types import SimpleNamespace

import pytest
from playwright.sync_api import expect
from support.lakes import served_lakes
from support.lakes.overloaded_days import build_overloaded_days
from support.lakes.replayed_days import ENABLE, build_outage_day
from support.lakes.templates import run_embedded
from tools.explorer.test_failed_night import assert_tells_the_overload
from tools.explorer.test_links import assert_kept, page, visit  # noqa: F401  (a fixture)
from tools.explorer.test_tasks import region
from tools.shared.test_replays_on_spark import in_catalog

from clwl_spark.tools.explorer import objects

pytestmark = [pytest.mark.full, pytest.mark.slow, pytest.mark.spark]


def test_a_change_outlasts_back_a_reload_and_its_link(spark, page, tmp_path, monkeypatch):  # noqa: F811
    # On a catalog, the page otherwise repeats all its requests each minute.
    monkeypatch.setattr(objects, "time", SimpleNamespace(time=lambda: 0))
    run_embedded(spark, build_outage_day, tmp_path)
    catalog = in_catalog(spark, tmp_path, "explored")
    with served_lakes.serving(spark, catalog, kind="catalog") as client:
        visit(page, client, {"from": "DESK", "object": "ORDERS", "change": ENABLE})
        expect(region(page, "Where the messages end")).to_contain_text("NORTH")
        assert_kept(page)
        expect(page.locator("footer code")).to_contain_text(f"--catalog {catalog}")


def test_a_night_that_broke_its_limit_is_told_from_a_catalog(spark, page, tmp_path):  # noqa: F811
    run_embedded(spark, build_overloaded_days, tmp_path)
    catalog = in_catalog(spark, tmp_path, "overloaded")
    with served_lakes.serving(spark, catalog, kind="catalog") as client:
        page.goto(client.url)
        assert_tells_the_overload(page)
