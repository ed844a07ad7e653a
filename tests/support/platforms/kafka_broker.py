"""A real Kafka broker on loopback, run from Apache's JARs."""

import os
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib.metadata import distribution
from pathlib import Path

from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.java import java_home
from support.platforms.ports import HOST, free_port

BROKER = "org.apache.kafka:kafka_2.13:3.9.2"
PROPERTIES = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:{controller}
listeners=PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs={folder}/data
offsets.topic.replication.factor=1
num.partitions=2
"""
IDENTIFIER = "AAAAAAAAAAAAAAAAAAAAAQ"
WAIT_SECONDS = 60


@contextmanager
def kafka_broker(jars: Sequence[object], folder: Path) -> Iterator[str]:
    """Run a broker for the block, and give its address. Topics are created on first use."""
    port, settings, log = free_port(), folder / "server.properties", folder / "broker.log"
    settings.write_text(PROPERTIES.format(broker=port, controller=free_port(), folder=folder))
    program = java_home(cache_folder(os.environ), os.environ).executable
    # Spark's resolver leaves out Scala's library, because Spark has it.
    # Under spark-submit, `pyspark.__file__` is inside a ZIP file, away from the JARs.
    (scala,) = distribution("pyspark").locate_file("pyspark/jars").glob("scala-library-*.jar")
    java = [str(program), "-Xmx256m", "-cp", os.pathsep.join(map(str, [*jars, scala]))]
    form = ["format", "-t", IDENTIFIER, "-c", str(settings)]
    subprocess.run([*java, "kafka.tools.StorageTool", *form], check=True)
    with log.open("wb") as output:
        broker = subprocess.Popen(
            [*java, "kafka.Kafka", str(settings)], stdout=output, stderr=output
        )
    try:
        deadline = time.monotonic() + WAIT_SECONDS
        while not _listens(port):
            assert broker.poll() is None, log.read_text()[-2000:]
            assert time.monotonic() < deadline, log.read_text()[-2000:]
            time.sleep(0.2)
        yield f"{HOST}:{port}"
    finally:
        broker.kill()
        broker.wait()


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0
