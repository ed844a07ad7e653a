"""Let a stream without a stated hop limit continue a checkpoint that has only first hops.

Such a checkpoint cannot continue with whole paths. Its states are spread over Spark's partitions, a
walk needs them all in one task, and its sink has the columns of `outcomes`. So it keeps its limit,
as a lake does.

Only the writer knows the checkpoint, so the choice is made there. If the user transforms the stream
before writing it, or the checkpoint cannot be read here, Spark's check of the state's schema fails
the query instead: see `router._WALK_STATE`.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final, Self

import structlog
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession

_STATE_SCHEMA_FILE: Final = "state/0/0/_metadata/schema"
_FIRST_HOP_STATE: Final = b'{"name":"version","type":"integer"'
"""How `STATE_SCHEMA` begins in that file."""
_STARTS: Final = ("start", "toTable")


def keeping_checkpoint_limit(hops: DataFrame, first_hops: Callable[[], DataFrame]) -> DataFrame:
    """Make a stream of hops write `first_hops` instead, if its checkpoint was created for those."""
    frame_class = type(hops)  # Classic Spark and Spark Connect have their own.
    real_writer = frame_class.writeStream.fget  # type: ignore[attr-defined]

    def writer(frame: DataFrame) -> _Writer:
        return _Writer(frame.sparkSession, real_writer(frame), first_hops)

    hops.__class__ = type(frame_class.__name__, (frame_class,), {"writeStream": property(writer)})
    return hops


@dataclass
class _Writer:
    """Stands in for a `DataStreamWriter`, and can repeat its calls on that of another stream."""

    _spark: SparkSession
    _writer: Any
    _first_hops: Callable[[], DataFrame]
    _calls: list[tuple[str, tuple[Any, ...], dict[str, Any]]] = field(default_factory=list)
    _checkpoint: str | None = None

    def option(self, key: str, value: object) -> Self:
        self._call("options", (), {key: value})
        return self

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401
        attribute = getattr(self._writer, name)
        if name.startswith("_"):
            return attribute
        return lambda *arguments, **options: self._call(name, arguments, options)

    def _call(self, name: str, arguments: tuple[Any, ...], options: dict[str, Any]) -> object:
        for key, value in options.items():
            if key.lower() == "checkpointlocation":
                self._checkpoint = value
        if name in _STARTS:
            return getattr(self._writer_to_start(), name)(*arguments, **options)
        getattr(self._writer, name)(*arguments, **options)
        self._calls.append((name, arguments, options))
        return self

    def _writer_to_start(self) -> object:
        if not (self._checkpoint and _has_first_hops(self._spark, self._checkpoint)):
            return self._writer
        why = (
            f"the checkpoint {self._checkpoint} was created for first hops, so the stream returns "
            "only those, and does not show whether messages arrive. For whole paths, use a new "
            "checkpoint and a new sink. To keep first hops without this warning, pass hops=0"
        )
        structlog.get_logger().warning("only first hops are routed", why=why)
        writer = self._first_hops().writeStream
        for name, arguments, options in self._calls:
            getattr(writer, name)(*arguments, **options)
        return writer


def _has_first_hops(spark: SparkSession, checkpoint: str) -> bool:
    # Given a single path that does not exist, Spark logs a stack trace.
    paths = [f"{checkpoint}/{_STATE_SCHEMA_FILE}"] * 2
    try:
        # The session reads the file, because the driver may have no access to that storage.
        files = spark.read.format("binaryFile").load(paths)
        return any(_FIRST_HOP_STATE in file.content for file in files.collect())
    except PySparkException:
        return False
