"""Duplicates by their keys: what a bucket asks, what outcomes answer, and what is set aside."""

from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as st
from support.lakes.templates import lake_with

from clwl_spark.errors import LakeStateError
from clwl_spark.lakehouse.runs.intake.duplicates import routed_before
from clwl_spark.lakehouse.runs.run_record import Run
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.routing.choice.duplicates import KEY, LOOKUP_SCHEMA, DuplicateFilter, RoutedKeys
from clwl_spark.routing.results.output import KIND_LOOKUP
from clwl_spark.routing.transport.blocks import KIND_REJECTS, WITH_IDS, from_ipc, to_ipc
from clwl_spark.routing.transport.window import Payloads, Spool, Window

Key = tuple[str, int, bytes | None]
QMGRS = ("A", "B")
KEYS = st.tuples(st.sampled_from(QMGRS), st.integers(1, 4), st.sampled_from([None, b"", b"x"]))


def asking(*keys: Key, twice: tuple[Key, ...] = ()) -> pa.Table:
    rows = [*((*x, False) for x in keys), *((*x, True) for x in twice)]
    return pa.Table.from_pylist(
        [dict(zip(LOOKUP_SCHEMA.names, x, strict=True)) for x in rows], LOOKUP_SCHEMA
    )


def tuples(rows: pa.Table) -> list[tuple]:
    return sorted(tuple(x.values()) for x in rows.to_pylist())


def plain(key: Key) -> Key:
    return key[0], key[1], key[2] or b""


def left_by(
    duplicates: DuplicateFilter, keys: list[Key], *, documents: bool = True, routed=()
) -> list[int]:
    """The places of those that stay, of messages in order that lie in two blocks by turns."""
    places = np.arange(len(keys), dtype=np.int32)
    put_seq = np.array([x[1] for x in keys], np.int64)
    with closing(Spool(16)) as spool:
        for own in filter(len, (places[::2], places[1::2])):
            payload = {"message_id": pa.array([keys[x][2] for x in own], pa.binary())}
            payload |= {"document": [str(x) for x in own]} if documents else {}
            payload["was_routed"] = [plain(keys[x]) in routed for x in own]
            spool.add(to_ipc(pa.table({"put_seq": put_seq[own]})), to_ipc(pa.table(payload)))
        sender = np.array([QMGRS.index(x[0]) for x in keys], np.int32)
        window = Window(sender, put_seq, put_seq, places, places, places % 2, places // 2)
        return duplicates.remove_from(window, Payloads(spool, WITH_IDS)).plan.tolist()


def questions(duplicates: DuplicateFilter) -> pa.Table:
    said = duplicates.drain()
    assert {x.kind for x in said} == {KIND_LOOKUP}
    return pa.concat_tables(from_ipc(x.data) for x in said)


@given(st.sets(KEYS.map(plain), max_size=5), st.lists(KEYS, min_size=1, max_size=10))
def test_after_one_lookup_the_first_of_each_new_key_stays_and_the_rest_are_rejected(before, batch):
    batch.sort(key=plain)
    highest = [max((x[1] for x in before if x[0] == qmgr), default=0) for qmgr in QMGRS]
    duplicates = DuplicateFilter(QMGRS, highest, RoutedKeys())
    left = left_by(duplicates, batch)
    if duplicates.is_asking:
        asked = questions(duplicates)
        routed = before & {x[:3] for x in tuples(asked)}
        answers = RoutedKeys(dict.fromkeys(QMGRS, ()), is_joined=True)
        duplicates = DuplicateFilter(QMGRS, highest, answers)
        left = left_by(duplicates, batch, routed=routed)
    known = [{*before, *map(plain, batch[:at])} for at in range(len(batch))]
    again = [at for at, x in enumerate(batch) if plain(x) in known[at]]
    assert not duplicates.is_asking
    assert left == [x for x in range(len(batch)) if x not in again]
    said = duplicates.drain()
    assert {x.kind for x in said} <= {KIND_REJECTS}
    assert sorted(int(y) for x in said for y in from_ipc(x.payload)["reject"].to_pylist()) == again
    assert [duplicates.rows[x] for x in (0, 1)] == [sum(y % 2 == x for y in again) for x in (0, 1)]
    assert duplicates.drain() == []


def test_only_keys_up_to_the_senders_highest_put_seq_are_looked_up():
    duplicates = DuplicateFilter(QMGRS, [5, 2], RoutedKeys())
    left_by(duplicates, [("A", 5, None), ("A", 6, b"x"), ("B", 2, b"y"), ("B", 3, b"z")])
    assert tuples(questions(duplicates)) == [("A", 5, b"", False), ("B", 2, b"y", False)]


def test_a_check_by_id_looks_up_no_message_without_an_id():
    duplicates = DuplicateFilter(QMGRS, [5, 5], RoutedKeys(by_id=True, is_joined=True))
    keys = [("A", 1, None), ("A", 1, b""), ("A", 2, bytes(24)), ("A", 2, bytes(24))]
    assert left_by(duplicates, keys) == [0, 1, 2, 3]
    assert not duplicates.is_asking


def test_a_duplicate_that_its_block_cannot_reject_becomes_a_suspect():
    duplicates = DuplicateFilter(QMGRS, [0, 0], RoutedKeys())
    left_by(duplicates, [("A", 1, b"w"), ("A", 1, b"x"), ("A", 1, b"x")], documents=False)
    assert tuples(questions(duplicates)) == [("A", 1, b"x", True)]
    assert duplicates.rows.total() == 0


@pytest.fixture
def lake(spark, tmp_path) -> Lake:
    """Version 1 of its outcomes has a publication's two copies; 2 is of a batch that was killed."""
    lake = lake_with(spark, tmp_path, ["outcomes"])
    first = [("A", 1, None), ("A", 2, b"x"), ("A", 2, b"x"), ("B", 3, b"x"), ("A", 9, b"")]
    for keys in (first, [("A", 4, b"x")]):
        rows = [dict(zip(KEY, x, strict=True)) for x in keys]
        lake.append("outcomes", pa.Table.from_pylist(rows, lake.arrow_schema("outcomes")))
    return lake


def run_after(version: int) -> Run:
    return Run(
        "R", 7, (), NEWEST, "1-a", datetime(2024, 1, 1, tzinfo=UTC), outcomes_version=version
    )


@pytest.mark.full
def test_a_lookup_matches_whole_keys_in_the_outcomes_from_before_the_batch(lake):
    routed = [("A", 1, b""), ("A", 2, b"x"), ("A", 9, b"")]
    others = [("A", 1, b"x"), ("A", 2, b""), ("A", 3, b"x"), ("A", 4, b"x")]
    asked = asking(*routed, *routed, *others, twice=(("B", 3, b"x"),))
    assert tuples(routed_before(lake, run_after(1), asked).select(KEY)) == routed
    assert tuples(routed_before(lake, run_after(0), asked)) == []


@pytest.mark.full
def test_unreadable_outcomes_are_an_error_only_if_a_key_needs_a_lookup(lake):
    for file in Path(lake.path("outcomes")).glob("*.parquet"):
        file.write_bytes(b"damaged")
    assert routed_before(lake, run_after(1), asking(twice=(("A", 1, b""),))).num_rows == 0
    with pytest.raises(LakeStateError, match=r"batch 7\b.* version 1 .* --duplicates keep"):
        routed_before(lake, run_after(1), asking(("A", 1, b"")))
