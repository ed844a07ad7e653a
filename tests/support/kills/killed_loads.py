"""Interrupt a load or an unload before each of its writes in turn."""

import shutil
from contextlib import contextmanager
from itertools import count

import pytest

import clwl_spark as cw
from clwl_spark.store.lake import Lake


@contextmanager
def killed_after(allowed_writes):
    writes = count()

    def interrupted(write):
        def method(*arguments, **options):
            if next(writes) >= allowed_writes:
                raise KeyboardInterrupt
            return write(*arguments, **options)

        return method

    with pytest.MonkeyPatch.context() as patch:
        for name in ("append", "merge", "update", "delete"):
            patch.setattr(Lake, name, interrupted(getattr(Lake, name)))
        yield


def retried_after_each_write(spark, folder, command, file):
    """Yield copies of a lake in which the command was killed at another write, and run again."""
    for allowed_writes in count():
        copy = shutil.copytree(folder, folder.with_name(f"{command}-{allowed_writes}"))
        with cw.lake(copy, spark=spark) as lake:
            run = getattr(lake, command)
            try:
                with killed_after(allowed_writes):
                    run(file)
            except KeyboardInterrupt:
                run(file)
                yield lake
            else:
                assert allowed_writes, "the command wrote nothing"
                return
