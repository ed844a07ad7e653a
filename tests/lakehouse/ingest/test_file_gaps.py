"""`cw.check` does not confirm a batch whose topology is known to be incomplete."""

import pandas as pd
import pytest

import clwl_spark as cw

pytestmark = [pytest.mark.full, pytest.mark.slow]

HEADER = """\
*******************************************************************************
* Script generated on {day}   at 06.00.00
* Queue manager name: {qmgr}
*******************************************************************************
ALTER QMGR DESCR('')
"""
QUEUE = "DEFINE QLOCAL('ORDERS') CLUSTER('SALES') DEFBIND(NOTFIXED)\n"
CHANNEL = "DEFINE CHANNEL('SALES.{qmgr}') CHLTYPE(CLUSRCVR) CLUSTER('SALES') CONNAME('{qmgr}')\n"
FOOTER = "* Script ended on {day}   at 06.00.01\n"
WHOLE = HEADER + QUEUE + CHANNEL + FOOTER


@pytest.mark.parametrize(
    ("dump", "day", "verdict"),
    [
        (WHOLE, "2026-12-07", "ok"),
        pytest.param(HEADER + QUEUE, "2026-12-07", "unknown", marks=pytest.mark.core),
        (WHOLE, "2026-11-07", "unknown"),
        (WHOLE.replace("DEFBIND", "PUT(DISABLE) DEFBIND"), "2026-12-07", "unknown"),
        ("AMQ8146E: IBM MQ queue manager not available.\n", "2026-12-07", "unknown"),
    ],
    ids=["whole", "cut", "old", "rejected", "only an error"],
)
def test_a_faulty_dump_makes_the_verdict_unknown(spark, tmp_path, dump, day, verdict):
    (tmp_path / "H1.mqsc").write_text(WHOLE.format(qmgr="H1", day="2026-12-07"))
    (tmp_path / "H2.mqsc").write_text(dump.format(qmgr="H2", day=day))
    times = pd.date_range("2026-12-07T08:00Z", periods=4, freq="min")
    puts = pd.DataFrame({"qmgr": "H1", "object_name": "ORDERS", "put_time": times})
    topology = cw.topology(tmp_path, spark=spark)
    result = cw.check(cw.route(puts, topology), topology, messages=puts)
    assert result.verdict == verdict, result
    assert result.failed == (verdict != "ok")
