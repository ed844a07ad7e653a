"""The program `clwl`, also as `python -m clwl_spark`."""

import os
import signal


def run() -> None:
    """Run the `clwl` command line. A signal during the imports exits without a traceback."""
    for number in (signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, lambda number, _: os._exit(128 + number))
    # No matrix here needs several cores, and OpenBLAS keeps all of them spinning after it loads.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    from clwl_spark.cli import program  # noqa: PLC0415

    program()


if __name__ == "__main__":
    run()
