"""How far a stream of Spark's over a Delta table has come, told from its checkpoint.

Source: Spark's and Delta's own classes `OffsetSeqLog`, `CommitLog` and `DeltaSourceOffset`: the
last line of a batch's file in `offsets` says where it ends in the table's log, and its file in
`commits` that it is done.
"""

import json
from dataclasses import dataclass
from typing import Any

from pyspark.sql import SparkSession

from clwl_spark.spark.files import files_at
from clwl_spark.storage.files import files_in, is_file, read_text
from clwl_spark.storage.places import joined, name_of


@dataclass(frozen=True, slots=True)
class Offsets:
    """A checkpoint of a stream.

    Attributes:
        folder: the checkpoint's.
        spark: a session that reads it; None = this process does, here or in an object store.
    """

    folder: str
    spark: SparkSession | None = None

    def batches(self) -> list[int]:
        """Numbers of the batches that have begun, ascending."""
        return self._numbers("offsets")

    def done(self) -> list[int]:
        """Numbers of the batches that are done, ascending."""
        return self._numbers("commits")

    def has_begun(self, batch: int) -> bool:
        """Whether a batch has begun."""
        return self._has(f"offsets/{batch}")

    def is_done(self, batch: int) -> bool:
        """Whether a batch is done, in the checkpoint's own words."""
        return self._has(f"commits/{batch}")

    def is_last(self, batch: int) -> bool:
        """Whether a batch is done and no other one has begun."""
        return self.is_done(batch) and not self.has_begun(batch + 1)

    def end(self, batch: int) -> dict[str, Any]:
        """Where a batch ends in the table's log; nothing where the checkpoint does not say it."""
        return self._object(f"offsets/{batch}", -1)

    def whole_end(self, batch: int) -> tuple[str, int] | None:
        """Delta's id of the table, and its last version that was taken whole with a batch.

        Returns:
            None where the batch ended within a version, or the checkpoint does not say.
        """
        end = self.end(batch)
        version, index = end.get("reservoirVersion"), end.get("index")
        if not isinstance(version, int) or not isinstance(index, int):
            return None
        at_its_start = index < 0 and not end.get("isStartingVersion")
        return (str(end.get("reservoirId")), version - 1) if at_its_start else None

    def query_id(self) -> str:
        """The id that Spark gave the checkpoint before its first batch; '' = there is none."""
        return str(self._object("metadata", 0).get("id", ""))

    def _has(self, name: str) -> bool:
        file = joined(self.folder, name)
        return is_file(file) if self.spark is None else bool(files_at(self.spark, file, "path"))

    def _numbers(self, part: str) -> list[int]:
        folder = joined(self.folder, part)
        if self.spark is None:
            names = [x.name for x in files_in(folder)]
        else:
            names = [*map(name_of, files_at(self.spark, folder, "path"))]
        return sorted(int(x) for x in names if x.isdecimal())

    def _object(self, name: str, line: int) -> dict[str, Any]:
        """What a line of a file says in JSON; nothing where it says nothing."""
        file, spark = joined(self.folder, name), self.spark
        try:
            text = read_text(file) if spark is None else files_at(spark, file, "content")[0]
            parsed = json.loads(text.splitlines()[line])
        except (OSError, ValueError, IndexError):
            return {}
        return parsed if isinstance(parsed, dict) else {}
