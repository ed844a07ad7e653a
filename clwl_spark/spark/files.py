"""Files where Spark can write, and whether this process sees them too."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, Literal

import pyarrow as pa
import structlog
from py4j.protocol import Py4JJavaError
from pyspark.errors import AnalysisException
from pyspark.sql import SparkSession

from clwl_spark.errors import EngineError
from clwl_spark.filesystem import files
from clwl_spark.spark.conf import limited_to
from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.internals import default_file_system, hadoop_file, has_jvm

_GLOB: Final = frozenset("{}[]*?\\")


@dataclass(frozen=True, slots=True)
class HadoopPath:
    """A place as the driver's Java reaches it, with no job; what fails is a `Py4JJavaError`.

    Attributes:
        system: Hadoop's FileSystem.
        path: Hadoop's Path.
    """

    system: Any
    path: Any

    def fingerprint(self) -> tuple[object, ...] | None:
        """What changes when the file is written a second later; None = there is none."""
        try:
            return (self.system.getFileStatus(self.path).getModificationTime(),)
        except Py4JJavaError:
            if self.system.exists(self.path):
                raise
            return None

    def files(self) -> list["HadoopPath"]:
        """Return the file itself, or the files in the folder; none if it does not exist."""
        found = self.system.listStatus(self.path) if self.system.exists(self.path) else ()
        return [HadoopPath(self.system, x.getPath()) for x in found if x.isFile() and x.getLen()]

    def read(self) -> str:
        """Return the text of a small file."""
        with closing(self.system.open(self.path)) as stream:
            return bytes(stream.readAllBytes()).decode(errors="replace")

    def write_new(self, text: str) -> bool:
        """Write a small file that is not there yet; False = there was one, which stays."""
        try:
            self._write(text, overwrite=False)
        except Py4JJavaError:
            if not self.system.exists(self.path):
                raise
            return False
        return True

    def write_over(self, text: str) -> None:
        """Write a small file in the place of one that is there."""
        self._write(text, overwrite=True)

    def delete(self) -> None:
        """Take it away, a folder with all that is in it; it may be gone."""
        self.system.delete(self.path, True)

    def _write(self, text: str, *, overwrite: bool) -> None:
        with closing(self.system.create(self.path, overwrite)) as stream:
            stream.write(text.encode())


def hadoop_path(spark: SparkSession, place: str) -> HadoopPath | None:
    """A place by the session's own file systems; None = it is one of Connect's, without Java."""
    file = hadoop_file(spark, place)
    return None if file is None else HadoopPath(*file)


def without_patterns(path: str) -> str:
    """A path in which Spark finds no pattern."""
    return "".join(f"\\{x}" if x in _GLOB else x for x in path)


def keeps_files_here(spark: SparkSession) -> bool:
    """Whether a folder without a scheme is one of this machine for the session too.

    A Connect server is somewhere else, as far as anybody here knows.
    """
    return is_embedded(spark) or default_file_system(spark).startswith("file:")


def files_at(spark: SparkSession, place: str, column: Literal["path", "content"]) -> list[str]:
    """Paths, or texts, of a small file or a folder's, as a session sees them; there may be none."""
    if not limited_to(spark) and (path := hadoop_path(spark, place)):
        return [x.read() if column == "content" else x.path.toString() for x in path.files()]
    try:
        frame = spark.read.format("binaryFile").load(without_patterns(place))
        return [x[0] for x in frame.selectExpr(f"CAST({column} AS STRING)").collect()]
    except AnalysisException as error:
        if error.getCondition() != "PATH_NOT_FOUND":
            raise
        return []


def delete_folder(spark: SparkSession, folder: str) -> None:
    """Take a folder away, with all that is in it, wherever the session can write.

    Raises:
        EngineError: Spark Connect has no way to files, and its workers do not see the folder.
    """
    if is_embedded(spark):
        files.delete_folder(folder)
        return
    if limited_to(spark) and Path(folder.removeprefix("file:")).is_dir():
        # A volume is a folder of the driver's, too; which name a folder has here was drawn.
        files.delete_folder(folder.removeprefix("file:"))
        return
    if path := hadoop_path(spark, folder):
        path.delete()
    elif not _in_worker(spark, partial(_deleted, folder.removeprefix("file:"))):
        raise EngineError(
            f"cannot delete {folder}, because the Spark Connect server's Python process "
            "cannot see it. Delete it yourself, and keep the lake in a folder that all "
            "the server's machines share"
        )


def forget_folder(spark: SparkSession, folder: str) -> None:
    """Take away rows that a limited session has kept; where nobody can, say where they are."""
    try:
        delete_folder(spark, folder)
    except EngineError:
        why = "these temporary files could not be deleted; you can delete them yourself"
        structlog.get_logger().warning("rows kept", left_in=folder, why=why)


def refuse_lasting(spark: SparkSession, folder: str) -> None:
    """Refuse a folder in which the session can write, and which could not be deleted then.

    Raises:
        EngineError: it is so; of a Connect server that is known only by trying.
    """
    if not is_embedded(spark) and not has_jvm(spark):
        spark.range(1).write.parquet(folder)
        delete_folder(spark, folder)


def _in_worker(spark: SparkSession, ask: Callable[[], bool]) -> bool:
    """What one of the session's workers answers."""

    def answer(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for _ in batches:
            yield pa.record_batch([pa.array([ask()])], ["answer"])

    one = spark.range(0, 1, 1, 1).mapInArrow(answer, "answer boolean")
    return bool(one.collect()[0][0])


def _deleted(folder: str) -> bool:
    was_there = Path(folder).is_dir()
    shutil.rmtree(folder, ignore_errors=True)
    return was_there
