"""Puts of Kafka's topics come into a lake by the documentation's recipe, from a real broker."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pyspark
import pytest
from deltalake import DeltaTable
from support.platforms.kafka_broker import BROKER
from support.platforms.kafka_recipe import recipe

from clwl_spark.cli import main
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.jars import RESOLVER

ROOT = Path(__file__).parents[2]
SCRIPTS = {
    "QM1": "DEFINE QLOCAL(REPLIES)",
    "QM2": "",
    "GATE": "ALTER QMGR REPOS(C)\nDEFINE QALIAS(ORDERS) TARGET(WORK) CLUSTER(C) DEFBIND(NOTFIXED)",
    **dict.fromkeys("ABCD", "DEFINE QLOCAL(WORK) CLUSTER(C)"),
}

pytestmark = pytest.mark.usefixtures("_without_java")


@pytest.mark.network
def test_puts_of_a_topic_come_once_each_in_put_order(tmp_path):
    program, packages = recipe()
    (tmp_path / "from_kafka.py").write_text(program, encoding="utf-8")
    for form in ("json", "avro"):
        assert main(["init", "--lake", str(tmp_path / form), "--quiet"]) == 0
    (exports := tmp_path / "exports").mkdir()
    for name, text in SCRIPTS.items():
        channel = f"DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME('{name}')"
        (exports / f"{name}.mqsc").write_text(f"{channel}\n{text}\n")
    snapshot = ["--snapshot", "S", "--valid-from", "2026-01-01T00:00:00Z", "--observer", "{stem}"]
    assert main(["ingest", str(exports), *snapshot, "--lake", str(tmp_path / "avro")]) == 0
    # Spark's own look into ~/.m2 first, and fail where Maven has left a POM without its JAR.
    (tmp_path / "ivysettings.xml").write_text(RESOLVER)
    home = Path(pyspark.__file__).parent
    settings = {
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        "spark.sql.shuffle.partitions": "1",
        "spark.databricks.delta.snapshotPartitions": "1",
        "spark.jars.ivySettings": str(tmp_path / "ivysettings.xml"),
        "spark.jars.ivy": str(cache_folder(os.environ) / "platforms" / "ivy"),
        "spark.ui.enabled": "false",
    }
    command = [
        str(home / "bin" / "spark-submit"),
        *("--master", "local[1]", "--packages", f"{packages},{BROKER}"),
        *(x for pair in settings.items() for x in ("--conf", "=".join(pair))),
        str(ROOT / "tests" / "support" / "platforms/kafka_puts.py"),
        *(str(tmp_path / "from_kafka.py"), str(tmp_path)),
    ]
    bare = {x: y for x, y in os.environ.items() if not x.startswith(("PYSPARK", "SPARK"))}
    bare |= {"SPARK_HOME": str(home), "PYSPARK_PYTHON": sys.executable}
    done = subprocess.run(
        command, env=bare, cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr[-4000:]
    for form in ("json", "avro"):
        rows = (
            DeltaTable(str(tmp_path / form / "messages"))
            .to_pyarrow_dataset()
            .to_table()
            .to_pylist()
        )
        good = [x for x in rows if x["qmgr"] is not None]
        assert len(rows) - len(good) == 2
        assert sorted(int(bytes(x["message_id"])) for x in good) == [*range(80)]
        for name in ("QM1", "QM2"):
            own = sorted((x for x in good if x["qmgr"] == name), key=lambda x: x["put_seq"])
            assert len({x["put_seq"] for x in own}) == 40
            assert [x["put_time"] for x in own] == sorted(x["put_time"] for x in own)
        assert {x["bind"] for x in good} == {"NOT_FIXED", None}
        assert sum(x["object_qmgr"] == "QM1" for x in good) == 20
    hops = DeltaTable(str(tmp_path / "hops")).to_pyarrow_dataset().to_table().to_pylist()
    # Each run forwards 30 orders, so a history that was lost in between would give 16, 16, 14, 14.
    ends = {("delivered", x): 15 for x in "ABCD"} | {
        ("delivered", "QM1"): 20,
        ("rejected", None): 2,
    }
    assert Counter((x["disposition"], x["final_qmgr"]) for x in hops if x["disposition"]) == ends
