"""A replay reads the messages where they are stored."""

from uuid import uuid4

import pytest

import clwl_spark as cw
from clwl_spark.analyses.lake_shares import lake_traffic_shares
from clwl_spark.pipeline.context import Context
from clwl_spark.settings import read_settings

pytestmark = pytest.mark.full


@pytest.mark.spark
def test_a_replay_checks_the_length_of_messages_in_a_catalog(spark, tmp_path):
    (files := tmp_path / "mq").mkdir()
    for qmgr, queues in {"APP": "", "SRV": "DEFINE QLOCAL(Q) CLUSTER(K) MAXMSGL(100)"}.items():
        (files / f"{qmgr}.mqsc").write_text(
            f"* Queue manager name: {qmgr}\nALTER QMGR REPOS(K) DEADQ(DLQ)\nDEFINE QLOCAL(DLQ)\n"
            f"DEFINE CHANNEL(TO.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME({qmgr})\n{queues}\n"
        )
    (puts := tmp_path / "puts.csv").write_text(
        "qmgr,put_time,object_name,msg_length\n"
        "APP,2026-01-01T00:00:00Z,Q,10\nAPP,2026-01-01T00:00:01Z,Q,5000\n"
    )
    schema = f"spark_catalog.replay_{uuid4().hex}"
    spark.sql(f"CREATE SCHEMA {schema} LOCATION '{tmp_path / 'tables'}'")
    settings = {"checkpoints": str(tmp_path / "checkpoints")}
    lake = cw.lake(catalog=schema, create=True, spark=spark, settings=settings)
    lake.ingest(files, snapshot="S")
    lake.load(puts)
    result = lake_traffic_shares(Context(lake.tables, read_settings()), "S")
    assert not result.warnings
    counts = result.dispositions.to_json()
    assert {x["disposition"]: x["messages"] for x in counts["dispositions"]} == {
        "delivered": 1,
        "dead_lettered": 1,
    }
    assert counts["verdict"] == "harm"
