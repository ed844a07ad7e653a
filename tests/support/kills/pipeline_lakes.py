"""A pipeline with late snapshots and events, overlapping loads, unloads, retention and kills.

Its model is a fresh lake with the same inputs, routed once. After every `restate`, the results must
equal that lake's, from the horizon on. `shared_lakes.py --pipeline` draws the steps.
"""

import csv
import json
import random
from collections import Counter
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import SparkSession

import clwl_spark as cw
from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.frames import view_frame
from clwl_spark.spark.frames import named_frames
from support.estates.outage_estate import event_text
from support.kills.writes import killed_after

START = datetime(2026, 3, 1, tzinfo=UTC)
DAYS = 6
WEIGHTS = {
    "load": 6, "ingest": 2, "unload": 2, "route": 5, "restate": 2, "kill": 3,
    "expire": 1, "maintain": 1, "outage": 3,
}  # fmt: skip
# at_seq numbers the arrivals by batch, and restatements leave gaps in it.
_VARYING = ("run_id", "load_id", "rejected_at", "at_seq")


def day(number: float) -> datetime:
    return START + timedelta(days=number)


def puts(*, jitter: bool) -> list[dict[str, Any]]:
    """Return every put that a file may have. Opens last over midnight.

    With `jitter`, sender E's first put of each day precedes its last one of the day before.
    """
    rows = []
    for sender, minutes in (("A", 10), ("E", 20)):
        for at in range(DAYS * 7):
            place = at + {6: 1, 0: -1}.get(at % 7, 0) * (jitter and sender == "E" and at > 0)
            rows.append(
                {
                    "qmgr": sender,
                    "put_seq": at + 1,
                    "put_time": day(place // 7) + timedelta(hours=place % 7 * 3, minutes=minutes),
                    "object_name": "FAR" if at % 3 == 0 else "Q",
                    "message_id": f"{minutes * 1000 + at:048x}",
                    "bind": "ON_OPEN" if at % 2 else "NOT_FIXED",
                    "open_id": at // 6,
                }
            )
    return rows


def write_cluster(folder: Path, weight: int) -> Path:
    """Senders A and E put to Q on B and C, directly or as FAR through the gateway G."""
    queue = "DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)\nALTER QMGR REPOS(K)"
    gateway = (
        "DEFINE QREMOTE(FAR) RNAME(Q) RQMNAME(ANY) CLUSTER(K) DEFBIND(NOTFIXED)\n"
        "DEFINE QREMOTE(ANY) RNAME('') RQMNAME('') DEFBIND(NOTFIXED)"
    )
    folder.mkdir(parents=True, exist_ok=True)
    for qmgr, objects in {"A": "", "E": "", "B": queue, "C": queue, "G": gateway}.items():
        (folder / f"{qmgr}.mqsc").write_text(
            f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{qmgr}.example') "
            f"CLWLWGHT({weight if qmgr == 'C' else 50})\n{objects}\n"
        )
    return folder


def counted_traffic(lake: Lake, since: datetime, names: tuple[str, ...]) -> Counter[str]:
    """Sum the view `traffic`, which reads the stored counts and the released messages."""
    sums: Counter[str] = Counter()
    with named_frames(lake.spark) as frames:
        for x in view_frame(lake, frames, "traffic").toArrow().to_pylist():
            if x["put_time"] >= since:
                sums[str([x[y] for y in ("put_time", "qmgr", *names)])] += x["messages"]
    return sums


class Pipeline:
    """A lake, its inputs so far, and one method for each kind of step."""

    def __init__(
        self, spark: SparkSession, folder: Path, seed: object = 0, hops: int = 0, catalog: str = ""
    ) -> None:
        self.spark, self.folder, self.hops = spark, folder, hops
        self.chance = random.Random(str(seed))
        self.puts = puts(jitter=not hops)
        self.snapshots: dict[str, tuple[Path, datetime]] = {}
        self.files: dict[Path, list[dict[str, Any]]] = {}
        self.horizon = START
        self._names = count()
        self.events: list[Path] = []
        self.api, self.lake = self._open("lake", catalog)

    def _open(self, name: str, catalog: str = "") -> tuple[Any, Lake]:
        place, settings = self.folder / name, {"state_partitions": 1}
        place.mkdir(parents=True)
        if catalog:
            settings |= {"checkpoints": str(place)}
            api = cw.lake(catalog=catalog, spark=self.spark, settings=settings)
            return api, Lake(self.spark, catalog, in_catalog=True, checkpoints=str(place))
        return cw.lake(place, spark=self.spark, settings=settings), Lake(self.spark, str(place))

    def _kept_day(self) -> float:
        # E's stragglers tie the first day after the horizon to the one before it.
        first = (self.horizon - START).days + (self.horizon > START and not self.hops)
        return self.chance.uniform(first, DAYS)

    def ingest(self, at: float | None = None) -> None:
        number, since = next(self._names), day(self._kept_day() if at is None else at)
        files = write_cluster(self.folder / f"s{number}", 13 + number * 17 % 80)
        self.snapshots[files.name] = (files, since)
        self.api.ingest(files, files.name, valid_from=since, observer="{stem}")

    def load(self, first: float | None = None, days: float = 1.5, senders: str = "AE") -> Path:
        if first is None:
            first, senders = min(self._kept_day(), DAYS - 1), self.chance.choice(("A", "E", "AE"))
        timely = (x for x in self.puts if day(first) <= x["put_time"] < day(first + days))
        rows = [x for x in timely if x["qmgr"] in senders]
        file = next((x for x, y in self.files.items() if y == rows), None) or self._write(rows)
        self.files[file] = rows
        self.api.load(file)
        return file

    def _write(self, rows: list[dict[str, Any]]) -> Path:
        file = self.folder / f"puts{next(self._names)}.csv"
        with file.open("w", newline="") as text:
            writer = csv.DictWriter(text, [*self.puts[0]])
            writer.writeheader()
            writer.writerows(rows)
        return file

    def outage(self) -> None:
        """Load the events of one sender's channels, which fail together and recover one by one."""
        start, qmgr = self._kept_day(), self.chance.choice("AEG")
        changes = (
            (x, y, z)
            for x in "BC"
            for y, z in ((start, "RETRYING"), (start + self.chance.uniform(0.1, 1.5), "RUNNING"))
        )
        self.events.append(file := self.folder / f"events{next(self._names)}.json")
        file.write_text("".join(event_text(day(y), qmgr, f"TO.{x}", z) for x, y, z in changes))
        self.api.load(file)

    def unload(self, file: Path | None = None) -> None:
        since = self.horizon + timedelta(days=self.horizon > START)
        kept = [x for x, y in self.files.items() if all(z["put_time"] >= since for z in y)]
        if file := file or (self.chance.choice(kept) if kept and len(self.files) > 1 else None):
            try:
                self.api.unload(file)
            except UsageError:  # allowed only if several other files start with this one
                others = self.files.keys() - {file}
                if sum(x.read_bytes().startswith(file.read_bytes()) for x in others) < 2:
                    raise
                return
            del self.files[file]

    def route(self) -> None:
        self.api.route(hops=self.hops)

    def _keep_to_first_hops(self) -> None:
        """In a lake that was never routed, `restate` would follow whole paths."""
        if not (self.hops or (self.lake.exists("runs") and self.lake.count("runs"))):
            self.route()

    def kill(self) -> None:
        self._keep_to_first_hops()
        with killed_after(self.chance.randint(1, 30 if self.hops else 10)):
            self.chance.choice((self.route, self.api.restate, self.api.restate))()

    def maintain(self) -> None:
        self.api.maintain()

    def expire(self, before: int | None = None) -> None:
        self.route()
        self.api.restate()
        self.horizon = max(self.horizon, day(before or self.chance.randint(1, 3)))
        done = self.api.maintain(expire_before=self.horizon.date()).to_json()
        if done["expired"]["rows"]:
            with pytest.raises(LakeStateError, match="horizon"):
                self.api.restate(since=START)

    def restate(self) -> dict[str, Any]:
        self._keep_to_first_hops()
        if self.hops:
            self.route()
        done = self.api.restate().to_json()
        found = self.results()
        for table, rows in self.fresh().items():
            assert found[table] == rows, (table, found[table] - rows, rows - found[table])
        assert not self.api.restate(dry_run=True).to_json()["needed"]
        return done

    def verify(self) -> None:
        self.restate()
        if not self.lake.in_catalog:
            assert self.api.verify_state().to_json()["differences"] == []

    def check(self) -> None:
        """Nothing is certain until the next restatement."""

    def fresh(self) -> dict[str, Counter[str]]:
        """Return the results of a new lake with the same inputs, from the horizon on."""
        api, lake = self._open(f"fresh{next(self._names)}")
        for name, (files, since) in self.snapshots.items():
            api.ingest(files, name, valid_from=since, observer="{stem}")
        api.load(self._write([x for x in self.puts if any(x in y for y in self.files.values())]))
        if self.events:
            api.load(self.events)
        api.route(hops=self.hops)
        return self.results(lake, self.horizon)

    def results(self, lake: Lake | None = None, since: datetime = START) -> dict[str, Counter[str]]:
        found = {}
        for table in ("outcomes", "rejected_messages", "balance_history", "hops"):
            rows = (lake or self.lake).in_memory(table)
            rows = rows.select([x for x in rows.column_names if x not in _VARYING]).to_pylist()
            found[table] = Counter(str(x) for x in rows if x.get("put_time", since) >= since)
        # Expired messages no longer take their turns when a later release is repeated.
        ending = ("progress",) if self.horizon > START else ("progress", "final_qmgr")
        found["traffic"] = (
            counted_traffic(lake or self.lake, since, ending) if self.hops else Counter()
        )
        return found


def write_undisturbed_results(spark: SparkSession, folder: Path) -> None:
    """Store the results of four days, and those after a late snapshot and an expiry."""
    pipeline = Pipeline(spark, folder)
    pipeline.ingest(0)
    for number in range(4):
        pipeline.load(number, 1, "A")
    pipeline.route()
    routed = pipeline.results()
    pipeline.ingest(3.3)
    pipeline.horizon = day(2)
    (folder / "results.json").write_text(json.dumps([routed, pipeline.fresh()]))
