"""The gRPC channel to the embedded engine, on which a query's rows arrive whole or the query fails.

If a stream's status overtakes its last message, gRPC may not decompress that message. Its Python
client then drops the message as corrupt, and still reports success (grpc/grpc#34670). PySpark would
only notice with reattachable execution, which is off.
"""

from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

import grpc  # type: ignore[import-untyped]
from pyspark.sql.connect.client import DefaultChannelBuilder

_UNCOMPRESSED: Final = ("grpc.compression_enabled_algorithms_bitset", 1)
"""Sail uses gzip if the client accepts it."""


class EmbeddedChannelBuilder(DefaultChannelBuilder):
    """Build a channel without compression, whose streams raise if they cannot decode a message."""

    def __init__(self, host: str, port: int) -> None:
        super().__init__(f"sc://{host}:{port}", [_UNCOMPRESSED])

    def toChannel(self) -> grpc.Channel:  # noqa: N802  (PySpark's name)
        channel = super().toChannel()
        channel.unary_stream = partial(_decoded_by_caller, channel.unary_stream)
        return channel


def _decoded_by_caller(
    unary_stream: Callable[..., Callable[..., Iterator[bytes]]],
    method: str,
    response_deserializer: Callable[[bytes], object],
    **options: object,
) -> Callable[..., Iterator[object]]:
    call = unary_stream(method, **options)
    return lambda *args, **kwargs: map(response_deserializer, call(*args, **kwargs))
