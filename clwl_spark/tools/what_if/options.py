"""Option values that `--help` needs without importing Spark."""

from enum import StrEnum


class SweepTarget(StrEnum):
    """The values of `--sweep`: the kind of component that fails, one at a time."""

    CHANNELS = "channels"
    QUEUE_MANAGERS = "queue-managers"
    CLUSTERS = "clusters"
    ALL = "all"


class WhatIfMethod(StrEnum):
    """The values of `--method`: how a what-if is computed."""

    AUTO = "auto"
    PLANS = "plans"
    REPLAY = "replay"
    HISTORY = "history"
