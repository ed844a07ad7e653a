"""The deploy guide's cluster, on hosts that share no disk, user, time zone or network stack.

The commands and settings are read from the guide. This module adds only what the guide takes as
given: the hosts, their credentials, a bucket and a Hive metastore. Every process runs in Linux
namespaces, in a network that has no route to anywhere else. Creating those needs root.
"""

import hashlib
import os
import re
import shlex
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.java import java_home
from support.platforms.object_stores import BUCKET, KEY, REGION, SECRET, server_command
from support.platforms.standalone import mount_commands

ROOT = Path(__file__).parents[3]
PROGRAMS = {"ip": "iproute2", "mvn": "Maven", "setpriv": "util-linux", "unshare": "util-linux"}
INSTALLATION = Path("/srv/clwl")
_S3_PORT = 8333
_START_SECONDS = 600
_SHORT_RUN = (
    "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:ReservedCodeCacheSize=240m "
    "-XX:MetaspaceSize=256m -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"
)
_CREDENTIALS = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}


class Guide(NamedTuple):
    """The code blocks of the guide's section, in their order."""

    install: str
    variables: str
    settings: str
    master: str
    worker: str
    doctor: str
    night: str


def read_guide() -> Guide:
    page = (ROOT / "docs" / "how-to" / "deploy.md").read_text()
    section = page.split("\n## Set up your own cluster\n")[1].split("\n## ")[0]
    return Guide(*re.findall(r"^```\w+\n(.*?)^```$", section, re.DOTALL | re.MULTILINE))


@dataclass(frozen=True)
class Host:
    """A machine. Each of its processes starts with an empty disk of its own.

    Attributes:
        address: also identifies its network stack.
        has_checkout: it can read the checkout, which is its working folder.
    """

    name: str
    address: str
    user: int
    variables: Mapping[str, str]
    has_checkout: bool = False


DRIVER = Host("driver", "10.77.0.1", 0, _CREDENTIALS | {"TZ": "America/Denver"}, has_checkout=True)
MASTER = Host("master", DRIVER.address, 0, {})
METASTORE = Host("metastore", DRIVER.address, 0, _CREDENTIALS)
# It has room for the executors of three drivers.
_OFFER = {"SPARK_WORKER_CORES": "6", "SPARK_WORKER_MEMORY": "3g"}
WORKER = Host("worker", "10.77.0.2", 65534, _OFFER | {"TZ": "Australia/Adelaide"})


@dataclass(frozen=True)
class Cluster:
    """Starts processes on the hosts. Their logs are in `folder`, and they end with `running`."""

    guide: Guide
    folder: Path
    software: Path
    networks: Mapping[str, str]
    running: ExitStack

    def start(self, host: Host, script: str, log: str, **options: object) -> subprocess.Popen:
        """Start a shell script on a host, with the guide's variables."""
        root = self.folder / "root"
        installed = f"{root}{INSTALLATION.parent}"
        readable = [ROOT / "jobs", ROOT / "tests", ROOT / "data"] if host.has_checkout else []
        enter = [
            "unshare",
            f"--root={root}",
            f"--wd={ROOT if host.has_checkout else '/'}",
            f"--setuid={host.user}",
            f"--setgid={host.user}",
        ]
        steps = [
            ["mkdir", installed],
            ["mount", "--bind", self.software, installed],
            ["mount", "--bind", self.folder / "hosts", root / "etc" / "hosts"],
            ["hostname", host.name],
            [*enter, "sh", "-ec", self.guide.variables + script],
        ]
        lines = [*mount_commands(root, readable), *(shlex.join(map(str, x)) for x in steps)]
        # Changing the user would cancel the signal that ends the namespace, so the shell must stay.
        command = ["sh", "-ec", "\n".join([*lines, "exit"])]
        return self.start_in_network(host, command, log, **options)

    def start_in_network(
        self, host: Host, command: Sequence[str], log: str, **options: object
    ) -> subprocess.Popen:
        """Start a command at a host's address, in a process namespace that ends with it."""
        network = ["ip", "netns", "exec", self.networks[host.address]]
        apart = ["unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child"]
        variables = {
            "PATH": "/usr/bin:/bin:/usr/sbin:/sbin",
            "LANG": "C.UTF-8",
            "HOME": "/nonexistent",
            "JAVA_HOME": str(java_home(cache_folder(os.environ), os.environ).path),
            "JAVA_TOOL_OPTIONS": _SHORT_RUN,
            "AWS_EC2_METADATA_DISABLED": "true",
            **host.variables,
        }
        with self.log(log).open("w") as output:
            process = subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", *network, *apart, *command],
                **{"stdout": output, "stderr": output, "env": variables, "text": True} | options,
            )
        self.running.enter_context(process)
        self.running.callback(process.kill)
        return process

    def log(self, name: str) -> Path:
        return self.folder / f"{name}.log"

    def wait_for(self, process: subprocess.Popen, log: str, line: str) -> None:
        deadline = time.monotonic() + _START_SECONDS
        while line not in self.log(log).read_text():
            is_starting = process.poll() is None and time.monotonic() < deadline
            assert is_starting, self.log(log).read_text()[-3000:]
            time.sleep(0.2)


@contextmanager
def guide_cluster(folder: Path) -> Iterator[Cluster]:
    """Install and start the guide's cluster, with an empty bucket and an empty metastore."""
    guide = read_guide()
    software = install(guide)
    (folder / "root").mkdir()
    (folder / "hosts").write_text(
        f"127.0.0.1 localhost\n{DRIVER.address} driver master metastore s3\n"
        f"{WORKER.address} worker\n"
    )
    with ExitStack() as running:
        cluster = Cluster(guide, folder, software, _connect_networks(running), running)
        _start_store(cluster)
        metastore = cluster.start(METASTORE, _metastore_command(guide), "metastore")
        master = cluster.start(MASTER, guide.master, "master")
        cluster.wait_for(master, "master", "Starting Spark master")
        worker = cluster.start(WORKER, guide.worker, "worker")
        cluster.wait_for(worker, "worker", "Successfully registered")
        cluster.wait_for(metastore, "metastore", "Started the new metaserver")
        yield cluster


def install(guide: Guide) -> Path:
    """Run the guide's installation, and return the folder that the hosts see as /srv.

    The folder is kept, so a later run only installs this checkout again.
    """
    recipe = guide.install + (ROOT / "conf" / "platforms" / "spark-jars.xml").read_text()
    name = hashlib.sha256((recipe + sys.version).encode()).hexdigest()[:12]
    software = cache_folder(os.environ) / "platforms" / f"hosts-{name}"
    software.mkdir(parents=True, exist_ok=True)
    script = f"mount --bind {shlex.quote(str(software))} {INSTALLATION.parent}\n{guide.install}"
    variables = os.environ | {
        "PATH": f"{sys.base_prefix}/bin:{os.environ['PATH']}",
        "JAVA_HOME": str(java_home(cache_folder(os.environ), os.environ).path),
        "MAVEN_OPTS": f"{_SHORT_RUN} {os.environ.get('MAVEN_OPTS', '')}",
        # Compiling every library takes minutes. The driver compiles those that it imports.
        "PIP_COMPILE": "false",
    }
    for inherited in ("SPARK_HOME", "PYTHONPATH"):
        variables.pop(inherited, None)
    subprocess.run(["unshare", "--mount", "sh", "-ec", script], cwd=ROOT, env=variables, check=True)
    settings = software / INSTALLATION.name / "conf" / "spark-defaults.conf"
    settings.parent.mkdir(exist_ok=True)
    settings.write_text(guide.settings)
    return software


def _connect_networks(running: ExitStack) -> dict[str, str]:
    """Create two network namespaces with a cable between them; return their names by address."""

    def ip(arguments: str) -> None:
        subprocess.run(["ip", *arguments.split()], check=True)

    networks = {host.address: f"clwl-{uuid.uuid4().hex[:12]}" for host in (DRIVER, WORKER)}
    for network in networks.values():
        ip(f"netns add {network}")
        running.callback(ip, f"netns delete {network}")
    near, far = networks.values()
    ip(f"link add eth0 netns {near} type veth peer name eth0 netns {far}")
    for address, network in networks.items():
        ip(f"-netns {network} address add {address}/24 dev eth0")
        for device in ("lo", "eth0"):
            ip(f"-netns {network} link set {device} up")
    return networks


def _start_store(cluster: Cluster) -> None:
    folder = cluster.folder / "s3"
    folder.mkdir()
    command = server_command(folder, DRIVER.address, _S3_PORT)
    server = cluster.start_in_network(MASTER, command, "s3", cwd=folder)
    cluster.wait_for(server, "s3", "Start Seaweed S3 API")
    options = {
        "access_key": KEY,
        "secret_key": SECRET,
        "region": REGION,
        "endpoint_override": f"http://{DRIVER.address}:{_S3_PORT}",
        "allow_bucket_creation": True,
    }
    program = f"import pyarrow.fs; pyarrow.fs.S3FileSystem(**{options}).create_dir({BUCKET!r})"
    creation = cluster.start_in_network(MASTER, [sys.executable, "-c", program], "bucket")
    assert creation.wait() == 0, cluster.log("bucket").read_text()


def _metastore_command(guide: Guide) -> str:
    """Return the command for the Hive metastore that comes with Spark, on the guide's store."""
    settings = dict(re.findall(r"^spark\.hadoop\.(fs\.\S+) (.*)", guide.settings, re.MULTILINE)) | {
        "fs.s3a.access.key": KEY,
        "fs.s3a.secret.key": SECRET,
        "hive.metastore.warehouse.dir": f"s3a://{BUCKET}/warehouse",
        "hive.metastore.schema.verification": "false",
        "datanucleus.schema.autoCreateAll": "true",
        "hive.async.log.enabled": "false",
        "hive.root.logger": "console",
    }
    options = [word for item in settings.items() for word in ("--hiveconf", "=".join(item))]
    return shlex.join(["spark-class", "org.apache.hadoop.hive.metastore.HiveMetaStore", *options])
