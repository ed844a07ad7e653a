"""Many small files of `messages` are routed as few large ones, to the same rows."""

from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from support.estates.small_worlds import message, qmgr, queue, rcvr, tables
from support.lakes.waiting_worlds import routed_lake

from clwl_spark.errors import LostMessagesError
from clwl_spark.lakehouse.route.engines import embedded
from clwl_spark.lakehouse.route.engines.workers import workers
from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.runs.intake.by_arrow import Split, read_with_unreadable
from clwl_spark.lakehouse.runs.intake.pending import PendingMessages
from clwl_spark.lakehouse.runs.run_record import IntakeMark
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

FAR = datetime(2500, 1, 1, tzinfo=UTC)
KINDS = {
    "plain": {"qmgr": ["A", None], "put_seq": [1, 2]},
    "views": {"qmgr": pa.array(["A", "B"], pa.string_view())},
    "words": {"qmgr": pa.array(["A", "B"]).dictionary_encode(), "other": [1, 2]},
    "not UTF-8": {"qmgr": pa.array([b"\xff", b"B"]).view(pa.string())},
    "too great": {"put_seq": pa.array([2**64 - 1, 1], pa.uint64())},
    "texts": {"put_time": ["2026-01-01T00:00:00Z", "never"]},
    "far": {"put_time": [FAR, None]},
}


def pending_of(folder: Path, *files: dict) -> PendingMessages:
    splits = []
    for at, columns in enumerate(files):
        pq.write_table(pa.table(columns), folder / f"{at}", use_deprecated_int96_timestamps=True)
        splits.append(Split(str(folder / f"{at}"), 0, 2))
    return PendingMessages(tuple(splits), IntakeMark(), IntakeMark())


def judged(pending: PendingMessages) -> list[tuple[dict, list[str]]]:
    """Each row as routing reads it, with the columns that cannot be read."""
    return [
        (row, [x for x, y in unread.items() if y[at]])
        for split in pending.splits
        for batch, unread in read_with_unreadable(split, MESSAGES.arrow(MESSAGES.names), 100)
        for at, row in enumerate(batch.to_pylist())
    ]


def test_combined_files_are_validated_like_their_originals(tmp_path):
    pending = pending_of(tmp_path, *(x for x in KINDS.values() for _ in range(3)))
    with workers() as some:
        together = embedded.combine_small_files(pending, some)
        assert [x.rows for x in together.splits] == [6] * len(KINDS)
        assert judged(together) == judged(pending)


@pytest.mark.parametrize("files", [[KINDS["plain"]] * 7, [{"other": [1, 2]}] * 9])
def test_few_files_and_files_without_columns_are_not_combined(tmp_path, files):
    pending = pending_of(tmp_path, *files)
    with workers() as some:
        assert embedded.combine_small_files(pending, some) == pending


def test_combined_copies_are_limited_in_size_and_deleted_by_the_next_batch(tmp_path, monkeypatch):
    monkeypatch.setattr(embedded, "GATHERED_ROWS", 20)
    with workers() as some:
        first = embedded.combine_small_files(pending_of(tmp_path, *[KINDS["plain"]] * 21), some)
        assert [x.rows for x in first.splits] == [20, 20, 2]
        embedded.combine_small_files(pending_of(tmp_path, *[KINDS["plain"]] * 8), some)
        assert len([*some.folder.rglob("*.parquet")]) == 1


@pytest.fixture
def streamed(spark, tmp_path):
    """A lake whose first message is routed, and eleven more wait in a file each."""
    hosts = [y for x in "BCD" for y in (rcvr(x), queue(x, "Q", "K", defbind="NOTFIXED"))]
    world = tables(qmgr("A"), rcvr("A"), *hosts)
    lake = routed_lake(spark, tmp_path, world, [message("A", "Q", 1)])
    (first,) = lake.read("messages").toArrow().to_pylist()
    for put_seq in range(12, 1, -1):
        rows = pa.Table.from_pylist([first | {"put_seq": put_seq}], lake.arrow_schema("messages"))
        lake.append("messages", rows)
    return lake


@pytest.mark.slow
def test_a_damaged_small_file_is_named_and_routing_resumes_once_it_is_restored(streamed):
    file = max(Path(streamed.path("messages")).glob("*.parquet"), key=lambda x: x.stat().st_mtime)
    whole = file.read_bytes()
    file.write_bytes(whole[:-20])
    with pytest.raises(LostMessagesError, match=file.name):
        route(streamed, RouteOptions(engine="embedded"))
    file.write_bytes(whole)
    assert route(streamed, RouteOptions(engine="embedded")).outcomes == 11
