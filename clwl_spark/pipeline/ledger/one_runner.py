"""One run at a time on a lake.

What makes it sure that no message is lost or doubled are Delta's transactions (`runs.claim`); this
tells a run that is alive from one that was killed. In a folder of this machine it is the system's
lock on the folder of table `runs`: it is gone with the process, however that ends. Object stores
and catalogs have no locks: there it is a heartbeat.
"""

import errno
import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Final

from clwl_spark.delta.lake import Lake
from clwl_spark.errors import LakeBusyError
from clwl_spark.pipeline.ledger.heartbeat import OwnPath, beating, is_another_alive
from clwl_spark.pipeline.ledger.runs import routed_elsewhere
from clwl_spark.spark.files import HadoopPath, hadoop_path
from clwl_spark.storage.places import is_uri, joined
from clwl_spark.tables import RUNS

HEARTBEAT: Final = "_heartbeat"
"""Delta's readers and its VACUUM pass over what begins with an underscore."""
_HELD: Final = (errno.EWOULDBLOCK, errno.EACCES)
PATIENCE: Final = 60.0
"""Seconds that a restatement, unload or expiry waits for a batch of `route --follow` to end."""
_RETRY_SECONDS: Final = 0.2
_OWNED: Final[ContextVar[frozenset[str]]] = ContextVar("owned lakes", default=frozenset())


@contextmanager
def exclusively(lake: Lake, patience: float = 0.0) -> Iterator[None]:
    """As `one_runner`, for work that includes runs of its own. It waits for `patience` seconds."""
    if not lake.exists(RUNS.name):
        yield
        return
    deadline = time.monotonic() + patience
    with ExitStack() as stack:
        while True:
            try:
                stack.enter_context(one_runner(lake))
                break
            except LakeBusyError:
                if time.monotonic() >= deadline:
                    raise
                time.sleep(_RETRY_SECONDS)
        stack.callback(_OWNED.reset, _OWNED.set(_OWNED.get() | {lake.path(RUNS.name)}))
        yield


@contextmanager
def one_runner(lake: Lake) -> Iterator[None]:
    """For the block, no other process routes the lake.

    Raises:
        LakeStateError: another one does.
    """
    with ExitStack() as stack:
        is_owned = lake.path(RUNS.name) in _OWNED.get()
        if not is_owned and not _locked(lake, stack) and (file := _heartbeat_of(lake)):
            if is_another_alive(file):
                raise routed_elsewhere(lake)
            stack.enter_context(beating(file))
        yield


def _locked(lake: Lake, stack: ExitStack) -> bool:
    """Lock the folder of `runs`; False = it is none of this machine, or there are no locks."""
    place = "" if lake.in_catalog else _folder_here(lake.path(RUNS.name))
    if not place:
        return False
    folder = os.open(place, os.O_RDONLY)
    stack.callback(os.close, folder)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno in _HELD:
            raise routed_elsewhere(lake) from None
        return False
    return True


def _heartbeat_of(lake: Lake) -> OwnPath | HadoopPath | None:
    """The file: in the folder of `runs`, of a catalog's lake beside the checkpoints.

    Returns:
        None where a Connect server alone reaches it: its jobs would wait for those that route.
    """
    if lake.in_catalog:
        folder, name = lake.checkpoints, f"{HEARTBEAT}-{lake.sql_name(RUNS.name).replace('`', '')}"
    else:
        folder, name = lake.path(RUNS.name), HEARTBEAT
    if not folder:
        return None
    if own := folder if lake.backend.shows_files else _folder_here(folder):
        return OwnPath(joined(own, name))
    return hadoop_path(lake.spark, joined(folder, name))


def _folder_here(place: str) -> str:
    """The path of a folder that this machine has; '' = it has none there."""
    path = place.removeprefix("file:")
    return path if not is_uri(path) and Path(path).is_dir() else ""
