"""What the machine refuses while a batch is routed, told with the remedy.

A full disk, a folder that cannot be written, a file of messages that is gone or damaged, and memory
that is short come as errors of many kinds, from Python, Arrow and delta-rs. Whatever was written of
the batch by then is written once, so the next run goes on.
"""

import errno
import os
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pyarrow as pa
from deltalake.exceptions import DeltaError
from py4j.protocol import Py4JJavaError
from pyspark.errors import PySparkException

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import (
    CannotWriteError,
    ClwlError,
    InputError,
    OutOfMemoryError,
    is_cannot_write,
    is_full_disk,
)
from clwl_spark.pipeline.engines.fitness import count_waiting
from clwl_spark.pipeline.intake.message_files import unreadable_messages
from clwl_spark.pipeline.ledger.runs import routed_elsewhere
from clwl_spark.spark.parallel import has_all_cores
from clwl_spark.storage.files import refusal
from clwl_spark.storage.places import is_store
from clwl_spark.tables import MESSAGES, RUNS

_MEBIBYTE: Final = 2**20
_BYTES_A_MESSAGE: Final = 100
"""Of outcomes in the lake, or of blocks in the temporary folder, at the most."""
_ENGINES: Final = (OSError, MemoryError, pa.ArrowException, DeltaError)
_TWO_RUNS: Final = re.compile("DELTA_CONCURRENT_TRANSACTION|CONCURRENT_STREAM_LOG_UPDATE")
"""Spark's words for another writer of the same transaction, or of the same checkpoint."""
_CONSTRAINT: Final = re.compile(
    r"\[DELTA_(?:NOT_NULL_CONSTRAINT_VIOLATED|VIOLATE_CONSTRAINT\w*)\] (.*)"
)
_GROUP_TOO_LARGE: Final = "DirectByteBufferOutputStream cannot grow"
"""`applyInPandasWithState` buffers a whole group; `transformWithState` sends it in parts."""
GOES_ON: Final = "nothing is lost, and the next `clwl route` resumes where this one stopped"


@contextmanager
def faults_named(lake: Lake) -> Iterator[None]:
    """For the block, what the machine refuses becomes an error with its remedy.

    Raises:
        CannotWriteError: a disk is full, or a folder cannot be written.
        LakeStateError: another run writes the same batch.
        LostMessagesError: a file of messages is gone or damaged.
        OutOfMemoryError: memory is short.
        StorageError: the object store of the lake does not answer, or refuses.
    """
    try:
        yield
    except ClwlError:
        raise
    except (PySparkException, Py4JJavaError) as error:
        if named := _of_spark(lake, error):
            raise named from error
        raise
    except _ENGINES as error:
        if lake.backend.shows_files and (named := _explained(lake, error)):
            raise named from error
        raise


def _of_spark(lake: Lake, error: Exception) -> ClwlError | None:
    """As `_explained`; nothing is known of the disks of a cluster's machines."""
    if _TWO_RUNS.search(str(error)):
        return routed_elsewhere(lake)
    if _GROUP_TOO_LARGE in str(error):
        return OutOfMemoryError(
            "one queue manager has more messages in this batch than Spark's "
            "applyInPandasWithState can pass to Python (2 GiB). Add --set "
            f"stateful_operator=transformWithState, or use --engine embedded; {GOES_ON}"
        )
    if broken := _CONSTRAINT.search(str(error)):
        return InputError(
            "the routing results cannot be stored, because they violate a constraint on a table "
            f"of lake {lake.root} ({broken[1].strip(' .:')}). Drop the constraint, then run `clwl "
            "route` again"
        )
    if not lake.backend.shows_files:
        return None
    if is_full_disk(error):
        return _disk_full(lake) if has_all_cores(lake.spark) else None
    return unreadable_messages(lake, reads=False) if "FAILED_READ_FILE" in str(error) else None


def _explained(lake: Lake, error: Exception) -> ClwlError | None:
    """The error in words; None where nothing is known of it."""
    if is_store(lake.root) and (refused := refusal(lake.root, error)):
        return refused
    if is_full_disk(error):
        return _disk_full(lake)
    if is_cannot_write(error):
        return CannotWriteError(
            f"lake {lake.root} cannot be written ({_reason(error)}). Give this user write "
            f"access to its folders; {GOES_ON}"
        )
    if _is_short_memory(error):
        return OutOfMemoryError(
            "routing ran out of memory. Lower the worker_memory_mib setting, or use --engine "
            f"spark; {GOES_ON}"
        )
    # What the system refuses has a number, what Arrow finds in a file has none.
    is_of_data = isinstance(error, OSError | pa.ArrowException) and not getattr(error, "errno", 0)
    return unreadable_messages(lake, reads=is_of_data)


def _is_short_memory(error: Exception) -> bool:
    """Whether it is: Python's, Arrow's, or the system's word, for which Arrow gives no number."""
    is_told = isinstance(error, MemoryError | pa.ArrowMemoryError)
    return is_told or os.strerror(errno.ENOMEM) in str(error)


def _reason(error: Exception) -> str:
    return "no permission" if "ermission" in str(error) else "it is read-only"


def _disk_full(lake: Lake) -> CannotWriteError:
    """The fuller one of the two places that a batch is written to."""
    places = (x for x in (lake.root, tempfile.gettempdir()) if not is_store(x))
    place, free = min(((x, shutil.disk_usage(x).free) for x in places), key=lambda x: x[1])
    rows = count_waiting(lake.path(MESSAGES.name), lake.path(RUNS.name))
    return CannotWriteError(
        f"the disk of {place} is full ({free // _MEBIBYTE:,} MiB are left). Free some "
        f"space: about {rows * _BYTES_A_MESSAGE // _MEBIBYTE + 1:,} MiB are needed "
        f"for the {rows:,} waiting messages; {GOES_ON}"
    )
