"""The tutorial's Tuesday in Chromium: every page that it links to agrees with `traffic`."""

import re
from collections import Counter
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest
from playwright.sync_api import expect
from support.lakes import served_lakes
from support.lakes.orders import FORMULA, orders_lake
from support.lakes.tutorial import TUESDAY, tuesdays_traffic, tutorial_lake
from tools.explorer.test_browser import downloaded, run_shown_command
from tools.explorer.test_tasks import assert_accessible, region, rows, search

pytestmark = [pytest.mark.full, pytest.mark.slow]
WORDS = {"delivered": "delivered", "dead_lettered": "dead-lettered"}
ENABLE = "ALTER QLOCAL(PARCEL.LABEL) PUT(ENABLED) ON DEPOT2"
SELECTORS = ("from", "object", "qmgr", "channel", "cluster", "view", "messages_of")


@pytest.fixture(scope="module")
def tutorial(spark):
    with served_lakes.serving(spark, tutorial_lake(spark)) as client:
        yield client


@pytest.fixture
def quiet_page(page):
    """A page that also fails the test on a failed request, which the console reports."""
    errors = []
    page.on("console", lambda message: message.type == "error" and errors.append(message.text))
    yield page
    assert errors == []


def path_of(row):
    """Return what a row of `traffic` has used, by the story's own estate."""
    depot = "DEPOT1" if row["disposition"] == "dead_lettered" else row["final_qmgr"]
    queue = {"LABEL.IN": "PARCEL.LABEL", "PARCEL.IN": "PARCEL.BOOK"}[row["object_name"]]
    puts = {(row["qmgr"], row["object_name"]), ("HUB1", row["object_name"])}
    if row["has_arrived"]:
        puts.add((depot, queue))
    xmitqs = {"SYSTEM.CLUSTER.TRANSMIT.QUEUE", f"XMIT.{depot}"}
    return {
        "put": puts,
        "object": {row["object_name"], queue, row["final_queue"], *xmitqs},
        "qmgr": {row["qmgr"], "HUB1", row["final_qmgr"]},
        "channel": {"RETAIL.HUB1", f"FREIGHT.{depot}"},
        "cluster": {"RETAIL", "FREIGHT"},
    }


def rows_of(view, traffic):
    if "from" in view:
        return [row for row in traffic if (view["from"], view["object"]) in path_of(row)["put"]]
    kinds = view.keys() & {"object", "qmgr", "channel", "cluster"}
    return [row for row in traffic if all(view[kind] in path_of(row)[kind] for kind in kinds)]


def sums(traffic, *columns):
    totals = Counter()
    for row in traffic:
        key = tuple(WORDS.get(row[name], row[name]) for name in columns)
        totals[key] += round(row["messages"])
    return totals


def shown_sums(page, title):
    """Read a table whose first three columns identify a row, and whose fourth counts."""
    cells = [row.locator("td").all_text_contents() for row in rows(page, title).all()]
    return {tuple(row[:3]): int(row[3].replace(",", "")) for row in cells}


def settle(page):
    expect(page.locator("footer code")).to_be_visible()
    # Some tables have no placeholder while they load, and their links would be missed.
    page.wait_for_load_state("networkidle")
    expect(page.locator(".loading")).to_have_count(0)
    expect(page.get_by_role("alert")).to_have_count(0)


def assert_chart(chart, traffic):
    lines = " | ".join(chart.locator("svg > text").all_text_contents())
    shown = re.findall(r"(DEPOT\d) \| ([\d,]+) arrived", lines)
    arrived = sums([row for row in traffic if row["has_arrived"]], "final_qmgr")
    assert shown
    assert Counter({(host,): int(count.replace(",", "")) for host, count in shown}) == arrived


def assert_agrees(page, view, traffic):
    own = rows_of(view, traffic)
    assert not re.search(r"Estimate(d|:| under| for a)", page.locator("main").inner_text())
    if view.get("messages_of") == "late":
        assert len(downloaded(page, "Messages")) == sums(own, "progress")["arrived_late",]
    elif "messages_of" in view:
        assert len(downloaded(page, "Messages")) == sums(own, "disposition")["dead-lettered",]
    elif "view" in view:
        totals = page.locator(".figures.totals")
        for (word,), count in sums(own, "disposition").items():
            expect(totals).to_contain_text(f"{count:,}{word}")
        for name in ("LABEL.IN", "PARCEL.IN"):
            chart = page.locator(".chart", has_text=f"{name}: arrivals")
            assert_chart(chart, rows_of({"object": name}, own))
    elif view:
        ends = sums(own, "final_qmgr", "final_queue", "disposition")
        assert shown_sums(page, "Where they ended") == ends
        if "from" not in view:
            assert shown_sums(page, "Senders") == sums(own, "qmgr", "object_name", "disposition")

    if page.locator("#map .chart:visible").count():
        assert_chart(page.locator("#map .chart"), own)
        page.get_by_role("button", name="Flows", exact=True).click()
    if page.locator("#canvas").is_visible():
        hosts = page.get_by_role("group", name="Where messages end").locator(".node")
        ends = sums(own, "final_qmgr", "disposition").items()
        assert {*hosts.all_text_contents()} == {
            f"{qmgr} {count:,} {word}" for (qmgr, word), count in ends
        }


def test_each_link_of_tuesday_leads_to_the_counts_of_traffic(spark, tutorial, quiet_page):
    page = quiet_page
    traffic = tuesdays_traffic(tutorial_lake(spark))
    pending = {(): f"?{urlencode(TUESDAY)}"}
    visited = set()
    while pending:
        key, query = pending.popitem()
        visited.add(key)
        page.goto(tutorial.url + query)
        settle(page)
        assert_agrees(page, dict(key), traffic)

        links = page.locator("main a, #tabs a")
        for href in links.evaluate_all("links => links.map(link => link.getAttribute('href'))"):
            view = dict(parse_qsl(urlsplit(href).query))
            assert view.items() >= TUESDAY.items()
            # A tab keeps the selection in its URL, but does not use it.
            names = ("view", "messages_of") if "view" in view else SELECTORS
            linked = tuple((name, view[name]) for name in names if name in view)
            # The other views are about definitions, and one message has no counts.
            is_counted = view.get("view", "traffic") == "traffic" and "message" not in view
            if is_counted and linked not in visited:
                pending[linked] = href
    assert {name for key in visited for name, _ in key} == {*SELECTORS}


def test_an_estimate_is_shown_on_request_and_is_labelled(tutorial, quiet_page):
    page = quiet_page
    page.goto(f"{tutorial.url}?object=LABEL.IN&{urlencode(TUESDAY)}")
    expect(page.locator("#map .chart")).to_contain_text("PUT(DISABLED)")
    assert_accessible(page)
    run_shown_command(page)
    page.get_by_role("button", name="Estimate", exact=True).click()
    expect(page.locator("#panel > :nth-child(2)")).to_contain_text("Estimate:")
    expect(page.locator("#canvas h2")).to_contain_text("Estimate:")
    page.locator("#map").get_by_role("link", name="DEPOT1").click()
    expect(page.locator(".figures.totals")).to_contain_text("1,225delivered")


@pytest.mark.parametrize("period", [TUESDAY, {}], ids=["tuesday", "with the fix in place"])
def test_the_replay_has_a_map_and_its_command_gives_its_result(
    tutorial, quiet_page, period, capsys
):
    page = quiet_page
    page.goto(f"{tutorial.url}?{urlencode(period)}")
    page.get_by_label("What if").fill(ENABLE)
    page.get_by_label("What if").press("Enter")
    page.get_by_role("button", name="Replay the period").click()
    failed = region(page, "Replayed messages").get_by_role("row", name="Failed")
    expect(failed.get_by_role("cell")).to_have_text(["Failed", "143", "0"])
    expect(page.locator("#map .flows")).to_contain_text("DEPOT2")
    run_shown_command(page)
    assert "143 failed" in capsys.readouterr().out


def test_a_cause_leads_to_its_orders_and_an_order_to_its_candidates(spark, quiet_page):
    page = quiet_page
    with served_lakes.serving(spark, orders_lake(spark)) as client:
        page.goto(client.url)
        page.get_by_role("link", name="List the messages").click()
        expect(rows(page, "Messages").first).to_contain_text("ORD-1A-1001north")
        orders = [row["order_id"] for row in downloaded(page, "Messages")]
        assert orders == ["A-1001", f"'{FORMULA}", "123"]
        search(page, "A-1002")
        removed = rows(page, "Candidates at each hop").filter(has_text="PUT(DISABLED)")
        expect(removed.first).to_contain_text("HUB1DEPOT2")
        assert_accessible(page)
