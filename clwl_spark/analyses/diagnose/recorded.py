"""The puts of a lake's messages, cached until more messages arrive."""

from collections import Counter
from functools import partial

from clwl_spark.analyses.diagnose.traffic import puts_in
from clwl_spark.paths.model import Put
from clwl_spark.pipeline.context import Context
from clwl_spark.tables import MESSAGES


def recorded_puts(context: Context, *, by_persistence: bool = False) -> Counter[Put]:
    """Count the lake's messages by put, whether or not they have been routed."""
    count = partial(puts_in, context.source, by_persistence=by_persistence)
    return context.cached(("puts", by_persistence), [MESSAGES.name], count)
