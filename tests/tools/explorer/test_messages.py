"""A message's link survives a rerun, and late messages and backlogs can be seen in any period."""

from pathlib import Path

import pandas as pd
import pytest
from playwright.sync_api import expect
from support.lakes import served_lakes
from support.lakes.tutorial import TUESDAY, tutorial_lake
from tools.explorer.test_browser import downloaded
from tools.explorer.test_tasks import assert_accessible, rows

import clwl_spark as cw

pytestmark = pytest.mark.full

SAMPLE = Path(__file__).parents[3] / "data/samples/orders"


@pytest.fixture(scope="module")
def tutorial(spark):
    with served_lakes.serving(spark, tutorial_lake(spark)) as client:
        yield client


def run_day(spark, root, orders):
    fields = {"qmgr": "sent_from", "object_name": "sent_to", "put_time": "sent_at"}
    with cw.lake(root, spark=spark, create=True) as lake:
        lake.daily(
            SAMPLE / "topology",
            orders,
            valid_from="2026-09-14T00:00:00Z",
            feed="orders",
            period="2026-09-14",
            fields=fields,
            keep_columns=["order_id"],
        )


@pytest.mark.slow
@pytest.mark.parametrize("has_ids", [False, True])
def test_a_link_shows_its_own_order_after_a_rerun_or_says_that_it_is_gone(
    spark, page, tmp_path, has_ids
):
    orders = pd.read_csv(SAMPLE / "orders.csv")
    # These orders differ in nothing but their numbers.
    orders.loc[1:3, ["sent_to", "sent_at"]] = ["MISTYPED", "2026-09-14T09:04:00Z"]
    if has_ids:
        orders["message_id"] = "ID-" + orders["order_id"]
    run_day(spark, tmp_path / "lake", orders)

    with served_lakes.serving(spark, tmp_path / "lake") as client:
        page.goto(client.url)
        page.get_by_role("link", name="List the messages").click()
        keys = {row["order_id"]: row["message"] for row in downloaded(page, "Messages")}
        assert len(set(keys.values())) == 3
        rows(page, "Messages").filter(has_text="o-1003").get_by_role("link").click()
        card = page.locator(".effect")
        expect(card).to_contain_text(keys["o-1003"])
        assert_accessible(page)
        link, text = page.url, card.inner_text()

        (found,) = client.get("where", message="o-1003")
        page.goto(f"{client.url}?view=traffic&message=SHOP:{found['put_seq']}")
        expect(card).to_contain_text("o-1003")
        assert page.url == link

        orders.loc[1, ["sent_to", "sent_at"]] = ["ORDERS", "2026-09-14T18:00:00Z"]
        run_day(spark, tmp_path / "lake", orders)
        assert client.get("where", message="o-1003")[0]["put_seq"] != found["put_seq"]
        page.goto(link)
        expect(card).to_have_text(text, use_inner_text=True)
        page.goto(f"{client.url}?view=traffic&message={keys['o-1002']}")
        expect(page.locator("main")).to_contain_text("is gone")
        expect(card).to_have_count(0)


def test_the_late_messages_are_those_of_puts(spark, tutorial):
    listed = tutorial.get("traffic/messages", cause="late", limit=1000, **TUESDAY)["messages"]
    with cw.lake(tutorial_lake(spark)) as lake:
        late = lake.view("puts").where("progress = 'arrived_late'").collect()
    assert len(listed) == 200
    delays = {row["message_id"]: row["delay_seconds"] for row in listed}
    assert delays == {row["message_id"]: row["delay_seconds"] for row in late}


@pytest.mark.parametrize(("start", "earlier"), [("12:30", 200), ("13:15", None)])
def test_a_period_has_the_backlog_that_waits_at_its_start(tutorial, start, earlier):
    period = {"since": f"2026-09-22T{start}:00Z", "until": "2026-09-22T14:00:00Z"}
    outages = tutorial.get("traffic", **period)["history"]["outages"]
    backlogs = [(outage["peak_backlog"], outage["earlier_messages"]) for outage in outages]
    assert backlogs == ([(earlier, earlier)] if earlier else [])
