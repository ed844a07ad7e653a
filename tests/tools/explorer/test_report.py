"""The report in Chromium, and that it, the explorer and the terminal give the same answer."""

import json
import re
import shutil

import pytest
from playwright.sync_api import expect
from support.lakes import served_lakes
from support.lakes.served_lakes import HOSTILE, MARKUP
from support.output.reports import saved_documents
from tools.explorer.test_tasks import assert_accessible, flow_nodes, region

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.fixture(scope="module")
def routed(incident, tmp_path_factory):
    lake = tmp_path_factory.mktemp("report") / "lake"
    shutil.copytree(incident, lake)
    served_lakes.run(lake, "route", "--hops", "6")
    served_lakes.run(lake, "report", "--out", lake.parent)
    return lake


@pytest.fixture
def report(browser, routed):
    problems = []
    with browser.new_context(viewport={"width": 1366, "height": 768}, offline=True) as context:
        page = context.new_page()
        for event in ("pageerror", "dialog", "console"):
            page.on(event, problems.append)
        page.on("request", lambda x: x.url.startswith(("file:", "data:")) or problems.append(x.url))
        page.goto(routed.with_name("report.html").as_uri())
        yield page
    assert problems == []


def test_every_screen_has_the_same_counts_and_the_same_worst_cause(spark, routed, page, capsys):
    def printed(*words):
        capsys.readouterr()
        served_lakes.run(routed, *words, "--json")
        return json.loads(capsys.readouterr().out)

    saved = saved_documents(routed.with_name("report.html"))
    written = printed("report", "--out", routed.parent)
    capsys.readouterr()
    served_lakes.cli.main(["diagnose", "--lake", str(routed), "--json"])
    terminal = json.loads(capsys.readouterr().out)
    with served_lakes.serving(spark, routed) as client:
        for name in ("traffic", "traffic/flows", "traffic/hosts", "estate"):
            assert client.get(name).items() >= saved[name].items(), name
        for view in ("", "traffic", "findings"):
            page.goto(f"{client.url}?view={view}")
            expect(page.locator(".card:visible:not(.episode)").first).to_contain_text("Z1B1")
    assert terminal["causes"] == written["causes"] == saved["traffic"]["diagnosis"]["causes"]
    for key in ("verdict_text", "dispositions"):
        assert written[key] == saved["traffic"][key]
    counts = {x["disposition"]: x["messages"] for x in written["dispositions"]}
    assert counts == {x["disposition"]: x["amount"] for x in saved["traffic/flows"]["totals"]}
    assert counts == {"waiting": 90, "dead_lettered": 50, "delivered": 110}
    assert re.search(r"90 of 250 .* 50 fail.* 90 are waiting .*Z1B1", written["verdict_text"])


def test_the_report_is_short_and_its_map_follows_the_cause(report):
    expect(report.locator("#period .verdict")).to_contain_text("90 of 250")
    expect(flow_nodes(report, "Senders")).to_have_count(6)
    assert report.evaluate("document.documentElement.scrollHeight") < 4_000
    expect(report.locator(".chart", has_text="PAY.IN: arrivals")).to_contain_text("40 failed")
    report.locator("summary", has_text="NEWS.IN on Z1S1").click()
    expect(flow_nodes(report, "Queues and topics")).to_have_text([f"{HOSTILE} 20"])
    report.get_by_role("button", name="Estate").click()
    expect(report.locator("#map .chip.harm")).to_have_count(3)
    report.get_by_role("button", name="Flows", exact=True).click()
    for name in ("Shares on senders and gateways", "Publications"):
        report.locator("summary", has_text=name).click()
    expect(region(report, "Shares by sender")).to_contain_text("Z1A1PAY.INZ1G14050%")
    expect(region(report, "Copies by subscription")).to_contain_text(MARKUP)
    expect(report.locator("main a")).to_have_count(0)
    assert_accessible(report)
    report.set_viewport_size({"width": 500, "height": 800})
    assert report.evaluate("document.documentElement.scrollWidth <= innerWidth")


def test_without_scripts_the_report_has_its_verdict_and_causes(browser, routed):
    with browser.new_context(java_script_enabled=False) as context:
        page = context.new_page()
        page.goto(routed.with_name("report.html").as_uri())
        assert re.search(r"HARM: 90 of 250(?s:.*)START CHANNEL", page.inner_text("main"))
