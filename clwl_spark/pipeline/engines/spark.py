"""The spark engine, which works with any table that Spark can read and write."""

import shutil
import uuid
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import ClassVar, Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.commits import DataFile
from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.output.outcome_files import NAME, described, write_blocks
from clwl_spark.routing.intake.blocks import (
    PAYLOAD,
    REJECT,
)
from clwl_spark.routing.intake.by_spark import (
    JSON_OPTIONS,
)
from clwl_spark.routing.output.unpack import (
    ANSWERS,
    DATA,
    GROUP,
    GROUPED_SCHEMA,
    group_outcomes,
    unpack_rejects,
)
from clwl_spark.tables import OUTCOMES, REJECTED_MESSAGES
from clwl_spark.tables import columns as c

_STAGED: Final = "_staged-"
"""Delta's readers and VACUUM skip a folder whose name starts with an underscore."""


def _staged_files(lake: Lake, blocks: DataFrame, run_id: str) -> list[DataFile]:
    """Let the Python tasks write files into the table's local or shared folder.

    Arrow writes outcomes several times faster than Spark. The files go to a staging folder first,
    so that those of a failed or repeated task can be deleted.
    """
    folder = Path(lake.path(OUTCOMES.name)).absolute()
    for abandoned in folder.glob(f"{_STAGED}*"):
        shutil.rmtree(abandoned, ignore_errors=True)
    staged = folder / f"{_STAGED}{uuid.uuid4().hex}"
    try:
        staged.mkdir()
        written = blocks.mapInArrow(
            partial(write_blocks, str(staged), run_id), f"{NAME} string"
        ).collect()
        files = [described(staged / x[NAME]) for x in written]
        for file in files:
            (staged / file.name).rename(folder / file.name)
    finally:
        shutil.rmtree(staged, ignore_errors=True)
    return files


@dataclass(frozen=True, slots=True)
class SparkEngine:
    """Rows travel through Spark; any table that Spark can read and write will do.

    Attributes:
        partitions: in which outcomes are written.
        name: of the engine, for summaries.
    """

    partitions: int
    name: ClassVar[str] = "spark"

    def write_outcomes(
        self, lake: Lake, blocks: DataFrame, run_id: str
    ) -> DataFrame | list[DataFile]:
        """Return the outcomes of routed blocks: as uncommitted files, if the table takes those."""
        if lake.backend.takes_files(OUTCOMES.name):
            return _staged_files(lake, self._spread(blocks), run_id)
        return self.outcomes(blocks, run_id)

    def outcomes(self, blocks: DataFrame, run_id: str) -> DataFrame:
        """Unpack routed blocks into rows of `outcomes`."""
        grouped = self._spread(blocks).mapInArrow(group_outcomes, GROUPED_SCHEMA)
        return grouped.select("*", F.inline(GROUP), F.lit(run_id).alias(c.RUN_ID)).select(
            *OUTCOMES.names
        )

    def _spread(self, blocks: DataFrame) -> DataFrame:
        """Spread the blocks evenly, so that all tasks write the outcomes of a busy sender."""
        return blocks.select(DATA, ANSWERS, PAYLOAD).repartition(self.partitions)

    def rejected(self, blocks: DataFrame) -> DataFrame:
        """Rejected messages of reject blocks, with all their columns but `rejected_at`."""
        documents = blocks.select(PAYLOAD).mapInArrow(unpack_rejects, f"{REJECT} string")
        parsed = F.from_json(REJECT, REJECTED_MESSAGES.schema, JSON_OPTIONS).alias("row")
        return documents.select(parsed).select("row.*")
