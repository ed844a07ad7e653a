"""An administrator's tasks during an incident, in Chromium. Each starts on the first page."""

import gzip
import re
from itertools import combinations
from pathlib import Path
from urllib.parse import urlencode

import pytest
from playwright.sync_api import expect
from support.estates.generated import Estate
from support.lakes import served_lakes
from support.lakes.served_lakes import HOSTILE, LONG_NAMES, MARKUP
from support.mq_output.evidence_texts import amqsbcg, header

pytestmark = [pytest.mark.full, pytest.mark.slow]
(AXE,) = Path(__file__).parent.glob("vendor/axe-core-*.gz")


def region(page, name):
    return page.get_by_role("region", name=name, exact=True)


def rows(page, name):
    return region(page, name).locator("tbody tr")


def hop(page, qmgr, of="put"):
    boxes = page.get_by_role("group", name=f"Path of the {of}").locator(".box")
    return boxes.filter(has=page.get_by_role("link", name=qmgr, exact=True))


def search(page, text):
    page.get_by_role("searchbox").fill(text)
    page.keyboard.press("Enter")


def tab_to(page, target, most):
    target.wait_for()
    for _ in range(most):
        page.keyboard.press("Tab")
        if target.evaluate("x => x === document.activeElement"):
            return
    pytest.fail(f"{target} is more than {most} presses of Tab away")


def flow_nodes(page, column):
    return page.locator(".flows").get_by_role("group", name=column).locator(".node")


def assert_readable(page):
    expect(page.locator("footer code")).to_be_visible()
    assert_accessible(page)


def assert_accessible(page):
    """No name became markup, nothing in a drawing overlaps, and axe finds nothing serious."""
    expect(page.locator(".loading:visible")).to_have_count(0)
    expect(page.locator("main img, main script")).to_have_count(0)
    for sheet in page.locator(".sheet:visible, .stack:visible").all():
        boxes = sheet.locator("> div").evaluate_all(
            "xs => xs.map(x => x.getBoundingClientRect().toJSON())"
        )
        for a, b in combinations(boxes, 2):
            assert any(
                x["right"] <= y["left"] or x["bottom"] <= y["top"] for x, y in ((a, b), (b, a))
            )
    page.evaluate(gzip.decompress(AXE.read_bytes()).decode())
    for theme, options in (("dark", {"runOnly": ["color-contrast"]}), ("light", {})):
        page.emulate_media(color_scheme=theme)
        found = page.evaluate("async x => (await axe.run(x)).violations", options)
        serious = [x for x in found if x["impact"] in ("serious", "critical")]
        assert not serious, [
            (x["nodes"][0]["html"], x["nodes"][0]["failureSummary"]) for x in serious
        ]


@pytest.fixture
def home(page, estate):
    page.goto(estate.url)
    expect(page.locator("#map .flows")).to_be_visible()
    expect(page.locator(".loading")).to_have_count(0)
    return page


def test_what_is_broken_and_what_is_worst(home):
    expect(home.locator(".verdict")).to_contain_text("HARM")
    causes = region(home, "Causes, worst first").get_by_role("listitem")
    for at, name in enumerate(["on Z1B1", "PAY.IN on Z1G1", "NEWS.IN on Z1S1", "Z2.SERVICE1"]):
        expect(causes.nth(at).locator("summary")).to_contain_text(name)
    expect(causes.first.get_by_text("START CHANNEL(Z1B1.")).to_be_in_viewport()
    expect(causes.first.get_by_role("row", name="Z1B1 TO.PAY 90")).to_be_in_viewport()
    causes.nth(2).locator("summary").click()
    expect(causes.nth(2).get_by_role("link", name=HOSTILE)).to_be_visible()
    expect(home.locator("#age")).to_contain_text(re.compile(r"\d+ days old"))
    assert_readable(home)


def test_the_map_follows_the_selected_cause_queue_and_change(home):
    hosts = flow_nodes(home, "Where messages end")
    expect(hosts.first).to_have_text("Z1B1 90 waiting")
    expect(flow_nodes(home, "Queues and topics").filter(has_text=HOSTILE)).to_have_count(1)
    for node in home.locator(".node").all():
        expect(node).to_be_in_viewport(ratio=0.99)
    home.locator("summary", has_text="PAY.IN on Z1G1").click()
    expect(hosts).to_have_text(
        ["Z1G1 40 dead-lettered", "HUBS1 20 delivered", "HUBS2 20 delivered"]
    )
    home.reload()
    flow_nodes(home, "Queues and topics").get_by_role("link", name="PAY.IN").click()
    expect(rows(home, "Split")).to_have_text([re.compile(rf"Z1G{x}50%.*CLWLWGHT 50") for x in "12"])
    home.get_by_label("What if").fill("ALTER QALIAS(PAY.IN) TARGET(PAY) ON Z1G1")
    home.keyboard.press("Enter")
    expect(hosts.filter(has_text="Z1G1")).to_have_text("Z1G1 40 → 0 dead-lettered")
    assert_readable(home)


def test_why_a_pasted_error_or_a_dropped_dead_letter_failed(home):
    home.get_by_role("link", name="Diagnose").click()
    home.keyboard.insert_text("good morning")
    home.keyboard.press("Control+Enter")
    expect(home.get_by_role("alert")).to_contain_text("pasted text")
    home.get_by_label("Paste an error log").fill(
        "com.ibm.msg.client.jms.DetailedInvalidDestinationException: JMSWMQ2008: Failed to open MQ "
        "queue 'PAY.INN'.\nCaused by: com.ibm.mq.MQException: JMSCMQ0001: IBM MQ call failed with "
        "compcode '2' ('MQCC_FAILED') reason '2085' ('MQRC_UNKNOWN_OBJECT_NAME')."
    )
    home.get_by_label("Taken on").fill("Z1A1")
    home.keyboard.press("Enter")
    own = region(home, "Causes in your evidence")
    expect(own).to_contain_text(re.compile(r"PAY.INN.*similar name is PAY.IN\."))
    assert "PAY" not in home.url

    home.get_by_label("Paste an error log").fill("")
    expect(own).to_have_count(0)
    home.get_by_role("link", name="Overview").click()
    dropped = home.evaluate_handle(
        "([name, text]) => { const x = new DataTransfer(); "
        "x.items.add(new File([text], name)); return x }",
        [MARKUP, amqsbcg(header("PAY.IN", "Z1G1", 2082), qmgr="Z1G1")],
    )
    home.dispatch_event("body", "drop", {"dataTransfer": dropped})
    expect(own).to_contain_text(re.compile(r"PAY.IN on Z1G1.*1 message seen undelivered.*PYA"))
    expect(home.locator("#chosen")).to_contain_text(MARKUP)
    assert_readable(home)


def test_what_a_code_or_a_host_name_means_here(home, estate):
    search(home, "2082")
    expect(region(home, "Problems here")).to_contain_text("PAY.IN on Z1G1")
    expect(flow_nodes(home, "Senders")).to_have_text(["Z1A1 80"])
    assert_readable(home)
    search(home, "AMQ9202E")
    expect(region(home, "Answer")).to_contain_text("listener")
    address = estate.get("queue-manager", name="Z1S2")["receivers"][0]["conname"]
    search(home, address.partition("(")[0].upper())
    expect(home.get_by_role("heading", level=1)).to_have_text("Queue manager Z1S2")


def test_a_message_is_found_from_the_search_box(page, client):
    page.goto(client.url)
    search(page, "QM1:3")
    expect(region(page, "The message's hops")).to_contain_text("TO.QM2")


def test_what_the_estate_looks_like(home):
    home.get_by_role("button", name="Estate", exact=True).click()
    drawing = home.get_by_role("group", name="Map of the estate")
    expect(drawing.locator(".dot")).to_have_count(62)
    for kind, count in (("cluster", 3), ("gateway", 2), ("outside", 2)):
        expect(drawing.locator(f".box.{kind}")).to_have_count(count)
    for box in drawing.locator(".box").all():
        expect(box).to_be_in_viewport(ratio=0.99)
    assert sorted(drawing.locator(".chip.harm").all_text_contents()) == ["Z1B1", "Z1G1 ★", "Z1S1"]
    expect(drawing.locator(".label", has_text="Z1B1.")).to_contain_text("stopped")
    expect(drawing.get_by_text(LONG_NAMES[0])).to_have_count(0)
    drawing.get_by_role("button", name="Z2 cluster").click()
    for name in LONG_NAMES:
        expect(drawing.get_by_text(name, exact=True)).to_be_in_viewport(ratio=0.99)
    assert_readable(home)


def test_where_a_put_and_its_reply_end(home):
    search(home, "PAY.IN")
    rows(home, "Senders").first.get_by_role("link").click()
    expect(hop(home, "Z1G1")).to_contain_text(re.compile(r"50% dead-lettered.*2082"))
    expect(hop(home, "HUBS2")).to_contain_text("25% delivered")
    expect(hop(home, "Z1A1")).to_contain_text("equal weights")
    expect(home.locator(".loading")).to_have_count(0)
    sender, gateway, host = (hop(home, x).bounding_box()["x"] for x in ("Z1A1", "Z1G2", "HUBS1"))
    assert sender < gateway < host
    home.get_by_role("link", name="REPLIES at Z1A1").click()
    expect(hop(home, "Z1A1", of="reply")).to_contain_text("50% delivered")
    assert_readable(home)


def test_a_hop_names_its_deciding_rule(home):
    home.get_by_label("From", exact=True).fill("Z2A1")
    home.get_by_label("Queue or topic").fill("Z2.SERVICE1")
    home.keyboard.press("Enter")
    expect(hop(home, "Z2A1")).to_contain_text(re.compile(r"Rule 4 .*Z2S2.*CLWLRANK 0 < 5"))
    expect(hop(home, "Z2S1")).to_contain_text("100% delivered")


def test_a_publication_appears_as_copies(home):
    home.locator("summary", has_text="NEWS.IN on Z1S1").click()
    region(home, "Answer").get_by_role("link", name=HOSTILE).click()
    expect(hop(home, "Z1S1")).to_contain_text("1 copy dead-lettered")
    expect(hop(home, "Z1S2")).to_contain_text("1 copy delivered")
    expect(home.locator(".label", has_text=MARKUP)).to_have_count(2)
    assert_readable(home)


def test_who_sends_to_a_queue(home):
    search(home, "PAY")
    senders = [r"Z1B1TO.PAYZ1G190waiting", r"Z1A1PAY.INZ1G2.*80", r"Z1B2TO.PAYZ1G.30delivered"]
    expect(rows(home, "Senders")).to_contain_text([*map(re.compile, senders)])
    search(home, "NEWS.IN")
    expect(rows(home, "Senders").first).to_contain_text(f"Z1A2{HOSTILE}")
    assert_readable(home)


def test_what_depends_on_a_channel_or_a_queue_manager(home):
    search(home, "Z1B2.Z1G")
    expect(rows(home, "Dependent flows")).to_have_text(["Z1B2TO.PAY30would stop"])
    expect(region(home, "Status")).to_contain_text("RUNNING")
    search(home, "Z1.Z1S2")
    expect(rows(home, "Dependent flows")).to_have_text([f"Z1A2{HOSTILE}10would stop"])
    assert_readable(home)
    home.get_by_role("button", name="Estate", exact=True).click()
    home.get_by_role("link", name="Queue manager Z1G2").click()
    expect(rows(home, "Dependent flows").filter(has_text="PAY.IN")).to_contain_text("would stop")
    expect(rows(home, "Dependent flows").filter(has_text="REPLIES")).to_contain_text("rerouted")
    assert_readable(home)


def test_whether_a_change_is_safe(home):
    home.get_by_role("link", name="Review a change").click()
    home.keyboard.insert_text(f"* Queue manager name: Z1S2\nDELETE SUB('{MARKUP}')")
    home.get_by_role("button", name="Review", exact=True).click()
    verdict = home.locator("#content .verdict")
    expect(verdict).to_contain_text(re.compile(r"HARM.*NEWS.IN on Z1S2"))
    expect(region(home, "Effects")).to_contain_text(MARKUP)
    with home.expect_download() as download:
        # The topic string has $(id), which could be a template variable that was never filled.
        home.get_by_role("button", name="Download the incomplete back-out for Z1S2").click()
    assert f"DEFINE SUB('{MARKUP}')" in download.value.path().read_text()
    assert "DELETE" not in home.url
    assert_readable(home)

    home.get_by_label("Paste an MQSC script").fill("ALTER QLOCAL(PAY) MAXDEPTH(90000)")
    expect(verdict).to_have_count(0)
    home.keyboard.press("Control+Enter")
    expect(home.get_by_role("alert")).to_contain_text("queue manager")
    home.get_by_label("Runs on").fill("HUBS1")
    home.keyboard.press("Enter")
    expect(verdict.locator("strong")).to_have_text("OK")


def test_what_changed_since_yesterday(home):
    home.get_by_role("link", name="What changed").click()
    effects, objects = region(home, "Effects"), region(home, "Changed objects")
    expect(effects.locator("summary")).to_contain_text(["STOPPED", "TARGET(PYA)", HOSTILE])
    expect(objects).to_contain_text("TARGET(PAY) -> TARGET(PYA)")
    assert effects.bounding_box()["y"] < objects.bounding_box()["y"]
    assert_readable(home)


def test_the_keyboard_reaches_a_flow_and_the_map_in_a_few_presses(home, estate):
    tab_to(home, home.get_by_role("button", name="Skip to the answer"), 1)
    home.keyboard.press("Enter")
    tab_to(home, region(home, "Answer").get_by_role("link", name="TO.PAY"), 2)
    home.keyboard.press("Enter")
    expect(hop(home, "Z1B1")).to_contain_text("100% waiting")
    tab_to(home, home.get_by_label("Reply queue", exact=True), 2)

    home.goto(f"{estate.url}?map=estate")
    expect(home.locator("#map .graph")).to_be_visible()
    tab_to(home, home.get_by_role("button", name="Skip to the map"), 2)
    for key in ("Enter", "Enter", "ArrowRight"):
        home.keyboard.press(key)
    expect(home.get_by_role("link", name="Queue manager HUBS1")).to_be_focused()
    tab_to(home, home.get_by_label("What if"), 1)


@pytest.mark.parametrize(
    "view",
    [
        {"view": "findings"},
        {"view": "traffic", "message": "QM1:3"},
        {"table": 1},
        {"from": "QM1", "object": "ORDERS", "change": "ENDMQM QM2"},
    ],
)
def test_the_other_views_are_accessible(page, client, view):
    page.goto(f"{client.url}?{urlencode(view)}")
    assert_readable(page)


def test_the_search_and_the_dialog_are_accessible(page, client):
    page.goto(f"{client.url}?object=ORDERS")
    page.get_by_role("searchbox").fill("QM")
    expect(page.get_by_label("Search results")).to_contain_text("QM2")
    assert_readable(page)
    page.get_by_role("button", name="Try a change: ORDERS on QM3").press("Enter")
    expect(page.get_by_role("dialog")).to_be_visible()
    assert_readable(page)


@pytest.mark.parametrize(("status", "state"), [(True, "ok"), (False, "unknown")])
def test_only_known_health_is_green(page, spark, tmp_path, status, state):
    folder = Estate().write(tmp_path / "in", status=status)
    served_lakes.run(tmp_path / "lake", "ingest", folder, "--snapshot", "now")
    with served_lakes.serving(spark, tmp_path / "lake") as client:
        assert client.get("overview")["verdict"] == state
        page.goto(client.url)
        expect(page.locator(f".verdict.{state}")).to_contain_text(state.upper())
        expect(page.locator(f"#map .dot.{state}")).to_have_count(8)
        expect(page.locator("#age .unknown")).to_have_count(int(not status))
        page.goto(f"{client.url}?from=Z1A1&object=Z1.SERVICE1")
        expect(page.locator(f".verdict.{state}, .ending.{state}")).to_have_count(3)
        assert_readable(page)
