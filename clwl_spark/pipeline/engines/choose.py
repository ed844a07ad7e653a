"""Which engine routes a lake's messages.

Both engines use the same plans, routing state and choice, so a lake can switch between runs.
"""

from typing import Final

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import EngineError
from clwl_spark.pipeline.engines.fitness import IN_CHECKPOINT, unfit_here
from clwl_spark.pipeline.intake.new_messages import has_lost_its_end, needs_keys
from clwl_spark.pipeline.ledger.run_record import Run
from clwl_spark.tables import MESSAGES, OUTCOMES

EMBEDDED: Final = "embedded"
_FAR: Final = "its tables are not in a local folder"


def routes_here(lake: Lake, run: Run, wanted: str) -> bool:
    """Whether this process and its workers route a run's batch; else Spark does.

    A batch that was killed is gone on with by those who began it, unless there is no Spark.

    Args:
        lake: which has `outcomes` already.
        run: that has begun.
        wanted: the `engine` setting.

    Raises:
        EngineError: "embedded" was asked for, or there is no Spark, and a table does not allow it.
    """
    if run.restates is not None and not lake.is_embedded and wanted != EMBEDDED:
        return False
    is_begun_here = run.resumed and not run.checkpoint
    if not (lake.is_embedded or wanted == EMBEDDED or is_begun_here):
        return _is_beyond_streams(lake, run)
    why = unfit_embedded(lake)
    why = IN_CHECKPOINT if run.is_first_here and run.batch_id else why
    if why:
        raise EngineError(f"the embedded engine cannot route this lake: {why}; use --engine spark")
    return True


def unfit_embedded(lake: Lake) -> str:
    """Return why the embedded engine cannot route a lake; '' if it can."""
    if not lake.backend.shows_files:
        return _FAR
    return unfit_here(lake.path(MESSAGES.name), lake.path(OUTCOMES.name))


def _is_beyond_streams(lake: Lake, run: Run) -> bool:
    """Whether no stream finds the batch's messages commit by commit, and this process does."""
    if not lake.backend.shows_files or run.is_first_here:
        return False
    is_beyond = has_lost_its_end(lake, run) or needs_keys(lake, run)
    return is_beyond and not unfit_embedded(lake)
