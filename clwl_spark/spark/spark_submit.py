"""Standard error under spark-submit, which mixes its program's standard error into the output."""

import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr

from clwl_spark.spark.internals import java_package, start_gateway


class _JavaStandardError(io.TextIOBase):
    """Standard error of the Java process that started this one."""

    def write(self, text: str, /) -> int:
        java_package().lang.System.err.print(text)
        return len(text)

    def flush(self) -> None:
        java_package().lang.System.err.flush()


@contextmanager
def apart_from_output() -> Iterator[None]:
    """Redirect stderr to the JVM's in the block, as spark-submit would mix it into stdout."""
    start_gateway()
    sys.stderr.flush()
    with redirect_stderr(_JavaStandardError()):
        yield
