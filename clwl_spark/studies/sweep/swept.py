"""The words for what a sweep takes away. Imports nothing heavy: `clwl --help` needs them."""

from enum import StrEnum


class Swept(StrEnum):
    """What is taken away, one after the other."""

    CHANNELS = "channels"
    QUEUE_MANAGERS = "queue-managers"
    CLUSTERS = "clusters"
    ALL = "all"
