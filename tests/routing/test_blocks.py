"""Blocks of many queue managers are put together, in order and up to a limit."""

import pyarrow as pa
import pytest

from clwl_spark.routing.transport import blocks
from clwl_spark.routing.transport.blocks import gather_tables


def _tables(qmgrs: int, rows: int, number: int, plans: int = 1) -> list[pa.Table]:
    """Tables whose rows go round so many queue managers and plans.

    Each table has a queue manager of its own, too.
    """
    return [
        pa.table(
            {
                "qmgr": pa.array(
                    [f"QM{x % qmgrs}" if x else f"ONLY{at}" for x in range(rows)]
                ).dictionary_encode(),
                "put_seq": pa.array(range(at * rows, (at + 1) * rows)),
                "plan_id": pa.array([x % plans for x in range(rows)]),
            }
        )
        for at in range(number)
    ]


@pytest.mark.parametrize(("worth", "wanted"), [(1, [100] * 6), (50, [600]), (20, [300, 300])])
def test_tables_are_put_together_until_blocks_are_worth_their_cost(
    monkeypatch: pytest.MonkeyPatch, worth: int, wanted: list[int]
) -> None:
    monkeypatch.setattr(blocks, "GATHERED_ROWS", 100)
    monkeypatch.setattr(blocks, "_ROWS_PER_BLOCK", worth)
    tables = _tables(10, 100, 6)
    found = [*gather_tables(tables, 0)]
    assert [x.num_rows for x in found] == wanted
    both = [pa.concat_tables(x).unify_dictionaries().to_pylist() for x in (tables, found)]
    assert both[0] == both[1]


def test_rows_of_many_plans_are_put_together_though_queue_managers_are_few(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(blocks, "GATHERED_ROWS", 100)
    monkeypatch.setattr(blocks, "_ROWS_PER_BLOCK", 1)
    monkeypatch.setattr(blocks, "_ROWS_PER_PLAN", 10)
    assert [x.num_rows for x in gather_tables(_tables(2, 100, 6, plans=30), 0)] == [300, 300]


def test_no_more_rows_are_put_together_than_fit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blocks, "GATHERED_ROWS", 100)
    monkeypatch.setattr(blocks, "MAX_GATHERED_ROWS", 250)
    assert [x.num_rows for x in gather_tables(_tables(100, 100, 7), 0)] == [300, 300, 100]


def test_names_that_are_no_dictionary_are_counted_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blocks, "GATHERED_ROWS", 100)
    monkeypatch.setattr(blocks, "_ROWS_PER_BLOCK", 20)
    plain = [x.set_column(0, "qmgr", x["qmgr"].cast(pa.string())) for x in _tables(10, 100, 6)]
    found = [*gather_tables(plain, 0)]
    assert [x.num_rows for x in found] == [300, 300]
    assert pa.concat_tables(found).to_pylist() == pa.concat_tables(plain).to_pylist()


def test_nothing_gathers_to_nothing() -> None:
    assert [*gather_tables([], 0)] == []


def test_blocks_for_spark_are_compact_and_keep_every_message():
    """Spark holds all blocks of a bucket in one buffer, so their size limits the batch."""
    numbers = range(20_000)
    messages = pa.table(
        {
            "qmgr": ["QM1"] * len(numbers),
            "put_seq": numbers,
            "put_time": [1_767_225_600_000_000 + 72 * x for x in numbers],
            "plan_id": [x % 20 for x in numbers],
            "bind": pa.array([0] * len(numbers), pa.int8()),
            "open_id": [x // 10 for x in numbers],
            "group_id": pa.nulls(len(numbers), pa.binary()),
            "reject": pa.nulls(len(numbers), pa.string()),
            "message_id": [b"AMQ QM1".ljust(16) + x.to_bytes(8) for x in numbers],
        }
    )
    rows = pa.Table.from_batches(blocks.pack_blocks(iter(messages.to_batches()), 256)).to_pylist()
    (block,) = (x for x in rows if x["kind"] == blocks.KIND_MESSAGES)
    assert len(block["keys"]) + len(block["payload"]) < 15 * len(numbers)
    for part in map(blocks.from_ipc, (block["keys"], block["payload"])):
        assert part.to_pydict() == messages.select(part.column_names).to_pydict()
