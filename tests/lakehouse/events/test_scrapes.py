"""Scrapes of mq_prometheus are a history of channel status."""

import json

import pandas as pd
import pytest

import clwl_spark as cw
from clwl_spark.lakehouse.load.model import ReadOptions
from clwl_spark.lakehouse.load.records.parts import rows_from_records

BINDING, RUNNING, RETRYING = 1, 3, 5


def scrapes(qmgr, statuses):
    """Return a queue manager's scrapes. None is an inactive channel, which has no sample."""
    lines = []
    for time, status in statuses.items():
        lines += [f"# {time}", f'ibmmq_qmgr_status{{qmgr="{qmgr}"}} 2']
        if status is not None:
            labels = f'channel="PAY.HUB",qmgr="{qmgr}",rqmname="-",type="CLUSSDR"'
            lines.append(f"ibmmq_channel_status{{{labels}}} {status}")
    return "\n".join(lines) + "\n"


def hourly(qmgr, day, *statuses):
    return scrapes(qmgr, {f"{day}T{hour:02}:00:00Z": x for hour, x in enumerate(statuses)})


def stored(text):
    rows = rows_from_records(text, "metrics.txt", ReadOptions())
    assert not rows.refused
    return rows.rows["status_events"].to_pylist()


def test_only_changes_hours_and_the_last_scrape_are_kept():
    times = pd.date_range("2026-07-14T08:00Z", "2026-07-14T09:59Z", freq="min")
    statuses = {time.isoformat(): RUNNING for time in times}
    statuses["2026-07-14T08:20:00+00:00"] = RETRYING
    kept = [
        (f"{x['at']:%H:%M}", x["status"]) for x in stored(scrapes("WEB", statuses)) if x["channel"]
    ]
    assert kept == [
        ("08:00", "RUNNING"),
        ("08:20", "RETRYING"),
        ("08:21", "RUNNING"),
        ("09:00", "RUNNING"),
        ("09:59", "RUNNING"),
    ]


def sample(status, millis=0, name="ibmmq_channel_status", job="1"):
    labels = f'channel="PAY.HUB",jobname="{job}",qmgr="WEB",type="CLUSSDR",note="a, \\"b\\" }}"'
    return f"{name}{{{labels}}} {status} {1_784_016_000_999 + millis}\n"


@pytest.mark.parametrize(
    "text",
    [
        sample(RETRYING, name="ibmmq_channel_status_ratio"),
        sample(RETRYING) + 'ibmmq_qmgr_status{qmgr="WEB"} 2 1784016001000\n',
        sample(RUNNING) + sample(RETRYING, job="2"),
        sample(RETRYING) + sample(RUNNING, millis=1, job="2"),
    ],
    ids=["the Collector's name", "stamped twice", "two instances", "two instances and stamps"],
)
def test_a_scrape_has_one_time_and_the_worst_status_of_a_channel(text):
    assert [(x["channel"], x["at"], x["status"]) for x in stored(text)] == [
        ("PAY.HUB", pd.Timestamp("2026-07-14T08:00:00.999Z"), "RETRYING")
    ]


def test_a_scrape_from_the_future_is_rejected():
    rows = rows_from_records(hourly("WEB", "2126-07-14", RUNNING), "metrics.txt", ReadOptions())
    assert (len(rows.refused), dict(rows.rows)) == (1, {})


def test_opentelemetry_gives_the_same_status():
    labels = {"qmgr": "WEB", "channel": "PAY.HUB", "type": "CLUSSDR"}
    point = {
        "attributes": [{"key": key, "value": {"stringValue": x}} for key, x in labels.items()],
        "timeUnixNano": str(pd.Timestamp("2026-07-14T00:00Z").value),
        "asDouble": RETRYING,
    }
    metric = {"name": "ibmmq.channel.status", "gauge": {"dataPoints": [point]}}
    document = {"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]}
    given, wanted = stored(json.dumps(document)), stored(hourly("WEB", "2026-07-14", RETRYING))
    assert [x | {"source": ""} for x in given] == [x | {"source": ""} for x in wanted]


@pytest.mark.core
@pytest.mark.slow
def test_messages_wait_while_their_channel_is_down_in_the_scrapes(spark, tmp_path):
    senders = ["WELL", "DOWN", "BACK", "UNLISTED", "TRYING", "NIGHT", "GATE"]
    names = [*senders, "APP", "HUB"]
    queue = {"cluster": "PAY", "defbind": "NOTFIXED"}
    remote = {"qtype": "QREMOTE", "rname": "PAY.IN", "rqmname": "HUB"}
    topology = {
        "queue_managers": [{"qmgr": x} for x in names],
        "cluster_channels": [{"qmgr": x, "channel": f"PAY.{x}", "cluster": "PAY"} for x in names],
        "queues": [
            queue | {"qmgr": "HUB", "queue": "PAY.IN", "qtype": "QLOCAL", "maxdepth": 5000},
            queue | remote | {"qmgr": "GATE", "queue": "VIA"},
        ],
    }
    days = ["2026-07-14", "2026-07-15"]
    # The second export changes something, so that it is a snapshot of its own.
    exports = {
        name: pd.concat([pd.DataFrame(rows).assign(at=f"{day}T00:00Z") for day in days])
        for name, rows in topology.items()
    }
    exports["queues"].iloc[2, exports["queues"].columns.get_loc("maxdepth")] = 6000
    (tmp_path / "metrics.txt").write_text(
        hourly("WELL", days[1], RUNNING, RUNNING, RUNNING)
        + hourly("DOWN", days[1], RUNNING, RETRYING, RETRYING)
        + hourly("GATE", days[1], RUNNING, RETRYING, RETRYING)
        + hourly("BACK", days[1], RUNNING, RETRYING, RUNNING)
        + hourly("UNLISTED", days[1], RUNNING, RETRYING, None)
        + hourly("TRYING", days[1], RETRYING, BINDING, BINDING)
        + scrapes("NIGHT", {f"{days[0]}T23:59:00Z": RETRYING, f"{days[1]}T02:00:00Z": RETRYING})
    )
    targets = [*((x, "PAY.IN") for x in senders[:-1]), ("APP", "VIA")]
    puts = [(*target, f"{days[1]}T{time}Z") for target in targets for time in ("00:30", "01:30")]
    pd.DataFrame(puts, columns=["qmgr", "object_name", "put_time"]).to_csv(
        tmp_path / "puts.csv", index=False
    )
    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        records = [tmp_path / "puts.csv", tmp_path / "metrics.txt"]
        assert lake.daily(exports, records, as_of="at", time_zone="UTC").verdict == "harm"
        waiting = lake.sql("SELECT qmgr, count(*) FROM puts WHERE is_harm GROUP BY 1").collect()
    assert dict(waiting) == {"DOWN": 1, "APP": 1, "UNLISTED": 1, "TRYING": 2, "NIGHT": 2}


@pytest.mark.core
def test_scrapes_are_a_senders_status_until_they_stop(spark, tmp_path):
    names = ["WEB", "HUB"]
    topology = {
        "queue_managers": [{"qmgr": x} for x in names],
        "cluster_channels": [{"qmgr": x, "channel": f"PAY.{x}", "cluster": "PAY"} for x in names],
        "queues": [{"qmgr": "HUB", "queue": "PAY.IN", "qtype": "QLOCAL", "cluster": "PAY"}],
    }

    def job(hour, **options):
        puts = tmp_path / f"puts-{hour}.csv"
        puts.write_text(f"qmgr,object_name,put_time\nWEB,PAY.IN,2026-07-14T{hour:02}:30:00Z\n")
        metrics = tmp_path / "metrics.txt"
        metrics.write_text(hourly("WEB", "2026-07-14", *[RUNNING] * 4))
        return lake.daily(records=[puts, metrics], **options).to_json()

    with cw.lake(tmp_path / "lake", create=True, spark=spark) as lake:
        frames = {name: pd.DataFrame(rows) for name, rows in topology.items()}
        scraped = job(3, topology=frames, valid_from="2026-07-14T00:00Z")
        assert (scraped["verdict"], "no channel status" in json.dumps(scraped)) == ("ok", False)
        assert scraped["basis"]["status_age_seconds"] == 30 * 60
        assert [(x["kind"], x["qmgr"]) for x in job(9)["doubts"]] == [("STATUS_GAP", "WEB")]
