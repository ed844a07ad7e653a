"""Give the sorted blocks the steps that were chosen for their messages, in any number of tasks."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import closing
from functools import partial
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa

from clwl_spark.errors import InputError
from clwl_spark.mq.algorithm.walk import CODES_PER_LEG
from clwl_spark.routing.choice.recent_puts import repeats_block
from clwl_spark.routing.links.transitions import Transitions
from clwl_spark.routing.results.hop_rows import (
    CODE,
    CUT_OFF,
    ENDINGS,
    KIND_WALKED,
    SEQUENCES,
    STEPS,
    distinct_sequences,
)
from clwl_spark.routing.results.output import RoutedBlock, count_by_reason
from clwl_spark.routing.transport.blocks import ROW, from_ipc, to_ipc
from clwl_spark.routing.transport.scratch import Extent, TableFile
from clwl_spark.routing.walk.sorter import KIND_SORTED, SEPARATE_OPENS
from clwl_spark.spark.machine import peak_mib
from clwl_spark.tables import columns as c
from clwl_spark.tables.hops import AT_SEQ

KIND_STEPS: Final = "STEPS"
"""Some messages of the sorted block with the same label. Its data has their rows of _MESSAGES, and
its payload their rows of _STEPS, in the narrowest types that hold them."""
KIND_REPEATS: Final = "REPEATS"
"""The same for the duplicates that a stream has found. Its data has their ROW and qmgr."""
_MESSAGES: Final = pa.schema([(ROW, pa.int32()), (STEPS, pa.int32()), (c.OUT_OF_ORDER, pa.bool_())])
_STEPS: Final = pa.schema([(CODE, pa.int32()), (AT_SEQ, pa.int64())])


class _Waiting(NamedTuple):
    """Where a block is in the temporary file."""

    messages: int
    data: Extent
    payload: Extent


def join_steps(
    transitions: Transitions, blocks: Iterable[RoutedBlock], *, compress: bool
) -> Iterator[RoutedBlock]:
    """Yield a walked block for each sorted one. They wait on disk until all steps have arrived.

    Blocks of other kinds are passed on.

    Raises:
        InputError: some messages have no steps, or some steps have no messages.
    """
    by_label: dict[str, dict[str, list[_Waiting]]] = defaultdict(partial(defaultdict, list))
    with closing(TableFile()) as file:
        for block in blocks:
            if block.kind in (KIND_SORTED, KIND_STEPS, KIND_REPEATS):
                extents = map(file.write_bytes, (block.data, block.payload))
                by_label[block.split][block.kind].append(_Waiting(block.messages, *extents))
            else:
                yield block

        reported: set[int | bytes] = {0}  # 0 stands for no ending.
        for by_kind in by_label.values():
            answered = sum(part.messages for part in by_kind[KIND_STEPS] + by_kind[KIND_REPEATS])
            if [part.messages for part in by_kind[KIND_SORTED]] != [answered]:
                raise InputError(
                    "Spark repeated a task, and the messages were not the same as before. If a "
                    "column is random, store the messages before you route them"
                )
            keys = file.read_bytes(by_kind[KIND_SORTED][0].data)
            payload = file.read_bytes(by_kind[KIND_SORTED][0].payload)
            for part in by_kind[KIND_REPEATS]:
                yield _rejected_repeats(from_ipc(file.read_bytes(part.data)), keys, payload)
            if not by_kind[KIND_STEPS]:
                continue

            _, message_extents, step_extents = zip(*by_kind[KIND_STEPS], strict=True)
            messages = _combined(file, message_extents, _MESSAGES)
            steps = _combined(file, step_extents, _STEPS)
            yield RoutedBlock(
                kind=KIND_WALKED,
                messages=messages.num_rows,
                data=to_ipc(messages, compress=compress) + to_ipc(steps, compress=compress),
                answers=keys,
                payload=payload,
                statistics=_statistics(transitions, keys, messages, steps, reported),
            )


def _combined(file: TableFile, extents: Iterable[Extent], schema: pa.Schema) -> pa.Table:
    return pa.concat_tables(part.cast(schema) for part in file.read(*extents)).combine_chunks()


def _rejected_repeats(repeats: pa.Table, keys: bytes, payload: bytes) -> RoutedBlock:
    puts = from_ipc(keys).take(repeats[ROW])
    carried = from_ipc(payload).take(repeats[ROW])
    put_seq = puts[c.PUT_SEQ].to_numpy()
    return repeats_block(repeats[c.QMGR], put_seq, puts[c.PUT_TIME].to_numpy(), carried)


def _statistics(
    table: Transitions, keys: bytes, messages: pa.Table, steps: pa.Table, reported: set[int | bytes]
) -> str:
    """Describe a block. `reported` collects the endings and sequences that the task has listed."""
    leg = steps[CODE].to_numpy() // CODES_PER_LEG
    is_first_hop = steps[AT_SEQ].to_numpy() == 0
    is_late = np.repeat(messages[c.OUT_OF_ORDER].to_numpy(), messages[STEPS].to_numpy())
    uses_by_leg = np.bincount(leg, minlength=len(table.ending))

    new_endings = set(table.ending[uses_by_leg > 0].tolist()) - reported
    sequences, _ = distinct_sequences(steps[CODE].to_numpy(), messages[STEPS].to_numpy())
    new_sequences = [sequence for sequence in sequences if sequence not in reported]
    reported.update(new_endings, new_sequences)
    return json.dumps(
        {
            ENDINGS: sorted(new_endings),
            SEQUENCES: [sequence.hex() for sequence in new_sequences],
            "outcomes": int(np.count_nonzero(is_first_hop)),
            "out_of_order": int(np.count_nonzero(is_late & is_first_hop)),
            "own_opens": int(pa.ipc.open_stream(keys).schema.metadata[SEPARATE_OPENS]),
            "by_reason": count_by_reason(table.reason, leg[is_first_hop]),
            CUT_OFF: int(uses_by_leg @ table.is_cut_off),
            "peak_mib": peak_mib(),
        }
    )
