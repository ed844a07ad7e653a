"""The explorer in a real Chromium, which must be on PATH."""

import csv
import shlex
import shutil
import subprocess
import sys
from urllib.parse import urlencode

import pytest
from playwright.sync_api import expect
from support.estates.generated import Estate
from support.lakes import served_lakes
from tools.diagnose.test_split import LOG, member, puts

from clwl_spark import cli

ORDERS = "?from=QM1&object=ORDERS"

pytestmark = [pytest.mark.full, pytest.mark.slow]


def region(page, name):
    return page.get_by_role("region", name=name, exact=True)


def button(page, name):
    return page.get_by_role("button", name=name)


def destination(page, qmgr):
    return region(page, "Where the messages end").get_by_role("row").filter(has_text=qmgr)


def downloaded(page, title):
    with page.expect_download() as download:
        button(page, f"Download CSV: {title}").click()
    with download.value.path().open(encoding="utf-8-sig", newline="") as file:
        return list(csv.DictReader(file))


def run_shown_command(page):
    words = shlex.split(page.locator("footer code").text_content())
    assert cli.main(words[1:]) == 0
    return words


def test_an_incident_from_the_search_to_a_shared_fix(page, client):
    page.goto(client.url)
    expect(region(page, "Unhealthy cluster channels")).to_contain_text("TO.QM3")
    page.keyboard.press("/")
    page.keyboard.type("orde")
    page.keyboard.press("Enter")
    region(page, "Senders").get_by_role("row", name="QM1 ORDERS").get_by_role("link").click()
    expect(destination(page, "QM2")).to_contain_text("100%")
    expect(region(page, "Candidates")).to_contain_text("Rule 8")

    button(page, "Try a change: QM3 via TO.QM3").press("Enter")
    button(page, "Start the channel").click()
    expect(destination(page, "QM3")).to_contain_text("50%")
    expect(
        page.get_by_text("50.0% of these puts go to an instance without a reader")
    ).to_be_visible()
    expect(region(page, "MQSC")).to_contain_text("START CHANNEL(TO.QM3)")
    expect(page.get_by_role("group", name="Path of the put")).to_contain_text("TO.QM3 50%")

    button(page, "Try a change: QM3 via TO.QM3").click()
    page.get_by_label("Weight of TO.QM3").fill("25")
    page.keyboard.press("Enter")
    expect(destination(page, "QM3")).to_contain_text("33.3%")

    page.reload()
    expect(destination(page, "QM3")).to_contain_text("33.3%")
    assert "what-if" in run_shown_command(page)
    button(page, "Undo").click()
    expect(destination(page, "QM3")).to_contain_text("50%")
    button(page, "Replay exactly").click()
    expect(page.get_by_text("Exact replay: ")).to_be_visible()


@pytest.mark.parametrize(
    ("queue", "action", "expected"),
    [
        ("ORDERS", "Stop its consumers", "100.0% of these puts go to an instance without a reader"),
        ("ORDERS", "Put-disable this instance", "no other host takes over"),
        ("ORDERS", "End the queue manager", "no other host takes over"),
        ("ORDERS", "Suspend it in SALES", "Rule 7"),
        ("ORDERS", "Stop the channel", "messages wait"),
        ("lower.case", "Put-disable this instance", "ALTER QLOCAL('lower.case') PUT(DISABLED)"),
    ],
)
def test_each_click_is_a_valid_change(page, client, queue, action, expected):
    page.goto(f"{client.url}?from=QM1&object={queue}")
    button(page, "Try a change: QM2 via TO.QM2").click()
    button(page, action).click()
    expect(region(page, "Answer")).to_contain_text(expected)


@pytest.mark.parametrize(
    ("action", "expected"),
    [("Start its consumers", "IPPROCS 1"), ("Let AMQSCLM steer", "CLWLPRTY(1)")],
)
def test_an_instance_without_a_reader_has_fixes_to_try(page, client, action, expected):
    page.goto(f"{client.url}?object=ORDERS")
    button(page, "Try a change: ORDERS on QM3").click()
    button(page, action).click()
    expect(region(page, "Answer")).to_contain_text(expected)


def test_an_invalid_change_stays_in_its_field_and_can_be_removed_from_a_link(page, client):
    page.goto(client.url + ORDERS)
    page.get_by_label("What if").fill("STOP CHANNEL(NO.SUCH)")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("NO.SUCH")
    expect(page.get_by_label("What if")).to_have_value("STOP CHANNEL(NO.SUCH)")
    page.goto(f"{page.url}&change=STOP CHANNEL(NO.SUCH)")
    expect(page.get_by_role("alert")).to_contain_text("NO.SUCH")
    button(page, "Remove STOP CHANNEL").click()
    expect(destination(page, "QM2")).to_contain_text("100%")


def test_a_failure_leads_from_the_traffic_to_its_cause(page, client):
    page.goto(f"{client.url}?view=traffic")
    page.get_by_label("Find a message").fill("QM1:3")
    page.keyboard.press("Enter")
    expect(region(page, "The message's hops")).to_contain_text("TO.QM2")
    run_shown_command(page)
    page.go_back()
    region(page, "Failures").get_by_role("link", name="BROKEN").click()
    expect(region(page, "Answer")).to_contain_text("2082")
    expect(page.get_by_text("Cause:").locator("..")).to_contain_text("NOWHERE")


def test_the_map_has_a_table_that_can_be_downloaded(page, client):
    page.goto(client.url)
    button(page, "Table").click()
    rows = downloaded(page, "Channels on the map")
    assert [(x["Channel"], x["Status"]) for x in rows] == [("TO.QM3", "RETRYING")]
    page.goto(client.url + ORDERS)
    assert [(x["Channel"], x["Share"]) for x in downloaded(page, "Hops")] == [("TO.QM2", "1")]


def test_hostile_names_stay_text(page, client):
    page.goto(client.url)
    page.get_by_role("searchbox").fill("onerror")
    page.get_by_role("search").get_by_role("link", name="onerror").click()
    region(page, "Senders").get_by_role("link", name="QM1").click()
    expect(region(page, "Subscriptions")).to_contain_text("<script>alert(2)</script>")
    page.reload()
    expect(page.get_by_role("heading", level=1)).to_contain_text(served_lakes.HOSTILE)
    assert run_shown_command(page)[-3:] == [served_lakes.HOSTILE, "--object-type", "TOPIC"]

    page.goto(f"{client.url}?qmgr=QM2")
    assert downloaded(page, "Topics")[0]["Topic string"] == f"'{served_lakes.HOSTILE}"
    put = {"from": "QM1", "object": "ORDERS"}
    for name, others in {"from": put, "qmgr": {}, "snapshot": put, "change": put}.items():
        selection = others | {name: served_lakes.HOSTILE}
        page.goto(f"{client.url}?{urlencode(selection)}")
        expect(page.locator("footer code")).to_contain_text("onerror")
        page.wait_for_load_state("networkidle")
        expect(page.locator("main img")).to_have_count(0)


def test_an_empty_lake_fills_without_a_reload(page, spark, tmp_path):
    lake = tmp_path / "lake"
    with served_lakes.serving(spark, lake) as client:
        page.goto(client.url)
        expect(page.get_by_role("main")).to_contain_text(f"clwl ingest --lake {lake}")
        served_lakes.ingest(lake)
        expect(page.get_by_role("link", name="Queue manager QM2, full repository")).to_be_visible()
        served_lakes.route(lake)
        expect(region(page, "Busiest puts")).to_contain_text("ORDERS")
        served_lakes.ingest(lake, "tuesday", "2026-01-06T00:00:00Z", weight=70)
        page.get_by_role("link", name="What changed", exact=True).click()
        expect(region(page, "Changed objects")).to_contain_text("CLWLWGHT(50) -> CLWLWGHT(70)")
        run_shown_command(page)


def test_the_banner_names_a_newer_quarantined_snapshot(page, spark, lake, tmp_path):
    root = shutil.copytree(lake, tmp_path / "lake")
    channel = "DEFINE CHANNEL(SAME) CHLTYPE(CLUSRCVR) CLUSTER(K)"
    (tmp_path / "x").write_text("".join(f"* Queue manager name: {x}\n{channel}\n" for x in "AB"))
    later = ("--valid-from", "2026-12-01T00:00:00Z")
    served_lakes.run(root, "ingest", tmp_path / "x", "--snapshot", "clash", *later)
    assert cli.main(["validate", "--lake", str(root)]) == 1
    with served_lakes.serving(spark, root) as client:
        page.goto(client.url)
        expect(page.locator("#banner")).to_contain_text("channel-of-two")
        page.locator("#banner a").click()
        expect(page.locator("#snapshot")).to_have_value("clash")


def test_a_loop_is_drawn(page, client):
    changes = [f"DEFINE QREMOTE(RING) RNAME(RING) RQMNAME(QM{x}) ON QM{y}" for x, y in ("23", "32")]
    page.goto(f"{client.url}?from=QM2&object=RING&{urlencode({'change': changes}, doseq=True)}")
    drawing = page.get_by_role("group", name="Path of the put")
    expect(drawing).to_contain_text("100% looping")
    expect(drawing.locator(".wire")).to_have_count(3)


def test_an_ended_sender_shows_no_route_and_no_improvement(page, client):
    page.goto(f"{client.url}{ORDERS}&change=ENDMQM QM1", wait_until="networkidle")
    expect(page.locator(".figures")).to_contain_text("are not put")
    expect(page.locator(".figures .better")).to_have_count(0)
    expect(region(page, "Flows that stop arriving")).to_contain_text("refused on QM1")
    expect(region(page, "Candidates")).to_have_count(0)


@pytest.mark.usefixtures("spark")
def test_served_files_have_no_age_and_their_commands_run(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    serve = ["serve", "--files", Estate().write("mq"), "--port", "0", "--quiet"]
    with subprocess.Popen(
        [sys.executable, "-m", "clwl_spark", *serve], stdout=subprocess.PIPE
    ) as x:
        try:
            printed_url = x.stdout.readline().decode().split()[-1]
            page.context.set_extra_http_headers({})  # Only the printed link signs in.
            assert page.request.get(printed_url.partition("?")[0] + "api/lake").status == 401
            page.goto(f"{printed_url}&view=traffic")
            assert "token" not in page.url
            expect(page.locator("#age")).to_have_text("Status of unknown age")
            run_shown_command(page)
        finally:
            x.terminate()


def test_the_split_of_the_traffic_is_shown_with_its_cause(page, spark, tmp_path):
    for name in ("SHOP", "KILN1", "KILN2"):
        text = member(name, "KILN2" if name == "KILN1" else "KILN1") + LOG * (name == "KILN1")
        (tmp_path / f"{name}.mqsc").write_text(text)
    (tmp_path / "puts.csv").write_text(puts("SHOP,LOG", "SHOP,POTS"))
    lake, files = ["--lake", str(tmp_path / "lake")], map(str, tmp_path.glob("*.mqsc"))
    start = ["--snapshot", "s", "--valid-from", "2026-01-01T00:00:00Z"]
    assert cli.main(["ingest", *files, *start, *lake]) == 0
    assert cli.main(["load", str(tmp_path / "puts.csv"), *lake]) == 0
    with served_lakes.serving(spark, tmp_path / "lake") as client:
        page.goto(f"{client.url}?from=SHOP&object=POTS")
        button(page, "Compare with the traffic").click()
        row = region(page, "Split of the traffic").get_by_role("row").filter(has_text="KILN2")
        expect(row.get_by_role("cell")).to_have_text(["KILN2", "50%", "100%", "50%"])
        expect(page.locator(".notice.warn").filter(has_text="LOG")).to_be_visible()
        assert client.get("split", qmgr="SHOP", object_name="POTS")["split"]["messages"] == 20
