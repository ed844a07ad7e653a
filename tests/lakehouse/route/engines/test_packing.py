"""What tasks of a packing say of the requests of their messages; no Spark."""

import pickle
from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from clwl_spark.lakehouse.route.engines.embedded import packed_requests, write_rejected_file
from clwl_spark.lakehouse.route.engines.tasks import PackTask, RoutedBuckets, pack
from clwl_spark.lakehouse.runs.intake import by_arrow
from clwl_spark.lakehouse.runs.intake.by_arrow import Split
from clwl_spark.routing.planning.plan_ids import spark_hash
from clwl_spark.routing.plans.classes import DistinctPuts, counted_requests
from clwl_spark.routing.transport.blocks import SPLIT_ROW
from clwl_spark.snapshots.catalog import SnapshotRef
from clwl_spark.tables import MESSAGES

SCHEMA = counted_requests([]).schema
PINS = (SnapshotRef("S1", 0),)


def task(folder: Path, packing: str, *puts: tuple[str, str | None]) -> PackTask:
    """Puts of queue managers to queues, in a file of their own; None = to none."""
    name = f"{len([*folder.iterdir()])}"
    rows = [
        {"qmgr": qmgr, "put_seq": at, "put_time": 1, "object_name": queue}
        for at, (qmgr, queue) in enumerate(puts)
    ]
    file = folder / f"{name}.parquet"
    pq.write_table(pa.Table.from_pylist(rows, MESSAGES.arrow(MESSAGES.names)), file)
    split = Split(str(file), 0, len(rows))
    return PackTask((split,), packing, PINS, 2, str(folder / f"{name}.blocks"))


def queues(*tasks: PackTask) -> list[list[str]]:
    """The queues of the requests that each task says, sorted."""
    return [
        sorted(pa.concat_tables(packed_requests([pack(one)], SCHEMA))["object_name"].to_pylist())
        for one in tasks
    ]


def test_a_process_reports_each_request_once_per_batch(tmp_path: Path) -> None:
    first = task(tmp_path, "1", ("A", "Q1"), ("A", "Q2"), ("A", "Q1"))
    second = task(tmp_path, "1", ("A", "Q3"), ("A", "Q2"))
    assert queues(first, second) == [["Q1", "Q2"], ["Q3"]]
    assert queues(task(tmp_path, "2", ("A", "Q2"))) == [["Q2"]]


def test_the_request_of_a_rejected_message_is_reported_once_a_valid_one_has_it(
    tmp_path: Path,
) -> None:
    aside = task(tmp_path, "3", ("A", None), ("A", ""), ("", "Q9"))
    assert queues(aside, task(tmp_path, "3", ("B", "Q1"))) == [[], ["Q1"]]


def test_reported_requests_are_keyed_by_their_plan_id(tmp_path: Path) -> None:
    tasks = task(tmp_path, "4", ("A", "Q1")), task(tmp_path, "5", ("A", "Q1"), ("B", "Q1"))
    found = DistinctPuts(pa.concat_tables(packed_requests(map(pack, tasks), SCHEMA))).requests
    assert [x.qmgr for x in found.values()] in (["A", "B"], ["B", "A"])
    assert [*found] == [spark_hash(x) for x in found.values()]


def test_rejected_messages_wait_on_disk_until_they_are_written(tmp_path: Path) -> None:
    packed = pack(task(tmp_path, "6", ("A", "Q1"), *[("A", None)] * 5_000))
    assert len(pickle.dumps(packed)) < 5_000
    at = datetime(2026, 1, 1, tzinfo=UTC)
    rows = write_rejected_file([packed], RoutedBuckets(), at, str(tmp_path / "rejected")).to_table()
    assert rows["put_seq"].to_pylist() == [*range(1, 5_001)]
    assert rows["rejected_at"].unique().to_pylist() == [at]


def test_duplicates_are_stored_once_each_when_their_file_takes_several_batches(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(by_arrow, "_BATCH_ROWS", 4)
    (split,) = task(tmp_path, "7", *(("A", f"Q{x}") for x in range(18))).splits
    # Buckets report their rows in any order. The second batch of the file has none.
    blocks = [pa.table({SPLIT_ROW: pa.array(x, pa.int32())}) for x in ([17, 3, 8], [11, 0, 12])]
    routed = RoutedBuckets(duplicates={split.name: blocks})
    at = datetime(2026, 1, 1, tzinfo=UTC)
    rows = write_rejected_file([], routed, at, str(tmp_path / "rejected")).to_table().to_pylist()
    assert sorted((x["put_seq"], x["object_name"], x["error"]) for x in rows) == [
        (x, f"Q{x}", "DUPLICATE") for x in (0, 3, 8, 11, 12, 17)
    ]
