"""Read, write and delete small files and folders through a session's own file systems."""

import re
import shutil
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Literal

import pyarrow as pa
import structlog
from pyspark.errors import AnalysisException, PySparkException
from pyspark.sql import SparkSession

from clwl_spark.errors import EngineError
from clwl_spark.spark.conf import serverless_folder
from clwl_spark.spark.embedded import is_embedded
from clwl_spark.spark.filesystem import files
from clwl_spark.spark.internals import hadoop_file
from clwl_spark.spark.java_errors import Py4JError, Py4JJavaError
from clwl_spark.tables.portable import error_condition

_GLOB: Final = re.compile(r"[{}\[\]*?\\]")
_CREATING_ATOMICALLY: Final = ("hdfs", "viewfs", "abfs", "abfss", "gs")
_IF_ABSENT: Final = "fs.option.create.conditional.overwrite"
"""Makes the creation of a file a conditional put. S3A has it from Hadoop 3.4.2 on."""


@dataclass(frozen=True, slots=True)
class HadoopPath:
    """A Hadoop FileSystem and Path in the driver's JVM. Calls need no Spark job."""

    system: Any
    path: Any

    def child(self, name: str) -> "HadoopPath":
        return HadoopPath(self.system, self.path.suffix(f"/{name}"))

    def exists(self) -> bool:
        return bool(self.system.exists(self.path))

    def fingerprint(self) -> tuple[object, ...] | None:
        """Return the file's modification time and size; None if it does not exist."""
        try:
            status = self.system.getFileStatus(self.path)
            return status.getModificationTime(), status.getLen()
        except Py4JJavaError:
            if self.system.exists(self.path):
                raise
            return None

    def files(self) -> list["HadoopPath"]:
        """List this file, or this folder's files, leaving out empty and missing ones."""
        found = self.system.listStatus(self.path) if self.system.exists(self.path) else ()
        return [HadoopPath(self.system, x.getPath()) for x in found if x.isFile() and x.getLen()]

    def read(self) -> str:
        with closing(self.system.open(self.path)) as stream:
            return bytes(stream.readAllBytes()).decode(errors="replace")

    def read_if_exists(self) -> str | None:
        try:
            return self.read()
        except Py4JJavaError as error:
            if error.java_exception.getClass().getName() == "java.io.FileNotFoundException":
                return None
            # S3A looks for a file when it is opened, and fetches it later.
            return self.read() if self.exists() else None

    def read_bytes(self, limit: int) -> bytes:
        """Return a file's content. Raise `ValueError` if it has more than `limit` bytes."""
        with closing(self.system.open(self.path)) as stream:
            content = bytes(stream.readNBytes(limit + 1))
        if len(content) > limit:
            raise ValueError(f"the file has more than {limit:,} bytes")
        return content

    def qualified(self) -> str:
        """Return the location with its scheme, which may be the session's default."""
        return str(self.system.makeQualified(self.path).toString())

    def creates_atomically(self) -> bool:
        """Return whether only one of several simultaneous calls of `write_new` can succeed."""
        return self.qualified().partition(":")[0] in _CREATING_ATOMICALLY or self._has_conditions()

    def _has_conditions(self) -> bool:
        return bool(self.system.hasPathCapability(self.path, _IF_ABSENT))

    def write_new(self, text: str) -> bool:
        """Create a small file; return False if it exists, and leave it as it is."""
        try:
            if self._has_conditions():
                # Otherwise S3A looks for the file in `create`, but writes it only in `close`.
                builder = self.system.createFile(self.path).recursive().must(_IF_ABSENT, "true")
                with closing(builder.build()) as stream:
                    stream.write(text.encode())
            else:
                self._write(text, overwrite=False)
        except Py4JJavaError:
            if not self.system.exists(self.path):
                raise
            return False
        return True

    def write_over(self, text: str) -> None:
        self._write(text, overwrite=True)

    def delete(self) -> None:
        self.system.delete(self.path, True)

    def _write(self, text: str, *, overwrite: bool) -> None:
        with closing(self.system.create(self.path, overwrite)) as stream:
            stream.write(text.encode())


def hadoop_path(spark: SparkSession, location: str) -> HadoopPath | None:
    """Return a location in the session's Hadoop file systems; None if it has no JVM."""
    file = hadoop_file(spark, location)
    return None if file is None else HadoopPath(*file)


def escape_glob(path: str) -> str:
    return _GLOB.sub(r"\\\g<0>", path)


def read_small_files(
    spark: SparkSession, location: str, column: Literal["path", "content"]
) -> list[str]:
    """Return the paths or texts of a small file, or of a folder's files, through a session."""
    if not serverless_folder(spark) and (path := hadoop_path(spark, location)):
        return [x.read() if column == "content" else x.path.toString() for x in path.files()]
    try:
        frame = spark.read.format("binaryFile").load(escape_glob(location))
        return [x[0] for x in frame.selectExpr(f"CAST({column} AS STRING)").collect()]
    except AnalysisException as error:
        if error_condition(error) != "PATH_NOT_FOUND":
            raise
        return []


def delete_session_folder(spark: SparkSession, folder: str) -> None:
    """Delete a folder with its contents, wherever the session can write.

    Raises:
        EngineError: Spark Connect has no file access, and its workers do not see the folder.
    """
    if is_embedded(spark):
        files.delete_folder(folder)
        return
    if serverless_folder(spark) and Path(folder.removeprefix("file:")).is_dir():
        # The driver sees a volume too. The folder's name is random, so it is the same folder.
        files.delete_folder(folder.removeprefix("file:"))
        return
    if path := hadoop_path(spark, folder):
        path.delete()
        return

    def delete_in_worker(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        local = Path(folder.removeprefix("file:"))
        for _ in batches:
            was_there = local.is_dir()
            shutil.rmtree(local, ignore_errors=True)
            yield pa.record_batch([pa.array([was_there])], ["was_there"])

    if (
        not spark.range(0, 1, 1, 1)
        .mapInArrow(delete_in_worker, "was_there boolean")
        .collect()[0][0]
    ):
        raise EngineError(
            f"cannot delete {folder}, because the Spark Connect server's Python process "
            "cannot see it. Delete it yourself, and keep the lake in a folder that all "
            "the server's machines share"
        )


def delete_or_warn(spark: SparkSession, folder: str) -> None:
    try:
        try:
            delete_session_folder(spark, folder)
        except EngineError:
            # Spark Connect cannot delete a folder in an object store, but it can empty one.
            spark.range(0).write.mode("overwrite").parquet(folder)
    except (PySparkException, Py4JError):
        why = "these temporary files could not be deleted; you can delete them yourself"
        structlog.get_logger().warning("rows kept", left_in=folder, why=why)
