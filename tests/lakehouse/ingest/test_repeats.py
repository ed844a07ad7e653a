"""A capture that changes nothing gets no snapshot, and the results are as if it had one."""

import random
import shutil
from collections import Counter
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import pandas as pd
import pytest
from support.estates.nightly import at, write_channel_event, write_dumps, write_puts
from support.random_cases.seed import SEED

import clwl_spark as cw
from clwl_spark.cli.commands.daily import DailyOptions
from clwl_spark.lakehouse.coverage.reading import read_coverage
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import column_tuples
from clwl_spark.tables.timestamps import to_epoch_micros

pytestmark = [pytest.mark.full, pytest.mark.slow]

_MEMBERS = (("SHOP", "OUTER"), ("HUB", "OUTER"), ("HUB", "INNER"), ("PLANT", "INNER"))
_LINKS = (("SHOP", "OUTER", "HUB"), ("HUB", "INNER", "PLANT"))


@pytest.fixture
def new_lake(spark, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return lambda name="lake": cw.lake(tmp_path / name, spark=spark, create=True)


def dumps(day, kind="same"):
    """Return the arguments of `daily` for a day's dumps, which differ from others by `kind`."""
    folder = write_dumps(day, put="DISABLED" if kind == "inhibited" else "ENABLED")
    status = folder / "SHOP.txt"
    if kind == "down":
        status.write_text(status.read_text().replace("RUNNING)", "RETRYING) XQMSGSA(3)"))
    if kind == "no status":
        status.unlink()
    if kind == "miswired":
        dump = folder / "SHOP.mqsc"
        dump.write_text(dump.read_text().replace("USAGE(XMITQ)", "USAGE(XMITQ) GET(DISABLED)"))
    return {"topology": folder}


def tables(day, kind="same"):
    """Return the same for an export of tables, with a poll every six hours."""
    queues = [
        {"qmgr": "HUB", "queue": "ORDERS", "cluster": "OUTER", "qtype": "QALIAS", "target": "WORK"},
        {"qmgr": "PLANT", "queue": "WORK", "cluster": "INNER", "qtype": "QLOCAL"},
    ]
    definitions = {
        "queue_managers": [{"qmgr": qmgr} for qmgr in dict(_MEMBERS)],
        "cluster_channels": [
            {"qmgr": qmgr, "channel": f"{cluster}.{qmgr}", "cluster": cluster}
            for qmgr, cluster in _MEMBERS
        ],
        "queues": [
            queue | {"defbind": "NOTFIXED", "put_enabled": kind != "inhibited"} for queue in queues
        ],
    }
    frames = {name: pd.DataFrame(rows).assign(at=at(day, 6)) for name, rows in definitions.items()}
    frames["channel_status"] = pd.DataFrame(
        {"at": at(day, hour), "qmgr": qmgr, "channel": f"{cluster}.{peer}", "chltype": "CLUSSDR"}
        | {"remote_qmgr": peer, "status": "RETRYING" if kind == "down" and hour == 6 else "RUNNING"}
        for hour in (6, 12, 18, 24)
        for qmgr, cluster, peer in _LINKS
        if not (kind == "no status" and qmgr == "SHOP")
    )
    return {"topology": frames, "as_of": "at"}


def night(lake, capture, day, kind="same", **options):
    return lake.daily(**capture(day, kind), records=write_puts(day), **options)


def snapshots(lake):
    """Return the start of each valid snapshot that was ingested, in days after the first night."""
    rows = lake.table("snapshots").where("base IS NULL AND status = 'VALID'").toArrow().to_pylist()
    return sorted((row["valid_from"] - at(0, 6)).total_seconds() / 86400 for row in rows)


def results(lake):
    puts = lake.view("puts")
    coverage = lake.view("coverage").select("kind", "source", "since", "until", "doubt", "reason")
    return {
        "puts": Counter(puts.select("put_time", "final_qmgr", "disposition").collect()),
        "doubts": Counter(lake.view("doubts").select("kind", "since", "until").collect()),
        "coverage": Counter(coverage.where("kind <> 'feed'").collect()),
    }


@contextmanager
def without_repeats():
    with pytest.MonkeyPatch.context() as patch:
        for module in ("repeated_dumps", "table_captures"):
            patch.setattr(f"clwl_spark.lakehouse.ingest.{module}.can_be_repeated", lambda _: False)
        yield


@pytest.mark.parametrize("capture", [dumps, tables])
def test_equal_captures_extend_the_first_snapshot_until_a_late_one_comes_between(new_lake, capture):
    with new_lake() as lake:
        assert [night(lake, capture, day).verdict for day in (0, 1)] == ["ok", "ok"]
        assert lake.table("route_plans").select("snapshot_id").distinct().count() == 1
        # The outage has ended by the next capture, which therefore equals the state in force.
        write_channel_event(at(1, 13), is_running=False)
        write_channel_event(at(1, 14), is_running=True)
        lake.load("records")
        result = night(lake, capture, 3).to_json()

        assert snapshots(lake) == [0]
        assert result["ingest"]["repeat"].startswith("2026-05-0")

        night(lake, capture, 2, "inhibited")

        assert snapshots(lake) == [0, 2, 3]
        failed = lake.view("puts").where("disposition <> 'delivered'").toArrow()["put_time"]
        assert {time.date() for time in failed.to_pylist()} == {at(2, 0).date()}
        assert len(failed) == 20


@pytest.mark.parametrize("capture", [dumps, tables])
def test_a_repeat_survives_the_drop_of_its_snapshot_and_a_name_makes_it_one(new_lake, capture):
    with new_lake() as lake:
        for day in (0, 1, 2):
            lake.daily(**capture(day))
        (first,) = lake.table("snapshots").collect()
        queues = lake.table("queues").count()

        lake.drop_snapshot(first.snapshot_id)

        assert snapshots(lake) == [1 if capture is dumps else 0.25]
        assert lake.table("queues").count() == queues
        assert lake.daily(**capture(3), snapshot="named").to_json()["ingest"]["repeat"] is None
        assert snapshots(lake)[-1] == (3 if capture is dumps else 3.75)


def test_gates_run_on_a_repeat_and_quarantine_only_its_own_day(new_lake):
    gate = """
        suite: ours
        rules:
          - id: ours.aliases
            title: There are no aliases.
            why: We have none.
            remedy: Delete it.
            severity: error
            quarantine: {}
            sql: SELECT qmgr, queue FROM queues WHERE qtype = 'QALIAS'
    """
    Path("policy.yml").write_text(gate.format("false"))
    Path("strict.yml").write_text(gate.format("true"))
    with new_lake() as lake:
        assert not night(lake, dumps, 0).failed
        assert night(lake, dumps, 1, gates="policy.yml").failed
        assert night(lake, dumps, 2, gates="policy.yml").failed
        assert snapshots(lake) == [0]

        assert night(lake, dumps, 3, gates="strict.yml").failed

        rows = lake.table("snapshots").orderBy("valid_from").collect()
        assert [row.status for row in rows] == ["VALID", "QUARANTINED"]
        verdicts = lake.table("verdicts").orderBy("put_date").collect()
        assert [row.verdict == "ok" for row in verdicts] == [True, False, False, False]


def test_a_repeat_proves_that_a_wrong_definition_has_lasted(new_lake):
    def run(name):
        with new_lake(name) as lake:
            for day in (0, 1, 2):
                dumps(day, "miswired")
                shutil.copytree(f"dumps-{day}-6", f"archive/{day}", dirs_exist_ok=True)
                write_puts(day)
            lake.daily("archive", "records")
            return results(lake), snapshots(lake)

    with without_repeats():
        expected = run("plain")
    assert run("lake") == expected


def draw_input(chance, days):
    """Return some days' captures as (day, kind), and events as (time, is running), in any order."""
    kinds = ["same"] * 6 + ["inhibited", "down", "no status"]
    parts = [(day, chance.choice(kinds)) for day in range(1, days)]
    for day in chance.sample(range(days - 1), 2):
        parts.append((at(day, chance.choice([9.1, 20])), False))
        if chance.random() < 0.7:
            parts.append((at(day, chance.choice([21, 29, 33.2])), True))
    chance.shuffle(parts)
    return [(0, "same"), *parts]


def store(lake, capture, parts):
    for subject, kind in parts:
        if isinstance(subject, int):
            arguments = capture(subject, kind)
            lake.ingest(arguments.pop("topology"), **arguments)
        else:
            lake.load(write_channel_event(subject, is_running=kind))


def history(lake, days):
    """Return what routing and the doubts read: each hour's rows, the gaps, and the coverage."""
    catalog = snapshot_catalog(lake.tables)

    @cache
    def rows(name):
        queues = lake.tables.in_memory("queues", "snapshot_id", [name])
        statuses = lake.tables.in_memory("channel_status", "snapshot_id", [name])
        return (
            sorted(column_tuples(queues, "queue", "put_enabled"), key=str),
            sorted(column_tuples(statuses, "qmgr", "channel", "status")),
        )

    times = [to_epoch_micros(at(0, hour + 0.5)) for hour in range(6, 24 * days)]
    gaps = lake.tables.in_memory("timeline_gaps").drop_columns("snapshot_id").to_pylist()
    periods = lake._run(lambda context, _: read_coverage(context), DailyOptions())
    return {
        "rows": [rows(catalog.in_force(time)) for time in times],
        "gaps": sorted(gaps, key=str),
        "holes": {period for period in periods if period.hole},
    }


@pytest.mark.parametrize("capture", [dumps, tables])
def test_captures_and_events_in_any_order_give_the_history_of_a_fresh_lake(new_lake, capture):
    days = 6
    parts = draw_input(random.Random(f"{SEED}-{capture.__name__}"), days)
    with new_lake() as lake:
        store(lake, capture, parts)
        actual = history(lake, days)

    with without_repeats(), new_lake("fresh") as fresh:
        store(fresh, capture, sorted(part for part in parts if isinstance(part[0], int)))
        fresh.load("records")
        assert actual == history(fresh, days), parts
