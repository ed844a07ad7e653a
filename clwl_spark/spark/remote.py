"""Connect to a Spark Connect server that somebody else has started."""

from typing import Final

import grpc  # type: ignore[import-untyped]
from pyspark.sql import SparkSession
from pyspark.sql.connect.client import DefaultChannelBuilder
from pyspark.sql.connect.client.retries import DefaultPolicy

from clwl_spark.errors import SetupError

_SECONDS: Final = 20
_GONE_SECONDS: Final = 60
"""How long a server that has answered before may be unreachable."""


def require_server(address: str) -> None:
    """Raise `SetupError` if an `sc://` address is invalid, or no server answers there.

    PySpark would keep trying for a quarter of an hour. Other addresses start their own server.
    """
    if not address.startswith("sc://"):
        return
    try:
        builder = DefaultChannelBuilder(address)
    except ValueError:  # its message may contain a token
        raise SetupError(
            "the environment variable SPARK_REMOTE is not a valid Spark Connect address: write "
            "it as sc://HOST:PORT or sc://HOST:PORT/;KEY=VALUE, or unset it"
        ) from None
    if not _is_reachable(builder, _SECONDS):
        raise SetupError(
            f"no Spark Connect server answers at {builder.endpoint}: start it there, or unset "
            "SPARK_REMOTE"
        )


def remote_session(address: str) -> SparkSession:
    """Return the session of SPARK_REMOTE, whose calls fail soon once its server is gone."""
    require_server(address)
    session = SparkSession.builder.getOrCreate()
    if address.startswith("sc://"):
        session.client.set_retry_policies([_RetryWhileReachable(DefaultChannelBuilder(address))])
    return session


class _RetryWhileReachable(DefaultPolicy):
    """PySpark's own policy retries each call for a quarter of an hour, and cleanup makes many."""

    def __init__(self, builder: DefaultChannelBuilder) -> None:
        super().__init__()
        self._builder = builder
        self._is_gone = False

    def can_retry(self, e: BaseException) -> bool:
        if not super().can_retry(e):
            return False
        self._is_gone = not _is_reachable(self._builder, 1 if self._is_gone else _GONE_SECONDS)
        return not self._is_gone


def _is_reachable(builder: DefaultChannelBuilder, seconds: float) -> bool:
    try:
        with builder.toChannel() as channel:
            grpc.channel_ready_future(channel).result(timeout=seconds)
    except grpc.FutureTimeoutError:
        return False
    return True
