"""What the machine does to a run: one sentence, and the next run goes on right.

Each lake is routed by `clwl route --engine embedded`; by a process of its own where something
happens to that.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable
from pyspark.sql import functions as F
from support.kills.killed_lakes import Killed, can_mount, clwl, complains, goes_on, route
from support.lakes.templates import lake_with
from support.random_cases.worlds import World

from clwl_spark.errors import CannotWriteError
from clwl_spark.lakehouse.route.run import explaining_failures

pytestmark = [pytest.mark.full, pytest.mark.slow]

SMALL_FILE = 16 * 1024


@contextmanager
def small_disk(place: Path, mebibytes: int = 4) -> Iterator[Path]:
    """A disk of its own, mounted on a folder."""
    place.mkdir()
    can_mount(place, "-t", "tmpfs", "-o", f"size={mebibytes}m", "none")
    try:
        yield place
    finally:
        subprocess.run(["umount", "-l", str(place)], check=True)


def fill(disk: Path, but_kib: int) -> Path:
    """Fill a disk but for so much."""
    filler = disk / "filler"
    filler.write_bytes(bytes(max(shutil.disk_usage(disk).free - but_kib * 1024, 0)))
    return filler


def files(folder: Path) -> set[str]:
    return {str(x.relative_to(folder)) for x in folder.rglob("*") if x.is_file()}


def files_of_log(world: World) -> set[str]:
    """Data files that the tables of a lake have."""
    folders = [x for x in Path(world.lake.root).iterdir() if (x / "_delta_log").is_dir()]
    return {f"{x.name}/{y}" for x in folders for y in _names(x)}


def _names(folder: Path) -> list[str]:
    return [str(x) for x in pa.table(DeltaTable(folder).get_add_actions())["path"].to_pylist()]


@pytest.mark.fault(20)
def test_a_full_disk_is_reported_and_partly_written_files_are_deleted(
    killed: Killed, tmp_path: Path
) -> None:
    """What is half written is taken away, so that the disk is not full of it.

    A file of a few rows whose commit had no room may stay: `clwl maintain` finds it.
    """
    with small_disk(tmp_path / "disk") as disk:
        world = killed.copy(disk / "lake")
        before, filler = files(disk / "lake"), fill(disk, but_kib=100)
        complains(route(world), 3, f"the disk of {disk / 'lake'} is full", "needed")
        new = {x for x in files(disk / "lake") - before if "_delta_log" not in x}
        left = new - files_of_log(world)
        assert sum((disk / "lake" / x).stat().st_size for x in left) < SMALL_FILE
        filler.unlink()
        goes_on(killed, world)


@pytest.mark.fault(20)
@pytest.mark.spark
def test_a_disk_that_spark_fills_is_named_and_loses_no_row(spark, tmp_path: Path) -> None:
    def append_outcomes(count):
        rows = spark.range(count, numPartitions=1)
        rows = rows.select(F.lit("QM").alias("qmgr"), F.xxhash64("id").alias("put_seq"))
        rows.write.format("delta").mode("append").save(lake.path("outcomes"))

    with small_disk(tmp_path / "disk", mebibytes=1) as disk:
        lake = lake_with(spark, disk, ["messages", "outcomes"])
        append_outcomes(1)
        filler = fill(disk, but_kib=500)
        with (
            pytest.raises(CannotWriteError, match=f"disk of {disk} is full"),
            explaining_failures(lake),
        ):
            append_outcomes(300_000)
        assert len(lake.rows("outcomes")) == 1

        filler.unlink()
        for file in disk.glob("outcomes/*.parquet"):
            os.utime(file, (0, 0))
        done = clwl("maintain", "--lake", str(disk), "--keep", "1h", "--quiet", alone=True)
        assert (done.returncode, done.stderr) == (0, "")
        assert [file.name for file in disk.glob("outcomes/*.parquet")] == _names(disk / "outcomes")
        append_outcomes(1)
        assert len(lake.rows("outcomes")) == 2


@pytest.mark.fault(19)
def test_a_killed_worker_is_reported_and_the_next_run_resumes(
    killed: Killed, tmp_path: Path
) -> None:
    world = killed.copy(tmp_path / "lake")
    complains(route(world, fault="worker:killed"), 3, "a worker process was killed")
    goes_on(killed, world)
