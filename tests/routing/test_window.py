"""A window's messages are routed by queue manager and put_seq, however they lie in blocks (P25)."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import permutations
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pytest
from hypothesis import given
from hypothesis import strategies as st

from clwl_spark.routing.transport.blocks import WITH_IDS, is_sorted_by_group, to_ipc
from clwl_spark.routing.transport.window import (
    Payloads,
    Slice,
    Spool,
    Window,
    sort_window,
)


class Message(NamedTuple):
    sender: int = 0
    put_seq: int = 1
    message_id: bytes | None = None
    put_time: int = 0
    plan_id: int = 0
    bind: int = 0
    open_id: int | None = None
    group_id: bytes | None = None


KINDS = ("int32", "int64", "binary", "int64", "int64", "int8", "int64", "binary")
COLUMNS = pa.schema([*zip(Message._fields, KINDS, strict=True)])
PASSED_OVER = Message(put_seq=-(2**63), message_id=b"of the window before")
MESSAGES = st.tuples(
    st.integers(0, 2),
    st.sampled_from([-(2**62), 0, 1, 2**63 - 1]),
    st.sampled_from([None, b"", b"\x00", b"\x00\x00", b"a", b"\x80"]),
    st.integers(-1, 1),
).map(lambda x: Message(*x))


@contextmanager
def ordered(*blocks: list[Message]) -> Iterator[tuple[Window, Payloads]]:
    """The blocks' messages in order; each block begins with one that is in another window."""
    with closing(Spool(16)) as spool:
        slices = []
        for at, block in enumerate(blocks):
            rows = pa.Table.from_pylist([x._asdict() for x in (PASSED_OVER, *block)], COLUMNS)
            keys = spool.add(to_ipc(rows), to_ipc(rows.select(["message_id"])))
            slices.append(Slice(at, 1, keys.slice(1)))
        sender = np.array([x.sender for block in blocks for x in block], np.int32)
        payloads = Payloads(spool, WITH_IDS)
        window = Window.of(slices, sender, plan=sender + 10, key=sender + 20)
        yield sort_window(window, slices, payloads), payloads


def messages_of(window: Window, blocks) -> list[Message]:
    return [blocks[at][row - 1] for at, row in zip(window.block, window.row, strict=True)]


def place(message: Message) -> tuple:
    return message.sender, message.put_seq, message.message_id or b"", message.put_time


@given(st.lists(st.lists(MESSAGES, min_size=1, max_size=5), min_size=1, max_size=3))
def test_each_message_comes_once_in_its_place_with_what_is_its_own(blocks):
    with ordered(*blocks) as (window, payloads):
        ids = payloads.lookup_message_ids(window).to_pylist()
    wanted = sorted(place(x) for block in blocks for x in block)
    assert [*map(place, messages_of(window, blocks))] == wanted
    assert [*zip(window.sender, window.put_seq, ids, window.put_time, strict=True)] == wanted
    assert len({*zip(window.block, window.row, strict=True)}) == len(wanted)
    assert (window.plan - 10).tolist() == (window.key - 20).tolist() == window.sender.tolist()


@pytest.mark.parametrize(
    ("name", "values"),
    [
        ("plan_id", [-5, 0, 7]),
        ("bind", [0, 1, 3]),
        ("open_id", [None, 0, -1]),
        ("group_id", [None, b"\x00", b"g"]),
    ],
)
def test_messages_of_one_key_and_moment_have_one_order_whatever_blocks_they_came_in(name, values):
    orders = set()
    for first, *others in permutations(Message()._replace(**{name: x}) for x in values):
        with ordered([first], others) as (window, _):
            orders.add(tuple(messages_of(window, [[first], others])))
    assert len(orders) == 1


@pytest.mark.parametrize(
    ("sender", "put_seq", "ascends"),
    [
        ([0], [5], True),
        ([0, 0], [1, 2], True),
        ([0, 0], [2, 2], False),
        ([0, 1], [2, 2], True),
        ([0, 1, 1], [9, 1, 2], True),
        ([0, 1, 1], [1, 2, 2], False),
        ([1, 0], [1, 2], False),
        ([0, 1, 0], [1, 2, 3], False),
    ],
)
def test_put_seq_has_to_ascend_within_each_queue_manager_alone(sender, put_seq, ascends):
    senders, numbers = np.array(sender, np.int32), np.array(put_seq, np.int64)
    assert is_sorted_by_group(senders, numbers) is ascends
