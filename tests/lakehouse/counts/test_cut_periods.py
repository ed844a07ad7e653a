"""The readers of the stored counts, on periods that begin or end within the counts' intervals.

SHOP puts a message a minute from 09:00 to 12:00, through a gateway. Its channel is down from 10:15
to 11:15, so the first five messages of that hour wait, and the others are refused.
"""

import shutil
from collections import Counter
from contextlib import chdir

import pytest
import requests
from support.estates import nightly
from support.estates.nightly import XMITQ_DEPTH, at
from support.lakes.templates import template

import clwl_spark as cw

pytestmark = pytest.mark.full

PUT_MINUTES = range(9 * 60, 12 * 60)
OUTAGE = range(10 * 60 + 15, 11 * 60 + 15)
PERIODS = {
    "the outage": OUTAGE,
    "within one interval": range(OUTAGE.start + 2, OUTAGE.start + 4),
    "from within the wait": range(OUTAGE.start + 3, 24 * 60),
    "until within the overflow": range(8 * 60, OUTAGE.start + 22),
}


def time_of(minute):
    return at(0, minute / 60)


def progress_of(minute):
    if minute not in OUTAGE:
        return "arrived"
    return "arrived_late" if minute < OUTAGE.start + XMITQ_DEPTH else "failed"


@pytest.fixture
def lake(spark):
    def build(folder):
        with chdir(folder), cw.lake("lake", spark=spark, create=True) as lake:
            file = nightly.write_puts(0, count=len(PUT_MINUTES))
            header, *rows = file.read_text().splitlines()
            file.write_text("\n".join([f"{header},application", *(f"{row},till" for row in rows)]))
            # The events fall between two puts, so that no put has two readings.
            nightly.write_channel_event(time_of(OUTAGE.start - 0.5), is_running=False)
            nightly.write_channel_event(time_of(OUTAGE.stop - 0.5), is_running=True)
            lake.daily(nightly.write_dumps(0), "records", time_zone="UTC")

    with cw.lake(template("cut periods", build) / "lake", spark=spark) as lake:
        yield lake


@pytest.fixture(
    params=[
        pytest.param(minutes, id=name, marks=() if minutes == OUTAGE else pytest.mark.slow)
        for name, minutes in PERIODS.items()
    ]
)
def minutes(request):
    return request.param


@pytest.fixture
def period(minutes):
    return {"since": time_of(minutes.start), "until": time_of(minutes.stop)}


@pytest.fixture
def progress(minutes):
    return Counter(progress_of(minute) for minute in minutes if minute in PUT_MINUTES)


def test_the_report_and_the_explorer_count_only_the_period(lake, period, progress, tmp_path):
    assert lake.report(tmp_path, **period).is_file()
    with lake.serve(port=0, **period) as explorer:
        address, _, token = explorer.url.partition("?token=")
        headers = {"Authorization": f"Bearer {token}"}
        assert requests.get(f"{address}api/traffic", timeout=300).status_code == 401
        traffic = requests.get(f"{address}api/traffic", headers=headers, timeout=300).json()
    assert traffic["progress"]["arrived"] == progress["arrived"] + progress["arrived_late"]
    assert traffic["progress"]["arrived_late"] == progress["arrived_late"]
    assert traffic["progress"]["failed"] == progress["failed"]


def test_the_view_and_ask_count_only_the_period(lake, period, progress):
    in_view = Counter()
    for row in lake.view("traffic", **period).collect():
        in_view[row.progress] += row.messages
    assert in_view == progress

    (arrivals,) = lake.ask("arrivals", **period).to_dict("records")
    assert arrivals["not_arrived"] == progress["failed"]

    causes = lake.ask("causes", **period).to_dict("records")
    of_till = [cause["failed"] for cause in causes if "till" in cause["applications"]]
    assert sum(of_till) == progress["failed"]


@pytest.mark.slow
def test_every_other_reader_answers(spark, lake, period, progress, tmp_path):
    lake.ask_all(tmp_path / "answers.html", **period)
    assert (tmp_path / "answers.html").is_file()
    assert "clwl_" in str(lake.metrics(**period))
    assert lake.incident("ORDERS", period["since"], until=period["until"]).to_json()
    assert lake.diagnose(**period).to_json()
    assert lake.insights(**period).to_json()

    copy = cw.lake(shutil.copytree(lake.tables.root, tmp_path / "lake"), spark=spark)
    arrivals = copy.validate(outcomes=True, **period).to_json()["arrivals"]
    assert arrivals["not_arrived"] == progress["failed"]
