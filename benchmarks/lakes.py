"""The lakes that the benchmarks use. Each is built once, and every run gets a fresh copy."""

import shutil
from pathlib import Path
from typing import Final

from processes import timed_process

from clwl_spark.lakehouse.route.run import WRITTEN
from clwl_spark.lakehouse.store.creation import create_in_folder

WORK: Final = Path("build/bench")
CLWL: Final = ("-m", "clwl_spark")
_CLUSTER: Final = ("--qmgrs", "50", "--queues", "20", "--instances", "8")


def demo(work: Path) -> Path:
    """Return the routed demo lake."""
    return _built(work / "demo", "demo")


def generated(work: Path, messages: int, busy_share: float = 0.0) -> Path:
    """Return a lake of unrouted messages, of which one queue manager puts `busy_share`."""
    traffic = ("--messages", str(messages), "--hot-sender", str(busy_share))
    return _built(work / f"generated-{messages}-{busy_share}", "generate", *_CLUSTER, *traffic)


def fresh_copy(lake: Path) -> Path:
    """Copy a lake, replacing the previous copy."""
    copy = lake.with_name("copy")
    shutil.rmtree(copy, ignore_errors=True)
    return shutil.copytree(lake, copy)


def create_routing_tables(lake: Path) -> None:
    """Create the tables that routing writes, which a catalog has before its daily job starts."""
    for table in WRITTEN:
        create_in_folder(str(lake / table.name), table)


def _built(lake: Path, *command: str) -> Path:
    lake = lake.absolute()
    done = lake.with_name(f"{lake.name}.done")
    if not done.exists():
        shutil.rmtree(lake, ignore_errors=True)
        timed_process([*CLWL, *command, "--lake", str(lake), "--quiet"], reads_json=False)
        done.touch()
    return lake
