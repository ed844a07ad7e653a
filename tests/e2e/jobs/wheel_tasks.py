"""Wheel tasks as Databricks runs them: an entry point is called inside a kernel of IPython."""

import os
import zipfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from jupyter_client.manager import start_new_kernel
from support.platforms.other_versions import wheel_of_this

CALL = """
import importlib.metadata, sys
sys.argv = {argv!r}
importlib.metadata.distribution({package!r}).entry_points[{entry!r}].load()()
"""


class Ending(NamedTuple):
    """What a task has printed, and the exception that it failed by; None = it ended well."""

    said: str
    error: str | None


@contextmanager
def wheel_tasks(
    folder: Path, before: str = "", seconds: int = 120
) -> Iterator[Callable[[str, str, Sequence[str]], Ending]]:
    """Runs tasks by package, entry point and parameters, in a kernel that has run `before`."""
    wheel = wheel_of_this(folder / "dist", "slim")
    with zipfile.ZipFile(wheel) as files:  # the metadata only: the code is this checkout's
        files.extractall(folder, [x for x in files.namelist() if ".dist-info/" in x])
    env = {**os.environ, "IPYTHONDIR": str(folder / "ipython")}
    before = f"import sys; sys.path.append({str(folder)!r})\n{before}"
    kernel, client = start_new_kernel(startup_timeout=120, cwd=str(folder), env=env)

    def run(code: str) -> Ending:
        said: list[str] = []
        reply = client.execute_interactive(
            code, output_hook=lambda x: said.append(x["content"].get("text", "")), timeout=seconds
        )["content"]
        error = None if reply["status"] == "ok" else f"{reply['ename']}: {reply['evalue']}"
        return Ending("".join(said), error)

    try:
        assert run(before).error is None
        yield lambda package, entry, words: run(
            CALL.format(argv=[package, *words], package=package, entry=entry)
        )
    finally:
        client.stop_channels()
        kernel.shutdown_kernel()
