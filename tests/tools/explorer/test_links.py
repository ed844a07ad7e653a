"""A URL is the explorer's whole state, and its page describes one configuration. In Chromium."""

import json
import re
import shlex
from urllib.parse import urlencode

import pytest
from playwright.sync_api import expect
from support.estates.outage_estate import Capture, load, put
from support.lakes import served_lakes
from support.lakes.tutorial import TUESDAY, tutorial_lake
from support.mq_output.evidence_texts import amqsbcg, header
from support.mq_output.recorded_day import prepare_day
from tools.explorer.test_tasks import region, rows

import clwl_spark as cw
from clwl_spark import cli

pytestmark = [pytest.mark.full, pytest.mark.slow]
END_HUB = {"change": "ENDMQM HUB1"}
TUESDAYS_LAST = "tuesday@2026-09-22T13:15:00Z"
_SHOWN = """() => [
    ...["#banner", "main"].map((name) => document.querySelector(name).innerText),
    ...[...document.querySelectorAll("main input, main select")].map((field) => field.value),
]"""
_DROPPED = """([name, text]) => {
    const transfer = new DataTransfer();
    transfer.items.add(new File([text], name, {lastModified: 0}));
    return transfer;
}"""
_FITS = "(part) => part.scrollWidth <= part.clientWidth"
_OFF_SCREEN = """() => [...document.querySelectorAll("button, input, select")]
    .filter((control) => control.checkVisibility() && !control.closest("table, .graph"))
    .filter((control) => ((box) => box.left < 0 || box.right > innerWidth)(control.getBoundingClientRect()))
    .map((control) => control.outerHTML)"""  # noqa: E501


@pytest.fixture(scope="module")
def tutorial(spark):
    with served_lakes.serving(spark, tutorial_lake(spark)) as client:
        yield client


def shown(page):
    """Wait until nothing is loading, and return the page's texts and the values of its fields."""
    expect(page.locator("footer code")).to_be_visible()
    expect(page.locator("[aria-busy]:visible")).to_have_count(0)
    # Some tables have no placeholder while they load.
    page.wait_for_function("() => window.openRequests === 0")
    expect(page.locator("[aria-busy]:visible")).to_have_count(0)
    assert page.get_by_role("alert").all_inner_texts() == []
    return page.evaluate(_SHOWN)


@pytest.fixture
def page(page):
    """A page that counts its open requests, and keeps what is copied."""
    page.add_init_script("""
        window.openRequests = 0;
        const plainFetch = fetch;
        window.fetch = async (url, options) => {
            const isCounted = !url.startsWith("api/lake") && !options;
            if (!isCounted) return plainFetch(url, options);
            openRequests++;
            try {
                const response = await plainFetch(url);
                await response.clone().text();
                return response;
            } finally { setTimeout(() => openRequests--, 50); }
        };
        navigator.clipboard.writeText = async (text) => (window.copied = text);
    """)
    return page


def visit(page, client, view):
    page.goto(f"{client.url}?{urlencode(view, doseq=True)}")
    return shown(page)


def copied_link(page):
    page.get_by_role("button", name="Copy link").click()
    return page.evaluate("copied")


def assert_kept(page):
    """The page is the same after Back, after a reload, and from its copied link."""
    first = shown(page)
    link = copied_link(page)
    page.locator("#tabs a:not([aria-current])", has_text="Diagnose").or_(
        page.locator("#tabs a:not([aria-current])", has_text="Review")
    ).first.click()
    page.go_back()
    assert shown(page) == first
    page.reload()
    assert shown(page) == first
    page.goto(link)
    assert shown(page) == first


def assert_fits_a_phone(page):
    page.set_viewport_size({"width": 390, "height": 800})
    shown(page)
    assert page.evaluate(_OFF_SCREEN) == []
    for part in page.locator(".graph:visible").or_(region(page, "Where they ended")).all():
        page.wait_for_function(_FITS, arg=part.element_handle())
    for chart in page.locator(".chart svg").all():
        assert chart.bounding_box()["width"] > 0.85 * float(chart.get_attribute("width"))
    page.set_viewport_size({"width": 1366, "height": 768})


def run_shown_command(page, capsys):
    capsys.readouterr()
    words = shlex.split(page.locator("footer code").text_content())
    assert cli.main([*words[1:], "--json"]) == 0
    return json.loads(capsys.readouterr().out)


@pytest.mark.parametrize(
    "view",
    [
        {},
        {"map": "estate"},
        {"object": "LABEL.IN"},
        {"from": "SHOP1", "object": "LABEL.IN"},
        {"from": "HUB1", "object": "PARCEL.IN", "estimate": 1, "split": 1},
        {"qmgr": "DEPOT1"},
        {"channel": "FREIGHT.DEPOT1"},
        {"cluster": "FREIGHT"},
        {"code": "2053"},
        {"view": "traffic", "swept": "channels", "traffic_times": 2},
        *({"view": name} for name in ("findings", "changes", "review", "diagnose")),
        END_HUB,
        END_HUB | {"qmgr": "HUB1"},
        END_HUB | {"from": "SHOP1", "object": "LABEL.IN"},
    ],
    ids=urlencode,
)
def test_each_kind_of_page_outlasts_back_a_reload_and_its_link(tutorial, page, view):
    visit(page, tutorial, TUESDAY | view)
    assert_kept(page)
    assert_fits_a_phone(page)


def test_a_rehearsal_keeps_its_times_and_has_one_verdict(tutorial, page, capsys):
    estimate = visit(page, tutorial, END_HUB)
    expect(page.locator(".verdict strong")).to_have_text(["HARM"])
    page.get_by_label("Start (UTC)").fill("2026-09-23 10:00:00 UTC")
    page.get_by_label("End (UTC)").fill("14:00")
    page.get_by_role("button", name="Replay the period").click()
    late = rows(page, "Replayed messages").filter(has_text="Arrived late").locator("td").last
    expect(late).to_have_text("1,148")  # 200 of them were late on Tuesday.
    expect(page.locator(".verdict")).to_have_count(1)
    expect(page.locator("#canvas h2")).to_contain_text("before your changes")
    rehearsal = shown(page)
    page.go_back()
    assert shown(page) == estimate
    page.go_forward()
    page.reload()
    assert shown(page) == rehearsal
    assert run_shown_command(page, capsys)["progress"]["after"]["arrived_late"] == 1148

    page.get_by_label("What if").fill("STOP CHANNEL(FREIGHT.DEPOT2) ON HUB1")
    page.keyboard.press("Enter")
    expect(page.locator("#changes li")).to_have_count(2)
    expect(page.get_by_label("Start (UTC)")).to_have_value("2026-09-23 10:00")


def test_a_replay_with_stopped_consumers_is_not_green(tutorial, page):
    change = {"change": "STOP CONSUMERS(PARCEL.BOOK) ON DEPOT1", "since": "2026-09-23"}
    visit(page, tutorial, change)
    expect(page.locator(".effect .verdict.warn")).to_have_count(1)
    page.get_by_role("button", name="Replay the period").click()
    unread = rows(page, "Replayed messages").filter(has_text="without a reader")
    expect(unread.locator("td.number")).to_have_text(["0", "790"])
    expect(page.locator(".effect .verdict.warn")).to_have_count(1)


def test_a_rehearsal_is_not_blamed_for_another_days_failures(tutorial, page):
    times = {"method": "history", "start": "2026-09-23T10:00:00Z", "end": "2026-09-23T14:00:00Z"}
    visit(page, tutorial, {"change": "SUSPEND QMGR(DEPOT2) CLUSTER(FREIGHT)"} | times)
    expect(rows(page, "Replayed messages").filter(has_text="Failed")).to_contain_text("143143")
    expect(page.locator(".effect .verdict strong")).to_have_text("OK")


def test_an_exact_replay_has_its_own_figures_and_command(tutorial, page, capsys):
    enable = {"change": "ALTER QLOCAL(PARCEL.LABEL) PUT(ENABLED) ON DEPOT2"}
    visit(page, tutorial, TUESDAY | enable)
    expect(region(page, "Put-disabled instances")).to_have_count(0)
    page.get_by_role("button", name="Replay exactly").click()
    assert_kept(page)
    expect(page.locator(".effect .figures")).to_have_count(0)
    result = run_shown_command(page, capsys)
    assert result["method"] == "replay"
    expect(page.locator(".effect")).to_contain_text(f"Exact replay: {result['moved']:,} of")


def test_with_a_change_the_lists_show_the_changed_estate(tutorial, page):
    changes = [
        "SUSPEND QMGR(DEPOT1) CLUSTER(FREIGHT)",
        "ALTER QLOCAL(PARCEL.BOOK) PUT(DISABLED) ON DEPOT2",
        "DEFINE QLOCAL(NEW) ON HUB1",
        "STOP CHANNEL(FREIGHT.DEPOT2) ON HUB1",
    ]
    for view, title, text in (
        ({}, "Suspended queue managers", "DEPOT1"),
        ({}, "Put-disabled instances", "PARCEL.BOOK"),
        ({}, "Unhealthy cluster channels", "STOPPED"),
        ({"qmgr": "HUB1"}, "Queues", "NEW"),
        ({"object": "PARCEL.BOOK"}, "Definitions of PARCEL.BOOK", "put-disabled"),
        ({"channel": "FREIGHT.DEPOT2"}, "Status", "STOPPED"),
    ):
        visit(page, tutorial, view | {"change": changes})
        expect(region(page, title)).to_contain_text(text)
        expect(page.locator(".verdict")).to_have_count(1)
    expect(region(page, "Before your changes")).to_contain_text("Without it")
    page.get_by_role("link", name="Findings").click()
    expect(page.locator("#banner")).to_contain_text("before your changes")

    visit(page, tutorial, END_HUB | {"qmgr": "HUB1"})
    assert "RUNNING" not in region(page, "Answer").inner_text()
    retrying = tutorial.get("overview", **END_HUB)["channels"]
    assert {row["channel"] for row in retrying if row["qmgr"] == "SHOP1"} == {"RETAIL.HUB1"}


def test_a_put_is_not_green_next_to_a_change_that_blocks_it_or_is_not_simulated(tutorial, page):
    view = {"from": "SHOP1", "object": "PARCEL.IN"}
    changes = ["ALTER QMGR DEADQ(' ') ON HUB1"]
    visit(page, tutorial, view | {"change": changes})
    expect(page.locator(".verdict.unknown")).to_have_count(2)

    changes.append("ALTER QALIAS(LABEL.IN) TARGET(GONE) ON HUB1")
    visit(page, tutorial, TUESDAY | view | {"change": changes})
    expect(page.locator(".verdict strong")).to_have_text(["HARM", "HARM"])
    expect(region(page, "Where the messages end")).to_contain_text("waiting")


def test_a_period_decides_the_snapshot_on_every_tab_unless_one_is_chosen(tutorial, page):
    for view in ({"map": "estate"}, {"view": "review"}, {"view": "findings"}, {"qmgr": "DEPOT2"}):
        _, text, *_ = visit(page, tutorial, TUESDAY | view)
        assert f"napshot {TUESDAYS_LAST}" in text
    expect(region(page, "Queues")).to_contain_text("put-disabled")

    page.locator("#snapshot").select_option("wednesday")
    expect(page.locator("#banner")).to_contain_text("was not in force in the selected period")
    expect(region(page, "Queues")).not_to_contain_text("put-disabled")
    assert "since=2026-09-22" in page.url


def test_typing_and_the_traffic_factor_outlast_other_choices(tutorial, page):
    visit(page, tutorial, {"view": "traffic", "swept": "channels", "traffic_times": 2})
    page.get_by_label("Since (UTC)").fill("9:00")
    page.evaluate("dispatchEvent(new Event('redraw'))")
    page.get_by_label("Until (UTC)").fill("4h")
    page.keyboard.press("Enter")
    expect(page.locator(".figures.totals")).to_contain_text("09:00 until 2026-09-23 13:00")
    for tab in ("Findings", "Traffic"):
        page.get_by_role("link", name=tab, exact=True).click()
    expect(page.get_by_label("Traffic times")).to_have_value("2")


def test_the_first_page_can_be_read_with_a_keyboard_in_a_low_window(tutorial, page):
    page.set_viewport_size({"width": 1366, "height": 650})
    visit(page, tutorial, {})
    expect(page.locator(".episode").first).to_be_in_viewport(ratio=1)
    expect(page.locator(".episode").first).to_contain_text("DEPOT1")
    expect(page.locator("#period .verdict")).to_contain_text(TUESDAY["since"])
    page.locator("#timeline summary").first.focus()
    page.keyboard.press("Enter")
    expect(page.locator("#timeline details[open]")).to_contain_text("2026-09-21")
    expect(page.locator("#timeline")).to_contain_text("shops")


def test_a_link_without_the_cookie_asks_for_the_token(tutorial, browser):
    with browser.new_page() as page:
        page.goto(f"{tutorial.url}?qmgr=HUB1")
        page.get_by_label("Token").fill(served_lakes.TOKEN)
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", level=1)).to_contain_text("HUB1")


def test_a_period_is_entered_as_the_page_prints_it(tutorial, page):
    visit(page, tutorial, {})
    page.get_by_label("Since (UTC)").fill("2026-09-22 10:15:00 UTC")
    page.get_by_label("Until (UTC)").fill("2026-09-22 13:15")
    page.keyboard.press("Enter")
    expect(page.locator("#period")).to_contain_text("from 2026-09-22 10:15 until 2026-09-22 13:15")
    for mistake in ("soon", "2026-02-30 10:00", "2026-09-21"):
        page.get_by_label("Until (UTC)").fill(mistake)
        page.keyboard.press("Enter")
        alert = page.locator("#period").get_by_role("alert")
        expect(alert).to_contain_text("Until")
        assert "--" not in alert.inner_text()


def test_an_objects_page_has_its_own_part_of_a_cause_and_its_outage(tutorial, page):
    visit(page, tutorial, TUESDAY | {"qmgr": "SHOP1"})
    expect(region(page, "Repaired")).to_contain_text("78 here, of 143")
    visit(page, tutorial, TUESDAY | {"qmgr": "DEPOT1"})
    expect(region(page, "Outages in the period")).to_contain_text("200 sent late")


def test_a_page_names_what_changed_and_what_is_unreachable(tutorial, page):
    visit(page, tutorial, {"object": "LABEL.IN"})
    chart = page.locator("#map .chart")
    for words in ("PARCEL.LABEL", "PUT(ENABLED)", "PUT(DISABLED)"):
        expect(chart).to_contain_text(words)

    outage = {"since": "2026-09-22T11:00:00Z", "until": "2026-09-22T12:00:00Z"}
    visit(page, tutorial, outage | {"map": "estate"})
    depot = page.locator("#map").get_by_role("link", name="Queue manager DEPOT1")
    expect(depot).to_have_accessible_name(re.compile("unreachable"))


def test_all_failed_messages_are_listed_and_an_open_one_is_left_behind(tutorial, page):
    visit(page, tutorial, TUESDAY)
    page.get_by_role("link", name="List the messages").first.click()
    expect(rows(page, "Messages")).to_have_count(143)
    rows(page, "Messages").last.get_by_role("link").first.click()
    expect(region(page, "The message's hops")).to_have_count(1)
    assert "MAXDEPTH(400)" not in page.locator("main").text_content()
    for tab in ("Overview", "Traffic"):
        page.locator("#tabs").get_by_role("link", name=tab).click()
    expect(page.locator(".figures.totals")).to_contain_text("2,134")


def test_a_dropped_file_goes_to_the_open_page_once(tutorial, page):
    def drop(name, text):
        files = page.evaluate_handle(_DROPPED, [name, text])
        page.dispatch_event("body", "drop", {"dataTransfer": files})

    visit(page, tutorial, {"view": "review"})
    drop("HUB1.mqsc", "DELETE QLOCAL(XMIT.DEPOT1)")
    expect(page.locator("#content")).to_contain_text("in use by FREIGHT.DEPOT1")

    page.locator("#tabs").get_by_role("link", name="Diagnose").click()
    for _ in range(2):
        drop("letter.txt", amqsbcg(header("PARCEL.IN", "HUB1", 2082), qmgr="HUB1"))
    expect(page.locator("#chosen li")).to_have_count(1)
    expect(region(page, "Causes in your evidence")).to_contain_text("1 message seen undelivered")


def test_the_search_finds_kept_values_and_admits_a_failure(spark, page, tmp_path):
    puts = tmp_path / "puts.csv"
    lines = [f"GATE,2026-09-14T07:0{minute}:00Z,LOANS,Loan\n" for minute in range(3)]
    puts.write_text("".join(["qmgr,put_time,object_name,kind\n", *lines]))
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        Capture(0).ingest(lake, tmp_path)
    served_lakes.run(tmp_path / "lake", "load", puts, "--keep-columns", "kind")
    served_lakes.run(tmp_path / "lake", "route")
    with served_lakes.serving(spark, tmp_path / "lake") as client:
        visit(page, client, {"view": "review"})
        results = page.get_by_label("Search results")
        page.get_by_role("searchbox").fill("loan")
        expect(results.get_by_role("link")).to_have_text(["LOANSqueue", "Loanfind this message"])
        results.get_by_role("link", name="find this message").click()
        expect(page.locator(".notice.warn")).to_contain_text("3 messages match Loan")
        expect(page.locator(".effect")).to_have_count(3)
        shown(page)
    page.get_by_role("searchbox").fill("A-1001")
    expect(results).to_contain_text("cannot be reached")


def test_links_to_a_lake_of_traces_keep_their_meaning_after_the_next_night(spark, page, tmp_path):
    views = ({"object": "LOANS"}, {"qmgr": "WEST"}, {"change": "ENDMQM WEST"}, {})
    with cw.lake(tmp_path / "lake", spark=spark) as lake:
        lake.daily(records=prepare_day(lake, tmp_path))
        with served_lakes.serving(spark, tmp_path / "lake") as client:
            texts = {}
            for view in views:
                _, text, *_ = visit(page, client, view)
                texts[copied_link(page)] = text
                assert_kept(page)
            *object_links, first_page = texts

            day = 24 * 60
            Capture(day).ingest(lake, tmp_path)
            load(lake, tmp_path, [put(day + 1, "GATE", "LOANS"), put(day + 2, "DESK", "ORDERS")])
            lake.route(hops=8)
            for link in object_links[::2]:
                page.goto(link)
                banner, text, *_ = shown(page)
                assert "until" in banner
                assert figures(text) == figures(texts[link])
            page.goto(first_page)
            expect(page.locator("#timeline strong")).to_contain_text("of 7 messages")
            page.get_by_role("link", name="Include the later ones").click()
            expect(page.locator("#timeline strong")).to_contain_text("of 9 messages")


def figures(text):
    """Return a page's text up to its causes, whose repair is judged by the latest snapshot."""
    return text.partition("CSV")[0]
