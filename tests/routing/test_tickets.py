"""Lakes store tickets, so their bytes must not change."""

import struct

import pytest
from pyspark.sql import functions as F

from clwl_spark.routing.hops import pack_ticket, unpack_ticket
from clwl_spark.spark.frames import frame_from_rows

TYPES = (
    "qmgr string, first_plan_id long, arrival string, put_seq long, message_id binary, trail binary"
)


@pytest.mark.parametrize("hop", [2, 64])
def test_a_ticket_has_its_documented_layout_and_unpacks(spark, hop):
    trail = b"\xff\x00place." * (hop - 1)
    puts = [("QM", -7, "CTO.Ä", x, y, trail) for x, y in ((-1, None), (0, b""), (2**62, b"\xfe"))]
    rows = frame_from_rows(spark, puts, TYPES).select(pack_ticket(F.col("arrival")).alias("packed"))
    found = rows.withColumns(unpack_ticket(F.col("packed"), hop)).orderBy("put_seq").collect()
    assert [x[1:] for x in found] == puts
    text = "QM\x1f-7\x1fCTO.Ä".encode()
    for row in found:
        sizes = (len(trail), len(text), row.message_id is not None)
        header = struct.pack(">qHH?", row.put_seq, *sizes)
        assert row.packed == header + trail + text + (row.message_id or b"")
