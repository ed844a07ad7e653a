"""A signal does not wait for the jobs of other threads."""

import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from clwl_spark.spark.command_session import stopping_on_signal
from clwl_spark.spark.signals import on_stop

pytestmark = pytest.mark.full


def end(number: int) -> None:
    raise SystemExit(number)


@pytest.mark.spark
def test_a_signal_cancels_what_other_threads_wait_for(spark):
    jobs = []

    def work() -> None:
        long = spark.range(10**11).selectExpr("max(xxhash64(id))")
        with ThreadPoolExecutor(1) as pool:
            jobs.extend(pool.submit(long.collect) for _ in range(2))
            threading.Timer(1, os.kill, (os.getpid(), signal.SIGTERM)).start()
            jobs[0].result()

    with pytest.raises(SystemExit), on_stop(end), stopping_on_signal(spark, verbose=True):
        work()
    assert all("cancel" in str(x.exception()) for x in jobs)
    assert spark.range(3).count() == 3
