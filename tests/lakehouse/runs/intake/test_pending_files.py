"""Which rows of `messages` a batch takes, told from the log and the files alone; nothing routes."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from deltalake import DeltaTable, write_deltalake
from support.lakes.templates import lake_with

from clwl_spark.errors import LakeStateError, LostMessagesError
from clwl_spark.lakehouse.route.engines.choose import count_waiting
from clwl_spark.lakehouse.runs.intake import pending as unrouted
from clwl_spark.lakehouse.runs.intake.by_arrow import read_split
from clwl_spark.lakehouse.runs.intake.pending import pending_messages
from clwl_spark.lakehouse.runs.intake.stream import (
    MESSAGE_KEY,
    needs_keys,
    unreadable_messages,
    with_checkpoint_by_key,
)
from clwl_spark.lakehouse.runs.progress import newest_mark
from clwl_spark.lakehouse.runs.run_record import UNKNOWN, IntakeMark, Run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.routing.options import APPLY
from clwl_spark.tables import MESSAGES

pytestmark = pytest.mark.full

ONE, TWO, THREE, FOUR = (("QM", x, None) for x in (1, 2, 3, 4))
FIRST_RUN = Run("R", 0, (), NEWEST, "1-a", datetime(2024, 1, 1, tzinfo=UTC))


def write(lake: Lake, table: str, *keys: tuple, mode: str = "append") -> Path:
    """Commit rows with these keys; returns their file."""
    before = {*Path(lake.path(table)).glob("*.parquet")}
    rows = [dict(zip(MESSAGE_KEY, x, strict=True)) for x in keys]
    schema = lake.arrow_schema(table, lake.as_stored(table).names)
    write_deltalake(lake.path(table), pa.Table.from_pylist(rows, schema), mode=mode)
    (file,) = {*Path(lake.path(table)).glob("*.parquet")} - before
    return file


def pending(lake: Lake, run: Run) -> list[tuple]:
    found = pending_messages(lake, run, Path(lake.root))
    parts = (y for x in found.splits for y in read_split(x, MESSAGES.arrow(MESSAGE_KEY), 100))
    keys = [tuple(row.values()) for part in parts for row in part.to_pylist()]
    assert found.rows == len(keys)
    return keys


def compact(lake: Lake) -> None:
    DeltaTable(lake.path("messages")).optimize.compact()


@pytest.fixture
def lake(spark, tmp_path) -> Lake:
    """ONE is routed and TWO rejected."""
    lake = lake_with(spark, tmp_path, ["messages", "outcomes", "rejected_messages"])
    write(lake, "messages", ONE, TWO)
    write(lake, "outcomes", ONE)
    write(lake, "rejected_messages", TWO)
    return lake


@pytest.fixture
def run(lake) -> Run:
    """The run after that."""
    return replace(FIRST_RUN, batch_id=1, taken=newest_mark(lake))


def test_appended_rows_are_pending_in_order_even_if_their_key_was_routed(lake, run):
    assert pending(lake, run) == []
    write(lake, "messages", FOUR, ONE)
    write(lake, "messages", THREE)
    compact(lake)
    assert pending(lake, run) == [FOUR, ONE, THREE]
    assert not needs_keys(lake, run)


def test_a_begun_batch_keeps_its_end_version(lake, run):
    write(lake, "messages", THREE)
    begun = replace(run, upto=newest_mark(lake))
    write(lake, "messages", ONE, FOUR, mode="overwrite")
    assert pending(lake, begun) == [THREE]
    assert not needs_keys(lake, begun)


def test_a_rewritten_row_is_new_if_any_part_of_its_key_differs(lake, run):
    new = [("qm", 1, None), ("QM", 1, b"id"), THREE, THREE]
    write(lake, "messages", ("QM", 1, b""), *new, TWO, mode="overwrite")
    assert pending(lake, run) == new
    assert needs_keys(lake, run)


def test_rows_without_a_key_that_were_rejected_are_not_rejected_again(lake, run):
    nameless, unnumbered = (None, 7, None), ("QM", None, b"a")
    write(lake, "rejected_messages", nameless, unnumbered)
    write(lake, "messages", nameless, unnumbered, ("QM", None, b"b"), mode="overwrite")
    assert pending(lake, run) == [("QM", None, b"b")]


def test_a_row_that_was_appended_and_rewritten_since_is_taken_once(lake, run):
    write(lake, "messages", THREE)
    for _ in range(2):
        write(lake, "messages", ONE, THREE, FOUR, mode="overwrite")
    assert pending(lake, run) == [THREE, FOUR]


def test_messages_that_a_killed_batch_has_written_are_pending_again(lake, run):
    write(lake, "messages", ONE, THREE, FOUR, mode="overwrite")
    rows = pa.Table.from_pylist([{"qmgr": "QM", "put_seq": 3}], lake.arrow_schema("outcomes"))
    lake.append("outcomes", rows, run.once("outcomes"))
    assert pending(lake, replace(run, resumed=True, upto=newest_mark(lake))) == [THREE, FOUR]
    assert pending(lake, replace(run, batch_id=2)) == [FOUR]


def test_a_recreated_table_is_searched_by_key(lake, run):
    write(lake, "messages", ONE, THREE)
    other = replace(run, taken=IntakeMark("another table", 99))
    assert pending(lake, other) == [THREE]
    assert pending_messages(lake, other, Path(lake.root)).before.version == UNKNOWN
    assert needs_keys(lake, other)


@pytest.mark.parametrize("results", ["outcomes", "rejected_messages"])
def test_a_search_by_key_is_left_to_spark_if_only_it_can_read_the_results(lake, run, results):
    table = DeltaTable(lake.path(results))
    table.alter.set_table_properties({"delta.enableDeletionVectors": "true"})
    recreated = replace(run, taken=IntakeMark("another table", 99))
    assert pending_messages(lake, recreated, Path(lake.root)) is None


def test_a_table_older_than_the_routed_version_is_an_error(lake, run):
    with pytest.raises(LakeStateError, match="Delta version 1, but version 2 was already routed"):
        pending(lake, replace(run, taken=replace(run.taken, version=2)))


def test_rows_of_a_vacuumed_file_are_found_without_those_that_came_after_the_batch(lake, run):
    vacuumed = write(lake, "messages", THREE)
    begun = replace(run, upto=newest_mark(lake))
    compact(lake)
    write(lake, "messages", FOUR)
    vacuumed.unlink()
    assert pending(lake, begun) == [THREE]
    assert sorted(pending(lake, run)) == [THREE, FOUR]
    assert needs_keys(lake, run)


def test_a_lost_file_whose_rows_have_no_copy_is_named_in_the_error(lake, run):
    lost = write(lake, "messages", THREE)
    lost.unlink()
    for asking in (FIRST_RUN, run):
        with pytest.raises(LostMessagesError, match=f"file {lost.name} .* is gone. Restore it"):
            pending(lake, asking)


def test_a_run_by_key_keeps_the_versions_before_it_and_needs_keys_no_second_time(lake, run):
    write(lake, "messages", ONE, THREE, mode="overwrite")
    write(lake, "rejected_messages", FOUR)
    keyed = with_checkpoint_by_key(lake, run, APPLY)
    assert (keyed.keys_as_of, keyed.first_batch) == ((1, 2), 1)
    assert keyed.taken == IntakeMark(run.taken.table_id, UNKNOWN)
    assert not needs_keys(lake, keyed)
    assert not needs_keys(lake, FIRST_RUN)


DAMAGES = {
    "cut": lambda x: x.write_bytes(x.read_bytes()[:-9]),
    "emptied": lambda x: x.write_bytes(b""),
    "with other rows": lambda x: pq.write_table(pq.read_table(x).slice(1), x),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_a_file_with_a_broken_footer_is_reported_as_damaged(lake, damage):
    file = write(lake, "messages", THREE, FOUR)
    assert unreadable_messages(lake, reads=True) is None
    DAMAGES[damage](file)
    told = str(unreadable_messages(lake, reads=False))
    assert told.startswith(
        f"the data file {file.name} of the messages table in lake {lake.root} is damaged"
    )


def test_damage_within_a_file_is_found_only_by_reading_all_rows(lake):
    file = write(lake, "messages", THREE, FOUR)
    whole = file.read_bytes()
    file.write_bytes(whole[:4] + b"\xff" * 40 + whole[44:])
    assert unreadable_messages(lake, reads=False) is None
    assert "is damaged" in str(unreadable_messages(lake, reads=True))


def test_a_lost_file_is_not_reported_once_the_log_has_removed_it(lake):
    file = write(lake, "messages", THREE)
    file.unlink()
    assert "is gone" in str(unreadable_messages(lake, reads=False))
    DeltaTable(lake.path("messages")).repair()
    assert unreadable_messages(lake, reads=True) is None


def test_copies_of_unrouted_rows_do_not_accumulate_over_batches(lake: Lake) -> None:
    run = replace(FIRST_RUN, batch_id=1, taken=replace(newest_mark(lake), version=UNKNOWN))
    write(lake, "messages", THREE)
    assert pending(lake, run) == [THREE]
    write(lake, "messages", FOUR)
    assert sorted(pending(lake, run)) == [THREE, FOUR]
    assert len([*Path(lake.root).glob("unrouted/*")]) == 2  # one for each file that has some
    write(lake, "outcomes", THREE, FOUR)
    assert pending(lake, run) == []
    assert not [*Path(lake.root).glob("unrouted/*")]


@pytest.mark.parametrize("step", [1, 1_000, -(2**40)])
def test_many_keys_are_compared_in_parts_of_bounded_size(lake, run, monkeypatch, step):
    keys = [(qmgr, x * step, None) for x in range(10, 400) for qmgr in "AB"]
    write(lake, "outcomes", *keys[::3])
    write(lake, "rejected_messages", *keys[1::6])
    write(lake, "messages", *keys[:300], mode="overwrite")
    write(lake, "messages", *keys, mode="overwrite")
    in_parts, sizes = unrouted._keys_in_parts, []

    def measured(*sides):
        for part in in_parts(*sides):
            sizes.append(len(part))
            yield part

    monkeypatch.setattr(unrouted, "_keys_in_parts", measured)
    monkeypatch.setattr(unrouted, "_AT_ONCE", 150)
    monkeypatch.setattr(unrouted, "_READ_ROWS", 64)
    assert pending(lake, run) == [x for at, x in enumerate(keys) if at % 6 in (2, 4, 5)]
    assert max(sizes) < 2 * 150


def test_copying_rewritten_rows_keeps_a_distant_int96_timestamp(lake, run):
    file = write(lake, "messages", ONE, THREE, mode="overwrite")
    far, rows = datetime(2500, 1, 1, tzinfo=UTC), pq.read_table(file).drop_columns("put_time")
    rows = rows.append_column("put_time", pa.array([far, far]))
    pq.write_table(rows, file, use_deprecated_int96_timestamps=True, store_schema=False)
    (split,) = pending_messages(lake, run, Path(lake.root)).splits
    (read,) = read_split(split, MESSAGES.arrow(["put_time"]), 100)
    assert read.to_pylist() == [{"put_time": far}]


@pytest.mark.parametrize("said", [{}, {"stats": None}, {"stats": "{}"}])
def test_rows_are_counted_from_footers_if_the_log_has_no_statistics(lake, run, said):
    write(lake, "messages", THREE, FOUR)
    commit = max(Path(lake.path("messages"), "_delta_log").glob("*.json"))
    actions = [json.loads(x) for x in commit.read_text().splitlines()]
    for added in (x["add"] for x in actions if "add" in x):
        del added["stats"]
        added.update(said)
    commit.write_text("\n".join(map(json.dumps, actions)))
    assert pending(lake, run) == [THREE, FOUR]
    assert sorted(pending(lake, FIRST_RUN)) == [ONE, TWO, THREE, FOUR]
    assert count_waiting(lake.path("messages"), lake.in_memory("runs")) == 4


def test_a_commit_with_unusual_line_breaks_and_actions_is_read(lake, run):
    write(lake, "messages", ("QM\x85\u2028", 3, None), ONE)
    commit = max(Path(lake.path("messages"), "_delta_log").glob("*.json"))
    lines = commit.read_bytes().splitlines()
    actions = [{"add": None, "remove": None, "txn": None} | json.loads(x) for x in lines]
    commit.write_text("\n".join(json.dumps(x, ensure_ascii=False) for x in actions), "utf-8")
    assert pending(lake, run) == [("QM\x85\u2028", 3, None), ONE]
