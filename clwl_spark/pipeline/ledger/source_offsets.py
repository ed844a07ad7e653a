"""How far the messages are taken: what a run's row says, or Spark's checkpoint."""

from clwl_spark.delta.history import changes_after
from clwl_spark.delta.lake import Lake
from clwl_spark.delta.offsets import Offsets
from clwl_spark.errors import LakeStateError
from clwl_spark.pipeline.ledger.run_record import IntakeMark, Run
from clwl_spark.pipeline.ledger.runs import run_of_batch
from clwl_spark.spark.files import hadoop_path
from clwl_spark.storage.places import joined
from clwl_spark.tables import MESSAGES


def all_taken(lake: Lake, run: Run) -> bool:
    """Whether it is certain that there is nothing to route.

    Args:
        lake: the lake.
        run: a run that has begun.
    """
    taken = taken_before(lake, run)
    if taken is None or taken.version < 0:
        return False
    now = newest(lake)
    if now is None or taken.table_id != now.table_id:
        return False
    return changes_after(lake, MESSAGES.name, taken.version, now.version) is False


def newest(lake: Lake) -> IntakeMark | None:
    """The table `messages` as it is now; None where delta-rs, which is to tell it, cannot."""
    identity = lake.backend.identity(MESSAGES.name)
    return None if identity is None else IntakeMark(*identity)


def taken_before(lake: Lake, run: Run) -> IntakeMark | None:
    """What the batches before the run's have taken.

    Returns:
        It; None where only the stream can tell.
    """
    if run.taken is not None:
        return run.taken
    if not run.checkpoint:
        return None
    offsets, before = _offsets(lake, run), run.batch_id - 1 - run.first_batch
    return _taken(offsets, before) if offsets.is_last(before) else None


def taken_by_batch(lake: Lake, run: Run) -> IntakeMark | None:
    """What is taken after the run's batch, as the checkpoint that it goes through says.

    Returns:
        It; None where the checkpoint does not have the batch.
    """
    if not run.checkpoint:
        return None
    return _taken(_offsets(lake, run), run.batch_id - run.first_batch)


def is_checkpoint_lost(lake: Lake, run: Run) -> bool:
    """Whether it is certain that the run's checkpoint lacks the batch before, but needs it not.

    Args:
        lake: the lake.
        run: that has begun.
    """
    if run.taken is None or run.batch_id == run.first_batch:
        return False
    return not _offsets(lake, run).has_begun(run.batch_id - 1 - run.first_batch)


def committed_batch(lake: Lake, run: Run) -> int | None:
    """The newest batch that the checkpoint which a run goes through has done.

    Returns:
        None where it has done none; or where a server, which goes on with the batch of a client
        that was killed, may do so at any moment.
    """
    if not run.checkpoint or (run.resumed and lake.backend.session_for(lake.checkpoint_root)):
        return None
    done = _offsets(lake, run).done()
    return done[-1] + run.first_batch if done else None


def reopen_batch(lake: Lake, run: Run) -> None:
    """Let the stream repeat a batch that it has committed, but whose run was not finished.

    Raises:
        LakeStateError: the session cannot reach the checkpoint's files.
    """
    offsets, batch = _offsets(lake, run), run.batch_id - run.first_batch
    if run.upto is None or offsets.done()[-1:] != [batch] or _taken(offsets, batch) != run.upto:
        return
    if run_of_batch(lake, run.batch_id).written is not None:  # a Connect server finished it since
        return
    # The stream may have begun a next batch, which no run has claimed.
    for name in (f"offsets/{batch + 1}", f"commits/{batch}"):
        if (file := hadoop_path(lake.spark, joined(offsets.folder, name))) is None:
            raise LakeStateError(
                f"an earlier `clwl route` on lake {lake.root} was interrupted in batch "
                f"{run.batch_id}, which cannot be resumed through Spark Connect. Run it once in a "
                "session without Connect"
            )
        file.delete()


def _taken(offsets: Offsets, batch: int) -> IntakeMark | None:
    """What is taken after a batch of the checkpoint; None = its end is within a version."""
    end = offsets.whole_end(batch)
    return None if end is None else IntakeMark(*end)


def _offsets(lake: Lake, run: Run) -> Offsets:
    return Offsets(
        joined(lake.checkpoint_root, run.checkpoint), lake.backend.session_for(lake.checkpoint_root)
    )
