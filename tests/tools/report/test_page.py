"""The report's file, from hand-made data. The explorer's tests open it."""

import json
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from support.output.reports import saved_documents

from clwl_spark.cli.screen.wording import display_name, format_share
from clwl_spark.mq.text.plurals import counted
from clwl_spark.tools.conform.model import Conformity, Disagreement
from clwl_spark.tools.report.buckets import bucket_width
from clwl_spark.tools.report.page import conformity_section, report_page


def seen(name: str = "APP1") -> Conformity:
    """Two queue managers: of one all records agree, of the other 30 of 40; the name is its own."""
    ends = {"reason": 0, "dest_qmgr": name, "channel": name, "xmitq": None}
    first = Disagreement(
        name, 6, "2026-09-14T08:00:05Z", name, ends, {**ends, "dest_qmgr": "SRV2"}, "WEIGHT",
        f"CLWLWGHT of {name} is 25, not 50", 40, 40,
        f"on {name}: DISPLAY CLUSQMGR(*)", candidates=[{"dest_qmgr": name, "why": name}],
    )  # fmt: skip
    own, other = {"compared": 40, "agree": 30}, {"compared": 60, "agree": 60}
    return Conformity(
        103, 100, 90,
        [{"qmgr": name, "object_name": name, **own}, {"qmgr": "APP2", "object_name": "Q", **other}],
        [{"qmgr": name, **own}, {"qmgr": "APP2", **other}],
        [{"qmgr": name, "channel": name, "predicted": 40, "seen": 40, "agree": 30}],
        [{"reason": "the message is not in the messages table", "n": 3}], [first],
    )  # fmt: skip


@pytest.mark.parametrize(
    "name", ["</script><script>alert(1)</script>", '"><img src=x onerror=alert(1)>', "<!--<script>"]
)
def test_names_are_text_wherever_they_are(name, tmp_path):
    html = report_page(name, {"traffic": {"name": name}}, [name], conformity_section(seen(name)))
    assert name not in html
    (file := tmp_path / "report.html").write_text(html)
    assert saved_documents(file) == {"traffic": {"name": name}}


def test_the_file_has_every_script_that_it_imports():
    html = report_page("Report", {}, ["OK: all arrive"])
    imports = json.loads(re.search(r'"importmap">(.*?)</script>', html)[1])["imports"]
    assert {"clwl/flows.js", "clwl/traffic.js", "clwl/vendor/dagre.esm.js"} <= imports.keys()
    assert all(x.startswith("data:") for x in imports.values())
    assert all(x.startswith("data:") for x in re.findall(r'(?:src|href)="([^"]*)', html))


def test_predictions_are_compared_with_what_was_seen():
    assert conformity_section(None) == ""
    section = conformity_section(seen())
    assert re.search(r"90 of 100 messages[^<]*90\.00%[^<]*103 ", section)
    assert "CLWLWGHT of APP1 is 25, not 50" in section
    many = replace(seen(), first_disagreements=[*seen().first_disagreements] * 205)
    section = conformity_section(many)
    assert section.count("<article>") == 200
    assert "and 5 more" in section


@pytest.mark.parametrize("hours", [4, 11, 24, 6 * 24, 40 * 24, 30_000])
def test_a_period_has_24_to_60_buckets(hours):
    first = datetime(2026, 9, 14, 8, 0, 1, tzinfo=UTC)
    length = timedelta(hours=hours)
    assert 24 <= length / timedelta(microseconds=bucket_width(first, first + length, 60)) <= 60


def test_words():
    assert (format_share(0), format_share(1), format_share(0.0001), format_share(0.99999)) == (
        "0.0%", "100.0%", "<0.1%", ">99.9%",
    )  # fmt: skip
    assert (counted(1, "message"), counted(2_000, "message")) == ("1 message", "2,000 messages")
    assert display_name(" ") == display_name(None) == "(blank)"
