"""What a run of Spark's knows of duplicates: asked for by a batch, and told when it is tried again.

The batch's keys are not looked at before it is routed: what buckets ask for (`duplicates`) is left
in a note, looked up, and the batch is routed once more, which nothing but duplicates and messages
that come late make it do.
"""

from typing import Final

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from clwl_spark.delta.lake import Lake
from clwl_spark.pipeline.intake.routed_before import duplicate_keys
from clwl_spark.pipeline.ledger.run_record import Run
from clwl_spark.pipeline.notes import Note
from clwl_spark.routing.intake.duplicates import IS_TWICE, TOLD
from clwl_spark.tables import columns as c

_KEYS: Final = f"{c.QMGR} string, {c.PUT_SEQ} bigint, {c.MESSAGE_ID} binary, {IS_TWICE} boolean"


class DuplicateNotes:
    """What is known of a batch's duplicates.

    Attributes:
        note: where the batch leaves what it asks for.
        set_aside: the result of `duplicate_keys`; None until the batch has asked.
    """

    def __init__(self, lake: Lake, run: Run) -> None:
        """Nothing is known yet."""
        self.note = Note(lake, run, "duplicates", _KEYS)
        self.set_aside: DataFrame | None = None
        self._lake = lake
        self._run = run

    def look_up(self) -> None:
        """Find out what the batch has asked for."""
        self.set_aside = duplicate_keys(self._lake, self._run, self.note.read())

    def with_told(self, facts: DataFrame) -> DataFrame:
        """Add whether the messages carry the result of the lookup."""
        return facts.withColumn(TOLD, F.lit(self.set_aside is not None))
