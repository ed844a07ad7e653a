"""A Spark standalone cluster on this machine: a master, and workers of one core each."""

import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pyspark

import clwl_spark
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.java import java_home

HOST = "127.0.0.1"
WORKER_MEMORY = "1g"
_MASTER = "org.apache.spark.deploy.master.Master"
_WORKER = "org.apache.spark.deploy.worker.Worker"
_URL = re.compile(r"Starting Spark master at (spark://\S+)")
_REGISTERED = re.compile(r"Successfully registered with master")
_PATIENCE = 90.0


@contextmanager
def standalone_cluster(folder: Path, workers: int, *, isolated: bool = False) -> Iterator[str]:
    """Give the URL of a master with that many workers; all end with the block.

    Args:
        folder: for logs, and for what the workers keep.
        workers: each a process that offers one core and `WORKER_MEMORY`.
        isolated: each worker has a file system of its own, as on another machine (Linux).

    Raises:
        TimeoutError: one of them did not start.
    """
    folder.mkdir(parents=True, exist_ok=True)
    with ExitStack() as running:
        master = folder / "master.log"
        running.enter_context(_daemon(master, _MASTER, "--port", "0"))
        url = _said(master, _URL).group(1)
        logs = [folder / f"worker{number}.log" for number in range(workers)]
        offered = ("--cores", "1", "--memory", WORKER_MEMORY)
        for log in logs:
            own = log.with_suffix("")
            wrapper = _own_file_system(own) if isolated else ()
            kept = ("--work-dir", str(own))
            running.enter_context(_daemon(log, _WORKER, *offered, *kept, url, wrapper=wrapper))
        for log in logs:
            _said(log, _REGISTERED)
        yield url


def _own_file_system(root: Path) -> list[str]:
    """Return a command prefix that runs a program in an empty file system, in a mount namespace.

    The system, Java, Python and this package are mounted into it read-only, like an installation.
    """
    root.mkdir()
    script = mount_commands(root, [Path(sys.prefix), Path(clwl_spark.__file__).parent])
    script.append(f'exec unshare --root={shlex.quote(str(root))} env HOME=/tmp TMPDIR=/tmp "$@"')
    return ["unshare", "--map-root-user", "--mount", "sh", "-ec", "\n".join(script), "sh"]


def mount_commands(root: Path, folders: Sequence[Path]) -> list[str]:
    """Return shell commands that make `root` a disk with the system, Java, Python and `folders`."""
    java = java_home(cache_folder(os.environ), os.environ).path
    system = [x for x in map(Path, ("/usr", "/etc", "/bin", "/lib", "/lib64")) if x.exists()]
    software = [java, Path(sys.base_prefix), *folders]
    steps = [["mount", "-t", "tmpfs", "tmpfs", root], ["mkdir", "-m", "1777", root / "tmp"]]
    for folder in dict.fromkeys([*system, *software, *(x.resolve() for x in software)]):
        steps += [["mkdir", "-p", f"{root}{folder}"]]
        steps += [["mount", "--bind", "-o", "ro", folder, f"{root}{folder}"]]
    for folder in ("/dev", "/proc", "/sys"):
        steps += [["mkdir", f"{root}{folder}"], ["mount", "--rbind", folder, f"{root}{folder}"]]
    return [shlex.join(map(str, x)) for x in steps]


@contextmanager
def _daemon(log: Path, name: str, *words: str, wrapper: Sequence[str] = ()) -> Iterator[None]:
    """Run one of Spark's daemons for the block; its executors end with it."""
    spark = Path(pyspark.__file__).parent
    command = [str(spark / "bin/spark-class"), name, "--host", HOST, "--webui-port", "0", *words]
    environment = os.environ | {
        "JAVA_HOME": str(java_home(cache_folder(os.environ), os.environ).path),
        "SPARK_HOME": str(spark),
        "SPARK_LOCAL_IP": HOST,
        "SPARK_DAEMON_MEMORY": "256m",
        "SPARK_DAEMON_JAVA_OPTS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
    }
    with log.open("w") as said:
        process = subprocess.Popen([*wrapper, *command], stdout=said, stderr=said, env=environment)
    try:
        yield
    finally:
        process.terminate()
        process.wait(_PATIENCE)


def _said(log: Path, pattern: re.Pattern[str]) -> re.Match[str]:
    """Wait until the log says it."""
    until = time.monotonic() + _PATIENCE
    while time.monotonic() < until:
        if found := pattern.search(log.read_text()):
            return found
        time.sleep(0.1)
    raise TimeoutError(f"{log} does not say {pattern.pattern!r}:\n{log.read_text()[-2000:]}")
