"""Divide a batch into slices of time, which tasks sort in parallel.

A slice has a range of put_seq of each sender. The ranges are chosen from a sample, so that they
cover about the same period. They decide only how much the walk has to merge, and never its result.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Self

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from numpy.typing import NDArray
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.routing.plans.classes import COUNT
from clwl_spark.routing.transport.blocks import (
    SLICE,
    AddKeys,
    argsort_by_group,
    bucket_for_qmgr,
    equal_runs,
)
from clwl_spark.spark.frames import to_arrow
from clwl_spark.spark.parallel import task_count
from clwl_spark.tables import columns as c
from clwl_spark.tables.portable import make_valid_utf8

SAMPLED_MESSAGES: Final = 20_000
SAMPLE_COLUMNS: Final = (c.QMGR, c.PUT_SEQ, c.PUT_TIME)


@dataclass(frozen=True, slots=True)
class Slices:
    """How many slices a batch has, and which messages are in each.

    Attributes:
        cuts: by sender, the put_seq at which each slice after the first begins. A sender without
            cuts is in one slice, which its name decides. So is every sender of a stream, whose
            micro-batches cannot be sampled.
    """

    count: int = 1
    cuts: Mapping[str, NDArray[np.int64]] = field(default_factory=dict)

    @classmethod
    def of_sample(cls, count: int, sample: pa.Table | None) -> Self:
        """Cut slices of about equal size, given the SAMPLE_COLUMNS of some of the messages."""
        if sample is None or not sample.num_rows:
            return cls(count)
        put_seq = sample[c.PUT_SEQ].to_numpy()
        put_time = sample[c.PUT_TIME].to_numpy()
        starts = np.sort(put_time)[np.arange(1, count) * len(put_time) // count]

        cuts = {}
        for qmgr, rows in _rows_by_sender(sample).items():
            # Counting the earlier puts, in whichever order, keeps a wrong clock from moving a cut.
            earlier_puts = np.searchsorted(np.sort(put_time[rows]), starts)
            ascending = np.append(np.sort(put_seq[rows]), np.iinfo(np.int64).max)
            cuts[qmgr] = ascending[earlier_puts]
        return cls(count, cuts)

    def add_after(self, add_keys: AddKeys, messages: pa.Table) -> pa.Table:
        """Add some other keys to valid messages, and then the column SLICE."""
        messages = add_keys(messages)
        put_seq = messages[c.PUT_SEQ].to_numpy()
        number = np.empty(messages.num_rows, np.int32)
        for qmgr, rows in _rows_by_sender(messages).items():
            if qmgr in self.cuts:
                number[rows] = np.searchsorted(self.cuts[qmgr], put_seq[rows], side="right")
            else:
                number[rows] = int(bucket_for_qmgr(qmgr, self.count))
        return messages.append_column(SLICE, pa.array(number))


def message_count(puts: pa.Table) -> int:
    """Return how many messages the rows of `DistinctPuts` stand for."""
    return pc.sum(puts[COUNT]).as_py() or 0


def sample_batch(messages: DataFrame, puts: pa.Table) -> pa.Table | None:
    """Collect a sample of a batch with these `DistinctPuts.rows`; None if one task is enough."""
    size = message_count(puts)
    if task_count(messages.sparkSession, size, usual=size + 1) == 1:
        return None
    put_time = F.unix_micros(c.PUT_TIME)
    is_sampled = F.xxhash64(c.PUT_SEQ, put_time) % (1 + size // SAMPLED_MESSAGES) == 0
    sample = messages.where(is_sampled).select(
        make_valid_utf8(c.QMGR).alias(c.QMGR), c.PUT_SEQ, put_time.alias(c.PUT_TIME)
    )
    # Invalid messages are not counted, and all copies of a message are sampled together.
    return to_arrow(sample.dropna().limit(2 * SAMPLED_MESSAGES))


def _rows_by_sender(messages: pa.Table) -> dict[str, NDArray[np.int64]]:
    qmgrs = messages[c.QMGR].combine_chunks().dictionary_encode()
    names = qmgrs.dictionary.to_pylist()
    codes = qmgrs.indices.to_numpy()
    order = argsort_by_group(codes, np.arange(len(codes)))
    codes = codes[order]
    return {names[codes[rows.start]]: order[rows] for rows in equal_runs(codes)}
