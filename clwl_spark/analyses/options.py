"""Option values that `--help` needs without importing Spark."""

from enum import StrEnum

# MERGED swept:
# The words for what a sweep takes away. Imports nothing heavy: `clwl --help` needs them.


class Swept(StrEnum):
    """What is taken away, one after the other."""

    CHANNELS = "channels"
    QUEUE_MANAGERS = "queue-managers"
    CLUSTERS = "clusters"
    ALL = "all"


# MERGED method:
# The values of `--method`. This module is separate so that `--help` does not import Spark.


class Method(StrEnum):
    """How a what-if is computed."""

    AUTO = "auto"
    PLANS = "plans"
    REPLAY = "replay"
