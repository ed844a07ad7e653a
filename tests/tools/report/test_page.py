"""The report's file and its findings, from hand-made data. The explorer's tests open it."""

import json
import re
from dataclasses import replace
from itertools import pairwise

import pytest
from support.output.reports import saved_documents
from tools.report.report_worlds import parcels, seen

from clwl_spark.cli.screen.wording import display_name, format_share
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts, EndingCount
from clwl_spark.lakehouse.summary.doubt import Doubt, DoubtKind
from clwl_spark.lakehouse.summary.model import Account
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import Algorithm, Disposition
from clwl_spark.routing.paths.findings import Finding
from clwl_spark.routing.paths.model import Ending
from clwl_spark.tools.diagnose.result import Diagnosis, Examined
from clwl_spark.tools.report.aggregate import bucket_width
from clwl_spark.tools.report.data import Funnel
from clwl_spark.tools.report.history import History
from clwl_spark.tools.report.page import (
    conformity_section,
    report_page,
    route_document,
    route_findings,
)
from clwl_spark.tools.report.traffic import Traffic, WholePaths


@pytest.mark.parametrize(
    "name", ["</script><script>alert(1)</script>", '"><img src=x onerror=alert(1)>', "<!--<script>"]
)
def test_names_are_text_wherever_they_are(name, tmp_path):
    data = replace(parcels(), conformity=seen(name))
    html = report_page(name, {"traffic": {"name": name}}, [name], conformity_section(data))
    assert name not in html
    (file := tmp_path / "report.html").write_text(html)
    assert saved_documents(file) == {"traffic": {"name": name}}


def test_the_file_has_every_script_that_it_imports():
    html = report_page("Report", {}, ["OK: all arrive"])
    imports = json.loads(re.search(r'"importmap">(.*?)</script>', html)[1])["imports"]
    assert {"clwl/flows.js", "clwl/traffic.js", "clwl/vendor/dagre.esm.js"} <= imports.keys()
    assert all(x.startswith("data:") for x in imports.values())
    assert all(x.startswith("data:") for x in re.findall(r'(?:src|href)="([^"]*)', html))


def test_surprises_come_by_messages_and_say_what_to_ask():
    found = route_findings(parcels())
    assert [x.messages for x in found] == [1_700, 450, 300, 220, 25, 20, 12, 5, 2, 1]
    assert all(x >= y for x, y in pairwise([x.messages for x in found]))
    told = {x.messages: x for x in found}
    assert told[1_700].object == "FREIGHT.DEPOT1.SAT"
    assert re.search(r"FREIGHT\.DEPOT1\.SAT .* is RETRYING .*\(rule 8\)", told[1_700].summary)
    assert told[450].confirm == "clwl diff monday noon"
    assert re.search(r"50\.0% was expected.* 300 of 1,400 messages", told[300].summary)
    assert told[25].summary.startswith("All 25 messages put on SHOP2 to PARCEL.BOOK failed with")
    assert "2085 MQRC_UNKNOWN_OBJECT_NAME" in told[25].summary
    assert told[20].summary.startswith("20 of 400 messages")
    assert told[20].confirm.endswith("--object-qmgr DEPOT9")
    assert told[1].confirm == "clwl explain --from SHOP1 --object 'fleet/van 7' --object-type TOPIC"
    assert told[1].summary.startswith("The only message put on SHOP1")


def rules(data):
    return [tuple(x.values()) for x in route_document(data, [], "")["rules"]]


def test_the_rules_eliminate_candidates_in_the_order_of_the_algorithm():
    rows = rules(parcels())
    left = [x for _, _, x in rows]
    assert (left[0], left[-1]) == (9_000, 9_000 - 400 - 1_200 - 1_700 - 300 - 100)
    assert all(x >= y for x, y in pairwise(left))
    assert [(x.split()[0], y) for x, y, _ in rows if y] == [
        ("1", 400), ("2", 1_200), ("8-11", 1_700), ("12", 300), ("0", 100),
    ]  # fmt: skip
    older = replace(parcels(), head=replace(parcels().head, algorithm=Algorithm.V7))
    assert rules(older) != rows
    assert rules(older)[-1][2] == left[-1]
    assert rules(replace(parcels(), funnel=Funnel())) == []


def test_predictions_are_compared_with_what_was_seen():
    assert conformity_section(parcels()) == ""
    section = conformity_section(replace(parcels(), conformity=seen()))
    assert re.search(r"90 of 100 messages[^<]*90\.00%[^<]*103 ", section)
    assert "CLWLWGHT of APP1 is 25, not 50" in section
    many = replace(seen(), first_disagreements=[*seen().first_disagreements] * 205)
    section = conformity_section(replace(parcels(), conformity=many))
    assert section.count("<article>") == 200
    assert "and 5 more" in section


def test_messages_without_an_open_id_are_noted():
    data = parcels()
    assert route_document(data, [], "")["notes"] == []
    data = replace(data, head=replace(data.head, own_opens=4_400))
    assert "4,400" in route_document(data, [], "")["notes"][0]


def traffic(*endings, causes=(), rejected=False):
    counts = DispositionCounts([EndingCount("s", x, None, y) for x, y in endings])
    doubts = [Doubt(DoubtKind.REJECTED_PUTS, "1 put was rejected", "Correct it")] * rejected
    diagnosis = Diagnosis(causes, Examined(), snapshot_id="now")
    return WholePaths(Traffic(), counts, diagnosis, History(account=Account(doubts=doubts)))


def test_rejected_messages_and_harm_in_the_latest_snapshot_prevent_an_all_clear():
    delivered = (Ending(Disposition.DELIVERED, "QM1", "Q"), 4_300)
    assert traffic(delivered).assessment.verdict == "ok"
    assert traffic(delivered, rejected=True).assessment.verdict == "unknown"
    harmed = traffic(delivered, causes=[Finding("queue-full", "QM1", "FULL", "", "")])
    assert harmed.to_json()["verdict"] == "harm"
    assert "FULL on QM1" in harmed.assessment.summary


def test_traffic_ranks_its_causes_as_the_diagnosis_does():
    def waiting(qmgr, channel):
        return Ending(Disposition.WAITING, qmgr, "XQ", cause="CHANNEL_DOWN", channel=channel)

    endings = [(waiting("A", "WIDE"), 4), (waiting("B", "WIDE"), 4), (waiting("C", "DEEP"), 5)]

    def order(**options):
        rows = traffic(*endings, **options).to_json()["problems_by_cause"]
        return [(x["channel"], x["messages"]) for x in rows]

    assert order() == [("WIDE", 8), ("DEEP", 5)]
    backlog = Finding("stopped", "C", "DEEP", "", "", held=900)
    assert order(causes=[backlog]) == [("DEEP", 5), ("WIDE", 8)]


@pytest.mark.parametrize(
    "seconds", [25, 60, 61, 90, 3_599, 3_600, 86_399, 86_400, 6 * 86_400, 40 * 86_400, 10**8]
)
def test_a_period_has_24_to_60_buckets(seconds):
    for first in (0, 1_789_372_800_000_001):
        last = first + seconds * 1_000_000
        width = bucket_width(first, last)
        assert 24 <= last // width - first // width + 1 <= 60


def test_words():
    assert (format_share(0), format_share(1), format_share(0.0001), format_share(0.99999)) == (
        "0.0%", "100.0%", "<0.1%", ">99.9%",
    )  # fmt: skip
    assert (counted(1, "message"), counted(2_000, "message")) == ("1 message", "2,000 messages")
    assert display_name(" ") == display_name(None) == "(blank)"
