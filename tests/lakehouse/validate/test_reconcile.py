"""Sums of hashes clear only the senders that are in order, and the others' rows are named."""

from collections import defaultdict

import pyarrow as pa
import pytest
from pyspark.sql import functions as F

from clwl_spark.lakehouse.validate.reconcile import reconcile_messages
from clwl_spark.lakehouse.validate.sender_sums import sum_by_sender
from clwl_spark.mq.algorithm.rules import NEWEST
from clwl_spark.routing.intake.numbering import has_distinct_put_seq
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.frames import frame_from_arrow
from clwl_spark.tables import MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTE_PLANS

pytestmark = pytest.mark.core

# These numbers use the first and the last bit of a block, and the same bit of several blocks.
KEYS = [(seq, f"id{seq}".encode()) for seq in (-1, 0, 1, 2, 63, 64, 127, 2**62)]
ONE = (1, b"id1")
TWO = (2, b"id2")
OTHERS = [key for key in KEYS if key not in (ONE, TWO)]
# By sender: the keys in messages, in outcomes and in rejected_messages.
HEALTHY = {
    "GOOD": (KEYS, KEYS, []),
    "NO.IDS": ([(1, None), (2, None)], [(2, None), (1, None)], []),
    "REJECTED": (KEYS, [*OTHERS, ONE], [TWO]),
}
SUSPECT = {
    "TIED": ([ONE, (1, b"other")], [ONE, (1, b"other")], []),
    "SWAPPED": (KEYS, [*OTHERS, (1, b"id2"), (2, b"id1")], []),
    "REPLACED": (KEYS, [*OTHERS, ONE, ONE], []),
    "THRICE": (KEYS, [*KEYS, ONE, ONE], []),
    "IN.BOTH": ([*KEYS, ONE], [*KEYS, ONE], []),
    "IN.PAIRS": ([*OTHERS, ONE, ONE], [*OTHERS, TWO, TWO], []),
    "NULL.ID": (KEYS, [*OTHERS, ONE, (2, None)], []),
    "NULL.SEQ": (KEYS, [*OTHERS, ONE, (None, b"id2")], []),
    "GAVE": ([ONE], [TWO], []),
    "TOOK": ([TWO], [ONE], []),
    "ALSO.REJECTED": (KEYS, [*OTHERS, ONE], [ONE]),
    "ONE.COPY": ([ONE], [ONE], []),
    "UNBOUND": ([ONE], [ONE], []),
}
OFFENCES = {
    "SWAPPED": {(1, "lost"), (2, "lost"), (1, "orphan"), (2, "orphan")},
    "REPLACED": {(1, "wrong"), (2, "lost")},
    "THRICE": {(1, "wrong")},
    "IN.BOTH": {(1, "repeated")},
    "IN.PAIRS": {(1, "repeated"), (2, "orphan")},
    "NULL.ID": {(2, "lost"), (2, "orphan")},
    "NULL.SEQ": {(2, "lost")},
    "GAVE": {(1, "lost"), (2, "orphan")},
    "TOOK": {(2, "lost"), (1, "orphan")},
    "ALSO.REJECTED": {(1, "wrong"), (2, "lost")},
    "ONE.COPY": {(1, "wrong")},
    "UNBOUND": {(1, "unbound")},
}
PUBLICATION = 7


def _tables(spark, senders):
    rows = defaultdict(list)
    for qmgr, keys_by_table in senders.items():
        plan_id = PUBLICATION if qmgr == "ONE.COPY" else 1
        cells = {"qmgr": qmgr, "object_name": "Q", "plan_id": plan_id, "bound": qmgr == "UNBOUND"}
        for table, keys in zip((MESSAGES, OUTCOMES, REJECTED_MESSAGES), keys_by_table, strict=True):
            rows[table.name] += [cells | {"put_seq": seq, "message_id": id_} for seq, id_ in keys]
    rows[ROUTE_PLANS.name] = [{"qmgr": "ONE.COPY", "plan_id": PUBLICATION, "choices": 2}]

    frames = {}
    for table in (MESSAGES, OUTCOMES, REJECTED_MESSAGES, ROUTE_PLANS):
        schema = pa.schema(field.with_nullable(True) for field in table.arrow(table.names))
        frames[table.name] = frame_from_arrow(spark, pa.Table.from_pylist(rows[table.name], schema))
    return MemoryTables(spark, frames)


def test_healthy_senders_need_no_matching_of_rows(spark):
    tables = _tables(spark, HEALTHY)
    assert sum_by_sender(tables, F.lit(True)) == (18, 17, None)
    assert has_distinct_put_seq(tables.read("messages"))


def test_corruptions_that_keep_the_totals_are_named(spark):
    senders = HEALTHY | SUSPECT
    tables = _tables(spark, senders)
    accounts = reconcile_messages(tables, NEWEST, F.lit(True), has_horizon=False)

    found = defaultdict(set)
    for row in accounts.offences.collect():
        found[row.qmgr].add((row.put_seq, row.offence))
    assert found == OFFENCES
    assert accounts.figures["messages"] == sum(len(keys) for keys, _, _ in senders.values())
    assert accounts.outcomes == tables.read("outcomes").dropna(subset=["put_seq"]).count()
    assert not has_distinct_put_seq(tables.read("messages").where("qmgr = 'TIED'"))
