"""The doubts about definitions."""

from functools import partial

from clwl_spark.pipeline.account.doubt import DoubtKind
from clwl_spark.pipeline.account.holes import needed_holes

capture_gaps = partial(needed_holes, kind=DoubtKind.CAPTURE_GAP)
stopped_captures = partial(needed_holes, kind=DoubtKind.CAPTURES_STOPPED)
